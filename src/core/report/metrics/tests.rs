//! Tests of the metrics' values.

use serde_json::{Value, json};

use super::*;
use crate::api::v1alpha1::Maintenance;
use crate::api::{Phase, SourceId};
use crate::gates::testing::{World, ago, now};
use crate::matrix::{PathResult, Probe};

const DAY: i64 = 86_400;

fn maintenance(name: &str, age: i64, status: Value) -> Maintenance {
    let node = name.split('-').next();
    let spec = json!({"nodeName": node, "scope": "reboot", "action": "kured", "trigger": "unattended", "bootID": "a"});
    let metadata = json!({"name": name, "creationTimestamp": ago(age)});
    serde_json::from_value(json!({"metadata": metadata, "spec": spec, "status": status})).expect("a Maintenance")
}

fn waiting(gate: &str, status: &str, reason: &str) -> Value {
    let finding = json!({"gate": gate, "status": status, "reason": reason, "message": "", "since": ago(60)});
    json!({"phase": "Pending", "findings": [finding]})
}

/// The sum of the series that have all these label values.
fn value(metrics: &[Metric], name: &str, wanted: &[&str]) -> Option<i64> {
    let series = metrics.iter().filter(|metric| metric.name == name).flat_map(|metric| &metric.series);
    let matches = |labels: &Labels| wanted.iter().all(|wanted| labels.iter().any(|(_, value)| value == wanted));
    series.filter(|(labels, _)| matches(labels)).map(|(_, value)| *value).reduce(|sum, value| sum + value)
}

#[test]
fn a_new_leader_exports_the_same_totals_and_backlog() {
    let entry = |age, phase| json!({"at": ago(age), "phase": phase, "message": ""});
    let timeline = [entry(99, "Pending"), entry(90, "Draining"), entry(80, "Draining"), entry(60, "Succeeded")];
    let drain = json!({"planned": 4, "evicted": 4, "left": 0});
    let succeeded = json!({"phase": "Succeeded", "stepStartedAt": ago(60), "timeline": timeline, "drain": drain});
    let stored = vec![
        maintenance("n1-2", DAY, waiting("longhorn-volumes", "block", "LonghornVolumeDegraded")),
        maintenance("n1-1", 8 * DAY, json!({"phase": "Failed"})),
        maintenance("n2-1", 99, succeeded),
    ];
    let (mut first, mut second, mut durations) = (Runs::default(), Runs::default(), Vec::new());
    for last in [&stored[1], &stored[0], &stored[2]] {
        for maintenance in [&Maintenance { status: None, ..last.clone() }, last, last] {
            durations.extend(first.observe(maintenance));
        }
    }
    assert_eq!(durations, [(Phase::Draining, 30)]);
    assert_eq!(second.restore(&stored), durations);
    let metrics = second.metrics(&Settings::default(), now());
    assert_eq!(first.metrics(&Settings::default(), now()), metrics);
    let rows: [(&str, &[&str], i64); 11] = [
        ("runs", &["Succeeded"], 1),
        ("runs", &["Cancelled"], 0),
        ("evictions", &[], 4),
        ("run_last_success_timestamp_seconds", &[], now().as_second() - 60),
        ("run_phase", &[], 1),
        ("gate_state", &[], 1),
        ("gate_state", &["longhorn-volumes", "block"], 1),
        ("gate_block_since_timestamp_seconds", &["longhorn-volumes"], now().as_second() - 60),
        ("reboot_backlog", &[], 1),
        ("reboot_backlog_age_seconds", &[], 8 * DAY),
        ("reboots_overdue", &[], 1),
    ];
    for (name, labels, expected) in rows {
        assert_eq!(value(&metrics, name, labels), Some(expected), "{name} {labels:?}");
    }
    let monthly = "windows = [
        { name = 'daily', days = 'mon-sun', start = '03:00', duration = '1h', zone = 'UTC' },
        { name = 'monthly', days = 'first sun', start = '03:00', duration = '1h', zone = 'UTC' },
    ]\npools = [{ name = 'p', selector = '!none', windows = ['monthly'] }]";
    let monthly = Settings::parse(monthly, "f").expect("settings");
    assert_eq!(value(&second.metrics(&monthly, now()), "reboots_overdue", &[]), Some(1));
    let nodes = crate::gates::testing::known(&[crate::gates::testing::node("n1")]);
    second.set_pools(&Facts { nodes, ..Facts::default() }, &monthly);
    assert_eq!(value(&second.metrics(&monthly, now()), "reboots_overdue", &[]), Some(0));
    second.remove("n1-2");
    assert_eq!(value(&second.metrics(&Settings::default(), now()), "reboot_backlog", &[]), Some(0));
}

#[test]
fn each_change_of_a_decision_is_counted_once() {
    let rows = [
        (waiting("window", "block", "OutsideWindow"), ["skip", "OutsideWindow"]),
        (waiting("control", "block", "ApprovalRequired"), ["skip", "ApprovalRequired"]),
        (waiting("control", "block", "Halted"), ["halt", "Halted"]),
        (waiting("alerts", "unknown", "ObservationFailed"), ["unknown", "ObservationFailed"]),
        (waiting("alerts", "block", "any text"), ["block", "ObservationMalformed"]),
        (waiting("alerts", "warn", "AlertFiring"), ["skip", "Queued"]),
        (json!({"phase": "Draining"}), ["run", "Passed"]),
    ];
    let mut runs = Runs::default();
    for (status, labels) in rows {
        let maintenance = maintenance("n1-1", 0, status);
        runs.observe(&maintenance);
        runs.observe(&maintenance);
        assert_eq!(value(&runs.metrics(&Settings::default(), now()), "decisions", &labels), Some(1), "{labels:?}");
    }
}

#[test]
fn node_labels_are_bounded() {
    for (size, paths) in [(50, Some(50)), (51, None)] {
        let nodes: Vec<String> = (0..size).map(|index| format!("n{index}")).collect();
        let path = |node: &String| PathResult {
            server: "s".to_owned(),
            node: node.clone(),
            diagonal: false,
            verdict: PathVerdict::Reachable,
            detail: String::new(),
            milliseconds: 1,
        };
        let mut runs = Runs::default();
        runs.restore(&nodes.iter().map(|node| maintenance(node, 0, Value::Null)).collect::<Vec<_>>());
        let (servers, results) = (vec!["s".to_owned()], nodes.iter().map(path).collect());
        let matrix = Matrix { servers, nodes, paths: results, around: None, probe: Probe::NodeProxy, swept_at: now() };
        let metrics = [of_matrix(&matrix), runs.metrics(&Settings::default(), now())].concat();
        assert_eq!(value(&metrics, "matrix_cell_up", &[]), paths);
        assert_eq!(value(&metrics, "matrix_cells", &[]), Some(size));
        assert_eq!(value(&metrics, "reboot_backlog", &[]), Some(size));
        let by_node = metrics.iter().find(|metric| metric.name.starts_with("node_reboot")).expect("exported");
        assert_eq!(by_node.series.len(), MAX_LABELED_NODES);
    }
}

#[test]
fn what_was_not_read_is_not_exported_as_healthy() {
    let mut world = World::healthy();
    world.named(SourceId::Nodes, "worker2")["spec"]["unschedulable"] = json!(true);
    let mut case = world.case();
    let metrics = of_cluster(&case.facts, &case.settings, now());
    assert_eq!((value(&metrics, "nodes_unavailable", &[]), value(&metrics, "halted", &[])), (Some(1), Some(0)));
    case.settings.limits.ignore_nodes = vec!["worker2".to_owned()];
    case.facts.config_maps = crate::gates::testing::known(&[json!({"metadata": {"name": "maint-state"}, "data": 7})]);
    let metrics = of_cluster(&case.facts, &case.settings, now());
    assert_eq!(value(&metrics, "nodes_unavailable", &[]), Some(1), "a server is never ignored");
    assert_eq!(value(&metrics, "halted", &[]), Some(1), "a malformed ConfigMap pauses every run");
    let metrics = of_cluster(&Facts::default(), &case.settings, now());
    for name in [
        "nodes_unavailable",
        "halted",
        "breaker_open",
        "approvals_waiting",
        "kured_lock_stuck",
        "poll_timestamp_seconds",
    ] {
        assert_eq!(value(&metrics, name, &[]), None, "{name}");
    }
}

#[test]
fn the_breaker_and_the_requests_that_need_the_user() {
    let failed = |age| json!({"phase": "Failed", "stepStartedAt": ago(age), "node": {}});
    let mut world = World::healthy();
    *world.of(SourceId::Maintenances) = vec![
        json!(maintenance("n1-1", 99, failed(90))),
        json!(maintenance("n1-2", 80, failed(70))),
        json!(maintenance("n1-3", 60, Value::Null)),
    ];
    let names = ["breaker_open", "breaker_failed_runs", "approvals_waiting", "nodes_repeating"];
    for (limit, mode, expected) in
        [(0, Mode::Auto, [0, 0, 0, 1]), (3, Mode::Auto, [0, 2, 0, 1]), (2, Mode::Approve, [1, 2, 1, 1])]
    {
        let mut case = world.case();
        (case.settings.breaker.max_failed_runs, case.settings.mode) = (limit, mode);
        let metrics = of_cluster(&case.facts, &case.settings, now());
        assert_eq!(names.map(|name| value(&metrics, name, &[])), expected.map(Some), "{limit}");
    }
}
