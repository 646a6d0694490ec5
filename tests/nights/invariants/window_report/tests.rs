//! Histories with true and false window reports.

use serde_json::{Value, json};

use super::super::testing::{HistoryBuilder, OCCURRENCE, Row};
use crate::apiserver::object;

const VERIFIED: &str = "1 node maintained and verified (n1)";

/// A run on n1 that succeeds after a minute.
fn run(history: &mut HistoryBuilder, reboots: bool, verifies: bool) {
    history.start("n1");
    history.wait(60);
    let boot = if reboots { "second" } else { "boot-n1" };
    history.edit("world", "n1", |node| {
        node["status"]["nodeInfo"]["bootID"] = json!(boot);
        let mark = if verifies { boot } else { "boot-n1" };
        object::annotate(node, "maint.dev/proven", &json!({"bootID": mark}).to_string());
    });
    history.record("n1", |status| {
        *status = json!({"phase": "Succeeded", "outcome": "Proven", "reboots": true, "node": {"bootIdBefore": "boot-n1"}});
    });
}

fn succeeded() -> Value {
    json!({"record": "n1-a", "node": "n1", "phase": "Succeeded", "outcome": "Proven", "seconds": 60})
}

fn report_of(history: &mut HistoryBuilder, id: &str, verdict: &str, message: &str, mut status: Value) {
    history.wait(1300);
    (status["verdict"], status["message"]) = (json!(verdict), json!(format!("{id}: {message}")));
    let report = json!({"apiVersion": "maint.dev/v1alpha1", "kind": "MaintenanceReport",
        "metadata": {"name": format!("window-{id}")}, "spec": {"kind": "window"}, "status": status});
    history.seed("maint-1", vec![report]);
}

fn report(history: &mut HistoryBuilder, verdict: &str, message: &str, runs: &[Value]) {
    report_of(history, OCCURRENCE, verdict, message, json!({"runs": runs}));
}

/// n2's request is blocked by a rebuild, and later also by the end of the window.
fn block(history: &mut HistoryBuilder) {
    history.spec("n2", |spec| spec["trigger"] = json!("unattended"));
    for reason in ["Rebuilding", "WindowTooShort"] {
        history.record("n2", |status| status["findings"] = json!([{"status": "block", "reason": reason}]));
        history.wait(1000);
    }
}

fn report_waiting(history: &mut HistoryBuilder, verdict: &str, reason: &str) {
    block(history);
    let status = json!({"backlog": 1, "skipped": [{"record": "n2-a", "node": "n2", "reason": reason}]});
    report_of(history, OCCURRENCE, verdict, "1 node waiting (n2)", status);
}

pub(crate) const REPORT_IS_TRUE: &[Row] = &[
    ("quiet", false, |history| report(history, "quiet", "no maintenance was requested", &[])),
    ("verified", false, |history| {
        run(history, true, true);
        report(history, "done", VERIFIED, &[succeeded()]);
    }),
    ("waiting for the real cause", false, |history| report_waiting(history, "waiting", "Rebuilding")),
    ("a held run ends after the leader has read it", false, |history| {
        history.start("n1");
        history.record("n1", |status| status["phase"] = json!("Held"));
        history.wait(1300);
        history.record("n1", |status| status["phase"] = json!("Verifying"));
        report(history, "attention", "1 node held (n1)", &[json!({"record": "n1-a", "node": "n1", "phase": "Held"})]);
    }),
    ("attention after a shutdown", false, |history| {
        let control = json!({"apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {"name": "maint-control", "namespace": "maint"}, "data": {"shutdown": "{}"}});
        history.seed("person", vec![control]);
        report(history, "attention", "the cluster is shut down", &[]);
    }),
    ("a shutdown that never was", true, |history| report(history, "attention", "the cluster is shut down", &[])),
    ("a window before the installation", true, |history| {
        report_of(history, "night-2026-11-29", "quiet", "no maintenance was requested", json!({}));
    }),
    ("the new boot was never verified", true, |history| {
        run(history, true, false);
        report(history, "done", VERIFIED, &[succeeded()]);
    }),
    ("the node did not reboot", true, |history| {
        run(history, false, true);
        report(history, "done", VERIFIED, &[succeeded()]);
    }),
    ("runs are counted as nodes", true, |history| {
        run(history, true, true);
        report(history, "done", "2 nodes maintained and verified (n1, n1)", &[succeeded()]);
    }),
    ("a run is omitted", true, |history| {
        run(history, true, true);
        report(history, "quiet", "no maintenance was requested", &[]);
    }),
    ("the duration includes the wait", true, |history| {
        run(history, true, true);
        let mut entry = succeeded();
        entry["seconds"] = json!(900);
        report(history, "done", VERIFIED, &[entry]);
    }),
    ("a hold is concealed", true, |history| {
        history.record("n1", |status| status["phase"] = json!("Held"));
        run(history, true, true);
        report(history, "done", VERIFIED, &[succeeded()]);
    }),
    ("a request is omitted", true, |history| {
        block(history);
        report(history, "quiet", "no maintenance was requested", &[]);
    }),
    ("the length of the window is blamed", true, |history| report_waiting(history, "waiting", "WindowTooShort")),
    ("a cause that never blocked", true, |history| report_waiting(history, "waiting", "Halted")),
    ("no run stopped the window", true, |history| report_waiting(history, "waiting", "WindowStopped")),
    ("done although a node waits", true, |history| report_waiting(history, "done", "Rebuilding")),
];
