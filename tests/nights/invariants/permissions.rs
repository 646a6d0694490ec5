//! Invariants on the permissions that a run needs beside its gates, judged from the requests and the settings.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::views::{self, BLOCKING_LABEL, changes, is_eviction, is_manual, node_of, overrides_gate, phase};
use super::{History, Rules, Violation};
use crate::apiserver::{ObjectKey, object};

/// How long the leader may take from its decision to its write.
const WRITE_DELAY: SignedDuration = SignedDuration::from_secs(10);
/// How long a request may start whatever its `--wait`.
const MIN_WAIT_SECONDS: i64 = 15;

/// The part of `stop-is-final` for stops that no command announces: a manual request does not start after its
/// `--wait`, and a node whose unattended run was deleted and cancelled is not tried again in that window.
pub(super) fn lapsed(rules: &Rules, history: &History) -> Vec<(u64, String)> {
    let mut found = Vec::new();
    let mut started_at: BTreeMap<String, Timestamp> = BTreeMap::new();
    // The node and the start of each cancelled run whose Maintenance is gone.
    let mut deleted: Vec<(String, Timestamp)> = Vec::new();
    history.replay(|objects, step| {
        for run in views::started(step) {
            let node = node_of(run);
            let mut report = |why: &str| found.push((step.number, format!("a run on {node} started {why}")));
            if is_manual(run) {
                let wait = run["spec"]["startTimeoutSeconds"].as_i64().filter(|_| run["spec"]["roll"].is_null());
                let end = object::time(run, "/metadata/creationTimestamp").zip(wait);
                let end = end.map(|(created, wait)| created + SignedDuration::from_secs(wait.max(MIN_WAIT_SECONDS)));
                if end.is_some_and(|end| step.sent > end + WRITE_DELAY) {
                    report("after its start timeout");
                }
                continue;
            }

            started_at.insert(object::uid(run).to_owned(), step.at);
            let open_at = |at: Timestamp| {
                let open =
                    rules.occurrences_of(objects, node).filter(move |open| (open.starts..open.ends).contains(&at));
                open.map(|open| &open.id).collect::<Vec<_>>()
            };
            let was_tried = deleted.iter().any(|(tried, at)| tried == node && open_at(*at) == open_at(step.at));
            if was_tried && !overrides_gate(run, "window") {
                report("in the window in which its deleted run was cancelled");
            }
        }

        let removed = changes(step, "maint.dev", "maintenances").filter(|change| change.after.is_none());
        for run in removed.filter_map(|change| change.before.as_deref()).filter(|run| phase(run) == "Cancelled") {
            deleted.extend(started_at.get(object::uid(run)).map(|at| (node_of(run).to_owned(), *at)));
        }
    });
    found
}

/// `blocking-pod-stays`: no unattended run evicts a pod that matches kured's `--blocking-pod-selector`.
pub fn blocking_pod_stays(rules: &Rules, history: &History) -> Vec<Violation> {
    let (mut found, mut blocks_since) = (Vec::new(), BTreeMap::<ObjectKey, Timestamp>::new());
    history.replay(|objects, step| {
        if rules.is_by_maint(step) && is_eviction(step) {
            let key = ObjectKey::pod(&step.namespace, &step.name);
            let run = objects.get(&key).and_then(|pod| views::maintenance_of(objects, node_of(pod)));
            let was_seen = blocks_since.get(&key).is_some_and(|since| step.sent > *since + WRITE_DELAY);
            if was_seen && run.is_some_and(|run| !is_manual(run)) {
                let what = format!("pod {} was evicted although it blocks kured", step.name);
                found.push(Violation { invariant: "blocking-pod-stays", step: step.number, what });
            }
        }

        for change in changes(step, "", "pods") {
            if change.after.as_deref().is_some_and(|pod| views::label(pod, BLOCKING_LABEL).is_some()) {
                blocks_since.entry(change.key.clone()).or_insert(step.at);
            } else {
                blocks_since.remove(&change.key);
            }
        }
    });
    found
}

/// `start-is-true`: a run starts with the strategy, the reboot and the window that its request and the settings demand.
/// Other invariants read those from its status, which must not excuse it.
pub fn start_is_true(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    for step in history.steps.iter().filter(|step| rules.is_by_maint(step)) {
        for run in views::started(step) {
            let (scope, status) = (object::text(run, "/spec/scope"), &run["status"]);
            let is_listed = |scopes: &[String]| scopes.iter().any(|listed| listed == scope);
            let drains = run["spec"]["strategy"] == "drain" || !is_listed(&rules.scopes_without_drain);
            let claims: [(&str, bool, bool); 3] = [
                ("strategy", status["strategy"] == "drain", drains),
                ("reboots", status["reboots"] == true, !is_listed(&rules.scopes_without_reboot)),
                ("window", has_window(rules, run), !is_manual(run) && !overrides_gate(run, "window")),
            ];
            for (field, ..) in claims.iter().filter(|(_, claimed, is_true)| *is_true && !claimed) {
                let what = format!("the run on {} started with a wrong status.{field}", node_of(run));
                found.push(Violation { invariant: "start-is-true", step: step.number, what });
            }
        }
    }
    found
}

fn has_window(rules: &Rules, run: &Value) -> bool {
    rules.occurrences.iter().any(|occurrence| run["status"]["window"]["opening"] == *occurrence.id)
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::super::testing::{HistoryBuilder, Row};
    use super::*;

    fn evict_after_label(history: &mut HistoryBuilder, pod: &str, trigger: &str) {
        history.spec("n1", |spec| spec["trigger"] = json!(trigger));
        history.start("n1");
        history.change_pod("person", pod, |pod| pod["metadata"]["labels"] = json!({BLOCKING_LABEL: "true"}));
        history.wait(30);
        history.evict("web-n1", Some("uid-web-n1"));
    }

    pub(crate) const BLOCKING_POD_STAYS: &[Row] = &[
        ("the pod is evicted", true, |history| evict_after_label(history, "web-n1", "unattended")),
        ("by a manual run", false, |history| evict_after_label(history, "web-n1", "manual")),
        ("another pod blocks", false, |history| evict_after_label(history, "web-n2", "unattended")),
    ];

    pub(crate) const START_IS_TRUE: &[Row] = &[
        ("as requested", false, |history| history.start("n1")),
        ("without its drain", true, |history| {
            history.record("n1", |status| *status = json!({"phase": "Cordoning", "strategy": "cordon-only"}));
        }),
    ];
}
