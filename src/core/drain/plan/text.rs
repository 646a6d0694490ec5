//! Formats the drain preview as text: the verdict first, then the details.

use std::fmt;

use super::{BudgetVerdict, DrainPlan, PlannedPod};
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
            format!(" if each uses its full grace period (the timeout is {})", duration(self.deadline_seconds))
        } else {
            String::new()
        };
        format!("{} has {planned} to evict in {waves}, about {}{late}", self.node, duration(estimate))
    }
}

impl fmt::Display for DrainPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.verdict_line())?;
        for pod in &self.never {
            writeln!(f, "cannot evict: {}/{} {}\n  {}", pod.namespace, pod.name, pod.why, pod.remedy)?;
        }
        for why in &self.unknown {
            writeln!(f, "unknown: {why}")?;
        }
        for summary in
            self.budgets.iter().filter(|summary| summary.verdict != BudgetVerdict::Free && !summary.is_routine())
        {
            writeln!(f, "budget {}/{} ({}): {}", summary.namespace, summary.name, summary.verdict, summary.why)?;
            if !summary.advice.is_empty() {
                writeln!(f, "  {}", summary.advice)?;
            }
        }
        for (index, wave) in self.waves.iter().enumerate() {
            let pods = count(wave.pods.len(), "pod");
            writeln!(f, "wave {} ({}): {pods}, about {}", index + 1, wave.wave, duration(wave.estimate_seconds))?;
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
        for warning in self.other_warnings() {
            writeln!(f, "warning: {} {}", warning.object, warning.message)?;
            if !warning.remedy.is_empty() {
                writeln!(f, "  {}", warning.remedy)?;
            }
        }
        for note in &self.notes {
            writeln!(f, "{}", note.line(usize::MAX))?;
        }
        Ok(())
    }
}

fn line(pod: &PlannedPod) -> String {
    let name = format!("{}/{}", pod.namespace, pod.name);
    let line = match (&pod.held, &pod.budget) {
        (Some(held), _) => format!("{name} {held}"),
        (None, Some(budget)) => format!("{name} (grace {}, budget {budget})", crate::text::duration(pod.grace_seconds)),
        (None, None) => format!("{name} (grace {})", crate::text::duration(pod.grace_seconds)),
    };
    let surge = pod.surge.then_some("surges: its replacement starts first").or(pod.no_surge.as_deref());
    let remarks: Vec<&str> = pod.waits.as_deref().into_iter().chain(surge).collect();
    match (remarks.join("; it also ").as_str(), &pod.held) {
        ("", _) => line,
        (remarks, None) => format!("{line} {remarks}"),
        (remarks, Some(_)) => format!("{line}; it also {remarks}"),
    }
}
