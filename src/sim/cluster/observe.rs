//! Pure functions that map a change of one object to the events it triggers.

use std::time::Duration;

use maint_core::api::names::HOOKS;
use serde_json::Value;

use super::fixture::METRICS_SERVER;
use super::jobs::BACKUP;
use super::{ClusterEvent, FINALIZER_ANNOTATION, START_ANNOTATION, STOP_ANNOTATION, SWITCHOVER_ANNOTATION, Settings};
use crate::apiserver::object::At as _;
use crate::apiserver::{ObjectKey, object};

/// The events that a change triggers, with their delays. `after` is `None` for a deletion.
pub fn triggered_events(
    key: &ObjectKey,
    before: Option<&Value>,
    after: Option<&Value>,
    settings: &Settings,
) -> Vec<(Duration, ClusterEvent)> {
    match (key.resource.group.as_str(), key.resource.resource.as_str()) {
        ("", "nodes") => node(key, before, after, settings),
        ("", "pods") => pod(key, before, after, settings),
        ("apps", "deployments" | "replicasets" | "statefulsets" | "daemonsets") => {
            let mut found = vec![(settings.reaction, ClusterEvent::Workload(key.clone()))];
            found.extend(owner(key, after.or(before)).map(|owner| (settings.reaction, ClusterEvent::Workload(owner))));
            // An idle operator reconciles again, as it would after any node change.
            found.extend(
                after.and_then(|set| Some((seconds(set, SWITCHOVER_ANNOTATION)?, ClusterEvent::Operator(key.clone())))),
            );
            found.extend(after.is_none().then_some((settings.reaction, ClusterEvent::Garbage)));
            // Without a metrics server an autoscaler stays as a scenario sets it.
            found.extend((key.name == METRICS_SERVER).then_some((settings.reaction, ClusterEvent::Autoscalers)));
            found
        }
        ("batch", "jobs") if key.namespace == HOOKS || key.name == BACKUP || is_chart_job(key) => {
            vec![(settings.reaction, ClusterEvent::Job(key.clone()))]
        }
        ("postgresql.cnpg.io", "clusters") => vec![(settings.reaction, ClusterEvent::Database(key.clone()))],
        ("policy", "poddisruptionbudgets") => vec![(settings.budget_lag, ClusterEvent::Budgets)],
        ("admissionregistration.k8s.io", "validatingadmissionpolicybindings") => {
            let mut found = vec![(settings.reaction, ClusterEvent::Schedule)];
            found.extend(after.is_none().then_some((settings.reaction, ClusterEvent::Garbage)));
            found
        }
        ("", "services") => vec![(settings.slice_lag, ClusterEvent::Slices)],
        _ => Vec::new(),
    }
}

fn is_chart_job(key: &ObjectKey) -> bool {
    key.namespace == "kube-system" && key.name.starts_with("helm-install-")
}

fn node(
    key: &ObjectKey,
    before: Option<&Value>,
    after: Option<&Value>,
    settings: &Settings,
) -> Vec<(Duration, ClusterEvent)> {
    let mut found = vec![(settings.reaction, ClusterEvent::Schedule)];
    let Some(after) = after else { return vec![(settings.reaction, ClusterEvent::Garbage)] };
    if before.is_none() {
        found.push((Duration::ZERO, ClusterEvent::Kubelet(key.name.clone())));
    }
    let cordon = |node: &Value| node.at("/spec/unschedulable").cloned();
    if before.and_then(cordon) != cordon(after) {
        found.push((settings.reaction, ClusterEvent::Taints(key.name.clone())));
    }
    if before.is_some_and(|before| !object::is_true(before, "Ready")) && object::is_true(after, "Ready") {
        found.push((settings.untaint_lag, ClusterEvent::Taints(key.name.clone())));
    }
    found
}

fn pod(
    key: &ObjectKey,
    before: Option<&Value>,
    after: Option<&Value>,
    settings: &Settings,
) -> Vec<(Duration, ClusterEvent)> {
    let mut found = vec![(settings.budget_lag, ClusterEvent::Budgets), (settings.slice_lag, ClusterEvent::Slices)];
    found.extend(owner(key, after.or(before)).map(|owner| (settings.reaction, ClusterEvent::Workload(owner))));
    let Some(pod) = after else {
        // A pending pod may be waiting for this one to leave its node.
        let has = |field: &str| before.is_some_and(|pod| pod.at(field).is_some());
        if has("/spec/affinity") || has("/spec/containers/0/ports/0/hostPort") {
            found.push((settings.reaction, ClusterEvent::Schedule));
        }
        return found;
    };
    let has_changed = |field: &str| before.is_some_and(|before| before.at(field) != pod.at(field));
    if pod.at("/metadata/ownerReferences").is_none()
        && (has_changed("/metadata/labels") || has_changed("/metadata/ownerReferences"))
    {
        found.push((settings.reaction, ClusterEvent::Orphan(key.clone())));
    }
    let uid = object::uid(pod).to_owned();
    if object::text(pod, "/spec/nodeName").is_empty() {
        found.push((settings.reaction, ClusterEvent::Schedule));
    } else if object::is_deleting(pod) {
        let grace = pod.at("/metadata/deletionGracePeriodSeconds").and_then(Value::as_u64).unwrap_or(0);
        let stop = seconds(pod, STOP_ANNOTATION).unwrap_or(settings.stop).min(Duration::from_secs(grace));
        if let Some(free) = seconds(pod, FINALIZER_ANNOTATION).filter(|_| object::has_finalizers(pod)) {
            found.push((free, ClusterEvent::Free(key.clone(), uid.clone())));
        }
        found.push((stop, ClusterEvent::Stop(key.clone(), uid)));
    } else if object::text(pod, "/status/phase") == "Pending" {
        found.push((seconds(pod, START_ANNOTATION).unwrap_or(settings.start), ClusterEvent::Start(key.clone(), uid)));
    }
    found
}

fn seconds(pod: &Value, annotation: &str) -> Option<Duration> {
    let seconds = object::annotation(pod, annotation)?.parse::<f64>().ok()?;
    Duration::try_from_secs_f64(seconds).ok()
}

/// The workload that controls an object.
pub fn owner(key: &ObjectKey, object: Option<&Value>) -> Option<ObjectKey> {
    let owners = object?.at("/metadata/ownerReferences")?.as_array()?;
    let owner = owners.iter().find(|owner| owner.get("controller").and_then(Value::as_bool) == Some(true))?;
    let resource = match object::text(owner, "/kind") {
        "Deployment" => "deployments",
        "ReplicaSet" => "replicasets",
        "StatefulSet" => "statefulsets",
        "DaemonSet" => "daemonsets",
        _ => return None,
    };
    Some(ObjectKey::new("apps", resource, &key.namespace, object::text(owner, "/name")))
}
