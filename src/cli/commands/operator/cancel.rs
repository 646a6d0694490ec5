//! `maint cancel`: ends runs and requests, and says what the leader did and what follows.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use clap::{ArgGroup, Args};
use maint_core::api::v1alpha1::{Maintenance, OperatorCommand};
use maint_core::api::{Action, Author, Phase};
use maint_core::config::PodSelection;
use maint_core::facts::Facts;
use maint_core::plan::can_abort;
use maint_core::scheduling::requests::returning_request;
use maint_core::text::sanitize;
use maint_engine::request::Field;
use serde_json::json;

use super::{after_end, is_held_by_hook, print_result, send};
use crate::cli::author::Requester;
use crate::cli::cluster::{Session, conflict, is_before_commit};
use crate::cli::commands::reboot::select_nodes;
use crate::cli::confirmation::{MAY_STILL_ACT, Unconfirmed, await_leader, may_still_act};
use crate::cli::{Common, Exit, Failure};

/// What follows a cancel that came after the commit.
const CONTINUES: &str = "the action can no longer be prevented, and maint will verify and uncordon the node";
/// The effect on a user's request that waits to be repeated.
const DOES_NOT_RETURN: &str = "cancelled: the request does not return";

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
        match self.names.as_slice() {
            [name] => Box::pin(self.cancel_one(&session, common, name)).await,
            _ => Box::pin(self.cancel_several(&session, common)).await,
        }
    }

    async fn cancel_one(&self, session: &Session, common: &Common, name: &str) -> anyhow::Result<Exit> {
        let mut run = session.maintenance(name).await?;
        let mut effect = self.effect(session, &run);
        if matches!(run.phase(), Phase::Failed | Phase::Cancelled) {
            let facts = session.facts(after_end::SOURCES).await;
            let is_meant = |request: &&str| name == *request || name == run.spec.node_name;
            if let Some(request) = returning_request(&facts, &run.spec.node_name).filter(is_meant) {
                (run, effect) = (session.maintenance(request).await?, Ok(DOES_NOT_RETURN));
            } else if name == run.spec.node_name {
                effect = effect.map_err(|why| with_notes(why, idle_notes(session, &facts, name)));
            }
        }
        let effect = effect.map_err(conflict)?;
        let author = session.author(self.who.name()?).await;
        let command = self.send(session, &author, &mut run).await?;
        let mut runs = [run];
        let confirmation = confirm_cancels(session, &mut runs).await;
        let ([run], facts) = (runs, session.facts(after_end::SOURCES).await);
        let message = with_notes(describe_cancel(&run, &confirmation, effect), notes(session, &facts, &run));
        print_result(common, run.name(), Field::Cancel, &command, &message, Some(confirmation.is_ok()))?;
        Ok(if is_ignored_accept(&run) { Exit::Conflict } else { Exit::Success })
    }

    /// The effect of the cancel with this cluster's leader, or why it is rejected.
    fn effect(&self, session: &Session, run: &Maintenance) -> Result<&'static str, String> {
        // The release that stores rolls is also the first to abort an external action that has not failed.
        let is_earlier = session.installation.published.as_ref().is_some_and(|leader| !leader.supports_rolls);
        if self.accept && is_earlier && awaits_external(run) {
            let hint = abort_hint(run);
            return Err(format!("the leader is of an earlier release, which ignores --accept here\n  hint: {hint}"));
        }
        cancel_effect(run, self.accept)
    }

    /// Cancels what can be cancelled. The exit code is 0 only if no selected run continues.
    async fn cancel_several(&self, session: &Session, common: &Common) -> anyhow::Result<Exit> {
        let (mut planned, idle) = self.select(session).await?;
        // The last to start goes first, so that no request gets its turn meanwhile.
        planned.sort_by_key(|(run, _)| {
            let position = run.spec.roll.as_ref().map(|roll| roll.position);
            (run.phase() != Phase::Pending, Reverse(position), Reverse(run.created()), Reverse(run.name().to_owned()))
        });
        let author = session.author(self.who.name()?).await;
        let (mut rows, mut sent, mut effects, mut exit) = (Vec::new(), Vec::new(), Vec::new(), Exit::Success);
        for (mut run, effect) in planned {
            let result = match effect {
                Ok(effect) => self.send(session, &author, &mut run).await.map(|_| effect),
                Err(why) => Err(conflict(why)),
            };
            match result {
                Ok(effect) => {
                    sent.push(run);
                    effects.push(effect);
                }
                Err(error) => {
                    if exit != Exit::Error {
                        exit = error.downcast_ref::<Failure>().map_or(Exit::Error, |failure| failure.exit);
                    }
                    rows.push(Row::new(&run, false, None, format!("NOT cancelled: {error}")));
                }
            }
        }
        let confirmation = confirm_cancels(session, &mut sent).await;
        let (facts, mut noted) = (session.facts(after_end::SOURCES).await, BTreeSet::new());
        for (run, effect) in sent.iter().zip(effects) {
            let confirmation = if is_handled(run) { Ok(()) } else { confirmation.clone() };
            let new = notes(session, &facts, run).into_iter().filter(|note| noted.insert(note.clone()));
            let message = with_notes(describe_cancel(run, &confirmation, effect), new);
            rows.push(Row::new(run, takes_effect(run), Some(confirmation.is_ok()), message));
            if !takes_effect(run) && exit == Exit::Success {
                exit = Exit::Conflict;
            }
        }
        for node in idle {
            let notes = idle_notes(session, &facts, &node);
            if !notes.is_empty() || !self.names.is_empty() {
                let message = with_notes("no run or request to cancel".to_owned(), notes);
                rows.push(Row { node, name: None, cancelled: false, confirmed: None, message });
            }
        }
        rows.sort_by(|one, other| one.node.cmp(&other.node));
        let line = |row: &Row| format!("{}: {}", sanitize(row.name.as_ref().unwrap_or(&row.node)), row.message);
        let lines: Vec<String> = rows.iter().map(line).collect();
        let text = if lines.is_empty() { "no run or request to cancel".to_owned() } else { lines.join("\n") };
        common.print_result(&format!("{text}\n"), "CancelReport", json!({"runs": rows}))?;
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
        let plan = |run: Maintenance| {
            let returns =
                run.phase().is_terminal() && returning_request(&facts, &run.spec.node_name) == Some(run.name());
            let effect = if returns { Ok(DOES_NOT_RETURN) } else { self.effect(session, &run) };
            (run, effect)
        };
        Ok((runs.into_iter().map(plan).collect(), idle))
    }

    /// Writes the cancel to the cluster and to `run`.
    async fn send(&self, session: &Session, author: &Author, run: &mut Maintenance) -> anyhow::Result<OperatorCommand> {
        let command = OperatorCommand { accept: self.accept, ..session.command(author, run) };
        send(session, run.name(), Field::Cancel, &command).await?;
        run.spec.cancel = Some(command.clone());
        Ok(command)
    }
}

/// One run, or one node without a run, in the result for several targets.
#[derive(Debug, serde::Serialize)]
struct Row {
    node: String,
    name: Option<String>,
    cancelled: bool,
    /// Whether the leader responded, if a cancel was stored.
    confirmed: Option<bool>,
    message: String,
}

impl Row {
    fn new(run: &Maintenance, cancelled: bool, confirmed: Option<bool>, message: String) -> Self {
        Self { node: run.spec.node_name.clone(), name: Some(run.name().to_owned()), cancelled, confirmed, message }
    }
}

fn is_handled(run: &Maintenance) -> bool {
    let heard = run.status.as_ref().and_then(|status| status.heard_cancel.as_ref());
    let acknowledged = run.spec.cancel.as_ref().is_some_and(|command| command.is_handled(heard));
    acknowledged || run.phase() == Phase::BackingOut || run.phase().is_terminal()
}

/// Whether the run has ended without its action, or will.
fn takes_effect(run: &Maintenance) -> bool {
    let awaits_accept = run.spec.cancel.as_ref().is_some_and(|command| command.accept) && !is_handled(run);
    run.phase() != Phase::Succeeded && (!run.phase().is_committed() || awaits_accept)
}

/// Whether the leader has answered a `cancel --accept` without ending the run.
fn is_ignored_accept(run: &Maintenance) -> bool {
    run.spec.cancel.as_ref().is_some_and(|command| command.accept) && !takes_effect(run)
}

/// Whether the run waits for an external action that has not reported a failure.
fn awaits_external(run: &Maintenance) -> bool {
    let has_failed = run.status.as_ref().is_some_and(|status| status.action_failure.is_some());
    run.phase() == Phase::Returning && run.spec.action == Action::External && !has_failed
}

/// How to end such a run with a leader of an earlier release. `maint done` works only once.
fn abort_hint(run: &Maintenance) -> String {
    let name = run.name();
    let first = if run.spec.action_done.is_some() {
        "wait until the run is Held".to_owned()
    } else {
        format!("run `maint done {name} --failed`")
    };
    format!("if the action will not happen, {first}, and then run `maint cancel {name} --accept`")
}

/// Rereads the runs until the leader has handled the cancel in the spec of each.
pub async fn confirm_cancels(session: &Session, runs: &mut [Maintenance]) -> Result<(), Unconfirmed> {
    await_leader(session, runs, is_handled).await
}

/// What the leader did with a cancel, or else the `expected` effect.
pub fn describe_cancel(run: &Maintenance, confirmation: &Result<(), Unconfirmed>, expected: &str) -> String {
    let mut text = match (confirmation, run.phase()) {
        _ if expected == DOES_NOT_RETURN => expected.to_owned(),
        (Err(why), _) => format!("recorded, but not confirmed: {why}; once a leader handles it, {expected}"),
        (Ok(()), Phase::BackingOut) => "confirmed by the leader: the run is rolling back".to_owned(),
        (Ok(()), Phase::Cancelled) => "confirmed by the leader: the run ended Cancelled".to_owned(),
        (Ok(()), phase) if phase.is_terminal() => format!("the run ended {phase}"),
        (Ok(()), Phase::Returning) if run.spec.action == Action::External && !run.spec.command_waits => {
            "NOT cancelled: the go is withdrawn, but the run continues in case someone has acted".to_owned()
        }
        (Ok(()), phase) => format!("NOT cancelled: the run is already committed ({phase}) and continues; {CONTINUES}"),
    };
    if can_abort(run) && run.spec.cancel.as_ref().is_some_and(|command| !command.accept) {
        text.extend(["\n  to uncordon the node and end the run: maint cancel ", run.name(), " --accept"]);
    }
    if is_ignored_accept(run) && awaits_external(run) {
        text.extend(["\n  hint: ", abort_hint(run).as_str()]);
    }
    if may_still_act(run) {
        text.extend(["\n  warning: ", MAY_STILL_ACT]);
    }
    text
}

/// What follows the cancel of a run.
fn notes(session: &Session, facts: &Facts, run: &Maintenance) -> Vec<String> {
    let mut notes = if takes_effect(run) { after_end::notes(session, facts, run.name(), true) } else { Vec::new() };
    // A run that ends unverified stops its roll.
    if run.spec.cancel.as_ref().is_some_and(|command| !command.accept) {
        notes.extend(after_end::roll_note(facts, run));
    }
    notes
}

/// What requests a reboot of a node that has no run or request now.
fn idle_notes(session: &Session, facts: &Facts, node: &str) -> Vec<String> {
    let latest = facts.maintenances.valid().filter(|run| run.node_name == node).max_by_key(|run| run.created);
    latest.map(|run| after_end::notes(session, facts, &run.metadata.name, true)).unwrap_or_default()
}

fn with_notes(mut text: String, notes: impl IntoIterator<Item = String>) -> String {
    for note in notes {
        text.extend(["\n  note: ", &note]);
    }
    text
}

/// Describes the effect of `cancel`, or why it is rejected.
pub(super) fn cancel_effect(maintenance: &Maintenance, accept: bool) -> Result<&'static str, String> {
    let phase = maintenance.phase();
    let only_held = format!("the run is {phase}: --accept applies only to a Held run, or a failed or external action");
    match phase {
        Phase::Held if is_held_by_hook(maintenance) && accept => Ok("the run ends without the failed post-hook"),
        Phase::Held if is_held_by_hook(maintenance) => {
            Err("a post-hook has failed: use `maint resume` to run it again, or --accept to skip it".to_owned())
        }
        Phase::Held if accept => Ok("the node is uncordoned without verification, and the run ends Cancelled"),
        Phase::Held => {
            Err("the run is Held: cancelling uncordons the node without verification; use --accept to confirm, or \
             `maint resume` to verify again"
                .to_owned())
        }
        phase if phase.is_terminal() => Err(format!("the run has finished: {phase}")),
        Phase::BackingOut => Err("the run is already rolling back".to_owned()),
        Phase::Uncordoning | Phase::Settling => {
            Err(format!("the run is {phase}: the node is verified, and nothing is left to cancel"))
        }
        _ if accept && can_abort(maintenance) => {
            Ok("the run is aborted and the node is uncordoned, unless it has rebooted")
        }
        _ if accept => Err(only_held),
        Phase::Pending => Ok("the run ends Cancelled, and the node was not changed"),
        phase if is_before_commit(phase) => Ok("the run rolls back and ends Cancelled"),
        _ => Ok("the run is NOT cancelled: it is already committed and continues until the node is verified"),
    }
}

#[cfg(test)]
mod tests {
    use maint_core::api::v1alpha1::{MaintenanceSpec, MaintenanceStatus};

    use super::*;

    #[test]
    fn an_accept_that_is_acknowledged_without_effect_fails_and_names_the_next_step() {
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
            let has_hint = describe_cancel(&run, &Ok(()), "").contains("maint done r --failed");
            assert_eq!((is_ignored_accept(&run), has_hint), (is_ignored, is_ignored), "{phase} {is_heard}");
        }
    }
}
