//! Plain requests outside the Kubernetes API: Prometheus, Alertmanager and kured's metrics.

use async_trait::async_trait;
use maint_core::config::HttpAuth;
use reqwest::Method;
use serde_json::Value;

use super::outside::{HttpClient, causes, read_body};

/// Maximum response size in bytes. A larger response is an error.
const BODY_LIMIT: usize = 4 * 1024 * 1024;

/// Fetches a URL without retries, redirects or a proxy. The caller sets the timeout.
#[async_trait]
pub trait Fetch: Send + Sync + 'static {
    /// Returns the status code and the body.
    async fn get(&self, url: &str) -> Result<(u16, Vec<u8>), String>;

    /// Like [`Fetch::get`], with credentials and a CA. Fakes ignore them.
    async fn get_with(&self, url: &str, _auth: &HttpAuth) -> Result<(u16, Vec<u8>), String> {
        self.get(url).await
    }
}

/// Implements [`Fetch`] over HTTP.
#[derive(Debug, Default)]
pub struct HttpFetch(HttpClient);

impl HttpFetch {
    /// Sends one request with an optional JSON body. Returns the status code and the response body.
    pub async fn send(
        &self,
        method: Method,
        url: &str,
        auth: &HttpAuth,
        body: Option<&Value>,
    ) -> Result<(u16, Vec<u8>), String> {
        let mut request = self.0.request(method, url, auth).await?;
        if let Some(body) = body {
            request = request.json(body);
        }
        let response = request.send().await.map_err(causes)?;
        let status = response.status().as_u16();
        Ok((status, read_body(response, BODY_LIMIT).await?))
    }
}

#[async_trait]
impl Fetch for HttpFetch {
    async fn get(&self, url: &str) -> Result<(u16, Vec<u8>), String> {
        self.get_with(url, &HttpAuth::default()).await
    }

    async fn get_with(&self, url: &str, auth: &HttpAuth) -> Result<(u16, Vec<u8>), String> {
        self.send(Method::GET, url, auth, None).await
    }
}
