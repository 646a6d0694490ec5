//! With steering, a round moves a pod with a volume once, or twice from the first node, and leaves no taint.

mod redundancy;

use super::*;
use crate::cluster::fixture;
use crate::invariants::views::{changes, is_steering, node_of, started, taints};
use crate::scenarios::round::{RoundResult, Shape};

/// Reboots three nodes, each of which has a pod with a volume. The first has so many pods that stay that the scheduler
/// would not choose it by itself.
fn run_round(plan: &Plan) -> RoundResult {
    let shape = Shape { instances: 0, strict: false, reboot: Duration::from_secs(20), ..Shape::tight() };
    let residents = (0..8).map(|index| {
        let mut set = fixture::daemon_set(&format!("resident{index}"));
        set["spec"]["template"]["spec"]["nodeSelector"] = serde_json::json!({"kubernetes.io/hostname": TARGET});
        set
    });
    let round = sample::block_on(round::simulate_scripted(&shape, plan, residents.collect()));
    assert_eq!((&round.violations, &round.end.left), (&Vec::new(), &Vec::new()), "{plan:?}\n{}", round.details());
    assert_eq!(round.ends(), ["Succeeded Proven"; 3], "{plan:?}\n{}", round.details());
    round
}

/// The nodes of each pod with a volume that moved more often than the order of the runs requires.
fn needless_moves(round: &RoundResult) -> Vec<Vec<&str>> {
    let first = round.history.steps.iter().flat_map(started).map(node_of).next().expect("a run");
    let mut paths: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let written = round.history.steps.iter().flat_map(|step| changes(step, "", "pods"));
    for pod in written.filter_map(|change| change.after.as_deref()) {
        if object::name(pod).starts_with("data") && !node_of(pod).is_empty() {
            let path = paths.entry(object::name(pod)).or_default();
            path.push(node_of(pod));
            path.dedup();
        }
    }
    assert!(paths.len() == 3 && paths.values().all(|path| path.len() > 1), "{paths:?}");
    paths.into_values().filter(|path| path.len() - 1 > if path[0] == first { 2 } else { 1 }).collect()
}

/// The numbers of the leader's writes that add the taint, or that remove it.
fn taint_writes(round: &RoundResult, adds: bool) -> Vec<u64> {
    let has = |node: Option<&Value>| node.is_some_and(|node| taints(node).iter().any(is_steering));
    let numbered = (1..).zip(writes_of(round, REPLICAS[0]));
    let found = numbered.filter(|(_, step)| {
        changes(step, "", "nodes")
            .any(|change| has(change.before.as_deref()) != adds && has(change.after.as_deref()) == adds)
    });
    found.map(|(k, _)| k).collect()
}

#[test]
#[ignore = "long"]
fn steering_moves_a_pod_once_also_if_the_leader_crashes_at_a_taint() {
    let plan = Plan { seed: 1, steers: true, ..Plan::default() };
    let baseline = run_round(&plan);
    assert_eq!(needless_moves(&baseline), Vec::<Vec<&str>>::new());
    if sample::is_full() {
        let without = run_round(&Plan { steers: false, ..plan.clone() });
        assert!(taint_writes(&without, true).is_empty());
        assert!(!needless_moves(&without).is_empty(), "this cluster does not need steering");
    }
    let writes = [true, false].map(|adds| taint_writes(&baseline, adds));
    assert_eq!(writes.each_ref().map(Vec::len), [3, 3], "a node is written twice for each drain before its own");
    // A sample takes the first write of each kind.
    let points = writes.iter().flat_map(|writes| writes.iter().take(sample::or_full(1, 3)));
    let crashes: Vec<_> = points.flat_map(|k| super::crashes::modes(*k).map(|mode| (REPLICAS[0], *k, mode))).collect();
    sample::map_in_parallel(sample::thin(crashes, 2, 0), |crash| {
        let round = run_round(&Plan { script: vec![crash], ..plan.clone() });
        assert!(!round.hits.is_empty() && needless_moves(&round).is_empty(), "{crash:?}\n{}", round.details());
    });
}
