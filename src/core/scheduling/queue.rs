//! The order of requests, and how many may start. The reconciler, the forecast and the commands all use it.
//!
//! Manual requests are not queued, but those of a [roll](super::roll) keep its order.
//! The others start stage by stage, and the oldest first, so none starves. The leader's
//! node is last in its stage, because it needs a leader change. Only the nodes that ask for a second
//! turn follow it, and those with the primary of a database, until as many runs have passed them as there are
//! nodes.
//!
//! A kernel that does not boot would take the API and maint with a server. The servers therefore let one worker go first, if
//! its request can start. They do so once: until the requests that it has passed are served, no other worker does. An agent
//! that would start a [newer k3s](super::upgrades) than a server runs is last instead.
//!
//! A blocked request is skipped until it is unblocked, so that one unhealthy node does not delay all others. A request
//! that a run blocked keeps its position until it has been evaluated after that run. The gates enforce the limits; the
//! queue only decides who starts. If runs may overlap, `parallel` adds its rules.
//!
//! With `[drain] steer`, requests count as equally old unless a run ended between their creation. Among them, the node
//! with the fewest pods that cannot move without an outage is first, because the first node's pods move twice. A node's
//! next request is younger than its run, so none starves.

mod parallel;
mod permission;
#[cfg(test)]
mod tests;
mod turns;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use crate::api::{GateId, Phase, Reason, Trigger, after};
use crate::config::Settings;
use crate::facts::{Facts, MaintenanceSummary};
use crate::scheduling::fleet::{CanaryNode, Fleet, Order, kured_concurrency};
use crate::scheduling::repeats::{Rank, Repeats};
use crate::scheduling::upgrades::waiting_agents;
use crate::scheduling::windows::WindowState;

pub use permission::Permission;
use turns::Turns;

/// How long a block that has ended can still be in a request's status. Two polls in an open window.
const STALE_BLOCK_SECONDS: i64 = 60;

/// What the order depends on. The Maintenance need not exist yet.
#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    /// The node.
    pub node: &'a str,
    /// The name of the Maintenance, or else of the node.
    pub name: &'a str,
    /// When it was created. Without a time it is the oldest.
    pub created: Option<Timestamp>,
    /// Whether it is a manual request.
    pub is_manual: bool,
    /// How many pods of the node cannot move without an outage, if known.
    pub pods_with_outage: Option<i64>,
    /// Whether the node has the primary of a database.
    pub has_primary: bool,
}

impl<'a> From<&'a MaintenanceSummary> for Request<'a> {
    fn from(maintenance: &'a MaintenanceSummary) -> Self {
        let MaintenanceSummary { node_name, metadata, created, trigger, pods_with_outage, .. } = maintenance;
        let (name, is_manual) = (&metadata.name, *trigger == Trigger::Manual);
        let has_primary = maintenance.primaries > 0;
        Self { node: node_name, name, created: *created, is_manual, pods_with_outage: *pods_with_outage, has_primary }
    }
}

impl Request<'_> {
    /// Whether a run may have moved pods since the request was created. It then keeps the count that it has, so that
    /// the order does not change during the night.
    pub fn is_count_final(&self, facts: &Facts) -> bool {
        self.pods_with_outage.is_some()
            && facts.maintenances.valid().any(|run| run.in_flight() || (run.started && run.ended() > self.created))
    }
}

/// The part of the order that saves changes of the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Turn {
    First,
    OfLeader,
    /// Also for the leader's node, so that the hand-over before these requests does not change their order.
    Second,
}

/// The part of the order that steering adds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Cost {
    /// The number of runs that had ended when the request was created.
    earlier_runs: usize,
    pods_with_outage: i64,
}

/// Why a request waits in the queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wait {
    /// A description for users.
    pub why: String,
    /// It waits for another stage, a slot or the leader's node, and counts as blocked meanwhile.
    pub is_long: bool,
}

impl Wait {
    /// A wait that does not count as a block.
    pub fn short(why: impl Into<String>) -> Self {
        Self { why: why.into(), is_long: false }
    }
}

/// What a node competes with for a slot, now or in a forecast.
#[derive(Debug, Clone, Copy)]
pub struct Usage<'a> {
    /// What the other nodes leave of its limit. See [`Fleet::free_slots`].
    pub left_of_limit: usize,
    /// The number of active runs in the cluster.
    pub running: usize,
    /// How many nodes of its pool have started in the window occurrence, and their canary. `None` without a window.
    pub window: Option<(usize, CanaryNode<'a>)>,
}

/// The queue of a cluster at one time.
#[derive(Debug, Clone)]
pub struct Queue<'a> {
    /// The nodes and their runs.
    pub fleet: Fleet<'a>,
    /// kured's `--concurrency`, if kured is installed.
    pub concurrency: Option<usize>,
    facts: &'a Facts,
    settings: &'a Settings,
    leader: Option<&'a str>,
    repeats: Repeats<'a>,
    turns: Turns<'a>,
    /// When each run that had started ended, in order. `None` without steering.
    ends: Option<Vec<Timestamp>>,
    /// Whether a worker has had a run since a waiting server asked for its own.
    has_worker_gone_first: bool,
    /// The agents that wait for the servers' new k3s.
    after_servers: BTreeSet<&'a str>,
    now: Timestamp,
}

impl<'a> Queue<'a> {
    /// `leader` is the node that runs the leader's pod, if known.
    pub fn new(facts: &'a Facts, settings: &'a Settings, leader: Option<&'a str>, now: Timestamp) -> Self {
        let (fleet, concurrency) = (Fleet::from_facts(facts, settings), kured_concurrency(facts));
        let ends = if settings.drain.steer { Some(sorted_ends(facts)) } else { None };
        let (repeats, turns) = (Repeats::from_facts(facts, now), Turns::from_facts(facts));
        let has_worker_gone_first = has_worker_gone_first(&fleet, facts, settings);
        let after_servers = waiting_agents(facts.nodes.valid(), settings);
        Self {
            fleet,
            concurrency,
            facts,
            settings,
            leader,
            repeats,
            turns,
            ends,
            has_worker_gone_first,
            after_servers,
            now,
        }
    }

    /// Puts requests in the order in which they start. Manual ones are first.
    pub fn order<'r, T>(&self, requests: impl IntoIterator<Item = (Request<'r>, T)>) -> Vec<T> {
        let stages = Order::from_fleet(&self.fleet, self.now);
        let mut rolls = BTreeMap::new();
        for run in self.facts.maintenances.valid() {
            if let Some(roll) = &run.request.roll {
                rolls.insert(run.metadata.name.as_str(), (roll.id.as_str(), roll.position));
            }
        }
        let mut requests: Vec<_> = requests.into_iter().collect();
        requests.sort_by_cached_key(|(request, _)| {
            (
                (!request.is_manual).then(|| (self.after_servers.contains(request.node), stages.stage(request.node))),
                rolls.get(request.name).copied(),
                self.key(*request),
            )
        });
        self.let_worker_go_first(&mut requests, |(request, _)| (!request.is_manual).then_some(request.node));
        requests.into_iter().map(|(_, item)| item).collect()
    }

    /// Moves the first worker in front of the servers, and keeps the rest of the order. `node` is `None` for a request that
    /// is manual or cannot start.
    pub fn let_worker_go_first<T>(&self, ordered: &mut [T], node: impl Fn(&T) -> Option<&str>) {
        if let Some(worker) = ordered.iter().position(|item| node(item).is_some_and(|node| self.may_go_first(node))) {
            ordered[..=worker].sort_by_key(|item| node(item).is_some_and(|node| self.yields(node)));
        }
    }

    /// Whether the node is a worker that waits for no server, and whose runs are not known to be in vain.
    fn may_go_first(&self, node: &str) -> bool {
        !self.fleet.topology(node).is_server
            && !self.after_servers.contains(node)
            && self.repeats.rank(node) == Rank::default()
    }

    /// Whether the node is a server that lets a worker go first.
    fn yields(&self, node: &str) -> bool {
        !self.has_worker_gone_first && self.fleet.topology(node).is_server && self.repeats.rank(node) == Rank::default()
    }

    /// The order within a stage: nodes that repeat last, before them those with primaries, and otherwise by turn,
    /// cost, age and name. A primary that moves to a node that has rebooted switches over only once.
    fn key<'r>(&self, request: Request<'r>) -> (Rank, bool, Turn, Option<Cost>, Option<Timestamp>, &'r str) {
        let cost = match &self.ends {
            Some(ends) if !request.is_manual => Some(Cost {
                earlier_runs: ends.partition_point(|end| Some(*end) <= request.created),
                pods_with_outage: request.pods_with_outage.unwrap_or(i64::MAX),
            }),
            _ => None,
        };
        let has_waited = request.created.is_some_and(|created| self.repeats.have_all_had_a_turn_since(created));
        let turn = self.turn(request);

        (self.repeats.rank(request.node), request.has_primary && !has_waited, turn, cost, request.created, request.name)
    }

    fn turn(&self, request: Request<'_>) -> Turn {
        if self.turns.is_second(request) {
            Turn::Second
        } else if self.leader == Some(request.node) {
            Turn::OfLeader
        } else {
            Turn::First
        }
    }

    /// The unattended requests that are not blocked, or whose status still shows a run that has just ended, in order.
    pub fn queued(&self) -> Vec<&'a MaintenanceSummary> {
        let mut ended = self.facts.maintenances.valid().filter_map(MaintenanceSummary::ended);
        let just_ended = ended.any(|at| self.now < after(at, STALE_BLOCK_SECONDS));
        let queued = self.unattended().filter(|request| !request.blocked || (just_ended && waited_for_run(request)));
        self.order(queued.map(|request| (Request::from(request), request)))
    }

    fn unattended(&self) -> impl Iterator<Item = &'a MaintenanceSummary> {
        let pending = self.facts.maintenances.valid().filter(|request| request.phase == Phase::Pending);
        pending.filter(|request| request.trigger == Trigger::Unattended)
    }

    /// Why an unattended request must wait, if so. Its gates have passed since `passing_since`.
    pub fn wait(&self, own: &MaintenanceSummary, passing_since: Option<Timestamp>) -> Option<Wait> {
        if self.settings.is_parallel() {
            return parallel::wait(self, own, passing_since);
        }
        let first = self.queued().into_iter().next().filter(|first| self.is_ahead(first, own));
        let first = first.or_else(|| self.unevaluated_before_last(own))?;
        self.wait_behind(&[first])
    }

    /// The wait for these requests, if there are any.
    fn wait_behind(&self, ahead: &[&MaintenanceSummary]) -> Option<Wait> {
        let first = ahead.iter().copied().min_by_key(|request| self.key((*request).into()))?;
        let why = format!("{} is ahead in the queue ({})", first.node_name, first.metadata.name);

        // The leader must hand over first, perhaps to the replica on this node. That one takes the Lease only while the
        // request of its node counts as blocked.
        Some(Wait { why, is_long: self.has_leader(ahead) })
    }

    /// Whether one of the requests is for the leader's node.
    fn has_leader(&self, requests: &[&MaintenanceSummary]) -> bool {
        requests.iter().any(|request| self.leader == Some(request.node_name.as_str()))
    }

    /// A request that has not been evaluated since the window opened, and is ahead of one that goes last. An early
    /// hand-over would put another node last, an early switchover would need a second one, and an early second turn
    /// could fill the window.
    fn unevaluated_before_last(&self, own: &MaintenanceSummary) -> Option<&'a MaintenanceSummary> {
        let is_last = self.turn(own.into()) != Turn::First || own.primaries > 0;
        if !is_last && !self.yields(&own.node_name) {
            return None;
        }
        let WindowState::Open(open) = self.settings.schedule_of(None).state(self.now) else { return None };
        let just_opened = self.now < after(open.occurrence.starts_at, STALE_BLOCK_SECONDS);
        let mut others = self.unattended().filter(|other| is_last || self.may_go_first(&other.node_name));
        others.find(|other| just_opened && parallel::waits_in_queue(other) && self.is_ahead(other, own))
    }

    /// Whether a request is ahead of another of the same stage.
    fn is_ahead(&self, request: &MaintenanceSummary, other: &MaintenanceSummary) -> bool {
        let place = |node: &str| (self.after_servers.contains(node), self.repeats.rank(node), self.yields(node));
        (place(&request.node_name), self.key(request.into())) < (place(&other.node_name), self.key(other.into()))
    }

    /// How many requests like that of this node can start.
    pub fn free_slots(&self, node: &str, usage: Usage<'_>) -> usize {
        let topology = self.fleet.topology(node);
        let mut slots = usage.left_of_limit;
        if topology.is_server || self.leader == Some(node) {
            slots = slots.min(1);
        }
        if let Some(limit) = self.concurrency {
            slots = slots.min(limit.saturating_sub(usage.running));
        }

        let Some((started, canary)) = usage.window else { return slots };
        if let Some(limit) = self.fleet.nodes_per_window(topology.pool).and_then(|limit| usize::try_from(limit).ok()) {
            slots = slots.min(limit.saturating_sub(started));
        }
        match canary {
            CanaryNode::Passed => slots,
            CanaryNode::Next | CanaryNode::Down(_) => slots.min(1),
            CanaryNode::Running(_) | CanaryNode::Soaking(..) => 0,
        }
    }
}

/// When each run that had started ended, in order.
fn sorted_ends(facts: &Facts) -> Vec<Timestamp> {
    let started = facts.maintenances.valid().filter(|run| run.started);
    let mut ends: Vec<Timestamp> = started.filter_map(MaintenanceSummary::ended).collect();
    ends.sort_unstable();
    ends
}

fn has_worker_gone_first(fleet: &Fleet<'_>, facts: &Facts, settings: &Settings) -> bool {
    let is_server = |run: &MaintenanceSummary| fleet.topology(&run.node_name).is_server;
    let waiting = facts.maintenances.valid().filter(|run| run.phase == Phase::Pending && is_server(run));
    let oldest = waiting.filter_map(|request| request.created).min().unwrap_or(Timestamp::MAX);

    let mut of_workers = facts.runs_with_deleted(settings).filter(|run| run.started && !is_server(run));
    of_workers.any(|run| run.ended().is_none_or(|ended| ended > oldest))
}

fn waited_for_run(request: &MaintenanceSummary) -> bool {
    request.waits_since.iter().any(|((gate, reason, _), _)| {
        gate == GateId::Exclusive.as_str() || reason == Reason::KuredLockHeldByMaint.as_str()
    })
}
