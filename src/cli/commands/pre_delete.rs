//! `maint pre-delete`: the chart's pre-delete hook. It ends all runs and removes maint's taints and pod labels, so
//! that maint can be removed.

use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use clap::Args;
use maint_core::api::names::UNINSTALL_AUTHOR;
use maint_core::api::v1alpha1::Maintenance;
use maint_core::api::{Author, Halt, SourceId};
use maint_core::code;
use maint_core::run;
use maint_core::setup::uninstall::{self, HaltChange, Progress};
use maint_engine::controller::MaintenanceStore as _;
use maint_engine::execute::WriteError;
use maint_engine::request::Field;

use crate::cli::cluster::Session;
use crate::cli::terminal::Text;
use crate::cli::{Common, Exit, Failure, terminal};

const POLL_SECONDS: u64 = 3;

/// Arguments of `pre-delete`.
#[derive(Debug, Args)]
pub struct PreDelete {
    /// How long to wait for the runs
    #[arg(long, value_name = "SECONDS")]
    timeout_seconds: u64,
}

impl PreDelete {
    /// Runs the subcommand.
    /// Fails if a run needs the user, or does not end in time.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let session = Session::open(common).await?;
        let author = session.author(Some(UNINSTALL_AUTHOR)).await;
        let (mut was_ready, mut reported) = (false, String::new());
        for _ in 0..=self.timeout_seconds / POLL_SECONDS {
            // The API may be unreachable while a node reboots.
            let progress =
                advance(&session, &author).await.unwrap_or_else(|error| Progress::Waiting(format!("{error:#}")));
            let is_ready = progress == Progress::Ready;
            match progress {
                // The second poll finds a run that the leader started just before the halt.
                Progress::Ready if was_ready => {
                    terminal::stderr("no run is in flight: maint can be removed")?;
                    return Ok(Exit::Success);
                }
                Progress::Refused(text) => return Err(Failure { exit: Exit::NeedsAttention, text }.into()),
                Progress::Waiting(why) if why != reported => {
                    terminal::stderr(Text::message("", &why))?;
                    reported = why;
                }
                Progress::Ready | Progress::Waiting(_) => {}
            }
            was_ready = is_ready;
            session.clock.sleep(Duration::from_secs(POLL_SECONDS)).await;
        }
        let text = format!("timed out: {reported}\n  hint: run {}, and uninstall again", code!("maint status"));
        Err(Failure { exit: Exit::TimedOut, text }.into())
    }
}

/// Reads the halt and the runs, and performs one step.
async fn advance(session: &Session, author: &Author) -> anyhow::Result<Progress> {
    let facts = session.facts(&[SourceId::ConfigMaps]).await;
    let halt = facts.user_halt(&session.settings, session.now()).map_err(|unknown| anyhow!("{unknown}"))?;
    let mut maintenances = Vec::new();
    let mut keep = |page: Vec<Maintenance>| maintenances.extend(page.into_iter().filter(|run| !run::is_complete(run)));
    let malformed = match session.maintenances.visit(None, &mut keep).await {
        // Without the CRD there are no runs.
        Err(WriteError::NotFound(_)) => return clean_up(session).await,
        listed => listed.context("cannot list the runs")?,
    };
    ensure!(malformed.is_empty(), "cannot read {}", malformed.join("; "));
    let step = uninstall::step(&maintenances, &halt, session.now());
    match step.halt {
        Some(HaltChange::Set(halt)) => {
            let halt = Halt { username: author.username.clone(), ..halt };
            session.requests.halt(Some(&serde_json::to_value(halt)?)).await?;
        }
        Some(HaltChange::Lift) => session.requests.halt(None).await?,
        None => {}
    }
    for maintenance in step.cancel {
        let name = maintenance.metadata.name.as_deref().unwrap_or_default();
        session.requests.send_command(name, Field::Cancel, &session.command(author, maintenance), None).await?;
        terminal::stderr(format!("cancelled run {name}"))?;
    }
    if step.progress == Progress::Ready { clean_up(session).await } else { Ok(step.progress) }
}

/// Removes the taints and restores the released pods. The next step checks the result.
async fn clean_up(session: &Session) -> anyhow::Result<Progress> {
    let facts = session.facts(&uninstall::CLEANUP_SOURCES).await;
    let (mut waiting, mut refused) = (None, None);
    for found in uninstall::cleanups(&facts) {
        let cleanup = match found {
            Ok(cleanup) => cleanup,
            Err(why) => {
                waiting = Some(why);
                continue;
            }
        };
        match session.requests.clean_up(&cleanup).await {
            Ok(()) => {
                terminal::stderr(format!("cleaned up: {cleanup}"))?;
                waiting.get_or_insert_with(|| "checking for other leftovers".to_owned());
            }
            Err(error @ (WriteError::Forbidden(_) | WriteError::Refused(_))) => {
                refused =
                    Some(format!("{cleanup}: {error}\n  hint: run {}, and uninstall again", cleanup.command().code()));
            }
            Err(error) => waiting = Some(format!("{cleanup}: {error}")),
        }
    }
    Ok(refused.map(Progress::Refused).or_else(|| waiting.map(Progress::Waiting)).unwrap_or(Progress::Ready))
}
