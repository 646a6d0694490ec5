//! The Lease fields and timing settings of an election.

use std::time::Duration;

use jiff::Timestamp;

use crate::config::Election;

/// The fencing token of a leader: `spec.leaseTransitions`, which is at least 1 for a leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Term(pub i64);

impl Term {
    /// Returns the next term.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl std::fmt::Display for Term {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

/// The Lease fields that an election uses.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LeaseRecord {
    /// `spec.holderIdentity`. Empty if the Lease is free.
    pub holder: String,
    /// `spec.leaseTransitions`, or zero if unset.
    pub term: Term,
    /// `spec.leaseDurationSeconds`, or zero if unset.
    pub duration: Duration,
    /// `spec.acquireTime`, for display only.
    pub acquired: Option<Timestamp>,
    /// `spec.renewTime`. The election never compares it with a clock.
    pub renewed: Option<Timestamp>,
}

/// The precondition of a write: the object and version that it replaces.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Version {
    /// `metadata.uid`. The API can create a Lease on PUT, and the UID prevents that from recreating a deleted one.
    pub uid: String,
    /// `metadata.resourceVersion`
    pub resource_version: String,
}

/// A Lease as returned by the API server.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ObservedLease {
    /// Its fields.
    pub record: LeaseRecord,
    /// Its version.
    pub version: Version,
}

/// The timeout of a write. The leader sends one only while its term lasts longer than this.
pub const WRITE_LIMIT: Duration = Duration::from_secs(8);

/// Validated election timing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaseTiming {
    /// How long a Lease must be observed unchanged before it can be taken.
    pub lease: Duration,
    /// How long leadership lasts after the last successful renewal was sent.
    pub renew_deadline: Duration,
    /// The interval between attempts.
    pub retry: Duration,
}

/// Invalid election timing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidTiming {
    /// Clock drift could cause two leaders.
    #[error(
        "election.lease_seconds ({lease}) must be at least 25% more than election.renew_deadline_seconds \
         ({deadline}), or two replicas could lead at once"
    )]
    LeaseTooShort {
        /// `lease_seconds`
        lease: u32,
        /// `renew_deadline_seconds`
        deadline: u32,
    },
    /// A single lost request would end leadership.
    #[error(
        "election.retry_seconds ({retry}) must be between 1 and a third of election.renew_deadline_seconds \
         ({deadline}), or one lost request could end leadership"
    )]
    DeadlineTooShort {
        /// `renew_deadline_seconds`
        deadline: u32,
        /// `retry_seconds`
        retry: u32,
    },
}

impl TryFrom<&Election> for LeaseTiming {
    type Error = InvalidTiming;

    fn try_from(settings: &Election) -> Result<Self, InvalidTiming> {
        let &Election { lease_seconds: lease, renew_deadline_seconds: deadline, retry_seconds: retry } = settings;
        if u64::from(lease) * 4 < u64::from(deadline) * 5 {
            return Err(InvalidTiming::LeaseTooShort { lease, deadline });
        }
        if retry == 0 || u64::from(deadline) < u64::from(retry) * 3 {
            return Err(InvalidTiming::DeadlineTooShort { deadline, retry });
        }
        let seconds = |count: u32| Duration::from_secs(u64::from(count));
        Ok(Self { lease: seconds(lease), renew_deadline: seconds(deadline), retry: seconds(retry) })
    }
}
