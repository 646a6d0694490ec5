//! Selectors for lists whose extent depends on other facts or on the settings.
//!
//! A reader may list more than this, as a dump does, because the gates filter the items themselves.

use std::collections::BTreeSet;

use super::support::other_pods::{is_small_cluster, may_have_failing_replica, needs_capacity};
use super::support::storage::{has_data_engine_v2, other_engine_images};
use crate::api::{SourceId, names};
use crate::config::Settings;
use crate::drain::{is_only_node, surge_candidates};
use crate::facts::cnpg::{self, Database};
use crate::facts::network::is_cilium;
use crate::facts::{
    DaemonSet, EndpointSlice, Facts, MaintenanceSummary, MirrorPod, Node, Pod, PodSelector, Webhook,
    services_of_receivers,
};
use crate::gates::replacements::controllers::ATTACHER;
use crate::gates::support::node_services::{is_node_service, serves_volumes};

/// The number of rounds in which the follow-ups are read.
pub const ROUNDS: usize = 3;

/// The sources to read for these. The ReplicaSets alone do not always show what their Deployment wants.
pub fn with_implied(sources: &BTreeSet<SourceId>) -> BTreeSet<SourceId> {
    let mut all = sources.clone();
    if sources.contains(&SourceId::ReplicaSets) {
        all.insert(SourceId::RolledBackDeployments);
    }
    all
}

/// Whether a source that has not been read yet is selected in this round. A selection can depend on an earlier round.
pub const fn is_due(source: SourceId, round: usize) -> bool {
    match round {
        0 => !is_read_last(source),
        // The pods of other nodes can have claims although the target's have none.
        1 => matches!(source, SourceId::PersistentVolumes),
        _ => is_read_last(source),
    }
}

fn has_examined_between_runs(pod: &Pod) -> bool {
    pod.is_finished() && pod.metadata.name.starts_with(crate::api::host::POD_PREFIX)
}

const fn is_read_last(source: SourceId) -> bool {
    matches!(
        source,
        SourceId::VolumeServices
            | SourceId::VolumeEndpoints
            | SourceId::WorkloadDeployments
            | SourceId::CnpgOperatorPods
    )
}

/// The namespaces and label selectors to list for a source. An empty string matches everything, and the result is empty
/// if no gate needs the source. The target's pods, the nodes, DaemonSets and webhooks must be read first.
pub fn selections(source: SourceId, facts: &Facts, settings: &Settings) -> Vec<(String, String)> {
    let pods = || facts.target_pods.valid();
    let released = || pods().filter(|pod| pod.is_released() && !pod.is_terminating());
    let webhooks = || facts.fail_closed_webhooks();
    let lacking_pods = || facts.daemon_sets.valid().filter(|set| set.lacks_pods());
    let selected = match source {
        SourceId::Namespaces if pods().any(Pod::is_recreated) || webhooks().any(needs_namespaces) => everything(),
        SourceId::DaemonPods => {
            let is_small = is_small_cluster(facts, settings);
            // An accepted one may count a crashing pod as Ready just now.
            let accepted = crate::facts::accepted::Accepted::stored(facts, settings);
            let accepted = accepted.workloads().filter_map(|(_, fault)| fault.daemon_set(facts));
            lacking_pods().filter(|set| is_small || is_node_service(set)).chain(accepted).map(pods_of).collect()
        }
        SourceId::CiliumConfig => {
            let agents = facts.daemon_sets.valid().filter(|set| is_cilium(set));
            agents.map(|set| (set.metadata.namespace.clone(), String::new())).collect()
        }
        SourceId::PersistentVolumes if lacking_pods().any(serves_volumes) => everything(),
        SourceId::PersistentVolumes if pods().any(|pod| !pod.placement.claims.is_empty()) => everything(),
        SourceId::PersistentVolumeClaims if pods().any(|pod| pod.placement.lasting_claims().next().is_some()) => {
            everything()
        }
        SourceId::PersistentVolumes if facts.longhorn_engines.valid().any(|engine| engine.read_only.is_some()) => {
            everything()
        }
        // A local volume can be on a disk that no boot mounts, even while no pod uses it.
        SourceId::PersistentVolumes if facts.maintenances.valid().any(examines_before_start) => everything(),
        SourceId::PersistentVolumes if facts.action_pods.valid().any(has_examined_between_runs) => everything(),
        SourceId::PersistentVolumes
            if checks_remote_clients(facts, settings)
                && facts.other_pods.valid().any(|pod| !pod.placement.claims.is_empty()) =>
        {
            everything()
        }
        SourceId::PersistentVolumes if Database::all(facts).any(|one| !one.surplus_standbys().is_empty()) => {
            everything()
        }
        SourceId::VolumeServices if has_network_volumes(facts) => everything(),
        SourceId::VolumeEndpoints if has_network_volumes(facts) => {
            BTreeSet::from([(String::new(), EndpointSlice::WITHOUT_SELECTOR.to_owned())])
        }
        SourceId::OtherPods => {
            let related = related_pods(facts, settings);
            // Another pod may use the same claim.
            let is_needed = !related.is_empty()
                || pods().any(|pod| needs_capacity(pod) || moves_with_claim(pod))
                || checks_remote_clients(facts, settings);
            if is_needed && is_small_cluster(facts, settings) { everything() } else { related }
        }
        SourceId::WebhookServices => {
            let of_webhooks = webhooks().filter(|webhook| webhook.affects_shutdown()).chain(facts.injectors());
            // A shutdown spares the receivers like the backends of webhooks.
            let of_receivers = services_of_receivers(facts, settings).into_iter().map(|(_, service)| service.namespace);
            let of_receivers = of_receivers.filter(|name| pods().any(|pod| pod.metadata.namespace == *name));
            let namespaces = of_webhooks.map(|webhook| webhook.namespace.clone()).chain(of_receivers);
            namespaces.map(|namespace| (namespace, String::new())).collect()
        }
        SourceId::LonghornBackingImages
            if facts.longhorn_volumes.valid().any(|volume| !volume.backing_image.is_empty()) =>
        {
            BTreeSet::from([(settings.longhorn.namespace.clone(), String::new())])
        }
        SourceId::LonghornUpgrades if has_data_engine_v2(facts) => {
            BTreeSet::from([(settings.longhorn.namespace.clone(), String::new())])
        }
        SourceId::LonghornEngineImages if !other_engine_images(facts).is_empty() => {
            BTreeSet::from([(settings.longhorn.namespace.clone(), String::new())])
        }
        SourceId::WebhookEndpoints => {
            let namespaces: BTreeSet<&String> = pods().map(|pod| &pod.metadata.namespace).collect();
            webhooks()
                .filter(|webhook| webhook.affects_drain() || namespaces.contains(&webhook.namespace))
                .chain(facts.injectors().filter(|webhook| namespaces.contains(&webhook.namespace)))
                .map(|webhook| {
                    (webhook.namespace.clone(), format!("{}={}", names::LABEL_SERVICE_NAME, webhook.service))
                })
                .collect()
        }
        SourceId::CnpgOperators if facts.cnpg_clusters.valid().next().is_some() => {
            BTreeSet::from([(String::new(), format!("app.kubernetes.io/name={}", cnpg::OPERATOR))])
        }
        SourceId::CnpgOperatorPods if facts.cnpg_operators.valid().all(|set| set.ready_replicas == 0) => {
            let operators = facts.cnpg_operators.valid().filter(|set| cnpg::is_operator(&set.metadata));
            let labels = format!("app.kubernetes.io/name={}", cnpg::OPERATOR);
            operators.map(|set| (set.metadata.namespace.clone(), labels.clone())).collect()
        }
        SourceId::CnpgPlugins if facts.cnpg_clusters.valid().any(|cluster| !cluster.plugins.is_empty()) => {
            BTreeSet::from([(String::new(), cnpg::PLUGIN_LABEL.to_owned())])
        }
        SourceId::ReplicaPods => {
            // Concurrent drains also count the pods of StatefulSets.
            let members = pods().filter(|pod| settings.is_parallel() && pod.is_controlled_by("StatefulSet"));
            let guarded = crate::drain::guarded_namespaces(pods(), facts, settings);
            let namespaces = guarded.chain(members.chain(released()).map(|pod| &pod.metadata.namespace));
            namespaces.map(|namespace| (namespace.clone(), String::new())).collect()
        }
        SourceId::SurgeDeployments | SourceId::SurgeServices | SourceId::ReplicationControllers => {
            surge_candidates(facts, settings).map(|pod| (pod.metadata.namespace.clone(), String::new())).collect()
        }
        SourceId::WorkloadDeployments => {
            let failing = facts.workload_pods.valid().filter(|pod| is_unready_in_deployment(pod));
            failing.map(|pod| (pod.metadata.namespace.clone(), String::new())).collect()
        }
        SourceId::RolledBackDeployments => {
            let namespaces = crate::gates::recovery::namespaces_of_rollbacks(facts);
            namespaces.into_iter().map(|namespace| (namespace.to_owned(), String::new())).collect()
        }
        SourceId::SurgeEndpoints => released().map(|pod| (pod.metadata.namespace.clone(), String::new())).collect(),
        SourceId::DatabasePods => {
            settings.databases.iter().map(|database| (database.namespace.clone(), database.pods.to_string())).collect()
        }
        SourceId::StaticPods | SourceId::WorkloadPods | SourceId::LoadBalancers
            if is_small_cluster(facts, settings) =>
        {
            everything()
        }
        SourceId::NodeMetrics | SourceId::PodMetrics
            if crate::drain::checks_capacity(facts, settings) && pods().any(Pod::would_move) =>
        {
            everything()
        }
        SourceId::StaticPods => control_plane(),
        SourceId::ControlPlanePods if !facts.nodes.valid().any(Node::has_voter_condition) => control_plane(),
        SourceId::WorkloadPods => {
            let on_target =
                pods().filter(|pod| crate::gates::recovery::is_replaced(pod)).map(|pod| &pod.metadata.namespace);
            let recorded = facts
                .maintenances
                .valid()
                .filter(|run| run.in_flight() || !run.unrecovered.is_empty() || is_watched(run, facts))
                .flat_map(|run| &run.workload_namespaces);
            on_target.chain(recorded).map(|namespace| (namespace.clone(), String::new())).collect()
        }
        _ => BTreeSet::new(),
    };
    selected.into_iter().collect()
}

fn everything() -> BTreeSet<(String, String)> {
    BTreeSet::from([(String::new(), String::new())])
}

fn control_plane() -> BTreeSet<(String, String)> {
    let (namespace, labels) = MirrorPod::CONTROL_PLANE_SELECTION;
    BTreeSet::from([(namespace.to_owned(), labels.to_owned())])
}

fn needs_namespaces(webhook: &Webhook) -> bool {
    webhook.affects_pods() && webhook.needs_namespace_labels()
}

fn moves_with_claim(pod: &Pod) -> bool {
    pod.would_move() && pod.placement.lasting_claims().next().is_some()
}

fn is_unready_in_deployment(pod: &Pod) -> bool {
    pod.deployment().is_some() && !pod.is_ready() && !pod.is_finished()
}

fn is_watched(run: &MaintenanceSummary, facts: &Facts) -> bool {
    facts.maintenances.at().is_some_and(|now| run.record.may_watch(now))
}

fn examines_before_start(run: &MaintenanceSummary) -> bool {
    !run.started && !run.is_finished() && run.reboot.is_examining
}

/// Whether a pod that was read, or a PersistentVolume, names a volume's server.
fn has_network_volumes(facts: &Facts) -> bool {
    facts.target_pods.valid().chain(facts.other_pods.valid()).any(|pod| !pod.volume_servers.is_empty())
        || facts.persistent_volumes.valid().any(|volume| !volume.servers.is_empty())
}

/// Whether the clients of a volume that the target serves are looked for. Any node can export a share, and only the
/// pods of the other nodes show that. A large cluster does not list them.
fn checks_remote_clients(facts: &Facts, settings: &Settings) -> bool {
    is_small_cluster(facts, settings) && !is_only_node(facts)
}

/// The pods on other nodes that the pods of the target depend on.
fn related_pods(facts: &Facts, settings: &Settings) -> BTreeSet<(String, String)> {
    let pods = || facts.target_pods.valid();
    let mut found: BTreeSet<_> = crate::gates::disruption_budgets::related_pods(facts).collect();
    for labels in &settings.workloads.identity_providers {
        let matching = pods().filter(|pod| labels.selector().matches(&pod.metadata.labels));
        found.extend(matching.map(|pod| (pod.metadata.namespace.clone(), labels.to_string())));
    }
    let may_fail = may_have_failing_replica(facts, settings);
    let guarded = crate::drain::guarded_namespaces(pods().filter(|pod| may_fail(pod)), facts, settings);
    found.extend(guarded.map(|namespace| (namespace.clone(), String::new())));
    let avoiding = surge_candidates(facts, settings).filter(|pod| pod.placement.has_anti_affinity());
    found.extend(avoiding.map(|pod| (pod.metadata.namespace.clone(), String::new())));
    let longhorn = &settings.longhorn.namespace;
    if pods().any(|pod| !pod.placement.claims.is_empty())
        && facts.daemon_sets.valid().any(|set| set.metadata.namespace == *longhorn)
    {
        found.insert((longhorn.clone(), format!("app={ATTACHER}")));
    }
    found
}

fn pods_of(set: &DaemonSet) -> (String, String) {
    let selector = PodSelector { namespace: set.metadata.namespace.clone(), labels: set.selector.clone() };
    let labels = selector.text();
    (selector.namespace, labels)
}
