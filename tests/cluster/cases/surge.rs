//! Surges against the real controllers. The service has the manifests' account, so its roles and policies apply.
//!
//! New pods stay unready until a case makes them Ready, so each case acts at a known point of the surge.

mod removal;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use maint_core::api::names::{LABEL_RELEASED, LABEL_TEMPLATE_HASH, TAINT_REBOOT_PENDING};
use serde_json::{Value, json};

use super::deploy::{apply, ensure_used, install, permanently_denied, user_with_role};
use super::run::{NODE, RUN};
use super::{Case, case};
use crate::harness::client::Client;
use crate::harness::maint::{Maint, REPLICAS, describe_run};
use crate::harness::objects::{CASE_LABEL, is_true, taints};
use crate::harness::{Cluster, wait};

pub fn cases() -> Vec<Case> {
    vec![
        case("surge::under_a_budget", under_a_budget),
        case("surge::cancelled", cancelled),
        case("surge::with_an_autoscaler", with_an_autoscaler),
        case("surge::with_a_full_quota", with_a_full_quota),
        case("surge::during_a_rollout", during_a_rollout),
        case("surge::deployment_is_deleted", deployment_is_deleted),
        case("surge::beside_a_daemon_set", beside_a_daemon_set),
        case("surge::pre_delete_hook_cleans_up", pre_delete_hook_cleans_up),
        case("surge::status_cleans_up_after_a_removal", removal::status_cleans_up),
    ]
}

const NAMESPACE: &str = "case-surge";
const PODS: &str = "/api/v1/namespaces/case-surge/pods";
const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/case-surge/deployments";
const DEPLOYMENT: &str = "/apis/apps/v1/namespaces/case-surge/deployments/web";
const RUN_NAME: &str = "surge-1";
const SETTINGS: &str = "monitor = { post_check = false, sweep_seconds = 0 }\n\
    drain = { rules = [{ name = \"surge\", namespaces = [\"case-surge\"], surge = true }] }";
/// Longer than the interval in which a drain looks at its pods.
const OBSERVED: Duration = Duration::from_secs(4);

/// A Deployment with one Ready pod on the node, its Service, and maint.
struct Surge {
    cluster: Arc<Cluster>,
    client: Client,
    maint: Maint,
    /// The name of that pod.
    old: String,
    /// The start of the case in the audit log.
    mark: String,
}

fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

fn is_serving(pod: &Value) -> bool {
    is_true(pod, "Ready") && pod["metadata"]["deletionTimestamp"].is_null()
}

fn has_owner(pod: &Value) -> bool {
    pod["metadata"]["ownerReferences"][0]["kind"] == "ReplicaSet"
}

impl Surge {
    /// Creates the objects. maint does not run yet.
    async fn prepare(cluster: Arc<Cluster>) -> Result<Self> {
        install(&cluster).await?;
        apply(&cluster, "deploy/surge", &[]).await?;
        cluster.namespace(NAMESPACE).await?;
        let client = cluster.any_client().await?;
        let labels = json!({ "app": "web" });
        let on_node = json!({ "key": "kubernetes.io/hostname", "operator": "In", "values": [NODE] });
        let preferred = json!([{ "weight": 100, "preference": { "matchExpressions": [on_node] } }]);
        let pod = json!({
            "metadata": { "labels": labels, "annotations": { "test/ready": "false" } },
            "spec": { "containers": [{ "name": "main", "image": "test" }],
                "affinity": { "nodeAffinity": { "preferredDuringSchedulingIgnoredDuringExecution": preferred } } },
        });
        // A replacement may take as long as the progress deadline.
        let spec = json!({ "progressDeadlineSeconds": 60, "selector": { "matchLabels": labels }, "template": pod });
        client.create(DEPLOYMENTS, &json!({ "metadata": { "name": "web" }, "spec": spec })).await?;
        let service =
            json!({ "metadata": { "name": "web" }, "spec": { "selector": labels, "ports": [{ "port": 80 }] } });
        client.create(&format!("/api/v1/namespaces/{NAMESPACE}/services"), &service).await?;
        let (maint, mark) = (Maint::from_manifests_with(&cluster, SETTINGS).await?, cluster.audit_mark());
        let mut surge = Self { cluster, client, maint, old: String::new(), mark };
        let pods = surge.wait_new_pods(1).await?;
        ensure!(pods[0]["spec"]["nodeName"] == NODE, "the pod is on {}", pods[0]["spec"]["nodeName"]);
        surge.make_ready(&pods).await?;
        surge.wait_field(DEPLOYMENT, "/status/availableReplicas", json!(1)).await?;
        name(&pods[0]).clone_into(&mut surge.old);
        Ok(surge)
    }

    async fn wait_field(&self, path: &str, pointer: &str, expected: Value) -> Result<()> {
        wait::until(wait::CONTROLLERS, format!("{pointer} of {path} to be {expected}"), || async {
            Ok((self.client.get(path).await?.pointer(pointer) == Some(&expected)).then_some(()))
        })
        .await
    }

    async fn add_budget(&self) -> Result<()> {
        let budgets = format!("/apis/policy/v1/namespaces/{NAMESPACE}/poddisruptionbudgets");
        let spec = json!({ "minAvailable": 1, "selector": { "matchLabels": { "app": "web" } } });
        self.client.create(&budgets, &json!({ "metadata": { "name": "web" }, "spec": spec })).await?;
        self.wait_field(&format!("{budgets}/web"), "/status/currentHealthy", json!(1)).await
    }

    async fn old_pod(&self) -> Result<Value> {
        self.client.get(&format!("{PODS}/{}", self.old)).await
    }

    /// Releases the pod without maint.
    async fn release(&self) -> Result<()> {
        let old = self.old_pod().await?;
        let hash = old["metadata"]["labels"].get(LABEL_TEMPLATE_HASH).context("no hash")?;
        let release = json!({ "metadata": { "labels": { LABEL_TEMPLATE_HASH: null, LABEL_RELEASED: hash } } });
        self.client.merge(&format!("{PODS}/{}", self.old), &release).await.map(drop)
    }

    /// Requests a run that drains the node and then waits for a command.
    async fn request(&mut self) -> Result<()> {
        self.maint.offer_lease().await?;
        self.maint.start(REPLICAS[0], 1)?;
        self.maint.wait_leader(REPLICAS[0]).await?;
        self.maint.create_run(RUN_NAME, NODE, "reboot", "external", json!({ "commandWaits": true })).await?;
        Ok(())
    }

    /// Starts that run, and returns once the pod is released.
    async fn start(&mut self) -> Result<()> {
        self.request().await?;
        wait::until(wait::CONTROLLERS, "the release of the pod", || async {
            let pod = self.old_pod().await?;
            let is_released = !has_owner(&pod) && pod["metadata"]["labels"][LABEL_RELEASED].is_string();
            ensure!(is_released, "{}", describe_run(&self.maint.get_run(RUN_NAME).await?));
            Ok(Some(()))
        })
        .await
    }

    /// Waits until exactly this many pods run besides the old one, and returns them.
    async fn wait_new_pods(&self, count: usize) -> Result<Vec<Value>> {
        wait::until(wait::CONTROLLERS, format!("{count} new pods"), || async {
            let mut pods = self.client.list(PODS).await?;
            pods.retain(|pod| name(pod) != self.old);
            let runs = |pod: &Value| pod["status"]["phase"] == "Running";
            ensure!(pods.len() == count && pods.iter().all(runs), "{:?}", pods.iter().map(name).collect::<Vec<_>>());
            Ok(Some(pods))
        })
        .await
    }

    async fn make_ready(&self, pods: &[Value]) -> Result<()> {
        let ready = json!({ "metadata": { "annotations": { "test/ready": "true" } } });
        for pod in pods {
            self.client.merge(&format!("{PODS}/{}", name(pod)), &ready).await?;
        }
        Ok(())
    }

    /// Checks for a while that the old pod is a ready endpoint of the Service.
    async fn ensure_old_pod_serves(&self) -> Result<()> {
        let slices = format!("/apis/discovery.k8s.io/v1/namespaces/{NAMESPACE}/endpointslices");
        wait::consistently(OBSERVED, || async {
            let (pod, slices) = (self.old_pod().await?, self.client.list(&slices).await?);
            let mut endpoints = slices.iter().filter_map(|slice| slice["endpoints"].as_array()).flatten();
            let is_listed =
                endpoints.any(|one| one["targetRef"]["name"] == self.old && one["conditions"]["ready"] == true);
            ensure!(is_serving(&pod) && is_listed, "the old pod does not serve: {pod} {slices:?}");
            Ok(())
        })
        .await
    }

    /// Waits until the namespace has exactly these pods, and each is Ready, has its label and belongs to a ReplicaSet.
    async fn wait_only(&self, mut expected: Vec<&str>) -> Result<()> {
        expected.sort_unstable();
        wait::until(wait::CONTROLLERS, format!("only the pods {expected:?}"), || async {
            let pods = self.client.list(PODS).await?;
            let found: Vec<&str> = pods.iter().map(name).collect();
            ensure!(found == expected, "{found:?}");
            for pod in &pods {
                let is_restored = pod["metadata"]["labels"][LABEL_RELEASED].is_null();
                ensure!(is_serving(pod) && has_owner(pod) && is_restored, "{}", pod["metadata"]);
            }
            Ok(Some(()))
        })
        .await
    }

    async fn cancel(&self) -> Result<()> {
        self.maint.cli(1, &["cancel", RUN_NAME, "--as", "a case"], 0).await?;
        self.maint.wait_phase(RUN_NAME, "Cancelled", RUN).await.map(drop)
    }

    /// Checks the service's writes in the namespace: only label patches and evictions of the old pod, none denied.
    fn ensure_writes(&self, patches: usize, evictions: usize) -> Result<()> {
        let mut log = self.cluster.audit_since(&self.mark)?.by(&Maint::user("maint"));
        log.0.retain(|entry| entry.namespace == NAMESPACE);
        ensure!(permanently_denied(&log).is_empty(), "denied: {:?}", permanently_denied(&log));
        ensure_used("patch", "pods", &log)?;
        let writes = log.writes();
        let count = |resource: &str| writes.iter().filter(|entry| entry.resource == resource).count();
        let found = (count("pods"), count("pods/eviction"), writes.len());
        ensure!(found == (patches, evictions, patches + evictions), "{writes:?}");
        ensure!(writes.iter().all(|entry| entry.name == self.old), "{writes:?}");
        Ok(())
    }

    /// Checks that the old pod serves until these replacements are Ready, and that the drain then ends with only them.
    async fn ensure_replaced_by(&self, pods: &[Value]) -> Result<()> {
        if !pods.is_empty() {
            self.ensure_old_pod_serves().await?;
        }
        self.make_ready(pods).await?;
        self.maint.wait_phase(RUN_NAME, "Acting", RUN).await?;
        self.cancel().await?;
        self.wait_only(pods.iter().map(name).collect()).await?;
        self.ensure_writes(1, 1)
    }

    /// Checks that the old pod was given back, and is the only one.
    async fn ensure_restored(&self) -> Result<()> {
        wait::until(RUN, "the leader to remove its label", || async {
            Ok(self.old_pod().await?["metadata"]["labels"][LABEL_RELEASED].is_null().then_some(()))
        })
        .await?;
        self.wait_only(vec![self.old.as_str()]).await?;
        self.ensure_writes(3, 0)
    }
}

async fn under_a_budget(cluster: Arc<Cluster>) -> Result<()> {
    let mut surge = Surge::prepare(cluster).await?;
    surge.add_budget().await?;
    surge.start().await?;
    surge.ensure_replaced_by(&surge.wait_new_pods(1).await?).await
}

async fn cancelled(cluster: Arc<Cluster>) -> Result<()> {
    let mut surge = Surge::prepare(cluster).await?;
    surge.start().await?;
    surge.wait_new_pods(1).await?;
    surge.cancel().await?;
    surge.ensure_restored().await
}

/// The autoscaler has no metrics here, but still enforces its minimum.
async fn with_an_autoscaler(cluster: Arc<Cluster>) -> Result<()> {
    let mut surge = Surge::prepare(cluster).await?;
    let autoscalers = format!("/apis/autoscaling/v2/namespaces/{NAMESPACE}/horizontalpodautoscalers");
    let target = json!({ "apiVersion": "apps/v1", "kind": "Deployment", "name": "web" });
    let spec = json!({ "scaleTargetRef": target, "minReplicas": 1, "maxReplicas": 3 });
    surge.client.create(&autoscalers, &json!({ "metadata": { "name": "web" }, "spec": spec })).await?;
    surge.start().await?;
    surge.wait_new_pods(1).await?;
    surge.client.merge(&format!("{autoscalers}/web"), &json!({ "spec": { "minReplicas": 2 } })).await?;
    surge.ensure_replaced_by(&surge.wait_new_pods(2).await?).await
}

async fn with_a_full_quota(cluster: Arc<Cluster>) -> Result<()> {
    let mut surge = Surge::prepare(cluster).await?;
    let quotas = format!("/api/v1/namespaces/{NAMESPACE}/resourcequotas");
    surge
        .client
        .create(&quotas, &json!({ "metadata": { "name": "one" }, "spec": { "hard": { "pods": "1" } } }))
        .await?;
    surge.wait_field(&format!("{quotas}/one"), "/status/used/pods", json!("1")).await?;
    surge.start().await?;
    surge.ensure_old_pod_serves().await?;
    let run = describe_run(&surge.maint.wait_phase(RUN_NAME, "Failed", RUN).await?);
    ensure!(run.contains("exceeded quota"), "the cause is not named: {run}");
    surge.ensure_restored().await
}

async fn during_a_rollout(cluster: Arc<Cluster>) -> Result<()> {
    let mut surge = Surge::prepare(cluster).await?;
    surge.start().await?;
    let first = surge.wait_new_pods(1).await?;
    let template = json!({ "spec": { "containers": [{ "name": "main", "image": "next" }] } });
    surge.client.strategic(DEPLOYMENT, &json!({ "spec": { "template": template } })).await?;
    // The Deployment keeps the first replacement until the pod of the new template is available.
    let mut pods = surge.wait_new_pods(2).await?;
    pods.retain(|pod| name(pod) != name(&first[0]));
    ensure!(pods.len() == 1 && pods[0]["spec"]["containers"][0]["image"] == "next", "{pods:?}");
    surge.ensure_replaced_by(&pods).await
}

async fn deployment_is_deleted(cluster: Arc<Cluster>) -> Result<()> {
    let mut surge = Surge::prepare(cluster).await?;
    surge.start().await?;
    surge.wait_new_pods(1).await?;
    surge.client.delete(DEPLOYMENT, Some(&json!({ "propagationPolicy": "Background" }))).await?;
    surge.ensure_replaced_by(&[]).await
}

/// A DaemonSet selects the labels of the pod, and has no node to run on.
async fn beside_a_daemon_set(cluster: Arc<Cluster>) -> Result<()> {
    let mut surge = Surge::prepare(cluster).await?;
    surge.add_budget().await?;
    let labels = json!({ "app": "web" });
    let pod = json!({ "nodeSelector": { "test/none": "true" }, "containers": [{ "name": "main", "image": "test" }] });
    let template = json!({ "metadata": { "labels": labels }, "spec": pod });
    let spec = json!({ "selector": { "matchLabels": labels }, "template": template });
    let sets = format!("/apis/apps/v1/namespaces/{NAMESPACE}/daemonsets");
    surge.client.create(&sets, &json!({ "metadata": { "name": "agent" }, "spec": spec })).await?;
    surge.wait_field(&format!("{sets}/agent"), "/status/observedGeneration", json!(1)).await?;

    surge.request().await?;
    wait::until(wait::CONTROLLERS, "the run to name the DaemonSet", || async {
        let run = surge.maint.get_run(RUN_NAME).await?;
        let is_named = run["status"].to_string().contains("DaemonSet case-surge/agent would adopt it");
        ensure!(is_named && run["status"]["phase"] == "Pending", "{}", describe_run(&run));
        Ok(Some(()))
    })
    .await?;
    surge.ensure_old_pod_serves().await?;
    surge.cancel().await?;
    surge.wait_only(vec![surge.old.as_str()]).await?;

    // The harm that maint has avoided: the pod is deleted although its budget allows no eviction.
    surge.release().await?;
    wait::until(wait::CONTROLLERS, "the DaemonSet to delete the released pod", || async {
        Ok((!surge.client.list(PODS).await?.iter().any(is_serving)).then_some(()))
    })
    .await
}

/// The hook has the roles that the chart binds to it, and no service runs.
async fn pre_delete_hook_cleans_up(cluster: Arc<Cluster>) -> Result<()> {
    let surge = Surge::prepare(cluster).await?;
    let hook = user_with_role(&surge.cluster, "maint-operator").await?;
    let binding = json!({
        "metadata": { "name": "case-surge", "labels": { CASE_LABEL: "true" } },
        "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "maint-surge" },
        "subjects": [{ "kind": "ServiceAccount", "name": "maint-operator", "namespace": "default" }],
    });
    surge.client.create("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", &binding).await?;
    surge.release().await?;
    surge.wait_new_pods(1).await?;
    let node = format!("/api/v1/nodes/{NODE}");
    let taint = json!({ "key": TAINT_REBOOT_PENDING, "effect": "PreferNoSchedule" });
    surge.client.merge(&node, &json!({ "spec": { "taints": [taint] } })).await?;
    let client = Client::new(&hook, "the-hook").await?;
    wait::until(wait::SHORT, "the bindings", || async { client.list(PODS).await.map(Some) }).await?;

    surge.maint.cli_as(&hook, 1, &["pre-delete", "--timeout-seconds", "60"], 0).await?;
    let left = taints(&surge.client.get(&node).await?);
    ensure!(left.is_empty(), "{left:?}");
    surge.wait_only(vec![surge.old.as_str()]).await
}
