//! Tests for gate `attachments`.

use serde_json::{Value, json};

use super::super::RunContext;
use super::super::testing::{
    Case, NODES, ago, good, known, longhorn_healthy, longhorn_volume, node, volume_attachment,
};
use super::GATE;
use crate::api::{Moment, Reason, Status, Strategy};
use crate::facts::{FailureKind, Observation};
use crate::gates::testing::mutation::mutations;

struct World {
    case: Case,
    nodes: Vec<Value>,
    attachments: Vec<Value>,
}

impl World {
    /// Two volumes, attached to worker1 and worker3.
    fn new() -> Self {
        let mut case = Case::default();
        longhorn_healthy(&mut case);
        let attachments = vec![volume_attachment("pvc-a", "worker1"), volume_attachment("pvc-b", "worker3")];
        Self { case, nodes: NODES.map(node).to_vec(), attachments }
    }

    fn at(&mut self, moment: Moment, strategy: Strategy) {
        (self.case.moment, self.case.strategy) = (moment, strategy);
    }

    fn case(mut self) -> Case {
        self.case.facts.nodes = good(&self.nodes);
        self.case.facts.volume_attachments = known(&self.attachments);
        self.case
    }
}

type Row = (&'static str, fn(&mut World), Status, Reason, &'static str);

const ROWS: &[Row] = &[
    ("healthy", |_| {}, Status::Pass, Reason::Passed, "no VolumeAttachment is stale (2 checked)"),
    (
        "no attachments",
        |w| w.attachments.clear(),
        Status::Pass,
        Reason::Passed,
        "no VolumeAttachment is stale (0 checked)",
    ),
    (
        "node gone",
        |w| w.attachments.push(volume_attachment("pvc-d", "old1")),
        Status::Block,
        Reason::VolumeAttachmentStale,
        "PersistentVolume pvc-d is attached to node old1, which does not exist",
    ),
    (
        "stuck in deletion, with the claim named",
        |w| w.attachments[0]["metadata"]["deletionTimestamp"] = json!(ago(361)),
        Status::Block,
        Reason::VolumeAttachmentStale,
        "PersistentVolume pvc-a (media/pvc-a) has been detaching from worker1 for 6m1s (limit 6m)",
    ),
    (
        "in deletion at the limit",
        |w| w.attachments[0]["metadata"]["deletionTimestamp"] = json!(ago(360)),
        Status::Pass,
        Reason::Passed,
        "no VolumeAttachment is stale (2 checked)",
    ),
    (
        "two for one ReadWriteOnce volume of Longhorn",
        |w| w.attachments.push(volume_attachment("pvc-a", "worker2")),
        Status::Block,
        Reason::VolumeAttachmentStale,
        "PersistentVolume pvc-a (media/pvc-a) is attached to 2 nodes: worker1, worker2",
    ),
    (
        "two for one shared volume of Longhorn",
        |w| {
            let mut volume = longhorn_volume("pvc-a", 3, "worker1");
            volume["spec"]["accessMode"] = json!("rwx");
            w.case.facts.longhorn_volumes = good(&[volume]);
            w.attachments.push(volume_attachment("pvc-a", "worker2"));
        },
        Status::Pass,
        Reason::Passed,
        "no VolumeAttachment is stale (3 checked)",
    ),
    (
        "two on the same node count as one",
        |w| {
            let mut again = volume_attachment("pvc-a", "worker1");
            again["metadata"]["name"] = json!("csi-again");
            w.attachments.push(again);
        },
        Status::Pass,
        Reason::Passed,
        "no VolumeAttachment is stale (3 checked)",
    ),
    (
        "two of another driver, both attached: shared, as far as can be seen",
        |w| {
            for node in ["worker1", "worker2"] {
                let mut one = volume_attachment("nfs-1", node);
                one["spec"]["attacher"] = json!("cephfs.csi.ceph.com");
                w.attachments.push(one);
            }
        },
        Status::Warn,
        Reason::VolumeAttachmentStale,
        "PersistentVolume nfs-1 is attached to 2 nodes: worker1, worker2",
    ),
    (
        "two of another driver, one of them waiting",
        |w| {
            for (node, attached) in [("worker1", true), ("worker2", false)] {
                let mut one = volume_attachment("rbd-1", node);
                one["spec"]["attacher"] = json!("rbd.csi.ceph.com");
                one["status"]["attached"] = json!(attached);
                w.attachments.push(one);
            }
        },
        Status::Block,
        Reason::VolumeAttachmentStale,
        "PersistentVolume rbd-1 is attached to 2 nodes: worker1, worker2",
    ),
    (
        "on the target at the start",
        |w| w.attachments.push(volume_attachment("pvc-c", "worker2")),
        Status::Pass,
        Reason::Passed,
        "no VolumeAttachment is stale (3 checked)",
    ),
    (
        "left on the target after the drain",
        |w| {
            w.at(Moment::Handover, Strategy::Drain);
            w.attachments.push(volume_attachment("pvc-c", "worker2"));
        },
        Status::Block,
        Reason::VolumeAttachmentRemaining,
        "PersistentVolume pvc-c (media/pvc-c) is still attached to worker2",
    ),
    (
        "still detaching from the target after the drain",
        |w| {
            w.at(Moment::Handover, Strategy::Drain);
            let mut one = volume_attachment("pvc-c", "worker2");
            one["metadata"]["deletionTimestamp"] = json!(ago(40));
            w.attachments.push(one);
        },
        Status::Block,
        Reason::VolumeAttachmentRemaining,
        "PersistentVolume pvc-c (media/pvc-c) is still attached to worker2 (detaching for 40s)",
    ),
    (
        "nothing left on the target after the drain",
        |w| w.at(Moment::Handover, Strategy::Drain),
        Status::Pass,
        Reason::Passed,
        "no VolumeAttachment is stale or left on worker2 (2 checked)",
    ),
    (
        "cordon-only: handover has the same checks as start",
        |w| {
            w.at(Moment::Handover, Strategy::CordonOnly);
            w.attachments.push(volume_attachment("pvc-c", "worker2"));
        },
        Status::Pass,
        Reason::Passed,
        "no VolumeAttachment is stale (3 checked)",
    ),
    (
        "cordon-only: a stale one still blocks at handover",
        |w| {
            w.at(Moment::Handover, Strategy::CordonOnly);
            w.attachments.push(volume_attachment("pvc-c", "old1"));
        },
        Status::Block,
        Reason::VolumeAttachmentStale,
        "PersistentVolume pvc-c (media/pvc-c) is attached to node old1, which does not exist",
    ),
    (
        "stale at settle",
        |w| {
            w.at(Moment::Settle, Strategy::Drain);
            w.attachments.push(volume_attachment("pvc-c", "old1"));
        },
        Status::Block,
        Reason::VolumeAttachmentStale,
        "PersistentVolume pvc-c (media/pvc-c) is attached to node old1, which does not exist",
    ),
    (
        "a node that cannot be read is not a node that is gone",
        |w| w.nodes[0]["status"]["nodeInfo"]["bootID"] = json!(7),
        Status::Unknown,
        Reason::ObservationMalformed,
        "Node worker1: status.nodeInfo.bootID is a number, expected a string",
    ),
    (
        "malformed",
        |w| w.attachments[0]["spec"]["nodeName"] = json!(null),
        Status::Unknown,
        Reason::ObservationMalformed,
        "VolumeAttachment csi-pvc-a-worker1: spec.nodeName is null",
    ),
    (
        "a source without a volume",
        |w| w.attachments[0]["spec"]["source"] = json!({}),
        Status::Unknown,
        Reason::ObservationMalformed,
        "VolumeAttachment csi-pvc-a-worker1: spec.source.persistentVolumeName is missing, and so is \
         inlineVolumeSpec",
    ),
];

#[test]
fn findings_match_the_table() {
    for (name, mutate, status, reason, message) in ROWS {
        let mut world = World::new();
        mutate(&mut world);
        let nodes = world.nodes.clone();
        let mut case = World { nodes: NODES.map(node).to_vec(), ..world }.case();
        case.facts.nodes = known(&nodes);
        let finding = case.evaluate(&GATE);
        assert_eq!((finding.status, finding.reason), (*status, *reason), "{name}: {}", finding.message);
        assert_eq!(finding.message, *message, "{name}");
    }
}

#[test]
fn unreadable_source_is_unknown_but_a_block_takes_precedence() {
    type Change = fn(&mut Case);
    const ROWS: &[(&str, bool, Change, Status, Reason)] = &[
        ("forbidden", false, |c| c.facts.volume_attachments = failed(c), Status::Unknown, Reason::ObservationFailed),
        (
            "nodes not queried",
            false,
            |c| c.facts.nodes = Observation::NotAsked,
            Status::Unknown,
            Reason::ObservationFailed,
        ),
        ("nodes failed, one stuck", true, |c| c.facts.nodes = failed(c), Status::Block, Reason::VolumeAttachmentStale),
        (
            "a built-in kind that is absent",
            false,
            |c| c.facts.volume_attachments = Observation::Absent { at: c.now },
            Status::Unknown,
            Reason::ObservationFailed,
        ),
        (
            "not queried",
            true,
            |c| c.facts.volume_attachments = Observation::NotAsked,
            Status::NotApplicable,
            Reason::NotAsked,
        ),
        ("too old", true, |c| c.now += jiff::SignedDuration::from_secs(31), Status::Unknown, Reason::ObservationStale),
    ];
    for (name, stuck, change, status, reason) in ROWS {
        let mut world = World::new();
        if *stuck {
            world.attachments[0]["metadata"]["deletionTimestamp"] = json!(ago(900));
        }
        let mut case = world.case();
        change(&mut case);
        let finding = case.evaluate(&GATE);
        assert_eq!((finding.status, finding.reason), (*status, *reason), "{name}: {}", finding.message);
    }
}

fn failed<T>(case: &Case) -> Observation<T> {
    Observation::Failed { kind: FailureKind::Forbidden, detail: "no".into(), at: case.now }
}

#[test]
fn since_is_the_deletion_time_and_preexisting_problems_warn_at_settle() {
    let mut world = World::new();
    world.attachments[0]["metadata"]["deletionTimestamp"] = json!(ago(900));
    let mut case = world.case();
    let start = case.evaluate(&GATE);
    assert_eq!(start.since.map(|since| since.to_string()), Some(ago(900)));
    case.moment = Moment::Settle;
    case.run =
        Some(RunContext { maintenance_uid: "u".into(), term: 1, baseline: vec![start], ..RunContext::default() });
    let settle = case.evaluate(&GATE);
    assert_eq!(settle.status, Status::Warn);
    assert!(settle.message.ends_with("(already failing before the run)"), "{}", settle.message);
}

/// Mutations that legitimately make the gate pass.
const ALLOWED: &[(&str, &str)] = &[
    // An object without a deletionTimestamp is not being deleted.
    ("stuck in deletion, with the claim named", "/metadata/deletionTimestamp deleted"),
    ("stuck in deletion, with the claim named", "/metadata/deletionTimestamp nulled"),
];

#[test]
fn mutations_do_not_turn_a_block_into_a_pass() {
    for (name, mutate, status, ..) in ROWS.iter().filter(|row| row.2 == Status::Block) {
        assert_eq!(*status, Status::Block);
        let count = {
            let mut world = World::new();
            mutate(&mut world);
            world.attachments.len()
        };
        for index in 0..count {
            let mut world = World::new();
            mutate(&mut world);
            for (change, document) in mutations(&world.attachments[index]) {
                let mut world = World::new();
                mutate(&mut world);
                world.attachments[index] = document;
                let finding = world.case().evaluate(&GATE);
                let allowed = ALLOWED.iter().any(|(row, what)| row == name && *what == change);
                assert!(finding.blocks() || allowed, "{name}: attachment {index} {change}: {}", finding.message);
            }
        }
    }
}
