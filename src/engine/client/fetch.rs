//! Plain GET requests outside the Kubernetes API: Prometheus, Alertmanager and kured's metrics.

use std::future::Future;
use std::sync::OnceLock;

use reqwest::{Client, redirect};

/// Maximum response size in bytes. A larger response is an error.
const BODY_LIMIT: usize = 4 * 1024 * 1024;

/// Fetches a URL without retries, redirects or a proxy. The caller sets the timeout.
pub trait Fetch: Send + Sync + 'static {
    /// Returns the status code and the body.
    fn get(&self, url: &str) -> impl Future<Output = Result<(u16, Vec<u8>), String>> + Send;
}

/// Implements [`Fetch`] over HTTP.
#[derive(Debug, Default)]
pub struct HttpFetch(OnceLock<Client>);

impl HttpFetch {
    /// Builds the client on first use, so that a failure affects only that request and not the service.
    fn client(&self) -> Result<Client, String> {
        if let Some(client) = self.0.get() {
            return Ok(client.clone());
        }
        // reqwest panics without a provider. Installing it again is harmless.
        crate::client::install_crypto_provider();
        let built = Client::builder()
            .redirect(redirect::Policy::none())
            .retry(reqwest::retry::never())
            .no_proxy()
            .user_agent(concat!("maint/", env!("CARGO_PKG_VERSION")))
            .build()
            .map_err(|error| format!("cannot build the HTTP client: {error}"))?;
        Ok(self.0.get_or_init(|| built).clone())
    }
}

/// reqwest's message only says that sending failed. The causes show whether the connection, DNS or the certificate
/// failed.
fn with_cause(error: reqwest::Error) -> String {
    crate::notify::causes(&error.without_url())
}

impl Fetch for HttpFetch {
    async fn get(&self, url: &str) -> Result<(u16, Vec<u8>), String> {
        let mut response = self.client()?.get(url).send().await.map_err(with_cause)?;
        let status = response.status().as_u16();
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(with_cause)? {
            body.extend_from_slice(&chunk);
            if body.len() > BODY_LIMIT {
                return Err(format!("the response exceeds {} MiB", BODY_LIMIT / 1024 / 1024));
            }
        }
        Ok((status, body))
    }
}
