//! Tests a power cycle of the cluster and monitoring between runs, with the permissions of the manifests.

use std::sync::Arc;

use anyhow::{Context, Result, anyhow, ensure};
use maint_engine::client::{Fetch as _, HttpFetch};
use serde_json::{Value, json};

use super::kured_partner::ensure_only_reporting_writes;
use super::{Case, case, check, deploy};
use crate::harness::audit::Entry;
use crate::harness::cnpg::Database;
use crate::harness::control_plane::Stop;
use crate::harness::etcd_voter::Voter;
use crate::harness::longhorn::Volume;
use crate::harness::maint::{ADDRESSES, Maint, REPLICAS, REPORTS};
use crate::harness::proxy::Tunnel;
use crate::harness::wait::{self, Limit};
use crate::harness::{Cluster, objects};

const NODES: [&str; 3] = ["worker1", "worker2", "worker3"];
const SENTENCE: &str = "API server worker1 has no session to worker2's agent";
/// Covers API server startup and leader election for the controller manager and for maint.
const VERDICT: Limit = Limit::seconds("verdict", 120);

pub fn cases() -> Vec<Case> {
    let cycle = Case { limit: Limit::seconds("power-cycle", 600), ..case("power::off_and_on", off_and_on) };
    let accepted = Case { limit: Limit::seconds("acceptance", 600), ..case("power::an_acceptance_holds", acceptance) };
    vec![case("power::between_runs", between_runs), cycle, accepted]
}

/// Installs maint for the first time and waits for the post-check that verifies all nodes.
async fn first_install(cluster: &Arc<Cluster>, monitor: &str) -> Result<Maint> {
    deploy::install(cluster).await?;
    let mut maint = Maint::from_manifests_with(cluster, &format!("monitor = {{ {monitor} }}")).await?;
    maint.start(REPLICAS[0], 1)?;
    report(cluster, "no node had been verified before", "clear").await?;
    wait_all_verified(cluster).await?;
    Ok(maint)
}

/// Waits for a report with this verdict whose message contains `fragment`, and returns its name.
async fn report(cluster: &Cluster, fragment: &str, verdict: &str) -> Result<String> {
    wait::until(VERDICT, format!("a report `{fragment}` that is {verdict}"), || async {
        let reports = cluster.any_client().await?.list(REPORTS).await?;
        let line = |report: &Value| report["status"]["message"].to_string();
        let found =
            reports.iter().find(|report| line(report).contains(fragment) && report["status"]["verdict"] == verdict);
        let found = found.with_context(|| reports.iter().map(line).collect::<String>())?;
        Ok(found["metadata"]["name"].as_str().map(String::from))
    })
    .await
}

async fn verified_count(cluster: &Cluster) -> Result<usize> {
    let is_verified = |node: &&Value| {
        let annotation = node["metadata"]["annotations"]["maint.dev/proven"].as_str().unwrap_or_default();
        annotation.contains(&node["status"]["nodeInfo"]["bootID"].to_string())
    };
    Ok(cluster.nodes().await?.iter().filter(is_verified).count())
}

async fn wait_all_verified(cluster: &Cluster) -> Result<()> {
    wait::until(VERDICT, "three verified nodes", || async {
        Ok((verified_count(cluster).await? == NODES.len()).then_some(()))
    })
    .await
}

async fn wait_notified(maint: &Maint, report: &str, kinds: &[&str]) -> Result<()> {
    wait::until(wait::SHORT, format!("notifications {kinds:?}"), || async {
        let got = maint.webhooks.kinds(report);
        if got == kinds { Ok(Some(())) } else { Err(anyhow!("{got:?}")) }
    })
    .await
}

async fn wait_metrics(lines: &[&str]) -> Result<()> {
    wait::until(wait::SHORT, format!("metrics {lines:?}"), || async {
        let (_, body) =
            HttpFetch::default().get(&format!("http://{}/metrics", ADDRESSES[0])).await.map_err(|why| anyhow!(why))?;
        let text = String::from_utf8(body)?;
        ensure!(lines.iter().all(|line| text.lines().any(|other| other == *line)), "{text}");
        Ok(Some(()))
    })
    .await
}

/// Checks in the audit log that the service and the CLI only reported. Returns the number of writes.
fn ensure_nothing_was_touched(cluster: &Cluster, mark: &str) -> Result<usize> {
    let log = cluster.audit_since(mark)?.by("maint/");
    ensure!(log.0.iter().any(Entry::only_marks_verified), "the log has no write of maint.dev/proven");
    ensure_only_reporting_writes(&log).map(|()| log.writes().len())
}

async fn between_runs(cluster: Arc<Cluster>) -> Result<()> {
    let mark = cluster.audit_mark();
    let maint = first_install(&cluster, "look_seconds = 2, sweep_seconds = 3").await?;
    let path = r#"maint_matrix_cell_up{apiserver="worker1",node="worker2"}"#;
    cluster.cut(1, "worker2", Tunnel::CutKeepingLive)?;
    let name = report(&cluster, "worker1 -> worker2", "blocked").await?;
    wait_metrics(&["maint_matrix_broken 1", &format!("{path} 0")]).await?;
    let (status, text) = (maint.cli(1, &["status"], 3).await?, maint.cli(1, &["report", "sweep"], 3).await?);
    let suggested = maint.suggested(1, &format!("report {name}"));
    ensure!(status.contains(&suggested) && text.contains(SENTENCE), "{status}{text}");
    println!("\n{status}\n{text}");
    cluster.restore_tunnel(1, "worker2")?;
    report(&cluster, "worker1 -> worker2", "clear").await?;
    wait_metrics(&["maint_matrix_broken 0", &format!("{path} 1")]).await?;
    wait_notified(&maint, &name, &["matrix", "matrix"]).await?;
    maint.cli(1, &["report", &name, "--accept", "it is over", "--as", "a case"], 6).await?;

    cluster.stop_apiserver(3, Stop::Term).await?;
    cluster.start_apiserver(3)?;
    let name = report(&cluster, "API server worker3 came back", "clear").await?;
    wait_notified(&maint, &name, &["post-check"]).await?;
    old_reports_are_pruned(&cluster).await?;
    deploy::ensure_used("delete", "maintenancereports", &cluster.audit_since(&mark)?.by("maint/"))?;
    ensure_nothing_was_touched(&cluster, &mark).map(drop)
}

/// Only twenty finished sweep reports without pending notifications are retained.
async fn old_reports_are_pruned(cluster: &Cluster) -> Result<()> {
    let client = cluster.client(1).await?;
    for index in 10..31 {
        let name = format!("old-{index}");
        let report = json!({ "apiVersion": "maint.dev/v1alpha1", "kind": "MaintenanceReport",
            "metadata": { "name": name }, "spec": { "kind": "sweep" } });
        client.create(REPORTS, &report).await?;
        client.merge(&format!("{REPORTS}/{name}/status"), &json!({ "status": { "verdict": "clear" } })).await?;
    }
    let is_gone = || async { Ok(client.find(&format!("{REPORTS}/old-10")).await?.is_none().then_some(())) };
    wait::until(wait::SHORT, "the oldest report to go", is_gone).await?;
    client.get(&format!("{REPORTS}/old-11")).await.map(drop)
}

/// Waits until `maint post-check` exits with 3 and lists check `id` first, with `fragment` in its message.
async fn wait_first_blocker(cluster: &Cluster, id: &str, fragment: &str) -> Result<()> {
    wait::until(VERDICT, format!("{id} to come first"), || async {
        let run = check::maint(cluster, &cluster.kubeconfig_path(), &["post-check", "--timeout", "0s"]).await?;
        let first = run.stdout.lines().nth(3).unwrap_or_default();
        ensure!(
            run.exit == 3 && run.stdout.starts_with(&format!("BLOCKED by {id} ")) && first.contains(fragment),
            "{}",
            run.stdout
        );
        Ok(Some(()))
    })
    .await
}

/// An optional DaemonSet fails after a reboot. One acceptance covers the post-check of that boot, a new leader and the
/// restart of another API server, and ends with the recovery.
async fn acceptance(cluster: Arc<Cluster>) -> Result<()> {
    const MONITOR: &str = "look_seconds = 2, post_check_timeout_seconds = 60";
    const PODS: &str = "/api/v1/namespaces/case-accepted/pods";
    const NAMED: &str = "DaemonSet case-accepted/sensor";

    cluster.namespace("case-accepted").await?;
    let (client, labels) = (cluster.client(1).await?, json!({ "app": "sensor" }));
    let set = json!({
        "apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": { "name": "sensor" },
        "spec": { "selector": { "matchLabels": labels }, "template": {
            "metadata": { "labels": labels }, "spec": { "containers": [{ "name": "main", "image": "test" }] } } },
    });
    client.create("/apis/apps/v1/namespaces/case-accepted/daemonsets", &set).await?;
    let mut maint = first_install(&cluster, MONITOR).await?;
    maint.stop(REPLICAS[0]);
    maint.set_run("verify_timeout_seconds", 40, &format!("monitor = {{ {MONITOR} }}"))?;
    maint.start(REPLICAS[0], 1)?;

    let pods = client.list(&format!("{PODS}?fieldSelector=spec.nodeName%3Dworker3")).await?;
    let pod = format!("{PODS}/{}", pods.first().and_then(|pod| pod["metadata"]["name"].as_str()).context("no pod")?);
    maint.create_run("accepted", "worker3", "reboot", "external", json!({})).await?;
    maint.wait_phase("accepted", "Returning", VERDICT).await?;
    client.merge(&pod, &json!({ "metadata": { "annotations": { "test/ready": "false" } } })).await?;
    cluster.reboot("worker3", 3).await?;
    maint.wait_phase("accepted", "Held", VERDICT).await?;

    maint.cli(1, &["resume", "worker3", "--accept", "--as", "a case"], 0).await?;
    report(&cluster, &format!("except for {NAMED}"), "clear").await?;
    wait_all_verified(&cluster).await?;

    maint.stop(REPLICAS[0]);
    maint.start(REPLICAS[0], 1)?;
    cluster.reboot("worker2", 3).await?;
    report(&cluster, "worker2 rebooted outside maint", "clear").await?;
    let texts = maint.webhooks.texts().join("\n");
    ensure!(!texts.contains("post-check failed"), "{texts}");

    let status = || async {
        let output = cluster.run_in_hub(maint.command(1, &["status"])?, wait::SHORT).await?;
        anyhow::Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    };
    let names_it = |text: &str| text.contains("NOT RECOVERED: sensor");
    let text = status().await?;
    ensure!(names_it(&text), "status does not show {NAMED}: {text}");
    client.delete(PODS, None).await?;
    wait::until(VERDICT, "the end of the acceptance", || async { Ok((!names_it(&status().await?)).then_some(())) })
        .await
}

async fn off_and_on(cluster: Arc<Cluster>) -> Result<()> {
    let mark = cluster.audit_mark();
    let mut maint = first_install(&cluster, "look_seconds = 2, post_check_timeout_seconds = 5").await?;
    maint.kill(REPLICAS[0]);
    for node in NODES {
        cluster.power_off(node).await?;
    }
    maint.cli(1, &["post-check", "--timeout", "1s"], 7).await?;
    cluster.cut(1, "worker2", Tunnel::Cut)?;
    for node in &NODES[..2] {
        cluster.power_on(node).await?;
    }
    wait_first_blocker(&cluster, "nodes-ready", "worker3").await?;
    cluster.power_on("worker3").await?;
    cluster.wait_servers().await?;
    maint.start(REPLICAS[0], 1)?;

    // All nodes are Ready, but one API server cannot reach one kubelet.
    wait_first_blocker(&cluster, "kubelet-reachability", SENTENCE).await?;
    let name = report(&cluster, "kubelet-reachability (KubeletUnreachable)", "blocked").await?;
    wait_notified(&maint, &name, &["post-check"]).await?;
    wait_metrics(&[r#"maint_post_check_state{state="blocked"} 1"#]).await?;
    println!("\n{}", maint.cli(1, &["report", "post-check"], 3).await?);
    let text = maint.cli(1, &["check", "worker3"], 3).await?;
    ensure!(text.contains("BLOCKED by control (PostCheckRed)"), "{text}");
    maint.cli(1, &["report", &name, "--accept", "k3s is restarted next", "--as", "a case"], 0).await?;
    let text = maint.cli(1, &["check", "worker3"], 3).await?;
    ensure!(!text.contains("BLOCKED by control") && text.contains("(accepted by admin (as a case))"), "{text}");

    // The cluster is briefly healthy between two faults, and the service must not see that.
    maint.stop(REPLICAS[0]);
    cluster.restore_tunnel(1, "worker2")?;
    inject_each_fault(&cluster).await?;
    ensure!(verified_count(&cluster).await? == 0, "a node was verified before the cluster was healthy");
    // Nor may it see the rest of the last fault, which was not accepted and would start another round.
    maint.cli(1, &["post-check", "--settle", "1s", "--timeout", "50s"], 0).await?;
    maint.start(REPLICAS[0], 1)?;
    maint.cli(1, &["post-check", "--settle", "1s", "--timeout", "50s"], 0).await?;
    wait_all_verified(&cluster).await?;
    maint.cli(1, &["report", &name], 0).await?;
    // The check failed, was accepted and passed.
    wait_notified(&maint, &name, &["post-check"; 3]).await?;
    println!("{}", maint.webhooks.texts().join("\n"));
    println!("figure power_cycle.own_writes {} requests", ensure_nothing_was_touched(&cluster, &mark)?);
    Ok(())
}

/// Faulty objects, each as (collection, object, check that reports it, expected text).
fn faulty_objects() -> [(&'static str, Value, &'static str, &'static str); 4] {
    let daemon_sets = "/apis/apps/v1/namespaces/power/daemonsets";
    let unready = |app: &str| {
        json!({ "apiVersion": "apps/v1", "kind": "DaemonSet", "spec": { "selector": { "matchLabels": { "k8s-app": app } },
            "template": { "metadata": { "labels": { "k8s-app": app }, "annotations": { "test/ready": "false" } },
                "spec": { "containers": [{ "name": "main", "image": "test" }] } } } })
    };
    let attachment = json!({ "apiVersion": "storage.k8s.io/v1", "kind": "VolumeAttachment",
        "spec": { "attacher": "csi.test", "nodeName": "worker9", "source": { "persistentVolumeName": "pv" } } });
    let orphan = json!({ "apiVersion": "longhorn.io/v1beta2", "kind": "InstanceManager",
        "spec": { "nodeID": "worker9", "type": "aio" }, "status": { "currentState": "running" } });
    [
        ("/apis/apps/v1/namespaces/kube-system/daemonsets", unready("cilium"), "network-agent", "Cilium"),
        (daemon_sets, unready("exporter"), "daemon-sets", "power/left has 0 of 3"),
        ("/apis/storage.k8s.io/v1/volumeattachments", attachment, "attachments", "worker9"),
        (
            "/apis/longhorn.io/v1beta2/namespaces/longhorn-system/instancemanagers",
            orphan,
            "longhorn-system",
            "manager left",
        ),
    ]
}

async fn inject_each_fault(cluster: &Cluster) -> Result<()> {
    let client = cluster.client(1).await?;
    cluster.freeze_apiserver(3);
    wait_first_blocker(cluster, "control-plane", "API server worker3").await?;
    cluster.thaw_apiserver(3);

    cluster.voters.set(3, Voter::Learner);
    wait_first_blocker(cluster, "control-plane", "worker3 is not a voter").await?;
    cluster.voters.set(3, Voter::Member);

    let cordon = |on: bool| json!({ "spec": { "unschedulable": on } });
    client.merge("/api/v1/nodes/worker3?fieldManager=kured", &cordon(true)).await?;
    wait_first_blocker(cluster, "cordons", "worker3 is cordoned by kured").await?;
    client.merge("/api/v1/nodes/worker3", &cordon(false)).await?;

    cluster.set_volume("pvc-home", Volume::Waiting(3)).await?;
    wait_first_blocker(cluster, "longhorn-volumes", "waiting until").await?;
    cluster.set_volume("pvc-home", Volume::Healthy).await?;

    cluster.namespace("power").await?;
    for (collection, mut object, id, fragment) in faulty_objects() {
        object["metadata"] = json!({ "name": "left" });
        client.create(collection, &object).await?;
        if let Some(status) = object.get("status") {
            client.merge(&format!("{collection}/left/status"), &json!({ "status": status })).await?;
        }
        let seen = wait_first_blocker(cluster, id, fragment).await;
        client.delete(&format!("{collection}/left"), None).await.and(seen)?;
    }

    Database::create(cluster, "power", ["worker1", "worker2"]).await?;
    let database = "/apis/postgresql.cnpg.io/v1/namespaces/power/clusters/db";
    client.merge(database, &json!({ "spec": { "instances": 3 } })).await?;
    wait_first_blocker(cluster, "databases", "power/db").await?;
    client.delete(database, None).await?;

    // The autoscaler ignores a Deployment with zero replicas.
    client.merge(objects::COREDNS, &json!({ "spec": { "replicas": 0 } })).await?;
    wait_first_blocker(cluster, "coredns-replicas", "DNS").await?;
    client.merge(objects::COREDNS, &json!({ "spec": { "replicas": 2 } })).await.map(drop)
}
