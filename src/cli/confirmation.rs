//! Waits for the leader to confirm a halt or a cancel, so that the subcommand reports what happened and not what it
//! asked for.

use std::time::Duration;

use maint_core::api::v1alpha1::Maintenance;
use maint_core::api::{Action, Phase};
use maint_core::facts::{Leadership, Observation};
use maint_core::text::duration;
use maint_engine::controller::MaintenanceStore as _;

use super::cluster::Session;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The leader reads the halt at least every ten seconds.
const TIMEOUT: Duration = Duration::from_secs(15);

/// The warning for a run whose action [`may_still_act`].
pub const MAY_STILL_ACT: &str = "the action was already granted, so the reboot may still happen";

/// Why a command is not confirmed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unconfirmed {
    /// No replica holds the Lease.
    #[error("no leader is running in namespace {0}")]
    NoLeader(String),
    /// The Lease could not be read, and there is no run whose status could confirm the command.
    #[error("cannot read the leader's Lease: {0}")]
    UnknownLeader(String),
    /// The status did not change in time.
    #[error("the leader did not respond within {}", duration(TIMEOUT.as_secs()))]
    TimedOut,
}

/// Rereads the runs until `is_handled` is true of each. Without runs, a running leader suffices, because it reads the
/// halt before it starts one.
pub async fn await_leader(
    session: &Session,
    runs: &mut [Maintenance],
    is_handled: impl Fn(&Maintenance) -> bool,
) -> Result<(), Unconfirmed> {
    let started = session.clock.instant();
    let leader = leader(session).await;
    if runs.is_empty() {
        return leader;
    }
    loop {
        for run in runs.iter_mut().filter(|run| !is_handled(run)) {
            // After a failed read the last known state stands, which is unconfirmed.
            if let Ok(Some(newer)) = session.maintenances.get(run.name()).await {
                *run = newer;
            }
        }
        if runs.iter().all(&is_handled) {
            return Ok(());
        }
        if matches!(leader, Err(Unconfirmed::NoLeader(_))) {
            return leader;
        }
        if session.clock.instant().duration_since(started) >= TIMEOUT {
            return Err(Unconfirmed::TimedOut);
        }
        session.clock.sleep(POLL_INTERVAL).await;
    }
}

async fn leader(session: &Session) -> Result<(), Unconfirmed> {
    match session.lease().await {
        Observation::Known { value, .. } if value.leader(&session.settings, session.now()) != Leadership::Vacant => {
            Ok(())
        }
        Observation::Failed { detail, .. } => Err(Unconfirmed::UnknownLeader(detail)),
        _ => Err(Unconfirmed::NoLeader(session.settings.namespace.clone())),
    }
}

/// Whether a run that is not committed has offered its action, and has not made that offer void yet.
pub fn may_still_act(maintenance: &Maintenance) -> bool {
    let Some(status) = &maintenance.status else { return false };
    let closing = status.kured.as_ref().and_then(|kured| kured.closing.as_ref());
    let is_open = maintenance.spec.action != Action::Kured
        || status.intent.is_some()
        || closing.is_some_and(|closing| closing.used || closing.taken_at.is_none());
    matches!(maintenance.phase(), Phase::Acting | Phase::BackingOut) && status.offered_at.is_some() && is_open
}
