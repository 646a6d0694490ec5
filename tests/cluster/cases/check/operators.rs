//! Tests the kinds of other operators in four states: absent, just created, unhealthy and forbidden.
//!
//! The CRDs accept any object, and no operator runs. One case covers all of them together, because CRDs take seconds to
//! create and delete.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use maint_core::facts::{SOURCES, SourceSpec};
use serde_json::{Value, json};

use super::super::{Case, case};
use super::unknown::account_without;
use super::{CheckOutput, ExpectedFinding, check, dump, maint};
use crate::harness::client::Client;
use crate::harness::fault_proxy::{FaultProxy, ListFault};
use crate::harness::longhorn::{self, Volume};
use crate::harness::objects::{CASE_LABEL, is_true};
use crate::harness::{Cluster, wait};

const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const NAMESPACE: &str = "operators";
const LONGHORN: &str = "longhorn.io";
/// Enables the checks of the Flux and Cilium kinds.
const STRICT: &str = "trusted_namespaces = [\"operators\"]\n[gates]\ngitops = \"require\"\n[network_agent]\npod_cidrs_must_agree = true\n";

/// One API group.
struct Operator {
    group: &'static str,
    /// The resource whose storage is initializing, and which later has an unhealthy object.
    resource: &'static str,
    /// The unhealthy object, without kind and namespace. The harness provides Longhorn's.
    unhealthy: Option<fn() -> Value>,
    expected: ExpectedFinding,
}

fn failing() -> Value {
    json!({ "metadata": { "name": "apps" }, "spec": {}, "status": { "observedGeneration": 1,
        "conditions": [{ "type": "Ready", "status": "False", "reason": "Failed" }] } })
}

#[rustfmt::skip]
const OPERATORS: &[Operator] = &[
    Operator { group: LONGHORN, resource: "volumes", unhealthy: None,
        expected: ExpectedFinding { gate: "longhorn-volumes", reason: "LonghornVolumeDegraded",
            object: "Volume longhorn-system/pvc-home", field: "status.robustness", value: "degraded" } },
    Operator { group: "postgresql.cnpg.io", resource: "clusters",
        unhealthy: Some(|| json!({ "metadata": { "name": "db" }, "spec": { "instances": 3 }, "status": { "readyInstances": 1,
            "phase": "Creating a new replica", "currentPrimary": "db-1", "targetPrimary": "db-1",
            "conditions": [{ "type": "Ready", "status": "False" }] } })),
        expected: ExpectedFinding { gate: "databases", reason: "DatabaseIncomplete",
            object: "Cluster operators/db", field: "status.readyInstances", value: "1" } },
    Operator { group: "cilium.io", resource: "ciliumnodes",
        unhealthy: Some(|| json!({ "metadata": { "name": "worker1" }, "spec": { "ipam": { "podCIDRs": ["10.99.0.0/24"] } } })),
        expected: ExpectedFinding { gate: "network-agent", reason: "NetworkPodCIDRMismatch",
            object: "CiliumNode worker1", field: "spec.ipam.podCIDRs", value: "10.99.0.0/24" } },
    Operator { group: "upgrade.cattle.io", resource: "plans",
        unhealthy: Some(|| json!({ "metadata": { "name": "k3s" }, "spec": {}, "status": { "applying": ["worker3"] } })),
        expected: ExpectedFinding { gate: "upgrades", reason: "UpgradeApplying",
            object: "Plan operators/k3s", field: "status.applying", value: "worker3" } },
    Operator { group: "kustomize.toolkit.fluxcd.io", resource: "kustomizations", unhealthy: Some(failing),
        expected: ExpectedFinding { gate: "gitops", reason: "GitOpsFailing",
            object: "Kustomization operators/apps", field: "status.conditions[Ready]", value: "False..." } },
    Operator { group: "helm.toolkit.fluxcd.io", resource: "helmreleases", unhealthy: Some(failing),
        expected: ExpectedFinding { gate: "gitops", reason: "GitOpsFailing",
            object: "HelmRelease operators/apps", field: "status.conditions[Ready]", value: "False..." } },
    Operator { group: "velero.io", resource: "restores",
        unhealthy: Some(|| json!({ "metadata": { "name": "shop" }, "status": { "phase": "InProgress" } })),
        expected: ExpectedFinding { gate: "backups", reason: "RestoreRunning",
            object: "Restore operators/shop", field: "status.phase", value: "InProgress" } },
    Operator { group: "kubevirt.io", resource: "virtualmachineinstances",
        unhealthy: Some(|| json!({ "metadata": { "name": "vm" }, "spec": { "evictionStrategy": "LiveMigrate" },
            "status": { "phase": "Running", "nodeName": "worker2",
                "conditions": [{ "type": "LiveMigratable", "status": "False", "reason": "DisksNotLiveMigratable" }] } })),
        expected: ExpectedFinding { gate: "virtual-machines", reason: "VirtualMachineCannotMove",
            object: "VirtualMachineInstance operators/vm", field: "status.conditions[LiveMigratable]", value: "False..." } },
];

impl Operator {
    fn spec(&self) -> Result<&'static SourceSpec> {
        kinds().find(|spec| (spec.group, spec.resource) == (self.group, self.resource)).context(self.resource)
    }
}

/// All kinds of these operators that maint reads.
fn kinds() -> impl Iterator<Item = &'static SourceSpec> {
    SOURCES.iter().filter(|spec| OPERATORS.iter().any(|operator| operator.group == spec.group))
}

fn is_namespaced(spec: &SourceSpec) -> bool {
    spec.kind != "CiliumNode"
}

pub fn cases() -> Vec<Case> {
    vec![case("check::kinds_of_operators", all_states)]
}

async fn all_states(cluster: Arc<Cluster>) -> Result<()> {
    let client = cluster.client(1).await?;
    longhorn::remove(&client).await?;
    let result = check_states(&cluster, &client).await;
    // Clean up even after a failure. Other cases need Longhorn and must not see CRDs that are being deleted.
    cluster.longhorn.create(&client).await?;
    let others = kinds().filter(|spec| spec.group != LONGHORN).map(|spec| remove(&client, spec));
    try_join_all(others.collect::<Vec<_>>()).await?;
    result
}

async fn check_states(cluster: &Cluster, client: &Client) -> Result<()> {
    let absent = check(cluster, &cluster.kubeconfig_path(), &["worker2"]).await?;
    absent.expect_exit(0, "unknown")?;
    for operator in OPERATORS {
        let finding = absent.finding(operator.expected.gate)?;
        ensure!(finding["reason"] == "NotInstalled", "{finding}");
    }
    let settings = cluster.folder().join("strict.toml").display().to_string();
    std::fs::write(&settings, STRICT)?;
    let arguments = ["worker2", "--config", &settings];
    cluster.namespace(NAMESPACE).await?;
    network_agents(client).await?;
    try_join_all(kinds().map(|spec| create(client, spec)).collect::<Vec<_>>()).await?;
    // Without any Setting, maint treats Longhorn's CRDs as leftovers.
    let setting = json!({ "apiVersion": "longhorn.io/v1beta2", "kind": "Setting",
        "metadata": { "name": "auto-salvage" }, "value": "true" });
    client.create(&format!("/apis/longhorn.io/v1beta2/namespaces/{}/settings", longhorn::NAMESPACE), &setting).await?;
    let waited = OPERATORS.iter().map(|operator| just_created(cluster, operator, &settings));
    let real: u64 = try_join_all(waited.collect::<Vec<_>>()).await?.into_iter().sum();
    println!("\nfigure operators.real_429 {real} answers");
    cluster.longhorn.create(client).await?;
    installed(cluster, client, &arguments).await?;
    for operator in OPERATORS {
        let output = check(cluster, &account_without(cluster, operator.group, "all").await?, &arguments).await?;
        forbidden(&output, operator)?;
    }
    Ok(())
}

/// Creates a CRD without listing its objects, which would initialize its storage.
async fn create(client: &Client, spec: &SourceSpec) -> Result<()> {
    let name = format!("{}.{}", spec.resource, spec.group);
    let crd = if spec.group == LONGHORN {
        longhorn::crd(spec.resource, spec.kind)
    } else {
        json!({ "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": { "name": name, "labels": { CASE_LABEL: "true" } },
            "spec": { "group": spec.group, "scope": if is_namespaced(spec) { "Namespaced" } else { "Cluster" },
                "names": { "plural": spec.resource, "kind": spec.kind },
                "versions": [{ "name": spec.version, "served": true, "storage": true,
                    "schema": { "openAPIV3Schema": { "type": "object", "x-kubernetes-preserve-unknown-fields": true } } }] } })
    };
    client.ensure(CRDS, &crd).await?;
    wait::until(wait::CONTROLLERS, format!("{name} to be established"), || async {
        Ok(is_true(&client.get(&format!("{CRDS}/{name}")).await?, "Established").then_some(()))
    })
    .await
}

async fn remove(client: &Client, spec: &SourceSpec) -> Result<()> {
    let crd = format!("{CRDS}/{}.{}", spec.resource, spec.group);
    client.delete(&crd, None).await?;
    wait::until(wait::CONTROLLERS, format!("{crd} to be gone"), || async {
        Ok(client.find(&crd).await?.is_none().then_some(()))
    })
    .await
}

/// maint detects Cilium by its DaemonSet.
async fn network_agents(client: &Client) -> Result<()> {
    let (labels, path) = (json!({ "k8s-app": "cilium" }), format!("/apis/apps/v1/namespaces/{NAMESPACE}/daemonsets"));
    let agents = json!({ "apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": { "name": "cilium" },
        "spec": { "selector": { "matchLabels": labels }, "template": { "metadata": { "labels": labels },
            "spec": { "containers": [{ "name": "agent", "image": "test" }] } } } });
    client.create(&path, &agents).await?;
    wait::until(wait::CONTROLLERS, "three Ready agents", || async {
        Ok((client.get(&format!("{path}/cilium")).await?["status"]["numberReady"] == 3).then_some(()))
    })
    .await
}

/// Checks that maint retries the list and reports neither unknown nor absent. Returns the number of 429s from the real
/// server.
async fn just_created(cluster: &Cluster, operator: &Operator, settings: &str) -> Result<u64> {
    let proxy = FaultProxy::start(cluster, operator.resource, ListFault::Starting).await?;
    let run = maint(cluster, proxy.kubeconfig(), &["check", "worker2", "--config", settings, "-o", "json"]).await?;
    let report = serde_json::from_str(&run.stdout).with_context(|| format!("{run:?}"))?;
    let output = CheckOutput { exit: run.exit, report, text: run.stdout };
    let finding = output.finding(operator.expected.gate)?;
    // Cilium's agents have no CiliumNodes yet. That finding shows that the list was read.
    let expected = if operator.group == "cilium.io" { operator.expected.reason } else { "Passed" };
    ensure!(proxy.injected() >= 2 && finding["reason"] == expected, "{} requests: {finding}", proxy.injected());
    Ok(proxy.refused())
}

/// Checks that each gate reports its unhealthy object, both live and in the guide's dump.
async fn installed(cluster: &Cluster, client: &Client, arguments: &[&str]) -> Result<()> {
    cluster.set_volume("pvc-home", Volume::Waiting(3)).await?;
    for operator in OPERATORS {
        let Some(unhealthy) = operator.unhealthy else { continue };
        let (spec, mut object) = (operator.spec()?, unhealthy());
        let version = format!("{}/{}", spec.group, spec.version);
        let within = if is_namespaced(spec) { format!("/namespaces/{NAMESPACE}") } else { String::new() };
        (object["apiVersion"], object["kind"]) = (json!(version), json!(spec.kind));
        client.create(&format!("/apis/{version}{within}/{}", spec.resource), &object).await?;
    }
    // A database blocks the nodes that it has an instance on.
    let instance = json!({ "apiVersion": "v1", "kind": "Pod",
        "metadata": { "name": "db-2", "annotations": { "maint.dev/evict": "true" },
            "labels": { "cnpg.io/cluster": "db", "cnpg.io/instanceName": "db-2", "cnpg.io/instanceRole": "replica" } },
        "spec": { "nodeName": "worker2", "containers": [{ "name": "postgres", "image": "test" }] } });
    let pods = format!("/api/v1/namespaces/{NAMESPACE}/pods");
    client.create(&pods, &instance).await?;
    wait::until(wait::CONTROLLERS, "the instance to be Ready", || async {
        Ok(is_true(&client.get(&format!("{pods}/db-2")).await?, "Ready").then_some(()))
    })
    .await?;
    let live = check(cluster, &cluster.kubeconfig_path(), arguments).await?;
    live.expect(3, "block", "unknown", &OPERATORS.iter().map(|operator| operator.expected).collect::<Vec<_>>())?;
    ensure!(live.finding("longhorn-volumes")?["outlook"]["waitEnds"].is_string(), "no end of the wait:\n{}", live.text);
    let saved = dump::check_guide_dump(cluster, &cluster.kubeconfig_path(), arguments).await?;
    dump::compare(&live.report, &saved.report)?;
    Ok(())
}

/// Checks that the gate does not pass, names the source, and reports that the problem does not resolve by itself.
fn forbidden(output: &CheckOutput, operator: &Operator) -> Result<()> {
    let finding = output.finding(operator.expected.gate)?;
    let shown = json!({ "object": operator.spec()?.id, "field": "read", "value": "forbidden", "wanted": "a response" });
    // Flux has two groups, and the unhealthy object in the other one still blocks.
    let status = if operator.expected.gate == "gitops" { "block" } else { "unknown" };
    let named = finding["evidence"].as_array().is_some_and(|evidence| evidence.contains(&shown));
    ensure!(
        named && finding["status"] == status && finding["outlook"]["heals"] == "no",
        "{}: {finding}",
        operator.group
    );
    Ok(())
}
