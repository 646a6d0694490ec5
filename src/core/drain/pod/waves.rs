//! The order in which pods are evicted.
//!
//! Pods leave in *waves*. A wave starts when the previous one is empty or waits only for budgets, surges and databases.
//! The `order` of a rule takes precedence, except for maint's own pod.
//!
//! 1. Ordinary pods, lower priorities first.
//! 2. Databases (CloudNativePG, Strimzi, Zalando).
//! 3. System-critical pods, such as DNS.
//! 4. Pinned pods, which no other node admits, in the same three groups. They stay down until the node returns.
//! 5. Storage (Longhorn instance managers, Ceph OSDs), which the earlier pods still use. An instance manager stays
//!    while its volumes are not healthy elsewhere.
//! 6. maint's own pod, after all others are gone. Without `[run] allow_self` it is a standby, and leaves just before
//!    any pinned pods.
//!
//! A pinned pod is not postponed on a single node, if it returns at once, or if a pod that moves needs its
//! `ReadWriteOnce` volume. A pod that only lacks room on the other nodes does not count as pinned.

use std::cmp::Ordering;

use serde::Serialize;

use super::operator::Operator;
use super::rules::Treatment;
use crate::facts::{Pod, cnpg};

crate::api::names! {
    /// A wave of a drain. The next wave starts when the previous one is empty or waits only for budgets, surges and
    /// databases.
    /// Pinned pods and storage also wait for those.
    WaveKind, "wave", {
        /// All pods that belong to no other wave. Lower priorities are evicted first.
        Ordinary = "ordinary",
        /// Database pods, whose operator moves the primary first.
        Database = "database",
        /// CloudNativePG's operator, which its databases need until they have left.
        DatabaseOperator = "database-operator",
        /// Priority class `system-cluster-critical` or `system-node-critical`: DNS, network helpers.
        Critical = "critical",
        /// Node-local storage such as Longhorn instance managers and Ceph OSDs, which pods of earlier waves still write
        /// to.
        Storage = "storage",
        /// maint's own pod. It is last, except that a standby precedes the pinned pods.
        Own = "own",
    }
}

/// The lowest priority of a system-critical pod (`SystemCriticalPriority` in Kubernetes).
const SYSTEM_CRITICAL: i64 = 2_000_000_000;

/// A position in the eviction order. Waves are sorted by `last`, `order`, `kind` and `depth`, except that the pinned
/// waves of an order come just before its storage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Wave {
    /// Whether this is maint's own pod.
    #[serde(skip)]
    pub(crate) own: bool,
    /// Whether it starts only when no other pod is left.
    #[serde(skip)]
    pub(crate) last: bool,
    /// The `order` of the rule that selects the pod.
    pub order: i32,
    /// The kind of pods in the wave.
    pub kind: WaveKind,
    /// 1 for the pods that serve volumes to those of this order and kind, 2 for their servers, and so on.
    #[serde(skip_serializing_if = "is_zero")]
    pub depth: usize,
    /// Whether the pods stay down until the node returns, or must follow such pods.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub pinned: bool,
}

impl Ord for Wave {
    fn cmp(&self, other: &Self) -> Ordering {
        let key = |wave: &Self| (wave.last, wave.order, wave.is_late(), wave.kind, wave.depth, wave.pinned);
        key(self).cmp(&key(other))
    }
}

impl PartialOrd for Wave {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_zero(depth: &usize) -> bool {
    *depth == 0
}

impl Wave {
    /// The wave of a pod.
    pub fn for_pod(pod: &Pod, treatment: &Treatment, own_namespace: &str) -> Self {
        let own = pod.is_own(own_namespace);
        let kind = if own { WaveKind::Own } else { kind_of(pod) };
        Self { own, last: own, order: treatment.order, kind, depth: 0, pinned: false }
    }

    /// Whether it follows the pods that can move, because its eviction makes sense only if the node then goes down.
    pub fn is_late(self) -> bool {
        self.pinned || self.last || self.kind == WaveKind::Storage
    }
}

impl std::fmt::Display for Wave {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.depth > 0 {
            f.write_str("volume servers after ")?;
        }
        if self.pinned && self.kind != WaveKind::DatabaseOperator {
            f.write_str("pinned ")?;
        }
        match self.order {
            0 => write!(f, "{}", self.kind),
            order => write!(f, "{} (order {order})", self.kind),
        }
    }
}

fn kind_of(pod: &Pod) -> WaveKind {
    let storage = pod.metadata.labels.get("longhorn.io/component").is_some_and(|value| value == "instance-manager")
        || pod.is_controlled_by("InstanceManager")
        || Operator::is_osd(pod);
    if storage {
        return WaveKind::Storage;
    }
    if matches!(Operator::of_pod(pod), Some(Operator::CloudNativePg | Operator::Strimzi | Operator::Zalando)) {
        return WaveKind::Database;
    }
    if pod.has_system_priority_class() || pod.priority >= SYSTEM_CRITICAL {
        WaveKind::Critical
    } else if cnpg::is_operator(&pod.metadata) {
        WaveKind::DatabaseOperator
    } else {
        WaveKind::Ordinary
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::drain::testing::{pod, settings};

    #[test]
    fn pods_go_in_the_order_of_their_waves() {
        let settings = settings(
            "[[drain.rules]]\nname = \"last\"\npods = \"app=portworx\"\norder = 100\n[[drain.rules]]\nname = \"first\"\npods = \"app=batch\"\norder = -1\n[[drain.rules]]\nname = \"own\"\nnamespaces = [\"maint\"]\norder = -9\n",
        );
        let labelled = |name: &str, labels: serde_json::Value| pod(name, json!({"metadata": {"labels": labels}}));
        let pods = [
            pod("maint-0", json!({"metadata": {"namespace": "maint", "labels": {"app.kubernetes.io/name": "maint"}}})),
            labelled("portworx", json!({"app": "portworx"})),
            labelled("instance-manager", json!({"longhorn.io/component": "instance-manager"})),
            labelled("osd", json!({"app": "rook-ceph-osd", "ceph_daemon_id": "1"})),
            pod(
                "coredns",
                json!({"spec": {"priorityClassName": "system-cluster-critical", "priority": 2_000_000_000}}),
            ),
            labelled("cnpg", json!({"app.kubernetes.io/name": "cloudnative-pg"})),
            labelled("db", json!({"cnpg.io/cluster": "db"})),
            labelled("kafka", json!({"strimzi.io/cluster": "k"})),
            pod("web", json!({"spec": {"priority": 1000}})),
            labelled("batch", json!({"app": "batch"})),
        ];
        let mut waves: Vec<(Wave, &str)> = pods
            .iter()
            .map(|pod| {
                (Wave::for_pod(pod, &Treatment::for_pod(pod, &settings.drain), "maint"), pod.metadata.name.as_str())
            })
            .collect();
        waves.sort();
        let actual: Vec<String> = waves.iter().map(|(wave, name)| format!("{name}: {wave}")).collect();
        let expected = [
            "batch: ordinary (order -1)",
            "web: ordinary",
            "db: database",
            "kafka: database",
            "cnpg: database-operator",
            "coredns: critical",
            "instance-manager: storage",
            "osd: storage",
            "portworx: ordinary (order 100)",
            "maint-0: own (order -9)",
        ];
        assert_eq!(actual, expected);
    }
}
