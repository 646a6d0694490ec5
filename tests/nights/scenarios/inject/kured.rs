//! Injects random faults into a simulation with kured, one at a time.

use std::time::Duration;

use maint_engine::request::Field;
use serde_json::{Value, json};

use super::{CUTS, cut, generator, halt, hold, kill_replicas, seconds};
use crate::apiserver::ObjectKey;
use crate::apiserver::http::Cut;
use crate::clock::sleep;
use crate::fakes::kured::response::QueryResponse;
use crate::faults::{Fault, FaultKind};
use crate::random::Random;
use crate::scenarios::kured::scenario::GHOST;
use crate::scenarios::kured::{Chaos, GITOPS, KuredSimulation, NODES};
use crate::scenarios::query_service::ResponseFault;
use crate::scenarios::{Person, REPLICAS};

/// The client name of a user of kubectl and maint.
const PERSON: &str = "person";
/// The client name of a third party that writes kured's lock.
const THIRD_PARTY: &str = "stranger";

const MANUAL: &str =
    r#"{"nodeID":"manual","metadata":{"unschedulable":false},"created":"2026-11-29T02:00:00Z","TTL":0}"#;
const LIST: &str = r#"{"maxOwners":2,"locks":[]}"#;
const GHOSTS: &str = r#"{"maxOwners":2,"locks":[{"nodeID":"n9","metadata":{"unschedulable":false},"created":"2026-11-29T02:00:00Z","TTL":0}]}"#;

/// The initial value of kured's lock for a random index.
pub(crate) const fn initial_lock(drawn: usize) -> Option<&'static str> {
    match drawn {
        0 => Some(GHOST),
        1 => Some(MANUAL),
        2 => Some(LIST),
        3 => Some(GHOSTS),
        4 => Some("garbage"),
        _ => None,
    }
}

/// Whether a fault takes effect as soon as it is injected. A fault that alters a response is counted when it does so.
fn takes_effect_immediately(sim: &KuredSimulation, kind: FaultKind, node: &str) -> bool {
    let is_cordoned = || {
        let node = sim.base.object(&ObjectKey::node(node));
        node.is_some_and(|node| crate::invariants::views::is_cordoned(&node))
    };
    match kind {
        FaultKind::LockWrite | FaultKind::CutServer | FaultKind::NoAnswer => false,
        FaultKind::KillHolder => NODES.into_iter().any(|node| sim.lock_names(node)),
        FaultKind::WipeLock => sim.lock().is_some(),
        FaultKind::Ghost | FaultKind::Foreign | FaultKind::Garbage | FaultKind::Format => may_write_lock(sim),
        FaultKind::Cordons => !is_cordoned(),
        FaultKind::Uncordons => is_cordoned(),
        FaultKind::Cancels => sim.maintenance(node).is_some_and(|maintenance| !maintenance.phase().is_terminal()),
        _ => true,
    }
}

/// A user can see who holds the lock and does not overwrite an active holder.
fn may_write_lock(sim: &KuredSimulation) -> bool {
    sim.lock().is_none_or(|text| !text.contains("nodeID"))
}

/// Waits up to five minutes for a kured to take the lock. kured holds it only for about a minute per simulation.
async fn wait_for_kured_lock(sim: &KuredSimulation) {
    for _ in 0..150 {
        if NODES.into_iter().any(|node| sim.lock_names(node)) {
            return;
        }
        sleep(Duration::from_secs(2)).await;
    }
}

/// Injects the plan's events for as long as the plan says, then reverts them.
pub(crate) async fn run(sim: &KuredSimulation, chaos: &Chaos) {
    let (clock, random) = (sim.base.cluster.clock(), &mut generator(&sim.base));
    if chaos.lock.is_some() {
        sim.base.cluster.lock().faults.count_fault(FaultKind::LockBefore);
    }
    let end = clock.now() + chaos.plan.chaos;
    while clock.now() < end {
        sleep(seconds(random, 5, 60)).await;
        if let Some(kind) = random.pick(&chaos.plan.events) {
            inject(sim, kind, random).await;
        }
    }
    heal(sim, chaos.cleans_lock).await;
}

async fn inject(sim: &KuredSimulation, kind: FaultKind, random: &mut Random) {
    let node = random.one_of(NODES);
    if kind == FaultKind::KillHolder {
        wait_for_kured_lock(sim).await;
    }
    sim.base.record_fault(kind, takes_effect_immediately(sim, kind, node));
    match kind {
        FaultKind::KillKured => sim.kureds.kill(node),
        FaultKind::KillHolder => {
            if let Some(holder) = NODES.into_iter().find(|node| sim.lock_names(node)) {
                sim.kureds.kill(holder);
            }
        }
        FaultKind::LockWrite => {
            inject_lock_write_fault(sim, random);
            wait_for_kured_lock(sim).await;
        }
        FaultKind::DrainFails => {
            let node = NODES.into_iter().find(|node| sim.lock_names(node)).unwrap_or(node);
            add_blocked_pod(sim, &format!("stubborn-{node}"), node);
        }
        FaultKind::CommandFails => sim.kureds.break_reboot(node, random.below(3) > 0),
        FaultKind::CutServer => {
            cut(&sim.base, random.one_of([0, 1, 2]), random.one_of(CUTS), seconds(random, 1, 60)).await;
        }
        FaultKind::WipeLock | FaultKind::Ghost | FaultKind::Foreign | FaultKind::Garbage | FaultKind::Format => {
            write_lock(sim, kind, node);
        }
        FaultKind::NoAnswer => inject_response_fault(sim, random).await,
        FaultKind::Down => {
            for _ in 0..20 + random.below(100) {
                kill_replicas(&sim.base);
                sleep(Duration::from_secs(1)).await;
            }
        }
        FaultKind::KillReplica => sim.base.cluster.lock().faults.stop(random.one_of(REPLICAS)),
        FaultKind::FreezeReplica => sim.base.cluster.lock().faults.freeze(random.one_of(REPLICAS)),
        FaultKind::DropWatches => sim.base.cluster.drop_watches(random.one_of([0, 1, 2])),
        FaultKind::Cordons => person(sim).set_cordon(node, true).await,
        FaultKind::Uncordons => person(sim).set_cordon(node, false).await,
        FaultKind::Cancels => cancel(sim, node).await,
        FaultKind::Halts => halt(&sim.base, seconds(random, 10, 120)).await,
        FaultKind::Holds => hold(&sim.base, node, seconds(random, 10, 120)).await,
        FaultKind::Stranger => {
            let node = random.one_of(["n1", "n2", "n3", "n9", "no name"]);
            if let Some(doors) = &sim.base.doors {
                doors.query_from_unknown_address(node).await;
            }
        }
        _ => {}
    }
}

/// Ends all faults and reverts the users' changes. Optionally removes a foreign value from kured's lock.
async fn heal(sim: &KuredSimulation, cleans_lock: bool) {
    sim.base.cluster.lock().faults.heal();
    for server in 0..NODES.len() {
        sim.base.cluster.cut(server, Cut::No);
    }
    if let Some(doors) = &sim.base.doors {
        doors.heal();
    }
    for node in NODES {
        sim.kureds.break_reboot(node, false);
        sim.base.with(|_, inner, _| inner.store.remove(&ObjectKey::pod("default", &format!("stubborn-{node}"))));
        person(sim).set_node_hold(node, false).await;
        if person(sim).has_cordoned(node) {
            person(sim).set_cordon(node, false).await;
        }
    }
    person(sim).set_halt(false).await;
    if cleans_lock && sim.lock().is_some_and(|text| is_foreign_lock(sim, &text)) {
        sim.write_lock(PERSON, None);
    }
}

/// Whether the lock was edited manually and neither kured nor maint holds it.
fn is_foreign_lock(sim: &KuredSimulation, text: &str) -> bool {
    let Ok(value) = serde_json::from_str::<Value>(text) else { return true };
    let entries = value.get("locks").and_then(Value::as_array).cloned().unwrap_or_else(|| vec![value.clone()]);
    let live = entries.iter().any(|entry| entry.get("maint").is_some() || entry.get("by").is_none() && is_node(entry));
    let format = value.get("locks").is_some() != (sim.concurrency > 1);
    !live && (format || !entries.is_empty())
}

fn is_node(entry: &Value) -> bool {
    entry.get("nodeID").and_then(Value::as_str).is_some_and(|name| NODES.contains(&name))
}

/// Injects a fault into the lock write of the next node that is granted.
fn inject_lock_write_fault(sim: &KuredSimulation, random: &mut Random) {
    let faults = [
        Fault::StopBefore,
        Fault::StopUnanswered,
        Fault::StopAnswered,
        Fault::LoseRequest,
        Fault::LoseResponse,
        Fault::Refuse(409),
        Fault::Refuse(500),
        Fault::HangAfter,
        Fault::Delay(Duration::from_secs(40)),
    ];
    let fault = random.one_of(faults);
    if let Some(doors) = &sim.base.doors {
        // Few nodes are granted while faults are active, so target all of them.
        for node in NODES {
            doors.on_go(node, fault);
        }
    }
}

/// Adds a pod whose budget allows no eviction.
pub(crate) fn add_blocked_pod(sim: &KuredSimulation, name: &str, node: &str) {
    sim.base.with(|_, inner, now| {
        let labels = json!({"app": "stubborn"});
        if inner.store.object(&ObjectKey::pod("default", name)).is_some() {
            return;
        }
        let pod = json!({"apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": name, "namespace": "default", "labels": labels},
            "spec": {"nodeName": node, "containers": [{"name": "main", "image": "i"}]}, "status": {"phase": "Pending"}});
        let budget = json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget",
            "metadata": {"name": "stubborn", "namespace": "default"},
            "spec": {"maxUnavailable": 0, "selector": {"matchLabels": labels}}});
        if inner.store.object(&ObjectKey::new("policy", "poddisruptionbudgets", "default", "stubborn")).is_none() {
            inner.store.seed(budget, now);
        }
        inner.store.seed(pod, now);
    });
}

fn write_lock(sim: &KuredSimulation, kind: FaultKind, node: &str) {
    let now = sim.base.cluster.clock().now();
    let entry = |name: &str| json!({"nodeID": name, "metadata": {"unschedulable": false}, "created": now.to_string(), "TTL": 0, "by": "hand"});
    let list = |name: &str| json!({"maxOwners": 2, "locks": [entry(name), entry("manual")]});
    let fits = |name: &str| if sim.concurrency > 1 { list(name) } else { entry(name) };
    let text = match kind {
        FaultKind::WipeLock => return sim.write_lock(GITOPS, None),
        FaultKind::Ghost => fits("n9").to_string(),
        FaultKind::Foreign => fits(node).to_string(),
        FaultKind::Garbage => "garbage".to_owned(),
        _ if sim.concurrency > 1 => entry("manual").to_string(),
        _ => LIST.to_owned(),
    };
    if may_write_lock(sim) {
        sim.write_lock(THIRD_PARTY, Some(&text));
    }
}

async fn inject_response_fault(sim: &KuredSimulation, random: &mut Random) {
    let Some(doors) = &sim.base.doors else { return };
    let fault = match random.below(7) {
        0 => ResponseFault::Slow(seconds(random, 1, 20)),
        1 => ResponseFault::Hang,
        2 => ResponseFault::Fixed(QueryResponse::http(500, "")),
        3 => ResponseFault::Fixed(QueryResponse::Dropped),
        4 => ResponseFault::Fixed(QueryResponse::Unresolved),
        5 => ResponseFault::Fixed(QueryResponse::Reset),
        _ => ResponseFault::Fixed(QueryResponse::http(404, "404 page not found")),
    };
    doors.fault(Some(fault));
    sleep(seconds(random, 10, 120)).await;
    doors.fault(None);
}

fn person(sim: &KuredSimulation) -> Person<'_> {
    Person::new(&sim.base, PERSON)
}

pub(crate) async fn cancel(sim: &KuredSimulation, node: &str) {
    let Some(name) = sim.maintenance(node).and_then(|maintenance| maintenance.metadata.name) else { return };
    person(sim).send_to(&name, Field::Cancel, false).await;
}
