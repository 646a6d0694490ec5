//! Short-lived tokens of the probe's service account (TokenRequest).

use std::sync::Arc;
use std::time::Duration;

use http::StatusCode;
use http::header::{AUTHORIZATION, HeaderValue};
use k8s_openapi::api::core::v1::ServiceAccount;
use kube::api::PostParams;
use kube::client::Body;
use maint_core::const_code;
use maint_core::matrix::classify::one_line;
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tower::BoxError;

use crate::client::{NoToken, api};
use crate::execute::{Calls as _, KubeCalls, WriteError};
use crate::runtime::{Instant, TimedOut};

/// The requested token lifetime in seconds. This is the minimum that an authentication.k8s.io/v1 TokenRequest allows.
const LIFETIME_SECONDS: u64 = 600;
/// The TokenRequest timeout. It is shorter than the `/readyz` timeout, so that a missing token is never mistaken for an
/// unresponsive server.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a failure is cached before the request is retried.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// A token is not used this close to its expiry, because a probe can take several seconds.
const EXPIRY_MARGIN: Duration = Duration::from_secs(30);

/// A client whose requests carry the account's token.
pub fn with_token(client: kube::Client, token: &Arc<AccountToken>) -> kube::Client {
    let token = Arc::clone(token);
    let service = tower::service_fn(move |mut request: http::Request<Body>| {
        let (client, token) = (client.clone(), Arc::clone(&token));
        async move {
            let bearer = token.bearer().await?;
            request.headers_mut().insert(AUTHORIZATION, bearer.clone());
            let response = client.send(request).await?;
            if response.status() == StatusCode::UNAUTHORIZED {
                token.invalidate(&bearer).await;
            }
            Ok::<_, BoxError>(response)
        }
    });
    kube::Client::new(service, "default")
}

/// A service account token that is requested on demand.
pub struct AccountToken {
    calls: KubeCalls,
    namespace: String,
    account: String,
    /// Locked during a request, so that concurrent probes share one TokenRequest.
    cache: Mutex<TokenCache>,
}

#[derive(Default)]
struct TokenCache {
    token: Option<Token>,
    failed: Option<(NoToken, Instant)>,
}

struct Token {
    /// Marked as sensitive, so that `Debug` hides it.
    bearer: HeaderValue,
    requested_at: Instant,
    lifetime: Duration,
}

impl Token {
    fn is_younger_than(&self, age: Duration, now: Instant) -> bool {
        now.duration_since(self.requested_at) < age
    }

    fn is_usable(&self, now: Instant) -> bool {
        self.is_younger_than(self.lifetime.saturating_sub(EXPIRY_MARGIN), now)
    }
}

impl std::fmt::Debug for AccountToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AccountToken").field("account", &self.account).finish_non_exhaustive()
    }
}

impl AccountToken {
    pub fn new(calls: KubeCalls, namespace: &str, account: &str) -> Self {
        Self { calls, namespace: namespace.to_owned(), account: account.to_owned(), cache: Mutex::default() }
    }

    /// Whether an earlier request has got a token that can still be used.
    pub async fn is_available(&self) -> bool {
        let now = self.calls.clock().instant();
        self.cache.lock().await.token.as_ref().is_some_and(|token| token.is_usable(now))
    }

    /// Returns the `Bearer` header. The token is renewed after half of its lifetime. If renewal fails, the old token is
    /// used until it expires.
    async fn bearer(&self) -> Result<HeaderValue, NoToken> {
        let mut cache = self.cache.lock().await;
        let now = self.calls.clock().instant();
        if let Some(token) = &cache.token
            && token.is_younger_than(token.lifetime / 2, now)
        {
            return Ok(token.bearer.clone());
        }
        let backing_off = cache.failed.as_ref().is_some_and(|(_, since)| now.duration_since(*since) < RETRY_DELAY);
        if !backing_off {
            match self.request_token(now).await {
                Ok(token) => {
                    let bearer = token.bearer.clone();
                    *cache = TokenCache { token: Some(token), failed: None };
                    return Ok(bearer);
                }
                Err(error) => cache.failed = Some((error, self.calls.clock().instant())),
            }
        }
        match (cache.token.as_ref().filter(|token| token.is_usable(now)), &cache.failed) {
            (Some(token), _) => Ok(token.bearer.clone()),
            (None, Some((error, _))) => Err(error.clone()),
            (None, None) => Err(self.no_token("no token was requested")),
        }
    }

    /// Drops a token that an API server rejected, unless it is so new that renewing it would not help.
    async fn invalidate(&self, bearer: &HeaderValue) {
        let mut cache = self.cache.lock().await;
        let now = self.calls.clock().instant();
        if cache
            .token
            .as_ref()
            .is_some_and(|token| token.bearer == *bearer && !token.is_younger_than(EXPIRY_MARGIN, now))
        {
            cache.token = None;
        }
    }

    async fn post_token_request(&self) -> Result<Arc<Value>, WriteError> {
        let body = api::body(&json!({
            "apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest",
            "spec": {"expirationSeconds": LIFETIME_SECONDS},
        }))?;
        let accounts = api::namespaced::<ServiceAccount>(&self.namespace);
        let request = accounts.create_subresource("token", &self.account, &PostParams::default(), body)?;
        self.calls.exchange(request, REQUEST_TIMEOUT).await?.into_document()
    }

    async fn request_token(&self, now: Instant) -> Result<Token, NoToken> {
        let response = self.post_token_request().await.map_err(|error| match error {
            WriteError::TimedOut { limit } => self.no_token(&TimedOut { limit }.to_string()),
            // maint requests a token only in place of impersonation, which is the safer permission to grant.
            WriteError::Forbidden(_) => self.not_impersonated(),
            error => self.no_token(&error.to_string()),
        })?;
        let token = response.pointer("/status/token").and_then(Value::as_str).filter(|token| !token.is_empty());
        let token = token.ok_or_else(|| self.no_token("the response has no status.token"))?;
        let mut bearer = HeaderValue::try_from(format!("Bearer {token}"))
            .map_err(|_| self.no_token("the token is not a valid HTTP header value"))?;
        bearer.set_sensitive(true);
        // The server may grant a shorter lifetime than requested.
        let granted = response.pointer("/spec/expirationSeconds").and_then(Value::as_u64).unwrap_or(LIFETIME_SECONDS);
        Ok(Token { bearer, requested_at: now, lifetime: Duration::from_secs(granted) })
    }

    /// The error for a denied impersonation.
    pub fn not_impersonated(&self) -> NoToken {
        self.failure(concat!("the permission to `impersonate` it is denied; see ", const_code!("maint doctor")))
    }

    fn no_token(&self, why: &str) -> NoToken {
        self.failure(&format!("no token: {why}"))
    }

    fn failure(&self, why: &str) -> NoToken {
        NoToken { account: format!("{}/{}", self.namespace, self.account), why: one_line(why) }
    }
}

#[cfg(test)]
mod tests;
