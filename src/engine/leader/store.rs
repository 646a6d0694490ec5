//! The storage interface for the Lease.

use std::future::Future;

use maint_core::election::{LeaseRecord, LeaseResponse, Version};

/// The Lease that candidates read and write. No method retries or waits. A future may be dropped at any point, in which
/// case the result of a write is unknown.
pub trait LeaseStore: Send + Sync + 'static {
    /// Reads the most recent state.
    fn get(&self) -> impl Future<Output = LeaseResponse> + Send;

    /// Creates the Lease. Returns [`LeaseResponse::Conflict`] if it exists.
    fn create(&self, record: LeaseRecord) -> impl Future<Output = LeaseResponse> + Send;

    /// Replaces the Lease. Returns [`LeaseResponse::Conflict`] unless its UID and resourceVersion still match.
    fn update(&self, record: LeaseRecord, version: Version) -> impl Future<Output = LeaseResponse> + Send;

    /// Called after a failed attempt. The next attempt uses a new connection, to another server if one is known.
    fn fail_over(&self);
}
