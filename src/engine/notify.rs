//! Delivers notifications from outboxes to receivers, at least once. It also maintains Alertmanager silences and
//! posts Events.
//!
//! Delivery never blocks or fails a run. Outboxes are submitted without waiting, and the only writer of each object
//! collects the results. `maint_core::report::delivery` decides what to send and when.

mod events;
mod known_runs;
mod outage;
mod outboxes;
mod providers;
mod queues;
mod receiver;
mod resolutions;
mod shared;
mod silences;
#[cfg(test)]
mod tests;

pub use events::{EventCounts, EventPoster, EventSink, Events};
pub use known_runs::KnownRuns;
pub(crate) use outage::OutageNotifier;
pub use outboxes::Delivery;
pub use providers::check_templates;
pub(crate) use providers::webhook_headers;
pub use queues::{Notification, NotificationSender, Renewal};
pub use receiver::{Receiver, receivers, redacted};
pub use shared::OutboxOwner;
pub use silences::Silences;
pub(crate) use silences::list as list_silences;
