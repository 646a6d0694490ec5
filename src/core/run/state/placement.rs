//! Leader placement. A leader never drains its own node: it hands over to another replica, or the run does not start.
//!
//! A leader that takes over an expired Lease while on the target hands over again before commit, and continues the run
//! after commit. With `[run] allow_self`, a single replica may start the run. Its pod is evicted last, and the run
//! continues once the pod runs again.

use super::Run;
use crate::api::Phase;
use crate::api::v1alpha1::Maintenance;
use crate::facts::{Item, MaintenanceSummary, Pod, Source as _};
use crate::mutant;

/// The position of the leader's pod relative to a run's target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaderPosition {
    /// On another node, or unknown.
    Elsewhere,
    /// On the target, and another replica is Ready on another node.
    HandsOver,
    /// On the target, and every other Ready replica declines the Lease because of a run on its own node.
    Waits,
    /// On the target with no other replica, which `allow_self` permits.
    Alone,
    /// On the target, and no hand-over is possible.
    Stuck,
}

impl Run<'_> {
    /// The leader's position relative to this run. maint's own pods are read only before commit.
    pub fn leader_position(&self) -> LeaderPosition {
        mutant!(DrainsItsOwnNode => return LeaderPosition::Elsewhere);
        let Some(placement) = self.input.placement.filter(|placement| placement.node == self.node_name()) else {
            return LeaderPosition::Elsewhere;
        };
        let Some(pods) = self.current(&self.input.facts.own_pods, Pod::OWN.max_age_seconds) else {
            // It is unknown whether another replica could take over.
            return LeaderPosition::Stuck;
        };
        let namespace = &self.input.settings.namespace;
        let ready = pods.iter().filter_map(|item| match item {
            Item::Valid(pod) if pod.is_own(namespace) && pod.is_ready() => pod.node_name.as_deref(),
            Item::Valid(_) | Item::Malformed(_) => None,
        });
        let mut others = ready.filter(|node| *node != placement.node);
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

    /// Whether a replica on `node` is known to take a released Lease.
    fn would_lead(&self, node: &str) -> bool {
        let maintenances = self.current(&self.input.facts.maintenances, MaintenanceSummary::SPEC.max_age_seconds);
        // A phase that this version does not know counts as in flight.
        let runs = self.input.facts.maintenances.valid().map(|run| RunState {
            node: &run.node_name,
            phase: run.phase.get().unwrap_or(Phase::Held),
            is_blocked: run.blocked,
        });
        maintenances.is_some_and(|all| all.iter().all(|item| matches!(item, Item::Valid(_)))) && !declines(runs, node)
    }
}

/// Whether a run in this phase cannot continue under a leader on its node.
pub const fn needs_leader_elsewhere(phase: Phase) -> bool {
    matches!(phase, Phase::Cordoning | Phase::Draining | Phase::Acting)
}

/// Whether another run is in flight, or may be. A Held run does not count, because it can stay for days.
pub fn others_in_flight(run: &Run<'_>) -> bool {
    let maintenances = run.current(&run.input.facts.maintenances, MaintenanceSummary::SPEC.max_age_seconds);
    maintenances.is_none_or(|maintenances| {
        maintenances.iter().any(|item| match item {
            Item::Valid(maintenance) => {
                maintenance.in_flight() && maintenance.phase != Phase::Held && maintenance.metadata.uid != run.uid()
            }
            Item::Malformed(_) => true,
        })
    })
}

/// Whether a replica on `node` declines a released Lease because a run on that node is in flight or could start. A
/// blocked request does not count: two such replicas would pass the Lease back and forth, and neither node would be
/// maintained. No request counts while a run is before its commit, because that run may need this replica to lead.
pub fn declines_lease(maintenances: &[Maintenance], node: &str) -> bool {
    let runs = maintenances.iter().map(|run| RunState {
        node: &run.spec.node_name,
        phase: run.phase(),
        is_blocked: run.status.as_ref().is_some_and(|status| status.blocked_since.is_some()),
    });
    declines(runs, node)
}

/// What a replica needs to know of a Maintenance to decide whether it may lead.
struct RunState<'a> {
    node: &'a str,
    phase: Phase,
    is_blocked: bool,
}

fn declines<'a>(runs: impl Iterator<Item = RunState<'a>>, node: &str) -> bool {
    let (own, others): (Vec<_>, Vec<_>) = runs.filter(|run| !run.phase.is_terminal()).partition(|run| run.node == node);
    let is_needed = others.iter().any(|run| needs_leader_elsewhere(run.phase));
    own.iter().any(|run| run.phase.is_in_flight() || (!run.is_blocked && !is_needed))
}
