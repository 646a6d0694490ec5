//! The storage interface for the Lease.

use async_trait::async_trait;
use maint_core::state::election::{LeaseRecord, LeaseResponse, Version};

/// The Lease that candidates read and write. No method retries or waits. A future may be dropped at any point, in which
/// case the result of a write is unknown.
#[async_trait]
pub trait LeaseStore: Send + Sync + 'static {
    /// Reads the most recent state.
    async fn get(&self) -> LeaseResponse;

    /// Creates the Lease. Returns [`LeaseResponse::Conflict`] if it exists.
    async fn create(&self, record: LeaseRecord) -> LeaseResponse;

    /// Replaces the Lease. Returns [`LeaseResponse::Conflict`] unless its UID and resourceVersion still match.
    async fn update(&self, record: LeaseRecord, version: Version) -> LeaseResponse;

    /// Called after a failed attempt. The next attempt uses a new connection, to another server if one is known.
    fn fail_over(&self);
}
