//! The backups and restores of Velero, Longhorn and CloudNativePG.

use jiff::Timestamp;

use super::source::{Namespaces, Source, SourceSpec};
use super::{Fields, Malformed, Metadata};
use crate::api::SourceId;

/// The progress of a backup or restore.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Progress {
    /// The phase or state from the API. Empty if it has not started.
    pub phase: String,
    /// The start time, or the creation time if it has not started.
    pub since: Option<Timestamp>,
}

impl Progress {
    fn read(root: &Fields<'_>, phase: &str, started: &str) -> Result<Self, Malformed> {
        let status = root.object_or_empty("status")?;
        let created = root.object("metadata")?.optional_time("creationTimestamp")?;
        let started = status.optional_time(started)?;
        let phase = status.optional_str(phase)?;
        Ok(Self { phase: phase.unwrap_or_default().to_owned(), since: started.or(created) })
    }
}

/// Declares a backup or restore kind with its progress and subject.
macro_rules! kinds {
    ($($(#[$doc:meta])* $name:ident: $id:ident, $group:literal, $version:literal, $kind:literal, $resource:literal,
        $namespaces:expr, $phase:literal, $begun:literal, $subject:path;)*) => {
        $(
            $(#[$doc])*
            #[derive(Debug, Clone, PartialEq, Eq)]
            pub struct $name {
                /// Name, namespace, deletion.
                pub metadata: Metadata,
                /// The phase and start time.
                pub progress: Progress,
                /// The Longhorn volume or CloudNativePG cluster concerned. Empty if not specified.
                pub subject: String,
            }

            impl Source for $name {
                const SPEC: SourceSpec = SourceSpec {
                    id: SourceId::$id,
                    group: $group,
                    version: $version,
                    kind: $kind,
                    resource: $resource,
                    namespaces: $namespaces,
                    label_selector: None,
                    max_age_seconds: 30,
                    built_in: false,
                };

                fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
                    let metadata = Metadata::decode(root)?;
                    let subject = $subject(root, &metadata)?;
                    Ok(Self { progress: Progress::read(root, $phase, $begun)?, metadata, subject })
                }
            }
        )*
    };
}

kinds! {
    /// `backups.velero.io`, with the phases of Velero v1.17.
    VeleroBackup: VeleroBackups, "velero.io", "v1", "Backup", "backups",
        Namespaces::All, "phase", "startTimestamp", nothing;
    /// `restores.velero.io`
    VeleroRestore: VeleroRestores, "velero.io", "v1", "Restore", "restores",
        Namespaces::All, "phase", "startTimestamp", nothing;
    /// `backups.longhorn.io`
    LonghornBackup: LonghornBackups, "longhorn.io", "v1beta2", "Backup", "backups",
        Namespaces::Longhorn, "state", "snapshotCreatedAt", volume;
    /// `systembackups.longhorn.io` (1.4)
    LonghornSystemBackup: LonghornSystemBackups, "longhorn.io", "v1beta2", "SystemBackup", "systembackups",
        Namespaces::Longhorn, "state", "createdAt", nothing;
    /// `systemrestores.longhorn.io` (1.4)
    LonghornSystemRestore: LonghornSystemRestores, "longhorn.io", "v1beta2", "SystemRestore", "systemrestores",
        Namespaces::Longhorn, "state", "createdAt", nothing;
    /// `backups.postgresql.cnpg.io`
    CnpgBackup: CnpgBackups, "postgresql.cnpg.io", "v1", "Backup", "backups",
        Namespaces::All, "phase", "startedAt", cluster;
}

#[expect(clippy::unnecessary_wraps, reason = "must match the signature of the other subject readers")]
const fn nothing(_: &Fields<'_>, _: &Metadata) -> Result<String, Malformed> {
    Ok(String::new())
}

/// Reads `status.volumeName`. Before the backup runs, only the `backup-volume` label names the volume.
fn volume(root: &Fields<'_>, metadata: &Metadata) -> Result<String, Malformed> {
    let status = root.object_or_empty("status")?;
    let reported = status.optional_str("volumeName")?.unwrap_or_default();
    let label = metadata.labels.get("backup-volume").map_or("", String::as_str);
    Ok(if reported.is_empty() { label } else { reported }.to_owned())
}

fn cluster(root: &Fields<'_>, metadata: &Metadata) -> Result<String, Malformed> {
    if metadata.namespace.is_empty() {
        return Err(root.malformed("metadata.namespace", "is missing"));
    }
    Ok(root.object("spec")?.object("cluster")?.str("name")?.to_owned())
}
