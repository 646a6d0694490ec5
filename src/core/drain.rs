//! The pure logic of a drain: which pods are evicted, in which order, and how to handle the API server's responses.
//!
//! [`DrainView`] classifies the pods of a node. Both the preview ([`DrainPlan`]) and the next step ([`next_step`])
//! derive from it, so they always agree. The only state is the in-memory [`EvictionHistory`]; a new leader starts
//! without it and reads the budgets again.
//!
//! Budgets are checked in the API server's own order before an eviction is sent, so evictions that would be refused are
//! not sent, except to operators that wait for one. A pod is not evicted if its state cannot be read or parsed.

mod acceptance;
mod budgets;
mod build;
mod capacity;
mod classify;
mod database;
mod dead_end;
mod deletion;
mod descheduler;
mod destination;
mod down_until;
mod eviction;
mod guard;
mod guarded;
mod history;
mod jobs;
mod labels;
mod loss;
mod moves;
mod next;
mod node_content;
mod notes;
mod obstacle;
mod operator;
mod pin;
mod pinning;
mod plan;
mod postponed;
mod protection;
mod pulls;
mod release;
mod replacement;
mod returns;
mod rules;
mod servers;
mod staying;
mod surge;
mod surge_state;
mod triggers;
mod view;
mod wait;
mod warnings;
mod waves;
mod webhooks;
mod workload;

#[cfg(test)]
mod model;
#[cfg(test)]
mod testing;

pub use acceptance::{AcceptingRule, accepting_rules};
pub(crate) use budgets::check_eviction;
pub(crate) use budgets::csi::volumes_that_decide_sidecar_budgets;
pub use budgets::{BudgetSummary, BudgetVerdict, EvictionCheck, Refusal};
pub use capacity::{FreeCapacity, MEMORY_READS, checks_capacity, is_small_cluster, memory_in_use};
pub use classify::{Disposition, StayReason, UnevictableReason, allow_eviction};
pub use database::{DATABASE_READS, DatabaseWait, commits_wait_until, has_successor};
pub use dead_end::{DeadEnd, PERMANENTLY_STUCK_SECONDS};
pub use deletion::{DeletionCheck, Rejection};
pub use descheduler::{DESCHEDULER_RISK, has_descheduler};
pub use destination::Destination;
pub use down_until::DownUntil;
pub use eviction::{Eviction, EvictionQueue, EvictionResponse, EvictionResult};
pub use guard::failing_sibling;
pub use guarded::guarded_namespaces;
pub use history::EvictionHistory;
pub use jobs::{JOB_WAIT_SECONDS, awaited_jobs, is_awaited_job, unfinished_job};
pub use loss::{Loss, NodeAddress, NodeDependencies, deleted_volumes, own_state};
pub use moves::{pods_with_outage, primaries};
pub use next::{DrainStep, MAX_EVICTIONS_PER_STEP, next_step};
pub use node_content::node_selector;
pub(crate) use node_content::{claimed_data_paths, data_paths, device_paths};
pub use notes::downtime::{ExpectedDowntime, expected_downtime, ready_daemon_pods};
pub use notes::{Note, NoteKind};
pub use obstacle::Obstacle;
pub(crate) use operator::Controller;
pub use operator::Operator;
pub use pin::pin_to_node;
pub use pinning::{ReturnCause, has_no_other_node, is_only_node, is_pinned};
pub use plan::{DrainPlan, PlannedPod, PlannedWave, StayingPod, UnevictablePod};
pub use protection::{Unpinned, pin_advice, protection};
pub use pulls::{MAX_PULLING_NODES, NeededPull, images_without_space, needed_pulls};
pub use release::{LEFTOVER_READS, LabelAction, LabelMove, Leftover, leftovers};
pub use replacement::ReplacementCheck;
pub use returns::{BudgetConflict, budget_conflict, cordon_cutoff, cutoff};
pub use rules::{SurgeRule, Treatment, TreatmentSource};
pub use servers::{clients_of_node, remote_clients};
pub(crate) use servers::{precedes, volume_clients};
pub use staying::{CannotStay, StateAtPowerOff, StayInput, loss_by_replacement, state_at_power_off};
pub use surge::{SURGE_READS, surge_candidates, surge_timeout, surging_workloads};
pub use surge_state::{NoSurge, Risk, Surge};
pub use triggers::DrainTriggers;
pub use view::{DatabaseBaseline, DrainInput, DrainView, PodEntry, VolumeClient};
pub use wait::{BlockedBy, SurgeWait, WaitReason, WaitingPod};
pub use warnings::{Warning, WarningKind};
pub use waves::{Wave, WaveKind};
pub use webhooks::{LostWebhook, lost_webhooks, webhooks_near};
pub use workload::workload_of;
