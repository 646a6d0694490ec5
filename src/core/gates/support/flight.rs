//! Finds the nodes that are under maintenance.

use std::collections::BTreeSet;

use super::listing::not_queried;
use super::reading::may_be_a_dump;
use crate::api::SourceId;
use crate::api::names::ANNOTATION_OWNER;
use crate::facts::Node;
use crate::gates::{Check, GateInput, Read};

/// The nodes that have an active Maintenance or maint's owner annotation, which is written in the same request as the
/// cordon. Returns `None` and adds an unknown to the check if Maintenances are unreadable. If the CRD is not installed
/// or a dump omits it, only the annotations count.
pub(crate) fn nodes_in_flight<'a>(
    check: &mut Check<'a>,
    input: &'a GateInput<'a>,
    nodes: &[&'a Node],
) -> Option<BTreeSet<&'a str>> {
    let maintenances = match check.read(SourceId::Maintenances, &input.facts.maintenances) {
        Read::Known(maintenances) => maintenances,
        Read::Absent => vec![],
        Read::NotQueried if may_be_a_dump(input) => vec![],
        Read::NotQueried => return not_queried(check, SourceId::Maintenances),
        Read::Unreadable => return None,
    };
    let recorded = maintenances
        .into_iter()
        .filter(|maintenance| maintenance.in_flight())
        .map(|maintenance| maintenance.node_name.as_str());
    let owned = nodes.iter().filter(|node| node.metadata.annotations.contains_key(ANNOTATION_OWNER));
    Some(recorded.chain(owned.map(|node| node.metadata.name.as_str())).collect())
}
