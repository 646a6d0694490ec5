//! The result of `maint reboot` for several nodes or with `--tonight`.

use jiff::Timestamp;
use maint_core::api::{Action, Status, Verdict};
use maint_core::code;
use maint_core::preview::{Begin, StartTime};
use maint_core::text::count;
use serde::Serialize;

use super::header::Header;
use crate::cli::terminal::{Style, Text};

maint_core::api::names! {
    /// What became of one node.
    RebootResult, "result", {
        /// `--dry-run`: nothing was requested.
        Planned = "planned",
        /// A request waits for a window, or for its turn in a rolling reboot.
        Queued = "queued",
        /// The run succeeded.
        Succeeded = "succeeded",
        /// The node rebooted otherwise before its turn.
        Skipped = "skipped",
        /// The run did not succeed, or could not be requested.
        Stopped = "stopped",
        /// The run was requested, and its end was not observed.
        Unfinished = "unfinished",
        /// The command or the rolling reboot ended before the node's turn.
        NotRequested = "not-requested",
    }
}

/// The result. Changes within `maint.dev/v1` are additive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RebootReport {
    #[serde(flatten)]
    pub header: Header,
    /// The nodes, in order.
    pub nodes: Vec<RebootRow>,
}

/// One node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RebootRow {
    /// The node.
    pub node: String,
    /// The action.
    pub action: Option<Action>,
    /// What became of it.
    pub result: RebootResult,
    /// The name of its Maintenance, if it has one.
    pub run: Option<String>,
    /// Whether a user cancelled its request.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub cancelled: bool,
    /// With `--dry-run`: whether the run could start and complete.
    pub verdict: Option<Verdict>,
    /// With `--tonight`: when the run can start.
    pub begins: Option<StartTime>,
    /// Details of the result.
    pub message: String,
}

impl RebootReport {
    /// Builds the report.
    pub const fn new(nodes: Vec<RebootRow>, generated_at: Timestamp) -> Self {
        Self { header: Header::new("RebootReport", generated_at), nodes }
    }

    /// The worst verdict of a dry run.
    pub fn verdict(&self) -> Option<Verdict> {
        self.nodes.iter().filter_map(|row| row.verdict).max()
    }

    fn headline(&self) -> (Status, String) {
        let with = |result| self.nodes.iter().filter(|row| row.result == result).count();
        let (total, queued, skipped) = (self.nodes.len(), with(RebootResult::Queued), with(RebootResult::Skipped));
        let (all, succeeded) = (count(total, "node"), with(RebootResult::Succeeded));
        let others = if skipped == 0 { String::new() } else { format!(", {skipped} rebooted otherwise") };
        let blocked = self.nodes.iter().filter_map(|row| row.begins.as_ref()).filter(|at| at.when == Begin::Blocked);
        let blocked = blocked.count();
        let cancelled = self.nodes.iter().filter(|row| row.result == RebootResult::Stopped && row.cancelled).count();
        let (unfinished, rebooted) = (with(RebootResult::Unfinished), succeeded + skipped);
        let done = format!("{succeeded} of {all} rebooted and verified{others}");
        match self.verdict() {
            Some(Verdict::Clear) => (Status::Pass, format!("CLEAR: {all} would be rebooted; nothing was requested")),
            Some(Verdict::Blocked) => (Status::Block, "BLOCKED: nothing was requested".to_owned()),
            Some(Verdict::Unknown) => (Status::Unknown, "UNKNOWN: nothing was requested".to_owned()),
            None if queued == total && blocked > 0 => {
                (Status::Warn, format!("QUEUED {all}, but {blocked} cannot start yet"))
            }
            None if queued == total => (Status::Pass, format!("QUEUED {all}")),
            None if unfinished > 0 && unfinished + queued + rebooted + cancelled == total => {
                (Status::Warn, format!("UNFINISHED: {done} so far; see {}", code!("maint status")))
            }
            None if queued > 0 => (Status::Block, format!("STOPPED: {queued} of {all} queued")),
            None if rebooted == total => (Status::Pass, format!("DONE: {done}")),
            None if rebooted > 0 && rebooted + cancelled == total => {
                (Status::Warn, format!("DONE: {done}, {cancelled} cancelled"))
            }
            None => (Status::Block, format!("STOPPED: {done}")),
        }
    }
}

/// Renders the report as text.
pub fn reboot(report: &RebootReport, style: Style) -> Text {
    let (status, headline) = report.headline();
    let mut rows = vec![["NODE", "ACTION", "RESULT", "RUN", "MESSAGE"]];
    for row in &report.nodes {
        let (action, run) = (row.action.map_or("-", Action::as_str), row.run.as_deref().unwrap_or("-"));
        rows.push([row.node.as_str(), action, row.result.as_str(), run, row.message.as_str()]);
    }
    let mut text = Text::from(style.headline(status, headline));
    text.table(rows);
    text
}

#[cfg(test)]
mod tests {
    use super::RebootResult::{NotRequested, Queued, Stopped, Succeeded, Unfinished};
    use super::*;

    #[test]
    fn the_headline_says_stopped_only_if_the_roll_has_stopped() {
        // The results, whether a user cancelled the second node, and the headline.
        let rows = [
            ([Succeeded, Stopped, Succeeded], true, "DONE: 2 of 3 nodes rebooted and verified, 1 cancelled"),
            ([Succeeded, Stopped, Succeeded], false, "STOPPED: 2 of 3"),
            ([Succeeded, Stopped, NotRequested], true, "STOPPED: 1 of 3"),
            ([Succeeded, Unfinished, Queued], false, "UNFINISHED: 1 of 3"),
            ([Succeeded, Unfinished, NotRequested], false, "STOPPED: 1 of 3"),
        ];
        for (results, cancelled, expected) in rows {
            let row = |result| RebootRow {
                node: "n".to_owned(),
                action: None,
                result,
                run: None,
                cancelled: false,
                verdict: None,
                begins: None,
                message: String::new(),
            };
            let mut nodes = results.map(row).to_vec();
            nodes[1].cancelled = cancelled;
            let (_, headline) = RebootReport::new(nodes, Timestamp::UNIX_EPOCH).headline();
            assert!(headline.starts_with(expected), "{headline}");
        }
    }
}
