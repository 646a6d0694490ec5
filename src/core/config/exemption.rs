//! `[[exemptions]]`: objects whose problems only warn.

use serde::{Deserialize, Serialize};

/// An object whose problems do not block a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Exemption {
    /// The object as the evidence of a finding names it: `Kind namespace/name`.
    pub object: String,
    /// Why it is exempt. Findings show this text.
    pub reason: String,
}

impl Exemption {
    /// The kinds that can be exempt. A problem of any other kind, such as a Node, stands for more than one object.
    pub const KINDS: &'static [&'static str] = &[
        "Backup",
        "Cluster",
        "DaemonSet",
        "Deployment",
        "HelmRelease",
        "HorizontalPodAutoscaler",
        "Job",
        "Kustomization",
        "Pod",
        "PodDisruptionBudget",
        "Restore",
        "StatefulSet",
        "SystemBackup",
        "SystemRestore",
        "VirtualMachineInstance",
        "Volume",
        "VolumeAttachment",
    ];

    /// The kind of an object that can be exempt.
    pub fn kind_of(object: &str) -> Option<&'static str> {
        let (kind, name) = object.split_once(' ')?;
        let is_name = !name.is_empty() && !name.contains([' ', '*']);
        Self::KINDS.iter().copied().find(|known| *known == kind && is_name)
    }

    /// Whether a text gives a reason. A boolean does not.
    pub fn is_reason(text: &str) -> bool {
        !["", "true", "false", "yes", "no"].contains(&text.trim().to_lowercase().as_str())
    }
}
