//! The blocks that are only valid if another source has no explanation for them.
//!
//! If that source is unreadable, the finding is unknown and does not report the block, whose advice could be wrong.

use crate::api::Reason::{
    self, BackupRunning, ControlLoopDown, CoreDNSNotFound, CoreDNSReplicasColocated, CoreDNSReplicasInsufficient,
    DaemonSetLastPodOnTarget, DatabaseOperatorNotReady, DisruptionBudgetPermanent, KuredLockHeld, KuredLockHeldByMaint,
    KuredWishUnconfirmed, LonghornCannotRebuild, LonghornDrainRefused, LonghornInstanceManagerNotRunning,
    LonghornLastReplicaOnTarget, LonghornManuallyAttached, LonghornVolumeDegraded, LonghornVolumeRebuilding,
    OwnPodCannotRestart, PodsRemaining, StatefulSetDegraded, VolumeAttachmentStale, WebhookOnlyOnTarget,
    WebhookUnavailable,
};
use crate::api::{GateId, Moment, SourceId};

const DRAINED: &[Moment] = &[Moment::Handover];
const DEGRADED: &[Reason] = &[LonghornVolumeDegraded, LonghornVolumeRebuilding];
const ONLY_COPY: &[Reason] = &[LonghornLastReplicaOnTarget, LonghornVolumeDegraded];
const WEBHOOKS: &[Reason] = &[WebhookUnavailable, WebhookOnlyOnTarget];

/// A gate, a source, and the reasons that the source can rule out at these moments.
#[rustfmt::skip]
const EXPLANATIONS: &[(GateId, SourceId, &[Reason], &[Moment])] = &[
    // The entry or the request belongs to a run.
    (GateId::Exclusive, SourceId::Maintenances, &[KuredLockHeld, KuredLockHeldByMaint], Moment::ALL),
    (GateId::Kured, SourceId::Maintenances, &[KuredWishUnconfirmed], Moment::ALL),
    // The cluster has a single node or server.
    (GateId::CorednsSpread, SourceId::Nodes, &[CoreDNSNotFound], DRAINED),
    (GateId::CorednsReplicas, SourceId::Nodes, &[CoreDNSNotFound], DRAINED),
    (GateId::Replacements, SourceId::Nodes, &[ControlLoopDown], Moment::ALL),
    // Only the replicas on the drained node are affected.
    (GateId::LonghornVolumes, SourceId::Nodes, DEGRADED, DRAINED),
    (GateId::LonghornVolumes, SourceId::LonghornReplicas, DEGRADED, DRAINED),
    // Longhorn needs no instance manager there, or detaches the volume itself.
    (GateId::LonghornSystem, SourceId::LonghornSettings, &[LonghornInstanceManagerNotRunning, LonghornManuallyAttached], Moment::ALL),
    // Another node can take the replica.
    (GateId::LonghornSystem, SourceId::LonghornInstanceManagers, &[LonghornDrainRefused, LonghornCannotRebuild], Moment::ALL),
    // No other node takes the pod of the operator.
    (GateId::Databases, SourceId::CnpgOperatorPods, &[DatabaseOperatorNotReady], DRAINED),
    // The volume is on another node.
    (GateId::Backups, SourceId::LonghornVolumes, &[BackupRunning], Moment::ALL),
    // The volume is shared.
    (GateId::Attachments, SourceId::LonghornVolumes, &[VolumeAttachmentStale], Moment::ALL),
    // No other node admits a replica, or the drain has placed them.
    (GateId::CorednsReplicas, SourceId::DnsPods, &[CoreDNSReplicasInsufficient], Moment::ALL),
    (GateId::CorednsSpread, SourceId::DnsPods, &[CoreDNSReplicasColocated], Moment::ALL),
    // No budget protects the pod.
    (GateId::Kured, SourceId::PodDisruptionBudgets, &[OwnPodCannotRestart, DisruptionBudgetPermanent], Moment::ALL),
    // The volume belongs to a database that has other copies.
    (GateId::LonghornVolumes, SourceId::CnpgClusters, ONLY_COPY, Moment::ALL),
    (GateId::LonghornVolumes, SourceId::StatefulSets, ONLY_COPY, Moment::ALL),
    (GateId::LonghornVolumes, SourceId::TargetPods, ONLY_COPY, Moment::ALL),
    (GateId::LonghornVolumes, SourceId::VolumeAttachments, ONLY_COPY, Moment::ALL),
    // A budget protects the majority, the pod has returned since the cordon, or the DaemonSet works on another node.
    (GateId::Workloads, SourceId::PodDisruptionBudgets, &[StatefulSetDegraded], Moment::ALL),
    (GateId::Workloads, SourceId::Nodes, &[StatefulSetDegraded, PodsRemaining], Moment::ALL),
    (GateId::Workloads, SourceId::DaemonPods, &[DaemonSetLastPodOnTarget], Moment::ALL),
    // The webhook keeps a backend, or has it outside the cluster.
    (GateId::Replacements, SourceId::Nodes, WEBHOOKS, Moment::ALL),
    (GateId::Replacements, SourceId::PodDisruptionBudgets, WEBHOOKS, Moment::ALL),
    (GateId::Replacements, SourceId::WebhookServices, WEBHOOKS, Moment::ALL),
];

/// The sources that could rule out this reason.
pub(super) fn sources(gate: GateId, moment: Moment, reason: Reason) -> impl Iterator<Item = SourceId> {
    let rows = EXPLANATIONS
        .iter()
        .filter(move |(id, _, reasons, moments)| *id == gate && reasons.contains(&reason) && moments.contains(&moment));
    rows.map(|(_, source, ..)| *source)
}
