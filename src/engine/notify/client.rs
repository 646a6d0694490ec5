//! The HTTP client for notifications. It is built on first use, so that a missing CA bundle affects only notifications
//! and not the service.

use std::sync::OnceLock;
use std::time::Duration;

use reqwest::{Client, redirect};

/// Timeout of one attempt.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);

static CLIENT: OnceLock<Client> = OnceLock::new();

/// Returns the client that all receivers share. A build failure is not cached, so the next attempt tries again.
pub(super) fn client() -> Result<Client, String> {
    if let Some(client) = CLIENT.get() {
        return Ok(client.clone());
    }
    // reqwest panics without a provider. The binary installs one at startup, and installing it again is harmless.
    if rustls::crypto::CryptoProvider::get_default().is_none() {
        let _ = rustls::crypto::ring::default_provider().install_default();
    }
    let built = Client::builder()
        .timeout(TIMEOUT)
        .redirect(redirect::Policy::none())
        .referer(false)
        .retry(reqwest::retry::never())
        .user_agent(concat!("maint/", env!("CARGO_PKG_VERSION")))
        .build();
    match built {
        Ok(client) => Ok(CLIENT.get_or_init(|| client).clone()),
        Err(error) => Err(format!("cannot build the HTTPS client: {}", causes(&error))),
    }
}

/// Formats an error and its causes. The text may contain parts of the URL, so callers must redact it.
pub(crate) fn causes(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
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
