//! Tests `maint post-check` on dumps and with unreachable API servers.

use std::io::{BufRead as _, BufReader};
use std::net::TcpListener;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::api::Api;
use crate::support::{DUMP, Run, assert_run, copied_dump, folder, maint, maint_with};

#[test]
fn healthy_cluster() {
    let run = maint(&["post-check", "--from", DUMP]);
    assert_eq!(run.code, 0, "{run}");
    assert_run!("post_check_whole", run);
    assert_run!("post_check_whole_markdown", maint(&["post-check", "--from", DUMP, "-o", "markdown"]));
    assert_run!("post_check_nodes", maint(&["post-check", "--from", DUMP, "--nodes", "worker1,worker9"]));
}

#[test]
fn the_json_is_one_document() {
    let run = maint(&["post-check", "--from", DUMP, "-o", "json"]);
    let document: Value = serde_json::from_str(&run.stdout).expect("one document");
    assert_eq!((run.code, &document["kind"], &document["verdict"]), (0, &"PostCheckReport".into(), &"clear".into()));
    let ids: Vec<&str> =
        document["lines"].as_array().expect("lines").iter().filter_map(|line| line["id"].as_str()).collect();
    for id in ["nodes-ready", "control-plane", "kubelet-reachability", "daemon-sets", "cordons", "clocks", "boots"] {
        assert_eq!(ids.iter().filter(|known| **known == id).count(), 1, "{id}: {ids:?}");
    }
    let not_queried: Vec<&str> =
        document["notAsked"].as_array().expect("a list").iter().filter_map(|entry| entry["source"].as_str()).collect();
    assert_eq!(not_queried, ["api-servers", "matrix"]);
}

/// A copy of the dump with one file changed.
fn edited_dump(file: &str, change: impl FnOnce(String) -> String) -> (tempfile::TempDir, String) {
    let (folder, path) = copied_dump();
    let file = path.join(file);
    let text = std::fs::read_to_string(&file).expect("the file");
    let changed = change(text.clone());
    assert_ne!(text, changed, "nothing was changed");
    std::fs::write(&file, changed).expect("written");
    (folder, path.display().to_string())
}

#[test]
fn reports_a_leftover_cordon_and_its_owner() {
    let (_folder, path) = edited_dump("nodes.json", |text| {
        let mut nodes: Value = serde_json::from_str(&text).expect("JSON");
        let node = &mut nodes["items"][1];
        node["spec"]["unschedulable"] = true.into();
        node["metadata"]["managedFields"] = serde_json::json!([
            {"manager": "kubectl-drain", "fieldsV1": {"f:spec": {"f:unschedulable": {}}}},
        ]);
        nodes.to_string()
    });
    let run = maint(&["post-check", "--from", &path]).without(&path);
    assert_eq!(run.code, 3, "{run}");
    assert_run!("post_check_cordoned", run);
}

#[test]
fn reports_when_the_replenishment_wait_ends() {
    let (_folder, path) = copied_dump();
    let edit = |file: &str, rows: &[(usize, &str, &str)]| {
        let file = path.join(file);
        let text = std::fs::read_to_string(&file).expect("the file");
        let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
        for (number, before, after) in rows {
            let line = &mut lines[number - 1];
            assert!(line.contains(before), "line {number} of {}: {line}", file.display());
            *line = line.replace(before, after);
        }
        std::fs::write(&file, lines.join("\n")).expect("written");
    };
    let degraded = r#"lastDegradedAt: "2026-11-30T00:55:00Z""#;
    edit("volumes.longhorn.io.yaml", &[(89, r#"lastDegradedAt: """#, degraded), (94, "healthy", "degraded")]);
    let failed = r#"failedAt: "2026-11-30T00:55:00Z""#;
    let healthy = r#"healthyAt: "2026-11-12T04:05:12Z""#;
    edit("replicas.longhorn.io.yaml", &[(158, r#"failedAt: """#, failed), (160, healthy, r#"healthyAt: """#)]);
    let path = path.display().to_string();
    let run = maint(&["post-check", "--from", &path]);
    assert_eq!(run.code, 3, "{run}");
    assert!(run.stdout.starts_with("BLOCKED by longhorn-volumes (LonghornVolumeDegraded)"), "{run}");
    assert!(run.stdout.contains("; waiting until 01:05:01Z (in 5m1s)"), "{run}");
    let run = maint(&["post-check", "--from", &path, "-o", "json"]);
    let document: Value = serde_json::from_str(&run.stdout).expect("one document");
    assert_eq!(document["lines"][0]["until"], "2026-11-30T01:05:01Z", "{document}");
}

#[test]
fn missing_data_is_unknown_and_invalid_flags_are_rejected() {
    let (_folder, path) = copied_dump();
    std::fs::remove_file(path.join("daemonsets.yaml")).expect("it was there");
    let run = maint(&["post-check", "--from", &path.display().to_string()]);
    assert_eq!(run.code, 4, "{run}");
    assert!(run.stdout.starts_with("UNKNOWN because of network-agent (ObservationFailed), 2 more"), "{run}");
    assert!(run.stdout.contains("\n  ? daemon-sets           ObservationFailed"), "{run}");
    for arguments in [
        &["check", "--from", DUMP, "-o", "markdown"][..],
        &["post-check", "--from", DUMP, "--settle", "9s"],
        &["post-check", "--timeout", "soon"],
        &["matrix", "--sweeps", "0"],
        &["matrix", "--sweeps", "3", "--watch"],
    ] {
        let run = maint(arguments);
        assert_eq!((run.code, run.stdout.as_str()), (2, ""), "{run}");
    }
}

#[test]
fn an_unverifiable_cluster_fails_without_writes() {
    let api = Api::new();
    let run = api.maint(&["post-check", "--timeout", "0s"]);
    assert!(run.code == 3 || run.code == 4, "{run}");
    assert!(run.stderr.is_empty() && run.stdout.contains("maint only reports problems"), "{run}");
    assert!(api.writes().is_empty(), "{:?}", api.writes());
}

fn kubeconfig(server: &str) -> String {
    format!(
        "apiVersion: v1\nkind: Config\ncurrent-context: good\n\
         clusters: [{{name: here, cluster: {{server: \"{server}\"}}}}]\n\
         users: [{{name: me, user: {{token: t}}}}]\ncontexts: [{{name: good, context: {{cluster: here, user: me}}}}]\n"
    )
}

fn post_check(kubeconfig: &str, settings: &str, flags: &[&str]) -> Run {
    let (_folder, path) = folder(&[("config", kubeconfig), ("maint.toml", settings)]);
    let (file, settings) = (format!("{path}/config"), format!("{path}/maint.toml"));
    let arguments = [&["post-check"], flags, &["--kubeconfig", &file, "--config", &settings]].concat();
    maint_with(&arguments, &[("LANG", "C.UTF-8"), ("HOME", &path)]).without(&path)
}

#[test]
fn tries_every_known_api_server_and_reports_each_error() {
    // The listeners are dropped, so the ports are closed.
    let closed = || TcpListener::bind("127.0.0.1:0").expect("a port").local_addr().expect("an address").to_string();
    let (first, second) = (closed(), closed());
    let settings = format!("control_plane.api_servers = {{ worker2 = \"{second}\" }}\n");
    let server = kubeconfig(&format!("https://{first}"));
    let run = post_check(&server, &settings, &["--timeout", "0s"]);
    assert_eq!((run.code, run.stdout.as_str()), (7, ""), "{run}");
    let lines: Vec<&str> = run.stderr.lines().collect();
    let [error, remedy] = lines.as_slice() else { panic!("expected two lines: {run}") };
    assert!(error.starts_with("error: no API server responds after ") && remedy.starts_with("  hint: "), "{run}");
    for address in [&first, &second] {
        assert!(error.contains(address.as_str()), "{address}: {run}");
    }
    // It retries until the timeout and reports the wait.
    let run = post_check(&server, &settings, &["--timeout", "1s"]);
    assert_eq!(run.code, 7, "{run}");
    assert!(run.stderr.starts_with("0s waiting for an API server to respond: "), "{run}");
}

#[test]
fn waits_for_an_api_server_and_prints_the_last_result_on_interrupt() {
    let address = TcpListener::bind("127.0.0.1:0").expect("a port").local_addr().expect("an address").to_string();
    let (_folder, path) = folder(&[("config", &kubeconfig(&format!("http://{address}")))]);
    let mut waiting = Command::new(env!("CARGO_BIN_EXE_maint"))
        .args(["post-check", "--timeout", "10m", "--kubeconfig", &format!("{path}/config")])
        .env_clear()
        .envs([("LANG", "C.UTF-8"), ("HOME", path.as_str())])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the binary runs");
    let mut stderr = BufReader::new(waiting.stderr.take().expect("its stderr")).lines().map(|line| line.expect("text"));
    let first = stderr.next().expect("a line");
    assert!(first.starts_with("0s waiting for an API server to respond: "), "{first}");
    let api = Api::new();
    let output = api.with_at(&address, |_| {
        assert!(stderr.next().expect("a line").starts_with("settings: "));
        let second = stderr.next().expect("a line");
        let id = i32::try_from(waiting.id()).expect("a process id");
        nix::sys::signal::kill(nix::unistd::Pid::from_raw(id), nix::sys::signal::Signal::SIGINT).expect("Ctrl-C");
        (second, waiting.wait_with_output().expect("it ends"))
    });
    let (second, output) = output;
    assert!(second.contains(" waiting for ") && second.contains("unknown: "), "a response arrived: {second}");
    let stdout = String::from_utf8(output.stdout).expect("UTF-8");
    assert_eq!(output.status.code(), Some(130), "{stdout}");
    assert!(stdout.starts_with("UNKNOWN ") || stdout.starts_with("BLOCKED "), "{stdout}");
    assert!(api.writes().is_empty(), "{:?}", api.writes());
}

#[test]
fn permanent_errors_fail_immediately() {
    let rows = [("no URL", kubeconfig("not a url")), ("invalid YAML", "{ clusters: [".to_owned())];
    for (row, text) in rows {
        let run = post_check(&text, "", &["--timeout", "10m"]);
        assert_eq!((run.code, run.stdout.as_str()), (1, ""), "{row}: {run}");
        assert!(run.stderr.contains("\n  hint: "), "{row}: {run}");
    }
}
