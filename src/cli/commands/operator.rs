//! `maint done`, `maint resume` and `maint cancel`: send an operator command to a run, if its phase allows it.

pub mod after_end;
mod cancel;

use clap::Args;
use maint_core::api::v1alpha1::{Maintenance, MaintenanceStatus, OperatorCommand};
use maint_core::api::{Action, Outcome, Phase, SourceId};
use maint_core::facts::Restriction;
use maint_core::facts::stop;
use maint_core::run::{can_retry, hold_prevents_resume};
use maint_core::text::quoted;
use maint_core::{code, command};
use maint_engine::execute::WriteError;
use maint_engine::request::Field;
use serde_json::json;

use crate::cli::author::Requester;
use crate::cli::cluster::{Permission, Session, conflict, explain};
use crate::cli::follow::{Watcher, conclude};
use crate::cli::interrupt::Interrupts;
use crate::cli::terminal::{Line, Text};
use crate::cli::{Common, Exit, Failure, terminal};

pub use cancel::Cancel;
#[cfg(test)]
pub use cancel::describe_cancel;

/// Arguments of `done`.
#[derive(Debug, Args)]
pub struct Done {
    /// Name of a run, or of a node for its current run
    #[arg(value_name = "RUN|NODE")]
    name: String,
    /// Report that the action failed
    #[arg(long)]
    failed: bool,
    #[command(flatten)]
    who: Requester,
}

/// Arguments of `resume`.
#[derive(Debug, Args)]
pub struct Resume {
    /// Name of a run, or of a node for its current run
    #[arg(value_name = "RUN|NODE")]
    name: String,
    /// Accept what the run waits for or has left broken; this is recorded
    #[arg(long)]
    accept: bool,
    /// Watch the run until it ends
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    who: Requester,
}

impl Done {
    /// Runs the subcommand.
    /// Fails if the run does not exist or is not waiting for `done`.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let given = self.who.name()?;
        let session = Session::open_for_writes(common).await?;
        let maintenance = session.maintenance(&self.name).await?;
        let name = maintenance.name().to_owned();
        let effect = done_effect(&maintenance).map_err(conflict)?;
        let author = session.author(given).await;
        let command = OperatorCommand { failed: self.failed, ..session.command(&author, &maintenance) };
        send(&session, &name, Field::ActionDone, &command).await?;
        let message = if self.failed {
            "accepted; the action is recorded as failed".to_owned()
        } else {
            let warning = Box::pin(no_reboot_warning(&session, &maintenance)).await;
            warning.map_or_else(|| effect.to_owned(), |warning| format!("{effect}\n  warning: {warning}"))
        };
        print_result(common, &name, Field::ActionDone, &command, &message, None)?;
        Ok(Exit::Success)
    }
}

/// The warning for a `done` while the node still has the boot ID that the run must change.
async fn no_reboot_warning(session: &Session, maintenance: &Maintenance) -> Option<String> {
    let before = &maintenance.status.as_ref().filter(|status| status.reboots)?.node.as_ref()?.boot_id_before;
    let node = session.node(&maintenance.spec.node_name).await.ok()?;
    if node.boot_id != *before || !node.is_ready() {
        return None;
    }

    // The warning becomes a part of a message with several lines, so the name must not start one.
    let warning = Line::from(&node.metadata.name)
        + " has not rebooted yet: it is Ready with the same boot ID, and stays cordoned until it has rebooted";
    let cancel = command!("maint cancel {} --accept", quoted(maintenance.name()));
    Some(format!("{}\n  to uncordon it and end the run instead: {cancel}", warning.as_str()))
}

impl Resume {
    /// Runs the subcommand.
    /// Fails if the run does not exist or is not Held.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let session = Session::open_for_writes(common).await?;
        self.run_in(&session, common, Interrupts::listen).await
    }

    /// Runs the subcommand in an existing session.
    pub async fn run_in(
        &self,
        session: &Session,
        common: &Common,
        interrupts: impl FnOnce() -> std::io::Result<Interrupts>,
    ) -> anyhow::Result<Exit> {
        let given = self.who.name()?;
        let found = if self.accept {
            Box::pin(session.run_to_accept(&self.name)).await
        } else {
            session.maintenance(&self.name).await
        };
        let maintenance = match found {
            Ok(maintenance) => maintenance,
            Err(error) => return Err(Box::pin(with_stop_hints(session, &self.name, error)).await),
        };

        let name = maintenance.name().to_owned();
        let release = code!("maint release {}", quoted(&maintenance.spec.node_name));
        let kept_by_hold =
            format!("recorded, but the node is on hold, so the run stays Held; use {release}, then resume again");
        let mut effect = match resume_effect(&maintenance, self.accept) {
            Ok(effect) => effect,
            Err(why) => {
                return Err(Box::pin(with_stop_hints(session, &maintenance.spec.node_name, conflict(why))).await);
            }
        };
        let extent = maintenance.status.as_ref().and_then(MaintenanceStatus::extent_of_acceptance);
        let with_extent = extent.map(|extent| format!("{effect}; maint {extent}"));
        if self.accept && maintenance.phase() == Phase::Held && !is_held_by_hook(&maintenance) {
            effect = with_extent.as_deref().unwrap_or(effect);
        }
        if maintenance.phase() == Phase::Held && Box::pin(is_kept_by_hold(session, &maintenance, self.accept)).await {
            effect = &kept_by_hold;
        }
        let author = session.author(given).await;
        let command = OperatorCommand { accept: self.accept, ..session.command(&author, &maintenance) };
        // A finished run leaves nothing to watch, and a request waits for its window.
        if !self.wait || !maintenance.phase().is_in_flight() {
            send(session, &name, Field::Resume, &command).await?;
            print_result(common, &name, Field::Resume, &command, effect, None)?;
            return Ok(Exit::Success);
        }
        let interrupts = interrupts()?;
        send(session, &name, Field::Resume, &command).await?;
        terminal::stderr(effect)?;
        let ended = Watcher::for_resumed(session, &maintenance, interrupts).watch(None).await?;
        conclude(session, common, &name, &author, ended).await
    }
}

/// Adds to a refused `resume` the commands that end a halt and the node's hold, which the user may have meant.
async fn with_stop_hints(session: &Session, node: &str, mut error: anyhow::Error) -> anyhow::Error {
    let Some(Failure { text, .. }) = error.downcast_mut::<Failure>() else { return error };
    let now = session.now();

    let facts = session.facts(&[SourceId::ConfigMaps]).await;
    if matches!(facts.user_halt(&session.settings, now), Ok(Restriction::Active(_))) {
        *text = format!("{text}\n  hint: to end the halt: {}", command!("maint unhalt"));
    }
    if session.node(node).await.is_ok_and(|node| matches!(node.hold(now), Restriction::Active(_))) {
        *text = format!("{text}\n  hint: to end the node's hold: {}", command!("maint release {}", quoted(node)));
    }
    error
}

/// Whether the node has a hold because of which the leader drops a resume.
async fn is_kept_by_hold(session: &Session, run: &Maintenance, accept: bool) -> bool {
    let Ok(node) = session.node(&run.spec.node_name).await else { return false };
    !is_held_by_hook(run) && hold_prevents_resume(run, &node, accept, session.now())
}

/// Writes a command to a run.
pub(super) async fn send(session: &Session, name: &str, field: Field, command: &OperatorCommand) -> anyhow::Result<()> {
    session.requests.send_command(name, field, command, None).await.map_err(|error| explain_command(name, error))
}

/// The error for a command that could not be written to the run `name`.
pub(super) fn explain_command(name: &str, error: WriteError) -> anyhow::Error {
    match error {
        WriteError::NotFound(_) => conflict(format!("the Maintenance {name} was deleted")),
        // The CRD allows the field to be set only once, and another client set it first.
        WriteError::Invalid(detail) => {
            conflict(format!("the command was rejected: {detail}\n  hint: {}", command!("maint show {name}")))
        }
        error => explain(error, Permission::COMMAND),
    }
}

fn print_result(
    common: &Common,
    name: &str,
    field: Field,
    command: &OperatorCommand,
    effect: &str,
    confirmed: Option<bool>,
) -> anyhow::Result<()> {
    let fields = json!({"name": name, "field": field, "word": command, "message": effect, "confirmed": confirmed});
    let mut text = Text::message(format!("{name}: "), effect);
    text.indent(2).line(format!("see: {}", command!("maint show {name}")));
    common.print_result(text, "Said", fields)
}

/// Describes the effect of `done`, or why it is rejected.
fn done_effect(maintenance: &Maintenance) -> Result<&'static str, String> {
    let spec = &maintenance.spec;
    let phase = maintenance.phase();
    if spec.action != Action::External {
        return Err(format!(
            "action `{}` completes by itself; `maint done` is only for action `external`",
            spec.action
        ));
    }
    if let Some(command) = &spec.action_done {
        let how = if command.failed { " as failed" } else { "" };
        // An error may have several lines, so the author must not start one.
        let why = Line::from(command.author().to_string())
            + format!(" already reported the action at {}{how}; it can be reported only once", command.at);
        return Err(why.as_str().to_owned());
    }
    match phase {
        Phase::Returning => Ok("accepted; the node will be verified once it is back"),
        Phase::Held => Ok("accepted; the node will be verified if it is back"),
        Phase::Pending | Phase::Cordoning | Phase::Draining | Phase::Acting => Err(format!(
            "the run is {phase}: the action has not been granted yet, so the node must not be touched. If it was, run \
             {} and check the node",
            code!("maint cancel {}", maintenance.name())
        )),
        Phase::BackingOut => Err("the run is rolling back: the action is no longer granted".to_owned()),
        Phase::Verifying | Phase::Uncordoning | Phase::Settling => {
            Err(format!("the run is {phase}: the node is already back"))
        }
        Phase::Succeeded | Phase::Failed | Phase::Cancelled => Err(format!("the run has finished: {phase}")),
    }
}

fn is_held_by_hook(maintenance: &Maintenance) -> bool {
    maintenance.status.as_ref().is_some_and(|status| status.held_from.is_some())
}

/// Describes the effect of `resume`, or why it is rejected.
fn resume_effect(maintenance: &Maintenance, accept: bool) -> Result<&'static str, String> {
    let did_not_reboot = maintenance.status.as_ref().is_some_and(|status| status.outcome == Outcome::NodeDidNotReboot);
    match maintenance.phase() {
        Phase::Held if is_held_by_hook(maintenance) && accept => {
            Ok("accepted; the run continues without the failed post-hook, and this is recorded")
        }
        Phase::Held if is_held_by_hook(maintenance) => Ok("accepted; the failed post-hook runs again"),
        Phase::Held if accept => Ok("accepted; the run continues as if verification had passed, and this is recorded"),
        Phase::Held if can_retry(maintenance) && stop::ending(maintenance, None).is_some() => {
            Ok("accepted; the run was stopped, so it rolls back instead of retrying, unless the node has rebooted")
        }
        Phase::Held if can_retry(maintenance) && maintenance.spec.action == Action::Kured => {
            Ok("accepted; unless the node has rebooted, kured gets another grant once its pod there has restarted")
        }
        Phase::Held if can_retry(maintenance) => {
            Ok("accepted; the action is retried when the gates pass, unless the node has rebooted")
        }
        Phase::Held if did_not_reboot => {
            Ok("accepted; maint cannot repeat an external action, so the run continues only if you reboot the node")
        }
        Phase::Held => Ok("accepted; the node is verified again, and the run continues if it passes"),
        _ if accept && maintenance.has_left_hold() => {
            Ok("accepted; the run continues as if verification had passed, and this is recorded")
        }
        phase if accept && phase.is_terminal() && !maintenance.unrecovered().is_empty() => {
            Ok("accepted; once the leader has recorded this, no node waits for the workloads of this run")
        }
        phase if accept && phase.is_terminal() && maintenance.has_unaccepted_kernel() => {
            Ok("accepted; no node waits for the kernel that this run gave cause to suspect")
        }
        phase if accept && phase.is_terminal() && maintenance.has_harmed_workloads() => {
            Ok("accepted; the workloads that this run has left failing or moved no longer need attention")
        }
        Phase::Pending
            if accept && maintenance.status.as_ref().is_some_and(|status| !status.last_daemon_pods().is_empty()) =>
        {
            Ok("accepted; the node may reboot although that can leave the DaemonSet without a working pod")
        }
        Phase::Settling if accept => {
            Err("the run is Settling: you can accept what it waits for once it is held, at its deadline".to_owned())
        }
        phase if phase.is_terminal() => Err(format!("the run has finished: {phase}")),
        phase => Err(format!("the run is {phase}: only a Held run can be resumed")),
    }
}

#[cfg(test)]
mod tests {
    use super::cancel::cancel_effect;
    use super::*;
    use maint_core::api::v1alpha1::{MaintenanceSpec, MaintenanceStatus};

    fn maintenance(phase: &str) -> Maintenance {
        let spec = MaintenanceSpec { action: "external".into(), ..MaintenanceSpec::default() };
        let mut maintenance = Maintenance::new("n", spec);
        maintenance.status = Some(MaintenanceStatus { phase: phase.into(), ..MaintenanceStatus::default() });
        maintenance
    }

    /// Asserts that the result has the expected variant and message prefix.
    #[allow(clippy::needless_pass_by_value, reason = "a table of tests reads better without references")]
    fn check(row: &str, got: Result<&'static str, String>, expected: Result<&str, &str>) {
        let fits = match (&got, expected) {
            (Ok(text), Ok(prefix)) => text.starts_with(prefix),
            (Err(text), Err(prefix)) => text.starts_with(prefix),
            _ => false,
        };
        assert!(fits, "{row}: {got:?}, expected {expected:?}");
    }

    #[test]
    fn each_command_in_each_phase() {
        // Columns: done, resume, resume --accept, cancel, cancel --accept. `o` is accepted, `x` is rejected.
        let rows = [
            ("Pending", "xxxox"),
            ("Cordoning", "xxxox"),
            ("Draining", "xxxox"),
            ("Acting", "xxxox"),
            ("Returning", "oxxoo"),
            ("Verifying", "xxxox"),
            ("Uncordoning", "xxxxx"),
            ("Settling", "xxxxx"),
            ("BackingOut", "xxxox"),
            ("Held", "oooxo"),
            ("Succeeded", "xxxxx"),
            ("Failed", "xxxxx"),
            ("Cancelled", "xxxxx"),
        ];
        assert_eq!(rows.len(), Phase::ALL.len());
        for (phase, expected) in rows {
            let maintenance = maintenance(phase);
            let results = [
                done_effect(&maintenance).is_ok(),
                resume_effect(&maintenance, false).is_ok(),
                resume_effect(&maintenance, true).is_ok(),
                cancel_effect(&maintenance, false).is_ok(),
                cancel_effect(&maintenance, true).is_ok(),
            ];
            let shown: String = results.map(|accepted| if accepted { 'o' } else { 'x' }).iter().collect();
            assert_eq!(shown, expected, "{phase}");
        }
    }

    #[test]
    fn a_run_that_has_left_a_hold_can_still_be_accepted() {
        for phase in ["Verifying", "Uncordoning", "Settling"] {
            let mut run = maintenance(phase);
            run.status.as_mut().expect("a status").held_at = Some("2026-11-30T01:00:00Z".into());
            assert!(resume_effect(&run, true).is_ok() && cancel_effect(&run, true).is_ok(), "{phase}");
            assert!(resume_effect(&run, false).is_err(), "{phase}");
        }
    }

    #[test]
    fn messages_explain_the_result() {
        let mut pod = maintenance("Returning");
        pod.spec.action = "pod".into();
        let mut reported = maintenance("Returning");
        reported.spec.action_done = Some(OperatorCommand {
            by: "ben".into(),
            at: "2026-11-30T01:00:00Z".into(),
            failed: true,
            ..OperatorCommand::default()
        });
        check("action pod", done_effect(&pod), Err("action `pod` completes by itself"));
        check(
            "already reported",
            done_effect(&reported),
            Err("ben (self-reported name) already reported the action at 2026-11-30T01:00:00Z as failed"),
        );
        check(
            "too early",
            done_effect(&maintenance("Draining")),
            Err("the run is Draining: the action has not been granted yet"),
        );
        check(
            "held, without --accept",
            cancel_effect(&maintenance("Held"), false),
            Err("the run is Held: cancelling leaves the node uncordoned"),
        );
        check(
            "committed",
            cancel_effect(&maintenance("Returning"), false),
            Ok("the run is NOT cancelled: it is already committed and continues"),
        );
        check("before commit", cancel_effect(&maintenance("Acting"), false), Ok("the run rolls back"));
        check("not held", resume_effect(&maintenance("Draining"), false), Err("the run is Draining: only a Held run"));
    }
}
