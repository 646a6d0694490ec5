//! What the leader does between runs: the post-check that nobody asked for, and the slow sweep of the matrix. Pure.
//!
//! ```text
//! reports + facts ──> causes ──> post_check ──> report: running, red, clear ──> boots: `maint.dev/proven`
//!                 └────────────> sweep ───────> report: broken, healed
//! ```
//!
//! What must outlive a leader is in the reports. [`Memory`] has what was seen from one look to the next; a new leader
//! begins without it and so watches for longer. Why so: `runbooks/decisions/0024-between-runs.md`.

mod away;
mod boots;
mod causes;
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
use crate::post_check::{Asked, ask_gate, sources};

pub use boots::Proof;
pub use reports::{acceptance, is_ours, open, verdict_of};

/// What every look reads: whether something came back, whether a run did that, whether a person said halt.
const GLANCE: [SourceId; 4] = [SourceId::Nodes, SourceId::ApiServers, SourceId::Maintenances, SourceId::ConfigMaps];
/// Seconds between two looks while somebody waits for the answer.
const SOON_SECONDS: i64 = 10;
/// Seconds up to which the size of a cluster stretches the time between two looks.
const SLOWEST_SECONDS: i64 = 600;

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
    pub proofs: Vec<Proof>,
    /// A report that is no longer kept.
    pub expired: Option<MaintenanceReport>,
    /// What gate `kubelet-reachability` says of a sweep, so that it is known since when.
    pub finding: Option<Finding>,
    /// Time until the next look.
    pub again_in: Duration,
}

/// What one leader has seen so far.
#[derive(Debug, Clone, Default)]
pub struct Memory {
    away: away::Away,
    settling: post_check::Settling,
    sweeps: sweep::Sweeps,
}

impl Memory {
    /// What the next look has to read.
    #[must_use]
    pub fn wanted(&self, reports: &[MaintenanceReport], settings: &Settings, now: Timestamp) -> BTreeSet<SourceId> {
        let mut wanted = BTreeSet::from(GLANCE);
        if open(reports, ReportKind::PostCheck).is_some() {
            wanted.extend(sources(settings));
        }
        if self.sweeps.due_in(settings, now) == Some(0) {
            wanted.insert(SourceId::Matrix);
        }
        wanted
    }

    /// Decides. The memory that comes with the step holds once its reports are written.
    #[must_use]
    pub fn step(&self, input: &Input<'_>) -> (Step, Self) {
        let mut next = self.clone();
        let causes = causes::find(input, &mut next.away);
        let checked = post_check::step(input, &causes, &mut next.settling);
        let (swept, finding) = next.sweeps.step(input, checked.as_ref().map(|(_, status)| status));
        let proofs = boots::proofs(input);
        let is_awaited =
            next.settling.is_some() || checked.as_ref().is_some_and(|(_, status)| !reports::is_red(status));
        let pace = if next.away.raised_a_doubt(&self.away) { 1 } else { input.pace(is_awaited || !proofs.is_empty()) };
        let seconds = next.sweeps.due_in(input.settings, input.now).map_or(pace, |sweep| sweep.min(pace));
        let is_news = |(report, status): &reports::Update| report.status.as_ref() != Some(status);
        let signed = |(report, status)| (report, reports::signed(status, input));
        let step = Step {
            reports: checked.into_iter().chain(swept).filter(is_news).map(signed).collect(),
            proofs,
            expired: reports::expired(input).cloned(),
            finding,
            again_in: Duration::from_secs(seconds.max(1).unsigned_abs()),
        };
        (step, next)
    }

    /// What holds if the reports of the step that led to `next` cannot be written: who was seen away is still to be proven.
    pub fn keep_sightings(&mut self, next: &Self) {
        let before = std::mem::replace(&mut self.away, next.away.clone());
        self.away.restore(&before);
    }

    /// A look failed, at `unanswered` for want of a connection: nothing was whole without a break. Gives the time until
    /// the next.
    pub fn interrupted(&mut self, unanswered: Option<Timestamp>) -> Duration {
        let before = self.away.clone();
        self.settling = None;
        self.sweeps.interrupted();
        if let Some(now) = unanswered {
            self.away.nobody_answers(now);
        }
        Duration::from_secs(if self.away.raised_a_doubt(&before) { 1 } else { SOON_SECONDS.unsigned_abs() })
    }
}

impl<'a> Input<'a> {
    const fn asked(&self) -> Asked<'a> {
        Asked { facts: self.facts, settings: self.settings, nodes: &[], is_dump: false, now: self.now }
    }

    fn size(&self) -> i64 {
        self.facts.nodes.good().count().try_into().unwrap_or(i64::MAX)
    }

    /// Seconds until the next look: a large cluster is not read all the time.
    fn pace(&self, soon: bool) -> i64 {
        let (least, size) = (self.settings.monitor.look_seconds, self.size().min(SLOWEST_SECONDS));
        if soon { least.min(SOON_SECONDS).max(size / 10) } else { least.max(size) }
    }

    /// The nodes that a run has, and will prove or hold.
    fn in_flight(&self) -> BTreeSet<&'a str> {
        self.facts.maintenances.good().filter(|run| run.in_flight()).map(|run| run.node_name.as_str()).collect()
    }

    /// A run moves towards a deadline of its own: what is not whole meanwhile may be its doing, and is its to tell.
    fn a_run_is_at_work(&self) -> bool {
        let halted = || self.control(NO_NODE).is_some_and(|finding| finding.reason == Reason::Halted);
        self.facts.maintenances.good().any(|run| run.in_flight() && run.phase != Phase::Held) && !halted()
    }

    /// Halt, and the hold of a node.
    fn control(&self, node: &str) -> Option<Finding> {
        ask_gate(&self.asked(), GateId::Control, node)
    }
}
