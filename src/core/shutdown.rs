//! Stops the applications of the entire cluster, so that its nodes can be switched off in any order
//! (`runbooks/decisions/0039-shutdown.md`). This module is pure.
//!
//! [`Plan`] classifies the pods. [`Procedure`] decides each step of `maint shutdown` from fresh facts, so the command can
//! be repeated after any interruption. [`release`] says what the service waits for after the power-on, and [`Start`] then
//! returns each pod to its node, or keeps it [`Waiting`].

pub mod admission;
mod disks;
mod grant;
mod observed_time;
mod order;
mod plan;
mod pod_names;
pub mod policy;
mod procedure;
mod record;
pub mod release;
mod remaining;
mod spared;
mod start;
mod successors;
#[cfg(test)]
mod tests;
mod unread;
mod waiting;
mod warnings;

use crate::api::SourceId;

pub use grant::Grant;
pub use observed_time::ObservedTime;
pub use order::Stage;
pub use plan::{Plan, PlannedWave};
pub use procedure::{Ending, Procedure, Step};
pub use remaining::{Remaining, Stays};
pub use spared::{Spared, SparedFor};
pub use start::{Binding, Start, StartStep};
pub use unread::Unread;
pub use waiting::Waiting;
pub use warnings::Warning;

pub use crate::messages::shutdown::NO_LONGER_SAFE;

/// What a user must know of a policy that had to do without its parameter.
pub const WITHOUT_PARAMETER: &str = "the API server finds no new parameter of a policy until it restarts \
    (kubernetes#130887); while a pod waits for its node or disk after the power-on, new pods may stay Pending too";

/// The sources that a plan and each step read. The target's pods are all pods, because there is no target.
pub const SOURCES: [SourceId; 22] = [
    SourceId::Nodes,
    SourceId::Namespaces,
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
    SourceId::WebhookServices,
    SourceId::WebhookEndpoints,
    SourceId::PersistentVolumes,
    SourceId::PersistentVolumeClaims,
    SourceId::VolumeServices,
    SourceId::VolumeEndpoints,
    SourceId::VolumeAttachments,
    SourceId::LonghornVolumes,
    SourceId::LonghornAttachments,
    SourceId::CnpgClusters,
];
