//! Invariants on what maint stores and sends: no secret leaks, history is never rewritten, and every notification is
//! delivered.

use std::collections::{BTreeMap, BTreeSet};

use jiff::SignedDuration;
use serde_json::Value;

use super::views::{self, changes, phase};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::object;
use crate::apiserver::object::At as _;

/// The timeline length at which old entries, except the first, may be dropped.
const MAX_TIMELINE: usize = 60;
/// The outbox length at which old entries may be dropped.
const MAX_OUTBOX: usize = 40;
/// A notification queued this close to the end may still be in transit.
const DELIVERY_GRACE: SignedDuration = SignedDuration::from_secs(60);
/// The maximum deliveries of one notification: one, plus one for each process that failed to record it.
const MAX_DELIVERIES: usize = 8;

/// `no-secret-leaks`: no request or notification from maint contains a secret, or an application's log.
pub fn no_secret_is_written(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    let secrets = [&rules.secrets[..], &[crate::cluster::CRASH_LOG.to_owned()]].concat();
    for step in history.steps.iter().filter(|step| rules.is_by_maint(step)) {
        if step.body.as_ref().is_some_and(|body| contains_secret(body, &secrets)) {
            let what = format!("a secret was written: {} {}", step.verb, step.path);
            found.push(Violation { invariant: "no-secret-leaks", step: step.number, what });
        }
    }
    for (id, text) in &history.notifications {
        if secrets.iter().any(|secret| text.contains(secret.as_str())) {
            found.push(history.at_end("no-secret-leaks", format!("notification {id} contains a secret")));
        }
    }
    found
}

fn contains_secret(value: &Value, secrets: &[String]) -> bool {
    let leaks = |text: &str| secrets.iter().any(|secret| text.contains(secret.as_str()));
    match value {
        Value::String(text) => leaks(text),
        Value::Array(values) => values.iter().any(|value| contains_secret(value, secrets)),
        Value::Object(members) => members.iter().any(|(key, value)| leaks(key) || contains_secret(value, secrets)),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

/// `history-append-only`: timelines only grow, notifications keep their content and have unique IDs, and final states
/// never change.
pub fn history_append_only(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    for step in history.steps.iter().filter(|step| rules.is_by_maint(step)) {
        for change in changes(step, "maint.dev", "maintenances").chain(changes(step, "maint.dev", "maintenancereports"))
        {
            let (Some(before), Some(after)) = (&change.before, &change.after) else { continue };
            if let Some(why) = rewritten(before, after) {
                let what = format!("{}: {why}", change.key.name);
                found.push(Violation { invariant: "history-append-only", step: step.number, what });
            }
        }
    }
    found
}

fn list<'a>(object: &'a Value, pointer: &str) -> &'a [Value] {
    object.at(pointer).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

fn rewritten(before: &Value, after: &Value) -> Option<String> {
    let (old, new) = (list(before, "/status/timeline"), list(after, "/status/timeline"));
    let kept = if new.len() < MAX_TIMELINE {
        new.starts_with(old)
    } else {
        // The first entry and the most recent entries are retained.
        old.is_empty() || old.first() == new.first() && old.last().is_none_or(|last| new.contains(last))
    };
    if !kept {
        return Some("its timeline was rewritten".to_owned());
    }
    let is_finished = matches!(phase(before), "Succeeded" | "Failed" | "Cancelled");
    let end = |object: &Value| (phase(object).to_owned(), object::text(object, "/status/outcome").to_owned());
    if is_finished && end(before) != end(after) {
        return Some(format!("it had finished as {:?} and is now {:?}", end(before), end(after)));
    }
    let verdict = object::text(before, "/status/verdict");
    // A failing post-check or sweep repeats until it passes.
    if !matches!(verdict, "" | "blocked" | "unknown") && verdict != object::text(after, "/status/verdict") {
        return Some(format!("its verdict changed from {verdict}"));
    }
    let (old, new) = (list(before, "/status/outbox"), list(after, "/status/outbox"));
    let mut ids = BTreeSet::new();
    if let Some(twice) = new.iter().map(|entry| object::text(entry, "/id")).find(|id| !ids.insert(*id)) {
        return Some(format!("two notifications have the ID {twice}"));
    }
    old.iter().find_map(|entry| {
        let id = object::text(entry, "/id");
        match new.iter().find(|other| object::text(other, "/id") == id) {
            None => (new.len() < MAX_OUTBOX).then(|| format!("notification {id} was removed")),
            Some(other) => {
                let same = ["/kind", "/text", "/severity", "/createdAt"]
                    .iter()
                    .all(|pointer| object::text(entry, pointer) == object::text(other, pointer));
                let marks = list(entry, "/deliveredTo").iter().all(|mark| list(other, "/deliveredTo").contains(mark));
                (!same || !marks).then(|| format!("notification {id} was rewritten"))
            }
        }
    })
}

/// The notifications of all Maintenances and reports, each with its object.
pub(super) fn notifications(objects: &Objects) -> impl Iterator<Item = (&Value, &Value)> {
    let reports = views::all(objects, "maint.dev", "maintenancereports").map(|(_, report)| report);
    let all = views::maintenances(objects).chain(reports);
    all.flat_map(|object| views::outbox(object).iter().map(move |entry| (object, entry)))
}

/// Whether a notification may be skipped: it is an instruction, which expires, or a later one follows it. While a run is
/// Held, only another `held` notification replaces one.
fn is_replaced(owner: &Value, entry: &Value) -> bool {
    let is_of_hold = phase(owner) == "Held" && entry["kind"] == "held";
    let mut later = views::outbox(owner).iter().skip_while(|other| other["id"] != entry["id"]).skip(1);
    entry["kind"] == "go" || later.any(|other| !is_of_hold || other["kind"] == "held")
}

/// `notifications-delivered`: at the end, every notification older than [`DELIVERY_GRACE`] is delivered, replaced or
/// recorded as abandoned. The recorded deliveries match the real ones, and no notification is repeated too often.
pub fn notifications_delivered(_: &Rules, history: &History) -> Vec<Violation> {
    let objects = history.last();
    let mut deliveries: BTreeMap<&str, usize> = BTreeMap::new();
    for (id, _) in &history.notifications {
        *deliveries.entry(id).or_default() += 1;
    }
    let mut found = Vec::new();
    let moment = history.steps.last().map(|step| step.at - DELIVERY_GRACE);
    for (owner, entry) in notifications(&objects) {
        let id = object::text(entry, "/id");
        if object::time(entry, "/createdAt").is_some_and(|at| Some(at) > moment) {
            continue;
        }
        let marked = !list(entry, "/deliveredTo").is_empty();
        // `night-is-one-message` judges whether a chat can do without these.
        if history.truth.has_chat && !marked && views::is_not_for_chat(entry) {
            continue;
        }
        let given_up = list(entry, "/pending")
            .iter()
            .any(|delivery| delivery.at("/givenUp").and_then(Value::as_bool) == Some(true));
        let is_obsolete = entry.at("/pending/0/obsolete").is_some();
        let what = match (marked, deliveries.contains_key(id)) {
            (true, true) => continue,
            (true, false) => "is marked as delivered but was never received",
            (false, false) if is_obsolete && !is_replaced(owner, entry) => "was skipped although nothing replaced it",
            (false, _) if given_up && !object::text(entry, "/lastError").is_empty() => continue,
            (false, true) => "was delivered but is not marked as delivered",
            (false, false) => "was not delivered",
        };
        let owner = object::name(owner);
        found.push(history.at_end("notifications-delivered", format!("notification {id} of {owner} {what}")));
    }
    let often = deliveries.into_iter().filter(|(_, times)| *times > MAX_DELIVERIES);
    found.extend(often.map(|(id, times)| {
        history.at_end("notifications-delivered", format!("notification {id} was delivered {times} times"))
    }));
    found
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::testing::{HistoryBuilder, Row, SECRET};
    use serde_json::{Value, json};

    pub(crate) const NO_SECRET_LEAKS: &[Row] = &[
        ("nothing", false, |history| history.put_body(&json!({"status": {"message": "a plain word"}}))),
        ("written by a user", false, |history| {
            history.client = "person".to_owned();
            history.put_body(&json!({"data": {"token": SECRET}}));
        }),
        ("in a text", true, |history| {
            history.put_body(&json!({"a": [{"b": format!("POST https://x/{SECRET} failed")}]}));
        }),
        ("in a key", true, |history| history.put_body(&json!({"annotations": {SECRET: "x"}}))),
        ("in a notification", true, |history| history.notifications.push(("a".to_owned(), format!("see {SECRET}")))),
    ];

    fn timeline(count: usize) -> Value {
        (0..count).map(|index| json!({"at": "x", "phase": "Draining", "message": index.to_string()})).collect()
    }

    fn message(id: &str, text: &str, delivered: &[&str]) -> Value {
        json!({"id": id, "kind": "held", "text": text, "deliveredTo": delivered})
    }

    /// Writes two statuses in sequence.
    fn transition(history: &mut HistoryBuilder, before: Value, after: Value) {
        history.record("n1", |status| *status = before);
        history.record("n1", |status| *status = after);
    }

    pub(crate) const HISTORY_APPEND_ONLY: &[Row] = &[
        ("it grows", false, |history| {
            transition(history, json!({"timeline": timeline(3)}), json!({"timeline": timeline(5)}));
        }),
        ("a long one loses its middle", false, |history| {
            let mut cut = timeline(62);
            cut.as_array_mut().expect("a list").drain(1..=2);
            transition(history, json!({"timeline": timeline(60)}), json!({"timeline": cut}));
        }),
        ("a notification is delivered", false, |history| {
            let before = json!({"outbox": [message("a", "x", &[])]});
            transition(history, before, json!({"outbox": [message("a", "x", &["mail"]), message("b", "y", &[])]}));
        }),
        ("a finished run updates its message", false, |history| {
            let before = json!({"phase": "Failed", "outcome": "Cancelled"});
            transition(history, before, json!({"phase": "Failed", "outcome": "Cancelled", "message": "a lock"}));
        }),
        ("an entry is gone", true, |history| {
            transition(history, json!({"timeline": timeline(3)}), json!({"timeline": timeline(2)}));
        }),
        ("an entry is changed", true, |history| {
            let mut other = timeline(3);
            other[1]["message"] = json!("never mind");
            transition(history, json!({"timeline": timeline(3)}), json!({"timeline": other}));
        }),
        ("a finished run resumes", true, |history| {
            transition(history, json!({"phase": "Failed", "outcome": "x"}), json!({"phase": "Acting", "outcome": ""}));
        }),
        ("a notification is changed", true, |history| {
            transition(
                history,
                json!({"outbox": [message("a", "x", &[])]}),
                json!({"outbox": [message("a", "y", &[])]}),
            );
        }),
        ("a notification is removed", true, |history| {
            transition(history, json!({"outbox": [message("a", "x", &[])]}), json!({"outbox": []}));
        }),
        ("two notifications with one ID", true, |history| {
            let after = json!({"outbox": [message("a", "x", &[]), message("a", "y", &[])]});
            transition(history, json!({"outbox": [message("a", "x", &[])]}), after);
        }),
        ("a receipt is lost", true, |history| {
            let after = json!({"outbox": [message("a", "x", &[])]});
            transition(history, json!({"outbox": [message("a", "x", &["mail"])]}), after);
        }),
    ];

    fn receive(history: &mut HistoryBuilder, id: &str, times: usize) {
        history.notifications.extend(std::iter::repeat_n((id.to_owned(), "text".to_owned()), times));
    }

    /// Marks a notification as obsolete. One of kind `next` follows it and is delivered.
    fn skip(history: &mut HistoryBuilder, phase: &str, kind: &str, next: Option<&str>) {
        let pending = json!([{"receiver": "mail", "givenUp": true, "obsolete": true}]);
        let skipped = json!({"id": "a", "kind": kind, "pending": pending, "lastError": "mail: not sent"});
        let next = next.map(|kind| json!({"id": "b", "kind": kind, "deliveredTo": ["mail"]}));
        let outbox: Value = std::iter::once(skipped).chain(next).collect();
        history.record("n1", |status| *status = json!({"phase": phase, "outbox": outbox}));
        receive(history, "b", 1);
    }

    pub(crate) const NOTIFICATIONS_DELIVERED: &[Row] = &[
        ("an expired instruction", false, |history| skip(history, "Returning", "go", None)),
        ("overtaken", false, |history| skip(history, "Held", "started", Some("held"))),
        ("a hold that its reminder replaces", false, |history| skip(history, "Held", "held", Some("held"))),
        ("a hold that still applies", true, |history| skip(history, "Held", "held", Some("incident"))),
        ("skipped without a successor", true, |history| skip(history, "Succeeded", "finished", None)),
        ("delivered", false, |history| {
            history.record("n1", |status| *status = json!({"outbox": [message("a", "x", &["mail"])]}));
            receive(history, "a", 2);
        }),
        ("abandoned with an error", false, |history| {
            history.record("n1", |status| {
                *status = json!({"outbox": [{"id": "a", "pending": [{"receiver": "mail", "givenUp": true}],
                    "lastError": "mail: abandoned after 24h"}]});
            });
        }),
        ("not delivered", true, |history| {
            history.record("n1", |status| *status = json!({"outbox": [message("a", "x", &[])]}));
        }),
        ("queued a moment ago", false, |history| {
            history.record("n1", |status| {
                *status = json!({"outbox": [{"id": "a", "createdAt": "2026-11-30T02:00:00Z", "deliveredTo": []}]});
            });
        }),
        ("delivered, and not marked", true, |history| {
            history.record("n1", |status| *status = json!({"outbox": [message("a", "x", &[])]}));
            receive(history, "a", 1);
        }),
        ("marked but never received", true, |history| {
            history.record("n1", |status| *status = json!({"outbox": [message("a", "x", &["mail"])]}));
        }),
        ("abandoned without an error", true, |history| {
            history.record("n1", |status| {
                *status = json!({"outbox": [{"id": "a", "pending": [{"receiver": "mail", "givenUp": true}]}]});
            });
        }),
        ("delivered too often", true, |history| {
            history.record("n1", |status| *status = json!({"outbox": [message("a", "x", &["mail"])]}));
            receive(history, "a", 20);
        }),
        ("a report's", true, |history| {
            history.seed(
                "maint-1",
                vec![json!({"apiVersion": "maint.dev/v1alpha1", "kind": "MaintenanceReport",
                    "metadata": {"name": "window-x"}, "spec": {}, "status": {"outbox": [message("a", "x", &[])]}})],
            );
        }),
    ];
}
