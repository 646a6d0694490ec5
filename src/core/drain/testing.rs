//! Pod, budget and cluster fixtures for the drain tests.

use serde_json::{Value, json};

use super::model::view::{DrainInput, DrainView};
use crate::api::{Action, after};
use crate::config::Settings;
use crate::facts::{
    DaemonSet, Facts, Fields, Listed, Node, Observation, Pod, PodDisruptionBudget, ReplicaSet, Source, StatefulSet,
};
use crate::jiff::Timestamp;

/// The current time in tests.
pub(super) const TIME: &str = "2026-11-30T01:00:00Z";
/// The node that is drained.
pub(super) const NODE: &str = "n1";

pub(super) fn now() -> Timestamp {
    TIME.parse().expect("a time")
}

pub(super) fn settings(text: &str) -> Settings {
    Settings::parse(text, "f").unwrap_or_else(|errors| panic!("{errors}"))
}

/// Merges `over` into `document`, recursing into objects.
pub(super) fn merge(document: &mut Value, over: Value) {
    match (document, over) {
        (Value::Object(into), Value::Object(from)) => {
            for (key, value) in from {
                merge(into.entry(key).or_insert(Value::Null), value);
            }
        }
        (slot, value) => *slot = value,
    }
}

pub(super) fn decode<S: Source>(document: &Value) -> S {
    let root = Fields::root("object", document).expect("an object");
    S::decode(&root).unwrap_or_else(|malformed| panic!("{malformed}"))
}

/// A Ready pod of ReplicaSet `web` in namespace `shop` on the node.
pub(super) fn pod_document(name: &str, over: Value) -> Value {
    let mut document = json!({
        "metadata": {"name": name, "namespace": "shop", "uid": format!("uid-{name}"), "labels": {"app": "web"},
            "ownerReferences": [{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "uid-web", "controller": true}]},
        "spec": {"nodeName": NODE},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    });
    merge(&mut document, over);
    document
}

pub(super) fn pod(name: &str, over: Value) -> Pod {
    decode(&pod_document(name, over))
}

/// A pod of a StatefulSet.
pub(super) fn stateful_pod(set: &str, ordinal: usize) -> Value {
    pod_document(
        &format!("{set}-{ordinal}"),
        json!({"metadata": {"labels": {"app": set}, "ownerReferences": [{"apiVersion": "apps/v1", "kind": "StatefulSet",
            "name": set, "uid": format!("uid-{set}"), "controller": true}]}}),
    )
}

/// A pod without a controller.
pub(super) fn bare(name: &str, over: Value) -> Pod {
    let mut document = pod_document(name, json!({"metadata": {"ownerReferences": []}}));
    merge(&mut document, over);
    decode(&document)
}

/// A budget in namespace `shop` for `app=web` that allows one disruption among three pods.
pub(super) fn budget_document(name: &str, over: Value) -> Value {
    let mut document = json!({
        "metadata": {"name": name, "namespace": "shop", "uid": format!("uid-budget-{name}"), "generation": 1, "resourceVersion": "1"},
        "spec": {"selector": {"matchLabels": {"app": "web"}}},
        "status": {"disruptionsAllowed": 1, "currentHealthy": 3, "desiredHealthy": 2, "expectedPods": 3, "observedGeneration": 1},
    });
    merge(&mut document, over);
    document
}

pub(super) fn budget(name: &str, over: Value) -> PodDisruptionBudget {
    decode(&budget_document(name, over))
}

/// A budget's status.
pub(super) fn status(allowed: i64, healthy: i64, desired: i64, expected: i64) -> Value {
    json!({"status": {"disruptionsAllowed": allowed, "currentHealthy": healthy, "desiredHealthy": desired, "expectedPods": expected}})
}

/// The documents of a cluster.
#[derive(Debug, Clone, Default)]
pub(super) struct Cluster {
    pub pods: Vec<Value>,
    pub budgets: Vec<Value>,
    pub stateful_sets: Vec<Value>,
    pub replica_sets: Vec<Value>,
    pub node_ready: Option<bool>,
    /// Pods without a node.
    pub unscheduled: Vec<Value>,
}

fn known<S: Source>(documents: &[Value], at: Timestamp) -> Listed<S> {
    Observation::Known { value: documents.iter().map(S::item).collect(), at }
}

impl Cluster {
    pub(super) fn facts(&self, at: Timestamp) -> Facts {
        let ready = if self.node_ready.unwrap_or(true) { "True" } else { "Unknown" };
        let node = json!({"metadata": {"name": NODE}, "spec": {}, "status": {"nodeInfo": {"bootID": "b", "kernelVersion": "6"},
            "conditions": [{"type": "Ready", "status": ready}]}});
        let mut other = node.clone();
        other["metadata"]["name"] = json!("n2");
        Facts {
            nodes: known::<Node>(&[node, other], at),
            target_pods: known(&self.pods, at),
            unscheduled_pods: known(&self.unscheduled, at),
            pod_disruption_budgets: known(&self.budgets, at),
            stateful_sets: known::<StatefulSet>(&self.stateful_sets, at),
            replica_sets: known::<ReplicaSet>(&self.replica_sets, at),
            daemon_sets: known::<DaemonSet>(&[], at),
            persistent_volume_claims: known(&[], at),
            ..Facts::default()
        }
    }
}

/// A workload with its replicas.
pub(super) fn workload(name: &str, replicas: i64, ready: i64) -> Value {
    json!({"metadata": {"name": name, "namespace": "shop", "uid": format!("uid-{name}")},
        "spec": {"replicas": replicas}, "status": {"readyReplicas": ready, "currentReplicas": replicas}})
}

/// Builds a view of the node and passes it to a closure.
pub(super) fn with_view<T>(
    facts: &Facts,
    settings: &Settings,
    at: Timestamp,
    inspect: impl FnOnce(&DrainView<'_>) -> T,
) -> T {
    inspect(&view(facts, settings, at, Action::Pod))
}

/// The same for a reboot by kured, for which no pod stays.
pub(super) fn with_kured_view<T>(
    facts: &Facts,
    settings: &Settings,
    at: Timestamp,
    inspect: impl FnOnce(&DrainView<'_>) -> T,
) -> T {
    inspect(&view(facts, settings, at, Action::Kured))
}

fn view<'a>(facts: &'a Facts, settings: &'a Settings, at: Timestamp, action: Action) -> DrainView<'a> {
    let input =
        DrainInput { action: Some(action), cutoff: Some(after(now(), -1)), ..DrainInput::new(NODE, settings, at) };
    DrainView::build(facts, &input).unwrap_or_else(|why| panic!("{why}"))
}
