//! Why a pod cannot stay on its node for the reboot, and whether that blocks the node.

use super::loss::{Loss, Weight};
use crate::api::Trigger;

/// Why a pod must leave its node although a move harms it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CannotStay {
    /// kured's own drain selects it.
    Kured,
    /// The maintenance, whose scope this is, can take any time.
    Scope(String),
    /// The kubelet ends its pods when the host shuts down, so their controllers replace them.
    GracefulShutdown,
    /// It has a volume that is not known to survive a reboot while it is mounted.
    Volume,
    /// The same for an ephemeral volume that holds its state.
    EphemeralVolume,
    /// It mounts a volume from another pod of the node.
    VolumeClient,
    /// It mounts a share that the node itself exports.
    OwnShare,
    /// The kubelet rejects it after the boot, because its device plugin has not registered yet.
    Device,
    /// Kubernetes replaces it after its node was unreachable for this many seconds.
    Toleration(i64),
    /// The drain hands it over in an order that an operator depends on.
    Operator,
    /// Other pods of its workload on the node must not go down with it.
    Replicas,
    /// Its budget never lets it be down.
    Budget,
    /// The run needs it while the node is down.
    NeededByRun,
}

impl CannotStay {
    /// Whether the node is blocked, rather than the pod moved at this loss.
    pub(in crate::drain) fn blocks(&self, loss: &Loss, trigger: Trigger) -> bool {
        match loss.weight() {
            Weight::Breaks => true,
            // A user who is present can decide.
            Weight::Erases => trigger == Trigger::Manual || !self.is_unavoidable(),
            Weight::Doubtful => false,
        }
    }

    /// Whether a plain reboot replaces the pod too, or no run could do without it.
    const fn is_unavoidable(&self) -> bool {
        matches!(self, Self::GracefulShutdown | Self::Device | Self::Toleration(_) | Self::NeededByRun)
    }
}

/// A clause that follows "because".
impl std::fmt::Display for CannotStay {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Kured => f.write_str("kured evicts it"),
            Self::Scope(name) => write!(f, "scope {name} is not an ordinary reboot"),
            Self::GracefulShutdown => f.write_str("the kubelet's graceful shutdown ends it"),
            Self::Volume => f.write_str("it has a volume that may have to detach"),
            Self::EphemeralVolume => f.write_str("that volume may have to detach"),
            Self::VolumeClient => f.write_str("another pod of the node serves its volume"),
            Self::OwnShare => f.write_str("its node exports a share that it mounts, which can hang the reboot"),
            Self::Device => f.write_str("the kubelet rejects a pod with a plugin's device at the boot"),
            Self::Toleration(seconds) => write!(f, "it tolerates an unreachable node for only {seconds}s"),
            Self::Operator => f.write_str("its operator expects an eviction"),
            Self::Replicas => f.write_str("several pods of its workload would be down together"),
            Self::Budget => f.write_str("its budget does not let it go down with the node"),
            Self::NeededByRun => f.write_str("the run needs it while the node is down"),
        }
    }
}
