//! Injects conditions: failures that leave running pods alone, but keep the cluster from recovering from a drain.
//!
//! They have their own random sequence and run concurrently with the events, so they do not shift the events of a seed.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::{applications, canary, daemons, endpoints, home_apps, hosts, kernels, readiness, seconds, tenant};
use crate::apiserver::http::Inner;
use crate::apiserver::{ObjectKey, Resource, object};
use crate::clock::sleep;
use crate::cluster::fixture::{self, LONGHORN_NAMESPACE};
use crate::cluster::{NODE_SERVICE, Outage};
use crate::faults::FaultKind;
use crate::invariants::views::{in_flight, label, phase};
use crate::random::Random;
use crate::scenarios::round::{is_active, maintenances, node_of};
use crate::scenarios::{Plan, Simulation, TARGET};

/// How long the only run of a scenario waits for its request, so that a condition can be established before it.
pub const HEAD_START: Duration = Duration::from_secs(100);
/// The most conditions in one simulation, so that it ends within its limit.
const MAX_CONDITIONS: usize = 3;
/// How often a condition looks at the Maintenances.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How many times a condition polls for a drain before it is skipped.
pub(super) const MAX_POLLS: usize = 300;
/// How long a slow drain lasts. The invariants allow maint 45 seconds to notice a change.
const SLOW_DRAIN: Duration = Duration::from_secs(55);

/// Injects the plan's conditions, and reverts them.
pub async fn run(sim: &Simulation) {
    tokio::join!(
        biased;
        run_sequence(sim),
        readiness::run(sim),
        hosts::run(sim),
        endpoints::run(sim),
        canary::run(sim),
        applications::run(sim),
        home_apps::run(sim),
    );
}

/// The conditions that come one after another. Each is reverted before the next.
pub fn in_sequence(plan: &Plan) -> impl Iterator<Item = &FaultKind> {
    plan.conditions
        .iter()
        .filter(|kind| !readiness::KINDS.contains(kind) && !hosts::KINDS.contains(kind) && **kind != endpoints::KIND)
        .filter(|kind| !applications::KINDS.contains(kind) && !home_apps::KINDS.contains(kind))
        .filter(|kind| ![canary::KIND, kernels::KIND, daemons::KIND].contains(kind))
        .take(MAX_CONDITIONS)
}

async fn run_sequence(sim: &Simulation) {
    let random = &mut Random::new(sim.plan.seed ^ 0xc0d1_7105);
    // The first one starts long before a scenario's run, just before it, or during it.
    let mut delay = [0, 0, 85, 100 + random.below(15), 100 + random.below(60)].map(Duration::from_secs);
    for kind in in_sequence(&sim.plan) {
        sleep(random.one_of(delay)).await;
        Condition { sim, kind: *kind, duration: seconds(random, 110, 90) }.inject(random).await;
        delay = [10, 15, 20, 30, 40].map(Duration::from_secs);
    }
}

struct Condition<'a> {
    sim: &'a Simulation,
    kind: FaultKind,
    duration: Duration,
}

impl Condition<'_> {
    async fn inject(&self, random: &mut Random) {
        let other = random.one_of(["n2", "n3"]);
        match self.kind {
            FaultKind::SchedulerDown => {
                self.sim.with(|_, inner, now| {
                    add_missing(inner, fixture::lease("kube-system", "kube-scheduler", Some("n2"), now), now);
                });
                self.outage(Outage::Scheduler).await;
            }
            FaultKind::ControllersDown => self.outage(Outage::ControllerManager).await,
            FaultKind::AdmissionDown => {
                self.with_objects(dead_webhook().to_vec(), self.outage(Outage::Admission)).await;
            }
            FaultKind::NodeServiceDown => {
                self.sim.with(|_, inner, now| restart_node_service(inner, other, now));
                self.outage(Outage::NodeService(other)).await;
            }
            FaultKind::RebuildsOff => {
                let setting = json!({"apiVersion": "longhorn.io/v1beta2", "kind": "Setting", "value": "0", "metadata":
                    {"name": "concurrent-replica-rebuild-per-node-limit", "namespace": LONGHORN_NAMESPACE}});
                self.set_rebuilds(false);
                self.with_objects(vec![setting], self.last()).await;
                self.set_rebuilds(true);
            }
            FaultKind::LonghornUpgrade => {
                let state = random.one_of(["pending", "relocating-engines", "restoring-engines"]);
                self.with_objects(manager_upgrade(random.one_of([TARGET, other]), state).to_vec(), self.last()).await;
            }
            FaultKind::DegradesInDrain => self.degrade_in_drain().await,
            FaultKind::LongTerminating => {
                let node = random.one_of([TARGET, TARGET, other]);
                // A pod that old would have been there when a run started.
                if !maintenances(self.sim)
                    .iter()
                    .any(|maintenance| in_flight(maintenance) && node_of(maintenance) == node)
                {
                    let since = self.sim.cluster.clock().now() - SignedDuration::from_hours(1);
                    self.with_objects(vec![terminating_pod(node, since)], self.last()).await;
                }
            }
            FaultKind::ScaleDown => {
                let taint = random.one_of(["ToBeDeletedByClusterAutoscaler", "karpenter.sh/disrupted"]);
                self.sim.with(|_, inner, _| set_taint(inner, other, taint, true));
                self.last().await;
                self.sim.with(|_, inner, _| set_taint(inner, other, taint, false));
            }
            FaultKind::StartingServer => {
                tokio::select! {
                    biased;
                    () = self.last() => {}
                    () = self.fill_caches(random) => {}
                }
                self.sim.cluster.lock().initializing.clear();
            }
            FaultKind::Tenant => {
                tenant::wait_for_moment(self.sim, random).await;
                tokio::select! {
                    biased;
                    () = self.last() => {}
                    () = tenant::imitate(self.sim, random) => {}
                }
                tenant::leave(self.sim);
            }
            _ => {}
        }
    }

    /// Waits for the duration of the condition. It counts as a hit if it meets an unfinished Maintenance.
    async fn last(&self) {
        self.sim.record_fault(self.kind, false);
        let mut is_hit = false;
        for _ in 0..self.duration.as_secs() {
            if !is_hit && maintenances(self.sim).iter().any(|maintenance| is_active(maintenance)) {
                self.sim.cluster.lock().count_fault(self.kind);
                is_hit = true;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn outage(&self, outage: Outage) {
        self.sim.with(|world, _, _| world.settings().outage = Some(outage));
        self.last().await;
        self.sim.with(|world, _, _| world.settings().outage = None);
    }

    /// Creates objects, and removes them when `wait` has finished.
    async fn with_objects(&self, objects: Vec<Value>, wait: impl Future<Output = ()>) {
        let keys: Vec<ObjectKey> = self
            .sim
            .with(|_, inner, now| objects.into_iter().filter_map(|object| inner.store.seed(object, now)).collect());
        wait.await;
        self.sim.with(|_, inner, _| {
            for key in &keys {
                inner.store.remove(key);
            }
        });
    }

    fn set_rebuilds(&self, rebuilds: bool) {
        self.sim.with(|world, _, _| {
            if let Some(longhorn) = world.longhorn() {
                longhorn.settings.rebuilds = rebuilds;
            }
        });
    }

    /// Leaves the replicas on a node that is being drained as the last ones, while a pod delays the drain.
    async fn degrade_in_drain(&self) {
        let Some(node) = self.wait_for_drain().await else { return };
        self.set_rebuilds(false);
        let now = self.sim.with(|world, _, now| {
            for volume in world.longhorn().into_iter().flat_map(|longhorn| longhorn.volumes.values_mut()) {
                volume.fail_all_but(&node, now);
            }
            now
        });
        tokio::join!(biased; self.last(), self.with_objects(vec![terminating_pod(&node, now)], sleep(SLOW_DRAIN)));
        self.set_rebuilds(true);
    }

    /// The node of the next drain that has not yet evicted its instance manager.
    async fn wait_for_drain(&self) -> Option<String> {
        for _ in 0..MAX_POLLS {
            for maintenance in maintenances(self.sim).iter().filter(|maintenance| phase(maintenance) == "Draining") {
                let manager = ObjectKey::pod(LONGHORN_NAMESPACE, &format!("instance-manager-{}", node_of(maintenance)));
                if self.sim.object(&manager).is_some_and(|pod| !object::is_deleting(&pod)) {
                    return Some(node_of(maintenance).to_owned());
                }
            }
            sleep(POLL_INTERVAL).await;
        }
        None
    }

    /// Lets one API server after another initialize the storage of custom resources, until it is dropped.
    async fn fill_caches(&self, random: &mut Random) {
        loop {
            let server = random.one_of([0, 1, 2]);
            let resources = [("maint.dev", "maintenances"), ("longhorn.io", "volumes"), ("longhorn.io", "replicas")];
            let starting = resources.map(|(group, resource)| (server, Resource::new(group, resource)));
            self.sim.cluster.lock().initializing.extend(starting);
            sleep(Duration::from_millis(random.one_of([300, 1_500, 4_000, 12_000]))).await;
            self.sim.cluster.lock().initializing.clear();
            sleep(seconds(random, 3, 12)).await;
        }
    }
}

/// Creates an object unless it exists.
fn add_missing(inner: &mut Inner, new: Value, now: Timestamp) {
    let Some(kind) = inner.store.kinds().of_object(&new) else { return };
    let key = ObjectKey::new(&kind.group, &kind.resource, object::namespace(&new), object::name(&new));
    if inner.store.object(&key).is_none() {
        inner.store.seed(new, now);
    }
}

/// A webhook for new pods in the namespace `default`, and its Service, which has no endpoints.
pub(crate) fn dead_webhook() -> [Value; 2] {
    let webhook = json!({"name": "policy.example.com", "failurePolicy": "Fail",
        "clientConfig": {"service": {"namespace": "kube-system", "name": "policy"}},
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "default"}},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}]});
    [
        json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration",
            "metadata": {"name": "policy"}, "webhooks": [webhook]}),
        json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "policy", "namespace": "kube-system"},
            "spec": {"clusterIP": "10.43.0.20"}}),
    ]
}

/// A node's instance manager of data engine v2, and its live upgrade.
pub(crate) fn manager_upgrade(node: &str, state: &str) -> [Value; 2] {
    [
        json!({"apiVersion": "longhorn.io/v1beta2", "kind": "InstanceManager",
            "metadata": {"name": format!("instance-manager-v2-{node}"), "namespace": LONGHORN_NAMESPACE},
            "spec": {"nodeID": node, "type": "aio", "dataEngine": "v2"}, "status": {"currentState": "running"}}),
        json!({"apiVersion": "longhorn.io/v1beta2", "kind": "InstanceManagerUpgrade",
            "metadata": {"name": format!("upgrade-{node}"), "namespace": LONGHORN_NAMESPACE},
            "spec": {"nodeID": node}, "status": {"state": state}}),
    ]
}

/// Installs the DNS cache if it is missing, and removes its pod from a node.
fn restart_node_service(inner: &mut Inner, node: &str, now: Timestamp) {
    add_missing(inner, fixture::daemon_set(NODE_SERVICE), now);
    let is_it = |pod: &Value| label(pod, "app") == Some(NODE_SERVICE) && object::text(pod, "/spec/nodeName") == node;
    let name = inner.store.all("", "pods").find(|pod| is_it(pod)).map(|pod| object::name(pod).to_owned());
    if let Some(name) = name {
        inner.store.remove(&ObjectKey::pod("kube-system", &name));
    }
}

/// A pod whose finalizer is never removed.
pub(crate) fn terminating_pod(node: &str, since: Timestamp) -> Value {
    json!({"apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "report", "namespace": "default", "finalizers": ["example.com/report"],
            "deletionTimestamp": object::seconds(since), "deletionGracePeriodSeconds": 0},
        "spec": {"nodeName": node, "containers": [{"name": "main", "image": "report"}]}, "status": {"phase": "Running"}})
}

fn set_taint(inner: &mut Inner, node: &str, key: &str, present: bool) {
    inner.store.edit(&ObjectKey::node(node), |node| {
        let mut taints = node["spec"]["taints"].as_array().cloned().unwrap_or_default();
        taints.retain(|taint| taint["key"] != key);
        taints.extend(present.then(|| json!({"key": key, "effect": "NoSchedule"})));
        node["spec"]["taints"] = json!(taints);
    });
}
