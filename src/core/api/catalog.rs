//! The tables of gates and reasons. Each reason names one condition and has a runbook in `runbooks/reasons`.
//!
//! Each table is a macro that passes its rows to a callback macro.

use super::SelfResolving;
use super::gate::names;

/// The built-in gates in output order. A row is `Variant = "id", module;` and `gates::module::GATE` is its spec.
macro_rules! gate_table {
    ($callback:ident) => {
        $callback! {
            /// No halt, hold, breaker, mode or post-check prevents the run.
            Control = "control", control;
            /// An unattended run starts inside a window that has enough time left.
            Window = "window", window;
            /// Fewer nodes than the limit are unavailable, and kured's lock has no other holder.
            Exclusive = "exclusive", exclusive;
            /// The target node is in the expected state.
            Target = "target", target;
            /// The other nodes are Ready.
            NodesReady = "nodes-ready", nodes_ready;
            /// kured can reboot the node, and only does so when maint allows it.
            Kured = "kured", kured;
            /// Enough ready DNS endpoints.
            CorednsReplicas = "coredns-replicas", coredns_replicas;
            /// DNS endpoints on enough nodes.
            CorednsSpread = "coredns-spread", coredns_spread;
            /// The autoscaler that maintains the minimum number of DNS replicas works.
            CorednsHpa = "coredns-hpa", coredns_hpa;
            /// Longhorn volumes are healthy and stay available.
            LonghornVolumes = "longhorn-volumes", longhorn_volumes;
            /// Longhorn's components are healthy and allow the node to be drained.
            LonghornSystem = "longhorn-system", longhorn_system;
            /// No stale VolumeAttachment.
            Attachments = "attachments", attachments;
            /// No PodDisruptionBudget blocks the drain permanently.
            DisruptionBudgets = "disruption-budgets", disruption_budgets;
            /// No pod is lost or left on the node, and DaemonSet pods recover.
            Workloads = "workloads", workloads;
            /// Evicted pods can be replaced.
            Replacements = "replacements", replacements;
            /// CloudNativePG clusters are healthy, and any primary on the node can move.
            Databases = "databases", databases;
            /// The network plugin's agents are Ready.
            NetworkAgent = "network-agent", network_agent;
            /// No node upgrade or chart installation is in progress.
            Upgrades = "upgrades", upgrades;
            /// Flux has applied its objects.
            Gitops = "gitops", gitops;
            /// No alert is firing.
            Alerts = "alerts", alerts;
            /// No running backup or restore depends on the node.
            Backups = "backups", backups;
            /// KubeVirt virtual machines on the node can migrate or are allowed to stop.
            VirtualMachines = "virtual-machines", virtual_machines;
            /// Static pods are Ready.
            StaticPods = "static-pods", static_pods;
            /// The API servers are ready and etcd keeps its quorum.
            ControlPlane = "control-plane", control_plane;
            /// Every API server reaches every kubelet.
            KubeletReachability = "kubelet-reachability", kubelet_reachability;
        }
    };
}
pub(crate) use gate_table;

/// The reasons in output order. A row is `Name: heals, "needs";`, which gives its default [`Remediation`](crate::api::Remediation).
///
/// `Name` is the released name. The macro is exported so that the CLI can embed the runbooks.
#[macro_export]
macro_rules! reason_table {
    ($callback:ident) => { $callback! {
        // Any gate
        /// All of the gate's checks pass.
        Passed: Yes, "nothing";
        /// The component that the gate watches is not installed.
        NotInstalled: No, "the component installed where the configuration expects it";
        /// The gate needs a live cluster and cannot be evaluated from a dump.
        NotAsked: No, "a live cluster, or a dump that includes this source";
        /// A source could not be read: forbidden, timed out, transport or server error.
        ObservationFailed: Perhaps, "a reachable API and permission to read the source (in a dump: the complete list)";
        /// An object could not be parsed.
        ObservationMalformed: Perhaps, "a valid value in the field";
        /// A fact is older than its source allows.
        ObservationStale: Perhaps, "a responsive API and a correct clock";

        // control
        /// maint is halted.
        Halted: No, "the halt to end (`maint unhalt`)";
        /// The node is on hold.
        NodeOnHold: No, "the hold to end (`maint release NODE`)";
        /// The last post-check failed.
        PostCheckRed: Perhaps, "the reported problems to be fixed, or a user to accept the post-check";
        /// A post-check is in progress.
        PostCheckRunning: Yes, "the post-check to finish";
        /// A node has rebooted since it was last verified.
        PostCheckMissing: Perhaps, "a post-check by the service, or a run that verifies the node";
        /// The leader's own pod runs on the target and cannot move away.
        LeaderOnTarget: Perhaps, "a Ready maint replica on another node";
        /// maint is in observe mode and starts no unattended runs.
        ObserveMode: No, "mode auto in the configuration";
        /// maint is in approve mode, and the request has no approval for this boot and window.
        ApprovalRequired: No, "an approval (`maint approve NODE`)";
        /// Too many unattended runs in a row failed, or the circuit breaker cannot be read.
        BreakerOpen: No, "a reset (`maint breaker reset`)";

        // window
        /// No window is open.
        OutsideWindow: Yes, "an open window";
        /// There is no window in the configuration.
        NoWindowConfigured: No, "a window in the configuration";
        /// The window has less time left than a run is expected to take.
        WindowTooShort: Perhaps, "a window with enough time left for a run";
        /// The limit of nodes per window has been reached.
        WindowFull: Yes, "the next window";
        /// A run in this window failed or was held, so no further run starts in it.
        WindowStopped: Yes, "the next window";
        /// A run for this node did not succeed in this window. maint retries in the next window.
        WindowTried: Yes, "the next window";
        /// The first node of the pool in this window has not succeeded and soaked yet.
        PoolCanaryPending: Perhaps, "the pool's canary node to be verified, soaked and Ready";
        /// Nodes that are soaking after their runs use up the pool's limit.
        PoolSoaking: Yes, "the end of a soak";
        /// maint's clock differs from the nodes' clocks.
        ClockSkew: Perhaps, "synchronized clocks";

        // exclusive
        /// The limit of unavailable nodes has been reached.
        TooManyUnavailable: Perhaps, "the other nodes to be Ready and uncordoned, and their runs to finish";
        /// The node may not be down together with the node of another run.
        ParallelRunConflict: Yes, "the other run to finish";
        /// Another existing node holds kured's lock.
        KuredLockHeld: Perhaps, "the holder to release the lock";
        /// kured's lock annotation cannot be read.
        KuredLockUnreadable: No, "a valid lock annotation (`maint lock show`)";

        // target
        /// No such node.
        TargetNotFound: No, "a node with this name";
        /// The target is not Ready.
        TargetNotReady: Perhaps, "the node to be Ready and its kubelet to report status";
        /// The target is cordoned, but not by this run.
        TargetCordonedByOther: No, "the existing cordon to be removed";
        /// maint's cordon on the target was removed.
        CordonRemoved: No, "a new run whose cordon stays in place";
        /// The node came back with the same boot ID.
        NodeDidNotReboot: Perhaps, "the node to reboot";
        /// The node came back without one of its previous addresses.
        NodeAddressChanged: No, "an update of anything that still uses the old address";

        // nodes-ready
        /// Another node is not Ready.
        NodeNotReady: Perhaps, "that node to be Ready";
        /// Another node's Lease is not being renewed.
        NodeLeaseStale: Perhaps, "the kubelet to renew its Lease, and a correct clock";
        /// Another node is low on memory, disk space or process IDs.
        NodeUnderPressure: Perhaps, "free memory, disk space or process IDs on that node";
        /// Another node's network is not set up.
        NodeNetworkUnavailable: Perhaps, "a working network plugin on that node";

        // kured
        /// The target has no Ready kured pod.
        KuredPodNotReady: Perhaps, "a Ready kured pod on the node";
        /// kured's DaemonSet is being rolled out.
        KuredRollingOut: Perhaps, "the kured rollout to finish";
        /// More than one kured pod runs on a node.
        KuredTwiceOnNode: No, "exactly one kured pod on the node";
        /// kured does not query maint before it reboots the node.
        KuredNotGated: No, "kured's --prometheus-url to point at maint (`maint doctor`)";
        /// kured's alert filters would discard maint's response.
        KuredFilterHidesAnswer: No, "kured's alert filter to be narrowed or removed";
        /// This kured version cannot be gated.
        KuredVersionUnsupported: No, "a newer kured version";
        /// kured's version cannot be determined from its image.
        KuredVersionUnknown: No, "a kured image tagged with its version";
        /// A kured flag cannot be read.
        KuredSettingUnreadable: No, "the flag to be set as a literal argument or value";
        /// A kured setting makes runs less safe, but does not block them.
        KuredSettingRisky: No, "the flag to be changed (`maint doctor`)";
        /// kured's period is longer than a run can wait.
        KuredPeriodTooLong: No, "a shorter --period, or a longer handover_timeout_seconds";
        /// kured's own window is closed now, or covers too little of maint's window.
        KuredWindowTooNarrow: Perhaps, "kured's own window to be open or removed";
        /// The lock's format does not match kured's concurrency setting.
        KuredLockFormat: No, "the old lock to be removed (`maint lock release --garbage`)";
        /// Another Maintenance holds kured's lock.
        KuredLockHeldByMaint: Perhaps, "the other run to release the lock";
        /// kured has not released its lock after the reboot.
        KuredLockNotReleased: Perhaps, "kured to release the lock after it starts";
        /// GitOps would remove kured's lock.
        KuredLockStripped: No, "the lock that was set with kubectl to be removed";
        /// maint cannot confirm that kured requested a reboot of this node.
        KuredWishUnconfirmed: Perhaps, "a query that kured's address or metric confirms";
        /// The Prometheus in `[kured] prometheus` has active alerts.
        KuredAlertActive: Perhaps, "the alerts to resolve, or their names in [kured] ignore_alerts";

        // coredns-*
        /// The DNS Service is missing or has no endpoints.
        CoreDNSNotFound: Perhaps, "DNS pods behind the DNS Service";
        /// Fewer DNS endpoints are ready than required.
        CoreDNSReplicasInsufficient: Perhaps, "more Ready DNS pods";
        /// The DNS Deployment is being rolled out.
        CoreDNSRollingOut: Yes, "the rollout to finish";
        /// Ready DNS endpoints share too few nodes.
        CoreDNSReplicasColocated: Perhaps, "a Ready DNS pod on one more node";
        /// No ready DNS endpoint would remain without the target.
        CoreDNSOnlyOnTarget: Perhaps, "a Ready DNS pod on another node";
        /// No autoscaler or PodDisruptionBudget maintains two DNS replicas.
        CoreDNSFloorMissing: No, "an autoscaler or PodDisruptionBudget that maintains two DNS replicas";
        /// The DNS autoscaler is not scaling.
        HPAScalingInactive: Perhaps, "an autoscaler that can read its metrics and scale";
        /// The DNS autoscaler would go below two replicas.
        HPAFloorTooLow: No, "a higher minReplicas";
        /// The DNS autoscaler's status is not kept up to date.
        HPAStale: Perhaps, "the controller manager to update the autoscaler's status";
        /// More than one autoscaler targets the DNS Deployment.
        HPAConflict: No, "exactly one autoscaler";

        // longhorn-volumes
        /// A volume is rebuilding a replica.
        LonghornVolumeRebuilding: Yes, "the rebuild to finish";
        /// A volume lacks replicas and is not rebuilding.
        LonghornVolumeDegraded: Perhaps, "the failed replica to recover or be rebuilt";
        /// A volume lost all its replicas.
        LonghornVolumeFaulted: Perhaps, "a usable replica, from a recovered node, a salvage or a restore";
        /// An attached volume's robustness is unknown.
        LonghornVolumeRobustnessUnknown: Perhaps, "a running engine that reports the state of its replicas";
        /// A volume is attaching, detaching or being created.
        LonghornVolumeInTransition: Perhaps, "the volume to finish attaching or detaching";
        /// A volume is being expanded.
        LonghornVolumeExpanding: Yes, "the expansion to finish";
        /// A volume is being restored from a backup.
        LonghornVolumeRestoring: Yes, "the restore to finish";
        /// A volume is being migrated or its engine switched over.
        LonghornVolumeMigrating: Yes, "the migration to finish";
        /// The only healthy replica of an attached volume is on the target.
        LonghornLastReplicaOnTarget: Perhaps, "a healthy replica on another schedulable node";
        /// The only healthy replica of a detached volume is on the target.
        LonghornDetachedReplicaOnTarget: Perhaps, "a healthy replica on another schedulable node, or a policy that does not require one";
        /// A detached volume lacks replicas.
        LonghornDetachedIncomplete: Perhaps, "its nodes to return, or the volume to be attached until it is rebuilt";
        /// A volume of Longhorn's data engine v2 has its engine or a replica on the target.
        LonghornDataEngineV2OnTarget: No, "a recent backup of the volume";

        // longhorn-system
        /// A Longhorn node is not Ready, or a node that holds data is missing.
        LonghornNodeNotReady: Perhaps, "the node to be Ready and run the Longhorn manager";
        /// A node has no running instance manager, or a stopped one still holds instances.
        LonghornInstanceManagerNotRunning: Perhaps, "a running instance manager on that node";
        /// An instance manager belongs to a deleted node, or lists an engine that is not attached there.
        LonghornInstanceManagerOrphaned: Perhaps, "the orphaned instance manager or engine to be removed";
        /// A Longhorn disk is not Ready.
        LonghornDiskNotReady: Perhaps, "the disk to be mounted and detected by Longhorn";
        /// A node or disk allows scheduling but cannot accept new replicas.
        LonghornNotSchedulable: Perhaps, "the node to be uncordoned and have free disk space";
        /// Replicas are being moved away from a node or disk.
        LonghornEvicting: Perhaps, "all replicas to move, or the eviction request to be withdrawn";
        /// Longhorn would block the drain.
        LonghornDrainRefused: Perhaps, "a protected replica on another node, or a different node-drain-policy";
        /// A volume is manually attached to the target, so the drain does not detach it.
        LonghornManuallyAttached: No, "the volume to be detached";
        /// A pod that the drain leaves on the target keeps a volume's engine there.
        LonghornEngineStays: No, "the pod to be evicted or stopped, or to use a different volume";
        /// Longhorn could neither reuse nor replace a replica that fails with the target.
        LonghornCannotRebuild: No, "a node and disk that accept the replica, with rebuilding enabled";
        /// The cordon alone makes Longhorn move replicas away.
        LonghornCordonMovesReplicas: No, "time for the replicas to move, or a different node-drain-policy";
        /// The share manager of a shared volume is not running.
        LonghornShareNotRunning: Perhaps, "a running share manager";
        /// The share manager of a shared volume runs on the target.
        LonghornShareOnTarget: No, "clients that tolerate a pause while the share moves";

        // attachments
        /// A VolumeAttachment refers to a deleted node, is stuck in deletion, or duplicates another one for the same
        /// volume.
        VolumeAttachmentStale: Perhaps, "the stale attachment to be removed";
        /// A volume is still attached to the drained node.
        VolumeAttachmentRemaining: Perhaps, "the volume to detach from the node";

        // disruption-budgets
        /// More than one PodDisruptionBudget covers a pod, so the API server refuses to evict it.
        DisruptionBudgetsOverlap: No, "at most one PodDisruptionBudget for the pod";
        /// A PodDisruptionBudget allows no eviction until it or its workload is changed.
        DisruptionBudgetPermanent: No, "more replicas, or a PodDisruptionBudget that allows one eviction";
        /// A PodDisruptionBudget currently allows no eviction.
        DisruptionBudgetExhausted: Perhaps, "more Ready pods under the PodDisruptionBudget";
        /// Several pods of a StatefulSet without a budget can run only on the target.
        StatefulSetPinned: No, "the pods on different nodes, or a drain rule with force";
        /// The last Ready replica of a workload is on the target, and its other replicas are failing.
        LastReadyReplicaOnTarget: Perhaps, "a Ready replica on another node, or a drain rule with keep_last_replica = false";
        /// A pod on the target is still terminating long after its grace period.
        PodStuckTerminating: No, "the pod to be gone";
        /// Rook allows no OSD on the target to go down, because Ceph is degraded.
        RookBlocksDrain: Perhaps, "all Ceph OSDs up and all placement groups clean";
        /// An operator must move a pod before its budget allows the drain, but it cannot.
        OperatorCannotMovePod: Perhaps, "a running operator, and a Ready standby for a database leader";

        // workloads
        /// No controller would recreate a running pod.
        PodWithoutController: No, "the pod to be deleted, given a controller, or annotated maint.dev/evict=true";
        /// A pod should be skipped, but kured's own drain would evict it.
        PodSkippedWithKured: No, "the pod not to be skipped, or an action other than kured";
        /// A pod can run only on this node.
        PodPinnedToNode: No, "another node that the pod can run on";
        /// A pod can return to the cordoned node after its eviction.
        PodReturnsToNode: No, "the pod to respect the cordon";
        /// maint's own pod can run only on this node, and could not be replaced during the run.
        OwnPodCannotRestart: No, "a single replica of maint that tolerates the cordon";
        /// A pod's grace period is longer than the drain timeout.
        GraceTooLong: No, "a shorter grace period, or a longer drain_timeout_seconds";
        /// A pod does not fit on any other node.
        NoRoomElsewhere: Perhaps, "capacity for the pod on another node";
        /// A Job that should not be interrupted is running on the node.
        JobRunningOnTarget: Yes, "the Job to finish";
        /// All backends of a webhook that fails closed are on the node.
        WebhookOnlyOnTarget: No, "a ready webhook backend on another node";
        /// All Ready pods of an identity provider are on the node.
        IdentityProviderOnlyOnTarget: No, "a Ready replica of the provider on another node";
        /// A pod is still on the drained node.
        PodsRemaining: Perhaps, "the pod to leave the node";
        /// A DaemonSet that had a Ready pod here at the start has none.
        DaemonSetPodNotReady: Perhaps, "a Ready pod of the DaemonSet on the node";
        /// A workload has fewer Ready pods than before the run.
        WorkloadNotRecovered: Perhaps, "as many Ready pods as before the run";
        /// A StatefulSet with a pod on the node is already short of Ready members.
        StatefulSetDegraded: Perhaps, "all pods of the StatefulSet to be Ready";

        // replacements
        /// The scheduler or the controller manager is not running.
        ControlLoopDown: Perhaps, "a running scheduler and controller manager";
        /// A webhook that fails closed and intercepts pods has no ready backend.
        WebhookUnavailable: Perhaps, "a ready webhook backend, or the webhook to be removed";
        /// A CSI plugin, DNS cache or Service proxy is not Ready on a node.
        NodeServiceNotReady: Perhaps, "a Ready pod of the DaemonSet on that node";
        /// The API server rejects the new pods of a ReplicaSet that has a pod on the target.
        PodCreationRejected: No, "a pod template that admission accepts";

        // databases
        /// A PostgreSQL cluster lacks ready instances, or its operator reports that it is not Ready.
        DatabaseIncomplete: Perhaps, "all instances to be ready";
        /// A PostgreSQL cluster is switching over, fenced, or being hibernated.
        DatabaseInTransition: Perhaps, "the switchover, fencing or hibernation to end";
        /// A PostgreSQL primary on the target has no switchover candidate, and a PodDisruptionBudget blocks its
        /// eviction.
        DatabasePrimaryCannotMove: Perhaps, "a ready replica on another schedulable node, or no PodDisruptionBudget on the primary";
        /// The primary of a PostgreSQL cluster is still on the drained node.
        DatabasePrimaryOnTarget: Perhaps, "a switchover to another node";
        /// A PostgreSQL cluster is unavailable while the node is down.
        DatabaseGoesDown: No, "an instance on another node";
        /// The CloudNativePG operator has no Ready pod, and the target has a PostgreSQL instance.
        DatabaseOperatorNotReady: Perhaps, "a Ready pod of the CloudNativePG operator";

        // network-agent
        /// A node's network agent is not Ready, or missing.
        NetworkAgentNotReady: Perhaps, "a Ready agent on that node";
        /// The agent on the returned node has not been Ready for long enough.
        NetworkAgentJustReady: Yes, "the agent to stay Ready a little longer";
        /// The network agents are being rolled out.
        NetworkAgentRollingOut: Yes, "the rollout to finish";
        /// A node still has its network plugin's not-ready taint.
        NetworkAgentTaint: Perhaps, "the network plugin to remove the taint";
        /// The agents reach the API only through the target's address.
        NetworkAgentPinnedToTarget: No, "an API server address that stays reachable while the node is down";
        /// An agent allocates addresses from pod CIDRs that are not assigned to its Node.
        NetworkPodCIDRMismatch: No, "matching pod CIDRs in the Node and the CiliumNode";

        // upgrades
        /// system-upgrade-controller is upgrading a node.
        UpgradeApplying: Perhaps, "the upgrade to finish";
        /// An upgrade plan is incomplete and can start on a node at any time.
        UpgradePending: Perhaps, "the upgrade plan to complete";
        /// A helm-controller Job is installing, upgrading or deleting a chart.
        HelmJobRunning: Perhaps, "the Job to finish";

        // gitops
        /// Flux could not apply an object.
        GitOpsFailing: Perhaps, "Flux to apply the object successfully";
        /// Flux is applying an object.
        GitOpsReconciling: Yes, "the reconciliation to finish";
        /// A Flux object is suspended.
        GitOpsSuspended: No, "the object to be resumed";

        // alerts
        /// An alert is firing.
        AlertFiring: Perhaps, "the alert to be resolved, silenced or ignored";

        // Custom gates
        /// A custom gate's condition is false.
        CustomGateFalse: Perhaps, "the gate's condition to be true";
        /// A custom gate's expression reads a missing field.
        CustomGateFieldAbsent: Perhaps, "the field to be set, or an expression that handles its absence";
        /// A custom gate's selector matched nothing.
        CustomGateSelectorEmpty: Perhaps, "at least one match for the gate's selector";

        // backups
        /// A running restore depends on the target.
        RestoreRunning: Yes, "the restore to finish";
        /// A running backup depends on the target.
        BackupRunning: Yes, "the backup to finish";
        /// A pod that moves data for a backup or restore runs on the target.
        BackupPodOnTarget: Yes, "that pod to finish";
        /// Longhorn is copying or cleaning up data of a volume on the target.
        LonghornWorkOnTarget: Yes, "the Longhorn operation to finish";
        /// A backup or restore has been unfinished for so long that maint does not wait for it.
        BackupAbandoned: No, "the abandoned object to be deleted";

        // virtual-machines
        /// A virtual machine on the target requires live migration but cannot migrate.
        VirtualMachineCannotMove: Perhaps, "a migratable virtual machine and a node for it, or permission to stop it";
        /// A virtual machine is migrating from or to the target.
        VirtualMachineMigrating: Yes, "the migration to finish";
        /// A virtual machine on the target is starting or stopping.
        VirtualMachineInTransition: Perhaps, "the virtual machine to finish starting or stopping";
        /// A virtual machine is still on the drained node.
        VirtualMachineOnTarget: Perhaps, "the virtual machine to migrate or stop";
        /// A virtual machine on the target is stopped by the drain.
        VirtualMachineStops: No, "an eviction strategy that migrates the virtual machine, if it must keep running";
        /// A virtual machine on the target must be moved by a controller outside KubeVirt.
        VirtualMachineMovedByOthers: No, "the external controller to move the virtual machine";

        // Canary (not a gate)
        /// The canary lost too many DNS queries, or ended without a result.
        CanaryFailed: No, "working DNS on the node, then `maint resume`";
        /// The canary did not finish in time.
        CanaryTimedOut: No, "the node to be able to run pods, then `maint resume`";

        // control-plane
        /// An expected API server does not report ready.
        APIServerNotReady: Perhaps, "the expected API servers to be ready, including one on another node";
        /// The remaining etcd voters would have no quorum.
        EtcdQuorumAtRisk: Perhaps, "enough healthy etcd voters on other nodes";
        /// An etcd member is not a voter.
        EtcdMemberNotVoter: Perhaps, "the member to be healthy and promoted";
        /// An etcd member's heartbeat is stale.
        EtcdHeartbeatStale: Perhaps, "a new heartbeat from the member";
        /// The number of etcd voters is even.
        EtcdVotersEven: No, "an odd number of etcd voters";
        /// maint cannot determine where etcd runs.
        EtcdMembersUnknown: No, "`etcd_members` or `external_datastore` under [control_plane]";
        /// A static pod is not Ready, or is missing.
        StaticPodNotReady: Perhaps, "the static pod to be Ready";

        // kubelet-reachability
        /// An API server cannot reach a kubelet.
        KubeletUnreachable: Perhaps, "a new connection from that API server to that kubelet (`maint matrix`)";
        /// A kubelet reports that it is unhealthy.
        KubeletUnhealthy: Perhaps, "the kubelet to report healthy";
        /// An API server cannot reach any kubelet, or does not respond.
        APIServerUnreachable: Perhaps, "that API server to respond";
        /// A path from an API server to a kubelet could not be checked.
        KubeletPathUnknown: Perhaps, "a response to the probe, and permission to send it";
    } };
}

macro_rules! declare_gate_ids {
    ($($(#[$doc:meta])* $variant:ident = $name:literal, $module:ident;)*) => {
        names! {
            /// The kebab-case ID of a gate, used in configuration, JSON and metrics.
            GateId, "gate", { $($(#[$doc])* $variant = $name,)* }
            else
            /// A gate defined in the configuration.
            Custom(super::CustomId)
        }
    };
}
gate_table!(declare_gate_ids);

macro_rules! declare_reasons {
    ($($(#[$doc:meta])* $variant:ident: $heals:ident, $needs:literal;)*) => {
        names! {
            /// The PascalCase reason for a finding, or for a run that ended or is waiting.
            Reason, "reason", { $($(#[$doc])* $variant = stringify!($variant),)* }
        }

        /// The default remediation of a reason.
        pub(super) const fn default_remediation(reason: Reason) -> (SelfResolving, &'static str) {
            match reason { $(Reason::$variant => (SelfResolving::$heals, $needs),)* }
        }
    };
}
reason_table!(declare_reasons);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_are_valid_event_reasons() {
        // Events accept a reason of up to 128 characters in PascalCase.
        for reason in Reason::ALL {
            let name = reason.as_str();
            assert!(name.len() <= 128 && name.starts_with(char::is_uppercase), "{name}");
            assert!(name.chars().all(|c| c.is_ascii_alphanumeric()), "{name}");
        }
    }
}
