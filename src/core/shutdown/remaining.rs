//! What keeps running or stays attached, and whether it can lose data when the power goes off.

use serde::Serialize;

use crate::api::{POWER_OFF_SCOPE, Phase};
use crate::code;
use crate::config::Settings;
use crate::drain::{DeletionCheck, Operator};
use crate::facts::longhorn::AttachState;
use crate::facts::{Access, Facts, MaintenanceSummary, Node, Pod, Storage};
use crate::text::quoted;

crate::api::names! {
    /// Why a shutdown does not stop something.
    Stays, "reason to stay", {
        /// Its namespace is spared.
        Spared = "spared",
        /// The stop or the start needs it, as they need storage, the network and maint.
        Needed = "needed",
        /// It serves a webhook that the stop or the start needs.
        ServesWebhook = "serves-webhook",
        /// Its deletion would erase its only writable storage, which a power cycle keeps.
        KeepsState = "keeps-state",
        /// It is a static pod, or a DaemonSet's pod without data.
        PartOfNode = "part-of-node",
        /// Nothing would recreate it.
        NoController = "no-controller",
        /// Its controller is being deleted, or the API server may refuse its replacement.
        NotReplaced = "not-replaced",
        /// Its claim or its volume is being deleted, and only the pod keeps it.
        DestroysVolume = "destroys-volume",
        /// It is unknown whether its claims are being deleted.
        ClaimsUnknown = "claims-unknown",
        /// Its replacement does not go through the scheduler.
        Returns = "returns",
        /// Its kubelet cannot confirm that it has stopped.
        NodeNotReady = "node-not-ready",
        /// Its node is in `ignore_nodes`, and is off.
        NodeOff = "node-off",
        /// It serves a volume to a pod that stays.
        ServesVolume = "serves-volume",
        /// It runs the command.
        RunsCommand = "runs-command",
        /// It is a held run whose program has not reported the end of its action.
        RunsAction = "runs-action",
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
            Self::Spared => "its namespace is in spare_namespaces; remove it there, or scale the workload to zero",
            Self::Needed => "the stop or the start needs it; stop it yourself when everything else has stopped",
            Self::ServesWebhook => {
                "it serves a webhook that the stop or the start needs; run the webhook in a pod that holds no data"
            }
            Self::KeepsState => "its deletion would erase its emptyDir",
            Self::NotReplaced => "it would not be replaced",
            Self::DestroysVolume => "its deletion would destroy a volume",
            Self::ClaimsUnknown => "its claims could not be read, so its deletion might destroy a volume",
            Self::NodeOff => "its node is in ignore_nodes and is off",
            Self::PartOfNode => "it is a static pod; move its manifest away",
            Self::NoController => "it has no controller, so nothing would recreate it; stop it yourself",
            Self::Returns => {
                "its replacement bypasses the scheduler, as with nodeName; scale its workload to zero, or end its Job"
            }
            Self::NodeNotReady => "its node is not Ready, so it is unknown whether it runs; repair or remove the node",
            Self::ServesVolume => "it serves a volume to a pod that keeps running; stop that one",
            Self::RunsCommand => "it runs this command",
            Self::RunsAction => "its action may still be running; wait for it, or end the run",
            Self::Rook => "maint does not stop Rook; follow its own procedure",
            Self::KubeVirt => "maint does not stop virtual machines; stop it with KubeVirt",
            Self::AttachedWithoutPod => "it is attached by hand or for a task such as a backup; detach it, or wait",
        }
    }
}

/// A pod, a volume or an action that a shutdown does not stop.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Remaining {
    /// Its kind and name, as in `Pod shop/debug`.
    pub object: String,
    /// Why it stays.
    pub reason: Stays,
    /// Whether it can lose data. The shutdown then does not succeed.
    pub holds_data: bool,
    /// The cause and the remedy for this object, if the drain's checks know more than the reason says.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
}

impl std::fmt::Display for Remaining {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.object, self.detail.as_deref().unwrap_or(self.reason.describe()))
    }
}

impl Remaining {
    /// `None` for a pod that is meant to keep running, and holds no data.
    pub(super) fn of_pod(pod: &Pod, reason: Stays, deletion: &DeletionCheck<'_>) -> Option<Self> {
        let detail = match reason {
            Stays::DestroysVolume | Stays::NotReplaced => match deletion.obstacle(pod) {
                Some(obstacle) => Some(format!("it {obstacle}; {}", obstacle.remedy())),
                None => deletion.rejection(pod).map(|rejection| format!("it {rejection}")),
            },
            _ => None,
        };

        let is_meant = matches!(
            reason,
            Stays::Spared | Stays::KeepsState | Stays::Needed | Stays::ServesWebhook | Stays::PartOfNode
        );
        let (object, holds_data) = (format!("Pod {}", pod.metadata.full_name()), holds_data(pod, reason));
        (holds_data || !is_meant).then_some(Self { object, reason, holds_data, detail })
    }

    /// The runs whose action has outlasted its deadline. Its program may also have died, so waiting need not help.
    pub(super) fn held_actions(facts: &Facts) -> impl Iterator<Item = Self> {
        facts.maintenances.valid().filter(|run| is_held_while_acting(run, facts)).map(|run| {
            let (name, node) = (&run.metadata.name, &run.node_name);
            let end = code!("maint cancel {} --accept", quoted(name));
            let detail = Some(format!("its action may still be running on {node}; if it is not, run {end}"));
            Self { object: format!("Run {name}"), reason: Stays::RunsAction, holds_data: true, detail }
        })
    }

    /// The volumes that stay attached when their pods have stopped, or because their node is off.
    pub(super) fn volumes(facts: &Facts, settings: &Settings) -> Vec<Self> {
        let attachments = facts.longhorn_attachments.valid();
        let for_tasks = attachments.filter(|one| one.tickets.iter().any(|ticket| !ticket.is_for_pod()));
        let for_tasks = for_tasks.map(|one| Self::of_volume(&one.volume, Stays::AttachedWithoutPod));

        let stranded = facts
            .volume_attachments
            .valid()
            .filter(|one| facts.nodes.named(&one.node_name).is_some_and(|node| node.is_ignored_and_down(settings)));
        let stranded = stranded.map(|one| {
            let detail = format!("it is attached to {}, which is off; switch that node on", one.node_name);
            let name = one.persistent_volume.as_deref().unwrap_or(&one.metadata.name);
            Self { detail: Some(detail), ..Self::of_volume(name, Stays::NodeOff) }
        });
        for_tasks.chain(stranded).collect()
    }

    fn of_volume(name: &str, reason: Stays) -> Self {
        Self { object: format!("Volume {name}"), reason, holds_data: true, detail: None }
    }
}

/// Whether the run is held, and nothing shows that the program of its action has ended.
fn is_held_while_acting(run: &MaintenanceSummary, facts: &Facts) -> bool {
    let is_off = run.scope == POWER_OFF_SCOPE && !facts.nodes.named(&run.node_name).is_some_and(Node::is_ready);
    let has_ended = run.request.is_cancelled || run.reboot.returned_at.is_some() || is_off;
    run.phase == Phase::Held && run.request.has_running_command && !has_ended
}

/// Whether a pod that stays for this reason can lose data.
pub(super) fn holds_data(pod: &Pod, reason: Stays) -> bool {
    match reason {
        Stays::Rook | Stays::KubeVirt => true,
        // Nothing writes on a node that is off. A volume that is still attached there counts by itself.
        Stays::NodeOff => false,
        // It can write only to the volumes that it stays for.
        Stays::KeepsState => false,
        // The host paths of infrastructure hold the state of the node.
        Stays::Needed | Stays::PartOfNode => has_volume(pod),
        Stays::Spared | Stays::ServesWebhook | Stays::NotReplaced => has_data(pod),
        _ => has_volume(pod) || pod.lasting_volumes.iter().any(|volume| volume.access == Access::Writable),
    }
}

/// Whether the pod has a volume, or writes to a host path that is not one of the system's.
pub(super) fn has_data(pod: &Pod) -> bool {
    has_volume(pod) || !pod.node_content.data_paths.is_empty()
}

/// Whether the pod has a claim or a network volume.
pub(super) fn has_volume(pod: &Pod) -> bool {
    !pod.placement.claims.is_empty()
        || pod.lasting_volumes.iter().any(|volume| matches!(volume.inline, Some(Storage::Files | Storage::Block)))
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
    let attachments = facts.volume_attachments.valid();
    let of_kubernetes =
        attachments.map(|one| claim_or_name(one.persistent_volume.as_deref().unwrap_or(&one.metadata.name), facts));
    let of_longhorn = facts.longhorn_volumes.valid().filter(|volume| volume.state != AttachState::Detached);

    let mut names: Vec<String> =
        of_kubernetes.chain(of_longhorn.map(|volume| claim_or_name(&volume.metadata.name, facts))).collect();
    names.sort_unstable();
    names.dedup();
    names
}

fn claim_or_name(volume: &str, facts: &Facts) -> String {
    let of_longhorn =
        facts.longhorn_volumes.valid().find(|one| one.persistent_volume == volume || one.metadata.name == volume);
    of_longhorn.and_then(|one| one.claim.clone()).unwrap_or_else(|| volume.to_owned())
}
