//! The controller: finds the records that need something done, starts a driver for each, and wakes them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use maint_core::api::names;
use maint_core::api::record::Maintenance;
use maint_core::config::Settings;
use maint_core::plan::{self, LeaderPlacement};
use tokio::sync::{Mutex, Notify, mpsc};
use tokio::task::JoinHandle;

use super::dns::DnsWatch;
use super::evictions::Evictions;
use super::outbox::{Dispatcher, Outbox};
use super::pods::PodWatch;
use super::reboot_requests::{RebootRequests, watch_annotations};
use super::recorder::{Recorder, Sinks};
use super::records::Records;
use super::triggers::RequeueTriggers;
use super::watch::{WatchEvent, WatchTarget, Watches, watch};
use super::{Ports, Reconciler, ReconcilerEnd};
use crate::execute::Fenced;
use crate::leader::LeaseGuard;
use crate::ports::Observe;
use crate::runtime::Env;

/// How often the records are listed when no watch wakes the controller.
const RESYNC_INTERVAL: Duration = Duration::from_secs(30);
/// Pause after a list that failed.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Why the controller ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ControllerEnd {
    /// The lease is lost: the process must end.
    LeaseLost,
    /// Another leader's term is in a record: ours is over.
    Superseded,
    /// A run waits for another leader, since our own pod is on its node; no driver is at work any more.
    HandOver,
    /// The tasks were asked to stop; no driver is at work any more.
    Stopped,
}

/// Starts and wakes drivers while the lease holds.
pub struct Controller<O, F, R> {
    /// The world.
    pub ports: Arc<Ports<O, F, R>>,
    /// The watches that wake; none where nothing can be watched.
    pub watches: Option<Arc<dyn Watches>>,
    /// Wakes the controller now and then, beside its own clock; none in a simulated night. What it does when it is
    /// woken is the same as ever: no decision rests on a tick.
    pub ticks: Option<Arc<Notify>>,
    /// Time and tasks.
    pub env: Env,
    /// The lease.
    pub guard: LeaseGuard,
    /// The settings.
    pub settings: Arc<Settings>,
    /// Takes messages out.
    pub dispatcher: Arc<Dispatcher>,
    /// Where our own pod runs, where known.
    pub placement: Option<LeaderPlacement>,
    /// The leader's memory, and Events.
    pub sinks: Sinks,
}

/// Whom a watch wakes.
enum WakeTarget {
    Record(String),
    All,
}

struct RunningReconciler {
    wake: Arc<Notify>,
    handle: JoinHandle<Option<ReconcilerEnd>>,
    node_watch: Option<JoinHandle<Option<()>>>,
}

impl<O, F, R> Controller<O, F, R>
where
    O: Observe + 'static,
    F: Fenced + 'static,
    R: Records + RebootRequests + 'static,
{
    /// Runs until the lease is lost, or the tasks are asked to stop. When it ends, none of its drivers is at work.
    pub async fn run(self) -> ControllerEnd {
        let lost = self.guard.child_token();
        let stopping = self.env.tasks.stopping();
        let (start, finished_signal) = (Arc::new(Mutex::new(())), Arc::new(Notify::new()));
        let mut running: BTreeMap<String, RunningReconciler> = BTreeMap::new();
        let (changed, mut changes) = mpsc::channel::<WakeTarget>(256);
        let watching = [self.watch_records(changed.clone()), self.watch_locks(changed.clone())];
        let annotation_poller = self.watch_annotations();
        let mut include_finished = true;
        let ended = loop {
            let listed = tokio::select! {
                biased;
                () = lost.cancelled() => break ControllerEnd::LeaseLost,
                () = stopping.cancelled() => break ControllerEnd::Stopped,
                listed = self.ports.records.list(include_finished) => listed,
            };
            let wait = match listed {
                Ok(records) => {
                    include_finished = false;
                    self.start_reconcilers(&records, &mut running, &start, &finished_signal);
                    RESYNC_INTERVAL
                }
                Err(error) => {
                    tracing::warn!(%error, "could not list the records");
                    RETRY_DELAY
                }
            };
            if let Some(ended) = reap(&mut running).await {
                break ended;
            }
            tokio::select! {
                biased;
                () = lost.cancelled() => break ControllerEnd::LeaseLost,
                () = stopping.cancelled() => break ControllerEnd::Stopped,
                Some(target) = changes.recv() => {
                    let all = running.iter().filter(|(name, _)| match &target {
                        WakeTarget::Record(changed) => *name == changed,
                        WakeTarget::All => true,
                    });
                    all.for_each(|(_, known)| known.wake.notify_one());
                }
                // Whoever waited for that run looks now, not at its next time.
                () = finished_signal.notified() => running.values().for_each(|known| known.wake.notify_one()),
                () = tick(self.ticks.as_deref()) => {}
                () = self.env.clock.sleep(wait) => {}
            }
        };
        for watching in watching.into_iter().flatten() {
            watching.abort();
        }
        annotation_poller.abort();
        for reconciler in running.into_values() {
            if let Some(watching) = &reconciler.node_watch {
                watching.abort();
            }
            reconciler.handle.abort();
            // Giving the Lease up comes after the last guarded request, so the end is waited for.
            let _ = reconciler.handle.await;
        }
        ended
    }

    fn start_reconcilers(
        &self,
        records: &[Maintenance],
        running: &mut BTreeMap<String, RunningReconciler>,
        start: &Arc<Mutex<()>>,
        finished_signal: &Arc<Notify>,
    ) {
        for record in records {
            let Some(name) = record.metadata.name.clone() else { continue };
            if running.contains_key(&name) || self.is_complete(record) {
                continue;
            }
            let (wake, evictions) = (Arc::new(Notify::new()), Evictions::default());
            let reconciler = Reconciler {
                name: name.clone(),
                ports: Arc::clone(&self.ports),
                guard: self.guard.clone(),
                clock: self.env.clock.clone(),
                settings: Arc::clone(&self.settings),
                wake: Arc::clone(&wake),
                start_lock: Arc::clone(start),
                finished: Arc::clone(finished_signal),
                outbox: Outbox::new(Arc::clone(&self.dispatcher), name.clone(), Arc::clone(&wake)),
                placement: self.placement.clone(),
                recorder: Recorder::new(self.sinks.clone()),
                evictions: evictions.clone(),
                pods: PodWatch::new(self.watches.clone(), record.spec.node_name.clone()),
                dns: DnsWatch::new(self.watches.clone(), self.settings.coredns.namespace.clone()),
                triggers: RequeueTriggers::default(),
                cached: None,
                awaits: None,
                rejection: None,
            };
            let finished_signal = Arc::clone(finished_signal);
            let handle = self.env.tasks.spawn(async move {
                let end = reconciler.run().await;
                // Its record may be gone, or it may be to be taken out and started anew.
                finished_signal.notify_one();
                end
            });
            let watching = self.watch_node(&record.spec.node_name, Arc::clone(&wake), evictions);
            running.insert(name, RunningReconciler { wake, handle, node_watch: watching });
        }
    }

    /// Nothing is left to do or to tell.
    fn is_complete(&self, record: &Maintenance) -> bool {
        let has_finalizer =
            record.metadata.finalizers.as_ref().is_some_and(|all| all.iter().any(|one| one == plan::FINALIZER));
        record.phase().is_terminal()
            && !has_finalizer
            && self.dispatcher.is_settled(record.status.as_ref(), self.env.clock.now())
    }

    fn watch_records(&self, changed: mpsc::Sender<WakeTarget>) -> Option<JoinHandle<Option<()>>> {
        let watches = self.watches.clone()?;
        let clock = self.env.clock.clone();
        Some(self.env.tasks.spawn(async move {
            let mut known = BTreeMap::new();
            watch(&*watches, &clock, &WatchTarget::Records, |record| {
                // What a driver itself wrote wakes nobody: it would look at the whole world once more after each write,
                // and where that look writes again, for ever.
                // kured's question is another replica's to write down.
                let WatchEvent { name, revision: asked, mut annotations, .. } = record;
                let seen = (asked, annotations.remove(names::ANNOTATION_ASKED));
                // A full queue means that the controller is awake already; the name comes again with the next watch.
                if known.get(&name) != Some(&seen) && changed.try_send(WakeTarget::Record(name.clone())).is_ok() {
                    known.insert(name, seen);
                }
            })
            .await;
        }))
    }

    /// kured's lock is an annotation of its DaemonSet, under a key that its flags name: any annotation wakes. How soon a
    /// lock is seen is how soon `go` turns into no.
    fn watch_locks(&self, changed: mpsc::Sender<WakeTarget>) -> Option<JoinHandle<Option<()>>> {
        let watches = self.watches.clone()?;
        let clock = self.env.clock.clone();
        Some(self.env.tasks.spawn(async move {
            let mut known = BTreeMap::new();
            watch(&*watches, &clock, &WatchTarget::DaemonSets, |set| {
                let WatchEvent { name, annotations, .. } = set;
                // What is seen for the first time is no change; the drivers look by themselves then.
                let same = known.get(&name).is_none_or(|before| *before == annotations);
                if same || changed.try_send(WakeTarget::All).is_ok() {
                    known.insert(name, annotations);
                }
            })
            .await;
        }))
    }

    fn watch_annotations(&self) -> JoinHandle<Option<()>> {
        let (ports, settings, clock) = (Arc::clone(&self.ports), Arc::clone(&self.settings), self.env.clock.clone());
        self.env.tasks.spawn(async move {
            watch_annotations(&ports.observe, &ports.records, &settings, &clock).await;
        })
    }

    fn watch_node(&self, node: &str, wake: Arc<Notify>, evictions: Evictions) -> Option<JoinHandle<Option<()>>> {
        let watches = self.watches.clone()?;
        let clock = self.env.clock.clone();
        let node = WatchTarget::Node(node.to_owned());
        Some(self.env.tasks.spawn(async move {
            let mut known = None;
            watch(&*watches, &clock, &node, |changed| {
                let WatchEvent { uid, gone, revision: asked, annotations, node, .. } = changed;
                let cordoned = node.unschedulable && !gone;
                let seen = Some((uid, gone, asked, annotations, node));
                if known != seen {
                    known = seen;
                    if !cordoned {
                        evictions.withdraw();
                    }
                    wake.notify_one();
                }
            })
            .await;
        }))
    }
}

/// The next tick; never, where there are none.
async fn tick(ticks: Option<&Notify>) {
    match ticks {
        Some(ticks) => ticks.notified().await,
        None => std::future::pending().await,
    }
}

/// Takes finished drivers out; says so if one of them found that we no longer lead.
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
            Ok(Some(end)) => tracing::info!(record = name, ?end, "Finished"),
            // A panic ends that driver only; the next look starts it anew.
            Err(error) => tracing::error!(record = name, %error, "a driver broke"),
        }
    }
    None
}
