//! `maint cancel`: ends runs and requests, and says what the leader did and what follows.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use clap::{ArgGroup, Args};
use maint_core::api::v1alpha1::{Maintenance, OperatorCommand};
use maint_core::api::{Action, Phase};
use maint_core::config::PodSelection;
use maint_core::facts::Facts;
use maint_core::facts::stop::{StopEffect, Stopped};
use maint_core::run::{can_abort, is_retry_requested};
use maint_core::scheduling::requests::returning_request;
use maint_core::scheduling::roll::is_left_out;
use maint_core::{code, command};
use maint_engine::request::Field;
use serde_json::json;

use super::{after_end, explain_command, is_held_by_hook, print_result};
use crate::cli::author::Requester;
use crate::cli::cluster::{Session, conflict};
use crate::cli::commands::reboot::select_nodes;
use crate::cli::confirmation::{Unconfirmed, confirm_stops};
use crate::cli::terminal::{Line, Text};
use crate::cli::{Common, Exit, Failure, stops};

/// What follows a cancel that came after the commit.
const CONTINUES: &str = "the action can no longer be prevented, and maint will verify the node";
/// The effect on a user's request that waits to be repeated.
const DOES_NOT_RETURN: &str = "cancelled: the request does not return";

/// The effect on a Held run whose resume still waits.
const NOT_RETRIED: &str = "the action is not retried, and the run stays Held";

/// Arguments of `cancel`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("targets").required(true).args(["names", "selector", "all"])))]
pub struct Cancel {
    /// Names of runs, or of nodes for their current runs
    #[arg(value_name = "RUN|NODE")]
    names: Vec<String>,
    /// Cancel the runs and requests of the nodes with these labels, such as role=db,zone!=a
    #[arg(short = 'l', long, value_name = "SELECTOR")]
    selector: Option<PodSelection>,
    /// Cancel every run and request
    #[arg(long)]
    all: bool,
    /// For a Held run, or a failed or external action: uncordon the node without verification and end the run
    #[arg(long, conflicts_with_all = ["selector", "all"])]
    accept: bool,
    #[command(flatten)]
    who: Requester,
}

/// A run to cancel, and the expected effect or why it is refused.
type Planned = (Maintenance, Result<&'static str, String>);

impl Cancel {
    /// Runs the subcommand.
    /// Fails if a name is unknown, or the only run cannot be cancelled.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        self.who.name()?;
        if self.selector.as_ref().is_some_and(PodSelection::is_empty) {
            return Err(Failure::usage("--selector is empty; use --all to cancel every run").into());
        }
        let session = Session::open_for_writes(common).await?;
        let (planned, idle) = Box::pin(self.select(&session)).await?;
        let rows = Box::pin(self.cancel(&session, planned)).await?;
        match self.names.as_slice() {
            [name] => Box::pin(print_one(&session, common, name, rows)).await,
            _ => Box::pin(self.print_several(&session, common, rows, idle)).await,
        }
    }

    /// Cancels what can be cancelled, and waits for the results.
    async fn cancel(&self, session: &Session, mut planned: Vec<Planned>) -> anyhow::Result<Vec<Row>> {
        // The last to start goes first, so that no request gets its turn meanwhile.
        planned.sort_by_key(|(run, _)| {
            let position = run.spec.roll.as_ref().map(|roll| roll.position);
            (run.phase() != Phase::Pending, Reverse(position), Reverse(run.created()), Reverse(run.name().to_owned()))
        });
        let author = session.author(self.who.name()?).await;
        let (mut rows, mut sent, mut effects) = (Vec::new(), Vec::new(), Vec::new());
        for (run, effect) in planned {
            let command = OperatorCommand { accept: self.accept, ..session.command(&author, &run) };
            let result = match effect {
                Ok(effect) => match session.stops().cancel(&run, &command).await {
                    Ok(stopped) => Ok((stopped, effect)),
                    Err(error) => Err(explain_command(run.name(), error)),
                },
                Err(why) => Err(conflict(why)),
            };
            match result {
                Ok((stopped, effect)) => {
                    sent.push(stopped);
                    effects.push((effect, command));
                }
                Err(error) => rows.push(Row::refused(&run, error)),
            }
        }
        if sent.is_empty() {
            return Ok(rows);
        }
        let confirmation = confirm_stops(session, &mut sent).await;
        let (facts, mut noted) = (session.facts(after_end::SOURCES).await, BTreeSet::new());
        for (stopped, (effect, command)) in sent.iter().zip(effects) {
            let confirmation = if stopped.is_handled() { Ok(()) } else { confirmation.clone() };
            let exit = exit_code(stopped, effect);
            let cancelled = exit == Exit::Success && (self.accept || stopped.run.phase() != Phase::Held);
            let mut notes = notes(session, &facts, &stopped.run, cancelled);
            notes.extend(Box::pin(after_end::cancel_earlier_request(session, &facts, &stopped.run)).await);
            let new = notes.into_iter().filter(|note| noted.insert(note.clone()));
            let message = with_notes(describe_cancel(stopped, &confirmation, effect), new);
            let confirmed = Some(confirmation.is_ok());
            rows.push(Row {
                cancelled,
                confirmed,
                exit,
                write: Some(Ok(command)),
                ..Row::for_run(&stopped.run, message)
            });
        }
        Ok(rows)
    }

    /// Prints the results for several targets, and for the nodes that have nothing to cancel.
    async fn print_several(
        &self,
        session: &Session,
        common: &Common,
        mut rows: Vec<Row>,
        idle: Vec<String>,
    ) -> anyhow::Result<Exit> {
        let exit = rows.iter().max_by_key(|row| row.severity()).map_or(Exit::Success, |row| row.exit);
        let facts = session.facts(after_end::SOURCES).await;
        for node in idle {
            let notes = idle_notes(session, &facts, &node);
            if !notes.is_empty() || !self.names.is_empty() {
                rows.push(Row::new(node, with_notes("no run or request to cancel".to_owned(), notes)));
            }
        }
        rows.sort_by(|one, other| one.node.cmp(&other.node));
        let mut text = Text::new();
        for row in &rows {
            text.append(Text::message(format!("{}: ", row.name.as_ref().unwrap_or(&row.node)), &row.message));
        }
        if rows.is_empty() {
            text.line("no run or request to cancel");
        }
        common.print_result(text, "CancelReport", json!({"runs": rows}))?;
        Ok(exit)
    }

    /// The runs that the arguments name or select, and the nodes that have none.
    async fn select(&self, session: &Session) -> anyhow::Result<(Vec<Planned>, Vec<String>)> {
        let mut runs = session.unfinished().await?;
        runs.retain(|run| !run.phase().is_terminal());
        let facts = session.facts(after_end::SOURCES).await;
        let (mut nodes, mut named) = (BTreeSet::new(), BTreeSet::new());
        if self.selector.is_some() {
            nodes.extend(
                select_nodes(&[], self.selector.as_ref(), &facts)?.iter().map(|node| node.metadata.name.clone()),
            );
        } else if self.all {
            nodes.extend(facts.nodes.valid().map(|node| node.metadata.name.clone()));
        }
        for name in &self.names {
            if facts.nodes.named(name).is_some() {
                nodes.insert(name.clone());
                continue;
            }
            let run = session.maintenance(name).await?;
            named.insert(run.name().to_owned());
            if !runs.iter().any(|known| known.name() == run.name()) {
                runs.push(run);
            }
        }
        runs.retain(|run| self.all || nodes.contains(&run.spec.node_name) || named.contains(run.name()));
        nodes.retain(|node| !runs.iter().any(|run| run.spec.node_name == *node));
        let mut idle = Vec::new();
        for node in nodes {
            match returning_request(&facts, &node) {
                Some(request) => runs.push(session.maintenance(request).await?),
                None => idle.push(node),
            }
        }
        let mut planned = Vec::new();
        for run in runs {
            let returns =
                run.phase().is_terminal() && returning_request(&facts, &run.spec.node_name) == Some(run.name());
            let effect = if returns { Ok(DOES_NOT_RETURN) } else { cancel_effect(&run, self.accept) };
            planned.push((run, effect));
        }
        Ok((planned, idle))
    }
}

/// Prints the result for a single target. Of several runs of a node, that is the one with the worst result.
/// Fails if there was nothing to cancel, or the cancel was refused.
async fn print_one(session: &Session, common: &Common, target: &str, rows: Vec<Row>) -> anyhow::Result<Exit> {
    let Some(Row { name: Some(name), write: Some(write), confirmed, message, exit, .. }) =
        rows.into_iter().max_by_key(Row::severity)
    else {
        let latest = session.maintenance(target).await?;
        let why = match latest.phase() {
            phase if phase.is_terminal() => format!("the run has finished: {phase}"),
            _ => format!("{} was requested meanwhile, and is NOT cancelled; try again", latest.name()),
        };
        let facts = session.facts(after_end::SOURCES).await;
        return Err(conflict(with_notes(why, idle_notes(session, &facts, target))));
    };
    let confirmed = confirmed.map(|is_handled| is_handled && exit == Exit::Success);
    print_result(common, &name, Field::Cancel, &write?, &message, confirmed)?;
    Ok(exit)
}

/// One run, or one node without a run, in the result.
#[derive(Debug, serde::Serialize)]
struct Row {
    node: String,
    name: Option<String>,
    cancelled: bool,
    /// Whether the leader responded, if a cancel was stored.
    confirmed: Option<bool>,
    message: String,
    #[serde(skip)]
    exit: Exit,
    /// The stored cancel, or why there is none. `None` for a node without a run.
    #[serde(skip)]
    write: Option<anyhow::Result<OperatorCommand>>,
}

impl Row {
    const fn new(node: String, message: String) -> Self {
        Self { node, name: None, cancelled: false, confirmed: None, message, exit: Exit::Success, write: None }
    }

    fn for_run(run: &Maintenance, message: String) -> Self {
        Self { name: Some(run.name().to_owned()), ..Self::new(run.spec.node_name.clone(), message) }
    }

    fn refused(run: &Maintenance, error: anyhow::Error) -> Self {
        let exit = error.downcast_ref::<Failure>().map_or(Exit::Error, |failure| failure.exit);
        let row = Self::for_run(run, format!("NOT cancelled: {error}"));
        Self { exit, write: Some(Err(error)), ..row }
    }

    const fn severity(&self) -> u8 {
        match self.exit {
            Exit::Success => 0,
            Exit::Unknown => 1,
            Exit::Error => 3,
            _ => 2,
        }
    }
}

/// The exit code for a stored cancel. It is 0 only if the run starts no action and has none under way, or is accepted.
fn exit_code(stopped: &Stopped, expected: &str) -> Exit {
    let phase = stopped.run.phase();
    let continues = phase.is_committed() || phase == Phase::Succeeded;
    match stopped.effect() {
        _ if is_accept(&stopped.run) && !(continues && stopped.is_handled()) => Exit::Success,
        StopEffect::NotRetried if expected == NOT_RETRIED => Exit::Success,
        _ if continues => Exit::Conflict,
        _ => stops::exit_code(std::slice::from_ref(stopped)),
    }
}

fn is_accept(run: &Maintenance) -> bool {
    run.spec.cancel.as_ref().is_some_and(|command| command.accept)
}

/// What the leader did with a cancel, or else the `expected` effect.
pub fn describe_cancel(stopped: &Stopped, confirmation: &Result<(), Unconfirmed>, expected: &str) -> String {
    let (run, exit) = (&stopped.run, exit_code(stopped, expected));
    let mut text = match (exit, confirmation, run.phase()) {
        (Exit::Success, ..) if expected == DOES_NOT_RETURN => expected.to_owned(),
        (Exit::Success, Err(why), _) => {
            format!("recorded, but not confirmed: {why}; once a leader handles it, {expected}")
        }
        (Exit::Success, _, Phase::BackingOut) => "confirmed by the leader: the run is rolling back".to_owned(),
        (Exit::Success, _, Phase::Cancelled) => "confirmed by the leader: the run ended Cancelled".to_owned(),
        (Exit::Success, _, Phase::Held) => format!("confirmed by the leader: {expected}"),
        (Exit::Success, _, phase) => format!("the run ended {phase}"),
        (Exit::Unknown, Err(why), _) => format!("{}\n  note: {why}", stops::describe(stopped).as_str()),
        (Exit::Unknown, ..) => stops::describe(stopped).as_str().to_owned(),
        (.., phase) if phase.is_terminal() => format!("NOT cancelled: the run was committed, and ended {phase}"),
        (_, Ok(()), Phase::Returning) if run.spec.action == Action::External && !run.spec.command_waits => {
            "NOT cancelled: the go is withdrawn, but the run continues in case someone has acted".to_owned()
        }
        (.., phase) => format!("NOT cancelled: the run is already committed ({phase}) and continues; {CONTINUES}"),
    };
    if (can_abort(run) || run.phase() == Phase::Held) && !is_accept(run) {
        let accept = command!("maint cancel {} --accept", run.name());
        text = format!("{text}\n  to uncordon the node and end the run: {accept}");
    }
    text
}

/// What follows the cancel of a run.
fn notes(session: &Session, facts: &Facts, run: &Maintenance, is_cancelled: bool) -> Vec<Line> {
    let mut notes = if is_cancelled { after_end::notes(session, facts, run.name(), true) } else { Vec::new() };
    // A run that ends unverified, was held or rolls back for another reason stops its roll.
    let has_failed = run.status.as_ref().is_some_and(|status| {
        status.held_at.is_some() || (!status.ends_as.is_empty() && !is_left_out(&status.outcome))
    });
    if !is_accept(run) && !has_failed {
        notes.extend(after_end::roll_note(facts, run));
    }
    notes
}

/// What requests a reboot of a node that has no run or request now.
fn idle_notes(session: &Session, facts: &Facts, node: &str) -> Vec<Line> {
    let latest = facts.maintenances.valid().filter(|run| run.node_name == node).max_by_key(|run| run.created);
    latest.map_or_default(|run| after_end::notes(session, facts, &run.metadata.name, true))
}

/// A message for the terminal, for JSON or for an error, in which each note is one line.
fn with_notes(mut text: String, notes: impl IntoIterator<Item = Line>) -> String {
    for note in notes {
        text.extend(["\n  note: ", note.as_str()]);
    }
    text
}

/// Describes the effect of `cancel`, or why it is rejected.
pub(super) fn cancel_effect(maintenance: &Maintenance, accept: bool) -> Result<&'static str, String> {
    let phase = maintenance.phase();
    let only_held = format!("the run is {phase}: --accept applies only to a Held run, or a failed or external action");
    match phase {
        Phase::Held if is_held_by_hook(maintenance) && accept => Ok("the run ends without the failed post-hook"),
        Phase::Held if is_held_by_hook(maintenance) => Err(format!(
            "a post-hook has failed: use {} to run it again, or --accept to skip it",
            code!("maint resume {}", maintenance.name())
        )),
        _ if accept && (phase == Phase::Held || maintenance.has_left_hold()) => {
            Ok("the node is uncordoned without verification, and the run ends Cancelled")
        }
        Phase::Held if is_retry_requested(maintenance) => Ok(NOT_RETRIED),
        Phase::Held => Err(format!(
            "the run is Held: cancelling leaves the node uncordoned without verification; use --accept to confirm, or \
             {} to verify again",
            code!("maint resume {}", maintenance.name())
        )),
        phase if phase.is_terminal() => Err(format!("the run has finished: {phase}")),
        Phase::Uncordoning | Phase::Settling => {
            Err(format!("the run is {phase}: the node is verified, and nothing is left to cancel"))
        }
        _ if accept && can_abort(maintenance) => {
            Ok("the run is aborted and the node is uncordoned, unless it has rebooted")
        }
        _ if accept => Err(only_held),
        Phase::Pending => Ok("the run ends Cancelled, and the node was not changed"),
        Phase::BackingOut => Ok("the rollback continues, even during a halt"),
        phase if !phase.is_committed() => Ok("the run rolls back and ends Cancelled"),
        _ => Ok("the run is NOT cancelled: it is already committed and continues until the node is verified"),
    }
}

#[cfg(test)]
mod tests {
    use maint_core::api::v1alpha1::{MaintenanceSpec, MaintenanceStatus};

    use super::*;

    #[test]
    fn an_accept_that_is_acknowledged_without_effect_fails() {
        let accept = OperatorCommand {
            by: "anna".into(),
            at: "2026-11-30T01:00:00Z".into(),
            accept: true,
            ..OperatorCommand::default()
        };
        let rows = [("Returning", true, true), ("Returning", false, false), ("Cancelled", true, false)];
        for (phase, is_heard, is_ignored) in rows {
            let (action, cancel) = ("external".into(), Some(accept.clone()));
            let mut run = Maintenance::new("r", MaintenanceSpec { action, cancel, ..MaintenanceSpec::default() });
            let heard_cancel = is_heard.then(|| accept.clone());
            run.status = Some(MaintenanceStatus { phase: phase.into(), heard_cancel, ..MaintenanceStatus::default() });
            let run = Stopped::new(maint_core::facts::stop::Stop::Cancel, run);
            assert_eq!(exit_code(&run, "") == Exit::Conflict, is_ignored, "{phase} {is_heard}");
        }
    }
}
