//! Reads the Job of an attempt and its pods. Messages never quote a pod's output, which may contain a secret.
//!
//! - The pod never runs on the node under maintenance, so the cluster needs another schedulable node. It tolerates the
//!   taints of dedicated servers: `node-role.kubernetes.io/control-plane`, `node-role.kubernetes.io/etcd` and
//!   `CriticalAddonsOnly`.
//! - A new leader does not repeat a Job.
//! - A finished Job and its log stay for a day. maint does not copy the log, which may contain secrets.
//! - maint deletes a Job that has timed out, and waits at least a minute and until its pod has ended. If the pod is
//!   still there after five minutes, the run is held.

use crate::api::names::HOOKS;
use crate::code;
use crate::facts::{Item, Job, Listed, Pod, TriState};
use crate::run::state::Run;

/// The state of a Job.
#[derive(Clone, Copy)]
pub enum JobState<'a> {
    Unreadable,
    Missing,
    Unfinished(&'a Job),
    Complete,
    /// With the reason of its condition.
    Failed(&'a str),
}

/// The items of a current list, unless one that concerns this Job is malformed.
fn read<'a, T>(run: &Run<'a>, listed: &'a Listed<T>, name: &str) -> Option<Vec<&'a T>> {
    let mut found = Vec::new();
    for item in run.current(listed, Job::HOOKS.max_age_seconds)? {
        match item {
            Item::Valid(object) => found.push(object),
            Item::Malformed(malformed) if malformed.object.short().contains(name) => return None,
            Item::Malformed(_) => {}
        }
    }
    Some(found)
}

pub fn find<'a>(run: &Run<'a>, name: &str) -> JobState<'a> {
    let Some(jobs) = read(run, &run.input.facts.hook_jobs, name) else { return JobState::Unreadable };
    let Some(job) = jobs.into_iter().find(|job| job.metadata.name == name) else { return JobState::Missing };
    let mut holding = job.conditions.iter().filter(|condition| condition.status == TriState::True);
    if let Some(failed) = holding.clone().find(|condition| condition.kind == "Failed") {
        JobState::Failed(&failed.reason)
    } else if holding.any(|condition| condition.kind == "Complete") {
        JobState::Complete
    } else {
        JobState::Unfinished(job)
    }
}

fn pods<'a>(run: &Run<'a>, name: &str) -> Option<Vec<&'a Pod>> {
    let mut pods = read(run, &run.input.facts.hook_pods, name)?;
    pods.retain(|pod| pod.controller.as_ref().is_some_and(|owner| owner.name == name));
    Some(pods)
}

/// Whether it is certain that no container of the Job runs or will start.
pub fn has_no_live_pod(run: &Run<'_>, name: &str) -> bool {
    pods(run, name).is_some_and(|pods| pods.iter().all(|pod| pod.is_finished()))
}

pub fn describe_failure(run: &Run<'_>, name: &str, reason: &str) -> String {
    let pods = pods(run, name).unwrap_or_default();
    match pods.iter().find_map(|pod| pod.diagnosis.as_ref()?.exit.as_ref()) {
        Some(exit) => format!("exit code {}, see {}", exit.code, code!("kubectl -n {HOOKS} logs job/{name}")),
        None => format!("its Job ended with {reason}, see {}", code!("kubectl -n {HOOKS} describe job {name}")),
    }
}

pub fn describe_timeout(run: &Run<'_>, name: &str, job: JobState<'_>) -> String {
    let cause = match (job, pods(run, name).as_deref()) {
        (JobState::Missing, _) => format!("its Job could not be created, see {}", code!("maint doctor")),
        (JobState::Unreadable, _) | (_, None) => format!("cannot read the Jobs and pods in namespace {HOOKS}"),
        (_, Some([])) => format!("its Job has no pod, see {}", code!("kubectl -n {HOOKS} get events")),
        (_, Some([pod, ..])) => match pod.diagnosis.as_ref().and_then(|diagnosis| diagnosis.waiting.as_ref()) {
            Some(cause) => format!("its pod cannot start ({})", cause.reason),
            None if pod.node_name.is_none() => "no other node accepts its pod".to_owned(),
            None => format!("its pod is still {}", pod.phase),
        },
    };
    format!("timed out: {cause}")
}
