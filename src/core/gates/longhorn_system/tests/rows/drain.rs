//! Rows for shared volumes and the drain prediction.

use super::*;

pub(super) const SHARES: &[Row] = &[
    (
        "a share manager on the target",
        |w| share(w, "running"),
        start,
        Warn,
        LonghornShareOnTarget,
        "shared volume pvc-b (media/pvc-b) is served from worker2; its clients on other nodes will stall while \
         it moves",
    ),
    (
        "it did not come back",
        |w| share(w, "error"),
        settle,
        Block,
        LonghornShareNotRunning,
        "shared volume pvc-b (media/pvc-b) is attached, but its share manager state is error",
    ),
    (
        "it waits after the drain",
        |w| share(w, "starting"),
        handover,
        Block,
        LonghornShareNotRunning,
        "shared volume pvc-b (media/pvc-b) is attached, but its share manager state is starting",
    ),
    (
        "it is stopped although pods need it",
        |w| share(w, "stopped"),
        settle,
        Block,
        LonghornShareNotRunning,
        "shared volume pvc-b (media/pvc-b) is attached, but its share manager state is stopped",
    ),
];

pub(super) const DRAIN: &[Row] = &[
    (
        "attached by hand",
        |w| w.of(LonghornAttachments).push(longhorn_attachment("pvc-c", "longhorn-api", "worker2")),
        start,
        Block,
        LonghornManuallyAttached,
        "volume pvc-c (media/pvc-c) is manually attached to worker2, and a drain does not detach it; detach it \
         or enable detach-manually-attached-volumes-when-cordoned",
    ),
    (
        "the other replicas are not protected",
        |w| {
            without_budget(w, "worker1");
            without_budget(w, "worker3");
        },
        start,
        Block,
        LonghornDrainRefused,
        "Longhorn would block the drain of worker2: replica pvc-a-r-worker2 has no protected peer (no running \
         instance manager with a PodDisruptionBudget on worker1, worker3), and node-drain-policy is \
         block-if-contains-last-replica; and 2 more",
    ),
    (
        "the one other replica is not protected",
        |w| {
            w.of(LonghornReplicas).retain(|replica| replica["metadata"]["name"] != "pvc-a-r-worker1");
            without_budget(w, "worker3");
        },
        start,
        Block,
        LonghornDrainRefused,
        "Longhorn would block the drain of worker2: replica pvc-a-r-worker2 has no protected peer (no running \
         instance manager with a PodDisruptionBudget on worker3), and node-drain-policy is \
         block-if-contains-last-replica",
    ),
    (
        "the other replicas are on cordoned nodes, which gate longhorn-volumes reports",
        |w| {
            w.named(Nodes, "worker1")["spec"]["unschedulable"] = json!(true);
            w.named(Nodes, "worker3")["spec"]["unschedulable"] = json!(true);
        },
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "a policy of a newer release",
        |w| setting(w, "node-drain-policy", "ask-a-friend"),
        start,
        Unknown,
        LonghornDrainRefused,
        "cannot determine whether Longhorn will allow the drain of worker2: setting node-drain-policy has the \
         unknown value `ask-a-friend`",
    ),
    (
        "block-for-eviction with as many replicas as nodes",
        |w| setting(w, "node-drain-policy", "block-for-eviction"),
        start,
        Block,
        LonghornDrainRefused,
        "Longhorn would block the drain of worker2: replica pvc-a-r-worker2 has no other node to move to, and \
         node-drain-policy is block-for-eviction; and 1 more",
    ),
    (
        "block-for-eviction with room elsewhere",
        |w| {
            setting(w, "node-drain-policy", "block-for-eviction");
            w.of(LonghornReplicas).retain(|replica| replica["spec"]["nodeID"] != "worker3");
        },
        start,
        Warn,
        LonghornCordonMovesReplicas,
        "cordoning worker2 makes Longhorn evict 3 replicas (node-drain-policy is block-for-eviction)",
    ),
    (
        "block-for-eviction where the replica is one too many",
        |w| {
            setting(w, "node-drain-policy", "block-for-eviction");
            w.of(LonghornVolumes).iter_mut().for_each(|replica| replica["spec"]["numberOfReplicas"] = json!(2));
        },
        start,
        Warn,
        LonghornCordonMovesReplicas,
        "cordoning worker2 makes Longhorn evict 3 replicas (node-drain-policy is block-for-eviction)",
    ),
    (
        "block-for-eviction where the replica that is one too many has failed",
        |w| {
            setting(w, "node-drain-policy", "block-for-eviction");
            w.of(LonghornVolumes).iter_mut().for_each(|replica| replica["spec"]["numberOfReplicas"] = json!(2));
            w.named(LonghornReplicas, "pvc-a-r-worker2")["spec"]["failedAt"] = json!("2026-11-30T00:50:00Z");
        },
        start,
        Block,
        LonghornDrainRefused,
        "Longhorn would block the drain of worker2 until the failed replica pvc-a-r-worker2 is deleted, because \
         node-drain-policy is block-for-eviction; and 1 more",
    ),
    (
        "block-for-eviction where replicas may share a node",
        |w| {
            setting(w, "node-drain-policy", "block-for-eviction");
            setting(w, "replica-soft-anti-affinity", "true");
        },
        start,
        Warn,
        LonghornCordonMovesReplicas,
        "cordoning worker2 makes Longhorn evict 3 replicas (node-drain-policy is block-for-eviction)",
    ),
    (
        "even a cordon moves replicas",
        |w| setting(w, "node-drain-policy", "block-for-eviction"),
        cordon_only,
        Warn,
        LonghornCordonMovesReplicas,
        "cordoning worker2 makes Longhorn evict 3 replicas (node-drain-policy is block-for-eviction)",
    ),
    (
        "the last replica moves, and has no node to move to",
        |w| {
            setting(w, "node-drain-policy", "block-for-eviction-if-contains-last-replica");
            w.of(LonghornReplicas)
                .retain(|replica| replica["spec"]["volumeName"] != "pvc-a" || replica["spec"]["nodeID"] == "worker2");
            set_disk_condition(w, "worker1", "Schedulable", "False", "DiskPressure");
            disk(w, "worker3")["allowScheduling"] = json!(false);
        },
        start,
        Block,
        LonghornDrainRefused,
        "Longhorn would block the drain of worker2: replica pvc-a-r-worker2 has no other node to move to \
         (status.diskStatus[default].conditions[Schedulable] of Node longhorn-system/worker1 is False (DiskPressure), \
         expected True), and node-drain-policy is block-for-eviction-if-contains-last-replica; and 2 more",
    ),
];
