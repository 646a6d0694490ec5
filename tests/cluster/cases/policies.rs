//! Tries the writes in `tests/fixtures/policies` with the service's token, under the admission policies of kustomize and
//! of the chart.

use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, ensure};
use http::Method;
use maint_core::api::v1alpha1::{HookStage, Maintenance};
use maint_core::config::Settings;
use maint_core::run::{Effect, HookAttempt, Preflight};
use maint_engine::execute::{WriteError, creation};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Case, case};
use crate::harness::binaries::{Binaries, ROOT};
use crate::harness::client::{ApiResponse, Client};
use crate::harness::control_plane::Stop;
use crate::harness::maint::{MAINTENANCES, wait_served};
use crate::harness::wait::Limit;
use crate::harness::{Cluster, wait};

pub fn cases() -> Vec<Case> {
    vec![case("policies::bound_the_service", bound_the_service)]
}

const FIXTURES: &str = "tests/fixtures/policies";
const NAMESPACE: &str = "case-ops";
const APPLY: Limit = Limit::seconds("kubectl-apply", 60);
/// An API server loads changed policies within a few seconds.
const LOADED: Limit = Limit::seconds("policies-loaded", 30);

/// An entry of `writes.yaml`, which explains the fields.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct Writes {
    request: String,
    base: Option<Value>,
    created: Option<String>,
    only: Option<String>,
    policy: String,
    admitted: Vec<Value>,
    admitted_by_chart: Vec<Value>,
    admitted_by_kustomize: Vec<Value>,
    denied: Vec<Value>,
    denied_by_chart: Vec<Value>,
}

/// A request, and the policy that must deny it.
struct Attempt {
    request: String,
    body: Value,
    denied_by: Option<String>,
}

fn fixture(name: &str) -> Result<String> {
    Ok(std::fs::read_to_string(format!("{ROOT}/{FIXTURES}/{name}"))?)
}

async fn run(cluster: &Cluster, mut command: Command, arguments: &[&str]) -> Result<Vec<u8>> {
    command.current_dir(format!("{ROOT}/{FIXTURES}")).args(arguments);
    command.env("KUBECONFIG", cluster.kubeconfig_path()).env("HOME", cluster.folder());
    let output = cluster.run_in_hub(command, APPLY).await?;
    ensure!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(output.stdout)
}

async fn apply(cluster: &Cluster, arguments: &[&str]) -> Result<()> {
    let arguments = [&["apply", "--server-side", "--force-conflicts"], arguments].concat();
    run(cluster, Command::new(cluster.kubectl()), &arguments).await.map(drop)
}

/// Applies the chart over the objects of kustomize, as in the move to Helm.
async fn apply_chart(cluster: &Cluster, variant: &str) -> Result<()> {
    let (chart, config) = (format!("{ROOT}/deploy/chart"), format!("--set-file=configToml={variant}/maint.toml"));
    // As in an installation, the chart can read the cluster.
    let on_server = ["template", &chart, "--dry-run=server", "--take-ownership", "--no-hooks", "-n", NAMESPACE];
    let arguments = [&on_server[..], &["--values=values.yaml", &config]].concat();
    let file = cluster.folder().join("chart.yaml");
    std::fs::write(&file, run(cluster, Command::new(Binaries::tool("helm")?), &arguments).await?)?;
    apply(cluster, &["--field-manager=helm", "-f", &file.display().to_string()]).await
}

/// One effect for each pod and Job that the service creates.
fn effects(uid: &str) -> Vec<Effect> {
    let (name, node, path) = (|| "new".to_owned(), || "worker1".to_owned(), || "/var/run/reboot-required".to_owned());
    let sentinel = |wanted_on| Effect::CreateSentinelPod {
        name: name(),
        node: node(),
        path: path(),
        mark: format!("maint {uid}"),
        wanted_on,
    };
    let deadline = jiff::Timestamp::MAX;
    let hook =
        |stage, result| Effect::CreateHookJob(HookAttempt { hook: "flag".into(), stage, id: name(), result, deadline });
    let pull = Preflight::Pull { image: "registry.example/shop:1".to_owned(), is_always: true };
    vec![
        Effect::CreateActionPod { name: name(), node: node(), boot_id: uid.to_owned() },
        sentinel(Some(uid.to_owned())),
        sentinel(None),
        // The rows of `create-preflight` change the first of these.
        Effect::CreatePreflightPod { name: name(), node: node(), of: Preflight::Host },
        Effect::CreatePreflightPod { name: name(), node: node(), of: Preflight::ActionPod },
        Effect::CreatePreflightPod { name: name(), node: node(), of: Preflight::Sentinel(path()) },
        Effect::CreatePreflightPod { name: name(), node: node(), of: Preflight::Canary },
        Effect::CreatePreflightPod { name: name(), node: node(), of: pull },
        Effect::CreateCanaryPod { name: name(), node: node(), mark: format!("{uid}/1") },
        hook(HookStage::Pre, ""),
        hook(HookStage::Post, "rolled-back"),
    ]
}

/// Sets each JSON pointer of `changes`. One that ends in `-` appends.
fn changed(mut object: Value, changes: &Value) -> Result<Value> {
    let pod = if object["kind"] == "Job" { "/spec/template/spec/" } else { "/spec/" };
    for (pointer, value) in changes.as_object().context("not a map")? {
        let pointer = pointer.replacen("C/", "P/containers/0/", 1).replacen("P/", pod, 1);
        let (parent, key) = pointer.rsplit_once('/').context("not a pointer")?;
        match object.pointer_mut(parent).with_context(|| format!("no {parent}"))? {
            Value::Array(items) if key == "-" => items.push(value.clone()),
            Value::Array(items) => items[key.parse::<usize>()?] = value.clone(),
            fields => fields[key] = value.clone(),
        }
    }
    Ok(object)
}

fn attempts(variant: &str, is_chart: bool, maintenance: &Maintenance) -> Result<Vec<Attempt>> {
    let text = fixture(&format!("{variant}/maint.toml"))?;
    let mut settings = Settings::parse(&text, variant).map_err(|errors| anyhow!("{}", errors.render(false)))?;
    settings.image = Some(format!("registry.example:5000/maint:{}", env!("CARGO_PKG_VERSION")));
    let mut created = Vec::new();
    for effect in effects(maintenance.metadata.uid.as_deref().context("no UID")?) {
        let (objects, object) = creation(&settings, maintenance, &effect)?;
        let is_pull = matches!(effect, Effect::CreatePreflightPod { of: Preflight::Pull { .. }, .. });
        created.push((
            if is_pull { "create-pull" } else { effect.as_str() },
            format!("POST {}", objects.url_path),
            object,
        ));
    }
    let mut all = Vec::new();
    for writes in serde_saphyr::from_str::<Vec<Writes>>(&fixture("writes.yaml")?)? {
        if writes.only.is_some_and(|only| only != variant) {
            continue;
        }
        let (request, base) = match &writes.created {
            Some(name) => {
                let (_, request, object) = created.iter().find(|(effect, ..)| effect == name).context("no effect")?;
                (request.clone(), Some(object.clone()))
            }
            None => (writes.request, writes.base),
        };
        let denied = writes.denied.iter().chain(writes.denied_by_chart.iter().filter(|_| is_chart));
        let denied = denied.map(|body| (body, Some(writes.policy.clone())));
        let only_here = if is_chart { &writes.admitted_by_chart } else { &writes.admitted_by_kustomize };
        let admitted = writes.admitted.iter().chain(only_here);
        for (body, denied_by) in admitted.map(|body| (body, None)).chain(denied) {
            let body = base.clone().map_or_else(|| Ok(body.clone()), |base| changed(base, body))?;
            all.push(Attempt { request: request.clone(), body, denied_by });
        }
    }
    all.extend(created.into_iter().map(|(_, request, body)| Attempt { request, body, denied_by: None }));
    Ok(all)
}

async fn dry_run(client: &Client, request: &str, body: &Value) -> Result<ApiResponse> {
    let (method, path) = request.split_once(' ').context("not a request")?;
    let kind = match method {
        "PATCH" if path.starts_with(MAINTENANCES) => "application/merge-patch+json",
        "PATCH" => "application/strategic-merge-patch+json",
        _ => "application/json",
    };
    client.call(method.parse()?, &format!("{path}?dryRun=All"), &[("content-type", kind)], Some(body)).await
}

async fn try_all(service: &Client, attempts: &[Attempt]) -> Result<()> {
    let mut wrong = Vec::new();
    for Attempt { request, body, denied_by } in attempts {
        let response = dry_run(service, request, body).await?;
        let error = WriteError::from_response(response.status.as_u16(), response.message());
        let is_right = match denied_by {
            None => response.status.is_success(),
            Some(policy) => {
                let is_forbidden = matches!(error, WriteError::Forbidden(_));
                is_forbidden && error.is_policy_denial() && response.message().contains(&format!("'{policy}'"))
            }
        };
        if !is_right {
            wrong.push(format!("{request} {body}: expected denial by {denied_by:?}: {error}"));
        }
    }
    ensure!(wrong.is_empty(), "{}", wrong.join("\n"));
    Ok(())
}

async fn bound_the_service(cluster: Arc<Cluster>) -> Result<()> {
    // Once the last policy with a ConfigMap as its parameter is deleted, an API server sees no new ConfigMap.
    cluster.stop_apiserver(3, Stop::Kill).await?;
    cluster.start_apiserver(3)?;
    cluster.namespace(NAMESPACE).await?;
    cluster.namespace("case-tenant").await?;
    apply(&cluster, &["-k", "own-images"]).await?;
    cluster.wait_servers().await?;
    wait_served(&cluster).await?;
    // The pods need their namespace's default service account, which a controller creates.
    wait::until(wait::CONTROLLERS, "the objects", || async {
        apply(&cluster, &["-f", "objects.yaml"]).await.map(Some)
    })
    .await?;
    let admin = cluster.client(3).await?;
    let maintenance = serde_json::from_value(admin.get(&format!("{MAINTENANCES}/request")).await?)?;
    let token = cluster.kubeconfig_for(NAMESPACE, "maint").await?;
    let service = Client::for_context(&token, Some("server-3"), "the-service").await?;
    // The hooks of the variants differ, so the previous policies cannot pass for the next.
    for (is_chart, variant) in
        [(false, "own-images"), (false, "other-images"), (true, "own-images"), (true, "other-images")]
    {
        if is_chart {
            apply_chart(&cluster, variant).await?;
        } else {
            apply(&cluster, &["-k", variant]).await?;
        }
        let attempts = attempts(variant, is_chart, &maintenance)?;
        let what = format!("the policies of {variant} (chart: {is_chart})");
        wait::until(LOADED, what, || async { try_all(&service, &attempts).await.map(Some) }).await?;
        try_as_others(&admin).await?;
    }
    // The chart's pre-delete hook shares the permission to patch pods, and so its policy.
    let token = cluster.kubeconfig_for(NAMESPACE, "maint-uninstall").await?;
    let hook = Client::for_context(&token, Some("server-3"), "the-hook").await?;
    let mut of_pods = attempts("other-images", true, &maintenance)?;
    of_pods.retain(|attempt| attempt.request.starts_with("PATCH /api/v1/namespaces/case-tenant/pods/"));
    ensure!(!of_pods.is_empty(), "writes.yaml patches no pod");
    wait::until(LOADED, "the policy of the hook", || async { try_all(&hook, &of_pods).await.map(Some) }).await?;
    // The role alone allows all of it.
    run(&cluster, Command::new(cluster.kubectl()), &["delete", "validatingadmissionpolicybindings", "--all"]).await?;
    let mut attempts = attempts("other-images", true, &maintenance)?;
    for attempt in &mut attempts {
        attempt.denied_by = None;
    }
    wait::until(LOADED, "no policies", || async { try_all(&service, &attempts).await.map(Some) }).await
}

/// A tenant's account named maint is not limited, and even an administrator cannot record another's username.
async fn try_as_others(admin: &Client) -> Result<()> {
    let headers =
        [("content-type", "application/json"), ("impersonate-user", "system:serviceaccount:case-tenant:maint")];
    let (path, body) = ("/api/v1/namespaces/case-tenant/configmaps?dryRun=All", json!({"metadata": {"name": "a"}}));
    let response = admin.call(Method::POST, path, &headers, Some(&body)).await?;
    ensure!(response.status.is_success(), "another account named maint is limited: {}", response.message());
    for (hold, is_denied) in [(json!({"by": "anna"}), false), (json!({"by": "anna", "username": "anna"}), true)] {
        let body = json!({"metadata": {"annotations": {"maint.dev/hold": hold.to_string()}}});
        let response = dry_run(admin, "PATCH /api/v1/nodes/worker1", &body).await?;
        let result = (response.status.is_success(), response.message().contains("'maint-usernames'"));
        ensure!(result == (!is_denied, is_denied), "{hold}: {}", response.message());
    }
    Ok(())
}
