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
use crate::facts::cnpg::Cluster;
use crate::facts::longhorn::Volume;
use crate::facts::{Constraints, Listed, Metadata, Node, Pod, StatefulSet};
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
    if !volume.is_strict_local() {
        return None;
    }
    let database = view.cluster.replicated_claims.get(volume.claim.as_ref()?)?;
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
    let pods = view.cluster.pods_of_single_replicas.get(volume.claim.as_deref()?)?;
    if !pods.iter().all(|pod| waits_for_target(input, pod, node)) {
        return None;
    }

    let outcome = match view.cluster.settings.drain_policy().ok()?.0 {
        DrainPolicy::Evicts => "until Longhorn evicts it",
        _ => "and goes offline with it",
    };
    Some(format!("has its only replica on {target} {outcome}; its pods wait for the node"))
}

/// Whether the drain evicts the pod, and its replacement can start only on the target, after the uncordon.
fn waits_for_target(input: &GateInput<'_>, pod: &Pod, target: &Node) -> bool {
    let leaves = pod.would_move()
        && !pod.placement.tolerates_cordon()
        && Treatment::for_pod(pod, &input.settings.drain).then != Then::Skip;
    leaves
        && pod.node_name.as_deref().is_none_or(|own| own == input.target)
        && Constraints::for_pod(pod, input.facts).select(target)
        && has_no_other_node(pod, input.target, input.facts)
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
        let Some(node) = pod.node_name.as_deref() else { continue };
        if !pod.is_ready() || pod.placement.claims.is_empty() {
            continue;
        }
        let database = configured_database(input, pod)
            .or_else(|| ready_cluster(&clusters, pod))
            .or_else(|| ready_stateful_set(&sets, pod));
        if let Some((name, count)) = database {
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

/// The name and size of the pod's entry under `[[databases]]`. Gate `databases` checks that its members are Ready.
fn configured_database(input: &GateInput<'_>, pod: &Pod) -> Option<(String, i64)> {
    let Metadata { namespace, labels, .. } = &pod.metadata;
    let mut all = input.settings.databases.iter();
    let database = all.find(|database| database.selects(namespace, labels))?;
    Some((format!("database {} in {namespace}", database.pods), i64::try_from(database.instances).ok()?))
}

/// The name and size of the pod's PostgreSQL cluster, if all its instances are Ready.
fn ready_cluster(clusters: &[&Cluster], pod: &Pod) -> Option<(String, i64)> {
    let cluster = clusters.iter().find(|cluster| pod.is_owned_by("Cluster", &cluster.metadata))?;
    if cluster.ready_instances < cluster.instances {
        return None;
    }
    Some((format!("PostgreSQL cluster {}", cluster.metadata.full_name()), cluster.instances))
}

/// The name and size of the pod's StatefulSet, if all its replicas are Ready.
fn ready_stateful_set(sets: &[&StatefulSet], pod: &Pod) -> Option<(String, i64)> {
    let set = sets.iter().find(|set| pod.is_owned_by("StatefulSet", &set.metadata))?;
    if set.ready_replicas < set.replicas {
        return None;
    }
    Some((format!("StatefulSet {}", set.metadata.full_name()), set.replicas))
}

/// The items of a source that is readable and not stale.
fn current<'a, T>(input: &'a GateInput<'a>, source: SourceId, listed: &'a Listed<T>) -> Vec<&'a T> {
    match Check::new(GateId::LonghornVolumes, input).read(source, listed) {
        Read::Known(items) => items,
        Read::Absent | Read::Unreadable | Read::NotQueried => Vec::new(),
    }
}
