//! Simulations in which kured reboots the nodes, with one kured per node, a Service in front of maint, and a window.
//!
//! maint runs its real code, and kured is a fake. A simulation ends when no run is active and the window report is
//! delivered.

#[cfg(test)]
mod cases;
pub mod chaos;
pub(super) mod defaults;
mod end;
pub mod scenario;

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::Action;
use maint_core::api::v1alpha1::{Maintenance, MaintenanceReport};
use serde_json::Value;

#[cfg(test)]
pub use cases::SCENARIOS;
pub use chaos::Chaos;
pub(crate) use defaults::hold_lock;
#[cfg(test)]
pub(crate) use defaults::leave_pods;
pub use end::{KuredEnd, KuredResult, Run, has_maint_lock};
pub use scenario::Scenario;

use super::query_service::QueryService;
use super::{Plan, Setup, Simulation, Transport};
use crate::apiserver::http::Inner;
use crate::apiserver::{ObjectKey, object};
use crate::clock::sleep;
use crate::fakes::driver::kured::Kureds;
use crate::fakes::kured::settings::Settings as Flags;
use crate::invariants::views::KURED_LOCK;
use crate::trace::Step;

/// The nodes, each with a kured.
pub const NODES: [&str; 3] = ["n1", "n2", "n3"];
/// The client names of the kured instances.
pub const KUREDS: [&str; 3] = ["kured-n1", "kured-n2", "kured-n3"];
/// A simulation that is not at rest by then has failed.
const LIMIT: Duration = Duration::from_secs(2 * 3600);
/// How often to check whether the simulation is at rest.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The client that wipes the lock.
pub(super) const GITOPS: &str = "gitops";

/// A healthy cluster with kured, changed by `prepare`. The nodes in `wants` have their sentinel from the start.
pub(super) fn setup<'a>(
    plan: &Plan,
    flags: Flags,
    sentinels: &'a [&'static str],
    prepare: impl FnOnce(&mut Inner, Timestamp) + 'a,
) -> Setup<'a> {
    let (seed, daemon_set) = (plan.seed, defaults::daemon_set(&flags));
    let mut setup = Setup::new(plan, defaults::settings(), move |inner, now| {
        super::defaults::healthy(inner, seed, now);
        super::defaults::mark_verified(inner, &NODES, now);
        inner.store.seed(daemon_set, now);
        prepare(inner, now);
    });
    setup.kured = Some((flags, sentinels));
    setup.timing.limit = LIMIT;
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
    /// The kureds.
    pub kureds: Arc<Kureds<QueryService>>,
    /// kured's `--concurrency`.
    pub(super) concurrency: usize,
}

impl KuredSimulation {
    /// Builds the cluster from the setup of a kured scenario.
    #[expect(clippy::expect_used, reason = "every setup of this family has kured")]
    pub(crate) fn new(transport: Transport, setup: Setup<'_>, plan: &Plan) -> Self {
        let concurrency = setup.kured.as_ref().map_or(1, |(flags, _)| flags.concurrency);
        let sim = Simulation::new(transport, setup, plan);
        Self { kureds: sim.kureds.clone().expect("a setup with kured"), base: sim, concurrency }
    }

    /// Runs a script, then waits until the simulation is at rest.
    async fn settle_after(&self, script: impl Future<Output = ()>) {
        script.await;
        while !self.is_at_rest() {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// All Maintenances, in order of creation.
    pub fn maintenances(&self) -> Vec<Maintenance> {
        self.records_where(|_| true)
    }

    fn records_where(&self, is_wanted: impl Fn(&Value) -> bool) -> Vec<Maintenance> {
        let inner = self.base.cluster.lock();
        let wanted = inner.store.all("maint.dev", "maintenances").filter(|object| is_wanted(object));
        let mut found: Vec<_> = wanted.filter_map(|object| self.base.decoded.maintenance(object).ok()).collect();
        drop(inner);
        let key = |maintenance: &Maintenance| {
            (maintenance.metadata.creation_timestamp.clone(), maintenance.metadata.name.clone())
        };
        found.sort_by_key(key);
        found
    }

    /// The newest Maintenance of a node.
    pub fn maintenance(&self, node: &str) -> Option<Maintenance> {
        self.records_where(|object| object["spec"]["nodeName"] == node).pop()
    }

    /// kured's lock.
    pub fn lock(&self) -> Option<String> {
        let found = self.base.object(&defaults::daemon_set_key())?;
        object::annotation(&found, KURED_LOCK).map(str::to_owned)
    }

    /// Whether kured's lock names a node.
    pub fn lock_names(&self, node: &str) -> bool {
        self.lock().is_some_and(|text| text.contains(&format!("\"nodeID\":\"{node}\"")))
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

    fn reports(&self) -> Vec<MaintenanceReport> {
        let inner = self.base.cluster.lock();
        let all =
            inner.store.all("maint.dev", "maintenancereports").filter(|report| report["spec"]["kind"] == "window");
        all.filter_map(|object| serde_json::from_value(Value::clone(object)).ok()).collect()
    }
}

/// Runs a scenario. Needs a single-threaded runtime with paused time.
#[cfg(test)]
pub async fn simulate(transport: Transport, scenario: &Scenario, plan: &Plan) -> KuredResult {
    let sim = KuredSimulation::new(transport, scenario.setup(plan), plan);
    sim.base.run(scenario.run_script(&sim), |history| KuredEnd::of(&sim, history)).await
}

/// Runs a random simulation, on a single-threaded runtime with paused time.
pub async fn simulate_random(transport: Transport, chaos: &Chaos) -> KuredResult {
    let sim = KuredSimulation::new(transport, chaos.setup(), &chaos.plan);
    let script = sim.settle_after(async {
        let operator = super::operator::attend_night(&sim.base, Some(Action::Kured));
        tokio::join!(biased; super::inject::kured::run(&sim, chaos), super::inject::conditions::run(&sim.base), operator);
    });
    Box::pin(sim.base.run(script, |history| KuredEnd::of(&sim, history))).await
}

/// The key of a Maintenance.
pub fn maintenance_key(name: &str) -> ObjectKey {
    ObjectKey::new("maint.dev", "maintenances", "", name)
}
