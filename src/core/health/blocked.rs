//! Nodes that cannot reboot until the user fixes something, and which problem already tells why a node waits.

use super::{Health, HealthEntry, HealthInput, Level, MAX_NAMES, ProblemKind};
use crate::api::{Explanation, Finding, NextStep, Phase, Problem, Reason};
use crate::command;
use crate::preview::obstacles::Obstacle;
use crate::preview::{Blocker, Forecast};
use crate::text::command::Command;
use crate::text::{list, uppercase_first};

/// A node, and the first thing that needs a fix there.
struct Blocked<'a> {
    node: &'a str,
    reason: Reason,
    explanation: Explanation,
}

/// What the requests have recorded. It can be ten minutes old, so it only warns.
pub(super) fn recorded(input: &HealthInput<'_>) -> Vec<HealthEntry> {
    let mut blocked = Vec::new();
    for request in input.maintenances.iter().filter(|request| request.phase() == Phase::Pending) {
        let mut findings = request.status.iter().flat_map(|status| &status.findings);
        if let Some(finding) = findings.find(|finding| finding.standing().needs_fix())
            && let Some(reason) = finding.reason.known()
        {
            blocked.push(Blocked { node: &request.spec.node_name, reason, explanation: finding.explain() });
        }
    }
    entries(&blocked, Level::Warning)
}

/// One entry for each obstacle, which the finding of its first node explains.
fn entries(blocked: &[Blocked<'_>], level: Level) -> Vec<HealthEntry> {
    let problems = blocked.iter().map(|one| (one.node, Problem::block(one.reason, &one.explanation.cause, Vec::new())));
    let mut obstacles = Obstacle::group(Vec::new(), problems);
    obstacles.sort_by_key(|obstacle| obstacle.reason);

    let mut entries = Vec::new();
    for Obstacle { reason, nodes, .. } in obstacles {
        let first = blocked.iter().find(|one| one.reason == reason);
        let next = NextStep::required("It does not resolve by itself; see", Command::explain(reason));
        let summary = format!("BLOCKED {}: {reason}", list(&nodes, MAX_NAMES));

        let mut entry = HealthEntry::new(ProblemKind::WaitsForUser, level, summary, next)
            .explained(first.map(|one| one.explanation.clone()));
        entry.blocked = nodes.into_iter().map(|node| (node, reason)).collect();
        entries.push(entry);
    }
    entries
}

impl Health {
    /// Adds what the gates say now. A node that cannot reboot without the user fails the verdict.
    #[must_use]
    pub fn with_forecast(mut self, forecast: &Forecast) -> Self {
        let mut blocked: Vec<Blocked<'_>> = Vec::new();
        let mut without_window = Vec::new();
        for node in forecast.nodes.iter().filter(|node| node.needs_user()) {
            let Some(Blocker { finding, .. }) = node.needs_fix() else {
                without_window.push(&node.node);
                continue;
            };
            blocked.push(Blocked { node: &node.node, reason: finding.reason, explanation: finding.explain() });
            for problem in self.problems.iter_mut().filter(|problem| problem.has_failed_for(finding)) {
                problem.restate(finding);
            }
        }

        // A worse problem is the likely cause, and fails the verdict already.
        if self.level > Level::Warning {
            return self;
        }

        // What the gates say now replaces what the requests have recorded.
        let current: Vec<Reason> = blocked.iter().map(|one| one.reason).collect();
        self.problems.retain(|problem| !problem.blocked.iter().any(|(_, reason)| current.contains(reason)));
        let mut problems = entries(&blocked, Level::Broken);
        if !without_window.is_empty() {
            let summary = format!("BLOCKED {}: no window allows a run", list(without_window, MAX_NAMES));
            let next = NextStep::required("Add or correct a window; see", command!("maint windows"));
            problems.push(HealthEntry::new(ProblemKind::WaitsForUser, Level::Broken, summary, next));
        }
        problems.append(&mut self.problems);
        Self::from_problems(problems)
    }

    /// Whether a problem tells the fault because of which a gate blocks with this reason.
    pub fn tells(&self, reason: Reason) -> bool {
        let kinds: &[ProblemKind] = match reason {
            Reason::KuredLockHeld | Reason::KuredLockUnreadable | Reason::KuredLockFormat => &[ProblemKind::LockStuck],
            Reason::BreakerOpen => &[ProblemKind::BreakerOpen],
            Reason::PostCheckRed => &[ProblemKind::CheckFailed],
            Reason::WorkloadNotRecovered => &[ProblemKind::RunLeftProblem],
            Reason::TooManyUnavailable => &[ProblemKind::NodeUnavailable, ProblemKind::RunHeld],
            _ => &[],
        };
        let mut faults = self.problems.iter().filter(|problem| problem.blocked.is_empty());
        faults.any(|problem| kinds.contains(&problem.kind) || problem.next.command == Command::explain(reason))
    }
}

impl HealthEntry {
    /// Whether it is a failed run, and the finding is about a pod that did not leave in its drain.
    fn has_failed_for(&self, finding: &Finding) -> bool {
        finding.evidence.first().is_some_and(|evidence| self.undrained.iter().any(|pod| *pod == evidence.object))
    }

    /// Replaces what the run has recorded with the present state of its cause. A retry would only fail again.
    fn restate(&mut self, finding: &Finding) {
        let (Some(recorded), now) = (self.explanation.take(), finding.explain()) else { return };
        let advice = format!("{}; see", uppercase_first(&now.remedy));
        self.next = NextStep::required(advice, Command::explain(finding.reason));

        let explanation = Explanation { cause: now.cause, remedy: self.next.as_remedy(), ..recorded };
        let link = self.details.pop();
        self.details = self.lines_of(&explanation).into_iter().chain(link).collect();
        self.explanation = Some(explanation);
    }
}
