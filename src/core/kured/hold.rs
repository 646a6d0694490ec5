//! Holds kured's lock by adding maint's own entries, so that no kured can take it.
//!
//! maint holds the lock to close a grant that kured may still act on, and while a run takes its node down without
//! kured.

use jiff::Timestamp;
use serde_json::{Map, Value};

use super::LockLocation;
use super::lock::{Entry, Format, Lock, LockError};
use crate::mutant;

/// Prefix of maint's entry names. It cannot collide with a node name, which never contains `:`.
const PREFIX: &str = "maint:";
/// The entry field that identifies the owning Maintenance. kured ignores unknown fields.
const OWNER: &str = "maint";
/// A hundred years in nanoseconds. With a pending change to kured (kured#1410), a TTL of 0 would fall back to
/// `--lock-ttl` and expire.
const TTL_NS: i64 = 100 * 365 * 86_400 * 1_000_000_000;

/// The UID of the Maintenance that owns an entry, if maint wrote it.
pub fn owner_of(entry: &Entry) -> Option<&str> {
    entry.other.get(OWNER)?.get("maintenance")?.as_str()
}

/// The node that a maint entry is for, taken from the entry's name. kured drops unknown fields whenever it rewrites the
/// list, but it keeps the name.
pub fn node_of(entry: &Entry) -> Option<&str> {
    entry.node_id.strip_prefix(PREFIX)?.split(':').next().filter(|node| !node.is_empty())
}

/// Whether maint wrote the entry.
pub fn is_maint_entry(entry: &Entry) -> bool {
    owner_of(entry).is_some() || node_of(entry).is_some()
}

/// Whether an entry belongs to a run. If kured dropped the owner field, the node name decides, because a node has at
/// most one run in flight.
pub fn belongs_to_run(entry: &Entry, node: &str, maintenance: &str) -> bool {
    match owner_of(entry) {
        Some(owner) => owner == maintenance,
        None => node_of(entry) == Some(node),
    }
}

/// Why the lock cannot be taken now.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AcquireError {
    /// The lock is malformed. maint never overwrites it.
    #[error("kured's lock {0}")]
    Unreadable(#[from] LockError),
    /// Another holder has the only slot.
    #[error("{0} holds kured's lock")]
    HeldBy(String),
    /// The format does not match kured's `--concurrency`. Writing either format would freeze the lock or free it.
    #[error("kured's lock is in the format for --concurrency {}, but kured runs with {concurrency}", match format { Format::Single => "1", Format::Multi => "2 or more" })]
    Format {
        /// The lock's format.
        format: Format,
        /// The value of `--concurrency`.
        concurrency: usize,
    },
}

/// Returns a lock value that no kured can take, or `None` if the run already holds the lock.
///
/// # Errors
/// The lock is malformed, has the wrong format or has another holder.
pub fn take(
    location: &LockLocation,
    node: &str,
    maintenance: &str,
    now: Timestamp,
) -> Result<Option<String>, AcquireError> {
    let lock = location.lock()?;
    if location.concurrency <= 1 {
        return match lock {
            Some(lock) if lock.format == Format::Multi => {
                Err(AcquireError::Format { format: lock.format, concurrency: location.concurrency })
            }
            Some(lock) if count_owned(&lock, node, maintenance) > 0 => Ok(None),
            Some(lock) if lock.entries.is_empty() => Ok(Some(entry(node, maintenance, now, None).to_string())),
            Some(lock) => {
                mutant!(OverwritesLock => return Ok(Some(entry(node, maintenance, now, None).to_string())));
                Err(AcquireError::HeldBy(lock.entries.first().map_or_default(|entry| entry.node_id.clone())))
            }
            None => Ok(Some(entry(node, maintenance, now, None).to_string())),
        };
    }
    let lock = lock.unwrap_or(Lock {
        format: Format::Multi,
        max_owners: i64::try_from(location.concurrency).ok(),
        entries: Vec::new(),
        other: Map::new(),
    });
    if lock.format == Format::Single {
        return Err(AcquireError::Format { format: lock.format, concurrency: location.concurrency });
    }
    // kured counts all entries, including expired ones until the list is full. With one maint entry per slot, no slot
    // becomes free when another holder leaves.
    let missing = location.concurrency.saturating_sub(count_owned(&lock, node, maintenance));
    if missing == 0 {
        return Ok(None);
    }
    let mut value: Value = serde_json::from_str(&lock.to_text()).map_err(|error| LockError::Json(error.to_string()))?;
    if let Some(list) = value.get_mut("locks").and_then(Value::as_array_mut) {
        let first = list.len();
        list.extend((0..missing).map(|index| entry(node, maintenance, now, Some(first + index))));
    }
    Ok(Some(value.to_string()))
}

/// How many entries of the lock belong to the run.
fn count_owned(lock: &Lock, node: &str, maintenance: &str) -> usize {
    lock.entries.iter().filter(|entry| belongs_to_run(entry, node, maintenance)).count()
}

/// Removes the run's entries. Returns whether the lock changed, and its new value. `None` deletes the annotation, as
/// kured does in the single format.
///
/// # Errors
/// The lock is malformed.
pub fn release(location: &LockLocation, node: &str, maintenance: &str) -> Result<(bool, Option<String>), LockError> {
    let Some(mut lock) = location.lock()? else { return Ok((false, None)) };
    let before = lock.entries.len();
    lock.entries.retain(|entry| !belongs_to_run(entry, node, maintenance));
    let text = lock.to_text();
    Ok((lock.entries.len() != before, (!text.is_empty()).then_some(text)))
}

/// Marks every entry of the node as already cordoned, so that kured does not uncordon it. Returns the new value, or
/// `None` if nothing changes.
///
/// # Errors
/// The lock is malformed.
pub fn keep_cordon(location: &LockLocation, node: &str) -> Result<Option<String>, LockError> {
    let Some(mut lock) = location.lock()? else { return Ok(None) };
    let mut changed = false;
    for entry in lock.entries.iter_mut().filter(|entry| entry.node_id == node) {
        changed |= entry.unschedulable != Some(true);
        entry.unschedulable = Some(true);
    }
    Ok(changed.then(|| lock.to_text()))
}

/// Builds a maint entry.
fn entry(node: &str, maintenance: &str, now: Timestamp, slot: Option<usize>) -> Value {
    let name = slot.map_or_else(|| format!("{PREFIX}{node}"), |slot| format!("{PREFIX}{node}:{slot}"));
    serde_json::json!({
        "nodeID": name,
        "metadata": {"unschedulable": true},
        "created": now.to_string(),
        "TTL": TTL_NS,
        OWNER: {"maintenance": maintenance},
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kured::location::testing::lock_location;
    use crate::testing::now;

    const NODE: &str =
        r#"{"nodeID":"worker1","metadata":{"unschedulable":false},"created":"2026-11-30T00:00:00Z","TTL":0}"#;

    #[test]
    fn acquires_and_releases_a_free_lock() {
        for (concurrency, free, released) in [
            (1, None, None),
            (2, None, Some(r#"{"locks":[],"maxOwners":2}"#)),
            (2, Some(r#"{"maxOwners":2,"locks":[]}"#), Some(r#"{"locks":[],"maxOwners":2}"#)),
        ] {
            let taken =
                take(&lock_location(free, concurrency), "worker2", "u-1", now()).expect("free").expect("a change");
            let held = lock_location(Some(&taken), concurrency);
            let lock = Lock::parse(&taken).expect("a lock");
            assert_eq!(lock.entries.len(), concurrency);
            assert_eq!(lock.format == Format::Multi, concurrency > 1);
            assert!(lock.entries.iter().all(|entry| owner_of(entry) == Some("u-1") && !entry.is_expired(now())));
            assert_eq!(take(&held, "worker2", "u-1", now()), Ok(None));
            assert_eq!(release(&held, "worker2", "u-1"), Ok((true, released.map(str::to_owned))));
            assert_eq!(release(&held, "worker2", "u-2").map(|(changed, _)| changed), Ok(false));
        }
    }

    #[test]
    fn leaves_other_holders_alone() {
        let multi = format!(r#"{{"maxOwners":2,"locks":[{NODE}]}}"#);
        let rows = [
            ("held", lock_location(Some(NODE), 1), "worker1 holds kured's lock"),
            (
                "garbage",
                lock_location(Some("worker1"), 1),
                "kured's lock is not valid JSON: expected value at line 1 column 1",
            ),
            (
                "multi under 1",
                lock_location(Some(&multi), 1),
                "kured's lock is in the format for --concurrency 2 or more, but kured runs with 1",
            ),
            (
                "single under 2",
                lock_location(Some(NODE), 2),
                "kured's lock is in the format for --concurrency 1, but kured runs with 2",
            ),
        ];
        for (row, location, expected) in rows {
            assert_eq!(take(&location, "worker2", "u-1", now()).expect_err(row).to_string(), expected, "{row}");
        }
        // A node keeps its slot. maint adds an entry for each slot, so none is free after the node leaves.
        let taken = take(&lock_location(Some(&multi), 2), "worker2", "u-1", now()).expect("a slot").expect("a change");
        let lock = Lock::parse(&taken).expect("a lock");
        assert_eq!(lock.entries.iter().filter(|entry| owner_of(entry).is_some()).count(), 2);
        assert_eq!(lock.entries[0].node_id, "worker1");
    }

    #[test]
    fn recognizes_rewritten_entries_by_name() {
        let stripped = r#"{"maxOwners":2,"locks":[
            {"nodeID":"maint:worker2:0","metadata":{"unschedulable":true},"created":"2026-11-30T00:00:00Z","TTL":0},
            {"nodeID":"maint:worker2:1","metadata":{"unschedulable":true},"created":"2026-11-30T00:00:00Z","TTL":0}]}"#;
        let held = lock_location(Some(stripped), 2);
        assert_eq!(take(&held, "worker2", "u-1", now()), Ok(None));
        assert_eq!(release(&held, "worker2", "u-1"), Ok((true, Some(r#"{"locks":[],"maxOwners":2}"#.to_owned()))));
        assert_eq!(release(&held, "worker3", "u-1").map(|(changed, _)| changed), Ok(false));
        let entries = Lock::parse(stripped).expect("a lock").entries;
        assert!(entries.iter().all(|entry| is_maint_entry(entry) && node_of(entry) == Some("worker2")));
        for name in ["worker2", "manual", "maint:", "maintenance"] {
            let other = Entry { node_id: name.to_owned(), ..entries[0].clone() };
            assert!(!is_maint_entry(&other), "{name}");
        }
    }

    #[test]
    fn the_cordon_is_kept_in_every_entry_of_the_node() {
        let multi = format!(r#"{{"locks":[{NODE},{NODE}],"maxOwners":2}}"#);
        let text = keep_cordon(&lock_location(Some(&multi), 2), "worker1").expect("a lock").expect("a change");
        assert_eq!(text.matches(r#""unschedulable":true"#).count(), 2);
        assert_eq!(keep_cordon(&lock_location(Some(&text), 2), "worker1"), Ok(None));
        assert_eq!(keep_cordon(&lock_location(Some(NODE), 1), "worker3"), Ok(None));
        assert_eq!(keep_cordon(&lock_location(None, 1), "worker1"), Ok(None));
    }
}
