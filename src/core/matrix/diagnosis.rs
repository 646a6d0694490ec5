//! Explains a sweep to the user: what is broken, the likely cause and the known remedy. maint never applies the remedy
//! itself.
//!
//! One cell only shows that a dial failed. The neighboring cells ([`super::pattern`]) and earlier sweeps
//! ([`super::history`]) suggest whether the kubelet, the tunnel, the network or the API server is at fault. The
//! diagnosis is a heuristic based on known cases (k3s#13149, k3s#14629, rke2#7899).

mod explain;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::classify::DialFailure;
use super::history::PathHistory;
use super::pattern::{self, Group, Pattern};
use super::{PathResult, PathVerdict};
use crate::api::{Explanation, Reason};
use crate::code;

crate::api::names! {
    /// A one-word classification of a matrix.
    Shape, "matrix shape", {
        /// Every probed path is reachable.
        Healthy = "whole",
        /// One API server cannot reach one kubelet.
        Pair = "pair",
        /// No API server reaches one kubelet.
        Column = "column",
        /// One API server reaches no kubelet.
        Row = "row",
        /// No API server reaches any other node's kubelet.
        Everything = "everything",
        /// An API server does not respond.
        ServerDown = "server-down",
        /// A kubelet is reachable but unhealthy.
        Unhealthy = "unhealthy",
        /// Paths flapped across sweeps and are reachable in the last one.
        Flapping = "flapping",
        /// Paths failed in an earlier sweep and are reachable in the last one.
        Healed = "healed",
        /// More than one of these.
        Several = "several",
        /// No path is known to be broken, but some could not be evaluated.
        Unknown = "unknown",
    }
}

/// Information in addition to the last sweep. The default is empty.
#[derive(Debug, Clone, Default)]
pub struct Context<'a> {
    /// Nodes whose `Ready` condition is known, and whether it is True.
    pub ready: BTreeMap<&'a str, bool>,
    /// The history of each path, including the last sweep. Empty if there was only one sweep.
    pub histories: BTreeMap<(&'a str, &'a str), PathHistory>,
    /// Whether only part of the matrix was probed.
    pub partial: bool,
    /// Whether a committed run waits for the paths. No other run can start meanwhile.
    pub is_in_run: bool,
    /// The nodes that a run has taken down, and still waits for.
    pub awaited: BTreeSet<&'a str>,
}

/// The path from one API server to one node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PathId {
    /// The API server.
    pub server: String,
    /// The node.
    pub node: String,
}

/// One problem in the matrix.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PathFault {
    /// Its shape.
    pub shape: Shape,
    /// What is wrong. This is the first part of the sentence.
    pub what: String,
    /// The likely cause and remedy. This is the rest of the sentence, without a period.
    pub advice: String,
    /// The reason code, which selects the runbook.
    pub reason: Reason,
    /// Whether a path flapped across the sweeps.
    pub flapping: bool,
    /// The affected paths, in row-major order.
    pub pairs: Vec<PathId>,
    /// The headline, cause and remedy for the finding. `None` for paths that are not known to be broken now.
    #[serde(skip)]
    pub explanation: Option<Explanation>,
}

impl PathFault {
    /// The full sentence, without a period.
    pub fn sentence(&self) -> String {
        format!("{}; {}", self.what, self.advice)
    }

    /// Whether a path is or was confirmed broken.
    pub fn is_broken(&self) -> bool {
        self.shape != Shape::Unknown
    }
}

/// The diagnosis of a sweep.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Diagnosis {
    /// The overall classification.
    pub shape: Shape,
    /// The problems, most severe first.
    pub problems: Vec<PathFault>,
}

/// Maximum number of names in a message. The rest are counted.
const SHOWN: usize = 5;

/// Appended to any advice that requires an action.
const NOT_BY_MAINT: &str = "maint does not fix this automatically";

fn wait_for(node: &str) -> String {
    format!("{node} is being maintained, so wait until it is back")
}

/// Diagnoses a sweep.
pub fn diagnose<'a>(paths: impl IntoIterator<Item = &'a PathResult>, context: &'a Context<'a>) -> Diagnosis {
    let analyzer = Analyzer::new(paths.into_iter().collect(), context);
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

struct Analyzer<'a> {
    paths: Vec<&'a PathResult>,
    context: &'a Context<'a>,
    // Precomputed, because a large matrix may have thousands of groups.
    columns: BTreeMap<&'a str, Vec<&'a PathResult>>,
    servers: BTreeSet<&'a str>,
    /// The nodes to which a path is broken.
    cut_off: BTreeSet<&'a str>,
    passed: usize,
    unknown: usize,
}

impl<'a> Analyzer<'a> {
    fn new(paths: Vec<&'a PathResult>, context: &'a Context<'a>) -> Self {
        let mut columns: BTreeMap<&str, Vec<&PathResult>> = BTreeMap::new();
        for path in &paths {
            columns.entry(&path.node).or_default().push(path);
        }
        let count = |verdict| paths.iter().filter(|path| path.verdict == verdict).count();
        let (passed, unknown) = (count(PathVerdict::Reachable), count(PathVerdict::Unknown));
        let servers = paths.iter().copied().map(|path| path.server.as_str()).collect();
        let broken = paths.iter().copied().filter(|path| path.verdict == PathVerdict::Broken);
        let cut_off = broken.map(|path| path.node.as_str()).collect();
        Self { paths, context, columns, servers, cut_off, passed, unknown }
    }

    fn problem(
        &self,
        shape: Shape,
        reason: Reason,
        what: String,
        mut advice: String,
        paths: &[(&str, &str)],
    ) -> PathFault {
        let histories = paths.iter().map(|(server, node)| self.context.histories.get(&(*server, *node)).copied());
        let flapping = histories.flatten().find(PathHistory::is_flapping);
        if let (Some(history), false) = (flapping, shape == Shape::Flapping) {
            advice = format!("it is flapping (failed in {} of {} sweeps); {advice}", history.failed, history.evaluated);
        }
        let paths =
            paths.iter().map(|&(server, node)| PathId { server: server.to_owned(), node: node.to_owned() }).collect();
        PathFault { shape, what, advice, reason, flapping: flapping.is_some(), pairs: paths, explanation: None }
    }

    fn servers_down(&self) -> Vec<PathFault> {
        let mut down: BTreeMap<&str, Vec<&PathResult>> = BTreeMap::new();
        for path in self.paths.iter().filter(|path| path.verdict == PathVerdict::ServerDown) {
            down.entry(&path.server).or_default().push(path);
        }
        down.into_iter().map(|(server, row)| self.server_down(server, &row)).collect()
    }

    fn server_down(&self, server: &str, row: &[&PathResult]) -> PathFault {
        let what = format!("API server {server} does not respond, so no kubelet is reachable through it");
        let (advice, remedy) = if self.context.awaited.contains(server) {
            (wait_for(server), wait_for(server))
        } else {
            (
                format!("restore the API server; {NOT_BY_MAINT}"),
                format!("check that {server} is up and that its API server runs"),
            )
        };
        let paths: Vec<(&str, &str)> = row.iter().map(|path| path.path()).collect();
        let explanation = Some(explain::parts(format!("API server {server} does not respond"), what.clone(), remedy));
        PathFault { explanation, ..self.problem(Shape::ServerDown, Reason::APIServerUnreachable, what, advice, &paths) }
    }

    fn broken(&self) -> Vec<PathFault> {
        pattern::groups(self.paths.iter().copied()).iter().map(|group| self.broken_group(group)).collect()
    }

    fn broken_group(&self, group: &Group<'_>) -> PathFault {
        let (others, mut explanation) = (self.describe_other_paths(group), self.explain(group));
        let advice = match self.awaited_node(group) {
            Some(node) => {
                explanation.remedy = wait_for(node);
                format!("{others}{}", wait_for(node))
            }
            None => format!("{others}{}; {NOT_BY_MAINT}", self.advice(group)),
        };
        let shape = match group.pattern {
            Pattern::Pair => Shape::Pair,
            Pattern::Column => Shape::Column,
            Pattern::Row => Shape::Row,
            Pattern::Everything => Shape::Everything,
        };
        let problem = self.problem(shape, Reason::KubeletUnreachable, self.describe(group), advice, &group.paths);
        PathFault { explanation: Some(explanation), ..problem }
    }

    /// The end of all these paths that is down for a run, if any. A restart would only disturb that run.
    fn awaited_node<'g>(&self, group: &Group<'g>) -> Option<&'g str> {
        [group.node, group.server].into_iter().flatten().find(|node| self.context.awaited.contains(node))
    }

    /// Describes what is broken.
    fn describe(&self, group: &Group<'_>) -> String {
        match (group.pattern, group.server, group.node) {
            (Pattern::Pair, Some(server), Some(node))
                if group.diagonal_broken.is_none() && self.is_missing_session(group) =>
            {
                format!("API server {server} has no session to {node}'s agent")
            }
            (Pattern::Pair, Some(server), Some(node)) => {
                format!("API server {server} cannot open a connection to the kubelet on {node}")
            }
            (Pattern::Column, _, Some(node)) if group.diagonal_broken == Some(false) => {
                format!("only the API server on {node} can open a connection to its kubelet")
            }
            (Pattern::Column, _, Some(node)) => {
                format!("no API server can open a connection to the kubelet on {node}")
            }
            (Pattern::Row, Some(server), _) => {
                format!("API server {server} cannot open a connection to any other node's kubelet")
            }
            _ => "no API server can open a connection to any other node's kubelet".to_owned(),
        }
    }

    /// Whether every failure is a tunnel without a session for the node. A dead kubelet gives the same error, so
    /// another API server must reach that kubelet.
    fn is_missing_session(&self, group: &Group<'_>) -> bool {
        let Some(column) = group.node.and_then(|node| self.columns.get(node)) else { return false };
        let mut members = column.iter().filter(|path| group.paths.contains(&path.path())).peekable();
        members.peek().is_some()
            && members.all(|path| path.fails_with(DialFailure::NoTunnel))
            && column.iter().any(|path| path.is_reached())
    }

    /// A note on the paths outside a group, if none of them is broken.
    fn describe_other_paths(&self, group: &Group<'_>) -> &'static str {
        let others = self.paths.len().saturating_sub(group.paths.len());
        if others == 0 || group.pattern == Pattern::Everything {
            return "";
        }
        match (self.passed + self.unknown == others, self.unknown > 0 || self.context.partial) {
            (false, _) => "",
            (true, false) => "all other paths work; ",
            (true, true) => "all other evaluated paths work; ",
        }
    }

    /// The likely cause and the known remedy.
    fn advice(&self, group: &Group<'_>) -> String {
        match (group.pattern, group.server, group.node) {
            (Pattern::Pair, Some(_), Some(node)) if group.diagonal_broken.is_some() => {
                let command = self.restart_command(node);
                format!(
                    "both are on the same node, where k3s uses no tunnel, so try restarting the kubelet on {node} with {command}"
                )
            }
            (Pattern::Pair, Some(_), Some(node)) => self.try_restart(node),
            (Pattern::Column, _, Some(node)) if group.diagonal_broken == Some(false) => format!(
                "the local API server needs no tunnel, so the likely cause is the tunnels of {node}, not its \
                 kubelet; {}",
                self.try_restart(node)
            ),
            (Pattern::Column, _, Some(node)) => match self.context.ready.get(node) {
                Some(false) => {
                    format!("node {node} is not Ready, so its kubelet or network is down; try restarting {node}")
                }
                Some(true) => format!(
                    "node {node} is Ready, so check its tunnels and port 10250, unless its kubelet has just \
                     failed; {}",
                    self.try_restart(node)
                ),
                None => format!("the kubelet, agent or network of {node} is down; try restarting it"),
            },
            (Pattern::Row, Some(server), _) => format!(
                "{server} probably started late and its peers never connected to it; try restarting k3s on \
                 {server} with {}, then k3s or k3s-agent on its peers, one at a time",
                self.restart_command(server)
            ),
            _ => "no single node is at fault, so check the network, TLS and permissions between the API servers \
                 and the kubelets"
                .to_owned(),
        }
    }

    fn unhealthy(&self) -> Vec<PathFault> {
        let mut unhealthy: BTreeMap<&str, Vec<(&str, &str)>> = BTreeMap::new();
        for result in self.paths.iter().filter(|result| result.verdict == PathVerdict::Unhealthy) {
            unhealthy.entry(&result.node).or_default().push(result.path());
        }
        unhealthy.into_iter().map(|(node, paths)| self.unhealthy_kubelet(node, &paths)).collect()
    }

    fn unhealthy_kubelet(&self, node: &str, paths: &[(&str, &str)]) -> PathFault {
        let through: Vec<&str> = paths.iter().map(|path| path.0).collect();
        let what = format!(
            "the kubelet on {node} is reachable through API server {} but does not report healthy",
            crate::text::list(&through, SHOWN)
        );
        let advice = format!("check the kubelet on {node}; {NOT_BY_MAINT}");
        let remedy = format!("check the kubelet's log on {node}");
        let explanation = Some(explain::parts(format!("the kubelet is unhealthy on {node}"), what.clone(), remedy));
        PathFault { explanation, ..self.problem(Shape::Unhealthy, Reason::KubeletUnhealthy, what, advice, paths) }
    }

    /// Reports paths that are reachable now but failed in an earlier sweep.
    fn flapping_or_healed(&self) -> Vec<PathFault> {
        let reachable: BTreeSet<(&str, &str)> = self
            .paths
            .iter()
            .filter(|result| result.verdict == PathVerdict::Reachable)
            .map(|result| result.path())
            .collect();
        let (mut flapping, mut healed) = (Vec::new(), Vec::new());
        for (path, history) in self.context.histories.iter().filter(|(path, _)| reachable.contains(*path)) {
            if history.is_flapping() {
                flapping.push(*path);
            }
            if history.has_recovered() {
                healed.push(*path);
            }
        }

        let mut found = Vec::new();
        if !flapping.is_empty() {
            let what = format!(
                "flapping paths (API server to node), reachable in the last sweep: {}",
                format_paths(&flapping)
            );
            let advice = format!(
                "one passing sweep does not verify a flapping tunnel, which can persist for months; find the affected \
                 node with {} and reconnect its agent; {NOT_BY_MAINT}",
                code!("maint matrix --watch")
            );
            found.push(self.problem(Shape::Flapping, Reason::KubeletUnreachable, what, advice, &flapping));
        }
        if !healed.is_empty() {
            let what = format!("paths that recovered between sweeps (API server to node): {}", format_paths(&healed));
            let advice =
                "tunnels flap for a few minutes after a boot, so sweep again to verify that they are stable".to_owned();
            found.push(self.problem(Shape::Healed, Reason::KubeletUnreachable, what, advice, &healed));
        }
        found
    }

    fn unknown(&self) -> Option<PathFault> {
        let unknown: Vec<&PathResult> =
            self.paths.iter().copied().filter(|path| path.verdict == PathVerdict::Unknown).collect();
        if unknown.is_empty() {
            return None;
        }
        let names: Vec<String> = unknown
            .iter()
            .map(|path| format!("API server {} to node {} ({})", path.server, path.node, path.detail))
            .collect();
        let shown = crate::text::list(names.iter(), SHOWN);
        let what = format!("{} of {} paths could not be evaluated: {shown}", unknown.len(), self.paths.len());
        let advice = "an unverified path does not count as reachable".to_owned();
        let paths: Vec<(&str, &str)> = unknown.iter().map(|path| path.path()).collect();
        Some(self.problem(Shape::Unknown, Reason::KubeletPathUnknown, what, advice, &paths))
    }
}

fn format_paths(paths: &[(&str, &str)]) -> String {
    let names: Vec<String> = paths.iter().map(|(server, node)| format!("{server} to {node}")).collect();
    crate::text::list(names.iter(), SHOWN)
}

#[cfg(test)]
mod tests;
