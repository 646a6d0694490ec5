//! `maint skip NODE`: a hold until the node's next window has closed.

use clap::Args;
use maint_core::api::v1alpha1::Maintenance;
use maint_core::api::{Author, Hold};
use maint_core::facts::stop::{Stop, StopEffect, hold_for_skip};
use maint_core::facts::{Node, Restriction};
use maint_core::jiff::Timestamp;
use maint_core::preview::{PERIOD_SOURCES, period_of_node, period_of_run};
use maint_core::scheduling::windows::{Occurrence, Period, Schedule, local};
use maint_core::text::quoted;
use maint_core::{code, command};
use serde_json::json;

use super::hold::{Affected, place, stop_runs};
use crate::cli::author::Requester;
use crate::cli::cluster::{Session, conflict, name_and_phase};
use crate::cli::terminal::Text;
use crate::cli::{Common, Exit, Failure, stops, terminal};

/// How often the hold is written if the node keeps changing.
const MAX_ATTEMPTS: usize = 5;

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
        let active = session.active_of(name).await.unwrap_or_default();
        if let Some(run) = active.iter().find(|run| Stop::Skip.effect(run) == StopEffect::TooLate) {
            return Err(conflict(format!(
                "cannot skip {name}, because {} can no longer be stopped; nothing was changed\n  hint: to see the \
                 run: {}",
                name_and_phase(run),
                command!("maint show {}", quoted(run.name()))
            )));
        }
        if session.installation.published.is_none() && !session.installation.is_configured() {
            return Err(self.refusal(Exit::Unknown, "the leader's windows are unknown").into());
        }
        let schedule = session.leader_settings().schedule_for(&node);
        let why = if schedule.is_empty() { "no window is configured" } else { "no future window has time for a run" };
        let period = period_to_skip(&session, &node, &active).await.ok_or_else(|| self.refusal(Exit::Usage, why))?;
        let ends_at = period.ends_at.ok_or_else(|| self.refusal(Exit::Usage, "the window is always open"))?;
        let window = period.occurrence.id();
        let reason = self.reason.clone().unwrap_or_else(|| format!("skips window {window}"));
        let wanted = Hold { by, username, reason, until: Some(ends_at), skip: true };
        let (hold, is_new) = store(&session, node.clone(), &wanted).await?;
        let unreadable = Hold { skip: false, ..wanted };
        let Affected { runs, lines, list_error } =
            stop_runs(&session, name, hold.as_ref().unwrap_or(&unreadable)).await;
        let (exit, release) = (stops::exit_code(&runs), code!("maint release {}", quoted(name)));
        let mut text = match &hold {
            _ if exit != Exit::Success || list_error.is_some() => {
                let state = if exit == Exit::Conflict { "is NOT skipped" } else { "may NOT be skipped" };
                format!("{name} {state}; its hold only keeps later runs from starting in window {window}").into()
            }
            _ if is_new => describe(name, &schedule, &period.occurrence, ends_at),
            Some(old) => format!(
                "{name} already skips window {window}: it is on hold until {}, set by {}: {}",
                old.until.map_or(release, |until| local(until, &period.occurrence.zone)),
                old.author(),
                old.reason
            )
            .into(),
            None => format!("{name} already skips window {window}: its unreadable hold lasts until {release}").into(),
        };
        text.append(lines);
        let fields = json!({"node": name, "hold": hold, "opening": window, "changed": is_new});
        common.print_result(text, "Hold", stops::with_runs(fields, &runs))?;
        let Some(error) = list_error else { return Ok(exit) };
        terminal::stderr(Text::message(
            "on hold, but it is unknown whether a run is already committed: ",
            &error.to_string(),
        ))?;
        Ok(Exit::Unknown)
    }

    fn refusal(&self, exit: Exit, why: &str) -> Failure {
        let text = format!(
            "cannot skip the next window of {}, because {why}; nothing was changed\n  hint: choose the end yourself: \
             {}",
            self.node,
            command!("maint hold {} --reason TEXT --for 24h", quoted(&self.node))
        );
        Failure { exit, text }
    }
}

/// The period in which the node would reboot. While a run is under way, no further read delays the stop.
async fn period_to_skip(session: &Session, node: &Node, active: &[Maintenance]) -> Option<Period> {
    let settings = session.leader_settings();
    if let Some(open) = period_of_run(active, settings, node, session.now()) {
        return Some(open);
    }
    let facts = Box::pin(session.facts(PERIOD_SOURCES)).await;
    period_of_node(&facts, settings, node, session.clock.now())
}

/// Stores the hold unless the node has one that lasts as long. Returns the node's hold, if it is readable, and whether
/// it is new. A run writes to its node, so a conflict is retried.
async fn store(session: &Session, mut node: Node, wanted: &Hold) -> anyhow::Result<(Option<Hold>, bool)> {
    for _ in 0..MAX_ATTEMPTS {
        let current = node.hold(session.now());
        let hold = match (hold_for_skip(&current, wanted.clone()), current) {
            (Some(hold), _) => hold,
            (None, Restriction::Active(old)) => return Ok((Some(old), false)),
            (None, _) => return Ok((None, false)),
        };
        match place(session, &node, &hold, true).await {
            Err(error) if is_conflict(&error) => node = session.node(&node.metadata.name).await?,
            result => return result.map(|()| (Some(hold), true)),
        }
    }
    Err(conflict(format!("cannot skip {}, because its Node keeps changing; try again", node.metadata.name)))
}

fn is_conflict(error: &anyhow::Error) -> bool {
    error.downcast_ref::<Failure>().is_some_and(|failure| failure.exit == Exit::Conflict)
}

/// Says which window is skipped, and when the node can reboot again.
fn describe(node: &str, schedule: &Schedule<'_>, window: &Occurrence, ends_at: Timestamp) -> Text {
    let time = |at: Timestamp| local(at, &window.zone);
    let mut text = Text::from(format!("{node} skips window {}: it is on hold until {}", window.id(), time(ends_at)));
    if let Some((next, _)) = schedule.next_start(ends_at) {
        text.indent(2).line(format!("it can reboot again from {}", time(next.starts_at)));
    }
    text.indent(2).line(format!("to undo: {}", command!("maint release {}", quoted(node))));
    text
}
