//! The invariants that a pod that stays outlasts a slow reboot, and gets its tolerations back.

use std::collections::BTreeMap;

use serde_json::Value;

use super::views::{self, changes, node_of};
use super::{History, Rules, Violation};
use crate::apiserver::{Change, object};

pub(super) fn all_of(pod: &Value) -> impl Iterator<Item = &Value> {
    pod["spec"]["tolerations"].as_array().into_iter().flatten()
}

fn limits(pod: &Value) -> Vec<i64> {
    all_of(pod).filter_map(|one| one["tolerationSeconds"].as_i64()).collect()
}

/// Whether the change is one of `tolerationSeconds` alone.
pub(super) fn changes_only_limits(change: &Change) -> bool {
    let without_limits = |pod: &Value| {
        let mut pod = pod.clone();
        for toleration in pod["spec"]["tolerations"].as_array_mut().into_iter().flatten() {
            toleration["tolerationSeconds"] = Value::Null;
        }
        (pod["metadata"]["resourceVersion"], pod["metadata"]["generation"]) = (Value::Null, Value::Null);
        pod
    };
    let Some((before, after)) = change.before.as_deref().zip(change.after.as_deref()) else { return false };
    limits(before) != limits(after) && without_limits(before) == without_limits(after)
}

fn warns_of(run: &Value, pod: &Value) -> bool {
    let mut warnings = run["status"]["warnings"].as_array().into_iter().flatten().filter_map(Value::as_str);
    warnings.any(|warning| warning.contains("toleration") && warning.contains(object::name(pod)))
}

/// `stay-outlasts-absence`: with surge on, the pods that stay for a reboot tolerate their node's absence for the return timeout
/// when the action is offered, or the run warns of them.
pub fn stay_outlasts_absence(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    history.replay(|objects, step| {
        let offers =
            changes(step, "maint.dev", "maintenances").filter(|change| rules.has_surge && views::offers(change));
        for run in offers.filter_map(|change| change.after.as_deref()) {
            // The node does not go down in such a scope, so maint keeps no pod for it, and changes none.
            if !rules.reboots(run) {
                continue;
            }
            let pods = views::all(objects, "", "pods").map(|(_, pod)| pod);
            for pod in pods.filter(|pod| node_of(pod) == node_of(run) && !object::is_deleting(pod)) {
                let is_short = limits(pod).iter().any(|seconds| *seconds < rules.return_timeout.as_secs());
                if is_short && super::staying::may_stay(objects, run, pod) && !warns_of(run, pod) {
                    let what = format!("pod {} may be deleted while the run waits for its node", object::name(pod));
                    found.push(Violation { invariant: "stay-outlasts-absence", step: step.number, what });
                }
            }
        }
    });
    found
}

/// `no-leftover-toleration`: at the end, each pod has the tolerations that it had before maint changed them, or a run warns of it.
pub fn no_leftover_toleration(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut original = BTreeMap::new();
    for step in history.steps.iter().filter(|step| rules.is_by_maint(step)) {
        let changed = changes(step, "", "pods").filter(|change| changes_only_limits(change));
        for pod in changed.filter_map(|change| change.before.as_deref()) {
            original.entry(object::uid(pod)).or_insert_with(|| limits(pod));
        }
    }
    if original.is_empty() {
        return Vec::new();
    }

    let (objects, mut found) = (history.last(), Vec::new());
    for (_, pod) in views::all(&objects, "", "pods").filter(|(_, pod)| !object::is_deleting(pod)) {
        let is_changed = original.get(object::uid(pod)).is_some_and(|before| *before != limits(pod));
        if is_changed && !views::maintenances(&objects).any(|run| warns_of(run, pod)) {
            let what = format!("pod {} still has raised tolerations", object::name(pod));
            found.push(history.at_end("no-leftover-toleration", what));
        }
    }
    found
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::super::testing::{HistoryBuilder, Row};

    fn tolerate(history: &mut HistoryBuilder, client: &str, seconds: i64) {
        history.change_pod(client, "web-n1", |pod| {
            pod["spec"]["tolerations"] =
                json!([{"key": "node.kubernetes.io/unreachable", "tolerationSeconds": seconds}]);
            pod["spec"]["volumes"] = json!([{"name": "data", "hostPath": {"path": "/data/web"}}]);
        });
    }

    fn offer_with(history: &mut HistoryBuilder, seconds: i64) {
        tolerate(history, "world", seconds);
        history.start("n1");
        history.grant("n1");
    }

    fn change_to(history: &mut HistoryBuilder, values: &[i64]) {
        tolerate(history, "world", 300);
        let client = history.client.clone();
        for seconds in values {
            tolerate(history, &client, *seconds);
        }
    }

    pub(crate) const STAY_OUTLASTS_ABSENCE: &[Row] = &[
        ("five minutes", true, |history| offer_with(history, 300)),
        ("the return timeout", false, |history| offer_with(history, 1_200)),
        ("five minutes in a scope without a reboot", false, |history| {
            history.spec("n1", |spec| spec["scope"] = json!("service-restart"));
            offer_with(history, 300);
        }),
    ];

    pub(crate) const NO_LEFTOVER_TOLERATION: &[Row] = &[
        ("raised", true, |history| change_to(history, &[1_200])),
        ("restored", false, |history| change_to(history, &[1_200, 300])),
    ];
}
