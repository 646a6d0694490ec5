//! `[notify]`: notification receivers.
//!
//! The configuration never contains a secret, only the name of the file or environment variable that holds it.

use serde::{Deserialize, Serialize};

use super::HttpAuth;
use crate::api::names;
use crate::api::v1alpha1::Severity;

names! {
    /// The protocol of a receiver, and the name of its list under `[notify]`.
    ReceiverKind, "kind of receiver", {
        /// A Slack incoming webhook, or an endpoint that is compatible with it.
        Slack = "slack",
        /// A webhook that follows Standard Webhooks 1.0.
        Webhook = "webhook",
        /// Slack's Web API with a bot token.
        SlackBot = "slack_bot",
        /// Alertmanager's API.
        Alertmanager = "alertmanager",
        /// An ntfy topic.
        Ntfy = "ntfy",
        /// A Discord webhook.
        Discord = "discord",
        /// A URL that is requested after every window.
        Heartbeat = "heartbeat",
    }
}

/// Notification receivers, by kind.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Notify {
    /// Slack incoming webhooks and compatible endpoints.
    pub slack: Vec<ReceiverSettings>,
    /// Webhooks that follow Standard Webhooks 1.0.
    pub webhook: Vec<ReceiverSettings>,
    /// Slack bots.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub slack_bot: Vec<ReceiverSettings>,
    /// Alertmanagers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub alertmanager: Vec<ReceiverSettings>,
    /// ntfy topics.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ntfy: Vec<ReceiverSettings>,
    /// Discord webhooks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub discord: Vec<ReceiverSettings>,
    /// URLs that are requested after every window.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub heartbeat: Vec<ReceiverSettings>,
}

/// One receiver. Validation rejects the keys that its kind does not have.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ReceiverSettings {
    /// A unique name, used in the status, logs and metrics.
    pub name: String,
    /// `alertmanager` and `slack_bot`, whose URLs are not secret: the base URL of the API.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// File that contains the URL. Like every file, it is read again for each notification.
    pub url_file: Option<String>,
    /// Environment variable that contains the URL.
    pub url_env: Option<String>,
    /// `webhook`: file that contains the signing secret. Without a secret, requests are not signed.
    pub secret_file: Option<String>,
    /// `webhook`: environment variable that contains the signing secret.
    pub secret_env: Option<String>,
    /// `webhook`: file with one `Name: value` header per line.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub headers_file: Option<String>,
    /// `webhook`: a Jinja template of the JSON body.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub template: Option<String>,
    /// `webhook`: file that contains the template, for a body that includes a secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub template_file: Option<String>,
    /// `slack_bot`: file that contains the bot token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_file: Option<String>,
    /// `slack_bot`: environment variable that contains the bot token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_env: Option<String>,
    /// `slack_bot`: the name or ID of the channel.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub channel: Option<String>,
    /// The lowest severity that the receiver gets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_severity: Option<Severity>,
    /// Allows `http://`, which sends the URL and the text unencrypted.
    pub allow_insecure: bool,
    /// Credentials and the CA.
    #[serde(skip_serializing_if = "HttpAuth::is_empty")]
    pub auth: HttpAuth,
}

/// Where a secret is stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SecretSource {
    /// The path of a file.
    File(String),
    /// The name of an environment variable.
    Environment(String),
}

impl Notify {
    /// Returns the receivers of one kind.
    pub fn of_kind(&self, kind: ReceiverKind) -> &[ReceiverSettings] {
        match kind {
            ReceiverKind::Slack => &self.slack,
            ReceiverKind::Webhook => &self.webhook,
            ReceiverKind::SlackBot => &self.slack_bot,
            ReceiverKind::Alertmanager => &self.alertmanager,
            ReceiverKind::Ntfy => &self.ntfy,
            ReceiverKind::Discord => &self.discord,
            ReceiverKind::Heartbeat => &self.heartbeat,
        }
    }

    /// Returns all receivers with their kinds.
    pub fn receivers(&self) -> impl Iterator<Item = (ReceiverKind, &ReceiverSettings)> {
        ReceiverKind::ALL.iter().flat_map(|kind| self.of_kind(*kind).iter().map(|receiver| (*kind, receiver)))
    }
}

impl ReceiverSettings {
    /// Returns where the URL is, unless it is in the configuration.
    pub fn url_source(&self) -> Option<SecretSource> {
        source(self.url_file.as_ref(), self.url_env.as_ref())
    }

    /// Returns where the signing secret of a webhook or the token of a bot is.
    pub fn key_source(&self) -> Option<SecretSource> {
        source(self.secret_file.as_ref(), self.secret_env.as_ref())
            .or_else(|| source(self.token_file.as_ref(), self.token_env.as_ref()))
    }
}

pub(super) fn source(file: Option<&String>, variable: Option<&String>) -> Option<SecretSource> {
    file.cloned().map(SecretSource::File).or_else(|| variable.cloned().map(SecretSource::Environment))
}
