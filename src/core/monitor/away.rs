//! Which API servers were seen away. One slow answer is no absence: it takes two looks in a row, a moment apart.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::facts::Facts;
use crate::matrix::Readiness;
use crate::post_check::PostCheck;

/// From the least to the most that is against a server.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Seen {
    #[default]
    Here,
    MissedOnce,
    /// When it was last missed. It stays so until its return is dealt with.
    Away(Timestamp),
}

impl Seen {
    const fn missed(self, now: Timestamp) -> Self {
        if matches!(self, Self::Here) { Self::MissedOnce } else { Self::Away(now) }
    }
}

/// All API servers that were expected at the last look, by name.
#[derive(Debug, Clone, Default)]
pub(super) struct Away(BTreeMap<String, Seen>);

impl Away {
    pub(super) fn note(&mut self, facts: &Facts, now: Timestamp) {
        let Some(servers) = facts.api_servers.known() else {
            if PostCheck::nobody_answers(facts).is_some() {
                self.nobody_answers(now);
            }
            return;
        };
        let before = std::mem::take(&mut self.0);
        for server in servers {
            let seen = match (before.get(&server.name).copied().unwrap_or_default(), &server.readiness) {
                (seen, Readiness::NotReady { .. } | Readiness::Unreachable { .. }) => seen.missed(now),
                (Seen::MissedOnce, _) => Seen::Here,
                (seen, _) => seen,
            };
            self.0.insert(server.name.clone(), seen);
        }
    }

    /// Of several servers another one answers the next request, and tells who is away. The only one cannot.
    pub(super) fn nobody_answers(&mut self, now: Timestamp) {
        let is_alone = self.0.len() == 1;
        for seen in self.0.values_mut().filter(|seen| is_alone || **seen == Seen::Here) {
            *seen = seen.missed(now);
        }
    }

    /// Whether the look that made this of `before` missed somebody for the first time.
    pub(super) fn raised_a_doubt(&self, before: &Self) -> bool {
        self.0.iter().any(|(name, seen)| *seen == Seen::MissedOnce && before.0.get(name) != Some(seen))
    }

    /// Forgets that a server was away; gives when that was, if it was.
    pub(super) fn is_back(&mut self, server: &str) -> Option<Timestamp> {
        match std::mem::take(self.0.get_mut(server)?) {
            Seen::Away(at) => Some(at),
            Seen::Here | Seen::MissedOnce => None,
        }
    }

    /// Remembers again the absences of `before`.
    pub(super) fn restore(&mut self, before: &Self) {
        for (name, seen) in &mut self.0 {
            *seen = before.0.get(name).copied().unwrap_or_default().max(*seen);
        }
    }
}
