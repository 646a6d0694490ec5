//! Classifies the target's pods as a drain would. Shared by the gates that check those pods.

use super::listing::{read_built_in, report_missing_field};
use crate::api::{Evidence, Moment, Reason, SourceId};
use crate::config::Settings;
use crate::drain::{DrainInput, DrainView, cordon_cutoff};
use crate::facts::Pod;
use crate::gates::{Draft, GateInput};

/// Classifies the target's pods, except maint's own action pods. Returns `None` and adds an unknown to the draft if
/// they are unreadable.
pub(crate) fn classify_pods<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>) -> Option<DrainView<'a>> {
    for pod in read_built_in(draft, SourceId::TargetPods, &input.facts.target_pods)?.items {
        if pod.metadata.namespace.is_empty() {
            report_missing_field(draft, "Pod", &pod.metadata, "metadata.namespace", "a namespace");
        } else if pod.node_name.is_none() && pod.phase == "Running" {
            report_missing_field(draft, "Pod", &pod.metadata, "spec.nodeName", "a node name");
        }
    }
    // Without a run, as in `maint check --moment handover`, the drain is taken to have begun with the cordon.
    let by_cordon = || cordon_cutoff(input.facts, input.target).filter(|_| input.moment == Moment::Handover);
    let question = DrainInput {
        node: input.target,
        settings: input.settings,
        action: input.run.and_then(|run| run.action),
        cutoff: input.run.and_then(|run| run.drain_cutoff).or_else(by_cordon),
        now: input.now,
    };
    match DrainView::of(input.facts, &question, |pod| is_action_pod(input.settings, pod)) {
        Ok(view) => Some(view),
        Err(why) => {
            if !draft.is_blocking() {
                let evidence = Evidence::new(SourceId::TargetPods.as_str(), "read", "malformed", "a list");
                draft.unknown(Reason::ObservationMalformed, why, evidence);
            }
            None
        }
    }
}

/// Whether a pod is one of maint's action or sentinel pods, which a drain ignores.
pub(crate) fn is_action_pod(settings: &Settings, pod: &Pod) -> bool {
    [&settings.action.pod.namespace, &settings.kured.sentinel.namespace].contains(&&pod.metadata.namespace)
}

#[cfg(test)]
pub(crate) mod testing {
    use serde_json::{Value, json};

    /// A Ready pod of a Deployment on `worker2`.
    pub(crate) fn pod(name: &str) -> Value {
        json!({
            "metadata": {"name": name, "namespace": "shop", "uid": format!("uid-{name}"), "labels": {"app": "web"},
                "ownerReferences": [{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-1", "uid": "uid-web-1", "controller": true}]},
            "spec": {"nodeName": "worker2", "terminationGracePeriodSeconds": 30},
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
        })
    }

    /// A Ready pod on `worker2` that belongs to the DaemonSet named `owner`.
    pub(crate) fn daemon(name: &str, owner: &str) -> Value {
        let mut pod = pod(name);
        pod["metadata"]["ownerReferences"] = json!([
            {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": owner, "uid": format!("uid-{owner}"), "controller": true}
        ]);
        pod
    }

    /// A DaemonSet.
    pub(crate) fn daemon_set(name: &str) -> Value {
        json!({
            "metadata": {"name": name, "namespace": "shop", "uid": format!("uid-{name}")},
            "spec": {"template": {"spec": {"containers": [{"name": name, "image": "agent:1"}]}}},
            "status": {"desiredNumberScheduled": 3, "numberReady": 3},
        })
    }

    /// A budget for `app=web` that requires `desired` pods and has `healthy` pods.
    pub(crate) fn budget(name: &str, desired: i64, healthy: i64, expected: i64) -> Value {
        json!({
            "metadata": {"name": name, "namespace": "shop", "uid": format!("uid-{name}"), "generation": 1},
            "spec": {"minAvailable": desired, "selector": {"matchLabels": {"app": "web"}}},
            "status": {"observedGeneration": 1, "disruptionsAllowed": (healthy - desired).max(0), "currentHealthy": healthy,
                "desiredHealthy": desired, "expectedPods": expected},
        })
    }
}
