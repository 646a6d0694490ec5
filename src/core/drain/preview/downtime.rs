//! Predicts which workloads a run leaves without a Ready pod, and which databases without a primary.
//!
//! | Text | `downtime[].until` in JSON | Applies to a workload whose Ready pods, or primary, are on the node, and |
//! |---|---|---|
//! | refuses writes during a switchover | `switched-over` | belong to a database, and another instance can take over |
//! | briefly down | `replaced` | are evicted before a replacement is Ready |
//! | down until the node returns | `node-returns` | fit no other node, or stay during the reboot, as with strategy `cordon-only` |
//! | down until you intervene | `repaired` | have no controller, fit no node at all, or lack their image on every other node |
//! | may be down | `unknown` | or may be, because maint cannot count its pods on other nodes |
//!
//! A workload that mounts a share of the node is down until the node returns, wherever it runs. Its pods can stay Ready
//! while they hang, so the run may measure no downtime.
//!
//! An ingress controller is listed first, as `every Ingress of NAMESPACE/NAME`, and has `ingressController` in JSON.
//!
//! A workload is not listed if it is already down, or if the drain starts its replacement first or keeps its last
//! replica. In JSON, `downtime` is `null` if the node's pods cannot be read.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::drain::model::down_until::DownUntil;
use crate::drain::model::eviction::EvictionQueue;
use crate::drain::model::view::{DrainView, PodEntry};
use crate::drain::order::database::{commits_wait_until, switches_over};
use crate::drain::order::guard::is_replaceable;
use crate::drain::order::servers::clients_of_node;
use crate::drain::placement::capacity::FreeCapacity;
use crate::drain::placement::destination::Destination;
use crate::drain::placement::node_content::fails_elsewhere;
use crate::drain::pod::workload::workload_of;
use crate::facts::cnpg::{self, Database};
use crate::facts::components::{only_announcing_node, serves_ingresses, services_of};
use crate::facts::{Facts, Listed, Pod};

/// A workload that is expected to have no Ready pod during a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ExpectedDowntime {
    /// The workload's kind, such as Deployment.
    pub kind: String,
    /// The workload's namespace.
    pub namespace: String,
    /// The workload's name.
    pub name: String,
    /// Until when it is down.
    pub until: DownUntil,
    /// Whether it is an ingress controller, so that every Ingress that it serves is down too.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ingress_controller: bool,
}

/// The number of Ready pods in the status of the pod's DaemonSet, if it has one and that is known.
pub fn ready_daemon_pods(pod: &Pod, facts: &Facts) -> Option<i64> {
    let owner = pod.controller.as_ref().filter(|owner| owner.kind == "DaemonSet")?;
    let mut sets = facts.daemon_sets.valid().filter(|set| set.metadata.namespace == pod.metadata.namespace);
    sets.find(|set| set.metadata.name == owner.name).map(|set| set.ready)
}

/// Returns the workloads that have a Ready pod now and will have none, by namespace and name. In a database, the
/// primary and the standbys that commits wait for count. `evicts` is false for strategy cordon-only.
pub fn expected_downtime(view: &DrainView<'_>, evicts: bool, reboots: bool) -> Vec<ExpectedDowntime> {
    let mut workloads: BTreeMap<_, Vec<&PodEntry<'_>>> = BTreeMap::new();
    // Each node has its own instance manager, which serves nothing once the volumes have left.
    for entry in view.entries.iter().filter(|entry| !entry.pod.is_controlled_by("InstanceManager")) {
        if entry.pod.is_ready()
            && let Some(key) = key_of(entry.pod)
        {
            workloads.entry(key).or_default().push(entry);
        }
    }
    let without_room = without_room(view);
    let has_room = |entry: &PodEntry<'_>| !without_room.contains(&entry.pod.metadata.uid);
    let (mut found, mut databases) = (BTreeMap::new(), BTreeMap::new());
    for (key, entries) in workloads {
        if let Some(of_database) =
            entries.first().and_then(|entry| Database::for_pod(view.facts, entry.pod).transpose())
        {
            let primary = entries.iter().find(|entry| match &of_database {
                Ok(database) => database.is_primary(entry.pod),
                Err(_) => cnpg::has_primary_role(entry.pod),
            });
            let mut until = primary.and_then(|entry| match switches_over(view, entry.pod, evicts) {
                Some(true) => Some(DownUntil::SwitchedOver),
                Some(false) => down_until(view, entry, evicts, reboots, has_room(entry)),
                None => Some(DownUntil::Unknown),
            });
            if let Ok(database) = &of_database {
                until = until.max(commits_wait_until(database, view.node, view.facts, evicts, reboots));
            }
            databases.extend(until.map(|until| (key, until)));
            continue;
        }
        // The pod that is down for the shortest time decides.
        let shortest = entries.iter().map(|entry| down_until(view, entry, evicts, reboots, has_room(entry))).min();
        let Some(until) = shortest.flatten() else { continue };
        let others: Option<Vec<i64>> = entries.iter().map(|entry| ready_elsewhere(view, entry, &entries)).collect();
        if !others.iter().flatten().any(|ready| *ready > 0) {
            found.insert(key, if others.is_some() { until } else { DownUntil::Unknown });
        }
    }
    // These lists grow with the cluster, so they are read last, and only while a workload remains.
    let Facts { target_pods, other_pods, dns_pods, cnpg_pods, .. } = view.facts;
    for pod in [target_pods, other_pods, dns_pods, cnpg_pods].into_iter().flat_map(Listed::valid) {
        if found.is_empty() {
            break;
        }
        if let Some(key) = key_of(pod).filter(|key| found.contains_key(key))
            && pod.is_ready()
            && pod.node_name.as_deref() != Some(view.node)
        {
            found.remove(&key);
        }
    }
    found.append(&mut databases);

    if reboots {
        for key in without_their_share(view).into_iter().chain(without_their_address(view)) {
            let until = found.entry(key).or_insert(DownUntil::NodeReturns);
            *until = (*until).max(DownUntil::NodeReturns);
        }
    }

    let pods = view.entries.iter().map(|entry| entry.pod);
    let controllers: BTreeSet<_> = pods.filter(|pod| serves_ingresses(pod)).filter_map(key_of).collect();
    let mut downtime = Vec::new();
    for (key @ (namespace, name, kind), until) in found {
        downtime.push(ExpectedDowntime {
            kind: kind.into(),
            namespace: namespace.into(),
            name: name.into(),
            until,
            ingress_controller: controllers.contains(&key),
        });
    }
    downtime
}

/// The namespace, name and kind of the pod's workload.
fn key_of(pod: &Pod) -> Option<(&str, &str, &str)> {
    workload_of(pod).map(|(kind, name)| (pod.metadata.namespace.as_str(), name, kind))
}

/// The workloads whose Ready pods all mount a volume that the node exports. They hang wherever they run.
fn without_their_share<'a>(view: &DrainView<'a>) -> BTreeSet<(&'a str, &'a str, &'a str)> {
    let clients = clients_of_node(view);
    let mut found: BTreeSet<_> = clients.iter().copied().filter(|pod| pod.is_ready()).filter_map(key_of).collect();
    if found.is_empty() {
        return found;
    }

    let names: BTreeSet<String> = clients.iter().map(|pod| pod.metadata.full_name()).collect();
    let unaffected =
        view.facts.other_pods.valid().filter(|pod| pod.is_ready() && !names.contains(&pod.metadata.full_name()));
    for key in unaffected.filter_map(key_of) {
        found.remove(&key);
    }
    found
}

/// The workloads behind a load balancer whose address only the node announces. No client reaches them there.
fn without_their_address<'a>(view: &DrainView<'a>) -> BTreeSet<(&'a str, &'a str, &'a str)> {
    let facts = view.facts;
    if !facts.daemon_sets.valid().any(|set| only_announcing_node(set, facts) == Some(view.node)) {
        return BTreeSet::new();
    }
    let pods = facts.target_pods.valid().chain(facts.other_pods.valid());
    pods.filter(|pod| pod.is_ready() && has_external_address(pod, facts)).filter_map(key_of).collect()
}

fn has_external_address(pod: &Pod, facts: &Facts) -> bool {
    services_of(pod, facts).any(|service| !service.external_addresses.is_empty())
}

/// The UIDs of the evicted pods whose requests are known not to fit on the other nodes. Those that surge come first.
pub(super) fn without_room<'a>(view: &'a DrainView<'_>) -> BTreeSet<&'a String> {
    let mut found = BTreeSet::new();
    let Some(mut free) = FreeCapacity::observed(view) else { return found };
    for surges in [true, false] {
        let moving = view.to_evict().filter(|entry| entry.surge.is_planned() == surges && entry.pod.would_move());
        let pods = moving.filter_map(|entry| free.demand(entry.pod, view.facts)).collect();
        found.extend(free.place(pods, view.facts).into_iter().map(|(pod, _)| &pod.metadata.uid));
    }
    found
}

/// The number of Ready pods that the pod's controller has on other nodes, if known. `here` are those on this node.
fn ready_elsewhere(view: &DrainView<'_>, entry: &PodEntry<'_>, here: &[&PodEntry<'_>]) -> Option<i64> {
    let pod = entry.pod;
    let ready = match &pod.controller {
        None => return Some(0),
        // The pods of CloudNativePG are listed on all nodes.
        Some(_) if view.facts.cnpg_pods.valid().any(|other| other.metadata == pod.metadata) => return Some(0),
        Some(_) => view.workloads.ready_replicas(pod).or_else(|| ready_daemon_pods(pod, view.facts))?,
    };
    Some(ready - here.iter().map(|other| i64::from(other.pod.controller == pod.controller)).sum::<i64>())
}

/// Until when neither the pod nor its replacement is Ready. `None` if one of them always is.
fn down_until(
    view: &DrainView<'_>,
    entry: &PodEntry<'_>,
    evicts: bool,
    reboots: bool,
    has_room: bool,
) -> Option<DownUntil> {
    if !evicts || entry.stays() {
        return reboots.then_some(DownUntil::NodeReturns);
    }
    if entry.pod.controller.is_none() {
        return Some(DownUntil::Repaired);
    }
    let is_one_at_a_time = matches!(entry.queue, EvictionQueue::StatefulSet(_)) && !entry.treatment.force;
    let waits_for_replica = view.workloads.replicas(entry.pod).is_some_and(|replicas| replicas > 1)
        && (is_one_at_a_time
            || (has_room && is_replaceable(view, entry))
            || entry.budgets.iter().any(|budget| budget.desired_healthy > 0));
    match view.destination(entry) {
        Destination::OtherNode if waits_for_replica || entry.surge.is_planned() => None,
        Destination::OtherNode if has_room && fails_elsewhere(view, entry) => Some(DownUntil::Repaired),
        Destination::OtherNode if has_room => Some(DownUntil::Replaced),
        Destination::OtherNode | Destination::SameNode => Some(DownUntil::NodeReturns),
        Destination::NoNode => Some(DownUntil::Repaired),
    }
}
