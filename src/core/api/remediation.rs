//! What would end a finding, and whether waiting is enough.

use std::fmt;

use jiff::Timestamp;
use serde::Serialize;

use super::Reason;
use super::catalog::default_remediation;
use super::gate::names;

names! {
    /// Whether something ends without a person, from best to worst.
    SelfResolving, "healing", {
        /// Work or a wait that has an end.
        Yes = "yes",
        /// It depends on a cause that cannot be seen from here.
        Perhaps = "perhaps",
        /// It stays until somebody changes something.
        No = "no",
    }
}

/// The way out of a finding. It is told and decides nothing: gates are asked again whatever it says.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Remediation {
    /// What would unblock it; it goes on after "needs".
    pub needs: String,
    /// Whether that comes without a person.
    pub heals: SelfResolving,
    /// When the wait ends that it depends on, where that is a known instant.
    pub wait_ends: Option<Timestamp>,
}

impl Remediation {
    /// What holds for a reason where its gate knows no more.
    #[must_use]
    pub fn of(reason: Reason) -> Self {
        let (heals, needs) = default_remediation(reason);
        Self { needs: needs.to_owned(), heals, wait_ends: None }
    }

    /// The same with what a gate knows of this very case.
    #[must_use]
    pub fn with_resolution(self, heals: SelfResolving, wait_ends: Option<Timestamp>) -> Self {
        Self { heals, wait_ends, ..self }
    }

    /// Of several problems that must all end, the first of which speaks: it heals as the hardest does, whose need is
    /// named too, and waits as long as the last. None of none.
    #[must_use]
    pub fn combine(all: &[Self]) -> Option<Self> {
        let first = all.first()?;
        let hardest = all.iter().rev().max_by_key(|one| one.heals)?;
        let needs = if hardest.needs == first.needs {
            first.needs.clone()
        } else {
            format!("{}, and also {}", first.needs, hardest.needs)
        };
        // A time would promise an end that does not come.
        let wait_ends = all.iter().filter_map(|one| one.wait_ends).max().filter(|_| hardest.heals != SelfResolving::No);
        Some(Self { needs, heals: hardest.heals, wait_ends })
    }
}

impl fmt::Display for Remediation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let heals = match self.heals {
            SelfResolving::Yes => "heals by itself",
            SelfResolving::Perhaps => "may heal by itself",
            SelfResolving::No => "does not heal by itself",
        };
        write!(f, "needs {}; {heals}", self.needs)?;
        self.wait_ends.map_or(Ok(()), |at| write!(f, ", the wait ends at {at:.0}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn combines_the_hardest_need_with_the_latest_wait() {
        let one = |needs: &str, heals, second: Option<i64>| {
            let wait_ends = second.map(|second| Timestamp::from_second(second).expect("a time"));
            Remediation { needs: needs.to_owned(), heals, wait_ends }
        };
        let rows = [
            ([one("a", SelfResolving::Yes, None), one("b", SelfResolving::Yes, None)], "needs a; heals by itself"),
            (
                [one("a", SelfResolving::Yes, Some(5)), one("a", SelfResolving::Perhaps, Some(9))],
                "needs a; may heal by itself, the wait ends at 1970-01-01T00:00:09Z",
            ),
            (
                [one("a", SelfResolving::Yes, Some(5)), one("b", SelfResolving::No, None)],
                "needs a, and also b; does not heal by itself",
            ),
        ];
        for (all, expected) in rows {
            assert_eq!(Remediation::combine(&all).expect("some").to_string(), expected);
        }
    }
}
