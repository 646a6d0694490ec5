//! The fake cluster in virtual time: kubelets, scheduler, controllers, operators and reboots.
//!
//! Pure reducers decide which events a change triggers (`observe`) and what each event writes ([`ClusterEvent`]). This
//! module keeps the event queue and applies the writes to the store. Simultaneous events fire in insertion order, so
//! simulations are deterministic.

mod autoscaler;
mod canary;
mod cnpg;
mod controllers;
mod crashes;
mod deployments;
pub mod fixture;
mod garbage;
mod hosts;
mod images;
pub mod jobs;
pub mod longhorn;
pub mod needs;
mod nodes;
mod observe;
mod operator;
mod pods;
mod scheduler;
mod settings;

use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::Poll;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

pub use canary::{DNS_DENIAL, denial_key};
pub use crashes::CRASH_LOG;
pub use deployments::{HASH_LABEL, controller_uid, template_hash};
pub use hosts::{
    DATA_DISK, HostFault, KERNEL_SENSITIVE, bad_kernel, has_reboot_file, reboot_file, restart_with_disk,
    runs_bad_kernel, runs_without_disk,
};
pub use images::LARGE_IMAGE;
pub use images::{has_large_image, lacks_image};
pub(crate) use nodes::next_version;
pub use nodes::{K3S_LABEL, installed_k3s};
pub use scheduler::{has_room, satisfies_anti_affinity};
pub use settings::{Outage, Settings};

use self::longhorn::Longhorn;
use crate::apiserver::http::{Cluster, Inner};
use crate::apiserver::{Context, DeleteOptions, ObjectKey, Store, object};
use crate::random::Random;
use crate::trace::Step;

/// Namespace of action pods.
pub const ACTION_NAMESPACE: &str = "maint-actions";
/// Annotation of a pod that reboots its node.
pub const ACTION_ANNOTATION: &str = "maint.dev/reboot-action";
/// Environment variable with the boot ID that the action pod expects.
pub const ACTION_BOOT_ID: &str = "EXPECTED_BOOT_ID";
/// Annotation: seconds from binding to Ready.
pub const START_ANNOTATION: &str = "sim.maint.dev/start-seconds";
/// Annotation: seconds from deletion to the end of the containers.
pub const STOP_ANNOTATION: &str = "sim.maint.dev/stop-seconds";

/// Annotation: seconds from deletion until a pod's finalizers are removed. Without it, they are never removed.
pub const FINALIZER_ANNOTATION: &str = "sim.maint.dev/finalizer-seconds";
/// Annotation of a pod that stays Terminating until its node reboots.
pub const STUCK_ANNOTATION: &str = "sim.maint.dev/stuck";
/// Annotation of a node whose etcd member is a non-voting learner.
pub const LEARNER_ANNOTATION: &str = "sim.maint.dev/learner";
/// Annotation of a StatefulSet whose operator moves the primary: seconds from the cordon of its node to the move.
pub const SWITCHOVER_ANNOTATION: &str = "sim.maint.dev/switchover-seconds";
/// The label that holds the role of each pod in such a StatefulSet.
pub const ROLE_LABEL: &str = "role";
/// The name of the DaemonSet that [`Outage::NodeService`] breaks.
pub const NODE_SERVICE: &str = "node-local-dns";
/// How soon work that an [`Outage`] prevents is tried again.
const RETRY: Duration = Duration::from_secs(2);

/// A scheduled event.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClusterEvent {
    /// A kubelet renews its lease.
    Kubelet(String),
    /// The node lifecycle controller checks all nodes.
    Monitor,
    /// The etcd leader checks its members.
    Etcd,
    /// A node comes back from a reboot.
    Boot(String),
    /// The kubelet of a node that has booted updates the statuses of its pods.
    PodStatuses(String),
    /// k3s listens on a node, ahead of its API server.
    ServerStarting(String),
    /// The API server of a node comes back.
    ServerUp(String),
    /// The EndpointSlice `default/kubernetes` is updated.
    ServerSlice,
    /// A node's taints are updated to match its cordon and readiness.
    Taints(String),
    /// The scheduler binds pending pods.
    Schedule,
    /// A pod with this uid becomes Ready.
    Start(ObjectKey, String),
    /// The container of the pod with this UID crashes.
    Crash(ObjectKey, String),
    /// The pod with this UID terminates.
    Stop(ObjectKey, String),
    /// The finalizers of the pod with this UID are removed.
    Free(ObjectKey, String),
    /// An operator reconciles its StatefulSet.
    Operator(ObjectKey),
    /// The action pod with this UID runs its action.
    Act(ObjectKey, String),
    /// A controller reconciles its Deployment, ReplicaSet, StatefulSet or DaemonSet.
    Workload(ObjectKey),
    /// The ReplicaSet controller notices new labels on a pod without a controller.
    Orphan(ObjectKey),
    /// The Job controller reconciles the Job of a hook.
    Job(ObjectKey),
    /// The disruption controller reconciles all budgets.
    Budgets,
    /// The EndpointSlice controller reconciles all Services.
    Slices,
    /// The autoscaler controller reconciles all HorizontalPodAutoscalers.
    Autoscalers,
    /// The garbage collectors remove objects whose owner or node is gone.
    Garbage,
    /// Longhorn reconciles its nodes and volumes.
    Longhorn,
    /// CloudNativePG reconciles one of its clusters.
    Database(ObjectKey),
    /// k3s runs again on a node that stayed up.
    Restarted(String),
}

/// A write that a reducer requests.
#[derive(Debug, Clone, PartialEq)]
pub enum Write {
    /// Replaces an object.
    Put(ObjectKey, Value),
    /// Creates an object.
    Create(Value),
    /// Creates an object, or replaces the given top-level fields of an existing one, except its metadata.
    Apply(Value),
    /// Removes an object immediately.
    Remove(ObjectKey),
    /// Deletes a pod with a grace period of 0.
    End(ObjectKey),
    /// A graceful deletion.
    Delete(ObjectKey),
    /// A node's kubelet goes down or comes up.
    Kubelet(String, bool),
    /// The API servers of a node go down or come up.
    Servers(String, bool),
    /// The API servers of a node respond with 503 until they come up.
    ServersStarting(String),
    /// Schedules an event after a delay.
    Later(Duration, ClusterEvent),
}

/// The simulation state outside the store.
#[derive(Debug, Clone)]
pub struct State {
    /// Timings and behavior options.
    pub settings: Settings,
    /// Nodes that are down.
    pub down: BTreeSet<String>,
    /// Nodes whose API server is down.
    pub servers_down: BTreeSet<String>,
    /// Nodes that have booted, and whose pods still have the statuses of the boot before.
    pub lagging: BTreeSet<String>,
    /// By node, the error of its clock and when that is set.
    pub wrong_clocks: BTreeMap<String, (SignedDuration, Timestamp)>,
    /// Action pods (by node) whose reboot is under way.
    pub acting: BTreeMap<String, ObjectKey>,
    /// By node, the content of the sentinel file that a pod has created.
    pub sentinels: BTreeMap<String, String>,
    /// By node, when its pull of [`LARGE_IMAGE`] began.
    pub pulls: BTreeMap<String, Timestamp>,
    /// The random source for names and boot IDs.
    pub random: Random,
    /// The Longhorn model, if active. Without it, Longhorn objects stay as the scenario sets them.
    pub longhorn: Option<Longhorn>,
    /// The model as last written to the store.
    longhorn_published: Option<Longhorn>,
}

impl State {
    /// What the clock of a node shows. Leases do not use it, because the fake node controller judges them by their times.
    fn clock_of(&self, node: &str, now: Timestamp) -> Timestamp {
        let error = self.wrong_clocks.get(node).filter(|(_, set_at)| now < *set_at);
        error.map_or(now, |(error, _)| now + *error)
    }
}

/// The fake cluster components and their event queue.
#[derive(Debug)]
pub struct World {
    state: State,
    queue: BTreeMap<(Timestamp, u64), ClusterEvent>,
    waiting: BTreeSet<ClusterEvent>,
    sequence: u64,
    cursor: u64,
}

impl World {
    /// Creates a world and schedules the initial events for all objects in the store.
    pub fn new(seed: u64, settings: Settings, store: &Store, now: Timestamp) -> Self {
        let state = State {
            settings,
            down: BTreeSet::new(),
            servers_down: BTreeSet::new(),
            lagging: BTreeSet::new(),
            wrong_clocks: BTreeMap::new(),
            acting: BTreeMap::new(),
            sentinels: BTreeMap::new(),
            pulls: BTreeMap::new(),
            random: Random::new(seed),
            longhorn: None,
            longhorn_published: None,
        };
        let mut world =
            Self { state, queue: BTreeMap::new(), waiting: BTreeSet::new(), sequence: 0, cursor: store.revision() };
        for due in [ClusterEvent::Monitor, ClusterEvent::Etcd, ClusterEvent::ServerSlice] {
            world.schedule(now, Duration::ZERO, due);
        }
        for (key, object) in store.snapshot() {
            for (delay, due) in observe::triggered_events(&key, None, Some(&object), &world.state.settings) {
                world.schedule(now, delay, due);
            }
        }
        world
    }

    /// The settings, which may be changed at any time.
    pub const fn settings(&mut self) -> &mut Settings {
        &mut self.state.settings
    }

    /// Activates the Longhorn model. Its kinds must already be registered.
    pub fn install(&mut self, longhorn: Longhorn, now: Timestamp) {
        self.state.longhorn = Some(longhorn);
        self.schedule(now, Duration::ZERO, ClusterEvent::Longhorn);
    }

    /// The Longhorn model, if active. Changes reach the store at its next reconcile.
    pub const fn longhorn(&mut self) -> Option<&mut Longhorn> {
        self.state.longhorn.as_mut()
    }

    /// Whether a node is down.
    pub fn is_down(&self, node: &str) -> bool {
        self.state.down.contains(node)
    }

    /// The error with which the clock of a node has booted, and when it is set.
    pub fn clock_error(&self, node: &str) -> Option<(SignedDuration, Timestamp)> {
        self.state.wrong_clocks.get(node).copied()
    }

    /// Whether a node has a sentinel file that a pod has created.
    pub fn has_sentinel(&self, node: &str) -> bool {
        self.state.sentinels.contains_key(node)
    }

    /// Removes that file, as a reboot does.
    pub fn remove_sentinel(&mut self, node: &str) {
        self.state.sentinels.remove(node);
    }

    /// When the next event is due.
    pub fn next_due(&self) -> Option<Timestamp> {
        self.queue.keys().next().map(|(at, _)| *at)
    }

    fn schedule(&mut self, now: Timestamp, delay: Duration, due: ClusterEvent) {
        // Duplicates are unnecessary, because reducers read the current state when they fire.
        if self.waiting.insert(due.clone()) {
            let delay = SignedDuration::try_from(delay).unwrap_or(SignedDuration::MAX);
            let at = now.checked_add(delay).unwrap_or(Timestamp::MAX);
            self.sequence += 1;
            self.queue.insert((at, self.sequence), due);
        }
    }

    /// Schedules events for the changes since the last call. After a compaction, rescans all objects.
    fn observe(&mut self, store: &Store, now: Timestamp) {
        let changes = store.changes_after(self.cursor);
        self.cursor = store.revision();
        let follow: Vec<(Duration, ClusterEvent)> = match changes {
            Some(changes) => changes
                .iter()
                .flat_map(|change| {
                    let (before, after) = (change.before.as_deref(), change.after.as_deref());
                    observe::triggered_events(&change.key, before, after, &self.state.settings)
                })
                .collect(),
            None => store
                .snapshot()
                .iter()
                .flat_map(|(key, object)| observe::triggered_events(key, None, Some(object), &self.state.settings))
                .collect(),
        };
        for (delay, due) in follow {
            self.schedule(now, delay, due);
        }
    }

    /// Observes changes, then fires the next event that is due by `now`. Returns whether there was one.
    pub fn step(&mut self, inner: &mut Inner, now: Timestamp) -> bool {
        self.observe(&inner.store, now);
        let Some(entry) = self.queue.first_entry() else { return false };
        if entry.key().0 > now {
            return false;
        }
        let due = entry.remove();
        self.waiting.remove(&due);
        let writes = fire(&mut self.state, &inner.store, &due, now);
        self.apply(inner, &due, writes, now);
        true
    }

    /// Reboots a node, which returns with a new boot ID after `down`. Does nothing if the node is already down.
    pub fn reboot(&mut self, inner: &mut Inner, node: &str, down: Duration, now: Timestamp) {
        if self.is_down(node) {
            return;
        }
        let due = ClusterEvent::Boot(node.to_owned());
        let leave = self.state.settings.server_leave;
        let mut writes = nodes::power_off(&mut self.state, node, leave);
        writes.push(Write::Later(down, due.clone()));
        self.apply(inner, &due, writes, now);
    }

    /// Restarts k3s on a node. The kubelet and API server are unavailable for `down`; containers and the boot ID are
    /// unaffected.
    pub fn restart_k3s(&mut self, inner: &mut Inner, node: &str, down: Duration, now: Timestamp) {
        let (due, leave) = (ClusterEvent::Restarted(node.to_owned()), self.state.settings.server_leave);
        let mut writes = nodes::stop_k3s(&mut self.state, node, leave);
        let listens = down.saturating_sub(self.state.settings.server_lag);
        writes.push(Write::Later(listens, ClusterEvent::ServerStarting(node.to_owned())));
        writes.push(Write::Later(down, due.clone()));
        self.apply(inner, &due, writes, now);
    }

    /// Powers a node off until [`Self::power_on`], even during a reboot.
    pub fn power_off(&mut self, inner: &mut Inner, node: &str, now: Timestamp) {
        let boot = ClusterEvent::Boot(node.to_owned());
        self.queue.retain(|_, due| *due != boot);
        self.waiting.remove(&boot);
        let crash = self.state.settings.server_crash;
        let writes = nodes::power_off(&mut self.state, node, crash);
        self.apply(inner, &boot, writes, now);
    }

    /// Renews the nodes' Leases after a time in which the world did not run, before the node controller sees their age.
    pub fn resume(&mut self, inner: &mut Inner, now: Timestamp) {
        let nodes: Vec<String> = inner.store.all("", "nodes").map(|node| object::name(node).to_owned()).collect();
        for due in nodes.into_iter().map(ClusterEvent::Kubelet) {
            let writes = fire(&mut self.state, &inner.store, &due, now);
            self.apply(inner, &due, writes, now);
        }
    }

    /// Ends the running containers of the pods with this label `app`, if the settings make them crash.
    pub fn crash(&mut self, inner: &Inner, application: &str, now: Timestamp) {
        for pod in inner.store.all("", "pods").filter(|pod| pod["metadata"]["labels"]["app"] == application) {
            let key = ObjectKey::pod(object::namespace(pod), object::name(pod));
            self.schedule(now, Duration::ZERO, ClusterEvent::Crash(key, object::uid(pod).to_owned()));
        }
    }

    /// Brings a node back with a new boot ID.
    pub fn power_on(&mut self, node: &str, now: Timestamp) {
        self.schedule(now, Duration::ZERO, ClusterEvent::Boot(node.to_owned()));
    }

    fn apply(&mut self, inner: &mut Inner, due: &ClusterEvent, writes: Vec<Write>, now: Timestamp) {
        let before = inner.store.revision();
        for write in writes {
            match write {
                Write::Put(key, object) => {
                    inner.store.replace(&key, object);
                }
                Write::Create(object) if is_rejected(&self.state, &object) => self.schedule(now, RETRY, due.clone()),
                Write::Create(object) => create(&mut inner.store, object, now),
                Write::Apply(object) => upsert(&mut inner.store, object, now),
                Write::Remove(key) => {
                    inner.store.remove(&key);
                }
                Write::End(key) => delete(&mut inner.store, &key, Some(0), now),
                Write::Delete(key) => delete(&mut inner.store, &key, None, now),
                Write::Kubelet(node, up) => {
                    if matches!(due, ClusterEvent::Act(..)) {
                        inner.trace.record_reboot(&node);
                    }
                    if up {
                        inner.kubelets_down.remove(&node);
                    } else {
                        inner.kubelets_down.insert(node);
                    }
                    inner.record_network(now);
                }
                Write::Servers(node, up) => {
                    for server in inner.servers.iter_mut().filter(|server| server.node.as_deref() == Some(&*node)) {
                        (server.down, server.is_starting) = (!up, false);
                        server.watch_epoch += 1;
                    }
                    inner.record_network(now);
                    inner.store.wake_all();
                }
                Write::ServersStarting(node) => {
                    for server in inner.servers.iter_mut().filter(|server| server.node.as_deref() == Some(&*node)) {
                        server.is_starting = server.down;
                    }
                }
                Write::Later(delay, due) => self.schedule(now, delay, due),
            }
        }
        let changes = inner.store.changes_after(before).unwrap_or_default();
        if !changes.is_empty() {
            let mut step = Step::act("world", now);
            step.path = format!("{due:?}");
            step.changes = changes;
            inner.trace.push(step);
        }
    }
}

fn is_rejected(state: &State, new: &Value) -> bool {
    state.settings.outage == Some(Outage::Admission) && new["kind"] == "Pod" && object::namespace(new) == "default"
}

/// Whether the component that handles an event is down.
const fn is_stopped(state: &State, due: &ClusterEvent) -> bool {
    use ClusterEvent::{Autoscalers, Budgets, Garbage, Job, Schedule, Slices, Taints, Workload};
    if state.settings.stale_endpoints && matches!(due, Slices) {
        return true;
    }
    matches!(
        (state.settings.outage, due),
        (Some(Outage::Scheduler), Schedule)
            | (
                Some(Outage::ControllerManager),
                Workload(_) | Job(_) | Budgets | Slices | Autoscalers | Garbage | Taints(_)
            )
    )
}

fn create(store: &mut Store, object: Value, now: Timestamp) {
    let Some(kind) = store.kinds().of_object(&object).cloned() else { return };
    let namespace = object::namespace(&object).to_owned();
    // On an error (terminating namespace, name taken), the controller retries at its next reconcile.
    let _refused = store.create(&kind, &namespace, object, &Context::new(now, "kube-controller-manager"));
}

fn upsert(store: &mut Store, mut new: Value, now: Timestamp) {
    let Some(kind) = store.kinds().of_object(&new) else { return };
    let key = ObjectKey::new(&kind.group, &kind.resource, object::namespace(&new), object::name(&new));
    let Some(old) = store.object(&key).and_then(|old| old.as_object()) else {
        store.seed(new, now);
        return;
    };
    for (part, value) in old {
        if part == "metadata" || new.get(part).is_none() {
            new[part] = value.clone();
        }
    }
    store.replace(&key, new);
}

fn delete(store: &mut Store, key: &ObjectKey, grace_seconds: Option<i64>, now: Timestamp) {
    let Some(kind) = store.kinds().any_version(&key.resource).cloned() else { return };
    let options = DeleteOptions { grace_seconds, ..DeleteOptions::default() };
    // The object may already be gone.
    let _gone = store.delete(&kind, &key.namespace, &key.name, &options, &Context::new(now, "kubelet"));
}

fn fire(state: &mut State, store: &Store, due: &ClusterEvent, now: Timestamp) -> Vec<Write> {
    if is_stopped(state, due) {
        return vec![Write::Later(RETRY, due.clone())];
    }
    match due {
        ClusterEvent::Kubelet(node) => nodes::kubelet(state, store, node, now),
        ClusterEvent::Monitor => nodes::monitor(state, store, now),
        ClusterEvent::Etcd => nodes::etcd(state, store, now),
        ClusterEvent::Boot(node) => nodes::boot(state, store, node, now),
        ClusterEvent::PodStatuses(node) => nodes::restart_pods(state, store, node, now),
        ClusterEvent::ServerStarting(node) => nodes::server_starting(state, node),
        ClusterEvent::ServerUp(node) => nodes::server_up(state, store, node),
        ClusterEvent::ServerSlice => nodes::server_slice(state, store),
        ClusterEvent::Taints(node) => nodes::taints(store, node, now),
        ClusterEvent::Schedule => scheduler::schedule(store, now),
        ClusterEvent::Start(key, uid) => pods::start(state, store, key, uid, now),
        ClusterEvent::Crash(key, uid) => crashes::crash(state, store, key, uid, now),
        ClusterEvent::Stop(key, uid) => pods::stop(state, store, key, uid),
        ClusterEvent::Free(key, uid) => pods::remove_finalizers(store, key, uid),
        ClusterEvent::Operator(key) => operator::reconcile(store, key),
        ClusterEvent::Act(key, uid) => pods::run_action(state, store, key, uid),
        ClusterEvent::Workload(key) => controllers::workload(state, store, key, now),
        ClusterEvent::Orphan(key) => deployments::offer(store, key),
        ClusterEvent::Job(key) => jobs::reconcile(store, key, now),
        ClusterEvent::Budgets => controllers::budgets(store, now),
        ClusterEvent::Slices => controllers::slices(store),
        ClusterEvent::Autoscalers => autoscaler::reconcile(store, now),
        ClusterEvent::Garbage => garbage::collect(store),
        ClusterEvent::Longhorn => longhorn::reconcile(state, store, now),
        ClusterEvent::Database(key) => cnpg::reconcile(state, store, key, now),
        ClusterEvent::Restarted(node) => nodes::restarted_k3s(state, node),
    }
}

/// A world that a driver and a test share.
pub type SharedWorld = Arc<Mutex<World>>;

/// Runs the world forever, concurrently with the clients. Wakes for each due event and each change.
pub async fn drive(cluster: Arc<Cluster>, world: SharedWorld) {
    let lock = || world.lock().unwrap_or_else(PoisonError::into_inner);
    loop {
        let now = cluster.clock().now();
        let next = {
            let (mut world, mut inner) = (lock(), cluster.lock());
            while world.step(&mut inner, now) {}
            world.next_due()
        };
        let changed = poll_fn(|context| {
            let (world, mut inner) = (lock(), cluster.lock());
            if inner.store.revision() > world.cursor {
                return Poll::Ready(());
            }
            inner.store.wake_on_change(context.waker());
            Poll::Pending
        });
        match next {
            Some(next) => {
                tokio::select! {
                    biased;
                    () = changed => {}
                    () = tokio::time::sleep_until(cluster.clock().instant(next)) => {}
                }
            }
            None => changed.await,
        }
    }
}

#[cfg(test)]
mod tests;
