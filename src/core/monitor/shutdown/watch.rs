//! Counts how long a leader has waited for the nodes after a shutdown.
//!
//! Only the time between two close polls counts. A clock can be set after the boot, and the cluster can be off in between.

use jiff::{SignedDuration, Timestamp};

use crate::api::{CheckStatus, Shutdown, Time, after};
use crate::monitor::Input;
use crate::monitor::boots::{Boots, MAX_BOOTS, digest};
use crate::shutdown::release;

/// How long a leader waits for a node that is away, or for the storage.
pub(super) const RELEASE_SECONDS: i64 = 600;
/// How often a further outage or a new leader restarts that time. Neither must keep the applications stopped for ever.
const MAX_RESTARTS: i64 = 3;
/// How long a new leader waits at least when the time no longer restarts.
const MIN_SECONDS: i64 = 120;
/// The most that the time between two polls counts.
const MAX_POLL: SignedDuration = SignedDuration::from_secs(60);

/// What the service waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wait {
    /// No node has booted.
    ForPowerOff,
    /// Some nodes have booted, but others still run as before. The user may be about to switch those off.
    ForOtherNodes {
        /// It has lasted longer than the status of a node that is off takes to say so.
        is_long: bool,
    },
    /// No node runs as before. Pods start at this time, whatever is missing.
    Until(Timestamp),
}

/// What one leader has observed of one shutdown.
#[derive(Debug, Clone, Default)]
pub(super) struct Watch {
    last_poll: Option<Timestamp>,
    /// For how long it has waited for other nodes.
    waited: SignedDuration,
}

impl Watch {
    /// Observes a poll, and stores the deadline in `check` for the next leader.
    pub(super) fn observe(&mut self, input: &Input<'_>, shutdown: &Shutdown, check: &mut CheckStatus) -> Wait {
        let Input { facts, settings, now, .. } = *input;
        let elapsed = self.last_poll.replace(now).map(|last| now.duration_since(last));
        let observed = elapsed.unwrap_or_default().clamp(SignedDuration::ZERO, MAX_POLL);
        let stored = check.deadline.take().as_ref().and_then(Time::instant);

        let booted = || facts.nodes.valid().filter(|node| release::has_booted(shutdown, node));
        let seen = Boots::of(&check.boots);
        let has_further_outage = booted().any(|node| seen.has_node(node) && !seen.has_boot(node));
        check.boots = booted().take(MAX_BOOTS).map(digest).collect();

        if check.boots.is_empty() {
            return Wait::ForPowerOff;
        }
        if !release::nodes_in_old_boot(shutdown, facts, settings).is_empty() {
            self.waited += observed;
            return Wait::ForOtherNodes { is_long: self.waited.as_secs() >= RELEASE_SECONDS };
        }
        self.waited = SignedDuration::ZERO;

        let latest = after(now, RELEASE_SECONDS);
        let deadline = match (stored, elapsed) {
            (None, _) => latest,
            (Some(_), _) if (has_further_outage || elapsed.is_none()) && check.round < MAX_RESTARTS => {
                check.round += 1;
                latest
            }
            (Some(stored), None) => stored.max(after(now, MIN_SECONDS)).min(latest),
            (Some(stored), Some(elapsed)) => after(stored, (elapsed - observed).as_secs()),
        };
        check.deadline = Some(Time::from(deadline));
        Wait::Until(deadline)
    }
}
