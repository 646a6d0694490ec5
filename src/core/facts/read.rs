//! Typed access to a JSON object, with field paths in errors.
//!
//! Kubernetes treats missing and `null` fields as unset, so the `optional_` readers such as [`Fields::optional_bool`]
//! return `None` for both. A wrong type is always an error. Defaults for unset fields belong in each kind's decoder.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::trace::Trace;
use super::{ApiValue, Malformed, ObjectName, SharedString};
use crate::api::Time;

/// An object inside a document, with its path.
#[derive(Debug, Clone)]
pub struct Fields<'a> {
    kind: &'a str,
    /// The entire document.
    document: &'a Value,
    path: String,
    map: &'a Map<String, Value>,
    /// Records what is read, for a snapshot. Every reader must pass the values that it uses to [`Self::read`].
    trace: Option<&'a Trace>,
}

impl<'a> Fields<'a> {
    /// Returns the document's root. Errors name the document by `kind` and its metadata.
    /// Fails if the value is not an object.
    pub fn root(kind: &'a str, value: &'a Value) -> Result<Self, Malformed> {
        Self::from_object(kind, value, String::new(), value)
    }

    /// Like [`Self::root`], but records every value that is read.
    pub(super) fn traced(value: &'a Value, trace: &'a Trace) -> Result<Self, Malformed> {
        Ok(Self { trace: Some(trace), ..Self::root("", value)? })
    }

    fn read(&self, value: &'a Value) -> &'a Value {
        if let Some(trace) = self.trace {
            trace.record(value);
        }
        value
    }

    fn child(&self, path: String, value: &'a Value) -> Result<Self, Malformed> {
        Ok(Self { trace: self.trace, ..Self::from_object(self.kind, self.document, path, self.read(value))? })
    }

    fn from_object(kind: &'a str, document: &'a Value, path: String, value: &'a Value) -> Result<Self, Malformed> {
        match value {
            Value::Object(map) => Ok(Self { kind, document, path, map, trace: None }),
            other => Err(Malformed {
                object: ObjectName::from_object(kind, document).into(),
                path,
                problem: type_mismatch(other, "an object"),
            }),
        }
    }

    fn path_of(&self, key: &str) -> String {
        if self.path.is_empty() { key.to_owned() } else { format!("{}.{key}", self.path) }
    }

    /// An error at `key`, for checks that the typed readers do not cover.
    pub fn malformed(&self, key: &str, problem: impl Into<String>) -> Malformed {
        Malformed {
            object: ObjectName::from_object(self.kind, self.document).into(),
            path: self.path_of(key),
            problem: problem.into(),
        }
    }

    /// Deserializes the entire object. A snapshot does not keep what is only read this way.
    /// Fails if the object does not match the type.
    pub fn deserialize<T: Deserialize<'a>>(&self) -> Result<T, Malformed> {
        T::deserialize(self.map).map_err(|error| self.malformed("(whole object)", error.to_string()))
    }

    /// Deserializes a member of one of maint's own resources, which `dump::snapshot` reduces by a list of its own.
    /// Fails if the member does not match the type.
    pub(super) fn member<T: Deserialize<'a> + Default>(&self, key: &str) -> Result<T, Malformed> {
        let Some(value) = self.map.get(key).filter(|value| !value.is_null()) else { return Ok(T::default()) };
        // The text of serde's error can quote the value.
        serde_path_to_error::deserialize(ApiValue(value)).map_err(|error| {
            let path = if error.path().iter().len() == 0 { key.to_owned() } else { format!("{key}.{}", error.path()) };
            self.malformed(&path, "is incomplete or has the wrong type")
        })
    }

    /// The instant of a time that [`Self::member`] has read from `path`. Fails if it is set and invalid.
    pub(super) fn checked_time(&self, path: &str, time: Option<&Time>) -> Result<Option<Timestamp>, Malformed> {
        match time {
            Some(time) if !time.is_empty() => {
                time.instant().map(Some).ok_or_else(|| self.invalid_time(path, time.as_str()))
            }
            _ => Ok(None),
        }
    }

    fn invalid_time(&self, key: &str, text: &str) -> Malformed {
        self.malformed(key, format!("is `{text}`, expected a time such as 2026-01-31T23:59:59Z"))
    }

    fn get(&self, key: &str) -> Option<&'a Value> {
        self.map.get(key).map(|value| self.read(value)).filter(|value| !value.is_null())
    }

    fn typed<T>(
        &self,
        key: &str,
        expected: &str,
        take: impl FnOnce(&'a Value) -> Option<T>,
    ) -> Result<Option<T>, Malformed> {
        match self.get(key) {
            None => Ok(None),
            Some(value) => take(value).map(Some).ok_or_else(|| self.malformed(key, type_mismatch(value, expected))),
        }
    }

    fn required<T>(&self, key: &str, read: Result<Option<T>, Malformed>) -> Result<T, Malformed> {
        read?.ok_or_else(|| {
            let problem = if self.map.contains_key(key) { "is null" } else { "is missing" };
            self.malformed(key, problem)
        })
    }

    /// Reads an optional string.
    /// Fails if the field has another type. The same applies to all other readers.
    pub fn optional_str(&self, key: &str) -> Result<Option<&'a str>, Malformed> {
        self.typed(key, "a string", Value::as_str)
    }

    /// Reads a required string.
    /// Fails if the field is missing, null or of another type. The same applies to all readers of required fields.
    pub fn str(&self, key: &str) -> Result<&'a str, Malformed> {
        self.required(key, self.optional_str(key))
    }

    /// Reads a string that many objects repeat. An unset string is empty.
    pub fn shared_str(&self, key: &str) -> Result<SharedString, Malformed> {
        Ok(self.optional_str(key)?.unwrap_or_default().into())
    }

    /// Reads an optional boolean.
    pub fn optional_bool(&self, key: &str) -> Result<Option<bool>, Malformed> {
        self.typed(key, "true or false", Value::as_bool)
    }

    /// Reads a required boolean.
    pub fn bool(&self, key: &str) -> Result<bool, Malformed> {
        self.required(key, self.optional_bool(key))
    }

    /// Reads an optional integer.
    pub fn optional_i64(&self, key: &str) -> Result<Option<i64>, Malformed> {
        self.typed(key, "an integer", Value::as_i64)
    }

    /// Reads a required integer.
    pub fn i64(&self, key: &str) -> Result<i64, Malformed> {
        self.required(key, self.optional_i64(key))
    }

    /// Reads a required 32-bit integer, so that sums and differences cannot overflow.
    pub fn int32(&self, key: &str) -> Result<i64, Malformed> {
        let value = self.i64(key)?;
        i32::try_from(value).map(i64::from).map_err(|_| self.malformed(key, format!("is {value}, expected 32 bits")))
    }

    /// Reads an optional RFC 3339 time. An empty string, which Longhorn writes, counts as unset.
    pub fn optional_time(&self, key: &str) -> Result<Option<Timestamp>, Malformed> {
        match self.optional_str(key)? {
            None | Some("") => Ok(None),
            Some(text) => text.parse().map(Some).map_err(|_| self.invalid_time(key, text)),
        }
    }

    /// Reads an optional object.
    pub fn optional_object(&self, key: &str) -> Result<Option<Fields<'a>>, Malformed> {
        self.get(key).map(|value| self.child(self.path_of(key), value)).transpose()
    }

    /// Reads an optional object, in which nothing is set if it is missing.
    pub fn object_or_empty(&self, key: &str) -> Result<Fields<'a>, Malformed> {
        static EMPTY: LazyLock<Map<String, Value>> = LazyLock::new(Map::new);
        let Self { kind, document, trace, .. } = *self;
        Ok(self.optional_object(key)?.unwrap_or_else(|| Self {
            kind,
            document,
            path: self.path_of(key),
            map: &EMPTY,
            trace,
        }))
    }

    /// Whether one of these objects is set.
    pub fn has_any_object(&self, keys: &[&str]) -> Result<bool, Malformed> {
        keys.iter().try_fold(false, |found, key| Ok(found || self.optional_object(key)?.is_some()))
    }

    /// Reads a required object.
    pub fn object(&self, key: &str) -> Result<Fields<'a>, Malformed> {
        self.required(key, self.optional_object(key))
    }

    /// Reads an optional `IntOrString` as a string.
    pub fn optional_int_or_string(&self, key: &str) -> Result<Option<String>, Malformed> {
        self.typed(key, "an integer or a string", |value| match value.as_i64() {
            Some(number) => Some(number.to_string()),
            None => value.as_str().map(str::to_owned),
        })
    }

    /// Reads a list of objects. An unset list is empty, including the `null` of an EndpointSlice without endpoints.
    pub fn objects(&self, key: &str) -> Result<Vec<Fields<'a>>, Malformed> {
        let list = self.typed(key, "a list", Value::as_array)?;
        list.into_iter()
            .flatten()
            .enumerate()
            .map(|(index, value)| self.child(format!("{}[{index}]", self.path_of(key)), value))
            .collect()
    }

    /// Reads a list of strings. An unset list is empty.
    pub fn strings(&self, key: &str) -> Result<Vec<String>, Malformed> {
        let list = self.typed(key, "a list", Value::as_array)?;
        list.into_iter()
            .flatten()
            .map(|value| {
                self.read(value)
                    .as_str()
                    .map(str::to_owned)
                    .ok_or_else(|| self.malformed(key, type_mismatch(value, "a string")))
            })
            .collect()
    }

    /// Reads a map of strings, such as labels. An unset map is empty.
    pub fn string_map(&self, key: &str) -> Result<BTreeMap<String, String>, Malformed> {
        let Some(map) = self.typed(key, "an object", Value::as_object)? else { return Ok(BTreeMap::new()) };
        map.iter()
            .map(|(name, value)| match self.read(value).as_str() {
                Some(text) => Ok((name.clone(), text.to_owned())),
                None => Err(self.malformed(&format!("{key}.{name}"), type_mismatch(value, "a string"))),
            })
            .collect()
    }

    /// The keys of this object.
    pub fn keys(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.map.keys().map(String::as_str)
    }

    /// The members of this object, which must all be objects, in key order.
    pub fn all_members(&self) -> Result<Vec<(&'a str, Fields<'a>)>, Malformed> {
        self.map.iter().map(|(name, value)| Ok((name.as_str(), self.child(self.path_of(name), value)?))).collect()
    }

    /// Reads a map of objects in key order. An unset map is empty.
    pub fn members(&self, key: &str) -> Result<Vec<(&'a str, Fields<'a>)>, Malformed> {
        let Some(map) = self.typed(key, "an object", Value::as_object)? else { return Ok(Vec::new()) };
        let path = self.path_of(key);
        map.iter().map(|(name, value)| Ok((name.as_str(), self.child(format!("{path}.{name}"), value)?))).collect()
    }
}

fn type_mismatch(value: &Value, expected: &str) -> String {
    let found = match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "a list",
        Value::Object(_) => "an object",
    };
    format!("is {found}, expected {expected}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn distinguishes_missing_null_and_wrong_types() {
        let document = json!({"spec": {"null": null, "text": "x", "flag": false}});
        let root = Fields::root("Node", &document).expect("an object");
        let spec = root.object("spec").expect("there");
        assert_eq!(spec.optional_bool("flag"), Ok(Some(false)));
        assert_eq!(spec.optional_bool("missing"), Ok(None));
        assert_eq!(spec.optional_bool("null"), Ok(None));
        for (key, problem) in
            [("missing", "is missing"), ("null", "is null"), ("text", "is a string, expected true or false")]
        {
            let error = spec.bool(key).expect_err(key);
            assert_eq!((error.path.as_str(), error.problem.as_str()), (format!("spec.{key}").as_str(), problem));
        }
    }
}
