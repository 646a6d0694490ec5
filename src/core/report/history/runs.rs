//! The finished runs that are kept of a long history.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::{Selection, newest, oldest};
use crate::api::{Outcome, Phase, RequestCause, Trigger, after};
use crate::config::{BreakerSettings, Settings};
use crate::facts::{Facts, MaintenanceSummary};
use crate::gates::MAX_RUNS_PER_NODE;
use crate::kured::backoff::{Attempt, MAX_ATTEMPTS};
use crate::preview::ESTIMATE_RUNS;
use crate::scheduling::{breaker, repeats};

const DAY: i64 = 86_400;
/// No window occurrence or soak lasts this long.
const RECENT_SECONDS: i64 = 8 * DAY;
/// No notification is retried, and no problem of a finished run counts by its age alone, for this long.
const SHOWN_SECONDS: i64 = 3 * DAY;
/// The number of new runs that the status page lists.
const NEWEST: usize = 100;
/// The size of a series that covers the cluster, besides one run for each node.
const OF_CLUSTER: usize = 2 * BreakerSettings::MAX_FAILED_RUNS;
/// The runs of a node that are kept for each result in a window occurrence. It exceeds the limit for one node.
const PER_OCCURRENCE: usize = MAX_RUNS_PER_NODE + 1;
/// The number of old runs that retention can delete before the history is read again.
const OLDEST: usize = 1_000;
/// The most runs that [`FinishedRuns::may_change`] returns.
const MAX_CHANGING: usize = 20;

/// The series of runs, and what reads them. A node comes first in a key, and is empty for the entire cluster.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Series<'a> {
    /// All runs by creation: the chain of a node that repeats, and the status page.
    Created(&'a str),
    /// Unattended runs: repeats, and the turns since a node's last one.
    Unattended(&'a str),
    /// By phase, and whether manual or accepted: soaks, retention, the queue, post-checks and the health verdict.
    Ended(&'a str, &'a str, bool, bool),
    /// By scope, the successes that were never held: estimates.
    Durations(&'a str, &'a str),
    /// By occurrence, phase and whether held: the limits of a window, its canary, and the failures that stop it.
    Window(&'a str, Option<&'a str>, &'a str, bool),
    /// The attempts to reboot: the backoff.
    Attempts(&'a str),
    /// The first request for the node's latest boot: how long it has waited.
    FirstRequest(&'a str),
    /// A user's requests.
    OfUser(&'a str),
    /// By scope, the runs that end a user's request.
    Closing(&'a str, &'a str),
    /// The runs that may have caused the current boot.
    Reboots(&'a str),
    /// The runs that have left a workload down.
    Unrecovered,
    /// The runs that have recorded a failing workload without waiting for it: the list of failures.
    Harmful,
    /// What the circuit breaker counts.
    Failures,
    /// What clears the circuit breaker's count.
    Successes,
    /// The next runs to expire. Each node has its own, because retention keeps all runs after a node's last success.
    Oldest(&'a str),
}

/// The finished runs that decisions depend on.
#[derive(Debug, Clone)]
pub struct FinishedRuns {
    runs: BTreeMap<String, MaintenanceSummary>,
    /// The existing nodes, if known. Other nodes have their own series only for recent runs.
    nodes: Option<BTreeSet<String>>,
    recent_from: Timestamp,
    has_retention: bool,
    left_out: usize,
}

impl FinishedRuns {
    /// An empty history.
    pub fn new(nodes: Option<BTreeSet<String>>, settings: &Settings, now: Timestamp) -> Self {
        let (recent_from, has_retention) = (after(now, -RECENT_SECONDS), settings.retention.days > 0);
        Self { runs: BTreeMap::new(), nodes, recent_from, has_retention, left_out: 0 }
    }

    /// Adds or replaces a finished run.
    pub fn insert(&mut self, run: MaintenanceSummary) {
        self.runs.insert(run.metadata.name.clone(), run);
    }

    /// Forgets a deleted run.
    pub fn remove(&mut self, name: &str) {
        self.runs.remove(name);
    }

    /// The run of this name, if it is kept.
    pub fn get(&self, name: &str) -> Option<&MaintenanceSummary> {
        self.runs.get(name)
    }

    /// The runs that are kept, by name.
    pub fn runs(&self) -> impl ExactSizeIterator<Item = &MaintenanceSummary> {
        self.runs.values()
    }

    /// How many runs were dropped.
    pub const fn left_out(&self) -> usize {
        self.left_out
    }

    /// The latest runs of the last day that did not simply succeed. They block, so a user may delete them, and kured's
    /// queries are recorded in them. Also the runs that wait for a workload.
    pub fn may_change(&self, now: Timestamp) -> impl Iterator<Item = &str> {
        let blocking = self.runs().filter(|run| run.phase != Phase::Succeeded || run.troubled_at().is_some());
        let mut runs: Vec<&MaintenanceSummary> = blocking.filter(|run| run.ended() > Some(after(now, -DAY))).collect();
        runs.sort_by_key(|run| run.ended());
        runs.extend(self.runs().filter(|run| !run.unrecovered.is_empty() || run.suspected_kernel.is_some()));
        runs.into_iter().rev().take(MAX_CHANGING).map(|run| run.metadata.name.as_str())
    }

    /// Drops the runs that no series keeps.
    pub fn thin(&mut self) {
        let mut latest: BTreeMap<&str, &MaintenanceSummary> = BTreeMap::new();
        for run in self.runs().filter(|run| !run.request.boot_id.is_empty()) {
            let known = latest.entry(&run.node_name).or_insert(run);
            if (run.created, run.ended()) > (known.created, known.ended()) {
                *known = run;
            }
        }
        let mut selection = Selection::new();
        for (position, run) in self.runs().enumerate() {
            let is_latest_boot =
                latest.get(run.node_name.as_str()).is_some_and(|last| last.request.boot_id == run.request.boot_id);
            let mut series = self.of_cluster(run);
            let is_recent = run.ended() >= Some(self.recent_from);
            if is_recent || self.nodes.as_ref().is_none_or(|nodes| nodes.contains(&run.node_name)) {
                series.extend(of_node(run, is_recent, is_latest_boot));
            }
            for (series, limit, rank) in series {
                selection.add(series, limit, (rank, newest(run.ended())), position);
            }
        }
        let before = self.runs.len();
        let mut kept = selection.kept(before).into_iter();
        self.runs.retain(|_, _| kept.next().unwrap_or(true));
        self.left_out += before - self.runs.len();
    }

    fn of_cluster<'a>(&self, run: &'a MaintenanceSummary) -> Vec<Member<'a>> {
        let (ended, failed_at) = (newest(run.ended()), breaker::failed_at(run));
        let nodes = self.nodes.as_ref().map_or(0, BTreeSet::len);
        let many = OF_CLUSTER + nodes;
        let node = run.node_name.as_str();
        let (owner, expiring) = if self.nodes.as_ref().is_some_and(|all| all.contains(node)) {
            (node, (OLDEST / nodes).max(repeats::MIN_RUNS + 1))
        } else {
            ("", OLDEST)
        };
        let members = [
            (true, (Series::Created(""), NEWEST, newest(run.created))),
            (true, (ended_series("", run), 1, ended)),
            (run.is_unattended_run(), (Series::Unattended(""), many, ended)),
            (run.is_typical(), (Series::Durations("", &run.scope), ESTIMATE_RUNS, ended)),
            (!run.unrecovered.is_empty() || run.suspected_kernel.is_some(), (Series::Unrecovered, many, ended)),
            (run.record.has_recorded_harm(), (Series::Harmful, NEWEST, ended)),
            (failed_at.is_some(), (Series::Failures, OF_CLUSTER, newest(failed_at))),
            (breaker::is_success(run), (Series::Successes, many, ended)),
            (self.has_retention, (Series::Oldest(owner), expiring, oldest(run.ended()))),
        ];
        members.into_iter().filter_map(|(applies, member)| applies.then_some(member)).collect()
    }
}

/// A series of a run, the size of the series, and the run's rank in it.
type Member<'a> = (Series<'a>, usize, Option<i64>);

fn of_node(run: &MaintenanceSummary, is_recent: bool, is_latest_boot: bool) -> impl Iterator<Item = Member<'_>> {
    let (node, created, ended) = (run.node_name.as_str(), newest(run.created), newest(run.ended()));
    let of_window = Series::Window(node, run.occurrence.as_deref(), run.phase.as_str(), run.troubled_at().is_some());
    let members = [
        (true, (Series::Created(node), repeats::MAX_COUNTED + 2, created)),
        (true, (ended_series(node, run), 1, ended)),
        (run.is_unattended_run(), (Series::Unattended(node), repeats::MAX_COUNTED, created)),
        (run.is_typical(), (Series::Durations(node, &run.scope), ESTIMATE_RUNS, ended)),
        (is_recent, (of_window, PER_OCCURRENCE, ended)),
        (Attempt::from(run).is_for_reboot(), (Series::Attempts(node), usize::from(MAX_ATTEMPTS), created)),
        (is_latest_boot, (Series::FirstRequest(node), 1, oldest(run.created))),
        (run.request.cause == Some(RequestCause::User), (Series::OfUser(node), 1, created)),
        (run.request.is_cancelled || run.phase == Phase::Succeeded, (Series::Closing(node, &run.scope), 1, created)),
        (run.reboot.is_committed && run.reboot.is_required, (Series::Reboots(node), 2, ended)),
    ];
    members.into_iter().filter_map(|(applies, member)| applies.then_some(member))
}

fn ended_series<'a>(node: &'a str, run: &'a MaintenanceSummary) -> Series<'a> {
    let is_accepted = run.outcome == Outcome::AcceptedUnproven;
    Series::Ended(node, run.phase.as_str(), run.trigger == Trigger::Manual, is_accepted)
}

/// The finished runs of a long history that the health verdict and the status page read in full: the new ones, a
/// node's last failure, and the first request for a boot that still waits.
pub fn shown_runs(facts: &Facts, now: Timestamp) -> BTreeSet<&str> {
    let (mut finished, unfinished): (Vec<&MaintenanceSummary>, Vec<&MaintenanceSummary>) =
        facts.maintenances.valid().partition(|run| run.is_finished());
    finished.sort_by_key(|run| (std::cmp::Reverse(run.created), &run.metadata.name));
    let waiting: BTreeSet<_> = unfinished.iter().map(|run| (&run.node_name, &run.request.boot_id)).collect();
    let (mut shown, mut first_requests) = (Vec::new(), BTreeMap::new());
    let mut latest: BTreeMap<&str, &MaintenanceSummary> = BTreeMap::new();
    for (position, run) in finished.into_iter().enumerate() {
        if position < NEWEST || !run.unrecovered.is_empty() || run.ended() > Some(after(now, -SHOWN_SECONDS)) {
            shown.push(run);
        }
        if !run.request.boot_id.is_empty() && waiting.contains(&(&run.node_name, &run.request.boot_id)) {
            first_requests.insert(&run.node_name, run);
        }
        let is_later = latest.get(run.node_name.as_str()).is_none_or(|known| run.ended() > known.ended());
        if is_later && run.phase != Phase::Cancelled {
            latest.insert(&run.node_name, run);
        }
    }
    shown.extend(first_requests.into_values());
    // Without its node's latest run, a failure would seem to be the last.
    let has_failure: BTreeSet<&str> =
        shown.iter().copied().filter(|run| run.phase == Phase::Failed).map(|run| run.node_name.as_str()).collect();
    shown
        .extend(latest.into_values().filter(|run| run.phase == Phase::Failed || has_failure.contains(&*run.node_name)));
    shown.into_iter().map(|run| run.metadata.name.as_str()).collect()
}
