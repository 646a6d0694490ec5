//! Reports each cordon with its owner. maint never removes a foreign cordon, so the operator must know who set it.
//!
//! A cordoned node gets no pods, and Longhorn neither rebuilds replicas nor starts instance managers on it. A cordon
//! therefore fails the check unless `maint hold` marks it as intended.

use super::checks::{SHOWN, checked_nodes};
use super::{PassResult, PostCheckInput};
use crate::api::names::{ANNOTATION_HOLD, ANNOTATION_OWNER, FIELD_MANAGER};
use crate::api::{Evidence, Owner, Phase, Reason, SourceId};
use crate::facts::{Maintenance, Node, Observation};
use crate::gates::reading::{active, document};
use crate::gates::{Draft, GateInput, Read};
use crate::kured::active_entries;

/// The owner of a cordon.
enum CordonOwner<'a> {
    /// A run in flight.
    Run(&'a Maintenance),
    /// A run that has ended.
    Ended(&'a Maintenance),
    /// A run whose Maintenance no longer exists.
    NoMaintenance(String),
    /// A run that cannot be identified.
    Unknown,
    /// Another field manager, or `None` if `managedFields` names none.
    Other(Option<&'a str>),
}

/// Checks all cordons.
pub(super) fn cordons<'a>(draft: &mut Draft<'a>, request: &PostCheckInput<'a>, input: &'a GateInput<'a>) -> PassResult {
    let Some(checked) = checked_nodes(draft, input) else { return String::new().into() };
    let cordoned: Vec<&Node> = checked.iter().copied().filter(|node| node.is_cordoned()).collect();
    if cordoned.is_empty() {
        return format!("0 of {} cordoned", crate::text::count(checked.len(), "node")).into();
    }
    let maintenances = maintenances(draft, request);
    for node in &cordoned {
        check_node(draft, request, node, maintenances.as_deref());
    }
    let names: Vec<&str> = cordoned.iter().map(|node| node.metadata.name.as_str()).collect();
    format!("cordoned: {}", crate::text::list(&names, SHOWN)).into()
}

/// The Maintenances, if they were read. Without the CRD, the list is empty.
pub(super) fn maintenances<'a>(draft: &mut Draft<'a>, request: &PostCheckInput<'a>) -> Option<Vec<&'a Maintenance>> {
    if request.is_dump && matches!(request.facts.maintenances, Observation::NotQueried) {
        return None;
    }
    match draft.read(SourceId::Maintenances, &request.facts.maintenances) {
        Read::Known(maintenances) => Some(maintenances),
        Read::Absent => Some(Vec::new()),
        Read::Unreadable | Read::NotQueried => None,
    }
}

fn check_node(draft: &mut Draft<'_>, request: &PostCheckInput<'_>, node: &Node, maintenances: Option<&[&Maintenance]>) {
    let name = &node.metadata.name;
    let cordoned_by = cordon_owner(draft, node, maintenances);
    let by = match &cordoned_by {
        CordonOwner::Other(Some(manager)) => format!("cordoned by {manager}"),
        CordonOwner::Other(None) if node.unschedulable => {
            "cordoned by an unknown client (no entry in managedFields)".to_owned()
        }
        CordonOwner::Other(None) => format!("cordoned by taint {} only", Node::UNSCHEDULABLE_TAINT),
        CordonOwner::Run(run) => format!("cordoned by maint run {} ({})", run.metadata.name, run.phase),
        CordonOwner::Ended(run) => {
            format!("still cordoned by maint run {}, which has ended ({})", run.metadata.name, run.phase)
        }
        CordonOwner::NoMaintenance(uid) => {
            format!("cordoned by maint for a Maintenance that no longer exists (uid {uid})")
        }
        CordonOwner::Unknown => "cordoned by maint for an unknown run".to_owned(),
    };
    let evidence = Evidence::new(format!("Node {name}"), "spec.unschedulable", &by, "not cordoned, or on hold");
    let field = format!("metadata.annotations[{ANNOTATION_HOLD}]");
    if let Some(hold) = active(draft, &evidence.object, &field, node.hold(request.now)) {
        let message = format!("node {name} is {by}, and {} put it on hold: {}", hold.author(), hold.reason);
        return draft.warn(Reason::NodeOnHold, message, evidence);
    }
    let locked = active_entries(request.facts, request.now).unwrap_or_default();
    match cordoned_by {
        CordonOwner::Run(run) if run.phase.effective() == Phase::Held => {
            draft.warn(Reason::RunHeld, format!("node {name} is {by}"), evidence);
        }
        CordonOwner::Run(run) => {
            let message = format!("node {name} is {by}: maint show {} shows its progress", run.metadata.name);
            draft.warn(Reason::TargetCordonedByOther, message, evidence);
        }
        CordonOwner::Unknown => draft.unknown(Reason::TargetCordonedByOther, format!("node {name} is {by}"), evidence),
        _ if locked.iter().any(|entry| entry.node_id == *name) => {
            let message =
                format!("node {name} is {by}, and kured holds its lock to reboot it: wait until kured is done");
            draft.block(Reason::TargetCordonedByOther, message, evidence);
        }
        _ => {
            let message = format!(
                "node {name} is {by}: it accepts no pods and its storage cannot recover; run kubectl uncordon \
                 {name}, or maint hold {name} to keep it cordoned"
            );
            draft.block(Reason::TargetCordonedByOther, message, evidence);
        }
    }
}

/// maint owns a cordon if the owner annotation exists and `managedFields` names maint's field manager.
fn cordon_owner<'a>(
    draft: &mut Draft<'_>,
    node: &'a Node,
    maintenances: Option<&[&'a Maintenance]>,
) -> CordonOwner<'a> {
    let manager = node.unschedulable_manager.as_deref();
    let text = node.metadata.annotations.get(ANNOTATION_OWNER);
    let (Some(text), true) = (text, manager == Some(FIELD_MANAGER)) else { return CordonOwner::Other(manager) };
    let field = format!("metadata.annotations[{ANNOTATION_OWNER}]");
    let owner = document::<Owner>(draft, &format!("Node {}", node.metadata.name), &field, text);
    let (Some(owner), Some(maintenances)) = (owner, maintenances) else { return CordonOwner::Unknown };
    match maintenances.iter().find(|maintenance| maintenance.metadata.uid == owner.maintenance) {
        Some(maintenance) if maintenance.in_flight() => CordonOwner::Run(maintenance),
        Some(maintenance) => CordonOwner::Ended(maintenance),
        None => CordonOwner::NoMaintenance(owner.maintenance),
    }
}
