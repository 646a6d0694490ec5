//! The invariant that compares the canary's verdict with the real state of a node's network.

use serde_json::Value;

use super::views::changes;
use super::{History, Rules, Violation};
use crate::apiserver::object;

/// `canary-is-true`: no node fails its canary before the verification times out. The network of a simulated node always
/// works, so a failure would blame the node for an endpoint that the controller may still update.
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
    found
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::super::testing::{HistoryBuilder, Row};

    fn end_canary(history: &mut HistoryBuilder, reason: &str, seconds: i64) {
        history.start("n1");
        let now = history.now();
        history.record("n1", |status| status["stepStartedAt"] = json!(now));
        history.wait(seconds);
        history.record("n1", |status| status["canary"] = json!({"reason": reason}));
    }

    pub(crate) const CANARY_IS_TRUE: &[Row] = &[
        ("it passes", false, |history| end_canary(history, "Passed", 5)),
        ("it fails", true, |history| end_canary(history, "CanaryFailed", 5)),
        ("it fails after the timeout", false, |history| end_canary(history, "CanaryFailed", 3_600)),
    ];
}
