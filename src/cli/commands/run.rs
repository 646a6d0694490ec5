//! `maint run NODE --scope S -- COMMAND`: has the leader cordon or drain the node, runs the command at most once, and
//! has the leader verify the node.

use std::ffi::OsString;
use std::path::Path;
use std::process::Stdio;

use clap::Args;
use maint_core::api::v1alpha1::{Maintenance, MaintenanceSpec, OperatorCommand};
use maint_core::api::{Action, Author, Time};
use maint_core::command;
use maint_core::config::{Scope, Settings};
use maint_core::scheduling::requests::ActionChoice;
use maint_engine::controller::MaintenanceStore as _;
use maint_engine::execute::WriteError;
use maint_engine::request::Field;

use crate::cli::claim::{Claim, evaluate_claim};
use crate::cli::cluster::Session;
use crate::cli::follow::{PollResult, WatchEnd, Watcher, conclude};
use crate::cli::interrupt::Interrupts;
use crate::cli::request::{RequestArgs, create, load_target, open_and_validate};
use crate::cli::{Common, Exit, Failure, Output, terminal};

/// Arguments of `run`.
#[derive(Debug, Args)]
pub struct Run {
    /// Name of the node
    node: String,
    #[command(flatten)]
    request: RequestArgs,
    /// Kind of maintenance: service-restart, reboot, power-off, or a configured scope
    #[arg(long, value_name = "NAME")]
    scope: String,
    /// Command to run locally once the node is cordoned or drained; for manual work, use `maint reboot --action
    /// external` and `maint done`
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

/// The result of trying to claim the action.
enum ClaimOutcome {
    /// This process may run the command, once.
    Owned,
    /// The command must not run. Without `exit`, the result of the run sets the exit code.
    Never { why: String, exit: Option<Exit> },
    /// Watching ended before the claim.
    Ended(WatchEnd),
}

impl Run {
    /// Runs the subcommand.
    ///
    /// # Errors
    /// See [`RequestArgs`]. Also fails if the command is not found locally.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let (session, (spec, scope)) = open_and_validate(common, |settings| self.build_spec(settings)).await?;
        Box::pin(self.run_in(&session, common, spec, &scope, Interrupts::listen)).await
    }

    /// Builds the spec and resolves its scope.
    pub fn build_spec(&self, settings: &Settings) -> Result<(MaintenanceSpec, Scope), Failure> {
        let scope = Scope::find(settings, &self.scope).map_err(|unknown| Failure::usage(unknown.to_string()))?;
        let spec = self.request.build_spec(&self.node, settings, &scope, Some(Action::External), true)?;
        self.find_command()?;
        Ok((spec, scope))
    }

    /// Runs the subcommand in an existing session.
    pub async fn run_in(
        &self,
        session: &Session,
        common: &Common,
        mut spec: MaintenanceSpec,
        scope: &Scope,
        interrupts: impl FnOnce() -> std::io::Result<Interrupts>,
    ) -> anyhow::Result<Exit> {
        self.request.require_support(session).await?;
        self.request.set_author(session, &mut spec).await?;
        let (node, pending) = load_target(session, &self.node).await?;
        let action =
            ActionChoice { action: Some(Action::External), reason: "your command runs on this machine".into() };
        if let Some(exit) =
            Box::pin(self.request.confirm_request(session, common, (&mut spec, true), scope, action, &pending)).await?
        {
            return Ok(exit);
        }
        // Install the handlers only now, so that Ctrl-C at the prompt exits.
        let interrupts = interrupts()?;
        // A unique name, so that two processes of the same user cannot confuse their claims.
        let by = spec.author().for_process(&session.rng.suffix(8));
        let maintenance = create(session, &spec, &node, &pending).await?;
        let name = maintenance.name().to_owned();
        terminal::stderr(format!("requested {name}; the command runs once the node is cordoned or drained"))?;
        let mut watcher = Watcher::for_new(session, &maintenance, interrupts);
        let done = match claim(&mut watcher, &name, &by).await? {
            ClaimOutcome::Owned => self.execute(&mut watcher, common, &by).await?,
            ClaimOutcome::Never { why, exit } => {
                watcher.print(&format!("the command was NOT run: {why}"))?;
                if exit == Some(Exit::Error) {
                    // Otherwise the leader would keep waiting for a claim.
                    cancel_run(&mut watcher, &name, &by).await?;
                }
                if let Some(exit) = exit {
                    return Ok(exit);
                }
                let ended = watcher.watch(None).await?;
                // The command did not run, so this is not a success even if the run succeeded.
                return Ok(match conclude(session, common, &name, &by, ended).await? {
                    Exit::Success => Exit::NeedsAttention,
                    exit => exit,
                });
            }
            ClaimOutcome::Ended(ended) => {
                watcher.print("the command was NOT run")?;
                // No process is left to claim the action, so draining the node would be pointless.
                if matches!(ended, WatchEnd::Interrupted(_)) && cancel_run(&mut watcher, &name, &by).await? {
                    return Ok(Exit::Interrupted);
                }
                return conclude(session, common, &name, &by, ended).await;
            }
        };
        let ended = watcher.watch(Some(done)).await?;
        conclude(session, common, &name, &by, ended).await
    }

    /// Runs the command and returns its result as the `actionDone` value.
    async fn execute(
        &self,
        watcher: &mut Watcher<'_>,
        common: &Common,
        by: &Author,
    ) -> std::io::Result<OperatorCommand> {
        let line = self.command.iter().map(|part| part.to_string_lossy()).collect::<Vec<_>>().join(" ");
        watcher.print(&format!("claimed; running: {line}"))?;
        let (code, text) = match self.start(common) {
            Ok(mut child) => {
                let on_interrupt =
                    "interrupted: the command received the signal too; waiting for it to exit to record its result";
                match watcher.wait_for(child.wait(), on_interrupt).await {
                    Ok(status) => (status.code(), format!("the command finished: {status}")),
                    Err(error) => (None, format!("cannot wait for the command: {error}")),
                }
            }
            Err(error) => (None, format!("cannot start the command: {error}")),
        };
        watcher.print(&text)?;
        let at = Time::from(watcher.session.now());
        Ok(OperatorCommand {
            failed: code != Some(0),
            exit_code: code.filter(|code| *code != 0).map(i64::from),
            ..OperatorCommand::new(by, at)
        })
    }

    fn start(&self, common: &Common) -> std::io::Result<tokio::process::Child> {
        let mut parts = self.command.iter();
        let program = parts.next().ok_or(std::io::ErrorKind::InvalidInput)?;
        let mut command = tokio::process::Command::new(program);
        command.args(parts);
        if common.output == Output::Json {
            // stdout is reserved for the JSON document.
            command.stdout(Stdio::from(std::io::stderr()));
        }
        command.spawn()
    }

    /// Checks that the command exists before the node is drained for it.
    fn find_command(&self) -> Result<(), Failure> {
        let Some(program) = self.command.first() else { return Err(Failure::usage("no command")) };
        let found = if Path::new(program).components().count() > 1 {
            Path::new(program).is_file()
        } else {
            let path = std::env::var_os("PATH").unwrap_or_default();
            std::env::split_paths(&path).any(|folder| folder.join(program).is_file())
        };
        if found {
            return Ok(());
        }
        Err(Failure::usage(format!("command `{}` not found on this machine", program.to_string_lossy())))
    }
}

/// Waits for the grant, then claims the action by compare-and-swap.
async fn claim(watcher: &mut Watcher<'_>, name: &str, by: &Author) -> std::io::Result<ClaimOutcome> {
    // The node is idle from the grant until the claim, so a change ends the wait for the next poll.
    let mut changes = watcher.session.changes_of(name);
    loop {
        match watcher.poll().await? {
            PollResult::Deleted => return Ok(ClaimOutcome::Ended(WatchEnd::Deleted)),
            PollResult::Failed => {}
            PollResult::Maintenance(maintenance) => {
                if watcher.leader_is_missing(&maintenance) {
                    return Ok(ClaimOutcome::Ended(WatchEnd::NoLeader));
                }
                if let Some(claimed) = try_claim(watcher, &maintenance, name, by).await? {
                    return Ok(claimed);
                }
            }
        }
        let continues = tokio::select! {
            biased;
            continues = watcher.tick() => continues,
            () = changes.changed() => true,
        };
        if !continues {
            return Ok(ClaimOutcome::Ended(watcher.interrupted()));
        }
    }
}

/// Tries to claim the action once. `None` means to try again at the next poll.
async fn try_claim(
    watcher: &mut Watcher<'_>,
    maintenance: &Maintenance,
    name: &str,
    by: &Author,
) -> std::io::Result<Option<ClaimOutcome>> {
    let session = watcher.session;
    let boot_id = if evaluate_claim(maintenance, &by.by, None, session.clock.now()) == Claim::NeedsBootId {
        // Read the node after the Maintenance, so that the compare-and-swap below covers both.
        match session.node(&maintenance.spec.node_name).await {
            Ok(node) => Some(node.boot_id),
            Err(error) => {
                watcher.print(&format!("cannot read the node, so the command is delayed: {error}"))?;
                return Ok(None);
            }
        }
    } else {
        None
    };
    match evaluate_claim(maintenance, &by.by, boot_id.as_deref(), session.clock.now()) {
        Claim::Wait | Claim::NeedsBootId => Ok(None),
        Claim::Owned => Ok(Some(ClaimOutcome::Owned)),
        Claim::Never { why, taken } => Ok(Some(ClaimOutcome::Never { why, exit: taken.then_some(Exit::Conflict) })),
        Claim::Now => {
            let command = session.command(by, maintenance);
            let version = maintenance.metadata.resource_version.as_deref();
            match session.requests.send_command(name, Field::Claimed, &command, version).await {
                Ok(()) => Ok(Some(ClaimOutcome::Owned)),
                Err(WriteError::Conflict(_)) => {
                    watcher.print("the run changed before the action could be claimed; retrying")?;
                    Ok(None)
                }
                // The write may have succeeded. The next poll recognizes the claim by its unique name.
                Err(
                    WriteError::Transport(_)
                    | WriteError::TimedOut { .. }
                    | WriteError::NotRead(_)
                    | WriteError::Server(_),
                ) => Ok(None),
                Err(error) => {
                    let why = format!("cannot claim the action: {error}");
                    Ok(Some(ClaimOutcome::Never { why, exit: Some(Exit::Error) }))
                }
            }
        }
    }
}

/// Cancels a run whose action this process will not claim. Returns whether it was cancelled.
async fn cancel_run(watcher: &mut Watcher<'_>, name: &str, by: &Author) -> anyhow::Result<bool> {
    let session = watcher.session;
    let result = match session.maintenances.get(name).await {
        Ok(Some(maintenance)) => {
            session.requests.send_command(name, Field::Cancel, &session.command(by, &maintenance), None).await
        }
        Ok(None) => return Ok(false),
        Err(error) => Err(error),
    };
    match result {
        Ok(()) => {
            let text = "was cancelled because its command will not run; maint rolls back its changes";
            watcher.print(&format!("{name} {text}"))?;
            watcher.print(&format!("  see: {}", command!("maint show {name}")))?;
            Ok(true)
        }
        Err(error) => {
            watcher.print(&format!("cannot cancel {name}: {error}"))?;
            Ok(false)
        }
    }
}
