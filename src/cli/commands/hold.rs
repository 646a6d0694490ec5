//! `maint hold NODE` and `maint release NODE`: exclude a node from maintenance, and include it again.

use clap::Args;
use maint_core::api::{Author, Hold as HoldDocument};
use maint_core::code;
use maint_core::facts::stop::Stopped;
use maint_core::facts::{Node, Restriction};
use maint_engine::execute::WriteError;
use serde_json::json;

use crate::cli::author::Requester;
use crate::cli::cluster::{Permission, Session, conflict, explain};
use crate::cli::confirmation::confirm_stops;
use crate::cli::expiry::{Expiry, warn_of_early_end};
use crate::cli::terminal::Text;
use crate::cli::terminal::local_time;
use crate::cli::{Common, Exit, Failure, stops, terminal};

/// Arguments of `hold`.
#[derive(Debug, Args)]
pub struct Hold {
    /// Name of the node
    node: String,
    /// Reason for the hold, shown to other users
    #[arg(long, value_name = "TEXT")]
    reason: String,
    #[command(flatten)]
    expiry: Expiry,
    #[command(flatten)]
    who: Requester,
}

/// Arguments of `release`.
#[derive(Debug, Args)]
pub struct Release {
    /// Name of the node
    node: String,
}

impl Hold {
    /// Runs the subcommand.
    /// Fails if the node does not exist, `--until` is in the past, or the API server rejects the write.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let given = self.who.name()?;
        if self.reason.trim().is_empty() {
            return Err(Failure::usage("--reason must not be empty").into());
        }
        let session = Session::open_for_writes(common).await?;
        let until = self.expiry.instant(session.now(), session.leader_settings())?;
        let node = session.node(&self.node).await?;
        let Author { by, username } = session.author(given).await;
        let hold = HoldDocument { by, username, reason: self.reason.clone(), until, skip: false };
        place(&session, &node, &hold, false).await?;
        let name = &self.node;
        let Affected { runs, lines, list_error } = stop_runs(&session, name, &hold).await;
        let end = match until {
            Some(until) => format!("until {}", local_time::full(until)),
            None => format!("until {}", code!("maint release {name}")),
        };
        let mut text =
            Text::from(format!("{name} is on hold {end}: maint starts no runs on it and does not change its cordon"));
        text.append(lines);
        common.print_result(text, "Hold", stops::with_runs(json!({"node": name, "hold": hold}), &runs))?;
        warn_of_early_end(&session, Some(&node), until).await?;
        if let Some(error) = list_error {
            terminal::stderr(Text::message("on hold, but cannot list the affected runs: ", &error.to_string()))?;
        }
        Ok(Exit::Success)
    }
}

impl Release {
    /// Runs the subcommand.
    /// Fails if the node does not exist, or the API server rejects the write.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let session = Session::open_for_writes(common).await?;
        let node = session.node(&self.node).await?;
        write(&session, &self.node, None, None).await?;
        let name = &self.node;
        let (was, text) = match node.hold(session.now()) {
            Restriction::None => (None, format!("{name} was not on hold")),
            Restriction::Active(hold) | Restriction::Expired(hold) => {
                let text = format!("released {name}; removed the hold set by {}: {}", hold.author(), hold.reason);
                (Some(hold), text)
            }
            Restriction::Unreadable { .. } => (None, format!("released {name}; removed an unreadable hold")),
        };
        common.print_result(text, "Hold", json!({"node": name, "hold": null, "was": was}))?;
        if was.as_ref().is_some_and(|hold| hold.skip)
            && let Some(next) = super::operator::after_end::next_attempt(&session, name).await
        {
            terminal::stderr(format!("note: {next}"))?;
        }
        if node.is_cordoned() {
            terminal::stderr(format!("{name} is still cordoned; {} shows who cordoned it", code!("maint status")))?;
        }
        Ok(Exit::Success)
    }
}

/// Stores a hold, and reports an active one that it replaces.
/// With `if_unchanged`, fails if the node has changed since it was read.
pub(super) async fn place(
    session: &Session,
    node: &Node,
    hold: &HoldDocument,
    if_unchanged: bool,
) -> anyhow::Result<()> {
    let version = if_unchanged.then_some(node.metadata.resource_version.as_str());
    write(session, &node.metadata.name, Some(hold), version).await?;
    if let Restriction::Active(old) = node.hold(session.now()) {
        terminal::stderr(format!("replaced the hold set by {}: {}", old.author(), old.reason))?;
    }
    Ok(())
}

async fn write(
    session: &Session,
    node: &str,
    hold: Option<&HoldDocument>,
    version: Option<&str>,
) -> anyhow::Result<()> {
    let document = hold.map(serde_json::to_value).transpose()?;
    session.requests.hold(node, document.as_ref(), version).await.map_err(|error| match error {
        WriteError::NotFound(_) => conflict(format!("node {node} no longer exists")),
        error => explain(error, Permission::HOLD),
    })
}

/// What a hold does to the node's unfinished runs.
pub(super) struct Affected {
    pub(super) runs: Vec<Stopped>,
    /// Their description.
    pub(super) lines: Text,
    /// Why they are unknown, if so.
    pub(super) list_error: Option<anyhow::Error>,
}

/// Applies a stored hold to the node's runs, and waits for the result.
pub(super) async fn stop_runs(session: &Session, node: &str, hold: &HoldDocument) -> Affected {
    let (mut runs, list_error) = match session.stops().after_hold(node, hold).await {
        Ok(runs) => (runs, None),
        Err(error) => (Vec::new(), Some(explain(error, Permission::READ))),
    };
    let confirmation = if runs.is_empty() { Ok(()) } else { confirm_stops(session, &mut runs).await };
    let mut lines = stops::describe_all(&runs);
    if let Err(why) = confirmation
        && !runs.iter().all(Stopped::is_handled)
    {
        lines.indent(2).line(format!("the rollback has not begun: {why}"));
    }
    Affected { runs, lines, list_error }
}
