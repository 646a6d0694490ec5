//! Our own pod on the target: a leader never drains the node that it runs on. It hands over, or the run does not start.
//!
//! Before commit a leader that took an expired Lease and finds itself on the target only puts back. After commit the
//! node goes down under it anyway: whoever leads goes on to prove it. With `[run] allow_self` the only replica may
//! start; its pod is evicted last, and the run goes on where it runs again.

use jiff::Timestamp;

use super::run::Run;
use crate::api::Phase;
use crate::api::record::Maintenance;
use crate::facts::{Item, Maintenance as Record, Pod, Source};
use crate::mutant;

/// Where our own pod runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderPlacement {
    /// The node.
    pub node: String,
    /// Until then this leader does not hand over: it got the Lease back because nobody took it.
    pub hand_over_from: Timestamp,
}

/// How our own pod stands to a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LeaderPosition {
    /// On another node, or nobody knows where.
    Elsewhere,
    /// On the target, and another replica is Ready on another node.
    HandsOver,
    /// On the target, and whoever else is Ready leaves the Lease to others, for a run on its own node.
    Waits,
    /// On the target, nobody else is there, and that is allowed.
    Alone,
    /// On the target, and nothing can be done about it.
    Stuck,
}

impl Run<'_> {
    /// How our own pod stands to this run. Which pods there are is known while it is Pending only.
    pub(super) fn leader_position(&self) -> LeaderPosition {
        mutant!(DrainsItsOwnNode => return LeaderPosition::Elsewhere);
        let Some(placement) = self.input.placement.filter(|placement| placement.node == self.node_name()) else {
            return LeaderPosition::Elsewhere;
        };
        let Some(pods) = self.current(&self.input.facts.own_pods, Pod::OWN.max_age_seconds) else {
            // Whether somebody could take over is not known.
            return LeaderPosition::Stuck;
        };
        let namespace = &self.input.settings.namespace;
        let elsewhere = |pod: &Pod| pod.node_name.as_ref().is_some_and(|node| *node != placement.node);
        let mut others = pods.iter().filter_map(|item| match item {
            Item::Good(pod) if pod.is_own(namespace) && pod.is_ready() && elsewhere(pod) => pod.node_name.as_deref(),
            Item::Good(_) | Item::Malformed(_) => None,
        });
        match others.next() {
            Some(_) if self.input.now < placement.hand_over_from => LeaderPosition::Stuck,
            Some(first) if self.would_lead(first) || others.any(|node| self.would_lead(node)) => {
                LeaderPosition::HandsOver
            }
            Some(_) => LeaderPosition::Waits,
            None if self.settings().allow_self => LeaderPosition::Alone,
            None => LeaderPosition::Stuck,
        }
    }

    /// Whether a replica on that node takes a Lease that is given up, as far as is known.
    fn would_lead(&self, node: &str) -> bool {
        let records = self.current(&self.input.facts.maintenances, Record::SPEC.max_age_seconds);
        records.is_some_and(|records| {
            records.iter().all(|item| match item {
                Item::Good(record) => {
                    // A phase that this version does not know is taken for one that is at work.
                    let phase = record.phase.get().unwrap_or(Phase::Held);
                    record.node_name != node || !prevents_leading(phase, record.blocked)
                }
                Item::Malformed(_) => false,
            })
        })
    }

    /// Before commit: we lead a run on the node that we run on, and nobody allowed that.
    pub(super) fn must_back_out_of_own_node(&self) -> bool {
        mutant!(DrainsItsOwnNode => return false);
        !self.settings().allow_self && self.input.placement.is_some_and(|placement| placement.node == self.node_name())
    }
}

/// Whether another run is in flight, or may be.
pub(super) fn others_in_flight(run: &Run<'_>) -> bool {
    let records = run.current(&run.input.facts.maintenances, Record::SPEC.max_age_seconds);
    records.is_none_or(|records| {
        records.iter().any(|item| match item {
            Item::Good(record) => record.in_flight() && record.metadata.uid != run.uid(),
            Item::Malformed(_) => true,
        })
    })
}

/// Whether a replica on this node leaves a released Lease to others: a run on its own node could start, or is at work.
/// Not for one that gates stop: two such would leave the Lease to each other, and none of their nodes would be done.
#[must_use]
pub fn declines_lease(records: &[Maintenance], node: &str) -> bool {
    records.iter().any(|record| {
        let blocked = record.status.as_ref().is_some_and(|status| status.blocked_since.is_some());
        record.spec.node_name == node && prevents_leading(record.phase(), blocked)
    })
}

const fn prevents_leading(phase: Phase, blocked: bool) -> bool {
    match phase {
        Phase::Pending => !blocked,
        _ => !phase.is_terminal(),
    }
}
