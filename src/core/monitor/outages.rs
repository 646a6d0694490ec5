//! Tracks API server outages. An outage requires two consecutive failed polls, so one slow response does not count.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::facts::Facts;
use crate::matrix::Readiness;
use crate::post_check::PostCheck;

/// The availability of an API server, from best to worst.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Availability {
    #[default]
    Up,
    MissedOnce,
    /// The time of the last failed poll. The state persists until the server's return is handled.
    Down(Timestamp),
}

impl Availability {
    const fn missed(self, now: Timestamp) -> Self {
        if matches!(self, Self::Up) { Self::MissedOnce } else { Self::Down(now) }
    }
}

/// The API servers expected at the last poll, by name.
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

    /// Records a poll that no API server responded to. This confirms an outage only for a single server. With several,
    /// another one serves the next poll and shows which is down.
    pub(super) fn record_no_response(&mut self, now: Timestamp) {
        let is_alone = self.0.len() == 1;
        for state in self.0.values_mut().filter(|state| is_alone || **state == Availability::Up) {
            *state = state.missed(now);
        }
    }

    /// Whether a server has missed its first poll since `before`.
    pub(super) fn has_new_miss(&self, before: &Self) -> bool {
        self.0.iter().any(|(name, state)| *state == Availability::MissedOnce && before.0.get(name) != Some(state))
    }

    /// Clears a server's outage and returns its time, if there was one.
    pub(super) fn take_outage(&mut self, server: &str) -> Option<Timestamp> {
        match std::mem::take(self.0.get_mut(server)?) {
            Availability::Down(at) => Some(at),
            Availability::Up | Availability::MissedOnce => None,
        }
    }

    /// Restores the outages recorded in `before`.
    pub(super) fn restore(&mut self, before: &Self) {
        for (name, state) in &mut self.0 {
            *state = before.0.get(name).copied().unwrap_or_default().max(*state);
        }
    }
}
