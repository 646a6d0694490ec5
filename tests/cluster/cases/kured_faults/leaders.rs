//! Cases in which the leader dies during a kured run.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};

use super::super::kured_partner::{acquired, lock_of};
use super::super::run::{RUN, cordon_changes};
use super::super::run_leaders::PHASES;
use super::{NODE, start_with_request};
use crate::harness::Cluster;
use crate::harness::maint::describe_run;
use crate::harness::service::Route;
use crate::harness::wait;

/// The leader is killed in each phase of one run, and no step is repeated.
pub async fn killed_in_every_phase(cluster: Arc<Cluster>) -> Result<()> {
    let (mut partners, name) = start_blocked(&cluster).await?;
    let mut runs = partners.maint.watch_runs().await?;
    let mut killed = Vec::new();
    for phase in PHASES {
        let (leader, term) = partners.maint.kill_leader_in(phase, &mut runs, RUN).await?;
        partners.maint.free_lease().await?;
        partners.start_replica(&leader)?;
        killed.push(format!("{phase} in term {term}"));
        if phase == "Pending" {
            partners.write_lock(None).await?;
        }
    }
    partners.wait_end(&name, "Succeeded", "Proven").await?;
    partners.ensure_once(NODE).with_context(|| format!("{killed:?}"))?;
    partners.ensure_safe(&[NODE]).await
}

/// Starts a request that stays pending because a user holds the lock. A node's kured would release its own at its start.
async fn start_blocked(cluster: &Arc<Cluster>) -> Result<(super::Partners, String)> {
    super::workload(cluster, 2).await?;
    let mut partners = super::installed(cluster, &[]).await?;
    partners.write_lock(Some(&lock_of("manual"))).await?;
    let name = super::start_partners(&mut partners, Route::Forward).await?;
    Ok((partners, name))
}

/// The leader changes between the go and the lock. The new leader takes over the run.
pub async fn changes(cluster: Arc<Cluster>) -> Result<()> {
    let (mut partners, name) = start_with_request(&cluster, Route::WithholdGo).await?;
    partners.wait_withheld(NODE, &name).await?;
    let old = partners.restart_leader().await?;
    let newer = |maintenance: &serde_json::Value| maintenance["status"]["term"].as_i64().is_some_and(|term| term > old);
    partners.maint.wait_run(&name, "a newer term", RUN, newer).await?;
    ensure!(acquired(&partners.log()?, NODE).is_empty(), "it has the lock already");
    partners.service.set(NODE, Route::Forward)?;
    partners.wait_end(&name, "Succeeded", "Proven").await?;
    partners.ensure_once(NODE)?;
    partners.ensure_safe(&[NODE]).await
}

/// The run is cancelled while a go is in flight and the lock is unreadable, so maint cannot take it. The node stays
/// cordoned, across a leader change, until kured shows that it has consumed the go.
pub async fn killed_while_backing_out(cluster: Arc<Cluster>) -> Result<()> {
    let (mut partners, name) = start_with_request(&cluster, Route::WithholdGo).await?;
    partners.wait_withheld(NODE, &name).await?;
    partners.write_lock(Some("{not a lock")).await?;
    // The command waits until it is known that kured cannot act.
    let (command, hub) = (partners.maint.command(1, &["cancel", &name, "--as", "a case"])?, Arc::clone(&cluster));
    let cancel = tokio::spawn(async move { hub.run_in_hub(command, RUN).await });
    partners.maint.wait_phase(&name, "BackingOut", RUN).await?;
    let old = partners.restart_leader().await?;
    let newer = |maintenance: &serde_json::Value| maintenance["status"]["term"].as_i64().is_some_and(|term| term > old);
    let maintenance = partners.maint.wait_run(&name, "a newer term", RUN, newer).await?;
    ensure!(maintenance["status"]["phase"] == "BackingOut", "{}", describe_run(&maintenance));
    ensure!(partners.log()?.uncordons(NODE).is_empty(), "uncordoned while a go was in flight");
    ensure!(!cancel.is_finished(), "`maint cancel` returned while a go was in flight");
    // The go arrives, but kured cannot take the corrupt lock. Its next query is denied.
    let responses = partners.response_count(NODE);
    partners.service.set(NODE, Route::Forward)?;
    wait::until(RUN, "another query", || async { Ok((partners.response_count(NODE) > responses).then_some(())) })
        .await?;
    partners.write_lock(None).await?;
    partners.wait_end(&name, "Cancelled", "Cancelled").await?;
    let cancelled = cancel.await??;
    ensure!(cancelled.status.success(), "{cancelled:?}");
    let log = partners.log()?;
    ensure!(acquired(&log, NODE).is_empty(), "kured took its lock");
    ensure!(cordon_changes(&log, NODE) == (1, 1), "{:?}", cordon_changes(&log, NODE));
    partners.ensure_safe(&[]).await
}
