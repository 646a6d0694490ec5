//! Measures the time, memory and concurrent requests of `maint matrix` with three API servers and 1,000 nodes.

use std::fs;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, BufReader};

use crate::drain::{cpu, memory};
use crate::harness::net::NODES;
use crate::harness::wait::Limit;
use crate::harness::{Cluster, kwok};

/// The target duration of a cold sweep in seconds.
const TARGET_SECONDS: f64 = 30.0;
/// The number of concurrent probes per API server.
const IN_FLIGHT: usize = 12;
const SAMPLE_EVERY: Duration = Duration::from_millis(50);
const CHECK: Limit = Limit::seconds("check", 300);

/// Runs one sweep while no API server is connected to a kubelet, then another through the gate.
pub async fn thousand_nodes(cluster: Arc<Cluster>) -> Result<()> {
    let measured = async {
        let _kwok = kwok::start(&cluster, (0..kwok::NODES).map(kwok::node).collect()).await?;
        sweep(&cluster).await?;
        gate(&cluster).await
    }
    .await;
    measured.and(kwok::remove(&cluster).await)
}

fn maint(cluster: &Cluster, arguments: &[&str]) -> Result<Command> {
    let mut command = Command::new(cluster.maint_binary());
    command.env_clear();
    command.env("KUBECONFIG", cluster.kubeconfig_path()).args(arguments).args(["-o", "json"]).stdout(Stdio::piped());
    Ok(command)
}

async fn sweep(cluster: &Cluster) -> Result<()> {
    let start = Instant::now();
    // With --watch the process outlives its sweep, so its resource usage can still be read.
    let mut child = cluster.spawn_in_hub(maint(cluster, &["matrix", "--watch", "--every", "1h"])?).await?;
    let id = child.id().context("maint has ended")?;
    let mut lines = BufReader::new(child.stdout.take().context("no output")?).lines();
    let (mut peak, mut sample) = (0, tokio::time::interval(SAMPLE_EVERY));
    let line = loop {
        tokio::select! {
            line = lines.next_line() => break line?.context("no report")?,
            _ = sample.tick() => peak = peak.max(sockets(id)?),
        }
    };
    let seconds = start.elapsed().as_secs_f64();
    let report: Value = serde_json::from_str(&line)?;
    ensure!(report["counts"]["green"] == 3_000, "{}: {}", report["counts"], report["suspects"][0]["what"]);
    // Each probe has its own connection. Sockets that stay open are not probes.
    let in_flight = peak.saturating_sub(sockets(id)?);
    println!("\nfigure matrix.3x1000.seconds {seconds:.1} s");
    println!("figure matrix.3x1000.cpu_s {:.1} s", cpu::of_process(id)?);
    println!("figure matrix.3x1000.rss_mib {:.1} MiB", memory::resident(id, "VmHWM")?);
    println!("figure matrix.3x1000.in_flight {in_flight} connections");
    if seconds > TARGET_SECONDS {
        println!("target of {TARGET_SECONDS} s not reached");
    }
    // A connection may still be closing while the next one is opened.
    ensure!((IN_FLIGHT..=2 * NODES * IN_FLIGHT).contains(&in_flight), "{in_flight} connections at a time");
    Ok(())
}

fn sockets(id: u32) -> Result<usize> {
    let open = fs::read_dir(format!("/proc/{id}/fd"))?.flatten().filter_map(|file| fs::read_link(file.path()).ok());
    Ok(open.filter(|target| target.to_string_lossy().starts_with("socket:")).count())
}

/// Checks that the gate's facts are not stale after a long sweep.
async fn gate(cluster: &Cluster) -> Result<()> {
    let start = Instant::now();
    let output = cluster.run_in_hub(maint(cluster, &["check"])?, CHECK).await?;
    println!("figure matrix.3x1000.check_seconds {:.1} s", start.elapsed().as_secs_f64());
    let report: Value = serde_json::from_slice(&output.stdout)?;
    let mut findings = report["nodes"][0]["findings"].as_array().into_iter().flatten();
    let finding =
        findings.find(|finding| finding["id"] == "kubelet-reachability").context("the gate was not evaluated")?;
    ensure!(finding["status"] == "pass" && finding.to_string().contains("3000 paths from 3 API servers"), "{finding}");
    Ok(())
}
