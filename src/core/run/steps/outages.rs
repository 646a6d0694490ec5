//! Notifies as soon as a workload of the run is down and its replacement reports an error that will not pass.
//!
//! It uses the pods that the measurement of downtime lists: at each step while a workload has no Ready one, and now and
//! then afterward.

use jiff::Timestamp;

use super::workloads::MAX_IN_HEADLINE;
use crate::api::v1alpha1::WorkloadStatus;
use crate::api::{MessageKind, Moment, NextStep, Reason, after};
use crate::command::Command;
use crate::config::Severity;
use crate::facts::Pod;
use crate::failures::Failure;
use crate::gates::recovery;
use crate::notification::{Calls, Notification, ProblemKey, started_at};
use crate::run::state::Run;
use crate::text::{list, plural};
use crate::working::{self, Fault};

/// The reason of the notification.
const REASON: Reason = Reason::WorkloadNotRecovered;
/// The most workloads that a notification describes.
const MAX_DESCRIBED: usize = 10;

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

/// A workload that worked before the run, with its current pods.
struct Tracked<'a> {
    recorded: &'a WorkloadStatus,
    pods: Vec<&'a Pod>,
}

/// Notifies of new outages, and of the end of all.
pub fn report(run: &mut Run<'_>) {
    let is_due = run.status.phase.effective().is_in_flight() && run.status.drain.is_some();
    if !is_due || !run.input.facts.workload_pods.is_complete() {
        return;
    }
    super::unrelated::observe(run);

    let recorded = run.status.workloads.clone();
    let all: Vec<Tracked<'_>> = recorded.iter().filter(|one| one.ready > 0).map(|one| track(run, one)).collect();
    let down: Vec<&Tracked<'_>> = run.with_gate_input(Moment::Settle, |input| {
        all.iter().filter(|one| !one.pods.iter().any(|pod| recovery::has_recovered(input, pod))).collect()
    });

    if !run.status.outages.is_empty() {
        forget_ended(run, &down);
    }

    let failing: Vec<_> = down.iter().filter_map(|one| Some((one.recorded, lasting_fault(run, one, &all)?))).collect();
    let names = failing.iter().map(|(workload, _)| workload.to_string());
    let new: Vec<String> = names.filter(|name| !run.status.outages.contains(name)).collect();
    if !new.is_empty() {
        run.status.outages.extend(new.clone());
        let is_new = |failure: &Failure| new.contains(&failure.object.to_string());
        let notification = run.failures().tell(describe(run.node_name(), &failing), is_new);
        let notification = notification.following(&Calls::default().and(&run.status.outbox), run.input.now);
        run.notify(notification);
    }
}

/// Removes the outages of workloads that have a working pod again or need none, and notifies if none is left.
fn forget_ended(run: &mut Run<'_>, down: &[&Tracked<'_>]) {
    let missing = run.with_gate_input(Moment::Settle, recovery::left_down);
    let (names, verb) = (list(&run.status.outages, MAX_IN_HEADLINE), plural(run.status.outages.len(), "is", "are"));
    run.status.outages.retain(|name| {
        let is_required = missing.iter().any(|one| one.object == *name);
        down.iter().any(|one| one.recorded.to_string() == *name && (is_required || !one.pods.is_empty()))
    });

    if run.status.outages.is_empty() {
        let headline = format!("{names} {verb} back or no longer required after the drain of {}", run.node_name());
        let back = Notification::new(MessageKind::Incident, Severity::Info, headline).reason(REASON.as_str());
        let open = run.open_for(MessageKind::Incident, REASON.as_str());
        run.notify(back.resolves(&open));
    }
}

fn track<'a>(run: &Run<'a>, recorded: &'a WorkloadStatus) -> Tracked<'a> {
    Tracked { recorded, pods: recovery::live_pods(recorded, run.input.facts) }
}

/// A replacement with its fault, once that is not expected to pass.
fn lasting_fault<'a>(run: &Run<'_>, own: &Tracked<'a>, all: &[Tracked<'a>]) -> Option<(&'a Pod, Fault)> {
    let (started, now) = (started_at(&run.status), run.input.now);
    let is_old_enough =
        |pod: &&Pod| pod.arrived().is_some_and(|at| Some(at) >= started && now >= after(at, Fault::LASTING_SECONDS));
    let needs_returned = || dependencies_returned(run, all.iter().filter(|other| other.recorded != own.recorded));

    own.pods.iter().copied().filter(is_old_enough).find_map(|pod| Some((pod, Fault::own(pod, now, needs_returned)?)))
}

/// When the last thing returned whose absence can make a healthy application crash: the API, or a workload that had to
/// wait for the node. `None` while such a workload is still waiting.
fn dependencies_returned<'t, 'a: 't>(
    run: &Run<'_>,
    others: impl Iterator<Item = &'t Tracked<'a>>,
) -> Option<Timestamp> {
    let needs_node = |pod: &&Pod| pod.unschedulable().is_some() || pod.node_name.as_deref() == Some(run.node_name());
    all_returned_at(run, others.flat_map(|other| other.pods.iter().copied()).filter(needs_node))
}

/// When the API and the last of these pods have returned. `None` while one has no node or is still starting. One that has a
/// lasting error is not waited for.
pub(super) fn all_returned_at<'p>(run: &Run<'_>, pods: impl IntoIterator<Item = &'p Pod>) -> Option<Timestamp> {
    let outages = run.status.incidents.iter().filter_map(|incident| incident.ended_at.as_ref()?.instant());
    let mut latest = outages.max().unwrap_or(Timestamp::UNIX_EPOCH);
    for pod in pods {
        if pod.unschedulable().is_some() || (!pod.is_ready() && Fault::of(pod, run.input.now).is_none()) {
            return None;
        }
        latest = latest.max(working::readiness_changed(pod).filter(|_| pod.is_ready()).unwrap_or(latest));
    }
    Some(latest)
}

fn describe(node: &str, failing: &[(&WorkloadStatus, (&Pod, Fault))]) -> Notification {
    let name = |(workload, _): &(&WorkloadStatus, _)| format!("{}/{}", workload.namespace, workload.name);
    let (names, verb) = (list(failing.iter().map(name), MAX_IN_HEADLINE), plural(failing.len(), "is", "are"));
    let (described, others) = failing.split_at(failing.len().min(MAX_DESCRIBED));
    let causes = described
        .iter()
        .map(|(workload, (pod, _))| format!("{workload}: pod {}: {}", pod.metadata.name, working::describe(pod)));
    let faults: std::collections::BTreeSet<Fault> = failing.iter().map(|(_, (_, fault))| *fault).collect();

    Notification::new(
        MessageKind::Incident,
        Severity::Critical,
        format!("{names} {verb} down since the drain of {node}"),
    )
    .lines(causes)
    .lines((!others.is_empty()).then(|| format!("also down: {}", list(others.iter().map(name), MAX_DESCRIBED))))
    .lines(faults.into_iter().map(|fault| remedy(fault, node)))
    .about(failing.iter().map(|(workload, _)| ProblemKey::new(REASON.as_str(), &workload.to_string())))
    .reason(REASON.as_str())
    .next_step(NextStep::required("For more, see", Command::explain(REASON)))
}
