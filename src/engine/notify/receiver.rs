//! A configured receiver. It reads its secrets, sends the request that its provider builds, and keeps secrets out of
//! errors.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use jiff::Timestamp;
use maint_core::config::{ReceiverKind, ReceiverSettings, SecretSource, Settings, Severity};
use maint_core::facts::ServiceName;
use maint_core::mutant;
use maint_core::report::delivery::{self, Attempt, Origin, Subscription};
use reqwest::{RequestBuilder, Url};
use secrecy::{ExposeSecret, SecretString};

use super::providers::{self, Context, Reply, Secrets};
use super::queues::{Notification, NotificationSender};
use crate::client::secret::{self, read_optional};
use crate::client::{HttpClient, causes, read_body};

/// Timeout of one request. Standard Webhooks recommends 15 to 30 seconds.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum number of response bytes to inspect. Slack and Discord echo the message.
const RESPONSE_BYTES: usize = 256 * 1024;
/// The base URL of Slack's Web API.
const SLACK_API: &str = "https://slack.com/api";

/// A configured receiver. It stores the location of its secrets, never their values.
#[derive(Debug, Clone)]
pub struct Receiver {
    kind: ReceiverKind,
    settings: ReceiverSettings,
    origin: Origin,
    client: Arc<HttpClient>,
}

/// Builds the receivers of validated settings.
pub fn receivers(settings: &Settings) -> Vec<Receiver> {
    let (direct, proxied) = (Arc::new(HttpClient::default()), Arc::new(HttpClient::with_proxy()));
    let mut receivers = Vec::new();
    for (kind, own) in settings.notify.receivers() {
        // As in the gates, Alertmanager is reached without a proxy.
        let client = Arc::clone(if kind == ReceiverKind::Alertmanager { &direct } else { &proxied });
        receivers.push(Receiver { kind, settings: own.clone(), origin: Origin::from_settings(settings), client });
    }
    receivers
}

impl NotificationSender for Receiver {
    fn name(&self) -> &str {
        &self.settings.name
    }

    /// A configuration error is retried, because it may be fixed later. Only a rejection by the receiver is final.
    fn post<'a>(&'a self, notification: &'a Notification, now: Timestamp) -> BoxFuture<'a, Attempt> {
        Box::pin(async move {
            self.send(notification, now)
                .await
                .unwrap_or_else(|error| Attempt::Retry { retry_after_seconds: None, error })
        })
    }

    fn kind(&self) -> ReceiverKind {
        self.kind
    }

    fn subscription(&self) -> Subscription {
        let min = self.settings.min_severity.unwrap_or(Severity::Info);
        match self.kind {
            ReceiverKind::Alertmanager => Subscription::Alerts(min.max(Severity::Warning)),
            ReceiverKind::Heartbeat => Subscription::Reports,
            ReceiverKind::Webhook => Subscription::Messages(min),
            _ => Subscription::Chat(min),
        }
    }

    fn check(&self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async {
            let (secrets, sample) = (self.read_secrets().await?, providers::sample());
            let request = self.request(&self.context(&secrets, &sample, Timestamp::UNIX_EPOCH)).await?;
            let built = request.map(RequestBuilder::build).transpose();
            built.map(drop).map_err(|error| redacted(causes(error), &secrets.url_text, secrets.key.as_ref()))
        })
    }

    fn service<'a>(&'a self, namespace: &'a str) -> BoxFuture<'a, Option<ServiceName>> {
        Box::pin(async { ServiceName::of_host(self.read_secrets().await.ok()?.url.domain()?, namespace) })
    }
}

impl Receiver {
    async fn send(&self, notification: &Notification, now: Timestamp) -> Result<Attempt, String> {
        let (secrets, provider) = (self.read_secrets().await?, providers::for_kind(self.kind));
        let mut context = self.context(&secrets, notification, now);
        let mut reply = self.exchange(&context).await?;
        if context.edit.take().is_some() && reply.as_ref().is_some_and(|reply| provider.cannot_edit(reply)) {
            reply = self.exchange(&context).await?;
        }
        Ok(reply.map_or(Attempt::Delivered(None), |reply| provider.classify(&reply)))
    }

    /// Returns `None` if the provider has nothing to send.
    async fn exchange(&self, context: &Context<'_>) -> Result<Option<Reply>, String> {
        let Some(request) = self.request(context).await? else { return Ok(None) };
        let response = request.timeout(TIMEOUT).send().await.map_err(|error| {
            if error.is_timeout() {
                return format!("no response within {}s", TIMEOUT.as_secs());
            }
            redacted(causes(error), &context.secrets.url_text, context.secrets.key.as_ref())
        })?;
        let (status, headers) = (response.status(), response.headers().clone());
        let body = read_body(response, RESPONSE_BYTES).await.unwrap_or_default();
        Ok(Some(Reply::new(status, &headers, &body, context.now)))
    }

    async fn request(&self, context: &Context<'_>) -> Result<Option<RequestBuilder>, String> {
        let Some(request) = providers::for_kind(self.kind).request(context)? else { return Ok(None) };
        let builder = self.client.request(request.method, request.url, &self.settings.auth).await?;
        Ok(Some(builder.headers(request.headers).body(request.body)))
    }

    fn context<'a>(&'a self, secrets: &'a Secrets, notification: &'a Notification, now: Timestamp) -> Context<'a> {
        let Notification { entry, outbox, owner, .. } = notification;
        Context {
            settings: &self.settings,
            subscription: self.subscription(),
            secrets,
            notification,
            origin: &self.origin,
            layout: self.subscription().layout(entry, delivery::is_resolved(outbox, entry), &self.origin),
            // Only the messages of a run replace each other.
            edit: owner.node.as_ref().and(delivery::message_to_edit(entry, outbox, self.name())),
            now,
        }
    }

    async fn read_secrets(&self) -> Result<Secrets, String> {
        let settings = &self.settings;
        let url_text = match (settings.url_source(), &settings.url) {
            (Some(source), _) => secret::read("URL", &source).await?,
            (None, Some(url)) => SecretString::from(url.clone()),
            (None, None) if self.kind == ReceiverKind::SlackBot => SecretString::from(SLACK_API),
            (None, None) => return Err("no URL is configured".to_owned()),
        };
        let url = Url::parse(url_text.expose_secret()).map_err(|_| "invalid webhook URL".to_owned())?;
        match url.scheme() {
            "https" => {}
            "http" if settings.allow_insecure || self.kind == ReceiverKind::Alertmanager => {}
            "http" => return Err("the URL uses http; use https or set allow_insecure".to_owned()),
            _ => return Err("the URL scheme must be https or http".to_owned()),
        }
        let key_name = if self.kind == ReceiverKind::SlackBot { "token" } else { "signing secret" };
        Ok(Secrets {
            url,
            url_text,
            key: read_optional(key_name, settings.key_source()).await?,
            headers: read_optional("headers", settings.headers_file.clone().map(SecretSource::File)).await?,
            template: read_optional("template", settings.template_file.clone().map(SecretSource::File)).await?,
        })
    }
}

/// Removes the URL, its parts and the signing key from an error message.
pub fn redacted(text: String, url: &SecretString, key: Option<&SecretString>) -> String {
    let mut hidden = vec![url.expose_secret().to_owned()];
    if let Ok(url) = Url::parse(url.expose_secret()) {
        let parts = [Some(url.path()), url.query(), url.password(), Some(url.username())];
        hidden.extend(parts.into_iter().flatten().map(str::to_owned));
    }
    hidden.extend(key.map(|key| key.expose_secret().to_owned()));
    mutant!(ShowsSecrets => return text);
    hidden.iter().filter(|part| part.len() > 3).fold(text, |text, part| text.replace(part.as_str(), "***"))
}
