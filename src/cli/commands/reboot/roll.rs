//! A rolling reboot now: one manual run after another.
//!
//! All requests are stored at once, and the leader starts them in order.

use maint_core::api::v1alpha1::{Maintenance, MaintenanceSpec, Roll};
use maint_core::api::{Outcome, Phase, reboot_command};
use maint_core::scheduling::roll::is_left_out;
use maint_core::text::{count, quoted};
use maint_core::{code, command};

use super::target::Target;
use crate::cli::cluster::Session;
use crate::cli::commands::operator::{after_end, explain_command};
use crate::cli::confirmation::await_leader;
use crate::cli::follow::{WatchEnd, Watcher, conclude, exit_of};
use crate::cli::interrupt::Interrupts;
use crate::cli::output::{self, RebootReport, RebootResult, RebootRow};
use crate::cli::request::{create, in_progress};
use crate::cli::terminal::Line;
use crate::cli::{Common, Exit, Output, terminal};

/// The number of random characters in the ID of a roll.
const ID_LENGTH: usize = 10;

/// Reboots the nodes in order. The exit code is 0 only if each of them has rebooted, or once all are stored if it
/// `detaches`.
pub(super) async fn run(
    session: &Session,
    common: &Common,
    targets: &[Target],
    detaches: bool,
    interrupts: Interrupts,
) -> anyhow::Result<Exit> {
    let rows = targets.iter().map(|target| target.row(RebootResult::NotRequested, None, "")).collect();
    let mut progress = Progress { session, common, targets, rows, stored: Vec::new() };
    let result =
        Box::pin(progress.run(detaches, interrupts)).await.map_err(|error| match error.downcast::<std::io::Error>() {
            Ok(error) => {
                anyhow::anyhow!("stopped watching the rolling reboot: {error}\n  hint: {}", command!("maint status"))
            }
            Err(error) => error,
        });
    let rows = progress.rows;
    let left: Vec<String> =
        rows.iter().filter(|row| row.result == RebootResult::NotRequested).map(|row| quoted(&row.node)).collect();
    let printed = common.print(&RebootReport::new(rows, session.now()), output::reboot);
    if !left.is_empty()
        && let Some(first) = targets.first()
    {
        let command = reboot_command(&left.join(" "), &first.spec.scope, None);
        let hint = format!("to continue later, with your other options: {command}");
        // The result matters more than a failure to print it.
        let _ = terminal::stderr(hint);
    }
    if matches!(result, Ok(Exit::Success)) {
        printed?;
    }
    result
}

struct Progress<'a> {
    session: &'a Session,
    common: &'a Common,
    targets: &'a [Target],
    /// What is known of each target.
    rows: Vec<RebootRow>,
    /// The request of each target.
    stored: Vec<Maintenance>,
}

impl Progress<'_> {
    async fn run(&mut self, detaches: bool, mut interrupts: Interrupts) -> anyhow::Result<Exit> {
        let (session, targets) = (self.session, self.targets);
        if !self.store(&mut interrupts).await? {
            return Ok(Exit::Interrupted);
        }
        let stored = format!("stored a rolling reboot of {} in {}", count(targets.len(), "node"), session.source());
        terminal::stderr([
            format!("{stored}; it continues if this terminal closes"),
            format!("  see: {}", command!("maint status")),
            format!("  to leave nodes out: {}", command!("maint cancel NODE...")),
        ])?;
        if detaches {
            return Ok(Exit::Success);
        }
        let mut exit = Exit::Success;
        for (index, (target, maintenance)) in targets.iter().zip(self.stored.clone()).enumerate() {
            let name = maintenance.name();
            self.rows[index] = unfinished(target, name);
            terminal::stderr(format!(
                "{} of {}: requested {name} with action {} (Ctrl-C cancels the requests that have not started)",
                index + 1,
                targets.len(),
                target.spec.action
            ))?;
            let mut watcher = Watcher::for_new(session, &maintenance, interrupts);
            let ended = watcher.watch(None).await?;
            interrupts = watcher.into_interrupts();
            let continues = self.record(index, name, &ended);
            let later = self.stored.get(index + 1..).unwrap_or_default().to_vec();
            match ended {
                WatchEnd::Interrupted(_) if interrupts.was_terminated() => {}
                WatchEnd::Interrupted(_) => {
                    let rest = [vec![maintenance.clone()], later].concat();
                    self.end_from(index, rest, true).await;
                    if self.rows[index].result == RebootResult::NotRequested {
                        terminal::stderr(["", &format!("interrupted: cancelled {name} before its action")])?;
                        return Ok(Exit::Interrupted);
                    }
                }
                _ if continues => {}
                // Before the current run is cancelled for lack of a leader, which would let the next one start.
                _ => self.end_from(index + 1, later, matches!(ended, WatchEnd::NoLeader)).await,
            }
            let of_run = match (&ended, self.rows[index].result) {
                (_, RebootResult::Skipped) => Exit::Success,
                // The report is the only JSON document.
                (WatchEnd::Finished(run), _) if self.common.output == Output::Json => exit_of(run),
                _ => conclude(session, self.common, name, &target.spec.author(), ended).await?,
            };
            if !continues {
                return Ok(of_run);
            }
            if of_run != Exit::Success {
                exit = of_run;
            }
        }
        Ok(exit)
    }

    /// Creates all requests. Returns false if interrupted. The leader starts none of them unless the last one exists.
    async fn store(&mut self, interrupts: &mut Interrupts) -> anyhow::Result<bool> {
        let (session, targets) = (self.session, self.targets);
        // The prompt may have been open for long.
        let mut active = session.unfinished().await?;
        active.retain(|run| !run.phase().is_terminal());
        if let Some(running) = active.iter().find(|run| run.phase() != Phase::Pending && self.is_of_target(run)) {
            return Err(in_progress(running));
        }
        let (id, size) = (session.rng.suffix(ID_LENGTH), i64::try_from(targets.len())?);
        for (index, (position, target)) in (1..).zip(targets).enumerate() {
            if interrupts.is_pending().await {
                return Ok(false);
            }
            let spec = MaintenanceSpec {
                roll: Some(Roll { id: id.clone(), position, size }),
                boot_id: if target.node.boot_id.is_empty() { None } else { Some(target.node.boot_id.clone()) },
                ..target.spec.clone()
            };
            let pending: Vec<Maintenance> =
                active.iter().filter(|run| run.spec.node_name == spec.node_name).cloned().collect();
            "the request failed".clone_into(&mut self.rows[index].message);
            let created = match create(session, &spec, &target.node, &pending).await {
                Ok(created) => created,
                Err(error) if position == size => self.find_last(&spec).await.ok_or(error)?,
                Err(error) => return Err(error),
            };
            let why = "never starts: the roll is incomplete";
            self.rows[index] = target.row(RebootResult::NotRequested, Some(created.name()), why);
            self.stored.push(created);
        }
        for (row, stored) in self.rows.iter_mut().zip(&self.stored) {
            row.result = RebootResult::Queued;
            row.message = stored.spec.roll.as_ref().map_or_default(ToString::to_string);
        }
        Ok(true)
    }

    /// Whether a run is on one of the roll's nodes.
    fn is_of_target(&self, run: &Maintenance) -> bool {
        self.targets.iter().any(|target| target.spec.node_name == run.spec.node_name)
    }

    /// Looks for the last request after its creation has failed. Unless it is found, the fate of all is unknown: the
    /// write may still take effect, and it completes the roll.
    async fn find_last(&mut self, spec: &MaintenanceSpec) -> Option<Maintenance> {
        for row in &mut self.rows {
            row.result = RebootResult::Unfinished;
            row.message = format!(
                "starts if the last request was stored; to prevent it: {}",
                command!("maint cancel {}", row.node)
            );
        }
        self.session.unfinished().await.ok()?.into_iter().find(|run| run.spec.roll == spec.roll)
    }

    /// Records how watching a run ended. Returns whether the roll continues.
    fn record(&mut self, index: usize, name: &str, ended: &WatchEnd) -> bool {
        let (target, row) = (&self.targets[index], &mut self.rows[index]);
        match ended {
            WatchEnd::Finished(run) => {
                *row = finished(target, run);
                let has_left = run.phase() == Phase::Cancelled && is_left_out(&outcome(run).into());
                return run.phase() == Phase::Succeeded || has_left;
            }
            WatchEnd::Deleted => *row = target.row(RebootResult::Stopped, Some(name), "the Maintenance was deleted"),
            WatchEnd::NoLeader => *row = target.row(RebootResult::Stopped, Some(name), "no leader picked up the run"),
            WatchEnd::Interrupted(_) => {}
        }
        false
    }

    /// Waits for the end of the requests of the targets from `first` on. Unless this process `cancels` them, the leader
    /// ends them. The watcher may lag behind the leader, so some may have started. Those continue.
    async fn end_from(&mut self, first: usize, mut rest: Vec<Maintenance>, cancels: bool) {
        if rest.is_empty() {
            return;
        }
        let (session, targets, rows) = (self.session, &self.targets[first..], &mut self.rows[first..]);
        let mut ours = Vec::new();
        // From the last, so that none gets its turn meanwhile.
        for ((run, target), row) in rest.iter_mut().zip(targets).zip(rows.iter_mut()).rev() {
            let (command, name) = (session.command(&target.spec.author(), run), run.name().to_owned());
            let withdrawn = if cancels { session.stops().withdraw(run, &command).await } else { Ok(false) };
            *row = match withdrawn.map_err(|error| explain_command(&name, error)) {
                Ok(false) => unfinished(target, &name),
                Ok(true) => {
                    ours.push(name.clone());
                    target.row(RebootResult::NotRequested, Some(&name), "the rolling reboot has stopped")
                }
                Err(error) => {
                    let why =
                        format!("NOT cancelled, so it still starts ({error}); run {}", code!("maint cancel {name}"));
                    target.row(RebootResult::Unfinished, Some(&name), why)
                }
            };
        }
        // Without a response, they end once a leader handles them.
        let _ = await_leader(session, &mut rest, |run| run.phase() != Phase::Pending).await;
        for ((run, target), row) in rest.iter().zip(targets).zip(rows) {
            if run.phase().is_terminal() {
                let is_ours = run.phase() == Phase::Cancelled && ours.iter().any(|name| name == run.name());
                let ended = finished(target, run);
                *row = RebootRow { result: if is_ours { RebootResult::NotRequested } else { ended.result }, ..ended };
            } else if run.phase() != Phase::Pending && !ours.iter().any(|name| name == run.name()) {
                *row = unfinished(target, run.name());
            }
        }
        let facts = session.facts(after_end::SOURCES).await;
        for run in rest.iter().filter(|run| matches!(run.phase(), Phase::Pending | Phase::Cancelled)) {
            for note in after_end::notes(session, &facts, run.name(), run.spec.cancel.is_some()) {
                // The result matters more than a failure to print a note.
                let _ = terminal::stderr(Line::from("note: ") + note);
            }
        }
    }
}

/// The row of a run whose end was not observed.
fn unfinished(target: &Target, name: &str) -> RebootRow {
    target.row(RebootResult::Unfinished, Some(name), format!("see: {}", command!("maint show {name}")))
}

fn outcome(run: &Maintenance) -> &str {
    run.status.as_ref().map_or("", |status| status.outcome.as_str())
}

/// The row of a run that has finished or is held.
fn finished(target: &Target, run: &Maintenance) -> RebootRow {
    let result = match (run.phase(), outcome(run).parse()) {
        (Phase::Succeeded, _) => RebootResult::Succeeded,
        (_, Ok(Outcome::WishWithdrawn)) => RebootResult::Skipped,
        (_, Ok(Outcome::RollStopped)) => RebootResult::NotRequested,
        _ => RebootResult::Stopped,
    };
    let message = run.status.as_ref().map_or("", |status| status.message.as_str());
    let row =
        target.row(result, Some(run.name()), format!("{}: {message}", output::run_result(run.phase(), outcome(run))));
    RebootRow { cancelled: run.phase() == Phase::Cancelled && outcome(run) == Outcome::Cancelled.as_str(), ..row }
}
