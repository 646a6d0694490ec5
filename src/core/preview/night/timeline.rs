//! Steps through a night from one event to the next, and starts each waiting node as soon as the rules allow it.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;

use jiff::Timestamp;

use super::durations::Durations;
use super::{Entry, LeftOut, LeftOutCause, Night, NightRun, NightWindow};
use crate::api::{Action, after};
use crate::config::Pool;
use crate::facts::Restriction;
use crate::preview::Input;
use crate::scheduling::fleet::{CanaryNode, Members, Order, Quorums, Stage, Topology, is_active};
use crate::scheduling::queue::{Queue, Usage};
use crate::scheduling::windows::local;
use crate::text::{count, duration};

/// A node that occupies a slot of the limits: it is unavailable, in a run or soaking.
struct Slot<'a> {
    node: &'a str,
    topology: Topology<'a>,
    members: Members,
    /// The scope of its run. It is empty without a run.
    scope: &'a str,
    uses_kured: bool,
    /// When its run ends. It is in the past without a run.
    ends: Timestamp,
    /// When the slot is free again.
    frees: Timestamp,
}

impl Slot<'_> {
    fn is_soaking(&self, now: Timestamp) -> bool {
        self.ends <= now && self.frees < Timestamp::MAX
    }
}

/// A pool, or the nodes without one, in its next window occurrence.
struct Round<'a> {
    window: NightWindow,
    /// The nodes that have started in the occurrence.
    started: BTreeSet<&'a str>,
    /// A canary that has started counts as soaking until its slot is free.
    canary: CanaryNode<'a>,
}

/// Requests that the same limits and order apply to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Lane<'a> {
    is_unattended: bool,
    stage: Stage<'a>,
    pool: Option<&'a str>,
}

struct Waiting<'a> {
    entry: &'a Entry,
    topology: Topology<'a>,
    /// The position of its lane.
    lane: usize,
    /// Its earliest start, or the end of a run that is known to exclude this one.
    not_before: Timestamp,
}

struct Timeline<'a> {
    input: Input<'a>,
    queue: Queue<'a>,
    durations: Durations<'a>,
    quorums: Quorums<'a>,
    now: Timestamp,
    slots: Vec<Slot<'a>>,
    rounds: BTreeMap<Option<&'a str>, Round<'a>>,
    runs: Vec<NightRun>,
    /// When the run of each node ends, if it is active or has started.
    ends: BTreeMap<&'a str, Timestamp>,
}

pub(super) fn forecast<'a>(input: &Input<'a>, entries: &'a [Entry]) -> Night {
    let mut timeline = Timeline::new(*input);
    timeline.open_rounds(entries);
    let queued: Vec<&Entry> =
        entries.iter().filter(|entry| entry.block.is_none() && timeline.window_obstacle(entry).is_none()).collect();
    timeline.play(&queued);
    let started: BTreeSet<&str> = timeline.runs.iter().map(|run| run.node.as_str()).collect();
    let remaining = entries.iter().filter(|entry| !started.contains(entry.node.as_str()));
    let by_node = remaining.clone().map(|entry| (entry.node.as_str(), entry)).collect();
    let left_out = remaining.map(|entry| timeline.leave_out(entry, &by_node)).collect();

    let mut windows: Vec<NightWindow> = timeline.rounds.into_values().map(|round| round.window).collect();
    windows.sort_by(|window, other| (window.starts_at, &window.occurrence).cmp(&(other.starts_at, &other.occurrence)));
    windows.dedup();
    Night {
        windows,
        ends_at: timeline.runs.iter().map(|run| run.ends_at).max(),
        runs: timeline.runs,
        left_out,
        mode: input.settings.mode,
        has_pools: !input.settings.pools.is_empty(),
    }
}

fn soak_end(topology: &Topology<'_>, ends: Timestamp) -> Timestamp {
    after(ends, topology.pool.map_or(0, |pool| pool.soak_seconds))
}

impl<'a> Timeline<'a> {
    fn new(input: Input<'a>) -> Self {
        let Input { facts, settings, now, at, .. } = input;
        let queue = input.queue();
        let mut timeline = Self {
            input,
            durations: Durations::from_history(&input, &queue.fleet),
            queue,
            quorums: if settings.is_parallel() { Quorums::from_facts(facts, settings) } else { Quorums::default() },
            now: at.unwrap_or(now),
            slots: Vec::new(),
            rounds: BTreeMap::new(),
            runs: Vec::new(),
            ends: BTreeMap::new(),
        };
        timeline.slots = timeline.occupied_slots();
        let running = timeline.slots.iter().filter(|slot| slot.ends > Timestamp::MIN);
        timeline.ends = running.map(|slot| (slot.node, slot.ends)).collect();
        timeline
    }

    /// The runs in flight, the nodes that soak, and those that are unavailable for another reason and stay so.
    fn occupied_slots(&self) -> Vec<Slot<'a>> {
        let Input { facts, settings, now, .. } = self.input;
        let mut slots: BTreeMap<&str, Slot<'a>> = BTreeMap::new();
        for (node, frees) in settings.pools.iter().flat_map(|pool| self.queue.fleet.soaking(pool, now)) {
            slots.insert(node, self.slot_without_run(node, frees));
        }

        let down = facts.nodes.valid().filter(|node| node.is_unavailable() && !node.is_ignored(settings));
        let held = facts.maintenances.valid().filter(|run| run.in_flight() && !is_active(run));
        for node in down.map(|node| node.metadata.name.as_str()).chain(held.map(|run| run.node_name.as_str())) {
            slots.insert(node, self.slot_without_run(node, Timestamp::MAX));
        }

        // A halt pauses every run, even after its reboot.
        let earliest_end = match facts.halt(settings, now) {
            Ok(Restriction::Active(halt)) => halt.until.unwrap_or(Timestamp::MAX),
            _ => now,
        };
        for run in self.queue.fleet.active() {
            let (node, topology) = (run.node_name.as_str(), self.queue.fleet.topology(&run.node_name));
            let seconds = self.durations.estimate(&self.queue.fleet, node, &run.scope).seconds;
            let ends = after(run.started_at.unwrap_or(now), seconds).max(earliest_end);
            slots.insert(
                node,
                Slot {
                    node,
                    topology,
                    members: run.members.clone(),
                    scope: &run.scope,
                    uses_kured: run.action == Action::Kured,
                    ends,
                    frees: soak_end(&topology, ends),
                },
            );
        }
        slots.into_values().collect()
    }

    fn slot_without_run(&self, node: &'a str, frees: Timestamp) -> Slot<'a> {
        let topology = self.queue.fleet.topology(node);
        Slot { node, topology, members: Members::new(), scope: "", uses_kured: false, ends: Timestamp::MIN, frees }
    }

    /// Finds the first window occurrence in which a node of each pool may start.
    fn open_rounds(&mut self, entries: &'a [Entry]) {
        let mut firsts: BTreeMap<Option<&str>, (Timestamp, Option<&Pool>)> = BTreeMap::new();
        for entry in entries.iter().filter(|entry| !entry.manual) {
            let (topology, Some(opens)) = (self.queue.fleet.topology(&entry.node), entry.opens) else { continue };
            let first = firsts.entry(topology.pool_name()).or_insert((opens, topology.pool));
            first.0 = first.0.min(opens);
        }
        for (name, (first, pool)) in firsts {
            let Some(window) = NightWindow::at(&self.input.settings.schedule_of(pool), first) else { continue };
            let canary = match pool.map(|pool| self.queue.fleet.canary(pool, &window.occurrence, self.now)) {
                Some(CanaryNode::Running(node) | CanaryNode::Down(node)) => {
                    let slot = self.slots.iter().find(|slot| slot.node == node);
                    CanaryNode::Soaking(node, slot.map_or(Timestamp::MAX, |slot| slot.frees))
                }
                other => other.unwrap_or(CanaryNode::Passed),
            };
            let started = self.queue.fleet.started(pool, &window.occurrence);
            self.rounds.insert(name, Round { window, started, canary });
        }
    }

    /// Why the windows exclude a node from its pool's round.
    fn window_obstacle(&self, entry: &Entry) -> Option<(LeftOutCause, String)> {
        if entry.manual {
            return None;
        }

        let round = self.rounds.get(&self.queue.fleet.topology(&entry.node).pool_name());
        let (Some(round), Some(earliest)) = (round, entry.earliest) else {
            return Some((LeftOutCause::NoWindow, "no window allows an unattended run".to_owned()));
        };
        if earliest <= round.window.latest_start {
            return None;
        }

        let at = local(earliest, &round.window.time_zone);
        Some((LeftOutCause::LaterWindow, format!("may start only in a later window; next attempt at {at}")))
    }

    /// The node before this one in a rolling reboot, until its run has ended.
    fn awaited<'e>(&self, entry: &'e Entry) -> Option<&'e str> {
        entry.follows.as_deref().filter(|node| !self.has_ended(node))
    }

    /// A server that does not run the node's new k3s yet.
    fn awaited_server<'e>(&self, entry: &'e Entry) -> Option<&'e str> {
        entry.servers.iter().map(String::as_str).find(|server| !self.has_ended(server))
    }

    fn has_ended(&self, node: &str) -> bool {
        self.ends.get(node).is_some_and(|ends| *ends <= self.now)
    }

    /// When a manual request times out, if it is known when its turn comes.
    fn times_out_at(&self, entry: &Entry) -> Option<Timestamp> {
        let turn = match entry.follows.as_deref() {
            Some(node) => Some(self.ends.get(node).copied().filter(|ends| *ends < Timestamp::MAX)?),
            None => None,
        };
        Some(entry.timeout?.counted_from(turn).ends())
    }

    /// Explains why a node does not start. `remaining` has all such nodes.
    fn leave_out(&self, entry: &Entry, remaining: &BTreeMap<&str, &Entry>) -> LeftOut {
        let obstacle = entry.block.clone().or_else(|| self.window_obstacle(entry));
        let (reason, cause) = obstacle.unwrap_or_else(|| self.late_obstacle(entry));

        // The first timeout in a roll ends all later requests.
        let roll = iter::successors(Some(entry), |later| remaining.get(later.follows.as_deref()?).copied());
        let times_out_at = roll.take(remaining.len()).find_map(|entry| self.times_out_at(entry));
        let message = match entry.timeout {
            Some(timeout) if self.times_out_at(entry).is_some() => {
                format!("{cause}; the request times out after a wait of {}", duration(timeout.seconds))
            }
            _ => cause,
        };
        LeftOut { node: entry.node.clone(), reason, times_out_at, message }
    }

    /// Why a node's turn did not come.
    fn late_obstacle(&self, entry: &Entry) -> (LeftOutCause, String) {
        if let Some(node) = self.awaited(entry) {
            return (LeftOutCause::Blocked, format!("it follows {node} in a rolling reboot"));
        }
        if let Some(server) = entry.servers.iter().find(|server| !self.ends.contains_key(server.as_str())) {
            return (
                LeftOutCause::Blocked,
                format!("server {server} must run the new k3s first, and does not reboot before it"),
            );
        }
        let topology = self.queue.fleet.topology(&entry.node);
        let lasting = self.slots.iter().filter(|slot| slot.frees == Timestamp::MAX).map(|slot| slot.node);
        if self.queue.fleet.free_slots_beside(&entry.node, lasting, iter::empty()) == 0 {
            return (LeftOutCause::Blocked, "too many other nodes are unavailable".to_owned());
        }
        if entry.timeout.is_some() {
            return (
                LeftOutCause::Blocked,
                entry.delay.clone().unwrap_or_else(|| "it waits for other nodes".to_owned()),
            );
        }
        let round = self.rounds.get(&topology.pool_name());
        if round.is_some_and(|round| matches!(round.canary, CanaryNode::Soaking(_, until) if until == Timestamp::MAX)) {
            return (LeftOutCause::Blocked, "the canary of its pool has not recovered".to_owned());
        }
        match self.queue.fleet.nodes_per_window(topology.pool) {
            Some(limit) if self.is_window_full(&topology) => {
                let of_pool = topology.pool_name().map_or_default(|pool| format!(" of pool {pool}"));
                let limit = count(limit, "node");
                (LeftOutCause::WindowFull, format!("at most {limit}{of_pool} per window (max_nodes_per_window)"))
            }
            _ => (LeftOutCause::NoTime, "the window is too short for it".to_owned()),
        }
    }

    fn lane_of(&self, entry: &Entry, order: &Order<'_, 'a>) -> Lane<'a> {
        let stage = if entry.manual { Stage::default() } else { order.stage(&entry.node) };
        Lane { is_unattended: !entry.manual, stage, pool: self.queue.fleet.topology(&entry.node).pool_name() }
    }

    /// Starts as many of the nodes as the night allows.
    fn play(&mut self, entries: &[&'a Entry]) {
        let order = Order::from_fleet(&self.queue.fleet, self.input.now);
        let mut entries: Vec<(Lane<'a>, &'a Entry)> =
            entries.iter().map(|entry| (self.lane_of(entry, &order), *entry)).collect();
        entries.sort_by_key(|(lane, _)| (lane.is_unattended, lane.stage));
        let mut lanes: Vec<(Lane<'a>, Topology<'a>, usize)> = Vec::new();
        let mut waiting = Vec::new();
        for (lane, entry) in entries {
            let topology = self.queue.fleet.topology(&entry.node);
            let position = lanes.iter().position(|(known, ..)| *known == lane).unwrap_or(lanes.len());
            if position == lanes.len() {
                lanes.push((lane, topology, 0));
            }
            waiting.push(Waiting {
                entry,
                topology,
                lane: position,
                not_before: entry.earliest.unwrap_or(Timestamp::MIN),
            });
        }
        // Each pass moves to a later event, and only a start adds events.
        while !waiting.is_empty() {
            let now = self.now;
            self.slots.retain(|slot| now < slot.frees);
            // The queue passes over a request that is on hold, in a backoff or behind a server, so it keeps no later
            // stage waiting.
            for (_, _, left) in &mut lanes {
                *left = 0;
            }
            for request in waiting
                .iter()
                .filter(|request| request.entry.earliest <= Some(now) && self.awaited_server(request.entry).is_none())
            {
                if let Some((_, _, left)) = lanes.get_mut(request.lane) {
                    *left += 1;
                }
            }
            let mut is_closed = vec![false; lanes.len()];
            waiting.retain_mut(|request| {
                let Some(is_closed) = is_closed.get_mut(request.lane).filter(|closed| !**closed) else { return true };
                if now < request.not_before
                    || self.awaited(request.entry).or_else(|| self.awaited_server(request.entry)).is_some()
                {
                    return true;
                }
                *is_closed = !self.is_turn_of(request, &lanes);
                if *is_closed || !self.fits(request) {
                    return true;
                }
                self.start(request);
                if let Some((_, _, left)) = lanes.get_mut(request.lane) {
                    *left -= 1;
                }
                false
            });
            let of_slots = self.slots.iter().flat_map(|slot| [slot.ends, slot.frees]);
            let events = of_slots.chain(self.rounds.values().map(|round| round.window.starts_at));
            let events = events.chain(waiting.iter().map(|request| request.not_before));
            let Some(next) = events.filter(|at| now < *at && *at < Timestamp::MAX).min() else { break };
            self.now = next;
            waiting.retain(|request| self.times_out_at(request.entry).is_none_or(|at| next <= at));
        }
    }

    fn is_window_full(&self, topology: &Topology<'_>) -> bool {
        let started = self.rounds.get(&topology.pool_name()).map_or(0, |round| round.started.len());
        self.queue
            .fleet
            .nodes_per_window(topology.pool)
            .is_some_and(|limit| usize::try_from(limit).is_ok_and(|limit| started >= limit))
    }

    /// Whether the node's window admits another run now.
    fn is_window_open(&self, topology: &Topology<'_>) -> bool {
        let Some(Round { window, .. }) = self.rounds.get(&topology.pool_name()) else { return false };
        (window.starts_at..=window.latest_start).contains(&self.now) && !self.is_window_full(topology)
    }

    fn running(&self) -> impl Iterator<Item = &Slot<'a>> {
        self.slots.iter().filter(|slot| self.now < slot.ends)
    }

    /// Checks the rules that apply to all nodes of a lane. Each lane has its first place and its number of due requests.
    fn is_turn_of(&self, request: &Waiting<'a>, lanes: &[(Lane<'a>, Topology<'a>, usize)]) -> bool {
        let Some((own, ..)) = lanes.get(request.lane) else { return false };
        let mut ahead =
            lanes.iter().filter(|(lane, _, left)| lane.is_unattended && *left > 0 && lane.stage.precedes(&own.stage));
        if own.is_unattended
            && (!self.is_window_open(&request.topology) || ahead.any(|(_, topology, _)| self.is_window_open(topology)))
        {
            return false;
        }
        let (node, now) = (request.entry.node.as_str(), self.now);
        let round = if own.is_unattended { self.rounds.get(&own.pool) } else { None };
        let window = round.map(|round| match round.canary {
            CanaryNode::Soaking(_, until) if until <= now => (round.started.len(), CanaryNode::Passed),
            canary => (round.started.len(), canary),
        });
        let down = self.slots.iter().filter(|slot| !slot.is_soaking(now)).map(|slot| slot.node);
        let soaking = self.slots.iter().filter(|slot| slot.is_soaking(now)).map(|slot| slot.node);
        let left_of_limit = self.queue.fleet.free_slots_beside(node, down, soaking);
        self.queue.free_slots(node, Usage { left_of_limit, running: self.running().count(), window }) > 0
    }

    /// Checks whether the node may be down together with the nodes that are in a run.
    fn fits(&self, request: &mut Waiting<'a>) -> bool {
        let node = request.entry.node.as_str();
        if let Some(ends) = self.running().find(|slot| self.excludes(slot, request)).map(|slot| slot.ends) {
            request.not_before = ends;
            return false;
        }
        let others: Vec<(&str, &Members)> = self.running().map(|slot| (slot.node, &slot.members)).collect();
        self.quorums.conflict(node, &others).is_none()
    }

    /// Whether the run in this slot must end before the request can start.
    fn excludes(&self, slot: &Slot<'a>, request: &Waiting<'a>) -> bool {
        let node = request.entry.node.as_str();
        // The leader hands over only while no run is in flight.
        self.input.leader == Some(node)
            || slot.node == node
            // Another action holds kured's lock for the entire run.
            || (self.queue.concurrency.is_some() && slot.uses_kured != request.entry.uses_kured)
            || request.topology.separation(&slot.topology).is_some()
            || self.quorums.shared_volume(node, slot.node).is_some()
            || self.queue.fleet.shared_hook([(node, &request.entry.scope), (slot.node, slot.scope)]).is_some()
    }

    fn start(&mut self, request: &Waiting<'a>) {
        let Waiting { entry, topology, .. } = *request;
        let node = entry.node.as_str();
        let duration = self.durations.estimate(&self.queue.fleet, node, &entry.scope);
        let ends = after(self.now, duration.seconds.max(1));
        let frees = soak_end(&topology, ends);
        let (mut occurrence, mut canary) = (None, false);
        if !entry.manual
            && let Some(round) = self.rounds.get_mut(&topology.pool_name())
        {
            occurrence = Some(round.window.occurrence.clone());
            canary = round.canary == CanaryNode::Next;
            if canary {
                round.canary = CanaryNode::Soaking(node, frees);
            }
            round.started.insert(node);
        }
        let latest = self.runs.last().map_or(0, |run| run.group);
        let overlaps = self.runs.iter().rev().take_while(|run| run.group == latest).any(|run| self.now < run.ends_at);
        self.runs.push(NightRun {
            node: entry.node.clone(),
            pool: topology.pool_name().map(str::to_owned),
            zone: if topology.zone.is_empty() { None } else { Some(topology.zone.to_owned()) },
            canary,
            group: latest + usize::from(!overlaps),
            occurrence,
            by_itself: entry.by_itself,
            starts_at: self.now,
            ends_at: ends,
            duration,
        });
        self.ends.insert(node, ends);
        self.slots.retain(|slot| slot.node != node);
        self.slots.push(Slot {
            node,
            topology,
            members: self.quorums.members(node).clone(),
            scope: &entry.scope,
            uses_kured: entry.uses_kured,
            ends,
            frees,
        });
    }
}
