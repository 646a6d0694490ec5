//! The alert for pods that are away from their data. A run and a post-check both send it.

use jiff::Timestamp;

use super::Notification;
use crate::api::v1alpha1::{MaintenanceStatus, ShortForm};
use crate::api::{MessageKind, NextStep, Reason};
use crate::code;
use crate::config::{Settings, Severity};
use crate::facts::Facts;
use crate::failures::host_data::AwayFromData;
use crate::text::{list, lowercase_first, plural};

/// The most workloads that a message names.
const MAX_NAMED: usize = 3;

impl AwayFromData {
    /// What a chat shows of it.
    pub fn short(&self, facts: &Facts, settings: &Settings, now: Timestamp) -> ShortForm {
        let step = self.remedy(facts, settings, now);
        ShortForm::new(format!("{} is away from its data", self.workload.name))
            .line(self.to_string())
            .step(&step.advice, &step.command)
    }
}

/// The [`headline`] for the workloads of a run.
pub(crate) fn of_run(status: &MaintenanceStatus) -> Option<String> {
    headline(status.away_from_data().map(|entry| entry.object.clone()))
}

/// `Deployment shop/web is away from its data`, or `None` without a workload.
pub(crate) fn headline(workloads: impl IntoIterator<Item = String>) -> Option<String> {
    let names: std::collections::BTreeSet<String> = workloads.into_iter().collect();
    let state = plural(names.len(), "is away from its data", "are away from their data");
    (!names.is_empty()).then(|| format!("{} {state}", list(&names, MAX_NAMED)))
}

/// The notification of pods that are away, from the description and the remedy of each.
pub(crate) fn alert(kind: MessageKind, headline: String, pods: Vec<(String, NextStep)>) -> Notification {
    let mut alert = Notification::new(kind, Severity::Critical, headline)
        .reason(Reason::PodAwayFromData.as_str())
        .lines(pods.iter().take(MAX_NAMED).map(|(message, _)| message.clone()))
        .line("such a pod can be Ready without its data, and what it writes stays on the other node");
    if pods.len() > MAX_NAMED {
        let all = if kind == MessageKind::PostCheck { "post-check --timeout 0s" } else { "status" };
        alert = alert.line(format!("{} shows the others", code!("maint {all}")));
    }

    let mut steps = pods.into_iter().take(MAX_NAMED).map(|(_, step)| step);
    let Some(first) = steps.next() else { return alert };
    // A command has a line of its own, because long lines are cut.
    let others = steps.flat_map(|step| [format!("{}:", lowercase_first(&step.advice)), step.command.code()]);
    alert.lines(others).next_step(first)
}
