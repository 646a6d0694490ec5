//! Tests for gate `control`.

use super::GATE;
use crate::gates::testing::prelude::*;

/// A node that was verified after its current boot.
fn verified_node(name: &str) -> Value {
    with(node(name), "maint.dev/proven", &json!({"bootID": format!("boot-{name}"), "at": ago(3_600)}).to_string())
}

fn with(mut document: Value, annotation: &str, text: &str) -> Value {
    let metadata = document["metadata"].as_object_mut().expect("an object");
    let annotations = metadata.entry("annotations").or_insert_with(|| json!({}));
    annotations[annotation] = json!(text);
    document
}

fn world() -> World {
    let mut world = World::healthy();
    world.set(Nodes, &NODES.map(verified_node));
    world
}

fn case(moment: Moment) -> Case {
    Case { moment, ..world().case() }
}

/// Replaces `worker2` with this document.
fn target(world: &mut World, document: Value) {
    *world.named(Nodes, "worker2") = document;
}

fn config_map(namespace: &str, name: &str, data: &Value) -> Value {
    json!({"metadata": {"name": name, "namespace": namespace}, "data": data})
}

fn halt(text: &str) -> Value {
    config_map("maint", "maint-control", &json!({"halt": text}))
}

fn halt_document() -> Value {
    json!({"by": "anna", "reason": "new switch", "since": ago(7_200), "until": null})
}

fn report(name: &str, kind: &str, seconds: i64, verdict: Option<&str>) -> Value {
    let status = verdict.map_or_else(|| json!({}), |verdict| json!({"verdict": verdict}));
    json!({"metadata": {"name": name, "creationTimestamp": ago(seconds)}, "spec": {"kind": kind}, "status": status})
}

#[test]
fn halt_says_what_it_stops() {
    for (moment, end) in [
        (Start, "; no run starts"),
        (Handover, "; maint evicts no more pods and starts no reboot"),
        (Verify, "; the run keeps observing but makes no changes"),
    ] {
        let mut case = case(moment);
        case.facts.config_maps = valid(&[halt(&halt_document().to_string())]);
        let finding = case.evaluate(&GATE);
        assert!(finding.message.ends_with(end), "{moment}: {}", finding.message);
        assert_eq!(finding.since.map(|since| since.to_string()), Some(ago(7_200)));
    }
}

#[test]
fn post_checks_block_only_the_start() {
    let mut later = case(Verify);
    later.facts.maintenance_reports = valid(&[report("p", "post-check", 60, Some("blocked"))]);
    assert_eq!(later.evaluate(&GATE).status, Pass, "checked at start only");
}

#[test]
fn a_deleted_post_check_keeps_an_unattended_request_waiting() {
    let mut world = World::healthy();
    target(&mut world, with(node("worker2"), "maint.dev/proven", &json!({"bootID": "old", "at": ago(99)}).to_string()));
    for (trigger, expected) in [(crate::api::Trigger::Unattended, Block), (crate::api::Trigger::Manual, Warn)] {
        let mut case = world.clone().case();
        case.settings.mode = crate::config::Mode::Auto;
        case.trigger = trigger;
        case.run = Some(RunContext { requested_at: Some(now()), ..RunContext::default() });
        let finding = case.evaluate(&GATE);
        assert_eq!((finding.status, finding.reason), (expected, PostCheckMissing), "{trigger}");
    }
}
