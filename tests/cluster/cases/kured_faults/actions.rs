//! Cases in which kured's own actions fail or kured is absent.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::super::kured_partner::{AUTO, Partners, QUERIED, acquired, lock_of};
use super::super::run::{RUN, cordon_changes};
use super::{NODE, SHORT, installed, start_partners, start_with_request};
use crate::harness::control_plane::Stop;
use crate::harness::kured::NAMESPACE;
use crate::harness::maint::{Maint, REPLICAS, describe_run};
use crate::harness::service::Route;
use crate::harness::{Cluster, wait};

/// A pod protected by a budget lands on the cordoned node between the go and the lock, so kured's drain fails.
pub async fn drain_fails(cluster: Arc<Cluster>) -> Result<()> {
    let client = cluster.any_client().await?;
    cluster.namespace("case-partner").await?;
    let budget = json!({ "apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": { "name": "stays" },
        "spec": { "minAvailable": 1, "selector": { "matchLabels": { "app": "stays" } } } });
    client.create("/apis/policy/v1/namespaces/case-partner/poddisruptionbudgets", &budget).await?;
    // With the selector that maint advises, kured's drain has nothing to evict.
    let evicts_it = ("--drain-pod-selector=maint.dev/drained-by-kured", "--drain-pod-selector=app=stays");
    let mut partners = installed(&cluster, &[("--drain-timeout=12s", "--drain-timeout=5s"), evicts_it]).await?;
    let name = start_partners(&mut partners, Route::WithholdGo).await?;
    partners.wait_withheld(NODE, &name).await?;
    // The leader must not see the pod before kured does.
    let (leader, _) = partners.maint.leader().await?.context("no leader")?;
    partners.maint.freeze(&leader, true);
    let pod = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "stays", "labels": { "app": "stays" } },
        "spec": { "nodeName": NODE, "containers": [{ "name": "main", "image": "test" }] } });
    let pods = "/api/v1/namespaces/case-partner/pods";
    client.create(pods, &pod).await?;
    wait::until(wait::SHORT, "the pod", || async {
        Ok((client.get(&format!("{pods}/stays")).await?["status"]["phase"] == "Running").then_some(()))
    })
    .await?;
    partners.service.set(NODE, Route::Forward)?;
    partners.wait_locks(NODE, &name, 1).await?;
    partners.maint.freeze(&leader, false);
    let maintenance = partners.wait_end(&name, "Failed", "KuredDrainFailed").await?;
    ensure!(describe_run(&maintenance).contains("kured's drain failed"), "{}", describe_run(&maintenance));
    let refused = partners.log()?.evictions().into_iter().filter(|entry| entry.code == 429).count();
    ensure!(refused > 0, "the budget refused nothing");
    partners.ensure_safe(&[]).await
}

/// kured's reboot command fails on both grants, and maint rolls back.
pub async fn reboot_fails(cluster: Arc<Cluster>) -> Result<()> {
    let mut partners = installed(&cluster, &[]).await?;
    partners.kureds.break_reboot(NODE)?;
    let name = start_partners(&mut partners, Route::Forward).await?;
    partners.wait_locks(NODE, &name, 2).await?;
    let maintenance = partners.wait_end(&name, "Failed", "ActionFailed").await?;
    let output = describe_run(&maintenance);
    ensure!(output.contains("one more grant") && output.contains("for the second time"), "{output}");
    let log = partners.log()?;
    ensure!(acquired(&log, NODE).len() == 2, "{} locks: {output}", acquired(&log, NODE).len());
    partners.ensure_safe(&[]).await
}

/// The reboot command has no effect, and kured is killed while it waits for the reboot. The next process releases the
/// lock, the node stays cordoned, and a second grant leads to the reboot.
pub async fn killed_with_the_lock(cluster: Arc<Cluster>) -> Result<()> {
    let mut partners = installed(&cluster, &[]).await?;
    partners.kureds.ignore_reboot(NODE)?;
    let name = start_partners(&mut partners, Route::Forward).await?;
    partners.wait_locks(NODE, &name, 1).await?;
    partners.wait_logged(NODE, "Waiting for reboot", 1).await?;
    partners.kureds.restore_reboot(NODE)?;
    partners.kureds.kill(NODE)?;
    let maintenance = partners.wait_end(&name, "Succeeded", "Proven").await?;
    ensure!(describe_run(&maintenance).contains("one more grant"), "{}", describe_run(&maintenance));
    let log = partners.log()?;
    ensure!(acquired(&log, NODE).len() == 2, "{} locks: {}", acquired(&log, NODE).len(), describe_run(&maintenance));
    ensure!(cordon_changes(&log, NODE) == (1, 1), "{:?}", cordon_changes(&log, NODE));
    partners.ensure_safe(&[NODE]).await
}

/// While the request is pending, kured exits at its next poll and recovers with its API server. Between the go and the
/// lock, it retries until that server responds.
pub async fn api_server_stops(cluster: Arc<Cluster>) -> Result<()> {
    let mut partners = installed(&cluster, &[]).await?;
    partners.write_lock(Some(&lock_of("worker3"))).await?;
    let name = start_partners(&mut partners, Route::WithholdGo).await?;
    let lives = partners.kureds.start_count(NODE)?;
    cluster.stop_apiserver(2, Stop::Term).await?;
    wait::until(QUERIED, "another kured", || async { Ok((partners.kureds.start_count(NODE)? > lives).then_some(())) })
        .await?;
    ensure!(partners.kureds.log(NODE)?.contains("connection refused"), "{}", partners.kureds.log(NODE)?);
    cluster.start_apiserver(2)?;
    cluster.wait_servers().await?;
    partners.write_lock(None).await?;
    partners.wait_withheld(NODE, &name).await?;
    cluster.stop_apiserver(2, Stop::Term).await?;
    let stopped = cluster.audit_mark();
    partners.service.set(NODE, Route::Forward)?;
    wait::until(wait::SHORT, "the go to be delivered", || async {
        Ok((partners.service.withheld(NODE)? == 0).then_some(()))
    })
    .await?;
    cluster.start_apiserver(2)?;
    partners.wait_end(&name, "Succeeded", "Proven").await?;
    let (log, output) = (partners.log()?, partners.service.responses());
    let (locks, last) = (acquired(&log, NODE), output.iter().rfind(|query| query.node == NODE && query.is_go()));
    let last = last.context("no go")?;
    ensure!(locks.len() == 1 && last.at < stopped && stopped < locks[0].time, "{last:?} {stopped} {locks:?}");
    partners.ensure_once(NODE)?;
    partners.ensure_safe(&[NODE]).await
}

/// The pods show `--period 1h`, but the processes use 5 s. With a 30 s hand-over timeout no run starts. With three
/// hours the status reports the wait.
pub async fn once_an_hour(cluster: Arc<Cluster>) -> Result<()> {
    let maint = Maint::install_with(&cluster, &SHORT, AUTO).await?;
    let hourly = [("--period=3s", "--period=1h")];
    let mut partners = Partners::install_with(&cluster, maint, &hourly, &["--period=5s"]).await?;
    let name = start_partners(&mut partners, Route::Forward).await?;
    partners.wait_logged(NODE, "is waiting: kured KuredPeriodTooLong", 1).await?;
    let output = partners.maint.cli(1, &["check", NODE], 3).await?;
    ensure!(output.contains("KuredPeriodTooLong") && output.contains("queries only every 1h"), "{output}");
    ensure!(partners.log()?.cordons(NODE).is_empty(), "cordoned");
    for replica in REPLICAS {
        partners.maint.stop(replica);
    }
    partners.maint.set_run("handover_timeout_seconds", 3 * 3600, AUTO)?;
    // Block kured's queries, as if its next poll were almost an hour away.
    partners.service.set(NODE, Route::Hang)?;
    partners.start_maint().await?;
    let says = |text: &'static str| {
        move |maintenance: &Value| {
            maintenance["status"]["message"].as_str().is_some_and(|message| message.contains(text))
        }
    };
    let waits = says("waiting for kured's query; kured queries every 1h");
    partners.maint.wait_run(&name, "the wait", RUN, waits).await?;
    partners.service.set(NODE, Route::WithholdGo)?;
    let granted = says("granted: kured reboots the node at its next check, within 1h");
    partners.maint.wait_run(&name, "the grant", RUN, granted).await?;
    partners.wait_withheld(NODE, &name).await?;
    partners.service.set(NODE, Route::Forward)?;
    partners.wait_end(&name, "Succeeded", "Proven").await?;
    partners.ensure_safe(&[NODE]).await
}

/// kured's process dies after the cordon and is not restarted, so maint receives no query and rolls back. A kured pod
/// that is not Ready is reported.
pub async fn gone(cluster: Arc<Cluster>) -> Result<()> {
    let (partners, name) = start_with_request(&cluster, Route::Forward).await?;
    partners.maint.wait_phase(&name, "Draining", RUN).await?;
    partners.kureds.set_suspended(NODE, true)?;
    let maintenance = partners.wait_end(&name, "Failed", "ActionNotStarted").await?;
    ensure!(
        describe_run(&maintenance).contains("kured did not query maint within 30s"),
        "{}",
        describe_run(&maintenance)
    );
    ensure!(cordon_changes(&partners.log()?, NODE) == (1, 1), "{:?}", cordon_changes(&partners.log()?, NODE));
    let client = cluster.any_client().await?;
    let pods = client.list(&format!("/api/v1/namespaces/{NAMESPACE}/pods?labelSelector=name%3Dkured")).await?;
    let pod = pods.iter().find(|pod| pod["spec"]["nodeName"] == NODE).context("no pod of kured")?;
    let pod = pod["metadata"]["name"].as_str().context("a pod without name")?;
    let unready = json!({ "metadata": { "annotations": { "test/ready": "false" } } });
    client.merge(&format!("/api/v1/namespaces/{NAMESPACE}/pods/{pod}"), &unready).await?;
    wait::until(wait::SHORT, "KuredPodNotReady", || async {
        let output = partners.maint.cli(1, &["check", NODE], 3).await?;
        ensure!(output.contains("KuredPodNotReady"), "{output}");
        Ok(Some(()))
    })
    .await?;
    partners.ensure_safe(&[]).await
}
