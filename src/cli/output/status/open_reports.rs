//! The post-checks and sweeps that `maint status` lists because they are not clear.

use jiff::Timestamp;
use maint_core::api::Status;
use maint_core::command;
use maint_core::facts::{Listed, MaintenanceReport};
use serde::Serialize;

use crate::cli::output::format_age;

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
    /// The API server's name for that user, if it was recorded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accepted_by_username: Option<String>,
    #[serde(skip)]
    is_running: bool,
}

pub(super) fn rows(reports: &Listed<MaintenanceReport>) -> Vec<ReportRow> {
    let mut rows: Vec<ReportRow> = reports.valid().filter(|report| report.is_open()).map(row).collect();
    rows.sort_by_key(|row| std::cmp::Reverse(row.status));
    rows
}

fn row(report: &MaintenanceReport) -> ReportRow {
    ReportRow {
        name: report.metadata.name.clone(),
        status: if report.verdict.is_some() && report.accepted_by.is_none() { Status::Block } else { Status::Warn },
        since: report.created,
        message: report.message.clone(),
        accepted_by: report.accepted_by.as_ref().map(|author| author.by.clone()),
        accepted_by_username: report.accepted_by.as_ref().and_then(|author| author.username.clone()),
        is_running: report.verdict.is_none(),
    }
}

impl ReportRow {
    /// The line for a check that is still running. One that failed is a problem of the health verdict.
    pub(super) fn line(&self, now: Timestamp) -> Option<(Status, String)> {
        if !self.is_running {
            return None;
        }
        let Self { name, message, .. } = self;
        let age = format_age(self.since, now);
        Some((self.status, format!("{message}; open for {age}; see: {}", command!("maint report {name}"))))
    }
}
