//! The HTTP client for servers outside the Kubernetes API. It neither retries nor follows redirects.

use std::sync::OnceLock;

use maint_core::config::{HttpAuth, SecretSource};
use reqwest::{Certificate, Client, ClientBuilder, IntoUrl, Method, RequestBuilder, Response, redirect};
use secrecy::ExposeSecret as _;

use super::secret;

/// Builds requests. The client is built on first use, so that a missing CA bundle fails only those requests and not the
/// service. The default connects directly.
#[derive(Debug, Default)]
pub(crate) struct HttpClient {
    uses_proxy: bool,
    shared: OnceLock<Client>,
}

impl HttpClient {
    /// A client that honors `HTTPS_PROXY` and `NO_PROXY`.
    pub(crate) fn with_proxy() -> Self {
        Self { uses_proxy: true, shared: OnceLock::new() }
    }

    /// Starts a request with the credentials and the CA of `auth`. The error contains no secret.
    pub(crate) async fn request(
        &self,
        method: Method,
        url: impl IntoUrl,
        auth: &HttpAuth,
    ) -> Result<RequestBuilder, String> {
        let mut request = self.client(auth.ca_file.as_deref()).await?.request(method, url);
        if let Some(path) = &auth.bearer_token_file {
            let token = secret::read("bearer token", &SecretSource::File(path.clone())).await?;
            request = request.bearer_auth(token.expose_secret());
        }
        if let Some(path) = &auth.basic_auth_file {
            let login = secret::read("password", &SecretSource::File(path.clone())).await?;
            let Some((user, password)) = login.expose_secret().split_once(':') else {
                return Err(format!("invalid file {path}: expected `user:password`"));
            };
            request = request.basic_auth(user, Some(password));
        }
        Ok(request)
    }

    /// A client with its own CA is not cached, so a rotation takes effect immediately.
    async fn client(&self, ca_file: Option<&str>) -> Result<Client, String> {
        if let Some(path) = ca_file {
            let pem = secret::read("CA", &SecretSource::File(path.to_owned())).await?;
            let roots = Certificate::from_pem_bundle(pem.expose_secret().as_bytes()).unwrap_or_default();
            if roots.is_empty() {
                return Err(format!("invalid file {path}: expected PEM certificates"));
            }
            return build(self.builder().tls_certs_only(roots));
        }
        if let Some(client) = self.shared.get() {
            return Ok(client.clone());
        }
        let built = build(self.builder())?;
        Ok(self.shared.get_or_init(|| built).clone())
    }

    fn builder(&self) -> ClientBuilder {
        // reqwest panics without a provider.
        super::install_crypto_provider();
        let builder = Client::builder()
            .redirect(redirect::Policy::none())
            .referer(false)
            .retry(reqwest::retry::never())
            .user_agent(concat!("maint/", env!("CARGO_PKG_VERSION")));
        if self.uses_proxy { builder } else { builder.no_proxy() }
    }
}

fn build(builder: ClientBuilder) -> Result<Client, String> {
    builder.build().map_err(|error| format!("cannot build the HTTP client: {}", causes(error)))
}

/// Reads a response body of at most `limit` bytes.
pub(crate) async fn read_body(mut response: Response, limit: usize) -> Result<Vec<u8>, String> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(causes)? {
        body.extend_from_slice(&chunk);
        if body.len() > limit {
            return Err(format!("the response exceeds {} MiB", limit.div_ceil(1024 * 1024)));
        }
    }
    Ok(body)
}

/// Formats an error with its causes, which show whether the connection, DNS or the certificate failed. A cause may
/// contain parts of the URL.
pub(crate) fn causes(error: reqwest::Error) -> String {
    let error = error.without_url();
    let mut text = error.to_string();
    let mut cause = std::error::Error::source(&error);
    while let Some(error) = cause {
        let more = error.to_string();
        if !text.contains(&more) {
            text.push_str(": ");
            text.push_str(&more);
        }
        cause = error.source();
    }
    text
}
