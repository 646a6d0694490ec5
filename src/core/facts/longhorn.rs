//! Longhorn's kinds (`longhorn.io/v1beta2`, the only version served since 1.10).
//!
//! Fields that Longhorn always writes (no `omitempty` in longhorn-manager) are required. Maps, lists and fields from
//! newer releases can be null or missing.

mod states;
mod system;
mod upgrade;

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::source::{Namespaces, Source, SourceSpec};
use super::{Condition, Fields, Malformed, MinimalMetadata, SharedString, SmallMap, TriState};
use crate::api::{Lenient, SourceId};

pub use states::{AttachState, ProcessState, Robustness};
pub use system::{Attachment, Disk, DiskSpace, FailureDomain, InstanceManager, Node, Ticket};
pub use upgrade::InstanceManagerUpgrade;

const fn spec(id: SourceId, kind: &'static str, resource: &'static str) -> SourceSpec {
    SourceSpec {
        id,
        group: "longhorn.io",
        version: "v1beta2",
        kind,
        resource,
        namespaces: Namespaces::Longhorn,
        label_selector: None,
        max_age_seconds: 30,
        built_in: false,
    }
}

/// The name of the DaemonSet that runs Longhorn's manager.
pub const MANAGER: &str = "longhorn-manager";

/// The namespaces that run that manager and are trusted.
pub fn namespaces(daemon_sets: &super::Listed<super::DaemonSet>) -> impl Iterator<Item = &String> {
    let managers = daemon_sets.valid().filter(|set| set.metadata.name == MANAGER && !set.metadata.is_untrusted);
    managers.map(|set| &set.metadata.namespace)
}

/// A volume.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "they mirror independent API fields")]
pub struct Volume {
    /// Name, deletion.
    pub metadata: MinimalMetadata,
    /// `spec.numberOfReplicas`
    pub number_of_replicas: i64,
    /// `spec.size` in bytes. The API stores it as a string.
    pub size: i64,
    /// `spec.accessMode`: rwo, rwx or rwop; empty if not set.
    pub access_mode: SharedString,
    /// `spec.migratable`: the volume is rwx only for live migration and has no share manager. Absent means false.
    pub migratable: bool,
    /// `spec.dataEngine`, in 1.5 `spec.backendStoreDriver`: v1 or v2; empty before.
    pub data_engine: SharedString,
    /// `spec.dataLayout.type` (1.13): replicated or sharded; empty means replicated.
    pub data_layout: SharedString,
    /// `spec.Standby`: a disaster-recovery volume; absent means false.
    pub standby: bool,
    /// `spec.replicaSoftAntiAffinity`: enabled, disabled, or ignored (use the global setting). Empty before 1.4.
    pub soft_anti_affinity: SharedString,
    /// `spec.replicaZoneSoftAntiAffinity`, with the same values.
    pub zone_soft_anti_affinity: SharedString,
    /// `spec.replicaDiskSoftAntiAffinity`, with the same values.
    pub disk_soft_anti_affinity: SharedString,
    /// `spec.nodeSelector`: the tags that a node needs to host a replica.
    pub node_selector: Vec<String>,
    /// `spec.topologyRequirement` (1.13): a new replica must be in one of these, unless there is none.
    pub topology: Vec<FailureDomain>,
    /// `spec.diskSelector`: the tags that a disk needs to host a replica.
    pub disk_selector: Vec<String>,
    /// `spec.image`, in 1.5 `spec.engineImage`: the engine image.
    pub image: SharedString,
    /// `spec.backingImage`; empty if it has none.
    pub backing_image: SharedString,
    /// `spec.dataLocality`: disabled, best-effort or strict-local.
    pub data_locality: SharedString,
    /// `spec.offlineRebuilding` (1.9): enabled, disabled, or ignored (use the global setting).
    pub offline_rebuilding: SharedString,
    /// `status.actualSize` in bytes; 0 if not reported.
    pub actual_size: i64,
    /// `spec.migrationNodeID`; empty when not migrating.
    pub migration_node: SharedString,
    /// `status.state`
    pub state: Lenient<AttachState>,
    /// `status.robustness`
    pub robustness: Lenient<Robustness>,
    /// `status.currentNodeID`; empty when detached.
    pub current_node: SharedString,
    /// `status.lastDegradedAt`
    pub last_degraded_at: Option<Timestamp>,
    /// `status.remountRequestedAt`: when Longhorn last attached the volume again after a fault.
    pub remount_requested_at: Option<Box<Timestamp>>,
    /// `status.switchoverState` (1.12); empty when idle.
    pub switchover_state: SharedString,
    /// `status.shareState` of a shared (rwx) volume: running, starting, stopping, stopped, error or unknown; empty for others.
    pub share_state: SharedString,
    /// `status.restoreRequired`: the volume must be restored from a backup.
    pub restore_required: bool,
    /// `status.expansionRequired`: the volume expands when it is next attached.
    pub expansion_required: bool,
    /// `namespace/name` of the claim from `status.kubernetesStatus`, used in messages.
    pub claim: Option<String>,
    /// `status.kubernetesStatus.pvName`: its PersistentVolume; empty if it has none.
    pub persistent_volume: SharedString,
    /// `metadata.creationTimestamp`
    pub created: Option<Timestamp>,
    /// Scheduled unless it is True, and Restore unless it is False. The case of their types differs between releases.
    pub conditions: Vec<Condition>,
}

impl Source for Volume {
    const SPEC: SourceSpec = spec(SourceId::LonghornVolumes, "Volume", "volumes");

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let spec = root.object("spec")?;
        let status = root.object("status")?;
        let data_layout = spec.object_or_empty("dataLayout")?.shared_str("type")?;
        let kubernetes = status.object_or_empty("kubernetesStatus")?;
        Ok(Self {
            metadata: MinimalMetadata::decode(root)?,
            number_of_replicas: number_of_replicas(&spec, &data_layout)?,
            size: bytes(&spec, "size")?.ok_or_else(|| spec.malformed("size", "is missing"))?,
            access_mode: spec.shared_str("accessMode")?,
            migratable: spec.optional_bool("migratable")?.unwrap_or(false),
            data_engine: match spec.shared_str("dataEngine")? {
                engine if engine.is_empty() => spec.shared_str("backendStoreDriver")?,
                engine => engine,
            },
            data_layout,
            standby: spec.optional_bool("Standby")?.unwrap_or(false),
            soft_anti_affinity: spec.shared_str("replicaSoftAntiAffinity")?,
            zone_soft_anti_affinity: spec.shared_str("replicaZoneSoftAntiAffinity")?,
            disk_soft_anti_affinity: spec.shared_str("replicaDiskSoftAntiAffinity")?,
            node_selector: spec.strings("nodeSelector")?,
            topology: spec
                .objects("topologyRequirement")?
                .iter()
                .map(FailureDomain::required)
                .collect::<Result<_, _>>()?,
            disk_selector: spec.strings("diskSelector")?,
            image: match spec.shared_str("image")? {
                image if image.is_empty() => spec.shared_str("engineImage")?,
                image => image,
            },
            backing_image: spec.shared_str("backingImage")?,
            data_locality: spec.shared_str("dataLocality")?,
            offline_rebuilding: spec.shared_str("offlineRebuilding")?,
            actual_size: status.optional_i64("actualSize")?.unwrap_or_default(),
            migration_node: spec.str("migrationNodeID")?.into(),
            state: status.str("state")?.into(),
            robustness: status.str("robustness")?.into(),
            current_node: status.shared_str("currentNodeID")?,
            last_degraded_at: status.optional_time("lastDegradedAt")?,
            remount_requested_at: status.optional_time("remountRequestedAt")?.map(Box::new),
            switchover_state: status.shared_str("switchoverState")?,
            share_state: status.shared_str("shareState")?,
            restore_required: status.bool("restoreRequired")?,
            expansion_required: status.bool("expansionRequired")?,
            claim: claim(&kubernetes)?,
            persistent_volume: kubernetes.shared_str("pvName")?,
            created: root.object("metadata")?.optional_time("creationTimestamp")?,
            conditions: unusual_conditions(&status)?,
        })
    }
}

impl Volume {
    /// `spec.dataLayout.type` of an erasure-coded volume.
    pub const SHARDED: &'static str = "sharded";

    /// Whether the volume's only replica must be on the node that the volume is attached to.
    #[must_use]
    pub fn is_strict_local(&self) -> bool {
        self.data_locality == "strict-local"
    }

    /// Returns a condition by type, ignoring case. Longhorn 1.5 wrote `scheduled` and `restore`, and 1.6 capitalized
    /// them.
    pub fn condition(&self, kind: &str) -> Option<&Condition> {
        self.conditions.iter().find(|condition| condition.kind.eq_ignore_ascii_case(kind))
    }
}

/// A backing image. Its selectors also restrict the replicas of the volumes that use it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackingImage {
    /// Name.
    pub metadata: MinimalMetadata,
    /// `spec.nodeSelector`: the tags that a node needs.
    pub node_selector: Vec<String>,
    /// `spec.diskSelector`: the tags that a disk needs.
    pub disk_selector: Vec<String>,
}

impl Source for BackingImage {
    const SPEC: SourceSpec = spec(SourceId::LonghornBackingImages, "BackingImage", "backingimages");

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let spec = root.object("spec")?;
        Ok(Self {
            metadata: MinimalMetadata::decode(root)?,
            node_selector: spec.strings("nodeSelector")?,
            disk_selector: spec.strings("diskSelector")?,
        })
    }
}

/// A version of the engine and replica programs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EngineImage {
    /// Name.
    pub metadata: MinimalMetadata,
    /// `spec.image`.
    pub image: SharedString,
    /// `status.state`, or empty before the first reconciliation.
    pub state: SharedString,
}

impl Source for EngineImage {
    const SPEC: SourceSpec = spec(SourceId::LonghornEngineImages, "EngineImage", "engineimages");

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let state = root.optional_object("status")?.map(|status| status.shared_str("state")).transpose()?;
        Ok(Self {
            metadata: MinimalMetadata::decode(root)?,
            image: root.object("spec")?.shared_str("image")?,
            state: state.unwrap_or_default(),
        })
    }
}

/// Returns the conditions of these types, ignoring case. All conditions must be valid.
fn conditions(status: &Fields<'_>, kinds: &[&str]) -> Result<Vec<Condition>, Malformed> {
    let mut all = Condition::list(status)?;
    all.retain(|condition| kinds.iter().any(|kind| condition.kind.eq_ignore_ascii_case(kind)));
    all.shrink_to_fit();
    Ok(all)
}

fn unusual_conditions(status: &Fields<'_>) -> Result<Vec<Condition>, Malformed> {
    let mut found = conditions(status, &["Scheduled", "Restore"])?;
    found.retain(|condition| condition.status != usual_status(condition));
    found.shrink_to_fit();
    Ok(found)
}

fn usual_status(condition: &Condition) -> TriState {
    if condition.kind.eq_ignore_ascii_case("Restore") { TriState::False } else { TriState::True }
}

/// Reads a byte count, which Longhorn stores as a string (`json:",string"`).
fn bytes(from: &Fields<'_>, key: &str) -> Result<Option<i64>, Malformed> {
    let Some(text) = from.optional_str(key)? else { return Ok(None) };
    let number = text.parse().map_err(|_| from.malformed(key, format!("is `{text}`, expected a number of bytes")))?;
    Ok(Some(number))
}

/// Reads the replica count, which Longhorn's webhook limits to 1 to 20. A sharded volume has no replicas and is exempt.
fn number_of_replicas(spec: &Fields<'_>, data_layout: &str) -> Result<i64, Malformed> {
    let desired = spec.i64("numberOfReplicas")?;
    if desired < 1 && data_layout != Volume::SHARDED {
        return Err(spec.malformed("numberOfReplicas", format!("is {desired}, expected at least 1")));
    }
    Ok(desired)
}

/// The field is in `spec` since 1.6 and in `status` before 1.10, so one of them is always set.
fn eviction_requested(spec: &Fields<'_>, status: Option<&Fields<'_>>) -> Result<bool, Malformed> {
    let desired = spec.optional_bool("evictionRequested")?;
    let old = status.map_or(Ok(None), |status| status.optional_bool("evictionRequested"))?;
    match (desired, old) {
        (None, None) => Err(spec.malformed("evictionRequested", "is missing from both spec and status")),
        (desired, old) => Ok(desired == Some(true) || old == Some(true)),
    }
}

/// Reads a time that Longhorn always writes, using `""` for unset. A missing key is malformed, so that it is not
/// mistaken for "never failed".
fn required_time(from: &Fields<'_>, key: &str) -> Result<Option<Timestamp>, Malformed> {
    from.str(key)?;
    from.optional_time(key)
}

fn claim(kubernetes: &Fields<'_>) -> Result<Option<String>, Malformed> {
    let namespace = kubernetes.optional_str("namespace")?.unwrap_or_default();
    let name = kubernetes.optional_str("pvcName")?.unwrap_or_default();
    Ok((!name.is_empty()).then(|| format!("{namespace}/{name}")))
}

/// A replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replica {
    /// Name, deletion.
    pub metadata: MinimalMetadata,
    /// `spec.volumeName`
    pub volume: SharedString,
    /// `spec.nodeID`; empty while unscheduled.
    pub node: SharedString,
    /// Whether `spec.healthyAt` is set. It is set when the replica was first read-write, and cleared before a rebuild.
    pub was_healthy: bool,
    /// `spec.failedAt`: set on failure, cleared before a rebuild.
    pub failed_at: Option<Box<Timestamp>>,
    /// Whether `spec.lastHealthyAt` or `spec.lastFailedAt` (1.7) is set. They are never cleared, so they show past use
    /// and not health.
    pub was_used: bool,
    /// `spec.diskID`; empty while unscheduled.
    pub disk: SharedString,
    /// `spec.evictionRequested` (since 1.6) or `status.evictionRequested` (before 1.10): the replica must move.
    pub eviction_requested: bool,
    /// `spec.rebuildRetryCount`; 0 if not set.
    pub rebuild_retries: i64,
}

impl Replica {
    /// Longhorn does not reuse a replica after this many failed rebuilds (`FailedReplicaMaxRetryCount`).
    pub const MAX_REBUILD_RETRIES: i64 = 5;

    /// Whether the replica was fully built and has not failed since.
    #[must_use]
    pub const fn has_data(&self) -> bool {
        self.was_healthy && self.failed_at.is_none()
    }
}

impl Source for Replica {
    const SPEC: SourceSpec = spec(SourceId::LonghornReplicas, "Replica", "replicas");

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let spec = root.object("spec")?;
        let status = root.optional_object("status")?;
        Ok(Self {
            metadata: MinimalMetadata::decode(root)?,
            volume: spec.str("volumeName")?.into(),
            node: spec.str("nodeID")?.into(),
            was_healthy: required_time(&spec, "healthyAt")?.is_some(),
            failed_at: required_time(&spec, "failedAt")?.map(Box::new),
            was_used: spec.optional_time("lastHealthyAt")?.is_some() || spec.optional_time("lastFailedAt")?.is_some(),
            disk: spec.shared_str("diskID")?,
            eviction_requested: eviction_requested(&spec, status.as_ref())?,
            rebuild_retries: spec.optional_i64("rebuildRetryCount")?.unwrap_or_default(),
        })
    }
}

/// An engine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Engine {
    /// Name, deletion.
    pub metadata: MinimalMetadata,
    /// `spec.volumeName`
    pub volume: SharedString,
    /// `status.replicaModeMap`: RW, WO or ERR by replica name.
    pub replica_modes: SmallMap,
    /// `status.currentReplicaAddressMap`: `ip:port` by replica name. Unless a rebuild is listed, only the replicas
    /// without a mode are retained.
    pub replica_addresses: SmallMap,
    /// `status.currentState`: running, stopped, error ...; empty before the first report.
    pub current_state: Lenient<ProcessState>,
    /// `status.currentSize` in bytes, stored as a string in the API. `None` before the first report.
    pub current_size: Option<i64>,
    /// `status.isExpanding`; none before the first report (it is always written afterwards).
    pub is_expanding: Option<bool>,
    /// `status.rebuildStatus`: the rebuild state of each replica address.
    pub rebuilds: Vec<Rebuild>,
    /// `status.restoreStatus`: addresses that are restoring.
    pub restoring: Vec<String>,
    /// `status.purgeStatus`: addresses that merge and remove snapshots.
    pub purging: Vec<String>,
    /// `status.backupStatus`: names of the backups that are neither complete nor failed.
    pub backing_up: Vec<String>,
    /// The condition `FilesystemReadOnly`, while it is True.
    pub read_only: Option<Box<Condition>>,
}

impl Engine {
    /// Whether the modes of the replicas are known. They are missing until Longhorn first polls a new engine, which
    /// takes seconds, and while the engine's node is down.
    #[must_use]
    pub fn reports_modes(&self) -> bool {
        self.replica_modes.entries().next().is_some()
    }
}

/// One entry of `status.rebuildStatus`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rebuild {
    /// Address of the replica: `ip:port`.
    pub address: String,
    /// `isRebuilding`
    pub is_rebuilding: bool,
    /// `progress` in percent, if reported.
    pub progress: Option<i64>,
}

impl Source for Engine {
    const SPEC: SourceSpec = spec(SourceId::LonghornEngines, "Engine", "engines");

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let status = root.object("status")?;
        let mut rebuilds = Vec::new();
        for (address, entry) in status.members("rebuildStatus")? {
            rebuilds.push(Rebuild {
                address: bare_address(address).to_owned(),
                is_rebuilding: entry.bool("isRebuilding")?,
                progress: entry.optional_i64("progress")?,
            });
        }
        let mut restoring = Vec::new();
        for (address, entry) in status.members("restoreStatus")? {
            if entry.bool("isRestoring")? {
                restoring.push(address.to_owned());
            }
        }
        let mut purging = Vec::new();
        for (address, entry) in status.members("purgeStatus")? {
            if entry.bool("isPurging")? {
                purging.push(address.to_owned());
            }
        }
        let mut backing_up = Vec::new();
        for (name, entry) in status.members("backupStatus")? {
            if !matches!(entry.optional_str("state")?, Some("complete" | "error")) {
                backing_up.push(name.to_owned());
            }
        }
        let (modes, mut addresses) = (status.string_map("replicaModeMap")?, addresses(&status)?);
        addresses.retain(|replica, _| !rebuilds.is_empty() || !modes.contains_key(replica));
        Ok(Self {
            metadata: MinimalMetadata::decode(root)?,
            volume: root.object("spec")?.str("volumeName")?.into(),
            replica_modes: modes.into(),
            replica_addresses: addresses.into(),
            current_state: status.optional_str("currentState")?.unwrap_or_default().into(),
            current_size: bytes(&status, "currentSize")?,
            is_expanding: status.optional_bool("isExpanding")?,
            rebuilds,
            restoring,
            purging,
            backing_up,
            read_only: Condition::list(&status)?.into_iter().find(is_read_only).map(Box::new),
        })
    }
}

fn is_read_only(condition: &Condition) -> bool {
    condition.kind == "FilesystemReadOnly" && condition.status == TriState::True
}

fn addresses(status: &Fields<'_>) -> Result<BTreeMap<String, String>, Malformed> {
    let mut addresses = status.string_map("currentReplicaAddressMap")?;
    for address in addresses.values_mut() {
        *address = bare_address(address).to_owned();
    }
    Ok(addresses)
}

/// `rebuildStatus` is keyed by `tcp://ip:port`, `currentReplicaAddressMap` has `ip:port`.
fn bare_address(address: &str) -> &str {
    address.strip_prefix("tcp://").unwrap_or(address)
}

/// A setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    /// Name.
    pub metadata: MinimalMetadata,
    /// Top-level `value`; JSON per data engine for some since 1.10.
    pub value: String,
}

impl Source for Setting {
    const SPEC: SourceSpec = spec(SourceId::LonghornSettings, "Setting", "settings");

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        Ok(Self { metadata: MinimalMetadata::decode(root)?, value: root.str("value")?.to_owned() })
    }
}
