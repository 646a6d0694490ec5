//! What resolves a finding, and whether waiting is enough.

use std::fmt;

use jiff::{SignedDuration, Timestamp};
use serde::Serialize;

use super::catalog::default_remediation;
use super::gate::names;
use super::{GateId, Reason};

/// The age at which a problem is no longer expected to resolve by itself.
const PERSISTENT_AFTER: SignedDuration = SignedDuration::from_hours(24);

names! {
    /// Whether a problem resolves without user action, from best to worst.
    SelfResolving, "healing", {
        /// It resolves when work in progress or a wait ends.
        Yes = "yes",
        /// It depends on a cause that maint cannot observe.
        Perhaps = "perhaps",
        /// It needs user action.
        No = "no",
    }
}

/// How a finding can be resolved. This is informational only: gates are evaluated again regardless.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Remediation {
    /// What is needed, as a phrase that follows the word "needs".
    pub needs: String,
    /// Whether the problem resolves without user action.
    pub heals: SelfResolving,
    /// When the relevant wait ends, if known.
    pub wait_ends: Option<Timestamp>,
}

impl Remediation {
    /// Returns the default remediation for a reason.
    pub fn default_for(reason: Reason) -> Self {
        let (heals, needs) = default_remediation(reason);
        Self { needs: needs.to_owned(), heals, wait_ends: None }
    }

    /// Overrides the defaults with what a gate knows about the specific case.
    #[must_use]
    pub fn with_resolution(self, heals: SelfResolving, wait_ends: Option<Timestamp>) -> Self {
        Self { heals, wait_ends, ..self }
    }

    /// Withdraws the claim that a problem resolves by itself once it has lasted for more than a day. A wait with a known
    /// end is not affected, and neither is the wait for a window.
    #[must_use]
    pub fn aged(self, gate: GateId, since: Option<Timestamp>, now: Timestamp) -> Self {
        let is_old = since.is_some_and(|since| now.duration_since(since) > PERSISTENT_AFTER);
        let is_scheduled = gate == GateId::Window || self.wait_ends.is_some_and(|end| end > now);
        if is_old && !is_scheduled { self.with_resolution(SelfResolving::No, None) } else { self }
    }

    /// Whether and when the problem resolves by itself, in words.
    pub fn resolution(&self) -> String {
        let heals = match self.heals {
            SelfResolving::Yes => "resolves by itself",
            SelfResolving::Perhaps => "may resolve by itself",
            SelfResolving::No => "does not resolve by itself",
        };
        match self.wait_ends {
            Some(at) => format!("{heals} (wait ends at {at:.0})"),
            None => heals.to_owned(),
        }
    }

    /// Combines the remediations of several problems, or returns `None` if there are none.
    ///
    /// The result names the needs of the first and of the hardest problem. It resolves like the hardest one, and its
    /// wait ends with the latest one.
    pub fn combine(all: &[Self]) -> Option<Self> {
        let first = all.first()?;
        let hardest = all.iter().rev().max_by_key(|remediation| remediation.heals)?;
        let needs = if hardest.needs == first.needs {
            first.needs.clone()
        } else {
            format!("{}, and also {}", first.needs, hardest.needs)
        };
        // An end time would be misleading if the problem needs user action.
        let wait_ends = if hardest.heals == SelfResolving::No {
            None
        } else {
            all.iter().filter_map(|remediation| remediation.wait_ends).max()
        };
        Some(Self { needs, heals: hardest.heals, wait_ends })
    }
}

impl fmt::Display for Remediation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "needs {}; {}", self.needs, self.resolution())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_problem_does_not_resolve_by_itself() {
        let hour = |hour: i64| Timestamp::from_second(hour * 3_600).expect("a time");
        let rows = [
            (GateId::Backups, None, None, SelfResolving::Yes),
            (GateId::Backups, Some(76), None, SelfResolving::Yes),
            (GateId::Backups, Some(75), None, SelfResolving::No),
            (GateId::Backups, Some(0), Some(99), SelfResolving::No),
            (GateId::Backups, Some(0), Some(101), SelfResolving::Yes),
            (GateId::Window, Some(0), None, SelfResolving::Yes),
        ];
        for (gate, since, end, expected) in rows {
            let fresh =
                Remediation::default_for(Reason::BackupRunning).with_resolution(SelfResolving::Yes, end.map(hour));
            assert_eq!(fresh.aged(gate, since.map(hour), hour(100)).heals, expected, "{gate} {since:?} {end:?}");
        }
    }

    #[test]
    fn combines_the_hardest_need_with_the_latest_wait() {
        let one = |needs: &str, heals, second: Option<i64>| {
            let wait_ends = second.map(|second| Timestamp::from_second(second).expect("a time"));
            Remediation { needs: needs.to_owned(), heals, wait_ends }
        };
        let rows = [
            ([one("a", SelfResolving::Yes, None), one("b", SelfResolving::Yes, None)], "needs a; resolves by itself"),
            (
                [one("a", SelfResolving::Yes, Some(5)), one("a", SelfResolving::Perhaps, Some(9))],
                "needs a; may resolve by itself (wait ends at 1970-01-01T00:00:09Z)",
            ),
            (
                [one("a", SelfResolving::Yes, Some(5)), one("b", SelfResolving::No, None)],
                "needs a, and also b; does not resolve by itself",
            ),
        ];
        for (all, expected) in rows {
            assert_eq!(Remediation::combine(&all).expect("some").to_string(), expected);
        }
    }
}
