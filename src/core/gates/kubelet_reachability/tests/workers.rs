//! Tests for clusters with workers: tolerated failures and partial sweeps.

use super::*;
use crate::testing::make_worker;

/// Adds two workers, `a4` and `a5`, to the three servers.
fn with_workers(case: &mut Case, rows: &[&str]) {
    let names = ["worker1", "worker2", "worker3", "a4", "a5"];
    let documents: Vec<Value> = names
        .into_iter()
        .map(|name| {
            let mut document = node(name);
            if name.starts_with('a') {
                make_worker(&mut document);
            }
            document
        })
        .collect();
    case.facts.nodes = good(&documents);
    matrix(case, &names, rows);
}

#[test]
fn tolerates_failed_workers_below_the_limit() {
    let rows: [Row; 11] = [
        (
            "all reachable",
            ALL_REACHABLE,
            |c| with_workers(c, &[".....", ".....", "....."]),
            Pass,
            Reason::Passed,
            "15 paths from 3 API servers to the kubelets reachable",
        ),
        (
            "one worker and a limit of 1",
            ALL_REACHABLE,
            |c| with_workers(c, &["...x.", "...x.", "...x."]),
            Block,
            KubeletUnreachable,
            "no API server can open a connection to the kubelet on a4",
        ),
        (
            "one worker of two",
            ALL_REACHABLE,
            |c| {
                c.settings.limits.max_unavailable = 2;
                with_workers(c, &["...x.", "...x.", "...x."]);
            },
            Warn,
            KubeletUnreachable,
            "tolerated while fewer than 2 workers fail (max_unavailable)",
        ),
        (
            "two workers of two",
            ALL_REACHABLE,
            |c| {
                c.settings.limits.max_unavailable = 2;
                with_workers(c, &["...x.", "...x.", "....?"]);
            },
            Block,
            KubeletUnreachable,
            "); and 2 more",
        ),
        (
            "a control-plane node, strictly",
            ALL_REACHABLE,
            |c| {
                c.settings.limits.max_unavailable = 9;
                with_workers(c, &["..x..", ".....", "....."]);
            },
            Block,
            KubeletUnreachable,
            "API server worker1 has no session to worker3's agent",
        ),
        (
            "an API server that does not respond, strictly",
            ALL_REACHABLE,
            |c| {
                c.settings.limits.max_unavailable = 9;
                with_workers(c, &["ddddd", ".....", "....."]);
            },
            Block,
            APIServerUnreachable,
            "API server worker1 does not respond, so no kubelet is reachable through it; restore the API server",
        ),
        (
            "the target is a worker, strictly",
            ALL_REACHABLE,
            |c| {
                c.settings.limits.max_unavailable = 9;
                c.target = "a4".into();
                with_workers(c, &["...x.", ".....", "....."]);
            },
            Block,
            KubeletUnreachable,
            "API server worker1 has no session to a4's agent",
        ),
        (
            "an ignored worker is not checked",
            ALL_REACHABLE,
            |c| {
                c.settings.limits.ignore_nodes = vec!["a4".into(), "worker3".into()];
                with_workers(c, &["...x.", "...x.", "...  "]);
            },
            Unknown,
            KubeletPathUnknown,
            "1 of 12 paths could not be checked: API server worker3 to node a5 (not in the sweep)",
        ),
        (
            "too large for a full sweep: the column of the target",
            ALL_REACHABLE,
            |c| {
                with_workers(c, &["...  ", ".....", "...  "]);
                only_around(c, "worker2");
            },
            Pass,
            Reason::Passed,
            "7 paths involving worker2 reachable; the full matrix of 15 is too large to probe",
        ),
        (
            "too large, and one of the target's paths is broken",
            &[".x.", "...", "..."],
            |c| only_around(c, "worker2"),
            Block,
            KubeletUnreachable,
            "API server worker1 has no session to worker2's agent",
        ),
        (
            "around another node",
            ALL_REACHABLE,
            |c| only_around(c, "worker3"),
            Unknown,
            KubeletPathUnknown,
            "4 of 9 paths could not be checked: API server worker1 to node worker1 (not in the sweep)",
        ),
    ];
    check(Moment::Start, &rows);
}

/// Keeps only the paths that involve this node, as the sweep of a large matrix does.
fn only_around(case: &mut Case, node: &str) {
    let Observation::Known { value, .. } = &mut case.facts.matrix else { panic!("a matrix") };
    value.cells.retain(|cell| cell.node == node || cell.server == node);
    value.around = Some(node.to_owned());
}
