//! A claim that is deleted while its pod runs. Kubernetes' own finalizer keeps it until the pod is gone.

use std::sync::Arc;

use anyhow::{Result, ensure};
use serde_json::json;

use super::drain_run::{Drain, NAMESPACE, PODS, RUN_NAME, accepted, ready};
use super::run::{NODE, RUN};
use super::{Case, case};
use crate::harness::admission::{Admission, Verdict};
use crate::harness::client::Client;
use crate::harness::maint::describe_run;
use crate::harness::objects::CASE_LABEL;
use crate::harness::{Cluster, wait};

const CLAIMS: &str = "/api/v1/namespaces/case-drain/persistentvolumeclaims";
const POD: &str = "notes";

pub fn cases() -> Vec<Case> {
    vec![case("drain::a_deleted_claim_keeps_its_pod", deleted_claim)]
}

/// Creates claim `data`, its volume and a pod that uses it. Returns the pod's uid.
async fn pod_with_claim(client: &Client) -> Result<String> {
    let (modes, size) = (json!(["ReadWriteMany"]), json!({ "storage": "1Gi" }));
    let volume = json!({
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": { "name": "case-data", "labels": { CASE_LABEL: "true" } },
        "spec": { "accessModes": modes, "capacity": size, "nfs": { "server": "nas.invalid", "path": "/data" } },
    });
    client.create("/api/v1/persistentvolumes", &volume).await?;
    let claim = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": { "name": "data" },
        "spec": { "accessModes": modes, "resources": { "requests": size }, "volumeName": "case-data" },
    });
    client.create(CLAIMS, &claim).await?;
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": { "name": POD, "annotations": { "maint.dev/evict": "true" } },
        "spec": { "nodeName": NODE, "containers": [{ "name": "main", "image": "test" }],
            "volumes": [{ "name": "data", "persistentVolumeClaim": { "claimName": "data" } }] },
    });
    client.create(PODS, &pod).await?;
    ready(client, POD).await
}

/// The claim is deleted between two attempts to evict the pod. The run backs out, and the node is blocked.
async fn deleted_claim(cluster: Arc<Cluster>) -> Result<()> {
    cluster.namespace(NAMESPACE).await?;
    let (client, claim, pod) = (cluster.any_client().await?, format!("{CLAIMS}/data"), format!("{PODS}/{POD}"));
    let uid = pod_with_claim(&client).await?;
    let _webhook = Admission::start(&cluster, NAMESPACE, POD, Verdict::Refuse(1, "not yet")).await?;
    let drain = Drain::start(&cluster, &[("drain_timeout_seconds", 40)], "").await?;
    drain.wait_for("the refusal", |run| run["status"]["drain"].to_string().contains("denied by a webhook")).await?;
    client.delete(&claim, None).await?;

    let run = drain.maint.wait_phase(RUN_NAME, "Failed", RUN).await?;
    let named = "PersistentVolumeClaim case-drain/data, which is being deleted";
    ensure!(run["status"]["message"].as_str().is_some_and(|text| text.contains(named)), "{}", describe_run(&run));
    drain.ensure_rolled_back(&run).await?;
    let evictions = drain.evictions(POD)?;
    ensure!(!evictions.iter().any(accepted), "the pod was evicted: {evictions:?}");
    ensure!(ready(&client, POD).await? == uid && client.find(&claim).await?.is_some(), "the pod or its claim is gone");
    let verdict = drain.maint.cli(1, &["check", NODE, "--manual"], 3).await?;
    ensure!(verdict.contains("ClaimBeingDeleted") && verdict.contains(named), "{verdict}");

    // The harm is real: the claim does not outlive the pod.
    client.delete(&pod, None).await?;
    wait::until(wait::CONTROLLERS, "the claim to go", || async {
        Ok(client.find(&claim).await?.is_none().then_some(()))
    })
    .await?;
    drain.maint.cli(1, &["check", NODE, "--manual"], 0).await.map(drop)
}
