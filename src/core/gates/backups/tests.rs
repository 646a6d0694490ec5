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

fn longhorn(kind: &str, state: &str, volume: &str) -> Value {
    let status = json!({"state": state, "volumeName": volume, "progress": 17});
    object("longhorn.io/v1beta2", kind, "longhorn-system", &format!("b-{}", state.to_lowercase()), &json!({}), &status)
}

fn pod(namespace: &str, name: &str, node: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": name, "namespace": namespace, "uid": format!("uid-{name}"), "labels": {}},
        "spec": {"nodeName": node}, "status": {"phase": "Running", "conditions": []},
    })
}

/// Dates an object back by this many hours.
fn aged(mut object: Value, hours: i64) -> Value {
    let time = json!(ago(hours * 3_600));
    object["metadata"]["creationTimestamp"] = time.clone();
    for field in ["startTimestamp", "startedAt", "snapshotCreatedAt", "createdAt"] {
        object["status"][field] = time.clone();
    }
    object
}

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
