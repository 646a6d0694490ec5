//! The command line finds the installation although a namespace administrator imitates it.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Result, ensure};
use serde_json::json;

use super::deploy::{install, user_with_role};
use super::{Case, case};
use crate::harness::client::{Client, Patch};
use crate::harness::maint::{LEASE, Maint, NAMESPACE, REPLICAS};
use crate::harness::{Cluster, now_micros, wait};

pub fn cases() -> Vec<Case> {
    vec![case("installation::look_alike_does_not_divert_the_halt", look_alike)]
}

const TENANT: &str = "case-look-alike";
const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1";

/// Creates maint's objects as the administrator of another namespace, who lets everyone use them.
async fn imitate(cluster: &Cluster) -> Result<Client> {
    cluster.namespace(TENANT).await?;
    let binding = |name: &str, subject| {
        json!({ "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding", "metadata": { "name": name },
            "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "owner" },
            "subjects": [subject] })
    };
    let role = json!({ "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "metadata": { "name": "owner" },
        "rules": [{ "apiGroups": ["*"], "resources": ["*"], "verbs": ["*"] }] });
    let (admin, bindings) = (cluster.client(1).await?, format!("{RBAC}/namespaces/{TENANT}/rolebindings"));
    admin.create(&format!("{RBAC}/namespaces/{TENANT}/roles"), &role).await?;
    let account = json!({ "kind": "ServiceAccount", "name": "default", "namespace": TENANT });
    admin.create(&bindings, &binding("owner", account)).await?;

    let tenant = Client::new(&cluster.kubeconfig_for(TENANT, "default").await?, "a-tenant").await?;
    let everyone = binding("everyone", json!({ "kind": "Group", "name": "system:authenticated" }));
    wait::until(wait::SHORT, "the tenant's role", || async { tenant.create(&bindings, &everyone).await.map(Some) })
        .await?;
    let labels = json!({ "app.kubernetes.io/name": "maint" });
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": "maint", "labels": labels },
        "spec": { "replicas": 0, "selector": { "matchLabels": labels }, "template": { "metadata": { "labels": labels },
            "spec": { "containers": [{ "name": "main", "image": "test" }] } } },
    });
    tenant.create(&format!("/apis/apps/v1/namespaces/{TENANT}/deployments"), &deployment).await?;
    let lease = json!({ "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": { "name": "maint" },
        "spec": { "holderIdentity": "maint-a_1", "leaseDurationSeconds": 86_400, "renewTime": now_micros() } });
    tenant.create(&format!("/apis/coordination.k8s.io/v1/namespaces/{TENANT}/leases"), &lease).await?;
    for name in ["maint-state", "maint-control"] {
        let map = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": name } });
        tenant.create(&format!("/api/v1/namespaces/{TENANT}/configmaps"), &map).await?;
    }
    Ok(tenant)
}

/// Runs a subcommand with only a kubeconfig, and checks its exit code and output.
async fn run(cluster: &Cluster, kubeconfig: &Path, arguments: &[&str], code: i32, part: &str) -> Result<()> {
    let mut command = Command::new(cluster.maint_binary());
    command.env_clear().env("KUBECONFIG", kubeconfig).args(["--context", "server-1"]).args(arguments);
    let output = cluster.run_in_hub(command, wait::CONTROLLERS).await?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    ensure!(output.status.code() == Some(code) && text.contains(part), "{arguments:?}: {}: {text}", output.status);
    Ok(())
}

/// Halts and resumes as this user, and checks that only the real namespace holds the halt.
async fn halt(cluster: &Cluster, kubeconfig: &Path, flags: &[&str], part: &str) -> Result<()> {
    run(cluster, kubeconfig, &[&["halt"], flags].concat(), 0, part).await?;
    let client = cluster.client(1).await?;
    for namespace in [NAMESPACE, TENANT] {
        let control = client.get(&format!("/api/v1/namespaces/{namespace}/configmaps/maint-control")).await?;
        ensure!(control["data"]["halt"].is_string() == (namespace == NAMESPACE), "{control}");
    }
    run(cluster, kubeconfig, &[&["unhalt"], flags].concat(), 0, "removed the halt").await
}

async fn look_alike(cluster: Arc<Cluster>) -> Result<()> {
    install(&cluster).await?;
    let mut maint = Maint::from_manifests(&cluster).await?;
    maint.offer_lease().await?;
    maint.start(REPLICAS[0], 1)?;
    let (admin, operator) = (cluster.kubeconfig_path(), user_with_role(&cluster, "maint-operator").await?);
    let tenant = imitate(&cluster).await?;
    maint.wait_leader(REPLICAS[0]).await?;

    let binding = format!("{RBAC}/clusterrolebindings/maint");
    for role in ["maint-viewer", "maint-checker"] {
        let user = Client::new(&user_with_role(&cluster, role).await?, "a-person").await?;
        wait::until(wait::SHORT, role, || async { user.get(&binding).await.map(Some) }).await?;
    }
    let repointed = json!({ "subjects": [{ "kind": "ServiceAccount", "name": "maint", "namespace": TENANT }] });
    let service = Client::new(&cluster.kubeconfig_for(NAMESPACE, "maint").await?, "the-service").await?;
    for who in [&tenant, &service] {
        let response = who.try_patch(Patch::Merge, &binding, &repointed).await?;
        ensure!(response.status.as_u16() == 403, "{} {}", response.status, response.message());
    }
    for user in [&admin, &operator] {
        halt(&cluster, user, &[], "a leader is running in namespace maint,").await?;
    }

    // The real leader is down, while the look-alike seems to run.
    maint.kill_leader().await?;
    let client = cluster.client(1).await?;
    client.delete(LEASE, None).await?;
    for user in [&admin, &operator] {
        halt(&cluster, user, &[], "not confirmed: no leader").await?;
    }

    client.delete(&binding, None).await?;
    run(&cluster, &admin, &["halt"], 2, "select maint's namespace with -n").await?;
    halt(&cluster, &admin, &["-n", NAMESPACE], "not confirmed: no leader").await
}
