//! How long a node has waited for its reboot. The health verdict and the metrics both use it.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::api::record::Maintenance;

/// By node, the latest boot that a reboot was requested for, and when it was first requested. A failed attempt is
/// followed by a new request for the same boot, which continues the wait.
#[derive(Debug, Default)]
pub(crate) struct FirstRequests(BTreeMap<String, (String, Timestamp)>);

impl FirstRequests {
    pub(crate) fn of(records: &[Maintenance]) -> Self {
        let mut known = Self::default();
        for record in records {
            known.add(record);
        }
        known
    }

    /// Adds a Maintenance. The order and repetitions do not matter.
    pub(crate) fn add(&mut self, record: &Maintenance) {
        let (Some(boot), Some(at)) = (&record.spec.boot_id, record.created()) else { return };
        let known = self.0.entry(record.spec.node_name.clone()).or_insert_with(|| (boot.clone(), at));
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
