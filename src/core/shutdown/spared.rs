//! The namespaces whose pods keep running: those that stop the others, and that let them start again.

use std::collections::BTreeMap;

use crate::api::names;
use crate::config::Settings;
use crate::drain::Operator;
use crate::facts::{DaemonSet, Facts, network};
use crate::gates::resembles_node_service;

/// Whether the pods of a node need this DaemonSet for their network or their volumes.
pub(super) fn is_needed_by_pods(set: &DaemonSet) -> bool {
    !set.metadata.is_untrusted && (network::plugin_of(set).is_some() || resembles_node_service(set))
}

/// Each spared namespace, with its first reason.
pub(super) fn namespaces(facts: &Facts, settings: &Settings) -> BTreeMap<String, &'static str> {
    let mut spared = BTreeMap::new();
    let mut spare = |namespace: &str, why| {
        spared.entry(namespace.to_owned()).or_insert(why);
    };

    spare("kube-system", "Kubernetes");
    spare(&settings.coredns.namespace, "DNS");
    spare(&settings.longhorn.namespace, "storage");
    // A run that rolls back still needs its pods.
    let own = [&settings.namespace, &settings.action.pod.namespace, &settings.matrix.pod_log_namespace];
    for namespace in own.map(String::as_str).into_iter().chain([names::CANARY, names::HOOKS]) {
        spare(namespace, "maint");
    }

    for set in facts.daemon_sets.valid().filter(|set| is_needed_by_pods(set)) {
        spare(&set.metadata.namespace, "network or storage");
    }
    let webhooks = facts.validating_webhooks.valid().chain(facts.mutating_webhooks.valid());
    for webhook in webhooks.flat_map(|all| &all.fail_closed).filter(|webhook| webhook.affects_pods()) {
        spare(&webhook.namespace, "a webhook for pods");
    }

    // Users need these to stop what maint cannot.
    for pod in facts.target_pods.valid() {
        if Operator::of_pod(pod) == Some(Operator::Rook) {
            spare(&pod.metadata.namespace, "storage");
        } else if Operator::KubeVirt.controllers().iter().any(|controller| controller.runs_in(pod)) {
            spare(&pod.metadata.namespace, "KubeVirt");
        }
    }

    for namespace in &settings.shutdown.spare_namespaces {
        spare(namespace, "spare_namespaces");
    }
    spared
}
