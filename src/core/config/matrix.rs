//! How the matrix is asked.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::api::names::POD_LOG;
use crate::matrix::Probe;
use crate::matrix::rate_limit::MIN_PERIOD_SECONDS;

/// How the matrix is asked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct MatrixSettings {
    /// What an API server is asked for, so that it dials a kubelet.
    pub probe: Probe,
    /// Pairs up to which all are asked although the question is about one node.
    pub full_matrix_limit: usize,
    /// Namespace of the pods whose logs probe `pod-log` asks for.
    pub pod_log_namespace: String,
    /// Seconds that probe `pod-log` leaves a pair alone before it asks.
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
    /// The least time between two probes of a pair that are both a fresh dial.
    #[must_use]
    pub const fn period(&self) -> Duration {
        match self.probe {
            Probe::NodeProxy => Duration::ZERO,
            Probe::PodLog => Duration::from_secs(self.pod_log_period_seconds.unsigned_abs()),
        }
    }
}
