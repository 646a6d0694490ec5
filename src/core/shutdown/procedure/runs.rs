//! What a shutdown does about the runs in flight.

use crate::api::{POWER_OFF_SCOPE, Phase};
use crate::facts::{Facts, MaintenanceSummary, Node};

fn in_flight(facts: &Facts) -> impl Iterator<Item = &MaintenanceSummary> {
    facts.maintenances.valid().filter(|run| run.in_flight())
}

/// The names of the runs that can still be cancelled.
pub(super) fn to_cancel(facts: &Facts) -> Vec<String> {
    let open = in_flight(facts).filter(|run| can_cancel_in(run.phase.effective()) && !run.request.is_cancelled);
    open.map(|run| run.metadata.name.clone()).collect()
}

fn can_cancel_in(phase: Phase) -> bool {
    !phase.is_committed() && phase != Phase::BackingOut
}

/// A run that is rolled back, or whose node has not returned.
pub(super) fn moving(facts: &Facts) -> Option<&MaintenanceSummary> {
    in_flight(facts).find(|run| !run.phase.effective().is_committed() || run.phase == Phase::Returning)
}

/// The runs whose action may be changing a node, as an update does. A power-off must not cut that short. The plan
/// has those that are held.
pub(super) fn with_running_action(facts: &Facts) -> impl Iterator<Item = &MaintenanceSummary> {
    in_flight(facts).filter(|run| {
        let is_up = facts.nodes.named(&run.node_name).is_some_and(Node::is_ready);
        // The action of that scope is to switch the node off, and only a program may do something before.
        let is_power_off = run.scope == POWER_OFF_SCOPE;
        match run.phase.effective() {
            Phase::Acting | Phase::Returning if run.request.has_running_command => is_up || !is_power_off,
            Phase::Returning => is_up && !is_power_off,
            _ => false,
        }
    })
}
