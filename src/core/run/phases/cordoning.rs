//! The Cordoning phase: checks the pods that the run needs, cordons the node, runs the pre-hooks and lets Jobs finish.

use crate::api::{Moment, Outcome, Phase, Reason, Strategy};
use crate::facts::Node;
use crate::gates::recovery;
use crate::mutant;
use crate::run::actions::kured::commit;
use crate::run::state::{FAST_POLL_SECONDS, Run};
use crate::run::steps::{
    cordon, drain, failing, hooks, host_data, jobs, other_workloads, preconditions, preflight, workloads,
};
use crate::run::transition::{Next, back_out, enter};

pub fn step(run: &mut Run<'_>) -> Next {
    commit::commit_if_locked(run)?;
    let (node, findings) = preconditions::check(run, Moment::Cordoned, false)?;
    let (marked, was) = (run.owns_node(node), run.was_unschedulable());
    if marked && !cordon::is_in_place(run, node) {
        return cordon::back_out_for_loss(node);
    }
    if !marked && node.unschedulable != was {
        // After the gates passed, another client cordoned the node or removed a cordon that the operator had allowed.
        return match was {
            true => back_out(Outcome::CordonRemoved, Phase::Failed, "the node's existing cordon was removed"),
            false => back_out(Reason::TargetCordonedByOther, Phase::Failed, "another client cordoned the node first"),
        };
    }
    preconditions::require_gates(run, &findings)?;
    if marked && node.owner().is_some_and(|owner| owner == cordon::current_owner(run)) {
        return prepare_drain(run, node);
    }
    if !marked {
        preflight::require_pass(run, node)?;
    }
    if run.is_past_deadline() {
        return back_out(Outcome::HandoverTimeout, Phase::Failed, "timed out cordoning the node");
    }
    run.start_database_downtime();
    run.emit(cordon::effect(run, node));
    run.wait(FAST_POLL_SECONDS)
}

/// Runs the pre-hooks on the cordoned node, lets its Jobs finish, and records its workloads.
fn prepare_drain(run: &mut Run<'_>, node: &Node) -> Next {
    hooks::prepare(run, node)?;
    jobs::let_finish(run)?;
    if let Some(why) = failing::unnoticed_by_earlier_run(run) {
        // The commit counts a failure only if it was stored before the first eviction.
        return preconditions::wait_while_blocked(run, &why);
    }
    match run.with_gate_input(Moment::Cordoned, recovery::affected) {
        Ok(workloads) => workloads::record(run, workloads),
        Err(why) => return preconditions::wait_while_blocked(run, &why),
    }
    host_data::record_nodes(run);
    other_workloads::record(run);
    run.start_downtime();
    // From here on, kured has observed the cordon when it queries.
    run.raise_epoch();
    mutant!(CordonOnlyEvicts => return enter(Phase::Draining, "cordoned"));
    match run.strategy() {
        Strategy::Drain => enter(Phase::Draining, drain::EVICTING),
        Strategy::CordonOnly => enter(Phase::Acting, "cordoned; no pods will be evicted"),
    }
}
