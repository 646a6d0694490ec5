//! What a run does to the workloads: what is down and for how long, what stays, and what is at risk.

use maint_core::api::{Extent, Finding, Property, Reason};
use maint_core::drain::{DownUntil, DrainPlan, ExpectedDowntime, Note, NoteKind};
use maint_core::text::list;

use super::PlanReport;

/// One line for each length of downtime, the longest first. `limit` gives the most names in it.
pub(super) fn downtime_lines(workloads: &[ExpectedDowntime], limit: impl Fn(DownUntil) -> usize) -> Vec<String> {
    let line = |until: &DownUntil| {
        let names = workloads.iter().filter(|one| one.until == *until);
        let names = list(names.map(|one| format!("{}/{}", one.namespace, one.name)), limit(*until));
        (!names.is_empty()).then(|| format!("{}: {names}", until.label()))
    };
    DownUntil::ALL.iter().rev().filter_map(line).collect()
}

/// The rows about downtime. `limit` applies only to the workloads that are briefly down.
pub(super) fn downtime(report: &PlanReport, limit: usize) -> Vec<[String; 2]> {
    let mut lines = match &report.downtime {
        None => vec!["unknown: the node's pods cannot be read".to_owned()],
        Some(all) => downtime_lines(all, |until| if until == DownUntil::Replaced { limit } else { usize::MAX }),
    };
    lines.extend(report.unread.iter().map(|why| format!("unknown: {why}")));

    if lines.is_empty() {
        lines.push("no workload is expected to be down".to_owned());
    }
    labeled("downtime", lines)
}

/// The rows about what stays and what is at risk. `limit` applies only to what passes by itself and costs no data.
pub(super) fn notes(plan: &DrainPlan, limit: usize) -> Vec<[String; 2]> {
    let (mut stays, mut risks) = (Vec::new(), Vec::new());
    for Note { kind, message, objects } in &plan.notes {
        let line = |limit| format!("{}: {}", message.trim_start_matches("stays "), list(objects, limit));
        match kind {
            // The downtime has what these cost.
            NoteKind::BrieflyDown | NoteKind::WaitsForNode | NoteKind::PulledFirst => {}
            NoteKind::Stays => stays.push(line(usize::MAX)),
            NoteKind::EmptyDir | NoteKind::MatchesNoNode | NoteKind::CommitsWait => risks.push(line(usize::MAX)),
            NoteKind::NotPulledFirst | NoteKind::Webhook | NoteKind::NoPreStop | NoteKind::NoReadinessProbe => {
                risks.push(line(limit));
            }
        }
    }
    [labeled("stays", stays), labeled("at risk", risks)].concat()
}

/// What the gates warn of on this node, unless the plan says it elsewhere. Each reason has one line.
pub(super) fn risks(findings: &[Finding], has_drain_plan: bool) -> Vec<String> {
    let is_said =
        |reason: Reason| reason.has(Property::OutlastsRun) || (has_drain_plan && reason.has(Property::InDrainPlan));
    let mut parts: Vec<_> = findings.iter().flat_map(Finding::warnings).collect();
    parts.retain(|part| part.reason.extent() == Extent::Target && !is_said(part.reason));
    parts.sort_by_key(|part| part.reason);

    let mut lines = Vec::new();
    for same_reason in parts.chunk_by(|a, b| a.reason == b.reason) {
        match same_reason {
            [] => {}
            [only] => lines.push(only.message.clone()),
            [first, others @ ..] => lines.push(format!("{}; and {} more", first.message, others.len())),
        }
    }
    lines
}

/// One row for each line, of which the first has the label.
pub(super) fn labeled(label: &str, lines: impl IntoIterator<Item = String>) -> Vec<[String; 2]> {
    let labels = std::iter::once(label).chain(std::iter::repeat(""));
    labels.zip(lines).map(|(label, line)| [label.to_owned(), line]).collect()
}
