//! Records the faults that a run stops waiting for, so that no later run or post-check asks about them again.

use crate::api::v1alpha1::AcceptedFault;
use crate::api::{Author, Finding, GateId, Reason, Status, Time};
use crate::facts::Node;
use crate::facts::working::is_stable;
use crate::gates::accepted::{MAX_NAMED, named, working_daemon_pods};
use crate::gates::recovery::{Shortfall, live_pods};
use crate::messages::run::MAX_IN_HEADLINE;
use crate::run::state::Run;
use crate::text::{list, plural};

/// Records a user's acceptance of the node with these findings.
pub fn of_node(run: &mut Run<'_>, node: &Node, by: &Author, findings: &[Finding]) {
    let name = &node.metadata.name;
    let shown = run.input.maintenance.status.as_ref().map_or_default(|status| status.findings.as_slice());
    let faults = findings.iter().flat_map(|finding| named(finding.gate.as_str(), &finding.problems, shown, name));
    let mut faults: Vec<_> = faults.filter(|fault| fault.is_of_workload() || fault.is_of_host()).collect();
    // A run counts a DaemonSet's pods on one node, and a post-check those on all.
    for fault in &mut faults {
        if let Some(set) = fault.daemon_set(run.input.facts) {
            fault.ready = working_daemon_pods(set, run.input.facts, run.input.now).min(set.desired - 1);
        }
    }

    let has_booted = run.has_new_boot(node);
    record(run, by.to_string(), faults, has_booted.then_some(node));
}

/// Records workloads that a user has accepted, or without one, that no reboot has broken.
pub fn of_workloads(run: &mut Run<'_>, by: Option<&Author>, workloads: &[Shortfall]) {
    let faults = workloads.iter().map(|workload| AcceptedFault {
        reason: Reason::WorkloadNotRecovered.into(),
        object: workload.object.clone(),
        ready: workload.ready,
        node: String::new(),
    });
    record(run, by.map_or_default(ToString::to_string), faults.collect(), None);
}

/// Records that a request may take the last working pods of the DaemonSets that it waits for.
pub fn of_last_daemon_pods(run: &mut Run<'_>, by: &Author) {
    let objects = run.status.last_daemon_pods();
    if objects.is_empty() {
        return;
    }

    let note = format!("{by} accepted the loss of the last pod of {}", list(&objects, MAX_IN_HEADLINE));
    let faults = objects.into_iter().map(daemon_pod_fault).collect();
    record(run, by.to_string(), faults, None);
    run.note(note);
}

fn daemon_pod_fault(object: &str) -> AcceptedFault {
    AcceptedFault { reason: Reason::DaemonSetPodNotReady.into(), object: object.to_owned(), ..AcceptedFault::default() }
}

fn record(run: &mut Run<'_>, by: String, faults: Vec<AcceptedFault>, booted: Option<&Node>) {
    let before = run.status.accepted_faults.clone().unwrap_or_default();
    let mut all = before.clone();
    if let Some(node) = booted.filter(|node| !before.has_boot(node)) {
        all.faults.retain(|fault| !fault.is_of_host());
        all.boots.insert(node.metadata.name.clone(), node.boot_id.clone());
    }
    for fault in faults {
        if !all.covers(&fault) && all.faults.len() < MAX_NAMED {
            all.faults.push(fault);
        }
    }

    // A command is handled over several steps.
    if all != before {
        run.input.maintenance.name().clone_into(&mut all.source);
        all.at = Time::from(run.input.now);
        if !by.is_empty() {
            all.by = by;
        }
        run.status.accepted_faults = Some(all);
    }
}

/// The part of a result about the workloads that the run has stopped waiting for, and that are not back.
pub fn headline(run: &Run<'_>) -> Option<String> {
    let (facts, now) = (run.input.facts, run.input.now);
    let released =
        run.status.workloads.iter().filter(|one| one.ready == 0 && run.status.has_accepted(&one.to_string()));
    let down: Vec<_> = released.filter(|one| !live_pods(one, facts).iter().any(|pod| is_stable(pod, now))).collect();

    let verb = plural(down.len(), "is", "are");
    (!down.is_empty()).then(|| format!("{} {verb} still down", list(down, MAX_IN_HEADLINE)))
}

/// Tells the user of a DaemonSet that has lost its pod on a node that counts as verified nevertheless.
pub fn warn_of_daemon_sets(run: &mut Run<'_>) {
    let excused = run.status.findings.iter().find(|finding| {
        finding.gate == GateId::Workloads.as_str()
            && finding.reason == Reason::DaemonSetPodNotReady
            && finding.status == Status::Warn
    });
    if let Some(message) = excused.map(|finding| finding.message.clone()) {
        run.warn(message);
    }
}
