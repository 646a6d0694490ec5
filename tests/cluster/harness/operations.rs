//! The operations that cases perform on the cluster: clients, fault injection, workloads and waits.

use std::path::PathBuf;
use std::process::Output;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use serde_json::{Value, json};

use super::audit::Log;
use super::client::Client;
use super::control_plane::{Stop, listed_servers};
use super::longhorn::{self, Volume};
use super::metrics;
use super::net::NODES;
use super::objects::{self, CASE_LABEL};
use super::proxy::Tunnel;
use super::wait::{self, Limit};
use super::{Cluster, node_index, node_name, now_micros};

/// Clients and programs.
impl Cluster {
    /// A kubeconfig of user `admin` with one context per server, `server-1` (the current one) to `server-3`.
    pub fn kubeconfig_path(&self) -> PathBuf {
        self.pki.kubeconfig("admin")
    }

    /// The kubeconfig of another user. `nobody` has no permissions, and `harness` is not audited.
    pub fn kubeconfig_of(&self, user: &str) -> PathBuf {
        self.pki.kubeconfig(user)
    }

    /// A kubeconfig with a fresh token of a service account, with the same contexts.
    pub async fn kubeconfig_for(&self, namespace: &str, account: &str) -> Result<PathBuf> {
        let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token");
        let request = json!({ "apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": { "expirationSeconds": 86400 } });
        let response = self.client(1).await?.create(&path, &request).await?;
        let token = response["status"]["token"].as_str().context("no token in the response")?;
        self.pki.token_kubeconfig(&format!("{namespace}-{account}"), token)
    }

    /// The harness's client for server `i`. Its requests are not audited.
    pub async fn client(&self, i: usize) -> Result<Client> {
        self.plane.client(i).await
    }

    /// A client of user `admin` for server `i`. Its requests are audited.
    pub async fn admin(&self, i: usize, agent: &str) -> Result<Client> {
        Client::for_context(&self.kubeconfig_path(), Some(&format!("server-{i}")), agent).await
    }

    /// A client for the first ready server, for cases that take servers down.
    pub async fn any_client(&self) -> Result<Client> {
        wait::until(wait::SERVER_READY, "any API server to respond", || async {
            for i in (1..=NODES).filter(|i| self.plane.is_server_running(*i)) {
                let client = self.client(i).await?;
                if client
                    .call(http::Method::GET, "/readyz", &[], None)
                    .await
                    .is_ok_and(|response| response.status.is_success())
                {
                    return Ok(Some(client));
                }
            }
            Ok(None)
        })
        .await
    }

    /// The real kubectl of the cluster's version.
    pub fn kubectl(&self) -> PathBuf {
        self.binaries.kubernetes("kubectl")
    }

    /// The program under test.
    pub fn maint_binary(&self) -> PathBuf {
        self.binaries.built("maint")
    }

    /// Runs a program in the hub's namespace, which reaches all API servers. It is killed on timeout.
    pub async fn run_in_hub(&self, command: std::process::Command, limit: Limit) -> Result<Output> {
        let what = format!("{command:?}");
        let mut command = tokio::process::Command::from(command);
        command.kill_on_drop(true).stdin(std::process::Stdio::null());
        // Spawn from a hub thread, so that the child inherits its namespace.
        let running =
            self.hub.handle().spawn(async move { tokio::time::timeout(limit.duration, command.output()).await });
        match running.await? {
            Ok(output) => output.with_context(|| format!("cannot run {what}")),
            Err(_) => Err(anyhow!(
                "limit `{}` of {} s reached while waiting for {what}",
                limit.name,
                limit.duration.as_secs()
            )),
        }
    }

    /// Starts a program inside the hub's namespace; it is killed when the value is dropped.
    pub async fn spawn_in_hub(&self, command: std::process::Command) -> Result<tokio::process::Child> {
        let mut command = tokio::process::Command::from(command);
        command.kill_on_drop(true);
        Ok(self.hub.handle().spawn(async move { command.spawn() }).await??)
    }

    /// The instant from which `audit_since` reads.
    pub fn audit_mark(&self) -> String {
        now_micros()
    }

    /// The requests to all three API servers since the mark.
    pub fn audit_since(&self, mark: &str) -> Result<Log> {
        Log::read(self.run.path(), mark)
    }

    /// The file of the hub's namespace, to enter it by `nsenter --net=`.
    pub fn hub_path(&self) -> String {
        self.network.path("hub")
    }

    /// The scratch folder of the run.
    pub fn folder(&self) -> &std::path::Path {
        self.run.path()
    }
}

/// Fault injection and recovery.
impl Cluster {
    /// Breaks the tunnel between API server `i` and a node.
    pub fn cut(&self, i: usize, node: &str, how: Tunnel) -> Result<()> {
        self.plane.proxy(i).set(node_index(node)?, how);
        Ok(())
    }

    /// Restores the tunnel between API server `i` and a node.
    pub fn restore_tunnel(&self, i: usize, node: &str) -> Result<()> {
        self.cut(i, node, Tunnel::Pass)
    }

    /// The state of the tunnel between API server `i` and node `j`.
    pub fn tunnel(&self, i: usize, j: usize) -> Tunnel {
        self.plane.proxy(i).state(j)
    }

    /// The number of connections that API server `i` has requested to a node.
    pub fn connects(&self, i: usize, node: &str) -> Result<u64> {
        Ok(self.plane.proxy(i).connects(node_index(node)?))
    }

    /// Sets whether a node's API server goes down with it. By default it does, as on a real machine.
    pub fn servers_follow(&self, yes: bool) {
        self.servers_follow.store(yes, Ordering::Relaxed);
    }

    /// Takes the node down immediately. Its pods stop being updated.
    pub async fn power_off(&self, node: &str) -> Result<()> {
        let i = node_index(node)?;
        self.kubelets[i - 1].down();
        if self.servers_follow.load(Ordering::Relaxed) {
            self.stop_apiserver(i, Stop::Kill).await?;
        }
        Ok(())
    }

    /// Boots the node with a new boot ID and restarts its containers. Returns before it is Ready.
    pub async fn power_on(&self, node: &str) -> Result<()> {
        self.switch_on(node, false)
    }

    /// The node is back without having booted, as after a network failure.
    pub async fn reconnect(&self, node: &str) -> Result<()> {
        self.switch_on(node, true)
    }

    fn switch_on(&self, node: &str, keep_boot_id: bool) -> Result<()> {
        let i = node_index(node)?;
        if !self.plane.is_server_running(i) {
            self.plane.start_server(i)?;
        }
        self.kubelets[i - 1].up(keep_boot_id);
        Ok(())
    }

    /// Powers the node off for `seconds`, then on.
    pub async fn reboot(&self, node: &str, seconds: u64) -> Result<()> {
        self.power_off(node).await?;
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        self.power_on(node).await
    }

    /// Sets the result of a node's `/healthz`.
    pub fn set_kubelet_healthy(&self, node: &str, healthy: bool) -> Result<()> {
        self.kubelets[node_index(node)? - 1].set_healthy(healthy);
        Ok(())
    }

    /// The boot ID that a node reports or will report.
    pub fn boot_id(&self, node: &str) -> Result<String> {
        Ok(self.kubelets[node_index(node)? - 1].boot_id())
    }

    /// Stops API server `i`. `start_apiserver` restarts it.
    pub async fn stop_apiserver(&self, i: usize, how: Stop) -> Result<()> {
        let plane = self.plane.clone();
        // This may take seconds and must not block the hub's threads.
        Ok(tokio::task::spawn_blocking(move || plane.stop_server(i, how)).await?)
    }

    /// Starts API server `i`. Returns before it is ready.
    pub fn start_apiserver(&self, i: usize) -> Result<()> {
        self.plane.start_server(i)
    }

    /// Freezes API server `i`, so that it accepts connections but does not respond.
    pub fn freeze_apiserver(&self, i: usize) {
        self.plane.freeze_server(i, true);
    }

    /// Resumes a frozen API server.
    pub fn thaw_apiserver(&self, i: usize) {
        self.plane.freeze_server(i, false);
    }

    /// Puts a Longhorn volume into a state.
    pub async fn set_volume(&self, volume: &str, state: Volume) -> Result<()> {
        self.longhorn.set(&self.any_client().await?, volume, state).await
    }
}

/// Workloads and waits.
impl Cluster {
    /// A namespace that is emptied and deleted by the next reset.
    pub async fn namespace(&self, name: &str) -> Result<()> {
        let client = self.any_client().await?;
        let body = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name, "labels": { CASE_LABEL: "true" } } });
        wait::until(wait::CONTROLLERS, format!("namespace {name}"), || async {
            client.create("/api/v1/namespaces", &body).await.map(Some)
        })
        .await?;

        // The controller does not retry if its API server still has an earlier namespace of this name as terminating.
        let accounts = format!("/api/v1/namespaces/{name}/serviceaccounts");
        let account = json!({ "apiVersion": "v1", "kind": "ServiceAccount", "metadata": { "name": "default" } });
        wait::until(wait::CONTROLLERS, format!("service account {name}/default"), || async {
            match client.find(&format!("{accounts}/default")).await? {
                None => client.create(&accounts, &account).await.map(Some),
                found => Ok(found),
            }
        })
        .await?;
        Ok(())
    }

    /// Creates a Deployment and waits until it is ready. `annotations` control its pods (see `kubelet/pods.rs`).
    pub async fn deployment(&self, namespace: &str, name: &str, replicas: u32, annotations: &Value) -> Result<()> {
        let client = self.any_client().await?;
        let labels = json!({ "app": name });
        let body = json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": name, "namespace": namespace, "labels": labels },
            "spec": { "replicas": replicas, "selector": { "matchLabels": labels }, "template": {
                "metadata": { "labels": labels, "annotations": annotations },
                "spec": { "containers": [{ "name": "main", "image": "test" }] } } },
        });
        client.create(&format!("/apis/apps/v1/namespaces/{namespace}/deployments"), &body).await?;
        let path = format!("/apis/apps/v1/namespaces/{namespace}/deployments/{name}");
        wait::until(wait::CONTROLLERS, format!("{replicas} ready pods of {namespace}/{name}"), || async {
            Ok((client.get(&path).await?["status"]["readyReplicas"] == replicas).then_some(()))
        })
        .await
    }

    /// Waits until a node is Ready, has this boot ID (if one is given) and no taint of the node controller.
    pub async fn wait_node_back(&self, node: &str, boot_id: Option<&str>) -> Result<()> {
        let client = self.any_client().await?;
        wait::until(wait::NODE_STATE, format!("{node} to be Ready and untainted"), || async {
            let object = client.get(&format!("/api/v1/nodes/{node}")).await?;
            let booted = boot_id.is_none_or(|id| object["status"]["nodeInfo"]["bootID"] == id);
            let tainted =
                objects::taints(&object).iter().any(|taint| !taint.starts_with("node.kubernetes.io/unschedulable"));
            Ok((booted && objects::is_true(&object, "Ready") && !tainted).then_some(()))
        })
        .await
    }

    /// Waits until all servers serve every kind and are listed in the EndpointSlice.
    pub async fn wait_servers(&self) -> Result<()> {
        for i in 1..=NODES {
            let client = self.client(i).await?;
            // Each server initializes a CRD's storage on first use and returns 429 until it is ready.
            for path in longhorn::paths().chain([metrics::PODS_PATH.to_string(), "/api/v1/nodes".to_string()]) {
                wait::until(wait::SERVER_READY, format!("{path} of API server {i}"), || async {
                    client.get(&path).await.map(Some)
                })
                .await?;
            }
        }
        let client = self.client(1).await?;
        wait::until(wait::CONTROL_PLANE, "three API servers in EndpointSlice default/kubernetes", || async {
            Ok((listed_servers(&client).await?.len() == NODES).then_some(()))
        })
        .await
    }

    /// The node objects, in order.
    pub async fn nodes(&self) -> Result<Vec<Value>> {
        let client = self.any_client().await?;
        let mut nodes = Vec::new();
        for i in 1..=NODES {
            nodes.push(client.get(&format!("/api/v1/nodes/{}", node_name(i))).await?);
        }
        Ok(nodes)
    }
}
