//! Predicts, before the cordon, whether Longhorn will allow the target to be drained.
//!
//! Longhorn removes an instance manager's budget when the node is cordoned, no engine is left there, and the replicas
//! there satisfy `node-drain-policy` (`canDeleteInstanceManagerPDB` in longhorn-manager).

use super::scheduler::{Scheduler, locations_elsewhere};
use super::system::{Selection, System};
use crate::api::{Evidence, Moment, Reason, Strategy, Subject};
use crate::facts::longhorn::{AttachState, InstanceManager, ProcessState, Replica, Volume};
use crate::gates::Problem;
use crate::gates::support::longhorn_settings::{DrainPolicy, Setting};

/// The type of a ticket that was created through Longhorn's API or UI.
const MANUAL_TICKET: &str = "longhorn-api";

pub(super) fn check(system: &System<'_>, selection: &Selection<'_>, problems: &mut Vec<Problem>) {
    let drains = system.input.moment == Moment::Start && system.input.strategy == Strategy::Drain;
    if drains {
        problems.extend(manually_attached(system, selection));
    }
    let held: Vec<(&Volume, &Replica, &[&Replica])> = selection
        .volumes
        .iter()
        .map(|volume| (*volume, system.replicas_of(volume)))
        .filter(|(volume, _)| volume.metadata.deletion_timestamp.is_none())
        .filter_map(|(volume, replicas)| Some((volume, replica_on_target(system, replicas)?, replicas)))
        // A replica that was never used has no data (longhorn#2673). Erasure-coded volumes are not evaluated by their
        // replicas.
        .filter(|(_, replica, _)| replica.was_healthy || replica.failed_at.is_some())
        .collect();
    if held.is_empty() {
        return;
    }
    let (policy, policy_name) = match system.settings.drain_policy() {
        Ok(policy) => policy,
        Err(why) if drains => {
            let message =
                format!("cannot determine whether Longhorn will allow the drain of {}: {why}", system.input.target);
            let evidence = Evidence::new(Subject::new("Setting", "node-drain-policy"), "value", why, "a known policy");
            return problems.push(Problem::unknown(Reason::LonghornDrainRefused, message, evidence));
        }
        Err(_) => return,
    };
    match policy {
        DrainPolicy::AlwaysAllow => {}
        DrainPolicy::BlockIfLast | DrainPolicy::AllowIfStopped if drains => {
            let allows_stopped = policy == DrainPolicy::AllowIfStopped;
            let unprotected =
                held.iter().filter(|(volume, ..)| !(allows_stopped && volume.state == AttachState::Detached));
            problems.extend(
                unprotected.filter_map(|(_, replica, all)| check_protected_peer(system, replica, all, &policy_name)),
            );
        }
        DrainPolicy::Evicts => check_evictions(system, &held, &policy_name, drains, problems),
        _ => {}
    }
}

fn replica_on_target<'r>(system: &System<'_>, replicas: &[&'r Replica]) -> Option<&'r Replica> {
    replicas.iter().copied().find(|replica| system.is_target(&replica.node))
}

/// A manually attached volume stays attached (harvester#6264), unless Longhorn is configured to detach it.
fn manually_attached(system: &System<'_>, selection: &Selection<'_>) -> Vec<Problem> {
    let setting = "detach-manually-attached-volumes-when-cordoned";
    let configured = system.settings.get(setting, "v1");
    if configured == Setting::Value("true".to_owned()) {
        return Vec::new();
    }
    let target = system.input.target;
    let mut problems = Vec::new();
    for attachment in &selection.attachments {
        if !attachment.tickets.iter().any(|ticket| ticket.kind == MANUAL_TICKET && ticket.node == target) {
            continue;
        }
        let volume: &String = &attachment.volume;
        let claim = system.volume(volume).and_then(|volume| volume.claim.as_deref());
        let label = claim.map_or_else(|| volume.clone(), |claim| format!("{volume} ({claim})"));
        let message = format!(
            "volume {label} is manually attached to {target}, and a drain does not detach it; detach it or \
             enable {setting}"
        );
        let object =
            Subject::new("VolumeAttachment", &format!("{}/{volume}", system.input.settings.longhorn.namespace));
        let evidence = Evidence::new(object, "spec.attachmentTickets", MANUAL_TICKET, "csi-attacher, or another node");
        problems.push(Problem::block(Reason::LonghornManuallyAttached, message, evidence));
    }
    problems
}

/// Whether Longhorn counts this replica. It must be on a schedulable node whose instance manager is running and has a
/// budget.
fn is_counted(system: &System<'_>, replica: &Replica) -> bool {
    system.nodes.is_schedulable(&replica.node)
        && system.managers_on(&replica.node).iter().any(|manager| protects_replicas(system, manager))
}

fn protects_replicas(system: &System<'_>, manager: &InstanceManager) -> bool {
    manager.kind != "engine" && manager.state == ProcessState::Running && system.is_protected(manager)
}

/// The healthy replicas of a volume that are not on the target.
fn other_replicas<'r>(system: &System<'_>, all: &'r [&'r Replica]) -> impl Iterator<Item = &'r Replica> {
    let target = system.input.target.to_owned();
    all.iter().copied().filter(move |replica| replica.node != target && replica.has_data())
}

/// Reports a replica whose peers are healthy and schedulable but not counted by Longhorn. Gate `longhorn-volumes`
/// covers the other cases.
fn check_protected_peer(
    system: &System<'_>,
    replica: &Replica,
    all: &[&Replica],
    policy_name: &str,
) -> Option<Problem> {
    let elsewhere: Vec<&Replica> =
        other_replicas(system, all).filter(|other| system.nodes.is_schedulable(&other.node)).collect();
    if elsewhere.is_empty() || elsewhere.iter().any(|other| is_counted(system, other)) || !system.managers.complete {
        return None;
    }
    let nodes: Vec<&str> = elsewhere.iter().map(|other| other.node.as_str()).collect();
    let (name, target) = (&replica.metadata.name, system.input.target);
    let message = format!(
        "Longhorn would block the drain of {target}: replica {name} has no protected peer (no running instance \
         manager with a PodDisruptionBudget on {}), and node-drain-policy is {policy_name}",
        nodes.join(", ")
    );
    let object = replica.metadata.subject("Replica");
    let evidence = Evidence::new(object, "protected replicas on other nodes", "none", "at least one");
    Some(Problem::block(Reason::LonghornDrainRefused, message, evidence))
}

/// Checks the policies that evict replicas after the cordon and block the drain until that is done.
fn check_evictions(
    system: &System<'_>,
    held: &[(&Volume, &Replica, &[&Replica])],
    policy_name: &str,
    drains: bool,
    problems: &mut Vec<Problem>,
) {
    let evicts_all = policy_name == "block-for-eviction";
    let moving: Vec<_> = held
        .iter()
        .filter(|(_, _, all)| evicts_all || !other_replicas(system, all).any(|replica| is_counted(system, replica)))
        .collect();
    let Some((_, first, _)) = moving.first() else { return };
    let target = system.input.target;
    let mut scheduler = Scheduler::new(system);
    let mut needed = moving.iter().filter(|(volume, _, all)| drains && !has_enough_elsewhere(system, volume, all));
    let stuck = needed.find_map(|(volume, replica, _)| Some((replica, immovable(system, &mut scheduler, volume)?)));
    if let Some((replica, why)) = stuck {
        let name = &replica.metadata.name;
        let message = format!(
            "Longhorn would block the drain of {target}: replica {name} {why}, and node-drain-policy is {policy_name}"
        );
        let object = replica.metadata.subject("Replica");
        let evidence = Evidence::new(object, "nodes that could take it", "none", "at least one");
        let problem = Problem::block(Reason::LonghornDrainRefused, message, evidence);
        problems.push(problem.lasting_if(system.nodes.are_all_available()));
    }
    // An eviction does not remove a failed replica, which stays until it is stale.
    let mut replicas = held.iter().flat_map(|(_, _, all)| all.iter());
    let failed = replicas.find(|replica| system.is_target(&replica.node) && replica.failed_at.is_some());
    if drains
        && evicts_all
        && let Some(replica) = failed
    {
        let name = &replica.metadata.name;
        let message = format!(
            "Longhorn would block the drain of {target} until the failed replica {name} is deleted, because \
             node-drain-policy is {policy_name}"
        );
        let object = replica.metadata.subject("Replica");
        let evidence = Evidence::new(object, "spec.failedAt", "set", "not set");
        problems.push(Problem::block(Reason::LonghornDrainRefused, message, evidence));
    }
    let count = crate::text::count(moving.len(), "replica");
    let message = format!("cordoning {target} makes Longhorn evict {count} (node-drain-policy is {policy_name})");
    let object = first.metadata.subject("Replica");
    let evidence = Evidence::new(object, "spec.nodeID", target, "unchanged, with a different policy");
    problems.push(Problem::warn(Reason::LonghornCordonMovesReplicas, message, evidence));
}

/// Longhorn deletes a surplus replica, such as one left by a canceled eviction, so it needs no new node
/// (`cleanupExtraHealthyReplicas` in longhorn-manager).
fn has_enough_elsewhere(system: &System<'_>, volume: &Volume, all: &[&Replica]) -> bool {
    let counted = other_replicas(system, all).filter(|replica| is_counted(system, replica)).count();
    i64::try_from(counted).is_ok_and(|counted| counted >= volume.number_of_replicas.max(1))
}

/// Explains why Longhorn cannot move the volume's replica off the target. `None` if it can.
fn immovable(system: &System<'_>, scheduler: &mut Scheduler<'_, '_>, volume: &Volume) -> Option<String> {
    // longhorn#8753
    if volume.is_strict_local() {
        return Some("cannot move (its volume is strict-local)".to_owned());
    }
    if let Err(why) = scheduler.check_enabled(volume) {
        return Some(format!("cannot move ({why})"));
    }
    let why = scheduler.place(volume, &locations_elsewhere(system, volume), false).err()?;
    Some(format!("has no other node to move to{}", why.map_or_default(|why| format!(" ({why})"))))
}
