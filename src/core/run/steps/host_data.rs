//! Finds the pods that a run has moved away from a host path. They can be Ready without their data, so no gate notices.

use std::collections::BTreeSet;

use crate::api::v1alpha1::{Regression, WorkloadStatus};
use crate::api::{Finding, GateId, Moment, Reason};
use crate::drain::{claimed_data_paths, data_paths, node_selector};
use crate::facts::Pod;
use crate::gates::recovery;
use crate::notification::started_at;
use crate::run::state::Run;
use crate::text::list;

/// The most paths that a message names.
const MAX_PATHS: usize = 3;
/// The most paths that are stored for a workload.
const MAX_STORED: usize = 20;

/// The gates' warnings about such moves, for the notification of the start. A run that is held has no result for hours.
pub fn expected(run: &Run<'_>) -> Vec<String> {
    let parts = run.evaluated_at(Moment::Start).into_iter().flatten().flat_map(Finding::lasting_effects);
    let mut moves = parts.filter(|part| part.reason == Reason::HostPathDataLeftBehind);
    let mut lines: Vec<_> = moves.by_ref().take(MAX_PATHS).map(|part| format!("warning: {}", part.message)).collect();

    if moves.next().is_some() {
        lines.push("warning: further pods can move away from their host paths too".to_owned());
    }
    lines
}

/// Stores the host paths behind the claims of a pod that is being evicted. The end of a run does not read the volumes.
pub fn record(run: &mut Run<'_>, pod: &Pod) {
    let facts = run.input.facts;
    let workload = run.status.workloads.iter_mut().find(|workload| recovery::belongs_to(pod, workload, facts));
    let Some(WorkloadStatus { host_paths, .. }) = workload else { return };

    let claimed = claimed_data_paths(pod, facts).take(MAX_STORED.saturating_sub(host_paths.len()));
    host_paths.extend(claimed.map(|(claim, path)| (claim.clone(), path.clone())));
}

/// One problem for each workload that writes to a host path, and has a new pod elsewhere in place of one on the node.
pub fn left_behind(run: &Run<'_>) -> Vec<Regression> {
    crate::mutant!(HidesMovedData => return Vec::new());
    run.status.workloads.iter().filter_map(|workload| of_workload(run, workload)).collect()
}

fn of_workload(run: &Run<'_>, workload: &WorkloadStatus) -> Option<Regression> {
    let (facts, node) = (run.input.facts, run.node_name());
    let pods = recovery::live_pods(workload, facts);
    let (here, elsewhere): (Vec<&Pod>, Vec<&Pod>) = pods.iter().partition(|pod| pod.node_name.as_deref() == Some(node));
    // A workload whose pod arrived after the cordon has no count.
    if i64::try_from(here.len()).is_ok_and(|count| count >= workload.on_node.max(1)) {
        return None;
    }

    let started = started_at(&run.status);
    let mut new = elsewhere.into_iter().filter(|pod| pod.metadata.created >= started);
    let (other, paths) = new.find_map(|pod| {
        let stored = pod.placement.lasting_claims().filter_map(|claim| workload.host_paths.get(claim).cloned());
        let paths: BTreeSet<String> = data_paths(pod, facts).into_iter().chain(stored).collect();
        pod.node_name.as_ref().filter(|_| !paths.is_empty()).map(|other| (other, list(paths, MAX_PATHS)))
    })?;

    // A nodeSelector would take the other replicas away from their data.
    let remedy = match (pods.len(), workload.ready) {
        (1, ..=1) => format!(
            "a nodeSelector for the node with its data ({} if this was its first move)",
            node_selector(node, facts)
        ),
        _ => "its data in a volume that follows the pod".to_owned(),
    };
    Some(Regression {
        gate: GateId::Workloads.as_str().to_owned(),
        reason: Reason::HostPathDataLeftBehind.as_str().to_owned(),
        object: workload.to_string(),
        message: format!("a pod of {workload} moved to {other}, away from host path {paths} on {node}"),
        needs: format!("{remedy}, unless all nodes share that storage"),
        unknown: false,
    })
}
