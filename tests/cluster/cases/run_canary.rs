//! Tests the canary with the permissions of the manifests. The fake kubelet starts the pod. The case runs the pod's
//! arguments against a DNS server on loopback and completes the pod with the result.

#[path = "../../it/canary/server.rs"]
mod server;

use std::fs;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use maint_core::api::names::CANARY;
use serde_json::json;

use super::run::{NODE, RUN, ensure_cleaned_up, ensure_released};
use super::run_dns::QUICK;
use super::{Case, case, deploy};
use crate::harness::audit::{Entry, Log};
use crate::harness::maint::{Maint, REPLICAS, describe_run};
use crate::harness::{Cluster, wait};
use server::{RIGHT, Reply, SERVFAIL, Server};

pub fn cases() -> Vec<Case> {
    vec![case("run::canary_holds_and_is_retried", holds_and_is_retried)]
}

const NAME: &str = "canary";
const POD: &str = "/api/v1/namespaces/maint-canary/pods/maint-canary";
const TRIAL_POD: &str = "/api/v1/namespaces/maint-canary/pods/maint-canary-canary-preflight";
/// The case completes only the canaries of the run, so a post-check would wait for its own.
const SETTINGS: &str =
    "monitor = { look_seconds = 3, post_check = false }\n[canary]\nenabled = true\nimage = \"maint:test\"";

async fn run_pod(cluster: &Cluster, path: &str, udp: Reply) -> Result<()> {
    let client = cluster.any_client().await?;
    let pod = wait::until(RUN, "the canary to run", || async {
        Ok(client.find(path).await?.filter(|pod| pod["status"]["phase"] == "Running"))
    })
    .await?;
    ensure!(pod["spec"]["nodeName"] == NODE && pod["spec"]["volumes"].is_null(), "{pod}");
    ensure!(pod["metadata"]["ownerReferences"][0]["name"] == NAME, "{pod}");
    let (container, server) = (&pod["spec"]["containers"][0], Server::bind().await?);
    let file = cluster.folder().join("termination-log");
    let mut command = Command::new(cluster.maint_binary());
    for item in container["args"].as_array().context("no arguments")? {
        let item = if *item == container["terminationMessagePath"] { file.to_str() } else { item.as_str() };
        command.arg(item.context("no text")?);
    }
    // The server knows one domain, and the resolv.conf of the test's machine may have another.
    command.arg("--server").arg(server.address.to_string()).arg("--name=kubernetes.default.svc.cluster.local");
    let ended = server.serve(udp, RIGHT, cluster.run_in_hub(command, wait::SHORT)).await??.status;
    let mut status = pod["status"]["containerStatuses"][0].clone();
    status["state"] = json!({ "terminated": { "exitCode": ended.code(), "message": fs::read_to_string(&file)? } });
    let phase = if ended.success() { "Succeeded" } else { "Failed" };
    let body = json!({ "status": { "phase": phase, "containerStatuses": [status] } });
    client.merge(&format!("{path}/status"), &body).await.map(drop)
}

async fn wait_gone(cluster: &Cluster) -> Result<()> {
    let client = cluster.any_client().await?;
    wait::until(wait::SHORT, "the canary to go", || async { Ok(client.find(POD).await?.is_none().then_some(())) }).await
}

/// The writes to the canary pod, the canary status updates and the uncordon, in order.
fn order(log: &Log) -> String {
    let item = |entry: &Entry| match entry.request["status"]["canary"].as_object() {
        _ if entry.namespace == CANARY && entry.name.ends_with("-preflight") => {
            Some(format!("preflight:{}", entry.verb))
        }
        _ if entry.namespace == CANARY => Some(entry.verb.clone()),
        _ if entry.sets_unschedulable() == Some(false) => Some("uncordon".to_owned()),
        canary => canary.map(|canary| {
            format!(
                "{}:{}",
                canary["attempt"],
                canary.get("reason").and_then(|canary| canary.as_str()).unwrap_or("begun")
            )
        }),
    };
    let mut steps: Vec<String> = Vec::new();
    for item in log.writes().into_iter().filter_map(item) {
        if !(item.contains(':') && steps.contains(&item)) {
            steps.push(item);
        }
    }
    steps.join(" ")
}

async fn holds_and_is_retried(cluster: Arc<Cluster>) -> Result<()> {
    deploy::install(&cluster).await?;
    deploy::apply(&cluster, "deploy/canary", &[]).await?;
    let mut maint = Maint::from_manifests(&cluster).await?;
    QUICK.iter().try_for_each(|(key, value)| maint.set_run(key, *value, SETTINGS))?;
    maint.offer_lease().await?;
    let mark = cluster.audit_mark();
    maint.start(REPLICAS[0], 1)?;
    maint.create_run(NAME, NODE, "service-restart", "external", json!({})).await?;
    run_pod(&cluster, TRIAL_POD, RIGHT).await?;
    maint.wait_phase(NAME, "Returning", RUN).await?;
    maint.cli(1, &["done", NAME, "--as", "a case"], 0).await?;

    run_pod(&cluster, POD, SERVFAIL).await?;
    maint.wait_phase(NAME, "Held", RUN).await?;
    wait_gone(&cluster).await?;
    let shown = maint.cli(1, &["show", NAME], 0).await?;
    for part in ["maint explain CanaryFailed", "attempt 1", "UDP 0/200 (200 SERVFAIL) and TCP 200/200"] {
        ensure!(shown.contains(part), "no `{part}` in {shown}");
    }

    maint.cli(1, &["resume", NAME, "--as", "a case"], 0).await?;
    run_pod(&cluster, POD, RIGHT).await?;
    maint.kill_leader().await?;
    maint.start(REPLICAS[1], 3)?;
    let maintenance = maint.wait_phase(NAME, "Succeeded", RUN).await?;
    let counts = &maintenance["status"]["canary"]["result"]["udp"];
    ensure!(*counts == json!({ "asked": 200, "answered": 200 }), "{}", describe_run(&maintenance));
    ensure_released(&cluster, NODE).await?;
    ensure_cleaned_up(&cluster, &maint, NAME).await?;
    wait_gone(&cluster).await?;
    // A new leader writes its term to the node first, and may delete the pod in that step.
    let done =
        order(&cluster.audit_since(&mark)?.by(&Maint::user("maint"))).replace("uncordon delete", "delete uncordon");
    let attempts = "1:begun create 1:CanaryFailed delete 2:begun create 2:Passed delete uncordon";
    ensure!(done == format!("preflight:create {attempts} preflight:delete"), "{done}");
    Ok(())
}
