//! Rounds: node after node in a cluster that answers to what is done to it.
//!
//! Copies of volumes fail with their node and come back after the uncordon, a database moves its primary, the autoscaler
//! goes blind with the metrics server. A [`Shape`] says what there is, `mishaps` what goes wrong. When trouble stops, the
//! person on `duty` does what the messages advise; then every wish must come true, the cluster be whole, and every
//! boot proven.

mod duty;
mod end;
mod mishaps;
#[cfg(test)]
mod power;
mod shape;
#[cfg(test)]
mod tests;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::Value;

pub use end::Round;
pub use shape::{Shape, Wish};

use super::{Plan, REPLICAS, Shell, Stage, begin, replica};
use crate::clock::{Clock, sleep};
use crate::faults::Faults;
use crate::invariants::views::{in_flight, phase};
use crate::store::http::Cluster;
use crate::store::{ObjectKey, object};
use crate::world;

/// Until then volumes are attached, the database has a primary, and there are metrics.
const WARM_UP: Duration = Duration::from_secs(50);
/// A round that is not over by then has failed.
const LIMIT: Duration = Duration::from_secs(3600);
/// Twice the default duration of the Lease.
const TWO_LEASES: Duration = Duration::from_secs(60);
/// How often people look.
const LOOK: Duration = Duration::from_secs(3);

/// Plays one round. Needs a tokio runtime of one thread whose time is paused.
pub async fn play(shell: Shell, shape: &Shape, plan: &Plan) -> Round {
    let people = async |stage: &Stage| {
        let mut duty = duty::Duty::begin(stage, shape);
        tokio::select! {
            biased;
            () = mishaps::reign(stage, shape) => {}
            never = duty.works() => match never {},
        }
        duty.mends().await;
        let_replicas_thaw(stage).await;
    };
    live(shell, shape, plan, people).await
}

/// World and service live until the people are done.
async fn live(shell: Shell, shape: &Shape, plan: &Plan, people: impl AsyncFnOnce(&Stage)) -> Round {
    let cluster = Cluster::new(plan.seed, Clock::starting_at(begin()), 3);
    let world = shape.build(&mut cluster.lock(), plan.seed, begin());
    let initial = cluster.lock().store.snapshot();
    cluster.lock().faults = Faults::seeded(plan.seed, plan.chances, &REPLICAS);
    let stage = Arc::new(Stage::of(shell, cluster, Arc::new(Mutex::new(world)), shape.settings(), plan));
    let night = async {
        sleep(WARM_UP).await;
        tokio::select! {
            biased;
            () = stage.serve() => {}
            () = people(&stage) => {}
        }
    };
    tokio::select! {
        biased;
        () = world::drive(Arc::clone(&stage.cluster), Arc::clone(&stage.world)) => {}
        () = Box::pin(night) => {}
        () = sleep(LIMIT) => {}
    }
    Round::of(&stage, shape, initial)
}

/// All may be done while the last trouble still holds both replicas frozen. Somebody has to lead two durations of the Lease
/// after that is over, not before.
async fn let_replicas_thaw(stage: &Stage) {
    let lease = stage.object(&ObjectKey::new("coordination.k8s.io", "leases", "maint", "maint"));
    let renewed = lease.and_then(|lease| object::time(&lease, "/spec/renewTime"));
    if renewed.is_none_or(|at| at + TWO_LEASES < stage.cluster.clock().now()) {
        sleep(replica::FROZEN + TWO_LEASES).await;
    }
}

/// All records that there are.
fn records(stage: &Stage) -> Vec<Arc<Value>> {
    stage.cluster.lock().store.all("maint.dev", "maintenances").cloned().collect()
}

fn is_active(record: &Value) -> bool {
    in_flight(record) || phase(record) == "Pending"
}

fn node_of(record: &Value) -> &str {
    object::text(record, "/spec/nodeName")
}

/// The first node that is wanted and that no run has succeeded for.
fn next_wanted(shape: &Shape, records: &[Arc<Value>]) -> Option<&'static str> {
    let done = |node: &str| records.iter().any(|record| node_of(record) == node && phase(record) == "Succeeded");
    shape.wanted.iter().copied().find(|node| !done(node))
}
