//! The window that the forecast is about, for the commands that keep a node up in it.

use jiff::Timestamp;

use super::Input;
use super::start::{after_failures, is_window_blocked};
use crate::api::v1alpha1::Maintenance;
use crate::api::{GateId, Moment, SourceId, Trigger};
use crate::config::{Pool, Scope, Settings};
use crate::facts::stop;
use crate::facts::{Facts, Node, Restriction};
use crate::gates::BatchEvaluation;
use crate::scheduling::requests::held_back;
use crate::scheduling::windows::Period;

/// What decides whether a run can still start in the open window.
pub const PERIOD_SOURCES: &[SourceId] =
    &[SourceId::Nodes, SourceId::Leases, SourceId::ConfigMaps, SourceId::Maintenances];

/// The open period, if the node has a run that may still reboot it there, even though no other could start.
pub fn period_of_run(runs: &[Maintenance], settings: &Settings, node: &Node, now: Timestamp) -> Option<Period> {
    if !runs.iter().any(stop::needs_write) {
        return None;
    }
    settings.schedule_for(node).period_at(now)
}

/// The first period that is neither full nor stopped by a failure, and that has time for a run of the node after its
/// backoff. While the node skips the open period, it is that one, so that repeating a skip changes nothing.
pub fn period_of_node(facts: &Facts, settings: &Settings, node: &Node, now: Timestamp) -> Option<Period> {
    if let Restriction::Active(hold) = node.hold(now)
        && let Some(open) = settings.schedule_for(node).period_at(now)
        && hold.skip
        && hold.until == open.ends_at
    {
        return Some(open);
    }
    let scope = Scope::find(settings, Scope::DEFAULT).ok()?;
    let batch = BatchEvaluation { settings, scope: &scope, moment: Moment::Start, trigger: Trigger::Unattended, now };
    let findings = batch.findings_of(GateId::Window, facts, std::slice::from_ref(&node.metadata.name));
    let pool = settings.pool_of(node);
    let first = period(facts, settings, pool, is_window_blocked(&findings), now)?;
    let backoff = held_back(facts, settings, now).remove(&node.metadata.name);
    let later = backoff.and_then(|backoff| period(facts, settings, pool, false, backoff.until));
    Some(later.filter(|later| later.ends_at > first.ends_at).unwrap_or(first))
}

/// The first period of a pool that no failure stops, and that has time for a run.
pub fn period_of_pool(facts: &Facts, settings: &Settings, pool: Option<&Pool>, now: Timestamp) -> Option<Period> {
    period(facts, settings, pool, false, now)
}

fn period(facts: &Facts, settings: &Settings, pool: Option<&Pool>, is_blocked: bool, now: Timestamp) -> Option<Period> {
    let input = Input { facts, settings, leader: None, scope: None, manual: false, now, at: None };
    let schedule = settings.schedule_of(pool);
    // A window that never closes has no later start.
    let start = after_failures(&input, pool, now, is_blocked).at;
    start.and_then(|at| schedule.period_at(at)).or_else(|| schedule.next_period(now))
}
