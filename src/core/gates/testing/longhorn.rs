//! Fixtures for a Longhorn installation and for VolumeAttachments.

use serde_json::{Value, json};

use super::{NODES, World, ago};
use crate::api::SourceId;

fn longhorn(kind: &str, name: &str, spec: &Value, status: &Value) -> Value {
    json!({
        "apiVersion": "longhorn.io/v1beta2", "kind": kind,
        "metadata": {"name": name, "namespace": "longhorn-system"}, "spec": spec, "status": status,
    })
}

fn true_condition(kind: &str) -> Value {
    json!({"type": kind, "status": "True", "reason": "", "message": "", "lastProbeTime": "", "lastTransitionTime": ago(86_400)})
}

/// A Ready Longhorn node with one disk, `disk-<name>`.
pub(crate) fn longhorn_node(name: &str) -> Value {
    longhorn(
        "Node",
        name,
        &json!({
            "name": name, "allowScheduling": true, "evictionRequested": false,
            "disks": {"default": {
                "path": "/var/lib/longhorn/", "allowScheduling": true, "evictionRequested": false, "storageReserved": 0,
            }},
        }),
        &json!({
            "autoEvicting": false, "conditions": [true_condition("Ready"), true_condition("Schedulable"), true_condition("MountPropagation")],
            "diskStatus": {"default": {
                "diskUUID": format!("disk-{name}"), "conditions": [true_condition("Ready"), true_condition("Schedulable")],
            }},
        }),
    )
}

/// The running instance manager of a node with these engines.
pub(crate) fn instance_manager(node: &str, engines: &[&str]) -> Value {
    let running: serde_json::Map<_, _> =
        engines.iter().map(|name| ((*name).to_owned(), json!({"status": {"state": "running"}}))).collect();
    longhorn(
        "InstanceManager",
        &format!("instance-manager-{node}"),
        &json!({"nodeID": node, "type": "aio", "dataEngine": "v1"}),
        &json!({
            "currentState": "running", "instanceEngines": running,
            "instanceReplicas": {format!("some-r-{node}"): {"status": {"state": "running"}}},
        }),
    )
}

/// The PodDisruptionBudget of a node's instance manager.
pub(crate) fn instance_manager_budget(node: &str) -> Value {
    json!({
        "apiVersion": "policy/v1", "kind": "PodDisruptionBudget",
        "metadata": {"name": format!("instance-manager-{node}"), "namespace": "longhorn-system", "generation": 1},
        "spec": {"minAvailable": 1, "selector": {"matchLabels": {
            "longhorn.io/component": "instance-manager", "longhorn.io/node": node,
        }}},
        "status": {
            "disruptionsAllowed": 0, "currentHealthy": 1, "desiredHealthy": 1, "expectedPods": 1, "observedGeneration": 1,
        },
    })
}

/// A Longhorn VolumeAttachment for a volume.
pub(crate) fn longhorn_attachment(volume: &str, kind: &str, node: &str) -> Value {
    longhorn(
        "VolumeAttachment",
        volume,
        &json!({"volume": volume, "attachmentTickets": {
            format!("{kind}-1"): {"id": format!("{kind}-1"), "type": kind, "nodeID": node, "generation": 1},
        }}),
        &json!({"attachmentTicketStatuses": {}}),
    )
}

/// An attached, healthy volume of 2 GiB with its claim `media/<name>`.
pub(crate) fn longhorn_volume(name: &str, replicas: usize, attached_to: &str) -> Value {
    json!({
        "apiVersion": "longhorn.io/v1beta2", "kind": "Volume",
        "metadata": {"name": name, "namespace": "longhorn-system", "creationTimestamp": ago(864_000)},
        "spec": {
            "numberOfReplicas": replicas, "size": "2147483648", "dataEngine": "v1", "accessMode": "rwo",
            "Standby": false, "nodeID": attached_to, "migrationNodeID": "",
        },
        "status": {
            "state": "attached", "robustness": "healthy", "currentNodeID": attached_to, "lastDegradedAt": "",
            "restoreRequired": false, "expansionRequired": false,
            "kubernetesStatus": {"namespace": "media", "pvcName": name, "pvName": name},
            "conditions": [
                {"type": "Scheduled", "status": "True", "reason": "", "message": ""},
                {"type": "Restore", "status": "False", "reason": "", "message": ""},
            ],
        },
    })
}

/// A healthy replica; its name is `<volume>-r-<node>`.
pub(crate) fn longhorn_replica(volume: &str, node: &str) -> Value {
    json!({
        "apiVersion": "longhorn.io/v1beta2", "kind": "Replica",
        "metadata": {"name": format!("{volume}-r-{node}"), "namespace": "longhorn-system"},
        "spec": {
            "volumeName": volume, "nodeID": node, "diskID": format!("disk-{node}"), "healthyAt": ago(800_000),
            "failedAt": "", "evictionRequested": false,
        },
        "status": {"currentState": "running"},
    })
}

/// A running engine that reads and writes a replica on each of these nodes.
pub(crate) fn longhorn_engine(volume: &str, nodes: &[&str]) -> Value {
    let name = |node: &&str| format!("{volume}-r-{node}");
    let modes: serde_json::Map<_, _> = nodes.iter().map(|node| (name(node), json!("RW"))).collect();
    let addresses: serde_json::Map<_, _> =
        nodes.iter().map(|node| (name(node), json!(format!("{node}:10000")))).collect();
    json!({
        "apiVersion": "longhorn.io/v1beta2", "kind": "Engine",
        "metadata": {"name": format!("{volume}-e-0"), "namespace": "longhorn-system"},
        "spec": {"volumeName": volume},
        "status": {
            "currentState": "running", "currentSize": "2147483648", "isExpanding": false,
            "replicaModeMap": modes, "currentReplicaAddressMap": addresses,
            "rebuildStatus": {}, "restoreStatus": {},
        },
    })
}

/// A setting.
pub(crate) fn longhorn_setting(name: &str, value: &str) -> Value {
    json!({
        "apiVersion": "longhorn.io/v1beta2", "kind": "Setting",
        "metadata": {"name": name, "namespace": "longhorn-system"}, "value": value,
    })
}

/// An attachment of a volume to a node, by Longhorn's driver.
pub(crate) fn volume_attachment(persistent_volume: &str, node: &str) -> Value {
    json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "VolumeAttachment",
        "metadata": {"name": format!("csi-{persistent_volume}-{node}"), "creationTimestamp": ago(86_400)},
        "spec": {
            "attacher": "driver.longhorn.io", "nodeName": node,
            "source": {"persistentVolumeName": persistent_volume},
        },
        "status": {"attached": true},
    })
}

impl World {
    /// Adds a healthy Longhorn installation on every node, with default settings. Volume `pvc-a` is attached to
    /// worker1, `pvc-b` to worker2, and `pvc-c` is detached. Each has a replica on every node.
    pub(crate) fn with_longhorn(mut self) -> Self {
        self.install_longhorn();
        self
    }

    /// Like [`Self::with_longhorn`], but in place. Replaces any existing Longhorn objects.
    pub(crate) fn install_longhorn(&mut self) {
        for source in [SourceId::LonghornVolumes, SourceId::LonghornReplicas, SourceId::LonghornEngines] {
            self.of(source).clear();
        }
        self.attach("pvc-a", "worker1", &NODES);
        self.attach("pvc-b", "worker2", &NODES);
        self.detach("pvc-c", &NODES);
        *self.of(SourceId::LonghornSettings) = vec![
            longhorn_setting("node-drain-policy", "block-if-contains-last-replica"),
            longhorn_setting("replica-replenishment-wait-interval", "600"),
            longhorn_setting("concurrent-replica-rebuild-per-node-limit", "5"),
        ];
        *self.of(SourceId::LonghornNodes) = NODES.map(longhorn_node).to_vec();
        *self.of(SourceId::LonghornInstanceManagers) = vec![
            instance_manager("worker1", &["pvc-a-e-0"]),
            instance_manager("worker2", &["pvc-b-e-0"]),
            instance_manager("worker3", &[]),
        ];
        *self.of(SourceId::LonghornAttachments) = vec![
            longhorn_attachment("pvc-a", "csi-attacher", "worker1"),
            longhorn_attachment("pvc-b", "csi-attacher", "worker2"),
        ];
        let budgets = self.of(SourceId::PodDisruptionBudgets);
        budgets.retain(|budget| budget["metadata"]["namespace"] != "longhorn-system");
        budgets.extend(NODES.map(instance_manager_budget));
    }

    /// Adds an attached healthy volume.
    pub(crate) fn attach(&mut self, name: &str, attached_to: &str, nodes: &[&str]) {
        self.of(SourceId::LonghornVolumes).push(longhorn_volume(name, nodes.len(), attached_to));
        self.of(SourceId::LonghornReplicas).extend(nodes.iter().map(|node| longhorn_replica(name, node)));
        self.of(SourceId::LonghornEngines).push(longhorn_engine(name, nodes));
    }

    /// Adds a detached volume whose replicas are all healthy.
    pub(crate) fn detach(&mut self, name: &str, nodes: &[&str]) {
        let mut volume = longhorn_volume(name, nodes.len(), "");
        volume["status"]["state"] = json!("detached");
        volume["status"]["robustness"] = json!("unknown");
        self.of(SourceId::LonghornVolumes).push(volume);
        let mut engine = longhorn_engine(name, &[]);
        engine["status"]["currentState"] = json!("stopped");
        engine["status"]["currentSize"] = json!("0");
        engine["status"]["replicaModeMap"] = Value::Null;
        engine["status"]["currentReplicaAddressMap"] = Value::Null;
        self.of(SourceId::LonghornEngines).push(engine);
        self.of(SourceId::LonghornReplicas).extend(nodes.iter().map(|node| {
            let mut replica = longhorn_replica(name, node);
            replica["status"]["currentState"] = json!("stopped");
            replica
        }));
    }
}
