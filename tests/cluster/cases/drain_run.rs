//! Helpers for the drain cases: a run that drains the node and then waits for a command that is never claimed.

use std::sync::Arc;

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::{Value, json};

use super::run::{NODE, RUN, cordon_changes};
use crate::harness::audit::{Entry, Log};
use crate::harness::client::Client;
use crate::harness::maint::{Maint, REPLICAS, describe_run};
use crate::harness::{Cluster, wait};

/// The namespace of these cases.
pub const NAMESPACE: &str = "case-drain";
/// The API path of the pods in that namespace.
pub const PODS: &str = "/api/v1/namespaces/case-drain/pods";
/// The name of the Maintenance.
pub const RUN_NAME: &str = "drain-1";

/// A run that drains the node.
pub struct Drain {
    pub maint: Maint,
    pub client: Client,
    /// The start of the run in the audit log.
    mark: String,
}

impl Drain {
    /// Starts maint and requests a drain. `run` overrides keys of the `[run]` table, and `top` adds top-level settings.
    pub async fn start(cluster: &Arc<Cluster>, run: &[(&str, u64)], top: &str) -> Result<Self> {
        let mut maint = Maint::install_with(cluster, run, top).await?;
        maint.start(REPLICAS[0], 1)?;
        maint.wait_leader(REPLICAS[0]).await?;
        let (client, mark) = (cluster.any_client().await?, cluster.audit_mark());
        maint.create_run(RUN_NAME, NODE, "reboot", "external", json!({ "commandWaits": true })).await?;
        Ok(Self { maint, client, mark })
    }

    /// Waits until only this pod is left and the status message for it contains all `fragments`.
    pub async fn wait_only_left(&self, pod: &str, fragments: &[&str]) -> Result<Value> {
        let begins = format!("{NAMESPACE}/{pod} ");
        self.wait_for(&format!("only {pod} left"), |maintenance| {
            let details = |line: &str| line.starts_with(&begins) && fragments.iter().all(|word| line.contains(word));
            maintenance["status"]["drain"]["left"] == 1 && waiting(maintenance).all(details)
        })
        .await
    }

    /// Waits for a condition on the Maintenance during the drain. A timeout error includes its status.
    pub async fn wait_for(&self, what: &str, expected: impl Fn(&Value) -> bool) -> Result<Value> {
        let over = |maintenance: &Value| {
            !matches!(maintenance["status"]["phase"].as_str(), None | Some("" | "Pending" | "Cordoning" | "Draining"))
        };
        wait::until(RUN, what, || async {
            let maintenance = self.maint.get_run(RUN_NAME).await?;
            if expected(&maintenance) || over(&maintenance) {
                return Ok(Some((expected(&maintenance), maintenance)));
            }
            Err(anyhow!("{} {}", maintenance["status"]["drain"], describe_run(&maintenance)))
        })
        .await
        .and_then(|(found, maintenance)| {
            ensure!(found, "the drain ended before {what}: {}", describe_run(&maintenance));
            Ok(maintenance)
        })
    }

    /// Waits for the drain to complete, cancels the run, and checks that the node is restored.
    pub async fn ensure_drained(&self) -> Result<()> {
        let maintenance = self.maint.wait_phase(RUN_NAME, "Acting", RUN).await?;
        ensure!(
            maintenance["status"]["drain"]["left"].as_i64().unwrap_or(0) == 0,
            "{}",
            maintenance["status"]["drain"]
        );
        self.maint.cli(1, &["cancel", RUN_NAME, "--as", "a case"], 0).await?;
        let maintenance = self.maint.wait_phase(RUN_NAME, "Cancelled", RUN).await?;
        self.ensure_rolled_back(&maintenance).await
    }

    /// Checks that the drain fails at its deadline with a message that contains all `fragments`, and that the node is
    /// restored.
    pub async fn ensure_deadline_failure(&self, fragments: &[&str]) -> Result<()> {
        let maintenance = self.maint.wait_phase(RUN_NAME, "Failed", RUN).await?;
        let (status, details) = (&maintenance["status"], describe_run(&maintenance));
        ensure!(status["outcome"] == "DrainDeadline", "{details}");
        let message = status["message"].as_str().unwrap_or("");
        ensure!(fragments.iter().all(|word| message.contains(word)), "{fragments:?} not named: {details}");
        self.ensure_rolled_back(&maintenance).await
    }

    /// Checks that the run backed out, and that the node is restored.
    pub async fn ensure_rolled_back(&self, maintenance: &Value) -> Result<()> {
        let timeline = maintenance["status"]["timeline"].as_array().context("no timeline")?;
        ensure!(timeline.iter().any(|entry| entry["phase"] == "BackingOut"), "{}", describe_run(maintenance));
        let node = self.client.get(&format!("/api/v1/nodes/{NODE}")).await?;
        ensure!(node["spec"]["unschedulable"].is_null(), "still cordoned: {}", node["spec"]);
        let annotations = &node["metadata"]["annotations"];
        ensure!(annotations["maint.dev/owner"].is_null(), "owner left: {annotations}");
        let log = self.log()?;
        ensure!(cordon_changes(&log, NODE) == (1, 1), "cordons, uncordons: {:?}", cordon_changes(&log, NODE));
        ensure!(log.deletes("pods").is_empty(), "deleted, not evicted: {:?}", log.deletes("pods"));
        Ok(())
    }

    /// maint's API requests since the run started.
    fn log(&self) -> Result<Log> {
        self.maint.log_since(&self.mark)
    }

    /// The evictions of a pod in order, including rejected ones. Each must name a uid, or it could hit another pod.
    pub fn evictions(&self, pod: &str) -> Result<Vec<Entry>> {
        let log = self.log()?;
        let all = log.evictions().into_iter().filter(|entry| entry.namespace == NAMESPACE && entry.name == pod);
        let all: Vec<_> = all.cloned().collect();
        for entry in &all {
            uid_in(entry).with_context(|| format!("an eviction without uid: {entry:?}"))?;
        }
        Ok(all)
    }

    /// The evictions of all other pods, in order.
    pub fn evictions_except(&self, pod: &str) -> Result<Vec<Entry>> {
        let log = self.log()?;
        Ok(log.evictions().into_iter().filter(|entry| entry.name != pod).cloned().collect())
    }
}

/// The status messages for the pods that are still on the node.
fn waiting(maintenance: &Value) -> impl Iterator<Item = &str> {
    maintenance["status"]["drain"]["waiting"].as_array().into_iter().flatten().filter_map(Value::as_str)
}

/// The uid that an eviction names.
pub fn uid_in(eviction: &Entry) -> Option<&str> {
    eviction.request["deleteOptions"]["preconditions"]["uid"].as_str()
}

/// Whether the API server accepted the eviction.
pub fn accepted(eviction: &Entry) -> bool {
    (200..300).contains(&eviction.code)
}

/// Creates an evictable pod without a controller on the node. It terminates within a second. `over` is merged into its
/// metadata.
pub async fn lone_pod(client: &Client, name: &str, over: &Value) -> Result<Value> {
    let mut metadata = json!({ "name": name, "annotations": { "maint.dev/evict": "true" } });
    for (key, value) in over.as_object().into_iter().flatten() {
        metadata[key] = value.clone();
    }
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": metadata,
        "spec": { "nodeName": NODE, "terminationGracePeriodSeconds": 1, "containers": [{ "name": "main", "image": "test" }] },
    });
    client.create(PODS, &pod).await
}

/// Waits until a pod is Ready and returns its uid.
pub async fn ready(client: &Client, name: &str) -> Result<String> {
    wait::until(wait::CONTROLLERS, format!("pod {name} to be ready"), || async {
        let pod = client.get(&format!("{PODS}/{name}")).await?;
        let uid = pod["metadata"]["uid"].as_str().map(String::from);
        Ok(uid.filter(|_| crate::harness::objects::is_true(&pod, "Ready")))
    })
    .await
}

/// Creates Deployment `app` and returns the names of its pods on the node.
pub async fn app_on_node(cluster: &Cluster) -> Result<Vec<String>> {
    cluster.deployment(NAMESPACE, "app", 6, &json!({})).await?;
    let pods = cluster.any_client().await?.list(&format!("{PODS}?labelSelector=app%3Dapp")).await?;
    let here = pods.iter().filter(|pod| pod["spec"]["nodeName"] == NODE);
    let names: Vec<_> = here.filter_map(|pod| Some(pod["metadata"]["name"].as_str()?.to_string())).collect();
    ensure!(names.len() > 1, "{} pods of the Deployment are on {NODE}", names.len());
    Ok(names)
}
