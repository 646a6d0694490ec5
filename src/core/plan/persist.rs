//! Converts findings, DNS statistics and the matrix to and from their form in the status.

use std::borrow::Cow;

use super::run::Run;
use crate::api::v1alpha1::{DnsStatus, DowntimeStatus, EvidenceStatus, FindingStatus, RemediationStatus};
use crate::api::{Evidence, Finding, Moment, Phase, Remediation, Status, Time};
use crate::gates::parallel::busy_nodes;
use crate::matrix::PathVerdict;

/// Maximum number of failed paths in the status.
const MAX_PATHS: usize = 8;

impl Run<'_> {
    /// Stores the DNS statistics while the run is in flight. They are part of its result.
    pub(super) fn store_dns(&mut self) {
        if let Some(dns) = self.input.dns.filter(|_| self.input.maintenance.phase().is_in_flight()) {
            self.status.dns = Some(dns.clone());
        }
    }

    /// Avoids a write when only the DNS timers or the downtime advanced. They are written with the next other change. A
    /// held run can wait days for one, so it also writes when a workload goes down or recovers.
    pub(super) fn skip_idle_write(&mut self) {
        let Some(written) = &self.input.maintenance.status else { return };
        let counters = |dns: &DnsStatus| (dns.changes, dns.min_ready);
        let counted = std::mem::replace(&mut self.status.dns, written.dns.clone());
        let measured = std::mem::replace(&mut self.status.downtime, written.downtime.clone());
        let down = |downtime: &DowntimeStatus| downtime.affected().filter(|workload| workload.still_down).count();
        if self.status != *written
            || counted.as_ref().map(counters) != written.dns.as_ref().map(counters)
            || (written.phase == Phase::Held && measured.as_ref().map(down) != written.downtime.as_ref().map(down))
        {
            (self.status.dns, self.status.downtime) = (counted, measured);
        }
    }

    /// The matrix summary, such as `9/9`, and the paths that did not pass. The nodes of other runs are left out.
    pub(super) fn matrix_line(&self) -> Option<(String, Vec<String>)> {
        let mut matrix = Cow::Borrowed(self.input.facts.matrix.known()?);
        let other_runs = self.with_gate_input(Moment::Verify, |input| {
            busy_nodes(input).into_iter().map(str::to_owned).collect::<Vec<_>>()
        });
        if other_runs.iter().any(|node| node != self.node_name()) {
            matrix.to_mut().paths.retain(|path| path.node == self.node_name() || !other_runs.contains(&path.node));
        }
        let broken = matrix
            .paths
            .iter()
            .filter(|path| path.verdict != PathVerdict::Reachable)
            .take(MAX_PATHS)
            .map(|path| format!("{} -> {}: {} ({})", path.server, path.node, path.verdict, path.detail))
            .collect();
        Some((matrix.summary(), broken))
    }
}

/// A finding as the status stores it.
pub fn maintenance_of(finding: &Finding) -> FindingStatus {
    FindingStatus {
        gate: finding.gate.as_str().to_owned(),
        status: finding.status.as_str().to_owned(),
        reason: finding.reason.as_str().to_owned(),
        message: finding.message.clone(),
        since: finding.since.map(Time::from),
        evidence_left_out: i64::try_from(finding.evidence_left_out).ok().filter(|count| *count > 0),
        outlook: finding.outlook.as_ref().map(|outlook| RemediationStatus {
            needs: outlook.needs.clone(),
            heals: outlook.heals.as_str().to_owned(),
            wait_ends: outlook.wait_ends.map(Time::from),
        }),
        explanation: finding.explanation.is_some().then(|| finding.explain()),
        evidence: finding.evidence.iter().map(EvidenceStatus::from).collect(),
    }
}

/// Parses a persisted finding. Returns `None` if it has a value that this version does not know.
pub(crate) fn finding_of(entry: &FindingStatus) -> Option<Finding> {
    Some(Finding {
        gate: entry.gate.parse().ok()?,
        status: entry.status.parse().ok()?,
        reason: entry.reason.parse().ok()?,
        message: entry.message.clone(),
        evidence: entry.evidence.iter().map(Evidence::from).collect(),
        evidence_left_out: entry.evidence_left_out.and_then(|count| count.try_into().ok()).unwrap_or(0),
        outlook: entry.outlook.as_ref().and_then(|stored| {
            let wait_ends = stored.wait_ends.as_ref().and_then(Time::instant);
            Some(Remediation { needs: stored.needs.clone(), heals: stored.heals.parse().ok()?, wait_ends })
        }),
        observed_at: None,
        explanation: entry.explanation.clone().map(Box::new),
        parts: Vec::new(),
        since: entry.since.as_ref().and_then(Time::instant),
    })
}

/// The findings that did not pass, in their persisted form.
pub(super) fn statuses_of(findings: &[Finding]) -> Vec<FindingStatus> {
    findings
        .iter()
        .filter(|finding| !matches!(finding.status, Status::Pass | Status::NotApplicable))
        .map(maintenance_of)
        .collect()
}
