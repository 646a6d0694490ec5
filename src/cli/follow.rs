//! Watching a run to its end: what is told on the way, and how the watching can end.

use std::fmt::Write as _;
use std::time::Duration;

use maint_core::api::record::{Maintenance, OperatorCommand};
use maint_core::api::{Outcome, Phase};
use maint_core::jiff::Timestamp;
use maint_core::report::Follow;
use maint_engine::controller::Records as _;
use maint_engine::execute::WriteError;
use maint_engine::request::Field;
use maint_engine::runtime::Instant;

use super::cluster::{Session, is_before_commit, name_of};
use super::interrupt::Interrupts;
use super::terminal::Screen;
use super::{Common, Exit, Output, terminal};
use crate::cli::output::{RunDocument, verdict};

/// Between two looks at the record.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A leader that has not written a status by then is not there.
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);

/// How the watching of a run ended.
#[derive(Debug)]
pub enum WatchEnd {
    /// The run is over, or held.
    Finished(Box<Maintenance>),
    /// The record is gone.
    Deleted,
    /// No leader took the record or the word.
    NoLeader,
    /// Somebody pressed Ctrl-C; the record as it was last seen.
    Interrupted(Option<Box<Maintenance>>),
}

/// What one look at the record showed.
pub enum PollResult {
    /// The record.
    Record(Box<Maintenance>),
    /// It is gone.
    Deleted,
    /// It could not be read; the next look may.
    Failed,
}

/// Watches one record.
pub struct Watcher<'a> {
    pub session: &'a Session,
    name: String,
    follow: Follow,
    screen: Screen,
    interrupts: Interrupts,
    started: Instant,
    /// The state from which a person's word was to lead away; none where it is watched from its birth.
    resumed_from: Option<String>,
    last: Option<Box<Maintenance>>,
    last_error: Option<String>,
}

impl<'a> Watcher<'a> {
    /// Watches a new record.
    pub fn for_new(session: &'a Session, record: &Maintenance, interrupts: Interrupts) -> Self {
        let created = record.metadata.creation_timestamp.as_ref().map(|time| time.0);
        let follow = Follow::from_start(created.unwrap_or_else(|| session.now()));
        Self::new(session, record, follow, interrupts, None)
    }

    /// Watches a held record on from a word that was just said.
    pub fn for_resumed(session: &'a Session, record: &Maintenance, interrupts: Interrupts) -> Self {
        let follow = Follow::from_here(record, session.now());
        Self::new(session, record, follow, interrupts, Some(status_fingerprint(record)))
    }

    fn new(
        session: &'a Session,
        record: &Maintenance,
        follow: Follow,
        interrupts: Interrupts,
        resumed_from: Option<String>,
    ) -> Self {
        Self {
            session,
            name: name_of(record),
            follow,
            screen: Screen::new(),
            interrupts,
            started: session.clock.instant(),
            resumed_from,
            last: None,
            last_error: None,
        }
    }

    /// Reads the record and tells what is new.
    ///
    /// # Errors
    /// If stderr is gone.
    pub async fn poll(&mut self) -> std::io::Result<PollResult> {
        let record = match self.session.records.get(&self.name).await {
            Ok(Some(record)) => Box::new(record),
            Ok(None) => return Ok(PollResult::Deleted),
            Err(error) => {
                let text = error.to_string();
                if self.last_error.as_ref() != Some(&text) {
                    self.screen.line(&format!("the record cannot be read, and is tried again: {text}"))?;
                    self.last_error = Some(text);
                }
                return Ok(PollResult::Failed);
            }
        };
        if self.last_error.take().is_some() {
            self.screen.line("the record can be read again")?;
        }
        let now = self.session.now();
        for line in self.follow.new_lines(&record, now) {
            self.screen.line(&line)?;
        }
        self.screen.live(&self.follow.live(&record, now))?;
        self.last = Some(record.clone());
        Ok(PollResult::Record(record))
    }

    /// Waits for the next look; false if somebody interrupted.
    pub async fn tick(&mut self) -> bool {
        tokio::select! {
            biased;
            () = self.interrupts.next() => false,
            () = self.session.clock.sleep(POLL_INTERVAL) => true,
        }
    }

    /// Waits for something else than the record, such as a command; interrupts are told and change nothing.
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

    /// Tells a line.
    ///
    /// # Errors
    /// If stderr is gone.
    pub fn print(&mut self, line: &str) -> std::io::Result<()> {
        self.screen.line(line)
    }

    /// The record as last seen.
    pub fn interrupted(&mut self) -> WatchEnd {
        WatchEnd::Interrupted(self.last.take())
    }

    /// Whether the leader has had its time and did nothing.
    pub fn leader_is_missing(&self, record: &Maintenance) -> bool {
        let waited = self.session.clock.instant().duration_since(self.started);
        waited >= LEADER_TIMEOUT && self.is_untouched(record)
    }

    fn is_untouched(&self, record: &Maintenance) -> bool {
        match &self.resumed_from {
            None => record.status.is_none(),
            Some(before) => status_fingerprint(record) == *before,
        }
    }

    /// Watches to the end. `done` is said in the record as soon as the API takes it.
    ///
    /// # Errors
    /// If stderr is gone.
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
                PollResult::Record(record) => {
                    let phase = record.phase();
                    let newly_held =
                        phase == Phase::Held && !(self.resumed_from.is_some() && self.is_untouched(&record));
                    if phase.is_terminal() || newly_held {
                        return self.end(WatchEnd::Finished(record));
                    }
                    if self.leader_is_missing(&record) {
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

    /// Says that the external action is over; whether there is nothing more to say.
    async fn report_done(&mut self, command: &OperatorCommand) -> std::io::Result<bool> {
        match self.session.requests.send_command(&self.name, Field::ActionDone, command, None).await {
            Ok(()) => Ok(true),
            // The API server may be just what reboots: it is said again until it is heard.
            Err(
                WriteError::Transport(_)
                | WriteError::TimedOut { .. }
                | WriteError::NotRead(_)
                | WriteError::Server(_)
                | WriteError::Refused(_),
            ) => Ok(false),
            Err(error) => {
                let name = self.name.clone();
                self.screen
                    .line(&format!("could not say that the command is over: {error}; say it: maint done {name}"))?;
                Ok(true)
            }
        }
    }
}

/// What changes when a leader moves a record.
fn status_fingerprint(record: &Maintenance) -> String {
    let Some(status) = &record.status else { return String::new() };
    let last = status.timeline.last().map(|entry| format!("{} {}", entry.at, entry.message)).unwrap_or_default();
    format!("{} {:?} {last}", status.phase, status.step_started_at)
}

/// Tells how it ended, cancels what no leader took, and gives the exit code.
///
/// # Errors
/// If stdout or stderr is gone.
pub async fn conclude(
    session: &Session,
    common: &Common,
    name: &str,
    by: &str,
    ended: WatchEnd,
) -> anyhow::Result<Exit> {
    match ended {
        WatchEnd::Finished(record) => print_result(session, common, &record),
        WatchEnd::Deleted => {
            terminal::stderr(&format!("the record {name} is gone: somebody deleted it\n  what helps: maint status\n"))?;
            Ok(Exit::NeedsAttention)
        }
        WatchEnd::NoLeader => {
            let text = give_up(session, name, by).await;
            terminal::stderr(&text)?;
            Ok(Exit::TimedOut)
        }
        WatchEnd::Interrupted(record) => {
            terminal::stderr(&interrupted(name, record.as_deref()))?;
            Ok(Exit::Interrupted)
        }
    }
}

/// Prints a record's end.
fn print_result(session: &Session, common: &Common, record: &Maintenance) -> anyhow::Result<Exit> {
    let now: Timestamp = session.now();
    match common.output {
        Output::Text => terminal::stdout(&format!("{}\n", verdict(record, common.style(), now)))?,
        Output::Json => terminal::json(&RunDocument::new(record, now))?,
    }
    let name = name_of(record);
    match record.phase() {
        Phase::Succeeded => return Ok(Exit::Success),
        Phase::Held => terminal::stderr(&held_hints(record, &name))?,
        _ => terminal::stderr(&format!("the whole story: maint show {name}\n"))?,
    }
    Ok(Exit::NeedsAttention)
}

fn held_hints(record: &Maintenance, name: &str) -> String {
    let on_hold = record.status.as_ref().is_some_and(|status| status.outcome == Outcome::NodeOnHold.as_str());
    if on_hold {
        return format!("look: maint show {name}; go on: maint release {}\n", record.spec.node_name);
    }
    let resume = if maint_core::plan::can_retry(record) { "retry the action" } else { "go on" };
    format!(
        "look: maint show {name}; {resume}: maint resume {name}; uncordon it unproven and end it: maint cancel {name} --accept\n"
    )
}

/// A record that no leader took would start whenever one comes: it is cancelled, and this is said.
async fn give_up(session: &Session, name: &str, by: &str) -> String {
    let seconds = LEADER_TIMEOUT.as_secs();
    let record = match session.records.get(name).await {
        Ok(Some(record)) => record,
        Ok(None) => return format!("no leader took {name} within {seconds} s, and it is gone\n"),
        Err(error) => {
            return format!(
                "no leader took {name} within {seconds} s, and it could not be cancelled: {error}\n  what helps: maint \
                 cancel {name}, else it starts when a leader comes\n"
            );
        }
    };
    if record.status.is_some() {
        return format!(
            "no leader heard it within {seconds} s; the word stays in {name}\n  what helps: maint status\n"
        );
    }
    match session.requests.send_command(name, Field::Cancel, &session.command(by, &record), None).await {
        Ok(()) => format!(
            "no leader took {name} within {seconds} s; it is cancelled now, so that no leader starts it later\n  what \
             helps: maint status shows who leads; is `maint serve` deployed?\n"
        ),
        Err(error) => format!(
            "no leader took {name} within {seconds} s, and it could not be cancelled: {error}\n  what helps: maint cancel \
             {name}, else it starts when a leader comes\n"
        ),
    }
}

fn interrupted(name: &str, record: Option<&Maintenance>) -> String {
    let phase = record.map_or(Phase::Pending, Maintenance::phase);
    let mut text = format!("\ninterrupted: only the watching ends, the run goes on\n  look: maint show {name}\n");
    if is_before_commit(phase) {
        let _ = writeln!(text, "  call it off: maint cancel {name}");
    } else {
        text.push_str("  it cannot be called off any more: it is committed, and is proven all the same\n");
    }
    text
}

#[cfg(test)]
mod tests {
    use maint_core::api::record::{MaintenanceSpec, MaintenanceStatus};

    use super::*;

    #[test]
    fn an_interrupt_prints_the_next_steps() {
        let rows = [
            ("Pending", "call it off: maint cancel n\n"),
            ("Draining", "call it off: maint cancel n\n"),
            ("Acting", "call it off: maint cancel n\n"),
            ("Returning", "it cannot be called off any more"),
            ("Settling", "it cannot be called off any more"),
        ];
        for (phase, expected) in rows {
            let mut record = Maintenance::new("n", MaintenanceSpec::default());
            record.status = Some(MaintenanceStatus { phase: phase.into(), ..MaintenanceStatus::default() });
            let text = interrupted("n", Some(&record));
            assert!(
                text.contains("the run goes on\n  look: maint show n\n") && text.contains(expected),
                "{phase}: {text}"
            );
        }
        assert!(interrupted("n", None).contains("maint cancel n"), "not seen yet");
    }
}
