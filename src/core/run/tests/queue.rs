//! The order of requests that are not blocked.

use serde_json::{Value, json};

use super::placement::own_pod;
use super::simulation::{Simulation, spec};
use crate::api::{Phase, SourceId};
use crate::run::LeaderPlacement;

/// A request for another node, created at the given time.
fn other(node: &str, created: &str, with: &Value) -> Value {
    let mut maintenance = json!({
        "metadata": {"name": format!("{node}-1"), "uid": format!("uid-{node}"), "creationTimestamp": format!("2026-11-30T{created}Z")},
        "spec": {"nodeName": node, "trigger": "unattended"},
        "status": {"phase": "Pending"},
    });
    for (key, value) in with.as_object().into_iter().flatten() {
        if key == "trigger" {
            maintenance["spec"][key] = value.clone();
        } else {
            maintenance["status"][key] = value.clone();
        }
    }
    maintenance
}

/// Runs a few steps of worker2's request from 00:30 alongside `others`. Returns its phase and message.
fn run_with_others(others: Vec<Value>, trigger: &str, leader_on: Option<&str>) -> (Phase, String) {
    let mut request = spec("reboot", "pod");
    request.trigger = trigger.into();
    let mut sim = Simulation::new(request);
    let created = "2026-11-30T00:30:00Z".parse().expect("a time");
    let maintenance = sim.scene.maintenance.as_mut().expect("a record");
    maintenance.metadata.creation_timestamp = Some(k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(created));
    sim.scene.others = others;
    sim.scene.placement =
        leader_on.map(|node| LeaderPlacement { node: node.to_owned(), hand_over_from: jiff::Timestamp::MIN });
    // Another replica could take over.
    *sim.scene.world.of(SourceId::OwnPods) =
        vec![own_pod("maint-1", "worker2", "True"), own_pod("maint-2", "worker3", "True")];
    for _ in 0..4 {
        sim.advance();
    }
    (sim.phase(), sim.status().message)
}

#[test]
fn a_request_stores_its_count_for_steering_until_a_run_has_started() {
    let in_flight = other("worker1", "00:10:00", &json!({"phase": "Draining"}));
    for (steer, others, expected) in [(false, vec![], None), (true, vec![], Some(0)), (true, vec![in_flight], Some(7))]
    {
        let mut request = spec("reboot", "pod");
        request.trigger = "unattended".into();
        let mut sim = Simulation::new(request);
        sim.scene.settings.drain.steer = steer;
        sim.scene.others = others;
        sim.scene.world.set(SourceId::TargetPods, &[]);
        let maintenance = sim.scene.maintenance.as_mut().expect("a record");
        let status = maintenance.status.get_or_insert_default();
        (status.phase, status.pods_with_outage) = (Phase::Pending.into(), Some(7));
        sim.advance();
        assert_eq!(sim.status().pods_with_outage, expected, "steer = {steer}");
    }
}

#[test]
fn oldest_unblocked_request_starts_first() {
    let none = json!({});
    let rows = [
        ("alone", vec![], "unattended", None, None),
        (
            "an older one",
            vec![other("worker1", "00:10:00", &none)],
            "unattended",
            None,
            Some("worker1 is ahead in the queue (worker1-1)"),
        ),
        ("a younger one", vec![other("worker1", "00:40:00", &none)], "unattended", None, None),
        (
            "of the same second, by name",
            vec![other("worker1", "00:30:00", &none)],
            "unattended",
            None,
            Some("worker1 is ahead in the queue"),
        ),
        (
            "of the same second, by name the other way",
            vec![other("worker3", "00:30:00", &none)],
            "unattended",
            None,
            None,
        ),
        (
            "an older one that is blocked",
            vec![other("worker1", "00:10:00", &json!({"blockedSince": "2026-11-30T00:20:00Z"}))],
            "unattended",
            None,
            None,
        ),
        (
            "an older one that is over",
            vec![other("worker1", "00:10:00", &json!({"phase": "Succeeded"}))],
            "unattended",
            None,
            None,
        ),
        (
            "an older manual one is not queued",
            vec![other("worker1", "00:10:00", &json!({"trigger": "manual"}))],
            "unattended",
            None,
            None,
        ),
        ("a manual request does not wait", vec![other("worker1", "00:10:00", &none)], "manual", None, None),
        (
            "two older ones: the oldest is named",
            vec![other("worker3", "00:20:00", &none), other("worker1", "00:10:00", &none)],
            "unattended",
            None,
            Some("worker1 is ahead in the queue"),
        ),
        (
            "an older one on the leader's node comes last",
            vec![other("worker1", "00:10:00", &none)],
            "unattended",
            Some("worker1"),
            None,
        ),
        (
            "the target is the leader's node: a younger one goes first",
            vec![other("worker1", "00:40:00", &none)],
            "unattended",
            Some("worker2"),
            Some("worker1 is ahead in the queue"),
        ),
    ];
    for (row, others, trigger, leader_on, waits) in rows {
        let (phase, message) = run_with_others(others, trigger, leader_on);
        match waits {
            Some(why) => {
                assert_eq!(phase, Phase::Pending, "{row}");
                assert!(message.starts_with(&format!("waits: {why}")), "{row}: {message}");
            }
            None => assert_ne!(phase, Phase::Pending, "{row}: {message}"),
        }
    }
}

#[test]
fn request_keeps_its_place_until_it_notices_the_end_of_a_run() {
    for (gate, ended, waits) in
        [("exclusive", "00:59:59", true), ("exclusive", "00:58:00", false), ("target", "00:59:59", false)]
    {
        let since = "2026-11-30T00:50:00Z";
        let finding = json!({"gate": gate, "reason": "x", "since": since, "evidence": [{"object": "Node worker1"}]});
        let others = vec![
            other(
                "worker1",
                "00:10:00",
                &json!({"phase": "Succeeded", "stepStartedAt": format!("2026-11-30T{ended}Z")}),
            ),
            other("worker3", "00:40:00", &json!({"blockedSince": since, "findings": [finding]})),
        ];
        let (_, message) = run_with_others(others, "unattended", Some("worker2"));
        assert_eq!(message.contains("worker3 is ahead in the queue"), waits, "{gate} {ended}: {message}");
    }
}

#[test]
fn malformed_request_blocks_the_queue() {
    let (phase, message) = run_with_others(vec![json!({"metadata": {"name": "odd"}, "spec": {}})], "unattended", None);
    // Gate `exclusive` blocks first, because a malformed Maintenance may be in flight.
    assert_eq!(phase, Phase::Pending);
    assert!(message.contains("odd"), "{message}");
}

#[test]
fn request_starts_after_the_first_ends() {
    let mut sim = Simulation::new(spec("reboot", "pod"));
    sim.scene.others = vec![other("worker1", "00:10:00", &json!({}))];
    let created = "2026-11-30T00:30:00Z".parse().expect("a time");
    let maintenance = sim.scene.maintenance.as_mut().expect("a record");
    maintenance.metadata.creation_timestamp = Some(k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(created));
    sim.advance();
    sim.advance();
    assert_eq!(sim.phase(), Phase::Pending);
    sim.scene.others[0]["status"]["phase"] = json!("Settling");
    sim.advance();
    // A node in flight counts as unavailable, so gate `exclusive` blocks the second request.
    assert!(sim.status().message.contains("exclusive"), "{}", sim.status().message);
    sim.scene.others[0]["status"]["phase"] = json!("Succeeded");
    sim.run();
    assert_eq!(sim.phase(), Phase::Succeeded, "{}", sim.describe());
    assert!(sim.scene.world.of(SourceId::ActionPods).is_empty());
}

#[test]
fn reboot_request_stays_until_the_node_has_rebooted() {
    use super::table::{cancel, does_not_reboot, healthy, no_reboot_needed, other_down, reboot, restart, uncordon};
    use super::world::{Scene, TARGET};
    use crate::api::names::ANNOTATION_REBOOT_REQUESTED;
    let rows: [(_, fn(&mut Scene), _, fn(&mut Simulation), bool); 6] = [
        (reboot(), healthy, Phase::Draining, other_down, true),
        (reboot(), healthy, Phase::Draining, cancel, true),
        (restart(), no_reboot_needed, Phase::Returning, |_| {}, true),
        (reboot(), healthy, Phase::Returning, |_| {}, false),
        (reboot(), healthy, Phase::Verifying, uncordon, false),
        (reboot(), does_not_reboot, Phase::Held, super::table::cancel_accept, false),
    ];
    for (request, setup, phase, event, stays) in rows {
        let mut sim = Simulation::new(request);
        setup(&mut sim.scene);
        sim.scene.annotate(TARGET, ANNOTATION_REBOOT_REQUESTED, Some("kernel".into()));
        sim.run_until(phase, 0);
        event(&mut sim);
        sim.run();
        let left = sim.scene.find(TARGET).unwrap()["metadata"]["annotations"][ANNOTATION_REBOOT_REQUESTED].is_string();
        assert_eq!((sim.done, left), (true, stays), "{}", sim.describe());
    }
}
