//! Finds the pods that a run has moved away from a host path. They can be Ready without their data, so no gate notices.

use std::collections::BTreeSet;

use crate::api::v1alpha1::{Regression, WorkloadStatus};
use crate::api::{GateId, Reason};
use crate::drain::{data_paths, node_selector};
use crate::facts::Pod;
use crate::gates::recovery;
use crate::notification::started_at;
use crate::run::state::Run;
use crate::text::list;

/// The most paths that are stored for a workload, and that a message names.
const MAX_PATHS: usize = 3;

/// Stores the host paths of a pod that is being evicted. The end of a run does not read the volumes that show them.
pub fn record(run: &mut Run<'_>, pod: &Pod) {
    let facts = run.input.facts;
    let workload = run.status.workloads.iter_mut().find(|workload| recovery::belongs_to(pod, workload, facts));
    if let Some(workload) = workload.filter(|workload| workload.host_paths.is_empty()) {
        workload.host_paths = data_paths(pod, facts).into_iter().take(MAX_PATHS).collect();
    }
}

/// One problem for each workload that writes to a host path, and has a new pod elsewhere in place of one on the node.
pub fn left_behind(run: &Run<'_>) -> Vec<Regression> {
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
        let paths: BTreeSet<String> = data_paths(pod, facts).into_iter().chain(workload.host_paths.clone()).collect();
        pod.node_name.as_ref().filter(|_| !paths.is_empty()).map(|other| (other, list(paths, MAX_PATHS)))
    })?;

    // A nodeSelector would take the other replicas away from their data.
    let remedy = match pods.len() {
        1 => format!(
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
