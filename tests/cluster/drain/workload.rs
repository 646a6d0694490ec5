//! Places a cell's pods on one node, using real ReplicaSets, budgets and controllers.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::cell::{Cell, PodGroup};
use crate::harness::client::Client;
use crate::harness::net::NODES;
use crate::harness::wait::{self, Limit};
use crate::harness::{Cluster, node_name, objects};

/// The controller manager's client rate limit allows about 20 new pods per second.
const PLACED: Limit = Limit::seconds("pods-placed", 180);
/// The label that holds the group name.
pub const GROUP_LABEL: &str = "lane";
/// Longer than any pod's termination time.
const GRACE_SECONDS: u32 = 60;

/// The ReplicaSets of a cell on their node.
pub struct Workload {
    pub cell: Cell,
    /// The node that is drained.
    pub node: String,
    client: Client,
}

impl Workload {
    /// Creates the cell's pods on the node without DNS pods, so that no other pod needs eviction.
    pub async fn create(cluster: &Cluster, cell: Cell) -> Result<Self> {
        // Neither side nor the drained node's kubelet uses server 3.
        let client = cluster.client(3).await?;
        let dns = objects::ready_dns_nodes(&client).await?;
        let node = (1..=NODES).map(node_name).find(|node| !dns.contains(node)).context("DNS pods on each node")?;
        cluster.namespace(&cell.namespace()).await?;
        let workload = Self { cell, node, client };
        workload.only_target_schedulable(true).await?;
        workload.create_agent().await?;
        for group in cell.groups() {
            workload.create_group(&group).await?;
        }
        Ok(workload)
    }

    /// Recreates all pods on the node, waits until they are Ready, and leaves all nodes schedulable.
    pub async fn place(&self) -> Result<()> {
        self.only_target_schedulable(true).await?;
        if !self.all_on_target(&self.pods().await?) {
            let at_once = json!({ "gracePeriodSeconds": 0 });
            self.client.delete(&format!("{}?labelSelector={GROUP_LABEL}", self.pods_path()), Some(&at_once)).await?;
        }
        wait::until(PLACED, format!("{} ready pods on {}", self.cell.pods, self.node), || async {
            let pods = self.pods().await?;
            ensure!(self.all_on_target(&pods), "{} pods, not all Ready on {}", pods.len(), self.node);
            Ok(Some(()))
        })
        .await?;
        wait::until(wait::CONTROLLERS, "each budget to allow one disruption", || async {
            let budgets = self.client.list(&self.budgets_path()).await?;
            let counted = |budget: &Value| {
                let status = &budget["status"];
                status["disruptionsAllowed"] == 1 && status["observedGeneration"] == budget["metadata"]["generation"]
            };
            Ok(budgets.iter().all(counted).then_some(()))
        })
        .await?;
        self.only_target_schedulable(false).await
    }

    /// Removes the cordon that kubectl leaves behind.
    pub async fn uncordon(&self) -> Result<()> {
        self.set_schedulable(&self.node, true).await
    }

    /// The current pods of all groups.
    pub async fn pods(&self) -> Result<Vec<Value>> {
        self.client.list(&format!("{}?labelSelector={GROUP_LABEL}", self.pods_path())).await
    }

    pub fn pods_path(&self) -> String {
        format!("/api/v1/namespaces/{}/pods", self.cell.namespace())
    }

    pub fn budgets_path(&self) -> String {
        format!("/apis/policy/v1/namespaces/{}/poddisruptionbudgets", self.cell.namespace())
    }

    /// Whether exactly the cell's pods exist, and all are on the node, Ready and not terminating.
    fn all_on_target(&self, pods: &[Value]) -> bool {
        let valid = |pod: &&Value| {
            pod["spec"]["nodeName"] == self.node.as_str()
                && objects::is_true(pod, "Ready")
                && pod["metadata"]["deletionTimestamp"].is_null()
        };
        pods.len() == self.cell.pods && pods.iter().filter(valid).count() == self.cell.pods
    }

    /// Cordons or uncordons the other nodes and waits for their taints to follow.
    async fn only_target_schedulable(&self, only: bool) -> Result<()> {
        for node in (1..=NODES).map(node_name) {
            self.set_schedulable(&node, !only || node == self.node).await?;
        }
        Ok(())
    }

    async fn set_schedulable(&self, node: &str, schedulable: bool) -> Result<()> {
        let path = format!("/api/v1/nodes/{node}");
        let value = if schedulable { Value::Null } else { Value::Bool(true) };
        self.client.merge(&path, &json!({ "spec": { "unschedulable": value } })).await?;
        // The node controller updates the taint, and scheduling depends on it.
        wait::until(wait::CONTROLLERS, format!("the taint of {node} to follow"), || async {
            let taints = objects::taints(&self.client.get(&path).await?);
            let tainted = taints.iter().any(|taint| taint.starts_with("node.kubernetes.io/unschedulable"));
            Ok((tainted != schedulable).then_some(()))
        })
        .await
    }

    /// Creates a DaemonSet. kubectl looks it up for each of its pods, and neither side evicts them.
    async fn create_agent(&self) -> Result<()> {
        let labels = json!({ "app": "agent" });
        let agent = json!({
            "apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": { "name": "agent" },
            "spec": { "selector": { "matchLabels": labels }, "template": {
                "metadata": { "labels": labels }, "spec": { "containers": [{ "name": "main", "image": "test" }] } } },
        });
        let path = format!("/apis/apps/v1/namespaces/{}/daemonsets", self.cell.namespace());
        self.client.create(&path, &agent).await.map(drop)
    }

    async fn create_group(&self, group: &PodGroup) -> Result<()> {
        let (namespace, labels) =
            (self.cell.namespace(), json!({ GROUP_LABEL: group.name, "guarded": self.cell.guarded.to_string() }));
        let set = json!({
            "apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": { "name": group.name },
            "spec": { "replicas": group.replicas, "selector": { "matchLabels": labels }, "template": {
                "metadata": { "labels": labels, "annotations": { "test/terminate": self.cell.seconds } },
                "spec": { "terminationGracePeriodSeconds": GRACE_SECONDS,
                    "containers": [{ "name": "main", "image": "test" }] } } },
        });
        self.client.create(&format!("/apis/apps/v1/namespaces/{namespace}/replicasets"), &set).await?;
        if group.budget {
            let budget = json!({
                "apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": { "name": group.name },
                "spec": { "maxUnavailable": 1, "selector": { "matchLabels": labels } },
            });
            self.client.create(&self.budgets_path(), &budget).await?;
        }
        Ok(())
    }
}
