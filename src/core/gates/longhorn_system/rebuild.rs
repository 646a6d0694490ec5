//! Predicts, before the cordon, whether the volumes regain the replicas that they lose with the target.

use super::scheduler::{LimitingField, Scheduler, locations_elsewhere};
use super::system::{Selection, System, label};
use crate::api::{Reason, Status, Strategy};
use crate::facts::longhorn::{AttachState, Node, Volume};
use crate::gates::Problem;

pub(super) fn check(system: &System<'_>, selection: &Selection<'_>, problems: &mut Vec<Problem>) {
    let input = system.input;
    // Replicas keep running unless their instance manager is evicted or the node goes down.
    let replicas_fail = input.strategy == Strategy::Drain || input.scope.reboots;
    if !replicas_fail {
        return;
    }
    // Other checks report a missing Longhorn node and a disk without a status.
    let Some(node) = system.members.get(input.target) else { return };
    if node.disks.iter().any(|disk| disk.conditions.is_none()) {
        return;
    }
    let mut scheduler = Scheduler::new(system);
    // The replicas of a detached volume are stopped, so they do not fail.
    let attached = selection
        .volumes
        .iter()
        .filter(|volume| volume.state == AttachState::Attached && volume.metadata.deletion_timestamp.is_none());
    // Most obstacles affect every volume, so list each only once.
    let mut listed = Vec::new();
    for mut problem in attached.filter_map(|volume| check_volume(system, &mut scheduler, node, volume)) {
        problem.evidence.retain(|evidence| !listed.contains(evidence));
        listed.extend(problem.evidence.iter().cloned());
        problems.push(problem);
    }
}

fn check_volume<'a>(
    system: &System<'a>,
    scheduler: &mut Scheduler<'_, 'a>,
    node: &'a Node,
    volume: &Volume,
) -> Option<Problem> {
    let mut locations = locations_elsewhere(system, volume);
    let replicas = system.replicas_of(volume).iter();
    let lost = replicas.filter(|replica| replica.has_data() && system.is_target(&replica.node));
    let desired = usize::try_from(volume.number_of_replicas).unwrap_or_default();
    let goal = desired.min(locations.len() + lost.clone().count());
    // Gate `longhorn-volumes` covers a volume without another replica.
    if locations.is_empty() || locations.len() >= goal {
        return None;
    }
    if let Err(why) = scheduler.check_enabled(volume) {
        return Some(stays_degraded(volume, &format!("Longhorn does not rebuild replicas ({why})"), vec![why]));
    }
    let mut refused = Vec::new();
    for replica in lost {
        match scheduler.reuse(volume, replica, node, &locations) {
            Ok(location) => locations.push(location),
            Err(why) => refused.push(why),
        }
    }
    let missing = goal.saturating_sub(locations.len());
    for why in refused.into_iter().take(missing) {
        match scheduler.place(volume, &locations, true) {
            Ok(location) => locations.push(location),
            Err(spare) => {
                let detail =
                    spare.as_ref().map_or_else(|| "there is no spare node".to_owned(), LimitingField::to_string);
                let target = system.input.target;
                let cause =
                    format!("Longhorn can neither reuse its replica on {target} ({why}) nor replace it ({detail})");
                return Some(stays_degraded(volume, &cause, [why].into_iter().chain(spare).collect()));
            }
        }
    }
    None
}

fn stays_degraded(volume: &Volume, cause: &str, obstacles: Vec<LimitingField>) -> Problem {
    let message = format!("volume {} would stay degraded after the run: {cause}", label(volume));
    let status = obstacles.iter().map(|obstacle| obstacle.status).min().unwrap_or(Status::Block);
    let evidence: Vec<_> = obstacles.into_iter().map(|obstacle| obstacle.evidence).collect();
    Problem::new(status, Reason::LonghornCannotRebuild, message, evidence)
}
