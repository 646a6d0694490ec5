//! Whether the cluster's DNS needs the chart's autoscaler for a second replica.

use crate::api::meta::selector::Labels;
use crate::facts::{Deployment, Facts, HorizontalPodAutoscaler};
use crate::gates::dns_replicas::{autoscaler, deployment, has_proportional_autoscaler};

fn has(labels: &Labels, key: &str, value: &str) -> bool {
    labels.get(key).is_some_and(|found| found == value)
}

/// The Deployment that the chart's autoscaler must target: one with a single replica that nothing else scales, or the
/// one that it already targets, because an upgrade would otherwise delete it.
pub(super) fn floor_target(facts: &Facts) -> Option<&Deployment> {
    let dns = deployment(facts)?;
    facts.horizontal_pod_autoscalers.known()?;
    let is_needed = match autoscaler(facts, dns) {
        Some(HorizontalPodAutoscaler { metadata, .. }) => {
            has(&metadata.labels, "app.kubernetes.io/part-of", "maint")
                && has(&metadata.labels, "app.kubernetes.io/managed-by", "Helm")
        }
        None => dns.replicas == 1 && !has_proportional_autoscaler(facts),
    };
    is_needed.then_some(dns)
}

/// Whether the metrics server is installed, by the labels of its manifest and of its chart.
pub(super) fn has_metrics_server(facts: &Facts) -> bool {
    let templates = facts.deployments.valid().map(|deployment| &deployment.pod_labels);
    let mut all = templates.chain(facts.target_pods.valid().map(|pod| &pod.metadata.labels));
    all.any(|labels| ["k8s-app", "app.kubernetes.io/name"].iter().any(|key| has(labels, key, "metrics-server")))
}
