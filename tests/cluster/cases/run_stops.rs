//! What `maint skip` and `maint halt` say of a run is what happens in the cluster.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use maint_core::jiff::Timestamp;
use serde_json::{Value, json};

use super::run::{NODE, RUN, ensure_cleaned_up};
use super::run_commands::{counts, slow_drain};
use super::{Case, case};
use crate::harness::Cluster;
use crate::harness::maint::{Maint, REPLICAS, describe_run};

pub fn cases() -> Vec<Case> {
    vec![
        case("run::skip_while_draining", skip_draining),
        case("run::skip_during_the_last_reads", |cluster| stop_during_last_reads(cluster, &["skip", NODE])),
        case("run::halt_during_the_last_reads", |cluster| stop_during_last_reads(cluster, &["halt"])),
    ]
}

const NAME: &str = "stopped-1";
/// The delay of each response to the leader. A step needs several in a row.
const DELAY: Duration = Duration::from_millis(700);

/// Installs maint with a window that is open.
async fn install(cluster: &Arc<Cluster>) -> Result<Maint> {
    let start = Timestamp::now().strftime("%H:00");
    let top =
        format!("windows = [{{ name = 'n', days = ['mon-sun'], start = '{start}', duration = '4h', zone = 'UTC' }}]\n");
    Maint::install_with(cluster, &[], &top).await
}

async fn start_run(maint: &mut Maint) -> Result<()> {
    maint.start(REPLICAS[0], 1)?;
    maint.wait_leader(REPLICAS[0]).await?;
    maint.create_run(NAME, NODE, "reboot", "pod", json!({})).await?;
    maint.wait_phase(NAME, "Draining", RUN).await.map(drop)
}

/// Checks for one cordon, one uncordon and no action pod.
async fn ensure_rolled_back(cluster: &Cluster, maint: &Maint, mark: &str) -> Result<()> {
    let run = maint.wait_phase(NAME, "Cancelled", RUN).await?;
    ensure_cleaned_up(cluster, maint, NAME).await?;
    let found = counts(&cluster.audit_since(mark)?);
    ensure!(found == (1, 1, 0), "{found:?}: {}", describe_run(&run));
    Ok(())
}

async fn skip_draining(cluster: Arc<Cluster>) -> Result<()> {
    slow_drain(&cluster).await?;
    let (mut maint, mark) = (install(&cluster).await?, cluster.audit_mark());
    start_run(&mut maint).await?;
    let said = maint.cli(1, &["skip", NODE], 0).await?;
    ensure!(said.contains("without its action"), "{said}");
    ensure_rolled_back(&cluster, &maint, &mark).await?;
    maint.cli(1, &["release", NODE], 0).await.map(drop)
}

/// The command arrives while the leader waits for the reads on which it decides to create the action pod.
async fn stop_during_last_reads(cluster: Arc<Cluster>, command: &[&str]) -> Result<()> {
    slow_drain(&cluster).await?;
    let (mut maint, mark) = (install(&cluster).await?, cluster.audit_mark());
    let link = maint.slow_link(REPLICAS[0]).await?;
    start_run(&mut maint).await?;
    link.set_delay(DELAY);
    maint.wait_run(NAME, "the intent", RUN, |run: &Value| run["status"]["intent"].is_object()).await?;
    // The leader gets the response to that write and reads the run. Its lists follow.
    tokio::time::sleep(2 * DELAY).await;
    maint.cli(2, command, 0).await?;
    link.set_delay(Duration::ZERO);
    if command == ["halt"] {
        maint.wait_run(NAME, "the pause", RUN, |run: &Value| run["status"]["haltedSince"].is_string()).await?;
        maint.cli(2, &["cancel", NODE], 0).await?;
    }
    ensure_rolled_back(&cluster, &maint, &mark).await?;
    maint.cli(1, &["unhalt"], 0).await?;
    maint.cli(1, &["release", NODE], 0).await.map(drop)
}
