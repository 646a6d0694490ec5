//! A person takes somebody out of kured's lock.

use std::collections::BTreeSet;

use super::LockLocation;
use super::hold::{belongs_to_run, is_maint_entry};
use super::lock::{Format, Lock, MANUAL};
use crate::facts::Maintenance;

/// What a person asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReleaseRequest<'a> {
    /// Take this holder out.
    Holder(&'a str),
    /// Take the whole value away, whatever it is; only of one that kured or its concurrency cannot read.
    Garbage,
}

/// A change that may be written: the value is replaced only if it is still `before`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The value as read.
    pub before: String,
    /// The value to be; none takes the annotation away.
    pub after: Option<String>,
    /// Entries that go.
    pub removed: usize,
    /// A person must say so: it is not just a ghost.
    pub needs_yes: bool,
}

/// Why nothing is written.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReleaseError {
    /// There is nobody in it.
    #[error("the lock is free")]
    Free,
    /// Not this one.
    #[error("{0} is not in the lock; in it: {1}")]
    NotAHolder(String, String),
    /// It cannot be read, and nobody said so.
    #[error("the lock {0}; if that value is to go: --garbage --yes")]
    Malformed(String),
    /// It can be read and fits: there is no garbage.
    #[error("the lock is no garbage: name the holder with --holder, one of {0}")]
    NotMalformed(String),
    /// A run at work needs it.
    #[error("the run {0} needs it: `maint cancel {1}` ends it, and it gives the lock back by itself")]
    InFlight(String, String),
}

/// What is to be written. Nodes and records must be all that there are.
///
/// # Errors
/// Why nothing is.
pub fn release(
    location: &LockLocation,
    request: ReleaseRequest<'_>,
    nodes: &BTreeSet<&str>,
    records: &[&Maintenance],
) -> Result<Change, ReleaseError> {
    let Some(before) = location.text.clone() else { return Err(ReleaseError::Free) };
    let lock = match (Lock::parse(&before), request) {
        (Ok(lock), _) => lock,
        (Err(_), ReleaseRequest::Garbage) => return Ok(Change { before, after: None, removed: 0, needs_yes: true }),
        (Err(error), ReleaseRequest::Holder(_)) => return Err(ReleaseError::Malformed(error.to_string())),
    };
    let holders = lock.entries.iter().map(|entry| entry.node_id.clone()).collect::<Vec<_>>().join(", ");
    let is_removed = |name: &str| match request {
        ReleaseRequest::Holder(holder) => name == holder,
        ReleaseRequest::Garbage => true,
    };
    for entry in lock.entries.iter().filter(|entry| is_removed(&entry.node_id)) {
        let needs = |record: &&&Maintenance| {
            let is_owner = belongs_to_run(entry, &record.node_name, &record.metadata.uid);
            // kured's own entry for a node that a run of ours has in hand: taking it away would let another kured in.
            record.in_flight() && (is_owner || record.node_name == entry.node_id)
        };
        if let Some(record) = records.iter().find(needs) {
            let name = record.metadata.name.clone();
            return Err(ReleaseError::InFlight(format!("{name} ({})", record.phase), name));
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
    let is_orphaned = |entry: &super::lock::Entry| {
        entry.node_id != MANUAL && !is_maint_entry(entry) && !nodes.contains(entry.node_id.as_str())
    };
    let needs_yes = !lock.entries.iter().filter(|entry| is_removed(&entry.node_id)).all(is_orphaned);
    let mut rest = lock.clone();
    rest.entries.retain(|entry| !is_removed(&entry.node_id));
    let removed = lock.entries.len() - rest.entries.len();
    // A single lock is released by deleting it, as kured does.
    let after = (rest.format == Format::Multi).then(|| rest.to_text());
    Ok(Change { before, after, removed, needs_yes })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::facts::{Item, Source as _};
    use crate::kured::location::testing::lock_location;

    fn record(phase: &str) -> Maintenance {
        let document = json!({"metadata": {"name": "worker2-1", "uid": "u-2"}, "spec": {"nodeName": "worker2"}, "status": {"phase": phase}});
        let Item::Good(record) = Maintenance::item(&document) else { panic!("a record") };
        record
    }

    const ORPHANED: &str = r#"{"nodeID":"old","TTL":0}"#;
    const MAINT_ENTRY: &str = r#"{"nodeID":"maint:worker2","maint":{"maintenance":"u-2"}}"#;

    #[test]
    fn removes_the_requested_holder() {
        let list = format!(r#"{{"locks":[{ORPHANED},{{"nodeID":"worker1"}},{ORPHANED}],"maxOwners":2}}"#);
        let left = r#"{"locks":[{"nodeID":"worker1"}],"maxOwners":2}"#;
        let rows: [(&str, Option<&str>, usize, ReleaseRequest<'_>, Option<&str>, usize, bool); 8] = [
            ("a ghost", Some(ORPHANED), 1, ReleaseRequest::Holder("old"), None, 1, false),
            ("a ghost, twice in a list", Some(&list), 2, ReleaseRequest::Holder("old"), Some(left), 2, false),
            ("a node", Some(r#"{"nodeID":"worker1"}"#), 1, ReleaseRequest::Holder("worker1"), None, 1, true),
            ("by hand", Some(r#"{"nodeID":"manual"}"#), 1, ReleaseRequest::Holder("manual"), None, 1, true),
            ("ours, its record gone", Some(MAINT_ENTRY), 1, ReleaseRequest::Holder("maint:worker2"), None, 1, true),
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
        let (draining, done) = (record("Draining"), record("Succeeded"));
        let rows: [(&str, Option<&str>, ReleaseRequest<'_>, &Maintenance, &str); 8] = [
            ("free", None, ReleaseRequest::Holder("a"), &done, "the lock is free"),
            ("an empty list", Some(r#"{"locks":[]}"#), ReleaseRequest::Holder("a"), &done, "the lock is free"),
            ("not in it", Some(ORPHANED), ReleaseRequest::Holder("a"), &done, "a is not in the lock; in it: old"),
            ("garbage by a holder's name", Some("x"), ReleaseRequest::Holder("x"), &done, "the lock is no JSON"),
            (
                "no garbage",
                Some(ORPHANED),
                ReleaseRequest::Garbage,
                &done,
                "the lock is no garbage: name the holder with --holder, one of old",
            ),
            (
                "a hold in use",
                Some(MAINT_ENTRY),
                ReleaseRequest::Holder("maint:worker2"),
                &draining,
                "the run worker2-1 (Draining) needs it",
            ),
            (
                "kured's entry of a node in hand",
                Some(r#"{"nodeID":"worker2"}"#),
                ReleaseRequest::Holder("worker2"),
                &draining,
                "the run worker2-1",
            ),
            (
                "not even as garbage",
                Some(r#"{"locks":[{"nodeID":"worker2"}]}"#),
                ReleaseRequest::Garbage,
                &draining,
                "the run worker2-1",
            ),
        ];
        for (row, text, request, record, expected) in rows {
            let error = release(&lock_location(text, 1), request, &nodes, &[record]).expect_err(row).to_string();
            assert!(error.starts_with(expected), "{row}: {error}");
        }
        assert!(
            release(&lock_location(Some(MAINT_ENTRY), 1), ReleaseRequest::Holder("maint:worker2"), &nodes, &[&done])
                .is_ok()
        );
    }
}
