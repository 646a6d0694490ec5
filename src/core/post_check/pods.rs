//! Check `pods`: the workloads and the pods without a controller have survived the boots.
//!
//! A workload that a boot has broken blocks. One that was failing regardless of it is only named, and any other that
//! lacks Ready pods warns. DaemonSets and static pods have their own checks.

use std::collections::BTreeMap;

use super::onset::{self, Onset};
use super::{PassResult, PostCheckInput, SHOWN, checks};
use crate::api::{Evidence, Reason, SourceId, Status};
use crate::facts::{Facts, Node, Pod};
use crate::gates::other_pods::is_small_cluster;
use crate::gates::reading::require_readable;
use crate::gates::recovery::{self, Key, Workload};
use crate::gates::{Draft, GateInput, Problem};
use crate::text::{count, list};
use crate::working::{is_live, is_working};

pub(super) fn pods<'a>(draft: &mut Draft<'a>, request: &PostCheckInput<'a>, input: &'a GateInput<'a>) -> PassResult {
    if checks::checked_nodes(draft, input).is_none() {
        return String::new().into();
    }
    if !is_small_cluster(input.facts, input.settings) {
        return "pods were not checked, because the cluster has more nodes than capacity_max_nodes".to_owned().into();
    }
    require_readable(draft, SourceId::WorkloadDeployments, &input.facts.workload_deployments);
    let read = if request.is_dump { read_dump(draft, input) } else { recovery::read(draft, input) };
    let Some(workloads) = read else { return String::new().into() };
    let controlled = workloads
        .into_iter()
        .map(|((namespace, kind, name), workload)| (format!("{kind} {namespace}/{name}"), workload));
    let is_bare = |pod: &&Pod| pod.controller.is_none() && !pod.mirror && pod.restarts_always && !pod.is_terminating();
    let bare = input.facts.workload_pods.valid().filter(is_bare);
    let bare = bare.filter(|pod| !pod.is_finished() || onset::is_rejected(pod)).map(|pod| {
        (
            format!("Pod {}", pod.metadata.full_name()),
            Workload { pods: vec![pod], desired: Some(1), create_failure: None },
        )
    });
    let mut excused = Vec::new();
    for (object, workload) in controlled.chain(bare) {
        if is_excused(draft, input, &object, &workload) {
            excused.push(object);
        }
    }
    let has_controllers = input.facts.replica_sets.known().is_some() && input.facts.stateful_sets.known().is_some();
    let note =
        if has_controllers { "" } else { "; only existing pods were checked, because the dump lacks controllers" };
    match excused.len() {
        0 => format!("no workload lacks Ready pods{note}"),
        failing => {
            let (failing, names) = (count(failing, "workload"), list(&excused, SHOWN));
            format!("no boot is known to have broken a workload ({failing} failing for other reasons: {names}){note}")
        }
    }
    .into()
}

/// Reads the workloads of a dump, which need not have their controllers or all pods.
fn read_dump<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>) -> Option<BTreeMap<Key<'a>, Workload<'a>>> {
    let Facts { workload_pods: pods, replica_sets, stateful_sets, .. } = input.facts;
    require_readable(draft, SourceId::WorkloadPods, pods);
    require_readable(draft, SourceId::ReplicaSets, replica_sets);
    require_readable(draft, SourceId::StatefulSets, stateful_sets);
    if pods.known().is_none() {
        let evidence = Evidence::new(SourceId::WorkloadPods.as_str(), "read", "incomplete", "a list");
        draft.warn(Reason::NotAsked, "pods were not checked, because the dump does not have all of them", evidence);
        return None;
    }
    Some(recovery::group(pods.valid().collect(), replica_sets.valid().collect(), stateful_sets.valid().collect()))
}

/// Reports a workload that lacks Ready pods. Returns true instead if that is not due to the boot of a checked node.
fn is_excused(draft: &mut Draft<'_>, input: &GateInput<'_>, object: &str, workload: &Workload<'_>) -> bool {
    let works = |pod: &Pod| is_working(pod, input.now);
    let (ready, desired) = (workload.count(works), workload.desired.unwrap_or_else(|| workload.count(is_live)));
    if ready >= desired {
        return false;
    }
    let node_of = |pod: &Pod| input.facts.nodes.named(pod.node_name.as_deref()?);
    let is_old = |pod: &Pod| {
        node_of(pod).is_some_and(|node| node.is_ignored(input.settings))
            || onset::is_unrelated(input.facts, pod, input.now)
    };
    let (old, new): (Vec<&Pod>, Vec<&Pod>) =
        workload.pods.iter().copied().filter(|pod| is_live(pod) && !works(pod)).partition(|pod| is_old(pod));
    if usize::try_from(desired - ready).is_ok_and(|missing| missing <= old.len()) {
        return true;
    }
    let broken_by = |pod: &&Pod| -> Option<&Node> {
        let node = node_of(pod).filter(|node| !node.is_ignored(input.settings))?;
        let is_at_boot =
            || onset::at(node, pod, input.now) == Onset::AtBoot || onset::has_not_started_since(input.facts, node, pod);
        let has_failed = is_live(pod) && !works(pod) && is_at_boot();
        (has_failed || new.iter().any(|successor| onset::was_lost_at(node, pod, successor))).then_some(node)
    };
    let cause = match new.as_slice() {
        [] => workload.shortfall_cause(works),
        _ => Workload { pods: new.clone(), ..*workload }.shortfall_cause(works),
    };
    let is_superseded = |node: &Node| onset::is_superseded(input.facts, input.settings, node, input.now);
    let (status, message) = match workload.pods.iter().filter_map(broken_by).min_by_key(|node| is_superseded(node)) {
        Some(node) => (
            if is_superseded(node) { Status::Warn } else { checks::severity(input) },
            format!(
                "{object} has not recovered from the boot of {} ({ready}/{desired} Ready): {cause}",
                node.metadata.name
            ),
        ),
        None => (Status::Warn, format!("{object} lacks pods ({ready}/{desired} Ready): {cause}; {}", onset::UNKNOWN)),
    };
    let evidence = Evidence::new(object, "Ready pods", ready.to_string(), format!(">= {desired}"));
    draft.push(Problem::new(status, Reason::WorkloadNotRecovered, message, evidence));
    false
}
