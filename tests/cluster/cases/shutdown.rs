//! Shutdowns and starts against the real admission, authorization and garbage collection. The service has the manifests'
//! account.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use maint_core::api::names::{ANNOTATION_SHUTDOWN, SHUTDOWN_POLICY};
use serde_json::{Value, json};

use super::deploy::{ensure_used, install};
use super::{Case, case};
use crate::harness::client::Client;
use crate::harness::control_plane::Stop;
use crate::harness::longhorn::Volume;
use crate::harness::maint::{Maint, NAMESPACE, REPLICAS};
use crate::harness::objects::is_true;
use crate::harness::wait::Limit;
use crate::harness::{Cluster, wait};

pub fn cases() -> Vec<Case> {
    vec![
        case("shutdown::pods_return_to_their_nodes", pods_return_to_their_nodes),
        case("shutdown::the_command_starts_without_a_service", the_command_starts_without_a_service),
        case("shutdown::it_works_without_the_cache_of_parameters", it_works_without_the_cache_of_parameters),
        case("shutdown::the_policy_keeps_only_the_waiting_pods", the_policy_keeps_only_the_waiting_pods),
        case("shutdown::a_failure_is_notified_at_once", a_failure_is_notified_at_once),
        case("shutdown::pods_return_after_a_missed_deadline", pods_return_after_a_missed_deadline),
        case("shutdown::the_plan_names_a_replacement_that_is_refused", the_plan_names_a_replacement_that_is_refused),
    ]
}

const APPS: &str = "case-shutdown";
const PODS: &str = "/api/v1/namespaces/case-shutdown/pods";
const ROLE: &str = "/apis/rbac.authorization.k8s.io/v1/clusterroles/maint-shutdown-case-shutdown";
const ROLE_BINDINGS: &str = "/apis/rbac.authorization.k8s.io/v1/namespaces/case-shutdown/rolebindings";
const POLICY_BINDINGS: &str = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings";
const NODES: [&str; 3] = ["worker1", "worker2", "worker3"];
/// The node on which the applications run. The scheduler would put their replacements on `PREFERRED`.
const HOME: &str = "worker2";
const PREFERRED: &str = "worker3";
/// Covers the reboot of the kubelets, and the service's polls.
const START: Limit = Limit::seconds("start", 90);

/// A Deployment with a host path and an ordered StatefulSet, all on [`HOME`], and maint.
struct Home {
    cluster: Arc<Cluster>,
    client: Client,
    maint: Maint,
}

fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

fn template(app: &str, volumes: &Value) -> Value {
    let on_node = json!({ "key": "kubernetes.io/hostname", "operator": "In", "values": [PREFERRED] });
    let preferred = json!([{ "weight": 100, "preference": { "matchExpressions": [on_node] } }]);
    let container =
        json!({ "name": "main", "image": "test", "volumeMounts": [{ "name": "data", "mountPath": "/data" }] });
    json!({ "metadata": { "labels": { "app": app } }, "spec": { "containers": [container], "volumes": volumes,
        "affinity": { "nodeAffinity": { "preferredDuringSchedulingIgnoredDuringExecution": preferred } } } })
}

impl Home {
    /// The service does not run yet.
    async fn prepare(cluster: Arc<Cluster>) -> Result<Self> {
        install(&cluster).await?;
        cluster.namespace(APPS).await?;
        for volume in ["pvc-home", "pvc-media"] {
            cluster.set_volume(volume, Volume::Detached).await?;
        }

        let maint = Maint::from_manifests_with(&cluster, "monitor = { look_seconds = 2, sweep_seconds = 0 }").await?;
        let home = Self { client: cluster.any_client().await?, cluster, maint };

        home.cordon_others(true).await?;
        for (kind, app, replicas) in [("deployments", "photos", 1), ("statefulsets", "cache", 2)] {
            let volumes = json!([{ "name": "data", "hostPath": { "path": format!("/srv/{app}") } }]);
            let spec = json!({ "replicas": replicas, "selector": { "matchLabels": { "app": app } }, "template": template(app, &volumes) });
            let object = json!({ "metadata": { "name": app }, "spec": spec });
            home.client.create(&format!("/apis/apps/v1/namespaces/{APPS}/{kind}"), &object).await?;
        }
        home.wait_all_at_home().await?;
        home.cordon_others(false).await?;
        Ok(home)
    }

    async fn cordon_others(&self, is_cordoned: bool) -> Result<()> {
        for node in NODES.into_iter().filter(|node| *node != HOME) {
            let patch = json!({ "spec": { "unschedulable": is_cordoned } });
            self.client.merge(&format!("/api/v1/nodes/{node}"), &patch).await?;
        }
        Ok(())
    }

    async fn start_service(&mut self) -> Result<()> {
        self.maint.offer_lease().await?;
        self.maint.start(REPLICAS[0], 1)?;
        self.maint.wait_leader(REPLICAS[0]).await.map(drop)
    }

    /// Waits until the three pods are Ready, and fails unless they are on [`HOME`].
    async fn wait_all_at_home(&self) -> Result<()> {
        let pods = wait::until(START, "three Ready pods", || async {
            let pods = self.client.list(&format!("{PODS}?labelSelector=app")).await?;
            Ok((pods.iter().filter(|pod| is_true(pod, "Ready")).count() == 3).then_some(pods))
        })
        .await?;
        let nodes: BTreeSet<&str> = pods.iter().filter_map(|pod| pod["spec"]["nodeName"].as_str()).collect();
        ensure!(nodes == BTreeSet::from([HOME]), "the pods are on {nodes:?}");
        Ok(())
    }

    /// Runs `maint shutdown`, and returns its output.
    async fn shut_down(&self) -> Result<String> {
        let text = self.maint.cli(1, &["shutdown", "--yes", "--deadline", "30s"], 0).await?;
        let pods = self.client.list(PODS).await?;
        let scheduled: Vec<&str> = pods.iter().filter(|pod| !pod["spec"]["nodeName"].is_null()).map(name).collect();
        ensure!(!pods.is_empty() && scheduled.is_empty(), "{scheduled:?} of {} pods have a node", pods.len());
        Ok(text)
    }

    /// Whether `maint doctor` warns that `maint-configured` has no effect. It fails, because no service runs.
    async fn is_unconfined(&self) -> Result<bool> {
        Ok(self.maint.cli(1, &["doctor"], 3).await?.contains("maint-configured does not confine"))
    }

    /// The API servers stay up, which saves the time of their start.
    async fn reboot_kubelets(&self) -> Result<()> {
        self.cluster.servers_follow(false);
        for node in NODES {
            self.cluster.reboot(node, 0).await?;
        }
        Ok(())
    }

    async fn wait_policy_and_role_gone(&self) -> Result<()> {
        wait::until(wait::CONTROLLERS, "the policy and the role to go", || async {
            let policy = self.client.find(&format!("{POLICY_BINDINGS}/{SHUTDOWN_POLICY}")).await?;
            let (role, bindings) = (self.client.find(ROLE).await?, self.client.list(ROLE_BINDINGS).await?);
            Ok((policy.is_none() && role.is_none() && bindings.is_empty()).then_some(()))
        })
        .await
    }

    /// Sends Bindings as dry runs with the service's account.
    async fn ensure_service_is_confined(&self) -> Result<()> {
        let token = self.cluster.kubeconfig_for(NAMESPACE, "maint").await?;
        let service = Client::for_context(&token, Some("server-1"), "the-service").await?;
        let policy = self.client.get(&format!("{POLICY_BINDINGS}/{SHUTDOWN_POLICY}")).await?;
        let since = &policy["metadata"]["annotations"][ANNOTATION_SHUTDOWN];

        let pods = self.client.list(PODS).await?;
        let photos = pods.iter().map(name).find(|name| name.starts_with("photos-")).context("no replacement")?;
        let own = json!({ "annotations": { ANNOTATION_SHUTDOWN: since } });
        let attempts = [
            (photos, HOME, own.clone(), 201),
            (photos, HOME, json!({}), 403),
            (photos, PREFERRED, own.clone(), 403),
            (photos, HOME, json!({ "annotations": { ANNOTATION_SHUTDOWN: since, "sidecar": "off" } }), 403),
            (photos, HOME, json!({ "annotations": own["annotations"], "labels": { "app": "cache" } }), 403),
            ("photos-5d8f7c9b6-other", HOME, own, 403),
        ];
        for (pod, node, mut metadata, code) in attempts {
            metadata["name"] = json!(pod);
            let binding =
                json!({ "apiVersion": "v1", "kind": "Binding", "metadata": metadata, "target": { "name": node } });
            wait::until(wait::SHORT, format!("status {code} for {binding}"), || async {
                let response = service.post(&format!("{PODS}/{pod}/binding?dryRun=All"), &binding).await?;
                ensure!(response.status.as_u16() == code, "{} {}", response.status, response.message());
                Ok(Some(()))
            })
            .await?;
        }
        Ok(())
    }
}

async fn pods_return_to_their_nodes(cluster: Arc<Cluster>) -> Result<()> {
    let mut home = Home::prepare(cluster).await?;
    let mark = home.cluster.audit_mark();
    home.start_service().await?;

    let text = home.shut_down().await?;
    let parts = ["maint returns them: case-shutdown/cache, case-shutdown/photos", "start on their recorded nodes"];
    ensure!(parts.iter().all(|part| text.contains(part)), "{text}");
    home.ensure_service_is_confined().await?;

    home.reboot_kubelets().await?;
    home.wait_all_at_home().await?;
    home.wait_policy_and_role_gone().await?;

    let log = home.cluster.audit_since(&mark)?.by(&Maint::user("maint"));
    ensure_used("get", "validatingadmissionpolicybindings", &log)?;
    ensure_used("delete", "validatingadmissionpolicybindings", &log)
}

async fn the_command_starts_without_a_service(cluster: Arc<Cluster>) -> Result<()> {
    let home = Home::prepare(cluster).await?;
    for _ in 0..2 {
        let text = home.shut_down().await?;
        ensure!(text.contains("no service was found"), "{text}");
    }

    let text = home.maint.cli(1, &["start"], 0).await?;
    ensure!(!text.contains("warning"), "{text}");
    home.wait_all_at_home().await?;
    home.wait_policy_and_role_gone().await
}

/// An API server stops that cache when the last binding that needs it goes (kubernetes#130887). The case also passes
/// on a release without that fault.
async fn it_works_without_the_cache_of_parameters(cluster: Arc<Cluster>) -> Result<()> {
    let home = Home::prepare(cluster).await?;
    home.client.delete(&format!("{POLICY_BINDINGS}/maint-configured"), None).await?;
    wait::until(wait::CONTROLLERS, "the warning of the doctor", || async {
        Ok(home.is_unconfined().await?.then_some(()))
    })
    .await?;

    let data = json!({ "hosts": json!({ HOME: {} }).to_string() });
    let state = json!({ "metadata": { "name": "maint-state" }, "data": data });
    home.client.create(&format!("/api/v1/namespaces/{NAMESPACE}/configmaps"), &state).await?;

    let text = home.shut_down().await?;
    let policy = home.client.get(&format!("{POLICY_BINDINGS}/{SHUTDOWN_POLICY}")).await?;
    ensure!(text.contains("kubernetes#130887") == policy["spec"]["paramRef"].is_null(), "{text}");

    home.maint.cli(1, &["start"], 0).await?;
    home.wait_all_at_home().await
}

/// The test writes the service's keys, so it shows what the real admission makes of them.
async fn the_policy_keeps_only_the_waiting_pods(cluster: Arc<Cluster>) -> Result<()> {
    // The reset after an earlier case removes every policy, which stops an API server's cache of their parameters until its
    // restart (kubernetes#130887).
    for server in 1..=3 {
        cluster.stop_apiserver(server, Stop::Kill).await?;
        cluster.start_apiserver(server)?;
        cluster.wait_servers().await?;
    }

    let home = Home::prepare(cluster).await?;
    ensure!(!home.is_unconfined().await?, "the doctor warns of a policy that works");
    let config_maps = format!("/api/v1/namespaces/{NAMESPACE}/configmaps");
    let earlier = json!({ "hosts": json!({ HOME: {} }).to_string(), "shutdown-released": "2026-01-01T00:00:00Z",
        "shutdown-waiting": "^()$" });
    home.client.create(&config_maps, &json!({ "metadata": { "name": "maint-state" }, "data": earlier })).await?;

    // The API servers must still follow the ConfigMap after an earlier policy has gone.
    home.shut_down().await?;
    home.maint.cli(1, &["start"], 0).await?;
    home.wait_all_at_home().await?;
    home.shut_down().await?;

    let policy = home.client.get(&format!("{POLICY_BINDINGS}/{SHUTDOWN_POLICY}")).await?;
    let released = json!({ "shutdown-released": policy["metadata"]["annotations"][ANNOTATION_SHUTDOWN],
        "shutdown-waiting": format!("^({APPS}/photos-[a-z0-9]{{5,10}}-[a-z0-9]{{5}})$") });
    home.client.merge(&format!("{config_maps}/maint-state"), &json!({ "data": released })).await?;
    let pods = wait::until(START, "the scheduler to place the set", || async {
        let pods = home.client.list(PODS).await?;
        Ok((pods.iter().filter(|pod| is_true(pod, "Ready")).count() == 2).then_some(pods))
    })
    .await?;
    let pending: Vec<&str> = pods.iter().filter(|pod| pod["spec"]["nodeName"].is_null()).map(name).collect();
    ensure!(matches!(pending[..], [only] if only.starts_with("photos-")), "{pending:?} have no node");

    let node = format!("/api/v1/nodes/{HOME}");
    home.client.merge(&node, &json!({ "spec": { "taints": [{ "key": "repair", "effect": "NoSchedule" }] } })).await?;
    let text = home.maint.cli(1, &["start"], 3).await?;
    ensure!(text.contains("worker2 has the taint repair; waiting: case-shutdown/photos"), "{text}");
    home.client.merge(&node, &json!({ "spec": { "taints": null } })).await?;

    home.maint.cli(1, &["start"], 0).await?;
    let photos = home.client.list(&format!("{PODS}?labelSelector=app%3Dphotos")).await?;
    ensure!(photos.iter().all(|pod| pod["spec"]["nodeName"] == HOME), "{photos:?}");
    home.wait_policy_and_role_gone().await
}

async fn a_failure_is_notified_at_once(cluster: Arc<Cluster>) -> Result<()> {
    let mut home = Home::prepare(cluster).await?;
    let mut bare = template("debug", &json!([{ "name": "data", "hostPath": { "path": "/srv/debug" } }]));
    (bare["metadata"], bare["spec"]["nodeName"]) = (json!({ "name": "debug" }), json!(HOME));
    home.client.create(PODS, &bare).await?;
    home.start_service().await?;

    home.maint.cli(1, &["shutdown", "--yes", "--deadline", "30s"], 3).await?;
    wait::until(wait::SHORT, "the notification", || async {
        let texts = home.maint.webhooks.texts();
        let is_it =
            |text: &String| text.contains("applications may be off") && text.contains("Pod case-shutdown/debug");
        ensure!(texts.iter().any(is_it), "{texts:?}");
        Ok(Some(()))
    })
    .await?;

    home.maint.cli(1, &["start"], 0).await?;
    home.wait_all_at_home().await
}

async fn pods_return_after_a_missed_deadline(cluster: Arc<Cluster>) -> Result<()> {
    let mut home = Home::prepare(cluster).await?;
    home.start_service().await?;
    home.cluster.set_volume("pvc-home", Volume::Healthy).await?;

    let text = home.maint.cli(1, &["shutdown", "--yes", "--deadline", "4s"], 7).await?;
    ensure!(text.contains("stopping applications") && !text.contains("could not be given the right"), "{text}");
    home.reboot_kubelets().await?;
    home.wait_policy_and_role_gone().await?;
    home.wait_all_at_home().await
}

async fn the_plan_names_a_replacement_that_is_refused(cluster: Arc<Cluster>) -> Result<()> {
    let home = Home::prepare(cluster).await?;
    let text = home.maint.cli(1, &["shutdown", "--dry-run"], 0).await?;
    // The path of the settings can contain a target's name, such as x86_64-unknown-linux-gnu.
    let mut lines = text.lines().filter(|line| !line.starts_with("settings: from "));
    ensure!(!lines.any(|line| line.contains("refuses") || line.contains("unknown")), "{text}");

    let quota = json!({ "metadata": { "name": "memory" }, "spec": { "hard": { "requests.memory": "1Gi" } } });
    home.client.create(&format!("/api/v1/namespaces/{APPS}/resourcequotas"), &quota).await?;
    wait::until(wait::CONTROLLERS, "the warning", || async {
        let text = home.maint.cli(1, &["shutdown", "--dry-run"], 0).await?;
        ensure!(text.contains("case-shutdown/photos may not start again") && text.contains("must specify"), "{text}");
        Ok(Some(()))
    })
    .await?;
    ensure!(home.client.list(PODS).await?.len() == 3, "a dry run has created a pod");
    Ok(())
}
