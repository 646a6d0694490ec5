//! Cases in which the responses to kured are missing, late or failing.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use http_body_util::BodyExt as _;
use hyper_util::rt::TokioIo;
use jiff::Timestamp;
use serde_json::Value;
use tokio::net::TcpStream;

use super::super::kured_partner::{NODES, acquired, lock_of};
use super::super::run::{RUN, cordon_changes};
use super::{NODE, installed, start_with_request};
use crate::harness::maint::{ADDRESSES, MAINTENANCES, REPLICAS, describe_run};
use crate::harness::service::Route;
use crate::harness::{Cluster, wait};

/// No node reboots when there is no replica, when the Service returns 500, or when it never responds.
pub async fn unavailable(cluster: Arc<Cluster>) -> Result<()> {
    let mut partners = installed(&cluster, &[]).await?;
    partners.service.set(NODES[0], Route::Hang)?;
    partners.service.set(NODE, Route::Fail(500))?;
    for node in NODES {
        partners.kureds.set_reboot_required(node, true)?;
    }
    partners.kureds.start()?;
    partners.wait_logged(NODE, "Reboot blocked: prometheus query error: server_error: server error: 500", 2).await?;
    partners.wait_logged(NODES[2], "Reboot blocked: prometheus query error", 2).await?;
    partners.wait_logged(NODES[0], "kured-reboot-in-progress", 1).await?;
    ensure!(!partners.kureds.log(NODES[0])?.contains("Reboot blocked"), "the query received a response");
    // Closing the connection lets kured continue.
    partners.service.set(NODES[0], Route::Forward)?;
    partners.wait_logged(NODES[0], "Reboot blocked: prometheus query error", 1).await?;
    let log = partners.log()?;
    ensure!(log.evictions().is_empty(), "something was evicted");
    ensure!(NODES.iter().all(|node| log.cordons(node).is_empty()), "something was cordoned");
    partners.ensure_safe(&[]).await
}

/// Every response is delayed by 2 s, and kured still acts on the go in time.
pub async fn slow(cluster: Arc<Cluster>) -> Result<()> {
    let (partners, name) = start_with_request(&cluster, Route::Delay(Duration::from_secs(2))).await?;
    partners.wait_end(&name, "Succeeded", "Proven").await?;
    let log = partners.log()?;
    let locks = acquired(&log, NODE);
    partners.ensure_once(NODE)?;
    let responses = partners.service.responses();
    let go = responses.iter().rfind(|response| response.node == NODE && response.is_go()).context("no go")?;
    let late = locks[0].time.parse::<Timestamp>()?.duration_since(go.at.parse::<Timestamp>()?);
    ensure!(late.as_millis() >= 2_000, "the lock was taken {late:?} after the go");
    partners.ensure_safe(&[NODE]).await
}

/// Both replicas are killed during the drain. kured does nothing, and the run continues when they return.
pub async fn both_replicas_down(cluster: Arc<Cluster>) -> Result<()> {
    let (mut partners, name) = start_with_request(&cluster, Route::Forward).await?;
    partners.maint.wait_phase(&name, "Draining", RUN).await?;
    let (_, term) = partners.maint.leader().await?.context("no leader")?;
    let errors = "Reboot blocked: prometheus query error";
    let before = partners.kureds.log(NODE)?.matches(errors).count();
    partners.maint.kill(REPLICAS[1]);
    partners.maint.kill_leader().await?;
    partners.wait_logged(NODE, errors, before + 2).await?;
    ensure!(
        acquired(&partners.log()?, NODE).is_empty() && partners.booted()?.is_empty(),
        "kured proceeded without a go"
    );
    partners.start_maint().await?;
    let maintenance = partners.wait_end(&name, "Succeeded", "Proven").await?;
    ensure!(maintenance["status"]["term"].as_i64() > Some(term), "term {} after {term}", maintenance["status"]["term"]);
    partners.ensure_once(NODE)?;
    partners.ensure_safe(&[NODE]).await
}

/// kured's queries hang once the node is cordoned. It never receives a go, and maint rolls back.
pub async fn hangs(cluster: Arc<Cluster>) -> Result<()> {
    let (partners, name) = start_with_request(&cluster, Route::Forward).await?;
    partners.maint.wait_phase(&name, "Draining", RUN).await?;
    partners.service.set(NODE, Route::Hang)?;
    let maintenance = partners.wait_end(&name, "Failed", "ActionNotStarted").await?;
    ensure!(
        describe_run(&maintenance).contains("kured did not query maint within 30s"),
        "{}",
        describe_run(&maintenance)
    );
    let log = partners.log()?;
    ensure!(acquired(&log, NODE).is_empty(), "kured took its lock");
    ensure!(cordon_changes(&log, NODE) == (1, 1), "{:?}", cordon_changes(&log, NODE));
    // With the route restored, kured is blocked.
    let before = partners.kureds.log(NODE)?.matches("active alerts").count();
    partners.service.set(NODE, Route::Forward)?;
    partners.wait_logged(NODE, "active alerts", before + 2).await?;
    partners.ensure_safe(&[]).await
}

/// Another client queries for a node that needs no reboot. The response is a no, and no run is created.
pub async fn stranger(cluster: Arc<Cluster>) -> Result<()> {
    let mut partners = installed(&cluster, &[]).await?;
    // The held lock keeps the request below from starting.
    partners.write_lock(Some(&lock_of("worker1"))).await?;
    partners.kureds.start()?;
    partners.start_maint().await?;
    for replica in ADDRESSES {
        let body = wait::until(wait::SHORT, format!("a response from {replica}"), || async {
            query_for(replica, "worker3").await.map(Some)
        })
        .await?;
        ensure!(body.contains("no run is planned yet"), "{body}");
    }
    // Once kured's later query has created a Maintenance, the earlier query would have created one too.
    partners.kureds.set_reboot_required(NODE, true)?;
    partners.wait_request(NODE).await?;
    let maintenances = cluster.any_client().await?.list(MAINTENANCES).await?;
    let of: Vec<&Value> = maintenances.iter().map(|maintenance| &maintenance["spec"]["nodeName"]).collect();
    ensure!(of == [NODE], "found Maintenances for {of:?}");
    let log = partners.log()?;
    ensure!(log.evictions().is_empty(), "evicted: {:?}", log.evictions());
    ensure!(NODES.iter().all(|node| log.cordons(node).is_empty()), "something was cordoned");
    ensure!(partners.booted()?.is_empty(), "booted: {:?}", partners.booted()?);
    Ok(())
}

/// Sends kured's query for a node from the test process.
pub async fn query_for(replica: SocketAddr, node: &str) -> Result<String> {
    let stream = TcpStream::connect(replica).await?;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    let query = http::Request::post(format!("/kured/{node}/api/v1/query")).header("host", "maint");
    let response = sender.send_request(query.body("query=ALERTS&time=1".to_string())?).await?;
    let body = String::from_utf8_lossy(&response.into_body().collect().await?.to_bytes()).into_owned();
    // A replica listens before it has reached the API.
    ensure!(!body.contains("waiting for the Kubernetes API"), "{replica} is starting");
    Ok(body)
}
