//! The kured section of `maint show`.

use jiff::Timestamp;
use maint_core::api::record::{KuredRecord, Maintenance, MaintenanceStatus};
use maint_core::api::{Document, LastQuery, QueryOrigin, Time, names};
use maint_core::report::kured::{kured_status, uses_kured, waits_for};
use maint_core::report::length;
use maint_core::text::sanitize;

/// The last question that somebody heard.
fn last_query(record: &Maintenance) -> Option<LastQuery> {
    LastQuery::parse(record.metadata.annotations.as_ref()?.get(names::ANNOTATION_ASKED)?).ok()
}

/// Whether a run that is over still holds kured's lock, since a withdrawn grant is not known to be spent.
pub(super) fn still_holds_lock(record: &Maintenance) -> bool {
    record.phase().is_terminal() && kured_status(record).is_some_and(|(_, kured)| kured.closing.is_some())
}

/// The rows of the section `kured` of a story: what, and what is known of it.
pub(super) fn rows(record: &Maintenance, now: Timestamp) -> Vec<Vec<String>> {
    let mut rows: Vec<Vec<String>> = Vec::new();
    let mut row = |what: &str, text: String| rows.push(vec![what.to_owned(), sanitize(&text)]);
    if let Some(asked) = last_query(record) {
        let elsewhere = match asked.source {
            QueryOrigin::Kured => "",
            QueryOrigin::Elsewhere => ", from an address that is not kured's",
        };
        row("asked", format!("{}, answered `{}`{elsewhere}", asked.at, asked.answer));
    }
    let Some((status, kured)) = kured_status(record) else { return rows };
    if kured.period_seconds > 0 {
        row("looks", format!("every {} s", kured.period_seconds));
    }
    if let Some(sentinel) = &kured.sentinel {
        let end = match (sentinel.removed_at.is_empty(), record.phase().is_terminal()) {
            (false, _) => format!("gone since {}", sentinel.removed_at),
            (true, true) => "being taken away".to_owned(),
            (true, false) => "taken away when the run is over".to_owned(),
        };
        row("sentinel", format!("{}, put on the node at {}; {end}", sentinel.path, sentinel.asked_at));
    }
    if let Some(grant) = grant(record, status, kured) {
        row("grant", grant);
    }
    if let Some(lock) = lock(record, kured, now) {
        row("lock", lock);
    }
    let waits = waits_for(record).map(|wait| wait.describe(now));
    if let Some(waits) = waits.or_else(|| release_condition(record, kured)) {
        row("awaited", waits);
    }
    rows
}

fn grant(record: &Maintenance, status: &MaintenanceStatus, kured: &KuredRecord) -> Option<String> {
    if !uses_kured(record) {
        return None;
    }
    let times = match kured.grants {
        0 => String::new(),
        1 => "; used once".to_owned(),
        times => format!("; used {times} times"),
    };
    match (&kured.closing, &status.intent) {
        (Some(closing), _) if closing.used => Some(format!("used, and given up without a reboot{times}")),
        (Some(_), _) => Some(format!("taken back, and not known to be over{times}")),
        (None, Some(intent)) => {
            Some(format!("since {} for boot {}, valid until {}{times}", intent.at, intent.boot_id, intent.valid_until))
        }
        (None, None) if kured.grants > 0 => Some(times.trim_start_matches("; ").to_owned()),
        (None, None) => status.offered_at.as_ref().map(|at| format!("given at {at}, and over")),
    }
}

fn lock(record: &Maintenance, kured: &KuredRecord, now: Timestamp) -> Option<String> {
    let over = record.phase().is_terminal();
    let ours = |at: &Time| match at.instant() {
        Some(from) => format!("ours since {at}, for {}", length(now.duration_since(from).as_secs())),
        None => format!("ours since {at}"),
    };
    if let Some(closing) = &kured.closing {
        return Some(closing.taken_at.as_ref().map_or_else(|| "not ours yet".to_owned(), ours));
    }
    if let Some(gone) = &kured.lock_gone_since {
        return Some(format!("gone since {gone} with the same boot"));
    }
    if let Some(created) = &kured.seen_lock {
        let when = if created.is_empty() { String::new() } else { format!(" at {created}") };
        return Some(format!("taken by kured{when}"));
    }
    let held = kured.held_since.as_ref()?;
    let finalizers = record.metadata.finalizers.as_ref().is_none_or(Vec::is_empty);
    Some(if over && finalizers { format!("was ours from {held}, given back") } else { ours(held) })
}

/// What ends what is left of a run that is over.
fn release_condition(record: &Maintenance, kured: &KuredRecord) -> Option<String> {
    kured.closing.as_ref()?;
    let node = &record.spec.node_name;
    Some(format!(
        "one of: kured on {node} asks again and hears no; its pod is another one; the node boots. Then the lock is given back"
    ))
}

#[cfg(test)]
mod tests;
