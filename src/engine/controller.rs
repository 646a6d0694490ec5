//! The leader's controller. It runs one reconciler task for each Maintenance that needs work.
//!
//! A reconciler reads its Maintenance and the facts, decides ([`maint_core::run::step`]), writes the status, applies
//! the effects and waits. It keeps no essential state, so a new leader continues with the same result. The manager only
//! starts and wakes reconcilers. During a drain, partial refreshes select the next pods between full refreshes.
//! The reconcilers share their reads, and a waiting run skips its steps (decision 0013).

mod cached_facts;
mod crd_check;
mod dns;
mod drain;
mod evictions;
mod forecasts;
mod heartbeat;
mod hook_calls;
mod housekeeping;
mod maintenances;
mod manager;
mod monitor;
mod outbox;
mod pods;
mod reboot_requests;
mod receipts;
mod receiver_checks;
mod reconciler;
mod recorder;
mod report_outboxes;
mod reporter;
mod review;
mod run_reads;
mod run_state;
mod state_writer;
mod steering;
mod triggers;
mod waiting;
mod watch;
mod write_pace;

pub use maintenances::{CurrentRuns, KubeMaintenances, MaintenanceStore};
pub use manager::{Controller, ControllerEnd};
pub use monitor::Monitor;
pub use outbox::Dispatcher;
pub use reboot_requests::poll_requests;
pub use receipts::Receipts;
pub use receiver_checks::ReceiverChecks;
pub use reconciler::{Ports, Reconciler, ReconcilerEnd};
pub use recorder::Sinks;
pub use reporter::{ReportContext, Reporter};
pub use review::Leftovers;
pub use state_writer::{PendingState, StateWriter};
pub use steering::{Steering, TaintWriter};
pub use watch::{KubeWatches, MaintenanceChanges, WatchEvent, WatchEvents, WatchTarget, Watches};
