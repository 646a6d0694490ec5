//! Crash points: a replica that crashes at any of its writes does not change the result.

use super::*;

/// The three ways to crash at a write.
pub(super) const MODES: [Fault; 3] = [Fault::StopBefore, Fault::StopUnanswered, Fault::StopAnswered];

/// The crash modes for write `k`. A sample rotates through them.
pub(super) fn modes(k: u64) -> impl Iterator<Item = Fault> {
    (0..).zip(MODES).filter(move |(index, _)| sample::is_full() || k % 3 == *index).map(|(_, mode)| mode)
}

/// A sample uses the faster transport.
fn run_scenario(scenario: &Scenario, plan: &Plan) -> SimulationResult {
    run_scenario_with(sample::or_full(Transport::Typed, Transport::Api), scenario, plan)
}

/// Crashes the leader at every write of a scenario. Returns the number of crash points.
fn sweep(turn: usize, name: &str) -> u64 {
    let scenario = Scenario::named(name).expect("a scenario");
    let baseline = run_scenario(scenario, &Plan { seed: 1, ..Plan::default() });
    let writes = baseline.writes[REPLICAS[0]];
    assert!(writes > 20 && baseline.violations.is_empty(), "{name}: {writes}");
    let mut points = 0;
    // The other scenarios share most of their writes with `drain`.
    let stride = if name == "drain" { 1 } else { sample::or_full(3, 1) };
    let writes = fault_points(&baseline, REPLICAS[0]).into_iter().step_by(stride);
    for k in sample::thin(writes, 10, turn) {
        for mode in modes(k) {
            let plan = Plan { seed: 1, script: vec![(REPLICAS[0], k, mode)], ..Plan::default() };
            let result = run_scenario(scenario, &plan);
            let row =
                || format!("{name}, {mode:?} at write {k} ({})\n{}", point(&result, REPLICAS[0], k), details(&result));
            assert_eq!(result.hits.values().sum::<u64>(), 1 + u64::from(mode == Fault::StopAnswered), "{}", row());
            assert_eq!(result.end, baseline.end, "{}", row());
            assert_eq!(result.violations, Vec::new(), "{}", row());
            points += 1;
        }
    }
    assert!(points > 0, "{name}");
    points
}

/// The k-th write of a replica.
fn point(result: &SimulationResult, client: &str, k: u64) -> String {
    let at = usize::try_from(k - 1).unwrap_or(usize::MAX);
    writes_of(result, client).nth(at).map_or_else(String::new, crate::trace::Step::line)
}

#[test]
#[ignore = "long"]
fn crash_at_any_write_does_not_change_the_result() {
    let points: u64 = std::thread::scope(|scope| {
        let sweeps = ["held", "back-out", "drain", "cordon-only", "cancelled"];
        let spawn = |(turn, name)| scope.spawn(move || sweep(turn, name));
        let running: Vec<_> = sweeps.into_iter().enumerate().map(spawn).collect();
        running.into_iter().map(|sweep| sweep.join().expect("no row failed")).sum()
    });
    println!("figure crash_points {points} points");
}

#[test]
#[ignore = "long"]
fn crash_during_hand_over_does_not_fail_the_run() {
    let scenario = Scenario::named("leader-on-target").expect("a scenario");
    let baseline = run_scenario(scenario, &Plan { seed: 1, ..Plan::default() });
    for name in REPLICAS {
        assert!(
            writes_of(&baseline, name).any(|step| step.resource == "maintenances"),
            "both lead: {:?}",
            baseline.writes
        );
    }
    let mut points = 0;
    for client in REPLICAS {
        let writes = fault_points(&baseline, client).into_iter().step_by(sample::or_full(2, 1));
        for k in sample::thin(writes, 12, 1) {
            for mode in modes(k) {
                let plan = Plan { seed: 1, script: vec![(client, k, mode)], ..Plan::default() };
                let result = run_scenario(scenario, &plan);
                let row =
                    || format!("{client}, {mode:?} at write {k} ({})\n{}", point(&result, client, k), details(&result));
                assert_eq!(result.violations, Vec::new(), "{}", row());
                let succeeded = result.end.phase == "Succeeded" && result.end.boots == 1 && !result.end.unschedulable;
                assert!(succeeded, "{}", row());
                points += 1;
            }
        }
    }
    println!("figure sim.hand_over_crash_points {points} points");
}
