//! The part of the status that concerns kured.

use crate::api::v1alpha1::{KuredStatus, WithdrawnGrant};
use crate::api::{Action, LastQuery, Trigger};
use crate::run::state::Run;

impl Run<'_> {
    pub fn uses_kured(&self) -> bool {
        matches!(self.action(), Ok(Action::Kured))
    }

    /// Whether the request came from kured's query. Any other run needs a sentinel, unless the node has one.
    pub fn is_kured_request(&self) -> bool {
        self.trigger() == Trigger::Unattended && self.input.maintenance.spec.own_cause().is_none()
    }

    pub fn kured_mut(&mut self) -> &mut KuredStatus {
        self.status.kured.get_or_insert_default()
    }

    pub fn closing(&self) -> Option<&WithdrawnGrant> {
        self.status.kured.as_ref()?.closing.as_ref()
    }

    pub fn last_query(&self) -> Option<LastQuery> {
        self.input.maintenance.last_query()
    }

    /// Starts a new epoch, so that only later queries count.
    pub fn raise_epoch(&mut self) {
        if self.uses_kured() {
            let kured = self.kured_mut();
            kured.query_epoch = kured.query_epoch.saturating_add(1);
        }
    }
}
