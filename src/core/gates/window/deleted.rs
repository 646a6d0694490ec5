//! The recent runs whose Maintenance a user has deleted. They count like the others.

use crate::api::names::STATE_CONFIG_MAP;
use crate::api::{Evidence, Reason, Subject};
use crate::code;
use crate::facts::MaintenanceSummary;
use crate::gates::{Check, GateInput, Problem};
use crate::kured::backoff::Backoff;
use crate::text::quoted;

/// Adds those runs to the listed ones. Gate `control` reports if the ConfigMaps cannot be read.
pub(super) fn add<'a>(input: &GateInput<'a>, check: &mut Check<'a>, runs: &mut Vec<&'a MaintenanceSummary>) {
    for deleted in input.facts.deleted_runs(input.settings) {
        match deleted {
            Ok(run) => runs.push(run),
            Err(key) => check.push(unreadable(input, &key)),
        }
    }
}

/// A Maintenance that exists keeps the next request from being created during its backoff. A deleted one cannot.
pub(super) fn check_backoff(input: &GateInput<'_>, check: &mut Check<'_>) {
    let mut deleted = input.facts.deleted_runs(input.settings).into_iter().flatten();
    if !deleted.any(|run| has_finished_on(input.target, run)) {
        return;
    }
    let Some(node) = input.facts.nodes.named(input.target) else { return };
    let runs = input.facts.runs_with_deleted(input.settings).filter(|run| has_finished_on(input.target, run));
    if let Some(Backoff { until, last }) = Backoff::for_node(node, runs, input.now) {
        let message = format!("run {} did not reboot {}, so no other starts before {until}", last.name, input.target);
        let evidence = Evidence::new(Subject::node(input.target), "backoff", "active", "ended");
        check.push(Problem::block(Reason::WindowTried, message, evidence).until(Some(until)));
    }
}

fn has_finished_on(node: &str, run: &MaintenanceSummary) -> bool {
    run.node_name == node && run.is_finished()
}

fn unreadable(input: &GateInput<'_>, key: &str) -> Problem {
    let namespace = &input.settings.namespace;
    let patch = quoted(&serde_json::json!({"data": {key: null}}).to_string());
    let remove = code!("kubectl -n {} patch configmap {STATE_CONFIG_MAP} -p {patch}", quoted(namespace));
    let message = format!("cannot read {key}, a deleted run that may limit this window; to forget it, run {remove}");
    let evidence = Evidence::new(
        Subject::new("ConfigMap", &format!("{namespace}/{STATE_CONFIG_MAP}")),
        key,
        "invalid",
        "a finished run",
    );
    Problem::new(crate::api::Status::Unknown, Reason::WindowStopped, message, evidence).lasting()
}
