//! What the gates and `maint status` need of a MaintenanceReport. A field that is added here must also be listed in
//! `dump/snapshot/records.rs`.

use jiff::Timestamp;

use super::source::{Namespaces, Source, SourceSpec};
use super::{Fields, Malformed, Metadata};
use crate::api::v1alpha1::{CheckStatus, MaintenanceReportSpec, MaintenanceReportStatus};
use crate::api::{Acceptance, Author, Reason, ReportKind, SourceId, Verdict, names};

/// A report of a window or a post-check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MaintenanceReport {
    /// Name.
    pub metadata: Metadata,
    /// `metadata.creationTimestamp`, which every stored object has.
    pub created: Timestamp,
    /// `spec.kind`: see [`crate::api::ReportKind`].
    pub kind: String,
    /// `status.verdict`; none while it is being written.
    pub verdict: Option<String>,
    /// `status.message`: the verdict line; empty while there is none.
    pub message: String,
    /// The author of `spec.accepted`, if the acceptance is for the current round.
    pub accepted_by: Option<Author>,
    /// `status.check.routine`: workers joined or maint was installed, and nothing has restarted.
    pub routine: bool,
    /// The message of its finding that a workload has not recovered.
    pub unrecovered: Option<String>,
    /// The message of its finding that a pod is away from its data.
    pub away_from_data: Option<String>,
    /// Whether the user was told that a workload is down with an error that will not pass.
    pub has_broken_workload: bool,
    /// The message of its finding that a disk is missing or read-only.
    pub lost_disk: Option<String>,
    /// The message of its finding that the pod network loses traffic.
    pub lossy_network: Option<String>,
    /// Whether the user was told of one of these two, because repeated tests have confirmed it.
    pub has_confirmed_fault: bool,
}

impl MaintenanceReport {
    /// The reasons of the findings whose message is read.
    pub(crate) const QUOTED_REASONS: [Reason; 5] = [
        Reason::WorkloadNotRecovered,
        Reason::PodAwayFromData,
        Reason::HostMountMissing,
        Reason::HostMountReadOnly,
        Reason::CanaryFailed,
    ];

    /// Whether this is a post-check, sweep or DNS check that is not clear.
    pub fn is_open(&self) -> bool {
        matches!(self.kind.parse(), Ok(ReportKind::PostCheck | ReportKind::Sweep | ReportKind::Dns))
            && self.verdict.as_deref() != Some(Verdict::Clear.as_str())
    }
}

impl Source for MaintenanceReport {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::MaintenanceReports,
        group: names::GROUP,
        version: "v1alpha1",
        kind: "MaintenanceReport",
        resource: "maintenancereports",
        namespaces: Namespaces::All,
        label_selector: None,
        max_age_seconds: 60,
        built_in: false,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let metadata = root.object("metadata")?;
        let created = metadata.optional_time("creationTimestamp")?;
        let spec: MaintenanceReportSpec = root.member("spec")?;
        let status: MaintenanceReportStatus = root.member("status")?;
        if spec.kind.is_empty() {
            return Err(root.malformed("spec.kind", "is missing"));
        }

        let check = status.check.unwrap_or_default();
        let [unrecovered, away_from_data, missing_disk, read_only_disk, lossy_network] =
            Self::QUOTED_REASONS.map(|reason| message_of(&check, reason));
        Ok(Self {
            metadata: Metadata::decode(root)?,
            created: created.ok_or_else(|| metadata.malformed("creationTimestamp", "is missing"))?,
            accepted_by: spec.acceptance_of(check.round).map(Acceptance::author),
            kind: spec.kind,
            verdict: if status.verdict.is_empty() { None } else { Some(status.verdict) },
            message: status.message,
            routine: check.routine,
            unrecovered,
            away_from_data,
            has_broken_workload: check.notified.iter().any(|entry| entry == CheckStatus::NOTIFIED_BROKEN),
            lost_disk: missing_disk.or(read_only_disk),
            lossy_network,
            has_confirmed_fault: check.notified.iter().any(|entry| entry.starts_with(CheckStatus::NOTIFIED_CONFIRMED)),
        })
    }
}

/// The message of the first finding that blocks for this reason.
fn message_of(check: &CheckStatus, reason: Reason) -> Option<String> {
    let finding = check.findings.iter().find(|finding| finding.blocks() && finding.reason == reason)?;
    Some(finding.message.clone())
}
