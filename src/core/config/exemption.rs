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

crate::api::names! {
    /// The kinds that can be exempt. A problem of any other kind, such as a Node, stands for more than one object.
    ExemptibleKind, "kind", {
        /// A backup of Velero, Longhorn or CloudNativePG.
        Backup = "Backup",
        /// A CloudNativePG cluster.
        Cluster = "Cluster",
        /// A DaemonSet.
        DaemonSet = "DaemonSet",
        /// A Deployment.
        Deployment = "Deployment",
        /// Flux's HelmRelease.
        HelmRelease = "HelmRelease",
        /// A HorizontalPodAutoscaler.
        HorizontalPodAutoscaler = "HorizontalPodAutoscaler",
        /// A Job.
        Job = "Job",
        /// Flux's Kustomization.
        Kustomization = "Kustomization",
        /// A Pod.
        Pod = "Pod",
        /// A PodDisruptionBudget.
        PodDisruptionBudget = "PodDisruptionBudget",
        /// Velero's Restore.
        Restore = "Restore",
        /// A StatefulSet.
        StatefulSet = "StatefulSet",
        /// Longhorn's SystemBackup.
        SystemBackup = "SystemBackup",
        /// Longhorn's SystemRestore.
        SystemRestore = "SystemRestore",
        /// KubeVirt's VirtualMachineInstance.
        VirtualMachineInstance = "VirtualMachineInstance",
        /// Longhorn's Volume.
        Volume = "Volume",
        /// A VolumeAttachment.
        VolumeAttachment = "VolumeAttachment",
    }
}

impl Exemption {
    /// The kind and the `namespace/name` of an object that can be exempt.
    pub fn parse_object(object: &str) -> Option<(ExemptibleKind, &str)> {
        let (kind, name) = object.split_once(' ')?;
        let is_name = !name.is_empty() && !name.contains([' ', '*']);
        kind.parse().ok().filter(|_| is_name).map(|kind| (kind, name))
    }

    /// Whether a text gives a reason. A boolean does not.
    pub fn is_reason(text: &str) -> bool {
        !["", "true", "false", "yes", "no"].contains(&text.trim().to_lowercase().as_str())
    }
}
