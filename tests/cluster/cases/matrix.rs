//! Runs `maint matrix` on the real control plane. Each fault must be classified exactly, and so must its recovery.

use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout};

use super::{Case, case};
use crate::harness::client::{ApiResponse, Client};
use crate::harness::control_plane::Stop;
use crate::harness::net::{NODES, address};
use crate::harness::proxy::{SLOW, Tunnel};
use crate::harness::wait::{self, Limit};
use crate::harness::{Cluster, node_name};

pub fn cases() -> Vec<Case> {
    vec![
        case("matrix::responses_to_the_probes", probe_responses),
        case("matrix::each_path_cut_in_both_ways", each_path),
        case("matrix::row_everything_and_node_down", shapes),
        case("matrix::forbidden_wrong_certificate_and_slow", unusual_responses),
        case("matrix::a_hang_delays_no_other_path", hang),
        case("matrix::api_server_stopped_and_killed", server_down),
    ]
}

pub const ALL_REACHABLE: &str = "... ... ...";
const SWEEP: Limit = Limit::seconds("sweep", 60);

/// One document of `maint matrix -o json`.
pub struct Report(pub Value);

impl Report {
    fn paths(&self) -> &[Value] {
        self.0["cells"].as_array().map_or(&[], Vec::as_slice)
    }

    /// One row per API server: `.` reachable, `x` broken, `u` unhealthy, `d` server down, `?` unknown.
    fn symbols(&self) -> String {
        let sign = |path: &Value| match path["verdict"].as_str() {
            Some("green") => '.',
            Some("broken") => 'x',
            Some("unhealthy") => 'u',
            Some("server-down") => 'd',
            _ => '?',
        };
        self.paths().chunks(NODES).map(|row| row.iter().map(sign).collect()).collect::<Vec<String>>().join(" ")
    }

    /// Checks the cells and the shape, and that the report contains `text`.
    pub fn ensure_matches(&self, symbols: &str, shape: &str, text: &str) -> Result<()> {
        let fits = self.symbols() == symbols && self.0["shape"] == shape && self.0.to_string().contains(text);
        ensure!(fits, "expected `{symbols}`, {shape}, `{text}`; found `{}`: {}", self.symbols(), self.0);
        Ok(())
    }

    /// The indexes of the cells that took at least `time`.
    fn slower_than(&self, time: Duration) -> Vec<usize> {
        let slow = |path: &Value| path["milliseconds"].as_u64().map(Duration::from_millis) >= Some(time);
        self.paths().iter().enumerate().filter(|(_, path)| slow(path)).map(|(position, _)| position).collect()
    }
}

/// A `maint matrix --watch`, killed on drop.
pub struct Watch {
    _child: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Watch {
    /// Starts a `maint matrix -o json` command with `--watch`.
    pub async fn start(cluster: &Cluster, mut command: Command) -> Result<Self> {
        command.args(["--watch", "--every", "1s"]).stdout(Stdio::piped());
        let mut child = cluster.spawn_in_hub(command).await?;
        Ok(Self { lines: BufReader::new(child.stdout.take().context("no output")?).lines(), _child: child })
    }

    /// The next sweep in which something changed.
    pub async fn next(&mut self) -> Result<Report> {
        Ok(Report(serde_json::from_str(&self.lines.next_line().await?.context("the watch has ended")?)?))
    }
}

fn command(cluster: &Cluster, flags: &[&str]) -> Result<Command> {
    let mut command = Command::new(cluster.maint_binary());
    command.env_clear().env("KUBECONFIG", cluster.kubeconfig_path()).args(["matrix", "-o", "json"]).args(flags);
    Ok(command)
}

/// Runs one sweep and checks its exit code.
async fn sweep(cluster: &Cluster, flags: &[&str], exit: i32) -> Result<Report> {
    let output = cluster.run_in_hub(command(cluster, flags)?, SWEEP).await?;
    ensure!(output.status.code() == Some(exit), "expected exit code {exit}: {output:?}");
    Ok(Report(serde_json::from_slice(&output.stdout)?))
}

fn paths() -> impl Iterator<Item = (usize, usize)> {
    (1..=NODES).flat_map(|i| (1..=NODES).map(move |j| (i, j)))
}

/// The status code, whether the API server added its audit ID, and a part of the body.
type Expected = (u16, bool, &'static str);

fn ensure_response(row: &str, response: &ApiResponse, (code, has_audit_id, part): Expected) -> Result<()> {
    let fits = response.status == code && response.has_audit_id() == has_audit_id && response.body.contains(part);
    ensure!(fits, "{row}: {response:?}");
    Ok(())
}

/// The real API server's responses to both probes, which maint classifies and the simulator imitates.
async fn probe_responses(cluster: Arc<Cluster>) -> Result<()> {
    const REACHED: Expected = (404, false, "404 page not found\n");
    const HEALTHY: Expected = (200, true, "ok");
    const BROKEN: Expected = (500, true, "error dialing backend: ");
    const UNREACHABLE: Expected = (503, true, "error trying to reach service: ");
    const UNKNOWN: Expected = (404, true, r#"nodes \"worker9\" not found"#);
    const FORBIDDEN: Expected = (403, true, r#"cannot get resource \"nodes/proxy\""#);
    let admin = cluster.client(1).await?;
    let nobody = Client::new(&cluster.kubeconfig_of("nobody"), "case").await?;
    for (row, client, node, tunnel, is_healthy, fresh, plain) in [
        ("healthy", &admin, "worker2", Tunnel::Pass, true, REACHED, HEALTHY),
        ("hidden by the pooled connection", &admin, "worker2", Tunnel::CutKeepingLive, true, BROKEN, HEALTHY),
        ("cut", &admin, "worker2", Tunnel::Cut, true, BROKEN, UNREACHABLE),
        ("unhealthy", &admin, "worker2", Tunnel::Pass, false, REACHED, (500, true, "syncloop")),
        ("unknown node", &admin, "worker9", Tunnel::Pass, true, UNKNOWN, UNKNOWN),
        ("forbidden", &nobody, "worker2", Tunnel::Pass, true, FORBIDDEN, FORBIDDEN),
    ] {
        cluster.cut(1, "worker2", tunnel)?;
        cluster.set_kubelet_healthy("worker2", is_healthy)?;
        ensure_response(row, &client.fresh_dial(node).await?, fresh)?;
        ensure_response(row, &client.plain_healthz(node).await?, plain)?;
    }
    // Only the Upgrade header makes the API server dial again.
    let before = cluster.connects(1, "worker2")?;
    let pooled = admin.call(http::Method::GET, "/api/v1/nodes/worker2/proxy/maint-probe", &[], None).await?;
    ensure!(pooled.has_audit_id() && cluster.connects(1, "worker2")? == before, "without the header: {pooled:?}");
    admin.fresh_dial("worker2").await?;
    ensure!(cluster.connects(1, "worker2")? > before, "the API server did not dial again");
    Ok(())
}

async fn each_path(cluster: Arc<Cluster>) -> Result<()> {
    sweep(&cluster, &[], 0).await?.ensure_matches(ALL_REACHABLE, "whole", "")?;
    let mut cuts = 0;
    for (i, j) in paths() {
        let (server, node) = (node_name(i), node_name(j));
        let (mut symbols, position) = (ALL_REACHABLE.to_string(), (i - 1) * (NODES + 1) + j - 1);
        symbols.replace_range(position..=position, "x");
        let text = match i == j {
            true => {
                format!("both are on the same node, where k3s uses no tunnel, so try restarting the kubelet on {node}")
            }
            false => format!("API server {server} has no session to {node}'s agent"),
        };
        for how in [Tunnel::Cut, Tunnel::CutKeepingLive] {
            cluster.cut(i, &node, how)?;
            let report = sweep(&cluster, &[], 3).await?;
            report.ensure_matches(&symbols, "pair", &text)?;
            let named = &report.0["suspects"][0]["pairs"];
            ensure!(*named == json!([{ "server": server, "node": node }]), "{how:?}: {named}");
            let is_stale = cluster.client(i).await?.plain_healthz(&node).await?.status == 200;
            ensure!(
                is_stale == (how == Tunnel::CutKeepingLive),
                "{server} to {node}, {how:?}: healthz says ok: {is_stale}"
            );
            cluster.restore_tunnel(i, &node)?;
            sweep(&cluster, &[], 0).await?.ensure_matches(ALL_REACHABLE, "whole", "")?;
            cuts += 1;
        }
    }
    println!("\nfigure matrix.cuts_named {cuts} cases");
    Ok(())
}

async fn shapes(cluster: Arc<Cluster>) -> Result<()> {
    let cut = |chosen: fn(usize, usize) -> bool| {
        let state = |i, j| if chosen(i, j) { Tunnel::CutKeepingLive } else { Tunnel::Pass };
        paths().try_for_each(|(i, j)| cluster.cut(i, &node_name(j), state(i, j)))
    };
    cut(|i, j| i == 2 && j != 2)?;
    sweep(&cluster, &[], 3).await?.ensure_matches("... x.x ...", "row", "worker2 probably started late")?;
    cut(|i, j| i != j)?;
    sweep(&cluster, &[], 3).await?.ensure_matches(".xx x.x xx.", "everything", "no single node is at fault")?;
    cut(|_, _| false)?;
    cluster.set_kubelet_healthy("worker3", false)?;
    sweep(&cluster, &[], 3).await?.ensure_matches("..u ..u ..u", "unhealthy", "syncloop failing")?;
    cluster.servers_follow(false);
    cluster.power_off("worker3").await?;
    sweep(&cluster, &[], 3).await?.ensure_matches(
        "..x ..x ..x",
        "column",
        "no API server can open a connection to the kubelet on worker3",
    )?;
    cluster.reconnect("worker3").await
}

async fn unusual_responses(cluster: Arc<Cluster>) -> Result<()> {
    let no_permissions = ["--namespace", "default", "--probe-account", "default"];
    sweep(&cluster, &no_permissions, 4).await?.ensure_matches(
        "??? ??? ???",
        "unknown",
        "needs permission to `get` `nodes/proxy`",
    )?;
    // Use a kubelet's port as an API server. Its certificate comes from another CA.
    let config = cluster.folder().join("stranger.toml");
    std::fs::write(&config, format!("[control_plane.api_servers]\nworker2 = \"{}:10250\"\n", address(2)))?;
    sweep(&cluster, &["--config", &config.to_string_lossy()], 3).await?.ensure_matches(
        "... ddd ...",
        "server-down",
        "certificate",
    )?;
    cluster.cut(1, "worker3", Tunnel::Misrouted)?;
    sweep(&cluster, &[], 3).await?.ensure_matches("..x ... ...", "pair", "another kubelet responded")?;
    cluster.cut(1, "worker3", Tunnel::Slow)?;
    let report = sweep(&cluster, &[], 0).await?;
    ensure!(report.slower_than(SLOW) == [2], "{}", report.0);
    report.ensure_matches(ALL_REACHABLE, "whole", "")
}

async fn hang(cluster: Arc<Cluster>) -> Result<()> {
    const HANG: Duration = Duration::from_secs(20);
    const SOON: Duration = Duration::from_secs(5);
    let (start, before) = (Instant::now(), cluster.connects(3, "worker1")?);
    let dials = || anyhow::Ok(cluster.connects(3, "worker1")? - before);
    cluster.cut(3, "worker1", Tunnel::Hang)?;
    let mut watch = Watch::start(&cluster, command(&cluster, &[])?).await?;
    let report = watch.next().await?;
    report.ensure_matches("... ... x..", "pair", "no response within 12s")?;
    ensure!(report.slower_than(SOON) == [6], "{}", report.0);
    // During the hang, the watch still sees another path of the same API server break and recover.
    for (how, symbols, shape, text) in [
        (Tunnel::CutKeepingLive, "... ... xx.", "row", "no tunnel"),
        (Tunnel::Pass, "... ... x..", "several", "reachable in the last sweep: worker3 to worker2"),
    ] {
        cluster.cut(3, "worker2", how)?;
        tokio::time::timeout(SOON, watch.next())
            .await
            .context("the hang delays others")??
            .ensure_matches(symbols, shape, text)?;
    }
    wait::consistently(HANG.saturating_sub(start.elapsed()), || async {
        ensure!(dials()? == 1, "{} probes hang in the API server", dials()?);
        Ok(())
    })
    .await?;
    cluster.restore_tunnel(3, "worker1")?;
    let healed = watch.next().await?;
    // One more probe adds a fresh dial and a connection for the kubelet's health check.
    ensure!(healed.symbols() == ALL_REACHABLE && dials()? <= 3, "after {} dials: {}", dials()?, healed.0);
    Ok(())
}

/// A stopped server leaves the EndpointSlice immediately, and a killed one stays in it. The matrix expects both.
async fn server_down(cluster: Arc<Cluster>) -> Result<()> {
    for how in [Stop::Term, Stop::Kill] {
        cluster.stop_apiserver(3, how).await?;
        sweep(&cluster, &[], 3).await?.ensure_matches(
            "... ... ddd",
            "server-down",
            "API server worker3 does not respond",
        )?;
        sweep(&cluster, &["--node", "worker1"], 3).await?;
        cluster.start_apiserver(3)?;
        cluster.plane.wait_ready().await?;
        sweep(&cluster, &[], 0).await?.ensure_matches(ALL_REACHABLE, "whole", "")?;
    }
    Ok(())
}
