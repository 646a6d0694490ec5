//! Reports held runs. Their nodes are not verified, whatever the other checks find, and no other run starts. Also reports
//! the workloads that maint has seen fail on newer software.

use super::checks::checked_nodes;
use super::cordons::maintenances;
use super::{PassResult, PostCheckInput};
use crate::api::{Evidence, Outcome, Phase, Reason, Status, Subject};
use crate::gates::{Check, GateInput, Problem, earlier_runs};
use crate::text::quoted;
use crate::{code, command};

/// Checks that no run on a checked node is held.
pub(super) fn runs<'a>(check: &mut Check<'a>, request: &PostCheckInput<'a>, input: &'a GateInput<'a>) -> PassResult {
    let Some(checked) = checked_nodes(check, input) else { return String::new().into() };
    let Some(runs) = maintenances(check, request) else {
        return "no run is known to be held; the dump lacks Maintenances".to_owned().into();
    };
    for run in &runs {
        for entry in run.unrecovered.iter().filter(|entry| entry.software.is_some()) {
            check.push(earlier_runs::problem(Status::Block, run, entry));
        }
    }
    for run in runs.into_iter().filter(|run| run.phase.effective() == Phase::Held) {
        let (name, node, outcome) = (&run.metadata.name, &run.node_name, &run.outcome);
        if !checked.iter().any(|checked| checked.metadata.name == *node) {
            continue;
        }
        let next = if *outcome == Outcome::NodeOnHold {
            format!("when the node may be used again, run {}", command!("maint release {}", quoted(node)))
        } else {
            let name = quoted(name);
            format!("fix what {} reports, then run {}", code!("maint show {name}"), command!("maint resume {name}"))
        };
        let message = format!("run {name} on node {node} is held ({outcome}): {next}");
        let evidence = Evidence::new(Subject::new("Maintenance", name), "status.phase", run.phase.as_str(), "not Held");
        check.push(Problem::block(Reason::RunHeld, message, evidence).since(run.held_at));
    }
    "no run is held".to_owned().into()
}
