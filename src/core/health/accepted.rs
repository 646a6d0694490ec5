//! The workloads that maint no longer waits for, for as long as they are failing.

use std::collections::BTreeMap;

use super::{HealthInput, Level, MAX_NAMES, Problem, ProblemKind};
use crate::api::NextStep;
use crate::command;
use crate::facts::accepted::Accepted;
use crate::text::list;

pub(super) fn problem(input: &HealthInput<'_>) -> Option<Problem> {
    let accepted = Accepted::of(input.facts, input.settings, input.now);
    let by_object: BTreeMap<_, _> = accepted.workloads().map(|(one, fault)| (&fault.object, one)).collect();
    let since = by_object.values().map(|one| one.at.instant()).min()?;

    let summary = format!("NOT RECOVERED: {}", list(by_object.keys(), MAX_NAMES));
    let next = NextStep::optional(
        "maint does not wait for these. To see their pods",
        command!("kubectl get pods --all-namespaces"),
    );
    let details = by_object.iter().take(MAX_NAMES).map(|(object, one)| format!("{object}: {}", one.describe()));
    let problem = Problem::new(ProblemKind::RunLeftProblem, Level::Warning, summary, next).since(since);
    Some(Problem { details: details.collect(), ..problem })
}
