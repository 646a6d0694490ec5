//! Alerts once for each node that has had no new kernel for a long time. The window reports name it from then on.

use super::Input;
use super::reports::{self, Update};
use crate::api::{MessageKind, NextStep, ReportKind, Verdict};
use crate::command::Command;
use crate::config::Severity;
use crate::facts::Node;
use crate::facts::kernels::{Kernels, OLD_KERNEL_DAYS};
use crate::gates::other_pods::is_small_cluster;
use crate::messages::Notification;
use crate::text::few;
use crate::text::plural;

/// The most nodes whose kernels a notification names.
const MAX_LISTED: usize = 3;

/// The record to store if it has changed, and the update of the report. The record of a large cluster would slow down
/// every step of a run, which reads the same ConfigMap.
pub(super) fn step(input: &Input<'_>) -> (Option<String>, Option<Update>) {
    let Input { facts, settings, now, .. } = *input;
    let is_known = facts.config_maps.is_complete() && facts.nodes.is_complete() && facts.maintenances.is_complete();
    if !is_known || !settings.monitor.is_enabled() || !is_small_cluster(facts, settings) || input.is_run_active() {
        return (None, None);
    }

    let stored = Kernels::stored(facts, settings);
    let kernels = stored.updated(facts, settings, now);
    ((kernels != stored).then(|| serde_json::json!(kernels).to_string()), report(input, &kernels.old(facts, now)))
}

fn report(input: &Input<'_>, old: &[(&Node, i64)]) -> Option<Update> {
    let mut update = reports::open_or_new(input, ReportKind::Kernel);
    let earlier = update.status.check.as_ref().map(|check| check.told.clone()).unwrap_or_default();

    // A node that waits for its reboot may have its update already, and becomes overdue otherwise.
    let waits =
        |name: &String| input.facts.maintenances.valid().any(|run| run.node_name == *name && !run.is_finished());
    let is_due =
        |node: &Node| earlier.contains(&node.metadata.name) || (node.is_ready() && !waits(&node.metadata.name));
    let due: Vec<&(&Node, i64)> = old.iter().filter(|(node, _)| is_due(node)).collect();
    let names: Vec<String> = due.iter().map(|(node, _)| node.metadata.name.clone()).collect();

    if names.is_empty() {
        reports::open(input.reports, ReportKind::Kernel)?;
        let message = format!("no node has had the same kernel for {OLD_KERNEL_DAYS} days");
        update.status.check.get_or_insert_default().told.clear();
        (update.status.verdict, update.status.message) = (Verdict::Clear.to_string(), message.clone());
        let resolved = Notification::new(MessageKind::Kernel, Severity::Info, format!("resolved: {message}"));
        reports::queue(&mut update, resolved, input);
        return Some(update);
    }

    let verb = plural(names.len(), "has", "have");
    let headline = format!("{} {verb} had no new kernel for {OLD_KERNEL_DAYS} days", few(&names));
    (update.status.verdict, update.status.message) = (Verdict::Blocked.to_string(), headline.clone());

    if names.iter().any(|name| !earlier.contains(name)) {
        let describe = |(node, _): &&(&Node, i64)| format!("{} runs {}", node.metadata.name, node.kernel_version);
        let alert = Notification::new(MessageKind::Kernel, Severity::Warning, headline)
            .line(crate::text::list(due.iter().map(describe), MAX_LISTED))
            .line("maint installs no updates, so check that the system does")
            .next_step(NextStep::required("How to check", Command::explain("old-kernel")));
        reports::queue(&mut update, alert, input);
    }
    update.status.check.get_or_insert_default().told = names;
    Some(update)
}
