//! Messages to people and programs: from the outboxes of records to receivers, at least once.
//!
//! Delivering never blocks or fails a run: outboxes are handed over without waiting, and results come back through a
//! channel to the records' only writer. What is sent when is decided in `maint_core::report::delivery`.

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
