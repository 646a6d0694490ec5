//! Gate `target`: checks the target node itself.
//!
//! Checks: at the start, the node is Ready and has no other cordon. Until hand-over, it stays cordoned for this run. At
//! verify, it is Ready with a fresh Lease and, after a reboot, a new boot ID.
//!
//! Source of truth: a cordon belongs to maint only if the owner annotation is present and `managedFields` names maint
//! as the manager of `spec.unschedulable`. The annotation alone survives an uncordon followed by a new cordon, so one
//! marker is not enough (kured#63, k8s-driver-manager#212). Only the boot ID shows a reboot, because a node can stay
//! Ready during a short one.

use std::collections::BTreeSet;

use super::support::batch::nodes_that;
use super::support::nodes;
use super::support::reading::{document, node_exists, required};
use super::{Batch, Check, GateInput, GateSpec, Options, Problem, RunContext};
use crate::api::names::{ANNOTATION_OWNER, FIELD_MANAGER};
use crate::api::{Evidence, Finding, GateId, Moment, Owner, Part, Policy, Reason, SourceId, Status, Subject, Trigger};
use crate::facts::{Lease, Node};
use crate::gates::cordon::Cordon;
use crate::kured::NodeLocks;

/// The registry entry of this gate.
pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::Target,
    moments: &[Moment::Start, Moment::Cordoned, Moment::Handover, Moment::Verify],
    reads: &[SourceId::Nodes, SourceId::Leases, SourceId::Maintenances, SourceId::DaemonSets],
    reasons: &[
        Reason::TargetNotFound,
        Reason::TargetNotReady,
        Reason::TargetCordonedByOther,
        Reason::CordonRemoved,
        Reason::NodeDidNotReboot,
        Reason::NodeAddressChanged,
        Reason::NodeClockBehind,
    ],
    default_policy: Policy::Require,
    doc: "the target node is Ready, has no other cordon, and is still cordoned for this run at hand-over",
    check,
    options: Options { unused_at, batch: Batch::UniformExcept(outliers), ..Options::DEFAULT },
};

/// The runs and kured's lock only describe a cordon that exists at the start. Gate `exclusive` requires them.
const fn unused_at(moment: Moment) -> &'static [SourceId] {
    if matches!(moment, Moment::Start) { &[] } else { &[SourceId::Maintenances, SourceId::DaemonSets] }
}

fn outliers<'a>(input: &'a GateInput<'a>) -> BTreeSet<&'a str> {
    nodes_that(input, |node| {
        let is_owned = node.metadata.annotations.contains_key(ANNOTATION_OWNER);
        is_owned || node.is_unavailable()
    })
}

/// Maximum number of node names to list when the target does not exist.
const SHOWN_NODES: usize = 10;

fn check(input: &GateInput<'_>) -> Finding {
    let mut check = Check::new(GateId::Target, input);
    let name = input.target;
    let Some(all) = required(&mut check, SourceId::Nodes, &input.facts.nodes) else {
        return check.finish_early();
    };
    let Some(node) = all.iter().find(|node| node.metadata.name == name) else {
        // A node that exists but is malformed is already recorded as an unknown.
        if !node_exists(input, name) {
            not_found(&mut check, name, &all);
        }
        return check.finish_early();
    };
    match input.moment {
        Moment::Start => {
            check_ready(&mut check, node);
            check_cordon_at_start(input, &mut check, node);
            check.finish(format!("node {name} is Ready and has no other cordon"))
        }
        Moment::Cordoned | Moment::Handover => {
            check_cordon_owned(input, &mut check, node);
            check.finish(format!("node {name} is still cordoned for this run"))
        }
        Moment::Verify | Moment::Settle => {
            check_ready(&mut check, node);
            let leases = required(&mut check, SourceId::Leases, &input.facts.leases);
            if let Some(leases) = leases {
                check_lease(input, &mut check, node, &leases);
            }
            let boot = if input.scope.reboots { ", with a new boot ID" } else { "" };
            check_rebooted(input, &mut check, node);
            check_addresses(input, &mut check, node);
            check.finish(format!("node {name} is Ready and its kubelet is reporting{boot}"))
        }
    }
}

fn not_found(check: &mut Check<'_>, name: &str, all: &[&Node]) {
    let mut known: Vec<&str> = all.iter().map(|node| node.metadata.name.as_str()).collect();
    known.sort_unstable();
    let more = known.len().saturating_sub(SHOWN_NODES);
    let more = if more == 0 { String::new() } else { format!(" and {more} more") };
    known.truncate(SHOWN_NODES);
    check.block(
        Reason::TargetNotFound,
        format!("node {name} not found; known nodes: {}{more}", known.join(", ")),
        Evidence::new(Subject::node(name), "metadata.name", "not found", "an existing node"),
    );
}

fn check_ready(check: &mut Check<'_>, node: &Node) {
    if let Some((message, since, evidence)) = nodes::not_ready(node) {
        let since_text = since.map_or_else(String::new, |since| format!(", since {since}"));
        check.push(Problem::block(Reason::TargetNotReady, format!("{message}{since_text}"), evidence).since(since));
    }
}

/// Reads the owner annotation. An invalid one is an unknown, because it may belong to this run.
fn owner(check: &mut Check<'_>, node: &Node) -> Option<Owner> {
    let text = node.metadata.annotations.get(ANNOTATION_OWNER)?;
    document(check, &Subject::node(&node.metadata.name), &owner_field(), text)
}

fn owner_field() -> String {
    format!("metadata.annotations[{ANNOTATION_OWNER}]")
}

fn manager(node: &Node) -> String {
    node.unschedulable_manager.as_ref().map_or_else(|| "an unknown field manager".to_owned(), Clone::clone)
}

fn check_cordon_at_start(input: &GateInput<'_>, check: &mut Check<'_>, node: &Node) {
    let is_own = match (owner(check, node), input.run) {
        (Some(owner), Some(run)) => run.maintenance_uid == owner.maintenance,
        _ => false,
    };
    let name = &node.metadata.name;
    let object = Subject::node(name);
    let (state, cordon, evidence) = if let Some((why, field, value)) = node.departure() {
        let sign = if field == "spec.taints" { "taint" } else { "since" };
        (format!("{why} ({sign} {value})"), None, Evidence::new(&object, field, value, format!("not {why}")))
    } else if !node.is_cordoned() || (is_own && node.is_cordoned_by_maint()) {
        return;
    } else {
        let locks = NodeLocks::from_facts(input.facts, input.now);
        let Some(cordon) = Cordon::on_node(node, input.facts, &locks, input.now) else { return };
        let (field, value) = match node.unschedulable {
            true => ("spec.unschedulable", format!("true, set by {}", manager(node))),
            false => ("spec.taints", Node::UNSCHEDULABLE_TAINT.to_owned()),
        };
        (cordon.owner.to_string(), Some(cordon), Evidence::new(&object, field, value, "not cordoned"))
    };
    let outlook = cordon.as_ref().and_then(Cordon::outlook);
    let reason = Reason::TargetCordonedByOther;
    let problem = match input.trigger {
        Trigger::Unattended => {
            let advice = cordon.as_ref().map_or_default(|cordon| format!(": {}", cordon.remedy.advice(name)));
            Problem::block(reason, format!("node {name} is {state}{advice}"), evidence)
        }
        // Its owner removes this cordon.
        Trigger::Manual if outlook.is_some() => Problem::warn(reason, format!("node {name} is {state}"), evidence),
        Trigger::Manual => {
            let message = format!("node {name} is {state}; a manual run continues and leaves this cordon in place");
            Problem::warn(reason, message, evidence)
        }
    };
    check.push(match outlook {
        Some(outlook) => problem.with_outlook(outlook),
        None => problem,
    });
}

fn check_cordon_owned(input: &GateInput<'_>, check: &mut Check<'_>, node: &Node) {
    let Some(run) = require_run(input, check) else { return };
    let owner = owner(check, node);
    if check.is_blocking() {
        return;
    }
    let name = &node.metadata.name;
    let object = Subject::node(name);
    let (message, evidence) = if !node.unschedulable {
        let message = format!("node {name} was uncordoned during this run");
        (message, Evidence::new(&object, "spec.unschedulable", "false", "true"))
    } else if owner.as_ref().is_none_or(|owner| owner.maintenance != run.maintenance_uid) {
        let observed = owner.map_or_else(|| "missing".to_owned(), |owner| format!("uid {}", owner.maintenance));
        let message =
            format!("node {name} is cordoned, but no longer for this run: the owner annotation is {observed}");
        (message, Evidence::new(&object, owner_field(), observed, format!("uid {}", run.maintenance_uid)))
    } else if !run.was_unschedulable && !node.is_cordoned_by_maint() {
        // The node was uncordoned and cordoned again, which keeps the annotation. Pods may have been scheduled in
        // between.
        let set_by = manager(node);
        let message = format!("maint's cordon on node {name} was removed and set again by {set_by}");
        (message, Evidence::new(&object, "managedFields of spec.unschedulable", set_by, FIELD_MANAGER))
    } else {
        return;
    };
    check.block(Reason::CordonRemoved, message, evidence);
}

fn check_lease(input: &GateInput<'_>, check: &mut Check<'_>, node: &Node, leases: &[&Lease]) {
    let lease = nodes::lease_of(leases, input.target);
    let Some(Problem { status, reason, message, evidence, .. }) = nodes::lease_problem(input, node, lease) else {
        return;
    };
    let (reason, message) = match (status, reason) {
        (_, Reason::NodeClockBehind) => (reason, message),
        (Status::Block, _) => (Reason::TargetNotReady, format!("the kubelet is not reporting: {message}")),
        _ => (Reason::TargetNotReady, message),
    };
    check.push(Problem::new(status, reason, message, evidence));
}

fn check_rebooted(input: &GateInput<'_>, check: &mut Check<'_>, node: &Node) {
    if !input.scope.reboots {
        return;
    }
    let Some(run) = require_run(input, check) else { return };
    let name = &node.metadata.name;
    let evidence =
        |value: &str, expected: &str| Evidence::new(Subject::node(name), "status.nodeInfo.bootID", value, expected);
    let Some(before) = run.boot_id_before.as_deref().filter(|before| !before.is_empty()) else {
        check.unknown(
            Reason::NodeDidNotReboot,
            format!("cannot verify that node {name} rebooted: the previous boot ID was not recorded"),
            evidence(&node.boot_id, "a new boot ID"),
        );
        return;
    };
    if node.boot_id.is_empty() {
        let message = format!("cannot verify that node {name} rebooted: its boot ID is empty");
        check.unknown(Reason::NodeDidNotReboot, message, evidence("", &format!("a boot ID other than {before}")));
    } else if node.boot_id == before {
        let message = format!("node {name} did not reboot: its boot ID is unchanged");
        check.block(Reason::NodeDidNotReboot, message, evidence(before, &format!("a boot ID other than {before}")));
    }
}

/// A changed address can explain why a tunnel or an etcd member does not recover (k3s#519, k3s#1170). It only warns,
/// because leased addresses change legitimately and other gates detect any resulting failure.
fn check_addresses(input: &GateInput<'_>, check: &mut Check<'_>, node: &Node) {
    let Some(run) = input.run else { return };
    let now = node.addresses();
    if run.addresses_before.iter().all(|address| now.contains(address)) {
        return;
    }
    let (name, before) = (&node.metadata.name, run.addresses_before.join(", "));
    let now = if now.is_empty() { "none".to_owned() } else { now.join(", ") };
    let message = format!("the addresses of node {name} changed from {before} to {now}");
    let evidence = Evidence::new(Subject::node(name), "status.addresses", now, before);
    check.warn(Reason::NodeAddressChanged, message, evidence);
}

/// Returns the run, or records an unknown if there is none.
fn require_run<'a>(input: &GateInput<'a>, check: &mut Check<'_>) -> Option<&'a RunContext> {
    if input.run.is_none() {
        check.unknown(
            Reason::ObservationFailed,
            format!("cannot evaluate moment {} without a run", input.moment),
            Evidence::new(Part::Run, "the run", "none", "the Maintenance of this run"),
        );
    }
    input.run
}

#[cfg(test)]
mod tests;
