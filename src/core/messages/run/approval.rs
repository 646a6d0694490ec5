//! The request for an approval, and its end.

use super::RunMessages;
use crate::api::v1alpha1::ShortForm;
use crate::api::{Finding, MessageKind, NextStep, Reason, Strategy};
use crate::command;
use crate::config::Severity;
use crate::drain::DrainPlan;
use crate::messages::Notification;
use crate::text::{list, quoted};

/// The most pods and warnings in a notification.
const MAX_PODS: usize = 8;
const MAX_WARNINGS: usize = 6;

/// What a run would do.
pub(crate) struct ApprovalPlan<'a> {
    pub strategy: Strategy,
    /// The plan of a drain, or why it is unknown.
    pub drain: Option<Result<DrainPlan, String>>,
    /// What the gates block or warn about, the worst first.
    pub findings: Vec<&'a Finding>,
    /// The warnings of the drain that no gate reports.
    pub warnings: Vec<String>,
}

impl ApprovalPlan<'_> {
    fn summary(&self) -> Vec<String> {
        let strategy = self.strategy;
        let drain = match &self.drain {
            None => return vec![format!("strategy {strategy}: no pod is evicted")],
            Some(Err(why)) => return vec![format!("strategy {strategy}: the pods to evict are unknown: {why}")],
            Some(Ok(drain)) => drain,
        };

        let mut lines = vec![format!("strategy {strategy}: {}", drain.verdict_line())];
        if drain.planned() > 0 {
            let pods = drain.waves.iter().flat_map(|wave| &wave.pods);
            lines.push(format!("evicts {}", list(pods.map(|pod| format!("{}/{}", pod.namespace, pod.name)), MAX_PODS)));
        }
        lines
    }

    fn risks(&self) -> Vec<String> {
        let mut risks = Vec::new();
        for finding in &self.findings {
            let label = if finding.blocks() { "blocked for now" } else { "warning" };
            risks.push(format!("{label} ({}): {}", finding.reason, finding.message));
        }
        risks.extend(self.warnings.iter().map(|warning| format!("warning: {warning}")));
        risks
    }
}

impl RunMessages<'_> {
    /// Asks for an approval for a window. `expected` says when the run would start.
    pub(crate) fn approval(&self, window: &str, expected: Option<String>, plan: &ApprovalPlan<'_>) -> Notification {
        let (spec, subject) = (&self.run.spec, format!("{} needs your approval", self.node()));
        let show_plan = command!("maint plan {}", quoted(self.node()));
        let approve = command!("maint approve {}", quoted(self.run.name()));
        let approve = NextStep::required("To allow it in this window", approve);

        // A phone shows only the first lines, so what can go wrong comes before what is routine.
        let mut remarks = plan.risks();
        let mut short = ShortForm::new(&subject).clause(format!(" for its {}", spec.scope)).line(window);
        if remarks.len() > 1 {
            short = short.line(format!("The plan has {} warnings.", remarks.len()));
        }
        let short = short
            .lines(remarks.iter().take(MAX_WARNINGS).cloned())
            .lines(expected.clone())
            .step("The plan", &show_plan)
            .step(&approve.advice, &approve.command);

        if let Some(Ok(drain)) = &plan.drain {
            remarks.extend(drain.notes.iter().map(|note| note.line(MAX_PODS)));
        }
        if remarks.len() > MAX_WARNINGS {
            let more = remarks.drain(MAX_WARNINGS..).count();
            remarks.push(format!("and {more} more"));
        }
        Notification::new(MessageKind::Approval, Severity::Warning, subject)
            .line(format!("{} with action {}, {}", spec.scope, spec.action, spec.requested()))
            .line(window)
            .lines(expected)
            .lines(plan.summary())
            .lines(remarks)
            .line(format!("details: {show_plan}"))
            .reason(Reason::ApprovalRequired.as_str())
            .next_step(approve)
            .short(short)
    }

    /// The request was approved, or needs no approval any more.
    pub(crate) fn approval_ended(&self, is_approved: bool, why: String) -> Notification {
        let verdict = if is_approved { "is approved" } else { "no longer needs an approval" };
        Notification::new(MessageKind::Approval, Severity::Info, format!("{} {verdict}", self.node())).line(why)
    }
}
