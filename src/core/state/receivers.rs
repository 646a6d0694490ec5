//! What the leader publishes about its receivers, and the request of `maint notify test`. None of it contains a secret.

use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::api::v1alpha1::{Content, OutboxEntry};
use crate::api::{Author, Document, MessageKind, Time, names};
use crate::config::{Settings, Severity};
use crate::facts::{Facts, ServiceName};

/// Seconds after which the leader ignores a request for a test.
const REQUEST_SECONDS: i64 = 600;

/// The result of loading or testing one receiver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReceiverState {
    /// The receiver's name.
    pub name: String,
    /// The receiver's kind, such as `slack`.
    pub kind: String,
    /// Why the receiver does not work.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The Service that its URL may lead to, which a shutdown spares.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceName>,
}

/// A request to send a notification to every receiver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestRequest {
    /// Identifies the request in its result.
    pub id: String,
    /// The user who made the request.
    pub by: String,
    /// The API server's name for that user, if the client recorded it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,
    /// When the request was made.
    pub at: Time,
}

/// The leader's response to a [`TestRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestResult {
    /// The ID of the request.
    pub id: String,
    /// When the notification was sent.
    pub at: Time,
    /// The result for each receiver.
    pub receivers: Vec<ReceiverState>,
}

/// The names of the receivers that the latest leader did not have. Empty if its settings are not fully known.
pub fn added(facts: &Facts, settings: &Settings) -> Vec<String> {
    let state = facts.config_map(settings, names::STATE_CONFIG_MAP);
    let published = state.and_then(|map| super::Published::read(&map.data).ok()?);
    let Some(before) = published.filter(|published| published.ignored.is_empty()) else { return Vec::new() };

    let names = settings.notify.receivers().map(|(_, receiver)| receiver.name.clone());
    names.filter(|name| before.settings.notify.receivers().all(|(_, receiver)| receiver.name != *name)).collect()
}

/// The keys of maint's ConfigMaps that concern receivers. An unreadable key counts as missing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReceiverKeys {
    /// The receivers as the leader loaded them.
    pub receivers: Vec<ReceiverState>,
    /// The last request for a test.
    pub request: Option<TestRequest>,
    /// The result of the last test.
    pub result: Option<TestResult>,
}

impl ReceiverKeys {
    /// Reads the keys. Returns `None` if the ConfigMaps are unknown.
    pub fn from_facts(facts: &Facts, settings: &Settings) -> Option<Self> {
        facts.config_maps.known()?;
        Some(Self {
            receivers: read(facts, settings, names::STATE_CONFIG_MAP, names::STATE_RECEIVERS_KEY).unwrap_or_default(),
            request: facts
                .config_map(settings, names::CONTROL_CONFIG_MAP)
                .and_then(|map| TestRequest::parse(map.data.get(names::NOTIFY_TEST_KEY)?).ok()),
            result: read(facts, settings, names::STATE_CONFIG_MAP, names::NOTIFY_TEST_KEY),
        })
    }

    /// The request, if it is recent and has no result.
    pub fn open_request(&self, now: Timestamp) -> Option<&TestRequest> {
        self.request.as_ref().filter(|request| {
            let recent =
                request.at.instant().is_some_and(|at| now.duration_since(at).as_secs().abs() < REQUEST_SECONDS);
            recent && self.result.as_ref().is_none_or(|result| result.id != request.id)
        })
    }
}

fn read<T: DeserializeOwned>(facts: &Facts, settings: &Settings, name: &str, key: &str) -> Option<T> {
    serde_json::from_str(facts.config_map(settings, name)?.data.get(key)?).ok()
}

impl Document for TestRequest {
    const KIND: &'static str = names::NOTIFY_TEST_KEY;
}

impl TestRequest {
    /// Who made the request.
    pub fn author(&self) -> Author {
        Author::new(&self.by, self.username.as_deref())
    }

    /// The notification that the test sends.
    pub fn entry(&self, now: Timestamp) -> OutboxEntry {
        let headline = "test notification".to_owned();
        let line = format!("{} ran maint notify test", self.author());
        OutboxEntry {
            id: format!("{:016x}/0/{}", crate::text::hash(&self.id), MessageKind::Test),
            kind: MessageKind::Test.to_string(),
            severity: Severity::Info.to_string(),
            text: format!("{headline}: {line}"),
            content: Some(Content { headline, lines: vec![line], ..Content::default() }),
            created_at: Time::from(now),
            ..OutboxEntry::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_receiver_is_new_only_if_the_last_leader_is_known_to_have_lacked_it() {
        let with = |names: &[&str]| {
            let tables = names.iter().map(|name| format!("[[notify.slack]]\nname = '{name}'\nurl_file = '/url'\n"));
            crate::testing::settings(&tables.collect::<String>())
        };
        let rows: [(Option<&[&str]>, &[&str]); 3] = [(None, &[]), (Some(&[]), &["a", "b"]), (Some(&["a"]), &["b"])];
        for (before, expected) in rows {
            let stored = before.map(|names| super::super::published::Stored::new(&with(names), 1).to_json());
            let data: serde_json::Map<_, _> =
                stored.map(|text| (names::STATE_SETTINGS_KEY.to_owned(), text.into())).into_iter().collect();
            let map = serde_json::json!({"metadata": {"name": "maint-state", "namespace": "maint"}, "data": data});
            let facts = Facts { config_maps: crate::testing::valid(&[map]), ..Facts::default() };
            assert_eq!(added(&facts, &with(&["a", "b"])), expected, "{before:?}");
        }
    }

    #[test]
    fn a_request_is_open_while_it_is_recent_and_has_no_result() {
        let now = "2026-11-30T02:00:00Z".parse().expect("a time");
        let rows = [
            ("2026-11-30T01:59:00Z", "older", true),
            ("2026-11-30T01:59:00Z", "a", false),
            ("2026-11-30T01:50:00Z", "older", false),
            ("soon", "older", false),
        ];
        for (at, handled, expected) in rows {
            let keys = ReceiverKeys {
                receivers: Vec::new(),
                request: Some(TestRequest { id: "a".to_owned(), by: "anna".to_owned(), username: None, at: at.into() }),
                result: Some(TestResult { id: handled.to_owned(), at: Time::default(), receivers: Vec::new() }),
            };
            assert_eq!(keys.open_request(now).is_some(), expected, "{at} {handled}");
        }
    }
}
