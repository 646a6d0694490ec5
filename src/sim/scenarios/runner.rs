//! The runner that all families share: setup, replicas, main loop and result.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use futures_util::future::OptionFuture;
use jiff::{SignedDuration, Timestamp};
use maint_core::config::Settings;
use maint_engine::notify::NotificationSender;
use serde_json::Value;

use super::inject::{applications, canary, daemons, home_apps, kernels, readiness, workloads};
use super::kured::{KUREDS, NODES};
use super::query_service::QueryService;
use super::{FakeReceiver, FinalState, Plan, REPLICAS, Transport, defaults, replica, replica_pods, start_time};
use crate::apiserver::ObjectKey;
use crate::apiserver::http::{Cluster, Inner};
use crate::clock::{Clock, sleep};
use crate::cluster::{self, SharedWorld, World};
use crate::fakes::driver::kured::Kureds;
use crate::fakes::kured::settings::Settings as Flags;
use crate::faults::{Chances, FaultKind, Faults};
use crate::invariants::{self, History, Objects, Rules, Violation};
use crate::trace::Step;
use crate::typed::Decoded;

/// A step of the setup that has access to the API server's state.
pub type Hook<'a, T = ()> = Box<dyn FnOnce(&mut Inner, Timestamp) -> T + 'a>;

/// The durations that differ between families.
#[derive(Debug, Clone, Copy)]
pub struct Timing {
    /// How long the cluster settles before the replicas and the script start.
    pub warm_up: Duration,
    /// A simulation whose script has not finished by then is stopped.
    pub limit: Duration,
    /// How long the service may take to notice a change: the maximum age of its facts plus the time for a write.
    pub notice: SignedDuration,
}

/// What a simulation starts with.
pub struct Setup<'a> {
    /// The settings of the service.
    pub settings: Settings,
    /// The start time.
    pub begin: Timestamp,
    /// Creates the initial objects.
    pub prepare: Hook<'a>,
    /// Creates the controllers and kubelets for those objects.
    pub world: Hook<'a, World>,
    /// The nodes that the replicas' pods start on. `None` runs the replicas outside the cluster.
    pub replica_nodes: Option<[&'static str; 2]>,
    /// Whether the replicas' pods tolerate the cordon.
    pub replicas_tolerate_cordon: bool,
    /// kured's flags and the nodes whose sentinel exists from the start. `None` runs without kured.
    pub kured: Option<(Flags, &'a [&'static str])>,
    /// Warm-up and limits.
    pub timing: Timing,
}

impl<'a> Setup<'a> {
    /// The defaults: no kured, replicas outside the cluster, and a limit of 30 minutes.
    pub(super) fn new(plan: &Plan, mut settings: Settings, prepare: impl FnOnce(&mut Inner, Timestamp) + 'a) -> Self {
        let (seed, mut timing) = (plan.seed, defaults::timing());
        for fault in &plan.workload_faults {
            fault.adjust_timing(&mut timing);
        }
        settings.drain.steer |= plan.steers;
        applications::configure(plan, &mut settings);
        home_apps::configure(plan, &mut settings);
        if super::inject::hosts::KINDS.iter().any(|kind| plan.conditions.contains(kind)) {
            settings.image = Some("sim.invalid/maint:1".to_owned());
            // Nights with kured otherwise have no privileged pods, which turns the examination off.
            if !settings.action.pod.enabled {
                settings.action.pod = defaults::pod_action();
            }
        }
        if settings.image.is_none() && settings.action.pod.enabled {
            settings.gates.insert(maint_core::api::GateId::Host, maint_core::api::Policy::Off);
        }
        if plan.conditions.contains(&super::inject::endpoints::KIND) {
            settings.canary.enabled = true;
            "sim.invalid/maint:1".clone_into(&mut settings.canary.image);
        }
        if plan.surge.is_some() {
            settings.drain.enable_surge();
        }
        Self {
            settings,
            begin: start_time(),
            prepare: Box::new(prepare),
            world: Box::new(move |inner, now| World::new(seed, timing, &inner.store, now)),
            replica_nodes: None,
            replicas_tolerate_cordon: false,
            kured: None,
            timing: Timing {
                warm_up: Duration::from_secs(20),
                limit: Duration::from_secs(1800),
                notice: SignedDuration::from_secs(30),
            },
        }
    }
}

/// The result of a simulation. `E` is the family's view of the final state.
#[derive(Debug)]
pub struct SimulationResult<E = FinalState> {
    /// The final state.
    pub end: E,
    /// Whether the script finished within the time limit.
    pub finished: bool,
    /// The violated invariants.
    pub violations: Vec<Violation>,
    /// The writes of each replica, including those that never arrived.
    pub writes: BTreeMap<String, u64>,
    /// The hash of the trace.
    pub hash: u64,
    /// How often each request fault was applied, to any client.
    pub hits: BTreeMap<&'static str, u64>,
    /// How often each fault of the catalog took effect.
    pub kinds: BTreeMap<FaultKind, u64>,
    /// The simulated duration in seconds.
    pub seconds: i64,
    /// The history, for further checks.
    pub history: History,
    /// The number of objects that the typed transport decoded.
    pub decoded: u64,
    /// The injected events, in order.
    pub injected: Vec<(Timestamp, FaultKind)>,
}

impl<E> SimulationResult<E> {
    /// The trace, one line per step.
    pub fn log(&self) -> Vec<String> {
        self.history.steps.iter().map(Step::line).collect()
    }
}

/// The state from which the invariants are checked.
pub(crate) struct Baseline {
    objects: Objects,
    pub(super) at: Timestamp,
}

/// A running simulation.
pub struct Simulation {
    /// The cluster.
    pub cluster: Arc<Cluster>,
    /// The world.
    pub world: SharedWorld,
    /// How maint and users reach the cluster.
    pub transport: Transport,
    /// The decode cache of the typed transport.
    pub(super) decoded: Arc<Decoded>,
    /// The settings of the service.
    pub settings: Arc<Settings>,
    /// The settings as edited by a user. They apply to processes that start afterwards.
    pub(super) edited: Mutex<Option<Arc<Settings>>>,
    /// The notification receiver.
    pub mail: FakeReceiver,
    /// The receivers beside it, if a family has any.
    pub(super) other_receivers: OnceLock<Vec<Arc<dyn NotificationSender>>>,
    /// The health endpoints of each replica's latest process.
    pub(crate) health: Mutex<BTreeMap<&'static str, Arc<maint_engine::serve::Health>>>,
    /// Whether the replicas run in pods of the cluster.
    pub in_cluster: bool,
    /// Whether those pods tolerate the cordon.
    pub(super) replicas_tolerate_cordon: bool,
    /// The plan.
    pub plan: Plan,
    /// The listeners for kured's queries. `None` without kured.
    pub doors: Option<QueryService>,
    /// The fake kured of each node, if the setup has kured.
    pub(super) kureds: Option<Arc<Kureds<QueryService>>>,
    /// The injected events, in order.
    injected: Mutex<Vec<(Timestamp, FaultKind)>>,
    /// How often the main loop has ended. The processes of a later one get other identities.
    pub(super) restarts: AtomicU64,
    timing: Timing,
}

impl Simulation {
    /// Builds the cluster. Nothing runs yet.
    pub(super) fn new(transport: Transport, setup: Setup<'_>, plan: &Plan) -> Arc<Self> {
        let cluster = Cluster::new(plan.seed, Clock::starting_at(setup.begin), NODES.len());
        let world = {
            let (mut inner, now) = (cluster.lock(), cluster.clock().now());
            (setup.prepare)(&mut inner, now);
            for fault in &plan.workload_faults {
                fault.prepare(&mut inner, now);
            }
            if readiness::KINDS.iter().any(|kind| plan.conditions.contains(kind)) {
                readiness::prepare(&mut inner, plan.seed.is_multiple_of(2), now);
            }
            applications::prepare(plan, &mut inner, now);
            home_apps::prepare(plan, &mut inner, now);
            canary::prepare(plan, &mut inner, now);
            if plan.conditions.contains(&kernels::KIND) {
                inner.store.seed(kernels::application_of(plan.seed), now);
            }
            for set in daemons::objects(plan) {
                inner.store.seed(set, now);
            }
            if let Some(surge) = plan.surge {
                surge.prepare(&mut inner, now);
            }
            for (name, node) in REPLICAS.iter().zip(setup.replica_nodes.into_iter().flatten()) {
                inner.store.seed(replica_pods::pod(name, Some(node), setup.replicas_tolerate_cordon), now);
            }
            Arc::new(Mutex::new((setup.world)(&mut inner, now)))
        };
        let kured = setup.kured.map(|(flags, sentinels)| {
            let doors = QueryService::new(Arc::clone(&cluster), plan.seed);
            let nodes: Vec<&str> =
                NODES.iter().chain(sentinels.iter().filter(|node| !NODES.contains(node))).copied().collect();
            let kureds = Kureds::new(Arc::clone(&cluster), Arc::clone(&world), &nodes, flags, doors.clone(), plan.seed);
            for node in sentinels {
                kureds.require(node, true);
            }
            (doors, kureds)
        });
        let (doors, kureds) = kured.unzip();
        Arc::new(Self {
            cluster,
            world,
            transport,
            decoded: Arc::default(),
            settings: Arc::new(setup.settings),
            edited: Mutex::default(),
            mail: FakeReceiver::default(),
            other_receivers: OnceLock::new(),
            health: Mutex::default(),
            in_cluster: setup.replica_nodes.is_some(),
            replicas_tolerate_cordon: setup.replicas_tolerate_cordon,
            plan: plan.clone(),
            doors,
            kureds,
            injected: Mutex::default(),
            restarts: AtomicU64::new(0),
            timing: setup.timing,
        })
    }

    /// Runs until the script finishes or the time limit is reached. Needs a single-threaded runtime with paused time.
    pub(super) async fn run<E>(
        self: &Arc<Self>,
        script: impl Future<Output = ()>,
        end: impl FnOnce(&History) -> E,
    ) -> SimulationResult<E> {
        let baseline = self.start();
        let finished = tokio::select! {
            biased;
            () = Box::pin(self.drive(script)) => true,
            () = sleep(self.timing.limit) => false,
        };
        self.stopped();
        self.finish(baseline, finished, end)
    }

    /// Cleans up after the main loop. The listeners belong to processes that no longer run.
    pub(super) fn stopped(&self) {
        for name in REPLICAS {
            self.doors.iter().for_each(|doors| doors.close(name));
        }
        self.restarts.fetch_add(1, Ordering::Relaxed);
    }

    /// Enables the plan's request faults and records the baseline.
    pub(crate) fn start(&self) -> Baseline {
        let (plan, mut inner) = (&self.plan, self.cluster.lock());
        let enabled = |chances: &Chances| chances.clone().only(|_| !plan.chaos.is_zero());
        inner.faults = Faults::seeded(plan.seed, enabled(&plan.chances), &[&REPLICAS[..], &KUREDS].concat());
        inner.faults.on_evictions(enabled(&plan.evictions));
        for (client, k, fault) in &plan.script {
            inner.faults.on_write(client, *k, *fault);
        }
        inner.record_network(self.cluster.clock().now());
        drop(inner);
        self.baseline()
    }

    /// The current state, as the start of a history.
    pub(super) fn baseline(&self) -> Baseline {
        Baseline { objects: self.cluster.lock().store.snapshot(), at: self.cluster.clock().now() }
    }

    /// The main loop. Runs the cluster, kured and, after the warm-up, the replicas until the script finishes.
    pub(crate) async fn drive(self: &Arc<Self>, script: impl Future<Output = ()>) {
        let replicas = async {
            let [first, second] = REPLICAS.map(|name| replica::supervise(Arc::clone(self), name));
            tokio::join!(biased; first, second);
        };
        let edits = async {
            OptionFuture::from(self.plan.surge.map(|surge| surge.disturb(self))).await;
            std::future::pending::<()>().await;
        };
        let service = async {
            sleep(self.timing.warm_up).await;
            tokio::select! {
                biased;
                () = replicas => {}
                () = edits => {}
                () = script => {}
            }
        };
        tokio::select! {
            biased;
            () = cluster::drive(Arc::clone(&self.cluster), Arc::clone(&self.world)) => {}
            Some(()) = OptionFuture::from(self.kureds.clone().map(Kureds::run)) => {}
            () = service => {}
        }
    }

    /// Takes the steps out of the trace, checks the invariants and collects the result.
    pub(crate) fn finish<E>(
        &self,
        baseline: Baseline,
        finished: bool,
        end: impl FnOnce(&History) -> E,
    ) -> SimulationResult<E> {
        let rules = Rules::of(&self.settings, baseline.at);
        self.check(rules, baseline, finished, end)
    }

    /// Like [`Self::finish`], with rules that do not follow from the settings alone.
    pub(super) fn check<E>(
        &self,
        rules: Rules,
        baseline: Baseline,
        finished: bool,
        end: impl FnOnce(&History) -> E,
    ) -> SimulationResult<E> {
        let steps = self.cluster.lock().trace.take();
        let mut truth = self.cluster.lock().trace.truth.take();
        truth.attempts = self.mail.take_sent();
        let history = History { initial: baseline.objects, steps, notifications: self.mail.notifications(), truth };
        let rules = Rules {
            kured_queries: self.kureds.is_some(),
            notice: self.timing.notice,
            secrets: vec![replica::SECRET.to_owned()],
            ..rules
        };
        let end = end(&history);
        let inner = self.cluster.lock();
        SimulationResult {
            end,
            finished,
            violations: [invariants::check_all(&rules, &history), invariants::check_rest(&rules, &history)].concat(),
            writes: REPLICAS.map(|name| (name.to_owned(), inner.faults.writes(name))).into(),
            hash: inner.trace.hash(),
            hits: inner.faults.hits().clone(),
            kinds: workloads::count_hits(&self.plan.workload_faults, &history, inner.faults.kinds()),
            seconds: self.cluster.clock().now().duration_since(baseline.at).as_secs(),
            history,
            decoded: self.decoded.count(),
            injected: self.injected.lock().unwrap_or_else(PoisonError::into_inner).clone(),
        }
    }

    /// Adds an injected event to the timeline. `took_effect` also counts it as a hit.
    pub(super) fn record_fault(&self, kind: FaultKind, took_effect: bool) {
        let now = self.cluster.clock().now();
        self.injected.lock().unwrap_or_else(PoisonError::into_inner).push((now, kind));
        if took_effect {
            self.cluster.lock().count_fault(kind);
        }
    }

    /// The settings for a process that starts now.
    pub(super) fn current_settings(&self) -> Arc<Settings> {
        Arc::clone(self.edited.lock().unwrap_or_else(PoisonError::into_inner).as_ref().unwrap_or(&self.settings))
    }

    /// Changes the world from outside. Changes that the world does not trace get their own step, so that the invariant
    /// checks see them.
    pub fn with<T>(&self, act: impl FnOnce(&mut World, &mut Inner, Timestamp) -> T) -> T {
        let mut world = self.world.lock().unwrap_or_else(PoisonError::into_inner);
        let (mut inner, now) = (self.cluster.lock(), self.cluster.clock().now());
        let (revision, steps) = (inner.store.revision(), inner.trace.steps().len());
        let result = act(&mut world, &mut inner, now);
        inner.record_network(now);
        if inner.store.revision() != revision && inner.trace.steps().len() == steps {
            let mut step = Step::act("outside", now);
            step.changes = inner.store.changes_after(revision).unwrap_or_default();
            inner.trace.push(step);
        }
        result
    }

    /// The current state of an object.
    pub fn object(&self, key: &ObjectKey) -> Option<Arc<Value>> {
        self.cluster.lock().store.object(key).cloned()
    }
}
