//! Tests for gate `window`.

use jiff::Timestamp;

use super::GATE;
use crate::gates::testing::prelude::*;

/// 2026-11-30T01:00Z is a Monday, 02:00 in Berlin.
const OPEN: &str = r#"{ name = "nightly", days = ["sun"], start = "23:30", duration = "4h", zone = "Europe/Berlin" }"#;
const OVER: &str = r#"{ name = "nightly", days = ["sun"], start = "23:30", duration = "2h", zone = "Europe/Berlin" }"#;

fn windows(case: &mut Case, text: &str) {
    case.settings.windows = settings(&format!("windows = [{text}]")).windows;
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
