//! Decides whether the replacement of a released pod serves, so that the pod can be evicted.

use jiff::Timestamp;

use super::{Surge, bypassed_budget, deployment_of, read};
use crate::api::after;
use crate::drain::model::release::{LabelMove, Leftover, creates_pods};
use crate::drain::model::view::{DrainView, PodEntry};
use crate::drain::model::wait::SurgeWait;
use crate::drain::pod::workload::is_same_workload;
use crate::facts::working::is_failing;
use crate::facts::{Endpoint, EndpointSlice, Facts, Node, Pod, ReplicaSet};
use crate::text::{duration, excerpt};

/// A replacement must be Ready for at least this many seconds, so that the proxies of all nodes know it.
const PROPAGATION_SECONDS: i64 = 2;
/// The default of a Deployment's `progressDeadlineSeconds`.
const DEFAULT_TIMEOUT_SECONDS: i64 = 600;
/// The least time for a replacement. It includes maint's own steps, which a Deployment's deadline does not expect.
const MIN_TIMEOUT_SECONDS: i64 = 60;

/// How many seconds the pod's replacement may take: as long as a pod of a rollout.
pub fn surge_timeout(pod: &Pod, facts: &Facts, now: Timestamp) -> i64 {
    let seconds = deployment_of(pod, facts, now).ok().flatten().and_then(|found| found.progress_deadline_seconds);
    seconds.unwrap_or(DEFAULT_TIMEOUT_SECONDS).max(MIN_TIMEOUT_SECONDS)
}

/// Why no pod may be evicted: a budget has appeared that a released pod would bypass.
pub(in crate::drain) fn forbidden(view: &DrainView<'_>) -> Option<String> {
    let mut released = view.entries.iter().filter(|entry| entry.surge.is_released());
    released.find_map(|entry| {
        let why = bypassed_budget(entry.pod, view.facts)?;
        Some(format!("{} cannot surge any more, because {why}", entry.pod.metadata.full_name()))
    })
}

/// Returns the wait if the pod must not be evicted yet.
pub(in crate::drain) fn wait(view: &DrainView<'_>, entry: &PodEntry<'_>, now: Timestamp) -> Option<SurgeWait> {
    match &entry.surge {
        Surge::NotNeeded | Surge::Abandoned | Surge::Impossible(_) => None,
        Surge::Possible => LabelMove::release(entry.pod).map(Box::new).map(SurgeWait::Release),
        Surge::Unknown(why) => Some(SurgeWait::Unknown(why.clone())),
        Surge::Released => check(view, entry.pod, now).unwrap_or_else(|why| Some(SurgeWait::Replacement(why))),
    }
}

/// Whether it is known that no ReplicaSet replaces or adopts the released pod.
pub(super) fn is_abandoned(pod: &Pod, facts: &Facts, now: Timestamp) -> bool {
    read(&facts.replica_sets, pod, now).is_ok_and(|mut sets| !sets.any(|set| creates_pods(set, pod)))
        && matches!(Leftover::classify(pod, &facts.replica_sets), Some(Leftover::Evict(_)))
}

/// Fails with the reason why no replacement serves. After a rollout, it belongs to another ReplicaSet.
fn check(view: &DrainView<'_>, pod: &Pod, now: Timestamp) -> Result<Option<SurgeWait>, String> {
    crate::mutant!(SkipsReplacement => return Ok(None));
    let facts = view.facts;
    let sets: Vec<&ReplicaSet> = read(&facts.replica_sets, pod, now)?.filter(|set| creates_pods(set, pod)).collect();
    if sets.is_empty() {
        return match Leftover::classify(pod, &facts.replica_sets) {
            Some(Leftover::Restore(restore)) => Ok(Some(SurgeWait::Restore(Box::new(restore)))),
            // `Keep` needs a ReplicaSet that creates pods.
            Some(Leftover::Keep | Leftover::Unknown) => Err("cannot read ReplicaSets".to_owned()),
            Some(Leftover::Evict(_)) | None => Ok(None),
        };
    }
    // No back-out restores such a pod, so it would fail every drain although it serves nothing.
    if is_failing(pod, now) && Leftover::classify(pod, &facts.replica_sets) == Some(Leftover::Keep) {
        return Ok(None);
    }
    let ready_seconds = deployment_of(pod, facts, now)?.map_or(0, |found| found.min_ready_seconds);
    let mut first = None;
    for other in read(&facts.replica_pods, pod, now)?.filter(|other| is_replacement(other, pod)) {
        let why = match unavailability(view, other, ready_seconds, now) {
            None => missing_endpoint(pod, other, facts, now)?,
            why => why,
        };
        let Some(why) = why else { return Ok(None) };
        first.get_or_insert_with(|| format!("pod {} {why}", other.metadata.name));
    }
    let failure = sets.iter().find_map(|set| set.failure.as_deref());
    let failure = failure.map(|message| format!("it cannot be created ({})", excerpt(message)));
    Err(first.or(failure).unwrap_or_else(|| "it does not exist yet".to_owned()))
}

fn is_replacement(other: &Pod, released: &Pod) -> bool {
    other.is_live() && !other.is_released() && is_same_workload(released, other)
}

/// Why a replacement is not available on a node that stays up.
fn unavailability(view: &DrainView<'_>, other: &Pod, ready_seconds: i64, now: Timestamp) -> Option<String> {
    if !other.is_ready() {
        return Some(format!("is not Ready ({})", other.not_ready_reason()));
    }
    let node = other.node_name.as_deref().unwrap_or(view.node);
    let is_cordoned = view.facts.nodes.named(node).is_some_and(Node::is_cordoned);
    if node == view.node || is_cordoned || view.preceding_nodes.contains(&node) {
        return Some(format!("is on {node}, which is cordoned"));
    }
    let seconds = ready_seconds.max(PROPAGATION_SECONDS);
    let ready = other.conditions.iter().find(|condition| condition.kind == "Ready");
    let since = ready.and_then(|condition| condition.last_transition);
    let is_available = since.map_or(ready_seconds == 0, |since| now >= after(since, seconds));
    (!is_available).then(|| format!("has not been Ready for {} yet", duration(seconds)))
}

/// Names a Service that selects both pods, and does not list the replacement as ready.
fn missing_endpoint(pod: &Pod, other: &Pod, facts: &Facts, now: Timestamp) -> Result<Option<String>, String> {
    let (old, new) = (&pod.metadata, &other.metadata);
    for service in read(&facts.surge_services, pod, now)?.filter(|found| found.metadata.namespace == old.namespace) {
        let name = &service.metadata.name;
        if !service.is_external_name
            && service.selects(&old.labels)
            && service.selects(&new.labels)
            && !read(&facts.surge_endpoints, pod, now)?
                .any(|slice| slice.belongs_to(&old.namespace, name) && lists_as_ready(slice, other))
        {
            return Ok(Some(format!("is not a ready endpoint of Service {name} yet")));
        }
    }
    Ok(None)
}

fn lists_as_ready(slice: &EndpointSlice, pod: &Pod) -> bool {
    slice.endpoints.iter().any(|endpoint| endpoint.ready && is_endpoint_of(endpoint, pod))
}

fn is_endpoint_of(endpoint: &Endpoint, pod: &Pod) -> bool {
    match &endpoint.target_uid {
        Some(uid) => *uid == pod.metadata.uid,
        None => endpoint.target_name.as_ref() == Some(&pod.metadata.name),
    }
}
