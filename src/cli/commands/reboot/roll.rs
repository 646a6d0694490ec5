//! A rolling reboot now: one manual run after another.
//!
//! The next run is requested only after the previous one has succeeded. Nothing is therefore left to start later if a
//! run fails or this process ends.

use maint_core::api::Phase;
use maint_core::text::{quoted, sanitize};

use super::target::Target;
use crate::cli::cluster::Session;
use crate::cli::follow::{WatchEnd, Watcher, conclude};
use crate::cli::interrupt::Interrupts;
use crate::cli::output::{self, RebootReport, RebootResult, RebootRow};
use crate::cli::request::{create, load_target};
use crate::cli::{Common, Exit, Output, terminal};

/// Reboots the nodes in order. The exit code is that of the first run that does not succeed.
pub(super) async fn run(
    session: &Session,
    common: &Common,
    targets: &[Target],
    mut interrupts: Interrupts,
) -> anyhow::Result<Exit> {
    let mut rows: Vec<_> = targets.iter().map(|target| target.row(RebootResult::NotRequested, None, "")).collect();
    let mut result = Ok(Exit::Success);
    for (index, (target, row)) in targets.iter().zip(&mut rows).enumerate() {
        let position = format!("{} of {}", index + 1, targets.len());
        match Box::pin(reboot(session, common, target, &position, row, interrupts)).await {
            Ok((Exit::Success, returned)) => interrupts = returned,
            other => {
                // A closed pipe counts as success elsewhere, but here it leaves nodes out.
                result = other.map(|(exit, _)| exit).map_err(|error| match error.downcast::<std::io::Error>() {
                    Ok(error) => anyhow::anyhow!("the rolling reboot stopped: {error}"),
                    Err(error) => error,
                });
                break;
            }
        }
    }
    let left: Vec<String> =
        rows.iter().filter(|row| row.result == RebootResult::NotRequested).map(|row| quoted(&row.node)).collect();
    let printed = common.print(&RebootReport::new(rows, session.now()), output::reboot);
    if !left.is_empty() {
        let hint = format!("to continue later, with the same options: maint reboot {}", left.join(" "));
        // The result matters more than a failure to print it.
        let _ = terminal::stderr(&format!("{}\n", sanitize(&hint)));
    }
    if matches!(result, Ok(Exit::Success)) {
        printed?;
    }
    result
}

/// Requests one run and watches it. `row` always describes what is known.
async fn reboot(
    session: &Session,
    common: &Common,
    target: &Target,
    position: &str,
    row: &mut RebootRow,
    mut interrupts: Interrupts,
) -> anyhow::Result<(Exit, Interrupts)> {
    let (node, pending) = load_target(session, &target.spec.node_name).await?;
    if !node.boot_id.is_empty() && node.boot_id != target.node.boot_id {
        *row = target.row(RebootResult::Skipped, None, "it has rebooted since this command started");
        return Ok((Exit::Success, interrupts));
    }
    if interrupts.is_pending().await {
        return Ok((Exit::Interrupted, interrupts));
    }
    *row = target.row(RebootResult::Stopped, None, "the request failed");
    let maintenance = create(session, &target.spec, &node, &pending).await?;
    let name = maintenance.name();
    *row = target.row(RebootResult::Unfinished, Some(name), format!("see: maint show {name}"));
    terminal::stderr(&format!(
        "{position}: requested {name} with action {} (Ctrl-C lets this run continue and requests no other)\n",
        target.spec.action
    ))?;
    let mut watcher = Watcher::for_new(session, &maintenance, interrupts);
    let ended = watcher.watch(None).await?;
    let interrupts = watcher.into_interrupts();
    match &ended {
        WatchEnd::Finished(maintenance) => {
            let (status, phase) = (maintenance.status.clone().unwrap_or_default(), maintenance.phase());
            let (result, exit) = match phase {
                Phase::Succeeded => (RebootResult::Succeeded, Exit::Success),
                _ => (RebootResult::Stopped, Exit::NeedsAttention),
            };
            *row = target.row(result, Some(name), format!("{phase} ({}): {}", status.outcome, status.message));
            // The report is the only JSON document.
            if common.output == Output::Json {
                return Ok((exit, interrupts));
            }
        }
        WatchEnd::Deleted => *row = target.row(RebootResult::Stopped, Some(name), "the Maintenance was deleted"),
        WatchEnd::NoLeader => *row = target.row(RebootResult::Stopped, Some(name), "no leader picked up the run"),
        WatchEnd::Interrupted(_) => {}
    }
    Ok((conclude(session, common, name, &target.spec.author(), ended).await?, interrupts))
}
