//! Formats the drain preview as text: the verdict first, then the details.

use std::fmt;

use super::{BudgetSummary, BudgetVerdict, DrainPlan, PlannedPod};
use crate::api::{Evidence, Reason, Subject};
use crate::text::{count, duration};

impl DrainPlan {
    /// Returns the verdict as one line.
    pub fn verdict_line(&self) -> String {
        let (planned, waves) = (count(self.planned(), "pod"), count(self.waves.len(), "wave"));
        if !self.never.is_empty() {
            return format!("{} cannot be drained: {} cannot be evicted", self.node, count(self.never.len(), "pod"));
        }
        if let Some(why) = self.unknown.first() {
            return format!("cannot determine whether {} can be drained: {why}", self.node);
        }
        if self.planned() == 0 {
            return format!("{} has nothing to drain", self.node);
        }
        let held = self.exhausted_budgets();
        if held > 0 {
            let verb = if held == 1 { "allows" } else { "allow" };
            return format!(
                "{} has {planned} to evict, but {} currently {verb} no eviction",
                self.node,
                count(held, "budget")
            );
        }
        let Some(estimate) = self.estimate_seconds else {
            return format!("{} has {planned} to evict in {waves}, and waits for an operator to move some", self.node);
        };
        let late = if estimate > self.deadline_seconds {
            format!(" (the timeout is {})", duration(self.deadline_seconds))
        } else {
            String::new()
        };
        format!(
            "{} has {planned} to evict in {waves}, at most {} of grace periods{late}",
            self.node,
            duration(estimate)
        )
    }

    /// What keeps the drain from finishing or delays it, each with an indented remedy. Only `in_full` includes the
    /// budgets that merely let pods go in turns, and each pod of a budget that blocks. The pods and budgets that
    /// `reported` names are left out.
    pub fn obstacles(&self, in_full: bool, reported: &[&Evidence]) -> Vec<String> {
        let is_new = |object: Subject| reported.iter().all(|evidence| evidence.object != object);
        let never = self.never.iter().filter(|pod| in_full || pod.reason != Reason::DisruptionBudgetPermanent);
        let never = never
            .filter(|pod| is_new(Subject::new("Pod", &format!("{}/{}", pod.namespace, pod.name))))
            .map(|pod| with_remedy(format!("cannot evict: {}/{} {}", pod.namespace, pod.name, pod.why), &pod.remedy));
        let unknown = self.unknown.iter().map(|why| format!("unknown: {why}"));
        let shown = self.budgets.iter().filter(|summary| summary.is_obstacle(in_full) && is_new(summary.object()));
        let budgets = shown.map(|summary| {
            let BudgetSummary { namespace, name, verdict, why, advice, .. } = summary;
            with_remedy(format!("budget {namespace}/{name} ({verdict}): {why}"), advice)
        });
        never.chain(unknown).chain(budgets).collect()
    }

    /// The warnings that no note summarizes, each with an indented remedy.
    pub fn warning_texts(&self) -> impl Iterator<Item = String> {
        self.other_warnings()
            .map(|warning| with_remedy(format!("warning: {} {}", warning.object, warning.message), &warning.remedy))
    }
}

impl BudgetSummary {
    /// Its name in evidence.
    pub(crate) fn object(&self) -> Subject {
        Subject::new("PodDisruptionBudget", &format!("{}/{}", self.namespace, self.name))
    }

    /// Whether [`DrainPlan::obstacles`] lists the budget.
    fn is_obstacle(&self, in_full: bool) -> bool {
        match self.verdict {
            BudgetVerdict::Free => false,
            BudgetVerdict::Waves => in_full && !self.is_routine(),
            BudgetVerdict::Now => !self.is_routine(),
            BudgetVerdict::Permanent => true,
        }
    }
}

impl fmt::Display for DrainPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.verdict_line())?;
        for obstacle in self.obstacles(true, &[]) {
            writeln!(f, "{obstacle}")?;
        }
        for (index, wave) in self.waves.iter().enumerate() {
            let pods = count(wave.pods.len(), "pod");
            writeln!(f, "wave {} ({}): {pods}, at most {}", index + 1, wave.wave, duration(wave.estimate_seconds))?;
            for pod in &wave.pods {
                writeln!(f, "  {}", line(pod))?;
            }
        }
        if !self.stays.is_empty() {
            writeln!(f, "stays: {}", count(self.stays.len(), "pod"))?;
            for pod in &self.stays {
                writeln!(f, "  {}/{} ({})", pod.namespace, pod.name, pod.why)?;
            }
        }
        for warning in self.warning_texts() {
            writeln!(f, "{warning}")?;
        }
        for note in &self.notes {
            writeln!(f, "{}", crate::text::sanitize(&note.line(usize::MAX)))?;
        }
        Ok(())
    }
}

fn with_remedy(text: String, remedy: &str) -> String {
    if remedy.is_empty() { text } else { format!("{text}\n  {remedy}") }
}

fn line(pod: &PlannedPod) -> String {
    let name = format!("{}/{}", pod.namespace, pod.name);
    let line = match (&pod.held, &pod.budget) {
        (Some(held), _) => format!("{name} {held}"),
        (None, Some(budget)) => format!("{name} (grace {}, budget {budget})", crate::text::duration(pod.grace_seconds)),
        (None, None) => format!("{name} (grace {})", crate::text::duration(pod.grace_seconds)),
    };
    let surge = if pod.surge { Some("surges: its replacement starts first") } else { pod.no_surge.as_deref() };
    let remarks: Vec<&str> = pod.waits.as_deref().into_iter().chain(surge).collect();
    match (remarks.join("; it also ").as_str(), &pod.held) {
        ("", _) => line,
        (remarks, None) => format!("{line} {remarks}"),
        (remarks, Some(_)) => format!("{line}; it also {remarks}"),
    }
}
