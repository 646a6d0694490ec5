//! Forecasts the next window of each pool: when each node would start, and which nodes would not.
//!
//! The forecast applies the rules of [`crate::scheduling`] to today's cluster and assumes that every run succeeds. It
//! decides nothing: each run still evaluates its gates when its turn comes.

mod durations;
mod requested;
#[cfg(test)]
mod tests;
mod timeline;

use jiff::Timestamp;
use serde::Serialize;

use super::{Input, Preview};
use crate::api::{Action, Finding, GateId, Reason, Trigger, Verdict};
use crate::config::{Mode, Zone};

pub(crate) use durations::ESTIMATE_RUNS;
pub use durations::{Basis, Estimate};
pub use requested::{NewRequest, add_queue_delays};

/// What the forecast needs to know of a node's [`Preview`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Entry {
    node: String,
    scope: String,
    manual: bool,
    uses_kured: bool,
    by_itself: bool,
    /// The earliest start that the windows allow.
    earliest: Option<Timestamp>,
    /// What blocks the node now, apart from the windows and the mode.
    block: Option<String>,
    /// The same, if another node's run cannot be the cause.
    own_block: Option<String>,
}

impl Entry {
    /// Summarizes a preview.
    pub fn of(preview: &Preview) -> Self {
        let is_forecast = |finding: &&Finding| {
            (finding.gate == GateId::Window && finding.reason != Reason::ClockSkew)
                || matches!(finding.reason, Reason::ObserveMode | Reason::ApprovalRequired)
        };
        let blocking = || preview.findings.iter().filter(|finding| finding.blocks() && !is_forecast(finding));
        let describe = |finding: &Finding| format!("blocked by {} ({})", finding.gate, finding.reason);
        let drain = match preview.drain.as_ref().map(super::Drain::verdict) {
            Some(Verdict::Blocked) => Some("has pods that can never be evicted".to_owned()),
            Some(Verdict::Unknown) => Some("its drain is unknown".to_owned()),
            Some(Verdict::Clear) | None => None,
        };
        let own = blocking().find(|finding| matches!(finding.gate, GateId::Control | GateId::Target)).map(describe);
        let own_block = own.or(drain);
        Self {
            node: preview.node.clone(),
            scope: preview.scope.name.clone(),
            manual: preview.trigger == Trigger::Manual,
            uses_kured: preview.acts.action == Some(Action::Kured),
            by_itself: preview.begins.by_itself,
            earliest: preview.begins.at,
            block: own_block.clone().or_else(|| blocking().next().map(describe)),
            own_block,
        }
    }
}

/// The forecast.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Night {
    /// The window occurrences that it covers.
    pub windows: Vec<NightWindow>,
    /// The runs, by start time.
    pub runs: Vec<NightRun>,
    /// When the last run would end.
    pub ends_at: Option<Timestamp>,
    /// The nodes that would not start, in queue order.
    pub left_out: Vec<LeftOut>,
    /// The mode, which explains the runs that do not start by themselves.
    #[serde(skip)]
    pub mode: Mode,
    /// Whether pools are configured.
    #[serde(skip)]
    pub has_pools: bool,
}

/// A window occurrence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NightWindow {
    /// The window name and date.
    #[serde(rename = "opening")]
    pub occurrence: String,
    /// When it opens.
    pub starts_at: Timestamp,
    /// The latest start of a run.
    pub latest_start: Timestamp,
    /// The window's time zone.
    #[serde(skip)]
    pub time_zone: Zone,
}

/// An expected run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NightRun {
    /// The node.
    pub node: String,
    /// Its pool.
    pub pool: Option<String>,
    /// Its zone, if its pool uses zones.
    pub zone: Option<String>,
    /// Whether the other nodes of its pool wait until it has succeeded and soaked.
    pub canary: bool,
    /// Counts from 1. Each run overlaps with an earlier run of its group, and with no run of another group.
    pub group: usize,
    /// The window occurrence; `None` for a manual run.
    #[serde(rename = "opening")]
    pub occurrence: Option<String>,
    /// Whether it starts without an operator.
    pub by_itself: bool,
    /// The expected start.
    pub starts_at: Timestamp,
    /// The expected end.
    pub ends_at: Timestamp,
    /// The expected duration.
    pub duration: Estimate,
}

crate::api::names! {
    /// Why a node would not start.
    Obstacle, "obstacle", {
        /// A gate or the drain blocks it now.
        Blocked = "blocked",
        /// No window allows its run.
        NoWindow = "no-window",
        /// It may start only in a later window than the other nodes of its pool.
        LaterWindow = "later-window",
        /// `max_nodes_per_window` nodes start before it.
        WindowFull = "window-full",
        /// The latest start passes before its turn comes.
        NoTime = "no-time",
    }
}

/// A node that would not start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LeftOut {
    /// The node.
    pub node: String,
    /// The category.
    pub reason: Obstacle,
    /// A description for users.
    pub message: String,
}

/// Forecasts the runs of these nodes, which must be in queue order.
pub fn night(input: &Input<'_>, entries: &[Entry]) -> Night {
    timeline::forecast(input, entries)
}
