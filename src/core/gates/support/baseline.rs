//! Compares evidence with the run's baseline. A problem that existed at the start, because a user or a policy overrode
//! it, only has to be no worse afterwards.
//!
//! Baselines store evidence as text, and only this module parses it.

use std::str::FromStr;

use crate::api::{Evidence, GateId, Moment};
use crate::gates::GateInput;

const MISSING: &str = " replicas missing";

/// The evidence of a gate at the start of the run. Empty outside a run.
pub(crate) fn evidence_of<'a>(input: &GateInput<'a>, gate: GateId) -> impl Iterator<Item = &'a Evidence> + use<'a> {
    let findings = input.run.into_iter().flat_map(|run| &run.baseline);
    findings.filter(move |finding| finding.gate == gate).flat_map(|finding| &finding.evidence)
}

/// Whether this field of this object was failing in the same way when the run started.
pub(crate) fn was_failing(input: &GateInput<'_>, gate: GateId, evidence: &Evidence) -> bool {
    evidence_of(input, gate).any(|then| is_same_failure(then, evidence))
}

/// Whether this is the settle moment and the baseline has identical evidence, or the same with more missing replicas.
pub(crate) fn is_in_baseline(input: &GateInput<'_>, gate: GateId, evidence: &Evidence) -> bool {
    let has_improved = |then: &Evidence| {
        let ((old_state, old_missing), (state, missing)) = (split_missing(then), split_missing(evidence));
        is_same_field(then, evidence) && old_state == state && missing < old_missing
    };
    input.moment == Moment::Settle && evidence_of(input, gate).any(|then| then == evidence || has_improved(then))
}

/// Adds the number of missing replicas to a state such as `degraded`, which by itself means one. A second entry for
/// each volume would halve the number of volumes that a baseline can hold.
pub(crate) fn add_missing(evidence: &mut Evidence, missing: usize) {
    if missing > 1 {
        evidence.value = format!("{}, {missing}{MISSING}", evidence.value);
    }
}

/// The state and the number of [`add_missing`].
fn split_missing(evidence: &Evidence) -> (&str, usize) {
    let parts = evidence.value.strip_suffix(MISSING).and_then(|rest| rest.rsplit_once(", "));
    parts.and_then(|(state, missing)| Some((state, missing.parse().ok()?))).unwrap_or((&evidence.value, 1))
}

/// Whether both are about the same field of the same object.
pub(crate) fn is_same_field(then: &Evidence, now: &Evidence) -> bool {
    then.object == now.object && then.field == now.field
}

/// Whether the field has the same value, or a count that has not dropped.
pub(crate) fn is_no_lower(then: &Evidence, now: &Evidence) -> bool {
    let has_risen = || count::<i64>(then).zip(count::<i64>(now)).is_some_and(|(then, now)| now >= then);
    is_same_field(then, now) && (then.value == now.value || has_risen())
}

/// Whether more replicas are missing, a count is further from the expected one, or a value shows another failure.
pub(super) fn is_worse(then: &Evidence, now: &Evidence) -> bool {
    split_missing(now).1 > split_missing(then).1
        || shortfall(then).zip(shortfall(now)).map_or(!is_same_failure(then, now), |(then, now)| now > then)
}

/// The value, if it is a count.
pub(crate) fn count<T: FromStr>(evidence: &Evidence) -> Option<T> {
    evidence.value.parse().ok()
}

fn shortfall(evidence: &Evidence) -> Option<u64> {
    let wanted: i64 = evidence.wanted.trim_start_matches(">= ").parse().ok()?;
    Some(wanted.abs_diff(count(evidence)?))
}

/// Values are compared by their first word, so a change from unknown to broken counts as new, but a different age or
/// error text does not.
fn is_same_failure(then: &Evidence, now: &Evidence) -> bool {
    is_same_field(then, now) && first_word(split_missing(then).0) == first_word(split_missing(now).0)
}

fn first_word(value: &str) -> Option<&str> {
    value.split([' ', ':']).find(|word| word.starts_with(|first: char| first.is_alphabetic()))
}
