//! All nodes request a reboot while faults occur. No fault may let a second node start.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::super::kured_partner::{NODES, Partners, acquired, is_finished};
use super::super::run::RUN;
use super::installed;
use crate::harness::maint::{MAINTENANCES, REPLICAS, describe_run};
use crate::harness::service::Route;
use crate::harness::{Cluster, wait};

/// Responses are delayed by 2 s. For the first node, the leader is killed between the go and the lock. For the second,
/// both replicas are down for a while. For the third, kured's lock is wiped during its drain.
pub async fn request_reboots(cluster: Arc<Cluster>) -> Result<()> {
    let mut partners = installed(&cluster, &[]).await?;
    for node in NODES {
        partners.service.set(node, Route::Delay(Duration::from_secs(2)))?;
        partners.kureds.set_reboot_required(node, true)?;
    }
    partners.kureds.start()?;
    partners.start_maint().await?;
    for node in NODES {
        partners.wait_request(node).await?;
    }
    let mut seen = Vec::new();
    for round in 0..NODES.len() {
        let (node, name) = next(&partners, &seen).await?;
        match round {
            0 => between_go_and_lock(&mut partners, &node).await?,
            1 => stop_replicas_briefly(&mut partners, &node).await?,
            _ => {
                partners.wait_locks(&node, &name, 1).await?;
                partners.write_lock(None).await?;
            }
        }
        partners.wait_end(&name, "Succeeded", "Proven").await?;
        seen.push(name);
    }
    for node in NODES {
        partners.ensure_once(node)?;
    }
    partners.ensure_safe(&NODES).await
}

/// Returns the node and the name of the next run.
async fn next(partners: &Partners, seen: &[String]) -> Result<(String, String)> {
    wait::until(RUN, "the next node", || async {
        let maintenances = partners.cluster.any_client().await?.list(MAINTENANCES).await?;
        let text = |value: &Value| value.as_str().unwrap_or_default().to_string();
        let at_work = |maintenance: &&Value| {
            let known = seen.contains(&text(&maintenance["metadata"]["name"]));
            !known
                && !is_finished(maintenance)
                && maintenance["status"]["phase"] != "Pending"
                && maintenance["status"]["phase"].is_string()
        };
        let stories: Vec<String> = maintenances.iter().map(describe_run).collect();
        let maintenance = maintenances.iter().find(at_work).with_context(|| format!("{stories:#?}"))?;
        Ok(Some((text(&maintenance["spec"]["nodeName"]), text(&maintenance["metadata"]["name"]))))
    })
    .await
}

async fn between_go_and_lock(partners: &mut Partners, node: &str) -> Result<()> {
    wait::until(RUN, "a go in flight", || async {
        Ok(partners.service.responses().iter().any(|response| response.node == node && response.is_go()).then_some(()))
    })
    .await?;
    ensure!(acquired(&partners.log()?, node).is_empty(), "{node} has the lock already");
    partners.restart_leader().await.map(drop)
}

async fn stop_replicas_briefly(partners: &mut Partners, node: &str) -> Result<()> {
    let (leader, _) = partners.maint.leader().await?.context("no leader")?;
    for replica in REPLICAS.iter().filter(|replica| **replica != leader) {
        partners.maint.kill(replica);
    }
    partners.maint.kill_leader().await?;
    let before = partners.kureds.log(node)?.matches("prometheus query error").count();
    partners.wait_logged(node, "prometheus query error", before + 2).await?;
    partners.start_maint().await
}
