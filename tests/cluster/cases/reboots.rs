//! Tests node reboots in the test cluster and the traces they leave in the API.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::{Case, case};
use crate::harness::etcd_voter::Voter;
use crate::harness::longhorn::{NAMESPACE, Volume};
use crate::harness::net::NODES;
use crate::harness::objects::{self, condition, is_true, taints};
use crate::harness::proxy::Tunnel;
use crate::harness::{Cluster, node_name, wait};

pub fn cases() -> Vec<Case> {
    vec![
        case("reboots::finished_pod", finished_pod),
        case("reboots::short_one_leaves_only_a_boot_id", short_reboot),
        case("reboots::long_absence", long_absence),
        case("reboots::pod_reboots_its_node", action_pod),
        case("reboots::many_pods", many_pods),
        case("reboots::reset_heals_everything", reset_heals),
        case("reboots::node_of_the_controllers", node_of_controllers),
    ]
}

async fn finished_pod(cluster: Arc<Cluster>) -> Result<()> {
    cluster.namespace("case-finished").await?;
    let client = cluster.client(1).await?;
    let pods = "/api/v1/namespaces/case-finished/pods";
    client.create(pods, &bare_pod("once", "worker3", json!({ "test/run-seconds": "1" }))).await?;
    wait::until(wait::SHORT, "the pod to have succeeded", || async {
        Ok((client.get(&format!("{pods}/once")).await?["status"]["phase"] == "Succeeded").then_some(()))
    })
    .await
}

/// A node that is down for less than the grace period stays Ready and untainted. Only its boot ID changes.
async fn short_reboot(cluster: Arc<Cluster>) -> Result<()> {
    cluster.servers_follow(false);
    cluster.namespace("case-reboot").await?;
    let client = cluster.client(1).await?;
    let pods = "/api/v1/namespaces/case-reboot/pods";
    client.create(pods, &bare_pod("stays", "worker2", json!({}))).await?;
    wait::until(wait::SHORT, "the pod to run", || async {
        Ok((client.get(&format!("{pods}/stays")).await?["status"]["phase"] == "Running").then_some(()))
    })
    .await?;
    let before = client.get("/api/v1/nodes/worker2").await?;
    let rebooting = cluster.clone();
    let reboot = tokio::spawn(async move { rebooting.reboot("worker2", 6).await });
    let start = Instant::now();
    let after = wait::until(wait::NODE_STATE, "another boot ID", || async {
        let node = client.get("/api/v1/nodes/worker2").await?;
        // Also stop waiting on a violation, so that the check below reports it.
        let broken = !is_true(&node, "Ready") || !taints(&node).is_empty();
        Ok((broken || node["status"]["nodeInfo"]["bootID"] != before["status"]["nodeInfo"]["bootID"]).then_some(node))
    })
    .await?;
    reboot.await??;
    ensure!(is_true(&after, "Ready") && taints(&after).is_empty(), "it was seen down: {after}");
    ensure!(start.elapsed() >= Duration::from_secs(6), "back after {:?}", start.elapsed());
    let transition = |node: &Value| condition(node, "Ready").map(|ready| ready["lastTransitionTime"].clone());
    ensure!(transition(&before) == transition(&after), "the transition time moved");
    wait::until(wait::SHORT, "the pod to be restarted", || async {
        let pod = client.get(&format!("{pods}/stays")).await?;
        Ok((pod["status"]["containerStatuses"][0]["restartCount"] == 1 && is_true(&pod, "Ready")).then_some(()))
    })
    .await
}

/// A node that is down for longer, with its API server, becomes Unknown and tainted, and then recovers.
async fn long_absence(cluster: Arc<Cluster>) -> Result<()> {
    let client = cluster.client(1).await?;
    cluster.power_off("worker3").await?;
    ensure!(cluster.client(3).await?.get("/version").await.is_err(), "its API server still responds");
    let start = Instant::now();
    let node = wait::until(wait::NODE_STATE, "worker3 to be unknown", || async {
        let node = client.get("/api/v1/nodes/worker3").await?;
        Ok((condition(&node, "Ready").is_some_and(|ready| ready["status"] == "Unknown")).then_some(node))
    })
    .await?;
    let seconds = start.elapsed().as_secs_f64();
    // Usually 12 to 17 s. Longer if the controller manager used this server and had to be restarted elsewhere.
    ensure!((9.0..60.0).contains(&seconds), "unknown after {seconds} s");
    println!("\nfigure node_unknown_after {seconds:.1} s");
    ensure!(condition(&node, "Ready").is_some_and(|ready| ready["reason"] == "NodeStatusUnknown"), "{node}");
    wait::until(wait::SHORT, "both unreachable taints", || async {
        let taints = taints(&client.get("/api/v1/nodes/worker3").await?);
        Ok(["NoSchedule", "NoExecute"]
            .iter()
            .all(|effect| taints.contains(&format!("node.kubernetes.io/unreachable:{effect}")))
            .then_some(()))
    })
    .await?;
    cluster.power_on("worker3").await?;
    cluster.wait_node_back("worker3", Some(&cluster.boot_id("worker3")?)).await?;
    cluster.wait_servers().await
}

/// The controller manager uses server 1. Its replacement must detect that the node is down.
async fn node_of_controllers(cluster: Arc<Cluster>) -> Result<()> {
    let client = cluster.client(3).await?;
    // Reboot briefly first, so that the controller manager has only just started when the node goes down again.
    cluster.reboot("worker1", 2).await?;
    cluster.wait_servers().await?;
    cluster.power_off("worker1").await?;
    let start = Instant::now();
    wait::until(wait::NODE_STATE, "worker1 to be unknown", || async {
        let node = client.get("/api/v1/nodes/worker1").await?;
        Ok(condition(&node, "Ready").is_some_and(|ready| ready["status"] == "Unknown").then_some(()))
    })
    .await?;
    println!("\nfigure node_of_controllers_unknown_after {:.1} s", start.elapsed().as_secs_f64());
    cluster.power_on("worker1").await?;
    cluster.wait_node_back("worker1", Some(&cluster.boot_id("worker1")?)).await
}

/// The `pod` action: the node goes down, returns with a new boot ID, and the pod then succeeds.
async fn action_pod(cluster: Arc<Cluster>) -> Result<()> {
    let client = cluster.client(1).await?;
    let before = cluster.boot_id("worker3")?;
    let pods = format!("/api/v1/namespaces/{}/pods", objects::ACTIONS_NAMESPACE);
    let account = format!("/api/v1/namespaces/{}/serviceaccounts/default", objects::ACTIONS_NAMESPACE);
    wait::until(wait::CONTROLLERS, "its service account", || async { client.find(&account).await }).await?;
    client.create(&pods, &bare_pod("reboot", "worker3", json!({ "test/reboot-seconds": "3" }))).await?;
    wait::until(wait::SHORT, "worker3 to go down", || async {
        Ok(client.plain_healthz("worker3").await?.status.is_server_error().then_some(()))
    })
    .await?;
    wait::until(wait::NODE_STATE, "the pod to have succeeded", || async {
        Ok((client.get(&format!("{pods}/reboot")).await?["status"]["phase"] == "Succeeded").then_some(()))
    })
    .await?;
    ensure!(cluster.boot_id("worker3")? != before, "the boot ID did not change");
    cluster.wait_node_back("worker3", Some(&cluster.boot_id("worker3")?)).await?;
    cluster.wait_servers().await
}

/// The fakes keep up with 110 pods, the default maximum of a node.
async fn many_pods(cluster: Arc<Cluster>) -> Result<()> {
    cluster.namespace("case-many").await?;
    let client = cluster.client(1).await?;
    let start = Instant::now();
    cluster.deployment("case-many", "many", 110, &json!({ "test/terminate": "2" })).await?;
    println!("\nfigure pods_110_ready {:.1} s", start.elapsed().as_secs_f64());
    let pods = "/api/v1/namespaces/case-many/pods";
    let addresses: std::collections::BTreeSet<_> =
        client.list(pods).await?.iter().map(|pod| pod["status"]["podIP"].to_string()).collect();
    ensure!(addresses.len() == 110, "{} pod addresses", addresses.len());
    let start = Instant::now();
    client.delete("/apis/apps/v1/namespaces/case-many/deployments/many", None).await?;
    wait::until(wait::CONTROLLERS, "110 pods to end", || async {
        Ok(client.list(pods).await?.is_empty().then_some(()))
    })
    .await?;
    println!("figure pods_110_gone {:.1} s", start.elapsed().as_secs_f64());
    ensure!(start.elapsed() >= Duration::from_secs(2), "they ended too early");
    Ok(())
}

/// A reset restores a healthy cluster, whatever a case leaves behind.
async fn reset_heals(cluster: Arc<Cluster>) -> Result<()> {
    let client = cluster.client(1).await?;
    let damage = json!({ "metadata": { "annotations": { "maint.dev/hold": "test" } }, "spec": { "unschedulable": true,
        "taints": [{ "key": "test/taint", "effect": "NoSchedule" }] } });
    client.merge("/api/v1/nodes/worker1", &damage).await?;
    cluster.cut(1, "worker2", Tunnel::Hang)?;
    cluster.set_kubelet_healthy("worker2", false)?;
    cluster.set_volume("pvc-home", Volume::Faulted).await?;
    cluster.set_longhorn_setting("node-drain-policy", "always-allow").await?;
    cluster.metrics.set(false);
    cluster.voters.set(2, Voter::Silent);
    client.merge(objects::COREDNS, &json!({ "spec": { "replicas": 1 } })).await?;
    cluster.power_off("worker3").await?;
    cluster.reset().await?;
    for node in cluster.nodes().await? {
        ensure!(is_true(&node, "Ready") && node["spec"]["unschedulable"].is_null(), "{node}");
        ensure!(taints(&node).is_empty() && node["metadata"]["annotations"]["maint.dev/hold"].is_null(), "{node}");
    }
    for i in 1..=NODES {
        let client = cluster.client(i).await?;
        for node in (1..=NODES).map(node_name) {
            let response = client.plain_healthz(&node).await?;
            ensure!(response.status == 200, "server {i}, {node}: {response:?}");
        }
    }
    let group = format!("/apis/longhorn.io/v1beta2/namespaces/{NAMESPACE}");
    let volume = client.get(&format!("{group}/volumes/pvc-home")).await?;
    ensure!(volume["status"]["robustness"] == "healthy" && volume["status"]["state"] == "attached", "{volume}");
    let policy = client.get(&format!("{group}/settings/node-drain-policy")).await?;
    ensure!(policy["value"] == "block-if-contains-last-replica", "{policy}");
    ensure!(objects::ready_dns_nodes(&client).await?.len() == 2, "DNS");
    Ok(())
}

fn bare_pod(name: &str, node: &str, annotations: Value) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": { "name": name, "annotations": annotations },
        "spec": { "nodeName": node, "tolerations": [{ "operator": "Exists" }], "containers": [{ "name": "main", "image": "test" }] },
    })
}
