//! Runs that may overlap, on two workers in different zones that kwok fakes.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::run::RUN;
use super::{Case, case};
use crate::harness::audit::Entry;
use crate::harness::kwok::hosts::{self, IGNORES_REBOOT, Times};
use crate::harness::maint::{Maint, REPLICAS, describe_run};
use crate::harness::objects::ACTIONS_NAMESPACE;
use crate::harness::wait::Limit;
use crate::harness::{Cluster, kwok};

const WORKERS: [&str; 2] = ["kwok-000", "kwok-001"];
const POOL: &str = r#"pools = [{ name = "workers", selector = "test=kwok", max_unavailable = 2 }]"#;
const TIMES: Times = Times { terminate: Duration::ZERO, down: Duration::from_secs(15) };

pub fn cases() -> Vec<Case> {
    // The first run on a machine builds kwok.
    vec![Case { limit: Limit::seconds("case", 900), ..case("run::a_retry_waits_for_another_zone", with_workers) }]
}

async fn with_workers(cluster: Arc<Cluster>) -> Result<()> {
    let mut nodes = vec![kwok::node(0), kwok::node(1)];
    for (node, zone) in nodes.iter_mut().zip(["a", "b"]) {
        node["metadata"]["labels"]["topology.kubernetes.io/zone"] = json!(zone);
    }
    nodes[0]["metadata"]["annotations"] = json!({ IGNORES_REBOOT: "true" });
    let result = async {
        let _kwok = kwok::start(&cluster, nodes).await?;
        tokio::select! {
            result = Box::pin(retry_waits(&cluster)) => result,
            result = hosts::run(cluster.client(3).await?, TIMES) => result.context("the fake hosts stopped"),
        }
    }
    .await;
    result.and(kwok::remove(&cluster).await)
}

/// The first worker does not reboot, and its run is Held. It is resumed while the other zone's worker is down.
async fn retry_waits(cluster: &Arc<Cluster>) -> Result<()> {
    let [held, other] = WORKERS;
    let mut maint = Maint::install_with(cluster, &[("return_timeout_seconds", 30)], POOL).await?;
    maint.start(REPLICAS[0], 1)?;
    maint.wait_leader(REPLICAS[0]).await?;
    maint.create_run(held, held, "reboot", "pod", json!({})).await?;
    let run = maint.wait_phase(held, "Held", RUN).await?;
    ensure!(run["status"]["outcome"] == "NodeDidNotReboot", "{}", describe_run(&run));
    let repair = json!({ "metadata": { "annotations": { IGNORES_REBOOT: null } } });
    cluster.any_client().await?.merge(&format!("/api/v1/nodes/{held}"), &repair).await?;

    maint.create_run(other, other, "reboot", "pod", json!({})).await?;
    maint.wait_phase(other, "Returning", RUN).await?;
    let mark = cluster.audit_mark();
    maint.cli(1, &["resume", held, "--as", "a case"], 0).await?;
    let waited = |run: &Value| describe_run(run).contains("the retry must wait: kwok-001 is under maintenance");
    maint.wait_run(held, "the wait", RUN, waited).await?;
    for name in [other, held] {
        maint.wait_phase(name, "Succeeded", RUN).await?;
    }

    let log = maint.log_since(&mark)?;
    let uncordon = *log.uncordons(other).first().context("the other worker was not uncordoned")?;
    let is_action =
        |entry: &&Entry| entry.verb == "create" && entry.namespace == ACTIONS_NAMESPACE && entry.succeeded();
    let retries: Vec<_> = log.writes().into_iter().filter(is_action).filter(|pod| pod.name.contains(held)).collect();
    ensure!(retries.len() == 1 && retries[0].time > uncordon.done, "uncordon at {}, {retries:?}", uncordon.done);
    Ok(())
}
