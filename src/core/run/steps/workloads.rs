//! Keeps the workloads that a run has disrupted until each is back, scaled down, deleted or accepted.
//!
//! Settling waits for them on the way to success. A rollback waits for a minute. What is missing at the end of a run is
//! stored in `status.unrecovered`, which keeps other runs from starting. The leader then adds no workload, so
//! one that breaks again later is not blamed on the run.

use std::collections::BTreeSet;

use super::{acceptance, host_data, unrelated};
use crate::api::v1alpha1::{MaintenanceStatus, Regression, WorkloadStatus};
use crate::api::{GateId, MessageKind, Moment, Outcome, Phase, Reason, Remediation, Time, after, stored_text};
use crate::config::Severity;
use crate::facts::Pod;
use crate::gates::recovery::{self, Shortfall};
use crate::mutant;
use crate::notification::{self, Notification, started_at};
use crate::run::effect::Effect;
use crate::run::state::{FAST_POLL_SECONDS, Run};
use crate::stop::{READ_RETRY_SECONDS, RECOVERY_SECONDS};
use crate::text::list;
use crate::working;

/// The time after the end of a run from which its workloads are polled less often, and that interval.
const RECENT_SECONDS: i64 = 600;
const SLOW_POLL_SECONDS: i64 = 60;
/// Maximum number of workloads that get a warning of their own, and that one message names.
const MAX_WARNED: usize = 5;
const MAX_NAMED: usize = 10;
/// Maximum number of workloads that a headline names.
pub const MAX_IN_HEADLINE: usize = 3;

/// Adds the working pods that this step takes down to what must recover, unless they were counted at the cordon.
pub fn join(run: &mut Run<'_>) {
    mutant!(CountsOnlyAtCordon => return);
    let evictions = run.effects.iter().flat_map(|effect| match effect {
        Effect::Evict(evictions) => evictions.as_slice(),
        _ => &[],
    });
    let evicted: Vec<String> = evictions.map(|eviction| eviction.uid.clone()).collect();
    let was_offered = run.input.maintenance.status.as_ref().is_some_and(|status| status.offered_at.is_some());
    let hands_over = run.status.offered_at.is_some() && !was_offered;
    // A node can also reboot without a hand-over.
    let commits = run.status.phase.effective().is_committed() && !run.input.maintenance.phase().is_committed();
    let goes_down = (hands_over || commits) && run.status.downtime.is_some();
    let started = started_at(&run.status);
    for pod in run.input.facts.target_pods.valid() {
        let (uid, is_evicted) = (&pod.metadata.uid, evicted.contains(&pod.metadata.uid));
        let is_working = working::has_worked(pod, started, run.input.now);
        if let Some(workload) = run.status.workloads.iter_mut().find(|workload| workload.unready.contains(uid)) {
            if is_working && (is_evicted || hands_over) {
                workload.unready.retain(|unready| unready != uid);
                workload.ready = workload.ready.saturating_add(1);
            }
        } else if (is_evicted || goes_down)
            && let Some(workload) = new_workload(run, pod)
        {
            run.measure_downtime(&workload);
            run.status.workloads.push(WorkloadStatus { ready: is_working.into(), ..workload });
        }

        if is_evicted || run.enters_phase() {
            host_data::record_paths(run, pod);
        }
    }
}

/// The workload of a pod that came to the node after the cordon, if the run does not have it yet.
fn new_workload(run: &Run<'_>, pod: &Pod) -> Option<WorkloadStatus> {
    let facts = run.input.facts;
    let (namespace, kind, name) =
        recovery::key_of_pod(pod, facts).filter(|_| recovery::is_replaced(pod) && pod.is_live())?;
    (!run.status.workloads.iter().any(|known| recovery::belongs_to(pod, known, facts))).then(|| WorkloadStatus {
        kind: kind.to_owned(),
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        ..WorkloadStatus::default()
    })
}

/// The workloads of the node that had no working pod before the run.
pub fn broken_before(status: &MaintenanceStatus) -> impl Iterator<Item = &WorkloadStatus> {
    let unrequired = status.workloads.iter().filter(|workload| workload.ready == 0);
    unrequired.filter(|workload| !acceptance::has_workload(status, &workload.to_string()))
}

/// Names them, so that the run's result says nothing of them.
pub fn failing_before(status: &MaintenanceStatus) -> Option<String> {
    let failing = broken_before(status);
    let names = list(failing.map(|workload| format!("{}/{}", workload.namespace, workload.name)), MAX_NAMED);
    (!names.is_empty()).then(|| format!("not working before the run, and so not waited for: {names}"))
}

/// Names the workloads that are left down, if a headline only counts some. A long notification loses their warnings.
pub fn beyond_headline(status: &MaintenanceStatus) -> Option<String> {
    let down = status.left_down();
    let names = list(down.iter().map(|workload| &workload.object), MAX_NAMED);
    (down.len() > MAX_IN_HEADLINE).then(|| format!("not recovered: {names}"))
}

/// The workloads that the run has taken pods from and that are not back.
fn missing(run: &Run<'_>) -> Vec<Shortfall> {
    mutant!(ForgetsWorkloads => return Vec::new());
    if run.status.drain.is_none() && run.status.committed_at.is_none() && run.status.returned_at.is_none() {
        return Vec::new();
    }
    run.with_gate_input(Moment::Settle, recovery::left_down)
}

/// Those of them that no exemption or policy excuses.
pub fn required(run: &Run<'_>) -> Vec<Shortfall> {
    missing(run).into_iter().filter(|shortfall| shortfall.is_required).collect()
}

/// Whether the run ends because a user has accepted a hold that covered its workloads.
fn is_accepted(run: &Run<'_>) -> bool {
    let outcome = run.status.outcome.as_str();
    let is_unsettled = [Outcome::NotSettled.as_str(), Reason::WorkloadNotRecovered.as_str()].contains(&outcome);
    is_unsettled || (run.was_unschedulable() && !run.status.accepted_by.is_empty())
}

/// The workloads that must be back before another run starts.
pub fn awaited(run: &Run<'_>) -> Vec<String> {
    if is_accepted(run) {
        return Vec::new();
    }
    required(run).into_iter().map(|shortfall| shortfall.object).collect()
}

/// Whether a rollback still gives the evicted pods time to return and to stay Ready, or retries the read that its
/// result needs. Updates the status message.
pub fn waits(run: &mut Run<'_>) -> bool {
    let mut awaited = awaited(run);
    if awaited.is_empty() && run.status.drain.is_some() {
        awaited = run.with_gate_input(Moment::Settle, recovery::just_replaced);
    }

    let needs_read = !awaited.is_empty() || run.status.other_workloads.is_some();
    let failure = needs_read.then(|| run.with_gate_input(Moment::Settle, recovery::read_failure)).flatten();
    if failure.is_none() && (awaited.is_empty() || is_extended(run)) {
        return false;
    }

    run.status.deadline.get_or_insert_with(|| Time::from(after(run.input.now, RECOVERY_SECONDS)));
    if let Some(why) = failure.as_ref().filter(|_| run.is_past_deadline() && !is_extended(run)) {
        extend_deadline(run, why);
    }
    if run.is_past_deadline() {
        return false;
    }

    let what = match failure {
        Some(_) => "to read the workloads".to_owned(),
        None => format!("for {} to recover", list(awaited, MAX_NAMED)),
    };
    run.status.message = format!("{}; waiting {what}", run.status.ends_because);
    run.requeue_in(FAST_POLL_SECONDS);
    true
}

/// Allows time for a successful read, once.
fn extend_deadline(run: &mut Run<'_>, why: &str) {
    run.status.deadline = Some(Time::from(after(run.input.now, READ_RETRY_SECONDS)));
    run.status.deadline_extended = true;

    // An outdated CRD drops that field, so the sentence must be stored even if the list of warnings is full.
    let warning = format!("{}{why}", stored_text::EXTENDED);
    run.warn(&warning);
    if !stored_text::was_deadline_extended(&run.status) {
        run.note(warning);
    }
}

fn is_extended(run: &Run<'_>) -> bool {
    run.status.deadline_extended || stored_text::was_deadline_extended(&run.status)
}

/// Stores the workloads that an ending run leaves down, and warns about them. Returns the end of the run's message.
pub fn conclude(run: &mut Run<'_>) -> String {
    // In Settling, the gate has just passed.
    let missing = if run.status.phase == Phase::Settling { Vec::new() } else { missing(run) };
    if missing.is_empty() {
        return String::new();
    }
    let names = |some: &[Shortfall]| list(some.iter().map(|shortfall| &shortfall.object), MAX_NAMED);
    let (first, others) = missing.split_at(missing.len().min(MAX_WARNED));
    for shortfall in first {
        run.warn(&shortfall.message);
    }
    if !others.is_empty() {
        run.warn(format!("also not recovered: {}", names(others)));
    }
    if !is_accepted(run) {
        run.status.unrecovered.extend(missing.iter().filter(|shortfall| shortfall.is_required).map(entry));
    }
    format!("; not recovered: {}", names(&missing))
}

fn entry(shortfall: &Shortfall) -> Regression {
    Regression {
        gate: GateId::Workloads.as_str().to_owned(),
        reason: Reason::WorkloadNotRecovered.as_str().to_owned(),
        object: shortfall.object.clone(),
        message: shortfall.message.clone(),
        needs: Remediation::of(Reason::WorkloadNotRecovered).needs,
        unknown: !shortfall.is_known,
        state: shortfall.state.clone(),
        remedy: None,
    }
}

/// After the end of a run: removes the workloads that are back or accepted, and notifies when none is left.
pub fn follow(run: &mut Run<'_>) {
    let maintenance = run.input.maintenance;
    let Some(stored) = maintenance.status.as_ref().filter(|status| !status.unrecovered.is_empty()) else { return };
    let names = list(stored.unrecovered.iter().map(|known| &known.object).collect::<BTreeSet<_>>(), MAX_NAMED);
    let resume = maintenance.spec.resume.as_ref().filter(|resume| !resume.is_handled(stored.heard_resume.as_ref()));
    let mut missing = required(run);
    missing.retain(|shortfall| stored.left_down().iter().any(|known| known.object == shortfall.object));
    if let Some(resume) = resume.filter(|resume| resume.accept) {
        acceptance::of_workloads(run, Some(&resume.author()), &missing);
        return close(run, format!("{} accepted the state of {names}", resume.author()));
    }

    host_data::track(run);
    let ended = stored.step_started_at.as_ref().and_then(Time::instant);
    if let Some(why) = unrelated::release(run, &missing, ended) {
        return close(run, why);
    }

    let update = |known: &Regression| {
        if known.is_away_from_data() {
            return Some(known.clone());
        }
        let current = missing.iter().find(|shortfall| shortfall.object == known.object)?;
        // The state of a crashing pod changes with each restart, which is not worth a write.
        let is_same = match known.state.as_str() {
            "" => stored_text::is_same_shortfall(&current.message, &known.message),
            state => state == current.state,
        };
        Some(if is_same || !current.is_known { known.clone() } else { entry(current) })
    };
    run.status.unrecovered = run.status.unrecovered.iter().filter_map(update).collect();
    if run.status.unrecovered.is_empty() {
        return close(run, format!("recovered or no longer required: {names}"));
    }
    if ended.is_some_and(|ended| run.input.now >= after(ended, RECENT_SECONDS)) {
        run.wake_at = after(run.input.now, SLOW_POLL_SECONDS);
    }
}

fn close(run: &mut Run<'_>, why: String) {
    run.status.unrecovered.clear();
    run.note(&why);
    let headline = format!("maint no longer waits for the workloads of {}", run.node_name());
    // A failure or another new problem stays open.
    let is_over = run.status.phase != Phase::Failed && run.status.regressions.is_empty() && !run.has_finalizer();
    let alerts = host_data::open_alerts(run);
    let resolved = notification::open(&run.status.outbox).filter(|entry| is_over || alerts.contains(entry));
    let closed = Notification::new(MessageKind::Incident, Severity::Info, headline)
        .line(why)
        .reason(Reason::WorkloadNotRecovered.as_str())
        .resolves(resolved);
    run.notify(closed);
}
