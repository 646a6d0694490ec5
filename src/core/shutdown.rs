//! Stops the applications of the entire cluster, so that its nodes can be switched off in any order
//! (`runbooks/decisions/0039-shutdown.md`). This module is pure.
//!
//! [`Plan`] classifies the pods. [`Procedure`] decides each step of `maint shutdown` from fresh facts, so the command can
//! be repeated after any interruption. [`release`] says what the service waits for after the power-on.

mod plan;
pub mod policy;
mod procedure;
pub mod release;
mod remaining;
mod spared;
#[cfg(test)]
mod tests;
mod unread;
mod warnings;

use crate::api::SourceId;

pub use plan::{Plan, PlannedWave, Stage};
pub use procedure::{Ending, Procedure, Step};
pub use remaining::{Remaining, Stays};
pub use unread::Unread;

/// The sources that a plan and each step read. The target's pods are all pods, because there is no target.
pub const SOURCES: [SourceId; 18] = [
    SourceId::Nodes,
    SourceId::ConfigMaps,
    SourceId::Maintenances,
    SourceId::TargetPods,
    SourceId::WorkloadPods,
    SourceId::DaemonSets,
    SourceId::ReplicaSets,
    SourceId::StatefulSets,
    SourceId::Jobs,
    SourceId::ValidatingWebhooks,
    SourceId::MutatingWebhooks,
    SourceId::PersistentVolumes,
    SourceId::VolumeServices,
    SourceId::VolumeEndpoints,
    SourceId::VolumeAttachments,
    SourceId::LonghornVolumes,
    SourceId::LonghornAttachments,
    SourceId::CnpgClusters,
];
