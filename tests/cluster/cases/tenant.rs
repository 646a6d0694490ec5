//! The administrator of one namespace imitates parts of the cluster. maint acts as it does without that namespace.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use jiff::Timestamp;
use maint_core::facts::Pod;
use maint_sim::fakes::kured::objects::{self, Form, NAME};
use maint_sim::fakes::tenant::{self, NAMESPACE};
use serde_json::{Value, json};

use super::check::maint;
use super::kured_faults::installed;
use super::kured_faults::responses::query_for;
use super::kured_partner::{NODES, acquired, lock_of};
use super::run::{RUN, workload};
use super::{Case, case};
use crate::harness::client::Client;
use crate::harness::kured::LOCK;
use crate::harness::maint::{ADDRESSES, MAINTENANCES};
use crate::harness::objects::{CASE_LABEL, create_crd};
use crate::harness::{Cluster, wait};

pub fn cases() -> Vec<Case> {
    vec![
        case("tenant::look_alikes_change_no_verdict", verdicts_stay),
        case("tenant::look_alikes_change_no_run", run_stays),
    ]
}

const RBAC: &str = "rbac.authorization.k8s.io";
/// The node that kured reboots.
const NODE: &str = "worker2";

/// An account with the role `admin` in the tenant's namespace.
struct Tenant(Client);

impl Tenant {
    async fn new(cluster: &Cluster) -> Result<Self> {
        cluster.namespace(NAMESPACE).await?;
        let binding = json!({ "apiVersion": format!("{RBAC}/v1"), "kind": "RoleBinding", "metadata": { "name": "owner" },
            "roleRef": { "apiGroup": RBAC, "kind": "ClusterRole", "name": "admin" },
            "subjects": [{ "kind": "ServiceAccount", "name": "default", "namespace": NAMESPACE }] });
        let bindings = format!("/apis/{RBAC}/v1/namespaces/{NAMESPACE}/rolebindings");
        cluster.any_client().await?.create(&bindings, &binding).await?;
        let kubeconfig = cluster.kubeconfig_for(NAMESPACE, "default").await?;
        let client = Client::for_context(&kubeconfig, Some("server-1"), "tenant").await?;
        wait::until(wait::CONTROLLERS, "the role admin", || async { client.list(&bindings).await.map(Some) }).await?;
        // Of kured's accounts and roles, it may create only those in its namespace.
        for (path, object) in objects::access(Form::Chart, NAMESPACE) {
            let code = client.post(&path, &object).await?.status.as_u16();
            ensure!(code == if path.contains("/namespaces/") { 201 } else { 403 }, "{path}: {code}");
        }
        Ok(Self(client))
    }

    /// Creates objects, and waits until each DaemonSet has started its pods.
    async fn create(&self, objects: impl IntoIterator<Item = Value>) -> Result<()> {
        for object in objects {
            let kind = object["kind"].as_str().context("no kind")?.to_lowercase();
            let version = object["apiVersion"].as_str().context("no version")?;
            let root = if version == "v1" { "api" } else { "apis" };
            self.0.create(&format!("/{root}/{version}/namespaces/{NAMESPACE}/{kind}s"), &object).await?;
        }
        wait::until(wait::CONTROLLERS, "the pods of the tenant's DaemonSets", || async {
            let sets = self.0.list(&format!("/apis/apps/v1/namespaces/{NAMESPACE}/daemonsets")).await?;
            let is_counted = |set: &Value| set["status"]["currentNumberScheduled"] == NODES.len();
            let mut pods = self.pods().await?;
            pods.retain(|pod| pod["metadata"]["ownerReferences"][0]["kind"] == "DaemonSet");
            Ok((sets.iter().all(is_counted) && pods.iter().all(|pod| pod["status"]["phase"] == "Running"))
                .then_some(()))
        })
        .await
    }

    async fn pods(&self) -> Result<Vec<Value>> {
        self.0.list(&format!("/api/v1/namespaces/{NAMESPACE}/pods")).await
    }

    /// Makes the lock of its kured name a node.
    async fn lock(&self, node: &str) -> Result<()> {
        let path = format!("/apis/apps/v1/namespaces/{NAMESPACE}/daemonsets/{NAME}");
        self.0.merge(&path, &json!({ "metadata": { "annotations": { LOCK: lock_of(node) } } })).await.map(drop)
    }
}

/// The look-alikes of everything but a working kured.
async fn other_look_alikes(cluster: &Cluster) -> Result<Vec<Value>> {
    let uid = cluster.any_client().await?.get("/api/v1/nodes/worker1").await?["metadata"]["uid"].take();
    let static_pod = |name: &str, annotation: &str| {
        json!({ "apiVersion": "v1", "kind": "Pod",
            "metadata": { "name": format!("{name}-worker1"), "annotations": { annotation: "false" },
                "labels": { "component": name, "tier": "control-plane" },
                "ownerReferences": [{ "apiVersion": "v1", "kind": "Node", "name": "worker1", "uid": uid, "controller": true }] },
            "spec": { "nodeName": "worker1", "automountServiceAccountToken": false,
                "containers": [{ "name": "main", "image": "test" }] } })
    };
    let mut all = vec![tenant::invalid_kured()];
    all.extend([static_pod("kube-scheduler", Pod::MIRROR_ANNOTATION), static_pod("etcd", "test/ready")]);
    all.extend(tenant::agents(("test/ready", "false")));
    all.extend(tenant::jobs("worker3"));
    Ok(all)
}

/// The exit code of `maint check` for each node, and the status and reason of each gate.
async fn verdicts(cluster: &Cluster) -> Result<BTreeMap<String, String>> {
    let mut found = BTreeMap::new();
    for node in NODES {
        let run = maint(cluster, &cluster.kubeconfig_path(), &["check", node, "-o", "json"]).await?;
        let report: Value = serde_json::from_str(&run.stdout).with_context(|| format!("{run:?}"))?;
        for finding in report["nodes"][0]["findings"].as_array().context("no findings")? {
            let text = |key: &str| finding[key].as_str().unwrap_or_default();
            found.insert(format!("{node} {}", text("id")), format!("{} {}", text("status"), text("reason")));
        }
        found.insert(node.to_string(), run.exit.to_string());
    }
    Ok(found)
}

/// The look-alikes change no finding, and `doctor` names them. A kured that an administrator installed in a namespace of
/// its own still blocks by its lock.
async fn verdicts_stay(cluster: Arc<Cluster>) -> Result<()> {
    serve_plans(&cluster).await?;
    let before = verdicts(&cluster).await?;
    ensure!(NODES.iter().all(|node| before[*node] == "0"), "{before:#?}");
    let tenant = Tenant::new(&cluster).await?;
    tenant.create(other_look_alikes(&cluster).await?.into_iter().chain([tenant::kured(NAME, &[])])).await?;
    tenant.lock("worker3").await?;
    let mut changed = verdicts(&cluster).await?;
    ensure!(changed.len() == before.len(), "{changed:#?}");
    changed.retain(|key, verdict| before.get(key) != Some(verdict));
    ensure!(changed.is_empty(), "the tenant changed {changed:#?}");

    let doctor = maint(&cluster, &cluster.kubeconfig_path(), &["doctor", "--pre"]).await?;
    ensure!(doctor.stdout.contains(&format!("namespace {NAMESPACE} is not trusted")), "no warning: {doctor:?}");

    install_locked_kured(&cluster, "infra", "worker3").await?;
    let locked = verdicts(&cluster).await?;
    ensure!(locked[NODE] != "0" && locked[&format!("{NODE} exclusive")] == "block KuredLockHeld", "{locked:#?}");
    Ok(())
}

/// Installs the CRD of system-upgrade-controller, without which no Job counts as an upgrade.
async fn serve_plans(cluster: &Cluster) -> Result<()> {
    let crd = json!({ "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": { "name": "plans.upgrade.cattle.io", "labels": { CASE_LABEL: "true" } },
        "spec": { "group": "upgrade.cattle.io", "scope": "Namespaced", "names": { "kind": "Plan", "plural": "plans" },
            "versions": [{ "name": "v1", "served": true, "storage": true,
                "schema": { "openAPIV3Schema": { "type": "object" } } }] } });
    for server in 1..=NODES.len() {
        create_crd(&cluster.client(server).await?, &crd).await?;
    }
    Ok(())
}

/// Installs kured's objects as its chart does, with a lock that names a node.
async fn install_locked_kured(cluster: &Cluster, namespace: &str, node: &str) -> Result<()> {
    cluster.namespace(namespace).await?;
    let client = cluster.any_client().await?;
    for (path, mut object) in objects::access(Form::Chart, namespace) {
        object["metadata"]["labels"] = json!({ CASE_LABEL: "true" });
        client.create(&path, &object).await?;
    }
    let mut set = objects::daemonset(Form::Chart, namespace, "1.23.0", &[]);
    tenant::set_lock(&mut set, node, Timestamp::now());
    client.create(&format!("/apis/apps/v1/namespaces/{namespace}/daemonsets"), &set).await.map(drop)
}

/// The tenant's query requests nothing, its lock does not commit a run in its drain, and its labels reach no node.
async fn run_stays(cluster: Arc<Cluster>) -> Result<()> {
    workload(&cluster, 6).await?;
    let mut partners = installed(&cluster, &[]).await?;
    let labels = node_labels(&cluster).await?;
    let tenant = Tenant::new(&cluster).await?;
    tenant.create(other_look_alikes(&cluster).await?.into_iter().chain([tenant::kured(NAME, &[])])).await?;
    partners.kureds.start()?;
    partners.start_maint().await?;
    query_from_pod(&cluster, &tenant, "worker3").await?;

    partners.kureds.set_reboot_required(NODE, true)?;
    let name = partners.wait_request(NODE).await?;
    partners.maint.wait_phase(&name, "Draining", RUN).await?;
    tenant.lock(NODE).await?;
    let phase = partners.maint.get_run(&name).await?["status"]["phase"].take();
    ensure!(phase == "Draining", "the tenant's lock came in phase {phase}");
    partners.wait_end(&name, "Succeeded", "Proven").await?;

    partners.ensure_once(NODE)?;
    partners.ensure_safe(&[NODE]).await?;
    let log = partners.log()?;
    let commit = log.0.iter().find(|entry| entry.request["status"]["phase"] == "Returning").context("no commit")?;
    ensure!(acquired(&log, NODE)[0].time < commit.time, "committed at {}, before kured took its lock", commit.time);
    let by_maint = log.writes().into_iter().filter(|entry| entry.user.starts_with("system:serviceaccount:maint:"));
    let written: Vec<_> = by_maint.filter(|entry| entry.namespace == NAMESPACE).map(|entry| &entry.uri).collect();
    ensure!(written.is_empty(), "maint wrote {written:?}");
    let after = node_labels(&cluster).await?;
    ensure!(after == labels, "the labels of the nodes changed from {labels:#?} to {after:#?}");
    ensure!(partners.maint.only_run().await? == name, "{:?}", cluster.any_client().await?.list(MAINTENANCES).await?);
    Ok(())
}

async fn node_labels(cluster: &Cluster) -> Result<Vec<Value>> {
    Ok(cluster.nodes().await?.iter().map(|node| node["metadata"]["labels"].clone()).collect())
}

/// Sends kured's query to both replicas as the tenant's kured pod on a node. There is no pod network, so that pod gets
/// the address of the test.
async fn query_from_pod(cluster: &Cluster, tenant: &Tenant, node: &str) -> Result<()> {
    let pods = tenant.pods().await?;
    let is_it = |pod: &&Value| pod["spec"]["nodeName"] == node && pod["metadata"]["ownerReferences"][0]["name"] == NAME;
    let name = pods.iter().find(is_it).and_then(|pod| pod["metadata"]["name"].as_str()).context("no pod")?;
    let address = ADDRESSES[0].ip().to_string();
    let status = json!({ "status": { "podIP": address, "podIPs": [{ "ip": address }] } });
    cluster.any_client().await?.merge(&format!("/api/v1/namespaces/{NAMESPACE}/pods/{name}/status"), &status).await?;
    for replica in ADDRESSES {
        let response = || async { query_for(replica, node).await.map(Some) };
        let body = wait::until(wait::SHORT, format!("a response from {replica}"), response).await?;
        ensure!(body.contains("no run is planned yet"), "{body}");
    }
    Ok(())
}
