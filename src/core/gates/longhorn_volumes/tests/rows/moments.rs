//! Rows for handover and settle.

use super::*;

const ONE_DEGRADED: &str =
    "2 of 3 Longhorn volumes healthy (2 attached); 1 degraded only because of a node under maintenance";

pub(super) const HANDOVER: &[Row] = &[
    when("the engine of a moved volume has not been polled yet")
        .cluster(|w| {
            w.fail("pvc-a", "worker2", 3);
            w.status("pvc-a")["robustness"] = json!("unknown");
            w.engine("pvc-a")["replicaModeMap"] = json!(null);
        })
        .input(|c| c.moment = Handover)
        .blocks(
            LonghornVolumeRobustnessUnknown,
            "volume pvc-a (media/pvc-a) is attached, and its robustness is unknown",
        ),
    when("degraded by the target, and the engine has no modes")
        .cluster(|w| {
            w.fail("pvc-a", "worker2", 3);
            w.engine("pvc-a")["replicaModeMap"] = json!({});
        })
        .input(|c| c.moment = Handover)
        .blocks(
            LonghornVolumeRobustnessUnknown,
            "volume pvc-a (media/pvc-a) is attached, but its engine has not reported the state of its \
             replicas",
        ),
    when("after a drain: the target's replicas have failed, the others are healthy")
        .cluster(|w| {
            w.fail("pvc-a", "worker2", 30);
            w.fail("pvc-b", "worker2", 30);
        })
        .input(|c| c.moment = Handover)
        .passes(
            "1 of 3 Longhorn volumes healthy (2 attached); 2 degraded only because of a node under \
             maintenance",
        ),
    when("with a replacement that has no place")
        .cluster(|w| {
            w.fail("pvc-a", "worker2", 700);
            let mut new = longhorn_replica("pvc-a", "");
            new["spec"]["healthyAt"] = json!("");
            w.of(LonghornReplicas).push(new);
        })
        .input(|c| c.moment = Handover)
        .passes(ONE_DEGRADED),
    when("a replica elsewhere has failed too")
        .cluster(|w| {
            w.fail("pvc-a", "worker2", 30);
            w.fail("pvc-a", "worker3", 30);
        })
        .input(|c| c.moment = Handover)
        .blocks(
            LonghornVolumeDegraded,
            "volume pvc-a (media/pvc-a) has 1 of 2 replicas healthy outside worker2, not healthy: \
             r-worker3 on worker3",
        ),
    when("degraded, and not by the target")
        .cluster(|w| w.fail("pvc-a", "worker3", 700))
        .input(|c| c.moment = Handover)
        .blocks(
            LonghornVolumeDegraded,
            "volume pvc-a (media/pvc-a) is degraded (2 of 3 replicas healthy): Longhorn is waiting for \
             r-worker3 on worker3 to recover; its replacement was due at 2026-11-30T00:58:21Z",
        ),
    when("the target's stopped replica was the only one")
        .cluster(|w| {
            w.attach("pvc-d", "worker1", &["worker2"]);
            w.fail("pvc-d", "worker2", 30);
        })
        .input(|c| c.moment = Handover)
        .blocks(
            LonghornLastReplicaOnTarget,
            "volume pvc-d (media/pvc-d) is attached to worker1, and its only healthy replica is \
             r-worker2 on worker2; and 1 more",
        ),
    when("a rebuild elsewhere")
        .cluster(|w| w.rebuild("pvc-a", "worker3", 5))
        .input(|c| c.moment = Handover)
        .blocks(LonghornVolumeRebuilding, "volume pvc-a (media/pvc-a) is rebuilding replica r-worker3 at 5%"),
    when("a rebuild on the target is given up anyway")
        .cluster(|w| w.rebuild("pvc-a", "worker2", 5))
        .input(|c| c.moment = Handover)
        .passes(ONE_DEGRADED),
    when("stuck in attaching after the drain")
        .cluster(|w| w.status("pvc-b")["state"] = json!("attaching"))
        .input(|c| c.moment = Handover)
        .blocks(LonghornVolumeInTransition, "volume pvc-b (media/pvc-b) is attaching"),
    when("a drain that went through is no longer predicted")
        .cluster(|w| w.detach("scratch", &["worker2"]))
        .input(|c| c.moment = Handover)
        .warns(
            LonghornDetachedReplicaOnTarget,
            "volume scratch (media/scratch) is detached, and its only healthy replica goes offline with \
             the node: r-worker2 on worker2",
        ),
    when("cordon-only: replicas on the target run on")
        .cluster(|w| w.cordon("worker2"))
        .input(|c| {
            scope(c, "service-restart");
            c.moment = Handover;
        })
        .passes(PASS_MESSAGE),
];

pub(super) const SETTLE: &[Row] = &[
    when("healthy again").input(|c| c.moment = Settle).passes(PASS_MESSAGE),
    when("the target's replica is still failed")
        .cluster(|w| w.fail("pvc-a", "worker2", 900))
        .input(|c| c.moment = Settle)
        .blocks(
            LonghornVolumeDegraded,
            "volume pvc-a (media/pvc-a) is degraded (2 of 3 replicas healthy): Longhorn is waiting for \
             r-worker2 on worker2 to recover; its replacement was due at 2026-11-30T00:55:01Z",
        ),
    when("the target's replica is being rebuilt")
        .cluster(|w| w.rebuild("pvc-a", "worker2", 80))
        .input(|c| c.moment = Settle)
        .blocks(LonghornVolumeRebuilding, "volume pvc-a (media/pvc-a) is rebuilding replica r-worker2 at 80%"),
    when("others faulted after the return")
        .cluster(|w| w.status("pvc-b")["robustness"] = json!("faulted"))
        .input(|c| c.moment = Settle)
        .blocks(LonghornVolumeFaulted, "volume pvc-b (media/pvc-b) is faulted: it has no usable replica"),
    when("where the last replica is does not matter any more")
        .cluster(|w| {
            w.attach("pvc-d", "worker1", &["worker2"]);
            w.detach("scratch", &["worker2"]);
        })
        .input(|c| c.moment = Settle)
        .passes("5 Longhorn volumes healthy (3 attached)"),
];
