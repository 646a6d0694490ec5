//! The working state of one step: the Maintenance, the facts, and the status being built.

use jiff::Timestamp;

use super::persist::{finding_of, maintenance_of};
use super::placement::LeaderPosition;
use super::{Effect, ExpectedRun, FINALIZER, Step, StepInput, conditions, ownership};
use crate::api::v1alpha1::{FindingStatus, MaintenanceStatus};
use crate::api::{Action, Finding, GateId, Moment, Outcome, Phase, Reason, Status, Strategy, Time, Trigger, after};
use crate::config::{RunSettings, Scope};
use crate::drain::DrainTriggers;
use crate::facts::{Item, Listed, Node, Observation, Pod, Source};
use crate::gates::{self, GateInput, HardStop, RunContext};
use crate::mutant;
use crate::state::FindingTimes;

/// Default poll interval of a run, in seconds.
pub(super) const POLL_SECONDS: i64 = 10;
/// Poll interval while a change is expected soon, in seconds.
pub(super) const FAST_POLL_SECONDS: i64 = 2;

/// The working state of one step.
pub(super) struct Run<'a> {
    pub(super) input: &'a StepInput<'a>,
    pub(super) status: MaintenanceStatus,
    pub(super) effects: Vec<Effect>,
    pub(super) wake_at: Timestamp,
    pub(super) awaits: Option<DrainTriggers>,
    pub(super) done: bool,
    pub(super) hand_over: bool,
    /// What a request for an approval says of the run's start.
    pub(super) expected: Option<&'a ExpectedRun>,
    pub(super) asks_for_approval: bool,
    evaluated: Option<(Moment, Vec<Finding>)>,
    /// The overridden findings of the last evaluation, with their original status.
    overridden: Vec<FindingStatus>,
}

/// The state of the target node.
pub(super) enum Target<'a> {
    /// The node exists.
    Found(&'a Node),
    /// The node was deleted, or replaced by another with the same name.
    Gone,
    /// The nodes could not be read, so nothing is decided.
    Unknown,
}

/// The state of an action, sentinel or preflight pod.
#[derive(Clone, Copy)]
pub(super) enum ActionPod<'a> {
    /// The pod is unreadable or malformed.
    Unreadable,
    /// The pod does not exist.
    Missing,
    /// The pod exists.
    Found(&'a Pod),
}

impl<'a> Run<'a> {
    pub(super) fn new(input: &'a StepInput<'a>) -> Self {
        let status = input.maintenance.status.clone().unwrap_or_default();
        Self {
            input,
            status,
            effects: Vec::new(),
            wake_at: after(input.now, POLL_SECONDS),
            awaits: None,
            done: false,
            hand_over: false,
            expected: None,
            asks_for_approval: false,
            evaluated: None,
            overridden: Vec::new(),
        }
    }

    pub(super) fn finish(mut self) -> Step {
        if self.status.phase.is_empty() {
            self.status.phase = Phase::Pending.into();
        }
        conditions::update(&mut self.status, self.input.now);
        self.skip_idle_write();
        Step {
            status: self.status,
            effects: self.effects,
            wake_at: self.wake_at,
            awaits: self.awaits,
            done: self.done,
            hand_over: self.hand_over,
            asks_for_approval: self.asks_for_approval,
            evaluated: self.evaluated,
        }
    }

    // --- the Maintenance ---

    pub(super) fn uid(&self) -> &str {
        self.input.maintenance.metadata.uid.as_deref().unwrap_or_default()
    }

    pub(super) fn name(&self) -> &str {
        self.input.maintenance.metadata.name.as_deref().unwrap_or_default()
    }

    pub(super) fn node_name(&self) -> &'a str {
        &self.input.maintenance.spec.node_name
    }

    pub(super) fn settings(&self) -> &'a RunSettings {
        &self.input.settings.run
    }

    pub(super) fn action(&self) -> Result<Action, crate::api::UnknownName> {
        self.input.maintenance.spec.action.get()
    }

    pub(super) fn trigger(&self) -> Trigger {
        // Any trigger that is not clearly manual gets the restrictions of an unattended run.
        self.input.maintenance.spec.trigger.get().unwrap_or(Trigger::Unattended)
    }

    pub(super) fn is_deleted(&self) -> bool {
        self.input.maintenance.metadata.deletion_timestamp.is_some()
    }

    pub(super) fn has_finalizer(&self) -> bool {
        self.input
            .maintenance
            .metadata
            .finalizers
            .as_ref()
            .is_some_and(|all| all.iter().any(|finalizer| finalizer == FINALIZER))
    }

    pub(super) fn strategy(&self) -> Strategy {
        // If the status has no valid strategy, evict nothing.
        self.status.strategy.get().unwrap_or(Strategy::CordonOnly)
    }

    pub(super) fn scope(&self) -> Scope {
        Scope {
            name: self.input.maintenance.spec.scope.clone(),
            strategy: self.strategy(),
            reboots: self.status.reboots,
        }
    }

    pub(super) fn boot_id_before(&self) -> &str {
        self.status.node.as_ref().map(|node| node.boot_id_before.as_str()).unwrap_or_default()
    }

    pub(super) fn was_unschedulable(&self) -> bool {
        self.status.node.as_ref().is_some_and(|node| node.was_unschedulable)
    }

    pub(super) fn drain_cutoff(&self) -> Option<Timestamp> {
        self.status.drain.as_ref()?.cutoff.as_ref()?.instant()
    }

    // --- the cluster ---

    /// The items of a list that was read successfully and is not stale.
    pub(super) fn current<T>(&self, listed: &'a Listed<T>, max_age_seconds: i64) -> Option<&'a Vec<Item<T>>> {
        match listed {
            Observation::Known { value, at } if self.input.now.duration_since(*at).as_secs() <= max_age_seconds => {
                Some(value)
            }
            _ => None,
        }
    }

    pub(super) fn target(&self) -> Target<'a> {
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
    pub(super) fn require_node(&mut self) -> Option<&'a Node> {
        match self.target() {
            Target::Found(node) => return Some(node),
            Target::Gone => {
                self.back_out(Outcome::NodeReplaced, Phase::Failed, "the Node object was deleted or replaced");
            }
            // Write nothing while the node's state is unknown. Deadlines are not paused.
            Target::Unknown => self.requeue_in(FAST_POLL_SECONDS),
        }
        None
    }

    /// The action pod of this run.
    pub(super) fn action_pod(&self) -> ActionPod<'a> {
        if self.action() == Ok(Action::Pod) { self.own_pod(&self.action_pod_name()) } else { ActionPod::Missing }
    }

    /// An action, sentinel or preflight pod, by name.
    pub(super) fn own_pod(&self, name: &str) -> ActionPod<'a> {
        if matches!(self.input.facts.action_pods, Observation::Absent { .. }) {
            return ActionPod::Missing;
        }
        let pods = self.current(&self.input.facts.action_pods, Pod::ACTIONS.max_age_seconds);
        let Some(pods) = pods else { return ActionPod::Unreadable };
        let found = pods.iter().find_map(|item| match item {
            Item::Valid(pod) if pod.metadata.name == name => Some(ActionPod::Found(pod)),
            Item::Malformed(malformed) if malformed.object.is_named(name) => Some(ActionPod::Unreadable),
            _ => None,
        });
        found.unwrap_or(ActionPod::Missing)
    }

    pub(super) fn action_pod_name(&self) -> String {
        format!("maint-{}", self.name())
    }

    /// Evaluates the gates of a moment. Findings that are overridden, or no worse than at the start, become warnings.
    pub(super) fn findings(&mut self, moment: Moment) -> Vec<Finding> {
        let mut findings = self.with_gate_input(moment, gates::evaluate);
        if self.input.maintenance.phase() == Phase::Cordoning {
            // Gate `target` requires the cordon that this phase is about to write. The phase has its own checks.
            findings.retain(|finding| finding.gate != GateId::Target);
        }
        FindingTimes::of(self.input.facts, self.input.settings).fill(&mut findings);
        self.evaluated = Some((moment, findings.clone()));
        self.overridden.clear();
        for finding in &mut findings {
            if finding.blocks() && self.is_overridden(moment, finding) {
                self.overridden.push(maintenance_of(finding));
                finding.status = Status::Warn;
            }
        }
        findings
    }

    /// The findings of this step's last evaluation, if it was of this moment.
    pub(super) fn evaluated_at(&self, moment: Moment) -> Option<&[Finding]> {
        self.evaluated.as_ref().filter(|(at, _)| *at == moment).map(|(_, findings)| findings.as_slice())
    }

    /// Calls a gate function with this run's gate input.
    pub(super) fn with_gate_input<T>(&self, moment: Moment, evaluate: impl FnOnce(&GateInput<'_>) -> T) -> T {
        let (scope, run) = (self.scope(), self.context());
        evaluate(&GateInput {
            facts: self.input.facts,
            settings: self.input.settings,
            target: self.node_name(),
            scope: &scope,
            strategy: self.strategy(),
            moment,
            trigger: self.trigger(),
            run: Some(&run),
            now: self.input.now,
        })
    }

    fn context(&self) -> RunContext {
        RunContext {
            maintenance_uid: self.uid().to_owned(),
            term: self.input.term,
            action: self.action().ok(),
            started_at: crate::notification::started_at(&self.status),
            boot_id_before: self.status.node.as_ref().map(|node| node.boot_id_before.clone()),
            addresses_before: self.status.node.as_ref().map(|node| node.addresses_before.clone()).unwrap_or_default(),
            devices_before: self.status.node.as_ref().map(|node| node.devices_before.clone()).unwrap_or_default(),
            was_unschedulable: self.was_unschedulable(),
            drain_cutoff: self.drain_cutoff(),
            committed_at: self.status.committed_at.as_ref().and_then(Time::instant),
            returned_at: self.status.returned_at.as_ref().and_then(Time::instant),
            daemon_sets: self.status.node.as_ref().map(|node| node.daemon_sets.clone()).unwrap_or_default(),
            static_pods: self.status.node.as_ref().map(|node| node.static_pods.clone()).unwrap_or_default(),
            host: self.status.host.clone(),
            workloads: self.status.workloads.clone(),
            baseline: self.status.baseline.iter().filter_map(finding_of).collect(),
            hard_stop: self
                .status
                .window
                .as_ref()
                .map(|window| HardStop { occurrence: window.occurrence.clone(), at: window.ends_at.instant() }),
            starts_at: None,
            leader_on_target: self.input.placement.map(|_| self.leader_position() == LeaderPosition::Stuck),
            is_approved: self.status.approval.as_ref().is_some_and(|approval| approval.valid),
        }
    }

    /// An operator may override gates before commit, except those that prevent two nodes going down or a quorum loss.
    /// For gate `target`, only a node that is not Ready can be overridden, because a reboot may fix it.
    pub(super) fn is_overridden(&self, moment: Moment, finding: &Finding) -> bool {
        let may = matches!(moment, Moment::Start | Moment::Cordoned | Moment::Handover)
            && match finding.gate {
                // The worst reason may be another unhealthy server, which hides a quorum problem.
                GateId::Control | GateId::Exclusive | GateId::ControlPlane => false,
                GateId::Target => finding.reason == Reason::TargetNotReady,
                _ => true,
            };
        mutant!(OverridesAll => let may = true);
        may && self.input.maintenance.spec.overrides.iter().any(|overridden| overridden.gate == finding.gate.as_str())
    }

    /// Adds the overridden findings to the baseline for verify and settle. They keep their original status, because a
    /// warning in the baseline would not excuse a block.
    pub(super) fn store_overridden(&mut self) {
        for overridden in std::mem::take(&mut self.overridden) {
            let same = |known: &FindingStatus| (&known.gate, &known.reason) == (&overridden.gate, &overridden.reason);
            self.status.baseline.retain(|known| !(same(known) && known.status == Status::Warn.as_str()));
            if !self.status.baseline.iter().any(same) {
                self.status.baseline.push(overridden);
            }
        }
    }

    /// The worst blocking finding.
    pub(super) fn worst(findings: &[Finding]) -> Option<&Finding> {
        // Among equals, take the first in gate table order, as all output does.
        findings.iter().filter(|finding| finding.blocks()).rev().max_by_key(|finding| finding.status)
    }

    /// Whether the boot ID changed since the run started. An empty ID on either side does not count.
    pub(super) fn has_new_boot(&self, node: &Node) -> bool {
        let before = self.boot_id_before();
        !before.is_empty() && !node.boot_id.is_empty() && node.boot_id != before
    }

    /// Whether the node rebooted again after it returned.
    pub(super) fn has_another_boot(&self, node: &Node) -> bool {
        let known = self.status.node.as_ref().map(|node| node.boot_id_after.as_str()).unwrap_or_default();
        !known.is_empty() && !node.boot_id.is_empty() && known != node.boot_id
    }

    /// Whether the run owns the cordon and the node was not cordoned before it.
    pub(super) fn may_uncordon(&self, node: &Node) -> bool {
        mutant!(UncordonsForeign => return true);
        self.owns_cordon(node) && !self.was_unschedulable()
    }

    pub(super) fn owns_cordon(&self, node: &Node) -> bool {
        ownership::owns_cordon(node, self.uid())
    }

    pub(super) fn owns_node(&self, node: &Node) -> bool {
        ownership::owns_node(node, self.uid())
    }
}
