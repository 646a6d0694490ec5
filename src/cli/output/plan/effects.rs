//! What a run does to the workloads: what is down and for how long, what stays, and what is at risk.

use maint_core::api::{Extent, Finding, Property, Reason};
use maint_core::drain::{DownUntil, DrainPlan, ExpectedDowntime, Note, NoteKind};
use maint_core::text::list;

use super::PlanReport;
use crate::cli::terminal;

/// One line for each ingress controller, and then one for each length of downtime, the longest first. `limit` gives the most
/// names in it.
pub(super) fn downtime_lines(workloads: &[ExpectedDowntime], limit: impl Fn(DownUntil) -> usize) -> Vec<String> {
    let (controllers, others): (Vec<_>, Vec<_>) = workloads.iter().partition(|one| one.ingress_controller);
    let mut lines = Vec::new();
    for one in controllers {
        lines.push(format!("{}: every Ingress of {}/{}", one.until.label(), one.namespace, one.name));
    }
    for until in DownUntil::ALL.iter().rev() {
        let names = others.iter().filter(|one| one.until == *until);
        let names = list(names.map(|one| format!("{}/{}", one.namespace, one.name)), limit(*until));
        if !names.is_empty() {
            lines.push(format!("{}: {names}", until.label()));
        }
    }
    lines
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

/// The most names in a note. `limit` applies only to what passes by itself and costs no data.
pub(super) const fn limit_for(kind: NoteKind, limit: usize) -> usize {
    match kind {
        NoteKind::Stays
        | NoteKind::StaysDespiteSurge
        | NoteKind::StaysBriefly
        | NoteKind::Descheduler
        | NoteKind::LeavesNode
        | NoteKind::ClientAddress
        | NoteKind::EmptyDir
        | NoteKind::MatchesNoNode
        | NoteKind::CommitsWait => usize::MAX,
        NoteKind::BrieflyDown
        | NoteKind::WaitsForNode
        | NoteKind::PulledFirst
        | NoteKind::NotPulledFirst
        | NoteKind::Webhook
        | NoteKind::NoPreStop
        | NoteKind::NoReadinessProbe => limit,
    }
}

/// The rows about what stays and what is at risk.
pub(super) fn notes(plan: &DrainPlan, limit: usize) -> Vec<[String; 2]> {
    let (mut stays, mut risks) = (Vec::new(), Vec::new());
    for note in &plan.notes {
        let line = note_line(note, limit);
        match note.kind {
            // The downtime has what these cost.
            NoteKind::BrieflyDown | NoteKind::WaitsForNode | NoteKind::PulledFirst => {}
            NoteKind::Stays | NoteKind::StaysDespiteSurge | NoteKind::StaysBriefly => stays.push(line),
            _ => risks.push(line),
        }
    }
    [labeled("stays", stays), labeled("at risk", risks)].concat()
}

fn note_line(Note { kind, message, objects }: &Note, limit: usize) -> String {
    format!("{}: {}", message.trim_start_matches("stays "), list(objects, limit_for(*kind, limit)))
}

/// The line about the volumes that the drain deletes with their pods, if any.
pub(super) fn lost_volumes(plan: &DrainPlan) -> Option<String> {
    plan.notes.iter().find(|note| note.kind == NoteKind::EmptyDir).map(|note| note_line(note, usize::MAX))
}

/// The harm on this node that would outlast its run, such as lost data.
pub(super) fn lasting_harm(findings: &[Finding]) -> Vec<String> {
    let parts = findings.iter().flat_map(Finding::lasting_effects);
    parts.filter(|part| part.reason.extent() == Extent::Target).map(|part| part.message.clone()).collect()
}

/// What the gates warn of on this node, unless the plan says it elsewhere. Without `-v`, each reason has one line.
pub(super) fn risks(findings: &[Finding], has_drain_plan: bool) -> Vec<String> {
    let mut parts: Vec<_> = findings.iter().flat_map(Finding::warnings).collect();
    // With one server, the API server and etcd each warn of the same outage.
    let outage = parts.iter().copied().rfind(|part| part.reason.has(Property::InterruptsApi));
    parts.retain(|part| part.reason.extent() == Extent::Target && !is_said_elsewhere(part.reason, has_drain_plan));
    parts.extend(outage);
    parts.sort_by_key(|part| part.reason);

    let mut lines = Vec::new();
    for same_reason in parts.chunk_by(|a, b| a.reason == b.reason && !terminal::is_verbose()) {
        match same_reason {
            [] => {}
            [only] => lines.push(only.message.clone()),
            [first, others @ ..] => lines.push(format!("{}; and {} more", first.message, others.len())),
        }
    }
    lines
}

fn is_said_elsewhere(reason: Reason, has_drain_plan: bool) -> bool {
    reason.has(Property::OutlastsRun) || (has_drain_plan && reason.has(Property::InDrainPlan))
}

/// One row for each line, of which the first has the label.
pub(super) fn labeled(label: &str, lines: impl IntoIterator<Item = String>) -> Vec<[String; 2]> {
    let labels = std::iter::once(label).chain(std::iter::repeat(""));
    labels.zip(lines).map(|(label, line)| [label.to_owned(), line]).collect()
}
