//! Credentials for probing individual API servers: the client's own, a token file, or a dedicated service account.
//!
//! `get nodes/proxy` allows running commands in every pod, so only that account has the permission, and an admission
//! policy confines it to the probe's paths. maint impersonates it, because a kubelet would accept its token directly,
//! past the policy. Only where impersonation is forbidden does maint request a token.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Limited};
use kube::client::Body;
use serde_json::Value;
use tower::BoxError;

use super::token::{AccountToken, with_token};
use crate::client::{Access, ClientError, ProbeIdentity};
use crate::execute::KubeCalls;
use crate::ports::{Probes, Servers};
use crate::runtime::{Clock, Instant};

/// The most that is read of a denial.
const DENIAL_BYTES: usize = 64 * 1024;

/// An API server that has just started denies everything until it has loaded the roles. So once impersonation has
/// worked, a token is requested only after it has been denied for this long.
const DENIAL_PERIOD: Duration = Duration::from_secs(60);

/// Builds clients for individual API servers with the probe credentials.
#[derive(Debug, Clone)]
pub struct ProbeServers {
    access: Access,
    account: Option<Account>,
}

/// The two ways to act as a service account.
#[derive(Debug, Clone)]
struct Account {
    /// `None` if the kubeconfig already impersonates another user.
    impersonated: Option<Access>,
    token: Arc<AccountToken>,
    history: Arc<History>,
}

/// Whether the API servers allow the impersonation.
#[derive(Debug)]
struct History {
    clock: Clock,
    state: Mutex<Impersonation>,
}

#[derive(Debug, Clone, Copy)]
enum Impersonation {
    NeverAllowed,
    Allowed,
    DeniedSince(Instant),
}

impl History {
    fn new(clock: Clock) -> Arc<Self> {
        Arc::new(Self { clock, state: Mutex::new(Impersonation::NeverAllowed) })
    }

    /// Records a response, and returns whether the request needs a token.
    fn needs_token(&self, is_denied: bool) -> bool {
        let (now, mut state) = (self.clock.instant(), self.state.lock().unwrap_or_else(PoisonError::into_inner));
        match *state {
            _ if !is_denied => *state = Impersonation::Allowed,
            Impersonation::Allowed => *state = Impersonation::DeniedSince(now),
            Impersonation::NeverAllowed => return true,
            Impersonation::DeniedSince(since) => return now.duration_since(since) >= DENIAL_PERIOD,
        }
        false
    }
}

impl ProbeServers {
    /// Uses the credentials that `identity` selects. Tokens are requested on demand through `calls`, in `namespace`.
    pub fn new(access: &Access, identity: &ProbeIdentity, calls: KubeCalls, namespace: &str) -> Self {
        match identity {
            ProbeIdentity::Own => access.clone().into(),
            ProbeIdentity::TokenFile(path) => access.with_token_file(path).into(),
            ProbeIdentity::Account(name) => {
                let impersonated = access.impersonating(&format!("system:serviceaccount:{namespace}:{name}"));
                let history = History::new(calls.clock().clone());
                let token = Arc::new(AccountToken::new(calls, namespace, name));
                Self { access: access.anonymous(), account: Some(Account { impersonated, token, history }) }
            }
        }
    }
}

impl From<Access> for ProbeServers {
    fn from(access: Access) -> Self {
        Self { access, account: None }
    }
}

impl Servers for ProbeServers {
    fn source(&self) -> String {
        self.access.source()
    }

    fn client(&self, address: &str, tls_server_name: Option<&str>) -> Result<Arc<dyn Probes>, ClientError> {
        let client = self.access.server_client(address, tls_server_name)?;
        let Some(Account { impersonated, token, history }) = &self.account else { return Ok(Arc::new(client)) };
        Ok(Arc::new(match impersonated {
            Some(access) => as_account(access.server_client(address, tls_server_name)?, client, token, history),
            None => with_token(client, token),
        }))
    }
}

/// A client that impersonates the account, and repeats a request with a token if that is forbidden. No probe has a body.
fn as_account(
    impersonated: kube::Client,
    anonymous: kube::Client,
    token: &Arc<AccountToken>,
    history: &Arc<History>,
) -> kube::Client {
    let (by_token, token, history) = (with_token(anonymous, token), Arc::clone(token), Arc::clone(history));
    let service = tower::service_fn(move |request: Request<Body>| {
        let (impersonated, by_token) = (impersonated.clone(), by_token.clone());
        let (token, history) = (Arc::clone(&token), Arc::clone(&history));
        async move {
            let (head, _) = request.into_parts();
            if !token.is_available().await {
                let response = impersonated.send(Request::from_parts(head.clone(), Body::empty())).await?;
                let (response, is_denied) = denies_impersonation(response).await?;
                if !history.needs_token(is_denied) {
                    // The denial says nothing about the probe's own permissions.
                    return if is_denied { Err(token.not_impersonated().into()) } else { Ok(response) };
                }
            }
            Ok::<_, BoxError>(by_token.send(Request::from_parts(head, Body::empty())).await?)
        }
    });
    kube::Client::new(service, "default")
}

/// The API server's Status names the kind of object that the caller may not use: a service account, not a node.
async fn denies_impersonation(response: Response<Body>) -> Result<(Response<Body>, bool), BoxError> {
    if response.status() != StatusCode::FORBIDDEN {
        return Ok((response, false));
    }
    let (head, body) = response.into_parts();
    let body = Limited::new(body, DENIAL_BYTES).collect().await?.to_bytes();
    let status: Value = serde_json::from_slice(&body).unwrap_or_default();
    Ok((Response::from_parts(head, Body::from(body)), status["details"]["kind"] == "serviceaccounts"))
}

#[cfg(test)]
mod tests;
