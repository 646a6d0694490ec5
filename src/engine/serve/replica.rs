//! One replica of the service, running against a real or a simulated cluster.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use jiff::Timestamp;
use maint_core::api::SourceId;
use maint_core::config::Settings;
use maint_core::run::{self, LeaderPlacement};
use maint_core::state;
use maint_core::state::election::{InvalidTiming, Term};
use maint_core::state::receivers::ReceiverKeys;
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;
use tracing::Instrument as _;

use super::Health;
use crate::controller::{
    Controller, ControllerEnd, Dispatcher, Monitor, Ports, Receipts, ReceiverChecks, ReportContext, Reporter, Sinks,
    StateWriter, TaintWriter, Watches,
};
use crate::execute::Reports;
use crate::leader::{Candidacy, Leadership, LeaseGuard, LeaseStore, Release, start_election};
use crate::metrics::Metrics;
use crate::notify::{Delivery, EventSink, Events, KnownRuns, NotificationSender, OutageNotifier};
use crate::ports::Wanted;
use crate::runtime::Env;

/// The timeout for releasing the Lease.
const RESIGN_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a leader that steps down waits for deliveries in progress and records their results.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(20);
/// How often a standby reads the runs, to know of those on its own node and of those that an API outage interrupts.
const OWN_NODE_CHECK_INTERVAL: Duration = Duration::from_secs(30);
/// How long that check may delay joining the election.
const FIRST_CHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a leader waits after four or more unclaimed hand-overs in a row.
const HAND_OVER_PAUSE: Duration = Duration::from_secs(600);

/// A replica and its dependencies.
pub struct Replica {
    /// Time, tasks, randomness.
    pub env: Env,
    /// The settings.
    pub settings: Arc<Settings>,
    /// Access to facts, fenced writes and Maintenances.
    pub ports: Arc<Ports>,
    /// The Lease.
    pub lease: Arc<dyn LeaseStore>,
    /// Watches that wake the controller, if available.
    pub watches: Option<Arc<dyn Watches>>,
    /// Stores the reports of windows, post-checks and sweeps. `None` disables reports.
    pub reports: Option<Arc<dyn Reports>>,
    /// Posts Events while this replica is the leader. `None` disables Events.
    pub events: Option<Arc<dyn EventSink>>,
    /// Wakes the controller when a window opens. With `None` the controller relies on its own timer.
    pub ticks: Option<Arc<Notify>>,
    /// The notification receivers.
    pub receivers: Vec<Arc<dyn NotificationSender>>,
    /// The name of this replica's pod or process.
    pub pod: String,
    /// The node that this replica runs on, if known.
    pub node: Option<String>,
    /// The state behind the health endpoints.
    pub health: Arc<Health>,
}

/// Why a replica ended. The process exits with it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReplicaEnd {
    /// A Maintenance has a higher term than the Lease that this replica holds.
    Overtaken,
    /// The replica was shut down. The Lease was released or is left to expire.
    Stopped(Option<Release>),
    /// The leader election task ended unexpectedly.
    ElectionFailed,
}

impl Replica {
    /// Runs until the replica is shut down. A leader that loses the Lease stops its tasks and stands by.
    /// Fails if the leader election settings are invalid.
    pub fn run(self) -> BoxFuture<'static, Result<ReplicaEnd, InvalidTiming>> {
        // Boxing compiles the leader's tasks here, instead of in each crate that awaits them.
        Box::pin(self.lead_or_stand_by())
    }

    async fn lead_or_stand_by(self) -> Result<ReplicaEnd, InvalidTiming> {
        let Self { env, settings, ports, lease, watches, reports, events, ticks, receivers, pod, node, health } = self;
        let (version, config_hash) = (env!("CARGO_PKG_VERSION"), settings.hash());
        tracing::info!(version, config_hash, mode = settings.mode.as_str(), pod, node, "starting");
        health.metrics().set_config_hash(config_hash);
        let dispatcher = Dispatcher::new(Delivery::with_receivers(&env, receivers.into()), &settings);
        let runs = dispatcher.runs.clone();
        // The election takes a released Lease at its first read, so decide this first. When in doubt, abstain.
        let declines = env.clock.timeout(FIRST_CHECK_TIMEOUT, read_runs(&ports, &runs, node.as_deref())).await;
        let mut abstaining = declines.ok().flatten().unwrap_or(true);
        let candidacy = start_election(&env, lease, &settings.election, &pod, abstaining)?;
        let lease_lost = Arc::new(Notify::new());
        let outages = OutageNotifier {
            env: env.clone(),
            settings: Arc::clone(&settings),
            pod,
            runs: runs.clone(),
            delivery: dispatcher.delivery.separate(&env),
            lease_lost: Arc::clone(&lease_lost),
        };
        drop(env.tasks.spawn(outages.run(candidacy.availability())));
        let metrics = health.metrics();
        let leader =
            LeaderContext { env: env.clone(), settings, ports, watches, reports, events, ticks, dispatcher, metrics };
        let wanted = Wanted { sources: BTreeSet::from([SourceId::ConfigMaps]), target: None, all_paths: false };
        let stored = leader.ports.observe.observe(&wanted).await;
        leader.dispatcher.delivery.mark_added(state::receivers::added(&stored, &leader.settings));
        restore_term(&leader.ports, state::term_of(&stored, &leader.settings), &candidacy).await;
        drop(stored);
        let stopping = env.tasks.stopping();
        let mut leadership = candidacy.leadership();
        let mut handed_over_in: Option<Term> = None;
        let mut unclaimed: u32 = 0;
        let mut followed = None;
        let mut next_check = env.clock.instant();
        loop {
            let now = leadership.borrow_and_update().clone();
            health.set_leadership(&now);
            match now {
                Leadership::Leading(guard) => {
                    let span = tracing::info_span!("leader", term = guard.term().0);
                    let reacquired = handed_over_in.map(Term::next) == Some(guard.term());
                    unclaimed = if reacquired { unclaimed.saturating_add(1) } else { 0 };
                    let placement = node.clone().map(|node| own_placement(node, unclaimed, env.clock.now()));
                    return Ok(match Box::pin(leader.lead(&guard, placement).instrument(span)).await {
                        ControllerEnd::HandOver => {
                            handed_over_in = Some(guard.term());
                            abstaining = hand_over(&env, &candidacy).await;
                            continue;
                        }
                        ControllerEnd::Stopped => resign(&env, &candidacy).await,
                        ControllerEnd::Superseded if guard.check(Duration::ZERO).is_ok() => ReplicaEnd::Overtaken,
                        ControllerEnd::Superseded | ControllerEnd::LeaseLost => {
                            guard.ended().await;
                            lease_lost.notify_one();
                            continue;
                        }
                    });
                }
                Leadership::Resigned => return Ok(ReplicaEnd::Stopped(None)),
                Leadership::Following { holder } if holder != followed => {
                    tracing::info!(leader = holder, "standing by");
                    followed = holder;
                }
                Leadership::Unknown | Leadership::Lost(_) | Leadership::Following { .. } => {}
            }
            tokio::select! {
                biased;
                () = stopping.cancelled() => return Ok(resign(&env, &candidacy).await),
                changed = leadership.changed() => if changed.is_err() {
                    return Ok(ReplicaEnd::ElectionFailed);
                },
                () = env.clock.sleep_until(next_check), if needs_runs(&runs, node.as_deref()) => {
                    next_check = env.clock.instant() + OWN_NODE_CHECK_INTERVAL;
                    let declines = read_runs(&leader.ports, &runs, node.as_deref()).await;
                    abstaining = update_abstention(&candidacy, declines, abstaining).await;
                }
            }
        }
    }
}

/// The dependencies of the leader's tasks.
struct LeaderContext {
    env: Env,
    settings: Arc<Settings>,
    ports: Arc<Ports>,
    watches: Option<Arc<dyn Watches>>,
    reports: Option<Arc<dyn Reports>>,
    events: Option<Arc<dyn EventSink>>,
    ticks: Option<Arc<Notify>>,
    dispatcher: Arc<Dispatcher>,
    metrics: Arc<Metrics>,
}

impl LeaderContext {
    /// Runs the leader's tasks. When this returns, no task that depends on the lease is still running.
    async fn lead(&self, guard: &LeaseGuard, placement: Option<LeaderPlacement>) -> ControllerEnd {
        self.ports.observe.start_term();
        let (events, event_task) = match self.events.clone() {
            Some(poster) => {
                let (events, task) = Events::start(&self.env, poster);
                (events, Some(task))
            }
            None => (Events::disabled(), None),
        };
        let (receiver_keys, polled_keys) = mpsc::channel(1);
        let (metrics, run_changed) = (Arc::clone(&self.metrics), Arc::default());
        let (pending_state, steering) = (Arc::default(), Arc::default());
        let aside =
            Sinks { events, pending_state, receiver_keys, metrics, run_changed, steering, leftovers: Arc::default() };
        let taint_writer = TaintWriter {
            ports: Arc::clone(&self.ports),
            clock: self.env.clock.clone(),
            guard: guard.clone(),
            settings: Arc::clone(&self.settings),
            steering: Arc::clone(&aside.steering),
        };
        let taint_task = self.env.tasks.spawn(taint_writer.run());
        let state_writer = StateWriter {
            ports: Arc::clone(&self.ports),
            clock: self.env.clock.clone(),
            guard: guard.clone(),
            settings: Arc::clone(&self.settings),
            sinks: aside.clone(),
        };
        let state_task = self.env.tasks.spawn(state_writer.run());
        let delivery = self.dispatcher.delivery.clone();
        self.metrics.start_term(guard.term().0, Arc::clone(&self.settings), self.env.clock.clone(), delivery);
        let reporting = self.start_reporting(guard, &aside, placement.clone());
        let notifying = self.start_notifying(guard, polled_keys);
        let controller = Controller {
            ports: Arc::clone(&self.ports),
            watches: self.watches.clone(),
            ticks: self.ticks.clone(),
            env: self.env.clone(),
            guard: guard.clone(),
            settings: Arc::clone(&self.settings),
            dispatcher: Arc::clone(&self.dispatcher),
            placement,
            sinks: aside,
        };
        let ended = controller.run().await;
        for task in event_task.into_iter().chain(reporting).chain(notifying).chain([state_task, taint_task]) {
            task.abort();
            let _ = task.await;
        }
        if matches!(ended, ControllerEnd::HandOver | ControllerEnd::Stopped)
            && Box::pin(self.env.clock.timeout(FLUSH_TIMEOUT, self.receipts(guard).flush())).await.is_err()
        {
            tracing::warn!("cannot record all deliveries; the next leader may repeat a notification");
        }
        self.dispatcher.clear();
        self.metrics.end_term();
        tracing::info!(?ended, "stopped leading");
        ended
    }

    fn receipts(&self, guard: &LeaseGuard) -> Receipts {
        Receipts {
            ports: Arc::clone(&self.ports),
            reports: self.reports.clone(),
            guard: guard.clone(),
            clock: self.env.clock.clone(),
            delivery: self.dispatcher.delivery.clone(),
        }
    }

    /// Starts the tasks that record deliveries, check the receivers and maintain silences.
    fn start_notifying(&self, guard: &LeaseGuard, polled: mpsc::Receiver<ReceiverKeys>) -> [JoinHandle<Option<()>>; 3] {
        let (receipts, dispatcher) = (self.receipts(guard), Arc::clone(&self.dispatcher));
        let (settings, clock) = (Arc::clone(&self.settings), self.env.clock.clone());
        let checks = ReceiverChecks {
            ports: Arc::clone(&self.ports),
            guard: guard.clone(),
            clock: clock.clone(),
            settings: Arc::clone(&settings),
            delivery: dispatcher.delivery.clone(),
        };
        let silencing = async move {
            if let Some(silences) = &dispatcher.silences {
                silences.run(&settings, &clock).await;
            }
        };
        let tasks = &self.env.tasks;
        [tasks.spawn(async move { receipts.run().await }), tasks.spawn(checks.run(polled)), tasks.spawn(silencing)]
    }

    /// Starts the tasks that write reports.
    fn start_reporting(
        &self,
        guard: &LeaseGuard,
        aside: &Sinks,
        placement: Option<LeaderPlacement>,
    ) -> Vec<JoinHandle<Option<()>>> {
        let Some(reports) = self.reports.clone() else { return Vec::new() };
        let (ports, settings) = (Arc::clone(&self.ports), Arc::clone(&self.settings));
        let context = ReportContext {
            reports,
            guard: guard.clone(),
            clock: self.env.clock.clone(),
            dispatcher: Arc::clone(&self.dispatcher),
        };
        let reporter =
            Reporter { ports: Arc::clone(&ports), context: context.clone(), settings: Arc::clone(&settings) };
        let mut tasks = vec![self.env.tasks.spawn(reporter.run())];
        if settings.monitor.is_enabled() || settings.retention.days > 0 || !settings.breaker.is_off() {
            let (watches, sinks) = (self.watches.clone(), aside.clone());
            tasks.push(self.env.tasks.spawn(Monitor { ports, context, settings, watches, placement, sinks }.run()));
        } else {
            let steering = Arc::clone(&aside.steering);
            tasks.push(self.env.tasks.spawn(crate::controller::poll_requests(ports, context, settings, steering)));
        }
        tasks
    }
}

/// Describes the leader's placement. `unclaimed` counts the hand-overs in a row after which it reacquired the Lease.
fn own_placement(node: String, unclaimed: u32, now: Timestamp) -> LeaderPlacement {
    let pause = match unclaimed {
        0 => Duration::ZERO,
        // A healthy replica declines too, if its last check found a request that the leader did not expect.
        // One that has stalled for a few minutes must get another offer before the run rolls back.
        1..=3 => OWN_NODE_CHECK_INTERVAL,
        _ => HAND_OVER_PAUSE,
    };
    LeaderPlacement { node, hand_over_from: now.checked_add(pause).unwrap_or(Timestamp::MAX) }
}

/// Releases the Lease and leaves it to other replicas. This replica still takes a Lease that no other replica renews.
async fn hand_over(env: &Env, candidacy: &Candidacy) -> bool {
    let abstaining = candidacy.abstain(true).await.is_ok();
    let released = env.clock.timeout(RESIGN_TIMEOUT, candidacy.release()).await;
    tracing::info!(?released, "released the Lease: a run on this replica's node needs another leader");
    abstaining
}

/// Leaves a released Lease to other replicas while a run on this replica's node is active. Keeps the previous state if
/// the Maintenances cannot be read.
async fn update_abstention(candidacy: &Candidacy, declines: Option<bool>, before: bool) -> bool {
    let Some(now) = declines else { return before };
    if now != before && candidacy.abstain(now).await.is_err() {
        return before;
    }
    now
}

/// A standby outside the cluster reads the runs only until those of its last term have ended.
fn needs_runs(runs: &KnownRuns, node: Option<&str>) -> bool {
    node.is_some() || !runs.all().is_empty()
}

/// Updates the known runs. Returns whether one on this replica's node is active, or `None` if they cannot be read.
async fn read_runs(ports: &Ports, runs: &KnownRuns, node: Option<&str>) -> Option<bool> {
    if !needs_runs(runs, node) {
        return Some(false);
    }
    let unfinished = ports.maintenances.unfinished().await.ok()?;
    runs.replace(&unfinished);
    Some(node.is_some_and(|node| run::declines_lease(&unfinished, node)))
}

/// Passes the highest stored term to the election, because a deleted Lease would restart at a low term. If the terms
/// cannot be read, each Maintenance's fence still rejects a leader with a lower term.
async fn restore_term(ports: &Ports, persisted: Option<i64>, candidacy: &Candidacy) {
    let in_records = match ports.maintenances.current().await {
        Ok(current) => current.runs.iter().filter_map(|run| run.status.as_ref()).map(|status| status.term).max(),
        Err(error) => {
            tracing::warn!(%error, "cannot read the terms of the Maintenances");
            None
        }
    };
    if let Some(highest) = persisted.max(in_records) {
        let _ = candidacy.known_term(Term(highest)).await;
    }
}

async fn resign(env: &Env, candidacy: &Candidacy) -> ReplicaEnd {
    let released = env.clock.timeout(RESIGN_TIMEOUT, candidacy.resign()).await;
    ReplicaEnd::Stopped(released.ok().and_then(Result::ok))
}
