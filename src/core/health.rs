//! The health verdict: whether maint can do its work, and whether anything needs the user.
//!
//! [`assess`] is the only place that decides this while maint is installed. `maint status`, `maint doctor` and
//! `maint report` show its result.

mod blocked;
mod delivery;
mod egress;
mod failures;
mod kured;
mod lock;
mod nodes;
mod regressions;
mod requests;
mod runs;
mod service;
#[cfg(test)]
mod tests;
mod unattended;

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::Serialize;

use crate::api::v1alpha1::{Maintenance, MaintenanceReport};
use crate::api::{Explanation, NextStep, Reason, SourceId, Status};
use crate::config::Settings;
use crate::facts::{Facts, Item, Lease, Listed, Observation};
use crate::kured::{LockLocations, find_locks};
use crate::text::command::Command;

use failures::FailureProblems;
pub use lock::holder_level;

/// The sources that [`assess`] reads from the facts.
pub const SOURCES: &[SourceId] = &[
    SourceId::Nodes,
    SourceId::ConfigMaps,
    SourceId::Maintenances,
    SourceId::MaintenanceReports,
    SourceId::DaemonSets,
    SourceId::OwnPods,
];

const MINUTE: i64 = 60;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;
/// The most names in one summary.
const MAX_NAMES: usize = 5;

crate::api::names! {
    /// How healthy maint is, from best to worst.
    Level, "health level", {
        /// Nothing is wrong. The exit code is 0.
        Ok = "ok",
        /// maint works, but there is something to know. The exit code is 0.
        Warning = "warning",
        /// Something could not be read. The exit code is 4.
        Unknown = "unknown",
        /// maint cannot do its work. The exit code is 3.
        Broken = "broken",
        /// A run is held, has failed, has left a workload down, or has alerted of a node or a volume. `status` and
        /// `report` exit with 5, and `doctor` with 3.
        Attention = "attention",
    }
}

impl Level {
    /// The status of a check with this result.
    pub const fn status(self) -> Status {
        match self {
            Self::Ok => Status::Pass,
            Self::Warning => Status::Warn,
            Self::Unknown => Status::Unknown,
            Self::Broken | Self::Attention => Status::Block,
        }
    }
}

crate::api::names! {
    /// What is wrong. Problems of the same level are listed in this order, after the applications that are down and their
    /// causes.
    ProblemKind, "problem", {
        /// Level: broken. Reported when maint is not installed, and has left a cordon, a run, a taint or the like;
        /// `maint explain removed-during-a-run` has more. It ends when you run the commands that it prints.
        Removed = "removed",
        /// Level: broken. Reported when [`maint shutdown`](../guide/power-off.md) keeps the applications from starting;
        /// the summary says if it has not finished. It ends when the shutdown ends.
        ShutDown = "shut-down",
        /// Level: attention. Reported when a run is held. It ends when the run continues or ends.
        RunHeld = "run-held",
        /// Level: attention. Reported when a node's latest run failed. It ends when the node reboots, its next run
        /// starts, or a day has passed and no request waits.
        RunFailed = "run-failed",
        /// Level: broken. Reported when a post-check or the DNS check failed, or a path is broken. It ends when the
        /// check passes again. It is only a warning if you have accepted the post-check.
        CheckFailed = "check-failed",
        /// Level: unknown. Reported when something could not be read. It ends when it can be read.
        Unreadable = "unreadable",
        /// Level: warning. Reported when maint is halted. It ends when the halt ends.
        Halted = "halted",
        /// Level: broken. Reported when the circuit breaker is open. It ends when you run `maint breaker reset`. The
        /// level is unknown if the breaker's state cannot be read.
        BreakerOpen = "breaker-open",
        /// Level: broken. Reported when no replica renews the Lease; it names a NetworkPolicy that can be the cause. It
        /// ends when a replica leads. It is only a warning while one replica hands over to another.
        NoLeader = "no-leader",
        /// Level: broken. Reported when a replica leads, but has not evaluated a request for a minute. It ends when the
        /// leader evaluates the request. Its log and `maint config check FILE` warn of configured times that prevent
        /// its writes.
        RequestUntouched = "request-untouched",
        /// Level: broken. Reported when a replica crashes or cannot start. It ends when the replica is Ready. It is
        /// only a warning if the replica is Ready after crashing in the last ten minutes, or if it is not Ready but
        /// reports no error.
        ReplicaUnhealthy = "replica-unhealthy",
        /// Level: warning. Reported when kured does not ask maint before a reboot. It ends when kured's flags are
        /// corrected.
        KuredNotGated = "kured-not-gated",
        /// Level: broken. Reported when kured has maint's `--drain-pod-selector`, but does not ask maint. It ends when
        /// kured's flags are corrected.
        KuredDoesNotDrain = "kured-does-not-drain",
        /// Level: broken. Reported when kured's lock is invalid, its holder is gone, or it is held for a day outside a
        /// run. It ends when the lock is released. It is only a warning if the lock was taken manually, or has been
        /// held for between an hour and a day.
        LockStuck = "lock-stuck",
        /// Level: broken. Reported when a finished run left its cordon. It ends when the node is uncordoned. It is only
        /// a warning if someone else cordoned the node, if the node is not Ready, or if kured reboots it without maint.
        NodeUnavailable = "node-unavailable",
        /// Level: warning. Reported when a Longhorn volume is faulted while
        /// something else is wrong; it then has the level of the
        /// runs and checks that fail. It ends when the volume is salvaged or deleted.
        VolumeFaulted = "volume-faulted",
        /// Level: broken. Reported when no receiver accepted a critical notification, or the leader can load none. It
        /// ends when the notification is delivered, or its run has ended and the last attempt is a day old. Any other
        /// failed delivery is only a warning.
        NotDelivered = "not-delivered",
        /// Level: broken. Reported when a node has waited for `[monitor] overdue_days` (7). It ends when the node
        /// reboots. It is only a warning if the node is on hold, or in mode `observe`.
        RebootOverdue = "reboot-overdue",
        /// Level: attention. Reported when a run has [left a workload down](../reasons/WorkloadNotRecovered.md), or
        /// away from its data or its address. It ends when the workload is back, scaled down or deleted, or you run
        /// `maint resume NAME --accept`. It also names the workloads that are down while a run is held.
        ///
        /// Level: warning. Reported when a run ended with a
        /// new problem. It ends when the problem is fixed. If it
        /// cannot be checked again, as with the viewer role, it ends after a day.
        RunLeftProblem = "run-left-problem",
        /// Level: warning. Reported when a run went without a check.
        /// It ends when a day has passed, and a later run has made all checks.
        CheckSkipped = "check-skipped",
        /// Level: warning. Reported when a node keeps failing, or requests a reboot after each run. It ends when the
        /// node has no request, or a manual run succeeds.
        NodeRepeats = "node-repeats",
        /// Level: warning. Reported when a reboot request waits because the node's last run did not reboot it. It ends
        /// when its backoff ends, or the node reboots.
        RequestHeldBack = "request-held-back",
        /// Level: broken. Reported when a node that needs a reboot is blocked until you fix something. It ends when the
        /// gate passes.
        ///
        /// Level: warning. Reported when a run waits for you to act; a request waits for an approval or
        /// `maint release`; or a [trigger](../guide/schedule.md#triggers-and-reboots-without-kured) has no action that can reboot the node, or is
        /// still set after a reboot. It ends when you act.
        WaitsForUser = "waits-for-user",
    }
}

/// One thing that is wrong, as `maint status` prints it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HealthEntry {
    /// What is wrong.
    pub kind: ProblemKind,
    /// How serious it is. Never [`Level::Ok`].
    pub level: Level,
    /// A short headline.
    pub summary: String,
    /// The cause, one statement per line.
    pub details: Vec<String>,
    /// The parts of a problem that a run or a finding explains. `details` has those that no other problem tells.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub explanation: Option<Explanation>,
    /// When the problem started, if known.
    pub since: Option<Timestamp>,
    /// The command that helps.
    pub next: NextStep,
    /// The command that accepts it instead, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accept: Option<NextStep>,
    /// For a failed run: the pods that did not leave, as in evidence.
    #[serde(skip)]
    pub(crate) undrained: Vec<String>,
    /// The nodes and the reason, if the problem is that a gate blocks their requests.
    #[serde(skip)]
    pub blocked: Vec<(String, Reason)>,
    /// Whether it can explain other problems: a node, a volume, or a workload that holds a run.
    #[serde(skip)]
    pub is_cause: bool,
    /// Whether it is about applications that are down, which are named first.
    #[serde(skip)]
    pub is_down: bool,
}

impl HealthEntry {
    pub(crate) fn new(kind: ProblemKind, level: Level, summary: impl Into<String>, next: NextStep) -> Self {
        Self {
            kind,
            level,
            summary: summary.into(),
            details: Vec::new(),
            explanation: None,
            since: None,
            next,
            accept: None,
            undrained: Vec::new(),
            blocked: Vec::new(),
            is_cause: false,
            is_down: false,
        }
    }

    /// Whether it is only that requests to the API server have failed. Other unreadable data has details.
    pub fn is_failed_request(&self) -> bool {
        self.kind == ProblemKind::Unreadable && self.details.is_empty()
    }

    /// Whether a problem that [is a cause](Self::is_cause) can explain it.
    const fn may_be_effect(&self) -> bool {
        matches!(self.kind, ProblemKind::RunHeld | ProblemKind::RunLeftProblem | ProblemKind::CheckFailed)
    }

    fn detail(mut self, detail: impl Into<String>) -> Self {
        let detail = detail.into();
        if !detail.is_empty() {
            self.details.push(detail);
        }
        self
    }

    fn explained(mut self, explanation: Option<Explanation>) -> Self {
        if let Some(explanation) = &explanation {
            self.details.extend(self.lines_of(explanation));
        }
        Self { explanation, ..self }
    }

    /// The lines of an explanation, without a remedy that only repeats the next step.
    fn lines_of(&self, explanation: &Explanation) -> Vec<String> {
        let mut shown = explanation.clone();
        if shown.remedy == self.next.as_remedy() {
            shown.remedy.clear();
        }
        shown.lines()
    }

    fn since(self, since: Option<Timestamp>) -> Self {
        Self { since, ..self }
    }
}

/// The verdict.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Health {
    /// The level of the worst problem.
    pub level: Level,
    /// The problems, worst first.
    pub problems: Vec<HealthEntry>,
}

impl Health {
    /// The verdict for problems that are sorted, worst first.
    fn from_problems(problems: Vec<HealthEntry>) -> Self {
        Self { level: problems.first().map_or(Level::Ok, |problem| problem.level), problems }
    }

    /// The first problem of a kind.
    pub fn find(&self, kind: ProblemKind) -> Option<&HealthEntry> {
        self.problems.iter().find(|problem| problem.kind == kind)
    }
}

/// The input of [`assess`].
#[derive(Debug, Clone, Copy)]
pub struct HealthInput<'a> {
    /// The [`SOURCES`] and the [`further_sources`].
    pub facts: &'a Facts,
    /// The leader's Lease; absent if it does not exist.
    pub lease: &'a Observation<Lease>,
    /// All Maintenances, including finished ones.
    pub maintenances: &'a [Maintenance],
    /// All reports, for their notifications.
    pub reports: &'a [MaintenanceReport],
    /// Why `records` or `reports` are incomplete.
    pub errors: &'a [String],
    /// The settings.
    pub settings: &'a Settings,
    /// The current time.
    pub now: Timestamp,
}

impl HealthInput<'_> {
    /// Whether more than `seconds` have passed since a known time.
    fn is_older(&self, at: Option<Timestamp>, seconds: i64) -> bool {
        at.is_some_and(|at| self.now.duration_since(at).as_secs() > seconds)
    }

    /// Whether a run is in flight on any node.
    fn is_busy(&self) -> bool {
        self.maintenances.iter().any(|maintenance| maintenance.phase().is_in_flight())
    }
}

/// The sources beyond the [`SOURCES`] that show whether the recorded failures still exist, or why no replica leads.
/// Usually there are none.
pub fn further_sources(input: &HealthInput<'_>) -> BTreeSet<SourceId> {
    let mut sources = BTreeSet::from_iter(regressions::sources(input.maintenances));
    sources.extend(failures::sources(input));
    if service::no_leader(input).is_some() {
        sources.extend([SourceId::NetworkPolicies, SourceId::EndpointSlices]);
    }
    sources
}

/// Finds everything that is wrong.
pub fn assess(input: &HealthInput<'_>) -> Health {
    let found = failures::find(input);
    let mut problems = runs::problems(input, &found);
    let FailureProblems { down, others, accepted } = failures::problems(input, &found);
    let down = down.into_iter().map(|problem| HealthEntry { is_down: true, ..problem });
    let (failures, known): (Vec<_>, Vec<_>) = down.chain(others).partition(|problem| problem.level > Level::Warning);
    let names_broken = failures.iter().any(|problem| problem.kind == ProblemKind::CheckFailed);
    problems.extend(failures);
    problems.extend(service::problems(input, names_broken));
    problems.extend(unattended::open_breaker(input));
    problems.extend(lock::problems(input));
    problems.extend(nodes::problems(input));
    problems.extend(delivery::problems(input));
    problems.extend(unreadable(input));
    // Any other problem is the likely cause of a blocked request.
    if problems.is_empty() {
        problems = blocked::recorded(input);
    }
    problems.extend(runs::skipped_checks(input));
    problems.extend(regressions::problems(input));
    problems.extend(known);
    problems.extend(kured::not_gated(input));
    problems.extend(requests::problems(input));
    problems.extend(unattended::warnings(input));

    if problems.iter().all(|problem| problem.level <= Level::Warning) {
        problems.extend(accepted);
    }

    // A cause is as serious as its effects, and only the applications that are down come before it.
    let of_effects = problems.iter().filter(|problem| problem.may_be_effect()).map(|problem| problem.level).max();
    for cause in problems.iter_mut().filter(|problem| problem.is_cause) {
        cause.level = cause.level.max(of_effects.unwrap_or(Level::Ok));
    }
    problems.sort_by_cached_key(|problem| {
        (std::cmp::Reverse(problem.level), !problem.is_down, !(problem.is_cause && of_effects.is_some()), problem.kind)
    });
    Health::from_problems(problems)
}

fn unreadable(input: &HealthInput<'_>) -> Option<HealthEntry> {
    let facts = input.facts;
    let mut details: Vec<String> = service::halt_error(input).into_iter().collect();
    details.extend(read_error("leader", input.lease));
    details.extend(input.errors.iter().cloned());
    details.extend(list_errors("Maintenances", &facts.maintenances));
    details.extend(list_errors("nodes", &facts.nodes));
    if let LockLocations::Unreadable(why) = find_locks(facts) {
        details.push(format!("kured's lock: {why}"));
    }
    details.extend(list_errors("reports", &facts.maintenance_reports));
    details.extend(list_errors("replicas", &facts.own_pods));

    // One broken connection fails all reads alike.
    let failed = [
        facts.config_maps.failed_request(),
        input.lease.failed_request(),
        facts.maintenances.failed_request(),
        facts.nodes.failed_request(),
        facts.daemon_sets.failed_request(),
        facts.maintenance_reports.failed_request(),
        facts.own_pods.failed_request(),
    ];
    let failed: Vec<&str> = failed.into_iter().flatten().collect();
    if let Some(first) = failed.first()
        && details.len() <= failed.len()
    {
        let next = NextStep::required("Try again. If it lasts, see", Command::explain(Reason::ObservationFailed));
        let summary = format!("UNKNOWN: the cluster cannot be read just now: {first}");
        return Some(HealthEntry::new(ProblemKind::Unreadable, Level::Unknown, summary, next));
    }

    let next = NextStep::required("Check your access and the API server; see", Command::explain("ObservationFailed"));
    let problem =
        HealthEntry::new(ProblemKind::Unreadable, Level::Unknown, "UNKNOWN: some data could not be read", next);
    (!details.is_empty()).then_some(HealthEntry { details, ..problem })
}

/// Describes why a source could not be read. Returns `None` if it was read or is absent.
fn read_error<T>(what: &str, observation: &Observation<T>) -> Option<String> {
    match observation {
        Observation::Known { .. } | Observation::Absent { .. } => None,
        Observation::NotQueried => Some(format!("{what}: not queried")),
        Observation::Failed { kind, detail, .. } => Some(format!("{what} ({kind}): {detail}")),
    }
}

/// Describes why a list could not be read, or each of its malformed items.
fn list_errors<T>(what: &str, listed: &Listed<T>) -> Vec<String> {
    let malformed = listed.known().into_iter().flatten().filter_map(|item| match item {
        Item::Valid(_) => None,
        Item::Malformed(invalid) => Some(invalid.to_string()),
    });
    read_error(what, listed).into_iter().chain(malformed).collect()
}
