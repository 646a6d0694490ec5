//! Compares evidence with the run's baseline. A problem that existed at the start, because a user or a policy overrode
//! it, only has to be no worse afterwards.
//!
//! Baselines store evidence as text. [`Observed::from_evidence`] is its only reader, and all comparisons use the result.

use crate::api::stored_text::Observed;
use crate::api::{Evidence, GateId, Moment};
use crate::gates::GateInput;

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
    input.moment == Moment::Settle
        && evidence_of(input, gate).any(|then| then == evidence || misses_fewer_replicas(then, evidence))
}

fn misses_fewer_replicas(then: &Evidence, now: &Evidence) -> bool {
    match (Observed::from_evidence(then), Observed::from_evidence(now)) {
        (Observed::State { text: old_text, missing: old_missing, .. }, Observed::State { text, missing, .. }) => {
            is_same_field(then, now) && old_text == text && missing < old_missing
        }
        _ => false,
    }
}

/// Whether both are about the same field of the same object.
pub(crate) fn is_same_field(then: &Evidence, now: &Evidence) -> bool {
    then.object == now.object && then.field == now.field
}

/// Whether the field has the same value, or a count that has not dropped.
pub(crate) fn is_no_lower(then: &Evidence, now: &Evidence) -> bool {
    if !is_same_field(then, now) {
        return false;
    }
    match (count::<i64>(then), count::<i64>(now)) {
        (Some(old), Some(new)) if new >= old => true,
        _ => then.value == now.value,
    }
}

/// Whether more replicas are missing, a count is further from the expected one, or a value shows another failure.
pub(super) fn is_worse(then: &Evidence, now: &Evidence) -> bool {
    let (old, new) = (Observed::from_evidence(then), Observed::from_evidence(now));
    if new.missing() > old.missing() {
        return true;
    }
    match (old.distance(), new.distance()) {
        (Some(old), Some(new)) => new > old,
        _ => !is_same_failure(then, now),
    }
}

/// The value, if it is a count.
pub(crate) fn count<T: TryFrom<i64>>(evidence: &Evidence) -> Option<T> {
    let Observed::Count { found, .. } = Observed::from_evidence(evidence) else { return None };
    found.try_into().ok()
}

fn is_same_failure(then: &Evidence, now: &Evidence) -> bool {
    is_same_field(then, now) && Observed::from_evidence(then).kind() == Observed::from_evidence(now).kind()
}
