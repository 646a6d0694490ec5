//! The phases, actions, outcomes and notification kinds of a run.

use super::gate::names;

names! {
    /// The phase of a run.
    Phase, "phase", {
        /// The request waits for its turn, a window or a gate. The node is unchanged. `maint plan NODE` shows what it
        /// waits for.
        Pending = "Pending",
        /// maint stores the state of the cluster, checks that the action can work, cordons the node and runs the
        /// pre-hooks. It then lets [running Jobs](../guide/drain.md#running-jobs-and-backups) finish, for at most ten minutes.
        Cordoning = "Cordoning",
        /// maint evicts the node's pods. If that makes no progress, see `maint explain stuck-drain`.
        Draining = "Draining",
        /// maint evaluates the gates a last time and starts the action. With kured, this waits for kured's next
        /// queries.
        Acting = "Acting",
        /// The action can no longer be prevented. maint waits for the node to be Ready with a new boot ID. maint also
        /// waits if your command failed in a way that a reboot can cause, such as ssh with exit code 255. To stop
        /// waiting in that case, or for any `external` action, run `maint cancel NAME --accept`.
        Returning = "Returning",
        /// The node is back. maint checks it and the paths from every API server. It stays cordoned, unless
        /// an application can run nowhere else.
        Verifying = "Verifying",
        /// maint removes its cordon.
        Uncordoning = "Uncordoning",
        /// The node is in use again, and maint runs the post-hooks. The next run waits until storage, DNS and workloads
        /// have stayed healthy.
        Settling = "Settling",
        /// The run ends before the reboot. maint removes its cordon, its pods and its entry in kured's lock, and runs
        /// the post-hooks.
        BackingOut = "BackingOut",
        /// Something failed after the reboot was committed, or a post-hook failed. maint leaves the node as it is, and
        /// no other run starts. The run continues when the fault ends. `maint show NAME` names the outcome and the
        /// commands that apply.
        Held = "Held",
        /// The run has ended, and the node is maintained.
        Succeeded = "Succeeded",
        /// The run has ended without maintaining the node, and maint has reverted its changes. `maint show NAME` says
        /// why.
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
        /// The node is verified and the cluster has settled. There is nothing to do.
        Proven = "Proven",
        /// The node rebooted before maint's action, by a power loss or a manual reboot. maint skipped the action and
        /// verified the node. If you did not expect the reboot, read the node's previous boot log: `journalctl -b -1`.
        RebootedElsewhere = "RebootedElsewhere",
        /// maint's cordon was removed externally.
        /// See [its runbook](../reasons/CordonRemoved.md).
        CordonRemoved = "CordonRemoved",
        /// The Node object was deleted or replaced, or never existed. To check the cluster, run `maint post-check`.
        NodeReplaced = "NodeReplaced",
        /// Pods were still on the node after `[run] drain_timeout_seconds`, or the replacement of a pod that
        /// [surges](../guide/drain.md#surge) did not serve in time, so maint uncordoned the node. `maint show NAME`
        /// lists each pod with its cause, and `maint explain stuck-drain` has the remedies. Then repeat the request.
        DrainDeadline = "DrainDeadline",
        /// The API server refused evictions in a way that a retry cannot fix: maint lacks a permission, or the request
        /// is invalid. A [surge](../guide/drain.md#surge) that is denied, or that would bypass a budget, ends the same
        /// way. maint uncordoned the node. `maint doctor` checks the permissions. Then retry as `maint show NAME` says.
        EvictionsRefused = "EvictionsRefused",
        /// After the cordon, a gate blocked for `[run] handover_timeout_seconds`, or the cordon could not be written.
        /// maint rolled back. Retry as `maint show NAME` says.
        HandoverTimeout = "HandoverTimeout",
        /// The window closed before the reboot, so maint rolled back. It retries in the next window. If this repeats,
        /// make the window longer or raise `expected_duration_seconds`. To retry now, run `maint reboot NODE`.
        WindowClosed = "WindowClosed",
        /// A manual request did not start in time, because a gate blocked it or maint had no leader. Nothing was
        /// changed. Retry as `maint show NAME` says. For a longer wait, add `--wait 1h`.
        StartTimeout = "StartTimeout",
        /// A [rolling reboot](../guide/nodes.md#reboot-all-nodes-a-rolling-reboot) stopped before this node's turn: an earlier run
        /// failed, was held or could not start, or one of its requests was replaced or is missing. The node was not
        /// changed. Fix the cause, then request the remaining nodes again. The notification about the stop has the
        /// command.
        RollStopped = "RollStopped",
        /// The node is on hold.
        /// See [its runbook](../reasons/NodeOnHold.md).
        NodeOnHold = "NodeOnHold",
        /// Another node failed or was cordoned before the reboot, so maint rolled back. Retry as `maint show NAME`
        /// says.
        OtherNodeUnavailable = "OtherNodeUnavailable",
        /// A user cancelled the run before the reboot, and maint has reverted its changes. As a phase, it means that
        /// the run ended without a fault, and the outcome says why.
        Cancelled = "Cancelled",
        /// A manual request for the same node replaced this one. `maint status` shows the newer run. In a
        /// [rolling reboot](../guide/nodes.md#reboot-all-nodes-a-rolling-reboot), the later requests end.
        Superseded = "Superseded",
        /// The reboot is no longer needed: the node has rebooted, its trigger is gone, or kured has stopped asking for
        /// it. There is nothing to do.
        WishWithdrawn = "WishWithdrawn",
        /// The Maintenance was deleted before the reboot, so maint rolled back. kured or a trigger requests the reboot
        /// again for the next window. A request that you made with `--tonight` does not return. To keep the node up for
        /// longer, run `maint hold NODE --reason TEXT`.
        RecordDeleted = "RecordDeleted",
        /// An evicted application keeps crashing on a node with
        /// other software, so maint rolled back, and this node
        /// stays as it is. The alert and `maint status` name the difference.
        ///
        /// If the other node has an older kernel, another flavor or another architecture, no update is at fault. Pin
        /// the application to the node where it worked, with the command in the alert.
        ///
        /// If the other node has newer software, the alert of a small cluster has these commands, which move the pod
        /// back. `OTHERS` are the uncordoned nodes whose software differs.
        ///
        /// ```sh
        /// kubectl cordon OTHERS
        /// kubectl -n NAMESPACE delete pod POD
        /// sleep 10; kubectl uncordon OTHERS
        /// maint halt --reason kernel
        /// ```
        ///
        /// Update the application, or [replace the bad kernel](../guide/updates.md#a-bad-kernel). Then run
        /// `maint unhalt`.
        ReplacementCrashed = "ReplacementCrashed",
        /// kured's own drain failed after maint's, so kured released its lock and uncordoned the node. Usually a pod
        /// that maint left on the node has a budget or outlasts kured's `--drain-timeout`. Fix the error in kured's
        /// log, then repeat the request.
        KuredDrainFailed = "KuredDrainFailed",
        /// The action could not be started: it is not configured, its pod was rejected or could not start, kured did
        /// not reboot the node when maint allowed it, or `maint run` did not start your command at the right time.
        /// maint rolled back. `maint show NAME` has the cause, and `maint doctor` checks the setup. Then repeat the
        /// request.
        ActionNotStarted = "ActionNotStarted",
        /// The reboot command or your own command failed. `maint show NAME` has its exit code and last output. "Access
        /// denied" from `systemctl` usually means a [shutdown inhibitor](../reasons/ShutdownInhibited.md), and the
        /// command is fine.
        ///
        /// - A held run with action `pod` or `kured`: fix the command, then run `maint resume NAME` to retry. With
        ///   kured, also delete its pod on the node, because it keeps its lock until it restarts.
        /// - A held run with your own command: maint never repeats it. Do the work manually. The run continues when the
        ///   node has a new boot. If the scope needs no reboot, finish the work and run `maint resume NAME`.
        /// - A failed run: kured released its lock without a reboot, and maint rolled back. Fix the error in kured's
        ///   log, then retry as `maint show NAME` says.
        ///
        /// To give up on a held run and uncordon the node, run `maint cancel NAME --accept`.
        ActionFailed = "ActionFailed",
        /// The node is not Ready `[run] return_timeout_seconds` after the action. The run is held, the node stays
        /// cordoned, and no other run starts.
        ///
        /// 1. Check the node's console and power. It may hang in its shutdown, its boot loader or a disk check.
        /// 2. If it is up, check its network and its kubelet (`k3s` or `k3s-agent` on k3s).
        /// 3. If it fails on a new kernel, boot the previous one. The other nodes then wait with `KernelSuspected`.
        ///
        /// The run continues when the node is Ready with a new boot ID. If it is back and the run is still held, run
        /// `maint resume NAME`. If it stays down, `maint cancel NAME --accept` ends the run.
        NodeNotBack = "NodeNotBack",
        /// The node is Ready, but its boot ID has not changed.
        /// See [its runbook](../reasons/NodeDidNotReboot.md).
        NodeDidNotReboot = "NodeDidNotReboot",
        /// Verification timed out without a failing gate, or the node
        /// keeps rebooting. The run is held. To verify again, run
        /// `maint resume NAME`.
        NotVerified = "NotVerified",
        /// The node is verified and uncordoned, but the cluster made no progress toward health for
        /// `[run] settle_timeout_seconds`. No other run starts. `maint show NAME` lists what is unhealthy; fix that,
        /// and the run continues. To end the run although the cluster is unhealthy, run `maint resume NAME --accept`.
        NotSettled = "NotSettled",
        /// A pre-hook failed or timed out, so maint evicted nothing, rolled back and ran the post-hooks.
        /// `maint show NAME` has the cause and the Job. Fix the hook, then repeat the request.
        PreHookFailed = "PreHookFailed",
        /// A post-hook failed at every attempt, is no longer configured, or could not start because its pre-hook's pod
        /// did not stop. What the pre-hook did is still in effect. The run is held, and no other run starts.
        /// `maint show NAME` has the cause.
        ///
        /// After a fix, `maint resume NAME` runs the post-hook again. If you did its work manually, add `--accept`.
        PostHookFailed = "PostHookFailed",
        /// A user ended or continued a held run with `--accept`, so maint did not verify the node. To verify it:
        ///
        /// ```sh
        /// maint post-check --nodes NODE
        /// ```
        AcceptedUnproven = "AcceptedUnproven",
    }
}

names! {
    /// The kind of a notification in the outbox.
    MessageKind, "message", {
        /// Sent when a node is about to be cordoned. Severity: info.
        Started = "started",
        /// Sent when you may act on the node, with action `external`. It names the action and is valid until the return
        /// timeout. Severity: info; warning if the run is then cancelled.
        Go = "go",
        /// Sent when a run failed or was cancelled, or its cleanup is stuck. A superseded request sends nothing.
        /// Severity: warning; info if the node no longer needs a reboot, or the cleanup has finished.
        BackedOut = "backed-out",
        /// Sent when a run needs you. Severity: critical or warning.
        Held = "held",
        /// Sent when a run succeeded: duration, kernel, a changed kubelet version, matrix, DNS and downtime. Severity:
        /// info; warning if the run has warnings.
        Finished = "finished",
        /// Sent by `maint notify test`, and never stored in an outbox.
        Test = "test",
        /// Sent when a window has ended. Severity: info; warning if a node needs you.
        Report = "report",
        /// Only to chats: the results of a night. Severity: info.
        Night = "night",
        /// Sent when a post-check failed, was accepted or passed. Severity: critical or warning; info when accepted or
        /// passed.
        PostCheck = "post-check",
        /// Sent when a path broke or recovered between runs. Severity: warning; info on recovery.
        Matrix = "matrix",
        /// Sent when something else failed during a run, after it, or while an alert is open. Severity: critical or
        /// warning; info on recovery.
        Incident = "incident",
        /// Sent when a halt started or ended, with who set or removed it. Severity: warning; info at the end.
        Halt = "halt",
        /// Sent when the DNS check found a fault, or DNS recovered. Severity: warning; info on recovery.
        Dns = "dns",
        /// Sent when a request needs your approval, with its plan. Severity: warning; info when approved.
        Approval = "approval",
        /// Sent when the circuit breaker opened or closed. Severity: warning; info when closed.
        Breaker = "breaker",
        /// Sent when a node keeps failing or requesting reboots. Severity: warning.
        Repeat = "repeat",
        /// Sent when a lasting blocker will stop a reboot in the next window. Severity: warning; info when it has
        /// ended.
        Forecast = "forecast",
        /// Sent when a shutdown began; pods start without a node or its storage; the command failed or vanished, a node
        /// has not rebooted, or the policy cannot be removed. Severity: info; warning; critical.
        Shutdown = "shutdown",
        /// Sent when a node is overdue, whatever blocks it. Severity: warning; info when none is.
        Overdue = "overdue",
        /// Sent when a node has had no new kernel for 90 days. Severity: warning, without reminders; info when none
        /// has.
        Kernel = "kernel",
        /// Sent when kured would reboot nodes without a drain. Severity: warning; info when its flags are corrected.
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
