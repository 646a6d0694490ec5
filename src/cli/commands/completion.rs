//! `maint completion`: prints a shell's completion script.

use clap::{Args, CommandFactory as _};
use clap_complete::Shell;

use crate::cli::{Cli, Exit, terminal};

/// Arguments of `completion`.
#[derive(Debug, Args)]
pub struct Completion {
    /// Shell to print the script for
    #[arg(ignore_case = true)]
    shell: Shell,
}

impl Completion {
    /// Runs the subcommand.
    pub fn run(&self) -> anyhow::Result<Exit> {
        let mut script = Vec::new();
        clap_complete::generate(self.shell, &mut Cli::command(), "maint", &mut script);
        terminal::document(&String::from_utf8(script)?)?;
        Ok(Exit::Success)
    }
}
