//! `maint start`: ends a shutdown.

use std::io::IsTerminal as _;

use clap::Args;
use maint_core::shutdown::{NO_LONGER_SAFE, Waiting};
use maint_core::{code, command};
use maint_engine::request::StartError;
use serde_json::json;

use super::text_of;
use crate::cli::cluster::{Permission, Session, explain};
use crate::cli::interrupt::ignore_hangup;
use crate::cli::request::confirm;
use crate::cli::terminal::Text;
use crate::cli::{Common, Exit, Failure, terminal};

/// Shown below `maint start --help`.
const HELP: &str = "\
Examples:
  maint start         return each pod to its node, and ask about those that cannot return
  maint start --yes   let those start without their data, without asking

Exits with 3 if pods still wait for their nodes. The shutdown then stays active.";

/// The word that releases the waiting pods.
const CONFIRMATION: &str = "release";

/// Arguments of `start`.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct Start {
    /// Do not ask before a pod starts without its data
    #[arg(long, short)]
    yes: bool,
}

impl Start {
    /// Runs the subcommand.
    /// Fails if the API server rejects a request.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        ignore_hangup()?;
        let session = Session::open_for_writes(common).await?;
        let mut show = |line: &str| drop(terminal::stderr(line));
        let mut releases = |waiting: &Waiting| self.releases(waiting);
        let started = session.shutdowns().start(&mut show, &mut releases).await.map_err(failure)?;

        let warnings = started.released.risks();
        let mut lines = vec!["the cluster is not shut down".to_owned()];
        if started.was_shut_down {
            lines =
                vec!["the shutdown has ended, and the applications may start".to_owned(), NO_LONGER_SAFE.to_owned()];
            lines.extend(warnings.iter().map(|warning| format!("warning: {warning}")));
            lines.push(format!("to wait for them: {}", command!("maint post-check")));
        }

        let fields = json!({"wasShutDown": started.was_shut_down, "warnings": warnings});
        common.print_result(text_of(&lines), "Start", fields)?;
        Ok(Exit::Success)
    }

    /// Names the waiting pods, and returns whether the user lets them start all the same.
    fn releases(&self, waiting: &Waiting) -> bool {
        let causes = [vec!["these pods cannot return to their nodes:".to_owned()], waiting.describe()].concat();
        let risks = [vec!["if they are released:".to_owned()], waiting.risks()].concat();
        let mut text = text_of(&causes);
        text.append(text_of(&risks));
        drop(terminal::stderr(text));

        let mut prompt = Text::from("");
        prompt.question(format!("Type \"{CONFIRMATION}\" to release them, or press Enter to let them wait:"));
        self.yes || (std::io::stdin().is_terminal() && confirm(prompt, CONFIRMATION, "").is_ok())
    }
}

fn failure(error: StartError) -> anyhow::Error {
    match error {
        StartError::Request(error) => explain(error, Permission::START),
        StartError::Forbidden(_) => {
            anyhow::anyhow!("{error}\n  help: use an administrator's kubeconfig")
        }
        StartError::Unreadable(_) => Failure { exit: Exit::Unknown, text: error.to_string() }.into(),
        StartError::Waiting(_) => {
            let text = format!(
                "{error}; {NO_LONGER_SAFE}\n  help: remove the cause and repeat this command, or release them with {}",
                code!("maint start --yes")
            );
            Failure { exit: Exit::Blocked, text }.into()
        }
        StartError::Replaced => Failure { exit: Exit::Conflict, text: error.to_string() }.into(),
    }
}
