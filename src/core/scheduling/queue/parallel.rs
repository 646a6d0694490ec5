//! The queue while runs may overlap. As many requests start as there are free slots, stage by stage.
//!
//! Another request's status can be outdated, and nothing shows when it was last evaluated. Such a request therefore keeps
//! its place for a limited time after the last event that may have unblocked it. After that it is passed over, so it
//! cannot stall the fleet.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::{Queue, Usage, Wait};
use crate::api::{Phase, Property, Reason, after};
use crate::facts::MaintenanceSummary;
use crate::scheduling::fleet::{CanaryNode, Order, Topology};
use crate::scheduling::windows::{Open, WindowState};

/// How long a request that a gate blocks keeps its place.
const BLOCKED_SECONDS: i64 = super::STALE_BLOCK_SECONDS;
/// How long a request that only waits for its turn keeps an earlier stage open, if it does not start.
const WAITING_SECONDS: i64 = 300;
/// Within a stage, a request that waits for a slot is ahead only if it is older by this much. Among requests of about
/// the same age, the first to be evaluated takes the slot.
const SENIORITY_SECONDS: i64 = 3_600;
/// Up to this many requests start in the order that the forecast shows. More would delay a start while each is evaluated.
const ORDERED_REQUESTS: usize = 10;

/// The state of a pool, or of the nodes without one, whose window is open.
struct Group {
    open: Open,
    /// When its window opened, or one of its runs or soaks last ended or will end.
    changed_at: Timestamp,
}

/// The queue as one request sees it.
struct View<'q, 'a> {
    queue: &'q Queue<'a>,
    own: &'q MaintenanceSummary,
    topology: Topology<'a>,
    passing_since: Option<Timestamp>,
    groups: BTreeMap<Option<&'a str>, Group>,
    /// Whether every request keeps its place.
    is_ordered: bool,
}

/// Why `own` must wait, if so.
pub(super) fn wait(queue: &Queue<'_>, own: &MaintenanceSummary, passing_since: Option<Timestamp>) -> Option<Wait> {
    let (view, order) = (View::new(queue, own, passing_since), Order::from_fleet(&queue.fleet, queue.now));
    let stage = order.stage(&own.node_name);
    let mut ahead = Vec::new();
    for other in queue.unattended().filter(|other| other.metadata.name != own.metadata.name) {
        let (topology, theirs) = (queue.fleet.topology(&other.node_name), order.stage(&other.node_name));
        let Some(group) = view.groups.get(&topology.pool_name()) else { continue };
        if theirs.precedes(&stage) && view.holds_stage(other, group) {
            let why = if stage.is_repeating() {
                "a node that keeps needing a reboot is maintained last".to_owned()
            } else {
                view.describe_stage(&topology)
            };
            return Some(Wait { why, is_long: true });
        }
        let competes =
            topology.pool_name() == view.topology.pool_name() || (topology.is_server && view.topology.is_server);
        let is_same_stage = !theirs.precedes(&stage) && !stage.precedes(&theirs);
        if competes && is_same_stage && queue.is_ahead(other, own) && view.holds_slot(other, group) {
            ahead.push(other);
        }
    }

    // The leader hands over only while no run is in flight, so even a run in a spare slot would pass its node.
    let usage = view.usage();
    let awaits_hand_over = usage.running == 0 && queue.has_leader(&ahead);
    if !awaits_hand_over && ahead.len() < queue.free_slots(&own.node_name, usage) {
        return None;
    }
    queue.wait_behind(&ahead).or_else(|| Some(Wait { why: "no slot is free".to_owned(), is_long: true }))
}

impl Queue<'_> {
    /// Whether the node is certain to keep its place among this many waiting requests. Under a limit per window it
    /// always does, because the order decides which nodes reboot at all.
    pub fn keeps_order(&self, node: &str, requests: usize) -> bool {
        !self.settings.is_parallel()
            || requests <= ORDERED_REQUESTS
            || self.fleet.nodes_per_window(self.fleet.topology(node).pool).is_some()
    }
}

pub(super) fn waits_in_queue(request: &MaintenanceSummary) -> bool {
    request.blockers.iter().all(|reason| reason.parse().is_ok_and(|reason: Reason| reason.has(Property::HoldsQueue)))
}

impl<'q, 'a> View<'q, 'a> {
    fn new(queue: &'q Queue<'a>, own: &'q MaintenanceSummary, passing_since: Option<Timestamp>) -> Self {
        let (fleet, settings, now) = (&queue.fleet, queue.settings, queue.now);
        let mut groups = BTreeMap::new();
        for pool in settings.pools_and_rest() {
            let WindowState::Open(open) = settings.schedule_of(pool).state(now) else { continue };
            let ended =
                fleet.runs_of(pool).filter(|run| run.phase != Phase::Pending).filter_map(|run| run.step_started);
            let soaked = ended.map(|at| after(at, pool.map_or(0, |pool| pool.soak_seconds)));
            let changed_at = soaked.fold(open.occurrence.starts_at, Timestamp::max);
            groups.insert(pool.map(|pool| pool.name.as_str()), Group { open, changed_at });
        }
        let is_ordered = queue.keeps_order(&own.node_name, queue.unattended().count());
        Self { queue, own, topology: fleet.topology(&own.node_name), passing_since, groups, is_ordered }
    }

    /// Whether less than this time has passed since the group changed or this request's gates started to pass.
    fn is_recent(&self, group: &Group, seconds: i64) -> bool {
        self.queue.now
            < after(self.passing_since.map_or(group.changed_at, |since| since.max(group.changed_at)), seconds)
    }

    /// Whether a request of an earlier stage is still expected to start.
    fn holds_stage(&self, request: &MaintenanceSummary, group: &Group) -> bool {
        let fleet = &self.queue.fleet;
        let mut busy_pools = fleet.active().map(|run| fleet.topology(&run.node_name).pool_name());
        if waits_in_queue(request) {
            busy_pools.any(|pool| pool.is_some()) || self.is_recent(group, WAITING_SECONDS)
        } else {
            // An active run has opened this request's stage already.
            !busy_pools.any(|pool| pool == self.topology.pool_name()) && self.is_recent(group, BLOCKED_SECONDS)
        }
    }

    /// Whether a request that is ahead in the same stage is expected to take a slot.
    fn holds_slot(&self, request: &MaintenanceSummary, group: &Group) -> bool {
        let is_on_leader = self.queue.leader == Some(self.own.node_name.as_str());
        let is_senior = is_on_leader || request.created.map(|at| after(at, SENIORITY_SECONDS)) < self.own.created;
        let has_conflict = request.blockers.iter().any(|reason| reason == Reason::ParallelRunConflict.as_str());
        // The stage may have opened after a run of another group, which a blocked request then held for a while.
        let keeps_place = (is_senior && self.is_recent(group, BLOCKED_SECONDS))
            || (self.is_ordered && self.groups.values().any(|any| self.is_recent(any, 2 * BLOCKED_SECONDS)));
        !request.blocked || (keeps_place && waits_in_queue(request) && !has_conflict)
    }

    fn usage(&self) -> Usage<'a> {
        let (fleet, now, pool) = (&self.queue.fleet, self.queue.now, self.topology.pool);
        let window = self.groups.get(&self.topology.pool_name()).map(|group| {
            let occurrence = group.open.occurrence.id();
            let canary = pool.map_or(CanaryNode::Passed, |pool| fleet.canary(pool, &occurrence, now));
            (fleet.started(pool, &occurrence).len(), canary)
        });
        Usage { left_of_limit: fleet.free_slots(&self.own.node_name, now), running: fleet.active().count(), window }
    }

    fn describe_stage(&self, earlier: &Topology<'_>) -> String {
        match earlier.pool_name() {
            _ if self.topology.is_server => "control-plane nodes are maintained after the workers".to_owned(),
            Some(pool) if self.topology.pool.is_none() => format!("pool {pool} is maintained first"),
            _ if earlier.zone.is_empty() => "the nodes without a zone are maintained first".to_owned(),
            _ => format!("zone {} is maintained first", earlier.zone),
        }
    }
}
