//! The outboxes whose resolved alerts are repeated. They are copies, so they outlive a finished or deleted object.

use std::collections::BTreeMap;

use jiff::Timestamp;
use maint_core::api::v1alpha1::OutboxEntry;
use maint_core::config::Severity;
use maint_core::report::delivery::{alerts, repeat_until};

use super::shared::OutboxOwner;

/// Maximum number of outboxes. Beyond it, the one that has been repeated longest is dropped.
pub(super) const MAX_REPEATED: usize = 200;

#[derive(Debug)]
pub(super) struct Repeated {
    pub(super) owner: OutboxOwner,
    pub(super) entries: Vec<OutboxEntry>,
    /// The latest change that the entries do not show, such as their delivery.
    changed_at: Option<Timestamp>,
    until: Timestamp,
}

#[derive(Debug, Default)]
pub(super) struct Resolutions(BTreeMap<String, Repeated>);

impl Resolutions {
    /// Takes the current state of an outbox. `has_changed` starts the time of the repetitions again.
    pub(super) fn update(
        &mut self,
        record: &str,
        owner: &OutboxOwner,
        entries: &[OutboxEntry],
        has_changed: bool,
        now: Timestamp,
    ) {
        // The object was deleted, or has not been read yet.
        if entries.is_empty() {
            return;
        }
        let known = self.0.remove(record).and_then(|known| known.changed_at);
        let changed_at = if has_changed { Some(now) } else { known };
        let Some(until) = repeat_until(entries, changed_at, now) else { return };
        // No receiver gets alerts below this severity.
        if !alerts(entries, Severity::Warning, owner.open, now).iter().any(|alert| alert.is_resolved(now)) {
            return;
        }
        self.0
            .insert(record.to_owned(), Repeated { owner: owner.clone(), entries: entries.to_vec(), changed_at, until });
        if self.0.len() > MAX_REPEATED
            && let Some(oldest) = self.0.iter().min_by_key(|(_, repeated)| repeated.until).map(|(name, _)| name.clone())
        {
            self.0.remove(&oldest);
        }
    }

    /// The outbox of an object, if its resolutions are still repeated.
    pub(super) fn get(&self, record: &str, now: Timestamp) -> Option<&Repeated> {
        self.0.get(record).filter(|repeated| now < repeated.until)
    }

    /// Drops the outboxes whose time has passed, and returns the names of the others.
    pub(super) fn due(&mut self, now: Timestamp) -> Vec<String> {
        self.0.retain(|_, repeated| now < repeated.until);
        self.0.keys().cloned().collect()
    }
}
