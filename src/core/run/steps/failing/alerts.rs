//! Tells the user when a workload of the run begins to fail, and when that ends.

use std::collections::BTreeSet;

use crate::api::v1alpha1::{WorkloadStatus, open_entries};
use crate::api::{MessageKind, NextStep, Phase, Reason};
use crate::command::Command;
use crate::config::Severity;
use crate::facts::Pod;
use crate::gates::recovery;
use crate::messages::{Calls, Notification, ProblemKey};
use crate::run::state::Run;
use crate::run::steps::host_data;
use crate::run::steps::workloads::{MAX_IN_HEADLINE, MAX_NAMED};
use crate::text::{list, plural};
use crate::working::{self, Fault};

/// The reason of the notifications.
const REASON: Reason = Reason::WorkloadNotRecovered;

/// Notifies of the difference between two lists of `Kind namespace/name`.
pub(super) fn tell(run: &mut Run<'_>, before: &[String], after: &[String]) {
    let ended: BTreeSet<&String> = before.iter().filter(|object| !after.contains(object)).collect();
    if !ended.is_empty() {
        let recovered = recorded(run, |object| ended.contains(object));
        let headline = list(recovered.into_iter().map(|workload| describe_end(run, workload)), MAX_IN_HEADLINE);
        run.note(&headline);
        // The result of a rollback has named the workloads as not recovered.
        if run.status.phase.effective().is_terminal() && after.is_empty() && !run.status.ends_because.is_empty() {
            run.status.message = format!("{}; {headline}", run.status.ends_because);
        }

        let keys = ended.into_iter().map(|object| ProblemKey::new(REASON.as_str(), object));
        let recovery = Notification::new(MessageKind::Incident, Severity::Info, headline).about(keys);
        notify_end(run, recovery, after.is_empty());
    }

    let new: Vec<String> = after.iter().filter(|object| !before.contains(object)).cloned().collect();
    if !new.is_empty() {
        let alert = alert(run, &new, Severity::Critical);
        run.notify(alert.following(&Calls::default().and(&run.status.outbox), run.input.now));
    }
}

fn recorded<'r>(run: &'r Run<'_>, is_wanted: impl Fn(&String) -> bool) -> Vec<&'r WorkloadStatus> {
    run.status.workloads.iter().filter(|workload| is_wanted(&workload.to_string())).collect()
}

fn describe_end(run: &Run<'_>, workload: &WorkloadStatus) -> String {
    let (name, pods) = (&workload.name, recovery::live_pods(workload, run.input.facts));
    let exists = recovery::all(run.input.facts).is_some_and(|all| all.contains_key(&workload.key()));
    match (super::has_working_pod(run, &pods), pods.is_empty()) {
        (true, _) => format!("{name} works again"),
        (false, true) if exists => format!("{name} was scaled to zero"),
        (false, true) => format!("{name} was removed"),
        (false, false) => format!("maint no longer waits for {name}"),
    }
}

/// Notifies that a finished run has stopped waiting for workloads that are still failing.
pub(super) fn of_acceptance(run: &mut Run<'_>, why: &str) {
    run.note(why);
    let headline = format!("maint no longer waits for the workloads of {}", run.node_name());
    notify_end(run, Notification::new(MessageKind::Incident, Severity::Info, headline).line(why), true);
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
    run.notify(end.reason(REASON.as_str()).resolves(open.iter().filter(|_| is_last)));
}

/// The alert that a finished run repeats while it waits for workloads. It replaces the earlier ones.
pub fn reminder(run: &Run<'_>, severity: Severity) -> Notification {
    let objects = super::objects(&run.status.left_down());
    alert(run, &objects, severity).resolves(&run.open_for(MessageKind::Incident, REASON.as_str()))
}

fn alert(run: &Run<'_>, objects: &[String], severity: Severity) -> Notification {
    let (node, now, failing) = (run.node_name(), run.input.now, recorded(run, |object| objects.contains(object)));
    let (mut causes, mut faults) = (Vec::new(), BTreeSet::new());
    for workload in failing.iter().take(MAX_NAMED) {
        let pods = recovery::live_pods(workload, run.input.facts).into_iter();
        let pod: Option<&Pod> = pods.filter(|pod| !working::is_stable(pod, now)).max_by_key(|pod| Fault::of(pod, now));
        causes.extend(pod.map(|pod| format!("{workload}: pod {}: {}", pod.metadata.name, working::describe(pod))));
        faults.extend(pod.and_then(|pod| Fault::of(pod, now)));
    }

    let names: Vec<String> = failing.iter().map(|one| format!("{}/{}", one.namespace, one.name)).collect();
    let state =
        if run.status.phase.effective().is_terminal() { "failing since the run" } else { "down since the drain" };
    let headline = format!("{} {} {state} of {node}", list(&names, MAX_IN_HEADLINE), plural(names.len(), "is", "are"));
    let others = names.get(MAX_NAMED..).filter(|others| !others.is_empty());

    let alert = Notification::new(MessageKind::Incident, severity, headline)
        .lines(causes)
        .lines(others.map(|others| format!("also down: {}", list(others, MAX_NAMED))))
        .lines(faults.into_iter().map(|fault| remedy(fault, node)))
        .about(objects.iter().map(|object| ProblemKey::new(REASON.as_str(), object)))
        .reason(REASON.as_str())
        .next_step(NextStep::required("For more, see", Command::explain(REASON)));
    run.failures().tell(alert, |failure| objects.contains(&failure.object.to_string()))
}

fn remedy(fault: Fault, node: &str) -> String {
    match fault {
        Fault::Image => format!(
            "make the image available; or, if {node} still has it and the policy is not Always, pin the workload to \
                 {node} with a nodeSelector and delete the pod"
        ),
        Fault::Configuration => "restore the Secret, ConfigMap or setting that the error names".to_owned(),
        Fault::Crash => "find the cause of the crash in the log of the previous container".to_owned(),
        Fault::Unready => "find in the pod's log and Events why its readiness probe fails".to_owned(),
    }
}
