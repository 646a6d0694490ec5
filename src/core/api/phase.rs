//! The phases, actions, outcomes and notification kinds of a run.

use super::gate::names;

names! {
    /// The phase of a run.
    Phase, "phase", {
        /// Requested, but not in flight yet.
        Pending = "Pending",
        /// The cordon is being written.
        Cordoning = "Cordoning",
        /// Pods are being evicted.
        Draining = "Draining",
        /// Preparing and starting the irreversible action.
        Acting = "Acting",
        /// Committed: the node is going down and coming back.
        Returning = "Returning",
        /// Verifying the node. It stays cordoned, unless a workload that is down can run nowhere else.
        Verifying = "Verifying",
        /// The cordon is being removed.
        Uncordoning = "Uncordoning",
        /// Waiting for the cluster to become healthy again.
        Settling = "Settling",
        /// Before the commit: maint is reverting its changes.
        BackingOut = "BackingOut",
        /// After the commit: maint keeps the cordon in place and sends a notification.
        Held = "Held",
        /// The node is verified and the cluster has settled.
        Succeeded = "Succeeded",
        /// The run failed and maint's changes are reverted.
        Failed = "Failed",
        /// The run was cancelled and maint's changes are reverted.
        Cancelled = "Cancelled",
    }
}

impl Phase {
    /// Whether the run has ended.
    pub const fn is_terminal(self) -> bool {
        matches!(self, Self::Succeeded | Self::Failed | Self::Cancelled)
    }

    /// Whether the run makes its node count as unavailable.
    pub const fn is_in_flight(self) -> bool {
        !self.is_terminal() && !matches!(self, Self::Pending)
    }

    /// Whether the reboot can no longer be prevented.
    pub const fn is_committed(self) -> bool {
        matches!(self, Self::Returning | Self::Verifying | Self::Uncordoning | Self::Settling | Self::Held)
    }
}

names! {
    /// What performs the reboot.
    Action, "action", {
        /// kured, which queries maint before it takes its lock and reboots.
        Kured = "kured",
        /// A short-lived privileged pod runs the configured command.
        Pod = "pod",
        /// A user, or the command that `maint run` starts.
        External = "external",
    }
}

names! {
    /// Why a run ended or is waiting, in addition to the gate reasons.
    Outcome, "outcome", {
        /// The node is verified and the cluster has settled.
        Proven = "Proven",
        /// The node was rebooted outside the run before the action. maint verified it anyway.
        RebootedElsewhere = "RebootedElsewhere",
        /// maint's cordon was removed externally.
        CordonRemoved = "CordonRemoved",
        /// The Node object was deleted or replaced.
        NodeReplaced = "NodeReplaced",
        /// The drain timed out.
        DrainDeadline = "DrainDeadline",
        /// Evictions fail in a way that retries cannot fix: a permission is missing, or the API server rejects the
        /// request as invalid.
        EvictionsRefused = "EvictionsRefused",
        /// The gates did not pass in time after the cordon.
        HandoverTimeout = "HandoverTimeout",
        /// The window closed before the reboot was committed.
        WindowClosed = "WindowClosed",
        /// The run could not start in time.
        StartTimeout = "StartTimeout",
        /// The rolling reboot stopped before this node's turn.
        RollStopped = "RollStopped",
        /// The node is on hold.
        NodeOnHold = "NodeOnHold",
        /// Another node failed or was cordoned.
        OtherNodeUnavailable = "OtherNodeUnavailable",
        /// A user cancelled the run.
        Cancelled = "Cancelled",
        /// A newer request replaced this one.
        Superseded = "Superseded",
        /// The reboot request no longer applies: the node has rebooted, its trigger is gone, or kured has stopped
        /// querying.
        WishWithdrawn = "WishWithdrawn",
        /// The Maintenance was deleted.
        RecordDeleted = "RecordDeleted",
        /// The replacement of an evicted pod kept crashing on a node with other software.
        ReplacementCrashed = "ReplacementCrashed",
        /// kured released its lock without rebooting, because its drain failed.
        KuredDrainFailed = "KuredDrainFailed",
        /// The action could not be started.
        ActionNotStarted = "ActionNotStarted",
        /// The action reported failure, or kured released its lock without a reboot.
        ActionFailed = "ActionFailed",
        /// The node did not come back in time.
        NodeNotBack = "NodeNotBack",
        /// The node is Ready, but its boot ID has not changed.
        NodeDidNotReboot = "NodeDidNotReboot",
        /// A gate keeps failing after the node returned.
        NotVerified = "NotVerified",
        /// The cluster is unhealthy after the uncordon and is making no progress.
        NotSettled = "NotSettled",
        /// A pre-hook failed or timed out.
        PreHookFailed = "PreHookFailed",
        /// A post-hook failed at every attempt, or is no longer configured.
        PostHookFailed = "PostHookFailed",
        /// A user accepted the node without verification.
        AcceptedUnproven = "AcceptedUnproven",
    }
}

names! {
    /// The kind of a notification in the outbox.
    MessageKind, "message", {
        /// The node is about to be cordoned.
        Started = "started",
        /// `go`: the user or command may perform the action now.
        Go = "go",
        /// The run was rolled back.
        BackedOut = "backed-out",
        /// The run needs user action.
        Held = "held",
        /// The run has ended.
        Finished = "finished",
        /// Sent by `maint notify test`, and never stored in an outbox.
        Test = "test",
        /// A window's report.
        Report = "report",
        /// The results of a night's routine runs, which only chats get.
        Night = "night",
        /// A post-check failed or passed.
        PostCheck = "post-check",
        /// Paths broke outside a run, or recovered.
        Matrix = "matrix",
        /// Something failed during a run that continues, or while another alert was open.
        Incident = "incident",
        /// A halt started or ended.
        Halt = "halt",
        /// Cluster DNS has a fault outside a run, or has recovered.
        Dns = "dns",
        /// A request needs an approval, or has got one.
        Approval = "approval",
        /// The circuit breaker opened or closed.
        Breaker = "breaker",
        /// A node keeps failing, or requests a reboot again after each run.
        Repeat = "repeat",
        /// A lasting blocker will keep a node from rebooting in the next window, or has ended.
        Forecast = "forecast",
        /// The cluster is shut down, or its applications did not start as planned.
        Shutdown = "shutdown",
        /// A node has waited too long for its reboot, or no longer does.
        Overdue = "overdue",
        /// A node has had no new kernel for a long time, or has one again.
        Kernel = "kernel",
        /// kured would reboot nodes without a drain, or no longer would.
        Kured = "kured",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_phase_is_exactly_one_of_pending_in_flight_terminal() {
        for phase in Phase::ALL {
            let kinds = [*phase == Phase::Pending, phase.is_in_flight(), phase.is_terminal()];
            assert_eq!(kinds.iter().filter(|kind| **kind).count(), 1, "{phase}");
        }
    }
}
