//! The leader releases its Lease just as the standby's node gets a request.

use std::sync::atomic::{AtomicU64, Ordering};

use super::*;

fn is_released(lease: &Value) -> bool {
    lease["spec"]["holderIdentity"].as_str().is_none_or(str::is_empty)
}

#[test]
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
    }
    let scenario =
        Scenario { replica_nodes: Some([TARGET, "n2"]), script: |sim| Box::pin(script(sim)), ..scenario::SUCCESS };
    // The standby checks its node every 30 seconds, and declines if that is between the release and its next poll.
    let declined = (48..64).rev().find_map(|half_seconds| {
        MILLISECONDS.store(half_seconds * 500, Ordering::Relaxed);
        let result = run_scenario_with(Transport::Typed, &scenario, &Plan { seed: 1, ..Plan::default() });
        assert!(result.finished && result.violations.is_empty(), "{:#?}\n{}", result.violations, details(&result));
        let updates = result.history.steps.iter().filter(|step| {
            (step.resource.as_str(), step.name.as_str(), step.verb, step.code) == ("leases", "maint", "update", 200)
        });
        let successor = updates.skip_while(|step| !step.body.as_deref().is_some_and(is_released)).nth(1)?;
        (successor.client == REPLICAS[0]).then_some(result)
    });
    let result = declined.expect("the old leader takes the Lease back in one of the runs");
    assert_eq!(result.end.phase, "Succeeded", "{} s", result.seconds);
    assert!(result.seconds < 600, "{} s", result.seconds);
}
