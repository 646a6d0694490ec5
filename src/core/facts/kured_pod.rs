//! kured's pods on all nodes. maint reads flags from the running pods, which can differ from the template.
//!
//! No single selector matches every installation: kured's manifest uses `name=kured`, its chart
//! `app.kubernetes.io/name=kured` (or `nameOverride`), and older charts `app=kured`. maint therefore reads the
//! DaemonSets first and lists pods with their selectors, which avoids listing all pods in the cluster.

use super::source::{Namespaces, Source, SourceSpec};
use super::{Condition, Container, Fields, Malformed, Metadata, PodPhase, Shared, TriState};
use crate::api::{Lenient, SourceId};

/// A kured pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KuredPod {
    /// Name, namespace, uid, labels, deletion.
    pub metadata: Metadata,
    /// `spec.nodeName`; none while it is not scheduled.
    pub node_name: Option<String>,
    /// `spec.containers`, with command, arguments and environment.
    pub containers: Shared<Vec<Container>>,
    /// `status.phase`
    pub phase: Lenient<PodPhase>,
    /// Whether the Ready condition is True.
    pub has_ready_condition: bool,
    /// `status.podIP`; none while it has none.
    pub ip: Option<String>,
    /// Restart counts of `status.containerStatuses` by container name.
    pub restarts: Vec<(String, i64)>,
    /// The `controller-revision-hash` label, which identifies the pod's template revision.
    pub revision: Option<String>,
    /// Name of the controlling DaemonSet, if any.
    pub daemon_set: Option<String>,
    /// How the pod resolves names.
    pub resolver: Resolver,
}

/// The fields of a pod that decide which names it can resolve.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resolver {
    /// `spec.hostNetwork`
    pub host_network: bool,
    /// `spec.dnsPolicy`, which defaults to `ClusterFirst`.
    pub policy: String,
    /// `spec.dnsConfig.searches`
    pub searches: Vec<String>,
    /// The host names in `spec.hostAliases`.
    pub aliases: Vec<String>,
}

impl Resolver {
    fn decode(spec: &Fields<'_>) -> Result<Self, Malformed> {
        let mut aliases = Vec::new();
        for alias in spec.objects("hostAliases")? {
            aliases.extend(alias.strings("hostnames")?);
        }
        Ok(Self {
            host_network: spec.optional_bool("hostNetwork")?.unwrap_or(false),
            policy: spec.optional_str("dnsPolicy")?.unwrap_or("ClusterFirst").to_owned(),
            searches: spec.object_or_empty("dnsConfig")?.strings("searches")?,
            aliases,
        })
    }

    /// Whether the pod gets the node's resolver instead of the cluster's (kubelet, `getPodDNSType`).
    pub fn is_of_node(&self) -> bool {
        self.policy == "Default" || (self.host_network && self.policy == "ClusterFirst")
    }
}

impl KuredPod {
    /// Whether this DaemonSet controls it.
    pub fn is_of(&self, set: &super::DaemonSet) -> bool {
        self.metadata.namespace == set.metadata.namespace && self.daemon_set.as_ref() == Some(&set.metadata.name)
    }

    /// Whether the pod is Running, Ready and not terminating.
    pub fn is_ready(&self) -> bool {
        self.phase == PodPhase::Running && self.metadata.deletion_timestamp.is_none() && self.has_ready_condition
    }

    /// Whether the phase is Succeeded or Failed.
    pub const fn is_finished(&self) -> bool {
        self.phase.is_finished()
    }
}

impl Source for KuredPod {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::KuredPods,
        group: "",
        version: "v1",
        kind: "Pod",
        resource: "pods",
        namespaces: Namespaces::OfKured,
        label_selector: None,
        max_age_seconds: 30,
        built_in: true,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let metadata = Metadata::decode(root)?;
        let (spec, status) = (root.object("spec")?, root.object("status")?);
        let mut restarts = Vec::new();
        for container in status.objects("containerStatuses")? {
            restarts.push((container.str("name")?.to_owned(), container.i64("restartCount")?));
        }
        restarts.shrink_to_fit();
        let mut daemon_set = None;
        for owner in root.object("metadata")?.objects("ownerReferences")? {
            if owner.optional_bool("controller")?.unwrap_or(false) && owner.str("kind")? == "DaemonSet" {
                daemon_set = Some(owner.str("name")?.to_owned());
            }
        }
        Ok(Self {
            revision: metadata.labels.get("controller-revision-hash").cloned(),
            metadata,
            node_name: spec.optional_str("nodeName")?.map(str::to_owned),
            containers: Container::list(&spec)?.into(),
            phase: status.optional_str("phase")?.unwrap_or_default().into(),
            has_ready_condition: Condition::list(&status)?
                .iter()
                .any(|condition| condition.kind == "Ready" && condition.status == TriState::True),
            ip: status.optional_str("podIP")?.map(str::to_owned),
            restarts,
            daemon_set,
            resolver: Resolver::decode(&spec)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::facts::Item;

    fn document() -> Value {
        json!({
            "metadata": {
                "name": "kured-x7k2m", "namespace": "kube-system", "uid": "u-1",
                "labels": {"name": "kured", "controller-revision-hash": "6f5d"},
                "ownerReferences": [{"kind": "DaemonSet", "name": "kured", "controller": true}],
            },
            "spec": {"nodeName": "worker2", "containers": [
                {"name": "kured", "image": "ghcr.io/kubereboot/kured:1.23.0", "command": ["/usr/bin/kured", "--period=1m"]},
            ]},
            "status": {
                "phase": "Running", "podIP": "10.42.1.9", "conditions": [{"type": "Ready", "status": "True"}],
                "containerStatuses": [{"name": "kured", "restartCount": 3}],
            },
        })
    }

    #[test]
    fn decodes_a_running_pod() {
        let Item::Valid(pod) = KuredPod::item(&document()) else { panic!("a valid object") };
        assert_eq!((pod.node_name.as_deref(), pod.ip.as_deref()), (Some("worker2"), Some("10.42.1.9")));
        assert_eq!((pod.revision.as_deref(), pod.daemon_set.as_deref()), (Some("6f5d"), Some("kured")));
        assert_eq!(pod.restarts, [("kured".to_owned(), 3)]);
        assert_eq!(pod.containers[0].command[1], "--period=1m");
        assert!(pod.is_ready());
    }

    #[test]
    fn ready_requires_a_running_pod_that_is_not_terminating() {
        let rows: [(&str, &str, Value); 4] = [
            ("pending", "/status/phase", json!("Pending")),
            ("finished", "/status/phase", json!("Succeeded")),
            ("not ready", "/status/conditions/0/status", json!("False")),
            ("odd", "/status/conditions/0/type", json!("Initialized")),
        ];
        for (row, path, value) in rows {
            let mut mutated = document();
            *mutated.pointer_mut(path).expect(row) = value;
            let Item::Valid(pod) = KuredPod::item(&mutated) else { panic!("{row}") };
            assert!(!pod.is_ready(), "{row}");
        }
        let mut leaving = document();
        leaving["metadata"]["deletionTimestamp"] = json!("2026-11-30T01:00:00Z");
        let Item::Valid(pod) = KuredPod::item(&leaving) else { panic!("leaving") };
        assert!(!pod.is_ready());
    }

    #[test]
    fn wrong_types_are_malformed() {
        let rows = [("/spec", "spec"), ("/status", "status"), ("/status/containerStatuses/0/restartCount", "restart")];
        for (path, row) in rows {
            let mut mutated = document();
            *mutated.pointer_mut(path).expect(row) = json!("odd");
            assert!(matches!(KuredPod::item(&mutated), Item::Malformed(_)), "{row}");
        }
    }
}
