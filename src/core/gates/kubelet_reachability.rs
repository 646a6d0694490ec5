//! Gate `kubelet-reachability`: every API server can reach every kubelet over a new connection.
//!
//! Checks: every path from an expected API server to a node. A path that is missing from the sweep is unknown. `start`
//! checks all paths to establish a baseline (k3s#13149), `handover` checks those that do not involve the target, and
//! `verify` and `settle` check all again. Paths to a worker that another run maintains in parallel are left out.
//!
//! A failed path only warns in these cases:
//! - At `verify`, its other end has failed: a node that is not Ready, an unhealthy kubelet, or an API server that is
//!   down or not ready. That blocks later runs but does not keep the target cordoned, as long as one API server reaches
//!   the target.
//! - At `start`, it is a broken path to the target of a manual run of one node, whose restart may repair it.
//! - At `verify` and `settle`, it was already failing at the start, and is not one of those.
//! - It leads to a worker, and fewer than `max_unavailable` workers are affected. This never applies to the target, to
//!   control-plane nodes or to an API server that does not respond. At `verify` and `settle`, it applies to a path from
//!   the target's own API server only if the worker itself has failed.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use super::control_plane::serves;
use super::support::baseline::was_failing;
use super::support::nodes;
use super::support::parallel::tolerated_failures;
use super::support::reading::{may_be_a_dump, required, required_value};
use super::{Batch, Check, GateInput, GateSpec, Options, Problem};
use crate::api::stored_text::path_field;
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason, SourceId, Status, Subject, Trigger};
use crate::facts::{Facts, MaintenanceSummary, Node, Observation};
use crate::matrix::classify::DialFailure;
use crate::matrix::diagnosis::{Context, Shape, diagnose};
use crate::matrix::{self, ApiServer, Matrix, PathResult, PathVerdict, Readiness};
use crate::mutant;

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
    doc: "every API server can reach every kubelet over a new connection",
    check,
    options: Options { batch: Batch::UniformExcept(outliers), ..Options::DEFAULT },
};

/// The maximum number of paths in a message. The evidence lists the rest.
const MAX_PATHS_SHOWN: usize = 5;

/// Why a broken path to the target only warns at the start.
const MAY_BE_REPAIRED: &str = "a restart of the node may repair that, and it must work afterward";

/// One expected path and its probe result.
struct ExpectedPath<'a> {
    server: &'a ApiServer,
    node: &'a Node,
    /// `None` if the sweep did not probe this path.
    path: Option<&'a PathResult>,
    /// The reason why a failure of this path only warns.
    exemption: Option<String>,
}

impl ExpectedPath<'_> {
    fn verdict(&self) -> PathVerdict {
        self.path.map_or(PathVerdict::Unknown, |path| path.verdict)
    }

    fn is_diagonal(&self) -> bool {
        self.server.node.as_deref() == Some(self.node.metadata.name.as_str())
            || self.path.is_some_and(|path| path.diagonal)
    }

    fn detail(&self) -> String {
        let Some(path) = self.path else { return "not in the sweep".to_owned() };
        let detail = &path.detail;
        if detail.is_empty() { path.verdict.to_string() } else { format!("{}: {detail}", path.verdict) }
    }

    fn observation(&self) -> Cow<'_, PathResult> {
        let diagonal = self.is_diagonal();
        match self.path {
            Some(path) if path.diagonal == diagonal => Cow::Borrowed(path),
            Some(path) => Cow::Owned(PathResult { diagonal, ..path.clone() }),
            None => {
                let (server, node) = (self.server.name.clone(), self.node.metadata.name.clone());
                let (verdict, detail) = (self.verdict(), self.detail());
                Cow::Owned(PathResult { server, node, diagonal, verdict, detail, milliseconds: 0 })
            }
        }
    }

    fn evidence(&self) -> Evidence {
        let object = Subject::node(&self.node.metadata.name);
        Evidence::new(object, path_field(&self.server.name), self.detail(), "green")
    }

    fn touches(&self, node: &str) -> bool {
        self.node.metadata.name == node || self.server.node.as_deref() == Some(node)
    }

    fn leads_to(&self, node: &str) -> bool {
        self.node.metadata.name == node
    }

    /// Whether the path leads to a worker other than the target, and fails although its API server is not down.
    fn fails_at_other_worker(&self, input: &GateInput<'_>) -> bool {
        let has_failed = !matches!(self.verdict(), PathVerdict::Reachable | PathVerdict::ServerDown);
        has_failed && !self.node.is_server(input.settings) && !self.leads_to(input.target)
    }

    fn describe(&self) -> String {
        format!("{} to {}: {}", self.server.name, self.node.metadata.name, self.detail())
    }
}

fn check(input: &GateInput<'_>) -> Finding {
    let mut finding = check_paths(input);
    if let (Some(matrix), Some(servers)) = (input.facts.matrix.known(), input.facts.api_servers.known()) {
        finding.message = [vec![finding.message], matrix::caveats(matrix.probe, servers)].concat().join("; ");
    }
    finding
}

/// Whether the run is past its start and this gate had no finding in the baseline.
fn started_healthy(input: &GateInput<'_>) -> bool {
    input.moment != Moment::Start && input.run.is_some_and(|run| run.baseline.iter().all(|old| old.gate != GATE.id))
}

/// Whether the run may start with broken paths to its node, and must then repair them. An override asks for no repair.
fn is_repair(input: &GateInput<'_>) -> bool {
    input.trigger == Trigger::Manual
        && input.run.is_none_or(|run| run.roll_size.is_none_or(|size| size == 1) && !run.overrides.contains(&GATE.id))
}

fn check_paths(input: &GateInput<'_>) -> Finding {
    let mut check = Check::new(GateId::KubeletReachability, input);
    if matches!(input.facts.matrix, Observation::NotQueried) && may_be_a_dump(input) {
        return check.not_applicable(Reason::NotAsked, "checking kubelet reachability requires a live cluster");
    }
    let matrix = required_value(&mut check, SourceId::Matrix, &input.facts.matrix);
    let servers = required_value(&mut check, SourceId::ApiServers, &input.facts.api_servers);
    let all = required(&mut check, SourceId::Nodes, &input.facts.nodes);
    let (Some(matrix), Some(servers), Some(all)) = (matrix, servers, all) else { return check.finish_early() };
    if servers.is_empty() {
        let evidence = Evidence::new(SourceId::ApiServers, "expected API servers", "none", "at least one");
        check.unknown(Reason::KubeletPathUnknown, "no API server is known, so no path can be checked", evidence);
    }
    let mut paths = expected_paths(input, matrix, servers, &all);
    mark_exemptions(input, &mut paths);
    report_broken(&mut check, input, matrix, &paths);
    report_unknown(&mut check, &paths);
    let reachable = paths.iter().filter(|path| path.verdict() == PathVerdict::Reachable).count();
    let without = if input.moment == Moment::Handover { format!(" (without {})", input.target) } else { String::new() };
    let passed = crate::text::count(reachable, "path");
    if is_limited_to_target(input, matrix) {
        let all = matrix.servers.len() * matrix.nodes.len();
        return check.finish(format!(
            "{passed} involving {} reachable{without}; the full matrix of {all} is too large to probe",
            input.target
        ));
    }
    let origins = crate::text::count(servers.len(), "API server");
    check.finish(format!("{passed} from {origins} to the kubelets reachable{without}"))
}

/// The workers whose finding at start can differ from the others: those with a failed path. If far more fail than the
/// limit allows, only the first ones matter, because the evidence names only those.
fn outliers<'a>(input: &GateInput<'a>) -> BTreeSet<&'a str> {
    let facts = input.facts;
    let (Some(matrix), Some(servers)) = (facts.matrix.known(), facts.api_servers.known()) else {
        return BTreeSet::new();
    };
    let paths = expected_paths(input, matrix, servers, &facts.nodes.valid().collect::<Vec<_>>());
    let is_limited = input.settings.pools.is_empty() && !is_repair(input);
    let limit = if is_limited { input.settings.limits.max_unavailable } else { u32::MAX };
    let may_fail = usize::try_from(limit).unwrap_or(usize::MAX);
    let mut failed: BTreeMap<(&str, PathVerdict), Vec<&str>> = BTreeMap::new();
    for path in
        paths.iter().filter(|path| path.verdict() != PathVerdict::Reachable && !path.node.is_server(input.settings))
    {
        failed.entry((&path.server.name, path.verdict())).or_default().push(&path.node.metadata.name);
    }
    let first =
        failed.into_values().flat_map(|nodes| nodes.into_iter().take(may_fail.saturating_add(Finding::MAX_EVIDENCE)));
    first.chain(matrix.around.as_deref()).collect()
}

/// Whether the matrix is too large for a full sweep, so that only the target's paths were probed.
fn is_limited_to_target(input: &GateInput<'_>, matrix: &Matrix) -> bool {
    matrix.around.as_deref() == Some(input.target)
}

/// The paths that this moment requires.
fn expected_paths<'a>(
    input: &GateInput<'_>,
    matrix: &'a Matrix,
    servers: &'a [ApiServer],
    all: &[&'a Node],
) -> Vec<ExpectedPath<'a>> {
    let mut results: BTreeMap<(&str, &str), &PathResult> = BTreeMap::new();
    for result in &matrix.paths {
        // If a path was probed twice, keep the worse result.
        let known = results.entry((&result.server, &result.node)).or_insert(result);
        if known.verdict == PathVerdict::Reachable {
            *known = result;
        }
    }
    let mut nodes = nodes::idle_others(input, all);
    nodes.extend(all.iter().copied().filter(|node| node.metadata.name == input.target));
    let mut paths = Vec::with_capacity(servers.len() * nodes.len());
    for server in servers {
        for node in &nodes {
            let result = results.get(&(server.name.as_str(), node.metadata.name.as_str())).copied();
            paths.push(ExpectedPath { server, node, path: result, exemption: None });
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

/// The API servers outside the target that are known to be down or not ready.
pub(crate) fn failed_servers<'a>(facts: &'a Facts, target: &str) -> Vec<&'a ApiServer> {
    let Some(target) = facts.nodes.valid().find(|node| node.metadata.name == target) else { return Vec::new() };
    let paths = facts.matrix.known().into_iter().flat_map(|matrix| &matrix.paths);
    let down: BTreeSet<&str> =
        paths.filter(|path| path.verdict == PathVerdict::ServerDown).map(|path| path.server.as_str()).collect();
    let servers = facts.api_servers.known().into_iter().flatten();
    servers.filter(|server| !serves(server, target) && has_failed(server, &down)).collect()
}

/// `down` are the API servers that the sweep found down.
fn has_failed(server: &ApiServer, down: &BTreeSet<&str>) -> bool {
    matches!(server.readiness, Readiness::NotReady { .. } | Readiness::Unreachable { .. })
        || down.contains(server.name.as_str())
}

/// Describes the failed end of a path, unless that is the target. `away` are the other nodes that are down.
fn failed_end(path: &ExpectedPath<'_>, target: &str, away: &BTreeSet<&str>, servers: &[&ApiServer]) -> Option<String> {
    let node = path.node.metadata.name.as_str();
    if let Some(name) =
        [Some(node), path.server.node.as_deref()].into_iter().flatten().filter(|end| away.contains(end)).min()
    {
        Some(format!("node {name} is not Ready"))
    } else if servers.iter().any(|server| server.name == path.server.name) {
        Some(format!("API server {} has failed", path.server.name))
    } else if node != target && path.verdict() == PathVerdict::Unhealthy {
        Some(format!("the kubelet of {node} is unhealthy"))
    } else {
        None
    }
}

/// The nodes that the other API servers have probed, and that none of them reaches.
fn unreachable_from_others<'a>(paths: &[ExpectedPath<'a>], target: &str) -> BTreeSet<&'a str> {
    let (mut reached, mut missed) = (BTreeSet::new(), BTreeSet::new());
    for path in paths.iter().filter(|path| path.path.is_some() && !path.touches(target)) {
        let nodes = match path.verdict() {
            PathVerdict::ServerDown | PathVerdict::Unknown => continue,
            PathVerdict::Reachable => &mut reached,
            _ => &mut missed,
        };
        nodes.insert(path.node.metadata.name.as_str());
    }
    &missed - &reached
}

/// Marks the failed paths that only warn, with the reason.
fn mark_exemptions(input: &GateInput<'_>, paths: &mut [ExpectedPath<'_>]) {
    let away: BTreeSet<&str> = paths
        .iter()
        .filter(|path| path.node.is_down())
        .map(|path| path.node.metadata.name.as_str())
        .filter(|name| *name != input.target)
        .collect();
    let workers: BTreeSet<&str> = paths
        .iter()
        .filter(|path| path.fails_at_other_worker(input))
        .map(|path| path.node.metadata.name.as_str())
        .collect();
    let limit = tolerated_failures(input);
    let tolerated = u32::try_from(workers.len()).unwrap_or(u32::MAX) < limit;
    let back = matches!(input.moment, Moment::Verify | Moment::Settle);
    let servers = failed_servers(input.facts, input.target);
    let is_reached = paths.iter().any(|path| path.leads_to(input.target) && path.verdict() == PathVerdict::Reachable);
    let unreachable = unreachable_from_others(paths, input.target);
    for path in paths.iter_mut().filter(|path| path.verdict() != PathVerdict::Reachable) {
        let applies = input.moment == Moment::Verify && (is_reached || !path.leads_to(input.target));
        let failed = if applies { failed_end(path, input.target, &away, &servers) } else { None };
        path.exemption = match failed {
            Some(what) => Some(format!("{what}, which blocks other runs but does not keep {} cordoned", input.target)),
            _ if is_to_repair(input, path, back) => (input.moment == Moment::Start).then(|| MAY_BE_REPAIRED.to_owned()),
            _ if tolerated
                && path.fails_at_other_worker(input)
                && !(back && is_lost_by_target(input, path, &unreachable)) =>
            {
                Some(format!("tolerated while fewer than {limit} workers fail (max_unavailable)"))
            }
            _ if back && was_failing(input, GateId::KubeletReachability, &path.evidence()) => {
                Some("already failing before the run".to_owned())
            }
            _ => None,
        };
    }
}

/// Unless something shows that the worker has failed, the target's API server has lost the path with its reboot.
fn is_lost_by_target(input: &GateInput<'_>, path: &ExpectedPath<'_>, unreachable: &BTreeSet<&str>) -> bool {
    mutant!(ToleratesLostPaths => return false);
    let has_failed = path.node.is_down()
        || path.verdict() == PathVerdict::Unhealthy
        || unreachable.contains(path.node.metadata.name.as_str());
    path.touches(input.target) && !has_failed
}

/// Whether the run is to repair this path. `back` says whether the target has returned.
fn is_to_repair(input: &GateInput<'_>, path: &ExpectedPath<'_>, back: bool) -> bool {
    mutant!(ExcusesUnrepairedPaths if back => return false);
    is_repair(input) && path.leads_to(input.target) && path.verdict() == PathVerdict::Broken
}

/// Adds one problem for a group of paths. It only warns if all of them are exempt.
fn problem_of(severity: Status, reason: Reason, message: &str, paths: &[&ExpectedPath<'_>]) -> Problem {
    let blocking: Vec<&&ExpectedPath<'_>> = paths.iter().filter(|path| path.exemption.is_none()).collect();
    let (status, message, shown) = match (blocking.is_empty(), paths.iter().find_map(|path| path.exemption.as_deref()))
    {
        (true, Some(exemption)) => (Status::Warn, format!("{message}; {exemption}"), paths.iter().collect()),
        _ => (severity, message.to_owned(), blocking),
    };
    Problem::new(status, reason, message, shown.into_iter().map(|path| path.evidence()).collect::<Vec<_>>())
}

/// Reports the paths that are known to be broken, using the wording of the diagnosis.
fn report_broken(check: &mut Check<'_>, input: &GateInput<'_>, matrix: &Matrix, paths: &[ExpectedPath<'_>]) {
    let new = if started_healthy(input) { "; no path was broken when the run started" } else { "" };
    let seen: Vec<Cow<'_, PathResult>> = paths.iter().map(ExpectedPath::observation).collect();
    let ready = paths.iter().map(|path| (path.node.metadata.name.as_str(), path.node.is_ready()));
    let is_in_run = input.run.is_some_and(|run| run.committed_at.is_some())
        || input.facts.maintenances.valid().any(MaintenanceSummary::is_past_commit);
    let mut awaited = input.facts.awaited_nodes();
    // A run verifies its node when that is back, even if the facts still have its earlier phase.
    if input.run.is_some() {
        awaited.remove(input.target);
    }
    let context =
        Context { ready: ready.collect(), partial: matrix.around.is_some(), is_in_run, awaited, ..Context::default() };
    let by_name: BTreeMap<(&str, &str), &ExpectedPath<'_>> =
        paths.iter().map(|path| ((path.server.name.as_str(), path.node.metadata.name.as_str()), path)).collect();
    for problem in
        diagnose(seen.iter().map(AsRef::as_ref), &context).problems.iter().filter(|problem| problem.is_broken())
    {
        let names = problem.pairs.iter().map(|path| (path.server.as_str(), path.node.as_str()));
        let members: Vec<&ExpectedPath<'_>> = names.filter_map(|name| by_name.get(&name).copied()).collect();
        let first = members.first();
        let detail = first.map_or_default(|path| path.detail());
        let at = match (problem.shape, first) {
            (Shape::ServerDown, Some(path)) => format!("{}, ", path.server.address),
            _ => String::new(),
        };
        // The raw error is long, so the remedy comes before it. A run that is the remedy needs none.
        let is_remedy = members.iter().all(|path| path.exemption.as_deref() == Some(MAY_BE_REPAIRED));
        let advice = if is_remedy && input.run.is_some() { String::new() } else { format!("; {}", problem.advice) };
        let message = format!("{}{}{advice}{new} ({at}{detail})", problem.what, misrouted(&members));
        let mut found = problem_of(Status::Block, problem.reason, &message, &members);
        if let Some(mut explanation) = problem.explanation.clone() {
            explanation.cause.push_str(misrouted(&members));
            if !new.is_empty() {
                explanation.cause.push_str(". Every path worked when the run started");
            }
            explanation.evidence = members.iter().take(MAX_PATHS_SHOWN).map(|path| path.describe()).collect();
            found = found.explained(explanation);
        }
        check.push(found);
    }
}

/// A certificate for other addresses indicates a changed address or a stale tunnel that ends at the API server's own
/// kubelet (k3s#5852). It does not mean that the certificate expired.
fn misrouted(paths: &[&ExpectedPath<'_>]) -> &'static str {
    if paths.iter().filter_map(|path| path.path).any(|result| result.fails_with(DialFailure::OtherKubelet)) {
        ", and a different kubelet responded (stale tunnel or changed address, not an expired certificate)"
    } else {
        ""
    }
}

fn report_unknown(check: &mut Check<'_>, paths: &[ExpectedPath<'_>]) {
    // Report exempt paths separately, so that they are not hidden in a message about other paths.
    for exempt in [false, true] {
        let open = paths.iter().filter(|path| path.verdict() == PathVerdict::Unknown);
        let part: Vec<&ExpectedPath<'_>> = open.filter(|path| path.exemption.is_some() == exempt).collect();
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
        let total = crate::text::count(paths.len(), "path");
        let message = format!("{} of {total} could not be checked: {}{more}", part.len(), names.join(", "));
        check.push(problem_of(Status::Unknown, Reason::KubeletPathUnknown, &message, &part));
    }
}

#[cfg(test)]
mod tests;
