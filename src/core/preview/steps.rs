//! Describes the steps that a run would take.

mod hooks;

use serde::Serialize;

use super::Drain;
use crate::api::{Action, Phase, Strategy};
use crate::config::Settings;
use crate::gates::GateInput;
use crate::text::count;

/// One step of a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Step {
    /// The phase.
    pub phase: Phase,
    /// What happens in the phase.
    pub what: String,
    /// The timeout in seconds.
    pub limit_seconds: Option<i64>,
    /// What happens on timeout.
    pub late: Option<&'static str>,
    /// Whether the configuration adds it to the steps that every run has.
    #[serde(skip)]
    pub is_configured: bool,
}

/// Before commit.
const ROLLS_BACK: &str = "on timeout, roll back";
/// After commit.
const HELD: &str = "on timeout, hold the run with the node cordoned and notify";

pub(super) fn steps(
    settings: &Settings,
    input: &GateInput<'_>,
    action: Option<Action>,
    drain: Option<&Drain>,
) -> Vec<Step> {
    let run = &settings.run;
    let (node, reboots) = (input.target, input.scope.reboots);
    let comes_back = if reboots { "Ready with a new boot ID" } else { "Ready, with the action finished" };
    let mut steps = vec![
        step(Phase::Cordoning, cordon(input, action, drain), Some(run.handover_timeout_seconds), ROLLS_BACK),
        match input.strategy {
            Strategy::Drain => {
                step(Phase::Draining, describe_drain(drain), Some(run.drain_timeout_seconds), ROLLS_BACK)
            }
            Strategy::CordonOnly => step(Phase::Draining, "evict no pods".to_owned(), None, ROLLS_BACK),
        },
        step(
            Phase::Acting,
            format!(
                "evaluate all gates again, then {}; there is no rollback once this starts",
                describe_action(settings, node, action)
            ),
            Some(run.handover_timeout_seconds),
            "if it has not started in time, roll back",
        ),
        step(Phase::Returning, format!("wait for {node} to be {comes_back}"), Some(run.return_timeout_seconds), HELD),
        step(
            Phase::Verifying,
            format!(
                "verify that every API server reaches its kubelet for {} and that its DaemonSet pods are \
                     Ready{}",
                crate::text::count(run.sweeps, "consecutive sweep"),
                if input.settings.canary.enabled { "; check DNS from a canary pod on the node" } else { "" }
            ),
            Some(run.verify_timeout_seconds),
            HELD,
        ),
        step(Phase::Uncordoning, uncordon(input), None, HELD),
        step(
            Phase::Settling,
            format!(
                "wait until the cluster has been healthy for {} before the next node starts",
                crate::text::duration(run.settle_for_seconds)
            ),
            Some(run.settle_timeout_seconds),
            "on timeout without progress, hold the run and notify",
        ),
    ];
    if let Some(target) = input.facts.nodes.valid().find(|other| other.metadata.name == node) {
        hooks::insert(&mut steps, settings, target, &input.scope.name);
    }
    steps
}

/// A step that every run has. `late` applies only with a limit.
fn step(phase: Phase, what: String, limit_seconds: Option<i64>, late: &'static str) -> Step {
    let late = limit_seconds.is_some().then_some(late);
    Step { phase, what, limit_seconds, late, is_configured: false }
}

/// Whether the node is already unschedulable, regardless of who cordoned it.
fn is_cordoned(input: &GateInput<'_>) -> bool {
    input.facts.nodes.named(input.target).is_some_and(|node| node.unschedulable)
}

fn cordon(input: &GateInput<'_>, action: Option<Action>, drain: Option<&Drain>) -> String {
    let node = input.target;
    let already = if is_cordoned(input) { " (already cordoned)" } else { "" };
    let lock = match action {
        Some(Action::Pod | Action::External) => "; hold kured's lock during the run, if kured is installed",
        Some(Action::Kured) | None => "",
    };
    let jobs = match drain {
        Some(Drain::Planned(plan)) if !plan.awaited_jobs.is_empty() => {
            let limit = crate::text::duration(crate::drain::JOB_WAIT_SECONDS);
            format!("; allow up to {limit} more for {} to finish", count(plan.awaited_jobs.len(), "Job"))
        }
        _ => String::new(),
    };
    format!("cordon {node}{already}{lock}{jobs}")
}

fn describe_drain(drain: Option<&Drain>) -> String {
    let Some(Drain::Planned(plan)) = drain else { return "evict its pods (cannot determine which)".to_owned() };
    let pods = count(plan.planned(), "pod");
    if !plan.never.is_empty() {
        let all = plan.planned() + plan.never.len();
        return format!("the drain would fail: {} of {} can never be evicted", plan.never.len(), count(all, "pod"));
    }
    match (plan.planned(), plan.estimate_seconds) {
        (0, _) => "no pods to evict".to_owned(),
        (_, Some(_)) => format!("evict {pods} in {}", count(plan.waves.len(), "wave")),
        (_, None) if !plan.unknown.is_empty() => {
            format!("evict {pods}; it is unknown whether the evictions are allowed")
        }
        (_, None) => format!("evict {pods}, waiting for budgets that currently allow no disruption"),
    }
}

fn describe_action(settings: &Settings, node: &str, action: Option<Action>) -> String {
    match action {
        Some(Action::Kured) => format!("allow kured to reboot {node} once, when it queries maint after the cordon"),
        Some(Action::Pod) => format!("run `{}` in a pod on {node}", settings.action.pod.command.join(" ")),
        Some(Action::External) => {
            format!("start the `maint run` command, or wait for you to maintain {node}")
        }
        None => format!("fail, because no action is available to reboot {node}"),
    }
}

fn uncordon(input: &GateInput<'_>) -> String {
    if is_cordoned(input) {
        format!("leave the existing cordon on {}", input.target)
    } else {
        format!("uncordon {}", input.target)
    }
}
