//! Tests for the text and Markdown output of a post-check.

use maint_core::api::{Evidence, Reason};
use maint_core::text::command::plain;

use super::super::Clock;
use super::*;
use crate::cli::terminal::Glyphs;

fn now() -> Timestamp {
    "2026-11-30T01:00:00Z".parse().expect("a time")
}

fn line(id: &str, status: Status, reason: Reason, message: &str) -> CheckEntry {
    let passing = is_passing(status);
    CheckEntry {
        explanation: None,
        id: id.to_owned(),
        status,
        reason,
        message: message.to_owned(),
        evidence: if passing {
            vec![]
        } else {
            vec![Evidence::new(maint_core::api::Subject::node("a"), "status.x", "1", "2")]
        },
        evidence_left_out: 0,
        since: None,
        until: None,
        problems: Vec::new(),
        hint: (!passing).then(|| maint_core::text::command::Command::explain(reason)),
    }
}

fn report(verdict: Verdict, lines: Vec<CheckEntry>, waited: WaitSummary) -> PostCheckReport {
    let check = PostCheck { verdict, lines, skipped: vec![], damage: maint_core::post_check::Damage::default() };
    let source =
        Origin { kind: "live", name: "context k3s (https://10.0.0.1:6443/)".to_owned(), clock: Clock::Machine };
    PostCheckReport::new(check, source, vec![], waited, now(), now())
}

#[test]
fn lists_the_worst_check_first_with_timing_and_hint() {
    let degraded = CheckEntry {
        since: Some("2026-11-30T00:57:01Z".parse().expect("a time")),
        until: Some("2026-11-30T01:07:01Z".parse().expect("a time")),
        ..line("longhorn-volumes", Status::Block, Reason::LonghornVolumeDegraded, "volume v is degraded")
    };
    let lines = vec![degraded, line("cordons", Status::Pass, Reason::Passed, "0 of 3 nodes cordoned")];
    let waited = WaitSummary { seconds: 12, settle_seconds: 60, clear_seconds: None, settled: false };
    let report = report(Verdict::Blocked, lines, waited);
    let expected = "\
BLOCKED by longhorn-volumes (LonghornVolumeDegraded)
  live context k3s (https://10.0.0.1:6443/), evaluated at 2026-11-30T01:00:00Z (local clock), polled for 12s

  × longhorn-volumes      LonghornVolumeDegraded: volume v is degraded; for 2m59s (00:57:01Z); waiting until 01:07:01Z (in 7m1s)
                          Node a: status.x is 1, expected 2
                          maint explain LonghornVolumeDegraded
  √ cordons               0 of 3 nodes cordoned

maint only reports problems; nothing was restarted, uncordoned or written
";
    assert_eq!(plain(&post_check(&report, Style::PLAIN)), expected);
    let expected = "\
## Post-check: BLOCKED by longhorn-volumes (LonghornVolumeDegraded)

live context k3s (https://10.0.0.1:6443/), evaluated at 2026-11-30T01:00:00Z (local clock), polled for 12s

| | check | result |
|---|---|---|
| × | longhorn-volumes | **LonghornVolumeDegraded**: volume v is degraded; for 2m59s (00:57:01Z); waiting until 01:07:01Z (in 7m1s)<br>`maint explain LonghornVolumeDegraded` |
| √ | cordons | 0 of 3 nodes cordoned |

maint only reports problems; nothing was restarted, uncordoned or written
";
    assert_eq!(post_check_markdown(&report), expected);
}

#[test]
fn headlines() {
    let block = || line("cordons", Status::Block, Reason::TargetCordonedByOther, "b");
    let unknown = || line("clocks", Status::Unknown, Reason::ClockSkew, "u");
    let warn = || line("control-plane", Status::Warn, Reason::EtcdVotersEven, "w");
    let pass = || line("nodes", Status::Pass, Reason::Passed, "p");
    let settled = |seconds| WaitSummary { seconds, settle_seconds: 60, clear_seconds: Some(seconds), settled: true };
    let failing = WaitSummary { settle_seconds: 60, ..WaitSummary::default() };
    let early = WaitSummary { seconds: 70, settle_seconds: 60, clear_seconds: Some(5), settled: false };
    let rows = [
        (Verdict::Clear, vec![pass(), pass()], settled(61), "CLEAR 2 checks passed, stable for 1m1s"),
        (Verdict::Clear, vec![pass()], settled(0), "CLEAR 1 check passed"),
        (Verdict::Clear, vec![warn(), pass()], settled(0), "CLEAR 2 checks passed, 1 warning"),
        (Verdict::Clear, vec![pass()], early, "CLEAR for only 5s, expected 1m"),
        (
            Verdict::Blocked,
            vec![block(), block(), unknown()],
            failing.clone(),
            "BLOCKED by cordons (TargetCordonedByOther), 1 more, 1 unknown",
        ),
        (
            Verdict::Unknown,
            vec![unknown(), unknown(), warn()],
            failing,
            "UNKNOWN because of clocks (ClockSkew), 1 more, 1 warning",
        ),
    ];
    for (verdict, lines, waited, expected) in rows {
        let text = post_check(&report(verdict, lines, waited), Style { glyphs: Glyphs::Ascii, color: false });
        assert_eq!(text.lines().next(), Some(expected));
    }
}

#[test]
fn escapes_cluster_text_for_terminal_and_markdown() {
    let hostile = "a\u{1b}[31m <img src=x> | [x](http://y) `z` *w*";
    let report = report(
        Verdict::Blocked,
        vec![line("cordons", Status::Block, Reason::TargetCordonedByOther, hostile)],
        WaitSummary::default(),
    );
    assert!(!post_check(&report, Style::PLAIN).contains('\u{1b}'));
    let markdown = post_check_markdown(&report);
    assert!(markdown.contains(r"&lt;img src=x&gt; \| \[x\](http://y) \`z\` \*w\*"), "{markdown}");
}

#[test]
fn json_has_kind_and_field_names() {
    let report = report(Verdict::Clear, vec![line("nodes", Status::Pass, Reason::Passed, "p")], WaitSummary::default());
    let json = serde_json::to_value(&report).expect("JSON");
    assert_eq!((json["apiVersion"].as_str(), json["kind"].as_str()), (Some("maint.dev/v1"), Some("PostCheckReport")));
    assert_eq!((json["verdict"].as_str(), json["lines"][0]["id"].as_str()), (Some("clear"), Some("nodes")));
    assert!(json["lines"][0]["hint"].is_null() && json["waited"]["settleSeconds"] == 0);
}
