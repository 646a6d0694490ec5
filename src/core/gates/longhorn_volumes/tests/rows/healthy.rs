//! Rows for passing states and malformed input.

use super::*;

pub(super) const HEALTHY: &[Row] = &[
    ("all healthy, a detached one with three healthy replicas", |_| {}, PASS, PASSED, PASS_MESSAGE),
    ("replicas = nodes = 3 and all clean", |w| w.scope("power-off"), PASS, PASSED, PASS_MESSAGE),
    (
        "no volumes",
        |w| (w.docs.volumes.clear(), w.docs.replicas.clear(), w.docs.engines.clear()).0,
        PASS,
        PASSED,
        "Longhorn has no volumes",
    ),
    (
        "a volume in deletion is skipped",
        |w| {
            w.fail("pvc-a", "worker3", 60);
            World::find(&mut w.docs.volumes, "pvc-a")["metadata"]["deletionTimestamp"] = json!(ago(5));
        },
        PASS,
        PASSED,
        PASS_MESSAGE,
    ),
    (
        "a replica in deletion is ignored if three others are healthy",
        |w| {
            let mut old = longhorn_replica("pvc-a", "old");
            old["metadata"]["deletionTimestamp"] = json!(ago(5));
            w.docs.replicas.push(old);
        },
        PASS,
        PASSED,
        PASS_MESSAGE,
    ),
    (
        "Standby: robustness is ignored",
        |w| {
            w.spec("pvc-a")["Standby"] = json!(true);
            w.status("pvc-a")["robustness"] = json!("unknown");
            w.status("pvc-a")["restoreRequired"] = json!(true);
            w.status("pvc-a")["conditions"][1]["status"] = json!("True");
        },
        PASS,
        PASSED,
        PASS_MESSAGE,
    ),
    (
        "soft anti-affinity: two replicas on one node, one on the target",
        |w| {
            w.replica("pvc-a", "worker3")["nodeID"] = json!("worker1");
        },
        PASS,
        PASSED,
        PASS_MESSAGE,
    ),
    (
        "never attached, its replicas never used",
        |w| {
            for node in NODES {
                w.replica("pvc-c", node)["healthyAt"] = json!("");
            }
        },
        PASS,
        PASSED,
        PASS_MESSAGE,
    ),
    (
        "a failed leftover beside three healthy replicas",
        |w| {
            let mut old = longhorn_replica("pvc-a", "worker3");
            old["metadata"]["name"] = json!("pvc-a-r-old");
            old["spec"]["failedAt"] = json!(ago(9_000));
            w.docs.replicas.push(old);
        },
        PASS,
        PASSED,
        PASS_MESSAGE,
    ),
];

pub(super) const MALFORMED: &[Row] = &[
    (
        "an unknown state value",
        |w| w.status("pvc-a")["state"] = json!("hibernating"),
        UNKNOWN,
        Reason::ObservationMalformed,
        "volume pvc-a (media/pvc-a) has unrecognized status.state `hibernating`",
    ),
    (
        "an unknown robustness value",
        |w| w.status("pvc-a")["robustness"] = json!("splendid"),
        UNKNOWN,
        Reason::ObservationMalformed,
        "volume pvc-a (media/pvc-a) has unrecognized status.robustness `splendid`",
    ),
    (
        "no state yet",
        |w| w.status("pvc-a")["state"] = json!(""),
        UNKNOWN,
        Reason::ObservationMalformed,
        "volume pvc-a (media/pvc-a) has unrecognized status.state ``",
    ),
    (
        "erasure-coded",
        |w| w.spec("pvc-a")["dataLayout"] = json!({"type": "sharded"}),
        UNKNOWN,
        Reason::LonghornVolumeRobustnessUnknown,
        "volume pvc-a (media/pvc-a) is erasure-coded (sharded), which this version of maint does not support",
    ),
    (
        "no replicas wanted",
        |w| w.spec("pvc-a")["numberOfReplicas"] = json!(0),
        UNKNOWN,
        Reason::ObservationMalformed,
        "Volume longhorn-system/pvc-a: spec.numberOfReplicas is 0, expected at least 1",
    ),
    (
        "a replica that cannot be decoded is not counted as missing",
        |w| w.replica("pvc-a", "worker3")["failedAt"] = json!(null),
        UNKNOWN,
        Reason::ObservationMalformed,
        "Replica longhorn-system/pvc-a-r-worker3: spec.failedAt is null",
    ),
    (
        "a node that cannot be decoded does not count as a lost replica",
        |w| w.nodes[2]["status"]["nodeInfo"] = json!(null),
        UNKNOWN,
        Reason::ObservationMalformed,
        "Node worker3: status.nodeInfo is null",
    ),
    (
        "an unused setting may be malformed",
        |w| w.docs.settings.push(json!({"metadata": {"name": "priority-class", "namespace": "longhorn-system"}})),
        PASS,
        PASSED,
        PASS_MESSAGE,
    ),
    (
        "no settings at all: the wrong namespace?",
        |w| w.docs = LonghornDocuments::default(),
        UNKNOWN,
        Reason::ObservationFailed,
        "Longhorn's CRDs exist, but namespace longhorn-system contains no Longhorn settings; set [longhorn] \
         namespace to where it runs, or remove the leftover CRDs",
    ),
];
