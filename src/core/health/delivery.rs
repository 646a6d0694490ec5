//! Notifications that did not arrive.
//!
//! A critical notification that no receiver accepted counts while its run or check is unresolved, and for a day after
//! the last attempt. Any other failure counts for a day, or until its receiver accepts a later notification.

use std::collections::BTreeMap;

use super::{DAY, HealthInput, Level, MINUTE, Problem, ProblemKind};
use crate::api::record::{OutboxEntry, PendingDelivery};
use crate::api::{NextStep, Verdict};
use crate::monitor::{is_monitor_report, verdict_of};
use crate::text::count;

/// How long a new notification may take, including its first two retries.
const GRACE_SECONDS: i64 = MINUTE;

pub(super) fn problems(input: &HealthInput<'_>) -> Vec<Problem> {
    // Each notification, and whether its subject is unresolved.
    let mut entries: Vec<(&OutboxEntry, bool)> = Vec::new();
    for record in input.records {
        let is_open = !record.phase().is_terminal();
        entries.extend(record.status.iter().flat_map(|status| &status.outbox).map(|entry| (entry, is_open)));
    }
    for report in input.reports {
        let is_open = is_monitor_report(report) && verdict_of(report) != Some(Verdict::Clear);
        entries.extend(report.status.iter().flat_map(|status| &status.outbox).map(|entry| (entry, is_open)));
    }
    entries.sort_by_cached_key(|(entry, _)| entry.created_at.instant());
    let is_recent =
        |pending: &PendingDelivery| pending.attempts > 0 && !input.is_older(pending.last_attempt_at.instant(), DAY);
    let mut lost = Vec::new();
    let mut failing: BTreeMap<&str, &OutboxEntry> = BTreeMap::new();
    for (entry, is_open) in entries {
        for receiver in &entry.delivered_to {
            failing.remove(receiver.as_str());
        }
        if !input.is_older(entry.created_at.instant(), GRACE_SECONDS) {
            continue;
        }
        let failed: Vec<&PendingDelivery> = entry.pending.iter().filter(|pending| is_recent(pending)).collect();
        if entry.severity == "critical" && entry.delivered_to.is_empty() && (is_open || !failed.is_empty()) {
            lost.push(entry);
        }
        failing.extend(failed.into_iter().map(|pending| (pending.receiver.as_str(), entry)));
    }
    let next = || NextStep::required("Fix the receiver, then test it", "maint notify test");
    if let Some(first) = lost.first() {
        let summary = format!("NOT DELIVERED: {}", count(lost.len(), "critical notification"));
        // A receiver gets a run's notifications in order, so the error may be that of an earlier one.
        let error = lost.iter().chain(failing.values()).map(|entry| &entry.last_error).find(|error| !error.is_empty());
        let problem = Problem::new(ProblemKind::NotDelivered, Level::Broken, summary, next());
        return vec![
            problem.detail(error.map_or("no receiver was tried", String::as_str)).since(first.created_at.instant()),
        ];
    }
    let problem = |(receiver, entry): (&str, &OutboxEntry)| {
        let summary = format!("NOT DELIVERED: receiver {receiver} fails");
        Problem::new(ProblemKind::NotDelivered, Level::Warning, summary, next()).detail(&entry.last_error)
    };
    failing.into_iter().map(problem).collect()
}
