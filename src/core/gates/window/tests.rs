//! Tests for gate `window`.

use jiff::{SignedDuration, Timestamp};

use super::GATE;
use crate::config::Mode;
use crate::gates::HardStop;
use crate::gates::testing::prelude::*;

/// 2026-11-30T01:00Z is a Monday, 02:00 in Berlin.
const OPEN: &str = r#"{ name = "nightly", days = ["sun"], start = "23:30", duration = "4h", zone = "Europe/Berlin" }"#;
const OVER: &str = r#"{ name = "nightly", days = ["sun"], start = "23:30", duration = "2h", zone = "Europe/Berlin" }"#;
const SHORT: &str = r#"{ name = "nightly", days = ["mon"], start = "00:30", end = "01:29", zone = "UTC" }"#;
const JUST: &str = r#"{ name = "nightly", days = ["mon"], start = "00:30", end = "01:30", zone = "UTC" }"#;
const TWICE: &str = r#"{ name = "twice", cron = "0 0,1 * * *", duration = "45m", zone = "UTC" }"#;
const NONE: &str = "";

/// The occurrence of `OPEN` that is open now.
const CURRENT: &str = "nightly-2026-11-29";

fn windows(case: &mut Case, text: &str) {
    case.settings.windows = settings(&format!("windows = [{text}]")).windows;
}

/// A run whose hard stop is `stop` seconds from now.
fn run(case: &mut Case, stop: Option<i64>) {
    at(case, Cordoned);
    let stop =
        stop.map(|stop| HardStop { occurrence: CURRENT.to_owned(), at: Some(now() + SignedDuration::from_secs(stop)) });
    case.run.as_mut().expect("a run").hard_stop = stop;
}

fn unreadable_stop(case: &mut Case) {
    at(case, Cordoned);
    case.run.as_mut().expect("a run").hard_stop = Some(HardStop { occurrence: CURRENT.to_owned(), at: None });
}

fn manual(case: &mut Case) {
    case.trigger = Trigger::Manual;
}

fn observe(case: &mut Case) {
    case.settings.mode = Mode::Observe;
}

/// Adds a finished run for each pair of node and window occurrence.
fn runs(world: &mut World, runs: &[(&str, &str)]) {
    for ((node, occurrence), number) in runs.iter().zip(1..) {
        world.of(Maintenances).push(json!({
            "metadata": {"name": format!("run-{number}")},
            "spec": {"nodeName": node},
            "status": {"phase": "Succeeded", "window": {"opening": occurrence, "endsAt": "2026-11-30T02:30:00Z"}},
        }));
    }
}

/// Adds one run whose status is overlaid with `status`.
fn run_status(world: &mut World, node: &str, occurrence: &str, status: &Value) {
    runs(world, &[(node, occurrence)]);
    for (key, value) in status.as_object().into_iter().flatten() {
        world.of(Maintenances)[0]["status"][key] = value.clone();
    }
}

/// Sets the ages of the three node Leases, in seconds.
fn renewed(world: &mut World, ages: [i64; 3]) {
    *world.of(Leases) = NODES.iter().zip(ages).map(|(name, age)| node_lease(name, age)).collect();
}

fn not_ready(world: &mut World, names: &[&str]) {
    for name in names {
        world.named(Nodes, name)["status"]["conditions"][0]["status"] = json!("Unknown");
    }
}

fn limit(case: &mut Case, nodes: u32) {
    case.settings.max_nodes_per_window = nodes;
}

/// Adds a blackout in Berlin, where it is 02:00 on November 30.
fn blackout(case: &mut Case, dates: &str) {
    let text = format!("blackouts = [{{ name = 'freeze', zone = 'Europe/Berlin', {dates} }}]");
    case.settings.blackouts = settings(&text).blackouts;
}

pub(in crate::gates) fn tables() -> Vec<Table> {
    let rows: &[Row] = &[
        when("open").passes(
            "window nightly has been open since Sun 2026-11-29 23:30 CET (2026-11-29T22:30Z); latest \
                 start Mon 2026-11-30 03:00 CET (2026-11-30T02:00Z), hard stop Mon 2026-11-30 03:30 CET \
                 (2026-11-30T02:30Z)",
        ),
        when("always open")
            .input(|c| windows(c, "{ name = 'a', cron = '@daily', duration = '24h', zone = 'UTC' }"))
            .passes("window a has been open for more than a week; it does not close within a week"),
        when("closed").input(|c| windows(c, OVER)).blocks(
            OutsideWindow,
            "no window is open since nightly closed Mon 2026-11-30 01:30 CET (2026-11-30T00:30Z); \
                 nightly opens Sun 2026-12-06 23:30 CET (2026-12-06T22:30Z)",
        ),
        when("in a blackout").input(|c| blackout(c, "from = '11-30'")).blocks(
            OutsideWindow,
            "blackout freeze lasts until Tue 2026-12-01 00:00 CET (2026-11-30T23:00Z); nightly opens Sun \
                 2026-12-06 23:30",
        ),
        when("a manual run in a blackout")
            .input(|c| {
                blackout(c, "from = '11-30'");
                manual(c);
            })
            .does_not_apply(Passed, "windows do not"),
        when("a blackout skips the next window")
            .input(|c| {
                windows(c, OVER);
                blackout(c, "from = '12-06', to = '12-07'");
            })
            .blocks(
                OutsideWindow,
                "no window is open since nightly closed Mon 2026-11-30 01:30 CET (2026-11-30T00:30Z); \
                 nightly opens Sun 2026-12-13 23:30 CET (2026-12-13T22:30Z), after blackout freeze",
            ),
        when("too close to a blackout").input(|c| blackout(c, "from = '11-30 02:29'")).blocks(
            WindowTooShort,
            "window nightly closes Mon 2026-11-30 02:29 CET (2026-11-30T01:29Z) for blackout freeze, in \
                 29m",
        ),
        when("a blackout that was added during a run")
            .input(|c| {
                blackout(c, "from = '11-30'");
                run(c, Some(600));
            })
            .blocks(
                OutsideWindow,
                "blackout freeze lasts until Tue 2026-12-01 00:00 CET (2026-11-30T23:00Z) and has closed \
                 window nightly-",
            ),
        when("the limit still applies after a short blackout")
            .cluster(|w| runs(w, &[("worker1", CURRENT)]))
            .input(|c| blackout(c, "from = '11-30 01:00', to = '11-30 01:30'"))
            .blocks(WindowFull, "1 node already started in window nightly-2026-11-29"),
        when("each opening of a day has its own limit")
            .cluster(|w| runs(w, &[("worker1", "twice-2026-11-30-0000")]))
            .input(|c| windows(c, TWICE))
            .passes("window twice has been open since Mon 2026-11-30 01:00 UTC"),
        when("the second opening of a day is full")
            .cluster(|w| runs(w, &[("worker1", "twice-2026-11-30-0100")]))
            .input(|c| windows(c, TWICE))
            .blocks(WindowFull, "1 node already started in window twice-2026-11-30-0100"),
        when("openings that touch share a limit")
            .cluster(|w| runs(w, &[("worker1", "twice-2026-11-30-0000")]))
            .input(|c| windows(c, &TWICE.replace("45m", "1h")))
            .blocks(WindowFull, "1 node already started in window twice-2026-11-30-0000"),
        when("closed in observe")
            .input(|c| {
                windows(c, OVER);
                observe(c);
            })
            .blocks(OutsideWindow, "no window is open"),
        when("closed, manual run")
            .input(|c| {
                windows(c, OVER);
                manual(c);
            })
            .does_not_apply(Passed, "windows do not apply to manual runs"),
        when("exactly enough time left").input(|c| windows(c, JUST)).passes(
            "window nightly has been open since Mon 2026-11-30 00:30 UTC; latest start Mon 2026-11-30 \
                 01:00 UTC",
        ),
        when("too short").input(|c| windows(c, SHORT)).blocks(
            WindowTooShort,
            "window nightly closes Mon 2026-11-30 01:29 UTC, in 29m, but a run is expected to take 30m; \
                 the latest start was Mon 2026-11-30 00:59 UTC",
        ),
        when("no window").input(|c| windows(c, NONE)).blocks(NoWindowConfigured, "no window is configured"),
        when("no window in a run, observe")
            .input(|c| {
                windows(c, NONE);
                at(c, Start);
                observe(c);
            })
            .blocks(NoWindowConfigured, "no window is configured"),
        when("no window, a check in observe")
            .input(|c| {
                windows(c, NONE);
                observe(c);
            })
            .warns(NoWindowConfigured, "no window is configured"),
        when("no window, manual run")
            .input(|c| {
                windows(c, NONE);
                manual(c);
            })
            .does_not_apply(Passed, "windows do not apply"),
        // The node limit.
        when("one node started")
            .cluster(|w| runs(w, &[("worker1", CURRENT)]))
            .blocks(WindowFull, "1 node already started in window nightly-2026-11-29 (limit 1): worker1"),
        when("in another occurrence")
            .cluster(|w| runs(w, &[("worker1", "nightly-2026-11-22")]))
            .passes("window nightly has been open"),
        when("a limit of two")
            .cluster(|w| runs(w, &[("worker1", CURRENT)]))
            .input(|c| limit(c, 2))
            .passes("window nightly has been open"),
        when("one twice")
            .cluster(|w| runs(w, &[("worker1", CURRENT), ("worker1", CURRENT)]))
            .input(|c| limit(c, 2))
            .passes("window"),
        when("this node twice")
            .cluster(|w| runs(w, &[("worker2", CURRENT); 2]))
            .input(|c| limit(c, 2))
            .passes("window"),
        when("another node three times")
            .cluster(|w| runs(w, &[("worker1", CURRENT); 3]))
            .input(|c| limit(c, 2))
            .passes("window"),
        when("this node three times")
            .cluster(|w| runs(w, &[("worker2", CURRENT); 3]))
            .input(|c| limit(c, 2))
            .blocks(WindowTried, "worker2 was already maintained 3 times in window nightly-2026-11-29"),
        when("two nodes started")
            .cluster(|w| runs(w, &[("worker3", CURRENT), ("worker1", CURRENT)]))
            .input(|c| limit(c, 2))
            .blocks(WindowFull, "2 nodes already started in window nightly-2026-11-29 (limit 2): worker1, worker3"),
        // Outcomes of earlier runs.
        when("one failed")
            .cluster(|w| run_status(w, "worker1", CURRENT, &json!({"phase": "Failed", "outcome": "DrainDeadline"})))
            .input(|c| limit(c, 3))
            .blocks(
                WindowStopped,
                "Maintenance run-1 on worker1 was Failed (DrainDeadline) in window nightly-2026-11-29; no \
                 unattended run starts in this window",
            ),
        when("one is held")
            .cluster(|w| {
                run_status(
                    w,
                    "worker1",
                    CURRENT,
                    &json!({"phase": "Held", "outcome": "NodeNotBack", "heldAt": "2026-11-30T00:50:00Z"}),
                );
            })
            .input(|c| limit(c, 3))
            .blocks(WindowStopped, "Maintenance run-1 on worker1 was Held (NodeNotBack) in window nightly-2026-11-29"),
        when("one was Held and resumed by itself")
            .cluster(|w| run_status(w, "worker1", CURRENT, &json!({"heldAt": "2026-11-30T00:50:00Z"})))
            .input(|c| limit(c, 3))
            .blocks(WindowStopped, "Maintenance run-1 on worker1 was Held earlier in window nightly-2026-11-29"),
        when("a pod left its data in one, and is back")
            .cluster(|w| run_status(w, "worker1", CURRENT, &json!({"dataLeftAt": "2026-11-30T00:50:00Z"})))
            .input(|c| limit(c, 3))
            .blocks(WindowStopped, "Maintenance run-1 on worker1 was the run in which a pod left its data in window"),
        when("one failed in another window")
            .cluster(|w| run_status(w, "worker1", "nightly-2026-11-22", &json!({"phase": "Failed"})))
            .input(|c| limit(c, 3))
            .passes("window nightly has been open"),
        when("this node's run was cancelled")
            .cluster(|w| run_status(w, "worker2", CURRENT, &json!({"phase": "Cancelled", "outcome": "Cancelled"})))
            .input(|c| limit(c, 3))
            .blocks(
                WindowTried,
                "Maintenance run-1 was cancelled in window nightly-2026-11-29 (Cancelled); the next attempt \
                 is in the next window",
            ),
        when("another node's run was cancelled")
            .cluster(|w| run_status(w, "worker1", CURRENT, &json!({"phase": "Cancelled", "outcome": "Cancelled"})))
            .input(|c| limit(c, 3))
            .passes("window nightly has been open"),
        // The hard stop.
        when("before the hard stop")
            .input(|c| run(c, Some(1)))
            .passes("the hard stop of nightly-2026-11-29 is Mon 2026-11-30 02:00:01 CET"),
        when("at the hard stop")
            .input(|c| run(c, Some(0)))
            .blocks(OutsideWindow, "window nightly-2026-11-29 closed Mon 2026-11-30 02:00 CET (2026-11-30T01:00Z)"),
        when("the recorded hard stop applies in a later occurrence")
            .input(|c| run(c, Some(-86_400)))
            .blocks(OutsideWindow, "window nightly-2026-11-29 closed Sun"),
        when("the recorded hard stop applies without configured windows")
            .input(|c| {
                windows(c, NONE);
                run(c, Some(60));
            })
            .passes("the hard stop of nightly-2026-11-29 is Mon 2026-11-30 01:01 UTC"),
        when("time left and the node limit are not checked after the start")
            .cluster(|w| runs(w, &[("worker1", "nightly-2026-11-30")]))
            .input(|c| {
                windows(c, SHORT);
                run(c, Some(60));
            })
            .passes("the hard stop"),
        when("no recorded hard stop, open")
            .input(|c| {
                windows(c, SHORT);
                run(c, None);
            })
            .passes("window nightly has been open"),
        when("no recorded hard stop, closed")
            .input(|c| {
                windows(c, OVER);
                run(c, None);
            })
            .blocks(OutsideWindow, "no window is open"),
        when("a manual run")
            .input(|c| {
                windows(c, OVER);
                run(c, None);
                manual(c);
            })
            .does_not_apply(Passed, "windows do not apply"),
        when("an unreadable hard stop")
            .input(unreadable_stop)
            .blocks(OutsideWindow, "cannot read the end of window nightly-2026-11-29 from the Maintenance status"),
        // Clocks.
        when("healthy Leases").cluster(|w| renewed(w, [0, 40, 100])).passes("window"),
        when("some ahead, within a minute").cluster(|w| renewed(w, [-60, -60, -60])).passes("window"),
        when("a single node ahead is ignored").cluster(|w| renewed(w, [-61, 0, 0])).passes("window"),
        when("most ahead").cluster(|w| renewed(w, [-61, -300, 0])).is_unknown(
            ClockSkew,
            "maint's clock is behind: the Lease of 2 of 3 Ready nodes was renewed up to 5m in the future",
        ),
        when("all old, and the nodes are Ready")
            .cluster(|w| renewed(w, [101, 200, 300]))
            .is_unknown(ClockSkew, "maint's clock is ahead: the newest Lease of a Ready node is 1m41s old"),
        when("one fresh clears it").cluster(|w| renewed(w, [100, 200, 300])).passes("window"),
        when("a node that is down is ignored")
            .cluster(|w| {
                renewed(w, [0, 400, 400]);
                not_ready(w, &["worker2", "worker3"]);
            })
            .passes("window"),
        when("no node to compare with")
            .cluster(|w| not_ready(w, &NODES))
            .is_unknown(ClockSkew, "cannot check maint's clock: no Ready node is renewing its Lease"),
        when("a closed window takes precedence over clock skew")
            .cluster(|w| renewed(w, [200, 200, 200]))
            .input(|c| windows(c, OVER))
            .blocks(OutsideWindow, "no window is open"),
        when("at hand-over too")
            .cluster(|w| renewed(w, [200, 200, 200]))
            .input(|c| {
                run(c, Some(60));
                c.moment = Handover;
            })
            .is_unknown(ClockSkew, "maint's clock is ahead"),
        when("clock skew in a manual run")
            .cluster(|w| renewed(w, [200, 200, 200]))
            .input(manual)
            .does_not_apply(Passed, "windows do not apply"),
    ];
    let table = Table::new(World::healthy, rows).with(|case| windows(case, OPEN));
    vec![table.matching(|finding, message| finding.message.starts_with(message))]
}

#[test]
fn since_is_when_the_window_closed() {
    let mut case = Case::healthy();
    windows(&mut case, OVER);
    let finding = case.evaluate(&GATE);
    assert_eq!(finding.since, "2026-11-30T00:30:00Z".parse::<Timestamp>().ok());
}

#[test]
fn a_failure_stops_the_open_period_for_at_most_a_day() {
    let evening = |end: &str| {
        format!(
            "{{ name = 'evening', days = ['sun'], start = '20:00', end = '{end}', zone = 'UTC' }}, \
             {{ name = 'morning', days = ['mon'], start = '00:30', end = '05:30', zone = 'UTC' }}"
        )
    };
    let (touching, apart) = (evening("00:30"), evening("00:29"));
    let always = "{ name = 'always', days = ['mon-sun'], start = '00:00', duration = '24h', zone = 'UTC' }";
    let time = |time: &str| format!("2026-11-{time}:00Z");
    let failed = |at: &str| json!({"phase": "Failed", "stepStartedAt": time(at)});
    let recovered = |at: &str| json!({"heldAt": time(at), "stepStartedAt": time("30T00:58")});
    let manual = json!({"phase": "Failed", "stepStartedAt": time("30T00:58"), "window": null});
    let rows = [
        ("after the border", touching.as_str(), failed("30T00:58"), Some("Mon 2026-11-30 05:30 UTC")),
        ("before the border", touching.as_str(), failed("29T20:00"), Some("Mon 2026-11-30 05:30 UTC")),
        ("held before the border", touching.as_str(), recovered("29T23:00"), Some("Mon 2026-11-30 05:30 UTC")),
        ("before the period", touching.as_str(), failed("29T19:59"), None),
        ("held before the period", touching.as_str(), recovered("29T19:59"), None),
        ("a manual run", touching.as_str(), manual, None),
        ("before a gap", apart.as_str(), failed("30T00:28"), None),
        ("after a gap", apart.as_str(), failed("30T00:31"), Some("Mon 2026-11-30 05:30 UTC")),
        ("less than a day ago", always, failed("29T01:01"), Some("Mon 2026-11-30 01:01 UTC")),
        ("a day ago", always, failed("29T01:00"), None),
    ];
    for (row, text, status, until) in rows {
        let mut world = World::healthy();
        run_status(&mut world, "worker1", "evening-2026-11-29", &status);
        let mut case = world.case();
        (case.moment, case.trigger) = (Start, Trigger::Unattended);
        windows(&mut case, text);
        let finding = case.evaluate(&GATE);
        let expected = if until.is_some() { (Block, WindowStopped) } else { (Pass, Passed) };
        assert_eq!((finding.status, finding.reason), expected, "{row}: {}", finding.message);
        assert_eq!(finding.message.split_once("no unattended run starts before ").map(|(_, at)| at), until, "{row}");
        if text != always {
            let pool = "pools = [{ name = 'p', selector = '!none', windows = ['morning'] }]";
            case.settings.pools = settings(&format!("windows = [{text}]\n{pool}")).pools;
            assert_eq!(case.evaluate(&GATE).reason, expected.1, "{row}, in a pool of the later window");
        }
    }
}

#[test]
fn a_failure_in_a_roll_stops_the_open_window() {
    let (inside, before) = ("2026-11-30T00:58:00Z", "2026-11-29T12:00:00Z");
    let rows = [
        ("failed", json!({"phase": "Failed", "stepStartedAt": inside, "node": {}}), WindowStopped),
        ("held and recovered", json!({"phase": "Succeeded", "heldAt": inside, "node": {}}), WindowStopped),
        ("failed before the window", json!({"phase": "Failed", "stepStartedAt": before, "node": {}}), Passed),
        ("never started", json!({"phase": "Failed", "stepStartedAt": inside}), Passed),
        ("cancelled", json!({"phase": "Cancelled", "stepStartedAt": inside, "node": {}}), Passed),
    ];
    for (row, status, reason) in rows {
        for (roll, expected) in [(json!({"id": "a", "position": 1, "size": 2}), reason), (Value::Null, Passed)] {
            let (mut world, spec) =
                (World::healthy(), json!({"nodeName": "worker1", "trigger": "manual", "roll": roll}));
            world.of(Maintenances).push(json!({"metadata": {"name": "run-1"}, "spec": spec, "status": status}));
            let mut case = world.case();
            (case.moment, case.trigger) = (Start, Trigger::Unattended);
            windows(&mut case, OPEN);
            assert_eq!(case.evaluate(&GATE).reason, expected, "{row}, roll {roll}");
        }
    }
}
