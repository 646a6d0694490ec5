//! Reads lists of built-in kinds that a gate requires. A list that is absent, incomplete or not queried is never
//! treated as empty.

use crate::api::{Evidence, Reason, SourceId, Subject};
use crate::facts::{Listed, Metadata};
use crate::gates::{Check, Read};

/// The valid items of a list, and whether they are all of its items.
#[derive(Debug, Clone)]
pub(crate) struct Listing<'a, T> {
    /// The objects that could be decoded.
    pub items: Vec<&'a T>,
    /// No item was malformed, so an object that is not listed does not exist.
    pub complete: bool,
}

/// Reads a list of a built-in kind. Returns `None` and adds an unknown to the check if the read failed, a dump omits
/// the kind, or the API server reports that it does not exist.
pub(crate) fn read_built_in<'a, T>(
    check: &mut Check<'a>,
    source: SourceId,
    listed: &'a Listed<T>,
) -> Option<Listing<'a, T>> {
    match check.read(source, listed) {
        Read::Known(items) => {
            let complete = listed.known().is_some_and(|all| all.len() == items.len());
            Some(Listing { items, complete })
        }
        Read::Unreadable => None,
        Read::Absent => {
            check.unknown(
                Reason::ObservationFailed,
                format!("the API server reports that {source} do not exist, although the kind is built in"),
                Evidence::new(source, "read", "absent", "a list"),
            );
            None
        }
        Read::NotQueried => not_queried(check, source),
    }
}

/// Adds an unknown for a source that was not queried or is missing from a dump.
pub(crate) fn not_queried<T>(check: &mut Check<'_>, source: SourceId) -> Option<T> {
    let evidence = Evidence::new(source, "read", "not queried", "a response");
    check.unknown(Reason::NotAsked, format!("no data for {source}: not queried"), evidence);
    None
}

/// Adds an unknown for an object that lacks a field used for matching. It would otherwise match nothing and appear
/// harmless.
pub(crate) fn report_missing_field(check: &mut Check<'_>, kind: &str, of: &Metadata, field: &str, wanted: &str) {
    let object = Subject::new(kind, &of.full_name());
    let message = format!("{object}: {field} is missing");
    check.unknown(Reason::ObservationMalformed, message, Evidence::new(object, field, "missing", wanted));
}

impl<T> Listing<'_, T> {
    /// Keeps the objects of one namespace. An object without a namespace is dropped and adds an unknown.
    pub(crate) fn in_namespace(
        mut self,
        check: &mut Check<'_>,
        kind: &str,
        namespace: &str,
        metadata: fn(&T) -> &Metadata,
    ) -> Self {
        for item in &self.items {
            let of = metadata(item);
            if of.namespace.is_empty() {
                self.complete = false;
                report_missing_field(check, kind, of, "metadata.namespace", "a namespace");
            }
        }
        self.items.retain(|item| metadata(item).namespace == namespace);
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::{GateId, Status};
    use crate::facts::{Observation, Service};
    use crate::gates::testing::{Case, known, now};
    use serde_json::json;

    /// The name, the observation, the expected item count and completeness, and the expected finding.
    type Row = (&'static str, Listed<Service>, Option<(usize, bool)>, Status, Reason);

    #[test]
    fn unavailable_list_is_never_treated_as_empty() {
        let valid = json!({"metadata": {"name": "a", "namespace": "x"}, "spec": {}});
        let nowhere = json!({"metadata": {"name": "b"}, "spec": {}});
        let broken = json!({"metadata": {"name": "c", "namespace": "x"}});
        let rows: [Row; 6] = [
            ("known", known::<Service>(std::slice::from_ref(&valid)), Some((1, true)), Status::Pass, Reason::Passed),
            ("empty", known::<Service>(&[]), Some((0, true)), Status::Pass, Reason::Passed),
            ("absent", Observation::Absent { at: now() }, None, Status::Unknown, Reason::ObservationFailed),
            ("not asked", Observation::NotQueried, None, Status::Unknown, Reason::NotAsked),
            (
                "without a namespace",
                known::<Service>(&[valid.clone(), nowhere]),
                Some((1, false)),
                Status::Unknown,
                Reason::ObservationMalformed,
            ),
            (
                "malformed",
                known::<Service>(&[valid, broken]),
                Some((1, false)),
                Status::Unknown,
                Reason::ObservationMalformed,
            ),
        ];
        let case = Case::default();
        let input = case.input();
        for (name, listed, expected, status, reason) in rows {
            let mut check = Check::new(GateId::CorednsReplicas, &input);
            let listing = read_built_in(&mut check, SourceId::Services, &listed)
                .map(|listing| listing.in_namespace(&mut check, "Service", "x", |service| &service.metadata));
            assert_eq!(listing.map(|listing| (listing.items.len(), listing.complete)), expected, "{name}");
            let finding = check.finish("fine");
            assert_eq!((finding.status, finding.reason), (status, reason), "{name}: {}", finding.message);
        }
    }
}
