//! Forecasts for three servers and six workers in two zones. It is Monday 01:00, and a run is expected to take 10m.

use serde_json::{Value, json};

use super::*;
use crate::api::SourceId::{LonghornReplicas, Maintenances, Nodes};
use crate::config::Settings;
use crate::gates::testing::{World, longhorn_replica, node, now};

const WORKERS: [&str; 6] = ["a1", "a2", "a3", "b1", "b2", "b3"];
/// The latest start is 02:20.
const BASE: &str = "mode = 'auto'\nexpected_duration_seconds = 600\n\
                    windows = [{ name = 'night', days = ['mon'], start = '00:30', duration = '2h', zone = 'UTC' }]\n";

fn world() -> World {
    let mut world = World::healthy();
    for name in WORKERS {
        let mut worker = node(name);
        worker["metadata"]["labels"] = json!({"topology.kubernetes.io/zone": &name[..1]});
        worker["status"]["conditions"].as_array_mut().expect("a list").pop();
        world.of(Nodes).push(worker);
    }
    world
}

/// A run from `start` to `end`, each as a day and a time in November 2026.
fn run(node: &str, phase: &str, start: &str, end: &str) -> Value {
    let at = |time: &str| format!("2026-11-{time}:00Z");
    json!({"metadata": {"name": format!("{node}-{start}")}, "spec": {"nodeName": node, "scope": "reboot"},
        "status": {"phase": phase, "stepStartedAt": at(end), "window": {"opening": format!("night-2026-11-{}", &start[..2])},
            "timeline": [{"at": at("01T00:00"), "phase": "Pending"}, {"at": at(start), "phase": "Cordoning"}]}})
}

fn entry(node: &str) -> Entry {
    let (node, scope) = (node.to_owned(), "reboot".to_owned());
    Entry { node, scope, by_itself: true, opens: Some(now()), earliest: Some(now()), ..Entry::default() }
}

fn forecast(world: &mut World, config: &str, entries: &[Entry]) -> Night {
    let settings = Settings::parse(&format!("{BASE}{config}"), "f").unwrap_or_else(|errors| panic!("{errors}"));
    let facts = &world.case().facts;
    night(
        &Input { facts, settings: &settings, leader: None, scope: None, manual: false, now: now(), at: None },
        entries,
    )
}

/// Each run as `node start`, with `*` for a canary and `|` between groups, followed by the nodes that are left out.
fn summary(night: &Night) -> String {
    let (mut words, mut group) = (Vec::new(), 1);
    for run in &night.runs {
        if std::mem::replace(&mut group, run.group) != run.group {
            words.push("|".to_owned());
        }
        words.push(format!("{}{} {}", run.node, if run.canary { "*" } else { "" }, run.starts_at.strftime("%H:%M")));
    }
    words.extend(night.left_out.iter().map(|omitted| format!("-{} {}", omitted.node, omitted.reason)));
    words.join(" ")
}

#[test]
fn nodes_start_as_the_rules_allow() {
    let pool = |more: &str| format!("[[pools]]\nname = 'all'\nmax_unavailable = 2\n{more}");
    let all = ["worker1", "b1", "b2", "b3", "a1", "a2", "a3"];
    let rows: [(&str, String, &[&str], fn(&mut World), &str); 12] = [
        ("one node per window", String::new(), &["a2", "a1"], |_| {}, "a2 01:00 -a1 window-full"),
        ("in sequence", "max_nodes_per_window = 3".into(), &["worker1", "a1"], |_| {}, "worker1 01:00 | a1 01:10"),
        (
            "canary, zones, servers last",
            pool(""),
            &all,
            |_| {},
            "a1* 01:00 | a2 01:10 a3 01:10 | b1 01:20 b2 01:20 | b3 01:30 | worker1 01:40",
        ),
        (
            "a soak keeps the slot",
            pool("soak_seconds = 1800"),
            &all,
            |_| {},
            "a1* 01:00 | a2 01:40 a3 01:40 | b1 02:20 b2 02:20 -worker1 no-time -b3 no-time",
        ),
        (
            "a soak keeps no slot outside its pool",
            pool("selector = 'topology.kubernetes.io/zone=a'\nsoak_seconds = 1800"),
            &["a1", "b1"],
            |_| {},
            "a1* 01:00 | b1 01:10",
        ),
        (
            "a shared volume",
            pool("canary = false"),
            &WORKERS[..3],
            |world| world.of(LonghornReplicas).extend(["a1", "a2"].map(|node| longhorn_replica("v", node))),
            "a1 01:00 a3 01:00 | a2 01:10",
        ),
        (
            "a shared hook",
            pool("canary = false\n[[hooks]]\nname = 'ceph'\npre.job.image = 'i'"),
            &WORKERS[..2],
            |_| {},
            "a1 01:00 | a2 01:10",
        ),
        (
            "kured's concurrency",
            pool("canary = false"),
            &WORKERS[..2],
            |world| *world = std::mem::replace(world, World::healthy()).with_kured(),
            "a1 01:00 | a2 01:10",
        ),
        (
            "a cordoned node",
            pool("canary = false"),
            &WORKERS[..2],
            |world| world.named(Nodes, "b3")["spec"]["unschedulable"] = json!(true),
            "a1 01:00 | a2 01:10",
        ),
        (
            "the canary is in flight, and its zone continues",
            pool("max_nodes_per_window = 4"),
            &["a1", "a2", "b2", "b3"],
            |world| world.of(Maintenances).push(run("b1", "Returning", "30T00:55", "30T00:58")),
            "b2 01:05 b3 01:05 | a1 01:15 -a2 window-full",
        ),
        (
            "the canary is down after its run",
            pool(""),
            &WORKERS[1..2],
            |world| {
                world.of(Maintenances).push(run("a1", "Succeeded", "30T00:30", "30T00:40"));
                world.named(Nodes, "a1")["status"]["conditions"][0]["status"] = json!("False");
            },
            "-a2 blocked",
        ),
        (
            "the canary has succeeded",
            pool(""),
            &WORKERS[1..3],
            |world| world.of(Maintenances).push(run("a1", "Succeeded", "30T00:30", "30T00:40")),
            "a2 01:00 a3 01:00",
        ),
    ];
    for (row, config, nodes, mutate, expected) in rows {
        let mut world = world();
        mutate(&mut world);
        let entries: Vec<Entry> = nodes.iter().map(|node| entry(node)).collect();
        assert_eq!(summary(&forecast(&mut world, &config, &entries)), expected, "{row}");
    }
}

#[test]
fn blocked_nodes_are_skipped() {
    let entries = [
        Entry { manual: true, ..entry("b1") },
        Entry { block: Some((LeftOutCause::Blocked, "blocked".to_owned())), ..entry("a1") },
        Entry { earliest: "2026-12-07T00:30:00Z".parse().ok(), ..entry("a3") },
        Entry { earliest: None, ..entry("b2") },
        entry("b3"),
    ];
    let (mut world, config) = (world(), "max_nodes_per_window = 9");
    let expected = "b1 01:00 | b3 01:10 -a1 blocked -a3 later-window -b2 no-window";
    assert_eq!(summary(&forecast(&mut world, config, &entries)), expected);
    world.of(Maintenances).push(run("worker1", "Returning", "30T00:55", "30T00:58"));
    let expected = "b1 01:05 | b3 01:15 -a1 blocked -a3 later-window -b2 no-window";
    assert_eq!(summary(&forecast(&mut world, config, &entries)), expected);
}

#[test]
fn durations_come_from_the_closest_history() {
    let mut world = world();
    let mut held = run("a1", "Succeeded", "05T01:00", "05T09:00");
    held["status"]["heldAt"] = json!("2026-11-05T01:30:00Z");
    world.of(Maintenances).extend([
        run("a1", "Succeeded", "02T01:00", "02T01:03"),
        run("a1", "Succeeded", "03T01:00", "03T01:30"),
        run("a1", "Succeeded", "04T01:00", "04T01:04"),
        held,
        run("a1", "Failed", "06T01:00", "06T01:01"),
        run("a2", "Succeeded", "07T01:00", "07T01:05"),
        run("worker1", "Succeeded", "08T01:00", "08T01:01"),
    ]);
    let entries = [entry("a1"), entry("a3"), entry("b1"), Entry { scope: "power-off".to_owned(), ..entry("b2") }];
    let config = "max_nodes_per_window = 9\n[[pools]]\nname = 'a'\nselector = 'topology.kubernetes.io/zone=a'";
    let night = forecast(&mut world, config, &entries);
    let found: Vec<_> =
        night.runs.iter().map(|run| (run.duration.seconds, run.duration.basis, run.duration.runs)).collect();
    assert_eq!(
        found,
        [(300, Basis::Pool, 4), (240, Basis::Node, 3), (240, Basis::Cluster, 5), (600, Basis::Configured, 0)]
    );
    assert_eq!(night.ends_at, "2026-11-30T01:23:00Z".parse().ok());
}

#[test]
fn a_delayed_node_keeps_no_later_stage_waiting() {
    let entries = [Entry { earliest: Some(after(now(), 3600)), ..entry("a1") }, entry("b1"), entry("worker1")];
    let night = forecast(&mut world(), "[[pools]]\nname = 'all'\ncanary = false", &entries);
    assert_eq!(summary(&night), "b1 01:00 | worker1 01:10 | a1 02:00");
}
