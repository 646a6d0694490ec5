//! maint's own records and reports, as far as the gates read them.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::source::{Namespaces, Source, SourceSpec};
use super::{Fields, Malformed, Metadata};
use crate::api::{Action, Lenient, Phase, ReportKind, SourceId, Strategy, Trigger, Verdict, names};

/// A record of maintaining one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Maintenance {
    /// Name and uid.
    pub metadata: Metadata,
    /// `spec.nodeName`
    pub node_name: String,
    /// `status.phase`; no status means Pending, since creating a record drops it.
    pub phase: Lenient<Phase>,
    /// `status.window.opening`: the opening of a window that an unattended run began in.
    pub occurrence: Option<String>,
    /// `metadata.creationTimestamp`, the age of the wish; none in a dump that was made without it.
    pub created: Option<Timestamp>,
    /// `spec.trigger`: `manual` or `unattended`.
    pub trigger: Lenient<Trigger>,
    /// `spec.scope`: why.
    pub scope: String,
    /// `spec.action`: who makes the node go down.
    pub action: Lenient<Action>,
    /// `spec.strategy`: a stronger one than the scope's, if a person chose one.
    pub strategy: Option<Lenient<Strategy>>,
    /// Whether gates stop it (`status.blockedSince` is set): it is not its turn that it waits for.
    pub blocked: bool,
    /// `status.outcome`: why it ended or waits; empty where it does not say.
    pub outcome: String,
    /// `status.stepStartedAt`: since when it is in its phase.
    pub step_started: Option<Timestamp>,
    /// `status.heldAt`: when it was last held.
    pub held_at: Option<Timestamp>,
    /// Of a wish, `status.findings` that say since when: gate, reason and first object, and that time.
    pub waits_since: Vec<((String, String, String), Timestamp)>,
    /// The namespaces of `status.workloads`.
    pub workload_namespaces: BTreeSet<String>,
}

/// One of `status.findings`. It only dates what is found anyway, so that an odd one is passed over.
fn finding_start(finding: &Fields<'_>) -> Option<((String, String, String), Timestamp)> {
    let object = finding.objects("evidence").ok()?.first()?.str("object").ok()?;
    let key = (finding.str("gate").ok()?.to_owned(), finding.str("reason").ok()?.to_owned(), object.to_owned());
    Some((key, finding.optional_time("since").ok()??))
}

impl Maintenance {
    /// Whether its node counts as unavailable: from Cordoning to Settling, or Held. Pending is not in flight, and
    /// a phase that this version does not know is taken for one that is.
    #[must_use]
    pub fn in_flight(&self) -> bool {
        self.phase.get().ok().is_none_or(Phase::is_in_flight)
    }
}

impl Source for Maintenance {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::Maintenances,
        group: names::GROUP,
        version: "v1alpha1",
        kind: "Maintenance",
        resource: "maintenances",
        namespaces: Namespaces::All,
        label_selector: None,
        max_age_seconds: 30,
        built_in: false,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let status = root.optional_object("status")?;
        let phase = status.as_ref().map_or(Ok(None), |status| status.optional_str("phase"))?;
        let window = status.as_ref().map_or(Ok(None), |status| status.optional_object("window"))?;
        let occurrence = window.as_ref().map_or(Ok(None), |window| window.optional_str("opening"))?;
        let spec = root.object("spec")?;
        let text = |key: &str| status.as_ref().map_or(Ok(None), |status| status.optional_str(key));
        let time = |key: &str| status.as_ref().map_or(Ok(None), |status| status.optional_time(key));
        let waiting = status.as_ref().filter(|_| phase == Some("Pending"));
        let findings = waiting.and_then(|status| status.objects("findings").ok()).unwrap_or_default();
        let workloads = status.as_ref().map_or(Ok(Vec::new()), |status| status.objects("workloads"))?;
        Ok(Self {
            metadata: Metadata::of(root)?,
            node_name: spec.str("nodeName")?.to_owned(),
            created: root.object("metadata")?.optional_time("creationTimestamp")?,
            trigger: spec.optional_str("trigger")?.unwrap_or_default().into(),
            scope: spec.optional_str("scope")?.unwrap_or_default().to_owned(),
            action: spec.optional_str("action")?.unwrap_or_default().into(),
            strategy: spec.optional_str("strategy")?.map(Lenient::from),
            blocked: time("blockedSince")?.is_some(),
            outcome: text("outcome")?.unwrap_or_default().to_owned(),
            step_started: time("stepStartedAt")?,
            held_at: time("heldAt")?,
            waits_since: findings.iter().filter_map(finding_start).collect(),
            workload_namespaces: workloads
                .iter()
                .map(|one| one.str("namespace").map(str::to_owned))
                .collect::<Result<_, _>>()?,
            phase: phase.unwrap_or("Pending").into(),
            occurrence: occurrence.map(str::to_owned),
        })
    }
}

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
    /// `spec.accepted.by`, where that was said of the present round.
    pub accepted_by: Option<String>,
    /// `status.check.routine`: it is only about workers that joined.
    pub routine: bool,
}

impl MaintenanceReport {
    /// A post-check or a sweep that is not clear.
    #[must_use]
    pub fn is_open(&self) -> bool {
        matches!(self.kind.parse(), Ok(ReportKind::PostCheck | ReportKind::Sweep))
            && self.verdict.as_deref() != Some(Verdict::Clear.as_str())
    }
}

fn accepted_by(spec: &Fields<'_>, check: Option<&Fields<'_>>) -> Result<Option<String>, Malformed> {
    let Some(acceptance) = spec.optional_object("accepted")? else { return Ok(None) };
    let round = check.map_or(Ok(Some(0)), |check| check.optional_i64("round"))?;
    let is_current = round.is_some() && acceptance.optional_i64("round")? == round;
    Ok(is_current.then_some(acceptance.str("by")?.to_owned()))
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
        let status = root.optional_object("status")?;
        let text = |key: &str| status.as_ref().map_or(Ok(None), |status| status.optional_str(key));
        let spec = root.object("spec")?;
        let check = status.as_ref().map_or(Ok(None), |status| status.optional_object("check"))?;
        let metadata = root.object("metadata")?;
        let created = metadata.optional_time("creationTimestamp")?;
        Ok(Self {
            metadata: Metadata::of(root)?,
            created: created.ok_or_else(|| metadata.malformed("creationTimestamp", "is missing"))?,
            kind: spec.str("kind")?.to_owned(),
            verdict: text("verdict")?.map(str::to_owned),
            message: text("message")?.unwrap_or_default().to_owned(),
            accepted_by: accepted_by(&spec, check.as_ref())?,
            routine: check.as_ref().map_or(Ok(None), |check| check.optional_bool("routine"))? == Some(true),
        })
    }
}
