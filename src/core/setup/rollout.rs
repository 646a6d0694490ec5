//! How to get from a changed template of kured to pods that have it.

use crate::command;
use crate::facts::DaemonSet;
use crate::text::command::Command;
use crate::text::quoted;

/// The command that waits for the new pods. With the strategy `OnDelete`, it replaces the old ones instead.
pub(super) fn finish(set: &DaemonSet) -> Command {
    let namespace = quoted(&set.metadata.namespace);
    // An empty selector would match the pods of every other workload.
    if set.on_delete && !set.selector.is_empty() {
        let labels: Vec<String> = set.selector.iter().map(|(key, value)| format!("{key}={value}")).collect();
        return command!("kubectl -n {namespace} delete pods -l {}", quoted(&labels.join(",")));
    }
    command!("kubectl -n {namespace} rollout status daemonset {}", quoted(&set.metadata.name))
}
