//! Chooses which shared reads the steps of one run accept (decision 0013).

use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::v1alpha1::Maintenance;
use maint_core::api::{Phase, SourceId};
use maint_core::config::RunSettings;
use maint_core::facts::Facts;
use maint_core::run::{Effect, ReadPolicy};

use super::run_state::SharedRunState;
use crate::observe::{Freshness, Mark, Sharing};
use crate::runtime::Clock;

/// The maximum age of a read for a start.
pub(super) const START_AGE: Duration = Duration::from_secs(1);
/// The same for a run that is alone. It covers steps that follow each other at once, but no poll.
const SINGLE_RUN_AGE: Duration = Duration::from_millis(1_900);
/// The same for any run.
const MAX_RUN_AGE: Duration = Duration::from_secs(5);
/// How much each other run in flight adds to the slack.
const SLACK_PER_RUN: Duration = Duration::from_millis(100);
const MAX_SLACK: Duration = Duration::from_secs(2);
/// The slack is at most this fraction of the configured soak, so that a short run is not slowed down.
const SOAK_PER_SLACK: u32 = 60;

/// The state of one run's reads.
#[derive(Default)]
pub(super) struct RunReads {
    /// The policy of the previous step. `None` requires new reads.
    policy: Option<ReadPolicy>,
    since: Mark,
    /// The number of other runs in flight when the Maintenances were last read.
    others: u32,
}

impl RunReads {
    /// Starts a step. If it needs new reads while other runs are in flight, it waits for their next round.
    pub(super) async fn start<'a>(
        &mut self,
        run_state: &'a SharedRunState,
        clock: &'a Clock,
        maintenance: &Maintenance,
        policy: ReadPolicy,
        settings: &RunSettings,
    ) -> Sharing<'a> {
        let (slack, is_pending) = (self.slack(settings), maintenance.phase() == Phase::Pending);
        if policy.needs_new_reads(self.policy.as_ref()) && !is_pending {
            self.since = run_state.reads.mark();
            if !slack.is_zero() {
                run_state.reads.gather(clock, slack).await;
            }
        }
        let (since, max_age) = if is_pending {
            (run_state.changes().ended, START_AGE)
        } else {
            (self.since, MAX_RUN_AGE.min(SINGLE_RUN_AGE + 2 * slack))
        };
        let (fresh, lasting) = (policy.fresh.clone(), policy.lasting);
        let freshness = Freshness { since, max_age, fresh, lasting, has_started: !is_pending };
        self.policy = Some(policy);
        Sharing::new(&run_state.reads, clock, freshness)
    }

    /// How long a step may wait to share new reads with other runs.
    fn slack(&self, settings: &RunSettings) -> Duration {
        let sweeps = settings.sweeps.saturating_sub(1).saturating_mul(settings.sweep_interval_seconds);
        let soak = u64::try_from(sweeps.saturating_add(settings.settle_for_seconds)).unwrap_or_default();
        SLACK_PER_RUN.saturating_mul(self.others).min(MAX_SLACK).min(Duration::from_secs(soak) / SOAK_PER_SLACK)
    }

    /// Counts the other runs in flight.
    pub(super) fn on_facts(&mut self, facts: &Facts, name: &str) {
        if facts.maintenances.known().is_some() {
            let others = facts.maintenances.valid().filter(|run| run.in_flight() && run.metadata.name != name);
            self.others = u32::try_from(others.count()).unwrap_or(u32::MAX);
        }
    }

    /// Whether the step that just ended must be repeated on new reads.
    pub(super) fn is_outdated(&self, now: Timestamp) -> bool {
        self.policy.as_ref().is_some_and(|policy| policy.is_outdated(now))
    }

    /// Ends the use of the reads that an effect has outdated. Every step reads its own Node and Maintenance.
    pub(super) fn on_effect(&mut self, effect: &Effect, run_state: &SharedRunState) {
        match effect {
            Effect::AddFinalizer | Effect::Cordon { .. } | Effect::MarkVerified { .. } => {}
            // Other runs count the cordons.
            Effect::Uncordon { .. } => run_state.reads.invalidate(SourceId::Nodes),
            Effect::SetLock(_) => run_state.reads.invalidate(SourceId::DaemonSets),
            _ => self.forget(),
        }
    }

    /// Requires new reads for the next step.
    pub(super) fn forget(&mut self) {
        self.policy = None;
    }
}
