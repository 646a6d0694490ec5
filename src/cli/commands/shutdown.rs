//! `maint shutdown` and `maint start`: stop all applications before a power-off, and let them start.

mod result;
mod start;

use std::io::IsTerminal as _;
use std::time::Duration;

use clap::Args;
use maint_core::jiff::SignedDuration;
use maint_core::shutdown::{Plan, Procedure, SOURCES, WITHOUT_PARAMETER, Warning};
use maint_core::text::duration;
use maint_engine::request::{Outcome, Shown};
use maint_engine::runtime::Clock;
use serde_json::json;

use self::result::describe;
use crate::cli::author::Requester;
use crate::cli::cluster::Session;
use crate::cli::confirmation::leader;
use crate::cli::input::Input;
use crate::cli::interrupt::{Interrupts, ignore_hangup};
use crate::cli::output::{self, ShutdownPlanReport};
use crate::cli::own_pod::own_pod;
use crate::cli::request::confirm;
use crate::cli::terminal::Text;
use crate::cli::{Common, Exit, Failure, terminal, time};

pub use start::Start;

/// Shown below `maint shutdown --help`.
const HELP: &str = "\
Examples:
  maint shutdown --dry-run             show what would stop, and what cannot
  maint shutdown                       show that, ask, and stop the applications
  maint shutdown --yes --deadline 3m   the same on a battery, without asking

Keeps new pods from being scheduled, and deletes the pods of applications and then of databases, also despite their
disruption budgets. It needs an administrator's rights, and switches nothing off. After the power-on, the service starts
each pod on the node on which it ran; `maint start` does that without waiting for new boots.

Exits with 0 only if the nodes can be switched off in any order, with 3 if something that holds data cannot be stopped,
with 4 if something cannot be read, and with 7 at the deadline. What it has stopped stays stopped in each case.
It continues if its terminal closes, and `maint status` then shows whether it has finished.";

/// The word that confirms a shutdown.
const CONFIRMATION: &str = "shutdown";
/// How long the check of the service may take. It only chooses a sentence.
const SERVICE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a plan or the doctor waits for the dry runs of the replacements.
pub(super) const TRIAL_TIMEOUT: Duration = Duration::from_secs(20);

/// Arguments of `shutdown`.
#[derive(Debug, Args)]
#[command(after_help = HELP, mut_arg("from", |from| from.requires("dry_run")))]
pub struct Shutdown {
    /// The longest time for the stop. Each wave gets a share, after which the next one starts unless that endangers data
    #[arg(long, value_name = "DURATION", default_value = "15m", value_parser = time::parse_duration)]
    deadline: SignedDuration,
    /// Show the plan and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    who: Requester,
    #[command(flatten)]
    input: Input,
}

impl Shutdown {
    /// Runs the subcommand.
    /// Fails if the cluster or the dump cannot be read, or the user declines.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        if self.dry_run {
            let report = Box::pin(self.plan(common)).await?;
            common.print(&report, output::shutdown_plan)?;
            return Ok(report.verdict.into());
        }
        if !self.yes && !std::io::stdin().is_terminal() {
            return Err(Failure::usage("stdin is not a terminal; pass --yes to shut down without confirmation").into());
        }

        let (given, clock) = (self.who.name()?, Clock::real());
        let mut began = clock.instant();
        let session = Session::open_for_writes(common).await?;
        if !self.yes {
            terminal::stderr(output::shutdown_plan(
                &Box::pin(self.plan(common)).await?,
                terminal::Style { color: false, ..common.style() },
            ))?;
            let mut prompt = Text::from("");
            prompt.question(format!("Type \"{CONFIRMATION}\" to stop the applications of {}:", session.cluster()));
            confirm(prompt, CONFIRMATION, "the answer does not match; nothing was changed")?;
            began = clock.instant();
        }

        ignore_hangup()?;
        let elapsed = || clock.instant().duration_since(began);
        let (shutdowns, author) = (session.shutdowns(), session.author(given).await);
        let limit = self.deadline.unsigned_abs().saturating_sub(elapsed());
        let mut procedure = Procedure::new(author.by.clone(), own_pod(), session.now(), limit.as_secs().try_into()?);

        let mut show = |shown: Shown<'_>| drop(terminal::stderr(self.progress(shown, elapsed())));
        let cancel = |run: &_| session.command(&author, run);
        let stop = async {
            tokio::join!(shutdowns.shut_down(&mut procedure, limit, &cancel, &mut show), has_service(&session, limit))
        };
        let mut interrupts = Interrupts::listen()?;
        let (outcome, has_service) = tokio::select! {
            biased;
            () = interrupts.next() => (None, false),
            (outcome, has_service) = Box::pin(stop) => (Some(outcome), has_service),
        };

        let is_withdrawn = matches!(outcome, Some(Outcome::Refused(_))) && shutdowns.withdraw().await;
        let stored = shutdowns.store_failure(&mut procedure, outcome.as_ref()).await;
        let (exit, result, mut lines) = describe(outcome.as_ref(), &procedure, has_service, is_withdrawn);
        if procedure.lacks_parameter {
            lines.push(format!("warning: {WITHOUT_PARAMETER}"));
        }
        if let Err(error) = stored {
            lines.push(format!("the receivers may not be told of this result: {error}"));
        }

        let unfinished = if exit == Exit::Success { &[][..] } else { &procedure.unfinished };
        let fields = json!({"result": result, "safeToPowerOff": exit == Exit::Success, "seconds": elapsed().as_secs(),
            "unfinished": unfinished, "startsAutomatically": has_service,
            "warnings": procedure.warnings.as_deref().unwrap_or_default(), "message": lines.join("; ")});

        // The exit code says whether a power-off is safe, also if nobody reads the text.
        drop(common.print_result(text_of(&lines), "Shutdown", fields));
        Ok(exit)
    }

    /// The lines for an event of the shutdown.
    fn progress(&self, shown: Shown<'_>, elapsed: Duration) -> Text {
        let lines = match shown {
            Shown::Progress(line) => vec![format!("{} {line}", duration(elapsed.as_secs()))],
            Shown::FailedDeletion(error) => vec![format!("warning: failed to delete a pod: {error}")],
            Shown::Warnings(warnings) if self.yes => {
                Warning::lines(warnings).iter().map(|line| format!("warning: {line}")).collect()
            }
            // The plan has shown them.
            Shown::Warnings(_) => Vec::new(),
        };
        Text::from_iter(lines)
    }

    async fn plan(&self, common: &Common) -> anyhow::Result<ShutdownPlanReport> {
        let settings = self.input.settings(common).await?;
        let gathered = self.input.gather(common, &settings, SOURCES.into(), None).await?;
        let own_pod = if self.input.is_live() { own_pod() } else { None };
        let plan = Plan::build(&gathered.facts, &settings, own_pod.as_deref());
        let seconds = self.deadline.as_secs();
        let mut report =
            ShutdownPlanReport::new(&plan, &gathered.facts, &settings, seconds, gathered.origin, gathered.now);

        if self.input.is_live() {
            let session = Session::open(common).await?;
            report.warnings.splice(..0, session.shutdowns().refusals(&plan, TRIAL_TIMEOUT).await);
            if let Some(unknown) = &common.connection().await?.unknown_settings {
                report.add_unread(unknown.describe());
            }
        }
        Ok(report)
    }
}

/// Whether the service is known to start the applications after the power-on. The check takes at most `limit`.
async fn has_service(session: &Session, limit: Duration) -> bool {
    let check = async {
        let is_running = session.leader_settings().monitor.is_enabled() && leader(session).await.is_ok();
        is_running && session.shutdowns().may_service_start().await.unwrap_or(false)
    };
    session.clock.timeout(SERVICE_TIMEOUT.min(limit), check).await.unwrap_or(false)
}

/// The first line, with the others indented below it.
fn text_of(lines: &[String]) -> Text {
    let mut text: Text = lines.iter().take(1).collect();
    text.indent(2).lines(lines.iter().skip(1));
    text
}
