//! Held runs that retry their reboot while runs may overlap, run by the real service.

use maint_engine::request::Field;

use super::*;
use crate::invariants::views::{changes, node_of, phase};
use crate::scenarios::defaults::add_workers;
use crate::scenarios::kured::maintenance_key;
use crate::scenarios::scenario::SUCCESS;

/// Each run and its node. The nodes are in different zones.
const RUNS: [(&str, &str); 2] = [(MAINTENANCE, "a1"), ("b1-night", "b1")];

async fn until(sim: &Simulation, name: &str, wanted: &str) {
    while sim.object(&maintenance_key(name)).is_none_or(|run| phase(&run) != wanted) {
        sleep(Duration::from_secs(1)).await;
    }
}

async fn resume_both_at_once(sim: &Simulation) {
    let person = Person::new(sim, "person");
    sim.with(|world, _, _| world.settings().reboot_does_nothing = true);
    for (name, node) in RUNS {
        person.request_reboot(name, node).await;
        until(sim, name, "Held").await;
    }
    sim.with(|world, _, _| world.settings().reboot_does_nothing = false);
    let [first, second] = RUNS.map(|(name, _)| person.send_to(name, Field::Resume, false));
    tokio::join!(biased; first, second);
    for (name, _) in RUNS {
        until(sim, name, "Succeeded").await;
    }
}

#[test]
fn retries_in_two_zones_take_turns() {
    let scenario = Scenario {
        prepare: |inner, now| add_workers(inner, &RUNS.map(|(_, node)| node), now),
        configure: |settings| {
            let text = "pools = [{ name = 'workers', selector = 'topology.kubernetes.io/zone', max_unavailable = 2 }]";
            settings.pools = Settings::parse(text, "scenario").expect("valid").pools;
            settings.run.return_timeout_seconds = 60;
        },
        script: |sim| Box::pin(resume_both_at_once(sim)),
        ..SUCCESS
    };
    let result = run_scenario_with(Transport::Typed, &scenario, &Plan { seed: 1, ..Plan::default() });
    assert!(result.finished && result.violations.is_empty(), "{:#?}\n{}", result.violations, details(&result));
    let written = result.history.steps.iter().flat_map(|step| changes(step, "maint.dev", "maintenances"));
    let mut is_active = BTreeMap::new();
    for run in written.filter_map(|change| change.after.as_deref()) {
        is_active.insert(node_of(run), !matches!(phase(run), "Pending" | "Held" | "Succeeded"));
        assert!(is_active.values().any(|active| !active) || is_active.len() == 1, "both runs are active: {run}");
    }
}
