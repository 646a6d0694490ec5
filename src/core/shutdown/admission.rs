//! Asks the API server whether it would admit the replacements of the pods. A quota, a policy or a missing PriorityClass can
//! be newer than a pod, which would survive a plain power cycle all the same.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::plan::Plan;
use super::warnings::{Warning, name_of};
use crate::facts::Pod;
use crate::text::excerpt;

/// The most workloads that are tried.
const MAX_WORKLOADS: usize = 200;
/// The fields that the scheduler and the API server set, and that a new pod may not have.
const ASSIGNED: [&str; 5] = ["nodeName", "priority", "preemptionPolicy", "overhead", "ephemeralContainers"];
/// Parts of the message of a denial by admission.
const DENIED: [&str; 4] = ["is forbidden: ", "denied the request", "denied request", "failed calling webhook"];
/// Parts of those messages that say nothing new about the replacement: the caller lacks a permission, the pod itself still
/// uses the quota, or the plan has its own warning.
const IRRELEVANT: [&str; 4] = ["cannot create resource", "exceeded quota", "PodSecurity", "no endpoints available"];

/// One pod of each workload that the plan stops.
pub fn samples<'a>(plan: &Plan<'a>) -> Vec<&'a Pod> {
    let mut seen = BTreeSet::new();
    plan.pods().filter(|pod| pod.is_recreated() && seen.insert(pod.workload_name())).take(MAX_WORKLOADS).collect()
}

/// The object for a dry run, from a pod as the API server has it.
pub fn replacement(pod: &Value) -> Value {
    let (metadata, mut spec) = (&pod["metadata"], pod["spec"].clone());
    if let Some(fields) = spec.as_object_mut() {
        fields.retain(|name, _| !ASSIGNED.contains(&name.as_str()));
    }

    let prefix = format!("{}-", metadata["name"].as_str().unwrap_or_default());
    let metadata = json!({"generateName": metadata.get("generateName").unwrap_or(&json!(prefix)),
        "labels": metadata["labels"], "annotations": metadata["annotations"], "ownerReferences": metadata["ownerReferences"]});
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
}

/// The warning for the message with which the API server has rejected that dry run, if it calls for one.
pub fn warning(pod: &Pod, message: &str) -> Option<Warning> {
    let has_any = |parts: &[&str]| parts.iter().any(|part| message.contains(part));
    let cause = message.split_once("is forbidden: ").map_or(message, |(_, cause)| cause);
    (has_any(&DENIED) && !has_any(&IRRELEVANT)).then(|| {
        let (name, cause) = (name_of(pod), excerpt(cause));
        Warning::new(format!("{name} may not start again, because the API server refuses a copy of its pod: {cause}"))
    })
}
