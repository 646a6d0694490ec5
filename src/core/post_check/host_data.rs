//! Finds the pods that have started away from their host data after a shutdown. Such a pod can be Ready, with an empty
//! directory.

use super::{checks, record};
use crate::api::{Evidence, Reason, StoppedPod};
use crate::code;
use crate::config::Settings;
use crate::drain::{data_paths, node_selector};
use crate::facts::{Constraints, Facts, HOST_NAME, Pod};
use crate::gates::{Draft, GateInput, Problem};
use crate::text::{list, quoted};

/// A pod on another node than the one that has its data.
#[derive(Debug, Clone)]
pub(crate) struct AwayFromData<'a> {
    pod: &'a Pod,
    predecessor: StoppedPod,
    /// Its workload had no other pod.
    was_alone: bool,
}

impl std::fmt::Display for AwayFromData<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (pod, StoppedPod { node, data_paths, .. }) = (self.pod.metadata.full_name(), &self.predecessor);
        let (here, paths) = (self.pod.node_name.as_deref().unwrap_or_default(), list(data_paths, usize::MAX));
        write!(f, "pod {pod} has started on {here}, but its data is in {paths} on {node}")
    }
}

/// The record of the last shutdown applies until a post-check has passed or was accepted.
pub(crate) fn pods_away_from_data<'a>(facts: &'a Facts, settings: &Settings) -> Vec<AwayFromData<'a>> {
    let Some(record) = record::unverified_shutdown(facts, settings).and(facts.stopped_pods(settings)) else {
        return Vec::new();
    };
    let mut occupancy = record.occupancy(facts.workload_pods.valid().filter(|pod| !pod.is_terminating()));

    let mut found = Vec::new();
    for stopped in occupancy.vacant.iter().filter(|stopped| !stopped.data_paths.is_empty()) {
        let has_moved = |pod: &&Pod| stopped.is_succeeded_by(pod) && !was_moved_by_user(pod, stopped, facts);
        let Some(at) = occupancy.others.iter().position(has_moved) else { continue };

        let was_alone = record.pods.iter().filter(|other| other.workload == stopped.workload).count() == 1;
        found.push(AwayFromData { pod: occupancy.others.remove(at), predecessor: (*stopped).clone(), was_alone });
    }
    found
}

/// A user who has pinned the pod elsewhere, or has changed its volumes, has made a choice. A taint of its former node, or the
/// loss of that node, is none.
fn was_moved_by_user(pod: &Pod, predecessor: &StoppedPod, facts: &Facts) -> bool {
    let is_pinned_elsewhere = match facts.nodes.named(&predecessor.node) {
        Some(node) => !Constraints::of(pod, facts).select(node),
        None => !pod.placement.pinned_to.is_empty() || pod.placement.node_selector.get(HOST_NAME).is_some(),
    };
    is_pinned_elsewhere || data_paths(pod, facts).is_empty()
}

pub(super) fn check(draft: &mut Draft<'_>, input: &GateInput<'_>) {
    for away in pods_away_from_data(input.facts, input.settings) {
        let (pod, node) = (away.pod, &away.predecessor.node);
        let here = pod.node_name.as_deref().unwrap_or_default();

        let message = format!("{away}. What it has written since is on {here}. {}", away.remedy(input.facts));
        let evidence = Evidence::new(format!("Pod {}", pod.metadata.full_name()), "spec.nodeName", here, node);
        draft.push(Problem::new(checks::severity(input), Reason::PodAwayFromData, message, evidence));
    }
}

impl AwayFromData<'_> {
    fn remedy(&self, facts: &Facts) -> String {
        let StoppedPod { workload, node, .. } = &self.predecessor;
        let (namespace, selector) = (quoted(&workload.namespace), node_selector(node, facts));

        match selector.split_once('=') {
            Some((key, value)) if self.was_alone && workload.kind == "Deployment" => {
                let patch = serde_json::json!({"spec": {"template": {"spec": {"nodeSelector": {key: value}}}}});
                let (name, patch) = (quoted(&workload.name), quoted(&patch.to_string()));
                format!(
                    "To bring it back, pin it: {}",
                    code!("kubectl -n {namespace} patch deployment {name} -p {patch}")
                )
            }
            _ => format!(
                "To bring it back, cordon all nodes but {node}, run {}, and uncordon them when its replacement runs",
                code!("kubectl -n {namespace} delete pod {}", quoted(&self.pod.metadata.name))
            ),
        }
    }
}
