//! The interface for fenced writes. Every method requires a Lease guard.

use async_trait::async_trait;
use maint_core::api::v1alpha1::{Maintenance, MaintenanceStatus};
use maint_core::drain::{Eviction, EvictionResponse};
use maint_core::run::Effect;
use maint_core::scheduling::steering::TaintChange;

use super::{PodPresence, StateWrite, WriteError};
use crate::leader::LeaseGuard;

/// Writes to nodes, pods, Maintenance status and `maint-state`.
#[async_trait]
pub trait Fenced: Send + Sync {
    /// Writes the status of a Maintenance, guarded by its resourceVersion.
    ///
    /// # Errors
    /// [`WriteError::Conflict`] if the Maintenance changed since it was read. The caller must read it again.
    async fn write_status(
        &self,
        guard: &LeaseGuard,
        maintenance: &Maintenance,
        status: &MaintenanceStatus,
    ) -> Result<Maintenance, WriteError>;

    /// Writes the ConfigMap `maint-state`, guarded by its resourceVersion.
    ///
    /// # Errors
    /// [`WriteError::Conflict`] if it was changed or created since it was read. The caller must read it again.
    async fn write_state(&self, guard: &LeaseGuard, write: &StateWrite) -> Result<(), WriteError>;

    /// Replaces the taints of a node, guarded by its resourceVersion.
    ///
    /// # Errors
    /// [`WriteError::Conflict`] if the node changed since it was read. The caller must read it again.
    async fn set_taints(&self, guard: &LeaseGuard, change: &TaintChange) -> Result<(), WriteError>;

    /// Evicts one pod, guarded by its UID, and returns the response. It does not retry.
    ///
    /// # Errors
    /// [`WriteError::NotLeading`], in which case nothing was sent.
    async fn evict(
        &self,
        guard: &LeaseGuard,
        node: &str,
        eviction: &Eviction,
        presence: PodPresence,
    ) -> Result<EvictionResponse, WriteError>;

    /// Applies one effect other than an eviction.
    ///
    /// # Errors
    /// See [`WriteError`]. After any error, the caller must read the cluster again.
    async fn perform(&self, guard: &LeaseGuard, maintenance: &Maintenance, effect: &Effect) -> Result<(), WriteError>;
}
