//! Longhorn's nodes and disks, instance managers and volume attachments.

use jiff::Timestamp;

use super::{
    Condition, Fields, Malformed, MinimalMetadata, ProcessState, Replica, Source, SourceSpec, conditions, spec,
};
use crate::api::{Lenient, SourceId};
use crate::facts::{SharedString, TriState};

/// A node as Longhorn sees it (`nodes.longhorn.io`); its name is that of the Kubernetes Node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    /// Name, deletion.
    pub metadata: MinimalMetadata,
    /// `spec.allowScheduling`: new replicas may be placed on it.
    pub allow_scheduling: bool,
    /// `spec.evictionRequested`: the node's replicas must move elsewhere.
    pub eviction_requested: bool,
    /// `status.autoEvicting` (1.6): Longhorn moves its replicas away because of the drain policy; absent means false.
    pub auto_evicting: bool,
    /// `spec.tags`
    pub tags: Vec<String>,
    /// `status.zone` and `status.region`.
    pub domain: FailureDomain,
    /// The Ready and Schedulable conditions.
    pub conditions: Vec<Condition>,
    /// `spec.disks` with `status.diskStatus`, by name.
    pub disks: Vec<Disk>,
}

/// A zone and a region. Each is empty if it is not set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailureDomain {
    /// The zone.
    pub zone: SharedString,
    /// The region.
    pub region: SharedString,
}

impl FailureDomain {
    /// Reads a term of a volume's requirement. A missing part would widen it.
    pub(super) fn required(term: &Fields<'_>) -> Result<Self, Malformed> {
        Ok(Self { zone: term.str("zone")?.into(), region: term.str("region")?.into() })
    }

    /// Whether the node has each part that is set here (`NodeMatchesTopologyRequirement`).
    pub fn contains(&self, node: &Node) -> bool {
        (self.zone.is_empty() || self.zone == node.domain.zone)
            && (self.region.is_empty() || self.region == node.domain.region)
    }
}

impl std::fmt::Display for FailureDomain {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (self.zone.as_str(), self.region.as_str()) {
            ("", "") => f.write_str("not set"),
            (zone, "") => write!(f, "zone {zone}"),
            ("", region) => write!(f, "region {region}"),
            (zone, region) => write!(f, "zone {zone} in region {region}"),
        }
    }
}

/// A disk of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Disk {
    /// The disk's name, which is its key in both maps.
    pub name: String,
    /// `spec.disks.allowScheduling`
    pub allow_scheduling: bool,
    /// `spec.disks.evictionRequested`
    pub eviction_requested: bool,
    /// `status.diskStatus.diskUUID`, which a replica's `spec.diskID` refers to. Empty before the first report.
    pub uuid: SharedString,
    /// `status.diskStatus.conditions`: Ready, Schedulable; none before the first report.
    pub conditions: Option<Vec<Condition>>,
    /// `spec.disks.path`
    pub path: SharedString,
    /// `spec.disks.tags`
    pub tags: Vec<String>,
    /// `spec.disks.diskType`: filesystem or block; empty before 1.5.
    pub kind: SharedString,
    /// The disk's capacity and usage, if reported.
    pub space: Option<DiskSpace>,
}

/// The capacity and usage of a disk, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskSpace {
    /// `status.diskStatus.storageMaximum`
    pub maximum: i64,
    /// `status.diskStatus.storageAvailable`
    pub available: i64,
    /// `status.diskStatus.storageScheduled`: the nominal size of the disk's replicas.
    pub scheduled: i64,
    /// `spec.disks.storageReserved`
    pub reserved: i64,
}

impl DiskSpace {
    fn decode(spec: &Fields<'_>, status: &Fields<'_>) -> Result<Option<Self>, Malformed> {
        let scheduled = status.optional_i64("storageScheduled")?.unwrap_or_default();
        let reserved = spec.optional_i64("storageReserved")?.unwrap_or_default();
        match (status.optional_i64("storageMaximum")?, status.optional_i64("storageAvailable")?) {
            (Some(maximum), Some(available)) => Ok(Some(Self { maximum, available, scheduled, reserved })),
            _ => Ok(None),
        }
    }
}

fn condition<'a>(conditions: &'a [Condition], kind: &str) -> Option<&'a Condition> {
    conditions.iter().find(|condition| condition.kind == kind)
}

impl Node {
    /// The condition of a type.
    pub fn condition(&self, kind: &str) -> Option<&Condition> {
        condition(&self.conditions, kind)
    }

    /// Whether a condition is True.
    pub fn is(&self, kind: &str) -> bool {
        self.condition(kind).is_some_and(|condition| condition.status == TriState::True)
    }
}

impl Disk {
    /// Whether a replica of the disk's node may be on this disk. A missing UUID on either side matches.
    #[must_use]
    pub fn may_hold(&self, replica: &Replica) -> bool {
        self.uuid.is_empty() || replica.disk.is_empty() || replica.disk == self.uuid
    }

    /// The condition of a type.
    pub fn condition(&self, kind: &str) -> Option<&Condition> {
        condition(self.conditions.as_deref()?, kind)
    }

    /// Whether a condition is True.
    pub fn is(&self, kind: &str) -> bool {
        self.condition(kind).is_some_and(|condition| condition.status == TriState::True)
    }
}

impl Source for Node {
    const SPEC: SourceSpec = spec(SourceId::LonghornNodes, "Node", "nodes");

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let (spec, status) = (root.object("spec")?, root.object("status")?);
        let reported = status.members("diskStatus")?;
        let mut disks = Vec::with_capacity(reported.len());
        for (name, disk) in spec.members("disks")? {
            let report = reported.iter().find(|(reported, _)| *reported == name).map(|(_, report)| report);
            disks.push(Disk {
                name: name.to_owned(),
                allow_scheduling: disk.bool("allowScheduling")?,
                eviction_requested: disk.bool("evictionRequested")?,
                uuid: report.map_or(Ok(SharedString::default()), |report| report.shared_str("diskUUID"))?,
                conditions: report.map(Condition::list).transpose()?,
                path: disk.shared_str("path")?,
                tags: disk.strings("tags")?,
                kind: disk.shared_str("diskType")?,
                space: report.map_or(Ok(None), |report| DiskSpace::decode(&disk, report))?,
            });
        }
        Ok(Self {
            metadata: MinimalMetadata::decode(root)?,
            allow_scheduling: spec.bool("allowScheduling")?,
            eviction_requested: spec.bool("evictionRequested")?,
            auto_evicting: status.optional_bool("autoEvicting")?.unwrap_or(false),
            tags: spec.strings("tags")?,
            domain: FailureDomain { zone: status.shared_str("zone")?, region: status.shared_str("region")? },
            conditions: conditions(&status, &["Ready", "Schedulable"])?,
            disks,
        })
    }
}

/// An instance manager: the pod that runs the engines and replicas of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InstanceManager {
    /// Name and deletion time. Its pod and PodDisruptionBudget have the same name.
    pub metadata: MinimalMetadata,
    /// `spec.nodeID`
    pub node: SharedString,
    /// `spec.type`: aio; engine or replica before 1.5.
    pub kind: SharedString,
    /// `spec.dataEngine`: v1 or v2; empty before 1.6 means v1.
    pub data_engine: SharedString,
    /// `status.currentState`: running, stopped, starting, error or unknown.
    pub state: Lenient<ProcessState>,
    /// Names of the listed engines, running or not, from `status.instanceEngines` and from `status.instances` (removed
    /// in 1.11). The PodDisruptionBudget remains while any is listed.
    pub engines: Vec<String>,
    /// Whether it lists any instance at all.
    pub has_instances: bool,
}

impl Source for InstanceManager {
    const SPEC: SourceSpec = spec(SourceId::LonghornInstanceManagers, "InstanceManager", "instancemanagers");

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let (spec, status) = (root.object("spec")?, root.object("status")?);
        let kind = SharedString::from(spec.str("type")?);
        // Before 1.5, one map held all instances of the manager's type. Later it holds leftovers, which are usually
        // engines.
        let old = member_names(&status, "instances")?;
        let mut engines = member_names(&status, "instanceEngines")?;
        let others = [member_names(&status, "instanceReplicas")?, member_names(&status, "instanceEngineFrontends")?];
        let has_instances = !old.is_empty() || !engines.is_empty() || others.iter().any(|map| !map.is_empty());
        if kind != "replica" {
            engines.extend(old);
        }
        engines.sort();
        engines.dedup();
        engines.shrink_to_fit();
        Ok(Self {
            metadata: MinimalMetadata::decode(root)?,
            node: spec.str("nodeID")?.into(),
            kind,
            data_engine: spec.shared_str("dataEngine")?,
            state: status.str("currentState")?.into(),
            engines,
            has_instances,
        })
    }
}

fn member_names(status: &Fields<'_>, key: &str) -> Result<Vec<String>, Malformed> {
    Ok(status.members(key)?.into_iter().map(|(name, _)| name.to_owned()).collect())
}

/// The attachment requests for a volume (`volumeattachments.longhorn.io`, since 1.5). This is not the `storage.k8s.io`
/// kind of the same name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attachment {
    /// Name, deletion.
    pub metadata: MinimalMetadata,
    /// `spec.volume`
    pub volume: SharedString,
    /// `spec.attachmentTickets`
    pub tickets: Vec<Ticket>,
}

/// One request to attach a volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ticket {
    /// `type`, such as `csi-attacher`, `longhorn-api` (manual), `share-manager-controller` or `backup-controller`.
    pub kind: SharedString,
    /// `nodeID`
    pub node: SharedString,
    /// Since when the volume has been attached for it, unless it serves a pod.
    pub satisfied_at: Option<Timestamp>,
}

impl Ticket {
    /// Whether it serves a pod, and so ends when the pods have stopped.
    pub fn is_for_pod(&self) -> bool {
        matches!(self.kind.as_str(), "csi-attacher" | "share-manager-controller")
    }
}

/// Without a valid time, the ticket counts as new.
fn satisfied_at(root: &Fields<'_>, id: &str) -> Option<Timestamp> {
    let statuses = root.object("status").ok()?.members("attachmentTicketStatuses").ok()?;
    let (_, status) = statuses.iter().find(|(name, _)| *name == id)?;
    let conditions = Condition::list(status).ok()?;
    conditions.iter().find(|one| one.kind == "Satisfied" && one.status == TriState::True)?.last_transition
}

impl Source for Attachment {
    const SPEC: SourceSpec = spec(SourceId::LonghornAttachments, "VolumeAttachment", "volumeattachments");

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let spec = root.object("spec")?;
        let members = spec.members("attachmentTickets")?;
        let mut tickets = Vec::with_capacity(members.len());
        for (id, ticket) in members {
            let (kind, node) = (ticket.str("type")?.into(), ticket.str("nodeID")?.into());
            let mut ticket = Ticket { kind, node, satisfied_at: None };
            if !ticket.is_for_pod() {
                ticket.satisfied_at = satisfied_at(root, id);
            }
            tickets.push(ticket);
        }
        Ok(Self { metadata: MinimalMetadata::decode(root)?, volume: spec.str("volume")?.into(), tickets })
    }
}
