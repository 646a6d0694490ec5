//! What would end a finding, and whether waiting is enough.

use std::fmt;

use jiff::Timestamp;
use serde::Serialize;

use super::Reason;
use super::gate::names;

names! {
    /// Whether something ends without a person, from best to worst.
    Heals, "healing", {
        /// Work or a wait that has an end.
        Yes = "yes",
        /// It depends on a cause that cannot be seen from here.
        Perhaps = "perhaps",
        /// It stays until somebody changes something.
        No = "no",
    }
}

/// The way out of a finding. It is told and decides nothing: gates are asked again whatever it says.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Outlook {
    /// What would unblock it; it goes on after "needs".
    pub needs: String,
    /// Whether that comes without a person.
    pub heals: Heals,
    /// When the wait ends that it depends on, where that is a known instant.
    pub wait_ends: Option<Timestamp>,
}

impl Outlook {
    /// What holds for a reason where its gate knows no more.
    #[must_use]
    pub fn of(reason: Reason) -> Self {
        let (heals, needs) = usual(reason);
        Self { needs: needs.to_owned(), heals, wait_ends: None }
    }

    /// The same with what a gate knows of this very case.
    #[must_use]
    pub fn healing(self, heals: Heals, wait_ends: Option<Timestamp>) -> Self {
        Self { heals, wait_ends, ..self }
    }

    /// Of several problems that must all end, the first of which speaks: it heals as the hardest does, whose need is
    /// named too, and waits as long as the last. None of none.
    #[must_use]
    pub fn of_all(all: &[Self]) -> Option<Self> {
        let first = all.first()?;
        let hardest = all.iter().rev().max_by_key(|one| one.heals)?;
        let needs = if hardest.needs == first.needs {
            first.needs.clone()
        } else {
            format!("{}, and also {}", first.needs, hardest.needs)
        };
        // A time would promise an end that does not come.
        let wait_ends = all.iter().filter_map(|one| one.wait_ends).max().filter(|_| hardest.heals != Heals::No);
        Some(Self { needs, heals: hardest.heals, wait_ends })
    }
}

impl fmt::Display for Outlook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let heals = match self.heals {
            Heals::Yes => "heals by itself",
            Heals::Perhaps => "may heal by itself",
            Heals::No => "does not heal by itself",
        };
        write!(f, "needs {}; {heals}", self.needs)?;
        self.wait_ends.map_or(Ok(()), |at| write!(f, ", the wait ends at {at:.0}"))
    }
}

/// One row a reason, and no row for the rest: a new reason does not compile before it has said its way out.
#[rustfmt::skip]
const fn usual(reason: Reason) -> (Heals, &'static str) {
    use Heals::{No, Perhaps, Yes};
    match reason {
        Reason::Passed => (Yes, "nothing"),
        Reason::NotInstalled => (No, "the component, where the configuration says that it is"),
        Reason::NotAsked => (No, "a live cluster, or a dump that has this source"),
        Reason::ObservationFailed => (Perhaps, "an answer of the API, with the right to read it (in a dump: the whole list)"),
        Reason::ObservationMalformed => (Perhaps, "the field in a form that can be understood"),
        Reason::ObservationStale => (Perhaps, "an API that answers in time, and a right clock"),
        Reason::CustomGateFalse => (Perhaps, "what the gate asks to be so"),
        Reason::CustomGateFieldAbsent => (Perhaps, "the field, or an expression that allows for its absence"),
        Reason::CustomGateSelectorEmpty => (Perhaps, "something that the gate selects"),
        Reason::Halted => (No, "the end of the halt (`maint unhalt`)"),
        Reason::NodeOnHold => (No, "the end of the hold (`maint release NODE`)"),
        Reason::PostCheckRed => (Perhaps, "the end of what the report names, or a person who accepts it"),
        Reason::PostCheckRunning => (Perhaps, "the end of the post-check"),
        Reason::PostCheckMissing => (Perhaps, "the service's post-check, or a run that finds the node good"),
        Reason::LeaderOnTarget => (Perhaps, "a Ready replica of maint on another node"),
        Reason::ObserveMode => (No, "mode auto in the configuration"),
        Reason::OutsideWindow => (Yes, "an open window"),
        Reason::NoWindowConfigured => (No, "a window in the configuration"),
        Reason::WindowTooShort => (Perhaps, "a window with room for a whole run"),
        Reason::WindowFull => (Yes, "the next window"),
        Reason::WindowStopped => (Yes, "the next window"),
        Reason::WindowTried => (Yes, "the next window"),
        Reason::ClockSkew => (Perhaps, "clocks that agree"),
        Reason::TooManyUnavailable => (Perhaps, "the other nodes Ready and uncordoned, and their runs over"),
        Reason::KuredLockHeld => (Perhaps, "the lock given back by its holder"),
        Reason::KuredLockUnreadable => (No, "a lock that can be read (`maint lock show`)"),
        Reason::TargetNotFound => (No, "a node of this name"),
        Reason::TargetNotReady => (Perhaps, "the node Ready, with a kubelet that reports"),
        Reason::TargetCordonedByOther => (No, "the cordon taken off by whoever set it"),
        Reason::CordonRemoved => (No, "a new run, whose cordon is left alone"),
        Reason::NodeDidNotReboot => (Perhaps, "a new boot of the node"),
        Reason::CanaryFailed => (No, "DNS that works from the node, and `maint resume`"),
        Reason::CanaryTimedOut => (No, "a pod that runs on the node, and `maint resume`"),
        Reason::NodeAddressChanged => (No, "a look at whatever still names the old address"),
        Reason::NodeNotReady => (Perhaps, "that node Ready again"),
        Reason::NodeLeaseStale => (Perhaps, "a kubelet that renews its Lease, by a right clock"),
        Reason::NodeUnderPressure => (Perhaps, "free memory, disk or process ids on that node"),
        Reason::NodeNetworkUnavailable => (Perhaps, "the network plug-in at work on that node"),
        Reason::KuredPodNotReady => (Perhaps, "a Ready pod of kured on the node"),
        Reason::KuredRollingOut => (Perhaps, "all pods of kured made from the present template"),
        Reason::KuredTwiceOnNode => (No, "one kured on the node, not more"),
        Reason::KuredNotGated => (No, "kured's --prometheus-url pointed at maint (`maint doctor`)"),
        Reason::KuredFilterHidesAnswer => (No, "kured's alert filter narrowed or removed"),
        Reason::KuredVersionUnsupported => (No, "a newer kured"),
        Reason::KuredVersionUnknown => (No, "an image of kured whose tag is its version"),
        Reason::KuredSettingUnreadable => (No, "the flag written as a plain argument or value"),
        Reason::KuredSettingRisky => (No, "the flag changed (`maint doctor`)"),
        Reason::KuredPeriodTooLong => (No, "a shorter --period, or a longer handover_timeout_seconds"),
        Reason::KuredWindowTooNarrow => (Perhaps, "kured's own window open, or removed"),
        Reason::KuredLockFormat => (No, "the old lock removed (`maint lock release --garbage`)"),
        Reason::KuredLockHeldByMaint => (Perhaps, "the hold given back by the other run"),
        Reason::KuredLockNotReleased => (Perhaps, "the lock given back by kured after its start"),
        Reason::KuredLockStripped => (No, "no lock that was set with kubectl"),
        Reason::KuredWishUnconfirmed => (Perhaps, "kured's annotation on the node, or a question from its own address"),
        Reason::CoreDNSNotFound => (Perhaps, "DNS pods behind the DNS Service"),
        Reason::CoreDNSReplicasInsufficient => (Perhaps, "more Ready DNS pods"),
        Reason::CoreDNSRollingOut => (Yes, "the end of the rollout"),
        Reason::CoreDNSReplicasColocated => (Perhaps, "a Ready DNS pod on one more node"),
        Reason::CoreDNSOnlyOnTarget => (Perhaps, "a Ready DNS pod on a node that stays"),
        Reason::CoreDNSFloorMissing => (No, "an autoscaler or a budget that holds two DNS replicas"),
        Reason::HPAScalingInactive => (Perhaps, "an autoscaler that gets its metrics and can scale"),
        Reason::HPAFloorTooLow => (No, "a higher minReplicas"),
        Reason::HPAStale => (Perhaps, "a controller manager that keeps the autoscaler up to date"),
        Reason::HPAConflict => (No, "one autoscaler, not more"),
        Reason::LonghornVolumeRebuilding => (Yes, "the end of the rebuild"),
        Reason::LonghornVolumeDegraded => (Perhaps, "the failed replica back, or a new one built"),
        Reason::LonghornVolumeFaulted => (Perhaps, "a usable copy: its node back, a salvage or a restore"),
        Reason::LonghornVolumeRobustnessUnknown => (Perhaps, "a running engine that reports on its replicas"),
        Reason::LonghornVolumeInTransition => (Perhaps, "the volume attached or detached"),
        Reason::LonghornVolumeExpanding => (Yes, "the end of the expansion"),
        Reason::LonghornVolumeRestoring => (Yes, "the end of the restore"),
        Reason::LonghornVolumeMigrating => (Yes, "the end of the migration"),
        Reason::LonghornLastReplicaOnTarget => (Perhaps, "a healthy copy on another schedulable node"),
        Reason::LonghornDetachedReplicaOnTarget => (Perhaps, "a healthy copy on another schedulable node, or a policy that does without"),
        Reason::LonghornDetachedIncomplete => (Perhaps, "its nodes back, or the volume attached until it has rebuilt"),
        Reason::LonghornDataEngineV2OnTarget => (No, "a recent backup of the volume"),
        Reason::LonghornNodeNotReady => (Perhaps, "the node Ready, with Longhorn's manager on it"),
        Reason::LonghornInstanceManagerNotRunning => (Perhaps, "a running instance manager on that node"),
        Reason::LonghornInstanceManagerOrphaned => (Perhaps, "the leftover instance manager or engine gone"),
        Reason::LonghornDiskNotReady => (Perhaps, "the disk mounted, and found by Longhorn"),
        Reason::LonghornNotSchedulable => (Perhaps, "the node uncordoned, and room on its disk"),
        Reason::LonghornEvicting => (Perhaps, "all replicas moved, or the eviction taken back"),
        Reason::LonghornDrainRefused => (Perhaps, "a protected copy on another node, or another node-drain-policy"),
        Reason::LonghornManuallyAttached => (No, "the volume detached"),
        Reason::LonghornCordonMovesReplicas => (No, "time for the move, or another node-drain-policy"),
        Reason::LonghornShareNotRunning => (Perhaps, "a running share manager"),
        Reason::LonghornShareOnTarget => (No, "clients that can wait while the share moves"),
        Reason::VolumeAttachmentStale => (Perhaps, "the stale attachment gone"),
        Reason::VolumeAttachmentRemaining => (Perhaps, "the volume detached from the node"),
        Reason::DisruptionBudgetsOverlap => (No, "one budget for the pod, not more"),
        Reason::DisruptionBudgetPermanent => (No, "more replicas, or a budget that lets one pod go"),
        Reason::DisruptionBudgetExhausted => (Perhaps, "more Ready pods under the budget"),
        Reason::PodWithoutController => (No, "the pod gone, given a controller, or annotated maint.dev/evict=true"),
        Reason::PodSkippedWithKured => (No, "the pod not skipped, or another action than kured"),
        Reason::PodPinnedToNode => (No, "another node that the pod may run on"),
        Reason::GraceTooLong => (No, "a shorter grace period, or a longer drain_timeout_seconds"),
        Reason::NoRoomElsewhere => (Perhaps, "room for the pod on another node"),
        Reason::JobRunningOnTarget => (Yes, "the end of the Job"),
        Reason::WebhookOnlyOnTarget => (No, "a ready backend of the webhook on another node"),
        Reason::IdentityProviderOnlyOnTarget => (No, "a Ready replica of it on another node"),
        Reason::PodsRemaining => (Perhaps, "the pod gone from the node"),
        Reason::DaemonSetPodNotReady => (Perhaps, "a Ready pod of the DaemonSet on the node"),
        Reason::WorkloadNotRecovered => (Perhaps, "as many Ready pods as before the run"),
        Reason::DatabaseIncomplete => (Perhaps, "all instances ready"),
        Reason::DatabaseInTransition => (Perhaps, "the end of the switchover, fencing or hibernation"),
        Reason::DatabasePrimaryCannotMove => (Perhaps, "a ready replica on another schedulable node, or no budget on the primary"),
        Reason::DatabasePrimaryOnTarget => (Perhaps, "a switchover to another node"),
        Reason::DatabaseGoesDown => (No, "an instance on another node"),
        Reason::NetworkAgentNotReady => (Perhaps, "a Ready agent on that node"),
        Reason::NetworkAgentJustReady => (Yes, "the agent Ready a little longer"),
        Reason::NetworkAgentRollingOut => (Yes, "the end of the rollout"),
        Reason::NetworkAgentTaint => (Perhaps, "the taint taken off by the network plug-in"),
        Reason::NetworkAgentPinnedToTarget => (No, "an address of the API that stays while the node is away"),
        Reason::NetworkPodCIDRMismatch => (No, "the same pod CIDRs in Node and CiliumNode"),
        Reason::UpgradeApplying => (Perhaps, "the end of the upgrade"),
        Reason::UpgradePending => (Perhaps, "the plan complete"),
        Reason::HelmJobRunning => (Perhaps, "the end of the Job"),
        Reason::GitOpsFailing => (Perhaps, "the object applied without an error"),
        Reason::GitOpsReconciling => (Yes, "the end of the reconciliation"),
        Reason::GitOpsSuspended => (No, "the object resumed"),
        Reason::AlertFiring => (Perhaps, "the alert resolved, silenced or ignored"),
        Reason::RestoreRunning => (Yes, "the end of the restore"),
        Reason::BackupRunning => (Yes, "the end of the backup"),
        Reason::BackupPodOnTarget => (Yes, "the end of that pod"),
        Reason::LonghornWorkOnTarget => (Yes, "the end of that work"),
        Reason::VirtualMachineCannotMove => (Perhaps, "a machine that can migrate and a node for it, or leave to stop it"),
        Reason::VirtualMachineMigrating => (Yes, "the end of the migration"),
        Reason::VirtualMachineInTransition => (Perhaps, "the machine running or stopped"),
        Reason::VirtualMachineOnTarget => (Perhaps, "the machine moved or stopped"),
        Reason::VirtualMachineStops => (No, "an eviction strategy that migrates, if it is to stay up"),
        Reason::VirtualMachineMovedByOthers => (No, "whatever moves such machines at work"),
        Reason::APIServerNotReady => (Perhaps, "the expected API servers ready, one of them on another node"),
        Reason::EtcdQuorumAtRisk => (Perhaps, "enough healthy etcd voters without the node"),
        Reason::EtcdMemberNotVoter => (Perhaps, "the member healthy and promoted"),
        Reason::EtcdHeartbeatStale => (Perhaps, "a new heartbeat of the member"),
        Reason::EtcdVotersEven => (No, "one server more or less"),
        Reason::EtcdMembersUnknown => (No, "`etcd_members` or `external_datastore` under [control_plane]"),
        Reason::StaticPodNotReady => (Perhaps, "the static pod to be Ready"),
        Reason::KubeletUnreachable => (Perhaps, "a new connection from that API server to that kubelet (`maint matrix`)"),
        Reason::KubeletUnhealthy => (Perhaps, "a kubelet that says it is healthy"),
        Reason::APIServerUnreachable => (Perhaps, "that API server answering"),
        Reason::KubeletPathUnknown => (Perhaps, "an answer to the probe, with the right to ask"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_problems_heal_as_the_hardest_and_wait_as_the_last() {
        let one = |needs: &str, heals, second: Option<i64>| {
            let wait_ends = second.map(|second| Timestamp::from_second(second).expect("a time"));
            Outlook { needs: needs.to_owned(), heals, wait_ends }
        };
        let rows = [
            ([one("a", Heals::Yes, None), one("b", Heals::Yes, None)], "needs a; heals by itself"),
            (
                [one("a", Heals::Yes, Some(5)), one("a", Heals::Perhaps, Some(9))],
                "needs a; may heal by itself, the wait ends at 1970-01-01T00:00:09Z",
            ),
            (
                [one("a", Heals::Yes, Some(5)), one("b", Heals::No, None)],
                "needs a, and also b; does not heal by itself",
            ),
        ];
        for (all, wanted) in rows {
            assert_eq!(Outlook::of_all(&all).expect("some").to_string(), wanted);
        }
    }
}
