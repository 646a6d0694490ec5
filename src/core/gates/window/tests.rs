//! Tests for gate `window`.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::super::HardStop;
use super::super::testing::{Case, NODES, World, known, node, node_lease, now};
use super::*;
use crate::api::{Status, Trigger};
use crate::config::{Settings, Window};

/// 2026-11-30T01:00Z is a Monday, 02:00 in Berlin.
const OPEN: &str = r#"{ name = "nightly", days = ["sun"], start = "23:30", duration = "4h", zone = "Europe/Berlin" }"#;
const OVER: &str = r#"{ name = "nightly", days = ["sun"], start = "23:30", duration = "2h", zone = "Europe/Berlin" }"#;
const SHORT: &str = r#"{ name = "nightly", days = ["mon"], start = "00:30", end = "01:29", zone = "UTC" }"#;
const JUST: &str = r#"{ name = "nightly", days = ["mon"], start = "00:30", end = "01:30", zone = "UTC" }"#;
const TWICE: &str = r#"{ name = "twice", cron = "0 0,1 * * *", duration = "45m", zone = "UTC" }"#;
const NONE: &str = "";

fn windows(text: &str) -> Vec<Window> {
    Settings::parse(&format!("windows = [{text}]"), "f").expect("settings").windows
}

fn case(text: &str) -> Case {
    let mut case = Case::healthy();
    case.settings.windows = windows(text);
    case
}

/// A run whose hard stop is `stop` seconds from now.
fn run(case: Case, stop: Option<i64>) -> Case {
    let mut case = Case { moment: Moment::Cordoned, ..case.with_run() };
    if let (Some(run), Some(stop)) = (&mut case.run, stop) {
        let at = Some(now() + SignedDuration::from_secs(stop));
        run.hard_stop = Some(HardStop { occurrence: "nightly-2026-11-29".to_owned(), at });
    }
    case
}

fn manual(case: Case) -> Case {
    Case { trigger: Trigger::Manual, ..case }
}

fn observe(mut case: Case) -> Case {
    case.settings.mode = Mode::Observe;
    case
}

/// Adds a finished run for each pair of node and window occurrence.
fn with_runs(mut case: Case, runs: &[(&str, &str)]) -> Case {
    let record = |(index, (node, opening)): (usize, &(&str, &str))| {
        json!({
            "metadata": {"name": format!("r{index}")},
            "spec": {"nodeName": node},
            "status": {"phase": "Succeeded", "window": {"opening": opening, "endsAt": "2026-11-30T02:30:00Z"}},
        })
    };
    let records: Vec<Value> = runs.iter().enumerate().map(record).collect();
    case.facts.maintenances = known(&records);
    case
}

/// Adds one run whose status is overlaid with `status`.
fn with_run_status(mut case: Case, node: &str, opening: &str, status: &Value) -> Case {
    let mut record = json!({
        "metadata": {"name": "run-1"},
        "spec": {"nodeName": node},
        "status": {"phase": "Succeeded", "window": {"opening": opening, "endsAt": "2026-11-30T02:30:00Z"}},
    });
    for (key, value) in status.as_object().into_iter().flatten() {
        record["status"][key] = value.clone();
    }
    case.facts.maintenances = known(&[record]);
    limit(case, 3)
}

/// Sets the ages of the three node Leases, in seconds.
fn renewed(mut case: Case, ages: [i64; 3]) -> Case {
    let leases: Vec<Value> = NODES.iter().zip(ages).map(|(name, age)| node_lease(name, age)).collect();
    case.facts.leases = known(&leases);
    case
}

fn not_ready(mut case: Case, names: &[&str]) -> Case {
    let nodes = NODES.map(|name| {
        let mut node = node(name);
        if names.contains(&name) {
            node["status"]["conditions"][0]["status"] = json!("Unknown");
        }
        node
    });
    case.facts.nodes = known(&nodes);
    case
}

fn limit(mut case: Case, nodes: u32) -> Case {
    case.settings.max_nodes_per_window = nodes;
    case
}

/// Adds a blackout in Berlin, where it is 02:00 on November 30.
fn blackout(mut case: Case, dates: &str) -> Case {
    let text = format!("blackouts = [{{ name = 'freeze', zone = 'Europe/Berlin', {dates} }}]");
    case.settings.blackouts = Settings::parse(&text, "f").expect("settings").blackouts;
    case
}

#[test]
fn evaluates_windows() {
    use Reason::{
        ClockSkew, NoWindowConfigured, OutsideWindow, Passed, WindowFull, WindowStopped, WindowTooShort, WindowTried,
    };
    use Status::{Block, NotApplicable, Pass, Unknown, Warn};
    let here = "nightly-2026-11-29";
    let rows: Vec<(&str, Case, Status, Reason, &str)> = vec![
        (
            "open",
            case(OPEN),
            Pass,
            Passed,
            "window nightly has been open since Sun 2026-11-29 23:30 CET (2026-11-29T22:30Z); latest start Mon \
             2026-11-30 03:00 CET (2026-11-30T02:00Z), hard stop Mon 2026-11-30 03:30 CET (2026-11-30T02:30Z)",
        ),
        (
            "closed",
            case(OVER),
            Block,
            OutsideWindow,
            "no window is open since nightly closed Mon 2026-11-30 01:30 CET (2026-11-30T00:30Z); nightly opens Sun 2026-12-06 23:30 CET (2026-12-06T22:30Z)",
        ),
        (
            "in a blackout",
            blackout(case(OPEN), "from = '11-30'"),
            Block,
            OutsideWindow,
            "blackout freeze lasts until Tue 2026-12-01 00:00 CET (2026-11-30T23:00Z); nightly opens Sun 2026-12-06 23:30",
        ),
        (
            "a manual run in a blackout",
            manual(blackout(case(OPEN), "from = '11-30'")),
            NotApplicable,
            Passed,
            "windows do not",
        ),
        (
            "a blackout skips the next window",
            blackout(case(OVER), "from = '12-06', to = '12-07'"),
            Block,
            OutsideWindow,
            "no window is open since nightly closed Mon 2026-11-30 01:30 CET (2026-11-30T00:30Z); nightly opens Sun \
             2026-12-13 23:30 CET (2026-12-13T22:30Z), after blackout freeze",
        ),
        (
            "too close to a blackout",
            blackout(case(OPEN), "from = '11-30 02:29'"),
            Block,
            WindowTooShort,
            "window nightly closes Mon 2026-11-30 02:29 CET (2026-11-30T01:29Z) for blackout freeze, in 29m",
        ),
        (
            "a blackout that was added during a run",
            run(blackout(case(OPEN), "from = '11-30'"), Some(600)),
            Block,
            OutsideWindow,
            "blackout freeze lasts until Tue 2026-12-01 00:00 CET (2026-11-30T23:00Z) and has closed window nightly-",
        ),
        (
            "the limit still applies after a short blackout",
            with_runs(blackout(case(OPEN), "from = '11-30 01:00', to = '11-30 01:30'"), &[("worker1", here)]),
            Block,
            WindowFull,
            "1 node already started in window nightly-2026-11-29",
        ),
        (
            "each opening of a day has its own limit",
            with_runs(case(TWICE), &[("worker1", "twice-2026-11-30-0000")]),
            Pass,
            Passed,
            "window twice has been open since Mon 2026-11-30 01:00 UTC",
        ),
        (
            "the second opening of a day is full",
            with_runs(case(TWICE), &[("worker1", "twice-2026-11-30-0100")]),
            Block,
            WindowFull,
            "1 node already started in window twice-2026-11-30-0100",
        ),
        (
            "openings that touch share a limit",
            with_runs(case(&TWICE.replace("45m", "1h")), &[("worker1", "twice-2026-11-30-0000")]),
            Block,
            WindowFull,
            "1 node already started in window twice-2026-11-30-0000",
        ),
        ("closed in observe", observe(case(OVER)), Block, OutsideWindow, "no window is open"),
        ("closed, manual run", manual(case(OVER)), NotApplicable, Passed, "windows do not apply to manual runs"),
        (
            "exactly enough time left",
            case(JUST),
            Pass,
            Passed,
            "window nightly has been open since Mon 2026-11-30 00:30 UTC; latest start Mon 2026-11-30 01:00 UTC",
        ),
        (
            "too short",
            case(SHORT),
            Block,
            WindowTooShort,
            "window nightly closes Mon 2026-11-30 01:29 UTC, in 29m, but a run is expected to take 30m; the \
             latest start was Mon 2026-11-30 00:59 UTC",
        ),
        ("no window", case(NONE), Block, NoWindowConfigured, "no window is configured"),
        (
            "no window in a run, observe",
            observe(case(NONE).with_run()),
            Block,
            NoWindowConfigured,
            "no window is configured",
        ),
        ("no window, a check in observe", observe(case(NONE)), Warn, NoWindowConfigured, "no window is configured"),
        ("no window, manual run", manual(case(NONE)), NotApplicable, Passed, "windows do not apply"),
        // The node limit.
        (
            "one node started",
            with_runs(case(OPEN), &[("worker1", here)]),
            Block,
            WindowFull,
            "1 node already started in window nightly-2026-11-29 (limit 1): worker1",
        ),
        (
            "in another occurrence",
            with_runs(case(OPEN), &[("worker1", "nightly-2026-11-22")]),
            Pass,
            Passed,
            "window nightly has been open",
        ),
        (
            "a limit of two",
            limit(with_runs(case(OPEN), &[("worker1", here)]), 2),
            Pass,
            Passed,
            "window nightly has been open",
        ),
        ("one twice", limit(with_runs(case(OPEN), &[("worker1", here), ("worker1", here)]), 2), Pass, Passed, "window"),
        ("this node twice", limit(with_runs(case(OPEN), &[("worker2", here); 2]), 2), Pass, Passed, "window"),
        ("another node three times", limit(with_runs(case(OPEN), &[("worker1", here); 3]), 2), Pass, Passed, "window"),
        (
            "this node three times",
            limit(with_runs(case(OPEN), &[("worker2", here); 3]), 2),
            Block,
            WindowTried,
            "worker2 was already maintained 3 times in window nightly-2026-11-29",
        ),
        (
            "two nodes started",
            limit(with_runs(case(OPEN), &[("worker3", here), ("worker1", here)]), 2),
            Block,
            WindowFull,
            "2 nodes already started in window nightly-2026-11-29 (limit 2): worker1, worker3",
        ),
        // Outcomes of earlier runs.
        (
            "one failed",
            with_run_status(case(OPEN), "worker1", here, &json!({"phase": "Failed", "outcome": "DrainDeadline"})),
            Block,
            WindowStopped,
            "Maintenance run-1 on worker1 was Failed (DrainDeadline) in window nightly-2026-11-29; no other run \
             starts in this window",
        ),
        (
            "one is held",
            with_run_status(
                case(OPEN),
                "worker1",
                here,
                &json!({"phase": "Held", "outcome": "NodeNotBack", "heldAt": "2026-11-30T00:50:00Z"}),
            ),
            Block,
            WindowStopped,
            "Maintenance run-1 on worker1 was Held (NodeNotBack) in window nightly-2026-11-29",
        ),
        (
            "one was Held and resumed by itself",
            with_run_status(case(OPEN), "worker1", here, &json!({"heldAt": "2026-11-30T00:50:00Z"})),
            Block,
            WindowStopped,
            "Maintenance run-1 on worker1 was Held earlier in window nightly-2026-11-29",
        ),
        (
            "one failed in another window",
            with_run_status(case(OPEN), "worker1", "nightly-2026-11-22", &json!({"phase": "Failed"})),
            Pass,
            Passed,
            "window nightly has been open",
        ),
        (
            "this node's run was cancelled",
            with_run_status(case(OPEN), "worker2", here, &json!({"phase": "Cancelled", "outcome": "Cancelled"})),
            Block,
            WindowTried,
            "Maintenance run-1 was cancelled in window nightly-2026-11-29 (Cancelled); the next attempt is in \
             the next window",
        ),
        (
            "another node's run was cancelled",
            with_run_status(case(OPEN), "worker1", here, &json!({"phase": "Cancelled", "outcome": "Cancelled"})),
            Pass,
            Passed,
            "window nightly has been open",
        ),
        // The hard stop.
        (
            "before the hard stop",
            run(case(OPEN), Some(1)),
            Pass,
            Passed,
            "the hard stop of nightly-2026-11-29 is Mon 2026-11-30 02:00:01 CET",
        ),
        (
            "at the hard stop",
            run(case(OPEN), Some(0)),
            Block,
            OutsideWindow,
            "window nightly-2026-11-29 closed Mon 2026-11-30 02:00 CET (2026-11-30T01:00Z)",
        ),
        (
            "the recorded hard stop applies in a later occurrence",
            run(case(OPEN), Some(-86_400)),
            Block,
            OutsideWindow,
            "window nightly-2026-11-29 closed Sun",
        ),
        (
            "the recorded hard stop applies without configured windows",
            run(case(NONE), Some(60)),
            Pass,
            Passed,
            "the hard stop of nightly-2026-11-29 is Mon 2026-11-30 01:01 UTC",
        ),
        (
            "time left and the node limit are not checked after the start",
            run(with_runs(case(SHORT), &[("worker1", "nightly-2026-11-30")]), Some(60)),
            Pass,
            Passed,
            "the hard stop",
        ),
        ("no recorded hard stop, open", run(case(SHORT), None), Pass, Passed, "window nightly has been open"),
        ("no recorded hard stop, closed", run(case(OVER), None), Block, OutsideWindow, "no window is open"),
        ("a manual run", manual(run(case(OVER), None)), NotApplicable, Passed, "windows do not apply"),
        // Clocks.
        ("healthy Leases", renewed(case(OPEN), [0, 40, 100]), Pass, Passed, "window"),
        ("some ahead, within a minute", renewed(case(OPEN), [-60, -60, -60]), Pass, Passed, "window"),
        ("a single node ahead is ignored", renewed(case(OPEN), [-61, 0, 0]), Pass, Passed, "window"),
        (
            "most ahead",
            renewed(case(OPEN), [-61, -300, 0]),
            Unknown,
            ClockSkew,
            "maint's clock is behind: the Lease of 2 of 3 Ready nodes was renewed up to 5m in the future",
        ),
        (
            "all old, and the nodes are Ready",
            renewed(case(OPEN), [101, 200, 300]),
            Unknown,
            ClockSkew,
            "maint's clock is ahead: the newest Lease of a Ready node is 1m41s old",
        ),
        ("one fresh clears it", renewed(case(OPEN), [100, 200, 300]), Pass, Passed, "window"),
        (
            "a node that is down is ignored",
            not_ready(renewed(case(OPEN), [0, 400, 400]), &["worker2", "worker3"]),
            Pass,
            Passed,
            "window",
        ),
        (
            "no node to compare with",
            not_ready(case(OPEN), &NODES),
            Unknown,
            ClockSkew,
            "cannot check maint's clock: no Ready node is renewing its Lease",
        ),
        (
            "a closed window takes precedence over clock skew",
            renewed(case(OVER), [200, 200, 200]),
            Block,
            OutsideWindow,
            "no window is open",
        ),
        (
            "at hand-over too",
            Case { moment: Moment::Handover, ..run(renewed(case(OPEN), [200, 200, 200]), Some(60)) },
            Unknown,
            ClockSkew,
            "maint's clock is ahead",
        ),
        (
            "clock skew in a manual run",
            manual(renewed(case(OPEN), [200, 200, 200])),
            NotApplicable,
            Passed,
            "windows do not apply",
        ),
    ];
    for (name, case, status, reason, expected) in rows {
        let finding = case.evaluate(&GATE);
        assert_eq!((finding.status, finding.reason), (status, reason), "{name}: {}", finding.message);
        assert!(finding.message.starts_with(expected), "{name}: {}", finding.message);
    }
}

#[test]
fn unreadable_hard_stop_blocks() {
    let mut case = run(case(OPEN), Some(60));
    case.run.as_mut().and_then(|run| run.hard_stop.as_mut()).expect("a stop").at = None;
    let finding = case.evaluate(&GATE);
    assert_eq!((finding.status, finding.reason), (Status::Block, Reason::OutsideWindow));
    assert_eq!(finding.message, "cannot read the end of window nightly-2026-11-29 from the Maintenance status");
}

#[test]
fn since_is_when_the_window_closed() {
    let finding = case(OVER).evaluate(&GATE);
    assert_eq!(finding.since, "2026-11-30T00:30:00Z".parse::<Timestamp>().ok());
}

#[test]
fn corrupt_fields_never_unblock() {
    let record = json!({
        "metadata": {"name": "r"}, "spec": {"nodeName": "worker1"},
        "status": {"phase": "Failed", "window": {"opening": "nightly-2026-11-29"}},
    });
    let evaluate = |record: &Value| {
        let mut case = case(OPEN);
        case.facts.maintenances = known(std::slice::from_ref(record));
        case.evaluate(&GATE)
    };
    // Without this field the run belongs to no window, like a manual run.
    let allowed = [
        "/status deleted",
        "/status nulled",
        "/status/window deleted",
        "/status/window nulled",
        "/status/window/opening deleted",
        "/status/window/opening nulled",
    ];
    super::super::testing::mutation::check(&record, &allowed, evaluate);
}

#[test]
fn default_fixture_has_an_open_window() {
    assert_eq!(World::healthy().case().evaluate(&GATE).status, Status::Pass);
}
