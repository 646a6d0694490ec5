//! Tests `maint demo`: its narrated output and the cluster that it serves.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use crate::support::{Run, folder, maint, maint_with, root};
use crate::tidy::{assert_or_bless, read_text};

/// Runs the demo at maximum speed.
const FAST: &[&str] = &["demo", "--speed", "100000"];

#[test]
fn the_readme_shows_the_story() {
    let run = maint(FAST);
    assert_eq!((run.code, run.stderr.as_str()), (0, ""), "{run}");
    // No line wraps, so a terminal shows the same.
    assert!(run.stdout.lines().count() <= 25 && run.stdout.lines().all(|line| line.len() <= 80), "{run}");
    for part in ["for kernel 6.12.4", "wait", "kernel 6.12.0 -> 6.12.4", "n1, n2 and n3 are rebooted"] {
        assert!(run.stdout.contains(part), "{part}: {run}");
    }
    assert!(!run.stdout.contains("  you "), "nobody is woken: {run}");
    let path = root().join("README.md");
    assert_or_bless(&path, &crate::docs::fill(&read_text(&path), "demo", &format!("```\n{}```\n", run.stdout)));
}

#[test]
#[ignore = "long"]
fn the_story_of_a_broken_path_has_the_hold_and_its_notification() {
    let run = maint(&[FAST, &["--scenario", "broken-path"]].concat());
    assert_eq!((run.code, run.stderr.as_str()), (0, ""), "{run}");
    assert!(run.stdout.lines().count() <= 25 && run.stdout.lines().all(|line| line.len() <= 80), "{run}");
    for part in ["for kernel 6.12.4", "wait", "HELD", "notification", "kernel 6.12.0 -> 6.12.4", "n2 waits"] {
        assert!(run.stdout.contains(part), "{part}: {run}");
    }
}

#[test]
#[ignore = "long"]
fn prints_the_full_timeline() {
    let run = maint(&[FAST, &["--scenario", "broken-path", "-v"]].concat());
    assert_eq!((run.code, run.stderr.as_str()), (0, ""), "{run}");
    let mut rest = run.stdout.as_str();
    for part in [
        "broken-path: a volume rebuilds",
        "simulated time is ",
        "02:02:20  maint n1  Pending: waiting for longhorn-volumes",
        "The rebuild is complete",
        "Draining: cordoned; evicting pods",
        "kured n1  Triggering reboot for node n1",
        "maint n1  Held: API server n2 has no session to n1's agent",
        "message   n1 rebooted, but API server n2 cannot reach it",
        "maint explain KubeletUnreachable",
        "restarts k3s on n1",
        "maint n1  Uncordoning: verified; working paths from API servers to kubelets: 9/9",
        "maint n1  Succeeded: kernel",
        "kured n3  Triggering reboot for node n3",
        "maint n3  Succeeded: kernel",
        "window report: n1, n3 verified; n2 waiting",
    ] {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("no `{part}` in its place: {run}")).1;
    }
    assert!(!run.stdout.contains('\u{1b}'), "no color without a terminal");
}

#[test]
#[ignore = "long"]
fn json_contains_the_result() {
    let run = maint(&[FAST, &["--scenario", "observe", "-o", "json"]].concat());
    assert_eq!(run.code, 0, "{run}");
    let document: serde_json::Value = serde_json::from_str(&run.stdout).expect("one document");
    assert_eq!(document["kind"], "Demo");
    assert_eq!(document["endedAsItShould"], true);
    assert_eq!(document["report"]["status"]["verdict"], "observed");
    let timeline = run.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(timeline.contains("would have started"), "the timeline goes to stderr: {run}");
}

#[test]
fn an_unknown_scenario_lists_the_known_ones() {
    let run = maint(&["demo", "--scenario", "nigth"]);
    assert_eq!(run.code, 2, "{run}");
    let help = maint(&["demo", "--help"]).stdout;
    for name in
        ["night", "smooth", "rebuild-all-night", "last-copy", "stuck-pod", "no-return", "leader-dies", "observe"]
    {
        assert!(run.stderr.contains(name) && help.contains(&format!("\n  {name} ")), "{name}: {run}\n{help}");
    }
}

/// A watch prints its first sweep, stays silent while nothing changes, and exits with the last sweep's code.
fn watches_until_ctrl_c(kubeconfig: &str) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_maint"));
    command.env_clear().args(["matrix", "--watch", "--every", "1s", "-o", "json", "--kubeconfig", kubeconfig]);
    let mut watching = Served(command.stdout(Stdio::piped()).spawn().expect("it runs"));
    let mut lines = BufReader::new(watching.0.stdout.take().expect("its output")).lines();
    let line = lines.next().expect("a line").expect("text");
    let document: serde_json::Value = serde_json::from_str(&line).expect("one document a line");
    assert_eq!((&document["kind"], &document["shape"]), (&"MatrixReport".into(), &"whole".into()));
    let id = i32::try_from(watching.0.id()).expect("a process id");
    nix::sys::signal::kill(nix::unistd::Pid::from_raw(id), nix::sys::signal::Signal::SIGINT).expect("Ctrl-C");
    assert_eq!(watching.0.wait().expect("it ends").code(), Some(0));
    assert_eq!(lines.count(), 0, "nothing changed");
}

/// If the kubeconfig's server is down, a post-check uses another configured one.
fn fails_over_to_another_api_server(kubeconfig: &str, config: &str, matrix: &Run) {
    let matrix: serde_json::Value = serde_json::from_str(&matrix.stdout).expect("one document");
    let address = matrix["apiServers"][1]["address"].as_str().expect("an address");
    let mut settings: toml::Table = std::fs::read_to_string(config).expect("its settings").parse().expect("TOML");
    let plane = settings.entry("control_plane").or_insert_with(|| toml::Table::new().into());
    plane["api_servers"] = toml::Table::from_iter([("n2".to_owned(), address.into())]).into();
    let text = std::fs::read_to_string(kubeconfig).expect("a kubeconfig");
    let server = text.lines().find(|line| line.contains("server: https://")).expect("its server");
    let closed = std::net::TcpListener::bind("127.0.0.1:0").expect("a port").local_addr().expect("an address");
    let indent: String = server.chars().take_while(|letter| *letter == ' ' || *letter == '-').collect();
    let gone = format!("{indent}server: https://{closed}");
    let (_folder, path) =
        folder(&[("kubeconfig", &text.replace(server, &gone)), ("maint.toml", &settings.to_string())]);
    let (kubeconfig, config) = (format!("{path}/kubeconfig"), format!("{path}/maint.toml"));
    let args = ["post-check", "--timeout", "0s", "--kubeconfig", &kubeconfig, "--config", &config];
    let run = maint_with(&args, &[("LANG", "C.UTF-8")]);
    assert_eq!(run.code, 0, "{run}");
    assert!(
        run.stdout.contains(&format!("(API server {address}, because https://{closed}/ does not respond)")),
        "{run}"
    );
}

fn a_shutdown_outlasts_its_terminal(kubeconfig: &str) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_maint"));
    command.env_clear().args(["shutdown", "--yes", "--deadline", "5m", "--kubeconfig", kubeconfig]);
    let mut stopping = Served(command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it runs"));
    drop(stopping.0.stdout.take());
    let progress = BufReader::new(stopping.0.stderr.take().expect("its progress"));
    assert!(progress.lines().any(|line| line.expect("text").contains("keeping new pods from being scheduled")));

    let id = i32::try_from(stopping.0.id()).expect("a process id");
    nix::sys::signal::kill(nix::unistd::Pid::from_raw(id), nix::sys::signal::Signal::SIGHUP).expect("a hangup");
    assert_eq!(stopping.0.wait().expect("it ends").code(), Some(0));

    let status = maint(&["status", "--kubeconfig", kubeconfig]);
    assert!(status.stdout.contains("SHUT DOWN by"), "{status}");
}

fn stops_and_starts_its_applications(run_maint: impl Fn(&[&str]) -> Run) {
    let stopped = run_maint(&["shutdown", "--yes", "--deadline", "5m"]);
    for part in ["STOPPED: the nodes can be switched off", "the service lets the applications start"] {
        assert!(stopped.code == 0 && stopped.stdout.contains(part), "{stopped}");
    }

    let doctor = run_maint(&["doctor"]);
    assert!(doctor.stdout.contains("SHUT DOWN"), "{doctor}");
    assert!(!doctor.stdout.contains("still lists engine") && !doctor.stdout.contains("no receiver"), "{doctor}");

    let rows: [(&[&str], &str); 2] =
        [(&["start"], "the shutdown has ended"), (&["post-check", "--settle", "1s", "--timeout", "2m"], "CLEAR ")];
    for (args, part) in rows {
        let run = run_maint(args);
        assert!(run.code == 0 && run.stdout.contains(part), "{run}");
    }
}

/// A child process that is killed on drop.
pub struct Served(pub Child);

impl Drop for Served {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Serves a scenario until its end. Returns the process and the paths of its kubeconfig and its configuration.
pub fn serve(scenario: &str) -> (Served, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_maint"));
    command.args([FAST, &["--scenario", scenario, "--serve"]].concat()).current_dir(root());
    let mut served = Served(command.stdout(Stdio::piped()).spawn().expect("the demo runs"));
    let mut lines =
        BufReader::new(served.0.stdout.as_mut().expect("its output")).lines().map(|line| line.expect("text"));
    let export = lines.find(|line| line.contains("export KUBECONFIG=")).expect("it says where the kubeconfig is");
    let of = |name: &str| {
        let (_, rest) = export.split_once(name).expect("a path");
        rest.split(' ').next().unwrap_or_default().to_owned()
    };
    let (kubeconfig, config) = (of("KUBECONFIG="), of("MAINT_CONFIG="));
    lines.find(|line| line.contains("Press Ctrl-C to stop")).expect("it keeps serving after the scenario");
    drop(lines);
    (served, kubeconfig, config)
}

/// Only Linux has more than one loopback address by default.
#[cfg_attr(target_os = "linux", test)]
#[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "not a test here"))]
#[cfg_attr(target_os = "linux", ignore = "long")]
fn subcommands_work_on_the_served_cluster() {
    let (mut served, kubeconfig, config) = serve("smooth");
    let environment = [("LANG", "C.UTF-8"), ("MAINT_CONFIG", config.as_str())];
    let run_maint =
        |args: &[&str]| -> Run { maint_with(&[args, &["--kubeconfig", &kubeconfig]].concat(), &environment) };
    let rows: &[(&[&str], i32, &str)] = &[
        (&["status"], 0, "n3    no  "),
        (&["matrix"], 0, "HEALTHY 9 of 9"),
        (&["matrix", "--sweeps", "2", "--every", "1s"], 0, ", 2 sweeps, new connections, "),
        (&["matrix", "--node", "n2"], 0, "HEALTHY 5 of 5 paths reachable\n3 API servers x 3 nodes"),
        (&["matrix", "--node", "n22"], 2, "unknown node `n22`, did you mean `n2`?"),
        (&["post-check", "--settle", "1s", "--timeout", "1m"], 0, "CLEAR "),
        (&["check", "n2"], 3, "n2 WOULD WAIT for a window"),
        (&["doctor"], 0, "READY"),
        (&["history"], 0, "Succeeded"),
        (&["report"], 0, "3 nodes maintained and verified"),
        (&["lock", "show"], 0, "FREE"),
        (&["hold", "n1", "--reason", "mine"], 0, "n1"),
        (&["release", "n1"], 0, "n1"),
        (&["halt", "--reason", "wait"], 0, ""),
        (&["unhalt"], 0, ""),
    ];
    for (args, code, part) in rows {
        let run = run_maint(args);
        assert!(run.code == *code && format!("{}{}", run.stdout, run.stderr).contains(part), "{run}");
    }
    let status: serde_json::Value = serde_json::from_str(&run_maint(&["status", "-o", "json"]).stdout).expect("JSON");
    assert_eq!(status["health"]["problems"], serde_json::json!([]));

    crate::installation::assert_works_with_only_a_kubeconfig(&kubeconfig);
    crate::snapshot::assert_same_verdicts(&kubeconfig, "Passed");
    watches_until_ctrl_c(&kubeconfig);
    crate::custom::assert_evaluated_live(&kubeconfig, &config);
    fails_over_to_another_api_server(&kubeconfig, &config, &run_maint(&["matrix", "-o", "json"]));
    crate::reboot::assert_requests_are_queued(&kubeconfig);
    let plan = run_maint(&["shutdown", "--dry-run"]);
    assert!(plan.code == 0 && plan.stdout.contains("applications: default ("), "{plan}");
    a_shutdown_outlasts_its_terminal(&kubeconfig);
    stops_and_starts_its_applications(run_maint);
    let id = i32::try_from(served.0.id()).expect("a process id");
    nix::sys::signal::kill(nix::unistd::Pid::from_raw(id), nix::sys::signal::Signal::SIGINT).expect("Ctrl-C");
    assert!(served.0.wait().expect("it ends").success(), "the scenario ended as expected");
    assert!(!std::path::Path::new(&kubeconfig).exists(), "its files are removed");
}
