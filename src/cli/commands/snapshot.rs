//! `maint snapshot`: saves what the gates read, without secrets. Read-only.

use maint_core::facts::Observation;
use maint_core::snapshot::{self, Snapshot};
use maint_core::text::{count, sanitize};
use maint_engine::ports::Wanted;

use crate::cli::live::{Live, context_of};
use crate::cli::{Common, Exit, terminal};

/// Shown below `maint snapshot --help`.
pub const HELP: &str = "\
Examples:
  maint snapshot > dump.json  save the cluster
  maint check --from dump.json  check it later, on any machine

The output is one JSON List. It has the names, labels and addresses of objects, but no environment variables, \
arguments, URL credentials or unrelated ConfigMaps. Exits with 4 if a list could not be read; its gates are then \
unknown.";

/// Runs the subcommand.
/// Fails if the cluster is unreachable.
pub async fn run(common: &Common) -> anyhow::Result<Exit> {
    let settings = &common.connection().await?.installation.settings;
    let live = Live::connect(common, settings).await?;
    let facts = live.facts(&Wanted { sources: snapshot::live_sources(), target: None, all_paths: true }).await;
    let mut lists = Vec::new();
    for plan in snapshot::plan(&facts, settings) {
        lists.push(live.save(plan).await);
    }
    let snapshot = Snapshot::new(facts, &lists, settings, context_of(&live.source()), live.now());
    let items = snapshot.items(lists)?;

    terminal::document("{\"apiVersion\":\"v1\",\"kind\":\"List\",\"items\":[")?;
    for (index, item) in items.iter().enumerate() {
        terminal::document(&format!("{}\n{item}", if index == 0 { "" } else { "," }))?;
    }
    terminal::document("\n]}\n")?;

    let mut exit = Exit::Success;
    for (name, list) in &snapshot.lists {
        if let Observation::Failed { kind, detail, .. } = list {
            terminal::stderr(&format!("warning: cannot save {name} ({kind}): {}\n", sanitize(detail)))?;
            exit = Exit::Unknown;
        }
    }
    let objects = count(items.len().saturating_sub(1), "object");
    terminal::stderr(&format!("saved {objects} of {}\n", sanitize(&live.source())))?;
    if common.config.is_some() {
        terminal::stderr("note: the snapshot does not contain the file of --config; pass it with --from too\n")?;
    }
    Ok(exit)
}
