//! Rows for passing states and malformed input.

use super::*;

pub(super) const HEALTHY: &[Row] = &[
    when("all healthy, a detached one with three healthy replicas").passes(PASS_MESSAGE),
    when("replicas = nodes = 3 and all clean").input(|c| scope(c, "power-off")).passes(PASS_MESSAGE),
    when("no volumes").cluster(World::remove_volumes).passes("Longhorn has no volumes"),
    when("a volume in deletion is skipped")
        .cluster(|w| {
            w.fail("pvc-a", "worker3", 60);
            w.named(LonghornVolumes, "pvc-a")["metadata"]["deletionTimestamp"] = json!(ago(5));
        })
        .passes(PASS_MESSAGE),
    when("a replica in deletion is ignored if three others are healthy")
        .cluster(|w| {
            let mut old = longhorn_replica("pvc-a", "old");
            old["metadata"]["deletionTimestamp"] = json!(ago(5));
            w.of(LonghornReplicas).push(old);
        })
        .passes(PASS_MESSAGE),
    when("Standby: robustness is ignored")
        .cluster(|w| {
            w.spec("pvc-a")["Standby"] = json!(true);
            w.status("pvc-a")["robustness"] = json!("unknown");
            w.status("pvc-a")["restoreRequired"] = json!(true);
            w.status("pvc-a")["conditions"][1]["status"] = json!("True");
        })
        .passes(PASS_MESSAGE),
    when("soft anti-affinity: two replicas on one node, one on the target")
        .cluster(|w| w.replica("pvc-a", "worker3")["nodeID"] = json!("worker1"))
        .passes(PASS_MESSAGE),
    when("never attached, its replicas never used")
        .cluster(|w| {
            for node in NODES {
                w.replica("pvc-c", node)["healthyAt"] = json!("");
            }
        })
        .passes(PASS_MESSAGE),
    when("a failed leftover beside three healthy replicas")
        .cluster(|w| {
            let mut old = longhorn_replica("pvc-a", "worker3");
            old["metadata"]["name"] = json!("pvc-a-r-old");
            old["spec"]["failedAt"] = json!(ago(9_000));
            w.of(LonghornReplicas).push(old);
        })
        .passes(PASS_MESSAGE),
];

pub(super) const MALFORMED: &[Row] = &[
    when("an unknown state value")
        .cluster(|w| w.status("pvc-a")["state"] = json!("hibernating"))
        .is_unknown(ObservationMalformed, "volume pvc-a (media/pvc-a) has unrecognized status.state `hibernating`"),
    when("an unknown robustness value")
        .cluster(|w| w.status("pvc-a")["robustness"] = json!("splendid"))
        .is_unknown(ObservationMalformed, "volume pvc-a (media/pvc-a) has unrecognized status.robustness `splendid`"),
    when("no state yet")
        .cluster(|w| w.status("pvc-a")["state"] = json!(""))
        .is_unknown(ObservationMalformed, "volume pvc-a (media/pvc-a) has unrecognized status.state ``"),
    when("erasure-coded").cluster(|w| w.spec("pvc-a")["dataLayout"] = json!({"type": "sharded"})).is_unknown(
        LonghornVolumeRobustnessUnknown,
        "volume pvc-a (media/pvc-a) is erasure-coded (sharded), which this version of maint does not \
             support",
    ),
    when("no replicas wanted").cluster(|w| w.spec("pvc-a")["numberOfReplicas"] = json!(0)).is_unknown(
        ObservationMalformed,
        "Volume longhorn-system/pvc-a: spec.numberOfReplicas is 0, expected at least 1",
    ),
    when("a replica that cannot be decoded is not counted as missing")
        .cluster(|w| w.replica("pvc-a", "worker3")["failedAt"] = json!(null))
        .is_unknown(ObservationMalformed, "Replica longhorn-system/pvc-a-r-worker3: spec.failedAt is null"),
    when("a node that cannot be decoded does not count as a lost replica")
        .cluster(|w| w.of(Nodes)[2]["status"]["nodeInfo"] = json!(null))
        .is_unknown(ObservationMalformed, "Node worker3: status.nodeInfo is null"),
    when("an unused setting may be malformed")
        .cluster(|w| {
            w.of(LonghornSettings)
                .push(json!({"metadata": {"name": "priority-class", "namespace": "longhorn-system"}}));
        })
        .passes(PASS_MESSAGE),
    when("no settings at all: the wrong namespace?")
        .cluster(|w| {
            w.remove_volumes();
            w.of(LonghornSettings).clear();
        })
        .is_unknown(
            ObservationFailed,
            "Longhorn's CRDs exist, but namespace longhorn-system contains no Longhorn settings; set \
             [longhorn] namespace to where it runs, or remove the leftover CRDs",
        ),
];
