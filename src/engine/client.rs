//! Kubernetes API clients: a general one, and one per API server address that opens a new connection for each request.
//!
//! All clients have short timeouts and always verify certificates. They do not retry, because kube's default would wait
//! minutes on a 429 or 503. Reads use [`retry_throttled`] instead.

mod access;
pub mod api;
mod connect;
mod error;
mod exchange;
mod failover;
mod fetch;
mod outside;
mod proxy;
mod retry;
pub(crate) mod secret;
mod stack;
mod transport;

pub use access::{Access, AccessOptions, FALLBACK_SERVER_NAME, ProbeIdentity, url_of};
pub use connect::{connect, connect_any};
pub use error::{ClientError, REJECTED_CREDENTIALS_REMEDY};
pub(crate) use exchange::retry_after;
pub use exchange::{Exchange, send, send_with_retries};
pub use failover::{EndpointAttempt, Failover, Rotation};
pub use fetch::{Fetch, HttpFetch};
pub(crate) use outside::{HttpClient, causes, read_body};
pub use retry::retry_throttled;
pub use transport::{Failure, FailureClass, NoToken, classify};

/// Installs the workspace's TLS provider. Call it before building a client. Repeated calls are harmless.
pub fn install_crypto_provider() {
    // This fails only if a provider is already installed, and no other provider is compiled in.
    let _ = crypto_provider().install_default();
}

/// The cryptography of all TLS connections.
#[expect(
    deprecated,
    reason = "ring has no post-quantum algorithms, but the alternative is a large C library that every user would build"
)]
pub fn crypto_provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}
