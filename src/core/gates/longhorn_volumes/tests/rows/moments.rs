//! Rows for handover and settle.

use super::*;

const ONE_DEGRADED: &str =
    "2 of 3 Longhorn volumes healthy (2 attached); 1 degraded only because of a node under maintenance";

#[rustfmt::skip]
pub(super) const HANDOVER: &[Row] = &[
    ("the engine of a moved volume has not been polled yet", |w| { w.fail("pvc-a", "worker2", 3); w.status("pvc-a")["robustness"] = json!("unknown"); w.engine("pvc-a")["replicaModeMap"] = json!(null); }, |c| c.moment = Handover, Block, LonghornVolumeRobustnessUnknown, "volume pvc-a (media/pvc-a) is attached, and its robustness is unknown"),
    ("degraded by the target, and the engine has no modes", |w| { w.fail("pvc-a", "worker2", 3); w.engine("pvc-a")["replicaModeMap"] = json!({}); }, |c| c.moment = Handover, Block, LonghornVolumeRobustnessUnknown, "volume pvc-a (media/pvc-a) is attached, but its engine has not reported the state of its replicas"),
    ("after a drain: the target's replicas have failed, the others are healthy", |w| { w.fail("pvc-a", "worker2", 30); w.fail("pvc-b", "worker2", 30); }, |c| c.moment = Handover, Pass, Passed, "1 of 3 Longhorn volumes healthy (2 attached); 2 degraded only because of a node under maintenance"),
    ("with a replacement that has no place", |w| { w.fail("pvc-a", "worker2", 700); let mut new = longhorn_replica("pvc-a", ""); new["spec"]["healthyAt"] = json!(""); w.of(LonghornReplicas).push(new); }, |c| c.moment = Handover, Pass, Passed, ONE_DEGRADED),
    ("a replica elsewhere has failed too", |w| { w.fail("pvc-a", "worker2", 30); w.fail("pvc-a", "worker3", 30); }, |c| c.moment = Handover, Block, LonghornVolumeDegraded, "volume pvc-a (media/pvc-a) has 1 of 2 replicas healthy outside worker2, not healthy: r-worker3 on worker3"),
    ("degraded, and not by the target", |w| w.fail("pvc-a", "worker3", 700), |c| c.moment = Handover, Block, LonghornVolumeDegraded, "volume pvc-a (media/pvc-a) is degraded (2 of 3 replicas healthy): Longhorn is waiting for r-worker3 on worker3 to recover; its replacement was due at 2026-11-30T00:58:21Z"),
    ("the target's stopped replica was the only one", |w| { w.attach("pvc-d", "worker1", &["worker2"]); w.fail("pvc-d", "worker2", 30); }, |c| c.moment = Handover, Block, LonghornLastReplicaOnTarget, "volume pvc-d (media/pvc-d) is attached to worker1, and its only healthy replica is r-worker2 on worker2; and 1 more"),
    ("a rebuild elsewhere", |w| w.rebuild("pvc-a", "worker3", 5), |c| c.moment = Handover, Block, LonghornVolumeRebuilding, "volume pvc-a (media/pvc-a) is rebuilding replica r-worker3 at 5%"),
    ("a rebuild on the target is given up anyway", |w| w.rebuild("pvc-a", "worker2", 5), |c| c.moment = Handover, Pass, Passed, ONE_DEGRADED),
    ("stuck in attaching after the drain", |w| w.status("pvc-b")["state"] = json!("attaching"), |c| c.moment = Handover, Block, LonghornVolumeInTransition, "volume pvc-b (media/pvc-b) is attaching"),
    ("a drain that went through is no longer predicted", |w| w.detach("scratch", &["worker2"]), |c| c.moment = Handover, Warn, LonghornDetachedReplicaOnTarget, "volume scratch (media/scratch) is detached, and its only healthy replica goes offline with the node: r-worker2 on worker2"),
    ("cordon-only: replicas on the target run on", |w| w.cordon("worker2"), |c| { scope(c, "service-restart"); c.moment = Handover; }, Pass, Passed, PASS_MESSAGE),
];

#[rustfmt::skip]
pub(super) const SETTLE: &[Row] = &[
    ("healthy again", same, |c| c.moment = Settle, Pass, Passed, PASS_MESSAGE),
    ("the target's replica is still failed", |w| w.fail("pvc-a", "worker2", 900), |c| c.moment = Settle, Block, LonghornVolumeDegraded, "volume pvc-a (media/pvc-a) is degraded (2 of 3 replicas healthy): Longhorn is waiting for r-worker2 on worker2 to recover; its replacement was due at 2026-11-30T00:55:01Z"),
    ("the target's replica is being rebuilt", |w| w.rebuild("pvc-a", "worker2", 80), |c| c.moment = Settle, Block, LonghornVolumeRebuilding, "volume pvc-a (media/pvc-a) is rebuilding replica r-worker2 at 80%"),
    ("others faulted after the return", |w| w.status("pvc-b")["robustness"] = json!("faulted"), |c| c.moment = Settle, Block, LonghornVolumeFaulted, "volume pvc-b (media/pvc-b) is faulted: it has no usable replica"),
    ("where the last replica is does not matter any more", |w| { w.attach("pvc-d", "worker1", &["worker2"]); w.detach("scratch", &["worker2"]); }, |c| c.moment = Settle, Pass, Passed, "5 Longhorn volumes healthy (3 attached)"),
];
