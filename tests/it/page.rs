//! The status page of the demo, and of a replica that joins the demo's cluster.

use std::io::{BufRead as _, BufReader, Lines, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use serde_json::Value;

use crate::support::{Run, maint};

/// A child process that is killed on drop.
pub struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A served demo whose scenario has finished.
pub struct Demo {
    /// The address of its page.
    pub page: String,
    pub kubeconfig: String,
    _process: Process,
    _output: Lines<BufReader<ChildStdout>>,
    _folder: tempfile::TempDir,
}

impl Demo {
    pub fn start(scenario: &str) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let mut command = Command::new(env!("CARGO_BIN_EXE_maint"));
        command.args(["demo", "--serve", "--speed", "100000", "--scenario", scenario]).env("TMPDIR", folder.path());
        let mut process = Process(command.stdout(Stdio::piped()).spawn().expect("the demo runs"));
        let mut output = BufReader::new(process.0.stdout.take().expect("its output")).lines();
        let mut after = |start: &str| {
            let found = output.find_map(|line| Some(line.ok()?.split_once(start)?.1.to_owned()));
            found.expect(start).split(' ').next().unwrap_or_default().trim_end_matches('/').to_owned()
        };
        let (page, kubeconfig) = (after("Status page: http://"), after("KUBECONFIG="));
        after("Press Ctrl-C");
        Self { page, kubeconfig, _process: process, _output: output, _folder: folder }
    }

    pub fn maint(&self, arguments: &[&str]) -> Run {
        maint(&[arguments, &["--kubeconfig", &self.kubeconfig]].concat())
    }

    /// Starts a replica. Returns it and the addresses that it has logged once it listens for kured.
    fn replica(&self, arguments: &[&str]) -> (Process, Vec<String>) {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", r#"ulimit -Sn 256 && exec "$0" "$@""#, env!("CARGO_BIN_EXE_maint")]);
        command.args(["serve", "-v", "--listen", "127.0.0.1:0", "--kubeconfig", &self.kubeconfig]).args(arguments);
        let mut process = Process(command.env_clear().stderr(Stdio::piped()).spawn().expect("it runs"));
        let mut addresses = Vec::new();
        for line in BufReader::new(process.0.stderr.as_mut().expect("its log")).lines() {
            let line = line.expect("text");
            let event: Value = serde_json::from_str(&line).expect(&line);
            let fields = event.get("fields").unwrap_or(&event);
            addresses.extend(fields["address"].as_str().filter(|_| event["level"] == "INFO").map(str::to_owned));
            if fields["message"] == "listening" {
                break;
            }
        }
        let limits = std::fs::read_to_string(format!("/proc/{}/limits", process.0.id())).expect("its limits");
        let files: Vec<_> = limits.split("Max open files").nth(1).expect("a limit").split_whitespace().collect();
        assert_eq!(files[0], files[1], "a replica raises its soft limit on open files");
        (process, addresses)
    }
}

/// Sends a request. Returns the head and the body of the response, which are empty if the connection was closed.
pub fn request(address: &str, line: &str, host: &str) -> (String, String) {
    let mut stream = TcpStream::connect(address).expect("a connection");
    stream.set_read_timeout(Some(Duration::from_secs(120))).expect("a timeout");
    let mut response = String::new();
    let _ = stream.write_all(format!("{line} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n").as_bytes());
    let _ = stream.read_to_string(&mut response);
    let (head, body) = response.split_once("\r\n\r\n").unwrap_or_default();
    (head.to_owned(), body.to_owned())
}

pub fn assert_explains_the_last_replica_once(demo: &Demo) {
    let (_, html) = request(&demo.page, "GET /", "localhost");
    for part in ["its only healthy replica is", "maint explain LonghornLastReplicaOnTarget"] {
        assert_eq!(html.matches(part).count(), 1, "{part}: {html}");
    }
}

#[test]
#[ignore = "long"]
fn shows_a_night_and_serves_the_json_of_the_command_line() {
    let demo = Demo::start("stuck-pod");
    let (head, html) = request(&demo.page, "GET /", "localhost");
    assert!(head.contains("200 OK") && head.contains("content-security-policy: default-src 'none'; "), "{head}");
    let document = |path: &str| -> Value {
        let (head, body) = request(&demo.page, &format!("GET /api/v1/{path}"), "localhost");
        assert!(head.contains("200 OK"), "{path}: {head} {body}");
        serde_json::from_str(&body).expect("JSON")
    };
    let status = document("status");
    let command = status["health"]["problems"][0]["next"]["command"].as_str().expect("a command");
    for part in
        ["class=\"verdict block\"", command, "Failed (DrainDeadline)", "<rect class=\"Draining\"", "9 of 9 paths"]
    {
        assert!(html.contains(part), "{part}: {html}");
    }
    assert_eq!(document("check")["notAsked"][0]["source"], "matrix", "the page never sweeps");

    let history = document("history");
    let run = history["items"][0]["name"].as_str().expect("a run");
    for arguments in [&["status"][..], &["history"], &["windows"], &["report"], &["check"], &["show", run]] {
        let printed = demo.maint(&[arguments, &["-o", "json"]].concat());
        let printed: Value = serde_json::from_str(&printed.stdout).unwrap_or_else(|_| panic!("{printed}"));
        let keys = |document: &Value| -> Vec<String> {
            document.as_object().expect("an object").keys().filter(|key| *key != "settingsSource").cloned().collect()
        };
        let served = document(&arguments.join("/"));
        assert_eq!((&served["kind"], keys(&served)), (&printed["kind"], keys(&printed)));
    }
    for (line, host, code) in
        [("POST /", "localhost", "405"), ("GET /api/v1/show/none", "localhost", "404"), ("GET /", "rebind.test", "421")]
    {
        let (head, body) = request(&demo.page, line, host);
        assert!(head.contains(code) && head.contains("nosniff") && !body.contains("n1"), "{line}: {head} {body}");
    }
    a_busy_page_does_not_affect_kured(&demo);
    only_a_named_address_is_required(&demo);
}

fn a_busy_page_does_not_affect_kured(demo: &Demo) {
    let (_replica, addresses) = demo.replica(&["--page-listen", "127.0.0.1:0"]);
    let [page, kured] = addresses.as_slice() else { panic!("{addresses:?}") };
    assert!(request(page, "GET /", "localhost").1.contains("n1"));
    assert!(request(kured, "GET /api/v1/status", "localhost").0.contains("404"), "kured's port has no page");
    let _idle: Vec<TcpStream> = (0..100).map(|_| TcpStream::connect(page).expect("a connection")).collect();
    assert_eq!(request(page, "GET /", "localhost").0, "", "further connections are closed");
    let (head, body) = request(kured, "GET /kured/n1/api/v1/query?query=ALERTS", "localhost");
    assert!(head.contains("200 OK") && body.contains("maint:"), "{head} {body}");
}

fn only_a_named_address_is_required(demo: &Demo) {
    // If this fails, the demo or another process has the default address.
    let _default = TcpListener::bind("127.0.0.1:8081");
    for arguments in [&[][..], &["--page-listen", "off"]] {
        let (_replica, addresses) = demo.replica(arguments);
        let kured = addresses.last().expect("the service runs");
        assert!(request(kured, "GET /status", "localhost").0.contains("200 OK"));
        assert!(arguments.is_empty() || addresses.len() == 1, "{addresses:?}");
    }
    let run = demo.maint(&["serve", "--listen", "127.0.0.1:0", "--page-listen", &demo.page]);
    assert!(run.code == 1 && run.stderr.contains("(--page-listen)"), "{run}");
}
