//! Cases in which the leader dies or freezes during a run.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::run::{
    NODE, RUN, cordon_changes, ensure_cleaned_up, ensure_rebooted, ensure_released, evicted, pods_to_evict, reboots,
    workload,
};
use super::{Case, case};
use crate::harness::audit::{Entry, Log};
use crate::harness::maint::{Maint, REPLICAS, describe_run};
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
pub(super) const PHASES: [&str; 8] =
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
    let mut runs = maint.watch_runs().await?;
    maint.create_run("killed-1", NODE, "reboot", "pod", json!({})).await?;
    let mut killed = Vec::new();
    for phase in PHASES {
        let (leader, term) = maint.kill_leader_in(phase, &mut runs, RUN).await?;
        killed.push(format!("{phase} in term {term}"));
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

/// A leader that resumes after its Lease has expired does no harm, both while it evicts and just before the action.
async fn frozen_past_its_lease(cluster: Arc<Cluster>) -> Result<()> {
    workload(&cluster, 6).await?;
    let mut maint = Maint::up(&cluster, &LONG_TIMEOUTS, [1, 3]).await?;
    let (to_evict, mark) = (pods_to_evict(&cluster, NODE).await?, cluster.audit_mark());
    maint.create_run("frozen-1", NODE, "reboot", "pod", json!({})).await?;
    let mut takeovers = Vec::new();
    // The replica that was frozen first takes over from the second, so it has stood by.
    for phase in ["Draining", "Acting"] {
        takeovers.push((phase, cluster.audit_mark(), freeze_the_leader(&mut maint, phase).await?));
    }
    let maintenance = maint.wait_phase("frozen-1", "Succeeded", RUN).await?;
    flush_audit_log(&cluster).await?;
    for (phase, mark, old) in takeovers {
        ensure!(!maint.has_exited(&old), "{old} has exited");
        let late = late_writes(&cluster.audit_since(&mark)?, &old)?;
        println!("\nfigure late_writes_of_leader_frozen_in_{phase} {}", late.len());
        ensure!(late.len() <= 1, "{late:?}");
        for entry in &late {
            // An eviction is harmless because it names the uid of a pod that was to be evicted anyway (checked below).
            ensure!(entry.code >= 400 || entry.resource == "pods/eviction", "a stale write succeeded: {entry:?}");
        }
    }
    ensure!(maintenance["status"]["outcome"] == "Proven", "{}", describe_run(&maintenance));
    ensure_released(&cluster, NODE).await?;
    let log = cluster.audit_since(&mark)?;
    ensure!(evicted(&log, &to_evict)? == to_evict, "not all were evicted");
    let (cordons, pods) = (cordon_changes(&log, NODE), reboots(&log));
    ensure!(cordons == (1, 1) && pods == 1, "cordons and uncordons {cordons:?}, action pods {pods}");
    Ok(())
}

/// Freezes the leader in a phase until the other replica has written its term, then resumes it. Returns its name.
async fn freeze_the_leader(maint: &mut Maint, phase: &str) -> Result<String> {
    maint.wait_phase("frozen-1", phase, RUN).await?;
    let (old, old_term) = maint.leader().await?.context("no leader")?;
    maint.freeze(&old, true);
    let new = Maint::other(&old);
    let new_term = maint.wait_leader(new).await?;
    ensure!(new_term > old_term, "term {new_term} after {old_term}");
    let has_term = |maintenance: &Value| maintenance["status"]["term"].as_i64() == Some(new_term);
    maint.wait_run("frozen-1", "the new term", RUN, has_term).await?;
    maint.freeze(&old, false);
    Ok(old)
}

/// What a frozen leader wrote between the first write of the next term and its own next term.
fn late_writes(log: &Log, old: &str) -> Result<Vec<Entry>> {
    let of_new = log.by(&Maint::user(Maint::other(old))).0;
    let acquires = |entry: &&Entry| entry.resource == "leases" && entry.verb == "update" && entry.code == 200;
    let acquired = of_new.iter().find(acquires).context("no takeover")?.time.clone();
    let first = of_new.iter().find(|entry| entry.time >= acquired && entry.resource == "maintenances/status");
    let since = first.context("the new leader wrote nothing")?.time.clone();
    let reads = |entry: &Entry| matches!(entry.verb.as_str(), "get" | "list" | "watch");
    let late = log.by(&Maint::user(old)).0.into_iter().filter(|entry| entry.time >= since);
    Ok(late.take_while(|entry| !acquires(&entry)).filter(|entry| !reads(entry) && entry.resource != "leases").collect())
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
