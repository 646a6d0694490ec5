//! The output of `maint doctor`.

use jiff::Timestamp;
use maint_core::api::{Status, Verdict};
use maint_core::command;
use maint_core::setup::doctor::{CheckResult, Family, FamilyId, Stage};
use maint_core::text::count;
use serde::Serialize;

use super::check::Origin;
use super::finding::{first_evidence, is_passing, write_passed};
use super::header::Header;
use crate::cli::terminal::{Line, Style, Text};

/// The output of `maint doctor`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DoctorReport {
    #[serde(flatten)]
    pub header: Header,
    /// The evaluation time.
    pub now: Timestamp,
    /// Where the facts came from.
    pub source: Origin,
    /// The worst result.
    pub verdict: Verdict,
    /// Which nodes cannot reboot until a user acts, in words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub blocked: Option<String>,
    /// The families in order.
    pub checks: Vec<CheckReport>,
    #[serde(skip)]
    stage: Stage,
}

/// The results of one family of checks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CheckReport {
    /// Its id.
    pub id: FamilyId,
    /// What it checks.
    pub doc: &'static str,
    /// What it found.
    pub findings: Vec<CheckResult>,
}

impl DoctorReport {
    /// Builds the report from each family's findings. `blocked` says which nodes cannot reboot.
    pub fn new(
        generated_at: Timestamp,
        now: Timestamp,
        source: Origin,
        stage: Stage,
        blocked: Option<String>,
        results: Vec<(&'static Family, Vec<CheckResult>)>,
    ) -> Self {
        let checks: Vec<CheckReport> = results
            .into_iter()
            .map(|(family, findings)| CheckReport { id: family.id, doc: family.doc, findings })
            .collect();
        let worst = checks.iter().flat_map(|check| &check.findings).map(|finding| finding.status).max();
        let verdict = match worst {
            Some(Status::Block) => Verdict::Blocked,
            // The family that names the cause may only warn of it.
            _ if blocked.is_some() => Verdict::Blocked,
            Some(Status::Unknown) | None => Verdict::Unknown,
            Some(_) => Verdict::Clear,
        };
        Self { header: Header::new("DoctorReport", generated_at), now, source, verdict, blocked, checks, stage }
    }

    fn count(&self, status: Status) -> usize {
        self.checks.iter().flat_map(|check| &check.findings).filter(|finding| finding.status == status).count()
    }
}

/// Renders the report as text.
pub fn doctor(report: &DoctorReport, style: Style) -> Text {
    let mut text = Text::from(headline(report, style));
    text.indent(2).line(style.dim(report.source.describe(report.now)));
    let fold = crate::cli::terminal::folds();
    let mut folded = Vec::new();
    for check in &report.checks {
        let worst = check.findings.iter().map(|finding| finding.status).max();
        if let Some(status) = worst.filter(|worst| fold && *worst <= Status::Pass) {
            folded.push(status);
            continue;
        }
        text.blank();
        text.line(format!("{}: {}", check.id, check.doc));
        for finding in &check.findings {
            let reason = finding.reason.map_or_default(|reason| format!("{reason}: "));
            let mut below = text.item(style, finding.status, reason + &finding.message);
            if !is_passing(finding.status) {
                below.dim(style, first_evidence(&finding.evidence, 0)).lines(&finding.remedy).lines(&finding.hint);
            }
        }
    }
    if !folded.is_empty() {
        text.blank();
        write_passed(&mut text, folded.into_iter(), "check", style);
    }
    if report.stage == Stage::BeforeInstall {
        text.blank();
        text.line(format!(
            "This does not say whether the nodes can reboot. For that: {}",
            command!("maint check --manual")
        ));
    }
    text
}

fn headline(report: &DoctorReport, style: Style) -> Line {
    let (blocks, unknowns, warnings) =
        (report.count(Status::Block), report.count(Status::Unknown), report.count(Status::Warn));

    let needs_user = report.checks.iter().flat_map(|check| &check.findings).any(|finding| finding.needs_user);
    let (status, label) = match report.verdict {
        Verdict::Blocked => (Status::Block, "NOT READY"),
        Verdict::Unknown => (Status::Unknown, "UNKNOWN"),
        Verdict::Clear if report.stage == Stage::BeforeInstall => (Status::Pass, "INSTALLABLE"),
        Verdict::Clear if needs_user => (Status::Warn, "WAITING for you"),
        Verdict::Clear => (Status::Pass, "READY"),
    };
    let mut parts = Vec::new();
    if blocks > 0 {
        parts.push(count(blocks, "problem"));
    }
    if unknowns > 0 {
        parts.push(format!("{unknowns} unknown"));
    }
    if warnings > 0 {
        parts.push(count(warnings, "warning"));
    }
    let summary = match (parts.is_empty(), report.verdict) {
        (true, Verdict::Clear) => "no problems found".to_owned(),
        (true, _) => "no check returned a result".to_owned(),
        (false, _) => parts.join(", "),
    };

    let blocks_all = report.checks.iter().flat_map(|check| &check.findings).any(|finding| finding.blocks_every_node);
    let blocked = if blocks_all { Some("no node can reboot") } else { report.blocked.as_deref() };
    let blocked = blocked.map_or_default(|blocked| format!("{blocked}; "));
    style.status(status, label) + format!(": {blocked}{summary}")
}

#[cfg(test)]
mod tests {
    use maint_core::setup::doctor::FAMILIES;

    use super::super::check::Clock;
    use super::*;

    fn result(status: Status) -> CheckResult {
        CheckResult {
            status,
            reason: None,
            message: "m".into(),
            evidence: vec![],
            remedy: vec![],
            hint: None,
            blocks_every_node: false,
            needs_user: false,
        }
    }

    #[test]
    fn a_cluster_whose_reboots_wait_for_the_user_is_not_called_ready() {
        let origin = Origin { kind: "dump", name: "d".into(), clock: Clock::Given };
        let (now, cordon) = (Timestamp::UNIX_EPOCH, CheckResult { needs_user: true, ..result(Status::Warn) });
        let report = DoctorReport::new(now, now, origin, Stage::Installed, None, vec![(&FAMILIES[0], vec![cordon])]);

        assert!(doctor(&report, Style::PLAIN).starts_with("WAITING for you: 1 warning\n"));
    }

    #[test]
    fn verdict_is_the_worst_status() {
        let rows: [(&[Status], Verdict, &str); 6] = [
            (&[Status::Pass, Status::NotApplicable], Verdict::Clear, "READY: no problems found"),
            (&[Status::Warn, Status::Warn], Verdict::Clear, "READY: 2 warnings"),
            (&[Status::Unknown], Verdict::Unknown, "UNKNOWN: 1 unknown"),
            (
                &[Status::Unknown, Status::Block, Status::Warn],
                Verdict::Blocked,
                "NOT READY: 1 problem, 1 unknown, 1 warning",
            ),
            (&[Status::Block, Status::Block], Verdict::Blocked, "NOT READY: 2 problems"),
            (&[], Verdict::Unknown, "UNKNOWN: no check returned a result"),
        ];
        for (statuses, verdict, headline) in rows {
            let origin = Origin { kind: "dump", name: "d".into(), clock: Clock::Given };
            let now: Timestamp = "2026-11-30T01:00:00Z".parse().expect("a time");
            let results = statuses.iter().copied().map(result).collect();
            let report = DoctorReport::new(now, now, origin, Stage::Installed, None, vec![(&FAMILIES[0], results)]);
            assert_eq!(report.verdict, verdict, "{statuses:?}");
            assert!(doctor(&report, Style::PLAIN).starts_with(&format!("{headline}\n")), "{statuses:?}");
        }
    }
}
