//! A leader freezes for longer than its Lease with a request in flight, and then resumes.

use super::*;
use crate::trace::Step;

/// Whether a step is a client's write that arrived. Writes of the Lease and of Events need no leadership and are
/// excluded.
fn wrote(step: &Step, client: &str) -> bool {
    let write = matches!(step.verb, "create" | "update" | "patch" | "delete");
    step.client == client && write && step.code != 0 && !matches!(step.resource.as_str(), "leases" | "events")
}

/// The old leader's writes that arrive after the new leader's first write.
fn late(result: &SimulationResult) -> Vec<&Step> {
    let steps = &result.history.steps;
    let Some(first) = steps.iter().position(|step| wrote(step, REPLICAS[1])) else { return Vec::new() };
    steps.iter().skip(first).filter(|step| wrote(step, REPLICAS[0])).collect()
}

fn is_eviction(step: &Step) -> bool {
    step.subresource == "eviction"
}

#[test]
#[ignore = "long"]
fn resumed_old_leader_changes_nothing() {
    let (mut points, mut arrived) = (0, 0);
    for name in ["drain", "back-out"] {
        let scenario = Scenario::named(name).expect("a scenario");
        let baseline = run_scenario(scenario, &Plan { seed: 1, ..Plan::default() });
        let writes = fault_points(&baseline, REPLICAS[0]).into_iter().step_by(sample::or_full(5, 1));
        for k in sample::thin(writes, 8, 2) {
            let plan = Plan { seed: 1, script: vec![(REPLICAS[0], k, Fault::Freeze)], ..Plan::default() };
            let result = run_scenario(scenario, &plan);
            let late = late(&result);
            let lines: Vec<String> = late.iter().map(|step| step.line()).collect();
            let row = || format!("{name}, frozen at write {k}: late {lines:#?}\n{}", details(&result));
            // The evictions of one batch are in flight together. Other writes are sent one at a time.
            assert!(late.len() <= 1 || late.iter().all(|step| is_eviction(step)), "{}", row());
            for step in &late {
                assert!(step.code >= 400 || is_eviction(step), "{}", row());
            }
            // A late eviction affects only a pod that was to be evicted anyway.
            let other = result.violations.iter().filter(|found| !late.iter().any(|step| step.number == found.step));
            assert_eq!(other.collect::<Vec<_>>(), Vec::<&Violation>::new(), "{}", row());
            assert_eq!(result.end, baseline.end, "{}", row());
            points += 1;
            arrived += late.len();
        }
    }
    assert!(arrived > sample::pick(0, 2, 20), "too few requests arrived late for a meaningful test: {arrived}");
    println!("{arrived} requests of the old leader arrived after the new one had written");
    println!("figure sim.frozen_points {points} points");
}
