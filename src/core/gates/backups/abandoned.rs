//! Recognizes backups and restores that will never finish.
//!
//! An object keeps its last phase when its controller loses track of it (cloudnative-pg#7905). A transfer that does run
//! for days still blocks through its mover pod or its Longhorn engine.

use jiff::{SignedDuration, Timestamp};

use crate::facts::backup::Progress;

/// The age at which any unfinished object counts as abandoned. Velero's operations time out after 4h by default.
const MAX_AGE: SignedDuration = SignedDuration::from_hours(72);
/// The same for a backup that a later one has overtaken.
const MAX_AGE_IF_OVERTAKEN: SignedDuration = SignedDuration::from_hours(12);

/// Explains why an unfinished operation counts as abandoned. Returns `None` if it may be running.
pub(super) fn why(started: Option<Timestamp>, last_success: Option<Timestamp>, now: Timestamp) -> Option<String> {
    let age = now.duration_since(started?);
    if age > MAX_AGE_IF_OVERTAKEN && last_success > started {
        return Some("a later backup has completed".to_owned());
    }
    (age > MAX_AGE).then(|| format!("it has not finished within {}", crate::text::duration(MAX_AGE.as_secs())))
}

/// When the last of the backups in the successful phase started.
pub(super) fn last_success<'a>(backups: impl Iterator<Item = &'a Progress>, successful: &str) -> Option<Timestamp> {
    backups.filter(|backup| backup.phase == successful).filter_map(|backup| backup.since).max()
}
