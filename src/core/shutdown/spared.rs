//! What keeps running: the workloads that stop the others and let them start again, and what they may depend on.
//!
//! A component such as a storage driver has more parts than maint can name. So its namespace is spared, except for the
//! pods that hold data and are not known to be among those parts.
//!
//! | What | Keeps running |
//! |---|---|
//! | maint, Longhorn, Rook, network plugins, CSI drivers, kube-vip and MetalLB's speaker | wherever it is |
//! | the backend of a webhook that changes pods, or that can refuse pods or maint's writes | wherever it is |
//! | a receiver whose URL has the name of its Service, such as `alertmanager.monitoring` | unless it holds data; the plan then names the receiver that will get no notifications |
//! | other pods in `kube-system`, or in the namespace of maint, DNS, a network plugin or a storage driver | unless they hold data, or belong to the first wave |
//! | other pods in the namespace of a webhook for pods, if the webhook leaves out that namespace | unless they hold data, or belong to the first wave |
//! | DaemonSets | unless they hold data |
//! | a workload whose only writable storage is an `emptyDir` or an ephemeral volume, such as a Grafana without a claim | if it would stay in a drain, and does not belong to the first wave; with an ephemeral volume that stays attached, the shutdown does not succeed |
//!
//! Such a StatefulSet goes down with its node, as in a plain power cycle. Kubernetes still replaces its pod if that
//! node returns more than five minutes after the others.
//!
//! A pod that is pending for a lack of room or of a host port stays pending, so that it does not take the room of a
//! stopped one.

use std::collections::{BTreeMap, BTreeSet};

use super::order::is_controller;
use super::remaining::{has_data, has_volume};
use crate::api::{WorkloadName, names};
use crate::config::Settings;
use crate::drain::{Operator, StateAtPowerOff, state_at_power_off, volume_clients};
use crate::facts::components::{announces_addresses, is_storage_controller};
use crate::facts::{DaemonSet, Facts, Pod, Webhook, network, services_of_receivers};
use crate::gates::{is_instance_manager, resembles_node_service};

crate::api::names! {
    /// Why a namespace or a workload is spared.
    SparedFor, "reason to spare", {
        /// It is `kube-system`.
        Kubernetes = "Kubernetes",
        /// It runs the cluster's DNS.
        Dns = "DNS",
        /// It stores, attaches or mounts volumes.
        Storage = "storage",
        /// It runs maint, or the pods of a run.
        Maint = "maint",
        /// Each node needs it for the network or the volumes of its pods.
        NodeService = "network or storage",
        /// It announces addresses, which can be that of the API.
        Address = "announces addresses",
        /// It serves a webhook that changes pods, or that can refuse them.
        PodWebhook = "a webhook for pods",
        /// It serves a webhook that can refuse maint's other writes.
        OwnWebhook = "a webhook for maint's objects",
        /// Users need it to stop their virtual machines.
        KubeVirt = "KubeVirt",
        /// It receives maint's notifications, and holds no data.
        Receiver = "receives notifications",
        /// Its only state is in an `emptyDir`, which a power cycle keeps and a deletion erases.
        State = "keeps its emptyDir",
        /// The same for an ephemeral volume that stays attached.
        AttachedState = "keeps its ephemeral volume",
        /// The settings list it.
        Configured = "spare_namespaces",
    }
}

/// The namespaces and the workloads that a shutdown spares.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Spared {
    /// The namespaces in which the pods without data keep running. In one that the settings list, all pods do.
    pub namespaces: BTreeMap<String, SparedFor>,
    /// The workloads that keep running wherever they are, because the stop or the start needs them, or because a
    /// deletion would erase them.
    pub workloads: BTreeMap<WorkloadName, SparedFor>,
}

/// Whether the pods of a node need this DaemonSet for their network or their volumes.
pub(super) fn is_needed_by_pods(set: &DaemonSet) -> bool {
    !set.metadata.is_untrusted && (network::plugin_of(set).is_some() || resembles_node_service(set))
}

impl Spared {
    /// Each namespace and workload has its first reason, unless the settings list the namespace.
    pub(super) fn from_facts(facts: &Facts, settings: &Settings) -> Self {
        let mut spared = Self::default();
        spared.add_namespace("kube-system", SparedFor::Kubernetes);
        spared.add_namespace(&settings.coredns.namespace, SparedFor::Dns);
        spared.add_namespace(&settings.longhorn.namespace, SparedFor::Storage);

        // A run that rolls back still needs its pods.
        let own = [&settings.namespace, &settings.action.pod.namespace, &settings.matrix.pod_log_namespace];
        for namespace in own.map(String::as_str).into_iter().chain([names::CANARY, names::HOOKS]) {
            spared.add_namespace(namespace, SparedFor::Maint);
        }

        for set in facts.daemon_sets.valid().filter(|set| is_needed_by_pods(set)) {
            let (namespace, name) = (set.metadata.namespace.clone(), set.metadata.name.clone());
            spared.add_namespace(&namespace, SparedFor::NodeService);
            spared
                .workloads
                .insert(WorkloadName { namespace, kind: "DaemonSet".to_owned(), name }, SparedFor::NodeService);
        }
        for pod in facts.target_pods.valid() {
            spared.add_component(pod);
        }
        for webhook in
            facts.fail_closed_webhooks().filter(|webhook| webhook.affects_shutdown()).chain(facts.injectors())
        {
            spared.add_webhook(webhook, facts);
        }

        for (_, pods) in
            receivers(facts, settings).into_iter().filter(|(_, pods)| !pods.iter().any(|pod| has_data(pod)))
        {
            for pod in pods {
                spared.add_workload(pod, SparedFor::Receiver);
            }
        }

        spared.add_stateful(facts, settings);

        let configured = settings.shutdown.spare_namespaces.iter();
        spared.namespaces.extend(configured.map(|namespace| (namespace.clone(), SparedFor::Configured)));
        spared
    }

    /// Adds the workloads that a deletion would erase.
    fn add_stateful(&mut self, facts: &Facts, settings: &Settings) {
        let pods: Vec<&Pod> = facts.target_pods.valid().collect();
        let stateful = pods.iter().filter(|pod| !is_controller(pod));
        let stateful: Vec<_> =
            stateful.filter_map(|pod| Some((pod, state_at_power_off(pod, facts, settings)?))).collect();
        if stateful.is_empty() {
            return;
        }

        // As in a drain, the client of another pod's volume cannot stay. It would keep that server running.
        let nodes: BTreeSet<&str> = pods.iter().filter_map(|pod| pod.node_name.as_deref()).collect();
        let pairs = nodes.into_iter().flat_map(|node| volume_clients(&pods, facts, node));
        let clients: BTreeSet<String> = pairs.map(|(client, _)| pods[client].metadata.full_name()).collect();

        for (pod, state) in stateful.into_iter().filter(|(pod, _)| !clients.contains(&pod.metadata.full_name())) {
            match state {
                StateAtPowerOff::Kept => self.add_workload(pod, SparedFor::State),
                StateAtPowerOff::Attached => self.add_workload(pod, SparedFor::AttachedState),
            }
        }
    }

    fn add_namespace(&mut self, namespace: &str, reason: SparedFor) {
        self.namespaces.entry(namespace.to_owned()).or_insert(reason);
    }

    fn add_workload(&mut self, pod: &Pod, reason: SparedFor) {
        if let Some(workload) = pod.workload_name() {
            self.workloads.entry(workload).or_insert(reason);
        }
    }

    fn add_component(&mut self, pod: &Pod) {
        let namespace = &pod.metadata.namespace;

        if is_instance_manager(pod) || Operator::of_pod(pod) == Some(Operator::Rook) {
            self.add_namespace(namespace, SparedFor::Storage);
        } else if Operator::KubeVirt.controllers().iter().any(|controller| controller.runs_in(pod)) {
            self.add_namespace(namespace, SparedFor::KubeVirt);
        } else if is_storage_controller(pod) {
            self.add_workload(pod, SparedFor::Storage);
        } else if pod.node_content.all_images().any(|image| announces_addresses(image)) {
            self.add_workload(pod, SparedFor::Address);
        }
    }

    fn add_webhook(&mut self, webhook: &Webhook, facts: &Facts) {
        let reason = if webhook.affects_pods() { SparedFor::PodWebhook } else { SparedFor::OwnWebhook };
        let backends = backends(webhook, facts);
        for pod in backends.iter().flatten() {
            self.add_workload(pod, reason);
        }

        // A webhook for pods leaves out its own namespace if that has what its backend needs in order to start.
        if backends.is_none() || (webhook.affects_pods() && !webhook.may_cover(&webhook.namespace, facts)) {
            self.add_namespace(&webhook.namespace, reason);
        }
    }

    /// Why the pod keeps running in any namespace, if it does.
    pub(super) fn need_of(&self, pod: &Pod, settings: &Settings) -> Option<SparedFor> {
        if let Some(workload) = pod.workload_name()
            && let Some(reason) = self.workloads.get(&workload)
        {
            return Some(*reason);
        }

        let reason = self.namespaces.get(&pod.metadata.namespace)?;
        is_part_of_component(pod, settings).then_some(*reason)
    }

    /// Whether the pod's namespace keeps it running.
    pub(super) fn covers(&self, pod: &Pod) -> bool {
        match self.namespaces.get(&pod.metadata.namespace) {
            Some(SparedFor::Configured) => true,
            Some(_) => !has_data(pod) && !is_controller(pod),
            None => false,
        }
    }
}

/// Whether a pod in a spared namespace belongs to maint, to the storage or to another service of its node.
fn is_part_of_component(pod: &Pod, settings: &Settings) -> bool {
    let namespace = pod.metadata.namespace.as_str();
    let is_of_operator = matches!(Operator::of_pod(pod), Some(Operator::Longhorn | Operator::Rook));
    let is_own = pod.is_own(&settings.namespace) || [names::CANARY, names::HOOKS].contains(&namespace);
    is_of_operator || is_own || is_instance_manager(pod) || serves_its_node(pod)
}

/// Whether a pod beside a component looks like a part of it, such as a storage engine or a virtual switch. Its host paths
/// then hold the state of the node, and not that of an application.
fn serves_its_node(pod: &Pod) -> bool {
    (pod.has_system_priority_class() || pod.is_controlled_by("DaemonSet"))
        && pod.violations.has_any_at_baseline(&["privileged", "hostNetwork"])
        && !has_volume(pod)
}

/// The pods behind a webhook's Service. `None` if the Services were not read, or if it selects none by label.
pub(super) fn backends<'a>(webhook: &Webhook, facts: &'a Facts) -> Option<Vec<&'a Pod>> {
    selected_by(&webhook.namespace, &webhook.service, facts)
}

/// The names of the receivers that run in the cluster, each with its pods.
pub(super) fn receivers<'a>(facts: &'a Facts, settings: &Settings) -> Vec<(String, Vec<&'a Pod>)> {
    let mut receivers = Vec::new();
    for (receiver, service) in services_of_receivers(facts, settings) {
        if let Some(mut pods) = selected_by(&service.namespace, &service.name, facts) {
            pods.retain(|pod| !pod.is_finished());
            receivers.push((receiver, pods));
        }
    }
    receivers
}

fn selected_by<'a>(namespace: &str, name: &str, facts: &'a Facts) -> Option<Vec<&'a Pod>> {
    facts.webhook_services.known()?;
    let found =
        facts.webhook_services.valid().find(|one| one.metadata.namespace == namespace && one.metadata.name == name);
    let Some(service) = found.filter(|service| !service.is_external_name) else { return Some(Vec::new()) };
    if service.selector.is_empty() {
        return None;
    }

    let neighbors = facts.target_pods.valid().filter(|pod| pod.metadata.namespace == namespace);
    Some(neighbors.filter(|pod| service.selects(&pod.metadata.labels)).collect())
}
