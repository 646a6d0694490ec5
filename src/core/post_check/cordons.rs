//! Reports each cordon with its owner. maint never removes a foreign cordon, so the operator must know who set it.
//!
//! A cordoned node gets no pods, and Longhorn neither rebuilds replicas nor starts instance managers on it. A cordon
//! therefore fails the check unless `maint hold` marks it as intended.

use super::checks::{SHOWN, checked_nodes};
use super::{PassResult, PostCheckInput};
use crate::api::names::{ANNOTATION_HOLD, ANNOTATION_OWNER};
use crate::api::{Evidence, Owner, Phase, Reason, SourceId, Subject};
use crate::facts::stop::Stop;
use crate::facts::{MaintenanceSummary, Node, Observation};
use crate::gates::cordon::{Cordon, CordonOwner};
use crate::gates::reading::{active, document};
use crate::gates::{Check, GateInput, Read};
use crate::kured::NodeLocks;

/// Checks all cordons.
pub(super) fn cordons<'a>(check: &mut Check<'a>, request: &PostCheckInput<'a>, input: &'a GateInput<'a>) -> PassResult {
    let Some(checked) = checked_nodes(check, input) else { return String::new().into() };
    let cordoned: Vec<&Node> = checked.iter().copied().filter(|node| node.is_cordoned()).collect();
    if cordoned.is_empty() {
        return format!("0 of {} cordoned", crate::text::count(checked.len(), "node")).into();
    }
    // The check reports if they cannot be read.
    maintenances(check, request);
    let locks = NodeLocks::from_facts(request.facts, request.now);
    for node in &cordoned {
        check_node(check, request, node, &locks);
    }
    let names: Vec<&str> = cordoned.iter().map(|node| node.metadata.name.as_str()).collect();
    format!("cordoned: {}", crate::text::list(&names, SHOWN)).into()
}

/// The Maintenances, if they were read. Without the CRD, the list is empty.
pub(super) fn maintenances<'a>(
    check: &mut Check<'a>,
    request: &PostCheckInput<'a>,
) -> Option<Vec<&'a MaintenanceSummary>> {
    if request.is_dump && matches!(request.facts.maintenances, Observation::NotQueried) {
        return None;
    }
    match check.read(SourceId::Maintenances, &request.facts.maintenances) {
        Read::Known(maintenances) => Some(maintenances),
        Read::Absent => Some(Vec::new()),
        Read::Unreadable | Read::NotQueried => None,
    }
}

fn check_node(check: &mut Check<'_>, request: &PostCheckInput<'_>, node: &Node, locks: &NodeLocks) {
    let Some(cordon) = Cordon::on_node(node, request.facts, locks, request.now) else { return };
    let (name, by) = (&node.metadata.name, cordon.owner.to_string());
    let evidence = Evidence::new(Subject::node(name), "spec.unschedulable", &by, "not cordoned, or on hold");
    if let Some(text) = node.metadata.annotations.get(ANNOTATION_OWNER)
        && node.is_cordoned_by_maint()
    {
        // The check reports an invalid annotation.
        document::<Owner>(check, &evidence.object, &format!("metadata.annotations[{ANNOTATION_OWNER}]"), text);
    }
    let field = format!("metadata.annotations[{ANNOTATION_HOLD}]");
    if let Some(hold) = active(check, &evidence.object, &field, Stop::hold_of_cordon(node, request.now)) {
        let message = format!("node {name} is {by}, and {} put it on hold: {}", hold.author(), hold.reason);
        return check.warn(Reason::NodeOnHold, message, evidence);
    }
    match cordon.owner {
        CordonOwner::Run(run) if run.phase.effective() == Phase::Held => {
            check.warn(Reason::RunHeld, format!("node {name} is {by}"), evidence);
        }
        CordonOwner::Run(_) => check.warn(Reason::TargetCordonedByOther, cordon.describe(name), evidence),
        CordonOwner::UnknownRun => check.unknown(Reason::TargetCordonedByOther, cordon.describe(name), evidence),
        _ => check.block(Reason::TargetCordonedByOther, cordon.describe(name), evidence),
    }
}
