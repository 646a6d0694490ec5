//! `maint reboot NODE`: requests a reboot and watches it until the node is verified. The leader does the work.

mod batch;
mod roll;
mod target;
mod tonight;

use clap::{ArgGroup, Args};
use maint_core::api::v1alpha1::MaintenanceSpec;
use maint_core::api::{Action, action_of_scope};
use maint_core::command;
use maint_core::config::{PodSelection, Scope, Settings};

use crate::cli::action::choose_action;
use crate::cli::cluster::Session;
use crate::cli::follow::{Watcher, conclude};
use crate::cli::interrupt::Interrupts;
use crate::cli::output::RunDocument;
use crate::cli::request::{RequestArgs, create, load_target, open_and_validate};
use crate::cli::{Common, Exit, Failure, terminal};

pub use target::select_nodes;

/// Shown below `maint reboot --help`.
const HELP: &str = "\
Several nodes go in a safe order: workers, then control-plane nodes, then the node of maint's leader. An agent is last if
its request label names a newer k3s than the servers run. The requests are stored in the cluster, and continue if the
terminal closes. `maint cancel NODE` leaves a node out. A run that fails, is held or is replaced ends the rest. Ctrl-C
cancels the requests that have not started; SIGTERM only stops watching.";

/// Arguments of `reboot`.
#[derive(Debug, Args)]
#[command(after_help = HELP, group(ArgGroup::new("targets").required(true).args(["nodes", "selector", "all"])))]
pub struct Reboot {
    /// Names of the nodes
    #[arg(value_name = "NODE")]
    nodes: Vec<String>,
    /// Reboot the nodes with these labels, such as role=db,zone!=a
    #[arg(short = 'l', long, value_name = "SELECTOR")]
    selector: Option<PodSelection>,
    /// Reboot every node
    #[arg(long)]
    all: bool,
    /// Queue an unattended request for the next window and return
    #[arg(long, conflicts_with_all = ["wait", "overrides"])]
    tonight: bool,
    #[command(flatten)]
    request: RequestArgs,
    /// How to reboot the node: kured, pod, or external (reboot it yourself) [default: the
    /// first of kured and pod that can succeed, or pod if kured's drain would harm an application]
    #[arg(long, value_name = "NAME")]
    action: Option<Action>,
    /// Kind of maintenance; must be a scope that reboots
    #[arg(long, value_name = "NAME", default_value = Scope::DEFAULT)]
    scope: String,
    /// Print the names of the runs and exit without watching them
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
        Box::pin(self.run_in(&session, common, spec, &scope, Interrupts::listen)).await
    }

    /// Builds the spec and resolves its scope. The action stays empty without `--action`.
    pub fn build_spec(&self, settings: &Settings) -> Result<(MaintenanceSpec, Scope), Failure> {
        let scope = self.scope(settings)?;
        if self.selector.as_ref().is_some_and(PodSelection::is_empty) {
            return Err(Failure::usage("--selector is empty; use --all to reboot every node"));
        }
        if self.tonight && self.action == Some(Action::External) {
            return Err(Failure::usage("--tonight needs action kured or pod, because the run is unattended"));
        }
        let node = self.only_node().unwrap_or_default();
        Ok((self.request.build_spec(node, settings, &scope, self.action_for(&scope), false)?, scope))
    }

    /// The node, if exactly one is named.
    fn only_node(&self) -> Option<&str> {
        if let [node] = self.nodes.as_slice() { Some(node) } else { None }
    }

    /// The action that the user has named, or else the only one that suits the scope. No user acts in a window.
    fn action_for(&self, scope: &Scope) -> Option<Action> {
        if self.tonight { self.action } else { self.action.or(action_of_scope(&scope.name)) }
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
        if action_of_scope(&scope.name).is_some_and(|action| self.action_for(scope) != Some(action)) {
            terminal::stderr([
                "warning: maint switches nothing off: this run reboots the node with the configured command, and then \
                 uncordons it",
                "  hint: to switch the node off yourself, pass --action external, without --tonight",
            ])?;
        }
        if self.tonight || self.only_node().is_none() {
            return Box::pin(batch::run(self, session, common, &spec, scope, interrupts)).await;
        }
        let (node, pending) = load_target(session, &spec.node_name).await?;
        let action = Box::pin(choose_action(session, None, scope, self.action_for(scope), &node, &pending)).await?;
        spec.action = action.action.map_or_default(Into::into);
        if let Some(exit) =
            Box::pin(self.request.confirm_request(session, common, (&mut spec, !self.detach), scope, action, &pending))
                .await?
        {
            return Ok(exit);
        }
        // Install the handlers only now, so that Ctrl-C at the prompt exits.
        let interrupts = interrupts()?;
        let maintenance = create(session, &spec, &node, &pending).await?;
        let name = maintenance.name().to_owned();
        if self.detach {
            common.print(&RunDocument::new(&maintenance, session.now()), |_, _| name.as_str().into())?;
            terminal::stderr([
                "requested; it starts once its gates pass".to_owned(),
                format!("  see: {}", command!("maint show {name}")),
                format!("  cancel: {}", command!("maint cancel {name}")),
            ])?;
            return Ok(Exit::Success);
        }
        terminal::stderr(format!(
            "requested {name} with action {} in {}; watching until it ends (Ctrl-C only stops watching)",
            spec.action,
            session.source()
        ))?;
        let ended = Watcher::for_new(session, &maintenance, interrupts).watch(None).await?;
        conclude(session, common, &name, &spec.author(), ended).await
    }

    /// Resolves the scope and checks that it reboots.
    fn scope(&self, settings: &Settings) -> Result<Scope, Failure> {
        let scope = Scope::find(settings, &self.scope).map_err(|unknown| Failure::usage(unknown.to_string()))?;
        if scope.reboots {
            return Ok(scope);
        }
        let name = &scope.name;
        Err(Failure::usage(format!(
            "scope `{name}` does not reboot\n  hint: {}",
            command!("maint run NODE --scope {name} -- COMMAND")
        )))
    }
}
