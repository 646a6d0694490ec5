//! Groups the problems of all nodes, so that each fault is told once, with the nodes that it blocks and its fix.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::Serialize;

use crate::api::{Problem, Reason, Status};
use crate::text::command::Command;
use crate::text::list;

/// The problems that another DNS replica resolves.
pub const DNS_SHORTAGES: [Reason; 3] =
    [Reason::CoreDNSReplicasInsufficient, Reason::CoreDNSReplicasColocated, Reason::CoreDNSOnlyOnTarget];
/// The maximum number of nodes that a line names.
const MAX_NODES: usize = 5;
/// Stands for the advice about several objects. One as an example would mislead, because each has its own values.
const AT_EACH_SOURCE: &str =
    "if Flux, Argo CD, Helm or an operator applies these objects, make each change there too (-v names the fields)";

/// A problem that blocks runs, and its fix.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Obstacle {
    /// `block`, `unknown` if a gate could not be evaluated, or `warn` if a run would cause it.
    pub status: Status,
    /// The reason, which has a runbook.
    pub reason: Reason,
    /// The nodes that it blocks, or empty for all.
    pub nodes: Vec<String>,
    /// The problem of the first of these nodes.
    pub message: String,
    /// What to run or to set, or what is needed.
    pub fix: String,
    /// Every object that has this problem. It is empty for a problem of the whole cluster that one change removes.
    pub objects: Vec<BlockingObject>,
    /// Whether it is known to stay until a user changes the cluster or the configuration.
    #[serde(skip)]
    pub is_lasting: bool,
    /// Whether it blocks now, and has status `unknown` only because a run in flight may be its cause.
    #[serde(skip)]
    pub is_during_run: bool,
    /// The nodes for which that is not known, although it is for others.
    #[serde(skip)]
    temporary_on: Vec<String>,
    /// Whether and when it resolves on the first of the nodes, if waiting can help on all of them.
    #[serde(skip)]
    pub resolution: Option<String>,
    /// When it began there, if that is known.
    #[serde(skip)]
    pub since: Option<Timestamp>,
    /// What adds a DNS replica, if that is what it needs.
    #[serde(skip)]
    dns_remedy: Option<DnsRemedy>,
}

/// What ends one of the [`DNS_SHORTAGES`].
#[derive(Debug, Clone, PartialEq, Eq)]
enum DnsRemedy {
    Run(Command),
    /// No command helps, as on a single node or with a proportional autoscaler.
    Needs(String),
}

impl DnsRemedy {
    fn for_problem(problem: &Problem) -> Option<Self> {
        if !DNS_SHORTAGES.contains(&problem.reason) {
            return None;
        }
        match problem.fix.as_deref() {
            Some(fix) => Some(Self::Run(fix.command.clone())),
            None => Some(Self::Needs(problem.outlook.needs.clone())),
        }
    }
}

/// One object that blocks a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BlockingObject {
    /// `Kind namespace/name`, or `Kind name`.
    pub object: String,
    /// Its problem, for the first node that it blocks.
    pub message: String,
    /// The command that removes the problem, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<Command>,
    /// What to change where the object is defined.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at_source: Option<String>,
    /// What the command achieves, or else what is needed.
    #[serde(skip)]
    remedy: String,
}

impl BlockingObject {
    fn from_problem(part: &Problem) -> Self {
        let fix = part.fix.as_deref();
        Self {
            object: part.subject().map_or_default(|evidence| evidence.object.to_string()),
            message: part.message.clone(),
            command: fix.map(|fix| fix.command.clone()),
            at_source: fix.and_then(|fix| fix.at_source.clone()),
            remedy: fix.map_or_else(|| format!("needs {}", part.outlook.needs), |fix| format!("{}, run:", fix.purpose)),
        }
    }
}

impl Obstacle {
    /// A problem that blocks every node, and has one remedy.
    pub(crate) const fn of_cluster(status: Status, reason: Reason, message: String, fix: String) -> Self {
        Self {
            status,
            reason,
            nodes: Vec::new(),
            message,
            fix,
            objects: Vec::new(),
            is_lasting: true,
            is_during_run: false,
            temporary_on: Vec::new(),
            resolution: None,
            since: None,
            dns_remedy: None,
        }
    }

    /// The obstacle for one problem of one node.
    fn of_node(node: &str, part: &Problem) -> Self {
        let can_wait = !part.standing().is_lasting();
        let is_lasting = !can_wait && !part.standing().is_chosen();

        let (fix, objects) = match part.fix.as_deref() {
            Some(fix) if DNS_SHORTAGES.contains(&part.reason) => (format!("run: {}", fix.command), Vec::new()),
            Some(fix) => (format!("{}, run: {}", fix.purpose, fix.command), vec![BlockingObject::from_problem(part)]),
            None => (format!("needs {}", part.outlook.needs), vec![BlockingObject::from_problem(part)]),
        };

        Self {
            status: part.status,
            reason: part.reason,
            nodes: vec![node.to_owned()],
            message: part.message.clone(),
            fix,
            objects,
            is_lasting,
            is_during_run: false,
            temporary_on: if is_lasting { Vec::new() } else { vec![node.to_owned()] },
            resolution: can_wait.then(|| part.outlook.resolution()),
            since: part.since,
            dns_remedy: DnsRemedy::for_problem(part),
        }
    }

    /// Groups the problems of nodes after the obstacles in `all`, in their order. Problems belong together if they have the same
    /// reason, or the same change of the whole cluster as their fix.
    pub fn group<'a>(mut all: Vec<Self>, problems: impl IntoIterator<Item = (&'a str, Problem)>) -> Vec<Self> {
        for (node, problem) in problems {
            let new = Self::of_node(node, &problem);
            match all.iter_mut().find(|known| known.belongs_with(&new)) {
                Some(known) => known.merge(new),
                None => all.push(new),
            }
        }
        all
    }

    fn belongs_with(&self, other: &Self) -> bool {
        self.reason == other.reason || (self.dns_remedy.is_some() && self.dns_remedy == other.dns_remedy)
    }

    /// Marks the obstacles that block all of these many nodes as such.
    pub fn generalize(all: &mut [Self], nodes: usize) {
        for obstacle in all.iter_mut().filter(|obstacle| obstacle.nodes.len() == nodes) {
            obstacle.nodes.clear();
        }
    }

    /// The same obstacle, if it is not known to last.
    pub(crate) fn temporary(self) -> Self {
        Self { is_lasting: false, ..self }
    }

    /// Whether it blocks this node, and is not known to be temporary there.
    pub(crate) fn lasts_on(&self, node: &String) -> bool {
        (self.nodes.is_empty() || self.nodes.contains(node)) && !self.temporary_on.contains(node)
    }

    /// The problem of each object, followed by the remedy. The commands for one kind of fix form a block that can be pasted.
    /// With `is_brief`, one sentence says what to change where the objects are defined.
    pub fn lines(&self, is_brief: bool) -> Vec<String> {
        if self.objects.is_empty() {
            return vec![self.message.clone(), self.fix.clone()];
        }

        let mut lines = Vec::new();
        for remedy in distinct(self.objects.iter().map(|one| &one.remedy)) {
            let objects = || self.objects.iter().filter(|one| one.remedy == *remedy);
            lines.extend(objects().map(|one| one.message.clone()));
            lines.push(remedy.clone());
            lines.extend(
                distinct(objects().filter_map(|one| one.command.as_ref())).map(|command| format!("  {command}")),
            );
            lines.extend(at_sources(objects().filter_map(|one| one.at_source.as_ref()), is_brief));
        }
        lines
    }

    /// The nodes that it blocks, for a message.
    pub fn where_it_blocks(&self) -> String {
        if self.nodes.is_empty() { "every node".to_owned() } else { list(&self.nodes, MAX_NODES) }
    }

    /// Adds the same problem on another node, or of another object.
    fn merge(&mut self, other: Self) {
        if other.is_lasting {
            self.temporary_on.retain(|node| !other.nodes.contains(node));
        } else {
            self.temporary_on.extend(other.nodes.iter().filter(|node| !self.nodes.contains(node)).cloned());
        }
        self.is_lasting |= other.is_lasting;
        if other.resolution.is_none() {
            self.resolution = None;
        }
        for node in other.nodes {
            if !self.nodes.contains(&node) {
                self.nodes.push(node);
            }
        }

        // A problem of the whole cluster names no objects.
        if self.objects.is_empty() {
            return;
        }
        for new in other.objects {
            if !self.objects.iter().any(|known| known.object == new.object && known.command == new.command) {
                self.objects.push(new);
            }
        }
    }
}

/// What to change where the objects are defined.
pub(crate) fn at_sources<'a>(advice: impl Iterator<Item = &'a String>, is_brief: bool) -> Vec<String> {
    let advice: Vec<String> = distinct(advice).cloned().collect();
    if is_brief && advice.len() > 1 { vec![AT_EACH_SOURCE.to_owned()] } else { advice }
}

/// The items in their order, without repetitions.
pub(crate) fn distinct<T: Ord + Copy>(items: impl Iterator<Item = T>) -> impl Iterator<Item = T> {
    let mut seen = BTreeSet::new();
    items.filter(move |item| seen.insert(*item))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dns_shortages_with_one_remedy_are_one_obstacle() {
        let problem = |reason, needs| ("n1", Problem::block(reason, "too few", Vec::new()).needs(needs));
        let problems = [
            problem(Reason::CoreDNSReplicasInsufficient, "a second node"),
            problem(Reason::CoreDNSReplicasColocated, "a second node"),
            problem(Reason::CoreDNSOnlyOnTarget, "a Ready replica"),
            problem(Reason::NodeNotReady, "a second node"),
        ];

        let reasons: Vec<Reason> = Obstacle::group(Vec::new(), problems).iter().map(|one| one.reason).collect();
        assert_eq!(reasons, [Reason::CoreDNSReplicasInsufficient, Reason::CoreDNSOnlyOnTarget, Reason::NodeNotReady]);
    }
}
