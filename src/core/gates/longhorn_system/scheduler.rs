//! Predicts whether Longhorn can reuse a failed replica or schedule a new one.
//!
//! The rules follow `CheckAndReuseFailedReplica` and `FindDiskCandidates` in longhorn-manager's
//! `scheduler/replica_scheduler.go`.

use std::collections::BTreeMap;

use super::system::System;
use crate::api::{Evidence, Status, Subject};
use crate::facts::longhorn::{Disk, DiskSpace, Node, ProcessState, Replica, Volume};
use crate::gates::support::longhorn_settings::Setting;
use crate::gates::support::storage::runs_engine_image;

const MINIMAL_AVAILABLE: &str = "storage-minimal-available-percentage";
const OVER_PROVISIONING: &str = "storage-over-provisioning-percentage";

/// The field that prevents a rebuild.
#[derive(Debug)]
pub(super) struct LimitingField {
    /// Block, or unknown if the field is an unreadable setting.
    pub status: Status,
    pub evidence: Evidence,
}

impl std::fmt::Display for LimitingField {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Evidence { object, field, value, wanted } = &self.evidence;
        write!(f, "{field} of {object} is {value}, expected {wanted}")
    }
}

/// A node and one of its disks.
pub(super) type Location<'a> = (&'a str, &'a str);

fn obstacle(
    object: impl Into<Subject>,
    field: impl Into<String>,
    value: impl Into<String>,
    wanted: &str,
) -> LimitingField {
    LimitingField { status: Status::Block, evidence: Evidence::new(object, field, value, wanted) }
}

fn on_node(node: &Node, field: impl Into<String>, value: impl Into<String>, wanted: &str) -> LimitingField {
    obstacle(node.metadata.subject("Node"), field, value, wanted)
}

fn on_setting(name: &str, value: impl Into<String>, wanted: &str) -> LimitingField {
    obstacle(Subject::new("Setting", name), "value", value, wanted)
}

fn unreadable(name: &str, why: &str) -> LimitingField {
    LimitingField { status: Status::Unknown, ..on_setting(name, format!("unknown ({why})"), "a valid value") }
}

fn percent_of(bytes: i64, percentage: i64) -> i64 {
    bytes.saturating_mul(percentage) / 100
}

/// The requirement applies to new replicas. Longhorn reuses a failed one wherever it is.
fn check_topology(volume: &Volume, node: &Node) -> Result<(), LimitingField> {
    if volume.topology.is_empty() || volume.topology.iter().any(|domain| domain.contains(node)) {
        return Ok(());
    }
    let domains: Vec<String> = volume.topology.iter().map(ToString::to_string).collect();
    let wanted = format!("{} (spec.topologyRequirement of the volume)", domains.join(" or "));
    Err(on_node(node, "the topology", node.domain.to_string(), &wanted))
}

/// Longhorn's scheduler. It remembers its placements, because the volumes of a node compete for the same space.
pub(super) struct Scheduler<'s, 'a> {
    system: &'s System<'a>,
    /// The nominal and the actual bytes that were placed on each disk.
    placed: BTreeMap<Location<'a>, (i64, i64)>,
}

impl<'s, 'a> Scheduler<'s, 'a> {
    pub const fn new(system: &'s System<'a>) -> Self {
        Self { system, placed: BTreeMap::new() }
    }

    /// Checks that Longhorn rebuilds at all (`replenishReplicas`).
    pub fn check_enabled(&self, volume: &Volume) -> Result<(), LimitingField> {
        let name = "concurrent-replica-rebuild-per-node-limit";
        if self.number(name, volume, 5)? == 0 { Err(on_setting(name, "0", "at least 1")) } else { Ok(()) }
    }

    /// Checks that Longhorn reuses a replica on `node` after it has failed. `others` locates the replicas that the
    /// volume has by then.
    pub fn reuse(
        &self,
        volume: &Volume,
        replica: &Replica,
        node: &'a Node,
        others: &[Location<'_>],
    ) -> Result<Location<'a>, LimitingField> {
        match self.system.settings.reuse_disabled_by(&volume.data_engine) {
            Ok(None) => {}
            Ok(Some(name)) => return Err(on_setting(name, "false", "true for data engine v2")),
            Err(why) => return Err(unreadable("fast-replica-rebuild-enabled", &why)),
        }
        let object = || replica.metadata.subject("Replica");
        if replica.rebuild_retries >= Replica::MAX_REBUILD_RETRIES {
            let wanted = format!("less than {}", Replica::MAX_REBUILD_RETRIES);
            return Err(obstacle(object(), "spec.rebuildRetryCount", replica.rebuild_retries.to_string(), &wanted));
        }
        self.check_node(volume, node)?;
        let Some(disk) = node.disks.iter().find(|disk| disk.may_hold(replica)) else {
            return Err(obstacle(object(), "spec.diskID", &replica.disk, "a disk of its node"));
        };
        self.check_disk(volume, node, disk)?;
        // A disk that is only over-provisioned still takes back its own replicas.
        let over_provisioned =
            disk.condition("Schedulable").is_some_and(|condition| condition.reason == "DiskPressure");
        match disk.space {
            Some(space) if over_provisioned || disk.is("Schedulable") => {
                self.check_free(volume, node, disk, space, 0)?;
            }
            _ => check_condition(node, disk, "Schedulable")?,
        }
        // Zones do not matter here, because Longhorn only compares the nodes of failed replicas.
        let here: Vec<Location<'_>> = others.iter().copied().filter(|(name, _)| *name == node.metadata.name).collect();
        self.check_anti_affinity(volume, node, disk, &here)?;
        Ok((&node.metadata.name, &disk.uuid))
    }

    /// Schedules a new replica. The target is a candidate only if it `returns`. The error is the obstacle of the first
    /// node that has disks and no replica of the volume, if there is one.
    pub fn place(
        &mut self,
        volume: &Volume,
        others: &[Location<'_>],
        returns: bool,
    ) -> Result<Location<'a>, Option<LimitingField>> {
        let (system, mut first) = (self.system, None);
        for (name, node) in system.members.iter().map(|(name, node)| (*name, *node)) {
            if system.is_target(name) && !returns {
                continue;
            }
            for disk in &node.disks {
                match self.check_new(volume, node, disk, others) {
                    Ok(()) => {
                        let (nominal, actual) = self.placed.entry((name, &disk.uuid)).or_default();
                        *nominal = nominal.saturating_add(volume.size);
                        *actual = actual.saturating_add(volume.actual_size);
                        return Ok((name, &disk.uuid));
                    }
                    Err(_) if system.is_target(name) || others.iter().any(|(used, _)| *used == name) => {}
                    Err(why) => first = first.or(Some(why)),
                }
            }
        }
        Err(first)
    }

    fn check_new(
        &self,
        volume: &Volume,
        node: &Node,
        disk: &Disk,
        others: &[Location<'_>],
    ) -> Result<(), LimitingField> {
        self.check_anti_affinity(volume, node, disk, others)?;
        self.check_node(volume, node)?;
        check_topology(volume, node)?;
        if !self.system.is_target(&node.metadata.name) {
            self.check_available(volume, node)?;
        }
        self.check_disk(volume, node, disk)?;
        check_condition(node, disk, "Schedulable")?;
        let Some(space) = disk.space else { return Ok(()) };
        let location = (node.metadata.name.as_str(), disk.uuid.as_str());
        let (nominal, actual) = self.placed.get(&location).copied().unwrap_or_default();
        self.check_free(volume, node, disk, space, actual.saturating_add(volume.actual_size))?;
        let usable = space.maximum.saturating_sub(space.reserved);
        let limit = percent_of(usable, self.number(OVER_PROVISIONING, volume, 100)?);
        let most = limit.saturating_sub(nominal).saturating_sub(volume.size);
        if space.scheduled > most {
            let field = format!("status.diskStatus[{}].storageScheduled", disk.name);
            let wanted = format!("at most {most} ({OVER_PROVISIONING})");
            return Err(on_node(node, field, space.scheduled.to_string(), &wanted));
        }
        Ok(())
    }

    /// Checks the state of a node other than the target, which is expected to be available again after the run.
    fn check_available(&self, volume: &Volume, node: &Node) -> Result<(), LimitingField> {
        let name = node.metadata.name.as_str();
        if let Some(kind) = ["Ready", "Schedulable"].into_iter().find(|kind| !node.is(kind)) {
            return Err(on_node(node, format!("status.conditions[{kind}]"), "not True", "True"));
        }
        if !self.system.nodes.is_schedulable(name) {
            return Err(obstacle(Subject::node(name), "spec.unschedulable", "true", "false"));
        }
        let mut running = self.system.managers_on(name).iter().filter(|manager| manager.state == ProcessState::Running);
        if !running
            .any(|manager| manager.kind != "engine" && (manager.data_engine == "v2") == (volume.data_engine == "v2"))
        {
            return Err(on_node(node, "the instance manager", "not running", "one for the volume's data engine"));
        }
        Ok(())
    }

    fn check_node(&self, volume: &Volume, node: &Node) -> Result<(), LimitingField> {
        if node.metadata.deletion_timestamp.is_some() {
            return Err(on_node(node, "metadata.deletionTimestamp", "set", "not set"));
        }
        if !node.allow_scheduling {
            return Err(on_node(node, "spec.allowScheduling", "false", "true"));
        }
        if node.eviction_requested {
            return Err(on_node(node, "spec.evictionRequested", "true", "false"));
        }
        let of_image = self.system.backing_image(volume).map(|image| image.node_selector.as_slice());
        if let Some(wanted) = self.tag_mismatch(volume, &node.tags, &volume.node_selector, of_image, "node")? {
            return Err(on_node(node, "spec.tags", format!("[{}]", node.tags.join(", ")), &wanted));
        }
        self.check_engine_image(volume, &node.metadata.name)?;
        if self.system.is_target(&node.metadata.name) { self.check_manager_returns() } else { Ok(()) }
    }

    /// An engine image counts as deployed on the nodes on which its DaemonSet has a Ready pod (`syncNodeDeploymentMap`).
    fn check_engine_image(&self, volume: &Volume, node: &str) -> Result<(), LimitingField> {
        self.check_engine_image_state(volume)?;
        let mut images = self.system.incomplete_images.iter();
        let Some((set, _)) = images.find(|(set, ready)| runs_engine_image(volume, set) && !ready.contains(node)) else {
            return Ok(());
        };
        let object = set.metadata.subject("DaemonSet");
        Err(obstacle(object, format!("the engine image on {node}"), "not Ready", "Ready"))
    }

    /// In any other state, an engine image counts as deployed nowhere (`CheckEngineImageReadiness`).
    fn check_engine_image_state(&self, volume: &Volume) -> Result<(), LimitingField> {
        let (object, state) = match self.system.other_images.get(volume.image.as_str()) {
            Some(_) if volume.data_engine == "v2" => return Ok(()),
            Some(Some(image)) => (image.metadata.full_name(), image.state.as_str()),
            Some(None) => (volume.image.as_str().to_owned(), ""),
            None => return Ok(()),
        };
        if matches!(state, "deployed" | "deploying") {
            return Ok(());
        }
        let state = if state.is_empty() { "missing" } else { state };
        Err(obstacle(Subject::new("EngineImage", &object), "status.state", state, "deployed"))
    }

    /// A new instance manager pod gets the current node selector, even if the running pod has an older one.
    fn check_manager_returns(&self) -> Result<(), LimitingField> {
        let name = "system-managed-components-node-selector";
        let selector = match self.system.settings.get(name, "v1") {
            Setting::Value(selector) => selector,
            Setting::Missing => return Ok(()),
            Setting::Unreadable(why) => return Err(unreadable(name, &why)),
        };
        let Some(node) = self.system.nodes.get(self.system.input.target) else { return Ok(()) };
        let mut wanted = selector.split(';').filter_map(|pair| pair.split_once(':'));
        if wanted.all(|(key, value)| node.metadata.labels.get(key.trim()).is_some_and(|found| found == value.trim())) {
            return Ok(());
        }
        Err(on_setting(name, selector, &format!("labels that {} has", node.metadata.name)))
    }

    fn check_disk(&self, volume: &Volume, node: &Node, disk: &Disk) -> Result<(), LimitingField> {
        let field = |name: &str| format!("spec.disks[{}].{name}", disk.name);
        if !disk.allow_scheduling {
            return Err(on_node(node, field("allowScheduling"), "false", "true"));
        }
        if disk.eviction_requested {
            return Err(on_node(node, field("evictionRequested"), "true", "false"));
        }
        let kind = if volume.data_engine == "v2" { "block" } else { "filesystem" };
        if !disk.kind.is_empty() && disk.kind != kind && !self.has_replica_on(volume, disk) {
            return Err(on_node(node, field("diskType"), &disk.kind, kind));
        }
        let of_image = self.system.backing_image(volume).map(|image| image.disk_selector.as_slice());
        if let Some(wanted) = self.tag_mismatch(volume, &disk.tags, &volume.disk_selector, of_image, "disk")? {
            return Err(on_node(node, field("tags"), format!("[{}]", disk.tags.join(", ")), &wanted));
        }
        check_condition(node, disk, "Ready")
    }

    fn has_replica_on(&self, volume: &Volume, disk: &Disk) -> bool {
        self.system.replicas_of(volume).iter().any(|replica| replica.disk == disk.uuid)
    }

    /// Describes the expected tags if those of a node or disk do not satisfy the selectors of the volume and of its
    /// backing image.
    fn tag_mismatch(
        &self,
        volume: &Volume,
        tags: &[String],
        own: &[String],
        of_image: Option<&[String]>,
        kind: &str,
    ) -> Result<Option<String>, LimitingField> {
        for (selector, owner) in [(own, "volume")].into_iter().chain(of_image.map(|tags| (tags, "backing image"))) {
            if selector.is_empty() && !tags.is_empty() {
                let name = format!("allow-empty-{kind}-selector-volume");
                if !self.flag(&name, volume, true)? {
                    return Ok(Some(format!("no tags ({name} is false)")));
                }
            }
            if !selector.iter().all(|tag| tags.contains(tag)) {
                return Ok(Some(format!("[{}] (spec.{kind}Selector of the {owner})", selector.join(", "))));
            }
        }
        Ok(None)
    }

    /// Checks that the disk keeps its minimum of free space after it receives `bytes`.
    fn check_free(
        &self,
        volume: &Volume,
        node: &Node,
        disk: &Disk,
        space: DiskSpace,
        bytes: i64,
    ) -> Result<(), LimitingField> {
        let percentage = self.number(MINIMAL_AVAILABLE, volume, 25)?;
        let least = percent_of(space.maximum, percentage).saturating_add(bytes);
        if space.available > least {
            return Ok(());
        }
        let field = format!("status.diskStatus[{}].storageAvailable", disk.name);
        let wanted = format!("more than {least} ({MINIMAL_AVAILABLE} is {percentage})");
        Err(on_node(node, field, space.available.to_string(), &wanted))
    }

    /// Checks whether a replica may share a node, zone or disk with the other replicas. Nodes without a zone count as
    /// one zone.
    fn check_anti_affinity(
        &self,
        volume: &Volume,
        node: &Node,
        disk: &Disk,
        others: &[Location<'_>],
    ) -> Result<(), LimitingField> {
        let name = node.metadata.name.as_str();
        let shares_node = others.iter().any(|(other, _)| *other == name);
        let shares_zone = others.iter().any(|(other, _)| self.occupies_zone_of(other, node));
        let shares_disk = others.iter().any(|(other, uuid)| *other == name && *uuid == disk.uuid);
        let rules = [
            (shares_node, &volume.soft_anti_affinity, "", "replica-soft-anti-affinity", false),
            (shares_zone, &volume.zone_soft_anti_affinity, "Zone", "replica-zone-soft-anti-affinity", true),
            (shares_disk, &volume.disk_soft_anti_affinity, "Disk", "replica-disk-soft-anti-affinity", true),
        ];
        for (_, own, level, setting, default) in rules.into_iter().filter(|rule| rule.0) {
            if own == "disabled" {
                let field = format!("spec.replica{level}SoftAntiAffinity");
                return Err(obstacle(volume.metadata.subject("Volume"), field, own, "enabled"));
            }
            if own != "enabled" && !self.flag(setting, volume, default)? {
                return Err(on_setting(setting, "false", "true"));
            }
        }
        Ok(())
    }

    /// Longhorn ignores the zones of nodes that it cannot schedule on.
    fn occupies_zone_of(&self, other: &str, node: &Node) -> bool {
        let Some(other) = self.system.members.get(other) else { return false };
        other.domain.zone == node.domain.zone && other.allow_scheduling && other.is("Schedulable")
    }

    fn number(&self, name: &str, volume: &Volume, default: i64) -> Result<i64, LimitingField> {
        self.system.settings.number(name, &volume.data_engine, default).map_err(|why| unreadable(name, &why))
    }

    fn flag(&self, name: &str, volume: &Volume, default: bool) -> Result<bool, LimitingField> {
        self.system.settings.flag(name, &volume.data_engine, default).map_err(|why| unreadable(name, &why))
    }
}

fn check_condition(node: &Node, disk: &Disk, kind: &str) -> Result<(), LimitingField> {
    let Some((value, _)) = super::system::not_true(disk.condition(kind)) else { return Ok(()) };
    Err(on_node(node, format!("status.diskStatus[{}].conditions[{kind}]", disk.name), value, "True"))
}

/// The locations of a volume's healthy replicas outside the target.
pub(super) fn locations_elsewhere<'a>(system: &System<'a>, volume: &Volume) -> Vec<Location<'a>> {
    let replicas = system.replicas_of(volume).iter().copied();
    let others = replicas.filter(|replica| replica.has_data() && !system.is_target(&replica.node));
    others.map(|replica| (replica.node.as_str(), replica.disk.as_str())).collect()
}
