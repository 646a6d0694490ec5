//! Injects the events of the [fault catalog](crate::faults::FaultKind), one at a time.
//!
//! This module has the effects that work in any cluster. [`kured`] and [`round`] add those that need their family's
//! cluster. Each family draws its own intervals and targets.

pub(crate) mod kured;
pub(super) mod round;
pub mod workloads;

use std::time::Duration;

use serde_json::{Value, json};

use super::kured::NODES;
use super::{Person, REPLICAS, Stage, TARGET, cluster};
use crate::clock::sleep;
use crate::faults::FaultKind;
use crate::random::Random;
use crate::store::ObjectKey;
use crate::store::http::Cut;
use crate::store::proxy::Cell;
use crate::world::fixture::LONGHORN_NAMESPACE;

/// The ways in which an API server can be unreachable.
const CUTS: [Cut; 2] = [Cut::Refuse, Cut::Hang];

/// The generator for the events of a simulation.
fn generator(stage: &Stage) -> Random {
    Random::new(stage.plan.seed ^ 0x5eed_cafe)
}

/// Draws at least `least` and less than `least + spread` seconds.
fn seconds(random: &mut Random, least: u64, spread: u64) -> Duration {
    Duration::from_secs(least + random.below(spread))
}

/// Injects the plan's events into a single-node scenario, then disables the request faults. Never returns.
pub(super) async fn run(stage: &Stage) {
    let (plan, clock, random) = (&stage.plan, stage.cluster.clock(), &mut generator(stage));
    if !plan.chaos.is_zero() {
        let end = clock.now() + plan.chaos;
        while clock.now() < end
            && let Some(kind) = random.pick(&plan.acts)
        {
            sleep(seconds(random, 3, 35)).await;
            inject(stage, kind, random).await;
        }
        while plan.havoc && clock.now() < end {
            sleep(seconds(random, 5, 60)).await;
            match random.below(4) {
                0 => stage.cluster.lock().faults.stop(random.one_of(REPLICAS)),
                1 | 2 => cut(stage, random.one_of([0, 1, 2]), random.one_of(CUTS), seconds(random, 1, 25)).await,
                _ => stage.cluster.drop_watches(random.one_of([0, 1, 2])),
            }
        }
        sleep(Duration::try_from(end.duration_since(clock.now())).unwrap_or_default()).await;
        stage.cluster.lock().faults.heal();
    }
    std::future::pending::<()>().await;
}

/// Injects one event, and reverts it before returning.
async fn inject(stage: &Stage, kind: FaultKind, random: &mut Random) {
    let (client, server, node) = (random.one_of(REPLICAS), random.one_of([0, 1, 2]), random.one_of(NODES));
    let lasts = seconds(random, 3, 40);
    if kind == FaultKind::RebootsUnasked && stage.with(|world, _, _| world.is_down(TARGET)) {
        return;
    }
    // An unreachable API server is counted when a request fails.
    stage.record_fault(kind, kind != FaultKind::CutServer);
    let edit = |key: &ObjectKey, change: &dyn Fn(&mut Value)| {
        stage.with(|_, inner, _| inner.store.edit(key, change));
    };
    match kind {
        FaultKind::KillReplica => stage.cluster.lock().faults.stop(client),
        FaultKind::FreezeReplica => stage.cluster.lock().faults.freeze(client),
        FaultKind::CutServer => cut(stage, server, random.one_of(CUTS), lasts).await,
        FaultKind::DropWatches => stage.cluster.drop_watches(server),
        FaultKind::UnreadyServer => during(lasts, |on| ready(stage, server, !on)).await,
        FaultKind::StaleCache => during(lasts, |on| stand_still(stage, server, on)).await,
        FaultKind::Compacted => {
            stage.with(|_, inner, _| inner.store.compact());
            stage.cluster.drop_watches(server);
        }
        FaultKind::TunnelCut => cell(stage, (server, node), Cell::Cut, lasts).await,
        FaultKind::TunnelKept => cell(stage, (server, node), Cell::CutLiveKept, lasts).await,
        FaultKind::KubeletHangs => cell(stage, (server, node), Cell::Hang, lasts).await,
        FaultKind::KubeletSick => cell(stage, (server, node), Cell::Unhealthy, lasts).await,
        FaultKind::OtherNodeDown => {
            let other = random.one_of(["n2", "n3"]);
            stage.with(|world, inner, now| world.power_off(inner, other, now));
            sleep(lasts + Duration::from_secs(50)).await;
            stage.with(|world, _, now| world.power_on(other, now));
        }
        FaultKind::RebootsUnasked => {
            stage.with(|world, inner, now| world.reboot(inner, TARGET, cluster::pace().reboot, now));
        }
        FaultKind::Halts => halt(stage, lasts).await,
        FaultKind::Holds => hold(stage, TARGET, lasts).await,
        // The namespace is deleted only once, and its pod stays gone.
        FaultKind::EndingNamespace => {
            stage.with(|_, inner, now| workloads::leave(inner, now));
            sleep(lasts).await;
            stage.with(|_, inner, now| workloads::relent(inner, now));
        }
        FaultKind::BudgetZero => {
            let key = ObjectKey::new("policy", "poddisruptionbudgets", "default", "web");
            during(lasts, |on| edit(&key, &|budget| set_max_unavailable(budget, i64::from(!on)))).await;
        }
        FaultKind::VolumeDegraded => {
            let key = ObjectKey::new("longhorn.io", "volumes", LONGHORN_NAMESPACE, "logs");
            let state = |on| json!(if on { "degraded" } else { "healthy" });
            during(lasts, |on| edit(&key, &|volume| volume["status"]["robustness"] = state(on))).await;
        }
        FaultKind::AutoscalerInert => {
            let key = ObjectKey::new("autoscaling", "horizontalpodautoscalers", "kube-system", "coredns");
            let active = |on| json!(if on { "False" } else { "True" });
            during(lasts, |on| edit(&key, &|scaler| scaler["status"]["conditions"][1]["status"] = active(on))).await;
        }
        _ => {}
    }
}

/// Switches a fault on, waits, and switches it off.
async fn during(lasts: Duration, switch: impl Fn(bool)) {
    switch(true);
    sleep(lasts).await;
    switch(false);
}

async fn cut(stage: &Stage, server: usize, how: Cut, lasts: Duration) {
    during(lasts, |on| stage.cluster.cut(server, if on { how } else { Cut::No })).await;
}

fn ready(stage: &Stage, server: usize, is_so: bool) {
    if let Some(server) = stage.cluster.lock().servers.get_mut(server) {
        server.ready = is_so;
    }
}

fn stand_still(stage: &Stage, server: usize, still: bool) {
    let mut inner = stage.cluster.lock();
    let revision = still.then(|| inner.store.revision());
    if let Some(server) = inner.servers.get_mut(server) {
        server.cached_at = revision;
    }
    inner.store.wake_all();
}

async fn cell(stage: &Stage, (server, node): (usize, &str), cell: Cell, lasts: Duration) {
    let pair = (server, node.to_owned());
    stage.with(|_, inner, _| inner.cells.insert(pair.clone(), cell));
    sleep(lasts).await;
    stage.with(|_, inner, _| inner.cells.remove(&pair));
}

fn set_max_unavailable(budget: &mut Value, most: i64) {
    let generation = budget["metadata"]["generation"].as_i64().unwrap_or(1);
    budget["metadata"]["generation"] = json!(generation + 1);
    budget["spec"]["maxUnavailable"] = json!(most);
}

async fn halt(stage: &Stage, lasts: Duration) {
    let person = Person::new(stage, "person");
    person.halts(true).await;
    sleep(lasts).await;
    person.halts(false).await;
}

async fn hold(stage: &Stage, node: &str, lasts: Duration) {
    let person = Person::new(stage, "person");
    person.holds_node(node, true).await;
    sleep(lasts).await;
    person.holds_node(node, false).await;
}

pub(super) fn kill_replicas(stage: &Stage) {
    for name in REPLICAS {
        stage.cluster.lock().faults.stop(name);
    }
}
