//! Runs a drain with kubectl or with maint, from the command line as a user would.

use std::fs;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};

use super::cpu::CpuUsage;
use super::limit::Timeline;
use super::watch::{self, Observer};
use super::workload::Workload;
use crate::harness::Cluster;
use crate::harness::audit::{Entry, Log};
use crate::harness::maint::{Maint, REPLICAS};
use crate::harness::wait::Limit;

/// kubectl takes 100 s for 250 pods that terminate in 30 s, and longer with budgets.
const DRAIN: Limit = Limit::seconds("drain", 1500);
/// How long the watch may take to deliver the last deletions after a drain.
const WATCH_CATCH_UP: Limit = Limit::seconds("seen-by-the-watch", 10);
/// Run settings: the same drain timeout as for kubectl, and a short settle time.
const RUN: [(&str, u64); 2] = [("drain_timeout_seconds", 1500), ("settle_for_seconds", 1)];
/// Seconds by which the benchmark's watch may lag behind the draining client's.
const WATCH_DELAY: f64 = 0.25;
/// A scope that drains without a reboot.
const SCOPE: &str = "node-work";

/// Turns the last-replica guard off for the pods of cells without it.
const UNGUARDED: &str = "[[drain.rules]]\nname = \"unguarded\"\npods = \"guarded=false\"\nkeep_last_replica = false\n";

/// The client that drains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Kubectl,
    Maint,
}

/// The result of one drain. Times are seconds since the epoch.
pub struct Drained {
    /// The program was started.
    pub started: f64,
    /// The first eviction arrived at an API server.
    pub first: f64,
    /// The watch saw the last pod go.
    pub gone: f64,
    /// kubectl exited, or maint handed the drained node over to the command.
    pub free: f64,
    /// The program exited. With maint, the node is verified and schedulable by then.
    pub ended: f64,
    pub timeline: Timeline,
    /// CPU time of all programs, from the start until the program had exited and the last pod was gone.
    pub cpu: CpuUsage,
    /// The side's API requests from its start until the node was free.
    pub log: Log,
}

impl Drained {
    /// From the first eviction to the last pod gone.
    pub fn drain(&self) -> f64 {
        self.gone - self.first
    }

    /// Requests from the start until the node was free, excluding periodic Lease renewals.
    pub fn requests(&self) -> f64 {
        self.count(f64::NEG_INFINITY, f64::INFINITY)
    }

    /// Requests from the first eviction until the last pod was gone.
    pub fn requests_while_draining(&self) -> f64 {
        self.count(self.first, self.gone)
    }

    /// Whether a request was sent between the first eviction and the last pod gone.
    pub fn is_during_drain(&self, entry: &Entry) -> bool {
        is_within(entry, self.first, self.gone)
    }

    fn count(&self, from: f64, until: f64) -> f64 {
        let within = |entry: &&Entry| is_within(entry, from, until);
        let count = self.log.0.iter().filter(within).filter(|entry| entry.resource != "leases").count();
        u32::try_from(count).unwrap_or(u32::MAX).into()
    }
}

fn is_within(entry: &Entry, from: f64, until: f64) -> bool {
    watch::at(&entry.time).is_ok_and(|at| at >= from && at <= until)
}

/// Starts the service with two replicas. Both sides use API server 1.
pub async fn service(cluster: &Arc<Cluster>) -> Result<Maint> {
    start_service(cluster, false).await
}

/// Like [`service`], optionally with a receiver that is down. Its retries add writes to later measurements.
pub async fn start_service(cluster: &Arc<Cluster>, dead_receiver: bool) -> Result<Maint> {
    let scope = format!("[scopes.{SCOPE}]\nstrategy = \"drain\"\nreboots = false\n{UNGUARDED}");
    let mut maint = Maint::install_with(cluster, &RUN, &scope).await?;
    if !dead_receiver {
        maint.drop_dead_receiver(&scope)?;
    }
    maint.start(REPLICAS[0], 1)?;
    maint.wait_leader(REPLICAS[0]).await?;
    maint.start(REPLICAS[1], 3)?;
    Ok(maint)
}

/// Places the workload's pods on the node again and drains it.
pub async fn drain(cluster: &Cluster, maint: &Maint, workload: &Workload, side: Side) -> Result<Drained> {
    workload.place().await?;
    let observer = Observer::start(&cluster.client(3).await?, workload).await?;
    let (mark, before, started) = (cluster.audit_mark(), CpuUsage::now()?, watch::now());
    let free = match side {
        Side::Kubectl => by_kubectl(cluster, workload).await?,
        Side::Maint => by_maint(cluster, maint, workload).await?,
    };
    let ended = watch::now();
    observer.wait_drained(WATCH_CATCH_UP).await?;
    let spent = CpuUsage::now()?.since(&before);
    observer.wait_replaced(workload.cell.pods).await?;
    if side == Side::Kubectl {
        workload.uncordon().await?;
    }
    let theirs = |entry: &Entry| entry.user_agent.starts_with("kubectl") == (side == Side::Kubectl);
    let until_free = |entry: &Entry| watch::at(&entry.time).is_ok_and(|at| at <= free);
    let log = cluster.audit_since(&mark)?.0;
    let log = Log(log.into_iter().filter(|entry| counts(entry) && theirs(entry) && until_free(entry)).collect());
    let timeline = observer.timeline();
    let first = log.evictions().first().map(|entry| watch::at(&entry.time)).context("no eviction was sent")??;
    let gone = timeline.pods.iter().filter(|pod| pod.on_target).filter_map(|pod| pod.gone).reduce(f64::max);
    let drained = Drained {
        started,
        first,
        gone: gone.context("no pod was on the node")?,
        free,
        ended,
        timeline,
        cpu: spent,
        log,
    };
    check(workload, &drained)?;
    if side == Side::Maint && workload.cell.guarded {
        let pods = || drained.timeline.pods.iter();
        let last = pods().filter(|pod| pod.on_target).filter_map(|pod| pod.ending).reduce(f64::max);
        let ready = pods().filter(|pod| !pod.on_target).filter_map(|pod| pod.ready).reduce(f64::min);
        ensure!(ready.is_some() && ready <= last, "the last pod was evicted before a replacement was Ready");
    }
    Ok(drained)
}

/// Counts a watch when it starts (it is logged twice), and any other request when it completes.
fn counts(entry: &Entry) -> bool {
    (entry.verb == "watch") == (entry.stage == "ResponseStarted")
}

/// Checks that each pod was evicted once and that none was deleted directly.
fn check(workload: &Workload, drained: &Drained) -> Result<()> {
    let evicted = drained.log.evictions().iter().filter(|entry| entry.code == 201).count();
    ensure!(evicted == workload.cell.pods, "{evicted} evictions of {} pods", workload.cell.pods);
    ensure!(drained.log.deletes("pods").is_empty(), "deleted: {:?}", drained.log.deletes("pods"));
    let early = drained.gone - drained.free;
    ensure!(early < WATCH_DELAY, "the node was reported as drained {early:.2} s before its last pod was gone");
    Ok(())
}

async fn by_kubectl(cluster: &Cluster, workload: &Workload) -> Result<f64> {
    let mut command = Command::new(cluster.kubectl());
    // kubectl keeps its discovery cache in the home directory.
    command.env("HOME", cluster.folder()).arg("--kubeconfig").arg(cluster.kubeconfig_path());
    command.args(["--context", "server-1", "drain", &workload.node]);
    command.args(["--ignore-daemonsets", "--delete-emptydir-data", "--force"]);
    run(cluster, command).await?;
    Ok(watch::now())
}

/// The command that maint runs records the time of the hand-over.
async fn by_maint(cluster: &Cluster, maint: &Maint, workload: &Workload) -> Result<f64> {
    let stamp = cluster.folder().join("node-is-free");
    let script = format!("date +%s.%N > {}", stamp.display());
    let args =
        ["run", &workload.node, "--scope", SCOPE, "--yes", "--as", "the bench", "--", "sh", "-c", script.as_str()];
    run(cluster, maint.command(1, &args)?).await?;
    let text = fs::read_to_string(&stamp).with_context(|| format!("cannot read {}", stamp.display()))?;
    fs::remove_file(&stamp)?;
    text.trim().parse().with_context(|| format!("invalid time: {text}"))
}

async fn run(cluster: &Cluster, command: Command) -> Result<()> {
    let what = format!("{command:?}");
    let output = cluster.run_in_hub(command, DRAIN).await?;
    let text = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text).into_owned()).join("");
    ensure!(output.status.success(), "{what} ended with {}: {text}", output.status);
    Ok(())
}
