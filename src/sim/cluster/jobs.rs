//! A fake Job controller for the Jobs of hooks, charts and backups, and the commands of their pods.
//!
//! A Job has one pod and no retry. The command `true` succeeds, `false` fails, `sleep` succeeds after its seconds, and any other
//! one never ends.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::deployments::pod_key;
use super::{ClusterEvent, Write};
use crate::apiserver::{ObjectKey, Store, object};

/// The name and the label `app` of a backup. Its Job is young, and does not fail.
pub const BACKUP: &str = "backup";
/// How often an unfinished Job is reconciled.
const PERIOD: Duration = Duration::from_secs(1);

/// Whether a pod has succeeded or failed.
pub fn has_ended(pod: &Value) -> bool {
    matches!(object::text(pod, "/status/phase"), "Succeeded" | "Failed")
}

/// Advances a Job, or collects the pod of a deleted one.
pub fn reconcile(store: &Store, key: &ObjectKey, now: Timestamp) -> Vec<Write> {
    let pod = pod_of(store, key);
    let Some(job) = store.object(key) else { return pod.map(pod_key).map(Write::Delete).into_iter().collect() };
    if object::is_true(job, "Complete") || object::is_true(job, "Failed") {
        let expires = job["spec"]["ttlSecondsAfterFinished"] == 0;
        return if expires { vec![Write::Delete(key.clone())] } else { Vec::new() };
    }
    let finish = |condition: &str, reason: &str| {
        let mut new = Value::clone(job);
        object::set_condition(&mut new, condition, "True", reason, "", now);
        Write::Put(key.clone(), new)
    };
    let limit = job["spec"]["activeDeadlineSeconds"].as_i64().map(SignedDuration::from_secs);
    let age = object::time(job, "/metadata/creationTimestamp").map(|created| now.duration_since(created));
    let is_late = limit.is_some() && age >= limit;
    let write = match pod {
        Some(pod) if object::text(pod, "/status/phase") == "Succeeded" => {
            Some(finish("Complete", "CompletionsReached"))
        }
        Some(pod) if has_ended(pod) => Some(finish("Failed", "BackoffLimitExceeded")),
        // The condition follows the end of the pod.
        Some(pod) if is_late => Some(Write::Delete(pod_key(pod))),
        None if is_late => Some(finish("Failed", "DeadlineExceeded")),
        Some(pod) => run_command(pod, now).map(|ended| Write::Put(pod_key(pod), ended)),
        None => Some(Write::Create(new_pod(store, job))),
    };
    write.into_iter().chain([Write::Later(PERIOD, ClusterEvent::Job(key.clone()))]).collect()
}

/// The pod of a Job, which outlasts a deleted one.
fn pod_of<'a>(store: &'a Store, job: &ObjectKey) -> Option<&'a Value> {
    let is_of_job = |pod: &&Value| {
        object::namespace(pod) == job.namespace
            && object::text(pod, "/metadata/ownerReferences/0/kind") == "Job"
            && object::text(pod, "/metadata/ownerReferences/0/name") == job.name
    };
    store.all("", "pods").map(AsRef::<Value>::as_ref).find(is_of_job)
}

fn new_pod(store: &Store, job: &Value) -> Value {
    // As in Kubernetes, a replacement has another name.
    let name = format!("{}-{:05x}", object::name(job), store.revision());
    let template = &job["spec"]["template"];
    let owner = json!({"apiVersion": "batch/v1", "kind": "Job", "name": object::name(job), "uid": object::uid(job),
        "controller": true});
    json!({"apiVersion": "v1", "kind": "Pod", "spec": template["spec"], "metadata": {"name": name,
        "namespace": object::namespace(job), "labels": template["metadata"]["labels"], "ownerReferences": [owner]}})
}

/// The pod after its command, if that ends now.
fn run_command(pod: &Value, now: Timestamp) -> Option<Value> {
    let seconds = object::text(pod, "/spec/containers/0/command/1").parse().ok().map(SignedDuration::from_secs);
    let has_slept =
        object::time(pod, "/status/startTime").zip(seconds).is_some_and(|(at, seconds)| now >= at + seconds);
    let (phase, code) = match (object::text(pod, "/status/phase"), object::text(pod, "/spec/containers/0/command/0")) {
        ("Running", "true") => ("Succeeded", 0),
        ("Running", "sleep") if has_slept => ("Succeeded", 0),
        ("Running", "false") => ("Failed", 1),
        _ => return None,
    };
    let mut new = pod.clone();
    let container = json!({"name": "hook", "restartCount": 0, "state": {"terminated": {"exitCode": code}}});
    new["status"] = json!({"phase": phase, "containerStatuses": [container]});
    Some(new)
}
