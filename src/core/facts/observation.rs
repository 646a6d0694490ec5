//! The result of reading a source: known, absent, failed or not requested.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The result of reading one source.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", tag = "state")]
pub enum Observation<T> {
    /// The source was not requested, or this input cannot provide it.
    #[default]
    NotAsked,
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
            Self::NotAsked => Observation::NotAsked,
            Self::Known { value, at } => Observation::Known { value: convert(value), at: *at },
            Self::Absent { at } => Observation::Absent { at: *at },
            Self::Failed { kind, detail, at } => Observation::Failed { kind: *kind, detail: detail.clone(), at: *at },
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
            Self::NotAsked => None,
            Self::Known { at, .. } | Self::Absent { at } | Self::Failed { at, .. } => Some(*at),
        }
    }
}

impl<T> Observation<Vec<Item<T>>> {
    /// Returns the items that were decoded, or nothing if the list is unknown.
    ///
    /// Use this only to enrich messages. Gates decide through `Draft::read`, which reports malformed items.
    pub fn good(&self) -> impl Iterator<Item = &T> {
        self.known().into_iter().flatten().filter_map(|item| match item {
            Item::Good(value) => Some(value),
            Item::Malformed(_) => None,
        })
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
    Good(T),
    /// Could not be decoded.
    Malformed(Malformed),
}

/// An object with a field that is missing or of the wrong type.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[error("{object}: {path} {problem}")]
pub struct Malformed {
    /// `Kind namespace/name`, as far as they could be read.
    pub object: String,
    /// Path of the field.
    pub path: String,
    /// The problem, such as `is missing` or `is a number, expected a string`.
    pub problem: String,
}
