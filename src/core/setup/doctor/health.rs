//! Family `health`: the problems that `maint status` shows.

use super::{CheckResult, Family, FamilyId, Input};
use crate::command;
use crate::health::{HealthEntry, ProblemKind, SOURCES};

pub(super) const FAMILY: Family =
    Family { id: FamilyId::Health, doc: "the leader, runs and notifications", reads: SOURCES, check };

fn check(input: &Input<'_>) -> Vec<CheckResult> {
    let Some(live) = input.live else { return vec![CheckResult::not_applicable("this needs a live cluster")] };
    let problems = live.health.problems.iter().filter(|problem| !is_told_by_other_family(problem, input));
    let results: Vec<CheckResult> = problems.map(result_of).collect();
    if results.is_empty() {
        return vec![CheckResult::pass("a leader is elected; no run is held, has failed or is overdue")];
    }
    results
}

fn is_told_by_other_family(problem: &HealthEntry, input: &Input<'_>) -> bool {
    // Families `kured-lock` and `kured-settings` report these, at no lower level.
    if matches!(problem.kind, ProblemKind::LockStuck | ProblemKind::KuredNotGated | ProblemKind::KuredDoesNotDrain) {
        return true;
    }

    // Family `gates` has the present state of what a request has recorded.
    let Some(review) = input.review else { return false };
    problem.blocked.iter().any(|(_, reason)| review.obstacles.iter().any(|one| one.reason == *reason))
}

/// The doctor does not suggest itself: the details have what it knows of the cause.
fn result_of(problem: &HealthEntry) -> CheckResult {
    let mut result = CheckResult::new(problem.level.status(), None, &problem.summary);
    result.remedy.clone_from(&problem.details);
    result.needs_user =
        problem.next.required && matches!(problem.kind, ProblemKind::NodeUnavailable | ProblemKind::WaitsForUser);
    let steps = [&problem.next].into_iter().chain(&problem.accept);
    result.remedy.extend(steps.filter(|step| step.command != command!("maint doctor")).map(ToString::to_string));
    result
}
