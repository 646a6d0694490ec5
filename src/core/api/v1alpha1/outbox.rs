//! Queued notifications and the state of their delivery.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{DowntimeStatus, Explanation, ShortForm};
use crate::api::{Lenient, MessageKind, Time, names};

names! {
    /// How soon a notification needs the user.
    Attention, "attention", {
        /// You have nothing to do. The last line of the message has only the time.
        Never = "none",
        /// "Tomorrow is soon enough.": you have something to do, but nothing gets worse overnight.
        Tomorrow = "tomorrow",
        /// "Act before the window.": a node does not reboot in the next window unless you act.
        BeforeWindow = "before-window",
        /// "This needs you now.": the cluster is impaired, or a run waits for you.
        Now = "now",
    }
}

names! {
    /// The severity of a notification, in ascending order.
    Severity, "severity", {
        /// Nothing is wrong.
        Info = "info",
        /// Something is wrong, and it can wait.
        Warning = "warning",
        /// Something is wrong, and it cannot wait.
        Critical = "critical",
    }
}

/// A queued notification.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OutboxEntry {
    /// A stable ID that receivers can use to drop duplicates.
    pub id: String,
    /// The subject, such as `started`, `go`, `backed-out`, `held`, `finished` or `report`.
    pub kind: String,
    /// `info`, `warning` or `critical`.
    pub severity: String,
    /// The text of the notification.
    pub text: String,
    /// The parts of the notification, for receivers that lay them out. Release 0.1.0 stored only `text`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content: Option<Content>,
    /// When the notification was queued.
    pub created_at: Time,
    /// The number of delivery attempts.
    #[serde(default)]
    pub attempts: i64,
    /// Receivers that accepted the notification.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub delivered_to: Vec<String>,
    /// The ID of the message that shows the notification, for each receiver that edits its messages.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub message_ids: BTreeMap<String, String>,
    /// The last delivery error, with secrets removed.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub last_error: String,
    /// Receivers for which delivery was attempted and has not succeeded.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pending: Vec<PendingDelivery>,
}

/// Whether an entry of the outbox replaces this one or reports the end of its problem.
pub fn is_resolved(outbox: &[OutboxEntry], entry: &OutboxEntry) -> bool {
    outbox.iter().filter_map(|later| later.content.as_ref()).any(|content| content.resolves.contains(&entry.id))
}

/// The problems and instructions that no later notification resolves, oldest first.
pub(crate) fn open_entries(outbox: &[OutboxEntry]) -> impl DoubleEndedIterator<Item = &OutboxEntry> {
    outbox.iter().filter(|entry| is_problem_or_instruction(entry)).filter(move |entry| !is_resolved(outbox, entry))
}

fn is_problem_or_instruction(entry: &OutboxEntry) -> bool {
    entry.severity != Severity::Info.as_str() || entry.kind == MessageKind::Go.as_str()
}

/// What the open alerts of one outbox have told the user.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct OpenCalls {
    /// Whether any needs the user.
    pub is_open: bool,
    /// The keys of the failures that they name.
    pub failures: Vec<String>,
}

impl OpenCalls {
    pub(crate) fn in_outbox(outbox: &[OutboxEntry]) -> Self {
        let calls: Vec<&Content> = open_entries(outbox).filter_map(OutboxEntry::call).collect();
        let failures = calls.iter().flat_map(|content| &content.short).flat_map(|short| &short.failures);
        Self { is_open: !calls.is_empty(), failures: failures.cloned().collect() }
    }
}

impl OutboxEntry {
    /// Its content, if it needs the user.
    pub(crate) fn call(&self) -> Option<&Content> {
        self.content.as_ref().filter(|content| content.needs_action)
    }

    /// Whether an earlier notification has called the receiver for all the problems of this one.
    pub fn has_already_notified(&self, receiver: &str) -> bool {
        self.content.as_ref().is_some_and(|content| content.already_notified.iter().any(|name| name == receiver))
    }

    /// Whether it is the routine start or result of a run. A chat gets one message for the night instead.
    pub fn is_routine(&self) -> bool {
        self.kind != MessageKind::Report.as_str() && self.content.as_ref().is_some_and(|content| content.quiet)
    }

    /// Whether a receiver accepted the notification, or maint skipped it because it no longer applied.
    pub fn is_handled(&self) -> bool {
        !self.delivered_to.is_empty() || self.pending.iter().any(|pending| pending.obsolete)
    }
}

/// The parts of a notification, as plain text.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Content {
    /// The node and the verdict, such as `worker2 rebooted and verified`.
    pub headline: String,
    /// Whether the user has to act.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub needs_action: bool,
    /// How soon: `now`, `before-window`, `tomorrow` or `none`. If it is empty, it follows from the kind and severity.
    /// `none` is stored only if nothing is broken and unattended reboots go on.
    #[serde(skip_serializing_if = "Lenient::is_empty")]
    pub attention: Lenient<Attention>,
    /// The node of the run, if the notification is about one.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub node: String,
    /// The problem in separate parts. `lines` contains them too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub explanation: Option<Explanation>,
    /// What a chat shows if the user is needed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub short: Option<Box<ShortForm>>,
    /// In the result of a run or a window: how long workloads had no Ready pod. `lines` contains a summary.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub downtime: Option<DowntimeStatus>,
    /// Whether it repeats an earlier notification.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub reminder: bool,
    /// Keys of the problems for which it needs the user, by which a later notification recognizes them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<String>,
    /// The receivers that an earlier notification has recently called for all these problems.
    #[serde(rename = "knownTo", skip_serializing_if = "Vec::is_empty")]
    pub already_notified: Vec<String>,
    /// Whether it is a window report with nothing new to say, or the routine start or result of a run.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub quiet: bool,
    /// The receivers that have had a quiet report this week, or all its results. Those that are chats do not get this one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub omitted_for: Vec<String>,
    /// The cause or the details, one statement per line.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lines: Vec<String>,
    /// The command that helps.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub command: String,
    /// The outcome of the run, if it has one.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub outcome: String,
    /// The reason of the finding that caused the notification.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// IDs of earlier notifications in this outbox whose problem has ended.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub resolves: Vec<String>,
    /// When an instruction stops being valid. It is not sent after that.
    #[serde(skip_serializing_if = "Time::is_empty")]
    pub expires_at: Time,
}

/// A receiver that has not accepted a notification yet.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PendingDelivery {
    /// Name of the receiver in the configuration.
    pub receiver: String,
    /// The number of delivery attempts.
    pub attempts: i64,
    /// Time of the first attempt, RFC 3339 UTC.
    pub first_attempt_at: Time,
    /// Time of the last attempt.
    pub last_attempt_at: Time,
    /// Earliest time of the next attempt. Empty if maint has given up.
    #[serde(default, skip_serializing_if = "Time::is_empty")]
    pub next_attempt_at: Time,
    /// The last error of this receiver, with secrets removed.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub last_error: String,
    /// maint no longer retries the delivery.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub given_up: bool,
    /// maint gave up because the notification had expired or a later one had replaced it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub obsolete: bool,
}
