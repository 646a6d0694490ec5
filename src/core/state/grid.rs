//! The leader's latest sweep, reduced to what the status page shows. The page itself never probes a kubelet.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::api::names;
use crate::config::Settings;
use crate::matrix::{Matrix, PathVerdict};
use crate::text::shorten;

/// The most rows, columns and described failures.
const MAX_NODES: usize = 20;
const MAX_SERVERS: usize = 9;
const MAX_FAILURES: usize = 5;
const FAILURE_CHARS: usize = 300;

/// A sweep. If it is too large, the nodes and API servers with failed paths are the ones that remain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Grid {
    /// The time of the sweep.
    pub at: Timestamp,
    /// The number of paths that were probed.
    pub paths: usize,
    /// The number of those that were reachable.
    pub reachable: usize,
    /// The number of those that were inconclusive.
    pub unknown: usize,
    /// The columns.
    pub servers: Vec<String>,
    /// Each node's verdicts by column; `None` for a path that was not probed.
    pub nodes: BTreeMap<String, Vec<Option<PathVerdict>>>,
    /// The number of omitted nodes.
    pub nodes_left_out: usize,
    /// The number of omitted API servers.
    pub servers_left_out: usize,
    /// The first paths that were not reachable, as `server -> node: detail`.
    pub failures: Vec<String>,
}

impl Grid {
    /// Reduces a sweep. Returns `None` if it probed nothing.
    pub fn from_matrix(matrix: &Matrix) -> Option<Self> {
        if matrix.paths.is_empty() {
            return None;
        }

        let failed = || matrix.paths.iter().filter(|path| path.verdict != PathVerdict::Reachable);
        let servers = failed_first(&matrix.servers, &failed().map(|path| &path.server).collect(), MAX_SERVERS);
        let nodes = failed_first(&matrix.nodes, &failed().map(|path| &path.node).collect(), MAX_NODES);
        let mut nodes: BTreeMap<_, _> = nodes.into_iter().map(|node| (node, vec![None; servers.len()])).collect();
        for path in &matrix.paths {
            if let Some(column) = servers.iter().position(|server| *server == path.server)
                && let Some(row) = nodes.get_mut(&path.node)
                && let Some(verdict) = row.get_mut(column)
            {
                *verdict = Some(path.verdict);
            }
        }
        let failures = failed().map(|path| format!("{} -> {}: {}", path.server, path.node, path.detail));
        Some(Self {
            at: Timestamp::from_second(matrix.swept_at.as_second()).unwrap_or(matrix.swept_at),
            paths: matrix.paths.len(),
            reachable: matrix.paths.len() - failed().count(),
            unknown: failed().filter(|path| path.verdict == PathVerdict::Unknown).count(),
            nodes_left_out: matrix.nodes.len() - nodes.len(),
            servers_left_out: matrix.servers.len() - servers.len(),
            servers,
            nodes,
            failures: failures.take(MAX_FAILURES).map(|failure| shorten(&failure, FAILURE_CHARS)).collect(),
        })
    }

    /// Reads the data of `maint-state`. Returns `None` if it has no valid sweep.
    pub fn read(data: &BTreeMap<String, String>) -> Option<Self> {
        serde_json::from_str(data.get(names::STATE_GRID_KEY)?).ok()
    }

    /// Whether the leader should have published a newer sweep of this many nodes by now.
    pub fn is_outdated(&self, settings: &Settings, nodes: usize, now: Timestamp) -> bool {
        let period = settings.monitor.sweep_seconds.max(i64::try_from(nodes).unwrap_or(i64::MAX));
        now.duration_since(self.at).as_secs() > period.saturating_add(super::MATRIX_REFRESH_SECONDS).saturating_mul(2)
    }

    /// Whether the verdicts are equal. The text of a failure can differ in each sweep.
    pub(super) fn has_same_verdicts(&self, other: &Self) -> bool {
        (self.paths, self.reachable, &self.servers, &self.nodes)
            == (other.paths, other.reachable, &other.servers, &other.nodes)
    }
}

/// At most `limit` names in alphabetical order, preferring the `failed` ones.
fn failed_first(names: &[String], failed: &BTreeSet<&String>, limit: usize) -> Vec<String> {
    let others = names.iter().filter(|name| !failed.contains(name));
    let kept: BTreeSet<&String> = names.iter().filter(|name| failed.contains(name)).chain(others).take(limit).collect();
    kept.into_iter().cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::matrix::{PathResult, Probe};
    use crate::state::{Decision, ObservedState, publish};

    fn sweep(nodes: usize, broken: &str, second: i64) -> Grid {
        let nodes: Vec<String> = (0..nodes).map(|number| format!("n{number}")).collect();
        let path = |node: &String| PathResult {
            server: "s".to_owned(),
            node: node.clone(),
            diagonal: false,
            verdict: if node == broken { PathVerdict::Broken } else { PathVerdict::Reachable },
            detail: format!("attempt {second}"),
            milliseconds: 1,
        };
        let matrix = Matrix {
            servers: vec!["s".to_owned()],
            paths: nodes.iter().map(path).collect(),
            nodes,
            around: None,
            swept_at: Timestamp::from_second(second).expect("a time"),
            probe: Probe::NodeProxy,
        };
        Grid::from_matrix(&matrix).expect("a grid")
    }

    #[test]
    fn a_large_sweep_keeps_its_failures() {
        let grid = sweep(5_000, "n4999", 0);
        assert_eq!((grid.reachable, grid.nodes.len(), grid.nodes_left_out), (4_999, MAX_NODES, 4_980));
        assert_eq!(grid.nodes["n4999"], [Some(PathVerdict::Broken)]);
        assert_eq!(grid.failures, ["s -> n4999: attempt 0"]);
    }

    #[test]
    fn is_written_when_a_verdict_changes_or_the_time_is_old() {
        let written = |old: &BTreeMap<String, String>, grid: Grid| {
            let (mut decision, observed) =
                (Decision::default(), ObservedState { grid: Some(grid), ..Default::default() });
            publish(&mut decision, old, &observed, &Settings::default(), 1);
            decision.data.remove(names::STATE_GRID_KEY)
        };
        let old =
            [(names::STATE_GRID_KEY.to_owned(), written(&BTreeMap::new(), sweep(3, "n1", 0)).expect("a first"))].into();
        assert_eq!(Grid::read(&old), Some(sweep(3, "n1", 0)));
        let later = [sweep(3, "n1", 599), sweep(3, "n1", 600), sweep(3, "n2", 1)];
        assert_eq!(later.map(|grid| written(&old, grid).is_some()), [false, true, true]);
    }
}
