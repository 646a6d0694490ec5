//! Parses and writes kured's lock annotation, preserving unknown fields.
//!
//! kured (up to 1.23) stores its lock as JSON in an annotation on its DaemonSet, in one of two formats:
//! - Single (`--concurrency 1`): `{"nodeID":"X","metadata":{"unschedulable":false},"created":"<RFC3339>","TTL":<ns>}`.
//!   Releasing it deletes the annotation.
//! - Multi (`--concurrency` above 1): `{"maxOwners":N,"locks":[<single>, ...]}`. Releasing it leaves `"locks":[]`.
//!
//! kured ignores unknown fields, so maint may add its own. A malformed lock is a [`LockError`] and must never be
//! overwritten. kured cannot acquire a malformed lock, so leaving it is safe.

use jiff::Timestamp;
use serde_json::{Map, Value};

/// The `nodeID` that kured's documentation recommends for taking the lock manually.
pub const MANUAL: &str = "manual";

/// The format of a lock. It must match kured's `--concurrency`, or the lock is either frozen or treated as free.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// `--concurrency 1`: the value is one entry.
    Single,
    /// `--concurrency` above 1: the value is a list of entries.
    Multi,
}

/// A parsed lock.
#[derive(Debug, Clone, PartialEq)]
pub struct Lock {
    /// Its format.
    pub format: Format,
    /// `maxOwners` in the multi format. kured writes it but uses `--concurrency` instead.
    pub max_owners: Option<i64>,
    /// The holders. The single format has exactly one. A node can appear twice, because kured appends without checking
    /// for its own expired entry.
    pub entries: Vec<Entry>,
    /// Unknown fields of the outer object in the multi format.
    pub other: Map<String, Value>,
}

/// One holder.
#[derive(Debug, Clone, PartialEq)]
pub struct Entry {
    /// `nodeID`: kured's `--node-id`, a node's name, or [`MANUAL`]; never empty.
    pub node_id: String,
    /// `metadata.unschedulable`: the node was cordoned before the drain, so kured does not uncordon it. kured treats a
    /// missing value as false.
    pub unschedulable: Option<bool>,
    /// `created`. The documented manual lock omits it.
    pub created: Option<Timestamp>,
    /// `TTL` in nanoseconds. If it is 0, negative or missing, the entry never expires.
    pub ttl_ns: Option<i64>,
    /// Unknown fields of `metadata`, or `None` if `metadata` is missing.
    pub other_metadata: Option<Map<String, Value>>,
    /// Unknown fields of the entry.
    pub other: Map<String, Value>,
}

/// A malformed lock. It must not be overwritten.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LockError {
    /// The value is not valid JSON.
    #[error("is not valid JSON: {0}")]
    Json(String),
    /// A required field is missing.
    #[error("{path} is missing")]
    Missing {
        /// Path of the field.
        path: String,
    },
    /// A field has a type or format that kured does not accept.
    #[error("{path} is `{found}`, expected {wanted}")]
    Invalid {
        /// Path of the field.
        path: String,
        /// The actual value, truncated.
        found: String,
        /// The expected type or format.
        wanted: &'static str,
    },
    /// The value has fields of both formats.
    #[error("has both `nodeID` and `locks`, which matches neither of kured's formats")]
    BothFormats,
}

impl Entry {
    /// Whether kured considers the entry expired: its stored TTL is positive and has elapsed since `created`. A missing
    /// `created` counts as Go's zero time.
    ///
    /// An expired entry does not mean that the node is safe. The node may still be rebooting.
    pub fn is_expired(&self, now: Timestamp) -> bool {
        let Some(ttl) = self.ttl_ns.filter(|ttl| *ttl > 0) else { return false };
        self.created.is_none_or(|created| now.as_nanosecond() - created.as_nanosecond() >= i128::from(ttl))
    }

    fn to_value(&self) -> Value {
        let mut map = self.other.clone();
        map.insert("nodeID".to_owned(), Value::from(self.node_id.as_str()));
        if self.unschedulable.is_some() || self.other_metadata.is_some() {
            let mut metadata = self.other_metadata.clone().unwrap_or_default();
            if let Some(unschedulable) = self.unschedulable {
                metadata.insert("unschedulable".to_owned(), Value::from(unschedulable));
            }
            map.insert("metadata".to_owned(), Value::Object(metadata));
        }
        if let Some(created) = self.created {
            map.insert("created".to_owned(), Value::from(created.to_string()));
        }
        if let Some(ttl) = self.ttl_ns {
            map.insert("TTL".to_owned(), Value::from(ttl));
        }
        Value::Object(map)
    }
}

impl Lock {
    /// Parses the annotation's value.
    ///
    /// # Errors
    /// The value is not JSON, mixes the formats, or has a missing or mistyped field that kured reads.
    pub fn parse(text: &str) -> Result<Self, LockError> {
        let value: Value = serde_json::from_str(text).map_err(|error| LockError::Json(error.to_string()))?;
        let Value::Object(mut map) = value else { return Err(invalid("the lock", &value, "an object")) };
        let multi = map.contains_key("locks") || map.contains_key("maxOwners");
        if !multi {
            let entries = vec![parse_entry("", map)?];
            return Ok(Self { format: Format::Single, max_owners: None, entries, other: Map::new() });
        }
        if map.contains_key("nodeID") {
            return Err(LockError::BothFormats);
        }
        let max_owners = parse_integer("", "maxOwners", map.remove("maxOwners"))?;
        // kured reads `null` as an empty list but never writes it, so it indicates a broken edit.
        let entries = match map.remove("locks") {
            Some(Value::Array(list)) => list
                .into_iter()
                .enumerate()
                .map(|(index, value)| parse_list_entry(index, value))
                .collect::<Result<_, _>>()?,
            Some(other) => return Err(invalid("locks", &other, "a list")),
            None => return Err(LockError::Missing { path: "locks".to_owned() }),
        };
        Ok(Self { format: Format::Multi, max_owners, entries, other: map })
    }

    /// Serializes the lock. A single-format lock without an entry is empty, because kured releases it by deleting the
    /// annotation.
    pub fn to_text(&self) -> String {
        let entries = self.entries.iter().map(Entry::to_value);
        match self.format {
            Format::Single => entries.into_iter().next().map_or_default(|value| value.to_string()),
            Format::Multi => {
                let mut map = self.other.clone();
                if let Some(max_owners) = self.max_owners {
                    map.insert("maxOwners".to_owned(), Value::from(max_owners));
                }
                map.insert("locks".to_owned(), Value::Array(entries.collect()));
                Value::Object(map).to_string()
            }
        }
    }
}

fn parse_list_entry(index: usize, value: Value) -> Result<Entry, LockError> {
    let path = format!("locks[{index}]");
    match value {
        Value::Object(map) => parse_entry(&format!("{path}."), map),
        other => Err(invalid(&path, &other, "an object")),
    }
}

fn parse_entry(prefix: &str, mut map: Map<String, Value>) -> Result<Entry, LockError> {
    let node_id = match map.remove("nodeID") {
        Some(Value::String(name)) if !name.is_empty() => name,
        Some(other) => return Err(invalid(&format!("{prefix}nodeID"), &other, "a node name")),
        None => return Err(LockError::Missing { path: format!("{prefix}nodeID") }),
    };
    let (unschedulable, other_metadata) = match map.remove("metadata") {
        None | Some(Value::Null) => (None, None),
        Some(Value::Object(mut metadata)) => match metadata.remove("unschedulable") {
            None | Some(Value::Null) => (None, Some(metadata)),
            Some(Value::Bool(flag)) => (Some(flag), Some(metadata)),
            Some(other) => return Err(invalid(&format!("{prefix}metadata.unschedulable"), &other, "true or false")),
        },
        Some(other) => return Err(invalid(&format!("{prefix}metadata"), &other, "an object")),
    };
    let created = match map.remove("created") {
        None | Some(Value::Null) => None,
        Some(value) => {
            let time = value.as_str().and_then(|text| text.parse().ok());
            Some(time.ok_or_else(|| invalid(&format!("{prefix}created"), &value, "a time like 2026-01-31T23:59:59Z"))?)
        }
    };
    let ttl_ns = parse_integer(prefix, "TTL", map.remove("TTL"))?;
    Ok(Entry { node_id, unschedulable, created, ttl_ns, other_metadata, other: map })
}

fn parse_integer(prefix: &str, key: &str, value: Option<Value>) -> Result<Option<i64>, LockError> {
    match value {
        None | Some(Value::Null) => Ok(None),
        Some(value) => value.as_i64().map(Some).ok_or_else(|| invalid(&format!("{prefix}{key}"), &value, "an integer")),
    }
}

fn invalid(path: &str, found: &Value, expected: &'static str) -> LockError {
    let found = crate::text::shorten(&found.to_string(), 60);
    LockError::Invalid { path: path.to_owned(), found, wanted: expected }
}

#[cfg(test)]
mod tests {
    use super::*;
    use jiff::SignedDuration;

    const CREATED: &str = "2026-11-30T00:00:00.5Z";

    fn created() -> Timestamp {
        CREATED.parse().expect("a time")
    }

    #[test]
    fn round_trips_both_formats_with_unknown_fields() {
        let single =
            r#"{"nodeID":"worker1","metadata":{"unschedulable":false},"created":"2026-11-30T00:00:00.5Z","TTL":0}"#;
        let rows = [
            ("single", single.to_owned(), Format::Single, vec!["worker1"]),
            ("documented manual hold", r#"{"nodeID":"manual"}"#.to_owned(), Format::Single, vec![MANUAL]),
            (
                "single with unknown fields",
                r#"{"nodeID":"a","maint":{"uid":"u"},"metadata":{"unschedulable":true,"why":[1]},"TTL":9}"#.to_owned(),
                Format::Single,
                vec!["a"],
            ),
            ("metadata without the flag", r#"{"nodeID":"a","metadata":{}}"#.to_owned(), Format::Single, vec!["a"]),
            ("released multi", r#"{"maxOwners":2,"locks":[]}"#.to_owned(), Format::Multi, vec![]),
            ("multi", format!(r#"{{"maxOwners":2,"locks":[{single}],"note":"x"}}"#), Format::Multi, vec!["worker1"]),
            ("multi without maxOwners", format!(r#"{{"locks":[{single}]}}"#), Format::Multi, vec!["worker1"]),
            (
                "a node twice",
                format!(r#"{{"maxOwners":2,"locks":[{single},{single}]}}"#),
                Format::Multi,
                vec!["worker1", "worker1"],
            ),
        ];
        for (row, text, format, holders) in rows {
            let lock = Lock::parse(&text).unwrap_or_else(|error| panic!("{row}: {error}"));
            assert_eq!(lock.format, format, "{row}");
            assert_eq!(lock.entries.iter().map(|entry| entry.node_id.as_str()).collect::<Vec<_>>(), holders, "{row}");
            let written: Value = serde_json::from_str(&lock.to_text()).expect(row);
            assert_eq!(written, serde_json::from_str::<Value>(&text).expect(row), "{row}");
        }
    }

    #[test]
    fn white_space_and_offsets_keep_their_meaning() {
        let lock =
            Lock::parse(" {\n \"nodeID\" : \"a\", \"created\": \"2026-11-30T02:00:00.5+02:00\" } ").expect("a lock");
        assert_eq!(lock.entries[0].created, Some(created()));
        assert_eq!(lock.to_text(), r#"{"created":"2026-11-30T00:00:00.5Z","nodeID":"a"}"#);
    }

    #[test]
    fn rejects_malformed_locks() {
        let rows = [
            ("not JSON", "held by worker1", "is not valid JSON: expected value at line 1 column 1"),
            ("empty", "", "is not valid JSON: EOF while parsing a value at line 1 column 0"),
            ("null", "null", "the lock is `null`, expected an object"),
            ("a list", "[]", "the lock is `[]`, expected an object"),
            ("a name", r#""worker1""#, "the lock is `\"worker1\"`, expected an object"),
            ("an empty object", "{}", "nodeID is missing"),
            ("an empty name", r#"{"nodeID":""}"#, "nodeID is `\"\"`, expected a node name"),
            ("a null name", r#"{"nodeID":null}"#, "nodeID is `null`, expected a node name"),
            (
                "both formats",
                r#"{"nodeID":"a","locks":[]}"#,
                "has both `nodeID` and `locks`, which matches neither of kured's formats",
            ),
            ("no list", r#"{"maxOwners":2}"#, "locks is missing"),
            ("a null list", r#"{"maxOwners":2,"locks":null}"#, "locks is `null`, expected a list"),
            ("invalid entry", r#"{"locks":["a"]}"#, "locks[0] is `\"a\"`, expected an object"),
            ("an entry without a name", r#"{"locks":[{"TTL":0}]}"#, "locks[0].nodeID is missing"),
            ("invalid maxOwners", r#"{"maxOwners":"2","locks":[]}"#, "maxOwners is `\"2\"`, expected an integer"),
            ("invalid TTL", r#"{"nodeID":"a","TTL":"30m"}"#, "TTL is `\"30m\"`, expected an integer"),
            ("fraction", r#"{"nodeID":"a","TTL":1.5}"#, "TTL is `1.5`, expected an integer"),
            (
                "invalid time",
                r#"{"nodeID":"a","created":"now"}"#,
                "created is `\"now\"`, expected a time like 2026-01-31T23:59:59Z",
            ),
            ("invalid metadata", r#"{"nodeID":"a","metadata":[]}"#, "metadata is `[]`, expected an object"),
            (
                "invalid flag",
                r#"{"locks":[{"nodeID":"a","metadata":{"unschedulable":"true"}}]}"#,
                "locks[0].metadata.unschedulable is `\"true\"`, expected true or false",
            ),
        ];
        for (row, text, message) in rows {
            assert_eq!(Lock::parse(text).expect_err(row).to_string(), message, "{row}");
        }
    }

    #[test]
    fn an_entry_expires_by_its_stored_ttl() {
        let hour = 3_600_000_000_000;
        let rows = [
            ("no TTL", None, Some(created()), false),
            ("TTL 0", Some(0), Some(created()), false),
            ("negative", Some(-1), Some(created()), false),
            ("exactly now", Some(hour), Some(created()), true),
            ("one nanosecond left", Some(hour + 1), Some(created()), false),
            ("no TTL and never created: the manual hold", None, None, false),
            ("TTL and never created: Go's zero time", Some(hour), None, true),
        ];
        let now = created() + SignedDuration::from_hours(1);
        for (row, ttl_ns, created, expired) in rows {
            let mut lock = Lock::parse(r#"{"nodeID":"a"}"#).expect("a lock");
            lock.entries[0].ttl_ns = ttl_ns;
            lock.entries[0].created = created;
            assert_eq!(lock.entries[0].is_expired(now), expired, "{row}");
        }
    }

    #[test]
    fn an_edit_changes_nothing_else() {
        let text = r#"{"locks":[{"TTL":0,"created":"2026-11-30T00:00:00.5Z","metadata":{"unschedulable":false},"nodeID":"a","x":1}],"maxOwners":2}"#;
        let mut lock = Lock::parse(text).expect("a lock");
        lock.entries[0].unschedulable = Some(true);
        assert_eq!(lock.to_text(), text.replace("false", "true"));
    }
}
