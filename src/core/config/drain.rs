//! `[drain]`: rules that change how selected pods are drained.

mod selector;

use serde::{Deserialize, Serialize};

use crate::api::{GateId, Policy};

pub use selector::PodSelection;

/// How nodes are drained.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct DrainSettings {
    /// Steers replacement pods away from the nodes that still wait for their reboot, and lets pods affect the order.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub steer: bool,
    /// Before the cordon, pulls the images of the pods that will be down onto the nodes that can receive them.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub pre_pull: bool,
    /// The first rule that selects a pod applies.
    pub rules: Vec<DrainRule>,
}

/// One `[[drain.rules]]` entry: a selection of pods and how to drain them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DrainRule {
    /// The rule's kebab-case name, shown by `maint plan` and in reports.
    pub name: String,
    /// Namespaces of the pods. Empty means all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub namespaces: Vec<String>,
    /// Label selector in `kubectl -l` syntax. Empty means all.
    #[serde(default)]
    pub pods: PodSelection,
    /// Whether the pods are evicted, skipped or waited for. If it is not set, they are evicted unless a move harms them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub then: Option<Then>,
    /// Lower values are evicted first. Pods without a rule have order 0. maint's own pod is always last.
    #[serde(default)]
    pub order: i32,
    /// Overrides the pods' termination grace period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grace_seconds: Option<i64>,
    /// Also evicts pods without a controller, and evicts StatefulSet pods without waiting for the previous one to be
    /// Ready. PodDisruptionBudgets still apply.
    #[serde(default)]
    pub force: bool,
    /// Keeps a workload's last Ready pod until a replacement is Ready, and evicts DNS pods one at a time.
    #[serde(default = "enabled")]
    pub keep_last_replica: bool,
    /// Starts the replacement of a Deployment's only pod on another node before the pod is evicted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub surge: bool,
}

impl super::Settings {
    /// The settings for the JSON output, in which every drain rule has a `then`.
    #[must_use]
    pub fn with_effective_rules(&self) -> Self {
        let mut settings = self.clone();
        for rule in &mut settings.drain.rules {
            rule.then.get_or_insert(Then::Evict);
        }
        settings
    }

    /// Whether requests pull images before their cordon. Gate `workloads` judges the results.
    pub fn pre_pulls(&self) -> bool {
        self.drain.pre_pull && self.gates.get(&GateId::Workloads) != Some(&Policy::Off)
    }
}

impl DrainSettings {
    /// Whether any rule sets `surge`.
    pub fn has_surge(&self) -> bool {
        self.rules.iter().any(|rule| rule.surge)
    }

    /// Appends the rule that the chart's `surge.enabled` appends: `surge` for every pod that no other rule selects.
    pub fn enable_surge(&mut self) {
        self.rules.push(DrainRule {
            name: "surge-all".to_owned(),
            namespaces: Vec::new(),
            pods: PodSelection::default(),
            then: None,
            order: 0,
            grace_seconds: None,
            force: false,
            keep_last_replica: true,
            surge: true,
        });
    }
}

const fn enabled() -> bool {
    true
}

crate::api::names! {
    /// What a rule does with its pods.
    Then, "treatment", {
        /// Evict the pods.
        Evict = "evict",
        /// Leave the pods running. The node still counts as drained.
        Skip = "skip",
        /// Wait for the pods to finish, up to the drain deadline.
        WaitForCompletion = "wait-for-completion",
    }
}
