//! Exit code 4, never 0 or 3: a source cannot be read, and maint reports which.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use http::Method;
use maint_core::facts::SOURCES;
use maint_core::gates::GATES;
use serde_json::json;

use super::super::run::workload;
use super::super::{Case, case};
use super::{CheckOutput, check};
use crate::harness::client::Client;
use crate::harness::fault_proxy::{FaultProxy, ListFault};
use crate::harness::net::NODES;
use crate::harness::objects::CASE_LABEL;
use crate::harness::{Cluster, wait};

/// An unreadable source, and the exact gates that become unknown.
struct Row {
    /// The name of the case in which the permission is missing.
    name: &'static str,
    /// The resource name in RBAC rules and paths.
    resource: &'static str,
    /// The source name in the evidence.
    source: &'static str,
    gates: &'static [&'static str],
}

/// These three are also corrupted in other ways.
const VOLUMES: Row = Row {
    name: "check::volumes_forbidden",
    resource: "volumes",
    source: "longhorn-volumes",
    gates: &["longhorn-volumes", "longhorn-system", "backups"],
};
const AUTOSCALERS: Row = Row {
    name: "check::autoscalers_forbidden",
    resource: "horizontalpodautoscalers",
    source: "horizontal-pod-autoscalers",
    gates: &["coredns-hpa"],
};
const SLICES: Row = Row {
    name: "check::endpoint_slices_forbidden",
    resource: "endpointslices",
    source: "endpoint-slices",
    gates: &["coredns-replicas", "coredns-spread"],
};

const ROWS: &[Row] = &[
    VOLUMES,
    AUTOSCALERS,
    SLICES,
    Row {
        name: "check::replicas_forbidden",
        resource: "replicas",
        source: "longhorn-replicas",
        gates: &["longhorn-volumes", "longhorn-system", "backups"],
    },
    Row {
        name: "check::engines_forbidden",
        resource: "engines",
        source: "longhorn-engines",
        gates: &["longhorn-volumes", "longhorn-system", "backups"],
    },
    Row {
        name: "check::longhorn_nodes_forbidden",
        resource: "nodes",
        source: "longhorn-nodes",
        gates: &["longhorn-system"],
    },
    Row {
        name: "check::instance_managers_forbidden",
        resource: "instancemanagers",
        source: "longhorn-instance-managers",
        gates: &["longhorn-system"],
    },
    Row {
        name: "check::longhorn_attachments_forbidden",
        resource: "volumeattachments",
        source: "longhorn-attachments",
        gates: &["longhorn-volumes", "longhorn-system", "backups"],
    },
    Row { name: "check::backups_forbidden", resource: "backups", source: "longhorn-backups", gates: &["backups"] },
    Row {
        name: "check::services_forbidden",
        resource: "services",
        source: "services",
        gates: &["coredns-replicas", "coredns-spread", "coredns-hpa", "workloads"],
    },
    Row {
        name: "check::deployments_forbidden",
        resource: "deployments",
        source: "deployments",
        gates: &["coredns-replicas", "coredns-hpa"],
    },
    Row {
        name: "check::leases_forbidden",
        resource: "leases",
        source: "leases",
        gates: &["nodes-ready", "coredns-replicas", "coredns-spread", "coredns-hpa", "replacements", "control-plane"],
    },
    Row {
        name: "check::daemon_sets_forbidden",
        resource: "daemonsets",
        source: "daemon-sets",
        gates: &["exclusive", "kured", "longhorn-system", "replacements", "network-agent"],
    },
    // The DNS gates need no pods, because the Service and its slices list the endpoints.
    Row {
        name: "check::pods_forbidden",
        resource: "pods",
        source: "target-pods",
        gates: &["longhorn-system", "disruption-budgets", "workloads", "backups", "static-pods"],
    },
    Row {
        name: "check::budgets_forbidden",
        resource: "poddisruptionbudgets",
        source: "pod-disruption-budgets",
        gates: &["longhorn-system", "disruption-budgets"],
    },
    Row {
        name: "check::attachments_forbidden",
        resource: "volumeattachments",
        source: "volume-attachments",
        gates: &["attachments"],
    },
    Row { name: "check::jobs_forbidden", resource: "jobs", source: "jobs", gates: &["upgrades"] },
    // Without the permission, maint cannot determine that the kind is absent.
    Row { name: "check::plans_forbidden", resource: "plans", source: "upgrade-plans", gates: &["upgrades"] },
    Row {
        name: "check::config_maps_forbidden",
        resource: "configmaps",
        source: "config-maps",
        gates: &["control", "control-plane", "kubelet-reachability"],
    },
    Row {
        name: "check::records_forbidden",
        resource: "maintenances",
        source: "maintenances",
        gates: &["control", "exclusive", "coredns-spread", "workloads", "control-plane"],
    },
    Row {
        name: "check::reports_forbidden",
        resource: "maintenancereports",
        source: "maintenance-reports",
        gates: &["control"],
    },
    Row {
        name: "check::nodes_forbidden",
        resource: "nodes",
        source: "nodes",
        gates: &[
            "control",
            "exclusive",
            "target",
            "nodes-ready",
            "coredns-replicas",
            "coredns-spread",
            "longhorn-volumes",
            "longhorn-system",
            "attachments",
            "static-pods",
            "control-plane",
            "kubelet-reachability",
        ],
    },
];

/// The gates that no row makes unknown.
const UNAFFECTED: &[&str] = &["window", "databases", "gitops", "alerts", "virtual-machines"];

/// The ways to corrupt the three lists, and the failure kind that the gates report.
const GARBLES: &[(&str, ListFault, &str)] = &[
    ("check::lists_time_out", ListFault::Hang, "timeout"),
    ("check::lists_are_html", ListFault::Html, "server"),
    ("check::lists_are_of_another_kind", ListFault::OtherKind, "server"),
    ("check::lists_are_cut_off", ListFault::Truncated, "transport"),
    ("check::lists_are_errors", ListFault::Error, "server"),
];

pub fn cases() -> Vec<Case> {
    let forbidden = ROWS.iter().map(|row| case(row.name, |cluster| forbidden(cluster, row)));
    let garbled = GARBLES.iter().map(|(name, how, value)| case(name, |cluster| garbled(cluster, *how, value)));
    let others =
        [case("check::probes_forbidden", probes_forbidden), case("check::objects_are_malformed", malformed_objects)];
    forbidden.chain(garbled).chain(others).collect()
}

/// Asserts that the source failed with the kind `value`, and that exactly the row's gates are unknown.
fn expect_unread(output: &CheckOutput, row: &Row, value: &str) -> Result<()> {
    output.expect_exit(4, "block")?;
    // A gate that this file does not name may be unknown if it declares the source. Its unit tests cover that.
    let is_unnamed = |gate: &str| !UNAFFECTED.contains(&gate) && ROWS.iter().all(|row| !row.gates.contains(&gate));
    let readers = GATES.iter().filter(|gate| gate.reads.iter().any(|source| source.as_str() == row.source));
    let excused: Vec<&str> = readers.map(|gate| gate.id.as_str()).filter(|gate| is_unnamed(gate)).collect();
    let mut unknown = output.gates("unknown");
    unknown.retain(|gate| !excused.contains(gate));
    ensure!(unknown == row.gates, "unknown: {unknown:?}, expected {:?}", row.gates);
    for gate in row.gates {
        let finding = output.finding(gate)?;
        // This gate reads the Services of all namespaces, which are a source of their own.
        let own = if (*gate, row.source) == ("workloads", "services") { "load-balancers" } else { row.source };
        // The expected API servers are themselves derived from lists.
        let reported = [own, "api-servers", "matrix", "static-pods"].iter().any(|source| {
            let shown = json!({ "object": source, "field": "read", "value": value, "wanted": "a response" });
            finding["evidence"].as_array().is_some_and(|evidence| evidence.contains(&shown))
        });
        ensure!(finding["reason"] == "ObservationFailed" && reported, "{gate}: {finding}");
    }
    let reported = format!("ObservationFailed: cannot read {} ({value}): ", row.source);
    ensure!(output.text.contains(&reported), "the text output lacks `{reported}`:\n{}", output.text);
    Ok(())
}

/// Creates a service account that may read every source except `resource` in `group` (or `all` of the group). Returns
/// its kubeconfig.
pub(super) async fn account_without(cluster: &Cluster, group: &str, resource: &str) -> Result<std::path::PathBuf> {
    let namespace = "default";
    let client = cluster.client(1).await?;
    let group_name = if group.is_empty() { "core" } else { group };
    let account = format!("without-{}-{}", resource.replace('/', "-"), group_name.replace('.', "-"));
    let labels = json!({ CASE_LABEL: "true" });
    let mut rules: Vec<_> = SOURCES
        .iter()
        .filter(|spec| spec.group != group || ![spec.resource, "all"].contains(&resource))
        .map(|spec| json!({ "apiGroups": [spec.group], "resources": [spec.resource], "verbs": ["get", "list", "watch"] }))
        .collect();
    if resource != "nodes/proxy" {
        rules.push(json!({ "apiGroups": [""], "resources": ["nodes/proxy"], "verbs": ["get"] }));
    }
    // For a dump.
    rules.push(
        json!({ "apiGroups": ["apiextensions.k8s.io"], "resources": ["customresourcedefinitions"], "verbs": ["list"] }),
    );
    // No other role grants this, so it shows when an API server has loaded this role.
    rules.push(json!({ "nonResourceURLs": ["/metrics"], "verbs": ["get"] }));
    let rbac = "/apis/rbac.authorization.k8s.io/v1";
    let role = json!({ "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole",
        "metadata": { "name": account, "labels": labels }, "rules": rules });
    let binding = json!({ "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding",
        "metadata": { "name": account, "labels": labels },
        "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": account },
        "subjects": [{ "kind": "ServiceAccount", "namespace": namespace, "name": account }] });
    let object =
        json!({ "apiVersion": "v1", "kind": "ServiceAccount", "metadata": { "name": account, "labels": labels } });
    client.create(&format!("/api/v1/namespaces/{namespace}/serviceaccounts"), &object).await?;
    client.create(&format!("{rbac}/clusterroles"), &role).await?;
    client.create(&format!("{rbac}/clusterrolebindings"), &binding).await?;
    let kubeconfig = cluster.kubeconfig_for(namespace, &account).await?;
    for i in 1..=NODES {
        let client = Client::for_context(&kubeconfig, Some(&format!("server-{i}")), "case").await?;
        wait::until(wait::SHORT, format!("API server {i} to load the permissions of {account}"), || async {
            Ok((client.call(Method::GET, "/metrics", &[], None).await?.status == 200).then_some(()))
        })
        .await?;
    }
    Ok(kubeconfig)
}

async fn forbidden(cluster: Arc<Cluster>, row: &'static Row) -> Result<()> {
    if row.source == "services" {
        // Gate `workloads` needs them only for a pod that would move, and CoreDNS may have none on the target.
        workload(&cluster, 0).await?;
    }

    let spec = SOURCES.iter().find(|spec| spec.id.as_str() == row.source).context("a source")?;
    let kubeconfig = account_without(&cluster, spec.group, row.resource).await?;
    expect_unread(&check(&cluster, &kubeconfig, &["worker2"]).await?, row, "forbidden")
}

async fn probes_forbidden(cluster: Arc<Cluster>) -> Result<()> {
    let kubeconfig = account_without(&cluster, "", "nodes/proxy").await?;
    let output = check(&cluster, &kubeconfig, &["worker2"]).await?;
    output.expect_exit(4, "block")?;
    ensure!(output.gates("unknown") == ["kubelet-reachability"], "{}", output.text);
    let finding = output.finding("kubelet-reachability")?;
    ensure!(finding["reason"] == "KubeletPathUnknown", "{finding}");
    ensure!(output.text.contains("nodes/proxy"), "the permission is not named:\n{}", output.text);
    Ok(())
}

/// Runs all three concurrently, each through its own proxy, so that their timeouts overlap.
async fn garbled(cluster: Arc<Cluster>, how: ListFault, value: &'static str) -> Result<()> {
    let cluster = &cluster;
    try_join_all([&VOLUMES, &AUTOSCALERS, &SLICES].map(|row| async move {
        let proxy = FaultProxy::start(cluster, row.resource, how).await?;
        let output = check(cluster, proxy.kubeconfig(), &["worker2"]).await?;
        ensure!(proxy.injected() > 0, "maint did not request {}", row.resource);
        expect_unread(&output, row, value).with_context(|| row.resource)
    }))
    .await
    .map(drop)
}

/// Gives one field of the first object the wrong type. maint must name that object.
async fn malformed_objects(cluster: Arc<Cluster>) -> Result<()> {
    for (row, field, object) in [
        (&VOLUMES, "/status/robustness", "Volume longhorn-system/pvc-archive: status.robustness"),
        (&AUTOSCALERS, "/status/conditions", "HorizontalPodAutoscaler kube-system/coredns: status.conditions"),
        (&SLICES, "/endpoints", "EndpointSlice kube-system/kube-dns-"),
    ] {
        let proxy = FaultProxy::start(&cluster, row.resource, ListFault::WrongType(field)).await?;
        let output = check(&cluster, proxy.kubeconfig(), &["worker2"]).await?;
        output.expect_exit(4, "block")?;
        ensure!(output.text.contains(object), "{object} is not named:\n{}", output.text);
    }
    Ok(())
}
