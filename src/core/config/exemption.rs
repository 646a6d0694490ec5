//! `[[exemptions]]`: objects whose problems only warn.
//!
//! An exemption works for Pods, Jobs, DaemonSets, Deployments, StatefulSets, HorizontalPodAutoscalers,
//! VolumeAttachments, Longhorn volumes, PostgreSQL clusters, virtual machine instances, Flux objects, backups and
//! restores. It never applies to:
//!
//! - an unknown, or a problem that also concerns an object that is not exempt
//! - the gates `control`, `window`, `exclusive`, `target`, `kured` and `control-plane`, custom gates, and a node
//!   upgrade
//! - a problem that would stop the drain anyway, such as a budget or a pod stuck terminating; see the drain. A
//!   PodDisruptionBudget can be exempt only from OperatorCannotMovePod
//! - nodes; use `[limits] ignore_nodes`. While such a worker is down, an upgrade, a rollout of kured or of the network
//!   agent, or a detachment that waits only for it warns

use serde::{Deserialize, Serialize};

use crate::api::NamedObject;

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
        let NamedObject { kind, full_name: name } = NamedObject::parse(object)?;
        if name.is_empty() || name.contains([' ', '*']) {
            return None;
        }
        Some((kind.parse().ok()?, name))
    }

    /// Whether a text gives a reason. A boolean does not.
    pub fn is_reason(text: &str) -> bool {
        !["", "true", "false", "yes", "no"].contains(&text.trim().to_lowercase().as_str())
    }
}
