//! Pairs the recorded pods with the pending pods that replace them.

use crate::api::{StoppedPod, StoppedPods, WorkloadName};
use crate::facts::{Facts, Node, Pod, ReplicaSet};
use crate::gates::recovery;

/// A recorded pod, and its pending replacement if there is one.
pub(super) type Pair<'r, 'a> = (&'r StoppedPod, Option<&'a Pod>);

/// The recorded pods that have not returned and may still do so.
pub(super) fn unreturned<'r, 'a>(record: &'r StoppedPods, facts: &'a Facts) -> Vec<Pair<'r, 'a>> {
    let vacant = record.occupancy(facts.target_pods.valid().filter(|pod| !pod.is_terminating())).vacant;
    let mut pending: Vec<&Pod> = pending(facts).collect();
    let mut pairs: Vec<Pair<'r, 'a>> = vacant.into_iter().map(|stopped| (stopped, None)).collect();

    // While a workload has too few replacements, they go to the nodes that can take them.
    pairs.sort_by_key(|(stopped, _)| facts.nodes.named(&stopped.node).is_none_or(Node::is_unavailable));

    // A replacement with the same template is preferred.
    for is_exact in [true, false] {
        for (stopped, successor) in pairs.iter_mut().filter(|(_, successor)| successor.is_none()) {
            let at = pending
                .iter()
                .position(|pod| can_replace(pod, stopped) && (!is_exact || pod.template_digest() == stopped.template));
            *successor = at.map(|at| pending.remove(at));
        }
    }

    let is_known = facts.target_pods.known().is_some() && facts.stateful_sets.known().is_some();
    pairs.retain(|(stopped, pod)| !is_known || pod.is_some() || is_expected(stopped, facts));
    pairs
}

fn can_replace(pod: &Pod, stopped: &StoppedPod) -> bool {
    // Each replacement of a DaemonSet is for one node.
    let is_for_other_node = pod.is_controlled_by("DaemonSet") && !pod.placement.names_only(&stopped.node);
    stopped.is_succeeded_by(pod) && !is_for_other_node
}

/// Adds the further pods of rolling updates. Such a pod takes over from the one that returns, so it needs that node.
pub(super) fn add_rollouts<'r, 'a>(pairs: &mut Vec<Pair<'r, 'a>>, record: &'r StoppedPods, facts: &'a Facts) {
    for pod in pending(facts) {
        if pairs.iter().any(|(_, paired)| paired.is_some_and(|paired| std::ptr::eq(paired, pod))) {
            continue;
        }

        let places = || record.pods.iter().filter(|stopped| stopped.needs_node && stopped.is_succeeded_by(pod));
        for stopped in places() {
            if count_alike(pod, stopped, pairs, facts) < places().filter(|one| one.node == stopped.node).count() {
                pairs.push((stopped, Some(pod)));
                break;
            }
        }
    }
}

/// How many pods with the template of `pod` are on the node of `stopped`, or are paired with a place there.
fn count_alike(pod: &Pod, stopped: &StoppedPod, pairs: &[Pair<'_, '_>], facts: &Facts) -> usize {
    let bound = facts.target_pods.valid().filter(|other| other.is_live() && stopped.is_occupied_by(other));
    let paired = pairs.iter().filter(|(one, _)| one.node == stopped.node && one.workload == stopped.workload);
    let there = bound.chain(paired.filter_map(|(_, other)| *other));
    there.filter(|other| other.template_digest() == pod.template_digest()).count()
}

fn pending(facts: &Facts) -> impl Iterator<Item = &Pod> {
    facts.target_pods.valid().filter(|pod| pod.node_name.is_none() && pod.is_recreated())
}

/// Whether a replacement will be created, although there is none yet.
fn is_expected(stopped: &StoppedPod, facts: &Facts) -> bool {
    let pods = || facts.target_pods.valid().filter(|pod| stopped.is_succeeded_by(pod) && !pod.is_finished());
    let workload = &stopped.workload;
    if !stopped.keeps_name() {
        // A quota or a webhook can refuse the pod for any time.
        let lacks_pod = stopped.uses_node() && pods().filter(|pod| pod.is_live()).count() < replicas(workload, facts);
        return lacks_pod || pods().any(|pod| pod.is_terminating() && stopped.is_occupied_by(pod));
    }

    let is_desired = workload.kind != "StatefulSet" || {
        let set = facts.stateful_sets.named(&workload.namespace, &workload.name);
        set.is_some_and(|set| set.members_above(&stopped.name).is_some())
    };
    is_desired && pods().all(Pod::is_terminating)
}

/// How many pods the ReplicaSets of the workload want.
fn replicas(workload: &WorkloadName, facts: &Facts) -> usize {
    let sets: Vec<&ReplicaSet> = facts.replica_sets.valid().filter(|set| is_of_workload(set, workload)).collect();
    usize::try_from(recovery::desired_by(&sets, facts)).unwrap_or(0)
}

fn is_of_workload(set: &ReplicaSet, workload: &WorkloadName) -> bool {
    if set.metadata.namespace != workload.namespace {
        return false;
    }
    match workload.kind.as_str() {
        "ReplicaSet" => set.metadata.name == workload.name,
        kind => set.controller.as_ref().is_some_and(|owner| owner.kind == kind && owner.name == workload.name),
    }
}
