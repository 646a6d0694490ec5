//! PodDisruptionBudgets in all namespaces. They limit a drain and can protect the minimum number of CoreDNS replicas.

use super::source::{Namespaces, Source, SourceSpec};
use super::{Condition, Fields, Malformed, Manager, Metadata, OwnerReference};
use crate::api::SourceId;
use crate::api::meta::selector::LabelSelector;

/// A PodDisruptionBudget.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodDisruptionBudget {
    /// Name, namespace, generation.
    pub metadata: Metadata,
    /// `metadata.ownerReferences`, which identify a budget's operator.
    pub owners: Vec<OwnerReference>,
    /// What applies it.
    pub manager: Option<Box<Manager>>,
    /// `spec.selector`; none selects nothing (policy/v1).
    pub selector: Option<LabelSelector>,
    /// `spec.minAvailable`, a number or a percentage.
    pub min_available: Option<String>,
    /// `spec.maxUnavailable`, a number or a percentage.
    pub max_unavailable: Option<String>,
    /// `spec.unhealthyPodEvictionPolicy`
    pub unhealthy_policy: UnhealthyPolicy,
    /// `status.disruptionsAllowed`
    pub disruptions_allowed: i64,
    /// `status.currentHealthy`
    pub current_healthy: i64,
    /// `status.desiredHealthy`
    pub desired_healthy: i64,
    /// `status.expectedPods`
    pub expected_pods: i64,
    /// `status.observedGeneration`
    pub observed_generation: Option<i64>,
    /// Names in `status.disruptedPods`: pods that were evicted but not yet observed terminating.
    pub disrupted_pods: Vec<String>,
    /// `status.conditions`
    pub conditions: Vec<Condition>,
}

/// `spec.unhealthyPodEvictionPolicy`: whether a running pod that is not Ready can be evicted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UnhealthyPolicy {
    /// Only if the budget has enough healthy pods. This is the default.
    IfHealthyBudget,
    /// Always.
    AlwaysAllow,
    /// A value unknown to this version. The API documentation says not to evict unhealthy pods in that case.
    Unknown(String),
}

impl PodDisruptionBudget {
    /// Whether its selector matches a pod of this namespace with these labels.
    pub fn covers(&self, pod: &Metadata) -> bool {
        self.metadata.namespace == pod.namespace
            && self.selector.as_ref().is_some_and(|selector| selector.matches(&pod.labels))
    }

    /// Whether the budget requires all of its pods to be healthy.
    #[must_use]
    pub const fn requires_all(&self) -> bool {
        self.expected_pods > 0 && self.desired_healthy >= self.expected_pods
    }

    /// Whether the spec forbids every eviction, however many pods there are.
    pub fn forbids_evictions(&self) -> bool {
        self.max_unavailable.as_deref().is_some_and(|most| most.trim_end_matches('%').parse::<i64>() == Ok(0))
            || self.min_available.as_deref() == Some("100%")
    }

    /// Whether `status.expectedPods` is the sum of the replicas of the pods' controllers. It leaves out a pod without one
    /// (`getExpectedScale` in Kubernetes' `disruption.go`).
    pub fn counts_replicas(&self) -> bool {
        self.max_unavailable.is_some() || self.min_available.as_ref().is_some_and(|least| least.ends_with('%'))
    }

    /// Whether `status.expectedPods` may include pods that never become healthy. With an integer `minAvailable`, it
    /// counts all selected pods, even finished ones (`getExpectedPodCount` in Kubernetes' `disruption.go`).
    #[must_use]
    pub fn may_be_inflated(&self) -> bool {
        let is_integer = self.min_available.as_ref().is_some_and(|least| !least.ends_with('%'));
        is_integer && !self.requires_all() && self.current_healthy < self.expected_pods
    }

    /// Whether the status reflects the current spec. Until it does, the API server refuses evictions with "still being
    /// processed".
    pub fn is_observed(&self) -> bool {
        match (self.metadata.generation, self.observed_generation) {
            (Some(generation), Some(observed)) => observed >= generation,
            _ => false,
        }
    }

    /// Whether a [`Self::sync_failure`] applies to the current spec.
    ///
    /// A failing controller does not update `status.observedGeneration` (`failSafe` in Kubernetes' `disruption.go`), so
    /// a budget that never synced has none. The failure is then current only if the spec was never changed.
    pub fn is_failure_current(&self) -> bool {
        self.is_observed() || self.metadata.generation == Some(1)
    }

    /// Returns why the controller cannot compute the budget (`DisruptionAllowed` is False with reason `SyncFailed`).
    ///
    /// Such a budget allows no eviction, and the message "needs 1 healthy pods and has 1 currently" is misleading
    /// (kubernetes/kubernetes#106286).
    pub fn sync_failure(&self) -> Option<&str> {
        let condition = self.conditions.iter().find(|one| one.is_false_because("DisruptionAllowed", "SyncFailed"))?;
        Some(condition.message.as_str())
    }
}

impl Source for PodDisruptionBudget {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::PodDisruptionBudgets,
        group: "policy",
        version: "v1",
        kind: "PodDisruptionBudget",
        resource: "poddisruptionbudgets",
        namespaces: Namespaces::All,
        label_selector: None,
        max_age_seconds: 30,
        built_in: true,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let (spec, status) = (root.object("spec")?, root.object("status")?);
        let selector = spec.optional_object("selector")?;
        Ok(Self {
            manager: Manager::decode(root)?,
            metadata: Metadata::decode(root)?,
            owners: OwnerReference::list(&root.object("metadata")?)?,
            selector: selector.as_ref().map(LabelSelector::decode).transpose()?,
            min_available: spec.optional_int_or_string("minAvailable")?,
            max_unavailable: spec.optional_int_or_string("maxUnavailable")?,
            unhealthy_policy: match spec.optional_str("unhealthyPodEvictionPolicy")? {
                // Unset means IfHealthyBudget (KEP-3017).
                None | Some("" | "IfHealthyBudget") => UnhealthyPolicy::IfHealthyBudget,
                Some("AlwaysAllow") => UnhealthyPolicy::AlwaysAllow,
                Some(other) => UnhealthyPolicy::Unknown(other.to_owned()),
            },
            disruptions_allowed: status.int32("disruptionsAllowed")?,
            current_healthy: status.int32("currentHealthy")?,
            desired_healthy: status.int32("desiredHealthy")?,
            expected_pods: status.int32("expectedPods")?,
            observed_generation: status.optional_i64("observedGeneration")?,
            disrupted_pods: status.string_map("disruptedPods")?.into_keys().collect(),
            conditions: Condition::list(&status)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::facts::Item;

    fn budget(spec: Value) -> PodDisruptionBudget {
        let document = json!({
            "metadata": {"name": "web", "namespace": "shop", "generation": 3},
            "spec": spec,
            "status": {"disruptionsAllowed": 0, "currentHealthy": 1, "desiredHealthy": 1, "expectedPods": 1,
                "observedGeneration": 3, "disruptedPods": {"web-1": "2026-11-30T01:00:00Z"},
                "conditions": [{"type": "DisruptionAllowed", "status": "False", "reason": "SyncFailed",
                    "message": "foos.example.com does not implement the scale subresource"}]},
        });
        match PodDisruptionBudget::item(&document) {
            Item::Valid(budget) => budget,
            Item::Malformed(malformed) => panic!("{malformed}"),
        }
    }

    #[test]
    fn null_selector_matches_nothing_and_empty_matches_all() {
        let labels = json!({"app": "web", "tier": "front"});
        let rows = [
            ("null", json!({"selector": null}), false),
            ("none", json!({}), false),
            ("empty", json!({"selector": {}}), true),
            ("labels", json!({"selector": {"matchLabels": {"app": "web"}}}), true),
            ("other labels", json!({"selector": {"matchLabels": {"app": "db"}}}), false),
            (
                "In",
                json!({"selector": {"matchExpressions": [{"key": "app", "operator": "In", "values": ["web"]}]}}),
                true,
            ),
            (
                "NotIn",
                json!({"selector": {"matchExpressions": [{"key": "app", "operator": "NotIn", "values": ["web"]}]}}),
                false,
            ),
            (
                "NotIn, no such label",
                json!({"selector": {"matchExpressions": [{"key": "x", "operator": "NotIn", "values": ["web"]}]}}),
                true,
            ),
            ("Exists", json!({"selector": {"matchExpressions": [{"key": "tier", "operator": "Exists"}]}}), true),
            (
                "DoesNotExist",
                json!({"selector": {"matchExpressions": [{"key": "tier", "operator": "DoesNotExist"}]}}),
                false,
            ),
            (
                "both must hold",
                json!({"selector": {"matchLabels": {"app": "web"}, "matchExpressions": [{"key": "tier", "operator": "In", "values": ["back"]}]}}),
                false,
            ),
        ];
        for (row, spec, expected) in rows {
            let budget = budget(spec);
            let pod = |namespace: &str| Metadata {
                namespace: namespace.to_owned(),
                labels: serde_json::from_value::<std::collections::BTreeMap<_, _>>(labels.clone())
                    .expect("labels")
                    .into(),
                ..Metadata::default()
            };
            assert_eq!(budget.covers(&pod("shop")), expected, "{row}");
            assert!(!budget.covers(&pod("other")), "{row}: another namespace");
        }
    }

    #[test]
    fn decodes_the_fields_that_a_drain_needs() {
        let found = budget(json!({"minAvailable": "50%", "maxUnavailable": 1, "unhealthyPodEvictionPolicy": "Later"}));
        assert_eq!(found.min_available.as_deref(), Some("50%"));
        assert_eq!(found.max_unavailable.as_deref(), Some("1"));
        assert_eq!(found.unhealthy_policy, UnhealthyPolicy::Unknown("Later".to_owned()));
        assert_eq!(found.disrupted_pods, ["web-1"]);
        assert_eq!(found.sync_failure(), Some("foos.example.com does not implement the scale subresource"));
        assert!(found.is_observed());
        let stale = PodDisruptionBudget { observed_generation: Some(2), ..found.clone() };
        let never = PodDisruptionBudget { observed_generation: None, ..found };
        assert!(!stale.is_observed() && !never.is_observed());
        assert!(!stale.is_failure_current() && !never.is_failure_current(), "the failure may be that of another spec");
        let first = Metadata { generation: Some(1), ..never.metadata.clone() };
        let first = PodDisruptionBudget { metadata: first, ..never };
        assert!(!first.is_observed() && first.is_failure_current(), "there was no other spec");
    }
}
