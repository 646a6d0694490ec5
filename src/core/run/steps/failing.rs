//! Decides which of a run's workloads are failing, and writes `status.outages` and `status.unrecovered` from that list.
//!
//! | When | A workload fails if | Field |
//! |---|---|---|
//! | in flight | it has no working pod, and its replacement has an error that will not pass | `outages` |
//! | at the end | it has fewer working pods than at the cordon | `unrecovered` |
//! | afterward | the [watch](crate::failures::watch) has found no working pod on newer software for ten minutes | `unrecovered` |
//!
//! Each stays in the list until it recovers or is accepted. `alerts` tells the user of every change.

pub mod alerts;
pub mod unrelated;

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::drain::new_kernel;
use super::{acceptance, host_data, workloads};
use crate::api::v1alpha1::{Regression, SuspectedKernel, WorkloadStatus};
use crate::api::{Moment, Time, after};
use crate::facts::working::{self, Fault};
use crate::facts::{Node, Pod};
use crate::failures::watch;
use crate::gates::recovery::{self, Shortfall};
use crate::messages::run::MAX_NAMED;
use crate::run::state::Run;
use crate::text::list;

/// How long a watched workload must have no working pod.
const FAILING_SECONDS: i64 = 600;
/// The time after the end of a run from which its workloads are polled less often, and that interval.
const RECENT_SECONDS: i64 = 600;
const SLOW_POLL_SECONDS: i64 = 60;

/// Updates the list of a run in flight. It uses the pods that the measurement of downtime lists: at each step while a
/// workload has no Ready one, and now and then afterward.
pub fn during_run(run: &mut Run<'_>) {
    let (facts, now) = (run.input.facts, run.input.now);
    if !run.status.phase.effective().is_in_flight() || run.status.drain.is_none() || !facts.workload_pods.is_complete()
    {
        return;
    }
    unrelated::observe(run);

    let before = run.status.outages.clone();
    let mut all = run.status.workloads.clone();
    for workload in all.iter_mut().filter(|workload| workload.ready > 0) {
        let (object, pods) = (workload.to_string(), recovery::live_pods(workload, facts));
        let is_known = before.contains(&object);
        // A remedy can delete the pod, which is no recovery.
        let is_removed = is_known && pods.is_empty() && !workloads::missing(run).iter().any(|one| one.object == object);

        if is_removed || has_working_pod(run, &pods) {
            workload.down_since = None;
            run.status.outages.retain(|known| *known != object);
        } else if workload.down_since.is_none() {
            // The alert needs the controllers, which the steps read only once this is stored.
            if pods.iter().any(|pod| Fault::find(pod, now).is_some()) {
                workload.down_since = Some(now.into());
            }
        } else if !is_known && pods.iter().any(|pod| has_lasting_fault(run, workload, pod)) {
            run.status.outages.push(object);
        }
    }
    run.status.workloads = all;
    alerts::tell(run, &before, &run.status.outages.clone());
}

fn has_working_pod(run: &Run<'_>, pods: &[&Pod]) -> bool {
    run.with_gate_input(Moment::Settle, |input| pods.iter().any(|pod| recovery::has_recovered(input, pod)))
}

/// Whether this is a replacement whose error is not expected to pass.
fn has_lasting_fault(run: &Run<'_>, own: &WorkloadStatus, pod: &Pod) -> bool {
    let (started, now) = (run.status.started_at(), run.input.now);
    if !pod.arrived().is_some_and(|at| Some(at) >= started && now >= after(at, Fault::LASTING_SECONDS)) {
        return false;
    }

    // A healthy application can crash while its database has to wait for the node.
    let others = run.status.workloads.iter().filter(|other| other.ready > 0 && other.key() != own.key());
    let pods = others.flat_map(|other| recovery::live_pods(other, run.input.facts));
    let waiting = pods.filter(|pod| pod.unschedulable().is_some() || pod.node_name.as_deref() == Some(run.node_name()));
    match Fault::own(pod, now, || all_returned_at(run, waiting)) {
        Some(Fault::Crash) => !new_kernel::is_on_trial(run, pod),
        fault => fault.is_some(),
    }
}

/// When the API and the last of these pods have returned. `None` while one has no node or is still starting. One that has a
/// lasting error is not waited for.
pub(super) fn all_returned_at<'p>(run: &Run<'_>, pods: impl IntoIterator<Item = &'p Pod>) -> Option<Timestamp> {
    let outages = run.status.incidents.iter().filter_map(|incident| incident.ended_at.as_ref()?.instant());
    let mut latest = outages.max().unwrap_or(Timestamp::UNIX_EPOCH);
    for pod in pods {
        if pod.unschedulable().is_some() || (!pod.is_ready() && Fault::find(pod, run.input.now).is_none()) {
            return None;
        }
        if let Some(changed) = working::readiness_changed(pod)
            && pod.is_ready()
        {
            latest = latest.max(changed);
        }
    }
    Some(latest)
}

/// Describes a workload that has just begun to fail after an earlier run. The watch notices that within a minute, which
/// is longer than a drain can take.
pub fn unnoticed_by_earlier_run(run: &Run<'_>) -> Option<String> {
    run.with_records(|_, input| {
        watch::watching(input).into_iter().find_map(|earlier| {
            let workload = watch::unnoticed(earlier, input)?;
            Some(format!("since the run of {}, {workload} has no working pod on newer software", earlier.node))
        })
    })
}

/// Updates the list of a finished run.
pub fn after_run(run: &mut Run<'_>) {
    let (maintenance, now) = (run.input.maintenance, run.input.now);
    let Some(stored) = &maintenance.status else { return };
    let ended = stored.step_started_at.as_ref().and_then(Time::instant);
    let before = objects(&stored.unrecovered);

    let mut failing = if before.is_empty() { Vec::new() } else { workloads::required(run) };
    let left_down = stored.left_down();
    failing.retain(|one| left_down.iter().any(|known| known.object == one.object && known.software.is_none()));
    failing.extend(watched(run));

    let resume = maintenance.spec.resume.as_ref().filter(|resume| !resume.is_handled(stored.heard_resume.as_ref()));
    if let Some(resume) = resume.filter(|resume| resume.accept && !before.is_empty()) {
        // The user cannot know of one that fails in this step.
        failing.retain(|one| before.contains(&one.object));
        acceptance::of_workloads(run, Some(&resume.author()), &failing);
        let why =
            format!("{} accepted the state of {}", resume.author(), list(BTreeSet::from_iter(&before), MAX_NAMED));
        return stop_waiting(run, &why);
    }
    host_data::track(run);
    if let Some(why) = unrelated::release(run, &failing, ended) {
        return stop_waiting(run, &why);
    }

    run.status.unrecovered.retain(Regression::is_away_from_data);
    for one in &failing {
        // The state of a crashing pod changes with each restart, which is not worth a write.
        let same =
            left_down.iter().find(|known| known.object == one.object && (known.state == one.state || !one.is_known));
        run.status.unrecovered.push(same.cloned().unwrap_or_else(|| one.entry()));
    }
    alerts::tell(run, &before, &objects(&run.status.unrecovered));
    if run.status.has_failing_workloads() && ended.is_some_and(|ended| now >= after(ended, RECENT_SECONDS)) {
        run.wake_at = after(now, SLOW_POLL_SECONDS);
    }
}

fn objects(entries: &[Regression]) -> Vec<String> {
    entries.iter().map(|entry| entry.object.clone()).collect()
}

fn stop_waiting(run: &mut Run<'_>, why: &str) {
    let objects = objects(&std::mem::take(&mut run.status.unrecovered));
    alerts::of_acceptance(run, &objects, why);
}

/// The workloads that have failed since the end of the run. Also notes since when each lacks a working pod.
fn watched(run: &mut Run<'_>) -> Vec<Shortfall> {
    let facts = run.input.facts;
    let current = match recovery::all(facts) {
        Some(current) if facts.nodes.is_complete() => current,
        // A failed read changes nothing.
        _ => {
            let known = run.status.unrecovered.iter().filter(|known| known.software.is_some());
            return known.map(Shortfall::of_entry).collect();
        }
    };

    let mut all: Vec<WorkloadStatus> = run.status.watched().cloned().collect();
    let (mut failing, mut failed_on) = (Vec::new(), None);
    run.with_records(|own, input| {
        for workload in &mut all {
            match run.status.unrecovered.iter().find(|known| known.object == workload.to_string()) {
                None => {
                    let suspect = watch::suspect(workload, own, input);
                    failing.extend(follow(run, workload, suspect));
                }
                // It has been down since the end of the run.
                Some(known) if known.software.is_none() => {}
                Some(known) if watch::has_recovered(workload, &current, own, input) => {
                    workload.down_since = None;
                    failed_on = kernel_of(known);
                }
                // Nothing can show any more whether that software is to blame.
                Some(known) if !known.node.is_empty() && facts.nodes.named(&known.node).is_none() => {
                    workload.down_since = None;
                }
                Some(known) => failing.push(Shortfall::of_entry(known)),
            }
        }
    });
    run.status.daemon_sets = all.split_off(run.status.workloads.len());
    run.status.workloads = all;
    if failed_on.is_some() {
        // An earlier acceptance was not about this kernel.
        (run.status.failed_on, run.status.result_accepted_by) = (failed_on, None);
    }
    failing
}

/// The kernel on which a workload has failed. It keeps other nodes waiting only if its node goes back to an older one.
fn kernel_of(failure: &Regression) -> Option<SuspectedKernel> {
    let kernel = failure.software.as_ref()?.kernel.clone();
    Some(SuspectedKernel { node: failure.node.clone(), kernel, workload: failure.object.clone() })
}

/// Notes since when a workload has been a suspect, and returns its failure once that has lasted.
fn follow(run: &Run<'_>, workload: &mut WorkloadStatus, suspect: Option<(&Pod, &Node)>) -> Option<Shortfall> {
    let Some((pod, node)) = suspect else {
        workload.down_since = None;
        return None;
    };
    let since = workload.down_since.get_or_insert_with(|| run.input.now.into()).instant();
    if since.is_some_and(|since| run.input.now < after(since, FAILING_SECONDS)) {
        return None;
    }

    let failure = run.with_gate_input(Moment::Settle, |input| recovery::on_newer_software(input, workload, pod, node));
    failure.is_required.then_some(failure)
}
