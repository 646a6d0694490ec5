//! The invariant that a cordon ends early only for an application that waits for its node, and does end for one.

use serde_json::Value;

use super::handover::is_only_node;
use super::views::{self, changes, node_of, phase};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::object;
use crate::cluster::NODE_SERVICE;

const NAME: &str = "pinned-apps-return";
/// The label that a pod selects to run on one node.
const HOST_NAME: &str = "kubernetes.io/hostname";
/// How long before an uncordon maint can have read the pods, with the simulator's delays.
const READ_SECONDS: i64 = 120;

/// `pinned-apps-return`: maint uncordons a node that it still verifies only if a pod could not be scheduled, and only
/// after the node's DNS cache. And it holds no run for a broken path or another DaemonSet alone while its cordon keeps
/// down an application that selects the node.
pub fn pinned_apps_return(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    let mut last_unschedulable = None;

    history.replay(|objects, step| {
        let mut report = |what: String| found.push(Violation { invariant: NAME, step: step.number, what });
        let changes_pods = changes(step, "", "pods").next().is_some();
        let has_unschedulable = || pods(objects).any(is_unschedulable);
        if changes_pods && has_unschedulable() {
            last_unschedulable = Some(step.at);
        }
        if !rules.is_by_maint(step) {
            return;
        }

        for change in changes(step, "", "nodes") {
            let Some((before, after)) = change.before.as_deref().zip(change.after.as_deref()) else { continue };
            let node = object::name(after);
            let is_verifying =
                views::maintenances(objects).any(|run| node_of(run) == node && phase(run) == "Verifying");
            let has_waited = last_unschedulable.is_some_and(|at| step.at.duration_since(at).as_secs() <= READ_SECONDS);
            let uncordons = before["spec"]["unschedulable"] == true && after["spec"]["unschedulable"] != true;
            if uncordons && is_verifying && !is_only_node(objects) && !has_waited && !has_unschedulable() {
                report(format!("{node} was uncordoned before its verification, although no pod waited for it"));
            }
            if uncordons && is_verifying && !is_only_node(objects) && lacks_dns_cache(objects, node) {
                report(format!("{node} was uncordoned before its DNS cache was back"));
            }
        }

        for change in changes(step, "maint.dev", "maintenances") {
            let Some((before, after)) = change.before.as_deref().zip(change.after.as_deref()) else { continue };
            if phase(before) == "Verifying"
                && is_held_for_what_pods_do_not_need(after)
                && !is_stopped(objects, after, step.at)
            {
                let node = node_of(after);
                let is_cordoned = views::node(objects, node).is_some_and(|node| views::owner(node).is_some());
                if let Some(pod) = pods(objects).find(|pod| is_cordoned && waits_for(objects, pod, node)) {
                    report(format!(
                        "{node} is held for what no pod needs, and its cordon keeps {} down",
                        object::name(pod)
                    ));
                }
            }
        }
    });
    found
}

fn pods(objects: &Objects) -> impl Iterator<Item = &Value> {
    views::all(objects, "", "pods").map(|(_, pod)| pod)
}

fn is_unschedulable(pod: &Value) -> bool {
    node_of(pod).is_empty() && object::condition(pod, "PodScheduled").is_some_and(|found| found["status"] == "False")
}

/// Whether the pod selects the node, and is the only one of its application.
fn waits_for(objects: &Objects, pod: &Value, node: &str) -> bool {
    let is_sibling = |other: &&Value| views::label(other, "app") == views::label(pod, "app");
    is_unschedulable(pod)
        && pod["spec"]["nodeSelector"][HOST_NAME] == node
        && pods(objects).filter(is_sibling).count() == 1
}

/// Whether the node's DNS cache worked before the run, and has not been Ready since the node's return.
fn lacks_dns_cache(objects: &Objects, node: &str) -> bool {
    let Some(run) = views::maintenance_of(objects, node) else { return false };
    let is_down = |pod: &Value| {
        let ready = object::condition(pod, "Ready").filter(|ready| ready["status"] == "False");
        let since = ready.and_then(|ready| object::time(ready, "/lastTransitionTime"));
        since.is_some() && since <= object::time(run, "/status/returnedAt")
    };
    run["status"]["node"]["daemonSets"].to_string().contains(NODE_SERVICE)
        && pods(objects).any(|pod| node_of(pod) == node && object::name(pod).starts_with(NODE_SERVICE) && is_down(pod))
}

/// Whether a finding is only about DaemonSets of the simulator that no pod needs.
fn is_of_other_daemons(finding: &Value) -> bool {
    let is_other = |evidence: &Value| {
        let name = object::text(evidence, "/object").rsplit('/').next().unwrap_or_default();
        ["kured", "exporter", "collector"].contains(&name)
    };
    finding["reason"] == "DaemonSetPodNotReady" && finding["evidence"].as_array().into_iter().flatten().all(is_other)
}

/// Whether the run was held in a drain of its own, and has no other cause than those or a path. A failed canary is such a
/// cause.
fn is_held_for_what_pods_do_not_need(run: &Value) -> bool {
    let status = &run["status"];
    let findings = status["findings"].as_array().into_iter().flatten();
    let mut blocking = findings.filter(|finding| matches!(object::text(finding, "/status"), "block" | "unknown"));

    phase(run) == "Held"
        && matches!(object::text(run, "/status/outcome"), "KubeletUnreachable" | "DaemonSetPodNotReady")
        && status["node"]["wasUnschedulable"] != true
        && matches!(object::text(run, "/status/canary/reason"), "" | "Passed")
        && blocking.all(|finding| finding["gate"] == "kubelet-reachability" || is_of_other_daemons(finding))
}

fn is_stopped(objects: &Objects, run: &Value, at: jiff::Timestamp) -> bool {
    let is_on_hold = views::node(objects, node_of(run)).is_some_and(|node| views::hold(node, at).is_some());
    is_on_hold || views::halt(objects, at).is_some()
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::super::testing::{HistoryBuilder, Row};
    use super::{HOST_NAME, NODE_SERVICE};

    /// A run that verifies n1. With `waits`, the only pod of an application selects that node and has none.
    fn verify(history: &mut HistoryBuilder, waits: bool) {
        history.start("n1");
        history.record("n1", |status| status["phase"] = json!("Verifying"));
        if waits {
            history.change_pod("world", "web-n1", |pod| {
                pod["metadata"]["labels"] = json!({"app": "notes"});
                pod["spec"] = json!({"nodeSelector": {HOST_NAME: "n1"}});
                pod["status"] = json!({"conditions": [{"type": "PodScheduled", "status": "False"}]});
            });
        }
    }

    fn hold(history: &mut HistoryBuilder) {
        history.record("n1", |status| {
            (status["phase"], status["outcome"]) = (json!("Held"), json!("KubeletUnreachable"));
        });
    }

    fn hold_for(history: &mut HistoryBuilder, daemon_set: &str) {
        verify(history, true);
        let evidence = json!([{"object": format!("DaemonSet kube-system/{daemon_set}")}]);
        history.record("n1", |status| {
            (status["phase"], status["outcome"]) = (json!("Held"), json!("DaemonSetPodNotReady"));
            status["findings"] = json!([{"status": "block", "reason": "DaemonSetPodNotReady", "evidence": evidence}]);
        });
    }

    pub(crate) const PINNED_APPS_RETURN: &[Row] = &[
        ("a hold for kured's pod that keeps the pod down", true, |history| hold_for(history, "kured")),
        ("the same for the DNS cache", false, |history| hold_for(history, NODE_SERVICE)),
        ("an early uncordon before the DNS cache", true, |history| {
            verify(history, true);
            let now = history.now();
            history.record("n1", |status| {
                (status["returnedAt"], status["node"]) = (json!(now), json!({"daemonSets": [NODE_SERVICE]}));
            });
            let pod = json!({"apiVersion": "v1", "kind": "Pod", "spec": {"nodeName": "n1"},
                "metadata": {"name": NODE_SERVICE, "namespace": "default"},
                "status": {"conditions": [{"type": "Ready", "status": "False", "lastTransitionTime": now}]}});
            history.seed("world", vec![pod]);
            history.uncordon("n1");
        }),
        ("an early uncordon for nothing", true, |history| {
            verify(history, false);
            history.uncordon("n1");
        }),
        ("an early uncordon for a pod, and a hold", false, |history| {
            verify(history, true);
            history.uncordon("n1");
            hold(history);
        }),
        ("a hold that keeps the pod down", true, |history| {
            verify(history, true);
            hold(history);
        }),
        ("the same under a halt", false, |history| {
            verify(history, true);
            history.halt();
            hold(history);
        }),
        ("a hold without such a pod", false, |history| {
            verify(history, false);
            hold(history);
        }),
    ];
}
