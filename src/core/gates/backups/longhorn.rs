//! Longhorn's own backups and restores, and what else it copies.

use std::collections::{BTreeMap, BTreeSet};

use super::super::support::storage::required;
use super::super::{Draft, GateInput};
use super::{Job, add_block, optional};
use crate::api::{Evidence, Moment, Reason, SourceId, Strategy};
use crate::facts::backup::Progress;
use crate::facts::longhorn::Volume;
use crate::facts::{Facts, Metadata};

/// States in which nothing happens any more; `Unknown` is final too (longhorn-manager, `backupInFinalState`).
const FINAL_STATES: &[&str] = &["Completed", "Error", "Unknown", "Deleting"];
/// The same of system backups and restores.
const SYSTEM_FINAL_STATES: &[&str] = &["Ready", "Completed", "Error", "Deleting"];
/// Types of tickets that are work in progress, and what it is.
const OPERATION_TICKETS: &[(&str, &str)] = &[
    ("snapshot-controller", "takes a snapshot of"),
    ("backup-controller", "backs up"),
    ("clone-controller", "copies"),
    ("volume-clone-controller", "copies"),
    ("restore-controller", "restores"),
    ("volume-restore-controller", "restores"),
    ("bim-ds-controller", "makes a backing image of"),
];

/// The volumes by name, and of those that something is at work on the nodes of their replicas.
struct Placement<'a> {
    volumes: BTreeMap<&'a str, &'a Volume>,
    replicas: BTreeMap<&'a str, BTreeSet<&'a str>>,
    complete: bool,
}

/// Whether Longhorn is installed.
pub(super) fn check<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>) -> bool {
    let facts = input.facts;
    // Before 1.5, 1.4 and 1.3 there are no such kinds; volumes there are in every release.
    let Some(volumes) = optional(draft, SourceId::LonghornVolumes, &facts.longhorn_volumes) else { return false };
    let because = "Longhorn is installed";
    let complete = facts.longhorn_volumes.known().is_some_and(|all| all.len() == volumes.len());
    let busy = busy_volumes(facts);
    let mut places = Placement {
        volumes: volumes.into_iter().map(|volume| (volume.metadata.name.as_str(), volume)).collect(),
        replicas: BTreeMap::new(),
        complete,
    };
    if let Some(replicas) = required(draft, SourceId::LonghornReplicas, &facts.longhorn_replicas, because) {
        for replica in replicas.items.into_iter().filter(|replica| busy.contains(replica.volume.as_str())) {
            places.replicas.entry(&replica.volume).or_default().insert(&replica.node);
        }
    }
    check_engines(draft, input, &places);
    check_tickets(draft, input, &places);
    for backup in optional(draft, SourceId::LonghornBackups, &facts.longhorn_backups).unwrap_or_default() {
        if !FINAL_STATES.contains(&backup.progress.phase.as_str()) && places.involves_target(input, &backup.subject) {
            let about =
                if backup.subject.is_empty() { String::new() } else { format!(" of volume {}", backup.subject) };
            report(draft, "Backup", &backup.metadata, &backup.progress, about, Reason::BackupRunning);
        }
    }
    let system_backups = optional(draft, SourceId::LonghornSystemBackups, &facts.longhorn_system_backups);
    let system_restores = optional(draft, SourceId::LonghornSystemRestores, &facts.longhorn_system_restores);
    if input.moment == Moment::Start {
        let works = |progress: &Progress| !SYSTEM_FINAL_STATES.contains(&progress.phase.as_str());
        for one in system_restores.into_iter().flatten().filter(|one| works(&one.progress)) {
            report(draft, "SystemRestore", &one.metadata, &one.progress, String::new(), Reason::RestoreRunning);
        }
        for one in system_backups.into_iter().flatten().filter(|one| works(&one.progress)) {
            report(draft, "SystemBackup", &one.metadata, &one.progress, String::new(), Reason::BackupRunning);
        }
    }
    true
}

/// The volumes that are being backed up or purged.
fn busy_volumes(facts: &Facts) -> BTreeSet<&str> {
    let engines = facts.longhorn_engines.good().filter(|one| !one.backing_up.is_empty() || !one.purging.is_empty());
    let backups = facts.longhorn_backups.good().filter(|one| !FINAL_STATES.contains(&one.progress.phase.as_str()));
    engines.map(|engine| engine.volume.as_str()).chain(backups.map(|backup| backup.subject.as_str())).collect()
}

/// The nodes of those volumes, and of tickets that are work.
pub(super) fn busy_nodes(facts: &Facts) -> Vec<&str> {
    let busy = busy_volumes(facts);
    let volumes = facts.longhorn_volumes.good().filter(|volume| busy.contains(volume.metadata.name.as_str()));
    let replicas = facts.longhorn_replicas.good().filter(|replica| busy.contains(replica.volume.as_str()));
    let tickets = facts.longhorn_attachments.good().flat_map(|attachment| &attachment.tickets);
    let tickets = tickets.filter(|ticket| OPERATION_TICKETS.iter().any(|(kind, _)| *kind == ticket.kind));
    let nodes = volumes.map(|volume| &volume.current_node).chain(replicas.map(|replica| &replica.node));
    nodes.chain(tickets.map(|ticket| &ticket.node)).map(String::as_str).collect()
}

fn report(draft: &mut Draft<'_>, kind: &str, metadata: &Metadata, progress: &Progress, about: String, reason: Reason) {
    Job { kind, tool: "Longhorn", metadata, progress, field: "status.state", about, reason }.report(draft);
}

impl Placement<'_> {
    /// Whether a volume has its engine on the target; at the start also whether it has a replica there. One that does
    /// not tell, or that could not be read, may.
    fn involves_target(&self, input: &GateInput<'_>, name: &str) -> bool {
        let target = input.target;
        let Some(volume) = self.volumes.get(name) else { return name.is_empty() || !self.complete };
        let replica = self.replicas.get(name).is_some_and(|nodes| nodes.contains(target));
        // Attached, or about to be, and not telling where: it may be here.
        let attached = volume.current_node == target || (volume.current_node.is_empty() && volume.state != "detached");
        attached || (input.moment == Moment::Start && replica)
    }
}

/// What engines are at: backups that no object tells of yet, and snapshots that are being merged.
fn check_engines<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>, places: &Placement<'a>) {
    let because = "Longhorn is installed";
    let Some(engines) = required(draft, SourceId::LonghornEngines, &input.facts.longhorn_engines, because) else {
        return;
    };
    for engine in engines.items {
        if !places.involves_target(input, &engine.volume) {
            continue;
        }
        let object = format!("Engine {}", engine.metadata.full_name());
        if let Some(backup) = engine.backing_up.first() {
            let message = format!("Longhorn's engine of volume {} makes backup {backup}", engine.volume);
            let evidence = Evidence::new(&object, "status.backupStatus", backup, "complete");
            add_block(draft, Reason::BackupRunning, message, None, evidence);
        }
        if let Some(address) = engine.purging.first() {
            let message = format!("Longhorn merges snapshots of volume {} at {address}", engine.volume);
            let evidence = Evidence::new(&object, "status.purgeStatus", address, "not purging");
            add_block(draft, Reason::LonghornWorkOnTarget, message, None, evidence);
        }
    }
}

/// Work for which Longhorn has attached a volume to the target.
fn check_tickets<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>, places: &Placement<'a>) {
    let attachments = optional(draft, SourceId::LonghornAttachments, &input.facts.longhorn_attachments);
    for attachment in attachments.unwrap_or_default() {
        for ticket in attachment.tickets.iter().filter(|ticket| ticket.node == input.target) {
            let Some((kind, work)) = OPERATION_TICKETS.iter().find(|(kind, _)| *kind == ticket.kind) else { continue };
            // A standby volume has this ticket all its life; whether it restores now, gate `longhorn-volumes` tells. It
            // still counts before a drain, since no eviction takes its engine off the node.
            let standby = places.volumes.get(attachment.volume.as_str()).is_some_and(|volume| volume.standby);
            if standby && kind.ends_with("restore-controller") && input.strategy == Strategy::CordonOnly {
                continue;
            }
            let message = format!("Longhorn {work} volume {} on {}", attachment.volume, input.target);
            let object = format!("VolumeAttachment {}", attachment.metadata.full_name());
            let evidence = Evidence::new(object, "spec.attachmentTickets", *kind, "no such ticket on the target");
            add_block(draft, Reason::LonghornWorkOnTarget, message, None, evidence);
        }
    }
}
