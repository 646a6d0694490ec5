//! What keeps unattended requests from starting until the user acts, and nodes whose runs do not help.

use super::nodes::is_on_hold;
use super::{HealthEntry, HealthInput, Level, MAX_NAMES, ProblemKind};
use crate::api::v1alpha1::Maintenance;
use crate::api::{NextStep, Phase, approve_command};
use crate::command;
use crate::scheduling::breaker::{self, Breaker};
use crate::scheduling::repeats::Repeats;
use crate::text::{list, quoted};

/// The circuit breaker, if it blocks.
pub(super) fn open_breaker(input: &HealthInput<'_>) -> Option<HealthEntry> {
    let (level, summary, detail, since) = match Breaker::from_facts(input.facts, input.settings, input.now) {
        Ok(state) if !state.is_open() => return None,
        Ok(state) => (Level::Broken, "BREAKER OPEN: no unattended run starts", state.cause(), state.opened_at),
        Err(error) => (Level::Unknown, "BREAKER UNREADABLE: no unattended run starts", error.to_string(), None),
    };
    Some(HealthEntry::new(ProblemKind::BreakerOpen, level, summary, breaker::next_step()).detail(detail).since(since))
}

/// The requests that wait for the end of a hold or for an approval, and the nodes that repeat.
pub(super) fn warnings(input: &HealthInput<'_>) -> Vec<HealthEntry> {
    let pending = || input.maintenances.iter().filter(|maintenance| maintenance.phase() == Phase::Pending);
    let node_of = |maintenance: &Maintenance| maintenance.spec.node_name.clone();
    let (on_hold, free): (Vec<&Maintenance>, Vec<&Maintenance>) =
        pending().partition(|maintenance| is_on_hold(input, &maintenance.spec.node_name));
    let on_hold: Vec<String> = on_hold.into_iter().map(node_of).collect();
    let unapproved: Vec<String> =
        free.into_iter().filter(|maintenance| maintenance.awaits_approval()).map(node_of).collect();
    let mut problems = Vec::new();
    if let Some(first) = on_hold.first() {
        let summary = format!("ON HOLD {}: the request does not start during the hold", list(&on_hold, MAX_NAMES));
        let next = NextStep::optional("When it may be maintained", command!("maint release {}", quoted(first)));
        problems.push(HealthEntry::new(ProblemKind::WaitsForUser, Level::Warning, summary, next));
    }
    if !unapproved.is_empty() {
        let summary = format!("WAITING for your approval: {}", list(&unapproved, MAX_NAMES));
        let next = NextStep::required("To approve", approve_command(&unapproved));
        problems.push(HealthEntry::new(ProblemKind::WaitsForUser, Level::Warning, summary, next));
    }
    let repeats = Repeats::from_facts(input.facts, input.now);
    let repeating: Vec<(String, String)> =
        pending().map(node_of).filter_map(|node| repeats.describe(&node).map(|why| (node, why))).collect();
    if !repeating.is_empty() {
        let summary =
            format!("REPEATING {}: other nodes go first", list(repeating.iter().map(|entry| &entry.0), MAX_NAMES));
        let problem = HealthEntry::new(ProblemKind::NodeRepeats, Level::Warning, summary, Repeats::next_step());
        let details = repeating.iter().take(MAX_NAMES).map(|(node, why)| format!("{node} {why}")).collect();
        problems.push(HealthEntry { details, ..problem });
    }
    problems
}
