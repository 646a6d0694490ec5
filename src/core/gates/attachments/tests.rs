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
