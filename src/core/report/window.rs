//! The report for one window occurrence: which nodes were maintained, and which are waiting and why. A window without
//! runs gets a report too.
//!
//! A run belongs to the window in which its node was cordoned. A held run appears in every report while it is held.

pub mod schedule;

use std::fmt::Write as _;

use jiff::Timestamp;

use crate::api::record::{
    FindingRecord, Maintenance, MaintenanceReport, MaintenanceReportStatus, MaintenanceStatus, OutboxEntry,
    ReportedRun, SkippedNode, WindowSpan,
};
use crate::api::{GateId, MessageKind, Phase, Reason, Time, Trigger};
use crate::config::Mode;
use crate::text::{count, duration, list, sanitize};

/// Maximum number of runs, and of waiting nodes, that a report lists.
const MAX_LISTED: usize = 50;
/// Maximum number of entries in a notification, which must be readable on a phone. The worst come first and the rest
/// are counted.
const MAX_NOTIFIED: usize = 8;

crate::api::names! {
    /// The overall result of a window.
    WindowVerdict, "verdict", {
        /// No maintenance was requested.
        Quiet = "quiet",
        /// All requested nodes were maintained and verified.
        Done = "done",
        /// Some nodes were not maintained, or a run is still in progress.
        Waiting = "waiting",
        /// The mode is `observe`, so no runs were started.
        Observed = "observed",
        /// A run is held or failed and needs operator action.
        Attention = "attention",
    }
}

/// The input of a window report.
#[derive(Debug, Clone, Copy)]
pub struct WindowInput<'a> {
    /// The window occurrence.
    pub span: &'a WindowSpan,
    /// The mode, as spelled in the configuration.
    pub mode: &'a str,
    /// All Maintenances, in any order.
    pub records: &'a [Maintenance],
    /// The leader's term.
    pub term: i64,
    /// The current time.
    pub now: Timestamp,
}

/// Whether the report can be created: no run that started in the window is still in progress. Held runs do not count,
/// because they can stay held for days.
pub fn is_ready_to_report(input: &WindowInput<'_>) -> bool {
    let in_progress = |record: &&Maintenance| {
        let phase = record.phase();
        phase.is_in_flight() && phase != Phase::Held && started_in(input.span, record).is_some()
    };
    !input.records.iter().any(|record| in_progress(&record))
}

/// Builds the report status. It includes the queued notification, so that one write stores both.
pub fn window_report(input: &WindowInput<'_>, report: &MaintenanceReport) -> MaintenanceReportStatus {
    let runs = runs(input);
    let skipped = skipped(input);
    let verdict = verdict(input, &runs, &skipped);
    let message = line(input, verdict, &runs, &skipped);
    let text = notification_text(input, &message, &runs, &skipped);
    let uid = report.metadata.uid.as_deref().unwrap_or_default();
    let severity = if verdict == WindowVerdict::Attention { "warning" } else { "info" };
    let entry = OutboxEntry {
        id: format!("{uid}/0/{}", MessageKind::Report),
        kind: MessageKind::Report.as_str().to_owned(),
        severity: severity.to_owned(),
        text,
        created_at: Time::from(input.now),
        ..OutboxEntry::default()
    };
    MaintenanceReportStatus {
        verdict: verdict.as_str().to_owned(),
        message,
        term: input.term,
        made_at: Time::from(input.now),
        mode: input.mode.to_owned(),
        backlog: i64::try_from(skipped.len()).unwrap_or(i64::MAX),
        runs: runs.into_iter().take(MAX_LISTED).collect(),
        skipped: skipped.into_iter().take(MAX_LISTED).collect(),
        check: None,
        outbox: vec![entry],
    }
}

fn status_of(record: &Maintenance) -> MaintenanceStatus {
    record.status.clone().unwrap_or_default()
}

/// Returns when the node was cordoned, if that was within the window.
fn started_in(span: &WindowSpan, record: &Maintenance) -> Option<Timestamp> {
    let started = started_at(record)?;
    let (from, to) = (span.starts_at.instant()?, span.ends_at.instant()?);
    (from <= started && started < to).then_some(started)
}

fn started_at(record: &Maintenance) -> Option<Timestamp> {
    let timeline = &record.status.as_ref()?.timeline;
    let entry = timeline.iter().find(|entry| entry.phase == Phase::Cordoning)?;
    entry.at.instant()
}

fn runs(input: &WindowInput<'_>) -> Vec<ReportedRun> {
    let mut found: Vec<(Option<Timestamp>, ReportedRun)> = input
        .records
        .iter()
        .filter(|record| record.phase() == Phase::Held || started_in(input.span, record).is_some())
        .map(|record| (started_at(record), run(input, record)))
        .collect();
    found.sort_by(|a, b| (a.0, &a.1.record).cmp(&(b.0, &b.1.record)));
    found.into_iter().map(|(_, run)| run).collect()
}

fn run(input: &WindowInput<'_>, record: &Maintenance) -> ReportedRun {
    let status = status_of(record);
    let phase = record.phase();
    // A terminal phase is entered only once, so its start is the end of the run.
    let until =
        status.step_started_at.as_ref().and_then(Time::instant).filter(|_| phase.is_terminal()).unwrap_or(input.now);
    ReportedRun {
        record: record.metadata.name.clone().unwrap_or_default(),
        node: record.spec.node_name.clone(),
        phase: phase.into(),
        outcome: status.outcome,
        message: status.message,
        seconds: started_at(record).map_or(0, |started| until.duration_since(started).as_secs().max(0)),
        dns: status.dns,
    }
}

/// Returns the unattended requests that are still pending, oldest first.
fn skipped(input: &WindowInput<'_>) -> Vec<SkippedNode> {
    let ends = input.span.ends_at.instant().unwrap_or(input.now);
    let mut found: Vec<SkippedNode> = input
        .records
        .iter()
        .filter(|record| record.phase() == Phase::Pending && record.spec.trigger == Trigger::Unattended)
        // A request created after the window closed does not belong to it.
        .filter(|record| requested_at(record).is_none_or(|at| at < ends))
        .map(|record| skip(input, record))
        .collect();
    found.sort_by(|a, b| (&a.asked_at, &a.record).cmp(&(&b.asked_at, &b.record)));
    found
}

fn requested_at(record: &Maintenance) -> Option<Timestamp> {
    record.metadata.creation_timestamp.as_ref().map(|time| time.0)
}

/// Explains why the `window` gate stopped further runs in this occurrence, or returns `None` if no run failed or was
/// held. After the window closes, a request's findings only say that it is closed.
fn stopped_by(input: &WindowInput<'_>) -> Option<String> {
    let in_occurrence = |record: &&Maintenance| {
        let window = record.status.as_ref().and_then(|status| status.window.as_ref());
        window.is_some_and(|window| window.opening == input.span.opening)
    };
    input.records.iter().filter(in_occurrence).find_map(|record| {
        let status = record.status.as_ref()?;
        let was_held = status.timeline.iter().any(|entry| entry.phase == Phase::Held);
        let what = match record.phase() {
            Phase::Failed => format!("failed ({})", status.outcome),
            Phase::Held => format!("is held ({})", status.outcome),
            _ if was_held => "was held".to_owned(),
            _ => return None,
        };
        let (name, node) = (record.metadata.name.as_deref().unwrap_or_default(), &record.spec.node_name);
        Some(format!("{name} on {node} {what}, so no further run started in this window"))
    })
}

fn skip(input: &WindowInput<'_>, record: &Maintenance) -> SkippedNode {
    let status = status_of(record);
    // The mode and a closed window block every node. Prefer any other finding, because the user can act on it.
    let is_mode = |finding: &FindingRecord| finding.reason == Reason::ObserveMode.as_str();
    let general = |finding: &&FindingRecord| is_mode(finding) || finding.gate == GateId::Window.as_str();
    let own = status.findings.iter().filter(|one| one.blocks()).find(|finding| !general(finding));
    let shown = own.or_else(|| status.findings.iter().find(|one| one.blocks()));
    let observed = status.findings.iter().any(is_mode);
    let closed = shown.is_some_and(|finding| finding.reason == Reason::OutsideWindow.as_str());
    let (reason, message) = match (shown, stopped_by(input).filter(|_| closed)) {
        (_, Some(why)) => (Reason::WindowStopped.as_str().to_owned(), why),
        (Some(finding), None) => (finding.reason.clone(), finding.message.clone()),
        (None, None) if status.message.is_empty() => (String::new(), "not evaluated".to_owned()),
        (None, None) => (String::new(), status.message.clone()),
    };
    SkippedNode {
        record: record.metadata.name.clone().unwrap_or_default(),
        node: record.spec.node_name.clone(),
        asked_at: requested_at(record).map(Time::from).unwrap_or_default(),
        gate: shown.map(|finding| finding.gate.clone()).unwrap_or_default(),
        reason,
        message,
        blocked_since: status.blocked_since.unwrap_or_default(),
        would_have_started: observed && own.is_none(),
    }
}

fn has_phase(runs: &[ReportedRun], phase: Phase) -> impl Iterator<Item = &ReportedRun> {
    runs.iter().filter(move |run| run.phase == phase)
}

fn verdict(input: &WindowInput<'_>, runs: &[ReportedRun], skipped: &[SkippedNode]) -> WindowVerdict {
    let in_progress = runs.iter().any(|run| run.phase.get().is_ok_and(Phase::is_in_flight));
    if has_phase(runs, Phase::Held).chain(has_phase(runs, Phase::Failed)).next().is_some() {
        WindowVerdict::Attention
    } else if input.mode == Mode::Observe.as_str() {
        WindowVerdict::Observed
    } else if !skipped.is_empty() || in_progress {
        WindowVerdict::Waiting
    } else if runs.is_empty() {
        WindowVerdict::Quiet
    } else {
        WindowVerdict::Done
    }
}

fn nodes<'a>(names: impl Iterator<Item = &'a str>) -> String {
    list(names, MAX_NOTIFIED)
}

/// The verdict line.
fn line(input: &WindowInput<'_>, verdict: WindowVerdict, runs: &[ReportedRun], skipped: &[SkippedNode]) -> String {
    let mut parts: Vec<String> = Vec::new();
    let by_phase = [
        (Phase::Held, "held"),
        (Phase::Failed, "not maintained"),
        (Phase::Succeeded, "maintained and verified"),
        (Phase::Cancelled, "cancelled"),
    ];
    for (phase, label) in by_phase {
        let of: Vec<&ReportedRun> = has_phase(runs, phase).collect();
        if !of.is_empty() {
            parts.push(format!(
                "{} {label} ({})",
                count(of.len(), "node"),
                nodes(of.iter().map(|run| run.node.as_str()))
            ));
        }
    }
    let in_progress: Vec<&ReportedRun> =
        runs.iter().filter(|run| run.phase != Phase::Held && run.phase.get().is_ok_and(Phase::is_in_flight)).collect();
    if !in_progress.is_empty() {
        parts.push(format!("still in progress on {}", nodes(in_progress.iter().map(|run| run.node.as_str()))));
    }
    let (would, rest): (Vec<&SkippedNode>, Vec<&SkippedNode>) =
        skipped.iter().partition(|skipped| skipped.would_have_started);
    if !would.is_empty() {
        parts.push(format!("would have started {}", nodes(would.iter().map(|skipped| skipped.node.as_str()))));
    }
    if !rest.is_empty() {
        parts.push(format!(
            "{} waiting ({})",
            count(rest.len(), "node"),
            nodes(rest.iter().map(|one| one.node.as_str()))
        ));
    }
    if parts.is_empty() {
        parts.push("no maintenance was requested".to_owned());
    }
    let mode = match (verdict, skipped.first()) {
        (WindowVerdict::Observed, None) => "observe mode, nothing was changed; ".to_owned(),
        (WindowVerdict::Observed, Some(oldest)) => {
            format!("observe mode has blocked kured since {}; ", oldest.asked_at)
        }
        _ => String::new(),
    };
    sanitize(&format!("{}: {mode}{}", input.span.opening, parts.join("; ")))
}

/// Builds the notification: the verdict line, then one line per run and waiting node, worst first.
fn notification_text(input: &WindowInput<'_>, message: &str, runs: &[ReportedRun], skipped: &[SkippedNode]) -> String {
    let mut lines = Vec::new();
    let rank = |run: &&ReportedRun| match run.phase.get() {
        Ok(Phase::Held) => 0,
        Ok(Phase::Failed) => 1,
        Ok(Phase::Succeeded) => 3,
        _ => 2,
    };
    let mut worst: Vec<&ReportedRun> = runs.iter().collect();
    worst.sort_by_key(rank);
    for run in worst {
        let help = if run.phase == Phase::Succeeded { String::new() } else { format!(" (maint show {})", run.record) };
        let took = duration(run.seconds);
        let outage = run.dns.as_ref().map(|dns| dns.outage_suffix(&run.message)).unwrap_or_default();
        lines.push(format!("{} {} {} in {took}: {}{outage}{help}", run.node, run.phase, run.outcome, run.message));
    }
    for skipped in skipped {
        let since = match skipped.blocked_since.instant() {
            Some(since) => format!(" for {}", duration(input.now.duration_since(since).as_secs())),
            None => String::new(),
        };
        let reason = if skipped.reason.is_empty() { String::new() } else { format!("{}: ", skipped.reason) };
        lines.push(format!("{} waiting{since}: {reason}{}", skipped.node, skipped.message));
    }
    let mut text = message.to_owned();
    let more = lines.len().saturating_sub(MAX_NOTIFIED);
    for line in lines.iter().take(MAX_NOTIFIED) {
        let _ = write!(text, "\n- {}", sanitize(line));
    }
    if more > 0 {
        let _ = write!(text, "\n- and {more} more: maint report {}", window_report_name(input.span));
    }
    text
}

/// Returns the name of the report for an occurrence. It is deterministic, so that each occurrence has only one report.
pub fn window_report_name(span: &WindowSpan) -> String {
    format!("window-{}", span.opening)
}

#[cfg(test)]
mod tests;
