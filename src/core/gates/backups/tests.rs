//! Tests for gate `backups`.

use super::GATE;
use crate::api::SelfResolving;
use crate::gates::testing::prelude::*;

fn object(api: &str, kind: &str, namespace: &str, name: &str, spec: &Value, status: &Value) -> Value {
    json!({
        "apiVersion": api, "kind": kind,
        "metadata": {"name": name, "namespace": namespace, "creationTimestamp": ago(600)}, "spec": spec, "status": status,
    })
}

fn velero(kind: &str, phase: &str) -> Value {
    let status = json!({"phase": phase, "startTimestamp": ago(300)});
    object("velero.io/v1", kind, "velero", &format!("nightly-{}", phase.to_lowercase()), &json!({}), &status)
}

fn longhorn(kind: &str, state: &str, volume: &str) -> Value {
    let status = json!({"state": state, "volumeName": volume, "progress": 17});
    object("longhorn.io/v1beta2", kind, "longhorn-system", &format!("b-{}", state.to_lowercase()), &json!({}), &status)
}

fn cnpg(phase: &str) -> Value {
    let (spec, status) = (json!({"cluster": {"name": "pg"}}), json!({"phase": phase, "startedAt": ago(60)}));
    object("postgresql.cnpg.io/v1", "Backup", "db", "pg-nightly", &spec, &status)
}

/// A cluster of PostgreSQL with an instance on each of these nodes.
fn postgres(world: &mut World, nodes: &[&str]) {
    let (spec, status) = (json!({"instances": nodes.len()}), json!({"readyInstances": nodes.len()}));
    *world.of(CnpgClusters) = vec![object("postgresql.cnpg.io/v1", "Cluster", "db", "pg", &spec, &status)];
    let instance = |(node, number): (&&str, usize)| {
        let mut pod = pod("db", &format!("pg-{number}"), node);
        pod["metadata"]["labels"] = json!({"cnpg.io/cluster": "pg"});
        pod
    };
    *world.of(CnpgPods) = nodes.iter().zip(1..).map(instance).collect();
}

fn pod(namespace: &str, name: &str, node: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": name, "namespace": namespace, "uid": format!("uid-{name}"), "labels": {}},
        "spec": {"nodeName": node}, "status": {"phase": "Running", "conditions": []},
    })
}

fn mover(world: &mut World, label: &str, value: &str, node: &str) {
    let mut pod = pod("home", "mover", node);
    pod["metadata"]["labels"][label] = json!(value);
    world.of(TargetPods).push(pod);
}

fn engine<'w>(world: &'w mut World, volume: &str) -> &'w mut Value {
    &mut world.named(LonghornEngines, &format!("{volume}-e-0"))["status"]
}

fn only_on(world: &mut World, volume: &str, node: &str) {
    world
        .of(LonghornReplicas)
        .retain(|object| object["spec"]["volumeName"] != volume || object["spec"]["nodeID"] == node);
}

fn cordoned_only(case: &mut Case) {
    at(case, Handover);
    case.strategy = Strategy::CordonOnly;
}

const PASS_MESSAGE: &str = "no running backup or restore involves worker2";

const HEALTHY: &[Row] = &[
    ("Longhorn without a backup", same, start, Pass, Passed, PASS_MESSAGE),
    (
        "finished backups and restores",
        |w| {
            for phase in ["Completed", "PartiallyFailed", "Failed", "FailedValidation", "Deleting"] {
                w.of(VeleroBackups).push(velero("Backup", phase));
                w.of(VeleroRestores).push(velero("Restore", phase));
            }
            for state in ["Completed", "Error", "Deleting"] {
                w.of(LonghornBackups).push(longhorn("Backup", state, "pvc-b"));
                w.of(LonghornSystemRestores).push(longhorn("SystemRestore", state, ""));
            }
            for state in ["Ready", "Error"] {
                w.of(LonghornSystemBackups).push(longhorn("SystemBackup", state, ""));
            }
            postgres(w, &["worker2"]);
            for (phase, name) in [("completed", "one"), ("failed", "two"), ("walArchivingFailing", "three")] {
                let mut backup = cnpg(phase);
                backup["metadata"]["name"] = json!(name);
                w.of(CnpgBackups).push(backup);
            }
        },
        start,
        Pass,
        Passed,
        PASS_MESSAGE,
    ),
    (
        "a backup of a volume that is not here",
        |w| {
            only_on(w, "pvc-a", "worker3");
            w.of(LonghornBackups).push(longhorn("Backup", "InProgress", "pvc-a"));
        },
        start,
        Pass,
        Passed,
        PASS_MESSAGE,
    ),
    (
        "a backup of a volume that is gone",
        |w| w.of(LonghornBackups).push(longhorn("Backup", "", "pvc-gone")),
        start,
        Pass,
        Passed,
        PASS_MESSAGE,
    ),
    (
        "a backup of a cluster that is elsewhere",
        |w| {
            postgres(w, &["worker1", "worker3"]);
            w.of(CnpgBackups).push(cnpg("running"));
        },
        start,
        Pass,
        Passed,
        PASS_MESSAGE,
    ),
    (
        "a backup of a cluster that is gone",
        |w| {
            postgres(w, &[]);
            w.of(CnpgClusters).clear();
            w.of(CnpgBackups).push(cnpg("pending"));
        },
        start,
        Pass,
        Passed,
        PASS_MESSAGE,
    ),
    ("a mover on another node", |w| mover(w, "k8upjob", "true", "worker1"), start, Pass, Passed, PASS_MESSAGE),
    (
        "a mover that is done",
        |w| {
            mover(w, "velero.io/data-upload", "x", "worker2");
            w.named(TargetPods, "mover")["status"]["phase"] = json!("Succeeded");
        },
        start,
        Pass,
        Passed,
        PASS_MESSAGE,
    ),
    (
        "created by another tool",
        |w| mover(w, "app.kubernetes.io/created-by", "a-person", "worker2"),
        start,
        Pass,
        Passed,
        PASS_MESSAGE,
    ),
    (
        "an engine that has made its backup",
        |w| {
            engine(w, "pvc-b")["backupStatus"] = json!({"b-1": {"state": "complete"}, "b-2": {"state": "error"}});
            engine(w, "pvc-b")["purgeStatus"] = json!({"tcp://worker2:10000": {"isPurging": false}});
        },
        start,
        Pass,
        Passed,
        PASS_MESSAGE,
    ),
    (
        "work on another node",
        |w| w.of(LonghornAttachments).push(longhorn_attachment("pvc-c", "snapshot-controller", "worker3")),
        start,
        Pass,
        Passed,
        PASS_MESSAGE,
    ),
    (
        "handover: Velero is active on other nodes",
        |w| {
            w.of(VeleroBackups).push(velero("Backup", "InProgress"));
            w.of(LonghornSystemBackups).push(longhorn("SystemBackup", "Uploading", ""));
            // A drain leaves a stopped replica on the target.
            w.of(LonghornBackups).push(longhorn("Backup", "InProgress", "pvc-a"));
        },
        handover,
        Pass,
        Passed,
        PASS_MESSAGE,
    ),
];

const UNHEALTHY: &[Row] = &[
    (
        "Velero backs up",
        |w| w.of(VeleroBackups).push(velero("Backup", "InProgress")),
        start,
        Block,
        BackupRunning,
        "Velero backup velero/nightly-inprogress is in progress (InProgress, since 2026-11-30T00:55:00Z)",
    ),
    (
        "a new Velero backup",
        |w| {
            let mut backup = velero("Backup", "New");
            backup.as_object_mut().expect("an object").remove("status");
            w.of(VeleroBackups).push(backup);
        },
        start,
        Block,
        BackupRunning,
        "Velero backup velero/nightly-new is in progress (new, since 2026-11-30T00:50:00Z)",
    ),
    (
        "a phase from a newer Velero",
        |w| w.of(VeleroBackups).push(velero("Backup", "ReadyToStart")),
        start,
        Block,
        BackupRunning,
        "is in progress (ReadyToStart",
    ),
    (
        "Velero waits for its plugins",
        |w| w.of(VeleroBackups).push(velero("Backup", "WaitingForPluginOperations")),
        start,
        Block,
        BackupRunning,
        "is in progress (WaitingForPluginOperations",
    ),
    (
        "Velero restores",
        |w| w.of(VeleroRestores).push(velero("Restore", "Finalizing")),
        start,
        Block,
        RestoreRunning,
        "Velero restore velero/nightly-finalizing is in progress (Finalizing",
    ),
    (
        "a backup of a volume that is attached here",
        |w| w.of(LonghornBackups).push(longhorn("Backup", "InProgress", "pvc-b")),
        start,
        Block,
        BackupRunning,
        "Longhorn backup longhorn-system/b-inprogress of volume pvc-b is in progress (InProgress, since \
         2026-11-30T00:50:00Z)",
    ),
    (
        "a backup of a volume with a replica here",
        |w| w.of(LonghornBackups).push(longhorn("Backup", "Pending", "pvc-a")),
        start,
        Block,
        BackupRunning,
        "of volume pvc-a is in progress (Pending",
    ),
    (
        "a backup without a volume name",
        |w| w.of(LonghornBackups).push(longhorn("Backup", "", "")),
        start,
        Block,
        BackupRunning,
        "Longhorn backup longhorn-system/b- is in progress (new",
    ),
    (
        "a backup that names its volume only in a label",
        |w| {
            let mut backup = longhorn("Backup", "", "");
            backup["metadata"]["labels"] = json!({"backup-volume": "pvc-b"});
            w.of(LonghornBackups).push(backup);
        },
        start,
        Block,
        BackupRunning,
        "of volume pvc-b is in progress (new",
    ),
    (
        "a backup in the engine status",
        |w| engine(w, "pvc-b")["backupStatus"] = json!({"b-1": {"state": "in_progress", "progress": 17}}),
        start,
        Block,
        BackupRunning,
        "the Longhorn engine of volume pvc-b is creating backup b-1",
    ),
    (
        "a recurring job on the target",
        |w| mover(w, "recurring-job.longhorn.io", "nightly", "worker2"),
        start,
        Block,
        BackupPodOnTarget,
        "pod home/mover on worker2 is moving data for a Longhorn recurring job",
    ),
    (
        "snapshots are merged",
        |w| engine(w, "pvc-b")["purgeStatus"] = json!({"tcp://worker2:10000": {"isPurging": true, "progress": 4}}),
        start,
        Block,
        LonghornWorkOnTarget,
        "Longhorn is purging snapshots of volume pvc-b at tcp://worker2:10000",
    ),
    (
        "a detached volume is backed up from here",
        |w| w.of(LonghornAttachments).push(longhorn_attachment("pvc-c", "backup-controller", "worker2")),
        start,
        Block,
        LonghornWorkOnTarget,
        "Longhorn is backing up volume pvc-c on worker2",
    ),
    (
        "a system backup",
        |w| w.of(LonghornSystemBackups).push(longhorn("SystemBackup", "Generating", "")),
        start,
        Block,
        BackupRunning,
        "Longhorn systembackup longhorn-system/b-generating is in progress (Generating",
    ),
    (
        "a system restore",
        |w| w.of(LonghornSystemRestores).push(longhorn("SystemRestore", "Restoring", "")),
        start,
        Block,
        RestoreRunning,
        "Longhorn systemrestore longhorn-system/b-restoring is in progress (Restoring",
    ),
    (
        "a cluster with an instance here is backed up",
        |w| {
            postgres(w, &["worker1", "worker2"]);
            w.of(CnpgBackups).push(cnpg("running"));
        },
        start,
        Block,
        BackupRunning,
        "CloudNativePG backup db/pg-nightly of PostgreSQL cluster db/pg is in progress (running, since \
         2026-11-30T00:59:00Z)",
    ),
    (
        "VolSync",
        |w| mover(w, "app.kubernetes.io/created-by", "volsync", "worker2"),
        start,
        Block,
        BackupPodOnTarget,
        "pod home/mover on worker2 is moving data for VolSync",
    ),
    (
        "k8up",
        |w| mover(w, "k8up.io/type", "backup", "worker2"),
        start,
        Block,
        BackupPodOnTarget,
        "pod home/mover on worker2 is moving data for k8up",
    ),
    (
        "handover: the volume is still attached here",
        |w| w.of(LonghornBackups).push(longhorn("Backup", "InProgress", "pvc-b")),
        handover,
        Block,
        BackupRunning,
        "of volume pvc-b is in progress",
    ),
    (
        "handover, cordon-only: a mover",
        |w| mover(w, "velero.io/pod-volume-restore", "x", "worker2"),
        cordoned_only,
        Block,
        BackupPodOnTarget,
        "pod home/mover on worker2 is moving data for Velero",
    ),
    (
        "handover, cordon-only: a database",
        |w| {
            postgres(w, &["worker2"]);
            w.of(CnpgBackups).push(cnpg("finalizing"));
        },
        cordoned_only,
        Block,
        BackupRunning,
        "of PostgreSQL cluster db/pg is in progress (finalizing",
    ),
];

/// Dates an object back by this many hours.
fn aged(mut object: Value, hours: i64) -> Value {
    let time = json!(ago(hours * 3_600));
    object["metadata"]["creationTimestamp"] = time.clone();
    for field in ["startTimestamp", "startedAt", "snapshotCreatedAt", "createdAt"] {
        object["status"][field] = time.clone();
    }
    object
}

/// A running backup of a cluster on the target, and a completed backup of `other`. The ages are in hours.
fn two_backups(world: &mut World, running: i64, completed: i64, other: &str) {
    postgres(world, &["worker2"]);
    let mut second = aged(cnpg("completed"), completed);
    second["spec"]["cluster"]["name"] = json!(other);
    *world.of(CnpgBackups) = vec![aged(cnpg("running"), running), second];
}

fn old_mover(world: &mut World, phase: &str) {
    mover(world, "k8upjob", "true", "worker2");
    let pod = world.named(TargetPods, "mover");
    *pod = aged(pod.take(), 73);
    pod["status"]["phase"] = json!(phase);
}

const ABANDONED: Reason = BackupAbandoned;

const OLD: &[Row] = &[
    when("cloudnative-pg#7905: overtaken")
        .cluster(|w| two_backups(w, 13, 1, "pg"))
        .warns(ABANDONED, "a later backup has completed"),
    when("overtaken, but recent").cluster(|w| two_backups(w, 12, 1, "pg")).blocks(BackupRunning, "in progress"),
    when("the success is earlier").cluster(|w| two_backups(w, 30, 31, "pg")).blocks(BackupRunning, "in progress"),
    when("the success is another cluster's")
        .cluster(|w| two_backups(w, 30, 1, "other"))
        .blocks(BackupRunning, "in progress"),
    when("Velero at the limit")
        .cluster(|w| w.of(VeleroBackups).push(aged(velero("Backup", "InProgress"), 72)))
        .blocks(BackupRunning, "in progress"),
    when("Velero backup")
        .cluster(|w| w.of(VeleroBackups).push(aged(velero("Backup", "InProgress"), 73)))
        .warns(ABANDONED, "within 3d"),
    when("Velero restore")
        .cluster(|w| w.of(VeleroRestores).push(aged(velero("Restore", "New"), 73)))
        .warns(ABANDONED, "within 3d"),
    when("system backup")
        .cluster(|w| w.of(LonghornSystemBackups).push(aged(longhorn("SystemBackup", "Generating", ""), 73)))
        .warns(ABANDONED, "within 3d"),
    when("system restore")
        .cluster(|w| w.of(LonghornSystemRestores).push(aged(longhorn("SystemRestore", "Pending", ""), 73)))
        .warns(ABANDONED, "within 3d"),
    when("Longhorn, overtaken")
        .cluster(|w| {
            w.of(LonghornBackups)
                .extend([aged(longhorn("Backup", "Pending", "pvc-b"), 13), longhorn("Backup", "Completed", "pvc-b")]);
        })
        .input(handover)
        .warns(ABANDONED, "a later backup"),
    when("the engine still works on it")
        .cluster(|w| {
            w.of(LonghornBackups).push(aged(longhorn("Backup", "InProgress", "pvc-b"), 73));
            engine(w, "pvc-b")["backupStatus"] = json!({"b-1": {"state": "in_progress"}});
        })
        .blocks(BackupRunning, "is creating backup"),
    when("a new backup of an old snapshot")
        .cluster(|w| {
            let mut backup = longhorn("Backup", "InProgress", "pvc-b");
            backup["status"]["snapshotCreatedAt"] = json!(ago(900_000));
            w.of(LonghornBackups).push(backup);
        })
        .blocks(BackupRunning, "in progress"),
    when("a mover that never started").cluster(|w| old_mover(w, "Pending")).warns(ABANDONED, "still Pending"),
    when("a mover that still runs").cluster(|w| old_mover(w, "Running")).blocks(BackupPodOnTarget, "is moving data"),
];

#[test]
fn standby_volume_does_not_resolve_by_itself() {
    for (standby, expected) in [(true, SelfResolving::No), (false, SelfResolving::Perhaps)] {
        let mut world = World::healthy().with_longhorn();
        world.of(LonghornAttachments).push(longhorn_attachment("pvc-c", "volume-restore-controller", "worker2"));
        let volume = world.named(LonghornVolumes, "pvc-c");
        volume["spec"]["Standby"] = json!(standby);
        volume["status"]["isStandby"] = json!(standby);
        assert_eq!(world.case().evaluate(&GATE).outlook.map(|remediation| remediation.heals), Some(expected));
    }
}

#[test]
fn the_ticket_of_an_abandoned_backup_blocks_only_if_no_pod_takes_the_volume_away() {
    // The backup's age in hours, the node to which a pod that uses the volume is pinned, and the result.
    let rows = [
        (216, Some(None), Warn, SelfResolving::No),
        (216, Some(Some("worker2")), Block, SelfResolving::No),
        (216, None, Block, SelfResolving::No),
        (0, Some(None), Block, SelfResolving::Perhaps),
        (0, None, Block, SelfResolving::Perhaps),
    ];
    for (hours, user, status, heals) in rows {
        let mut world = World::healthy().with_longhorn();
        world.of(LonghornBackups).push(aged(longhorn("Backup", "Pending", "pvc-b"), hours));
        let mut attachment = longhorn_attachment("pvc-b", "backup-controller", "worker2");
        if let Some(pinned_to) = user {
            attachment["spec"]["attachmentTickets"]["csi-1"] = json!({"type": "csi-attacher", "nodeID": "worker2"});
            let mut user = pod("media", "app", "worker2");
            user["spec"]["volumes"] = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "pvc-b"}}]);
            user["spec"]["nodeSelector"] = json!(pinned_to.map(|node| json!({"kubernetes.io/hostname": node})));
            world.of(TargetPods).push(user);
        }
        world.of(LonghornAttachments).push(attachment);

        let finding = world.case().evaluate(&GATE);
        let outlook = finding.outlook.as_ref().expect("an outlook");
        assert_eq!((finding.status, outlook.heals), (status, heals), "{hours} {user:?}: {finding:?}");
        if (status, heals) == (Block, SelfResolving::No) {
            assert!(finding.message.contains("holds volume pvc-b on worker2 (claim media/pvc-b)"), "{finding:?}");
            assert_eq!(outlook.needs, "Backup longhorn-system/b-pending to be deleted");
        }
    }
}

#[test]
fn an_old_ticket_of_any_kind_does_not_end_by_itself() {
    for kind in ["snapshot-controller", "backup-controller", "volume-clone-controller"] {
        for (is_old, heals) in [(true, SelfResolving::No), (false, SelfResolving::Perhaps)] {
            let mut attachment = longhorn_attachment("pvc-b", kind, "worker2");
            let id = attachment["spec"]["attachmentTickets"].as_object().unwrap().keys().next().unwrap().clone();
            let since = is_old.then_some("2020-01-01T00:00:00Z");
            let satisfied = json!({"type": "Satisfied", "status": "True", "lastTransitionTime": since});
            attachment["status"] = json!({"attachmentTicketStatuses": {id: {"conditions": [satisfied]}}});
            let mut world = World::healthy().with_longhorn();
            world.of(LonghornAttachments).push(attachment);

            let finding = world.case().evaluate(&GATE);
            let outlook = finding.outlook.as_ref().expect("an outlook");
            assert_eq!((finding.status, outlook.heals), (Block, heals), "{kind}: {finding:?}");
        }
    }
}

const WITHOUT_TOOLS: &[Row] = &[
    when("no backup tool").does_not_apply(NotInstalled, ""),
    when("mover pods are detected without any CRD")
        .cluster(|w| mover(w, "k8upjob", "true", "worker2"))
        .blocks(BackupPodOnTarget, ""),
];

pub(in crate::gates) fn tables() -> Vec<Table> {
    vec![
        Table::new(|| World::healthy().with_longhorn(), &[HEALTHY, UNHEALTHY, OLD].concat()),
        Table::new(World::healthy, WITHOUT_TOOLS),
    ]
}
