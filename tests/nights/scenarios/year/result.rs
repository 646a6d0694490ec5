//! The result of a year.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use serde_json::Value;

use crate::apiserver::object;
use crate::faults::FaultKind;
use crate::invariants::views::phase;
use crate::invariants::{History, Violation};
use crate::scenarios::SimulationResult;

/// The result of a year.
#[derive(Debug, Default)]
pub struct YearResult {
    /// The violated invariants.
    pub violations: Vec<Violation>,
    /// The failed checks that span windows.
    pub problems: Vec<String>,
    /// Phase and outcome of each run.
    pub ends: Vec<String>,
    /// What the year covered, and the peaks of what it measured.
    pub figures: BTreeMap<&'static str, u64>,
    /// How often each fault took effect.
    pub kinds: BTreeMap<FaultKind, u64>,
    /// The hash of the trace.
    pub hash: u64,
    /// The number of steps.
    pub steps: usize,
    /// The duration in seconds.
    pub seconds: i64,
    /// The part of the duration in which the cluster ran.
    pub simulated_seconds: i64,
    /// The piece of history in which a check failed.
    pub failed_history: History,
    pub(super) diary: Vec<(Timestamp, String)>,
}

impl YearResult {
    /// Whether no check has failed.
    pub const fn has_passed(&self) -> bool {
        self.violations.is_empty() && self.problems.is_empty()
    }

    /// The incidents and runs, and the figures.
    pub fn details(&self) -> String {
        let mut diary: Vec<_> = self.diary.iter().collect();
        diary.sort_by_key(|(at, _)| *at);
        let diary = diary.into_iter().map(|(at, what)| format!("{} {what}", object::seconds(*at)));
        let figures = self.figures.iter().map(|(name, value)| format!("{name}: {value}"));
        let hours = format!("hours simulated: {} of {}", self.simulated_seconds / 3600, self.seconds / 3600);
        diary.chain(figures).chain([hours]).collect::<Vec<_>>().join("\n")
    }

    pub(super) fn note(&mut self, at: Timestamp, what: &str) {
        self.diary.push((at, what.trim_end().to_owned()));
    }

    pub(super) fn count(&mut self, name: &'static str) {
        *self.figures.entry(name).or_default() += 1;
    }

    pub(super) fn peak(&mut self, name: &'static str, value: u64) {
        let peak = self.figures.entry(name).or_default();
        *peak = value.max(*peak);
    }

    /// Adds a checked piece of history. After a failure, the diary gets the timelines of the runs that it changed.
    pub(super) fn add(&mut self, piece: SimulationResult<()>, runs: &[Arc<Value>]) {
        self.steps += piece.history.steps.len();
        (self.violations, self.kinds, self.hash) = (piece.violations, piece.kinds, piece.hash);
        let (Some(last), false) = (piece.history.steps.last(), self.has_passed()) else { return };
        let is_old = |run: &Arc<Value>| piece.history.initial.values().any(|old| Arc::ptr_eq(old, run));
        for run in runs.iter().filter(|run| phase(run) == "Pending" || !is_old(run)) {
            let name = object::name(run);
            for entry in run["status"]["timeline"].as_array().into_iter().flatten() {
                let what = format!("{name} {}: {}", object::text(entry, "/phase"), object::text(entry, "/message"));
                self.note(object::time(entry, "/at").unwrap_or(last.at), &what);
            }
            self.note(last.at, &format!("{name} is {}: {}", phase(run), object::text(run, "/status/message")));
        }
        self.failed_history = piece.history;
    }
}
