//! The service's post-check or sweep on a terminal: the verdict, what was found, who was told.

use jiff::Timestamp;
use maint_core::api::record::{FindingRecord, MaintenanceReport};
use maint_core::api::{Evidence, Reason, ReportKind, Status, Time, Verdict};
use maint_core::monitor::{acceptance, verdict_of};
use maint_core::text::tame;

use super::paint::Paint;
use super::post_check::push_lines;
use super::text::{push, since};
use super::{LineReport, story};

pub(super) fn text(report: &MaintenanceReport, paint: Paint, now: Timestamp) -> String {
    let name = report.metadata.name.as_deref().unwrap_or_default();
    let status = report.status.clone().unwrap_or_default();
    let check = status.check.unwrap_or_default();
    let (worth, word) = match verdict_of(report) {
        None => (Status::Warn, "RUNNING"),
        Some(Verdict::Clear) => (Status::Pass, "CLEAR"),
        Some(Verdict::Unknown) => (Status::Unknown, "UNKNOWN"),
        Some(Verdict::Blocked) => (Status::Block, "BLOCKED"),
    };
    let mut context = vec![name.to_owned()];
    context.extend(report.metadata.creation_timestamp.as_ref().map(|at| format!("begun {} ago", since(at.0, now))));
    context.extend(status.made_at.instant().map(|at| format!("last changed {} ago", since(at, now))));
    context.extend(check.deadline.filter(|_| status.verdict.is_empty()).map(|at| format!("turns red at {at}")));
    let mut text = String::new();
    push(&mut text, &format!("{} {}", paint.status(worth, word), tame(&status.message)));
    push(&mut text, &format!("  {}\n", paint.dim(&tame(&context.join(", ")))));
    push_lines(&mut text, &check.findings.iter().map(line).collect::<Vec<_>>(), paint, now);
    if report.spec.kind == ReportKind::PostCheck.as_str() && worth != Status::Pass && !check.routine {
        let way_out = match acceptance(report) {
            Some(word) => format!("{} accepted it at {}, so it stops no run: {}", word.by, word.at, word.reason),
            None => format!(
                "it clears by itself once all is whole; to let runs start before: maint report {name} --accept WHY"
            ),
        };
        push(&mut text, &format!("\n{}", tame(&way_out)));
    }
    story::messages(&mut text, &status.outbox);
    text
}

/// Words of another version are shown as unknown, with their sentence.
fn line(kept: &FindingRecord) -> LineReport {
    LineReport {
        id: tame(&kept.gate),
        status: kept.status.parse().unwrap_or(Status::Unknown),
        reason: kept.reason.parse().unwrap_or(Reason::ObservationMalformed),
        message: kept.message.clone(),
        evidence: kept.evidence.iter().map(Evidence::from).collect(),
        evidence_left_out: kept.evidence_left_out.and_then(|count| count.try_into().ok()).unwrap_or(0),
        since: kept.since.as_ref().and_then(Time::instant),
        until: kept.outlook.as_ref().and_then(|outlook| outlook.wait_ends.as_ref()).and_then(Time::instant),
        hint: Some(tame(&format!("maint explain {}", kept.reason))),
    }
}
