//! The working state of one step: the Maintenance, the facts, and the status being built.

mod deadline;
mod gates;
pub mod placement;
mod pods;
pub mod stops;

use std::ops::ControlFlow::Continue;

use jiff::Timestamp;

use super::effect::Effect;
use super::input::{ExpectedRun, FINALIZER, StepInput};
use super::transition::{Flow, back_out, stay};
use crate::api::v1alpha1::{FindingStatus, MaintenanceStatus, MessageTopic, Roll, StoppedBy};
use crate::api::{Action, Finding, Moment, Outcome, Phase, Strategy, Trigger, after};
use crate::config::{RunSettings, Scope};
use crate::drain::DrainTriggers;
use crate::facts::{Item, Listed, MaintenanceSummary, Node, Source as _};
use crate::mutant;
use crate::scheduling::queue::Wait;

pub use pods::OwnPod;

/// Default poll interval of a run, in seconds.
pub const POLL_SECONDS: i64 = 10;
/// Poll interval while a change is expected soon, in seconds.
pub const FAST_POLL_SECONDS: i64 = 2;

/// The working state of one step.
pub struct Run<'a> {
    pub input: &'a StepInput<'a>,
    pub status: MaintenanceStatus,
    pub effects: Vec<Effect>,
    pub wake_at: Timestamp,
    pub required_at: Option<Timestamp>,
    pub awaits: Option<DrainTriggers>,
    pub done: bool,
    pub hand_over: bool,
    /// The finding because of which this step holds or ends the run, if it does.
    pub blocker: Option<StoppedBy>,
    /// What a request for an approval says of the run's start.
    pub expected: Option<&'a ExpectedRun>,
    pub asks_for_approval: bool,
    pub evaluated: Option<(Moment, Vec<Finding>)>,
    /// The overridden findings of the last evaluation, with their original status.
    pub overridden: Vec<FindingStatus>,
    /// The last message of this step that describes a wait.
    pub described_wait: Option<(MessageTopic, String)>,
}

/// The state of the target node.
pub enum Target<'a> {
    /// The node exists.
    Found(&'a Node),
    /// The node was deleted, or replaced by another with the same name.
    Gone,
    /// The nodes could not be read, so nothing is decided.
    Unknown,
}

impl<'a> Run<'a> {
    pub fn new(input: &'a StepInput<'a>) -> Self {
        let status = input.maintenance.status.clone().unwrap_or_default();
        Self {
            input,
            status,
            effects: Vec::new(),
            wake_at: after(input.now, POLL_SECONDS),
            required_at: None,
            awaits: None,
            done: false,
            hand_over: false,
            blocker: None,
            expected: None,
            asks_for_approval: false,
            evaluated: None,
            overridden: Vec::new(),
            described_wait: None,
        }
    }

    pub fn uid(&self) -> &str {
        self.input.maintenance.metadata.uid.as_deref().unwrap_or_default()
    }

    pub fn name(&self) -> &str {
        self.input.maintenance.metadata.name.as_deref().unwrap_or_default()
    }

    pub fn node_name(&self) -> &'a str {
        &self.input.maintenance.spec.node_name
    }

    pub fn settings(&self) -> &'a RunSettings {
        &self.input.settings.run
    }

    pub fn action(&self) -> Result<Action, crate::api::UnknownName> {
        self.input.maintenance.spec.action.get()
    }

    pub fn trigger(&self) -> Trigger {
        // Any trigger that is not clearly manual gets the restrictions of an unattended run.
        self.input.maintenance.spec.trigger.get().unwrap_or(Trigger::Unattended)
    }

    pub fn is_deleted(&self) -> bool {
        self.input.maintenance.metadata.deletion_timestamp.is_some()
    }

    pub fn has_finalizer(&self) -> bool {
        self.input
            .maintenance
            .metadata
            .finalizers
            .as_ref()
            .is_some_and(|all| all.iter().any(|finalizer| finalizer == FINALIZER))
    }

    pub fn strategy(&self) -> Strategy {
        // If the status has no valid strategy, evict nothing.
        self.status.strategy.get().unwrap_or(Strategy::CordonOnly)
    }

    pub fn scope(&self) -> Scope {
        Scope {
            name: self.input.maintenance.spec.scope.clone(),
            strategy: self.strategy(),
            reboots: self.status.reboots,
        }
    }

    pub fn boot_id_before(&self) -> &str {
        self.status.node.as_ref().map_or_default(|node| node.boot_id_before.as_str())
    }

    pub fn was_unschedulable(&self) -> bool {
        self.status.node.as_ref().is_some_and(|node| node.was_unschedulable)
    }

    pub fn drain_cutoff(&self) -> Option<Timestamp> {
        self.status.drain.as_ref()?.cutoff.as_ref()?.instant()
    }

    /// The items of a list that was read successfully and is not stale.
    pub fn current<T>(&self, listed: &'a Listed<T>, max_age_seconds: i64) -> Option<&'a Vec<Item<T>>> {
        if listed.is_current(self.input.now, max_age_seconds) { listed.known() } else { None }
    }

    pub fn target(&self) -> Target<'a> {
        let Some(value) = self.current(&self.input.facts.nodes, Node::SPEC.max_age_seconds) else {
            return Target::Unknown;
        };
        let expected_uid = self.status.node.as_ref().map(|node| node.uid.as_str()).filter(|uid| !uid.is_empty());
        for item in value {
            match item {
                Item::Valid(node) if node.metadata.name == self.node_name() => {
                    return match expected_uid {
                        Some(uid) if uid != node.metadata.uid => Target::Gone,
                        _ => Target::Found(node),
                    };
                }
                // The target itself is malformed.
                Item::Malformed(malformed) if malformed.object.is_named(self.node_name()) => return Target::Unknown,
                _ => {}
            }
        }
        Target::Gone
    }

    /// The run's node. Backs out if it was deleted or replaced, and requeues if its state is unknown.
    pub fn require_node(&mut self) -> Flow<&'a Node> {
        match self.target() {
            Target::Found(node) => Continue(node),
            Target::Gone => back_out(Outcome::NodeReplaced, Phase::Failed, "the Node object was deleted or replaced"),
            // Write nothing while the node's state is unknown. Deadlines are not paused.
            Target::Unknown => self.wait(FAST_POLL_SECONDS),
        }
    }

    /// Whether the boot ID changed since the run started. An empty ID on either side does not count.
    pub fn has_new_boot(&self, node: &Node) -> bool {
        let before = self.boot_id_before();
        !before.is_empty() && !node.boot_id.is_empty() && node.boot_id != before
    }

    /// Whether the node rebooted again after it returned.
    pub fn has_another_boot(&self, node: &Node) -> bool {
        let known = self.status.node.as_ref().map_or_default(|node| node.boot_id_after.as_str());
        !known.is_empty() && !node.boot_id.is_empty() && known != node.boot_id
    }

    /// Whether the run owns the cordon and the node was not cordoned before it.
    pub fn may_uncordon(&self, node: &Node) -> bool {
        mutant!(UncordonsForeign => return true);
        self.owns_cordon(node) && !self.was_unschedulable()
    }

    /// Whether the annotation names the run, and maint's field manager owns `spec.unschedulable`. A client that uncordons and
    /// cordons again takes over the field, which the annotation alone does not show.
    pub fn owns_cordon(&self, node: &Node) -> bool {
        node.is_cordoned_by_maint() && self.owns_node(node)
    }

    /// Whether the owner annotation names the run, regardless of who set the cordon.
    pub fn owns_node(&self, node: &Node) -> bool {
        node.owner().is_some_and(|owner| owner.maintenance == self.uid())
    }

    pub fn emit(&mut self, effect: Effect) {
        self.effects.push(effect);
    }

    pub fn requeue_in(&mut self, seconds: i64) {
        self.wake_at = self.wake_at.min(after(self.input.now, seconds));
    }

    /// Asks for a full step within this time, even if a gate that blocks now still does.
    pub fn require_step_in(&mut self, seconds: i64) {
        let at = after(self.input.now, seconds);
        self.required_at = Some(self.required_at.map_or(at, |known| known.min(at)));
    }

    /// Ends the step without a change of the phase. The next one follows within this time.
    pub fn wait<T>(&mut self, seconds: i64) -> Flow<T> {
        self.requeue_in(seconds);
        stay()
    }

    pub fn roll(&self) -> Option<&'a Roll> {
        self.input.maintenance.spec.roll.as_ref()
    }
}

/// This request in a current list of all Maintenances. Fails if its place among them is unknown.
pub fn listed<'a>(run: &Run<'a>) -> Result<&'a MaintenanceSummary, Wait> {
    let maintenances = &run.input.facts.maintenances;
    let Some(items) = run.current(maintenances, MaintenanceSummary::SPEC.max_age_seconds) else {
        return Err(Wait::short("cannot read the other requests"));
    };
    if let Some(Item::Malformed(malformed)) = items.iter().find(|item| matches!(item, Item::Malformed(_))) {
        return Err(Wait::short(format!("{} is malformed and may be ahead in the queue", malformed.object)));
    }
    let own = maintenances.valid().find(|listed| listed.metadata.name == run.name());
    own.ok_or_else(|| Wait::short("this Maintenance is not listed by the API yet"))
}
