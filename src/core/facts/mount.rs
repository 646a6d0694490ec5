//! The volume mounts of a container, and the host paths behind them.

use super::{Fields, Malformed};

/// An entry of `volumeMounts`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Mount {
    /// `mountPath`
    pub path: String,
    /// What is mounted, as a path on the node. None if the volume is not a `hostPath`, or with `subPathExpr`.
    pub host_path: Option<String>,
}

impl Mount {
    /// Reads the mounts of a container in a pod's `spec`.
    pub(super) fn list(container: &Fields<'_>, spec: &Fields<'_>) -> Result<Vec<Self>, Malformed> {
        let volumes = spec.objects("volumes")?;
        container.objects("volumeMounts")?.iter().map(|mount| Self::decode(mount, &volumes)).collect()
    }

    fn decode(mount: &Fields<'_>, volumes: &[Fields<'_>]) -> Result<Self, Malformed> {
        Ok(Self { path: mount.str("mountPath")?.to_owned(), host_path: host_path(mount, volumes)? })
    }
}

fn host_path(mount: &Fields<'_>, volumes: &[Fields<'_>]) -> Result<Option<String>, Malformed> {
    if mount.optional_str("subPathExpr")?.is_some() {
        return Ok(None);
    }
    for volume in volumes {
        if volume.str("name")? == mount.str("name")?
            && let Some(host) = volume.optional_object("hostPath")?
        {
            return Ok(Some(format!("{}/{}", host.str("path")?, mount.optional_str("subPath")?.unwrap_or_default())));
        }
    }
    Ok(None)
}
