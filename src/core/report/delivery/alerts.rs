//! Derives Alertmanager alerts from an outbox.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::{is_resolved, is_void_instruction, urgency};
use crate::api::v1alpha1::OutboxEntry;
use crate::api::{MessageKind, after};
use crate::config::Severity;

/// Seconds for which a lasting problem fires unless it is renewed or resolved. An outage that also stops maint must not
/// look like a recovery.
const LASTING_SECONDS: i64 = 86_400;
/// Seconds for which the last notification of a finished run or report fires.
const ONE_OFF_SECONDS: i64 = 900;
/// Seconds by which an end is backdated. Alertmanager ignores an earlier end that is in the future by its own clock.
const SKEW_SECONDS: i64 = 60;
/// Seconds for which a resolution is repeated, as Alertmanager expects of its clients.
const REPEAT_SECONDS: i64 = 300;

/// The state of one alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AlertState<'a> {
    /// The latest notification about the problem.
    pub entry: &'a OutboxEntry,
    /// When the problem was first notified.
    pub starts_at: Timestamp,
    /// When the alert ends. It is resolved if this is not in the future.
    pub ends_at: Timestamp,
}

impl AlertState<'_> {
    /// Whether the alert has ended.
    pub fn is_resolved(&self, now: Timestamp) -> bool {
        self.ends_at <= now
    }
}

/// Until when the resolved alerts of an outbox are repeated, or `None` if that time has passed. It counts from the
/// latest notification or expiry, which every leader knows, or from `changed_at` if that is later.
pub fn repeat_until(outbox: &[OutboxEntry], changed_at: Option<Timestamp>, now: Timestamp) -> Option<Timestamp> {
    let queued = outbox.iter().filter_map(|entry| entry.created_at.instant());
    let expiries = outbox.iter().filter_map(|entry| entry.content.as_ref()?.expires_at.instant());
    let stored = queued.chain(expiries).filter(|at| *at <= after(now, SKEW_SECONDS));
    stored.chain(changed_at).max().map(|at| after(at, REPEAT_SECONDS)).filter(|until| now < *until)
}

/// One alert for each kind and severity of at least `min`, so a reminder updates the alert that it repeats. `open` is
/// whether the run or check is still going on.
pub fn alerts(outbox: &[OutboxEntry], min: Severity, open: bool, now: Timestamp) -> Vec<AlertState<'_>> {
    let mut groups: BTreeMap<(&str, Severity), Vec<(&OutboxEntry, bool)>> = BTreeMap::new();
    for (index, entry) in outbox.iter().enumerate() {
        if urgency(entry) >= min || entry.kind == MessageKind::Test.as_str() {
            let later = &outbox[index + 1..];
            let ended = is_resolved(later, entry) || is_void_instruction(entry, later, now);
            let fires = !ended && (open || later.is_empty());
            groups.entry((entry.kind.as_str(), urgency(entry))).or_default().push((entry, fires));
        }
    }
    let start = |entry: &OutboxEntry| entry.created_at.instant().map_or(now, |at| at.min(now));
    let mut alerts = Vec::new();
    for group in groups.values() {
        let firing: Vec<&OutboxEntry> = group.iter().filter(|(_, fires)| *fires).map(|(entry, _)| *entry).collect();
        if let (Some(&first), Some(&entry)) = (firing.first(), firing.last()) {
            let ends_at = after(now, if open { LASTING_SECONDS } else { ONE_OFF_SECONDS });
            alerts.push(AlertState { entry, starts_at: start(first), ends_at });
        } else if let (Some(&(first, _)), Some(&(entry, _))) = (group.first(), group.last()) {
            let starts_at = start(first);
            alerts.push(AlertState { entry, starts_at, ends_at: starts_at.max(after(now, -SKEW_SECONDS)) });
        }
    }
    alerts
}
