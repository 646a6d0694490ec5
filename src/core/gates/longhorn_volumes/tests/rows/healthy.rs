//! Rows for passing states and malformed input.

use super::*;

#[rustfmt::skip]
pub(super) const HEALTHY: &[Row] = &[
    ("all healthy, a detached one with three healthy replicas", same, start, Pass, Passed, PASS_MESSAGE),
    ("replicas = nodes = 3 and all clean", same, |c| scope(c, "power-off"), Pass, Passed, PASS_MESSAGE),
    ("no volumes", World::remove_volumes, start, Pass, Passed, "Longhorn has no volumes"),
    ("a volume in deletion is skipped", |w| { w.fail("pvc-a", "worker3", 60); w.named(LonghornVolumes, "pvc-a")["metadata"]["deletionTimestamp"] = json!(ago(5)); }, start, Pass, Passed, PASS_MESSAGE),
    ("a replica in deletion is ignored if three others are healthy", |w| { let mut old = longhorn_replica("pvc-a", "old"); old["metadata"]["deletionTimestamp"] = json!(ago(5)); w.of(LonghornReplicas).push(old); }, start, Pass, Passed, PASS_MESSAGE),
    ("Standby: robustness is ignored", |w| { w.spec("pvc-a")["Standby"] = json!(true); w.status("pvc-a")["robustness"] = json!("unknown"); w.status("pvc-a")["restoreRequired"] = json!(true); w.status("pvc-a")["conditions"][1]["status"] = json!("True"); }, start, Pass, Passed, PASS_MESSAGE),
    ("soft anti-affinity: two replicas on one node, one on the target", |w| w.replica("pvc-a", "worker3")["nodeID"] = json!("worker1"), start, Pass, Passed, PASS_MESSAGE),
    ("never attached, its replicas never used", |w| for node in NODES { w.replica("pvc-c", node)["healthyAt"] = json!(""); }, start, Pass, Passed, PASS_MESSAGE),
    ("a failed leftover beside three healthy replicas", |w| { let mut old = longhorn_replica("pvc-a", "worker3"); old["metadata"]["name"] = json!("pvc-a-r-old"); old["spec"]["failedAt"] = json!(ago(9_000)); w.of(LonghornReplicas).push(old); }, start, Pass, Passed, PASS_MESSAGE),
];

#[rustfmt::skip]
pub(super) const MALFORMED: &[Row] = &[
    ("an unknown state value", |w| w.status("pvc-a")["state"] = json!("hibernating"), start, Unknown, ObservationMalformed, "volume pvc-a (media/pvc-a) has unrecognized status.state `hibernating`"),
    ("an unknown robustness value", |w| w.status("pvc-a")["robustness"] = json!("splendid"), start, Unknown, ObservationMalformed, "volume pvc-a (media/pvc-a) has unrecognized status.robustness `splendid`"),
    ("no state yet", |w| w.status("pvc-a")["state"] = json!(""), start, Unknown, ObservationMalformed, "volume pvc-a (media/pvc-a) has unrecognized status.state ``"),
    ("erasure-coded", |w| w.spec("pvc-a")["dataLayout"] = json!({"type": "sharded"}), start, Unknown, LonghornVolumeRobustnessUnknown, "volume pvc-a (media/pvc-a) is erasure-coded (sharded), which this version of maint does not support"),
    ("no replicas wanted", |w| w.spec("pvc-a")["numberOfReplicas"] = json!(0), start, Unknown, ObservationMalformed, "Volume longhorn-system/pvc-a: spec.numberOfReplicas is 0, expected at least 1"),
    ("a replica that cannot be decoded is not counted as missing", |w| w.replica("pvc-a", "worker3")["failedAt"] = json!(null), start, Unknown, ObservationMalformed, "Replica longhorn-system/pvc-a-r-worker3: spec.failedAt is null"),
    ("a node that cannot be decoded does not count as a lost replica", |w| w.of(Nodes)[2]["status"]["nodeInfo"] = json!(null), start, Unknown, ObservationMalformed, "Node worker3: status.nodeInfo is null"),
    ("an unused setting may be malformed", |w| w.of(LonghornSettings).push(json!({"metadata": {"name": "priority-class", "namespace": "longhorn-system"}})), start, Pass, Passed, PASS_MESSAGE),
    ("no settings at all: the wrong namespace?", |w| { w.remove_volumes(); w.of(LonghornSettings).clear(); }, start, Unknown, ObservationFailed, "Longhorn's CRDs exist, but namespace longhorn-system contains no Longhorn settings; set [longhorn] namespace to where it runs, or remove the leftover CRDs"),
];
