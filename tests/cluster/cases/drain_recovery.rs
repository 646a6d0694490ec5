//! A pod that is unready at the cordon, serves until its eviction, and whose replacement does not become Ready.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::drain_run::{Drain, NAMESPACE, PODS, RUN_NAME, lone_pod, ready};
use super::run::{NODE, RUN};
use super::{Case, case};
use crate::harness::client::Client;
use crate::harness::maint::{Maint, REPLICAS, describe_run};
use crate::harness::{Cluster, wait};

const NAMED: &str = "Deployment case-drain/late has not recovered (0/1 Ready)";
/// The pod of the first wave. Its finalizer delays the second.
const FIRST: &str = "first";

pub fn cases() -> Vec<Case> {
    vec![
        case("drain::recovery_of_a_pod_that_was_unready_at_the_cordon", unready_at_cordon),
        case("drain::recovery_after_a_cancel", cancelled),
    ]
}

/// Creates [`FIRST`], and a Deployment of a later wave whose pods are Ready only after [`repair`].
async fn prepare(cluster: &Cluster) -> Result<Client> {
    cluster.namespace(NAMESPACE).await?;
    let (client, labels) = (cluster.any_client().await?, json!({ "app": "late" }));
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": "late" },
        "spec": { "replicas": 1, "selector": { "matchLabels": labels }, "template": {
            "metadata": { "labels": labels, "annotations": { "test/ready": "false" } },
            "spec": { "priorityClassName": "system-cluster-critical", "nodeSelector": { "kubernetes.io/hostname": NODE },
                "containers": [{ "name": "main", "image": "test" }] } } },
    });
    client.create(&format!("/apis/apps/v1/namespaces/{NAMESPACE}/deployments"), &deployment).await?;
    lone_pod(&client, FIRST, &json!({ "finalizers": ["test/wait"] })).await?;
    ready(&client, FIRST).await?;
    running_pod(&client).await?;
    Ok(client)
}

async fn running_pod(client: &Client) -> Result<Value> {
    wait::until(wait::CONTROLLERS, "a running pod of the Deployment", || async {
        let pods = client.list(&format!("{PODS}?labelSelector=app%3Dlate")).await?;
        Ok(pods.into_iter().find(|pod| pod["status"]["phase"] == "Running"))
    })
    .await
}

async fn repair(client: &Client) -> Result<()> {
    let pod = running_pod(client).await?;
    let name = pod["metadata"]["name"].as_str().context("no name")?;
    client
        .merge(&format!("{PODS}/{name}"), &json!({ "metadata": { "annotations": { "test/ready": "true" } } }))
        .await?;
    ready(client, name).await.map(drop)
}

/// Makes the pod Ready once the drain has begun, and then lets its wave start.
async fn serve_until_evicted(maint: &Maint, client: &Client) -> Result<()> {
    maint.wait_phase(RUN_NAME, "Draining", RUN).await?;
    repair(client).await?;
    client.merge(&format!("{PODS}/{FIRST}"), &json!({ "metadata": { "finalizers": null } })).await.map(drop)
}

async fn unready_at_cordon(cluster: Arc<Cluster>) -> Result<()> {
    let client = prepare(&cluster).await?;
    let mut maint = Maint::install_with(&cluster, &[("settle_timeout_seconds", 20)], "").await?;
    maint.start(REPLICAS[0], 1)?;
    maint.wait_leader(REPLICAS[0]).await?;
    maint.create_run(RUN_NAME, NODE, "reboot", "pod", json!({})).await?;
    serve_until_evicted(&maint, &client).await?;

    let run = maint.wait_phase(RUN_NAME, "Held", RUN).await?;
    ensure!(run["status"]["findings"].to_string().contains(NAMED), "{}", describe_run(&run));
    repair(&client).await?;
    let run = maint.wait_phase(RUN_NAME, "Succeeded", RUN).await?;
    ensure!(run["status"]["message"].to_string().contains("case-drain/late"), "{}", describe_run(&run));
    Ok(())
}

async fn cancelled(cluster: Arc<Cluster>) -> Result<()> {
    let client = prepare(&cluster).await?;
    let drain = Drain::start(&cluster, &[], "").await?;
    let maint = &drain.maint;
    serve_until_evicted(maint, &client).await?;
    drain.ensure_drained().await?;

    let remedy = maint.suggested(1, &format!("resume {RUN_NAME} --accept"));
    let status = maint.cli(1, &["status"], 5).await?;
    ensure!(status.contains("DOWN: late is down since the run of worker2") && status.contains(&remedy), "{status}");
    let check = maint.cli(1, &["check", "worker3", "--manual"], 3).await?;
    ensure!(check.contains(NAMED) && check.contains(&remedy), "{check}");
    maint.cli(1, &["resume", RUN_NAME, "--accept", "--as", "a case"], 0).await?;
    wait::until(RUN, "the acceptance", || async {
        Ok(maint.get_run(RUN_NAME).await?["status"]["unrecovered"].is_null().then_some(()))
    })
    .await?;
    maint.cli(1, &["check", "worker3", "--manual"], 0).await.map(drop)
}
