//! Drains that wait for an operator, a finalizer, a Job or a webhook, and then continue without intervention.

use std::sync::Arc;

use anyhow::{Result, ensure};
use serde_json::json;

use super::drain_run::{Drain, NAMESPACE, PODS, accepted, app_on_node, lone_pod, ready, uid_in};
use super::run::NODE;
use super::{Case, case};
use crate::harness::admission::{self, Admission, Verdict};
use crate::harness::cnpg::Database;
use crate::harness::{Cluster, wait};

pub fn cases() -> Vec<Case> {
    vec![
        case("drain::a_primary_goes_when_its_operator_has_moved_it", operator_moves_the_primary),
        case("drain::a_finalizer_is_named_and_waited_for", finalizer_is_removed),
        case("drain::a_finalizer_that_stays_ends_it_at_the_deadline", finalizer_stays),
        case("drain::a_job_is_left_to_finish", job_finishes),
        case("drain::webhook_refusal_delays_only_its_pod", webhook_refuses_twice),
        case("drain::a_pod_that_does_not_end_for_a_minute_is_called_stuck", finalizer_is_reported_as_stuck),
    ]
}

/// The primary stays through each step of the switchover, although no budget selects it after the first.
async fn operator_moves_the_primary(cluster: Arc<Cluster>) -> Result<()> {
    cluster.namespace(NAMESPACE).await?;
    let database = Database::create(&cluster, NAMESPACE, [NODE, "worker3"]).await?;
    let drain = Drain::start(&cluster, &[], "").await?;
    let waits = "waits until case-drain/db serves writes from another node";
    drain.wait_only_left("db-1", &[waits, "has not begun the switchover"]).await?;
    database.begin_switchover().await?;
    drain.wait_only_left("db-1", &[waits, "is switching over to db-2"]).await?;
    database.promote().await?;
    drain.wait_only_left("db-1", &[waits, "has not labeled db-2"]).await?;
    ensure!(drain.evictions("db-1")?.is_empty(), "before the switchover: {:?}", drain.evictions("db-1")?);
    database.label_primary().await?;
    drain.ensure_drained().await?;
    let evictions = drain.evictions("db-1")?;
    ensure!(evictions.iter().filter(|entry| accepted(entry)).count() == 1, "{evictions:?}");
    ensure!(drain.evictions("db-2")?.is_empty(), "the new primary was evicted");
    ready(&drain.client, "db-2").await.map(drop)
}

/// Starts a drain that waits for a terminated pod with a finalizer.
async fn held_pod(cluster: &Arc<Cluster>, run: &[(&str, u64)]) -> Result<Drain> {
    cluster.namespace(NAMESPACE).await?;
    let client = cluster.any_client().await?;
    lone_pod(&client, "held", &json!({ "finalizers": ["test/hold"] })).await?;
    ready(&client, "held").await?;
    let drain = Drain::start(cluster, run, "").await?;
    drain.wait_only_left("held", &["is terminating", "waiting for finalizers (test/hold)"]).await?;
    Ok(drain)
}

async fn finalizer_is_removed(cluster: Arc<Cluster>) -> Result<()> {
    let drain = held_pod(&cluster, &[]).await?;
    drain.client.merge(&format!("{PODS}/held"), &json!({ "metadata": { "finalizers": null } })).await?;
    drain.ensure_drained().await?;
    let evictions = drain.evictions("held")?;
    ensure!(
        evictions.len() == 1 && accepted(&evictions[0]),
        "a terminating pod must not be evicted again: {evictions:?}"
    );
    Ok(())
}

/// A pod is reported as stuck one minute after its grace period.
async fn finalizer_is_reported_as_stuck(cluster: Arc<Cluster>) -> Result<()> {
    let drain = held_pod(&cluster, &[("drain_timeout_seconds", 150)]).await?;
    drain.wait_only_left("held", &["is stuck terminating, due", "waiting for finalizers (test/hold)"]).await?;
    drain.client.merge(&format!("{PODS}/held"), &json!({ "metadata": { "finalizers": null } })).await?;
    drain.ensure_drained().await
}

/// The finalizer is never removed. maint does not force the deletion and rolls back.
async fn finalizer_stays(cluster: Arc<Cluster>) -> Result<()> {
    let drain = held_pod(&cluster, &[("drain_timeout_seconds", 15)]).await?;
    drain.ensure_deadline_failure(&["case-drain/held is terminating", "waiting for finalizers (test/hold)"]).await?;
    let evictions = drain.evictions("held")?;
    ensure!(
        evictions.len() == 1 && accepted(&evictions[0]),
        "a terminating pod must not be evicted again: {evictions:?}"
    );
    let pod = drain.client.get(&format!("{PODS}/held")).await?;
    ensure!(pod["metadata"]["finalizers"] == json!(["test/hold"]), "forced: {}", pod["metadata"]);
    Ok(())
}

const BUILDS: &str = "[[drain.rules]]\nname = \"builds\"\npods = \"app=build\"\nthen = \"wait-for-completion\"\n";

/// A Job's pod that matches a `wait-for-completion` rule is never evicted. Other pods are evicted meanwhile.
async fn job_finishes(cluster: Arc<Cluster>) -> Result<()> {
    cluster.namespace(NAMESPACE).await?;
    let others = app_on_node(&cluster).await?;
    let client = cluster.any_client().await?;
    let jobs = format!("/apis/batch/v1/namespaces/{NAMESPACE}/jobs");
    let job = json!({
        "apiVersion": "batch/v1", "kind": "Job", "metadata": { "name": "build" },
        "spec": { "template": { "metadata": { "labels": { "app": "build" } }, "spec": {
            "nodeName": NODE, "restartPolicy": "Never", "containers": [{ "name": "main", "image": "test" }] } } },
    });
    client.create(&jobs, &job).await?;
    let name = wait::until(wait::CONTROLLERS, "the Job's pod", || async {
        let pods = client.list(&format!("{PODS}?labelSelector=app%3Dbuild")).await?;
        Ok(pods.first().and_then(|pod| pod["metadata"]["name"].as_str().map(String::from)))
    })
    .await?;
    let uid = ready(&client, &name).await?;
    let drain = Drain::start(&cluster, &[], BUILDS).await?;
    drain.wait_only_left(&name, &["is left to run to completion"]).await?;
    let gone: Vec<_> = drain.evictions_except(&name)?.into_iter().filter(accepted).map(|entry| entry.name).collect();
    ensure!(others.iter().all(|other| gone.contains(other)), "expected evictions of {others:?}, found {gone:?}");
    client
        .merge(&format!("{PODS}/{name}"), &json!({ "metadata": { "annotations": { "test/finish": "true" } } }))
        .await?;
    drain.ensure_drained().await?;
    ensure!(drain.evictions(&name)?.is_empty(), "it was evicted: {:?}", drain.evictions(&name)?);
    let pod = client.get(&format!("{PODS}/{name}")).await?;
    ensure!(pod["metadata"]["uid"] == uid.as_str() && pod["status"]["phase"] == "Succeeded", "{pod}");
    wait::until(wait::CONTROLLERS, "the Job to be complete", || async {
        Ok((client.get(&format!("{jobs}/build")).await?["status"]["succeeded"] == 1).then_some(()))
    })
    .await
}

const REFUSAL: &str = "its volume is being moved";

/// A denied eviction is retried (three attempts in total) and does not delay other pods.
async fn webhook_refuses_twice(cluster: Arc<Cluster>) -> Result<()> {
    cluster.namespace(NAMESPACE).await?;
    let here = app_on_node(&cluster).await?;
    let pod = here[0].as_str();
    let uid = ready(&cluster.any_client().await?, pod).await?;
    let admission = Admission::start(&cluster, NAMESPACE, pod, Verdict::Refuse(2, REFUSAL)).await?;
    let drain = Drain::start(&cluster, &[], "").await?;
    drain.wait_only_left(pod, &["was denied by a webhook", admission::NAME, REFUSAL]).await?;
    drain.ensure_drained().await?;
    let evictions = drain.evictions(pod)?;
    let codes: Vec<u16> = evictions.iter().map(|entry| entry.code).collect();
    ensure!(
        codes == [403, 403, 201] && admission.request_count() == 3,
        "asked {} times: {codes:?}",
        admission.request_count()
    );
    ensure!(evictions.iter().all(|entry| uid_in(entry) == Some(&uid)), "{evictions:?}");
    // Each denial increases the backoff.
    let times: Vec<jiff::Timestamp> = evictions.iter().map(|entry| entry.time.parse()).collect::<Result<_, _>>()?;
    let pauses = [times[1].duration_since(times[0]).as_secs(), times[2].duration_since(times[1]).as_secs()];
    ensure!(pauses[0] >= 9 && pauses[1] >= 19, "pauses of {pauses:?} s");
    let others = drain.evictions_except(pod)?;
    for other in &here[1..] {
        let gone = others.iter().any(|entry| entry.name == *other && accepted(entry) && entry.done < evictions[1].time);
        ensure!(gone, "{other} was delayed: {others:?}");
    }
    Ok(())
}
