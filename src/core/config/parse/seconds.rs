//! Accepts a duration, such as `"15m"`, in every key whose name ends in `_seconds`.
//!
//! The text is replaced only after serde has asked for a number there. A user's own table, such as the `env` of a hook,
//! can have a key with that ending, and its value must stay text.

use std::ops::Range;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::{ConfigError, entries};
use crate::config::window::spelling;

const SUFFIX: &str = "_seconds";

/// A string in a key with the suffix.
struct Text {
    /// The keys that lead to it in lowercase, without the indexes of lists.
    path: String,
    span: Range<usize>,
    written: String,
    /// The number of seconds, if it is valid.
    digits: Option<String>,
}

/// All such strings of a document.
pub(super) struct Durations(Vec<Text>);

impl Durations {
    pub(super) fn find(document: &DeTable<'_>) -> Self {
        let mut found = Vec::new();
        collect(document, "", &mut found);
        found.sort_by_key(|text| text.span.start);
        Self(found)
    }

    fn at(&self, span: &Range<usize>) -> Option<&Text> {
        self.0.get(self.0.binary_search_by_key(&span.start, |text| text.span.start).ok()?)
    }

    /// The string in whose place serde expected a number.
    fn rejected(&self, error: &toml::de::Error) -> Option<&Text> {
        if !error.message().starts_with("invalid type: string") {
            return None;
        }
        self.at(&error.span()?)
    }

    /// Replaces the duration that caused this error, and the same key in the other entries of a list. Returns whether
    /// the error is gone.
    pub(super) fn repair<'i>(&'i self, document: &mut DeTable<'i>, error: &toml::de::Error) -> bool {
        let Some(text) = self.rejected(error).filter(|text| text.digits.is_some()) else { return false };
        for (_, value) in document.iter_mut() {
            self.replace(value, &text.path);
        }
        true
    }

    fn replace<'i>(&'i self, value: &mut Spanned<DeValue<'i>>, path: &str) {
        let text = self.at(&value.span()).filter(|text| text.path == path);
        match value.get_mut() {
            DeValue::Table(table) => table.iter_mut().for_each(|(_, inner)| self.replace(inner, path)),
            DeValue::Array(list) => list.iter_mut().for_each(|inner| self.replace(inner, path)),
            other => {
                if let Some(number) = text.and_then(|text| DeValue::parse(text.digits.as_ref()?).ok()) {
                    *other = number.into_inner();
                }
            }
        }
    }

    /// Explains an error that is due to a string which is not a duration.
    pub(super) fn explain(&self, error: &toml::de::Error) -> Option<ConfigError> {
        let text = self.rejected(error).filter(|text| text.digits.is_none())?;
        let help = "write whole seconds, such as 900, or a duration, such as \"15m\", \"1h30m\" or \"2d\"";
        let message = format!("`{}` is not a valid duration", text.written);
        Some(ConfigError { span: text.span.clone(), message, help: Some(help.to_owned()) })
    }
}

fn collect(table: &DeTable<'_>, outer: &str, found: &mut Vec<Text>) {
    for (key, value) in table {
        let path = format!("{outer}.{}", key.get_ref().to_ascii_lowercase());
        if path.ends_with(SUFFIX)
            && let Some(written) = value.get_ref().as_str()
        {
            let digits = seconds(written.trim()).map(|seconds| seconds.to_string());
            found.push(Text { path, span: value.span(), written: written.to_owned(), digits });
        } else {
            for inner in entries(value).iter().filter_map(|entry| entry.get_ref().as_table()) {
                collect(inner, &path, found);
            }
        }
    }
}

fn seconds(text: &str) -> Option<i64> {
    text.parse().ok().or_else(|| spelling::whole_seconds(text))
}
