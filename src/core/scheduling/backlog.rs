//! How long a node has waited for its reboot. The health verdict, the metrics and the notifications use it.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::requests::{HeldBack, held_back};
use crate::api::v1alpha1::Maintenance;
use crate::api::{Phase, Trigger};
use crate::config::{Mode, Settings};
use crate::facts::{Facts, MaintenanceSummary};

/// By node, the latest boot that a reboot was requested for, and when it was first requested. A failed attempt is
/// followed by a new request for the same boot, which continues the wait.
#[derive(Debug, Default)]
pub(crate) struct FirstRequests(BTreeMap<String, (String, Timestamp)>);

impl FirstRequests {
    pub(crate) fn from_runs(maintenances: &[Maintenance]) -> Self {
        let mut known = Self::default();
        for maintenance in maintenances {
            known.add(maintenance);
        }
        known
    }

    /// Adds a Maintenance. The order and repetitions do not matter, because a node's boots follow each other.
    pub(crate) fn add(&mut self, maintenance: &Maintenance) {
        if let Some(boot) = &maintenance.spec.boot_id {
            self.insert(&maintenance.spec.node_name, boot, maintenance.created());
        }
    }

    fn insert(&mut self, node: &str, boot: &str, created: Option<Timestamp>) {
        let Some(at) = created else { return };
        let known = self.0.entry(node.to_owned()).or_insert_with(|| (boot.to_owned(), at));
        if known.0 == boot {
            known.1 = known.1.min(at);
        } else if at > known.1 {
            *known = (boot.to_owned(), at);
        }
    }

    fn get(&self, node: &str, boot: &str) -> Option<Timestamp> {
        self.0.get(node).filter(|(known, _)| known == boot).map(|(_, at)| *at)
    }

    /// Since when the node of this request has waited.
    pub(crate) fn since(&self, request: &Maintenance) -> Option<Timestamp> {
        let first = request.spec.boot_id.as_ref().and_then(|boot| self.get(&request.spec.node_name, boot));
        first.or_else(|| request.created())
    }
}

/// A node that has waited for longer than `[monitor] overdue_days`.
#[derive(Debug)]
pub(crate) struct Overdue<'a> {
    /// Its pending request, or the failed one whose backoff holds back the next.
    pub(crate) request: &'a MaintenanceSummary,
    pub(crate) since: Timestamp,
    /// A user has decided that it waits, with a hold or with mode `observe`.
    pub(crate) is_intended: bool,
}

/// The overdue nodes, longest waiting first.
pub(crate) fn overdue<'a>(facts: &'a Facts, settings: &Settings, now: Timestamp) -> Vec<Overdue<'a>> {
    let mut first = FirstRequests::default();
    for run in facts.maintenances.valid().filter(|run| !run.request.boot_id.is_empty()) {
        first.insert(&run.node_name, &run.request.boot_id, run.created);
    }

    let backoffs = held_back(facts, settings, now);
    let mut late = Vec::new();
    for request in facts.maintenances.valid().filter(|run| is_waiting(run, backoffs.get(&run.node_name))) {
        let Some(node) = facts.nodes.named(&request.node_name) else { continue };
        let Some(since) = first.get(&request.node_name, &request.request.boot_id).or(request.created) else { continue };
        if settings.schedule_for(node).is_overdue(since, settings.monitor.overdue_days, now) {
            let is_intended = settings.mode == Mode::Observe || node.hold(now).is_set();
            late.push(Overdue { request, since, is_intended });
        }
    }
    late.sort_by_key(|one| one.since);
    late
}

/// Whether this is a pending unattended request, or the run whose backoff holds back a request of its node.
fn is_waiting(run: &MaintenanceSummary, backoff: Option<&HeldBack>) -> bool {
    match backoff {
        // Without `requested_by`, nothing asks for the reboot any more.
        Some(backoff) => backoff.requested_by.is_some() && backoff.last_run == run.metadata.name,
        None => run.phase == Phase::Pending && run.trigger == Trigger::Unattended,
    }
}
