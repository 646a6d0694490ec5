//! `[matrix]`: how the paths from API servers to kubelets are probed.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::api::names::POD_LOG;
use crate::matrix::Probe;
use crate::matrix::rate_limit::MIN_PERIOD_SECONDS;

/// How the matrix is probed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct MatrixSettings {
    /// The request that makes an API server connect to a kubelet.
    pub probe: Probe,
    /// Up to this number of paths, all paths are probed even if the check concerns one node.
    pub full_matrix_limit: usize,
    /// Namespace of the pods whose logs the `pod-log` probe requests.
    pub pod_log_namespace: String,
    /// Seconds for which the `pod-log` probe leaves a path idle before probing it.
    pub pod_log_period_seconds: i64,
}

impl Default for MatrixSettings {
    fn default() -> Self {
        Self {
            probe: Probe::NodeProxy,
            full_matrix_limit: 100,
            pod_log_namespace: POD_LOG.to_owned(),
            pod_log_period_seconds: MIN_PERIOD_SECONDS,
        }
    }
}

impl MatrixSettings {
    /// The minimum interval between probes of a path that ensures a new connection for each.
    pub const fn period(&self) -> Duration {
        match self.probe {
            Probe::NodeProxy => Duration::ZERO,
            Probe::PodLog => Duration::from_secs(self.pod_log_period_seconds.unsigned_abs()),
        }
    }
}
