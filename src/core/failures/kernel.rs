//! The way back for a workload that crashes on a new kernel, while the node that it came from still has the old one.

use jiff::Timestamp;

use super::records::RunRecord;
use crate::api::{NextStep, Phase};
use crate::command;
use crate::facts::{Facts, Node, Pod};
use crate::text::quoted;
use crate::working::Fault;

/// The most nodes that the command cordons. In a larger cluster, the runbook describes the way.
const MAX_CORDONED: usize = 4;

/// The commands that move the pod to a node with the old kernel, and stop further reboots. They cordon the other nodes until
/// its replacement is scheduled. A node selector would last, and the next reboot would then break the workload again. The halt
/// comes last, because it pauses a rollback that has yet to remove its cordon.
pub(super) fn move_back(pod: &Pod, run: &RunRecord<'_>, facts: &Facts, now: Timestamp) -> Option<NextStep> {
    let old = &run.harm.as_ref()?.kernel_before;
    let has_old_kernel = |node: &Node| !old.is_empty() && node.kernel_version == *old;

    // A rollback is about to remove the cordon.
    let takes_pods = |node: &Node| node.is_ready() && (!node.unschedulable || run.phase == Phase::BackingOut);
    facts.nodes.named(run.node).filter(|node| has_old_kernel(node) && takes_pods(node) && !run.is_committed)?;

    let host = facts.nodes.named(pod.node_name.as_deref()?)?;
    if has_old_kernel(host) || Fault::of(pod, now) != Some(Fault::Crash) {
        return None;
    }

    // A node that the user has cordoned stays so.
    let others = facts.nodes.valid().filter(|node| !has_old_kernel(node) && !node.unschedulable);
    let others: Vec<String> = others.map(|node| quoted(&node.metadata.name)).collect();
    if others.len() > MAX_CORDONED {
        return None;
    }

    let delete = format!("kubectl -n {} delete pod {}", quoted(&pod.metadata.namespace), quoted(&pod.metadata.name));
    let command = match others.join(" ") {
        nodes if nodes.is_empty() => command!("{delete}; maint halt --reason kernel"),
        nodes => {
            command!(
                "kubectl cordon {nodes} && {delete} && sleep 10; kubectl uncordon {nodes}; maint halt --reason kernel"
            )
        }
    };
    Some(NextStep::required("Move it back and stop reboots", command))
}
