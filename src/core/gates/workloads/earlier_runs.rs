//! Keeps a run from starting while another has left a workload down, or away from its data.

use crate::api::{Evidence, Reason, SourceId, Status, accept_command};
use crate::facts::{MaintenanceSummary, Unrecovered};
use crate::gates::support::reading::installed;
use crate::gates::{Draft, GateInput, Problem};

/// Blocks for each entry of `status.unrecovered`, which the leader keeps current.
pub(super) fn check<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>) {
    let runs = installed(input, draft, SourceId::Maintenances, &input.facts.maintenances).unwrap_or_default();
    let target = input.facts.nodes.named(input.target);
    for run in runs.into_iter().filter(|run| !run.unrecovered.is_empty()) {
        // The pods may need this node, and the user may need another run before the uncordon.
        let continues_work = run.node_name == input.target && target.is_some_and(|node| node.unschedulable);
        for entry in &run.unrecovered {
            let is_harmless = target.is_some_and(|node| !entry.stops(node));
            let status = if continues_work || is_harmless { Status::Warn } else { Status::Block };
            draft.push(problem(status, run, entry));
        }
    }
}

/// The problem of a workload that this run has left.
pub(crate) fn problem(status: Status, run: &MaintenanceSummary, entry: &Unrecovered) -> Problem {
    let accept = accept_command(&run.metadata.name).code();
    let (reason, needs) = match (entry.is_away_from_data, run.is_finished()) {
        (true, true) => (Reason::PodAwayFromData, format!("{}. To accept the move: {accept}", entry.needs)),
        (true, false) => (Reason::PodAwayFromData, entry.needs.clone()),
        (false, _) => (Reason::WorkloadNotRecovered, format!("the workload's recovery, or {accept}")),
    };

    let message = format!("since the run of {}, {}", run.node_name, entry.message);
    let evidence = Evidence::new(&entry.object, "recovered", "false", "true");
    Problem::new(status, reason, message, evidence).since(run.ended()).needs(needs)
}
