//! Selects the Jobs that may finish before a drain begins.
//!
//! An eviction discards the work of a Job, and fails one that has no retries. Backups run at night too.
//!
//! After the cordon and the pre-hooks, and before any eviction, a run waits for each pod of a Job that:
//!
//! - is running or runs an init container, or has been starting for less than two minutes;
//! - has not come to the node despite the cordon;
//! - has no drain label, and no rule with `then`. Use `then = "evict"` to turn the wait off.
//!
//! The wait ends ten minutes after the start of Cordoning, and counts toward no timeout. An unattended run ends it
//! earlier, so that `expected_duration_seconds` remain before the hard stop. That reserve is at least the drain's grace
//! periods plus the hand-over timeout, and at most the timeouts of both. Strategy `cordon-only` and `maint shutdown` do
//! not wait, and no run waits for the Job of a hook in this way.
//!
//! `maint plan` names these pods (`awaitedJobs` in JSON), and `maint status` the Jobs that a run waits for. The result
//! warns of each Job that the drain has interrupted, or that was still on the node at its reboot.

use jiff::Timestamp;

use crate::api::{after, names};
use crate::config::Then;
use crate::drain::model::view::{DrainView, PodEntry};
use crate::facts::{Pod, PodPhase, TriState};

/// The longest time that a run waits for Jobs.
pub const JOB_WAIT_SECONDS: i64 = 600;
/// How long a pod may need to start its containers. A CronJob can begin in the same minute as a window.
const STARTING_SECONDS: i64 = 120;

/// The pod's Job as `namespace/name`, if stopping the pod would interrupt one. A run ends its hooks itself.
pub fn unfinished_job(pod: &Pod) -> Option<String> {
    let owner = pod.controller.as_ref().filter(|owner| owner.kind == "Job")?;
    let namespace = &pod.metadata.namespace;
    (pod.is_live() && namespace != names::HOOKS).then(|| format!("{namespace}/{}", owner.name))
}

/// The Jobs, as `namespace/name`, for which a run waits that has begun to cordon the node at this time.
pub fn awaited_jobs(view: &DrainView<'_>, cordoned_at: Timestamp) -> Vec<String> {
    let awaited = view.to_evict().filter(|entry| may_finish(view, entry, cordoned_at));
    let mut jobs: Vec<String> = awaited.filter_map(|entry| unfinished_job(entry.pod)).collect();
    jobs.sort();
    jobs.dedup();
    jobs
}

/// Whether a run that starts now waits for the pod, and evicts it only if it has not finished by then.
pub fn is_awaited_job(view: &DrainView<'_>, entry: &PodEntry<'_>) -> bool {
    may_finish(view, entry, view.pods_at)
}

fn may_finish(view: &DrainView<'_>, entry: &PodEntry<'_>, cordoned_at: Timestamp) -> bool {
    let pod = entry.pod;
    // A rule with `then` has decided otherwise.
    let is_default = entry.treatment.then == Then::Evict && !entry.treatment.accepts_move;
    if unfinished_job(pod).is_none() || entry.wave().is_none() || !is_default {
        return false;
    }

    // Pods that pass the cordon could follow each other without a pause.
    let came_later = entry.returns.is_some() && pod.arrived() > Some(cordoned_at);
    !came_later && is_running(pod, view.pods_at)
}

/// A pod is Pending while its init containers work, which is where many backups dump their database.
fn is_running(pod: &Pod, now: Timestamp) -> bool {
    if pod.diagnosis.as_ref().is_some_and(|diagnosis| diagnosis.waiting.is_some()) {
        return false;
    }

    let initialized = pod.conditions.iter().find(|one| one.kind == "Initialized" && one.status == TriState::True);
    let starting_since = pod.arrived().max(initialized.and_then(|condition| condition.last_transition));
    let is_starting = starting_since.is_some_and(|since| now < after(since, STARTING_SECONDS));
    pod.phase == PodPhase::Running || pod.runs_init_container || is_starting
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::drain::testing::{Cluster, merge, now, pod_document, settings, with_view};
    use crate::drain::{DrainPlan, WarningKind};
    use crate::facts::{Job, Observation, Source as _};

    const AWAITED: Option<WarningKind> = Some(WarningKind::WaitsForCompletion);
    const INTERRUPTED: Option<WarningKind> = Some(WarningKind::JobInterrupted);

    fn ago(seconds: i64) -> String {
        after(now(), -seconds).to_string()
    }

    /// What the plan says of a Job's pod that began eight minutes ago, and whether the run waits for it first.
    fn judge(change: Value, failed: i64, rules: &str) -> (Option<WarningKind>, bool) {
        let owner = json!({"apiVersion": "batch/v1", "kind": "Job", "name": "dump", "uid": "job", "controller": true});
        let mut pod =
            pod_document("dump-x", json!({"metadata": {"ownerReferences": [owner], "creationTimestamp": ago(480)}}));
        merge(&mut pod, change);
        let job = json!({"metadata": {"name": "dump", "namespace": "shop", "uid": "job"}, "spec": {},
            "status": {"active": 1, "failed": failed}});
        let mut facts = Cluster { pods: vec![pod], ..Cluster::default() }.facts(now());
        facts.jobs = Observation::Known { value: vec![Job::item(&job)], at: now() };

        let plan = with_view(&facts, &settings(rules), now(), |view| DrainPlan::from_view(view, 1800));
        let mut kinds = plan.warnings.iter().map(|warning| warning.kind);
        (kinds.find(|kind| [AWAITED, INTERRUPTED].contains(&Some(*kind))), !plan.awaited_jobs.is_empty())
    }

    #[test]
    fn a_pod_that_works_may_finish_whatever_its_age_or_its_failures() {
        let created = |seconds| json!({"metadata": {"creationTimestamp": ago(seconds)}});
        let pending = |seconds, list: &str, state: Value| {
            json!({"metadata": {"creationTimestamp": ago(seconds)},
                "status": {"phase": "Pending", list: [{"restartCount": 0, "state": state}]}})
        };
        let waits = |reason: &str| json!({"waiting": {"reason": reason}});
        let runs = json!({"running": {"startedAt": ago(470)}});
        let rows = [
            ("running", json!({}), AWAITED),
            ("a day old", created(86_400), AWAITED),
            ("restarted", json!({"status": {"containerStatuses": [{"restartCount": 1}]}}), AWAITED),
            ("in its init container", pending(480, "initContainerStatuses", runs), AWAITED),
            ("just scheduled", pending(5, "containerStatuses", waits("ContainerCreating")), AWAITED),
            ("without its volume", pending(480, "containerStatuses", waits("ContainerCreating")), INTERRUPTED),
            ("without its image", pending(5, "containerStatuses", waits("ImagePullBackOff")), INTERRUPTED),
            ("finished", json!({"status": {"phase": "Succeeded"}}), None),
            ("terminating", json!({"metadata": {"deletionTimestamp": ago(0)}}), None),
            ("a hook", json!({"metadata": {"namespace": names::HOOKS}}), None),
        ];
        for (row, change, expected) in rows {
            assert_eq!(judge(change, 0, ""), (expected, expected == AWAITED), "{row}");
        }
        assert_eq!(judge(json!({}), 1, ""), (AWAITED, true), "an earlier pod has failed");
    }

    #[test]
    fn a_rule_with_then_replaces_the_wait() {
        let rows = [
            ("grace_seconds = 5", (AWAITED, true)),
            ("then = \"evict\"", (INTERRUPTED, false)),
            ("then = \"wait-for-completion\"", (AWAITED, false)),
            ("then = \"skip\"", (None, false)),
        ];
        for (option, expected) in rows {
            let rules = format!("[[drain.rules]]\nname = \"r\"\nnamespaces = [\"shop\"]\n{option}\n");
            assert_eq!(judge(json!({}), 0, &rules), expected, "{option}");
        }
    }
}
