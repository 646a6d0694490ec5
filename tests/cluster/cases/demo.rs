//! Runs the real kubectl against the simulated cluster of `maint demo --serve`.

use std::process::Stdio;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;

use super::{Case, case};
use crate::harness::Cluster;

/// The kubectl commands in order, each with a part of its expected output (whitespace normalized).
const COMMANDS: &[(&str, &str)] = &[
    ("get nodes,maintenances", "node/n1 Ready control-plane,etcd"),
    ("get mnt", "n2 reboot Succeeded Proven"),
    ("get pods -A -o wide", "1/1 Running"),
    ("describe node n1", "Unschedulable: false"),
    ("describe maintenances", "Outcome: Proven"),
    ("cordon n2", "node/n2 cordoned"),
    ("get node n2", "n2 Ready,SchedulingDisabled"),
    ("drain n2 --ignore-daemonsets --timeout 60s", "node/n2 drained"),
    ("uncordon n2", "node/n2 uncordoned"),
];

pub fn cases() -> Vec<Case> {
    vec![case("demo::kubectl_works_on_it", kubectl_works_on_it)]
}

async fn kubectl_works_on_it(cluster: Arc<Cluster>) -> Result<()> {
    let home = tempfile::tempdir()?;
    let mut demo = Command::new(cluster.maint_binary())
        .args(["demo", "--speed", "100000", "--scenario", "smooth", "--serve"])
        .env("TMPDIR", home.path())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let (mut lines, mut demo_output) =
        (BufReader::new(demo.stdout.take().context("its output")?).lines(), String::new());
    while !demo_output.split_once("KUBECONFIG=").is_some_and(|(_, rest)| rest.contains("Press Ctrl-C to stop")) {
        demo_output += &lines.next_line().await?.with_context(|| format!("the demo ended: {demo_output}"))?;
        demo_output.push('\n');
    }
    let kubeconfig =
        demo_output.split_whitespace().find_map(|word| word.strip_prefix("KUBECONFIG=")).context("no path")?;
    for (arguments, expected) in COMMANDS {
        let mut kubectl = Command::new(cluster.kubectl());
        kubectl.args(arguments.split(' ')).env_clear().env("KUBECONFIG", kubeconfig).env("HOME", home.path());
        let output = kubectl.kill_on_drop(true).output().await?;
        let printed = String::from_utf8_lossy(&output.stdout).split_whitespace().collect::<Vec<_>>().join(" ");
        ensure!(
            output.status.success() && printed.contains(expected),
            "kubectl {arguments} does not print `{expected}`: {output:?}"
        );
    }
    Ok(())
}
