//! Tests of the rules for runs in parallel. `starts` and `overlap` evaluate them through the gates.

mod overlap;
mod starts;

use serde_json::{Value, json};

use super::testing::{OCCURRENCE, run, settings, world};
use super::*;
use crate::api::{Finding, GateId, Moment, Reason, Status};
use crate::gates::testing::{Case, World, now};
use crate::gates::{RunContext, spec_of};

const WORKERS: [&str; 8] = ["a1", "a2", "a3", "a4", "b1", "b2", "c1", "g1"];
/// Three of the seven workers without a GPU.
const POOLS: &str = "pools = [{ name = 'gpu', selector = 'gpu', canary = false },
    { name = 'workers', selector = 'role=worker', max_unavailable = '50%', canary = false }]";

fn add_run(world: &mut World, node: &str, phase: &str) {
    world.of(SourceId::Maintenances).push(run(node, phase, 10));
}

fn set_members(world: &mut World, node: &str, members: &Value) {
    world.named(SourceId::Maintenances, &format!("{node}-1"))["status"]["node"] = json!({"members": members});
}

fn power_off(world: &mut World, node: &str) {
    world.named(SourceId::Nodes, node)["status"]["conditions"][0]["status"] = json!("Unknown");
}

/// A run of `a1` with action kured.
fn case(world: &mut World, config: &str, moment: Moment) -> Case {
    let run = Some(RunContext { action: Some(crate::api::Action::Kured), ..RunContext::default() });
    Case { settings: settings(config), target: "a1".to_owned(), moment, run, ..world.case() }
}

fn evaluate(case: &Case, gate: GateId) -> Finding {
    case.evaluate(spec_of(gate).expect("a gate"))
}

#[test]
fn a_percentage_is_rounded_down_to_at_least_one() {
    for (percent, size, limit) in [(10, 200, 20), (10, 199, 19), (10, 9, 1), (10, 0, 1), (100, 7, 7)] {
        assert_eq!(NodeLimit::Percent(percent).of(size), limit, "{percent}% of {size}");
    }
}

#[test]
fn a_node_has_the_limits_and_windows_of_its_first_pool() {
    let text = "limits = { max_unavailable = 2, ignore_nodes = ['a4'] }
        windows = [{ name = 'night', days = ['mon'], start = '01:00', duration = '2h', zone = 'UTC' },
            { name = 'day', days = ['sat'], start = '12:00', duration = '2h', zone = 'UTC' }]
        pools = [{ name = 'gpu', selector = 'gpu', windows = ['day'], max_nodes_per_window = 4 },
            { name = 'zoned', selector = 'topology.kubernetes.io/zone', max_unavailable = '50%' }]";
    let (settings, facts) = (Settings::parse(text, "test").expect("valid"), world(&WORKERS).case().facts);
    let fleet = Fleet::from_facts(&facts, &settings);
    let rows =
        [("g1", Some("gpu"), 1, Some(4), 1), ("a1", Some("zoned"), 3, None, 2), ("worker1", None, 2, Some(1), 2)];
    for (node, name, limit, per_window, windows) in rows {
        let topology = fleet.topology(node);
        let found = (topology.pool_name(), fleet.limit(topology.pool), fleet.nodes_per_window(topology.pool));
        assert_eq!(found, (name, limit, per_window), "{node}");
        assert_eq!(schedule_of(&facts, &settings, node).windows().len(), windows, "{node}");
    }
    let published = serde_json::to_value(&settings).expect("JSON");
    assert_eq!(serde_json::from_value::<Settings>(published).expect("settings"), settings);
}

#[test]
fn invalid_pools_are_rejected_with_their_line() {
    let rows = [
        ("max_unavailable = 0", "is 0, expected at least 1"),
        ("max_unavailable = '0%'", "is 0%, expected 1% to 100%"),
        ("max_unavailable = '101%'", "is 101%, expected 1% to 100%"),
        ("max_unavailable = 'ten'", "or a percentage such as"),
        ("max_unavailable = -1", "or a percentage such as"),
        ("max_nodes_per_window = 0", "is 0, expected at least 1"),
        ("soak_seconds = -1", "is -1, expected 0 to"),
        ("windows = ['weekend']", "contains `weekend`, which is not the name of a window"),
        ("selector = 'a b'", "has an invalid label key"),
        ("zone_label = 'zone=a'", "is not a label key"),
    ];
    for (line, expected) in rows {
        let error = Settings::parse(&format!("[[pools]]\nname = 'a'\n{line}\n"), "f").expect_err(line).to_string();
        assert!(error.contains("f:3:") && error.contains(expected), "{line}: {error}");
    }
    let lists = [
        ("{ name = 'A' }", "not a kebab-case name"),
        ("{ name = 'a', selector = 'x' }, { name = 'a' }", "which another pool already uses"),
        ("{ name = 'a' }, { name = 'b', selector = 'x' }", "stays empty because pool `a` selects its nodes"),
    ];
    for (pools, expected) in lists {
        let error = Settings::parse(&format!("pools = [{pools}]"), "f").expect_err(pools).to_string();
        assert!(error.contains(expected), "{pools}: {error}");
    }
}

#[test]
fn a_pool_finishes_its_zone_and_then_takes_the_next() {
    // The nodes that have succeeded, oldest first, and the order of the requests.
    let rows: [(&[&str], [&str; 4]); 5] = [
        (&[], ["a1", "b1", "c1", "worker1"]),
        (&["b2"], ["b1", "c1", "a1", "worker1"]),
        (&["a1"], ["b1", "c1", "a1", "worker1"]),
        (&["a1", "b2", "a2"], ["a1", "b1", "c1", "worker1"]),
        (&["b1", "c1"], ["a1", "b1", "c1", "worker1"]),
    ];
    for (history, expected) in rows {
        let mut world = world(&WORKERS);
        let runs = history.iter().zip(0..).map(|(node, index)| run(node, "Succeeded", 900 - index));
        world.of(SourceId::Maintenances).extend(runs);
        let case = case(&mut world, POOLS, Moment::Start);
        let fleet = Fleet::from_facts(&case.facts, &case.settings);
        let stages = expected.map(|node| Order::from_fleet(&fleet, now()).stage(node));
        assert!(stages.windows(2).all(|pair| pair[0].precedes(&pair[1])), "{history:?}: {stages:?}");
        let gpu = Order::from_fleet(&fleet, now()).stage("g1");
        assert!(!gpu.precedes(&stages[0]) && !stages[0].precedes(&gpu) && gpu.precedes(&stages[3]), "{history:?}");
    }
}

#[test]
fn each_window_has_its_own_canary() {
    let mut world = world(&WORKERS);
    add_run(&mut world, "a2", "Succeeded");
    let case = case(&mut world, "pools = [{ name = 'all' }]", Moment::Start);
    let (fleet, pool) = (Fleet::from_facts(&case.facts, &case.settings), &case.settings.pools[0]);
    assert_eq!(fleet.canary(pool, OCCURRENCE, now()), CanaryNode::Passed);
    assert_eq!(fleet.canary(pool, "always-2026-12-01", now()), CanaryNode::Next);
}
