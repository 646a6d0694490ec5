//! Volumes that may go offline with the target, although they are attached and have no replica elsewhere.
//!
//! Such a volume cannot follow its pod to another node, so the drain detaches it cleanly. It must be a `strict-local`
//! volume of a database that replicates itself (longhorn#8753), a volume of a single-node cluster, or one whose pods
//! all wait for the node.

use std::collections::BTreeMap;

use super::view::VolumeState;
use crate::api::{GateId, Moment, SourceId, Strategy};
use crate::config::Then;
use crate::drain::{Treatment, has_no_other_node, is_small_cluster};
use crate::facts::longhorn::Volume;
use crate::facts::{Constraints, Listed, Pod};
use crate::gates::support::longhorn_settings::DrainPolicy;
use crate::gates::support::storage::claims_of;
use crate::gates::{Check, GateInput, Read};

/// The sources of [`replicated_claims`] and [`pods_of_single_replicas`].
pub(super) const READS: &[SourceId] =
    &[SourceId::TargetPods, SourceId::CnpgClusters, SourceId::StatefulSets, SourceId::OtherPods];

/// Explains why the volume may go offline with the target. `None` if it may not.
pub(super) fn excuse(view: &VolumeState<'_, '_>) -> Option<String> {
    let (input, volume) = (view.cluster.input, view.volume);
    let is_safe = match input.strategy {
        // At handover, the volume must have detached.
        Strategy::Drain => input.moment == Moment::Start,
        // A reboot without a drain would fault the volume.
        Strategy::CordonOnly => !input.scope.reboots,
    };
    if !is_safe || volume.current_node != input.target {
        return None;
    }
    if crate::drain::is_only_node(input.facts) {
        return Some("the cluster has no other node".to_owned());
    }
    let claim = volume.claim.as_ref().filter(|_| volume.is_strict_local())?;
    let database = view.cluster.replicated_claims.get(claim)?;
    Some(format!("it is strict-local, and {database} has members on other nodes"))
}

/// Describes what happens to a volume that the drain detaches, and that no pod attaches until the node returns. `None`
/// if a pod could keep using it.
pub(super) fn waits_for_node(view: &VolumeState<'_, '_>) -> Option<String> {
    let (input, volume, target) = (view.cluster.input, view.volume, view.target());
    // A shared volume follows its share manager, which can run on any node.
    if volume.current_node != target || volume.access_mode == "rwx" {
        return None;
    }

    let node = input.facts.nodes.named(target)?;
    let waits = |pod: &&Pod| {
        let leaves = pod.would_move()
            && !pod.placement.tolerates_cordon()
            && Treatment::for_pod(pod, &input.settings.drain).then != Then::Skip;
        leaves
            && pod.node_name.as_deref().is_none_or(|own| own == target)
            && Constraints::for_pod(pod, input.facts).select(node)
            && has_no_other_node(pod, target, input.facts)
    };
    let pods = view.cluster.pods_of_single_replicas.get(volume.claim.as_deref()?)?;
    if !pods.iter().all(waits) {
        return None;
    }

    let outcome = match view.cluster.settings.drain_policy().ok()?.0 {
        DrainPolicy::Evicts => "until Longhorn evicts it",
        _ => "and goes offline with it",
    };
    Some(format!("has its only replica on {target} {outcome}; its pods wait for the node"))
}

/// Maps the claim of each volume with one replica to its pods, before a drain. Empty if the pods are not all readable.
pub(super) fn pods_of_single_replicas<'a>(input: &'a GateInput<'a>) -> BTreeMap<&'a str, Vec<&'a Pod>> {
    let facts = input.facts;
    let single = facts.longhorn_volumes.valid().filter(|volume| volume.number_of_replicas == 1);
    let volumes: BTreeMap<&str, &Volume> =
        single.filter_map(|volume| Some((volume.claim.as_deref()?, volume))).collect();

    // A pod on another node can be waiting to attach the volume. A large cluster does not list those, and learns of one
    // at the hand-over.
    let is_small = is_small_cluster(facts, input.settings);
    let (source, listed) =
        if is_small { (SourceId::OtherPods, &facts.other_pods) } else { (SourceId::TargetPods, &facts.target_pods) };
    let mut found: BTreeMap<&str, Vec<&Pod>> = BTreeMap::new();
    let will_drain = input.moment == Moment::Start && input.strategy == Strategy::Drain;
    if volumes.is_empty() || !will_drain || !listed.is_complete() {
        return found;
    }

    for pod in current(input, source, listed).into_iter().filter(|pod| pod.is_live()) {
        for (claim, volume) in claims_of(pod).filter_map(|claim| volumes.get_key_value(claim.as_str())) {
            if is_small || pod.node_name.as_deref() == Some(volume.current_node.as_str()) {
                found.entry(*claim).or_default().push(pod);
            }
        }
    }
    found
}

/// Maps the claims of database members to their database, if it has Ready members on other nodes. Unreadable data
/// excuses no volume, so it is not reported as an unknown.
pub(super) fn replicated_claims<'a>(input: &'a GateInput<'a>) -> BTreeMap<String, String> {
    let facts = input.facts;
    if !facts.longhorn_volumes.valid().any(Volume::is_strict_local) {
        return BTreeMap::new();
    }
    // Each database with its number of members, and its pods by node.
    let mut members: BTreeMap<(String, i64, &str), Vec<&Pod>> = BTreeMap::new();
    let clusters = current(input, SourceId::CnpgClusters, &facts.cnpg_clusters);
    let sets = current(input, SourceId::StatefulSets, &facts.stateful_sets);
    for pod in current(input, SourceId::TargetPods, &facts.target_pods) {
        let Some(node) = pod.node_name.as_deref().filter(|_| pod.is_ready() && !pod.placement.claims.is_empty()) else {
            continue;
        };
        let (namespace, labels) = (&pod.metadata.namespace, &pod.metadata.labels);
        let owner = pod.controller.as_ref();
        let is_owner = |kind: &str, name: &str| owner.is_some_and(|owner| owner.kind == kind && owner.name == name);
        let cluster = || {
            let mut all = clusters.iter().filter(|cluster| cluster.metadata.namespace == *namespace);
            let other = all.find(|cluster| is_owner("Cluster", &cluster.metadata.name))?;
            let name = format!("PostgreSQL cluster {}", other.metadata.full_name());
            (other.ready_instances >= other.instances).then_some((name, other.instances))
        };
        let set = || {
            let mut all = sets.iter().filter(|set| set.metadata.namespace == *namespace);
            let other = all.find(|cluster| is_owner("StatefulSet", &cluster.metadata.name))?;
            let name = format!("StatefulSet {}", other.metadata.full_name());
            (other.ready_replicas >= other.replicas).then_some((name, other.replicas))
        };
        // Gate `databases` checks that the members of a configured database are Ready.
        let configured = || {
            let mut all = input.settings.databases.iter();
            let other =
                all.find(|cluster| cluster.namespace == *namespace && cluster.pods.selector().matches(labels))?;
            Some((format!("database {} in {namespace}", other.pods), i64::try_from(other.instances).ok()?))
        };
        if let Some((name, count)) = configured().or_else(cluster).or_else(set) {
            members.entry((name, count, node)).or_default().push(pod);
        }
    }
    let mut claims = BTreeMap::new();
    for ((name, count, _), pods) in members {
        if i64::try_from(pods.len()).is_ok_and(|here| here < count) {
            claims.extend(pods.into_iter().flat_map(claims_of).map(|claim| (claim, name.clone())));
        }
    }
    claims
}

/// The items of a source that is readable and not stale.
fn current<'a, T>(input: &'a GateInput<'a>, source: SourceId, listed: &'a Listed<T>) -> Vec<&'a T> {
    match Check::new(GateId::LonghornVolumes, input).read(source, listed) {
        Read::Known(items) => items,
        Read::Absent | Read::Unreadable | Read::NotQueried => Vec::new(),
    }
}
