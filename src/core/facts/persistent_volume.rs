//! PersistentVolumes and the nodes that can mount them.

use super::source::{Namespaces, Source, SourceSpec};
use super::{Fields, Malformed, Pod, Storage, VolumeServer};
use crate::api::SourceId;
use crate::api::meta::selector::LabelSelector;

/// A PersistentVolume.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct PersistentVolume {
    /// `metadata.name`
    pub name: String,
    /// Namespace and name of `spec.claimRef`; none while it is not bound.
    pub claim: Option<(String, String)>,
    /// The terms of `spec.nodeAffinity.required`. A node must match one of them. Empty means any node.
    pub nodes: Vec<LabelSelector>,
    /// `spec.csi.driver`
    pub csi_driver: Option<String>,
    /// `spec.csi.volumeHandle` if the driver is Longhorn's.
    pub longhorn_volume: Option<String>,
    /// Whether it is a Longhorn volume with the mount option `ro`.
    pub is_mounted_read_only: bool,
    /// `spec.local.path`, or `spec.hostPath.path` if that can hold an application's data.
    pub data_path: Option<String>,
    /// `spec.hostPath.path` if that is a device that not every node has.
    pub plugged_device: Option<String>,
    /// The servers of a network volume.
    pub servers: Vec<VolumeServer>,
    /// Whether `spec.accessModes` lets only one node mount it at a time.
    pub exclusive: bool,
    /// Whether several nodes can mount it however it is claimed: it has `ReadWriteMany`, or only `ReadOnlyMany`.
    pub is_for_many_nodes: bool,
    /// Whether one of `spec.accessModes` is for a single node, so that its claim may be.
    pub has_exclusive_mode: bool,
    /// What stores its data when several nodes mount it.
    pub storage: Storage,
    /// Whether `spec.accessModes` is `ReadWriteOncePod`.
    pub is_for_one_pod: bool,
    /// Whether it is a host path, or an NFS or SMB share. These are not attached, so no node excludes another.
    pub is_file_share: bool,
    /// Whether `metadata.deletionTimestamp` is set. A finalizer then keeps the volume while it is bound.
    pub is_being_deleted: bool,
}

impl PersistentVolume {
    /// The name of Longhorn's CSI driver.
    pub const LONGHORN_DRIVER: &'static str = "driver.longhorn.io";

    /// Whether it is a `hostPath` volume, whose content differs from node to node.
    pub const fn is_host_path(&self) -> bool {
        self.is_file_share && self.csi_driver.is_none() && self.servers.is_empty()
    }

    /// Whether the pod mounts this volume's claim.
    pub fn is_used_by(&self, pod: &Pod) -> bool {
        let Some((namespace, claim)) = &self.claim else { return false };
        // The claim of an ephemeral volume is named `POD-VOLUME`.
        let ephemeral = claim.strip_prefix(&pod.metadata.name).and_then(|rest| rest.strip_prefix('-'));
        *namespace == pod.metadata.namespace
            && pod.placement.claims.iter().any(|other| other == claim || Some(other.as_str()) == ephemeral)
    }
}

impl Source for PersistentVolume {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::PersistentVolumes,
        group: "",
        version: "v1",
        kind: "PersistentVolume",
        resource: "persistentvolumes",
        namespaces: Namespaces::All,
        label_selector: None,
        max_age_seconds: 30,
        built_in: true,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let spec = root.object("spec")?;
        // A released volume still names its old claim, and a new claim can have the same name.
        let phase = root.object_or_empty("status")?.optional_str("phase")?;
        let is_released = matches!(phase, Some("Released" | "Failed"));
        let claim = match spec.optional_object("claimRef")? {
            Some(claim) if !is_released => Some((claim.str("namespace")?.to_owned(), claim.str("name")?.to_owned())),
            _ => None,
        };
        let terms = match spec.optional_object("nodeAffinity")? {
            Some(affinity) => affinity.object("required")?.objects("nodeSelectorTerms")?,
            None => Vec::new(),
        };
        let nodes = terms.iter().map(LabelSelector::of_node_term).collect::<Result<_, _>>()?;
        let csi = spec.object_or_empty("csi")?;
        let csi_driver = csi.optional_str("driver")?.map(str::to_owned);
        let is_longhorn = csi_driver.as_deref() == Some(Self::LONGHORN_DRIVER);
        // The options of other drivers can hold a password, which a snapshot must not save.
        let is_mounted_read_only = is_longhorn && spec.strings("mountOptions")?.iter().any(|name| name == "ro");
        let longhorn_volume = if is_longhorn { csi.optional_str("volumeHandle")?.map(str::to_owned) } else { None };
        let servers = VolumeServer::list(&spec)?;
        let modes = spec.strings("accessModes")?;
        let exclusive = !modes.is_empty() && modes.iter().all(|mode| mode.starts_with("ReadWriteOnce"));
        let is_for_one_pod = modes == ["ReadWriteOncePod"];
        let is_for_many_nodes = modes == ["ReadOnlyMany"] || modes.iter().any(|mode| mode == "ReadWriteMany");
        let mut words = csi_driver.as_deref().unwrap_or_default().split(['.', '-']);
        let is_file_share =
            spec.has_any_object(&["hostPath", "nfs"])? || words.any(|word| matches!(word, "nfs" | "smb"));
        // The kubelet takes `readOnly` from the pod's claim, not from here.
        let (storage, _) = Storage::decode(&spec)?;
        let metadata = root.object("metadata")?;
        let is_being_deleted = metadata.optional_time("deletionTimestamp")?.is_some();
        Ok(Self {
            name: metadata.str("name")?.to_owned(),
            claim,
            nodes,
            csi_driver,
            longhorn_volume,
            is_mounted_read_only,
            data_path: match spec.optional_object("local")? {
                Some(local) => local.optional_str("path")?.map(str::to_owned),
                None => super::pod::host_path(&spec, None)?,
            },
            plugged_device: super::pod::plugged_device(&spec)?.map(str::to_owned),
            servers,
            exclusive,
            is_for_many_nodes,
            has_exclusive_mode: modes.iter().any(|mode| mode.starts_with("ReadWriteOnce")),
            storage,
            is_for_one_pod,
            is_file_share,
            is_being_deleted,
        })
    }
}
