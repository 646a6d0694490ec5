//! Injects applications that depend on the target, a budget that closes over one, and an absence of the target that is so
//! long that Kubernetes replaces them.
//!
//! They follow the target's first run, beside the other conditions and with their own random sequence.

use std::time::Duration;

use jiff::Timestamp;
use maint_core::config::Settings;
use serde_json::{Value, json};

use super::hosts::goes_down;
use super::readiness::{on_node, reaches};
use super::seconds;
use crate::apiserver::http::Inner;
use crate::apiserver::{ObjectKey, object};
use crate::clock::sleep;
use crate::cluster::fixture;
use crate::cluster::jobs::BACKUP;
use crate::cluster::needs::{self, Need};
use crate::faults::FaultKind::{self, HomeApps, LongAbsence};
use crate::invariants::staying::has_drain_selector;
use crate::invariants::views::{label, node_of};
use crate::random::Random;
use crate::scenarios::{Plan, Simulation, TARGET};

/// The conditions that this module injects.
pub const KINDS: [FaultKind; 2] = [HomeApps, LongAbsence];
/// The Deployment with data in a host path. It has a budget.
pub const NOTES: &str = "notes";
/// The other Deployments that work only on the target.
const BOUND: [(&str, Need); 2] = [("zigbee", Need::Device), ("homemade", Need::ImportedImage)];
/// The workloads that lose their history or their address in a move.
const SETTLED: [(&str, Need); 3] =
    [(HISTORY, Need::EmptyDir), ("assistant", Need::HostNetwork), (DASHBOARDS, Need::EmptyDir)];
/// The StatefulSet and the Deployment among them whose only storage is an `emptyDir`.
const HISTORY: &str = "history";
pub const DASHBOARDS: &str = "dashboards";
/// The ingress controller.
pub const TRAEFIK: &str = "traefik";
/// How long a fault waits for its phase before it is skipped.
const MAX_WAIT: Duration = Duration::from_secs(400);
/// Longer than a node's grace period and its pods' toleration together.
const ABSENCE: Duration = Duration::from_secs(380);
/// How long the user sleeps on after the target is back. The next run could start in that time.
const UNNOTICED: Duration = Duration::from_secs(150);

/// Lets most runs outlast the absence. A run that is held stops its window for that reason alone.
pub fn configure(plan: &Plan, settings: &mut Settings) {
    if plan.conditions.contains(&LongAbsence) && !plan.seed.is_multiple_of(3) {
        settings.run.return_timeout_seconds = 600;
    }
}

/// Adds [`NOTES`] and some of the other applications.
pub fn prepare(plan: &Plan, inner: &mut Inner, now: Timestamp) {
    if !KINDS.iter().any(|kind| plan.conditions.contains(kind)) {
        return;
    }

    let random = &mut Random::new(plan.seed ^ 0x0040_3ea9);
    add_notes(inner, random.one_of([Need::HostPath, Need::HostPathVolume]), now);
    for (name, need) in BOUND.into_iter().chain(SETTLED) {
        if random.chance(333) {
            add(inner, name, need, now);
        }
    }
    if random.chance(333) {
        inner.store.seed(backup(20 + random.below(60)), now);
    }
    if random.chance(333) {
        add(inner, TRAEFIK, Need::Traefik { has_acme: random.chance(500) }, now);
    }
}

/// A Job that works on the target for so many seconds.
pub fn backup(seconds: u64) -> Value {
    let mut template = on_node(BACKUP, TARGET)["spec"]["template"].take();
    template["spec"]["restartPolicy"] = json!("Never");
    template["spec"]["containers"][0]["command"] = json!(["sleep", seconds.to_string()]);
    json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": BACKUP, "namespace": "default"},
        "spec": {"template": template, "ttlSecondsAfterFinished": 0}, "status": {"active": 1}})
}

/// Adds [`NOTES`] and its budget.
pub fn add_notes(inner: &mut Inner, need: Need, now: Timestamp) {
    add(inner, NOTES, need, now);
    inner.store.seed(fixture::application("default", NOTES, &json!({"app": NOTES}), 1).swap_remove(1), now);
}

/// Adds an application that starts on the target.
pub fn add(inner: &mut Inner, name: &str, need: Need, now: Timestamp) {
    let mut workload = on_node(name, TARGET);
    // The API server gives these to every pod.
    let toleration =
        |taint| json!({"key": taint, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300});
    workload["spec"]["template"]["spec"]["tolerations"] =
        json!(["node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"].map(toleration));
    match need {
        Need::EmptyDir if name == HISTORY => workload["kind"] = json!("StatefulSet"),
        Need::ImportedImage => needs::import_image(&mut inner.store, name, TARGET),
        _ => {}
    }

    for object in need.add_to(&mut workload).into_iter().chain([workload]) {
        inner.store.seed(object, now);
    }
}

/// Injects those of [`KINDS`] that the plan has, and reverts them.
pub(super) async fn run(sim: &Simulation) {
    let random = &mut Random::new(sim.plan.seed ^ 0x0057_a1ed);
    let closes_in = random.one_of([&["Pending", "Draining"][..], &["Cordoning", "Draining"], &["Acting"]]);
    let closes = random.chance(500);
    let [closed_for, blocked_for] = [seconds(random, 50, 60), seconds(random, 200, 200)];
    let has = |kind| sim.plan.conditions.contains(&kind);

    let user = async {
        if !has(HomeApps) || !reaches(sim, &["Pending", "Cordoning", "Draining", "Acting"], MAX_WAIT).await {
            return;
        }
        sim.record_fault(HomeApps, true);

        if closes && reaches(sim, closes_in, MAX_WAIT).await {
            close_budget(sim, closed_for).await;
        }
        // No pod can stay if kured evicts it, so the target is blocked until the user changes the applications.
        let leaves_pods = sim.cluster.lock().store.all("apps", "daemonsets").any(|set| has_drain_selector(set));
        if sim.doors.is_some() && !leaves_pods {
            sleep(blocked_for).await;
            bound_names().for_each(|name| pin(sim, name));
            retire_stateful(sim);
        }
    };
    let absence = async {
        if has(LongAbsence) && reaches(sim, &["Returning"], MAX_WAIT).await && goes_down(sim).await {
            sim.record_fault(LongAbsence, true);
            keep_away(sim).await;
        }
    };
    tokio::join!(biased; user, absence);
}

/// Lets the budget of [`NOTES`] allow no disruption for a while.
pub async fn close_budget(sim: &Simulation, duration: Duration) {
    let key = ObjectKey::new("policy", "poddisruptionbudgets", "default", NOTES);
    edit_spec(sim, &key, |spec| spec["maxUnavailable"] = json!(0));
    sleep(duration).await;
    edit_spec(sim, &key, |spec| spec["maxUnavailable"] = json!(1));
}

/// Keeps the target off until Kubernetes has replaced its pods. Returns some time after it is back.
pub async fn keep_away(sim: &Simulation) {
    sim.with(|world, inner, now| world.power_off(inner, TARGET, now));
    sleep(ABSENCE).await;
    sim.with(|world, _, now| world.power_on(TARGET, now));
    sleep(UNNOTICED).await;
}

/// Pins each application that has left its data, its device or its image, which returns it to the target.
pub fn bring_back(sim: &Simulation) {
    for name in bound_names() {
        let is_away = |pod: &Value| label(pod, "app") == Some(name) && !["", TARGET].contains(&node_of(pod));
        if sim.cluster.lock().store.all("", "pods").any(|pod| is_away(pod)) {
            pin(sim, name);
        }
    }
}

/// Scales the applications with state in an `emptyDir` to zero.
pub fn retire_stateful(sim: &Simulation) {
    for (resource, name) in [("statefulsets", HISTORY), ("deployments", DASHBOARDS)] {
        edit_spec(sim, &ObjectKey::new("apps", resource, "default", name), |spec| spec["replicas"] = json!(0));
    }
}

fn bound_names() -> impl Iterator<Item = &'static str> {
    BOUND.into_iter().map(|(name, _)| name).chain([NOTES])
}

fn pin(sim: &Simulation, name: &str) {
    edit_spec(sim, &ObjectKey::new("apps", "deployments", "default", name), |spec| {
        spec["template"]["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": TARGET});
    });
}

fn edit_spec(sim: &Simulation, key: &ObjectKey, change: impl FnOnce(&mut Value)) {
    let edit = |found: &mut Value| {
        let (before, generation) = (found["spec"].clone(), found["metadata"]["generation"].as_i64().unwrap_or(1));
        change(&mut found["spec"]);
        if found["spec"] != before {
            object::set_meta(found, "generation", json!(generation + 1));
        }
    };
    sim.with(|_, inner, _| inner.store.edit(key, edit));
}
