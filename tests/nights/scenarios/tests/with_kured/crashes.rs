//! One crash of the leader does not end a healthy night, wherever the replicas run.

use maint_core::config::RunSettings;

use super::*;
use crate::scenarios::kured::scenario::SUCCESS;
use crate::scenarios::tests::crashes::MODES;

/// The nodes of the first leader and of the standby.
const PLACEMENTS: [[&str; 2]; 6] = [["n1", "n2"], ["n1", "n3"], ["n2", "n1"], ["n2", "n3"], ["n3", "n1"], ["n3", "n2"]];
/// The process restarts in its pod, or the pod is replaced long after the Lease has expired.
const REPLACEMENT_DELAYS: [Option<Duration>; 2] = [None, Some(Duration::from_secs(150))];

fn night(placement: [&'static str; 2]) -> Scenario {
    // Deadlines keep running without a leader, and those of the other scenarios are shortened.
    let configure = |settings: &mut Settings| {
        let (run, defaults) = (&mut settings.run, RunSettings::default());
        run.drain_timeout_seconds = defaults.drain_timeout_seconds;
        run.handover_timeout_seconds = defaults.handover_timeout_seconds;
        run.verify_timeout_seconds = defaults.verify_timeout_seconds;
    };
    Scenario { replica_nodes: Some(placement), configure, ..SUCCESS }
}

/// The writes of a night at which a replica crashes. A sample has only the cordons.
fn crash_points(placement: [&'static str; 2]) -> Vec<(&'static str, u64)> {
    let baseline = run_scenario(&night(placement), &Plan { seed: 1, ..Plan::default() });
    let is_point = |step: &crate::trace::Step| {
        let cordons = step.body.as_deref().is_some_and(|body| body["spec"]["unschedulable"] == true);
        sample::or_full(cordons, !matches!(step.resource.as_str(), "leases" | "events"))
    };
    let mut points = Vec::new();
    for client in REPLICAS {
        let writes = (1..).zip(writes_of(&baseline, client));
        points.extend(writes.filter(|(_, step)| is_point(step)).map(|(k, _)| (client, k)));
    }
    assert!(points.len() >= 3, "{placement:?}: {points:?}");
    points
}

#[test]
#[ignore = "long"]
fn every_node_reboots_despite_one_crash() {
    let mut rows = Vec::new();
    for (index, placement) in PLACEMENTS.into_iter().enumerate().take(sample::or_full(1, PLACEMENTS.len())) {
        for ((client, k), mode) in crash_points(placement).into_iter().zip(MODES.into_iter().cycle().skip(index)) {
            rows.extend(REPLACEMENT_DELAYS.map(|delay| (placement, (client, k, mode), delay)));
        }
    }
    let rows: Vec<_> = sample::thin(rows, 6, 3).collect();
    let failures = sample::map_in_parallel(rows.iter(), |row| {
        let &(placement, crash, replacement_delay) = row;
        let plan = Plan { seed: 1, script: vec![crash], replacement_delay, ..Plan::default() };
        let result = run_scenario(&night(placement), &plan);
        let statuses = result.end.maintenances.iter().flat_map(|run| &run.status);
        let is_complete = result.finished
            && statuses.map(|status| status.outcome.as_str()).eq(["Proven"; 3])
            && result.end.boots.values().all(|boots| *boots == 1);
        let has_crashed = !result.hits.is_empty();
        (!has_crashed || !is_complete || !result.violations.is_empty())
            .then(|| format!("{row:?}: {:?}\n{}", result.violations, result.details()))
    });
    let failures: Vec<String> = failures.into_iter().flatten().collect();
    assert!(failures.is_empty(), "{} of {} nights:\n{}", failures.len(), rows.len(), failures.join("\n\n"));
    println!("figure sim.night_crash_points {} points", rows.len());
}
