//! The context that `maint status` shows for the runs: windows and mode, kured's lock, and the request queue.

use std::collections::BTreeSet;

use jiff::Timestamp;
use maint_core::api::record::Maintenance;
use maint_core::api::{Phase, Status, Trigger};
use maint_core::config::Mode;
use maint_core::facts::{Item, Observation};
use maint_core::kured::{LockLocations, find_locks, inspect_lock};

use super::super::lock::LockEntryReport;
use super::super::{Clock, WindowsReport, format_age};
use super::StatusInput;

/// Returns kured's locks. Read errors are added to `unread`.
pub(super) fn locks(input: &StatusInput<'_>, now: Timestamp, unread: &mut Vec<String>) -> Vec<LockEntryReport> {
    let found = match find_locks(input.facts) {
        LockLocations::Found(found) => found,
        LockLocations::NotInstalled => return Vec::new(),
        LockLocations::Unreadable(why) => {
            unread.push(format!("kured's lock: {why}"));
            return Vec::new();
        }
    };
    let nodes: BTreeSet<&str> = match &input.facts.nodes {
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
    let records: Vec<_> = input.facts.maintenances.good().collect();
    found
        .into_iter()
        .map(|place| {
            let seen = inspect_lock(&place, &nodes, &records, now);
            LockEntryReport::new(place, seen)
        })
        .collect()
}

/// Returns the status line for a lock.
pub(super) fn lock_line(lock: &LockEntryReport, now: Timestamp) -> (Status, String) {
    let place = format!("DaemonSet {}/{}", lock.namespace, lock.daemon_set);
    if lock.unreadable.is_some() || !lock.format_fits {
        let line = format!("kured's lock: STUCK on {place}: {}; see: maint lock show", lock.consequence);
        return (Status::Block, line);
    }
    if lock.holders.is_empty() {
        return (Status::Pass, format!("kured's lock: free ({place})"));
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
    let who = who.collect::<Vec<_>>().join("; ");
    let ghost = lock.holders.iter().any(|holder| holder.ghost);
    let severity = if ghost { Status::Warn } else { Status::NotApplicable };
    let look = if ghost { "; see: maint lock show" } else { "" };
    (severity, format!("kured's lock: held by {who} ({place}){look}"))
}

/// Returns the windows, or `None` if no configuration was supplied.
pub(super) fn schedule(input: &StatusInput<'_>, now: Timestamp) -> Option<WindowsReport> {
    input.configured.then(|| WindowsReport::new(input.settings, now, Clock::Machine))
}

/// Returns the status line for windows and mode.
pub(super) fn schedule_line(schedule: Option<&WindowsReport>, namespace: &str) -> (Status, String) {
    let Some(schedule) = schedule else {
        let line = format!(
            "windows and mode: unknown without the leader's configuration; use --config FILE, or kubectl -n \
             {namespace} exec deploy/maint -- /maint status"
        );
        return (Status::NotApplicable, line);
    };
    let (severity, windows) = schedule.verdict();
    match schedule.mode {
        Mode::Observe => (
            Status::Warn,
            format!("mode observe: no unattended run starts, and kured is blocked; window status {windows}"),
        ),
        Mode::Auto => (severity, format!("mode auto; window status {windows}")),
    }
}

/// Returns the queue position, starting at 1, of each unattended request that is not blocked. The oldest starts first.
/// The leader's own node goes last regardless of age, which its status message explains.
pub(super) fn queue_positions(records: &[Maintenance]) -> Vec<(&str, usize)> {
    let mut waiting: Vec<_> = records
        .iter()
        .filter(|record| is_unattended_request(record) && !is_skipped(record))
        .map(|record| {
            let created = record.metadata.creation_timestamp.as_ref().map(|time| time.0);
            (created, record.metadata.name.as_deref().unwrap_or_default())
        })
        .collect();
    waiting.sort_unstable();
    waiting.into_iter().enumerate().map(|(index, (_, name))| (name, index + 1)).collect()
}

/// Whether this is a pending unattended request.
pub(super) fn is_unattended_request(record: &Maintenance) -> bool {
    record.phase() == Phase::Pending && record.spec.trigger == Trigger::Unattended
}

/// Whether gates block a request, so that later requests go first.
pub(super) fn is_skipped(record: &Maintenance) -> bool {
    is_unattended_request(record) && record.status.as_ref().is_some_and(|status| status.blocked_since.is_some())
}
