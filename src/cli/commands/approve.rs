//! `maint approve`: allows requests to start in their next window.

use std::collections::BTreeMap;

use clap::Args;
use maint_core::api::record::{Maintenance, OperatorCommand, WindowSpan};
use maint_core::api::{Phase, Trigger};
use maint_core::config::Mode;
use maint_engine::request::Field;
use serde::Serialize;
use serde_json::json;

use super::operator::send;
use crate::cli::cluster::{Requester, Session, conflict};
use crate::cli::confirmation::await_leader;
use crate::cli::{Common, Exit, terminal};

/// Arguments of `approve`.
#[derive(Debug, Args)]
pub struct Approve {
    /// Names of requests, or of nodes for their current request
    #[arg(value_name = "RUN|NODE", required_unless_present = "all", conflicts_with = "all")]
    names: Vec<String>,
    /// Approve every request that waits for an approval
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    who: Requester,
}

/// What became of one approval.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Approved {
    name: String,
    node: String,
    /// Whether the leader has found the approval valid. `None` if it has not responded.
    valid: Option<bool>,
    /// The window that a valid approval is for.
    window: Option<WindowSpan>,
    message: String,
}

impl Approve {
    /// Runs the subcommand. Exits with 6 if the leader finds an approval invalid.
    /// Fails, before it writes anything, if a named request does not exist or needs no approval.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let by = self.who.name()?;
        let session = Session::open_for_writes(common).await?;
        let mut records = self.requests(&session).await?;
        let mut commands: BTreeMap<String, OperatorCommand> = BTreeMap::new();
        for record in &records {
            let command = session.command(&by, record);
            send(&session, record.name(), Field::Approved, &command).await?;
            commands.insert(record.name().to_owned(), command);
        }
        let is_handled = |record: &Maintenance| {
            let handled = record.approval().and_then(|approval| approval.handled.as_ref());
            record.phase() != Phase::Pending || handled == commands.get(record.name())
        };
        let unconfirmed = await_leader(&session, &mut records, &is_handled).await.err().map(|why| why.to_string());
        let results: Vec<Approved> = records
            .iter()
            .map(|record| result(record, unconfirmed.as_deref().filter(|_| !is_handled(record))))
            .collect();
        let line = |approval: &Approved| {
            terminal::line(&format!("{} ({}): {}", approval.node, approval.name, approval.message))
        };
        let lines: String = results.iter().map(line).collect();
        let text = if results.is_empty() { "no request waits for an approval\n" } else { &lines };
        common.print_result(text, "Approvals", json!({"by": by, "items": results}))?;
        Ok(if results.iter().any(|result| result.valid == Some(false)) { Exit::Conflict } else { Exit::Success })
    }

    async fn requests(&self, session: &Session) -> anyhow::Result<Vec<Maintenance>> {
        let mode = session.settings.mode;
        if self.all {
            let mut records = session.list(false).await?;
            records.retain(|record| {
                refusal(record, mode).is_none() && record.approval().is_none_or(|approval| !approval.valid)
            });
            return Ok(records);
        }
        let mut records = BTreeMap::new();
        for name in &self.names {
            let record = session.record(name).await?;
            if let Some(why) = refusal(&record, mode) {
                return Err(conflict(format!("{} {why}; nothing was approved\n  hint: maint status", record.name())));
            }
            records.insert(record.name().to_owned(), record);
        }
        Ok(records.into_values().collect())
    }
}

/// Why a Maintenance cannot be approved, if so. Its status shows the leader's mode even if the settings differ.
fn refusal(record: &Maintenance, mode: Mode) -> Option<String> {
    match record.phase() {
        Phase::Pending if record.spec.trigger == Trigger::Manual => Some("is manual and needs no approval".to_owned()),
        Phase::Pending if mode == Mode::Approve || record.approval().is_some() => None,
        Phase::Pending => Some(format!("takes no approval in mode {mode}")),
        phase => Some(format!("is {phase}, and only a pending request can be approved")),
    }
}

fn result(record: &Maintenance, unconfirmed: Option<&str>) -> Approved {
    let approval = record.approval().cloned().unwrap_or_default();
    let is_valid = approval.valid && !record.phase().is_terminal();
    let message = match (unconfirmed, &approval.window) {
        (Some(why), _) => {
            format!("recorded, but not confirmed: {why}; it is for the open window, or else the next one")
        }
        (None, Some(WindowSpan { opening, starts_at, ends_at })) if is_valid => {
            format!("approved for window {opening}, {starts_at} to {ends_at}; the gates still apply")
        }
        _ if record.phase() != Phase::Pending => format!("not approved: the run is already {}", record.phase()),
        (None, Some(_)) => "not approved: its window has passed; check your clock, and try again".to_owned(),
        (None, None) => "not approved: no window is scheduled; see `maint windows`".to_owned(),
    };
    let valid = unconfirmed.is_none().then_some(is_valid);
    let window = approval.window.filter(|_| valid == Some(true));
    Approved { name: record.name().to_owned(), node: record.spec.node_name.clone(), valid, window, message }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_the_leader_found_valid_is_called_approved() {
        let window = json!({"opening": "night-1", "startsAt": "a", "endsAt": "b"});
        let rows = [
            ("Pending", true, Some(&window), None, Some(true), "approved for window night-1, a to b"),
            ("Draining", true, Some(&window), None, Some(true), "approved for window night-1"),
            ("Cancelled", true, Some(&window), None, Some(false), "not approved: the run is already Cancelled"),
            ("Pending", false, Some(&window), None, Some(false), "not approved: its window has passed"),
            ("Pending", false, None, None, Some(false), "not approved: no window is scheduled"),
            ("Pending", true, Some(&window), Some("no leader"), None, "recorded, but not confirmed: no leader"),
        ];
        for (phase, valid, window, unconfirmed, expected, message) in rows {
            let status = json!({"phase": phase, "approval": {"valid": valid, "window": window}});
            let record = Maintenance { status: serde_json::from_value(status).ok(), ..Maintenance::default() };
            let found = result(&record, unconfirmed);
            assert!(found.valid == expected && found.message.starts_with(message), "{message}: {found:?}");
        }
    }
}
