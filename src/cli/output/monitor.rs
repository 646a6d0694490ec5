//! Text output of a post-check or sweep by the service: the verdict, the findings and the notifications.

use jiff::Timestamp;
use maint_core::api::v1alpha1::{FindingStatus, MaintenanceReport};
use maint_core::api::{Evidence, Reason, ReportKind, Status, Time, Verdict};
use maint_core::command;
use maint_core::monitor::{acceptance, verdict_of};
use maint_core::post_check::CheckEntry;
use maint_core::text::command::Command;

use super::details;
use super::post_check::write_checks;
use super::text::format_ago;
use crate::cli::terminal::{Style, Text, local_time};

pub(super) fn text(report: &MaintenanceReport, style: Style, now: Timestamp) -> Text {
    let name = report.metadata.name.as_deref().unwrap_or_default();
    let status = report.status.clone().unwrap_or_default();
    let check = status.check.unwrap_or_default();
    let is_shutdown = report.spec.kind == ReportKind::Shutdown.as_str();
    let (severity, word) = match verdict_of(report) {
        None => (Status::Warn, "RUNNING"),
        // A shutdown's verdict says only whether it lasts, not whether it has succeeded or the cluster is healthy.
        Some(Verdict::Blocked) if is_shutdown => (Status::Warn, "ACTIVE"),
        Some(Verdict::Clear) if is_shutdown => (Status::Pass, "ENDED"),
        Some(Verdict::Clear) => (Status::Pass, "CLEAR"),
        Some(Verdict::Unknown) => (Status::Unknown, "UNKNOWN"),
        Some(Verdict::Blocked) => (Status::Block, "BLOCKED"),
    };
    let mut context = vec![name.to_owned()];
    context.extend(report.metadata.creation_timestamp.as_ref().map(|at| format!("started {}", format_ago(at.0, now))));
    context.extend(status.made_at.instant().map(|at| format!("last changed {}", format_ago(at, now))));
    if status.verdict.is_empty()
        && let Some(at) = &check.deadline
    {
        context.push(format!("deadline {}", local_time::stored(at)));
    }
    let mut text = Text::from(style.status(severity, word) + " " + &status.message);
    text.indent(2).line(style.dim(context.join(", ")));
    write_checks(&mut text, &check.findings.iter().map(line).collect::<Vec<_>>(), style, now);
    if report.spec.kind == ReportKind::PostCheck.as_str() && severity != Status::Pass && !check.routine {
        let remedy = match acceptance(report) {
            Some(word) => {
                let at = local_time::stored(&word.at);
                format!("accepted by {} at {at}, so it does not block runs: {}", word.author(), word.reason)
            }
            None => format!(
                "this resolves by itself when all checks pass; to allow runs before then: {}",
                command!("maint report {name} --accept REASON")
            ),
        };
        text.group().line(remedy);
    }
    details::notifications(&mut text, &status.outbox);
    text
}

/// Converts a stored finding. A status from another version is shown as unknown, with its message.
fn line(stored: &FindingStatus) -> CheckEntry {
    let explanation = stored.explain();
    CheckEntry {
        explanation: if explanation.headline.is_empty() { None } else { Some(explanation) },
        id: stored.gate.clone(),
        status: stored.status.get().unwrap_or(Status::Unknown),
        reason: stored.reason.get().unwrap_or(Reason::ObservationMalformed),
        message: stored.message.clone(),
        evidence: stored.evidence.iter().map(Evidence::from).collect(),
        evidence_left_out: stored.evidence_left_out.and_then(|count| count.try_into().ok()).unwrap_or(0),
        since: stored.since.as_ref().and_then(Time::instant),
        until: stored.outlook.as_ref().and_then(|outlook| outlook.wait_ends.as_ref()).and_then(Time::instant),
        problems: Vec::new(),
        hint: Some(Command::explain(&stored.reason)),
    }
}
