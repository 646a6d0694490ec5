//! Steering with the real scheduler.

use std::sync::Arc;

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::run::RUN;
use super::run_dns::QUICK;
use super::{Case, case};
use crate::harness::client::Client;
use crate::harness::maint::{Maint, REPLICAS};
use crate::harness::objects::{is_true, ready_dns_nodes};
use crate::harness::{Cluster, node_name, wait};

pub fn cases() -> Vec<Case> {
    vec![case("run::steering_keeps_replicas_apart", keeps_replicas_apart)]
}

const NAMESPACE: &str = "case-steering";
const TAINT: &str = "maint.dev/reboot-pending";

/// Two instances that only prefer separate nodes, as those of CloudNativePG do.
fn database() -> Value {
    let selector = json!({ "matchLabels": { "app": "db" } });
    let term = json!({ "topologyKey": "kubernetes.io/hostname", "labelSelector": selector });
    let apart =
        json!({ "preferredDuringSchedulingIgnoredDuringExecution": [{ "weight": 100, "podAffinityTerm": term }] });
    json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": { "name": "db" },
        "spec": { "replicas": 2, "serviceName": "db", "selector": selector, "template": {
            "metadata": { "labels": selector["matchLabels"] },
            "spec": { "affinity": { "podAntiAffinity": apart }, "containers": [{ "name": "main", "image": "test" }] },
        } },
    })
}

/// The nodes of both instances, once they are Ready.
async fn hosts(client: &Client) -> Result<Vec<String>> {
    wait::until(wait::CONTROLLERS, "two Ready instances", || async {
        let pods = client.list(&format!("/api/v1/namespaces/{NAMESPACE}/pods")).await?;
        let ready = pods.iter().filter(|pod| is_true(pod, "Ready") && pod["metadata"]["deletionTimestamp"].is_null());
        let nodes: Vec<String> = ready.filter_map(|pod| pod["spec"]["nodeName"].as_str().map(String::from)).collect();
        Ok(Some(nodes).filter(|nodes| nodes.len() == 2))
    })
    .await
}

async fn set_taints(client: &Client, node: &str, taints: Value) -> Result<()> {
    client.merge(&format!("/api/v1/nodes/{node}"), &json!({ "spec": { "taints": taints } })).await.map(drop)
}

/// The node of one instance drains while the node without one waits. The drain moves no DNS pod.
async fn keeps_replicas_apart(cluster: Arc<Cluster>) -> Result<()> {
    let client = cluster.any_client().await?;
    let dns = ready_dns_nodes(&client).await?;
    let mut nodes = [1, 2, 3].map(node_name);
    nodes.sort_by_key(|node| dns.contains(node));
    let [draining, waiting, other] = &nodes;
    let taint = json!([{ "key": TAINT, "effect": "PreferNoSchedule" }]);

    cluster.namespace(NAMESPACE).await?;
    set_taints(&client, waiting, taint.clone()).await?;
    client.create(&format!("/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets"), &database()).await?;
    let before = hosts(&client).await?;
    ensure!(before.contains(draining) && before.contains(other), "the instances start on {before:?}");
    set_taints(&client, waiting, Value::Null).await?;

    let mut maint = Maint::install_with(&cluster, QUICK, "drain.steer = true").await?;
    for ((name, node), position) in [("first", draining), ("second", waiting)].into_iter().zip(1..) {
        let spec = json!({ "strategy": "drain", "roll": { "id": "a", "position": position, "size": 2 } });
        maint.create_run(name, node, "service-restart", "external", spec).await?;
    }
    maint.start(REPLICAS[0], 1)?;
    maint.wait_phase("first", "Returning", RUN).await?;
    let after = hosts(&client).await?;
    ensure!(after.contains(waiting) && after.contains(other), "the drain left the instances on {after:?}");

    // With the taint, the scheduler would have joined them.
    maint.kill(REPLICAS[0]);
    set_taints(&client, waiting, taint).await?;
    let moved = usize::from(after[1] == *waiting);
    client.delete(&format!("/api/v1/namespaces/{NAMESPACE}/pods/db-{moved}"), None).await?;
    let steered = hosts(&client).await?;
    set_taints(&client, waiting, Value::Null).await?;
    ensure!(steered.iter().all(|node| node == other), "the taint does not join the instances: {steered:?}");
    Ok(())
}
