//! Times in stored objects: RFC 3339 in UTC, in whole seconds.

use std::borrow::Cow;
use std::fmt;

use jiff::{SignedDuration, Timestamp};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};

/// A stored time. Text that is not a valid time is kept and written back unchanged. The default is empty.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct Time(Option<Box<Parsed>>);

/// It is boxed, because a status has dozens of times, most of which are not set.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Parsed {
    text: String,
    instant: Option<Timestamp>,
}

impl Time {
    /// The instant, if the time is valid. Callers fail closed: an invalid deadline has passed.
    pub fn instant(&self) -> Option<Timestamp> {
        self.0.as_ref()?.instant
    }

    /// The stored text.
    pub fn as_str(&self) -> &str {
        self.0.as_ref().map_or("", |parsed| &parsed.text)
    }

    /// Whether no time is set.
    pub const fn is_empty(&self) -> bool {
        self.0.is_none()
    }
}

impl From<Timestamp> for Time {
    fn from(at: Timestamp) -> Self {
        let at = Timestamp::from_second(at.as_second()).unwrap_or(at);
        Self(Some(Box::new(Parsed { text: at.to_string(), instant: Some(at) })))
    }
}

impl From<&str> for Time {
    fn from(text: &str) -> Self {
        Self::from(text.to_owned())
    }
}

impl From<String> for Time {
    fn from(text: String) -> Self {
        if text.is_empty() {
            return Self(None);
        }
        Self(Some(Box::new(Parsed { instant: text.parse().ok(), text })))
    }
}

impl From<Time> for String {
    fn from(time: Time) -> Self {
        time.0.map_or_default(|parsed| parsed.text)
    }
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

// A plain string: with `format: date-time`, the API server would reject the empty values that are already stored.
impl JsonSchema for Time {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        String::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        String::json_schema(generator)
    }
}

/// The instant `seconds` later, or the far future if that overflows.
pub(crate) fn after(at: Timestamp, seconds: i64) -> Timestamp {
    at.checked_add(SignedDuration::from_secs(seconds)).unwrap_or(Timestamp::MAX)
}
