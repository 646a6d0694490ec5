//! Keeps the record of accepted faults: adds those of an accepted post-check, and removes each when it has recovered.

use std::collections::BTreeMap;

use super::boots::Boots;
use super::{Input, reports};
use crate::api::v1alpha1::{AcceptedFault, AcceptedFaults, MaintenanceReport};
use crate::api::{CheckStatus, Reason, ReportKind, Status, Time};
use crate::facts::accepted::Accepted;
use crate::facts::working::is_proven;
use crate::facts::{Node, Pod};
use crate::gates::accepted::{MAX_NAMED, named};
use crate::gates::other_pods::is_small_cluster;
use crate::gates::recovery::{self, Workload};
use crate::post_check::{PostCheck, with_bare_pods};

/// The most acceptances in the record. The oldest ones end first.
const MAX_ACCEPTANCES: usize = 20;

/// The source of the report's acceptance, if it has one for its current round.
fn source_of(report: &MaintenanceReport) -> Option<String> {
    Some(format!("{}/{}", report.metadata.name.as_deref()?, reports::acceptance(report)?.round))
}

/// Adds what a new acceptance of this report names.
pub(super) fn add(accepted: &mut Accepted, report: &MaintenanceReport, found: &PostCheck, input: &Input<'_>) {
    let check = report.status.as_ref().and_then(|status| status.check.as_ref());
    let (Some(acceptance), Some(source), Some(check)) = (reports::acceptance(report), source_of(report), check) else {
        return;
    };
    // A failed read hides the faults that the user has seen.
    let is_unread = found.lines.iter().any(|line| line.status == Status::Unknown && has_blocked(check, &line.id));
    if is_unread || accepted.acceptances.iter().any(|known| known.source == source) {
        return;
    }

    // The hosts of an accepted post-check are recorded as they are, so their faults need no node.
    let faults = found.lines.iter().flat_map(|line| named(&line.id, &line.problems, &check.findings, ""));
    let covered = Boots::collect(&check.boots);
    let nodes = input.facts.nodes.valid().filter(|node| covered.has_boot(node)).take(MAX_NAMED);
    accepted.acceptances.push(AcceptedFaults {
        source,
        by: acceptance.author().to_string(),
        at: Time::from(input.now),
        boots: nodes.map(|node| (node.metadata.name.clone(), node.boot_id.clone())).collect(),
        faults: faults.take(MAX_NAMED).collect(),
    });
}

/// Whether the report shows a block of the check with this ID.
fn has_blocked(check: &CheckStatus, id: &str) -> bool {
    check.findings.iter().any(|shown| shown.gate == id && shown.status == Status::Block)
}

/// Whether an accepted post-check fails only for what its acceptance does not name. That is false until the acceptance is
/// stored, because it cannot be read from the report once the next round has begun.
pub(super) fn has_only_new_faults(report: &MaintenanceReport, found: &PostCheck, input: &Input<'_>) -> bool {
    let (accepted, source) = (Accepted::stored(input.facts, input.settings), source_of(report));
    let Some(own) = accepted.acceptances.iter().find(|known| Some(&known.source) == source.as_ref()) else {
        return false;
    };

    let failing = found.lines.iter().filter(|line| line.status >= Status::Unknown);
    let parts: Vec<_> = failing.flat_map(|line| &line.problems).filter(|part| part.status >= Status::Unknown).collect();
    let mut faults = parts.iter().filter_map(|part| Some(AcceptedFault::new(part.reason, part.subject()?, "")));
    parts.iter().any(|part| part.status == Status::Block)
        && own.faults.len() < MAX_NAMED
        && !faults.any(|fault| own.covers(&fault))
}

/// Removes what has recovered. Returns the record to store, if it has changed.
pub(super) fn update(accepted: &mut Accepted, input: &Input<'_>) -> Option<String> {
    let Input { facts, settings, now, .. } = *input;
    if !facts.config_maps.is_complete() || !facts.nodes.is_complete() || accepted.acceptances.is_empty() {
        return None;
    }

    let open = reports::open(input.reports, ReportKind::PostCheck).and_then(source_of);
    let workloads = read_workloads(input);
    accepted.acceptances.retain_mut(|one| {
        let is_open = Some(&one.source) == open.as_ref();
        one.boots.retain(|name, boot| {
            facts.nodes.named(name).is_some_and(|node: &Node| node.boot_id == *boot && !node.is_verified())
        });
        one.faults.retain_mut(|fault| match fault.reason.get() {
            Ok(Reason::DaemonSetPodNotReady) => !has_daemon_set_recovered(fault, input),
            // No post-check reads the pods of a large cluster.
            Ok(Reason::WorkloadNotRecovered) if !is_small_cluster(facts, settings) => false,
            Ok(Reason::WorkloadNotRecovered) => workloads.as_ref().is_none_or(|all| follow(fault, all, input)),
            _ => is_open || one.boots.contains_key(&fault.node),
        });

        // An empty one keeps its run or report from adding the faults again.
        is_open || one.is_recent(now) || !one.boots.is_empty() || !one.faults.is_empty()
    });
    accepted.acceptances.sort_by(|one, other| other.at.cmp(&one.at));
    accepted.acceptances.truncate(MAX_ACCEPTANCES);

    if *accepted == Accepted::stored(facts, settings) {
        return None;
    }
    Some(serde_json::json!(accepted).to_string())
}

fn read_workloads<'a>(input: &Input<'a>) -> Option<BTreeMap<String, Workload<'a>>> {
    Some(with_bare_pods(recovery::all(input.facts)?, input.facts).collect())
}

/// Counts the pods that a workload has got back, and returns whether it still lacks some.
fn follow(fault: &mut AcceptedFault, workloads: &BTreeMap<String, Workload<'_>>, input: &Input<'_>) -> bool {
    let Some(workload) = workloads.get(&fault.object) else { return false };
    let ready = workload.count(|pod| is_proven(pod, input.now));
    fault.ready = fault.ready.max(ready);

    ready < workload.desired.unwrap_or_else(|| workload.count(Pod::is_live))
}

fn has_daemon_set_recovered(fault: &AcceptedFault, input: &Input<'_>) -> bool {
    let facts = input.facts;
    let Some(set) = fault.daemon_set(facts) else { return facts.daemon_sets.is_complete() };

    // Its status counts neither a node that is down nor one with a taint, although their pods remain.
    let has_pods = facts.workload_pods.is_complete() || !is_small_cluster(facts, input.settings);
    has_pods
        && !set.lacks_pods()
        && set.pods_by_node(facts.workload_pods.valid()).values().all(|pod| is_proven(pod, input.now))
}
