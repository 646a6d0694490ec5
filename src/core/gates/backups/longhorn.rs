//! Checks Longhorn's backups, restores and other data operations.

use std::collections::{BTreeMap, BTreeSet};

use super::{Job, abandoned, add_block, optional};
use crate::api::{Evidence, Moment, Reason, SourceId, Strategy};
use crate::facts::backup::Progress;
use crate::facts::longhorn::{AttachState, Attachment, Ticket, Volume};
use crate::facts::{Facts, Metadata};
use crate::gates::support::storage::required;
use crate::gates::{Check, GateInput, Problem};

/// The final states of a backup, including `Unknown` (`backupInFinalState` in longhorn-manager).
const FINAL_STATES: &[&str] = &["Completed", "Error", "Unknown", "Deleting"];
/// The final states of a system backup or restore.
const SYSTEM_FINAL_STATES: &[&str] = &["Ready", "Completed", "Error", "Deleting"];
/// The type of the attachment ticket that every unfinished backup has, whether or not it makes progress.
const BACKUP_TICKET: &str = "backup-controller";
/// The type of the ticket of a snapshot, which can outlast it.
const SNAPSHOT_TICKET: &str = "snapshot-controller";
/// Attachment ticket types that indicate an operation in progress, each with its wording.
const OPERATION_TICKETS: &[(&str, &str)] = &[
    (SNAPSHOT_TICKET, "is taking a snapshot of"),
    (BACKUP_TICKET, "is backing up"),
    ("clone-controller", "is cloning"),
    ("volume-clone-controller", "is cloning"),
    ("restore-controller", "is restoring"),
    ("volume-restore-controller", "is restoring"),
    ("bim-ds-controller", "is creating a backing image from"),
];

/// The volumes by name, and the replica nodes of each busy volume.
struct Placement<'a> {
    volumes: BTreeMap<&'a str, &'a Volume>,
    replicas: BTreeMap<&'a str, BTreeSet<&'a str>>,
    complete: bool,
}

/// Checks Longhorn and returns whether it is installed.
pub(super) fn check<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) -> bool {
    let facts = input.facts;
    // Detect Longhorn by its volumes, which every release has. The other kinds were added in 1.3, 1.4 and 1.5.
    let Some(volumes) = optional(check, SourceId::LonghornVolumes, &facts.longhorn_volumes) else { return false };
    let because = "Longhorn is installed";
    let complete = facts.longhorn_volumes.known().is_some_and(|all| all.len() == volumes.len());
    let busy = busy_volumes(facts);
    let mut placement = Placement {
        volumes: volumes.into_iter().map(|volume| (volume.metadata.name.as_str(), volume)).collect(),
        replicas: BTreeMap::new(),
        complete,
    };
    if let Some(replicas) = required(check, SourceId::LonghornReplicas, &facts.longhorn_replicas, because) {
        for replica in replicas.items.into_iter().filter(|replica| busy.contains(replica.volume.as_str())) {
            placement.replicas.entry(&replica.volume).or_default().insert(&replica.node);
        }
    }
    check_engines(check, input, &placement);
    let mut abandoned_backups = BTreeMap::new();
    for backup in optional(check, SourceId::LonghornBackups, &facts.longhorn_backups).unwrap_or_default() {
        if !FINAL_STATES.contains(&backup.progress.phase.as_str()) && placement.involves_target(input, &backup.subject)
        {
            let about =
                if backup.subject.is_empty() { String::new() } else { format!(" of volume {}", backup.subject) };
            let same = facts.longhorn_backups.valid().filter(|other| other.subject == backup.subject);
            let last_success = abandoned::last_success(same.map(|other| &other.progress), "Completed");
            let job = job("Backup", &backup.metadata, &backup.progress, Reason::BackupRunning);
            let job = Job { about, last_success, ..job };
            job.report(check, input.now);
            if job.why_abandoned(input.now).is_some() {
                abandoned_backups.insert(backup.subject.as_str(), &backup.metadata);
            }
        }
    }
    check_tickets(check, input, &placement, &abandoned_backups);
    let system_backups = optional(check, SourceId::LonghornSystemBackups, &facts.longhorn_system_backups);
    let system_restores = optional(check, SourceId::LonghornSystemRestores, &facts.longhorn_system_restores);
    if input.moment == Moment::Start {
        for restore in system_restores.into_iter().flatten().filter(|other| is_system_job_running(&other.progress)) {
            job("SystemRestore", &restore.metadata, &restore.progress, Reason::RestoreRunning).report(check, input.now);
        }
        let last_success =
            abandoned::last_success(facts.longhorn_system_backups.valid().map(|backup| &backup.progress), "Ready");
        for backup in system_backups.into_iter().flatten().filter(|other| is_system_job_running(&other.progress)) {
            let job = job("SystemBackup", &backup.metadata, &backup.progress, Reason::BackupRunning);
            Job { last_success, ..job }.report(check, input.now);
        }
    }
    true
}

fn is_system_job_running(progress: &Progress) -> bool {
    !SYSTEM_FINAL_STATES.contains(&progress.phase.as_str())
}

/// The volumes that are being backed up or purged.
fn busy_volumes(facts: &Facts) -> BTreeSet<&str> {
    let engines =
        facts.longhorn_engines.valid().filter(|engine| !engine.backing_up.is_empty() || !engine.purging.is_empty());
    let backups =
        facts.longhorn_backups.valid().filter(|backup| !FINAL_STATES.contains(&backup.progress.phase.as_str()));
    engines.map(|engine| engine.volume.as_str()).chain(backups.map(|backup| backup.subject.as_str())).collect()
}

/// The nodes that host a busy volume or have a ticket for an operation.
pub(super) fn busy_nodes(facts: &Facts) -> Vec<&str> {
    let busy = busy_volumes(facts);
    let volumes = facts.longhorn_volumes.valid().filter(|volume| busy.contains(volume.metadata.name.as_str()));
    let replicas = facts.longhorn_replicas.valid().filter(|replica| busy.contains(replica.volume.as_str()));
    let tickets = facts.longhorn_attachments.valid().flat_map(|attachment| &attachment.tickets);
    let tickets = tickets.filter(|ticket| OPERATION_TICKETS.iter().any(|(kind, _)| *kind == ticket.kind));
    let nodes = volumes.map(|volume| &volume.current_node).chain(replicas.map(|replica| &replica.node));
    nodes.chain(tickets.map(|ticket| &ticket.node)).map(|node| node.as_str()).collect()
}

const fn job<'a>(kind: &'a str, metadata: &'a Metadata, progress: &'a Progress, reason: Reason) -> Job<'a> {
    let (tool, field) = ("Longhorn", "status.state");
    Job { kind, tool, metadata, progress, field, about: String::new(), reason, last_success: None }
}

impl Placement<'_> {
    /// Whether a volume has its engine on the target or, at start, a replica there. A volume that is unnamed or
    /// unreadable is assumed to.
    fn involves_target(&self, input: &GateInput<'_>, name: &str) -> bool {
        let target = input.target;
        let Some(volume) = self.volumes.get(name) else { return name.is_empty() || !self.complete };
        let replica = self.replicas.get(name).is_some_and(|nodes| nodes.contains(target));
        // A volume that is not detached and reports no node may be on the target.
        let attached =
            volume.current_node == target || (volume.current_node.is_empty() && volume.state != AttachState::Detached);
        attached || (input.moment == Moment::Start && replica)
    }
}

/// Checks engines for backups that have no Backup object yet, and for snapshot purges.
fn check_engines<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>, placement: &Placement<'a>) {
    let because = "Longhorn is installed";
    let Some(engines) = required(check, SourceId::LonghornEngines, &input.facts.longhorn_engines, because) else {
        return;
    };
    for engine in engines.items {
        if !placement.involves_target(input, &engine.volume) {
            continue;
        }
        let object = engine.metadata.subject("Engine");
        if let Some(backup) = engine.backing_up.first() {
            let message = format!("the Longhorn engine of volume {} is creating backup {backup}", engine.volume);
            let evidence = Evidence::new(&object, "status.backupStatus", backup, "complete");
            add_block(check, Reason::BackupRunning, message, None, evidence);
        }
        if let Some(address) = engine.purging.first() {
            let message = format!("Longhorn is purging snapshots of volume {} at {address}", engine.volume);
            let evidence = Evidence::new(&object, "status.purgeStatus", address, "not purging");
            add_block(check, Reason::LonghornWorkOnTarget, message, None, evidence);
        }
    }
}

/// Whether a pod will take the volume to another node. Longhorn interrupts the ticket of a backup or a snapshot only for that
/// (`shouldDoDetach` in longhorn-manager).
fn leaves_with_pod(input: &GateInput<'_>, attachment: &Attachment, claim: Option<&str>) -> bool {
    let (namespace, claim) = claim.and_then(|claim| claim.split_once('/')).unwrap_or_default();
    let mut pinned =
        input.facts.target_pods.valid().filter(|pod| pod.is_live() && pod.placement.names_only(input.target));
    attachment.tickets.iter().any(Ticket::is_for_pod)
        && !pinned.any(|pod| pod.metadata.namespace == namespace && pod.placement.claims.iter().any(|one| one == claim))
}

/// Checks for operations for which Longhorn has attached a volume to the target. `abandoned_backups` is keyed by volume.
fn check_tickets<'a>(
    check: &mut Check<'a>,
    input: &'a GateInput<'a>,
    placement: &Placement<'a>,
    abandoned_backups: &BTreeMap<&str, &Metadata>,
) {
    let attachments = optional(check, SourceId::LonghornAttachments, &input.facts.longhorn_attachments);
    for attachment in attachments.unwrap_or_default() {
        let volume = placement.volumes.get(attachment.volume.as_str());
        let claim = volume.and_then(|volume| volume.claim.as_deref());
        for ticket in attachment.tickets.iter().filter(|ticket| ticket.node == input.target) {
            let Some((kind, work)) = OPERATION_TICKETS.iter().find(|(kind, _)| *kind == ticket.kind) else { continue };
            // A standby volume always has this ticket, and gate `longhorn-volumes` reports an active restore. The
            // ticket still counts before a drain, because no eviction moves the engine off the node.
            let permanent = volume.is_some_and(|volume| volume.standby) && kind.ends_with("restore-controller");
            if permanent && input.strategy == Strategy::CordonOnly {
                continue;
            }
            let abandoned =
                if *kind == BACKUP_TICKET { abandoned_backups.get(attachment.volume.as_str()) } else { None };
            let is_old = !permanent && abandoned::why(ticket.satisfied_at, None, input.now).is_some();
            let is_interruptible = [BACKUP_TICKET, SNAPSHOT_TICKET].contains(kind);
            if (abandoned.is_some() || is_old) && is_interruptible && leaves_with_pod(input, attachment, claim) {
                continue;
            }

            let work = match abandoned {
                Some(_) => "has an abandoned backup that holds",
                None if is_old => "has an old attachment ticket that holds",
                None => work,
            };
            let claim = claim.map_or_default(|claim| format!(" (claim {claim})"));
            let message = format!("Longhorn {work} volume {} on {}{claim}", attachment.volume, input.target);
            let object = attachment.metadata.subject("VolumeAttachment");
            let evidence = Evidence::new(object, "spec.attachmentTickets", *kind, "no such ticket on the target");
            let problem = Problem::block(Reason::LonghornWorkOnTarget, message, evidence);
            check.push(match abandoned {
                Some(backup) => problem.needs(format!("Backup {} to be deleted", backup.full_name())).lasting(),
                None if permanent => {
                    problem.needs("the standby volume to be activated, deleted or attached to another node").lasting()
                }
                None if is_old => {
                    let name = attachment.metadata.full_name();
                    let needs =
                        format!("the ticket of type {kind} to be removed from Longhorn's VolumeAttachment {name}");
                    problem.since(ticket.satisfied_at).needs(needs).lasting()
                }
                None => problem,
            });
        }
    }
}
