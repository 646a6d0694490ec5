//! `maint version`: prints the version of this binary. Needs no cluster.

use maint_core::api::names;
use serde_json::json;

use crate::cli::{Common, Exit, Output, terminal};

/// Runs the subcommand.
pub fn run(common: &Common) -> anyhow::Result<Exit> {
    let version = env!("CARGO_PKG_VERSION");
    common.print_result(&format!("maint {version}\n"), "Version", json!({"version": version}))?;
    Ok(Exit::Success)
}
