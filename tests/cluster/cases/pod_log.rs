//! Tests the `pod-log` probe with the permissions of `deploy/pod-log`: what it detects, and how quickly.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use http::Method;
use serde_json::json;

use super::deploy::apply;
use super::matrix::Watch;
use super::{Case, case};
use crate::harness::client::Client;
use crate::harness::control_plane::Stop;
use crate::harness::maint::{Maint, NAMESPACE, REPLICAS, wait_served};
use crate::harness::net::NODES;
use crate::harness::objects::is_true;
use crate::harness::proxy::Tunnel;
use crate::harness::wait::{self, Limit};
use crate::harness::{Cluster, node_name};

pub fn cases() -> Vec<Case> {
    vec![
        case("pod_log::least_privilege", least_privilege),
        Case { limit: PERIODS, ..case("pod_log::verdicts_and_delay", verdicts) },
        Case { limit: PERIODS, ..case("pod_log::a_run_counts_each_dial_once", run) },
    ]
}

const PERIODS: Limit = Limit::seconds("periods", 600);
const SETTINGS: &str = "matrix.probe = \"pod-log\"";
const PODS: &str = "/api/v1/namespaces/maint-probe/pods";
const MATRIX: &[&str] = &["matrix", "--probe-account", "maint-probe", "-o", "json"];

/// Applies the manifests and extends the timeouts for the probe. Also returns the service's kubeconfig.
async fn install(cluster: &Arc<Cluster>) -> Result<(Maint, PathBuf)> {
    apply(cluster, "tests/fixtures/deploy-pod-log", &[]).await?;
    wait_served(cluster).await?;
    wait_pods(cluster, NODES).await?;
    let mut maint = Maint::from_manifests(cluster).await?;
    for key in ["start_timeout_seconds", "handover_timeout_seconds", "verify_timeout_seconds"] {
        maint.set_run(key, 300, SETTINGS)?;
    }
    Ok((maint, cluster.kubeconfig_for(NAMESPACE, "maint").await?))
}

async fn wait_pods(cluster: &Cluster, count: usize) -> Result<()> {
    wait::until(wait::CONTROLLERS, format!("{count} pods of the probe"), || async {
        let pods = cluster.client(1).await?.list(PODS).await?;
        Ok((pods.len() == count && pods.iter().all(|pod| is_true(pod, "Ready"))).then_some(()))
    })
    .await
}

/// The URL path that the probe requests for a node.
async fn log_of(cluster: &Cluster, node: &str) -> Result<String> {
    let pods = cluster.client(1).await?.list(&format!("{PODS}?fieldSelector=spec.nodeName%3D{node}")).await?;
    let name = pods.first().and_then(|pod| pod["metadata"]["name"].as_str()).context("no pod")?;
    Ok(format!("{PODS}/{name}/log?insecureSkipTLSVerifyBackend=true"))
}

async fn least_privilege(cluster: Arc<Cluster>) -> Result<()> {
    let (maint, service) = install(&cluster).await?;
    let probe = cluster.kubeconfig_for(NAMESPACE, "maint-probe").await?;
    let log = log_of(&cluster, "worker1").await?;
    for (who, path, code) in [
        (&probe, log.as_str(), 200),
        (&service, log.as_str(), 403),
        (&probe, "/api/v1/nodes/worker1/proxy/healthz", 403),
        (&probe, "/api/v1/namespaces/maint/pods/any/log", 403),
        (&probe, PODS, 403),
    ] {
        let response = Client::new(who, "case").await?.call(Method::GET, path, &[], None).await?;
        ensure!(response.status == code, "{} {path}: {response:?}", who.display());
    }
    // Without the probe setting, the result is unknown.
    maint.write_settings("")?;
    maint.cli_as(&service, 1, MATRIX, 4).await.map(drop)
}

async fn verdicts(cluster: Arc<Cluster>) -> Result<()> {
    let (maint, service) = install(&cluster).await?;
    let (client, log) = (cluster.client(1).await?, log_of(&cluster, "worker2").await?);
    // A request right after another one reuses its connection and hides the cut.
    for how in [Tunnel::Pass, Tunnel::CutKeepingLive] {
        cluster.cut(1, "worker2", how)?;
        ensure!(client.call(Method::GET, &log, &[], None).await?.status == 200, "{how:?}");
    }
    // This probe cannot detect an unhealthy kubelet.
    cluster.set_kubelet_healthy("worker1", false)?;
    let (mark, start) = (cluster.audit_mark(), Instant::now());
    let mut watch = Watch::start(&cluster, maint.command_as(&service, 1, MATRIX)?).await?;
    watch.next().await?.ensure_matches(
        ".x. ... ...",
        "pair",
        "API server worker1 has no session to worker2's agent",
    )?;
    println!("\nfigure matrix.pod_log.first_answer {:.1} s", start.elapsed().as_secs_f64());

    let start = Instant::now();
    cluster.restore_tunnel(1, "worker2")?;
    cluster.cut(2, "worker1", Tunnel::CutKeepingLive)?;
    let orphan = json!({ "propagationPolicy": "Orphan" });
    let daemon_set = "/apis/apps/v1/namespaces/maint-probe/daemonsets/maint-probe";
    client.delete(daemon_set, Some(&orphan)).await?;
    wait::until(wait::CONTROLLERS, "the DaemonSet to go", || async {
        Ok(client.find(daemon_set).await?.is_none().then_some(()))
    })
    .await?;
    client.delete(&format!("{PODS}?fieldSelector=spec.nodeName%3Dworker3"), None).await?;
    cluster.stop_apiserver(3, Stop::Kill).await?;
    let report = watch.next().await?;
    for text in ["no pod in namespace maint-probe is running on worker3", "the pod-log probe is weak"] {
        report.ensure_matches("..? x.? ddd", "several", text)?;
    }
    println!("figure matrix.pod_log.cut_seen {:.1} s", start.elapsed().as_secs_f64());
    let requests = cluster.audit_since(&mark)?;
    ensure!(requests.0.iter().all(|entry| entry.resource != "nodes/proxy"), "nodes/proxy was requested");
    Ok(())
}

/// A run polls every few seconds, yet each of its log requests causes a new dial.
async fn run(cluster: Arc<Cluster>) -> Result<()> {
    let (mut maint, _) = install(&cluster).await?;
    cluster.servers_follow(false);
    let dials = || (1..=NODES).map(|j| cluster.connects(1, &node_name(j))).sum::<Result<u64>>();
    let (mark, before) = (cluster.audit_mark(), dials()?);
    maint.start(REPLICAS[0], 1)?;
    maint.create_run("by-logs", "worker3", "reboot", "pod", json!({})).await?;
    maint.wait_phase("by-logs", "Verifying", PERIODS).await?;
    let (start, returned) = (Instant::now(), cluster.connects(1, "worker3")?);
    let maintenance = maint.wait_phase("by-logs", "Succeeded", PERIODS).await?;
    maint.stop(REPLICAS[0]);
    println!("\nfigure matrix.pod_log.two_sweeps {:.1} s", start.elapsed().as_secs_f64());
    ensure!(maintenance["status"]["matrix"]["after"] == "9/9 (weak probe pod-log)", "{}", maintenance["status"]);
    ensure!(cluster.connects(1, "worker3")? >= returned + 2, "two sweeps on less than two dials");
    let log = cluster.audit_since(&mark)?.by(&Maint::user("maint-probe"));
    let requests = log.0.iter().filter(|entry| entry.server == 1 && entry.resource == "pods/log");
    let requests = u64::try_from(requests.filter(|entry| entry.stage == "ResponseComplete").count())?;
    ensure!(requests == dials()? - before, "{requests} requests, {} dials", dials()? - before);
    Ok(())
}
