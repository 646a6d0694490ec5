//! Follows the advice about missing and outdated CRDs, with Helm 3 and Helm 4.

use std::process::Command;
use std::sync::Arc;

use anyhow::{Result, ensure};
use maint_core::api::CRD_REMEDY;

use super::{Case, case};
use crate::harness::binaries::{Binaries, ROOT};
use crate::harness::wait::Limit;
use crate::harness::{Cluster, wait};

pub fn cases() -> Vec<Case> {
    vec![
        case("helm::version_3_installs_and_updates_the_crds", |cluster| crds(cluster, "helm3")),
        case("helm::version_4_installs_and_updates_the_crds", |cluster| crds(cluster, "helm")),
    ]
}

const COMMAND: Limit = Limit::seconds("helm", 90);
const NAMESPACE: &str = "case-helm";

/// Runs a shell command in the case's folder, and returns all its output.
async fn shell(cluster: &Cluster, line: &str) -> Result<String> {
    let mut command = Command::new("sh");
    command.args(["-ec", line]).current_dir(cluster.folder());
    command.env("KUBECONFIG", cluster.kubeconfig_path()).env("HOME", cluster.folder());
    let output = cluster.run_in_hub(command, COMMAND).await?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    ensure!(output.status.success(), "{line}: {text}");
    Ok(text)
}

/// Waits until the output of a subcommand has this text, and the advice or not.
async fn says(cluster: &Cluster, subcommand: &str, part: &str, has_advice: bool) -> Result<()> {
    let line = format!("'{}' {subcommand} -n {NAMESPACE} || true", cluster.maint_binary().display());
    wait::until(wait::CONTROLLERS, part, || async {
        let text = shell(cluster, &line).await?;
        ensure!(text.contains(part) && text.contains(CRD_REMEDY) == has_advice, "{text}");
        Ok(Some(()))
    })
    .await
}

async fn crds(cluster: Arc<Cluster>, helm: &'static str) -> Result<()> {
    let (helm, kubectl) = (Binaries::tool(helm)?, cluster.kubectl());
    let (helm, kubectl) = (helm.display(), kubectl.display());
    let install = |chart: &str| {
        // Another case may have left the namespace maint-canary, which Helm would not own.
        let values = "image.repository=registry.example/maint,uninstall.keepHistory=false,\
                      canary.enabled=false,prePull.enabled=false";
        format!("'{helm}' upgrade --install maint '{chart}' -n {NAMESPACE} --no-hooks --set {values}")
    };
    cluster.namespace(NAMESPACE).await?;
    let names = "maintenances.maint.dev maintenancereports.maint.dev";
    shell(&cluster, &format!("'{kubectl}' delete crd {names} --ignore-not-found")).await?;
    says(&cluster, "history", "CRDs are not installed", true).await?;

    // An earlier release has a CRD without one of today's fields.
    let chart = format!("{ROOT}/deploy/chart");
    shell(
        &cluster,
        &format!("rm -rf earlier; cp -r '{chart}' earlier; sed -i s/stoppedBy:/other:/ earlier/generated/crds.yaml"),
    )
    .await?;
    shell(&cluster, &install("earlier")).await?;
    says(&cluster, "doctor", "the CRDs are outdated", true).await?;

    shell(&cluster, &install(&chart)).await?;
    says(&cluster, "doctor", "the CRDs have every field", false).await?;
    shell(&cluster, &format!("'{helm}' uninstall maint -n {NAMESPACE} --no-hooks --wait")).await.map(drop)
}
