//! Simulations in which kured reboots the nodes, with one kured per node, a Service in front of maint, and a window.
//!
//! maint runs its real code, and kured is a fake. A simulation ends when no run is active and the window report is
//! delivered.

#[cfg(test)]
mod cases;
pub mod chaos;
mod end;
pub mod scenario;

use std::ops::Deref;
use std::sync::Arc;

use jiff::Timestamp;
use maint_core::api::Action;
use maint_sim::installation::kured::KuredInstallation;
pub use maint_sim::installation::kured::{KUREDS, KuredEnd, NODES, Run, defaults, has_maint_lock};
use serde_json::Value;

#[cfg(test)]
pub use cases::{SCENARIOS, named};
pub use chaos::Chaos;
#[cfg(test)]
pub(crate) use defaults::leave_pods;
pub use end::KuredResult;
pub use scenario::Scenario;

use super::{Plan, Setup, Simulation, Transport, runner};
use crate::apiserver::http::Inner;
use crate::apiserver::{ObjectKey, object};
use crate::fakes::kured::settings::Settings as Flags;
use crate::invariants::History;
use crate::invariants::views::KURED_LOCK;
use crate::trace::Step;

/// The client that wipes the lock.
pub(super) const GITOPS: &str = "gitops";

/// A healthy cluster with kured, changed by `prepare`. The nodes in `sentinels` have their sentinel from the start.
pub(super) fn setup<'a>(
    plan: &Plan,
    flags: Flags,
    sentinels: &'a [&'static str],
    prepare: impl FnOnce(&mut Inner, Timestamp) + 'a,
) -> Setup<'a> {
    let mut setup = maint_sim::installation::kured::setup(plan.seed, flags, sentinels, prepare);
    runner::adjust(plan, &mut setup);
    setup
}

/// kured's flags, its DaemonSet and maint's settings, for a simulation that builds its own cluster.
pub(super) fn installation() -> (Flags, Value, maint_core::config::Settings) {
    let flags = defaults::flags();
    let daemon_set = defaults::daemon_set(&flags);
    (flags, daemon_set, defaults::settings())
}

/// A running simulation with kured.
pub struct KuredSimulation {
    /// The simulation.
    pub base: Arc<Simulation>,
    installation: KuredInstallation,
    /// kured's `--concurrency`.
    pub(super) concurrency: usize,
}

impl Deref for KuredSimulation {
    type Target = KuredInstallation;

    fn deref(&self) -> &KuredInstallation {
        &self.installation
    }
}

impl KuredSimulation {
    /// Builds the cluster from the setup of a kured scenario.
    pub(crate) fn new(transport: Transport, setup: Setup<'_>, plan: &Plan) -> Self {
        let concurrency = setup.kured.as_ref().map_or(1, |(flags, _)| flags.concurrency);
        let sim = Simulation::new(transport, setup, plan);
        Self { installation: KuredInstallation::new(Arc::clone(&sim.installation)), base: sim, concurrency }
    }

    /// The final state.
    pub(crate) fn end(&self, history: &History) -> KuredEnd {
        KuredEnd::from_history(self, &history.steps)
    }

    /// Writes or removes kured's lock as the client `by`.
    pub fn write_lock(&self, by: &str, text: Option<&str>) {
        let now = self.base.cluster.clock().now();
        let mut inner = self.base.cluster.lock();
        let before = inner.store.revision();
        inner.store.edit(&defaults::daemon_set_key(), |set| match text {
            Some(text) => object::annotate(set, KURED_LOCK, text),
            None => {
                if let Some(all) = set.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut) {
                    all.remove(KURED_LOCK);
                }
            }
        });
        let mut step = Step::act(by, now);
        "kured's lock".clone_into(&mut step.path);
        step.changes = inner.store.changes_after(before).unwrap_or_default();
        inner.trace.push(step);
    }
}

/// Runs a scenario. Needs a single-threaded runtime with paused time.
#[cfg(test)]
pub async fn simulate(transport: Transport, scenario: &Scenario, plan: &Plan) -> KuredResult {
    let sim = KuredSimulation::new(transport, scenario::setup(scenario, plan), plan);
    sim.base.run(sim.settle_after((scenario.script)(&sim)), |history| sim.end(history)).await
}

/// Runs a random simulation, on a single-threaded runtime with paused time.
pub async fn simulate_random(transport: Transport, chaos: &Chaos) -> KuredResult {
    let sim = KuredSimulation::new(transport, chaos.setup(), &chaos.plan);
    if chaos.plan.seed % 3 == 2 {
        sim.base.mail.become_chat();
    }
    let script = sim.settle_after(async {
        let operator = super::operator::attend_night(&sim.base, Some(Action::Kured));
        tokio::join!(biased; super::inject::kured::run(&sim, chaos), super::inject::conditions::run(&sim.base), operator);
    });
    Box::pin(sim.base.run(script, |history| sim.end(history))).await
}

/// The key of a Maintenance.
pub fn maintenance_key(name: &str) -> ObjectKey {
    ObjectKey::new("maint.dev", "maintenances", "", name)
}
