//! The invariant that compares the canary's verdict with the real state of a node's network.

use serde_json::Value;

use super::views::{changes, lacks_canary_namespace};
use super::{History, Rules, Violation};
use crate::apiserver::object;
use crate::cluster::denial_key;

/// `canary-is-true`: no node fails its canary before the verification times out. The network of a simulated node always
/// works, so a failure would blame the node for an endpoint that the controller may still update. Where the canary can never
/// pass, it holds no run, and the user is not told that a node is verified without being told of that gap.
pub fn canary_is_true(rules: &Rules, history: &History) -> Vec<Violation> {
    let has_failed = |run: &Value| run["status"]["canary"]["reason"] == "CanaryFailed";
    let mut found = Vec::new();
    for step in &history.steps {
        for change in changes(step, "maint.dev", "maintenances") {
            let Some((before, after)) = change.before.as_deref().zip(change.after.as_deref()) else { continue };
            let began = object::time(before, "/status/stepStartedAt");
            let is_early = began.is_none_or(|at| step.at.duration_since(at) < rules.verify_timeout);
            if has_failed(after) && !has_failed(before) && is_early {
                let what = format!("the canary of {} failed, although its network works", after["spec"]["nodeName"]);
                found.push(Violation { invariant: "canary-is-true", step: step.number, what });
            }
        }
    }

    if lacks_canary_namespace(&history.initial) || history.initial.contains_key(&denial_key()) {
        for headline in history.notifications.iter().filter_map(|(_, text)| text.lines().next()) {
            let names_gap = headline.split_once("(not checked: ").is_some_and(|(_, gaps)| gaps.contains("canary"));
            if headline.contains("Canary") || (headline.contains("and verified") && !names_gap) {
                found.push(history.at_end("canary-is-true", format!("the canary can never pass, but: {headline}")));
            }
        }
    }
    found
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::super::testing::{HistoryBuilder, Row};
    use crate::apiserver::ObjectKey;

    fn end_canary(history: &mut HistoryBuilder, reason: &str, seconds: i64) {
        history.start("n1");
        let now = history.now();
        history.record("n1", |status| status["stepStartedAt"] = json!(now));
        history.wait(seconds);
        history.record("n1", |status| status["canary"] = json!({"reason": reason}));
    }

    fn notify_without_namespace(history: &mut HistoryBuilder, text: &str) {
        history.remove("world", &ObjectKey::new("", "namespaces", "", maint_core::api::names::CANARY));
        history.begin_here();
        history.notifications.push(("a".to_owned(), text.to_owned()));
    }

    pub(crate) const CANARY_IS_TRUE: &[Row] = &[
        ("the gap is named", false, |history| {
            notify_without_namespace(history, "n1 is rebooted and verified, 1 warning (not checked: canary)");
        }),
        ("the gap is hidden", true, |history| notify_without_namespace(history, "n1 is rebooted and verified")),
        ("it passes", false, |history| end_canary(history, "Passed", 5)),
        ("it fails", true, |history| end_canary(history, "CanaryFailed", 5)),
        ("it fails after the timeout", false, |history| end_canary(history, "CanaryFailed", 3_600)),
    ];
}
