//! Tests for gate `attachments`.

use super::GATE;
use crate::gates::testing::prelude::*;

/// Two volumes, attached to worker1 and worker3.
fn world() -> World {
    let mut world = World::healthy().with_longhorn();
    world.set(VolumeAttachments, &[volume_attachment("pvc-a", "worker1"), volume_attachment("pvc-b", "worker3")]);
    world
}

fn stuck(world: &mut World) {
    world.of(VolumeAttachments)[0]["metadata"]["deletionTimestamp"] = json!(ago(900));
}

fn stuck_on_node_that_is_off(world: &mut World) {
    stuck(world);
    world.switch_off_worker("worker1");
}

fn ignore_worker1(case: &mut Case) {
    case.settings.limits.ignore_nodes = vec!["worker1".to_owned()];
}

#[rustfmt::skip]
const ROWS: &[Row] = &[
    ("healthy", same, start, Pass, Passed, "no VolumeAttachment is stale (2 checked)"),
    ("no attachments", |w| w.of(VolumeAttachments).clear(), start, Pass, Passed, "no VolumeAttachment is stale (0 checked)"),
    ("node gone", |w| w.of(VolumeAttachments).push(volume_attachment("pvc-d", "old1")), start, Block, VolumeAttachmentStale, "PersistentVolume pvc-d is attached to node old1, which does not exist"),
    ("stuck in deletion, with the claim named", |w| w.of(VolumeAttachments)[0]["metadata"]["deletionTimestamp"] = json!(ago(361)), start, Block, VolumeAttachmentStale, "PersistentVolume pvc-a (media/pvc-a) has been detaching from worker1 for 6m1s (limit 6m)"),
    ("stuck on an ignored node that is down", stuck_on_node_that_is_off, ignore_worker1, Warn, VolumeAttachmentStale,
        "PersistentVolume pvc-a (media/pvc-a) has been detaching from worker1 for 15m (limit 6m)"),
    ("in deletion at the limit", |w| w.of(VolumeAttachments)[0]["metadata"]["deletionTimestamp"] = json!(ago(360)), start, Pass, Passed, "no VolumeAttachment is stale (2 checked)"),
    ("two for one ReadWriteOnce volume of Longhorn", |w| w.of(VolumeAttachments).push(volume_attachment("pvc-a", "worker2")), start, Block, VolumeAttachmentStale, "PersistentVolume pvc-a (media/pvc-a) is attached to 2 nodes: worker1, worker2"),
    ("two for one shared volume of Longhorn", |w| { let mut volume = longhorn_volume("pvc-a", 3, "worker1"); volume["spec"]["accessMode"] = json!("rwx"); w.set(LonghornVolumes, &[volume]); w.of(VolumeAttachments).push(volume_attachment("pvc-a", "worker2")); }, start, Pass, Passed, "no VolumeAttachment is stale (3 checked)"),
    ("two on the same node count as one", |w| { let mut again = volume_attachment("pvc-a", "worker1"); again["metadata"]["name"] = json!("csi-again"); w.of(VolumeAttachments).push(again); }, start, Pass, Passed, "no VolumeAttachment is stale (3 checked)"),
    ("two of another driver, both attached: shared, as far as can be seen", |w| for node in ["worker1", "worker2"] { let mut attachment = volume_attachment("nfs-1", node); attachment["spec"]["attacher"] = json!("cephfs.csi.ceph.com"); w.of(VolumeAttachments).push(attachment); }, start, Warn, VolumeAttachmentStale, "PersistentVolume nfs-1 is attached to 2 nodes: worker1, worker2"),
    ("two of another driver, one of them waiting", |w| for (node, attached) in [("worker1", true), ("worker2", false)] { let mut attachment = volume_attachment("rbd-1", node); attachment["spec"]["attacher"] = json!("rbd.csi.ceph.com"); attachment["status"]["attached"] = json!(attached); w.of(VolumeAttachments).push(attachment); }, start, Block, VolumeAttachmentStale, "PersistentVolume rbd-1 is attached to 2 nodes: worker1, worker2"),
    ("on the target at the start", |w| w.of(VolumeAttachments).push(volume_attachment("pvc-c", "worker2")), start, Pass, Passed, "no VolumeAttachment is stale (3 checked)"),
    ("left on the target after the drain", |w| w.of(VolumeAttachments).push(volume_attachment("pvc-c", "worker2")), |c| c.moment = Handover, Block, VolumeAttachmentRemaining, "PersistentVolume pvc-c (media/pvc-c) is still attached to worker2"),
    ("still detaching from the target after the drain", |w| { let mut attachment = volume_attachment("pvc-c", "worker2"); attachment["metadata"]["deletionTimestamp"] = json!(ago(40)); w.of(VolumeAttachments).push(attachment); }, |c| c.moment = Handover, Block, VolumeAttachmentRemaining, "PersistentVolume pvc-c (media/pvc-c) is still attached to worker2 (detaching for 40s)"),
    ("nothing left on the target after the drain", same, |c| c.moment = Handover, Pass, Passed, "no VolumeAttachment is stale or left on worker2 (2 checked)"),
    ("cordon-only: handover has the same checks as start", |w| w.of(VolumeAttachments).push(volume_attachment("pvc-c", "worker2")), |c| { c.moment = Handover; cordon_only(c); }, Pass, Passed, "no VolumeAttachment is stale (3 checked)"),
    ("cordon-only: a stale one still blocks at handover", |w| w.of(VolumeAttachments).push(volume_attachment("pvc-c", "old1")), |c| { c.moment = Handover; cordon_only(c); }, Block, VolumeAttachmentStale, "PersistentVolume pvc-c (media/pvc-c) is attached to node old1, which does not exist"),
    ("stale at settle", |w| w.of(VolumeAttachments).push(volume_attachment("pvc-c", "old1")), |c| c.moment = Settle, Block, VolumeAttachmentStale, "PersistentVolume pvc-c (media/pvc-c) is attached to node old1, which does not exist"),
    ("a node that cannot be read is not a node that is gone", |w| w.of(Nodes)[0]["status"]["nodeInfo"]["bootID"] = json!(7), start, Unknown, ObservationMalformed, "Node worker1: status.nodeInfo.bootID is a number, expected a string"),
    ("malformed", |w| w.of(VolumeAttachments)[0]["spec"]["nodeName"] = json!(null), start, Unknown, ObservationMalformed, "VolumeAttachment csi-pvc-a-worker1: spec.nodeName is null"),
    ("a source without a volume", |w| w.of(VolumeAttachments)[0]["spec"]["source"] = json!({}), start, Unknown, ObservationMalformed, "VolumeAttachment csi-pvc-a-worker1: spec.source.persistentVolumeName is missing, and so is inlineVolumeSpec"),
];

#[test]
fn since_is_the_deletion_time_and_preexisting_problems_warn_at_settle() {
    let mut world = world();
    stuck(&mut world);
    let mut case = world.case();
    let start = case.evaluate(&GATE);
    assert_eq!(start.since.map(|since| since.to_string()), Some(ago(900)));
    case.moment = Settle;
    case.run =
        Some(RunContext { maintenance_uid: "u".into(), term: 1, baseline: vec![start], ..RunContext::default() });
    let settle = case.evaluate(&GATE);
    assert_eq!(settle.status, Warn);
    assert!(settle.message.ends_with("(already failing before the run)"), "{}", settle.message);
}

#[rustfmt::skip]
const SOURCES: &[Row] = &[
    ("nodes not queried", same, |c| c.facts.nodes = Observation::NotQueried, Unknown, ObservationFailed, ""),
    ("nodes failed, one stuck", stuck, |c| c.facts.nodes = failed(FailureKind::Forbidden), Block, VolumeAttachmentStale, ""),
    ("a built-in kind that is absent", same, |c| c.facts.volume_attachments = absent(), Unknown, ObservationFailed, ""),
    ("not queried", stuck, |c| c.facts.volume_attachments = Observation::NotQueried, NotApplicable, NotAsked, ""),
    ("too old", stuck, |c| c.now += jiff::SignedDuration::from_secs(31), Unknown, ObservationStale, ""),
];

pub(in crate::gates) fn tables() -> Vec<Table> {
    vec![Table::new(world, ROWS).matching(|finding, message| finding.message == message), Table::new(world, SOURCES)]
}
