//! The context that `maint status` shows for the runs: windows and mode, kured's lock, and the request queue.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use maint_core::api::v1alpha1::Maintenance;
use maint_core::api::{Phase, Status, Trigger};
use maint_core::config::Mode;
use maint_core::facts::Facts;
use maint_core::health::HealthInput;
use maint_core::kured::{Gating, LockLocations, find_locks, inspect_lock};
use maint_core::scheduling::queue::Queue;

use super::StatusInput;
use crate::cli::output::lock::LockEntryReport;
use crate::cli::output::{Clock, WindowsReport, format_age};

/// Returns kured's locks; none if they cannot be read, which the health verdict reports.
pub(super) fn locks(facts: &Facts, now: Timestamp) -> Vec<LockEntryReport> {
    let LockLocations::Found(found) = find_locks(facts) else { return Vec::new() };
    // The read error is already reported. Without the nodes, every holder would appear to be a deleted node.
    let Some(_) = facts.nodes.known() else { return Vec::new() };
    let nodes: BTreeSet<&str> = facts.nodes.names().collect();
    let maintenances: Vec<_> = facts.maintenances.valid().collect();
    found
        .into_iter()
        .map(|position| {
            let seen = inspect_lock(&position, &nodes, &maintenances, now);
            LockEntryReport::new(position, seen)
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
        let when = holder.created.map_or_default(|at| format!(" for {}", format_age(at, now)));
        match &holder.maintenance {
            Some(maintenance) => format!("maint, run {maintenance}{when}"),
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

/// Returns the position, starting at 1, of each request in the queue, by name.
pub(super) fn queue_positions<'a>(cluster: &HealthInput<'a>) -> BTreeMap<&'a str, usize> {
    let HealthInput { facts, lease, settings, now, .. } = *cluster;
    let leader = lease.known().and_then(|lease| facts.leader_node(lease, settings, now));
    let queued = Queue::new(facts, settings, leader, now).queued();
    queued.into_iter().map(|request| request.metadata.name.as_str()).zip(1..).collect()
}

/// Whether this is a pending unattended request that gates block.
pub(super) fn is_blocked(maintenance: &Maintenance) -> bool {
    let is_blocked = maintenance.status.as_ref().is_some_and(|status| status.blocked_since.is_some());
    maintenance.phase() == Phase::Pending && maintenance.spec.trigger == Trigger::Unattended && is_blocked
}
