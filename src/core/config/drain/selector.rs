//! Label selectors in `kubectl -l` syntax, such as `app=web,tier in (front,back),!canary`.

use std::fmt;
use std::str::FromStr;

use crate::api::meta::selector::LabelSelector;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// A label selector for pods. An empty string selects all pods.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PodSelection {
    text: String,
    selector: LabelSelector,
}

impl PodSelection {
    /// Returns the parsed selector.
    pub const fn selector(&self) -> &LabelSelector {
        &self.selector
    }

    /// Whether the selector has no requirements.
    pub fn is_empty(&self) -> bool {
        self.selector == LabelSelector::default()
    }
}

impl FromStr for PodSelection {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut selector = LabelSelector::default();
        for part in parts(text)? {
            let (key, operator, values) =
                requirement(part).ok_or_else(|| invalid(part, "is not a valid requirement"))?;
            if !is_key(key) {
                return Err(invalid(part, "has an invalid label key"));
            }
            if let Some(rejected) = values.iter().find(|value| !is_value(value)) {
                return Err(invalid(part, &format!("has the invalid label value `{rejected}`")));
            }
            selector.expressions.push((key.to_owned(), operator.to_owned(), values));
        }
        Ok(Self { text: text.to_owned(), selector })
    }
}

/// The error for one part of a selector.
fn invalid(part: &str, why: &str) -> String {
    format!("`{part}` {why}, expected a selector such as app=web, tier!=db, env in (a,b), x or !x")
}

/// Splits the text at commas outside parentheses.
fn parts(text: &str) -> Result<Vec<&str>, String> {
    if text.trim().is_empty() {
        return Ok(Vec::new());
    }
    let (mut found, mut begins, mut inside) = (Vec::new(), 0, false);
    for (at, ch) in text.char_indices() {
        match ch {
            '(' if !inside => inside = true,
            ')' if inside => inside = false,
            '(' | ')' => return Err(format!("`{text}` has unbalanced parentheses")),
            ',' if !inside => {
                found.push(text[begins..at].trim());
                begins = at + 1;
            }
            _ => {}
        }
    }
    found.push(text[begins..].trim());
    if inside { Err(format!("`{text}` has unbalanced parentheses")) } else { Ok(found) }
}

/// Parses a requirement into its key, LabelSelector operator and values.
fn requirement(part: &str) -> Option<(&str, &'static str, Vec<String>)> {
    if let Some((before, list)) = part.strip_suffix(')').and_then(|rest| rest.split_once('(')) {
        let (key, word) = before.trim_end().rsplit_once(char::is_whitespace)?;
        let operator = match word {
            "in" => "In",
            "notin" => "NotIn",
            _ => return None,
        };
        return Some((key.trim_end(), operator, list.split(',').map(|value| value.trim().to_owned()).collect()));
    }
    if let Some((key, value)) = part.split_once("!=") {
        return Some((key.trim_end(), "NotIn", vec![value.trim_start().to_owned()]));
    }
    if let Some((key, value)) = part.split_once("==").or_else(|| part.split_once('=')) {
        return Some((key.trim_end(), "In", vec![value.trim_start().to_owned()]));
    }
    for (sign, operator) in [('>', "Gt"), ('<', "Lt")] {
        if let Some((key, limit)) = part.split_once(sign) {
            return Some((key.trim_end(), operator, vec![limit.trim_start().parse::<u64>().ok()?.to_string()]));
        }
    }
    match part.strip_prefix('!') {
        Some(key) => Some((key.trim_start(), "DoesNotExist", Vec::new())),
        None => Some((part, "Exists", Vec::new())),
    }
}

/// Whether this is a valid label key: a name of up to 63 characters, with an optional DNS prefix of up to 253.
fn is_key(key: &str) -> bool {
    let (prefix, name) = key.split_once('/').map_or((None, key), |(prefix, name)| (Some(prefix), name));
    !name.is_empty() && is_value(name) && prefix.is_none_or(is_dns_prefix)
}

fn is_dns_prefix(prefix: &str) -> bool {
    (1..=253).contains(&prefix.len())
        && prefix.chars().all(|ch| ch.is_ascii_lowercase() || ch.is_ascii_digit() || matches!(ch, '-' | '.'))
}

fn is_value(value: &str) -> bool {
    const PUNCTUATION: [char; 3] = ['-', '_', '.'];
    value.len() <= 63
        && value.chars().all(|ch| ch.is_ascii_alphanumeric() || PUNCTUATION.contains(&ch))
        && !value.starts_with(PUNCTUATION)
        && !value.ends_with(PUNCTUATION)
}

impl fmt::Display for PodSelection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Serialize for PodSelection {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

impl<'de> Deserialize<'de> for PodSelection {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_labels() {
        let labels: crate::api::meta::selector::Labels =
            [("app", "web"), ("example.org/tier", "front")].into_iter().collect();
        let rows = [
            ("", true),
            ("app=web", true),
            ("app == web", true),
            ("app=db", false),
            ("app!=db", true),
            ("app != web", false),
            ("app in (db, web)", true),
            ("app notin (db,web)", false),
            ("x notin (a)", true),
            ("app", true),
            ("!app", false),
            ("! x", true),
            ("app=web,example.org/tier in (front,back),!canary", true),
            ("app=web,example.org/tier=back", false),
            ("app=", false),
        ];
        for (text, expected) in rows {
            let selection: PodSelection = text.parse().unwrap_or_else(|error| panic!("{text}: {error}"));
            assert_eq!(selection.selector().matches(&labels), expected, "{text}");
            assert_eq!(selection.to_string(), text);
        }
    }

    #[test]
    fn rejects_invalid_selectors() {
        let rows = [
            ("app=web,", "`` has an invalid label key"),
            ("=web", "`=web` has an invalid label key"),
            ("app in web", "`app in web` has an invalid label key"),
            ("app within (web)", "`app within (web)` is not a valid requirement"),
            ("app in (web", "`app in (web` has unbalanced parentheses"),
            ("app in ((web))", "has unbalanced parentheses"),
            ("app=a b", "has the invalid label value `a b`"),
            ("Exa mple/app", "has an invalid label key"),
            ("/app", "has an invalid label key"),
            ("app=-web", "has the invalid label value `-web`"),
        ];
        for (text, expected) in rows {
            let error = text.parse::<PodSelection>().expect_err(text);
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
