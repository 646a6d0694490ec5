//! Finds the phase of a shutdown that has not begun to start, from what a leader has observed of the nodes.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};

use super::Phase;
use super::notices::failure_key;
use crate::api::{CheckStatus, Shutdown, ShutdownFailure, ShutdownResult, Time, after};
use crate::monitor::Input;
use crate::monitor::boots::{Boots, MAX_BOOTS, digest};
use crate::shutdown::{ObservedTime, release};
use crate::text::duration;

/// How long a leader waits for a node that is away, or for the storage.
pub(super) const RELEASE_SECONDS: i64 = 600;
/// How often a further outage restarts that time. It must not keep the applications stopped for ever.
const MAX_RESTARTS: i64 = 3;
/// The least time that is left to the storage of a node that returns late.
const LATE_NODE_SECONDS: i64 = 180;
/// For how long the statuses of a node are not trusted if it may have booted twice. No record has the containers of its first boot.
const STATUS_SECONDS: i64 = 60;
/// For how long a command may store no heartbeat before it counts as gone.
const SILENCE_SECONDS: i64 = 3 * Shutdown::HEARTBEAT_SECONDS;
/// How often the time is stored for the next leader.
const STORE_SECONDS: i64 = 30;

/// What one leader has observed of one shutdown.
#[derive(Debug, Clone, Default)]
pub(super) struct Watch {
    time: ObservedTime,
    /// The last heartbeat of the command, and for how long it has not changed. It is from another clock.
    heartbeat: Option<Timestamp>,
    silence: SignedDuration,
    /// For how long no node has booted, and for how long some have not.
    unchanged: SignedDuration,
    partly_booted: SignedDuration,
    /// For how long leaders have waited for a node that is away, or for the storage. `None` before the first poll.
    waited: Option<SignedDuration>,
    /// For how much longer the statuses may be those of an earlier boot.
    untrusted: SignedDuration,
    /// The boots in which it has seen a service of the node that was not Ready yet, so that a Ready one is of that boot.
    watched_boots: BTreeSet<String>,
}

impl Watch {
    /// Observes a poll, and stores in `check` what the next leader needs.
    pub(super) fn observe(&mut self, input: &Input<'_>, shutdown: &Shutdown, check: &mut CheckStatus) -> Phase {
        let Input { facts, settings, now, .. } = *input;
        let observed = self.time.advance(now);
        self.silence =
            if self.heartbeat == shutdown.heartbeat { self.silence + observed } else { SignedDuration::ZERO };
        self.heartbeat = shutdown.heartbeat;

        let waited = self.waited.unwrap_or(SignedDuration::from_secs(check.waited_seconds.clamp(0, RELEASE_SECONDS)));
        self.untrusted = (self.untrusted - observed).max(SignedDuration::ZERO);

        let booted = || facts.nodes.valid().filter(|node| release::has_booted(shutdown, node));
        let seen = Boots::collect(&check.boots);
        let has_further_outage = booted().any(|node| seen.has_node(node) && !seen.has_boot(node));
        let has_late_node = booted().take(MAX_BOOTS).any(|node| !seen.has_node(node));
        check.boots = booted().take(MAX_BOOTS).map(digest).collect();
        if has_further_outage {
            self.untrusted = SignedDuration::from_secs(STATUS_SECONDS);
        }

        self.watched_boots.retain(|boot| check.boots.contains(boot));
        self.watched_boots.extend(release::without_ready_services(shutdown, facts, settings).into_iter().map(digest));

        if check.boots.is_empty() || !release::nodes_in_old_boot(shutdown, facts, settings).is_empty() {
            (self.waited, check.waited_seconds, check.deadline) = (Some(SignedDuration::ZERO), 0, None);
            return self.before_power_on(observed, check.boots.is_empty());
        }
        self.partly_booted = SignedDuration::ZERO;

        // The time since the last poll belongs to this phase only if that poll did.
        let mut waited = if check.deadline.is_some() { waited + observed } else { SignedDuration::ZERO };
        if has_further_outage && check.round < MAX_RESTARTS {
            (check.round, waited) = (check.round + 1, SignedDuration::ZERO);
        } else if has_late_node {
            waited = waited.min(SignedDuration::from_secs(RELEASE_SECONDS - LATE_NODE_SECONDS));
        }
        self.waited = Some(waited);

        let seconds = waited.as_secs().min(RELEASE_SECONDS);
        let stored = seconds - seconds % STORE_SECONDS;
        if check.deadline.is_none() || check.waited_seconds != stored {
            (check.waited_seconds, check.deadline) = (stored, Some(Time::from(after(now, RELEASE_SECONDS - seconds))));
        }

        // A node can have booted once more while no leader was watching.
        let is_unwatched = check.boots.iter().any(|boot| !self.watched_boots.contains(boot));
        let is_untrusted =
            self.untrusted.is_positive() || (seconds < STATUS_SECONDS && (is_unwatched || check.round > 0));

        match release::awaited(shutdown, facts, settings) {
            Some(awaited) if seconds >= RELEASE_SECONDS => Phase::Starting { without: Some(awaited) },
            Some(awaited) => Phase::AwaitingCluster { awaited },
            None if is_untrusted && seconds < RELEASE_SECONDS => {
                Phase::AwaitingCluster { awaited: "the kubelets to confirm the statuses of their pods".to_owned() }
            }
            None => Phase::Starting { without: None },
        }
    }

    /// The failure that the command has stored, or that it has vanished.
    pub(super) fn failure(&self, shutdown: &Shutdown, check: &CheckStatus) -> Option<ShutdownFailure> {
        // A new leader has observed no silence yet, and must not take back what the last one has reported.
        let is_silent = self.silence.as_secs() >= SILENCE_SECONDS || check.notified.contains(&failure_key(shutdown));
        if shutdown.result() == ShutdownResult::Unfinished && shutdown.heartbeat.is_some() && is_silent {
            let cause = format!(
                "the command has not finished, and has not reached the cluster for at least {}",
                duration(SILENCE_SECONDS)
            );
            return Some(ShutdownFailure { cause, ..ShutdownFailure::default() });
        }
        shutdown.failure.clone()
    }

    fn before_power_on(&mut self, observed: SignedDuration, is_unchanged: bool) -> Phase {
        if is_unchanged {
            self.unchanged += observed;
            return Phase::AwaitingPowerOff { seconds: self.unchanged.as_secs() };
        }
        self.partly_booted += observed;
        Phase::AwaitingOtherNodes { is_long: self.partly_booted.as_secs() >= RELEASE_SECONDS }
    }
}
