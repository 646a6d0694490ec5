//! `maint breaker`: shows or resets the circuit breaker.

use clap::Subcommand;
use maint_core::api::{SourceId, Status, names};
use maint_core::command;
use maint_core::facts::Facts;
use maint_core::scheduling::breaker::{self, Breaker as State, Reset, Unreadable};
use maint_core::text::count;
use serde_json::json;

use crate::cli::author::Requester;
use crate::cli::cluster::{Permission, Session, explain};
use crate::cli::terminal::Text;
use crate::cli::{Common, Exit, Failure};

/// The subcommands of `breaker`.
#[derive(Debug, Subcommand)]
pub enum Breaker {
    /// Show whether the breaker is open, and the runs that it counts
    Status,
    /// Close the breaker and restart its count, so that unattended runs start again
    Reset(Requester),
}

impl Breaker {
    /// Runs the subcommand. `status` exits with 3 if the breaker is open, and with 4 if it is unreadable.
    /// Fails if the runs or the ConfigMaps cannot be read, or the API server rejects the write.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        match self {
            Self::Status => Box::pin(status(common)).await,
            Self::Reset(who) => Box::pin(reset(who.name()?, common)).await,
        }
    }
}

async fn read(session: &Session) -> Result<Facts, Failure> {
    let facts = session.facts(&[SourceId::ConfigMaps, SourceId::Maintenances]).await;
    let text = format!("cannot read the runs or maint's ConfigMaps\n  hint: {}", command!("maint status"));
    if breaker::is_known(&facts) { Ok(facts) } else { Err(Failure { exit: Exit::Unknown, text }) }
}

async fn status(common: &Common) -> anyhow::Result<Exit> {
    let session = Session::open(common).await?;
    let state = State::from_facts(&read(&session).await?, &session.settings, session.now());
    let limit = session.settings.breaker.max_failed_runs;
    let (word, status, exit) = classify(&state, limit);
    let runs = state.as_ref().map_or_default(|state| state.failed_runs.as_slice());
    let message = match &state {
        Err(error) => format!("no unattended run starts: {error}"),
        Ok(state) if state.is_open() => format!("no unattended run starts after {}", count(runs.len(), "failed run")),
        Ok(_) if limit == 0 => "`[breaker] max_failed_runs` is 0".to_owned(),
        Ok(_) => format!("{} in a row (limit {limit})", count(runs.len(), "failed run")),
    };

    let mut text = Text::from(common.style().marked(status, format!("{}: {message}", word.to_uppercase())));
    for run in runs {
        text.indent(2).line(format!("{} {run}: {}", run.at, command!("maint show {}", run.maintenance)));
    }
    if exit != Exit::Success {
        text.indent(2).line(breaker::next_step().to_string());
    }
    let opened_at = state.as_ref().ok().and_then(|state| state.opened_at);
    let fields =
        json!({"state": word, "message": message, "maxFailedRuns": limit, "failedRuns": runs, "openedAt": opened_at});
    common.print_result(text, "Breaker", fields)?;
    Ok(exit)
}

const fn classify(state: &Result<State, Unreadable>, limit: usize) -> (&'static str, Status, Exit) {
    match state {
        Err(_) => ("unreadable", Status::Unknown, Exit::Unknown),
        Ok(state) if state.is_open() => ("open", Status::Block, Exit::Blocked),
        Ok(_) if limit == 0 => ("off", Status::NotApplicable, Exit::Success),
        Ok(_) => ("closed", Status::Pass, Exit::Success),
    }
}

/// Writes the reset even if the breaker seems closed or off, because the leader's settings may differ from these.
async fn reset(given: Option<&str>, common: &Common) -> anyhow::Result<Exit> {
    let session = Session::open_for_writes(common).await?;
    let author = session.author(given).await;
    let (facts, settings, now) = (read(&session).await?, &session.settings, session.now());
    let (was, ..) = classify(&State::from_facts(&facts, settings, now), settings.breaker.max_failed_runs);
    let reset = json!(Reset::new(&facts, settings, author, now));
    let written = session.requests.set_control(names::CONTROL_BREAKER_RESET_KEY, Some(&reset)).await;
    written.map_err(|error| explain(error, Permission::HALT))?;
    let fields = json!({"was": was, "reset": reset});
    common.print_result(format!("the breaker was {was}; earlier runs no longer count"), "BreakerReset", fields)?;
    Ok(Exit::Success)
}
