//! Tests `maint skip`, and the end of a hold or a halt.

use maint_core::jiff::Timestamp;
use maint_sim::apiserver::object;
use maint_sim::cluster::fixture;
use serde_json::{Value, json};

use crate::api::{Api, config_map};

fn window(name: &str, days: &[&str], start: &str, duration: &str) -> Value {
    json!({"name": name, "days": days, "start": start, "duration": duration, "zone": "UTC"})
}

/// A cluster whose leader has these windows. worker1 uses the last of them.
fn cluster(windows: &[Value]) -> Api {
    let pool =
        |last: &Value| json!({"name": "one", "selector": "kubernetes.io/hostname=worker1", "windows": [last["name"]]});
    let pools = Vec::from_iter(windows.last().map(pool));
    let mode = if windows.is_empty() { "observe" } else { "auto" };
    let settings = json!({"mode": mode, "windows": windows, "pools": pools});
    let published = json!({"version": "0.2.0", "term": 4, "skips": true, "settings": settings}).to_string();
    Api::new().with_leader().with_objects([config_map(
        "maint",
        "maint-state",
        json!({"term": "4", "settings": published}),
    )])
}

fn weekly() -> Api {
    cluster(&[window("early", &["mon", "wed", "fri"], "01:00", "2h"), window("late", &["sat"], "01:00", "4h")])
}

fn with_hold(hold: &str) -> Api {
    let mut node = fixture::node("worker1", "127.0.0.1", false, "b1", Timestamp::UNIX_EPOCH);
    object::annotate(&mut node, "maint.dev/hold", hold);
    weekly().with_objects([node])
}

fn written(api: &Api) -> Value {
    let text = api.writes()[0].1["metadata"]["annotations"]["maint.dev/hold"].clone();
    serde_json::from_str(text.as_str().expect("a hold")).expect("JSON")
}

fn end_of(document: &Value) -> Timestamp {
    document["until"].as_str().expect("an end").parse().expect("a time")
}

#[test]
fn holds_a_node_until_the_window_of_its_pool_closes() {
    let api = weekly();
    let run = api.maint(&["skip", "worker1"]);
    assert!(run.code == 0 && run.stdout.starts_with("worker1 skips window late-") && run.stderr.is_empty(), "{run}");
    assert!(run.stdout.contains("\n  it can reboot again from Sat ") && run.stdout.contains("maint release"), "{run}");
    assert_eq!(end_of(&written(&api)).strftime("%a %H:%M").to_string(), "Sat 05:00");
    assert!(api.writes()[0].1["metadata"]["resourceVersion"].is_string(), "a hold set in between is not replaced");
}

#[test]
fn never_shortens_a_hold() {
    let until = |time: &str| json!({"by": "ben", "username": "ben", "reason": "disk", "until": time}).to_string();
    for hold in [r#"{"by":"ben","reason":"disk"}"#.to_owned(), until("2999-01-01T00:00:00Z"), "garbage".to_owned()] {
        let api = with_hold(&hold);
        let run = api.maint(&["skip", "worker1"]);
        assert!(run.code == 0 && run.stdout.starts_with("worker1 already skips window late-"), "{run}");
        assert!(api.writes().is_empty(), "{hold}");
    }
    let api = with_hold(&until("2020-01-01T00:00:00Z"));
    assert_eq!(api.maint(&["skip", "worker1", "--reason", "demo day"]).code, 0);
    assert_eq!(written(&api)["reason"], "demo day");
}

#[test]
fn refuses_without_a_window_that_closes() {
    let always = window("all", &["mon", "tue", "wed", "thu", "fri", "sat", "sun"], "00:00", "24h");
    let rows = [
        (Api::new(), 4, "the leader's windows are unknown"),
        (cluster(&[]), 2, "no window is configured"),
        (cluster(&[always]), 2, "the window is always open"),
    ];
    for (api, code, why) in rows {
        let run = api.maint(&["skip", "worker1"]);
        assert!(run.code == code && run.stderr.contains(why) && run.stderr.contains("maint hold worker1"), "{run}");
        assert!(api.writes().is_empty(), "{run}");
    }
}

#[test]
fn holds_but_reports_unknown_if_the_runs_cannot_be_listed() {
    let api = weekly().refuse("GET /apis/maint.dev/v1alpha1/maintenances", 403, "no");
    let run = api.maint(&["skip", "worker1"]);
    assert!(run.code == 4 && run.stderr.contains("unknown whether a run is already committed"), "{run}");
    assert_eq!(end_of(&written(&api)).strftime("%a %H:%M").to_string(), "Sat 05:00");
}

#[test]
fn warns_of_a_hold_or_halt_that_ends_before_the_window() {
    let rows = [(&["hold", "worker1", "--reason", "r"][..], "maint skip worker1"), (&["halt"], "maint halt --until ")];
    for (command, hint) in rows {
        let short = weekly().maint(&[command, &["--for", "1s"]].concat());
        assert!(short.code == 0 && short.stderr.starts_with("warning: ") && short.stderr.contains(hint), "{short}");
        let long = weekly().maint(&[command, &["--for", "8d"]].concat());
        assert!(long.code == 0 && long.stderr.is_empty(), "{long}");
        assert_eq!(weekly().maint(&[command, &["--for", "1h", "--until", "2h"]].concat()).code, 2);
    }
}

fn with_run(phase: &str, change: impl FnOnce(&mut Value)) -> Api {
    let mut run = json!({
        "apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance", "metadata": {"name": "worker1-a"},
        "spec": {"nodeName": "worker1", "scope": "reboot", "action": "pod", "trigger": "manual"},
        "status": {"phase": phase},
    });
    change(&mut run);
    weekly().with_run(&run)
}

#[test]
fn refuses_a_committed_run_and_warns_of_a_granted_action() {
    let api = with_run("Returning", |_| {});
    let run = api.maint(&["skip", "worker1"]);
    assert!(run.code == 6 && run.stderr.contains("worker1-a (Returning) can no longer be stopped"), "{run}");
    assert!(run.stdout.is_empty() && api.writes().is_empty(), "{run}");
    let api = with_run("Acting", |run| run["status"]["offeredAt"] = json!("2026-11-30T01:00:00Z"));
    let run = api.maint(&["skip", "worker1"]);
    assert!(run.code == 4 && run.stdout.contains("NOT confirmed: the action was already granted"), "{run}");
    assert!(run.stdout.starts_with("worker1 may NOT be skipped"), "{run}");
}

#[test]
fn warns_that_a_hold_stops_a_rolling_reboot() {
    for command in [&["skip", "worker1"][..], &["hold", "worker1", "--reason", "r"]] {
        let api = with_run("Pending", |run| run["spec"]["roll"] = json!({"id": "r", "position": 2, "size": 3}));
        let run = api.maint(command);
        assert!(run.code == 0 && run.stdout.contains("also stops the nodes after it"), "{run}");
        assert!(run.stdout.contains("maint cancel worker1"), "{run}");
        assert!(!with_run("Pending", |_| {}).maint(command).stdout.contains("rolling"));

        let last = with_run("Pending", |run| run["spec"]["roll"] = json!({"id": "r", "position": 3, "size": 3}));
        assert!(!last.maint(command).stdout.contains("the nodes after it"));
    }
}

#[test]
fn skips_a_node_whose_run_is_held_or_settling() {
    for (phase, effect) in [("Held", "not-retried"), ("Settling", "unaffected"), ("BackingOut", "ends")] {
        let api = with_run(phase, |_| {});
        let run = api.maint(&["skip", "worker1", "-o", "json"]);
        let document: Value = serde_json::from_str(&run.stdout).expect("one document");
        assert!(run.code == 0 && document["runs"][0]["effect"] == effect && written(&api)["skip"] == true, "{run}");
    }
}

#[test]
fn a_halt_that_expires_says_that_runs_continue() {
    let run = with_run("Pending", |_| {}).maint(&["halt", "--for", "8d"]);
    assert!(run.code == 0 && run.stderr.contains("continue by themselves when the halt expires"), "{run}");
}
