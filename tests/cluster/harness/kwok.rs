//! Adds up to about a thousand nodes that kwok fakes in the hub. Each has its own address, Lease and kubelet port.

pub mod hosts;

use std::net::{IpAddr, Ipv4Addr};

use anyhow::{Result, ensure};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::{Value, json};

use super::binaries::Binaries;
use super::process::{Process, Spec};
use super::wait::{self, Limit};
use super::{Cluster, objects};

/// The most nodes: 1,000 together with the three test nodes.
pub const NODES: u16 = 997;
const RANGE: &str = "10.78.0.0/16";
const ALL: &str = "/api/v1/nodes?labelSelector=test%3Dkwok";
const READY: Limit = Limit::seconds("kwok-nodes", 300);

/// The address of a node, counted from 0.
pub fn address(index: u16) -> Ipv4Addr {
    let [high, low] = (index + 1).to_be_bytes();
    Ipv4Addr::new(10, 78, high, low)
}

/// Whether an address belongs to a kwok node.
pub fn has(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V4(ip) if (address(0)..address(NODES)).contains(&ip))
}

/// Builds kwok if needed, starts it, creates these [nodes](node), and waits until they are Ready.
pub async fn start(cluster: &Cluster, nodes: Vec<Value>) -> Result<Process> {
    let program = tokio::task::spawn_blocking(Binaries::kwok).await??;
    cluster.network.route_to_hub(RANGE)?;
    let client = &cluster.client(1).await?;
    let create = |node: Value| async move { client.create("/api/v1/nodes", &node).await.map(drop) };
    let count = nodes.len();
    let arguments = vec![
        format!("HOME={}", cluster.folder().display()),
        program.display().to_string(),
        "-v=ERROR".to_string(),
        format!("--kubeconfig={}", cluster.kubeconfig_of("harness-3").display()),
        format!("--config={}/kwok/stages.yaml", env!("CARGO_MANIFEST_DIR")),
        "--manage-nodes-with-label-selector=test=kwok".to_string(),
        "--node-port=10250".to_string(),
        "--node-lease-duration-seconds=40".to_string(),
        format!("--tls-cert-file={}", cluster.pki.file("kwok.crt").display()),
        format!("--tls-private-key-file={}", cluster.pki.file("kwok.key").display()),
    ];
    let spec =
        Spec { name: "kwok".into(), namespace: cluster.hub_path(), hostname: None, program: "env".into(), arguments };
    let mut process = Process::spawn(&spec, &cluster.run)?;
    stream::iter(nodes).map(create).buffer_unordered(4).try_collect::<()>().await?;
    ensure!(process.exited().is_none(), "kwok exited, see {}", cluster.run.log("kwok").display());
    wait::until(READY, "kwok's nodes to be Ready", || async {
        let ready = client.list(ALL).await?.iter().filter(|node| objects::is_true(node, "Ready")).count();
        ensure!(ready == count, "{ready} are Ready");
        Ok(Some(()))
    })
    .await?;
    Ok(process)
}

/// Deletes the kwok nodes. Their Leases are garbage-collected.
pub async fn remove(cluster: &Cluster) -> Result<()> {
    let client = cluster.client(1).await?.with_timeout(READY.duration);
    wait::until(READY, "kwok's nodes to go", || async { client.delete(ALL, None).await.map(Some) }).await
}

/// A node, counted from 0. Only pods that tolerate the taint `kwok` are scheduled on it.
pub fn node(index: u16) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Node",
        "metadata": { "name": format!("kwok-{index:03}"), "labels": { "test": "kwok" } },
        "spec": { "taints": [{ "key": "kwok", "effect": "NoSchedule" }] },
        "status": {
            "addresses": [{ "type": "InternalIP", "address": address(index) }],
            "daemonEndpoints": { "kubeletEndpoint": { "Port": 10250 } },
            "nodeInfo": { "bootID": format!("boot-{index}") },
        },
    })
}
