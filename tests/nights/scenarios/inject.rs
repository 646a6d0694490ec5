//! Injects the events of the [fault catalog](crate::faults::FaultKind), one at a time.
//!
//! This module has the effects that work in any cluster. `kured` and `round` add those that need their family's
//! cluster. Each family draws its own intervals and targets.

pub(crate) mod applications;
pub(crate) mod canary;
pub mod conditions;
pub(super) mod daemons;
pub mod endpoints;
pub(crate) mod home_apps;
pub mod hosts;
pub(super) mod kernels;
pub(crate) mod kured;
pub(super) mod readiness;
pub(super) mod round;
mod tenant;
pub mod workloads;

use std::time::Duration;

use serde_json::{Value, json};

use super::kured::NODES;
use super::{Person, REPLICAS, Simulation, TARGET, defaults};
use crate::apiserver::ObjectKey;
use crate::apiserver::http::Cut;
use crate::apiserver::proxy::KubeletPath;
use crate::clock::sleep;
use crate::cluster::fixture::LONGHORN_NAMESPACE;
use crate::faults::FaultKind;
use crate::random::Random;

/// The ways in which an API server can be unreachable.
const CUTS: [Cut; 2] = [Cut::Refuse, Cut::Hang];

/// The generator for the events of a simulation.
fn generator(sim: &Simulation) -> Random {
    Random::new(sim.plan.seed ^ 0x5eed_cafe)
}

/// Draws at least `least` and less than `least + spread` seconds.
fn seconds(random: &mut Random, min: u64, spread: u64) -> Duration {
    Duration::from_secs(min + random.below(spread))
}

/// Injects the plan's events into a single-node scenario, then disables the request faults. Never returns.
pub(super) async fn run(sim: &Simulation) {
    let (plan, clock, random) = (&sim.plan, sim.cluster.clock(), &mut generator(sim));
    if !plan.chaos.is_zero() {
        let end = clock.now() + plan.chaos;
        while clock.now() < end
            && let Some(kind) = random.pick(&plan.events)
        {
            sleep(seconds(random, 3, 35)).await;
            inject(sim, kind, random).await;
        }
        while plan.outages && clock.now() < end {
            sleep(seconds(random, 5, 60)).await;
            match random.below(4) {
                0 => sim.cluster.lock().faults.stop(random.one_of(REPLICAS)),
                1 | 2 => cut(sim, random.one_of([0, 1, 2]), random.one_of(CUTS), seconds(random, 1, 25)).await,
                _ => sim.cluster.drop_watches(random.one_of([0, 1, 2])),
            }
        }
        sleep(Duration::try_from(end.duration_since(clock.now())).unwrap_or_default()).await;
        sim.cluster.lock().faults.heal();
    }
    std::future::pending::<()>().await;
}

/// Injects one event, and reverts it before returning.
pub(super) async fn inject(sim: &Simulation, kind: FaultKind, random: &mut Random) {
    let (client, server, node) = (random.one_of(REPLICAS), random.one_of([0, 1, 2]), random.one_of(NODES));
    let duration = seconds(random, 3, 40);
    if kind == FaultKind::RebootsUnasked && sim.with(|world, _, _| world.is_down(TARGET)) {
        return;
    }
    // An unreachable API server is counted when a request fails.
    sim.record_fault(kind, kind != FaultKind::CutServer);
    let edit = |key: &ObjectKey, change: &dyn Fn(&mut Value)| {
        sim.with(|_, inner, _| inner.store.edit(key, change));
    };
    match kind {
        FaultKind::KillReplica => sim.cluster.lock().faults.stop(client),
        FaultKind::FreezeReplica => sim.cluster.lock().faults.freeze(client),
        FaultKind::CutServer => cut(sim, server, random.one_of(CUTS), duration).await,
        FaultKind::DropWatches => sim.cluster.drop_watches(server),
        FaultKind::UnreadyServer => during(duration, |on| set_ready(sim, server, !on)).await,
        FaultKind::StaleCache => during(duration, |on| freeze_cache(sim, server, on)).await,
        FaultKind::Compacted => {
            sim.with(|_, inner, _| inner.store.compact());
            sim.cluster.drop_watches(server);
        }
        FaultKind::TunnelCut => break_path(sim, (server, node), KubeletPath::Cut, duration).await,
        FaultKind::TunnelKept => break_path(sim, (server, node), KubeletPath::PooledOnly, duration).await,
        FaultKind::KubeletHangs => break_path(sim, (server, node), KubeletPath::Hang, duration).await,
        FaultKind::KubeletSick => break_path(sim, (server, node), KubeletPath::Unhealthy, duration).await,
        FaultKind::OtherNodeDown => {
            let other = random.one_of(["n2", "n3"]);
            sim.with(|world, inner, now| world.power_off(inner, other, now));
            sleep(duration + Duration::from_secs(50)).await;
            sim.with(|world, _, now| world.power_on(other, now));
        }
        FaultKind::RebootsUnasked => {
            sim.with(|world, inner, now| world.reboot(inner, TARGET, defaults::timing().reboot, now));
        }
        FaultKind::Halts => halt(sim, duration).await,
        FaultKind::Holds => hold(sim, TARGET, duration).await,
        // The namespace is deleted only once, and its pod stays gone.
        FaultKind::EndingNamespace => {
            sim.with(|_, inner, now| workloads::terminate_namespace(inner, now));
            sleep(duration).await;
            sim.with(|_, inner, now| workloads::clear(inner, now));
        }
        FaultKind::BudgetZero => {
            let key = ObjectKey::new("policy", "poddisruptionbudgets", "default", "web");
            during(duration, |on| edit(&key, &|budget| set_max_unavailable(budget, i64::from(!on)))).await;
        }
        FaultKind::VolumeDegraded => {
            let key = ObjectKey::new("longhorn.io", "volumes", LONGHORN_NAMESPACE, "logs");
            let state = |on| json!(if on { "degraded" } else { "healthy" });
            during(duration, |on| edit(&key, &|volume| volume["status"]["robustness"] = state(on))).await;
        }
        FaultKind::AutoscalerInert => during(duration, |on| set_autoscaler_inert(sim, on)).await,
        _ => {}
    }
}

/// Switches a fault on, waits, and switches it off.
async fn during(duration: Duration, switch: impl Fn(bool)) {
    switch(true);
    sleep(duration).await;
    switch(false);
}

async fn cut(sim: &Simulation, server: usize, how: Cut, duration: Duration) {
    during(duration, |on| sim.cluster.cut(server, if on { how } else { Cut::No })).await;
}

fn set_autoscaler_inert(sim: &Simulation, is_inert: bool) {
    let key = ObjectKey::new("autoscaling", "horizontalpodautoscalers", "kube-system", "coredns");
    let is_active = json!(if is_inert { "False" } else { "True" });
    sim.with(|_, inner, _| inner.store.edit(&key, |scaler| scaler["status"]["conditions"][1]["status"] = is_active));
}

fn set_ready(sim: &Simulation, server: usize, ready: bool) {
    sim.with(|_, inner, _| {
        if let Some(server) = inner.servers.get_mut(server) {
            server.ready = ready;
        }
    });
}

fn freeze_cache(sim: &Simulation, server: usize, frozen: bool) {
    let mut inner = sim.cluster.lock();
    let revision = frozen.then(|| inner.store.revision());
    if let Some(server) = inner.servers.get_mut(server) {
        server.cached_at = revision;
    }
    inner.store.wake_all();
}

async fn break_path(sim: &Simulation, (server, node): (usize, &str), result: KubeletPath, duration: Duration) {
    let path = (server, node.to_owned());
    sim.with(|_, inner, _| inner.paths.insert(path.clone(), result));
    sleep(duration).await;
    sim.with(|_, inner, _| inner.paths.remove(&path));
}

fn set_max_unavailable(budget: &mut Value, limit: i64) {
    let generation = budget["metadata"]["generation"].as_i64().unwrap_or(1);
    budget["metadata"]["generation"] = json!(generation + 1);
    budget["spec"]["maxUnavailable"] = json!(limit);
}

async fn halt(sim: &Simulation, duration: Duration) {
    let person = Person::new(sim, "person");
    person.set_halt(true).await;
    sleep(duration).await;
    person.set_halt(false).await;
}

async fn hold(sim: &Simulation, node: &str, duration: Duration) {
    let person = Person::new(sim, "person");
    person.set_node_hold(node, true).await;
    sleep(duration).await;
    person.set_node_hold(node, false).await;
}

pub(crate) fn kill_replicas(sim: &Simulation) {
    for name in REPLICAS {
        sim.cluster.lock().faults.stop(name);
    }
}
