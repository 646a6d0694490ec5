//! Removes what steering and surges have left, before maint is uninstalled. This must work without a leader.

use k8s_openapi::api::core::v1::{Node, Pod};
use maint_core::setup::uninstall::Cleanup;

use super::Requests;
use crate::client::api;
use crate::execute::{WriteError, eviction_request, taints_patch};

impl Requests {
    /// Sends the write.
    ///
    /// # Errors
    /// [`WriteError::Conflict`] if the object has changed since it was read. See [`WriteError`] for the rest.
    pub async fn clean_up(&self, cleanup: &Cleanup) -> Result<(), WriteError> {
        match cleanup {
            Cleanup::Untaint(change) => self.patch(&api::all::<Node>(), &change.node, taints_patch(change)).await,
            Cleanup::Restore(change) => {
                self.patch(&api::namespaced::<Pod>(&change.namespace), &change.name, change.patch()).await
            }
            Cleanup::Evict(eviction) => self.calls.call(eviction_request(eviction)?).await.map(drop),
        }
    }
}
