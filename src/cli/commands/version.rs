//! `maint version`: prints the version of this binary. Needs no cluster.

use serde_json::json;

use crate::cli::{Common, Exit};

/// Runs the subcommand.
pub fn run(common: &Common) -> anyhow::Result<Exit> {
    let version = env!("CARGO_PKG_VERSION");
    common.print_result(format!("maint {version}"), "Version", json!({"version": version}))?;
    Ok(Exit::Success)
}
