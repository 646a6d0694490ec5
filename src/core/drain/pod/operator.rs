//! Operators that create PodDisruptionBudgets for their pods and relax them after moving the pod's work elsewhere.
//!
//! The drain waits for such a budget instead of treating it as permanent.

use crate::api::GateId;
use crate::api::meta::selector::LabelSelector;
use crate::facts::{OwnerReference, Pod, PodDisruptionBudget};

crate::api::names! {
    /// An operator that relaxes its budgets automatically.
    Operator, "operator", {
        /// CloudNativePG: moves the primary when the node is cordoned.
        CloudNativePg = "CloudNativePG",
        /// Longhorn: removes an instance manager's budget when no volume needs it.
        Longhorn = "Longhorn",
        /// KubeVirt: migrates the virtual machine, after which its pod terminates.
        KubeVirt = "KubeVirt",
        /// Rook: allows disruptions in one Ceph failure domain at a time.
        Rook = "Rook",
        /// Strimzi: its drain cleaner moves Kafka's pods.
        Strimzi = "Strimzi",
        /// Zalando's Postgres operator: switches over when the leader's node is cordoned.
        Zalando = "Zalando",
    }
}

/// How an operator is recognized, and what checks that it lets its pods go.
struct Description {
    /// The API groups of its owner kinds.
    groups: &'static [&'static str],
    /// The prefixes of its labels.
    label_prefixes: &'static [&'static str],
    /// Its budgets that allow no disruptions in a healthy cluster, if a gate of its own judges them.
    closed_budget: Option<ClosedBudget>,
    /// What must run for it to relax a budget, unless its own gate checks that.
    controllers: &'static [Controller],
    /// The namespace that its manifests use, if they name one.
    namespace: Option<&'static str>,
}

/// A budget that allows no disruptions by design.
struct ClosedBudget {
    /// A label in its selector.
    label: &'static str,
    /// The value of that label. `None` matches any.
    value: Option<&'static str>,
    /// The gate that judges whether its pods can leave.
    gate: GateId,
}

impl ClosedBudget {
    fn matches(&self, selector: &LabelSelector) -> bool {
        selector.match_labels.get(self.label).is_some_and(|found| self.value.is_none_or(|value| found == value))
    }
}

/// A component that must run for an operator to relax its budget.
pub(crate) struct Controller {
    pub name: &'static str,
    /// A label of its pods, besides the usual ones with its name.
    label: Option<(&'static str, &'static str)>,
}

impl Controller {
    /// One whose pods have only the usual labels.
    pub const fn named(name: &'static str) -> Self {
        Self { name, label: None }
    }

    /// Each of these labels identifies its pods.
    pub fn labels(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        ["app", "name", "app.kubernetes.io/name"].map(|key| (key, self.name)).into_iter().chain(self.label)
    }

    /// The pod's name also counts, because a chart can override its labels.
    pub fn runs_in(&self, pod: &Pod) -> bool {
        let has_name = pod.deployment().is_some_and(|name| name.ends_with(self.name));
        has_name || self.labels().any(|(key, value)| pod.metadata.labels.get(key).is_some_and(|found| found == value))
    }
}

impl Operator {
    const fn description(self) -> Description {
        match self {
            Self::CloudNativePg => Description {
                groups: &["postgresql.cnpg.io"],
                label_prefixes: &["cnpg.io/"],
                closed_budget: Some(ClosedBudget {
                    label: "cnpg.io/instanceRole",
                    value: Some("primary"),
                    gate: GateId::Databases,
                }),
                controllers: &[],
                namespace: Some("cnpg-system"),
            },
            Self::Longhorn => Description {
                groups: &["longhorn.io"],
                label_prefixes: &["longhorn.io/"],
                closed_budget: Some(ClosedBudget {
                    label: "longhorn.io/component",
                    value: Some("instance-manager"),
                    gate: GateId::LonghornSystem,
                }),
                controllers: &[],
                namespace: Some("longhorn-system"),
            },
            Self::KubeVirt => Description {
                groups: &["kubevirt.io"],
                label_prefixes: &["kubevirt.io"],
                closed_budget: Some(ClosedBudget {
                    label: "kubevirt.io/created-by",
                    value: None,
                    gate: GateId::VirtualMachines,
                }),
                controllers: &[Controller { name: "virt-controller", label: Some(("kubevirt.io", "virt-controller")) }],
                namespace: Some("kubevirt"),
            },
            Self::Rook => Description {
                groups: &["ceph.rook.io"],
                label_prefixes: &["rook.io/", "ceph_daemon_id", "rook_cluster"],
                closed_budget: None,
                controllers: &[Controller { name: "rook-ceph-operator", label: None }],
                namespace: Some("rook-ceph"),
            },
            Self::Strimzi => Description {
                groups: &["kafka.strimzi.io", "core.strimzi.io"],
                label_prefixes: &["strimzi.io/"],
                closed_budget: None,
                controllers: &[
                    Controller { name: "strimzi-drain-cleaner", label: None },
                    Controller {
                        name: "strimzi-cluster-operator",
                        label: Some(("strimzi.io/kind", "cluster-operator")),
                    },
                ],
                namespace: None,
            },
            Self::Zalando => Description {
                groups: &["acid.zalan.do"],
                label_prefixes: &["spilo-role"],
                closed_budget: None,
                controllers: &[Controller { name: "postgres-operator", label: None }],
                namespace: None,
            },
        }
    }

    /// What must run for the operator to relax a budget. It is empty if the operator's own gate checks that.
    pub(crate) const fn controllers(self) -> &'static [Controller] {
        self.description().controllers
    }

    /// The namespace that the operator's manifests use, if they name one.
    pub const fn usual_namespace(self) -> Option<&'static str> {
        self.description().namespace
    }

    /// The gate that judges a budget with this selector, if it is an operator's that allows no disruptions by design.
    pub(in crate::drain) fn gate_of_closed_budget(selector: &LabelSelector) -> Option<GateId> {
        let mut budgets = Self::ALL.iter().filter_map(|operator| operator.description().closed_budget);
        budgets.find(|budget| budget.matches(selector)).map(|budget| budget.gate)
    }

    fn matches<'k>(self, owners: &[&OwnerReference], mut keys: impl Iterator<Item = &'k String>) -> bool {
        let Description { groups, label_prefixes, .. } = self.description();
        owners.iter().any(|owner| groups.contains(&owner.group()))
            || keys.any(|key| label_prefixes.iter().any(|prefix| key.starts_with(prefix)))
    }

    /// Identifies a budget's operator by its owners, labels or selector. Longhorn's budgets have no owner.
    pub fn of_budget(budget: &PodDisruptionBudget) -> Option<Self> {
        let owners: Vec<&OwnerReference> = budget.owners.iter().collect();
        let selected = budget.selector.iter().flat_map(|selector| {
            selector.match_labels.keys().chain(selector.expressions.iter().map(|(key, _, _)| key))
        });
        let keys: Vec<&String> = budget.metadata.labels.keys().chain(selected).collect();
        Self::ALL.iter().copied().find(|operator| operator.matches(&owners, keys.iter().copied()))
    }

    /// Identifies a pod's operator.
    pub fn of_pod(pod: &Pod) -> Option<Self> {
        let owners: Vec<&OwnerReference> = pod.controller.iter().collect();
        Self::ALL.iter().copied().find(|operator| operator.matches(&owners, pod.metadata.labels.keys()))
    }

    /// Whether the operator relaxes a budget over these pods that allows no eviction.
    pub(in crate::drain) fn relaxes<'p>(
        self,
        budget: &PodDisruptionBudget,
        mut pods: impl Iterator<Item = &'p Pod>,
    ) -> bool {
        match self {
            Self::Rook => pods.any(Self::is_osd),
            // A switchover moves one pod out of the budget. It does not help with a user's budget over all instances.
            Self::CloudNativePg => budget.expected_pods <= 1 || !budget.owners.is_empty(),
            Self::Zalando => budget.expected_pods <= 1,
            Self::Longhorn | Self::KubeVirt | Self::Strimzi => true,
        }
    }

    /// Whether the operator starts to move a pod only when its admission webhook sees an eviction. Webhooks run before
    /// the budget is checked (KubeVirt's `docs/handling-eviction-requests.md`, Drain Cleaner's `ValidatingWebhook`).
    pub(in crate::drain) const fn moves_on_eviction(self) -> bool {
        matches!(self, Self::KubeVirt | Self::Strimzi)
    }

    /// Whether the pod is a Ceph OSD that Rook runs.
    #[must_use]
    pub fn is_osd(pod: &Pod) -> bool {
        pod.metadata.labels.get("app").is_some_and(|app| app == "rook-ceph-osd")
    }

    /// Says that the operator relaxes its budget. For Longhorn that depends on the volumes, which its gates judge.
    pub(in crate::drain) fn relaxation(self) -> String {
        match self {
            Self::Longhorn => "Longhorn removes it once no volume needs this node".to_owned(),
            other => format!("{other} relaxes it automatically"),
        }
    }

    /// Returns what to do if the operator does not relax its budget.
    pub const fn advice(self) -> &'static str {
        match self {
            Self::CloudNativePg => "a switchover needs another instance that can take over; gate databases checks that",
            Self::Longhorn => "if a volume's last replica is here, see Longhorn's node-drain-policy setting",
            Self::KubeVirt => "KubeVirt migrates the virtual machine first; stop it if it cannot live-migrate",
            Self::Rook => "Rook allows disruptions in one failure domain at a time; Ceph must be healthy in the others",
            Self::Strimzi => {
                "Strimzi's Drain Cleaner has the operator restart the pod; without it, set maxUnavailable: 1"
            }
            Self::Zalando => {
                "the operator switches over after the cordon, unless the node has its node_readiness_label or the \
                 cluster is outside its maintenanceWindows"
            }
        }
    }
}

/// The CloudNativePG cluster of a pod.
pub(in crate::drain) fn database_cluster(pod: &Pod) -> Option<String> {
    let name = crate::facts::cnpg::cluster_of(pod)?;
    Some(format!("{}/{name}", pod.metadata.namespace))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::drain::testing::budget;
    use serde_json::json;

    #[test]
    fn identifies_operators_by_owners_labels_and_selectors() {
        let owner = |version: &str, kind: &str| json!([{"apiVersion": version, "kind": kind, "name": "x", "uid": "u", "controller": true}]);
        let rows = [
            (
                "CloudNativePG by owner",
                json!({"ownerReferences": owner("postgresql.cnpg.io/v1", "Cluster")}),
                json!({"app": "db"}),
                Some(Operator::CloudNativePg),
            ),
            ("CloudNativePG by selector", json!({}), json!({"cnpg.io/cluster": "db"}), Some(Operator::CloudNativePg)),
            (
                "Longhorn has no owner",
                json!({}),
                json!({"longhorn.io/component": "instance-manager"}),
                Some(Operator::Longhorn),
            ),
            (
                "KubeVirt",
                json!({"ownerReferences": owner("kubevirt.io/v1", "VirtualMachineInstance")}),
                json!({"x": "y"}),
                Some(Operator::KubeVirt),
            ),
            (
                "Rook",
                json!({"ownerReferences": owner("ceph.rook.io/v1", "CephCluster")}),
                json!({"app": "rook-ceph-osd"}),
                Some(Operator::Rook),
            ),
            ("Strimzi", json!({"labels": {"strimzi.io/cluster": "k"}}), json!({"x": "y"}), Some(Operator::Strimzi)),
            ("no operator", json!({"labels": {"app.kubernetes.io/managed-by": "Helm"}}), json!({"app": "web"}), None),
        ];
        for (row, metadata, labels, expected) in rows {
            let found = budget("web", json!({"metadata": metadata, "spec": {"selector": {"matchLabels": labels}}}));
            assert_eq!(Operator::of_budget(&found), expected, "{row}");
        }
    }
}
