//! Reads Maintenances from the API server.

use std::future::Future;

use http::Method;
use maint_core::api::record::Maintenance;
use serde_json::Value;

use crate::execute::{BodyFormat, RECORDS, WriteError, name_in, page_of, send};
use crate::request::Requests;
use crate::runtime::Clock;

/// Page size of a list.
const PAGE: u32 = 200;
/// Maximum number of pages in one list. A longer list is an error.
const MAX_PAGES: usize = 100;

/// Reads Maintenances.
pub trait Records: Send + Sync {
    /// Returns the latest version of a Maintenance, or `None` if it does not exist.
    /// Fails if the read failed. The caller must not assume that the Maintenance is gone.
    fn get(&self, name: &str) -> impl Future<Output = Result<Option<Maintenance>, WriteError>> + Send;

    /// Lists the Maintenances, optionally including finished ones. Malformed ones are logged and skipped.
    /// Fails if the list failed.
    fn list(&self, include_finished: bool) -> impl Future<Output = Result<Vec<Maintenance>, WriteError>> + Send;
}

/// Reads Maintenances through a kube client.
#[derive(Clone)]
pub struct KubeRecords {
    client: kube::Client,
    clock: Clock,
}

impl KubeRecords {
    /// Creates a reader.
    pub const fn new(client: kube::Client, clock: Clock) -> Self {
        Self { client, clock }
    }

    /// Returns a [`Requests`] that uses the same client.
    pub(super) fn requests(&self) -> Requests {
        Requests::new(self.client.clone(), self.clock.clone(), String::new())
    }

    /// Lists the Maintenances, optionally including finished ones, with an error message for each malformed one.
    /// Fails if the list failed.
    pub async fn all(&self, include_finished: bool) -> Result<(Vec<Maintenance>, Vec<String>), WriteError> {
        let selector = if include_finished {
            ""
        } else {
            "&fieldSelector=status.phase%21%3DSucceeded%2Cstatus.phase%21%3DFailed%2Cstatus.phase%21%3DCancelled"
        };
        let (mut records, mut malformed) = (Vec::new(), Vec::new());
        let mut next = String::new();
        for _ in 0..MAX_PAGES {
            let page = self.read(&format!("{RECORDS}?limit={PAGE}{selector}{next}")).await?;
            let (items, token) = page_of(&page, "MaintenanceList")?;
            for item in items {
                match serde_json::from_value::<Maintenance>(item.clone()) {
                    Ok(record) => records.push(record),
                    Err(error) => malformed.push(format!("Maintenance {}: {error}", name_in(item))),
                }
            }
            if token.is_empty() {
                return Ok((records, malformed));
            }
            next = format!("&continue={token}");
        }
        Err(WriteError::Server(format!("the list of Maintenances does not end after {MAX_PAGES} pages")))
    }

    async fn read(&self, path: &str) -> Result<Value, WriteError> {
        send(&self.client, &self.clock, Method::GET, path, BodyFormat::Json, None).await.map_err(WriteError::for_read)
    }
}

impl Records for KubeRecords {
    async fn get(&self, name: &str) -> Result<Option<Maintenance>, WriteError> {
        match self.read(&format!("{RECORDS}/{name}")).await {
            Ok(value) => serde_json::from_value(value)
                .map(Some)
                .map_err(|error| WriteError::Server(format!("the record {name} cannot be understood: {error}"))),
            Err(WriteError::NotFound(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn list(&self, include_finished: bool) -> Result<Vec<Maintenance>, WriteError> {
        let (records, malformed) = self.all(include_finished).await?;
        for why in malformed {
            tracing::error!(why, "skipped a malformed Maintenance");
        }
        Ok(records)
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
        let records = KubeRecords::new(endless("MaintenanceList"), Clock::real()).all(true).await.map(drop);
        let reports = KubeReports::new(endless("MaintenanceReportList"), Clock::real()).all().await.map(drop);
        for result in [records, reports] {
            assert!(result.expect_err("truncated").to_string().contains("does not end"));
        }
    }
}
