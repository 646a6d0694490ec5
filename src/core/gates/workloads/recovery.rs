//! Checks that the workloads that a run disrupts get their Ready pods back, and that its node keeps its devices.
//!
//! Pods are counted directly. This works for any controller, and a controller's status is stale while the controller
//! manager is down. The ReplicaSets of one Deployment are counted together, so a rollout during the run has no effect.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use crate::api::v1alpha1::WorkloadStatus;
use crate::api::{Evidence, GateId, Reason, SourceId};
use crate::drain::is_failing;
use crate::facts::{Metadata, Node, Pod, ReplicaSet, StatefulSet};
use crate::gates::support::listing::read_built_in;
use crate::gates::support::parallel::OtherRuns;
use crate::gates::{Draft, GateInput};
use crate::text::excerpt;

/// The sources needed to record and check a run's workloads. The Maintenances supply the namespaces to list.
pub(crate) const READS: [SourceId; 4] =
    [SourceId::WorkloadPods, SourceId::ReplicaSets, SourceId::StatefulSets, SourceId::Maintenances];

/// Kinds whose desired count is zero if no matching ReplicaSet or StatefulSet exists.
const SCALED_KINDS: [&str; 3] = ["Deployment", "ReplicaSet", "StatefulSet"];

/// Namespace, kind and name of a controller.
pub(crate) type Key<'a> = (&'a str, &'a str, &'a str);

/// The current state of a workload.
#[derive(Default)]
pub(crate) struct Workload<'a> {
    pub pods: Vec<&'a Pod>,
    /// None for a controller that maint does not read.
    pub desired: Option<i64>,
    pub create_failure: Option<&'a str>,
}

impl Workload<'_> {
    pub fn count(&self, counts: impl Fn(&Pod) -> bool) -> i64 {
        self.pods.iter().map(|pod| i64::from(counts(pod))).sum()
    }

    pub fn shortfall_cause(&self) -> String {
        let failing = self.pods.iter().filter(|pod| !pod.is_ready());
        match (self.create_failure, failing.min_by_key(|pod| (pod.is_finished(), pod.is_terminating()))) {
            (Some(message), _) => format!("its pods cannot be created ({})", excerpt(message)),
            (None, Some(pod)) => format!("pod {}: {}", pod.metadata.name, pod.not_ready_reason()),
            (None, None) => "its controller has created no replacement".to_owned(),
        }
    }
}

/// Whether a controller is expected to keep such a pod running. DaemonSet pods are checked separately.
pub(in crate::gates) fn is_replaced(pod: &Pod) -> bool {
    match pod.controller.as_ref().map(|owner| owner.kind.as_str()) {
        None | Some("DaemonSet" | "Node") => false,
        Some(kind) => SCALED_KINDS.contains(&kind) || pod.restarts_always,
    }
}

fn key_of(set: &ReplicaSet) -> Key<'_> {
    match &set.controller {
        Some(owner) => (&set.metadata.namespace, &owner.kind, &owner.name),
        None => (&set.metadata.namespace, "ReplicaSet", &set.metadata.name),
    }
}

/// A controller that is being deleted creates no pods.
const fn desired(controller: &Metadata, replicas: i64) -> i64 {
    if controller.deletion_timestamp.is_some() { 0 } else { replicas }
}

/// Reads all workloads. If a list is incomplete, records an unknown in the draft and returns `None`.
pub(crate) fn read<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>) -> Option<BTreeMap<Key<'a>, Workload<'a>>> {
    let facts = input.facts;
    let pods = read_built_in(draft, SourceId::WorkloadPods, &facts.workload_pods).filter(|list| list.complete)?;
    let replica_sets = read_built_in(draft, SourceId::ReplicaSets, &facts.replica_sets).filter(|list| list.complete)?;
    let stateful_sets =
        read_built_in(draft, SourceId::StatefulSets, &facts.stateful_sets).filter(|list| list.complete)?;
    Some(group(pods.items, replica_sets.items, stateful_sets.items))
}

/// Groups the pods by workload.
pub(crate) fn group<'a>(
    pods: Vec<&'a Pod>,
    replica_sets: Vec<&'a ReplicaSet>,
    stateful_sets: Vec<&'a StatefulSet>,
) -> BTreeMap<Key<'a>, Workload<'a>> {
    let mut workloads: BTreeMap<Key<'a>, Workload<'a>> = BTreeMap::new();
    let mut owners: BTreeMap<Key<'a>, Key<'a>> = BTreeMap::new();
    for set in replica_sets {
        owners.insert((&set.metadata.namespace, "ReplicaSet", &set.metadata.name), key_of(set));
        let workload = workloads.entry(key_of(set)).or_default();
        workload.desired = Some(workload.desired.unwrap_or(0).saturating_add(desired(&set.metadata, set.replicas)));
        workload.create_failure = workload.create_failure.or(set.failure.as_deref());
    }
    for set in stateful_sets {
        workloads.entry((&set.metadata.namespace, "StatefulSet", &set.metadata.name)).or_default().desired =
            Some(desired(&set.metadata, set.replicas));
    }
    for pod in pods {
        if let Some(owner) = pod.controller.as_ref().filter(|_| is_replaced(pod)) {
            let key: Key<'a> = (&pod.metadata.namespace, &owner.kind, &owner.name);
            workloads.entry(owners.get(&key).copied().unwrap_or(key)).or_default().pods.push(pod);
        }
    }
    workloads
}

/// The workloads with a Ready pod on the target, or why they could not be read.
pub(crate) fn affected(input: &GateInput<'_>) -> Result<Vec<WorkloadStatus>, String> {
    let mut draft = Draft::new(GateId::Workloads, input);
    let is_affected = |pod: &&Pod| is_replaced(pod) && pod.is_ready() && pod.node_name.as_deref() == Some(input.target);
    let workloads = match read_built_in(&mut draft, SourceId::TargetPods, &input.facts.target_pods) {
        Some(pods) if pods.items.iter().any(is_affected) => read(&mut draft, input),
        _ => None,
    };
    if draft.is_blocking() {
        return Err(draft.finish("").message);
    }
    let other_runs = OtherRuns::of(input);
    let is_starting =
        |pod: &Pod| !(pod.is_ready() || pod.is_terminating() || pod.is_finished() || is_failing(pod, input.now));
    let to_status = |((namespace, kind, name), workload): (Key<'_>, Workload<'_>)| {
        // The replacements of other runs' pods count as Ready. Otherwise they would later stand in for this run's.
        let returning = workload.count(is_starting).min(other_runs.members(&format!("{kind} {namespace}/{name}")));
        WorkloadStatus {
            kind: kind.to_owned(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            ready: workload.count(Pod::is_ready) + returning,
        }
    };
    Ok(workloads
        .into_iter()
        .flatten()
        .filter(|(_, workload)| workload.pods.iter().any(is_affected))
        .map(to_status)
        .collect())
}

/// Whether a pod is not Ready because of another run: it is on that run's node, or was created after this run's drain.
fn is_of_other_run(input: &GateInput<'_>, other_runs: &OtherRuns<'_>, pod: &Pod) -> bool {
    let node = pod.node_name.as_deref().unwrap_or_default();
    // A ReplicaSet replaces a pod as soon as it terminates.
    let is_replaced = pod.is_finished() || (pod.is_terminating() && !pod.is_controlled_by("StatefulSet"));
    let committed = input.run.and_then(|run| run.committed_at);
    let is_new = pod.metadata.created.zip(committed).is_some_and(|(created, committed)| created > committed);
    !pod.is_ready() && !is_replaced && node != input.target && (is_new || other_runs.has(node))
}

/// Warns about each kind of device of which the node offers less than before its maintenance, and returns their names.
pub(crate) fn check_devices<'b>(draft: &mut Draft<'_>, node: &Node, before: &'b BTreeMap<String, i64>) -> Vec<&'b str> {
    let (name, mut lost) = (&node.metadata.name, Vec::new());
    for (device, before) in before {
        let now = node.devices.allocatable(device);
        if now < *before {
            let message =
                format!("node {name} offered {before} of {device} before its maintenance and offers {now} now");
            draft.warn(Reason::DeviceMissing, message, device_evidence(node, device, *before));
            lost.push(device.as_str());
        }
    }
    lost
}

/// The evidence that a node offers too few of a device.
pub(crate) fn device_evidence(node: &Node, device: &str, expected: i64) -> Evidence {
    let (object, field) = (format!("Node {}", node.metadata.name), format!("status.allocatable[{device}]"));
    Evidence::new(object, field, node.devices.allocatable(device).to_string(), format!(">= {expected}"))
}

/// Blocks for each recorded workload that has fewer Ready pods than before, unless it was scaled down. A lost device
/// only warns.
pub(super) fn check<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>) {
    // Gate `nodes-ready` reports a failure to read the nodes.
    if let Some((run, node)) = input.run.zip(input.facts.nodes.named(input.target)) {
        check_devices(draft, node, &run.devices_before);
    }
    let Some(run) = input.run.filter(|run| !run.workloads.is_empty()) else { return };
    let Some(mut workloads) = read(draft, input) else { return };
    let other_runs = OtherRuns::of(input);
    for WorkloadStatus { kind, namespace, name, ready: before } in &run.workloads {
        let workload = workloads.remove(&(namespace.as_str(), kind.as_str(), name.as_str())).unwrap_or_default();
        let desired = workload.desired.unwrap_or(if SCALED_KINDS.contains(&kind.as_str()) { 0 } else { *before });
        let (ready, expected) = (workload.count(Pod::is_ready), desired.min(*before));
        let object = format!("{kind} {namespace}/{name}");
        let theirs = workload.count(|pod| is_of_other_run(input, &other_runs, pod)).min(other_runs.members(&object));
        if ready + theirs >= expected {
            continue;
        }
        let message = format!("{object} has not recovered ({ready}/{expected} Ready): {}", workload.shortfall_cause());
        let evidence = Evidence::new(object, "Ready pods", ready.to_string(), format!(">= {expected}"));
        // A node that was cordoned before the run stays cordoned, so a pod that needs it cannot come back.
        if run.was_unschedulable && ready + workload.count(|pod| pod.unschedulable().is_some()) >= expected {
            draft.warn(Reason::WorkloadNotRecovered, message, evidence);
        } else {
            draft.block(Reason::WorkloadNotRecovered, message, evidence);
        }
    }
}
