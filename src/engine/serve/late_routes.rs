//! Routes that are added after the listener has started, because their handler needs the API.

use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use tower::ServiceExt as _;

/// Until the routes are set, every request gets status 503, which kured takes as a refusal.
#[derive(Clone, Default)]
pub(super) struct LateRoutes(Arc<OnceLock<Router>>);

impl LateRoutes {
    /// A router that passes every request on to these routes.
    pub(super) fn router(&self) -> Router {
        Router::new().fallback(forward).with_state(self.clone())
    }

    /// Sets the routes. Only the first call has an effect.
    pub(super) fn set(&self, routes: Router) {
        let _ = self.0.set(routes);
    }
}

async fn forward(State(late): State<LateRoutes>, request: Request) -> Response {
    match late.0.get().cloned() {
        Some(routes) => routes.oneshot(request).await.into_response(),
        None => (StatusCode::SERVICE_UNAVAILABLE, "maint is waiting for the Kubernetes API\n").into_response(),
    }
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use axum::extract::Path;
    use axum::routing::get;

    use super::*;
    use crate::serve::health_routes;

    #[tokio::test]
    async fn a_waiting_replica_is_alive_but_not_ready_and_refuses_kured() {
        let late = LateRoutes::default();
        let router = health_routes(Arc::default()).merge(late.router());
        let status = async |path: &str| {
            let request = http::Request::get(path).body(Body::empty()).expect("a request");
            router.clone().oneshot(request).await.expect("a response").status().as_u16()
        };
        assert_eq!([status("/healthz").await, status("/readyz").await, status("/kured/n1").await], [200, 503, 503]);
        late.set(Router::new().route("/kured/{node}", get(|Path(node): Path<String>| async { node })));
        assert_eq!([status("/kured/n1").await, status("/other").await], [200, 404]);
    }
}
