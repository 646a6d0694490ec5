//! Tests for clusters with workers: tolerated failures and partial sweeps.

use super::*;

/// Adds two workers, `a4` and `a5`, to the three servers.
fn add_workers(world: &mut World) {
    world.of(Nodes).extend(["a4", "a5"].map(worker));
}

fn sweep_workers(case: &mut Case, rows: &[&str]) {
    matrix(case, &["worker1", "worker2", "worker3", "a4", "a5"], rows);
}

pub(super) fn failed_workers() -> Table {
    let rows: &[Row] = &[
        when("all reachable")
            .cluster(add_workers)
            .input(|c| sweep_workers(c, &[".....", ".....", "....."]))
            .passes("15 paths from 3 API servers to the kubelets reachable"),
        when("one worker and a limit of 1")
            .cluster(add_workers)
            .input(|c| sweep_workers(c, &["...x.", "...x.", "...x."]))
            .blocks(KubeletUnreachable, "no API server can open a connection to the kubelet on a4"),
        when("one worker of two")
            .cluster(add_workers)
            .input(|c| {
                c.settings.limits.max_unavailable = 2;
                sweep_workers(c, &["...x.", "...x.", "...x."]);
            })
            .warns(KubeletUnreachable, "tolerated while fewer than 2 workers fail (max_unavailable)"),
        when("two workers of two")
            .cluster(add_workers)
            .input(|c| {
                c.settings.limits.max_unavailable = 2;
                sweep_workers(c, &["...x.", "...x.", "....?"]);
            })
            .blocks(KubeletUnreachable, "); and 2 more"),
        when("a control-plane node, strictly")
            .cluster(add_workers)
            .input(|c| {
                c.settings.limits.max_unavailable = 9;
                sweep_workers(c, &["..x..", ".....", "....."]);
            })
            .blocks(KubeletUnreachable, "API server worker1 has no session to worker3's agent"),
        when("an API server that does not respond, strictly")
            .cluster(add_workers)
            .input(|c| {
                c.settings.limits.max_unavailable = 9;
                sweep_workers(c, &["ddddd", ".....", "....."]);
            })
            .blocks(
                APIServerUnreachable,
                "API server worker1 does not respond, so no kubelet is reachable through it; restore the API \
                 server",
            ),
        when("the target is a worker, strictly")
            .cluster(add_workers)
            .input(|c| {
                c.settings.limits.max_unavailable = 9;
                c.target = "a4".into();
                sweep_workers(c, &["...x.", ".....", "....."]);
            })
            .blocks(KubeletUnreachable, "API server worker1 has no session to a4's agent"),
        when("an ignored worker is not checked")
            .cluster(add_workers)
            .input(|c| {
                c.settings.limits.ignore_nodes = vec!["a4".into(), "worker3".into()];
                sweep_workers(c, &["...x.", "...x.", "...  "]);
            })
            .is_unknown(
                KubeletPathUnknown,
                "1 of 12 paths could not be checked: API server worker3 to node a5 (not in the sweep)",
            ),
        when("too large for a full sweep: the column of the target")
            .cluster(add_workers)
            .input(|c| {
                sweep_workers(c, &["...  ", ".....", "...  "]);
                only_around(c, "worker2");
            })
            .passes("7 paths involving worker2 reachable; the full matrix of 15 is too large to probe"),
        when("too large, and one of the target's paths is broken")
            .input(|c| {
                sweep(c, &[".x.", "...", "..."]);
                only_around(c, "worker2");
            })
            .blocks(KubeletUnreachable, "API server worker1 has no session to worker2's agent"),
        when("around another node").input(|c| only_around(c, "worker3")).is_unknown(
            KubeletPathUnknown,
            "4 of 9 paths could not be checked: API server worker1 to node worker1 (not in the sweep)",
        ),
    ];
    table(&[Start], rows)
}

/// The target is the server `worker2`, whose paths are the second row.
#[test]
fn a_rebooted_server_must_reach_every_working_worker() {
    fn broken_before(case: &mut Case) {
        case.run = Some(RunContext { baseline: vec![overridden("worker2", "a4")], ..RunContext::default() });
    }
    let rows: [(&str, [&str; 3], fn(&mut World), fn(&mut Case), _); 11] = [
        ("the others reach it", [".....", "...x.", "....."], same, start, Block),
        ("one other reaches it", ["...x.", "...x.", "....."], same, start, Block),
        ("the path is unknown", [".....", "...?.", "....."], same, start, Unknown),
        ("the others were not probed", ["...  ", "...x.", "...  "], same, |case| only_around(case, "worker2"), Block),
        ("the others are down", ["ddddd", "...x.", "ddddd"], same, start, Block),
        ("the others' paths are unknown", ["...?.", "...x.", "...?."], same, start, Block),
        ("no server reaches it", ["...x.", "...x.", "...x."], same, start, Warn),
        ("it is down", ["...  ", "...x.", "...  "], |w| not_ready(w, "a4"), |case| only_around(case, "worker2"), Warn),
        ("its kubelet is unhealthy", [".....", "...u.", "....."], same, start, Warn),
        ("another server's path", ["...x.", ".....", "....."], same, start, Warn),
        ("it was broken before the run", [".....", "...x.", "....."], same, broken_before, Warn),
    ];
    for (row, paths, change_world, change_case, expected) in rows {
        for moment in [Verify, Settle] {
            let mut world = World::healthy();
            add_workers(&mut world);
            change_world(&mut world);
            let mut case = Case { moment, ..world.case() };
            all_reachable(&mut case);
            case.settings.limits.max_unavailable = 9;
            sweep_workers(&mut case, &paths);
            change_case(&mut case);
            let finding = case.evaluate(&GATE);
            assert_eq!(finding.status, expected, "{row} at {moment}: {finding:?}");
        }
    }
}

/// Keeps only the paths that involve this node, as the sweep of a large matrix does.
fn only_around(case: &mut Case, node: &str) {
    let Observation::Known { value, .. } = &mut case.facts.matrix else { panic!("a matrix") };
    value.paths.retain(|path| path.node == node || path.server == node);
    value.around = Some(node.to_owned());
}
