//! The context that `maint status` shows for the runs: windows and mode, kured's lock, and the request queue.

use std::collections::BTreeSet;

use jiff::Timestamp;
use maint_core::api::record::Maintenance;
use maint_core::api::{Phase, Status, Trigger};
use maint_core::config::Mode;
use maint_core::facts::{Facts, Item, Observation};
use maint_core::kured::{Gating, LockLocations, find_locks, inspect_lock};
use maint_core::repeats::Repeats;

use super::super::lock::LockEntryReport;
use super::super::{Clock, WindowsReport, format_age};
use super::StatusInput;

/// Returns kured's locks; none if they cannot be read, which the health verdict reports.
pub(super) fn locks(facts: &Facts, now: Timestamp) -> Vec<LockEntryReport> {
    let LockLocations::Found(found) = find_locks(facts) else { return Vec::new() };
    let nodes: BTreeSet<&str> = match &facts.nodes {
        Observation::Known { value, .. } => value
            .iter()
            .filter_map(|item| match item {
                Item::Good(node) => Some(node.metadata.name.as_str()),
                Item::Malformed(bad) => bad.object.strip_prefix("Node "),
            })
            .collect(),
        // The read error is already reported. Without the nodes, every holder would appear to be a deleted node.
        _ => return Vec::new(),
    };
    let records: Vec<_> = facts.maintenances.good().collect();
    found
        .into_iter()
        .map(|place| {
            let seen = inspect_lock(&place, &nodes, &records, now);
            LockEntryReport::new(place, seen)
        })
        .collect()
}

/// Returns the status line for a lock. The health verdict says whether a holder is a problem.
pub(super) fn lock_line(lock: &LockEntryReport, now: Timestamp) -> (Status, String) {
    if lock.unreadable.is_some() || !lock.format_fits {
        return (Status::NotApplicable, "kured's lock: invalid".to_owned());
    }
    if lock.holders.is_empty() {
        return (Status::Pass, "kured's lock: free".to_owned());
    }
    let who = lock.holders.iter().map(|holder| {
        let when = holder.created.map(|at| format!(" for {}", format_age(at, now))).unwrap_or_default();
        match &holder.record {
            Some(record) => format!("maint, run {record}{when}"),
            None if holder.ours => format!("maint (unlisted run){when}"),
            None if holder.ghost => format!("{} (deleted node){when}", holder.name),
            None => format!("{}{when}", holder.name),
        }
    });
    (Status::NotApplicable, format!("kured's lock: held by {}", who.collect::<Vec<_>>().join("; ")))
}

/// Returns the windows, or `None` if the settings are unknown.
pub(super) fn schedule(input: &StatusInput<'_>) -> Option<WindowsReport> {
    input.configured.then(|| WindowsReport::new(input.cluster.settings, input.cluster.now, Clock::Machine))
}

/// Returns the status line for windows and mode.
pub(super) fn schedule_line(schedule: Option<&WindowsReport>, kured: Gating) -> (Status, String) {
    let Some(schedule) = schedule else {
        return (Status::NotApplicable, "windows and mode: unknown; pass --config FILE".to_owned());
    };
    let (severity, windows) = schedule.verdict();
    match schedule.mode {
        Mode::Observe => {
            let blocked = if kured == Gating::Gated { ", and kured is blocked" } else { "" };
            (Status::Warn, format!("mode observe: no unattended run starts{blocked}; window status {windows}"))
        }
        mode @ (Mode::Approve | Mode::Auto) => (severity, format!("mode {mode}; window status {windows}")),
    }
}

/// Returns the queue position, starting at 1, of each unattended request that is not blocked. The oldest starts first.
/// The leader's own node goes last regardless of age, which its status message explains.
pub(super) fn queue_positions<'a>(records: &'a [Maintenance], repeats: &Repeats<'_>) -> Vec<(&'a str, usize)> {
    let mut waiting: Vec<_> = records
        .iter()
        .filter(|record| is_unattended_request(record) && !is_skipped(record))
        .map(|record| {
            let created = record.metadata.creation_timestamp.as_ref().map(|time| time.0);
            (repeats.rank(&record.spec.node_name), created, record.metadata.name.as_deref().unwrap_or_default())
        })
        .collect();
    waiting.sort_unstable();
    waiting.into_iter().enumerate().map(|(index, (.., name))| (name, index + 1)).collect()
}

/// Whether this is a pending unattended request.
pub(super) fn is_unattended_request(record: &Maintenance) -> bool {
    record.phase() == Phase::Pending && record.spec.trigger == Trigger::Unattended
}

/// Whether gates block a request, so that later requests go first.
pub(super) fn is_skipped(record: &Maintenance) -> bool {
    is_unattended_request(record) && record.status.as_ref().is_some_and(|status| status.blocked_since.is_some())
}
