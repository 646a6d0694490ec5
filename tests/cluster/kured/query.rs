//! Sends kured's query exactly as its Prometheus client does, over one persistent connection.
//!
//! Only the dial has a timeout. Like the real client, this one offers gzip, but it does not decompress. A compressed
//! response is therefore invalid JSON and blocks kured.

use std::time::Duration;

use anyhow::{Context as _, Result};
use http::{Method, Request, header};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Bytes;
use hyper::client::conn::http1::{Builder, SendRequest};
use hyper_util::rt::TokioIo;
use jiff::Timestamp;
use maint_sim::fakes::kured::response::{ClientAction, QueryResponse, client_action};
use tokio::net::TcpStream;

/// Go's dial timeout.
const DIAL: Duration = Duration::from_secs(30);
/// Go's redirect limit.
const REDIRECTS: usize = 10;

/// A client for one Prometheus URL.
pub struct PrometheusClient {
    url: String,
    connection: Option<(String, SendRequest<Full<Bytes>>)>,
}

/// Splits a URL into `host:port` and path.
fn target(url: &str) -> Option<(String, String)> {
    let rest = url.strip_prefix("http://")?;
    let (authority, path) = rest.split_once('/').map_or((rest, String::new()), |(a, p)| (a, p.to_string()));
    let authority = if authority.contains(':') { authority.to_string() } else { format!("{authority}:80") };
    Some((authority, format!("/{path}")))
}

impl PrometheusClient {
    /// The client appends its path to the URL.
    pub fn new(url: &str) -> Self {
        Self { url: format!("{}/api/v1/query", url.trim_end_matches('/')), connection: None }
    }

    /// Sends the query, falling back to GET and following redirects. Waits without a timeout.
    pub async fn query(&mut self) -> QueryResponse {
        let now = Timestamp::now();
        #[expect(clippy::cast_precision_loss, reason = "Go's client loses it in the same way")]
        let seconds = now.as_second() as f64 + f64::from(now.subsec_nanosecond()) / 1e9;
        let form = format!("query=ALERTS&time={seconds}");
        let (mut url, mut body, mut by_post) = (self.url.clone(), Some(form.clone()), true);
        for _ in 0..=REDIRECTS {
            let (status, location, text) = match self.send(&url, body.as_deref()).await {
                Ok(response) => response,
                Err(response) => {
                    self.connection = None;
                    return response;
                }
            };
            match client_action(status, by_post) {
                ClientAction::Evaluate => return QueryResponse::Http { status, body: text },
                ClientAction::RetryWithGet => {
                    (url, body, by_post) = (format!("{}?{form}", self.url), None, false);
                }
                ClientAction::Follow => url = follow(&url, &location),
                ClientAction::FollowWithGet => {
                    url = follow(&url, &location);
                    body = None;
                }
            }
        }
        QueryResponse::Closed
    }

    async fn send(&mut self, url: &str, form: Option<&str>) -> Result<(u16, String, String), QueryResponse> {
        let Some((authority, path)) = target(url) else { return Err(QueryResponse::Unresolved) };
        let request = request(&authority, &path, form).map_err(|_| QueryResponse::Closed)?;
        let mut sender = self.sender(&authority).await?;
        let response = sender.send_request(request).await.map_err(|error| broken(&error))?;
        let status = response.status().as_u16();
        let location = response.headers().get(header::LOCATION).and_then(|value| value.to_str().ok());
        let location = location.unwrap_or_default().to_string();
        let bytes = response.into_body().collect().await.map_err(|error| broken(&error))?.to_bytes();
        self.connection = Some((authority, sender));
        Ok((status, location, String::from_utf8_lossy(&bytes).into_owned()))
    }

    /// Reuses the open connection, unless it is to another host or the peer has closed it.
    async fn sender(&mut self, authority: &str) -> Result<SendRequest<Full<Bytes>>, QueryResponse> {
        if let Some((connected_to, mut sender)) = self.connection.take()
            && connected_to == authority
            && !sender.is_closed()
            && sender.ready().await.is_ok()
        {
            return Ok(sender);
        }
        let stream = match tokio::time::timeout(DIAL, TcpStream::connect(authority)).await {
            Err(_) => return Err(QueryResponse::Dropped),
            Ok(Err(error)) if error.kind() == std::io::ErrorKind::ConnectionRefused => {
                return Err(QueryResponse::Refused);
            }
            Ok(Err(error)) if error.raw_os_error().is_none() => return Err(QueryResponse::Unresolved),
            Ok(Err(_)) => return Err(QueryResponse::Dropped),
            Ok(Ok(stream)) => stream,
        };
        let handshake = Builder::new().title_case_headers(true).handshake(TokioIo::new(stream)).await;
        let (sender, connection) = handshake.map_err(|error| broken(&error))?;
        tokio::spawn(connection);
        Ok(sender)
    }
}

/// The five headers, in the order of Go's client.
fn request(authority: &str, path: &str, form: Option<&str>) -> Result<Request<Full<Bytes>>> {
    let host = authority.strip_suffix(":80").unwrap_or(authority);
    let method = if form.is_some() { Method::POST } else { Method::GET };
    let mut request = Request::builder().method(method).uri(path).header(header::HOST, host);
    request = request.header(header::USER_AGENT, "Go-http-client/1.1");
    if let Some(form) = form {
        request = request.header(header::CONTENT_LENGTH, form.len());
        request = request.header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
    }
    request = request.header(header::ACCEPT_ENCODING, "gzip");
    request.body(Full::new(Bytes::from(form.unwrap_or_default().to_string()))).context("a bad request")
}

fn follow(from: &str, location: &str) -> String {
    if location.starts_with("http://") {
        return location.to_string();
    }
    let authority = target(from).map_or_else(String::new, |(authority, _)| authority);
    format!("http://{authority}{location}")
}

fn broken(error: &hyper::Error) -> QueryResponse {
    let mut cause: Option<&(dyn std::error::Error + 'static)> = Some(error);
    while let Some(error) = cause {
        let kind = error.downcast_ref::<std::io::Error>().map(std::io::Error::kind);
        if kind == Some(std::io::ErrorKind::ConnectionReset) {
            return QueryResponse::Reset;
        }
        cause = error.source();
    }
    QueryResponse::Closed
}
