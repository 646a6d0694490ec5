//! Sends the HTTP calls of a run's hooks beside its reconcile loop, so that a slow server delays no operator command.
//!
//! A leader sends each attempt once. The next leader sends it again, with the same idempotency key.

use std::sync::Arc;
use std::time::Duration;

use maint_core::api::v1alpha1::Maintenance;
use maint_core::config::{HookHttp, SecretSource, Settings};
use maint_core::run::{HookAttempt, HookResponse};
use reqwest::header::CONTENT_TYPE;
use reqwest::{Method, Url};
use secrecy::{ExposeSecret as _, SecretString};
use serde_json::json;
use tokio::sync::{Notify, watch};

use crate::client::{HttpClient, causes, secret};
use crate::execute::WRITE_LIMIT;
use crate::leader::LeaseGuard;
use crate::notify::{redacted, webhook_headers};
use crate::runtime::Clock;

/// One request. It has the location of its secrets, never their values.
#[derive(Debug, Clone)]
struct Call {
    attempt: HookAttempt,
    http: HookHttp,
    /// The same for all attempts of a step.
    key: String,
    body: String,
}

/// The latest call of a run, and its result.
#[derive(Clone)]
pub(super) struct HookCalls {
    call: watch::Sender<Option<Call>>,
    response: watch::Sender<Option<HookResponse>>,
    wake: Arc<Notify>,
}

impl HookCalls {
    /// `wake` is notified when a call has a result.
    pub(super) fn new(wake: Arc<Notify>) -> Self {
        Self { call: watch::Sender::new(None), response: watch::Sender::new(None), wake }
    }

    /// Requests the call of an attempt, unless it is already requested. It replaces an earlier call.
    pub(super) fn submit(&self, settings: &Settings, maintenance: &Maintenance, attempt: &HookAttempt) {
        let step = settings.hook(&attempt.hook).and_then(|hook| hook.step(attempt.stage));
        let Some(http) = step.and_then(|step| step.http.clone()) else { return };
        if self.call.borrow().as_ref().is_some_and(|call| call.attempt.id == attempt.id) {
            return;
        }
        let key =
            format!("{}/{}/{}", maintenance.metadata.uid.as_deref().unwrap_or_default(), attempt.hook, attempt.stage);
        let body = json!({
            "type": format!("maint.hook.{}", attempt.stage),
            "data": {
                "id": key, "cluster": settings.cluster_name, "record": maintenance.metadata.name,
                "node": maintenance.spec.node_name, "scope": maintenance.spec.scope, "hook": attempt.hook, "step": attempt.stage,
                "result": attempt.result,
            },
        });
        self.call.send_replace(Some(Call { attempt: attempt.clone(), http, key, body: body.to_string() }));
    }

    /// The result of the latest call that has one.
    pub(super) fn response(&self) -> Option<HookResponse> {
        self.response.borrow().clone()
    }

    /// Sends the requested calls. Dropping the future closes the connection.
    pub(super) async fn run(&self, guard: &LeaseGuard, clock: &Clock) -> ! {
        let (client, mut requested) = (HttpClient::with_proxy(), self.call.subscribe());
        loop {
            let call = requested.borrow_and_update().clone();
            let work = async {
                if let Some(call) = call {
                    Box::pin(self.complete(&client, guard, clock, call)).await;
                }
                std::future::pending::<()>().await;
            };
            tokio::select! {
                biased;
                // This cannot fail, because `self` owns the sender.
                _changed = requested.changed() => {}
                () = work => {}
            }
        }
    }

    async fn complete(&self, client: &HttpClient, guard: &LeaseGuard, clock: &Clock, call: Call) {
        if guard.check(WRITE_LIMIT).is_err() {
            // A later step submits the call again.
            self.call.send_replace(None);
            return;
        }
        let limit = Duration::try_from(call.attempt.deadline.duration_since(clock.now())).unwrap_or_default();
        let sent = clock.timeout(limit, send(client, &call, clock.now().as_second())).await;
        let result = sent.unwrap_or_else(|_| Err("timed out without a response".to_owned()));
        let (hook, step) = (call.attempt.hook.as_str(), call.attempt.stage.as_str());
        tracing::info!(hook, step, error = result.as_ref().err().map(String::as_str), "called a hook");
        self.response.send_replace(Some(HookResponse { id: call.attempt.id, result }));
        self.wake.notify_one();
    }
}

/// The error contains no secret, and nothing from the response but its status.
async fn send(client: &HttpClient, call: &Call, timestamp: i64) -> Result<(), String> {
    let http = &call.http;
    let url_text = match http.url_source() {
        Some(source) => secret::read("URL", &source).await?,
        None => SecretString::from(http.url.clone().unwrap_or_default()),
    };
    let url = Url::parse(url_text.expose_secret()).map_err(|_| "invalid URL".to_owned())?;
    match url.scheme() {
        "https" => {}
        "http" if http.allow_insecure => {}
        _ => return Err("the URL must use https, or http with allow_insecure".to_owned()),
    }
    let key = secret::read_optional("signing secret", http.key_source()).await?;
    let extra = secret::read_optional("headers", http.headers_file.clone().map(SecretSource::File)).await?;
    let headers = webhook_headers(&call.key, timestamp, &call.body, key.as_ref(), extra.as_ref())?;
    let request = client.request(Method::POST, url, &http.auth).await?;
    let request = request.header(CONTENT_TYPE, "application/json").header("idempotency-key", call.key.as_str());
    let response = request.headers(headers).body(call.body.clone()).send().await;
    match response.map_err(|error| redacted(causes(error), &url_text, key.as_ref()))?.status() {
        status if status.is_success() => Ok(()),
        status if status.is_redirection() => Err(format!("HTTP {status}, and redirects are not followed")),
        status => Err(format!("HTTP {status}")),
    }
}

#[cfg(test)]
mod tests;
