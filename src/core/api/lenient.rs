//! Enumerated values in API objects, which another program or another version of maint may have written.

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Outcome, Phase, Reason};

/// A stored value of the enum `T`. An unknown value equals no known one and is written back unchanged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Lenient<T> {
    /// A value that this version knows.
    Known(T),
    /// Any other text. The default is the empty text, which means that the value is not set.
    Unknown(String),
}

impl<T: Copy + FromStr> Lenient<T> {
    /// The value, or an error that lists the known values.
    pub fn get(&self) -> Result<T, T::Err> {
        match self {
            Self::Known(value) => Ok(*value),
            Self::Unknown(text) => text.parse(),
        }
    }

    /// The value, if this version knows it.
    pub const fn known(&self) -> Option<T> {
        match self {
            Self::Known(value) => Some(*value),
            Self::Unknown(_) => None,
        }
    }

    /// Whether the value is not set.
    pub const fn is_empty(&self) -> bool {
        matches!(self, Self::Unknown(text) if text.is_empty())
    }
}

impl<T: Copy + Into<&'static str>> Lenient<T> {
    /// The stored text.
    pub fn as_str(&self) -> &str {
        match self {
            Self::Known(value) => (*value).into(),
            Self::Unknown(text) => text,
        }
    }
}

impl Lenient<Phase> {
    /// The phase that maint acts on: Pending if none is set, and Held if it is unknown.
    pub fn effective(&self) -> Phase {
        if self.is_empty() { Phase::Pending } else { self.get().unwrap_or(Phase::Held) }
    }
}

/// A run's outcome can also be the reason of a gate. Some names are both.
impl Lenient<Outcome> {
    /// The reason with this name, if there is one.
    pub fn reason(&self) -> Option<Reason> {
        self.as_str().parse().ok()
    }
}

impl From<Reason> for Lenient<Outcome> {
    fn from(reason: Reason) -> Self {
        reason.as_str().into()
    }
}

impl<T> Default for Lenient<T> {
    fn default() -> Self {
        Self::Unknown(String::new())
    }
}

impl<T: FromStr> From<&str> for Lenient<T> {
    fn from(text: &str) -> Self {
        match text.parse() {
            Ok(known) => Self::Known(known),
            Err(_) => Self::Unknown(text.to_owned()),
        }
    }
}

impl<T: PartialEq> PartialEq<T> for Lenient<T> {
    fn eq(&self, other: &T) -> bool {
        matches!(self, Self::Known(value) if value == other)
    }
}

impl<T: fmt::Display> fmt::Display for Lenient<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Known(value) => value.fmt(f),
            Self::Unknown(text) => f.pad(text),
        }
    }
}

impl<T: fmt::Display> Serialize for Lenient<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de, T: FromStr> Deserialize<'de> for Lenient<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(String::deserialize(deserializer)?.as_str().into())
    }
}

// A plain string: with an `enum`, the API server would reject the values of a newer version.
impl<T> JsonSchema for Lenient<T> {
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::api::Time;

    #[test]
    fn unknown_values_are_written_back_and_fail_closed() {
        for (text, effective) in [("Draining", Phase::Draining), ("", Phase::Pending), ("Resting", Phase::Held)] {
            let phase: Lenient<Phase> = serde_json::from_value(json!(text)).unwrap();
            assert_eq!((phase.effective(), json!(phase)), (effective, json!(text)));
            assert_eq!(phase == effective, text == "Draining");
        }
        let time: Time = serde_json::from_value(json!("soon")).unwrap();
        assert_eq!((time.instant(), json!(time)), (None, json!("soon")));
    }
}
