//! The drivers: one task for each run in flight, under a lease.
//!
//! A driver loops: read the record, read facts, decide ([`maint_core::plan::step`]), write the record, act, wait. It
//! remembers nothing that matters: the next leader starts it anew and goes on with the same outcome. The controller
//! only starts drivers and wakes them. While a node is drained, who goes next is chosen more often than the rest of
//! the world is looked at (`runbooks/decisions/0016-light-looks.md`).

mod cached_facts;
mod dns;
mod evictions;
mod manager;
mod monitor;
mod outbox;
mod pods;
mod reboot_requests;
mod reconciler;
mod recorder;
mod records;
mod report_outboxes;
mod reporter;
mod state_writer;
mod triggers;
mod watch;

pub use manager::{Controller, ControllerEnd};
pub use monitor::Monitor;
pub use outbox::Dispatcher;
pub use reboot_requests::RebootRequests;
pub use reconciler::{Ports, Reconciler, ReconcilerEnd};
pub use recorder::Sinks;
pub use records::{KubeRecords, Records};
pub use reporter::{ReportContext, Reporter};
pub use state_writer::{PendingState, StateWriter};
pub use watch::{KubeWatches, WatchEvent, WatchEvents, WatchTarget, Watches};
