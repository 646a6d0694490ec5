//! The user who shuts the cluster down, and switches its nodes off and on.

use std::time::Duration;

use jiff::SignedDuration;
use maint_core::shutdown::Ending;
use maint_engine::request::Outcome;
use serde_json::json;

use super::{IGNORED, PHOTOS, Shape};
use crate::apiserver::{ObjectKey, object};
use crate::clock::sleep;
use crate::cluster::{HostFault, NODE_SERVICE};
use crate::faults::FaultKind;
use crate::invariants::views::{boot_id, label, node_of, phase};
use crate::random::Random;
use crate::scenarios::round::{POLL_INTERVAL, START_ADVICE, end, maintenances};
use crate::scenarios::{Person, Simulation};

const NODES: [&str; 3] = ["n1", "n2", "n3"];
/// The node of the run.
const TARGET: &str = "n3";
/// A pod that is created while another waits for its disk.
const NEWCOMER: &str = "newcomer";
/// The deadline of the command.
const DEADLINE_SECONDS: u32 = 600;
/// How often the user looks whether a run has reached its phase.
const MAX_POLLS: usize = 300;
/// Longer than maint waits for a node.
const LONG_PAUSE: Duration = Duration::from_mins(15);
/// The taint that passes.
const PRESSURE: &str = "node.kubernetes.io/disk-pressure";

pub(super) struct User<'a> {
    sim: &'a Simulation,
    shape: &'a Shape,
    person: Person<'a>,
    random: Random,
}

impl<'a> User<'a> {
    pub(super) fn new(sim: &'a Simulation, shape: &'a Shape) -> Self {
        Self { sim, shape, person: Person::new(sim, "person"), random: Random::new(sim.plan.seed ^ 0x0ff0_0ff0) }
    }

    /// Whether the fault is enabled. It then counts as injected.
    fn injects(&self, kind: FaultKind) -> bool {
        let is_enabled = self.shape.faults.contains(&kind);
        if is_enabled {
            self.sim.record_fault(kind, false);
            self.sim.cluster.lock().faults.count_fault(kind);
        }
        is_enabled
    }

    /// Waits until maint knows the cluster, and lets a run reach its phase.
    pub(super) async fn prepare(&self) {
        if self.shape.is_ignored_node_on == Some(false) {
            self.power_off(IGNORED);
        }
        sleep(POLL_INTERVAL).await;
        while !end::unverified(self.sim).is_empty() {
            sleep(POLL_INTERVAL).await;
        }
        sleep(Duration::from_secs(70)).await;

        if self.injects(FaultKind::RestartedServices) {
            self.replace_services().await;
        }
        let Some(wanted) = self.shape.run else { return };
        match &self.sim.kureds {
            Some(kureds) => kureds.require(TARGET, true),
            None => self.person.request_reboot("n3-asked", TARGET).await,
        }
        for _ in 0..MAX_POLLS {
            if maintenances(self.sim).iter().any(|run| [wanted, "Succeeded"].contains(&phase(run))) {
                return;
            }
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// As an upgrade does.
    async fn replace_services(&self) {
        let pods: Vec<_> = self.sim.cluster.lock().store.all("", "pods").cloned().collect();
        let is_service = |pod: &serde_json::Value| {
            matches!(label(pod, "app"), Some(NODE_SERVICE | "longhorn-manager")) && node_of(pod) != IGNORED
        };
        for pod in pods.iter().filter(|pod| is_service(pod)) {
            self.person
                .delete(&format!("/api/v1/namespaces/{}/pods/{}", object::namespace(pod), object::name(pod)))
                .await;
        }
        sleep(Duration::from_secs(15)).await;
    }

    /// Returns when the applications may run again, and all nodes are on.
    pub(super) async fn power_cycle(&mut self) {
        let home = self.node_of_photos();
        if self.shut_down().await {
            let cordoned = self.change_while_stopped(home.as_deref()).await;
            let loose = home.clone().filter(|_| self.shape.faults.contains(&FaultKind::LooseDisk));
            let mut order = NODES;
            order.rotate_left(self.random.one_of([0, 1, 2]));
            order.swap(0, self.random.one_of([0, 1]));

            match self.injects(FaultKind::OneByOne) {
                true => self.restart_one_by_one(order, loose.as_deref()).await,
                false => self.restart_together(order, loose.as_deref()).await,
            }
            self.undo_changes(&cordoned, home.as_deref()).await;
            if let Some(node) = loose {
                self.mount_disk_later(&node).await;
            }
        }

        while self.person.is_shut_down() {
            // Only a rollout excuses the service.
            if self.shape.faults.contains(&FaultKind::RolloutWhileStopped) && self.person.was_told(START_ADVICE) {
                drop(self.person.start_and_answer(false).await);
            }
            sleep(POLL_INTERVAL).await;
        }
        self.sim.with(|world, _, now| {
            (world.settings().clock_error, world.settings().status_lag) = (None, Duration::ZERO);
            world.power_on(IGNORED, now);
        });
    }

    /// Whether the nodes can be switched off. Otherwise the user has undone the shutdown.
    async fn shut_down(&self) -> bool {
        if self.person.shut_down(DEADLINE_SECONDS).await == Outcome::Ended(Ending::Stopped) {
            return true;
        }
        while self.person.start().await.is_err() {
            sleep(POLL_INTERVAL).await;
        }
        false
    }

    /// `home` is the node of the pod with a host path. Returns the nodes that the user has cordoned.
    async fn change_while_stopped(&mut self, home: Option<&str>) -> Vec<&'static str> {
        if self.injects(FaultKind::RolloutWhileStopped) {
            let strategy = self.random.one_of(["Recreate", "RollingUpdate"]);
            self.sim.with(|_, inner, _| {
                inner.store.edit(&ObjectKey::new("apps", "deployments", "default", PHOTOS), |deployment| {
                    deployment["spec"]["strategy"] = json!({"type": strategy});
                    object::annotate(&mut deployment["spec"]["template"], "kubectl.kubernetes.io/restartedAt", "now");
                });
            });
        }
        if let Some(node) = home
            && self.injects(FaultKind::PassingTaint)
        {
            self.set_pressure(node, true);
        }

        let mut cordoned = Vec::new();
        if self.injects(FaultKind::CordonedWhileOff) {
            for node in NODES {
                self.person.set_cordon(node, true).await;
                cordoned.extend(self.person.has_cordoned(node).then_some(node));
            }
        }
        cordoned
    }

    async fn undo_changes(&mut self, cordoned: &[&str], home: Option<&str>) {
        for node in cordoned {
            self.pause(&[3, 60, 300]).await;
            self.person.set_cordon(node, false).await;
        }
        if let Some(node) = home
            && self.shape.faults.contains(&FaultKind::PassingTaint)
        {
            self.pause(&[100, 400, 900]).await;
            self.set_pressure(node, false);
        }
    }

    fn set_pressure(&self, node: &str, is_on: bool) {
        self.sim.with(|_, inner, _| {
            inner.store.edit(&ObjectKey::node(node), |node| {
                let mut taints = node["spec"]["taints"].as_array().cloned().unwrap_or_default();
                taints.retain(|taint| taint["key"] != PRESSURE);
                taints.extend(is_on.then(|| json!({"key": PRESSURE, "effect": "NoSchedule"})));
                node["spec"]["taints"] = json!(taints);
            });
        });
    }

    async fn restart_one_by_one(&mut self, order: [&str; 3], loose: Option<&str>) {
        for node in order {
            self.power_off(node);
            self.pause(&[10, 60, 200]).await;
            self.power_on(node, loose).await;
            self.pause(&[5, 120, 900]).await;
        }
    }

    async fn restart_together(&mut self, order: [&str; 3], loose: Option<&str>) {
        for node in order {
            self.power_off(node);
            self.pause(&[0, 5, 90]).await;

            // With its only server off, the command would not reach the API.
            let has_api = !self.shape.has_one_server || node != "n1";
            if node == order[0] && has_api && self.injects(FaultKind::RepeatsShutdown) {
                self.person.shut_down(DEADLINE_SECONDS / 4).await;
            }
        }
        self.pause(&[20, 700]).await;

        let [first, second, last] = order;
        self.power_on(second, loose).await;
        self.power_on(first, loose).await;
        if self.injects(FaultKind::SecondCut) {
            self.pause(&[20, 100]).await;
            self.power_off(first);
            self.power_off(second);
            self.pause(&[20, 700]).await;
            self.power_on(first, loose).await;
            self.power_on(second, loose).await;
        }

        if self.injects(FaultKind::StaysOff) {
            sleep(LONG_PAUSE).await;
        }
        self.power_on(last, loose).await;
    }

    /// The user mounts the disk after a while. A pod that only the scheduler can place must have started by then.
    async fn mount_disk_later(&self, node: &str) {
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": NEWCOMER, "namespace": "default"},
            "spec": {"containers": [{"name": "main", "image": "job"}]}, "status": {"phase": "Pending"}});
        self.sim.with(|_, inner, now| inner.store.seed(pod, now));
        sleep(LONG_PAUSE).await;

        // Otherwise the simulation does not finish, and so fails.
        let key = ObjectKey::pod("default", NEWCOMER);
        while self.sim.object(&key).is_some_and(|pod| node_of(&pod).is_empty()) {
            sleep(POLL_INTERVAL).await;
        }
        self.person.delete(&format!("/api/v1/namespaces/default/pods/{NEWCOMER}")).await;
        self.sim.with(|_, inner, _| inner.store.remove(&HostFault::NoDisk.key(node)));
        self.sim.with(|_, inner, _| crate::cluster::restart_with_disk(&mut inner.store, node));
    }

    fn node_of_photos(&self) -> Option<String> {
        let inner = self.sim.cluster.lock();
        let mut nodes =
            inner.store.all("", "pods").filter(|pod| label(pod, "app") == Some(PHOTOS)).map(|pod| node_of(pod));
        nodes.find(|node| !node.is_empty()).map(str::to_owned)
    }

    async fn pause(&mut self, seconds: &[u64]) {
        sleep(Duration::from_secs(self.random.pick(seconds).unwrap_or(0))).await;
    }

    fn power_off(&self, node: &str) {
        self.sim.with(|world, inner, now| {
            let boot = inner.store.object(&ObjectKey::node(node)).map(|node| boot_id(node).to_owned());
            inner.trace.truth.switched_off.extend(boot);
            world.power_off(inner, node, now);
        });
    }

    /// `loose` is the node that returns without its disk.
    async fn power_on(&mut self, node: &str, loose: Option<&str>) {
        let error = SignedDuration::from_hours(self.random.one_of([-8, -8, 2]));
        let error = (error, Duration::from_secs(self.random.one_of([20, 45, 150])));
        let lag = Duration::from_secs(self.random.one_of([5, 15, 45]));
        let clock_error = self.injects(FaultKind::WrongClock).then_some(error);
        let status_lag = if self.injects(FaultKind::LaggingStatuses) { lag } else { Duration::ZERO };
        let lacks_disk = loose == Some(node) && self.injects(FaultKind::LooseDisk);

        self.sim.with(|world, inner, now| {
            (world.settings().clock_error, world.settings().status_lag) = (clock_error, status_lag);
            if lacks_disk {
                inner.store.seed(HostFault::NoDisk.object(node), now);
            }
        });
        self.sim.with(|world, _, now| world.power_on(node, now));
        self.pause(&[6, 10, 30]).await;
    }
}
