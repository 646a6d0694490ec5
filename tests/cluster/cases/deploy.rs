//! Applies the manifests in `deploy/` to a real API server and runs the service with exactly the permissions that they
//! grant.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, ensure};
use http::Method;
use maint_core::setup::rbac::{Account, RbacScope, RuleTarget, permissions};
use serde_json::{Value, json};

use super::run::{NODE, ensure_cleaned_up, ensure_rebooted, ensure_released, pods_to_evict, workload};
use super::{Case, case};
use crate::harness::audit::{Entry, Log};
use crate::harness::client::Client;
use crate::harness::maint::{MAINTENANCES, Maint, NAMESPACE, REPLICAS, wait_served};
use crate::harness::objects::{self, CASE_LABEL, is_true};
use crate::harness::wait::Limit;
use crate::harness::{Cluster, wait};

pub fn cases() -> Vec<Case> {
    vec![
        case("deploy::manifests_are_accepted_without_a_warning", manifests_are_accepted),
        case("deploy::service_role_is_sufficient", permissions_match_usage),
        case("deploy::probe_is_confined", probe_is_confined),
        case("deploy::user_roles_are_minimal", user_roles_allow_only_their_subcommands),
    ]
}

const APPLY: Limit = Limit::seconds("kubectl-apply", 60);
const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1";
const KURED: &str = "/apis/apps/v1/namespaces/kube-system/daemonsets/kured";

/// Runs `kubectl apply --server-side -k FOLDER` with `flags`. Any warning is a failure.
pub async fn apply(cluster: &Cluster, folder: &str, flags: &[&str]) -> Result<()> {
    let mut command = Command::new(cluster.kubectl());
    command
        .current_dir(crate::harness::binaries::ROOT)
        .env("KUBECONFIG", cluster.kubeconfig_path())
        .env("HOME", cluster.folder())
        .args(["apply", "--server-side", "-k", folder])
        .args(flags);
    let output = cluster.run_in_hub(command, APPLY).await?;
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    ensure!(output.status.success() && text.is_empty(), "{folder}: {} {text}", output.status);
    Ok(())
}

/// Installs maint with action `pod`, and with the images of the harness in its configuration.
pub async fn install(cluster: &Cluster) -> Result<()> {
    apply(cluster, "tests/fixtures/deploy-cluster", &[]).await?;
    wait_served(cluster).await
}

async fn manifests_are_accepted(cluster: Arc<Cluster>) -> Result<()> {
    install(&cluster).await?;
    apply(&cluster, "tests/fixtures/deploy-overlay", &["--dry-run=server"]).await?;
    apply(&cluster, "tests/fixtures/kured-raw", &[]).await?;
    apply(&cluster, "deploy/coredns-floor", &[]).await?;
    // Applying again causes no errors or warnings.
    install(&cluster).await?;
    let client = cluster.any_client().await?;
    // The critical-pod quota, Pod Security and the scheduler must allow two replicas on two nodes.
    let pods = wait::until(wait::CONTROLLERS, "two ready replicas", || async {
        let pods = client.list(&format!("/api/v1/namespaces/{NAMESPACE}/pods")).await?;
        Ok((pods.len() == 2 && pods.iter().all(|pod| is_true(pod, "Ready"))).then_some(pods))
    })
    .await?;
    let nodes: BTreeSet<&str> = pods.iter().filter_map(|pod| pod["spec"]["nodeName"].as_str()).collect();
    ensure!(nodes.len() == 2, "both replicas are on {nodes:?}");
    for pod in &pods {
        ensure!(pod["spec"]["priority"] == 2_000_000_000, "not critical: {}", pod["spec"]["priority"]);
    }
    // A privileged pod is rejected in maint's namespace and allowed in the actions namespace.
    let privileged = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "probe" }, "spec": {
        "containers": [{ "name": "main", "image": "test", "securityContext": { "privileged": true } }] } });
    for (namespace, code) in [(NAMESPACE, 403), (objects::ACTIONS_NAMESPACE, 201)] {
        let output = client.post(&format!("/api/v1/namespaces/{namespace}/pods?dryRun=All"), &privileged).await?;
        ensure!(output.status.as_u16() == code, "{namespace}: {} {}", output.status, output.message());
    }
    let kured = client.get(KURED).await?;
    let container = &kured["spec"]["template"]["spec"]["containers"][0];
    let flags = container["args"].as_array().context("kured has no args")?;
    ensure!(flags[0] == "--prometheus-url=http://maint.maint.svc/kured/$(KURED_NODE_ID)", "{flags:?}");
    ensure!(container["command"][1] == "--reboot-sentinel=/sentinel/reboot-required", "its own flags: {container}");
    let floor = client.get(objects::COREDNS_HPA).await?;
    ensure!(floor["spec"]["minReplicas"] == 2 && is_true(&floor, "ScalingActive"), "{floor}");
    Ok(())
}

/// Permissions that a run without kured or a window does not use: verb, resource, namespace (empty for any), and what
/// does use them. Remove an entry once the run uses it.
const UNUSED: &[(&str, &str, &str, &str)] = &[
    ("list", "persistentvolumes", "", "a pod with a claim on the node, of which this cluster has none"),
    ("list", "persistentvolumeclaims", "", "a pod with a claim on the node, of which this cluster has none"),
    ("list", "configmaps", "", "Cilium's ConfigMap; maint's own ConfigMaps are listed in every run"),
    ("impersonate", "serviceaccounts", "maint", "every probe; the audit log has it under the probe's name"),
    ("create", "serviceaccounts/token", "maint", "a cluster without impersonation: `deploy::probe_is_confined`"),
    ("create", "maintenances", "", "kured's reboot requests: `kured::a_night_by_the_manifests`"),
    ("list", "clusterrolebindings", "", "kured in a namespace of its own: `tenant::look_alikes_change_no_verdict`"),
    ("list", "clusterroles", "", "kured in a namespace of its own: `tenant::look_alikes_change_no_verdict`"),
    ("list", "backingimages", "", "a Longhorn volume with a backing image"),
    ("list", "engineimages", "", "a Longhorn volume that does not run the default engine image"),
    ("list", "instancemanagerupgrades", "", "Longhorn with data engine v2"),
    ("delete", "maintenances", "", "a retention, which is off by default"),
    ("delete", "maintenancereports", "", "more than twenty clear reports: `power::between_runs`"),
    (
        "patch",
        "configmaps",
        "maint",
        "maint-state, once it exists: the next leader in `kured::a_night_by_the_manifests`",
    ),
    ("create", "events", "maint", "Events about maint-state, when the persisted cluster state changes"),
    ("create", "pods", "maint-canary", "the canary: `run::canary_holds_and_is_retried`"),
    ("delete", "pods", "maint-canary", "the canary: `run::canary_holds_and_is_retried`"),
    ("create", "jobs", "maint-hooks", "a hook: case `hooks` on real nodes"),
    ("delete", "jobs", "maint-hooks", "a hook that times out: case `hooks` on real nodes"),
    ("get", "validatingadmissionpolicybindings", "", "a shutdown: `shutdown::pods_return_to_their_nodes`"),
    ("delete", "validatingadmissionpolicybindings", "", "a shutdown: `shutdown::pods_return_to_their_nodes`"),
    ("list", "replicationcontrollers", "", "a surge: `surge::under_a_budget`"),
    ("patch", "pods", "", "a surge: `surge::under_a_budget`"),
    ("patch", "events", "", "a repeated Event, such as a run that is Held twice"),
    ("patch", "daemonsets", "kube-system", "kured's lock: a withdrawn grant, in `kured::whatever_breaks_between_them`"),
];

/// Runs a full reboot and a `maint check`, both as the manifests' service account.
async fn permissions_match_usage(cluster: Arc<Cluster>) -> Result<()> {
    install(&cluster).await?;
    workload(&cluster, 1).await?;
    let mut maint = Maint::from_manifests(&cluster).await?;
    let mark = cluster.audit_mark();
    // As after a fresh installation, there is no Lease until the first leader creates it.
    maint.start(REPLICAS[0], 1)?;
    maint.wait_leader(REPLICAS[0]).await?;
    maint.start(REPLICAS[1], 3)?;
    let (before, going) = (cluster.boot_id(NODE)?, pods_to_evict(&cluster, NODE).await?);
    maint.cli(1, &["reboot", NODE, "--action", "pod", "--yes", "--as", "a case"], 0).await?;
    let name = maint.only_run().await?;
    ensure_rebooted(&maint.get_run(&name).await?, &before, &cluster.boot_id(NODE)?, going.len())?;
    ensure_released(&cluster, NODE).await?;
    ensure_cleaned_up(&cluster, &maint, &name).await?;
    let token = cluster.kubeconfig_for(NAMESPACE, "maint").await?;
    // The service account can probe kubelets only as the probe account.
    let text = maint.cli_as(&token, 1, &["check", "worker3", "--probe-account", "maint-probe"], 0).await?;
    ensure!(text.contains("kubelet-reachability") && !text.contains("orbidden"), "{text}");
    let log = cluster.audit_since(&mark)?;
    let service = log.by(&Maint::user("maint"));
    let probe = log.by(&Maint::user("maint-probe"));
    println!("\nfigure deploy_requests_of_a_run {} requests", service.0.len());
    for (who, log) in [("the service", &log.sent_by(&Maint::user("maint"))), ("the probe", &probe)] {
        let refused = permanently_denied(log);
        ensure!(!log.0.is_empty() && refused.is_empty(), "{who} was denied (requests: {}): {refused:?}", log.0.len());
    }
    let unexpected: Vec<_> =
        probe.0.iter().filter(|entry| entry.resource != "nodes/proxy" && entry.uri != "/readyz?verbose").collect();
    ensure!(unexpected.is_empty(), "unexpected requests by the probe: {unexpected:?}");
    let is_impersonated = probe.0.iter().all(|entry| entry.sender == Maint::user("maint"));
    ensure!(is_impersonated, "the probe has used a token");
    ensure_no_unused_permission(&service)?;
    ensure_nothing_else(&token).await
}

/// The service reaches only the probe's two paths of a kubelet. Where it may not impersonate, it probes with a token.
async fn probe_is_confined(cluster: Arc<Cluster>) -> Result<()> {
    install(&cluster).await?;
    let maint = Maint::from_manifests(&cluster).await?;
    let token = cluster.kubeconfig_for(NAMESPACE, "maint").await?;
    let service = Client::for_context(&token, Some("server-1"), "the-service").await?;
    let expect = async |user: &str, path: &str, code: u16| {
        wait::until(wait::SHORT, format!("status {code} for {path} as {user}"), || async {
            let path = format!("/api/v1/nodes/{path}");
            let response = service.call(Method::GET, &path, &[("impersonate-user", user)], None).await?;
            ensure!(response.status.as_u16() == code, "{} {}", response.status, response.message());
            Ok(Some(()))
        })
        .await
    };
    let probe = Maint::user("maint-probe");
    expect(&probe, "worker1/proxy/healthz", 200).await?;
    expect(&probe, "worker1/proxy/maint-probe", 404).await?;
    let forbidden = [
        "worker1/proxy/pods",
        "worker1/proxy/exec/default/a/main?command=id&output=1",
        "worker1/proxy/pods?path=/healthz",
        "worker1/proxy/healthz/log",
        "worker1/proxy/healthz%2F..%2Fpods",
        "worker1:10250/proxy/healthz",
    ];
    for path in forbidden {
        expect(&probe, path, 403).await?;
    }
    expect("system:kube-apiserver", "worker1/proxy/healthz", 403).await?;

    apply(&cluster, "tests/fixtures/deploy-probe-token", &[]).await?;
    expect(&probe, "worker1/proxy/healthz", 403).await?;
    let mark = cluster.audit_mark();
    wait::until(wait::SHORT, "a matrix by token", || async {
        maint.cli_as(&token, 1, &["matrix", "--probe-account", "maint-probe"], 0).await.map(Some)
    })
    .await?;
    ensure_used("create", "serviceaccounts/token", &cluster.audit_since(&mark)?.by(&Maint::user("maint")))
}

/// Returns the denied requests that the same API server did not allow later. A server that has just started denies
/// everything until it has loaded the roles.
pub fn permanently_denied(log: &Log) -> Vec<&Entry> {
    let refused = |entry: &&Entry| matches!(entry.code, 401 | 403);
    let granted_later = |refused: &&Entry| {
        log.0.iter().any(|entry| {
            let same =
                (entry.server, &entry.verb, &entry.resource) == (refused.server, &refused.verb, &refused.resource);
            same && entry.time > refused.time && (200..300).contains(&entry.code)
        })
    };
    log.0.iter().filter(refused).filter(|entry| !granted_later(entry)).collect()
}

/// Asserts that a permission listed in [`UNUSED`] is used by the case that its entry names.
pub fn ensure_used(verb: &str, resource: &str, log: &Log) -> Result<()> {
    ensure!(UNUSED.iter().any(|(known, of, ..)| *known == verb && *of == resource), "{verb} {resource} is not listed");
    let used = log.0.iter().any(|entry| entry.verb == verb && entry.resource == resource && entry.code < 300);
    ensure!(used, "{verb} {resource} was never used");
    Ok(())
}

/// Asserts that each of the service's permissions was used or is listed in [`UNUSED`].
fn ensure_no_unused_permission(log: &Log) -> Result<()> {
    let mut wrong = Vec::new();
    for grant in permissions().into_iter().filter(|grant| grant.account == Account::Service) {
        let RuleTarget::Resource { resource, names, .. } = grant.target else { continue };
        for verb in grant.verbs {
            let used = log.0.iter().any(|entry| {
                let location = match grant.scope {
                    RbacScope::Cluster => true,
                    RbacScope::Namespace(namespace) => entry.namespace == namespace,
                };
                // The audit log has no object name for a create.
                let named = names.is_empty() || entry.name.is_empty() || names.contains(&entry.name.as_str());
                entry.verb == *verb && entry.resource == resource && location && named
            });
            let known = UNUSED.iter().any(|(known, of, namespace, _)| {
                let here = match grant.scope {
                    RbacScope::Namespace(location) => namespace.is_empty() || *namespace == location,
                    RbacScope::Cluster => namespace.is_empty(),
                };
                known == verb && *of == resource && here
            });
            match (used, known) {
                (false, false) => wrong.push(format!("{verb} {resource} in {:?} was never used", grant.scope)),
                // The leader rewrites its state after a minute, and a run may finish sooner.
                (true, true) if resource == "configmaps" => {}
                (true, true) => wrong.push(format!("{verb} {resource} is used: remove it from UNUSED")),
                _ => {}
            }
        }
    }
    ensure!(wrong.is_empty(), "{}", wrong.join("\n"));
    Ok(())
}

/// A request: method, path and body.
type Attempt = (Method, &'static str, Option<Value>);

/// Asserts that the service is denied requests similar to those that it is allowed.
async fn ensure_nothing_else(kubeconfig: &Path) -> Result<()> {
    let pod = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "x" },
        "spec": { "containers": [{ "name": "main", "image": "test" }] } });
    let token = json!({ "apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {} });
    let attempts: Vec<Attempt> = vec![
        (Method::GET, "/api/v1/nodes/worker1/proxy/healthz", None),
        (Method::GET, "/api/v1/secrets", None),
        (Method::GET, "/api/v1/namespaces/maint/secrets", None),
        (Method::GET, "/api/v1/configmaps", None),
        (Method::POST, "/api/v1/namespaces/kube-system/serviceaccounts/default/token", Some(token.clone())),
        (Method::POST, "/api/v1/namespaces/maint/serviceaccounts/maint-probe/token", Some(token.clone())),
        (Method::POST, "/api/v1/namespaces/maint/serviceaccounts/default/token", Some(token)),
        (Method::POST, "/api/v1/namespaces/default/pods?dryRun=All", Some(pod.clone())),
        (Method::POST, "/api/v1/namespaces/maint/pods?dryRun=All", Some(pod)),
        (Method::DELETE, "/api/v1/nodes/worker1?dryRun=All", None),
        (Method::DELETE, "/api/v1/namespaces/case-run/pods/once?dryRun=All", None),
        (Method::PUT, "/apis/coordination.k8s.io/v1/namespaces/maint/leases/other?dryRun=All", Some(json!({}))),
        (Method::PATCH, "/api/v1/namespaces/maint/configmaps/maint-control?dryRun=All", Some(json!({}))),
        (Method::PUT, "/api/v1/nodes/worker1?dryRun=All", Some(json!({}))),
        (Method::PATCH, "/apis/apps/v1/namespaces/kube-system/deployments/coredns?dryRun=All", Some(json!({}))),
    ];
    ensure_refused(&Client::new(kubeconfig, "the-service").await?, &attempts).await
}

async fn ensure_refused(client: &Client, attempts: &[Attempt]) -> Result<()> {
    for (method, path, body) in attempts {
        let kind = if *method == Method::PATCH { "application/merge-patch+json" } else { "application/json" };
        let output = client.call(method.clone(), path, &[("content-type", kind)], body.as_ref()).await?;
        ensure!(output.status.as_u16() == 403, "{method} {path}: {} {}", output.status, output.message());
    }
    Ok(())
}

/// Creates an account that is bound to `role` as the README describes. Returns its kubeconfig.
pub async fn user_with_role(cluster: &Cluster, role: &str) -> Result<PathBuf> {
    let client = cluster.any_client().await?;
    let metadata = json!({ "name": role, "labels": { CASE_LABEL: "true" } });
    let account = json!({ "apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata });
    client.ensure("/api/v1/namespaces/default/serviceaccounts", &account).await?;
    for (kind, location) in [("ClusterRole", String::new()), ("Role", format!("namespaces/{NAMESPACE}/"))] {
        let binding = json!({
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": format!("{kind}Binding"),
            "metadata": { "name": format!("case-{role}"), "labels": { CASE_LABEL: "true" } },
            "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": kind, "name": role },
            "subjects": [{ "kind": "ServiceAccount", "name": role, "namespace": "default" }],
        });
        client.ensure(&format!("{RBAC}/{location}{}bindings", kind.to_lowercase()), &binding).await?;
    }
    cluster.kubeconfig_for("default", role).await
}

async fn user_roles_allow_only_their_subcommands(cluster: Arc<Cluster>) -> Result<()> {
    install(&cluster).await?;
    let maint = Maint::from_manifests(&cluster).await?;
    maint.create_run("wish", NODE, "reboot", "external", json!({})).await?;
    let viewer = user_with_role(&cluster, "maint-viewer").await?;
    let checker = user_with_role(&cluster, "maint-checker").await?;
    let operator = user_with_role(&cluster, "maint-operator").await?;
    // A new binding takes a moment to reach each API server.
    wait::until(wait::SHORT, "the bindings", || async {
        let client = Client::new(&operator, "an-operator").await?;
        client.list("/api/v1/namespaces/maint/configmaps").await?;
        client.list(MAINTENANCES).await.map(Some)
    })
    .await?;
    // User, arguments, exit code, expected text. There is no leader, so the request stays pending.
    let rows: [(&PathBuf, &[&str], i32, &str); 13] = [
        (&viewer, &["status"], 3, "wish"),
        (&viewer, &["show", "wish"], 0, "PENDING"),
        (&viewer, &["history"], 0, "wish"),
        (&viewer, &["halt"], 1, "permission to patch configmaps"),
        (&viewer, &["hold", NODE, "--reason", "a case"], 1, "permission to patch nodes"),
        (&viewer, &["cancel", "wish"], 1, "permission to patch maintenances.maint.dev"),
        (&viewer, &["reboot", "worker3", "--action", "pod", "--yes", "--detach"], 1, "permission to create"),
        // The checker can evaluate everything except the matrix, which needs the probe account.
        (&checker, &["check", "worker3"], 4, "nodes/proxy"),
        (&operator, &["halt", "--reason", "a case"], 0, "halted"),
        (&operator, &["unhalt"], 0, "resumed"),
        (&operator, &["hold", NODE, "--reason", "a case"], 0, NODE),
        (&operator, &["release", NODE], 0, NODE),
        (&operator, &["cancel", "wish", "--as", "a case"], 0, "not confirmed: no leader"),
    ];
    for (who, arguments, code, expected) in rows {
        let text =
            maint.cli_as(who, 1, arguments, code).await.map_err(|error| anyhow!("{}: {error}", who.display()))?;
        ensure!(text.contains(expected), "{} {arguments:?}: {text}", who.display());
        ensure!(code != 1 || text.contains("granted by maint-operator"), "no remedy: {text}");
    }
    let attempts: Vec<Attempt> = vec![
        (Method::GET, "/api/v1/nodes/worker1/proxy/healthz", None),
        (Method::GET, "/api/v1/namespaces/maint/secrets", None),
        (Method::GET, "/api/v1/configmaps", None),
        (Method::GET, "/api/v1/pods", None),
        (Method::PATCH, "/apis/maint.dev/v1alpha1/maintenances/wish/status?dryRun=All", Some(json!({}))),
        (Method::DELETE, "/apis/maint.dev/v1alpha1/maintenances/wish?dryRun=All", None),
        (Method::PATCH, "/api/v1/namespaces/maint/configmaps/maint-state?dryRun=All", Some(json!({}))),
        (Method::PATCH, "/apis/coordination.k8s.io/v1/namespaces/maint/leases/maint?dryRun=All", Some(json!({}))),
    ];
    for who in [&viewer, &operator] {
        ensure_refused(&Client::new(who, "a-person").await?, &attempts).await?;
    }
    let mut writes: Vec<Attempt> = attempts.into_iter().filter(|(method, ..)| method != Method::GET).collect();
    writes.extend([
        (Method::PATCH, "/api/v1/nodes/worker1?dryRun=All", Some(json!({}))),
        (Method::PATCH, "/apis/maint.dev/v1alpha1/maintenances/wish?dryRun=All", Some(json!({}))),
        (Method::PATCH, "/api/v1/namespaces/maint/configmaps/maint-control?dryRun=All", Some(json!({}))),
    ]);
    ensure_refused(&Client::new(&checker, "a-person").await?, &writes).await?;
    Ok(())
}
