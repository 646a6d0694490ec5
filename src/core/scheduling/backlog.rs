//! How long a node has waited for its reboot. The health verdict and the metrics both use it.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::api::v1alpha1::Maintenance;

/// By node, the latest boot that a reboot was requested for, and when it was first requested. A failed attempt is
/// followed by a new request for the same boot, which continues the wait.
#[derive(Debug, Default)]
pub(crate) struct FirstRequests(BTreeMap<String, (String, Timestamp)>);

impl FirstRequests {
    pub(crate) fn of(maintenances: &[Maintenance]) -> Self {
        let mut known = Self::default();
        for maintenance in maintenances {
            known.add(maintenance);
        }
        known
    }

    /// Adds a Maintenance. The order and repetitions do not matter.
    pub(crate) fn add(&mut self, maintenance: &Maintenance) {
        let (Some(boot), Some(at)) = (&maintenance.spec.boot_id, maintenance.created()) else { return };
        let known = self.0.entry(maintenance.spec.node_name.clone()).or_insert_with(|| (boot.clone(), at));
        if known.0 == *boot {
            known.1 = known.1.min(at);
        } else if at > known.1 {
            *known = (boot.clone(), at);
        }
    }

    /// Since when the node of this request has waited.
    pub(crate) fn since(&self, request: &Maintenance) -> Option<Timestamp> {
        let known = self.0.get(&request.spec.node_name).filter(|(boot, _)| request.spec.boot_id.as_ref() == Some(boot));
        known.map(|(_, at)| *at).or_else(|| request.created())
    }
}
