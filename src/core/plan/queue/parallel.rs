//! The queue while runs may overlap. As many requests start as there are free slots, stage by stage.
//!
//! Another request's status can be outdated, and nothing shows when it was last evaluated. Such a request therefore keeps
//! its place for a limited time after the last event that may have unblocked it. After that it is passed over, so it
//! cannot stall the fleet.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::super::run::Run;
use super::Wait;
use crate::api::{Phase, Reason, Time, Trigger, after};
use crate::facts::Maintenance;
use crate::fleet::{self, CanaryNode, Fleet, Order, Place};
use crate::windows::{Open, WindowState};

/// How long a request that a gate blocks keeps its place. Two polls in an open window.
const BLOCKED_SECONDS: i64 = 60;
/// How long a request that only waits for its turn keeps an earlier stage open, if it does not start.
const WAITING_SECONDS: i64 = 300;
/// Within a stage, a request that waits for a slot is ahead only if it is older by this much. Among requests of about
/// the same age, the first to be evaluated takes the slot.
const SENIORITY_SECONDS: i64 = 3_600;

/// The reasons that apply to many requests at once, and say nothing about one node.
const TURN_REASONS: &[Reason] = &[
    Reason::Halted,
    Reason::PostCheckRed,
    Reason::PostCheckRunning,
    Reason::ObserveMode,
    Reason::BreakerOpen,
    Reason::OutsideWindow,
    Reason::PoolCanaryPending,
    Reason::PoolSoaking,
    Reason::TooManyUnavailable,
    Reason::ParallelRunConflict,
    Reason::KuredLockHeld,
    Reason::KuredLockHeldByMaint,
];

/// The state of a pool, or of the nodes without one, whose window is open.
struct Group {
    open: Open,
    /// When its window opened, or one of its runs or soaks last ended or will end.
    changed_at: Timestamp,
}

struct Queue<'r, 'a> {
    run: &'r Run<'a>,
    fleet: &'r Fleet<'a>,
    groups: BTreeMap<Option<&'a str>, Group>,
    place: Place<'a>,
}

/// Why `own` must wait, if so. `is_ahead` orders the requests of one stage.
pub(super) fn wait<'a>(run: &Run<'a>, own: &Maintenance, is_ahead: impl Fn(&'a Maintenance) -> bool) -> Option<Wait> {
    let fleet = Fleet::of(run.input.facts, run.input.settings);
    let (queue, order) = (Queue::new(run, &fleet), Order::of(&fleet, run.input.now));
    let stage = order.stage(run.node_name());
    let is_request = |one: &&Maintenance| {
        one.phase == Phase::Pending && one.trigger == Trigger::Unattended && one.metadata.name != own.metadata.name
    };
    let mut ahead = Vec::new();
    for one in run.input.facts.maintenances.good().filter(is_request) {
        let (place, theirs) = (fleet.place(&one.node_name), order.stage(&one.node_name));
        let Some(group) = queue.groups.get(&place.pool_name()) else { continue };
        if theirs.precedes(&stage) && queue.holds_stage(one, group) {
            let repeats =
                stage.is_repeating().then(|| "a node that keeps needing a reboot is maintained last".to_owned());
            return Some(Wait { why: repeats.unwrap_or_else(|| queue.describe_stage(&place)), is_long: true });
        }
        let competes = place.pool_name() == queue.place.pool_name() || (place.is_server && queue.place.is_server);
        let is_same_stage = !theirs.precedes(&stage) && !stage.precedes(&theirs);
        if competes && is_same_stage && is_ahead(one) && queue.holds_slot(one, own, group) {
            ahead.push(one);
        }
    }
    if ahead.len() < queue.free_slots() {
        return None;
    }
    Some(match ahead.into_iter().min_by_key(|one| (one.created, &one.metadata.name)) {
        Some(first) => Wait::behind(first),
        None => Wait { why: "no slot is free".to_owned(), is_long: true },
    })
}

fn waits_for_turn(request: &Maintenance) -> bool {
    request.blockers.iter().all(|reason| reason.parse().is_ok_and(|reason: Reason| TURN_REASONS.contains(&reason)))
}

impl<'r, 'a> Queue<'r, 'a> {
    fn new(run: &'r Run<'a>, fleet: &'r Fleet<'a>) -> Self {
        let (settings, now) = (run.input.settings, run.input.now);
        let mut groups = BTreeMap::new();
        for pool in settings.pools.iter().map(Some).chain([None]) {
            let WindowState::Open(open) = settings.schedule_of(pool).state(now) else { continue };
            let ended =
                fleet.runs_of(pool).filter(|one| one.phase != Phase::Pending).filter_map(|one| one.step_started);
            let soaked = ended.map(|at| after(at, pool.map_or(0, |pool| pool.soak_seconds)));
            let changed_at = soaked.fold(open.opening.starts_at, Timestamp::max);
            groups.insert(pool.map(|pool| pool.name.as_str()), Group { open, changed_at });
        }
        Self { run, fleet, groups, place: fleet.place(run.node_name()) }
    }

    /// Whether less than this time has passed since the group changed or this request's gates started to pass.
    fn is_recent(&self, group: &Group, seconds: i64) -> bool {
        let passing = self.run.status.green_since.as_ref().and_then(Time::instant);
        self.run.input.now < after(passing.map_or(group.changed_at, |since| since.max(group.changed_at)), seconds)
    }

    /// Whether a request of an earlier stage is still expected to start.
    fn holds_stage(&self, request: &Maintenance, group: &Group) -> bool {
        let mut busy_pools = self.fleet.active().map(|one| self.fleet.place(&one.node_name).pool_name());
        if waits_for_turn(request) {
            busy_pools.any(|pool| pool.is_some()) || self.is_recent(group, WAITING_SECONDS)
        } else {
            // An active run has opened this request's stage already.
            !busy_pools.any(|pool| pool == self.place.pool_name()) && self.is_recent(group, BLOCKED_SECONDS)
        }
    }

    /// Whether a request that is ahead in the same stage is expected to take a slot.
    fn holds_slot(&self, request: &Maintenance, own: &Maintenance, group: &Group) -> bool {
        let is_senior = self.is_on_leader() || request.created.map(|at| after(at, SENIORITY_SECONDS)) < own.created;
        let has_conflict = request.blockers.iter().any(|reason| reason == Reason::ParallelRunConflict.as_str());
        !request.blocked
            || (is_senior && waits_for_turn(request) && !has_conflict && self.is_recent(group, BLOCKED_SECONDS))
    }

    fn is_on_leader(&self) -> bool {
        self.run.input.placement.is_some_and(|placement| placement.node == self.run.node_name())
    }

    /// How many requests can start now. The gates enforce the limits; this number only decides who starts.
    fn free_slots(&self) -> usize {
        let (fleet, input, pool) = (self.fleet, self.run.input, self.place.pool);
        let mut free = fleet.free_slots(self.run.node_name(), input.now);
        if self.place.is_server || self.is_on_leader() {
            free = free.min(1);
        }
        if let Some(concurrency) = fleet::kured_concurrency(input.facts) {
            free = free.min(concurrency.saturating_sub(fleet.active().count()));
        }
        let Some(group) = self.groups.get(&self.place.pool_name()) else { return free };
        let occurrence = group.open.opening.id();
        if let Some(limit) = fleet.nodes_per_window(pool) {
            let limit = usize::try_from(limit).unwrap_or(usize::MAX);
            free = free.min(limit.saturating_sub(fleet.started(pool, &occurrence).len()));
        }
        match pool.map(|pool| fleet.canary(pool, &occurrence, input.now)) {
            None | Some(CanaryNode::Passed) => free,
            Some(CanaryNode::Next | CanaryNode::Down(_)) => free.min(1),
            Some(CanaryNode::Running(_) | CanaryNode::Soaking(..)) => 0,
        }
    }

    fn describe_stage(&self, earlier: &Place<'_>) -> String {
        match earlier.pool_name() {
            _ if self.place.is_server => "control-plane nodes are maintained after the workers".to_owned(),
            Some(pool) if self.place.pool.is_none() => format!("pool {pool} is maintained first"),
            _ if earlier.zone.is_empty() => "the nodes without a zone are maintained first".to_owned(),
            _ => format!("zone {} is maintained first", earlier.zone),
        }
    }
}
