//! Rows for attached volumes with an operation in progress, and for volumes in transition.

use super::*;

pub(super) const OPERATIONS: &[Row] = &[
    when("a replica that the engine knows by address and not by mode")
        .cluster(|w| remove(&mut w.engine("pvc-a")["replicaModeMap"], "pvc-a-r-worker3"))
        .blocks(LonghornVolumeRebuilding, "volume pvc-a (media/pvc-a) is rebuilding replica r-worker3"),
    when("mode WO although robustness lags")
        .cluster(|w| w.engine("pvc-a")["replicaModeMap"]["pvc-a-r-worker3"] = json!("WO"))
        .blocks(LonghornVolumeRebuilding, "volume pvc-a (media/pvc-a) is rebuilding replica r-worker3"),
    when("isRebuilding alone")
        .cluster(|w| {
            w.engine("pvc-a")["rebuildStatus"] = json!({"tcp://worker3:10000": {"isRebuilding": true, "progress": 99}});
        })
        .blocks(LonghornVolumeRebuilding, "volume pvc-a (media/pvc-a) is rebuilding replica r-worker3 at 99%"),
    when("a finished rebuild stays in the status")
        .cluster(|w| {
            w.engine("pvc-a")["rebuildStatus"] =
                json!({"tcp://worker3:10000": {"isRebuilding": false, "progress": 100, "state": "complete"}});
        })
        .passes(PASS_MESSAGE),
    when("a rebuild in progress while rebuilding is disabled says so")
        .cluster(|w| {
            w.setting("concurrent-replica-rebuild-per-node-limit", "0");
            w.rebuild("pvc-a", "worker3", 7);
        })
        .blocks(
            LonghornVolumeRebuilding,
            "volume pvc-a (media/pvc-a) is rebuilding replica r-worker3 at 7%; rebuilding is disabled \
             (concurrent-replica-rebuild-per-node-limit = 0), so the volume cannot recover by itself",
        ),
    when("a mode that is not known")
        .cluster(|w| w.engine("pvc-a")["replicaModeMap"]["pvc-a-r-x"] = json!("RO"))
        .is_unknown(ObservationMalformed, "volume pvc-a (media/pvc-a) has replica r-x in unknown mode `RO`"),
    when("a replica is to be moved away")
        .cluster(|w| w.replica("pvc-a", "worker3")["evictionRequested"] = json!(true))
        .blocks(
            LonghornVolumeRebuilding,
            "volume pvc-a (media/pvc-a) has a replica that is marked for eviction: r-worker3 on worker3",
        ),
    when("the same in status, as before 1.6")
        .cluster(|w| {
            let replica = w.named(LonghornReplicas, "pvc-a-r-worker3");
            remove(&mut replica["spec"], "evictionRequested");
            replica["status"]["evictionRequested"] = json!(true);
        })
        .blocks(
            LonghornVolumeRebuilding,
            "volume pvc-a (media/pvc-a) has a replica that is marked for eviction: r-worker3 on worker3",
        ),
    when("a replica that is placed and not filled yet")
        .cluster(|w| {
            let mut new = longhorn_replica("pvc-a", "worker3");
            new["metadata"]["name"] = json!("pvc-a-r-new");
            new["spec"]["healthyAt"] = json!("");
            w.of(LonghornReplicas).push(new);
        })
        .blocks(
            LonghornVolumeRebuilding,
            "volume pvc-a (media/pvc-a) has a replica that is not rebuilt yet: r-new on worker3",
        ),
    when("the engine expands")
        .cluster(|w| w.engine("pvc-a")["isExpanding"] = json!(true))
        .blocks(LonghornVolumeExpanding, "volume pvc-a (media/pvc-a) is being expanded"),
    when("a detached volume that is to grow")
        .cluster(|w| w.status("pvc-c")["expansionRequired"] = json!(true))
        .blocks(LonghornVolumeExpanding, "volume pvc-c (media/pvc-c) is being expanded"),
    when("wanted and real size differ").cluster(|w| w.spec("pvc-a")["size"] = json!("3221225472")).blocks(
        LonghornVolumeExpanding,
        "volume pvc-a (media/pvc-a) is being expanded: its engine has 2147483648 of 3221225472 bytes",
    ),
    when("the engine does not report its size")
        .cluster(|w| remove(w.engine("pvc-a"), "currentSize"))
        .is_unknown(ObservationMalformed, "volume pvc-a (media/pvc-a) has an engine that does not report its size"),
    when("the engine does not report whether it is expanding")
        .cluster(|w| remove(w.engine("pvc-a"), "isExpanding"))
        .is_unknown(
            ObservationMalformed,
            "volume pvc-a (media/pvc-a) has an engine that does not report whether it is expanding",
        ),
    when("the engine is not running").cluster(|w| w.engine("pvc-a")["currentState"] = json!("error")).blocks(
        LonghornVolumeRobustnessUnknown,
        "volume pvc-a (media/pvc-a) is attached, but its engine is in state error",
    ),
    when("attached without an engine")
        .cluster(|w| w.of(LonghornEngines).retain(|engine| engine["spec"]["volumeName"] != "pvc-a"))
        .is_unknown(
            LonghornVolumeRobustnessUnknown,
            "volume pvc-a (media/pvc-a) is attached but has no engine, so the state of its replicas is \
             unknown",
        ),
    when("attached with an engine in deletion")
        .cluster(|w| w.named(LonghornEngines, "pvc-a-e-0")["metadata"]["deletionTimestamp"] = json!(ago(3)))
        .is_unknown(
            LonghornVolumeRobustnessUnknown,
            "volume pvc-a (media/pvc-a) is attached but has no engine, so the state of its replicas is \
             unknown",
        ),
    when("two engines")
        .cluster(|w| {
            let mut second = longhorn_engine("pvc-a", &NODES);
            second["metadata"]["name"] = json!("pvc-a-e-1");
            w.of(LonghornEngines).push(second);
        })
        .blocks(
            LonghornVolumeMigrating,
            "volume pvc-a (media/pvc-a) has 2 engines: it is being migrated or switched over",
        ),
    when("migrating")
        .cluster(|w| w.spec("pvc-a")["migrationNodeID"] = json!("worker3"))
        .blocks(LonghornVolumeMigrating, "volume pvc-a (media/pvc-a) is migrating to node worker3"),
    when("switching over").cluster(|w| w.status("pvc-a")["switchoverState"] = json!("suspending")).blocks(
        LonghornVolumeMigrating,
        "volume pvc-a (media/pvc-a) has an engine switchover in progress (suspending)",
    ),
    when("restoring, by condition in the old spelling")
        .cluster(|w| {
            w.status("pvc-a")["restoreRequired"] = json!(true);
            w.status("pvc-a")["conditions"][1] =
                json!({"type": "restore", "status": "True", "reason": "RestoreInProgress", "message": ""});
        })
        .blocks(
            LonghornVolumeRestoring,
            "volume pvc-a (media/pvc-a) is being restored from a backup (RestoreInProgress)",
        ),
    when("a detached volume that is yet to be restored")
        .cluster(|w| w.status("pvc-c")["restoreRequired"] = json!(true))
        .blocks(LonghornVolumeRestoring, "volume pvc-c (media/pvc-c) is waiting to be restored from a backup"),
    when("Standby: restoring right now")
        .cluster(|w| {
            w.spec("pvc-a")["Standby"] = json!(true);
            w.engine("pvc-a")["restoreStatus"] = json!({"tcp://worker1:10000": {"isRestoring": true}});
        })
        .blocks(LonghornVolumeRestoring, "volume pvc-a (media/pvc-a) is being restored from a backup"),
    when("attaching, since its attachment was created")
        .cluster(|w| {
            w.status("pvc-a")["state"] = json!("attaching");
            w.of(VolumeAttachments)[0]["metadata"]["creationTimestamp"] = json!(ago(300));
            w.of(VolumeAttachments)[0]["status"]["attached"] = json!(false);
        })
        .blocks(LonghornVolumeInTransition, "volume pvc-a (media/pvc-a) has been attaching for 5m"),
    when("attaching for too long")
        .cluster(|w| {
            w.status("pvc-a")["state"] = json!("attaching");
            w.spec("pvc-a")["accessMode"] = json!("rwx");
            w.of(VolumeAttachments)[0]["metadata"]["creationTimestamp"] = json!(ago(301));
            w.of(VolumeAttachments)[0]["status"]["attached"] = json!(false);
        })
        .blocks(
            LonghornVolumeInTransition,
            "volume pvc-a (media/pvc-a) has been attaching for 5m1s and is stuck (limit 5m)",
        ),
    when("detaching, since its attachment was deleted")
        .cluster(|w| {
            w.status("pvc-a")["state"] = json!("detaching");
            w.of(VolumeAttachments)[0]["metadata"]["deletionTimestamp"] = json!(ago(400));
        })
        .blocks(
            LonghornVolumeInTransition,
            "volume pvc-a (media/pvc-a) has been detaching for 6m40s and is stuck (limit 5m)",
        ),
    when("detached between two attempts to attach").cluster(|w| w.request("pvc-c", 54)).blocks(
        LonghornVolumeInTransition,
        "volume pvc-c (media/pvc-c) is detached, but has been waiting to attach to worker3 for 54s",
    ),
    when("detached after its engine failed")
        .cluster(|w| {
            w.request("pvc-c", 54);
            w.status("pvc-c")["robustness"] = json!("faulted");
        })
        .blocks(
            LonghornVolumeInTransition,
            "volume pvc-c (media/pvc-c) is detached, but has been waiting to attach to worker3 for 54s: \
             its engine failed",
        ),
    when("creating").cluster(|w| w.status("pvc-c")["state"] = json!("creating")).blocks(
        LonghornVolumeInTransition,
        "volume pvc-c (media/pvc-c) has been creating for 10d and is stuck (limit 5m)",
    ),
    when("detaching, without a start time")
        .cluster(|w| w.status("pvc-b")["state"] = json!("detaching"))
        .blocks(LonghornVolumeInTransition, "volume pvc-b (media/pvc-b) is detaching"),
];
