//! A night of maint and kured, installed from the manifests only. maint observes during two windows and reboots all
//! three nodes, one at a time, in a third.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context as _, Result, anyhow, ensure};
use jiff::Timestamp;
use serde_json::Value;

use super::deploy::{ensure_used, install, permanently_denied};
use super::kured_partner::{NODES, Partners, QUERIED, acquired, ensure_only_reporting_writes, is_finished, lock_of};
use super::{Case, case};
use crate::harness::Cluster;
use crate::harness::audit::Log;
use crate::harness::kured;
use crate::harness::maint::{MAINTENANCES, Maint, NAMESPACE, REPLICAS, REPORTS, describe_run};
use crate::harness::service::Route;
use crate::harness::wait::{self, Limit};

pub fn cases() -> Vec<Case> {
    vec![Case { limit: Limit::seconds("case", 600), ..case("kured::a_night_by_the_manifests", night) }]
}

/// Three nodes in sequence, 30 s each on an idle machine.
const NIGHT: Limit = Limit::seconds("night", 240);
/// kured's annotation on a node that needs a reboot, and its taint in `deploy/kured`.
const IN_PROGRESS: &str = "weave.works/kured-reboot-in-progress";
const TAINT: &str = "weave.works/kured-node-reboot";
/// The end of a window, which is less than three minutes ahead.
const WINDOW: Limit = Limit::seconds("window", 190);
/// A new leader checks for due reports immediately.
const REPORT: Limit = Limit::seconds("report", 60);

/// A `[[windows]]` entry that starts on a full minute.
fn window(name: &str, from: Timestamp, minutes: i64) -> String {
    let (day, start) = (from.strftime("%a").to_string().to_lowercase(), from.strftime("%H:%M"));
    format!(
        "[[windows]]\nname = \"{name}\"\ndays = [\"{day}\"]\nstart = \"{start}\"\nduration = \"{minutes}m\"\nzone = \"UTC\"\n"
    )
}

/// The start of the current minute plus `later` minutes.
fn minute(later: i64) -> Result<Timestamp> {
    let now = Timestamp::now().as_second();
    Ok(Timestamp::from_second(now - now.rem_euclid(60) + later * 60)?)
}

fn settings(mode: &str, windows: &[String]) -> String {
    let head = format!("mode = \"{mode}\"\nexpected_duration_seconds = 60\nmax_nodes_per_window = 3\n");
    format!("{head}{}", windows.concat())
}

async fn night(cluster: Arc<Cluster>) -> Result<()> {
    install(&cluster).await?;
    let maint = Maint::from_manifests(&cluster).await?;
    let mut partners = Partners::install(&cluster, maint, &[]).await?;
    request_all(&mut partners).await?;
    observe(&mut partners).await?;
    partners.reset_baseline()?;
    reboot_all(&mut partners).await
}

/// Makes all nodes request a reboot while the lock is held elsewhere, so that kured sets its annotation and its taint.
/// Both only mark a request and must not block other nodes.
async fn request_all(partners: &mut Partners) -> Result<()> {
    partners.write_lock(Some(&lock_of("manual"))).await?;
    for node in NODES {
        partners.service.set(node, Route::AlwaysGo)?;
        partners.kureds.set_reboot_required(node, true)?;
    }
    partners.kureds.start()?;
    for node in NODES {
        wait::until(QUERIED, format!("annotation and taint of {node}"), || async {
            let object = partners.cluster.any_client().await?.get(&format!("/api/v1/nodes/{node}")).await?;
            let is_requested = !object["metadata"]["annotations"][IN_PROGRESS].is_null() && has_taint(&object);
            ensure!(is_requested, "{} {}", object["metadata"]["annotations"], object["spec"]);
            Ok(Some(()))
        })
        .await?;
        // maint is not running yet, so the next query fails. After that, no go is in flight.
        partners.service.set(node, Route::Forward)?;
        partners.wait_logged(node, "Reboot blocked: prometheus query error", 1).await?;
    }
    partners.write_lock(None).await
}

fn has_taint(node: &Value) -> bool {
    node["spec"]["taints"].as_array().into_iter().flatten().any(|taint| taint["key"] == TAINT)
}

/// Runs two windows in observe mode, one of which ends before the first leader starts. maint reports the other.
async fn observe(partners: &mut Partners) -> Result<()> {
    let over = window("early", minute(-2)?, 1);
    // Long enough for every node to be queried and evaluated while a run could still start.
    let minutes = if Timestamp::now().as_second().rem_euclid(60) < 25 { 2 } else { 3 };
    let (late, ends) = (window("late", minute(0)?, minutes), minute(minutes)?);
    partners.maint.write_settings(&settings("observe", &[over, late]))?;
    partners.start_maint().await?;
    for node in NODES {
        partners.wait_logged(node, "Reboot blocked: 1 active alerts: [maint: observe mode", 2).await?;
    }
    until(ends).await?;
    let reports = reports(partners, 1).await?;
    let late = &reports[0];
    ensure!(reports.len() == 1 && occurrence(late).starts_with("late-"), "{reports:?}");
    ensure!(late["status"]["verdict"] == "observed" && late["status"]["runs"].is_null(), "{}", late["status"]);
    let skipped = late["status"]["skipped"].as_array().cloned().unwrap_or_default();
    let all: BTreeSet<&str> = skipped.iter().filter_map(|request| request["node"].as_str()).collect();
    ensure!(all == BTreeSet::from(NODES), "{}", late["status"]);
    ensure!(skipped.iter().all(|request| request["wouldHaveStarted"] == true), "{}", late["status"]);
    let service = partners.log()?.by(&Maint::user(NAMESPACE));
    ensure_only_reporting_writes(&service)?;
    partners.ensure_safe(&[]).await?;
    Ok(())
}

/// Reboots the nodes one at a time. A fourth request exceeds the window's limit.
async fn reboot_all(partners: &mut Partners) -> Result<()> {
    let (begins, start) = (minute(0)?, Instant::now());
    restart(partners, &settings("auto", &[window("night", begins, 10)])).await?;
    wait::until(NIGHT, "three verified reboots", || async {
        let maintenances = partners.cluster.any_client().await?.list(MAINTENANCES).await?;
        let stories: Vec<String> = maintenances.iter().map(describe_run).collect();
        ensure!(maintenances.iter().filter(|maintenance| is_finished(maintenance)).count() == 3, "{stories:#?}");
        ensure!(maintenances.iter().all(|maintenance| maintenance["status"]["outcome"] == "Proven"), "{stories:#?}");
        println!("\n{}", stories.join("\n"));
        Ok(Some(()))
    })
    .await?;
    println!("\nfigure kured.cluster_night {:.1} s", start.elapsed().as_secs_f64());
    partners.kureds.set_reboot_required(NODES[0], true)?;
    partners.wait_logged(NODES[0], "is waiting: window WindowFull", 1).await?;
    // Shorten the window, since there is nothing more to observe.
    let ends = minute(1)?;
    let minutes = ends.duration_since(begins).as_mins();
    restart(partners, &settings("auto", &[window("night", begins, minutes)])).await?;
    until(ends).await?;
    let reports = reports(partners, 2).await?;
    let report =
        reports.iter().find(|report| occurrence(report).starts_with("night-")).context("no report of the night")?;
    let status = &report["status"];
    ensure!(status["verdict"] == "waiting" && status["backlog"] == 1, "{status}");
    let runs = status["runs"].as_array().cloned().unwrap_or_default();
    let nodes: BTreeSet<&str> = runs.iter().filter_map(|run| run["node"].as_str()).collect();
    ensure!(nodes == BTreeSet::from(NODES) && runs.iter().all(|run| run["outcome"] == "Proven"), "{status}");
    partners.ensure_safe(&NODES).await?;
    check_night(partners).await?;
    Ok(())
}

/// Checks the night against the audit log and kured's logs.
async fn check_night(partners: &Partners) -> Result<()> {
    let log = partners.log()?;
    let service = Maint::user(NAMESPACE);
    for node in NODES {
        ensure!(partners.kureds.start_count(node)? == 2, "{} kureds on {node}", partners.kureds.start_count(node)?);
        ensure!(acquired(&log, node).len() == 1, "{node} took the lock {} times", acquired(&log, node).len());
        let uncordons = log.uncordons(node);
        ensure!(uncordons.len() == 1 && uncordons[0].user == service, "{node}: {uncordons:?}");
        let away = acquired(&log, node)[0].time.clone();
        let paths = reachable_paths(&log, &away, &uncordons[0].time);
        ensure!(paths.len() == 9, "{node} was uncordoned after {} of 9 cells: {paths:?}", paths.len());
        let first = log.cordons(node).first().map(|entry| entry.user.clone());
        ensure!(first.as_ref() == Some(&service), "{node} was first cordoned by {first:?}");
        ensure!(
            partners.kureds.log(node)?.contains("Reboot blocked: 1 active alerts: [maint: "),
            "kured on {node} received no reason"
        );
    }
    for node in partners.cluster.nodes().await? {
        ensure!(!has_taint(&node), "tainted: {} {}", node["metadata"]["name"], node["spec"]);
    }
    for who in [service.clone(), Maint::user("maint-probe"), kured::USER.to_string()] {
        let requests = if who == service { log.sent_by(&who) } else { log.by(&who) };
        let refused = permanently_denied(&requests);
        ensure!(!requests.0.is_empty() && refused.is_empty(), "{who} was refused: {refused:?}");
    }
    let all = log.by(&service);
    for (verb, resource) in [("create", "maintenances"), ("patch", "configmaps")] {
        ensure_used(verb, resource, &partners.cluster.audit_since("")?.by(&service))?;
    }
    println!("figure kured.cluster_night_requests {} requests", all.0.len());
    Ok(())
}

/// The paths (API server, node) whose kubelet responded `ok` between two times.
fn reachable_paths(log: &Log, from: &str, to: &str) -> BTreeSet<(usize, String)> {
    let user = Maint::user("maint-probe");
    let healthy = log.0.iter().filter(|entry| {
        entry.user == user
            && entry.uri.ends_with("/proxy/healthz")
            && entry.code == 200
            && entry.time.as_str() > from
            && entry.time.as_str() < to
    });
    healthy.map(|entry| (entry.server, entry.name.clone())).collect()
}

/// Restarts both replicas with these settings.
async fn restart(partners: &mut Partners, settings: &str) -> Result<()> {
    for name in REPLICAS {
        partners.maint.stop(name);
    }
    partners.maint.write_settings(settings)?;
    partners.start_maint().await
}

fn occurrence(report: &Value) -> &str {
    report["spec"]["window"]["opening"].as_str().unwrap_or("")
}

/// Waits for the end of a window, which can only be observed on the clock.
async fn until(instant: Timestamp) -> Result<()> {
    let over = || async { Ok((Timestamp::now() > instant).then_some(())) };
    wait::until(WINDOW, format!("{instant}, when the window ends"), over).await
}

/// Waits for `count` delivered reports. Stops the leader first, because a new leader checks for ended windows
/// immediately instead of a minute later.
async fn reports(partners: &mut Partners, count: usize) -> Result<Vec<Value>> {
    let (leader, _) = partners.maint.leader().await?.context("no leader")?;
    partners.maint.stop(&leader);
    let reports = wait::until(REPORT, format!("{count} reports"), || async {
        let mut reports = partners.cluster.any_client().await?.list(REPORTS).await?;
        reports.retain(|report| report["spec"]["kind"] == "window");
        reports.retain(|report| report["status"]["verdict"].as_str().is_some_and(|verdict| !verdict.is_empty()));
        let verdicts: Vec<_> =
            reports.iter().map(|report| (occurrence(report), &report["status"]["verdict"])).collect();
        ensure!(reports.len() == count, "{verdicts:?}");
        Ok(Some(reports))
    })
    .await?;
    for report in &reports {
        let name = report["metadata"]["name"].as_str().context("a report without a name")?;
        wait::until(wait::SHORT, format!("the notification for {name}"), || async {
            let kinds = partners.maint.webhooks.kinds(name);
            if kinds == ["report"] { Ok(Some(())) } else { Err(anyhow!("{kinds:?}")) }
        })
        .await?;
    }
    partners.maint.start(&leader, if leader == REPLICAS[0] { 1 } else { 3 })?;
    Ok(reports)
}
