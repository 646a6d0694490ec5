//! The story of one record: the verdict, what a person has to do, then everything that is known of it.

use std::fmt::Write as _;

use jiff::Timestamp;
use kube::core::ObjectMeta;
use maint_core::api::record::{FindingRecord, Maintenance, MaintenanceSpec, MaintenanceStatus, OutboxEntry};
use maint_core::api::{Outcome, Phase, Reason, Status, Time, names};
use maint_core::report::findings;
use maint_core::report::length;
use maint_core::report::waits_for_done;
use maint_core::text::sanitize;
use serde::Serialize;

use super::kured;
use super::style::Style;
use super::table::table;
use super::text::format_age;

/// A whole record as one document for programs: `kind: MaintenanceResult`.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RunDocument {
    /// [`names::OUTPUT_API_VERSION`]
    pub api_version: &'static str,
    /// `MaintenanceResult`
    pub kind: &'static str,
    /// When this document was made.
    pub generated_at: Timestamp,
    /// The verdict line, as people get it.
    pub verdict: String,
    /// The record's metadata, without `managedFields`.
    pub metadata: ObjectMeta,
    /// What was asked for.
    pub spec: MaintenanceSpec,
    /// What has been done; none as long as no leader took it.
    pub status: Option<MaintenanceStatus>,
}

impl RunDocument {
    /// The document of a record.
    #[must_use]
    pub fn new(record: &Maintenance, now: Timestamp) -> Self {
        let mut metadata = record.metadata.clone();
        metadata.managed_fields = None;
        Self {
            api_version: names::OUTPUT_API_VERSION,
            kind: "MaintenanceResult",
            generated_at: now,
            verdict: line(record, now),
            metadata,
            spec: record.spec.clone(),
            status: record.status.clone(),
        }
    }
}

/// The verdict in one line: mark, name, phase, why, since when.
#[must_use]
pub fn verdict(record: &Maintenance, style: Style, now: Timestamp) -> String {
    let status = severity_of(record);
    format!("{} {}", style.mark(status), style.status(status, &line(record, now)))
}

fn line(record: &Maintenance, now: Timestamp) -> String {
    let name = record.metadata.name.as_deref().unwrap_or_default();
    let Some(status) = &record.status else {
        return sanitize(&format!("{name} PENDING: no leader has taken it yet"));
    };
    let phase = record.phase();
    let mut line = format!("{name} {}", phase.as_str().to_uppercase());
    if !status.phase.is_empty() && status.phase.get().is_err() {
        line = format!("{name} in phase `{}`, which this version does not know", status.phase);
    }
    if !status.outcome.is_empty() {
        let _ = write!(line, " ({})", status.outcome);
    }
    if let Some(started) = status.step_started_at.as_ref().and_then(Time::instant).filter(|_| !phase.is_terminal()) {
        let _ = write!(line, " since {}", format_age(started, now));
    }
    if !status.message.is_empty() {
        let _ = write!(line, ": {}", status.message);
    }
    sanitize(&line)
}

/// How the line is marked.
fn severity_of(record: &Maintenance) -> Status {
    let warned = record.status.as_ref().is_some_and(|status| !status.warnings.is_empty());
    match record.phase() {
        Phase::Succeeded if !warned => Status::Pass,
        Phase::Succeeded | Phase::Cancelled => Status::Warn,
        Phase::Held | Phase::Failed => Status::Block,
        _ => Status::NotApplicable,
    }
}

/// The whole story.
#[must_use]
pub fn details(record: &Maintenance, style: Style, now: Timestamp) -> String {
    let mut text = verdict(record, style, now);
    let spec = &record.spec;
    let empty = MaintenanceStatus::default();
    let status = record.status.as_ref().unwrap_or(&empty);
    let strategy = if status.strategy.is_empty() { String::new() } else { format!(", strategy {}", status.strategy) };
    let by = if spec.requested_by.is_empty() { "nobody named" } else { &spec.requested_by };
    let why = if spec.reason.is_empty() { String::new() } else { format!(": {}", spec.reason) };
    let context = format!(
        "node {}, scope {}{strategy}, action {}, {}, asked by {by}{why}",
        spec.node_name, spec.scope, spec.action, spec.trigger
    );
    let _ = write!(text, "\n  {}\n", style.dim(&sanitize(&context)));
    push_next_steps(&mut text, record, status);
    node(&mut text, status);
    section(&mut text, "kured", &kured::rows(record, now));
    timeline(&mut text, record, status);
    findings(&mut text, "findings", &status.findings, style);
    progress(&mut text, status);
    operator_commands(&mut text, spec);
    let warnings: Vec<_> = status.warnings.iter().map(|warning| vec![sanitize(warning)]).collect();
    section(&mut text, "warnings", &warnings);
    let output = status.action_failure.iter().flat_map(|failure| failure.output.lines());
    section(&mut text, "last output of the action", &output.map(|line| vec![sanitize(line)]).collect::<Vec<_>>());
    notifications(&mut text, &status.outbox);
    text
}

fn section(text: &mut String, title: &str, rows: &[Vec<String>]) {
    if !rows.is_empty() {
        let _ = write!(text, "\n{title}\n{}", table(rows));
    }
}

fn push_next_steps(text: &mut String, record: &Maintenance, status: &MaintenanceStatus) {
    let wanted = next_steps(record, status);
    if wanted.is_empty() {
        text.push_str("\nneeds you: no\n");
    } else {
        let rows: Vec<_> =
            wanted.into_iter().map(|(command, what)| vec![sanitize(&command), what.to_owned()]).collect();
        section(text, "needs you", &rows);
    }
}

/// The commands that help now, and what each does.
fn next_steps(record: &Maintenance, status: &MaintenanceStatus) -> Vec<(String, &'static str)> {
    let name = record.metadata.name.as_deref().unwrap_or_default();
    let node = &record.spec.node_name;
    let mut wanted: Vec<(String, &str)> = Vec::new();
    let phase = record.phase();
    if kured::still_holds_lock(record) {
        wanted.push((
            "maint lock show".to_owned(),
            "kured's lock stays ours until kured has asked again and heard no; no other node starts",
        ));
    }
    if status.halted_since.is_some() {
        wanted.push(("maint unhalt".to_owned(), "everything is halted"));
    }
    match phase {
        Phase::Held if status.outcome == Outcome::NodeOnHold.as_str() => {
            wanted.push((format!("maint release {node}"), "end the hold: it is proven anew and goes on"));
        }
        Phase::Held => {
            wanted.extend(explain(status));
            if status.matrix.as_ref().is_some_and(|matrix| !matrix.broken.is_empty()) {
                wanted.push(("maint matrix".to_owned(), "ask every path again"));
            }
            let retries = maint_core::plan::can_retry(record);
            wanted.push((
                format!("maint resume {name}"),
                if retries { "retry the action" } else { "verify again now, go on when green" },
            ));
            wanted.push((format!("maint resume {name} --accept"), "go on as if green"));
            wanted.push((format!("maint cancel {name} --accept"), "uncordon unproven and end it"));
        }
        _ if waits_for_done(record) => {
            wanted.push((format!("maint done {name}"), "once you have acted on the node"));
        }
        Phase::Pending | Phase::Failed => wanted.extend(explain(status)),
        Phase::Succeeded if status.node.as_ref().is_some_and(|node| node.was_unschedulable) => {
            wanted.push((format!("kubectl uncordon {node}"), "it was cordoned before; storage heals only then"));
        }
        _ => {}
    }
    wanted
}

/// The runbook of what it ended or waits for.
fn explain(status: &MaintenanceStatus) -> Option<(String, &'static str)> {
    let of_findings = status.findings.iter().find(|finding| matches!(finding.status.as_str(), "block" | "unknown"));
    let reason = status.outcome.parse::<Reason>().ok().or_else(|| of_findings?.reason.parse().ok())?;
    Some((format!("maint explain {reason}"), "what it means and what helps"))
}

fn node(text: &mut String, status: &MaintenanceStatus) {
    let Some(node) = &status.node else { return };
    let change = |before: &str, after: &str| match (before == after, after.is_empty()) {
        (_, true) => sanitize(before),
        (true, _) => format!("{} (the same)", sanitize(before)),
        _ => format!("{} -> {}", sanitize(before), sanitize(after)),
    };
    let mut rows = vec![
        vec!["boot ID".to_owned(), change(&node.boot_id_before, &node.boot_id_after)],
        vec!["kernel".to_owned(), change(&node.kernel_before, &node.kernel_after)],
    ];
    if node.was_unschedulable {
        rows.push(vec!["cordon".to_owned(), "was there before; it stays".to_owned()]);
    }
    section(text, "node", &rows);
}

fn timeline(text: &mut String, record: &Maintenance, status: &MaintenanceStatus) {
    let first = status.timeline.first().and_then(|entry| entry.at.instant());
    let started = record.metadata.creation_timestamp.as_ref().map(|time| time.0).or(first);
    let rows: Vec<_> = status
        .timeline
        .iter()
        .map(|entry| {
            let seconds = match (entry.at.instant(), started) {
                (Some(at), Some(started)) => at.duration_since(started).as_secs(),
                _ => 0,
            };
            vec![
                sanitize(entry.at.as_str()),
                format!("+{}", length(seconds)),
                sanitize(entry.phase.as_str()),
                sanitize(&entry.message),
            ]
        })
        .collect();
    section(text, "timeline", &rows);
}

fn findings(text: &mut String, title: &str, findings: &[FindingRecord], style: Style) {
    if findings.is_empty() {
        return;
    }
    let _ = write!(text, "\n{title}\n");
    for finding in findings {
        // A word that this version does not know is never fine.
        let mark = style.mark(finding.status.parse().unwrap_or(Status::Unknown));
        let since = finding.since.as_ref().map_or_else(String::new, |since| format!(", since {since}"));
        let sentence = format!("{} ({}): {}{since}", finding.gate, finding.reason, finding.message);
        let _ = writeln!(text, "  {mark} {}", sanitize(&sentence));
        // The whole story names every object.
        for one in &finding.evidence {
            let seen = format!("{}: {} is {}, wanted {}", one.object, one.field, one.value, one.wanted);
            let _ = writeln!(text, "      {}", sanitize(&seen));
        }
        for line in findings::from_record(finding).iter().flat_map(findings::remedy_lines) {
            let _ = writeln!(text, "      {}", sanitize(&line));
        }
    }
}

fn progress(text: &mut String, status: &MaintenanceStatus) {
    if let Some(drain) = &status.drain {
        let line = format!("{} pods planned, {} evicted, {} left", drain.planned, drain.evicted, drain.left);
        let waiting = drain.waiting.iter().map(|pod| vec![sanitize(pod)]);
        section(text, "drain", &std::iter::once(vec![line]).chain(waiting).collect::<Vec<_>>());
    }
    if let Some(matrix) = &status.matrix {
        let after = if matrix.after.is_empty() { "not swept yet" } else { &matrix.after };
        let line = format!("{} before, {after} after", matrix.before);
        let broken = matrix.broken.iter().map(|path| vec![sanitize(path)]);
        section(text, "matrix", &std::iter::once(vec![sanitize(&line)]).chain(broken).collect::<Vec<_>>());
    }
    if let Some(dns) = &status.dns {
        section(text, "dns", &super::dns::rows(dns));
    }
    if let Some(canary) = &status.canary {
        section(text, "canary", &[vec![format!("attempt {}", canary.attempt), sanitize(&canary.message)]]);
    }
}

/// What people said in the record.
fn operator_commands(text: &mut String, spec: &MaintenanceSpec) {
    let commands =
        [("resume", &spec.resume), ("cancel", &spec.cancel), ("claimed", &spec.claimed), ("done", &spec.action_done)];
    let mut rows: Vec<Vec<String>> = commands
        .into_iter()
        .filter_map(|(what, command)| {
            let command = command.as_ref()?;
            let how = match (command.accept, command.failed) {
                (true, _) => ", accepting it unproven",
                (_, true) => ", as failed",
                _ => "",
            };
            Some(vec![what.to_owned(), sanitize(command.at.as_str()), sanitize(&format!("by {}{how}", command.by))])
        })
        .collect();
    for entry in &spec.overrides {
        rows.push(vec![
            "override".to_owned(),
            sanitize(&entry.gate),
            sanitize(&format!("by {}: {}", entry.by, entry.reason)),
        ]);
    }
    if let Some(newer) = &spec.superseded_by {
        rows.push(vec!["superseded".to_owned(), String::new(), sanitize(&format!("by {newer}"))]);
    }
    section(text, "words", &rows);
}

pub(super) fn notifications(text: &mut String, outbox: &[OutboxEntry]) {
    let rows: Vec<_> = outbox
        .iter()
        .map(|entry| {
            let waiting: Vec<String> = entry
                .pending
                .iter()
                .map(|pending| {
                    if pending.given_up {
                        format!("{} given up", pending.receiver)
                    } else {
                        format!("{} waits after {} tries", pending.receiver, pending.attempts)
                    }
                })
                .collect();
            let mut parts = Vec::new();
            if !entry.delivered_to.is_empty() {
                parts.push(format!("delivered to {}", entry.delivered_to.join(", ")));
            }
            parts.extend(waiting);
            if parts.is_empty() {
                parts.push("not delivered to anybody".to_owned());
            }
            if !entry.last_error.is_empty() {
                parts.push(entry.last_error.clone());
            }
            vec![
                sanitize(entry.created_at.as_str()),
                sanitize(&entry.severity),
                sanitize(&entry.kind),
                sanitize(&parts.join("; ")),
            ]
        })
        .collect();
    section(text, "messages", &rows);
}

#[cfg(test)]
mod tests {
    use maint_core::api::record::{
        DrainRecord, EvidenceRecord, MatrixRecord, NodeRecord, OperatorCommand, PendingDelivery, TimelineEntry,
    };

    use super::*;
    use crate::cli::output::testing::{at, record};

    #[test]
    fn verdict_line_for_each_phase() {
        let mut no_leader = record("Pending", |_| {});
        no_leader.status = None;
        let message = |text: &str| {
            let text = text.to_owned();
            move |status: &mut MaintenanceStatus| status.message = text
        };
        let rows = vec![
            ("no leader", no_leader, "– worker2-x7k2m PENDING: no leader has taken it yet"),
            ("in flight", record("Draining", message("m")), "– worker2-x7k2m DRAINING since 00:10:00 (01:20:00Z): m"),
            ("over", record("Succeeded", message("9/9")), "√ worker2-x7k2m SUCCEEDED: 9/9"),
            (
                "with a warning",
                record("Succeeded", |status| status.warnings = vec!["w".into()]),
                "‼ worker2-x7k2m SUCCEEDED",
            ),
            (
                "held",
                record("Held", |status| status.outcome = "NodeNotBack".into()),
                "× worker2-x7k2m HELD (NodeNotBack) since 00:10:00 (01:20:00Z)",
            ),
            (
                "failed",
                record("Failed", |status| status.outcome = "DrainDeadline".into()),
                "× worker2-x7k2m FAILED (DrainDeadline)",
            ),
            ("cancelled", record("Cancelled", |_| {}), "‼ worker2-x7k2m CANCELLED"),
            (
                "a phase of a later version",
                record("Resting", |_| {}),
                "× worker2-x7k2m in phase `Resting`, which this version does not know since 00:10:00 (01:20:00Z)",
            ),
        ];
        for (row, run, wanted) in rows {
            assert_eq!(verdict(&run, Style::PLAIN, at("01:30:00")), wanted, "{row}");
        }
    }

    #[test]
    fn suggests_next_steps() {
        let commands = |run: &Maintenance| -> Vec<String> {
            let empty = MaintenanceStatus::default();
            next_steps(run, run.status.as_ref().unwrap_or(&empty)).into_iter().map(|(command, _)| command).collect()
        };
        let mut external = record("Returning", |_| {});
        external.spec.action = "external".into();
        let mut done = external.clone();
        done.spec.action_done = Some(OperatorCommand::default());
        let mut program = external.clone();
        program.spec.command_waits = true;
        let resume = [
            "maint resume worker2-x7k2m",
            "maint resume worker2-x7k2m --accept",
            "maint cancel worker2-x7k2m --accept",
        ];
        let broken = |status: &mut MaintenanceStatus| {
            status.outcome = "KubeletUnreachable".into();
            status.matrix = Some(MatrixRecord { broken: vec!["a -> b".into()], ..MatrixRecord::default() });
        };
        let mut when_broken = vec!["maint explain KubeletUnreachable", "maint matrix"];
        when_broken.extend(resume);
        let rows: Vec<(&str, Maintenance, Vec<&str>)> = vec![
            ("held by a red path", record("Held", broken), when_broken),
            ("held, no runbook", record("Held", |s| s.outcome = "NodeNotBack".into()), resume.to_vec()),
            ("on hold", record("Held", |s| s.outcome = "NodeOnHold".into()), vec!["maint release worker2"]),
            ("a person acts", external, vec!["maint done worker2-x7k2m"]),
            ("he said so", done, vec![]),
            ("a program acts", program, vec![]),
            ("halted", record("Draining", |s| s.halted_since = Some("t".into())), vec!["maint unhalt"]),
            (
                "their cordon",
                record("Succeeded", |s| s.node = Some(NodeRecord { was_unschedulable: true, ..Default::default() })),
                vec!["kubectl uncordon worker2"],
            ),
            ("fine", record("Succeeded", |_| {}), vec![]),
            ("on its way", record("Draining", |_| {}), vec![]),
        ];
        for (row, run, wanted) in rows {
            assert_eq!(commands(&run), wanted, "{row}");
        }
    }

    #[test]
    fn held_run_shows_all_sections() {
        let mut run = record("Held", |status| {
            status.outcome = "KubeletUnreachable".into();
            status.message = "worker1 cannot reach the kubelet of worker2".into();
            status.node = Some(NodeRecord {
                boot_id_before: "b1".into(),
                boot_id_after: "b2".into(),
                kernel_before: "6.8".into(),
                kernel_after: "6.8".into(),
                ..NodeRecord::default()
            });
            status.timeline =
                vec![TimelineEntry { at: "2026-11-30T01:20:00Z".into(), phase: "Held".into(), message: "red".into() }];
            status.findings = vec![FindingRecord {
                gate: "kubelet-reachability".into(),
                status: "block".into(),
                reason: "KubeletUnreachable".into(),
                message: "1 of 9".into(),
                since: None,
                evidence_left_out: None,
                outlook: None,
                evidence: vec![EvidenceRecord {
                    object: "worker1 -> worker2".into(),
                    field: "dial".into(),
                    value: "502".into(),
                    wanted: "whole".into(),
                }],
            }];
            status.drain = Some(DrainRecord { planned: 12, evicted: 12, ..DrainRecord::default() });
            status.matrix = Some(MatrixRecord { before: "9/9".into(), after: "8/9".into(), broken: vec!["a".into()] });
            status.dns = Some(crate::cli::output::testing::dns_outage());
            status.warnings = vec!["odd".into()];
            status.outbox = vec![OutboxEntry {
                kind: "held".into(),
                severity: "critical".into(),
                created_at: "2026-11-30T01:20:00Z".into(),
                delivered_to: vec!["slack".into()],
                pending: vec![PendingDelivery { receiver: "hook".into(), attempts: 2, ..PendingDelivery::default() }],
                ..OutboxEntry::default()
            }];
        });
        run.spec.cancel =
            Some(OperatorCommand { by: "ben".into(), at: "2026-11-30T01:21:00Z".into(), ..OperatorCommand::default() });
        let wanted = "\
× worker2-x7k2m HELD (KubeletUnreachable) since 00:10:00 (01:20:00Z): worker1 cannot reach the kubelet of worker2
  node worker2, scope reboot, strategy drain, action pod, manual, asked by anna@desk: kernel update

needs you
  maint explain KubeletUnreachable     what it means and what helps
  maint matrix                         ask every path again
  maint resume worker2-x7k2m           verify again now, go on when green
  maint resume worker2-x7k2m --accept  go on as if green
  maint cancel worker2-x7k2m --accept  uncordon unproven and end it

node
  boot ID  b1 -> b2
  kernel   6.8 (the same)

timeline
  2026-11-30T01:20:00Z  +00:20:00  Held  red

findings
  × kubelet-reachability (KubeletUnreachable): 1 of 9
      worker1 -> worker2: dial is 502, wanted whole
      maint explain KubeletUnreachable

drain
  12 pods planned, 12 evicted, 0 left

matrix
  9/9 before, 8/9 after
  a

dns
  NO DNS for 4 s (unknown for 6 s), 2 changes; not watched for 5 s, in which a short gap may have been missed
  2026-11-30T01:10:00Z  1 ready
  2026-11-30T01:10:10Z  NONE ready
  2026-11-30T01:10:14Z  unknown
  2026-11-30T01:10:20Z  1 ready
  2026-11-30T01:10:30Z  counted until here

words
  cancel  2026-11-30T01:21:00Z  by ben

warnings
  odd

messages
  2026-11-30T01:20:00Z  critical  held  delivered to slack; hook waits after 2 tries
";
        assert_eq!(details(&run, Style::PLAIN, at("01:30:00")), wanted);
    }

    #[test]
    fn renders_a_maintenance_without_status() {
        let mut run = record("Pending", |_| {});
        run.status = None;
        let text = details(&run, Style::PLAIN, at("01:30:00"));
        assert!(text.ends_with("asked by anna@desk: kernel update\n\nneeds you: no\n"), "{text}");
        let document = serde_json::to_value(RunDocument::new(&run, at("01:30:00"))).expect("JSON");
        assert_eq!(document["kind"], "MaintenanceResult");
        assert_eq!(document["metadata"]["name"], "worker2-x7k2m");
        assert_eq!(document["spec"]["nodeName"], "worker2");
        assert!(document["status"].is_null());
    }
}
