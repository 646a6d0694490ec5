//! Runs that encounter a user's cordon or a budget that allows no disruption.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::run::{NODE, RUN, ensure_only_own_writes, evicted, pods_to_evict, reboots};
use super::{Case, case};
use crate::harness::maint::{Maint, describe_run};
use crate::harness::{Cluster, wait};

pub fn cases() -> Vec<Case> {
    vec![case("run::user_cordon_stays", user_cordon), case("run::budget_backs_out", budget_backs_out)]
}

async fn node(cluster: &Cluster) -> Result<Value> {
    cluster.any_client().await?.get(&format!("/api/v1/nodes/{NODE}")).await
}

/// Waits until maint has polled again. A change to the node wakes the leader, which then reads the sources of all
/// gates. It reuses reads for a second, so the change is repeated.
async fn wait_next_poll(cluster: &Cluster, maint: &Maint) -> Result<()> {
    let mark = cluster.audit_mark();
    wait::until(wait::SHORT, "the next poll", || async {
        let touch = json!({ "metadata": { "annotations": { "test/nudge": cluster.audit_mark() } } });
        cluster.any_client().await?.merge(&format!("/api/v1/nodes/{NODE}"), &touch).await?;
        let log = maint.log_since(&mark)?;
        let read = log.0.iter().any(|entry| entry.verb == "list" && entry.resource == "volumes" && entry.code == 200);
        Ok(read.then_some(()))
    })
    .await
}

/// An unattended run waits. A manual run proceeds and leaves the cordon in place.
async fn user_cordon(cluster: Arc<Cluster>) -> Result<()> {
    let maint = Maint::up(&cluster, &[], [1, 3]).await?;
    let kubectl = cluster.admin(1, "kubectl").await?;
    let cordon = json!({ "spec": { "unschedulable": true } });
    kubectl.strategic(&format!("/api/v1/nodes/{NODE}?fieldManager=kubectl-cordon"), &cordon).await?;
    let mark = cluster.audit_mark();
    maint.create_run("wish-1", NODE, "reboot", "pod", json!({ "trigger": "unattended" })).await?;
    let blocked = |maintenance: &Value| {
        maintenance["status"]["findings"]
            .as_array()
            .into_iter()
            .flatten()
            .any(|finding| finding["reason"] == "TargetCordonedByOther")
    };
    maint.wait_run("wish-1", "the finding", wait::SHORT, blocked).await?;
    wait_next_poll(&cluster, &maint).await?;
    let maintenance = maint.get_run("wish-1").await?;
    ensure!(maintenance["status"]["phase"] == "Pending" && blocked(&maintenance), "{}", describe_run(&maintenance));
    let log = maint.log_since(&mark)?;
    ensure_only_own_writes(&log).context("for a blocked request")?;
    maint.cli(1, &["cancel", "wish-1", "--as", "a case"], 0).await?;
    maint.wait_phase("wish-1", "Cancelled", wait::SHORT).await?;

    maint.create_run("manual-1", NODE, "service-restart", "external", json!({})).await?;
    let maintenance = maint.wait_phase("manual-1", "Returning", RUN).await?;
    ensure!(maintenance["status"]["node"]["wasUnschedulable"] == true, "{}", maintenance["status"]["node"]);
    maint.cli(1, &["done", "manual-1", "--as", "a case"], 0).await?;
    let maintenance = maint.wait_phase("manual-1", "Succeeded", RUN).await?;
    let warned = maintenance["status"]["warnings"].as_array().is_some_and(|all| {
        all.iter().any(|warning| {
            warning.as_str().is_some_and(|text| text.contains("was cordoned before the run and stays cordoned"))
        })
    });
    ensure!(warned, "no warning that the cordon stays: {}", describe_run(&maintenance));
    let node = node(&cluster).await?;
    ensure!(node["spec"]["unschedulable"] == true, "the user's cordon was removed");
    ensure!(
        node["metadata"]["annotations"]["maint.dev/owner"].is_null(),
        "owner left: {}",
        node["metadata"]["annotations"]
    );
    let log = cluster.audit_since(&mark)?;
    ensure!(log.uncordons(NODE).is_empty() && log.evictions().is_empty(), "{:?}", log.writes());
    Ok(())
}

/// An unready pod uses up the budget, so maint rolls back at the drain deadline.
async fn budget_backs_out(cluster: Arc<Cluster>) -> Result<()> {
    cluster.namespace("case-run").await?;
    cluster.deployment("case-run", "shop", 6, &json!({})).await?;
    let client = cluster.any_client().await?;
    let budget = json!({ "apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": { "name": "shop-budget" },
        "spec": { "minAvailable": 5, "selector": { "matchLabels": { "app": "shop" } } } });
    let budgets = "/apis/policy/v1/namespaces/case-run/poddisruptionbudgets";
    client.create(budgets, &budget).await?;
    let pods = "/api/v1/namespaces/case-run/pods";
    let all = client.list(pods).await?;
    let elsewhere = all.iter().find(|pod| pod["spec"]["nodeName"] != NODE).context("all pods are on one node")?;
    let unready = elsewhere["metadata"]["name"].as_str().context("a pod without name")?;
    client
        .merge(&format!("{pods}/{unready}"), &json!({ "metadata": { "annotations": { "test/ready": "false" } } }))
        .await?;
    wait::until(wait::CONTROLLERS, "the budget to allow nothing", || async {
        let status = client.get(&format!("{budgets}/shop-budget")).await?["status"].clone();
        Ok((status["currentHealthy"] == 5 && status["disruptionsAllowed"] == 0).then_some(()))
    })
    .await?;
    let held = all.iter().filter(|pod| pod["spec"]["nodeName"] == NODE);
    let held: Vec<_> = held.filter_map(|pod| pod["metadata"]["name"].as_str()).collect();
    ensure!(!held.is_empty(), "no pod of the budget is on {NODE}");
    let maint = Maint::up(&cluster, &[("drain_timeout_seconds", 10)], [1, 3]).await?;
    let (to_evict, mark) = (pods_to_evict(&cluster, NODE).await?, cluster.audit_mark());
    let shown = maint.cli(1, &["reboot", NODE, "--action", "pod", "--yes", "--as", "a case"], 5).await?;
    ensure!(shown.contains("shop-budget"), "the budget is not named: {shown}");
    let name = maint.only_run().await?;
    let maintenance = maint.get_run(&name).await?;
    let (details, status) = (describe_run(&maintenance), &maintenance["status"]);
    ensure!(status["phase"] == "Failed", "{details}");
    ensure!(status["outcome"] == "DrainDeadline", "{details}");
    let message = status["message"].as_str().unwrap_or("");
    ensure!(held.iter().all(|pod| message.contains(pod)), "{held:?} not named: {details}");
    ensure!(message.contains("shop-budget"), "the budget is not named: {details}");
    ensure!(details.contains("BackingOut"), "{details}");
    let node = node(&cluster).await?;
    ensure!(node["spec"]["unschedulable"].is_null(), "still cordoned");
    ensure!(node["metadata"]["annotations"]["maint.dev/owner"].is_null(), "owner left");
    let log = cluster.audit_since(&mark)?;
    evicted(&log, &to_evict)?;
    // maint reads the budget first and sends no eviction that is certain to be rejected.
    let shop = log.evictions().into_iter().filter(|entry| entry.namespace == "case-run").collect::<Vec<_>>();
    ensure!(shop.is_empty(), "{shop:?}");
    let changes = (log.cordons(NODE).len(), log.uncordons(NODE).len(), reboots(&log));
    ensure!(changes == (1, 1, 0), "cordons, uncordons, action pods: {changes:?}");
    ensure!(
        log.deletes("pods").iter().all(|entry| entry.name.ends_with("-preflight")),
        "deleted pods, bypassing the budget: {:?}",
        log.deletes("pods")
    );
    maint.wait_notified(&name, &["started", "backed-out"]).await
}
