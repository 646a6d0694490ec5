//! Reports a volume that is between detached and attached.
//!
//! If its engine cannot start, a volume loops through attaching, detaching and detached. Only the request to attach it
//! distinguishes the last of these from a volume at rest, and shows how long the loop has lasted.

use super::view::VolumeState;
use crate::api::Reason;
use crate::facts::longhorn::{AttachState, Robustness};
use crate::gates::Problem;
use crate::text::duration;

/// The problem of a volume in a transient state, or of a detached one that is requested.
pub(super) fn problem(view: &VolumeState<'_, '_>) -> Problem {
    let (input, state) = (view.cluster.input, &view.volume.state);
    let requested_at = view.pending_attachment().and_then(|attachment| attachment.created);
    let deleted_at =
        view.attachments().filter_map(|attachment| attachment.metadata.deletion_timestamp.as_deref().copied()).min();
    let awaited_on = match state.known() {
        Some(AttachState::Detached) => view.requested_node(),
        Some(AttachState::Detaching) if deleted_at.is_none() && requested_at.is_some() => view.requested_node(),
        _ => None,
    };
    let since = match state.known() {
        Some(AttachState::Attaching | AttachState::Detached) => requested_at,
        Some(AttachState::Detaching) => deleted_at.or(requested_at),
        Some(AttachState::Creating) => view.volume.created,
        _ => None,
    };
    let age = since.map(|since| input.now.duration_since(since).as_secs());
    let limit = input.settings.longhorn.transition_stuck_seconds;
    let is_stuck = age.is_some_and(|age| age > limit);
    let what = match (awaited_on, age.map(duration)) {
        (None, None) => format!("is {state}"),
        (None, Some(age)) => format!("has been {state} for {age}"),
        (Some(node), None) => format!("is {state}, but is waiting to attach to {node}"),
        (Some(node), Some(age)) => format!("is {state}, but has been waiting to attach to {node} for {age}"),
    };
    let stuck = if is_stuck { format!(" and is stuck (limit {})", duration(limit)) } else { String::new() };
    let cause = if has_engine_failed(view) { ": its engine failed" } else { "" };
    let evidence = match awaited_on {
        Some(node) if *state == AttachState::Detached => view.evidence("requested on", node, "no node while detached"),
        _ => view.evidence("status.state", state.as_str(), "attached or detached"),
    };
    let block = view.block(Reason::LonghornVolumeInTransition, &format!("{what}{stuck}{cause}"), evidence);
    block.since(since).lasting_if(is_stuck && view.has_all_nodes())
}

/// Longhorn marks a volume as faulted when its engine dies, even if its replicas are healthy.
pub(super) fn has_engine_failed(view: &VolumeState<'_, '_>) -> bool {
    view.volume.robustness == Robustness::Faulted
        && view.replica_states().is_some_and(|replicas| replicas.iter().any(|state| state.healthy))
}
