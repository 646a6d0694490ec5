//! Finds out which mounts of fstab a user may remove, because they hold no data of the cluster.

use super::storage::needed_mounts;
use crate::facts::{Facts, Node};
use crate::run::state::Run;

/// Stores which of them are in use. It must run before the drain removes the pods.
pub fn note_use(run: &mut Run<'_>, node: &Node) {
    let Some(host) = run.status.host.as_deref_mut() else { return };
    let Some(before) = &host.before else { return };
    host.unused = unused_mounts(&before.removable, run.input.facts, node);

    // A mount becomes a manual one if its entry is removed from fstab during the drain.
    let needed = before.removable.iter().filter(|mount| !host.unused.contains(mount) && !before.manual.contains(mount));
    host.needed.extend(needed.cloned());
}

/// Those of the node's mounts that are known to hold no data of the cluster, not even a volume without a pod.
pub fn unused_mounts(mounts: &[String], facts: &Facts, node: &Node) -> Vec<String> {
    if !facts.persistent_volumes.is_complete() {
        return Vec::new();
    }

    let needed = needed_mounts(mounts, facts, node);
    mounts.iter().filter(|mount| !needed.contains(mount)).cloned().collect()
}
