//! Reads Maintenances from the API server.

use async_trait::async_trait;
use kube::api::GetParams;
use maint_core::api::v1alpha1::Maintenance;
use maint_core::facts::Observation;
use serde::Deserialize as _;

use crate::client::api;
use crate::execute::{Calls as _, KubeCalls, ObjectPage, WriteError, read_page, visit_pages};
use crate::ports::UNFINISHED;
use crate::request::Requests;
use crate::runtime::Clock;

/// Reads Maintenances and creates requests. No method returns all of them, because a long history does not fit in memory.
#[async_trait]
pub trait MaintenanceStore: Send + Sync {
    /// Returns the latest version of a Maintenance, or `None` if it does not exist.
    /// Fails if the read failed. The caller must not assume that the Maintenance is gone.
    async fn get(&self, name: &str) -> Result<Option<Maintenance>, WriteError>;

    /// Reads one page of the Maintenances that match a field selector.
    /// Fails if the read failed.
    async fn page(&self, selector: Option<&str>, token: Option<String>) -> Result<ObjectPage<Maintenance>, WriteError>;

    /// Passes each page to `visit`, and returns an error message for each malformed Maintenance.
    /// Fails if the list failed.
    async fn visit(
        &self,
        selector: Option<&str>,
        visit: &mut (dyn FnMut(Vec<Maintenance>) + Send),
    ) -> Result<Vec<String>, WriteError> {
        visit_pages(move |token| self.page(selector, token), visit).await
    }

    /// Lists the Maintenances that `keep` accepts. Malformed ones are logged and skipped.
    /// Fails if the list failed.
    async fn filter(
        &self,
        selector: Option<&str>,
        keep: &(dyn for<'m> Fn(&'m Maintenance) -> bool + Sync),
    ) -> Result<Vec<Maintenance>, WriteError> {
        let mut kept = Vec::new();
        let malformed = self.visit(selector, &mut |page| kept.extend(page.into_iter().filter(keep))).await?;
        log_skipped(&malformed);
        Ok(kept)
    }

    /// Lists the unfinished Maintenances. Malformed ones are logged and skipped.
    /// Fails if the list failed.
    async fn unfinished(&self) -> Result<Vec<Maintenance>, WriteError> {
        self.filter(Some(UNFINISHED), &|_| true).await
    }

    /// Lists all Maintenances if they fit in one page, and otherwise the unfinished ones.
    /// Fails if a list failed.
    async fn current(&self) -> Result<CurrentRuns, WriteError> {
        let page = self.page(None, None).await?;
        if page.next.is_some() {
            return Ok(CurrentRuns { runs: self.unfinished().await?, is_complete: false });
        }
        log_skipped(&page.malformed);
        Ok(CurrentRuns { runs: page.objects, is_complete: true })
    }

    /// Creates a pending Maintenance. Returns `false` if one with that name exists. This needs no Lease, because the name
    /// prevents duplicates and creating a request starts nothing.
    async fn create_request(&self, maintenance: &Maintenance) -> Result<bool, WriteError>;

    /// The fields of this version that the installed CRDs lack.
    async fn missing_fields(&self) -> Observation<Vec<String>>;
}

/// The result of [`MaintenanceStore::current`].
#[derive(Debug)]
pub struct CurrentRuns {
    /// The Maintenances.
    pub runs: Vec<Maintenance>,
    /// Whether they include the finished ones.
    pub is_complete: bool,
}

fn log_skipped(malformed: &[String]) {
    for why in malformed {
        tracing::error!(why, "skipped a malformed Maintenance");
    }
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
}

#[async_trait]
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

    async fn page(&self, selector: Option<&str>, token: Option<String>) -> Result<ObjectPage<Maintenance>, WriteError> {
        read_page(&self.0, selector, token).await
    }

    async fn create_request(&self, maintenance: &Maintenance) -> Result<bool, WriteError> {
        self.requests().create_pending(maintenance).await
    }

    async fn missing_fields(&self) -> Observation<Vec<String>> {
        self.requests().missing_fields().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::execute::KubeReports;
    use crate::testing;

    #[tokio::test(start_paused = true)]
    async fn a_history_is_continued_after_its_revision_has_expired() {
        use serde_json::json;

        let client = testing::client(|request| {
            let page = |name: &str, next: &str| {
                let run = json!({"apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance", "metadata": {"name": name},
                    "spec": {"nodeName": "n1", "scope": "reboot", "action": "pod", "trigger": "manual"},
                    "status": {"phase": "Failed"}});
                testing::json(200, &json!({"kind": "MaintenanceList", "metadata": {"continue": next}, "items": [run]}))
            };
            match request.uri().query().unwrap_or_default() {
                query if query.contains("continue=old") => {
                    testing::json(410, &json!({"kind": "Status", "metadata": {"continue": "rest"}}))
                }
                query if query.contains("continue=rest") => page("b", ""),
                _ => page("a", "old"),
            }
        });
        let runs = KubeMaintenances::new(client, Clock::real()).filter(None, &|_| true).await.expect("listed");
        assert_eq!(runs.iter().map(Maintenance::name).collect::<Vec<_>>(), ["a", "b"]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_list_that_does_not_end_is_an_error() {
        let endless = |kind: &str| {
            let page = serde_json::json!({"kind": kind, "metadata": {"continue": "more"}, "items": []});
            testing::client(move |_| testing::json(200, &page))
        };
        let maintenances =
            KubeMaintenances::new(endless("MaintenanceList"), Clock::real()).visit(None, &mut drop).await.map(drop);
        let reports =
            KubeReports::new(endless("MaintenanceReportList"), Clock::real()).read(&|_| false).await.map(drop);
        for result in [maintenances, reports] {
            assert!(result.expect_err("truncated").to_string().contains("does not end"));
        }
    }
}
