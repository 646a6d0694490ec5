//! The matrix records which API server can reach which kubelet. This module has the types, and its submodules evaluate
//! probe results.

pub mod classify;
pub mod diagnosis;
pub mod history;
pub mod pattern;
pub mod rate_limit;
#[cfg(test)]
pub(crate) mod testing;

use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

crate::api::names! {
    /// The request that makes an API server connect to a kubelet.
    Probe, "probe", {
        /// An upgrade request through `nodes/proxy`, which always opens a new connection, plus the kubelet's health
        /// check.
        NodeProxy = "node-proxy",
        /// A request for the log of a pod on the node, sent rarely enough that no earlier connection is reused.
        PodLog = "pod-log",
    }
}

/// What a message calls the numbers of [`Matrix::summary`].
pub const WORKING_PATHS: &str = "working paths from API servers to kubelets";

/// The extra time that a sweep of this many nodes may take, and by which its result may be older.
pub fn time_allowance(nodes: usize) -> Duration {
    const EACH: Duration = Duration::from_millis(100);
    EACH.saturating_mul(u32::try_from(nodes).unwrap_or(u32::MAX))
}

/// What a passing sweep of these API servers does not verify. Shown with every verdict.
pub fn caveats(probe: Probe, servers: &[ApiServer]) -> Vec<String> {
    let mut caveats = Vec::new();
    if probe == Probe::PodLog {
        let weak = "the pod-log probe is weak: its results may be minutes old, do not cover kubelet health, and can \
             pass falsely while another maint instance is probing";
        caveats.push(weak.to_owned());
    }
    let hidden = match servers {
        _ if servers.iter().any(|server| server.node.is_some()) => None,
        [] => None,
        [only] => Some(format!("the control plane has a single address, {}", only.address)),
        _ => Some("no control plane address belongs to a node".to_owned()),
    };
    if let Some(what) = hidden {
        caveats.push(format!("{what}; behind a load balancer, only the API server that responded is verified"));
    }
    caveats
}

/// An expected API server and its readiness.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ApiServer {
    /// The name of its node if known, otherwise its address.
    pub name: String,
    /// The node it runs on, if known.
    pub node: Option<String>,
    /// Its address, as `host:port`.
    pub address: String,
    /// The result of `/readyz`.
    pub readiness: Readiness,
}

/// The result of an API server's `/readyz` check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", tag = "state")]
pub enum Readiness {
    /// It responded with HTTP 200.
    Ready,
    /// It responded that it is not ready.
    NotReady {
        /// Names of failing checks, such as `etcd`.
        failing: Vec<String>,
    },
    /// It did not respond: connection refused, timeout or TLS failure.
    Unreachable {
        /// The error message.
        detail: String,
    },
    /// The response was inconclusive, such as HTTP 401, 403 or 429.
    Unknown {
        /// A description of the response.
        detail: String,
    },
}

/// The result of one sweep over the paths from API servers to kubelets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Matrix {
    /// Rows: API servers by name.
    pub servers: Vec<String>,
    /// Columns: nodes by name.
    pub nodes: Vec<String>,
    /// The probed cells, in row-major order.
    #[serde(rename = "cells")]
    pub paths: Vec<PathResult>,
    /// If the matrix is too large for a full sweep, only the paths to and from this node were probed. `None` for a full
    /// sweep.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub around: Option<String>,
    /// When the sweep started. If it reuses passing results of an earlier sweep, the time of the oldest one.
    pub swept_at: Timestamp,
    /// The probe that was used.
    pub probe: Probe,
}

/// The result for one path.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PathResult {
    /// The API server.
    pub server: String,
    /// The node.
    pub node: String,
    /// Whether the API server runs on this node. k3s reaches its own kubelet without a tunnel.
    pub diagonal: bool,
    /// The verdict.
    pub verdict: PathVerdict,
    /// A description of the result for the user.
    pub detail: String,
    /// Duration of the fresh dial, in milliseconds.
    pub milliseconds: u64,
}

crate::api::names! {
    /// The verdict on one path.
    PathVerdict, "cell verdict", {
        /// The fresh dial succeeded and the kubelet is healthy.
        Reachable = "green",
        /// The fresh dial failed: no tunnel, no route, or the kubelet is down.
        Broken = "broken",
        /// The kubelet is reachable, but is unhealthy or rejects this API server.
        Unhealthy = "unhealthy",
        /// The API server does not respond.
        ServerDown = "server-down",
        /// The result is inconclusive: forbidden, throttled, or the Upgrade header was lost.
        Unknown = "unknown",
    }
}

impl PathResult {
    /// The path, as API server and node.
    pub fn path(&self) -> (&str, &str) {
        (&self.server, &self.node)
    }

    /// Whether the fresh dial failed.
    pub fn is_broken(&self) -> bool {
        self.verdict == PathVerdict::Broken
    }

    /// Whether the kubelet responded, even if it is unhealthy.
    pub const fn is_reached(&self) -> bool {
        matches!(self.verdict, PathVerdict::Reachable | PathVerdict::Unhealthy)
    }

    /// Whether the path fails for this cause.
    pub fn fails_with(&self, cause: classify::DialFailure) -> bool {
        self.verdict != PathVerdict::Reachable && classify::DialFailure::classify(&self.detail) == cause
    }
}

impl Matrix {
    /// Whether the sweep reuses a result from `since` or earlier, and so cannot show that a path stayed reachable.
    pub fn reuses_results_from(&self, since: Timestamp) -> bool {
        self.probe == Probe::PodLog && self.swept_at.as_second() <= since.as_second()
    }

    /// Passing cells out of probed cells, such as `8/9`, with a note if the weak probe was used.
    pub fn summary(&self) -> String {
        let reachable = self.paths.iter().filter(|path| path.verdict == PathVerdict::Reachable).count();
        let by = if self.probe == Probe::PodLog { " (weak probe pod-log)" } else { "" };
        format!("{reachable}/{}{by}", self.paths.len())
    }

    /// The cell of a path, if it was probed.
    pub fn path(&self, server: &str, node: &str) -> Option<&PathResult> {
        self.paths.iter().find(|path| path.server == server && path.node == node)
    }
}
