//! Handles the API server's responses to Lease requests.

use std::time::Duration;

use jiff::Timestamp;

use super::{
    Action, InFlight, JITTER_PERCENT, LastObservation, LeaseResponse, Lost, ObservedLease, Request, State, Tenure,
};
use crate::mutant;

impl State {
    pub(super) fn on_response(
        &mut self,
        at: Duration,
        wall: Timestamp,
        request: &InFlight,
        response: LeaseResponse,
    ) -> Vec<Action> {
        match (&request.request, response) {
            (Request::Get, LeaseResponse::Lease(seen)) => {
                self.observe(at, Some(seen));
                self.decide(at, wall, request)
            }
            (Request::Get, LeaseResponse::NotFound) => {
                self.observe(at, None);
                self.decide(at, wall, request)
            }
            (_, LeaseResponse::Lease(seen)) => self.on_written(at, wall, request, seen),
            (Request::Update(..), LeaseResponse::NotFound) if self.tenure.is_some() => self.lose(at, Lost::Deleted),
            // Another write came first. A leader reads the Lease immediately to learn the writer. A standby has lost
            // the race.
            (Request::Create(_) | Request::Update(..), LeaseResponse::Conflict) if self.tenure.is_some() => {
                self.must_observe = true;
                self.attempt(at, wall)
            }
            (_, LeaseResponse::Failed(_) | LeaseResponse::Conflict | LeaseResponse::NotFound) => {
                self.on_failure(at, wall, request)
            }
        }
    }

    /// Handles a request without a usable response. A write might have succeeded.
    fn on_failure(&mut self, at: Duration, wall: Timestamp, request: &InFlight) -> Vec<Action> {
        self.must_observe = true;
        if self.tenure.is_none() && self.release_attempts.is_some() {
            return self.finish_release(at, false);
        }
        if let Some(attempts) = &mut self.release_attempts {
            // The next attempt follows at once, so a read that fails must count like a write.
            *attempts += u32::from(matches!(request.request, Request::Get));
            return self.release(at, wall);
        }
        let mut actions = Vec::new();
        if self.tenure.is_none() && at.saturating_sub(self.last_read) >= self.limits.lease {
            actions.push(Action::Unknown);
        }
        actions.push(self.wake(at, request));
        actions
    }

    /// Handles a successful read.
    fn decide(&mut self, at: Duration, wall: Timestamp, request: &InFlight) -> Vec<Action> {
        let seen = self.observed_lease();
        if let Some(tenure) = self.tenure {
            return match seen {
                None => self.lose(at, Lost::Deleted),
                Some(seen) if seen.record.holder != self.identity => self.lose(at, Lost::Taken(seen.record.holder)),
                Some(seen) if seen.record.term != tenure.term => {
                    self.lose(at, Lost::TermChanged { ours: tenure.term, found: seen.record.term })
                }
                Some(seen) => self.renew_or_release(at, wall, tenure, seen),
            };
        }
        if self.release_attempts.is_some() {
            return self.finish_release(at, true);
        }
        if self.can_acquire(at) {
            return self.acquire(at, wall, seen);
        }
        let holder =
            seen.map(|seen| seen.record.holder).filter(|holder| !holder.is_empty() && *holder != self.identity);
        vec![Action::Follow { holder }, self.wake(at, request)]
    }

    fn can_acquire(&self, at: Duration) -> bool {
        let Some(observed) = &self.observed else { return false };
        let unchanged = at.saturating_sub(observed.since);
        match &observed.lease {
            // A claim does not start leadership.
            None => true,
            // Without leadership, this candidate's own identity is treated like any other. It can come from a claim, a
            // lost response or an unconfirmed release, and only waiting shows that no work runs under it.
            Some(seen) => {
                let released = seen.record.holder.is_empty() && !self.abstains;
                mutant!(TakesAnyLease => let released = true);
                let expired = unchanged >= self.limits.lease.max(seen.record.duration);
                mutant!(NeverTakesOver => let expired = false);
                released || expired
            }
        }
    }

    /// Handles a successful write.
    fn on_written(&mut self, at: Duration, wall: Timestamp, request: &InFlight, seen: ObservedLease) -> Vec<Action> {
        self.observe(at, Some(seen));
        if request.releases {
            return self.finish_release(at, true);
        }
        let valid_until = request.sent.saturating_add(self.limits.renew_deadline);
        let begins = match (request.acquires, self.tenure.as_mut()) {
            (None, Some(tenure)) => {
                tenure.valid_until = valid_until;
                None
            }
            // The response arrived after the validity ended. The next read finds this candidate's identity.
            (Some(_), _) if at >= valid_until => return vec![self.wake(at, request)],
            (Some(term), _) => {
                let acquired = self.observed_lease().and_then(|seen| seen.record.acquired);
                self.tenure = Some(Tenure { term, valid_until, acquired });
                Some(term)
            }
            // A claim.
            (None, None) => return vec![self.wake(at, request)],
        };
        if self.release_attempts.is_some() {
            return self.release(at, wall);
        }
        let action = match begins {
            Some(term) => Action::Lead { term, valid_until },
            None => Action::Renewed { valid_until },
        };
        vec![action, self.wake(at, request)]
    }

    /// Records an observation. An unchanged version keeps the time at which it was first observed.
    fn observe(&mut self, at: Duration, lease: Option<ObservedLease>) {
        self.last_read = at;
        self.must_observe = false;
        if let Some(seen) = &lease {
            self.known_term = self.known_term.max(seen.record.term);
        }
        // A renewal whose response was lost has changed the version, but has not extended the term that expired.
        let holder = lease.as_ref().map(|seen| (&seen.record.holder, seen.record.term));
        self.expired = self.expired.filter(|(term, _)| holder == Some((&self.identity, *term)));
        let version = |lease: &Option<ObservedLease>| lease.as_ref().map(|seen| seen.version.clone());
        match &mut self.observed {
            Some(observed) if version(&observed.lease) == version(&lease) => observed.lease = lease,
            observed => *observed = Some(LastObservation { lease, since: self.expired.map_or(at, |(_, sent)| sent) }),
        }
    }

    fn wake(&self, at: Duration, request: &InFlight) -> Action {
        let jitter_percent = if self.tenure.is_some() { 0 } else { JITTER_PERCENT };
        Action::WakeAt { at: request.sent.saturating_add(self.limits.retry).max(at), jitter_percent }
    }
}
