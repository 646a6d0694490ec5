//! Kubernetes Events of a run: from what its record said before and says now. Pure.
//!
//! Each is told twice, once regarding the Maintenance and once regarding the Node: `kubectl describe` looks an Event up
//! by `involvedObject` alone, by name and uid, and never by `related`. Both kinds are cluster-scoped, whose Events live
//! in namespace `default` (`legacyValidateEvent` in pkg/apis/core/validation/events.go of Kubernetes).
//!
//! A name is made from what the Event tells and not from when it is sent: a step that is repeated, and the next leader,
//! make the same one, and the API server takes it once. One reason per gate, since whoever aggregates Events by reason
//! would keep the first note of two only.

use jiff::Timestamp;

use super::findings;
use crate::api::record::{FindingRecord, Maintenance, MaintenanceReport, MaintenanceStatus};
use crate::api::{Phase, Reason, ReportKind, Status, Time, Verdict, names};
use crate::monitor::verdict_of;
use crate::state::UnreadableKey;
use crate::text::hash;

/// A gate that still holds a run up is told again after this long, in seconds.
pub const REPEAT_SECONDS: i64 = 600;
/// `note` of an Event: at most this many bytes (NoteLengthLimit of Kubernetes).
pub const MAX_NOTE: usize = 1024;
/// What is kept of an object's name in the name of an Event: with a hash it stays below the 253 of any name.
const MAX_STEM: usize = 200;

crate::api::names! {
    /// Reasons of Events beside those of gates.
    EventReason, "event", {
        /// A record wants to run.
        Wished = "MaintenanceWished",
        /// The node is about to be cordoned.
        Started = "MaintenanceStarted",
        /// The node is cordoned and pods are being evicted.
        Draining = "NodeDraining",
        /// What had to go is gone; the act is near.
        Acting = "NodeReadyForAction",
        /// The reboot can no longer be prevented.
        Committed = "MaintenanceCommitted",
        /// The node is back, or is proven anew.
        Verifying = "NodeVerifying",
        /// Proven; the cordon is being taken off.
        Uncordoning = "NodeProven",
        /// The cluster becomes whole again.
        Settling = "ClusterSettling",
        /// Everything of ours is put back.
        BackingOut = "MaintenanceBackingOut",
        /// It was not done; nothing of ours is left.
        BackedOut = "MaintenanceBackedOut",
        /// A person is needed.
        Held = "MaintenanceHeld",
        /// Done.
        Finished = "MaintenanceFinished",
        /// A halt stops a run that is at work.
        Halted = "MaintenanceHalted",
        /// It goes on after a halt.
        Unhalted = "MaintenanceUnhalted",
        /// A post-check begins by itself.
        PostCheckStarted = "PostCheckStarted",
        /// It is not clear at its deadline.
        PostCheckFailed = "PostCheckFailed",
        /// All is whole and stayed so.
        PostCheckPassed = "PostCheckPassed",
        /// A pair broke outside any run.
        MatrixBroken = "MatrixBroken",
        /// It is whole again.
        MatrixHealed = "MatrixHealed",
        /// What the leader remembers cannot be read.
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
    /// Namespace; empty for what has none.
    pub namespace: String,
    /// uid. For a node whose uid is not known its name, as the kubelet does; kubectl asks for both.
    pub uid: String,
}

/// One Event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EventNote {
    /// `metadata.name`
    pub name: String,
    /// What it is about.
    pub regarding: Subject,
    /// What else it concerns.
    pub related: Option<Subject>,
    /// `reason`
    pub reason: String,
    /// `action`: what maint did or does.
    pub action: &'static str,
    /// `type` Warning instead of Normal.
    pub warning: bool,
    /// `note`, at most [`MAX_NOTE`] bytes.
    pub note: String,
    /// `eventTime`: when it became so.
    pub at: Timestamp,
    /// How often it has been told with this one; from 2 on it is a series.
    pub count: i64,
}

impl EventNote {
    /// Where it is kept.
    #[must_use]
    pub fn namespace(&self) -> &str {
        if self.regarding.namespace.is_empty() { "default" } else { &self.regarding.namespace }
    }
}

/// What is told, before it is known about whom.
struct EventContent {
    reason: String,
    action: &'static str,
    warning: bool,
    note: String,
    /// What makes it another Event than one of the same reason.
    key: String,
    at: Timestamp,
    count: i64,
}

/// What changed from one status of a record to the next.
#[must_use]
pub fn changes(record: &Maintenance, old: Option<&MaintenanceStatus>, new: &MaintenanceStatus) -> Vec<EventNote> {
    let old_phase = old.map_or("", |status| status.phase.as_str());
    let mut content = Vec::new();
    if old_phase != new.phase.as_str() {
        content.extend(entered(record, new));
    }
    let (was, is) = (old.and_then(halted), halted(new));
    match (was, is) {
        (None, Some((since, note))) => content.push(halt(EventReason::Halted, since, note, new)),
        (Some((since, _)), None) if phase_of_status(new).is_some_and(Phase::is_in_flight) => {
            content.push(halt(EventReason::Unhalted, since, "it goes on after a halt".to_owned(), new));
        }
        _ => {}
    }
    for_run_and_node(record, new, content)
}

/// What holds a run up now, before commit: each gate that does, under its own reason.
#[must_use]
pub fn blocking(record: &Maintenance, status: &MaintenanceStatus, now: Timestamp) -> Vec<EventNote> {
    let before_commit = matches!(record.phase(), Phase::Pending | Phase::Cordoning | Phase::Draining | Phase::Acting);
    let Some(since) = status.blocked_since.as_ref().and_then(Time::instant).filter(|_| before_commit) else {
        return Vec::new();
    };
    let count = 1 + now.duration_since(since).as_secs().max(0) / REPEAT_SECONDS;
    let blocks = |finding: &&FindingRecord| {
        [Status::Block, Status::Unknown].iter().any(|status| finding.status == status.as_str())
    };
    let content = status.findings.iter().filter(blocks).map(|finding| EventContent {
        reason: finding.reason.clone(),
        action: if finding.status == Status::Block.as_str() { "GateBlocks" } else { "GateIsUnknown" },
        warning: true,
        note: format!(
            "{} holds up the maintenance of {}: {}",
            finding.gate,
            record.spec.node_name,
            describe_finding(finding)
        ),
        key: format!("{} {} {}", finding.gate, status.phase, Time::from(since)),
        at: since,
        count,
    });
    for_run_and_node(record, status, content.collect())
}

/// A finding in one line. The evidence comes last, since a long note is cut.
fn describe_finding(finding: &FindingRecord) -> String {
    let since = finding.since.as_ref().map_or_else(String::new, |since| format!(", since {since}"));
    let mut parts = vec![format!("{}{since}", finding.message)];
    if let Some(report) = findings::from_record(finding) {
        parts.extend(findings::remedy_lines(&report));
        parts.extend(findings::evidence_lines(&report.evidence, report.evidence_left_out, 1));
    }
    parts.join(" | ")
}

/// A key of what the leader remembers cannot be read.
#[must_use]
pub fn unreadable(problem: &UnreadableKey, namespace: &str, uid: &str, at: Timestamp) -> EventNote {
    let regarding = Subject {
        api_version: "v1",
        kind: "ConfigMap",
        name: names::STATE_CONFIG_MAP.to_owned(),
        namespace: namespace.to_owned(),
        uid: uid.to_owned(),
    };
    let end = if problem.replaced {
        "it was replaced by what is proven now; the old text is in the log"
    } else {
        "it stays as it is"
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

/// The Event of a post-check or a sweep that is new, or has another verdict than `before`.
#[must_use]
pub fn of_report(before: &MaintenanceReport, report: &MaintenanceReport, at: Timestamp) -> Option<EventNote> {
    let (status, verdict) = (report.status.as_ref()?, verdict_of(report));
    if before.status.is_some() && verdict_of(before) == verdict {
        return None;
    }
    let (reason, warning) = match (report.spec.kind.parse().ok()?, verdict) {
        (ReportKind::Window, _) => return None,
        (ReportKind::PostCheck, None) => (EventReason::PostCheckStarted, false),
        (ReportKind::PostCheck, Some(Verdict::Clear)) => (EventReason::PostCheckPassed, false),
        (ReportKind::PostCheck, Some(_)) => (EventReason::PostCheckFailed, true),
        (ReportKind::Sweep, Some(Verdict::Clear)) => (EventReason::MatrixHealed, false),
        (ReportKind::Sweep, _) => (EventReason::MatrixBroken, true),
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

/// The Event of a phase that began.
fn entered(record: &Maintenance, status: &MaintenanceStatus) -> Option<EventContent> {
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
    let spec = &record.spec;
    let why = match phase {
        Phase::Pending => format!("{} by action {}, asked by {}", spec.scope, spec.action, requester(record)),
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

fn requester(record: &Maintenance) -> &str {
    if record.spec.requested_by.is_empty() { record.spec.trigger.as_str() } else { &record.spec.requested_by }
}

/// Since when a run at work is halted, and what is said of it. Before commit the record keeps the instant; after it the
/// gate goes on to say so. A wish that a halt holds up is told like any other gate.
fn halted(status: &MaintenanceStatus) -> Option<(Timestamp, String)> {
    let phase = phase_of_status(status).filter(|phase| phase.is_in_flight())?;
    if let Some(since) = status.halted_since.as_ref().and_then(Time::instant) {
        return Some((since, status.message.clone()));
    }
    let finding = status.findings.iter().find(|finding| finding.reason == Reason::Halted.as_str())?;
    let since = finding.since.as_ref().and_then(Time::instant).filter(|_| phase.is_committed())?;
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

fn for_run_and_node(record: &Maintenance, status: &MaintenanceStatus, content: Vec<EventContent>) -> Vec<EventNote> {
    let uid = status.node.as_ref().map(|node| node.uid.clone()).filter(|uid| !uid.is_empty());
    let node = Subject {
        api_version: "v1",
        kind: "Node",
        name: record.spec.node_name.clone(),
        namespace: String::new(),
        uid: uid.unwrap_or_else(|| record.spec.node_name.clone()),
    };
    let run = Subject {
        api_version: "maint.dev/v1alpha1",
        kind: "Maintenance",
        name: record.metadata.name.clone().unwrap_or_default(),
        namespace: String::new(),
        uid: record.metadata.uid.clone().unwrap_or_default(),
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
    // The uid of the run tells two runs of one node apart, whichever side it is on.
    let text = [regarding.kind, &regarding.uid, other, &content.reason, &content.key].join("\n");
    let stem: String = regarding.name.chars().take(MAX_STEM).collect();
    EventNote {
        name: format!("{}.{:016x}", stem.trim_end_matches(['.', '-']), hash(&text)),
        regarding,
        related,
        reason: content.reason.clone(),
        action: content.action,
        warning: content.warning,
        note: truncate(&content.note),
        at: content.at,
        count: content.count,
    }
}

/// The beginning of a text that fits into a note.
fn truncate(text: &str) -> String {
    if text.len() <= MAX_NOTE {
        return text.to_owned();
    }
    let end = (0..=MAX_NOTE - 3).rev().find(|end| text.is_char_boundary(*end)).unwrap_or(0);
    format!("{}...", &text[..end])
}

#[cfg(test)]
mod tests;
