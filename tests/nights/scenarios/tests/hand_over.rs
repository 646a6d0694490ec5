//! The leader releases its Lease, and the standby does not take it.

use std::sync::atomic::{AtomicU64, Ordering};

use maint_engine::request::Field;

use super::*;

fn is_released(lease: &Value) -> bool {
    lease["spec"]["holderIdentity"].as_str().is_none_or(str::is_empty)
}

/// The first holder and the seconds of each period in which the Lease was not released.
fn terms(result: &SimulationResult) -> Vec<(&str, i64)> {
    let updates = result.history.steps.iter().filter(|step| {
        (step.resource.as_str(), step.name.as_str(), step.verb, step.code) == ("leases", "maint", "update", 200)
    });
    let updates: Vec<_> = updates.collect();
    let terms = updates.split_inclusive(|step| step.body.as_deref().is_some_and(is_released));
    terms.map(|term| (term[0].client.as_str(), term[term.len() - 1].at.duration_since(term[0].at).as_secs())).collect()
}

#[test]
#[ignore = "long"]
fn the_pause_grows_after_four_unclaimed_hand_overs() {
    async fn script(sim: &Simulation) {
        let person = Person::new(sim, "person");
        person.request("reboot", "pod", false).await;
        sleep(Duration::from_secs(1000)).await;
        person.send(Field::Cancel).await;
    }
    let scenario =
        Scenario { replica_nodes: Some([TARGET, "n2"]), script: |sim| Box::pin(script(sim)), ..scenario::SUCCESS };
    let refusals = (1..=1000).map(|write| (REPLICAS[1], write, Fault::Refuse(503))).collect();
    let result = run_scenario_with(Transport::Typed, &scenario, &Plan { seed: 1, script: refusals, ..Plan::default() });
    assert!(result.finished && result.violations.is_empty(), "{:#?}", result.violations);
    let seconds: Vec<i64> = terms(&result).into_iter().map(|(_, seconds)| seconds).collect();
    assert!(matches!(seconds[..], [0..30, 30..60, 30..60, 30..60, 600..630, ..]), "{seconds:?}");
}

#[test]
#[ignore = "long"]
fn a_declined_hand_over_is_repeated_after_the_standbys_run() {
    static MILLISECONDS: AtomicU64 = AtomicU64::new(0);
    async fn script(sim: &Simulation) {
        let (person, lease) =
            (Person::new(sim, "person"), ObjectKey::new("coordination.k8s.io", "leases", "maint", "maint"));
        sleep(Duration::from_millis(MILLISECONDS.load(Ordering::Relaxed))).await;
        person.request("reboot", "pod", false).await;
        while !sim.object(&lease).is_some_and(|lease| is_released(&lease)) {
            sleep(Duration::from_millis(50)).await;
        }
        person.request_reboot("second", "n2").await;
        // The scenario itself waits only for the first request.
        while round::maintenances(sim).iter().any(|run| round::is_active(run) || object::has_finalizers(run)) {
            sleep(Duration::from_secs(1)).await;
        }
    }
    let scenario =
        Scenario { replica_nodes: Some([TARGET, "n2"]), script: |sim| Box::pin(script(sim)), ..scenario::SUCCESS };
    // The standby checks its node every 30 seconds, and declines if that is between the release and its next poll.
    let declined = (48..64).rev().find_map(|half_seconds| {
        MILLISECONDS.store(half_seconds * 500, Ordering::Relaxed);
        let result = run_scenario_with(Transport::Typed, &scenario, &Plan { seed: 1, ..Plan::default() });
        assert!(result.finished && result.violations.is_empty(), "{:#?}\n{}", result.violations, details(&result));
        let successor = terms(&result).get(1)?.0;
        (successor == REPLICAS[0]).then_some(result)
    });
    let result = declined.expect("the old leader takes the Lease back in one of the runs");
    assert_eq!(result.end.phase, "Succeeded", "{} s", result.seconds);
    assert!(result.seconds < 600, "{} s", result.seconds);
}
