//! Tests the table of nodes and its notes.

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
    let rows = [
        ("b1", run("b0"), "31d ago"),
        ("b1", run("b1"), ">31d ago"),
        ("b1", vec![], ">31d ago"),
        ("b0", vec![], "unknown"),
    ];
    for (boot, runs, expected) in rows {
        let nodes = known(vec![node("n", json!({}), verified(boot), None)]);
        let report = World { nodes, maintenances: known(runs), ..World::healthy() }.report();
        assert_eq!(Overview::of(&report).rows[0].last_reboot, expected);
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
