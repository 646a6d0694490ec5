//! Infers when a dump was taken, unless it is a snapshot.
//!
//! The newest Lease renewal is at most seconds old. Any other timestamp only shows that the dump is not older, so ages
//! that are measured from it can be too short. The Leases are unknown by that clock, so no node is clear.

use maint_core::facts::{Node, Source as _};
use maint_core::jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::objects::{Object, Objects};

/// How much newer than all Leases a Node can be in a dump that takes several minutes to save.
const MAX_SAVING_TIME: SignedDuration = SignedDuration::from_mins(10);

/// The fields of a condition that record what has happened.
const OF_CONDITIONS: [&str; 4] = ["lastHeartbeatTime", "lastProbeTime", "lastTransitionTime", "lastUpdateTime"];
/// The same for an object. Others, such as `deletionTimestamp` or a certificate's `notAfter`, can be in the future.
const OF_OBJECTS: [&str; 4] =
    ["/metadata/creationTimestamp", "/lastTimestamp", "/eventTime", "/series/lastObservedTime"];

/// The newest timestamp of a dump whose Leases do not show its time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewestTimestamp {
    /// The time.
    pub at: Timestamp,
    /// Tells the user why it is the clock, and what to do.
    pub note: String,
}

/// Finds the newest timestamp, unless the newest Lease is the clock.
pub(super) fn newest_timestamp(objects: &Objects, newest_lease: Option<Timestamp>) -> Option<NewestTimestamp> {
    let Some(renewed) = newest_lease else {
        let at = objects.all().filter_map(last_change).max()?;
        let note = format!(
            "the dump has no Lease, so its time is that of its newest timestamp, {at}; it may have been saved later, \
             and no node is clear without the output of `kubectl get leases -A -o yaml`"
        );
        return Some(NewestTimestamp { at, note });
    };
    // By their own clock, Leases that were saved long before the rest would look fresh.
    let at = objects.of(&Node::SPEC).iter().filter_map(last_change).max()?;
    if at.duration_since(renewed) <= MAX_SAVING_TIME {
        return None;
    }
    let age = maint_core::text::duration(at.duration_since(renewed).as_secs());
    let note = format!(
        "the Leases in the dump are {age} older than its Nodes, so its time is that of the Nodes, {at}; save all \
         files again, or set the time with --now"
    );
    Some(NewestTimestamp { at, note })
}

fn last_change(object: &Object) -> Option<Timestamp> {
    let value = object.value();
    let list = |pointer: &str| value.pointer(pointer).and_then(Value::as_array).into_iter().flatten();
    let own = OF_OBJECTS.into_iter().filter_map(|pointer| value.pointer(pointer));
    let writes = list("/metadata/managedFields").map(|entry| &entry["time"]);
    let conditions = list("/status/conditions").flat_map(|condition| OF_CONDITIONS.map(|key| &condition[key]));
    own.chain(writes).chain(conditions).filter_map(|time| time.as_str()?.parse::<Timestamp>().ok()).max()
}
