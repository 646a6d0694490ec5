//! Tests for the diagnosis of sweeps.

use super::super::history::path_histories;
use super::super::testing::matrix;
use super::super::{Matrix, testing};
use super::*;

fn diagnose_sweeps(sweeps: &[Matrix], ready: &[(&'static str, bool)]) -> Diagnosis {
    let last = sweeps.last().expect("a sweep");
    let histories = if sweeps.len() > 1 { path_histories(sweeps) } else { BTreeMap::new() };
    let partial = last.paths.len() < last.servers.len() * last.nodes.len();
    diagnose(&last.paths, &Context { ready: ready.iter().copied().collect(), histories, partial, ..Context::default() })
}

#[test]
fn shapes_and_sentences() {
    // Name, sweeps, known node readiness, overall shape, and a prefix of the first problem's sentence.
    type Row = (&'static str, &'static [&'static [&'static str]], &'static [(&'static str, bool)], Shape, &'static str);
    let rows: [Row; 25] = [
        ("healthy", &[&["...", "...", "..."]], &[], Shape::Healthy, ""),
        (
            "one path without a tunnel",
            &[&[".x.", "...", "..."]],
            &[],
            Shape::Pair,
            "API server s1 has no session to s2's agent; all other paths work; try restarting k3s on s2 (without \
             k3s, the kubelet) with `maint run s2 --scope service-restart -- ssh -t s2 sudo systemctl restart k3s`; maint does not fix this automatically",
        ),
        (
            "one path with an error that is not from a tunnel",
            &[&["...r.", ".....", "....."]],
            &[],
            Shape::Pair,
            "API server s1 cannot open a connection to the kubelet on a4; all other paths work; try \
             restarting k3s-agent on a4",
        ),
        (
            "a tunnel error, and no API server reaches the kubelet",
            &[&["...x.", "...? ", "...? "]],
            &[],
            Shape::Pair,
            "API server s1 cannot open a connection to the kubelet on a4; all other evaluated paths work",
        ),
        (
            "the diagonal alone",
            &[&["x..", "...", "..."]],
            &[],
            Shape::Pair,
            "API server s1 cannot open a connection to the kubelet on s1; all other paths work; both are on the \
             same node, where k3s uses no tunnel, so try restarting the kubelet on s1",
        ),
        (
            "a column, its own API server excepted",
            &[&["..x", "..x", "..."]],
            &[],
            Shape::Column,
            "only the API server on s3 can open a connection to its kubelet; all other paths work; the local \
             API server needs no tunnel, so the likely cause is the tunnels of s3, not its kubelet",
        ),
        (
            "a dead agent",
            &[&["...x.", "...x.", "...x."]],
            &[],
            Shape::Column,
            "no API server can open a connection to the kubelet on a4; all other paths work; the kubelet, agent \
             or network of a4 is down; try restarting it; maint does not fix this automatically",
        ),
        (
            "the same, and the node is not Ready",
            &[&["...x.", "...x.", "...x."]],
            &[("a4", false), ("a5", true)],
            Shape::Column,
            "no API server can open a connection to the kubelet on a4; all other paths work; node a4 is not \
             Ready, so its kubelet or network is down",
        ),
        (
            "the same, and the node is Ready",
            &[&["...x.", "...x.", "...x."]],
            &[("a4", true)],
            Shape::Column,
            "no API server can open a connection to the kubelet on a4; all other paths work; node a4 is Ready, \
             so check its tunnels and port 10250",
        ),
        (
            "a dead kubelet of a server: the diagonal too",
            &[&["..x", "..x", "..x"]],
            &[],
            Shape::Column,
            "no API server can open a connection to the kubelet on s3",
        ),
        (
            "a late server",
            &[&[".xx", "...", "..."]],
            &[],
            Shape::Row,
            "API server s1 cannot open a connection to any other node's kubelet; all other paths work; s1 \
             probably started late and its peers never connected to it; try restarting k3s on s1 with `maint run s1 \
             --scope service-restart --override kubelet-reachability=repair -- ssh -t s1 sudo systemctl restart k3s`, then k3s or \
             k3s-agent on its peers, one at a time; maint does not fix this automatically",
        ),
        (
            "everything",
            &[&[".xx", "x.x", "xx."]],
            &[],
            Shape::Everything,
            "no API server can open a connection to any other node's kubelet; no single node is at fault, so \
             check the network, TLS and permissions",
        ),
        (
            "two paths: no note on the others",
            &[&[".x.", "..x", "..."]],
            &[],
            Shape::Several,
            "API server s1 has no session to s2's agent; try restarting k3s on s2 (without k3s, the kubelet) with \
             `maint run s2 --scope service-restart --override kubelet-reachability=repair --",
        ),
        (
            "two dead agents",
            &[&["...xx", "...xx", "...xx"]],
            &[],
            Shape::Several,
            "no API server can open a connection to the kubelet on a4",
        ),
        (
            "an API server that does not respond",
            &[&["ddd", "...", "..."]],
            &[],
            Shape::ServerDown,
            "API server s1 does not respond, so no kubelet is reachable through it; restore the API server; \
             maint does not fix this automatically",
        ),
        (
            "a node that is off: its API server and its column",
            &[&["ddd", "x..", "x.."]],
            &[("s1", false)],
            Shape::Several,
            "API server s1 does not respond",
        ),
        (
            "an unhealthy kubelet",
            &[&["..u", "..u", "..u"]],
            &[],
            Shape::Unhealthy,
            "the kubelet on s3 is reachable through API server s1, s2, s3 but does not report healthy",
        ),
        (
            "nothing broken and one path unknown",
            &[&["...", ".?.", "..."]],
            &[],
            Shape::Unknown,
            "1 of 9 paths could not be evaluated: API server s2 to node s2 (forbidden: the probe needs \
             permission to `get` `nodes/proxy`); an unverified path does not count as reachable",
        ),
        (
            "a broken path takes precedence over an unknown one",
            &[&[".x.", "..?", "..."]],
            &[],
            Shape::Pair,
            "API server s1 has no session to s2's agent; all other evaluated paths work",
        ),
        (
            "a partial sweep around one node",
            &[&["   .", "   x", "   ."]],
            &[],
            Shape::Pair,
            "API server s2 has no session to a4's agent; all other evaluated paths work",
        ),
        (
            "broke between sweeps",
            &[&["...", "...", "..."], &[".x.", "...", "..."]],
            &[],
            Shape::Pair,
            "API server s1 has no session to s2's agent; all other paths work",
        ),
        (
            "flapping, and broken in the last sweep",
            &[&[".x.", "...", "..."], &["...", "...", "..."], &[".x.", "...", "..."]],
            &[],
            Shape::Pair,
            "API server s1 has no session to s2's agent; it is flapping (failed in 2 of 3 sweeps); all other \
             paths work",
        ),
        (
            "flapping, and reachable in the last sweep",
            &[&["...", "...", "..."], &[".x.", "...", "..."], &["...", "...", "..."]],
            &[],
            Shape::Flapping,
            "flapping paths (API server to node), reachable in the last sweep: s1 to s2; one passing sweep does \
             not verify a flapping tunnel",
        ),
        (
            "it healed",
            &[&[".x.", "x..", "..."], &["...", "...", "..."]],
            &[],
            Shape::Healed,
            "paths that recovered between sweeps (API server to node): s1 to s2, s2 to s1; tunnels flap for a \
             few minutes after a boot",
        ),
        (
            "an unknown result in between has no effect",
            &[&["...", "...", "..."], &[".?.", "...", "..."], &["...", "...", "..."]],
            &[],
            Shape::Healthy,
            "",
        ),
    ];
    for (row, sweeps, ready, shape, sentence) in rows {
        let sweeps: Vec<Matrix> = sweeps.iter().map(|rows| matrix(rows)).collect();
        let diagnosis = diagnose_sweeps(&sweeps, ready);
        assert_eq!(diagnosis.shape, shape, "{row}: {diagnosis:?}");
        let first = diagnosis
            .problems
            .first()
            .map_or_default(|problem| crate::text::command::plain(&problem.sentence()).into_owned());
        assert!(first.starts_with(sentence), "{row}: {first}");
        assert_eq!(sentence.is_empty(), diagnosis.problems.is_empty(), "{row}: {diagnosis:?}");
    }
}

#[test]
fn reports_every_failed_cell_and_leaves_remedies_to_the_user() {
    // All 4^6 combinations for two API servers and three nodes.
    const SIGNS: [char; 4] = ['.', 'x', 'u', '?'];
    let mut count = 0;
    for number in 0..4_usize.pow(6) {
        let sign = |path: u32| SIGNS[number / 4_usize.pow(path) % 4];
        let row = |first: u32| (first..first + 3).map(sign).collect::<String>();
        let sweep = matrix(&[&row(0), &row(3)]);
        let diagnosis = diagnose_sweeps(std::slice::from_ref(&sweep), &[]);
        let failed: BTreeSet<PathId> = sweep
            .paths
            .iter()
            .filter(|path| path.verdict != PathVerdict::Reachable)
            .map(|path| PathId { server: path.server.clone(), node: path.node.clone() })
            .collect();
        let reported: BTreeSet<PathId> = diagnosis.problems.iter().flat_map(|problem| problem.pairs.clone()).collect();
        assert_eq!(reported, failed, "{number}");
        for problem in diagnosis.problems.iter().filter(|problem| problem.is_broken()) {
            assert!(problem.advice.ends_with("maint does not fix this automatically"), "{number}: {}", problem.advice);
        }
        let broken = diagnosis.problems.iter().any(PathFault::is_broken);
        let expected = (failed.is_empty(), broken);
        assert_eq!(
            (diagnosis.shape == Shape::Healthy, diagnosis.shape != Shape::Unknown && !failed.is_empty()),
            expected
        );
        count += 1;
    }
    assert_eq!(count, 4_096);
    assert_eq!(testing::SERVERS.len(), 3);
}

#[test]
fn no_restart_is_advised_for_a_node_that_a_run_waits_for() {
    let sweep = matrix(&["...xx", "...xx", "...xx"]);
    let context = Context { awaited: BTreeSet::from(["a4"]), ..Context::default() };
    let found = diagnose(&sweep.paths, &context).problems;

    let [awaited, other] = found.as_slice() else { panic!("{found:?}") };
    let remedy = &awaited.explanation.as_ref().expect("an explanation").remedy;
    assert_eq!(remedy, "a4 is being maintained, so wait until it is back");
    assert!(awaited.advice.ends_with(remedy), "{}", awaited.advice);
    assert!(other.advice.contains("try restarting"), "{}", other.advice);
}

#[test]
fn an_api_server_that_a_run_waits_for_needs_no_repair() {
    let sweep = matrix(&["ddd", "x..", "x.."]);
    let context = Context { awaited: BTreeSet::from(["s1"]), ..Context::default() };
    let found = diagnose(&sweep.paths, &context).problems;

    assert_eq!(found[0].shape, Shape::ServerDown);
    for problem in found {
        assert_eq!(
            problem.explanation.expect("an explanation").remedy,
            "s1 is being maintained, so wait until it is back"
        );
        assert!(problem.advice.ends_with("so wait until it is back"), "{}", problem.advice);
    }
}
