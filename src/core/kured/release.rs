//! Computes the lock change for `maint lock release`.

use std::collections::BTreeSet;

use super::LockLocation;
use super::hold::{belongs_to_run, is_maint_entry};
use super::lock::{Entry, Format, Lock, MANUAL};
use crate::code;
use crate::command;
use crate::facts::MaintenanceSummary;
use crate::text::command::Command;

/// What the user wants to remove from the lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReleaseRequest<'a> {
    /// Remove this holder.
    Holder(&'a str),
    /// Remove the entire value. Allowed only if it is malformed or does not match `--concurrency`.
    Garbage,
}

impl ReleaseRequest<'_> {
    fn removes(self, entry: &Entry) -> bool {
        match self {
            Self::Holder(holder) => entry.node_id == holder,
            Self::Garbage => true,
        }
    }
}

/// A conditional write, which applies only if the value is still `before`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The value as read.
    pub before: String,
    /// The new value. `None` deletes the annotation.
    pub after: Option<String>,
    /// The number of entries removed.
    pub removed: usize,
    /// Whether the user must confirm with `--yes`. False only if all removed entries belong to deleted nodes.
    pub needs_yes: bool,
}

/// Why the lock cannot be released.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReleaseError {
    /// The lock has no holder.
    #[error("the lock is free")]
    Free,
    /// The named holder is not in the lock.
    #[error("{0} does not hold the lock; holders: {1}")]
    NotAHolder(String, String),
    /// The lock is malformed and `--garbage` was not given.
    #[error("the lock {0}; to remove this value, use --garbage --yes")]
    Malformed(String),
    /// `--garbage` was given, but the lock is valid.
    #[error("the lock is valid; use --holder instead of --garbage (holders: {0})")]
    NotMalformed(String),
    /// A run in progress needs the entry.
    #[error("run {0} needs the lock; {cancel} ends the run and releases it", cancel = code!("maint cancel {}", .1))]
    InFlight(String, String),
}

/// Computes the change to write. `nodes` and `records` must be complete.
///
/// # Errors
/// Returns the reason why the request is refused.
pub fn release(
    location: &LockLocation,
    request: ReleaseRequest<'_>,
    nodes: &BTreeSet<&str>,
    maintenances: &[&MaintenanceSummary],
) -> Result<Change, ReleaseError> {
    let Some(before) = location.text.clone() else { return Err(ReleaseError::Free) };
    let lock = match (Lock::parse(&before), request) {
        (Ok(lock), _) => lock,
        (Err(_), ReleaseRequest::Garbage) => return Ok(Change { before, after: None, removed: 0, needs_yes: true }),
        (Err(error), ReleaseRequest::Holder(_)) => return Err(ReleaseError::Malformed(error.to_string())),
    };
    let holders = lock.entries.iter().map(|entry| entry.node_id.clone()).collect::<Vec<_>>().join(", ");
    for entry in lock.entries.iter().filter(|entry| request.removes(entry)) {
        if let Some(maintenance) = maintenances.iter().find(|maintenance| needs_entry(maintenance, entry)) {
            let name = maintenance.metadata.name.clone();
            return Err(ReleaseError::InFlight(format!("{name} ({})", maintenance.phase), name));
        }
    }
    match request {
        ReleaseRequest::Garbage if location.format_matches() => return Err(ReleaseError::NotMalformed(holders)),
        ReleaseRequest::Garbage => {
            return Ok(Change { before, after: None, removed: lock.entries.len(), needs_yes: true });
        }
        ReleaseRequest::Holder(_) if lock.entries.is_empty() => return Err(ReleaseError::Free),
        ReleaseRequest::Holder(holder) if !lock.entries.iter().any(|entry| entry.node_id == holder) => {
            return Err(ReleaseError::NotAHolder(holder.to_owned(), holders));
        }
        ReleaseRequest::Holder(_) => {}
    }
    let mut removed = lock.entries.iter().filter(|entry| request.removes(entry));
    let needs_yes = !removed.all(|entry| is_orphaned(entry, nodes.contains(entry.node_id.as_str())));
    let mut rest = lock.clone();
    rest.entries.retain(|entry| !request.removes(entry));
    let removed = lock.entries.len() - rest.entries.len();
    // A single lock is released by deleting it, as kured does.
    let after = (rest.format == Format::Multi).then(|| rest.to_text());
    Ok(Change { before, after, removed, needs_yes })
}

fn needs_entry(maintenance: &MaintenanceSummary, entry: &Entry) -> bool {
    let is_owner = belongs_to_run(entry, &maintenance.node_name, &maintenance.metadata.uid);
    // Removing kured's entry for a node with a run in flight would let another kured take the lock.
    maintenance.in_flight() && (is_owner || maintenance.node_name == entry.node_id)
}

/// Whether an entry belongs to a deleted node, and not to an existing node, maint or a manual lock.
pub(crate) fn is_orphaned(entry: &Entry, node_exists: bool) -> bool {
    !node_exists && !is_maint_entry(entry) && entry.node_id != MANUAL
}

/// The command that releases a holder. Its name comes from an annotation, so it may contain anything.
pub fn command(holder: &str, is_orphaned: bool) -> Command {
    let yes = if is_orphaned { "" } else { " --yes" };
    command!("maint lock release --holder {}{yes}", crate::text::quoted(holder))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::facts::{Item, Source as _};
    use crate::kured::location::testing::lock_location;

    fn maintenance(phase: &str) -> MaintenanceSummary {
        let document = json!({"metadata": {"name": "worker2-1", "uid": "u-2"}, "spec": {"nodeName": "worker2"}, "status": {"phase": phase}});
        let Item::Valid(maintenance) = MaintenanceSummary::item(&document) else { panic!("a record") };
        maintenance
    }

    const ORPHANED: &str = r#"{"nodeID":"old","TTL":0}"#;
    const MAINT_ENTRY: &str = r#"{"nodeID":"maint:worker2","maint":{"maintenance":"u-2"}}"#;

    #[test]
    fn removes_the_requested_holder() {
        let list = format!(r#"{{"locks":[{ORPHANED},{{"nodeID":"worker1"}},{ORPHANED}],"maxOwners":2}}"#);
        let left = r#"{"locks":[{"nodeID":"worker1"}],"maxOwners":2}"#;
        let rows: [(&str, Option<&str>, usize, ReleaseRequest<'_>, Option<&str>, usize, bool); 8] = [
            ("an orphaned entry", Some(ORPHANED), 1, ReleaseRequest::Holder("old"), None, 1, false),
            ("an orphaned entry, twice in a list", Some(&list), 2, ReleaseRequest::Holder("old"), Some(left), 2, false),
            ("a node", Some(r#"{"nodeID":"worker1"}"#), 1, ReleaseRequest::Holder("worker1"), None, 1, true),
            ("by hand", Some(r#"{"nodeID":"manual"}"#), 1, ReleaseRequest::Holder("manual"), None, 1, true),
            (
                "a maint entry without its Maintenance",
                Some(MAINT_ENTRY),
                1,
                ReleaseRequest::Holder("maint:worker2"),
                None,
                1,
                true,
            ),
            ("garbage", Some("held by anna"), 1, ReleaseRequest::Garbage, None, 0, true),
            ("a list under 1", Some(r#"{"maxOwners":2,"locks":[]}"#), 1, ReleaseRequest::Garbage, None, 0, true),
            ("single under 2", Some(ORPHANED), 2, ReleaseRequest::Garbage, None, 1, true),
        ];
        let nodes = BTreeSet::from(["worker1", "worker2"]);
        for (row, text, concurrency, request, after, removed, needs_yes) in rows {
            let change = release(&lock_location(text, concurrency), request, &nodes, &[]).expect(row);
            assert_eq!(Some(change.before.as_str()), text, "{row}: the exact old value is tested");
            assert_eq!(
                (change.after.as_deref(), change.removed, change.needs_yes),
                (after, removed, needs_yes),
                "{row}"
            );
        }
    }

    #[test]
    fn refuses_unsafe_or_invalid_requests() {
        let nodes = BTreeSet::from(["worker1", "worker2"]);
        let (draining, done) = (maintenance("Draining"), maintenance("Succeeded"));
        let rows: [(&str, Option<&str>, ReleaseRequest<'_>, &MaintenanceSummary, &str); 8] = [
            ("free", None, ReleaseRequest::Holder("a"), &done, "the lock is free"),
            ("an empty list", Some(r#"{"locks":[]}"#), ReleaseRequest::Holder("a"), &done, "the lock is free"),
            ("not in it", Some(ORPHANED), ReleaseRequest::Holder("a"), &done, "a does not hold the lock; holders: old"),
            ("garbage by a holder's name", Some("x"), ReleaseRequest::Holder("x"), &done, "the lock is not valid JSON"),
            (
                "--garbage on a valid lock",
                Some(ORPHANED),
                ReleaseRequest::Garbage,
                &done,
                "the lock is valid; use --holder instead of --garbage (holders: old)",
            ),
            (
                "a hold in use",
                Some(MAINT_ENTRY),
                ReleaseRequest::Holder("maint:worker2"),
                &draining,
                "run worker2-1 (Draining) needs the lock",
            ),
            (
                "kured's entry for a node with a run in flight",
                Some(r#"{"nodeID":"worker2"}"#),
                ReleaseRequest::Holder("worker2"),
                &draining,
                "run worker2-1",
            ),
            (
                "not even as garbage",
                Some(r#"{"locks":[{"nodeID":"worker2"}]}"#),
                ReleaseRequest::Garbage,
                &draining,
                "run worker2-1",
            ),
        ];
        for (row, text, request, maintenance, expected) in rows {
            let error = release(&lock_location(text, 1), request, &nodes, &[maintenance]).expect_err(row).to_string();
            assert!(error.starts_with(expected), "{row}: {error}");
        }
        assert!(
            release(&lock_location(Some(MAINT_ENTRY), 1), ReleaseRequest::Holder("maint:worker2"), &nodes, &[&done])
                .is_ok()
        );
    }
}
