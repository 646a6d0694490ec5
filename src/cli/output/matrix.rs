//! The output of `maint matrix` as text and JSON: which API server reaches which kubelet.
//!
//! The text shows the verdict, the table, each failed path with its response, and the likely cause. It also states that
//! maint restarts nothing.

mod text;

use std::collections::BTreeMap;

use jiff::Timestamp;
use maint_core::facts::{Listed, Node, NodeReadiness, Observation};
use maint_core::matrix::diagnosis::{Context, Diagnosis, PathFault, Shape, diagnose};
use maint_core::matrix::history::path_histories;
use maint_core::matrix::{ApiServer, Matrix, PathResult, PathVerdict, Probe, Readiness, caveats};
use maint_core::state::HealthyMatrix;
use serde::Serialize;

use super::header::Header;
use crate::cli::Exit;
pub use text::text;

maint_core::api::names! {
    /// The overall verdict of the matrix.
    MatrixVerdict, "matrix verdict", {
        /// Every probed path is reachable, and every expected API server is ready.
        Healthy = "whole",
        /// A path is broken, a kubelet is unhealthy, or an API server is not ready.
        Broken = "broken",
        /// Nothing is known to be broken, but at least one result is unknown.
        Unknown = "unknown",
    }
}

impl MatrixVerdict {
    /// The CLI exit code: 0 healthy, 3 broken, 4 unknown.
    pub const fn exit(self) -> Exit {
        match self {
            Self::Healthy => Exit::Success,
            Self::Broken => Exit::Blocked,
            Self::Unknown => Exit::Unknown,
        }
    }
}

/// The input of a report: the sweeps and their context.
#[derive(Debug, Clone, Copy)]
pub struct Sweeps<'a> {
    /// The expected API servers and their readiness in the last sweep.
    pub api_servers: &'a Observation<Vec<ApiServer>>,
    /// The last sweep.
    pub matrix: &'a Observation<Matrix>,
    /// The sweeps before it, oldest first.
    pub earlier: &'a [Matrix],
    /// The nodes, if they were read. Their readiness distinguishes a dead kubelet from a broken tunnel.
    pub nodes: &'a Listed<Node>,
    /// The last full sweep that passed, from ConfigMap `maint-state`.
    pub last_healthy: Option<&'a HealthyMatrix>,
    /// Limits the report to this node's column, and to its row if it runs an API server.
    pub only: Option<&'a str>,
    /// Whether a run is past its commit. No other run can start meanwhile.
    pub is_in_run: bool,
    /// The nodes that a run has taken down, and still waits for.
    pub awaited: &'a [&'a str],
}

/// The result of one earlier sweep.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EarlierSweep {
    verdict: MatrixVerdict,
    what: String,
}

impl From<&MatrixReport> for EarlierSweep {
    fn from(report: &MatrixReport) -> Self {
        let what = if let Some(problem) = report.problems.first() {
            problem.clone()
        } else if let Some(suspect) = report.suspects.first() {
            suspect.what.clone()
        } else if let Some(server) = report.api_servers.iter().find(|server| server.readiness != Readiness::Ready) {
            format!("API server {} was not ready", server.name)
        } else {
            String::new()
        };
        Self { verdict: report.verdict, what }
    }
}

/// How many cells have each verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PathCounts {
    /// Reachable.
    #[serde(rename = "green")]
    pub reachable: usize,
    /// Broken.
    pub broken: usize,
    /// The kubelet is unhealthy or rejects the API server.
    pub unhealthy: usize,
    /// The API server does not respond.
    pub server_down: usize,
    /// The result is unknown.
    pub unknown: usize,
    /// Paths that this sweep did not probe.
    #[serde(rename = "notAsked")]
    pub not_queried: usize,
}

/// The output of `maint matrix`. Changes within `maint.dev/v1` are additive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MatrixReport {
    #[serde(flatten)]
    pub header: Header,
    /// The cluster: kubeconfig context and server.
    pub source: String,
    /// The worst result.
    pub verdict: MatrixVerdict,
    /// Cells by verdict.
    pub counts: PathCounts,
    /// The expected API servers and their `/readyz` responses.
    pub api_servers: Vec<ApiServer>,
    /// Columns: nodes by name.
    pub nodes: Vec<String>,
    /// The probed cells, row by row. Empty if there was no sweep.
    #[serde(rename = "cells")]
    pub paths: Vec<PathResult>,
    /// When the sweep started.
    pub swept_at: Option<Timestamp>,
    /// The probe that was used, or `None` if there was no sweep.
    pub probe: Option<Probe>,
    /// What a passed sweep does not verify in this cluster.
    pub caveats: Vec<String>,
    /// Why there are no API servers or no cells.
    pub problems: Vec<String>,
    /// The failure pattern.
    pub shape: Shape,
    /// The problems and their likely causes, worst first.
    pub suspects: Vec<PathFault>,
    /// The number of sweeps in this report. All of them affect the verdict.
    pub sweeps: usize,
    /// Only this node's paths were requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The last full sweep that passed, as stored by the service.
    #[serde(rename = "lastGreen", skip_serializing_if = "Option::is_none")]
    pub last_healthy: Option<HealthyMatrix>,
}

/// Maximum number of paths in text output. The JSON contains all of them.
const MAX_PATH_LINES: usize = 30;

impl MatrixReport {
    /// Builds the report.
    pub fn new(sweeps: &Sweeps<'_>, source: String, generated_at: Timestamp) -> Self {
        let mut problems = Vec::new();
        let servers = known(sweeps.api_servers, "the expected API servers", &mut problems);
        let matrix = known(sweeps.matrix, "the matrix", &mut problems)
            .map(|matrix| filter_by_node(matrix, sweeps.only, servers));
        let earlier: Vec<Matrix> =
            sweeps.earlier.iter().map(|matrix| filter_by_node(matrix, sweeps.only, servers)).collect();
        let api_servers = servers.cloned().unwrap_or_default();
        let diagnosis = matrix.as_ref().map(|matrix| diagnosis(matrix, &earlier, sweeps));
        let (shape, suspects) = diagnosis.map_or((Shape::Unknown, Vec::new()), |found| (found.shape, found.problems));
        let matrix = matrix.unwrap_or_else(|| Matrix {
            servers: Vec::new(),
            nodes: Vec::new(),
            paths: Vec::new(),
            around: None,
            swept_at: generated_at,
            probe: Probe::NodeProxy,
        });
        let swept_at = sweeps.matrix.known().map(|matrix| matrix.swept_at);
        if problems.is_empty() && matrix.paths.is_empty() {
            problems.push("no path was probed".to_owned());
        }
        let counts = count(&matrix.paths, path_count(&matrix, sweeps.only, &api_servers));
        let was_broken = suspects.iter().any(PathFault::is_broken);
        let verdict = verdict(&counts, &api_servers, &problems, was_broken);
        problems.dedup();
        Self {
            header: Header::new("MatrixReport", generated_at),
            source,
            verdict,
            counts,
            probe: swept_at.map(|_| matrix.probe),
            caveats: caveats(matrix.probe, &api_servers),
            api_servers,
            nodes: matrix.nodes,
            paths: matrix.paths,
            swept_at,
            problems,
            shape,
            suspects,
            sweeps: earlier.len() + usize::from(swept_at.is_some()),
            node: sweeps.only.map(str::to_owned),
            last_healthy: sweeps.last_healthy.cloned(),
        }
    }

    /// Adopts the flapping paths from a report over several sweeps. The verdict stays that of the last sweep.
    #[must_use]
    pub fn with_flapping_of(mut self, several: Self) -> Self {
        if several.suspects.iter().any(|suspect| suspect.flapping) {
            (self.shape, self.suspects) = (several.shape, several.suspects);
        }
        self
    }

    /// Includes earlier sweeps in the verdict, which becomes the worst of all. Adds a problem if an earlier sweep was
    /// worse.
    #[must_use]
    pub fn with_earlier_sweeps(mut self, past: &[EarlierSweep]) -> Self {
        let Some(worst) = past.iter().max_by_key(|past| severity(past.verdict)) else { return self };
        if severity(worst.verdict) > severity(self.verdict) {
            self.verdict = worst.verdict;
            self.problems.push(format!("an earlier sweep was {}: {}", worst.verdict, worst.what));
        }
        self
    }
}

const fn severity(verdict: MatrixVerdict) -> u8 {
    match verdict {
        MatrixVerdict::Healthy => 0,
        MatrixVerdict::Unknown => 1,
        MatrixVerdict::Broken => 2,
    }
}

/// The sweep without the paths that neither start nor end on `node`.
fn filter_by_node(matrix: &Matrix, node: Option<&str>, servers: Option<&Vec<ApiServer>>) -> Matrix {
    let mut matrix = matrix.clone();
    if let Some(node) = node {
        matrix.paths.retain(|path| path.node == node || runs_on(servers, &path.server, node));
    }
    matrix
}

/// Whether an API server runs on a node.
fn runs_on(servers: Option<&Vec<ApiServer>>, server: &str, node: &str) -> bool {
    let found = servers.into_iter().flatten().find(|known| known.name == server);
    found.is_some_and(|known| known.node.as_deref() == Some(node))
}

/// The number of paths to probe.
fn path_count(matrix: &Matrix, only: Option<&str>, servers: &Vec<ApiServer>) -> usize {
    let Some(node) = only else { return matrix.servers.len() * matrix.nodes.len() };
    let rows = matrix.servers.iter().filter(|server| runs_on(Some(servers), server, node)).count();
    let column = usize::from(matrix.nodes.iter().any(|name| name == node));
    rows * matrix.nodes.len() + column * (matrix.servers.len() - rows)
}

fn diagnosis(matrix: &Matrix, earlier: &[Matrix], sweeps: &Sweeps<'_>) -> Diagnosis {
    let reported = sweeps.nodes.valid().filter(|node| node.readiness() != NodeReadiness::Unreported);
    let ready = reported.map(|node| (node.metadata.name.as_str(), node.is_ready())).collect();
    let courses = if earlier.is_empty() { BTreeMap::new() } else { path_histories(earlier.iter().chain([matrix])) };
    let partial = matrix.paths.len() < matrix.servers.len() * matrix.nodes.len();
    diagnose(
        &matrix.paths,
        &Context {
            ready,
            histories: courses,
            partial,
            is_in_run: sweeps.is_in_run,
            awaited: sweeps.awaited.iter().copied().collect(),
        },
    )
}

/// The observed value. If there is none, adds the cause to `problems`.
fn known<'a, T>(observation: &'a Observation<T>, what: &str, problems: &mut Vec<String>) -> Option<&'a T> {
    match observation {
        Observation::Known { value, .. } => return Some(value),
        Observation::Failed { kind, detail, .. } => problems.push(format!("{kind}: {detail}")),
        Observation::Absent { .. } => problems.push(format!("{what}: absent")),
        Observation::NotQueried => problems.push(format!("{what}: not requested")),
    }
    None
}

fn count(results: &[PathResult], paths: usize) -> PathCounts {
    let mut counts = PathCounts { not_queried: paths.saturating_sub(results.len()), ..PathCounts::default() };
    for path in results {
        let counter = match path.verdict {
            PathVerdict::Reachable => &mut counts.reachable,
            PathVerdict::Broken => &mut counts.broken,
            PathVerdict::Unhealthy => &mut counts.unhealthy,
            PathVerdict::ServerDown => &mut counts.server_down,
            PathVerdict::Unknown => &mut counts.unknown,
        };
        *counter += 1;
    }
    counts
}

const fn is_down(server: &ApiServer) -> bool {
    matches!(server.readiness, Readiness::NotReady { .. } | Readiness::Unreachable { .. })
}

/// `was_broken`: something is broken, or was in one of the sweeps.
fn verdict(counts: &PathCounts, servers: &[ApiServer], problems: &[String], was_broken: bool) -> MatrixVerdict {
    let PathCounts { reachable: _, broken, unhealthy, server_down, unknown, not_queried: _ } = *counts;
    let down = servers.iter().any(is_down);
    let unsure = servers.iter().any(|server| matches!(server.readiness, Readiness::Unknown { .. }));
    if broken + unhealthy + server_down > 0 || down || was_broken {
        MatrixVerdict::Broken
    } else if unknown > 0 || unsure || !problems.is_empty() {
        MatrixVerdict::Unknown
    } else {
        MatrixVerdict::Healthy
    }
}

/// The changes between two sweeps, one per line: `s1 -> s2 was green, is now broken: detail`. Lists at most
/// `MAX_PATH_LINES`.
pub fn changes(before: &MatrixReport, after: &MatrixReport) -> Vec<String> {
    let old: BTreeMap<(&str, &str), PathVerdict> =
        before.paths.iter().map(|path| ((path.server.as_str(), path.node.as_str()), path.verdict)).collect();
    let mut lines = Vec::new();
    for path in &after.paths {
        let was = old.get(&(path.server.as_str(), path.node.as_str()));
        if was != Some(&path.verdict) {
            let was = was.map_or("not probed", |verdict| verdict.as_str());
            let line = format!("{} -> {} was {was}, is now {}: {}", path.server, path.node, path.verdict, path.detail);
            lines.push(line);
        }
    }
    for server in &after.api_servers {
        let was = before.api_servers.iter().find(|known| known.name == server.name).map(|known| &known.readiness);
        let (was, is) = (was.map_or("not expected", readiness_label), readiness_label(&server.readiness));
        if was != is {
            lines.push(format!("API server {} was {was}, is now {is}", server.name));
        }
    }
    if before.problems != after.problems {
        lines.extend(after.problems.iter().cloned());
    }
    let more = lines.len().saturating_sub(MAX_PATH_LINES);
    lines.truncate(MAX_PATH_LINES);
    if more > 0 {
        lines.push(format!("and {}", maint_core::text::count(more, "more change")));
    }
    lines
}

const fn readiness_label(readiness: &Readiness) -> &'static str {
    match readiness {
        Readiness::Ready => "ready",
        Readiness::NotReady { .. } => "not ready",
        Readiness::Unreachable { .. } => "unreachable",
        Readiness::Unknown { .. } => "unknown",
    }
}

#[cfg(test)]
mod tests;
