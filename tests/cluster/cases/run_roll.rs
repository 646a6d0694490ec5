//! Rolling reboots that end early.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::kured_partner::AUTO;
use super::run::{NODE, RUN, cordon_changes, reboots, workload};
use super::{Case, case};
use crate::harness::maint::{MAINTENANCES, Maint, REPLICAS, describe_run};
use crate::harness::{Cluster, wait};

pub fn cases() -> Vec<Case> {
    vec![
        case("run::failed_roll_stops_the_window", failed_roll),
        case("run::roll_times_out_as_forecast", timed_out_roll),
    ]
}

/// The node that is not part of the roll, so that no backoff delays its request.
const OTHER: &str = "worker1";
/// Longer than the 10 s poll interval.
const NEXT_POLL: Duration = Duration::from_secs(13);

async fn run_of(cluster: &Cluster, node: &str) -> Result<String> {
    let runs = cluster.any_client().await?.list(MAINTENANCES).await?;
    let run = runs.iter().find(|run| run["spec"]["nodeName"] == node).context("no Maintenance")?;
    Ok(run["metadata"]["name"].as_str().context("no name")?.to_owned())
}

fn is_stopped(request: &Value) -> bool {
    let mut findings = request["status"]["findings"].as_array().into_iter().flatten();
    request["status"]["phase"] == "Pending" && findings.any(|finding| finding["reason"] == "WindowStopped")
}

/// The first drain of a roll times out in an open window. A request that has waited for it does not start.
async fn failed_roll(cluster: Arc<Cluster>) -> Result<()> {
    workload(&cluster, 20).await?;
    let settings = format!("breaker.max_failed_runs = 2\n{AUTO}");
    let mut maint = Maint::install_with(&cluster, &[("drain_timeout_seconds", 10)], &settings).await?;
    maint.start(REPLICAS[0], 1)?;
    maint.wait_leader(REPLICAS[0]).await?;
    let mark = cluster.audit_mark();
    maint.cli(1, &["reboot", NODE, "worker3", "--action", "pod", "--yes", "--as", "a case", "--detach"], 0).await?;
    let (first, second) = (run_of(&cluster, NODE).await?, run_of(&cluster, "worker3").await?);
    maint.wait_phase(&first, "Draining", RUN).await?;
    maint.create_run("waits-1", OTHER, "reboot", "pod", json!({ "trigger": "unattended" })).await?;
    maint.wait_phase(&first, "Failed", RUN).await?;
    maint.wait_run(&second, "the end of the roll", RUN, |run| run["status"]["outcome"] == "RollStopped").await?;
    maint.wait_run("waits-1", "the stop of the window", wait::CONTROLLERS, is_stopped).await?;
    wait::consistently(NEXT_POLL, || async {
        let request = maint.get_run("waits-1").await?;
        ensure!(is_stopped(&request), "{}", describe_run(&request));
        Ok(())
    })
    .await?;
    let log = cluster.audit_since(&mark)?;
    ensure!(reboots(&log) == 0 && cordon_changes(&log, OTHER) == (0, 0), "{:?}", log.writes());
    let breaker = maint.cli(1, &["breaker", "status"], 0).await?;
    ensure!(breaker.contains("DrainDeadline"), "the breaker did not count the run: {breaker}");
    Ok(())
}

/// A halt outlasts the start timeout of a roll. `status` promises no start, and no node changes.
async fn timed_out_roll(cluster: Arc<Cluster>) -> Result<()> {
    let mut maint = Maint::install_with(&cluster, &[], "").await?;
    maint.start(REPLICAS[0], 1)?;
    maint.wait_leader(REPLICAS[0]).await?;
    let mark = cluster.audit_mark();

    maint.cli(1, &["halt", "--for", "1h", "--reason", "a case"], 0).await?;
    maint.cli(1, &["reboot", NODE, "worker3", "--action", "pod", "--yes", "--wait", "20s", "--detach"], 0).await?;
    let status = maint.cli(1, &["status"], 0).await?;
    ensure!(status.matches("may time out").count() == 2, "{status}");

    for (node, outcome) in [(NODE, "StartTimeout"), ("worker3", "RollStopped")] {
        let name = run_of(&cluster, node).await?;
        maint.wait_run(&name, outcome, RUN, |run| run["status"]["outcome"] == outcome).await?;
    }
    let log = cluster.audit_since(&mark)?;
    ensure!(reboots(&log) == 0 && cordon_changes(&log, NODE) == (0, 0), "{:?}", log.writes());
    Ok(())
}
