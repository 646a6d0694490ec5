//! `maint show NAME`: prints the details and timeline of a run.

use clap::Args;
use maint_core::api::Phase;
use maint_core::command;
use maint_core::text::quoted;

use crate::cli::cluster::Session;
use crate::cli::output::{RunDocument, details};
use crate::cli::{Common, Exit};

/// Arguments of `show`.
#[derive(Debug, Args)]
pub struct Show {
    /// Name of a run, or of a node for its current or latest run
    #[arg(value_name = "RUN|NODE")]
    name: String,
}

impl Show {
    /// Runs the subcommand.
    /// Fails if the Maintenance does not exist or cannot be read.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let session = Session::open(common).await?;
        let (mut maintenance, mut waiting) = (session.maintenance(&self.name).await?, None);
        // After a bad night, the node has asked again, and its owner wants to know what went wrong.
        if maintenance.name() != self.name
            && maintenance.phase() == Phase::Pending
            && let Some(failed) = session.failed_before(&maintenance).await?
        {
            waiting =
                Some(format!("A new request is waiting: {}", command!("maint show {}", quoted(maintenance.name()))));
            maintenance = failed;
        }

        let now = session.now();
        common.print(&RunDocument::new(&maintenance, now), |_, style| {
            let mut text = details(&maintenance, style, now);
            text.indent(0).lines(waiting);
            text
        })?;
        Ok(Exit::Success)
    }
}
