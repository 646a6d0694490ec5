//! `maint history`: lists recent runs, newest first.

use clap::Args;

use crate::cli::cluster::{Newest, Session, warn_skipped};
use crate::cli::{Common, Exit, output};

/// Arguments of `history`.
#[derive(Debug, Args)]
pub struct History {
    /// Show only the runs of this node, which may have been deleted
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// The same as --node
    #[arg(value_name = "NODE", conflicts_with = "node")]
    name: Option<String>,
    /// Maximum number of runs to show
    #[arg(long, value_name = "COUNT", default_value_t = 20)]
    limit: usize,
}

impl History {
    /// Runs the subcommand. Exits with 4 if a malformed Maintenance was skipped.
    /// Fails if the Maintenances cannot be read.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let session = Session::open(common).await?;
        let node = self.node.as_deref().or(self.name.as_deref());
        let Newest { runs, left_out, malformed } = session.newest(node, self.limit).await?;
        let history = output::History { left_out, ..output::History::new(&runs, node, self.limit, session.now()) };
        common.print(&history, |history, _| output::history(history))?;
        warn_skipped(&malformed)?;
        Ok(if malformed.is_empty() { Exit::Success } else { Exit::Unknown })
    }
}
