//! The invariants on pods that have left their data.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::Value;

use super::results::LIST_AGE;
use super::staying::{host_data, is_movable};
use super::unattended::{started, stayed_open};
use super::views::{self, all, changes, in_flight, node_of, phase};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::object;
use crate::cluster::controller_uid;

/// `moved-data-is-named`: if a run evicts a pod with a host path on the data disk, and its controller has Ready pods only
/// on other nodes when the run succeeds, the result names that path. A drain rule can accept the move.
pub fn moved_data_is_named(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    // By node, for its run in flight.
    let mut evicted: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    history.replay(|objects, step| {
        if rules.is_by_maint(step) && views::is_eviction(step) {
            let pods = changes(step, "", "pods").filter_map(|change| change.before.as_deref());
            for pod in pods.filter(|pod| views::data_path(pod).is_some() && !is_movable(pod)) {
                evicted.entry(node_of(pod).to_owned()).or_default().push(pod.clone());
            }
        }

        let active =
            changes(step, "maint.dev", "maintenances").filter(|change| change.before.as_deref().is_some_and(in_flight));
        for run in active.filter_map(|change| change.after.as_deref()).filter(|run| !in_flight(run)) {
            let pods = evicted.remove(node_of(run)).unwrap_or_default();
            let moved = pods.iter().filter(|pod| phase(run) == "Succeeded" && has_moved(objects, pod));
            let problems = run["status"]["unrecovered"].to_string();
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

/// `left-data-stops-window`: if an unattended run ends while a pod of its node runs elsewhere without its host data, one of
/// its headlines names the application, and no unattended run starts until the window has closed.
pub fn left_data_stops_window(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    // By the UID of a run, the pods that had data on its node when the drain began.
    let mut at_home: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    let mut last_loss: Option<(String, Timestamp)> = None;

    history.replay(|objects, step| {
        let mut report = |what| found.push(Violation { invariant: "left-data-stops-window", step: step.number, what });
        for run in started(step).filter(|run| !views::overrides_gate(run, "window")) {
            if let Some((name, _)) = last_loss.as_ref().filter(|(_, at)| stayed_open(rules, *at, step.at)) {
                report(format!("a run on {} started in the window in which {name} left its data", node_of(run)));
            }
        }

        let runs = changes(step, "maint.dev", "maintenances").filter_map(|change| change.after.as_deref());
        for run in runs.filter(|run| !views::is_manual(run)) {
            if phase(run) == "Draining" {
                at_home.entry(object::uid(run).to_owned()).or_insert_with(|| pods_with_data(objects, node_of(run)));
            }
            if in_flight(run) {
                continue;
            }

            let pods = at_home.remove(object::uid(run)).unwrap_or_default();
            for pod in pods.iter().filter(|pod| had_moved_by(objects, pod, step.sent - LIST_AGE)) {
                let name = views::label(pod, "app").unwrap_or_default();
                if !views::outbox(run).iter().any(|entry| object::text(entry, "/content/headline").contains(name)) {
                    report(format!("no headline of {} says that {name} has left its data", object::name(run)));
                }
                last_loss = Some((name.to_owned(), step.at));
            }
        }
    });
    found
}

fn pods_with_data(objects: &Objects, node: &str) -> Vec<Value> {
    let here = all(objects, "", "pods").map(|(_, pod)| pod).filter(|pod| node_of(pod) == node);
    here.filter(|pod| host_data(objects, pod).is_some() && !is_movable(pod)).cloned().collect()
}

/// Whether the pod has moved, and its replacement had started by this time.
fn had_moved_by(objects: &Objects, old: &Value, time: Timestamp) -> bool {
    let mut siblings = all(objects, "", "pods").filter(|(_, pod)| controller_uid(pod) == controller_uid(old));
    has_moved(objects, old) && siblings.all(|(_, pod)| object::time(pod, "/status/startTime") < Some(time))
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::{Value, json};

    use super::super::testing::{BORDER, HistoryBuilder, Row};

    fn pod(name: &str, node: &str) -> Value {
        let owner = json!({"kind": "ReplicaSet", "name": "photos", "uid": "photos", "controller": true});
        json!({"apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": name, "namespace": "default", "labels": {"app": "photos"}, "ownerReferences": [owner]},
            "spec": {"nodeName": node, "volumes": [{"hostPath": {"path": "/data/photos"}}]},
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}})
    }

    /// A run on n1 evicts a pod whose replacement starts on `node`, and ends with this problem.
    fn replace(history: &mut HistoryBuilder, node: &str, problem: &str) {
        history.seed("world", vec![pod("old", "n1")]);
        history.start("n1");
        history.evict("old", None);

        history.seed("world", vec![pod("new", node)]);
        history.record("n1", |status| {
            (status["phase"], status["unrecovered"]) = (json!("Succeeded"), json!([{"message": problem}]));
        });
    }

    pub(crate) const MOVED_DATA_IS_NAMED: &[Row] = &[
        ("the pod has returned", false, |history| replace(history, "n1", "")),
        ("it has moved, and the result says so", false, |history| replace(history, "n2", "away from /data/photos")),
        ("the result is silent", true, |history| replace(history, "n2", "")),
    ];

    /// Kubernetes replaces a pod of n1 on `node` during a run, which ends with this headline. A run on n2 starts `after`
    /// so many seconds.
    fn stay_away(history: &mut HistoryBuilder, node: &str, headline: &str, after: i64) {
        history.seed("world", vec![pod("old", "n1")]);
        history.start("n1");
        history.record("n1", |status| status["phase"] = json!("Draining"));

        history.remove("world", &crate::apiserver::ObjectKey::pod("default", "old"));
        history.seed("world", vec![pod("new", node)]);
        history.record("n1", |status| {
            (status["phase"], status["outbox"]) = (json!("Succeeded"), json!([{"content": {"headline": headline}}]));
        });

        history.wait(after);
        history.start("n2");
    }

    pub(crate) const LEFT_DATA_STOPS_WINDOW: &[Row] = &[
        ("the pod has returned", false, |history| stay_away(history, "n1", "n1 is back", 60)),
        ("the next run is in another window", false, |history| stay_away(history, "n2", "photos has left", BORDER)),
        ("it is in the same window", true, |history| stay_away(history, "n2", "photos has left", 60)),
        ("the headline is silent", true, |history| stay_away(history, "n2", "n1 is back", BORDER)),
    ];
}
