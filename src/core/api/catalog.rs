//! The tables of gates and reasons. Each reason names one condition and has a runbook in `runbooks/reasons`.
//!
//! Each table is a macro that passes its rows to a callback macro.

use super::SelfResolving;
use super::gate::names;
use crate::const_code;

/// The built-in gates in output order. A row is `Variant = "id", module, protection;`. `gates::module::GATE` is its
/// spec, and the last column its [`Protection`].
macro_rules! gate_table {
    ($callback:ident) => {
        $callback! {
            /// No halt, hold, breaker, mode or post-check prevents the run.
            Control = "control", control, Always;
            /// An unattended run starts inside a window that has enough time left.
            Window = "window", window, FromExemptions;
            /// Fewer nodes than the limit are unavailable, and kured's lock has no other holder.
            Exclusive = "exclusive", exclusive, Always;
            /// The target node is in the expected state.
            Target = "target", target, UnlessNotReady;
            /// The target's operating system may shut down, and returns with its mounts and units.
            Host = "host", host, None;
            /// The other nodes are Ready.
            NodesReady = "nodes-ready", nodes_ready, None;
            /// kured can reboot the node, and only does so when maint allows it.
            Kured = "kured", kured, FromExemptions;
            /// Enough ready DNS endpoints.
            CorednsReplicas = "coredns-replicas", coredns_replicas, None;
            /// DNS endpoints on enough nodes.
            CorednsSpread = "coredns-spread", coredns_spread, None;
            /// The autoscaler that maintains the minimum number of DNS replicas works.
            CorednsHpa = "coredns-hpa", coredns_hpa, None;
            /// Longhorn volumes are healthy and stay available.
            LonghornVolumes = "longhorn-volumes", longhorn_volumes, None;
            /// Longhorn's components are healthy and allow the node to be drained.
            LonghornSystem = "longhorn-system", longhorn_system, None;
            /// No stale VolumeAttachment.
            Attachments = "attachments", attachments, None;
            /// No PodDisruptionBudget blocks the drain permanently.
            DisruptionBudgets = "disruption-budgets", disruption_budgets, None;
            /// No pod is lost or left on the node, and DaemonSet pods recover.
            Workloads = "workloads", workloads, None;
            /// Evicted pods can be replaced.
            Replacements = "replacements", replacements, None;
            /// CloudNativePG clusters are healthy, and any primary on the node can move.
            Databases = "databases", databases, None;
            /// The network plugin's agents are Ready.
            NetworkAgent = "network-agent", network_agent, None;
            /// No node upgrade or chart installation is in progress.
            Upgrades = "upgrades", upgrades, None;
            /// Flux has applied its objects.
            Gitops = "gitops", gitops, None;
            /// No alert is firing.
            Alerts = "alerts", alerts, None;
            /// No running backup or restore depends on the node.
            Backups = "backups", backups, None;
            /// KubeVirt virtual machines on the node can migrate or are allowed to stop.
            VirtualMachines = "virtual-machines", virtual_machines, None;
            /// Static pods are Ready.
            StaticPods = "static-pods", static_pods, None;
            /// The API servers are ready and etcd keeps its quorum.
            ControlPlane = "control-plane", control_plane, Always;
            /// Every API server reaches every kubelet.
            KubeletReachability = "kubelet-reachability", kubelet_reachability, None;
        }
    };
}
pub(crate) use gate_table;

/// What keeps a user from passing over a gate that blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protection {
    /// An override and an exemption both apply.
    None,
    /// Only an override applies.
    FromExemptions,
    /// Only an override of a node that is not Ready applies, because a reboot may fix that.
    UnlessNotReady,
    /// Neither applies. The gate enforces halts, holds, the limit of unavailable nodes or a quorum, and its worst reason
    /// can hide another one.
    Always,
}

macro_rules! declare_protection {
    ($($(#[$doc:meta])* $variant:ident = $name:literal, $module:ident, $protection:ident;)*) => {
        impl GateId {
            /// The gate's protection. A custom gate has its own selector in place of exemptions.
            pub const fn protection(self) -> Protection {
                match self {
                    $(Self::$variant => Protection::$protection,)*
                    Self::Custom(_) => Protection::FromExemptions,
                }
            }
        }
    };
}
gate_table!(declare_protection);

impl GateId {
    /// Whether an override of the gate applies to a finding with this reason.
    pub fn can_override(self, reason: Reason) -> bool {
        match self.protection() {
            Protection::None | Protection::FromExemptions => true,
            Protection::UnlessNotReady => reason == Reason::TargetNotReady,
            Protection::Always => false,
        }
    }
}

/// The reasons in output order. A row is `Name: extent, heals, "needs";`, which gives its [`Extent`] and its default
/// [`Remediation`](crate::api::Remediation). Its doc comment is one short sentence, which users read as its headline.
///
/// `Name` is the released name. The macro is exported so that the CLI can embed the runbooks.
#[macro_export]
macro_rules! reason_table {
    ($callback:ident) => { $callback! {
        // Any gate
        /// All of the gate's checks pass.
        Passed: Nothing, Yes, "nothing";
        /// The component that the gate watches is not installed.
        NotInstalled: Nothing, No, "the component installed where the configuration expects it";
        /// The gate needs a live cluster and cannot be evaluated from a dump.
        NotAsked: Nothing, No, "a live cluster, or a dump that includes this source";
        /// Some data could not be read from the cluster.
        ObservationFailed: Cluster, Perhaps, "a reachable API and permission to read the source (in a dump: the complete list)";
        /// An object could not be parsed.
        ObservationMalformed: Cluster, Perhaps, "a valid value in the field";
        /// Some data from the cluster is too old.
        ObservationStale: Cluster, Perhaps, "a responsive API and a correct clock";

        // control
        /// maint is halted.
        Halted: Cluster, No, concat!("the halt to end (", const_code!("maint unhalt"), ")");
        /// The node is on hold.
        NodeOnHold: Target, No, concat!("the hold to end (", const_code!("maint release NODE"), ")");
        /// The last post-check failed.
        PostCheckRed: Cluster, Perhaps, "the reported problems to be fixed, or a user to accept the post-check";
        /// A post-check is in progress.
        PostCheckRunning: Cluster, Yes, "the post-check to finish";
        /// A node has not been verified since it booted.
        PostCheckMissing: Cluster, Perhaps, "a post-check by the service, or a run that verifies the node";
        /// The leader's own pod runs on the target and cannot move away.
        LeaderOnTarget: Target, Perhaps, "a maint replica on another node that is Ready and takes the Lease";
        /// maint is in observe mode and starts no unattended runs.
        ObserveMode: Cluster, No, "mode auto in the configuration";
        /// maint is in approve mode, and the request has no approval for this boot and window.
        ApprovalRequired: Cluster, No, concat!("an approval (", const_code!("maint approve NODE"), ")");
        /// Too many unattended runs in a row failed, or the circuit breaker cannot be read.
        BreakerOpen: Cluster, No, concat!("a reset (", const_code!("maint breaker reset"), ")");

        // window
        /// No window is open.
        OutsideWindow: Cluster, Yes, "an open window";
        /// There is no window in the configuration.
        NoWindowConfigured: Cluster, No, "a window in the configuration";
        /// The window has less time left than a run is expected to take.
        WindowTooShort: Cluster, Perhaps, "a window with enough time left for a run";
        /// The limit of nodes per window has been reached.
        WindowFull: Cluster, Yes, "the next window";
        /// A run in this window failed or was held, so no further run starts in it.
        WindowStopped: Cluster, Yes, "the next window";
        /// A run for this node did not succeed in this window.
        WindowTried: Cluster, Yes, "the next window";
        /// The first node of the pool in this window has not succeeded and soaked yet.
        PoolCanaryPending: Cluster, Perhaps, "the pool's canary node to be verified, soaked and Ready";
        /// Nodes that are soaking after their runs use up the pool's limit.
        PoolSoaking: Cluster, Yes, "the end of a soak";
        /// maint's clock differs from the nodes' clocks.
        ClockSkew: Cluster, Perhaps, "synchronized clocks";

        // exclusive
        /// The limit of unavailable nodes has been reached.
        TooManyUnavailable: Cluster, Perhaps, "the other nodes to be Ready and uncordoned, and their runs to finish";
        /// The node may not be down together with the node of another run.
        ParallelRunConflict: Cluster, Yes, "the other run to finish";
        /// Another node holds kured's lock.
        KuredLockHeld: Cluster, Perhaps, "the holder to release the lock";
        /// kured's lock annotation cannot be read.
        KuredLockUnreadable: Cluster, No, concat!("a valid lock annotation (", const_code!("maint lock show"), ")");

        // target
        /// The node does not exist.
        TargetNotFound: Target, No, "a node with this name";
        /// The target is not Ready.
        TargetNotReady: Target, Perhaps, "the node to be Ready and its kubelet to report status";
        /// The target is cordoned, but not by this run.
        TargetCordonedByOther: Target, No, "the existing cordon to be removed";
        /// maint's cordon on the target was removed.
        CordonRemoved: Cluster, No, "a new run whose cordon stays in place";
        /// The node came back with the same boot ID.
        NodeDidNotReboot: Cluster, Perhaps, "the node to reboot";
        /// The node came back without one of its previous addresses.
        NodeAddressChanged: Cluster, No, "an update of anything that still uses the old address";
        /// A node's clock is behind.
        NodeClockBehind: Cluster, Perhaps, "a synchronized clock on that node (see `timedatectl`)";

        // host
        /// A process on the node inhibits its shutdown.
        ShutdownInhibited: Target, Perhaps, "that process to finish (see `systemd-inhibit --list` on the node)";
        /// A package manager is running on the node.
        PackageManagerRunning: Target, Perhaps, "the package manager to finish";
        /// A file system is no longer mounted.
        HostMountMissing: Target, Perhaps, "the disk or share to be mounted again (see `findmnt --verify` on the node)";
        /// A file system has become read-only.
        HostMountReadOnly: Target, No, "the file system to be checked and mounted writable (see `dmesg` on the node)";
        /// A systemd unit that was active has not started.
        HostUnitFailed: Target, Perhaps, "the unit to start (see `systemctl --failed` on the node)";
        /// The node has not booted its newest kernel.
        NewerKernelInstalled: Target, No, "a boot loader that selects the newest kernel, and another reboot";
        /// The host could not be examined.
        HostNotExamined: Target, Perhaps, "maint's privileged pod to run on the node, and systemd to respond to it";

        // nodes-ready
        /// Another node is not Ready.
        NodeNotReady: Cluster, Perhaps, "that node to be Ready";
        /// Another node's Lease is not being renewed.
        NodeLeaseStale: Cluster, Perhaps, "the kubelet to renew its Lease, and a correct clock";
        /// Another node is low on memory, disk space or process IDs.
        NodeUnderPressure: Cluster, Perhaps, "free memory, disk space or process IDs on that node";
        /// Another node's network is not set up.
        NodeNetworkUnavailable: Cluster, Perhaps, "a working network plugin on that node";

        // kured
        /// The target has no Ready kured pod.
        KuredPodNotReady: Cluster, Perhaps, "a Ready kured pod on the node";
        /// kured's DaemonSet is being rolled out.
        KuredRollingOut: Cluster, Perhaps, "the kured rollout to finish";
        /// More than one kured pod runs on a node.
        KuredTwiceOnNode: Cluster, No, "exactly one kured pod on the node";
        /// kured does not query maint before it reboots the node.
        KuredNotGated: Cluster, No,
            concat!("kured's --prometheus-url to point at maint (", const_code!("maint doctor"), ")");
        /// kured's alert filters would discard maint's response.
        KuredFilterHidesAnswer: Cluster, No, "kured's alert filter to be narrowed or removed";
        /// This kured version cannot be gated.
        KuredVersionUnsupported: Cluster, No, "a newer kured version";
        /// kured's version cannot be determined from its image.
        KuredVersionUnknown: Cluster, No, "a kured image tagged with its version";
        /// A kured flag cannot be read.
        KuredSettingUnreadable: Cluster, No, "the flag to be set as a literal argument or value";
        /// A kured setting makes runs less safe, but does not block them.
        KuredSettingRisky: Cluster, No, concat!("the flag to be changed (", const_code!("maint doctor"), ")");
        /// kured's period is longer than a run can wait.
        KuredPeriodTooLong: Cluster, No, "a shorter --period, or a longer handover_timeout_seconds";
        /// Nothing on the nodes is known to write kured's sentinel file.
        KuredSentinelNotWritten: Cluster, No, "something that writes the file, a sentinel command or a trigger";
        /// kured's own window is closed now, or covers too little of maint's window.
        KuredWindowTooNarrow: Cluster, Perhaps, "kured's own window to be open or removed";
        /// The lock's format does not match kured's concurrency setting.
        KuredLockFormat: Cluster, No,
            concat!("the old lock to be removed (", const_code!("maint lock release --garbage --yes"), ")");
        /// Another Maintenance holds kured's lock.
        KuredLockHeldByMaint: Cluster, Perhaps, "the other run to release the lock";
        /// kured has not released its lock after the reboot.
        KuredLockNotReleased: Cluster, Perhaps, "kured to release the lock after it starts";
        /// GitOps would remove kured's lock.
        KuredLockStripped: Cluster, No, "the lock that was set with kubectl to be removed";
        /// maint cannot confirm that kured requested a reboot of this node.
        KuredWishUnconfirmed: Cluster, Perhaps, "a query that kured's address or metric confirms";
        /// The Prometheus in `[kured] prometheus` has active alerts.
        KuredAlertActive: Cluster, Perhaps, "the alerts to resolve, or their names in [kured] ignore_alerts";

        // doctor
        /// An object resembles a cluster component, but its namespace is not trusted.
        NamespaceNotTrusted: Cluster, No, "the namespace in `trusted_namespaces`, if administrators alone control it";

        // coredns-*
        /// The DNS Service is missing or has no endpoints.
        CoreDNSNotFound: Cluster, Perhaps, "DNS pods behind the DNS Service";
        /// Fewer DNS endpoints are ready than required.
        CoreDNSReplicasInsufficient: Cluster, Perhaps, "more Ready DNS pods";
        /// The DNS Deployment is being rolled out.
        CoreDNSRollingOut: Cluster, Yes, "the rollout to finish";
        /// Ready DNS endpoints share too few nodes.
        CoreDNSReplicasColocated: Cluster, Perhaps, "a Ready DNS pod on one more node";
        /// No ready DNS endpoint would remain without the target.
        CoreDNSOnlyOnTarget: Target, Perhaps, "a Ready DNS pod on another node";
        /// No autoscaler or PodDisruptionBudget maintains two DNS replicas.
        CoreDNSFloorMissing: Cluster, No, "an autoscaler or PodDisruptionBudget that maintains two DNS replicas";
        /// The DNS autoscaler is not scaling.
        HPAScalingInactive: Cluster, Perhaps, "an autoscaler that can read its metrics and scale";
        /// The DNS autoscaler would go below two replicas.
        HPAFloorTooLow: Cluster, No, "a higher minReplicas";
        /// The DNS autoscaler's status is not kept up to date.
        HPAStale: Cluster, Perhaps, "the controller manager to update the autoscaler's status";
        /// More than one autoscaler targets the DNS Deployment.
        HPAConflict: Cluster, No, "exactly one autoscaler";

        // longhorn-volumes
        /// A volume is rebuilding a replica.
        LonghornVolumeRebuilding: Cluster, Yes, "the rebuild to finish";
        /// A volume lacks replicas and is not rebuilding.
        LonghornVolumeDegraded: Cluster, Perhaps, "the failed replica to recover or be rebuilt";
        /// A volume lost all its replicas.
        LonghornVolumeFaulted: Cluster, Perhaps, "a usable replica, from a recovered node, a salvage or a restore";
        /// An attached volume's robustness is unknown.
        LonghornVolumeRobustnessUnknown: Cluster, Perhaps, "a running engine that reports the state of its replicas";
        /// A volume is attaching, detaching or being created.
        LonghornVolumeInTransition: Cluster, Perhaps, "the volume to finish attaching or detaching";
        /// The file system of a volume has turned read-only.
        LonghornVolumeReadOnly: Cluster, Perhaps, "a remount by Longhorn, or a restart of the volume's workload";
        /// A volume is being expanded.
        LonghornVolumeExpanding: Cluster, Yes, "the expansion to finish";
        /// A volume is being restored from a backup.
        LonghornVolumeRestoring: Cluster, Yes, "the restore to finish";
        /// A volume is being migrated or its engine switched over.
        LonghornVolumeMigrating: Cluster, Yes, "the migration to finish";
        /// The only healthy replica of an attached volume is on the target.
        LonghornLastReplicaOnTarget: Target, Perhaps, "a healthy replica on another schedulable node";
        /// The only healthy replica of a detached volume is on the target.
        LonghornDetachedReplicaOnTarget: Target, Perhaps, "a healthy replica on another schedulable node, or a policy that does not require one";
        /// A detached volume lacks replicas.
        LonghornDetachedIncomplete: Cluster, Perhaps, "its nodes to return, or the volume to be attached until it is rebuilt";
        /// A volume of Longhorn's data engine v2 has its engine or a replica on the target.
        LonghornDataEngineV2OnTarget: Target, No, "a recent backup of the volume";

        // longhorn-system
        /// A Longhorn node is not Ready, or a node that holds data is missing.
        LonghornNodeNotReady: Cluster, Perhaps, "the node to be Ready and run the Longhorn manager";
        /// A node has no running instance manager, or a stopped one still holds instances.
        LonghornInstanceManagerNotRunning: Cluster, Perhaps, "a running instance manager on that node";
        /// An instance manager belongs to a deleted node, or lists an engine that is not attached there.
        LonghornInstanceManagerOrphaned: Cluster, Perhaps, "the orphaned instance manager or engine to be removed";
        /// Longhorn is upgrading an instance manager of data engine v2.
        LonghornUpgrading: Cluster, Perhaps, "the upgrade of the instance manager to finish";
        /// A Longhorn disk is not Ready.
        LonghornDiskNotReady: Cluster, Perhaps, "the disk to be mounted and detected by Longhorn";
        /// A node or disk allows scheduling but cannot accept new replicas.
        LonghornNotSchedulable: Cluster, Perhaps, "the node to be uncordoned and have free disk space";
        /// Replicas are being moved away from a node or disk.
        LonghornEvicting: Cluster, Perhaps, "all replicas to move, or the eviction request to be withdrawn";
        /// Longhorn would block the drain.
        LonghornDrainRefused: Target, Perhaps, "a protected replica on another node, or a different node-drain-policy";
        /// A volume is manually attached to the target, so the drain does not detach it.
        LonghornManuallyAttached: Target, No, "the volume to be detached";
        /// A pod that the drain leaves on the target keeps a volume's engine there.
        LonghornEngineStays: Cluster, No, "the pod to be evicted or stopped, or to use a different volume";
        /// Longhorn could neither reuse nor replace a replica that fails with the target.
        LonghornCannotRebuild: Cluster, No, "a node and disk that accept the replica, with rebuilding enabled";
        /// The cordon alone makes Longhorn move replicas away.
        LonghornCordonMovesReplicas: Target, No, "time for the replicas to move, or a different node-drain-policy";
        /// The share manager of a shared volume is not running.
        LonghornShareNotRunning: Cluster, Perhaps, "a running share manager";
        /// The share manager of a shared volume runs on the target.
        LonghornShareOnTarget: Target, No, "clients that tolerate a pause while the share moves";

        // attachments
        /// A VolumeAttachment refers to a deleted node, is stuck in deletion, or is a duplicate.
        VolumeAttachmentStale: Cluster, Perhaps, "the stale attachment to be removed";
        /// A volume is still attached to the drained node.
        VolumeAttachmentRemaining: Target, Perhaps, "the volume to detach from the node";

        // disruption-budgets
        /// More than one PodDisruptionBudget covers a pod, so the API server refuses to evict it.
        DisruptionBudgetsOverlap: Target, No, "at most one PodDisruptionBudget for the pod";
        /// A PodDisruptionBudget allows no eviction until it or its workload is changed.
        DisruptionBudgetPermanent: Target, No, "more replicas, or a PodDisruptionBudget that allows one eviction";
        /// A PodDisruptionBudget currently allows no eviction.
        DisruptionBudgetExhausted: Target, Perhaps, "more Ready pods under the PodDisruptionBudget";
        /// Several pods of a StatefulSet without a budget can run only on the target.
        StatefulSetPinned: Target, No, "the pods on different nodes, or a drain rule with force";
        /// The last Ready replica of a workload is on the target, and its other replicas are failing.
        LastReadyReplicaOnTarget: Target, Perhaps, "a Ready replica on another node, or a drain rule with keep_last_replica = false";
        /// A pod on the target is still terminating long after its grace period.
        PodStuckTerminating: Target, No, "the pod to be gone";
        /// Rook allows no OSD on the target to go down, because Ceph is degraded.
        RookBlocksDrain: Target, Perhaps, "all Ceph OSDs up and all placement groups clean";
        /// An operator must move a pod before its budget allows the drain, but it cannot.
        OperatorCannotMovePod: Target, Perhaps, "a running operator, and a Ready standby for a database leader";

        // workloads
        /// No controller would recreate a running pod.
        PodWithoutController: Target, No, "the pod to be deleted, given a controller, or annotated maint.dev/evict=true";
        /// A pod uses a PersistentVolumeClaim that is being deleted.
        ClaimBeingDeleted: Target, No, "the data to be saved, and then the pod to be deleted";
        /// A pod uses a PersistentVolume that is being deleted.
        VolumeBeingDeleted: Target, No, "the data to be moved to another volume";
        /// The controller or namespace of a running pod is being deleted.
        ControllerBeingDeleted: Target, Perhaps, "the deletion to finish, or the pod to be annotated maint.dev/evict=true";
        /// A pod's replacement can be scheduled on a node that lacks the CSI driver of its volume.
        VolumeDriverMissing: Target, Perhaps, "the driver on those nodes, or a node selector that avoids them";
        /// A pod can move to a node that lacks an image that it cannot pull.
        ImageMissingElsewhere: Target, No, "the image on those nodes, or a node selector that avoids them";
        /// A pod can move to another node without the data in its host path.
        HostPathDataLeftBehind: Target, No, "a node selector for its node, or a volume that follows the pod";
        /// A pod shares a claim with another pod, although only one node or pod can use it.
        ClaimShared: Target, No, "a pod affinity between the pods, or a ReadWriteMany claim";
        /// A running pod violates the Pod Security level that its namespace enforces.
        PodSecurityViolated: Target, No, "a pod template that meets the level, or a lower level";
        /// A pod should be skipped, but kured's own drain would evict it.
        PodSkippedWithKured: Target, No, "the pod not to be skipped, or an action other than kured";
        /// A pod can run only on this node.
        PodPinnedToNode: Target, No, "another node that the pod can run on";
        /// A pod can return to the cordoned node after its eviction.
        PodReturnsToNode: Target, No, "the pod to respect the cordon";
        /// maint's own pod can run only on this node, and could not be replaced during the run.
        OwnPodCannotRestart: Target, No, "a single replica of maint that tolerates the cordon";
        /// A pod's grace period is longer than the drain timeout.
        GraceTooLong: Target, No, "a shorter grace period, or a longer drain_timeout_seconds";
        /// A pod serves a volume to other pods on the node.
        VolumeServerOnTarget: Target, No, "the volume's server and its clients to run on different nodes";
        /// A pod does not fit on any other node.
        NoRoomElsewhere: Target, Perhaps, "capacity for the pod on another node";
        /// A Job that should not be interrupted is running on the node.
        JobRunningOnTarget: Target, Yes, "the Job to finish";
        /// All backends of a webhook that fails closed are on the node.
        WebhookOnlyOnTarget: Target, No, "a ready webhook backend on another node";
        /// All Ready pods of an identity provider are on the node.
        IdentityProviderOnlyOnTarget: Target, No, "a Ready replica of the provider on another node";
        /// A pod is still on the drained node.
        PodsRemaining: Target, Perhaps, "the pod to leave the node";
        /// A DaemonSet's pod on the target is no longer Ready.
        DaemonSetPodNotReady: Target, Perhaps, "a Ready pod of the DaemonSet on the node";
        /// A workload has fewer Ready pods than before the run.
        WorkloadNotRecovered: Target, Perhaps, "as many Ready pods as before the run";
        /// A node offers fewer GPUs, other devices or huge pages than before, or than its pods need.
        DeviceMissing: Target, Perhaps, "the device, its driver and its device plugin to work on the node";
        /// A StatefulSet with a pod on the node is already short of Ready members.
        StatefulSetDegraded: Target, Perhaps, "all pods of the StatefulSet to be Ready";

        // replacements
        /// The scheduler or the controller manager is not running.
        ControlLoopDown: Cluster, Perhaps, "a running scheduler and controller manager";
        /// A webhook that fails closed and intercepts pods has no ready backend.
        WebhookUnavailable: Cluster, Perhaps, "a ready webhook backend, or the webhook to be removed";
        /// A CSI plugin, DNS cache or Service proxy is not Ready on a node.
        NodeServiceNotReady: Cluster, Perhaps, "a Ready pod of the DaemonSet on that node";
        /// The API server rejects the new pods of a ReplicaSet that has a pod on the target.
        PodCreationRejected: Cluster, No, "a pod template that admission accepts";

        // databases
        /// A PostgreSQL cluster lacks ready instances, or its operator reports that it is not Ready.
        DatabaseIncomplete: Cluster, Perhaps, "all instances to be ready";
        /// A PostgreSQL cluster is switching over, fenced, or being hibernated.
        DatabaseInTransition: Cluster, Perhaps, "the switchover, fencing or hibernation to end";
        /// A PostgreSQL primary on the target can neither switch over nor be evicted.
        DatabasePrimaryCannotMove: Target, Perhaps, "a ready replica on another schedulable node, or no PodDisruptionBudget on the primary";
        /// The primary of a PostgreSQL cluster is still on the drained node.
        DatabasePrimaryOnTarget: Target, Perhaps, "a switchover to another node";
        /// A PostgreSQL cluster is unavailable while the node is down.
        DatabaseGoesDown: Target, No, "an instance on another node";
        /// The CloudNativePG operator has no Ready pod, and the target has a PostgreSQL instance.
        DatabaseOperatorNotReady: Target, Perhaps, "a Ready pod of the CloudNativePG operator";
        /// Reconciliation is disabled for a PostgreSQL cluster with an instance on the target.
        DatabaseNotReconciled: Target, No, "the annotation cnpg.io/reconciliationLoop to be removed";

        // network-agent
        /// A node's network agent is not Ready, or missing.
        NetworkAgentNotReady: Cluster, Perhaps, "a Ready agent on that node";
        /// The agent on the returned node has not been Ready for long enough.
        NetworkAgentJustReady: Target, Yes, "the agent to stay Ready a little longer";
        /// The network agents are being rolled out.
        NetworkAgentRollingOut: Cluster, Yes, "the rollout to finish";
        /// A node still has its network plugin's not-ready taint.
        NetworkAgentTaint: Cluster, Perhaps, "the network plugin to remove the taint";
        /// The agents reach the API only through the target's address.
        NetworkAgentPinnedToTarget: Target, No, "an API server address that stays reachable while the node is down";
        /// An agent allocates addresses from pod CIDRs that are not assigned to its Node.
        NetworkPodCIDRMismatch: Cluster, No, "matching pod CIDRs in the Node and the CiliumNode";

        // upgrades
        /// system-upgrade-controller is upgrading a node.
        UpgradeApplying: Cluster, Perhaps, "the upgrade to finish";
        /// An upgrade plan is incomplete and can start on a node at any time.
        UpgradePending: Cluster, Perhaps, "the upgrade plan to complete";
        /// A helm-controller Job is installing, upgrading or deleting a chart.
        HelmJobRunning: Cluster, Perhaps, "the Job to finish";

        // gitops
        /// Flux could not apply an object.
        GitOpsFailing: Cluster, Perhaps, "Flux to apply the object successfully";
        /// Flux is applying an object.
        GitOpsReconciling: Cluster, Yes, "the reconciliation to finish";
        /// A Flux object is suspended.
        GitOpsSuspended: Cluster, No, "the object to be resumed";

        // alerts
        /// An alert is firing.
        AlertFiring: Cluster, Perhaps, "the alert to be resolved, silenced or ignored";

        // Custom gates
        /// A custom gate's condition is false.
        CustomGateFalse: Cluster, Perhaps, "the gate's condition to be true";
        /// A custom gate's expression reads a missing field.
        CustomGateFieldAbsent: Cluster, Perhaps, "the field to be set, or an expression that handles its absence";
        /// A custom gate's selector matched nothing.
        CustomGateSelectorEmpty: Cluster, Perhaps, "at least one match for the gate's selector";

        // backups
        /// A running restore depends on the target.
        RestoreRunning: Target, Yes, "the restore to finish";
        /// A running backup depends on the target.
        BackupRunning: Target, Yes, "the backup to finish";
        /// A pod that moves data for a backup or restore runs on the target.
        BackupPodOnTarget: Target, Yes, "that pod to finish";
        /// Longhorn is copying or cleaning up data of a volume on the target.
        LonghornWorkOnTarget: Target, Yes, "the Longhorn operation to finish";
        /// A backup or restore has been unfinished for so long that maint does not wait for it.
        BackupAbandoned: Target, No, "the abandoned object to be deleted";

        // virtual-machines
        /// A virtual machine on the target requires live migration but cannot migrate.
        VirtualMachineCannotMove: Target, Perhaps, "a migratable virtual machine and a node for it, or permission to stop it";
        /// A virtual machine is migrating from or to the target.
        VirtualMachineMigrating: Target, Yes, "the migration to finish";
        /// A virtual machine on the target is starting or stopping.
        VirtualMachineInTransition: Target, Perhaps, "the virtual machine to finish starting or stopping";
        /// A virtual machine is still on the drained node.
        VirtualMachineOnTarget: Target, Perhaps, "the virtual machine to migrate or stop";
        /// A virtual machine on the target is stopped by the drain.
        VirtualMachineStops: Target, No, "an eviction strategy that migrates the virtual machine, if it must keep running";
        /// A virtual machine on the target must be moved by a controller outside KubeVirt.
        VirtualMachineMovedByOthers: Target, No, "the external controller to move the virtual machine";

        // Post-check (not a gate)
        /// A run on a checked node is held.
        RunHeld: Cluster, Perhaps, concat!("the run's cause to be fixed, then ", const_code!("maint resume"));

        // Canary (not a gate)
        /// The canary lost too many DNS queries, or ended without a result.
        CanaryFailed: Cluster, No, concat!("working DNS on the node, then ", const_code!("maint resume"));
        /// The canary did not finish in time.
        CanaryTimedOut: Cluster, No, concat!("the node to be able to run pods, then ", const_code!("maint resume"));

        // control-plane
        /// An expected API server does not report ready.
        APIServerNotReady: Cluster, Perhaps, "the expected API servers to be ready, including one on another node";
        /// The remaining etcd voters would have no quorum.
        EtcdQuorumAtRisk: Cluster, Perhaps, "enough healthy etcd voters on other nodes";
        /// An etcd member is not a voter.
        EtcdMemberNotVoter: Cluster, Perhaps, "the member to be healthy and promoted";
        /// An etcd member's heartbeat is stale.
        EtcdHeartbeatStale: Cluster, Perhaps, "a new heartbeat from the member";
        /// The number of etcd voters is even.
        EtcdVotersEven: Cluster, No, "an odd number of etcd voters";
        /// maint cannot determine where etcd runs.
        EtcdMembersUnknown: Cluster, No, "`etcd_members` or `external_datastore` under [control_plane]";
        /// A static pod is not Ready, or is missing.
        StaticPodNotReady: Cluster, Perhaps, "the static pod to be Ready";

        // kubelet-reachability
        /// An API server cannot reach a kubelet.
        KubeletUnreachable: Cluster, Perhaps,
            concat!("a new connection from that API server to that kubelet (", const_code!("maint matrix"), ")");
        /// A kubelet reports that it is unhealthy.
        KubeletUnhealthy: Cluster, Perhaps, "the kubelet to report healthy";
        /// An API server cannot reach any kubelet, or does not respond.
        APIServerUnreachable: Cluster, Perhaps, "that API server to respond";
        /// A path from an API server to a kubelet could not be checked.
        KubeletPathUnknown: Cluster, Perhaps, "a response to the probe, and permission to send it";
    } };
}

macro_rules! declare_gate_ids {
    ($($(#[$doc:meta])* $variant:ident = $name:literal, $module:ident, $protection:ident;)*) => {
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

/// What a reason is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Extent {
    /// A problem that is the same for every target node. The leader tracks since when it has existed.
    Cluster,
    /// A problem of the target node alone.
    Target,
    /// No problem.
    Nothing,
}

macro_rules! declare_reasons {
    ($($(#[doc = $doc:literal])* $variant:ident: $extent:ident, $heals:ident, $needs:expr;)*) => {
        names! {
            /// The PascalCase reason for a finding, or for a run that ended or is waiting.
            Reason, "reason", { $($(#[doc = $doc])* $variant = stringify!($variant),)* }
        }

        impl Reason {
            /// What the reason is about.
            pub const fn extent(self) -> Extent {
                match self { $(Self::$variant => Extent::$extent,)* }
            }

            /// What is wrong, in a few words and without names.
            pub fn headline(self) -> String {
                as_headline(match self { $(Self::$variant => concat!($($doc),*),)* })
            }
        }

        /// The default remediation of a reason.
        pub(super) const fn default_remediation(reason: Reason) -> (SelfResolving, &'static str) {
            match reason { $(Reason::$variant => (SelfResolving::$heals, $needs),)* }
        }
    };
}
reason_table!(declare_reasons);

/// Turns the description of a reason into a clause about "the node".
fn as_headline(description: &str) -> String {
    let text = description.trim().trim_end_matches('.');
    let is_name = ["Flux", "GitOps", "Longhorn", "Ready", "Rook"].iter().any(|name| text.starts_with(name));
    let text = if is_name { text.to_owned() } else { crate::text::lowercase_first(text) };
    text.replace("the target", "the node")
}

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
