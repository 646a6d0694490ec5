//! Mutants: deliberately wrong versions of maint's rules, which the simulator's invariants must catch.
//!
//! Each is a [`mutant!`](crate::mutant) statement beside the rule that it breaks. Without the Cargo feature `planted`,
//! which no shipped build has, the statement is dead code. With it, a thread has at most one active mutant.

/// Runs a statement, or gives a variable another value, only while the named mutant is active.
#[macro_export]
macro_rules! mutant {
    ($name:ident => let $variable:ident = $value:expr) => {
        let $variable = if $crate::mutants::is($crate::mutants::Mutant::$name) { $value } else { $variable };
    };
    ($name:ident $(if $condition:expr)? => $statement:expr) => {
        if $crate::mutants::is($crate::mutants::Mutant::$name) $(&& $condition)? {
            $statement;
        }
    };
}

macro_rules! mutants {
    ($($variant:ident, $name:literal, $about:literal;)*) => {
        /// A wrong version of a rule.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Mutant {
            $(#[doc = $about] $variant,)*
        }

        #[cfg(feature = "planted")]
        impl Mutant {
            /// All mutants.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// Its name.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// A one-line description of the defect.
            pub const fn about(self) -> &'static str {
                match self { $(Self::$variant => $about,)* }
            }
        }
    };
}

mutants! {
    // Starting a run.
    StartsTwo, "starts-two", "nodes that are in flight, NotReady or cordoned are not counted as unavailable";
    CountsNoCordons, "counts-no-cordons", "another cordoned node is not counted as unavailable";
    StartsOnOneView, "starts-on-one-view", "two requests can start from the same observation of the cluster";
    StartsAnytime, "starts-anytime", "an unattended run starts while no window is open";
    IgnoresRoom, "ignores-room", "an unattended run starts although the window closes before it can finish";
    IgnoresHardStop, "ignores-hard-stop", "the window's hard stop is ignored";
    IgnoresQuorum, "ignores-quorum", "a server is taken down although the other voters have no quorum";
    UpgradesAgentFirst, "upgrades-agent-first", "an agent boots a k3s that the servers do not run yet";
    IgnoresReplacements, "ignores-replacements", "a drain starts although evicted pods could not be replaced";
    TakesTheLastCopy, "takes-the-last-copy", "the last healthy replica of a volume on the target is ignored";
    UnknownPasses, "unknown-passes", "an unknown gate result does not block";
    FailedIsAbsent, "failed-is-absent", "a failed read counts as not installed";
    OverridesAll, "overrides-all", "an operator can override every gate";
    CountsTerminating, "counts-terminating", "a terminating DNS endpoint counts as ready";
    DrainsItsOwnNode, "drains-its-own-node", "the leader ignores where its own pod runs";
    IgnoresBlackouts, "ignores-blackouts", "a blackout closes no window";
    IgnoresBreaker, "ignores-breaker", "an unattended run starts while the circuit breaker is open";
    IgnoresApproval, "ignores-approval", "in mode approve, a run starts without an approval";
    StopsOneOccurrence, "stops-one-occurrence", "a failure stops only the window occurrence in which its run started";
    IgnoresFailedRoll, "ignores-failed-roll", "a failure in a roll stops no window and does not count for the breaker";
    SuccessClearsAll, "success-clears-all", "a success also clears the failures of the runs beside it";
    // Pools.
    RetriesBesideOthers, "retries-beside-others", "a resumed run retries its action regardless of the other runs";
    SharesHooks, "shares-hooks", "runs that share a hook may always overlap";
    MixesZones, "mixes-zones", "the nodes of a pool count as one zone";
    SkipsCanaryNode, "skips-canary-node", "a pool does not wait for its canary node";
    OverfillsWindows, "overfills-windows", "any number of nodes start in a window";
    SharesQuorums, "shares-quorums", "two runs may share a volume or a quorum";
    // Before commit.
    WritesTermZero, "writes-term-zero", "the owner annotation does not carry the leader's term";
    SkipsGatesAtHandover, "skips-gates-at-handover", "the results of the hand-over gates are ignored";
    ActsBeforeIntent, "acts-before-intent", "the action starts before the intent is written";
    ActsOnAnyBoot, "acts-on-any-boot", "the action is not bound to a boot ID";
    IgnoresDeadlines, "ignores-deadlines", "no deadline ever passes";
    StopsUnordered, "stops-unordered", "a command reports a stop without writing to the run, and the last read ignores it";
    ForgetsStop, "forgets-stop", "a hold ends a run only if the leader sees it before it expires";
    SkipKeepsCordon, "skip-keeps-cordon", "the rollback after a skip leaves the node cordoned";
    IgnoresHold, "ignores-hold", "a hold on the node is ignored";
    LeavesTheCordon, "leaves-the-cordon", "a rollback removes the owner annotation but leaves the cordon";
    UncordonsForeign, "uncordons-foreign", "a cordon is removed regardless of its owner";
    // Pods.
    CordonOnlyEvicts, "cordon-only-evicts", "pods are evicted regardless of the strategy";
    EvictsByName, "evicts-by-name", "an eviction has no uid precondition";
    EvictsDaemonSets, "evicts-daemon-sets", "the pods of DaemonSets are evicted too";
    EvictsWithoutGrace, "evicts-without-grace", "pods are evicted without a grace period";
    EvictsLastReplica, "evicts-last-replica", "the last Ready replica of a workload is evicted without waiting";
    OverlooksOtherDrain, "overlooks-other-drain", "a drain counts the replica of a run that it last saw in Cordoning";
    AsksAgainAtOnce, "asks-again-at-once", "a refused eviction is retried immediately";
    SkipsReplacement, "skips-replacement", "a released pod is evicted without waiting for its replacement";
    SurgesSecondWriter, "surges-second-writer", "a pod surges although it writes to a shared volume";
    OverlooksAdoption, "overlooks-adoption", "a pod is released although another controller selects it";
    EvictsPinnedFirst, "evicts-pinned-first", "a pod that stays down is evicted while a surge waits";
    EvictsPrimaryAtOnce, "evicts-primary-at-once", "a database's primary is evicted before another instance serves writes";
    EvictsOperatorEarly, "evicts-operator-early", "a database's operator is evicted during a switchover";
    CountsStandbyAsUp, "counts-standby-as-up", "a database counts as up while any instance is Ready";
    KeepsPodsReleased, "keeps-pods-released", "a released pod is never restored";
    LeavesTheTaint, "leaves-the-taint", "the taint that steers pods is never removed";
    // After commit.
    RedTunnelPasses, "red-tunnel-passes", "a broken path does not keep the node cordoned";
    IgnoresDnsEndpoints, "ignores-dns-endpoints", "the canary starts while DNS has an outdated endpoint";
    ToleratesLostPaths, "tolerates-lost-paths", "a path that a rebooted server has lost counts as a failed worker";
    TimeOutPasses, "time-out-passes", "a verification timeout counts as a pass";
    TakesOldBoot, "takes-old-boot", "a Ready node counts as rebooted regardless of its boot ID";
    RebootsAgain, "reboots-again", "the node of a Held run is rebooted again";
    ForgetsHeldNodes, "forgets-held-nodes", "a run that fails verification ends, and the next node starts";
    UncordonsUnderHalt, "uncordons-under-halt", "the uncordon does not wait for unhalt";
    IgnoresHalt, "ignores-halt", "a halt is ignored before commit";
    // Workloads.
    CountsOnlyAtCordon, "counts-only-at-cordon", "a pod that was unready at the cordon need not come back";
    SkipsCanaryTrial, "skips-canary-trial", "a node is drained although its pods cannot reach the DNS pods";
    SkipsPrePull, "skips-pre-pull", "a run starts before the images of its pods are on the other nodes";
    IgnoresRecord, "ignores-record", "a post-check does not know which workloads worked before the boot";
    SkipsDetach, "skips-detach", "a shutdown succeeds as soon as it has sent its deletions";
    StartsAtFirstBoot, "starts-at-first-boot", "after a shutdown, the applications start as soon as one node has booted";
    ReturnsNoPods, "returns-no-pods", "after a shutdown, the scheduler places every pod";
    ReleasesWaitingPods, "releases-waiting-pods", "after a shutdown, the scheduler places a pod that cannot return to its data";
    TrustsOldFile, "trusts-old-file", "a reboot-required file that has survived a reboot requests another one";
    HidesMovedData, "hides-moved-data", "a result omits a pod that has left its host path";
    MovesHostData, "moves-host-data", "every pod is drained as if its rule accepted the move";
    OverlooksKuredsDrain, "overlooks-kureds-drain", "a pod stays although kured's own drain selects it";
    StaysPastBudget, "stays-past-budget", "no budget applies to a pod that stays for the reboot";
    ForgetsLeftData, "forgets-left-data", "a pod that has left its data does not stop the window";
    ReassuresAlways, "reassures-always", "a message says that no action is needed, whatever is down or halted";
    TrustsNewKernel, "trusts-new-kernel", "a node reboots although the replacement of its pod crashes on the new kernel";
    InterruptsJobs, "interrupts-jobs", "a drain begins while a Job is running on the node";
    LeavesTolerationsRaised, "leaves-tolerations-raised", "a pod keeps its raised tolerations after the run";
    KeepsTolerations, "keeps-tolerations", "Kubernetes deletes a pod that stays while the run still waits for its node";
    WaitsForAllDaemons, "waits-for-all-daemons", "an application that only its node admits waits for any DaemonSet";
    EndsAtUncordon, "ends-at-uncordon", "a run ends without watching what its uncordon sets off";
    ExcusesUnrepairedPaths, "excuses-unrepaired-paths", "a path that a manual run was to repair need not work afterward";
    TrustsStaleReady, "trusts-stale-ready", "a pod on a node that is down counts as up while it appears Ready";
    KeepsPinnedPodsWaiting, "keeps-pinned-pods-waiting", "an application that only its node admits waits for the matrix";
    ReleasesAnyApplication, "releases-any-application", "after a day, reboots continue although one may have broken an application";
    AcceptsAnyObject, "accepts-any-object", "an acceptance also covers objects that it does not name";
    TrustsOneReady, "trusts-one-ready", "a pod counts as recovered whenever it is Ready between two crashes";
    IgnoresOtherWorkloads, "ignores-other-workloads", "a result omits a workload that broke on another node";
    ForgetsWorkloads, "forgets-workloads", "a rollback forgets the workloads that its drain took down";
    // Hooks.
    SkipsPreHooks, "skips-pre-hooks", "the drain does not wait for the pre-hooks";
    SkipsPostHooks, "skips-post-hooks", "a rollback runs no post-hook";
    // kured and its lock.
    GrantsUnasked, "grants-unasked", "kured is granted the reboot without a refused query after the cordon";
    GrantsForHours, "grants-for-hours", "a grant is valid for hours";
    GoWithoutGrant, "go-without-grant", "kured receives go without a grant";
    NeverCloses, "never-closes", "a withdrawn grant is not closed";
    OverwritesLock, "overwrites-lock", "kured's lock is taken regardless of its holder";
    KeepsLock, "keeps-lock", "maint never releases kured's lock";
    IgnoresRequests, "ignores-requests", "kured's query does not create a Maintenance";
    TrustsEveryone, "trusts-everyone", "a look-alike of kured counts in any namespace";
    // Leadership.
    TakesAnyLease, "takes-any-lease", "a candidate takes a Lease that another replica still renews";
    NeverTakesOver, "never-takes-over", "an expired Lease is never taken";
    // Notifications and reports.
    SkipsOutbox, "skips-outbox", "notifications are not queued";
    SkipsHeldNotification, "skips-held-notification", "no notification is sent for a Held run";
    LosesReceipts, "loses-receipts", "deliveries are not recorded";
    SendsNothing, "sends-nothing", "notifications are queued but never sent";
    SilentInOutage, "silent-in-outage", "an API that stays away past the deadline is not notified";
    ReusesNotificationIds, "reuses-notification-ids", "all notifications of a run have the same number";
    ForgetsHistory, "forgets-history", "the timeline keeps only its last entries";
    ShowsSecrets, "shows-secrets", "delivery errors contain the receiver's URL";
    NeverReports, "never-reports", "no window report is created";
    LosesRoutineResults, "loses-routine-results", "a chat gets no message for a night before its window has closed";
    TellsEachResult, "tells-each-result", "the message of a night does not wait for the other runs";
    ReportsAllVerified, "reports-all-verified", "the window report counts every finished run as verified";
    WritesAllTheTime, "writes-all-the-time", "a Maintenance is reconciled continuously and written every time";
    IgnoresBusyHost, "ignores-busy-host", "a shutdown inhibitor or a package manager does not keep a run waiting";
    IgnoresLateMount, "ignores-late-mount", "a run succeeds while a container that started without its disk runs";
    IgnoresLostMount, "ignores-lost-mount", "a node is uncordoned without a mount that it had before";
    IgnoresBlockingPods, "ignores-blocking-pods", "a pod that matches kured's blocking selector is evicted";
    ForgetsDeletedRuns, "forgets-deleted-runs", "a run no longer limits its window once its Maintenance is deleted";
    ChecksModeOnce, "checks-mode-once", "a run continues after the mode was changed to observe";
    StartsExpiredRequests, "starts-expired-requests", "a manual request starts after its start timeout";
}

/// Whether this mutant is active.
#[cfg(not(feature = "planted"))]
pub const fn is(_: Mutant) -> bool {
    false
}

#[cfg(feature = "planted")]
pub use planting::{is, plant};

#[cfg(feature = "planted")]
mod planting {
    use std::cell::Cell;

    use super::Mutant;

    thread_local! {
        static PLANTED: Cell<Option<Mutant>> = const { Cell::new(None) };
    }

    /// Activates a mutant in this thread, or deactivates it with `None`.
    pub fn plant(bug: Option<Mutant>) {
        PLANTED.set(bug);
    }

    /// Whether this mutant is active in this thread.
    pub fn is(bug: Mutant) -> bool {
        PLANTED.get() == Some(bug)
    }
}
