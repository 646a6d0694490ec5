//! An outdated CRD keeps new runs from starting, and nothing else.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use maint_core::api::CRD_REMEDY;
use serde_json::{Value, json};

use super::run::{NODE, RUN};
use super::run_commands::{counts, slow_drain};
use super::{Case, case};
use crate::harness::client::Patch;
use crate::harness::maint::{Maint, REPLICAS, describe_run};
use crate::harness::{Cluster, wait};

pub fn cases() -> Vec<Case> {
    vec![case("run::outdated_crd_refuses_only_new_runs", outdated_crd)]
}

const CRD: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/maintenances.maint.dev";
const PROPERTIES: &str = "/spec/versions/0/schema/openAPIV3Schema/properties";
const NAME: &str = "outdated-1";
const OUTDATED: &str = "the CRDs are outdated";

/// Sets the versions of the CRD, and waits until each API server publishes that they have the fields or not.
async fn set_versions(cluster: &Cluster, versions: &Value, is_complete: bool) -> Result<()> {
    let patch = json!([{"op": "replace", "path": "/spec/versions", "value": versions}]);
    cluster.any_client().await?.patch(Patch::Json, CRD, &patch).await?;
    for server in 1..=3 {
        wait::until(wait::CONTROLLERS, "the OpenAPI document", || async {
            let document = cluster.client(server).await?.get(maint_core::api::OPEN_API_PATH).await?;
            let missing = maint_core::api::missing_fields(&document);
            ensure!(missing.is_empty() == is_complete, "{missing:?}");
            Ok(Some(()))
        })
        .await?;
    }
    Ok(())
}

async fn outdated_crd(cluster: Arc<Cluster>) -> Result<()> {
    slow_drain(&cluster).await?;
    let mut maint = Maint::install(&cluster, &[]).await?;
    let current = cluster.any_client().await?.get(CRD).await?;
    let mut earlier = current.clone();
    // No validation rule names these fields.
    for (part, field) in [("spec", "commandWaits"), ("status", "podsWithOutage")] {
        let fields = earlier.pointer_mut(&format!("{PROPERTIES}/{part}/properties")).and_then(Value::as_object_mut);
        fields.and_then(|fields| fields.remove(field)).context(field)?;
    }
    let (current, earlier) = (&current["spec"]["versions"], &earlier["spec"]["versions"]);

    // The reset between cases keeps the CRDs, so a failure must restore them too.
    let result = refuses_only_new_runs(&cluster, &mut maint, current, earlier).await;
    set_versions(&cluster, current, true).await?;
    result
}

async fn refuses_only_new_runs(cluster: &Cluster, maint: &mut Maint, current: &Value, earlier: &Value) -> Result<()> {
    set_versions(cluster, earlier, false).await?;
    let mark = cluster.audit_mark();
    maint.start(REPLICAS[0], 1)?;
    maint.wait_leader(REPLICAS[0]).await?;

    let said = maint.cli(1, &["reboot", NODE, "--action", "pod", "--yes"], 3).await?;
    ensure!(said.contains("nothing was requested") && said.contains(OUTDATED) && said.contains(CRD_REMEDY), "{said}");

    // kured and kubectl do not ask the command line.
    maint.create_run(NAME, NODE, "reboot", "pod", json!({})).await?;
    let is_refused = |run: &Value| run["status"]["message"].as_str().is_some_and(|text| text.contains(OUTDATED));
    let run = maint.wait_run(NAME, "the refusal", RUN, is_refused).await?;
    ensure!(run["status"]["phase"] == "Pending", "{}", describe_run(&run));
    let shown = maint.cli(1, &["show", NAME], 0).await?;
    ensure!(shown.contains("CRDs are outdated"), "{shown}");
    let commands: [&[&str]; 5] =
        [&["history"], &["halt"], &["unhalt"], &["hold", "worker3", "--reason", "a case"], &["release", "worker3"]];
    for command in commands {
        maint.cli(1, command, 0).await?;
    }
    let found = counts(&cluster.audit_since(&mark)?);
    ensure!(found == (0, 0, 0), "{found:?}");

    // The request starts after the upgrade, and a run in flight does not depend on the check.
    set_versions(cluster, current, true).await?;
    maint.wait_phase(NAME, "Draining", RUN).await?;
    set_versions(cluster, earlier, false).await?;
    maint.wait_phase(NAME, "Succeeded", RUN).await.map(drop)
}
