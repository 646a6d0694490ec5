//! Shared helpers for reading sources. Each records an unknown in the check if the source cannot be read.

use std::collections::BTreeMap;

use super::listing::{Listing, not_queried, read_built_in};
use crate::api::{Document, Evidence, Moment, Reason, SourceId, Subject, UnreadableDocument};
use crate::facts::{FailureKind, Listed, MaintenanceSummary, MirrorPod, Observation, Pod, Restriction};
use crate::gates::{Check, GateInput, Read};

/// The objects of a kind that every cluster serves. See [`built_in`].
pub(crate) fn required<'a, T>(check: &mut Check<'a>, source: SourceId, listed: &'a Listed<T>) -> Option<Vec<&'a T>> {
    read_built_in(check, source, listed).map(|listing| listing.items)
}

/// Adds an unknown if a request for the list failed or an object in it is malformed. For lists that only refine a
/// check, and that a dump may lack.
pub(crate) fn require_readable<'a, T>(check: &mut Check<'a>, source: SourceId, listed: &'a Listed<T>) {
    use FailureKind::{Forbidden, Server, Timeout, Transport};
    let has_malformed = listed.known().is_some_and(|items| items.len() > listed.valid().count());
    if has_malformed || matches!(listed, Observation::Failed { kind: Forbidden | Server | Timeout | Transport, .. }) {
        read_built_in(check, source, listed);
    }
}

/// Like [`required`], for the static pods in a pod list.
pub(crate) fn mirror_pods<'a>(
    check: &mut Check<'a>,
    source: SourceId,
    listed: &'a Listed<MirrorPod>,
) -> Option<Listing<'a, Pod>> {
    let Listing { items, complete } = read_built_in(check, source, listed)?;
    Some(Listing { items: items.into_iter().filter_map(|pod| pod.0.as_deref()).collect(), complete })
}

/// Like [`required`], for a source that is not a list, such as API server readiness or the matrix.
pub(crate) fn required_value<'a, T>(
    check: &mut Check<'a>,
    source: SourceId,
    observation: &'a Observation<T>,
) -> Option<&'a T> {
    match check.observe(source, observation) {
        Read::Known(value) => Some(value),
        Read::Unreadable => None,
        Read::Absent | Read::NotQueried => not_queried(check, source),
    }
}

/// The objects of a CRD kind. The list is empty if the CRD is not installed or a dump does not include the kind.
pub(crate) fn installed<'a, T>(
    input: &GateInput<'_>,
    check: &mut Check<'a>,
    source: SourceId,
    listed: &'a Listed<T>,
) -> Option<Vec<&'a T>> {
    match check.read(source, listed) {
        Read::Known(items) => Some(items),
        Read::Absent => Some(Vec::new()),
        Read::Unreadable => None,
        Read::NotQueried if may_be_a_dump(input) => Some(Vec::new()),
        Read::NotQueried => not_queried(check, source),
    }
}

/// Whether a source may legitimately be missing. A check outside a run may use a dump, but a run reads every source.
pub(crate) const fn may_be_a_dump(input: &GateInput<'_>) -> bool {
    matches!(input.moment, Moment::Start) && input.run.is_none()
}

/// Parses a document from an annotation or a ConfigMap. A parse error becomes an unknown in the check.
pub(crate) fn document<T: Document>(check: &mut Check<'_>, object: &Subject, field: &str, text: &str) -> Option<T> {
    T::parse(text).inspect_err(|error| unreadable(check, object, field, text, error)).ok()
}

/// The halt or hold, if it is active. An unreadable one becomes an unknown in the check.
pub(crate) fn active<T>(
    check: &mut Check<'_>,
    object: &Subject,
    field: &str,
    restriction: Restriction<T>,
) -> Option<T> {
    match restriction {
        Restriction::Active(document) => return Some(document),
        Restriction::Unreadable { text, error } => unreadable(check, object, field, &text, &error),
        Restriction::None | Restriction::Expired(_) => {}
    }
    None
}

fn unreadable(check: &mut Check<'_>, object: &Subject, field: &str, text: &str, error: &UnreadableDocument) {
    let wanted = format!("a valid {} document", error.kind);
    let evidence = Evidence::new(object, field, crate::text::shorten(text, 80), wanted);
    check.unknown(Reason::ObservationMalformed, format!("{object}: {field} {error}"), evidence);
}

/// Whether a Node with this name exists, even if it is malformed.
pub(crate) fn node_exists(input: &GateInput<'_>, name: &str) -> bool {
    input.facts.nodes.names().any(|known| known == name)
}

/// The runs that have cordoned their node and not yet finished, by node name.
pub(crate) fn in_flight<'a>(maintenances: &[&'a MaintenanceSummary]) -> BTreeMap<&'a str, &'a MaintenanceSummary> {
    maintenances.iter().filter(|run| run.in_flight()).map(|run| (run.node_name.as_str(), *run)).collect()
}
