//! `maint show NAME`: prints the details and timeline of a run.

use clap::Args;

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
        let maintenance = session.maintenance(&self.name).await?;
        let now = session.now();
        common.print(&RunDocument::new(&maintenance, now), |_, style| details(&maintenance, style, now))?;
        Ok(Exit::Success)
    }
}
