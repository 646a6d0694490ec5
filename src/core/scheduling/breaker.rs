//! The circuit breaker: after too many failed or held unattended runs in a row, none starts until a user resets it.
//! The runs of a roll count as unattended, but may still start.
//!
//! The breaker is the count in `maint-state`, plus the runs that are not stored there yet, minus those that the reset
//! in `maint-control` covers. A failure therefore counts at once, and still counts after its Maintenance is deleted. A
//! reset names the last failure that the user saw, so it needs no common clock and hides no later failure.
//!
//! A success clears only the failures from before its start, because a run that was already in flight does not show
//! that their cause is gone.

#[cfg(test)]
mod tests;

use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::failures::counts_as_unattended;
use crate::api::{Author, Document, NextStep, Outcome, Phase, after, names};
use crate::command;
use crate::config::{BreakerSettings, Settings};
use crate::facts::{Facts, MaintenanceSummary};
use crate::mutant;
use crate::text::{count, hash, list};

/// A time further ahead than this is invalid. Counting from it would disable the breaker.
const MAX_SKEW_SECONDS: i64 = 86_400;
/// The most runs that a message names.
const MAX_NAMES: usize = 5;

/// A run that the breaker counts.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FailedRun {
    /// When it failed or was held.
    pub at: Timestamp,
    /// Name of the Maintenance.
    #[serde(rename = "record")]
    pub maintenance: String,
    /// Its UID. A new Maintenance can have the name of a deleted one.
    pub uid: String,
    /// Name of the node.
    pub node: String,
    /// The outcome of a failed run, or `Held`.
    pub outcome: String,
}

impl fmt::Display for FailedRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.node, self.outcome)
    }
}

/// An unattended run that was verified and never held.
#[derive(Debug, Clone, Copy)]
struct Success {
    started: Timestamp,
    ended: Timestamp,
}

/// The state of the breaker, which is also the key `breaker` of ConfigMap `maint-state`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Breaker {
    /// The consecutive failures, oldest first.
    pub failed_runs: Vec<FailedRun>,
    /// The time of the failure that opened the breaker. `None` while it is closed.
    pub opened_at: Option<Timestamp>,
    /// Failures up to this time do not count, because a success or a reset has cleared them.
    pub counts_from: Option<Timestamp>,
}

impl Document for Breaker {
    const KIND: &'static str = names::STATE_BREAKER_KEY;
}

/// Key `breaker-reset` of ConfigMap `maint-control`: the last `maint breaker reset`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Reset {
    /// The user who reset the breaker.
    pub by: String,
    /// The API server's name for that user, if the client recorded it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,
    /// When, by the user's clock. It is only displayed.
    pub at: Timestamp,
    /// The time of the last failure that the reset covers.
    pub through: Option<Timestamp>,
    /// The hash of an unreadable stored state, which the reset discards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub discards: Option<String>,
}

impl Document for Reset {
    const KIND: &'static str = names::CONTROL_BREAKER_RESET_KEY;
}

/// A document of the breaker that cannot be used. It blocks like an open breaker.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{object}: data.{key} {problem}")]
pub struct Unreadable {
    /// `ConfigMap namespace/name`.
    pub object: String,
    /// The key of the document.
    pub key: &'static str,
    /// What is wrong with it.
    pub problem: String,
}

impl Breaker {
    /// The current state. It is closed and empty if the breaker is disabled. The caller checks [`is_known`].
    ///
    /// # Errors
    /// The stored state or the reset is invalid.
    pub fn from_facts(facts: &Facts, settings: &Settings, now: Timestamp) -> Result<Self, Unreadable> {
        if settings.breaker.is_off() {
            return Ok(Self::default());
        }
        let reset = Reset::last(facts, settings, now)?;
        let discarded = reset.as_ref().and_then(|reset| reset.discards.clone());
        let mut breaker = match stored(facts, settings, now) {
            Err(_) if discarded == state_hash(facts, settings) => Self::default(),
            stored => stored?,
        };
        let through = reset.and_then(|reset| reset.through);
        breaker.opened_at = breaker.opened_at.filter(|at| Some(*at) > through);
        breaker.counts_from = breaker.counts_from.max(through);
        for run in failed_runs(facts, now) {
            breaker.failed_runs.retain(|known| (&known.maintenance, &known.uid) != (&run.maintenance, &run.uid));
            breaker.failed_runs.push(run);
        }
        breaker.failed_runs.sort();
        if !breaker.is_open() {
            for success in successes(facts, now) {
                breaker.apply(success, settings.breaker.max_failed_runs);
            }
        }
        let (runs, from) = (&mut breaker.failed_runs, breaker.counts_from);
        runs.retain(|run| Some(run.at) > from);
        runs.drain(..runs.len().saturating_sub(BreakerSettings::MAX_FAILED_RUNS));
        // Only the failures that are stored decide, because a long history omits the others.
        let decisive = runs.get(settings.breaker.max_failed_runs - 1).map(|run| run.at);
        breaker.opened_at = breaker.opened_at.or(decisive);
        Ok(breaker)
    }

    /// Clears the failures from before the start of a success, unless they had reached the limit when it ended. A run
    /// that started after all of them still clears them: it could start only because the breaker was not enabled yet.
    /// The failures must be sorted.
    fn apply(&mut self, success: Success, limit: usize) {
        mutant!(SuccessClearsAll => self.counts_from = self.counts_from.max(Some(success.ended)));
        let up_to = |at: Option<Timestamp>| self.failed_runs.partition_point(|run| Some(run.at) <= at);
        let counted = self.failed_runs.get(up_to(self.counts_from)..up_to(Some(success.ended))).unwrap_or_default();
        if counted.len() < limit || counted.last().is_some_and(|run| run.at < success.started) {
            // Times are stored in seconds, so a failure in the second of the start may be the later event.
            self.counts_from = self.counts_from.max(Some(after(success.started, -1)));
        }
    }

    /// Whether no unattended run may start.
    pub const fn is_open(&self) -> bool {
        self.opened_at.is_some()
    }

    /// The failures as a statement.
    pub fn cause(&self) -> String {
        let runs = count(self.failed_runs.len(), "unattended run");
        format!("{runs} in a row did not succeed: {}", list(&self.failed_runs, MAX_NAMES))
    }

    /// The latest time in the state.
    fn latest(&self) -> Option<Timestamp> {
        self.failed_runs.iter().map(|run| run.at).max().max(self.opened_at).max(self.counts_from)
    }

    fn has_same_count(&self, other: &Self) -> bool {
        self.failed_runs == other.failed_runs && self.opened_at == other.opened_at
    }
}

impl Reset {
    /// Who reset the breaker.
    pub fn author(&self) -> Author {
        Author::new(&self.by, self.username.as_deref())
    }

    /// The reset that covers every failure in these facts, and whatever cannot be read.
    pub fn new(facts: &Facts, settings: &Settings, author: Author, now: Timestamp) -> Self {
        let stored = stored(facts, settings, now).ok();
        let earlier = Self::last(facts, settings, now).ok().flatten().and_then(|reset| reset.through);
        let recorded = failed_runs(facts, now).map(|run| run.at).max();
        let through = recorded.max(earlier).max(stored.as_ref().and_then(Breaker::latest));
        let Author { by, username } = author;
        let discards = if stored.is_none() { state_hash(facts, settings) } else { None };
        Self { by, username, at: now, through, discards }
    }

    /// The last reset, if any.
    ///
    /// # Errors
    /// It is invalid.
    pub fn last(facts: &Facts, settings: &Settings, now: Timestamp) -> Result<Option<Self>, Unreadable> {
        read(facts, settings, names::CONTROL_CONFIG_MAP, |reset: &Self| is_plausible(reset.through, now))
    }
}

/// Whether the facts are complete enough to determine the breaker.
pub fn is_known(facts: &Facts) -> bool {
    facts.config_maps.is_complete() && facts.maintenances.is_complete()
}

/// What a user does about an open breaker.
pub fn next_step() -> NextStep {
    NextStep::required("Fix the cause, then allow unattended runs again", command!("maint breaker reset"))
}

/// A change of the key `breaker` in `maint-state`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Update {
    /// The resourceVersion that was read; `None` if the ConfigMap does not exist.
    pub resource_version: Option<String>,
    /// The new value.
    pub text: String,
}

/// The write that persists `breaker`, unless the stored count is the same.
pub(crate) fn update(breaker: &Breaker, facts: &Facts, settings: &Settings, now: Timestamp) -> Option<Update> {
    if settings.breaker.is_off() || stored(facts, settings, now).is_ok_and(|old| old.has_same_count(breaker)) {
        return None;
    }
    let map = facts.config_map(settings, names::STATE_CONFIG_MAP);
    let resource_version = map.map(|map| map.metadata.resource_version.clone());
    Some(Update { resource_version, text: serde_json::to_string(breaker).ok()? })
}

/// When an unattended run failed or was held, if it did.
pub(crate) fn failed_at(run: &MaintenanceSummary) -> Option<Timestamp> {
    if !counts_as_unattended(run) {
        return None;
    }
    match run.held_at {
        None if run.phase == Phase::Failed => run.ended(),
        held_at => held_at,
    }
}

/// Whether an unattended run was verified and never held.
pub(crate) fn is_success(run: &MaintenanceSummary) -> bool {
    counts_as_unattended(run) && run.outcome == Outcome::Proven && run.held_at.is_none()
}

fn failed_runs(facts: &Facts, now: Timestamp) -> impl Iterator<Item = FailedRun> {
    facts.maintenances.valid().filter_map(move |run| {
        let at = failed_at(run)?;
        let outcome = if run.held_at.is_some() { Phase::Held.to_string() } else { run.outcome.to_string() };
        let (maintenance, uid, node) = (run.metadata.name.clone(), run.metadata.uid.clone(), run.node_name.clone());
        is_plausible(Some(at), now).then_some(FailedRun { at, maintenance, uid, node, outcome })
    })
}

/// The successes whose start is known, in the order in which they ended.
fn successes(facts: &Facts, now: Timestamp) -> Vec<Success> {
    let mut found = Vec::new();
    for run in facts.maintenances.valid().filter(|run| is_success(run)) {
        if let Some(started) = run.started_at
            && let Some(ended) = run.ended()
            && started <= ended
            && is_plausible(Some(ended), now)
        {
            found.push(Success { started, ended });
        }
    }
    found.sort_by_key(|run| (run.ended, run.started));
    found
}

fn is_plausible(at: Option<Timestamp>, now: Timestamp) -> bool {
    at <= Some(after(now, MAX_SKEW_SECONDS))
}

fn stored(facts: &Facts, settings: &Settings, now: Timestamp) -> Result<Breaker, Unreadable> {
    let stored = read(facts, settings, names::STATE_CONFIG_MAP, |stored: &Breaker| is_plausible(stored.latest(), now));
    stored.map(Option::unwrap_or_default)
}

fn state_hash(facts: &Facts, settings: &Settings) -> Option<String> {
    let text = facts.config_map(settings, names::STATE_CONFIG_MAP)?.data.get(Breaker::KIND)?;
    Some(format!("{:016x}", hash(text)))
}

fn read<T: Document>(
    facts: &Facts,
    settings: &Settings,
    name: &str,
    has_plausible_times: impl FnOnce(&T) -> bool,
) -> Result<Option<T>, Unreadable> {
    let Some(text) = facts.config_map(settings, name).and_then(|map| map.data.get(T::KIND)) else { return Ok(None) };
    let object = format!("ConfigMap {}/{name}", settings.namespace);
    let problem = match T::parse(text).map(|document| (has_plausible_times(&document), document)) {
        Ok((true, document)) => return Ok(Some(document)),
        Ok((false, _)) => "has a time more than a day in the future".to_owned(),
        Err(error) => error.to_string(),
    };
    Err(Unreadable { object, key: T::KIND, problem })
}
