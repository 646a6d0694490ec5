//! Derives Kubernetes Events from the status changes of a run.
//!
//! Each Event is created twice, regarding the Maintenance and regarding the Node, because `kubectl describe` matches
//! only `involvedObject` (name and uid) and never `related`. Both kinds are cluster-scoped, so their Events are in
//! namespace `default` (`legacyValidateEvent` in pkg/apis/core/validation/events.go of Kubernetes).
//!
//! Event names are derived from the content, so a repeated step or a new leader creates no duplicates. Each gate uses
//! its own reason, because tools that aggregate by reason keep only the first note.

use jiff::Timestamp;

use super::findings;
use crate::api::v1alpha1::{FindingStatus, Maintenance, MaintenanceReport, MaintenanceStatus};
use crate::api::{Phase, Reason, ReportKind, Status, Time, Verdict, names};
use crate::monitor::verdict_of;
use crate::state::UnreadableKey;
use crate::text::hash;

/// Seconds after which the Event of a gate that still blocks is repeated.
pub const REPEAT_SECONDS: i64 = 600;
/// Maximum bytes of an Event's `note` (NoteLengthLimit in Kubernetes).
pub const MAX_NOTE: usize = 1024;
/// Maximum length of the object name within an Event name, so that it stays below 253 with the hash.
const MAX_STEM: usize = 200;

crate::api::names! {
    /// Event reasons other than those of gates.
    EventReason, "event", {
        /// A maintenance was requested.
        Wished = "MaintenanceWished",
        /// The node is about to be cordoned.
        Started = "MaintenanceStarted",
        /// The node is cordoned and pods are being evicted.
        Draining = "NodeDraining",
        /// The pods are evicted and the action is about to start.
        Acting = "NodeReadyForAction",
        /// The reboot can no longer be prevented.
        Committed = "MaintenanceCommitted",
        /// The node has returned, or is being verified again.
        Verifying = "NodeVerifying",
        /// The node is verified and is being uncordoned.
        Uncordoning = "NodeProven",
        /// The cluster is recovering.
        Settling = "ClusterSettling",
        /// The run is being rolled back.
        BackingOut = "MaintenanceBackingOut",
        /// The run ended without success and was rolled back.
        BackedOut = "MaintenanceBackedOut",
        /// The run needs an operator.
        Held = "MaintenanceHeld",
        /// The run succeeded.
        Finished = "MaintenanceFinished",
        /// A halt paused a run in flight.
        Halted = "MaintenanceHalted",
        /// The run continues after a halt.
        Unhalted = "MaintenanceUnhalted",
        /// A post-check started automatically.
        PostCheckStarted = "PostCheckStarted",
        /// The post-check had not passed at its deadline.
        PostCheckFailed = "PostCheckFailed",
        /// The cluster has stayed healthy.
        PostCheckPassed = "PostCheckPassed",
        /// A path broke outside any run.
        MatrixBroken = "MatrixBroken",
        /// The broken paths have recovered.
        MatrixHealed = "MatrixHealed",
        /// The leader's persisted state is unreadable.
        StateUnreadable = "StateUnreadable",
    }
}

/// An object that an Event is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subject {
    /// `apiVersion`
    pub api_version: &'static str,
    /// Kind.
    pub kind: &'static str,
    /// Name.
    pub name: String,
    /// The namespace, or empty for a cluster-scoped object.
    pub namespace: String,
    /// The uid. A node with an unknown uid uses its name, as the kubelet does. kubectl queries both.
    pub uid: String,
}

/// One Event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EventNote {
    /// `metadata.name`
    pub name: String,
    /// The object that the Event is about.
    pub regarding: Subject,
    /// A related object.
    pub related: Option<Subject>,
    /// `reason`
    pub reason: String,
    /// `action`: what maint did or does.
    pub action: &'static str,
    /// `type` Warning instead of Normal.
    pub warning: bool,
    /// `note`, at most [`MAX_NOTE`] bytes.
    pub note: String,
    /// `eventTime`: when the condition started.
    pub at: Timestamp,
    /// The number of occurrences, including this one. From 2 on, the Event is a series.
    pub count: i64,
}

impl EventNote {
    /// The namespace of the Event.
    pub fn namespace(&self) -> &str {
        if self.regarding.namespace.is_empty() { "default" } else { &self.regarding.namespace }
    }
}

/// The content of an Event, without its subject.
struct EventContent {
    reason: String,
    action: &'static str,
    warning: bool,
    note: String,
    /// Distinguishes Events that have the same reason.
    key: String,
    at: Timestamp,
    count: i64,
}

/// The Events for a status change.
pub fn changes(maintenance: &Maintenance, old: Option<&MaintenanceStatus>, new: &MaintenanceStatus) -> Vec<EventNote> {
    let old_phase = old.map_or("", |status| status.phase.as_str());
    let mut content = Vec::new();
    if old_phase != new.phase.as_str() {
        content.extend(entered(maintenance, new));
    }
    let (was, is) = (old.and_then(halted), halted(new));
    match (was, is) {
        (None, Some((since, note))) => content.push(halt(EventReason::Halted, since, note, new)),
        (Some((since, _)), None) if phase_of_status(new).is_some_and(Phase::is_in_flight) => {
            content.push(halt(EventReason::Unhalted, since, "the run continues after a halt".to_owned(), new));
        }
        _ => {}
    }
    for_run_and_node(maintenance, new, content)
}

/// The Events for the gates that block a run before commit, each with its own reason.
pub fn blocking(maintenance: &Maintenance, status: &MaintenanceStatus, now: Timestamp) -> Vec<EventNote> {
    let before_commit =
        matches!(maintenance.phase(), Phase::Pending | Phase::Cordoning | Phase::Draining | Phase::Acting);
    if !before_commit {
        return Vec::new();
    }

    let Some(since) = status.blocked_since.as_ref().and_then(Time::instant) else { return Vec::new() };
    let count = 1 + now.duration_since(since).as_secs().max(0) / REPEAT_SECONDS;
    let content = status.findings.iter().filter(|finding| finding.blocks()).map(|finding| EventContent {
        reason: finding.reason.to_string(),
        action: if finding.status == Status::Block { "GateBlocks" } else { "GateIsUnknown" },
        warning: true,
        note: format!(
            "gate {} blocks the maintenance of {}: {}",
            finding.gate,
            maintenance.spec.node_name,
            describe_finding(finding)
        ),
        key: format!("{} {} {}", finding.gate, status.phase, Time::from(since)),
        at: since,
        count,
    });
    for_run_and_node(maintenance, status, content.collect())
}

/// A finding in one line. The evidence comes last, because a long note is truncated.
fn describe_finding(finding: &FindingStatus) -> String {
    let since = finding.since.as_ref().map_or_default(|since| format!(", since {since}"));
    let mut parts = vec![format!("{}{since}", finding.message)];
    if let Some(report) = finding.parse() {
        parts.extend(findings::remedy_lines(&report));
        parts.extend(findings::evidence_lines(&report.evidence, report.evidence_left_out, 1));
    }
    parts.join(" | ")
}

/// The Event for an unreadable key in the leader's persisted state.
pub fn unreadable(problem: &UnreadableKey, namespace: &str, uid: &str, at: Timestamp) -> EventNote {
    let regarding = Subject {
        api_version: "v1",
        kind: "ConfigMap",
        name: names::STATE_CONFIG_MAP.to_owned(),
        namespace: namespace.to_owned(),
        uid: uid.to_owned(),
    };
    let end = if problem.replaced {
        "it was replaced with the currently verified state; the old value is in the log"
    } else {
        "it was left unchanged"
    };
    let content = EventContent {
        reason: EventReason::StateUnreadable.as_str().to_owned(),
        action: "ReadState",
        warning: true,
        note: format!("{problem}; {end}"),
        key: format!("{} {}", problem.key, problem.text),
        at,
        count: 1,
    };
    note(&content, regarding, None)
}

/// The Event for a post-check or sweep report that is new or whose verdict differs from `before`.
pub fn of_report(before: &MaintenanceReport, report: &MaintenanceReport, at: Timestamp) -> Option<EventNote> {
    let (status, verdict) = (report.status.as_ref()?, verdict_of(report));
    if before.status.is_some() && verdict_of(before) == verdict {
        return None;
    }
    let (reason, warning) = match (report.spec.kind.parse().ok()?, verdict) {
        (ReportKind::PostCheck, None) => (EventReason::PostCheckStarted, false),
        (ReportKind::PostCheck, Some(Verdict::Clear)) => (EventReason::PostCheckPassed, false),
        (ReportKind::PostCheck, Some(_)) => (EventReason::PostCheckFailed, true),
        (ReportKind::Sweep, Some(Verdict::Clear)) => (EventReason::MatrixHealed, false),
        (ReportKind::Sweep, _) => (EventReason::MatrixBroken, true),
        _ => return None,
    };
    let regarding = Subject {
        api_version: "maint.dev/v1alpha1",
        kind: "MaintenanceReport",
        name: report.metadata.name.clone()?,
        namespace: String::new(),
        uid: report.metadata.uid.clone()?,
    };
    let (reason, key) = (reason.to_string(), status.check.as_ref()?.round.to_string());
    let content = EventContent { reason, action: "Check", warning, note: status.message.clone(), key, at, count: 1 };
    Some(note(&content, regarding, None))
}

fn phase_of_status(status: &MaintenanceStatus) -> Option<Phase> {
    status.phase.get().ok()
}

/// The Event for entering a phase.
fn entered(maintenance: &Maintenance, status: &MaintenanceStatus) -> Option<EventContent> {
    let phase = phase_of_status(status)?;
    let (reason, warning) = match phase {
        Phase::Pending => (EventReason::Wished, false),
        Phase::Cordoning => (EventReason::Started, false),
        Phase::Draining => (EventReason::Draining, false),
        Phase::Acting => (EventReason::Acting, false),
        Phase::Returning => (EventReason::Committed, false),
        Phase::Verifying => (EventReason::Verifying, false),
        Phase::Uncordoning => (EventReason::Uncordoning, false),
        Phase::Settling => (EventReason::Settling, false),
        Phase::BackingOut => (EventReason::BackingOut, true),
        Phase::Held => (EventReason::Held, true),
        Phase::Succeeded => (EventReason::Finished, !status.warnings.is_empty()),
        Phase::Failed => (EventReason::BackedOut, true),
        Phase::Cancelled => (EventReason::BackedOut, false),
    };
    let spec = &maintenance.spec;
    let why = match phase {
        Phase::Pending => {
            format!("{} with action {}, requested by {}", spec.scope, spec.action, requester(maintenance))
        }
        _ if status.outcome.is_empty() => status.message.clone(),
        _ => format!("{}: {}", status.outcome, status.message),
    };
    let at = status.step_started_at.as_ref().and_then(Time::instant)?;
    Some(EventContent {
        reason: reason.as_str().to_owned(),
        action: phase.as_str(),
        warning,
        note: format!("{}: {why}", spec.node_name),
        key: Time::from(at).to_string(),
        at,
        count: 1,
    })
}

fn requester(maintenance: &Maintenance) -> String {
    maintenance.spec.requester().unwrap_or_else(|| maintenance.spec.trigger.to_string())
}

/// The start time and message of a halt that affects a run in flight. Before commit they are in the status, and after
/// commit in the gate's finding. A halted request is reported like any other blocking gate.
fn halted(status: &MaintenanceStatus) -> Option<(Timestamp, String)> {
    let phase = phase_of_status(status).filter(|phase| phase.is_in_flight())?;
    if let Some(since) = status.halted_since.as_ref().and_then(Time::instant) {
        return Some((since, status.message.clone()));
    }
    if !phase.is_committed() {
        return None;
    }

    let finding = status.findings.iter().find(|finding| finding.reason == Reason::Halted)?;
    let since = finding.since.as_ref().and_then(Time::instant)?;
    Some((since, finding.message.clone()))
}

fn halt(reason: EventReason, since: Timestamp, note: String, status: &MaintenanceStatus) -> EventContent {
    let action = phase_of_status(status).map_or("Halt", Phase::as_str);
    EventContent {
        reason: reason.as_str().to_owned(),
        action,
        warning: reason == EventReason::Halted,
        note,
        key: Time::from(since).to_string(),
        at: since,
        count: 1,
    }
}

fn for_run_and_node(
    maintenance: &Maintenance,
    status: &MaintenanceStatus,
    content: Vec<EventContent>,
) -> Vec<EventNote> {
    let uid = status.node.as_ref().map(|node| node.uid.clone()).filter(|uid| !uid.is_empty());
    let node = Subject {
        api_version: "v1",
        kind: "Node",
        name: maintenance.spec.node_name.clone(),
        namespace: String::new(),
        uid: uid.unwrap_or_else(|| maintenance.spec.node_name.clone()),
    };
    let run = Subject {
        api_version: "maint.dev/v1alpha1",
        kind: "Maintenance",
        name: maintenance.metadata.name.clone().unwrap_or_default(),
        namespace: String::new(),
        uid: maintenance.metadata.uid.clone().unwrap_or_default(),
    };
    content
        .iter()
        .flat_map(|content| {
            let about_run = note(content, run.clone(), Some(node.clone()));
            [about_run, note(content, node.clone(), Some(run.clone()))]
        })
        .collect()
}

fn note(content: &EventContent, regarding: Subject, related: Option<Subject>) -> EventNote {
    let other = related.as_ref().map_or("", |other| other.uid.as_str());
    // The run's uid distinguishes two runs on one node, whether it is the subject or the related object.
    let text = [regarding.kind, &regarding.uid, other, &content.reason, &content.key].join("\n");
    let stem: String = regarding.name.chars().take(MAX_STEM).collect();
    EventNote {
        name: format!("{}.{:016x}", stem.trim_end_matches(['.', '-']), hash(&text)),
        regarding,
        related,
        reason: content.reason.clone(),
        action: content.action,
        warning: content.warning,
        note: crate::text::command::plain(&crate::text::shorten_by(&content.note, MAX_NOTE, char::len_utf8))
            .into_owned(),
        at: content.at,
        count: content.count,
    }
}

#[cfg(test)]
mod tests;
