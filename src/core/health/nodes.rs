//! Nodes that are unavailable outside a run. They count against `max_unavailable`, so other nodes wait.

use std::collections::BTreeMap;

use super::{HealthEntry, HealthInput, Level, MAX_NAMES, MINUTE, ProblemKind};
use crate::api::NextStep;
use crate::command;
use crate::facts::Node;
use crate::facts::stop::Stop;
use crate::failures::Object;
use crate::gates::cordon::{Cordon, CordonOwner, CordonRemedy};
use crate::kured::{NodeLock, NodeLocks};
use crate::text::command::Command;
use crate::text::{list, quoted};

/// How long after kured took its lock a node that is not Ready counts as rebooting.
const REBOOT_SECONDS: i64 = 30 * MINUTE;

pub(super) fn problems(input: &HealthInput<'_>) -> Vec<HealthEntry> {
    // Without the runs, the cordon of a run would appear to be left over.
    if input.facts.maintenances.known().is_none() {
        return Vec::new();
    }
    let busy: Vec<&str> =
        input.facts.maintenances.valid().filter(|run| run.in_flight()).map(|run| run.node_name.as_str()).collect();
    let locks = NodeLocks::from_facts(input.facts, input.now);
    let mut groups: BTreeMap<State, Vec<(&str, NextStep)>> = BTreeMap::new();
    for node in input.facts.nodes.valid().filter(|node| node.is_unavailable()) {
        if node.is_ignored(input.settings) || busy.contains(&node.metadata.name.as_str()) {
            continue;
        }
        if let Some((state, next)) = classify(input, node, &locks) {
            groups.entry(state).or_default().push((&node.metadata.name, next));
        }
    }
    let called = super::failures::called_by_runs(input);
    groups.into_iter().filter_map(|(state, nodes)| problem(input, state, nodes, &called)).collect()
}

/// The problem of all nodes in one state, with the next step of the first. `called` has what the alerts of runs name.
fn problem(
    input: &HealthInput<'_>,
    state: State,
    nodes: Vec<(&str, NextStep)>,
    called: &[Object],
) -> Option<HealthEntry> {
    let (level, label, what) = state.text();
    let is_called = nodes.iter().any(|(name, _)| called.contains(&Object::Node((*name).to_owned())));
    let level = if is_called && state == State::NotReady { Level::Attention } else { level };

    // Parallel runs can tolerate an unavailable worker.
    let effect = if input.settings.is_parallel() { "other nodes may wait" } else { "other nodes wait" };
    let summary = format!("{label} {}: {what}{effect}", list(nodes.iter().map(|(name, _)| name), MAX_NAMES));
    let problem = HealthEntry::new(ProblemKind::NodeUnavailable, level, summary, nodes.into_iter().next()?.1);
    Some(HealthEntry { is_cause: state == State::NotReady, ..problem })
}

/// Why a node is unavailable, in the order of the problems.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    NotReady,
    RebootedByKured,
    LockedAfterRun,
    CordonedByKured,
    LeftByRun,
    CordonedByMaint,
    CordonedByOther,
    OnHold,
    Leaving,
}

impl State {
    const fn text(self) -> (Level, &'static str, &'static str) {
        match self {
            Self::NotReady => (Level::Warning, "NOT READY", ""),
            Self::RebootedByKured => (Level::Warning, "REBOOTING", "by kured, outside maint; "),
            Self::LockedAfterRun => (Level::Warning, "CORDONED", "rebooted, and kured still holds its lock; "),
            Self::CordonedByKured => (Level::Warning, "CORDONED", "by kured; "),
            Self::LeftByRun => (Level::Broken, "CORDONED", "left by a finished run; "),
            Self::CordonedByMaint => (Level::Broken, "CORDONED", "by maint for an unknown run; "),
            Self::CordonedByOther => (Level::Warning, "CORDONED", "not by maint; "),
            Self::OnHold => (Level::Warning, "CORDONED", "on hold; "),
            Self::Leaving => (Level::Warning, "UNAVAILABLE", "being deleted or shut down; "),
        }
    }
}

/// `None` for the taint of a cordon that was just removed.
fn classify(input: &HealthInput<'_>, node: &Node, locks: &NodeLocks) -> Option<(State, NextStep)> {
    let name = &node.metadata.name;
    if !node.is_ready() {
        return Some(match locks.of_node(name) {
            NodeLock::Held(entry) if entry.created.is_some() && !input.is_older(entry.created, REBOOT_SECONDS) => {
                (State::RebootedByKured, leave_to_kured())
            }
            _ => (
                State::NotReady,
                NextStep::required("Check its console and power; see", Command::explain("NodeNotReady")),
            ),
        });
    }
    let cordon =
        Cordon::on_node(node, input.facts, locks, input.now).filter(|cordon| cordon.owner != CordonOwner::Taint);
    let Some(Cordon { owner, remedy }) = cordon else {
        let next = NextStep::optional("To see what marks it", command!("kubectl describe node {}", quoted(name)));
        return node.departure().map(|_| (State::Leaving, next));
    };
    let command = remedy.command(name);
    let next = match remedy {
        CordonRemedy::WaitForKured if has_returned_since_lock(input, name, locks) => {
            return Some((State::LockedAfterRun, leave_to_kured()));
        }
        CordonRemedy::WaitForKured => return Some((State::RebootedByKured, leave_to_kured())),
        CordonRemedy::CheckLock => NextStep::optional("kured uncordons it if it holds its lock; see", command),
        CordonRemedy::FollowRun(_) => NextStep::optional("To follow its run", command),
        CordonRemedy::CheckRuns => NextStep::required("To see its cordon", command!("maint check {}", quoted(name))),
        CordonRemedy::KeepHold => NextStep::optional("When it may be used again", command),
        CordonRemedy::Uncordon => NextStep::required("When it may be used again", command),
    };
    let state = match owner {
        _ if Stop::hold_of_cordon(node, input.now).is_set() => State::OnHold,
        _ if owner.is_left_by_run() => State::LeftByRun,
        CordonOwner::Kured => State::CordonedByKured,
        CordonOwner::Run(_) | CordonOwner::UnknownRun => State::CordonedByMaint,
        _ => State::CordonedByOther,
    };
    Some((state, next))
}

fn leave_to_kured() -> NextStep {
    NextStep::optional("Leave the node to kured while it holds its lock; see", command!("maint lock show"))
}

/// Whether a run has seen the reboot for which kured holds its lock. On a node that stays cordoned, it can end before kured.
fn has_returned_since_lock(input: &HealthInput<'_>, name: &str, locks: &NodeLocks) -> bool {
    let NodeLock::Held(entry) = locks.of_node(name) else { return false };
    let mut runs = input.facts.maintenances.valid().filter(|run| run.node_name == name && run.reboot.is_required);
    entry.created.is_some() && runs.any(|run| run.reboot.returned_at > entry.created)
}

pub(super) fn is_on_hold(input: &HealthInput<'_>, name: &str) -> bool {
    input.facts.nodes.valid().any(|node| node.metadata.name == name && node.hold(input.now).is_set())
}
