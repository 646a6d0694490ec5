//! Runs the commands that `maint doctor` and `maint init` print, and expects that their finding goes and no other comes.

use std::collections::BTreeMap;
use std::process::{Command, Output};
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::deploy::install;
use super::kured_partner::apply_kured;
use super::{Case, case};
use crate::harness::kured::{DAEMONSET, LOCK};
use crate::harness::{Cluster, wait};

pub fn cases() -> Vec<Case> {
    vec![
        case("advice::doctor_removes_locks_and_leftovers", doctor),
        case("advice::init_connects_kured", init),
        case("advice::commands_reach_the_chosen_server", chosen_server),
    ]
}

/// The families of the doctor that judge kured and the nodes.
const FAMILIES: [&str; 4] = ["kured-installation", "kured-settings", "kured-lock", "leftovers"];
const KURED: &str = "kubectl -n kube-system";

/// Runs a command line as a user with maint and kubectl on the PATH.
async fn shell(cluster: &Cluster, line: &str) -> Result<Output> {
    let programs = [cluster.maint_binary(), cluster.kubectl()];
    let folders = programs.iter().filter_map(|program| program.parent());
    let mut command = Command::new("/bin/sh");
    command.env_clear().env("PATH", std::env::join_paths(folders)?).env("HOME", cluster.folder());
    command.env("KUBECONFIG", cluster.kubeconfig_path()).args(["-c", line]);
    cluster.run_in_hub(command, wait::CONTROLLERS).await
}

async fn run(cluster: &Cluster, line: &str) -> Result<()> {
    let output = shell(cluster, line).await?;
    ensure!(output.status.success(), "{line}: {}: {}", output.status, String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// The doctor's problems, each with the last line of its remedy.
async fn problems(cluster: &Cluster) -> Result<BTreeMap<String, String>> {
    let report: Value = serde_json::from_slice(&shell(cluster, "maint doctor -o json").await?.stdout)?;
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let text = |value: Option<&Value>| value.and_then(Value::as_str).unwrap_or_default().to_owned();
    let mut families = list(&report["checks"]);
    families.retain(|family| FAMILIES.iter().any(|id| family["id"] == *id));
    ensure!(families.len() == FAMILIES.len(), "{report}");
    let findings = families.iter().flat_map(|family| list(&family["findings"]));
    let failing = findings.filter(|finding| ["warn", "block", "unknown"].iter().any(|bad| finding["status"] == *bad));
    Ok(failing.map(|finding| (text(finding.get("message")), text(list(&finding["remedy"]).last()))).collect())
}

/// Waits until kured has rolled out and the doctor finds no problem.
async fn wait_healthy(cluster: &Cluster) -> Result<()> {
    wait::until(wait::CONTROLLERS, "a doctor without problems", || async {
        let found = problems(cluster).await?;
        ensure!(found.is_empty(), "{found:#?}");
        Ok(Some(()))
    })
    .await
}

/// Installs maint, and the account that kured's pods need.
async fn prepare(cluster: &Cluster) -> Result<()> {
    install(cluster).await?;
    run(cluster, &format!("{KURED} create serviceaccount kured")).await
}

async fn doctor(cluster: Arc<Cluster>) -> Result<()> {
    prepare(&cluster).await?;
    apply_kured(&cluster, &[]).await?;
    wait_healthy(&cluster).await?;
    let lock = |text: &str| format!("{KURED} annotate daemonset kured '{LOCK}={text}'");
    let cordon = |manager: &str| {
        format!(
            "kubectl patch node worker2 --field-manager {manager} -p '{}'",
            json!({"spec": {"unschedulable": true}})
        )
    };
    let exclusion = "kubectl annotate node worker2 maint.dev/excluded-from-load-balancers=true && \
                     kubectl label node worker2 node.kubernetes.io/exclude-from-external-load-balancers=";
    let faults = [
        lock("garbage"),
        lock(r#"{"locks":[]}"#),
        lock(r#"{"nodeID":"manual"}"#),
        lock(r#"{"nodeID":"deleted-node"}"#),
        lock(r#"{"nodeID":"a name; false"}"#),
        lock(r#"{"nodeID":"worker1","created":"2020-01-01T00:00:00Z","TTL":1}"#),
        lock(r#"{"nodeID":"maint:worker1","maint":{"maintenance":"deleted-run"}}"#),
        cordon("kured"),
        cordon("maint"),
        exclusion.to_owned(),
        "kubectl annotate node worker2 weave.works/kured-reboot-in-progress=2020-01-01T00:00:00Z".to_owned(),
    ];
    for fault in faults {
        run(&cluster, &fault).await?;
        follow_doctor(&cluster).await.with_context(|| fault)?;
    }
    // kured leaves its taint behind when it is removed.
    run(&cluster, "kubectl taint node worker2 weave.works/kured-node-reboot:PreferNoSchedule").await?;
    run(&cluster, &format!("{KURED} delete daemonset kured --cascade=foreground")).await?;
    follow_doctor(&cluster).await
}

async fn follow_doctor(cluster: &Cluster) -> Result<()> {
    let before = problems(cluster).await?;
    // A check that the fault prevents has no remedy of its own.
    let remedies: Vec<&String> = before.values().filter(|remedy| !remedy.is_empty()).collect();
    ensure!(remedies.len() == 1, "expected one remedy: {before:#?}");
    run(cluster, remedies[0]).await?;
    let after = problems(cluster).await?;
    ensure!(after.is_empty(), "after `{}`: {after:#?}", remedies[0]);
    Ok(())
}

/// The environment names no cluster, so a remedy works only with the options that the doctor had.
async fn chosen_server(cluster: Arc<Cluster>) -> Result<()> {
    prepare(&cluster).await?;
    apply_kured(&cluster, &[]).await?;
    wait_healthy(&cluster).await?;
    let url = shell(&cluster, "kubectl config view --minify -o 'jsonpath={.clusters[0].cluster.server}'").await?.stdout;
    let address = std::str::from_utf8(&url)?.strip_prefix("https://").context("no URL")?;
    let doctor = format!("maint --kubeconfig {} --server {address} doctor", cluster.kubeconfig_path().display());
    let cordon = json!({"spec": {"unschedulable": true}});
    let faults = [
        (format!("{KURED} annotate daemonset kured '{LOCK}=garbage'"), "maint --", " lock release "),
        (format!("kubectl patch node worker2 --field-manager kured -p '{cordon}'"), "kubectl --", " uncordon worker2"),
    ];
    for (fault, program, subcommand) in faults {
        run(&cluster, &fault).await?;
        let text = String::from_utf8(shell(&cluster, &format!("unset KUBECONFIG; {doctor}")).await?.stdout)?;
        let line = text.lines().find(|line| line.contains(subcommand));
        let remedy = line.and_then(|line| line.get(line.find(program)?..)).with_context(|| text.clone())?;
        run(&cluster, &format!("unset KUBECONFIG; {remedy}")).await?;
        wait_healthy(&cluster).await?;
    }
    Ok(())
}

/// kured comes from its manifest, and has variables that win over its flags.
async fn init(cluster: Arc<Cluster>) -> Result<()> {
    prepare(&cluster).await?;
    let mut kured = maint_sim::fakes::kured::objects::daemonset(
        maint_sim::fakes::kured::objects::Form::Manifest,
        "kube-system",
        "1.23.0",
        &[],
    );
    let variables = kured["spec"]["template"]["spec"]["containers"][0]["env"].as_array_mut().context("no variables")?;
    variables.extend(["KURED_PERIOD", "KURED_LOCK_TTL"].map(|name| json!({"name": name, "value": "1h"})));
    cluster.client(1).await?.create(DAEMONSET.trim_end_matches("/kured"), &kured).await?;
    run(&cluster, &format!("{KURED} rollout status daemonset kured")).await?;
    let before = problems(&cluster).await?;
    ensure!(before.keys().any(|message| message.contains("queries only every 1h")), "{before:#?}");

    let output = shell(&cluster, "maint init --values").await?;
    let steps = String::from_utf8(output.stderr)?;
    let commands: Vec<&str> = steps.lines().map(str::trim).filter(|line| line.contains(" daemonset kured ")).collect();
    ensure!(commands.len() == 2, "expected a patch and the removal of the variables: {steps}");
    for command in commands {
        run(&cluster, command).await?;
    }
    wait_healthy(&cluster).await
}
