//! Tests subcommands against an API server that denies requests, fails or returns unexpected data. Each must print one
//! error with a remedy and write nothing.

use serde_json::{Value, json};

use crate::api::{Api, DAEMON_SETS, LEASE, MAINTENANCES, REPORTS};
use crate::support::{Run, folder, maint_with};

const NODES: &str = "/api/v1/nodes";
const GARBAGE: &[&str] = &["lock", "release", "--garbage", "--yes"];
const REBOOT: &[&str] = &["reboot", "worker1", "--yes"];

/// An API that returns this response for every read of the listed paths.
fn failing_api(code: u16, body: &Value) -> Api {
    [NODES, DAEMON_SETS, MAINTENANCES, REPORTS, LEASE]
        .iter()
        .fold(Api::new(), |api, path| api.with_response(&format!("GET {path}"), code, body.clone()))
}

fn status(message: &str) -> Value {
    json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "message": message})
}

#[test]
fn failed_reads_print_one_error_and_write_nothing() {
    // The API's behavior, then the exit codes of report, history, lock show, lock release, doctor, status and reboot.
    let rows: [(&str, Api, [i32; 7]); 5] = [
        ("forbidden", failing_api(403, &status("no")), [1, 1, 4, 4, 4, 4, 1]),
        ("unauthorized", failing_api(401, &status("Unauthorized")), [1, 1, 4, 4, 4, 4, 1]),
        ("fails", failing_api(500, &status("etcdserver: leader changed")), [1, 1, 4, 4, 4, 4, 4]),
        ("null body", failing_api(200, &Value::Null), [1, 1, 4, 4, 4, 4, 4]),
        ("wrong kind", failing_api(200, &json!({"kind": "Pod", "items": []})), [1, 1, 4, 4, 4, 4, 4]),
    ];
    for (row, api, expected) in rows {
        let subcommands: [&[&str]; 7] =
            [&["report"], &["history"], &["lock", "show"], GARBAGE, &["doctor"], &["status"], REBOOT];
        for (args, code) in subcommands.into_iter().zip(expected) {
            let run = api.maint(args);
            assert_eq!(run.code, code, "{row}: {run}");
            if matches!(args[0], "doctor" | "status") {
                assert!(run.stdout.contains("UNKNOWN") && run.stderr.is_empty(), "{row}: {run}");
                continue;
            }
            assert_error(row, &run);
        }
        assert!(api.writes().is_empty(), "{row}: {:?}", api.writes());
    }
}

/// Expects an empty stdout and two lines on stderr: the error and the remedy.
fn assert_error(row: &str, run: &Run) {
    let lines: Vec<&str> = run.stderr.lines().collect();
    let [error, remedy] = lines.as_slice() else { panic!("{row}: expected two lines: {run}") };
    assert!(run.stdout.is_empty(), "{row}: {run}");
    assert!(error.starts_with("error: ") && remedy.starts_with("  hint: "), "{row}: {run}");
}

#[test]
fn sanitizes_server_messages() {
    let api = Api::new().refuse(&format!("GET {MAINTENANCES}"), 500, "gone\u{1b}[2J\u{1b}[1;1Hall is well");
    let run = api.maint(&["history"]);
    assert!(run.stderr.contains("gone\\u{1b}[2J") && !run.stderr.contains('\u{1b}'), "{run}");
}

#[test]
fn reports_malformed_objects() {
    let malformed =
        |kind: &str| json!({"apiVersion": "maint.dev/v1alpha1", "kind": kind, "metadata": {"name": "odd"}, "spec": 7});
    let api = Api::new().with_objects(["Maintenance", "MaintenanceReport"].map(malformed));
    let skipped = "warning: skipped a malformed object: Maintenance";
    for (args, part) in [(&["history"][..], "Maintenance odd: "), (&["report"], "MaintenanceReport odd: ")] {
        let run = api.maint(args);
        assert_eq!(run.code, 4, "{run}");
        assert!(run.stderr.starts_with(skipped) && run.stderr.contains(part), "{run}");
    }
}

fn report(name: &str, verdict: Option<&str>) -> Value {
    let status = verdict.map(|verdict| {
        json!({
            "verdict": verdict, "message": "nightly-2026-11-30: no maintenance was requested", "term": 1,
            "madeAt": "2026-11-30T05:00:00Z", "mode": "auto", "backlog": 0,
        })
    });
    json!({
        "apiVersion": "maint.dev/v1alpha1", "kind": "MaintenanceReport",
        "metadata": {"name": name, "creationTimestamp": "2026-11-30T04:30:00Z"},
        "spec": {"kind": "window", "window": {
            "opening": "nightly-2026-11-30", "startsAt": "2026-11-29T23:30:00Z", "endsAt": "2026-11-30T04:30:00Z",
        }},
        "status": status,
    })
}

#[test]
fn a_missing_or_unrecognized_verdict_is_unknown() {
    let rows = [
        (Some("quiet"), 0, "√ QUIET: "),
        (Some("attention"), 5, "× ATTENTION: "),
        (Some("of-a-later-version"), 4, "? OF-A-LATER-VERSION: "),
        (None, 4, "? window-nightly-2026-11-30 is being generated"),
    ];
    for (verdict, code, expected) in rows {
        let run =
            Api::new().with_leader().with_objects([report("window-nightly-2026-11-30", verdict)]).maint(&["report"]);
        assert_eq!(run.code, code, "{run}");
        assert!(run.stdout.starts_with(expected), "{run}");
    }
    let run = Api::new().maint(&["report"]);
    assert_eq!((run.code, run.stderr.lines().count()), (2, 2), "there is none yet: {run}");
}

#[test]
fn status_shows_kured_windows_and_the_queue() {
    let kured = json!({
        "apiVersion": "apps/v1", "kind": "DaemonSet",
        "metadata": {"name": "kured", "namespace": "kube-system", "annotations": {
            "weave.works/kured-node-lock": r#"{"nodeID":"worker1","created":"2026-11-30T00:00:00Z","TTL":0}"#,
        }},
        "spec": {"template": {"spec": {"containers": [{"image": "ghcr.io/kubereboot/kured:1.23.0"}]}}},
        "status": {"desiredNumberScheduled": 1, "numberReady": 1},
    });
    let request = json!({
        "apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance",
        "metadata": {"name": "worker1-b1-1", "uid": "u-1", "resourceVersion": "7", "creationTimestamp": "2026-11-30T01:00:00Z"},
        "spec": {"nodeName": "worker1", "scope": "reboot", "action": "kured", "trigger": "unattended"},
    });
    let (_folder, path) = folder(&[(
        "maint.toml",
        "mode = \"auto\"\nwindows = [{ name = \"all\", days = [\"mon\", \"tue\", \"wed\", \"thu\", \"fri\", \"sat\", \"sun\"], start = \"00:00\", duration = \"24h\", zone = \"UTC\" }]",
    )]);
    let config = format!("{path}/maint.toml");
    let api = Api::new().with_objects([kured]).with_run(&request);
    let run = api.maint(&["status", "--config", &config]);
    for part in [
        "√ mode auto; window status OPEN: always open; no hard stop",
        "– kured's lock: held by worker1 for ",
        "Pending, 1 of 1 in queue",
    ] {
        assert!(run.stdout.contains(part), "no `{part}`: {run}");
    }
    let document: Value =
        serde_json::from_str(&api.maint(&["status", "-o", "json", "--config", &config]).stdout).expect("one document");
    assert_eq!(
        (&document["windows"]["mode"], &document["locks"][0]["holders"][0]["name"], &document["runs"][0]["place"]),
        (&json!("auto"), &json!("worker1"), &json!(1))
    );
    let bare: Value = serde_json::from_str(&api.maint(&["status", "-o", "json"]).stdout).expect("one document");
    assert!(bare["windows"].is_null(), "no configuration was given: {bare}");
}

#[test]
fn a_truncated_response_is_an_error() {
    let (code, stderr) = run_truncated(&["report"]);
    assert_eq!(code, 1, "{stderr}");
    assert!(stderr.starts_with("error: read failed: ") && stderr.contains("\n  hint: "), "{stderr}");
    let (code, stderr) = run_truncated(&["lock", "show"]);
    assert_eq!(code, 4, "{stderr}");
    assert!(stderr.contains("but the body was interrupted") && stderr.contains("\n  hint: "), "{stderr}");
}

/// Runs a subcommand against a server that truncates every response except that of `/version`.
#[expect(
    clippy::disallowed_methods,
    reason = "a server beside the program under test; it ends with the test's process"
)]
fn run_truncated(args: &[&str]) -> (i32, String) {
    use std::io::{BufRead as _, BufReader, Write as _};
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.expect("a connection");
            let mut lines = BufReader::new(stream.try_clone().expect("the same")).lines();
            let request_line = lines.next().and_then(Result::ok).unwrap_or_default();
            while lines.next().is_some_and(|line| line.is_ok_and(|line| !line.is_empty())) {}
            let version = r#"{"gitVersion":"v1.33.0"}"#;
            let length = if request_line.starts_with("GET /version") { version.len() } else { 100_000 };
            let head = "HTTP/1.1 200 OK\r\ncontent-type: application/json\r\nconnection: close\r\n";
            let _ = write!(stream, "{head}content-length: {length}\r\n\r\n{version}");
        }
    });
    let config = format!(
        "apiVersion: v1\nkind: Config\ncurrent-context: f\nclusters: [{{name: f, cluster: {{server: \"http://{address}\"}}}}]\n\
         users: [{{name: f, user: {{}}}}]\ncontexts: [{{name: f, context: {{cluster: f, user: f}}}}]\n"
    );
    let (_folder, path) = folder(&[("config", &config)]);
    let run = maint_with(&[args, &["--kubeconfig", &format!("{path}/config")]].concat(), &[("HOME", &path)]);
    (run.code, run.stderr)
}
