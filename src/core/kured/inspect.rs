//! Describes a lock for the user: its holders, and what kured will do with it.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::hold::belongs_to_run;
use super::hold::{is_maint_entry, owner_of};
use super::lock::{Entry, Format, Lock, LockError};
use super::{LockLocation, release};
use crate::command;
use crate::facts::MaintenanceSummary;
use crate::text::command::Command;

/// The observed state of a lock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObservedLock {
    /// The format, or `None` if the annotation is missing or malformed.
    pub format: Option<Format>,
    /// The parse error, if the lock is malformed.
    pub parse_error: Option<LockError>,
    /// The holders, in order.
    pub holders: Vec<Holder>,
    /// What kured will do with the lock, as a sentence without a period.
    pub consequence: String,
}

/// One entry.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties of an entry")]
pub struct Holder {
    /// `nodeID`
    pub name: String,
    /// Whether a node with this name exists.
    pub node_exists: bool,
    /// Whether the entry belongs to a deleted node.
    pub is_orphaned: bool,
    /// Whether kured considers the entry expired.
    pub expired: bool,
    /// When the entry was created, if recorded.
    pub created: Option<Timestamp>,
    /// `TTL` in seconds. 0 means no expiry.
    pub ttl_seconds: i64,
    /// Whether the node was cordoned before kured took the lock.
    pub unschedulable: Option<bool>,
    /// Whether maint wrote the entry.
    pub is_maint: bool,
    /// The name and phase of the owning Maintenance, if maint wrote the entry and the Maintenance exists.
    pub maintenance: Option<String>,
}

impl Holder {
    /// The command that releases it.
    pub fn release_command(&self) -> Command {
        release::command(&self.name, self.is_orphaned)
    }

    fn from_entry(entry: &Entry, nodes: &BTreeSet<&str>, maintenances: &[&MaintenanceSummary], now: Timestamp) -> Self {
        let maintenance = maintenances.iter().find(|maintenance| is_owner(maintenance, entry));
        let node_exists = nodes.contains(entry.node_id.as_str());
        Self {
            name: entry.node_id.clone(),
            node_exists,
            is_orphaned: release::is_orphaned(entry, node_exists),
            expired: entry.is_expired(now),
            created: entry.created,
            ttl_seconds: entry.ttl_ns.unwrap_or_default().max(0) / 1_000_000_000,
            unschedulable: entry.unschedulable,
            is_maint: is_maint_entry(entry),
            maintenance: maintenance
                .map(|maintenance| format!("{} ({})", maintenance.metadata.name, maintenance.phase)),
        }
    }
}

/// Whether the entry names the run as its owner, or has no owner and names the node of a run in flight.
fn is_owner(maintenance: &MaintenanceSummary, entry: &Entry) -> bool {
    belongs_to_run(entry, &maintenance.node_name, &maintenance.metadata.uid)
        && (owner_of(entry).is_some() || maintenance.in_flight())
}

/// Inspects a lock.
pub fn inspect_lock(
    location: &LockLocation,
    nodes: &BTreeSet<&str>,
    maintenances: &[&MaintenanceSummary],
    now: Timestamp,
) -> ObservedLock {
    let lock = match location.lock() {
        Ok(lock) => lock,
        Err(error) => {
            let consequence = "kured cannot parse the lock, so no node can take it or reboot".to_owned();
            return ObservedLock { format: None, parse_error: Some(error), holders: Vec::new(), consequence };
        }
    };
    let holders: Vec<Holder> = lock
        .iter()
        .flat_map(|lock| &lock.entries)
        .map(|entry| Holder::from_entry(entry, nodes, maintenances, now))
        .collect();
    let consequence = consequence(location, lock.as_ref(), &holders);
    ObservedLock { format: lock.map(|lock| lock.format), parse_error: None, holders, consequence }
}

fn consequence(location: &LockLocation, lock: Option<&Lock>, holders: &[Holder]) -> String {
    let slots = location.concurrency;
    let Some(lock) = lock else {
        return "the lock is free; the next kured that may reboot takes it".to_owned();
    };
    match (lock.format, slots > 1) {
        (Format::Multi, false) => {
            return "the lock is a list but kured runs with --concurrency 1, so every kured silently fails to take it"
                .to_owned();
        }
        (Format::Single, true) => {
            return format!(
                "the lock is a single entry but kured runs with --concurrency {slots}, so the next kured \
                 overwrites it"
            );
        }
        (Format::Single, false) => {}
        (Format::Multi, true) => return multi_consequence(slots, holders),
    }
    match holders.first() {
        None => "the lock is free; the next kured that may reboot takes it".to_owned(),
        Some(holder) if holder.expired => {
            format!("the lock has expired; the next kured that may reboot takes it from {}", holder.name)
        }
        Some(holder) if holder.is_maint => match &holder.maintenance {
            Some(maintenance) => {
                let name = maintenance.split(' ').next().unwrap_or(maintenance);
                format!(
                    "all other nodes wait until the run ends and maint releases the lock; see: {}",
                    command!("maint show {name}")
                )
            }
            None => format!("no run owns the lock, so all nodes wait; release it with: {}", holder.release_command()),
        },
        Some(holder) if holder.node_exists => {
            format!(
                "kured on {} continues its reboot, or releases the lock when it starts; all other nodes wait",
                holder.name
            )
        }
        Some(holder) if holder.ttl_seconds > 0 => {
            let ttl = crate::text::duration(holder.ttl_seconds);
            format!("no kured will release the lock, so all nodes wait until it expires (TTL {ttl})")
        }
        Some(_) => "no kured will release the lock, so all nodes wait until it is removed".to_owned(),
    }
}

fn multi_consequence(slots: usize, holders: &[Holder]) -> String {
    let expired = holders.iter().filter(|holder| holder.expired).count();
    let on: BTreeSet<&str> = holders
        .iter()
        .filter(|holder| holder.node_exists && !holder.expired)
        .map(|holder| holder.name.as_str())
        .collect();
    let active = match on.len() {
        0 => String::new(),
        _ => format!(
            "kured on {} continues its reboot, or releases its slot when it starts; ",
            on.into_iter().collect::<Vec<_>>().join(", ")
        ),
    };
    // Expired entries count until the list is full. kured then drops them.
    let free = slots.saturating_sub(holders.len());
    let room = match (free, expired) {
        (0, 0) => "no slot is free, so all other nodes wait".to_owned(),
        (0, _) => format!(
            "the list is full; the next kured that may reboot drops {expired} expired {} and takes a slot",
            crate::text::plural(expired, "entry", "entries")
        ),
        (1, _) => "the next kured that may reboot takes the last slot".to_owned(),
        (free, _) => format!("the next {free} kured pods that may reboot each take a slot"),
    };
    format!("{active}{room}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kured::location::testing::lock_location;

    #[test]
    fn describes_what_kured_will_do() {
        let entry = |node: &str, ttl: i64| {
            format!(
                r#"{{"nodeID":"{node}","metadata":{{"unschedulable":false}},"created":"2026-11-30T00:00:00Z","TTL":{ttl}}}"#
            )
        };
        let (held, orphan, old, manual) =
            (entry("worker1", 0), entry("old", 0), entry("worker1", 1), r#"{"nodeID":"manual"}"#);
        let list = |entries: &[&str]| format!(r#"{{"maxOwners":2,"locks":[{}]}}"#, entries.join(","));
        let rows: [(&str, Option<String>, usize, &str); 14] = [
            ("free", None, 1, "the lock is free; the next kured"),
            ("held", Some(held.clone()), 1, "kured on worker1 continues its reboot"),
            (
                "an orphaned entry",
                Some(orphan.clone()),
                1,
                "no kured will release the lock, so all nodes wait until it is removed",
            ),
            (
                "an orphaned entry with a TTL",
                Some(entry("old", 86_400_000_000_000)),
                1,
                "all nodes wait until it expires (TTL ",
            ),
            ("expired", Some(old.clone()), 1, "the lock has expired; the next kured that may reboot takes it"),
            ("manual", Some(manual.to_owned()), 1, "no kured will release the lock"),
            ("a list with concurrency 1", Some(list(&[])), 1, "every kured silently fails to take it"),
            ("a single entry with concurrency 2", Some(manual.to_owned()), 2, "the next kured overwrites it"),
            ("malformed", Some("held by anna".to_owned()), 1, "kured cannot parse the lock"),
            ("an empty list", Some(list(&[])), 2, "the next 2 kured pods that may reboot each take a slot"),
            (
                "one slot",
                Some(list(&[&held])),
                2,
                "kured on worker1 continues its reboot, or releases its slot when it starts; the next kured \
                 that may reboot takes the last slot",
            ),
            ("full", Some(list(&[&held, &orphan])), 2, "no slot is free, so all other nodes wait"),
            ("full, with an expired entry", Some(list(&[&old, &orphan])), 2, "drops 1 expired entry"),
            ("a node twice", Some(list(&[&held, &held])), 2, "kured on worker1 continues its reboot, or"),
        ];
        let nodes = BTreeSet::from(["worker1", "worker2"]);
        for (row, text, concurrency, expected) in rows {
            let observed = inspect_lock(
                &lock_location(text.as_deref(), concurrency),
                &nodes,
                &[],
                "2026-11-30T01:00:00Z".parse().expect("a time"),
            );
            assert!(observed.consequence.contains(expected), "{row}: {}", observed.consequence);
        }
    }

    #[test]
    fn classifies_holders() {
        let now = "2026-11-30T01:00:00Z".parse().expect("a time");
        let nodes = BTreeSet::from(["worker1"]);
        let maint_entry = r#"{"nodeID":"maint:worker1","maint":{"maintenance":"u-1"}}"#;
        let rows = [
            (r#"{"nodeID":"worker1"}"#, (true, false, false)),
            (r#"{"nodeID":"old"}"#, (false, false, true)),
            (r#"{"nodeID":"manual"}"#, (false, false, false)),
            (maint_entry, (false, true, false)),
        ];
        for (text, expected) in rows {
            let observed = inspect_lock(&lock_location(Some(text), 1), &nodes, &[], now);
            let holder = observed.holders.first().expect("one");
            assert_eq!((holder.node_exists, holder.is_maint, holder.is_orphaned), expected, "{text}");
        }
    }
}
