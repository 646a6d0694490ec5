//! Rows for handover, verify and settle.

use super::*;

pub(super) const MOMENTS: &[Row] = &[
    (
        "handover: the target's own node and instance manager do not matter",
        |w| {
            set_node_condition(w, "worker2", "Ready", "False", "KubernetesNodeNotReady");
            manager(w, "worker2")["status"]["currentState"] = json!("error");
            member(w, "worker2")["status"]["autoEvicting"] = json!(true);
        },
        handover,
        Pass,
        Passed,
        "Longhorn's nodes and instance managers are healthy without worker2",
    ),
    (
        "handover: another node",
        |w| set_node_condition(w, "worker1", "Ready", "Unknown", ""),
        handover,
        Block,
        LonghornNodeNotReady,
        "Longhorn node worker1 is not Ready: Unknown",
    ),
    (
        "handover: another instance manager",
        |w| manager(w, "worker1")["status"]["currentState"] = json!("unknown"),
        handover,
        Block,
        LonghornInstanceManagerNotRunning,
        "instance manager instance-manager-worker1 on worker1 is in state unknown",
    ),
    (
        "handover: the drain is over",
        |w| w.of(PodDisruptionBudgets).clear(),
        handover,
        Pass,
        Passed,
        "Longhorn's nodes and instance managers are healthy without worker2",
    ),
    (
        "verify: no instance manager runs on a cordoned node",
        |w| {
            without_manager(w, "worker2");
            set_node_condition(w, "worker2", "Schedulable", "False", "KubernetesNodeCordoned");
        },
        verify,
        Pass,
        Passed,
        "Longhorn reports worker2 as Ready",
    ),
    (
        "verify: the node is not back",
        |w| set_node_condition(w, "worker2", "Ready", "False", "ManagerPodDown"),
        verify,
        Block,
        LonghornNodeNotReady,
        "Longhorn node worker2 is not Ready: False (ManagerPodDown)",
    ),
    (
        "verify: others do not keep it cordoned",
        |w| set_node_condition(w, "worker1", "Ready", "False", "ManagerPodDown"),
        verify,
        Pass,
        Passed,
        "Longhorn reports worker2 as Ready",
    ),
    ("settle: healthy again", same, settle, Pass, Passed, ALL_READY),
    (
        "settle: the target's instance manager does not start",
        |w| without_manager(w, "worker2"),
        settle,
        Block,
        LonghornInstanceManagerNotRunning,
        "no instance manager is running on worker2, so no volume can use its replicas",
    ),
    (
        "settle: it is starting",
        |w| manager(w, "worker2")["status"]["currentState"] = json!("starting"),
        settle,
        Block,
        LonghornInstanceManagerNotRunning,
        "instance manager instance-manager-worker2 on worker2 is in state starting",
    ),
    (
        "settle: Longhorn has not seen the uncordon",
        |w| set_node_condition(w, "worker2", "Schedulable", "False", "KubernetesNodeCordoned"),
        settle,
        Block,
        LonghornNotSchedulable,
        "Longhorn cannot schedule replicas on worker2 yet: Schedulable is False (KubernetesNodeCordoned)",
    ),
    (
        "settle: the target's disk did not come back",
        |w| set_disk_condition(w, "worker2", "Ready", "False", "NoDiskInfo"),
        settle,
        Block,
        LonghornDiskNotReady,
        "Longhorn disk default on worker2 is not Ready: False (NoDiskInfo)",
    ),
    (
        "settle: the target's disk takes no replica",
        |w| set_disk_condition(w, "worker2", "Schedulable", "False", "DiskPressure"),
        settle,
        Block,
        LonghornNotSchedulable,
        "Longhorn disk default on worker2 accepts no new replicas: Schedulable is False (DiskPressure)",
    ),
    (
        "settle, another node",
        |w| set_node_condition(w, "worker1", "Ready", "False", "ManagerPodDown"),
        settle,
        Block,
        LonghornNodeNotReady,
        "Longhorn node worker1 is not Ready: False (ManagerPodDown)",
    ),
];
