//! The node lifecycle conditions of KEP-5683, derived from the Maintenances.
//!
//! A condition is either True or removed. One that another client has set to True is left alone.

use jiff::Timestamp;

use super::Input;
use crate::api::Phase;
use crate::facts::{Item, MaintenanceSummary, Node, TriState};
use crate::scheduling::queue::Permission;

/// The reason of every node condition that maint sets.
pub const CONDITION_REASON: &str = "MaintRun";

crate::api::names! {
    /// A node condition type of `k8s.io/api/core/v1`.
    NodeCondition, "node condition", {
        /// A request waits for its turn.
        MaintenancePlanned = "MaintenancePlanned",
        /// A run is in flight.
        MaintenanceInProgress = "MaintenanceInProgress",
        /// Pods are being evicted.
        DrainInProgress = "DrainInProgress",
        /// The drain has finished, and the node is still cordoned.
        Drained = "Drained",
    }
}

/// A change to the conditions of one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConditionChange {
    /// The node.
    pub node: String,
    /// Its resourceVersion as read.
    pub resource_version: String,
    /// The conditions to set to True.
    pub set: Vec<NodeCondition>,
    /// The conditions to remove.
    pub remove: Vec<NodeCondition>,
    /// The time of the transition.
    pub at: Timestamp,
}

pub(super) fn changes(input: &Input<'_>) -> Vec<ConditionChange> {
    // A run that cannot be read may be the reason for a condition.
    let runs = input.facts.maintenances.known();
    if runs.is_none_or(|runs| runs.iter().any(|run| matches!(run, Item::Malformed(_)))) {
        return Vec::new();
    }
    let permission = Permission::from_facts(input.facts, input.settings, input.now);
    let runs: Vec<&MaintenanceSummary> =
        input.facts.maintenances.valid().filter(|run| has_conditions(run, permission, input)).collect();
    input.facts.nodes.valid().filter_map(|node| change(node, &runs, input.now)).collect()
}

/// Whether the run shows in the conditions of its node.
fn has_conditions(run: &MaintenanceSummary, permission: Permission, input: &Input<'_>) -> bool {
    input.settings.monitor.node_conditions
        && input.settings.monitor.is_enabled()
        && (run.in_flight() || (run.phase == Phase::Pending && permission.allows(run)))
}

/// `None` if the node's conditions already agree with the runs.
fn change(node: &Node, runs: &[&MaintenanceSummary], now: Timestamp) -> Option<ConditionChange> {
    let (mut set, mut remove) = (Vec::new(), Vec::new());
    for kind in NodeCondition::ALL.iter().copied() {
        let is_wanted = runs.iter().any(|run| run.node_name == node.metadata.name && applies(kind, run, node));
        let present = node.condition(kind.as_str());
        if is_wanted && present.is_none_or(|condition| condition.status != TriState::True) {
            set.push(kind);
        } else if !is_wanted && present.is_some_and(|condition| condition.reason == CONDITION_REASON) {
            remove.push(kind);
        }
    }
    if set.is_empty() && remove.is_empty() {
        return None;
    }
    Some(ConditionChange {
        node: node.metadata.name.clone(),
        resource_version: node.metadata.resource_version.clone(),
        set,
        remove,
        at: now,
    })
}

fn applies(kind: NodeCondition, run: &MaintenanceSummary, node: &Node) -> bool {
    match kind {
        NodeCondition::MaintenancePlanned => !run.in_flight(),
        NodeCondition::MaintenanceInProgress => run.in_flight(),
        NodeCondition::DrainInProgress => run.phase == Phase::Draining && run.drained == TriState::False,
        NodeCondition::Drained => run.in_flight() && run.drained == TriState::True && node.unschedulable,
    }
}
