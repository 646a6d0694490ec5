//! A Deployment with one replica serves throughout a drain, whatever happens during its surge.

use std::collections::BTreeSet;

use super::*;
use crate::cluster::controller_uid;
use crate::invariants::views::{changes, has_surge_label, is_eviction, is_released, label};
use crate::scenarios::surges::{DEPLOYMENTS, LEFT_RELEASED};
use crate::trace::Step;

/// How often a Deployment lost its last Ready pod, and the pods that it has at the end.
fn service<'a>(result: &'a SimulationResult, name: &str) -> (usize, Vec<&'a Value>) {
    let (mut pods, mut outages) = (BTreeMap::<&str, &Value>::new(), 0);
    let serves = |pods: &BTreeMap<&str, &Value>| pods.values().any(|pod| object::is_true(pod, "Ready"));
    for change in result.history.steps.iter().flat_map(|step| changes(step, "", "pods")) {
        let served = serves(&pods);
        match change.after.as_deref().filter(|pod| label(pod, "app") == Some(name) && !object::is_deleting(pod)) {
            Some(pod) => pods.insert(&change.key.name, pod),
            None => pods.remove(change.key.name.as_str()),
        };
        outages += usize::from(served && !serves(&pods));
    }
    (outages, pods.into_values().collect())
}

/// Checks that each Deployment has served without a gap and has exactly its replicas, all with an owner.
fn check_service(scenario: &Scenario, result: &SimulationResult, row: &str) {
    let replicas = match scenario.name {
        "surge-scaled-to-zero" | "surge-deleted" => 0,
        "surge-scaled-up" => 2,
        _ => 1,
    };
    for name in DEPLOYMENTS {
        let (outages, pods) = service(result, name);
        assert_eq!((outages, pods.len()), (usize::from(replicas == 0), replicas), "{name}, {row}\n{}", details(result));
        assert!(pods.iter().all(|pod| controller_uid(pod).is_some() && !has_surge_label(pod)), "{name}, {row}");
    }
}

/// Names a write of maint to a pod of the Deployments.
fn pod_write(step: &Step) -> Option<&'static str> {
    let change = changes(step, "", "pods").find(|_| DEPLOYMENTS.iter().any(|name| step.name.starts_with(name)))?;
    Some(match change.after.as_deref().is_some_and(is_released) {
        _ if is_eviction(step) => "evict",
        true => "release",
        false if change.before.as_deref().is_some_and(is_released) => "restore",
        false => "remove-label",
    })
}

#[test]
#[ignore = "long"]
fn single_replicas_serve_whatever_happens_during_their_surge() {
    sample::map_in_parallel(sample::thin(SURGES, 3, 0), |scenario| {
        let result = super::scenarios::check_with(sample::or_full(Transport::Typed, Transport::Api), scenario);
        check_service(scenario, &result, scenario.name);
        let writes: Vec<&str> = writes_of(&result, REPLICAS[0]).filter_map(pod_write).collect();
        let each_twice = |kinds: &[&'static str]| kinds.iter().flat_map(|kind| [*kind; 2]).collect::<Vec<_>>();
        // Both pods are released before either is evicted, so the surges run side by side.
        let expected = match scenario.name {
            "surge" | "surge-deleted" => each_twice(&["release", "evict"]),
            "surge-forbidden" => Vec::new(),
            "surge-halted" => each_twice(&["release", "restore", "release", "evict"]),
            _ if scenario.boots == 0 => each_twice(&["release", "restore", "remove-label"]),
            _ => return assert!(writes.starts_with(&["release"; 2]), "{}: {writes:?}", scenario.name),
        };
        assert_eq!(writes, expected, "{}\n{}", scenario.name, details(&result));
    });
}

#[test]
fn leader_cleans_up_without_a_rule_and_after_a_refusal() {
    let result = super::scenarios::check_with(Transport::Typed, &LEFT_RELEASED);
    let steps = result.history.steps.iter().filter(|step| step.name.ends_with("-first"));
    let writes: Vec<_> = steps.filter_map(|step| Some((pod_write(step)?, step.name.split('-').next()?))).collect();
    assert_eq!(writes[0], ("restore", "solo"));
    assert!(
        [("remove-label", "solo"), ("evict", "guarded")].iter().all(|write| writes[1..3].contains(write)),
        "{writes:?}"
    );
}

#[test]
#[ignore = "long"]
fn crash_at_any_write_of_a_surge_leaves_no_orphan_and_causes_no_outage() {
    let is_chosen = |scenario: &&Scenario| sample::is_full() || ["surge", "surge-never-ready"].contains(&scenario.name);
    let crashed = sample::map_in_parallel(SURGES.iter().filter(is_chosen), |scenario| {
        let baseline = run_scenario_with(Transport::Typed, scenario, &Plan { seed: 1, ..Plan::default() });
        let writes: Vec<Option<&str>> = writes_of(&baseline, REPLICAS[0]).map(pod_write).collect();
        let mut crashed = Vec::new();
        for (k, write) in (1..).zip(writes) {
            // A sample crashes only at the first write of each kind to the pods.
            if !sample::is_full() && (write.is_none() || crashed.contains(&write)) {
                continue;
            }
            for mode in super::crashes::modes(k) {
                let plan = Plan { seed: 1, script: vec![(REPLICAS[0], k, mode)], ..Plan::default() };
                let result = run_scenario_with(Transport::Typed, scenario, &plan);
                let row = format!("{}, {mode:?} at write {k} ({write:?})", scenario.name);
                assert_eq!(result.violations, Vec::new(), "{row}\n{}", details(&result));
                let ends = |result: &SimulationResult| (result.ends(), result.end.boots, result.end.unschedulable);
                assert_eq!(ends(&result), ends(&baseline), "{row}\n{}", details(&result));
                check_service(scenario, &result, &row);
                crashed.push(write);
            }
        }
        crashed
    });
    let crashed = crashed.concat();
    assert_eq!(
        crashed.iter().flatten().copied().collect::<BTreeSet<_>>(),
        ["evict", "release", "remove-label", "restore"].into()
    );
    println!("figure sim.surge_crash_points {} points", crashed.len());
}
