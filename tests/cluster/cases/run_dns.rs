//! Compares a run's DNS statistics, which come from the real EndpointSlice controller, with an independent watch.

use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::run::RUN;
use super::{Case, case};
use crate::harness::client::WatchEvents;
use crate::harness::maint::{Maint, REPLICAS};
use crate::harness::objects::{COREDNS, COREDNS_HPA, DNS_SLICES, ready_dns_nodes};
use crate::harness::{Cluster, wait};

pub fn cases() -> Vec<Case> {
    vec![
        case("run::dns_of_two_replicas_is_never_away", two_replicas),
        case("run::dns_of_one_replica_is_away_and_the_next_leader_knows", one_replica),
    ]
}

/// Settings that skip the waits these cases do not test.
pub const QUICK: &[(&str, u64)] = &[("sweeps", 1), ("settle_for_seconds", 0)];
const NAME: &str = "dns";

/// Waits for the next period with fewer than `replicas` ready endpoints and returns its duration in seconds.
async fn dip(mut slices: WatchEvents, replicas: usize) -> Result<f64> {
    let mut since = None;
    loop {
        let event = slices.next().await?.context("the watch ended before DNS was back")?;
        let endpoints = event["object"]["endpoints"].as_array().into_iter().flatten();
        if endpoints.filter(|endpoint| endpoint["conditions"]["ready"] == true).count() < replicas {
            since.get_or_insert_with(Instant::now);
        } else if let Some(since) = since {
            return Ok(since.elapsed().as_secs_f64());
        }
    }
}

/// Drains a node with a DNS pod until the status shows the replacement. Returns the seconds until the replacement was
/// ready.
async fn drain(cluster: &Cluster, maint: &Maint, replicas: usize) -> Result<f64> {
    let client = cluster.any_client().await?;
    let nodes = wait::until(wait::CONTROLLERS, format!("{replicas} DNS endpoints"), || async {
        Ok(Some(ready_dns_nodes(&client).await?).filter(|nodes| nodes.len() == replicas))
    })
    .await?;
    let slices = client.watch(&format!("{DNS_SLICES}&watch=1&timeoutSeconds=120")).await?;
    maint.create_run(NAME, &nodes[0], "service-restart", "external", json!({ "strategy": "drain" })).await?;
    let seconds = dip(slices, replicas).await?;
    let back = |maintenance: &Value| {
        maintenance["status"]["phase"] == "Returning" && maintenance["status"]["dns"]["changes"] == 2
    };
    maint.wait_run(NAME, "two changes of DNS", RUN, back).await?;
    Ok(seconds)
}

/// Finishes the run and checks that its notifications and `maint show` contain `fragment`. Returns the DNS statistics
/// and the ready count of each event.
async fn finish(maint: &Maint, figure: &str, dip: f64, fragment: &str) -> Result<(Value, Value)> {
    maint.wait_notified(NAME, &["started", "go"]).await?;
    maint.cli(1, &["done", NAME, "--as", "a case"], 0).await?;
    let dns = maint.wait_phase(NAME, "Succeeded", RUN).await?["status"]["dns"].take();
    println!("\nfigure dns.{figure}.min_ready {} endpoints", dns["minReady"]);
    println!("figure dns.{figure}.zero_ready {} s", dns["zeroReadySeconds"]);
    println!("figure dns.{figure}.unknown {} s", dns["unknownSeconds"]);
    println!("figure dns.{figure}.dip_seen_by_the_test {dip:.2} s");
    maint.wait_notified(NAME, &["started", "go", "finished"]).await?;
    for text in [maint.webhooks.texts().concat(), maint.cli(1, &["show", NAME], 0).await?] {
        ensure!(text.contains(fragment), "no `{fragment}` in {text}");
    }
    let events = dns["events"].as_array().into_iter().flatten().map(|event| event["ready"].clone()).collect();
    Ok((dns, events))
}

async fn two_replicas(cluster: Arc<Cluster>) -> Result<()> {
    let maint = Maint::up(&cluster, QUICK, [1, 3]).await?;
    let dip = drain(&cluster, &maint, 2).await?;
    let (dns, events) = finish(&maint, "two_replicas", dip, "DNS always had at least 1 ready pod").await?;
    ensure!(dns["minReady"] == 1 && dns["zeroReadySeconds"] == 0 && events == json!([2, 1, 2]), "{dns}");
    Ok(())
}

async fn one_replica(cluster: Arc<Cluster>) -> Result<()> {
    let client = cluster.any_client().await?;
    client.delete(COREDNS_HPA, None).await?;
    client.merge(COREDNS, &json!({ "spec": { "replicas": 1 } })).await?;
    // These gates would block this scenario.
    let gates = "[gates]\ncoredns-replicas = \"warn\"\ncoredns-spread = \"warn\"";
    let mut maint = Maint::install_with(&cluster, QUICK, gates).await?;
    maint.start(REPLICAS[0], 1)?;
    let dip = drain(&cluster, &maint, 1).await?;
    maint.kill_leader().await?;
    maint.start(REPLICAS[1], 3)?;
    maint.wait_leader(REPLICAS[1]).await?;
    let (dns, events) = finish(&maint, "one_replica", dip, "NO DNS for ").await?;
    ensure!(dns["minReady"] == 0 && dns["unknownSeconds"] != 0 && events == json!([1, 0, 1, null, 1]), "{dns}");
    // The value is rounded up, and the two watches receive events at slightly different times.
    let zero = dns["zeroReadySeconds"].as_f64().context("no seconds")?;
    ensure!(zero > 0.0 && (dip - 0.5..dip + 1.5).contains(&zero), "unavailable for {dip:.2} s: {dns}");
    Ok(())
}
