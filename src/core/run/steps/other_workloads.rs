//! Warns of the workloads that the run did not move, and that worked before it and do not after it.
//!
//! They hold nothing, because any tenant could otherwise stop the maintenance of the cluster.

use crate::api::Moment;
use crate::api::v1alpha1::OtherWorkloads;
use crate::gates::bystanders;
use crate::run::state::Run;

/// The most workloads that each list stores. With more that were failing before, nothing is compared.
const MAX_STORED: usize = 100;
/// The most workloads that get a warning of their own.
const MAX_WARNED: usize = 5;

/// Stores those that are failing at the cordon.
pub fn record(run: &mut Run<'_>) {
    let failing = run.with_gate_input(Moment::Cordoned, bystanders::failing).filter(|all| all.len() <= MAX_STORED);
    run.status.other_workloads = failing.map(|all| {
        let failing_before = all.into_iter().map(|one| one.name).collect();
        Box::new(OtherWorkloads { failing_before, newly_failing: Vec::new() })
    });
}

/// Stores those that have begun to fail since, and warns of them.
pub fn compare(run: &mut Run<'_>) {
    let mut failing = run.with_gate_input(Moment::Settle, bystanders::failing).unwrap_or_default();
    let Some(stored) = &mut run.status.other_workloads else { return };
    failing.retain(|one| one.has_older_pod && !stored.failing_before.contains(&one.name));
    stored.newly_failing = failing.iter().take(MAX_STORED).map(|one| one.name.clone()).collect();

    for one in failing.iter().take(MAX_WARNED) {
        run.warn(format!("not moved, but failing since the start of the run: {}", one.message));
    }
}
