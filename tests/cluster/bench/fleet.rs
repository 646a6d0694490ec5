//! Reboots a pool of kwok nodes in three zones, and compares the duration with the ideal that the rules allow.

mod limits;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jiff::{RoundMode, SignedDuration, Timestamp, TimestampRound, Unit};
use serde_json::{Value, json};

use crate::drain::cpu::CpuUsage;
use crate::drain::memory;
use crate::harness::client::Client;
use crate::harness::kwok::hosts;
use crate::harness::maint::{MAINTENANCES, Maint, REPLICAS, describe_run};
use crate::harness::wait::{self, Limit};
use crate::harness::{Cluster, kwok, objects};

const TARGET_RATIO: f64 = 1.2;
const ZONES: u16 = 3;
/// How long a pod takes to terminate.
const DRAIN_SECONDS: u16 = 5;
/// How long a node is NotReady, as in the benchmark on real nodes.
const DOWN_SECONDS: u16 = 45;
/// The time between the two sweeps before the uncordon.
const SWEEP_SECONDS: u16 = 10;
/// How long the cluster must stay healthy after the uncordon.
const SETTLE_SECONDS: u16 = 30;
/// The shortest possible run.
const WAVE_SECONDS: u16 = DRAIN_SECONDS + DOWN_SECONDS + SWEEP_SECONDS + SETTLE_SECONDS;
/// The least time for the leader to verify the current boots and create the requests before the window opens.
const LEAD: SignedDuration = SignedDuration::from_secs(40);
/// The roll fails if no run ends for this long after the window has opened.
const STALL: SignedDuration = SignedDuration::from_secs(240);
const POLL_INTERVAL: Duration = Duration::from_secs(10);
const WORKLOAD: Limit = Limit::seconds("fleet-workload", 180);
const NAMESPACE: &str = "fleet";

/// The size and the limit of the pool.
#[derive(Clone, Copy)]
struct Pool {
    nodes: u16,
    percent: u16,
}

impl Pool {
    fn from_environment() -> Result<Self> {
        let number = |name: &str, default: u16, range: std::ops::RangeInclusive<u16>| {
            let value = std::env::var(name).map_or(Some(default), |text| text.parse().ok());
            value.filter(|value| range.contains(value)).with_context(|| format!("{name} must be a number in {range:?}"))
        };
        Ok(Self {
            nodes: number("MAINT_FLEET_NODES", 200, ZONES..=kwok::NODES)?,
            percent: number("MAINT_FLEET_PERCENT", 10, 1..=50)?,
        })
    }

    fn limit(self) -> u16 {
        (self.nodes * self.percent / 100).max(1)
    }

    /// The fewest runs in sequence: the canary, then each zone in groups of the limit. The canary is taken from the
    /// zone in which that saves the most.
    fn waves(self) -> u16 {
        let size = |zone| (self.nodes + ZONES - 1 - zone) / ZONES;
        let with_canary_in =
            |first| (0..ZONES).map(|zone| (size(zone) - u16::from(zone == first)).div_ceil(self.limit())).sum::<u16>();
        1 + (0..ZONES).map(with_canary_in).min().unwrap_or(0)
    }

    /// The nodes, each with a reboot request.
    fn objects(self) -> Vec<Value> {
        let node = |index| {
            let mut node = kwok::node(index);
            node["metadata"]["labels"]["kubernetes.io/hostname"] = node["metadata"]["name"].clone();
            node["metadata"]["labels"]["topology.kubernetes.io/zone"] = json!(format!("zone-{}", index % ZONES));
            node["metadata"]["annotations"] = json!({ "maint.dev/reboot-requested": "a new kernel" });
            node["status"]["allocatable"] = json!({ "cpu": "8", "memory": "16Gi", "pods": "110" });
            node["status"]["capacity"] = node["status"]["allocatable"].clone();
            node
        };
        (0..self.nodes).map(node).collect()
    }

    /// The top-level settings. The monitor has its defaults.
    fn settings(self, opens: Timestamp) -> String {
        let (percent, start) = (self.percent, opens.strftime("%H:%M"));
        format!(
            r#"mode = "auto"
monitor = {{}}
windows = [{{ name = "roll", days = ["mon-sun"], start = "{start}", duration = "4h", zone = "UTC" }}]
pools = [{{ name = "kwok", selector = "test=kwok", max_unavailable = "{percent}%", canary = true }}]"#
        )
    }
}

/// Runs the benchmark, and removes its nodes.
pub async fn roll(cluster: Arc<Cluster>) -> Result<()> {
    let pool = Pool::from_environment()?;
    let seconds = |count: u16| Duration::from_secs(count.into());
    let times = hosts::Times { terminate: seconds(DRAIN_SECONDS), down: seconds(DOWN_SECONDS) };
    let measured = async {
        let _kwok = kwok::start(&cluster, pool.objects()).await?;
        tokio::select! {
            result = Box::pin(measure(&cluster, pool)) => result,
            result = hosts::run(cluster.client(3).await?, times) => result.context("the fake hosts stopped"),
        }
    }
    .await;
    measured.and(kwok::remove(&cluster).await)
}

async fn measure(cluster: &Arc<Cluster>, pool: Pool) -> Result<()> {
    let client = cluster.client(3).await?.with_timeout(WORKLOAD.duration);
    start_workload(cluster, &client, pool).await?;
    let run = [("sweep_interval_seconds", SWEEP_SECONDS.into()), ("settle_for_seconds", SETTLE_SECONDS.into())];
    let mut maint = Maint::install(cluster, &run).await?;
    let opens = (Timestamp::now() + LEAD).round(TimestampRound::new().smallest(Unit::Minute).mode(RoundMode::Ceil))?;
    maint.drop_dead_receiver(&pool.settings(opens))?;
    let (mark, cpu) = (cluster.audit_mark(), CpuUsage::now()?);
    maint.start(REPLICAS[0], 1)?;
    let term = maint.wait_leader(REPLICAS[0]).await?;
    maint.start(REPLICAS[1], 2)?;
    let runs = wait_for_runs(&client, pool, opens).await?;
    println!("\nprofile cpu {}", CpuUsage::now()?.since(&cpu).text());
    ensure!(maint.wait_leader(REPLICAS[0]).await? == term, "the leader lost its Lease");

    let log = maint.log_since(&mark)?;
    let zone_of = |node: &Value| {
        let metadata = &node["metadata"];
        (text(&metadata["name"]).to_owned(), text(&metadata["labels"]["topology.kubernetes.io/zone"]).to_owned())
    };
    let zones: BTreeMap<String, String> = pool.objects().iter().map(zone_of).collect();
    let replay = limits::check(&log, &runs, &zones, pool.limit().into())?;
    ensure!(replay.started >= opens, "a run started at {}, before the window opened at {opens}", replay.started);
    let (seconds, ideal) =
        (replay.ended.duration_since(opens).as_secs_f64(), f64::from(pool.waves()) * f64::from(WAVE_SECONDS));
    let leader = maint.id(REPLICAS[0]).context("the leader has no process")?;
    println!("figure fleet.nodes {} nodes", pool.nodes);
    println!("figure fleet.most_down {} nodes", replay.most_down);
    println!("figure fleet.seconds {seconds:.0} s");
    println!("figure fleet.ideal_seconds {ideal:.0} s");
    println!("figure fleet.ratio_ideal {:.2} x", seconds / ideal);
    println!("figure fleet.requests_per_node {} requests", log.0.len() / usize::from(pool.nodes));
    println!("figure fleet.rss_mib {:.1} MiB", memory::resident(leader, "VmHWM")?);
    if seconds > TARGET_RATIO * ideal {
        println!("target of {TARGET_RATIO} x not reached; the last run:");
        let last = runs.iter().max_by_key(|run| text(&run["status"]["stepStartedAt"]));
        println!("{}", last.map_or_default(describe_run));
    }
    Ok(())
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Starts a Deployment with a pod on every node, so that every run has something to drain.
async fn start_workload(cluster: &Cluster, client: &Client, pool: Pool) -> Result<()> {
    cluster.namespace(NAMESPACE).await?;
    let labels = json!({ "app": "web" });
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": "web" },
        "spec": { "replicas": pool.nodes, "selector": { "matchLabels": labels }, "template": {
            "metadata": { "labels": labels },
            "spec": {
                "containers": [{ "name": "main", "image": "test" }],
                "nodeSelector": { "test": "kwok" },
                "tolerations": [{ "key": "kwok", "operator": "Exists" }],
                "topologySpreadConstraints": [{ "maxSkew": 1, "topologyKey": "kubernetes.io/hostname",
                    "whenUnsatisfiable": "DoNotSchedule", "nodeTaintsPolicy": "Honor",
                    "labelSelector": { "matchLabels": labels } }],
            } } },
    });
    // A new node has a taint until the node controller has seen that it is Ready.
    wait::until(WORKLOAD, "the nodes to accept pods", || async {
        Ok(client.list("/api/v1/nodes").await?.iter().all(|node| objects::taints(node).len() <= 1).then_some(()))
    })
    .await?;
    client.create(&format!("/apis/apps/v1/namespaces/{NAMESPACE}/deployments"), &deployment).await?;
    wait::until(WORKLOAD, "a Ready pod on every node", || async {
        let pods = client.list(&format!("/api/v1/namespaces/{NAMESPACE}/pods")).await?;
        let ready = pods.iter().filter(|pod| objects::is_true(pod, "Ready"));
        let nodes: BTreeSet<&str> = ready.map(|pod| text(&pod["spec"]["nodeName"])).collect();
        ensure!(nodes.len() == usize::from(pool.nodes), "{} nodes have one", nodes.len());
        Ok(Some(()))
    })
    .await
}

/// Waits until a run has succeeded on every node, and returns the runs. Fails as soon as one ends otherwise.
async fn wait_for_runs(client: &Client, pool: Pool, opens: Timestamp) -> Result<Vec<Value>> {
    let (mut succeeded, mut progressed) = (0, opens);
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let runs = client.list(MAINTENANCES).await?;
        let in_phase = |phases: &[&str]| -> Vec<&Value> {
            runs.iter().filter(|run| phases.contains(&text(&run["status"]["phase"]))).collect()
        };
        let failed = in_phase(&["Held", "BackingOut", "Failed", "Cancelled"]);
        ensure!(failed.is_empty(), "{}", describe_run(failed[0]));
        let count = in_phase(&["Succeeded"]).len();
        if count == usize::from(pool.nodes) {
            return Ok(runs);
        }
        if count > succeeded {
            (succeeded, progressed) = (count, Timestamp::now());
        }
        let stuck = || {
            let unfinished = runs.iter().filter(|run| run["status"]["phase"] != "Succeeded");
            unfinished.min_by_key(|run| run["status"]["phase"] == "Pending").map_or_default(describe_run)
        };
        ensure!(Timestamp::now() < progressed + STALL, "no progress after {count} of {} runs: {}", runs.len(), stuck());
    }
}
