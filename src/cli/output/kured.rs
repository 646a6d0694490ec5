//! The kured section of `maint show`.

use jiff::Timestamp;
use maint_core::api::v1alpha1::{KuredStatus, Maintenance, MaintenanceStatus};
use maint_core::api::{QueryOrigin, Time};
use maint_core::report::kured::{kured_status, uses_kured, waits_for};
use maint_core::text::duration;

use crate::cli::terminal::local_time::event;

/// Whether a finished run still holds kured's lock because a withdrawn grant is not known to be spent.
pub(super) fn still_holds_lock(maintenance: &Maintenance) -> bool {
    maintenance.phase().is_terminal() && kured_status(maintenance).is_some_and(|(_, kured)| kured.closing.is_some())
}

/// The rows of the `kured` section in a run's details, each with a label and a value.
pub(super) fn rows(maintenance: &Maintenance, now: Timestamp) -> Vec<Vec<String>> {
    let mut rows: Vec<Vec<String>> = Vec::new();
    let mut row = |what: &str, text: String| rows.push(vec![what.to_owned(), text]);
    if let Some(query) = maintenance.last_query() {
        let elsewhere = match query.source {
            QueryOrigin::Kured => "",
            QueryOrigin::Elsewhere => ", from an address that is not kured's",
        };
        let response = without_causes(&query.response, maintenance);
        row("query", format!("{}, response \"{response}\"{elsewhere}", event(&Time::from(query.at))));
    }
    let Some((status, kured)) = kured_status(maintenance) else { return rows };
    if kured.period_seconds > 0 {
        row("period", maint_core::text::duration(kured.period_seconds));
    }
    if let Some(sentinel) = &kured.sentinel {
        let end = match (sentinel.removed_at.is_empty(), maintenance.phase().is_terminal()) {
            (false, _) => format!("removed at {}", event(&sentinel.removed_at)),
            (true, true) => "being removed".to_owned(),
            (true, false) => "removed when the run ends".to_owned(),
        };
        row("sentinel", format!("{}, created at {}; {end}", sentinel.path, event(&sentinel.requested_at)));
    }
    if let Some(grant) = grant(maintenance, status, kured) {
        row("grant", grant);
    }
    if let Some(lock) = lock(maintenance, kured, now) {
        row("lock", lock);
    }
    let waits = waits_for(maintenance).map(|wait| wait.describe(now));
    if let Some(waits) = waits.or_else(|| release_condition(maintenance, kured)) {
        row("next", waits);
    }
    rows
}

/// Shortens a response by the causes that the run's findings have too.
fn without_causes(response: &str, maintenance: &Maintenance) -> String {
    let mut response = response.to_owned();
    for finding in maintenance.status.iter().flat_map(|status| &status.findings) {
        response = response.replace(&format!("({})", finding.cause()), "(...)");
    }
    response
}

fn grant(maintenance: &Maintenance, status: &MaintenanceStatus, kured: &KuredStatus) -> Option<String> {
    if !uses_kured(maintenance) {
        return None;
    }
    let times = match kured.grants {
        0 => String::new(),
        1 => "; used once".to_owned(),
        times => format!("; used {times} times"),
    };
    match (&kured.closing, &status.intent) {
        (Some(closing), _) if closing.used => {
            Some(format!("used, but kured released its lock without a reboot{times}"))
        }
        (Some(_), _) => Some(format!("withdrawn, but kured may still act on it{times}")),
        (None, Some(intent)) => {
            Some(format!("since {}, valid until {}{times}", event(&intent.at), event(&intent.valid_until)))
        }
        (None, None) if kured.grants > 0 => Some(times.trim_start_matches("; ").to_owned()),
        (None, None) => status.offered_at.as_ref().map(|at| format!("given at {}, no longer valid", event(at))),
    }
}

fn lock(maintenance: &Maintenance, kured: &KuredStatus, now: Timestamp) -> Option<String> {
    let over = maintenance.phase().is_terminal();
    if let Some(closing) = &kured.closing {
        return Some(match &closing.taken_at {
            Some(at) => held_by_maint(at, now),
            None => "not held by maint yet".to_owned(),
        });
    }
    if let Some(gone) = &kured.lock_gone_since {
        return Some(format!("gone since {}, boot ID unchanged", event(gone)));
    }
    if let Some(created) = &kured.seen_lock {
        let when = if created.is_empty() { String::new() } else { format!(" at {}", event(&created.as_str().into())) };
        return Some(format!("taken by kured{when}"));
    }
    let held = kured.held_since.as_ref()?;
    let finalizers = maintenance.metadata.finalizers.as_ref().is_none_or(Vec::is_empty);
    Some(if over && finalizers {
        format!("held by maint from {}, released", event(held))
    } else {
        held_by_maint(held, now)
    })
}

/// Describes a lock that maint has held since `at`.
fn held_by_maint(at: &Time, now: Timestamp) -> String {
    match at.instant() {
        Some(from) => {
            format!("held by maint since {}, for {}", event(at), duration(now.duration_since(from).as_secs()))
        }
        None => format!("held by maint since {at}"),
    }
}

/// Describes when a finished run releases the lock.
fn release_condition(maintenance: &Maintenance, kured: &KuredStatus) -> Option<String> {
    kured.closing.as_ref()?;
    let node = &maintenance.spec.node_name;
    Some(format!(
        "maint releases the lock once kured on {node} queries again and is refused, its pod is replaced, or the \
         node reboots"
    ))
}

#[cfg(test)]
mod tests;
