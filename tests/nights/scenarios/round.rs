//! Rounds: node-by-node maintenance in a cluster that reacts to it.
//!
//! Volume replicas fail with their node and recover after the uncordon, a database moves its primary, and the
//! autoscaler loses its metrics. A [`Shape`] describes the cluster, and `inject::round` injects faults. When the
//! faults stop, the on-call user (`duty`) follows maint's advice. Then every request must succeed, the cluster must be
//! healthy, and every boot must be verified.

pub mod cycle;
mod duty;
mod end;
#[cfg(test)]
mod node_faults;
#[cfg(test)]
mod power;
mod shape;
#[cfg(test)]
pub(crate) mod shutdown;
#[cfg(test)]
mod storage;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use maint_core::api::Action;
use serde_json::Value;

pub(super) use duty::RESTART;
pub use end::{RoundEnd, RoundResult};
pub(super) use shape::user_of;
pub use shape::{RequestMethod, Shape};

use super::{Plan, Simulation, Transport, inject, replica};
use crate::apiserver::{ObjectKey, object};
use crate::clock::sleep;
use crate::invariants::views::{in_flight, phase};

/// The time until volumes are attached, the database has a primary, and metrics are available.
const WARM_UP: Duration = Duration::from_secs(50);
/// A round that has not finished by then has failed.
const LIMIT: Duration = Duration::from_secs(3600);
/// Twice the default duration of the Lease.
const TWO_LEASES: Duration = Duration::from_secs(60);
/// How a notification asks for `maint start`.
const START_ADVICE: &str = "the service cannot return applications";
/// How often users poll.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(3);

/// Runs one round. Needs a single-threaded runtime with paused time.
pub async fn simulate(transport: Transport, shape: &Shape, plan: &Plan) -> RoundResult {
    let work = async |sim: &Simulation| {
        let mut duty = duty::OnCall::start(sim, shape);
        let operator =
            super::operator::attend_night(sim, (shape.method != RequestMethod::Restart).then_some(Action::Pod));
        tokio::select! {
            biased;
            _ = async { tokio::join!(biased; inject::round::run(sim, shape), inject::conditions::run(sim), operator) } => {}
            never = duty.work() => match never {},
        }
        duty.recover().await;
    };

    let script = async |sim: &Simulation| {
        // These follow the target's reboot, which the other faults usually delay until they have ended.
        let after_reboot = async {
            tokio::join!(biased; inject::kernels::run(sim), inject::daemons::run(sim));
            std::future::pending::<()>().await;
        };
        futures_util::future::select(Box::pin(work(sim)), Box::pin(after_reboot)).await;

        inject::kernels::set_installed(sim, false);
        inject::daemons::set_crashing(sim, &[]);
        let_replicas_thaw(sim).await;
    };
    Box::pin(run_with_script(transport, shape, plan, script)).await
}

/// Runs a round with these additional objects, in which only the plan's scripted faults occur.
#[cfg(test)]
pub(super) async fn simulate_scripted(shape: &Shape, plan: &Plan, objects: Vec<Value>) -> RoundResult {
    let script = async |sim: &Simulation| {
        for object in objects {
            sim.with(|_, inner, now| inner.store.seed(object, now));
        }
        sleep(POLL_INTERVAL).await;
        let _duty = duty::OnCall::start(sim, shape);
        while !end::unfinished(sim, shape).is_empty() {
            sleep(POLL_INTERVAL).await;
        }
    };
    Box::pin(run_with_script(Transport::Typed, shape, plan, script)).await
}

/// Runs a round in which the file that requests a reboot survives it, for long enough that a second one could start.
#[cfg(all(test, feature = "planted"))]
pub(crate) async fn simulate_surviving_file(plan: &Plan) -> RoundResult {
    let method = RequestMethod::File { survives: true };
    let shape = Shape { method, requested: vec!["n2"], volumes: vec![3], instances: 0, ..Shape::tight() };
    Box::pin(run_with_script(Transport::Typed, &shape, plan, async |_| sleep(LIMIT / 2).await)).await
}

/// Runs the cluster and maint until the script finishes.
async fn run_with_script(
    transport: Transport,
    shape: &Shape,
    plan: &Plan,
    script: impl AsyncFnOnce(&Simulation),
) -> RoundResult {
    let mut setup = plan.setup(shape.settings(), |inner, now| shape.prepare(inner, plan.seed, now));
    setup.world = Box::new(|inner, now| shape.world(inner, plan.seed, now));
    (setup.timing.warm_up, setup.timing.limit) = (WARM_UP, LIMIT);
    let sim = Simulation::new(transport, setup, plan);
    sim.run(async { script(&sim).await }, |history| RoundEnd::of(&sim, shape, history)).await
}

/// The work may finish while both replicas are still frozen. A leader is required only two Lease durations after they
/// resume.
async fn let_replicas_thaw(sim: &Simulation) {
    let lease = sim.object(&ObjectKey::new("coordination.k8s.io", "leases", "maint", "maint"));
    let renewed = lease.and_then(|lease| object::time(&lease, "/spec/renewTime"));
    if renewed.is_none_or(|at| at + TWO_LEASES < sim.cluster.clock().now()) {
        sleep(replica::FROZEN + TWO_LEASES).await;
    }
}

/// All Maintenances.
pub(super) fn maintenances(sim: &Simulation) -> Vec<Arc<Value>> {
    sim.cluster.lock().store.all("maint.dev", "maintenances").cloned().collect()
}

pub(super) fn is_active(maintenance: &Value) -> bool {
    in_flight(maintenance) || phase(maintenance) == "Pending"
}

pub(super) fn node_of(maintenance: &Value) -> &str {
    object::text(maintenance, "/spec/nodeName")
}

/// The first requested node that has no successful run.
fn next_requested(shape: &Shape, maintenances: &[Arc<Value>]) -> Option<&'static str> {
    let done = |node: &str| {
        maintenances.iter().any(|maintenance| node_of(maintenance) == node && phase(maintenance) == "Succeeded")
    };
    shape.requested.iter().copied().find(|node| !done(node))
}
