//! Tests for each possible result of a window.

use super::super::testing::{at, record};
use super::*;
use crate::api::record::{TimelineEntry, WindowRecord};

fn span() -> WindowSpan {
    WindowSpan {
        opening: "nightly-2026-11-30".into(),
        starts_at: "2026-11-30T01:00:00Z".into(),
        ends_at: "2026-11-30T05:00:00Z".into(),
    }
}

/// Builds a run that started at `time` and has been in `phase` since 01:20.
fn started_run(node: &str, time: &str, phase: &str, outcome: &str) -> Maintenance {
    let mut record = record(phase, |status| {
        outcome.clone_into(&mut status.outcome);
        "boot a -> b, matrix 9/9 -> 9/9".clone_into(&mut status.message);
        status.timeline = vec![
            TimelineEntry { at: "2026-11-30T00:50:00Z".into(), phase: "Pending".into(), message: "asked".into() },
            TimelineEntry {
                at: format!("2026-11-30T{time}Z").as_str().into(),
                phase: "Cordoning".into(),
                message: "go".into(),
            },
        ];
    });
    record.metadata.name = Some(format!("{node}-1"));
    node.clone_into(&mut record.spec.node_name);
    record
}

fn without_dns(mut record: Maintenance) -> Maintenance {
    record.status.get_or_insert_default().dns = Some(crate::report::testing::dns_outage());
    record
}

fn in_window(mut record: Maintenance) -> Maintenance {
    let status = record.status.get_or_insert_default();
    status.window = Some(WindowRecord { opening: span().opening, ends_at: span().ends_at });
    record
}

fn finding(gate: &str, reason: &str, message: &str) -> FindingRecord {
    FindingRecord {
        gate: gate.into(),
        status: "block".into(),
        reason: reason.into(),
        message: message.into(),
        ..FindingRecord::default()
    }
}

fn request(node: &str, findings: Vec<FindingRecord>) -> Maintenance {
    let mut record = record("Pending", |status| {
        status.blocked_since = (!findings.is_empty()).then(|| "2026-11-30T02:00:00Z".into());
        status.findings = findings;
    });
    record.metadata.name = Some(format!("{node}-1"));
    record.spec.trigger = "unattended".into();
    node.clone_into(&mut record.spec.node_name);
    record
}

fn rebuilding() -> FindingRecord {
    finding("longhorn-volumes", "LonghornRebuilding", "volume pvc-1 is rebuilding")
}

fn observed() -> FindingRecord {
    finding("control", "ObserveMode", "mode is observe")
}

fn closed() -> FindingRecord {
    finding("window", "OutsideWindow", "closed")
}

struct Row {
    name: &'static str,
    mode: &'static str,
    records: Vec<Maintenance>,
    verdict: WindowVerdict,
    message: &'static str,
    lines: &'static [&'static str],
}

#[test]
fn reports_a_verdict_with_nodes_and_reasons() {
    let rows = [
        Row {
            name: "a window without requests is reported too",
            mode: "auto",
            records: vec![],
            verdict: WindowVerdict::Quiet,
            message: "nightly-2026-11-30: no maintenance was requested",
            lines: &[],
        },
        Row {
            name: "all done",
            mode: "auto",
            records: vec![started_run("worker2", "01:10:00", "Succeeded", "Proven")],
            verdict: WindowVerdict::Done,
            message: "nightly-2026-11-30: 1 node maintained and verified (worker2)",
            lines: &["- worker2 Succeeded Proven in 10m: boot a -> b, matrix 9/9 -> 9/9"],
        },
        Row {
            name: "a DNS outage is reported",
            mode: "auto",
            records: vec![without_dns(started_run("worker2", "01:10:00", "Succeeded", "Proven"))],
            verdict: WindowVerdict::Done,
            message: "nightly-2026-11-30: 1 node maintained and verified (worker2)",
            lines: &["- worker2 Succeeded Proven in 10m: boot a -> b, matrix 9/9 -> 9/9; NO DNS for 4s (unknown for \
                 6s)"],
        },
        Row {
            name: "held runs first, waiting nodes last",
            mode: "auto",
            records: vec![
                started_run("worker1", "01:05:00", "Succeeded", "Proven"),
                started_run("worker2", "01:15:00", "Held", "KubeletUnreachable"),
                request("worker3", vec![closed(), rebuilding()]),
            ],
            verdict: WindowVerdict::Attention,
            message: "nightly-2026-11-30: 1 node held (worker2); 1 node maintained and verified (worker1); 1 node \
                 waiting (worker3)",
            lines: &[
                "- worker2 Held KubeletUnreachable in 4h45m: boot a -> b, matrix 9/9 -> 9/9 (maint show worker2-1)",
                "- worker1 Succeeded Proven in 15m: boot a -> b, matrix 9/9 -> 9/9",
                "- worker3 waiting for 4h: LonghornRebuilding: volume pvc-1 is rebuilding",
            ],
        },
        Row {
            name: "held since an earlier window",
            mode: "auto",
            records: vec![started_run("worker2", "00:10:00", "Held", "NodeNotBack")],
            verdict: WindowVerdict::Attention,
            message: "nightly-2026-11-30: 1 node held (worker2)",
            lines: &["- worker2 Held NodeNotBack in 5h50m: boot a -> b, matrix 9/9 -> 9/9 (maint show worker2-1)"],
        },
        Row {
            name: "finished in an earlier window",
            mode: "auto",
            records: vec![started_run("worker2", "00:10:00", "Failed", "DrainDeadline")],
            verdict: WindowVerdict::Quiet,
            message: "nightly-2026-11-30: no maintenance was requested",
            lines: &[],
        },
        Row {
            name: "a run failed, and the waiting node is only blocked by the closed window",
            mode: "auto",
            records: vec![
                in_window(started_run("worker2", "01:15:00", "Failed", "DrainDeadline")),
                request("worker3", vec![closed()]),
            ],
            verdict: WindowVerdict::Attention,
            message: "nightly-2026-11-30: 1 node not maintained (worker2); 1 node waiting (worker3)",
            lines: &[
                "- worker2 Failed DrainDeadline in 5m: boot a -> b, matrix 9/9 -> 9/9 (maint show worker2-1)",
                "- worker3 waiting for 4h: WindowStopped: worker2-1 on worker2 failed (DrainDeadline), so no \
                 further run started in this window",
            ],
        },
        Row {
            name: "no run failed",
            mode: "auto",
            records: vec![
                in_window(started_run("worker2", "01:15:00", "Succeeded", "Proven")),
                request("worker3", vec![closed()]),
            ],
            verdict: WindowVerdict::Waiting,
            message: "nightly-2026-11-30: 1 node maintained and verified (worker2); 1 node waiting (worker3)",
            lines: &[
                "- worker2 Succeeded Proven in 5m: boot a -> b, matrix 9/9 -> 9/9",
                "- worker3 waiting for 4h: OutsideWindow: closed",
            ],
        },
        Row {
            name: "a request that was never evaluated",
            mode: "auto",
            records: vec![request("worker3", vec![])],
            verdict: WindowVerdict::Waiting,
            message: "nightly-2026-11-30: 1 node waiting (worker3)",
            lines: &["- worker3 waiting: not evaluated"],
        },
        Row {
            name: "observe: what would have been done",
            mode: "observe",
            records: vec![request("worker1", vec![observed()]), request("worker3", vec![observed(), rebuilding()])],
            verdict: WindowVerdict::Observed,
            message: "nightly-2026-11-30: observe mode has blocked kured since 2026-11-30T01:00:00Z; would have \
                 started worker1; 1 node waiting (worker3)",
            lines: &[
                "- worker1 waiting for 4h: ObserveMode: mode is observe",
                "- worker3 waiting for 4h: LonghornRebuilding: volume pvc-1 is rebuilding",
            ],
        },
        Row {
            name: "observe, quiet",
            mode: "observe",
            records: vec![],
            verdict: WindowVerdict::Observed,
            message: "nightly-2026-11-30: observe mode, nothing was changed; no maintenance was requested",
            lines: &[],
        },
    ];
    for row in rows {
        let span = span();
        let input = WindowInput { span: &span, mode: row.mode, records: &row.records, term: 3, now: at("06:00:00") };
        assert!(is_ready_to_report(&input), "{}", row.name);
        let mut report = MaintenanceReport::default();
        report.metadata.uid = Some("u-9".into());
        let status = window_report(&input, &report);
        assert_eq!(
            (status.verdict.as_str(), status.message.as_str()),
            (row.verdict.as_str(), row.message),
            "{}",
            row.name
        );
        let entry = &status.outbox[0];
        let lines: Vec<&str> = entry.text.lines().skip(1).collect();
        assert_eq!(lines, row.lines, "{}", row.name);
        assert_eq!(entry.id, "u-9/0/report");
        assert_eq!(entry.severity == "warning", row.verdict == WindowVerdict::Attention, "{}", row.name);
    }
}

#[test]
fn waits_for_runs_in_progress_but_not_for_held_runs() {
    let rows = [
        ("Settling", "01:10:00", false),
        ("BackingOut", "01:10:00", false),
        ("Held", "01:10:00", true),
        ("Succeeded", "01:10:00", true),
        ("Settling", "00:10:00", true),
        ("Pending", "01:10:00", true),
    ];
    for (phase, time, ready) in rows {
        let records = [started_run("worker2", time, phase, "")];
        let span = span();
        let input = WindowInput { span: &span, mode: "auto", records: &records, term: 3, now: at("06:00:00") };
        assert_eq!(is_ready_to_report(&input), ready, "{phase} since {time}");
    }
}

#[test]
fn stays_small_with_thousands_of_requests() {
    let records: Vec<Maintenance> =
        (0..3000).map(|number| request(&format!("node-{number:04}"), vec![rebuilding()])).collect();
    let span = span();
    let input = WindowInput { span: &span, mode: "auto", records: &records, term: 3, now: at("06:00:00") };
    let status = window_report(&input, &MaintenanceReport::default());
    assert_eq!((status.backlog, status.skipped.len()), (3000, MAX_LISTED));
    assert!(status.outbox[0].text.ends_with("- and 2992 more: maint report window-nightly-2026-11-30"));
    let size = serde_json::to_string(&status).expect("JSON").len();
    assert!(size < 64 * 1024, "{size} bytes");
}
