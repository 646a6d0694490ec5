//! Kills the leader during a run while a long history is stored, and measures its successor and the subcommands.

use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::ByteString;
use regex::Regex;
use serde_json::{Value, json};

use crate::drain::memory::resident;
use crate::harness::maint::{ADDRESSES, MAINTENANCES, Maint, REPLICAS};
use crate::harness::net::{HUB, NODES};
use crate::harness::wait::{self, Limit};
use crate::harness::{Cluster, node_name};

const DEFAULT_RUNS: usize = 50_000;
const RUNS_PER_REPORT: usize = 5;
const RUNS_PER_DAY: usize = 30;
/// Every run with a multiple of this number has failed. The days between keep the circuit breaker closed.
const FAILURE_EVERY: usize = 100;
/// Objects per etcd transaction. A request has at most 128 operations and 1.5 MiB.
const BATCH: usize = 50;
/// The chart's memory limit.
const LIMIT_MIB: f64 = 256.0;
const SLOW: Limit = Limit::seconds("history", 600);
const NODE: &str = "worker2";
/// Where the API servers store maint's kinds.
const PREFIX: &str = "/registry/maint.dev";
const SETTINGS: &str = "monitor = { post_check = true }\nbreaker = { max_failed_runs = 2 }\nwindows = [{ name = 'night', \
    days = ['mon', 'tue', 'wed', 'thu', 'fri', 'sat', 'sun'], start = '01:00', duration = '1h', zone = 'UTC' }]";
/// Deadlines keep running while there is no leader, and a request waits for the history.
const TIMEOUTS: [(&str, u64); 4] = [
    ("start_timeout_seconds", 600),
    ("return_timeout_seconds", 600),
    ("verify_timeout_seconds", 600),
    ("settle_timeout_seconds", 600),
];

/// `MAINT_HISTORY_RUNS` sets the number of finished runs.
pub async fn takeover(cluster: Arc<Cluster>) -> Result<()> {
    let runs = std::env::var("MAINT_HISTORY_RUNS").map_or(Ok(DEFAULT_RUNS), |text| text.parse())?;
    // A restarted API server would spend the run filling its cache.
    cluster.servers_follow(false);
    let measured = Box::pin(measure(&cluster, runs)).await;
    for resource in ["maintenances", "maintenancereports"] {
        // `.` follows `-`, so the range ends after the last name with the prefix.
        let [key, range_end] = ["old-", "old."].map(|name| bytes(format!("{PREFIX}/{resource}/{name}")));
        etcd("deleterange", &json!({"key": key, "range_end": range_end})).await?;
    }
    measured
}

async fn measure(cluster: &Arc<Cluster>, runs: usize) -> Result<()> {
    let mut maint = Maint::install_with(cluster, &TIMEOUTS, SETTINGS).await?;
    maint.drop_dead_receiver(SETTINGS)?;
    maint.start(REPLICAS[0], 1)?;
    maint.create_run("first", NODE, "reboot", "pod", json!({})).await?;
    maint.wait_phase("first", "Succeeded", SLOW).await?;
    let is_delivered = |run: &Value| run["status"]["outbox"][1]["deliveredTo"][1].is_string();
    let model = maint.wait_run("first", "the notifications", SLOW, is_delivered).await?;
    maint.stop(REPLICAS[0]);
    fill(cluster, &model, runs).await?;

    let start = Instant::now();
    maint.start(REPLICAS[0], 1)?;
    maint.create_run("second", NODE, "reboot", "pod", json!({})).await?;
    let has_started = |run: &Value| run["status"]["node"].is_object();
    maint.wait_run("second", "the start", SLOW, has_started).await?;
    figure("first_start_seconds", start);
    maint.wait_phase("second", "Returning", SLOW).await?;
    let first_peak = resident(maint.id(REPLICAS[0]).context("no leader")?, "VmHWM")?;

    let (_, term) = maint.kill_leader().await?;
    let (start, phase) = (Instant::now(), maint.get_run("second").await?["status"]["phase"].clone());
    maint.start(REPLICAS[1], 1)?;
    let is_taken_over = |run: &Value| run["status"]["term"].as_i64() > Some(term);
    maint.wait_run("second", "the new term", SLOW, is_taken_over).await?;
    figure("takeover_seconds", start);
    maint.wait_run("second", "the next phase", SLOW, |run| run["status"]["phase"] != phase).await?;
    figure("next_phase_seconds", start);
    let run = maint.wait_phase("second", "Succeeded", SLOW).await?;
    ensure!(run["status"]["outcome"] == "Proven", "{}", run["status"]);
    figure("finish_seconds", start);

    // A request waits for one pass over the history, and the metrics for the other.
    maint.create_run("third", NODE, "reboot", "pod", json!({})).await?;
    maint.wait_phase("third", "Succeeded", SLOW).await?;
    let series = format!("maint_runs_total{{result=\"Succeeded\"}} {}\n", runs - runs.div_ceil(FAILURE_EVERY) + 3);
    wait::until(SLOW, &series, || async {
        let metrics = plain(&ADDRESSES[1].to_string(), http::Request::get("/metrics").body(Vec::new())?).await?;
        Ok(metrics.contains(&series).then_some(()))
    })
    .await?;
    let printed = subcommands(cluster, &maint, runs).await;
    let peak = resident(maint.id(REPLICAS[1]).context("no leader")?, "VmHWM")?.max(first_peak);
    println!("figure history.rss_mib {peak:.1} MiB");
    ensure!(peak < LIMIT_MIB, "a leader needed {peak:.0} MiB");
    printed
}

async fn subcommands(cluster: &Cluster, maint: &Maint, runs: usize) -> Result<()> {
    let print = async |name: &str| -> Result<Value> {
        let start = Instant::now();
        let output = cluster.run_in_hub(maint.command(1, &[name, "-o", "json"])?, SLOW).await?;
        figure(&format!("{name}_seconds"), start);
        serde_json::from_slice(&output.stdout).with_context(|| String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let history = print("history").await?;
    ensure!(history["items"][0]["name"] == "third" && history["leftOut"] == runs + 3 - 20, "{history}");
    let status = print("status").await?;
    ensure!(status["health"]["level"] == "ok" || status["health"]["level"] == "warning", "{}", status["health"]);
    Ok(())
}

fn figure(name: &str, start: Instant) {
    println!("figure history.{name} {:.1} s", start.elapsed().as_secs_f64());
}

/// Stores copies of a real run, as unattended runs of earlier days, and reports about them.
async fn fill(cluster: &Cluster, model: &Value, runs: usize) -> Result<()> {
    let mut run = model.clone();
    let metadata = json!({"name": "old-@N", "uid": "00000000-0000-4000-8000-000000@N", "generation": 1,
        "creationTimestamp": model["metadata"]["creationTimestamp"]});
    run["metadata"] = metadata.clone();
    run["metadata"]["managedFields"] = model["metadata"]["managedFields"].clone();
    (run["spec"]["nodeName"], run["spec"]["trigger"]) = (json!("@NODE"), json!("unattended"));
    run["spec"]["bootID"] = json!("boot-@N");
    let ended = &model["status"]["stepStartedAt"];
    run["status"]["window"] = json!({"opening": "night-2000-01-01", "endsAt": ended});
    (run["status"]["node"]["bootIdBefore"], run["status"]["node"]["bootIdAfter"]) =
        (json!("boot-@N"), json!("next-@N"));
    let succeeded = Template::of(&run)?;
    (run["status"]["phase"], run["status"]["outcome"]) = (json!("Failed"), json!("DrainTimeout"));
    let failed = Template::of(&run)?;
    let reported = json!({"record": "old-@N", "node": "@NODE", "phase": "Succeeded", "outcome": "Proven",
        "message": model["status"]["message"], "seconds": 300});
    let report = Template::of(&json!({
        "apiVersion": "maint.dev/v1alpha1", "kind": "MaintenanceReport", "metadata": metadata,
        "spec": {"kind": "window", "window": {"opening": "night-2000-01-01", "startsAt": ended, "endsAt": ended}},
        "status": {"verdict": "done", "message": "5 nodes verified", "term": 1, "madeAt": ended, "mode": "auto",
            "backlog": 0, "runs": vec![reported; RUNS_PER_REPORT], "outbox": [model["status"]["outbox"][1]]},
    }))?;
    println!("\nfigure history.run_bytes {} B", succeeded.copy(0)?.len());
    let numbers: Vec<usize> = (0..runs).collect();
    for batch in numbers.chunks(BATCH) {
        let mut puts = Vec::new();
        for &number in batch {
            let template = if number % FAILURE_EVERY == 0 { &failed } else { &succeeded };
            puts.push(put("maintenances", number, template.copy(number)?));
            if number % RUNS_PER_REPORT == 0 {
                puts.push(put("maintenancereports", number, report.copy(number)?));
            }
        }
        etcd("txn", &json!({"success": puts})).await?;
    }
    for server in 1..=NODES {
        let client = cluster.client(server).await?;
        let last = format!("{MAINTENANCES}/old-{:06}?resourceVersion=0", runs.saturating_sub(1));
        wait::until(SLOW, "the last run in the API servers' caches", || client.find(&last)).await?;
    }
    Ok(())
}

/// An object as JSON, split at its dates.
struct Template(Vec<String>);

impl Template {
    fn of(object: &Value) -> Result<Self> {
        Ok(Self(Regex::new(r"20[0-9]{2}-[01][0-9]-[0-3][0-9]")?.split(&object.to_string()).map(String::from).collect()))
    }

    /// The copy with this number. Higher numbers are older.
    fn copy(&self, number: usize) -> Result<String> {
        let day = Timestamp::now() - SignedDuration::from_hours(24 * i64::try_from(2 + number / RUNS_PER_DAY)?);
        let text = self.0.join(&day.strftime("%F").to_string());
        Ok(text.replace("@NODE", &node_name(1 + number % NODES)).replace("@N", &format!("{number:06}")))
    }
}

fn bytes(text: String) -> ByteString {
    ByteString(text.into_bytes())
}

fn put(resource: &str, number: usize, object: String) -> Value {
    json!({"request_put": {"key": bytes(format!("{PREFIX}/{resource}/old-{number:06}")), "value": bytes(object)}})
}

/// Calls the key-value API of the cluster's etcd.
async fn etcd(method: &str, body: &Value) -> Result<()> {
    let request = http::Request::post(format!("/v3/kv/{method}")).body(serde_json::to_vec(body)?)?;
    plain(&format!("{HUB}:2379"), request).await.map(drop)
}

/// Sends a request to an address in the hub, without TLS.
async fn plain(address: &str, request: http::Request<Vec<u8>>) -> Result<String> {
    let client = kube::Client::try_from(kube::Config::new(format!("http://{address}").parse()?))?;
    Ok(client.request_text(request).await?)
}
