//! Finds the surges that failed in a node's last run, and that its next run would try again.

use crate::api::Phase;
use crate::drain::model::view::DrainView;
use crate::facts::MaintenanceSummary;

/// The pods that surge, and have the template of one that failed in the last run that was not cancelled.
pub(in crate::drain) fn repeated_surges(view: &DrainView<'_>) -> Vec<String> {
    let surging = view.to_evict().filter(|entry| entry.surge.is_planned());
    let mut names: Vec<String> = surging.map(|entry| entry.pod.metadata.full_name()).collect();
    if !names.is_empty() {
        let runs = view.facts.maintenances.valid().filter(|run| run.node_name == view.node && has_result(run));
        let failed = runs.max_by_key(|run| run.ended()).map_or_default(|run| run.failed_surges.as_slice());
        names.retain(|name| failed.iter().any(|other| replica_set(other) == replica_set(name)));
    }
    names
}

fn has_result(run: &MaintenanceSummary) -> bool {
    run.is_finished() && run.phase != Phase::Cancelled
}

/// A ReplicaSet names its pods after itself.
fn replica_set(pod: &str) -> &str {
    pod.rsplit_once('-').map_or(pod, |(set, _)| set)
}
