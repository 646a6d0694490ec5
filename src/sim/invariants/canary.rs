//! The invariant that compares the canary's verdict with the real state of a node's network.

use super::views::changes;
use super::{History, Rules, Violation};

/// `canary-is-true`: no node fails its canary. The network of a simulated node always works, so a failure would blame
/// the node for an endpoint that the controller has yet to update.
pub fn canary_is_true(_: &Rules, history: &History) -> Vec<Violation> {
    let failed = history.steps.iter().find_map(|step| {
        let mut runs = changes(step, "maint.dev", "maintenances").filter_map(|change| change.after.as_deref());
        let run = runs.find(|run| run["status"]["canary"]["reason"] == "CanaryFailed")?;
        let what = format!("the canary of {} failed, although its network works", run["spec"]["nodeName"]);
        Some(Violation { invariant: "canary-is-true", step: step.number, what })
    });
    failed.into_iter().collect()
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::super::testing::{HistoryBuilder, Row};

    fn end_canary(history: &mut HistoryBuilder, reason: &str) {
        history.start("n1");
        history.record("n1", |status| status["canary"] = json!({"reason": reason}));
    }

    pub(crate) const CANARY_IS_TRUE: &[Row] = &[
        ("it passes", false, |history| end_canary(history, "Passed")),
        ("it fails", true, |history| end_canary(history, "CanaryFailed")),
    ];
}
