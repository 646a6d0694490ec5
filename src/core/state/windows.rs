//! Since when the configured windows have been in effect. An occurrence that ended earlier gets no report.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{Change, Decision, Key, document};
use crate::api::names;
use crate::config::Settings;
use crate::text::hash;

/// The document under the key `windows`.
#[derive(Debug, Serialize, Deserialize)]
struct KnownWindows {
    /// See [`windows_digest`].
    digest: String,
    /// When a leader first ran with these windows.
    since: Timestamp,
}

fn parse(text: &str) -> Result<KnownWindows, String> {
    serde_json::from_str(text).map_err(|error| error.to_string())
}

/// A value that changes with the configured windows and blackouts. It is empty without windows.
fn windows_digest(settings: &Settings) -> String {
    if settings.windows.is_empty() {
        return String::new();
    }
    let blackouts = if settings.blackouts.is_empty() { String::new() } else { document::to_json(&settings.blackouts) };
    format!("{:016x}", hash(&(document::to_json(&settings.windows) + &blackouts)))
}

/// When a leader first ran with the windows of `settings`, according to the data of `maint-state`.
pub fn windows_since(data: &BTreeMap<String, String>, settings: &Settings) -> Option<Timestamp> {
    let known = parse(data.get(names::STATE_WINDOWS_KEY)?).ok()?;
    (known.digest == windows_digest(settings)).then_some(known.since)
}

/// Adds the start of changed windows to a decision.
pub fn record_windows(decision: &mut Decision, old: &BTreeMap<String, String>, settings: &Settings, now: Timestamp) {
    if decision.superseded {
        return;
    }
    let mut change = Change { old, decision: std::mem::take(decision) };
    let (known, digest) = (change.read(names::STATE_WINDOWS_KEY, parse), windows_digest(settings));
    let is_current = match known {
        Key::Known(known) => known.digest == digest,
        Key::Missing => digest.is_empty(),
        Key::Unreadable => false,
    };
    if !is_current {
        change.write(names::STATE_WINDOWS_KEY, document::to_json(&KnownWindows { digest, since: now }));
    }
    *decision = change.decision;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_restarts_only_when_the_windows_change() {
        let window = |name: &str| {
            format!("windows = [{{ name = '{name}', days = ['mon'], start = '01:00', end = '05:00', zone = 'UTC' }}]")
        };
        let mut data = BTreeMap::new();
        let blackout = window("b") + "\nblackouts = [{ name = 'x', from = '12-24', zone = 'UTC' }]";
        let rows = [
            (String::new(), None),
            (window("a"), Some(1)),
            (window("a"), Some(1)),
            (window("b"), Some(3)),
            (blackout, Some(4)),
        ];
        for (second, (text, expected)) in (0..).zip(rows) {
            let settings = Settings::parse(&text, "test").expect("settings");
            let mut decision = Decision::default();
            record_windows(&mut decision, &data, &settings, Timestamp::from_second(second).expect("a time"));
            data.extend(decision.data.into_iter().map(|(key, text)| (key.to_owned(), text)));
            assert_eq!(windows_since(&data, &settings).map(Timestamp::as_second), expected, "{text}");
        }
    }
}
