//! What is no gate: named nodes, DaemonSets, clocks, boots.

use super::{PassResult, PostCheckInput};
use crate::api::names::ANNOTATION_PROVEN;
use crate::api::{Evidence, Policy, Reason, SourceId, Status, VerifiedBoot};
use crate::facts::{DaemonSet, Lease, Node};
use crate::gates::reading::{document, required};
use crate::gates::{Draft, GateInput, clocks as compared, nodes as nodes_of};

/// Names that a sentence spells out.
const SHOWN: usize = 5;
/// Age in seconds of the controller manager's Lease from which what it counts proves nothing: it renews every two.
const CONTROLLER_SECONDS: i64 = 40;

/// `a, b, c, d, e and 2 more`
pub(crate) fn some_of(names: &[&str]) -> String {
    crate::text::list(names, SHOWN)
}

/// The nodes that are judged: those that were asked for, all control-plane nodes, none that the settings leave out.
pub(super) fn checked_nodes<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>) -> Option<Vec<&'a Node>> {
    let all = required(draft, SourceId::Nodes, &input.facts.nodes)?;
    Some(nodes_of::others(input, &all))
}

/// The nodes that were named are there, and there is a node at all.
pub(super) fn nodes<'a>(draft: &mut Draft<'a>, request: &PostCheckInput<'a>, input: &'a GateInput<'a>) -> PassResult {
    let Some(all) = required(draft, SourceId::Nodes, &request.facts.nodes) else { return String::new().into() };
    let names: Vec<&str> = all.iter().map(|node| node.metadata.name.as_str()).collect();
    for name in request.nodes.iter().filter(|name| !names.contains(&name.as_str())) {
        let message = format!("there is no node {name}; there are: {}", some_of(&names));
        let evidence = Evidence::new(format!("Node {name}"), "metadata.name", "not found", "an existing node");
        draft.block(Reason::TargetNotFound, message, evidence);
    }
    if names.is_empty() {
        let evidence = Evidence::new("nodes", "count", "0", "at least one");
        draft.unknown(Reason::ObservationFailed, "the API lists no node at all, so nothing is proven", evidence);
    }
    let checked = nodes_of::others(input, &all);
    let checked: Vec<&str> = checked.iter().map(|node| node.metadata.name.as_str()).collect();
    match (checked.len(), names.len()) {
        (some, all) if some == all => format!("{all} nodes: {}", some_of(&checked)),
        (some, all) => format!("{some} of {all} nodes are judged: {}", some_of(&checked)),
    }
    .into()
}

/// Every pod that a DaemonSet wants is there and Ready. What its controller counted proves something only while the
/// controller manager lives. The policy of gate `workloads` says what it is worth.
pub(super) fn daemon_sets<'a>(
    draft: &mut Draft<'a>,
    request: &PostCheckInput<'a>,
    input: &'a GateInput<'a>,
) -> PassResult {
    let Some(all) = required(draft, SourceId::DaemonSets, &request.facts.daemon_sets) else {
        return String::new().into();
    };
    check_controller_manager(draft, request);
    let policy = crate::gates::spec_of(crate::api::GateId::Workloads).map(|gate| gate.policy(input.settings));
    let severity = if policy == Some(Policy::Require) { Status::Block } else { Status::Warn };
    // A node that is left out and not Ready lacks one pod of each; counts cannot say more than that.
    let is_away = |node: &&Node| nodes_of::not_ready(node).is_some() && nodes_of::is_ignored(input.settings, node);
    let excused = i64::try_from(request.facts.nodes.good().filter(is_away).count()).unwrap_or(0);
    for one in &all {
        daemon_set(draft, one, if one.desired.saturating_sub(one.ready) <= excused { Status::Warn } else { severity });
    }
    let pods: i64 = all.iter().map(|one| one.ready).sum();
    format!("all {} DaemonSets have a Ready pod on each of their nodes ({pods} pods)", all.len()).into()
}

fn daemon_set(draft: &mut Draft<'_>, one: &DaemonSet, severity: Status) {
    let name = format!("{}/{}", one.metadata.namespace, one.metadata.name);
    let object = format!("DaemonSet {name}");
    if one.ready < one.desired {
        let message = format!("DaemonSet {name} has {} of {} pods Ready", one.ready, one.desired);
        let evidence = Evidence::new(object, "status.numberReady", one.ready.to_string(), one.desired.to_string());
        draft.add(severity, Reason::DaemonSetPodNotReady, message, None, vec![evidence]);
    } else if one.metadata.generation.is_some_and(|generation| generation > one.observed_generation) {
        let message =
            format!("what DaemonSet {name} counts is older than its last change: nothing has looked at it yet");
        let expected = one.metadata.generation.map(|generation| generation.to_string()).unwrap_or_default();
        let evidence =
            Evidence::new(object, "status.observedGeneration", one.observed_generation.to_string(), expected);
        draft.unknown(Reason::ObservationStale, message, evidence);
    }
}

/// The controller manager is alive, where it keeps a Lease (kubeadm, k3s and RKE2 do).
fn check_controller_manager<'a>(draft: &mut Draft<'a>, request: &PostCheckInput<'a>) {
    let Some(leases) = required(draft, SourceId::Leases, &request.facts.leases) else { return };
    let is_its =
        |lease: &&&Lease| lease.metadata.namespace == "kube-system" && lease.metadata.name == "kube-controller-manager";
    let Some(lease) = leases.iter().find(is_its) else { return };
    let age = lease.renew_time.map(|renewed| request.now.duration_since(renewed).as_secs());
    if age.is_some_and(|age| age <= CONTROLLER_SECONDS) {
        return;
    }
    let renewed_ago = age.map_or_else(|| "never".to_owned(), |age| format!("{age} s ago"));
    let message = format!(
        "the controller manager renewed its Lease {renewed_ago}: what it counts of DaemonSets and others may be older than the power-on"
    );
    let object = "Lease kube-system/kube-controller-manager";
    let evidence = Evidence::new(object, "spec.renewTime", renewed_ago, format!("<= {CONTROLLER_SECONDS} s ago"));
    draft.unknown(Reason::ObservationStale, message, evidence);
}

/// Our clock and those of the nodes agree.
pub(super) fn clocks<'a>(draft: &mut Draft<'a>, _: &PostCheckInput<'a>, input: &'a GateInput<'a>) -> PassResult {
    compared::compare(input, draft);
    "our clock and those of the nodes agree".to_owned().into()
}

/// Which boots a run or a post-check has proven. A boot that nobody has proven yet is no fault: this check is what it
/// lacks.
pub(super) fn boots<'a>(draft: &mut Draft<'a>, _: &PostCheckInput<'a>, input: &'a GateInput<'a>) -> PassResult {
    let Some(checked) = checked_nodes(draft, input) else { return String::new().into() };
    let field = "status.nodeInfo.bootID";
    let (mut boot_evidence, mut unverified) = (Vec::new(), Vec::new());
    for node in checked {
        let name = &node.metadata.name;
        let object = format!("Node {name}");
        if node.boot_id.is_empty() {
            let evidence = Evidence::new(object, field, "empty", "a boot ID");
            draft.unknown(Reason::ObservationMalformed, format!("node {name} tells no boot ID"), evidence);
            continue;
        }
        let at = format!("metadata.annotations[{ANNOTATION_PROVEN}]");
        let text = node.metadata.annotations.get(ANNOTATION_PROVEN);
        let verified = text.and_then(|text| document::<VerifiedBoot>(draft, &object, &at, text));
        if verified.as_ref().is_some_and(|verified| verified.boot_id == node.boot_id) {
            boot_evidence.push(Evidence::new(object, field, &node.boot_id, "the proven one"));
        } else {
            let before = verified
                .map_or_else(|| "none".to_owned(), |verified| format!("{} at {}", verified.boot_id, verified.at));
            boot_evidence.push(Evidence::new(object, field, &node.boot_id, format!("proven before: {before}")));
            unverified.push(name.as_str());
        }
    }
    let pass = match unverified.as_slice() {
        [] => format!("all {} nodes are on the boot that was found good last", boot_evidence.len()),
        names => format!(
            "{} of {} nodes booted since they were last found good: {}",
            names.len(),
            boot_evidence.len(),
            some_of(names)
        ),
    };
    PassResult { pass, evidence: boot_evidence }
}
