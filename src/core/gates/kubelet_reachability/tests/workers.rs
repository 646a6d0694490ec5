//! Tests for clusters with workers: tolerated failures and partial sweeps.

use super::*;

/// Adds two workers, `a4` and `a5`, to the three servers.
fn add_workers(world: &mut World) {
    world.of(Nodes).extend(["a4", "a5"].map(worker));
}

fn sweep_workers(case: &mut Case, rows: &[&str]) {
    matrix(case, &["worker1", "worker2", "worker3", "a4", "a5"], rows);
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
