//! The health verdict: whether maint can do its work, and whether anything needs the user.
//!
//! [`assess`] is the only place that decides this while maint is installed. `maint status`, `maint doctor` and
//! `maint report` show its result.

mod blocked;
mod delivery;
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
use crate::command::Command;
use crate::config::Settings;
use crate::facts::{Facts, Item, Lease, Listed, Observation};
use crate::kured::{LockLocations, find_locks};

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
        /// Nothing is wrong.
        Ok = "ok",
        /// maint works, but the user should know something.
        Warning = "warning",
        /// Something could not be read.
        Unknown = "unknown",
        /// maint cannot do its work.
        Broken = "broken",
        /// A run is held, has failed, has left a workload down, or has alerted of a node or a volume.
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
    /// What is wrong. Problems of the same level are listed in this order, causes before their effects.
    ProblemKind, "problem", {
        /// maint is not installed any more, and has left a cordon, a run or something else.
        Removed = "removed",
        /// `maint shutdown` keeps the applications from starting.
        ShutDown = "shut-down",
        /// A run is held.
        RunHeld = "run-held",
        /// A node's latest run failed.
        RunFailed = "run-failed",
        /// A post-check failed, or a path is broken.
        CheckFailed = "check-failed",
        /// Data could not be read.
        Unreadable = "unreadable",
        /// A user halted maint.
        Halted = "halted",
        /// The circuit breaker is open or unreadable.
        BreakerOpen = "breaker-open",
        /// No replica renews the Lease.
        NoLeader = "no-leader",
        /// A replica leads, but does not evaluate a request.
        RequestUntouched = "request-untouched",
        /// A replica crashes, cannot start or is not Ready.
        ReplicaUnhealthy = "replica-unhealthy",
        /// kured can reboot nodes without asking maint.
        KuredNotGated = "kured-not-gated",
        /// It also evicts no pod before it reboots a node.
        KuredDoesNotDrain = "kured-does-not-drain",
        /// kured's lock is invalid, or its holder does not release it.
        LockStuck = "lock-stuck",
        /// A node is not Ready or cordoned outside a run.
        NodeUnavailable = "node-unavailable",
        /// A Longhorn volume is faulted while something else needs the user.
        VolumeFaulted = "volume-faulted",
        /// A notification was not delivered.
        NotDelivered = "not-delivered",
        /// A reboot request is older than `[monitor] overdue_days`.
        RebootOverdue = "reboot-overdue",
        /// A problem appeared during a run and still exists, such as a volume that lost a replica.
        RunLeftProblem = "run-left-problem",
        /// A run went without a check that is enabled.
        CheckSkipped = "check-skipped",
        /// A node keeps failing, or requests a reboot again after each run.
        NodeRepeats = "node-repeats",
        /// A reboot request waits for the backoff after the node's last run.
        RequestHeldBack = "request-held-back",
        /// A run or a request waits for the user.
        WaitsForUser = "waits-for-user",
    }
}

/// One thing that is wrong.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Problem {
    /// What is wrong.
    pub kind: ProblemKind,
    /// How serious it is. Never [`Level::Ok`].
    pub level: Level,
    /// A short headline.
    pub summary: String,
    /// The cause, one statement per line.
    pub details: Vec<String>,
    /// The parts of a problem that a run or a finding explains. `details` contains them too.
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
    /// Whether it is a node or a volume whose failure can explain other problems.
    #[serde(skip)]
    pub is_cause: bool,
}

impl Problem {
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
        }
    }

    fn detail(mut self, detail: impl Into<String>) -> Self {
        self.details.extend(Some(detail.into()).filter(|detail| !detail.is_empty()));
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
    pub problems: Vec<Problem>,
}

impl Health {
    /// The verdict for problems that are sorted, worst first.
    fn of(problems: Vec<Problem>) -> Self {
        Self { level: problems.first().map_or(Level::Ok, |problem| problem.level), problems }
    }

    /// The first problem of a kind.
    pub fn find(&self, kind: ProblemKind) -> Option<&Problem> {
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

/// The sources beyond the [`SOURCES`] that show whether the recorded failures still exist. Usually there are none.
pub fn further_sources(input: &HealthInput<'_>) -> BTreeSet<SourceId> {
    regressions::sources(input.maintenances).into_iter().chain(failures::sources(input)).collect()
}

/// Finds everything that is wrong.
pub fn assess(input: &HealthInput<'_>) -> Health {
    let mut problems = runs::problems(input);
    let (failures, known): (Vec<_>, Vec<_>) =
        failures::problems(input).into_iter().partition(|problem| problem.level > Level::Warning);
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

    // A cause is as serious as its effects, and comes before them.
    let may_be_effect = |problem: &&Problem| {
        matches!(problem.kind, ProblemKind::RunHeld | ProblemKind::RunLeftProblem | ProblemKind::CheckFailed)
    };
    let of_effects = problems.iter().filter(may_be_effect).map(|problem| problem.level).max();
    for cause in problems.iter_mut().filter(|problem| problem.is_cause) {
        cause.level = cause.level.max(of_effects.unwrap_or(Level::Ok));
    }
    let is_first = |problem: &Problem| problem.is_cause && of_effects.is_some();
    problems.sort_by_key(|problem| (std::cmp::Reverse(problem.level), !is_first(problem), problem.kind));
    Health::of(problems)
}

fn unreadable(input: &HealthInput<'_>) -> Option<Problem> {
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
    let next = NextStep::required("Check your access and the API server; see", Command::explain("ObservationFailed"));
    let problem = Problem::new(ProblemKind::Unreadable, Level::Unknown, "UNKNOWN: some data could not be read", next);
    (!details.is_empty()).then_some(Problem { details, ..problem })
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
