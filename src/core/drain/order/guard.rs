//! Keeps the last Ready replica of a workload that no budget protects until another replica is Ready elsewhere.
//!
//! Pods are counted directly, because a ReplicaSet's status lags behind evictions. StatefulSets need no guard: their
//! pods already wait for each other.
//!
//! maint keeps the last Ready pod of a Deployment or ReplicaSet with two or more replicas until another is Ready on
//! another node. If none becomes Ready, the drain fails at its deadline with that pod still running. It fails earlier
//! if all other replicas have been crashing or unable to start for five minutes. DNS pods are evicted one at a time. A
//! rule with `keep_last_replica = false` turns off both waits. `maint plan -v` marks the pod that waits (`waits` in
//! JSON).
//!
//! With parallel runs, a replica does not count if another run is about to take its node down.
//!
//! maint does not wait where no replacement can start: if the pods can run only on this node, if they share a
//! `ReadWriteOnce` volume, or if all replacements have been unschedulable for two minutes.

use jiff::Timestamp;

use crate::drain::model::current::current;
use crate::drain::model::view::{DrainView, PodEntry};
use crate::drain::model::wait::WaitReason;
use crate::drain::pod::workload::is_same_workload;
use crate::facts::Pod;
use crate::facts::working::{Fault, is_failing, is_unready_for};
use crate::mutant;

/// After this many seconds, an unschedulable replacement is taken to have no place on another node.
const UNSCHEDULABLE_SECONDS: i64 = 120;
/// The same for a replica whose kubelet reports that a container cannot start or keeps crashing.
const CRASHING_SECONDS: i64 = 300;

fn workload_name(pod: &Pod) -> Option<&str> {
    pod.deployment().or_else(|| pod.controller.as_ref().map(|owner| owner.name.as_str()))
}

/// Whether a replacement could become Ready while this pod runs. It could not mount a volume that this pod holds.
pub(in crate::drain) fn is_replaceable(view: &DrainView<'_>, entry: &PodEntry<'_>) -> bool {
    entry.guarded && !entry.pinned && !view.facts.volumes_of(entry.pod).any(|volume| volume.exclusive)
}

/// The workload's pods among `pods` that are not on the node and are neither finished nor terminating.
fn elsewhere<'p>(view: &DrainView<'_>, pod: &Pod, pods: impl Iterator<Item = &'p Pod>) -> Vec<&'p Pod> {
    let on_other_nodes = pods.filter(|other| other.node_name.as_deref() != Some(view.node));
    on_other_nodes.filter(|other| other.is_live() && is_same_workload(pod, other)).collect()
}

/// The pod's node, if another run may stop the pods there without waiting for this one.
fn preceding_node<'a>(view: &DrainView<'a>, pod: &Pod) -> Option<&'a str> {
    view.preceding_nodes.iter().copied().find(|node| pod.node_name.as_deref() == Some(*node))
}

/// While other runs precede this one, counts the workload's Ready pods on other nodes, because its status does not reflect
/// their evictions immediately. Fails with a preceding node that has or may have one of its pods.
pub(in crate::drain) fn count_during_other_runs<'a>(
    view: &DrainView<'a>,
    pod: &Pod,
    now: Timestamp,
) -> Result<Option<usize>, &'a str> {
    let Some(first) = view.preceding_nodes.first() else { return Ok(None) };
    let listed = &view.facts.replica_pods;
    current(listed, now, Pod::REPLICAS.max_age_seconds).map_err(|_| *first)?;
    let others = elsewhere(view, pod, listed.valid());
    match others.iter().find_map(|other| preceding_node(view, other)) {
        Some(node) => Err(node),
        None => Ok(Some(others.iter().filter(|other| other.is_ready()).count())),
    }
}

/// The pods that are known before a drain. A reader may list the pods of all nodes as `target_pods`.
fn listed_pods<'a>(view: &DrainView<'a>) -> impl Iterator<Item = &'a Pod> + use<'a> {
    view.facts.other_pods.valid().chain(view.facts.target_pods.valid())
}

fn total_loss(workload: &str, replicas: i64) -> String {
    format!("the reboot would stop all {replicas} replicas of {workload}")
}

/// Before a drain: describes the pod's workload if all its replicas are on the node and can return to it. The guard
/// would then wait in vain for one on another node.
pub(in crate::drain) fn predicted_loss(view: &DrainView<'_>, entry: &PodEntry<'_>) -> Option<String> {
    let pod = entry.pod;
    let desired = view.workloads.replicas(pod)?;
    if desired < 2 || !is_replaceable(view, entry) {
        return None;
    }

    let here: Vec<_> =
        view.to_evict().filter(|other| !other.pod.is_terminating() && is_same_workload(pod, other.pod)).collect();
    let all_return = here.iter().all(|other| other.returns.is_some())
        && i64::try_from(here.len()).is_ok_and(|count| count >= desired);
    let name = workload_name(pod)?;
    // During a rollout, another ReplicaSet can have a pod elsewhere.
    if !all_return || elsewhere(view, pod, listed_pods(view)).iter().any(|other| other.is_ready()) {
        return None;
    }
    Some(total_loss(name, desired))
}

/// Before a drain: the wait of [`wait`]. The pods of other nodes may not be listed, so the ReplicaSet's status must also
/// show that none of them is Ready.
pub(in crate::drain) fn predicted_wait(view: &DrainView<'_>, entry: &PodEntry<'_>) -> Option<WaitReason> {
    if !entry.guarded {
        return None;
    }
    let ready = view.workloads.ready_replicas(entry.pod)?;
    let here = view.entries.iter().filter(|other| other.pod.controller == entry.pod.controller && other.pod.is_ready());
    if i64::try_from(here.count()).is_ok_and(|here| here < ready) {
        return None;
    }
    wait_among(view, entry, Ok(listed_pods(view)), |other| other.pod.is_terminating(), view.pods_at)
}

/// Returns the wait if the pod is the last Ready replica of its workload.
pub(in crate::drain) fn wait(
    view: &DrainView<'_>,
    entry: &PodEntry<'_>,
    is_leaving: impl Fn(&PodEntry<'_>) -> bool,
    now: Timestamp,
) -> Option<WaitReason> {
    mutant!(EvictsLastReplica => return None);
    let listed = &view.facts.replica_pods;
    let pods = current(listed, now, Pod::REPLICAS.max_age_seconds).map(|_| listed.valid());
    wait_among(view, entry, pods, is_leaving, now)
}

/// `pods` include the other replicas, or say why those are unknown.
///
/// The pod that stays is the last in eviction order. That choice is the same in every step, even while evictions of
/// earlier steps are still being sent.
fn wait_among<'p>(
    view: &DrainView<'_>,
    entry: &PodEntry<'_>,
    pods: Result<impl Iterator<Item = &'p Pod>, String>,
    is_leaving: impl Fn(&PodEntry<'_>) -> bool,
    now: Timestamp,
) -> Option<WaitReason> {
    let pod = entry.pod;
    let mut staying =
        view.entries.iter().filter(|other| other.guarded && is_same_workload(pod, other.pod) && !is_leaving(other));
    if !is_replaceable(view, entry) || staying.next_back()?.pod.metadata != pod.metadata {
        return None;
    }
    let name = workload_name(pod)?;
    let wait = |why: String| Some(WaitReason::LastReplica { workload: name.to_owned(), why, is_hopeless: false });
    if !view.workloads.has_replica_sets() {
        return wait("cannot read ReplicaSets".to_owned());
    }
    let desired = view.workloads.replicas(pod)?;
    if desired < 2 {
        return None;
    }
    let mut others: Vec<&Pod> = match pods {
        Ok(pods) => elsewhere(view, pod, pods),
        Err(why) => return wait(format!("cannot read its other pods: {why}")),
    };
    let returned = view.returned().map(|other| other.pod).filter(|other| is_same_workload(pod, other));
    if !entry.has_returned() {
        // A replacement on this node serves until the reboot.
        others.extend(returned);
    } else if others.is_empty() && i64::try_from(returned.count()).is_ok_and(|count| count >= desired) {
        return Some(WaitReason::Returned { why: total_loss(name, desired), is_lasting: true });
    }
    if others.iter().any(|other| other.is_ready() && preceding_node(view, other).is_none()) {
        return None;
    }
    match others.iter().filter(|other| !has_no_place(other, now)).min_by_key(|other| &other.metadata.name) {
        Some(other) if other.is_ready() => {
            wait(format!("the node of pod {} is also being drained", other.metadata.name))
        }
        Some(other) => {
            // A replacement that does not exist yet may still succeed.
            let all_exist = i64::try_from(others.len()).is_ok_and(|count| count >= desired - 1);
            Some(WaitReason::LastReplica {
                workload: name.to_owned(),
                why: format!("pod {} is not Ready ({})", other.metadata.name, other.not_ready_reason()),
                is_hopeless: all_exist && others.iter().all(|other| has_lasting_fault(other, now)),
            })
        }
        None if others.is_empty() => wait("no replacement exists yet".to_owned()),
        None => None,
    }
}

/// Whether the replacement is unschedulable, and has had its time to find a node.
fn has_no_place(pod: &Pod, now: Timestamp) -> bool {
    pod.unschedulable().is_some()
        && pod.metadata.created.is_some_and(|created| now.duration_since(created).as_secs() >= UNSCHEDULABLE_SECONDS)
}

/// Whether the replica crashes or cannot start, and has had its time to recover.
fn has_lasting_fault(pod: &Pod, now: Timestamp) -> bool {
    Fault::find(pod, now).is_some_and(|fault| fault != Fault::Unready) && is_unready_for(pod, CRASHING_SECONDS, now)
}

/// Returns a replica on another node that the drain would wait for in vain. That is the case if this pod is the
/// workload's only one on the node, and all others have been failing for a long time.
pub fn failing_sibling<'a>(view: &DrainView<'a>, entry: &PodEntry<'_>, now: Timestamp) -> Option<&'a Pod> {
    let pod = entry.pod;
    let here = view.disrupted().filter(|other| !other.pod.is_terminating() && is_same_workload(pod, other.pod));
    if !is_replaceable(view, entry) || here.count() > 1 {
        return None;
    }
    let others = elsewhere(view, pod, listed_pods(view));
    let replica =
        others.iter().copied().find(|other| other.controller == pod.controller && other.node_name.is_some())?;
    others.iter().all(|other| is_failing(other, now)).then_some(replica)
}

#[cfg(test)]
mod tests;
