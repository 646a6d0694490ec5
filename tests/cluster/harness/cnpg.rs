//! A fake CloudNativePG database with two instances and a budget for the primary. The fake operator switches over in the
//! real one's steps, during which no budget selects the old primary. The pods have only the fields that a drain reads.

use anyhow::Result;
use serde_json::{Value, json};

use super::client::Client;
use super::objects::{self, CASE_LABEL};
use super::{Cluster, wait};

/// The operator's user agent in the audit log.
const OPERATOR: &str = "cnpg-double";
/// The label that holds an instance's role.
const ROLE: &str = "cnpg.io/instanceRole";

/// A database and its operator.
pub struct Database {
    client: Client,
    namespace: String,
    primary_node: String,
}

impl Database {
    /// Creates primary `db-1` on the first node, `db-2` on the second, and budget `db-primary`. Waits until the budget
    /// allows no disruption.
    pub async fn create(cluster: &Cluster, namespace: &str, nodes: [&str; 2]) -> Result<Self> {
        let client = cluster.admin(1, OPERATOR).await?;
        let database = Self { client, namespace: namespace.to_string(), primary_node: nodes[0].to_string() };
        objects::create_crd(&database.client, &crd()).await?;
        remove_leftovers(&cluster.client(1).await?).await?;
        let owner = json!({ "apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster", "metadata": { "name": "db" },
            "spec": { "instances": 2 }, "status": healthy_status() });
        let owner = database.client.create(&database.clusters(), &owner).await?;
        for (index, (node, role)) in nodes.into_iter().zip(["primary", "replica"]).enumerate() {
            let name = format!("db-{}", index + 1);
            database.client.create(&database.pods(), &instance(&name, node, role, &owner)).await?;
        }
        let labels = json!({ "cnpg.io/cluster": "db", ROLE: "primary" });
        let budget = json!({ "apiVersion": "policy/v1", "kind": "PodDisruptionBudget",
            "metadata": { "name": "db-primary", "labels": { "cnpg.io/cluster": "db" } },
            "spec": { "minAvailable": 1, "selector": { "matchLabels": labels } } });
        let budgets = format!("/apis/policy/v1/namespaces/{namespace}/poddisruptionbudgets");
        database.client.create(&budgets, &budget).await?;
        wait::until(wait::CONTROLLERS, "the budget to protect the primary", || async {
            let status = database.client.get(&format!("{budgets}/db-primary")).await?["status"].clone();
            Ok((status["currentHealthy"] == 1 && status["disruptionsAllowed"] == 0).then_some(()))
        })
        .await?;
        Ok(database)
    }

    fn pods(&self) -> String {
        format!("/api/v1/namespaces/{}/pods", self.namespace)
    }

    fn clusters(&self) -> String {
        format!("/apis/postgresql.cnpg.io/v1/namespaces/{}/clusters", self.namespace)
    }

    /// Once the primary's node is cordoned, the operator names the target and takes the primary out of the Service.
    pub async fn begin_switchover(&self) -> Result<()> {
        let node = format!("/api/v1/nodes/{}", self.primary_node);
        wait::until(wait::CONTROLLERS, "the cordon of the primary's node", || async {
            Ok((self.client.get(&node).await?["spec"]["unschedulable"] == true).then_some(()))
        })
        .await?;
        let now = jiff::Timestamp::now().to_string();
        self.set_status(json!({ "targetPrimary": "db-2", "targetPrimaryTimestamp": now })).await?;
        self.set_role("db-1", "unhealthy").await
    }

    /// The target promotes itself. The old primary restarts as a replica.
    pub async fn promote(&self) -> Result<()> {
        let now = jiff::Timestamp::now().to_string();
        self.set_status(json!({ "currentPrimary": "db-2", "currentPrimaryTimestamp": now, "readyInstances": 1 })).await
    }

    /// The operator puts the new primary in the Service.
    pub async fn label_primary(&self) -> Result<()> {
        self.set_role("db-2", "primary").await?;
        self.set_role("db-1", "replica").await
    }

    async fn set_status(&self, fields: Value) -> Result<()> {
        self.client.merge(&format!("{}/db", self.clusters()), &json!({ "status": fields })).await.map(drop)
    }

    async fn set_role(&self, pod: &str, role: &str) -> Result<()> {
        let labels = json!({ "metadata": { "labels": { ROLE: role } } });
        self.client.merge(&format!("{}/{pod}", self.pods()), &labels).await.map(drop)
    }
}

/// A reset deletes the CRD but leaves its objects in etcd, so objects of earlier cases reappear with it.
async fn remove_leftovers(client: &Client) -> Result<()> {
    const GROUP: &str = "/apis/postgresql.cnpg.io/v1";
    let listed = || async { client.list(&format!("{GROUP}/clusters")).await.map(Some) };
    for left in wait::until(wait::SERVER_READY, "the storage of the new kind", listed).await? {
        let [namespace, name] = ["namespace", "name"].map(|key| left["metadata"][key].as_str().unwrap_or(""));
        client.delete(&format!("{GROUP}/namespaces/{namespace}/clusters/{name}"), None).await?;
    }
    Ok(())
}

fn healthy_status() -> Value {
    json!({
        "instances": 2, "readyInstances": 2, "currentPrimary": "db-1", "targetPrimary": "db-1",
        "phase": "Cluster in healthy state",
        "conditions": [{ "type": "Ready", "status": "True", "reason": "Fake", "message": "",
            "lastTransitionTime": "2026-01-01T00:00:00Z" }],
    })
}

fn instance(name: &str, node: &str, role: &str, owner: &Value) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "name": name, "labels": { "cnpg.io/cluster": "db", "cnpg.io/instanceName": name, ROLE: role },
            "ownerReferences": [{ "apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster", "name": "db",
                "uid": owner["metadata"]["uid"], "controller": true }],
        },
        "spec": { "nodeName": node, "containers": [{ "name": "postgres", "image": "test" }] },
    })
}

/// The CRD of the pods' owner. The next reset deletes it.
fn crd() -> Value {
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": { "name": "clusters.postgresql.cnpg.io", "labels": { CASE_LABEL: "true" } },
        "spec": {
            "group": "postgresql.cnpg.io", "scope": "Namespaced",
            "names": { "plural": "clusters", "singular": "cluster", "kind": "Cluster", "listKind": "ClusterList" },
            "versions": [{ "name": "v1", "served": true, "storage": true,
                "schema": { "openAPIV3Schema": { "type": "object", "x-kubernetes-preserve-unknown-fields": true } } }],
        },
    })
}
