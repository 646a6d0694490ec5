//! The chat says what is wrong now, also while something else is wrong already.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use jiff::{SignedDuration, Timestamp};
use serde_json::json;

use super::overdue::{date_back, start};
use super::run::{NODE, RUN};
use super::{Case, case};
use crate::harness::longhorn::Volume;
use crate::harness::maint::{Maint, REPLICAS};
use crate::harness::objects::condition;
use crate::harness::wait::Limit;
use crate::harness::{Cluster, wait};

const NAMESPACE: &str = "case-chat";
const PODS: &str = "/api/v1/namespaces/case-chat/pods";
const RUNS: &str = "/apis/maint.dev/v1alpha1/maintenances";
/// A post-check, or the two minutes for which a volume must be faulted.
const ALERT: Limit = Limit::seconds("alert", 180);
const MONITOR: &str = "monitor = { look_seconds = 3 }";

pub fn cases() -> Vec<Case> {
    let long = |case| Case { limit: Limit::seconds("case", 600), ..case };
    vec![
        case("chat::forgotten_halt", forgotten_halt),
        long(case("chat::last_pod_of_an_accepted_daemon_set", last_daemon_pod)),
        long(case("chat::failures_during_a_hold", failures_during_a_hold)),
    ]
}

/// Waits for a message whose first line has these words, and checks that it fits a phone.
async fn message(maint: &Maint, words: &str) -> Result<String> {
    let has_words = |text: &String| text.lines().next().is_some_and(|line| line.contains(words));
    let text = wait::until(ALERT, format!("a message that begins with {words}"), || async {
        let texts = maint.webhooks.texts();
        texts.iter().find(|text| has_words(text)).cloned().map(Some).with_context(|| format!("{texts:#?}"))
    })
    .await?;

    let first = text.lines().next().unwrap_or_default();
    ensure!(first.chars().count() <= 80 && !first.contains('…'), "{text}");
    println!("{text}\n");
    Ok(text)
}

/// Starts a leader that monitors the cluster, and waits for its first post-check.
async fn monitored(cluster: &Arc<Cluster>, top: &str) -> Result<Maint> {
    cluster.servers_follow(false);
    let timeouts = [("verify_timeout_seconds", 25), ("settle_timeout_seconds", 25)];
    let mut maint = Maint::install(cluster, &timeouts).await?;
    maint.drop_dead_receiver(&format!("{MONITOR}\n{top}"))?;
    start(&mut maint).await?;

    wait::until(ALERT, "the first post-check", || async {
        let nodes = cluster.nodes().await?;
        Ok(nodes.iter().all(|node| node["metadata"]["annotations"]["maint.dev/proven"].is_string()).then_some(()))
    })
    .await?;
    Ok(maint)
}

/// Reboots a node, after which the pods of an application on it do not become Ready.
async fn reboot_and_break(cluster: &Cluster, maint: &Maint, node: &str, application: &str) -> Result<()> {
    maint.create_run(node, node, "reboot", "pod", json!({})).await?;
    maint.wait_phase(node, "Returning", RUN).await?;

    let client = cluster.any_client().await?;
    for pod in client.list(&format!("{PODS}?labelSelector=app%3D{application}")).await? {
        if pod["spec"]["nodeName"] == node || pod["spec"]["nodeName"].is_null() {
            let path = format!("{PODS}/{}", pod["metadata"]["name"].as_str().unwrap_or_default());
            client.merge(&path, &json!({"metadata": {"annotations": {"test/ready": "false"}}})).await?;
        }
    }
    Ok(())
}

/// Creates a workload of kind `DaemonSet`, or a Deployment that can run only on [`NODE`].
async fn workload(cluster: &Cluster, kind: &str, name: &str) -> Result<()> {
    cluster.namespace(NAMESPACE).await?;
    let (labels, is_everywhere) = (json!({"app": name}), kind == "DaemonSet");
    let selector = if is_everywhere { json!({}) } else { json!({"kubernetes.io/hostname": NODE}) };
    let body = json!({"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name},
        "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels},
            "spec": {"nodeSelector": selector, "containers": [{"name": "main", "image": "test"}]}}}});

    let client = cluster.any_client().await?;
    let path = format!("/apis/apps/v1/namespaces/{NAMESPACE}/{}s", kind.to_lowercase());
    client.create(&path, &body).await?;
    wait::until(wait::CONTROLLERS, format!("the pods of {name}"), || async {
        let status = client.get(&format!("{path}/{name}")).await?["status"].take();
        Ok((status["numberReady"] == 3 || status["readyReplicas"] == 1).then_some(()))
    })
    .await
}

/// The hosts ask for their reboots only after the halt has begun.
async fn forgotten_halt(cluster: Arc<Cluster>) -> Result<()> {
    let mut maint = monitored(&cluster, "").await?;
    maint.cli(1, &["halt", "--reason", "NAS", "--as", "a case"], 0).await?;
    let halted = message(&maint, "halted").await?;
    ensure!(!halted.contains("no action needed"), "{halted}");

    let opens = Timestamp::now().strftime("%H:%M");
    maint.stop(REPLICAS[0]);
    maint.write_settings(&format!(
        "{MONITOR}\nmode = 'auto'\nimage = 'test/reboot-required'\nrequests = {{ reboot_required = true }}\n\
         windows = [{{ name = 'nightly', days = 'mon-sun', start = '{opens}', duration = '2h', zone = 'UTC' }}]"
    ))?;
    start(&mut maint).await?;

    let client = cluster.any_client().await?;
    let requests = wait::until(ALERT, "a request for each node", || async {
        Ok(Some(client.list(RUNS).await?).filter(|requests| requests.len() == 3))
    })
    .await?;
    let status = maint.cli(1, &["status"], 0).await?;
    ensure!(status.contains("HALTED") && !status.contains("node needs a reboot"), "{status}");

    maint.stop(REPLICAS[0]);
    for request in &requests {
        date_back(&maint, request["metadata"]["name"].as_str().unwrap_or_default()).await?;
    }
    start(&mut maint).await?;
    let alert = message(&maint, "worker1, worker2, worker3 are overdue").await?;
    ensure!(alert.contains("maint is halted") && alert.contains("maint unhalt"), "{alert}");

    let nodes = cluster.nodes().await?;
    ensure!(nodes.iter().all(|node| node["spec"]["unschedulable"].is_null()), "a run has started during the halt");
    Ok(())
}

/// The acceptance of one pod lets the next node reboot, but not the last.
async fn last_daemon_pod(cluster: Arc<Cluster>) -> Result<()> {
    workload(&cluster, "DaemonSet", "ingress").await?;
    let maint = monitored(&cluster, "").await?;

    reboot_and_break(&cluster, &maint, "worker2", "ingress").await?;
    let alert = message(&maint, "ingress has only 2 of 3 pods").await?;
    maint.wait_phase("worker2", "Held", RUN).await?;
    ensure!(alert.contains("maint resume worker2 --accept"), "{alert}");
    maint.cli(1, &["resume", "worker2", "--accept", "--as", "a case"], 0).await?;
    maint.wait_phase("worker2", "Succeeded", RUN).await?;

    reboot_and_break(&cluster, &maint, "worker3", "ingress").await?;
    maint.wait_phase("worker3", "Succeeded", RUN).await?;

    let boot = cluster.boot_id("worker1")?;
    maint.create_run("last", "worker1", "reboot", "pod", json!({})).await?;
    let is_blocked = |run: &serde_json::Value| run["status"]["findings"].to_string().contains("LastPodOnTarget");
    let waiting = maint.wait_run("last", "the block", RUN, is_blocked).await?;
    ensure!(waiting["status"]["phase"] == "Pending", "{waiting}");
    let check = maint.cli(1, &["check", "worker1"], 3).await?;
    ensure!(check.contains("ingress works only on worker1") && cluster.boot_id("worker1")? == boot, "{check}");

    maint.cli(1, &["resume", "worker1", "--accept", "--as", "a case"], 0).await?;
    maint.wait_phase("last", "Succeeded", RUN).await?;
    ensure!(cluster.boot_id("worker1")? != boot, "worker1 has not rebooted");
    Ok(())
}

/// A volume and then a node fail while a run is held for an application.
async fn failures_during_a_hold(cluster: Arc<Cluster>) -> Result<()> {
    workload(&cluster, "Deployment", "jellyfin").await?;
    let maint = monitored(&cluster, "").await?;
    reboot_and_break(&cluster, &maint, NODE, "jellyfin").await?;
    maint.wait_phase(NODE, "Held", RUN).await?;
    message(&maint, "jellyfin is down").await?;

    cluster.set_volume("pvc-archive", Volume::Faulted).await?;
    let alert = message(&maint, "archive is faulted").await?;
    ensure!(alert.contains("jellyfin is down, and volume") && alert.contains("needs you now"), "{alert}");

    // Only a node that has been down for five minutes is news.
    cluster.power_off(NODE).await?;
    let client = cluster.any_client().await?;
    let path = format!("/api/v1/nodes/{NODE}");
    wait::until(wait::NODE_STATE, format!("{NODE} to be gone"), || async {
        Ok(condition(&client.get(&path).await?, "Ready")
            .is_some_and(|ready| ready["status"] == "Unknown")
            .then_some(()))
    })
    .await?;
    let since = (Timestamp::now() - SignedDuration::from_mins(5)).strftime("%FT%TZ").to_string();
    let earlier = json!({"status": {"conditions": [{"type": "Ready", "lastTransitionTime": since}]}});
    client.strategic(&format!("{path}/status"), &earlier).await?;

    let alert = message(&maint, "worker2 is down").await?;
    ensure!(alert.contains("power and network") && alert.contains("needs you now"), "{alert}");
    let status = maint.cli(1, &["status"], 5).await?;
    let position = |words: &str| status.find(words).with_context(|| format!("no {words} in {status}"));
    ensure!(position("jellyfin is down")? < position("worker2 is down")?, "{status}");
    Ok(())
}
