//! The guard that shows that this process is the leader and will remain so for long enough.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use maint_core::state::election::{Availability, Term};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::runtime::{Clock, Instant};

/// Represents one term as leader. Clones share their state. After the term ends, the guard is never valid again.
#[derive(Debug, Clone)]
pub struct LeaseGuard(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    term: Term,
    clock: Clock,
    token: CancellationToken,
    validity: Mutex<Validity>,
    availability: watch::Receiver<Availability>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Validity {
    /// The expiry on the monotonic clock.
    pub(super) until: Instant,
    /// The same expiry on the local wall clock. It can only shorten the validity. It covers a suspended machine, whose
    /// monotonic clock stops.
    pub(super) wall_until: Timestamp,
}

/// The guarded call must not be made.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NotLeading {
    /// The term has ended.
    #[error("this replica is no longer the leader (term {term})")]
    Expired {
        /// The term that ended.
        term: Term,
    },
    /// The term may end before the call completes.
    #[error("the Lease (term {term}) is valid for {left:?}, but the call may take {needed:?}")]
    TooShort {
        /// The term.
        term: Term,
        /// How long the call may take.
        needed: Duration,
        /// The guaranteed remaining validity.
        left: Duration,
    },
}

impl LeaseGuard {
    pub(super) fn new(
        term: Term,
        clock: Clock,
        validity: Validity,
        availability: watch::Receiver<Availability>,
    ) -> Self {
        let token = CancellationToken::new();
        Self(Arc::new(Shared { term, clock, token, validity: Mutex::new(validity), availability }))
    }

    /// Creates a guard for term 1 that is valid for `lasts`.
    #[cfg(test)]
    pub(crate) fn for_test(clock: &Clock, lasts: Duration) -> Self {
        let wall = SignedDuration::try_from(lasts).unwrap_or_default();
        let validity = Validity { until: clock.instant() + lasts, wall_until: clock.now() + wall };
        Self::new(Term(1), clock.clone(), validity, watch::Sender::default().subscribe())
    }

    /// Checks that the term lasts longer than `needed`. Call this just before each guarded call.
    /// Fails if the term has ended or may end before the call completes.
    pub fn check(&self, needed: Duration) -> Result<Term, NotLeading> {
        let term = self.0.term;
        if self.0.token.is_cancelled() {
            return Err(NotLeading::Expired { term });
        }
        let left = self.remaining();
        if left.is_zero() {
            return Err(NotLeading::Expired { term });
        }
        if left <= needed {
            return Err(NotLeading::TooShort { term, needed, left });
        }
        Ok(term)
    }

    /// Returns the term, which guarded writes carry as their fencing token.
    pub fn term(&self) -> Term {
        self.0.term
    }

    /// Returns the API availability observed by this replica's Lease requests, including those before this term.
    pub fn availability(&self) -> Availability {
        *self.0.availability.borrow()
    }

    /// Returns a token that is cancelled as soon as the term ends. Cancelling the returned token affects only its own
    /// tasks.
    pub fn child_token(&self) -> CancellationToken {
        self.0.token.child_token()
    }

    /// Waits for the end of the term.
    pub async fn ended(&self) {
        self.0.token.cancelled().await;
    }

    fn remaining(&self) -> Duration {
        let validity = *self.0.validity.lock().unwrap_or_else(PoisonError::into_inner);
        let steady = validity.until.duration_since(self.0.clock.instant());
        let wall: SignedDuration = validity.wall_until.duration_since(self.0.clock.now());
        steady.min(Duration::try_from(wall).unwrap_or(Duration::ZERO))
    }

    pub(super) fn renew(&self, validity: Validity) {
        *self.0.validity.lock().unwrap_or_else(PoisonError::into_inner) = validity;
    }

    pub(super) fn end(&self) {
        self.0.token.cancel();
    }
}

impl PartialEq for LeaseGuard {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}
