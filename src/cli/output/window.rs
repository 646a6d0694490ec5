//! Text output of a window report: the verdict, the runs, the waiting nodes and the notifications.

use jiff::Timestamp;
use kube::core::ObjectMeta;
use maint_core::api::Status;
use maint_core::api::v1alpha1::{MaintenanceReport, MaintenanceReportSpec, MaintenanceReportStatus};
use maint_core::command;
use maint_core::health::Health;
use maint_core::report::WindowVerdict;
use maint_core::text::duration;
use serde::Serialize;

use super::header::Header;
use super::text::{format_age, format_ago, request_lines, run_result, unless_told};
use super::{details, dns, downtime};
use crate::cli::terminal::{self, Style, Text, local_time};

/// A report as a machine-readable document of `kind: MaintenanceReport`.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ReportDocument {
    #[serde(flatten)]
    pub header: Header,
    /// The report's metadata, without `managedFields`.
    pub metadata: ObjectMeta,
    /// The subject of the report.
    pub spec: MaintenanceReportSpec,
    /// The result; `None` while the report is being generated.
    pub status: Option<MaintenanceReportStatus>,
    /// The current health, if no particular report was requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub health: Option<Health>,
}

impl ReportDocument {
    /// Builds the document for a report.
    pub fn new(report: &MaintenanceReport, now: Timestamp) -> Self {
        let mut metadata = report.metadata.clone();
        metadata.managed_fields = None;
        Self {
            header: Header::new("MaintenanceReport", now),
            metadata,
            spec: report.spec.clone(),
            status: report.status.clone(),
            health: None,
        }
    }
}

/// Returns the status that determines the mark and color of a verdict.
pub fn severity_of(verdict: &str) -> Status {
    match verdict.parse() {
        Ok(WindowVerdict::Quiet | WindowVerdict::Done | WindowVerdict::Observed) => Status::Pass,
        Ok(WindowVerdict::Waiting) => Status::Warn,
        Ok(WindowVerdict::Attention) => Status::Block,
        Err(_) => Status::Unknown,
    }
}

/// Renders the report as text. It does not repeat a cause that the text `above` it has.
pub fn report_text(report: &MaintenanceReport, above: &str, style: Style, now: Timestamp) -> Text {
    if maint_core::monitor::is_monitor_report(report) {
        return super::monitor::text(report, style, now);
    }
    let name = report.metadata.name.as_deref().unwrap_or_default();
    let Some(status) = report.status.as_ref().filter(|status| !status.verdict.is_empty()) else {
        return style.marked(Status::Unknown, format!("{name} is being generated")).into();
    };
    let severity = severity_of(&status.verdict);
    let mut text =
        Text::from(style.headline(severity, format!("{}: {}", status.verdict.to_uppercase(), status.message)));
    if let Some(window) = &report.spec.window {
        let generated =
            status.made_at.instant().map_or_else(String::new, |at| format!(", generated {}", format_ago(at, now)));
        let [start, end] = [&window.starts_at, &window.ends_at].map(local_time::stored);
        let context = format!("{start} to {end}, mode {}{generated}", status.mode);
        text.indent(2).line(style.dim(context));
    }
    runs(&mut text, status);
    for note in &status.notes {
        text.group().line(format!("note: {note}"));
    }
    skipped(&mut text, status, above, now);
    let runs = status.runs.iter().map(|run| (&run.node, &run.request));
    let all = runs.chain(status.skipped.iter().map(|skipped| (&skipped.node, &skipped.request)));
    let requests = all.filter_map(|(node, by)| Some((node.as_str(), by.as_deref()?)));
    text.section("requests").lines(request_lines(requests));
    if !status.next_window_at.is_empty() {
        text.group().line(format!("next window: {}", local_time::stored(&status.next_window_at)));
    }

    let is_delivered = status.outbox.iter().all(|entry| entry.pending.is_empty() && !entry.delivered_to.is_empty());
    if !(is_delivered && terminal::folds()) {
        details::notifications(&mut text, &status.outbox);
    }
    text
}

fn runs(text: &mut Text, status: &MaintenanceReportStatus) {
    let rows: Vec<Vec<String>> = status
        .runs
        .iter()
        .map(|run| {
            let result = run_result(&run.phase, run.outcome.as_str());
            let result = if run.was_held { format!("{result}, was held") } else { result };
            vec![run.node.clone(), result, duration(run.seconds), run.maintenance.clone(), run.message.clone()]
        })
        .collect();
    text.section("runs").table(&["NODE", "RESULT", "DURATION", "RUN", "MESSAGE"], rows);

    let measured = status.runs.iter().filter_map(|run| Some((&run.node, run.dns.as_ref()?)));
    let shown = measured.filter(|(_, dns)| !terminal::folds() || dns.is_notable());
    let rows = shown.map(|(node, dns)| vec![node.clone(), dns::summary(dns)]);
    text.section("dns").table(&["NODE", "DURING THE RUN"], rows);
    let rows = status.downtime.as_ref().map_or_default(downtime::rows);
    text.section(downtime::TITLE).table(&["WORKLOAD", "TIME"], rows);
}

fn skipped(text: &mut Text, status: &MaintenanceReportStatus, above: &str, now: Timestamp) {
    let time = |at: &str| at.parse::<Timestamp>().map_or_else(|_| "-".to_owned(), |at| format_age(at, now));
    let rows: Vec<Vec<String>> = status
        .skipped
        .iter()
        .map(|skipped| {
            let reason = if skipped.would_have_started { "would have started" } else { &skipped.reason };
            vec![
                skipped.node.clone(),
                time(skipped.requested_at.as_str()),
                time(skipped.blocked_since.as_str()),
                if reason.is_empty() { "-" } else { reason }.to_owned(),
                unless_told(&skipped.message, above).to_owned(),
            ]
        })
        .collect();
    let shown = i64::try_from(rows.len()).unwrap_or(i64::MAX);
    text.section("waiting").table(&["NODE", "WAITING FOR", "BLOCKED FOR", "REASON", "MESSAGE"], rows);
    if status.backlog > shown {
        text.indent(2).line(format!("and {} more: {}", status.backlog - shown, command!("kubectl get maintenances")));
    }
}

#[cfg(test)]
mod tests {
    use maint_core::api::v1alpha1::{ReportedRun, SkippedNode, WindowSpan};

    use super::*;
    use crate::cli::output::testing::at;

    fn report() -> MaintenanceReport {
        let window = WindowSpan {
            occurrence: "nightly-2026-11-30".into(),
            starts_at: "2026-11-30T01:00:00Z".into(),
            ends_at: "2026-11-30T05:00:00Z".into(),
        };
        let spec = MaintenanceReportSpec { kind: "window".into(), window: Some(window), accepted: None };
        let mut report = MaintenanceReport::new("window-nightly-2026-11-30", spec);
        report.status = Some(MaintenanceReportStatus {
            verdict: "attention".into(),
            message: "nightly-2026-11-30: 1 node held (worker2); 1 node waiting (worker3)".into(),
            made_at: "2026-11-30T05:00:30Z".into(),
            mode: "auto".into(),
            runs: vec![ReportedRun {
                maintenance: "worker2-1".into(),
                node: "worker2".into(),
                request: None,
                phase: "Held".into(),
                outcome: "KubeletUnreachable".into(),
                message: "worker1 -> worker2 is broken\u{1b}[31m".into(),
                seconds: 900,
                was_held: false,
                dns: Some(crate::cli::output::testing::dns_outage()),
            }],
            skipped: vec![SkippedNode {
                maintenance: "worker3-1".into(),
                node: "worker3".into(),
                request: None,
                requested_at: "2026-11-30T00:30:00Z".into(),
                gate: "longhorn-volumes".into(),
                reason: "LonghornRebuilding".into(),
                message: "volume pvc-1 is rebuilding".into(),
                blocked_since: "2026-11-30T01:00:00Z".into(),
                would_have_started: false,
                needs_action: false,
            }],
            backlog: 3,
            ..MaintenanceReportStatus::default()
        });
        report
    }

    #[test]
    fn prints_the_verdict_first_and_sanitizes_text() {
        let text = report_text(&report(), "", Style::PLAIN, at("06:00:00"));
        let expected = "× ATTENTION: nightly-2026-11-30: 1 node held (worker2); 1 node waiting (worker3)\n";
        assert!(text.starts_with(expected), "{text}");
        for part in ["worker1 -> worker2 is broken\\u{1b}[31m", "LonghornRebuilding", "15m", "and 2 more"] {
            assert!(text.contains(part), "{part} in\n{text}");
        }
        assert!(text.contains("worker2  NO DNS for 4s (unknown for 6s), 2 changes"), "{text}");
        assert!(!text.contains('\u{1b}'));
    }

    #[test]
    fn repeats_neither_a_cause_nor_a_success() {
        let mut report = report();
        let run = &mut report.status.as_mut().expect("a status").runs[0];
        (run.phase, run.outcome) = ("Succeeded".into(), "Proven".into());

        let text = report_text(&report, "Cause: volume pvc-1 is rebuilding.", Style::PLAIN, at("06:00:00"));
        assert!(text.contains("LonghornRebuilding  see above") && !text.contains("pvc-1"), "{text}");
        assert!(text.contains("Succeeded") && !text.contains("Proven"), "{text}");

        let text = report_text(&report, "Cause: volume pvc-2 is rebuilding.", Style::PLAIN, at("06:00:00"));
        assert!(text.contains("volume pvc-1 is rebuilding"), "{text}");
    }

    #[test]
    fn a_blocked_post_check_shows_how_to_accept_it() {
        let mut report = report();
        report.spec.kind = maint_core::api::ReportKind::PostCheck.as_str().into();
        let (verdict, message) = ("blocked".into(), "post-check (worker2 booted)".into());
        report.status = Some(MaintenanceReportStatus { verdict, message, ..MaintenanceReportStatus::default() });
        let text = report_text(&report, "", Style::PLAIN, at("06:00:00"));
        assert!(text.starts_with("BLOCKED post-check (worker2 booted") && text.contains("--accept REASON"), "{text}");
    }

    #[test]
    fn a_shutdown_is_active_or_has_ended() {
        for (verdict, word) in [("blocked", "ACTIVE"), ("clear", "ENDED"), ("unknown", "UNKNOWN")] {
            let mut report = report();
            report.spec.kind = maint_core::api::ReportKind::Shutdown.as_str().into();
            report.status = Some(MaintenanceReportStatus { verdict: verdict.into(), ..Default::default() });

            let text = report_text(&report, "", Style::PLAIN, at("06:00:00"));
            assert!(text.starts_with(word), "{text}");
        }
    }

    #[test]
    fn report_without_status_is_being_generated() {
        let mut report = report();
        report.status = None;
        assert_eq!(
            report_text(&report, "", Style::PLAIN, at("06:00:00")),
            "? window-nightly-2026-11-30 is being generated\n"
        );
    }
}
