//! Nights whose drain is hard.

use std::time::Duration;

use jiff::Timestamp;

use super::inject::workloads::{self, WorkloadFault};
use super::scenario::{Scenario, WELL};
use super::{Person, Simulation};
use crate::apiserver::http::Inner;
use crate::clock::sleep;
use crate::faults::{Chances, FaultKind};

const BACK_OUT: Scenario = Scenario {
    ends: ("Failed", "DrainDeadline"),
    boots: 0,
    phases: &["Pending", "Cordoning", "Draining", "BackingOut", "Failed"],
    ..WELL
};

/// A drain that has its time.
const PATIENT: Scenario = Scenario {
    configure: |settings| settings.run.drain_timeout_seconds = 600,
    script: |sim| Box::pin(drain(sim)),
    ..WELL
};

/// Nights whose drain is hard.
pub const DRAINS: &[Scenario] = &[
    Scenario {
        name: "slow-budgets",
        prepare: |inner, now| all(inner, now, &[CROWD]),
        script: |sim| Box::pin(slowly(sim)),
        ..PATIENT
    },
    Scenario { name: "slow-successors", prepare: |inner, now| all(inner, now, &[CROWD]), ..PATIENT },
    Scenario {
        name: "finalizer-taken-off",
        prepare: |inner, now| all(inner, now, &[WorkloadFault::Finalizer(Some(20))]),
        ..PATIENT
    },
    Scenario {
        name: "finalizer-that-stays",
        prepare: |inner, now| all(inner, now, &[WorkloadFault::Finalizer(None)]),
        script: |sim| Box::pin(drain(sim)),
        ..BACK_OUT
    },
    Scenario {
        name: "stuck-terminating",
        prepare: |inner, now| all(inner, now, &[WorkloadFault::Stuck]),
        script: |sim| Box::pin(drain(sim)),
        ..BACK_OUT
    },
    Scenario { name: "switchover", prepare: |inner, now| all(inner, now, &[WorkloadFault::Primary(20)]), ..PATIENT },
    Scenario {
        name: "same-name-elsewhere",
        prepare: |inner, now| all(inner, now, &[WorkloadFault::Successors]),
        ..PATIENT
    },
    Scenario {
        name: "webhook-refuses-twice",
        prepare: |inner, now| all(inner, now, &[WorkloadFault::Webhook(Some(2))]),
        ..PATIENT
    },
    Scenario {
        name: "webhook-refuses-always",
        prepare: |inner, now| all(inner, now, &[WorkloadFault::Webhook(None)]),
        script: |sim| Box::pin(drain(sim)),
        ..BACK_OUT
    },
    Scenario {
        name: "namespace-that-ends",
        prepare: |inner, now| all(inner, now, &[WorkloadFault::EndingNamespace]),
        script: |sim| Box::pin(leaving(sim)),
        ..PATIENT
    },
    Scenario { name: "throttled", script: |sim| Box::pin(throttled(sim)), ..PATIENT },
    Scenario { name: "lost-answers", script: |sim| Box::pin(lost_answers(sim)), ..PATIENT },
];

const CROWD: WorkloadFault = WorkloadFault::Crowd { replicas: 6, start: 8 };

fn all(inner: &mut Inner, now: Timestamp, list: &[WorkloadFault]) {
    for fault in list {
        fault.prepare(inner, now);
    }
}

async fn drain(sim: &Simulation) {
    Person::new(sim, "person").asks("reboot", "pod", false).await;
}

async fn slowly(sim: &Simulation) {
    sim.with(|world, _, _| WorkloadFault::SlowBudgets(6).pace(world.settings()));
    drain(sim).await;
}

async fn leaving(sim: &Simulation) {
    drain(sim).await;
    sim.until_phase(&["Draining"]).await;
    sim.with(|_, inner, now| workloads::leave(inner, now));
    sleep(Duration::from_secs(30)).await;
    sim.with(|_, inner, now| workloads::relent(inner, now));
}

/// Every eviction meets this for so long from the beginning of the drain.
async fn under(sim: &Simulation, chances: Chances, seconds: u64) {
    sim.cluster.lock().faults.on_evictions(chances);
    drain(sim).await;
    sim.until_phase(&["Draining"]).await;
    sleep(Duration::from_secs(seconds)).await;
    sim.cluster.lock().faults.on_evictions(Chances::default());
}

async fn throttled(sim: &Simulation) {
    under(sim, Chances::of([(FaultKind::EvictionThrottled, 1000)]), 15).await;
}

async fn lost_answers(sim: &Simulation) {
    under(sim, Chances::of([(FaultKind::EvictionHangAfter, 1000)]), 60).await;
}
