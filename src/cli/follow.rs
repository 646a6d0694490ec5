//! Follows a run until it ends and prints its progress.

mod failed_reads;

use std::fmt::Display;
use std::time::Duration;

use maint_core::api::v1alpha1::{Maintenance, OperatorCommand};
use maint_core::api::{Author, Outcome, Phase};
use maint_core::facts::stop::{Stop, StopEffect};
use maint_core::jiff::Timestamp;
use maint_core::report::Follow;
use maint_core::run::RunInFlight;
use maint_core::{code, command};
use maint_engine::controller::MaintenanceStore as _;
use maint_engine::execute::WriteError;
use maint_engine::request::Field;
use maint_engine::runtime::Instant;

use super::cluster::Session;
use super::interrupt::Interrupts;
use super::terminal::{Screen, Text};
use super::{Common, Exit, terminal};
use crate::cli::output::{RunDocument, verdict};
use failed_reads::FailedReads;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// If no status is written within this time, maint assumes that there is no leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);

/// Why watching a run ended.
#[derive(Debug)]
pub enum WatchEnd {
    /// The run finished or is Held.
    Finished(Box<Maintenance>),
    /// The Maintenance was deleted.
    Deleted,
    /// No leader picked up the run or the command.
    NoLeader,
    /// The user pressed Ctrl-C. Holds the last known Maintenance.
    Interrupted(Option<Box<Maintenance>>),
}

/// The result of reading the Maintenance once.
pub enum PollResult {
    /// The current Maintenance.
    Maintenance(Box<Maintenance>),
    /// The Maintenance was deleted.
    Deleted,
    /// The read failed. The next poll retries it.
    Failed,
}

/// Watches one Maintenance.
pub struct Watcher<'a> {
    pub session: &'a Session,
    name: String,
    follow: Follow,
    screen: Screen,
    interrupts: Interrupts,
    started: Instant,
    /// The status fingerprint at the time of the resume command. `None` for a new Maintenance.
    resumed_from: Option<String>,
    last: Option<Box<Maintenance>>,
    failed_reads: FailedReads,
}

impl<'a> Watcher<'a> {
    /// Watches a new Maintenance.
    pub fn for_new(session: &'a Session, maintenance: &Maintenance, interrupts: Interrupts) -> Self {
        let created = maintenance.metadata.creation_timestamp.as_ref().map(|time| time.0);
        let follow = Follow::from_start(created.unwrap_or_else(|| session.now()));
        Self::new(session, maintenance, follow, interrupts, None)
    }

    /// Watches a Held run that was just resumed.
    pub fn for_resumed(session: &'a Session, maintenance: &Maintenance, interrupts: Interrupts) -> Self {
        let follow = Follow::from_here(maintenance, session.now());
        Self::new(session, maintenance, follow, interrupts, Some(status_fingerprint(maintenance)))
    }

    fn new(
        session: &'a Session,
        maintenance: &Maintenance,
        follow: Follow,
        interrupts: Interrupts,
        resumed_from: Option<String>,
    ) -> Self {
        Self {
            session,
            name: maintenance.name().to_owned(),
            follow: follow.with_settings(session.installation.is_configured().then_some(&session.settings.run)),
            screen: Screen::new(),
            interrupts,
            started: session.clock.instant(),
            resumed_from,
            last: None,
            failed_reads: FailedReads::default(),
        }
    }

    /// Reads the Maintenance and prints what changed.
    pub async fn poll(&mut self) -> std::io::Result<PollResult> {
        let maintenance = match self.session.maintenances.get(&self.name).await {
            Ok(Some(maintenance)) => Box::new(maintenance),
            Ok(None) => return Ok(PollResult::Deleted),
            Err(error) => {
                let run = self.last.as_deref().and_then(RunInFlight::from_run);
                if let Some(line) = self.failed_reads.on_error(&error, run.as_ref(), self.session.now()) {
                    self.screen.line(&line)?;
                }
                return Ok(PollResult::Failed);
            }
        };
        if let Some(line) = self.failed_reads.on_success() {
            self.screen.line(line)?;
        }
        let now = self.session.now();
        for line in self.follow.new_lines(&maintenance, now) {
            self.screen.line(&line)?;
        }
        self.screen.live(&self.follow.live(&maintenance, now))?;
        self.last = Some(maintenance.clone());
        Ok(PollResult::Maintenance(maintenance))
    }

    /// Waits for the next poll. Returns false if interrupted.
    pub async fn tick(&mut self) -> bool {
        tokio::select! {
            biased;
            () = self.interrupts.next() => false,
            () = self.session.clock.sleep(POLL_INTERVAL) => true,
        }
    }

    /// Awaits a future, such as a child process. An interrupt only prints `on_interrupt`.
    pub async fn wait_for<T>(&mut self, future: impl Future<Output = T>, on_interrupt: &str) -> T {
        let mut future = std::pin::pin!(future);
        loop {
            tokio::select! {
                biased;
                done = &mut future => return done,
                () = self.interrupts.next() => {
                    let _ = self.screen.line(on_interrupt);
                }
            }
        }
    }

    /// Ends the watch and returns the interrupts, for the next one.
    pub fn into_interrupts(self) -> Interrupts {
        self.interrupts
    }

    /// Prints a line to stderr.
    pub fn print(&mut self, line: &str) -> std::io::Result<()> {
        self.screen.line(line)
    }

    /// Ends the watch as interrupted, with the last known Maintenance.
    pub fn interrupted(&mut self) -> WatchEnd {
        WatchEnd::Interrupted(self.last.take())
    }

    /// Whether the leader timeout passed without a status change.
    pub fn leader_is_missing(&self, maintenance: &Maintenance) -> bool {
        let waited = self.session.clock.instant().duration_since(self.started);
        waited >= LEADER_TIMEOUT && self.is_untouched(maintenance)
    }

    fn is_untouched(&self, maintenance: &Maintenance) -> bool {
        match &self.resumed_from {
            None => maintenance.status.is_none(),
            Some(before) => status_fingerprint(maintenance) == *before,
        }
    }

    /// Watches until the run ends. Keeps sending `done` until the API accepts it.
    pub async fn watch(&mut self, mut done: Option<OperatorCommand>) -> std::io::Result<WatchEnd> {
        loop {
            if let Some(command) = &done
                && self.report_done(command).await?
            {
                done = None;
            }
            match self.poll().await? {
                PollResult::Deleted => return self.end(WatchEnd::Deleted),
                PollResult::Failed => {}
                PollResult::Maintenance(maintenance) => {
                    let phase = maintenance.phase();
                    // A retry stays Held while it waits for other runs.
                    let waits = maintenance.status.as_ref().is_some_and(|status| status.blocked_since.is_some());
                    let is_resuming = self.resumed_from.is_some() && (waits || self.is_untouched(&maintenance));
                    let newly_held = phase == Phase::Held && !is_resuming;
                    if phase.is_terminal() || newly_held {
                        return self.end(WatchEnd::Finished(maintenance));
                    }
                    if self.leader_is_missing(&maintenance) {
                        return self.end(WatchEnd::NoLeader);
                    }
                }
            }
            if !self.tick().await {
                let ended = self.interrupted();
                return self.end(ended);
            }
        }
    }

    fn end(&mut self, ended: WatchEnd) -> std::io::Result<WatchEnd> {
        self.screen.clear()?;
        Ok(ended)
    }

    /// Reports that the external action has finished. Returns false if the write should be retried.
    async fn report_done(&mut self, command: &OperatorCommand) -> std::io::Result<bool> {
        match self.session.requests.send_command(&self.name, Field::ActionDone, command, None).await {
            Ok(()) => Ok(true),
            // The API server may be on the rebooting node, so retry until the write succeeds.
            Err(
                WriteError::Transport(_)
                | WriteError::TimedOut { .. }
                | WriteError::NotRead(_)
                | WriteError::Server(_)
                | WriteError::Refused(_),
            ) => Ok(false),
            Err(error) => {
                let name = self.name.clone();
                self.screen.line(&format!(
                    "cannot report that the command finished: {error}; run {}",
                    code!("maint done {name}")
                ))?;
                Ok(true)
            }
        }
    }
}

/// A value that changes whenever the leader advances the run.
fn status_fingerprint(maintenance: &Maintenance) -> String {
    let Some(status) = &maintenance.status else { return String::new() };
    let last = status.timeline.last().map_or_default(|entry| format!("{} {}", entry.at, entry.message));
    format!("{} {:?} {last}", status.phase, status.step_started_at)
}

/// Prints the result and returns the exit code. Cancels a run that no leader picked up.
pub async fn conclude(
    session: &Session,
    common: &Common,
    name: &str,
    by: &Author,
    ended: WatchEnd,
) -> anyhow::Result<Exit> {
    match ended {
        WatchEnd::Finished(maintenance) => print_result(session, common, &maintenance),
        WatchEnd::Deleted => {
            terminal::stderr(with_hint(format!("the Maintenance {name} was deleted"), command!("maint status")))?;
            Ok(Exit::NeedsAttention)
        }
        WatchEnd::NoLeader => {
            let text = give_up(session, name, by).await;
            terminal::stderr(text)?;
            Ok(Exit::TimedOut)
        }
        WatchEnd::Interrupted(maintenance) => {
            terminal::stderr(interrupted(name, maintenance.as_deref()))?;
            Ok(Exit::Interrupted)
        }
    }
}

/// Prints the result of a finished or Held run.
fn print_result(session: &Session, common: &Common, maintenance: &Maintenance) -> anyhow::Result<Exit> {
    let now: Timestamp = session.now();
    common.print(&RunDocument::new(maintenance, now), |_, style| verdict(maintenance, style, now))?;
    let name = maintenance.name().to_owned();
    match maintenance.phase() {
        Phase::Succeeded => {
            let status = maintenance.status.iter();
            for regression in status.flat_map(|status| status.away_from_data().chain(status.regressions.first())) {
                terminal::stderr(regression.next_step().to_string())?;
            }
        }
        Phase::Held => terminal::stderr(held_hints(maintenance, &name))?,
        _ => terminal::stderr(format!("see: {}", command!("maint show {name}")))?,
    }
    Ok(exit_of(maintenance))
}

/// The exit code of a finished or Held run. An application that runs without its data needs the user, although its node is
/// verified.
pub fn exit_of(maintenance: &Maintenance) -> Exit {
    let is_away = maintenance.status.as_ref().is_some_and(|status| status.away_from_data().next().is_some());
    if maintenance.phase() == Phase::Succeeded && !is_away { Exit::Success } else { Exit::NeedsAttention }
}

fn held_hints(maintenance: &Maintenance, name: &str) -> String {
    let on_hold = maintenance.status.as_ref().is_some_and(|status| status.outcome == Outcome::NodeOnHold);
    if on_hold {
        return format!(
            "see: {}; continue: {}",
            command!("maint show {name}"),
            command!("maint release {}", maintenance.spec.node_name)
        );
    }
    let resume = if maint_core::run::can_retry(maintenance) { "retry the action" } else { "continue" };
    format!(
        "see: {}; {resume}: {}; end the run without verification: {}",
        command!("maint show {name}"),
        command!("maint resume {name}"),
        command!("maint cancel {name} --accept")
    )
}

/// Cancels a run that no leader picked up, so that it does not start unexpectedly later. Returns the message to print.
async fn give_up(session: &Session, name: &str, by: &Author) -> Text {
    let seconds = LEADER_TIMEOUT.as_secs();
    let not_picked_up = format!("no leader picked up {name} within {seconds}s");
    let cancelled = match session.maintenances.get(name).await {
        Ok(None) => return format!("{not_picked_up}, and it has been deleted").into(),
        Ok(Some(maintenance)) if maintenance.status.is_some() => {
            let line = format!("no leader handled the command within {seconds}s; it remains pending in {name}");
            return with_hint(line, command!("maint status"));
        }
        Ok(Some(maintenance)) => {
            session.requests.send_command(name, Field::Cancel, &session.command(by, &maintenance), None).await
        }
        Err(error) => Err(error),
    };
    match cancelled {
        Ok(()) => with_hint(
            format!("{not_picked_up}; it was cancelled so that it does not start later"),
            format!("check that `maint serve` is deployed; {} shows the leader", code!("maint status")),
        ),
        Err(error) => with_hint(
            format!("{not_picked_up}, and cancelling it failed: {error}"),
            format!("run {}, or it will start once a leader is elected", code!("maint cancel {name}")),
        ),
    }
}

fn with_hint(line: String, hint: impl Display) -> Text {
    Text::from([line, format!("  hint: {hint}")])
}

fn interrupted(name: &str, maintenance: Option<&Maintenance>) -> Text {
    let effect = maintenance.map_or(StopEffect::Ends, |run| Stop::Cancel.effect(run));
    let mut text = Text::new();
    let mut section = text.section("interrupted: stopped watching, but the run continues");
    section.line(format!("see: {}", command!("maint show {name}")));
    if matches!(effect, StopEffect::Ends | StopEffect::Unknown) {
        section.line(format!("cancel: {}", command!("maint cancel {name}")));
    } else {
        section.line("the run can no longer be cancelled: it is committed, and the node will be verified");
    }
    text
}

#[cfg(test)]
mod tests {
    use maint_core::api::v1alpha1::{MaintenanceSpec, MaintenanceStatus};
    use maint_core::text::command::plain;

    use super::*;

    #[test]
    fn an_interrupt_prints_the_next_steps() {
        let rows = [
            ("Pending", "cancel: maint cancel n\n"),
            ("Draining", "cancel: maint cancel n\n"),
            ("Acting", "cancel: maint cancel n\n"),
            ("Returning", "the run can no longer be cancelled"),
            ("Settling", "the run can no longer be cancelled"),
        ];
        for (phase, expected) in rows {
            let mut maintenance = Maintenance::new("n", MaintenanceSpec::default());
            maintenance.status = Some(MaintenanceStatus { phase: phase.into(), ..MaintenanceStatus::default() });
            let text = plain(&interrupted("n", Some(&maintenance))).into_owned();
            assert!(
                text.contains("the run continues\n  see: maint show n\n") && text.contains(expected),
                "{phase}: {text}"
            );
        }
        assert!(interrupted("n", None).contains("maint cancel n"), "not seen yet");
    }
}
