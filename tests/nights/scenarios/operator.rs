//! An operator who issues commands at random moments, while reads are slow or the leader changes.

mod permissions;

use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::v1alpha1::{Maintenance, MaintenanceSpec, Roll};
use maint_core::api::{Action, RequestCause, Trigger};
use maint_engine::execute::WriteError;
use maint_engine::request::Field;
use serde_json::Value;

use super::kured::NODES;
use super::{Person, REPLICAS, Simulation, round};
use crate::apiserver::{ObjectKey, object};
use crate::clock::sleep;
use crate::faults::FaultKind;
use crate::invariants::views::{self, in_flight, node_of, phase};
use crate::random::Random;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How many times the operator polls for a run, and then for the chosen moment of it.
const MAX_POLLS: (usize, usize) = (1200, 240);

/// The moments of a run at which a command is issued. Those around the commit are the most frequent.
const MOMENTS: [fn(&Value) -> bool; 8] = [
    in_flight,
    |run| phase(run) == "Draining",
    |run| phase(run) == "Acting",
    |run| phase(run) == "Acting" && views::is_offered(run),
    |run| phase(run) == "Acting" && views::is_offered(run),
    |run| in_flight(run) && !run["status"]["offeredAt"].is_null(),
    |run| matches!(phase(run), "Verifying" | "Held" | "BackingOut"),
    |run| matches!(phase(run), "Settling" | "Held" | "BackingOut"),
];

/// The operator of one simulation.
pub(crate) struct Operator<'a> {
    sim: &'a Simulation,
    person: Person<'a>,
    random: Random,
    /// The requests of the roll that the operator watches.
    roll: Vec<Maintenance>,
    /// The nodes that have had a hold other than a skip.
    held: Vec<String>,
}

/// Works with the only run of a scenario, if the plan has an operator.
pub(super) async fn attend_run(sim: &Simulation) {
    if sim.plan.operator {
        Box::pin(Operator::new(sim, sim.plan.seed).intervene()).await;
    }
}

/// Works with the runs of several nodes, if the plan has an operator. With an `action`, also requests reboots.
pub(super) async fn attend_night(sim: &Simulation, action: Option<Action>) {
    if !sim.plan.operator {
        return;
    }
    let mut operator = Operator::new(sim, sim.plan.seed);
    // These moves have their own sequence, so that they change no other choice of a seed.
    let mut random = Random::new(sim.plan.seed ^ 0x9e41_5510);
    for _ in 0..=operator.random.below(3) {
        if random.chance(400) {
            operator.wait_for(in_flight, MAX_POLLS.0).await;
            let node = operator.wait_for(random.one_of(MOMENTS), MAX_POLLS.1).await;
            let node = node.unwrap_or_else(|| super::TARGET.to_owned());
            Box::pin(operator.withdraw_permission(&node, action.unwrap_or(Action::Pod), &mut random)).await;
        }
        if let Some(action) = action.filter(|_| operator.random.chance(600)) {
            operator.pause(40).await;
            Box::pin(operator.request(action, &NODES)).await;
        }
        Box::pin(operator.intervene()).await;
        operator.uncordon().await;
    }
}

impl<'a> Operator<'a> {
    pub(crate) fn new(sim: &'a Simulation, seed: u64) -> Self {
        let random = Random::new(seed ^ 0x0be2_a702);
        Self { sim, person: Person::new(sim, "person"), random, roll: Vec::new(), held: Vec::new() }
    }

    /// Requests the reboot of those nodes that have no run: as a roll, or with `--tonight`.
    pub(super) async fn request(&mut self, action: Action, nodes: &[&str]) {
        let has_run = |node: &str| self.find(|run| in_flight(run) && node_of(run) == node).is_some();
        let nodes: Vec<&str> = nodes.iter().copied().filter(|node| !has_run(node)).collect();
        let is_tonight = !self.sim.settings.windows.is_empty() && self.random.chance(400);
        let (id, size) = (self.random.suffix(5), i64::try_from(nodes.len()).unwrap_or_default());
        self.roll.clear();
        for (position, node) in (1..).zip(nodes) {
            let spec = MaintenanceSpec {
                node_name: node.to_owned(),
                scope: "reboot".to_owned(),
                action: action.into(),
                trigger: if is_tonight { Trigger::Unattended } else { Trigger::Manual }.into(),
                requested_by: "person".to_owned(),
                cause: is_tonight.then(|| RequestCause::User.into()),
                roll: (!is_tonight).then(|| Roll { id: id.clone(), position, size }),
                boot_id: self.sim.object(&ObjectKey::node(node)).map(|node| views::boot_id(&node).to_owned()),
                ..MaintenanceSpec::default()
            };
            let Ok(created) = Box::pin(self.person.replace(&format!("{node}-{id}"), spec)).await else { return };
            self.roll.extend((!is_tonight).then_some(created));
        }
    }

    /// Waits for a moment of a run and issues up to three commands. Later, removes the halt and the holds.
    pub(super) async fn intervene(&mut self) {
        self.wait_for(in_flight, MAX_POLLS.0).await;
        let delay = self.random.one_of([None, Some(300), Some(700), Some(1500)]).map(Duration::from_millis);
        self.sim.cluster.lock().faults.delay_reads(delay);
        let moment = self.random.one_of(MOMENTS);
        let found = self.wait_for(moment, MAX_POLLS.1).await.or_else(|| self.find(round::is_active));
        let node = found.unwrap_or_else(|| super::TARGET.to_owned());
        let longest = self.random.one_of([1, 1, 2_000, 20_000]);
        sleep(Duration::from_millis(self.random.below(longest))).await;
        for _ in 0..=self.random.below(3) {
            if self.random.chance(150) {
                self.kill_leader();
            }
            // A command that fails has promised nothing.
            let _ = Box::pin(self.command(&node)).await;
            self.sim.cluster.lock().faults.delay_reads(None);
            self.pause(10).await;
        }
        self.pause(90).await;
        self.person.set_halt(false).await;
        self.person.set_node_hold(&node, false).await;
    }

    async fn command(&mut self, node: &str) -> Result<(), WriteError> {
        let seconds = 5 + self.random.below(60);
        let soon = Timestamp::from_second(self.now().as_second()).unwrap_or_default() + Duration::from_secs(seconds);
        let until = self.random.chance(600).then_some(soon);
        for run in round::maintenances(self.sim).iter().filter(|run| phase(run) == "Held") {
            if self.random.chance(500) {
                self.person.send_to(object::name(run), Field::Resume, false).await;
            }
        }
        match self.random.below(if self.roll.is_empty() { 8 } else { 10 }) {
            0..3 => self.person.halt(until).await,
            3 | 4 => {
                self.held.push(node.to_owned());
                self.person.hold(node, until).await
            }
            5 | 6 => {
                let window = self.sim.settings.schedule().period_at(self.now()).and_then(|period| period.ends_at);
                self.person.skip(node, window.unwrap_or(soon)).await
            }
            7 => Box::pin(self.person.cancel(node)).await,
            _ => self.person.interrupt(&mut std::mem::take(&mut self.roll)).await,
        }
    }

    /// Removes the cordons that were left because of a hold, as maint advises.
    pub(super) async fn uncordon(&mut self) {
        for name in std::mem::take(&mut self.held) {
            // A manual run may have started on the cordoned node meanwhile, and it leaves that cordon.
            let is_waited_for = |run: &Value| {
                in_flight(run) && node_of(run) == name && run["status"]["node"]["wasUnschedulable"] == true
            };
            for _ in 0..MAX_POLLS.0 {
                if self.find(is_waited_for).is_none() {
                    break;
                }
                sleep(8 * POLL_INTERVAL).await;
            }

            let node = self.sim.object(&ObjectKey::node(&name));
            if node.is_some_and(|node| views::is_cordoned(&node) && views::owner(&node).is_none()) {
                self.person.set_cordon(&name, false).await;
            }
        }
    }

    fn kill_leader(&self) {
        let lease = self.sim.object(&ObjectKey::new("coordination.k8s.io", "leases", "maint", "maint"));
        let holder = lease.as_ref().map_or("", |lease| object::text(lease, "/spec/holderIdentity"));
        if let Some(leader) = REPLICAS.into_iter().find(|name| holder.starts_with(name)) {
            self.sim.record_fault(FaultKind::KillReplica, true);
            self.sim.cluster.lock().faults.stop(leader);
        }
    }

    /// The node of a run that meets the condition.
    fn find(&self, condition: impl Fn(&Value) -> bool) -> Option<String> {
        let inner = self.sim.cluster.lock();
        inner.store.all("maint.dev", "maintenances").find(|run| condition(run)).map(|run| node_of(run).to_owned())
    }

    async fn wait_for(&self, condition: fn(&Value) -> bool, polls: usize) -> Option<String> {
        for _ in 0..polls {
            if let Some(node) = self.find(condition) {
                return Some(node);
            }
            sleep(POLL_INTERVAL).await;
        }
        None
    }

    async fn pause(&mut self, max_seconds: u64) {
        sleep(Duration::from_secs(self.random.below(max_seconds))).await;
    }

    fn now(&self) -> Timestamp {
        self.sim.cluster.clock().now()
    }
}
