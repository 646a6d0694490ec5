//! Gate `kubelet-reachability`: every API server reaches every kubelet by a fresh connection.
//!
//! Judged is every pair of an expected API server and a node, whether the sweep has it or not: a pair that nobody
//! asked is unknown. `start` asks all pairs, so that what is broken later was not broken before (k3s#13149);
//! `handover` all without the target; `verify` and `settle` all again. At `verify` a pair with an end on *another* node
//! that is not Ready only warns: that freezes the queue, and the target need not stay cordoned for it. The target's own
//! pairs are never excused. What was broken at the start already only warns at `verify` and `settle`.
//!
//! Where `max_unavailable` is above 1, the columns of fewer workers than that only warn; an API server that does not
//! answer, control-plane nodes and the target are judged strictly.

use std::collections::{BTreeMap, BTreeSet};

use super::support::nodes;
use super::support::reading::{may_be_a_dump, required, required_value, was_failing};
use super::{Batch, Draft, GateInput, GateSpec, Options};
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason, SourceId, Status};
use crate::facts::{Node, Observation};
use crate::matrix::diagnosis::{Context, ObservedCell, Shape, diagnose};
use crate::matrix::{self, ApiServer, Cell, CellVerdict, Matrix};

/// The row of this gate.
pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::KubeletReachability,
    moments: &[Moment::Start, Moment::Handover, Moment::Verify, Moment::Settle],
    reads: &[SourceId::Nodes, SourceId::ApiServers, SourceId::Matrix],
    reasons: &[
        Reason::KubeletUnreachable,
        Reason::KubeletUnhealthy,
        Reason::APIServerUnreachable,
        Reason::KubeletPathUnknown,
    ],
    default_policy: Policy::Require,
    doc: "every API server reaches every kubelet by a fresh connection",
    check,
    options: Options { batch: Batch::UniformExcept(outliers), ..Options::DEFAULT },
};

/// Names shown in one sentence; all are in the evidence.
const MAX_PATHS_SHOWN: usize = 5;

/// One expected pair and what is known of it.
struct ExpectedPath<'a> {
    server: &'a ApiServer,
    node: &'a Node,
    /// None if the sweep has no such cell.
    cell: Option<&'a Cell>,
    /// Why it only warns, if it is red.
    exemption: Option<String>,
}

impl ExpectedPath<'_> {
    fn verdict(&self) -> CellVerdict {
        self.cell.map_or(CellVerdict::Unknown, |cell| cell.verdict)
    }

    fn is_diagonal(&self) -> bool {
        self.server.node.as_deref() == Some(self.node.metadata.name.as_str())
            || self.cell.is_some_and(|cell| cell.diagonal)
    }

    fn detail(&self) -> String {
        let Some(cell) = self.cell else { return "not in the sweep".to_owned() };
        let detail: String = cell.detail.chars().take(160).collect();
        if detail.is_empty() { cell.verdict.to_string() } else { format!("{}: {detail}", cell.verdict) }
    }

    fn observation(&self) -> ObservedCell<'_> {
        let (server, node) = (&self.server.name, &self.node.metadata.name);
        let detail = self.cell.map_or("not in the sweep", |cell| cell.detail.as_str());
        ObservedCell { server, node, diagonal: self.is_diagonal(), verdict: self.verdict(), detail }
    }

    fn evidence(&self) -> Evidence {
        let object = format!("Node {}", self.node.metadata.name);
        Evidence::new(object, format!("kubelet through API server {}", self.server.name), self.detail(), "green")
    }

    fn touches(&self, node: &str) -> bool {
        self.node.metadata.name == node || self.server.node.as_deref() == Some(node)
    }
}

fn check(input: &GateInput<'_>) -> Finding {
    let mut finding = check_paths(input);
    if let (Some(matrix), Some(servers)) = (input.facts.matrix.known(), input.facts.api_servers.known()) {
        finding.message = [vec![finding.message], matrix::caveats(matrix.probe, servers)].concat().join("; ");
    }
    finding
}

/// Whether a run asks that has touched its node, and this gate had nothing to say when it began.
fn started_healthy(input: &GateInput<'_>) -> bool {
    input.moment != Moment::Start && input.run.is_some_and(|run| run.baseline.iter().all(|old| old.gate != GATE.id))
}

fn check_paths(input: &GateInput<'_>) -> Finding {
    let mut draft = Draft::new(GateId::KubeletReachability, input);
    if matches!(input.facts.matrix, Observation::NotAsked) && may_be_a_dump(input) {
        return draft
            .not_applicable(Reason::NotAsked, "only a live cluster can say which API server reaches which kubelet");
    }
    let matrix = required_value(&mut draft, SourceId::Matrix, &input.facts.matrix);
    let servers = required_value(&mut draft, SourceId::ApiServers, &input.facts.api_servers);
    let all = required(&mut draft, SourceId::Nodes, &input.facts.nodes);
    let (Some(matrix), Some(servers), Some(all)) = (matrix, servers, all) else { return draft.finish("") };
    if servers.is_empty() {
        let evidence = Evidence::new(SourceId::ApiServers.as_str(), "expected API servers", "none", "at least one");
        draft.unknown(Reason::KubeletPathUnknown, "no API server is known, so no path can be judged", evidence);
    }
    let mut paths = expected_paths(input, matrix, servers, &all);
    mark_exemptions(input, &mut paths);
    report_broken(&mut draft, input, matrix, &paths);
    report_unknown(&mut draft, &paths);
    let reachable = paths.iter().filter(|path| path.verdict() == CellVerdict::Green).count();
    let without = if input.moment == Moment::Handover { format!(" (without {})", input.target) } else { String::new() };
    if is_limited_to_target(input, matrix) {
        let all = matrix.servers.len() * matrix.nodes.len();
        return draft.finish(format!(
            "all {reachable} paths with an end on {} are whole{without}; {all} are more than are asked in full",
            input.target
        ));
    }
    draft.finish(format!("all {reachable} paths from {} API servers to the kubelets are whole{without}", servers.len()))
}

/// The workers that may get another answer than the rest at the start: those with a pair that is not green. Where these
/// are far more than may fail, it matters only to the first, which the evidence names.
fn outliers<'a>(input: &GateInput<'a>) -> BTreeSet<&'a str> {
    let facts = input.facts;
    let (Some(matrix), Some(servers)) = (facts.matrix.known(), facts.api_servers.known()) else {
        return BTreeSet::new();
    };
    let paths = expected_paths(input, matrix, servers, &facts.nodes.good().collect::<Vec<_>>());
    let may_fail = usize::try_from(input.settings.limits.max_unavailable).unwrap_or(usize::MAX);
    let mut failed: BTreeMap<(&str, CellVerdict), Vec<&str>> = BTreeMap::new();
    for path in paths.iter().filter(|path| path.verdict() != CellVerdict::Green && !path.node.is_control_plane()) {
        failed.entry((&path.server.name, path.verdict())).or_default().push(&path.node.metadata.name);
    }
    let first =
        failed.into_values().flat_map(|nodes| nodes.into_iter().take(may_fail.saturating_add(Finding::MAX_EVIDENCE)));
    first.chain(matrix.around.as_deref()).collect()
}

/// The matrix is larger than what is asked in full: only what the target's maintenance can break is asked.
fn is_limited_to_target(input: &GateInput<'_>, matrix: &Matrix) -> bool {
    matrix.around.as_deref() == Some(input.target)
}

/// Every pair that this moment asks for.
fn expected_paths<'a>(
    input: &GateInput<'_>,
    matrix: &'a Matrix,
    servers: &'a [ApiServer],
    all: &[&'a Node],
) -> Vec<ExpectedPath<'a>> {
    let mut cells: BTreeMap<(&str, &str), &Cell> = BTreeMap::new();
    for cell in &matrix.cells {
        // If a pair was asked twice, the worse answer stays.
        let known = cells.entry((&cell.server, &cell.node)).or_insert(cell);
        if known.verdict == CellVerdict::Green {
            *known = cell;
        }
    }
    let mut nodes = nodes::others(input, all);
    nodes.extend(all.iter().copied().filter(|node| node.metadata.name == input.target));
    let mut paths = Vec::with_capacity(servers.len() * nodes.len());
    for server in servers {
        for node in &nodes {
            let cell = cells.get(&(server.name.as_str(), node.metadata.name.as_str())).copied();
            paths.push(ExpectedPath { server, node, cell, exemption: None });
        }
    }
    if is_limited_to_target(input, matrix) {
        paths.retain(|path| path.touches(input.target));
    }
    if input.moment == Moment::Handover {
        paths.retain(|path| !path.touches(input.target));
    }
    paths
}

/// Notes which red pairs only warn, and why.
fn mark_exemptions(input: &GateInput<'_>, paths: &mut [ExpectedPath<'_>]) {
    let away: BTreeSet<&str> = paths
        .iter()
        .filter(|path| nodes::is_down(path.node))
        .map(|path| path.node.metadata.name.as_str())
        .filter(|name| *name != input.target)
        .collect();
    let worker = |path: &ExpectedPath<'_>| {
        let failed = !matches!(path.verdict(), CellVerdict::Green | CellVerdict::ServerDown);
        failed && !path.node.is_control_plane() && path.node.metadata.name != input.target
    };
    let workers: BTreeSet<&str> =
        paths.iter().filter(|path| worker(path)).map(|path| path.node.metadata.name.as_str()).collect();
    let limit = input.settings.limits.max_unavailable;
    let tolerated = u32::try_from(workers.len()).unwrap_or(u32::MAX) < limit;
    let back = matches!(input.moment, Moment::Verify | Moment::Settle);
    for path in paths.iter_mut().filter(|path| path.verdict() != CellVerdict::Green) {
        let ends = [Some(path.node.metadata.name.as_str()), path.server.node.as_deref()];
        let other_end = ends.into_iter().flatten().filter(|name| away.contains(name)).min();
        path.exemption = match other_end {
            Some(name) if input.moment == Moment::Verify => Some(format!(
                "node {name} is not Ready, which does not keep {} cordoned; no other node starts",
                input.target
            )),
            _ if tolerated && worker(path) => Some(format!("fewer than {limit} workers may fail (max_unavailable)")),
            _ if back && was_failing(input, GateId::KubeletReachability, &path.evidence()) => {
                Some("it was so before the run".to_owned())
            }
            _ => None,
        };
    }
}

/// Adds one problem for pairs that belong together: it stops the run if one of them is not excused.
fn add_problem(draft: &mut Draft<'_>, severity: Status, reason: Reason, message: &str, paths: &[&ExpectedPath<'_>]) {
    let blocking: Vec<&&ExpectedPath<'_>> = paths.iter().filter(|path| path.exemption.is_none()).collect();
    let (status, message, shown) = match (blocking.is_empty(), paths.iter().find_map(|path| path.exemption.as_deref()))
    {
        (true, Some(exemption)) => (Status::Warn, format!("{message}; {exemption}"), paths.iter().collect()),
        _ => (severity, message.to_owned(), blocking),
    };
    let evidence = shown.into_iter().map(|path| path.evidence()).collect();
    draft.add(status, reason, message, None, evidence);
}

/// What is proven to be broken, in the words of the diagnosis.
fn report_broken(draft: &mut Draft<'_>, input: &GateInput<'_>, matrix: &Matrix, paths: &[ExpectedPath<'_>]) {
    let new = if started_healthy(input) { "; no pair was broken when the run began" } else { "" };
    let seen: Vec<ObservedCell<'_>> = paths.iter().map(ExpectedPath::observation).collect();
    let ready = paths.iter().map(|path| (path.node.metadata.name.as_str(), nodes::not_ready(path.node).is_none()));
    let context = Context { ready: ready.collect(), partial: matrix.around.is_some(), ..Context::default() };
    let by_name: BTreeMap<(&str, &str), &ExpectedPath<'_>> =
        paths.iter().map(|path| ((path.server.name.as_str(), path.node.metadata.name.as_str()), path)).collect();
    for problem in diagnose(&seen, &context).problems.iter().filter(|problem| problem.is_broken()) {
        let named =
            |path: &matrix::diagnosis::PathId| by_name.get(&(path.server.as_str(), path.node.as_str())).copied();
        let members: Vec<&ExpectedPath<'_>> = problem.pairs.iter().filter_map(named).collect();
        let first = members.first();
        let detail = first.map(|path| path.detail()).unwrap_or_default();
        let at = match (problem.shape, first) {
            (Shape::ServerDown, Some(path)) => format!("{}, ", path.server.address),
            _ => String::new(),
        };
        let message = format!("{} ({at}{detail}){}; {}{new}", problem.what, misrouted(&members), problem.advice);
        add_problem(draft, Status::Block, problem.reason, &message, &members);
    }
}

/// The text of a certificate that names other addresses is a sign of a half-dead tunnel that ends at the API server's
/// own kubelet, or of a changed address (k3s#5852); it is no expired certificate.
fn misrouted(paths: &[&ExpectedPath<'_>]) -> &'static str {
    let texts = paths.iter().filter_map(|path| path.cell).map(|cell| cell.detail.as_str());
    if texts.into_iter().any(|text| text.contains("x509") && text.contains("valid for")) {
        ", where another kubelet than this one answered (half-dead tunnel, or a changed address; no expired certificate)"
    } else {
        ""
    }
}

fn report_unknown(draft: &mut Draft<'_>, paths: &[ExpectedPath<'_>]) {
    let open = || paths.iter().filter(|path| path.verdict() == CellVerdict::Unknown);
    // What is excused is told apart, so that one excused pair does not hide in a sentence about others.
    for exempt in [false, true] {
        let part: Vec<&ExpectedPath<'_>> = open().filter(|path| path.exemption.is_some() == exempt).collect();
        if part.is_empty() {
            continue;
        }
        let shown = part.iter().take(MAX_PATHS_SHOWN);
        let names: Vec<String> = shown
            .map(|path| {
                format!("API server {} to node {} ({})", path.server.name, path.node.metadata.name, path.detail())
            })
            .collect();
        let more = if part.len() > MAX_PATHS_SHOWN {
            format!(" and {} more", part.len() - MAX_PATHS_SHOWN)
        } else {
            String::new()
        };
        let message =
            format!("{} of {} paths could not be judged: {}{more}", part.len(), paths.len(), names.join(", "));
        add_problem(draft, Status::Unknown, Reason::KubeletPathUnknown, &message, &part);
    }
}

#[cfg(test)]
mod tests;
