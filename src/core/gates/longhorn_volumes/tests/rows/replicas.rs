//! Rows for the location of the last replica, and for detached volumes.

use super::*;
use crate::config::SingleReplica;

pub(super) const LAST_REPLICA: &[Row] = &[
    when("one replica on the target, attached elsewhere, healthy")
        .cluster(|w| w.attach("pvc-d", "worker1", &["worker2"]))
        .blocks(
            LonghornLastReplicaOnTarget,
            "volume pvc-d (media/pvc-d) is attached to worker1, and its only healthy replica is \
             r-worker2 on worker2",
        ),
    when("one replica, not on the target")
        .cluster(|w| w.attach("pvc-d", "worker1", &["worker3"]))
        .passes("4 Longhorn volumes healthy (3 attached)"),
    when("one replica on the target, service-restart: the same")
        .cluster(|w| w.attach("pvc-d", "worker2", &["worker2"]))
        .input(|c| scope(c, "service-restart"))
        .blocks(
            LonghornLastReplicaOnTarget,
            "volume pvc-d (media/pvc-d) is attached to worker2, and its only healthy replica is \
             r-worker2 on worker2",
        ),
    when("soft anti-affinity: both replicas on the target")
        .cluster(|w| {
            w.attach("pvc-d", "worker1", &["worker2", "worker3"]);
            w.replica("pvc-d", "worker3")["nodeID"] = json!("worker2");
        })
        .blocks(
            LonghornLastReplicaOnTarget,
            "volume pvc-d (media/pvc-d) is attached to worker1, and its only healthy replica is \
             r-worker2 on worker2",
        ),
    when("the other replica is on a cordoned node")
        .cluster(|w| {
            w.cordon("worker3");
            w.attach("pvc-d", "worker1", &["worker2", "worker3"]);
        })
        .blocks(
            LonghornLastReplicaOnTarget,
            "volume pvc-d (media/pvc-d) would block the drain of worker2: its other healthy replicas are \
             on cordoned nodes (r-worker3 on worker3), and node-drain-policy is \
             block-if-contains-last-replica",
        ),
    when("the same where the policy lets it pass")
        .cluster(|w| {
            w.cordon("worker3");
            w.setting("node-drain-policy", "always-allow");
            w.attach("pvc-d", "worker1", &["worker2", "worker3"]);
        })
        .passes("4 Longhorn volumes healthy (3 attached)"),
    when("the same without a drain")
        .cluster(|w| {
            w.cordon("worker3");
            w.attach("pvc-d", "worker1", &["worker2", "worker3"]);
        })
        .input(|c| scope(c, "service-restart"))
        .passes("4 Longhorn volumes healthy (3 attached)"),
    when("the last replica matters although the engine is not known")
        .cluster(|w| {
            w.attach("pvc-d", "worker1", &["worker2"]);
            w.of(LonghornEngines).retain(|engine| engine["spec"]["volumeName"] != "pvc-d");
        })
        .blocks(
            LonghornLastReplicaOnTarget,
            "volume pvc-d (media/pvc-d) is attached to worker1, and its only healthy replica is \
             r-worker2 on worker2; and 1 more",
        ),
];

pub(super) const DETACHED: &[Row] = &[
    when("one replica on the target, default policy").cluster(|w| w.detach("scratch", &["worker2"])).blocks(
        LonghornDetachedReplicaOnTarget,
        "volume scratch (media/scratch) would block the drain of worker2: its only healthy replica \
             is on worker2, and node-drain-policy is block-if-contains-last-replica",
    ),
    when("allow-if-replica-is-stopped")
        .cluster(|w| {
            w.setting("node-drain-policy", "allow-if-replica-is-stopped");
            w.detach("scratch", &["worker2"]);
        })
        .warns(
            LonghornDetachedReplicaOnTarget,
            "volume scratch (media/scratch) is detached, and its only healthy replica goes offline with \
             the node: r-worker2 on worker2",
        ),
    when("no drain, no refusal")
        .cluster(|w| w.detach("scratch", &["worker2"]))
        .input(|c| scope(c, "service-restart"))
        .warns(
            LonghornDetachedReplicaOnTarget,
            "volume scratch (media/scratch) is detached, and its only healthy replica goes offline with \
             the node: r-worker2 on worker2",
        ),
    when("single_replica = allow")
        .cluster(|w| {
            w.setting("node-drain-policy", "always-allow");
            w.detach("scratch", &["worker2"]);
        })
        .input(|c| c.settings.longhorn.single_replica = SingleReplica::Allow)
        .passes("4 Longhorn volumes healthy (2 attached)"),
    when("single_replica = block")
        .cluster(|w| {
            w.setting("node-drain-policy", "always-allow");
            w.detach("scratch", &["worker2"]);
        })
        .input(|c| c.settings.longhorn.single_replica = SingleReplica::Block)
        .blocks(
            LonghornDetachedReplicaOnTarget,
            "volume scratch (media/scratch) is detached, and its only healthy replica goes offline with \
             the node: r-worker2 on worker2",
        ),
    when("power-off: the data does not come back soon")
        .cluster(|w| {
            w.setting("node-drain-policy", "always-allow");
            w.detach("scratch", &["worker2"]);
        })
        .input(|c| scope(c, "power-off"))
        .blocks(
            LonghornDetachedReplicaOnTarget,
            "volume scratch (media/scratch) is detached, and its only healthy replica goes offline with \
             the node: r-worker2 on worker2",
        ),
    when("a drain policy that is not known, where it matters")
        .cluster(|w| {
            w.setting("node-drain-policy", "block-on-tuesdays");
            w.detach("scratch", &["worker2"]);
        })
        .is_unknown(
            LonghornDetachedReplicaOnTarget,
            "volume scratch (media/scratch) may block the drain of worker2: its only healthy replica is \
             on worker2; setting node-drain-policy has the unknown value `block-on-tuesdays`",
        ),
    when("a drain policy that is not known, where it does not matter")
        .cluster(|w| w.setting("node-drain-policy", "block-on-tuesdays"))
        .passes(PASS_MESSAGE),
    when("a drain policy that cannot be decoded, where it matters")
        .cluster(|w| {
            w.named(LonghornSettings, "node-drain-policy")["value"] = json!(null);
            w.detach("scratch", &["worker2"]);
        })
        .is_unknown(
            LonghornDetachedReplicaOnTarget,
            "volume scratch (media/scratch) may block the drain of worker2: its only healthy replica is \
             on worker2; Setting longhorn-system/node-drain-policy: value is null",
        ),
    when("no such setting: the default applies")
        .cluster(|w| {
            w.of(LonghornSettings).remove(0);
            w.detach("scratch", &["worker2"]);
        })
        .blocks(
            LonghornDetachedReplicaOnTarget,
            "volume scratch (media/scratch) would block the drain of worker2: its only healthy replica \
             is on worker2, and node-drain-policy is block-if-contains-last-replica",
        ),
    when("a replica on a node that Kubernetes does not know")
        .cluster(|w| w.replica("pvc-c", "worker3")["nodeID"] = json!("gone1"))
        .blocks(
            LonghornDetachedIncomplete,
            "volume pvc-c (media/pvc-c) has a replica on a node that no longer exists: r-worker3 on \
             gone1; and 1 more",
        ),
    when("incomplete").cluster(|w| w.fail("pvc-c", "worker3", 900)).warns(
        LonghornDetachedIncomplete,
        "volume pvc-c (media/pvc-c) is detached with 2 of 3 replicas healthy: it cannot rebuild \
             until attached",
    ),
    when("incomplete, with offline rebuilding")
        .cluster(|w| {
            w.spec("pvc-c")["offlineRebuilding"] = json!("enabled");
            w.fail("pvc-c", "worker3", 900);
        })
        .warns(
            LonghornDetachedIncomplete,
            "volume pvc-c (media/pvc-c) is detached with 2 of 3 replicas healthy: offline rebuilding has \
             not restored it yet",
        ),
    when("incomplete, and all that is left is on the target")
        .cluster(|w| {
            w.fail("pvc-c", "worker1", 900);
            w.fail("pvc-c", "worker3", 900);
        })
        .blocks(
            LonghornDetachedIncomplete,
            "volume pvc-c (media/pvc-c) is detached with 1 of 3 replicas healthy, all on worker2: it \
             cannot rebuild until attached; node-drain-policy block-if-contains-last-replica also blocks \
             the drain",
        ),
    when("detached and faulted")
        .cluster(|w| {
            w.status("pvc-c")["robustness"] = json!("faulted");
            for node in NODES {
                w.fail("pvc-c", node, 900);
            }
        })
        .blocks(LonghornVolumeFaulted, "volume pvc-c (media/pvc-c) is faulted: it has no usable replica"),
    when("faulted, so that its pod is stuck")
        .cluster(|w| {
            w.request("pvc-c", 600);
            w.status("pvc-c")["robustness"] = json!("faulted");
            for node in NODES {
                w.fail("pvc-c", node, 900);
            }
        })
        .blocks(LonghornVolumeFaulted, "volume pvc-c (media/pvc-c) is faulted: it has no usable replica"),
    when("detached without a healthy replica")
        .cluster(|w| {
            for node in NODES {
                w.fail("pvc-c", node, 900);
            }
        })
        .blocks(
            LonghornVolumeFaulted,
            "volume pvc-c (media/pvc-c) is detached and has no healthy replica on a Ready node (not \
             healthy: r-worker1 on worker1, r-worker2 on worker2, r-worker3 on worker3)",
        ),
    when("detached without any replica")
        .cluster(|w| w.of(LonghornReplicas).retain(|replica| replica["spec"]["volumeName"] != "pvc-c"))
        .blocks(
            LonghornVolumeFaulted,
            "volume pvc-c (media/pvc-c) is detached and has no healthy replica on a Ready node (it has \
             no replicas)",
        ),
    when("never used, but once it was")
        .cluster(|w| {
            for node in NODES {
                w.replica("pvc-c", node)["healthyAt"] = json!("");
                w.replica("pvc-c", node)["lastHealthyAt"] = json!(ago(9_000));
            }
        })
        .blocks(
            LonghornVolumeFaulted,
            "volume pvc-c (media/pvc-c) is detached and has no healthy replica on a Ready node (not \
             healthy: r-worker1 on worker1, r-worker2 on worker2, r-worker3 on worker3)",
        ),
    when("the other replica of a detached volume is on a cordoned node")
        .cluster(|w| {
            w.cordon("worker3");
            w.detach("pvc-d", &["worker2", "worker3"]);
        })
        .blocks(
            LonghornDetachedReplicaOnTarget,
            "volume pvc-d (media/pvc-d) would block the drain of worker2: its other healthy replicas are \
             on cordoned nodes (r-worker3 on worker3), and node-drain-policy is \
             block-if-contains-last-replica",
        ),
];
