//! Checks the installed CRDs for the runs of one leader.

use std::time::Duration;

use maint_core::api::Phase;
use maint_core::facts::Observation;
use tokio::sync::Mutex;

use super::MaintenanceStore;
use crate::runtime::{Clock, Instant};

/// How long the runs share a result, because the document is large.
const SHARED_FOR: Duration = Duration::from_secs(60);

type MissingFields = Observation<Vec<String>>;

/// The latest result, and when it was read.
#[derive(Default)]
pub(super) struct CrdCheck(Mutex<Option<(Instant, MissingFields)>>);

impl CrdCheck {
    /// The fields that the CRDs lack, for a run in this phase.
    pub(super) async fn missing_fields(
        &self,
        phase: Phase,
        store: &dyn MaintenanceStore,
        clock: &Clock,
    ) -> MissingFields {
        if phase.is_terminal() {
            return Observation::NotQueried;
        }

        let mut latest = self.0.lock().await;
        if let Some((at, missing)) = &*latest {
            let has_passed = missing.known().is_some_and(Vec::is_empty);
            let is_recent = clock.instant().duration_since(*at) < SHARED_FOR;
            // A request must notice an upgrade at once. A run in flight must not wait for this read while the API is away,
            // so it relies on any check of this leader that has passed.
            let is_valid = if phase == Phase::Pending { has_passed && is_recent } else { has_passed || is_recent };
            if is_valid {
                return missing.clone();
            }
        }

        let missing = store.missing_fields().await;
        *latest = Some((clock.instant(), missing.clone()));
        missing
    }
}
