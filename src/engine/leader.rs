//! Leader election. One replica acts, and its Lease guards every change that it makes to the cluster.
//!
//! `maint_core::state::election` makes the decisions, and this module performs the requests and timers. [`LeaseGuard`] is
//! checked before each guarded call. When the Lease is lost, the guard's token is cancelled immediately, the state
//! becomes [`Leadership::Lost`], and the replica is a standby again. To hand over before its own node reboots, a
//! replica abstains, stops its guarded work and releases the Lease.

mod elector;
mod guard;
mod kubernetes;
mod store;
#[cfg(test)]
mod tests;

pub use elector::{Candidacy, ElectionStopped, Leadership, Release, start_election};
pub use guard::{LeaseGuard, NotLeading};
pub use kubernetes::{ClientSource, KubernetesLease, lease_of, parse_lease};
pub use store::LeaseStore;
