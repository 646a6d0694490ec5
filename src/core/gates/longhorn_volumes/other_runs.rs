//! Excuses the problems of a volume that another run causes. That run does not end before the volume has recovered.

use super::view::{ReplicaState, VolumeState};
use crate::api::{Moment, Reason, Status};
use crate::facts::longhorn::Robustness;
use crate::gates::Problem;

/// Whether another run explains the problem, and the target holds no replica that the volume is about to lose.
pub(super) fn explains(view: &VolumeState<'_, '_>, problem: &Problem) -> bool {
    let (busy, volume) = (&view.cluster.busy_nodes, view.volume);
    let is_excusable = problem.status == Status::Block || problem.reason == Reason::LonghornDetachedIncomplete;
    if !is_excusable || !busy.iter().any(|node| is_of_other_run(view, node)) || volume.robustness == Robustness::Faulted
    {
        return false;
    }
    let Some(replicas) = view.replica_states() else { return false };
    if replicas.iter().any(|state| state.on_target && !(view.moment() == Moment::Settle && state.healthy)) {
        return false;
    }
    match problem.reason {
        Reason::LonghornVolumeDegraded | Reason::LonghornVolumeRebuilding | Reason::LonghornVolumeFaulted => {
            let is_theirs = |state: &ReplicaState<'_>| is_of_other_run(view, &state.object.node);
            let accounted = replicas.iter().filter(|state| state.healthy || is_theirs(state)).count();
            replicas.iter().any(is_theirs) && i64::try_from(accounted).is_ok_and(|all| all >= volume.number_of_replicas)
        }
        // A failed replica of a detached volume does not return with its node.
        Reason::LonghornDetachedIncomplete if problem.status == Status::Warn => {
            let accounted = replicas.iter().filter(|state| state.healthy || returns_with_node(view, state)).count();
            i64::try_from(accounted).is_ok_and(|all| all >= volume.number_of_replicas)
        }
        // The volume follows an evicted pod.
        Reason::LonghornVolumeInTransition => {
            let input = view.cluster.input;
            let limit = input.settings.longhorn.transition_stuck_seconds;
            volume.current_node != view.target()
                && problem.since.is_none_or(|since| input.now.duration_since(since).as_secs() <= limit)
        }
        _ => false,
    }
}

fn is_of_other_run(view: &VolumeState<'_, '_>, node: &str) -> bool {
    node != view.target() && view.cluster.busy_nodes.contains(node)
}

/// Whether the replica is healthy again once another run has brought its node back.
fn returns_with_node(view: &VolumeState<'_, '_>, state: &ReplicaState<'_>) -> bool {
    state.object.has_data() && is_of_other_run(view, &state.object.node)
}
