//! The timetable of the next window of each pool: when each node would start, and which nodes would not.
//!
//! The forecast applies the rules of [`crate::scheduling`] to today's cluster and assumes that every run succeeds. It
//! decides nothing: each run still evaluates its gates when its turn comes.

mod durations;
#[cfg(test)]
mod tests;
mod timeline;

use jiff::Timestamp;
use serde::Serialize;

use super::Input;
use crate::api::after;
use crate::config::{Mode, Zone};
use crate::scheduling::roll::StartTimeout;
use crate::scheduling::windows::{Schedule, WindowState};

pub(crate) use durations::ESTIMATE_RUNS;
pub use durations::{Basis, Estimate};

/// What the timetable needs to know of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) node: String,
    pub(super) scope: String,
    pub(super) manual: bool,
    pub(super) uses_kured: bool,
    pub(super) by_itself: bool,
    /// The earliest start that the windows allow.
    pub(super) opens: Option<Timestamp>,
    /// The earliest start after every wait with a known end.
    pub(super) earliest: Option<Timestamp>,
    /// The node whose run must end first.
    pub(super) follows: Option<String>,
    /// The servers that must run its new k3s first.
    pub(super) servers: Vec<String>,
    /// Set for a pending manual request.
    pub(super) timeout: Option<StartTimeout>,
    /// Describes the blocker that ends last, of those that only delay the node.
    pub(super) delay: Option<String>,
    /// What keeps the node from starting in its window.
    pub(super) block: Option<(LeftOutCause, String)>,
}

/// The timetable.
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
    /// When it closes.
    pub ends_at: Timestamp,
    /// When the adjacent windows have closed too, or `None` if one is always open.
    #[serde(skip)]
    pub closes_at: Option<Timestamp>,
    /// The window's time zone.
    #[serde(skip)]
    pub time_zone: Zone,
}

impl NightWindow {
    /// The occurrence that is open at a time.
    pub(super) fn at(schedule: &Schedule<'_>, at: Timestamp) -> Option<Self> {
        let WindowState::Open(open) = schedule.state(at) else { return None };
        Some(Self {
            occurrence: open.occurrence.id(),
            starts_at: open.occurrence.starts_at,
            // An adjacent window is another occurrence, with its own limit and canary.
            latest_start: open.latest_start.min(after(open.occurrence.ends_at, -1)),
            ends_at: open.occurrence.ends_at,
            closes_at: schedule.period_at(at).and_then(|period| period.ends_at),
            time_zone: open.occurrence.zone,
        })
    }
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
    LeftOutCause, "obstacle", {
        /// A gate or the drain blocks it.
        Blocked = "blocked",
        /// The mode is `observe`, or the node has no approval.
        Mode = "mode",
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
    pub reason: LeftOutCause,
    /// When a timeout is expected to end its manual request: its own, or an earlier one in its roll.
    #[serde(skip)]
    pub times_out_at: Option<Timestamp>,
    /// A description for users.
    pub message: String,
}

/// Forecasts the runs of these nodes, which must be in queue order.
pub(super) fn night(input: &Input<'_>, entries: &[Entry]) -> Night {
    timeline::forecast(input, entries)
}
