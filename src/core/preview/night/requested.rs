//! Forecasts new requests behind those that are already queued, without evaluating any gate.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::{Entry, Obstacle, night};
use crate::api::v1alpha1::MaintenanceSpec;
use crate::api::{Action, Phase, Reason, Remediation, SelfResolving, Trigger, after};
use crate::facts::Maintenance;
use crate::preview::start::start_time;
use crate::preview::{Input, StartTime};
use crate::scheduling::queue::Request;
use crate::windows::local_and_utc;

/// An unattended request that replaces any other of its node.
#[derive(Debug)]
pub struct NewRequest<'a> {
    /// What is requested.
    pub spec: &'a MaintenanceSpec,
    /// When the same request was created, if it exists.
    pub created: Option<Timestamp>,
    /// The earliest start that the windows allow.
    pub begins: &'a mut StartTime,
}

/// Adds to the message of each start time how the queue delays it. The requests are in the order of their creation.
pub fn add_queue_delays(input: &Input<'_>, requests: Vec<NewRequest<'_>>) {
    let input = Input { at: requests.iter().filter_map(|request| request.begins.at).min(), ..*input };
    let entry = |node: &str, scope: &str, uses_kured, earliest| Entry {
        node: node.to_owned(),
        scope: scope.to_owned(),
        uses_kured,
        earliest,
        ..Entry::default()
    };
    let (mut entries, mut starts) = (Vec::new(), BTreeMap::new());
    for (NewRequest { spec, created, begins }, position) in requests.into_iter().zip(0..) {
        let (node, created) = (spec.node_name.as_str(), created.or(Some(after(input.now, position))));
        let request = Request { node, name: node, created, is_manual: false };
        entries.push((request, entry(node, &spec.scope, spec.action == Action::Kured, begins.at)));
        starts.insert(node, begins);
    }
    for other in input.facts.maintenances.valid().filter(|other| competes(other)) {
        let node = other.node_name.as_str();
        if !starts.contains_key(node) {
            let earliest = start_time(&input, node, Trigger::Unattended, other.approved, &[], None).at;
            entries.push((other.into(), entry(node, &other.scope, other.action == Action::Kured, earliest)));
        }
    }
    let night = night(&input, &input.queue().order(entries));
    for run in &night.runs {
        let window = night.windows.iter().find(|window| run.occurrence.as_ref() == Some(&window.occurrence));
        if let Some((begins, window)) = starts.get_mut(run.node.as_str()).zip(window)
            && begins.at.is_some_and(|at| at < run.starts_at)
        {
            let at = local_and_utc(run.starts_at, &window.time_zone);
            begins.message = format!("{}; the turn of {} is expected at {at}", begins.message, run.node);
        }
    }
    // The start time of a node that is left to a later window names that window already.
    for left in night.left_out.iter().filter(|left| left.reason != Obstacle::LaterWindow) {
        if let Some(begins) = starts.get_mut(left.node.as_str()) {
            begins.message =
                format!("{}; {} is not expected in that window: {}", begins.message, left.node, left.message);
        }
    }
}

/// Whether a Maintenance is expected to start. The reconciler skips one that stays blocked.
fn competes(other: &Maintenance) -> bool {
    let mut blockers = other.blockers.iter().filter_map(|reason| reason.parse::<Reason>().ok());
    let is_blocked = blockers.any(|reason| Remediation::of(reason).heals != SelfResolving::Yes);
    other.phase == Phase::Pending && other.trigger == Trigger::Unattended && !is_blocked
}
