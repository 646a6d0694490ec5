//! Scenarios with an application that only the target admits.

use std::time::Duration;

use serde_json::json;

use super::inject::readiness::on_node;
use super::scenario::SUCCESS;
use super::{Person, Plan, Scenario, Simulation, SimulationResult, TARGET, Transport, simulate};
use crate::apiserver::object;
use crate::apiserver::proxy::KubeletPath;
use crate::clock::sleep;
use crate::invariants::views::{changes, label, phase};

const APPLICATION: &str = "notes";

pub(crate) const HELD_WHILE_SERVING: Scenario = Scenario {
    name: "held-while-serving",
    prepare: |inner, now| {
        let mut deployment = on_node(APPLICATION, TARGET);
        deployment["spec"]["template"]["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": TARGET});
        inner.store.seed(deployment, now);
    },
    script: |sim| Box::pin(break_path(sim)),
    ..SUCCESS
};

async fn break_path(sim: &Simulation) {
    let path = (1, TARGET.to_owned());
    Person::new(sim, "person").request("reboot", "pod", false).await;
    sim.until_phase(&["Returning"]).await;
    sim.with(|_, inner, _| inner.paths.insert(path.clone(), KubeletPath::PooledOnly));

    sim.until_phase(&["Held"]).await;
    sleep(Duration::from_secs(15)).await;
    sim.with(|_, inner, _| inner.paths.remove(&path));
}

/// The number of the first step in which the run enters a phase.
fn entry(result: &SimulationResult, wanted: &str) -> Option<usize> {
    result.history.steps.iter().position(|step| {
        let mut runs = changes(step, "maint.dev", "maintenances").filter_map(|change| change.after.as_deref());
        runs.any(|run| phase(run) == wanted)
    })
}

#[test]
fn a_pinned_application_serves_while_a_broken_path_holds_the_run() {
    let plan = Plan { seed: 1, ..Plan::default() };
    let result = crate::sample::block_on(simulate(Transport::Typed, &HELD_WHILE_SERVING, &plan));
    assert_eq!(result.violations, [], "{}", result.details());
    assert_eq!(result.end.phase, "Succeeded", "{}", result.details());

    let (verifying, held) =
        (entry(&result, "Verifying").expect("it returns"), entry(&result, "Held").expect("it is held"));
    let mut pods = result.history.steps[verifying..held].iter().flat_map(|step| changes(step, "", "pods"));
    let serves = pods.any(|change| {
        change
            .after
            .as_deref()
            .is_some_and(|pod| label(pod, "app") == Some(APPLICATION) && object::is_true(pod, "Ready"))
    });
    assert!(serves, "{}", result.details());
}
