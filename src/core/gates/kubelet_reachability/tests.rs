//! Tests for gate `kubelet-reachability`.

mod caveats;
mod workers;

use super::GATE;
use crate::api::{Evidence, GateId};
use crate::gates::testing::prelude::*;
use crate::matrix::{ApiServer, Matrix, PathResult, PathVerdict, Probe, Readiness};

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
    let mut paths = Vec::new();
    for (server, row) in SERVERS.into_iter().zip(rows) {
        for (node, sign) in nodes.iter().zip(row.chars()) {
            let (verdict, detail) = match sign {
                '.' => (PathVerdict::Reachable, "404 by the kubelet, healthz ok"),
                'x' => (PathVerdict::Broken, NO_TUNNEL),
                'u' => (PathVerdict::Unhealthy, "500 [-]syncloop failed"),
                'd' => (PathVerdict::ServerDown, "connection refused"),
                '?' => (PathVerdict::Unknown, "403"),
                _ => continue,
            };
            paths.push(PathResult {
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
        value: Matrix { servers, nodes, paths, around: None, swept_at: now(), probe: Probe::NodeProxy },
        at: now(),
    };
}

fn sweep(case: &mut Case, rows: &[&str]) {
    matrix(case, &NODES, rows);
}

fn all_reachable(case: &mut Case) {
    case.run = (case.moment != Start).then(RunContext::default);
    case.facts.api_servers = Observation::Known { value: SERVERS.map(api_server).to_vec(), at: now() };
    sweep(case, ALL_REACHABLE);
}

fn case(moment: Moment, rows: &[&str]) -> Case {
    let mut case = Case { moment, ..Case::default() };
    all_reachable(&mut case);
    sweep(&mut case, rows);
    case
}

fn not_ready(world: &mut World, name: &str) {
    world.named(Nodes, name)["status"]["conditions"][0]["status"] = json!("Unknown");
}

/// Each message must also fit in an Event.
fn table(moments: &'static [Moment], rows: &[Row]) -> Table {
    let table = Table::new(World::healthy, rows).at(moments).with(all_reachable);
    table.matching(|finding, message| finding.message.contains(message) && finding.message.len() < 1_000)
}

const ALL_REACHABLE: &[&str] = &["...", "...", "..."];

fn detail(case: &mut Case, server: &str, node: &str, text: &str) {
    let Observation::Known { value, .. } = &mut case.facts.matrix else { panic!("a matrix") };
    let path = value.paths.iter_mut().find(|path| path.server == server && path.node == node).expect("a cell");
    text.clone_into(&mut path.detail);
}

fn at_start() -> Table {
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("all reachable", same, start, Pass, Passed, "9 paths from 3 API servers to the kubelets reachable"),
        ("one path, before the run starts", same, |c| sweep(c, &["..x", "...", "..."]), Block, KubeletUnreachable, "API server worker1 has no session to worker3's agent; all other paths work; try"),
        ("names the likely cause", same, |c| sweep(c, &["..x", "...", "..."]), Block, KubeletUnreachable, "; all other paths work; try reconnecting worker3's agent (on k3s, restart k3s-agent, or k3s on a server); maint does not fix this automatically"),
        ("long details are truncated for display only", same, |c| { sweep(c, &["..x", "...", "..."]); detail(c, "worker1", "worker3", &format!("no tunnel (HTTP 500: {} code 502: 502 Bad Gateway)", "x".repeat(200))); }, Block, KubeletUnreachable, "xxx code 502: 502 Bad Gateway))"),
        ("a server that started late", same, |c| sweep(c, &[".xx", "...", "..."]), Block, KubeletUnreachable, "API server worker1 cannot open a connection to any other node's kubelet"),
        ("flapping paths that fail in this sweep", same, |c| sweep(c, &[".x.", "..x", "..."]), Block, KubeletUnreachable, "API server worker1 has no session to worker2's agent"),
        ("a partly broken column, on the supervisor port", same, |c| { sweep(c, &["..x", "..x", "..."]); detail(c, "worker1", "worker3", "proxy error from 127.0.0.1:9345 while dialing 10.0.0.3:10250, code 502: 502 Bad Gateway"); }, Block, KubeletUnreachable, "only the API server on worker3 can open a connection to its kubelet; all other paths work"),
        ("the older error for a missing session", same, |c| { sweep(c, &["..x", "...", "..."]); detail(c, "worker1", "worker3", "failed to find Session for client worker3"); }, Block, KubeletUnreachable, "(broken: failed to find Session for client worker3)"),
        ("another node's certificate is not reported as expired", same, |c| { sweep(c, &["..x", "...", "..."]); detail(c, "worker1", "worker3", "x509: certificate is valid for 127.0.0.1, 10.0.0.1, not 10.0.0.3"); }, Block, KubeletUnreachable, "a different kubelet responded (stale tunnel or changed address, not an expired certificate)"),
        ("a dead kubelet", same, |c| sweep(c, &["..x", "..x", "..x"]), Block, KubeletUnreachable, "no API server can open a connection to the kubelet on worker3"),
        ("everything", same, |c| sweep(c, &[".xx", "x.x", "xx."]), Block, KubeletUnreachable, "no single node is at fault, so check the network, TLS and permissions between the API servers and the kubelets"),
        ("an API server that does not respond: one problem, not three", same, |c| sweep(c, &["ddd", "...", "..."]), Block, APIServerUnreachable, "API server worker1 does not respond, so no kubelet is reachable through it; restore the API server; maint does not fix this automatically (worker1:6443, server-down: connection refused)"),
        ("an unhealthy kubelet", same, |c| sweep(c, &["..u", "..u", "..u"]), Block, KubeletUnhealthy, "the kubelet on worker3 is reachable through API server worker1, worker2, worker3 but does not report healthy; check the kubelet on worker3; maint does not fix this automatically (unhealthy: 500 [-]syncloop failed)"),
        ("an inconclusive response", same, |c| sweep(c, &["...", ".?.", "..."]), Unknown, KubeletPathUnknown, "1 of 9 paths could not be checked: API server worker2 to node worker2 (unknown: 403)"),
        ("the target's own cells count", same, |c| sweep(c, &[".x.", ".x.", ".x."]), Block, KubeletUnreachable, "no API server can open a connection to the kubelet on worker2"),
        ("a block wins over an unknown, and both are counted", same, |c| sweep(c, &["..x", ".?.", "..."]), Block, KubeletUnreachable, "); and 1 more"),
    ];
    table(&[Start], rows)
}

fn paths_missing_from_the_sweep() -> Table {
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("a cell", same, |c| sweep(c, &["...", ".. ", "..."]), Unknown, KubeletPathUnknown, "API server worker2 to node worker3 (not in the sweep)"),
        ("a column", same, |c| sweep(c, &[".. ", ".. ", ".. "]), Unknown, KubeletPathUnknown, "3 of 9 paths could not be checked"),
        ("a row", same, |c| sweep(c, &["...", "...", "   "]), Unknown, KubeletPathUnknown, "3 of 9 paths could not be checked"),
        ("all of it", same, |c| sweep(c, &["", "", ""]), Unknown, KubeletPathUnknown, "9 of 9 paths could not be checked"),
        ("a server that stopped is still expected, whatever the sweep has", same, |c| { sweep(c, &["...", "...", "   "]); let Observation::Known { value, .. } = &mut c.facts.matrix else { panic!("a matrix") }; value.servers.truncate(2); }, Unknown, KubeletPathUnknown, "API server worker3 to node worker1 (not in the sweep)"),
        ("no API server is known", same, |c| c.facts.api_servers = Observation::Known { value: vec![], at: now() }, Unknown, KubeletPathUnknown, "no API server is known, so no path can be checked"),
        ("the API servers were not queried", same, |c| c.facts.api_servers = Observation::NotQueried, Unknown, NotAsked, "no data for api-servers: not queried"),
        ("the sweep failed", same, |c| c.facts.matrix = Observation::Failed { kind: FailureKind::Forbidden, detail: "nodes/proxy".into(), at: now() }, Unknown, ObservationFailed, "cannot read matrix (forbidden): nodes/proxy"),
    ];
    table(&[Start, Settle], rows)
}

#[rustfmt::skip]
const NOT_QUERIED: &[Row] = &[
    ("a dump", same, |c| c.facts.matrix = Observation::NotQueried, NotApplicable, NotAsked, "requires a live cluster"),
    ("a run requires data", same, |c| { verify(c); c.facts.matrix = Observation::NotQueried; }, Unknown, NotAsked, "no data for matrix: not queried"),
    ("stale", same, |c| if let Observation::Known { at, .. } = &mut c.facts.matrix { *at -= jiff::SignedDuration::from_secs(61) }, Unknown, ObservationStale, "data for matrix is stale: 1m1s old (limit 1m)"),
];

#[test]
fn worse_of_two_results_for_a_path_counts() {
    for order in [[0, 1], [1, 0]] {
        let mut case = case(Start, ALL_REACHABLE);
        let Observation::Known { value, .. } = &mut case.facts.matrix else { panic!("a matrix") };
        let mut twice = [value.paths[1].clone(), value.paths[1].clone()];
        twice[1].verdict = PathVerdict::Broken;
        value.paths.remove(1);
        value.paths.extend(order.map(|index| twice[index].clone()));
        assert_eq!(case.evaluate(&GATE).status, Block, "{order:?}");
    }
}

fn at_handover() -> Table {
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("all reachable", same, start, Pass, Passed, "4 paths from 3 API servers to the kubelets reachable (without worker2)"),
        ("only the target's paths are broken", same, |c| sweep(c, &[".x.", "xxx", ".x."]), Pass, Passed, "4 paths from 3 API servers to the kubelets reachable"),
        ("another path", same, |c| sweep(c, &["..x", "...", "..."]), Block, KubeletUnreachable, "API server worker1 has no session to worker3's agent"),
        ("another path is unknown", same, |c| sweep(c, &["..?", "...", "..."]), Unknown, KubeletPathUnknown, "1 of 4 paths"),
    ];
    table(&[Handover], rows)
}

fn at_verify() -> Table {
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("all reachable", same, start, Pass, Passed, "9 paths from 3 API servers to the kubelets reachable"),
        ("a path that was unknown before the run blocks when broken", same, |c| { sweep(c, &["..x", "...", "..."]); let mut old = overridden("worker1", "worker3"); old.evidence[0].value = "unknown: 403".into(); c.run = Some(RunContext { baseline: vec![old], ..RunContext::default() }); }, Block, KubeletUnreachable, "maint does not fix this automatically"),
        ("the target started late", same, |c| sweep(c, &["...", "x.x", "..."]), Block, KubeletUnreachable, "all other paths work; worker2 probably started late and its peers never connected to it; try restarting k3s on worker2, then k3s or k3s-agent on its peers, one at a time"),
        ("the target's tunnels", same, |c| sweep(c, &[".x.", "...", "..."]), Block, KubeletUnreachable, "API server worker1 has no session to worker2's agent"),
        ("any other path while both its ends are Ready", same, |c| sweep(c, &["..x", "...", "..."]), Block, KubeletUnreachable, "API server worker1 has no session to worker3's agent"),
        ("another node is not Ready: its column and its row are left out", |w| not_ready(w, "worker3"), |c| sweep(c, &["..x", "..x", "dd."]), Warn, APIServerUnreachable, "node worker3 is not Ready, which blocks other runs but does not keep worker2 cordoned"),
        ("that exempts no other path", |w| not_ready(w, "worker3"), |c| sweep(c, &["..x", "x.x", "dd."]), Block, KubeletUnreachable, "API server worker2 cannot open a connection to any other node's kubelet"),
        ("unprobed paths of a node that is not Ready", |w| not_ready(w, "worker3"), |c| sweep(c, &[".. ", ".. ", "   "]), Warn, KubeletPathUnknown, "5 of 9 paths could not be checked"),
        ("the target's own paths are never exempt", |w| not_ready(w, "worker2"), |c| sweep(c, &[".x.", ".x.", ".x."]), Block, KubeletUnreachable, "no API server can open a connection to the kubelet on worker2"),
        ("a path of the target is unknown", same, |c| sweep(c, &[".?.", "...", "..."]), Unknown, KubeletPathUnknown, "1 of 9 paths"),
        ("the target's API server does not respond", same, |c| sweep(c, &["...", "ddd", "..."]), Block, APIServerUnreachable, "API server worker2 does not respond, so no kubelet is reachable through it; restore the API server"),
        ("broken before the run and overridden", same, |c| { sweep(c, &["..x", "...", "..."]); c.run = Some(RunContext { baseline: vec![overridden("worker1", "worker3")], ..RunContext::default() }); }, Warn, KubeletUnreachable, "already failing before the run"),
        ("another path was broken before the run", same, |c| { sweep(c, &["..x", "...", "..."]); c.run = Some(RunContext { baseline: vec![overridden("worker2", "worker3")], ..RunContext::default() }); }, Block, KubeletUnreachable, "maint does not fix this automatically"),
    ];
    table(&[Verify], rows)
}

fn overridden(server: &str, node: &str) -> Finding {
    let evidence =
        Evidence::new(format!("Node {node}"), format!("kubelet through API server {server}"), "broken", "green");
    finding(GateId::KubeletReachability, Warn, KubeletUnreachable, vec![evidence])
}

fn at_settle() -> Table {
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("all reachable", same, start, Pass, Passed, "9 paths from 3 API servers to the kubelets reachable"),
        ("a node that is not Ready is no longer exempt", |w| not_ready(w, "worker3"), |c| sweep(c, &["..x", "..x", "..x"]), Block, KubeletUnreachable, "no API server can open a connection to the kubelet on worker3"),
        ("broken before the run", same, |c| { sweep(c, &["..x", "...", "..."]); c.run = Some(RunContext { baseline: vec![overridden("worker1", "worker3")], ..RunContext::default() }); }, Warn, KubeletUnreachable, "already failing before the run"),
        ("the run does not end", same, |c| sweep(c, &["ddd", "...", "..."]), Block, APIServerUnreachable, ""),
    ];
    table(&[Settle], rows)
}

#[test]
fn a_server_outside_the_cluster_has_no_diagonal() {
    let mut case = case(Start, &["xxx", "...", "..."]);
    let Observation::Known { value, .. } = &mut case.facts.api_servers else { panic!("servers") };
    value[0].node = None;
    let Observation::Known { value, .. } = &mut case.facts.matrix else { panic!("a matrix") };
    value.paths[0].diagonal = false;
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
    for moment in [Start, Verify, Settle] {
        for index in 0..9 {
            for verdict in PathVerdict::ALL.iter().copied().map(Some).chain([None]) {
                let mut case = case(moment, ALL_REACHABLE);
                let Observation::Known { value, .. } = &mut case.facts.matrix else { panic!("a matrix") };
                let path = &value.paths[index];
                let passes = match verdict {
                    Some(PathVerdict::Reachable) => true,
                    Some(PathVerdict::Unhealthy) => moment == Verify && path.node != "worker2",
                    Some(PathVerdict::ServerDown) => moment == Verify && path.server != "worker2",
                    _ => false,
                };
                match verdict {
                    Some(verdict) => value.paths[index].verdict = verdict,
                    None => drop(value.paths.remove(index)),
                }
                let finding = case.evaluate(&GATE);
                assert_eq!(finding.blocks(), !passes, "{moment} {index} {verdict:?}: {finding:?}");
            }
        }
    }
}

#[rustfmt::skip]
fn failures_elsewhere() -> Table {
    fn starting(case: &mut Case) {
        if let Observation::Known { value, .. } = &mut case.facts.api_servers {
            value[0].readiness = Readiness::NotReady { failing: vec![] };
        }
    }
    table(&[Verify], &[
        ("another API server is down", same, |c| sweep(c, &["ddd", "...", "..."]), Warn, APIServerUnreachable, "API server worker1 has failed, which blocks other runs"),
        ("another API server is not ready", same, |c| { sweep(c, &["???", "...", "..."]); starting(c); }, Warn, KubeletPathUnknown, "API server worker1 has failed"),
        ("another kubelet is unhealthy", same, |c| sweep(c, &["..u", "..u", "..u"]), Warn, KubeletUnhealthy, "the kubelet of worker3 is unhealthy"),
        ("the target's kubelet is unhealthy", same, |c| sweep(c, &[".u.", ".u.", ".u."]), Block, KubeletUnhealthy, ""),
        ("no server has reached the target", same, |c| sweep(c, &["ddd", ".?.", "ddd"]), Block, APIServerUnreachable, ""),
    ])
}

pub(in crate::gates) fn tables() -> Vec<Table> {
    vec![
        at_start(),
        paths_missing_from_the_sweep(),
        table(&[Start], NOT_QUERIED),
        at_handover(),
        at_verify(),
        failures_elsewhere(),
        at_settle(),
        workers::failed_workers(),
    ]
}
