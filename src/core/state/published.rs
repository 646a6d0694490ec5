//! The leader's version and effective settings, as it publishes them for the command line.
//!
//! The leader removes what may be a secret. The reader disarms what refers to the leader's pod, and skips what it does
//! not understand, because the leader may be newer.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_path_to_error::Segment;

use super::{document, parse_term};
use crate::api::names;
use crate::config::{PodAction, Settings};

/// The version of this build.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");
/// Replaces text that may be a secret.
const REDACTED: &str = "REDACTED";
/// Precedes the name of a file or environment variable of the leader's pod, so that it names nothing local.
const IN_POD: &str = "pod:";
/// Settings with more unknown entries than this are unreadable.
const MAX_IGNORED: usize = 64;

/// The stored form.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Stored {
    version: String,
    /// The term of the leader that wrote it. Release 0.1.0 advances the term and leaves this document behind.
    term: i64,
    pub(super) settings: Value,
    /// The leader follows `spec.roll`. The command line of every release looks for this and the next flag.
    #[serde(default)]
    rolls: bool,
    /// The leader uncordons a skipped node.
    #[serde(default)]
    skips: bool,
}

impl Stored {
    pub(super) fn new(settings: &Settings, term: i64) -> Self {
        let mut settings = settings.clone();
        let command = &mut settings.action.pod.command;
        if command.len() > 1 && *command != PodAction::default().command {
            command.truncate(1);
            command.push(REDACTED.to_owned());
        }
        for template in settings.notify.webhook.iter_mut().filter_map(|receiver| receiver.template.as_mut()) {
            *template = REDACTED.to_owned();
        }
        settings.hooks.iter_mut().for_each(|hook| hook.redact(REDACTED));
        // Settings hold only strings, numbers, lists and maps with string keys, so this cannot fail.
        let mut settings = serde_json::to_value(settings).unwrap_or_default();
        edit_strings(&mut settings, "", &redact_string);
        Self { version: VERSION.to_owned(), term, settings, rolls: true, skips: true }
    }

    pub(super) fn parse(text: &str) -> Result<Self, String> {
        serde_json::from_str(text).map_err(|error| error.to_string())
    }

    pub(super) fn to_json(&self) -> String {
        document::to_json(self)
    }
}

/// What replaces a string of the settings, if it may contain a secret.
fn redact_string(key: &str, text: &str) -> Option<String> {
    // The body of a webhook may contain a routing key.
    if key == "template" { Some(REDACTED.to_owned()) } else { redact_url(text) }
}

/// What the latest leader published.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Published {
    /// The leader's version.
    pub version: String,
    /// Its settings. URLs have no credentials, path or query, and files and variables have the prefix `pod:`.
    pub settings: Settings,
    /// The entries that this version does not understand, such as `run.new_key`.
    pub ignored: Vec<String>,
    /// Whether it lacks a feature that the command line relies on for a new run.
    pub is_outdated: bool,
}

impl Published {
    /// Reads the data of `maint-state`. Returns `None` if the latest leader published nothing.
    /// Fails if the document is damaged.
    pub fn read(data: &BTreeMap<String, String>) -> Result<Option<Self>, String> {
        let Some(text) = data.get(names::STATE_SETTINGS_KEY) else { return Ok(None) };
        let Stored { version, term, mut settings, rolls, skips } = Stored::parse(text)?;
        if data.get(names::STATE_TERM_KEY).is_some_and(|latest| parse_term(latest).is_ok_and(|latest| latest > term)) {
            return Ok(None);
        }
        if !settings.is_object() {
            return Err("`settings` is not an object".to_owned());
        }
        edit_strings(&mut settings, "", &mark_as_in_pod);
        let mut ignored = Vec::new();
        while ignored.len() <= MAX_IGNORED {
            let error = match serde_path_to_error::deserialize(&settings) {
                Ok(settings) => {
                    return Ok(Some(Self { version, settings, ignored, is_outdated: !(rolls && skips) }));
                }
                Err(error) => error,
            };
            if !remove(&mut settings, &error.path().iter().collect::<Vec<_>>()) {
                return Err(error.to_string());
            }
            ignored.push(error.path().to_string());
        }
        Err(format!("more than {MAX_IGNORED} entries are unknown"))
    }
}

/// What replaces a string of the settings, if it names a file or a variable of the leader's pod.
fn mark_as_in_pod(key: &str, text: &str) -> Option<String> {
    let is_local = key.ends_with("_file") || key.ends_with("_env");
    is_local.then(|| format!("{IN_POD}{text}"))
}

/// Replaces each string for which `edit` returns a value. `edit` also gets the key that holds the string.
fn edit_strings(value: &mut Value, key: &str, edit: &dyn Fn(&str, &str) -> Option<String>) {
    match value {
        Value::String(text) => {
            if let Some(edited) = edit(key, text) {
                *text = edited;
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| edit_strings(item, key, edit)),
        Value::Object(entries) => entries.iter_mut().for_each(|(key, entry)| edit_strings(entry, key, edit)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Returns a URL without its credentials, path and query, or `None` if the text is no URL.
fn redact_url(text: &str) -> Option<String> {
    let (scheme, rest) = text.split_once("://")?;
    if !["http", "https"].iter().any(|known| scheme.eq_ignore_ascii_case(known)) {
        return None;
    }
    let (location, query) = rest.split_once('?').map_or((rest, None), |(location, query)| (location, Some(query)));
    let location = location.rsplit_once('@').map_or(location, |(_, host)| host);
    let location = match location.split_once('/') {
        None | Some((_, "")) => location.to_owned(),
        Some((host, path)) if path.contains("$node") => format!("{host}/{REDACTED}/$node"),
        Some((host, _)) => format!("{host}/{REDACTED}"),
    };
    Some(match query {
        None => format!("{scheme}://{location}"),
        // The placeholder makes a custom gate depend on the node.
        Some(query) if query.contains("$node") => format!("{scheme}://{location}?{REDACTED}&$node"),
        Some(_) => format!("{scheme}://{location}?{REDACTED}"),
    })
}

/// Removes the entry at `path`. Returns whether it existed.
fn remove(value: &mut Value, path: &[&Segment]) -> bool {
    match (value, path) {
        (Value::Object(entries), [Segment::Map { key }]) => entries.remove(key).is_some(),
        (Value::Array(items), [Segment::Seq { index }]) if *index < items.len() => {
            items.remove(*index);
            true
        }
        (Value::Object(entries), [Segment::Map { key }, rest @ ..]) => {
            entries.get_mut(key).is_some_and(|entry| remove(entry, rest))
        }
        (Value::Array(items), [Segment::Seq { index }, rest @ ..]) => {
            items.get_mut(*index).is_some_and(|item| remove(item, rest))
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::config::ReceiverSettings;
    use crate::testing::settings;

    fn data(stored: &Stored, term: i64) -> BTreeMap<String, String> {
        [(names::STATE_SETTINGS_KEY.to_owned(), stored.to_json()), (names::STATE_TERM_KEY.to_owned(), term.to_string())]
            .into()
    }

    #[test]
    fn settings_survive_publication() {
        let text = "mode = 'auto'\n\
            windows = [{ name = 'night', days = ['sat'], start = '01:00', duration = '4h', zone = 'Europe/Berlin' }]\n\
            gates = { gitops = 'warn', custom-a = 'warn' }\n\
            scopes = { kernel = { strategy = 'drain', reboots = true } }\n\
            [[custom]]\nid = 'custom-a'\n\
            cel = { api_version = 'v1', kind = 'Pod', resource = 'pods', expression = 'true' }\n";
        for settings in [Settings::default(), settings(text)] {
            let expected = Published {
                version: VERSION.to_owned(),
                settings: settings.clone(),
                ignored: Vec::new(),
                is_outdated: false,
            };
            assert_eq!(Published::read(&data(&Stored::new(&settings, 3), 3)), Ok(Some(expected)));
        }
    }

    #[test]
    fn a_leader_is_outdated_by_its_features_and_not_by_its_version() {
        let rows = [
            (json!({"version": VERSION, "term": 3, "settings": {}}), true),
            (json!({"version": VERSION, "term": 3, "settings": {}, "rolls": true}), true),
            (json!({"version": "0.0.1", "term": 3, "settings": {}, "rolls": true, "skips": true}), false),
        ];
        for (document, is_outdated) in rows {
            let stored = Stored::parse(&document.to_string()).expect("a document");
            assert_eq!(Published::read(&data(&stored, 3)).expect("valid").expect("current").is_outdated, is_outdated);
        }
    }

    #[test]
    fn secrets_are_not_published() {
        let mut settings = settings("custom = [{ id = 'custom-a', http.url = 'http://ups/ok?n=$node&key=hunter2' }]");
        settings.notify =
            toml::from_str("webhook = [{name = 'a', url_env = 'U', template = 'hunter2'}]").expect("TOML");
        let hook =
            "name = 'a'\npre.job = {command = ['hunter2'], env.A = 'hunter2'}\npost.http.url = 'https://a/hunter2'";
        settings.hooks.push(toml::from_str(hook).expect("TOML"));
        settings.alerts.alertmanager = "https://me:hunter2@alerts:9093/prefix".to_owned();
        settings.action.pod.command = ["ipmitool", "-P", "hunter2"].map(str::to_owned).to_vec();
        let template = Some(r#"{"routing_key": "hunter2"}"#.to_owned());
        settings.notify.webhook.push(ReceiverSettings { template, ..ReceiverSettings::default() });
        let stored = Stored::new(&settings, 1);
        assert!(!stored.to_json().contains("hunter2"), "{stored:?}");
        let read = Published::read(&data(&stored, 1)).expect("readable").expect("published").settings;
        assert_eq!(read.alerts.alertmanager, "https://alerts:9093/REDACTED");
        assert!(read.custom[0].is_per_node());
    }

    #[test]
    fn files_and_variables_of_the_pod_name_nothing_local() {
        let settings = settings("[[notify.webhook]]\nname = 'a'\nurl_env = 'HOME'\nsecret_file = '/etc/passwd'");
        let read = Published::read(&data(&Stored::new(&settings, 1), 1)).expect("readable").expect("published");
        let receiver = &read.settings.notify.webhook[0];
        assert_eq!(receiver.url_env.as_deref(), Some("pod:HOME"));
        assert_eq!(receiver.secret_file.as_deref(), Some("pod:/etc/passwd"));
    }

    #[test]
    fn entries_of_a_newer_leader_are_skipped_and_named() {
        let newer = json!({
            "max_nodes_per_window": 3, "telepathy": true, "limits": {"max_unavailable": 2, "new_key": 1},
            "gates": {"gitops": "off", "new-gate": "warn"}, "gitops": {"moments": ["start", "new-moment"]},
        });
        let stored = Stored { rolls: true, skips: true, version: "9.0.0".to_owned(), term: 1, settings: newer };
        let mut read = Published::read(&data(&stored, 1)).expect("readable").expect("published");
        read.ignored.sort();
        assert_eq!(read.ignored, ["gates.new-gate", "gitops.moments[1]", "limits.new_key", "telepathy"]);
        let known = "max_nodes_per_window = 3\nlimits.max_unavailable = 2\ngates.gitops = 'off'";
        assert_eq!(read.settings, settings(known));
    }

    #[test]
    fn only_the_latest_leader_counts() {
        assert_eq!(Published::read(&BTreeMap::new()), Ok(None));
        assert_eq!(Published::read(&data(&Stored::new(&Settings::default(), 3), 4)), Ok(None), "after a downgrade");
        for damaged in ["{", r#"{"version":"1","term":1,"settings":[]}"#] {
            assert!(Published::read(&[(names::STATE_SETTINGS_KEY.to_owned(), damaged.to_owned())].into()).is_err());
        }
    }
}
