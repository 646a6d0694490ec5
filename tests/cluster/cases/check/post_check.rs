//! Tests `maint post-check` and multi-sweep `maint matrix` against real API servers and tunnels.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::super::{Case, case};
use super::{Run, maint};
use crate::harness::audit::Entry;
use crate::harness::control_plane::Stop;
use crate::harness::net::NODES;
use crate::harness::proxy::Tunnel;
use crate::harness::{Cluster, wait};

pub fn cases() -> Vec<Case> {
    vec![
        case("post_check::healthy", healthy),
        case("post_check::cut_tunnel", cut_tunnel),
        case("post_check::api_server_killed", api_server_killed),
        case("post_check::heals_while_it_waits", recovers),
    ]
}

async fn run_maint(cluster: &Cluster, arguments: &[&str]) -> Result<Run> {
    maint(cluster, &cluster.kubeconfig_path(), arguments).await
}

fn line<'a>(report: &'a Value, id: &str) -> Result<&'a Value> {
    let lines = report["lines"].as_array().context("no lines")?;
    lines.iter().find(|line| line["id"] == id).with_context(|| format!("no line {id}: {report}"))
}

/// A healthy cluster passes in text and JSON output, and maint writes nothing.
async fn healthy(cluster: Arc<Cluster>) -> Result<()> {
    let mark = cluster.audit_mark();
    let run = run_maint(&cluster, &["post-check", "--settle", "3s", "--timeout", "50s"]).await?;
    ensure!(run.exit == 0 && run.stdout.starts_with("CLEAR "), "{run:?}");
    ensure!(run.stderr.contains("the cluster to stay healthy for 3s"), "no progress message: {}", run.stderr);
    let run = run_maint(&cluster, &["post-check", "--timeout", "0s", "-o", "json"]).await?;
    let report: Value = serde_json::from_str(&run.stdout)?;
    ensure!(run.exit == 0 && report["verdict"] == "clear" && run.stderr.is_empty(), "{run:?}");
    let paths = line(&report, "kubelet-reachability")?["message"].as_str().unwrap_or_default().to_owned();
    ensure!(paths.contains("9 paths from 3 API servers to the kubelets reachable"), "{paths}");
    let boots = line(&report, "boots")?["evidence"].as_array().map_or(0, Vec::len);
    ensure!(boots == NODES, "{boots} boots: {report}");
    let log = cluster.audit_since(&mark)?.by("maint/");
    ensure!(!log.0.is_empty() && log.writes().is_empty(), "{} requests, writes: {:?}", log.0.len(), log.writes());
    Ok(())
}

/// Cutting one path, with or without its existing connections, makes maint report exactly that path.
async fn cut_tunnel(cluster: Arc<Cluster>) -> Result<()> {
    for (number, node, mode) in [(1, "worker2", Tunnel::Cut), (3, "worker1", Tunnel::CutKeepingLive)] {
        cluster.cut(number, node, mode)?;
        let result = expect_broken_path(&cluster, number, node).await;
        cluster.restore_tunnel(number, node)?;
        result?;
    }
    let run = run_maint(&cluster, &["matrix", "--sweeps", "3", "--every", "1s"]).await?;
    ensure!(run.exit == 0 && run.stdout.contains(", 3 sweeps, new connections, "), "healed: {run:?}");
    Ok(())
}

async fn expect_broken_path(cluster: &Cluster, number: usize, node: &str) -> Result<()> {
    let sentence = format!("API server worker{number} has no session to {node}'s agent");
    let run = run_maint(cluster, &["post-check", "--timeout", "0s"]).await?;
    ensure!(run.exit == 3, "{run:?}");
    ensure!(run.stdout.starts_with("BLOCKED by kubelet-reachability (KubeletUnreachable)"), "{}", run.stdout);
    ensure!(run.stdout.contains(&sentence) && run.stdout.contains("all other paths work"), "{}", run.stdout);
    ensure!(run.stdout.contains("maint does not fix this automatically"), "{}", run.stdout);
    let run = run_maint(cluster, &["matrix", "--sweeps", "2", "--every", "1s", "-o", "json"]).await?;
    let report: Value = serde_json::from_str(&run.stdout)?;
    let pair = &report["suspects"][0]["pairs"];
    let expected = serde_json::json!([{ "server": format!("worker{number}"), "node": node }]);
    ensure!(run.exit == 3 && report["shape"] == "pair" && *pair == expected, "exit {}: {report}", run.exit);
    // A third node's row and column do not contain the broken path.
    let other =
        (1..=NODES).map(|i| format!("worker{i}")).find(|name| *name != format!("worker{number}") && name != node);
    let run = run_maint(cluster, &["matrix", "--node", &other.context("a third node")?]).await?;
    ensure!(run.exit == 0 && run.stdout.starts_with("HEALTHY 5 of 5"), "{run:?}");
    Ok(())
}

/// A stopped API server fails the check and is reported by name.
async fn api_server_killed(cluster: Arc<Cluster>) -> Result<()> {
    cluster.stop_apiserver(3, Stop::Kill).await?;
    let run = run_maint(&cluster, &["post-check", "--timeout", "0s"]).await;
    cluster.start_apiserver(3)?;
    cluster.wait_servers().await?;
    let run = run?;
    ensure!(run.exit == 3 && run.stdout.contains("API server worker3"), "{run:?}");
    ensure!(run.stdout.contains("APIServerNotReady") && run.stdout.contains("APIServerUnreachable"), "{run:?}");
    Ok(())
}

/// post-check waits, reports what it is waiting for, and passes once the path is restored.
async fn recovers(cluster: Arc<Cluster>) -> Result<()> {
    cluster.cut(2, "worker3", Tunnel::Cut)?;
    let mark = cluster.audit_mark();
    let restoring = async {
        // Restore the path as soon as maint has probed it.
        let seen = wait::until(wait::SHORT, "maint to probe the broken path", || async {
            let log = cluster.audit_since(&mark)?.by("maint/");
            let dialled = |entry: &Entry| {
                let of_pair = entry.server == 2 && entry.resource == "nodes/proxy" && entry.name == "worker3";
                of_pair && entry.stage == "ResponseComplete" && entry.code == 500
            };
            Ok(log.0.iter().any(dialled).then_some(()))
        });
        seen.await.and(cluster.restore_tunnel(2, "worker3"))
    };
    let arguments = ["post-check", "--settle", "2s", "--timeout", "50s"];
    let (run, restored) = tokio::join!(run_maint(&cluster, &arguments), restoring);
    restored?;
    let run = run?;
    ensure!(run.exit == 0 && run.stdout.starts_with("CLEAR "), "{run:?}");
    ensure!(run.stderr.contains("API server worker2 has no session to worker3's agent"), "{}", run.stderr);
    Ok(())
}
