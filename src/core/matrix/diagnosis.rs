//! What a sweep means for a person: what is broken, whom to suspect, what helped before, and that maint will not do it.
//!
//! A cell says that a dial failed; which of kubelet, tunnel, network and API server is to blame only the cells beside it
//! tell ([`super::pattern`]), and the sweeps before it ([`super::history`]). Everything here is a guess in the order of
//! what was seen in known cases (k3s#13149, k3s#14629, rke2#7899), and is told as one. maint restarts nothing.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::history::PathHistory;
use super::pattern::{self, DialResult, Group, Pattern};
use super::{Cell, CellVerdict};
use crate::api::Reason;

crate::api::names! {
    /// What is wrong with a matrix, in one word.
    Shape, "matrix shape", {
        /// Every pair that was asked is whole.
        Healthy = "whole",
        /// One API server does not reach one kubelet.
        Pair = "pair",
        /// No API server reaches one kubelet.
        Column = "column",
        /// One API server reaches no kubelet.
        Row = "row",
        /// No API server reaches any other node's kubelet.
        Everything = "everything",
        /// An API server does not answer.
        ServerDown = "server-down",
        /// A kubelet is reached and is not healthy.
        Unhealthy = "unhealthy",
        /// Pairs that come and go over sweeps, and are whole in the last one.
        Flapping = "flapping",
        /// Pairs that were not whole in an earlier sweep and are in the last one.
        Healed = "healed",
        /// More than one of these.
        Several = "several",
        /// Nothing is proven broken, and something could not be judged.
        Unknown = "unknown",
    }
}

/// A pair as it was seen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ObservedCell<'a> {
    /// The API server.
    pub server: &'a str,
    /// The node.
    pub node: &'a str,
    /// The API server runs on this node.
    pub diagonal: bool,
    /// What the cell says.
    pub verdict: CellVerdict,
    /// What was answered.
    pub detail: &'a str,
}

impl<'a> From<&'a Cell> for ObservedCell<'a> {
    fn from(cell: &'a Cell) -> Self {
        let Cell { server, node, diagonal, verdict, detail, milliseconds: _ } = cell;
        Self { server, node, diagonal: *diagonal, verdict: *verdict, detail }
    }
}

/// What is known besides the last sweep. The default knows nothing.
#[derive(Debug, Clone, Default)]
pub struct Context<'a> {
    /// Nodes whose `Ready` condition is known, and whether it is True.
    pub ready: BTreeMap<&'a str, bool>,
    /// What every pair did over several sweeps, the last one included; empty if there was only one.
    pub histories: BTreeMap<(&'a str, &'a str), PathHistory>,
    /// Not every pair of the matrix was asked.
    pub partial: bool,
}

/// One API server and one node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PathId {
    /// The API server.
    pub server: String,
    /// The node.
    pub node: String,
}

/// One thing that is wrong.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Problem {
    /// Its shape.
    pub shape: Shape,
    /// What is wrong: the beginning of a sentence.
    pub what: String,
    /// Whom to suspect and what helped in known cases: the rest of the sentence, without full stop.
    pub advice: String,
    /// Whose runbook tells more.
    pub reason: Reason,
    /// It comes and goes over the sweeps that were asked.
    pub flapping: bool,
    /// The pairs, rows first.
    pub pairs: Vec<PathId>,
}

impl Problem {
    /// The whole sentence, without full stop.
    #[must_use]
    pub fn sentence(&self) -> String {
        format!("{}; {}", self.what, self.advice)
    }

    /// Whether something is proven to be or to have been broken.
    #[must_use]
    pub fn is_broken(&self) -> bool {
        self.shape != Shape::Unknown
    }
}

/// What a sweep means.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Diagnosis {
    /// All of it in one word.
    pub shape: Shape,
    /// What is wrong, worst first.
    pub problems: Vec<Problem>,
}

/// Names that a sentence spells out; the rest is counted.
const SHOWN: usize = 5;

/// What maint says of every advice that is an act.
const NOT_BY_MAINT: &str = "maint will not do it";

/// Says what a sweep means.
#[must_use]
pub fn diagnose<'a>(cells: &[ObservedCell<'a>], context: &Context<'a>) -> Diagnosis {
    let analyzer = Analyzer::new(cells, context);
    let mut problems = analyzer.servers_down();
    problems.extend(analyzer.broken());
    problems.extend(analyzer.unhealthy());
    problems.extend(analyzer.flapping_or_healed());
    problems.extend(analyzer.unknown());
    let mut confirmed = problems.iter().filter(|problem| problem.is_broken());
    let shape = match (confirmed.next(), confirmed.next()) {
        (None, _) if problems.is_empty() => Shape::Healthy,
        (None, _) => Shape::Unknown,
        (Some(only), None) => only.shape,
        (Some(_), Some(_)) => Shape::Several,
    };
    Diagnosis { shape, problems }
}

struct Analyzer<'a, 'c> {
    cells: &'c [ObservedCell<'a>],
    context: &'c Context<'a>,
    // Taken once, since a large matrix may have thousands of groups.
    columns: BTreeMap<&'a str, Vec<&'c ObservedCell<'a>>>,
    passed: usize,
    unknown: usize,
}

impl<'a, 'c> Analyzer<'a, 'c> {
    fn new(cells: &'c [ObservedCell<'a>], context: &'c Context<'a>) -> Self {
        let mut columns: BTreeMap<&str, Vec<&ObservedCell<'a>>> = BTreeMap::new();
        for cell in cells {
            columns.entry(cell.node).or_default().push(cell);
        }
        let count = |verdict| cells.iter().filter(|cell| cell.verdict == verdict).count();
        Self { cells, context, columns, passed: count(CellVerdict::Green), unknown: count(CellVerdict::Unknown) }
    }

    fn problem(&self, shape: Shape, reason: Reason, text: (String, String), paths: &[(&str, &str)]) -> Problem {
        let histories = paths.iter().map(|(server, node)| self.context.histories.get(&(*server, *node)).copied());
        let flapping = histories.flatten().find(PathHistory::is_flapping);
        let (what, mut advice) = text;
        if let (Some(history), false) = (flapping, shape == Shape::Flapping) {
            advice = format!(
                "it comes and goes (not whole in {} of {} sweeps); {advice}",
                history.failed, history.evaluated
            );
        }
        let named = |(server, node): &(&str, &str)| PathId { server: (*server).to_owned(), node: (*node).to_owned() };
        let paths = paths.iter().map(named).collect();
        Problem { shape, what, advice, reason, flapping: flapping.is_some(), pairs: paths }
    }

    fn servers_down(&self) -> Vec<Problem> {
        let mut down: BTreeMap<&str, Vec<&ObservedCell<'_>>> = BTreeMap::new();
        for cell in self.cells.iter().filter(|cell| cell.verdict == CellVerdict::ServerDown) {
            down.entry(cell.server).or_default().push(cell);
        }
        let of = |(server, row): (&str, Vec<&ObservedCell<'_>>)| {
            let what = format!("API server {server} does not answer, so no kubelet is reached through it");
            let advice = format!("bringing it back is for a person, {NOT_BY_MAINT}");
            let paths: Vec<(&str, &str)> = row.iter().map(|cell| (cell.server, cell.node)).collect();
            self.problem(Shape::ServerDown, Reason::APIServerUnreachable, (what, advice), &paths)
        };
        down.into_iter().map(of).collect()
    }

    fn broken(&self) -> Vec<Problem> {
        let results: Vec<DialResult<'a>> = self.cells.iter().filter_map(dial_result).collect();
        let of = |group: &Group<'_>| {
            let text = (
                self.describe(group),
                format!("{}{}; {NOT_BY_MAINT}", self.describe_other_paths(group), self.advice(group)),
            );
            let shape = match group.pattern {
                Pattern::Pair => Shape::Pair,
                Pattern::Column => Shape::Column,
                Pattern::Row => Shape::Row,
                Pattern::Everything => Shape::Everything,
            };
            self.problem(shape, Reason::KubeletUnreachable, text, &group.cells)
        };
        pattern::groups(&results).iter().map(of).collect()
    }

    /// What is broken, as the beginning of a sentence.
    fn describe(&self, group: &Group<'_>) -> String {
        match (group.pattern, group.server, group.node) {
            (Pattern::Pair, Some(server), Some(node))
                if group.diagonal_broken.is_none() && self.is_missing_session(group) =>
            {
                format!("API server {server} has no session to {node}'s agent")
            }
            (Pattern::Pair, Some(server), Some(node)) => {
                format!("API server {server} does not reach the kubelet of node {node} by a fresh connection")
            }
            (Pattern::Column, _, Some(node)) if group.diagonal_broken == Some(false) => {
                format!("no other API server than its own reaches the kubelet of node {node} by a fresh connection")
            }
            (Pattern::Column, _, Some(node)) => {
                format!("no API server reaches the kubelet of node {node} by a fresh connection")
            }
            (Pattern::Row, Some(server), _) => {
                format!("API server {server} reaches no other node's kubelet by a fresh connection")
            }
            _ => "no API server reaches any other node's kubelet by a fresh connection".to_owned(),
        }
    }

    /// Every answer is the one of a tunnel that has no session for the node. A dead kubelet behind a working tunnel gives
    /// the same text, but where others reach that kubelet it is not dead.
    fn is_missing_session(&self, group: &Group<'_>) -> bool {
        let tunnel = |cell: &ObservedCell<'_>| {
            cell.detail.contains("code 502") || cell.detail.contains("failed to find Session")
        };
        let column = || group.node.and_then(|node| self.columns.get(node)).into_iter().flatten().copied();
        let mut members = column().filter(|cell| group.cells.contains(&(cell.server, cell.node))).peekable();
        let reached = |cell: &ObservedCell<'_>| matches!(cell.verdict, CellVerdict::Green | CellVerdict::Unhealthy);
        members.peek().is_some() && members.all(tunnel) && column().any(reached)
    }

    /// What the pairs beside a group say, where they all say the same.
    fn describe_other_paths(&self, group: &Group<'_>) -> &'static str {
        let others = self.cells.len().saturating_sub(group.cells.len());
        if others == 0 || group.pattern == Pattern::Everything {
            return "";
        }
        match (self.passed + self.unknown == others, self.unknown > 0 || self.context.partial) {
            (false, _) => "",
            (true, false) => "every other pair works; ",
            (true, true) => "every other pair that could be asked works; ",
        }
    }

    /// Whom to suspect, and what helped in known cases.
    fn advice(&self, group: &Group<'_>) -> String {
        match (group.pattern, group.server, group.node) {
            (Pattern::Pair, Some(_), Some(node)) if group.diagonal_broken.is_some() => format!(
                "both are on one node, where k3s uses no tunnel, so the kubelet of {node} is the suspect: starting it anew is what is left"
            ),
            (Pattern::Pair, Some(_), Some(node)) => {
                format!("{} is what helped in known cases", reconnect_advice(node))
            }
            (Pattern::Column, _, Some(node)) if group.diagonal_broken == Some(false) => format!(
                "its own API server needs no tunnel to it, so the tunnels of {node} are the suspect and not its kubelet: on k3s restarting k3s there is what helped in known cases"
            ),
            (Pattern::Column, _, Some(node)) => match self.context.ready.get(node) {
                Some(false) => format!(
                    "node {node} is not Ready, so its kubelet is down or its network is: starting {node} again is what is left"
                ),
                Some(true) => format!(
                    "node {node} is Ready all the same, so its tunnels or its port 10250 are the suspect, unless its kubelet went down this minute: {} is what helped in known cases",
                    reconnect_advice(node)
                ),
                None => format!(
                    "the kubelet or agent of {node} is down, or its network is: starting it again is what is left"
                ),
            },
            (Pattern::Row, Some(server), _) => format!(
                "{server} came late and its peers never dialled it: restarting k3s on {server}, else k3s or k3s-agent on its peers, one at a time, is what helped in known cases"
            ),
            _ => "everything at once: the network, TLS or rights between API servers and kubelets are the suspect, not one node; setting them right is for a person"
                .to_owned(),
        }
    }

    fn unhealthy(&self) -> Vec<Problem> {
        let mut unhealthy: BTreeMap<&str, Vec<(&str, &str)>> = BTreeMap::new();
        for cell in self.cells.iter().filter(|cell| cell.verdict == CellVerdict::Unhealthy) {
            unhealthy.entry(cell.node).or_default().push((cell.server, cell.node));
        }
        let of = |(node, paths): (&str, Vec<(&str, &str)>)| {
            let through: Vec<&str> = paths.iter().map(|path| path.0).collect();
            let what = format!(
                "the kubelet of node {node} is reached through API server {}, and does not answer that it is healthy",
                some_of(&through)
            );
            let advice = format!("looking at the kubelet of {node} is for a person, {NOT_BY_MAINT}");
            self.problem(Shape::Unhealthy, Reason::KubeletUnhealthy, (what, advice), &paths)
        };
        unhealthy.into_iter().map(of).collect()
    }

    /// Pairs that are whole now and were not in an earlier sweep.
    fn flapping_or_healed(&self) -> Vec<Problem> {
        let reachable: BTreeSet<(&str, &str)> = self
            .cells
            .iter()
            .filter(|cell| cell.verdict == CellVerdict::Green)
            .map(|cell| (cell.server, cell.node))
            .collect();
        let of = |predicate: fn(&PathHistory) -> bool| -> Vec<(&str, &str)> {
            let histories =
                self.context.histories.iter().filter(|(path, history)| reachable.contains(*path) && predicate(history));
            histories.map(|(path, _)| *path).collect()
        };
        let format_paths = |paths: &[(&str, &str)]| {
            let names: Vec<String> = paths.iter().map(|(server, node)| format!("{server} to {node}")).collect();
            some_of(&names.iter().map(String::as_str).collect::<Vec<_>>())
        };
        let mut found = Vec::new();
        let flapping = of(PathHistory::is_flapping);
        if !flapping.is_empty() {
            let what =
                format!("pairs come and go: {} (API server to node), whole in the last sweep", format_paths(&flapping));
            let advice = format!(
                "a tunnel that comes and goes is not proven by one green sweep, and some clusters have it for months; watching it with `maint matrix --watch` tells which node it follows; making that node's agent connect again is for a person, {NOT_BY_MAINT}"
            );
            found.push(self.problem(Shape::Flapping, Reason::KubeletUnreachable, (what, advice), &flapping));
        }
        let healed = of(PathHistory::has_recovered);
        if !healed.is_empty() {
            let what = format!("pairs healed while they were asked: {} (API server to node)", format_paths(&healed));
            let advice =
                "after a boot tunnels come and go for some minutes; sweeping again proves that they stay".to_owned();
            found.push(self.problem(Shape::Healed, Reason::KubeletUnreachable, (what, advice), &healed));
        }
        found
    }

    fn unknown(&self) -> Option<Problem> {
        let unknown: Vec<&ObservedCell<'_>> =
            self.cells.iter().filter(|cell| cell.verdict == CellVerdict::Unknown).collect();
        if unknown.is_empty() {
            return None;
        }
        let names: Vec<String> = unknown
            .iter()
            .map(|cell| format!("API server {} to node {} ({})", cell.server, cell.node, cell.detail))
            .collect();
        let shown = some_of(&names.iter().map(String::as_str).collect::<Vec<_>>());
        let what = format!("{} of {} pairs could not be judged: {shown}", unknown.len(), self.cells.len());
        let advice = "what could not be asked is not fine".to_owned();
        let paths: Vec<(&str, &str)> = unknown.iter().map(|cell| (cell.server, cell.node)).collect();
        Some(self.problem(Shape::Unknown, Reason::KubeletPathUnknown, (what, advice), &paths))
    }
}

/// A cell of which is known whether the fresh dial gets through. A server that is down and an answer that proves nothing
/// say nothing of a path; an unhealthy kubelet answered, so the path to it is whole.
fn dial_result<'a>(cell: &ObservedCell<'a>) -> Option<DialResult<'a>> {
    let broken = match cell.verdict {
        CellVerdict::Green | CellVerdict::Unhealthy => false,
        CellVerdict::Broken => true,
        CellVerdict::ServerDown | CellVerdict::Unknown => return None,
    };
    Some(DialResult { server: cell.server, node: cell.node, diagonal: cell.diagonal, broken })
}

fn reconnect_advice(node: &str) -> String {
    format!("making {node}'s agent connect again (on k3s: restart k3s-agent there, on a server k3s)")
}

fn some_of(names: &[&str]) -> String {
    crate::text::list(names, SHOWN)
}

#[cfg(test)]
mod tests;
