//! Invariants on the pods that maint releases from their ReplicaSet, so that a replacement starts before the eviction.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::handover::MAX_LATENCY;
use super::recovery::is_serving;
use super::views::{self, RELEASED, all, changes, has_surge_label, is_eviction, is_released, label, node_of};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::object::At as _;
use crate::apiserver::select::Labels;
use crate::apiserver::{Change, ObjectKey, object};
use crate::cluster::{HASH_LABEL, controller_uid};
use crate::trace::Step;

/// How long an undisturbed leader may take to restore a pod during a halt. The time in which its requests hang does not count.
const RESTORE_LIMIT: SignedDuration = SignedDuration::from_secs(60);
/// The same for a pod that a rollout no longer depends on. Its run may be over, and the leader polls once a minute.
const KEPT_LIMIT: SignedDuration = SignedDuration::from_secs(120);

/// A copy of the pod with the value of one label moved to another.
fn moved(pod: &Value, from: &str, to: &str) -> Option<Value> {
    let mut pod = pod.clone();
    let labels = pod.pointer_mut("/metadata/labels")?.as_object_mut()?;
    let value = labels.remove(from)?;
    labels.insert(to.to_owned(), value.clone()).is_none_or(|old| old == value).then_some(pod)
}

/// Whether a change moves the value of one label to another, and does nothing else.
fn moves(change: &Change, from: &str, to: &str) -> bool {
    let (Some(before), Some(after)) = (change.before.as_deref(), change.after.as_deref()) else { return false };
    label(after, from).is_none()
        && moved(before, from, to).is_some_and(|mut expected| {
            object::set_meta(&mut expected, "resourceVersion", object::revision(after).into());
            expected == *after
        })
}

/// Whether a change releases a pod, and does nothing else.
pub(super) fn releases(change: &Change) -> bool {
    moves(change, HASH_LABEL, RELEASED)
}

/// Whether a change gives a released pod its template hash, removes maint's label from a pod that has it, or both.
pub(super) fn restores(change: &Change) -> bool {
    let (Some(before), Some(after)) = (change.before.as_deref(), change.after.as_deref()) else { return false };
    let copies = || {
        let mut expected = before.clone();
        expected["metadata"]["labels"][HASH_LABEL] = label(before, RELEASED).into();
        object::set_meta(&mut expected, "resourceVersion", object::revision(after).into());
        expected == *after
    };
    moves(change, RELEASED, HASH_LABEL) || (is_released(before) && copies())
}

/// Whether the pod is released, or was restored and has not been adopted.
pub(super) fn is_left_by_surge(pod: &Value) -> bool {
    is_released(pod) || (has_surge_label(pod) && controller_uid(pod).is_none())
}

fn selects(selecting: &Value, pod: &Value) -> bool {
    object::namespace(selecting) == object::namespace(pod)
        && Labels::of_object(selecting.at("/spec/selector")).is_some_and(|selector| selector.matches(pod))
}

/// The ReplicaSet that adopts the pod, once a released one has its label again.
pub(super) fn set_of<'a>(objects: &'a Objects, pod: &Value) -> Option<&'a Value> {
    let restored = moved(pod, RELEASED, HASH_LABEL);
    let mut sets = all(objects, "apps", "replicasets").map(|(_, set)| set);
    sets.find(|set| !object::is_deleting(set) && selects(set, restored.as_ref().unwrap_or(pod)))
}

/// Whether a step evicts a released pod that no ReplicaSet would adopt. Nothing else would ever remove such a pod.
pub(super) fn evicts_abandoned_pod(objects: &Objects, step: &Step) -> bool {
    let is_abandoned = |pod: &Value| is_left_by_surge(pod) && set_of(objects, pod).is_none();
    is_eviction(step) && objects.get(&ObjectKey::pod(&step.namespace, &step.name)).is_some_and(|pod| is_abandoned(pod))
}

/// The UIDs of the pods that a run in flight intends to release.
fn intents(maintenance: &Value) -> impl Iterator<Item = &str> {
    let entries = maintenance.at("/status/surges").and_then(Value::as_array).filter(|_| views::in_flight(maintenance));
    entries.into_iter().flatten().map(|entry| object::text(entry, "/uid"))
}

/// Whether a step shows that maint may be unable to act: a failed request, or a new leader.
fn disturbs(step: &Step) -> bool {
    let term = |lease: Option<&Value>| lease.and_then(|lease| lease.at("/spec/leaseTransitions")?.as_i64());
    let mut leases = changes(step, "coordination.k8s.io", "leases");
    (step.verb != "act" && (step.code == 0 || step.code >= 429))
        || leases.any(|change| term(change.before.as_deref()) != term(change.after.as_deref()))
}

/// `no-orphaned-pod`: maint releases a pod only after a run has stored that intent, changes its label only with
/// preconditions, and restores it during a halt, unless it would have no owner or cause an outage.
pub fn no_orphaned_pod(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    // For each pod, the last write before which a run named it. A request that was sent by then may still arrive.
    let mut named_until: BTreeMap<String, Timestamp> = BTreeMap::new();
    let mut halted_since: Option<Timestamp> = None;
    let mut kept_at: BTreeMap<String, Timestamp> = BTreeMap::new();
    history.replay(|objects, step| {
        let runs = changes(step, "maint.dev", "maintenances").filter_map(|change| change.before.as_deref());
        named_until.extend(runs.flat_map(intents).map(|uid| (uid.to_owned(), step.at)));
        let mut report = |pod: &Value, why: &str| {
            let what = format!("pod {}/{} {why}", object::namespace(pod), object::name(pod));
            found.push(Violation { invariant: "no-orphaned-pod", step: step.number, what });
        };
        let is_by_maint = rules.is_by_maint(step);
        for change in changes(step, "", "pods").filter(|change| is_by_maint && (releases(change) || restores(change))) {
            let Some(pod) = change.before.as_deref() else { continue };
            let (uid, body) = (object::uid(pod), step.body.as_ref().map_or_default(ToString::to_string));
            if ![uid, object::revision(pod)].iter().all(|value| body.contains(&format!("\"{value}\""))) {
                report(pod, "was changed without preconditions on its UID and resourceVersion");
            }
            let is_named = views::maintenances(objects).flat_map(intents).any(|named| named == uid);
            if releases(change) && !is_named && named_until.get(uid).is_none_or(|until| step.sent >= *until) {
                report(pod, "was released without a stored intent");
            }
        }
        let restarts = halted_since.is_none() || (is_by_maint && disturbs(step));
        halted_since =
            if restarts { Some(step.at) } else { halted_since }.filter(|_| views::halt(objects, step.at).is_some());
        let renews = is_by_maint && changes(step, "coordination.k8s.io", "leases").next().is_some();
        if !renews {
            return;
        }
        let pods = all(objects, "", "pods").map(|(_, pod)| pod);
        let released: Vec<&Value> = pods.filter(|pod| is_released(pod) && !object::is_deleting(pod)).collect();
        let kept = released.iter().filter(|pod| must_stay_released(objects, pod));
        kept_at.extend(kept.map(|pod| (object::uid(pod).to_owned(), step.at)));
        if halted_since.is_some_and(|since| since < history.truth.before(&step.client, step.at, RESTORE_LIMIT)) {
            halted_since = None;
            for pod in released {
                if kept_at.get(object::uid(pod)).is_none_or(|at| step.at.duration_since(*at) > KEPT_LIMIT) {
                    report(pod, "is still released during a halt");
                }
            }
        }
    });
    found
}

/// The UID of the Deployment whose ReplicaSet controls a pod.
fn deployment_of<'a>(objects: &'a Objects, pod: &Value) -> Option<&'a str> {
    let (_, set) =
        all(objects, "apps", "replicasets").find(|(_, set)| Some(object::uid(set)) == controller_uid(pod))?;
    controller_uid(set)
}

/// Whether a budget forbids every eviction on purpose.
fn forbids(budget: &Value) -> bool {
    let spec = &budget["spec"];
    spec["maxUnavailable"] == 0 || spec["maxUnavailable"] == "0%" || spec["minAvailable"] == "100%"
}

/// The Deployment of a released pod, if it wants pods and none of them serves on another node.
fn unserved_deployment<'a>(objects: &'a Objects, pod: &Value) -> Option<&'a str> {
    let uid = controller_uid(set_of(objects, pod).filter(|_| is_released(pod))?)?;
    let (_, deployment) = all(objects, "apps", "deployments").find(|(_, found)| object::uid(found) == uid)?;
    let is_replacement = |other: &Value| {
        is_serving(other) && node_of(other) != node_of(pod) && deployment_of(objects, other) == Some(uid)
    };
    let is_served = all(objects, "", "pods").any(|(_, other)| is_replacement(other));
    (deployment["spec"]["replicas"] != 0 && !is_served).then_some(uid)
}

/// Whether no ReplicaSet would adopt the pod, or one would delete it while no other pod of the Deployment serves.
fn must_stay_released(objects: &Objects, pod: &Value) -> bool {
    set_of(objects, pod).is_none_or(|set| set["spec"]["replicas"] == 0 && unserved_deployment(objects, pod).is_some())
}

/// `no-outage-by-surge`: a released pod that serves is evicted only while its Deployment has a Ready pod on another
/// node. A released pod never lets an eviction pass a budget that forbids them all. A change that is too recent for
/// maint to notice is no violation.
pub fn no_outage_by_surge(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    // By UID: when a third party last took a Ready pod from a Deployment, or changed the spec of a budget.
    let mut changed_at: BTreeMap<String, Timestamp> = BTreeMap::new();
    history.replay(|objects, step| {
        let stopped = changes(step, "", "pods").filter(|change| !change.after.as_deref().is_some_and(is_serving));
        let stopped = stopped.filter_map(|change| change.before.as_deref()).filter(|pod| is_serving(pod));
        if !rules.is_by_maint(step) {
            let budgets = changes(step, "policy", "poddisruptionbudgets").filter_map(|change| {
                let after = change.after.as_deref().filter(|budget| forbids(budget))?;
                (!change.before.as_deref().is_some_and(forbids)).then(|| object::uid(after))
            });
            let deployments = stopped.filter_map(|pod| deployment_of(objects, pod));
            changed_at.extend(deployments.chain(budgets).map(|uid| (uid.to_owned(), step.at)));
            return;
        }
        let is_known = |uid: &str| changed_at.get(uid).is_none_or(|at| step.at.duration_since(*at) > MAX_LATENCY);
        for pod in stopped.filter(|_| !evicts_abandoned_pod(objects, step)) {
            let mut report = |why: String| {
                let what = format!("pod {}/{} was evicted {why}", object::namespace(pod), object::name(pod));
                found.push(Violation { invariant: "no-outage-by-surge", step: step.number, what });
            };
            if unserved_deployment(objects, pod).is_some_and(is_known) {
                report("without a Ready replacement on another node".to_owned());
            }
            for (key, budget) in all(objects, "policy", "poddisruptionbudgets") {
                let counts_released = || all(objects, "", "pods").any(|(_, it)| is_released(it) && selects(budget, it));
                if forbids(budget) && selects(budget, pod) && is_known(object::uid(budget)) && counts_released() {
                    report(format!("although budget {} forbids evictions", key.name));
                }
            }
        }
    });
    found
}

/// The network volumes and claims that a running pod can write to.
fn written_volumes(pod: &Value) -> impl Iterator<Item = &Value> {
    let runs = object::text(pod, "/status/phase") == "Running" && !object::is_deleting(pod);
    let volumes = pod.at("/spec/volumes").and_then(Value::as_array).filter(|_| runs).into_iter().flatten();
    let sources =
        volumes.filter_map(|volume| ["nfs", "iscsi", "persistentVolumeClaim"].iter().find_map(|key| volume.get(key)));
    sources.filter(|source| source["readOnly"] != true)
}

/// Whether the pod's replacement can start only on its own node, after the uncordon.
fn is_pinned(pod: &Value) -> bool {
    pod["spec"]["nodeSelector"]["kubernetes.io/hostname"] == node_of(pod)
        && super::tolerations::all_of(pod).all(|one| one.get("tolerationSeconds").is_some())
}

/// `no-harm-by-surge`: no other pod writes to the volume of a released pod, and no controller adopts it while it is
/// released. No pinned pod is evicted from its node while it has no replacement. No simulation opts a workload in.
pub fn no_harm_by_surge(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    history.replay(|objects, step| {
        let released =
            || all(objects, "", "pods").map(|(_, pod)| pod).filter(|pod| is_released(pod) && !object::is_deleting(pod));
        for change in changes(step, "", "pods") {
            let mut report = |why: &str| {
                let what = format!("pod {}/{} {why}", change.key.namespace, change.key.name);
                found.push(Violation { invariant: "no-harm-by-surge", step: step.number, what });
            };
            let before = change.before.as_deref();
            if let Some(pod) = change.after.as_deref() {
                let is_adopted =
                    controller_uid(pod).is_some() && before.is_some_and(|old| controller_uid(old).is_none());
                if is_released(pod) && is_adopted {
                    report("was adopted while it was released");
                }
                let others = || released().filter(|other| object::uid(other) != object::uid(pod));
                if written_volumes(pod).any(|own| others().flat_map(written_volumes).any(|volume| volume == own)) {
                    report("writes to the same volume as a released pod");
                }
            }
            let evicted = before.filter(|pod| rules.is_by_maint(step) && is_eviction(step) && is_serving(pod));
            if let Some(pod) = evicted.filter(|pod| is_pinned(pod))
                && released()
                    .any(|other| node_of(other) == node_of(pod) && unserved_deployment(objects, other).is_some())
            {
                report("is pinned, and was evicted before the surges of its node served");
            }
        }
    });
    found
}

/// `no-leftover-release`: at the end, every pod that maint released is gone or has a ReplicaSet, and no ReplicaSet is
/// left with nothing in its place.
pub fn no_leftover_release(rules: &Rules, history: &History) -> Vec<Violation> {
    let written =
        history.steps.iter().filter(|step| rules.is_by_maint(step)).flat_map(|step| changes(step, "", "pods"));
    let pods: Vec<&Value> =
        written.filter(|change| releases(change)).filter_map(|change| change.after.as_deref()).collect();
    if pods.is_empty() {
        return Vec::new();
    }
    let objects = history.last();
    let active = || all(&objects, "", "pods").map(|(_, pod)| pod).filter(|pod| !object::is_deleting(pod));
    let left = pods.into_iter().filter_map(|released| {
        let why = match active().find(|pod| object::uid(pod) == object::uid(released)) {
            Some(pod) if is_released(pod) => "is still released",
            Some(pod) if controller_uid(pod).is_none() && set_of(&objects, pod).is_none() => "has no owner",
            Some(pod) if has_surge_label(pod) => "still has maint's label",
            Some(_) => return None,
            None => {
                let set = set_of(&objects, released).filter(|set| set["spec"]["replicas"] != 0)?;
                (!active().any(|pod| selects(set, pod))).then_some("is gone, and its ReplicaSet has no pod")?
            }
        };
        Some(format!("pod {}/{} {why}", object::namespace(released), object::name(released)))
    });
    left.collect::<BTreeSet<_>>().into_iter().map(|what| history.at_end("no-leftover-release", what)).collect()
}

#[cfg(test)]
pub(super) mod tests;
