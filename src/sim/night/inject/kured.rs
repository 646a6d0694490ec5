//! What befalls a night with kured by chance, one thing at a time.

use std::time::Duration;

use maint_engine::request::Field;
use serde_json::{Value, json};

use super::{CUTS, cut, generator, halt, hold, kill_replicas, seconds};
use crate::clock::sleep;
use crate::doubles::kured::answer::Answer;
use crate::faults::{Fault, FaultKind};
use crate::night::doors::Trouble;
use crate::night::kured::scenario::GHOST;
use crate::night::kured::{Chaos, GITOPS, NODES, Scene};
use crate::night::{Person, REPLICAS};
use crate::random::Random;
use crate::store::ObjectKey;
use crate::store::http::Cut;

/// A person with kubectl and maint.
const PERSON: &str = "person";
/// Who writes kured's lock and is neither kured nor maint.
const STRANGER: &str = "stranger";

const MANUAL: &str =
    r#"{"nodeID":"manual","metadata":{"unschedulable":false},"created":"2026-11-29T02:00:00Z","TTL":0}"#;
const LIST: &str = r#"{"maxOwners":2,"locks":[]}"#;
const GHOSTS: &str = r#"{"maxOwners":2,"locks":[{"nodeID":"n9","metadata":{"unschedulable":false},"created":"2026-11-29T02:00:00Z","TTL":0}]}"#;

/// What the lock says before the night begins.
pub(crate) const fn lock_before(drawn: usize) -> Option<&'static str> {
    match drawn {
        0 => Some(GHOST),
        1 => Some(MANUAL),
        2 => Some(LIST),
        3 => Some(GHOSTS),
        4 => Some("garbage"),
        _ => None,
    }
}

/// Whether something happens just by its being tried. What alters an answer counts where it does so.
fn happens_at_once(scene: &Scene, kind: FaultKind, node: &str) -> bool {
    let is_cordoned = || {
        let node = scene.stage.object(&ObjectKey::node(node));
        node.is_some_and(|node| crate::invariants::views::is_cordoned(&node))
    };
    match kind {
        FaultKind::LockWrite | FaultKind::CutServer | FaultKind::NoAnswer => false,
        FaultKind::KillHolder => NODES.into_iter().any(|node| scene.names(node)),
        FaultKind::WipeLock => scene.lock().is_some(),
        FaultKind::Ghost | FaultKind::Foreign | FaultKind::Garbage | FaultKind::Format => may_write_lock(scene),
        FaultKind::Cordons => !is_cordoned(),
        FaultKind::Uncordons => is_cordoned(),
        FaultKind::Cancels => scene.record(node).is_some_and(|record| !record.phase().is_terminal()),
        _ => true,
    }
}

/// A person sees who holds the lock: he does not write over what is at work.
fn may_write_lock(scene: &Scene) -> bool {
    scene.lock().is_none_or(|text| !text.contains("nodeID"))
}

/// A kured has the lock for a minute of a night: what is aimed at that waits for it, for five minutes at most.
async fn until_a_kured_locks(scene: &Scene) {
    for _ in 0..150 {
        if NODES.into_iter().any(|node| scene.names(node)) {
            return;
        }
        sleep(Duration::from_secs(2)).await;
    }
}

/// Injects the plan's events for as long as the plan says, then reverts them.
pub(crate) async fn run(scene: &Scene, chaos: &Chaos) {
    let (clock, random) = (scene.stage.cluster.clock(), &mut generator(&scene.stage));
    if chaos.lock.is_some() {
        scene.stage.cluster.lock().faults.happened(FaultKind::LockBefore);
    }
    let end = clock.now() + chaos.plan.chaos;
    while clock.now() < end {
        sleep(seconds(random, 5, 60)).await;
        if let Some(kind) = random.pick(&chaos.plan.acts) {
            inject(scene, kind, random).await;
        }
    }
    heal(scene, chaos.tidies).await;
}

async fn inject(scene: &Scene, kind: FaultKind, random: &mut Random) {
    let node = random.one_of(NODES);
    if kind == FaultKind::KillHolder {
        until_a_kured_locks(scene).await;
    }
    scene.stage.record_fault(kind, happens_at_once(scene, kind, node));
    match kind {
        FaultKind::KillKured => scene.kureds.kill(node),
        FaultKind::KillHolder => {
            if let Some(holder) = NODES.into_iter().find(|node| scene.names(node)) {
                scene.kureds.kill(holder);
            }
        }
        FaultKind::LockWrite => {
            lock_write(scene, random);
            until_a_kured_locks(scene).await;
        }
        FaultKind::DrainFails => {
            let node = NODES.into_iter().find(|node| scene.names(node)).unwrap_or(node);
            add_blocked_pod(scene, &format!("stubborn-{node}"), node);
        }
        FaultKind::CommandFails => scene.kureds.break_reboot(node, random.below(3) > 0),
        FaultKind::CutServer => {
            cut(&scene.stage, random.one_of([0, 1, 2]), random.one_of(CUTS), seconds(random, 1, 60)).await
        }
        FaultKind::WipeLock | FaultKind::Ghost | FaultKind::Foreign | FaultKind::Garbage | FaultKind::Format => {
            write_lock(scene, kind, node);
        }
        FaultKind::NoAnswer => answers(scene, random).await,
        FaultKind::Down => {
            for _ in 0..20 + random.below(100) {
                kill_replicas(&scene.stage);
                sleep(Duration::from_secs(1)).await;
            }
        }
        FaultKind::KillReplica => scene.stage.cluster.lock().faults.stop(random.one_of(REPLICAS)),
        FaultKind::FreezeReplica => scene.stage.cluster.lock().faults.freeze(random.one_of(REPLICAS)),
        FaultKind::DropWatches => scene.stage.cluster.drop_watches(random.one_of([0, 1, 2])),
        FaultKind::Cordons => person(scene).cordons(node, true).await,
        FaultKind::Uncordons => person(scene).cordons(node, false).await,
        FaultKind::Cancels => cancel(scene, node).await,
        FaultKind::Halts => halt(&scene.stage, seconds(random, 10, 120)).await,
        FaultKind::Holds => hold(&scene.stage, node, seconds(random, 10, 120)).await,
        FaultKind::Stranger => {
            let node = random.one_of(["n1", "n2", "n3", "n9", "no name"]);
            if let Some(doors) = &scene.stage.doors {
                doors.stranger(node).await;
            }
        }
        _ => {}
    }
}

/// Nothing goes wrong any more. People take back what they said and did; one of them may tidy kured's lock.
async fn heal(scene: &Scene, tidies: bool) {
    scene.stage.cluster.lock().faults.heal();
    for server in 0..NODES.len() {
        scene.stage.cluster.cut(server, Cut::No);
    }
    if let Some(doors) = &scene.stage.doors {
        doors.heal();
    }
    for node in NODES {
        scene.kureds.break_reboot(node, false);
        scene.stage.with(|_, inner, _| inner.store.remove(&ObjectKey::pod("default", &format!("stubborn-{node}"))));
        person(scene).holds_node(node, false).await;
        if person(scene).has_cordoned(node) {
            person(scene).cordons(node, false).await;
        }
    }
    person(scene).halts(false).await;
    if tidies && scene.lock().is_some_and(|text| is_strange(scene, &text)) {
        scene.write_lock(PERSON, None);
    }
}

/// Whether somebody's hand is in the lock, and neither kured nor maint holds it.
fn is_strange(scene: &Scene, text: &str) -> bool {
    let Ok(value) = serde_json::from_str::<Value>(text) else { return true };
    let entries = value.get("locks").and_then(Value::as_array).cloned().unwrap_or_else(|| vec![value.clone()]);
    let live = entries.iter().any(|entry| entry.get("maint").is_some() || entry.get("by").is_none() && is_node(entry));
    let format = value.get("locks").is_some() != (scene.concurrency > 1);
    !live && (format || !entries.is_empty())
}

fn is_node(entry: &Value) -> bool {
    entry.get("nodeID").and_then(Value::as_str).is_some_and(|name| NODES.contains(&name))
}

/// A write of the lock that meets a fault; that of the node which is granted next.
fn lock_write(scene: &Scene, random: &mut Random) {
    let faults = [
        Fault::StopBefore,
        Fault::StopUnanswered,
        Fault::StopAnswered,
        Fault::LoseRequest,
        Fault::LoseAnswer,
        Fault::Refuse(409),
        Fault::Refuse(500),
        Fault::HangAfter,
        Fault::Delay(Duration::from_secs(40)),
    ];
    let fault = random.one_of(faults);
    if let Some(doors) = &scene.stage.doors {
        // Few nodes hear go in the time that is left for trouble: whoever does.
        for node in NODES {
            doors.on_go(node, fault);
        }
    }
}

/// Adds a pod whose budget allows no eviction.
pub(crate) fn add_blocked_pod(scene: &Scene, name: &str, node: &str) {
    scene.stage.with(|_, inner, now| {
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

fn write_lock(scene: &Scene, kind: FaultKind, node: &str) {
    let now = scene.stage.cluster.clock().now();
    let entry = |name: &str| json!({"nodeID": name, "metadata": {"unschedulable": false}, "created": now.to_string(), "TTL": 0, "by": "hand"});
    let list = |name: &str| json!({"maxOwners": 2, "locks": [entry(name), entry("manual")]});
    let fits = |name: &str| if scene.concurrency > 1 { list(name) } else { entry(name) };
    let text = match kind {
        FaultKind::WipeLock => return scene.write_lock(GITOPS, None),
        FaultKind::Ghost => fits("n9").to_string(),
        FaultKind::Foreign => fits(node).to_string(),
        FaultKind::Garbage => "garbage".to_owned(),
        _ if scene.concurrency > 1 => entry("manual").to_string(),
        _ => LIST.to_owned(),
    };
    if may_write_lock(scene) {
        scene.write_lock(STRANGER, Some(&text));
    }
}

async fn answers(scene: &Scene, random: &mut Random) {
    let Some(doors) = &scene.stage.doors else { return };
    let trouble = match random.below(7) {
        0 => Trouble::Slow(seconds(random, 1, 20)),
        1 => Trouble::Hang,
        2 => Trouble::Is(Answer::http(500, "")),
        3 => Trouble::Is(Answer::Dropped),
        4 => Trouble::Is(Answer::Unresolved),
        5 => Trouble::Is(Answer::Reset),
        _ => Trouble::Is(Answer::http(404, "404 page not found")),
    };
    doors.trouble(Some(trouble));
    sleep(seconds(random, 10, 120)).await;
    doors.trouble(None);
}

fn person(scene: &Scene) -> Person<'_> {
    Person::new(&scene.stage, PERSON)
}

pub(crate) async fn cancel(scene: &Scene, node: &str) {
    let Some(name) = scene.record(node).and_then(|record| record.metadata.name) else { return };
    person(scene).says_in(&name, Field::Cancel, false).await;
}
