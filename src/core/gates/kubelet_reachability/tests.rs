//! Tests for gate `kubelet-reachability`.

mod caveats;
mod workers;

use serde_json::{Value, json};

use super::GATE;
use crate::api::{Evidence, Finding, GateId, Moment, Reason, Status};
use crate::facts::{FailureKind, Observation};
use crate::gates::RunContext;
use crate::gates::testing::{Case, NODES, good, node, now};
use crate::matrix::{ApiServer, Cell, CellVerdict, Matrix, Probe, Readiness};

const SERVERS: [&str; 3] = NODES;

/// The error that kube-apiserver 1.34 returns for a missing tunnel.
const NO_TUNNEL: &str =
    "error dialing backend: proxy error from 127.0.0.1:6443 while dialing 10.0.0.3:10250, code 502: 502 Bad Gateway";

fn api_server(name: &str) -> ApiServer {
    ApiServer {
        name: name.to_owned(),
        node: Some(name.to_owned()),
        address: format!("{name}:6443"),
        readiness: Readiness::Ready,
    }
}

/// Builds a matrix with one row per server and one column per node: `.` reachable, `x` broken, `u` unhealthy, `d`
/// server down, `?` unknown, and a space for a path that was not probed.
fn matrix(case: &mut Case, nodes: &[&str], rows: &[&str]) {
    let mut cells = Vec::new();
    for (server, row) in SERVERS.into_iter().zip(rows) {
        for (node, sign) in nodes.iter().zip(row.chars()) {
            let (verdict, detail) = match sign {
                '.' => (CellVerdict::Green, "404 by the kubelet, healthz ok"),
                'x' => (CellVerdict::Broken, NO_TUNNEL),
                'u' => (CellVerdict::Unhealthy, "500 [-]syncloop failed"),
                'd' => (CellVerdict::ServerDown, "connection refused"),
                '?' => (CellVerdict::Unknown, "403"),
                _ => continue,
            };
            cells.push(Cell {
                server: server.to_owned(),
                node: (*node).to_owned(),
                diagonal: server == *node,
                verdict,
                detail: detail.to_owned(),
                milliseconds: 8,
            });
        }
    }
    let (servers, nodes) = (SERVERS.map(str::to_owned).to_vec(), nodes.iter().map(|name| (*name).to_owned()).collect());
    case.facts.matrix = Observation::Known {
        value: Matrix { servers, nodes, cells, around: None, swept_at: now(), probe: Probe::NodeProxy },
        at: now(),
    };
}

fn case(moment: Moment, rows: &[&str]) -> Case {
    let run = (moment != Moment::Start).then(RunContext::default);
    let mut case = Case { moment, run, ..Case::default() };
    case.facts.api_servers = Observation::Known { value: SERVERS.map(api_server).to_vec(), at: now() };
    matrix(&mut case, &NODES, rows);
    case
}

fn not_ready(case: &mut Case, name: &str) {
    let documents = NODES.map(|each| {
        let mut document = node(each);
        if each == name {
            document["status"]["conditions"][0]["status"] = json!("Unknown");
        }
        document
    });
    case.facts.nodes = good(&documents);
}

type Row = (&'static str, &'static [&'static str], fn(&mut Case), Status, Reason, &'static str);

fn check(moment: Moment, rows: &[Row]) {
    assert!(GATE.moments.contains(&moment));
    for (row, signs, mutate, status, reason, message) in rows {
        let mut case = case(moment, signs);
        mutate(&mut case);
        let finding = case.evaluate(&GATE);
        assert_eq!((finding.status, finding.reason), (*status, *reason), "{row} at {moment}: {finding:?}");
        assert!(finding.message.contains(message), "{row} at {moment}: {}", finding.message);
        assert!(finding.message.len() < 1_000, "{row}: too long for an Event");
    }
}

const ALL_REACHABLE: &[&str] = &["...", "...", "..."];
const UNCHANGED: fn(&mut Case) = |_| {};

use Reason::{APIServerUnreachable, KubeletPathUnknown, KubeletUnhealthy, KubeletUnreachable};
use Status::{Block, NotApplicable, Pass, Unknown, Warn};

fn detail(case: &mut Case, server: &str, node: &str, text: &str) {
    let Observation::Known { value, .. } = &mut case.facts.matrix else { panic!("a matrix") };
    let cell = value.cells.iter_mut().find(|cell| cell.server == server && cell.node == node).expect("a cell");
    text.clone_into(&mut cell.detail);
}

#[test]
fn start() {
    let rows: [Row; 16] = [
        (
            "all reachable",
            ALL_REACHABLE,
            UNCHANGED,
            Pass,
            Reason::Passed,
            "9 paths from 3 API servers to the kubelets reachable",
        ),
        (
            "one path, before the run starts",
            &["..x", "...", "..."],
            UNCHANGED,
            Block,
            KubeletUnreachable,
            "API server worker1 has no session to worker3's agent; all other paths work; try",
        ),
        (
            "names the likely cause",
            &["..x", "...", "..."],
            UNCHANGED,
            Block,
            KubeletUnreachable,
            "; all other paths work; try reconnecting worker3's agent (on k3s, restart k3s-agent, or k3s on a server); maint does not fix this automatically",
        ),
        (
            "long details are truncated for display only",
            &["..x", "...", "..."],
            |c| {
                detail(
                    c,
                    "worker1",
                    "worker3",
                    &format!("no tunnel (HTTP 500: {} code 502: 502 Bad Gateway)", "x".repeat(200)),
                );
            },
            Block,
            KubeletUnreachable,
            "xxx code 502: 502 Bad Gateway))",
        ),
        (
            "a server that started late",
            &[".xx", "...", "..."],
            UNCHANGED,
            Block,
            KubeletUnreachable,
            "API server worker1 cannot open a connection to any other node's kubelet",
        ),
        (
            "flapping paths that fail in this sweep",
            &[".x.", "..x", "..."],
            UNCHANGED,
            Block,
            KubeletUnreachable,
            "API server worker1 has no session to worker2's agent",
        ),
        (
            "a partly broken column, on the supervisor port",
            &["..x", "..x", "..."],
            |c| {
                detail(
                    c,
                    "worker1",
                    "worker3",
                    "proxy error from 127.0.0.1:9345 while dialing 10.0.0.3:10250, code 502: 502 Bad Gateway",
                );
            },
            Block,
            KubeletUnreachable,
            "only the API server on worker3 can open a connection to its kubelet; all other paths work",
        ),
        (
            "the older error for a missing session",
            &["..x", "...", "..."],
            |c| detail(c, "worker1", "worker3", "failed to find Session for client worker3"),
            Block,
            KubeletUnreachable,
            "(broken: failed to find Session for client worker3)",
        ),
        (
            "another node's certificate is not reported as expired",
            &["..x", "...", "..."],
            |c| detail(c, "worker1", "worker3", "x509: certificate is valid for 127.0.0.1, 10.0.0.1, not 10.0.0.3"),
            Block,
            KubeletUnreachable,
            "a different kubelet responded (stale tunnel or changed address, not an expired certificate)",
        ),
        (
            "a dead kubelet",
            &["..x", "..x", "..x"],
            UNCHANGED,
            Block,
            KubeletUnreachable,
            "no API server can open a connection to the kubelet on worker3",
        ),
        (
            "everything",
            &[".xx", "x.x", "xx."],
            UNCHANGED,
            Block,
            KubeletUnreachable,
            "no single node is at fault, so check the network, TLS and permissions between the API servers and the kubelets",
        ),
        (
            "an API server that does not respond: one problem, not three",
            &["ddd", "...", "..."],
            UNCHANGED,
            Block,
            APIServerUnreachable,
            "API server worker1 does not respond, so no kubelet is reachable through it; restore the API server; maint does not fix this automatically (worker1:6443, server-down: connection refused)",
        ),
        (
            "an unhealthy kubelet",
            &["..u", "..u", "..u"],
            UNCHANGED,
            Block,
            KubeletUnhealthy,
            "the kubelet on worker3 is reachable through API server worker1, worker2, worker3 but does not report healthy; check the kubelet on worker3; maint does not fix this automatically (unhealthy: 500 [-]syncloop failed)",
        ),
        (
            "an inconclusive response",
            &["...", ".?.", "..."],
            UNCHANGED,
            Unknown,
            KubeletPathUnknown,
            "1 of 9 paths could not be checked: API server worker2 to node worker2 (unknown: 403)",
        ),
        (
            "the target's own cells count",
            &[".x.", ".x.", ".x."],
            UNCHANGED,
            Block,
            KubeletUnreachable,
            "no API server can open a connection to the kubelet on worker2",
        ),
        (
            "a block wins over an unknown, and both are counted",
            &["..x", ".?.", "..."],
            UNCHANGED,
            Block,
            KubeletUnreachable,
            "); and 1 more",
        ),
    ];
    check(Moment::Start, &rows);
}

#[test]
fn paths_missing_from_the_sweep() {
    let rows: [Row; 8] = [
        (
            "a cell",
            &["...", ".. ", "..."],
            UNCHANGED,
            Unknown,
            KubeletPathUnknown,
            "API server worker2 to node worker3 (not in the sweep)",
        ),
        (
            "a column",
            &[".. ", ".. ", ".. "],
            UNCHANGED,
            Unknown,
            KubeletPathUnknown,
            "3 of 9 paths could not be checked",
        ),
        ("a row", &["...", "...", "   "], UNCHANGED, Unknown, KubeletPathUnknown, "3 of 9 paths could not be checked"),
        ("all of it", &["", "", ""], UNCHANGED, Unknown, KubeletPathUnknown, "9 of 9 paths could not be checked"),
        (
            "a server that stopped is still expected, whatever the sweep has",
            &["...", "...", "   "],
            |c| {
                let Observation::Known { value, .. } = &mut c.facts.matrix else { panic!("a matrix") };
                value.servers.truncate(2);
            },
            Unknown,
            KubeletPathUnknown,
            "API server worker3 to node worker1 (not in the sweep)",
        ),
        (
            "no API server is known",
            ALL_REACHABLE,
            |c| c.facts.api_servers = Observation::Known { value: vec![], at: now() },
            Unknown,
            KubeletPathUnknown,
            "no API server is known, so no path can be checked",
        ),
        (
            "the API servers were not queried",
            ALL_REACHABLE,
            |c| c.facts.api_servers = Observation::NotAsked,
            Unknown,
            Reason::NotAsked,
            "no data for api-servers: not queried",
        ),
        (
            "the sweep failed",
            ALL_REACHABLE,
            |c| {
                c.facts.matrix =
                    Observation::Failed { kind: FailureKind::Forbidden, detail: "nodes/proxy".into(), at: now() }
            },
            Unknown,
            Reason::ObservationFailed,
            "cannot read matrix (forbidden): nodes/proxy",
        ),
    ];
    check(Moment::Start, &rows);
    check(Moment::Settle, &rows);
    let not_asked = |c: &mut Case| c.facts.matrix = Observation::NotAsked;
    check(
        Moment::Start,
        &[("a dump", ALL_REACHABLE, not_asked, NotApplicable, Reason::NotAsked, "requires a live cluster")],
    );
    let message = "no data for matrix: not queried";
    check(Moment::Verify, &[("a run requires data", ALL_REACHABLE, not_asked, Unknown, Reason::NotAsked, message)]);

    let mut old = case(Moment::Start, ALL_REACHABLE);
    let Observation::Known { at, .. } = &mut old.facts.matrix else { panic!("a matrix") };
    *at = now() - jiff::SignedDuration::from_secs(61);
    let finding = old.evaluate(&GATE);
    assert_eq!((finding.status, finding.reason), (Unknown, Reason::ObservationStale));
    assert_eq!(finding.message, "data for matrix is stale: 1m1s old (limit 1m)");
}

#[test]
fn worse_of_two_results_for_a_path_counts() {
    for order in [[0, 1], [1, 0]] {
        let mut case = case(Moment::Start, ALL_REACHABLE);
        let Observation::Known { value, .. } = &mut case.facts.matrix else { panic!("a matrix") };
        let mut twice = [value.cells[1].clone(), value.cells[1].clone()];
        twice[1].verdict = CellVerdict::Broken;
        value.cells.remove(1);
        value.cells.extend(order.map(|index| twice[index].clone()));
        assert_eq!(case.evaluate(&GATE).status, Block, "{order:?}");
    }
}

#[test]
fn handover_leaves_the_target_out() {
    let rows: [Row; 4] = [
        (
            "all reachable",
            ALL_REACHABLE,
            UNCHANGED,
            Pass,
            Reason::Passed,
            "4 paths from 3 API servers to the kubelets reachable (without worker2)",
        ),
        (
            "only the target's paths are broken",
            &[".x.", "xxx", ".x."],
            UNCHANGED,
            Pass,
            Reason::Passed,
            "4 paths from 3 API servers to the kubelets reachable",
        ),
        (
            "another path",
            &["..x", "...", "..."],
            UNCHANGED,
            Block,
            KubeletUnreachable,
            "API server worker1 has no session to worker3's agent",
        ),
        ("another path is unknown", &["..?", "...", "..."], UNCHANGED, Unknown, KubeletPathUnknown, "1 of 4 paths"),
    ];
    check(Moment::Handover, &rows);
}

#[test]
fn verify() {
    let rows: [Row; 13] = [
        (
            "all reachable",
            ALL_REACHABLE,
            UNCHANGED,
            Pass,
            Reason::Passed,
            "9 paths from 3 API servers to the kubelets reachable",
        ),
        (
            "a path that was unknown before the run blocks when broken",
            &["..x", "...", "..."],
            |c| {
                let mut old = overridden("worker1", "worker3");
                old.evidence[0].value = "unknown: 403".into();
                c.run = Some(RunContext { baseline: vec![old], ..RunContext::default() });
            },
            Block,
            KubeletUnreachable,
            "maint does not fix this automatically",
        ),
        (
            "the target started late",
            &["...", "x.x", "..."],
            UNCHANGED,
            Block,
            KubeletUnreachable,
            "all other paths work; worker2 probably started late and its peers never connected to it; try restarting k3s on worker2, then k3s or k3s-agent on its peers, one at a time",
        ),
        (
            "the target's tunnels",
            &[".x.", "...", "..."],
            UNCHANGED,
            Block,
            KubeletUnreachable,
            "API server worker1 has no session to worker2's agent",
        ),
        (
            "any other path while both its ends are Ready",
            &["..x", "...", "..."],
            UNCHANGED,
            Block,
            KubeletUnreachable,
            "API server worker1 has no session to worker3's agent",
        ),
        (
            "another node is not Ready: its column and its row are left out",
            &["..x", "..x", "dd."],
            |c| not_ready(c, "worker3"),
            Warn,
            APIServerUnreachable,
            "node worker3 is not Ready, which blocks other runs but does not keep worker2 cordoned",
        ),
        (
            "that exempts no other path",
            &["..x", "x.x", "dd."],
            |c| not_ready(c, "worker3"),
            Block,
            KubeletUnreachable,
            "API server worker2 cannot open a connection to any other node's kubelet",
        ),
        (
            "unprobed paths of a node that is not Ready",
            &[".. ", ".. ", "   "],
            |c| not_ready(c, "worker3"),
            Warn,
            KubeletPathUnknown,
            "5 of 9 paths could not be checked",
        ),
        (
            "the target's own paths are never exempt",
            &[".x.", ".x.", ".x."],
            |c| not_ready(c, "worker2"),
            Block,
            KubeletUnreachable,
            "no API server can open a connection to the kubelet on worker2",
        ),
        (
            "a path of the target is unknown",
            &[".?.", "...", "..."],
            UNCHANGED,
            Unknown,
            KubeletPathUnknown,
            "1 of 9 paths",
        ),
        (
            "the target's API server does not respond",
            &["...", "ddd", "..."],
            UNCHANGED,
            Block,
            APIServerUnreachable,
            "API server worker2 does not respond, so no kubelet is reachable through it; restore the API server",
        ),
        (
            "broken before the run and overridden",
            &["..x", "...", "..."],
            |c| c.run = Some(RunContext { baseline: vec![overridden("worker1", "worker3")], ..RunContext::default() }),
            Warn,
            KubeletUnreachable,
            "already failing before the run",
        ),
        (
            "another path was broken before the run",
            &["..x", "...", "..."],
            |c| c.run = Some(RunContext { baseline: vec![overridden("worker2", "worker3")], ..RunContext::default() }),
            Block,
            KubeletUnreachable,
            "maint does not fix this automatically",
        ),
    ];
    check(Moment::Verify, &rows);
}

fn overridden(server: &str, node: &str) -> Finding {
    Finding {
        gate: GateId::KubeletReachability,
        status: Warn,
        reason: KubeletUnreachable,
        message: "overridden".into(),
        evidence: vec![Evidence::new(
            format!("Node {node}"),
            format!("kubelet through API server {server}"),
            "broken",
            "green",
        )],
        evidence_left_out: 0,
        parts: Vec::new(),
        outlook: None,
        observed_at: None,
        since: None,
    }
}

#[test]
fn settle_checks_all_paths() {
    let rows: [Row; 3] = [
        (
            "all reachable",
            ALL_REACHABLE,
            UNCHANGED,
            Pass,
            Reason::Passed,
            "9 paths from 3 API servers to the kubelets reachable",
        ),
        (
            "a node that is not Ready is no longer exempt",
            &["..x", "..x", "..x"],
            |c| not_ready(c, "worker3"),
            Block,
            KubeletUnreachable,
            "no API server can open a connection to the kubelet on worker3",
        ),
        (
            "broken before the run",
            &["..x", "...", "..."],
            |c| c.run = Some(RunContext { baseline: vec![overridden("worker1", "worker3")], ..RunContext::default() }),
            Warn,
            KubeletUnreachable,
            "already failing before the run",
        ),
    ];
    check(Moment::Settle, &rows);
}

#[test]
fn a_server_outside_the_cluster_has_no_diagonal() {
    let mut case = case(Moment::Start, &["xxx", "...", "..."]);
    let Observation::Known { value, .. } = &mut case.facts.api_servers else { panic!("servers") };
    value[0].node = None;
    let Observation::Known { value, .. } = &mut case.facts.matrix else { panic!("a matrix") };
    value.cells[0].diagonal = false;
    let finding = case.evaluate(&GATE);
    assert!(
        finding.message.starts_with("API server worker1 cannot open a connection to any other node's kubelet"),
        "{}",
        finding.message
    );
    assert_eq!(finding.evidence.len(), 3);
}

#[test]
fn only_a_reachable_path_passes() {
    // Give each cell every verdict in turn, or remove it. Only a reachable path may pass, or at `verify` one whose
    // other end has failed.
    for moment in [Moment::Start, Moment::Verify, Moment::Settle] {
        for index in 0..9 {
            for verdict in CellVerdict::ALL.iter().copied().map(Some).chain([None]) {
                let mut case = case(moment, ALL_REACHABLE);
                let Observation::Known { value, .. } = &mut case.facts.matrix else { panic!("a matrix") };
                let cell = &value.cells[index];
                let passes = match verdict {
                    Some(CellVerdict::Green) => true,
                    Some(CellVerdict::Unhealthy) => moment == Moment::Verify && cell.node != "worker2",
                    Some(CellVerdict::ServerDown) => moment == Moment::Verify && cell.server != "worker2",
                    _ => false,
                };
                match verdict {
                    Some(verdict) => value.cells[index].verdict = verdict,
                    None => drop(value.cells.remove(index)),
                }
                let finding = case.evaluate(&GATE);
                assert_eq!(finding.blocks(), !passes, "{moment} {index} {verdict:?}: {finding:?}");
            }
        }
    }
}

#[test]
#[rustfmt::skip]
fn a_failure_elsewhere_does_not_keep_the_target_cordoned() {
    use Status::{Block, Warn};
    fn starting(case: &mut Case) {
        if let Observation::Known { value, .. } = &mut case.facts.api_servers {
            value[0].readiness = Readiness::NotReady { failing: vec![] };
        }
    }
    check(Moment::Verify, &[
        ("another API server is down", &["ddd", "...", "..."], UNCHANGED, Warn, APIServerUnreachable, "API server worker1 has failed, which blocks other runs"),
        ("another API server is not ready", &["???", "...", "..."], starting, Warn, KubeletPathUnknown, "API server worker1 has failed"),
        ("another kubelet is unhealthy", &["..u", "..u", "..u"], UNCHANGED, Warn, KubeletUnhealthy, "the kubelet of worker3 is unhealthy"),
        ("the target's kubelet is unhealthy", &[".u.", ".u.", ".u."], UNCHANGED, Block, KubeletUnhealthy, ""),
        ("no server has reached the target", &["ddd", ".?.", "ddd"], UNCHANGED, Block, APIServerUnreachable, ""),
    ]);
    check(Moment::Settle, &[("the run does not end", &["ddd", "...", "..."], UNCHANGED, Block, APIServerUnreachable, "")]);
}
