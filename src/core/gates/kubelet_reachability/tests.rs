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
    let rows: &[Row] = &[
        when("all reachable").passes("9 paths from 3 API servers to the kubelets reachable"),
        when("one path, before the run starts").input(|c| sweep(c, &["..x", "...", "..."])).blocks(
            KubeletUnreachable,
            "API server worker1 has no session to worker3's agent; all other paths work; try",
        ),
        when("names the likely cause").input(|c| sweep(c, &["..x", "...", "..."])).blocks(
            KubeletUnreachable,
            "; all other paths work; try restarting k3s on worker3 (without k3s, the kubelet) with",
        ),
        when("long details are truncated for display only")
            .input(|c| {
                sweep(c, &["..x", "...", "..."]);
                detail(
                    c,
                    "worker1",
                    "worker3",
                    &format!("no tunnel (HTTP 500: {} code 502: 502 Bad Gateway)", "x".repeat(200)),
                );
            })
            .blocks(KubeletUnreachable, "xxx code 502: 502 Bad Gateway))"),
        when("a server that started late")
            .input(|c| sweep(c, &[".xx", "...", "..."]))
            .blocks(KubeletUnreachable, "API server worker1 cannot open a connection to any other node's kubelet"),
        when("flapping paths that fail in this sweep")
            .input(|c| sweep(c, &[".x.", "..x", "..."]))
            .blocks(KubeletUnreachable, "API server worker1 has no session to worker2's agent"),
        when("a partly broken column, on the supervisor port")
            .input(|c| {
                sweep(c, &["..x", "..x", "..."]);
                detail(
                    c,
                    "worker1",
                    "worker3",
                    "proxy error from 127.0.0.1:9345 while dialing 10.0.0.3:10250, code 502: 502 Bad Gateway",
                );
            })
            .blocks(
                KubeletUnreachable,
                "only the API server on worker3 can open a connection to its kubelet; all other paths work",
            ),
        when("the older error for a missing session")
            .input(|c| {
                sweep(c, &["..x", "...", "..."]);
                detail(c, "worker1", "worker3", "failed to find Session for client worker3");
            })
            .blocks(KubeletUnreachable, "(broken: failed to find Session for client worker3)"),
        when("another node's certificate is not reported as expired")
            .input(|c| {
                sweep(c, &["..x", "...", "..."]);
                detail(c, "worker1", "worker3", "x509: certificate is valid for 127.0.0.1, 10.0.0.1, not 10.0.0.3");
            })
            .blocks(
                KubeletUnreachable,
                "a different kubelet responded (stale tunnel or changed address, not an expired certificate)",
            ),
        when("a dead kubelet")
            .input(|c| sweep(c, &["..x", "..x", "..x"]))
            .blocks(KubeletUnreachable, "no API server can open a connection to the kubelet on worker3"),
        when("everything").input(|c| sweep(c, &[".xx", "x.x", "xx."])).blocks(
            KubeletUnreachable,
            "no single node is at fault, so check the network, TLS and permissions between the API \
                 servers and the kubelets",
        ),
        when("an API server that does not respond: one problem, not three")
            .input(|c| sweep(c, &["ddd", "...", "..."]))
            .blocks(
                APIServerUnreachable,
                "API server worker1 does not respond, so no kubelet is reachable through it; restore the API \
                 server; maint does not fix this automatically (worker1:6443, server-down: connection \
                 refused)",
            ),
        when("an unhealthy kubelet").input(|c| sweep(c, &["..u", "..u", "..u"])).blocks(
            KubeletUnhealthy,
            "the kubelet on worker3 is reachable through API server worker1, worker2, worker3 but does \
                 not report healthy; check the kubelet on worker3; maint does not fix this automatically \
                 (unhealthy: 500 [-]syncloop failed)",
        ),
        when("an inconclusive response").input(|c| sweep(c, &["...", ".?.", "..."])).is_unknown(
            KubeletPathUnknown,
            "1 of 9 paths could not be checked: API server worker2 to node worker2 (unknown: 403)",
        ),
        when("the target's own cells count")
            .input(|c| sweep(c, &[".x.", ".x.", ".x."]))
            .blocks(KubeletUnreachable, "no API server can open a connection to the kubelet on worker2"),
        when("a block wins over an unknown, and both are counted")
            .input(|c| sweep(c, &["..x", ".?.", "..."]))
            .blocks(KubeletUnreachable, "); and 1 more"),
    ];
    table(&[Start], rows)
}

fn paths_missing_from_the_sweep() -> Table {
    let rows: &[Row] = &[
        when("a cell")
            .input(|c| sweep(c, &["...", ".. ", "..."]))
            .is_unknown(KubeletPathUnknown, "API server worker2 to node worker3 (not in the sweep)"),
        when("a column")
            .input(|c| sweep(c, &[".. ", ".. ", ".. "]))
            .is_unknown(KubeletPathUnknown, "3 of 9 paths could not be checked"),
        when("a row")
            .input(|c| sweep(c, &["...", "...", "   "]))
            .is_unknown(KubeletPathUnknown, "3 of 9 paths could not be checked"),
        when("all of it")
            .input(|c| sweep(c, &["", "", ""]))
            .is_unknown(KubeletPathUnknown, "9 of 9 paths could not be checked"),
        when("a server that stopped is still expected, whatever the sweep has")
            .input(|c| {
                sweep(c, &["...", "...", "   "]);
                let Observation::Known { value, .. } = &mut c.facts.matrix else { panic!("a matrix") };
                value.servers.truncate(2);
            })
            .is_unknown(KubeletPathUnknown, "API server worker3 to node worker1 (not in the sweep)"),
        when("no API server is known")
            .input(|c| c.facts.api_servers = Observation::Known { value: vec![], at: now() })
            .is_unknown(KubeletPathUnknown, "no API server is known, so no path can be checked"),
        when("the API servers were not queried")
            .input(|c| c.facts.api_servers = Observation::NotQueried)
            .is_unknown(NotAsked, "no data for api-servers: not queried"),
        when("the sweep failed")
            .input(|c| {
                c.facts.matrix =
                    Observation::Failed { kind: FailureKind::Forbidden, detail: "nodes/proxy".into(), at: now() }
            })
            .is_unknown(ObservationFailed, "cannot read matrix (forbidden): nodes/proxy"),
    ];
    table(&[Start, Settle], rows)
}

const NOT_QUERIED: &[Row] = &[
    when("a dump")
        .input(|c| c.facts.matrix = Observation::NotQueried)
        .does_not_apply(NotAsked, "requires a live cluster"),
    when("a run requires data")
        .input(|c| {
            verify(c);
            c.facts.matrix = Observation::NotQueried;
        })
        .is_unknown(NotAsked, "no data for matrix: not queried"),
    when("stale")
        .input(|c| {
            if let Observation::Known { at, .. } = &mut c.facts.matrix {
                *at -= jiff::SignedDuration::from_secs(61);
            }
        })
        .is_unknown(ObservationStale, "data for matrix is stale: 1m1s old (limit 1m)"),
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
    let rows: &[Row] = &[
        when("all reachable").passes("4 paths from 3 API servers to the kubelets reachable (without worker2)"),
        when("only the target's paths are broken")
            .input(|c| sweep(c, &[".x.", "xxx", ".x."]))
            .passes("4 paths from 3 API servers to the kubelets reachable"),
        when("another path")
            .input(|c| sweep(c, &["..x", "...", "..."]))
            .blocks(KubeletUnreachable, "API server worker1 has no session to worker3's agent"),
        when("another path is unknown")
            .input(|c| sweep(c, &["..?", "...", "..."]))
            .is_unknown(KubeletPathUnknown, "1 of 4 paths"),
    ];
    table(&[Handover], rows)
}

fn at_verify() -> Table {
    let rows: &[Row] = &[
        when("all reachable").passes("9 paths from 3 API servers to the kubelets reachable"),
        when("a path that was unknown before the run blocks when broken")
            .input(|c| {
                sweep(c, &["..x", "...", "..."]);
                let mut old = overridden("worker1", "worker3");
                old.evidence[0].value = "unknown: 403".into();
                c.run = Some(RunContext { baseline: vec![old], ..RunContext::default() });
            })
            .blocks(KubeletUnreachable, "maint does not fix this automatically"),
        when("the target started late").input(|c| sweep(c, &["...", "x.x", "..."])).blocks(
            KubeletUnreachable,
            "all other paths work; worker2 probably started late and its peers never connected to it; \
                 try restarting k3s on worker2 with",
        ),
        when("the target's tunnels")
            .input(|c| sweep(c, &[".x.", "...", "..."]))
            .blocks(KubeletUnreachable, "API server worker1 has no session to worker2's agent"),
        when("any other path while both its ends are Ready")
            .input(|c| sweep(c, &["..x", "...", "..."]))
            .blocks(KubeletUnreachable, "API server worker1 has no session to worker3's agent"),
        when("another node is not Ready: its column and its row are left out")
            .cluster(|w| not_ready(w, "worker3"))
            .input(|c| sweep(c, &["..x", "..x", "dd."]))
            .warns(
                APIServerUnreachable,
                "node worker3 is not Ready, which blocks other runs but does not keep worker2 cordoned",
            ),
        when("that exempts no other path")
            .cluster(|w| not_ready(w, "worker3"))
            .input(|c| sweep(c, &["..x", "x.x", "dd."]))
            .blocks(KubeletUnreachable, "API server worker2 cannot open a connection to any other node's kubelet"),
        when("unprobed paths of a node that is not Ready")
            .cluster(|w| not_ready(w, "worker3"))
            .input(|c| sweep(c, &[".. ", ".. ", "   "]))
            .warns(KubeletPathUnknown, "5 of 9 paths could not be checked"),
        when("the target's own paths are never exempt")
            .cluster(|w| not_ready(w, "worker2"))
            .input(|c| sweep(c, &[".x.", ".x.", ".x."]))
            .blocks(KubeletUnreachable, "no API server can open a connection to the kubelet on worker2"),
        when("a path of the target is unknown")
            .input(|c| sweep(c, &[".?.", "...", "..."]))
            .is_unknown(KubeletPathUnknown, "1 of 9 paths"),
        when("the target's API server does not respond").input(|c| sweep(c, &["...", "ddd", "..."])).blocks(
            APIServerUnreachable,
            "API server worker2 does not respond, so no kubelet is reachable through it; restore the API \
                 server",
        ),
        when("broken before the run and overridden")
            .input(|c| {
                sweep(c, &["..x", "...", "..."]);
                c.run = Some(RunContext { baseline: vec![overridden("worker1", "worker3")], ..RunContext::default() });
            })
            .warns(KubeletUnreachable, "already failing before the run"),
        when("another path was broken before the run")
            .input(|c| {
                sweep(c, &["..x", "...", "..."]);
                c.run = Some(RunContext { baseline: vec![overridden("worker2", "worker3")], ..RunContext::default() });
            })
            .blocks(KubeletUnreachable, "maint does not fix this automatically"),
    ];
    table(&[Verify], rows)
}

fn overridden(server: &str, node: &str) -> Finding {
    let evidence = Evidence::new(
        crate::api::Subject::node(node),
        format!("kubelet through API server {server}"),
        "broken",
        "green",
    );
    finding(GateId::KubeletReachability, Warn, KubeletUnreachable, vec![evidence])
}

fn at_settle() -> Table {
    let rows: &[Row] = &[
        when("all reachable").passes("9 paths from 3 API servers to the kubelets reachable"),
        when("a node that is not Ready is no longer exempt")
            .cluster(|w| not_ready(w, "worker3"))
            .input(|c| sweep(c, &["..x", "..x", "..x"]))
            .blocks(KubeletUnreachable, "no API server can open a connection to the kubelet on worker3"),
        when("broken before the run")
            .input(|c| {
                sweep(c, &["..x", "...", "..."]);
                c.run = Some(RunContext { baseline: vec![overridden("worker1", "worker3")], ..RunContext::default() });
            })
            .warns(KubeletUnreachable, "already failing before the run"),
        when("the run does not end").input(|c| sweep(c, &["ddd", "...", "..."])).blocks(APIServerUnreachable, ""),
    ];
    table(&[Settle], rows)
}

#[test]
fn a_manual_run_of_one_node_may_repair_the_paths_to_it() {
    use crate::api::{Status, Trigger};

    let run = RunContext { baseline: vec![overridden("worker1", "worker2")], ..RunContext::default() };
    let in_roll = RunContext { roll_size: Some(3), ..run.clone() };
    let with_override = RunContext { overrides: vec![GATE.id], ..run.clone() };
    let own: &[&str] = &[".x.", "...", "..."];
    let rows: [(&str, Moment, &[&str], Trigger, &RunContext, Status); 11] = [
        ("its own tunnel", Start, own, Trigger::Manual, &run, Status::Warn),
        ("all paths to it", Start, &[".x.", ".x.", ".x."], Trigger::Manual, &run, Status::Warn),
        ("another node's too", Start, &[".x.", "...", "x.."], Trigger::Manual, &run, Status::Block),
        ("its own API server's", Start, &["...", "x..", "..."], Trigger::Manual, &run, Status::Block),
        ("an unhealthy kubelet", Start, &[".u.", "...", "..."], Trigger::Manual, &run, Status::Block),
        ("an unknown path", Start, &[".?.", "...", "..."], Trigger::Manual, &run, Status::Unknown),
        ("unattended", Start, own, Trigger::Unattended, &run, Status::Block),
        ("in a rolling reboot", Start, own, Trigger::Manual, &in_roll, Status::Block),
        ("not repaired", Verify, own, Trigger::Manual, &run, Status::Block),
        ("broken again", Settle, own, Trigger::Manual, &run, Status::Block),
        ("overridden", Verify, own, Trigger::Manual, &with_override, Status::Warn),
    ];
    for (row, moment, paths, trigger, run, expected) in rows {
        let case = Case { trigger, run: Some(run.clone()), ..case(moment, paths) };
        let finding = (GATE.check)(&case.input());
        assert_eq!(finding.status, expected, "{row}: {}", finding.message);
    }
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

fn failures_elsewhere() -> Table {
    fn starting(case: &mut Case) {
        if let Observation::Known { value, .. } = &mut case.facts.api_servers {
            value[0].readiness = Readiness::NotReady { failing: vec![] };
        }
    }
    table(
        &[Verify],
        &[
            (
                "another API server is down",
                same,
                |c| sweep(c, &["ddd", "...", "..."]),
                Warn,
                APIServerUnreachable,
                "API server worker1 has failed, which blocks other runs",
            ),
            (
                "another API server is not ready",
                same,
                |c| {
                    sweep(c, &["???", "...", "..."]);
                    starting(c);
                },
                Warn,
                KubeletPathUnknown,
                "API server worker1 has failed",
            ),
            (
                "another kubelet is unhealthy",
                same,
                |c| sweep(c, &["..u", "..u", "..u"]),
                Warn,
                KubeletUnhealthy,
                "the kubelet of worker3 is unhealthy",
            ),
            (
                "the target's kubelet is unhealthy",
                same,
                |c| sweep(c, &[".u.", ".u.", ".u."]),
                Block,
                KubeletUnhealthy,
                "",
            ),
            (
                "no server has reached the target",
                same,
                |c| sweep(c, &["ddd", ".?.", "ddd"]),
                Block,
                APIServerUnreachable,
                "",
            ),
        ],
    )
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
