//! Builds notifications and queues them in the outbox of a Maintenance or a report.
//!
//! A warning or critical notification is *open* until a later one lists it in `resolves`. A reminder repeats an open
//! notification under a new ID and replaces it, so an outbox has one open notification for each problem.

pub(crate) mod alerts;
pub(crate) mod api_outage;
pub(crate) mod blockers;
mod calls;
mod failures;
pub(crate) mod host_data;
pub(crate) mod monitor;
pub(crate) mod post_check;
pub(crate) mod run;
mod short;
pub(crate) mod shutdown;
#[cfg(test)]
mod tests;
pub(crate) mod waiting;
pub(crate) mod window;
pub(crate) mod window_results;

use jiff::Timestamp;

use crate::api::stored_text::{self, REMINDER};
use crate::api::v1alpha1::{Content, DowntimeStatus, OutboxEntry, ShortForm, is_resolved};
use crate::api::{Attention, Explanation, MessageKind, NextStep, Time};
use crate::config::Severity;
use crate::mutant;
use crate::text::command::{Command, plain};
use crate::text::{duration, lowercase_first, sanitize, shorten};

pub(crate) use calls::{EarlierNotifications, ProblemKey};
pub(crate) use short::{OtherProblem, SUBJECT_CHARACTERS};

/// Maximum number of entries in an outbox.
const MAX_OUTBOX: usize = 40;
/// Maximum number of lines in a notification, and of characters in a line.
const MAX_LINES: usize = 16;
const MAX_LINE_CHARS: usize = 400;
/// Maximum number of workloads in a notification's `downtime`.
const MAX_WORKLOADS: usize = 20;
/// The second line of the text of a notification that needs the user.
pub(crate) const ACTION_NEEDED: &str = "Action needed";

/// A notification that is not queued yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Notification {
    pub(crate) kind: MessageKind,
    pub(crate) severity: Severity,
    pub(crate) content: Content,
    /// Further problems that its short form must name, whichever failure leads it.
    pub(crate) others: Vec<OtherProblem>,
    /// The message of a report that stores it, if that is not the headline.
    summary: Option<String>,
}

impl Notification {
    pub(crate) fn new(kind: MessageKind, severity: Severity, headline: impl Into<String>) -> Self {
        let content = Content { headline: headline.into(), ..Content::default() };
        Self { kind, severity, summary: None, content, others: Vec::new() }
    }

    /// Restores a queued notification without the marks of a reminder.
    pub(crate) fn from_entry(entry: &OutboxEntry) -> Option<Self> {
        let mut restored = Self::new(entry.kind.parse().ok()?, entry.severity.parse().ok()?, "");
        let content = entry.content.clone()?;
        restored.content = Content { resolves: Vec::new(), reminder: false, already_notified: Vec::new(), ..content };
        if is_reminder(entry) {
            let Content { headline, lines, .. } = &mut restored.content;
            headline.truncate(stored_text::without_reminder(headline).len());
            lines.drain(..lines.len().min(1));
        }

        let derived = ShortForm::from_content(&restored.content).bounded();
        restored.content.short.take_if(|short| **short == derived);
        Some(restored)
    }

    fn summary(mut self, summary: &str) -> Self {
        self.summary = Some(summary.to_owned());
        self
    }

    /// The message of a report that stores it.
    pub(crate) fn report_message(&self) -> String {
        self.summary.as_ref().unwrap_or(&self.content.headline).clone()
    }

    pub(crate) fn line(self, line: impl Into<String>) -> Self {
        self.lines([line.into()])
    }

    pub(crate) fn lines(mut self, lines: impl IntoIterator<Item = String>) -> Self {
        self.content.lines.extend(lines);
        self
    }

    pub(crate) const fn needs_action(mut self, needed: bool) -> Self {
        self.content.needs_action = needed;
        self
    }

    /// Says how soon the user is needed, if the kind and the severity do not.
    pub(crate) fn attention(mut self, attention: Attention) -> Self {
        self.content.attention = attention.into();
        self
    }

    /// Adds the cause, effect, remedy and evidence, as fields and as lines.
    pub(crate) fn explained(mut self, explanation: Explanation) -> Self {
        self.content.lines.extend(explanation.lines());
        self.content.explanation = Some(explanation);
        self
    }

    /// Adds how long workloads had no Ready pod, as a field and as a line, if there is anything to say.
    pub(crate) fn downtime(mut self, downtime: Option<&DowntimeStatus>) -> Self {
        let Some(downtime) = downtime else { return self };
        let Some(summary) = downtime.summary() else { return self };
        self.content.downtime = DowntimeStatus::total([Some(downtime)]).map(|total| total.truncated(MAX_WORKLOADS));
        self.line(summary)
    }

    pub(crate) fn command(mut self, command: Command) -> Self {
        self.content.command = command.line().to_owned();
        self
    }

    /// Ends the notification with advice and its command.
    pub(crate) fn next_step(mut self, step: NextStep) -> Self {
        self.content.needs_action |= step.required;
        self.content.lines.retain(|line| !step.advice.starts_with(line.as_str()));
        self.line(format!("{}:", lowercase_first(&step.advice))).command(step.command)
    }

    pub(crate) fn reason(mut self, reason: impl Into<String>) -> Self {
        self.content.reason = reason.into();
        self
    }

    pub(crate) fn resolves<'a>(mut self, entries: impl IntoIterator<Item = &'a OutboxEntry>) -> Self {
        self.content.resolves.extend(entries.into_iter().map(|entry| entry.id.clone()));
        self
    }

    /// Marks the notification as a reminder of a problem that started at `since`.
    pub(crate) fn reminder(mut self, since: Timestamp, now: Timestamp) -> Self {
        self.content.reminder = true;
        self.content.headline.push_str(REMINDER);
        self.content.lines.insert(0, format!("unresolved after {}", duration(now.duration_since(since).as_secs())));
        self
    }

    /// The outbox entry. Every part is sanitized and bounded, and `text` contains all of them.
    pub(crate) fn into_entry(self, id: String, now: Timestamp) -> OutboxEntry {
        let mut content = self.content;
        let is_alert = content.needs_action || self.severity == Severity::Critical;
        let short = content.short.take();
        if is_alert {
            let short = match short {
                Some(short) => *short,
                None => ShortForm::from_content(&content),
            };
            content.short = Some(Box::new(short.bounded()));
        }

        if content.lines.len() > MAX_LINES {
            // The last line can lead to the command.
            let omitted = MAX_LINES - 2..content.lines.len() - 1;
            let more = format!("and {} more", omitted.len());
            content.lines.drain(omitted);
            content.lines.insert(MAX_LINES - 2, more);
        }

        // Commands lose their marks last, so that none is cut.
        for part in content.lines.iter_mut().chain([&mut content.headline, &mut content.command]) {
            *part = plain(&shorten(&sanitize(part), MAX_LINE_CHARS)).into_owned();
        }
        content.explanation = content
            .explanation
            .map(|explanation| explanation.map(sanitize).bounded().map(|part| plain(part).into_owned()));

        let mut text = vec![content.headline.clone()];
        if content.needs_action {
            text.push(ACTION_NEEDED.to_owned());
        }
        text.extend(content.lines.iter().map(|line| format!("- {line}")));
        if !content.command.is_empty() {
            text.push(content.command.clone());
        }
        OutboxEntry {
            id,
            kind: self.kind.to_string(),
            severity: self.severity.to_string(),
            text: text.join("\n"),
            content: Some(content),
            created_at: Time::from(now),
            ..OutboxEntry::default()
        }
    }

    /// Appends the notification to the outbox of the object `owner`. A full outbox loses its oldest resolved entry, or
    /// else its oldest.
    pub(crate) fn queue(self, outbox: &mut Vec<OutboxEntry>, owner: &str, now: Timestamp) {
        // Continue from the highest number even if entries were dropped, because receivers deduplicate by ID.
        let next = outbox.iter().filter_map(sequence_number).max().map_or(0, |last| last.saturating_add(1));
        mutant!(ReusesNotificationIds => let next = 0);
        while outbox.len() >= MAX_OUTBOX {
            let oldest = outbox.iter().position(|entry| is_resolved(outbox, entry));
            outbox.remove(oldest.unwrap_or(0));
        }
        // What this one replaces keeps its lines. Without the fields, reminders take no more space than they must.
        let replaced =
            outbox.iter_mut().filter(|entry| self.content.reminder && self.content.resolves.contains(&entry.id));
        for content in replaced.filter_map(|entry| entry.content.as_mut()) {
            (content.explanation, content.short) = (None, None);
            content.problems.clear();
        }
        let id = format!("{owner}/{next}/{}", self.kind);
        outbox.push(self.into_entry(id, now));
    }
}

/// The number in an ID of the form `OWNER/NUMBER/KIND`.
fn sequence_number(entry: &OutboxEntry) -> Option<u64> {
    entry.id.split('/').nth(1)?.parse().ok()
}

/// Whether the entry repeats an earlier one.
pub(crate) fn is_reminder(entry: &OutboxEntry) -> bool {
    entry.content.as_ref().is_some_and(|content| content.reminder)
}
