//! The invariant on pods that a drain moves away from their data.

use std::collections::BTreeMap;

use serde_json::Value;

use super::views::{self, all, changes, in_flight, node_of, phase};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::object;
use crate::cluster::controller_uid;

/// `moved-data-is-named`: if a run evicts a pod with a host path on the data disk, and its controller has Ready pods only
/// on other nodes when the run succeeds, the result names that path.
pub fn moved_data_is_named(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    // By node, for its run in flight.
    let mut evicted: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    history.replay(|objects, step| {
        if rules.is_by_maint(step) && views::is_eviction(step) {
            let pods = changes(step, "", "pods").filter_map(|change| change.before.as_deref());
            for pod in pods.filter(|pod| views::data_path(pod).is_some()) {
                evicted.entry(node_of(pod).to_owned()).or_default().push(pod.clone());
            }
        }

        let active =
            changes(step, "maint.dev", "maintenances").filter(|change| change.before.as_deref().is_some_and(in_flight));
        for run in active.filter_map(|change| change.after.as_deref()).filter(|run| !in_flight(run)) {
            let pods = evicted.remove(node_of(run)).unwrap_or_default();
            let moved = pods.iter().filter(|pod| phase(run) == "Succeeded" && has_moved(objects, pod));
            let problems = run["status"]["regressions"].to_string();
            for path in moved.filter_map(views::data_path).filter(|path| !problems.contains(path)) {
                let what = format!("{} does not say that a pod has left {path}", object::name(run));
                found.push(Violation { invariant: "moved-data-is-named", step: step.number, what });
            }
        }
    });
    found
}

fn has_moved(objects: &Objects, evicted: &Value) -> bool {
    let is_sibling = |pod: &&Value| controller_uid(pod) == controller_uid(evicted) && !object::is_deleting(pod);
    let siblings: Vec<&Value> = all(objects, "", "pods").map(|(_, pod)| pod).filter(is_sibling).collect();
    siblings.iter().any(|pod| object::is_true(pod, "Ready"))
        && siblings.iter().all(|pod| node_of(pod) != node_of(evicted))
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::super::testing::{HistoryBuilder, Row};

    /// A run on n1 evicts a pod whose replacement starts on `node`, and ends with this problem.
    fn replace(history: &mut HistoryBuilder, node: &str, problem: &str) {
        let pod = |name: &str, node: &str| {
            let owner = json!({"kind": "ReplicaSet", "name": "photos", "uid": "photos", "controller": true});
            json!({"apiVersion": "v1", "kind": "Pod",
                "metadata": {"name": name, "namespace": "default", "ownerReferences": [owner]},
                "spec": {"nodeName": node, "volumes": [{"hostPath": {"path": "/data/photos"}}]},
                "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}})
        };
        history.seed("world", vec![pod("old", "n1")]);
        history.start("n1");
        history.evict("old", None);

        history.seed("world", vec![pod("new", node)]);
        history.record("n1", |status| {
            (status["phase"], status["regressions"]) = (json!("Succeeded"), json!([{"message": problem}]));
        });
    }

    pub(crate) const MOVED_DATA_IS_NAMED: &[Row] = &[
        ("the pod has returned", false, |history| replace(history, "n1", "")),
        ("it has moved, and the result says so", false, |history| replace(history, "n2", "away from /data/photos")),
        ("the result is silent", true, |history| replace(history, "n2", "")),
    ];
}
