//! The pods of a workload that may be failing.

use crate::api::WorkloadName;
use crate::facts::Pod;
use crate::facts::working::{Fault, is_stable};

/// The pods of a workload.
#[derive(Debug, Clone)]
pub(super) struct Pods<'a> {
    /// With its kind, which a record can lack.
    pub name: WorkloadName,
    pub live: Vec<&'a Pod>,
    pub working: i64,
    /// `None` for a controller that maint does not read.
    pub wanted: Option<i64>,
    pub lacks_primary: bool,
    /// Whether the API server rejects its new pods.
    pub is_rejected: bool,
}

impl<'a> Pods<'a> {
    /// Those of a workload that has no pod.
    pub(super) fn none(name: &WorkloadName, wanted: Option<i64>) -> Self {
        Self { name: name.clone(), live: Vec::new(), working: 0, wanted, lacks_primary: false, is_rejected: false }
    }

    /// The pod that best explains the failure.
    pub(super) fn failing(&self, now: jiff::Timestamp) -> Option<&'a Pod> {
        let failing = self.live.iter().copied().filter(|pod| !is_stable(pod, now));
        failing.min_by_key(|pod| (Fault::find(pod, now).is_none(), pod.is_ready()))
    }
}
