//! Cordons with their owner. A cordon that we did not set is never removed, so a person must know whose it is.
//!
//! A node that stays cordoned takes no pods, and Longhorn neither rebuilds nor starts instance managers on it. So a
//! cordon that nobody says is wanted is a fault; `maint hold` says that it is.

use super::checks::{checked_nodes, some_of};
use super::{PassResult, PostCheckInput};
use crate::api::names::{ANNOTATION_HOLD, ANNOTATION_OWNER, FIELD_MANAGER};
use crate::api::{Evidence, Hold, Owner, Reason, SourceId, is_expired};
use crate::facts::{Maintenance, Node, Observation};
use crate::gates::reading::document;
use crate::gates::{Draft, GateInput, Read};

/// Whose a cordon is.
enum CordonOwner<'a> {
    /// Of a run of ours that is at work.
    Run(&'a Maintenance),
    /// Of a run of ours that is over.
    Ended(&'a Maintenance),
    /// Ours, and there is no such record any more.
    NoRecord(String),
    /// Ours, and whose run it was is not known.
    Unknown,
    /// Of this field manager; none where `managedFields` name nobody.
    Other(Option<&'a str>),
}

/// Who has cordoned what.
pub(super) fn cordons<'a>(draft: &mut Draft<'a>, request: &PostCheckInput<'a>, input: &'a GateInput<'a>) -> PassResult {
    let Some(checked) = checked_nodes(draft, input) else { return String::new().into() };
    let cordoned: Vec<&Node> = checked.iter().copied().filter(|node| node.is_cordoned()).collect();
    if cordoned.is_empty() {
        return format!("none of {} nodes is cordoned", checked.len()).into();
    }
    let records = records(draft, request);
    for node in &cordoned {
        check_node(draft, request, node, records.as_deref());
    }
    let names: Vec<&str> = cordoned.iter().map(|node| node.metadata.name.as_str()).collect();
    format!("cordoned: {}", some_of(&names)).into()
}

/// The records, where they were read; without their CRD there are none.
fn records<'a>(draft: &mut Draft<'a>, request: &PostCheckInput<'a>) -> Option<Vec<&'a Maintenance>> {
    if request.is_dump && matches!(request.facts.maintenances, Observation::NotAsked) {
        return None;
    }
    match draft.read(SourceId::Maintenances, &request.facts.maintenances) {
        Read::Known(records) => Some(records),
        Read::Absent => Some(Vec::new()),
        Read::Unreadable | Read::NotQueried => None,
    }
}

fn check_node(draft: &mut Draft<'_>, request: &PostCheckInput<'_>, node: &Node, records: Option<&[&Maintenance]>) {
    let name = &node.metadata.name;
    let cordoned_by = cordon_owner(draft, node, records);
    let by = match &cordoned_by {
        CordonOwner::Other(Some(manager)) => format!("cordoned by {manager}"),
        CordonOwner::Other(None) if node.unschedulable => {
            "cordoned by somebody whom managedFields do not name".to_owned()
        }
        CordonOwner::Other(None) => format!("cordoned by taint {} only", Node::UNSCHEDULABLE_TAINT),
        CordonOwner::Run(run) => format!("cordoned by our run {} ({})", run.metadata.name, run.phase),
        CordonOwner::Ended(run) => {
            format!("still cordoned by our run {}, which is over ({})", run.metadata.name, run.phase)
        }
        CordonOwner::NoRecord(uid) => format!("cordoned by a run of ours whose record is gone (uid {uid})"),
        CordonOwner::Unknown => "cordoned by a run of ours that cannot be told".to_owned(),
    };
    let evidence = Evidence::new(format!("Node {name}"), "spec.unschedulable", &by, "not cordoned, or on hold");
    if let Some(hold) = active_hold(draft, request, node) {
        let message = format!("node {name} is {by}, and {} holds it: {}", hold.by, hold.reason);
        return draft.warn(Reason::NodeOnHold, message, evidence);
    }
    match cordoned_by {
        CordonOwner::Run(run) => {
            let message = format!("node {name} is {by}: maint show {} tells how far it is", run.metadata.name);
            draft.warn(Reason::TargetCordonedByOther, message, evidence);
        }
        CordonOwner::Unknown => draft.unknown(Reason::TargetCordonedByOther, format!("node {name} is {by}"), evidence),
        _ => {
            let message = format!(
                "node {name} is {by}: it takes no pods and no storage heals on it; a person says kubectl uncordon {name}, or maint hold {name} to keep it so"
            );
            draft.block(Reason::TargetCordonedByOther, message, evidence);
        }
    }
}

/// A cordon is ours if the owner annotation is there and `managedFields` name our field manager.
fn cordon_owner<'a>(draft: &mut Draft<'_>, node: &'a Node, records: Option<&[&'a Maintenance]>) -> CordonOwner<'a> {
    let manager = node.unschedulable_manager.as_deref();
    let text = node.metadata.annotations.get(ANNOTATION_OWNER);
    let (Some(text), true) = (text, manager == Some(FIELD_MANAGER)) else { return CordonOwner::Other(manager) };
    let field = format!("metadata.annotations[{ANNOTATION_OWNER}]");
    let owner = document::<Owner>(draft, &format!("Node {}", node.metadata.name), &field, text);
    let (Some(owner), Some(records)) = (owner, records) else { return CordonOwner::Unknown };
    match records.iter().find(|record| record.metadata.uid == owner.maintenance) {
        Some(record) if record.in_flight() => CordonOwner::Run(record),
        Some(record) => CordonOwner::Ended(record),
        None => CordonOwner::NoRecord(owner.maintenance),
    }
}

/// The hold of a node that is not over.
fn active_hold(draft: &mut Draft<'_>, request: &PostCheckInput<'_>, node: &Node) -> Option<Hold> {
    let text = node.metadata.annotations.get(ANNOTATION_HOLD)?;
    let field = format!("metadata.annotations[{ANNOTATION_HOLD}]");
    let hold = document::<Hold>(draft, &format!("Node {}", node.metadata.name), &field, text)?;
    (!is_expired(hold.until, request.now)).then_some(hold)
}
