//! Counts each moment of one workload as served by a Ready pod, down or unknown.
//!
//! A pod's Ready condition shows since when it has been Ready, so one read also covers the time before it. Time that no
//! pod covers counts as down only if the end of the last Ready pod is known.

mod database;

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use super::absence::Absence;
use crate::api::v1alpha1::WorkloadDowntime;
use crate::api::{Time, after};
use crate::facts::Pod;
use crate::facts::working::{MAX_SKEW_SECONDS, is_in_future, readiness_changed};
pub(super) use database::DatabaseSighting;
use database::Primary;

/// A started pod that was not observed for longer than this may have changed its readiness more than once.
const MAX_UNOBSERVED: SignedDuration = SignedDuration::from_secs(30);
/// The same for the time before a change of its readiness, because the condition shows only the last change.
const MAX_BEFORE_CHANGE: SignedDuration = SignedDuration::from_secs(5);
/// In a longer time without a list, a pod may have come and gone. It is the longest interval between two steps.
const MAX_UNLISTED: SignedDuration = SignedDuration::from_secs(15);
/// How long a node can be silent before Kubernetes marks its pods: the default grace period, and one interval of its controller.
const MAX_UNNOTICED: SignedDuration = SignedDuration::from_secs(55);
/// Maximum number of periods retained for one workload.
const MAX_PERIODS: usize = 1_000;

/// The reboot of a pod's node. A pod keeps its Ready condition while its node is down, sometimes for the entire reboot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reboot {
    NotStarted,
    /// The action may start at any time, and its node can take the API down before the commit is stored.
    Offered,
    Started,
    ReturnedAt(Timestamp),
}

/// A pod in a list.
pub(super) struct Sighting<'a> {
    pub(super) pod: &'a Pod,
    /// When the list was requested.
    pub(super) at: Timestamp,
    /// The time of the step. A slow list can show changes until then, and only a later one is due to another clock.
    pub(super) now: Timestamp,
    pub(super) is_on_target: bool,
    pub(super) reboot: Reboot,
    /// When the API server accepted the pod's eviction.
    pub(super) evicted_at: Option<Timestamp>,
}

/// All pods of the workload at one time.
#[derive(Clone, Copy)]
pub(super) struct Listing<'a> {
    pub(super) at: Timestamp,
    pub(super) pods: &'a [&'a Pod],
}

/// A period in which one pod was Ready.
#[derive(Debug, Clone)]
struct Period {
    from: Timestamp,
    until: Timestamp,
    /// The pod stopped being Ready at `until`. Otherwise it was last observed then.
    has_ended: bool,
    /// It may have been Ready until this later time.
    latest_end: Option<Timestamp>,
    is_on_target: bool,
}

impl Period {
    /// Whether it has begun by this time, and has not ended.
    fn is_open_at(&self, time: Timestamp) -> bool {
        !self.has_ended && self.from <= time
    }

    fn end(&mut self, at: Timestamp) {
        if !self.has_ended && at.duration_since(self.until) <= MAX_UNOBSERVED {
            (self.until, self.has_ended) = (self.until.max(at), true);
        }
    }

    /// An eviction takes effect at any time before its response, which can be slow.
    fn end_before(&mut self, response: Timestamp) {
        if response <= after(self.until, 1) {
            self.end(response);
        } else if !self.has_ended {
            (self.latest_end, self.has_ended) = (Some(response), true);
        }
    }
}

/// The measurement of one workload.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(super) struct Account {
    /// The end of the time that is counted.
    until: Timestamp,
    down: SignedDuration,
    unknown: SignedDuration,
    /// A complete list had no Ready pod at `until`.
    is_down: bool,
    /// The latest step showed the state of the workload.
    is_current: bool,
    /// The UIDs of the pods that could still become Ready in the latest complete list, or are so on a node that reboots.
    starting: Vec<String>,
    /// By the pod's UID and the time at which it became Ready.
    periods: BTreeMap<(String, Timestamp), Period>,
    /// The workload is a database, which is down while it has no primary.
    is_database: bool,
    has_switchover: bool,
    primary: Option<Primary>,
    absence: Absence,
    /// The run's node, if one of the workload's pods was there during the reboot.
    node_of_stay: Option<String>,
    /// The last list in which such a pod still had the Ready condition of the counted time.
    appeared_ready: Option<Timestamp>,
    /// The last unexpected silence of the node that was counted.
    counted_silence: Option<Timestamp>,
}

/// When the pod's Ready condition last changed. A time well before the pod's creation is from a clock that was wrong.
fn last_transition(pod: &Pod) -> Option<Timestamp> {
    let earliest = pod.metadata.created.map(|created| after(created, -MAX_SKEW_SECONDS));
    readiness_changed(pod).filter(|changed| Some(*changed) >= earliest)
}

/// Whether a container has restarted since this time. The pod's condition then shows only the last of its changes.
fn has_restarted_since(pod: &Pod, since: Timestamp) -> bool {
    let exit = pod.diagnosis.as_ref().and_then(|diagnosis| diagnosis.exit.as_ref());
    exit.is_some_and(|exit| (if exit.has_restarted { exit.at } else { exit.started }) > Some(after(since, 1)))
}

/// When the pod's deletion was requested, rounded down to a second.
fn requested_deletion(pod: &Pod) -> Option<Timestamp> {
    let grace = pod.deletion_grace_seconds.unwrap_or(pod.grace_seconds);
    Some(after(pod.metadata.deletion_timestamp?, -grace.max(0)))
}

/// The same, made exact by the response to its eviction.
fn deleted_at(Sighting { pod, evicted_at, .. }: &Sighting<'_>) -> Option<Timestamp> {
    let requested = requested_deletion(pod)?;
    Some(evicted_at.map_or(requested, |at| at.max(requested).min(after(requested, 1))))
}

fn rounded_up(time: SignedDuration) -> i64 {
    time.as_secs().saturating_add(i64::from(time.subsec_nanos() > 0))
}

impl Account {
    /// Continues from stored figures. Without a valid time, an unknown part of the run is missing from them.
    pub(super) fn resume(stored: &WorkloadDowntime, now: Timestamp) -> Self {
        let until = stored.counted_until.as_ref().and_then(Time::instant);
        Self {
            until: until.unwrap_or(now),
            down: SignedDuration::from_secs(stored.seconds.max(0)),
            unknown: SignedDuration::from_secs(stored.unknown_seconds.max(i64::from(until.is_none()))),
            is_down: stored.still_down,
            is_current: false,
            starting: Vec::new(),
            periods: BTreeMap::new(),
            is_database: stored.database,
            has_switchover: stored.switchover,
            primary: None,
            absence: Absence::default(),
            node_of_stay: None,
            appeared_ready: None,
            counted_silence: None,
        }
    }

    /// Takes what is known of the node, and returns the state of its reboot. An offered one has not started as long as the
    /// steps follow each other without a gap.
    pub(super) fn begin_step(&mut self, absence: Absence, reboot: Reboot, now: Timestamp) -> Reboot {
        self.absence = absence;
        match reboot {
            Reboot::Offered if now.duration_since(self.until) <= MAX_UNLISTED => Reboot::NotStarted,
            Reboot::Offered => Reboot::Started,
            other => other,
        }
    }

    /// Whether the workload serves only from the node that reboots, and is not yet counted as down.
    pub(super) fn goes_down_with_node(&self) -> bool {
        self.node_of_stay.is_some() && !self.is_down && !self.has_ready_pod(false)
    }

    /// Whether the workload is down, or its pod on the node has yet to show how it is.
    pub(super) fn awaits_pod(&self) -> bool {
        self.is_down || (!self.is_current && self.goes_down_with_node())
    }

    /// Whether the counted time ends in the future. Nothing is counted until then.
    pub(super) fn is_ahead(&self, now: Timestamp) -> bool {
        is_in_future(self.until, now)
    }

    /// Discards figures that were counted by a clock that was ahead, and counts again from the start of the run. What the
    /// pods no longer show becomes unknown. If `now` is before that start, this clock may be the wrong one, and they stay.
    pub(super) fn restart_if_ahead(&mut self, started: Timestamp, now: Timestamp) {
        if now < started || !self.is_ahead(now) {
            return;
        }

        let empty = WorkloadDowntime {
            database: self.is_database,
            switchover: self.has_switchover,
            counted_until: Some(Time::from(started)),
            ..WorkloadDowntime::default()
        };
        *self = Self::resume(&empty, now);
    }

    pub(super) const fn is_database(&self) -> bool {
        self.is_database
    }

    /// Whether a pod is known to be Ready. One on the target counts only if `target_counts`.
    pub(super) fn has_ready_pod(&self, target_counts: bool) -> bool {
        let mut open = self.periods.values().filter(|period| period.is_open_at(self.until));
        !self.is_down && open.any(|period| target_counts || !period.is_on_target)
    }

    /// When a Ready pod became so, unless that time is from a wrong clock: it is in the future, or the workload was seen
    /// without a Ready pod afterward.
    fn ready_since(&self, pod: &Pod, now: Timestamp) -> Option<Timestamp> {
        let since = last_transition(pod)?;
        let is_refuted = self.is_down && after(since, MAX_SKEW_SECONDS) < self.until;
        if is_in_future(since, now) || is_refuted {
            return None;
        }
        Some(since)
    }

    /// From when the pod's Ready condition tells its state. `None` if its status may be from before the reboot.
    fn trusted_from(&mut self, sighting: &Sighting<'_>) -> Option<Timestamp> {
        let Sighting { pod, at, reboot, .. } = *sighting;
        crate::mutant!(TrustsStaleReady => return Some(Timestamp::MIN));
        if reboot == Reboot::NotStarted {
            return Some(Timestamp::MIN);
        }
        if !pod.is_terminating() {
            self.node_of_stay.clone_from(&pod.node_name);
        }
        // A replica can notice an outage late, and a status from before it would then vouch for the time in between.
        if was_ready_at(pod, self.until) && self.absence.without_api().is_none() {
            self.appeared_ready = self.appeared_ready.max(Some(at));
        }

        let Reboot::ReturnedAt(returned) = reboot else { return None };
        match self.absence.stopped_at() {
            // Only the next boot can have changed the condition since then, perhaps before maint saw that boot.
            Some(stopped) if !was_ready_at(pod, stopped) => Some(after(stopped, 1).min(returned)),
            // The kubelet reports its boot before the statuses of its pods.
            Some(_) if at.duration_since(returned) < MAX_UNOBSERVED => None,
            _ => Some(returned),
        }
    }

    /// Records the state of one pod. Lists can arrive out of order, and more than once.
    pub(super) fn see(&mut self, sighting: &Sighting<'_>) {
        let Sighting { pod, at, now, is_on_target, .. } = *sighting;
        let Some(returned) = self.trusted_from(sighting) else { return };
        let (uid, deleted) = (&pod.metadata.uid, deleted_at(sighting).map(|deleted| deleted.min(after(now, 1))));
        if !pod.has_ready_condition() || pod.is_finished() {
            let own = self.periods.range_mut((uid.clone(), returned)..=(uid.clone(), Timestamp::MAX));
            let latest = own.map(|(_, period)| period).next_back().filter(|period| period.until <= at);
            let ended = deleted.into_iter().chain(last_transition(pod).map(|ended| ended.min(now))).min();
            if let Some(period) = latest
                && let Some(ended) = ended
                && !has_restarted_since(pod, period.from)
            {
                period.end(ended);
            }
            return;
        }
        // Times are rounded down and come from two clocks. A pod is never Ready as soon as it is created.
        let earliest = pod.metadata.created.map_or(returned, |created| after(created, 1).max(returned));
        let since = self.ready_since(pod, now).unwrap_or(at).max(earliest);
        let since = match self.absence.without_api() {
            Some(outage) if !is_on_target && since > outage.from => since.max(outage.until),
            _ => since,
        };
        let from = since.min(now);
        let until = deleted.unwrap_or(at.max(from));
        if from > until || (self.periods.len() >= MAX_PERIODS && !self.periods.contains_key(&(uid.clone(), since))) {
            return;
        }
        let new = Period { from, until, has_ended: false, latest_end: None, is_on_target };
        let period = self.periods.entry((uid.clone(), since)).or_insert(new);
        period.from = period.from.min(from);
        if !period.has_ended || (deleted.is_some() && period.latest_end.take().is_some()) {
            (period.until, period.has_ended) = (period.until.max(until), deleted.is_some());
        }
    }

    /// Counts the time that the pods cover. Only a complete list shows that no pod covers the rest.
    pub(super) fn count(&mut self, evicted: &BTreeMap<&str, Timestamp>, listing: Option<Listing<'_>>) {
        for ((uid, _), period) in &mut self.periods {
            if let Some(at) = evicted.get(uid.as_str()) {
                period.end_before(*at);
            }
        }
        self.advance();
        self.is_current = false;
        let Some(Listing { at, pods }) = listing else { return };
        while let Some(next) = self.periods.values().map(|period| period.from).filter(|from| *from > self.until).min()
            && next <= at
        {
            self.count_gap(next, pods);
            self.is_down = false;
            self.advance();
        }
        // A Ready pod without a current period is on the node that reboots.
        if self.until < at && !pods.iter().any(|pod| pod.is_ready()) {
            self.count_gap(at, pods);
            self.is_down = true;
        }
        let is_uncounted = self.is_down && self.until < at;
        let starting = pods.iter().filter(|pod| (is_uncounted || !pod.is_ready()) && !pod.is_terminating());
        self.starting = starting.map(|pod| pod.metadata.uid.clone()).collect();
        let counted = self.until.min(at);
        self.periods.retain(|_, period| period.until >= counted);
        self.is_current = self.until >= at && (self.is_down || self.has_ready_pod(true));
    }

    /// A node that fails takes its pods down some time before they are marked. That time has been counted as served, so
    /// add it as unknown. `pods` are those of the workload.
    pub(super) fn count_unnoticed_silence(&mut self, node: &str, pods: &[&Pod]) {
        let Some(noticed) = self.absence.noticed_silent() else { return };
        if self.is_down
            && self.counted_silence != Some(noticed)
            && pods.iter().any(|pod| was_marked(pod, node, noticed))
        {
            self.counted_silence = Some(noticed);
            self.unknown = self.unknown.saturating_add(MAX_UNNOTICED);
        }
    }

    /// Moves over the periods that continue the counted time without a gap.
    fn advance(&mut self) {
        let mut periods: Vec<&Period> = self.periods.values().collect();
        periods.sort_by_key(|period| period.from);
        for period in periods {
            if period.from <= self.until && period.until > self.until {
                (self.until, self.is_down) = (period.until, false);
            }
        }
    }

    /// Counts the time until `end`, which no known pod covers.
    fn count_gap(&mut self, end: Timestamp, pods: &[&Pod]) {
        let earlier = || self.periods.values().filter(|period| period.from <= self.until);
        let has_known_start = self.is_down
            || (earlier().all(|period| period.has_ended) && earlier().any(|period| period.until == self.until));
        let has_known_start = has_known_start || self.count_until_node_stopped(end);
        let gap = end.duration_since(self.until);
        let unknown = if has_known_start { self.may_have_served(end, pods).min(gap) } else { gap };
        self.down = self.down.saturating_add(gap.saturating_sub(unknown));
        self.unknown = self.unknown.saturating_add(unknown);
        self.until = end;
    }

    /// Counts the time until the node went down, if that is what has begun the gap before `end`. Returns whether it is.
    fn count_until_node_stopped(&mut self, end: Timestamp) -> bool {
        let Some(stopped) = self.absence.stopped_at().filter(|stopped| *stopped < end) else { return false };
        if self.node_of_stay.is_none()
            || self.until.duration_since(stopped) > MAX_UNLISTED
            || self.periods.values().any(|period| !period.is_on_target && period.is_open_at(self.until))
        {
            return false;
        }

        let seen = self.appeared_ready.map_or(self.until, |seen| seen.max(self.until));
        if stopped.duration_since(seen) > MAX_UNOBSERVED {
            self.unknown = self.unknown.saturating_add(stopped.duration_since(seen));
        }
        self.until = self.until.max(stopped);
        true
    }

    /// The earliest time after the counted one at which a pod can have become Ready. `None` if it has not started.
    fn first_chance(&self, pod: &Pod) -> Option<Timestamp> {
        if pod.is_terminating() {
            return None;
        }
        let mut started = pod.started?;
        let is_on_target = self.node_of_stay.is_some() && pod.node_name == self.node_of_stay;
        if let Some(stopped) = self.absence.stopped_at().filter(|stopped| is_on_target && *stopped <= self.until) {
            // After a crash in the new boot, the status shows only the latest start.
            let exit = pod.diagnosis.as_ref().and_then(|diagnosis| diagnosis.exit.as_ref());
            if started <= stopped && exit.is_none_or(|exit| exit.started <= Some(stopped)) {
                started = pod.running_since.filter(|since| *since > stopped)?;
            }
        }

        let since = started.max(self.until);
        let outage = self.absence.without_api().filter(|outage| outage.from.duration_since(since) <= MAX_UNLISTED);
        Some(outage.map_or(since, |outage| since.max(outage.until)))
    }

    /// How long a pod may have been Ready before `end` without being observed.
    fn may_have_served(&self, end: Timestamp, pods: &[&Pod]) -> SignedDuration {
        let latest_end = self.periods.values().filter_map(|period| period.latest_end).max();
        let evicted = latest_end.map_or(SignedDuration::ZERO, |at| self.time_until(at.min(end)));
        let vanished = self.vanished_may_have_served(end, pods);
        let current = pods.iter().filter_map(|pod| self.pod_may_have_served(pod, end)).max();
        evicted.max(vanished).saturating_add(current.unwrap_or_default())
    }

    /// How long a pod that is no longer listed may have been Ready before `end`.
    fn vanished_may_have_served(&self, end: Timestamp, pods: &[&Pod]) -> SignedDuration {
        let all_remain =
            self.starting.iter().all(|uid| pods.iter().any(|pod| pod.metadata.uid == *uid && !pod.is_terminating()));
        if !all_remain {
            return self.time_until(end);
        }
        let newest = pods.iter().map(|pod| pod.metadata.created.unwrap_or(self.until)).max();
        let unlisted = self.time_until(newest.unwrap_or(end).min(end));
        if unlisted > MAX_UNLISTED { unlisted } else { SignedDuration::ZERO }
    }

    /// How long a listed pod may have been Ready before `end`.
    fn pod_may_have_served(&self, pod: &Pod, end: Timestamp) -> Option<SignedDuration> {
        if pod.is_ready() && readiness_changed(pod).is_some() && self.ready_since(pod, end).is_none() {
            return Some(self.time_until(end));
        }
        let since = self.first_chance(pod)?;
        let unobserved = end.duration_since(since);
        if unobserved > MAX_UNOBSERVED {
            return Some(unobserved);
        }
        let before_change = last_transition(pod)?.min(end).duration_since(since);
        (before_change > MAX_BEFORE_CHANGE).then_some(before_change)
    }

    /// The time from the counted one until `at`. Zero if that is earlier.
    fn time_until(&self, at: Timestamp) -> SignedDuration {
        at.duration_since(self.until).max(SignedDuration::ZERO)
    }

    /// The figures so far, without the workload's name.
    pub(super) fn record(&self) -> WorkloadDowntime {
        WorkloadDowntime {
            seconds: rounded_up(self.down),
            unknown_seconds: rounded_up(self.unknown),
            still_down: self.is_down,
            database: self.is_database,
            switchover: self.has_switchover,
            counted_until: Some(Time::from(self.until)),
            ..WorkloadDowntime::default()
        }
    }

    /// The final figures. If the last step did not show the workload, the time since the last one that did is unknown.
    pub(super) fn result(&self, now: Timestamp) -> WorkloadDowntime {
        let mut result = WorkloadDowntime { counted_until: None, ..self.record() };
        if !self.is_current {
            let unobserved = rounded_up(now.duration_since(self.until)).max(1);
            result.unknown_seconds = result.unknown_seconds.saturating_add(unobserved);
        }
        result
    }
}

/// Whether the pod is on the node, and its readiness changed when the node's silence was noticed.
fn was_marked(pod: &Pod, node: &str, noticed: Timestamp) -> bool {
    let is_then = last_transition(pod).is_some_and(|at| at.duration_since(noticed).abs() <= MAX_BEFORE_CHANGE);
    is_then && pod.node_name.as_deref() == Some(node)
}

/// Whether the pod is Ready, and did not become so after this time.
fn was_ready_at(pod: &Pod, time: Timestamp) -> bool {
    pod.is_ready() && last_transition(pod).is_none_or(|since| since <= time)
}
