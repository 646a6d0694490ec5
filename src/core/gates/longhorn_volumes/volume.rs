//! Evaluates one volume: its state, any operations in progress, and the checks for attached or detached volumes.

use super::view::{ReplicaState, VolumeState, format_locations};
use super::{attached, detached, transition};
use crate::api::{Evidence, Lenient, Moment, Reason, Status};
use crate::facts::TriState;
use crate::facts::longhorn::{AttachState, ProcessState, Robustness, Volume};
use crate::gates::Problem;
use crate::gates::support::storage::NodeIndex;

/// Appends the volume's problems to `problems`.
pub(super) fn evaluate(view: &VolumeState<'_, '_>, problems: &mut Vec<Problem>) {
    let volume = view.volume;
    if volume.data_layout == Volume::SHARDED {
        let evidence = view.evidence("spec.dataLayout.type", &volume.data_layout, "replicated");
        let what = "is erasure-coded (sharded), which this version of maint does not support";
        let problem = view.problem(Status::Unknown, Reason::LonghornVolumeRobustnessUnknown, what, vec![evidence]);
        problems.push(problem.lasting_if(true));
        return;
    }
    if let Lenient::Unknown(other) = &volume.robustness {
        problems.push(unrecognized_value(view, "status.robustness", other));
    }
    problems.extend(operations_in_progress(view));
    match &volume.state {
        Lenient::Known(AttachState::Attached) => attached::check(view, problems),
        Lenient::Known(AttachState::Detached) => check_detached(view, problems),
        Lenient::Known(_) => problems.push(transition::problem(view)),
        Lenient::Unknown(other) => problems.push(unrecognized_value(view, "status.state", other)),
    }
    if view.moment() != Moment::Handover {
        problems.extend(read_only(view));
    }
    if view.moment() == Moment::Start {
        problems.extend(data_engine_v2(view));
    }
}

fn check_detached(view: &VolumeState<'_, '_>, problems: &mut Vec<Problem>) {
    if view.requested_node().is_some() {
        if transition::has_engine_failed(view) {
            problems.push(transition::problem(view));
            return;
        }
        // A volume without a usable replica cannot attach. That wait would lead the finding and hide its cause.
        if view.volume.robustness != Robustness::Faulted {
            problems.push(transition::problem(view));
        }
    }
    detached::check(view, problems);
}

fn unrecognized_value(view: &VolumeState<'_, '_>, field: &str, value: &str) -> Problem {
    let evidence = view.evidence(field, value, "a known value");
    let what = format!("has unrecognized {field} `{value}`");
    view.problem(Status::Unknown, Reason::ObservationMalformed, &what, vec![evidence])
}

/// Operations in progress that the Volume object reports, whether or not it is attached.
fn operations_in_progress(view: &VolumeState<'_, '_>) -> Vec<Problem> {
    let volume = view.volume;
    let mut found = Vec::new();
    if !volume.migration_node.is_empty() {
        let what = format!("is migrating to node {}", volume.migration_node);
        let evidence = view.evidence("spec.migrationNodeID", &volume.migration_node, "empty");
        found.push(view.block(Reason::LonghornVolumeMigrating, &what, evidence));
    }
    if !volume.switchover_state.is_empty() {
        let what = format!("has an engine switchover in progress ({})", volume.switchover_state);
        let evidence = view.evidence("status.switchoverState", &volume.switchover_state, "empty");
        found.push(view.block(Reason::LonghornVolumeMigrating, &what, evidence));
    }
    if volume.expansion_required {
        let evidence = view.evidence("status.expansionRequired", "true", "false");
        found.push(view.block(Reason::LonghornVolumeExpanding, "is being expanded", evidence));
    }
    // A disaster recovery volume always requires a restore. Only its engine shows whether one is running.
    if !volume.standby {
        let condition = volume.condition("Restore").filter(|restore| restore.status != TriState::False);
        if let Some(restore) = condition {
            let evidence = view.evidence("status.conditions[Restore]", restore.status.as_str(), "False");
            let what = format!("is being restored from a backup ({})", restore.reason);
            found.push(view.block(Reason::LonghornVolumeRestoring, &what, evidence));
        } else if volume.restore_required {
            let evidence = view.evidence("status.restoreRequired", "true", "false");
            found.push(view.block(
                Reason::LonghornVolumeRestoring,
                "is waiting to be restored from a backup",
                evidence,
            ));
        }
    }
    found
}

/// Longhorn tries a remount under the same conditions (`requestRemountIfFileSystemReadOnly`). A drain does not make it
/// worse, so this only warns.
fn read_only(view: &VolumeState<'_, '_>) -> Option<Problem> {
    let volume = view.volume;
    let mut running = view.engines()?.0.iter().filter(|engine| engine.current_state == ProcessState::Running);
    let condition = running.find_map(|engine| engine.read_only.as_deref())?;
    let mut intended = view.cluster.input.facts.persistent_volumes.valid().filter(|found| found.is_mounted_read_only);
    if volume.state != AttachState::Attached || intended.any(|found| found.name == volume.persistent_volume.as_str()) {
        return None;
    }
    let what = format!("has a read-only file system on {}, so its pods cannot write", volume.current_node);
    let evidence = view.evidence("engine condition FilesystemReadOnly", "True", "False");
    let problem = view.problem(Status::Warn, Reason::LonghornVolumeReadOnly, &what, vec![evidence]);
    Some(Problem { since: condition.last_transition, ..problem })
}

/// Data engine v2 does not restart its engine in place and has reboot bugs as late as 1.12 (longhorn#10970).
fn data_engine_v2(view: &VolumeState<'_, '_>) -> Option<Problem> {
    let volume = view.volume;
    let target = view.target();
    let uses_target = volume.current_node == target || view.replica_states()?.iter().any(|state| state.on_target);
    if volume.data_engine != "v2" || !uses_target {
        return None;
    }
    let what = format!("uses data engine v2 on {target}; v2 rebuilds are known to fail after a reboot");
    let evidence = view.evidence("spec.dataEngine", "v2", "v1, or not on the target");
    Some(view.problem(Status::Warn, Reason::LonghornDataEngineV2OnTarget, &what, vec![evidence]))
}

/// Reports replicas on nodes that no longer exist. They never recover and they block drains (longhorn#10833).
pub(super) fn on_deleted_nodes(
    view: &VolumeState<'_, '_>,
    nodes: &NodeIndex<'_>,
    states: &[ReplicaState<'_>],
    reason: Reason,
) -> Option<Problem> {
    let gone: Vec<&ReplicaState<'_>> =
        states.iter().filter(|state| !state.object.node.is_empty() && nodes.is_gone(&state.object.node)).collect();
    let first = gone.first()?;
    let what =
        format!("has a replica on a node that no longer exists: {}", format_locations(view, gone.iter().copied()));
    let name = first.object.metadata.subject("Replica");
    let evidence = vec![
        view.evidence("replicas on gone nodes", gone.len().to_string(), "0"),
        Evidence::new(name, "spec.nodeID", &first.object.node, "a Node that exists"),
    ];
    // Longhorn deletes a stale replica only if it has failed.
    let stays = view.volume.state == AttachState::Detached && gone.iter().any(|state| state.object.failed_at.is_none());
    Some(view.problem(Status::Block, reason, &what, evidence).lasting_if(stays))
}
