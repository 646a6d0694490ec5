//! Sets kured's post-reboot labels, because kured sets them only if it uncordons the node itself.

use std::collections::BTreeMap;

use crate::api::Phase;
use crate::command;
use crate::facts::Node;
use crate::kured::Flag;
use crate::run::state::Run;

/// Stores the labels once kured has acted, so that the uncordon does not depend on reading kured's DaemonSet.
pub fn store(run: &mut Run<'_>, phase: Phase) {
    let has_acted = run.status.kured.as_ref().is_some_and(|kured| kured.seen_lock.is_some() || kured.grants > 0);
    if has_acted
        && phase.is_in_flight()
        && let Some(labels) = run.kured_flags().and_then(|flags| flags.labels(Flag::PostRebootNodeLabels).ok())
    {
        run.kured_mut().post_reboot_labels = labels;
    }
}

/// The labels to set when the run releases the node. A node that stays cordoned gets a warning instead, because the
/// labels announce that it is back in service.
pub fn to_set(run: &mut Run<'_>, node: &Node, stays_cordoned: bool) -> BTreeMap<String, String> {
    let mut labels = run.status.kured.as_ref().map_or_default(|kured| kured.post_reboot_labels.clone());
    labels.retain(|key, value| node.metadata.labels.get(key) != Some(value));
    if stays_cordoned {
        leave_to_user(run, &mut labels);
    }
    labels
}

/// Replaces the labels by a warning with the command that sets them.
pub fn leave_to_user(run: &mut Run<'_>, labels: &mut BTreeMap<String, String>) {
    if !labels.is_empty() {
        let pairs: Vec<String> = std::mem::take(labels).iter().map(|(key, value)| format!("{key}={value}")).collect();
        run.warn(format!(
            "kured's post-reboot labels are not set; after the uncordon, run: {}",
            command!("kubectl label node {} --overwrite {}", run.node_name(), pairs.join(" "))
        ));
    }
}
