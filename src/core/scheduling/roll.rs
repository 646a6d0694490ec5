//! The order of a rolling reboot: manual requests that name the same roll, and start one after another.
//!
//! A request starts once all earlier ones have succeeded or were left out. Any other end of an earlier one stops the
//! roll, and so does a run that was held or a Maintenance that is missing. Nothing starts until the last request exists.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::upgrades::waiting_agents;
use crate::api::v1alpha1::Roll;
use crate::api::{Lenient, Outcome, Phase, after};
use crate::config::Settings;
use crate::facts::{Facts, MaintenanceSummary, Node};

/// How long after the creation of one request the next must exist.
const CREATION_SECONDS: i64 = 60;

/// Whether a request of a roll may start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Turn<'a> {
    /// It may. Holds the time at which the last earlier request ended, if there is one.
    Now(Option<Timestamp>),
    /// It waits for this earlier request.
    After(&'a MaintenanceSummary),
    /// It waits until the remaining requests have been created.
    Incomplete,
    /// It must never start, for this reason.
    Stopped(String),
}

/// How long a manual request waits for its start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StartTimeout {
    /// When the wait began.
    pub since: Timestamp,
    /// Its length.
    pub seconds: i64,
}

impl StartTimeout {
    /// In a roll, the wait begins only with the request's turn.
    #[must_use]
    pub fn counted_from(self, turn: Option<Timestamp>) -> Self {
        Self { since: turn.map_or(self.since, |turn| turn.max(self.since)), ..self }
    }

    /// When the request times out.
    pub fn ends(self) -> Timestamp {
        after(self.since, self.seconds)
    }
}

/// Whether a run that was cancelled with this outcome leaves its roll, which continues without it. A replaced
/// request does not: the roll would not wait for its replacement, or stop if that fails.
pub fn is_left_out(outcome: &Lenient<Outcome>) -> bool {
    matches!(outcome.known(), Some(Outcome::Cancelled | Outcome::WishWithdrawn))
}

/// The requests of a roll, by position.
fn members<'a>(facts: &'a Facts, roll: &Roll) -> BTreeMap<i64, &'a MaintenanceSummary> {
    let mut members = BTreeMap::new();
    for run in facts.maintenances.valid() {
        if let Some(place) = &run.request.roll
            && place.id == roll.id
        {
            members.insert(place.position, run);
        }
    }
    members
}

/// The turn of the request at this place. The facts must list it, and all Maintenances must be readable.
pub fn turn<'a>(facts: &'a Facts, roll: &Roll, now: Timestamp) -> Turn<'a> {
    let members = members(facts, roll);
    let (mut ahead, mut stopped, mut since, mut has_started) = (None, None, None, false);
    for position in (1..roll.position).rev() {
        let Some(run) = members.get(&position).copied() else {
            return Turn::Stopped(format!("request {position} of {} was deleted", roll.size));
        };
        if let Some(why) = failure(run) {
            return Turn::Stopped(why);
        }
        if run.outcome == Outcome::RollStopped {
            stopped = Some(run);
        } else if !run.is_finished() {
            ahead = ahead.or(Some(run));
        }
        since = since.max(run.ended());
        // Its start has settled the requests before it, so their Maintenances are no longer needed.
        has_started = run.started;
        if has_started {
            break;
        }
    }
    let is_complete = has_started || members.contains_key(&roll.size);
    let newest = members.values().filter_map(|run| run.created).max();
    match (stopped, ahead) {
        (Some(run), _) => Turn::Stopped(format!("it ended at {} ({})", run.node_name, run.metadata.name)),
        (None, Some(run)) => Turn::After(run),
        (None, None) if is_complete => Turn::Now(since),
        (None, None) if newest.is_some_and(|at| now < after(at, CREATION_SECONDS)) => Turn::Incomplete,
        (None, None) => Turn::Stopped(format!("only {} of its {} requests exist", members.len(), roll.size)),
    }
}

/// How a run stops its roll, if it does. One that was held does so even after it has recovered.
fn failure(run: &MaintenanceSummary) -> Option<String> {
    let (node, name, outcome) = (&run.node_name, &run.metadata.name, &run.outcome);
    if run.phase.effective() == Phase::Held || run.held_at.is_some() {
        return Some(format!("the run on {node} was held ({name})"));
    }
    if run.phase == Phase::Cancelled && run.outcome == Outcome::Superseded {
        return Some(format!("another request replaced the one for {node} ({name})"));
    }
    let is_harmless = run.phase == Phase::Succeeded
        || (run.phase == Phase::Cancelled && (is_left_out(outcome) || *outcome == Outcome::RollStopped));
    (run.is_finished() && !is_harmless).then(|| format!("the run on {node} ended with {outcome} ({name})"))
}

/// The requests of the roll that have not had their turn and that no user has cancelled, in order.
fn remaining<'a>(facts: &'a Facts, roll: &Roll) -> Vec<&'a MaintenanceSummary> {
    members(facts, roll).into_values().filter(|run| remains(run)).collect()
}

fn remains(run: &MaintenanceSummary) -> bool {
    (run.phase == Phase::Pending && !run.request.is_cancelled) || run.outcome == Outcome::RollStopped
}

/// The requests that end because the roll has stopped, in order. Those before the cause of the stop still start.
pub fn stopped<'a>(facts: &'a Facts, roll: &Roll, now: Timestamp) -> Vec<&'a MaintenanceSummary> {
    remaining(facts, roll).into_iter().skip_while(|run| !is_stopped(run, facts, now)).collect()
}

fn is_stopped(run: &MaintenanceSummary, facts: &Facts, now: Timestamp) -> bool {
    run.is_finished()
        || run.request.roll.as_ref().is_some_and(|place| matches!(turn(facts, place, now), Turn::Stopped(_)))
}

/// The nodes that the roll will still reboot after the request `name` has left it, in order.
pub fn continues_with<'a>(facts: &'a Facts, roll: &Roll, name: &str) -> Vec<&'a str> {
    let waiting =
        remaining(facts, roll).into_iter().filter(|run| run.phase == Phase::Pending && run.metadata.name != name);
    waiting.map(|run| run.node_name.as_str()).collect()
}

/// Sorts nodes for a rolling reboot: workers, then servers, then the node of maint's leader. Agents that wait for the
/// servers' new k3s follow in the same order.
pub fn sort_for_roll(nodes: &mut [&Node], settings: &Settings, leader: Option<&str>) {
    let waiting = waiting_agents(nodes.iter().copied(), settings);
    nodes.sort_by_cached_key(|node| {
        let name = &node.metadata.name;
        (waiting.contains(name.as_str()), leader == Some(name.as_str()), node.is_server(settings), name.clone())
    });
}
