//! Tests the table of nodes and its notes.

use maint_core::preview::{Blocker, NodeForecast};

use super::*;
use crate::cli::forecast::needs_only;

#[test]
fn the_last_reboot_is_exact_only_if_a_run_caused_it() {
    let verified =
        |boot: &str| json!({"maint.dev/proven": json!({"bootID": boot, "at": "2026-10-30T01:00:00Z"}).to_string()});
    let run = |before: &str| {
        let status = json!({
            "phase": "Succeeded", "stepStartedAt": "2026-10-30T01:05:00Z",
            "node": {"bootIdBefore": before, "bootIdAfter": "b1"},
        });
        vec![Source::item(&json!({"metadata": {"name": "r"}, "spec": {"nodeName": "n"}, "status": status}))]
    };
    let held = json!({
        "phase": "Held", "stepStartedAt": "2026-11-29T01:00:00Z", "returnedAt": "2026-10-30T01:00:00Z",
        "node": {"bootIdBefore": "b0", "bootIdAfter": "b1"},
    });
    let held = vec![Source::item(&json!({"metadata": {"name": "r"}, "spec": {"nodeName": "n"}, "status": held}))];
    let rows = [
        ("b0", held, "31d ago"),
        ("b1", run("b0"), "31d ago"),
        ("b1", run("b1"), ">31d ago"),
        ("b1", vec![], ">31d ago"),
        ("b0", vec![], "unknown"),
    ];
    for (boot, runs, expected) in rows {
        let nodes = known(vec![node("n", json!({}), verified(boot), None)]);
        let report = World { nodes, maintenances: known(runs), ..World::healthy() }.report();
        assert_eq!(Overview::from_report(&report, usize::MAX).rows[0].last_reboot, expected);
    }
}

#[test]
fn a_large_cluster_fits_one_screen_and_keeps_its_exceptions() {
    let mut nodes: Vec<_> = (0..500).map(|index| node(&format!("n{index:03}"), json!({}), json!({}), None)).collect();
    nodes.push(node("z", json!({"unschedulable": true}), json!({"maint.dev/hold": "?"}), Some("kubectl")));
    let shown = text::render(&World { nodes: known(nodes), ..World::healthy() }.report(), Style::PLAIN, 12);
    assert!(shown.lines().count() < 35, "{shown}");
    for part in ["and 489 more (-v shows all)", "z: cordoned by kubectl", "z: on hold", "and 496 more: never verified"]
    {
        assert!(shown.contains(part), "{part}: {shown}");
    }
}

#[test]
fn shows_a_rolling_reboot_in_its_order() {
    let request = |node: &str, phase: &str, position| {
        let mut run = maintenance(phase, |_| {});
        (run.metadata.name, run.spec.node_name) = (Some(node.to_owned()), node.to_owned());
        run.spec.roll = Some(Roll { id: "r".into(), position, size: 3 });
        run
    };
    let report = World::with_runs(vec![request("worker1", "Pending", 3), request("worker2", "Draining", 2)]).report();
    let shown = status(&report, Style::PLAIN);
    assert!(shown.contains("rolling reboot: worker2 (2 of 3, Draining), worker1 (3 of 3, Pending)\n"), "{shown}");
    assert_eq!(json!(report)["runs"][1]["roll"]["position"], 3);
}

#[test]
fn without_the_gates_a_node_has_a_need_but_no_start() {
    let world = World::with_runs(vec![maintenance("Pending", |_| {})]);
    let mut facts = Facts { nodes: world.nodes, maintenances: world.maintenances, ..Facts::default() };
    let forecast = needs_only(&mut facts, &Settings::default(), at("01:30:00"), "it is slow");
    assert_eq!(forecast.headline, "The forecast is unknown: it is slow.");
    let node = forecast.node("worker2").expect("the node");
    assert_eq!((node.need.is_some(), node.expected, node.starts_at), (true, Expectation::Unknown, None));
}

fn lasting_blocker() -> Blocker {
    let finding = Finding {
        gate: GateId::Control,
        status: Status::Block,
        reason: Reason::LonghornLastReplicaOnTarget,
        message: "it has the last replica".into(),
        evidence: Vec::new(),
        evidence_left_out: 0,
        explanation: None,
        problems: Vec::new(),
        outlook: Some(Remediation { needs: "another replica".into(), heals: SelfResolving::No, wait_ends: None }),
        observed_at: None,
        since: None,
    };
    Blocker { finding, heals: SelfResolving::No, ends_in_time: false }
}

/// The text for a pending request of worker2, after a change to the forecast of that node.
fn shown_with(request: Maintenance, change: impl FnOnce(&mut NodeForecast)) -> String {
    let mut report = World::with_runs(vec![request]).report();
    let node = report.forecast.nodes.iter_mut().find(|node| node.node == "worker2").expect("the node");
    (node.expected, node.blockers) = (Expectation::Waits, Vec::new());
    change(node);
    status(&report, Style::PLAIN).to_string()
}

#[test]
fn names_the_next_attempt_after_a_backoff_even_if_a_blocker_leads() {
    let rows =
        [(Vec::new(), Some(at("02:00:00")), "02:00 UTC\n"), (vec![lasting_blocker()], None, "01:40 UTC or later\n")];
    for (blockers, next_attempt, time) in rows {
        let is_blocked = !blockers.is_empty();
        let shown = shown_with(maintenance("Pending", |_| {}), |node| {
            node.need.as_mut().expect("a need").backoff_ends = Some(at("01:40:00"));
            (node.blockers, node.next_attempt) = (blockers, next_attempt);
        });
        assert!(shown.contains(&format!("worker2: needs a reboot; next attempt at Mon 2026-11-30 {time}")), "{shown}");
        assert_eq!(shown.contains("it has the last replica"), is_blocked, "{shown}");
    }
}

#[test]
fn states_a_lasting_blocker_once() {
    // If the forecast does not have the blocker, the warning about the request states it.
    for blockers in [vec![lasting_blocker()], Vec::new()] {
        let has_note = !blockers.is_empty();
        let request =
            maintenance("Pending", |status| status.findings = vec![FindingStatus::from(&lasting_blocker().finding)]);
        let shown = shown_with(request, |node| node.blockers = blockers);
        assert_eq!(shown.contains("BLOCKED worker2: "), !has_note, "{shown}");
        assert_eq!(shown.contains("worker2: it has the last replica"), has_note, "{shown}");
    }
}

const OPEN: &str =
    "mode = 'auto'\nwindows = [{ name = 'night', days = ['mon'], start = '01:00', duration = '2h', zone = 'UTC' }]";

#[test]
fn an_open_window_without_a_request_promises_nothing() {
    let report = World { settings: Some(OPEN), ..World::healthy() }.report();
    assert!(report.forecast.headline.ends_with(": so far, no node needs a reboot."), "{}", report.forecast.headline);
}

#[test]
fn the_way_to_keep_the_next_node_up_is_not_about_the_current_run() {
    let mut request = maintenance("Pending", |_| {});
    (request.spec.node_name, request.spec.trigger) = ("worker1".into(), "unattended".into());
    request.metadata.name = Some("next".into());
    let world = World { settings: Some(OPEN), ..World::with_runs(vec![maintenance("Returning", |_| {}), request]) };
    let mut forecast = world.report().forecast;
    let next = forecast.nodes.iter_mut().find(|node| node.node == "worker1").expect("the node");
    next.starts_at = Some(at("01:40:00"));

    let (facts, settings) = (Facts::default(), Settings::parse(OPEN, "f").expect("settings"));
    let (lease, now) = (&world.lease, at("01:30:00"));
    let cluster =
        HealthInput { facts: &facts, lease, maintenances: &[], reports: &[], errors: &[], settings: &settings, now };
    let advice: Vec<String> = tonight::ways_out(&cluster, &forecast).into_iter().map(|step| step.advice).collect();
    assert_eq!(advice, ["worker1 is next. To keep it up", "To pause the current run, and keep the other nodes up"]);
}
