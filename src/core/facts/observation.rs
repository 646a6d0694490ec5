//! The result of reading a source: known, absent, failed or not requested.

use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::api::{NamedObject, Subject};

/// The result of reading one source.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", tag = "state")]
pub enum Observation<T> {
    /// The source was not requested, or this input cannot provide it.
    #[default]
    #[serde(rename = "notAsked")]
    NotQueried,
    /// Read completely.
    Known {
        /// What was read.
        value: T,
        /// When the request started.
        at: Timestamp,
    },
    /// The API server does not serve this kind.
    Absent {
        /// When this was observed.
        at: Timestamp,
    },
    /// The source could not be read, so nothing can be assumed about it.
    Failed {
        /// The kind of failure.
        kind: FailureKind,
        /// The error message.
        detail: String,
        /// When the read failed.
        at: Timestamp,
    },
}

/// A list whose items were decoded one by one.
pub type Listed<T> = Observation<Vec<Item<T>>>;

impl<T> Observation<T> {
    /// The same result with another value.
    pub fn map<U>(&self, convert: impl FnOnce(&T) -> U) -> Observation<U> {
        match self {
            Self::NotQueried => Observation::NotQueried,
            Self::Known { value, at } => Observation::Known { value: convert(value), at: *at },
            Self::Absent { at } => Observation::Absent { at: *at },
            Self::Failed { kind, detail, at } => Observation::Failed { kind: *kind, detail: detail.clone(), at: *at },
        }
    }

    /// The error of a read that was neither refused nor incomplete.
    pub(crate) fn failed_request(&self) -> Option<&str> {
        use FailureKind::{Server, Timeout, Transport};
        match self {
            Self::Failed { kind: Server | Timeout | Transport, detail, .. } => Some(detail),
            _ => None,
        }
    }

    /// The value, if it was read.
    pub const fn known(&self) -> Option<&T> {
        match self {
            Self::Known { value, .. } => Some(value),
            _ => None,
        }
    }

    /// When it was observed.
    pub const fn at(&self) -> Option<Timestamp> {
        match self {
            Self::NotQueried => None,
            Self::Known { at, .. } | Self::Absent { at } | Self::Failed { at, .. } => Some(*at),
        }
    }

    /// Whether it was observed recently enough to act on.
    pub fn is_current(&self, now: Timestamp, max_age_seconds: i64) -> bool {
        self.at().is_some_and(|at| now.duration_since(at).as_secs() <= max_age_seconds)
    }
}

impl<T> Observation<Vec<Item<T>>> {
    /// Returns the items that were decoded, or nothing if the list is unknown.
    ///
    /// Use this only to enrich messages. Gates decide through `Check::read`, which reports malformed items.
    pub fn valid(&self) -> impl Iterator<Item = &T> {
        self.known().into_iter().flatten().filter_map(|item| match item {
            Item::Valid(value) => Some(value),
            Item::Malformed(_) => None,
        })
    }

    /// The same items, for asking what would hold after a change.
    pub(crate) fn valid_mut(&mut self) -> impl Iterator<Item = &mut T> {
        let items = match self {
            Self::Known { value, .. } => value.as_mut_slice(),
            _ => &mut [],
        };
        items.iter_mut().filter_map(|item| match item {
            Item::Valid(value) => Some(value),
            Item::Malformed(_) => None,
        })
    }

    /// Whether the list is known and has no malformed item.
    pub fn is_complete(&self) -> bool {
        self.known().is_some_and(|items| items.iter().all(|item| matches!(item, Item::Valid(_))))
    }

    /// Whether every object of the kind was read. A kind without its CRD has none.
    pub fn is_complete_or_absent(&self) -> bool {
        self.is_complete() || matches!(self, Self::Absent { .. })
    }

    /// Finds a valid object of a cluster-scoped kind. The API lists those by name, which makes this fast.
    pub(super) fn find_by_name(&self, name: &str, name_of: fn(&T) -> &str) -> Option<&T> {
        let items = self.known()?;
        let first = items.partition_point(|item| matches!(item, Item::Valid(found) if name_of(found) < name));
        match items.get(first) {
            Some(Item::Valid(found)) if name_of(found) == name => Some(found),
            _ => self.valid().find(|found| name_of(found) == name),
        }
    }
}

crate::api::names! {
    /// How reading failed.
    FailureKind, "failure kind", {
        /// The API refused: 401 or 403.
        Forbidden = "forbidden",
        /// The request timed out.
        Timeout = "timeout",
        /// A connection or TLS failure, or a dropped connection.
        Transport = "transport",
        /// The server returned an error, or a body that is not a list.
        Server = "server",
        /// Only some pages or parts could be read.
        Partial = "partial",
    }
}

/// One object of a list.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Item<T> {
    /// Decoded.
    #[serde(rename = "good")]
    Valid(T),
    /// Could not be decoded.
    Malformed(Malformed),
}

/// An object with a field that is missing or of the wrong type.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[error("{object}: {path} {problem}")]
pub struct Malformed {
    /// The object.
    pub object: Box<ObjectName>,
    /// Path of the field.
    pub path: String,
    /// The problem, such as `is missing` or `is a number, expected a string`.
    pub problem: String,
}

/// Identifies an object, as far as it could be read. It is displayed and stored as `Kind namespace/name`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", from = "String")]
pub struct ObjectName {
    /// The kind.
    pub kind: String,
    /// The namespace. `None` also without a name.
    pub namespace: Option<String>,
    /// The name.
    pub name: Option<String>,
}

impl ObjectName {
    const NO_NAME: &'static str = "without a name";

    /// An object with the parts that are known.
    pub fn new(kind: &str, namespace: Option<&str>, name: Option<&str>) -> Self {
        Self { kind: kind.to_owned(), namespace: name.and(namespace).map(str::to_owned), name: name.map(str::to_owned) }
    }

    /// The object in a document.
    pub fn from_object(kind: &str, document: &Value) -> Self {
        let part = |key: &str| document.get("metadata")?.get(key)?.as_str();
        Self::new(kind, part("namespace"), part("name"))
    }

    /// Reads the displayed form, as evidence and the configuration have it.
    pub fn parse(text: &str) -> Option<Self> {
        let object = NamedObject::parse(text)?;
        Some(Self::new(object.kind, object.namespace(), Some(object.name())))
    }

    /// `namespace/name`, or the name if there is no namespace.
    pub fn full_name(&self) -> String {
        match &self.namespace {
            Some(namespace) => format!("{namespace}/{}", self.short()),
            None => self.short().to_owned(),
        }
    }

    /// Whether the object has this name.
    pub fn is_named(&self, name: &str) -> bool {
        self.name.as_deref() == Some(name)
    }

    /// Whether the object is in this namespace, or its namespace is unknown.
    pub fn may_be_in(&self, namespace: &str) -> bool {
        self.namespace.as_deref().is_none_or(|own| own == namespace || own.is_empty())
    }

    /// The name, or a phrase in its place that is no valid name.
    pub fn short(&self) -> &str {
        self.name.as_deref().unwrap_or(Self::NO_NAME)
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.full_name())
    }
}

impl From<&ObjectName> for Subject {
    fn from(object: &ObjectName) -> Self {
        Self::new(&object.kind, &object.full_name())
    }
}

impl From<ObjectName> for String {
    fn from(object: ObjectName) -> Self {
        object.to_string()
    }
}

/// Reads the stored form. Snapshots store only alerts this way, which have no namespace.
impl From<String> for ObjectName {
    fn from(text: String) -> Self {
        let (kind, name) = text.split_once(' ').unwrap_or((&text, Self::NO_NAME));
        let name = if name == Self::NO_NAME { None } else { Some(name) };
        Self::new(kind, None, name)
    }
}
