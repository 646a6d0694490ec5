//! Keeps a run from starting while a finished run has left a workload down.

use crate::api::{Evidence, Reason, SourceId, Status, accept_command};
use crate::gates::support::reading::installed;
use crate::gates::{Draft, GateInput, Problem};

/// Blocks for each entry of `status.unrecovered`, which the leader keeps current.
pub(super) fn check<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>) {
    let runs = installed(input, draft, SourceId::Maintenances, &input.facts.maintenances).unwrap_or_default();
    for run in runs.into_iter().filter(|run| !run.unrecovered.is_empty()) {
        // The pods may need this node, and the user may need another run before the uncordon.
        let continues_work = run.node_name == input.target
            && input.facts.nodes.named(input.target).is_some_and(|node| node.unschedulable);
        let status = if continues_work { Status::Warn } else { Status::Block };
        for (object, message) in &run.unrecovered {
            let message = format!("since the run of {}, {message}", run.node_name);
            let evidence = Evidence::new(object, "recovered", "false", "true");
            let needs = format!("the workload's recovery, or {}", accept_command(&run.metadata.name).code());
            draft.push(
                Problem::new(status, Reason::WorkloadNotRecovered, message, evidence).since(run.ended()).needs(needs),
            );
        }
    }
}
