//! `[notify]`: notification receivers.
//!
//! The configuration never contains URLs or secrets, only the name of the file or environment variable that holds them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// Notification receivers.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Notify {
    /// Webhooks that accept Slack's `{"text": ...}` and respond with `ok`.
    pub slack: Vec<SlackReceiver>,
    /// Webhooks that follow Standard Webhooks 1.0.
    pub webhook: Vec<WebhookReceiver>,
}

/// A webhook that accepts Slack's `{"text": ...}`. Its URL is a secret, because it is enough to post messages.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SlackReceiver {
    /// A unique name, used in the status, logs and metrics.
    pub name: String,
    /// File that contains the URL. It is read again for each notification.
    pub url_file: Option<String>,
    /// Environment variable that contains the URL. Set either this or `url_file`.
    pub url_env: Option<String>,
    /// Allows `http://`, which sends the URL and the text unencrypted.
    pub allow_insecure: bool,
}

/// A webhook that follows Standard Webhooks 1.0. Requests carry `webhook-id`, `webhook-timestamp` and, if a secret is
/// set, `webhook-signature`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct WebhookReceiver {
    /// A unique name, used in the status, logs and metrics.
    pub name: String,
    /// File that contains the URL. It is read again for each notification.
    pub url_file: Option<String>,
    /// Environment variable that contains the URL. Set either this or `url_file`.
    pub url_env: Option<String>,
    /// File that contains the signing secret: `whsec_` followed by 24 to 64 bytes in base64. Without a secret, requests
    /// are not signed.
    pub secret_file: Option<String>,
    /// Environment variable that contains the signing secret. Set at most one of this and `secret_file`.
    pub secret_env: Option<String>,
    /// Allows `http://`, which sends the URL and the text unencrypted.
    pub allow_insecure: bool,
}

/// Where a secret is stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SecretSource {
    /// The path of a file.
    File(String),
    /// The name of an environment variable.
    Environment(String),
}

/// An error in the configuration of the receivers.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotifyError {
    /// A receiver has no name.
    #[error("[[notify.{kind}]] entry {number} has no `name`")]
    NoName {
        /// `slack` or `webhook`.
        kind: &'static str,
        /// The position of the entry, starting at 1.
        number: usize,
    },
    /// Two receivers have the same name. Delivery is tracked by name.
    #[error("two receivers are named `{0}`: names must be unique")]
    DuplicateName(String),
    /// Neither or both of `..._file` and `..._env` are set.
    #[error("receiver `{receiver}`: set exactly one of `{what}_file` and `{what}_env`")]
    NotOneSource {
        /// The receiver's name.
        receiver: String,
        /// `url` or `secret`.
        what: &'static str,
    },
}

impl Notify {
    /// Validates the receivers without reading any secret.
    ///
    /// # Errors
    /// The first error, in file order.
    pub fn check(&self) -> Result<(), NotifyError> {
        let slack = self.slack.iter().enumerate().map(|(index, receiver)| ("slack", index, receiver.name.as_str()));
        let webhook =
            self.webhook.iter().enumerate().map(|(index, receiver)| ("webhook", index, receiver.name.as_str()));
        let mut names = BTreeSet::new();
        for (kind, index, name) in slack.chain(webhook) {
            if name.is_empty() {
                return Err(NotifyError::NoName { kind, number: index + 1 });
            }
            if !names.insert(name) {
                return Err(NotifyError::DuplicateName(name.to_owned()));
            }
        }
        self.slack.iter().try_for_each(|receiver| receiver.url().map(drop))?;
        self.webhook.iter().try_for_each(|receiver| receiver.url().and(receiver.secret()).map(drop))
    }
}

impl SlackReceiver {
    /// Returns the source of the URL.
    /// Fails if neither or both sources are set.
    pub fn url(&self) -> Result<SecretSource, NotifyError> {
        required(&self.name, "url", self.url_file.as_ref(), self.url_env.as_ref())
    }
}

impl WebhookReceiver {
    /// Returns the source of the URL.
    /// Fails if neither or both sources are set.
    pub fn url(&self) -> Result<SecretSource, NotifyError> {
        required(&self.name, "url", self.url_file.as_ref(), self.url_env.as_ref())
    }

    /// Returns the source of the signing secret, if there is one.
    /// Fails if both sources are set.
    pub fn secret(&self) -> Result<Option<SecretSource>, NotifyError> {
        match (&self.secret_file, &self.secret_env) {
            (None, None) => Ok(None),
            (file, environment) => required(&self.name, "secret", file.as_ref(), environment.as_ref()).map(Some),
        }
    }
}

fn required(
    receiver: &str,
    what: &'static str,
    file: Option<&String>,
    environment: Option<&String>,
) -> Result<SecretSource, NotifyError> {
    match (file, environment) {
        (Some(path), None) => Ok(SecretSource::File(path.clone())),
        (None, Some(name)) => Ok(SecretSource::Environment(name.clone())),
        _ => Err(NotifyError::NotOneSource { receiver: receiver.to_owned(), what }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn receivers_are_checked() {
        let rows = [
            ("none", "", Ok(())),
            (
                "two kinds",
                "[[slack]]\nname = 'team'\nurl_file = '/s/url'\n[[webhook]]\nname = 'pager'\nurl_env = 'U'\nsecret_file = '/s/k'\n",
                Ok(()),
            ),
            ("no name", "[[webhook]]\nurl_env = 'U'\n", Err("[[notify.webhook]] entry 1 has no `name`")),
            (
                "one name twice, across kinds",
                "[[slack]]\nname = 'team'\nurl_env = 'U'\n[[webhook]]\nname = 'team'\nurl_env = 'V'\n",
                Err("two receivers are named `team`: names must be unique"),
            ),
            (
                "no URL",
                "[[slack]]\nname = 'team'\n",
                Err("receiver `team`: set exactly one of `url_file` and `url_env`"),
            ),
            (
                "two URLs",
                "[[slack]]\nname = 'team'\nurl_env = 'U'\nurl_file = '/s/url'\n",
                Err("receiver `team`: set exactly one of `url_file` and `url_env`"),
            ),
            (
                "two secrets",
                "[[webhook]]\nname = 'pager'\nurl_env = 'U'\nsecret_env = 'K'\nsecret_file = '/s/k'\n",
                Err("receiver `pager`: set exactly one of `secret_file` and `secret_env`"),
            ),
        ];
        for (name, text, expected) in rows {
            let notify: Notify = toml::from_str(text).expect(name);
            let found = notify.check().map_err(|error| error.to_string());
            assert_eq!(found, expected.map_err(str::to_owned), "{name}");
        }
    }

    #[test]
    fn rejects_an_inline_url() {
        let error =
            toml::from_str::<Notify>("[[slack]]\nname = 'team'\nurl = 'https://h/x'\n").expect_err("unknown key");
        assert!(error.to_string().contains("unknown field `url`"), "{error}");
    }
}
