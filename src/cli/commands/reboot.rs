//! `maint reboot NODE`: requests a reboot and watches it until the node is verified. The leader does the work.

use clap::Args;
use maint_core::api::Action;
use maint_core::api::record::MaintenanceSpec;
use maint_core::config::{Scope, Settings};

use crate::cli::action::choose_action;
use crate::cli::cluster::{Session, name_of};
use crate::cli::follow::{Watcher, conclude};
use crate::cli::interrupt::Interrupts;
use crate::cli::output::RunDocument;
use crate::cli::request::{RequestArgs, open_and_validate};
use crate::cli::{Common, Exit, Failure, Output, terminal};

/// Arguments of `reboot`.
#[derive(Debug, Args)]
pub struct Reboot {
    #[command(flatten)]
    ask: RequestArgs,
    /// How to reboot the node: kured, pod, or external (reboot it yourself, then run `maint done`) [default: the
    /// first of kured and pod that can succeed]
    #[arg(long, value_name = "NAME")]
    action: Option<Action>,
    /// Kind of maintenance; must be a scope that reboots
    #[arg(long, value_name = "NAME", default_value = Scope::DEFAULT)]
    scope: String,
    /// Print the name of the run and exit without watching it
    #[arg(long)]
    detach: bool,
}

impl Reboot {
    /// Runs the subcommand.
    ///
    /// # Errors
    /// See [`RequestArgs`].
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let (session, (spec, scope)) = open_and_validate(common, |settings| self.build_spec(settings)).await?;
        self.run_in(&session, common, spec, &scope, Interrupts::listen).await
    }

    /// Builds the spec and resolves its scope. The action stays empty without `--action`.
    pub fn build_spec(&self, settings: &Settings) -> Result<(MaintenanceSpec, Scope), Failure> {
        let scope = self.scope(settings)?;
        Ok((self.ask.build_spec(settings, &scope, self.action, false)?, scope))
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
        let (node, pending) = self.ask.load_target(session).await?;
        let action = Box::pin(choose_action(session, self.action, &node, &pending)).await?;
        spec.action = action.action.map(Into::into).unwrap_or_default();
        if let Some(exit) =
            Box::pin(self.ask.confirm_request(session, common, (&spec, scope, action), &pending)).await?
        {
            return Ok(exit);
        }
        // Install the handlers only now, so that Ctrl-C at the prompt exits.
        let interrupts = interrupts()?;
        let by = spec.requested_by.clone();
        let record = self.ask.create(session, &spec, &node, &pending).await?;
        let name = name_of(&record);
        if self.detach {
            match common.output {
                Output::Text => terminal::stdout(&format!("{name}\n"))?,
                Output::Json => terminal::json(&RunDocument::new(&record, session.now()))?,
            }
            terminal::stderr(&format!(
                "requested; it starts once its gates pass\n  see: maint show {name}\n  cancel: maint cancel {name}\n"
            ))?;
            return Ok(Exit::Success);
        }
        terminal::stderr(&format!(
            "requested {name} with action {} in {}; watching until it ends (Ctrl-C only stops watching)\n",
            spec.action,
            session.source()
        ))?;
        let ended = Watcher::for_new(session, &record, interrupts).watch(None).await?;
        conclude(session, common, &name, &by, ended).await
    }

    /// Resolves the scope and checks that it reboots.
    fn scope(&self, settings: &Settings) -> Result<Scope, Failure> {
        let scope = Scope::find(settings, &self.scope).map_err(|unknown| Failure::usage(unknown.to_string()))?;
        if scope.reboots {
            return Ok(scope);
        }
        let name = &scope.name;
        Err(Failure::usage(format!("scope `{name}` does not reboot\n  hint: maint run NODE --scope {name} -- COMMAND")))
    }
}
