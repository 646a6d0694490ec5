//! Checks the responses to the matrix's two probe requests under each fault. maint's verdicts depend on these
//! responses.

use std::sync::Arc;

use anyhow::{Result, ensure};
use http::Version;

use super::{Case, case};
use crate::harness::Cluster;
use crate::harness::client::{ApiResponse, Client};
use crate::harness::control_plane::Stop;
use crate::harness::net::NODES;
use crate::harness::node_name;
use crate::harness::proxy::Tunnel;

pub fn cases() -> Vec<Case> {
    vec![
        case("tunnels::healthy_matrix", healthy_matrix),
        case("tunnels::cut", cut),
        case("tunnels::cut_keeping_live_connections", cut_keeping_live),
        case("tunnels::hang", hang),
        case("tunnels::api_server_killed", server_killed),
        case("tunnels::kubelet_gone", kubelet_gone),
        case("tunnels::unhealthy_kubelet", unhealthy_kubelet),
        case("tunnels::unknown_node", unknown_node),
        case("tunnels::forbidden", forbidden),
        case("tunnels::upgrade_header_lost", upgrade_header_lost),
    ]
}

/// Whether this is the kubelet's raw 404 over a fresh connection, without the API server's headers.
fn is_reachable(response: &ApiResponse) -> bool {
    response.version == Version::HTTP_11
        && response.status == 404
        && response.content_type().starts_with("text/plain")
        && !response.has_audit_id()
}

/// Whether this is the API server's own Status for a failed dial. All its responses have an audit ID.
fn is_broken(response: &ApiResponse) -> bool {
    response.status == 500 && response.has_audit_id() && response.message().starts_with("error dialing backend: ")
}

async fn expect_reachable(client: &Client, node: &str) -> Result<()> {
    let fresh = client.fresh_dial(node).await?;
    ensure!(is_reachable(&fresh), "fresh dial to {node}: {fresh:?}");
    ensure!(fresh.body == "404 page not found\n", "body {:?}", fresh.body);
    let plain = client.plain_healthz(node).await?;
    ensure!(plain.status == 200 && plain.body == "ok", "healthz of {node}: {plain:?}");
    Ok(())
}

async fn healthy_matrix(cluster: Arc<Cluster>) -> Result<()> {
    for i in 1..=NODES {
        let client = cluster.client(i).await?;
        for node in (1..=NODES).map(node_name) {
            let before = cluster.connects(i, &node)?;
            expect_reachable(&client, &node).await?;
            let between = cluster.connects(i, &node)?;
            ensure!(between > before, "server {i} did not dial {node} again");
            // The plain request reuses the pooled connection.
            client.plain_healthz(&node).await?;
            ensure!(cluster.connects(i, &node)? == between, "the plain request of server {i} dialed {node} again");
        }
    }
    Ok(())
}

async fn cut(cluster: Arc<Cluster>) -> Result<()> {
    let client = cluster.client(1).await?;
    expect_reachable(&client, "worker2").await?;
    cluster.cut(1, "worker2", Tunnel::Cut)?;
    let fresh = client.fresh_dial("worker2").await?;
    ensure!(is_broken(&fresh), "fresh dial: {fresh:?}");
    ensure!(fresh.message().contains("502 Bad Gateway"), "{}", fresh.message());
    ensure!(fresh.json()?["reason"].is_null(), "a reason: {fresh:?}");
    let plain = client.plain_healthz("worker2").await?;
    ensure!(plain.status == 503 && plain.json()?["reason"] == "ServiceUnavailable", "healthz: {plain:?}");
    ensure!(plain.message().starts_with("error trying to reach service: "), "{}", plain.message());
    // Only this one cell is broken.
    expect_reachable(&client, "worker3").await?;
    expect_reachable(&cluster.client(3).await?, "worker2").await?;
    cluster.restore_tunnel(1, "worker2")?;
    expect_reachable(&client, "worker2").await
}

async fn cut_keeping_live(cluster: Arc<Cluster>) -> Result<()> {
    let client = cluster.client(2).await?;
    expect_reachable(&client, "worker3").await?;
    cluster.cut(2, "worker3", Tunnel::CutKeepingLive)?;
    let plain = client.plain_healthz("worker3").await?;
    ensure!(plain.status == 200 && plain.body == "ok", "the pooled connection should hide the cut: {plain:?}");
    let fresh = client.fresh_dial("worker3").await?;
    ensure!(is_broken(&fresh), "fresh dial: {fresh:?}");
    cluster.restore_tunnel(2, "worker3")?;
    expect_reachable(&client, "worker3").await
}

async fn hang(cluster: Arc<Cluster>) -> Result<()> {
    let client = cluster.client(3).await?.with_timeout(std::time::Duration::from_secs(3));
    expect_reachable(&client, "worker1").await?;
    cluster.cut(3, "worker1", Tunnel::Hang)?;
    for response in [client.fresh_dial("worker1").await, client.plain_healthz("worker1").await] {
        ensure!(response.is_err(), "a response through a hanging proxy: {response:?}");
    }
    // The server and its other tunnels stay healthy.
    ensure!(client.call(http::Method::GET, "/readyz", &[], None).await?.status == 200, "/readyz");
    expect_reachable(&client, "worker2").await?;
    cluster.restore_tunnel(3, "worker1")?;
    expect_reachable(&client, "worker1").await
}

async fn server_killed(cluster: Arc<Cluster>) -> Result<()> {
    let client = cluster.client(3).await?;
    expect_reachable(&client, "worker1").await?;
    cluster.stop_apiserver(3, Stop::Kill).await?;
    ensure!(client.fresh_dial("worker1").await.is_err(), "a killed server responded to a fresh dial");
    ensure!(client.plain_healthz("worker1").await.is_err(), "a killed server responded");
    // A crashed server stays listed for a while, so the list does not show that it is up.
    let listed = crate::harness::control_plane::listed_servers(&cluster.client(1).await?).await?;
    ensure!(listed.len() == NODES, "listed: {listed:?}");
    expect_reachable(&cluster.client(1).await?, "worker3").await?;
    cluster.start_apiserver(3)?;
    cluster.wait_servers().await?;
    expect_reachable(&cluster.client(3).await?, "worker1").await
}

async fn kubelet_gone(cluster: Arc<Cluster>) -> Result<()> {
    cluster.servers_follow(false);
    let client = cluster.client(1).await?;
    expect_reachable(&client, "worker3").await?;
    cluster.power_off("worker3").await?;
    for i in 1..=NODES {
        let client = cluster.client(i).await?;
        let fresh = client.fresh_dial("worker3").await?;
        // The response equals that of a cut tunnel. The only difference is that the entire column is broken.
        ensure!(is_broken(&fresh), "fresh dial by server {i}: {fresh:?}");
        ensure!(client.plain_healthz("worker3").await?.status == 503, "healthz by server {i}");
    }
    cluster.reconnect("worker3").await?;
    cluster.wait_node_back("worker3", None).await?;
    expect_reachable(&client, "worker3").await
}

async fn unhealthy_kubelet(cluster: Arc<Cluster>) -> Result<()> {
    let client = cluster.client(1).await?;
    cluster.set_kubelet_healthy("worker2", false)?;
    let plain = client.plain_healthz("worker2").await?;
    ensure!(plain.status == 500 && plain.body.contains("syncloop"), "healthz: {plain:?}");
    let fresh = client.fresh_dial("worker2").await?;
    ensure!(is_reachable(&fresh), "the path must be reachable regardless of the kubelet's health: {fresh:?}");
    cluster.set_kubelet_healthy("worker2", true)?;
    expect_reachable(&client, "worker2").await
}

async fn unknown_node(cluster: Arc<Cluster>) -> Result<()> {
    let client = cluster.client(2).await?;
    for response in [client.fresh_dial("worker9").await?, client.plain_healthz("worker9").await?] {
        ensure!(response.status == 404 && response.has_audit_id(), "{response:?}");
        ensure!(
            response.json()?["reason"] == "NotFound" && response.message() == r#"nodes "worker9" not found"#,
            "{response:?}"
        );
    }
    Ok(())
}

async fn forbidden(cluster: Arc<Cluster>) -> Result<()> {
    let client = Client::new(&cluster.kubeconfig_of("nobody"), "case").await?;
    for response in [client.fresh_dial("worker3").await?, client.plain_healthz("worker3").await?] {
        ensure!(response.status == 403 && response.has_audit_id(), "{response:?}");
        let expected = r#"nodes "worker3" is forbidden: User "nobody" cannot get resource "nodes/proxy" in API group "" at the cluster scope"#;
        ensure!(response.json()?["reason"] == "Forbidden" && response.message() == expected, "{response:?}");
    }
    Ok(())
}

/// Without the Upgrade header, the request gets the kubelet's 404 over a pooled connection, with the API server's audit
/// ID.
async fn upgrade_header_lost(cluster: Arc<Cluster>) -> Result<()> {
    let client = cluster.client(1).await?;
    expect_reachable(&client, "worker2").await?;
    let before = cluster.connects(1, "worker2")?;
    let lost = client.call(http::Method::GET, "/api/v1/nodes/worker2/proxy/maint-probe", &[], None).await?;
    ensure!(!is_reachable(&lost), "a probe without its header looks like a fresh dial: {lost:?}");
    ensure!(cluster.connects(1, "worker2")? == before, "the server dialed again");
    Ok(())
}
