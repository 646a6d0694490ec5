//! Compares evidence with the run's baseline. A problem that existed at the start, because a user or a policy overrode
//! it, only has to be no worse afterwards.
//!
//! Baselines store evidence as text. [`Observed::of`] is its only reader, and all comparisons use the result.

use crate::api::{Evidence, GateId, Moment};
use crate::gates::GateInput;

const MISSING: &str = " replicas missing";

/// What a piece of evidence shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Observed<'a> {
    /// A number, with the expected one if that is a number too.
    Count { found: i64, expected: Option<i64> },
    /// A state such as `degraded`. `kind` is its first word, so a change from unknown to broken is another state, but a
    /// different age or error text is not. `missing` is 1 unless [`add_missing`] has set it.
    State { text: &'a str, kind: Option<&'a str>, missing: usize },
}

impl<'a> Observed<'a> {
    fn of(evidence: &'a Evidence) -> Self {
        if let Ok(found) = evidence.value.parse() {
            return Self::Count { found, expected: evidence.wanted.trim_start_matches(">= ").parse().ok() };
        }
        let parts = evidence.value.strip_suffix(MISSING).and_then(|rest| rest.rsplit_once(", "));
        let counted = parts.and_then(|(text, missing)| Some((text, missing.parse().ok()?)));
        let (text, missing) = counted.unwrap_or((&evidence.value, 1));
        let kind = text.split([' ', ':']).find(|word| word.starts_with(char::is_alphabetic));
        Self::State { text, kind, missing }
    }

    const fn kind(self) -> Option<&'a str> {
        match self {
            Self::Count { .. } => None,
            Self::State { kind, .. } => kind,
        }
    }

    const fn missing(self) -> usize {
        match self {
            Self::Count { .. } => 1,
            Self::State { missing, .. } => missing,
        }
    }

    /// How far a count is from the expected one.
    fn distance(self) -> Option<u64> {
        let Self::Count { found, expected } = self else { return None };
        Some(expected?.abs_diff(found))
    }
}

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
    let has_improved = |then: &Evidence| match (Observed::of(then), Observed::of(evidence)) {
        (Observed::State { text: old_text, missing: old_missing, .. }, Observed::State { text, missing, .. }) => {
            is_same_field(then, evidence) && old_text == text && missing < old_missing
        }
        _ => false,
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
    let (old, new) = (Observed::of(then), Observed::of(now));
    new.missing() > old.missing()
        || old.distance().zip(new.distance()).map_or(!is_same_failure(then, now), |(old, new)| new > old)
}

/// The value, if it is a count.
pub(crate) fn count<T: TryFrom<i64>>(evidence: &Evidence) -> Option<T> {
    let Observed::Count { found, .. } = Observed::of(evidence) else { return None };
    found.try_into().ok()
}

fn is_same_failure(then: &Evidence, now: &Evidence) -> bool {
    is_same_field(then, now) && Observed::of(then).kind() == Observed::of(now).kind()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_evidence_is_read_as_a_count_or_a_state() {
        let state = |text, kind, missing| Observed::State { text, kind, missing };
        let rows = [
            ("1", ">= 2", Observed::Count { found: 1, expected: Some(2) }),
            ("2", "0", Observed::Count { found: 2, expected: Some(0) }),
            ("0", "any", Observed::Count { found: 0, expected: None }),
            ("degraded", "healthy", state("degraded", Some("degraded"), 1)),
            ("degraded, 2 replicas missing", "healthy", state("degraded", Some("degraded"), 2)),
            ("broken: 502", "ok", state("broken: 502", Some("broken"), 1)),
            ("3m old", "<= 40s", state("3m old", Some("old"), 1)),
            ("1/2", "2/2", state("1/2", None, 1)),
        ];
        for (value, wanted, expected) in rows {
            assert_eq!(Observed::of(&Evidence::new("Node a", "f", value, wanted)), expected);
        }
    }
}
