//! Asks the API server whether it would admit the replacements of the pods. A quota, a policy or a missing PriorityClass can
//! be newer than a pod, which would survive a plain power cycle all the same.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::plan::Plan;
use super::warnings::{Warning, name_of};
use crate::api::Denial;
use crate::facts::Pod;
use crate::text::{count, excerpt_of_start};

/// The most workloads that are tried.
const MAX_WORKLOADS: usize = 200;
/// The fields that the scheduler and the API server set, and that a new pod may not have.
const ASSIGNED: [&str; 5] = ["nodeName", "priority", "preemptionPolicy", "overhead", "ephemeralContainers"];

/// What the dry run of one replacement has shown.
#[derive(Debug)]
pub enum Trial {
    /// The plan has nothing to add about it.
    Passed,
    /// The API server refuses it.
    Refused(Warning),
    /// The dry run could not be made.
    Unknown,
}

/// One pod of each workload that the plan stops.
fn workloads<'a>(plan: &Plan<'a>) -> Vec<&'a Pod> {
    let mut seen = BTreeSet::new();
    plan.pods().filter(|pod| pod.is_recreated() && seen.insert(pod.workload_name())).collect()
}

/// The pods whose replacements are tried.
pub fn samples<'a>(plan: &Plan<'a>) -> Vec<&'a Pod> {
    workloads(plan).into_iter().take(MAX_WORKLOADS).collect()
}

/// What the dry runs have shown about all workloads of a plan.
#[derive(Debug, Clone, Default)]
pub struct Replacements {
    /// One warning for each workload whose replacement is refused.
    pub refused: Vec<Warning>,
    /// The number of workloads without a result.
    pub unknown: usize,
}

impl Replacements {
    /// Collects the trials that have ended. The other workloads of the plan are unknown.
    pub fn from_trials(plan: &Plan<'_>, trials: Vec<Trial>) -> Self {
        let known = trials.iter().filter(|trial| !matches!(trial, Trial::Unknown)).count();
        let mut refused: Vec<Warning> = trials
            .into_iter()
            .filter_map(|trial| if let Trial::Refused(warning) = trial { Some(warning) } else { None })
            .collect();
        refused.sort_by_key(ToString::to_string);

        Self { refused, unknown: workloads(plan).len().saturating_sub(known) }
    }

    /// The sentence about the workloads without a result, if there are any.
    pub fn doubt(&self) -> Option<String> {
        let workloads = count(self.unknown, "workload");
        (self.unknown > 0).then(|| format!("it is unknown whether the API server admits new pods of {workloads}"))
    }

    /// The warnings for a shutdown.
    pub fn into_warnings(self) -> Vec<Warning> {
        let doubt = self.doubt().map(Warning::new);
        self.refused.into_iter().chain(doubt).collect()
    }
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

/// Interprets the message with which the API server has rejected that dry run.
pub fn rejected(pod: &Pod, message: &str) -> Trial {
    let cause = match Denial::classify(message) {
        None | Some(Denial::MayNotCreate | Denial::MayNotImpersonate) => return Trial::Unknown,
        // These say nothing new: the pod itself still uses the quota, or the plan has its own warning.
        Some(Denial::Quota | Denial::PodSecurity | Denial::WebhookFailed { lacks_endpoints: true }) => {
            return Trial::Passed;
        }
        // A webhook's own text can contain what usually precedes the cause.
        Some(Denial::Webhook) => message,
        Some(_) => Denial::cause(message),
    };

    // A denial names its policy first.
    let (name, cause) = (name_of(pod), excerpt_of_start(cause));
    Trial::Refused(Warning::new(format!(
        "{name} may not start again, because the API server refuses a copy of its pod: {cause}"
    )))
}
