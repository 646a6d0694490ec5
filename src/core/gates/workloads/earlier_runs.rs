//! Keeps a run from starting while another has left a workload down, or away from its data. Also keeps the nodes from
//! getting software that may have broken another node or its workloads, at the start and again at the commit.

use jiff::Timestamp;

use crate::api::host::newer_kernel;
use crate::api::v1alpha1::SuspectedKernel;
use crate::api::{Evidence, Moment, Reason, SourceId, Status, Subject, Time, accept_command, after};
use crate::facts::{MaintenanceSummary, Node, Unrecovered};
use crate::gates::support::reading::installed;
use crate::gates::{Check, GateInput, Problem};

/// The ten minutes after which the watch calls a workload failing, and time for the leader to store that.
const MAX_UNDECIDED_SECONDS: i64 = 900;

/// Blocks for each entry of `status.unrecovered`, which the leader keeps current.
pub(super) fn check<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) {
    let runs = installed(input, check, SourceId::Maintenances, &input.facts.maintenances).unwrap_or_default();
    let target = input.facts.nodes.named(input.target);
    let is_start = input.moment == Moment::Start;
    let was_cordoned = if is_start {
        target.is_some_and(|node| node.unschedulable)
    } else {
        input.run.is_some_and(|run| run.was_unschedulable)
    };

    for run in runs {
        if run.is_finished()
            && let Some(node) = target
        {
            check_suspects(check, input, run, node);
            check.extend(suspected_kernel(input, run, node));
        }

        // The pods may need this node, and the user may need another run before the uncordon.
        let continues_work = run.node_name == input.target && was_cordoned;
        for entry in &run.unrecovered {
            let is_harmless = continues_work || target.is_some_and(|node| !entry.stops(node));
            if is_start {
                check.push(problem(if is_harmless { Status::Warn } else { Status::Block }, run, entry));
            } else if !is_harmless && entry.software.is_some() && counts(input, down_since(run, &entry.object)) {
                check.push(problem(Status::Block, run, entry));
            }
        }
    }
}

/// Whether a failure that began then counts. The evictions of the run itself can cause a later one.
fn counts(input: &GateInput<'_>, since: Option<Timestamp>) -> bool {
    let first_eviction = input.run.and_then(|run| run.first_eviction_at);
    match (since, first_eviction) {
        (Some(since), Some(evicted)) => since < evicted,
        _ => true,
    }
}

fn down_since(run: &MaintenanceSummary, object: &str) -> Option<Timestamp> {
    let workload = run.record.workloads.iter().find(|workload| workload.to_string() == object)?;
    workload.down_since.as_ref()?.instant()
}

/// Blocks a node that lacks a kernel from which another has gone back, until any node is verified on that or a newer one.
fn suspected_kernel(input: &GateInput<'_>, run: &MaintenanceSummary, target: &Node) -> Option<Problem> {
    let SuspectedKernel { node, kernel, workload } = run.suspected_kernel.as_deref()?;

    // The user tries a repair on the node that has gone back.
    let origin =
        input.facts.nodes.named(node).filter(|origin| runs_older_kernel(origin, kernel) && *node != input.target)?;
    if !input.scope.reboots
        || !runs_older_kernel(target, kernel)
        || input.facts.nodes.valid().any(|one| runs_kernel_or_newer(one, kernel) && one.is_verified())
    {
        return None;
    }

    let event = if workload.is_empty() {
        format!("{node} missed its return timeout with kernel {kernel} installed")
    } else {
        format!("{workload} failed on kernel {kernel} of {node}")
    };
    let state = if origin.is_down() { "is down".to_owned() } else { format!("now runs {}", origin.software().kernel) };
    let message = format!("{event}, and {node} {state}");
    let evidence = Evidence::new(Subject::node(node), "kernel", origin.software().kernel, kernel);
    let accept = accept_command(&run.metadata.name).code();
    let needs = format!("{node} or another node to be verified on {kernel} or a newer kernel, or {accept}");
    Some(Problem::block(Reason::KernelSuspected, message, evidence).since(run.ended()).needs(needs))
}

fn runs_older_kernel(node: &Node, kernel: &str) -> bool {
    newer_kernel(&node.software().kernel, [kernel]).is_some()
}

fn runs_kernel_or_newer(node: &Node, kernel: &str) -> bool {
    let running = node.software().kernel;
    running == kernel || newer_kernel(kernel, [running.as_str()]).is_some()
}

/// Blocks while the watch has yet to decide on a workload that is down. Otherwise the node would get the software in that time.
fn check_suspects(check: &mut Check<'_>, input: &GateInput<'_>, run: &MaintenanceSummary, target: &Node) {
    let record = &run.record;
    if target.software().is_newer_than(&record.software_before) {
        return;
    }

    for workload in &record.workloads {
        let Some(since) = workload.down_since.as_ref().and_then(Time::instant) else { continue };
        let object = workload.subject();
        let is_decided = run.unrecovered.iter().any(|entry| entry.object == object);
        if !is_decided && counts(input, Some(since)) && input.now < after(since, MAX_UNDECIDED_SECONDS) {
            let message = format!("since the run of {}, {object} has no working pod on newer software", run.node_name);
            let evidence = Evidence::new(&object, "recovered", "false", "true");
            let problem = Problem::block(Reason::WorkloadNotRecovered, message, evidence);
            check.push(problem.since(since).needs("the workload's recovery"));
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
    let evidence = Evidence::new(Subject::verbatim(&entry.object), "recovered", "false", "true");
    Problem::new(status, reason, message, evidence).since(run.ended()).needs(needs)
}
