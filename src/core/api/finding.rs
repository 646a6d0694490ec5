//! The result of evaluating a gate.

use jiff::Timestamp;
use serde::Serialize;

use super::gate::names;
use super::v1alpha1::{EvidenceStatus, Explanation, FindingStatus, MaintenanceStatus, RemediationStatus, StoppedBy};
use super::{GateId, Problem, Property, Reason, Remediation, Subject, Time};
use crate::mutant;
use crate::text::command::Command;

names! {
    /// The status of a finding, from best to worst.
    Status, "status", {
        /// The gate does not apply, or cannot be evaluated from this kind of input.
        NotApplicable = "not-applicable",
        /// The gate passes.
        Pass = "pass",
        /// Needs attention, but does not block a run.
        Warn = "warn",
        /// The gate could not be evaluated. This blocks a run.
        Unknown = "unknown",
        /// The gate blocks the run.
        Block = "block",
    }
}

/// A field of an object that supports a finding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, serde::Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Evidence {
    /// What it is about.
    pub object: Subject,
    /// The API field path, or a short description if the value is derived from several fields.
    pub field: String,
    /// The observed value.
    pub value: String,
    /// The expected value.
    pub wanted: String,
}

impl Evidence {
    /// Creates a piece of evidence.
    pub fn new(
        object: impl Into<Subject>,
        field: impl Into<String>,
        value: impl Into<String>,
        wanted: impl Into<String>,
    ) -> Self {
        Self { object: object.into(), field: field.into(), value: value.into(), wanted: wanted.into() }
    }
}

impl From<Evidence> for Vec<Evidence> {
    fn from(evidence: Evidence) -> Self {
        vec![evidence]
    }
}

impl std::fmt::Display for Evidence {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {} is {}, expected {}", self.object, self.field, self.value, self.wanted)
    }
}

impl From<&EvidenceStatus> for Evidence {
    fn from(stored: &EvidenceStatus) -> Self {
        Self::new(Subject::verbatim(&stored.object), &stored.field, &stored.value, &stored.wanted)
    }
}

impl From<&Evidence> for EvidenceStatus {
    fn from(evidence: &Evidence) -> Self {
        let Evidence { object, field, value, wanted } = evidence.clone();
        Self { object: object.into(), field, value, wanted }
    }
}

impl From<&Finding> for FindingStatus {
    fn from(finding: &Finding) -> Self {
        Self {
            gate: finding.gate.as_str().to_owned(),
            status: finding.status.into(),
            reason: finding.reason.into(),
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
            warned: Problem::warned_beside_blocks(&finding.problems),
        }
    }
}

impl From<&Finding> for StoppedBy {
    fn from(finding: &Finding) -> Self {
        Self { gate: finding.gate.to_string(), reason: finding.reason.to_string() }
    }
}

impl FindingStatus {
    /// The finding that was stored. `None` if it has a value that this version does not know.
    pub fn parse(&self) -> Option<Finding> {
        Some(Finding {
            gate: self.gate.parse().ok()?,
            status: self.status.known()?,
            reason: self.reason.known()?,
            message: self.message.clone(),
            evidence: self.evidence.iter().map(Evidence::from).collect(),
            evidence_left_out: self.evidence_left_out.and_then(|count| count.try_into().ok()).unwrap_or(0),
            outlook: self.outlook.as_ref().and_then(|stored| {
                let wait_ends = stored.wait_ends.as_ref().and_then(Time::instant);
                Some(Remediation { needs: stored.needs.clone(), heals: stored.heals.parse().ok()?, wait_ends })
            }),
            observed_at: None,
            explanation: self.explanation.clone().map(Box::new),
            problems: Vec::new(),
            since: self.since.as_ref().and_then(Time::instant),
        })
    }

    /// Whether the status is `block` or `unknown`.
    pub fn blocks(&self) -> bool {
        matches!(self.status.known(), Some(Status::Block | Status::Unknown))
    }

    /// Whether its message says how far some work has come.
    pub fn shows_progress(&self) -> bool {
        self.reason == Reason::LonghornVolumeRebuilding
    }
}

/// The result of one gate for one node at one moment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Finding {
    /// The gate that was evaluated.
    pub gate: GateId,
    /// The result.
    pub status: Status,
    /// The reason for the most severe problem found.
    pub reason: Reason,
    /// One sentence with names and numbers, without a final period.
    pub message: String,
    /// Supporting evidence, worst first, limited to [`Finding::MAX_EVIDENCE`] entries.
    pub evidence: Vec<Evidence>,
    /// The number of evidence entries omitted.
    #[serde(skip_serializing_if = "is_zero")]
    pub evidence_left_out: usize,
    /// The time of the oldest observation used, or `None` if nothing was read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_at: Option<Timestamp>,
    /// When the condition started, if the API reports it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// How to resolve the problem, or `None` if there is no problem.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outlook: Option<Remediation>,
    /// The gate's own text, if it has one. Use [`Finding::explain`], which has the parts of every finding.
    #[serde(skip)]
    pub explanation: Option<Box<Explanation>>,
    /// Each problem, the one to name first at the front. In a large cluster, the findings of all nodes would repeat one long
    /// list, so the start keeps only [`Finding::MAX_EVIDENCE`] for each reason about the cluster. It is not stored.
    #[serde(skip)]
    pub problems: Vec<Problem>,
}

impl Finding {
    /// The command that explains the reason. `None` for a pass.
    pub fn hint(&self) -> Option<Command> {
        (self.status >= Status::Warn).then(|| Command::explain(self.reason))
    }

    /// The warnings about harm that outlasts a run. The message only counts them if the gate has a worse problem.
    pub fn lasting_effects(&self) -> impl Iterator<Item = &Problem> + Clone {
        self.warnings().filter(|part| part.reason.has(Property::OutlastsRun))
    }

    /// Those of them that the message leaves out, for a view without evidence.
    pub fn other_effects(&self) -> impl Iterator<Item = &Problem> {
        self.lasting_effects().filter(|part| part.reason != self.reason || part.subject() != self.evidence.first())
    }

    /// The problems that pass a test. None is worse than the finding, which stands for itself if no problem explains its status.
    pub fn problems_where(&self, is_wanted: impl Fn(&Problem) -> bool) -> Vec<Problem> {
        let lowered = self.problems.iter().map(|part| Problem { status: part.status.min(self.status), ..part.clone() });
        let mut parts: Vec<Problem> = lowered.filter(&is_wanted).collect();
        if parts.iter().any(|part| part.status == self.status) {
            return parts;
        }

        let whole = self.as_problem();
        if is_wanted(&whole) {
            parts.insert(0, whole);
        }
        parts
    }

    /// The whole finding as one problem.
    fn as_problem(&self) -> Problem {
        Problem::new(self.status, self.reason, &self.message, self.evidence.clone())
            .since(self.since)
            .with_outlook(self.outlook.clone().unwrap_or_else(|| Remediation::default_for(self.reason)))
    }

    /// The problems that only warn.
    pub fn warnings(&self) -> impl Iterator<Item = &Problem> + Clone {
        self.problems.iter().filter(|part| part.status.min(self.status) == Status::Warn)
    }

    /// The maximum number of evidence entries per finding. Further entries are only counted.
    pub const MAX_EVIDENCE: usize = 20;

    /// Sets a start time that maint recorded itself, and updates the remediation for that age.
    pub fn set_since(&mut self, since: Option<Timestamp>) {
        self.since = since;
        if let Some(now) = self.observed_at {
            self.outlook = self.outlook.take().map(|remediation| remediation.aged(self.gate, since, now));
        }
    }

    /// Whether this finding blocks a run. Findings of a gate with policy `warn` never do, because their status has
    /// already been lowered.
    pub fn blocks(&self) -> bool {
        mutant!(UnknownPasses if self.status == Status::Unknown => return false);
        matches!(self.status, Status::Block | Status::Unknown)
    }
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(count: &usize) -> bool {
    *count == 0
}

impl MaintenanceStatus {
    /// Whether the stored finding of this gate blocks.
    pub(crate) fn is_blocked_by(&self, gate: GateId) -> bool {
        self.findings.iter().any(|finding| finding.gate == gate.as_str() && finding.blocks())
    }
}
