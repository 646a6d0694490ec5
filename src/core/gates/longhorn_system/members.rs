//! Checks Longhorn's nodes and their disks.

use super::scheduler::Scheduler;
use super::system::{Selection, System, label, not_true};
use crate::api::{Evidence, Moment, Reason, Status, Subject};
use crate::facts::longhorn::{Disk, Node, Replica, Volume};
use crate::gates::Problem;

pub(super) fn check(system: &System<'_>, selection: &Selection<'_>, problems: &mut Vec<Problem>) {
    for (name, member) in selection.nodes.iter().filter_map(|name| system.members.get_key_value(name)) {
        if system.is_checked(name) && member.metadata.deletion_timestamp.is_none() {
            check_node(system, member, problems);
        }
    }
    check_missing_nodes(system, selection, problems);
}

fn check_node(system: &System<'_>, member: &Node, problems: &mut Vec<Problem>) {
    let moment = system.input.moment;
    let ready = not_ready(system, member);
    let is_ready = ready.is_none();
    problems.extend(ready);
    // The disk status of a node that is not Ready is stale.
    if moment == Moment::Verify || !is_ready {
        return;
    }
    let target = system.is_target(&member.metadata.name);
    if moment == Moment::Settle && target && member.allow_scheduling {
        problems.extend(not_schedulable(member));
    }
    for disk in &member.disks {
        problems.extend(check_disk(system, member, disk));
    }
    problems.extend(evicting(system, member));
}

fn object(member: &Node) -> Subject {
    member.metadata.subject("Node")
}

fn not_ready(system: &System<'_>, member: &Node) -> Option<Problem> {
    let name = &member.metadata.name;
    let (value, since) = not_true(member.condition("Ready"))?;
    let message = if system.nodes.is_gone(name) {
        format!(
            "Longhorn node {name} does not exist in Kubernetes: {value}; if it will not return, delete it in \
             Longhorn"
        )
    } else {
        format!("Longhorn node {name} is not Ready: {value}")
    };
    let evidence = Evidence::new(object(member), "status.conditions[Ready]", value, "True");
    Some(Problem::block(Reason::LonghornNodeNotReady, message, evidence).since(since))
}

/// Reports a node that hosts Longhorn data but has no Longhorn Node. It cannot release a budget or accept replicas.
fn check_missing_nodes(system: &System<'_>, selection: &Selection<'_>, problems: &mut Vec<Problem>) {
    for node in &selection.nodes {
        let manager = system.managers_on(node).first().map(|manager| &manager.metadata.name);
        let replica = system.replicas_on(node).first().map(|replica| &replica.metadata.name);
        let Some(holder) = manager.or(replica) else { continue };
        // A deleted node is reported through its replicas and instance managers.
        let covered = node.is_empty() || system.has_member(node) || system.nodes.is_gone(node);
        if covered || !system.is_checked(node) {
            continue;
        }
        let message = format!("{holder} is on {node}, which is not a Longhorn node");
        let evidence = Evidence::new(Subject::node(node), "nodes.longhorn.io", "missing", "a Longhorn node");
        problems.push(Problem::block(Reason::LonghornNodeNotReady, message, evidence));
    }
}

/// After the uncordon, Longhorn can lag by its resync period of 30s.
fn not_schedulable(member: &Node) -> Option<Problem> {
    let name = &member.metadata.name;
    let (value, since) = not_true(member.condition("Schedulable"))?;
    let message = format!("Longhorn cannot schedule replicas on {name} yet: Schedulable is {value}");
    let evidence = Evidence::new(object(member), "status.conditions[Schedulable]", value, "True");
    Some(Problem::block(Reason::LonghornNotSchedulable, message, evidence).since(since))
}

/// A disk that is not Ready has no usable replicas. A full disk only warns at start, where `rebuild` decides whether
/// that matters. At settle it prevents the target's replicas from being rebuilt.
fn check_disk(system: &System<'_>, member: &Node, disk: &Disk) -> Option<Problem> {
    let (name, moment) = (&member.metadata.name, system.input.moment);
    let target = system.is_target(name);
    let label = format!("disk {} on {name}", disk.name);
    if disk.conditions.is_none() {
        let message = format!("Longhorn reports no status for {label}");
        let evidence = disk_evidence(member, disk, "Ready", "missing");
        return Some(Problem::unknown(Reason::LonghornDiskNotReady, message, evidence));
    }
    if let Some((value, since)) = not_true(disk.condition("Ready")) {
        // An unhealthy disk on the target must not block the maintenance that may fix it.
        let status = if target && moment == Moment::Start { Status::Warn } else { Status::Block };
        let message = format!("Longhorn {label} is not Ready: {value}");
        let problem =
            Problem::new(status, Reason::LonghornDiskNotReady, message, disk_evidence(member, disk, "Ready", &value));
        return Some(problem.since(since));
    }
    if !member.allow_scheduling || !disk.allow_scheduling || moment == Moment::Handover {
        return None;
    }
    let (value, since) = not_true(disk.condition("Schedulable"))?;
    let status = if target && moment == Moment::Settle { Status::Block } else { Status::Warn };
    let message = format!("Longhorn {label} accepts no new replicas: Schedulable is {value}");
    let problem = Problem::new(
        status,
        Reason::LonghornNotSchedulable,
        message,
        disk_evidence(member, disk, "Schedulable", &value),
    );
    Some(problem.since(since))
}

fn disk_evidence(member: &Node, disk: &Disk, condition: &str, value: &str) -> Evidence {
    Evidence::new(object(member), format!("status.diskStatus[{}].conditions[{condition}]", disk.name), value, "True")
}

/// Reports replicas that are being evicted from a node or a disk. An eviction request with no replicas left is
/// complete.
fn evicting(system: &System<'_>, member: &Node) -> Option<Problem> {
    let name = &member.metadata.name;
    let here = || system.replicas_on(name).iter();
    let (field, from, replicas): (_, _, Vec<&Replica>) = if member.eviction_requested && here().next().is_some() {
        ("spec.evictionRequested".to_owned(), name.clone(), here().copied().collect())
    } else if member.auto_evicting {
        ("status.autoEvicting".to_owned(), name.clone(), here().copied().collect())
    } else {
        let disk =
            member.disks.iter().find(|disk| disk.eviction_requested && here().any(|replica| disk.may_hold(replica)))?;
        let on_disk = here().copied().filter(|replica| disk.may_hold(replica)).collect();
        (format!("spec.disks[{}].evictionRequested", disk.name), format!("disk {} on {name}", disk.name), on_disk)
    };

    let message = format!("Longhorn is evicting replicas from {from} ({} remaining)", replicas.len());
    let evidence = Evidence::new(object(member), field, "true", "false, or no replicas remaining");
    // The drain policy withdraws its own request at the uncordon.
    let is_requested = member.eviction_requested || !member.auto_evicting;
    let stuck = if is_requested { replicas.iter().find_map(|replica| stranded(system, replica)) } else { None };
    let Some(volume) = stuck else {
        return Some(Problem::block(Reason::LonghornEvicting, message, evidence));
    };
    let message = format!("{message}, but no other node or disk can take that of volume {}", label(volume));
    let needs = format!("the eviction request of {from} to be withdrawn, or another node or disk");
    Some(Problem::block(Reason::LonghornEvicting, message, evidence).needs(needs).lasting())
}

/// The volume of an evicted replica, if it has too few others and Longhorn can schedule no more.
fn stranded<'a>(system: &System<'a>, replica: &Replica) -> Option<&'a Volume> {
    let volume = system.volume(&replica.volume)?;
    let others = system.replicas_of(volume).iter().filter(|other| other.metadata.name != replica.metadata.name);
    let placed = others.filter(|other| !other.node.is_empty() && other.failed_at.is_none());
    let locations: Vec<_> = placed.map(|other| (other.node.as_str(), other.disk.as_str())).collect();
    let has_enough = i64::try_from(locations.len()).is_ok_and(|count| count >= volume.number_of_replicas);
    (!has_enough && Scheduler::new(system).place(volume, &locations, true).is_err()).then_some(volume)
}
