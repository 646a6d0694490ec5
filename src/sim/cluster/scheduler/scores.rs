//! The scores of kube-scheduler 1.34, with the weights of `pkg/scheduler/apis/config/v1/default_plugins.go`.
//!
//! The only topology is the node, and the only spread constraint is the default one. Simulated pods request
//! nothing and nodes list no images, so balanced allocation and image locality would score all nodes alike.

use serde_json::Value;

use super::tolerates;
use crate::apiserver::object;
use crate::apiserver::object::At as _;
use crate::apiserver::select::Labels;

/// The highest score of a plugin.
const MAX: i64 = 100;

/// A node that has passed the filters.
pub(super) struct Candidate<'a> {
    pub node: &'a Value,
    /// Its pods that have not finished.
    pub pods: Vec<&'a Value>,
}

/// The total score of each node.
pub(super) fn for_candidates(pod: &Value, nodes: &[Candidate<'_>]) -> Vec<i64> {
    let plugins = [
        (3, taint_toleration(pod, nodes)),
        (2, node_affinity(pod, nodes)),
        (2, topology_spread(pod, nodes)),
        (2, pod_affinity(pod, nodes)),
        (1, nodes.iter().map(least_allocated).collect()),
    ];
    (0..nodes.len()).map(|node| plugins.iter().map(|(weight, scores)| weight * scores[node]).sum()).collect()
}

fn entries(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// The sum of the weights of the pod's preferred terms of this kind that match.
fn preference(pod: &Value, kind: &str, matches: impl Fn(&Value) -> bool) -> i64 {
    let terms = entries(&pod["spec"]["affinity"][kind]["preferredDuringSchedulingIgnoredDuringExecution"]);
    terms.filter(|term| matches(term)).filter_map(|term| term["weight"].as_i64()).sum()
}

/// Scales each raw score, given the lowest and the highest.
fn normalized(raw: impl Iterator<Item = i64>, scale: fn(i64, i64, i64) -> i64) -> Vec<i64> {
    let raw: Vec<i64> = raw.collect();
    let (lowest, highest) = (raw.iter().copied().min().unwrap_or(0), raw.iter().copied().max().unwrap_or(0));
    raw.into_iter().map(|score| scale(score, lowest, highest)).collect()
}

fn taint_toleration(pod: &Value, nodes: &[Candidate<'_>]) -> Vec<i64> {
    const EFFECT: &str = "PreferNoSchedule";
    let repels = |taint: &Value| taint["effect"] == EFFECT && !tolerates(pod, object::text(taint, "/key"), EFFECT);
    let raw = nodes.iter().map(|candidate| entries(&candidate.node["spec"]["taints"]).map(repels).map(i64::from).sum());
    normalized(raw, |score, _, highest| MAX - MAX * score / highest.max(1))
}

/// Only terms that name one node are modeled.
fn node_affinity(pod: &Value, nodes: &[Candidate<'_>]) -> Vec<i64> {
    let raw = nodes.iter().map(|candidate| {
        let name = object::name(candidate.node);
        preference(pod, "nodeAffinity", |term| term["preference"]["matchFields"][0]["values"][0] == name)
    });
    normalized(raw, |score, _, highest| MAX * score / highest.max(1))
}

/// Spreads the pods of a ReplicaSet or StatefulSet.
#[expect(clippy::cast_possible_truncation, clippy::cast_precision_loss, reason = "the counts are small")]
fn topology_spread(pod: &Value, nodes: &[Candidate<'_>]) -> Vec<i64> {
    const OWNER: &str = "/metadata/ownerReferences/0";
    const MAX_SKEW: i64 = 3;
    let owner = pod.at(OWNER).filter(|owner| matches!(object::text(owner, "/kind"), "ReplicaSet" | "StatefulSet"));
    let is_sibling = |other: &Value| owner.is_some() && other.at(OWNER) == owner && !object::is_deleting(other);
    let per_sibling = (nodes.len() as f64 + 2.0).ln();
    let raw = nodes.iter().map(|candidate| {
        let siblings = candidate.pods.iter().filter(|other| is_sibling(other)).count();
        (siblings as f64 * per_sibling).round() as i64 + MAX_SKEW - 1
    });
    normalized(raw, |score, lowest, highest| MAX * (highest + lowest - score) / highest)
}

/// The preferences of the pods on a node count like those of the new pod.
fn pod_affinity(pod: &Value, nodes: &[Candidate<'_>]) -> Vec<i64> {
    let attraction = |from: &Value, to: &Value| {
        let selects = |term: &Value| {
            object::namespace(from) == object::namespace(to)
                && Labels::of_object(term.at("/podAffinityTerm/labelSelector")).is_some_and(|labels| labels.matches(to))
        };
        preference(from, "podAffinity", selects) - preference(from, "podAntiAffinity", selects)
    };
    let mutual = |other: &&Value| attraction(pod, other) + attraction(other, pod);
    let raw = nodes.iter().map(|candidate| candidate.pods.iter().map(mutual).sum());
    normalized(raw, |score, lowest, highest| MAX * (score - lowest) / (highest - lowest).max(1))
}

/// A pod without requests counts as 100 millicores and 200 MiB. Each node has 8 cores and 16 GiB.
fn least_allocated(candidate: &Candidate<'_>) -> i64 {
    let pods = i64::try_from(candidate.pods.len()).unwrap_or_default() + 1;
    let free = |request: i64, capacity: i64| (capacity - pods * request).max(0) * MAX / capacity;
    i64::midpoint(free(100, 8_000), free(200, 16 * 1024))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(owner: &str, affinity: Value) -> Value {
        json!({"metadata": {"labels": {"app": "db"}, "ownerReferences": [{"kind": owner}]},
            "spec": {"affinity": affinity}})
    }

    #[test]
    fn a_taint_outweighs_one_preference_but_not_two() {
        let preferred = |term: Value| json!({"preferredDuringSchedulingIgnoredDuringExecution": [term]});
        let term = json!({"labelSelector": {"matchLabels": {"app": "db"}}});
        let apart = preferred(json!({"weight": 100, "podAffinityTerm": term}));
        let there = preferred(json!({"weight": 1, "preference": {"matchFields": [{"values": ["empty"]}]}}));
        let empty = json!({"metadata": {"name": "empty"},
            "spec": {"taints": [{"key": "waits", "effect": "PreferNoSchedule"}]}});
        let occupied = json!({"metadata": {"name": "occupied"}});
        // The lead of the empty, tainted node over the one with a sibling.
        let rows = [
            (pod("Cluster", json!({})), -299),
            (pod("ReplicaSet", json!({})), -231),
            (pod("Cluster", json!({"podAntiAffinity": apart})), -99),
            (pod("StatefulSet", json!({"podAntiAffinity": apart})), -31),
            (pod("Cluster", json!({"podAntiAffinity": apart, "nodeAffinity": there})), 101),
        ];
        for (pod, lead) in rows {
            let nodes = [Candidate { node: &empty, pods: Vec::new() }, Candidate { node: &occupied, pods: vec![&pod] }];
            let scores = for_candidates(&pod, &nodes);
            assert_eq!(scores[0] - scores[1], lead, "{pod}");
        }
    }
}
