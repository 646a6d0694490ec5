//! Leader election over a Lease, as a pure step function for one candidate.
//!
//! The semantics follow client-go's `tools/leaderelection`. A Lease can be taken once it has been *observed* unchanged
//! for its full duration on the local monotonic clock, or immediately if its holder is empty. Remote timestamps are
//! never compared. Every write is conditional on the version it replaces, and a conflict leads to a new read. These
//! rules are stricter than client-go's:
//!
//! - Leadership is valid from the time the last successful renewal was sent, so a slow response cannot cause two
//!   leaders (kubernetes#44887).
//! - Creating a missing Lease does not start leadership, because it might have been deleted under an active leader. The
//!   new Lease is only a claim, and its creator must also observe it unchanged for its duration. Observing its absence
//!   is not enough, because a Lease can be created and deleted between two reads.
//! - Each term is higher than any seen in the Lease or in stored objects ([`EventKind::KnownTerm`]), so deleting the
//!   Lease does not reset the term.
//! - A leader that loses the Lease is a standby again. It leads again only in a new term.
//!
//! One request is in flight at a time. Times are durations on the candidate's monotonic clock. Wall-clock time is
//! written only for display.

mod availability;
mod lease;
mod response;
#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;

use std::time::Duration;

use jiff::Timestamp;

pub(crate) use availability::MIN_OUTAGE;
pub use availability::{Availability, Outage};
pub use lease::{InvalidTiming, LeaseRecord, LeaseTiming, ObservedLease, Term, Version, WRITE_LIMIT};

/// An input to the state machine.
#[derive(Debug, Clone)]
pub struct Event {
    /// The time on the candidate's monotonic clock.
    pub at: Duration,
    /// The wall-clock time, for display only.
    pub wall: Timestamp,
    /// What.
    pub kind: EventKind,
}

/// What happened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EventKind {
    /// A retry is due, or the leader's validity has ended.
    Wake,
    /// The response to the request in flight.
    Response(LeaseResponse),
    /// While true, the candidate ignores a released Lease until it has been unchanged for its full duration.
    Abstain(bool),
    /// A term found outside the Lease, such as in a Maintenance. The next term must be higher.
    KnownTerm(Term),
    /// All guarded work has stopped, so the Lease can be released.
    Release,
}

/// The API server's response to a Lease request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LeaseResponse {
    /// The Lease that was read or written.
    Lease(ObservedLease),
    /// The Lease does not exist.
    NotFound,
    /// Another write came first (409).
    Conflict,
    /// Any other failure. A write might have succeeded.
    Failed(String),
}

/// A request to the API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Reads the latest state.
    Get,
    /// Creates the Lease.
    Create(LeaseRecord),
    /// Replaces the Lease if it still has this version.
    Update(LeaseRecord, Version),
}

/// An output of the state machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Send a request. A timeout is reported as [`LeaseResponse::Failed`].
    Send {
        /// The request.
        request: Request,
        /// The request timeout.
        limit: Duration,
    },
    /// Deliver [`EventKind::Wake`] at the given time.
    WakeAt {
        /// The earliest time.
        at: Duration,
        /// The maximum additional delay, as a percentage of the wait.
        jitter_percent: u32,
    },
    /// This candidate is the leader and can start guarded work.
    Lead {
        /// The fencing token.
        term: Term,
        /// When leadership expires unless it is renewed.
        valid_until: Duration,
    },
    /// Leadership was renewed.
    Renewed {
        /// When leadership expires unless it is renewed again.
        valid_until: Duration,
    },
    /// This candidate is not the leader.
    Follow {
        /// The leader, or `None` if the Lease is free or absent.
        holder: Option<String>,
    },
    /// No read has succeeded for a full Lease duration.
    Unknown,
    /// Leadership is lost. Guarded work must stop immediately. The candidate continues as a standby.
    Lost(Lost),
    /// The Lease is released. If that is unconfirmed, the Lease expires by itself.
    Released {
        /// Whether the API server confirmed the release.
        confirmed: bool,
    },
}

/// Why leadership was lost.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Lost {
    /// The Lease could not be renewed in time.
    #[error("the Lease could not be renewed for {}", crate::text::duration(.0.as_secs()))]
    NotRenewed(Duration),
    /// Another candidate holds the Lease, or its holder was cleared.
    #[error("the Lease {}{}", if .0.is_empty() { "has no holder" } else { "is held by " }, .0)]
    Taken(String),
    /// The Lease still names this candidate, but with a different term.
    #[error("the Lease's leaseTransitions changed from {ours} to {found}")]
    TermChanged {
        /// This leader's term.
        ours: Term,
        /// The term in the Lease.
        found: Term,
    },
    /// The Lease was deleted.
    #[error("the Lease was deleted")]
    Deleted,
}

/// The timeout of one request. It leaves time to try another API server if one hangs.
pub const ATTEMPT_LIMIT: Duration = Duration::from_secs(5);
/// The jitter of a standby's polls, which keeps candidates from polling at the same time.
pub const JITTER_PERCENT: u32 = 20;
/// The number of attempts to release the Lease.
const RELEASE_ATTEMPTS: u32 = 2;

/// The state of one candidate.
#[derive(Debug, Clone)]
pub struct State {
    identity: String,
    limits: LeaseTiming,
    observed: Option<LastObservation>,
    in_flight: Option<InFlight>,
    tenure: Option<Tenure>,
    abstains: bool,
    /// `observed` might be outdated, because the response to a write was lost.
    must_observe: bool,
    /// The number of release attempts, while a release is in progress.
    release_attempts: Option<u32>,
    known_term: Term,
    last_read: Duration,
    /// The term that expired, and when its last confirmed renewal was sent, while the Lease has shown no other.
    expired: Option<(Term, Duration)>,
}

#[derive(Debug, Clone)]
struct LastObservation {
    /// `None` if the Lease was absent.
    lease: Option<ObservedLease>,
    /// When this version was first observed.
    since: Duration,
}

#[derive(Debug, Clone)]
struct InFlight {
    request: Request,
    sent: Duration,
    /// The requested term, if the request acquires the Lease.
    acquires: Option<Term>,
    releases: bool,
}

#[derive(Debug, Clone, Copy)]
struct Tenure {
    term: Term,
    valid_until: Duration,
    acquired: Option<Timestamp>,
}

impl State {
    /// Creates a candidate. The identity must be unique to this process, so that a restarted process treats its earlier
    /// Lease as another holder's.
    pub fn new(identity: impl Into<String>, limits: LeaseTiming) -> Self {
        Self {
            identity: identity.into(),
            limits,
            observed: None,
            in_flight: None,
            tenure: None,
            abstains: false,
            must_observe: false,
            release_attempts: None,
            known_term: Term::default(),
            last_read: Duration::ZERO,
            expired: None,
        }
    }

    /// Returns when leadership expires unless it is renewed. A wake-up is due then.
    pub fn valid_until(&self) -> Option<Duration> {
        self.tenure.map(|tenure| tenure.valid_until)
    }
}

/// Handles one event, and returns the new state and the actions to perform in order.
pub fn step(mut state: State, event: Event) -> (State, Vec<Action>) {
    let Event { at, wall, kind } = event;
    let actions = state.handle(at, wall, kind);
    (state, actions)
}

impl State {
    fn handle(&mut self, at: Duration, wall: Timestamp, kind: EventKind) -> Vec<Action> {
        // Check expiry first, even before a late successful response: guarded work has already been stopped.
        if self.valid_until().is_some_and(|until| at >= until) {
            let mut actions = self.expire(at);
            if !matches!(kind, EventKind::Wake | EventKind::Response(_)) {
                actions.extend(self.handle(at, wall, kind));
            }
            return actions;
        }
        match kind {
            EventKind::Abstain(abstains) => {
                self.abstains = abstains;
                Vec::new()
            }
            EventKind::KnownTerm(term) => {
                self.known_term = self.known_term.max(term);
                Vec::new()
            }
            EventKind::Release => {
                self.release_attempts = Some(self.release_attempts.unwrap_or(0));
                if self.in_flight.is_some() { Vec::new() } else { self.release(at, wall) }
            }
            EventKind::Wake if self.in_flight.is_some() => Vec::new(),
            EventKind::Wake => self.attempt(at, wall),
            EventKind::Response(response) => match self.in_flight.take() {
                Some(request) => self.on_response(at, wall, &request, response),
                None => Vec::new(),
            },
        }
    }

    fn expire(&mut self, at: Duration) -> Vec<Action> {
        self.in_flight = None;
        if self.release_attempts.is_some() {
            return self.finish_release(at, false);
        }
        let LeaseTiming { renew_deadline, .. } = self.limits;
        self.expired = self.tenure.map(|tenure| (tenure.term, tenure.valid_until.saturating_sub(renew_deadline)));
        self.lose(at, Lost::NotRenewed(renew_deadline))
    }

    fn lose(&mut self, at: Duration, why: Lost) -> Vec<Action> {
        self.tenure = None;
        // A pending release has nothing left to release, and its work has already stopped.
        let released = self.release_attempts.take().map(|_| Action::Released { confirmed: false });
        let poll = Action::WakeAt { at: at.saturating_add(self.limits.retry), jitter_percent: JITTER_PERCENT };
        released.into_iter().chain([Action::Lost(why), poll]).collect()
    }

    /// Sends the next poll or renewal.
    fn attempt(&mut self, at: Duration, wall: Timestamp) -> Vec<Action> {
        match (self.tenure, self.observed_lease()) {
            (Some(tenure), Some(lease)) if !self.must_observe => self.renew_or_release(at, wall, tenure, lease),
            _ => vec![self.send(at, InFlight { request: Request::Get, sent: at, acquires: None, releases: false })],
        }
    }

    /// Renews the Lease, or releases it if a release is pending.
    fn renew_or_release(&mut self, at: Duration, wall: Timestamp, tenure: Tenure, lease: ObservedLease) -> Vec<Action> {
        let releases = self.release_attempts.is_some();
        if let Some(attempts) = &mut self.release_attempts {
            *attempts += 1;
        }
        let record = LeaseRecord {
            holder: if releases { String::new() } else { self.identity.clone() },
            term: tenure.term,
            duration: self.limits.lease,
            acquired: tenure.acquired,
            renewed: Some(wall),
        };
        let request = Request::Update(record, lease.version);
        vec![self.send(at, InFlight { request, sent: at, acquires: None, releases })]
    }

    /// Acquires an available Lease, or claims a missing one.
    fn acquire(&mut self, at: Duration, wall: Timestamp, lease: Option<ObservedLease>) -> Vec<Action> {
        let record = LeaseRecord {
            holder: self.identity.clone(),
            term: self.known_term,
            duration: self.limits.lease,
            acquired: Some(wall),
            renewed: Some(wall),
        };
        let term = self.known_term.next();
        let (request, acquires) = match lease {
            Some(lease) => (Request::Update(LeaseRecord { term, ..record }, lease.version), Some(term)),
            None => (Request::Create(record), None),
        };
        vec![self.send(at, InFlight { request, sent: at, acquires, releases: false })]
    }

    /// Releases the Lease, or reports that there is nothing to release.
    fn release(&mut self, at: Duration, wall: Timestamp) -> Vec<Action> {
        match self.tenure {
            None => self.finish_release(at, true),
            Some(_) if self.release_attempts.is_some_and(|attempts| attempts >= RELEASE_ATTEMPTS) => {
                self.finish_release(at, false)
            }
            Some(_) => self.attempt(at, wall),
        }
    }

    /// Completes a release. The candidate then polls like any standby.
    fn finish_release(&mut self, at: Duration, confirmed: bool) -> Vec<Action> {
        self.tenure = None;
        self.release_attempts = None;
        let next = at.saturating_add(self.limits.retry);
        vec![Action::Released { confirmed }, Action::WakeAt { at: next, jitter_percent: JITTER_PERCENT }]
    }

    fn send(&mut self, at: Duration, in_flight: InFlight) -> Action {
        let left = self.valid_until().map_or(ATTEMPT_LIMIT, |until| until.saturating_sub(at));
        let request = in_flight.request.clone();
        self.in_flight = Some(in_flight);
        Action::Send { request, limit: left.min(ATTEMPT_LIMIT) }
    }

    fn observed_lease(&self) -> Option<ObservedLease> {
        self.observed.as_ref().and_then(|observed| observed.lease.clone())
    }
}
