//! The leader's checks between runs: automatic post-checks and the periodic sweep of the matrix. This module is pure.
//!
//! Each watcher returns what is wrong now, and `reports` opens, repeats and resolves the alerts: `sweep` watches the paths,
//! `halts` and `breaker` what stops runs, `dns` cluster DNS, `warnings` what will stop a reboot in the next window, `overdue` the
//! nodes that have waited too long, `kernels` those that get no updates, `kured` a kured that would reboot nodes without a
//! drain, and `incidents` what fails while another alert is open. The words are in `messages`.
//!
//! `causes` detects boots and API server restarts that need a post-check, and `reboots` finds out who caused them.
//! `post_check` drives the report from running to failed or clear, and `boots` then sets `maint.dev/proven`. `working`,
//! `hosts` and `canaries` record the workloads, the disks and the pod network for a post-check, and `accepted` follows the
//! faults that a user has accepted. `shutdown` ends a shutdown, and `conditions` derives the node conditions.
//!
//! State that must survive a leader change is stored in the reports. [`MonitorState`] holds the rest between polls, so
//! a new leader observes for longer. See `runbooks/decisions/0024-between-runs.md`.

mod accepted;
mod boots;
mod breaker;
mod canaries;
mod causes;
mod conditions;
mod dns;
mod expected;
mod halts;
mod hosts;
mod incidents;
mod kernels;
mod kured;
mod outages;
mod overdue;
mod post_check;
mod reboots;
mod reports;
pub mod retention;
mod shutdown;
mod sweep;
#[cfg(test)]
mod tests;
mod warnings;
mod working;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;

use self::reports::Condition;
use crate::api::v1alpha1::{MaintenanceReport, MaintenanceReportStatus};
use crate::api::{Document as _, Finding, GateId, Phase, Reason, ReportKind, SourceId, names};
use crate::config::Settings;
use crate::facts::accepted::Accepted;
use crate::facts::{Facts, Metadata, RunRecord, ShutdownPolicy};
use crate::failures::{self, Failures, watch};
use crate::gates::NO_NODE;
use crate::gates::canary::records::CanaryRecords;
use crate::gates::other_pods::is_small_cluster;
use crate::post_check::{PostCheckInput, WORKLOAD_SOURCES, evaluate_at_settle, sources};
use crate::preview::Forecast;
use crate::shutdown::{Binding, Start};

pub use boots::VerifiedBoot;
pub use conditions::{CONDITION_REASON, ConditionChange, NodeCondition};
pub use dns::DnsHealth;
pub use expected::expected_run;
pub use hosts::NodePod;
pub(crate) use incidents::has_open_call;
pub use reports::{acceptance, is_monitor_report, is_open_report, open, verdict_of};
pub use warnings::{MAX_FORECAST_NODES, can_forecast};

/// The sources that every poll reads, to detect a node or API server that returned, the runs in flight, a halt and
/// kured's lock.
const BASE_SOURCES: [SourceId; 5] =
    [SourceId::Nodes, SourceId::ApiServers, SourceId::Maintenances, SourceId::ConfigMaps, SourceId::DaemonSets];
/// Poll interval in seconds while a result is pending.
const FAST_POLL_SECONDS: i64 = 10;
/// Poll interval in seconds while applications wait for the end of a shutdown.
const START_POLL_SECONDS: i64 = 2;
/// Upper limit, in seconds, to which cluster size extends the poll interval.
const MAX_SCALED_POLL_SECONDS: i64 = 600;

/// The input of one poll.
#[derive(Debug, Clone, Copy)]
pub struct Input<'a> {
    /// The sources that [`MonitorState::required_sources`] requested.
    pub facts: &'a Facts,
    /// All reports, read before the facts.
    pub reports: &'a [MaintenanceReport],
    /// The settings.
    pub settings: &'a Settings,
    /// The leader's term.
    pub term: i64,
    /// The current time.
    pub now: Timestamp,
}

/// The effects of one poll. The monitor cannot cordon, uncordon or restart anything.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Step {
    /// Reports with their desired status. A report without a UID must be created first.
    pub reports: Vec<(MaintenanceReport, MaintenanceReportStatus)>,
    /// Boots that an already persisted report has verified.
    pub verified_boots: Vec<VerifiedBoot>,
    /// The state of the circuit breaker to persist.
    pub breaker: Option<crate::scheduling::breaker::Update>,
    /// Other keys to persist in `maint-state`. A later poll repeats a write that fails.
    pub state: BTreeMap<&'static str, String>,
    /// The pods of a shutdown to return to their nodes, after the reports are written.
    pub bindings: Vec<Binding>,
    /// The policy of a shutdown to remove, after the reports are written.
    pub lift: Option<ShutdownPolicy>,
    /// The pods to create that examine a host.
    pub examinations: Vec<NodePod>,
    /// The canaries to create.
    pub canaries: Vec<NodePod>,
    /// The pods of both kinds to delete, because their result is stored.
    pub ended_pods: Vec<Metadata>,
    /// The finished runs that need a step, because a workload that they watch has begun to fail.
    pub reopened: Vec<String>,
    /// A report to delete.
    pub expired: Option<MaintenanceReport>,
    /// The `kubelet-reachability` finding for a sweep, used to track when a failure started.
    pub finding: Option<Finding>,
    /// The result of the DNS check, if one was due.
    pub dns: Option<DnsHealth>,
    /// The node conditions to write.
    pub conditions: Vec<ConditionChange>,
    /// A forecast is due for [`MonitorState::on_forecast`].
    pub wants_forecast: bool,
    /// Time until the next poll.
    pub next_poll_in: Duration,
}

/// The in-memory state of one leader's monitor.
#[derive(Debug, Clone, Default)]
pub struct MonitorState {
    outages: outages::Outages,
    kured_locks: reboots::KuredLocks,
    settling: post_check::Settling,
    sweeps: sweep::Sweeps,
    dns: dns::DnsChecks,
    warnings: warnings::Warnings,
    samples: working::Samples,
    hosts: hosts::Examinations,
    canaries: canaries::Canaries,
    shutdown: shutdown::Memory,
    incidents: incidents::Incidents,
    /// Whether the pods are read to find out when an accepted workload recovers.
    follows_accepted: bool,
    /// Whether they are read for the watch after a run.
    is_watching: bool,
}

impl MonitorState {
    /// The sources that the next poll must read.
    pub fn required_sources(
        &self,
        reports: &[MaintenanceReport],
        settings: &Settings,
        now: Timestamp,
    ) -> BTreeSet<SourceId> {
        let mut required = BTreeSet::from(BASE_SOURCES);
        required.extend(self.samples.sources(now));
        required.extend(self.hosts.sources());
        required.extend(self.canaries.sources());
        required.extend(self.incidents.sources(reports));
        if open(reports, ReportKind::Shutdown).is_some() {
            required.extend(crate::shutdown::release::SOURCES);
            if self.shutdown.is_starting() {
                required.extend(Start::SOURCES);
            }
            return required;
        }

        required.extend(self.dns.sources(settings, now));
        if self.follows_accepted || self.is_watching {
            required.extend(WORKLOAD_SOURCES);
        }
        if open(reports, ReportKind::PostCheck).is_some() {
            required.extend(sources(settings));
        }
        if self.sweeps.due_in(settings, now) == Some(0) {
            required.insert(SourceId::Matrix);
        }
        required
    }

    /// Evaluates one poll. The returned state is valid only after the step's reports are written.
    pub fn step(&self, input: &Input<'_>) -> (Step, Self) {
        let (mut step, mut next) = self.check_cluster(input);
        let updated = Input { reports: &with_updates(input.reports, &step.reports), ..*input };
        let incident = reports::follow(&updated, ReportKind::Incident, next.incidents.watch(&updated));
        step.reports.extend(reports::changed(input, [incident]));
        let (hosts, canaries) = (next.hosts.step(input), next.canaries.step(input));
        (next.is_watching, step.reopened) = watch_workloads(input);

        step.state.extend(hosts.record.map(|record| (names::STATE_HOSTS_KEY, serde_json::json!(record).to_string())));
        step.state.extend(canaries.record.map(|record| (CanaryRecords::KIND, serde_json::json!(record).to_string())));
        (step.examinations, step.canaries) = (hosts.create, canaries.create);
        step.ended_pods = [hosts.delete, canaries.delete].concat();
        if next.hosts.is_busy() || next.canaries.is_busy() {
            let seconds = if hosts.is_urgent || canaries.is_urgent { START_POLL_SECONDS } else { FAST_POLL_SECONDS };
            step.next_poll_in = step.next_poll_in.min(Duration::from_secs(seconds.unsigned_abs()));
        }
        (step, next)
    }

    fn check_cluster(&self, input: &Input<'_>) -> (Step, Self) {
        let mut next = self.clone();
        let shutdown = shutdown::step(input, &mut next.shutdown);
        // Without the ConfigMaps, an open report is the only sign of a shutdown.
        let may_be_shut_down = open(input.reports, ReportKind::Shutdown).is_some() && !shutdown::has_just_ended(input);
        if may_be_shut_down || input.facts.shutdown(input.settings).is_set() {
            (next.settling, next.samples) = (None, working::Samples::default());
            next.sweeps.interrupted();
            return (during_shutdown(input, shutdown), next);
        }

        next.kured_locks.observe(input);
        let causes = causes::find(input, &mut next.outages, &next.kured_locks);
        let mut accepted = Accepted::from_facts(input.facts, input.settings, input.now);
        let checked = post_check::step(input, &causes, &mut next.settling, &mut accepted);
        let accepted_record = accepted::update(&mut accepted, input);
        next.follows_accepted = accepted.workloads().next().is_some() && is_small_cluster(input.facts, input.settings);

        let (paths, finding) = next.sweeps.watch(input, checked.as_ref());
        let (dns_faults, dns) = next.dns.watch(input);
        let (open_breaker, breaker) = breaker::watch(input);
        let (warning, wants_forecast) = next.warnings.watch(input);
        let (old_kernels, kernels) = kernels::watch(input);
        let watched = [
            (ReportKind::Sweep, paths),
            (ReportKind::Halt, halts::watch(input)),
            (ReportKind::Breaker, open_breaker),
            (ReportKind::Dns, dns_faults),
            (ReportKind::Forecast, warning),
            (ReportKind::Overdue, overdue::watch(input)),
            (ReportKind::Kernel, old_kernels),
            (ReportKind::Kured, kured::watch(input)),
        ]
        .map(|(kind, condition)| reports::follow(input, kind, condition));

        let verified_boots = boots::to_annotate(input);
        let is_checking = checked.as_ref().is_some_and(|update| {
            update.report.acceptance().is_none_or(|accepted| accepted.round != update.check.round)
        });
        let record = next.samples.step(input, is_checking);
        let is_pending = next.settling.is_some()
            || (checked.is_some() && accepted_record.is_some())
            || checked.as_ref().is_some_and(|update| !reports::is_failed(&update.status));
        let interval = if next.outages.has_new_miss(&self.outages) {
            1
        } else {
            input.poll_interval(is_pending || !verified_boots.is_empty())
        };
        let seconds = next.sweeps.due_in(input.settings, input.now).map_or(interval, |sweep| sweep.min(interval));
        let step = Step {
            reports: reports::changed(input, [checked, shutdown.report].into_iter().chain(watched)),
            state: record
                .iter()
                .map(|record| (names::STATE_WORKING_KEY, serde_json::json!(record).to_string()))
                .chain(accepted_record.map(|record| (names::STATE_ACCEPTED_KEY, record)))
                .chain(kernels.map(|record| (names::STATE_KERNELS_KEY, record)))
                .collect(),
            verified_boots,
            breaker,
            expired: reports::expired(input).cloned(),
            finding,
            dns,
            conditions: conditions::changes(input),
            wants_forecast,
            next_poll_in: Duration::from_secs(seconds.max(1).unsigned_abs()),
            ..Step::default()
        };
        (step, next)
    }

    /// Evaluates the forecast that a step wanted, with the input of that step. Returns the report to write, if any.
    pub fn on_forecast(
        &mut self,
        input: &Input<'_>,
        forecast: &Forecast,
    ) -> Option<(MaintenanceReport, MaintenanceReportStatus)> {
        let condition = self.warnings.on_forecast(input, forecast);
        reports::changed(input, [reports::follow(input, ReportKind::Forecast, condition)]).pop()
    }

    /// Records that the API server has rejected a canary of the last step.
    pub fn record_refused_canary(&mut self, pod: &NodePod, why: &str) {
        self.canaries.record_refusal(pod, why);
    }

    /// Keeps the API server outages from `next` when its reports could not be written, so that they are still verified
    /// later.
    pub fn retain_outages(&mut self, next: &Self) {
        let before = std::mem::replace(&mut self.outages, next.outages.clone());
        self.outages.restore(&before);
    }

    /// Records a failed poll, which restarts the settle period. `unreachable_at` is set if no connection was possible.
    /// Returns the time until the next poll.
    pub fn record_failed_poll(&mut self, unreachable_at: Option<Timestamp>) -> Duration {
        let before = self.outages.clone();
        self.settling = None;
        self.sweeps.interrupted();
        if let Some(now) = unreachable_at {
            self.outages.record_no_response(now);
        }
        Duration::from_secs(if self.outages.has_new_miss(&before) { 1 } else { FAST_POLL_SECONDS.unsigned_abs() })
    }
}

/// Whether any finished run still watches its workloads, and the runs that have yet to notice a failing one.
fn watch_workloads(input: &Input<'_>) -> (bool, Vec<String>) {
    let Input { facts, settings, reports, now, .. } = *input;
    let input = failures::Input { facts, settings, runs: &RunRecord::all(facts), reports, now };
    let watching = watch::watching(&input);

    let mut reopened = Vec::new();
    for run in &watching {
        if watch::unnoticed(run, &input).is_some() {
            reopened.push(run.name.clone());
        }
    }
    (!watching.is_empty(), reopened)
}

/// The reports as they are once the updates are written.
fn with_updates<'a>(
    reports: &'a [MaintenanceReport],
    updates: &[(MaintenanceReport, MaintenanceReportStatus)],
) -> Cow<'a, [MaintenanceReport]> {
    let mut all = Cow::Borrowed(reports);
    for (report, status) in updates {
        all.to_mut().retain(|other| other.metadata.name != report.metadata.name);
        all.to_mut().push(MaintenanceReport { status: Some(status.clone()), ..report.clone() });
    }
    all
}

/// The other checks would report what the user has stopped, or the nodes that are still booting.
fn during_shutdown(input: &Input<'_>, effects: shutdown::Effects) -> Step {
    let is_ending = effects.lift.is_some() || effects.ended.is_some();
    let seconds = match (is_ending, effects.has_booted) {
        (true, _) => 1,
        (false, true) => input.poll_interval(true).min(START_POLL_SECONDS.max(input.node_count() / 10)),
        (false, false) => input.poll_interval(true),
    };

    let times =
        [(names::STATE_SHUTDOWN_STARTING_KEY, effects.starting), (names::STATE_SHUTDOWN_ENDED_KEY, effects.ended)];
    let mut state: BTreeMap<_, _> =
        times.into_iter().filter_map(|(key, since)| Some((key, since?.to_string()))).collect();
    if let Some((since, waiting)) = effects.release {
        let stored = input.facts.config_map(input.settings, names::STATE_CONFIG_MAP);
        let keys =
            [(names::STATE_SHUTDOWN_RELEASED_KEY, since.to_string()), (names::STATE_SHUTDOWN_WAITING_KEY, waiting)];
        state.extend(keys.into_iter().filter(|(key, text)| stored.and_then(|map| map.data.get(*key)) != Some(text)));
    }

    // A pod can wait for its node for weeks, and no node reboots meanwhile.
    let overdue = if input.facts.is_starting(input.settings) { overdue::watch(input) } else { Condition::Unknown };
    let watched = [(ReportKind::Halt, halts::watch(input)), (ReportKind::Overdue, overdue)]
        .map(|(kind, condition)| reports::follow(input, kind, condition));
    Step {
        reports: reports::changed(input, [effects.report].into_iter().chain(watched)),
        state,
        bindings: effects.bindings,
        lift: effects.lift,
        conditions: conditions::changes(input),
        next_poll_in: Duration::from_secs(seconds.max(1).unsigned_abs()),
        ..Step::default()
    }
}

impl<'a> Input<'a> {
    const fn post_check_input(&self) -> PostCheckInput<'a> {
        PostCheckInput { facts: self.facts, settings: self.settings, nodes: &[], is_dump: false, now: self.now }
    }

    /// What is wrong now, as far as this poll has read it.
    fn failures(&self) -> Failures {
        let Self { facts, settings, reports, now, .. } = *self;
        Failures::collect(&failures::Input { facts, settings, runs: &RunRecord::all(facts), reports, now })
    }

    fn node_count(&self) -> i64 {
        self.facts.nodes.valid().count().try_into().unwrap_or(i64::MAX)
    }

    /// Seconds until the next poll. Larger clusters are polled less often.
    fn poll_interval(&self, soon: bool) -> i64 {
        let (least, size) = (self.settings.monitor.look_seconds, self.node_count().min(MAX_SCALED_POLL_SECONDS));
        if soon { least.min(FAST_POLL_SECONDS).max(size / 10) } else { least.max(size) }
    }

    /// The nodes with a run in flight, which will verify them or become Held.
    fn in_flight(&self) -> BTreeSet<&'a str> {
        self.facts.maintenances.valid().filter(|run| run.in_flight()).map(|run| run.node_name.as_str()).collect()
    }

    /// Whether a run is progressing toward its own deadline. Such a run may be causing the failures, and reports them
    /// itself.
    fn is_run_active(&self) -> bool {
        self.facts.maintenances.valid().any(|run| run.in_flight() && run.phase != Phase::Held) && !self.is_halted()
    }

    fn is_halted(&self) -> bool {
        self.control(NO_NODE).is_some_and(|finding| finding.reason == Reason::Halted)
    }

    /// Evaluates gate `control` for a halt and for a hold on the node.
    fn control(&self, node: &str) -> Option<Finding> {
        evaluate_at_settle(&self.post_check_input(), GateId::Control, node)
    }
}
