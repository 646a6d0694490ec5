//! Scenarios in which a user stops a run at an awkward moment.

use std::time::Duration;

use super::scenario::{SUCCESS, add_blocked_database, unblock_pod};
use super::{Person, Plan, Scenario, Simulation, TARGET, Transport, inject, simulate};
use crate::clock::sleep;

const STOPPED: Scenario = Scenario { ends: ("Cancelled", "NodeOnHold"), boots: 0, ..SUCCESS };
const HOUR: Duration = Duration::from_secs(3600);

pub(crate) const SCENARIOS: &[Scenario] = &[
    Scenario { name: "skip-in-slow-read", script: |sim| Box::pin(skip_in_slow_read(sim)), ..STOPPED },
    Scenario { name: "halt-in-slow-read", script: |sim| Box::pin(halt_in_slow_read(sim)), ..SUCCESS },
    Scenario {
        name: "skip-in-drain",
        prepare: add_blocked_database,
        script: |sim| Box::pin(skip_in_drain(sim)),
        ..STOPPED
    },
    Scenario {
        name: "hold-expires-unseen",
        prepare: add_blocked_database,
        script: |sim| Box::pin(hold_expires_unseen(sim)),
        ..STOPPED
    },
];

async fn until_draining(sim: &Simulation) -> Person<'_> {
    let person = Person::new(sim, "person");
    person.request("reboot", "pod", false).await;
    sim.until_phase(&["Draining"]).await;
    person
}

/// Returns while the leader waits for the responses on which it decides to create the action pod.
async fn until_last_reads(sim: &Simulation) -> Person<'_> {
    let person = until_draining(sim).await;
    sim.cluster.lock().faults.delay_reads(Some(Duration::from_secs(1)));
    sim.until(|sim| sim.maintenance().and_then(|run| run.status).is_some_and(|status| status.intent.is_some())).await;
    sleep(Duration::from_millis(2400)).await;
    sim.cluster.lock().faults.delay_reads(None);
    person
}

async fn skip_in_slow_read(sim: &Simulation) {
    until_last_reads(sim).await.skip(TARGET, sim.cluster.clock().now() + HOUR).await.expect("skipped");
}

async fn halt_in_slow_read(sim: &Simulation) {
    let person = until_last_reads(sim).await;
    person.halt(Some(sim.cluster.clock().now() + Duration::from_secs(40))).await.expect("halted");
    assert_eq!(sim.phase(), "Acting");
}

async fn skip_in_drain(sim: &Simulation) {
    until_draining(sim).await.skip(TARGET, sim.cluster.clock().now() + HOUR).await.expect("skipped");
}

async fn hold_expires_unseen(sim: &Simulation) {
    let person = until_draining(sim).await;
    inject::kill_replicas(sim);
    sleep(Duration::from_millis(100)).await;
    person.hold(TARGET, Some(sim.cluster.clock().now() + Duration::from_secs(2))).await.expect("on hold");
    unblock_pod(sim);
}

#[test]
#[ignore = "long"]
fn a_stopped_run_does_not_act_and_leaves_no_cordon() {
    for scenario in SCENARIOS {
        let result =
            crate::sample::block_on(simulate(Transport::Typed, scenario, &Plan { seed: 1, ..Plan::default() }));
        let (end, details) = (&result.end, format!("{}\n{}", scenario.name, result.details()));
        assert_eq!(result.violations, Vec::new(), "{details}");
        let found = ((end.phase.as_str(), end.outcome.as_str()), end.boots, end.unschedulable);
        assert_eq!(found, (scenario.ends, scenario.boots, false), "{details}");
        assert!(!result.history.truth.statements.is_empty(), "{details}");
    }
}
