//! The trigger `[requests] reboot_required`. The monitor examines the hosts, and stores what it finds in `maint-state`.

use jiff::Timestamp;

use super::NodeTrigger;
use crate::api::host::REBOOT_REQUIRED;
use crate::api::v1alpha1::{MaintenanceSpec, MaintenanceStatus};
use crate::api::{FileOrigin, HostRecord, Outcome, RebootFile, RequestCause, Time, after};
use crate::config::Settings;
use crate::facts::{Facts, Node};
use crate::scheduling::windows::WindowState;

/// The seconds between two examinations of a host, and the same while its window is open.
const INTERVAL_SECONDS: i64 = 6 * 3600;
const OPEN_INTERVAL_SECONDS: i64 = 3600;
/// How long before its window a host is examined once more. It leaves time to repeat a failed attempt.
const LEAD_SECONDS: i64 = 900;

/// The file of the node's current boot.
fn current(facts: &Facts, node: &Node, settings: &Settings) -> Option<RebootFile> {
    if !settings.requests.reboot_required || node.is_ignored(settings) {
        return None;
    }
    let records = facts.host_records(settings);
    let record = records.of(node).filter(|record| !is_refuted(facts, node, record))?;
    record.reboot_file.clone().filter(|file| file.boot_id == node.boot_id)
}

/// The trigger, if the node has the file. With `is_spent`, one that requests nothing because of an earlier reboot.
pub(super) fn trigger(facts: &Facts, node: &Node, settings: &Settings, is_spent: bool) -> Option<NodeTrigger> {
    let file = current(facts, node, settings)?;
    if (file.origin == FileOrigin::EarlierBoot) != is_spent {
        return None;
    }
    Some(NodeTrigger {
        cause: RequestCause::RebootRequired,
        name: RequestCause::RebootRequired.as_str().to_owned(),
        reason: format!("{REBOOT_REQUIRED} exists on the node"),
    })
}

/// Whether the examination just before a run has found that the file behind its request was removed.
pub(crate) fn is_gone(spec: &MaintenanceSpec, status: &MaintenanceStatus) -> bool {
    let file = status.host.as_ref().and_then(|host| host.before.as_ref()?.reboot_required);
    spec.own_cause() == Some(RequestCause::RebootRequired) && file.is_some_and(|file| file.written_at.is_none())
}

/// Whether a request has ended for that reason since the monitor last saw the file, so that its record is outdated.
pub(crate) fn is_refuted(facts: &Facts, node: &Node, record: &HostRecord) -> bool {
    let examined = record.status.examined_at.as_ref().and_then(Time::instant);
    let mut own = facts.maintenances.valid().filter(|run| run.node_name == node.metadata.name);
    record.reboot_file.is_some()
        && own.any(|run| {
            run.request.cause == Some(RequestCause::RebootRequired)
                && run.outcome == Outcome::WishWithdrawn
                && run.ended() > examined
        })
}

/// The window that is open for the node, or about to open.
pub(crate) fn near_window(node: &Node, settings: &Settings, now: Timestamp) -> Option<String> {
    let occurrence = match settings.schedule_for(node).state(now) {
        WindowState::Open(open) => open.occurrence,
        WindowState::Closed(closed) => closed.next.filter(|next| next.starts_at <= after(now, LEAD_SECONDS))?,
    };
    Some(occurrence.id())
}

/// Whether the file must be read again, `age` seconds after the last examination. `window` is the [`near_window`].
pub(crate) fn is_due(record: &HostRecord, window: Option<&str>, age: i64) -> bool {
    window.map_or(age >= INTERVAL_SECONDS, |window| record.window != window || age >= OPEN_INTERVAL_SECONDS)
}
