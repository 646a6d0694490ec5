//! Checks a detached volume. Longhorn always reports its robustness as "unknown", so the replicas are checked directly.

use super::attached::{check_drain_policy, pending_eviction, remediation_for};
use super::view::{ReplicaState, VolumeState, format_locations};
use super::volume::on_deleted_nodes;
use crate::api::{Moment, POWER_OFF_SCOPE, Reason, Remediation, SelfResolving, Status, Strategy};
use crate::config::SingleReplica;
use crate::facts::longhorn::Robustness;
use crate::gates::Problem;
use crate::gates::support::longhorn_settings::DrainPolicy;

pub(super) fn check(view: &VolumeState<'_, '_>, problems: &mut Vec<Problem>) {
    let volume = view.volume;
    let robustness = view.evidence("status.robustness", volume.robustness.as_str(), "unknown (detached)");
    if volume.robustness == Robustness::Faulted {
        let what = "is faulted: it has no usable replica";
        problems.push(view.block(Reason::LonghornVolumeFaulted, what, robustness));
    }
    let (Some(replicas), Some(nodes)) = (view.replica_states(), view.cluster.nodes.as_ref()) else { return };
    problems.extend(on_deleted_nodes(view, nodes, &replicas, Reason::LonghornDetachedIncomplete));
    // On detach, Longhorn marks rebuilding replicas as failed. A replica with neither timestamp was therefore never
    // used.
    let never_used = volume.last_degraded_at.is_none()
        && replicas.iter().all(|state| state.is_unused() && !state.object.was_used)
        && !replicas.is_empty();
    if never_used || volume.robustness == Robustness::Faulted {
        return;
    }
    problems.extend(evicted(view, &replicas));
    let healthy: Vec<&ReplicaState<'_>> = replicas.iter().filter(|state| state.healthy).collect();
    if healthy.is_empty() {
        let failed = format_locations(view, replicas.iter());
        let failed = if failed.is_empty() { "it has no replicas".to_owned() } else { format!("not healthy: {failed}") };
        let what = format!("is detached and has no healthy replica on a Ready node ({failed})");
        let evidence = view.evidence("healthy copies", "0", &volume.number_of_replicas.to_string());
        problems.push(view.block(Reason::LonghornVolumeFaulted, &what, evidence));
        return;
    }
    let complete = usize::try_from(volume.number_of_replicas).is_ok_and(|wanted| healthy.len() >= wanted);
    let others: Vec<&ReplicaState<'_>> = healthy.iter().copied().filter(|state| !state.on_target).collect();
    let leaves = view.moment() != Moment::Settle;
    if !complete {
        problems.push(incomplete(view, &replicas, leaves && others.is_empty()));
    } else if leaves && others.is_empty() {
        let location = format_locations(view, healthy.iter().copied());
        let what = format!("is detached, and its only healthy replica goes offline with the node: {location}");
        // Longhorn has no reason to build a replica elsewhere.
        let problem = only_on_target(view, Reason::LonghornDetachedReplicaOnTarget, &what);
        problems.extend(problem.map(|problem| problem.lasting_if(true)));
    }
    let refused = view.moment() == Moment::Start
        && view.cluster.input.strategy == Strategy::Drain
        && healthy.iter().any(|state| state.on_target)
        && !others.is_empty()
        && !others.iter().any(|state| nodes.is_schedulable(&state.object.node));
    if refused {
        problems.extend(blocked_drain(view, Reason::LonghornDetachedReplicaOnTarget, &others));
    }
}

/// Longhorn attaches a volume by itself to evict a replica. Handover ignores replicas on the target.
fn evicted(view: &VolumeState<'_, '_>, replicas: &[ReplicaState<'_>]) -> Option<Problem> {
    let at_handover = view.moment() == Moment::Handover;
    let state = replicas.iter().find(|state| state.object.eviction_requested && !(at_handover && state.on_target))?;
    Some(pending_eviction(view, state))
}

/// Warns about missing replicas, or blocks if all healthy replicas are on the target.
fn incomplete(view: &VolumeState<'_, '_>, replicas: &[ReplicaState<'_>], only_here: bool) -> Problem {
    let wanted = view.volume.number_of_replicas;
    let count = replicas.iter().filter(|state| state.healthy).count();
    let (status, more) =
        if only_here { (Status::Block, format!(", all on {}", view.target())) } else { (Status::Warn, String::new()) };
    let expected = crate::text::count(wanted, "replica");
    let offline = match view.volume.offline_rebuilding.as_str() {
        "enabled" => Ok(true),
        "disabled" => Ok(false),
        _ => view.cluster.settings.flag("offline-replica-rebuilding", &view.volume.data_engine, false),
    };
    let cause = if offline == Ok(true) {
        "offline rebuilding has not restored it yet"
    } else {
        "it cannot rebuild until attached"
    };
    let drains = only_here && view.moment() == Moment::Start && view.cluster.input.strategy == Strategy::Drain;
    let refusal = match view.cluster.settings.drain_policy() {
        Ok((DrainPolicy::BlockIfLast, name)) if drains => format!("; node-drain-policy {name} also blocks the drain"),
        _ => String::new(),
    };
    let what = format!("is detached with {count} of {expected} healthy{more}: {cause}{refusal}");
    let evidence = view.evidence("healthy copies", count.to_string(), &wanted.to_string());
    let reason = Reason::LonghornDetachedIncomplete;
    let problem = view.problem(status, reason, &what, vec![evidence]);
    // A replica that has not failed is healthy again when its node returns. One is enough to lift a block.
    let intact =
        replicas.iter().filter(|state| state.object.has_data() && node_exists(view, &state.object.node)).count();
    if i64::try_from(intact).is_ok_and(|intact| intact >= wanted) || (only_here && intact > count) {
        return problem;
    }
    let outlook = if offline == Ok(false) {
        let needs = "the volume to be attached until it is rebuilt, or offline-replica-rebuilding enabled".to_owned();
        Remediation { needs, heals: SelfResolving::No, wait_ends: None }
    } else {
        remediation_for(view, reason)
    };
    let since = replicas.iter().filter_map(|state| state.object.failed_at.as_deref().copied()).max();
    Problem { since, outlook, ..problem }
}

fn node_exists(view: &VolumeState<'_, '_>, node: &str) -> bool {
    view.cluster.nodes.as_ref().is_some_and(|nodes| !nodes.is_gone(node))
}

/// The data returns with the node, so `single_replica` decides the result. Longhorn may still block the drain
/// indefinitely (ionfury/homelab#1648).
pub(super) fn only_on_target(view: &VolumeState<'_, '_>, reason: Reason, what: &str) -> Option<Problem> {
    let input = view.cluster.input;
    if view.moment() == Moment::Start && input.strategy == Strategy::Drain {
        let refused = blocked_drain(view, reason, &[]);
        if refused.is_some() {
            return refused;
        }
    }
    // A power-off can last long, so the data may stay offline.
    let status = match input.settings.longhorn.single_replica {
        SingleReplica::Allow => return None,
        SingleReplica::Warn if input.scope.name != POWER_OFF_SCOPE => Status::Warn,
        SingleReplica::Warn | SingleReplica::Block => Status::Block,
    };
    let evidence = view.evidence(format!("healthy replicas outside {}", view.target()), "0", ">= 1");
    Some(view.problem(status, reason, what, vec![evidence]))
}

fn blocked_drain(view: &VolumeState<'_, '_>, reason: Reason, others: &[&ReplicaState<'_>]) -> Option<Problem> {
    check_drain_policy(view, reason, others, |policy| policy == DrainPolicy::BlockIfLast)
}
