//! The invariant that a drain lets a Job finish, or says that it did not.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::views::{self, changes, in_flight, node_of};
use super::{History, Rules, Violation};
use crate::apiserver::object;
use crate::cluster::jobs::BACKUP;

const NAME: &str = "jobs-may-finish";
/// Ten minutes, less the time in which the start of a run is written.
const WAIT: SignedDuration = SignedDuration::from_mins(9);
/// The most that a run keeps free before its hard stop with the default timeouts.
const RESERVE: SignedDuration = SignedDuration::from_mins(40);

/// `jobs-may-finish`: maint evicts the running pod of a backup only after ten minutes or near the hard stop, and a
/// notification of that run names the Job.
pub fn jobs_may_finish(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    // By node, for its run in flight.
    let mut starts: BTreeMap<String, Timestamp> = BTreeMap::new();
    let mut interrupted: BTreeMap<String, String> = BTreeMap::new();

    history.replay(|objects, step| {
        let mut report = |what: String| found.push(Violation { invariant: NAME, step: step.number, what });
        starts.extend(views::started(step).map(|run| (node_of(run).to_owned(), step.at)));

        let pods = changes(step, "", "pods").filter_map(|change| change.before.as_deref());
        for pod in pods.filter(|pod| rules.is_by_maint(step) && views::is_eviction(step) && is_running_backup(pod)) {
            let (node, job) = (node_of(pod), object::text(pod, "/metadata/ownerReferences/0/name"));
            let hard_stop =
                views::maintenance_of(objects, node).and_then(|run| object::time(run, "/status/window/endsAt"));
            let is_early = starts.get(node).is_some_and(|start| step.at < *start + WAIT);
            if is_early && hard_stop.is_none_or(|at| step.at + RESERVE < at) {
                report(format!("Job {job} had no time to finish"));
            }
            interrupted.insert(node.to_owned(), job.to_owned());
        }

        for change in changes(step, "maint.dev", "maintenances") {
            let Some((before, run)) = change.before.as_deref().zip(change.after.as_deref()) else { continue };
            if in_flight(before)
                && !in_flight(run)
                && let Some(job) = interrupted.remove(node_of(run))
                && !views::outbox(run).iter().any(|entry| object::text(entry, "/text").contains(&job))
            {
                report(format!("no notification of {} names Job {job}", object::name(run)));
            }
        }
    });
    found
}

fn is_running_backup(pod: &Value) -> bool {
    views::label(pod, "app") == Some(BACKUP) && object::text(pod, "/status/phase") == "Running"
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::super::testing::{HistoryBuilder, Row};
    use super::BACKUP;

    fn interrupt(history: &mut HistoryBuilder, seconds: i64, text: &str) {
        history.change_pod("world", "web-n1", |pod| {
            pod["metadata"]["labels"] = json!({"app": BACKUP});
            pod["metadata"]["ownerReferences"] = json!([{"kind": "Job", "name": "dump", "controller": true}]);
            pod["status"]["phase"] = json!("Running");
        });
        history.record("n1", |status| *status = json!({"phase": "Pending"}));
        history.record("n1", |status| *status = json!({"phase": "Cordoning"}));
        history.wait(seconds);
        history.evict("web-n1", None);
        history.record("n1", |status| *status = json!({"phase": "Succeeded", "outbox": [{"text": text}]}));
    }

    pub(crate) const JOBS_MAY_FINISH: &[Row] = &[
        ("at once", true, |history| interrupt(history, 5, "interrupted Job dump")),
        ("after ten minutes", false, |history| interrupt(history, 600, "interrupted Job dump")),
        ("without a word", true, |history| interrupt(history, 600, "all is well")),
    ];
}
