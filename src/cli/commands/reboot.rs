//! `maint reboot NODE`: asks for a reboot and watches it to its proof. The leader does the work.

use clap::Args;
use maint_core::api::Action;
use maint_core::api::record::MaintenanceSpec;
use maint_core::config::{Scope, Settings};

use crate::cli::action::choose_action;
use crate::cli::cluster::{Session, name_of};
use crate::cli::follow::{Watcher, conclude};
use crate::cli::interrupt::Interrupts;
use crate::cli::output::RunDocument;
use crate::cli::request::RequestArgs;
use crate::cli::{Common, Exit, Failure, Output, terminal};

/// Arguments of `reboot`.
#[derive(Debug, Args)]
pub struct Reboot {
    #[command(flatten)]
    ask: RequestArgs,
    /// Who makes the node go down: kured, pod, or external (you do, and say `maint done`); else kured where it asks maint
    /// first, else pod where it is enabled
    #[arg(long, value_name = "NAME")]
    action: Option<Action>,
    /// Why: a scope that reboots
    #[arg(long, value_name = "NAME", default_value = Scope::DEFAULT)]
    scope: String,
    /// Do not watch: print the record's name and leave
    #[arg(long)]
    detach: bool,
}

impl Reboot {
    /// Runs it.
    ///
    /// # Errors
    /// See [`Ask`].
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let (spec, scope) = self.build_spec(&common.settings()?)?;
        let session = Session::open(common).await?;
        self.run_in(&session, common, spec, &scope, Interrupts::listen).await
    }

    /// What is asked for, and its scope. Who acts is left open where nobody was named.
    pub fn build_spec(&self, settings: &Settings) -> Result<(MaintenanceSpec, Scope), Failure> {
        let scope = self.scope(settings)?;
        Ok((self.ask.build_spec(settings, &scope, self.action, false)?, scope))
    }

    /// Runs it on a connected cluster.
    pub async fn run_in(
        &self,
        session: &Session,
        common: &Common,
        mut spec: MaintenanceSpec,
        scope: &Scope,
        interrupts: impl FnOnce() -> std::io::Result<Interrupts>,
    ) -> anyhow::Result<Exit> {
        let (node, pending) = self.ask.load_target(session).await?;
        let action = choose_action(session, self.action, &node, &pending).await?;
        spec.action = action.into();
        self.ask.confirm_request(&spec, scope, &pending)?;
        // Not before: at the question Ctrl-C ends everything.
        let interrupts = interrupts()?;
        let by = spec.requested_by.clone();
        let record = self.ask.create(session, &spec, &node, &pending).await?;
        let name = name_of(&record);
        if self.detach {
            match common.output {
                Output::Text => terminal::stdout(&format!("{name}\n"))?,
                Output::Json => terminal::json(&RunDocument::new(&record, session.now()))?,
            }
            terminal::stderr(&format!("asked for; look: maint show {name}; call it off: maint cancel {name}\n"))?;
            return Ok(Exit::Success);
        }
        terminal::stderr(&format!("{name} is asked for; watching it to its end (Ctrl-C ends the watching only)\n"))?;
        let ended = Watcher::for_new(session, &record, interrupts).watch(None).await?;
        conclude(session, common, &name, &by, ended).await
    }

    /// The scope, which must reboot.
    fn scope(&self, settings: &Settings) -> Result<Scope, Failure> {
        let scope = Scope::find(settings, &self.scope).map_err(|unknown| Failure::usage(unknown.to_string()))?;
        if scope.reboots {
            return Ok(scope);
        }
        let name = &scope.name;
        Err(Failure::usage(format!(
            "scope `{name}` does not reboot\n  what helps: maint run NODE --scope {name} -- COMMAND"
        )))
    }
}
