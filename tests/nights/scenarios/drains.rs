//! Scenarios with difficult drains.

use std::time::Duration;

use jiff::Timestamp;

use super::inject::workloads::{self, WorkloadFault};
use super::scenario::{SUCCESS, Scenario};
use super::{Person, Simulation};
use crate::apiserver::http::Inner;
use crate::clock::sleep;
use crate::faults::{Chances, FaultKind};

const BACK_OUT: Scenario = Scenario {
    ends: ("Failed", "DrainDeadline"),
    boots: 0,
    phases: &["Pending", "Cordoning", "Draining", "BackingOut", "Failed"],
    ..SUCCESS
};

/// A scenario with a long drain timeout.
const LONG_TIMEOUT: Scenario = Scenario {
    configure: |settings| settings.run.drain_timeout_seconds = 600,
    script: |sim| Box::pin(drain(sim)),
    ..SUCCESS
};

/// The scenarios with difficult drains.
pub const DRAINS: &[Scenario] = &[
    Scenario {
        name: "slow-budgets",
        prepare: |inner, now| prepare_faults(inner, now, &[CROWD]),
        script: |sim| Box::pin(slow_budgets(sim)),
        ..LONG_TIMEOUT
    },
    Scenario { name: "slow-successors", prepare: |inner, now| prepare_faults(inner, now, &[CROWD]), ..LONG_TIMEOUT },
    Scenario {
        name: "finalizer-taken-off",
        prepare: |inner, now| prepare_faults(inner, now, &[WorkloadFault::Finalizer(Some(20))]),
        ..LONG_TIMEOUT
    },
    Scenario {
        name: "finalizer-that-stays",
        prepare: |inner, now| prepare_faults(inner, now, &[WorkloadFault::Finalizer(None)]),
        script: |sim| Box::pin(drain(sim)),
        ..BACK_OUT
    },
    Scenario {
        name: "stuck-terminating",
        prepare: |inner, now| prepare_faults(inner, now, &[WorkloadFault::Stuck]),
        script: |sim| Box::pin(drain(sim)),
        ..BACK_OUT
    },
    Scenario {
        name: "switchover",
        prepare: |inner, now| prepare_faults(inner, now, &[WorkloadFault::Primary(20)]),
        ..LONG_TIMEOUT
    },
    Scenario {
        name: "same-name-elsewhere",
        prepare: |inner, now| prepare_faults(inner, now, &[WorkloadFault::Successors]),
        ..LONG_TIMEOUT
    },
    Scenario {
        name: "webhook-refuses-twice",
        prepare: |inner, now| prepare_faults(inner, now, &[WorkloadFault::Webhook(Some(2))]),
        ..LONG_TIMEOUT
    },
    Scenario {
        name: "webhook-refuses-always",
        prepare: |inner, now| prepare_faults(inner, now, &[WorkloadFault::Webhook(None)]),
        script: |sim| Box::pin(drain(sim)),
        ..BACK_OUT
    },
    Scenario {
        name: "namespace-that-ends",
        prepare: |inner, now| prepare_faults(inner, now, &[WorkloadFault::EndingNamespace]),
        script: |sim| Box::pin(terminating_namespace(sim)),
        ..LONG_TIMEOUT
    },
    Scenario { name: "throttled", script: |sim| Box::pin(throttled(sim)), ..LONG_TIMEOUT },
    Scenario { name: "lost-answers", script: |sim| Box::pin(lost_responses(sim)), ..LONG_TIMEOUT },
];

const CROWD: WorkloadFault = WorkloadFault::Crowd { replicas: 6, start: 8 };

fn prepare_faults(inner: &mut Inner, now: Timestamp, list: &[WorkloadFault]) {
    for fault in list {
        fault.prepare(inner, now);
    }
}

async fn drain(sim: &Simulation) {
    Person::new(sim, "person").request("reboot", "pod", false).await;
}

async fn slow_budgets(sim: &Simulation) {
    sim.with(|world, _, _| WorkloadFault::SlowBudgets(6).adjust_timing(world.settings()));
    drain(sim).await;
}

async fn terminating_namespace(sim: &Simulation) {
    drain(sim).await;
    sim.until_phase(&["Draining"]).await;
    sim.with(|_, inner, now| workloads::terminate_namespace(inner, now));
    sleep(Duration::from_secs(30)).await;
    sim.with(|_, inner, now| workloads::clear(inner, now));
}

/// Applies eviction faults until `seconds` after the drain starts.
async fn drain_with_faults(sim: &Simulation, chances: Chances, seconds: u64) {
    sim.cluster.lock().faults.on_evictions(chances);
    drain(sim).await;
    sim.until_phase(&["Draining"]).await;
    sleep(Duration::from_secs(seconds)).await;
    sim.cluster.lock().faults.on_evictions(Chances::default());
}

async fn throttled(sim: &Simulation) {
    drain_with_faults(sim, Chances::from_weights([(FaultKind::EvictionThrottled, 1000)]), 15).await;
}

async fn lost_responses(sim: &Simulation) {
    drain_with_faults(sim, Chances::from_weights([(FaultKind::EvictionHangAfter, 1000)]), 60).await;
}
