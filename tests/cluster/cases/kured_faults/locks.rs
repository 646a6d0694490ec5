//! Cases in which kured's lock is held or modified by another party.

use std::sync::Arc;

use anyhow::{Result, bail, ensure};
use serde_json::{Value, json};

use super::super::kured_partner::{AUTO, NODES, Partners, acquired, lock_of, named};
use super::super::run::RUN;
use super::{NODE, SHORT, installed, start_partners, start_with_request};
use crate::harness::longhorn::Volume;
use crate::harness::maint::{MAINTENANCES, Maint, describe_run};
use crate::harness::service::Route;
use crate::harness::{Cluster, wait};

/// maint reports each kind of foreign lock value and starts nothing.
pub async fn foreign(cluster: Arc<Cluster>) -> Result<()> {
    let rows = [
        ("foreign holder", lock_of("worker3"), 3, "KuredLockHeld"),
        ("garbage", "{not a lock".to_string(), 4, "KuredLockUnreadable"),
        ("a list under concurrency 1", json!({ "maxOwners": 2, "locks": [] }).to_string(), 3, "KuredLockFormat"),
        ("ghost", lock_of("worker9"), 3, "worker9"),
    ];
    let mut partners = installed(&cluster, &[]).await?;
    partners.write_lock(Some(&rows[0].1)).await?;
    let name = start_partners(&mut partners, Route::Forward).await?;
    for (row, lock, code, expected) in &rows {
        partners.write_lock(Some(lock)).await?;
        let observed = named(row, partners.maint.cli(1, &["check", NODE], *code).await)?;
        ensure!(observed.contains(expected), "{row}: {observed}");
    }
    partners.wait_logged(NODE, "worker9", 1).await?;
    let maintenance = partners.maint.get_run(&name).await?;
    ensure!(maintenance["status"]["phase"] == "Pending", "{}", describe_run(&maintenance));
    ensure!(partners.log()?.cordons(NODE).is_empty(), "cordoned");
    partners.kureds.set_suspended(NODE, true)?;
    partners.maint.cli(1, &["cancel", &name, "--as", "a case"], 0).await?;
    partners.maint.wait_phase(&name, "Cancelled", RUN).await?;
    partners.maint.cli(1, &["lock", "release", "--holder", "worker9", "--yes"], 0).await?;
    partners.ensure_safe(&[]).await
}

/// After the cordon, the lock is held by another node and then by a deleted node. maint gives no go, and continues once
/// the lock is free.
pub async fn foreign_after_cordon(cluster: Arc<Cluster>) -> Result<()> {
    let (partners, name) = start_with_request(&cluster, Route::Forward).await?;
    partners.maint.wait_phase(&name, "Draining", RUN).await?;
    for (holder, expected) in [("worker3", "KuredLockHeld"), ("worker9", "worker9")] {
        partners.write_lock(Some(&lock_of(holder))).await?;
        let blocks = move |maintenance: &Value| maintenance["status"]["findings"].to_string().contains(expected);
        partners.maint.wait_run(&name, "the lock to be named", RUN, blocks).await?;
        let observed = partners.response_count(NODE);
        wait::until(RUN, "kured to receive a no", || async {
            ensure!(
                partners.response_count(NODE) > observed,
                "{}",
                describe_run(&partners.maint.get_run(&name).await?)
            );
            Ok(Some(()))
        })
        .await?;
    }
    let goes = partners.service.responses().iter().filter(|response| response.node == NODE && response.is_go()).count();
    ensure!(goes == 0 && acquired(&partners.log()?, NODE).is_empty(), "kured received a go {goes} times");
    partners.write_lock(None).await?;
    partners.wait_end(&name, "Succeeded", "Proven").await?;
    partners.ensure_once(NODE)?;
    partners.ensure_safe(&[NODE]).await
}

/// A gate fails while a go is in flight. maint takes the lock before kured can.
pub async fn withdrawn(cluster: Arc<Cluster>) -> Result<()> {
    let (partners, name) = start_with_request(&cluster, Route::WithholdGo).await?;
    withdraw(&partners, &name).await?;
    deliver_stale_go(&partners).await?;
    partners.maint.cli(1, &["cancel", &name, "--as", "a case"], 0).await?;
    partners.wait_end(&name, "Cancelled", "Cancelled").await?;
    partners.ensure_safe(&[]).await
}

/// Like `withdrawn`, but maint's lock is wiped while the go is in flight, and maint takes it again. kured then receives
/// another go, and its own lock is wiped during its drain.
pub async fn wiped(cluster: Arc<Cluster>) -> Result<()> {
    let (partners, name) = start_with_request(&cluster, Route::WithholdGo).await?;
    withdraw(&partners, &name).await?;
    partners.write_lock(None).await?;
    wait_maint_lock(&partners, &name).await?;
    deliver_stale_go(&partners).await?;
    partners.cluster.set_volume("pvc-home", Volume::Healthy).await?;
    wait::until(RUN, "kured's own lock", || async {
        let lock = partners.lock_text().await?.unwrap_or_default();
        let details = describe_run(&partners.maint.get_run(&name).await?);
        ensure!(lock.contains(&format!("\"nodeID\":\"{NODE}\"")), "{lock} {details}");
        Ok(Some(()))
    })
    .await?;
    partners.write_lock(None).await?;
    partners.wait_end(&name, "Succeeded", "Proven").await?;
    partners.ensure_safe(&[NODE]).await
}

/// Starts a volume rebuild on another node while a go is in flight, and waits for maint to take the lock.
async fn withdraw(partners: &Partners, name: &str) -> Result<()> {
    partners.wait_withheld(NODE, name).await?;
    partners.cluster.set_volume("pvc-home", Volume::Rebuilding(1)).await?;
    wait_maint_lock(partners, name).await
}

async fn wait_maint_lock(partners: &Partners, name: &str) -> Result<()> {
    wait::until(RUN, "maint to take the lock", || async {
        let lock = partners.lock_text().await?.unwrap_or_default();
        ensure!(
            lock.contains(&format!("maint:{NODE}")),
            "{lock} {}",
            describe_run(&partners.maint.get_run(name).await?)
        );
        Ok(Some(()))
    })
    .await
}

/// Delivers the withheld go and checks that kured cannot take the lock.
async fn deliver_stale_go(partners: &Partners) -> Result<()> {
    let late = partners.kureds.log(NODE)?.matches("Lock already held").count();
    partners.service.set(NODE, Route::Forward)?;
    partners.wait_logged(NODE, "Lock already held", late + 1).await?;
    ensure!(
        acquired(&partners.log()?, NODE).is_empty() && partners.booted()?.is_empty(),
        "kured proceeded despite the lock"
    );
    Ok(())
}

/// kured would allow two nodes, but maint allows one, and the other waits for the next window. A single-holder lock
/// value under `--concurrency 2` blocks all nodes.
pub async fn two_slots(cluster: Arc<Cluster>) -> Result<()> {
    let config = AUTO.replace("max_nodes_per_window = 100", "max_nodes_per_window = 1");
    let maint = Maint::install_with(&cluster, &SHORT, &config).await?;
    let mut partners = Partners::install(&cluster, maint, &[("--concurrency=1", "--concurrency=2")]).await?;
    partners.write_lock(Some(&lock_of("worker1"))).await?;
    for node in [NODES[1], NODES[2]] {
        partners.kureds.set_reboot_required(node, true)?;
    }
    partners.kureds.start()?;
    partners.start_maint().await?;
    for node in [NODES[1], NODES[2]] {
        partners.wait_request(node).await?;
    }
    let observed = partners.maint.cli(1, &["check", NODE], 3).await?;
    ensure!(observed.contains("KuredLockFormat"), "{observed}");
    let foreign: Value = serde_json::from_str(&lock_of("worker1"))?;
    partners.write_lock(Some(&json!({ "maxOwners": 2, "locks": [foreign] }).to_string())).await?;
    let observed = partners.maint.cli(1, &["check", NODE], 3).await?;
    ensure!(observed.contains("KuredLockHeld"), "{observed}");
    ensure!(partners.log()?.cordons(NODE).is_empty(), "cordoned");
    partners.write_lock(Some(&json!({ "maxOwners": 2, "locks": [] }).to_string())).await?;
    let (maintenance, waits) = wait::until(RUN, "one node to finish and the other to wait", || async {
        let maintenances = partners.cluster.any_client().await?.list(MAINTENANCES).await?;
        let stories: Vec<String> = maintenances.iter().map(describe_run).collect();
        let done = maintenances.iter().find(|maintenance| maintenance["status"]["outcome"] == "Proven");
        let waits = maintenances.iter().find(|maintenance| {
            maintenance["status"]["message"].as_str().is_some_and(|message| message.contains("WindowFull"))
        });
        let (Some(done), Some(waits)) = (done, waits) else { bail!("{stories:#?}") };
        Ok(Some((done.clone(), waits.clone())))
    })
    .await?;
    let node = |maintenance: &Value| maintenance["spec"]["nodeName"].as_str().unwrap_or_default().to_string();
    ensure!(node(&maintenance) != node(&waits), "{} {}", describe_run(&maintenance), describe_run(&waits));
    let text = partners.lock_text().await?;
    ensure!(text.as_deref().is_some_and(|text| text.contains("\"locks\":[]")), "{text:?}");
    partners.ensure_safe(&[&node(&maintenance)]).await
}
