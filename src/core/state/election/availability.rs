//! Detects API outages from a replica's Lease requests.
//!
//! Every replica sends a request every few seconds and tries the next API server after a failure. A standby that takes
//! over therefore knows about the outage that stopped the previous leader. Outages are only reported and do not affect
//! the election.

use jiff::{SignedDuration, Timestamp};

use super::{LeaseResponse, LeaseTiming};
use crate::api::v1alpha1::IncidentKind;

/// Shorter gaps can be a failover: a rebooting API server hangs two requests, one through the Service and one at its
/// own address.
pub(crate) const MIN_OUTAGE: SignedDuration = SignedDuration::from_secs(15);

/// A period in which maint could not observe the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Outage {
    /// What is known about the cause.
    pub kind: IncidentKind,
    /// The start.
    pub from: Timestamp,
    /// The end.
    pub until: Timestamp,
}

/// What one replica has observed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Availability {
    /// The first failure since the last response.
    pub failing_since: Option<Timestamp>,
    /// The latest outage that has ended.
    pub outage: Option<Outage>,
    /// When the holder last renewed the Lease, by its own clock.
    renewed: Option<Timestamp>,
    /// By when the next result must arrive. A later one shows that the replica itself was stalled.
    next_due: Option<Timestamp>,
    /// Whether the latest result came in time.
    was_timely: bool,
}

impl Availability {
    /// Whether requests are failing now. What a replica saw before or across a stall says nothing about the API.
    pub fn is_failing(&self, now: Timestamp) -> bool {
        self.failing_since.is_some() && self.was_timely && self.next_due.is_some_and(|due| now <= due)
    }

    /// Records the result of a Lease request.
    pub fn observe(&mut self, response: &LeaseResponse, limits: &LeaseTiming, now: Timestamp) {
        self.was_timely = self.next_due.is_none_or(|due| now <= due);
        self.next_due = now.checked_add(limits.renew_deadline).ok();

        if matches!(response, LeaseResponse::Failed(_)) {
            self.failing_since.get_or_insert(now);
            return;
        }
        if let Some(from) = self.failing_since.take().filter(|from| now.duration_since(*from) >= MIN_OUTAGE) {
            self.outage = Some(Outage { kind: IncidentKind::ApiOutage, from, until: now });
        }
        let LeaseResponse::Lease(seen) = response else { return };
        let renewed = if seen.record.holder.is_empty() { None } else { seen.record.renewed };
        // A replica that started after an outage can only see that the takeover was slower than after a crash.
        if let (Some(from), Some(until)) = (std::mem::replace(&mut self.renewed, renewed), renewed)
            && from.checked_add(limits.lease + limits.renew_deadline).is_ok_and(|latest| until > latest)
            && self.outage.is_none_or(|known| known.until <= from)
        {
            self.outage = Some(Outage { kind: IncidentKind::NoLeader, from, until });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Election;
    use crate::state::election::{LeaseRecord, ObservedLease};

    #[test]
    fn distinguishes_outages_from_failovers_and_takeovers() {
        use IncidentKind::{ApiOutage, NoLeader};
        // Each request: its second, and the Lease's renewal unless it failed.
        let rows: [(&str, &[(i64, Option<i64>)], Option<(IncidentKind, i64, i64)>); 5] = [
            ("a failover", &[(0, Some(0)), (9, None), (18, None), (22, Some(22))], None),
            ("a takeover after a crash", &[(0, Some(0)), (36, Some(36))], None),
            ("separate failures", &[(0, None), (4, Some(4)), (30, None), (34, Some(34))], None),
            (
                "a standby",
                &[(0, Some(0)), (9, None), (60, None), (70, Some(0)), (75, Some(75))],
                Some((ApiOutage, 9, 70)),
            ),
            ("a restarted replica", &[(70, Some(0)), (100, Some(100))], Some((NoLeader, 0, 100))),
        ];
        let at = |second| Timestamp::from_second(second).unwrap();
        let limits = LeaseTiming::try_from(&Election::default()).unwrap();
        for (row, requests, expected) in rows {
            let mut availability = Availability::default();
            for (second, renewed) in requests {
                let record = LeaseRecord { holder: "a".into(), renewed: renewed.map(at), ..LeaseRecord::default() };
                let response = renewed.map_or(LeaseResponse::Failed("timeout".into()), |_| {
                    LeaseResponse::Lease(ObservedLease { record, ..ObservedLease::default() })
                });
                availability.observe(&response, &limits, at(*second));
            }
            let expected = expected.map(|(kind, from, until)| Outage { kind, from: at(from), until: at(until) });
            assert_eq!(availability.outage, expected, "{row}");
        }
    }

    #[test]
    fn a_stalled_replica_does_not_blame_the_api() {
        // The seconds of the failures, and that of the question.
        let rows: [(&[i64], i64, bool); 4] =
            [(&[0, 9], 12, true), (&[0], 80, false), (&[0, 80], 80, false), (&[0, 80, 85], 85, true)];
        let at = |second| Timestamp::from_second(second).unwrap();
        let limits = LeaseTiming::try_from(&Election::default()).unwrap();
        for (failures, now, expected) in rows {
            let mut availability = Availability::default();
            for second in failures {
                availability.observe(&LeaseResponse::Failed("timeout".into()), &limits, at(*second));
            }
            assert_eq!(availability.is_failing(at(now)), expected, "{failures:?}");
        }
    }
}
