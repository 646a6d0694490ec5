//! Validation of receivers, credentials and silences. No secret is read.

use std::collections::BTreeSet;

use super::kured::url_problem;
use super::{Violations, path};
use crate::config::{HttpAuth, ReceiverKind, ReceiverSettings, Settings};

pub(super) const TWO_CREDENTIALS: &str = "has both `bearer_token_file` and `basic_auth_file`, expected at most one";

/// Checks each receiver's name and keys.
pub(super) fn receivers(settings: &Settings) -> Violations {
    let (mut violations, mut names) = (Vec::new(), BTreeSet::new());
    for kind in ReceiverKind::ALL {
        for (index, receiver) in settings.notify.of_kind(*kind).iter().enumerate() {
            let mut found = problems(*kind, receiver);
            if receiver.name.is_empty() {
                found.push((None, "needs a `name`".to_owned()));
            } else if !names.insert(&receiver.name) {
                found.push((Some("name"), format!("is `{}`, which another receiver already has", receiver.name)));
            }
            for (key, problem) in found {
                let mut at = path(&["notify", kind.as_str(), &index.to_string()]);
                at.extend(key.map(str::to_owned));
                violations.push((at, problem));
            }
        }
    }
    violations
}

/// The problems of one receiver, each with its key if it concerns only one.
fn problems(kind: ReceiverKind, receiver: &ReceiverSettings) -> Vec<(Option<&'static str>, String)> {
    let (webhook, bot) = (kind == ReceiverKind::Webhook, kind == ReceiverKind::SlackBot);
    let public_url = bot || kind == ReceiverKind::Alertmanager;
    // Each key, whether it is set, and whether this kind has it.
    let keys = [
        ("url", receiver.url.is_some(), public_url),
        ("url_file", receiver.url_file.is_some(), true),
        ("url_env", receiver.url_env.is_some(), true),
        ("secret_file", receiver.secret_file.is_some(), webhook),
        ("secret_env", receiver.secret_env.is_some(), webhook),
        ("headers_file", receiver.headers_file.is_some(), webhook),
        ("template", receiver.template.is_some(), webhook),
        ("template_file", receiver.template_file.is_some(), webhook),
        ("token_file", receiver.token_file.is_some(), bot),
        ("token_env", receiver.token_env.is_some(), bot),
        ("channel", receiver.channel.as_ref().is_some_and(|channel| !channel.is_empty()), bot),
        ("min_severity", receiver.min_severity.is_some(), kind != ReceiverKind::Heartbeat),
    ];
    let mut found = Vec::new();
    for (key, ..) in keys.iter().filter(|(_, set, known)| *set && !known) {
        let problem = match *key {
            "url" => "is a secret and must not be in this file; use `url_file` or `url_env`".to_owned(),
            _ => format!("is not a key of [[notify.{kind}]]"),
        };
        found.push((Some(*key), problem));
    }
    for (group, required) in [("url", !bot), ("secret", false), ("template", false), ("token", bot), ("channel", bot)] {
        let of_group = keys.iter().filter(|(key, ..)| key.starts_with(group));
        let choices: Vec<String> =
            of_group.clone().filter(|(.., known)| *known).map(|(key, ..)| format!("`{key}`")).collect();
        match of_group.filter(|(_, set, _)| *set).count() {
            0 if required => found.push((None, format!("needs {}", choices.join(" or ")))),
            2.. if !choices.is_empty() => found.push((None, format!("can have only one of {}", choices.join(", ")))),
            _ => {}
        }
    }
    if public_url && let Some(problem) = receiver.url.as_deref().and_then(url_problem) {
        found.push((Some("url"), problem));
    }
    if has_two_credentials(&receiver.auth) {
        found.push((Some("auth"), TWO_CREDENTIALS.to_owned()));
    }
    found
}

pub(super) const fn has_two_credentials(auth: &HttpAuth) -> bool {
    auth.bearer_token_file.is_some() && auth.basic_auth_file.is_some()
}

/// Checks the credentials for Prometheus and Alertmanager.
pub(super) fn credentials(settings: &Settings) -> Violations {
    let tables = [("alerts", &settings.alerts.auth), ("kured", &settings.kured.auth)];
    let invalid = tables.into_iter().filter(|(_, auth)| has_two_credentials(auth));
    let mut paths: Vec<Vec<String>> = invalid.map(|(table, _)| path(&[table, "auth"])).collect();
    for (index, gate) in settings.custom.iter().enumerate() {
        if gate.promql.as_ref().is_some_and(|query| has_two_credentials(&query.auth)) {
            paths.push(path(&["custom", &index.to_string(), "promql", "auth"]));
        }
    }
    paths.into_iter().map(|at| (at, TWO_CREDENTIALS.to_owned())).collect()
}

/// Checks that silences have an Alertmanager and valid label names.
pub(super) fn silences(settings: &Settings) -> Violations {
    let (silences, mut violations) = (&settings.alerts.silences, Vec::new());
    let mut add = |key: &str, problem: String| violations.push((path(&["alerts", "silences", key]), problem));
    if silences.enabled && settings.alerts.alertmanager.is_empty() {
        add("enabled", "is true, but `alerts.alertmanager` is empty".to_owned());
    }
    if silences.enabled && silences.node_labels.is_empty() {
        add("node_labels", "is empty, so nothing would be silenced".to_owned());
    }
    let labels = silences.node_labels.iter().map(|label| ("node_labels", label));
    for (key, label) in labels.chain(silences.matchers.keys().map(|label| ("matchers", label))) {
        let starts_well = label.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_');
        if !starts_well || !label.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
            add(key, format!("contains `{label}`, which is not a label name"));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn receivers_credentials_and_silences_are_checked() {
        let rows = [
            ("notify.slack = [{name = 'a', url_file = '/u', min_severity = 'warning'}]", None),
            ("notify.slack_bot = [{name = 'a', token_env = 'T', channel = '#ops'}]", None),
            ("notify.alertmanager = [{name = 'a', url = 'http://a:9093', auth.ca_file = '/ca'}]", None),
            ("notify.webhook = [{name = 'a', url_env = 'U', secret_file = '/k', template = '{}'}]", None),
            ("notify.webhook = [{url_env = 'U'}]", Some("needs a `name`")),
            ("notify.ntfy = [{name = 'a'}]", Some("needs `url_file` or `url_env`")),
            ("notify.slack = [{name = 'a', url = 'https://h/x'}]", Some("is a secret and must not be in this file")),
            (
                "notify.slack = [{name = 'a', url_env = 'U', url_file = '/u'}]",
                Some("only one of `url_file`, `url_env`"),
            ),
            ("notify.slack = [{name = 'a', url_env = 'U', channel = 'c'}]", Some("is not a key of [[notify.slack]]")),
            ("notify.slack = [{name = 'a', url_env = 'U', min_severity = 'warn'}]", Some("unknown severity `warn`")),
            ("notify.heartbeat = [{name = 'a', url_env = 'U', min_severity = 'info'}]", Some("is not a key of")),
            ("notify.slack_bot = [{name = 'a', token_env = 'T'}]", Some("needs `channel`")),
            ("notify.slack_bot = [{name = 'a', channel = 'c'}]", Some("needs `token_file` or `token_env`")),
            ("notify.alertmanager = [{name = 'a', url = 'http://u:p@a'}]", Some("credentials in the URL")),
            (
                "notify.webhook = [{name = 'a', url_env = 'U', secret_env = 'K', secret_file = '/k'}]",
                Some("only one of `secret_file`, `secret_env`"),
            ),
            (
                "notify.slack = [{name = 'a', url_env = 'U'}]\nnotify.discord = [{name = 'a', url_env = 'V'}]",
                Some("is `a`, which another receiver already has"),
            ),
            ("kured.auth = {bearer_token_file = '/t', basic_auth_file = '/b'}", Some(TWO_CREDENTIALS)),
            ("alerts = {alertmanager = 'http://a', silences.enabled = true}", None),
            ("custom = [{id = 'custom-a', promql = {url = 'http://p', query = 'up', auth.ca_file = '/ca'}}]", None),
            ("alerts.silences.enabled = true", Some("`alerts.alertmanager` is empty")),
            ("alerts.silences.node_labels = ['a-b']", Some("`a-b`, which is not a label name")),
        ];
        for (text, expected) in rows {
            let found = Settings::parse(text, "f").err().map_or_default(|errors| errors.lines());
            match expected {
                None => assert!(found.is_empty(), "{text}: {found:?}"),
                Some(part) => assert!(found.len() == 1 && found[0].contains(part), "{text}: {found:?}"),
            }
        }
    }
}
