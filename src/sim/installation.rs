//! Real maint replicas on the simulated cluster, with or without kured.
//!
//! Only the connection is replaced: election, observer, reconcilers, writer and delivery are the production code. The
//! [`Transport`] selects the real client or typed ports. For a given transport, the same seed produces the same trace.

pub mod defaults;
pub mod kured;
pub mod query_service;
pub mod replica;
mod replica_pods;
pub mod transport;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use futures_util::future::OptionFuture;
use jiff::{SignedDuration, Timestamp};
use maint_core::config::Settings;
use maint_engine::notify::NotificationSender;
use serde_json::Value;

pub use replica::FakeReceiver;
pub use transport::Transport;

use crate::apiserver::http::{Cluster, Inner};
use crate::apiserver::{ObjectKey, object};
use crate::clock::{Clock, sleep};
use crate::cluster::{self, SharedWorld, World};
use crate::fakes::driver::kured::Kureds;
use crate::fakes::kured::settings::Settings as Flags;
use crate::faults::{Chances, Faults};
use crate::trace::Step;
use crate::typed::Decoded;
use crate::views::{has_surge_label, is_steering, taints};
use kured::{KUREDS, NODES};
use query_service::QueryService;

/// The replicas.
pub const REPLICAS: [&str; 2] = ["maint-1", "maint-2"];
/// The start time of every simulation.
const START: &str = "2026-11-30T02:00:00Z";

/// The start time as a timestamp.
pub fn start_time() -> Timestamp {
    START.parse().unwrap_or(Timestamp::UNIX_EPOCH)
}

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
    /// The seed for all random choices.
    pub seed: u64,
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
    /// Deletes the pod of a replica that is killed, and creates the next one after this time.
    pub replacement_delay: Option<Duration>,
    /// kured's flags and the nodes whose sentinel exists from the start. `None` runs without kured.
    pub kured: Option<(Flags, &'a [&'static str])>,
    /// Warm-up and limits.
    pub timing: Timing,
}

impl<'a> Setup<'a> {
    /// The defaults: no kured, replicas outside the cluster, and a limit of 30 minutes.
    pub fn new(seed: u64, settings: Settings, prepare: impl FnOnce(&mut Inner, Timestamp) + 'a) -> Self {
        Self {
            seed,
            settings,
            begin: start_time(),
            prepare: Box::new(prepare),
            world: Box::new(move |inner, now| World::new(seed, defaults::timing(), &inner.store, now)),
            replica_nodes: None,
            replicas_tolerate_cordon: false,
            replacement_delay: None,
            kured: None,
            timing: Timing {
                warm_up: Duration::from_secs(20),
                limit: Duration::from_mins(30),
                notice: SignedDuration::from_secs(30),
            },
        }
    }
}

/// The state at the start of a history.
#[derive(Debug, Clone)]
pub struct Baseline {
    /// All objects.
    pub objects: BTreeMap<ObjectKey, Arc<Value>>,
    /// The time.
    pub at: Timestamp,
}

/// The cluster with maint, and with kured if the setup has it.
pub struct Installation {
    /// The cluster.
    pub cluster: Arc<Cluster>,
    /// The world.
    pub world: SharedWorld,
    /// How maint and users reach the cluster.
    pub transport: Transport,
    /// The decode cache of the typed transport.
    pub decoded: Arc<Decoded>,
    /// The settings of the service.
    pub settings: Arc<Settings>,
    /// The settings as edited by a user. They apply to processes that start afterwards.
    pub edited: Mutex<Option<Arc<Settings>>>,
    /// The notification receiver.
    pub mail: FakeReceiver,
    /// The receivers beside it, if a family has any.
    pub other_receivers: OnceLock<Vec<Arc<dyn NotificationSender>>>,
    /// The health endpoints of each replica's latest process.
    pub health: Mutex<BTreeMap<&'static str, Arc<maint_engine::serve::Health>>>,
    /// Whether the replicas run in pods of the cluster.
    pub in_cluster: bool,
    /// Whether those pods tolerate the cordon.
    replicas_tolerate_cordon: bool,
    seed: u64,
    replacement_delay: Option<Duration>,
    /// The listeners for kured's queries. `None` without kured.
    pub doors: Option<QueryService>,
    /// The fake kured of each node, if the setup has kured.
    pub kureds: Option<Arc<Kureds<QueryService>>>,
    /// How often the main loop has ended. The processes of a later one get other identities.
    restarts: AtomicU64,
    /// Warm-up and limits.
    pub timing: Timing,
}

impl Installation {
    /// Builds the cluster. Nothing runs yet.
    pub fn new(transport: Transport, setup: Setup<'_>) -> Arc<Self> {
        let cluster = Cluster::new(setup.seed, Clock::starting_at(setup.begin), NODES.len());
        let world = {
            let (mut inner, now) = (cluster.lock(), cluster.clock().now());
            (setup.prepare)(&mut inner, now);
            for (name, node) in REPLICAS.iter().zip(setup.replica_nodes.into_iter().flatten()) {
                inner.store.seed(replica_pods::pod(name, Some(node), setup.replicas_tolerate_cordon), now);
            }
            Arc::new(Mutex::new((setup.world)(&mut inner, now)))
        };
        let kured = setup.kured.map(|(flags, sentinels)| {
            let doors = QueryService::new(Arc::clone(&cluster), setup.seed);
            let nodes: Vec<&str> =
                NODES.iter().chain(sentinels.iter().filter(|node| !NODES.contains(node))).copied().collect();
            let kureds =
                Kureds::new(Arc::clone(&cluster), Arc::clone(&world), &nodes, flags, doors.clone(), setup.seed);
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
            seed: setup.seed,
            replacement_delay: setup.replacement_delay,
            doors,
            kureds,
            restarts: AtomicU64::new(0),
            timing: setup.timing,
        })
    }

    /// Enables random faults of requests and of evictions, and records the baseline.
    pub fn start(&self, requests: Chances, evictions: Chances) -> Baseline {
        let mut inner = self.cluster.lock();
        inner.faults = Faults::seeded(self.seed, requests, &[&REPLICAS[..], &KUREDS].concat());
        inner.faults.on_evictions(evictions);
        inner.record_network(self.cluster.clock().now());
        drop(inner);
        self.baseline()
    }

    /// The current state, as the start of a history.
    pub fn baseline(&self) -> Baseline {
        Baseline { objects: self.cluster.lock().store.snapshot(), at: self.cluster.clock().now() }
    }

    /// The main loop. Runs the cluster, kured and, after the warm-up, the replicas until the script finishes.
    pub async fn drive(self: &Arc<Self>, script: impl Future<Output = ()>) {
        let replicas = async {
            let [first, second] = REPLICAS.map(|name| replica::supervise(Arc::clone(self), name));
            tokio::join!(biased; first, second);
        };
        let service = async {
            sleep(self.timing.warm_up).await;
            tokio::select! {
                biased;
                () = replicas => {}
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

    /// Cleans up after the main loop. The listeners belong to processes that no longer run.
    pub fn stopped(&self) {
        for name in REPLICAS {
            self.doors.iter().for_each(|doors| doors.close(name));
        }
        self.restarts.fetch_add(1, Ordering::Relaxed);
    }

    /// The settings for a process that starts now.
    pub fn current_settings(&self) -> Arc<Settings> {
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

    /// Whether a pod has maint's label or a node its taint. The leader ends both, also after the last run.
    pub fn has_leftovers(&self) -> bool {
        let store = &self.cluster.lock().store;
        store.all("", "pods").any(|pod| has_surge_label(pod) && !object::is_deleting(pod))
            || store.all("", "nodes").any(|node| taints(node).iter().any(is_steering))
    }
}
