//! Tells the user when a workload of the run begins to fail, and when that ends.

use crate::api::v1alpha1::{WorkloadStatus, open_entries};
use crate::api::{MessageKind, Phase, Reason};
use crate::config::Severity;
use crate::gates::recovery;
use crate::messages::run::{Recovery, RunMessages};
use crate::messages::{EarlierNotifications, Notification};
use crate::run::state::Run;
use crate::run::steps::host_data;

/// The reason of the notifications.
const REASON: Reason = Reason::WorkloadNotRecovered;

/// Notifies of the difference between two lists of `Kind namespace/name`.
pub(super) fn tell(run: &mut Run<'_>, before: &[String], after: &[String]) {
    let ended = run.status.watched().filter(|workload| {
        let object = workload.to_string();
        before.contains(&object) && !after.contains(&object)
    });
    let ended: Vec<_> = ended.map(|workload| (workload, recovery_of(run, workload))).collect();
    if !ended.is_empty() {
        let recovery = RunMessages::workloads_recovered(&ended);
        run.note(&recovery.content.headline);
        // The result of a rollback has named the workloads as not recovered.
        if run.status.phase.effective().is_terminal() && after.is_empty() && !run.status.ends_because.is_empty() {
            run.status.message = format!("{}; {}", run.status.ends_because, recovery.content.headline);
        }
        notify_end(run, recovery, after.is_empty());
    }

    let new: Vec<String> = after.iter().filter(|object| !before.contains(object)).cloned().collect();
    if let Some(alert) = alert(run, &new, Severity::Critical) {
        let alert = run.messages().with_reboot_state(alert);
        run.notify(alert.unless_notified(&EarlierNotifications::default().and(&run.status.outbox), run.input.now));
    }
}

fn recovery_of(run: &Run<'_>, workload: &WorkloadStatus) -> Recovery {
    let pods = recovery::live_pods(workload, run.input.facts);
    let exists = recovery::all(run.input.facts).is_some_and(|all| all.contains_key(&workload.key()));
    match (super::has_working_pod(run, &pods), pods.is_empty()) {
        (true, _) => Recovery::Works,
        (false, true) if exists => Recovery::ScaledToZero,
        (false, true) => Recovery::Removed,
        (false, false) => Recovery::NotAwaited,
    }
}

/// Notifies that a finished run has stopped waiting for these workloads, which are still failing.
pub(super) fn of_acceptance(run: &mut Run<'_>, objects: &[String], why: &str) {
    run.note(why);
    let released = run.messages().workloads_released(objects, why);
    notify_end(run, released, true);
}

/// The end of the last failure resolves the alerts.
fn notify_end(run: &mut Run<'_>, end: Notification, is_last: bool) {
    let phase = run.status.phase.effective();
    let mut open = run.open_for(MessageKind::Incident, REASON.as_str());
    if phase.is_terminal() {
        open.extend(host_data::open_alerts(run));
        // The result of a run that has failed, or has left another problem, stays open.
        if phase != Phase::Failed && run.status.regressions.is_empty() && !run.has_finalizer() {
            open = open_entries(&run.status.outbox).cloned().collect();
        }
    }
    if !is_last {
        open.clear();
    }
    run.notify(end.resolves(open.iter()));
}

/// The alert that a finished run repeats while it waits for workloads. It replaces the earlier ones.
pub fn reminder(run: &Run<'_>, severity: Severity) -> Option<Notification> {
    let objects = super::objects(&run.status.left_down());
    Some(alert(run, &objects, severity)?.resolves(&run.open_for(MessageKind::Incident, REASON.as_str())))
}

fn alert(run: &Run<'_>, objects: &[String], severity: Severity) -> Option<Notification> {
    // Most steps have nothing new, and need not build the list.
    if objects.is_empty() {
        return None;
    }
    run.failures().alert(severity, |failure| objects.contains(&failure.object.to_string()))
}
