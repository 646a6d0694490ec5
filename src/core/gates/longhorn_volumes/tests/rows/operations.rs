//! Rows for attached volumes with an operation in progress, and for volumes in transition.

use super::*;

pub(super) const OPERATIONS: &[Row] = &[
    (
        "a replica that the engine knows by address and not by mode",
        |w| remove(&mut w.engine("pvc-a")["replicaModeMap"], "pvc-a-r-worker3"),
        BLOCK,
        Reason::LonghornVolumeRebuilding,
        "volume pvc-a (media/pvc-a) is rebuilding replica r-worker3",
    ),
    (
        "mode WO although robustness lags",
        |w| w.engine("pvc-a")["replicaModeMap"]["pvc-a-r-worker3"] = json!("WO"),
        BLOCK,
        Reason::LonghornVolumeRebuilding,
        "volume pvc-a (media/pvc-a) is rebuilding replica r-worker3",
    ),
    (
        "isRebuilding alone",
        |w| w.engine("pvc-a")["rebuildStatus"] = json!({"tcp://worker3:10000": {"isRebuilding": true, "progress": 99}}),
        BLOCK,
        Reason::LonghornVolumeRebuilding,
        "volume pvc-a (media/pvc-a) is rebuilding replica r-worker3 at 99%",
    ),
    (
        "a finished rebuild stays in the status",
        |w| {
            w.engine("pvc-a")["rebuildStatus"] =
                json!({"tcp://worker3:10000": {"isRebuilding": false, "progress": 100, "state": "complete"}});
        },
        PASS,
        PASSED,
        PASS_MESSAGE,
    ),
    (
        "a rebuild in progress while rebuilding is disabled says so",
        |w| {
            w.set("concurrent-replica-rebuild-per-node-limit", "0");
            w.rebuild("pvc-a", "worker3", 7);
        },
        BLOCK,
        Reason::LonghornVolumeRebuilding,
        "volume pvc-a (media/pvc-a) is rebuilding replica r-worker3 at 7%; rebuilding is disabled \
         (concurrent-replica-rebuild-per-node-limit = 0), so the volume cannot recover by itself",
    ),
    (
        "a mode that is not known",
        |w| w.engine("pvc-a")["replicaModeMap"]["pvc-a-r-x"] = json!("RO"),
        UNKNOWN,
        Reason::ObservationMalformed,
        "volume pvc-a (media/pvc-a) has replica r-x in unknown mode `RO`",
    ),
    (
        "a replica is to be moved away",
        |w| w.replica("pvc-a", "worker3")["evictionRequested"] = json!(true),
        BLOCK,
        Reason::LonghornVolumeRebuilding,
        "volume pvc-a (media/pvc-a) has a replica that is marked for eviction: r-worker3 on worker3",
    ),
    (
        "the same in status, as before 1.6",
        |w| {
            let replica = World::find(&mut w.docs.replicas, "pvc-a-r-worker3");
            remove(&mut replica["spec"], "evictionRequested");
            replica["status"]["evictionRequested"] = json!(true);
        },
        BLOCK,
        Reason::LonghornVolumeRebuilding,
        "volume pvc-a (media/pvc-a) has a replica that is marked for eviction: r-worker3 on worker3",
    ),
    (
        "a replica that is placed and not filled yet",
        |w| {
            let mut new = longhorn_replica("pvc-a", "worker3");
            new["metadata"]["name"] = json!("pvc-a-r-new");
            new["spec"]["healthyAt"] = json!("");
            w.docs.replicas.push(new);
        },
        BLOCK,
        Reason::LonghornVolumeRebuilding,
        "volume pvc-a (media/pvc-a) has a replica that is not rebuilt yet: r-new on worker3",
    ),
    (
        "the engine expands",
        |w| w.engine("pvc-a")["isExpanding"] = json!(true),
        BLOCK,
        Reason::LonghornVolumeExpanding,
        "volume pvc-a (media/pvc-a) is being expanded",
    ),
    (
        "a detached volume that is to grow",
        |w| w.status("pvc-c")["expansionRequired"] = json!(true),
        BLOCK,
        Reason::LonghornVolumeExpanding,
        "volume pvc-c (media/pvc-c) is being expanded",
    ),
    (
        "wanted and real size differ",
        |w| w.spec("pvc-a")["size"] = json!("3221225472"),
        BLOCK,
        Reason::LonghornVolumeExpanding,
        "volume pvc-a (media/pvc-a) is being expanded: its engine has 2147483648 of 3221225472 bytes",
    ),
    (
        "the engine does not report its size",
        |w| remove(w.engine("pvc-a"), "currentSize"),
        UNKNOWN,
        Reason::ObservationMalformed,
        "volume pvc-a (media/pvc-a) has an engine that does not report its size",
    ),
    (
        "the engine does not report whether it is expanding",
        |w| remove(w.engine("pvc-a"), "isExpanding"),
        UNKNOWN,
        Reason::ObservationMalformed,
        "volume pvc-a (media/pvc-a) has an engine that does not report whether it is expanding",
    ),
    (
        "the engine is not running",
        |w| w.engine("pvc-a")["currentState"] = json!("error"),
        BLOCK,
        Reason::LonghornVolumeRobustnessUnknown,
        "volume pvc-a (media/pvc-a) is attached, but its engine is in state error",
    ),
    (
        "attached without an engine",
        |w| w.docs.engines.retain(|engine| engine["spec"]["volumeName"] != "pvc-a"),
        UNKNOWN,
        Reason::LonghornVolumeRobustnessUnknown,
        "volume pvc-a (media/pvc-a) is attached but has no engine, so the state of its replicas is unknown",
    ),
    (
        "attached with an engine in deletion",
        |w| World::find(&mut w.docs.engines, "pvc-a-e-0")["metadata"]["deletionTimestamp"] = json!(ago(3)),
        UNKNOWN,
        Reason::LonghornVolumeRobustnessUnknown,
        "volume pvc-a (media/pvc-a) is attached but has no engine, so the state of its replicas is unknown",
    ),
    (
        "two engines",
        |w| {
            let mut second = longhorn_engine("pvc-a", &NODES);
            second["metadata"]["name"] = json!("pvc-a-e-1");
            w.docs.engines.push(second);
        },
        BLOCK,
        Reason::LonghornVolumeMigrating,
        "volume pvc-a (media/pvc-a) has 2 engines: it is being migrated or switched over",
    ),
    (
        "migrating",
        |w| w.spec("pvc-a")["migrationNodeID"] = json!("worker3"),
        BLOCK,
        Reason::LonghornVolumeMigrating,
        "volume pvc-a (media/pvc-a) is migrating to node worker3",
    ),
    (
        "switching over",
        |w| w.status("pvc-a")["switchoverState"] = json!("suspending"),
        BLOCK,
        Reason::LonghornVolumeMigrating,
        "volume pvc-a (media/pvc-a) has an engine switchover in progress (suspending)",
    ),
    (
        "restoring, by condition in the old spelling",
        |w| {
            w.status("pvc-a")["restoreRequired"] = json!(true);
            w.status("pvc-a")["conditions"][1] =
                json!({"type": "restore", "status": "True", "reason": "RestoreInProgress", "message": ""});
        },
        BLOCK,
        Reason::LonghornVolumeRestoring,
        "volume pvc-a (media/pvc-a) is being restored from a backup (RestoreInProgress)",
    ),
    (
        "a detached volume that is yet to be restored",
        |w| w.status("pvc-c")["restoreRequired"] = json!(true),
        BLOCK,
        Reason::LonghornVolumeRestoring,
        "volume pvc-c (media/pvc-c) is waiting to be restored from a backup",
    ),
    (
        "Standby: restoring right now",
        |w| {
            w.spec("pvc-a")["Standby"] = json!(true);
            w.engine("pvc-a")["restoreStatus"] = json!({"tcp://worker1:10000": {"isRestoring": true}});
        },
        BLOCK,
        Reason::LonghornVolumeRestoring,
        "volume pvc-a (media/pvc-a) is being restored from a backup",
    ),
    (
        "attaching, since its attachment was created",
        |w| {
            w.status("pvc-a")["state"] = json!("attaching");
            w.attachments[0]["metadata"]["creationTimestamp"] = json!(ago(300));
            w.attachments[0]["status"]["attached"] = json!(false);
        },
        BLOCK,
        Reason::LonghornVolumeInTransition,
        "volume pvc-a (media/pvc-a) has been attaching for 5m",
    ),
    (
        "attaching for too long",
        |w| {
            w.status("pvc-a")["state"] = json!("attaching");
            w.spec("pvc-a")["accessMode"] = json!("rwx");
            w.attachments[0]["metadata"]["creationTimestamp"] = json!(ago(301));
            w.attachments[0]["status"]["attached"] = json!(false);
        },
        BLOCK,
        Reason::LonghornVolumeInTransition,
        "volume pvc-a (media/pvc-a) has been attaching for 5m1s and is stuck (limit 5m)",
    ),
    (
        "detaching, since its attachment was deleted",
        |w| {
            w.status("pvc-a")["state"] = json!("detaching");
            w.attachments[0]["metadata"]["deletionTimestamp"] = json!(ago(400));
        },
        BLOCK,
        Reason::LonghornVolumeInTransition,
        "volume pvc-a (media/pvc-a) has been detaching for 6m40s and is stuck (limit 5m)",
    ),
    (
        "detached between two attempts to attach",
        |w| w.request("pvc-c", 54),
        BLOCK,
        Reason::LonghornVolumeInTransition,
        "volume pvc-c (media/pvc-c) is detached, but has been waiting to attach to worker3 for 54s",
    ),
    (
        "detached after its engine failed",
        |w| {
            w.request("pvc-c", 54);
            w.status("pvc-c")["robustness"] = json!("faulted");
        },
        BLOCK,
        Reason::LonghornVolumeInTransition,
        "volume pvc-c (media/pvc-c) is detached, but has been waiting to attach to worker3 for 54s: its engine failed",
    ),
    (
        "creating",
        |w| w.status("pvc-c")["state"] = json!("creating"),
        BLOCK,
        Reason::LonghornVolumeInTransition,
        "volume pvc-c (media/pvc-c) has been creating for 10d and is stuck (limit 5m)",
    ),
    (
        "detaching, without a start time",
        |w| w.status("pvc-b")["state"] = json!("detaching"),
        BLOCK,
        Reason::LonghornVolumeInTransition,
        "volume pvc-b (media/pvc-b) is detaching",
    ),
];
