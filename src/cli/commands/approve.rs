//! `maint approve`: allows requests to start in their next window.

use std::collections::BTreeMap;

use clap::Args;
use maint_core::api::v1alpha1::{Maintenance, OperatorCommand, WindowSpan};
use maint_core::api::{Phase, Trigger};
use maint_core::config::Mode;
use maint_core::{code, command};
use maint_engine::request::Field;
use serde::Serialize;
use serde_json::json;

use super::operator::send;
use crate::cli::author::Requester;
use crate::cli::cluster::{Session, conflict};
use crate::cli::confirmation::await_leader;
use crate::cli::terminal::Text;
use crate::cli::terminal::local_time;
use crate::cli::{Common, Exit};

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
        let given = self.who.name()?;
        let session = Session::open_for_writes(common).await?;
        let author = session.author(given).await;
        let mut maintenances = self.requests(&session).await?;
        let mut commands: BTreeMap<String, OperatorCommand> = BTreeMap::new();
        for maintenance in &maintenances {
            let command = session.command(&author, maintenance);
            send(&session, maintenance.name(), Field::Approved, &command).await?;
            commands.insert(maintenance.name().to_owned(), command);
        }
        let confirmation = await_leader(&session, &mut maintenances, |run| is_handled(run, &commands)).await;
        let unconfirmed = confirmation.err().map(|why| why.to_string());
        let mut results = Vec::new();
        for maintenance in &maintenances {
            let why = if is_handled(maintenance, &commands) { None } else { unconfirmed.as_deref() };
            results.push(result(maintenance, why));
        }
        let mut text = Text::new();
        for Approved { node, name, message, .. } in &results {
            text.line(format!("{node} ({name}): {message}"));
        }
        if results.is_empty() {
            text.line("no request waits for an approval");
        }
        common.print_result(
            text,
            "Approvals",
            json!({"by": author.by, "username": author.username, "items": results}),
        )?;
        Ok(if results.iter().any(|result| result.valid == Some(false)) { Exit::Conflict } else { Exit::Success })
    }

    async fn requests(&self, session: &Session) -> anyhow::Result<Vec<Maintenance>> {
        let mode = session.settings.mode;
        if self.all {
            let mut maintenances = session.unfinished().await?;
            maintenances.retain(|maintenance| {
                refusal(maintenance, mode).is_none() && maintenance.approval().is_none_or(|approval| !approval.valid)
            });
            return Ok(maintenances);
        }
        let mut maintenances = BTreeMap::new();
        for name in &self.names {
            let maintenance = session.maintenance(name).await?;
            if let Some(why) = refusal(&maintenance, mode) {
                return Err(conflict(format!(
                    "{} {why}; nothing was approved\n  hint: {}",
                    maintenance.name(),
                    command!("maint status")
                )));
            }
            maintenances.insert(maintenance.name().to_owned(), maintenance);
        }
        Ok(maintenances.into_values().collect())
    }
}

/// Whether the leader has handled the run's entry in `commands`, or the run no longer waits for one.
fn is_handled(maintenance: &Maintenance, commands: &BTreeMap<String, OperatorCommand>) -> bool {
    let handled = maintenance.approval().and_then(|approval| approval.handled.as_ref());
    maintenance.phase() != Phase::Pending
        || commands.get(maintenance.name()).is_some_and(|command| command.is_handled(handled))
}

/// Why a Maintenance cannot be approved, if so. Its status shows the leader's mode even if the settings differ.
fn refusal(maintenance: &Maintenance, mode: Mode) -> Option<String> {
    match maintenance.phase() {
        Phase::Pending if maintenance.spec.trigger == Trigger::Manual => {
            Some("is manual and needs no approval".to_owned())
        }
        Phase::Pending if mode == Mode::Approve || maintenance.approval().is_some() => None,
        Phase::Pending => Some(format!("takes no approval in mode {mode}")),
        phase => Some(format!("is {phase}, and only a pending request can be approved")),
    }
}

fn result(maintenance: &Maintenance, unconfirmed: Option<&str>) -> Approved {
    let approval = maintenance.approval().cloned().unwrap_or_default();
    let is_valid = approval.valid && !maintenance.phase().is_terminal();
    let message = match (unconfirmed, &approval.window) {
        (Some(why), _) => {
            format!("recorded, but not confirmed: {why}; it is for the open window, or else the next one")
        }
        (None, Some(WindowSpan { occurrence, starts_at, ends_at })) if is_valid => {
            let [starts_at, ends_at] = [starts_at, ends_at].map(local_time::stored);
            format!("approved for window {occurrence}, {starts_at} to {ends_at}; the gates still apply")
        }
        _ if maintenance.phase() != Phase::Pending => {
            format!("not approved: the run is already {}", maintenance.phase())
        }
        (None, Some(_)) => "not approved: its window has passed; check your clock, and try again".to_owned(),
        (None, None) => format!("not approved: no window is scheduled; see {}", code!("maint windows")),
    };
    let valid = unconfirmed.is_none().then_some(is_valid);
    let window = if valid == Some(true) { approval.window } else { None };
    Approved { name: maintenance.name().to_owned(), node: maintenance.spec.node_name.clone(), valid, window, message }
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
            let maintenance = Maintenance { status: serde_json::from_value(status).ok(), ..Maintenance::default() };
            let found = result(&maintenance, unconfirmed);
            assert!(found.valid == expected && found.message.starts_with(message), "{message}: {found:?}");
        }
    }
}
