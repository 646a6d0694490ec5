//! End-to-end runs of the service. The checks use the API servers' audit log, never maint's own reports.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::{Value, json};

use super::{Case, case};
use crate::harness::audit::{Entry, Log};
use crate::harness::control_plane::Stop;
use crate::harness::maint::{Maint, REPLICAS, describe_run};
use crate::harness::objects::{ACTIONS_NAMESPACE, is_true};
use crate::harness::proxy::Tunnel;
use crate::harness::wait::Limit;
use crate::harness::{Cluster, wait};

pub fn cases() -> Vec<Case> {
    let mut all = vec![
        case("run::pod_reboots_a_node", pod_reboots),
        case("run::command_reboots_the_node_of_the_leaders_server", command_reboots),
        case("run::service_restart_evicts_nothing", service_restart),
        case("run::leaders_server_is_killed", leaders_server_killed),
        case("run::broken_path_holds", broken_path_holds),
    ];
    all.extend(super::run_users::cases());
    all.extend(super::run_leaders::cases());
    all.extend(super::run_commands::cases());
    all.extend(super::run_stops::cases());
    all.extend(super::run_outdated::cases());
    all.extend(super::run_parallel::cases());
    all.extend(super::run_roll::cases());
    all.extend(super::run_steering::cases());
    all.extend(super::run_dns::cases());
    all.extend(super::run_canary::cases());
    all
}

/// A run with an 8 s reboot takes about 35 s, or longer if the scheduler used the node's API server and must restart
/// elsewhere.
pub const RUN: Limit = Limit::seconds("run", 150);
/// The target node of most cases. The controller manager uses another server. The scheduler moves when this node
/// reboots.
pub const NODE: &str = "worker2";
const PODS: &str = "/api/v1/namespaces/case-run/pods";

/// The uids of the pods to evict from a node, which excludes DaemonSet pods and finished pods.
pub async fn pods_to_evict(cluster: &Cluster, node: &str) -> Result<BTreeSet<String>> {
    let pods = cluster.any_client().await?.list(&format!("/api/v1/pods?fieldSelector=spec.nodeName%3D{node}")).await?;
    let daemon = |pod: &Value| pod["metadata"]["ownerReferences"][0]["kind"] == "DaemonSet";
    let finished = |pod: &Value| matches!(pod["status"]["phase"].as_str(), Some("Succeeded" | "Failed"));
    let uids =
        pods.iter().filter(|pod| !daemon(pod) && !finished(pod)).filter_map(|pod| pod["metadata"]["uid"].as_str());
    Ok(uids.map(String::from).collect())
}

/// A Deployment that is spread over the nodes, a DaemonSet, and a finished pod on the node.
pub async fn workload(cluster: &Cluster, terminate_seconds: u64) -> Result<()> {
    cluster.namespace("case-run").await?;
    let client = cluster.any_client().await?;
    let labels = json!({ "app": "agent" });
    let agent = json!({
        "apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": { "name": "agent" },
        "spec": { "selector": { "matchLabels": labels }, "template": {
            "metadata": { "labels": labels }, "spec": { "containers": [{ "name": "main", "image": "test" }] } } },
    });
    client.create("/apis/apps/v1/namespaces/case-run/daemonsets", &agent).await?;
    let once = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "once", "annotations": { "test/run-seconds": "0" } },
        "spec": { "nodeName": NODE, "restartPolicy": "Never", "containers": [{ "name": "main", "image": "test" }] },
    });
    client.create(PODS, &once).await?;
    let annotations = json!({ "test/terminate": terminate_seconds.to_string() });
    cluster.deployment("case-run", "app", 6, &annotations).await?;
    wait::until(wait::CONTROLLERS, "the agents and the finished pod", || async {
        let agent = client.get("/apis/apps/v1/namespaces/case-run/daemonsets/agent").await?;
        let once = client.get(&format!("{PODS}/once")).await?;
        Ok((agent["status"]["numberReady"] == 3 && once["status"]["phase"] == "Succeeded").then_some(()))
    })
    .await?;
    let app = client.list(&format!("{PODS}?labelSelector=app%3Dapp")).await?;
    ensure!(app.iter().any(|pod| pod["spec"]["nodeName"] == NODE), "no pod of the Deployment is on {NODE}");
    Ok(())
}

/// The uids named by all evictions, including rejected ones. Each must be in `to_evict`.
pub fn evicted(log: &Log, to_evict: &BTreeSet<String>) -> Result<BTreeSet<String>> {
    let mut uids = BTreeSet::new();
    for entry in log.evictions() {
        let uid = entry.request["deleteOptions"]["preconditions"]["uid"].as_str();
        let uid = uid.with_context(|| format!("an eviction without uid: {entry:?}"))?;
        ensure!(to_evict.contains(uid), "evicted an unexpected pod: {entry:?}");
        uids.insert(uid.to_string());
    }
    Ok(uids)
}

/// Counts the node's cordons and uncordons. A new leader sets `unschedulable` again when it writes its term to the
/// owner annotation, which does not count.
pub fn cordon_changes(log: &Log, node: &str) -> (usize, usize) {
    let (mut cordoned, mut cordons, mut uncordons) = (false, 0, 0);
    let ours = |entry: &&Entry| entry.stage == "ResponseComplete" && entry.code == 200 && entry.name == node;
    for expected in log.0.iter().filter(ours).filter_map(Entry::sets_unschedulable) {
        match (cordoned, expected) {
            (false, true) => cordons += 1,
            (true, false) => uncordons += 1,
            _ => {}
        }
        cordoned = expected;
    }
    (cordons, uncordons)
}

/// Successful creations of action pods.
pub fn reboots(log: &Log) -> usize {
    let created =
        |entry: &&&Entry| entry.resource == "pods" && entry.verb == "create" && entry.namespace == ACTIONS_NAMESPACE;
    log.writes().iter().filter(created).filter(|entry| !entry.name.ends_with("-preflight")).count()
}

/// Checks that the node is schedulable, has no owner, and that its current boot is verified.
pub async fn ensure_released(cluster: &Cluster, node: &str) -> Result<()> {
    let object = cluster.any_client().await?.get(&format!("/api/v1/nodes/{node}")).await?;
    let annotations = &object["metadata"]["annotations"];
    ensure!(object["spec"]["unschedulable"].is_null(), "still cordoned: {}", object["spec"]);
    ensure!(annotations["maint.dev/owner"].is_null(), "owner left: {annotations}");
    let proven: Value = serde_json::from_str(annotations["maint.dev/proven"].as_str().unwrap_or("{}"))?;
    ensure!(proven["bootID"] == cluster.boot_id(node)?.as_str(), "proven: {proven}");
    Ok(())
}

/// Checks the status of a successful reboot: outcome, boot IDs, matrix, drain, DNS and phases.
pub fn ensure_rebooted(maintenance: &Value, before: &str, after: &str, planned: usize) -> Result<()> {
    let status = &maintenance["status"];
    let details = describe_run(maintenance);
    ensure!(status["outcome"] == "Proven", "{details}");
    ensure!(
        status["node"]["bootIdBefore"] == before && status["node"]["bootIdAfter"] == after,
        "{} {details}",
        status["node"]
    );
    ensure!(before != after, "the boot ID did not change: {details}");
    ensure!(status["matrix"] == json!({ "before": "9/9", "after": "9/9" }), "matrix {}", status["matrix"]);
    ensure!(
        status["drain"]["planned"] == planned && status["drain"]["left"].as_i64().unwrap_or(0) == 0,
        "{}",
        status["drain"]
    );
    ensure!(status["dns"]["minReady"].as_i64().is_some_and(|ready| ready >= 1), "DNS {}", status["dns"]);
    let mut phases: Vec<&str> = Vec::new();
    for entry in status["timeline"].as_array().into_iter().flatten() {
        let phase = entry["phase"].as_str().unwrap_or("");
        if phases.last() != Some(&phase) {
            phases.push(phase);
        }
    }
    let expected = [
        "Pending",
        "Cordoning",
        "Draining",
        "Acting",
        "Returning",
        "Verifying",
        "Uncordoning",
        "Settling",
        "Succeeded",
    ];
    ensure!(phases == expected, "{details}");
    Ok(())
}

/// Waits until the Maintenance has no finalizer and its action pod is deleted.
pub async fn ensure_cleaned_up(cluster: &Cluster, maint: &Maint, name: &str) -> Result<()> {
    let client = cluster.any_client().await?;
    wait::until(wait::SHORT, format!("Maintenance {name} to be cleaned up"), || async {
        let maintenance = maint.get_run(name).await?;
        let pods = client.list(&format!("/api/v1/namespaces/{ACTIONS_NAMESPACE}/pods")).await?;
        let left = (maintenance["metadata"]["finalizers"].clone(), pods.len());
        if left == (Value::Null, 0) { Ok(Some(())) } else { Err(anyhow!("finalizers and pods left: {left:?}")) }
    })
    .await
}

/// `maint reboot` with a kubeconfig for the API server that goes down with the node.
async fn pod_reboots(cluster: Arc<Cluster>) -> Result<()> {
    workload(&cluster, 1).await?;
    let maint = Maint::up(&cluster, &[], [1, 3]).await?;
    let (before, to_evict) = (cluster.boot_id(NODE)?, pods_to_evict(&cluster, NODE).await?);
    let (mark, start) = (cluster.audit_mark(), Instant::now());
    let args = ["reboot", NODE, "--action", "pod", "--yes", "--as", "a case", "--reason", "a new kernel"];
    let details = maint.cli(2, &args, 0).await?;
    println!("\nfigure run_pod_reboot {:.1} s", start.elapsed().as_secs_f64());
    let name = maint.only_run().await?;
    ensure!(details.contains(&name), "{details}");
    let maintenance = maint.get_run(&name).await?;
    ensure_rebooted(&maintenance, &before, &cluster.boot_id(NODE)?, to_evict.len())?;
    // The replicas of the harness run in no pod, so they have no image with which to examine the host.
    let (status, skipped) = (&maintenance["status"], &maintenance["status"]["skippedChecks"][0]);
    ensure!(skipped["check"] == "host" && status["warnings"] == json!([skipped["message"]]), "{}", status["warnings"]);
    ensure_released(&cluster, NODE).await?;
    ensure_cleaned_up(&cluster, &maint, &name).await?;
    let log = cluster.audit_since(&mark)?;
    ensure_once(&log, 1)?;
    ensure!(evicted(&log, &to_evict)? == to_evict, "not all were evicted");
    ensure!(log.deletes("pods").iter().all(|entry| entry.namespace == ACTIONS_NAMESPACE), "{:?}", log.deletes("pods"));
    // The standby only reads.
    let standby = maint.log_since(&mark)?.by(&Maint::user(REPLICAS[1]));
    ensure!(standby.writes().is_empty(), "the standby wrote: {:?}", standby.writes());
    let client = cluster.any_client().await?;
    wait::until(wait::CONTROLLERS, "the moved pods", || async {
        let app = client.get("/apis/apps/v1/namespaces/case-run/deployments/app").await?;
        Ok((app["status"]["readyReplicas"] == 6).then_some(()))
    })
    .await?;
    for pod in client.list(PODS).await? {
        let uid = pod["metadata"]["uid"].as_str().unwrap_or("");
        ensure!(!to_evict.contains(uid), "still there: {}", pod["metadata"]["name"]);
    }
    maint.wait_notified(&name, &["started", "finished"]).await?;
    let texts = maint.webhooks.texts();
    ensure!(texts[0].contains(NODE) && texts[0].contains("admin (as a case): a new kernel"), "{texts:?}");
    ensure!(texts[1].contains("kubelets: 9/9 before, 9/9 after"), "{texts:?}");
    let pending = maint.get_run(&name).await?["status"]["outbox"][0]["pending"].clone();
    ensure!(pending[0]["receiver"] == "dead", "the dead receiver is not named: {pending}");
    Ok(())
}

/// Checks for one cordon, one uncordon and this many action pods, from any client.
fn ensure_once(log: &Log, action_pods: usize) -> Result<()> {
    let counts = (log.cordons(NODE).len(), log.uncordons(NODE).len(), reboots(log));
    ensure!(counts == (1, 1, action_pods), "cordons, uncordons, action pods: {counts:?}");
    Ok(())
}

/// A command for `maint run` that records each call and waits for permission to exit.
struct TestCommand {
    started: PathBuf,
    done: PathBuf,
}

impl TestCommand {
    fn new(cluster: &Cluster, name: &str) -> Self {
        let file = |end: &str| cluster.folder().join(format!("{name}-{end}"));
        Self { started: file("asked"), done: file("done") }
    }

    fn script(&self) -> String {
        let (started, done) = (self.started.display(), self.done.display());
        format!("echo called >> {started}; while [ ! -e {done} ]; do sleep 0.1; done")
    }

    async fn wait(&self) -> Result<()> {
        wait::until(RUN, "the command to be called", || async { Ok(self.started.exists().then_some(())) }).await
    }

    /// Lets the command exit and checks that it was called once.
    fn end(&self) -> Result<()> {
        fs::write(&self.done, "")?;
        let calls = fs::read_to_string(&self.started)?;
        ensure!(calls == "called\n", "called more than once: {calls:?}");
        Ok(())
    }
}

/// `maint run -- COMMAND` while the leader uses the API server that goes down. The leader fails over and keeps its
/// term.
async fn command_reboots(cluster: Arc<Cluster>) -> Result<()> {
    workload(&cluster, 1).await?;
    let maint = Maint::up(&cluster, &[], [2, 3]).await?;
    let leader = maint.leader().await?;
    let (before, to_evict, mark) = (cluster.boot_id(NODE)?, pods_to_evict(&cluster, NODE).await?, cluster.audit_mark());
    let test_command = TestCommand::new(&cluster, "command");
    let script = test_command.script();
    let args = ["run", NODE, "--scope", "reboot", "--yes", "--as", "a case", "--", "sh", "-c", &script];
    let running = maint.cli(1, &args, 0);
    let acting = async {
        test_command.wait().await?;
        let name = maint.only_run().await?;
        maint.wait_phase(&name, "Returning", wait::SHORT).await?;
        cluster.reboot(NODE, 6).await?;
        test_command.end()?;
        Ok(name)
    };
    let (_, name) = tokio::try_join!(running, acting)?;
    let maintenance = maint.get_run(&name).await?;
    ensure_rebooted(&maintenance, &before, &cluster.boot_id(NODE)?, to_evict.len())?;
    ensure_released(&cluster, NODE).await?;
    test_command.end()?;
    let log = cluster.audit_since(&mark)?;
    ensure_once(&log, 0)?;
    ensure!(evicted(&log, &to_evict)? == to_evict, "not all were evicted");
    ensure!(maint.leader().await? == leader, "the leader or term changed: {:?}, was {leader:?}", maint.leader().await?);
    let elsewhere = |entry: &&Entry| entry.server != 2 && entry.resource == "maintenances/status";
    ensure!(
        maint.log_since(&mark)?.writes().into_iter().any(|entry| elsewhere(&entry)),
        "no write through a server other than 2"
    );
    maint.wait_notified(&name, &["started", "finished"]).await
}

/// A service restart only cordons the node. Nothing is evicted, and the boot ID is unchanged.
async fn service_restart(cluster: Arc<Cluster>) -> Result<()> {
    workload(&cluster, 1).await?;
    let maint = Maint::up(&cluster, &[], [1, 3]).await?;
    let (before, mark) = (cluster.boot_id(NODE)?, cluster.audit_mark());
    let test_command = TestCommand::new(&cluster, "restart");
    let script = test_command.script();
    let args = ["run", NODE, "--scope", "service-restart", "--yes", "--as", "a case", "--", "sh", "-c", &script];
    let running = maint.cli(1, &args, 0);
    let acting = async {
        test_command.wait().await?;
        let node = cluster.any_client().await?.get(&format!("/api/v1/nodes/{NODE}")).await?;
        ensure!(node["spec"]["unschedulable"] == true && is_true(&node, "Ready"), "{}", node["spec"]);
        cluster.stop_apiserver(2, Stop::Term).await?;
        cluster.start_apiserver(2)?;
        test_command.end()
    };
    tokio::try_join!(running, acting)?;
    let name = maint.only_run().await?;
    let maintenance = maint.get_run(&name).await?;
    ensure!(maintenance["status"]["outcome"] == "Proven", "{}", describe_run(&maintenance));
    ensure!(cluster.boot_id(NODE)? == before, "it booted");
    ensure_released(&cluster, NODE).await?;
    let log = cluster.audit_since(&mark)?;
    ensure!(log.evictions().is_empty(), "evictions: {:?}", log.evictions());
    ensure!(log.deletes("pods").is_empty(), "{:?}", log.deletes("pods"));
    ensure_once(&log, 0)?;
    maint.wait_notified(&name, &["started", "finished"]).await
}

/// The run continues when the leader's API server, on a node other than the target, is killed. The loss and
/// the return of that server are reported.
async fn leaders_server_killed(cluster: Arc<Cluster>) -> Result<()> {
    let maint = Maint::up(&cluster, &[], [3, 1]).await?;
    let leader = maint.leader().await?;
    maint.create_run("restart-2", NODE, "service-restart", "external", json!({})).await?;
    maint.wait_phase("restart-2", "Returning", RUN).await?;
    maint.wait_notified("restart-2", &["started", "go"]).await?;
    cluster.stop_apiserver(3, Stop::Kill).await?;
    let mark = cluster.audit_mark();
    maint.cli(1, &["done", "restart-2", "--as", "a case"], 0).await?;
    maint.wait_phase("restart-2", "Verifying", wait::CONTROLLERS).await?;
    let log = maint.log_since(&mark)?.by(&Maint::user(REPLICAS[0]));
    ensure!(log.writes().iter().any(|entry| entry.resource == "maintenances/status" && entry.server != 3), "{log:?}");
    let has_incident = |run: &Value| run["status"]["outbox"][2]["kind"] == "incident";
    maint.wait_run("restart-2", "the report of the lost server", RUN, has_incident).await?;
    cluster.start_apiserver(3)?;
    let maintenance = maint.wait_phase("restart-2", "Succeeded", RUN).await?;
    ensure!(maintenance["status"]["outcome"] == "Proven", "{}", describe_run(&maintenance));
    ensure!(maint.leader().await? == leader, "the leader or term changed: {:?}, was {leader:?}", maint.leader().await?);
    ensure_released(&cluster, NODE).await?;
    maint.wait_notified("restart-2", &["started", "go", "incident", "incident", "finished"]).await
}

/// One server cannot reach the node after its reboot, so the run is Held and the node stays cordoned. Once the path is
/// restored the run finishes, even though another node has failed meanwhile.
async fn broken_path_holds(cluster: Arc<Cluster>) -> Result<()> {
    let maint = Maint::up(&cluster, &[("verify_timeout_seconds", 20)], [1, 3]).await?;
    let start_mark = cluster.audit_mark();
    maint.cli(1, &["reboot", NODE, "--action", "pod", "--yes", "--as", "a case", "--detach"], 0).await?;
    let name = maint.only_run().await?;
    maint.wait_phase(&name, "Returning", RUN).await?;
    cluster.cut(1, NODE, Tunnel::Cut)?;
    let maintenance = maint.wait_phase(&name, "Held", RUN).await?;
    ensure!(maintenance["status"]["outcome"] == "KubeletUnreachable", "{}", describe_run(&maintenance));
    let message = maintenance["status"]["message"].as_str().unwrap_or("");
    ensure!(message.contains("worker1") && message.contains(NODE), "the path is not named: {message}");
    maint.wait_notified(&name, &["started", "held"]).await?;
    ensure!(
        maint.webhooks.texts()[1].contains("API server worker1 cannot reach worker2, so reboots wait"),
        "{:?}",
        maint.webhooks.texts()
    );
    // Another node fails. Detection takes about 16 s, during which maint writes only its own objects.
    let mark = cluster.audit_mark();
    cluster.power_off("worker3").await?;
    let client = cluster.client(1).await?;
    let shown = maint.cli(1, &["show", &name], 0).await?;
    let suggested = maint.suggested(1, &format!("resume {name}"));
    ensure!(shown.contains("KubeletUnreachable") && shown.contains(&suggested), "{shown}");
    let status = maint.cli(1, &["status"], 5).await?;
    ensure!(status.contains(&name) && status.contains("HELD"), "{status}");
    wait::until(wait::NODE_STATE, "worker3 to be gone", || async {
        Ok((!is_true(&client.get("/api/v1/nodes/worker3").await?, "Ready")).then_some(()))
    })
    .await?;
    let maintenance = maint.get_run(&name).await?;
    ensure!(maintenance["status"]["phase"] == "Held", "{}", describe_run(&maintenance));
    let node = client.get(&format!("/api/v1/nodes/{NODE}")).await?;
    ensure!(node["spec"]["unschedulable"] == true, "uncordoned while held");
    ensure_only_own_writes(&maint.log_since(&mark)?)?;
    cluster.restore_tunnel(1, NODE)?;
    wait::until(wait::CONTROLLERS, "the uncordon although worker3 is gone", || async {
        let node = client.get(&format!("/api/v1/nodes/{NODE}")).await?;
        if node["spec"]["unschedulable"].is_null() {
            return Ok(Some(()));
        }
        Err(anyhow!("{}", describe_run(&maint.get_run(&name).await?)))
    })
    .await?;
    cluster.power_on("worker3").await?;
    let maintenance = maint.wait_phase(&name, "Succeeded", RUN).await?;
    ensure!(maintenance["status"]["outcome"] == "Proven", "{}", describe_run(&maintenance));
    ensure_released(&cluster, NODE).await?;
    ensure_once(&cluster.audit_since(&start_mark)?, 1)?;
    // The incidents are the failure of worker3 and its recovery.
    maint.wait_notified(&name, &["started", "held", "incident", "incident", "finished"]).await
}

/// Checks that only Maintenances, Events, node conditions, the Lease and `maint-state` were written.
pub fn ensure_only_own_writes(log: &Log) -> Result<()> {
    for entry in log.writes() {
        let own = matches!(entry.resource.as_str(), "maintenances" | "maintenances/status" | "events" | "leases")
            || (entry.resource == "configmaps" && entry.name == "maint-state");
        ensure!(own || entry.only_sets_conditions(), "written while held: {entry:?}");
    }
    ensure!(log.evictions().is_empty(), "evictions while held");
    Ok(())
}
