//! Notifications that did not arrive, and receivers that the leader cannot load.
//!
//! A critical notification that no receiver accepted counts while its run or check is unresolved, and for a day after
//! the last attempt. Any other failure counts for a day, or until its receiver accepts a later notification or a test.

use std::collections::BTreeMap;

use super::{DAY, HealthEntry, HealthInput, Level, MINUTE, ProblemKind};
use crate::api::NextStep;
use crate::api::v1alpha1::{OutboxEntry, PendingDelivery};
use crate::command;
use crate::monitor::is_open_report;
use crate::state::receivers::{ReceiverKeys, ReceiverState, TestResult};
use crate::text::count;

/// How long a new notification may take, including its first two retries.
const GRACE_SECONDS: i64 = MINUTE;

pub(super) fn problems(input: &HealthInput<'_>) -> Vec<HealthEntry> {
    let keys = ReceiverKeys::from_facts(input.facts, input.settings);
    let mut problems: Vec<HealthEntry> =
        keys.as_ref().and_then(|keys| unloadable(&keys.receivers)).into_iter().collect();
    problems.extend(undelivered(input, keys.as_ref().and_then(|keys| keys.result.as_ref())));
    problems
}

fn next() -> NextStep {
    NextStep::required("Fix the receiver, then test it", command!("maint notify test"))
}

fn unloadable(receivers: &[ReceiverState]) -> Option<HealthEntry> {
    let mut details = Vec::new();
    for receiver in receivers {
        if let Some(error) = &receiver.error {
            details.push(format!("{}: {error}", receiver.name));
        }
    }
    if details.is_empty() {
        return None;
    }

    let level = if details.len() == receivers.len() { Level::Broken } else { Level::Warning };
    let summary = format!("CANNOT NOTIFY: the leader cannot load {}", count(details.len(), "receiver"));
    Some(HealthEntry { details, ..HealthEntry::new(ProblemKind::NotDelivered, level, summary, next()) })
}

fn undelivered(input: &HealthInput<'_>, test: Option<&TestResult>) -> Vec<HealthEntry> {
    // Each notification, and whether its subject is unresolved.
    let mut entries: Vec<(&OutboxEntry, bool)> = Vec::new();
    for maintenance in input.maintenances {
        let is_open = !maintenance.phase().is_terminal();
        entries.extend(maintenance.status.iter().flat_map(|status| &status.outbox).map(|entry| (entry, is_open)));
    }
    for report in input.reports {
        let is_open = is_open_report(report);
        entries.extend(report.status.iter().flat_map(|status| &status.outbox).map(|entry| (entry, is_open)));
    }
    entries.sort_by_cached_key(|(entry, _)| entry.created_at.instant());

    let mut lost = Vec::new();
    let mut failing: BTreeMap<&str, &OutboxEntry> = BTreeMap::new();
    for (entry, is_open) in entries {
        for receiver in &entry.delivered_to {
            failing.remove(receiver.as_str());
        }
        if !input.is_older(entry.created_at.instant(), GRACE_SECONDS) {
            continue;
        }
        let failed: Vec<&PendingDelivery> =
            entry.pending.iter().filter(|pending| has_failed_recently(input, pending)).collect();
        if entry.severity == "critical" && !entry.is_handled() && (is_open || !failed.is_empty()) {
            lost.push(entry);
        }
        for pending in failed {
            if !test.is_some_and(|test| has_passed_later(test, pending)) {
                failing.insert(&pending.receiver, entry);
            }
        }
    }
    if let Some(first) = lost.first() {
        let summary = format!("NOT DELIVERED: {}", count(lost.len(), "critical notification"));
        // A receiver gets a run's notifications in order, so the error may be that of an earlier one.
        let error = lost.iter().chain(failing.values()).map(|entry| &entry.last_error).find(|error| !error.is_empty());
        let problem = HealthEntry::new(ProblemKind::NotDelivered, Level::Broken, summary, next());
        return vec![
            problem.detail(error.map_or("no receiver was tried", String::as_str)).since(first.created_at.instant()),
        ];
    }
    failing.into_iter().map(|(receiver, entry)| failing_receiver(receiver, entry)).collect()
}

fn has_failed_recently(input: &HealthInput<'_>, pending: &PendingDelivery) -> bool {
    pending.attempts > 0 && !pending.obsolete && !input.is_older(pending.last_attempt_at.instant(), DAY)
}

/// Whether the receiver has accepted the test after the last attempt of this delivery.
fn has_passed_later(test: &TestResult, pending: &PendingDelivery) -> bool {
    test.at.instant() > pending.last_attempt_at.instant()
        && test.receivers.iter().any(|receiver| receiver.name == pending.receiver && receiver.error.is_none())
}

fn failing_receiver(receiver: &str, entry: &OutboxEntry) -> HealthEntry {
    let summary = format!("NOT DELIVERED: receiver {receiver} fails");
    let own = entry.pending.iter().find(|pending| pending.receiver == receiver);
    let error = own.map_or("", |pending| &pending.last_error);
    HealthEntry::new(ProblemKind::NotDelivered, Level::Warning, summary, next()).detail(error)
}
