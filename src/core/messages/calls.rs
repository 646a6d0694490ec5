//! Calls the user once for each problem, although several notifications can describe it.
//!
//! A notification that needs the user lists its problems. It does not call a receiver that has recently *accepted* a
//! call for each of them. One problem more, a higher severity or a failed delivery makes it a call of its own.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeSet;

use jiff::Timestamp;

use super::Notification;
use crate::api::v1alpha1::{MaintenanceReport, OutboxEntry, open_entries};
use crate::api::{MessageKind, Problem, Status, after};
use crate::config::Severity;

/// Seconds after which a call is repeated as a reminder. A problem with daily reminders of its own never reaches it.
const RECENT_SECONDS: i64 = 36 * 3_600;
/// A notification with more problems lists none, and so always calls.
const MAX_PROBLEMS: usize = 20;

/// What identifies a problem across notifications.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ProblemKey(String);

impl ProblemKey {
    /// `object` is `Kind namespace/name`, as in evidence.
    pub(crate) fn new(reason: &str, object: &str) -> Self {
        Self(format!("{reason} {object}"))
    }

    pub(crate) fn overdue(node: &str) -> Self {
        Self::new(MessageKind::Overdue.as_str(), node)
    }

    /// An entry of the list of failures, by its key. Every alert that names it is about it.
    pub(crate) const fn of_failure(key: String) -> Self {
        Self(key)
    }

    /// Whatever the latest open call of an outbox is about.
    pub(crate) fn of_outbox(outbox: &[OutboxEntry]) -> Option<Self> {
        open_entries(outbox).rfind(|entry| entry.call().is_some()).map(|entry| Self(entry.id.clone()))
    }

    /// One for each problem that blocks, from the parts of each blocking finding. Empty unless all name their object.
    pub(crate) fn of_parts<'a>(findings: impl Iterator<Item = &'a [Problem]>) -> Vec<Self> {
        let mut keys = Vec::new();
        for parts in findings {
            let known = keys.len();
            for part in parts.iter().filter(|part| part.status >= Status::Unknown) {
                let Some(subject) = part.subject() else { return Vec::new() };
                keys.push(Self::new(part.reason.as_str(), &subject.object));
            }
            if keys.len() == known {
                return Vec::new();
            }
        }
        keys
    }
}

/// The earlier notifications whose problems may still last.
#[derive(Debug, Default)]
pub(crate) struct EarlierNotifications<'a> {
    open: Vec<&'a OutboxEntry>,
    /// Those of window reports, newest first. Nothing resolves them: a problem has ended when a report lacks it.
    windows: Vec<&'a OutboxEntry>,
    /// Those that report the end of a problem. If it returns, that is news, although an earlier call may still be open.
    ends: Vec<&'a OutboxEntry>,
}

impl<'a> EarlierNotifications<'a> {
    pub(crate) fn of_reports(reports: &'a [MaintenanceReport]) -> Self {
        let mut sent = Self::default();
        for report in reports {
            let Some(status) = &report.status else { continue };
            if report.spec.window.is_some() {
                sent.windows.extend(&status.outbox);
            } else {
                sent.open.extend(open_entries(&status.outbox));
            }
        }

        sent.windows.sort_by_cached_key(|entry| Reverse(entry.created_at.instant()));
        sent
    }

    pub(crate) fn and(mut self, outbox: &'a [OutboxEntry]) -> Self {
        self.open.extend(open_entries(outbox));
        self.ends.extend(outbox.iter().filter(|entry| entry.severity == Severity::Info.as_str()));
        self
    }

    /// The delivered calls for a problem that had at least this severity.
    fn about(&self, problem: &String, severity: Severity) -> Vec<&'a OutboxEntry> {
        let open = self.open.iter().copied().filter(|entry| is_call_about(entry, problem));
        let of_windows = self.windows.iter().copied().take_while(|entry| is_call_about(entry, problem));
        let ends =
            self.ends.iter().filter(|end| end.content.as_ref().is_some_and(|end| end.problems.contains(problem)));
        let ended = ends.filter_map(|end| end.created_at.instant()).max();
        open.chain(of_windows)
            .filter(|entry| severity != Severity::Critical || entry.severity == severity.as_str())
            .filter(|entry| !entry.delivered_to.is_empty() && entry.created_at.instant() > ended)
            .collect()
    }
}

fn is_call_about(entry: &OutboxEntry, problem: &String) -> bool {
    let Some(content) = entry.call() else { return false };
    let names_it = content.short.as_ref().is_some_and(|short| short.failures.contains(problem));
    entry.id == *problem || content.problems.contains(problem) || names_it
}

/// A window report that only repeated a call does not count, or nightly reports would put off the reminder for ever.
fn was_recently_called(receiver: &String, entries: &[&OutboxEntry], now: Timestamp) -> bool {
    entries.iter().any(|entry| {
        let only_repeated = entry.kind == MessageKind::Report.as_str() && entry.has_already_notified(receiver);
        let is_recent = entry.created_at.instant() > Some(after(now, -RECENT_SECONDS));
        is_recent && !only_repeated && entry.delivered_to.contains(receiver)
    })
}

impl Notification {
    /// Lists all the problems for which the notification needs the user.
    pub(crate) fn about(mut self, problems: impl IntoIterator<Item = ProblemKey>) -> Self {
        let problems: BTreeSet<ProblemKey> = problems.into_iter().collect();
        if problems.len() <= MAX_PROBLEMS {
            self.content.problems = problems.into_iter().map(|key| key.0).collect();
        }
        self
    }

    /// Notes the receivers that need no further call. For one whose call was long ago, it is a reminder.
    pub(crate) fn unless_notified(mut self, sent: &EarlierNotifications<'_>, now: Timestamp) -> Self {
        let earlier: Vec<_> = self.content.problems.iter().map(|problem| sent.about(problem, self.severity)).collect();
        if !self.content.needs_action || self.content.reminder || earlier.iter().any(Vec::is_empty) {
            return self;
        }

        let mut notified: BTreeSet<&String> = earlier.iter().flatten().flat_map(|entry| &entry.delivered_to).collect();
        notified
            .retain(|name| earlier.iter().all(|entries| entries.iter().any(|entry| entry.delivered_to.contains(name))));
        let (recent, due): (Vec<String>, Vec<String>) = notified
            .into_iter()
            .cloned()
            .partition(|name| earlier.iter().all(|entries| was_recently_called(name, entries, now)));

        self.content.already_notified = recent;
        match earlier.iter().flatten().filter_map(|entry| entry.created_at.instant()).min() {
            Some(since) if !due.is_empty() => self.reminder(since, now),
            _ => self,
        }
    }
}
