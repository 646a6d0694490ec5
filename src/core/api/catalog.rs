//! The table of reasons. Each reason names one condition and has a runbook in `runbooks/reasons`.
//!
//! The table is a macro that passes its rows to a callback macro.

use super::SelfResolving;
use super::gate::names;
use crate::const_code;

/// The reasons in output order. A row is `Name: extent, heals, exemption, [properties], "needs";`.
///
/// - `extent` is its [`Extent`].
/// - `heals` and `needs` are its default [`Remediation`](crate::api::Remediation).
/// - `exemption` is `Exemptible` if a user may exempt the object that causes it. It is `Protected` if the problem would
///   stop the drain regardless or take another node down, and if no gate that takes exemptions reports it.
/// - `properties` lists each [`Property`] that it has.
///
/// Its doc comment is one short sentence, which users read as its headline.
///
/// `Name` is the released name. The macro is exported so that the CLI can embed the runbooks.
#[macro_export]
macro_rules! reason_table {
    ($callback:ident) => { $callback! {
        // Any gate
        /// All of the gate's checks pass.
        Passed: Nothing, Yes, Protected, [], "nothing";
        /// The component that the gate watches is not installed.
        NotInstalled: Nothing, No, Protected, [], "the component installed where the configuration expects it";
        /// The gate needs a live cluster and cannot be evaluated from a dump.
        NotAsked: Nothing, No, Protected, [], "a live cluster, or a dump that includes this source";
        /// Some data could not be read from the cluster.
        ObservationFailed: Cluster, Perhaps, Exemptible, [OutlastsRun],
            "a reachable API and permission to read the source (in a dump: the complete list)";
        /// An object could not be parsed.
        ObservationMalformed: Cluster, Perhaps, Exemptible, [], "a valid value in the field";
        /// Some data from the cluster is too old.
        ObservationStale: Cluster, Perhaps, Exemptible, [], "a responsive API and a correct clock";

        // control
        /// maint is halted.
        Halted: Cluster, No, Protected, [HoldsQueue], concat!("the halt to end (", const_code!("maint unhalt"), ")");
        /// The node is on hold.
        NodeOnHold: Target, No, Protected, [], concat!("the hold to end (", const_code!("maint release NODE"), ")");
        /// The last post-check failed.
        PostCheckRed: Cluster, Perhaps, Protected, [HoldsQueue],
            "the reported problems to be fixed, or a user to accept the post-check";
        /// A post-check is in progress.
        PostCheckRunning: Cluster, Yes, Protected, [HoldsQueue], "the post-check to finish";
        /// A node has not been verified since it booted.
        PostCheckMissing: Cluster, Perhaps, Protected, [],
            "a post-check by the service, or a run that verifies the node";
        /// The leader's own pod runs on the target and cannot move away.
        LeaderOnTarget: Target, Perhaps, Protected, [NeedsAnotherNode],
            "a maint replica on another node that is Ready and takes the Lease";
        /// maint's CRDs are outdated.
        CrdsOutdated: Cluster, No, Protected, [HoldsQueue],
            "an upgrade of maint with its chart or manifests, which include the CRDs";
        /// maint is in observe mode and starts no unattended runs.
        ObserveMode: Cluster, No, Protected, [HoldsQueue], "mode auto in the configuration";
        /// maint is in approve mode, and the request has no approval for this boot and window.
        ApprovalRequired: Cluster, No, Protected, [], concat!("an approval (", const_code!("maint approve NODE"), ")");
        /// Too many unattended runs in a row failed, or the circuit breaker cannot be read.
        BreakerOpen: Cluster, No, Protected, [HoldsQueue],
            concat!("a reset (", const_code!("maint breaker reset"), ")");

        // window
        /// No window is open.
        OutsideWindow: Cluster, Yes, Protected, [HoldsQueue], "an open window";
        /// There is no window in the configuration.
        NoWindowConfigured: Cluster, No, Protected, [], "a window in the configuration";
        /// The window has less time left than a run is expected to take.
        WindowTooShort: Cluster, Perhaps, Protected, [], "a window with enough time left for a run";
        /// The limit of nodes per window has been reached.
        WindowFull: Cluster, Yes, Protected, [], "the next window";
        /// A run in this window failed or was held, so no further run starts in it.
        WindowStopped: Cluster, Yes, Protected, [], "the next window";
        /// A run for this node did not succeed in this window.
        WindowTried: Cluster, Yes, Protected, [], "the next window";
        /// The first node of the pool in this window has not succeeded and soaked yet.
        PoolCanaryPending: Cluster, Perhaps, Protected, [HoldsQueue],
            "the pool's canary node to be verified, soaked and Ready";
        /// Nodes that are soaking after their runs use up the pool's limit.
        PoolSoaking: Cluster, Yes, Protected, [HoldsQueue], "the end of a soak";
        /// maint's clock differs from the nodes' clocks.
        ClockSkew: Cluster, Perhaps, Protected, [], "synchronized clocks";

        // exclusive
        /// The limit of unavailable nodes has been reached.
        TooManyUnavailable: Cluster, Perhaps, Protected, [HoldsQueue],
            "the other nodes to be Ready and uncordoned, and their runs to finish";
        /// The node may not be down together with the node of another run.
        ParallelRunConflict: Cluster, Yes, Protected, [HoldsQueue], "the other run to finish";
        /// Another node or a user holds kured's lock.
        KuredLockHeld: Cluster, Perhaps, Protected, [HoldsQueue], "the holder to release the lock";
        /// kured's lock annotation cannot be read.
        KuredLockUnreadable: Cluster, No, Protected, [],
            concat!("a valid lock annotation (", const_code!("maint lock show"), ")");

        // target
        /// The node does not exist.
        TargetNotFound: Target, No, Protected, [], "a node with this name";
        /// The target is not Ready.
        TargetNotReady: Target, Perhaps, Protected, [Outage], "the node to be Ready and its kubelet to report status";
        /// The target is cordoned, but not by this run.
        TargetCordonedByOther: Target, No, Protected, [], "the existing cordon to be removed";
        /// maint's cordon on the target was removed.
        CordonRemoved: Cluster, No, Protected, [], "a new run whose cordon stays in place";
        /// The node came back with the same boot ID.
        NodeDidNotReboot: Cluster, Perhaps, Protected, [], "the node to reboot";
        /// The node came back without one of its previous addresses.
        NodeAddressChanged: Cluster, No, Protected, [], "an update of anything that still uses the old address";
        /// A node's clock is behind.
        NodeClockBehind: Cluster, Perhaps, Exemptible, [], "a synchronized clock on that node (see `timedatectl`)";

        // host
        /// A process on the node inhibits its shutdown.
        ShutdownInhibited: Target, Perhaps, Exemptible, [],
            "that process to finish (see `systemd-inhibit --list` on the node)";
        /// A package manager is running on the node.
        PackageManagerRunning: Target, Perhaps, Exemptible, [], "the package manager to finish";
        /// A file system is no longer mounted.
        HostMountMissing: Target, Perhaps, Exemptible, [],
            "the disk or share to be mounted again (see `findmnt --verify` on the node), or to leave fstab if unused";
        /// A file system has become read-only.
        HostMountReadOnly: Target, No, Exemptible, [],
            "the file system to be checked and mounted writable (see `dmesg` on the node)";
        /// A systemd unit that was active has not started.
        HostUnitFailed: Target, Perhaps, Exemptible, [], "the unit to start (see `systemctl --failed` on the node)";
        /// The node has not booted its newest kernel.
        NewerKernelInstalled: Target, No, Exemptible, [],
            "a boot loader that selects the newest kernel, and another reboot";
        /// The host could not be examined.
        HostNotExamined: Target, Perhaps, Exemptible, [],
            "maint's privileged pod to run on the node, and systemd to respond to it";

        // nodes-ready
        /// Another node is not Ready.
        NodeNotReady: Cluster, Perhaps, Exemptible, [Outage], "that node to be Ready";
        /// Another node's Lease is not being renewed.
        NodeLeaseStale: Cluster, Perhaps, Exemptible, [], "the kubelet to renew its Lease, and a correct clock";
        /// Another node is low on memory, disk space or process IDs.
        NodeUnderPressure: Cluster, Perhaps, Exemptible, [], "free memory, disk space or process IDs on that node";
        /// Another node's network is not set up.
        NodeNetworkUnavailable: Cluster, Perhaps, Exemptible, [], "a working network plugin on that node";

        // kured
        /// The target has no Ready kured pod.
        KuredPodNotReady: Cluster, Perhaps, Protected, [], "a Ready kured pod on the node";
        /// kured's DaemonSet is being rolled out.
        KuredRollingOut: Cluster, Perhaps, Protected, [], "the kured rollout to finish";
        /// More than one kured pod runs on a node.
        KuredTwiceOnNode: Cluster, No, Protected, [], "exactly one kured pod on the node";
        /// kured does not query maint before it reboots the node.
        KuredNotGated: Cluster, No, Protected, [],
            concat!("kured's --prometheus-url to point at maint (", const_code!("maint doctor"), ")");
        /// kured neither queries maint nor drains a node before it reboots it.
        KuredDoesNotDrain: Cluster, No, Protected, [],
            "kured's --prometheus-url to point at maint, or its --drain-pod-selector to be removed";
        /// kured's alert filters would discard maint's response.
        KuredFilterHidesAnswer: Cluster, No, Protected, [], "kured's alert filter to be narrowed or removed";
        /// This kured version cannot be gated.
        KuredVersionUnsupported: Cluster, No, Protected, [], "a supported version of kured";
        /// kured's version cannot be determined from its image.
        KuredVersionUnknown: Cluster, No, Protected, [], "a kured image tagged with its version";
        /// A kured flag cannot be read.
        KuredSettingUnreadable: Cluster, No, Protected, [], "the flag to be set as a literal argument or value";
        /// A kured setting makes runs less safe, but does not block them.
        KuredSettingRisky: Cluster, No, Protected, [],
            concat!("the flag to be changed (", const_code!("maint doctor"), ")");
        /// kured's period is longer than a run can wait.
        KuredPeriodTooLong: Cluster, No, Protected, [], "a shorter --period, or a longer handover_timeout_seconds";
        /// Nothing on the nodes is known to write kured's sentinel file.
        KuredSentinelNotWritten: Cluster, No, Protected, [],
            "something that writes the file, a sentinel command or a trigger";
        /// kured's own window is closed now, or covers too little of maint's window.
        KuredWindowTooNarrow: Cluster, Perhaps, Protected, [], "kured's own window to be open or removed";
        /// The lock's format does not match kured's concurrency setting.
        KuredLockFormat: Cluster, No, Protected, [],
            concat!("the old lock to be removed (", const_code!("maint lock release --garbage --yes"), ")");
        /// Another Maintenance holds kured's lock.
        KuredLockHeldByMaint: Cluster, Perhaps, Protected, [HoldsQueue], "the other run to release the lock";
        /// kured has not released its lock after the reboot.
        KuredLockNotReleased: Cluster, Perhaps, Protected, [], "kured to release the lock after it starts";
        /// GitOps would remove kured's lock.
        KuredLockStripped: Cluster, No, Protected, [], "the lock that was set with kubectl to be removed";
        /// maint cannot confirm that kured requested a reboot of this node.
        KuredWishUnconfirmed: Cluster, Perhaps, Protected, [], "a query that kured's address or metric confirms";
        /// A pod on the node matches kured's `--blocking-pod-selector`.
        KuredBlockingPod: Target, Perhaps, Protected, [OutlastsRun], "the pod to finish, or to lose that label";
        /// The Prometheus in `[kured] prometheus` has active alerts.
        KuredAlertActive: Cluster, Perhaps, Protected, [],
            "the alerts to resolve, or their names in [kured] ignore_alerts";

        // doctor
        /// An object resembles a cluster component, but its namespace is not trusted.
        NamespaceNotTrusted: Cluster, No, Protected, [],
            "the namespace in `trusted_namespaces`, if administrators alone control it";

        // coredns-*
        /// The DNS Service is missing or has no endpoints.
        CoreDNSNotFound: Cluster, Perhaps, Exemptible, [Outage], "DNS pods behind the DNS Service";
        /// Fewer DNS endpoints are ready than required.
        CoreDNSReplicasInsufficient: Cluster, Perhaps, Exemptible, [], "more Ready DNS pods";
        /// The DNS Deployment is being rolled out.
        CoreDNSRollingOut: Cluster, Yes, Exemptible, [], "the rollout to finish";
        /// Ready DNS endpoints share too few nodes.
        CoreDNSReplicasColocated: Cluster, Perhaps, Exemptible, [NeedsAnotherNode, OutlastsRun],
            "a Ready DNS pod on one more node";
        /// No ready DNS endpoint would remain without the target.
        CoreDNSOnlyOnTarget: Target, Perhaps, Exemptible, [NeedsAnotherNode], "a Ready DNS pod on another node";
        /// No autoscaler or PodDisruptionBudget maintains two DNS replicas.
        CoreDNSFloorMissing: Cluster, No, Exemptible, [],
            "an autoscaler or PodDisruptionBudget that maintains two DNS replicas";
        /// The DNS autoscaler is not scaling.
        HPAScalingInactive: Cluster, Perhaps, Exemptible, [], "an autoscaler that can read its metrics and scale";
        /// The DNS autoscaler would go below two replicas.
        HPAFloorTooLow: Cluster, No, Exemptible, [], "a higher minReplicas";
        /// The DNS autoscaler's status is not kept up to date.
        HPAStale: Cluster, Perhaps, Exemptible, [], "the controller manager to update the autoscaler's status";
        /// More than one autoscaler targets the DNS Deployment.
        HPAConflict: Cluster, No, Exemptible, [], "exactly one autoscaler";

        // longhorn-volumes
        /// A volume is rebuilding a replica.
        LonghornVolumeRebuilding: Cluster, Yes, Exemptible, [], "the rebuild to finish";
        /// A volume lacks replicas and is not rebuilding.
        LonghornVolumeDegraded: Cluster, Perhaps, Exemptible, [], "the failed replica to recover or be rebuilt";
        /// A volume lost all its replicas.
        LonghornVolumeFaulted: Cluster, Perhaps, Exemptible, [Outage],
            "a usable replica, from a recovered node, a salvage or a restore";
        /// An attached volume's robustness is unknown.
        LonghornVolumeRobustnessUnknown: Cluster, Perhaps, Exemptible, [],
            "a running engine that reports the state of its replicas";
        /// A volume is attaching, detaching or being created.
        LonghornVolumeInTransition: Cluster, Perhaps, Exemptible, [], "the volume to finish attaching or detaching";
        /// The file system of a volume has turned read-only.
        LonghornVolumeReadOnly: Cluster, Perhaps, Exemptible, [OutlastsRun],
            "a remount by Longhorn, or a restart of the volume's workload";
        /// A volume is being expanded.
        LonghornVolumeExpanding: Cluster, Yes, Exemptible, [], "the expansion to finish";
        /// A volume is being restored from a backup.
        LonghornVolumeRestoring: Cluster, Yes, Exemptible, [], "the restore to finish";
        /// A volume is being migrated or its engine switched over.
        LonghornVolumeMigrating: Cluster, Yes, Exemptible, [], "the migration to finish";
        /// The only healthy replica of an attached volume is on the target.
        LonghornLastReplicaOnTarget: Target, Perhaps, Exemptible, [NeedsAnotherNode],
            "a healthy replica on another schedulable node";
        /// The only healthy replica of a detached volume is on the target.
        LonghornDetachedReplicaOnTarget: Target, Perhaps, Exemptible, [NeedsAnotherNode],
            "a healthy replica on another schedulable node, or a policy that does not require one";
        /// A detached volume lacks replicas.
        LonghornDetachedIncomplete: Cluster, Perhaps, Exemptible, [],
            "its nodes to return, or the volume to be attached until it is rebuilt";
        /// A volume of Longhorn's data engine v2 has its engine or a replica on the target.
        LonghornDataEngineV2OnTarget: Target, No, Exemptible, [OutlastsRun], "a recent backup of the volume";

        // longhorn-system
        /// A Longhorn node is not Ready, or a node that holds data is missing.
        LonghornNodeNotReady: Cluster, Perhaps, Exemptible, [], "the node to be Ready and run the Longhorn manager";
        /// A node has no running instance manager, or a stopped one still holds instances.
        LonghornInstanceManagerNotRunning: Cluster, Perhaps, Exemptible, [], "a running instance manager on that node";
        /// An instance manager belongs to a deleted node, or lists an engine that is not attached there.
        LonghornInstanceManagerOrphaned: Cluster, Perhaps, Exemptible, [],
            "the orphaned instance manager or engine to be removed";
        /// Longhorn is upgrading an instance manager of data engine v2.
        LonghornUpgrading: Cluster, Perhaps, Exemptible, [], "the upgrade of the instance manager to finish";
        /// A Longhorn disk is not Ready.
        LonghornDiskNotReady: Cluster, Perhaps, Exemptible, [], "the disk to be mounted and detected by Longhorn";
        /// A node or disk allows scheduling but cannot accept new replicas.
        LonghornNotSchedulable: Cluster, Perhaps, Exemptible, [], "the node to be uncordoned and have free disk space";
        /// Replicas are being moved away from a node or disk.
        LonghornEvicting: Cluster, Perhaps, Exemptible, [],
            "all replicas to move, or the eviction request to be withdrawn";
        /// Longhorn would block the drain.
        LonghornDrainRefused: Target, Perhaps, Protected, [],
            "a protected replica on another node, or a different node-drain-policy";
        /// A volume is manually attached to the target, so the drain does not detach it.
        LonghornManuallyAttached: Target, No, Protected, [], "the volume to be detached";
        /// A pod that the drain leaves on the target keeps a volume's engine there.
        LonghornEngineStays: Cluster, No, Protected, [],
            "the pod to be evicted or stopped, or to use a different volume";
        /// Longhorn could neither reuse nor replace a replica that fails with the target.
        LonghornCannotRebuild: Cluster, No, Exemptible, [],
            "a node and disk that accept the replica, with rebuilding enabled";
        /// The cordon alone makes Longhorn move replicas away.
        LonghornCordonMovesReplicas: Target, No, Exemptible, [],
            "time for the replicas to move, or a different node-drain-policy";
        /// The share manager of a shared volume is not running.
        LonghornShareNotRunning: Cluster, Perhaps, Exemptible, [], "a running share manager";
        /// The share manager of a shared volume runs on the target.
        LonghornShareOnTarget: Target, No, Exemptible, [], "clients that tolerate a pause while the share moves";

        // attachments
        /// A VolumeAttachment refers to a deleted node, is stuck in deletion, or is a duplicate.
        VolumeAttachmentStale: Cluster, Perhaps, Exemptible, [], "the stale attachment to be removed";
        /// A volume is still attached to the drained node.
        VolumeAttachmentRemaining: Target, Perhaps, Exemptible, [], "the volume to detach from the node";

        // disruption-budgets
        /// More than one PodDisruptionBudget covers a pod, so the API server refuses to evict it.
        DisruptionBudgetsOverlap: Target, No, Protected, [], "at most one PodDisruptionBudget for the pod";
        /// A PodDisruptionBudget allows no eviction until it or its workload is changed.
        DisruptionBudgetPermanent: Target, No, Protected, [],
            "a PodDisruptionBudget that allows one eviction";
        /// A PodDisruptionBudget currently allows no eviction.
        DisruptionBudgetExhausted: Target, Perhaps, Protected, [InDrainPlan],
            "more Ready pods under the PodDisruptionBudget";
        /// Several pods of a StatefulSet without a budget can run only on the target.
        StatefulSetPinned: Target, No, Protected, [], "the pods on different nodes, or a drain rule with force";
        /// The last Ready replica of a workload is on the target, and its other replicas are failing.
        LastReadyReplicaOnTarget: Target, Perhaps, Protected, [NeedsAnotherNode],
            "a Ready replica on another node, or a drain rule with keep_last_replica = false";
        /// A pod on the target is still terminating long after its grace period.
        PodStuckTerminating: Target, No, Protected, [], "the pod to be gone";
        /// Rook allows no OSD on the target to go down, because Ceph is degraded.
        RookBlocksDrain: Target, Perhaps, Protected, [], "all Ceph OSDs up and all placement groups clean";
        /// An operator must move a pod before its budget allows the drain, but it cannot.
        OperatorCannotMovePod: Target, Perhaps, Exemptible, [],
            "a running operator, and a Ready standby for a database leader";

        // workloads
        /// No controller would recreate a running pod.
        PodWithoutController: Target, No, Protected, [],
            "the pod to be deleted, given a controller, or annotated maint.dev/evict=true";
        /// A pod uses a PersistentVolumeClaim that is being deleted.
        ClaimBeingDeleted: Target, No, Protected, [], "the data to be saved, and then the pod to be deleted";
        /// A pod uses a PersistentVolume that is being deleted.
        VolumeBeingDeleted: Target, No, Exemptible, [OutlastsRun], "the data to be moved to another volume";
        /// The controller or namespace of a running pod is being deleted.
        ControllerBeingDeleted: Target, Perhaps, Exemptible, [],
            "the deletion to finish, or the pod to be annotated maint.dev/evict=true";
        /// A pod's replacement can be scheduled on a node that lacks the CSI driver of its volume.
        VolumeDriverMissing: Target, Perhaps, Exemptible, [OutlastsRun],
            "the driver on those nodes, or a node selector that avoids them";
        /// A pod can move to a node that lacks an image that it cannot pull.
        ImageMissingElsewhere: Target, No, Exemptible, [OutlastsRun],
            "the image on those nodes, or a node selector that avoids them";
        /// An image could not be pulled before the drain.
        ImagePullFailed: Target, Perhaps, Exemptible, [],
            "the image to be available, the pod to be pinned to a node that has it, or an exemption";
        /// A pod can move to another node without the data in its host path.
        HostPathDataLeftBehind: Target, No, Exemptible, [OutlastsRun],
            "a node selector for its node, or a volume that follows the pod";
        /// A pod can move to another node without a device of its own node.
        HostDeviceLeftBehind: Target, No, Exemptible, [OutlastsRun], "a node selector for its node";
        /// A pod shares a claim with another pod, although only one node or pod can use it.
        ClaimShared: Target, No, Exemptible, [OutlastsRun],
            "a pod affinity between the pods, or a ReadWriteMany claim";
        /// A pod can move away from a directory in which it writes below a system's data directory.
        SystemPathLeftBehind: Target, No, Exemptible, [OutlastsRun], "a node selector for its node, or a volume that follows the pod";
        /// No node admits a pod's replacement, because its only node has a taint that it does not tolerate.
        TaintNotTolerated: Target, No, Exemptible, [OutlastsRun], "a toleration for the taint, or its removal";
        /// A Ready pod could start again on no node.
        PodMatchesNoNode: Target, No, Exemptible, [], "a node with the labels and the devices that the pod requires";
        /// An eviction erases a volume that has, or may have, the state of an application.
        EmptyDirDataLost: Target, No, Exemptible, [OutlastsRun], "a PersistentVolumeClaim for the data";
        /// A single replica that serves at its node's address moves to another node.
        PodAddressChanges: Target, No, Exemptible, [OutlastsRun],
            "a node selector for its node, or an address that follows the pod";
        /// A running pod violates the Pod Security level that its namespace enforces.
        PodSecurityViolated: Target, No, Exemptible, [OutlastsRun],
            "a pod template that meets the level, or a lower level";
        /// A pod should stay on its node, but kured's own drain would evict it.
        PodSkippedWithKured: Target, No, Exemptible, [],
            "kured's --drain-pod-selector to select no pod, or an action other than kured";
        /// A pod can run only on this node.
        PodPinnedToNode: Target, No, Exemptible, [InDrainPlan], "another node that the pod can run on";
        /// A pod can return to the cordoned node after its eviction.
        PodReturnsToNode: Target, No, Exemptible, [InDrainPlan], "the pod to respect the cordon";
        /// maint's own pod can run only on this node, and could not be replaced during the run.
        OwnPodCannotRestart: Target, No, Exemptible, [], "a single replica of maint that tolerates the cordon";
        /// A pod's grace period is longer than the drain timeout.
        GraceTooLong: Target, No, Exemptible, [InDrainPlan],
            "a shorter grace period, or a longer drain_timeout_seconds";
        /// The node or one of its pods serves a volume to other pods.
        VolumeServerOnTarget: Target, No, Exemptible, [],
            "the volume's server and its clients to run on different nodes";
        /// A pod does not fit on any other node.
        NoRoomElsewhere: Target, Perhaps, Exemptible, [NeedsAnotherNode], "capacity for the pod on another node";
        /// A Job that should not be interrupted is running on the node.
        JobRunningOnTarget: Target, Yes, Exemptible, [], "the Job to finish";
        /// All backends of a webhook that fails closed are on the node.
        WebhookOnlyOnTarget: Target, No, Exemptible, [InDrainPlan], "a ready webhook backend on another node";
        /// All Ready pods of an identity provider are on the node.
        IdentityProviderOnlyOnTarget: Target, No, Exemptible, [], "a Ready replica of the provider on another node";
        /// A pod is still on the drained node.
        PodsRemaining: Target, Perhaps, Protected, [], "the pod to leave the node";
        /// A DaemonSet's pod on the target is no longer Ready.
        DaemonSetPodNotReady: Target, Perhaps, Exemptible, [], "a Ready pod of the DaemonSet on the node";
        /// An accepted DaemonSet has its last working pod on the target.
        DaemonSetLastPodOnTarget: Target, No, Exemptible, [], "a working pod on another node, or another acceptance";
        /// A workload has fewer Ready pods than before the run.
        WorkloadNotRecovered: Target, Perhaps, Exemptible, [], "as many Ready pods as before the run";
        /// Another node has gone back from a kernel that may have broken it.
        KernelSuspected: Target, No, Exemptible, [], "a node that is verified on that kernel or a newer one";
        /// A node offers fewer GPUs, other devices or huge pages than before, or than its pods need.
        DeviceMissing: Target, Perhaps, Exemptible, [],
            "the device, its driver and its device plugin to work on the node";
        /// A StatefulSet with a pod on the node is already short of Ready members.
        StatefulSetDegraded: Target, Perhaps, Exemptible, [], "all pods of the StatefulSet to be Ready";

        // replacements
        /// The scheduler or the controller manager is not running.
        ControlLoopDown: Cluster, Perhaps, Exemptible, [], "a running scheduler and controller manager";
        /// A webhook that fails closed and intercepts pods has no ready backend.
        WebhookUnavailable: Cluster, Perhaps, Exemptible, [], "a ready webhook backend, or the webhook to be removed";
        /// A CSI plugin, DNS cache, Service proxy or load balancer is not Ready on a node.
        NodeServiceNotReady: Cluster, Perhaps, Exemptible, [], "a Ready pod of the DaemonSet on that node";
        /// The API server rejects the new pods of a ReplicaSet that has a pod on the target.
        PodCreationRejected: Cluster, No, Exemptible, [], "a pod template that admission accepts";

        // databases
        /// A PostgreSQL cluster lacks ready instances, or its operator reports that it is not Ready.
        DatabaseIncomplete: Cluster, Perhaps, Exemptible, [], "all instances to be ready";
        /// A PostgreSQL cluster is switching over, fenced, or being hibernated.
        DatabaseInTransition: Cluster, Perhaps, Exemptible, [], "the switchover, fencing or hibernation to end";
        /// A PostgreSQL primary on the target can neither switch over nor be evicted.
        DatabasePrimaryCannotMove: Target, Perhaps, Protected, [NeedsAnotherNode],
            "a ready replica on another schedulable node, or no PodDisruptionBudget on the primary";
        /// The primary of a PostgreSQL cluster is still on the drained node.
        DatabasePrimaryOnTarget: Target, Perhaps, Protected, [InDrainPlan], "a switchover to another node";
        /// A PostgreSQL cluster is unavailable while the node is down.
        DatabaseGoesDown: Target, No, Exemptible, [], "an instance on another node";
        /// The CloudNativePG operator or its plugin has no Ready pod, and the target has a PostgreSQL instance.
        DatabaseOperatorNotReady: Target, Perhaps, Protected, [], "a Ready pod of the CloudNativePG operator and its plugins";
        /// Reconciliation is disabled for a PostgreSQL cluster with an instance on the target.
        DatabaseNotReconciled: Target, No, Protected, [], "the annotation cnpg.io/reconciliationLoop to be removed";
        /// A PostgreSQL cluster cannot archive its WAL.
        DatabaseArchivingFails: Target, Perhaps, Exemptible, [], "a WAL archive that accepts files again";
        /// A PostgreSQL standby has diverged, or is on an earlier timeline than its primary.
        DatabaseStandbyDiverged: Target, Perhaps, Exemptible, [], "the standby to follow its primary, or a new one";

        // network-agent
        /// A node's network agent is not Ready, or missing.
        NetworkAgentNotReady: Cluster, Perhaps, Exemptible, [], "a Ready agent on that node";
        /// The agent on the returned node has not been Ready for long enough.
        NetworkAgentJustReady: Target, Yes, Exemptible, [], "the agent to stay Ready a little longer";
        /// The network agents are being rolled out.
        NetworkAgentRollingOut: Cluster, Yes, Exemptible, [], "the rollout to finish";
        /// A node still has its network plugin's not-ready taint.
        NetworkAgentTaint: Cluster, Perhaps, Exemptible, [], "the network plugin to remove the taint";
        /// The agents reach the API only through the target's address.
        NetworkAgentPinnedToTarget: Target, No, Exemptible, [],
            "an API server address that stays reachable while the node is down";
        /// An agent allocates addresses from pod CIDRs that are not assigned to its Node.
        NetworkPodCIDRMismatch: Cluster, No, Exemptible, [], "matching pod CIDRs in the Node and the CiliumNode";

        // upgrades
        /// system-upgrade-controller is upgrading a node.
        UpgradeApplying: Cluster, Perhaps, Protected, [], "the upgrade to finish";
        /// An upgrade plan is incomplete and can start on a node at any time.
        UpgradePending: Cluster, Perhaps, Exemptible, [], "the upgrade plan to complete";
        /// An upgrade plan cordons or drains nodes by itself, so no gate protects its restarts.
        UpgradeNotGated: Cluster, No, Exemptible, [OutlastsRun], "a Plan that only installs the program";
        /// The finished Job of an upgrade plan still exists, so its controller can remove the target's cordon.
        UpgradeJobRemains: Target, Yes, Protected, [], "the Job to expire, by default after 15 minutes, or to be deleted";
        /// An agent would start a newer k3s than a server runs.
        ServerNotUpgraded: Target, Yes, Protected, [], "the servers to run that release";
        /// A helm-controller Job is installing, upgrading or deleting a chart.
        HelmJobRunning: Cluster, Perhaps, Exemptible, [], "the Job to finish";

        // gitops
        /// Flux could not apply an object.
        GitOpsFailing: Cluster, Perhaps, Exemptible, [], "Flux to apply the object successfully";
        /// Flux is applying an object.
        GitOpsReconciling: Cluster, Yes, Exemptible, [], "the reconciliation to finish";
        /// A Flux object is suspended.
        GitOpsSuspended: Cluster, No, Exemptible, [], "the object to be resumed";

        // alerts
        /// An alert is firing.
        AlertFiring: Cluster, Perhaps, Exemptible, [], "the alert to be resolved, silenced or ignored";

        // Custom gates
        /// A custom gate's condition is false.
        CustomGateFalse: Cluster, Perhaps, Protected, [], "the gate's condition to be true";
        /// A custom gate's expression reads a missing field.
        CustomGateFieldAbsent: Cluster, Perhaps, Protected, [],
            "the field to be set, or an expression that handles its absence";
        /// A custom gate's selector matched nothing.
        CustomGateSelectorEmpty: Cluster, Perhaps, Protected, [], "at least one match for the gate's selector";

        // backups
        /// A running restore depends on the target.
        RestoreRunning: Target, Yes, Exemptible, [], "the restore to finish";
        /// A running backup depends on the target.
        BackupRunning: Target, Yes, Exemptible, [], "the backup to finish";
        /// A pod that moves data for a backup or restore runs on the target.
        BackupPodOnTarget: Target, Yes, Exemptible, [], "that pod to finish";
        /// Longhorn is copying or cleaning up data of a volume on the target.
        LonghornWorkOnTarget: Target, Perhaps, Exemptible, [], "the Longhorn operation to finish";
        /// A backup or restore has been unfinished for so long that maint does not wait for it.
        BackupAbandoned: Target, No, Exemptible, [], "the abandoned object to be deleted";

        // virtual-machines
        /// A virtual machine on the target requires live migration but cannot migrate.
        VirtualMachineCannotMove: Target, Perhaps, Protected, [NeedsAnotherNode],
            "a migratable virtual machine and a node for it, or permission to stop it";
        /// A virtual machine is migrating from or to the target.
        VirtualMachineMigrating: Target, Yes, Exemptible, [], "the migration to finish";
        /// A virtual machine on the target is starting or stopping.
        VirtualMachineInTransition: Target, Perhaps, Exemptible, [],
            "the virtual machine to finish starting or stopping";
        /// A virtual machine is still on the drained node.
        VirtualMachineOnTarget: Target, Perhaps, Protected, [], "the virtual machine to migrate or stop";
        /// A virtual machine on the target is stopped by the drain.
        VirtualMachineStops: Target, No, Exemptible, [],
            "an eviction strategy that migrates the virtual machine, if it must keep running";
        /// A virtual machine on the target must be moved by a controller outside KubeVirt.
        VirtualMachineMovedByOthers: Target, No, Exemptible, [], "the external controller to move the virtual machine";

        // Post-check (not a gate)
        /// A run on a checked node is held.
        RunHeld: Cluster, Perhaps, Protected, [],
            concat!("the run's cause to be fixed, then ", const_code!("maint resume"));
        /// `maint shutdown` keeps the applications from starting.
        ClusterShutDown: Cluster, Perhaps, Protected, [], concat!("the nodes to boot, or ", const_code!("maint start"));
        /// A pod has started without the data that it had on its node.
        PodAwayFromData: Cluster, No, Protected, [], "the pod to return to the node that has its data";
        /// A Service of type LoadBalancer has no address.
        LoadBalancerWithoutAddress: Cluster, Perhaps, Protected, [], "the load balancer to assign an address";
        /// A volume faulted or a database changed its primary, because nodes went down under running pods.
        UncleanStop: Cluster, No, Protected, [], "a look at the latest data of the applications";
        /// The pod network has not been tested since a boot.
        PodNetworkNotTested: Cluster, Perhaps, Protected, [], "maint's service and DNS to run";

        // Canary (not a gate)
        /// The canary lost too many DNS queries, or ended without a result.
        CanaryFailed: Cluster, No, Protected, [],
            concat!("working DNS on the node, then ", const_code!("maint resume"));
        /// The canary did not finish in time.
        CanaryTimedOut: Cluster, No, Protected, [],
            concat!("the node to be able to run pods, then ", const_code!("maint resume"));

        // control-plane
        /// An expected API server does not report ready.
        APIServerNotReady: Cluster, Perhaps, Protected, [Outage, InterruptsApi],
            "the expected API servers to be ready, including one on another node";
        /// The remaining etcd voters would have no quorum.
        EtcdQuorumAtRisk: Cluster, Perhaps, Protected, [InterruptsApi], "enough healthy etcd voters on other nodes";
        /// An etcd member is not a voter.
        EtcdMemberNotVoter: Cluster, Perhaps, Protected, [], "the member to be healthy and promoted";
        /// An etcd member's heartbeat is stale.
        EtcdHeartbeatStale: Cluster, Perhaps, Protected, [], "a new heartbeat from the member";
        /// The number of etcd voters is even.
        EtcdVotersEven: Cluster, No, Protected, [], "an odd number of etcd voters";
        /// maint cannot determine where etcd runs.
        EtcdMembersUnknown: Cluster, No, Protected, [], "`etcd_members` or `external_datastore` under [control_plane]";
        /// A static pod is not Ready, or is missing.
        StaticPodNotReady: Cluster, Perhaps, Exemptible, [], "the static pod to be Ready";

        // kubelet-reachability
        /// An API server cannot reach a kubelet.
        KubeletUnreachable: Cluster, Perhaps, Exemptible, [],
            concat!("a new connection from that API server to that kubelet (", const_code!("maint matrix"), ")");
        /// A kubelet reports that it is unhealthy.
        KubeletUnhealthy: Cluster, Perhaps, Exemptible, [], "the kubelet to report healthy";
        /// An API server cannot reach any kubelet, or does not respond.
        APIServerUnreachable: Cluster, Perhaps, Exemptible, [Outage], "that API server to respond";
        /// A path from an API server to a kubelet could not be checked.
        KubeletPathUnknown: Cluster, Perhaps, Exemptible, [], "a response to the probe, and permission to send it";
    } };
}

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

/// Whether an exemption of the object turns a block into a warning.
#[derive(Debug, Clone, Copy)]
enum Exemption {
    Exemptible,
    Protected,
}

/// What follows from a reason outside its gate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Property {
    /// Only another node can resolve it, so the user of a single node is not told to wait.
    NeedsAnotherNode,
    /// As a warning before a run, it is about harm that outlasts the run, or a check that was not made.
    /// Even the short `check` and `plan` print it, and so do `init` and every confirmation.
    OutlastsRun,
    /// The plan of the drain describes the same effect, so `plan` does not repeat the warning.
    InDrainPlan,
    /// As a warning before a run, it is about an outage of the API during the run, so `plan` prints it.
    InterruptsApi,
    /// A part of the cluster is down, so a notification needs the user now, even if maint has left nothing behind.
    Outage,
    /// It holds many requests at once and says nothing about one node, so a request keeps its place in the queue.
    HoldsQueue,
}

macro_rules! declare_reasons {
    ($(
        $(#[doc = $doc:literal])*
        $variant:ident: $extent:ident, $heals:ident, $exemption:ident, [$($property:ident),*], $needs:expr;
    )*) => {
        names! {
            /// The PascalCase reason for a finding, or for a run that ended or is waiting.
            Reason, "reason", { $($(#[doc = $doc])* $variant = stringify!($variant),)* }
        }

        impl Reason {
            /// What the reason is about.
            pub const fn extent(self) -> Extent {
                match self { $(Self::$variant => Extent::$extent,)* }
            }

            /// Whether an exemption can turn it into a warning, in a gate without [`Protection`](super::Protection).
            pub const fn is_exemptible(self) -> bool {
                matches!(match self { $(Self::$variant => Exemption::$exemption,)* }, Exemption::Exemptible)
            }

            /// Whether its row lists the property.
            pub fn has(self, property: Property) -> bool {
                let properties: &[Property] = match self { $(Self::$variant => &[$(Property::$property),*],)* };
                properties.contains(&property)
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
