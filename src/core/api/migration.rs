//! Brings the records of earlier releases into today's form. No other module knows how they differ.
//!
//! The specs and statuses migrate in their `Deserialize`, so no reader can miss it.
//!
//! A rule fills in a field from what the record has, or leaves out an entry that was never true. It must keep these properties:
//!
//! - It changes nothing in a record of this release, and so nothing in its own result.
//! - It depends only on stored data, never on the time.
//! - It writes nothing. A step compares its result with the migrated status, so a record is stored in the new form with its
//!   next real change, under the resourceVersion with which it was read.
//!
//! The sentences here are those that the releases stored. Do not reword them with today's messages.
//!
//! What no record can supply stays absent: the nodes of a workload's pods, the containers of a boot, the pods and the result of
//! a shutdown, and the digest of an unrecovered workload, which the leader's next step stores.

mod outbox;
#[cfg(test)]
pub(crate) mod tests;

use jiff::Timestamp;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use super::v1alpha1::{
    DrainStatus, FindingStatus, MaintenanceReportStatus, MaintenanceSpec, MaintenanceStatus, MessageTopic, PodWait,
    RemainingPod, RequestCause, StoppedBy,
};
use super::{Outcome, Phase, Time, Trigger, WorkingRecord};

/// Implements the traits of serde for a type with `#[serde(remote = "Self")]`, which derives them as inherent functions.
/// Those do not migrate, and only this macro calls them.
macro_rules! migrated_by {
    ($record:ty, $migrate:ident) => {
        impl<'de> Deserialize<'de> for $record {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let mut record = Self::deserialize(deserializer)?;
                $migrate(&mut record);
                Ok(record)
            }
        }

        impl Serialize for $record {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                Self::serialize(self, serializer)
            }
        }
    };
}

migrated_by!(MaintenanceSpec, spec);
migrated_by!(MaintenanceStatus, status);
migrated_by!(MaintenanceReportStatus, report_status);

fn spec(spec: &mut MaintenanceSpec) {
    if spec.cause.is_none() && spec.trigger != Trigger::Manual {
        spec.cause = request_cause(&spec.requested_by).map(Into::into);
    }
}

fn status(status: &mut MaintenanceStatus) {
    outbox::entries(&mut status.outbox, status.deadline.as_ref());
    if let Some(drain) = &mut status.drain {
        remaining_pods(drain);
    }
    if status.stopped_by.is_none() {
        status.stopped_by = stopped_by(status);
    }
    if status.message_topic.is_empty() {
        status.message_topic = message_topic(&status.message).map_or_default(Into::into);
    }
    status.deadline_extended |= was_deadline_extended(status);
    status.was_not_back |= was_not_back(status);
    forget_service_lb(status);
    for workload in &mut status.unrecovered {
        workload.message = without_logs(&workload.message);
    }
    for workload in status.unrecovered.iter_mut().chain(&mut status.regressions) {
        workload.unknown |=
            workload.message.ends_with("may not have recovered: its pods or controllers cannot be read");
    }
}

/// Until release 0.8.0, only the timeline kept the cause of an earlier hold.
fn was_not_back(status: &MaintenanceStatus) -> bool {
    status
        .timeline
        .iter()
        .any(|entry| entry.phase == Phase::Held && entry.message.starts_with("the node is not Ready "))
}

/// Release 0.8.0 took k3s's ServiceLB for an address of the node, although every node answers. The warnings and the timeline
/// keep what such a run said.
fn forget_service_lb(status: &mut MaintenanceStatus) {
    if let Some(node) = &mut status.node {
        node.served_at.retain(|_, address| !address.starts_with("Service "));
    }
    status.regressions.retain(|entry| !(entry.is_lost_address() && entry.message.contains(" served on Service ")));
}

fn report_status(status: &mut MaintenanceReportStatus) {
    outbox::entries(&mut status.outbox, None);
}

/// Release 0.4.0 stored no containers, and only its time shows whether the record follows the shutdown that began at `shutdown`.
pub(crate) fn working_record(record: &mut WorkingRecord, shutdown: Option<Timestamp>) {
    if record.containers.is_none() && record.after_shutdown.is_none() {
        record.after_shutdown = shutdown.filter(|since| record.at > *since);
    }
}

/// The cause of an unattended request without `spec.cause`. Release 0.1.0 named the annotation only as the requester.
fn request_cause(requested_by: &str) -> Option<RequestCause> {
    (requested_by == "annotation").then_some(RequestCause::Annotation)
}

/// The finding that the outcome of a held run is named after, or that the message of a timeout names.
fn stopped_by(status: &MaintenanceStatus) -> Option<StoppedBy> {
    let mut blocking = status.findings.iter().filter(|finding| finding.blocks());
    let finding = match status.outcome.known() {
        None if status.phase == Phase::Held => {
            blocking.find(|finding| finding.reason.as_str() == status.outcome.as_str())
        }
        Some(
            Outcome::NotSettled | Outcome::HandoverTimeout | Outcome::StartTimeout | Outcome::OtherNodeUnavailable,
        ) => blocking.find(|finding| mentions(&status.message, finding)),
        _ => None,
    }?;
    Some(StoppedBy { gate: finding.gate.clone(), reason: finding.reason.to_string() })
}

/// Whether a message contains the reason, the message or the cause of a finding.
fn mentions(message: &str, finding: &FindingStatus) -> bool {
    let causes = [finding.reason.as_str(), finding.message.as_str(), finding.cause()];
    causes.iter().any(|cause| !cause.is_empty() && message.contains(cause))
}

fn message_topic(message: &str) -> Option<MessageTopic> {
    if message.starts_with("held; ") {
        Some(MessageTopic::Halt)
    } else if message == "examining the host" {
        Some(MessageTopic::Host)
    } else {
        None
    }
}

/// The timeline has the sentence if the list of warnings was full.
fn was_deadline_extended(status: &MaintenanceStatus) -> bool {
    let notes = status.timeline.iter().map(|entry| &entry.message);
    status
        .warnings
        .iter()
        .chain(notes)
        .any(|text| text.starts_with("the deadline was extended to read the workloads: "))
}

/// A drain first had only the lines of `waiting`, and then `pods` without `surges`.
fn remaining_pods(drain: &mut DrainStatus) {
    let unlisted = drain.waiting.iter().skip(drain.pods.len());
    drain.pods.extend(unlisted.map(|line| remaining_pod(line)));
    for pod in &mut drain.pods {
        pod.surges |= is_surge(&pod.cause);
    }
}

/// Whether a remaining pod with this cause has `surges`.
fn is_surge(cause: &str) -> bool {
    matches!(cause, "waits for its replacement" | "is waiting because it may not be able to surge")
}

/// Reads `NAME CAUSE[, since TIME][: DETAIL]`.
fn remaining_pod(line: &str) -> RemainingPod {
    const LEAVING: &[&str] = &["is terminating, due ", "is ending, due ", "is being evicted", "was evicted"];
    const BLOCKED: &[&str] = &["was refused", "was denied", "was not evicted", "is blocked"];
    let (name, rest) = line.split_once(' ').unwrap_or((line, ""));
    let (cause, since) = match rest.split_once(", since ") {
        Some((cause, rest)) => (cause.to_owned(), Some(Time::from(before_detail(rest)))),
        None => (before_detail(rest).to_owned(), None),
    };
    let wave = cause.strip_prefix("waits for the pods before it (").and_then(|rest| rest.strip_suffix(')'));
    let is_one_of = |starts: &[&str]| starts.iter().any(|start| cause.starts_with(start));
    let state = match wave {
        Some(_) => PodWait::Wave,
        None if is_one_of(LEAVING) => PodWait::Leaving,
        None if is_one_of(BLOCKED) => PodWait::Blocked,
        None => PodWait::Waiting,
    };
    let wave = wave.map(str::to_owned);
    RemainingPod { name: name.to_owned(), state: state.into(), since, wave, cause, surges: false }
}

fn before_detail(text: &str) -> &str {
    text.split(": ").next().unwrap_or_default()
}

/// Applies [`without_logs`] to every text of an object, also in the documents that a ConfigMap holds.
pub(crate) fn remove_logs(value: &mut Value) {
    match value {
        Value::String(text) if without_logs(text) != *text => {
            *text = match serde_json::from_str::<Value>(text) {
                Ok(mut document) => {
                    remove_logs(&mut document);
                    document.to_string()
                }
                Err(_) => without_logs(text),
            };
        }
        Value::Array(list) => list.iter_mut().for_each(remove_logs),
        Value::Object(map) => map.values_mut().for_each(remove_logs),
        _ => {}
    }
}

/// A text without the termination messages that releases up to 0.7.0 have quoted, as `exit code 1: Error (MESSAGE)`. Such a
/// message has no line break, but it can have parentheses, so the rest of its line goes too.
fn without_logs(text: &str) -> String {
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
