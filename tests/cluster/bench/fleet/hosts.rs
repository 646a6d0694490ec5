//! Runs the pods of the kwok nodes. An action pod reboots its node: it is NotReady, then Ready with a new boot ID.

use std::collections::HashSet;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::{DOWN_SECONDS, DRAIN_SECONDS, NAMESPACE, text};
use crate::harness::client::Client;
use crate::harness::now;

/// Follows all pods until it is dropped or a request fails.
pub async fn run(client: Client) -> Result<()> {
    let (mut handled, mut tasks) = (HashSet::new(), JoinSet::new());
    loop {
        // Without a resource version, a watch starts with the existing pods.
        let mut events = client.watch("/api/v1/pods?watch=true").await?;
        while let Some(mut event) = events.next().await? {
            ensure!(event["type"] != "ERROR", "the watch ended with {event}");
            let pod = event["object"].take();
            let is_terminating = !pod["metadata"]["deletionTimestamp"].is_null();
            let step = (text(&pod["metadata"]["uid"]).to_owned(), is_terminating);
            if event["type"] != "DELETED" && text(&pod["spec"]["nodeName"]).starts_with("kwok-") && handled.insert(step)
            {
                tasks.spawn(handle(client.clone(), pod, is_terminating));
            }
            while let Some(result) = tasks.try_join_next() {
                result??;
            }
        }
    }
}

async fn handle(client: Client, pod: Value, is_terminating: bool) -> Result<()> {
    let metadata = &pod["metadata"];
    let path = format!("/api/v1/namespaces/{}/pods/{}", text(&metadata["namespace"]), text(&metadata["name"]));
    if is_terminating {
        if metadata["namespace"] == NAMESPACE {
            tokio::time::sleep(Duration::from_secs(DRAIN_SECONDS.into())).await;
        }
        return client.delete(&path, Some(&json!({ "gracePeriodSeconds": 0 }))).await;
    }
    match text(&metadata["labels"]["maint.dev/action"]) {
        "preflight" => set_phase(&client, &path, "Succeeded").await,
        "pod" => {
            set_phase(&client, &path, "Running").await?;
            reboot(&client, text(&pod["spec"]["nodeName"]), text(&metadata["uid"])).await?;
            set_phase(&client, &path, "Succeeded").await
        }
        _ => set_phase(&client, &path, "Running").await,
    }
}

/// Sets a pod's phase, unless the pod is gone.
async fn set_phase(client: &Client, path: &str, phase: &str) -> Result<()> {
    let ready = if phase == "Running" { "True" } else { "False" };
    let status = json!({ "status": { "phase": phase,
        "conditions": [{ "type": "Ready", "status": ready, "lastTransitionTime": now() }] } });
    match client.strategic(&format!("{path}/status"), &status).await {
        Err(error) if client.find(path).await?.is_some() => Err(error),
        _ => Ok(()),
    }
}

async fn reboot(client: &Client, node: &str, boot_id: &str) -> Result<()> {
    let path = format!("/api/v1/nodes/{node}/status");
    let ready = |status: &str, reason: &str| {
        json!({ "status": { "conditions": [{ "type": "Ready", "status": status, "reason": reason,
            "lastHeartbeatTime": now(), "lastTransitionTime": now() }] } })
    };
    client.strategic(&path, &ready("False", "KubeletNotReady")).await?;
    tokio::time::sleep(Duration::from_secs(DOWN_SECONDS.into())).await;
    let mut booted = ready("True", "KubeletReady");
    booted["status"]["nodeInfo"] = json!({ "bootID": boot_id });
    client.strategic(&path, &booted).await.map(drop)
}
