//! What a record keeps of findings, of DNS and of the matrix.

use super::run::Run;
use crate::api::record::{DnsRecord, EvidenceRecord, FindingRecord, RemediationRecord};
use crate::api::{Evidence, Finding, Remediation, Status, Time};
use crate::matrix::CellVerdict;

/// Pairs of the matrix kept.
const MAX_PATHS: usize = 8;

impl Run<'_> {
    /// Takes the figures of DNS while the run is in flight: they are part of the proof.
    pub(super) fn store_dns(&mut self) {
        if let Some(dns) = self.input.dns.filter(|_| self.input.record.phase().is_in_flight()) {
            self.status.dns = Some(dns.clone());
        }
    }

    /// That time went by is worth no write: seconds are written with a change of the number, or with something else.
    pub(super) fn skip_idle_dns_write(&mut self) {
        let Some(written) = &self.input.record.status else { return };
        let counters = |dns: &DnsRecord| (dns.changes, dns.min_ready);
        let counted = std::mem::replace(&mut self.status.dns, written.dns.clone());
        if self.status != *written || counted.as_ref().map(counters) != written.dns.as_ref().map(counters) {
            self.status.dns = counted;
        }
    }

    /// `9/9`, and the pairs that are not green.
    pub(super) fn matrix_line(&self) -> Option<(String, Vec<String>)> {
        let matrix = self.input.facts.matrix.known()?;
        let broken = matrix
            .cells
            .iter()
            .filter(|cell| cell.verdict != CellVerdict::Green)
            .take(MAX_PATHS)
            .map(|cell| format!("{} -> {}: {} ({})", cell.server, cell.node, cell.verdict, cell.detail))
            .collect();
        Some((matrix.summary(), broken))
    }
}

/// A finding as the status stores it.
pub fn record_of(finding: &Finding) -> FindingRecord {
    FindingRecord {
        gate: finding.gate.as_str().to_owned(),
        status: finding.status.as_str().to_owned(),
        reason: finding.reason.as_str().to_owned(),
        message: finding.message.clone(),
        since: finding.since.map(Time::from),
        evidence_left_out: i64::try_from(finding.evidence_left_out).ok().filter(|count| *count > 0),
        outlook: finding.outlook.as_ref().map(|outlook| RemediationRecord {
            needs: outlook.needs.clone(),
            heals: outlook.heals.as_str().to_owned(),
            wait_ends: outlook.wait_ends.map(Time::from),
        }),
        evidence: finding.evidence.iter().map(EvidenceRecord::from).collect(),
    }
}

/// A kept finding, as the gates compare it; one with a word that this version does not know compares with nothing.
pub(crate) fn finding_of(record: &FindingRecord) -> Option<Finding> {
    Some(Finding {
        gate: record.gate.parse().ok()?,
        status: record.status.parse().ok()?,
        reason: record.reason.parse().ok()?,
        message: record.message.clone(),
        evidence: record.evidence.iter().map(Evidence::from).collect(),
        evidence_left_out: record.evidence_left_out.and_then(|count| count.try_into().ok()).unwrap_or(0),
        outlook: record.outlook.as_ref().and_then(|stored| {
            let wait_ends = stored.wait_ends.as_ref().and_then(Time::instant);
            Some(Remediation { needs: stored.needs.clone(), heals: stored.heals.parse().ok()?, wait_ends })
        }),
        observed_at: None,
        since: record.since.as_ref().and_then(Time::instant),
    })
}

/// The findings that are not fine, as a record keeps them.
pub(super) fn records_of(findings: &[Finding]) -> Vec<FindingRecord> {
    findings
        .iter()
        .filter(|finding| !matches!(finding.status, Status::Pass | Status::NotApplicable))
        .map(record_of)
        .collect()
}
