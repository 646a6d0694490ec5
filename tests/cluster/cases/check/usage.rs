//! Connection and usage errors produce one clear message that states the problem and gives a hint.

use std::process::Command;
use std::sync::Arc;

use anyhow::{Result, ensure};

use super::super::{Case, case};
use super::{MAINT, maint};
use crate::harness::Cluster;
use crate::harness::control_plane::Stop;

pub fn cases() -> Vec<Case> {
    vec![
        case("check::one_clear_error", one_clear_error),
        case("check::kubeconfig_works_only_inside", kubeconfig_works_only_inside),
    ]
}

/// The clients run in an empty namespace, so that nothing is sent even if the guard is broken.
async fn kubeconfig_works_only_inside(cluster: Arc<Cluster>) -> Result<()> {
    for (program, arguments) in [(cluster.kubectl(), ["get", "nodes"]), (cluster.maint_binary(), ["check", "worker2"])]
    {
        let mut command = Command::new("unshare");
        command.arg("--net").arg(program).args(arguments).env("KUBECONFIG", cluster.kubeconfig_path());
        let output = cluster.run_in_hub(command, MAINT).await?;
        let error = String::from_utf8_lossy(&output.stderr);
        ensure!(!output.status.success() && error.contains("ca.crt") && !error.contains("unreachable"), "{output:?}");
    }
    Ok(())
}

async fn one_clear_error(cluster: Arc<Cluster>) -> Result<()> {
    let (admin, unprivileged) = (cluster.kubeconfig_path(), cluster.kubeconfig_of("nobody"));
    cluster.stop_apiserver(3, Stop::Kill).await?;
    let rows: &[(&str, &std::path::Path, &[&str], i32, &[&str])] = &[
        (
            "unknown node",
            &admin,
            &["check", "workr2"],
            2,
            &["error: unknown node `workr2`, did you mean `worker2`? Known: worker1, worker2, worker3\n"],
        ),
        (
            "unknown context",
            &admin,
            &["check", "--context", "server-9"],
            1,
            &["no context `server-9`", "server-1, server-2, server-3", "\n  hint: "],
        ),
        (
            "server of the context is down",
            &admin,
            &["check", "worker2", "--context", "server-3"],
            1,
            &["cannot reach the API server https://10.77.0.3:6443/", "refused", "\n  hint: "],
        ),
        (
            "the same for the matrix",
            &admin,
            &["matrix", "--context", "server-3"],
            1,
            &["cannot reach the API server https://10.77.0.3:6443/", "\n  hint: "],
        ),
        ("no permissions, all nodes", &unprivileged, &["check"], 4, &["error: cannot list nodes (forbidden): "]),
    ];
    for (row, kubeconfig, arguments, exit, parts) in rows {
        let run = maint(&cluster, kubeconfig, arguments).await?;
        ensure!(run.exit == *exit && run.stdout.is_empty(), "{row}: {run:?}");
        ensure!(run.stderr.starts_with("error: "), "{row}: {run:?}");
        for part in *parts {
            ensure!(run.stderr.contains(part), "{row}: no `{part}` in {run:?}");
        }
    }
    // Another API server of the cluster works, and the matrix reports the one that is down.
    let run = maint(&cluster, &admin, &["matrix"]).await?;
    ensure!(run.exit == 3 && run.stdout.contains("worker3"), "{run:?}");
    let run = maint(&cluster, &unprivileged, &["matrix"]).await?;
    ensure!(run.exit == 4, "without permissions the result must be unknown: {run:?}");
    Ok(())
}
