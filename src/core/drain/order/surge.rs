//! Decides which pods surge: their replacement starts on another node before they are evicted.
//!
//! Only the pod of a Deployment with one replica needs that. With more replicas, [`super::guard`] keeps the last one.

mod failed;
mod replacement;
mod safety;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::api::SourceId;
use crate::api::names::{ANNOTATION_SURGE, LABEL_RELEASED, LABEL_TEMPLATE_HASH};
use crate::config::Settings;
use crate::drain::model::current::current;
use crate::drain::model::surge_state::{MAX_SURGES, NoSurge, Surge};
use crate::drain::model::view::{DrainInput, DrainView, PodEntry};
use crate::drain::placement::capacity::{FreeCapacity, is_destination, with_requests};
use crate::drain::pod::pinning::may_use_host;
use crate::drain::pod::rules::Treatment;
use crate::facts::{
    Constraints, Deployment, Facts, Item, Listed, Metadata, Node, Pod, PodDisruptionBudget, Resources, Rollout, Source,
    Taints,
};

pub(in crate::drain) use failed::repeated_surges;
pub use replacement::surge_timeout;
pub(in crate::drain) use replacement::{forbidden, wait};
pub(in crate::drain) use safety::can_scale_up;

/// The sources that show whether a pod can surge.
pub const SURGE_READS: [SourceId; 12] = [
    SourceId::Nodes,
    SourceId::TargetPods,
    SourceId::PodDisruptionBudgets,
    SourceId::PersistentVolumes,
    SourceId::PersistentVolumeClaims,
    SourceId::ReplicaSets,
    SourceId::DaemonSets,
    SourceId::Jobs,
    SourceId::ReplicationControllers,
    SourceId::OtherPods,
    SourceId::SurgeDeployments,
    SourceId::SurgeServices,
];

/// Whether the pod may surge, as far as the pod itself shows.
pub(in crate::drain) fn is_candidate(pod: &Pod, treatment: &Treatment) -> bool {
    !pod.is_terminating() && (pod.is_released() || (treatment.surge.is_some() && pod.deployment().is_some()))
}

/// The target's pods that may surge.
pub fn surge_candidates<'a>(facts: &'a Facts, settings: &'a Settings) -> impl Iterator<Item = &'a Pod> {
    let has_rule = settings.drain.has_surge();
    let pods = facts.target_pods.valid().filter(move |pod| has_rule || pod.is_released());
    pods.filter(|pod| is_candidate(pod, &Treatment::for_pod(pod, &settings.drain)))
}

/// The objects of a list that is current, and has no malformed object that may be in the pod's namespace.
fn read<'a, T: Source>(
    listed: &'a Listed<T>,
    pod: &Pod,
    now: Timestamp,
) -> Result<impl Iterator<Item = &'a T> + use<'a, T>, String> {
    let (items, _) =
        current(listed, now, T::SPEC.max_age_seconds).map_err(|why| format!("cannot read {}s: {why}", T::SPEC.kind))?;
    for item in items {
        if let Item::Malformed(malformed) = item
            && malformed.object.may_be_in(&pod.metadata.namespace)
        {
            return Err(malformed.to_string());
        }
    }
    Ok(listed.valid())
}

fn deployment_of<'a>(pod: &Pod, facts: &'a Facts, now: Timestamp) -> Result<Option<&'a Deployment>, String> {
    let (namespace, name) = (&pod.metadata.namespace, pod.deployment());
    let mut all = read(&facts.surge_deployments, pod, now)?;
    Ok(all.find(|found| found.metadata.namespace == *namespace && name == Some(found.metadata.name.as_str())))
}

/// The pod's metadata after it is released, or after it is restored if it is released now.
fn with_moved_hash(pod: &Pod) -> Metadata {
    let (from, to) =
        if pod.is_released() { (LABEL_RELEASED, LABEL_TEMPLATE_HASH) } else { (LABEL_TEMPLATE_HASH, LABEL_RELEASED) };
    let labels = pod.metadata.labels.entries().map(|(key, value)| (if key == from { to } else { key.as_str() }, value));
    Metadata { labels: labels.collect(), ..pod.metadata.clone() }
}

/// Finds a budget that a surge would bypass. A released pod counts as healthy but not as expected, so the API server
/// would allow an eviction even under a budget that forbids all.
fn bypassed_budget(pod: &Pod, facts: &Facts) -> Option<NoSurge> {
    let moved = with_moved_hash(pod);
    facts.pod_disruption_budgets.valid().find_map(|budget: &PodDisruptionBudget| {
        match (budget.covers(&pod.metadata), budget.covers(&moved)) {
            (true, true) => budget.forbids_evictions().then(|| NoSurge::Forbidden(budget.metadata.full_name())),
            (false, false) => None,
            _ => Some(NoSurge::SelectedByHash(format!("budget {}", budget.metadata.full_name()))),
        }
    })
}

/// Decides for each pod of the view.
pub(in crate::drain) fn assess(view: &mut DrainView<'_>, input: &DrainInput<'_, '_>) {
    if !view.entries.iter().any(|entry| is_candidate(entry.pod, &entry.treatment)) {
        return;
    }
    let mut found: Vec<Surge> =
        view.entries.iter().map(|entry| decide(view, entry, input.now).unwrap_or_else(Surge::Unknown)).collect();
    check_room(view, input, &mut found);
    let released = found.iter().filter(|surge| **surge == Surge::Released).count();
    for surge in found.iter_mut().filter(|surge| **surge == Surge::Possible).skip(MAX_SURGES.saturating_sub(released)) {
        *surge = NoSurge::TooMany.into();
    }
    for (entry, surge) in view.entries.iter_mut().zip(found) {
        entry.surge = surge;
    }
}

/// Checks everything but the requests. Fails with what is unknown.
fn decide(view: &DrainView<'_>, entry: &PodEntry<'_>, now: Timestamp) -> Result<Surge, String> {
    let (pod, facts) = (entry.pod, view.facts);
    if !is_candidate(pod, &entry.treatment) {
        return Ok(Surge::NotNeeded);
    }
    if pod.is_released() {
        return Ok(if replacement::is_abandoned(pod, facts, now) { Surge::Abandoned } else { Surge::Released });
    }
    let replicas = view.workloads.replicas(pod);
    if !pod.is_ready() || entry.wave().is_none_or(|wave| wave.own) || replicas.is_some_and(|count| count != 1) {
        return Ok(Surge::NotNeeded);
    }
    if let Some(why) = obstacle_of_pod(entry, facts) {
        return Ok(why.into());
    }
    if !view.workloads.has_replica_sets() {
        return Err("cannot read ReplicaSets".to_owned());
    }
    let deployment = match deployment_of(pod, facts, now)? {
        Some(found) if found.metadata.deletion_timestamp.is_none() && replicas.is_some() => found,
        _ => return Ok(NoSurge::Deleted.into()),
    };
    if deployment.replicas != 1 {
        return Ok(Surge::NotNeeded);
    }
    if let Some(why) = obstacle_of_deployment(deployment)? {
        return Ok(why.into());
    }
    match safety::conflict(pod, &entry.treatment, Some(deployment), facts)? {
        None => check_surroundings(view, entry, now),
        // An opt-in is advised only if nothing else is known to prevent the surge.
        Some(why @ NoSurge::NotOptedIn(_)) => match check_surroundings(view, entry, now) {
            Ok(other @ Surge::Impossible(_)) => Ok(other),
            _ => Ok(why.into()),
        },
        Some(why) => Ok(why.into()),
    }
}

/// Checks the budgets, controllers and Services that select the pod, and the nodes for its replacement.
fn check_surroundings(view: &DrainView<'_>, entry: &PodEntry<'_>, now: Timestamp) -> Result<Surge, String> {
    let (pod, facts) = (entry.pod, view.facts);
    if let Some(why) = &entry.budgets_unknown {
        return Err(why.clone());
    }
    let (own, moved) = (&pod.metadata, with_moved_hash(pod));
    if let Some(why) = safety::adopter(pod, &moved, facts, now)? {
        return Ok(why.into());
    }
    let mut services = read(&facts.surge_services, pod, now)?.filter(|found| found.metadata.namespace == own.namespace);
    if let Some(service) = services.find(|service| service.selects(&own.labels) != service.selects(&moved.labels)) {
        return Ok(NoSurge::SelectedByHash(format!("Service {}", service.metadata.full_name())).into());
    }
    let constraints = Constraints::for_pod(pod, facts);
    let nodes = read(&facts.nodes, pod, now)?;
    let mut nodes =
        nodes.filter(|node| is_destination(node, view.node) && constraints.allow(node, Taints::All)).peekable();
    if nodes.peek().is_none() {
        return Ok(NoSurge::NoRoom.into());
    }
    let avoided = avoided_nodes(pod, facts, now)?;
    Ok(if nodes.all(|node| avoided.contains(&node.metadata.name)) {
        NoSurge::AntiAffinity.into()
    } else {
        Surge::Possible
    })
}

/// The nodes with a pod that the pod's anti-affinity selects. A term for its own labels can select others too.
fn avoided_nodes<'a>(pod: &Pod, facts: &'a Facts, now: Timestamp) -> Result<BTreeSet<&'a String>, String> {
    if !pod.placement.has_anti_affinity() {
        return Ok(BTreeSet::new());
    }
    let mut avoided = BTreeSet::new();
    for other in read(&facts.other_pods, pod, now)? {
        if other.metadata.namespace == pod.metadata.namespace
            && other.is_live()
            && pod.placement.avoids(&other.metadata.labels)
            && let Some(node) = &other.node_name
        {
            avoided.insert(node);
        }
    }
    Ok(avoided)
}

/// Whether the pod's anti-affinity is known to allow the node.
fn anti_affinity_allows(pod: &Pod, node: &Node, facts: &Facts, now: Timestamp) -> bool {
    avoided_nodes(pod, facts, now).is_ok_and(|avoided| !avoided.contains(&node.metadata.name))
}

fn obstacle_of_pod(entry: &PodEntry<'_>, facts: &Facts) -> Option<NoSurge> {
    let pod = entry.pod;
    if pod.metadata.annotations.get(ANNOTATION_SURGE).is_some_and(|value| value.eq_ignore_ascii_case("false")) {
        Some(NoSurge::OptedOut)
    } else if pod.metadata.labels.contains_key(LABEL_RELEASED) && pod.restored_hash().is_none() {
        Some(NoSurge::Labelled)
    } else if let Some(claim) = safety::exclusive_claim(pod, facts) {
        Some(NoSurge::Volume(claim.clone()))
    } else if may_use_host(pod) {
        Some(NoSurge::Host)
    } else if entry.pinned {
        Some(NoSurge::Pinned)
    } else if entry.returns.is_some() {
        Some(NoSurge::ToleratesCordon)
    } else if !pod.placement.companions.is_empty() {
        Some(NoSurge::Companions)
    } else if pod.placement.avoids_others(&pod.metadata.labels) {
        Some(NoSurge::AntiAffinity)
    } else if !pod.host_ports.is_empty() {
        Some(NoSurge::HostPort)
    } else {
        bypassed_budget(pod, facts)
    }
}

fn obstacle_of_deployment(deployment: &Deployment) -> Result<Option<NoSurge>, String> {
    if deployment.rollout == Rollout::OnePod {
        Ok(Some(NoSurge::Strategy))
    } else if deployment.is_paused {
        Ok(Some(NoSurge::Paused))
    } else if let Some(observed) = deployment.observed_generation
        && let Some(latest) = deployment.metadata.generation
        && observed < latest
    {
        Err("the status of its Deployment is not up to date yet".to_owned())
    } else {
        Ok((deployment.updated_replicas < deployment.current_replicas).then_some(NoSurge::Rollout))
    }
}

/// Places the replacements together. Requests count only where gate `workloads` can count them too.
fn check_room(view: &DrainView<'_>, input: &DrainInput<'_, '_>, found: &mut [Surge]) {
    let facts = view.facts;
    let possible = view.entries.iter().zip(found.iter()).filter(|(_, surge)| **surge == Surge::Possible);
    let wanted: Vec<(&Pod, Resources)> = possible.filter_map(|(entry, _)| with_requests(entry.pod)).collect();
    if wanted.is_empty() || !view.checks_capacity {
        return;
    }
    let (left, result) = match current(&facts.other_pods, input.now, Pod::OTHERS.max_age_seconds) {
        Err(why) => (wanted, Surge::Unknown(format!("cannot read the pods of other nodes: {why}"))),
        Ok(_) => {
            let Some(mut free) = FreeCapacity::observed(view) else { return };
            let left = free.place_if(wanted, facts, |pod, node| anti_affinity_allows(pod, node, facts, input.now));
            (left, NoSurge::NoRoom.into())
        }
    };
    for (entry, surge) in view.entries.iter().zip(found) {
        if left.iter().any(|(pod, _)| std::ptr::eq(*pod, entry.pod)) {
            surge.clone_from(&result);
        }
    }
}

impl DrainView<'_> {
    /// Keeps the pods that a run has announced to surge from being evicted without it, unless they opt out.
    pub fn keep_surges(&mut self, is_announced: impl Fn(&Pod) -> bool) {
        for entry in self.entries.iter_mut().filter(|entry| is_announced(entry.pod)) {
            if let Surge::Impossible(why) = &entry.surge
                && *why != NoSurge::OptedOut
            {
                entry.surge = Surge::Unknown(why.to_string());
            }
        }
    }
}
