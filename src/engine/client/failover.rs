//! A client that fails over between several API endpoints.
//!
//! The rebooting node may host the API server in use. A failed request is not retried here, because the caller must
//! read the cluster state again. Only the next request goes to another endpoint.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use http::{Request, Response, StatusCode};
use kube::client::Body;
use tower::{BoxError, Service};

/// Selects the endpoint for the next request. Clones share the selection.
#[derive(Debug, Clone, Default)]
pub struct Rotation(Arc<AtomicUsize>);

impl Rotation {
    /// Starts an attempt on the current one of `endpoints` endpoints.
    pub fn start_attempt(&self, endpoints: usize) -> EndpointAttempt {
        EndpointAttempt {
            current: Arc::clone(&self.0),
            position: self.0.load(Ordering::Relaxed),
            endpoints,
            responded: false,
        }
    }
}

/// One request's use of an endpoint. Dropping it without a response, for example on a timeout, advances the rotation.
#[derive(Debug)]
#[must_use]
pub struct EndpointAttempt {
    current: Arc<AtomicUsize>,
    position: usize,
    endpoints: usize,
    responded: bool,
}

impl EndpointAttempt {
    /// Returns the index of the endpoint, or `None` if there are no endpoints.
    pub const fn index(&self) -> Option<usize> {
        self.position.checked_rem(self.endpoints)
    }

    /// Records that a response arrived. It takes `self`, so that the request's future owns the attempt from the start.
    pub fn mark_responded(mut self) {
        self.responded = true;
    }
}

impl Drop for EndpointAttempt {
    fn drop(&mut self) {
        if !self.responded {
            // If several requests fail on one endpoint, the rotation advances only once.
            let next = self.position.wrapping_add(1);
            let _ = self.current.compare_exchange(self.position, next, Ordering::Relaxed, Ordering::Relaxed);
        }
    }
}

/// Sends requests to the endpoint that responded last.
#[derive(Clone)]
pub struct Failover {
    endpoints: Arc<Vec<kube::Client>>,
    rotation: Rotation,
}

impl Failover {
    /// Builds a client that starts with the first endpoint. Without endpoints, every request fails.
    pub fn client(endpoints: Vec<kube::Client>) -> kube::Client {
        kube::Client::new(Self { endpoints: Arc::new(endpoints), rotation: Rotation::default() }, "default")
    }
}

impl Service<Request<Body>> for Failover {
    type Response = Response<Body>;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, BoxError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let attempt = self.rotation.start_attempt(self.endpoints.len());
        let client = attempt.index().and_then(|index| self.endpoints.get(index)).cloned();
        Box::pin(async move {
            let client = client.ok_or("no API endpoint is known")?;
            let response = client.send(request).await?;
            if !is_without_api_server(&response) {
                attempt.mark_responded();
            }
            Ok(response)
        })
    }
}

/// k3s responds with 503 until its API server runs, which never happens if it cannot join etcd. The API server's own 503,
/// such as that for the metrics, has an audit ID.
fn is_without_api_server(response: &Response<Body>) -> bool {
    response.status() == StatusCode::SERVICE_UNAVAILABLE && !response.headers().contains_key("audit-id")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn endpoint(name: &'static str, responds: bool) -> kube::Client {
        let service = tower::service_fn(move |_: Request<Body>| async move {
            if responds {
                Response::builder().header("way", name).body(Body::empty()).map_err(BoxError::from)
            } else {
                Err(BoxError::from("refused"))
            }
        });
        kube::Client::new(service, "default")
    }

    async fn responder(client: &kube::Client) -> Option<String> {
        let request = Request::get("/version").body(Body::empty()).expect("a request");
        let response = client.send(request).await.ok()?;
        response.headers().get("way").and_then(|index| index.to_str().ok()).map(str::to_owned)
    }

    #[tokio::test]
    async fn fails_over_on_the_next_request() {
        let client = Failover::client(vec![endpoint("a", false), endpoint("b", true)]);
        assert_eq!(responder(&client).await, None, "nothing is retried");
        assert_eq!(responder(&client).await.as_deref(), Some("b"));
        assert_eq!(responder(&client).await.as_deref(), Some("b"), "it keeps using the working endpoint");
    }

    #[tokio::test]
    async fn leaves_a_k3s_that_is_starting() {
        for (header, next) in [("connection", "b"), ("audit-id", "a")] {
            let unavailable = tower::service_fn(move |_: Request<Body>| async move {
                Response::builder().status(503).header("way", "a").header(header, "close").body(Body::empty())
            });
            let client = Failover::client(vec![kube::Client::new(unavailable, "default"), endpoint("b", true)]);
            assert_eq!(responder(&client).await.as_deref(), Some("a"));
            assert_eq!(responder(&client).await.as_deref(), Some(next), "{header}");
        }
    }

    #[tokio::test]
    async fn fails_without_endpoints() {
        assert_eq!(responder(&Failover::client(vec![])).await, None);
    }
}
