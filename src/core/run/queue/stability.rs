//! After Longhorn has blocked a request, its gates must keep passing for `settle_for_seconds` before the run starts.
//!
//! One passing read can fall between two attempts to attach or rebuild a volume. A run that has settled since the block
//! has already waited for the same time, so the next node does not wait again.

use jiff::Timestamp;

use crate::api::v1alpha1::StorageWait;
use crate::api::{Finding, GateId, Outcome, Phase, Status, Time, after};
use crate::facts::MaintenanceSummary;
use crate::run::state::Run;

const GATES: [GateId; 2] = [GateId::LonghornVolumes, GateId::LonghornSystem];

/// Records when Longhorn blocks the request and when it stops. The status changes only then.
pub fn observe(run: &mut Run<'_>, findings: &[Finding]) {
    let now = Time::from(run.input.now);
    let worst = findings.iter().filter(|finding| GATES.contains(&finding.gate)).map(|finding| finding.status).max();
    let known = run.status.storage_wait.take().filter(|wait| !has_settled_since(run, &wait.blocked_at));
    run.status.storage_wait = match (worst, known) {
        (Some(Status::Block), Some(wait)) if wait.clear_since.is_none() => Some(wait),
        (Some(Status::Block), _) => Some(StorageWait { blocked_at: now, clear_since: None }),
        // A failed read starts no wait, but it does not count as passing either.
        (Some(Status::Unknown), known) => known.map(|wait| StorageWait { clear_since: None, ..wait }),
        (_, known) => known.map(|wait| {
            let since = wait.clear_since.filter(|since| since.instant().is_some());
            StorageWait { clear_since: since.or(Some(now)), ..wait }
        }),
    };
}

fn has_settled_since(run: &Run<'_>, blocked_at: &Time) -> bool {
    let mut ends =
        run.input.facts.maintenances.valid().filter(|other| has_settled(other)).filter_map(MaintenanceSummary::ended);
    blocked_at.instant().is_some_and(|blocked_at| ends.any(|end| end > blocked_at))
}

fn has_settled(maintenance: &MaintenanceSummary) -> bool {
    maintenance.phase == Phase::Succeeded && maintenance.outcome != Outcome::AcceptedUnproven
}

/// When the wait ends, if it is still running.
pub fn wait_ends(run: &Run<'_>) -> Option<Timestamp> {
    let since = run.status.storage_wait.as_ref()?.clear_since.as_ref()?.instant()?;
    let end = after(since, run.settings().settle_for_seconds);
    if run.input.now < end { Some(end) } else { None }
}
