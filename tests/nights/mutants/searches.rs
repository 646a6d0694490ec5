//! For each mutant, the simulations that exercise its rule and a seed that is known to expose it.

use maint_core::mutants::Mutant;

use super::Search;
use super::Source::{self, Crash, Kured, KuredRandom, Plain, Slow, Sweep, Year};
use crate::faults::{Family, FaultKind};
use crate::scenarios::year::Site::{NineNodes, ThreeNodes};
use crate::scenarios::year::{Problem, State};

const fn search(bug: Mutant, source: Source, first: u64) -> Search {
    Search { bug, source, first }
}

/// One search per mutant.
pub(super) const SEARCHES: &[Search] = &[
    // Starting a run.
    search(Mutant::StartsTwo, KuredRandom, 1),
    search(Mutant::CountsNoCordons, Plain("cordoned-elsewhere"), 1),
    search(Mutant::StartsOnOneView, Slow("two-at-once"), 1),
    search(Mutant::StartsAnytime, Plain("window-opens"), 1),
    search(Mutant::IgnoresRoom, Plain("window-too-short"), 1),
    search(Mutant::IgnoresHardStop, Plain("relents-after-the-window"), 1),
    search(Mutant::IgnoresQuorum, Plain("learner-elsewhere"), 1),
    search(Mutant::TakesTheLastCopy, Plain("sole-copy"), 1),
    search(Mutant::UnknownPasses, Sweep(Family::Plain), 1),
    search(Mutant::FailedIsAbsent, Plain("sole-copy-unreadable"), 1),
    search(Mutant::OverridesAll, Plain("waived"), 1),
    search(Mutant::CountsTerminating, Plain("dns-ends"), 1),
    search(Mutant::DrainsItsOwnNode, Plain("leader-on-target"), 1),
    search(Mutant::UpgradesAgentFirst, Plain("agent-with-new-k3s"), 1),
    search(Mutant::IgnoresReplacements, Sweep(Family::Plain), 18),
    search(Mutant::IgnoresBlackouts, Year(ThreeNodes, 3, 3), 1),
    search(Mutant::IgnoresBreaker, Year(ThreeNodes, 1, 3), 1),
    search(Mutant::IgnoresApproval, Year(ThreeNodes, 6, 6), 1),
    search(Mutant::StopsOneOccurrence, Plain("adjacent-windows"), 1),
    search(Mutant::IgnoresFailedRoll, Plain("failed-roll"), 1),
    search(Mutant::SuccessClearsAll, Plain("success-beside-failure"), 1),
    // Pools.
    search(Mutant::RetriesBesideOthers, Plain("retry-beside-server"), 1),
    search(Mutant::SharesHooks, Plain("shared-hook"), 1),
    search(Mutant::MixesZones, Year(NineNodes, 3, 5), 1),
    search(Mutant::SkipsCanaryNode, Year(NineNodes, 3, 5), 1),
    search(Mutant::OverfillsWindows, Year(ThreeNodes, 3, 3), 1),
    search(Mutant::SharesQuorums, Year(NineNodes, 3, 6), 1),
    // Before commit.
    search(Mutant::WritesTermZero, Plain("drain"), 1),
    search(Mutant::SkipsGatesAtHandover, Sweep(Family::Plain), 1),
    search(Mutant::ActsBeforeIntent, Plain("drain"), 1),
    search(Mutant::ActsOnAnyBoot, Plain("drain"), 1),
    search(Mutant::IgnoresDeadlines, Plain("back-out"), 1),
    search(Mutant::StopsUnordered, Plain("skip-in-slow-read"), 1),
    search(Mutant::ForgetsStop, Plain("hold-expires-unseen"), 1),
    search(Mutant::SkipKeepsCordon, Plain("skip-in-drain"), 1),
    search(Mutant::IgnoresHold, Plain("on-hold"), 1),
    search(Mutant::LeavesTheCordon, Plain("back-out"), 1),
    search(Mutant::UncordonsForeign, Plain("was-cordoned"), 1),
    // Hooks.
    search(Mutant::SkipsPreHooks, Plain("hooks"), 1),
    search(Mutant::SkipsPostHooks, Plain("pre-hook-hangs"), 1),
    // Pods.
    search(Mutant::CordonOnlyEvicts, Plain("cordon-only"), 1),
    search(Mutant::EvictsByName, Plain("drain"), 1),
    search(Mutant::EvictsDaemonSets, Plain("drain"), 1),
    search(Mutant::EvictsWithoutGrace, Plain("drain"), 1),
    search(Mutant::AsksAgainAtOnce, Plain("webhook-refuses-always"), 1),
    search(Mutant::EvictsLastReplica, Sweep(Family::Drains), 1),
    search(Mutant::OverlooksOtherDrain, Plain("last-two-replicas"), 1),
    search(Mutant::SkipsReplacement, Plain("surge"), 1),
    search(Mutant::SurgesSecondWriter, Plain("surge-with-neighbors"), 1),
    search(Mutant::OverlooksAdoption, Plain("surge-with-neighbors"), 1),
    search(Mutant::EvictsPinnedFirst, Plain("surge-with-neighbors"), 1),
    search(Mutant::LeavesTolerationsRaised, Plain("slow-reboot"), 1),
    search(Mutant::KeepsTolerations, Plain("slow-reboot"), 1),
    search(Mutant::InterruptsJobs, Plain("running-backup"), 1),
    search(Mutant::EvictsPrimaryAtOnce, Sweep(Family::Rounds), 54),
    search(Mutant::EvictsOperatorEarly, Sweep(Family::Rounds), 54),
    search(Mutant::CountsStandbyAsUp, Sweep(Family::Rounds), 25),
    search(Mutant::KeepsPodsReleased, Plain("surge-halted-and-cancelled"), 1),
    search(Mutant::LeavesTheTaint, Sweep(Family::Kured), 1),
    search(Mutant::CountsOnlyAtCordon, Plain("unready-at-cordon"), 1),
    search(Mutant::ForgetsWorkloads, Plain("cancelled-while-down"), 1),
    search(Mutant::SkipsCanaryTrial, Sweep(Family::Plain), 36),
    search(Mutant::SkipsPrePull, Sweep(Family::Plain), 7),
    search(Mutant::TrustsOneReady, Sweep(Family::Plain), 174),
    search(Mutant::IgnoresOtherWorkloads, Sweep(Family::Plain), 52),
    // After commit.
    search(Mutant::AcceptsAnyObject, Source::Round(FaultKind::CrashingDaemons), 1),
    search(Mutant::ReleasesAnyApplication, Source::Home(Problem::BadKernel), 1),
    search(Mutant::ReassuresAlways, Source::Pair(State::Halted, Problem::BadRollout), 1),
    search(Mutant::TrustsNewKernel, Source::Home(Problem::BadKernelAfterMove), 1),
    search(Mutant::WaitsForAllDaemons, Plain("daemon-fails-beside-pinned"), 1),
    search(Mutant::EndsAtUncordon, Plain("default-waits"), 1),
    search(Mutant::ExcusesUnrepairedPaths, Plain("repair-fails"), 1),
    search(Mutant::TrustsStaleReady, Plain("stays-for-long"), 1),
    search(Mutant::KeepsPinnedPodsWaiting, Plain("held-while-serving"), 1),
    search(Mutant::RedTunnelPasses, Plain("held"), 1),
    search(Mutant::IgnoresDnsEndpoints, Sweep(Family::Plain), 628),
    search(Mutant::ToleratesLostPaths, Plain("server-loses-worker"), 1),
    search(Mutant::TimeOutPasses, Plain("held"), 1),
    search(Mutant::TakesOldBoot, Plain("drain"), 1),
    search(Mutant::RebootsAgain, Plain("held"), 1),
    search(Mutant::ForgetsHeldNodes, Plain("held"), 1),
    search(Mutant::UncordonsUnderHalt, Plain("halted-after-commit"), 1),
    search(Mutant::IgnoresHalt, Plain("halted"), 1),
    // kured and its lock.
    search(Mutant::GrantsUnasked, Kured("in-order"), 1),
    search(Mutant::GrantsForHours, Kured("in-order"), 1),
    search(Mutant::GoWithoutGrant, Kured("in-order"), 1),
    search(Mutant::NeverCloses, Kured("cancelled-under-way"), 1),
    search(Mutant::OverwritesLock, Kured("foreign-lock-after-grant"), 1),
    search(Mutant::KeepsLock, Kured("drain-fails"), 1),
    search(Mutant::IgnoresRequests, Kured("in-order"), 1),
    search(Mutant::TrustsEveryone, Sweep(Family::Kured), 1),
    // The host.
    search(Mutant::IgnoresBusyHost, Sweep(Family::Plain), 265),
    search(Mutant::IgnoresLostMount, Sweep(Family::Plain), 23),
    search(Mutant::IgnoresLateMount, Plain("pod-stays-without-disk"), 1),
    // The power cycle.
    search(Mutant::IgnoresRecord, super::Source::PowerCycle(false), 1),
    search(Mutant::SkipsDetach, super::Source::PowerCycle(true), 1),
    search(Mutant::StartsAtFirstBoot, Sweep(Family::PowerCycles), 200),
    search(Mutant::ReturnsNoPods, Sweep(Family::PowerCycles), 71),
    search(Mutant::ReleasesWaitingPods, Sweep(Family::PowerCycles), 71),
    // Files on a host.
    search(Mutant::TrustsOldFile, Source::SurvivingFile, 1),
    search(Mutant::HidesMovedData, Plain("pod-cannot-stay"), 1),
    search(Mutant::MovesHostData, Plain("pod-stays"), 1),
    search(Mutant::OverlooksKuredsDrain, Kured("kured-would-erase"), 1),
    search(Mutant::StaysPastBudget, Plain("pod-stays-under-budget"), 1),
    search(Mutant::ForgetsLeftData, Plain("long-absence"), 1),
    // Permissions.
    search(Mutant::IgnoresBlockingPods, Kured("blocking-pod"), 1),
    search(Mutant::ForgetsDeletedRuns, Kured("deleted-in-drain"), 1),
    search(Mutant::ChecksModeOnce, Plain("observe-in-drain"), 1),
    search(Mutant::StartsExpiredRequests, Plain("expires-without-leader"), 1),
    // Leadership.
    search(Mutant::TakesAnyLease, Slow("drain"), 1),
    search(Mutant::NeverTakesOver, Crash("drain"), 6),
    // Reporting.
    search(Mutant::SkipsOutbox, Plain("drain"), 1),
    search(Mutant::SkipsHeldNotification, Plain("held-for-ever"), 1),
    search(Mutant::LosesReceipts, Plain("drain"), 1),
    search(Mutant::SendsNothing, Plain("drain"), 1),
    search(Mutant::SilentInOutage, Sweep(Family::OneServer), 21),
    search(Mutant::ReusesNotificationIds, Plain("held-twice"), 1),
    search(Mutant::ForgetsHistory, Plain("drain"), 1),
    search(Mutant::ShowsSecrets, Kured("nobody-hears"), 1),
    search(Mutant::NeverReports, Kured("in-order"), 1),
    search(Mutant::LosesRoutineResults, Kured("chat-after-a-halt"), 1),
    search(Mutant::TellsEachResult, Kured("one-message"), 1),
    search(Mutant::ReportsAllVerified, Kured("drain-fails"), 1),
    search(Mutant::WritesAllTheTime, Plain("drain"), 1),
];
