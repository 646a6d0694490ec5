//! Tests of which nodes repeat, and of their rank.

use serde_json::{Value, json};

use super::*;
use crate::gates::testing::{NODES, ago, node, now, valid};

/// The phase of a record, and how many hours ago it was created and entered that phase. `Manual` is a manual run that
/// succeeded, and `Withdrawn` is a request that never started. `Tonight` is a user's pending request.
type Row = (&'static str, i64, i64);

fn maintenance(node: &str, &(phase, created, entered): &Row) -> Value {
    let cause = (phase == "Tonight").then_some("user");
    let (phase, trigger, has_started) = match phase {
        "Tonight" => ("Pending", "unattended", false),
        "Manual" => ("Succeeded", "manual", true),
        "Withdrawn" => ("Cancelled", "unattended", false),
        phase => (phase, "unattended", phase != "Pending"),
    };
    json!({
        "metadata": {"name": format!("{node}-{created}"), "creationTimestamp": ago(created * 3_600)},
        "spec": {"nodeName": node, "trigger": trigger, "cause": cause},
        "status": {"phase": phase, "outcome": "Why", "stepStartedAt": ago(entered * 3_600),
            "node": has_started.then(|| json!({}))},
    })
}

fn facts(by_node: [&[Row]; 3]) -> Facts {
    let of_node = NODES.iter().zip(by_node).flat_map(|(name, rows)| rows.iter().map(|row| maintenance(name, row)));
    Facts { nodes: valid(&NODES.map(node)), maintenances: valid(&of_node.collect::<Vec<_>>()), ..Facts::default() }
}

const FAILS: &[Row] = &[("Failed", 60, 48), ("Failed", 47, 24), ("Pending", 23, 23)];

#[test]
fn a_node_repeats_after_two_runs_in_vain() {
    let failing = Some("still needs its reboot after 2 runs; the last one ended with Why");
    let again = Some("requests a reboot again after each of its last 2 runs");
    let rows: [(&str, &[Row], Option<&str>); 11] = [
        ("a user asks for a third", &[("Succeeded", 60, 48), ("Succeeded", 47, 24), ("Tonight", 23, 23)], None),
        ("a user asks after two failures", &[("Failed", 60, 48), ("Failed", 47, 24), ("Tonight", 23, 23)], failing),
        ("one failure", &FAILS[1..], None),
        ("two failures", FAILS, failing),
        ("weekly windows", &[("Failed", 400, 336), ("Failed", 335, 168), ("Pending", 167, 167)], failing),
        ("after every reboot", &[("Succeeded", 60, 48), ("Succeeded", 47, 24), ("Pending", 23, 23)], again),
        ("weekly updates", &[("Succeeded", 340, 336), ("Succeeded", 172, 168), ("Pending", 4, 4)], None),
        ("a request long after", &[("Failed", 160, 148), ("Failed", 147, 124), ("Pending", 23, 23)], None),
        ("made good by a user", &[("Failed", 60, 48), ("Failed", 47, 24), ("Manual", 9, 8), ("Pending", 2, 2)], None),
        ("requests that never started", &[("Withdrawn", 60, 48), ("Withdrawn", 47, 24), ("Pending", 23, 23)], None),
        (
            "one in between",
            &[("Failed", 60, 48), ("Withdrawn", 47, 30), ("Failed", 29, 24), ("Pending", 9, 9)],
            failing,
        ),
    ];
    for (name, maintenances, expected) in rows {
        let facts = facts([maintenances, &[], &[]]);
        let repeats = Repeats::from_facts(&facts, now());
        assert_eq!(repeats.describe("worker1").as_deref(), expected, "{name}");
        assert_eq!(repeats.rank("worker1") > repeats.rank("worker2"), expected.is_some(), "{name}");
    }
}

#[test]
fn nodes_that_repeat_take_turns() {
    let facts = facts([FAILS, &[("Failed", 90, 72), ("Failed", 71, 36), ("Pending", 35, 35)], &[]]);
    let repeats = Repeats::from_facts(&facts, now());
    let mut order = NODES;
    order.sort_by_key(|node| repeats.rank(node));
    assert_eq!(order, ["worker3", "worker2", "worker1"]);
}

#[test]
fn a_node_that_repeats_does_not_starve_either() {
    let others: &[Row] = &[("Succeeded", 22, 20), ("Succeeded", 19, 18), ("Succeeded", 17, 16)];
    for (starts, goes_last) in [(2, true), (3, false)] {
        let facts = facts([FAILS, &others[..starts], &[]]);
        assert_eq!(Repeats::from_facts(&facts, now()).rank("worker1") > Rank::default(), goes_last, "{starts}");
    }
}

#[test]
fn retention_keeps_the_runs_that_show_it() {
    let weekly = [("Succeeded", 900, 800), ("Succeeded", 799, 600), ("Succeeded", 599, 400), ("Pending", 399, 399)];
    let (facts, mut settings) = (facts([&weekly, &[], &[]]), crate::config::Settings::default());
    settings.retention.days = 7;
    let expired = crate::monitor::retention::expired_runs(&facts, &settings, now());
    assert_eq!(expired.iter().map(|run| run.metadata.name.as_str()).collect::<Vec<_>>(), ["worker1-900"]);
}
