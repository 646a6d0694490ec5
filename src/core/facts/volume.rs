//! The kind of storage behind a volume, and whether a pod can write to it.

use super::{Fields, Malformed, PersistentVolume};

/// The volume types of which each pod gets its own copy.
const EPHEMERAL_TYPES: [&str; 8] =
    ["projected", "configMap", "secret", "emptyDir", "downwardAPI", "ephemeral", "image", "gitRepo"];
/// The same for the drivers of inline CSI volumes. Other drivers can mount lasting storage inline.
const EPHEMERAL_DRIVERS: [&str; 4] =
    ["secrets-store.csi.k8s.io", "csi.cert-manager.io", "spiffe.csi.cert-manager.io", "csi.spiffe.io"];
/// The volume types that several nodes can mount. The driver decides what a CSI volume is.
const SHARED_TYPES: [(&str, Storage); 8] = [
    ("csi", Storage::Unknown),
    ("nfs", Storage::Files),
    ("cephfs", Storage::Files),
    ("glusterfs", Storage::Files),
    ("azureFile", Storage::Files),
    ("iscsi", Storage::Block),
    ("fc", Storage::Block),
    ("rbd", Storage::Block),
];
/// The words in the name of a CSI driver that show a shared file system.
const FILE_DRIVERS: [&str; 9] =
    ["nfs", "smb", "cephfs", "glusterfs", "efs", "file", "filestore", "juicefs", "seaweedfs"];
/// The same for a block device.
const BLOCK_DRIVERS: [&str; 3] = ["iscsi", "rbd", "nvmeof"];

/// What stores the data of a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Storage {
    /// A file system that is made for several nodes.
    Files,
    /// A block device. Two nodes that mount it can destroy its file system.
    Block,
    /// Any other type or driver.
    Unknown,
}

impl Storage {
    /// Reads the `spec` of a PersistentVolume, or an entry of a pod's `volumes`. Also returns whether it sets `readOnly`.
    pub(super) fn decode(volume: &Fields<'_>) -> Result<(Self, bool), Malformed> {
        if volume.optional_str("volumeMode")? == Some("Block") {
            return Ok((Self::Block, false));
        }
        for (key, storage) in SHARED_TYPES {
            if let Some(source) = volume.optional_object(key)? {
                let storage = if key == "csi" { Self::of_driver(&source)? } else { storage };
                return Ok((storage, is_read_only(&source)?));
            }
        }
        Ok((Self::Unknown, false))
    }

    fn of_driver(csi: &Fields<'_>) -> Result<Self, Malformed> {
        let driver = csi.optional_str("driver")?.unwrap_or_default();
        let has_any = |words: &[&str]| driver.split(['.', '-']).any(|word| words.contains(&word));
        if driver == PersistentVolume::LONGHORN_DRIVER {
            // Longhorn serves a volume to several nodes by NFS, unless it is the disk of a virtual machine.
            let attributes = csi.object_or_empty("volumeAttributes")?;
            let migratable = attributes.optional_str("migratable")?;
            Ok(if matches!(migratable, None | Some("false")) { Self::Files } else { Self::Block })
        } else if has_any(&BLOCK_DRIVERS) {
            Ok(Self::Block)
        } else if has_any(&FILE_DRIVERS) || matches!(csi.optional_str("fsType")?, Some("nfs" | "nfs4" | "cifs")) {
            Ok(Self::Files)
        } else {
            Ok(Self::Unknown)
        }
    }
}

/// What can write to a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// The node mounts it read-only.
    ReadOnly,
    /// Every container mounts it read-only. The node does not, and so writes to the file system of a block device.
    ReadOnlyInContainers,
    /// A container may write to it.
    Writable,
}

/// A volume that is not known to be ephemeral, so that the pod's replacement may use the same data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LastingVolume {
    /// The name of its claim, or of an inline volume.
    pub name: Box<str>,
    /// The storage of an inline volume. `None` for a claim.
    pub inline: Option<Storage>,
    /// What can write to it.
    pub access: Access,
}

impl LastingVolume {
    /// Reads a pod's `spec`.
    pub(super) fn list(spec: &Fields<'_>) -> Result<Box<[Self]>, Malformed> {
        let mut found = Vec::new();
        for volume in spec.objects("volumes")? {
            if !is_ephemeral(&volume)? {
                found.push(Self::decode(&volume, spec)?);
            }
        }
        Ok(found.into())
    }

    fn decode(volume: &Fields<'_>, spec: &Fields<'_>) -> Result<Self, Malformed> {
        let name = volume.optional_str("name")?.unwrap_or_default();
        if let Some(claim) = volume.optional_object("persistentVolumeClaim")? {
            let access = access(name, is_read_only(&claim)?, spec)?;
            return Ok(Self {
                name: claim.optional_str("claimName")?.unwrap_or_default().into(),
                inline: None,
                access,
            });
        }
        let (storage, is_read_only) = Storage::decode(volume)?;
        Ok(Self { name: name.into(), inline: Some(storage), access: access(name, is_read_only, spec)? })
    }
}

impl std::fmt::Display for LastingVolume {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}", if self.inline.is_some() { "volume" } else { "claim" }, self.name)
    }
}

fn is_ephemeral(volume: &Fields<'_>) -> Result<bool, Malformed> {
    match volume.optional_object("csi")? {
        Some(csi) => Ok(csi.optional_str("driver")?.is_some_and(|driver| EPHEMERAL_DRIVERS.contains(&driver))),
        None => volume.has_any_object(&EPHEMERAL_TYPES),
    }
}

fn is_read_only(fields: &Fields<'_>) -> Result<bool, Malformed> {
    Ok(fields.optional_bool("readOnly")? == Some(true))
}

/// A volume without mounts counts as writable, because a dump may have lost them.
fn access(name: &str, is_source_read_only: bool, spec: &Fields<'_>) -> Result<Access, Malformed> {
    let (mut has_reader, mut has_writer) = (false, false);
    for container in spec.objects("initContainers")?.iter().chain(&spec.objects("containers")?) {
        for device in container.objects("volumeDevices")? {
            if device.optional_str("name")? == Some(name) {
                return Ok(Access::Writable);
            }
        }
        for mount in container.objects("volumeMounts")? {
            if mount.optional_str("name")? == Some(name) {
                let only_reads = is_read_only(&mount)?;
                has_reader |= only_reads;
                has_writer |= !only_reads;
            }
        }
    }
    Ok(if is_source_read_only {
        Access::ReadOnly
    } else if has_reader && !has_writer {
        Access::ReadOnlyInContainers
    } else {
        Access::Writable
    })
}
