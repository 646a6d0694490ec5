//! Rows for nodes, disks and instance managers.

use super::*;

pub(super) const MEMBERS: &[Row] = &[
    (
        "another node is not Ready to Longhorn",
        |w| set_node_condition(w, "worker3", "Ready", "False", "ManagerPodDown"),
        start,
        Block,
        LonghornNodeNotReady,
        "Longhorn node worker3 is not Ready: False (ManagerPodDown)",
    ),
    (
        "the target is not Ready to Longhorn: its budget would never go",
        |w| set_node_condition(w, "worker2", "Ready", "False", "ManagerPodMissing"),
        start,
        Block,
        LonghornNodeNotReady,
        "Longhorn node worker2 is not Ready: False (ManagerPodMissing)",
    ),
    (
        "a node without the condition",
        |w| member(w, "worker1")["status"]["conditions"] = json!([]),
        start,
        Block,
        LonghornNodeNotReady,
        "Longhorn node worker1 is not Ready: missing",
    ),
    (
        "a node that Kubernetes does not know any more",
        |w| {
            let mut old = longhorn_node("old1");
            set(&mut old["status"]["conditions"], "Ready", "False", "KubernetesNodeGone");
            w.of(LonghornNodes).push(old);
        },
        start,
        Block,
        LonghornNodeNotReady,
        "Longhorn node old1 does not exist in Kubernetes: False (KubernetesNodeGone); if it will not return, \
         delete it in Longhorn",
    ),
    (
        "a node that holds replicas is not a Longhorn node",
        |w| w.of(LonghornNodes).retain(|node| node["metadata"]["name"] != "worker3"),
        start,
        Block,
        LonghornNodeNotReady,
        "instance-manager-worker3 is on worker3, which is not a Longhorn node",
    ),
    (
        "another node's disk is not Ready",
        |w| set_disk_condition(w, "worker3", "Ready", "False", "NoDiskInfo"),
        start,
        Block,
        LonghornDiskNotReady,
        "Longhorn disk default on worker3 is not Ready: False (NoDiskInfo)",
    ),
    (
        "the target's disk is not Ready: a reboot may cure it",
        |w| {
            set_disk_condition(w, "worker2", "Ready", "False", "NoDiskInfo");
            for name in ["pvc-a", "pvc-b"] {
                replica(w, name, "worker2")["spec"]["failedAt"] = json!(ago(60));
            }
        },
        start,
        Warn,
        LonghornDiskNotReady,
        "Longhorn disk default on worker2 is not Ready: False (NoDiskInfo)",
    ),
    (
        "no report on a disk",
        |w| member(w, "worker3")["status"]["diskStatus"] = json!({}),
        start,
        Unknown,
        LonghornDiskNotReady,
        "Longhorn reports no status for disk default on worker3",
    ),
    (
        "a full disk",
        |w| set_disk_condition(w, "worker3", "Schedulable", "False", "DiskPressure"),
        start,
        Warn,
        LonghornNotSchedulable,
        "Longhorn disk default on worker3 accepts no new replicas: Schedulable is False (DiskPressure)",
    ),
    (
        "a node is being emptied",
        |w| member(w, "worker3")["spec"]["evictionRequested"] = json!(true),
        start,
        Block,
        LonghornEvicting,
        "Longhorn is evicting replicas from worker3 (3 remaining), but no other node or disk can take that of volume \
         pvc-a (media/pvc-a)",
    ),
    (
        "a disk is being emptied",
        |w| disk(w, "worker3")["evictionRequested"] = json!(true),
        start,
        Block,
        LonghornEvicting,
        "Longhorn is evicting replicas from disk default on worker3 (3 remaining), but no other node or disk can take \
         that of volume pvc-a (media/pvc-a)",
    ),
    (
        "a policy empties a node by itself",
        |w| member(w, "worker3")["status"]["autoEvicting"] = json!(true),
        start,
        Block,
        LonghornEvicting,
        "Longhorn is evicting replicas from worker3 (3 remaining)",
    ),
];

pub(super) const MANAGERS: &[Row] = &[
    (
        "another node's instance manager is in error",
        |w| manager(w, "worker3")["status"]["currentState"] = json!("error"),
        start,
        Block,
        LonghornInstanceManagerNotRunning,
        "instance manager instance-manager-worker3 on worker3 is in state error",
    ),
    (
        "it is starting",
        |w| manager(w, "worker3")["status"]["currentState"] = json!("starting"),
        start,
        Block,
        LonghornInstanceManagerNotRunning,
        "instance manager instance-manager-worker3 on worker3 is in state starting",
    ),
    (
        "an instance manager without a state",
        |w| manager(w, "worker3")["status"]["currentState"] = json!(""),
        start,
        Block,
        LonghornInstanceManagerNotRunning,
        "instance manager instance-manager-worker3 on worker3 has not reported a state",
    ),
    (
        "a stopped one that holds instances, beside one that runs",
        |w| {
            let mut old = instance_manager("worker3", &[]);
            old["metadata"]["name"] = json!("instance-manager-old");
            old["status"]["currentState"] = json!("stopped");
            w.of(LonghornInstanceManagers).push(old);
        },
        start,
        Block,
        LonghornInstanceManagerNotRunning,
        "instance manager instance-manager-old on worker3 is in state stopped",
    ),
    (
        "none on another node",
        |w| without_manager(w, "worker3"),
        start,
        Block,
        LonghornInstanceManagerNotRunning,
        "no instance manager is running on worker3, so no volume can use its replicas",
    ),
    (
        "one that is being deleted, and no other",
        |w| manager(w, "worker3")["metadata"]["deletionTimestamp"] = json!(ago(60)),
        start,
        Block,
        LonghornInstanceManagerNotRunning,
        "no instance manager is running on worker3, so no volume can use its replicas",
    ),
    (
        "of a node that is gone",
        |w| w.of(LonghornInstanceManagers).push(instance_manager("old1", &[])),
        start,
        Block,
        LonghornInstanceManagerOrphaned,
        "instance manager instance-manager-old1 belongs to node old1, which does not exist in Kubernetes",
    ),
    (
        "it lists an engine of a detached volume",
        |w| *manager(w, "worker2") = instance_manager("worker2", &["pvc-b-e-0", "pvc-c-e-0"]),
        start,
        Block,
        LonghornInstanceManagerOrphaned,
        "instance manager instance-manager-worker2 on worker2 still lists engine pvc-c-e-0, whose volume is \
         detached; its PodDisruptionBudget would block the drain indefinitely",
    ),
    (
        "it lists an engine of a volume that is attached elsewhere",
        |w| *manager(w, "worker2") = instance_manager("worker2", &["pvc-a-e-0"]),
        start,
        Block,
        LonghornInstanceManagerOrphaned,
        "instance manager instance-manager-worker2 on worker2 still lists engine pvc-a-e-0, whose volume is \
         attached to worker1; its PodDisruptionBudget would block the drain indefinitely",
    ),
    (
        "it lists an engine that does not exist",
        |w| *manager(w, "worker2") = instance_manager("worker2", &["pvc-z-e-0"]),
        start,
        Block,
        LonghornInstanceManagerOrphaned,
        "instance manager instance-manager-worker2 on worker2 still lists engine pvc-z-e-0, which does not \
         exist; its PodDisruptionBudget would block the drain indefinitely",
    ),
    (
        "a post-check names it",
        |w| *manager(w, "worker2") = instance_manager("worker2", &["pvc-z-e-0"]),
        |c| (c.moment, c.target) = (crate::api::Moment::Settle, crate::gates::NO_NODE.to_owned()),
        crate::api::Status::Warn,
        LonghornInstanceManagerOrphaned,
        "instance manager instance-manager-worker2 on worker2 still lists engine pvc-z-e-0, which does not \
         exist; its PodDisruptionBudget would block the drain indefinitely",
    ),
    (
        "the same without a drain",
        |w| *manager(w, "worker2") = instance_manager("worker2", &["pvc-z-e-0"]),
        cordon_only,
        Pass,
        Passed,
        ALL_READY,
    ),
];
