//! Alerts once for each node that has had no new kernel for a long time. The window reports name it from then on.

use super::Input;
use super::reports::{AlertCause, Condition};
use crate::api::ReportKind;
use crate::facts::Node;
use crate::facts::kernels::Kernels;
use crate::gates::other_pods::is_small_cluster;
use crate::messages::alerts::Repeat;
use crate::messages::monitor::{no_old_kernel, old_kernels};

/// Also returns the record to store if it has changed. The record of a large cluster would slow down every step of a run,
/// which reads the same ConfigMap.
pub(super) fn watch(input: &Input<'_>) -> (Condition, Option<String>) {
    let Input { facts, settings, now, .. } = *input;
    let is_known = facts.config_maps.is_complete() && facts.nodes.is_complete() && facts.maintenances.is_complete();
    if !is_known || !settings.monitor.is_enabled() || !is_small_cluster(facts, settings) || input.is_run_active() {
        return (Condition::Unknown, None);
    }
    let stored = Kernels::stored(facts, settings);
    let kernels = stored.updated(facts, settings, now);
    let record = (kernels != stored).then(|| serde_json::json!(kernels).to_string());

    let notified = &input.stored(ReportKind::Kernel).notified;
    let mut old: Vec<&Node> = kernels.old(facts, now).into_iter().map(|(node, _)| node).collect();
    // A node that waits for its reboot may have its update already, and becomes overdue otherwise.
    old.retain(|node| notified.contains(&node.metadata.name) || (node.is_ready() && !waits_for_reboot(node, input)));
    if old.is_empty() {
        return (Condition::Fine(no_old_kernel()), record);
    }
    let names = old.iter().map(|node| node.metadata.name.clone()).collect();
    (Condition::Wrong(AlertCause { repeat: Some(Repeat::Never), ..AlertCause::new(old_kernels(&old), names) }), record)
}

fn waits_for_reboot(node: &Node, input: &Input<'_>) -> bool {
    input.facts.maintenances.valid().any(|run| run.node_name == node.metadata.name && !run.is_finished())
}
