//! A node whose package manager hangs does not stay unpatched in silence.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use http::Method;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::ByteString;
use serde_json::{Value, json};

use super::run::NODE;
use super::{Case, case};
use crate::harness::client::Client;
use crate::harness::maint::{Maint, REPLICAS};
use crate::harness::{Cluster, wait};

pub fn cases() -> Vec<Case> {
    vec![case("overdue::hung_package_manager", hung_package_manager)]
}

/// Settings with a weekly window that is open, and in which a run can start for at least 30 seconds. Also its end.
fn settings() -> Result<(String, Timestamp)> {
    let now = Timestamp::now();
    let (first, last) = (now.as_second() / 60, (now.as_second() + 90) / 60 + 1);
    let (day, start) = (now.strftime("%a").to_string().to_lowercase(), now.strftime("%H:%M"));

    let text = format!(
        "mode = 'auto'\nimage = 'test/package-lock'\nexpected_duration_seconds = 60\n\
         monitor = {{ post_check = false, look_seconds = 3 }}\n\
         windows = [{{ name = 'weekly', days = ['{day}'], start = '{start}', duration = '{}m', zone = 'UTC' }}]",
        last - first
    );
    Ok((text, Timestamp::from_second(last * 60)?))
}

/// Makes a request eight days old. The API server does not let a client change `creationTimestamp`.
pub async fn date_back(maint: &Maint, name: &str) -> Result<()> {
    let mut run = maint.get_run(name).await?;
    let created = Timestamp::now() - SignedDuration::from_hours(8 * 24);
    run["metadata"]["creationTimestamp"] = json!(created.strftime("%FT%TZ").to_string());
    run["metadata"]["resourceVersion"] = json!("");

    let key = ByteString(format!("/registry/maint.dev/maintenances/{name}").into_bytes());
    let body = json!({"key": key, "value": ByteString(serde_json::to_vec(&run)?)});
    let response = Client::etcd()?.call(Method::POST, "/v3/kv/put", &[], Some(&body)).await?;
    ensure!(response.status.is_success(), "{}", response.body);
    Ok(())
}

/// Waits until the webhook has at least `count` events of a kind, and returns them all.
async fn events(maint: &Maint, kind: &str, count: usize) -> Result<Vec<Value>> {
    wait::until(wait::CONTROLLERS, format!("{count} of kind {kind}"), || async {
        let all = maint.webhooks.received().into_iter().map(|message| message.body["data"].clone());
        let found: Vec<Value> = all.filter(|data| data["kind"] == kind).collect();
        Ok((found.len() >= count).then_some(found))
    })
    .await
}

/// Starts the first replica, and waits until it leads.
pub async fn start(maint: &mut Maint) -> Result<()> {
    maint.start(REPLICAS[0], 1)?;
    maint.wait_leader(REPLICAS[0]).await.map(drop)
}

async fn hung_package_manager(cluster: Arc<Cluster>) -> Result<()> {
    let mut maint = Maint::install(&cluster, &[]).await?;
    let (settings, closes) = settings()?;
    maint.drop_dead_receiver(&settings)?;
    let spec = json!({"trigger": "unattended", "cause": "user", "bootID": cluster.boot_id(NODE)?});
    maint.create_run("stuck", NODE, "reboot", "pod", spec).await?;
    start(&mut maint).await?;

    // A new leader reports the window at once.
    tokio::time::sleep(closes.duration_since(Timestamp::now()).unsigned_abs() + Duration::from_secs(1)).await;
    maint.stop(REPLICAS[0]);
    start(&mut maint).await?;
    let report = events(&maint, "report", 1).await?.remove(0);
    ensure!(report["needsAction"] == false && report.to_string().contains("PackageManagerRunning"), "{report}");
    let status = maint.cli(1, &["status"], 0).await?;
    ensure!(status.contains("worker2 is blocked for now") && !status.contains("worker2 reboots"), "{status}");

    maint.stop(REPLICAS[0]);
    date_back(&maint, "stuck").await?;
    start(&mut maint).await?;
    let alert = events(&maint, "overdue", 1).await?.remove(0);
    ensure!(alert["needsAction"] == true && alert["severity"] == "warning", "{alert}");
    ensure!(alert["command"] == "maint explain PackageManagerRunning", "{alert}");

    // The next leader does not call again, and tells of the end.
    maint.stop(REPLICAS[0]);
    start(&mut maint).await?;
    tokio::time::sleep(Duration::from_secs(6)).await;
    maint.cli(1, &["cancel", "stuck"], 0).await?;
    let all = events(&maint, "overdue", 2).await?;
    ensure!(all.len() == 2 && all[1]["resolves"] == json!([alert["id"]]), "{all:?}");

    let texts = maint.webhooks.texts();
    ensure!(texts.iter().filter(|text| text.contains("worker2 is overdue")).count() == 1, "{texts:?}");
    Ok(())
}
