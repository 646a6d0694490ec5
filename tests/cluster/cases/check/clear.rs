//! Exit code 0: a healthy cluster, with and without optional components.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use maint_core::api::{Moment, Policy};
use maint_core::config::Settings;
use maint_core::gates::GATES;
use maint_engine::client::AccessOptions;
use maint_engine::observe::Observer;
use maint_engine::ports::{Observe as _, Wanted};
use maint_engine::runtime::Clock;
use serde_json::Value;

use super::super::{Case, case};
use super::{CheckOutput, check, maint};
use crate::harness::longhorn::NAMESPACE;
use crate::harness::net::NODES;
use crate::harness::{Cluster, longhorn, objects};

/// The number of sweeps whose median duration is reported.
const SWEEPS: usize = 15;

pub fn cases() -> Vec<Case> {
    vec![
        case("check::healthy", healthy),
        case("check::without_autoscaler", without_autoscaler),
        case("check::without_longhorn", without_longhorn),
        case("check::matrix_covers_all_paths", matrix),
    ]
}

/// Asserts a clear result whose only warnings are `warned`. None says only that maint is not installed.
fn expect_clear(output: &CheckOutput, warned: &[(&str, &str)]) -> Result<()> {
    output.expect(0, "block", "unknown", &[])?;
    let warnings: Vec<_> = output
        .findings()
        .iter()
        .filter(|finding| finding["status"] == "warn")
        .map(|finding| (finding["id"].as_str().unwrap_or(""), finding["reason"].as_str().unwrap_or("")))
        .collect();
    ensure!(warnings == warned, "warnings {warnings:?}, expected {warned:?}");
    Ok(())
}

async fn healthy(cluster: Arc<Cluster>) -> Result<()> {
    let mark = cluster.audit_mark();
    let output = check(&cluster, &cluster.kubeconfig_path(), &["worker2"]).await?;
    expect_clear(&output, &[])?;
    let gates: Vec<_> = output.findings().iter().filter_map(|finding| finding["id"].as_str()).collect();
    let enabled =
        GATES.iter().filter(|gate| gate.default_policy != Policy::Off && gate.moments.contains(&Moment::Start));
    let all: Vec<_> = enabled.map(|gate| gate.id.as_str()).collect();
    ensure!(gates == all, "gates {gates:?}");
    for gate in all {
        ensure!(output.text.contains(&format!(" {gate} ")), "the text output lacks {gate}:\n{}", output.text);
    }
    for (gate, part) in [
        ("coredns-hpa", "HorizontalPodAutoscaler kube-system/coredns is active"),
        ("longhorn-volumes", "3 Longhorn volumes healthy (2 attached)"),
        ("longhorn-system", "3 Longhorn nodes Ready; instance managers and disks are healthy"),
        ("control-plane", "checked API servers worker1, worker2, worker3; 2 of 3 etcd voters healthy without worker2"),
        ("kubelet-reachability", "9 paths from 3 API servers to the kubelets reachable"),
    ] {
        let message = output.finding(gate)?["message"].as_str().unwrap_or("");
        ensure!(message.contains(part) && output.text.contains(part), "{gate} says {message}");
    }
    // Check all nodes at once, and verify that maint wrote nothing.
    let output = check(&cluster, &cluster.kubeconfig_path(), &[]).await?;
    let nodes = output.report["nodes"].as_array().map_or(0, Vec::len);
    ensure!(output.exit == 0 && nodes == NODES, "all nodes: exit {}, {nodes} nodes:\n{}", output.exit, output.text);
    let log = cluster.audit_since(&mark)?.by("maint/");
    ensure!(!log.0.is_empty() && log.writes().is_empty(), "{} requests, writes: {:?}", log.0.len(), log.writes());
    Ok(())
}

async fn without_autoscaler(cluster: Arc<Cluster>) -> Result<()> {
    cluster.client(1).await?.delete(objects::COREDNS_HPA, None).await?;
    let output = check(&cluster, &cluster.kubeconfig_path(), &["worker2"]).await?;
    expect_clear(&output, &[("coredns-hpa", "CoreDNSFloorMissing")])
}

async fn without_longhorn(cluster: Arc<Cluster>) -> Result<()> {
    let client = cluster.client(1).await?;
    longhorn::remove(&client).await?;
    let result = check_without_longhorn(&cluster).await;
    // Restore the CRDs even after a failure, because the other cases need them.
    cluster.longhorn.create(&client).await?;
    result
}

async fn check_without_longhorn(cluster: &Cluster) -> Result<()> {
    let output = check(cluster, &cluster.kubeconfig_path(), &["worker2"]).await?;
    expect_clear(&output, &[])?;
    for gate in ["longhorn-volumes", "longhorn-system"] {
        let finding = output.finding(gate)?;
        let absent = finding["status"] == "not-applicable" && finding["reason"] == "NotInstalled";
        ensure!(absent, "in {NAMESPACE}: {finding}");
    }
    Ok(())
}

/// Checks that hundreds of probes of a healthy cluster all pass, and measures the sweep duration.
async fn matrix(cluster: Arc<Cluster>) -> Result<()> {
    for _ in 0..5 {
        let run = maint(&cluster, &cluster.kubeconfig_path(), &["matrix", "-o", "json"]).await?;
        let report: Value = serde_json::from_str(&run.stdout)?;
        ensure!(run.exit == 0 && report["counts"]["green"] == 9, "exit {}: {}", run.exit, run.stdout);
    }
    let options = AccessOptions { kubeconfig: Some(cluster.kubeconfig_path()), ..AccessOptions::default() };
    let observer = Observer::connect(&options, Arc::new(Settings::default()), Clock::real()).await?;
    let expected = Wanted {
        sources: Wanted::PROBE_SOURCES.iter().copied().chain([maint_core::api::SourceId::Matrix]).collect(),
        target: None,
        all_paths: false,
    };
    let mut taken = Vec::new();
    for sweep in 0..SWEEPS {
        let start = std::time::Instant::now();
        let facts = observer.observe(&expected).await;
        taken.push(start.elapsed().as_secs_f64() * 1_000.0);
        let matrix = facts.matrix.known().context("no matrix")?;
        let failed: Vec<_> = matrix.paths.iter().filter(|path| path.verdict.as_str() != "green").collect();
        ensure!(matrix.paths.len() == NODES * NODES && failed.is_empty(), "sweep {sweep}: {failed:?}");
    }
    taken.sort_by(f64::total_cmp);
    println!("\nfigure matrix.3x3.ms {:.0} ms", taken[SWEEPS / 2]);
    Ok(())
}
