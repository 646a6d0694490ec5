//! Tests `maint approve` and `maint breaker` against a fake API server.

use serde_json::{Value, json};

use crate::api::{Api, MAINTENANCES, config_map};
use crate::support::{Run, folder};

fn maintenance(name: &str, trigger: &str, status: &Value) -> Value {
    json!({
        "apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance", "metadata": {"name": name},
        "spec": {"nodeName": name.split('-').next(), "scope": "reboot", "action": "kured", "trigger": trigger},
        "status": status,
    })
}

/// A cluster without a leader, in which only `worker1-a` waits for an approval.
fn requests() -> Api {
    let pending = |approval: Value| json!({"phase": "Pending", "approval": approval});
    let maintenances = [
        maintenance("worker1-a", "unattended", &pending(json!({"valid": false}))),
        maintenance("worker2-a", "unattended", &pending(json!({"valid": true}))),
        maintenance("manual-a", "manual", &pending(Value::Null)),
        maintenance("auto-a", "unattended", &pending(Value::Null)),
        maintenance("busy-a", "unattended", &json!({"phase": "Draining"})),
    ];
    Api::new().with_objects(maintenances)
}

#[test]
fn approve_writes_each_approval_once() {
    for arguments in [&["approve", "worker1", "worker1-a"][..], &["approve", "--all"]] {
        let api = requests();
        let run = api.maint(arguments);
        assert!(run.code == 0 && run.stdout.starts_with("worker1 (worker1-a): recorded, but not confirmed"), "{run}");
        let [(line, body)] = &api.writes()[..] else { panic!("{:?}", api.writes()) };
        assert_eq!(*line, format!("PATCH {MAINTENANCES}/worker1-a"));
        assert_eq!(body["spec"]["approved"]["by"], "oidc:anna");
    }
    let document: Value =
        serde_json::from_str(&requests().maint(&["approve", "--all", "-o", "json"]).stdout).expect("JSON");
    assert_eq!((&document["items"][0]["node"], &document["items"][0]["valid"]), (&json!("worker1"), &Value::Null));
    let run = Api::new().maint(&["approve", "--all"]);
    assert_eq!((run.code, run.stdout.as_str()), (0, "no request waits for an approval\n"), "{run}");
}

#[test]
fn approve_writes_nothing_if_one_request_takes_no_approval() {
    let rows: [(&[&str], i32, &str); 6] = [
        (&["worker1", "manual-a"], 6, "manual-a is manual"),
        (&["worker1", "auto-a"], 6, "takes no approval in mode observe"),
        (&["worker1", "busy-a"], 6, "busy-a is Draining"),
        (&["worker1", "nobody"], 2, "unknown run `nobody`"),
        (&["worker1", "--all"], 2, "cannot be used with"),
        (&[], 2, "required"),
    ];
    for (names, code, error) in rows {
        let api = requests();
        let run = api.maint(&[&["approve"], names].concat());
        assert!(run.code == code && run.stderr.contains(error) && api.writes().is_empty(), "{run}");
    }
}

fn with_breaker(data: &[(&str, &str, String)]) -> Api {
    let map = |(name, key, text): &(&str, &str, String)| config_map("maint", name, json!({*key: text}));
    Api::new().with_leader().with_objects(data.iter().map(map))
}

fn limited(api: &Api, arguments: &[&str]) -> Run {
    let (_folder, path) = folder(&[("maint.toml", "[breaker]\nmax_failed_runs = 1\n")]);
    api.maint(&[arguments, &["--config", &format!("{path}/maint.toml")]].concat()).without(&path)
}

#[test]
fn a_reset_ends_an_open_or_unreadable_breaker() {
    let at = "2020-01-01T02:00:00Z";
    let failed = json!({"at": at, "record": "worker1-a", "uid": "u", "node": "worker1", "outcome": "DrainDeadline"});
    let open = json!({"failedRuns": [failed], "openedAt": at}).to_string();
    for (text, code, part) in [(open, 3, "worker1 (DrainDeadline)"), ("x".to_owned(), 4, "data.breaker is not a valid")]
    {
        let state = ("maint-state", "breaker", text);
        let api = with_breaker(std::slice::from_ref(&state));
        for arguments in [&["status"][..], &["breaker", "status"]] {
            let run = limited(&api, arguments);
            assert!(
                run.code == code
                    && run.stdout.contains(part)
                    && run.stdout.contains("maint --config DUMP/maint.toml breaker reset"),
                "{run}"
            );
        }
        assert_eq!(api.maint(&["breaker", "status"]).code, 0, "it is off by default");
        assert_eq!(limited(&api, &["breaker", "reset"]).code, 0);
        let reset = api.writes()[0].1["data"]["breaker-reset"].as_str().expect("a reset").to_owned();
        let api = with_breaker(&[state, ("maint-control", "breaker-reset", reset)]);
        let run = limited(&api, &["breaker", "status"]);
        assert!(run.code == 0 && run.stdout.contains("CLOSED: 0 failed runs in a row (limit 1)"), "{run}");
        assert_eq!(limited(&api, &["status"]).code, 0);
    }
}

#[test]
fn the_breaker_is_unknown_without_the_runs() {
    let api = Api::new().refuse(&format!("GET {MAINTENANCES}"), 403, "no");
    for subcommand in ["status", "reset"] {
        let run = limited(&api, &["breaker", subcommand]);
        assert!(run.code == 4 && api.writes().is_empty(), "{run}");
    }
}
