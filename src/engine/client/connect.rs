//! The first request to a cluster. An unreachable cluster then causes one clear error instead of many unknown findings.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use maint_core::matrix::classify::{ProbeResult, one_line};

use super::{Access, AccessOptions, ClientError, Exchange, FALLBACK_SERVER_NAME, FailureClass, api, send};
use crate::runtime::Clock;

/// Timeout of the first request.
const LIMIT: Duration = Duration::from_secs(10);

/// Loads the settings, builds the general client and sends one cheap request.
///
/// # Errors
/// As for [`Access::load`], and if the server does not respond, cannot be verified, or rejects the credentials.
pub async fn connect(options: &AccessOptions, clock: &Clock) -> Result<(Access, kube::Client), ClientError> {
    connect_any(Access::load(options).await?, &[], clock).await
}

/// Connects to the configured server. If it is down or not ready, connects to the first of `others` (`host:port`) that
/// responds with a certificate for [`FALLBACK_SERVER_NAME`].
///
/// # Errors
/// The configured server's error, followed by those of the others, if none can be used.
pub async fn connect_any(
    mut access: Access,
    others: &[String],
    clock: &Clock,
) -> Result<(Access, kube::Client), ClientError> {
    let mut client = access.client()?;
    let mut status = check(&access.server(), &client, clock).await;
    // The certificate may lack the address that the user named.
    if matches!(status, Err(ClientError::Tls { .. })) && access.is_overridden() {
        let named = access.with_server_name(FALLBACK_SERVER_NAME);
        let second = named.client()?;
        if let Ok(code) = check(&named.server(), &second, clock).await {
            (access, client, status) = (named, second, Ok(code));
        }
    }
    // k3s responds with 503 while it starts.
    let is_down = matches!(status, Ok(500..) | Err(ClientError::Unreachable { .. }));
    if is_down {
        match connect_other(&access, others, clock).await {
            Ok((address, client)) => return Ok((access.using_fallback(address), client)),
            Err(errors) => {
                if let Err(ClientError::Unreachable { detail, has_tried_all, .. }) = &mut status {
                    *has_tried_all = !others.is_empty();
                    detail.extend(errors.iter().flat_map(|error| ["; ", error.as_str()]));
                }
            }
        }
    }
    status.map(|_| (access, client))
}

/// Tries the addresses concurrently. Returns the first that is ready, or all errors.
async fn connect_other<'a>(
    access: &Access,
    addresses: &'a [String],
    clock: &Clock,
) -> Result<(&'a str, kube::Client), Vec<String>> {
    let mut attempts = FuturesUnordered::new();
    for address in addresses.iter().filter(|address| access.server() != format!("https://{address}/")) {
        attempts.push(async move {
            let client = access.server_client(address, Some(FALLBACK_SERVER_NAME))?;
            let code = check(address, &client, clock).await?;
            Ok::<_, ClientError>((address.as_str(), client, code))
        });
    }
    let mut errors = Vec::new();
    while let Some(result) = attempts.next().await {
        match result {
            Ok((address, client, ..500)) => return Ok((address, client)),
            Ok((address, _, code)) => errors.push(format!("the API server {address} responds with HTTP {code}")),
            Err(error) => errors.push(error.to_string()),
        }
    }
    Err(errors)
}

/// Returns the status code of `/version`.
pub(super) async fn check(server: &str, client: &kube::Client, clock: &Clock) -> Result<u16, ClientError> {
    let server = server.to_owned();
    match send(client, clock, api::get("/version"), &[], LIMIT, 4_096).await {
        Exchange::Failed(failure) if failure.class == FailureClass::Credentials => {
            Err(ClientError::Credentials { detail: failure.detail })
        }
        exchange => match exchange.into_result() {
            // Only a 401 means that no request will work. A hardened cluster may forbid /version and allow the rest.
            ProbeResult::Response(response) if response.status == 401 => {
                Err(ClientError::Forbidden { server, detail: format!("HTTP 401: {}", one_line(&response.body)) })
            }
            ProbeResult::Response(response) => Ok(response.status),
            ProbeResult::TimedOut { seconds } => {
                let detail = format!("no response within {}", maint_core::text::duration(seconds));
                Err(ClientError::Unreachable { server, detail, has_tried_all: false })
            }
            ProbeResult::NoConnection { detail } | ProbeResult::NotSent { detail } => {
                Err(ClientError::Unreachable { server, detail, has_tried_all: false })
            }
            ProbeResult::Tls { detail } => Err(ClientError::Tls { server, detail }),
        },
    }
}
