//! The Lease store of the typed transport.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use maint_core::api::names;
use maint_core::state::election::{LeaseRecord, LeaseResponse, Version};
use maint_engine::leader::{LeaseStore, lease_of, parse_lease};
use serde::Deserialize as _;
use serde_json::Value;

use super::calls::DocumentRequest;
use super::send_to;
use crate::apiserver::StatusError;
use crate::apiserver::http::Cluster;
use crate::apiserver::request::Request;

/// The Lease `maint`. One endpoint is used until an attempt fails.
pub struct TypedLease {
    cluster: Arc<Cluster>,
    client: &'static str,
    order: Vec<usize>,
    namespace: String,
    current: Mutex<Current>,
}

#[derive(Default)]
struct Current {
    index: usize,
    /// The last observed metadata. A write must preserve what other clients added.
    metadata: ObjectMeta,
}

impl TypedLease {
    /// Creates a store for the Lease in a namespace, which fails over between these API servers.
    pub fn new(cluster: Arc<Cluster>, client: &'static str, order: Vec<usize>, namespace: &str) -> Self {
        Self { cluster, client, order, namespace: namespace.to_owned(), current: Mutex::default() }
    }

    fn lock(&self) -> MutexGuard<'_, Current> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }

    #[expect(clippy::result_large_err, reason = "the error is the response that the caller returns")]
    async fn send(
        &self,
        method: &str,
        name: &str,
        query: &str,
        lease: Option<&Lease>,
    ) -> Result<Arc<Value>, LeaseResponse> {
        let path = format!("/apis/coordination.k8s.io/v1/namespaces/{}/leases{name}", self.namespace);
        let mut request = Request::new(method, &path, query);
        if let Some(lease) = lease {
            let document = serde_json::to_value(lease).map_err(|error| LeaseResponse::Failed(error.to_string()))?;
            request.document = Some(Arc::new(document));
        }
        let server = self.order.get(self.lock().index).copied();
        let server = server.ok_or_else(|| LeaseResponse::Failed("no API endpoint is known".to_owned()))?;
        match send_to(&self.cluster, server, self.client, &DocumentRequest(&request)).await {
            Ok(Ok((_, found))) => Ok(found),
            Ok(Err(refused)) => Err(response_of(&refused.error)),
            Err(broken) => Err(LeaseResponse::Failed(broken)),
        }
    }

    fn decode(&self, found: Result<Arc<Value>, LeaseResponse>) -> LeaseResponse {
        let found = match found {
            Ok(found) => found,
            Err(response) => return response,
        };
        let lease = match Lease::deserialize(&*found) {
            Ok(lease) => lease,
            Err(error) => return LeaseResponse::Failed(error.to_string()),
        };
        match parse_lease(&lease) {
            Ok(seen) => {
                self.lock().metadata = lease.metadata;
                LeaseResponse::Lease(seen)
            }
            Err(why) => LeaseResponse::Failed(why.to_owned()),
        }
    }
}

fn response_of(refusal: &StatusError) -> LeaseResponse {
    match refusal {
        StatusError::Status { code: 404, reason: "NotFound", .. } => LeaseResponse::NotFound,
        StatusError::Status { code: 409, .. } => LeaseResponse::Conflict,
        other => LeaseResponse::Failed(other.to_string()),
    }
}

/// The path suffix that the real client sends.
fn name() -> String {
    format!("/{}", names::LEASE)
}

/// The query string that the real client sends.
fn query() -> String {
    format!("&fieldManager={}", names::FIELD_MANAGER)
}

#[async_trait]
impl LeaseStore for TypedLease {
    async fn get(&self) -> LeaseResponse {
        let found = self.send("GET", &name(), "", None).await;
        match self.decode(found) {
            LeaseResponse::Conflict => LeaseResponse::Failed("unexpected HTTP 409 on a read".to_owned()),
            response => response,
        }
    }

    async fn create(&self, record: LeaseRecord) -> LeaseResponse {
        let lease = lease_of(&self.namespace, &record, None);
        let found = self.send("POST", "", &query(), Some(&lease)).await;
        match self.decode(found) {
            LeaseResponse::NotFound => LeaseResponse::Failed("the namespace is missing".to_owned()),
            response => response,
        }
    }

    async fn update(&self, record: LeaseRecord, version: Version) -> LeaseResponse {
        let kept = self.lock().metadata.clone();
        let lease = lease_of(&self.namespace, &record, Some((version, kept)));
        let found = self.send("PUT", &name(), &query(), Some(&lease)).await;
        self.decode(found)
    }

    fn fail_over(&self) {
        let mut current = self.lock();
        current.index = (current.index + 1) % self.order.len().max(1);
    }
}
