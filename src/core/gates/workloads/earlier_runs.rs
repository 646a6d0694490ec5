//! Keeps a run from starting while another has left a workload down, or away from its data.

use crate::api::{Evidence, Reason, SourceId, Status, Time, accept_command, after};
use crate::facts::{MaintenanceSummary, Node, Unrecovered};
use crate::gates::support::reading::installed;
use crate::gates::{Draft, GateInput, Problem};

/// The ten minutes after which the watch calls a workload failing, and time for the leader to store that.
const MAX_UNDECIDED_SECONDS: i64 = 900;

/// Blocks for each entry of `status.unrecovered`, which the leader keeps current.
pub(super) fn check<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>) {
    let runs = installed(input, draft, SourceId::Maintenances, &input.facts.maintenances).unwrap_or_default();
    let target = input.facts.nodes.named(input.target);
    for run in runs {
        if let Some(node) = target.filter(|_| run.is_finished()) {
            check_suspects(draft, input, run, node);
        }

        // The pods may need this node, and the user may need another run before the uncordon.
        let continues_work = run.node_name == input.target && target.is_some_and(|node| node.unschedulable);
        for entry in &run.unrecovered {
            let is_harmless = target.is_some_and(|node| !entry.stops(node));
            let status = if continues_work || is_harmless { Status::Warn } else { Status::Block };
            draft.push(problem(status, run, entry));
        }
    }
}

/// Blocks while the watch has yet to decide on a workload that is down. Otherwise the node would get the software in that time.
fn check_suspects(draft: &mut Draft<'_>, input: &GateInput<'_>, run: &MaintenanceSummary, target: &Node) {
    let Some(record) = run.record.as_ref().filter(|record| !target.software().is_newer_than(&record.software_before))
    else {
        return;
    };

    for workload in &record.workloads {
        let Some(since) = workload.down_since.as_ref().and_then(Time::instant) else { continue };
        let object = workload.to_string();
        let is_decided = run.unrecovered.iter().any(|entry| entry.object == object);
        if !is_decided && input.now < after(since, MAX_UNDECIDED_SECONDS) {
            let message = format!("since the run of {}, {object} has no working pod on newer software", run.node_name);
            let evidence = Evidence::new(&object, "recovered", "false", "true");
            let problem = Problem::block(Reason::WorkloadNotRecovered, message, evidence);
            draft.push(problem.since(since).needs("the workload's recovery"));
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
