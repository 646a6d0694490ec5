//! Recognizes the request of a node that has had its turn while another node is still waiting for its own.
//!
//! If updates arrive faster than the windows serve all nodes, some other node always has a request. Without this rule,
//! the leader's node would then never reboot.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::Request;
use crate::api::{Phase, Trigger};
use crate::facts::Facts;

/// When the nodes were maintained unattended, and when their requests waited.
#[derive(Debug, Clone)]
pub(super) struct Turns<'a> {
    /// When the latest successful run of each node ended.
    last_success: BTreeMap<&'a str, Timestamp>,
    /// The creation time of each request, in order, with the time by which it and all older ones had ended.
    waits: Vec<(Timestamp, Timestamp)>,
}

impl<'a> Turns<'a> {
    pub(super) fn from_facts(facts: &'a Facts) -> Self {
        let (mut last_success, mut waits) = (BTreeMap::new(), Vec::new());
        for run in facts.maintenances.valid().filter(|run| run.trigger == Trigger::Unattended) {
            waits.extend(run.created.map(|created| (created, run.ended().unwrap_or(Timestamp::MAX))));
            if run.phase == Phase::Succeeded
                && let Some(ended) = run.ended()
            {
                let last = last_success.entry(run.node_name.as_str()).or_insert(ended);
                *last = ended.max(*last);
            }
        }

        waits.sort_unstable();
        let mut latest = Timestamp::MIN;
        for (_, ended) in &mut waits {
            latest = latest.max(*ended);
            *ended = latest;
        }
        Self { last_success, waits }
    }

    /// Whether a request that the node's last run has passed was still waiting when this one was created. That stays
    /// true after the other request is served, so the order does not change during a night.
    pub(super) fn is_second(&self, request: Request<'_>) -> bool {
        let Some(success) = self.last_success.get(request.node) else { return false };
        let Some(created) = request.created else { return false };

        let older = self.waits.partition_point(|(since, _)| since < success);
        let waited_until = older.checked_sub(1).and_then(|last| self.waits.get(last));
        !request.is_manual && waited_until.is_some_and(|(_, ended)| created < *ended)
    }
}
