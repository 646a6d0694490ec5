//! Rolls a fleet. The planner decides every start, and a started run succeeds after some ticks.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::simulation::{Simulation, spec};
use crate::api::names::ANNOTATION_HOLD;
use crate::api::v1alpha1::{Maintenance, MaintenanceSpec};
use crate::api::{GateId, Phase, Policy, SourceId, Time, after};
use crate::facts::{Facts, Item, ListVisitor, Listed, LiveRead, Observation, Source, SourceSpec};
use crate::gates::testing::{longhorn_replica, now, valid};
use crate::run::FINALIZER;
use crate::scheduling::fleet::testing::{settings, world};

const WORKERS: [&str; 7] = ["a1", "a2", "a3", "a4", "b1", "b2", "c1"];
const SERVERS: [&str; 2] = ["worker1", "worker2"];
/// The seconds between two evaluations of a request.
const TICK: i64 = 30;

#[derive(Debug, Clone)]
struct Roll {
    limit: usize,
    soak_ticks: i64,
    canary: bool,
    /// The pool's limit per window.
    per_window: Option<usize>,
    /// A worker that is on hold throughout.
    blocked: Option<&'static str>,
    /// Two workers with replicas of one volume.
    shared: Option<(&'static str, &'static str)>,
    /// The nodes in the order in which they are evaluated, and the ticks that their runs take.
    nodes: Vec<(&'static str, i64)>,
}

/// The ticks at which each run starts and ends.
type Intervals = BTreeMap<&'static str, (i64, i64)>;

/// Makes every list current.
struct Refresh(Timestamp);

impl<'a> ListVisitor<'a> for Refresh {
    fn visit<S: Source>(&mut self, _: &'static SourceSpec, _: LiveRead, listed: &'a mut Listed<S>) {
        if let Observation::Known { at, .. } | Observation::Absent { at } = listed {
            *at = self.0;
        }
    }
}

fn request(node: &str) -> Maintenance {
    let mut maintenance =
        Maintenance::new(node, MaintenanceSpec { node_name: node.to_owned(), ..spec("reboot", "external") });
    maintenance.metadata.uid = Some(format!("run-{node}"));
    maintenance.metadata.finalizers = Some(vec![FINALIZER.to_owned()]);
    maintenance
}

fn publish(facts: &mut Facts, index: usize, maintenance: &Maintenance) {
    if let Observation::Known { value, .. } = &mut facts.maintenances {
        value[index] = crate::facts::MaintenanceSummary::item(&json!(maintenance));
    }
}

fn advance_to(facts: &mut Facts, at: Timestamp) {
    facts.visit_lists(&mut Refresh(at));
    if let Observation::Known { value, .. } = &mut facts.leases {
        for item in value {
            if let Item::Valid(lease) = item {
                lease.renew_time = Some(at);
            }
        }
    }
}

impl Roll {
    fn plain(limit: usize) -> Self {
        let nodes = SERVERS.into_iter().chain(WORKERS.into_iter().rev()).map(|node| (node, 2)).collect();
        Self { limit, soak_ticks: 0, canary: true, per_window: None, blocked: None, shared: None, nodes }
    }

    fn facts(&self, maintenances: &[Maintenance]) -> Facts {
        let workers = self.nodes.iter().map(|(node, _)| *node).filter(|node| !SERVERS.contains(node));
        let mut world = world(&Vec::from_iter(workers.collect::<BTreeSet<_>>()));
        if let Some(node) = self.blocked {
            let hold = json!({"by": "anna", "reason": "repair"});
            world.named(SourceId::Nodes, node)["metadata"]["annotations"] = json!({ANNOTATION_HOLD: hold.to_string()});
        }
        let replicas = self.shared.into_iter().flat_map(<[&str; 2]>::from).map(|node| longhorn_replica("data", node));
        world.of(SourceId::LonghornReplicas).extend(replicas);
        let mut facts = world.case().facts;
        facts.maintenances = valid(&maintenances.iter().map(|maintenance| json!(maintenance)).collect::<Vec<Value>>());
        facts
    }

    fn run(&self) -> Intervals {
        let Self { limit, canary, .. } = self;
        let mut sim = Simulation::new(spec("reboot", "external"));
        sim.scene.settings = settings(&format!(
            "max_nodes_per_window = 9\n[[pools]]\nname = 'workers'\nselector = 'role=worker'\n\
             max_unavailable = {limit}\ncanary = {canary}\nsoak_seconds = {}\n{}",
            self.soak_ticks * TICK,
            self.per_window.map_or_default(|limit| format!("max_nodes_per_window = {limit}"))
        ));
        let others = GateId::ALL.iter().filter(|id| ![GateId::Control, GateId::Window, GateId::Exclusive].contains(id));
        sim.scene.settings.gates = others.map(|id| (*id, Policy::Off)).collect();
        let mut maintenances: Vec<Maintenance> = self.nodes.iter().map(|(node, _)| request(node)).collect();
        let (mut facts, mut intervals) = (self.facts(&maintenances), Intervals::new());
        for tick in 0..90 {
            let at = after(now(), tick * TICK);
            advance_to(&mut facts, at);
            for (index, run) in maintenances.iter_mut().enumerate() {
                if intervals.get(self.nodes[index].0).is_some_and(|(_, end)| *end == tick) {
                    let status = run.status.as_mut().expect("a status");
                    (status.phase, status.step_started_at) = (Phase::Succeeded.into(), Some(Time::from(at)));
                    publish(&mut facts, index, run);
                }
            }
            for (index, run) in
                maintenances.iter_mut().enumerate().filter(|(_, request)| request.phase() == Phase::Pending)
            {
                let status = Some(sim.decide_at(run, &facts, at).status);
                if status != run.status {
                    run.status = status;
                    publish(&mut facts, index, run);
                }
                if run.phase() == Phase::Cordoning {
                    intervals.insert(self.nodes[index].0, (tick, tick + self.nodes[index].1));
                }
            }
            if intervals.len() == self.per_window.unwrap_or(maintenances.len() - usize::from(self.blocked.is_some())) {
                return intervals;
            }
        }
        let messages: Vec<_> =
            maintenances.iter().filter_map(|maintenance| Some(&maintenance.status.as_ref()?.message)).collect();
        panic!("the roll stalled: {intervals:?} {messages:#?}");
    }

    fn check(&self, intervals: &Intervals) {
        // The zones are a, b and c, and the servers' names sort last.
        let stage = |node: &str| node.chars().next();
        let first = intervals.values().min().expect("a run");
        for (node, &(start, _)) in intervals {
            let others = || intervals.iter().filter(|(other, _)| *other != node);
            let running: BTreeSet<&str> =
                others().filter(|(_, (from, to))| (*from..*to).contains(&start)).map(|(other, _)| *other).collect();
            let is_earlier = |other: &str| stage(other) < stage(node);
            assert!(others().all(|(other, (_, end))| !is_earlier(other) || *end <= start), "{node} is early");
            if SERVERS.contains(node) {
                assert!(running.is_empty(), "{node} is not alone");
                continue;
            }
            let occupied = others().filter(|(_, (from, to))| (*from..*to + self.soak_ticks).contains(&start)).count();
            assert!(occupied < self.limit, "{node} exceeds the limit");
            let partner = self.shared.filter(|(first, _)| first == node).map(|(_, other)| other);
            let reverse = self.shared.filter(|(_, other)| other == node).map(|(first, _)| first);
            assert!(partner.or(reverse).is_none_or(|other| !running.contains(other)), "{node} shares a volume");
            if self.canary && others().any(|(_, (from, _))| *from <= start) {
                assert!(start >= first.1 + self.soak_ticks, "{node} starts before the canary has soaked");
            }
        }
    }
}

#[test]
fn a_free_slot_is_filled_at_once() {
    let roll = Roll { canary: false, ..Roll::plain(3) };
    let intervals = roll.run();
    roll.check(&intervals);
    let mut starts: Vec<i64> = intervals.values().map(|(start, _)| *start).collect();
    starts.sort_unstable();
    // Three of zone a, its fourth, zone b, zone c, and each server.
    assert_eq!(starts, [0, 0, 0, 2, 4, 4, 6, 8, 10], "{intervals:?}");
}

#[test]
fn a_blocked_node_delays_the_next_zone_by_a_minute() {
    let intervals = Roll { blocked: Some("a1"), ..Roll::plain(3) }.run();
    let zone_a = ["a2", "a3", "a4"].map(|node| intervals[node].1).into_iter().max().expect("three");
    assert_eq!(["b1", "b2"].map(|node| intervals[node].0), [zone_a + 2; 2], "{intervals:?}");
}

#[test]
fn the_first_requests_get_the_slots_of_a_window_however_they_are_evaluated() {
    let names = ["a01", "a02", "a03", "a04", "a05", "a06", "a07", "a08", "a09", "a10", "a11", "a12"];
    for waiting in [4, 12] {
        let nodes = names[..waiting].iter().rev().map(|node| (*node, 2)).collect();
        let intervals = Roll { canary: false, per_window: Some(3), nodes, ..Roll::plain(1) }.run();
        assert_eq!(intervals.keys().copied().collect::<Vec<_>>(), names[..3], "{intervals:?}");
        assert!(intervals.values().is_sorted(), "{intervals:?}");
    }
}

fn rolls() -> impl Strategy<Value = Roll> {
    let worker = || prop::sample::select(WORKERS.to_vec());
    let order = Just([&WORKERS[..], &SERVERS[..]].concat()).prop_shuffle();
    let nodes =
        (order, prop::collection::vec(1..4_i64, 9)).prop_map(|(order, ticks)| order.into_iter().zip(ticks).collect());
    (1..5_usize, 0..3_i64, any::<bool>(), prop::option::of(worker()), prop::option::of((worker(), worker())), nodes)
        .prop_map(|(limit, soak_ticks, canary, blocked, shared, nodes)| Roll {
            limit,
            soak_ticks,
            canary,
            per_window: None,
            blocked,
            shared,
            nodes,
        })
}

proptest! {
    #![proptest_config(crate::testing::properties(40))]

    #[test]
    fn every_roll_finishes_in_order_and_within_its_limits(roll in rolls()) {
        roll.check(&roll.run());
    }
}
