//! Waits for the leader to confirm a command, so that the subcommand reports what happened and not what it asked for.

use std::time::Duration;

use maint_core::api::v1alpha1::Maintenance;
use maint_core::facts::stop::{StopEffect, Stopped};
use maint_core::facts::{Leadership, Observation};
use maint_core::text::duration;
use maint_engine::request::LEADER_TIMEOUT;

use super::cluster::Session;
use super::terminal;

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
    #[error("the leader did not respond within {}", duration(LEADER_TIMEOUT.as_secs()))]
    TimedOut,
}

/// Rereads the runs until `is_handled` is true of each.
pub async fn await_leader(
    session: &Session,
    runs: &mut [Maintenance],
    is_handled: impl Fn(&Maintenance) -> bool,
) -> Result<(), Unconfirmed> {
    let (limit, failure) = match leader(session).await {
        leader if runs.is_empty() => return leader,
        Err(none @ Unconfirmed::NoLeader(_)) => (Duration::ZERO, none),
        _ => (LEADER_TIMEOUT, Unconfirmed::TimedOut),
    };
    if session.stops().wait(runs, limit, is_handled).await { Ok(()) } else { Err(failure) }
}

/// Waits for the result of a stop. If no run needs a response, a running leader suffices.
pub async fn confirm_stops(session: &Session, runs: &mut [Stopped]) -> Result<(), Unconfirmed> {
    let (leader, needs_response) = (leader(session).await, !runs.iter().all(Stopped::is_handled));
    if matches!(leader, Err(Unconfirmed::NoLeader(_))) {
        return leader;
    }
    if runs.iter().any(|stopped| stopped.effect() == StopEffect::Unknown) {
        // The result matters more than a failure to print.
        let _ = terminal::stderr("waiting to see whether the action has already started");
    }
    session.stops().confirm(runs).await;
    if !needs_response {
        return leader;
    }
    if runs.iter().all(Stopped::is_handled) { Ok(()) } else { Err(Unconfirmed::TimedOut) }
}

/// Fails unless a replica holds the Lease.
pub async fn leader(session: &Session) -> Result<(), Unconfirmed> {
    match session.lease().await {
        Observation::Known { value, .. } if value.leader(&session.settings, session.now()) != Leadership::Vacant => {
            Ok(())
        }
        Observation::Failed { detail, .. } => Err(Unconfirmed::UnknownLeader(detail)),
        _ => Err(Unconfirmed::NoLeader(session.settings.namespace.clone())),
    }
}
