//! What the leader does between runs: the post-check that nobody asked for, and the slow sweep of the matrix. Pure.
//!
//! ```text
//! reports + facts ──> causes ──> post_check ──> report: running, red, clear ──> boots: `maint.dev/proven`
//!                 └────────────> sweep ───────> report: broken, healed
//! ```
//!
//! What must outlive a leader is in the reports. [`Memory`] has what was seen from one look to the next; a new leader
//! begins without it and so watches for longer. Why so: `runbooks/decisions/0024-between-runs.md`.

mod boots;
mod causes;
mod outages;
mod post_check;
mod reports;
mod sweep;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;

use crate::api::record::{MaintenanceReport, MaintenanceReportStatus};
use crate::api::{Finding, GateId, Phase, Reason, ReportKind, SourceId};
use crate::config::Settings;
use crate::facts::Facts;
use crate::gates::NO_NODE;
use crate::post_check::{PostCheckInput, evaluate_at_settle, sources};

pub use boots::VerifiedBoot;
pub use reports::{acceptance, is_monitor_report, open, verdict_of};

/// What every look reads: whether something came back, whether a run did that, whether a person said halt.
const BASE_SOURCES: [SourceId; 4] =
    [SourceId::Nodes, SourceId::ApiServers, SourceId::Maintenances, SourceId::ConfigMaps];
/// Seconds between two looks while somebody waits for the answer.
const FAST_POLL_SECONDS: i64 = 10;
/// Seconds up to which the size of a cluster stretches the time between two looks.
const MAX_SCALED_POLL_SECONDS: i64 = 600;

/// What a look is decided on.
#[derive(Debug, Clone, Copy)]
pub struct Input<'a> {
    /// What [`Memory::wanted`] asked for.
    pub facts: &'a Facts,
    /// All reports, read before the facts.
    pub reports: &'a [MaintenanceReport],
    /// The settings.
    pub settings: &'a Settings,
    /// The leader's term.
    pub term: i64,
    /// Now.
    pub now: Timestamp,
}

/// What follows from a look. There is no way to express a cordon, an uncordon or a restart.
#[derive(Debug, Clone, PartialEq)]
pub struct Step {
    /// Reports with the status that they are to have; one without a uid is to be created first.
    pub reports: Vec<(MaintenanceReport, MaintenanceReportStatus)>,
    /// Boots that a report which is already written has proven.
    pub verified_boots: Vec<VerifiedBoot>,
    /// A report that is no longer kept.
    pub expired: Option<MaintenanceReport>,
    /// What gate `kubelet-reachability` says of a sweep, so that it is known since when.
    pub finding: Option<Finding>,
    /// Time until the next look.
    pub next_poll_in: Duration,
}

/// What one leader has seen so far.
#[derive(Debug, Clone, Default)]
pub struct MonitorState {
    outages: outages::Outages,
    settling: post_check::Settling,
    sweeps: sweep::Sweeps,
}

impl MonitorState {
    /// What the next look has to read.
    #[must_use]
    pub fn required_sources(
        &self,
        reports: &[MaintenanceReport],
        settings: &Settings,
        now: Timestamp,
    ) -> BTreeSet<SourceId> {
        let mut required = BTreeSet::from(BASE_SOURCES);
        if open(reports, ReportKind::PostCheck).is_some() {
            required.extend(sources(settings));
        }
        if self.sweeps.due_in(settings, now) == Some(0) {
            required.insert(SourceId::Matrix);
        }
        required
    }

    /// Decides. The memory that comes with the step holds once its reports are written.
    #[must_use]
    pub fn step(&self, input: &Input<'_>) -> (Step, Self) {
        let mut next = self.clone();
        let causes = causes::find(input, &mut next.outages);
        let checked = post_check::step(input, &causes, &mut next.settling);
        let (swept, finding) = next.sweeps.step(input, checked.as_ref().map(|(_, status)| status));
        let verified_boots = boots::to_annotate(input);
        let is_pending =
            next.settling.is_some() || checked.as_ref().is_some_and(|(_, status)| !reports::is_failed(status));
        let interval = if next.outages.has_new_miss(&self.outages) {
            1
        } else {
            input.poll_interval(is_pending || !verified_boots.is_empty())
        };
        let seconds = next.sweeps.due_in(input.settings, input.now).map_or(interval, |sweep| sweep.min(interval));
        let is_changed = |(report, status): &reports::Update| report.status.as_ref() != Some(status);
        let stamped = |(report, status)| (report, reports::stamp_status(status, input));
        let step = Step {
            reports: checked.into_iter().chain(swept).filter(is_changed).map(stamped).collect(),
            verified_boots,
            expired: reports::expired(input).cloned(),
            finding,
            next_poll_in: Duration::from_secs(seconds.max(1).unsigned_abs()),
        };
        (step, next)
    }

    /// What holds if the reports of the step that led to `next` cannot be written: who was seen away is still to be proven.
    pub fn retain_outages(&mut self, next: &Self) {
        let before = std::mem::replace(&mut self.outages, next.outages.clone());
        self.outages.restore(&before);
    }

    /// A look failed, at `unanswered` for want of a connection: nothing was whole without a break. Gives the time until
    /// the next.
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

impl<'a> Input<'a> {
    const fn post_check_input(&self) -> PostCheckInput<'a> {
        PostCheckInput { facts: self.facts, settings: self.settings, nodes: &[], is_dump: false, now: self.now }
    }

    fn node_count(&self) -> i64 {
        self.facts.nodes.good().count().try_into().unwrap_or(i64::MAX)
    }

    /// Seconds until the next look: a large cluster is not read all the time.
    fn poll_interval(&self, soon: bool) -> i64 {
        let (least, size) = (self.settings.monitor.look_seconds, self.node_count().min(MAX_SCALED_POLL_SECONDS));
        if soon { least.min(FAST_POLL_SECONDS).max(size / 10) } else { least.max(size) }
    }

    /// The nodes that a run has, and will prove or hold.
    fn in_flight(&self) -> BTreeSet<&'a str> {
        self.facts.maintenances.good().filter(|run| run.in_flight()).map(|run| run.node_name.as_str()).collect()
    }

    /// A run moves towards a deadline of its own: what is not whole meanwhile may be its doing, and is its to tell.
    fn is_run_active(&self) -> bool {
        let halted = || self.control(NO_NODE).is_some_and(|finding| finding.reason == Reason::Halted);
        self.facts.maintenances.good().any(|run| run.in_flight() && run.phase != Phase::Held) && !halted()
    }

    /// Halt, and the hold of a node.
    fn control(&self, node: &str) -> Option<Finding> {
        evaluate_at_settle(&self.post_check_input(), GateId::Control, node)
    }
}
