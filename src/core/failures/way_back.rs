//! The way back for a workload that fails after a drain, while the node that it came from is unchanged.

use super::Input;
use crate::api::{NextStep, Phase, WorkloadName};
use crate::command;
use crate::drain::pin_to_node;
use crate::facts::working::Fault;
use crate::facts::{Node, Pod, RunRecord};
use crate::text::quoted;

/// The most nodes that the command cordons. In a larger cluster, the runbook describes the way.
const MAX_CORDONED: usize = 4;

/// The commands that return a pod to its node, if that helps.
pub(super) fn next_step(workload: &WorkloadName, pod: &Pod, run: &RunRecord, input: &Input<'_>) -> Option<NextStep> {
    if pod.unschedulable().is_some() { uncordon(run, input) } else { to_old_software(workload, pod, run, input) }
}

/// The command for a node that a hold has left cordoned before its reboot.
fn uncordon(run: &RunRecord, input: &Input<'_>) -> Option<NextStep> {
    let former = input.facts.nodes.named(&run.node)?;
    if run.is_committed || !former.is_ready() || !former.has_kept_cordon() {
        return None;
    }

    let advice = format!("{} is still cordoned. If it may run pods", run.node);
    Some(NextStep::required(advice, command!("kubectl uncordon {}", quoted(&run.node))))
}

/// The commands that return a crashing pod to the software on which it worked.
fn to_old_software(workload: &WorkloadName, pod: &Pod, run: &RunRecord, input: &Input<'_>) -> Option<NextStep> {
    let Input { facts, settings, now, .. } = *input;
    let old = &run.software_before;
    let former = facts.nodes.named(&run.node)?;
    // A rollback is about to remove the cordon.
    let takes_pods = former.is_ready() && (!former.unschedulable || run.phase == Phase::BackingOut);
    if !has_old_software(former, run) || !takes_pods || run.is_committed {
        return None;
    }

    let difference = facts.nodes.named(pod.node_name.as_deref()?)?.software().difference_from(old)?;
    if Fault::find(pod, now) != Some(Fault::Crash) {
        return None;
    }
    if !difference.is_update {
        // No update is at fault, so the reboots can go on.
        let pin = pin_to_node(&workload.kind, &workload.namespace, &workload.name, &run.node, facts, settings)?;
        return Some(NextStep::required(format!("Pin it to {}", run.node), pin.command));
    }

    // The other nodes are cordoned until the replacement is scheduled, and one that the user has cordoned stays so. A node
    // selector would last, and the next reboot would then break the workload again. The halt comes last, because it pauses
    // a rollback that has yet to remove its cordon.
    let others = facts.nodes.valid().filter(|node| !has_old_software(node, run) && !node.unschedulable);
    let others: Vec<String> = others.map(|node| quoted(&node.metadata.name)).collect();
    if others.len() > MAX_CORDONED {
        return None;
    }

    let delete = format!("kubectl -n {} delete pod {}", quoted(&pod.metadata.namespace), quoted(&pod.metadata.name));
    let part = difference.part;
    let command = match others.join(" ") {
        nodes if nodes.is_empty() => command!("{delete}; maint halt --reason {part}"),
        nodes => {
            command!(
                "kubectl cordon {nodes} && {delete} && sleep 10; kubectl uncordon {nodes}; maint halt --reason {part}"
            )
        }
    };
    Some(NextStep::required("Move it back and stop reboots", command))
}

/// Whether the node has the software that the run's node had before the run.
fn has_old_software(node: &Node, run: &RunRecord) -> bool {
    node.software().difference_from(&run.software_before).is_none()
}
