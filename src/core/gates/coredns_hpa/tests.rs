//! Tests for gate `coredns-hpa`.

use jiff::SignedDuration;

use super::GATE;
use crate::gates::testing::prelude::*;

fn hpa(world: &mut World) -> &mut Value {
    world.named(HorizontalPodAutoscalers, "coredns")
}

fn active(world: &mut World) -> &mut Value {
    &mut hpa(world)["status"]["conditions"][1]
}

#[test]
fn reports_a_missing_condition_and_the_transition_time() {
    let mut world = World::healthy();
    hpa(&mut world)["status"]["conditions"] = json!([]);
    let missing = world.case().evaluate(&GATE);
    assert_eq!(missing.evidence[0].value, "missing");
    let mut world = World::healthy();
    active(&mut world)["status"] = json!("False");
    active(&mut world)["lastTransitionTime"] = json!(ago(180));
    assert_eq!(world.case().evaluate(&GATE).since, Some(now() - SignedDuration::from_secs(180)));
}
