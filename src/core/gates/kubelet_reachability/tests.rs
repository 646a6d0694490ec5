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

const ALL_REACHABLE: &[&str] = &["...", "...", "..."];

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

fn overridden(server: &str, node: &str) -> Finding {
    let evidence = Evidence::new(
        crate::api::Subject::node(node),
        format!("kubelet through API server {server}"),
        "broken",
        "green",
    );
    finding(GateId::KubeletReachability, Warn, KubeletUnreachable, vec![evidence])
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
