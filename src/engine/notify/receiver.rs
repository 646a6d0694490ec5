//! Receivers: Slack-compatible webhooks, and webhooks that follow Standard Webhooks 1.0.

use jiff::Timestamp;
use maint_core::api::record::OutboxEntry;
use maint_core::config::{Notify, NotifyError, SecretSource};
use maint_core::mutant;
use maint_core::report::delivery::Attempt;
use reqwest::{Response, StatusCode, Url, header};
use secrecy::{ExposeSecret, SecretString};
use serde_json::json;

use super::client::{causes, client};
use super::queues::NotificationSender;
use super::secret;
use super::signature::{sign, webhook_id};

/// A notification to deliver.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Notification {
    /// Name of the Maintenance or report that it belongs to.
    pub record: String,
    /// The node of the Maintenance; empty for reports.
    pub node: String,
    /// The outbox entry.
    pub entry: OutboxEntry,
}

/// A configured receiver. It stores the location of its secrets, never their values.
#[derive(Debug, Clone)]
pub struct Receiver {
    name: String,
    url: SecretSource,
    allow_insecure: bool,
    kind: Kind,
}

#[derive(Debug, Clone)]
enum Kind {
    Slack,
    Webhook { secret: Option<SecretSource> },
}

/// Maximum text size in bytes. Slack rejects much larger texts, and Standard Webhooks recommends small bodies.
const TEXT_BYTES: usize = 12_000;
/// Maximum number of response bytes to inspect.
const RESPONSE_BYTES: usize = 256;

/// Builds the receivers from the settings.
/// Fails if a receiver's configuration is incomplete.
pub fn receivers(settings: &Notify) -> Result<Vec<Receiver>, NotifyError> {
    settings.check()?;
    let slack = settings.slack.iter().map(|slack| {
        let (name, allow_insecure) = (slack.name.clone(), slack.allow_insecure);
        Ok(Receiver { name, url: slack.url()?, allow_insecure, kind: Kind::Slack })
    });
    let webhook = settings.webhook.iter().map(|webhook| {
        let (name, allow_insecure) = (webhook.name.clone(), webhook.allow_insecure);
        let kind = Kind::Webhook { secret: webhook.secret()? };
        Ok(Receiver { name, url: webhook.url()?, allow_insecure, kind })
    });
    slack.chain(webhook).collect()
}

impl NotificationSender for Receiver {
    fn name(&self) -> &str {
        &self.name
    }

    /// Sends once. A configuration error is retried, because it may be fixed later. Only a rejection by the receiver is
    /// final.
    async fn post(&self, notification: &Notification, now: Timestamp) -> Attempt {
        match self.try_post(notification, now).await {
            Ok(attempt) => attempt,
            Err(error) => Attempt::Retry { retry_after_seconds: None, error },
        }
    }
}

impl Receiver {
    async fn try_post(&self, notification: &Notification, now: Timestamp) -> Result<Attempt, String> {
        let url = secret::read(&self.url).await.map_err(|error| format!("URL: {error}"))?;
        let target = self.target(&url)?;
        let mut request = client()?.post(target).header(header::CONTENT_TYPE, "application/json");
        let mut key = None;
        match &self.kind {
            Kind::Slack => request = request.body(slack_body(notification)),
            Kind::Webhook { secret } => {
                let (id, timestamp, body) =
                    (webhook_id(&notification.entry.id), now.as_second(), webhook_body(notification));
                if let Some(source) = secret {
                    let read = secret::read(source).await.map_err(|error| format!("secret: {error}"))?;
                    let signature = sign(&read, &id, timestamp, body.as_bytes()).map_err(|error| error.to_string())?;
                    request = request.header("webhook-signature", signature);
                    key = Some(read);
                }
                request = request.header("webhook-id", id).header("webhook-timestamp", timestamp).body(body);
            }
        }
        let redact = |text: String| redacted(text, &url, key.as_ref());
        match request.send().await {
            Ok(response) => Ok(self.classify_response(response).await),
            Err(error) if error.is_timeout() => Err("no response within 10s".to_owned()),
            Err(error) => Err(redact(causes(&error.without_url()))),
        }
    }

    fn target(&self, url: &SecretString) -> Result<Url, String> {
        let target = Url::parse(url.expose_secret()).map_err(|_| "invalid webhook URL".to_owned())?;
        match target.scheme() {
            "https" => Ok(target),
            "http" if self.allow_insecure => Ok(target),
            "http" => Err("the URL uses http; use https or set allow_insecure".to_owned()),
            _ => Err("the URL scheme must be https or http".to_owned()),
        }
    }

    async fn classify_response(&self, response: Response) -> Attempt {
        let status = response.status();
        let retry_after_seconds = response
            .headers()
            .get(header::RETRY_AFTER)
            .and_then(|value| value.to_str().ok())
            .and_then(|text| text.trim().parse::<i64>().ok())
            .filter(|seconds| *seconds >= 0);
        let code = match self.kind {
            Kind::Slack => slack_result_code(response).await,
            Kind::Webhook { .. } => None,
        };
        let error = match &code {
            Some(code) if code != "ok" => format!("status {}, {code}", status.as_u16()),
            _ => format!("status {}", status.as_u16()),
        };
        // A proxy's page can also return 200. Slack and compatible services respond with `ok`.
        let accepted =
            status.is_success() && (matches!(self.kind, Kind::Webhook { .. }) || code.as_deref() == Some("ok"));
        if accepted {
            return Attempt::Delivered;
        }
        let transient =
            [StatusCode::TOO_MANY_REQUESTS, StatusCode::REQUEST_TIMEOUT, StatusCode::TOO_EARLY].contains(&status);
        if status.is_client_error() && !transient {
            return Attempt::Refused { error };
        }
        let error = if status.is_redirection() { format!("{error}: redirects are not followed") } else { error };
        let error = if status.is_success() { format!("{error}, but the response is not `ok`") } else { error };
        Attempt::Retry { retry_after_seconds, error }
    }
}

/// Returns Slack's response if it is a plain result code, such as `ok` or `channel_is_archived`.
async fn slack_result_code(mut response: Response) -> Option<String> {
    let mut text = Vec::new();
    while let Ok(Some(chunk)) = response.chunk().await {
        text.extend_from_slice(&chunk);
        if text.len() > RESPONSE_BYTES {
            return None;
        }
    }
    let text = String::from_utf8(text).ok()?.trim().to_owned();
    let plain =
        !text.is_empty() && text.len() <= 60 && text.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_');
    plain.then_some(text)
}

/// Builds the Slack body. The text is escaped, so that text from the cluster cannot trigger mentions such as
/// `<!channel>`.
fn slack_body(notification: &Notification) -> String {
    let escaped = notification.entry.text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    let mark = match notification.entry.severity.as_str() {
        "critical" => "CRITICAL: ",
        "warning" => "Warning: ",
        _ => "",
    };
    json!({"text": format!("{mark}{}", truncate(&escaped))}).to_string()
}

fn webhook_body(notification: &Notification) -> String {
    let OutboxEntry { id, kind, severity, text, created_at, .. } = &notification.entry;
    json!({
        "type": format!("maint.run.{}", kind.replace('-', "_")),
        "timestamp": created_at,
        "data": {
            "id": id,
            "record": notification.record,
            "node": notification.node,
            "kind": kind,
            "severity": severity,
            "text": truncate(text),
        },
    })
    .to_string()
}

fn truncate(text: &str) -> String {
    if text.len() <= TEXT_BYTES {
        return text.to_owned();
    }
    let end = (0..=TEXT_BYTES).rev().find(|end| text.is_char_boundary(*end)).unwrap_or(0);
    format!("{}...", &text[..end])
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
