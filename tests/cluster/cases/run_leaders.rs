//! Cases in which the leader dies or freezes during a run.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};

use super::run::{
    NODE, RUN, cordon_changes, ensure_cleaned_up, ensure_rebooted, ensure_released, evicted, pods_to_evict, reboots,
    workload,
};
use super::{Case, case};
use crate::harness::audit::Entry;
use crate::harness::client::WatchEvents;
use crate::harness::maint::{MAINTENANCES, Maint, REPLICAS, describe_run};
use crate::harness::net::NODES;
use crate::harness::wait::Limit;
use crate::harness::{Cluster, wait};

pub fn cases() -> Vec<Case> {
    vec![
        Case { limit: Limit::seconds("case", 420), ..case("run::leader_killed_in_every_phase", killed_in_every_phase) },
        case("run::leader_frozen_past_its_lease", frozen_past_its_lease),
    ]
}

/// All non-terminal phases.
const PHASES: [&str; 8] =
    ["Pending", "Cordoning", "Draining", "Acting", "Returning", "Verifying", "Uncordoning", "Settling"];
/// Deadlines keep running while there is no leader.
const LONG_TIMEOUTS: [(&str, u64); 4] = [
    ("drain_timeout_seconds", 240),
    ("handover_timeout_seconds", 240),
    ("return_timeout_seconds", 240),
    ("verify_timeout_seconds", 240),
];

/// The leader is killed once in each phase. The next leader continues, and no step is repeated.
async fn killed_in_every_phase(cluster: Arc<Cluster>) -> Result<()> {
    workload(&cluster, 2).await?;
    let mut maint = Maint::up(&cluster, &LONG_TIMEOUTS, [1, 3]).await?;
    let (before, to_evict) = (cluster.boot_id(NODE)?, pods_to_evict(&cluster, NODE).await?);
    let (mark, start) = (cluster.audit_mark(), Instant::now());
    // Some phases are shorter than the interval of a poll.
    let mut events = cluster.client(1).await?.watch(&format!("{MAINTENANCES}?watch=true")).await?;
    maint.create_run("killed-1", NODE, "reboot", "pod", json!({})).await?;
    let mut killed = Vec::new();
    for phase in PHASES {
        let maintenance =
            tokio::time::timeout(RUN.duration, next_in_phase(&mut events, phase)).await.context(phase)??;
        for replica in REPLICAS {
            maint.freeze(replica, true);
        }
        let (leader, term) = maint.leader().await?.context("no leader")?;
        maint.kill(&leader);
        maint.freeze(Maint::other(&leader), false);
        let now = maint.get_run("killed-1").await?;
        ensure!(now["status"]["phase"] == phase, "killed too late for {phase}: {}", describe_run(&now));
        killed.push(format!(
            "{phase} (term {term}, {} entries)",
            maintenance["status"]["timeline"].as_array().map_or(0, Vec::len)
        ));
        maint.start(&leader, if leader == REPLICAS[0] { 1 } else { 3 })?;
    }
    let maintenance = maint.wait_phase("killed-1", "Succeeded", RUN).await?;
    println!("\nfigure run_with_8_kills {:.1} s", start.elapsed().as_secs_f64());
    ensure_rebooted(&maintenance, &before, &cluster.boot_id(NODE)?, to_evict.len())?;
    ensure_released(&cluster, NODE).await?;
    ensure_cleaned_up(&cluster, &maint, "killed-1").await?;
    let log = cluster.audit_since(&mark)?;
    ensure!(cordon_changes(&log, NODE) == (1, 1), "cordons and uncordons: {:?} {killed:?}", cordon_changes(&log, NODE));
    ensure!(reboots(&log) == 1, "{} action pods, killed in {killed:?}", reboots(&log));
    ensure!(evicted(&log, &to_evict)? == to_evict, "not all were evicted");
    // A new leader may resend a notification, with the same ID.
    maint.wait_notified("killed-1", &["started", "finished"]).await
}

async fn next_in_phase(events: &mut WatchEvents, phase: &str) -> Result<Value> {
    while let Some(mut event) = events.next().await? {
        if event["object"]["status"]["phase"] == phase {
            return Ok(event["object"].take());
        }
    }
    bail!("the watch ended before phase {phase}")
}

/// A leader that resumes after its Lease has expired does no harm, both while it evicts and just before the action.
async fn frozen_past_its_lease(cluster: Arc<Cluster>) -> Result<()> {
    workload(&cluster, 6).await?;
    let mut maint = Maint::up(&cluster, &LONG_TIMEOUTS, [1, 3]).await?;
    let (to_evict, mark) = (pods_to_evict(&cluster, NODE).await?, cluster.audit_mark());
    maint.create_run("frozen-1", NODE, "reboot", "pod", json!({})).await?;
    for phase in ["Draining", "Acting"] {
        let late = freeze_the_leader(&cluster, &mut maint, phase).await?;
        println!("\nfigure late_writes_of_leader_frozen_in_{phase} {}", late.len());
        ensure!(late.len() <= 1, "{late:?}");
        for entry in &late {
            // An eviction is harmless because it names the uid of a pod that was to be evicted anyway (checked below).
            ensure!(entry.code >= 400 || entry.resource == "pods/eviction", "a stale write succeeded: {entry:?}");
        }
    }
    let maintenance = maint.wait_phase("frozen-1", "Succeeded", RUN).await?;
    ensure!(maintenance["status"]["outcome"] == "Proven", "{}", describe_run(&maintenance));
    ensure_released(&cluster, NODE).await?;
    let log = cluster.audit_since(&mark)?;
    ensure!(evicted(&log, &to_evict)? == to_evict, "not all were evicted");
    let (cordons, pods) = (cordon_changes(&log, NODE), reboots(&log));
    ensure!(cordons == (1, 1) && pods == 1, "cordons and uncordons {cordons:?}, action pods {pods}");
    Ok(())
}

/// Freezes the leader in a phase until the other replica has written its term, then resumes it and waits until it
/// stands by. Returns the writes it sent after the first write of the new term.
async fn freeze_the_leader(cluster: &Cluster, maint: &mut Maint, phase: &str) -> Result<Vec<Entry>> {
    maint.wait_phase("frozen-1", phase, RUN).await?;
    let mark = cluster.audit_mark();
    let (old, old_term) = maint.leader().await?.context("no leader")?;
    maint.freeze(&old, true);
    let new = Maint::other(&old);
    let new_term = maint.wait_leader(new).await?;
    ensure!(new_term > old_term, "term {new_term} after {old_term}");
    let has_term = |maintenance: &Value| maintenance["status"]["term"].as_i64() == Some(new_term);
    maint.wait_run("frozen-1", "the new term", RUN, has_term).await?;
    maint.freeze(&old, false);
    // A standby polls the Lease. A leader reads it only once, after a write that has failed.
    let thawed = cluster.audit_mark();
    wait::until(wait::CONTROLLERS, "the old leader to stand by", || async {
        let requests = cluster.audit_since(&thawed)?.by(&Maint::user(&old)).0;
        let polls = requests.iter().filter(|entry| entry.resource == "leases" && entry.verb == "get");
        Ok((polls.count() >= 2).then_some(()))
    })
    .await?;
    ensure!(!maint.has_exited(&old), "the old leader has exited");
    flush_audit_log(cluster).await?;
    let log = cluster.audit_since(&mark)?;
    let first = log.by(&Maint::user(new)).0.into_iter().find(|entry| entry.resource == "maintenances/status");
    let since = first.context("the new leader wrote nothing")?.time;
    let reads = |entry: &Entry| matches!(entry.verb.as_str(), "get" | "list" | "watch");
    let late = log.by(&Maint::user(&old)).0.into_iter();
    Ok(late.filter(|entry| entry.time >= since && !reads(entry) && entry.resource != "leases").collect())
}

/// Waits until the audit log contains all earlier requests. A server logs requests as they complete, so this sends each
/// server a marker and waits for it.
async fn flush_audit_log(cluster: &Cluster) -> Result<()> {
    let mark = cluster.audit_mark();
    for i in 1..=NODES {
        cluster.admin(i, "case-marker").await?.get("/version").await?;
    }
    wait::until(wait::SHORT, "the marks of all API servers in the audit log", || async {
        let log = cluster.audit_since(&mark)?.by("case-marker");
        let servers: BTreeSet<usize> = log.0.iter().map(|entry| entry.server).collect();
        Ok((servers.len() == NODES).then_some(()))
    })
    .await
}
