//! `maint version`: prints the version of this binary. Needs no cluster.

use maint_core::api::names;
use serde_json::json;

use crate::cli::{Common, Exit, Output, terminal};

/// Runs the subcommand.
pub fn run(common: &Common) -> anyhow::Result<Exit> {
    let version = env!("CARGO_PKG_VERSION");
    match common.output {
        Output::Text => terminal::stdout(&format!("maint {version}\n"))?,
        Output::Json => {
            terminal::json(&json!({"apiVersion": names::OUTPUT_API_VERSION, "kind": "Version", "version": version}))?;
        }
    }
    Ok(Exit::Success)
}
