//! The matrix: which API server reaches which kubelet. Types here, verdicts from probe answers in this folder.

pub mod classify;
pub mod diagnosis;
pub mod history;
pub mod pattern;
pub mod rate_limit;
#[cfg(test)]
pub(crate) mod testing;

use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;

crate::api::names! {
    /// What an API server is asked for, so that it dials a kubelet.
    Probe, "probe", {
        /// An upgrade request through `nodes/proxy`, which always dials anew, and the kubelet's health.
        NodeProxy = "node-proxy",
        /// The log of a pod on the node, so seldom that no connection is left from the time before.
        PodLog = "pod-log",
    }
}

/// How much longer a sweep may take, and so how much older it may be when it is judged, for each node in a row.
#[must_use]
pub fn time_allowance(nodes: usize) -> Duration {
    const EACH: Duration = Duration::from_millis(100);
    EACH.saturating_mul(u32::try_from(nodes).unwrap_or(u32::MAX))
}

/// What a green sweep of these API servers does not prove: said beside every verdict.
#[must_use]
pub fn caveats(probe: Probe, servers: &[ApiServer]) -> Vec<String> {
    let weak = (probe == Probe::PodLog).then(|| {
        "probe pod-log is weak: its answers may be minutes old, do not tell a kubelet's health, and can be falsely green \
         while another maint probes too"
            .to_owned()
    });
    let hidden = match servers {
        _ if servers.iter().any(|server| server.node.is_some()) => None,
        [] => None,
        [only] => Some(format!("the control plane has a single address, {}", only.address)),
        _ => Some("no address of the control plane is a node's".to_owned()),
    };
    let hidden =
        hidden.map(|what| format!("{what}: behind a load balancer only the API server that answered is proven"));
    weak.into_iter().chain(hidden).collect()
}

/// One expected API server and what it said.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ApiServer {
    /// Name: the node it runs on where that is known, else its address.
    pub name: String,
    /// The node it runs on, if known.
    pub node: Option<String>,
    /// `host:port` that it is asked at.
    pub address: String,
    /// Its answer to `/readyz`.
    pub readiness: Readiness,
}

/// An API server's answer to `/readyz`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase", tag = "state")]
pub enum Readiness {
    /// 200.
    Ready,
    /// It answered that it is not ready; `failing` are the named checks, where told.
    NotReady {
        /// Names of failing checks, such as `etcd`.
        failing: Vec<String>,
    },
    /// It does not answer: refused, timed out, TLS.
    Unreachable {
        /// The error's text.
        detail: String,
    },
    /// It answered, and the answer proves nothing: 401, 403, 429 ...
    Unknown {
        /// What it answered.
        detail: String,
    },
}

/// One sweep over all pairs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Matrix {
    /// Rows: API servers by name.
    pub servers: Vec<String>,
    /// Columns: nodes by name.
    pub nodes: Vec<String>,
    /// The cells that were asked, rows first.
    pub cells: Vec<Cell>,
    /// Only the pairs with an end on this node were asked, since the matrix is larger than what is asked in full; none
    /// where every pair was.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub around: Option<String>,
    /// When the sweep began; where it repeats green answers of an earlier one, when the oldest of those was asked for.
    pub swept_at: Timestamp,
    /// How it was asked.
    pub probe: Probe,
}

/// One pair.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Cell {
    /// The API server.
    pub server: String,
    /// The node.
    pub node: String,
    /// The API server runs on this very node: k3s reaches its own kubelet without a tunnel.
    pub diagonal: bool,
    /// The verdict.
    pub verdict: CellVerdict,
    /// What was answered, for people.
    pub detail: String,
    /// Time of the fresh dial, in milliseconds.
    pub milliseconds: u64,
}

crate::api::names! {
    /// What a cell says.
    CellVerdict, "cell verdict", {
        /// The fresh dial is whole and the kubelet says it is healthy.
        Green = "green",
        /// The fresh dial failed: no tunnel, no route, or the kubelet is down.
        Broken = "broken",
        /// The path is whole and the kubelet says it is not healthy, or refuses this API server.
        Unhealthy = "unhealthy",
        /// The API server itself does not answer.
        ServerDown = "server-down",
        /// The answer proves nothing: forbidden, throttled, the upgrade header lost.
        Unknown = "unknown",
    }
}

impl Matrix {
    /// Whether it repeats an answer that was known at `since`, and so does not show that a pair stayed whole.
    #[must_use]
    pub fn reuses_results_from(&self, since: Timestamp) -> bool {
        self.probe == Probe::PodLog && self.swept_at.as_second() <= since.as_second()
    }

    /// Green cells of those that were asked, `8/9`, and the probe where it is the weak one.
    #[must_use]
    pub fn summary(&self) -> String {
        let green = self.cells.iter().filter(|cell| cell.verdict == CellVerdict::Green).count();
        let by = if self.probe == Probe::PodLog { " (weak probe pod-log)" } else { "" };
        format!("{green}/{}{by}", self.cells.len())
    }

    /// The cell of a pair, if it was asked.
    #[must_use]
    pub fn cell(&self, server: &str, node: &str) -> Option<&Cell> {
        self.cells.iter().find(|cell| cell.server == server && cell.node == node)
    }
}
