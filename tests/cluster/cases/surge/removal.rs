//! maint is deleted during a surge, as Flux would prune it. A user then follows the commands of `maint status`.

use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use maint_core::api::names::TAINT_REBOOT_PENDING;
use serde_json::json;

use super::Surge;
use crate::cases::deploy::{apply, install};
use crate::cases::run::NODE;
use crate::harness::binaries::ROOT;
use crate::harness::kured::{DAEMONSET, LOCK};
use crate::harness::objects::{ACTIONS_NAMESPACE, taints};
use crate::harness::{Cluster, now, wait};

const CRD: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/maintenances.maint.dev";
const OTHER_NODE: &str = "/api/v1/nodes/worker3";

/// Runs commands in an administrator's shell, checks the exit code, and returns the output.
async fn shell(cluster: &Cluster, commands: &str, code: i32) -> Result<String> {
    let script = format!("kubectl() {{ \"$KUBECTL\" \"$@\"; }}\nmaint() {{ \"$BINARY\" \"$@\"; }}\n{commands}");
    let mut command = Command::new("/bin/sh");
    command.current_dir(ROOT).env_clear().args(["-c", &script]);
    command.env("KUBECTL", cluster.kubectl()).env("BINARY", cluster.maint_binary());
    command.env("KUBECONFIG", cluster.kubeconfig_path()).env("KUBECACHEDIR", cluster.folder().join("removal-cache"));
    let output = cluster.run_in_hub(command, wait::CONTROLLERS).await?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    ensure!(output.status.code() == Some(code), "{commands}: {}: {text}", output.status);
    Ok(text)
}

pub(super) async fn status_cleans_up(cluster: Arc<Cluster>) -> Result<()> {
    let mut surge = Surge::prepare(Arc::clone(&cluster)).await?;
    surge.start().await?;
    surge.wait_new_pods(1).await?;
    surge.maint.kill_leader().await?;
    // This run neither steers nor needs kured's lock yet.
    let client = &surge.client;
    apply(&cluster, "tests/fixtures/kured-raw", &[]).await?;
    let lock = json!({ "nodeID": format!("maint:{NODE}"), "created": now(), "TTL": 0 }).to_string();
    client.merge(DAEMONSET, &json!({ "metadata": { "annotations": { LOCK: lock } } })).await?;
    let taint = json!({ "key": TAINT_REBOOT_PENDING, "effect": "PreferNoSchedule" });
    client.merge(OTHER_NODE, &json!({ "spec": { "taints": [taint] } })).await?;
    let down = shell(&cluster, "maint status || true", 0).await?;
    ensure!(down.contains("NO LEADER") && !down.contains("REMOVED"), "{down}");

    shell(&cluster, "kubectl delete --wait=false -k tests/fixtures/deploy-cluster", 0).await?;
    let wait_gone = |path: String| async move {
        wait::until(wait::CONTROLLERS, format!("the deletion of {path}"), || async {
            Ok(client.find(&path).await?.is_none().then_some(()))
        })
        .await
    };
    for namespace in ["maint", ACTIONS_NAMESPACE] {
        wait_gone(format!("/api/v1/namespaces/{namespace}")).await?;
    }
    ensure!(client.find(CRD).await?.is_some(), "the run did not keep its CRD");

    let status = shell(&cluster, "maint status", 3).await?;
    println!("\n{status}");
    let (_, rest) = status.split_once("To clean up:\n").with_context(|| status.clone())?;
    shell(&cluster, rest.split("\n\n").next().unwrap_or_default(), 0).await?;

    for node in client.list("/api/v1/nodes").await? {
        let marks = json!([node["spec"], node["metadata"]["annotations"], node["status"]["conditions"]]).to_string();
        let is_marked = ["unschedulable\":true", "maint.dev/owner", "MaintRun"].iter().any(|mark| marks.contains(mark));
        ensure!(!is_marked, "{marks}");
    }
    let left = taints(&client.get(OTHER_NODE).await?);
    ensure!(left.is_empty(), "{left:?}");
    let kured = client.get(DAEMONSET).await?;
    ensure!(kured["metadata"]["annotations"][LOCK].is_null(), "{}", kured["metadata"]);
    surge.wait_only(vec![surge.old.as_str()]).await?;
    wait_gone(CRD.to_owned()).await?;
    let after = shell(&cluster, "maint status", 1).await?;
    ensure!(after.contains("CRDs are not installed"), "{after}");
    // The reset between cases expects the CRDs and the namespaces to stay.
    install(&cluster).await
}
