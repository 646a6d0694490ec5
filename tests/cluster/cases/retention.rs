//! The leader deletes expired records with the permissions of the manifests.

use std::sync::Arc;

use anyhow::{Result, ensure};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::deploy::install;
use super::{Case, case};
use crate::harness::client::Client;
use crate::harness::maint::{MAINTENANCES, Maint, REPLICAS, REPORTS};
use crate::harness::{Cluster, node_name, wait};

pub fn cases() -> Vec<Case> {
    vec![case("retention::deletes_only_expired_records", deletes_only_expired_records)]
}

fn days_ago(days: i64) -> String {
    (Timestamp::now() - SignedDuration::from_hours(24 * days)).strftime("%FT%TZ").to_string()
}

/// The names in a collection that start with `aged-`.
async fn aged(client: &Client, path: &str) -> Result<Vec<String>> {
    let name = |object: &Value| object["metadata"]["name"].as_str().map(str::to_owned);
    Ok(client.list(path).await?.iter().filter_map(name).filter(|name| name.starts_with("aged-")).collect())
}

async fn deletes_only_expired_records(cluster: Arc<Cluster>) -> Result<()> {
    install(&cluster).await?;
    let mut maint = Maint::from_manifests_with(&cluster, "retention = { days = 90 }").await?;
    let client = cluster.any_client().await?;
    // The newest successful run of a node stays, however old it is.
    for (days, node) in [(300, 1), (200, 1), (80, 2), (70, 2)] {
        let (name, at) = (format!("aged-{days}"), days_ago(days));
        maint.create_run(&name, &node_name(node), "reboot", "external", json!({})).await?;
        let status = json!({"status": {"phase": "Succeeded", "outcome": "Proven", "stepStartedAt": at}});
        client.merge(&format!("{MAINTENANCES}/{name}/status"), &status).await?;
        let report = json!({
            "apiVersion": "maint.dev/v1alpha1", "kind": "MaintenanceReport", "metadata": {"name": name},
            "spec": {"kind": "window", "window": {"opening": name, "startsAt": at, "endsAt": at}},
        });
        client.create(REPORTS, &report).await?;
    }
    maint.start(REPLICAS[0], 1)?;
    let reports = wait::until(wait::CONTROLLERS, "the expired reports to be deleted", || async {
        Ok(Some(aged(&client, REPORTS).await?).filter(|names| names.len() <= 2))
    })
    .await?;
    ensure!(reports == ["aged-70", "aged-80"], "{reports:?}");
    let runs = aged(&client, MAINTENANCES).await?;
    ensure!(runs == ["aged-200", "aged-70", "aged-80"], "{runs:?}");
    Ok(())
}
