//! Drain cases with successors. A successor is a new pod with the same name and node as a pod that was to be evicted.

use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Result, ensure};
use serde_json::json;
use tokio::task::AbortHandle;

use super::drain_run::{Drain, NAMESPACE, PODS, accepted, lone_pod, ready, uid_in};
use super::run::NODE;
use super::{Case, case};
use crate::harness::admission::{Admission, Verdict};
use crate::harness::client::Client;
use crate::harness::{Cluster, wait};

pub fn cases() -> Vec<Case> {
    vec![
        case("drain::a_successor_outlives_the_eviction_of_its_predecessor", successor_outlives),
        case("drain::replacements_are_evicted_by_uid", successors_are_evicted_by_uid),
    ]
}

/// While an eviction is in flight, the pod is replaced by one of the same name, which must survive.
async fn successor_outlives(cluster: Arc<Cluster>) -> Result<()> {
    cluster.namespace(NAMESPACE).await?;
    let client = cluster.any_client().await?;
    lone_pod(&client, "fixed", &json!({})).await?;
    let first = ready(&client, "fixed").await?;
    let admission = Admission::start(&cluster, NAMESPACE, "fixed", Verdict::Hold).await?;
    let drain = Drain::start(&cluster, &[], "").await?;
    drain.wait_for("the eviction to reach the webhook", |_| admission.request_count() > 0).await?;
    client.delete(&format!("{PODS}/fixed"), Some(&json!({ "gracePeriodSeconds": 0 }))).await?;
    lone_pod(&client, "fixed", &json!({ "labels": { "cluster.x-k8s.io/drain": "skip" } })).await?;
    admission.release();
    let second = ready(&client, "fixed").await?;
    ensure!(first != second, "the pod was not replaced");
    drain.ensure_drained().await?;
    let evictions = wait::until(wait::SHORT, "the end of the eviction", || async {
        Ok(Some(drain.evictions("fixed")?).filter(|evictions| !evictions.is_empty()))
    })
    .await?;
    ensure!(
        evictions.len() == 1 && !accepted(&evictions[0]),
        "expected one failed eviction of the deleted pod: {evictions:?}"
    );
    ensure!(uid_in(&evictions[0]) == Some(&first), "the eviction named another uid: {evictions:?}");
    let pod = client.get(&format!("{PODS}/fixed")).await?;
    let (uid, ends) = (&pod["metadata"]["uid"], &pod["metadata"]["deletionTimestamp"]);
    ensure!(*uid == second.as_str() && ends.is_null(), "the successor was evicted: {}", pod["metadata"]);
    Ok(())
}

/// The uids that a watch saw under one pod name, in order, and whether each pod was deleted.
#[derive(Clone, Default)]
struct PodHistory(Arc<Mutex<Vec<(String, bool)>>>);

impl PodHistory {
    /// Starts a watch that runs until the handle is aborted.
    async fn start(client: &Client, name: &str) -> Result<(Self, AbortHandle)> {
        let path = format!("{PODS}?watch=true&fieldSelector=metadata.name%3D{name}&timeoutSeconds=300");
        let mut events = client.watch(&path).await?;
        let seen = Self::default();
        let into = seen.clone();
        let task = tokio::spawn(async move {
            while let Ok(Some(event)) = events.next().await {
                let uid = event["object"]["metadata"]["uid"].as_str().unwrap_or("").to_string();
                let mut all = into.0.lock().unwrap_or_else(PoisonError::into_inner);
                match all.iter_mut().find(|(known, _)| *known == uid) {
                    Some((_, gone)) => *gone |= event["type"] == "DELETED",
                    None => all.push((uid, event["type"] == "DELETED")),
                }
            }
        });
        Ok((seen, task.abort_handle()))
    }

    fn all(&self) -> Vec<(String, bool)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// A StatefulSet that tolerates the cordon recreates its pod on the node. The successor stays and does not hold the drain.
async fn successors_are_evicted_by_uid(cluster: Arc<Cluster>) -> Result<()> {
    cluster.namespace(NAMESPACE).await?;
    let client = cluster.any_client().await?;
    let sets = format!("/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets");
    let labels = json!({ "app": "seat" });
    let set = json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": { "name": "seat" },
        "spec": { "replicas": 1, "serviceName": "seat", "selector": { "matchLabels": labels }, "template": {
            "metadata": { "labels": labels }, "spec": {
                "nodeSelector": { "kubernetes.io/hostname": NODE }, "terminationGracePeriodSeconds": 1,
                "tolerations": [{ "key": "node.kubernetes.io/unschedulable", "operator": "Exists", "effect": "NoSchedule" }],
                "containers": [{ "name": "main", "image": "test" }] } } },
    });
    client.create(&sets, &set).await?;
    ready(&client, "seat-0").await?;
    let (seen, watching) = PodHistory::start(&client, "seat-0").await?;
    let drain = Drain::start(&cluster, &[], "").await?;
    drain.ensure_drained().await?;
    wait::until(wait::SHORT, "the successor", || async { Ok((seen.all().len() > 1).then_some(())) }).await?;
    watching.abort();
    let (pods, evictions) = (seen.all(), drain.evictions("seat-0")?);
    let evicted: Vec<_> = evictions.iter().filter(|entry| accepted(entry)).filter_map(uid_in).collect();
    ensure!(evicted == [pods[0].0.as_str()], "only the first pod is evicted: {evictions:?}");
    ensure!(pods.len() == 2 && !pods[1].1, "the successor stays: {pods:?}");
    Ok(())
}
