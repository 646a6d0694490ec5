//! Which API servers were seen away. One slow answer is no absence: it takes two looks in a row, a moment apart.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::facts::Facts;
use crate::matrix::Readiness;
use crate::post_check::PostCheck;

/// From the least to the most that is against a server.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Availability {
    #[default]
    Up,
    MissedOnce,
    /// When it was last missed. It stays so until its return is dealt with.
    Down(Timestamp),
}

impl Availability {
    const fn missed(self, now: Timestamp) -> Self {
        if matches!(self, Self::Up) { Self::MissedOnce } else { Self::Down(now) }
    }
}

/// All API servers that were expected at the last look, by name.
#[derive(Debug, Clone, Default)]
pub(super) struct Outages(BTreeMap<String, Availability>);

impl Outages {
    pub(super) fn observe(&mut self, facts: &Facts, now: Timestamp) {
        let Some(servers) = facts.api_servers.known() else {
            if PostCheck::connection_error(facts).is_some() {
                self.record_no_response(now);
            }
            return;
        };
        let before = std::mem::take(&mut self.0);
        for server in servers {
            let state = match (before.get(&server.name).copied().unwrap_or_default(), &server.readiness) {
                (state, Readiness::NotReady { .. } | Readiness::Unreachable { .. }) => state.missed(now),
                (Availability::MissedOnce, _) => Availability::Up,
                (state, _) => state,
            };
            self.0.insert(server.name.clone(), state);
        }
    }

    /// Of several servers another one answers the next request, and tells who is away. The only one cannot.
    pub(super) fn record_no_response(&mut self, now: Timestamp) {
        let is_alone = self.0.len() == 1;
        for state in self.0.values_mut().filter(|state| is_alone || **state == Availability::Up) {
            *state = state.missed(now);
        }
    }

    /// Whether the look that made this of `before` missed somebody for the first time.
    pub(super) fn has_new_miss(&self, before: &Self) -> bool {
        self.0.iter().any(|(name, state)| *state == Availability::MissedOnce && before.0.get(name) != Some(state))
    }

    /// Forgets that a server was away; gives when that was, if it was.
    pub(super) fn take_outage(&mut self, server: &str) -> Option<Timestamp> {
        match std::mem::take(self.0.get_mut(server)?) {
            Availability::Down(at) => Some(at),
            Availability::Up | Availability::MissedOnce => None,
        }
    }

    /// Remembers again the absences of `before`.
    pub(super) fn restore(&mut self, before: &Self) {
        for (name, state) in &mut self.0 {
            *state = before.0.get(name).copied().unwrap_or_default().max(*state);
        }
    }
}
