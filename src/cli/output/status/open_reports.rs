//! The post-checks and sweeps that `maint status` lists because they are not clear.

use jiff::Timestamp;
use maint_core::api::Status;
use maint_core::facts::{Item, Listed, MaintenanceReport};
use serde::Serialize;

use super::super::format_age;
use super::read_error;

/// A post-check or sweep that is not clear.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ReportRow {
    /// Name of the report.
    pub name: String,
    /// `block` if it failed; `warn` if it is still running or was accepted.
    pub status: Status,
    /// When it started.
    pub since: Timestamp,
    /// Its verdict line.
    pub message: String,
    /// Who accepted the result, which allows runs to start.
    pub accepted_by: Option<String>,
}

pub(super) fn rows(reports: &Listed<MaintenanceReport>, unread: &mut Vec<String>) -> Vec<ReportRow> {
    unread.extend(read_error("reports", reports));
    let mut rows = Vec::new();
    for item in reports.known().into_iter().flatten() {
        match item {
            Item::Good(report) if report.is_open() => rows.push(ReportRow {
                name: report.metadata.name.clone(),
                status: if report.verdict.is_some() && report.accepted_by.is_none() {
                    Status::Block
                } else {
                    Status::Warn
                },
                since: report.created,
                message: report.message.clone(),
                accepted_by: report.accepted_by.clone(),
            }),
            Item::Good(_) => {}
            Item::Malformed(bad) => unread.push(bad.to_string()),
        }
    }
    rows.sort_by_key(|row| std::cmp::Reverse(row.status));
    rows
}

impl ReportRow {
    pub(super) fn line(&self, now: Timestamp) -> (Status, String) {
        let accepted = self.accepted_by.as_ref().map(|by| format!(", accepted by {by}")).unwrap_or_default();
        let Self { name, message, .. } = self;
        (
            self.status,
            format!("{message}; open for {}{accepted}; see: maint report {name}", format_age(self.since, now)),
        )
    }
}
