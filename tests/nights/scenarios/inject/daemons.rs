//! Injects a DaemonSet that crashes after each boot, a user who accepts that, and then a second such DaemonSet.

use std::time::Duration;

use maint_core::api::Reason;
use maint_engine::request::Field;
use serde_json::{Value, json};

use super::readiness::reaches;
use crate::apiserver::object;
use crate::clock::sleep;
use crate::cluster::fixture;
use crate::faults::FaultKind;
use crate::scenarios::round::maintenances;
use crate::scenarios::{Person, Plan, Simulation};

/// The condition that this module injects.
pub const KIND: FaultKind = FaultKind::CrashingDaemons;
/// The DaemonSet that the user accepts, and the other one.
const NAMES: &[&str] = &["exporter", "collector"];
/// How long it waits for each phase of the target's run.
const MAX_WAIT: Duration = Duration::from_mins(20);
/// The time for a post-check and the run of the next node.
const AFTER_ACCEPTANCE: Duration = Duration::from_secs(300);

/// The DaemonSets, if the plan has [`KIND`]. With an odd seed they are applications, whose acceptance lasts for the
/// runs of other nodes. Otherwise they are components of the cluster, which hold each run.
pub fn objects(plan: &Plan) -> Vec<Value> {
    let namespace = if plan.seed.is_multiple_of(2) { "kube-system" } else { "default" };
    let daemon_set = |name: &&str| {
        let mut set = fixture::daemon_set(name);
        set["metadata"]["namespace"] = json!(namespace);
        set
    };
    if plan.conditions.contains(&KIND) { NAMES.iter().map(daemon_set).collect() } else { Vec::new() }
}

/// Injects [`KIND`] if the plan has it, and repairs both DaemonSets.
pub async fn run(sim: &Simulation) {
    if !sim.plan.conditions.contains(&KIND) || !reaches(sim, &["Returning"], MAX_WAIT).await {
        return;
    }
    set_crashing(sim, &NAMES[..1]);

    reaches(sim, &["Held", "Succeeded"], MAX_WAIT).await;
    let runs = maintenances(sim);
    let held = runs.iter().find(|run| run["status"]["outcome"] == Reason::DaemonSetPodNotReady.as_str());
    sim.record_fault(KIND, held.is_some());
    if let Some(run) = held {
        Person::new(sim, "person").send_to(object::name(run), Field::Resume, true).await;
        set_crashing(sim, NAMES);
        sleep(AFTER_ACCEPTANCE).await;
    }
    set_crashing(sim, &[]);
}

/// Lets only these DaemonSets crash.
pub fn set_crashing(sim: &Simulation, names: &'static [&'static str]) {
    sim.with(|world, _, _| world.settings().crashing_daemons = names);
}
