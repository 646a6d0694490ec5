//! Rows for unhealthy attached volumes.

use super::*;

pub(super) const DEGRADED: &[Row] = &[
    when(" waiting for replenishment").cluster(|w| w.fail("pvc-a", "worker3", 180)).blocks(
        LonghornVolumeDegraded,
        "volume pvc-a (media/pvc-a) is degraded (2 of 3 replicas healthy): Longhorn is waiting for \
             r-worker3 on worker3 to recover; it will be replaced at 2026-11-30T01:07:01Z",
    ),
    when(" replenishment due to the second").cluster(|w| w.fail("pvc-a", "worker3", 601)).blocks(
        LonghornVolumeDegraded,
        "volume pvc-a (media/pvc-a) is degraded (2 of 3 replicas healthy): Longhorn is waiting for \
             r-worker3 on worker3 to recover; its replacement was due at 2026-11-30T01:00:00Z",
    ),
    when(" an interval per data engine")
        .cluster(|w| {
            w.setting("replica-replenishment-wait-interval", r#"{"v1":"60","v2":"1"}"#);
            w.fail("pvc-a", "worker3", 30);
        })
        .blocks(
            LonghornVolumeDegraded,
            "volume pvc-a (media/pvc-a) is degraded (2 of 3 replicas healthy): Longhorn is waiting for \
             r-worker3 on worker3 to recover; it will be replaced at 2026-11-30T01:00:31Z",
        ),
    when("an interval that cannot be read does not hide the block")
        .cluster(|w| {
            w.setting("replica-replenishment-wait-interval", "soon");
            w.fail("pvc-a", "worker3", 30);
        })
        .blocks(
            LonghornVolumeDegraded,
            "volume pvc-a (media/pvc-a) is degraded (2 of 3 replicas healthy): Longhorn is waiting for \
             r-worker3 on worker3 to recover; the end of the wait is unknown (setting \
             replica-replenishment-wait-interval is `soon`, expected an integer)",
        ),
    when(" rebuilding")
        .cluster(|w| w.rebuild("pvc-a", "worker3", 42))
        .blocks(LonghornVolumeRebuilding, "volume pvc-a (media/pvc-a) is rebuilding replica r-worker3 at 42%"),
    when("13 volumes degraded: one is reported, the others are counted")
        .cluster(|w| {
            for number in 10..23 {
                let name = format!("pvc-{number}");
                w.attach(&name, "worker1", &NODES);
                w.fail(&name, "worker3", 700);
            }
        })
        .blocks(
            LonghornVolumeDegraded,
            "volume pvc-10 (media/pvc-10) is degraded (2 of 3 replicas healthy): Longhorn is waiting for \
             r-worker3 on worker3 to recover; its replacement was due at 2026-11-30T00:58:21Z; and 12 \
             more",
        ),
    when("another node down, the last readable replica on the target")
        .cluster(|w| {
            w.node_not_ready("worker1");
            w.fail("pvc-b", "worker1", 60);
            w.replica("pvc-b", "worker3")["failedAt"] = json!(ago(60));
        })
        .blocks(
            LonghornLastReplicaOnTarget,
            "volume pvc-b (media/pvc-b) is attached to worker2, and its only healthy replica is \
             r-worker2 on worker2; and 3 more",
        ),
    when("a replica's node that is not Ready does not count, although Longhorn still says healthy")
        .cluster(|w| w.node_not_ready("worker3"))
        .blocks(
            LonghornVolumeDegraded,
            "volume pvc-a (media/pvc-a) has 2 of 3 replicas healthy, not healthy: r-worker3 on worker3; \
             and 2 more",
        ),
    when("one volume degraded").cluster(|w| w.fail("pvc-b", "worker1", 7_200)).blocks(
        LonghornVolumeDegraded,
        "volume pvc-b (media/pvc-b) is degraded (2 of 3 replicas healthy): Longhorn is waiting for \
             r-worker1 on worker1 to recover; its replacement was due at 2026-11-29T23:10:01Z",
    ),
    when("a failed replica that is never used again").cluster(|w| w.fail("pvc-a", "worker2", 86_400)).blocks(
        LonghornVolumeDegraded,
        "volume pvc-a (media/pvc-a) is degraded (2 of 3 replicas healthy): Longhorn is waiting for \
             r-worker2 on worker2 to recover; its replacement was due at 2026-11-29T01:10:01Z",
    ),
    when("cannot be placed, reason shown")
        .cluster(|w| {
            w.fail("pvc-a", "worker3", 7_200);
            w.replica("pvc-a", "worker3")["diskID"] = json!("");
            w.status("pvc-a")["conditions"][0] = json!({
                "type": "scheduled",
                "status": "False",
                "reason": "ReplicaSchedulingFailure",
                "message": "insufficient storage",
            });
        })
        .blocks(
            LonghornVolumeDegraded,
            "volume pvc-a (media/pvc-a) is degraded (2 of 3 replicas healthy): a replica cannot be \
             scheduled (ReplicaSchedulingFailure: insufficient storage)",
        ),
    when("rebuilding disabled")
        .cluster(|w| {
            w.setting("concurrent-replica-rebuild-per-node-limit", "0");
            w.fail("pvc-a", "worker3", 7_200);
            w.replica("pvc-a", "worker3")["diskID"] = json!("");
        })
        .blocks(
            LonghornVolumeDegraded,
            "volume pvc-a (media/pvc-a) is degraded (2 of 3 replicas healthy): rebuilding is disabled \
             (concurrent-replica-rebuild-per-node-limit = 0), so the volume cannot recover by itself",
        ),
    when("data engine v2 does not wait without fast rebuilding")
        .cluster(|w| {
            w.spec("pvc-b")["dataEngine"] = json!("v2");
            w.fail("pvc-b", "worker3", 60);
        })
        .blocks(
            LonghornVolumeDegraded,
            "volume pvc-b (media/pvc-b) is degraded (2 of 3 replicas healthy): no rebuild is in \
             progress; and 1 more",
        ),
    when("data engine v2 waits with fast rebuilding")
        .cluster(|w| {
            w.of(LonghornSettings).push(longhorn_setting("fast-replica-rebuild-enabled", r#"{"v2":"true"}"#));
            w.spec("pvc-b")["dataEngine"] = json!("v2");
            w.fail("pvc-b", "worker3", 60);
        })
        .blocks(
            LonghornVolumeDegraded,
            "volume pvc-b (media/pvc-b) is degraded (2 of 3 replicas healthy): Longhorn is waiting for \
             r-worker3 on worker3 to recover; it will be replaced at 2026-11-30T01:09:01Z; and 1 more",
        ),
    when("data engine v2 on the target, healthy").cluster(|w| w.spec("pvc-b")["dataEngine"] = json!("v2")).warns(
        LonghornDataEngineV2OnTarget,
        "volume pvc-b (media/pvc-b) uses data engine v2 on worker2; v2 rebuilds are known to fail \
             after a reboot",
    ),
    when("faulted while attached")
        .cluster(|w| w.status("pvc-a")["robustness"] = json!("faulted"))
        .blocks(LonghornVolumeFaulted, "volume pvc-a (media/pvc-a) is faulted: it has no usable replica"),
    when("unknown while attached").cluster(|w| w.status("pvc-a")["robustness"] = json!("unknown")).blocks(
        LonghornVolumeRobustnessUnknown,
        "volume pvc-a (media/pvc-a) is attached, and its robustness is unknown",
    ),
    when("a replica in mode ERR")
        .cluster(|w| w.engine("pvc-a")["replicaModeMap"]["pvc-a-r-worker3"] = json!("ERR"))
        .blocks(
            LonghornVolumeDegraded,
            "volume pvc-a (media/pvc-a) has 2 of 3 replicas healthy, not healthy: r-worker3 on worker3",
        ),
    when("attached, a replica on a node that no longer exists")
        .cluster(|w| w.replica("pvc-a", "worker3")["nodeID"] = json!("gone1"))
        .blocks(
            LonghornVolumeDegraded,
            "volume pvc-a (media/pvc-a) has a replica on a node that no longer exists: r-worker3 on gone1",
        ),
];
