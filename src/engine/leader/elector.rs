//! Runs one election candidate. It performs the actions of the pure state machine and publishes the leadership state.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use maint_core::config::Election;
use maint_core::state::election::{
    Action, Availability, Event, EventKind, InvalidTiming, LeaseResponse, LeaseTiming, Lost, Request, State, Term, step,
};
use tokio::sync::{mpsc, oneshot, watch};

use super::guard::{LeaseGuard, Validity};
use super::store::LeaseStore;
use crate::runtime::{Clock, Env, Instant};

/// The leadership state as known to this replica.
#[derive(Debug, Clone, PartialEq)]
pub enum Leadership {
    /// Nothing is known yet, or the Lease has been unreadable for its full duration.
    Unknown,
    /// Another replica is the leader, or there is no leader.
    Following {
        /// The holder's identity: the pod name, `_` and a random suffix.
        holder: Option<String>,
    },
    /// This replica is the leader.
    Leading(LeaseGuard),
    /// This replica lost the Lease. It is a standby, and has not read the Lease since.
    Lost(Lost),
    /// The candidate resigned, or its task ended.
    Resigned,
}

/// The result of releasing the Lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Release {
    /// Another replica can acquire the Lease immediately, or this replica did not hold it.
    Confirmed,
    /// The API server did not confirm the release. The Lease will expire.
    Unconfirmed,
}

/// The candidate's task has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("leader election has stopped")]
pub struct ElectionStopped;

/// A handle to a running candidate. Dropping all handles ends the candidacy and its term without releasing the Lease.
#[derive(Debug, Clone)]
pub struct Candidacy {
    identity: Arc<str>,
    leadership: watch::Receiver<Leadership>,
    availability: watch::Receiver<Availability>,
    commands: mpsc::Sender<Command>,
}

#[derive(Debug)]
enum Command {
    Abstain(bool),
    KnownTerm(Term),
    Release { resign: bool, done: oneshot::Sender<Release> },
}

impl Candidacy {
    /// Returns the identity: the pod name, `_` and a random suffix for this process.
    pub fn identity(&self) -> &str {
        &self.identity
    }

    /// Subscribes to the leadership state.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    /// Subscribes to the API availability. It is marked as changed after every Lease request.
    pub fn availability(&self) -> watch::Receiver<Availability> {
        self.availability.clone()
    }

    /// While abstaining, the candidate leaves a released Lease to others but still acquires an expired one. A leader
    /// remains the leader until it releases.
    /// Fails if the election has stopped.
    pub async fn abstain(&self, abstains: bool) -> Result<(), ElectionStopped> {
        self.commands.send(Command::Abstain(abstains)).await.map_err(|_| ElectionStopped)
    }

    /// Reports the highest term found in stored objects. The next term is higher, even if the Lease was deleted.
    /// Fails if the election has stopped.
    pub async fn known_term(&self, term: Term) -> Result<(), ElectionStopped> {
        self.commands.send(Command::KnownTerm(term)).await.map_err(|_| ElectionStopped)
    }

    /// Releases the Lease and remains a candidate. **Call this only after all guarded work has stopped.** It
    /// invalidates the guard, and another replica may act before it returns.
    /// Fails if the election has stopped.
    pub async fn release(&self) -> Result<Release, ElectionStopped> {
        self.leave(false).await
    }

    /// Releases the Lease and ends the candidacy. **Call this only after all guarded work has stopped.**
    /// Fails if the election has already stopped.
    pub async fn resign(&self) -> Result<Release, ElectionStopped> {
        self.leave(true).await
    }

    async fn leave(&self, resign: bool) -> Result<Release, ElectionStopped> {
        let (done, released) = oneshot::channel();
        self.commands.send(Command::Release { resign, done }).await.map_err(|_| ElectionStopped)?;
        released.await.map_err(|_| ElectionStopped)
    }
}

/// Joins the leader election for the Lease in `store`. See [`Candidacy::abstain`] for `abstains`.
/// Fails if the settings are invalid.
pub fn start_election(
    env: &Env,
    store: Arc<dyn LeaseStore>,
    settings: &Election,
    pod: &str,
    abstains: bool,
) -> Result<Candidacy, InvalidTiming> {
    let (candidacy, work) = candidate(env, store, settings, pod, abstains)?;
    env.tasks.spawn(work);
    Ok(candidacy)
}

/// Returns a candidate and the future that runs it.
pub(super) fn candidate(
    env: &Env,
    store: Arc<dyn LeaseStore>,
    settings: &Election,
    pod: &str,
    abstains: bool,
) -> Result<(Candidacy, impl Future<Output = ()> + Send + 'static), InvalidTiming> {
    let limits = LeaseTiming::try_from(settings)?;
    // A restarted process gets a new identity, because requests from its predecessor may still arrive.
    let identity = format!("{pod}_{}", env.rng.suffix(10));
    let (shown, leadership) = watch::channel(Leadership::Unknown);
    let (commands, receiver) = mpsc::channel(8);
    let event = Event { at: Duration::ZERO, wall: env.clock.now(), kind: EventKind::Abstain(abstains) };
    let (state, _) = step(State::new(identity.clone(), limits), event);
    let elector = Elector {
        env: env.clone(),
        store,
        origin: env.clock.instant(),
        state,
        publisher: LeadershipPublisher(shown),
        in_flight: None,
        wake: None,
        leaving: Vec::new(),
        resigns: false,
        limits,
        availability: watch::Sender::default(),
    };
    let availability = elector.availability.subscribe();
    Ok((Candidacy { identity: identity.into(), leadership, availability, commands }, elector.run(receiver)))
}

struct Elector {
    env: Env,
    store: Arc<dyn LeaseStore>,
    origin: Instant,
    state: State,
    publisher: LeadershipPublisher,
    in_flight: Option<Pin<Box<dyn Future<Output = LeaseResponse> + Send>>>,
    wake: Option<Instant>,
    leaving: Vec<oneshot::Sender<Release>>,
    resigns: bool,
    limits: LeaseTiming,
    availability: watch::Sender<Availability>,
}

/// Publishes the leadership state. It invalidates the guard however the task ends.
struct LeadershipPublisher(watch::Sender<Leadership>);

impl LeadershipPublisher {
    fn publish(&self, now: Leadership) {
        self.0.send_if_modified(|shown| {
            if *shown == now {
                return false;
            }
            if let Leadership::Leading(guard) = shown {
                guard.end();
            }
            *shown = now;
            true
        });
    }
}

impl Drop for LeadershipPublisher {
    fn drop(&mut self) {
        self.publish(Leadership::Resigned);
    }
}

impl Elector {
    async fn run(mut self, mut receiver: mpsc::Receiver<Command>) {
        let mut kind = EventKind::Wake;
        loop {
            let event = Event { at: self.elapsed(), wall: self.env.clock.now(), kind };
            let (state, actions) = step(self.state.clone(), event);
            self.state = state;
            for action in actions {
                self.perform(action);
            }
            if self.resigns && self.leaving.is_empty() {
                return;
            }
            let Some(next) = self.next(&mut receiver).await else { return };
            kind = next;
        }
    }

    /// Waits for the next event. Returns `None` when all handles are dropped.
    async fn next(&mut self, receiver: &mut mpsc::Receiver<Command>) -> Option<EventKind> {
        let clock = self.env.clock.clone();
        let valid_until = self.state.valid_until().map(|until| self.origin + until);
        tokio::select! {
            biased;
            () = sleep_until(&clock, valid_until) => Some(EventKind::Wake),
            response = next_response(&mut self.in_flight) => {
                self.in_flight = None;
                self.availability.send_modify(|known| known.observe(&response, &self.limits, clock.now()));
                Some(EventKind::Response(response))
            }
            command = receiver.recv() => command.map(|command| self.handle_command(command)),
            () = sleep_until(&clock, self.wake), if self.in_flight.is_none() => {
                self.wake = None;
                Some(EventKind::Wake)
            }
        }
    }

    fn handle_command(&mut self, command: Command) -> EventKind {
        match command {
            Command::Abstain(abstains) => EventKind::Abstain(abstains),
            Command::KnownTerm(term) => EventKind::KnownTerm(term),
            Command::Release { resign, done } => {
                // Invalidate the guard before sending the request that lets other replicas act.
                if matches!(&*self.publisher.0.borrow(), Leadership::Leading(_)) {
                    self.publish_following();
                }
                self.resigns |= resign;
                self.leaving.push(done);
                EventKind::Release
            }
        }
    }

    fn publish_following(&self) {
        self.publisher.publish(Leadership::Following { holder: None });
    }

    fn perform(&mut self, action: Action) {
        match action {
            Action::Send { request, limit } => self.send(request, limit),
            Action::WakeAt { at, jitter_percent } => {
                let wait = at.saturating_sub(self.elapsed());
                self.wake = Some(self.env.clock.instant() + self.env.rng.jitter(wait, jitter_percent));
            }
            Action::Lead { term, valid_until } => {
                let guard = LeaseGuard::new(
                    term,
                    self.env.clock.clone(),
                    self.validity(valid_until),
                    self.availability.subscribe(),
                );
                tracing::info!(%term, "became the leader");
                self.publisher.publish(Leadership::Leading(guard));
            }
            Action::Renewed { valid_until } => {
                if let Leadership::Leading(guard) = &*self.publisher.0.borrow() {
                    guard.renew(self.validity(valid_until));
                }
            }
            Action::Follow { holder } => self.publisher.publish(Leadership::Following { holder }),
            Action::Unknown => self.publisher.publish(Leadership::Unknown),
            Action::Lost(why) => {
                tracing::error!(%why, "leadership lost");
                self.in_flight = None;
                self.publisher.publish(Leadership::Lost(why));
            }
            Action::Released { confirmed } => {
                let release = if confirmed { Release::Confirmed } else { Release::Unconfirmed };
                for done in self.leaving.drain(..) {
                    // The caller may be gone. The Lease is released regardless.
                    let _ = done.send(release);
                }
            }
        }
    }

    fn send(&mut self, request: Request, limit: Duration) {
        let (store, clock) = (Arc::clone(&self.store), self.env.clock.clone());
        self.in_flight = Some(Box::pin(async move {
            let attempt = async {
                match request {
                    Request::Get => store.get().await,
                    Request::Create(record) => store.create(record).await,
                    Request::Update(record, version) => store.update(record, version).await,
                }
            };
            let response = clock
                .timeout(limit, attempt)
                .await
                .unwrap_or_else(|elapsed| LeaseResponse::Failed(elapsed.to_string()));
            if let LeaseResponse::Failed(why) = &response {
                tracing::warn!(%why, "failed to read or write the Lease");
                store.fail_over();
            }
            response
        }));
    }

    fn elapsed(&self) -> Duration {
        self.env.clock.instant().duration_since(self.origin)
    }

    fn validity(&self, valid_until: Duration) -> Validity {
        let left = valid_until.saturating_sub(self.elapsed());
        let wall_until = self.env.clock.now().saturating_add(left).unwrap_or(jiff::Timestamp::MIN);
        Validity { until: self.origin + valid_until, wall_until }
    }
}

async fn next_response(in_flight: &mut Option<Pin<Box<dyn Future<Output = LeaseResponse> + Send>>>) -> LeaseResponse {
    match in_flight {
        Some(request) => request.await,
        None => std::future::pending().await,
    }
}

/// Sleeps forever if there is no instant.
async fn sleep_until(clock: &Clock, instant: Option<Instant>) {
    match instant {
        Some(instant) => clock.sleep_until(instant).await,
        None => std::future::pending().await,
    }
}
