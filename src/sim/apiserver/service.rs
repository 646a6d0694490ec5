//! One API server as a tower service, so that the real `kube::Client` runs on it.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use http::{Response, header};
use http_body_util::BodyExt;
use hyper::body::{Body, Bytes, Frame};
use jiff::Timestamp;
use tower::BoxError;

use super::error::StatusError;
use super::http::{Cluster, Inner};
use super::link::{ServerCall, ServerLink};
use super::request::{Payload, Request, ServerResponse};
use super::watch::{WatchBody, WatchStream};
use crate::trace::Step;

/// One API server as a client sees it.
#[derive(Debug, Clone)]
pub struct ApiService {
    cluster: Arc<Cluster>,
    server: usize,
    client: String,
    user: String,
}

impl ApiService {
    /// Creates the service. `client` identifies the caller in the trace and for fault injection.
    pub fn new(cluster: Arc<Cluster>, server: usize, client: &str) -> Self {
        Self { cluster, server, client: client.to_owned(), user: client.to_owned() }
    }

    /// Sets the user for authorization. Faults are still counted by client.
    #[must_use]
    pub fn user(mut self, user: &str) -> Self {
        user.clone_into(&mut self.user);
        self
    }

    /// Sets both the client name and the user.
    #[must_use]
    pub fn named(mut self, client: &str) -> Self {
        client.clone_into(&mut self.client);
        self.user(client)
    }

    /// Handles one request.
    /// Fails if the connection is refused or reset.
    pub async fn handle<B>(self, request: http::Request<B>) -> Result<Response<ApiBody>, BoxError>
    where
        B: Body<Data = Bytes>,
        B::Error: Into<BoxError>,
    {
        let request = parse_request(request).await?;
        let intercept = self.cluster.lock().intercept.clone();
        if let Some(response) = intercept.and_then(|intercept| intercept(&mut self.cluster.lock(), &request)) {
            return self.response(response);
        }
        let link = ServerLink { cluster: &self.cluster, server: self.server, client: &self.client, user: &self.user };
        let response = link.send(&request).await.map_err(std::io::Error::from)?;
        self.response(response)
    }

    fn response(&self, response: ServerResponse) -> Result<Response<ApiBody>, BoxError> {
        let mut builder = Response::builder().status(response.code);
        if response.audit_id {
            let number = self.cluster.lock().trace.hash();
            builder =
                builder.header("Audit-Id", format!("{number:016x}")).header(header::CACHE_CONTROL, "no-cache, private");
        }
        if let Some(seconds) = response.retry_after {
            builder = builder.header(header::RETRY_AFTER, seconds);
        }
        let (content_type, body) = match response.payload {
            Payload::Json(bytes) => ("application/json", ApiBody::Once(Some(Bytes::from(bytes)))),
            Payload::Text(text) => {
                builder = builder.header("X-Content-Type-Options", "nosniff");
                let kind = if response.audit_id { "text/plain; charset=utf-8" } else { "text/plain" };
                (kind, ApiBody::Once(Some(Bytes::from(text))))
            }
            Payload::Watch(request) => {
                let stream = self.cluster.lock().servers.get(self.server).map_or(0, |server| server.watch_epoch);
                let events = WatchStream::new(Arc::clone(&self.cluster), self.server, stream, *request);
                ("application/json", ApiBody::Watch(Box::new(events.into())))
            }
        };
        Ok(builder.header(header::CONTENT_TYPE, content_type).body(body)?)
    }
}

impl ServerCall for Request {
    type Response = ServerResponse;

    fn is_mutating(&self) -> bool {
        Self::is_mutating(self)
    }

    fn is_eviction(&self) -> bool {
        Self::is_eviction(self)
    }

    fn is_readiness_check(&self) -> bool {
        self.path == "/readyz"
    }

    fn trace_without_effect(&self, inner: &mut Inner, link: &ServerLink<'_>, code: u16, at: Timestamp) {
        let mut step = Step::from_request(self, link.client, at);
        step.code = code;
        inner.trace.push(step);
    }

    fn serve(&self, inner: &mut Inner, link: &ServerLink<'_>, at: Timestamp) -> ServerResponse {
        inner.traced(self, link.client, at, |inner| {
            let response = inner.respond(link.server, link.user, self, at);
            (response.code, response)
        })
    }

    fn error_response(&self, refusal: StatusError) -> ServerResponse {
        refusal.into()
    }

    fn delay(response: &ServerResponse) -> Option<Duration> {
        response.delay
    }
}

async fn parse_request<B>(request: http::Request<B>) -> Result<Request, BoxError>
where
    B: Body<Data = Bytes>,
    B::Error: Into<BoxError>,
{
    let (parts, body) = request.into_parts();
    let body = body.collect().await.map_err(Into::into)?.to_bytes().to_vec();
    let text = |name: header::HeaderName| {
        parts.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default().to_owned()
    };
    let mut parsed = Request::new(parts.method.as_str(), parts.uri.path(), parts.uri.query().unwrap_or_default());
    parsed.content_type = text(header::CONTENT_TYPE);
    parsed.user_agent = text(header::USER_AGENT);
    parsed.upgrade = text(header::CONNECTION).to_ascii_lowercase().contains("upgrade");
    parsed.as_table = text(header::ACCEPT).contains("as=Table");
    parsed.body = body;
    Ok(parsed)
}

impl<B> tower::Service<http::Request<B>> for ApiService
where
    B: Body<Data = Bytes> + Send + 'static,
    B::Error: Into<BoxError>,
{
    type Response = Response<ApiBody>;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, BoxError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        Box::pin(self.clone().handle(request))
    }
}

/// The body of a response.
#[derive(Debug)]
pub enum ApiBody {
    /// A complete body.
    Once(Option<Bytes>),
    /// A stream of events.
    Watch(Box<WatchBody>),
}

impl Body for ApiBody {
    type Data = Bytes;
    type Error = std::io::Error;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        match self.get_mut() {
            Self::Once(bytes) => {
                Poll::Ready(bytes.take().filter(|bytes| !bytes.is_empty()).map(|bytes| Ok(Frame::data(bytes))))
            }
            Self::Watch(body) => Pin::new(body.as_mut()).poll_frame(context),
        }
    }
}
