//! `maint check --from` on a kubectl dump must give the same findings as `maint check` on the live cluster.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::super::{Case, case};
use super::unknown::account_without;
use super::{CheckOutput, MAINT, check, maint};
use crate::harness::longhorn::Volume;
use crate::harness::{Cluster, wait};

/// The kinds to save, one file each.
const KINDS: [&str; 29] = [
    "nodes",
    "leases",
    "daemonsets",
    "services",
    "endpointslices",
    "pods",
    "deployments",
    "statefulsets",
    "replicasets",
    "hpa",
    "pdb",
    "jobs",
    "persistentvolumes",
    "namespaces",
    "validatingwebhookconfigurations",
    "mutatingwebhookconfigurations",
    "crd",
    "volumes.longhorn.io",
    "replicas.longhorn.io",
    "engines.longhorn.io",
    "settings.longhorn.io",
    "nodes.longhorn.io",
    "instancemanagers.longhorn.io",
    "volumeattachments.longhorn.io",
    "backups.longhorn.io",
    "systembackups.longhorn.io",
    "systemrestores.longhorn.io",
    "volumeattachments",
    "configmaps",
];

/// Gates that must query the API servers directly.
const LIVE_ONLY: [&str; 2] = ["control-plane", "kubelet-reachability"];

pub fn cases() -> Vec<Case> {
    vec![
        case("check::dump_of_a_healthy_cluster", |cluster| dump_matches_live(cluster, None)),
        case("check::dump_with_a_volume_rebuilding", |cluster| dump_matches_live(cluster, Some(Volume::Rebuilding(3)))),
        case("check::dump_saved_as_documented", guide_command),
    ]
}

async fn dump_matches_live(cluster: Arc<Cluster>, home: Option<Volume>) -> Result<()> {
    if let Some(state) = home {
        cluster.set_volume("pvc-home", state).await?;
    }
    let live = check(&cluster, &cluster.kubeconfig_path(), &[]).await?;
    let expected_exit = if home.is_some() { 3 } else { 0 };
    ensure!(live.exit == expected_exit, "live: exit {}:\n{}", live.exit, live.text);
    for format in ["yaml", "json"] {
        let folder = cluster.folder().join(format!("dump-{format}"));
        save(&cluster, &folder, format).await?;
        // A dump needs no cluster, so the kubeconfig does not exist.
        let path = folder.display().to_string();
        let dump = check(&cluster, Path::new("/nowhere"), &["--from", &path, "--complete"]).await?;
        ensure!(dump.exit == expected_exit, "{format}: exit {}:\n{}", dump.exit, dump.text);
        ensure!(dump.report["source"]["kind"] == "dump" && live.report["source"]["kind"] == "live", "sources");
        compare(&live.report, &dump.report).with_context(|| format!("{format}:\n{}\n{}", live.text, dump.text))?;
        // There are no attachments, and without --complete an empty list is ambiguous.
        let incomplete = check(&cluster, Path::new("/nowhere"), &["--from", &path]).await?;
        ensure!(
            incomplete.exit == if expected_exit == 0 { 4 } else { expected_exit },
            "{format}: exit {}",
            incomplete.exit
        );
        ensure!(
            incomplete.gates("unknown").contains(&"attachments") && incomplete.text.contains("--complete"),
            "{}",
            incomplete.text
        );
        std::fs::remove_dir_all(&folder)?;
    }
    let missing = maint(&cluster, Path::new("/nowhere"), &["check", "--from", "/nowhere"]).await?;
    ensure!(missing.exit == 1, "no dump: {missing:?}");
    Ok(())
}

/// Runs the dump command from the guide verbatim and checks the resulting dump.
pub(super) async fn check_guide_dump(cluster: &Cluster, kubeconfig: &Path, arguments: &[&str]) -> Result<CheckOutput> {
    let mut lines = include_str!("../../../../runbooks/guide/checking.md").lines();
    let line = lines.find(|line| line.ends_with("> dump.json")).context("no such line in the guide")?;
    let script = format!(r#"maint() {{ "$0" "$@"; }}; {line}"#);
    let mut command = Command::new("bash");
    command
        .args(["-c", &script])
        .arg(cluster.maint_binary())
        .env("KUBECONFIG", kubeconfig)
        .current_dir(cluster.folder());
    cluster.run_in_hub(command, MAINT).await?;
    let file = cluster.folder().join("dump.json").display().to_string();
    check(cluster, Path::new("/nowhere"), &[arguments, &["--from", &file]].concat()).await
}

/// The guide's command needs no `--complete`, and maint reports the kinds that it could not save.
async fn guide_command(cluster: Arc<Cluster>) -> Result<()> {
    let live = check(&cluster, &cluster.kubeconfig_path(), &[]).await?;
    let dump = check_guide_dump(&cluster, &cluster.kubeconfig_path(), &[]).await?;
    dump.expect_exit(0, "unknown")?;
    compare(&live.report, &dump.report)?;
    let lacking = check_guide_dump(&cluster, &account_without(&cluster, "longhorn.io", "engines").await?, &[]).await?;
    lacking.expect_exit(4, "block")?;
    ensure!(lacking.text.contains("cannot read longhorn-engines (forbidden)"), "{}", lacking.text);
    Ok(())
}

/// Saves each kind with the real kubectl.
async fn save(cluster: &Cluster, folder: &Path, format: &str) -> Result<()> {
    std::fs::create_dir_all(folder)?;
    for kind in KINDS {
        let mut command = Command::new(cluster.kubectl());
        command.args(["get", kind, "-A", "-o", format]).env("KUBECONFIG", cluster.kubeconfig_path());
        let output = cluster.run_in_hub(command, wait::SHORT).await?;
        ensure!(output.status.success(), "kubectl get {kind}: {output:?}");
        std::fs::write(folder.join(format!("{kind}.{format}")), output.stdout)?;
    }
    Ok(())
}

fn without_timestamp(finding: &Value) -> Value {
    let mut finding = finding.clone();
    if let Some(fields) = finding.as_object_mut() {
        fields.remove("observedAt");
    }
    finding
}

pub(super) fn compare(live: &Value, dump: &Value) -> Result<()> {
    let nodes = |report: &Value| report["nodes"].as_array().cloned().unwrap_or_default();
    let (live, dump) = (nodes(live), nodes(dump));
    ensure!(!live.is_empty() && live.len() == dump.len(), "{} nodes live, {} in the dump", live.len(), dump.len());
    for (live, dump) in live.iter().zip(&dump) {
        ensure!(
            live["name"] == dump["name"] && live["verdict"] == dump["verdict"],
            "{} {}",
            live["name"],
            dump["name"]
        );
        let findings = |node: &Value| node["findings"].as_array().cloned().unwrap_or_default();
        let (of_live, of_dump) = (findings(live), findings(dump));
        ensure!(of_live.len() == of_dump.len(), "{} findings live, {} in the dump", of_live.len(), of_dump.len());
        for (live, dump) in of_live.iter().zip(&of_dump) {
            if LIVE_ONLY.iter().any(|gate| live["id"] == *gate) {
                ensure!(live["id"] == dump["id"] && dump["status"] != "block", "{dump}");
                continue;
            }
            ensure!(without_timestamp(live) == without_timestamp(dump), "live {live}\ndump {dump}");
        }
    }
    Ok(())
}
