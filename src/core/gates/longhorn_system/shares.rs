//! Checks shared (RWX) volumes. Their share manager is a pod that serves NFS and has no budget.

use super::system::{Selection, System, label};
use crate::api::{Evidence, Moment, Reason};
use crate::facts::longhorn::{AttachState, Ticket, Volume};
use crate::gates::Problem;

pub(super) fn check(system: &System<'_>, selection: &Selection<'_>, problems: &mut Vec<Problem>) {
    for volume in &selection.volumes {
        let attached = volume.state == AttachState::Attached && volume.metadata.deletion_timestamp.is_none();
        if !attached || volume.migratable {
            continue;
        }
        let not_running = not_running(system, volume);
        if system.input.moment == Moment::Start && not_running.is_none() {
            problems.extend(on_target(system, volume));
        }
        problems.extend(not_running);
    }
}

fn evidence(volume: &Volume, field: &str, value: &str, wanted: &str) -> Evidence {
    Evidence::new(volume.metadata.subject("Volume"), field, value, wanted)
}

/// Without the share manager, clients hang or become read-only (longhorn#9022). A share manager without clients is
/// stopped by design.
fn not_running(system: &System<'_>, volume: &Volume) -> Option<Problem> {
    let state = match volume.share_state.as_str() {
        "running" => return None,
        "" if volume.access_mode != "rwx" || !has_clients(system, volume) => return None,
        "stopped" if matches!(volume.access_mode.as_str(), "rwo" | "rwop") || !has_clients(system, volume) => {
            return None;
        }
        "" => "not set",
        state => state,
    };
    let message = format!("shared volume {} is attached, but its share manager state is {state}", label(volume));
    let evidence = evidence(volume, "status.shareState", state, "running");
    Some(Problem::block(Reason::LonghornShareNotRunning, message, evidence))
}

fn has_clients(system: &System<'_>, volume: &Volume) -> bool {
    system.attachments_of(volume).iter().flat_map(|attachment| &attachment.tickets).any(Ticket::is_for_pod)
}

/// The share manager moves during the drain, and its clients on other nodes stall until it is back.
fn on_target(system: &System<'_>, volume: &Volume) -> Option<Problem> {
    if volume.access_mode != "rwx" || !system.is_target(&volume.current_node) {
        return None;
    }
    let target = &volume.current_node;
    let message = format!(
        "shared volume {} is served from {target}; its clients on other nodes will stall while it moves",
        label(volume)
    );
    let evidence = evidence(volume, "status.currentNodeID", target, "another node");
    Some(Problem::warn(Reason::LonghornShareOnTarget, message, evidence))
}
