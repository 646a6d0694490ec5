//! The invariant that a chat is told of every verified node, and of a good night only once. It judges one window.

use std::collections::BTreeSet;

use serde_json::Value;

use super::reporting::notifications;
use super::views::{self, changes, is_manual, phase};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::object;

/// `night-is-one-message`: see the table of invariants.
pub fn night_is_one_message(_: &Rules, history: &History) -> Vec<Violation> {
    if !history.truth.has_chat {
        return Vec::new();
    }
    let (objects, mut faults) = (history.last(), Vec::new());

    let verified = |run: &&Value| phase(run) == "Succeeded" && run["status"]["outcome"] == "Proven";
    for node in views::maintenances(&objects).filter(verified).map(views::node_of) {
        if !history.notifications.iter().any(|(id, text)| has_result(&objects, node, id, text)) {
            faults.push(format!("the chat was not told that {node} is verified"));
        }
    }

    let of_night = ["/started", "/finished", "/night", "/report"];
    let received = history.notifications.iter().filter(|(id, _)| of_night.iter().any(|kind| id.ends_with(kind)));
    let received: BTreeSet<&String> = received.map(|(id, _)| id).collect();
    if received.len() > 1 && is_good_night(history, &objects) {
        faults.push(format!("a good night took {} messages: {received:?}", received.len()));
    }
    faults.into_iter().map(|what| history.at_end("night-is-one-message", what)).collect()
}

/// Whether a received message has the node's result. Of an alert, a chat shows only the short form.
fn has_result(objects: &Objects, node: &str, id: &str, text: &str) -> bool {
    match notifications(objects).find(|(_, entry)| entry["id"] == id) {
        Some((owner, entry)) if entry["kind"] == "finished" => views::node_of(owner) == node,
        Some((_, entry)) if entry["content"]["short"].is_object() => false,
        _ => text.contains(&format!("{node} verified in")),
    }
}

/// Whether nothing but routine happened, and all requests were known and able to start before the first run ended.
fn is_good_night(history: &History, objects: &Objects) -> bool {
    let is_routine = |entry: &Value| {
        let is_checked = !object::text(entry, "/text").contains("not checked");
        entry["severity"] == "info" && entry["content"]["needsAction"] != true && is_checked
    };
    if !notifications(objects).all(|(_, entry)| is_routine(entry)) {
        return false;
    }

    let mut has_ended = false;
    for change in history.steps.iter().flat_map(|step| changes(step, "maint.dev", "maintenances")) {
        let Some(run) = change.after.as_deref() else { return false };
        let is_late = change.before.is_none() && has_ended;
        if is_late || is_manual(run) || phase(run) == "Cancelled" || waits_for_user(run) {
            return false;
        }
        has_ended |= phase(run) == "Succeeded";
    }
    true
}

fn waits_for_user(run: &Value) -> bool {
    let mut findings = run["status"]["findings"].as_array().into_iter().flatten();
    phase(run) == "Pending"
        && findings.any(|finding| {
            let is_lasting = finding["outlook"]["heals"] == "no"
                || matches!(object::text(finding, "/reason"), "Halted" | "NodeOnHold");
            is_lasting && matches!(object::text(finding, "/status"), "block" | "unknown")
        })
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::super::testing::{HistoryBuilder, Row};

    /// Two nodes are verified, and the chat receives these messages.
    fn night(history: &mut HistoryBuilder, severity: &str, messages: &[(&str, &str)]) {
        history.truth().has_chat = true;
        for node in ["n1", "n2"] {
            history.spec(node, |spec| spec["trigger"] = json!("unattended"));
            let outbox = json!([{"id": format!("{node}/1/finished"), "kind": "finished", "severity": severity}]);
            history
                .record(node, |status| *status = json!({"phase": "Succeeded", "outcome": "Proven", "outbox": outbox}));
        }
        history.notifications.extend(messages.iter().map(|(id, text)| ((*id).to_owned(), (*text).to_owned())));
    }

    const BOTH: (&str, &str) = ("a/0/night", "n1 verified in 3m\nn2 verified in 3m");
    const EACH: [(&str, &str); 2] = [("n1/1/finished", ""), ("n2/1/finished", "")];

    pub(crate) const NIGHT_IS_ONE_MESSAGE: &[Row] = &[
        ("one message", false, |history| night(history, "info", &[BOTH])),
        ("delivered twice", false, |history| night(history, "info", &[BOTH, BOTH])),
        ("results with warnings", false, |history| night(history, "warning", &EACH)),
        ("a message for each result", true, |history| night(history, "info", &EACH)),
        ("a report that repeats it", true, |history| night(history, "info", &[BOTH, ("b/0/report", "")])),
        ("a lost result", true, |history| night(history, "info", &[("a/0/night", "n1 verified in 3m")])),
    ];
}
