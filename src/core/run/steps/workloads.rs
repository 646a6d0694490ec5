//! Records the workloads that a run disrupts, and counts their pods when it ends.
//!
//! Settling waits for them on the way to success. A rollback waits for a minute. [`super::failing`] follows those that
//! are missing then.

use super::host_data;
use crate::api::v1alpha1::{MaintenanceStatus, WorkloadStatus};
use crate::api::{Moment, Outcome, Phase, Reason, Time, after};
use crate::facts::stop::{READ_RETRY_SECONDS, RECOVERY_SECONDS};
use crate::facts::{Pod, working};
use crate::failures::watch;
use crate::gates::other_pods::is_small_cluster;
use crate::gates::recovery::{self, Shortfall};
use crate::messages::run::MAX_NAMED;
use crate::mutant;
use crate::run::effect::Effect;
use crate::run::state::{FAST_POLL_SECONDS, Run};
use crate::text::list;

/// Maximum number of workloads that get a warning of their own.
const MAX_WARNED: usize = 5;

/// At the cordon: stores the workloads of the node.
pub fn record(run: &mut Run<'_>, mut workloads: Vec<WorkloadStatus>) {
    let facts = run.input.facts;
    for workload in &mut workloads {
        let pods = recovery::live_pods(workload, facts);
        watch::begin(workload, &pods, run.input.now);
    }
    run.status.workloads = workloads;
    run.status.daemon_sets = watched_daemon_sets(run);
}

/// The DaemonSets whose pods the reboot restarts. A large cluster has too many of those pods to read them for days.
fn watched_daemon_sets(run: &Run<'_>) -> Vec<WorkloadStatus> {
    let (facts, now) = (run.input.facts, run.input.now);
    if !run.status.reboots || !is_small_cluster(facts, run.input.settings) {
        return Vec::new();
    }

    let mut sets = Vec::new();
    for full_name in run.status.node.iter().flat_map(|node| &node.daemon_sets) {
        let Some((namespace, name)) = full_name.split_once('/') else { continue };
        let (kind, namespace, name) = ("DaemonSet".to_owned(), namespace.to_owned(), name.to_owned());
        let mut set = WorkloadStatus { kind, namespace, name, ready: 1, ..WorkloadStatus::default() };

        let pods = facts.target_pods.valid().filter(|pod| pod.is_live() && recovery::belongs_to(pod, &set, facts));
        let pods: Vec<&Pod> = pods.collect();
        watch::begin(&mut set, &pods, now);
        sets.push(set);
    }
    sets
}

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
    let started = run.status.started_at();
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
            let mut workload = WorkloadStatus { ready: is_working.into(), ..workload };
            watch::begin(&mut workload, &[pod], run.input.now);
            run.status.workloads.push(workload);
        }

        if is_evicted || run.enters_phase() {
            host_data::record_paths(run, pod);
        }
    }
}

/// The workload of a pod that came to the node after the cordon, if the run does not have it yet.
fn new_workload(run: &Run<'_>, pod: &Pod) -> Option<WorkloadStatus> {
    let facts = run.input.facts;
    let (namespace, kind, name) = recovery::key_of_pod(pod, facts)?;
    if !recovery::is_replaced(pod) || !pod.is_live() {
        return None;
    }
    if run.status.workloads.iter().any(|known| recovery::belongs_to(pod, known, facts)) {
        return None;
    }
    Some(WorkloadStatus {
        kind: kind.to_owned(),
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        ..WorkloadStatus::default()
    })
}

/// Names them, so that the run's result says nothing of them.
pub fn failing_before(status: &MaintenanceStatus) -> Option<String> {
    let failing = status.broken_before();
    let names = list(failing.map(|workload| format!("{}/{}", workload.namespace, workload.name)), MAX_NAMED);
    (!names.is_empty()).then(|| format!("not working before the run, and so not waited for: {names}"))
}

/// The workloads that the run has taken pods from and that are not back.
pub fn missing(run: &Run<'_>) -> Vec<Shortfall> {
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
    let failure = if needs_read { run.with_gate_input(Moment::Settle, recovery::read_failure) } else { None };
    if failure.is_none() && (awaited.is_empty() || run.status.deadline_extended) {
        return false;
    }

    run.status.deadline.get_or_insert_with(|| Time::from(after(run.input.now, RECOVERY_SECONDS)));
    if let Some(why) = &failure
        && run.is_past_deadline()
        && !run.status.deadline_extended
    {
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
    run.warn(format!("the deadline was extended to read the workloads: {why}"));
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
        run.status.unrecovered.extend(missing.iter().filter(|shortfall| shortfall.is_required).map(Shortfall::entry));
    }
    format!("; not recovered: {}", names(&missing))
}
