//! Delivers notifications from outboxes to receivers, at least once. It also posts Events and exports metrics.
//!
//! Delivery never blocks or fails a run. Outboxes are submitted without waiting, and results return through a channel
//! to the only writer of each object. `maint_core::report::delivery` decides what to send and when.

mod client;
mod events;
mod metrics;
mod queues;
mod receiver;
mod secret;
mod signature;
#[cfg(test)]
mod tests;

pub(crate) use client::causes;
pub use events::{EventCounts, EventPoster, EventSink, Events};
pub use metrics::Metrics;
pub use queues::{Delivery, DeliveryOutcome, NotificationSender, start_delivery};
pub use receiver::{Notification, Receiver, receivers, redacted};
pub use secret::SecretError;
pub use signature::SigningKeyError;
