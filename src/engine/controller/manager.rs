//! Finds the Maintenances that need work, starts a reconciler for each, and wakes the reconcilers on changes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use maint_core::api::v1alpha1::Maintenance;
use maint_core::config::Settings;
use maint_core::run::LeaderPlacement;
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;
use tracing::Instrument as _;

use super::dns::DnsWatch;
use super::drain::Drain;
use super::evictions::Evictions;
use super::hook_calls::HookCalls;
use super::maintenances::CurrentRuns;
use super::outbox::{Dispatcher, Outbox};
use super::pods::PodWatch;
use super::recorder::{Recorder, Sinks};
use super::review::{Review, Uncounted};
use super::run_reads::RunReads;
use super::run_state::SharedRunState;
use super::watch::{WatchEvent, WatchTarget, Watches, watch};
use super::{Ports, Reconciler, ReconcilerEnd};
use crate::execute::WriteError;
use crate::leader::LeaseGuard;
use crate::runtime::Env;

/// Interval between lists of the Maintenances when no watch event arrives.
const RESYNC_INTERVAL: Duration = Duration::from_secs(30);
/// Minimum interval between lists with several runs, so that those that are requested or end together cause one.
const MIN_LIST_INTERVAL: Duration = Duration::from_millis(100);
/// Delay after a failed list.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Why the controller stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ControllerEnd {
    /// The Lease was lost.
    LeaseLost,
    /// A Maintenance carries the term of a newer leader.
    Superseded,
    /// A run needs another leader, because this pod is on its node. All reconcilers have stopped.
    HandOver,
    /// Shutdown was requested. All reconcilers have stopped.
    Stopped,
}

/// Starts and wakes reconcilers while this replica holds the Lease.
pub struct Controller {
    /// Access to the cluster.
    pub ports: Arc<Ports>,
    /// The watches that wake the controller; `None` if watching is unavailable.
    pub watches: Option<Arc<dyn Watches>>,
    /// A wake-up at each opening of a window; `None` in a simulation. No decision depends on it.
    pub ticks: Option<Arc<Notify>>,
    /// Time and tasks.
    pub env: Env,
    /// The Lease guard.
    pub guard: LeaseGuard,
    /// The settings.
    pub settings: Arc<Settings>,
    /// Dispatches notifications.
    pub dispatcher: Arc<Dispatcher>,
    /// Where this pod runs, if known.
    pub placement: Option<LeaderPlacement>,
    /// The destinations of Events and observations.
    pub sinks: Sinks,
}

struct RunningReconciler {
    wake: Arc<Notify>,
    handle: JoinHandle<Option<ReconcilerEnd>>,
    node_watch: Option<JoinHandle<Option<()>>>,
}

impl Controller {
    /// Runs until the Lease is lost or shutdown is requested. All reconcilers have stopped when it returns.
    pub async fn run(self) -> ControllerEnd {
        let lost = self.guard.child_token();
        let stopping = self.env.tasks.stopping();
        let (run_state, finished_signal) = (Arc::new(SharedRunState::default()), Arc::new(Notify::new()));
        let mut running: BTreeMap<String, RunningReconciler> = BTreeMap::new();
        let (changed, mut changes) = mpsc::channel::<String>(256);
        let watching = [self.watch_maintenances(changed), self.watch_locks(Arc::clone(&run_state))];
        let (mut include_finished, mut is_first) = (true, true);
        let mut review = None::<JoinHandle<Option<()>>>;
        let mut next_list = self.env.clock.instant();
        let ended = loop {
            if running.len() > 1 && self.env.clock.instant() < next_list {
                self.env.clock.sleep_until(next_list).await;
            }
            next_list = self.env.clock.instant() + MIN_LIST_INTERVAL;
            include_finished |= self.dispatcher.delivery.has_room_again();
            let wants_all = include_finished && review.as_ref().is_none_or(JoinHandle::is_finished);
            let listed = tokio::select! {
                biased;
                () = lost.cancelled() => break ControllerEnd::LeaseLost,
                () = stopping.cancelled() => break ControllerEnd::Stopped,
                listed = self.list(wants_all) => listed,
            };
            let wait = match listed {
                Ok(CurrentRuns { mut runs, is_complete }) => {
                    let uncounted = if is_first { Some(self.restore_metrics(&runs, is_complete)) } else { None };
                    is_first = false;
                    include_finished &= !wants_all;
                    if wants_all && !is_complete {
                        review = Some(self.start_review(&finished_signal, uncounted));
                    }
                    // After the Lease and maint's state were deleted, a finished run can have a higher term. The
                    // election has not seen it, so it would end every leader until their terms reach it.
                    let term = self.guard.term().0;
                    runs.retain(|run| running.contains_key(run.name()) || !self.dispatcher.adopt_if_complete(run));
                    runs.extend(self.sinks.leftovers.take().into_iter().filter(|run| !has_higher_term(run, term)));
                    self.dispatcher.runs.keep_unfinished(&runs);
                    self.start_reconcilers(&runs, &mut running, &run_state, &finished_signal);
                    RESYNC_INTERVAL
                }
                Err(error) => {
                    tracing::warn!(%error, "failed to list Maintenances");
                    RETRY_DELAY
                }
            };
            if let Some(ended) = reap(&mut running).await {
                break ended;
            }
            run_state.prune(self.env.clock.instant());
            tokio::select! {
                biased;
                () = lost.cancelled() => break ControllerEnd::LeaseLost,
                () = stopping.cancelled() => break ControllerEnd::Stopped,
                () = wake_until_unknown(&mut changes, &running) => {}
                () = finished_signal.notified() => {}
                () = tick(self.ticks.as_deref()) => running.values().for_each(|known| known.wake.notify_one()),
                () = self.env.clock.sleep(wait) => {}
            }
        };
        for watching in watching.into_iter().flatten().chain(review) {
            watching.abort();
        }
        for reconciler in running.into_values() {
            if let Some(watching) = &reconciler.node_watch {
                watching.abort();
            }
            reconciler.handle.abort();
            // Wait for the task, because the Lease may be released only after the last guarded request.
            let _ = reconciler.handle.await;
        }
        ended
    }

    async fn list(&self, wants_all: bool) -> Result<CurrentRuns, WriteError> {
        if wants_all {
            return self.ports.maintenances.current().await;
        }
        Ok(CurrentRuns { runs: self.ports.maintenances.unfinished().await?, is_complete: false })
    }

    /// Records the first list of a term, and describes the runs that it may lack.
    fn restore_metrics(&self, listed: &[Maintenance], is_complete: bool) -> Uncounted {
        self.sinks.metrics.update_runs(|runs| {
            runs.is_incomplete = !is_complete;
            runs.restore(listed)
        });
        let except = listed.iter().map(|run| run.name().to_owned()).collect();
        Uncounted { before: self.env.clock.now(), except, after: String::new() }
    }

    fn start_review(&self, found: &Arc<Notify>, uncounted: Option<Uncounted>) -> JoinHandle<Option<()>> {
        let review = Review {
            ports: Arc::clone(&self.ports),
            clock: self.env.clock.clone(),
            dispatcher: Arc::clone(&self.dispatcher),
            metrics: Arc::clone(&self.sinks.metrics),
            leftovers: Arc::clone(&self.sinks.leftovers),
            found: Arc::clone(found),
        };
        self.env.tasks.spawn(review.run(uncounted))
    }

    fn start_reconcilers(
        &self,
        maintenances: &[Maintenance],
        running: &mut BTreeMap<String, RunningReconciler>,
        run_state: &Arc<SharedRunState>,
        finished_signal: &Arc<Notify>,
    ) {
        for maintenance in maintenances {
            let Some(name) = maintenance.metadata.name.clone() else { continue };
            if running.contains_key(&name) {
                continue;
            }
            self.ports.observe.track_run(&name);
            run_state.on_request();
            let (wake, evictions) = (Arc::new(Notify::new()), Evictions::default());
            let reconciler = Reconciler {
                name: name.clone(),
                ports: Arc::clone(&self.ports),
                guard: self.guard.clone(),
                clock: self.env.clock.clone(),
                settings: Arc::clone(&self.settings),
                wake: Arc::clone(&wake),
                run_state: Arc::clone(run_state),
                seen: run_state.changes(),
                reads: RunReads::default(),
                is_pending: false,
                waiting: None,
                permit: None,
                outbox: Outbox::new(Arc::clone(&self.dispatcher), name.clone(), Arc::clone(&wake)),
                placement: self.placement.clone(),
                recorder: Recorder::new(self.sinks.clone()),
                drain: Drain::new(
                    evictions.clone(),
                    PodWatch::new(self.watches.clone(), maintenance.spec.node_name.clone()),
                    Arc::clone(&self.sinks.steering),
                ),
                dns: DnsWatch::new(self.watches.clone(), self.settings.coredns.namespace.clone()),
                downtime: maint_core::run::DowntimeTracker::default(),
                rejection: None,
                target: None,
                hook_calls: HookCalls::new(Arc::clone(&wake)),
            };
            let (run_state, finished_signal) = (Arc::clone(run_state), Arc::clone(finished_signal));
            let (node, term) = (&maintenance.spec.node_name, self.guard.term().0);
            let span = tracing::info_span!(parent: None, "run", maintenance = name, node, term);
            let (ports, ended) = (Arc::clone(&self.ports), name.clone());
            let handle = self.env.tasks.spawn(async move {
                let end = Box::pin(reconciler.run().instrument(span)).await;
                ports.observe.track_run(&ended);
                run_state.on_end();
                // Wake the manager, so that it removes this task or restarts it.
                finished_signal.notify_one();
                end
            });
            let watching = self.watch_node(&maintenance.spec.node_name, Arc::clone(&wake), evictions);
            running.insert(name, RunningReconciler { wake, handle, node_watch: watching });
        }
    }

    fn watch_maintenances(&self, changed: mpsc::Sender<String>) -> Option<JoinHandle<Option<()>>> {
        let watches = self.watches.clone()?;
        let clock = self.env.clock.clone();
        Some(self.env.tasks.spawn(async move {
            let mut known = BTreeMap::new();
            watch(&*watches, &clock, &WatchTarget::Maintenances, |event| {
                // Ignore the reconciler's own status writes. Each would cause a full refresh, which could write again
                // and loop forever. Annotations do count: they hold kured's query and the users' stops.
                let WatchEvent { name, gone, revision, annotations, .. } = event;
                let seen = (revision, annotations);
                // A full queue means that the manager is already awake. The next watch reports the name again.
                if known.get(&name) != Some(&seen) && changed.try_send(name.clone()).is_ok() {
                    known.insert(name.clone(), seen);
                }
                if gone {
                    known.remove(&name);
                }
            })
            .await;
        }))
    }

    /// Wakes all reconcilers when any DaemonSet annotation changes, because the key of kured's lock is configurable.
    /// The sooner a lock is observed, the sooner `go` is withdrawn.
    fn watch_locks(&self, run_state: Arc<SharedRunState>) -> Option<JoinHandle<Option<()>>> {
        let watches = self.watches.clone()?;
        let clock = self.env.clock.clone();
        Some(self.env.tasks.spawn(async move {
            let mut known = BTreeMap::new();
            watch(&*watches, &clock, &WatchTarget::DaemonSets, |set| {
                let WatchEvent { name, annotations, .. } = set;
                // The first event for a DaemonSet is not a change. The reconcilers read the initial state themselves.
                if known.get(&name).is_some_and(|before| *before != annotations) {
                    run_state.on_lock_change();
                }
                known.insert(name, annotations);
            })
            .await;
        }))
    }

    fn watch_node(&self, node: &str, wake: Arc<Notify>, evictions: Evictions) -> Option<JoinHandle<Option<()>>> {
        let watches = self.watches.clone()?;
        let clock = self.env.clock.clone();
        let node = WatchTarget::Node(node.to_owned());
        Some(self.env.tasks.spawn(async move {
            let mut known = None;
            watch(&*watches, &clock, &node, |changed| {
                let WatchEvent { uid, gone, revision, annotations, node, .. } = changed;
                let cordoned = node.unschedulable && !gone;
                let seen = Some((uid, gone, revision, annotations, node));
                if known != seen {
                    // The first event is not a change. The reconciler reads the initial state itself.
                    let is_first = std::mem::replace(&mut known, seen).is_none();
                    if !cordoned {
                        evictions.withdraw();
                    }
                    if !is_first {
                        wake.notify_one();
                    }
                }
            })
            .await;
        }))
    }
}

/// Whether a leader with a higher term than `term` wrote the run's status.
fn has_higher_term(run: &Maintenance, term: i64) -> bool {
    run.status.as_ref().is_some_and(|status| status.term > term)
}

/// Wakes the reconcilers of changed Maintenances. Returns when one has no reconciler, which needs a list.
async fn wake_until_unknown(changes: &mut mpsc::Receiver<String>, running: &BTreeMap<String, RunningReconciler>) {
    let mut is_unknown = false;
    while !is_unknown || !changes.is_empty() {
        let Some(name) = changes.recv().await else { return std::future::pending().await };
        match running.get(&name) {
            Some(known) => known.wake.notify_one(),
            None => is_unknown = true,
        }
    }
}

/// Waits for the next tick, or forever if there are no ticks.
async fn tick(ticks: Option<&Notify>) {
    match ticks {
        Some(ticks) => ticks.notified().await,
        None => std::future::pending().await,
    }
}

/// Removes finished reconcilers. Returns the reason if one of them requires the controller to stop.
async fn reap(running: &mut BTreeMap<String, RunningReconciler>) -> Option<ControllerEnd> {
    let finished: Vec<String> = running
        .iter()
        .filter(|(_, reconciler)| reconciler.handle.is_finished())
        .map(|(name, _)| name.clone())
        .collect();
    for name in finished {
        let Some(reconciler) = running.remove(&name) else { continue };
        if let Some(watching) = reconciler.node_watch {
            watching.abort();
        }
        match reconciler.handle.await {
            Ok(Some(ReconcilerEnd::Superseded)) => return Some(ControllerEnd::Superseded),
            Ok(Some(ReconcilerEnd::LeaseLost) | None) => return Some(ControllerEnd::LeaseLost),
            Ok(Some(ReconcilerEnd::HandOver)) => return Some(ControllerEnd::HandOver),
            Ok(Some(end)) => tracing::debug!(record = name, ?end, "reconciler finished"),
            // A panic ends only that reconciler. The next list restarts it.
            Err(error) => tracing::error!(record = name, %error, "reconciler panicked"),
        }
    }
    None
}
