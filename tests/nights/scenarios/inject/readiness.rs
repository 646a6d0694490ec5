//! Injects pods that are briefly unready, and replacements that do not become Ready.
//!
//! Both follow the target's first run, beside the other conditions and with their own random sequence.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::seconds;
use crate::apiserver::http::Inner;
use crate::apiserver::{ObjectKey, object};
use crate::clock::sleep;
use crate::cluster::{STOP_ANNOTATION, fixture};
use crate::faults::FaultKind;
use crate::invariants::views::{label, node_of, phase};
use crate::random::Random;
use crate::scenarios::round::maintenances;
use crate::scenarios::{Simulation, TARGET};

/// The conditions that this module injects.
pub const KINDS: [FaultKind; 2] = [FaultKind::BrieflyUnready, FaultKind::NeverReady];
/// The Deployment that they affect.
pub const FRAGILE: &str = "fragile";
/// The reason in the Ready condition of a pod whose probe fails.
const PROBE_FAILS: &str = "ProbeFails";
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long a fault waits for the run before it is skipped.
const MAX_WAIT: Duration = Duration::from_secs(300);

/// Adds [`FRAGILE`] with one pod on the target. If it `is_late`, it leaves only after a pod that is slow to stop.
pub fn prepare(inner: &mut Inner, is_late: bool, now: Timestamp) {
    let [mut fragile, mut slow] = [FRAGILE, "lingering"].map(|name| on_node(name, TARGET));
    if is_late {
        fragile["spec"]["template"]["spec"]["priorityClassName"] = json!("system-cluster-critical");
        object::annotate(&mut slow["spec"]["template"], STOP_ANNOTATION, "25");
        inner.store.seed(slow, now);
    }
    inner.store.seed(fragile, now);
}

/// A Deployment whose only pod prefers this node.
pub fn on_node(name: &str, node: &str) -> Value {
    let mut deployment = fixture::application("default", name, &json!({"app": name}), 1).swap_remove(0);
    let field = json!({"key": "metadata.name", "operator": "In", "values": [node]});
    deployment["spec"]["template"]["spec"]["affinity"] = json!({"nodeAffinity":
        {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "preference": {"matchFields": [field]}}]}});
    deployment
}

/// Injects those of [`KINDS`] that the plan has, and reverts them.
pub(super) async fn run(sim: &Simulation) {
    let random = &mut Random::new(sim.plan.seed ^ 0x04ea_d1e5);
    let broken_for = seconds(random, 100, 300);
    let from = random.one_of(["Pending", "Cordoning", "Cordoning", "Draining"]);
    let [unready_for, pause] = [seconds(random, 1, 6), seconds(random, 5, 90)];
    let has = |kind| sim.plan.conditions.contains(&kind);
    let replacements = async {
        if has(FaultKind::NeverReady) && reaches(sim, &["Cordoning", "Draining"], MAX_WAIT).await {
            sim.record_fault(FaultKind::NeverReady, true);
            set_broken(sim, true);
            sleep(broken_for).await;
            set_broken(sim, false);
        }
    };
    let probes = async {
        if has(FaultKind::BrieflyUnready) && reaches(sim, &[from, "Draining"], MAX_WAIT).await {
            sim.record_fault(FaultKind::BrieflyUnready, true);
            set_probe(sim, false);
            reaches(sim, &["Draining", "Acting"], Duration::from_secs(15)).await;
            for (wait, passes) in [(unready_for, true), (pause, false), (unready_for, true)] {
                sleep(wait).await;
                set_probe(sim, passes);
            }
        }
    };
    tokio::join!(biased; replacements, probes);
}

/// Whether a run of the target is in one of these phases within the limit.
pub(super) async fn reaches(sim: &Simulation, phases: &[&str], limit: Duration) -> bool {
    for _ in 0..limit.as_millis() / POLL_INTERVAL.as_millis() {
        if maintenances(sim).iter().any(|run| node_of(run) == TARGET && phases.contains(&phase(run))) {
            return true;
        }
        sleep(POLL_INTERVAL).await;
    }
    false
}

/// Sets whether new pods of [`FRAGILE`] fail to start.
pub fn set_broken(sim: &Simulation, is_broken: bool) {
    sim.with(|world, _, _| world.settings().broken_application = is_broken.then_some(FRAGILE));
}

/// Lets the readiness probe of the running pods of [`FRAGILE`] fail, or pass again.
pub fn set_probe(sim: &Simulation, passes: bool) {
    set_probe_of(sim, FRAGILE, passes);
}

pub(super) fn set_probe_of(sim: &Simulation, application: &str, passes: bool) {
    let changes = |pod: &&Arc<Value>| {
        let fails = object::condition(pod, "Ready").is_some_and(|condition| condition["reason"] == PROBE_FAILS);
        label(pod, "app") == Some(application) && if passes { fails } else { object::is_true(pod, "Ready") }
    };
    let (status, reason) = if passes { ("True", "Passes") } else { ("False", PROBE_FAILS) };
    sim.with(|_, inner, now| {
        let pods = inner.store.all("", "pods").filter(changes);
        let keys: Vec<ObjectKey> = pods.map(|pod| ObjectKey::pod("default", object::name(pod))).collect();
        for key in &keys {
            inner.store.edit(key, |pod| {
                object::set_condition(pod, "Ready", status, reason, "", now);
            });
        }
    });
}
