//! Operator commands during a run: resume, halt, unhalt, hold and release. Also checks the run's Events and the
//! leader's persisted state.

use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::run::{
    NODE, RUN, cordon_changes, ensure_cleaned_up, ensure_only_own_writes, ensure_released, evicted, pods_to_evict,
    reboots, workload,
};
use super::{Case, case};
use crate::harness::audit::{Entry, Log};
use crate::harness::maint::{Maint, describe_run};
use crate::harness::proxy::Tunnel;
use crate::harness::{Cluster, wait};

pub fn cases() -> Vec<Case> {
    vec![
        case("run::resume_verifies_a_held_run", resume_held),
        case("run::halt_while_draining", halt_draining),
        case("run::halt_while_held", halt_held),
        case("run::hold_before_commit", hold_before_commit),
        case("run::hold_after_commit", hold_after_commit),
    ]
}

/// Longer than the 10 s poll interval.
const NEXT_POLL: Duration = Duration::from_secs(13);

/// Checks that the run stays in its phase across the next poll.
async fn ensure_stays_in(maint: &Maint, name: &str, phase: &str) -> Result<()> {
    wait::consistently(NEXT_POLL, || async {
        let maintenance = maint.get_run(name).await?;
        ensure!(maintenance["status"]["phase"] == phase, "the phase changed: {}", describe_run(&maintenance));
        Ok(())
    })
    .await
}

/// Starts a reboot, breaks one path to the node, and waits for Held.
async fn broken_run(cluster: &Cluster, maint: &Maint) -> Result<String> {
    maint.cli(1, &["reboot", NODE, "--action", "pod", "--yes", "--as", "a case", "--detach"], 0).await?;
    let name = maint.only_run().await?;
    maint.wait_phase(&name, "Returning", RUN).await?;
    cluster.cut(1, NODE, Tunnel::Cut)?;
    maint.wait_phase(&name, "Held", RUN).await?;
    Ok(name)
}

/// Cordons, uncordons and action pods.
pub(super) fn counts(log: &Log) -> (usize, usize, usize) {
    let (cordons, uncordons) = cordon_changes(log, NODE);
    (cordons, uncordons, reboots(log))
}

/// With the path still broken, `maint resume` verifies again and returns to Held without an uncordon. After a repair
/// and another resume, the run succeeds.
async fn resume_held(cluster: Arc<Cluster>) -> Result<()> {
    let maint = Maint::up(&cluster, &[("verify_timeout_seconds", 15)], [1, 3]).await?;
    let mark = cluster.audit_mark();
    let name = broken_run(&cluster, &maint).await?;
    let held = cluster.audit_mark();
    maint.cli(1, &["resume", &name, "--as", "a case"], 0).await?;
    let maintenance = maint.wait_phase(&name, "Verifying", wait::SHORT).await?;
    ensure!(describe_run(&maintenance).contains("resumed the run: verifying again"), "{}", describe_run(&maintenance));
    maint.wait_phase(&name, "Held", RUN).await?;
    ensure_only_own_writes(&maint.log_since(&held)?)?;
    maint.cli(1, &["resume", &name, "--as", "a case"], 0).await?;
    maint.wait_phase(&name, "Verifying", wait::SHORT).await?;
    cluster.restore_tunnel(1, NODE)?;
    let maintenance = maint.wait_phase(&name, "Succeeded", RUN).await?;
    ensure!(maintenance["status"]["outcome"] == "Proven", "{}", describe_run(&maintenance));
    ensure_released(&cluster, NODE).await?;
    ensure!(counts(&cluster.audit_since(&mark)?) == (1, 1, 1), "{:?}", counts(&cluster.audit_since(&mark)?));
    maint.wait_notified(&name, &["started", "held", "held", "finished"]).await?;
    check_events(&cluster, &maint, &name).await?;
    check_persisted_state(&cluster, &maint, &mark).await
}

/// Creates pods that terminate slowly, one at a time.
pub(super) async fn slow_drain(cluster: &Cluster) -> Result<()> {
    workload(cluster, 4).await?;
    let budget = json!({ "apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": { "name": "app-budget" },
        "spec": { "maxUnavailable": 1, "selector": { "matchLabels": { "app": "app" } } } });
    let budgets = "/apis/policy/v1/namespaces/case-run/poddisruptionbudgets";
    let client = cluster.any_client().await?;
    client.create(budgets, &budget).await?;
    wait::until(wait::CONTROLLERS, "the budget to be counted", || async {
        Ok((client.get(&format!("{budgets}/app-budget")).await?["status"]["disruptionsAllowed"] == 1).then_some(()))
    })
    .await
}

/// A halt during the drain stops all changes and leaves the node as it is. The run continues after unhalt.
async fn halt_draining(cluster: Arc<Cluster>) -> Result<()> {
    slow_drain(&cluster).await?;
    let maint = Maint::up(&cluster, &[], [1, 3]).await?;
    let (to_evict, mark) = (pods_to_evict(&cluster, NODE).await?, cluster.audit_mark());
    maint.create_run("halted-1", NODE, "reboot", "pod", json!({})).await?;
    maint.wait_phase("halted-1", "Draining", RUN).await?;
    maint.cli(1, &["halt", "--reason", "a storm", "--as", "a case"], 0).await?;
    let halted = |maintenance: &Value| maintenance["status"]["haltedSince"].is_string();
    let maintenance = maint.wait_run("halted-1", "the halt", RUN, halted).await?;
    ensure!(maintenance["status"]["phase"] == "Draining", "halted too late: {}", describe_run(&maintenance));
    let quiet = cluster.audit_mark();
    ensure_stays_in(&maint, "halted-1", "Draining").await?;
    ensure_only_own_writes(&maint.log_since(&quiet)?)?;
    let node = cluster.any_client().await?.get(&format!("/api/v1/nodes/{NODE}")).await?;
    ensure!(node["spec"]["unschedulable"] == true, "rolled back while halted");
    maint.cli(1, &["unhalt"], 0).await?;
    let maintenance = maint.wait_phase("halted-1", "Succeeded", RUN).await?;
    ensure!(describe_run(&maintenance).contains("resumed after a halt of"), "{}", describe_run(&maintenance));
    ensure_released(&cluster, NODE).await?;
    ensure_cleaned_up(&cluster, &maint, "halted-1").await?;
    let log = cluster.audit_since(&mark)?;
    ensure!(evicted(&log, &to_evict)? == to_evict, "not all were evicted");
    ensure!(counts(&log) == (1, 1, 1), "{:?}", counts(&log));
    let reasons = event_reasons(&cluster, &maintenance).await?;
    for expected in ["MaintenanceHalted", "MaintenanceUnhalted"] {
        ensure!(reasons.iter().any(|reason| reason == expected), "no {expected} in {reasons:?}");
    }
    maint.wait_notified("halted-1", &["started", "finished"]).await
}

/// A Held run that is halted stays Held until unhalt, even if the fault is resolved.
async fn halt_held(cluster: Arc<Cluster>) -> Result<()> {
    let maint = Maint::up(&cluster, &[("verify_timeout_seconds", 15)], [1, 3]).await?;
    let mark = cluster.audit_mark();
    let name = broken_run(&cluster, &maint).await?;
    maint.cli(1, &["halt", "--reason", "a storm", "--as", "a case"], 0).await?;
    let halted =
        |maintenance: &Value| maintenance["status"]["message"].as_str().is_some_and(|text| text.contains("halted by"));
    maint.wait_run(&name, "the halt", RUN, halted).await?;
    let quiet = cluster.audit_mark();
    cluster.restore_tunnel(1, NODE)?;
    ensure_stays_in(&maint, &name, "Held").await?;
    ensure_only_own_writes(&maint.log_since(&quiet)?)?;
    maint.cli(1, &["unhalt"], 0).await?;
    let maintenance = maint.wait_phase(&name, "Succeeded", RUN).await?;
    ensure!(maintenance["status"]["outcome"] == "Proven", "{}", describe_run(&maintenance));
    ensure_released(&cluster, NODE).await?;
    ensure!(counts(&cluster.audit_since(&mark)?) == (1, 1, 1), "{:?}", counts(&cluster.audit_since(&mark)?));
    maint.wait_notified(&name, &["started", "held", "finished"]).await
}

/// A hold during the drain cancels the run and leaves the cordon for the user who holds the node.
async fn hold_before_commit(cluster: Arc<Cluster>) -> Result<()> {
    slow_drain(&cluster).await?;
    let maint = Maint::up(&cluster, &[], [1, 3]).await?;
    let (to_evict, mark) = (pods_to_evict(&cluster, NODE).await?, cluster.audit_mark());
    maint.create_run("hold-1", NODE, "reboot", "pod", json!({})).await?;
    maint.wait_phase("hold-1", "Draining", RUN).await?;
    maint.cli(1, &["hold", NODE, "--reason", "mine", "--as", "a case"], 0).await?;
    let maintenance = maint.wait_phase("hold-1", "Cancelled", RUN).await?;
    ensure!(maintenance["status"]["outcome"] == "NodeOnHold", "{}", describe_run(&maintenance));
    ensure_cleaned_up(&cluster, &maint, "hold-1").await?;
    let client = cluster.any_client().await?;
    let node = client.get(&format!("/api/v1/nodes/{NODE}")).await?;
    ensure!(node["spec"]["unschedulable"] == true, "the cordon of a node on hold was removed");
    ensure!(node["metadata"]["annotations"]["maint.dev/owner"].is_null(), "owner left");
    let log = cluster.audit_since(&mark)?;
    ensure!(counts(&log) == (1, 0, 0), "{:?}", counts(&log));
    evicted(&log, &to_evict)?;
    maint.cli(1, &["release", NODE], 0).await?;
    let node = client.get(&format!("/api/v1/nodes/{NODE}")).await?;
    ensure!(node["metadata"]["annotations"]["maint.dev/hold"].is_null(), "still on hold");
    ensure!(node["spec"]["unschedulable"] == true, "release must not uncordon");
    maint.wait_notified("hold-1", &["started", "backed-out"]).await
}

/// After the commit, a node on hold is verified, and the run stays Held until the release.
async fn hold_after_commit(cluster: Arc<Cluster>) -> Result<()> {
    let maint = Maint::up(&cluster, &[], [1, 3]).await?;
    let mark = cluster.audit_mark();
    maint.create_run("hold-2", NODE, "service-restart", "external", json!({})).await?;
    maint.wait_phase("hold-2", "Returning", RUN).await?;
    maint.wait_notified("hold-2", &["started", "go"]).await?;
    maint.cli(1, &["hold", NODE, "--reason", "mine", "--as", "a case"], 0).await?;
    maint.cli(1, &["done", "hold-2", "--as", "a case"], 0).await?;
    let maintenance = maint.wait_phase("hold-2", "Held", RUN).await?;
    ensure!(maintenance["status"]["outcome"] == "NodeOnHold", "{}", describe_run(&maintenance));
    let quiet = cluster.audit_mark();
    ensure_stays_in(&maint, "hold-2", "Held").await?;
    ensure_only_own_writes(&maint.log_since(&quiet)?)?;
    ensure!(counts(&cluster.audit_since(&mark)?) == (1, 0, 0), "{:?}", counts(&cluster.audit_since(&mark)?));
    maint.cli(1, &["release", NODE], 0).await?;
    let maintenance = maint.wait_phase("hold-2", "Succeeded", RUN).await?;
    ensure!(maintenance["status"]["outcome"] == "Proven", "{}", describe_run(&maintenance));
    ensure_released(&cluster, NODE).await?;
    ensure!(counts(&cluster.audit_since(&mark)?) == (1, 1, 0), "{:?}", counts(&cluster.audit_since(&mark)?));
    maint.wait_notified("hold-2", &["started", "go", "held", "finished"]).await
}

/// The reasons of a Maintenance's Events, selected the way kubectl selects them.
async fn event_reasons(cluster: &Cluster, maintenance: &Value) -> Result<Vec<String>> {
    let uid = maintenance["metadata"]["uid"].as_str().context("the Maintenance has no uid")?;
    let path = format!("/api/v1/namespaces/default/events?fieldSelector=involvedObject.uid%3D{uid}");
    let events = cluster.any_client().await?.list(&path).await?;
    Ok(events.iter().filter_map(|event| event["reason"].as_str()).map(String::from).collect())
}

/// What `kubectl describe` shows.
async fn describe(cluster: &Cluster, kind: &str, name: &str) -> Result<String> {
    let mut command = Command::new(cluster.kubectl());
    command.arg("--kubeconfig").arg(cluster.kubeconfig_path()).args(["describe", kind, name]);
    let output = cluster.run_in_hub(command, RUN).await?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    ensure!(output.status.success(), "kubectl describe: {}", String::from_utf8_lossy(&output.stderr));
    Ok(text)
}

/// Each phase emits one Event for the run and one for the node, and kubectl shows both.
async fn check_events(cluster: &Cluster, maint: &Maint, name: &str) -> Result<()> {
    let maintenance = maint.get_run(name).await?;
    let expected =
        ["MaintenanceWished", "MaintenanceStarted", "MaintenanceCommitted", "MaintenanceHeld", "MaintenanceFinished"];
    wait::until(wait::SHORT, "the Events of the run", || async {
        let reasons = event_reasons(cluster, &maintenance).await?;
        let missing: Vec<_> =
            expected.iter().filter(|wanted| !reasons.iter().any(|reason| reason == *wanted)).collect();
        ensure!(missing.is_empty(), "no {missing:?} in {reasons:?}");
        Ok(Some(()))
    })
    .await?;
    let reasons = event_reasons(cluster, &maintenance).await?;
    let count = |expected: &str| reasons.iter().filter(|reason| *reason == expected).count();
    ensure!((count("MaintenanceHeld"), count("MaintenanceFinished")) == (2, 1), "{reasons:?}");
    println!("\nfigure events_of_a_held_run {} Events", reasons.len() * 2);
    for (kind, what) in [("node", NODE), ("maintenances.maint.dev", name)] {
        let text = describe(cluster, kind, what).await?;
        let shown = expected.iter().all(|reason| text.contains(reason)) && text.contains("maint.dev/maint");
        ensure!(shown, "kubectl describe {kind} {what} does not show them: {text}");
    }
    Ok(())
}

/// The leader persists the API servers and the last healthy matrix, at most once a minute.
async fn check_persisted_state(cluster: &Cluster, maint: &Maint, mark: &str) -> Result<()> {
    let path = "/api/v1/namespaces/maint/configmaps/maint-state";
    let client = cluster.any_client().await?;
    // The first writes are a minute apart.
    let state = wait::until(RUN, "the leader's persisted state", || async {
        let state = client.find(path).await?.context("no ConfigMap maint-state")?;
        Ok(state["data"]["last-green-matrix"].is_string().then_some(state))
    })
    .await?;
    let servers: Value = serde_json::from_str(state["data"]["api-servers"].as_str().unwrap_or("null"))?;
    let names: Vec<&String> = servers.as_object().context("no servers")?.keys().collect();
    ensure!(names == ["worker1", "worker2", "worker3"], "{servers}");
    let matrix: Value = serde_json::from_str(state["data"]["last-green-matrix"].as_str().unwrap_or("null"))?;
    ensure!(matrix["line"] == "9/9", "{matrix}");
    let log = maint.log_since(mark)?;
    let writes = log.writes();
    // A finished run is stored in the same ConfigMap at once.
    let is_run = |key: &String| key.starts_with("run.");
    let (of_runs, of_state): (Vec<&Entry>, Vec<&Entry>) = writes
        .into_iter()
        .filter(|entry| entry.resource == "configmaps")
        .partition(|entry| entry.request["data"].as_object().is_some_and(|data| data.keys().all(is_run)));
    ensure!(of_runs.len() == 1, "the run was not stored once: {of_runs:?}");

    // So are the receivers, when they are first checked and when their state changes.
    let (of_receivers, of_state): (Vec<&Entry>, Vec<&Entry>) =
        of_state.into_iter().partition(|entry| entry.request["data"]["receivers"].is_string());
    ensure!(of_receivers.len() <= 1, "the receivers were stored again: {of_receivers:?}");

    let times: Vec<&str> = of_state.iter().map(|entry| entry.time.as_str()).collect();
    for pair in times.windows(2) {
        let [first, second] = pair else { continue };
        let (first, second): (jiff::Timestamp, jiff::Timestamp) = (first.parse()?, second.parse()?);
        ensure!(second.duration_since(first).as_secs() >= 59, "written twice in a minute: {times:?}");
    }
    Ok(())
}
