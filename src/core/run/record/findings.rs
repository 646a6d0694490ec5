//! Stores findings in the status.

use crate::api::v1alpha1::FindingStatus;
use crate::api::{Evidence, Finding, Phase, Status, Time, Trigger};
use crate::run::state::Run;

const MAX_FINDINGS: usize = 8;

impl Run<'_> {
    /// Stores the findings that did not pass. Returns whether they changed in more than their text.
    pub fn store_findings(&mut self, findings: &[Finding]) -> bool {
        let mut not_passed: Vec<&Finding> =
            findings.iter().filter(|finding| !matches!(finding.status, Status::Pass | Status::NotApplicable)).collect();
        if self.status.phase == Phase::Pending {
            not_passed.sort_by_key(|finding| finding.standing().precedence());
        } else {
            // During a run, the order of the gates leads from the node to what depends on it.
            not_passed.sort_by_key(|finding| std::cmp::Reverse(finding.status));
        }
        let fresh: Vec<FindingStatus> =
            not_passed.into_iter().take(MAX_FINDINGS).map(|finding| self.with_since(finding)).collect();
        // Ages in messages change on every poll, so compare everything but the text to avoid needless writes.
        let same = fresh.len() == self.status.findings.len()
            && fresh.iter().zip(&self.status.findings).all(|(new, old)| {
                (&new.gate, &new.status, &new.reason) == (&old.gate, &old.status, &old.reason)
                    && new.outlook == old.outlook
                    && new
                        .evidence
                        .iter()
                        .map(|evidence| &evidence.object)
                        .eq(old.evidence.iter().map(|evidence| &evidence.object))
            });
        // Progress is worth a write for a run that a user may be following, but not for each request in the queue.
        let is_followed = self.input.maintenance.phase() != Phase::Pending || self.trigger() == Trigger::Manual;
        let has_advanced = fresh
            .iter()
            .zip(&self.status.findings)
            .any(|(new, old)| new.shows_progress() && new.message != old.message);
        if !same || (is_followed && has_advanced) {
            self.status.findings = fresh;
        }
        !same
    }

    /// Converts a finding for the status. A blocking finding without a start time gets the time at which the status
    /// first listed it, which survives restarts.
    fn with_since(&self, finding: &Finding) -> FindingStatus {
        let mut new = FindingStatus::from(finding);
        if new.since.is_none() && finding.blocks() {
            let listed = self.status.findings.iter().find(|old| continues(&new, finding.evidence.first(), old));
            let known = listed.and_then(|old| old.since.clone());
            new.since = known.or_else(|| Some(Time::from(self.input.now)));
        }
        new
    }
}

/// Whether a stored finding has the same gate and reason as the new one, and names the object of its first evidence.
fn continues(new: &FindingStatus, first: Option<&Evidence>, old: &FindingStatus) -> bool {
    (&old.gate, &old.reason) == (&new.gate, &new.reason)
        && first.is_none_or(|first| old.evidence.iter().any(|evidence| evidence.object == first.object))
}

/// The findings that did not pass, in their persisted form.
pub fn statuses_of(findings: &[Finding]) -> Vec<FindingStatus> {
    findings
        .iter()
        .filter(|finding| !matches!(finding.status, Status::Pass | Status::NotApplicable))
        .map(FindingStatus::from)
        .collect()
}
