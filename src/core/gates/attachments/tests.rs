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

const ROWS: &[Row] = &[
    when("healthy").passes("no VolumeAttachment is stale (2 checked)"),
    when("no attachments")
        .cluster(|w| w.of(VolumeAttachments).clear())
        .passes("no VolumeAttachment is stale (0 checked)"),
    when("node gone")
        .cluster(|w| w.of(VolumeAttachments).push(volume_attachment("pvc-d", "old1")))
        .blocks(VolumeAttachmentStale, "PersistentVolume pvc-d is attached to node old1, which does not exist"),
    when("stuck in deletion, with the claim named")
        .cluster(|w| w.of(VolumeAttachments)[0]["metadata"]["deletionTimestamp"] = json!(ago(361)))
        .blocks(
            VolumeAttachmentStale,
            "PersistentVolume pvc-a (media/pvc-a) has been detaching from worker1 for 6m1s (limit 6m)",
        ),
    when("stuck on an ignored node that is down").cluster(stuck_on_node_that_is_off).input(ignore_worker1).warns(
        VolumeAttachmentStale,
        "PersistentVolume pvc-a (media/pvc-a) has been detaching from worker1 for 15m (limit 6m)",
    ),
    when("in deletion at the limit")
        .cluster(|w| w.of(VolumeAttachments)[0]["metadata"]["deletionTimestamp"] = json!(ago(360)))
        .passes("no VolumeAttachment is stale (2 checked)"),
    when("two for one ReadWriteOnce volume of Longhorn")
        .cluster(|w| w.of(VolumeAttachments).push(volume_attachment("pvc-a", "worker2")))
        .blocks(VolumeAttachmentStale, "PersistentVolume pvc-a (media/pvc-a) is attached to 2 nodes: worker1, worker2"),
    when("two for one shared volume of Longhorn")
        .cluster(|w| {
            let mut volume = longhorn_volume("pvc-a", 3, "worker1");
            volume["spec"]["accessMode"] = json!("rwx");
            w.set(LonghornVolumes, &[volume]);
            w.of(VolumeAttachments).push(volume_attachment("pvc-a", "worker2"));
        })
        .passes("no VolumeAttachment is stale (3 checked)"),
    when("two on the same node count as one")
        .cluster(|w| {
            let mut again = volume_attachment("pvc-a", "worker1");
            again["metadata"]["name"] = json!("csi-again");
            w.of(VolumeAttachments).push(again);
        })
        .passes("no VolumeAttachment is stale (3 checked)"),
    when("two of another driver, both attached: shared, as far as can be seen")
        .cluster(|w| {
            for node in ["worker1", "worker2"] {
                let mut attachment = volume_attachment("nfs-1", node);
                attachment["spec"]["attacher"] = json!("cephfs.csi.ceph.com");
                w.of(VolumeAttachments).push(attachment);
            }
        })
        .warns(VolumeAttachmentStale, "PersistentVolume nfs-1 is attached to 2 nodes: worker1, worker2"),
    when("two of another driver, one of them waiting")
        .cluster(|w| {
            for (node, attached) in [("worker1", true), ("worker2", false)] {
                let mut attachment = volume_attachment("rbd-1", node);
                attachment["spec"]["attacher"] = json!("rbd.csi.ceph.com");
                attachment["status"]["attached"] = json!(attached);
                w.of(VolumeAttachments).push(attachment);
            }
        })
        .blocks(VolumeAttachmentStale, "PersistentVolume rbd-1 is attached to 2 nodes: worker1, worker2"),
    when("on the target at the start")
        .cluster(|w| w.of(VolumeAttachments).push(volume_attachment("pvc-c", "worker2")))
        .passes("no VolumeAttachment is stale (3 checked)"),
    when("left on the target after the drain")
        .cluster(|w| w.of(VolumeAttachments).push(volume_attachment("pvc-c", "worker2")))
        .input(|c| c.moment = Handover)
        .blocks(VolumeAttachmentRemaining, "PersistentVolume pvc-c (media/pvc-c) is still attached to worker2"),
    when("still detaching from the target after the drain")
        .cluster(|w| {
            let mut attachment = volume_attachment("pvc-c", "worker2");
            attachment["metadata"]["deletionTimestamp"] = json!(ago(40));
            w.of(VolumeAttachments).push(attachment);
        })
        .input(|c| c.moment = Handover)
        .blocks(
            VolumeAttachmentRemaining,
            "PersistentVolume pvc-c (media/pvc-c) is still attached to worker2 (detaching for 40s)",
        ),
    when("nothing left on the target after the drain")
        .input(|c| c.moment = Handover)
        .passes("no VolumeAttachment is stale or left on worker2 (2 checked)"),
    when("cordon-only: handover has the same checks as start")
        .cluster(|w| w.of(VolumeAttachments).push(volume_attachment("pvc-c", "worker2")))
        .input(|c| {
            c.moment = Handover;
            cordon_only(c);
        })
        .passes("no VolumeAttachment is stale (3 checked)"),
    when("cordon-only: a stale one still blocks at handover")
        .cluster(|w| w.of(VolumeAttachments).push(volume_attachment("pvc-c", "old1")))
        .input(|c| {
            c.moment = Handover;
            cordon_only(c);
        })
        .blocks(
            VolumeAttachmentStale,
            "PersistentVolume pvc-c (media/pvc-c) is attached to node old1, which does not exist",
        ),
    when("stale at settle")
        .cluster(|w| w.of(VolumeAttachments).push(volume_attachment("pvc-c", "old1")))
        .input(|c| c.moment = Settle)
        .blocks(
            VolumeAttachmentStale,
            "PersistentVolume pvc-c (media/pvc-c) is attached to node old1, which does not exist",
        ),
    when("a node that cannot be read is not a node that is gone")
        .cluster(|w| w.of(Nodes)[0]["status"]["nodeInfo"]["bootID"] = json!(7))
        .is_unknown(ObservationMalformed, "Node worker1: status.nodeInfo.bootID is a number, expected a string"),
    when("malformed")
        .cluster(|w| w.of(VolumeAttachments)[0]["spec"]["nodeName"] = json!(null))
        .is_unknown(ObservationMalformed, "VolumeAttachment csi-pvc-a-worker1: spec.nodeName is null"),
    when("a source without a volume").cluster(|w| w.of(VolumeAttachments)[0]["spec"]["source"] = json!({})).is_unknown(
        ObservationMalformed,
        "VolumeAttachment csi-pvc-a-worker1: spec.source.persistentVolumeName is missing, and so is \
             inlineVolumeSpec",
    ),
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

const SOURCES: &[Row] = &[
    when("nodes not queried").input(|c| c.facts.nodes = Observation::NotQueried).is_unknown(ObservationFailed, ""),
    when("nodes failed, one stuck")
        .cluster(stuck)
        .input(|c| c.facts.nodes = failed(FailureKind::Forbidden))
        .blocks(VolumeAttachmentStale, ""),
    when("a built-in kind that is absent")
        .input(|c| c.facts.volume_attachments = absent())
        .is_unknown(ObservationFailed, ""),
    when("not queried")
        .cluster(stuck)
        .input(|c| c.facts.volume_attachments = Observation::NotQueried)
        .does_not_apply(NotAsked, ""),
    when("too old")
        .cluster(stuck)
        .input(|c| c.now += jiff::SignedDuration::from_secs(31))
        .is_unknown(ObservationStale, ""),
];

pub(in crate::gates) fn tables() -> Vec<Table> {
    vec![Table::new(world, ROWS).matching(|finding, message| finding.message == message), Table::new(world, SOURCES)]
}
