//! `maint skip NODE`: a hold until the node's next window has closed.

use std::fmt::Write as _;

use clap::Args;
use maint_core::api::{Author, Hold};
use maint_core::facts::Restriction;
use maint_core::jiff::Timestamp;
use maint_core::text::quoted;
use maint_core::windows::{Occurrence, Schedule, local};
use serde_json::json;

use super::hold::{is_past_hold, place, push_effects};
use crate::cli::author::Requester;
use crate::cli::cluster::{Session, conflict, name_and_phase};
use crate::cli::{Common, Exit, Failure, terminal};

/// Arguments of `skip`.
#[derive(Debug, Args)]
pub struct Skip {
    /// Name of the node
    node: String,
    /// Reason for the hold, shown to other users [default: names the window]
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    #[command(flatten)]
    who: Requester,
}

impl Skip {
    /// Runs the subcommand. A hold that already covers the window stays as it is.
    /// Fails if the node does not exist, its next window is unknown or has no end, its run is already committed, or the
    /// API server rejects the write.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let given = self.who.name()?;
        if self.reason.as_ref().is_some_and(|reason| reason.trim().is_empty()) {
            return Err(Failure::usage("--reason must not be empty").into());
        }
        let session = Session::open_for_writes(common).await?;
        let Author { by, username } = session.author(given).await;
        let (node, name) = (session.node(&self.node).await?, &self.node);
        // A failure to list the runs is reported below, and does not prevent the hold.
        if let Some(run) = session.active_of(name).await.unwrap_or_default().iter().find(|run| is_past_hold(run)) {
            return Err(conflict(format!(
                "cannot skip {name}, because {} can no longer be stopped; nothing was changed\n  hint: to see the run: \
                 maint show {}",
                name_and_phase(run),
                quoted(run.name())
            )));
        }
        if session.installation.published.is_none() && !session.installation.is_configured() {
            return Err(self.refusal(Exit::Unknown, "the leader's windows are unknown").into());
        }
        let (schedule, now) = (session.leader_settings().schedule_for(&node), session.now());
        let why = if schedule.is_empty() { "no window is configured" } else { "no future window has time for a run" };
        let period = schedule.next_period(now).ok_or_else(|| self.refusal(Exit::Usage, why))?;
        let ends_at = period.ends_at.ok_or_else(|| self.refusal(Exit::Usage, "the window is always open"))?;
        let window = period.occurrence.id();
        let release = format!("`maint release {}`", quoted(name));
        let (hold, is_new, mut text) = match node.hold(now) {
            Restriction::Active(old) if old.until.is_none_or(|until| until >= ends_at) => {
                let end = old.until.map_or(release, |until| local(until, &period.occurrence.zone));
                let text = format!(
                    "{name} already skips window {window}: it is on hold until {end}, set by {}: {}",
                    old.author(),
                    old.reason
                );
                (Some(old), false, terminal::line(&text))
            }
            Restriction::Unreadable { .. } => {
                let text = format!("{name} already skips window {window}: its unreadable hold lasts until {release}");
                (None, false, terminal::line(&text))
            }
            _ => {
                let reason = self.reason.clone().unwrap_or_else(|| format!("skips window {window}"));
                let hold = Hold { by, username, reason, until: Some(ends_at) };
                place(&session, &node, &hold, true).await?;
                (Some(hold), true, describe(name, &schedule, &period.occurrence, ends_at))
            }
        };
        let maintenances = session.active_of(name).await;
        let runs = maintenances.as_deref().unwrap_or_default();
        push_effects(&mut text, runs);
        let fields = json!({
            "node": name, "hold": hold, "waits": runs.iter().map(name_and_phase).collect::<Vec<_>>(),
            "opening": window, "changed": is_new,
        });
        common.print_result(&text, "Hold", fields)?;
        // A run may have been committed since the first read.
        let exit = if runs.iter().any(is_past_hold) { Exit::Conflict } else { Exit::Success };
        let Err(error) = maintenances else { return Ok(exit) };
        terminal::stderr(&format!("on hold, but it is unknown whether a run is already committed: {error}\n"))?;
        Ok(Exit::Unknown)
    }

    fn refusal(&self, exit: Exit, why: &str) -> Failure {
        let text = format!(
            "cannot skip the next window of {}, because {why}; nothing was changed\n  hint: choose the end yourself: \
             maint hold {} --reason TEXT --for 24h",
            self.node,
            quoted(&self.node)
        );
        Failure { exit, text }
    }
}

/// Says which window is skipped, and when the node can reboot again.
fn describe(node: &str, schedule: &Schedule<'_>, window: &Occurrence, ends_at: Timestamp) -> String {
    let time = |at: Timestamp| local(at, &window.zone);
    let mut text = format!("{node} skips window {}: it is on hold until {}\n", window.id(), time(ends_at));
    if let Some((next, _)) = schedule.next_start(ends_at) {
        let _ = writeln!(text, "  it can reboot again from {}", time(next.starts_at));
    }
    let _ = writeln!(text, "  to undo: maint release {}", quoted(node));
    text
}
