//! Reports a pod that was replaced on another node than the one with its host path, whether the run evicted it or not.
//!
//! Its workload is in `status.unrecovered` from that moment until a pod is Ready on the node again. The run goes on,
//! because the pod can return only after the uncordon.

use std::collections::{BTreeMap, BTreeSet};

use crate::api::v1alpha1::{MaintenanceStatus, OutboxEntry, Regression, Remedy, WorkloadStatus};
use crate::api::{GateId, MessageKind, Reason, Time, WorkloadName};
use crate::config::Settings;
use crate::drain::{claimed_data_paths, data_paths, device_paths, loss_by_replacement};
use crate::facts::{Facts, Pod};
use crate::failures::host_data::{AwayFromData, Comparison, Place};
use crate::gates::recovery::{self, Workload};
use crate::run::state::Run;

const REASON: Reason = Reason::PodAwayFromData;
/// The most paths that are stored for a workload.
const MAX_PATHS: usize = 20;
/// The most pods of a workload whose nodes are stored.
const MAX_PODS: usize = 50;

/// At the cordon: stores where the pods are of each workload that has data or a device on the node.
pub fn record_nodes(run: &mut Run<'_>) {
    let facts = run.input.facts;
    for pod in facts.target_pods.valid().filter(|pod| pod.is_live()) {
        let has_data = !data_paths(pod, facts).is_empty();
        let has_device = !device_paths(pod, facts).is_empty();
        if !has_data && !has_device && pod.node_content.host_paths.is_empty() {
            continue;
        }
        let workload = run.status.workloads.iter_mut().find(|one| recovery::belongs_to(pod, one, facts));
        let Some(workload) = workload else { continue };

        // This is decided once. A node that joins or boots during the run is not known to mount the share.
        workload.data_is_shared = !has_data && (workload.data_is_shared || workload.pod_nodes.is_empty());
        if has_data || has_device {
            workload.pod_nodes = pod_nodes(workload, facts, run.input.settings);
        }
    }
}

fn pod_nodes(workload: &WorkloadStatus, facts: &Facts, settings: &Settings) -> BTreeMap<String, String> {
    // A pod that is away already has its data where the earlier run or the shutdown found it.
    if let Some(left) = facts.left_data(&workload.to_string(), settings) {
        return left.pod_nodes;
    }

    let pods = recovery::live_pods(workload, facts);
    if pods.len() > MAX_PODS {
        return BTreeMap::new();
    }
    pods.iter().filter_map(|pod| Some((pod.metadata.name.clone(), pod.node_name.clone()?))).collect()
}

/// Stores the host paths behind the claims of a pod on the node. The phases after the drain do not read the volumes.
pub fn record_paths(run: &mut Run<'_>, pod: &Pod) {
    let facts = run.input.facts;
    for (claim, path) in claimed_data_paths(pod, facts) {
        let workload = run.status.workloads.iter_mut().find(|workload| recovery::belongs_to(pod, workload, facts));
        if let Some(workload) = workload.filter(|workload| workload.host_paths.len() < MAX_PATHS) {
            workload.host_paths.insert(claim.clone(), path.clone());
        }
    }
}

/// Whether a pod could leave its data in any phase of the run, so that each step must read the workloads.
pub fn is_at_risk(status: &MaintenanceStatus) -> bool {
    status.workloads.iter().any(|workload| !workload.pod_nodes.is_empty() || !workload.host_paths.is_empty())
}

/// Updates the workloads that are away from their data, and notifies of changes. A failed read changes nothing.
pub fn track(run: &mut Run<'_>) {
    crate::mutant!(HidesMovedData => return);
    let (facts, followed) = (run.input.facts, followed(run));
    if followed.is_empty() || facts.nodes.known().is_none() {
        return;
    }
    let Some(mut all) = recovery::all(facts) else { return };

    let before: Vec<Regression> = run.status.away_from_data().cloned().collect();
    let (mut entries, mut new) = (Vec::new(), Vec::new());
    for recorded in followed {
        let object = recorded.to_string();
        let known = before.iter().find(|known| known.object == object);
        let workload = all.remove(&recorded.key()).unwrap_or_default();
        let Some(entry) = examine(run, recorded, &workload, known.is_some()) else { continue };

        if known.is_none() {
            new.push(entry.message.clone());
        }
        entries.push(entry);
    }

    let has_ended = entries.is_empty() && !before.is_empty();
    // The timeline still has the move of a pod that is no longer on the wrong node.
    for known in &before {
        if entries.iter().all(|entry| entry.message != known.message) {
            run.status.warnings.retain(|warning| *warning != known.message);
        }
    }
    run.status.unrecovered.retain(|entry| !entry.is_away_from_data());
    run.status.unrecovered.splice(..0, entries);
    if !new.is_empty() {
        report(run, new);
    } else if has_ended {
        report_end(run);
    }
    warn_of_replacements(run);
}

/// Names the pods that were to stay for an `emptyDir`, and were replaced all the same.
fn warn_of_replacements(run: &mut Run<'_>) {
    let (facts, started) = (run.input.facts, run.status.started_at());
    let Some(node) = &run.status.node else { return };
    if !run.status.phase.effective().is_in_flight() {
        return;
    }

    let new = facts.workload_pods.valid().filter(|pod| pod.is_live() && pod.metadata.created > started);
    let losses: Vec<String> = new
        .filter_map(|pod| loss_by_replacement(pod, run.node_name(), &node.stays, facts, run.input.settings))
        .collect();
    for loss in losses {
        run.warn(loss);
    }
}

/// The workloads to examine. A finished run answers only for those that it still waits for.
fn followed<'r>(run: &'r Run<'_>) -> Vec<&'r WorkloadStatus> {
    let is_in_flight = run.status.phase.effective().is_in_flight();
    run.status.workloads.iter().filter(|workload| is_in_flight || is_awaited(&run.status, workload)).collect()
}

fn is_awaited(status: &MaintenanceStatus, workload: &WorkloadStatus) -> bool {
    let object = workload.to_string();
    status.unrecovered.iter().any(|entry| entry.object == object)
}

/// The entry of a workload that is away from its data, or was and is not back yet.
fn examine(run: &Run<'_>, recorded: &WorkloadStatus, workload: &Workload<'_>, was_away: bool) -> Option<Regression> {
    let (facts, node) = (run.input.facts, run.node_name());
    let returns_to = if was_away && recorded.ready > 0 { Some(node) } else { None };
    let pods: Vec<&Pod> = workload.pods.iter().copied().filter(|pod| is_placed(pod, returns_to)).collect();

    let WorkloadStatus { namespace, kind, name, .. } = recorded;
    let name = WorkloadName { namespace: namespace.clone(), kind: kind.clone(), name: name.clone() };
    let comparison = Comparison::compare(name, &places(run, recorded, &pods), &pods);
    let away = comparison.away(facts, run.input.settings, |place, pod| {
        if place.node == node { paths(pod, recorded, facts) } else { Vec::new() }
    });
    if let Some(first) = away.first() {
        return Some(away_entry(run, recorded, first));
    }

    // The remedy deletes the pod, and its replacement can go to the wrong node again.
    let lacks_pod = workload.count(|pod| is_placed(pod, returns_to)) < workload.wanted(kind).unwrap_or(recorded.ready);
    if !(was_away && lacks_pod && comparison.is_vacant(node)) {
        return None;
    }
    let needs = format!("a Ready pod on {node}, which must be Ready and uncordoned for that");
    Some(entry(recorded, format!("{recorded} is not back with its data on {node} yet"), needs))
}

/// Whether a live pod has a node. One on the node that its workload `returns_to` counts only once it is Ready.
fn is_placed(pod: &Pod, returns_to: Option<&str>) -> bool {
    let Some(node) = pod.node_name.as_deref() else { return false };
    let is_returning = returns_to == Some(node) && !pod.is_ready();
    pod.is_live() && !is_returning
}

/// Where the pods of a workload were at the cordon.
fn places<'a>(run: &Run<'a>, recorded: &'a WorkloadStatus, pods: &[&'a Pod]) -> Vec<Place<'a>> {
    if !recorded.pod_nodes.is_empty() {
        return recorded.pod_nodes.iter().map(|(pod, node)| Place { pod, node }).collect();
    }

    // Without that record, the pods older than the run show the other nodes.
    let (node, started) = (run.node_name(), run.status.started_at());
    let older = pods.iter().filter(|pod| pod.metadata.created < started).filter_map(|pod| pod.node_name.as_deref());
    // A workload whose pod arrived after the cordon has no count.
    let here = (0..recorded.on_node.max(1)).take(MAX_PODS).map(|_| node);
    older.filter(|other| *other != node).chain(here).map(|node| Place { pod: "", node }).collect()
}

fn paths(pod: &Pod, recorded: &WorkloadStatus, facts: &Facts) -> Vec<String> {
    let stored = pod.placement.lasting_claims().filter_map(|claim| recorded.host_paths.get(claim).cloned());
    let current = if recorded.data_is_shared { Vec::new() } else { data_paths(pod, facts) };
    let all: BTreeSet<String> = current.into_iter().chain(stored).chain(device_paths(pod, facts)).collect();
    all.into_iter().collect()
}

fn away_entry(run: &Run<'_>, recorded: &WorkloadStatus, away: &AwayFromData) -> Regression {
    let step = away.remedy(run.input.facts, run.input.settings, run.input.now);
    let needs = format!("its return. {}: {}", step.advice, step.command.code());
    let remedy = Remedy { command: step.command.line().to_owned(), advice: step.advice };
    Regression { remedy: Some(remedy), ..entry(recorded, away.to_string(), needs) }
}

fn entry(recorded: &WorkloadStatus, message: String, needs: String) -> Regression {
    let (gate, reason) = (GateId::Workloads.as_str().to_owned(), REASON.as_str().to_owned());
    Regression { gate, reason, object: recorded.to_string(), message, needs, ..Regression::default() }
}

/// The open notifications of workloads that are away.
pub fn open_alerts(run: &Run<'_>) -> Vec<OutboxEntry> {
    run.open_for(MessageKind::Incident, REASON.as_str())
}

/// Records the new moves, and notifies of all workloads that are away.
fn report(run: &mut Run<'_>, new: Vec<String>) {
    run.status.data_left_at = Some(Time::from(run.input.now));
    for message in new {
        run.warn(message);
    }

    run.notify(run.messages().away_from_data(&run.failures()).resolves(&open_alerts(run)));
}

fn report_end(run: &mut Run<'_>) {
    // A finished run has a notification of its own for the last of its workloads.
    if run.status.phase.effective().is_terminal() && run.status.unrecovered.is_empty() {
        return;
    }

    let back = run.messages().back_with_data().resolves(&open_alerts(run));
    run.note(&back.content.headline);
    run.notify(back);
}
