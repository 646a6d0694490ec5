//! End-to-end tests of custom gates, from the configuration file to the result, on a dump and on a cluster.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;

use serde_json::{Value, json};

use crate::support::{DUMP, Run, assert_run, copied_dump, folder, maint, root};
use crate::tidy::read_text;

/// The examples from the documentation, as one configuration file.
fn examples() -> String {
    let page = read_text(&root().join("runbooks/operations/custom-gates.md"));
    page.split("```toml\n").skip(1).filter_map(|block| block.split("```").next()).collect()
}

fn with(settings: &str, args: &[&str]) -> Run {
    let (_folder, path) = folder(&[("maint.toml", settings)]);
    maint(&[args, &["--config", &format!("{path}/maint.toml")]].concat()).without(&path)
}

/// The reasons that the custom gates give for one node of a report.
fn reasons(run: &Run, node: usize) -> Vec<String> {
    let report: Value = serde_json::from_str(&run.stdout).unwrap_or_else(|_| panic!("{run}"));
    let findings = report["nodes"][node]["findings"].as_array().expect("findings").iter();
    let custom = findings.filter(|finding| finding["id"].as_str().is_some_and(|id| id.starts_with("custom-")));
    custom.map(|finding| finding["reason"].as_str().expect("a reason").to_owned()).collect()
}

#[test]
fn evaluates_the_examples_on_a_dump() {
    let (_folder, dump) = copied_dump();
    let from = dump.display().to_string();
    let list = |items: Value| json!({"apiVersion": "ceph.rook.io/v1", "kind": "CephClusterList", "items": items});
    let ceph =
        |status: Value| list(json!([{"metadata": {"name": "main", "namespace": "rook-ceph"}, "status": status}]));
    let rows = [
        (ceph(json!({"ceph": {"health": "HEALTH_OK"}})), 0, "Passed"),
        (ceph(json!({})), 4, "CustomGateFieldAbsent"),
        (list(json!([])), 4, "CustomGateSelectorEmpty"),
        (json!({"apiVersion": "v1", "kind": "List", "items": []}), 4, "ObservationFailed"),
        (ceph(json!({"ceph": {"health": "HEALTH_WARN"}})), 3, "CustomGateFalse"),
    ];
    for (document, code, reason) in rows {
        std::fs::write(dump.join("cephclusters.ceph.rook.io.json"), document.to_string()).expect("written");
        let run = with(&examples(), &["check", "worker2", "--from", &from, "-o", "json"]);
        assert_eq!(reasons(&run, 0), [reason, "Passed", "NotAsked", "NotAsked"], "{run}");
        assert_eq!(run.code, code, "{run}");
    }
    for args in [&["check"][..], &["plan", "worker2"], &["post-check"]] {
        let run = with(&examples(), &[args, &["--from", &from]].concat());
        assert!(run.code == 3 && run.stdout.contains("; runbook: Run `ceph status` in the toolbox"), "{run}");
    }
    let run = with(&examples(), &["check", "worker2", "--from", DUMP]);
    assert!(run.code == 4 && run.stdout.contains("the kind does not exist in this cluster"), "{run}");
}

#[test]
fn a_file_is_checked_and_explained() {
    let valid = with(&examples(), &["config", "check"]);
    assert_eq!((valid.code, valid.stderr.as_str()), (0, ""), "{valid}");
    let at_verify = examples().replace("\"settle\"", "\"verify\"");
    let warned = with(&at_verify, &["config", "check"]);
    assert!(warned.code == 0 && warned.stderr.starts_with("warning: gate custom-ceph may depend on"), "{warned}");
    assert_run!("custom_explain", with(&at_verify, &["explain", "custom-ceph"]));
    assert!(with(&examples(), &["explain"]).stdout.contains("\ncustom-ups (warn)\n"));
    assert_eq!(maint(&["explain", "custom-ceph"]).code, 2);
    let invalid = examples().replace("object.status", "status").replace("timeout_seconds = 2", "timeout_seconds = 0");
    assert_run!("custom_errors", with(&invalid, &["config", "check"]));
}

/// Responds by path as a Prometheus, a healthy server or a faulty one.
fn serve(listener: TcpListener) {
    let mut silent = Vec::new();
    for mut stream in listener.incoming().flatten() {
        let head: Vec<String> =
            BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
        let (status, body) = match head.first().and_then(|line| line.split(' ').nth(1)) {
            Some("/api/v1/query?query=up%7Ba%3D%22%26n1%22%7D") => {
                (200, json!({"status": "success", "data": {"resultType": "scalar", "result": [0, "1"]}}).to_string())
            }
            Some("/n1") => (200, String::new()),
            Some("/huge") => (200, "x".repeat(5 << 20)),
            Some("/silent") => {
                silent.push(stream);
                continue;
            }
            _ => (302, String::new()),
        };
        // The client disconnects from an oversized response.
        let _ = write!(stream, "HTTP/1.0 {status} X\r\nlocation: /n1\r\n\r\n{body}");
    }
}

/// Evaluates all three kinds of custom gates against the demo cluster and a local server.
#[expect(
    clippy::disallowed_methods,
    reason = "a server beside the program under test; it ends with the test's process"
)]
pub fn assert_evaluated_live(kubeconfig: &str, config: &str) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    std::thread::spawn(move || serve(listener));
    let nodes = "api_version = 'v1', kind = 'Node', resource = 'nodes', name = '$node'";
    let things = "api_version = 'a.example/v1', kind = 'Thing', resource = 'things', allow_empty = true";
    let (no, failed, empty) = ("CustomGateFalse", "ObservationFailed", "CustomGateSelectorEmpty");
    // A gate and its expected reasons for n1 and n2.
    let rows = [
        (format!("cel = {{ {nodes}, expression = 'object.metadata.name == \"n1\"' }}"), ["Passed", no]),
        (format!("cel = {{ {things}, expression = 'true' }}"), [empty, empty]),
        (format!("promql = {{ url = '{url}', query = 'up{{a=\"&$node\"}}' }}"), ["Passed", failed]),
        (format!("http.url = '{url}/$node'"), ["Passed", no]),
        (format!("http.url = '{url}/huge'"), [failed, failed]),
        (format!("http.url = '{url}/silent'\ntimeout_seconds = 1"), [failed, failed]),
    ];
    let mut settings = read_text(config.as_ref());
    for (index, (gate, _)) in rows.iter().enumerate() {
        settings.push_str(&format!("\n[[custom]]\nid = 'custom-{index}'\n{gate}\n"));
    }
    let run = with(&settings, &["check", "-o", "json", "--kubeconfig", kubeconfig]);
    for node in [0, 1] {
        assert_eq!(reasons(&run, node), rows.each_ref().map(|(_, expected)| expected[node]), "{run}");
    }
}
