//! The workloads that a run has recorded as harmed, from the several fields in which it stores them.

use crate::api::v1alpha1::{FindingStatus, Maintenance, MaintenanceStatus, OperatorCommand, Regression};
use crate::api::{Author, GateId, Phase, Reason, WorkloadName};
use crate::notification::OpenCalls;

/// Where a run has recorded a workload. The first kind that applies describes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum HarmKind {
    /// `unrecovered`: it has started without its data.
    AwayFromData,
    /// `unrecovered`: a finished run waits for it.
    Unrecovered,
    /// `findings`: the run is held for it.
    Hold,
    /// `outages`: its replacement has a lasting error.
    Outage,
    /// `regressions`: it lacked pods at the end of the run.
    Regression,
    /// `otherWorkloads`: the run has not moved it, and it began to fail meanwhile.
    Bystander,
    /// `regressions`: it served at the address of the node, and has moved.
    LostAddress,
}

impl HarmKind {
    /// Whether the leader removes the record when the workload is back. The others stay as the run's end left them.
    pub(crate) const fn is_kept_current(self) -> bool {
        matches!(self, Self::AwayFromData | Self::Unrecovered | Self::Hold | Self::Outage)
    }
}

/// One recorded workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Harmed {
    pub kind: HarmKind,
    pub workload: WorkloadName,
    /// What the run has stored of it, if more than its name.
    pub entry: Option<Regression>,
}

/// What a run has stored about failing workloads, and what it has told the user.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Harm {
    pub(crate) workloads: Vec<Harmed>,
    /// `namespace/name` of the workloads that were failing before the run.
    pub(crate) failing_before: Vec<String>,
    /// The kernel on which its workloads worked.
    pub(crate) kernel_before: String,
    pub(crate) has_drained: bool,
    /// The user who has accepted the finished run. The leader has nothing to do for that, and leaves the command unanswered.
    pub(crate) accepted_by: Option<Author>,
    pub(crate) calls: OpenCalls,
}

impl Harm {
    /// `resume` is that of the run's spec.
    pub(crate) fn of(status: &MaintenanceStatus, resume: Option<&OperatorCommand>) -> Self {
        let is_acceptance = |command: &&OperatorCommand| {
            command.accept
                && status.phase.effective().is_terminal()
                && !command.is_handled(status.heard_resume.as_ref())
        };
        let own = status.workloads.iter().filter(|workload| workload.ready == 0 || !workload.unready.is_empty());
        let others = status.other_workloads.iter().flat_map(|others| others.failing_before.iter().cloned());

        Self {
            workloads: harmed(status),
            failing_before: own
                .map(|workload| format!("{}/{}", workload.namespace, workload.name))
                .chain(others)
                .collect(),
            kernel_before: status.node.as_ref().map(|node| node.kernel_before.clone()).unwrap_or_default(),
            has_drained: status.drain.is_some(),
            accepted_by: resume.filter(is_acceptance).map(OperatorCommand::author),
            calls: OpenCalls::of(&status.outbox),
        }
    }
}

fn harmed(status: &MaintenanceStatus) -> Vec<Harmed> {
    let phase = status.phase.effective();
    let mut all: Vec<(HarmKind, &str, Option<&Regression>)> = Vec::new();

    for entry in &status.unrecovered {
        let kind = if entry.is_away_from_data() { HarmKind::AwayFromData } else { HarmKind::Unrecovered };
        all.push((kind, &entry.object, Some(entry)));
    }
    if phase == Phase::Held {
        let of_gate = status.findings.iter().filter(|finding| finding.gate == GateId::Workloads.as_str());
        all.extend(of_gate.flat_map(FindingStatus::failing_workloads).map(|object| (HarmKind::Hold, object, None)));
    }
    if phase.is_in_flight() {
        all.extend(status.outages.iter().map(|object| (HarmKind::Outage, object.as_str(), None)));
    }
    for entry in &status.regressions {
        match entry.reason.parse() {
            Ok(Reason::WorkloadNotRecovered) => all.push((HarmKind::Regression, &entry.object, Some(entry))),
            Ok(Reason::PodAddressChanges) => all.push((HarmKind::LostAddress, &entry.object, Some(entry))),
            _ => {}
        }
    }
    all.extend(status.newly_failing().iter().map(|name| (HarmKind::Bystander, name.as_str(), None)));

    let parse = |(kind, object, entry): (HarmKind, &str, Option<&Regression>)| {
        // An entry that keeps nodes waiting must show, even if its object cannot be parsed.
        let unnamed = || WorkloadName { namespace: String::new(), kind: String::new(), name: "a workload".to_owned() };
        let keeps_waiting = matches!(kind, HarmKind::AwayFromData | HarmKind::Unrecovered);
        let workload = WorkloadName::parse(object).or_else(|| keeps_waiting.then(unnamed))?;
        Some(Harmed { kind, workload, entry: entry.cloned() })
    };
    all.into_iter().filter_map(parse).collect()
}

impl Maintenance {
    /// Whether the run has recorded a workload that a user can accept.
    pub fn has_harmed_workloads(&self) -> bool {
        self.status.as_ref().is_some_and(|status| !harmed(status).is_empty())
    }
}
