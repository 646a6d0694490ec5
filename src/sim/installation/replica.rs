//! Starts, kills, freezes and restarts maint replicas, as a Deployment would.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::BoxFuture;
use jiff::Timestamp;
use maint_core::api::v1alpha1::OutboxEntry;
use maint_core::config::{ReceiverKind, Severity};
use maint_core::report::delivery::{Attempt, Subscription, message_to_edit};
use maint_core::state::election::InvalidTiming;
use maint_core::text::{FNV_OFFSET, fnv1a};
use maint_engine::notify::{Notification, NotificationSender, redacted};
use maint_engine::runtime::{Env, TaskOwner};
use maint_engine::serve::{Health, Replica, ReplicaEnd};
use secrecy::SecretString;
use tokio::task::JoinHandle;

use super::transport::{self, Connection};
use super::{Installation, Transport, replica_pods};
use crate::clock::sleep;
use crate::truth::SentNotification;

/// The delay before a process is restarted.
const RESTART: Duration = Duration::from_secs(10);
/// How long a process stays frozen: longer than its Lease, and long enough for a successor to write.
pub const FROZEN: Duration = Duration::from_secs(75);

/// The receiver's URL, which is a secret. Nothing connects to it.
const ADDRESS: &str = "https://hooks.example/services/T0/B0/w9QmXy2LkP";
/// The part of the URL that must never be written anywhere.
pub const SECRET: &str = "w9QmXy2LkP";

/// A fake receiver that records the delivered notifications in order.
#[derive(Debug, Clone, Default)]
pub struct FakeReceiver(Arc<Mutex<ReceiverState>>);

#[derive(Debug, Default)]
struct ReceiverState {
    delivered: Vec<OutboxEntry>,
    down: bool,
    is_chat: bool,
    refused: u64,
    attempts: u64,
    sent: Vec<SentNotification>,
    latency: Duration,
}

impl FakeReceiver {
    /// The notification kinds in order of first delivery, without duplicate IDs.
    pub fn kinds(&self) -> Vec<String> {
        let mail = self.lock();
        let mut seen = std::collections::BTreeSet::new();
        mail.delivered
            .iter()
            .filter(|notification| seen.insert(notification.id.clone()))
            .map(|notification| notification.kind.clone())
            .collect()
    }

    /// The ID and text of every delivery, including duplicates.
    pub fn notifications(&self) -> Vec<(String, String)> {
        self.lock().delivered.iter().map(|notification| (notification.id.clone(), notification.text.clone())).collect()
    }

    /// Makes it get what a chat gets, instead of every notification.
    pub fn become_chat(&self) {
        self.lock().is_chat = true;
    }

    /// Whether it is a chat.
    pub fn is_chat(&self) -> bool {
        self.lock().is_chat
    }

    /// Whether maint is done with the entry: it is delivered or obsolete, or not meant for this receiver.
    pub(super) fn is_done_with(&self, entry: &OutboxEntry) -> bool {
        let is_omitted = entry.content.as_ref().is_some_and(|content| !content.omitted_for.is_empty());
        entry.is_handled() || (self.is_chat() && (entry.is_routine() || is_omitted))
    }

    /// Takes the record of the attempts so far.
    pub fn take_sent(&self) -> Vec<SentNotification> {
        std::mem::take(&mut self.lock().sent)
    }

    /// Takes the receiver down or brings it back.
    pub fn set_down(&self, down: bool) {
        self.lock().down = down;
    }

    /// How many deliveries failed because the receiver was down.
    pub fn refused(&self) -> u64 {
        self.lock().refused
    }

    /// How many deliveries were started.
    pub fn attempts(&self) -> u64 {
        self.lock().attempts
    }

    /// Delays each request, and each response, by this time.
    pub fn set_latency(&self, latency: Duration) {
        self.lock().latency = latency;
    }

    async fn travel(&self) {
        let latency = self.lock().latency;
        if !latency.is_zero() {
            sleep(latency).await;
        }
    }

    /// Like a Slack bot, it returns the ID of the new or edited message.
    fn receive(&self, Notification { entry, outbox, .. }: &Notification) -> Attempt {
        let mut mail = self.lock();
        if mail.down {
            mail.refused += 1;
            // The real receiver reports a failed connection in the same way.
            let error = redacted(format!("{ADDRESS}: connection refused"), &SecretString::from(ADDRESS), None);
            return Attempt::Retry { retry_after_seconds: None, error };
        }
        mail.delivered.push(entry.clone());
        let edited = message_to_edit(entry, outbox, self.name()).map(str::to_owned);
        Attempt::Delivered(edited.or_else(|| Some(mail.delivered.len().to_string())))
    }

    fn lock(&self) -> MutexGuard<'_, ReceiverState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl NotificationSender for FakeReceiver {
    fn name(&self) -> &'static str {
        "slack"
    }

    fn kind(&self) -> ReceiverKind {
        ReceiverKind::Slack
    }

    fn subscription(&self) -> Subscription {
        if self.is_chat() { Subscription::Chat(Severity::Info) } else { Subscription::Messages(Severity::Info) }
    }

    fn post<'a>(&'a self, notification: &'a Notification, at: Timestamp) -> BoxFuture<'a, Attempt> {
        Box::pin(async move {
            let OutboxEntry { severity, text, .. } = &notification.entry;
            let (is_critical, headline) = (severity == Severity::Critical.as_str(), text.lines().take(1).collect());
            self.lock().sent.push(SentNotification { at, is_critical, headline });
            self.lock().attempts += 1;
            self.travel().await;
            let attempt = self.receive(notification);
            self.travel().await;
            attempt
        })
    }
}

/// Starts a process, represented by the returned `TaskOwner`.
fn start(
    sim: &Installation,
    name: &'static str,
    node: Option<String>,
    incarnation: u64,
) -> (TaskOwner, impl Future<Output = Option<ReplicaEnd>> + use<>) {
    let cluster = &sim.cluster;
    let process = (incarnation << 32) ^ (sim.restarts.load(Ordering::Relaxed) << 48);
    let seed = fnv1a(fnv1a(FNV_OFFSET, name.as_bytes()), &(sim.seed ^ process).to_be_bytes());
    let (mut env, owner) = Env::simulated(cluster.clock().now(), seed);
    if let Some((error, set_at)) = node.as_ref().and_then(|node| sim.with(|world, _, _| world.clock_error(node))) {
        env.clock = env.clock.wrong_until(error, set_at);
    }
    // Each replica starts with a different API server.
    let count = cluster.lock().servers.len();
    let offset = usize::from(name != super::REPLICAS[0]);
    let order: Vec<usize> = (0..count).map(|index| (index + offset) % count).collect();
    if let Some(doors) = &sim.doors {
        doors.open(sim, name, order.clone(), &env);
    }
    let running = match sim.transport {
        Transport::Api => run(sim, &env, (name, node), transport::api(sim, name, order, &env.clock)),
        Transport::Typed => run(sim, &env, (name, node), transport::typed(sim, name, order, &env.clock)),
    };
    (owner, async move { running.await.ok().flatten().and_then(Result::ok) })
}

fn run(
    sim: &Installation,
    env: &Env,
    (name, node): (&'static str, Option<String>),
    connection: Connection,
) -> JoinHandle<Option<Result<ReplicaEnd, InvalidTiming>>> {
    let mut receivers: Vec<Arc<dyn NotificationSender>> = vec![Arc::new(sim.mail.clone())];
    receivers.extend(sim.other_receivers.get().into_iter().flatten().cloned());

    let replica = Replica {
        env: env.clone(),
        settings: sim.current_settings(),
        ports: Arc::new(connection.ports),
        lease: connection.lease,
        reports: Some(connection.reports),
        watches: Some(connection.watches),
        events: Some(connection.events),
        ticks: None,
        receivers,
        pod: name.to_owned(),
        node,
        health: Arc::new(Health::default()),
    };
    sim.health.lock().unwrap_or_else(PoisonError::into_inner).insert(name, Arc::clone(&replica.health));
    env.tasks.spawn(replica.run())
}

fn interrupt(sim: &Installation, name: &str, what: &str) {
    tracing::info!(name, "{what}");
    let now = sim.cluster.clock().now();
    sim.cluster.lock().trace.truth.interruptions.push((name.to_owned(), now));
}

/// Keeps a replica running. A process that is killed or exits is restarted, and a frozen one resumes after a while.
pub(super) async fn supervise(sim: Arc<Installation>, name: &'static str) {
    let stop = sim.cluster.lock().faults.stop_signal(name);
    for incarnation in 0.. {
        let node = replica_pods::wait_until_running(&sim, name).await;
        // Scenarios that place the replicas on nodes rely on the first one becoming the leader.
        if incarnation == 0 && node.is_some() && name != super::REPLICAS[0] {
            sleep(Duration::from_millis(100)).await;
        }
        let (owner, running) = start(&sim, name, node, incarnation);
        let pause = owner.pause();
        let paused = sim.cluster.lock().faults.register_pause(name, pause.clone());
        let mut replacement_delay = None;
        tokio::pin!(running);
        loop {
            tokio::select! {
                biased;
                () = stop.notified() => {
                    interrupt(&sim, name, "killed");
                    replacement_delay = sim.replacement_delay;
                    break;
                }
                () = replica_pods::wait_until_stopped(&sim, name) => {
                    interrupt(&sim, name, "its pod is gone");
                    break;
                }
                () = paused.notified() => {
                    interrupt(&sim, name, "frozen");
                    sleep(FROZEN).await;
                    tracing::info!(name, "thawed");
                    pause.resume();
                }
                end = &mut running => {
                    tracing::info!(name, ?end, "ended");
                    break;
                }
            }
        }
        if let Some(doors) = &sim.doors {
            doors.close(name);
        }
        // A kill is immediate, and the process's pending tasks end with it.
        owner.crash().await;
        if replacement_delay.is_some() {
            replica_pods::delete(&sim, name);
        }
        sleep(replacement_delay.unwrap_or(RESTART)).await;
    }
}
