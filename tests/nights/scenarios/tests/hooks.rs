//! Hooks that are Jobs, run by the real service, also when its leader crashes.

use maint_core::api::names;

use super::*;
use crate::invariants::views::{changes, label};

/// The step of each Job that was created, in order.
fn jobs(result: &SimulationResult) -> String {
    let all = result.history.steps.iter().flat_map(|step| changes(step, "batch", "jobs"));
    let created = all.filter(|change| change.before.is_none()).filter_map(|change| change.after.as_deref());
    created.filter_map(|job| label(job, "maint.dev/hook-step")).collect::<Vec<_>>().join(" ")
}

#[test]
#[ignore = "long"]
fn jobs_run_around_the_maintenance_and_never_on_the_target() {
    let expected = [
        ("pre post", "post-hook noout passed"),
        ("pre post", "pre-hook noout failed: timed out: its pod is still Running"),
        ("pre post post", "post-hook noout failed: exit code 1"),
    ];
    assert_eq!(HOOKS.len(), expected.len());
    for (scenario, (steps, text)) in HOOKS.iter().zip(expected) {
        let result = super::scenarios::check(scenario);
        assert_eq!(jobs(&result), steps, "{}", details(&result));
        assert!(details(&result).contains(text), "{}", details(&result));
        let written = |resource: &'static str| {
            let all = result.history.steps.iter().flat_map(move |step| changes(step, "", resource));
            all.filter_map(|change| change.after.as_deref())
        };
        let mut pods = written("pods").filter(|pod| object::namespace(pod) == names::HOOKS);
        assert!(pods.all(|pod| object::text(pod, "/spec/nodeName") != TARGET));
        let target = written("nodes").filter(|node| object::name(node) == TARGET);
        let mut excluded: Vec<bool> = target.map(|node| label(node, names::LABEL_EXCLUDED.0).is_some()).collect();
        excluded.dedup();
        assert_eq!(excluded, [false, true, false]);
    }
}

#[test]
fn a_crash_neither_repeats_nor_skips_a_job() {
    // A sample takes the first scenario.
    for scenario in &HOOKS[..sample::or_full(1, 2)] {
        let baseline = run_scenario_with(Transport::Typed, scenario, &Plan { seed: 1, ..Plan::default() });
        // A sample crashes at the writes of Jobs, and at the write before each.
        let writes: Vec<&str> = writes_of(&baseline, REPLICAS[0]).map(|step| step.resource.as_str()).collect();
        let near_jobs = (1_u64..).zip(writes.windows(2)).filter(|(_, pair)| pair.contains(&"jobs")).map(|(k, _)| k);
        let points: Vec<u64> =
            if sample::is_full() { fault_points(&baseline, REPLICAS[0]) } else { near_jobs.collect() };
        assert!(points.len() >= 4, "{points:?}");
        for k in sample::thin(points, 4, 1) {
            let plan = Plan { seed: 1, script: vec![(REPLICAS[0], k, Fault::StopUnanswered)], ..Plan::default() };
            let result = run_scenario_with(Transport::Typed, scenario, &plan);
            let row = format!("{} at write {k}\n{}", scenario.name, details(&result));
            assert_eq!(result.violations, Vec::new(), "{row}");
            assert_eq!((&result.end, jobs(&result).as_str()), (&baseline.end, "pre post"), "{row}");
        }
    }
}
