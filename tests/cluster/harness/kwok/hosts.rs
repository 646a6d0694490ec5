//! Runs the pods of the kwok nodes. An action pod reboots its node: it is NotReady, then Ready with a new boot ID.

use std::collections::HashSet;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::harness::client::Client;
use crate::harness::now;
use crate::harness::objects::ACTIONS_NAMESPACE;

/// While a node has this annotation, its action pod succeeds without a reboot.
pub const IGNORES_REBOOT: &str = "test/ignores-reboot";

/// The durations on each node.
#[derive(Clone, Copy)]
pub struct Times {
    /// How long a workload's pod takes to terminate.
    pub terminate: Duration,
    /// How long a node is NotReady.
    pub down: Duration,
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Follows all pods until it is dropped or a request fails.
pub async fn run(client: Client, times: Times) -> Result<()> {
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
                tasks.spawn(handle(client.clone(), pod, is_terminating, times));
            }
            while let Some(result) = tasks.try_join_next() {
                result??;
            }
        }
    }
}

async fn handle(client: Client, pod: Value, is_terminating: bool, times: Times) -> Result<()> {
    let metadata = &pod["metadata"];
    let path = format!("/api/v1/namespaces/{}/pods/{}", text(&metadata["namespace"]), text(&metadata["name"]));
    if is_terminating {
        if metadata["namespace"] != ACTIONS_NAMESPACE {
            tokio::time::sleep(times.terminate).await;
        }
        return client.delete(&path, Some(&json!({ "gracePeriodSeconds": 0 }))).await;
    }
    match text(&metadata["labels"]["maint.dev/action"]) {
        "preflight" => set_phase(&client, &path, "Succeeded").await,
        "pod" => {
            set_phase(&client, &path, "Running").await?;
            reboot(&client, text(&pod["spec"]["nodeName"]), text(&metadata["uid"]), times.down).await?;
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

async fn reboot(client: &Client, node: &str, boot_id: &str, down: Duration) -> Result<()> {
    let path = format!("/api/v1/nodes/{node}/status");
    if !client.get(&path).await?["metadata"]["annotations"][IGNORES_REBOOT].is_null() {
        return Ok(());
    }
    let ready = |status: &str, reason: &str| {
        json!({ "status": { "conditions": [{ "type": "Ready", "status": status, "reason": reason,
            "lastHeartbeatTime": now(), "lastTransitionTime": now() }] } })
    };
    client.strategic(&path, &ready("False", "KubeletNotReady")).await?;
    tokio::time::sleep(down).await;
    let mut booted = ready("True", "KubeletReady");
    booted["status"]["nodeInfo"] = json!({ "bootID": boot_id });
    client.strategic(&path, &booted).await.map(drop)
}
