//! The fake kubelet's pod lifecycle: pods get an address, become ready, terminate, complete, or reboot the node.
//!
//! Annotations control a pod:
//! - `test/start-seconds`: startup time (default 0.2).
//! - `test/terminate`: termination time in seconds (default 0.3).
//! - `test/run-seconds`: the pod succeeds after this time.
//! - `test/finish: "true"`: a running pod succeeds.
//! - `test/ready: "false"`: the pod stays unready.
//! - `test/reboot-seconds`: how long a reboot pod keeps its node down (default 8).
//!
//! The examination of a host finds no systemd. With the image `test/package-lock`, it finds a busy package manager, and
//! with `test/reboot-required` the file `/var/run/reboot-required`.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use http::Method;
use maint_core::api::v1alpha1::{HostFile, HostReport};
use maint_core::facts::Pod;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::super::client::Patch;
use super::super::now;
use super::{RebootRequest, Shared, condition};

/// Pods in this namespace reboot their node, even without the annotation.
const ACTIONS_NAMESPACE: &str = "maint-actions";
const ACTION_ANNOTATION: &str = "maint.dev/reboot-action";

/// A server closes the watch after 55 s. One that does not is frozen.
const SILENCE: Duration = Duration::from_secs(60);

/// The pods that this session is handling, by uid.
#[derive(Default)]
struct Known {
    started: HashSet<String>,
    ending: HashSet<String>,
}

/// Follows the node's pods until the session ends.
pub(super) async fn run(shared: Arc<Shared>, restarted: bool) {
    let mut known = Known::default();
    let mut tasks = JoinSet::new();
    let mut turn = 0;
    loop {
        // Only pods that existed before the boot are restarted. Later lists find them already started.
        match follow(&shared, turn, restarted, &mut known, &mut tasks).await {
            // Prefer the local server again after each successful watch.
            Ok(()) => turn = 0,
            Err(_) => turn += 1,
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

async fn follow(
    shared: &Arc<Shared>,
    turn: usize,
    restarted: bool,
    known: &mut Known,
    tasks: &mut JoinSet<()>,
) -> Result<()> {
    let server = &shared.servers[turn % shared.servers.len()];
    let path = format!("/api/v1/pods?fieldSelector=spec.nodeName%3D{}", shared.name);
    let mut list = server.get(&path).await?;
    let version = list["metadata"]["resourceVersion"].as_str().unwrap_or("0").to_string();
    for pod in list["items"].as_array_mut().map_or_default(std::mem::take) {
        handle(shared, pod, restarted, known, tasks);
    }
    let mut events = server.watch(&format!("{path}&watch=true&timeoutSeconds=55&resourceVersion={version}")).await?;
    loop {
        tokio::select! {
            event = tokio::time::timeout(SILENCE, events.next()) => match event.context("the watch did not end in time")?? {
                None => return Ok(()),
                Some(mut event) => match event["type"].as_str() {
                    Some("ADDED" | "MODIFIED") => handle(shared, event["object"].take(), false, known, tasks),
                    Some("DELETED") => {
                        let uid = text(&event["object"]["metadata"]["uid"]).to_string();
                        known.started.remove(&uid);
                        known.ending.remove(&uid);
                    }
                    _ => bail!("the watch ended with {event}"),
                },
            },
            Some(_) = tasks.join_next() => {}
        }
    }
}

fn handle(shared: &Arc<Shared>, pod: Value, restarted: bool, known: &mut Known, tasks: &mut JoinSet<()>) {
    let uid = text(&pod["metadata"]["uid"]).to_string();
    let shared = shared.clone();
    let phase = text(&pod["status"]["phase"]);
    if !pod["metadata"]["deletionTimestamp"].is_null() {
        if known.ending.insert(uid) {
            tasks.spawn(async move { end(&shared, &pod).await });
        }
    } else if matches!(phase, "Succeeded" | "Failed") || annotation(&pod, Pod::MIRROR_ANNOTATION).is_some() {
        // A kubelet does not run a mirror pod, and this one has no static pods.
    } else if known.started.insert(uid) {
        tasks.spawn(async move { start(&shared, pod, restarted).await });
    } else if phase == "Running" && annotation(&pod, "test/finish") == Some("true") {
        tasks.spawn(async move { succeed(&shared, &pod).await });
    } else if phase == "Running" && is_ready(&pod) != should_be_ready(&pod) {
        // The pod was marked unready while the node was unreachable, or its annotation changed.
        tasks.spawn(async move { write_running(&shared, &pod, 0).await });
    }
}

async fn start(shared: &Shared, pod: Value, restarted: bool) {
    let uid = text(&pod["metadata"]["uid"]);
    // The case runs the canary, also before the cordon.
    let is_canary = pod["spec"]["containers"][0]["name"] == maint_core::api::names::CANARY;
    if shared.has_rebooted(uid) || (pod["metadata"]["labels"]["maint.dev/action"] == "preflight" && !is_canary) {
        return succeed(shared, &pod).await;
    }
    let running = text(&pod["status"]["phase"]) == "Running";
    if !running {
        tokio::time::sleep(seconds(&pod, "test/start-seconds", 0.2)).await;
    }
    write_running(shared, &pod, u64::from(running && restarted)).await;
    if is_action(&pod) {
        tokio::time::sleep(Duration::from_secs(1)).await;
        if shared.mark_rebooted(uid) {
            let seconds = seconds(&pod, "test/reboot-seconds", 8.0).as_secs();
            shared.reboots.send(RebootRequest { node: shared.index, seconds }).ok();
        }
    } else if annotation(&pod, "test/run-seconds").is_some() {
        tokio::time::sleep(seconds(&pod, "test/run-seconds", 1.0)).await;
        succeed(shared, &pod).await;
    }
}

async fn write_running(shared: &Shared, pod: &Value, restarts: u64) {
    let now = now();
    let status = &pod["status"];
    let host_network = pod["spec"]["hostNetwork"] == true;
    // Reuse the address. A second one would be merged into podIPs and rejected.
    let ip = match status["podIP"].as_str() {
        Some(ip) => ip.to_string(),
        None if host_network => shared.address(),
        None => shared.new_pod_ip(),
    };
    let ready = should_be_ready(pod);
    let containers: Vec<_> = entries(&pod["spec"]["containers"])
        .map(|container| {
            let before = entries(&status["containerStatuses"]).find(|old| old["name"] == container["name"]);
            let count = before.and_then(|old| old["restartCount"].as_u64()).unwrap_or(0) + restarts;
            let began = before.filter(|_| restarts == 0).and_then(|old| old["state"]["running"]["startedAt"].as_str()).unwrap_or(&now);
            json!({ "name": container["name"], "image": container["image"], "imageID": "", "ready": ready, "started": true,
                "restartCount": count, "state": { "running": { "startedAt": began } } })
        })
        .collect();
    let conditions: Vec<_> = ["Initialized", "PodReadyToStartContainers", "PodScheduled", "ContainersReady", "Ready"]
        .iter()
        .map(|kind| {
            let desired = ready || !matches!(*kind, "ContainersReady" | "Ready");
            let since = entries(&status["conditions"])
                .find(|old| old["type"] == *kind && (old["status"] == "True") == desired)
                .and_then(|old| old["lastTransitionTime"].as_str());
            condition(kind, desired, since.unwrap_or(&now))
        })
        .collect();
    let body = json!({ "status": {
        "phase": "Running", "podIP": ip, "podIPs": [{ "ip": ip }], "hostIP": shared.address(), "hostIPs": [{ "ip": shared.address() }],
        "startTime": status["startTime"].as_str().unwrap_or(&now), "containerStatuses": containers, "conditions": conditions,
    }});
    write(shared, pod, &body).await;
}

async fn succeed(shared: &Shared, pod: &Value) {
    let mut status = finished(pod, Some("Succeeded"), "PodCompleted");
    if pod["spec"]["containers"][0]["args"][1] == "examine-host" {
        let healthy = HostReport { boot_id: shared.power.borrow().boot_id.clone(), ..HostReport::default() };
        let written_at = Some(jiff::Timestamp::now().as_second());
        let report = match text(&pod["spec"]["containers"][0]["image"]) {
            "test/package-lock" => json!(HostReport { package_locks: vec!["apt-get (PID 7)".to_owned()], ..healthy }),
            "test/reboot-required" => json!(HostReport { reboot_required: Some(HostFile { written_at }), ..healthy }),
            _ => json!({"unsupported": "it has no systemd"}),
        };
        status["status"]["containerStatuses"][0]["state"]["terminated"]["message"] = report.to_string().into();
    }
    write(shared, pod, &status).await;
}

/// A status with terminated containers. With `None`, the phase is unchanged, as for a pod being deleted.
fn finished(pod: &Value, phase: Option<&str>, reason: &str) -> Value {
    let now = now();
    let containers: Vec<_> = entries(&pod["spec"]["containers"])
        .map(|container| {
            // Null removes the running state. Otherwise the merge would leave two states.
            let state = json!({ "running": null, "terminated": { "exitCode": 0, "reason": "Completed", "finishedAt": now, "startedAt": now } });
            json!({ "name": container["name"], "image": container["image"], "imageID": "", "ready": false, "started": false,
                "restartCount": 0, "state": state })
        })
        .collect();
    let conditions: Vec<_> = ["Ready", "ContainersReady"]
        .iter()
        .map(|kind| {
            let mut entry = condition(kind, false, &now);
            entry["reason"] = reason.into();
            entry
        })
        .collect();
    let mut status = json!({ "containerStatuses": containers, "conditions": conditions });
    if let Some(phase) = phase {
        status["phase"] = phase.into();
    }
    json!({ "status": status })
}

async fn end(shared: &Shared, pod: &Value) {
    let over = matches!(text(&pod["status"]["phase"]), "Succeeded" | "Failed" | "Pending");
    let grace = Duration::from_secs(pod["metadata"]["deletionGracePeriodSeconds"].as_u64().unwrap_or(30));
    if !over {
        tokio::time::sleep(seconds(pod, "test/terminate", 0.3).min(grace)).await;
        write(shared, pod, &finished(pod, None, "PodCompleted")).await;
    }
    let options = json!({ "gracePeriodSeconds": 0, "preconditions": { "uid": pod["metadata"]["uid"] } });
    loop {
        // 404 and 409 (the pod was replaced) also mean that it is gone.
        match shared.request(Method::DELETE, &path(pod), "application/json", Some(&options)).await {
            Ok(response) if response.status.is_success() || matches!(response.status.as_u16(), 404 | 409) => return,
            _ => tokio::time::sleep(Duration::from_millis(500)).await,
        }
    }
}

/// Writes a pod's status, retrying until it is accepted or the pod is gone.
async fn write(shared: &Shared, pod: &Value, body: &Value) {
    let path = format!("{}/status", path(pod));
    loop {
        match shared.patch(Patch::Strategic, &path, body).await {
            Ok(response) if response.status.is_success() || response.status.as_u16() == 404 => return,
            Ok(response) if response.status.as_u16() == 422 => {
                eprintln!("cluster: kubelet {}: {path}: {}", shared.index, response.message());
                return;
            }
            _ => tokio::time::sleep(Duration::from_millis(500)).await,
        }
    }
}

fn path(pod: &Value) -> String {
    format!("/api/v1/namespaces/{}/pods/{}", text(&pod["metadata"]["namespace"]), text(&pod["metadata"]["name"]))
}

fn is_action(pod: &Value) -> bool {
    pod["metadata"]["namespace"] == ACTIONS_NAMESPACE || annotation(pod, ACTION_ANNOTATION) == Some("true")
}

fn is_ready(pod: &Value) -> bool {
    entries(&pod["status"]["conditions"]).any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}

fn should_be_ready(pod: &Value) -> bool {
    annotation(pod, "test/ready") != Some("false")
}

fn annotation<'a>(pod: &'a Value, name: &str) -> Option<&'a str> {
    pod["metadata"]["annotations"][name].as_str()
}

fn seconds(pod: &Value, name: &str, otherwise: f64) -> Duration {
    let given = annotation(pod, name).and_then(|value| value.trim_end_matches('s').parse::<f64>().ok());
    Duration::try_from_secs_f64(given.unwrap_or(otherwise)).unwrap_or(Duration::ZERO)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or("")
}

fn entries(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}
