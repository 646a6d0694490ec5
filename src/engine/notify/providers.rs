//! The protocols of receivers. A provider builds a request and classifies the response; it performs no I/O.

mod alertmanager;
mod discord;
mod heartbeat;
mod ntfy;
mod signature;
mod slack;
mod slack_bot;
mod template;
mod webhook;

use jiff::Timestamp;
use maint_core::api::Time;
use maint_core::config::{ReceiverKind, ReceiverSettings};
use maint_core::report::delivery::{Attempt, Layout, Origin, Subscription};
use maint_core::state::receivers::TestRequest;
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderValue, RETRY_AFTER};
use reqwest::{Method, StatusCode, Url};
use secrecy::SecretString;
use serde_json::Value;

use super::queues::Notification;

pub use webhook::check_templates;
pub(crate) use webhook::headers as webhook_headers;

/// The protocol of one kind of receiver.
pub(super) trait Provider: Sync {
    /// Builds the request, or `None` if there is nothing to send. The error must not contain a secret.
    fn request(&self, context: &Context<'_>) -> Result<Option<Request>, String>;

    /// Decides whether the notification was delivered, and whether to retry it.
    fn classify(&self, reply: &Reply) -> Attempt;

    /// Whether an edit failed in a way that a new message would not.
    fn cannot_edit(&self, _reply: &Reply) -> bool {
        false
    }
}

pub(super) fn for_kind(kind: ReceiverKind) -> &'static dyn Provider {
    match kind {
        ReceiverKind::Slack => &slack::Slack,
        ReceiverKind::Webhook => &webhook::Webhook,
        ReceiverKind::SlackBot => &slack_bot::SlackBot,
        ReceiverKind::Alertmanager => &alertmanager::Alertmanager,
        ReceiverKind::Ntfy => &ntfy::Ntfy,
        ReceiverKind::Discord => &discord::Discord,
        ReceiverKind::Heartbeat => &heartbeat::Heartbeat,
    }
}

/// A notification for validating a receiver.
pub(super) fn sample() -> Notification {
    let request = TestRequest { id: String::new(), by: "a user".to_owned(), username: None, at: Time::default() };
    Notification::standalone(request.entry(Timestamp::UNIX_EPOCH))
}

/// The secrets of a receiver, read for one attempt.
pub(super) struct Secrets {
    pub(super) url: Url,
    /// The URL as it was written.
    pub(super) url_text: SecretString,
    /// The signing secret or the bot token.
    pub(super) key: Option<SecretString>,
    pub(super) headers: Option<SecretString>,
    pub(super) template: Option<SecretString>,
}

/// What a request is built from.
pub(super) struct Context<'a> {
    pub(super) settings: &'a ReceiverSettings,
    pub(super) subscription: Subscription,
    pub(super) secrets: &'a Secrets,
    pub(super) notification: &'a Notification,
    pub(super) origin: &'a Origin,
    pub(super) layout: Layout,
    /// The ID of the message to replace.
    pub(super) edit: Option<&'a str>,
    pub(super) now: Timestamp,
}

impl Context<'_> {
    /// The receiver's URL with a path appended.
    fn url(&self, path: &str) -> Url {
        let mut url = self.secrets.url.clone();
        url.set_path(&format!("{}/{path}", self.secrets.url.path().trim_end_matches('/')));
        url
    }
}

/// A request to a receiver.
pub(super) struct Request {
    pub(super) method: Method,
    pub(super) url: Url,
    pub(super) headers: HeaderMap,
    pub(super) body: String,
}

impl Request {
    fn post(url: Url, content_type: &'static str, body: String) -> Self {
        let headers = HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static(content_type))]);
        Self { method: Method::POST, url, headers, body }
    }

    fn json(url: Url, body: &Value) -> Self {
        Self::post(url, "application/json", body.to_string())
    }
}

/// A header value that is hidden from `Debug` output.
fn secret_header(value: &str) -> Option<HeaderValue> {
    let mut value = HeaderValue::from_str(value).ok()?;
    value.set_sensitive(true);
    Some(value)
}

/// A receiver's response. The body may echo a secret, so only error codes are quoted from it.
pub(super) struct Reply {
    status: StatusCode,
    retry_after_seconds: Option<i64>,
    text: String,
    /// The body, or null if it is not JSON.
    json: Value,
}

impl Reply {
    pub(super) fn new(status: StatusCode, headers: &HeaderMap, body: &[u8], now: Timestamp) -> Self {
        let retry_after = headers.get(RETRY_AFTER).and_then(|value| value.to_str().ok());
        Self {
            status,
            retry_after_seconds: retry_after.and_then(|value| seconds_to_wait(value.trim(), now)),
            text: String::from_utf8_lossy(body).trim().to_owned(),
            json: serde_json::from_slice(body).unwrap_or_default(),
        }
    }

    fn describe(&self, detail: Option<&str>) -> String {
        let status = self.status.as_u16();
        match detail {
            Some(detail) => format!("status {status}, {detail}"),
            None if self.status.is_redirection() => format!("status {status}, redirects are not followed"),
            None => format!("status {status}"),
        }
    }

    fn retry(&self, detail: Option<&str>) -> Attempt {
        Attempt::Retry { retry_after_seconds: self.retry_after_seconds, error: self.describe(detail) }
    }

    fn refuse(&self, detail: Option<&str>) -> Attempt {
        Attempt::Refused { error: self.describe(detail) }
    }

    /// A 4xx is final if it has the provider's own error `code`. Without one it may come from a proxy, for example while
    /// the receiver's pod moves.
    fn failure(&self, code: Option<&str>) -> Attempt {
        let is_transient = matches!(self.status.as_u16(), 408 | 425 | 429);
        if self.status.is_client_error() && !is_transient && code.is_some() {
            self.refuse(code)
        } else {
            self.retry(code)
        }
    }

    /// The numeric `code` of a JSON error.
    fn numeric_code(&self) -> Option<String> {
        self.json["code"].as_u64().map(|code| format!("code {code}"))
    }
}

/// Parses `Retry-After`: seconds, possibly with a fraction, or a date.
fn seconds_to_wait(value: &str, now: Timestamp) -> Option<i64> {
    let (whole, fraction) = value.split_once('.').unwrap_or((value, ""));
    if let Ok(seconds) = whole.parse::<u32>() {
        return Some(i64::from(seconds) + i64::from(!fraction.trim_end_matches('0').is_empty()));
    }
    let at = jiff::fmt::rfc2822::parse(value).ok()?.timestamp();
    Some(at.duration_since(now).as_secs().max(0))
}
