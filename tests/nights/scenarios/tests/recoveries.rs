//! A workload that a run took down stays maint's concern until it is back, however the run ends.

use maint_core::api::v1alpha1::Maintenance;
use maint_engine::request::Field;
use serde_json::json;

use super::*;
use crate::batch::{self, SimulationCase};
use crate::scenarios::inject::readiness::{self, FRAGILE, set_broken, set_probe};
use crate::scenarios::kured::maintenance_key;
use crate::scenarios::recoveries::{CANCELLED_WHILE_DOWN, UNREADY_AT_CORDON, cancel_in_drain};
use crate::scenarios::scenario::Script;

const NAMED: &str = "Deployment default/fragile has not recovered (0/1 Ready)";

/// Runs a scenario to its expected end. Returns the run, and all notifications as one text.
fn run(scenario: &Scenario) -> (Maintenance, String) {
    let result = run_scenario_with(Transport::Typed, scenario, &Plan { seed: 1, ..Plan::default() });
    assert_eq!(result.violations, Vec::new(), "{}", details(&result));
    assert!(result.finished && result.end.outcome == scenario.ends.1, "{}", details(&result));
    let sent: Vec<&str> = result.history.notifications.iter().map(|(_, text)| text.as_str()).collect();
    (result.maintenance().expect("a run"), sent.join("\n\n"))
}

fn next_run(sim: &Simulation, field: &str) -> String {
    object::text(&sim.object(&maintenance_key("next")).expect("a run"), &format!("/status/{field}")).to_owned()
}

async fn until_next_succeeds(sim: &Simulation) {
    while next_run(sim, "phase") != "Succeeded" {
        sleep(Duration::from_secs(1)).await;
    }
    // Time for the cleanup.
    sleep(Duration::from_secs(10)).await;
}

fn deployment() -> ObjectKey {
    ObjectKey::new("apps", "deployments", "default", FRAGILE)
}

#[test]
#[ignore = "long"]
fn a_pod_that_was_unready_at_the_cordon_must_come_back() {
    async fn evicted_while_unready(sim: &Simulation) {
        set_broken(sim, true);
        Person::new(sim, "person").request("reboot", "pod", false).await;
        sim.until_phase(&["Cordoning"]).await;
        set_probe(sim, false);
        sim.until_phase(&["Held"]).await;
        set_broken(sim, false);
    }
    let unready = Scenario { script: |sim| Box::pin(evicted_while_unready(sim)), ..UNREADY_AT_CORDON };
    for scenario in [UNREADY_AT_CORDON, unready] {
        let (_, sent) = run(&scenario);
        assert!(sent.contains(NAMED) && !sent.contains("no workload was down"), "{sent}");
    }
}

#[test]
fn a_workload_that_was_broken_before_is_named_and_blocks_nothing() {
    async fn script(sim: &Simulation) {
        set_broken(sim, true);
        set_probe(sim, false);
        sleep(Duration::from_secs(5)).await;
        Person::new(sim, "person").request("reboot", "pod", false).await;
    }
    let (maintenance, sent) = run(&Scenario { script: |sim| Box::pin(script(sim)), ..UNREADY_AT_CORDON });
    assert!(maintenance.next_steps().is_empty() && !sent.contains("Action needed"), "{sent}");
    assert!(sent.contains("default/fragile") && sent.contains("still down"), "{sent}");
}

#[test]
fn a_rollback_names_what_its_drain_broke() {
    let (maintenance, sent) = run(&CANCELLED_WHILE_DOWN);
    assert!(maintenance.next_steps().iter().any(|step| step.required));
    for part in [NAMED, "Action needed", "maint resume n1-night --accept"] {
        assert!(sent.contains(part), "{part}: {sent}");
    }
}

#[test]
#[ignore = "long"]
fn the_next_node_waits_until_the_workload_is_back_removed_or_accepted() {
    async fn script(sim: &Simulation, remedy: impl Future<Output = ()>) {
        set_broken(sim, true);
        cancel_in_drain(sim).await;
        Person::new(sim, "person").request_reboot("next", "n2").await;
        sleep(Duration::from_secs(40)).await;
        let message = next_run(sim, "message");
        assert!(next_run(sim, "phase") == "Pending" && message.contains(NAMED), "{message}");
        remedy.await;
        until_next_succeeds(sim).await;
    }
    fn scale(sim: &Simulation) {
        sim.with(|_, inner, _| inner.store.edit(&deployment(), |found| found["spec"]["replicas"] = json!(0)));
    }
    fn delete(sim: &Simulation) {
        sim.with(|_, inner, _| inner.store.remove(&deployment()));
    }
    async fn accept(sim: &Simulation) {
        Person::new(sim, "person").send_to(MAINTENANCE, Field::Resume, true).await;
    }
    let scripts: [Script; 4] = [
        |sim| Box::pin(script(sim, async { set_broken(sim, false) })),
        |sim| Box::pin(script(sim, async { scale(sim) })),
        |sim| Box::pin(script(sim, async { delete(sim) })),
        |sim| Box::pin(script(sim, accept(sim))),
    ];
    let ends = ["fragile works again", "fragile was scaled to zero", "fragile was removed", "no longer waits"];
    for (script, end) in scripts.into_iter().zip(ends) {
        let (maintenance, sent) = run(&Scenario { script, ..CANCELLED_WHILE_DOWN });
        assert!(maintenance.next_steps().is_empty() && sent.contains(end), "{end}: {sent}");
    }
}

#[test]
fn pods_that_return_raise_no_alarm_and_block_nothing_when_they_break_later() {
    async fn script(sim: &Simulation) {
        cancel_in_drain(sim).await;
        set_broken(sim, true);
        set_probe(sim, false);
        sleep(Duration::from_secs(20)).await;
        Person::new(sim, "person").request_reboot("next", "n2").await;
        until_next_succeeds(sim).await;
    }
    let (maintenance, sent) = run(&Scenario { script: |sim| Box::pin(script(sim)), ..CANCELLED_WHILE_DOWN });
    let downtime = maintenance.status.and_then(|status| status.downtime).expect("figures");
    assert!(downtime.affected().any(|workload| workload.name == FRAGILE && !workload.still_down), "{downtime:?}");
    assert!(!sent.contains("Action needed"), "{sent}");
}

/// Few seeds draw both faults.
#[test]
#[ignore = "long"]
fn seeds_pass_with_both_faults() {
    let mut failed = Vec::new();
    for seed in 1..=env_number("MAINT_SIM_SEEDS", sample::pick(1, 4, 300)) {
        let mut case = SimulationCase::of(seed);
        case.kinds.extend(readiness::KINDS);
        let outcome = batch::simulate(Transport::Typed, &case, false).expect("a runtime");
        failed
            .extend(outcome.failures.iter().map(|failure| format!("seed {seed}: {}: {}", failure.rule, failure.what)));
    }
    assert!(failed.is_empty(), "{failed:#?}");
}
