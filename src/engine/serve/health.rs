//! The `/healthz`, `/readyz`, `/status` and `/metrics` endpoints, which every replica serves.

use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use axum::{Json, Router};
use serde_json::{Value, json};

use crate::leader::Leadership;
use crate::metrics::Metrics;

/// The state behind the health endpoints.
#[derive(Default)]
pub struct Health {
    /// The replica's view of the election, once it has read the Lease.
    leadership: Mutex<Option<String>>,
    kured_queries: OnceLock<StatusProvider>,
    metrics: Arc<Metrics>,
}

/// Returns the current value of a `/status` field.
pub type StatusProvider = Box<dyn Fn() -> Value + Send + Sync>;

impl Health {
    /// Records this replica's view of the leadership.
    pub fn set_leadership(&self, leadership: &Leadership) {
        let description = match leadership {
            Leadership::Unknown => None,
            Leadership::Following { holder: Some(holder) } => Some(format!("{holder} is the leader")),
            Leadership::Following { holder: None } => Some("no leader".to_owned()),
            Leadership::Leading(guard) => Some(format!("this replica is the leader (term {})", guard.term())),
            Leadership::Lost(lost) => Some(format!("this replica lost leadership: {lost}")),
            Leadership::Resigned => Some("resigned".to_owned()),
        };
        *self.leadership.lock().unwrap_or_else(PoisonError::into_inner) = description;
    }

    /// Adds the responses to kured to `/status`. Only the first call has an effect.
    pub fn set_kured_status(&self, provider: StatusProvider) {
        let _ = self.kured_queries.set(provider);
    }

    /// The metrics that `/metrics` serves.
    pub fn metrics(&self) -> Arc<Metrics> {
        Arc::clone(&self.metrics)
    }

    fn leadership(&self) -> Option<String> {
        self.leadership.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// `/healthz`, `/readyz`, `/status` and `/metrics`.
pub fn health_routes(health: Arc<Health>) -> Router {
    Router::new()
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(ready))
        .route("/status", get(status))
        .route("/metrics", get(metrics))
        .with_state(health)
}

/// The replica is ready once it has read the Lease, which shows that it can reach the API and take over.
async fn ready(State(health): State<Arc<Health>>) -> (StatusCode, &'static str) {
    match health.leadership() {
        Some(_) => (StatusCode::OK, "ok\n"),
        None => (StatusCode::SERVICE_UNAVAILABLE, "the Lease has not been read yet\n"),
    }
}

async fn metrics(State(health): State<Arc<Health>>) -> Result<impl IntoResponse, StatusCode> {
    let text = health.metrics.text().map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)?;
    Ok(([(header::CONTENT_TYPE, Metrics::CONTENT_TYPE)], text))
}

async fn status(State(health): State<Arc<Health>>) -> Json<Value> {
    Json(json!({
        "apiVersion": maint_core::api::names::OUTPUT_API_VERSION,
        "kind": "ReplicaStatus",
        "leadership": health.leadership(),
        "asked": health.kured_queries.get().map(|provider| provider()),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn is_ready_once_the_lease_was_read() {
        let health = Arc::new(Health::default());
        assert_eq!(ready(State(Arc::clone(&health))).await.0, StatusCode::SERVICE_UNAVAILABLE);
        health.set_leadership(&Leadership::Following { holder: Some("maint-0_x".into()) });
        assert_eq!(ready(State(Arc::clone(&health))).await.0, StatusCode::OK);
        assert_eq!(status(State(health)).await.0["leadership"], "maint-0_x is the leader");
    }
}
