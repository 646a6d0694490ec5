//! Warns of the workloads that the run did not move, and that worked before it and do not after it.
//!
//! They hold nothing, because any tenant could otherwise stop the maintenance of the cluster.
//!
//! The times cover only the workloads with a pod on the node. Except in a large cluster, the end of a run also compares
//! the others with their state at the cordon. If a pod from before the run has stopped working, such as a client that
//! does not reconnect, the result's headline names its workload (`status.otherWorkloads`). It also names a database of
//! CloudNativePG that has only standbys left. That holds no run. DaemonSets, Jobs, pods that were created or deleted
//! since, and workloads that already had a failing pod are not compared.

use crate::api::Moment;
use crate::api::v1alpha1::OtherWorkloads;
use crate::gates::bystanders;
use crate::run::state::Run;

/// The most workloads that each list stores. With more that were failing before, nothing is compared.
const MAX_STORED: usize = 100;
/// The most workloads that get a warning of their own.
const MAX_WARNED: usize = 5;

/// The name of this check, if a run goes without it.
pub const CHECK: &str = "other workloads";

/// Runs at the cordon: stores those that were failing before the run.
pub fn record(run: &mut Run<'_>) {
    if !run.with_gate_input(Moment::Cordoned, bystanders::are_compared) {
        return;
    }

    match run.with_gate_input(Moment::Cordoned, bystanders::failing_before) {
        None => skip(run, "their pods or controllers could not be read at the cordon"),
        Some(all) if all.len() > MAX_STORED => skip(run, &format!("more than {MAX_STORED} were failing before")),
        Some(all) => {
            let failing_before = all.into_iter().map(|one| one.name).collect();
            run.status.other_workloads = Some(Box::new(OtherWorkloads { failing_before, newly_failing: Vec::new() }));
        }
    }
}

/// Runs at the end, whatever the result: warns of those that have begun to fail since.
pub fn compare(run: &mut Run<'_>) {
    crate::mutant!(IgnoresOtherWorkloads => return);
    let Some(messages) = observe(run) else {
        return skip(run, "their pods or controllers were not read at the end");
    };

    for message in messages.iter().take(MAX_WARNED) {
        run.warn(format!("not moved, but failing since the start of the run: {message}"));
    }
}

/// Stores those that have begun to fail since the cordon, and describes them. `None` if they were not read. A run also
/// does this when it tells of a hold, which can last for days.
pub fn observe(run: &mut Run<'_>) -> Option<Vec<String>> {
    let failing = run.with_gate_input(Moment::Settle, bystanders::failing_now);
    let Some(stored) = &mut run.status.other_workloads else { return Some(Vec::new()) };
    stored.newly_failing.clear();

    let mut failing = failing?;
    failing.retain(|one| one.has_older_pod && !stored.failing_before.contains(&one.name));
    stored.newly_failing = failing.iter().take(MAX_STORED).map(|one| one.name.clone()).collect();
    Some(failing.into_iter().map(|one| one.message).collect())
}

fn skip(run: &mut Run<'_>, why: &str) {
    run.skip_check(CHECK, format!("the workloads of the other nodes were not compared: {why}"));
}
