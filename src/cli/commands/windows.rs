//! `maint windows`: shows whether unattended runs may start now, and when they next may.

use clap::Args;
use maint_core::jiff::Timestamp;

use crate::cli::output::{self, Clock, WindowsReport};
use crate::cli::{Common, Exit, time};

/// Arguments of `windows`.
#[derive(Debug, Args)]
pub struct Windows {
    /// Evaluate this time instead of now, such as 2026-12-05T01:00:00Z
    #[arg(long, value_name = "TIME", value_parser = time::parse_timestamp)]
    at: Option<Timestamp>,
}

impl Windows {
    /// Runs the subcommand. Exits with 0 whether or not a window is open.
    /// Fails if the configuration cannot be read.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let settings = common.installation_if_reachable().await?.settings;
        let local = Timestamp::from_second(time::machine_clock().as_second())?;
        let (now, clock) = self.at.map_or((local, Clock::Machine), |at| (at, Clock::Given));
        let report = WindowsReport::new(&settings, now, clock);
        common.print(&report, output::windows)?;
        Ok(Exit::Success)
    }
}
