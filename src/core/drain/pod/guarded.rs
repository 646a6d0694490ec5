//! Selects the pods that the guard for the last Ready replica applies to.

use super::rules::Treatment;
use crate::config::{Settings, Then};
use crate::facts::{Facts, Pod, PodDisruptionBudget};

/// Whether the guard can apply to the pod, as far as the pod and its budgets show.
pub(in crate::drain) fn is_candidate<'b>(
    pod: &Pod,
    treatment: &Treatment,
    mut budgets: impl Iterator<Item = &'b PodDisruptionBudget>,
    settings: &Settings,
) -> bool {
    treatment.keep_last_replica
        && treatment.then == Then::Evict
        && pod.is_ready()
        && pod.is_controlled_by("ReplicaSet")
        && !pod.is_own(&settings.namespace)
        && budgets.all(|budget| budget.desired_healthy == 0)
}

/// Whether the pod serves cluster DNS, so that it is not evicted together with another one.
pub(in crate::drain) fn is_dns(pod: &Pod, treatment: &Treatment, settings: &Settings) -> bool {
    treatment.keep_last_replica && pod.serves_dns(&settings.coredns.namespace)
}

/// The namespaces that the guard needs for these pods. They can repeat.
pub fn guarded_namespaces<'a>(
    pods: impl Iterator<Item = &'a Pod>,
    facts: &'a Facts,
    settings: &'a Settings,
) -> impl Iterator<Item = &'a String> {
    let guarded = pods.filter(|pod| {
        let budgets = facts.pod_disruption_budgets.valid().filter(|budget| budget.covers(&pod.metadata));
        is_candidate(pod, &Treatment::for_pod(pod, &settings.drain), budgets, settings)
    });
    guarded.map(|pod| &pod.metadata.namespace)
}
