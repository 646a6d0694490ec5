//! `maint shutdown` and `maint start`: stop all applications before a power-off, and let them start.

use std::io::IsTerminal as _;
use std::time::Duration;

use clap::Args;
use maint_core::jiff::SignedDuration;
use maint_core::shutdown::{Ending, Plan, Procedure, SOURCES};
use maint_core::text::{duration, list};
use maint_core::{code, command};
use maint_engine::request::Outcome;
use maint_engine::runtime::Clock;
use serde_json::json;

use crate::cli::author::Requester;
use crate::cli::cluster::{Permission, Session, explain};
use crate::cli::confirmation::leader;
use crate::cli::input::Input;
use crate::cli::interrupt::Interrupts;
use crate::cli::output::{self, ShutdownPlanReport};
use crate::cli::own_pod::own_pod;
use crate::cli::request::confirm;
use crate::cli::{Common, Exit, Failure, terminal, time};

/// Shown below `maint shutdown --help`.
const HELP: &str = "\
Examples:
  maint shutdown --dry-run             show what would stop, and what cannot
  maint shutdown                       show that, ask, and stop the applications
  maint shutdown --yes --deadline 3m   the same on a battery, without asking

Keeps new pods from being scheduled, and deletes the pods of applications and then of databases, also despite their
disruption budgets. It needs an administrator's rights, and switches nothing off. After the power-on, the service lets
the applications start; `maint start` does that at once.

Exits with 0 only if the nodes can be switched off in any order, with 3 if something that holds data cannot be stopped,
with 4 if something cannot be read, and with 7 at the deadline. What it has stopped stays stopped in each case.";

/// The word that confirms a shutdown.
const CONFIRMATION: &str = "shutdown";
/// The most objects that the text of a result names.
const MAX_NAMES: usize = 20;
/// How long the check of the service may take. It only chooses a sentence.
const SERVICE_TIMEOUT: Duration = Duration::from_secs(5);

/// Arguments of `shutdown`.
#[derive(Debug, Args)]
#[command(after_help = HELP, mut_arg("from", |from| from.requires("dry_run")))]
pub struct Shutdown {
    /// The longest time for the stop. Each wave gets a share, after which the next one starts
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
            let report = self.plan(common).await?;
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
            terminal::stderr(&output::shutdown_plan(
                &self.plan(common).await?,
                terminal::Style { color: false, ..common.style() },
            ))?;
            let prompt = format!("\nType \"{CONFIRMATION}\" to stop the applications of {}: ", session.cluster());
            confirm(&prompt, CONFIRMATION, "the answer does not match; nothing was changed")?;
            began = clock.instant();
        }

        let elapsed = || clock.instant().duration_since(began);
        let (shutdowns, author) = (session.shutdowns(), session.author(given).await);
        let has_service = async {
            session.leader_settings().monitor.is_enabled()
                && leader(&session).await.is_ok()
                && shutdowns.may_service_lift().await
        };
        let limit = self.deadline.unsigned_abs().saturating_sub(elapsed());
        let mut procedure = Procedure::new(author.by.clone(), own_pod(), session.now(), limit.as_secs().try_into()?);

        // A closed terminal must not end the stop.
        let mut show = |line: &str| {
            drop(terminal::stderr(&terminal::line(&format!("{} {line}", duration(elapsed().as_secs())))));
        };
        let cancel = |run: &_| session.command(&author, run);
        let stop = async {
            tokio::join!(
                shutdowns.shut_down(&mut procedure, limit, &cancel, &mut show),
                session.clock.timeout(SERVICE_TIMEOUT.min(limit), has_service)
            )
        };
        let mut interrupts = Interrupts::listen()?;
        let (outcome, has_service) = tokio::select! {
            biased;
            () = interrupts.next() => (None, false),
            (outcome, has_service) = Box::pin(stop) => (Some(outcome), has_service.unwrap_or(false)),
        };

        let is_withdrawn = matches!(outcome, Some(Outcome::Refused(_))) && shutdowns.withdraw().await;
        let (exit, result, lines) = describe(outcome.as_ref(), &procedure, has_service, is_withdrawn);
        let unfinished = if exit == Exit::Success { &[][..] } else { &procedure.unfinished };
        let fields = json!({"result": result, "safeToPowerOff": exit == Exit::Success, "seconds": elapsed().as_secs(),
            "unfinished": unfinished, "startsAutomatically": has_service, "message": lines.join("; ")});
        let text: String = lines
            .iter()
            .enumerate()
            .map(|(at, line)| terminal::line(&format!("{}{line}", if at == 0 { "" } else { "  " })))
            .collect();

        // A closed pipe would count as a success.
        let printed = common.print_result(&text, "Shutdown", fields);
        if exit == Exit::Success { printed.map(|()| exit) } else { Ok(exit) }
    }

    async fn plan(&self, common: &Common) -> anyhow::Result<ShutdownPlanReport> {
        let settings = self.input.settings(common).await?;
        let gathered = self.input.gather(common, &settings, SOURCES.into(), None).await?;
        let own_pod = own_pod().filter(|_| self.input.is_live());
        let plan = Plan::of(&gathered.facts, &settings, own_pod.as_deref());
        Ok(ShutdownPlanReport::new(&plan, &gathered.facts, &settings, gathered.origin, gathered.now))
    }
}

/// The exit code, the result for JSON and the lines of text. There is no outcome after an interruption.
fn describe(
    outcome: Option<&Outcome>,
    procedure: &Procedure,
    has_service: bool,
    is_withdrawn: bool,
) -> (Exit, &'static str, Vec<String>) {
    let start = code!("maint start");
    let not_safe = |why: &str, details: Vec<String>| {
        let next = match procedure.has_begun() {
            true => format!("run {} again, or {start} to let the applications start", code!("maint shutdown")),
            false => "this command has changed nothing".to_owned(),
        };
        [vec![format!("NOT STOPPED: {why}; a power-off now may lose data")], details, vec![next]].concat()
    };
    let unfinished = || {
        let names = (!procedure.unfinished.is_empty())
            .then(|| format!("still running or attached: {}", list(&procedure.unfinished, MAX_NAMES)));
        names.into_iter().chain([format!("last step: {}", procedure.progress)]).collect::<Vec<_>>()
    };

    match outcome {
        Some(Outcome::Ended(Ending::Stopped)) => {
            let after = match has_service {
                true => {
                    format!("after the power-on, the service lets the applications start; {start} does that at once")
                }
                false => {
                    format!("no service was found that can start the applications; after the power-on, run {start}")
                }
            };
            let stopped = "STOPPED: the nodes can be switched off in any order".to_owned();
            (
                Exit::Success,
                "stopped",
                vec![stopped, "maint switches nothing off: use your own command now".to_owned(), after],
            )
        }
        Some(Outcome::Ended(Ending::Incomplete(remaining))) => {
            let details = remaining.iter().take(MAX_NAMES).map(ToString::to_string).collect();
            (Exit::Blocked, "incomplete", not_safe("maint cannot stop everything that holds data", details))
        }
        Some(Outcome::Ended(Ending::Unknown(unread))) => {
            (Exit::Unknown, "unknown", not_safe("not everything could be read", vec![unread.to_string()]))
        }
        Some(Outcome::Ended(Ending::Lifted)) => (
            Exit::Conflict,
            "lifted",
            vec!["NOT STOPPED: the shutdown was ended meanwhile, and the applications may start".to_owned()],
        ),
        Some(Outcome::Ended(Ending::Replaced)) => (
            Exit::Conflict,
            "replaced",
            vec![format!("NOT STOPPED: another {} has taken over; wait for its result", code!("maint shutdown"))],
        ),
        Some(Outcome::TimedOut(error)) => {
            let details = unfinished().into_iter().chain(error.iter().map(|error| format!("last error: {error}")));
            (Exit::TimedOut, "timed-out", not_safe("the deadline has passed", details.collect()))
        }
        Some(Outcome::Refused(error)) => {
            let state = match is_withdrawn {
                true => "no pod was stopped".to_owned(),
                false => format!("if {} shows a shutdown, {start} ends it", code!("maint status")),
            };
            let needs =
                "it needs Kubernetes 1.30, maint's namespace, and the rights of a cluster administrator".to_owned();
            (Exit::Error, "refused", vec![format!("NOT STOPPED: {error}"), needs, state])
        }
        None => (Exit::Interrupted, "interrupted", not_safe("interrupted", unfinished())),
    }
}

/// Runs `maint start`.
/// Fails if the API server rejects a write.
pub async fn start(common: &Common) -> anyhow::Result<Exit> {
    let session = Session::open_for_writes(common).await?;
    let was_shut_down = session.shutdowns().start().await.map_err(|error| explain(error, Permission::START))?;

    let text = match was_shut_down {
        true => format!(
            "the shutdown has ended, and the applications may start\n  to wait for them: {}\n",
            command!("maint post-check")
        ),
        false => "the cluster is not shut down\n".to_owned(),
    };
    common.print_result(&text, "Start", json!({"wasShutDown": was_shut_down}))?;
    Ok(Exit::Success)
}
