//! Checks kured's `--blocking-pod-selector`: an unfinished pod on the node that matches a selector blocks, in any
//! namespace and even while it terminates (`pkg/blockers/kubernetespod.go`).
//!
//! The check applies to every action, and continues during the drain. A user who requests a run has seen the pods
//! that existed then, so a manual run only warns of those. kured itself still refuses while one of them remains.

use crate::api::{Action, Evidence, Moment, Part, Reason, SourceId, Status, Strategy, Subject, Trigger};
use crate::facts::Pod;
use crate::gates::support::reading::required;
use crate::gates::{Check, GateInput, Problem};
use crate::kured::{Flag, FlagProblem, Flags, flags_for_node};
use crate::mutant;

const FLAG: Flag = Flag::BlockingPodSelector;

pub(super) fn check<'a>(input: &'a GateInput<'a>, check: &mut Check<'a>) {
    mutant!(IgnoresBlockingPods => return);
    let mut selectors = Vec::new();
    for flags in flags_for_node(input.facts, input.target) {
        match flags.blocking_selectors() {
            Ok(found) => selectors.extend(found),
            Err(problem) => check.push(unreadable(&flags, &problem)),
        }
    }
    if selectors.is_empty() {
        return;
    }

    let pods = required(check, SourceId::TargetPods, &input.facts.target_pods).unwrap_or_default();
    for pod in pods.into_iter().filter(|pod| pod.node_name.as_deref() == Some(input.target) && !pod.is_finished()) {
        let Some(selector) = selectors.iter().find(|pods| pods.selector().matches(&pod.metadata.labels)) else {
            continue;
        };
        let name = pod.metadata.full_name();
        let (status, consequence) = if is_accepted(input, pod) {
            (Status::Warn, "a manual run does not wait for it")
        } else {
            (Status::Block, "the node waits until it has finished")
        };
        let message = format!("pod {name} matches kured's --{FLAG} {selector}; {consequence}");
        let evidence = Evidence::new(Subject::new("Pod", &name), "metadata.labels", selector.to_string(), "no match");
        check.push(Problem::new(status, Reason::KuredBlockingPod, message, evidence));
    }
}

/// A selector that is set but unusable blocks. If it is unknown whether there is one, as behind a wrapper script, a run
/// with another action than kured only warns, because it would never start.
fn unreadable(flags: &Flags, problem: &FlagProblem) -> Problem {
    let evidence = Evidence::new(Part::Kured, format!("--{FLAG}"), flags.format_value(FLAG), "valid selectors");
    let message = format!("kured's blocking pods were not checked: {problem}");
    if flags.is_set(FLAG) {
        Problem::new(Status::Unknown, Reason::KuredSettingUnreadable, message, evidence)
    } else {
        Problem::warn(Reason::ObservationFailed, message, evidence)
    }
}

/// Whether the user has accepted that the run ends this pod, and kured will not find it afterward.
fn is_accepted(input: &GateInput<'_>, pod: &Pod) -> bool {
    let requested_at = input.run.and_then(|run| run.requested_at);
    let was_shown =
        requested_at.is_none_or(|requested| pod.metadata.created.is_some_and(|created| created <= requested));
    let remains = input.moment == Moment::Handover
        || input.strategy == Strategy::CordonOnly
        || pod.mirror
        || pod.is_controlled_by("DaemonSet");
    let stops_kured = remains && input.run.is_some_and(|run| run.action == Some(Action::Kured));
    input.trigger == Trigger::Manual && was_shown && !stops_kured
}
