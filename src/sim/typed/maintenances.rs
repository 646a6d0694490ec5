//! Reads Maintenances, decoding each once per change.

use std::sync::Arc;

use async_trait::async_trait;
use kube::api::GetParams;
use maint_core::api::v1alpha1::Maintenance;
use maint_core::facts::{self, Observation, Source as _};
use maint_engine::client::api;
use maint_engine::controller::MaintenanceStore;
use maint_engine::execute::{Calls as _, ObjectPage, WRITE_LIMIT, WriteError};
use maint_engine::request::Requests;

use super::calls::write_error;
use super::reader::List;
use super::{ApiEndpoints, Decoded, TypedCalls};
use crate::apiserver::object;

/// Reads Maintenances and creates reboot requests.
#[derive(Clone)]
pub struct TypedMaintenances {
    endpoints: ApiEndpoints,
    decoded: Arc<Decoded>,
}

impl TypedMaintenances {
    /// Creates a reader with these endpoints and this decode cache.
    pub const fn new(endpoints: ApiEndpoints, decoded: Arc<Decoded>) -> Self {
        Self { endpoints, decoded }
    }

    fn requests(&self) -> Requests {
        Requests::with_calls(TypedCalls::new(self.endpoints.clone()), self.endpoints.clock.clone(), String::new())
    }
}

#[async_trait]
impl MaintenanceStore for TypedMaintenances {
    async fn get(&self, name: &str) -> Result<Option<Maintenance>, WriteError> {
        let request = api::all::<Maintenance>().get(name, &GetParams::default())?;
        match TypedCalls::new(self.endpoints.clone()).read(request).await {
            Ok(found) => self
                .decoded
                .maintenance(&found)
                .map(Some)
                .map_err(|error| WriteError::Malformed { name: name.to_owned(), problem: error.to_string() }),
            Err(WriteError::NotFound(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn page(&self, selector: Option<&str>, _: Option<String>) -> Result<ObjectPage<Maintenance>, WriteError> {
        let list = List {
            spec: &facts::MaintenanceSummary::SPEC,
            namespace: "",
            label_selector: "",
            field_selector: selector.unwrap_or_default(),
        };
        let objects = match self.endpoints.clock.timeout(WRITE_LIMIT, self.endpoints.send(&list)).await {
            Ok(Ok(response)) => response.map_err(|refusal| write_error(&refusal))?,
            Ok(Err(broken)) => return Err(WriteError::Transport(broken).for_read()),
            Err(timeout) => return Err(WriteError::TimedOut { limit: timeout.limit }.for_read()),
        };
        let mut page = ObjectPage { objects: Vec::with_capacity(objects.len()), malformed: Vec::new(), next: None };
        for found in &objects {
            match self.decoded.maintenance(found) {
                Ok(maintenance) => page.objects.push(maintenance),
                Err(error) => page.malformed.push(format!("Maintenance {}: {error}", object::name(found))),
            }
        }
        Ok(page)
    }

    async fn create_request(&self, maintenance: &Maintenance) -> Result<bool, WriteError> {
        self.requests().create_pending(maintenance).await
    }

    async fn missing_fields(&self) -> Observation<Vec<String>> {
        self.requests().missing_fields().await
    }
}
