//! Rounds: node after node in a cluster that answers to what is done to it.
//!
//! Copies of volumes fail with their node and come back after the uncordon, a database moves its primary, the autoscaler
//! goes blind with the metrics server. A [`Shape`] says what there is, [`inject::round`] what goes wrong. When trouble stops, the
//! person on `duty` does what the messages advise; then every wish must come true, the cluster be whole, and every
//! boot proven.

mod duty;
mod end;
#[cfg(test)]
mod power;
mod shape;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

pub(super) use duty::RESTART;
pub use end::{RoundEnd, RoundResult};
pub use shape::{RequestMethod, Shape};

use super::{Plan, Setup, Simulation, Transport, inject, replica};
use crate::apiserver::{ObjectKey, object};
use crate::clock::sleep;
use crate::invariants::views::{in_flight, phase};

/// Until then volumes are attached, the database has a primary, and there are metrics.
const WARM_UP: Duration = Duration::from_secs(50);
/// A round that is not over by then has failed.
const LIMIT: Duration = Duration::from_secs(3600);
/// Twice the default duration of the Lease.
const TWO_LEASES: Duration = Duration::from_secs(60);
/// How often people look.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(3);

/// Plays one round. Needs a tokio runtime of one thread whose time is paused.
pub async fn simulate(transport: Transport, shape: &Shape, plan: &Plan) -> RoundResult {
    let script = async |sim: &Simulation| {
        let mut duty = duty::OnCall::start(sim, shape);
        tokio::select! {
            biased;
            () = inject::round::run(sim, shape) => {}
            never = duty.work() => match never {},
        }
        duty.recover().await;
        let_replicas_thaw(sim).await;
    };
    run_with_script(transport, shape, plan, script).await
}

/// World and service live until the people are done.
async fn run_with_script(
    transport: Transport,
    shape: &Shape,
    plan: &Plan,
    script: impl AsyncFnOnce(&Simulation),
) -> RoundResult {
    let mut setup = Setup::new(plan, shape.settings(), |inner, now| shape.prepare(inner, plan.seed, now));
    setup.world = Box::new(|inner, now| shape.world(inner, plan.seed, now));
    (setup.timing.warm_up, setup.timing.limit) = (WARM_UP, LIMIT);
    let sim = Simulation::new(transport, setup, plan);
    sim.run(async { script(&sim).await }, |history| RoundEnd::of(&sim, shape, history)).await
}

/// All may be done while the last trouble still holds both replicas frozen. Somebody has to lead two durations of the Lease
/// after that is over, not before.
async fn let_replicas_thaw(sim: &Simulation) {
    let lease = sim.object(&ObjectKey::new("coordination.k8s.io", "leases", "maint", "maint"));
    let renewed = lease.and_then(|lease| object::time(&lease, "/spec/renewTime"));
    if renewed.is_none_or(|at| at + TWO_LEASES < sim.cluster.clock().now()) {
        sleep(replica::FROZEN + TWO_LEASES).await;
    }
}

/// All records that there are.
pub(super) fn records(sim: &Simulation) -> Vec<Arc<Value>> {
    sim.cluster.lock().store.all("maint.dev", "maintenances").cloned().collect()
}

pub(super) fn is_active(record: &Value) -> bool {
    in_flight(record) || phase(record) == "Pending"
}

pub(super) fn node_of(record: &Value) -> &str {
    object::text(record, "/spec/nodeName")
}

/// The first node that is wanted and that no run has succeeded for.
fn next_requested(shape: &Shape, records: &[Arc<Value>]) -> Option<&'static str> {
    let done = |node: &str| records.iter().any(|record| node_of(record) == node && phase(record) == "Succeeded");
    shape.requested.iter().copied().find(|node| !done(node))
}
