//! Runs maint and kured together on the real control plane and checks the safety invariants. The checks use the audit
//! log, the nodes' boot IDs and the responses that kured received, never maint's own reports.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context as _, Result, anyhow, ensure};
use serde_json::{Value, json};

use super::run::{RUN, cordon_changes, ensure_released};
use crate::harness::audit::{Entry, Log};
use crate::harness::kured::{self, DAEMONSET, Kureds, LOCK};
use crate::harness::maint::{ADDRESSES, MAINTENANCES, Maint, REPLICAS, describe_run};
use crate::harness::service::{KuredResponse, Service};
use crate::harness::wait::{self, Limit};
use crate::harness::{Cluster, now};

/// All nodes.
pub const NODES: [&str; 3] = ["worker1", "worker2", "worker3"];
/// Covers kured's startup phase, first tick and query.
pub const QUERIED: Limit = Limit::seconds("kured-asked", 60);
const KUBECTL: Limit = Limit::seconds("kubectl", 60);
/// Shorter intervals than those in `deploy/kured`.
const SHORT_INTERVALS: [(&str, &str); 2] =
    [("--period=10s", "--period=3s"), ("--drain-timeout=15m", "--drain-timeout=12s")];
/// Shortens the fake kured's startup phase.
const TIME_FACTOR: &str = "--time-factor=0.03";
/// How long a node stays down.
const DOWN_SECONDS: u64 = 5;

/// Settings that allow unattended runs at any time.
pub const AUTO: &str = "mode = \"auto\"\nexpected_duration_seconds = 60\nmax_nodes_per_window = 100\n\
    [[windows]]\nname = \"always\"\ndays = [\"mon\", \"tue\", \"wed\", \"thu\", \"fri\", \"sat\", \"sun\"]\n\
    start = \"00:00\"\nduration = \"24h\"\nzone = \"UTC\"\n";

/// Applies `deploy/kured` with shorter intervals and these flag changes. Fails on any warning.
pub async fn apply_kured(cluster: &Cluster, changes: &[(&str, &str)]) -> Result<()> {
    let folder = cluster.folder().join("kured-overlay");
    fs::create_dir_all(&folder)?;
    let raw = maint_sim::fakes::kured::objects::daemonset(
        maint_sim::fakes::kured::objects::Form::Manifest,
        kured::NAMESPACE,
        "1.23.0",
        &[],
    );
    fs::write(folder.join("kured-ds.yaml"), raw.to_string())?;
    let component =
        format!("{}{}", up_from(&folder.canonicalize()?), concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/kured"));
    let overlay = json!({ "apiVersion": "kustomize.config.k8s.io/v1beta1", "kind": "Kustomization",
        "resources": ["kured-ds.yaml"], "components": [component] });
    fs::write(folder.join("kustomization.yaml"), overlay.to_string())?;
    let mut text = kubectl(cluster, &["kustomize", &folder.display().to_string()]).await?;
    for (from, to) in SHORT_INTERVALS.iter().chain(changes) {
        ensure!(text.matches(from).count() == 1, "{from} occurs {} times in {text}", text.matches(from).count());
        text = text.replace(from, to);
    }
    let file = folder.join("applied.yaml");
    fs::write(&file, text)?;
    kubectl(cluster, &["apply", "--server-side", "-f", &file.display().to_string()]).await.map(drop)
}

/// The relative path from a directory to the root, for tools that reject absolute paths.
fn up_from(folder: &Path) -> String {
    let depth = folder.components().count() - 1;
    vec![".."; depth].join("/")
}

/// Runs kubectl and returns its stdout. Fails if it writes to stderr.
async fn kubectl(cluster: &Cluster, args: &[&str]) -> Result<String> {
    let mut command = Command::new(cluster.kubectl());
    command.env("KUBECONFIG", cluster.kubeconfig_path()).env("HOME", cluster.folder()).args(args);
    let output = cluster.run_in_hub(command, KUBECTL).await?;
    let received = String::from_utf8_lossy(&output.stderr).into_owned();
    ensure!(output.status.success() && received.is_empty(), "{args:?}: {} {received}", output.status);
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// maint, kured, and the Service between them.
pub struct Partners {
    pub cluster: Arc<Cluster>,
    pub maint: Maint,
    pub kureds: Kureds,
    pub service: Service,
    /// The baseline for all checks: boot IDs and audit log position.
    boots: BTreeMap<String, String>,
    mark: String,
}

impl Partners {
    /// Installs kured next to `maint`. Starts nothing.
    pub async fn install(cluster: &Arc<Cluster>, maint: Maint, changes: &[(&str, &str)]) -> Result<Self> {
        Self::install_with(cluster, maint, changes, &[]).await
    }

    /// Like `install`, with `hidden` flags that the processes use but their pods do not show.
    pub async fn install_with(
        cluster: &Arc<Cluster>,
        maint: Maint,
        changes: &[(&str, &str)],
        hidden: &[&str],
    ) -> Result<Self> {
        apply_kured(cluster, changes).await?;
        let url = format!("--prometheus-url={}", Service::url());
        let flags = [&[TIME_FACTOR, url.as_str()], hidden].concat();
        let kureds = Kureds::from_daemonset(cluster, &flags, DOWN_SECONDS).await?;
        let service = Service::start(cluster, &ADDRESSES).await?;
        kureds.wait_pods(&cluster.any_client().await?).await?;
        let mut partners =
            Self { cluster: cluster.clone(), maint, kureds, service, boots: BTreeMap::new(), mark: String::new() };
        partners.reset_baseline()?;
        Ok(partners)
    }

    /// Starts both replicas. The first becomes the leader.
    pub async fn start_maint(&mut self) -> Result<()> {
        self.maint.start(REPLICAS[0], 1)?;
        self.maint.wait_leader(REPLICAS[0]).await?;
        self.maint.start(REPLICAS[1], 3)
    }

    /// Resets the baseline for all checks.
    pub fn reset_baseline(&mut self) -> Result<()> {
        self.mark = self.cluster.audit_mark();
        for node in NODES {
            self.boots.insert(node.to_string(), self.cluster.boot_id(node)?);
        }
        Ok(())
    }

    /// All API requests since the baseline.
    pub fn log(&self) -> Result<Log> {
        self.cluster.audit_since(&self.mark)
    }

    /// The nodes that booted since the baseline.
    pub fn booted(&self) -> Result<BTreeSet<String>> {
        let mut booted = BTreeSet::new();
        for (node, before) in &self.boots {
            if self.cluster.boot_id(node)? != *before {
                booted.insert(node.clone());
            }
        }
        Ok(booted)
    }

    /// Waits until a node's kured has logged `text` at least `times` times.
    pub async fn wait_logged(&self, node: &str, text: &str, times: usize) -> Result<()> {
        wait::until(QUERIED, format!("`{text}` {times} times in the log of kured on {node}"), || async {
            let log = self.kureds.log(node)?;
            let last: Vec<&str> = log.lines().rev().take(3).collect();
            ensure!(log.matches(text).count() >= times, "{last:#?}");
            Ok(Some(()))
        })
        .await
    }

    /// Waits until the node has an unfinished Maintenance and returns its name.
    pub async fn wait_request(&self, node: &str) -> Result<String> {
        wait::until(QUERIED, format!("a Maintenance for {node}"), || async {
            let maintenances = self.cluster.any_client().await?.list(MAINTENANCES).await?;
            let over = |run: &&Value| is_finished(run);
            let mine = maintenances
                .iter()
                .filter(|run| run["spec"]["nodeName"] == node)
                .find(|maintenance| !over(maintenance));
            Ok(mine.and_then(|run| run["metadata"]["name"].as_str()).map(String::from))
        })
        .await
    }

    /// Waits until the run ends with this phase and outcome.
    pub async fn wait_end(&self, name: &str, phase: &str, outcome: &str) -> Result<Value> {
        let maintenance = self.maint.wait_phase(name, phase, RUN).await?;
        ensure!(maintenance["status"]["outcome"] == outcome, "expected {outcome}: {}", describe_run(&maintenance));
        Ok(maintenance)
    }

    /// Waits until the Service is withholding a go from the node.
    pub async fn wait_withheld(&self, node: &str, maintenance: &str) -> Result<()> {
        wait::until(RUN, format!("a withheld go for {node}"), || async {
            ensure!(self.service.withheld(node)? == 1, "{}", describe_run(&self.maint.get_run(maintenance).await?));
            Ok(Some(()))
        })
        .await
    }

    /// Waits until kured has taken its lock for the node `times` times.
    pub async fn wait_locks(&self, node: &str, maintenance: &str, times: usize) -> Result<()> {
        wait::until(RUN, format!("lock {times} of {node}"), || async {
            let count = acquired(&self.log()?, node).len();
            ensure!(count >= times, "{count}: {}", describe_run(&self.maint.get_run(maintenance).await?));
            Ok(Some(()))
        })
        .await
    }

    /// Checks for exactly one kured lock, one cordon and one uncordon.
    pub fn ensure_once(&self, node: &str) -> Result<()> {
        let log = self.log()?;
        let (locks, cordons) = (acquired(&log, node).len(), cordon_changes(&log, node));
        ensure!(locks == 1 && cordons == (1, 1), "{node}: {locks} locks, cordons on and off {cordons:?}");
        Ok(())
    }

    /// The number of responses that a node's kured has received.
    pub fn response_count(&self, node: &str) -> usize {
        self.service.responses().iter().filter(|received| received.node == node).count()
    }

    /// Kills and restarts the leader, freeing its Lease. Returns the old term.
    pub async fn restart_leader(&mut self) -> Result<i64> {
        let (leader, term) = self.maint.kill_leader().await?;
        self.start_replica(&leader)?;
        Ok(term)
    }

    /// Starts a replica again, on its own API server.
    pub fn start_replica(&mut self, name: &str) -> Result<()> {
        self.maint.start(name, if name == REPLICAS[0] { 1 } else { 3 })
    }

    /// The current value of kured's lock.
    pub async fn lock_text(&self) -> Result<Option<String>> {
        let daemonset = self.cluster.any_client().await?.get(DAEMONSET).await?;
        Ok(daemonset["metadata"]["annotations"][LOCK].as_str().map(String::from))
    }

    /// Overwrites kured's lock as an unrelated client.
    pub async fn write_lock(&self, text: Option<&str>) -> Result<()> {
        let body = json!({ "metadata": { "annotations": { LOCK: text } } });
        self.cluster.any_client().await?.merge(&format!("{DAEMONSET}?fieldManager=somebody"), &body).await.map(drop)
    }

    /// Checks that no cordon or lock is left, that at most one node was cordoned at a time, and that exactly these
    /// nodes booted, each after a go.
    pub async fn ensure_safe(&self, booted: &[&str]) -> Result<()> {
        let expected: BTreeSet<String> = booted.iter().map(ToString::to_string).collect();
        ensure!(self.booted()? == expected, "booted {:?}, expected {expected:?}", self.booted()?);
        wait::until(wait::CONTROLLERS, "a free lock and no cordon", || async {
            let lock = self.lock_text().await?;
            let free = lock.as_deref().is_none_or(|text| text.contains("\"locks\":[]"));
            ensure!(free, "the lock is {lock:?}");
            for node in self.cluster.nodes().await? {
                ensure!(node["spec"]["unschedulable"].is_null(), "cordoned: {}", node["metadata"]["name"]);
            }
            Ok(Some(()))
        })
        .await?;
        for node in &expected {
            ensure_released(&self.cluster, node).await?;
        }
        let log = self.log()?;
        one_at_a_time(&log)?;
        locks_after_go(&log, &self.service.responses(), &expected)
    }
}

/// Whether a run has ended.
pub fn is_finished(maintenance: &Value) -> bool {
    matches!(maintenance["status"]["phase"].as_str(), Some("Succeeded" | "Failed" | "Cancelled"))
}

/// Checks that no two nodes were cordoned at the same time.
pub fn one_at_a_time(log: &Log) -> Result<()> {
    let mut cordoned = BTreeSet::new();
    for entry in &log.0 {
        if entry.code != 200 || entry.stage != "ResponseComplete" || entry.resource != "nodes" {
            continue;
        }
        match entry.sets_unschedulable() {
            Some(true) => drop(cordoned.insert(entry.name.clone())),
            Some(false) => drop(cordoned.remove(&entry.name)),
            None => {}
        }
        ensure!(cordoned.len() <= 1, "cordoned at the same time: {cordoned:?} at {}", entry.time);
    }
    Ok(())
}

/// The requests with which kured took its lock for a node.
pub fn acquired<'a>(log: &'a Log, node: &str) -> Vec<&'a Entry> {
    let names = |entry: &Entry| {
        let text = entry.request["metadata"]["annotations"][LOCK].as_str().unwrap_or_default();
        text.contains(&format!("\"nodeID\":\"{node}\""))
    };
    let kureds = log.0.iter().filter(|entry| entry.user == kured::USER && entry.resource == "daemonsets");
    kureds.filter(|entry| entry.verb == "update" && entry.code == 200 && names(entry)).collect()
}

/// Checks that each lock followed a go, that each such go followed a persisted grant, and that each booted node held
/// the lock.
fn locks_after_go(log: &Log, received: &[KuredResponse], booted: &BTreeSet<String>) -> Result<()> {
    for node in NODES {
        let locks = acquired(log, node);
        ensure!(!booted.contains(node) || !locks.is_empty(), "{node} booted without kured's lock");
        for lock in locks {
            let last = received.iter().rfind(|query| query.node == node && query.at < lock.time);
            let last = last.with_context(|| format!("{node} took the lock without any response"))?;
            ensure!(last.is_go(), "{node} took the lock at {} after {last:?}", lock.time);
            let granted = |entry: &&Entry| {
                entry.resource == "maintenances/status"
                    && entry.code == 200
                    && entry.time < last.at
                    && entry.request["spec"]["nodeName"] == node
                    && !entry.request["status"]["intent"].is_null()
            };
            ensure!(log.0.iter().any(|entry| granted(&entry)), "{node} received a go without a grant: {last:?}");
        }
    }
    Ok(())
}

/// Checks that maint wrote only Maintenances, reports, Events, `maint.dev/proven`, the Lease, `maint-state`, node
/// conditions and probe tokens.
pub fn ensure_only_reporting_writes(log: &Log) -> Result<()> {
    for entry in log.writes() {
        let ours = matches!(
            entry.resource.as_str(),
            "maintenances"
                | "maintenances/status"
                | "maintenancereports"
                | "maintenancereports/status"
                | "events"
                | "leases"
                | "serviceaccounts/token"
        ) || (entry.resource == "configmaps" && matches!(entry.name.as_str(), "maint-state" | ""));
        ensure!(
            ours || entry.only_marks_verified() || entry.only_sets_conditions(),
            "written: {} {} {}",
            entry.verb,
            entry.resource,
            entry.uri
        );
    }
    ensure!(log.evictions().is_empty(), "{:?}", log.evictions());
    Ok(())
}

/// A lock in kured's format.
pub fn lock_of(node: &str) -> String {
    json!({ "nodeID": node, "metadata": { "unschedulable": false }, "created": now(), "TTL": 0 }).to_string()
}

/// Prefixes an error with the name of its table row.
pub fn named<T>(row: &str, result: Result<T>) -> Result<T> {
    result.map_err(|error| anyhow!("{row}: {error:#}"))
}
