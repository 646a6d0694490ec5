//! Selects the pods of a dump as live lists would, and detects a pod list that contradicts the controllers and budgets
//! in the dump, such as one saved without `-A`.
//!
//! The lists of a dump are read seconds apart, so their counts may differ. Every listed pod therefore counts, whatever
//! its state, against only the pods that a status calls ready. A single small difference is not a contradiction.

pub mod snapshot;

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::api::SourceId;
use crate::config::{PodSelection, Settings};
use crate::facts::{
    Facts, FailureKind, Item, ListVisitor, Listed, LiveRead, Metadata, Observation, Pod, Source, SourceSpec,
};
use crate::gates::follow_up;
use crate::gates::other_pods::is_small_cluster;
use crate::text;

/// An object younger than this many seconds may have been created after the pods were listed.
const SKEW_SECONDS: i64 = 120;

/// The sources that [`select_pods`] fills. Each would otherwise be another copy of all pods.
pub const SELECTED_PODS: [SourceId; 4] =
    [SourceId::OtherPods, SourceId::DaemonPods, SourceId::DatabasePods, SourceId::WorkloadPods];

/// Distributes the pods of all nodes, which are in `target_pods`, to that source and to the [`SELECTED_PODS`].
pub fn select_pods(facts: &mut Facts, settings: &Settings, target: Option<&str>) {
    let on_all_nodes = target.map(|node| {
        let on_target = pods_where(&facts.target_pods, |pod| pod.node_name.as_deref() == Some(node));
        std::mem::replace(&mut facts.target_pods, on_target)
    });
    let all = on_all_nodes.as_ref().unwrap_or(&facts.target_pods);
    let selected = SELECTED_PODS.map(|source| {
        // In a large cluster, only a run reads them.
        if source == SourceId::WorkloadPods && !is_small_cluster(facts, settings) {
            return Observation::NotQueried;
        }
        let selections = follow_up::selections(source, facts, settings).into_iter();
        let selections: Vec<(String, PodSelection)> =
            selections.map(|(namespace, labels)| (namespace, labels.parse().unwrap_or_default())).collect();
        if selections.is_empty() && all.known().is_some() {
            return Observation::NotQueried;
        }
        pods_where(all, |pod| {
            selections.iter().any(|(namespace, labels)| {
                (namespace.is_empty() || *namespace == pod.metadata.namespace)
                    && labels.selector().matches(&pod.metadata.labels)
            })
        })
    });
    [facts.other_pods, facts.daemon_pods, facts.database_pods, facts.workload_pods] = selected;
}

/// The selected pods and the malformed ones, which may belong to any list.
fn pods_where(all: &Listed<Pod>, is_selected: impl Fn(&Pod) -> bool) -> Listed<Pod> {
    all.map(|items| {
        let kept = items.iter().filter(|item| match item {
            Item::Valid(pod) => is_selected(pod),
            Item::Malformed(_) => true,
        });
        kept.cloned().collect()
    })
}

/// Marks every list of pods as partial if the dump lacks pods that its other objects count.
pub fn mark_partial_pods(facts: &mut Facts, settings: &Settings) {
    let Some(at) = facts.target_pods.at() else { return };
    let Some(Shortfall { kind, object, ready, listed, .. }) = contradiction(facts, settings, at) else { return };
    let detail = format!(
        "{kind} {}/{} counts {}, but the dump has {listed}; save the output of `kubectl get pods -A -o yaml` without \
         names or selectors",
        object.namespace,
        object.name,
        text::count(ready, "ready pod")
    );
    facts.visit_lists(&mut PartialPods { detail, at });
}

/// An object for which the dump has fewer than half of the pods that it counts as ready.
#[derive(Clone, Copy)]
struct Shortfall<'a> {
    kind: &'static str,
    object: &'a Metadata,
    ready: usize,
    listed: usize,
    /// Whether skew cannot explain it: the namespace has no pods at all, or several pods are all missing.
    conclusive: bool,
}

/// Compares the pods of a dump with the number that each object counts as ready.
struct Comparison<'a, 's> {
    by_namespace: BTreeMap<&'a str, Vec<&'a Pod>>,
    settings: &'s Settings,
    /// When the pods were listed.
    at: Timestamp,
    found: Vec<Shortfall<'a>>,
}

impl<'a> Comparison<'a, '_> {
    /// Records the shortfall of an object, if it has one. `counts` selects its pods.
    fn add(&mut self, kind: &'static str, object: &'a Metadata, ready: i64, counts: impl Fn(&Pod) -> bool) {
        let ready = usize::try_from(ready).unwrap_or_default();
        let is_new = object.created.is_some_and(|created| self.at.duration_since(created).as_secs() < SKEW_SECONDS);
        // The Longhorn gates evaluate Longhorn's own objects, so a dump need not have its pods.
        let is_of_longhorn = object.namespace == self.settings.longhorn.namespace;
        if ready == 0 || is_new || object.deletion_timestamp.is_some() || is_of_longhorn {
            return;
        }

        let pods = self.by_namespace.get(object.namespace.as_str()).map_or(&[][..], Vec::as_slice);
        let listed = pods.iter().filter(|pod| counts(pod)).count();
        if listed * 2 < ready {
            let conclusive = pods.is_empty() || (listed == 0 && ready > 1);
            self.found.push(Shortfall { kind, object, ready, listed, conclusive });
        }
    }
}

/// Returns a conclusive shortfall, or the first of several inconclusive ones.
fn contradiction<'a>(facts: &'a Facts, settings: &Settings, at: Timestamp) -> Option<Shortfall<'a>> {
    let mut by_namespace: BTreeMap<&str, Vec<&Pod>> = BTreeMap::new();
    for item in facts.target_pods.known()? {
        // The gates report a malformed pod, and its owner is unknown.
        let Item::Valid(pod) = item else { return None };
        by_namespace.entry(&pod.metadata.namespace).or_default().push(pod);
    }
    let mut comparison = Comparison { by_namespace, settings, at, found: Vec::new() };
    for set in facts.replica_sets.valid() {
        // A rollout moves pods between the ReplicaSets of a Deployment.
        let deployment = set.controller.as_ref().map(|owner| owner.name.as_str());
        comparison.add("ReplicaSet", &set.metadata, set.ready_replicas, |pod| {
            owner(pod, "ReplicaSet").is_some_and(|name| name == set.metadata.name || is_revision(name, deployment))
        });
    }
    let stateful = facts.stateful_sets.valid().map(|set| ("StatefulSet", &set.metadata, set.ready_replicas));
    let daemons = facts.daemon_sets.valid().map(|set| ("DaemonSet", &set.metadata, set.ready));
    for (kind, object, ready) in stateful.chain(daemons) {
        comparison.add(kind, object, ready, |pod| owner(pod, kind) == Some(object.name.as_str()));
    }
    // A budget that is not observed or failed to sync keeps old counts (`failSafe` in Kubernetes' `disruption.go`).
    for budget in
        facts.pod_disruption_budgets.valid().filter(|budget| budget.is_observed() && budget.sync_failure().is_none())
    {
        comparison
            .add("PodDisruptionBudget", &budget.metadata, budget.current_healthy, |pod| budget.covers(&pod.metadata));
    }
    match comparison.found.as_slice() {
        [] => None,
        [only] if !only.conclusive => None,
        all @ [first, ..] => Some(*all.iter().find(|shortfall| shortfall.conclusive).unwrap_or(first)),
    }
}

/// The ReplicaSets of a Deployment are named `DEPLOYMENT-HASH`.
fn is_revision(replica_set: &str, deployment: Option<&str>) -> bool {
    replica_set.rsplit_once('-').is_some_and(|(prefix, _)| Some(prefix) == deployment)
}

/// The name of the pod's controller, if it is of this kind.
fn owner<'a>(pod: &'a Pod, kind: &str) -> Option<&'a str> {
    pod.controller.as_ref().filter(|owner| owner.kind == kind).map(|owner| owner.name.as_str())
}

struct PartialPods {
    detail: String,
    at: Timestamp,
}

impl<'a> ListVisitor<'a> for PartialPods {
    fn visit<S: Source>(&mut self, spec: &'static SourceSpec, _: LiveRead, listed: &'a mut Listed<S>) {
        if spec.kind == Pod::SPEC.kind && listed.known().is_some() {
            *listed = Observation::Failed { kind: FailureKind::Partial, detail: self.detail.clone(), at: self.at };
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const NOW: &str = "2026-11-30T01:00:00Z";

    fn listed<S: Source>(objects: &[Value]) -> Listed<S> {
        let value = objects.iter().filter(|object| object["kind"] == S::SPEC.kind).map(S::item).collect();
        Observation::Known { value, at: NOW.parse().expect("a time") }
    }

    /// A controller or budget that counts `ready` pods.
    fn counter(kind: &str, name: &str, ready: i64) -> Value {
        json!({"kind": kind,
            "metadata": {"name": name, "namespace": "shop", "generation": 1,
                "ownerReferences": [{"kind": "Deployment", "name": "web", "controller": true}]},
            "spec": {"selector": {"matchLabels": {"app": name}}, "template": {"spec": {}}},
            "status": {"readyReplicas": ready, "numberReady": ready, "desiredNumberScheduled": ready,
                "currentHealthy": ready, "desiredHealthy": 1, "expectedPods": ready, "disruptionsAllowed": 0,
                "observedGeneration": 1}})
    }

    fn pod(kind: &str, owner: &str) -> Value {
        json!({"kind": "Pod", "spec": {}, "status": {}, "metadata": {"name": "p", "namespace": "shop",
            "labels": {"app": owner}, "ownerReferences": [{"kind": kind, "name": owner, "controller": true}]}})
    }

    fn is_partial(objects: &[Value]) -> bool {
        let mut facts = Facts {
            target_pods: listed(objects),
            other_pods: listed(objects),
            replica_sets: listed(objects),
            stateful_sets: listed(objects),
            daemon_sets: listed(objects),
            pod_disruption_budgets: listed(objects),
            ..Facts::default()
        };
        mark_partial_pods(&mut facts, &Settings::default());
        assert_eq!(facts.target_pods, facts.other_pods);
        matches!(facts.target_pods, Observation::Failed { kind: FailureKind::Partial, .. })
    }

    #[test]
    fn missing_pods_are_partial_and_skew_is_not() {
        for kind in ["ReplicaSet", "StatefulSet", "DaemonSet", "PodDisruptionBudget"] {
            let (counts, own, other) = (|ready| counter(kind, "a", ready), || pod(kind, "a"), || pod("Job", "x"));
            let with = |key: &str, value: &str| {
                let mut object = counts(2);
                object["metadata"][key] = json!(value);
                object
            };
            let rows = [
                ("complete", vec![counts(2), own(), own()], false),
                ("pods of another namespace only", vec![counts(1)], true),
                ("pods selected by label", vec![counts(2), other()], true),
                ("pods of one node", vec![counts(3), own(), counter(kind, "b", 3), pod(kind, "b")], true),
                ("two single pods are missing", vec![counts(1), counter(kind, "b", 1), other()], true),
                ("scaled up meanwhile", vec![counts(3), own()], false),
                ("scaled from zero meanwhile", vec![counts(1), other()], false),
                ("two are one short", vec![counts(2), own(), counter(kind, "b", 2), pod(kind, "b")], false),
                ("nothing is ready", vec![counts(0)], false),
                ("just created", vec![with("creationTimestamp", NOW)], false),
                ("being deleted", vec![with("deletionTimestamp", NOW)], false),
                ("Longhorn's own", vec![with("namespace", "longhorn-system")], false),
            ];
            for (row, objects, expected) in rows {
                assert_eq!(is_partial(&objects), expected, "{kind}: {row}");
            }
        }
        assert!(!is_partial(&[counter("ReplicaSet", "web-new", 2), pod("ReplicaSet", "web-old")]), "a rollout");
    }
}
