//! What on a Node requests its reboot: the annotation, a condition, a label, a file or its uptime.
//!
//! maint removes its own annotation after the reboot. Conditions and labels belong to other clients and can outlive a
//! reboot, and a label has no timestamp. The annotation `maint.dev/triggers` therefore records the boot in which each
//! was first seen. It counts only in that boot, and again after it was cleared.
//!
//! `max_uptime` counts from the annotation `maint.dev/proven`, which a run or the post-check writes. A boot without it
//! is never requested. The condition `kured.dev/reboot-required` comes from the prototype of kured 2, and
//! `KernelDeadlock` from node-problem-detector.
//!
//! maint changes no condition or label. One that stays set causes one reboot, which maint records in the node
//! annotation `maint.dev/triggers`. The leader sees changes at each poll (`monitor.look_seconds`); leave a label off
//! for longer than that before you set it again.
//!
//! For `reboot_required`, the leader examines the hosts, and stores the file's modification time under `hosts` in
//! ConfigMap `maint-state`.
//!
//! maint looks every six hours, a quarter of an hour before each window, and every hour while one is open. It does not
//! look during a run, or on a node that is off or ignored. The run checks the file once more before it starts.
//!
//! `maint status` and the window's report name a node that cannot be read. `maint status` also warns of a file that has
//! survived the reboot. If the file is there again at the start of every boot, maint reboots the node at most twice. A
//! file that appears later counts as an update, so a job that writes it every day causes a reboot in every window.
//!
//! `action` in `[requests]` chooses the action of a trigger, and also that of `--tonight`.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::reboot_file;
use crate::api::{RequestCause, names};
use crate::config::Settings;
use crate::facts::accepted::boot_accepted_at;
use crate::facts::{Facts, Node, TriState};
use crate::text::{duration, shorten};

/// Maximum characters of a condition's message in a request. node-problem-detector puts log lines there.
const MAX_MESSAGE_CHARS: usize = 200;

/// A trigger that requests the node's reboot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeTrigger {
    /// Its kind.
    pub cause: RequestCause,
    /// What identifies it, such as `condition KernelDeadlock`. It becomes `spec.requestedBy`.
    pub name: String,
    /// What it says about the node. May be empty.
    pub reason: String,
}

/// A change to the annotation `maint.dev/triggers` of one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TriggerMarks {
    /// The node.
    pub node: String,
    /// Its resourceVersion as read.
    pub resource_version: String,
    /// The new value. `None` removes the annotation.
    pub value: Option<String>,
}

/// The triggers that request a reboot of the node's current boot.
pub fn triggers_of(facts: &Facts, node: &Node, settings: &Settings, now: Timestamp) -> Vec<NodeTrigger> {
    let annotation = node.metadata.annotations.get(names::ANNOTATION_REBOOT_REQUESTED).map(|reason| NodeTrigger {
        cause: RequestCause::Annotation,
        name: RequestCause::Annotation.as_str().to_owned(),
        reason: reason.clone(),
    });
    let current = signals(node, settings).into_iter().filter(|signal| first_boot(node, &signal.name) == node.boot_id);
    let file = reboot_file::trigger(facts, node, settings, false);
    annotation.into_iter().chain(current).chain(file).chain(uptime(facts, node, settings, now)).collect()
}

/// The conditions, labels and files that are still set from an earlier boot. They request nothing.
///
/// A label whose value is a version is meant to stay: the next update requests its reboot with another value.
pub fn spent_triggers(facts: &Facts, node: &Node, settings: &Settings) -> Vec<NodeTrigger> {
    // A setting of the form `key=value` is no key of a label.
    let labels = settings.requests.labels.iter().filter_map(|key| Some((key, node.metadata.labels.get(key)?)));
    let versions: Vec<String> =
        labels.filter(|(_, value)| is_version(value)).map(|(key, value)| label_name(key, value)).collect();

    let spent = signals(node, settings).into_iter().filter(|signal| first_boot(node, &signal.name) != node.boot_id);
    spent
        .filter(|signal| !versions.contains(&signal.name))
        .chain(reboot_file::trigger(facts, node, settings, true))
        .collect()
}

/// The annotations that are out of date. A node gets no request until its annotation is written.
pub fn marks_to_write(facts: &Facts, settings: &Settings) -> Vec<TriggerMarks> {
    let nodes = facts.nodes.valid().filter(|node| !node.boot_id.is_empty());
    nodes.filter_map(|node| changed_marks(node, settings)).collect()
}

/// `None` if the node's annotation is up to date.
fn changed_marks(node: &Node, settings: &Settings) -> Option<TriggerMarks> {
    let mut marks = stored_marks(node).unwrap_or_default();
    // A reporter that cannot tell has not cleared its condition.
    marks.retain(|name, _| {
        let unknown = node.conditions.iter().filter(|condition| condition.status == TriState::Unknown);
        unknown.map(|condition| condition_name(&condition.kind)).any(|unknown| unknown == *name)
    });
    for signal in signals(node, settings) {
        let boot = first_boot(node, &signal.name);
        marks.insert(signal.name, boot);
    }
    let value = if marks.is_empty() { None } else { serde_json::to_string(&marks).ok() };
    if value.as_ref() == node.metadata.annotations.get(names::ANNOTATION_TRIGGERS) {
        return None;
    }
    Some(TriggerMarks {
        node: node.metadata.name.clone(),
        resource_version: node.metadata.resource_version.clone(),
        value,
    })
}

/// The boot ID by trigger name, or `None` if the annotation is unreadable.
fn stored_marks(node: &Node) -> Option<BTreeMap<String, String>> {
    match node.metadata.annotations.get(names::ANNOTATION_TRIGGERS) {
        Some(text) => serde_json::from_str(text).ok(),
        None => Some(BTreeMap::new()),
    }
}

/// The boot in which a condition or label was first seen. If that is unknown, it is not the current one.
fn first_boot(node: &Node, name: &str) -> String {
    match stored_marks(node) {
        Some(mut marks) => marks.remove(name).unwrap_or_else(|| node.boot_id.clone()),
        None => "unknown".to_owned(),
    }
}

fn condition_name(kind: &str) -> String {
    format!("condition {kind}")
}

fn label_name(key: &str, value: &str) -> String {
    format!("label {key}={value}")
}

/// Whether a label's value has two numbers around a dot, as in `v1.34.5-k3s1`.
fn is_version(value: &str) -> bool {
    value.as_bytes().windows(3).any(|part| matches!(part, [b'0'..=b'9', b'.', b'0'..=b'9']))
}

/// The configured conditions that are True and the configured labels that are set.
fn signals(node: &Node, settings: &Settings) -> Vec<NodeTrigger> {
    let conditions = settings.requests.conditions.iter().filter_map(|kind| node.condition(kind));
    let conditions = conditions.filter(|condition| condition.status == TriState::True).map(|condition| {
        let text = if condition.message.is_empty() { &condition.reason } else { &condition.message };
        let reason = shorten(text.lines().next().unwrap_or_default(), MAX_MESSAGE_CHARS);
        NodeTrigger { cause: RequestCause::Condition, name: condition_name(&condition.kind), reason }
    });
    let labels = set_labels(node, settings).map(|(key, value)| NodeTrigger {
        cause: RequestCause::Label,
        name: label_name(key, value),
        reason: String::new(),
    });
    conditions.chain(labels).collect()
}

/// The key and the value of each configured label that is set.
fn set_labels<'a>(node: &'a Node, settings: &'a Settings) -> impl Iterator<Item = (&'a str, &'a str)> {
    settings.requests.labels.iter().filter_map(|label| {
        let (key, expected) = label.split_once('=').map_or((label.as_str(), None), |(key, value)| (key, Some(value)));
        let value = node.metadata.labels.get(key)?.as_str();
        expected.map_or(!value.eq_ignore_ascii_case("false"), |expected| expected == value).then_some((key, value))
    })
}

/// The key and the value of each label that requests a reboot of the node's current boot.
pub(crate) fn requesting_labels<'a>(
    node: &'a Node,
    settings: &'a Settings,
) -> impl Iterator<Item = (&'a str, &'a str)> {
    set_labels(node, settings).filter(|(key, value)| first_boot(node, &label_name(key, value)) == node.boot_id)
}

/// When the node reaches `max_uptime`.
///
/// A Node has no boot time, and it can stay Ready through a reboot. The time at which maint verified the current boot ID
/// is never before the boot, so the uptime is never overestimated. Neither is the time at which a user accepted it.
pub(crate) fn uptime_limit_at(facts: &Facts, node: &Node, settings: &Settings) -> Option<Timestamp> {
    let limit = settings.requests.max_uptime?.0;
    let seen = match node.verified_boot() {
        Some(verified) if verified.boot_id == node.boot_id => verified.at,
        _ => boot_accepted_at(facts, settings, node)?,
    };

    // A leader whose clock was not set yet wrote a time before the Node existed.
    let since = node.metadata.created.map_or(seen, |created| created.max(seen));
    since.checked_add(limit).ok()
}

fn uptime(facts: &Facts, node: &Node, settings: &Settings, now: Timestamp) -> Option<NodeTrigger> {
    let limit = settings.requests.max_uptime?.0;
    if now < uptime_limit_at(facts, node, settings)? {
        return None;
    }
    Some(NodeTrigger {
        cause: RequestCause::Uptime,
        name: crate::api::names::REQUESTED_BY_UPTIME.to_owned(),
        reason: format!("the node has been up for more than {}", duration(limit.as_secs())),
    })
}
