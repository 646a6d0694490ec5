//! What keeps running or stays attached, and whether it can lose data when the power goes off.

use serde::Serialize;

use crate::drain::Operator;
use crate::facts::longhorn::AttachState;
use crate::facts::{Access, Facts, Pod, Storage};

crate::api::names! {
    /// Why a shutdown does not stop something.
    Stays, "reason to stay", {
        /// Its namespace is spared.
        Spared = "spared",
        /// It is a static pod, or a DaemonSet's pod without data.
        PartOfNode = "part-of-node",
        /// Nothing would recreate it.
        NoController = "no-controller",
        /// Its replacement does not go through the scheduler.
        Returns = "returns",
        /// Its kubelet cannot confirm that it has stopped.
        NodeNotReady = "node-not-ready",
        /// It serves a volume to a pod that stays.
        ServesVolume = "serves-volume",
        /// It runs the command.
        RunsCommand = "runs-command",
        /// It is an OSD of Rook.
        Rook = "rook",
        /// It is a virtual machine of KubeVirt.
        KubeVirt = "kubevirt",
        /// It is a volume that something other than a pod has attached.
        AttachedWithoutPod = "attached-without-pod",
    }
}

impl Stays {
    /// The cause, and what the user can do.
    pub const fn describe(self) -> &'static str {
        match self {
            Self::Spared => "its namespace is spared; scale its workload to zero, or move it to another namespace",
            Self::PartOfNode => "it is a static pod; move its manifest away",
            Self::NoController => "it has no controller, so nothing would recreate it; stop it yourself",
            Self::Returns => {
                "its replacement bypasses the scheduler, as with nodeName; scale its workload to zero, or end its Job"
            }
            Self::NodeNotReady => "its node is not Ready, so it is unknown whether it runs; repair or remove the node",
            Self::ServesVolume => "it serves a volume to a pod that keeps running; stop that one",
            Self::RunsCommand => "it runs this command",
            Self::Rook => "maint does not stop Rook; follow its own procedure",
            Self::KubeVirt => "maint does not stop virtual machines; stop it with KubeVirt",
            Self::AttachedWithoutPod => "it is attached by hand or for a task such as a backup; detach it, or wait",
        }
    }
}

/// A pod or a volume that a shutdown does not stop.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Remaining {
    /// Its kind and name, as in `Pod shop/debug`.
    pub object: String,
    /// Why it stays.
    pub reason: Stays,
    /// Whether it can lose data. The shutdown then does not succeed.
    pub holds_data: bool,
}

impl std::fmt::Display for Remaining {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.object, self.reason.describe())
    }
}

impl Remaining {
    /// `None` for a pod that is meant to keep running, and holds no data.
    pub(super) fn of_pod(pod: &Pod, reason: Stays) -> Option<Self> {
        let is_infrastructure = matches!(reason, Stays::Spared | Stays::PartOfNode);
        // Infrastructure has host paths for its sockets and logs, and an application for its data.
        let may_write_to_host = || pod.lasting_volumes.iter().any(|volume| volume.access == Access::Writable);
        let holds_data = matches!(reason, Stays::Rook | Stays::KubeVirt)
            || has_volume(pod)
            || (!is_infrastructure && may_write_to_host());

        let object = format!("Pod {}", pod.metadata.full_name());
        (holds_data || !is_infrastructure).then_some(Self { object, reason, holds_data })
    }

    /// The volumes of Longhorn that stay attached when their pods have stopped.
    pub(super) fn volumes(facts: &Facts) -> impl Iterator<Item = Self> {
        let attachments = facts.longhorn_attachments.valid();
        let others = attachments.filter(|one| one.tickets.iter().any(|ticket| !ticket.is_for_pod()));
        others.map(|one| Self {
            object: format!("Volume {}", one.volume),
            reason: Stays::AttachedWithoutPod,
            holds_data: true,
        })
    }
}

/// Whether the pod has a claim or a network volume.
pub(super) fn has_volume(pod: &Pod) -> bool {
    let is_network = |storage| matches!(storage, Some(Storage::Files | Storage::Block));
    !pod.placement.claims.is_empty() || pod.lasting_volumes.iter().any(|volume| is_network(volume.inline))
}

/// Why the pod is left to another procedure, if it is.
pub(super) fn not_covered(pod: &Pod) -> Option<Stays> {
    if Operator::is_osd(pod) {
        return Some(Stays::Rook);
    }
    pod.is_controlled_by("VirtualMachineInstance").then_some(Stays::KubeVirt)
}

/// The volumes that are not known to be detached, by their claims if Longhorn names those.
pub(super) fn attached_volumes(facts: &Facts) -> Vec<String> {
    let name = |volume: &str| {
        let of_longhorn =
            facts.longhorn_volumes.valid().find(|one| one.persistent_volume == volume || one.metadata.name == volume);
        of_longhorn.and_then(|one| one.claim.clone()).unwrap_or_else(|| volume.to_owned())
    };
    let attachments = facts.volume_attachments.valid();
    let of_kubernetes = attachments.map(|one| name(one.persistent_volume.as_deref().unwrap_or(&one.metadata.name)));
    let of_longhorn = facts.longhorn_volumes.valid().filter(|volume| volume.state != AttachState::Detached);

    let mut names: Vec<String> = of_kubernetes.chain(of_longhorn.map(|volume| name(&volume.metadata.name))).collect();
    names.sort_unstable();
    names.dedup();
    names
}
