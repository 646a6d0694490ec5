//! Runs `maint check` and `maint plan` with the default gates on a large fake cluster, over HTTPS on loopback.
//!
//! The cluster has `MAINT_SCALE_NODES` nodes (default 100, and 12 in a dump). Measure on an idle machine with
//! `MAINT_SCALE_NODES=5000 cargo test --release --test it scale -- --nocapture --test-threads 1`.
//! `MAINT_TEST_BINARY=PATH` measures that binary, so that the tests themselves need no optimized build.

#![expect(clippy::disallowed_methods, reason = "real time is what is measured")]

mod dump;
mod objects;
mod server;

use std::path::Path;
use std::process::{Output, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use objects::{Cluster, VOLUMES_PER_NODE, worker};
use server::Servers;

/// The interval and maximum number of reads of the process's peak memory.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
const MAX_POLLS: u32 = 60_000;

fn nodes() -> usize {
    nodes_or(100)
}

fn nodes_or(default: usize) -> usize {
    std::env::var("MAINT_SCALE_NODES").map_or(default, |text| text.parse().expect("a number of nodes"))
}

/// A process's memory, in bytes.
#[derive(Clone, Copy, Default)]
struct Memory {
    /// The peak so far.
    peak: usize,
    /// The resident pages of the binary and its libraries.
    code: usize,
}

fn memory_of(process: u32) -> Option<Memory> {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let bytes = |key: &str| Some(status.split_once(key)?.1.split_whitespace().next()?.parse::<usize>().ok()? * 1024);
    Some(Memory { peak: bytes("VmHWM:")?, code: bytes("RssFile:")? })
}

/// How long a subcommand took.
struct Times {
    total: Duration,
    /// The part after the last response.
    evaluating: Duration,
}

/// Runs a subcommand, passes its exit code and output to `verify`, and prints its figures.
async fn measure(name: &str, nodes: usize, storage: bool, command: &[&str], verify: impl Fn(i32, &str)) -> Times {
    let folder = tempfile::tempdir().expect("a folder");
    let servers = Arc::new(Servers { cluster: Cluster::new(nodes), storage, sent: Mutex::new((0, Instant::now())) });
    let _serving = servers.start(folder.path()).await;
    let arguments = [command, &["--kubeconfig", "kubeconfig", "--config", "maint.toml"]].concat();
    let started = Instant::now();
    let (output, Memory { peak, .. }) = run_measured(folder.path(), &arguments).await;
    let (bytes, last) = *servers.sent.lock().expect("not poisoned");
    let (total, evaluating) = (started.elapsed(), last.elapsed());
    verify(output.status.code().expect("not killed"), &String::from_utf8_lossy(&output.stdout));
    let name = format!("{}.{nodes}{name}", command[0]);
    println!("\nfigure {name}.seconds {:.2} s", total.as_secs_f64());
    println!("figure {name}.after_answers.seconds {:.2} s", evaluating.as_secs_f64());
    println!("figure {name}.peak_mb {} MB", peak / 1_000_000);
    println!("figure {name}.read_mb {} MB", bytes / 1_000_000);
    Times { total, evaluating }
}

/// Runs maint in a directory, and also returns its memory.
async fn run_measured(folder: &Path, arguments: &[&str]) -> (Output, Memory) {
    let binary = std::env::var_os("MAINT_TEST_BINARY").unwrap_or_else(|| env!("CARGO_BIN_EXE_maint").into());
    let mut command = tokio::process::Command::new(binary);
    command.args(arguments).stderr(Stdio::piped());
    command.env_clear().env("LANG", "C.UTF-8").current_dir(folder).stdout(Stdio::piped()).kill_on_drop(true);
    let child = command.spawn().expect("the binary runs");
    let (process, mut memory) = (child.id().expect("running"), Memory::default());
    let mut end = std::pin::pin!(child.wait_with_output());
    for _ in 0..MAX_POLLS {
        match tokio::time::timeout(POLL_INTERVAL, &mut end).await {
            Ok(output) => return (output.expect("its output"), memory),
            Err(_) => memory = memory_of(process).unwrap_or(memory),
        }
    }
    panic!("maint has not ended after {:?}", POLL_INTERVAL * MAX_POLLS);
}

#[tokio::test]
async fn one_node() {
    let (nodes, volumes) = (nodes(), nodes() * VOLUMES_PER_NODE);
    measure("", nodes, true, &["check", &worker(7)], |code, text| {
        assert_eq!(code, 0, "{text}");
        for counted in [
            format!(" {} other nodes are Ready", nodes - 1),
            format!(" {volumes} Longhorn volumes healthy"),
            format!(" {nodes} Longhorn nodes Ready"),
            "on node-00007 queries maint".to_owned(),
            "9 pods".to_owned(),
            " 3 paths involving node-00007 reachable".to_owned(),
        ] {
            assert!(text.contains(&counted), "no `{counted}` in {text}");
        }
    })
    .await;
}

#[tokio::test]
async fn one_node_without_volumes() {
    measure(".no_volumes", nodes(), false, &["check", &worker(7)], |code, text| {
        assert!(code == 0 && text.contains(&format!(" {} other nodes are Ready", nodes() - 1)), "{text}");
    })
    .await;
}

#[tokio::test]
async fn every_node() {
    let nodes = nodes_or(crate::size::pick(20, 100, 100));
    measure(".all", nodes, true, &["check"], |code, text| {
        let summary = text.lines().next().unwrap_or_default();
        // The shipped dump has a last replica on worker1. The summary names five of the other nodes.
        assert!(code == 3 && summary.starts_with("BLOCKED worker1; "), "{text}");
        assert!(summary.ends_with(&format!(" and {} more", nodes - 6)), "{text}");
        // A slow machine may not finish a large matrix within the sweep's time limit, which maint reports.
        let mut unknown = text.lines().filter(|line| line.starts_with("  ? "));
        assert!(unknown.all(|line| line.contains("hanging or slow")), "{text}");
    })
    .await;
}

/// Plans for all nodes of the cluster, and of one a tenth of its size.
#[tokio::test]
async fn plan_for_all_nodes() {
    let plan = |nodes: usize| {
        measure(".all", nodes, true, &["plan", "-o", "json"], move |code, text| {
            let report: serde_json::Value = serde_json::from_str(text).expect("JSON");
            let entries = report["nodes"].as_array().expect("nodes");
            let blocked: Vec<_> =
                entries.iter().filter(|entry| entry["verdict"] == "blocked").map(|entry| &entry["node"]).collect();
            assert!(code == 3 && entries.len() == nodes && blocked == ["worker1"], "{text}");
            assert_eq!(entries.iter().filter(|entry| entry["drain"]["pods"] == 9).count(), nodes - 3, "{text}");
        })
    };
    let many = nodes_or(crate::size::pick(12, 40, 40));
    let few = (many / 10).max(6);
    let (small, large) = (plan(few).await, plan(many).await);
    let name = format!("plan.{few}_to_{many}");
    println!("figure {name}.ratio {:.1} times", large.total.div_duration_f64(small.total));
    println!("figure {name}.after_answers.ratio {:.1} times", large.evaluating.div_duration_f64(small.evaluating));
}
