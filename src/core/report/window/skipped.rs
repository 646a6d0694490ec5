//! The requests that a window did not serve, and the cause for each.

use super::WindowInput;
use crate::api::v1alpha1::{Maintenance, SkippedNode, WaitStatus};
use crate::api::{GateId, Phase, Reason, Time, Trigger};
use crate::facts::Facts;
use crate::messages::window_results::Skipped;
use crate::scheduling::backlog;

/// The unattended requests that are still pending, oldest first.
pub(super) fn find(input: &WindowInput<'_>, facts: &Facts) -> Vec<Skipped> {
    let late = backlog::overdue(facts, input.settings, input.now);

    let (ends, stopped) = (input.span.ends_at.instant().unwrap_or(input.now), stopped_by(input));
    let mut found: Vec<Skipped> = input
        .maintenances
        .iter()
        .filter(|maintenance| maintenance.phase() == Phase::Pending && maintenance.spec.trigger == Trigger::Unattended)
        // A request created after the window closed does not belong to it.
        .filter(|maintenance| maintenance.created().is_none_or(|at| at < ends))
        .filter(|maintenance| uses_window(input, maintenance))
        .map(|maintenance| {
            let is_overdue = late.iter().any(|one| !one.is_intended && one.request.metadata.name == maintenance.name());
            skip(maintenance, cause(input, maintenance, stopped.as_deref()), is_overdue)
        })
        .collect();
    found.sort_by_cached_key(|skipped| (skipped.reported.requested_at.clone(), skipped.reported.maintenance.clone()));
    found
}

/// Whether the reported window is one of those of the request's pool.
fn uses_window(input: &WindowInput<'_>, maintenance: &Maintenance) -> bool {
    let name = maintenance.status.as_ref().map(|status| &status.pool);
    let pool = input.settings.pools.iter().find(|pool| Some(&pool.name) == name);
    pool.is_none() || input.settings.schedule_of(pool).zone_of(&input.span.occurrence).is_some()
}

/// Names the run that stopped this occurrence by failing or being held, if any.
fn stopped_by(input: &WindowInput<'_>) -> Option<String> {
    input.maintenances.iter().find_map(|maintenance| {
        let status = maintenance.status.as_ref()?;
        let is_of_occurrence = status.window.as_ref().is_some_and(|window| window.occurrence == input.span.occurrence);
        // The run of a roll belongs to no occurrence, and stops the one in which it fails.
        let failed_at = status.held_at.as_ref().or(status.step_started_at.as_ref()).and_then(Time::instant);
        let is_roll_in_window = maintenance.spec.roll.is_some()
            && status.node.is_some()
            && (input.span.starts_at.instant()..input.span.ends_at.instant()).contains(&failed_at);
        if !is_of_occurrence && !is_roll_in_window {
            return None;
        }
        let what = match maintenance.phase() {
            Phase::Failed => format!("failed ({})", status.outcome),
            Phase::Held => format!("is held ({})", status.outcome),
            _ if status.data_left_at.is_some() => "parted a pod from its data".to_owned(),
            _ => format!("was {}", status.earlier_hold()?),
        };
        Some(format!("the run on {} {what}, so no other run started", maintenance.spec.node_name))
    })
}

/// What the request recorded while the window was open.
fn cause(input: &WindowInput<'_>, maintenance: &Maintenance, stopped: Option<&str>) -> WaitStatus {
    let waited = maintenance.status.as_ref().and_then(|status| status.waited.clone());
    let waited = waited.filter(|waited| waited.ends_at.instant() > input.span.starts_at.instant());
    let reason = waited.as_ref().and_then(|waited| waited.reason.parse::<Reason>().ok());
    match (reason, stopped, waited) {
        (Some(Reason::WindowStopped | Reason::WindowTooShort), Some(why), _) | (_, Some(why), None) => {
            of_window(Reason::WindowStopped, why)
        }
        (Some(Reason::WindowTooShort), None, _) => {
            of_window(Reason::WindowTooShort, "too little of the window was left when maint evaluated the request")
        }
        (_, _, Some(waited)) => waited,
        (_, None, None) if input.span.ends_at.instant() > Some(input.now) => {
            WaitStatus { message: "it has not started yet".to_owned(), ..WaitStatus::default() }
        }
        (_, None, None) => WaitStatus {
            message: "maint did not evaluate the request while the window was open".to_owned(),
            ..WaitStatus::default()
        },
    }
}

/// A wait that gate `window` has caused.
fn of_window(reason: Reason, message: &str) -> WaitStatus {
    WaitStatus {
        gate: GateId::Window.to_string(),
        reason: reason.to_string(),
        message: message.to_owned(),
        ..WaitStatus::default()
    }
}

fn skip(maintenance: &Maintenance, cause: WaitStatus, is_overdue: bool) -> Skipped {
    let object = if cause.object.is_empty() { cause.message.clone() } else { cause.object };
    let reported = SkippedNode {
        maintenance: maintenance.name().to_owned(),
        node: maintenance.spec.node_name.clone(),
        request: maintenance.spec.own_request(),
        requested_at: maintenance.created().map_or_default(Time::from),
        blocked_since: maintenance.status.as_ref().and_then(|status| status.blocked_since.clone()).unwrap_or_default(),
        would_have_started: cause.reason == Reason::ObserveMode.as_str(),
        needs_action: cause.needs_action || is_overdue,
        gate: cause.gate,
        reason: cause.reason,
        message: cause.message,
    };
    Skipped { reported, object, is_stuck: cause.needs_action, is_overdue }
}
