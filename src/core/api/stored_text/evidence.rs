//! Reads evidence, whose observed and expected values a run's baseline stores as text.

use jiff::Timestamp;

use crate::api::v1alpha1::FindingStatus;
use crate::api::{Evidence, Finding, NamedObject, Reason, Status};

const MISSING: &str = " replicas missing";
const PATH: &str = "kubelet through API server ";
/// The expected value in the evidence for a primary without a switchover candidate.
pub(crate) const CANDIDATE: &str = "a Ready instance on another node";
/// The field of the evidence that no window is open, in contrast to a blackout or a hard stop.
pub(crate) const WINDOW: &str = "window";

/// What a piece of evidence shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Observed<'a> {
    /// A number, with the expected one if that is a number too.
    Count { found: i64, expected: Option<i64> },
    /// A state such as `degraded`. `kind` is its first word, so a change from unknown to broken is another state, but a
    /// different age or error text is not. `missing` is 1 unless [`add_missing`] has set it.
    State { text: &'a str, kind: Option<&'a str>, missing: usize },
}

impl<'a> Observed<'a> {
    pub(crate) fn from_evidence(evidence: &'a Evidence) -> Self {
        if let Ok(found) = evidence.value.parse() {
            return Self::Count { found, expected: evidence.wanted.trim_start_matches(">= ").parse().ok() };
        }
        let parts = evidence.value.strip_suffix(MISSING).and_then(|rest| rest.rsplit_once(", "));
        let counted = parts.and_then(|(text, missing)| Some((text, missing.parse().ok()?)));
        let (text, missing) = counted.unwrap_or((&evidence.value, 1));
        let kind = text.split([' ', ':']).find(|word| word.starts_with(char::is_alphabetic));
        Self::State { text, kind, missing }
    }

    pub(crate) const fn kind(self) -> Option<&'a str> {
        match self {
            Self::Count { .. } => None,
            Self::State { kind, .. } => kind,
        }
    }

    pub(crate) const fn missing(self) -> usize {
        match self {
            Self::Count { .. } => 1,
            Self::State { missing, .. } => missing,
        }
    }

    /// How far a count is from the expected one.
    pub(crate) fn distance(self) -> Option<u64> {
        let Self::Count { found, expected } = self else { return None };
        Some(expected?.abs_diff(found))
    }
}

/// Adds the number of missing replicas to a state such as `degraded`, which by itself means one. A second entry for
/// each volume would halve the number of volumes that a baseline can hold.
pub(crate) fn add_missing(evidence: &mut Evidence, missing: usize) {
    if missing > 1 {
        evidence.value = format!("{}, {missing}{MISSING}", evidence.value);
    }
}

/// Whether the evidence of a baseline is about a primary that no other instance can replace.
pub(crate) fn lacks_candidate(evidence: &Evidence) -> bool {
    evidence.wanted == CANDIDATE
}

/// The field of the evidence about the path from this API server to a kubelet.
pub(crate) fn path_field(server: &str) -> String {
    format!("{PATH}{server}")
}

/// The API server that a finding is about. The evidence of one that is down names the kubelets that it cannot reach.
pub(crate) fn failed_server(finding: &FindingStatus) -> Option<&str> {
    let evidence = finding.evidence.first()?;
    if finding.reason == Reason::APIServerUnreachable
        && let Some(server) = evidence.field.strip_prefix(PATH)
    {
        return Some(server);
    }
    NamedObject::api_server(&evidence.object)
}

impl Finding {
    /// When the next window opens, if the finding is about nothing else, such as a blackout or the clocks.
    pub fn next_window(&self) -> Option<Timestamp> {
        let is_closed = self.status == Status::Block && self.reason == Reason::OutsideWindow;
        let is_all = self.evidence.iter().all(|evidence| evidence.field == WINDOW);
        if is_closed && is_all { self.outlook.as_ref()?.wait_ends } else { None }
    }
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
            assert_eq!(Observed::from_evidence(&Evidence::new("Node a", "f", value, wanted)), expected);
        }
    }
}
