//! Classifies the target's pods as a drain would. Shared by the gates that check those pods.

use super::listing::{read_built_in, report_missing_field};
use super::reading::may_be_a_dump;
use crate::api::{Action, Evidence, Moment, Reason, SourceId};
use crate::drain::{DrainInput, DrainView, StayInput, cordon_cutoff};
use crate::facts::{FailureKind, Listed, Observation, PodPhase};
use crate::gates::{Check, GateInput};
use crate::kured::kured_container;
use crate::scheduling::requests::{NextRun, choose_action};

/// Classifies the target's pods, except those that maint has created. Returns `None` and adds an unknown to the check if
/// they are unreadable.
pub(crate) fn classify_pods<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) -> Option<DrainView<'a>> {
    for pod in read_built_in(check, SourceId::TargetPods, &input.facts.target_pods)?.items {
        if pod.metadata.namespace.is_empty() {
            report_missing_field(check, "Pod", &pod.metadata, "metadata.namespace", "a namespace");
        } else if pod.node_name.is_none() && pod.phase == PodPhase::Running {
            report_missing_field(check, "Pod", &pod.metadata, "spec.nodeName", "a node name");
        }
    }
    // A kured whose flags are unknown counts as evicting every pod, and the gates would blame it for that.
    let drain = drain_input(input);
    if drain.action == Some(Action::Kured) && has_failed(input, &input.facts.kured_pods) {
        check.read(SourceId::KuredPods, &input.facts.kured_pods);
        return None;
    }
    match DrainView::build(input.facts, &drain) {
        Ok(view) => Some(view),
        Err(why) => {
            if !check.is_blocking() {
                let evidence = Evidence::new(SourceId::TargetPods, "read", "malformed", "a list");
                check.unknown(Reason::ObservationMalformed, why, evidence);
            }
            None
        }
    }
}

/// A dump can have a part of a list without any failure.
fn has_failed<T>(input: &GateInput<'_>, listed: &Listed<T>) -> bool {
    matches!(listed, Observation::Failed { kind, .. } if *kind != FailureKind::Partial || !may_be_a_dump(input))
}

/// The drain that the gates judge.
pub(crate) fn drain_input<'a>(input: &GateInput<'a>) -> DrainInput<'a, 'a> {
    let GateInput { facts, settings, target, scope, run, now, .. } = *input;
    let stay = StayInput {
        scope: Some(scope),
        trigger: Some(input.trigger),
        host: run.and_then(|run| run.host.as_deref()),
        decisions: run.and_then(|run| run.stays.as_ref()),
    };

    let cutoff = match run.and_then(|run| run.drain_cutoff) {
        // Without a run, as in `maint check --moment handover`, the drain is taken to have begun with the cordon.
        None if input.moment == Moment::Handover => cordon_cutoff(facts, target),
        recorded => recorded,
    };
    DrainInput { node: target, settings, action: expected_action(input), cutoff, stay, now }
}

/// The action of the run, or the one that it would get. Outside a run, that matters only beside kured, which counts as the action
/// if nothing else could reboot the node, because the set-up connects it.
pub(crate) fn expected_action(input: &GateInput<'_>) -> Option<Action> {
    let GateInput { facts, settings, target, scope, trigger, now, .. } = *input;
    if let Some(run) = input.run {
        return run.action;
    }
    if input.action.is_some() || facts.daemon_sets.valid().all(|set| kured_container(set).is_none()) {
        return input.action;
    }

    let mut unfinished = facts.maintenances.valid().filter(|run| run.node_name == target && !run.is_finished());
    let request = unfinished.find(|run| run.scope == scope.name);
    let choice = choose_action(NextRun { node: target, scope, trigger, request }, facts, settings, now);
    Some(choice.action.unwrap_or(Action::Kured))
}
