//! Tests the harness itself: every other case relies on the reset before it.

use std::sync::Arc;

use anyhow::{Result, ensure};
use serde_json::json;

use super::{Case, case};
use crate::harness::etcd_voter::Voter;
use crate::harness::longhorn::{NAMESPACE, Volume};
use crate::harness::net::NODES;
use crate::harness::objects::{self, is_true, taints};
use crate::harness::proxy::Tunnel;
use crate::harness::{Cluster, node_name};

pub fn cases() -> Vec<Case> {
    vec![case("reset::heals_everything", reset_heals)]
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
    cluster.metrics.set(false);
    cluster.voters.set(2, Voter::Learner);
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
    let volume = client.get(&format!("/apis/longhorn.io/v1beta2/namespaces/{NAMESPACE}/volumes/pvc-home")).await?;
    ensure!(volume["status"]["robustness"] == "healthy" && volume["status"]["state"] == "attached", "{volume}");
    ensure!(objects::ready_dns_nodes(&client).await?.len() == 2, "DNS");
    Ok(())
}
