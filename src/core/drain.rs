//! The pure logic of a drain: which pods are evicted, in which order, and how to handle the API server's responses.
//!
//! [`DrainView`] classifies the pods of a node. Both the preview ([`DrainPlan`]) and the next step ([`next_step`])
//! derive from it, so they always agree. The only state is the in-memory [`EvictionHistory`]; a new leader starts
//! without it and reads the budgets again.
//!
//! Budgets are checked in the API server's own order before an eviction is sent, so evictions that would be refused are
//! not sent, except to operators that wait for one. A pod is not evicted if its state cannot be read or parsed.
//!
//! The parts import each other only in this order: `pod`, `model`, `placement`, `order`, `staying`, `build`, `preview`.

mod build;
mod model;
mod order;
mod placement;
mod pod;
mod preview;
mod staying;

#[cfg(test)]
mod properties;
#[cfg(test)]
mod testing;

pub use model::database_wait::DatabaseWait;
pub use model::down_until::DownUntil;
pub use model::eviction::{Eviction, EvictionQueue, EvictionResponse, EvictionResult};
pub use model::refusal::Refusal;
pub use model::release::{LEFTOVER_READS, LabelAction, LabelMove, Leftover, leftovers};
pub use model::surge_state::{NoSurge, Risk, Surge};
pub use model::view::{DatabaseBaseline, DrainInput, DrainView, PodEntry, StayInput, VolumeClient};
pub use model::wait::{BlockedBy, SurgeWait, WaitReason, WaitingPod};
pub(crate) use order::budgets::check_eviction;
pub(crate) use order::budgets::csi::volumes_that_decide_sidecar_budgets;
pub use order::budgets::{BudgetSummary, BudgetVerdict, EvictionCheck};
pub use order::database::{DATABASE_READS, commits_wait_until, has_successor};
pub use order::dead_end::{DeadEnd, PERMANENTLY_STUCK_SECONDS};
pub use order::guard::failing_sibling;
pub use order::history::EvictionHistory;
pub use order::jobs::{JOB_WAIT_SECONDS, awaited_jobs, is_awaited_job, unfinished_job};
pub use order::next::{DrainStep, MAX_EVICTIONS_PER_STEP, next_step};
pub use order::returns::{BudgetConflict, budget_conflict, cordon_cutoff, cutoff};
pub use order::servers::{clients_of_node, remote_clients};
pub(crate) use order::servers::{precedes, volume_clients};
pub use order::surge::{SURGE_READS, surge_candidates, surge_timeout};
pub use order::triggers::DrainTriggers;
pub use placement::capacity::{FreeCapacity, MEMORY_READS, checks_capacity, is_small_cluster, memory_in_use};
pub use placement::deletion::{DeletionCheck, Rejection};
pub use placement::descheduler::{DESCHEDULER_RISK, has_descheduler};
pub use placement::destination::{Destination, missing_for_start};
pub use placement::move_cost::{erased_volumes, own_state};
pub use placement::node_content::node_selector;
pub(crate) use placement::node_content::{claimed_data_paths, data_paths, device_paths};
pub use placement::replacement::ReplacementCheck;
pub use placement::webhooks::{LostWebhook, lost_webhooks, webhooks_near};
pub use pod::cannot_stay::CannotStay;
pub use pod::classify::{Disposition, StayReason, UnevictableReason, allow_eviction};
pub use pod::guarded::guarded_namespaces;
pub use pod::loss::{Loss, NodeAddress, NodeDependencies};
pub use pod::obstacle::EvictionHarm;
pub(crate) use pod::operator::Controller;
pub use pod::operator::Operator;
pub use pod::pinning::{ReturnCause, has_no_other_node, is_only_node, is_pinned};
pub use pod::rules::{SurgeRule, Treatment, TreatmentSource};
pub use pod::waves::{Wave, WaveKind};
pub use pod::workload::workload_of;
pub use preview::acceptance::{AcceptingRule, accepting_rules, rule_in_words};
pub use preview::downtime::{ExpectedDowntime, expected_downtime, ready_daemon_pods};
pub use preview::moves::{pods_with_outage, primaries};
pub use preview::notes::{Note, NoteKind};
pub use preview::pin::pin_to_node;
pub use preview::plan::{DrainPlan, PlannedPod, PlannedWave, StayingPod, UnevictablePod};
pub use preview::protection::{Unpinned, pin_advice, protection};
pub use preview::pulls::{MAX_PULLING_NODES, NeededPull, images_without_space, needed_pulls};
pub use preview::surging::surging_workloads;
pub use preview::warnings::{Warning, WarningKind};
pub use staying::{StateAtPowerOff, loss_by_replacement, state_at_power_off};
