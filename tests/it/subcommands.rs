//! Tests the subcommands that create, control and show runs: usage errors and API interactions.

use std::io::{BufRead as _, BufReader, Read as _};
use std::process::{Command, Stdio};

use maint_core::api::crds;
use maint_core::jiff::Timestamp;
use maint_sim::cluster::fixture;
use serde_json::{Value, json};

use crate::api::{Api, CONFIG_MAPS, LEASE, MAINTENANCES, config_map};
use crate::support::{assert_run, folder, maint};

fn maintenance(phase: &str) -> Value {
    json!({
        "apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance",
        "metadata": {
            "name": "worker2-x7k2m", "uid": "u-1", "resourceVersion": "7", "creationTimestamp": "2026-11-30T01:00:00Z",
        },
        "spec": {
            "nodeName": "worker2", "scope": "reboot", "action": "pod", "trigger": "manual", "requestedBy": "anna@desk",
            "reason": "kernel update",
        },
        "status": {
            "phase": phase, "observedGeneration": 1, "term": 3, "reboots": true, "greenSweeps": 0, "strategy": "drain",
            "outcome": "Proven", "message": "boot b1 -> b2, matrix 9/9 -> 9/9", "stepStartedAt": "2026-11-30T01:20:00Z",
            "node": {"bootIdBefore": "b1", "bootIdAfter": "b2", "kernelBefore": "6.8", "kernelAfter": "6.9"},
            "timeline": [
                {"at": "2026-11-30T01:00:01Z", "phase": "Pending", "message": "requested"},
                {"at": "2026-11-30T01:20:00Z", "phase": phase, "message": "boot b1 -> b2"},
            ],
        },
    })
}

#[test]
fn usage_errors_need_no_cluster() {
    let rows: &[(&str, &[&str], &str)] = &[
        ("no node", &["reboot"], "error: the following required arguments were not provided:\n  <NODE|"),
        ("force", &["reboot", "w", "--force"], "error: unexpected argument '--force' found\n  hint: --override "),
        ("pre", &["check", "--pre"], "error: unexpected argument '--pre' found\n  hint: `maint doctor --pre` "),
        (
            "an unknown scope",
            &["reboot", "w", "--scope", "rebot", "--yes"],
            "error: unknown scope `rebot`, did you mean `reboot`?",
        ),
        (
            "a scope without a reboot",
            &["reboot", "w", "--scope", "service-restart", "--yes"],
            "error: scope `service-restart` does not reboot\n  hint: maint run NODE --scope service-restart -- COMMAND\n",
        ),
        (
            "an unknown action",
            &["reboot", "w", "--action", "pot", "--yes"],
            "error: invalid value 'pot' for '--action <NAME>': unknown action `pot`, did you mean `pod`?",
        ),
        (
            "an unknown gate",
            &["reboot", "w", "--action", "pod", "--yes", "--override", "longhorn-volume=x"],
            "error: unknown gate `longhorn-volume`, did you mean `longhorn-volumes`?",
        ),
        (
            "a gate that cannot be overridden",
            &["reboot", "w", "--action", "pod", "--yes", "--override", "control-plane=x"],
            "error: gate control-plane cannot be overridden: ",
        ),
        (
            "no reason",
            &["reboot", "w", "--action", "pod", "--yes", "--override", "attachments"],
            "error: --override attachments needs a reason: --override 'attachments=REASON'\n",
        ),
        (
            "a weaker strategy than the scope's",
            &["reboot", "w", "--action", "pod", "--yes", "--strategy", "cordon-only"],
            "error: scope `reboot` requires a drain; --strategy cannot be weaker than the scope's strategy\n",
        ),
        (
            "an invalid --wait",
            &["reboot", "w", "--wait", "soon"],
            "error: invalid value 'soon' for '--wait <DURATION>': expected a",
        ),
        (
            "no terminal and no --yes",
            &["reboot", "w", "--action", "pod"],
            "error: cannot ask for confirmation without a terminal; use --yes to confirm\n",
        ),
        ("a blank --as", &["reboot", "w", "--action", "pod", "--yes", "--as", " "], "error: --as must not be empty"),
        (
            "no command",
            &["run", "w", "--scope", "reboot", "--yes"],
            "error: the following required arguments were not provided:\n  <COMMAND>...",
        ),
        (
            "no such command",
            &["run", "w", "--scope", "reboot", "--yes", "--", "no-such-command"],
            "error: command `no-such-command` not found on this machine\n",
        ),
        (
            "no reason to hold",
            &["hold", "w"],
            "error: the following required arguments were not provided:\n  --reason <TEXT>",
        ),
        (
            "an invalid --until",
            &["halt", "--until", "tomorrow"],
            "error: invalid value 'tomorrow' for '--until <WHEN>': expected a date, a time with a zone",
        ),
        (
            "an invalid --at",
            &["windows", "--at", "yesterday"],
            "error: invalid value 'yesterday' for '--at <TIME>': expected a time with a zone, such as 2026-12-05T01:00:00Z",
        ),
        (
            "an invalid --now",
            &["doctor", "--from", "x", "--now", "12:00"],
            "error: invalid value '12:00' for '--now <TIME>': expected a time with a zone",
        ),
    ];
    for (name, arguments, expected) in rows {
        let run = maint(arguments);
        assert_eq!((run.code, run.stdout.as_str()), (2, ""), "{name}: {run}");
        assert!(run.stderr.starts_with(expected), "{name}: {run}");
    }
}

#[test]
fn fails_without_a_kubeconfig() {
    for arguments in [&["status"][..], &["history"], &["show", "r"], &["halt"], &["unhalt"], &["cancel", "r"]] {
        let run = maint(arguments);
        assert_eq!((run.code, run.stdout.as_str()), (1, ""), "{run}");
        assert!(run.stderr.starts_with("error: no kubeconfig found, and not running in a pod"), "{run}");
    }
}

#[test]
fn the_crds_are_yaml_for_kubectl() {
    let run = maint(&["crds"]);
    assert_eq!((run.code, run.stderr.as_str()), (0, ""), "{run}");
    let expected = crds().expect("schemas");
    let documents: Vec<Value> =
        run.stdout.split("---\n").skip(1).map(|text| serde_saphyr::from_str(text).expect("YAML")).collect();
    assert_eq!(documents, expected, "the YAML round-trips");
    let run = maint(&["crds", "-o", "json"]);
    let list: Value = serde_json::from_str(&run.stdout).expect("JSON");
    assert_eq!((&list["kind"], list["items"].as_array()), (&json!("List"), Some(&expected)));
}

#[test]
fn missing_crds_and_permissions_print_a_remedy() {
    let missing = || Api::new().with_response(&format!("GET {MAINTENANCES}"), 404, json!("404 page not found"));
    let refused =
        |request: &str| Api::new().with_run(&maintenance("Held")).refuse(request, 403, "User \"anna\" cannot");
    let crds = "error: maint's CRDs are not installed in this cluster\n  hint: install or upgrade maint with its chart \
        or manifests, which include the CRDs (deploy/README.md)\n";
    let reboot = &["reboot", "worker1", "--action", "pod", "--yes"][..];
    let rows: Vec<(&str, Api, &[&str], &str)> = vec![
        ("status", missing(), &["status"], crds),
        ("history", missing(), &["history"], crds),
        ("show", missing(), &["show", "r"], crds),
        ("cancel", missing(), &["cancel", "r"], crds),
        ("reboot", missing(), reboot, crds),
        (
            "create",
            refused(&format!("POST {MAINTENANCES}")),
            reboot,
            "error: you do not have permission to create maintenances.maint.dev: ",
        ),
        (
            "list",
            refused(&format!("GET {MAINTENANCES}")),
            &["history"],
            "error: you do not have permission to list maintenances.maint.dev: ",
        ),
        (
            "resume",
            refused(&format!("PATCH {MAINTENANCES}/worker2-x7k2m")),
            &["resume", "worker2-x7k2m"],
            "error: you do not have permission to patch maintenances.maint.dev: ",
        ),
        (
            "hold",
            refused("PATCH /api/v1/nodes/worker1"),
            &["hold", "worker1", "--reason", "r"],
            "error: you do not have permission to patch nodes: ",
        ),
        (
            "halt",
            refused(&format!("PATCH {CONFIG_MAPS}/maint-control")),
            &["halt"],
            "error: you do not have permission to patch configmaps: ",
        ),
    ];
    for (name, api, arguments, expected) in rows {
        let run = api.maint(arguments);
        assert_eq!((run.code, run.stdout.as_str()), (1, ""), "{name}: {run}");
        assert!(run.stderr.starts_with(expected), "{name}: {run}");
        assert!(run.stderr.contains("\n  hint: "), "{name}: {run}");
    }
}

#[test]
fn shows_a_run() {
    let api = Api::new().with_run(&maintenance("Succeeded"));
    assert_run!("show", api.maint(&["show", "worker2-x7k2m"]));
    let run = api.maint(&["show", "worker2-x7k2m", "-o", "json"]);
    let document: Value = serde_json::from_str(&run.stdout).expect("one document");
    assert_eq!(document["kind"], "MaintenanceResult");
    assert_eq!(document["status"]["node"]["bootIdAfter"], "b2");
    let run = api.maint(&["show", "worker2-x7k2"]);
    let expected = "error: unknown run `worker2-x7k2`, did you mean `worker2-x7k2m`? Known: worker2-x7k2m\n";
    assert_eq!((run.code, run.stderr.as_str()), (2, expected), "{run}");
}

#[test]
fn lists_the_history() {
    let mut stored = maintenance("Succeeded");
    let started = json!({"at": "2026-11-30T01:05:00Z", "phase": "Cordoning", "message": "gates passed"});
    stored["status"]["timeline"].as_array_mut().expect("a list").insert(1, started);
    let api = Api::new().with_run(&stored);
    let run = api.maint(&["history"]);
    let expected = "  CREATED               STARTED               NAME           NODE     SCOPE   RESULT     DURATION  MESSAGE
  2026-11-30T01:00:00Z  2026-11-30T01:05:00Z  worker2-x7k2m  worker2  reboot  Succeeded  15m       boot b1 -> b2, matrix 9/9 -> 9/9
";
    assert_eq!((run.code, run.stdout.as_str()), (0, expected), "{run}");
    assert_eq!(api.maint(&["history", "--node", "worker1"]).stdout, "no maintenances found\n");
}

#[test]
fn text_has_times_in_the_zone_of_the_window_and_json_in_utc() {
    let window = "windows = [{ name = 'night', cron = '@daily', end = '04:00', zone = 'Europe/Berlin' }]";
    let (_folder, path) = folder(&[("maint.toml", window)]);
    let config = format!("{path}/maint.toml");
    let api = Api::new().with_run(&maintenance("Draining"));

    let rows: [(&[&str], &str); 3] = [
        (&["history"], "2026-11-30 02:00 CET"),
        (&["show", "worker2"], "Nov 30 02:00:01 CET"),
        (&["halt", "--until", "2999-01-01T00:00:00Z"], "2999-01-01 01:00 CET"),
    ];
    for (arguments, time) in rows {
        let output = |format| api.maint(&[arguments, &["--config", config.as_str(), "-o", format]].concat()).stdout;
        let (text, json) = (output("text"), output("json"));
        assert!(text.contains(time) && json.contains(":00Z") && !json.contains("CET"), "{text}{json}");
    }
}

#[test]
fn a_refused_resume_names_what_ends_a_halt_or_a_hold() {
    let halt = json!({"halt": r#"{"by":"ben","reason":"storm","since":"2026-11-30T01:00:00Z"}"#});
    let halted = || Api::new().with_objects([config_map("maint", "maint-control", halt.clone())]);

    // Only worker2 is on hold.
    let rows = [
        (halted().with_run(&maintenance("Draining")), "worker2", (6, true, true)),
        (Api::new().with_run(&maintenance("Succeeded")), "worker2", (6, false, true)),
        (halted(), "worker1", (2, true, false)),
    ];
    for (api, node, expected) in rows {
        let run = api.maint(&["resume", node]);
        let found = (run.code, run.stderr.contains("maint unhalt"), run.stderr.contains("maint release"));
        assert_eq!(found, expected, "{run}");
    }
}

#[test]
fn status_output_and_exit_codes() {
    let forbidden = |api: Api| api.refuse(&format!("GET {LEASE}"), 403, "no");
    let halt = json!({"halt": r#"{"by":"ben","reason":"storm","since":"2026-11-30T01:00:00Z"}"#});
    let halt = config_map("maint", "maint-control", halt);
    let installed = || Api::new().with_objects([crate::installation::binding("maint")]);
    let rows: Vec<(&str, Api, i32, &str)> = vec![
        ("not installed", Api::new(), 3, "× NOT INSTALLED: no run starts or continues\n"),
        ("no leader", installed(), 3, "× NO LEADER: no run starts or continues\n"),
        ("held", installed().with_run(&maintenance("Held")), 5, "× HELD worker2: it is held\n"),
        ("held and unreadable", forbidden(Api::new().with_run(&maintenance("Held"))), 5, "× HELD worker2: "),
        ("unreadable", forbidden(Api::new()), 4, "? UNKNOWN: some data could not be read\n"),
        (
            "a malformed Maintenance",
            Api::new().with_leader().with_run(&{
                let mut malformed = maintenance("Held");
                malformed["status"]["term"] = json!("three");
                malformed
            }),
            4,
            "? UNKNOWN: some data could not be read\n",
        ),
        ("halted", Api::new().with_leader().with_objects([halt]), 0, "‼ HALTED by ben (self-reported name): storm\n"),
    ];
    for (name, api, code, expected) in rows {
        let run = api.maint(&["status"]);
        assert_eq!(run.code, code, "{name}: {run}");
        let first = if code == 0 { "? The forecast is unknown: the leader's windows" } else { expected };
        assert!(run.stdout.starts_with(first) && run.stdout.contains(expected), "{name}: {run}");
        assert!(run.stdout.contains("\n  ‼ worker2: on hold: ben: disk swap\n"), "{name}: {run}");
        let json = api.maint(&["status", "-o", "json"]);
        let document: Value = serde_json::from_str(&json.stdout).expect("one document");
        assert_eq!((json.code, &document["kind"]), (code, &json!("StatusReport")), "{name}");
    }
}

#[test]
fn halt_and_hold_write_their_documents() {
    let api = Api::new().with_run(&maintenance("Draining"));
    let run = api.maint(&["halt", "--reason", "storm", "--until", "2999-01-01T00:00:00Z"]);
    let expected = "\
halted until 2999-01-01T00:00:00Z: no runs start, no pods are evicted and no reboots are granted
  not confirmed: no leader is running in namespace maint; the halt is stored, and applies once a leader reads it
  worker2-x7k2m (Draining): not paused yet, but its action cannot start during the halt
";
    assert_eq!((run.code, run.stdout.as_str()), (0, expected), "{run}");
    let writes = api.writes();
    assert_eq!(writes[0].0, format!("PATCH {CONFIG_MAPS}/maint-control"));
    let halt: Value = serde_json::from_str(writes[0].1["data"]["halt"].as_str().expect("a text")).expect("JSON");
    assert_eq!(
        (&halt["by"], &halt["reason"], &halt["until"]),
        (&json!("oidc:anna"), &json!("storm"), &json!("2999-01-01T00:00:00Z"))
    );

    let run = api.maint(&["unhalt"]);
    assert_eq!((run.code, run.stdout.as_str()), (0, "maintenance was not halted\n"), "{run}");
    assert!(api.writes()[1].1["metadata"]["annotations"]["maint.dev/halted-version"].is_string());
    assert_eq!(api.writes()[2].1["data"].get("halt"), Some(&Value::Null));

    let api = Api::new().with_run(&maintenance("Draining"));
    let run = api.maint(&["hold", "worker2", "--reason", "disk", "--as", "carl"]);
    let expected = "\
worker2 is on hold until `maint release worker2`: maint starts no runs on it and does not change its cordon
  worker2-x7k2m (Draining): ends without its action; a cordon that it leaves because of the hold stays until you \
uncordon the node, and other nodes wait for that
  the rollback has not begun: no leader is running in namespace maint
";
    assert_eq!((run.code, run.stdout.as_str()), (0, expected), "{run}");
    assert_eq!(run.stderr, "replaced the hold set by ben: disk swap\n", "{run}");
    let hold = api.writes()[0].1["metadata"]["annotations"]["maint.dev/hold"].clone();
    assert_eq!(hold, r#"{"by":"carl","reason":"disk","username":"oidc:anna"}"#);

    let run = api.maint(&["release", "worker2"]);
    assert_eq!(
        (run.code, run.stdout.as_str()),
        (0, "released worker2; removed the hold set by ben: disk swap\n"),
        "{run}"
    );
    let run = api.maint(&["release", "worker1"]);
    assert_eq!((run.code, run.stdout.as_str()), (0, "worker1 was not on hold\n"), "{run}");
    let run = api.maint(&["hold", "workr1", "--reason", "r"]);
    assert_eq!(run.code, 2, "{run}");
    let run = api.maint(&["halt", "--until", "2020-01-01T00:00:00Z"]);
    assert_eq!(run.code, 2, "an end time in the past: {run}");
}

#[test]
fn a_malformed_control_config_map_may_hold_a_halt() {
    let api = Api::new().with_objects([config_map("maint", "maint-control", json!({"halt": 7}))]);
    let run = api.maint(&["pre-delete", "--timeout-seconds", "0"]);
    assert_eq!(run.code, 7, "{run}");
    assert!(run.stderr.contains("timed out: cannot determine whether maint is halted"), "{run}");
    assert!(api.writes().is_empty(), "a user's halt is never replaced");

    let run = api.maint(&["unhalt"]);
    assert_eq!((run.code, run.stdout.as_str()), (0, "resumed; the previous halt state could not be read\n"), "{run}");
    assert_eq!(api.writes()[0].1["data"].get("halt"), Some(&Value::Null));

    let run = api.maint(&["halt", "--reason", "storm"]);
    assert_eq!(run.code, 0, "{run}");
    assert!(api.writes()[1].1["data"]["halt"].as_str().is_some_and(|halt| halt.contains("storm")), "{run}");
}

/// The default cluster, except that worker2 is not on hold.
fn without_hold() -> Api {
    Api::new().with_objects([fixture::node("worker2", "127.0.0.1", false, "b1", Timestamp::UNIX_EPOCH)])
}

#[test]
fn resume_says_that_a_hold_keeps_the_run_held() {
    let run = Api::new().with_run(&maintenance("Held")).maint(&["resume", "worker2"]);
    assert!(run.code == 0 && run.stdout.contains("the node is on hold, so the run stays Held"), "{run}");
}

#[test]
fn operator_commands_depend_on_the_phase() {
    let rows: &[(&str, &[&str], i32, &str)] = &[
        (
            "Held",
            &["resume", "worker2", "--accept"],
            0,
            "worker2-x7k2m: accepted; the run continues as if verification had passed",
        ),
        (
            "Settling",
            &["resume", "worker2-x7k2m", "--accept"],
            6,
            "error: the run is Settling: you can accept what it waits for once it is held, at its deadline\n",
        ),
        ("Draining", &["resume", "worker2-x7k2m"], 6, "error: the run is Draining: only a Held run can be resumed\n"),
        (
            "Held",
            &["cancel", "worker2", "--accept"],
            0,
            "worker2-x7k2m: recorded, but not confirmed: no leader is running in namespace maint; once a leader handles \
             it, the node is uncordoned without verification",
        ),
        (
            "Held",
            &["cancel", "worker2-x7k2m"],
            6,
            "error: the run is Held: cancelling leaves the node uncordoned without verification",
        ),
        ("Succeeded", &["cancel", "worker2-x7k2m"], 6, "error: the run has finished: Succeeded\n"),
        ("Returning", &["done", "worker2-x7k2m"], 6, "error: action `pod` completes by itself"),
    ];
    for (phase, arguments, code, expected) in rows {
        let api = without_hold().with_run(&maintenance(phase));
        let run = api.maint(arguments);
        assert_eq!(run.code, *code, "{phase}: {run}");
        let text = if *code == 0 { &run.stdout } else { &run.stderr };
        assert!(text.starts_with(expected), "{phase}: {run}");
        assert_eq!(api.writes().len(), usize::from(*code == 0), "{phase}: {run}");
        if let Some((_, body)) = api.writes().first() {
            assert_eq!(body["spec"][arguments[0]]["by"], "oidc:anna", "{phase}");
            assert_eq!(body["spec"][arguments[0]]["accept"], true, "{phase}");
        }
    }
    let mut external = maintenance("Returning");
    external["spec"]["action"] = json!("external");
    let api = Api::new().with_run(&external);
    let run = api.maint(&["done", "worker2-x7k2m", "--failed", "-o", "json"]);
    let document: Value = serde_json::from_str(&run.stdout).expect("one document");
    assert_eq!(
        (run.code, &document["field"], &document["word"]["failed"]),
        (0, &json!("actionDone"), &json!(true)),
        "{run}"
    );
}

#[test]
fn an_external_action_can_always_be_ended() {
    let mut external = maintenance("Returning");
    external["spec"]["action"] = json!("external");
    let abort = "maint cancel worker2-x7k2m --accept";
    for (boot, warns) in [("b1", true), ("b0", false)] {
        external["status"]["node"]["bootIdBefore"] = json!(boot);
        let run = Api::new().with_run(&external).maint(&["done", "worker2"]);
        let has_warning = run.stdout.contains("warning: worker2 has not rebooted yet") && run.stdout.contains(abort);
        assert_eq!((run.code, has_warning), (0, warns), "{run}");
    }
    external["spec"]["actionDone"] = json!({"by": "anna", "at": "2026-11-30T01:21:00Z"});
    let run = Api::new().with_run(&external).maint(&["cancel", "worker2"]);
    assert!(run.code == 6 && run.stdout.contains("NOT cancelled") && run.stdout.contains(abort), "{run}");
    let api = Api::new().with_run(&external);
    let run = api.maint(&["cancel", "worker2", "--accept"]);
    assert!(run.code == 0 && api.writes()[0].1["spec"]["cancel"]["accept"] == true, "{run}");
}

#[test]
fn cancel_says_what_returns_and_ends_a_request_between_its_attempts() {
    let request = |phase, cause: Option<&str>| {
        let mut request = maintenance(phase);
        request["spec"] = json!({"nodeName": "worker2", "scope": "reboot", "action": "kured", "trigger": "unattended",
            "bootID": "b1", "cause": cause});
        request
    };
    let kured = ["note: kured will ask again", "maint skip worker2"];
    let rows: [(Value, &[&str], i32, usize, &[&str]); 6] = [
        (request("Pending", None), &["worker2"], 0, 1, &kured),
        (request("Cancelled", None), &["worker2"], 6, 0, &kured),
        (request("Cancelled", None), &["--all"], 0, 0, &kured),
        (request("Failed", Some("user")), &["worker2"], 0, 1, &["the request does not return"]),
        (request("Failed", Some("user")), &["--all"], 0, 1, &["the request does not return"]),
        (request("Held", None), &["worker1", "worker2"], 6, 0, &["worker1: no run", "NOT cancelled: the run is Held"]),
    ];
    for (request, targets, code, writes, parts) in rows {
        let api = Api::new().with_run(&request);
        let run = api.maint(&[&["cancel"], targets].concat());
        let text = format!("{}{}", run.stdout, run.stderr);
        assert!(
            (run.code, api.writes().len()) == (code, writes) && parts.iter().all(|part| text.contains(part)),
            "{run}"
        );
    }
}

#[test]
fn cancel_has_one_result_for_a_node_and_for_all() {
    let rows = [
        (json!({"phase": "Draining"}), 0),
        (json!({"phase": "BackingOut"}), 0),
        (json!({"phase": "Acting", "offeredAt": "2026-11-30T01:00:00Z"}), 4),
        (json!({"phase": "Returning"}), 6),
    ];
    for (status, code) in rows {
        let mut stored = maintenance("Pending");
        stored["status"] = status;
        for target in ["worker2", "--all"] {
            let api = Api::new().with_run(&stored);
            let run = api.maint(&["cancel", target]);
            assert_eq!((run.code, api.writes().len()), (code, 1), "{run}");
        }
    }
}

#[test]
fn cancel_ends_a_request_that_a_run_of_another_scope_has_replaced() {
    let (mut tonight, mut other) = (maintenance("Cancelled"), maintenance("Succeeded"));
    tonight["metadata"] = json!({"name": "tonight", "creationTimestamp": "2026-11-01T00:00:00Z"});
    tonight["spec"] = json!({"nodeName": "worker2", "scope": "reboot", "action": "pod", "trigger": "unattended",
        "bootID": "b1", "cause": "user", "supersededBy": "worker2-x7k2m"});
    tonight["status"] = json!({"phase": "Cancelled", "outcome": "Superseded"});
    other["spec"]["scope"] = json!("service-restart");
    let run = Api::new().with_run(&tonight).with_run(&other).maint(&["cancel", "worker2"]);
    assert!(run.code == 0 && run.stdout.starts_with("tonight: cancelled: the request does not return"), "{run}");
}

#[test]
fn a_detached_reboot_prints_its_name() {
    let api = Api::new();
    let run = api.maint(&[
        "reboot",
        "worker1",
        "--action",
        "external",
        "--yes",
        "--detach",
        "--wait",
        "1h",
        "--reason",
        "kernel",
        "--override",
        "longhorn-volumes=backed up",
    ]);
    assert_eq!(run.code, 0, "{run}");
    assert!(run.stdout.starts_with("worker1-") && run.stdout.len() == "worker1-x7k2m\n".len(), "{run}");
    let (request, body) = api.writes().remove(0);
    assert_eq!(request, format!("POST {MAINTENANCES}"));
    let spec = &body["spec"];
    let expected = json!({
        "nodeName": "worker1", "scope": "reboot", "action": "external", "trigger": "manual", "requestedBy": "oidc:anna",
        "requestedByUsername": "oidc:anna",
        "reason": "kernel", "commandWaits": false, "startTimeoutSeconds": 3600, "bootID": "b1",
        "overrides": [{"gate": "longhorn-volumes", "reason": "backed up", "by": "oidc:anna"}],
    });
    assert_eq!(spec, &expected);
    let run = Api::new().with_run(&maintenance("Draining")).maint(&["reboot", "worker2", "--action", "pod", "--yes"]);
    let expected =
        "error: a run on worker2 is in progress: worker2-x7k2m (Draining)\n  hint: maint show worker2-x7k2m\n";
    assert_eq!((run.code, run.stderr.as_str()), (6, expected), "{run}");
}

#[test]
fn an_interrupt_stops_only_the_watch() {
    let api = without_hold().with_run(&maintenance("Held"));
    let (code, stderr) = api.with(|kubeconfig| {
        let mut child = Command::new(env!("CARGO_BIN_EXE_maint"))
            .args(["--kubeconfig", kubeconfig, "resume", "worker2-x7k2m", "--wait"])
            .stderr(Stdio::piped())
            .stdout(Stdio::null())
            .spawn()
            .expect("the binary runs");
        let mut stderr = BufReader::new(child.stderr.take().expect("piped"));
        let mut text = String::new();
        for expected in ["settings: ", "\naccepted; "] {
            stderr.read_line(&mut text).expect("a line");
            assert!(text.contains(expected), "{text}");
        }
        let id = nix::unistd::Pid::from_raw(child.id().try_into().expect("an id"));
        nix::sys::signal::kill(id, nix::sys::signal::Signal::SIGINT).expect("sent");
        let code = child.wait().expect("ended").code();
        stderr.read_to_string(&mut text).expect("text");
        (code, text)
    });
    assert_eq!(code, Some(130), "{stderr}");
    assert!(
        stderr.contains("interrupted: stopped watching, but the run continues\n  see: maint --kubeconfig ")
            && stderr.contains("/kubeconfig show worker2-x7k2m\n"),
        "{stderr}"
    );
    assert_eq!(api.writes().len(), 1, "one resume and no cancel");
}
