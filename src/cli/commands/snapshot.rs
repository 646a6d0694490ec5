//! `maint snapshot`: saves what the gates read, without secrets. Read-only.

use maint_core::dump::snapshot::{self, Snapshot};
use maint_core::facts::{Observation, SOURCES};
use maint_core::text::count;
use maint_engine::ports::Wanted;

use crate::cli::live::{context_of, observe_when_ready};
use crate::cli::{Common, Exit, terminal};

/// Shown below `maint snapshot --help`.
pub const HELP: &str = "\
Examples:
  maint snapshot > dump.json  save the cluster
  maint check --from dump.json  check it later, on any machine

The output is one JSON List. It has the names, labels and addresses of objects, but no environment variables, \
arguments, URL credentials or unrelated ConfigMaps. Exits with 4 if a list other than metrics could not be read; \
its gates are then unknown.";

/// Runs the subcommand.
/// Fails if the cluster is unreachable.
pub async fn run(common: &Common) -> anyhow::Result<Exit> {
    let connection = common.connection().await?;
    let (settings, clock) = (&connection.installation.settings, &connection.clock);
    let observer = connection.observer(settings);
    let wanted = Wanted { sources: snapshot::live_sources(), target: None, all_paths: true };
    let facts = observe_when_ready(&observer, clock, &wanted).await;
    let mut lists = Vec::new();
    for plan in snapshot::plan(&facts, settings) {
        lists.push(Box::pin(observer.save(plan)).await);
    }
    let snapshot = Snapshot::new(facts, &lists, settings, context_of(&observer.source()), clock.now());
    let items = snapshot.items(lists)?;

    terminal::document("{\"apiVersion\":\"v1\",\"kind\":\"List\",\"items\":[")?;
    for (index, item) in items.iter().enumerate() {
        terminal::document(&format!("{}\n{item}", if index == 0 { "" } else { "," }))?;
    }
    terminal::document("\n]}\n")?;

    let mut exit = Exit::Success;
    for (name, list) in &snapshot.lists {
        if let Observation::Failed { kind, detail, .. } = list {
            terminal::stderr(format!("warning: cannot save {name} ({kind}): {detail}"))?;
            if !SOURCES.iter().any(|spec| spec.is_best_effort() && snapshot::list_name(spec) == *name) {
                exit = Exit::Unknown;
            }
        }
    }
    let objects = count(items.len().saturating_sub(1), "object");
    terminal::stderr(format!("saved {objects} of {}", observer.source()))?;
    if common.config.is_some() {
        terminal::stderr("note: the snapshot does not contain the file of --config; pass it with --from too")?;
    }
    Ok(exit)
}
