//! The order in which a CloudNativePG database leaves a node: its standbys one at a time, then the former primary once
//! another instance serves writes, then the operator and its plugins.
//!
//! The cordon makes the operator switch over, but not while a standby shares the primary's node
//! (`setPrimaryOnSchedulableNode`). Budgets do not ensure this order: they can be disabled, and none selects the former
//! primary during the switchover. An evicted primary refuses new connections until its last one closes, and only the
//! operator recreates an instance and labels the new primary for the Service.
//!
//! | Pod | Is evicted when |
//! |---|---|
//! | a standby | the database serves writes, and its other instances are Ready, except those that wait for this node |
//! | the former primary | the standbys have left, and another instance is Ready and has the label `cnpg.io/instanceRole=primary` |
//! | the operator, and the pods of its plugins | all instances have left the node and have a pod again, and no database is switching over |
//!
//! Instances leave one at a time. A drain rule with `force` does not end these waits.
//!
//! A primary is evicted without a switchover only in these cases. Gate `databases` reports each before the cordon.
//!
//! - No other instance can take over, and the cluster has no budget: DatabaseGoesDown.
//! - The operator would not switch over because the cluster was unhealthy, fenced or not reconciled when the run
//!   started, and you have overridden or exempted that.
//!
//! Nodes with the primary of a replicated database go last, even after the leader's node. This orders only requests
//! that wait together, as they do when a window opens, and a node yields to at most as many runs as there are nodes.
//! Pools, zones and rolling reboots keep their order.

mod commits;
mod successor;
#[cfg(test)]
mod tests;

use jiff::Timestamp;

use crate::api::SourceId;
use crate::drain::model::current::current;
use crate::drain::model::database_wait::DatabaseWait;
use crate::drain::model::view::{DrainView, PodEntry};
use crate::drain::pod::classify::Disposition;
use crate::drain::pod::pinning::is_pinned;
use crate::drain::pod::waves::{Wave, WaveKind};
use crate::drain::pod::workload::cluster_of_instance;
use crate::facts::cnpg::{self, Cluster, Database};
use crate::facts::{Facts, Observation, Pod, PodPhase, Source as _};
use crate::mutant;
pub use commits::commits_wait_until;
pub use successor::has_successor;
use successor::{is_fit, may_take_over};

/// The sources of the waits.
pub const DATABASE_READS: [SourceId; 3] = [SourceId::CnpgClusters, SourceId::CnpgPods, SourceId::CnpgPlugins];

/// The assumed time in seconds for an instance without clients to stop. Its grace period is 30 minutes by default.
const STOP_SECONDS: i64 = 30;

/// Whether the pod's eviction depends on [`DATABASE_READS`].
pub(in crate::drain) fn is_ordered(pod: &Pod, facts: &Facts) -> bool {
    is_instance(pod) || cnpg::is_part_of_operator(pod, facts) || unknown_plugins(facts).is_some()
}

/// Why it is unknown which pods are plugins, if a cluster has one.
fn unknown_plugins(facts: &Facts) -> Option<&str> {
    let Observation::Failed { detail, .. } = &facts.cnpg_plugins else { return None };
    facts.cnpg_clusters.valid().any(|cluster| !cluster.plugins.is_empty()).then_some(detail)
}

fn is_instance(pod: &Pod) -> bool {
    cnpg::instance_of(pod).is_some()
}

/// Moves the operator and its plugins to a wave after that of the last instance.
pub(in crate::drain) fn order(entries: &mut [PodEntry<'_>], facts: &Facts) {
    let last = entries.iter().filter(|entry| is_instance(entry.pod)).filter_map(PodEntry::wave).max();
    let Some(last) = last else { return };
    for entry in entries.iter_mut().filter(|entry| cnpg::is_part_of_operator(entry.pod, facts)) {
        if let Disposition::Evict(wave) = &mut entry.disposition {
            *wave = (*wave).max(Wave { kind: WaveKind::DatabaseOperator, ..last });
        }
    }
}

/// Returns what an instance or the operator must wait for.
pub(in crate::drain) fn wait(view: &DrainView<'_>, pod: &Pod, now: Timestamp) -> Option<DatabaseWait> {
    if is_instance(pod) {
        mutant!(EvictsPrimaryAtOnce => return None);
        match Database::for_pod(view.facts, pod) {
            Err(source) => Some(unreadable(view, now).unwrap_or_else(|| malformed(source))),
            Ok(database) => unreadable(view, now).or_else(|| instance_wait(view, pod, &database?)),
        }
    } else if cnpg::is_part_of_operator(pod, view.facts) && pod.is_ready() {
        mutant!(EvictsOperatorEarly => return None);
        unreadable(view, now).or_else(|| operator_wait(view).map(DatabaseWait::Operator))
    } else {
        unknown_plugins(view.facts).map(|why| DatabaseWait::Unknown(format!("cannot read their plugins: {why}")))
    }
}

fn malformed(source: SourceId) -> DatabaseWait {
    DatabaseWait::Unknown(format!("an object of {source} is malformed"))
}

fn unreadable(view: &DrainView<'_>, now: Timestamp) -> Option<DatabaseWait> {
    let (clusters, pods) = (&view.facts.cnpg_clusters, &view.facts.cnpg_pods);
    let why = match current(clusters, now, Cluster::SPEC.max_age_seconds) {
        _ if matches!(clusters, Observation::Absent { .. }) => return None,
        Ok((clusters, _)) if clusters.is_empty() => return None,
        Ok(_) => format!("cannot read their pods: {}", current(pods, now, Pod::CNPG.max_age_seconds).err()?),
        Err(why) => format!("cannot read the PostgreSQL clusters: {why}"),
    };
    Some(DatabaseWait::Unknown(why))
}

/// Whether the operator leaves the cluster as it is.
fn is_left_alone(cluster: &Cluster) -> bool {
    let is_paused = cluster.hibernated || cluster.fenced || cluster.reconciliation_disabled;
    is_paused || cluster.metadata.deletion_timestamp.is_some() || cluster.current_primary.is_empty()
}

/// Whether the operator can be expected to restore the cluster. Gate `databases` decides about the others.
fn is_managed(view: &DrainView<'_>, cluster: &Cluster) -> bool {
    !is_left_alone(cluster) && !view.databases.failing.contains(&cluster.metadata.full_name())
}

/// Whether the operator replaces the primary of a cluster that was not healthy: it has lost it, or an instance is Pending.
fn switches_although_failing(view: &DrainView<'_>, database: &Database<'_>) -> bool {
    let has_pending = database.instances.iter().any(|pod| pod.phase == PodPhase::Pending && !pod.is_terminating());
    !is_left_alone(database.cluster)
        && database.has_primary_on(view.node)
        && database.standbys().any(|pod| may_take_over(pod, view.node, view.facts))
        && (has_pending || database.serving_primary().is_none())
}

/// Whether the cluster goes down with the node: no instance elsewhere can take over, and that is no surprise.
fn goes_down(view: &DrainView<'_>, database: &Database<'_>) -> bool {
    let is_expected = view.databases.outages.contains(&database.cluster.metadata.full_name())
        || database.standbys().all(|pod| is_pinned(pod, view.node, view.facts));
    is_expected
        && database.has_primary_on(view.node)
        && database.has_all_pods()
        && database.standbys().all(|pod| cannot_take_over(view, pod))
}

/// Whether the standby is on the drained node, is on one where the operator promotes none, or cannot be scheduled.
fn cannot_take_over(view: &DrainView<'_>, standby: &Pod) -> bool {
    match standby.node_name.as_deref() {
        Some(node) => node == view.node || view.facts.nodes.named(node).is_some_and(|node| !is_fit(node)),
        None => standby.unschedulable().is_some(),
    }
}

fn instance_wait(view: &DrainView<'_>, pod: &Pod, database: &Database<'_>) -> Option<DatabaseWait> {
    let cluster = database.cluster.metadata.full_name();
    // The operator does not switch over while a standby shares the primary's node.
    if database.is_primary(pod)
        && let Some(standby) = standby_to_evict(view, database, &cluster)
    {
        return Some(DatabaseWait::Instances { why: format!("{} leaves first", standby.metadata.name), cluster });
    }
    let is_awaited =
        is_managed(view, database.cluster) || (database.is_primary(pod) && switches_although_failing(view, database));
    if !is_awaited || goes_down(view, database) {
        return None;
    }
    if database.serving_primary().is_none() || database.is_primary(pod) {
        return Some(DatabaseWait::Switchover { cluster, why: primary_state(database) });
    }
    missing_instances(view, pod, database).map(|why| DatabaseWait::Instances { cluster, why })
}

/// The first standby that has yet to leave the node. `cluster` is the database's `namespace/name`.
fn standby_to_evict<'a>(view: &DrainView<'a>, database: &Database<'_>, cluster: &str) -> Option<&'a Pod> {
    let mut pods = view.to_evict().map(|entry| entry.pod);
    pods.find(|pod| !database.is_primary(pod) && cluster_of_instance(pod).is_some_and(|of| of == cluster))
}

fn primary_state(database: &Database<'_>) -> String {
    let Cluster { current_primary, target_primary, .. } = database.cluster;
    match database.primary() {
        _ if database.cluster.is_failing_over() => "it is failing over".to_owned(),
        _ if database.cluster.is_switching() => format!("it is switching over to {target_primary}"),
        Some(pod) if pod.is_ready() && cnpg::has_primary_role(pod) => {
            "the operator has not begun the switchover".to_owned()
        }
        Some(pod) if pod.is_ready() => format!("the operator has not labeled {current_primary} as the primary"),
        _ => format!("its primary {current_primary} is not Ready"),
    }
}

/// A standby leaves while the other instances are Ready.
fn missing_instances(view: &DrainView<'_>, pod: &Pod, database: &Database<'_>) -> Option<String> {
    let mut others = database.instances.iter().filter(|other| other.metadata.name != pod.metadata.name);
    match others.find(|other| !other.is_ready() && !is_excused(view, other, pod)) {
        Some(other) => Some(format!("{} is not Ready ({})", other.metadata.name, other.not_ready_reason())),
        None if database.has_all_pods() => None,
        None => Some("the operator has not created all of them".to_owned()),
    }
}

/// Whether the standby may leave although the other instance is not Ready. One that is not Ready itself ignores the
/// others on the node, and an instance that waits for the node cannot return before the drain ends.
fn is_excused(view: &DrainView<'_>, other: &Pod, standby: &Pod) -> bool {
    match other.node_name.as_deref() {
        Some(node) => node == view.node && !standby.is_ready(),
        None => is_pinned(other, view.node, view.facts),
    }
}

fn operator_wait(view: &DrainView<'_>) -> Option<String> {
    if let Some(instance) = view.to_evict().find(|entry| is_instance(entry.pod)) {
        return Some(format!("{} leaves first", instance.pod.metadata.full_name()));
    }
    for database in Database::all(view.facts).filter(|database| is_managed(view, database.cluster)) {
        let name = database.cluster.metadata.full_name();
        if !database.has_all_pods() {
            return Some(format!("an instance of {name} has no pod yet"));
        }
        let can_serve = database.instances.iter().any(|pod| pod.unschedulable().is_none());
        if can_serve && database.serving_primary().is_none() {
            return Some(format!("{name} has no primary: {}", primary_state(&database)));
        }
    }
    None
}

/// Whether the pod is a primary that its operator is expected to replace with another instance. `None` if its cluster
/// is unknown. `evicts` is false for strategy cordon-only.
pub(in crate::drain) fn switches_over(view: &DrainView<'_>, pod: &Pod, evicts: bool) -> Option<bool> {
    let Some(database) = Database::for_pod(view.facts, pod).ok()? else { return Some(false) };
    let is_expected = is_managed(view, database.cluster) || switches_although_failing(view, &database);
    Some(
        database.is_primary(pod)
            && is_expected
            && has_successor(&database, view.node, view.facts, view.settings, evicts),
    )
}

/// The time that the pod is expected to need of its grace period, if it is an instance. A primary that stays the
/// primary waits for its clients.
pub(in crate::drain) fn stop_seconds(view: &DrainView<'_>, pod: &Pod) -> Option<i64> {
    let database = Database::for_pod(view.facts, pod).ok()??;
    let has_clients = database.is_primary(pod) && switches_over(view, pod, true) == Some(false);
    Some(STOP_SECONDS.saturating_add(if has_clients { database.cluster.smart_shutdown_seconds } else { 0 }))
}
