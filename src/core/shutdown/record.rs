//! Builds the record of where the pods of a shutdown ran.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::successors::unreturned;
use crate::api::{StoppedPod, StoppedPods, names};
use crate::config::Settings;
use crate::drain::{NodeDependencies, is_pinned, workload_of};
use crate::facts::{Facts, Node, Pod, TaintEffect, Taints};

/// The most bytes of JSON for the pods, which are about 600. An expression of a policy has at most 100,000 characters, and
/// the pattern of a pod is shorter than its entry.
const MAX_BYTES: usize = 96_000;

/// A record without pods.
pub(super) const fn empty(since: Timestamp) -> StoppedPods {
    StoppedPods { since, taints: std::collections::BTreeMap::new(), pods: Vec::new() }
}

/// The record for a command that follows an unfinished shutdown. Once the service has let the scheduler place pods, those that
/// run may have moved since, and are recorded again.
pub(super) fn continued(record: StoppedPods, since: Timestamp, facts: &Facts, settings: &Settings) -> StoppedPods {
    if !is_partly_released(&record, facts, settings) {
        return StoppedPods { since, ..record };
    }

    let pods = unreturned(&record, facts).into_iter().map(|(stopped, _)| stopped.clone()).collect();
    StoppedPods { since, pods, ..record }
}

/// Whether the start has let the scheduler place the pods that do not wait.
pub(super) fn is_partly_released(record: &StoppedPods, facts: &Facts, settings: &Settings) -> bool {
    let state = facts.config_map(settings, names::STATE_CONFIG_MAP);
    state.and_then(|map| map.data.get(names::STATE_SHUTDOWN_RELEASED_KEY)?.parse().ok())
        == Some(facts.since_of_policy(record.since))
}

/// Adds those of the pods that the record lacks, while there is room. What it has is never changed, because a replacement
/// that was scheduled despite the policy is on any node.
pub(super) fn extended<'a>(record: &StoppedPods, pods: impl Iterator<Item = &'a Pod>, facts: &Facts) -> StoppedPods {
    let occupancy = record.occupancy(pods);

    let mut new: Vec<(bool, StoppedPod)> = Vec::new();
    for pod in &occupancy.others {
        if !is_recordable(pod) || occupancy.vacant.iter().any(|stopped| stopped.is_succeeded_by(pod)) {
            continue;
        }
        new.extend(entry(pod, facts).map(|entry| (is_pinned(pod, &entry.node, facts), entry)));
    }
    new.sort_by_key(|(is_pinned, entry)| (!entry.needs_node, !is_pinned));

    let (mut bytes, mut record) = (record.pods.iter().map(json_bytes).sum::<usize>(), record.clone());
    for (_, entry) in new {
        bytes += json_bytes(&entry);
        if bytes > MAX_BYTES {
            break;
        }

        let is_first_of_node = record.pods.iter().all(|known| known.node != entry.node);
        if is_first_of_node && let Some(node) = facts.nodes.named(&entry.node) {
            let keys = lasting_taints(node);
            if !keys.is_empty() {
                record.taints.insert(entry.node.clone(), keys);
            }
        }
        record.pods.push(entry);
    }
    record
}

/// The size of an entry in the stored list, with its comma.
fn json_bytes(entry: &StoppedPod) -> usize {
    serde_json::json!(entry).to_string().len() + 1
}

/// A terminating or a released pod has been replaced already, and each run of a Job can be on another node anyway.
pub(super) fn is_recordable(pod: &Pod) -> bool {
    pod.is_recreated() && !pod.is_released() && workload_of(pod).is_some()
}

fn entry(pod: &Pod, facts: &Facts) -> Option<StoppedPod> {
    let dependencies = NodeDependencies::for_pod(pod, facts);
    let host_paths = host_paths(pod, facts);
    Some(StoppedPod {
        workload: pod.workload_name()?,
        name: pod.metadata.name.clone(),
        node: pod.node_name.clone()?,
        template: pod.template_digest(),
        needs_node: !dependencies.is_empty(),
        // Its data is not on this node, and the run follows it until it is back.
        data_paths: if facts.is_moved_by_run(pod) { Vec::new() } else { dependencies.data_paths },
        is_on_share: !host_paths.is_empty() && host_paths.iter().all(|path| facts.is_on_share(path, pod)),
        host_paths,
    })
}

/// The paths on its node that a pod uses, itself or through a volume.
pub(super) fn host_paths(pod: &Pod, facts: &Facts) -> Vec<String> {
    let of_volumes = facts.volumes_of(pod).filter_map(|volume| volume.data_path.as_ref());
    pod.node_content.host_paths.iter().chain(of_volumes).cloned().collect()
}

/// A plain power cycle leaves pods on a node despite its cordon and these taints. The kubelet would refuse a pod because of
/// the others, which follow the node's conditions.
fn lasting_taints(node: &Node) -> BTreeSet<String> {
    let taints = node.taints.iter().filter(|taint| taint.effect == TaintEffect::NoSchedule);
    taints.filter(|taint| Taints::Lasting.includes(taint)).map(|taint| taint.key.clone()).collect()
}
