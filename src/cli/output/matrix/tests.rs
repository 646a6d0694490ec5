//! The text and the verdict of `maint matrix`.

use maint_core::api::Reason;
use maint_core::facts::FailureKind;
use maint_core::text::command::plain;

use super::*;
use crate::cli::terminal::{Glyphs, Style};

fn at() -> Timestamp {
    "2026-03-01T02:00:00Z".parse().expect("a time")
}

fn server(name: &str, readiness: Readiness) -> ApiServer {
    let address = format!("10.0.0.{}:6443", name.chars().last().unwrap_or('0'));
    ApiServer { name: name.to_owned(), node: Some(name.to_owned()), address, readiness }
}

fn matrix(servers: &[&str], nodes: &[&str], faults: &[(&str, &str, PathVerdict, &str)]) -> Matrix {
    let mut paths = Vec::new();
    for server in servers {
        for node in nodes {
            let fault = faults.iter().find(|fault| fault.0 == *server && fault.1 == *node);
            let (verdict, detail) = fault.map_or((PathVerdict::Reachable, "reachable"), |fault| (fault.2, fault.3));
            paths.push(PathResult {
                server: (*server).to_owned(),
                node: (*node).to_owned(),
                diagonal: server == node,
                verdict,
                detail: detail.to_owned(),
                milliseconds: 9,
            });
        }
    }
    let owned = |names: &[&str]| names.iter().map(|&name| name.to_owned()).collect();
    Matrix {
        servers: owned(servers),
        nodes: owned(nodes),
        paths,
        around: None,
        swept_at: at(),
        probe: Probe::NodeProxy,
    }
}

fn sweeps<'a>(servers: &'a Observation<Vec<ApiServer>>, matrix: &'a Observation<Matrix>) -> Sweeps<'a> {
    let nodes = &Observation::NotQueried;
    Sweeps {
        api_servers: servers,
        matrix,
        earlier: &[],
        nodes,
        last_healthy: None,
        only: None,
        is_in_run: false,
        awaited: &[],
    }
}

fn known<T>(value: T) -> Observation<T> {
    Observation::Known { value, at: at() }
}

fn source() -> String {
    "context k3s (https://10.0.0.1:6443/)".to_owned()
}

fn report(servers: Vec<ApiServer>, matrix: Matrix) -> MatrixReport {
    MatrixReport::new(&sweeps(&known(servers), &known(matrix)), source(), at())
}

const THREE: [&str; 3] = ["n1", "n2", "n3"];

fn ready() -> Vec<ApiServer> {
    THREE.map(|name| server(name, Readiness::Ready)).to_vec()
}

#[test]
fn healthy_matrix_starts_with_the_verdict() {
    let text = text(&report(ready(), matrix(&THREE, &THREE, &[])), Style::PLAIN);
    let expected = "\
HEALTHY 9 of 9 paths reachable
3 API servers x 3 nodes, swept 2026-03-01T02:00:00Z, new connections, context k3s (https://10.0.0.1:6443/)

API server     n1        n2        n3
n1            (√)        √         √
n2             √        (√)        √
n3             √         √        (√)
√ reachable  × broken  ! kubelet unhealthy  ↓ API server down  ? unknown  · not checked  ( ) same node
";
    assert_eq!(text, expected);
}

#[test]
fn broken_path_is_listed_with_its_response() {
    let faults = [
        ("n1", "n2", PathVerdict::Unknown, "forbidden"),
        ("n1", "n3", PathVerdict::Broken, "no tunnel\u{1b}[2J from this API server"),
    ];
    let report = report(ready(), matrix(&THREE, &THREE, &faults));
    assert_eq!((report.verdict, report.verdict.exit() as u8), (MatrixVerdict::Broken, 3));
    let expected = "\
BROKEN 1 of 9 paths broken, 1 unknown
3 API servers x 3 nodes, swept 2026-03-01T02:00:00Z, new connections, context k3s (https://10.0.0.1:6443/)

API server     n1        n2        n3
n1            (ok)       ?       BROKEN
n2             ok       (ok)       ok
n3             ok        ok       (ok)
ok reachable, BROKEN, ERROR kubelet unhealthy, DOWN API server down, ? unknown, - not checked, () same node

BROKEN n1 -> n3: no tunnel\\u{1b}[2J from this API server [9 ms]
? n1 -> n2: forbidden [9 ms]

API server n1 cannot open a connection to the kubelet on n3
  all other evaluated paths work; try restarting k3s on n3 (without k3s, the kubelet) with `maint run n3 --scope service-restart -- ssh -t n3 sudo systemctl restart k3s`; maint does not fix this automatically
maint only reports problems; nothing was restarted
next: maint explain KubeletUnreachable
";
    assert_eq!(plain(&text(&report, Style { glyphs: Glyphs::Ascii, color: false })), expected);
}

#[test]
fn a_run_that_waits_for_the_path_is_not_told_to_start_another() {
    let (servers, matrix) =
        (known(ready()), known(matrix(&THREE, &THREE, &[("n1", "n3", PathVerdict::Broken, "502")])));
    let report = MatrixReport::new(&Sweeps { is_in_run: true, ..sweeps(&servers, &matrix) }, source(), at());
    let advice = &report.suspects[0].advice;
    assert!(advice.contains("ssh -t n3 sudo systemctl restart") && !advice.contains("maint run"), "{advice}");
}

#[test]
fn verdict_is_the_worst_result() {
    use PathVerdict::{Broken, ServerDown, Unhealthy, Unknown};
    let path = |verdict| matrix(&["n1"], &THREE, &[("n1", "n3", verdict, "x")]);
    let one = |readiness| vec![server("n1", readiness)];
    let healthy = || matrix(&["n1"], &THREE, &[]);
    let unsure = Readiness::Unknown { detail: "HTTP 403".to_owned() };
    let away = Readiness::Unreachable { detail: "refused".to_owned() };
    let not_ready = Readiness::NotReady { failing: vec!["etcd".to_owned()] };
    let rows = [
        ("healthy", one(Readiness::Ready), healthy(), MatrixVerdict::Healthy, "HEALTHY"),
        ("broken", one(Readiness::Ready), path(Broken), MatrixVerdict::Broken, "explain KubeletUnreachable"),
        ("unhealthy", one(Readiness::Ready), path(Unhealthy), MatrixVerdict::Broken, "explain KubeletUnhealthy"),
        (
            "server down",
            one(away),
            path(ServerDown),
            MatrixVerdict::Broken,
            "× API server n1 (10.0.0.1:6443) does not respond: refused",
        ),
        ("not ready", one(not_ready), healthy(), MatrixVerdict::Broken, "is not ready: etcd"),
        ("unknown cell", one(Readiness::Ready), path(Unknown), MatrixVerdict::Unknown, "explain KubeletPathUnknown"),
        (
            "unknown server",
            one(unsure),
            healthy(),
            MatrixVerdict::Unknown,
            "? API server n1 (10.0.0.1:6443) is in an unknown state: HTTP 403",
        ),
        (
            "nothing probed",
            one(Readiness::Ready),
            matrix(&["n1"], &[], &[]),
            MatrixVerdict::Unknown,
            "? no path was probed",
        ),
    ];
    for (row, servers, matrix, verdict, part) in rows {
        let report = report(servers, matrix);
        assert_eq!(report.verdict, verdict, "{row}");
        let text = text(&report, Style::PLAIN);
        assert!(text.contains(part), "{row}: {text}");
        if let Some((_, reason)) = plain(&text).split_once("maint explain ") {
            assert!(reason.trim().parse::<Reason>().is_ok(), "{row}: no such reason: {reason}");
        }
    }
}

#[test]
fn unreadable_input_is_unknown() {
    let failed = Observation::Failed { kind: FailureKind::Forbidden, detail: "cannot read nodes".to_owned(), at: at() };
    let matrix = Observation::Failed { kind: FailureKind::Forbidden, detail: "cannot read nodes".to_owned(), at: at() };
    let report = MatrixReport::new(&sweeps(&failed, &matrix), source(), at());
    assert_eq!((report.verdict, report.verdict.exit() as u8), (MatrixVerdict::Unknown, 4));
    assert_eq!(report.problems, ["forbidden: cannot read nodes"], "reported once");
    let text = text(&report, Style::PLAIN);
    assert!(text.starts_with("UNKNOWN 0 of 0 paths reachable\n"), "{text}");
    let report = MatrixReport::new(&sweeps(&Observation::NotQueried, &Observation::NotQueried), source(), at());
    assert_eq!(report.verdict, MatrixVerdict::Unknown);
}

#[test]
fn wide_matrix_lists_only_failed_nodes() {
    let names: Vec<String> = (0..1_000).map(|index| format!("node-{index:04}")).collect();
    let nodes: Vec<&str> = names.iter().map(String::as_str).collect();
    let faults = [("n1", "node-0007", PathVerdict::Broken, "no tunnel")];
    let text = text(&report(ready(), matrix(&THREE, &nodes, &faults)), Style::PLAIN);
    let part = "\
node          n1        n2        n3
node-0007     ×         √         √
999 other nodes not shown
";
    assert!(text.contains(part), "{text}");
    assert!(text.starts_with("BROKEN 1 of 3000 paths broken\n"), "{text}");
}

#[test]
fn the_json_has_kind_and_names() {
    let report = report(ready(), matrix(&["n1"], &["n1"], &[]));
    let json = serde_json::to_value(&report).expect("JSON");
    assert_eq!((json["apiVersion"].as_str(), json["kind"].as_str()), (Some("maint.dev/v1"), Some("MatrixReport")));
    assert_eq!(json["verdict"], "whole");
    assert_eq!(json["cells"][0]["verdict"], "green");
    assert_eq!(json["apiServers"][0]["readiness"]["state"], "ready");
    assert_eq!(json["counts"]["serverDown"], 0);
}

#[test]
fn every_sweep_counts() {
    let faults = [("n1", "n3", PathVerdict::Broken, "code 502: 502 Bad Gateway")];
    let (healthy, cut) = (|| matrix(&THREE, &THREE, &[]), || matrix(&THREE, &THREE, &faults));
    let rows = [
        ("all healthy", vec![healthy(), healthy()], healthy(), MatrixVerdict::Healthy, Shape::Healthy, false),
        ("it broke", vec![healthy(), healthy()], cut(), MatrixVerdict::Broken, Shape::Pair, false),
        ("it recovered", vec![cut(), healthy()], healthy(), MatrixVerdict::Broken, Shape::Healed, false),
        ("flapping", vec![healthy(), cut()], healthy(), MatrixVerdict::Broken, Shape::Flapping, true),
        ("flapping, broken now", vec![cut(), healthy()], cut(), MatrixVerdict::Broken, Shape::Pair, true),
    ];
    for (row, earlier, last, verdict, shape, flapping) in rows {
        let (servers, last) = (known(ready()), known(last));
        let report = MatrixReport::new(&Sweeps { earlier: &earlier, ..sweeps(&servers, &last) }, source(), at());
        assert_eq!((report.verdict, report.shape, report.sweeps), (verdict, shape, 3), "{row}: {report:?}");
        assert_eq!(report.suspects.iter().any(|suspect| suspect.flapping), flapping, "{row}");
        let text = text(&report, Style::PLAIN);
        assert!(text.contains(", 3 sweeps, new connections, "), "{row}: {text}");
        assert_eq!(
            text.contains("maint explain KubeletUnreachable"),
            verdict == MatrixVerdict::Broken,
            "{row}: {text}"
        );
    }
}

#[test]
fn inconclusive_earlier_sweep_counts() {
    let healthy = || report(ready(), matrix(&THREE, &THREE, &[]));
    let unknown = report(ready(), matrix(&THREE, &THREE, &[("n1", "n3", PathVerdict::Unknown, "throttled")]));
    let unread = Observation::Failed { kind: FailureKind::Timeout, detail: "no response".to_owned(), at: at() };
    let unread = MatrixReport::new(&sweeps(&known(ready()), &unread), source(), at());
    let mut servers = ready();
    servers[1].readiness = Readiness::NotReady { failing: vec!["etcd".to_owned()] };
    let not_ready = report(servers, matrix(&THREE, &THREE, &[]));
    let rows = [
        ("healthy", vec![EarlierSweep::from(&healthy())], MatrixVerdict::Healthy, ""),
        ("none", vec![], MatrixVerdict::Healthy, ""),
        (
            "unknown",
            vec![EarlierSweep::from(&unknown)],
            MatrixVerdict::Unknown,
            "unknown: 1 of 9 paths could not be evaluated",
        ),
        ("not swept", vec![EarlierSweep::from(&unread)], MatrixVerdict::Unknown, "unknown: timeout: no response"),
        (
            "a server was not ready, and broken wins",
            vec![EarlierSweep::from(&unknown), EarlierSweep::from(&not_ready), EarlierSweep::from(&healthy())],
            MatrixVerdict::Broken,
            "broken: API server n2 was not ready",
        ),
    ];
    for (row, past, verdict, part) in rows {
        let report = healthy().with_earlier_sweeps(&past);
        assert_eq!(report.verdict, verdict, "{row}");
        let text = text(&report, Style::PLAIN);
        assert_eq!(text.contains("? an earlier sweep was "), verdict != MatrixVerdict::Healthy, "{row}: {text}");
        assert!(text.contains(part), "{row}: {text}");
    }
}

#[test]
fn node_filter_selects_its_row_and_column() {
    let rows = [
        ("its own path", "n3", ("n1", "n3"), MatrixVerdict::Broken),
        ("its own server", "n1", ("n1", "n3"), MatrixVerdict::Broken),
        ("another path", "n2", ("n1", "n3"), MatrixVerdict::Healthy),
    ];
    for (row, node, (server, to), verdict) in rows {
        let faults = [(server, to, PathVerdict::Broken, "x")];
        let (servers, matrix) = (known(ready()), known(matrix(&THREE, &THREE, &faults)));
        let input = Sweeps { only: Some(node), ..sweeps(&servers, &matrix) };
        let report = MatrixReport::new(&input, source(), at());
        assert_eq!(
            (report.verdict, report.paths.len(), report.counts.not_queried),
            (verdict, 5, 0),
            "{row}: {report:?}"
        );
        assert!(text(&report, Style::PLAIN).contains(&format!("only paths of {node}, ")), "{row}");
    }
}

#[test]
fn last_passed_sweep_and_shape_are_reported() {
    let faults = THREE.map(|server| (server, "n3", PathVerdict::Broken, "code 502"));
    let (servers, matrix) = (known(ready()), known(matrix(&THREE, &THREE, &faults)));
    let reachable = HealthyMatrix {
        at: "2026-02-28T23:00:00Z".parse().expect("a time"),
        servers: 3,
        nodes: 3,
        line: "9/9".to_owned(),
    };
    let input = Sweeps { last_healthy: Some(&reachable), ..sweeps(&servers, &matrix) };
    let report = MatrixReport::new(&input, source(), at());
    let text = text(&report, Style::PLAIN);
    assert!(text.contains("\nthe service last recorded all paths reachable at 2026-02-28T23:00:00Z (9/9); it does so every 10m at most\n"), "{text}");
    let json = serde_json::to_value(&report).expect("JSON");
    assert_eq!((json["shape"].as_str(), json["suspects"][0]["shape"].as_str()), (Some("column"), Some("column")));
    assert_eq!(json["suspects"][0]["pairs"][2], serde_json::json!({"server": "n3", "node": "n3"}));
    assert_eq!(
        (json["suspects"][0]["reason"].as_str(), json["sweeps"].as_u64()),
        (Some("KubeletUnreachable"), Some(1))
    );
}

#[test]
fn changes_between_two_sweeps() {
    let faults = [("n1", "n3", PathVerdict::Broken, "cut")];
    let healthy = report(ready(), matrix(&THREE, &THREE, &[]));
    let mut servers = ready();
    servers[1].readiness = Readiness::Unreachable { detail: "refused".to_owned() };
    let broken = report(servers, matrix(&THREE, &THREE, &faults));
    assert_eq!(
        changes(&healthy, &broken),
        ["n1 -> n3 was green, is now broken: cut", "API server n2 was ready, is now unreachable"]
    );
    assert!(changes(&healthy, &healthy).is_empty());
}

#[test]
fn caveats_are_printed() {
    let outside = |name| ApiServer { node: None, ..server(name, Readiness::Ready) };
    let rows = [
        (vec![server("n1", Readiness::Ready)], Probe::NodeProxy, None),
        (vec![server("n1", Readiness::Ready)], Probe::PodLog, Some("the pod-log probe is weak")),
        (vec![outside("n1")], Probe::NodeProxy, Some("the control plane has a single address, 10.0.0.1")),
        (vec![outside("n1"), outside("n2")], Probe::NodeProxy, Some("no control plane address belongs to a node")),
    ];
    for (servers, probe, printed) in rows {
        let text = text(&report(servers, Matrix { probe, ..matrix(&["n1"], &["w1"], &[]) }), Style::PLAIN);
        assert_eq!(
            text.lines().find_map(|line| line.strip_prefix("note: ")?.split([':', ';']).next()),
            printed,
            "{text}"
        );
    }
}

#[test]
fn watch_reports_flapping_with_the_last_verdict() {
    let healthy = matrix(&["n1"], &["n2"], &[]);
    let cut = matrix(&["n1"], &["n2"], &[("n1", "n2", PathVerdict::Broken, "cut")]);
    let (servers, last) = (known(vec![server("n1", Readiness::Ready)]), known(healthy.clone()));
    let after = |earlier: &[Matrix]| MatrixReport::new(&Sweeps { earlier, ..sweeps(&servers, &last) }, source(), at());
    for (earlier, flaps) in [(vec![cut.clone()], false), (vec![healthy, cut], true)] {
        let report = after(&[]).with_flapping_of(after(&earlier));
        let printed = text(&report, Style::PLAIN)
            .contains("flapping paths (API server to node), reachable in the last sweep: n1 to n2");
        assert_eq!((report.verdict, printed), (MatrixVerdict::Healthy, flaps));
    }
}

#[test]
fn the_headline_names_a_server_that_is_not_ready_while_its_paths_work() {
    let mut servers = ready();
    servers[1].readiness = Readiness::NotReady { failing: vec!["etcd".to_owned()] };
    let text = text(&report(servers, matrix(&THREE, &THREE, &[])), Style::PLAIN);
    assert!(text.starts_with("BROKEN 9 of 9 paths reachable, 1 API server not ready\n"), "{text}");
}
