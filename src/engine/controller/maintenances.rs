//! Reads Maintenances from the API server.

use std::future::Future;

use kube::api::{GetParams, ListParams};
use maint_core::api::v1alpha1::Maintenance;
use serde::Deserialize as _;

use crate::client::api;
use crate::execute::{Calls as _, KubeCalls, WriteError, list_all};
use crate::request::Requests;
use crate::runtime::Clock;

/// Page size of a list.
const PAGE: u32 = 200;
/// Maximum number of pages in one list. A longer list is an error.
const MAX_PAGES: usize = 100;
/// The field selector for unfinished Maintenances.
pub const UNFINISHED: &str = "status.phase!=Succeeded,status.phase!=Failed,status.phase!=Cancelled";

/// Reads Maintenances.
pub trait MaintenanceStore: Send + Sync {
    /// Returns the latest version of a Maintenance, or `None` if it does not exist.
    /// Fails if the read failed. The caller must not assume that the Maintenance is gone.
    fn get(&self, name: &str) -> impl Future<Output = Result<Option<Maintenance>, WriteError>> + Send;

    /// Lists the Maintenances, optionally including finished ones. Malformed ones are logged and skipped.
    /// Fails if the list failed.
    fn list(&self, include_finished: bool) -> impl Future<Output = Result<Vec<Maintenance>, WriteError>> + Send;
}

/// Reads Maintenances through a kube client.
#[derive(Clone)]
pub struct KubeMaintenances(pub(crate) KubeCalls);

impl KubeMaintenances {
    /// Creates a reader.
    pub const fn new(client: kube::Client, clock: Clock) -> Self {
        Self(KubeCalls::new(client, clock))
    }

    /// Returns a [`Requests`] that uses the same client.
    pub(super) fn requests(&self) -> Requests {
        Requests::with_calls(self.0.clone(), self.0.clock().clone(), String::new())
    }

    /// Lists the Maintenances, optionally including finished ones, with an error message for each malformed one.
    /// Fails if the list failed.
    pub async fn all(&self, include_finished: bool) -> Result<(Vec<Maintenance>, Vec<String>), WriteError> {
        let field_selector = (!include_finished).then(|| UNFINISHED.to_owned());
        list_all(&self.0, ListParams { field_selector, limit: Some(PAGE), ..ListParams::default() }, MAX_PAGES).await
    }
}

impl MaintenanceStore for KubeMaintenances {
    async fn get(&self, name: &str) -> Result<Option<Maintenance>, WriteError> {
        match self.0.read(api::all::<Maintenance>().get(name, &GetParams::default())?).await {
            Ok(value) => Maintenance::deserialize(&*value)
                .map(Some)
                .map_err(|error| WriteError::Malformed { name: name.to_owned(), problem: error.to_string() }),
            Err(WriteError::NotFound(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn list(&self, include_finished: bool) -> Result<Vec<Maintenance>, WriteError> {
        let (maintenances, malformed) = self.all(include_finished).await?;
        for why in malformed {
            tracing::error!(why, "skipped a malformed Maintenance");
        }
        Ok(maintenances)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::execute::KubeReports;
    use crate::testing;

    #[tokio::test(start_paused = true)]
    async fn a_list_that_does_not_end_is_an_error() {
        let endless = |kind: &str| {
            let page = serde_json::json!({"kind": kind, "metadata": {"continue": "more"}, "items": []});
            testing::client(move |_| testing::json(200, &page))
        };
        let maintenances = KubeMaintenances::new(endless("MaintenanceList"), Clock::real()).all(true).await.map(drop);
        let reports = KubeReports::new(endless("MaintenanceReportList"), Clock::real()).all().await.map(drop);
        for result in [maintenances, reports] {
            assert!(result.expect_err("truncated").to_string().contains("does not end"));
        }
    }
}
