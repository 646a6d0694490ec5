//! The reasons: one fact each, named after the fact. Each has `runbooks/<Reason>.md`.
//!
//! The gates are declared here too. Each table is a macro that passes its rows to a callback macro.

use super::SelfResolving;
use super::gate::names;

/// The built-in gates in output order. A row is `Variant = "id", module;` and `gates::module::GATE` is its spec.
macro_rules! gate_table {
    ($callback:ident) => {
        $callback! {
            /// Not halted, node not on hold, mode allows, no running or red post-check.
            Control = "control", control;
            /// An unattended run starts inside a window with room left.
            Window = "window", window;
            /// Fewer unavailable nodes than the limit; nobody else holds kured's lock.
            Exclusive = "exclusive", exclusive;
            /// The node itself.
            Target = "target", target;
            /// The other nodes.
            NodesReady = "nodes-ready", nodes_ready;
            /// kured will come, and only when told.
            Kured = "kured", kured;
            /// Enough ready DNS endpoints.
            CorednsReplicas = "coredns-replicas", coredns_replicas;
            /// DNS endpoints on enough nodes.
            CorednsSpread = "coredns-spread", coredns_spread;
            /// The autoscaler that holds the floor really scales.
            CorednsHpa = "coredns-hpa", coredns_hpa;
            /// Longhorn's volumes are whole and stay reachable.
            LonghornVolumes = "longhorn-volumes", longhorn_volumes;
            /// What Longhorn runs on is whole, and it will let the node be drained.
            LonghornSystem = "longhorn-system", longhorn_system;
            /// No stale VolumeAttachment.
            Attachments = "attachments", attachments;
            /// No budget keeps a pod on the node for ever.
            DisruptionBudgets = "disruption-budgets", disruption_budgets;
            /// No pod is lost, none is left, and DaemonSets come back.
            Workloads = "workloads", workloads;
            /// PostgreSQL clusters of CloudNativePG are whole, and a primary on the node can move.
            Databases = "databases", databases;
            /// Agents of the network plug-in are Ready.
            NetworkAgent = "network-agent", network_agent;
            /// Nobody upgrades nodes or installs charts.
            Upgrades = "upgrades", upgrades;
            /// What Flux applies is applied.
            Gitops = "gitops", gitops;
            /// No alert fires.
            Alerts = "alerts", alerts;
            /// No backup or restore runs on what the node holds.
            Backups = "backups", backups;
            /// Virtual machines of KubeVirt on the node can move, or may stop.
            VirtualMachines = "virtual-machines", virtual_machines;
            /// Static pods are Ready.
            StaticPods = "static-pods", static_pods;
            /// API servers and etcd quorum.
            ControlPlane = "control-plane", control_plane;
            /// Every API server reaches every kubelet.
            KubeletReachability = "kubelet-reachability", kubelet_reachability;
        }
    };
}
pub(crate) use gate_table;

/// The reasons in output order. A row is `Name: heals, "needs";`, which gives its default [`Outlook`](crate::api::Outlook).
///
/// `Name` is the released name. The macro is exported so that the CLI can embed the runbooks.
#[macro_export]
macro_rules! reason_table {
    ($callback:ident) => { $callback! {
        // Any gate
        /// All that the gate asks holds.
        Passed: Yes, "nothing";
        /// The component that the gate watches is not installed.
        NotInstalled: No, "the component, where the configuration says that it is";
        /// This input (a dump) cannot answer; a live cluster can.
        NotAsked: No, "a live cluster, or a dump that has this source";
        /// A source could not be read: forbidden, timed out, transport or server error.
        ObservationFailed: Perhaps, "an answer of the API, with the right to read it (in a dump: the whole list)";
        /// An object could not be understood.
        ObservationMalformed: Perhaps, "the field in a form that can be understood";
        /// A fact is older than its source allows.
        ObservationStale: Perhaps, "an API that answers in time, and a right clock";

        // control
        /// Somebody halted maint.
        Halted: No, "the end of the halt (`maint unhalt`)";
        /// Somebody holds this node back.
        NodeOnHold: No, "the end of the hold (`maint release NODE`)";
        /// The last post-check found something broken.
        PostCheckRed: Perhaps, "the end of what the report names, or a person who accepts it";
        /// A post-check is at work.
        PostCheckRunning: Perhaps, "the end of the post-check";
        /// A node booted since it was last proven good.
        PostCheckMissing: Perhaps, "the service's post-check, or a run that finds the node good";
        /// The leader's own pod runs on the target and cannot move away.
        LeaderOnTarget: Perhaps, "a Ready replica of maint on another node";
        /// maint is in mode observe and starts nothing by itself.
        ObserveMode: No, "mode auto in the configuration";

        // window
        /// No window is open.
        OutsideWindow: Yes, "an open window";
        /// There is no window in the configuration.
        NoWindowConfigured: No, "a window in the configuration";
        /// What is left of the window is less than a run takes.
        WindowTooShort: Perhaps, "a window with room for a whole run";
        /// As many nodes were begun in this opening as the limit allows.
        WindowFull: Yes, "the next window";
        /// A run of this window failed or was held: nobody else starts in it.
        WindowStopped: Yes, "the next window";
        /// A run of this node ended in this window without success: the next try is the next window.
        WindowTried: Yes, "the next window";
        /// Our clock and those of the nodes differ.
        ClockSkew: Perhaps, "clocks that agree";

        // exclusive
        /// As many nodes are unavailable as the limit allows.
        TooManyUnavailable: Perhaps, "the other nodes Ready and uncordoned, and their runs over";
        /// Another existing node holds kured's lock.
        KuredLockHeld: Perhaps, "the lock given back by its holder";
        /// kured's lock annotation cannot be read.
        KuredLockUnreadable: No, "a lock that can be read (`maint lock show`)";

        // target
        /// No such node.
        TargetNotFound: No, "a node of this name";
        /// The target is not Ready.
        TargetNotReady: Perhaps, "the node Ready, with a kubelet that reports";
        /// The target is cordoned, and not by us.
        TargetCordonedByOther: No, "the cordon taken off by whoever set it";
        /// Our cordon on the target is gone.
        CordonRemoved: No, "a new run, whose cordon is left alone";
        /// The node came back with the boot ID it had.
        NodeDidNotReboot: Perhaps, "a new boot of the node";
        /// The node came back without an address that it had.
        NodeAddressChanged: No, "a look at whatever still names the old address";

        // nodes-ready
        /// Another node is not Ready.
        NodeNotReady: Perhaps, "that node Ready again";
        /// Another node's Lease is not renewed.
        NodeLeaseStale: Perhaps, "a kubelet that renews its Lease, by a right clock";
        /// Another node is short of memory, disk or process ids.
        NodeUnderPressure: Perhaps, "free memory, disk or process ids on that node";
        /// Another node's network is not set up.
        NodeNetworkUnavailable: Perhaps, "the network plug-in at work on that node";

        // kured
        /// kured does not run Ready on the target.
        KuredPodNotReady: Perhaps, "a Ready pod of kured on the node";
        /// kured's DaemonSet is being rolled out.
        KuredRollingOut: Perhaps, "all pods of kured made from the present template";
        /// Two kureds run on one node.
        KuredTwiceOnNode: No, "one kured on the node, not more";
        /// kured does not ask maint before it reboots the node.
        KuredNotGated: No, "kured's --prometheus-url pointed at maint (`maint doctor`)";
        /// kured's alert filters would overlook our answer.
        KuredFilterHidesAnswer: No, "kured's alert filter narrowed or removed";
        /// This version of kured cannot be held back.
        KuredVersionUnsupported: No, "a newer kured";
        /// kured's image does not tell its version.
        KuredVersionUnknown: No, "an image of kured whose tag is its version";
        /// A flag of kured cannot be read.
        KuredSettingUnreadable: No, "the flag written as a plain argument or value";
        /// A setting of kured makes a run less safe, and stops none.
        KuredSettingRisky: No, "the flag changed (`maint doctor`)";
        /// kured asks too seldom for a run to wait for it.
        KuredPeriodTooLong: No, "a shorter --period, or a longer handover_timeout_seconds";
        /// kured's own window is closed now, or for too much of ours.
        KuredWindowTooNarrow: Perhaps, "kured's own window open, or removed";
        /// The lock has another format than kured's concurrency reads.
        KuredLockFormat: No, "the old lock removed (`maint lock release --garbage`)";
        /// Another record of maint holds kured's lock.
        KuredLockHeldByMaint: Perhaps, "the hold given back by the other run";
        /// kured has not given its lock back after the reboot.
        KuredLockNotReleased: Perhaps, "the lock given back by kured after its start";
        /// GitOps would take kured's lock away.
        KuredLockStripped: No, "no lock that was set with kubectl";
        /// Nothing confirms that kured wants this node rebooted.
        KuredWishUnconfirmed: Perhaps, "kured's annotation on the node, or a question from its own address";

        // coredns-*
        /// No DNS Service, or nothing behind it.
        CoreDNSNotFound: Perhaps, "DNS pods behind the DNS Service";
        /// Fewer ready DNS endpoints than wanted.
        CoreDNSReplicasInsufficient: Perhaps, "more Ready DNS pods";
        /// The DNS Deployment is being rolled out.
        CoreDNSRollingOut: Yes, "the end of the rollout";
        /// Ready DNS endpoints share too few nodes.
        CoreDNSReplicasColocated: Perhaps, "a Ready DNS pod on one more node";
        /// No ready DNS endpoint would remain without the target.
        CoreDNSOnlyOnTarget: Perhaps, "a Ready DNS pod on a node that stays";
        /// Nothing holds two DNS replicas: no autoscaler, no budget.
        CoreDNSFloorMissing: No, "an autoscaler or a budget that holds two DNS replicas";
        /// The DNS autoscaler is not scaling.
        HPAScalingInactive: Perhaps, "an autoscaler that gets its metrics and can scale";
        /// The DNS autoscaler would go below two replicas.
        HPAFloorTooLow: No, "a higher minReplicas";
        /// The DNS autoscaler's status is not kept up to date.
        HPAStale: Perhaps, "a controller manager that keeps the autoscaler up to date";
        /// Two autoscalers fight over the DNS Deployment.
        HPAConflict: No, "one autoscaler, not more";

        // longhorn-volumes
        /// A volume is rebuilding a replica.
        LonghornVolumeRebuilding: Yes, "the end of the rebuild";
        /// A volume lacks replicas and is not rebuilding.
        LonghornVolumeDegraded: Perhaps, "the failed replica back, or a new one built";
        /// A volume lost all its replicas.
        LonghornVolumeFaulted: Perhaps, "a usable copy: its node back, a salvage or a restore";
        /// An attached volume's robustness is unknown.
        LonghornVolumeRobustnessUnknown: Perhaps, "a running engine that reports on its replicas";
        /// A volume is attaching, detaching or being created.
        LonghornVolumeInTransition: Perhaps, "the volume attached or detached";
        /// A volume is being expanded.
        LonghornVolumeExpanding: Yes, "the end of the expansion";
        /// A volume is being restored from a backup.
        LonghornVolumeRestoring: Yes, "the end of the restore";
        /// A volume is being migrated or its engine switched over.
        LonghornVolumeMigrating: Yes, "the end of the migration";
        /// The only healthy copy of an attached volume is on the target.
        LonghornLastReplicaOnTarget: Perhaps, "a healthy copy on another schedulable node";
        /// The only healthy copy of a detached volume is on the target.
        LonghornDetachedReplicaOnTarget: Perhaps, "a healthy copy on another schedulable node, or a policy that does without";
        /// A detached volume lacks replicas and cannot rebuild while detached.
        LonghornDetachedIncomplete: Perhaps, "its nodes back, or the volume attached until it has rebuilt";
        /// A volume of Longhorn's data engine v2 has its engine or a replica on the target.
        LonghornDataEngineV2OnTarget: No, "a recent backup of the volume";

        // longhorn-system
        /// Longhorn says that one of its nodes is not Ready, or lacks one that holds data.
        LonghornNodeNotReady: Perhaps, "the node Ready, with Longhorn's manager on it";
        /// A node has no running instance manager, or one that does not run holds instances.
        LonghornInstanceManagerNotRunning: Perhaps, "a running instance manager on that node";
        /// An instance manager of a node that is gone, or one that lists an engine that is not attached there.
        LonghornInstanceManagerOrphaned: Perhaps, "the leftover instance manager or engine gone";
        /// A disk of Longhorn is not Ready.
        LonghornDiskNotReady: Perhaps, "the disk mounted, and found by Longhorn";
        /// A node or disk takes no new replica although it may.
        LonghornNotSchedulable: Perhaps, "the node uncordoned, and room on its disk";
        /// Replicas are being moved away from a node or disk.
        LonghornEvicting: Perhaps, "all replicas moved, or the eviction taken back";
        /// Longhorn would keep the node from being drained.
        LonghornDrainRefused: Perhaps, "a protected copy on another node, or another node-drain-policy";
        /// A volume is attached to the target by hand, which nothing moves.
        LonghornManuallyAttached: No, "the volume detached";
        /// The cordon alone makes Longhorn move replicas away.
        LonghornCordonMovesReplicas: No, "time for the move, or another node-drain-policy";
        /// What serves a shared volume is not running.
        LonghornShareNotRunning: Perhaps, "a running share manager";
        /// What serves a shared volume runs on the target.
        LonghornShareOnTarget: No, "clients that can wait while the share moves";

        // attachments
        /// A VolumeAttachment names a node that is gone, is stuck in deletion, or is one of two for a volume.
        VolumeAttachmentStale: Perhaps, "the stale attachment gone";
        /// A volume is still attached to the drained node.
        VolumeAttachmentRemaining: Perhaps, "the volume detached from the node";

        // disruption-budgets
        /// Two budgets cover one pod: the API server refuses every eviction of it.
        DisruptionBudgetsOverlap: No, "one budget for the pod, not more";
        /// A budget allows no eviction until somebody changes something.
        DisruptionBudgetPermanent: No, "more replicas, or a budget that lets one pod go";
        /// A budget allows no eviction just now.
        DisruptionBudgetExhausted: Perhaps, "more Ready pods under the budget";

        // workloads
        /// A running pod that nothing would bring back.
        PodWithoutController: No, "the pod gone, given a controller, or annotated maint.dev/evict=true";
        /// A pod that is to be skipped while kured drains, which skips nothing.
        PodSkippedWithKured: No, "the pod not skipped, or another action than kured";
        /// A pod that may run on this node only.
        PodPinnedToNode: No, "another node that the pod may run on";
        /// A pod that may take longer to end than the drain may take.
        GraceTooLong: No, "a shorter grace period, or a longer drain_timeout_seconds";
        /// A pod of the node fits on no other one.
        NoRoomElsewhere: Perhaps, "room for the pod on another node";
        /// A Job that should not be cut short runs on the node.
        JobRunningOnTarget: Yes, "the end of the Job";
        /// All backends of a webhook that fails closed are on the node.
        WebhookOnlyOnTarget: No, "a ready backend of the webhook on another node";
        /// All Ready pods of an identity provider are on the node.
        IdentityProviderOnlyOnTarget: No, "a Ready replica of it on another node";
        /// A pod is still on the drained node.
        PodsRemaining: Perhaps, "the pod gone from the node";
        /// A DaemonSet that had a Ready pod here at the start has none.
        DaemonSetPodNotReady: Perhaps, "a Ready pod of the DaemonSet on the node";
        /// A workload has fewer Ready pods than before the run.
        WorkloadNotRecovered: Perhaps, "as many Ready pods as before the run";

        // databases
        /// A PostgreSQL cluster lacks ready instances, or its operator says that it is not Ready.
        DatabaseIncomplete: Perhaps, "all instances ready";
        /// A PostgreSQL cluster is switching over, fenced, or being hibernated.
        DatabaseInTransition: Perhaps, "the end of the switchover, fencing or hibernation";
        /// The primary of a PostgreSQL cluster on the target has nowhere to go, and a budget keeps it there.
        DatabasePrimaryCannotMove: Perhaps, "a ready replica on another schedulable node, or no budget on the primary";
        /// The primary of a PostgreSQL cluster is still on the drained node.
        DatabasePrimaryOnTarget: Perhaps, "a switchover to another node";
        /// A PostgreSQL cluster is down while the node is away.
        DatabaseGoesDown: No, "an instance on another node";

        // network-agent
        /// A node's network agent is not Ready, or missing.
        NetworkAgentNotReady: Perhaps, "a Ready agent on that node";
        /// The agent of the node that came back is not Ready for long enough.
        NetworkAgentJustReady: Yes, "the agent Ready a little longer";
        /// The network agents are being rolled out.
        NetworkAgentRollingOut: Yes, "the end of the rollout";
        /// A node has a taint that waits for its network.
        NetworkAgentTaint: Perhaps, "the taint taken off by the network plug-in";
        /// The agents reach the API at the target's address alone.
        NetworkAgentPinnedToTarget: No, "an address of the API that stays while the node is away";
        /// An agent gives addresses of pod CIDRs that its Node was not given.
        NetworkPodCIDRMismatch: No, "the same pod CIDRs in Node and CiliumNode";

        // upgrades
        /// system-upgrade-controller is at work on a node.
        UpgradeApplying: Perhaps, "the end of the upgrade";
        /// An upgrade plan is not complete and may begin with a node at any time.
        UpgradePending: Perhaps, "the plan complete";
        /// A Job of helm-controller is installing, upgrading or deleting a chart.
        HelmJobRunning: Perhaps, "the end of the Job";

        // gitops
        /// Flux could not apply an object.
        GitOpsFailing: Perhaps, "the object applied without an error";
        /// Flux is applying an object.
        GitOpsReconciling: Yes, "the end of the reconciliation";
        /// An object of Flux is suspended.
        GitOpsSuspended: No, "the object resumed";

        // alerts
        /// An alert fires.
        AlertFiring: Perhaps, "the alert resolved, silenced or ignored";

        // Custom gates
        /// What a custom gate asks is not so.
        CustomGateFalse: Perhaps, "what the gate asks to be so";
        /// The expression of a custom gate reads a field that is not there.
        CustomGateFieldAbsent: Perhaps, "the field, or an expression that allows for its absence";
        /// A custom gate found nothing to judge.
        CustomGateSelectorEmpty: Perhaps, "something that the gate selects";

        // backups
        /// A restore is at work on what the target holds.
        RestoreRunning: Yes, "the end of the restore";
        /// A backup is at work on what the target holds.
        BackupRunning: Yes, "the end of the backup";
        /// A pod that moves data for a backup or restore runs on the target.
        BackupPodOnTarget: Yes, "the end of that pod";
        /// Longhorn copies or cleans up data of a volume on the target.
        LonghornWorkOnTarget: Yes, "the end of that work";

        // virtual-machines
        /// A virtual machine on the target may only leave it running, and cannot.
        VirtualMachineCannotMove: Perhaps, "a machine that can migrate and a node for it, or leave to stop it";
        /// A virtual machine is being moved from or to the target.
        VirtualMachineMigrating: Yes, "the end of the migration";
        /// A virtual machine on the target is starting or ending.
        VirtualMachineInTransition: Perhaps, "the machine running or stopped";
        /// A virtual machine is still on the drained node.
        VirtualMachineOnTarget: Perhaps, "the machine moved or stopped";
        /// A virtual machine on the target is stopped by the drain.
        VirtualMachineStops: No, "an eviction strategy that migrates, if it is to stay up";
        /// A virtual machine on the target waits for something outside of KubeVirt to move it.
        VirtualMachineMovedByOthers: No, "whatever moves such machines at work";

        // the canary, which is no gate
        /// The canary lost too many DNS queries, or ended without a result.
        CanaryFailed: No, "DNS that works from the node, and `maint resume`";
        /// The canary did not end in time.
        CanaryTimedOut: No, "a pod that runs on the node, and `maint resume`";

        // control-plane
        /// An expected API server does not answer that it is ready.
        APIServerNotReady: Perhaps, "the expected API servers ready, one of them on another node";
        /// The remaining etcd voters would have no quorum.
        EtcdQuorumAtRisk: Perhaps, "enough healthy etcd voters without the node";
        /// An etcd member is no voter.
        EtcdMemberNotVoter: Perhaps, "the member healthy and promoted";
        /// An etcd member's heartbeat is old.
        EtcdHeartbeatStale: Perhaps, "a new heartbeat of the member";
        /// An even number of etcd voters.
        EtcdVotersEven: No, "one server more or less";
        /// The cluster does not show where etcd runs.
        EtcdMembersUnknown: No, "`etcd_members` or `external_datastore` under [control_plane]";
        /// A static pod is not Ready, or is missing.
        StaticPodNotReady: Perhaps, "the static pod to be Ready";

        // kubelet-reachability
        /// An API server cannot reach a kubelet.
        KubeletUnreachable: Perhaps, "a new connection from that API server to that kubelet (`maint matrix`)";
        /// A kubelet answers that it is not healthy.
        KubeletUnhealthy: Perhaps, "a kubelet that says it is healthy";
        /// An API server reaches no kubelet at all, or does not answer.
        APIServerUnreachable: Perhaps, "that API server answering";
        /// A path from an API server to a kubelet could not be judged.
        KubeletPathUnknown: Perhaps, "an answer to the probe, with the right to ask";
    } };
}

macro_rules! declare_gate_ids {
    ($($(#[$doc:meta])* $variant:ident = $name:literal, $module:ident;)*) => {
        names! {
            /// The id of a gate: kebab-case, in configuration, JSON and metrics.
            GateId, "gate", { $($(#[$doc])* $variant = $name,)* }
            else
            /// A gate of the configuration.
            Custom(super::CustomId)
        }
    };
}
gate_table!(declare_gate_ids);

macro_rules! declare_reasons {
    ($($(#[$doc:meta])* $variant:ident: $heals:ident, $needs:literal;)*) => {
        names! {
            /// Why a gate answered as it did, why a run ended or waits. PascalCase, a sentence each.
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
