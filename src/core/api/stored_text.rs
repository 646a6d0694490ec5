//! Reads the sentences of stored records.
//!
//! Decisions read fields. Earlier releases stored only a sentence in place of some of them, and an outdated CRD drops
//! the fields that it lacks. The text in this module is therefore a stored format: **do not reword it**, and add a field
//! for any new state.

mod evidence;
#[cfg(test)]
mod tests;

use crate::api::Time;
use crate::api::v1alpha1::{FindingStatus, MaintenanceStatus, MessageTopic, PodWait, RemainingPod, TimelineEntry};

pub(crate) use evidence::{Observed, add_missing};

/// The start of the warning of a rollback that could not read the workloads at its deadline.
pub(crate) const EXTENDED: &str = "the deadline was extended to read the workloads: ";
/// The start of the warning about a grant that is not closed in time.
pub(crate) const GRANT_STILL_OPEN: &str = "kured could still act on its grant ";
/// The start of the warnings about a cordon that a rollback leaves.
pub(crate) const STAYS_CORDONED: &str = "the node stays cordoned";
/// The end of the message about a workload whose state is unknown.
pub(crate) const UNREAD: &str = "may not have recovered: its pods or controllers cannot be read";
/// The start of the timeline entry that is written together with `surges`.
pub(crate) const SURGE_ANNOUNCEMENT: &str = "replacements start before the eviction of ";
/// The cause of a pod whose replacement does not serve yet.
pub(crate) const AWAITS_REPLACEMENT: &str = "waits for its replacement";
/// The cause of a pod of which it is unknown whether it can surge.
pub(crate) const MAY_NOT_SURGE: &str = "is waiting because it may not be able to surge";
/// The message of a run that waits for the report of its host.
pub(crate) const EXAMINING: &str = "examining the host";
/// What the message says of a held run during a halt, before a semicolon.
pub(crate) const HELD: &str = "held";
/// The end of a reminder's headline.
pub(crate) const REMINDER: &str = " (reminder)";
/// The start of the message of a run that waits.
pub(crate) const WAITS: &str = "waits: ";
/// Separates the message of a finished run from the description of its pending cleanup.
pub(crate) const CLEANUP_SEPARATOR: &str = "; still: ";

/// A run's message without [`WAITS`].
pub(crate) fn without_wait_label(message: &str) -> &str {
    message.strip_prefix(WAITS).unwrap_or(message)
}

/// A finished run's message without its pending cleanup.
pub(crate) fn without_cleanup(message: &str) -> &str {
    message.split_once(CLEANUP_SEPARATOR).map_or(message, |(result, _)| result)
}

/// A text without the termination messages that releases up to 0.7.0 have quoted, as `exit code 1: Error (MESSAGE)`. Such a
/// message has no line break, but it can have parentheses, so the rest of its line goes too.
pub(crate) fn without_logs(text: &str) -> String {
    text.split('\n').map(before_log).collect::<Vec<_>>().join("\n")
}

fn before_log(line: &str) -> &str {
    for (start, label) in line.match_indices("exit code ") {
        let rest = line.split_at(start + label.len()).1;
        let Some((code, cause)) = rest.split_once(": ") else { continue };
        let after_reason = cause.trim_start_matches(|letter: char| letter.is_ascii_alphanumeric());
        if code.parse::<i64>().is_ok() && after_reason.starts_with(" (") {
            return line.split_at(line.len() - after_reason.len()).0;
        }
    }
    line
}

/// Whether a run's message names this finding. It stands in for the stored cause of a timeout.
pub(crate) fn names_finding(message: &str, finding: &FindingStatus) -> bool {
    let causes = [finding.reason.as_str(), finding.message.as_str(), finding.cause()];
    causes.iter().any(|cause| !cause.is_empty() && message.contains(cause))
}

/// Stands in for `deadlineExtended`. The timeline has the sentence if the list of warnings was full.
pub(crate) fn was_deadline_extended(status: &MaintenanceStatus) -> bool {
    let notes = status.timeline.iter().map(|entry| &entry.message);
    status.warnings.iter().chain(notes).any(|text| text.starts_with(EXTENDED))
}

/// Stands in for the reason of the notification about an open grant.
pub(crate) fn has_warned_of_open_grant(status: &MaintenanceStatus) -> bool {
    status.warnings.iter().any(|warning| warning.starts_with(GRANT_STILL_OPEN))
}

/// Whether a warning ceases to be true when the node is uncordoned.
pub(crate) fn is_about_remaining_cordon(warning: &str) -> bool {
    warning.starts_with(STAYS_CORDONED)
}

/// Whether the current phase has written `surges`. No field can say so, because this detects a CRD that drops fields.
pub(crate) fn has_announced_surge(status: &MaintenanceStatus) -> bool {
    let started = status.step_started_at.as_ref().and_then(Time::instant);
    let is_of_phase = |entry: &&TimelineEntry| entry.at.instant() >= started;
    status.timeline.iter().filter(is_of_phase).any(|entry| entry.message.starts_with(SURGE_ANNOUNCEMENT))
}

/// Stands in for `messageTopic`.
pub(crate) fn topic(message: &str) -> Option<MessageTopic> {
    match message.split_once("; ") {
        Some((HELD, _)) => Some(MessageTopic::Halt),
        _ => (message == EXAMINING).then_some(MessageTopic::Host),
    }
}

/// Stands in for `unknown` of an unrecovered workload.
pub(crate) fn is_unread(message: &str) -> bool {
    message.ends_with(UNREAD)
}

/// Stands in for `state` of an unrecovered workload: whether two messages have the same count, pod and obstacle.
pub(crate) fn is_same_shortfall(one: &str, other: &str) -> bool {
    one.split(':').take(2).eq(other.split(':').take(2)) && obstacle(one) == obstacle(other)
}

/// What keeps the pod in such a message from starting. The states that alternate during the kubelet's retries count as one.
fn obstacle(message: &str) -> Option<&str> {
    let state = message.splitn(3, ": ").nth(2)?;
    match state.split(' ').next()? {
        "Unschedulable" | "phase" | "ContainerCreating" | "CreateContainerConfigError" | "Terminating" => Some(state),
        "ErrImagePull" | "ImagePullBackOff" => Some("its image"),
        _ => None,
    }
}

/// Stands in for `reminder` of a notification.
pub(crate) fn is_reminder(headline: &str) -> bool {
    headline.ends_with(REMINDER)
}

/// A headline without [`REMINDER`].
pub(crate) fn without_reminder(headline: &str) -> &str {
    headline.strip_suffix(REMINDER).unwrap_or(headline)
}

/// Stands in for `surges` of a remaining pod.
pub(crate) fn is_surge(cause: &str) -> bool {
    matches!(cause, AWAITS_REPLACEMENT | MAY_NOT_SURGE)
}

/// Reads `NAME CAUSE[, since TIME][: DETAIL]`. It stands in for an entry of `drain.pods`.
pub(crate) fn remaining_pod(line: &str) -> RemainingPod {
    const LEAVING: &[&str] = &["is terminating, due ", "is ending, due ", "is being evicted", "was evicted"];
    const BLOCKED: &[&str] = &["was refused", "was denied", "was not evicted", "is blocked"];
    let before_detail = |text: &str| text.split(": ").next().unwrap_or_default().to_owned();
    let (name, rest) = line.split_once(' ').unwrap_or((line, ""));
    let (cause, since) = match rest.split_once(", since ") {
        Some((cause, rest)) => (cause.to_owned(), Some(Time::from(before_detail(rest).as_str()))),
        None => (before_detail(rest), None),
    };
    let wave = cause.strip_prefix("waits for the pods before it (").and_then(|rest| rest.strip_suffix(')'));
    let is_one_of = |starts: &[&str]| starts.iter().any(|start| cause.starts_with(start));
    let state = match wave {
        Some(_) => PodWait::Wave,
        None if is_one_of(LEAVING) => PodWait::Leaving,
        None if is_one_of(BLOCKED) => PodWait::Blocked,
        None => PodWait::Waiting,
    };
    RemainingPod {
        surges: is_surge(&cause),
        name: name.to_owned(),
        state: state.into(),
        since,
        wave: wave.map(str::to_owned),
        cause,
    }
}
