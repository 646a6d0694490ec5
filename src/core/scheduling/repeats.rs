//! Nodes whose runs do not end their need for a reboot: they keep failing, or request another one after every reboot.
//!
//! Such a node always has a request, so it would take every window from the nodes behind it in the queue. It therefore
//! goes last, until as many other runs have started as there are nodes.
//!
//! A node *repeats* if it had a new request within a day after each of its last two unattended runs: it keeps failing,
//! or asks again after every reboot. maint reports it and puts it last in the queue, until there have been as many
//! other runs as there are nodes. A manual run that succeeds clears this, and so does a user's own request after a
//! successful run. No node is rebooted unattended more than three times in one window.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::api::{NextStep, Phase, RequestCause, Trigger, after};
use crate::facts::{Facts, MaintenanceSummary};
use crate::text::command::Command;

/// A run was in vain if its node has another request within this many seconds.
const SOON_SECONDS: i64 = 86_400;
/// A node repeats after this many runs in vain in a row.
pub(crate) const MIN_RUNS: usize = 2;
/// Runs in vain are counted up to this number, so that the result does not depend on the length of the history.
pub(crate) const MAX_COUNTED: usize = 10;

/// The first part of a request's place in the queue. The default sorts first. Nodes that repeat follow, the one with
/// the oldest attempt first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank(Option<Timestamp>);

/// The unattended runs that were in vain, by node.
#[derive(Debug, Clone, Default)]
pub struct Repeats<'a> {
    /// The consecutive ones up to now, newest first.
    in_vain: BTreeMap<&'a str, Vec<&'a MaintenanceSummary>>,
    /// When each finished unattended run ended, in order.
    starts: Vec<Timestamp>,
    nodes: usize,
}

impl<'a> Repeats<'a> {
    /// Derives them from the Maintenances and the nodes.
    pub fn from_facts(facts: &'a Facts, now: Timestamp) -> Self {
        let mut by_node: BTreeMap<&str, Vec<&MaintenanceSummary>> = BTreeMap::new();
        for maintenance in facts.maintenances.valid() {
            by_node.entry(&maintenance.node_name).or_default().push(maintenance);
        }
        let attempts = facts.maintenances.valid().filter(|maintenance| maintenance.is_unattended_run());
        let mut starts: Vec<Timestamp> = attempts.filter_map(MaintenanceSummary::ended).collect();
        starts.sort_unstable();
        let in_vain = by_node.into_iter().map(|(node, maintenances)| (node, in_vain(maintenances, now))).collect();
        Self { in_vain, starts, nodes: facts.nodes.valid().count() }
    }

    fn runs(&self, node: &str) -> &[&'a MaintenanceSummary] {
        self.in_vain.get(node).map_or(&[], Vec::as_slice)
    }

    /// The node's latest run, if the node repeats.
    fn latest(&self, node: &str) -> Option<&'a MaintenanceSummary> {
        let runs = self.runs(node);
        if runs.len() >= MIN_RUNS { runs.first().copied() } else { None }
    }

    /// The rank of the node's request.
    pub fn rank(&self, node: &str) -> Rank {
        Rank(self.latest(node).and_then(MaintenanceSummary::ended).filter(|at| !self.have_all_had_a_turn_since(*at)))
    }

    /// Whether as many unattended runs have ended since then as there are nodes. A request goes last only until then.
    pub fn have_all_had_a_turn_since(&self, at: Timestamp) -> bool {
        self.starts.len() - self.starts.partition_point(|turn| *turn <= at) >= self.nodes
    }

    /// What is wrong with the node, as a phrase that follows its name. `None` unless it repeats.
    pub fn describe(&self, node: &str) -> Option<String> {
        let (latest, runs) = (self.latest(node)?, self.runs(node).len());
        let runs = if runs < MAX_COUNTED { runs.to_string() } else { format!("{MAX_COUNTED} or more") };
        Some(if latest.phase == Phase::Succeeded {
            format!("requests a reboot again after each of its last {runs} runs")
        } else {
            format!("still needs its reboot after {runs} runs; the last one ended with {}", latest.outcome)
        })
    }

    /// What a user does about a node that repeats.
    pub fn next_step() -> NextStep {
        NextStep::optional("To find the cause, see", Command::explain("repeated-reboots"))
    }

    /// Whether this run is needed to recognize that its node repeats.
    pub(crate) fn depends_on(&self, run: &MaintenanceSummary) -> bool {
        self.runs(&run.node_name).iter().take(MIN_RUNS).any(|other| other.metadata.name == run.metadata.name)
    }
}

/// Follows a node's records back in time for as long as each is soon followed by the next.
fn in_vain(mut maintenances: Vec<&MaintenanceSummary>, now: Timestamp) -> Vec<&MaintenanceSummary> {
    maintenances.sort_by_key(|maintenance| std::cmp::Reverse(maintenance.created));
    let (mut found, mut next, mut is_next_by_user) = (Vec::new(), now, false);
    for maintenance in maintenances {
        if let Some(ended) = maintenance.ended() {
            // A user's request does not show that the node needs another reboot.
            let is_recovered =
                maintenance.phase == Phase::Succeeded && (maintenance.trigger == Trigger::Manual || is_next_by_user);
            if is_recovered || next > after(ended, SOON_SECONDS) {
                break;
            }
            if maintenance.is_unattended_run() {
                found.push(maintenance);
            }
        }
        next = maintenance.created.unwrap_or(next);
        is_next_by_user =
            maintenance.trigger == Trigger::Manual || maintenance.request.cause == Some(RequestCause::User);
    }
    found
}
