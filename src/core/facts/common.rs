//! Parts that many kinds share: metadata, conditions, selectors.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::{Fields, Malformed};
use crate::selector::LabelSelector;

/// The part of `metadata` that gates read.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Metadata {
    /// `metadata.name`.
    pub name: String,
    /// `metadata.namespace`; empty for cluster-scoped kinds.
    pub namespace: String,
    /// `metadata.uid`; empty where a dump lacks it.
    pub uid: String,
    /// `metadata.labels`.
    pub labels: BTreeMap<String, String>,
    /// `metadata.annotations`, only those that maint reads (see [`Metadata::KEPT_ANNOTATIONS`]).
    pub annotations: BTreeMap<String, String>,
    /// `metadata.deletionTimestamp`: the instant from which deletion is due (after the grace period).
    pub deletion_timestamp: Option<Timestamp>,
    /// `metadata.creationTimestamp`, by the clock of the API server, in whole seconds; none where a dump lacks it.
    pub created: Option<Timestamp>,
    /// `metadata.generation`; none where the kind has none.
    pub generation: Option<i64>,
    /// `metadata.resourceVersion`: the guard of every write; empty where a dump lacks it.
    pub resource_version: String,
}

impl Metadata {
    /// Prefixes of annotations that are kept; the others can be tens of kilobytes an object.
    pub const RETAINED_ANNOTATIONS: &'static [&'static str] =
        &["maint.dev/", "weave.works/kured", "k3s.io/internal-ip", "etcd.k3s.cattle.io/node-name"];

    /// Reads `metadata` of a document.
    ///
    /// # Errors
    /// If the name is missing or a field has the wrong type.
    pub fn of(root: &Fields<'_>) -> Result<Self, Malformed> {
        let metadata = root.object("metadata")?;
        let is_retained = |name: &str| Self::RETAINED_ANNOTATIONS.iter().any(|prefix| name.starts_with(prefix));
        // A new map: one that was emptied keeps its memory.
        let annotations =
            metadata.string_map("annotations")?.into_iter().filter(|(name, _)| is_retained(name)).collect();
        Ok(Self {
            name: metadata.str("name")?.to_owned(),
            namespace: metadata.optional_str("namespace")?.unwrap_or_default().to_owned(),
            uid: metadata.optional_str("uid")?.unwrap_or_default().to_owned(),
            labels: metadata.string_map("labels")?,
            annotations,
            deletion_timestamp: metadata.optional_time("deletionTimestamp")?,
            created: metadata.optional_time("creationTimestamp")?,
            generation: metadata.optional_i64("generation")?,
            resource_version: metadata.optional_str("resourceVersion")?.unwrap_or_default().to_owned(),
        })
    }

    /// `namespace/name`, or the name alone.
    #[must_use]
    pub fn full_name(&self) -> String {
        if self.namespace.is_empty() { self.name.clone() } else { format!("{}/{}", self.namespace, self.name) }
    }
}

/// Of `metadata` only who it is and whether it goes: for kinds that come by the ten thousand, where labels alone would
/// take more memory than all that gates read.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MinimalMetadata {
    /// `metadata.name`.
    pub name: String,
    /// `metadata.namespace`.
    pub namespace: String,
    /// `metadata.deletionTimestamp`.
    pub deletion_timestamp: Option<Timestamp>,
}

impl MinimalMetadata {
    /// Reads `metadata` of a document, as strictly as [`Metadata::of`].
    pub fn of(root: &Fields<'_>) -> Result<Self, Malformed> {
        let Metadata { name, namespace, deletion_timestamp, .. } = Metadata::of(root)?;
        Ok(Self { name, namespace, deletion_timestamp })
    }

    /// `namespace/name`, or the name alone.
    #[must_use]
    pub fn full_name(&self) -> String {
        if self.namespace.is_empty() { self.name.clone() } else { format!("{}/{}", self.namespace, self.name) }
    }
}

/// A map of a few texts, in the order of their keys: a tree takes half a kilobyte for its first entry.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SmallMap(Box<[(String, String)]>);

impl SmallMap {
    /// The value of a key.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&String> {
        self.entries().find(|(known, _)| *known == key).map(|(_, value)| value)
    }

    /// Keys and values.
    pub fn entries(&self) -> impl Iterator<Item = (&String, &String)> {
        self.0.iter().map(|(key, value)| (key, value))
    }
}

impl From<BTreeMap<String, String>> for SmallMap {
    fn from(map: BTreeMap<String, String>) -> Self {
        Self(map.into_iter().collect())
    }
}

/// One entry of `metadata.ownerReferences`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct OwnerReference {
    /// `apiVersion`; empty where a dump lacks it.
    pub api_version: String,
    /// `kind`
    pub kind: String,
    /// `name`
    pub name: String,
    /// `uid`; empty where a dump lacks it.
    pub uid: String,
    /// `controller`: unset means false (OwnerReference, apimachinery).
    pub controller: bool,
}

impl OwnerReference {
    /// Reads `ownerReferences` of `metadata`.
    ///
    /// # Errors
    /// If an entry lacks kind or name, or a field has the wrong type.
    pub fn list(metadata: &Fields<'_>) -> Result<Vec<Self>, Malformed> {
        metadata.objects("ownerReferences")?.iter().map(Self::one).collect()
    }

    fn one(entry: &Fields<'_>) -> Result<Self, Malformed> {
        Ok(Self {
            api_version: entry.optional_str("apiVersion")?.unwrap_or_default().to_owned(),
            kind: entry.str("kind")?.to_owned(),
            name: entry.str("name")?.to_owned(),
            uid: entry.optional_str("uid")?.unwrap_or_default().to_owned(),
            controller: entry.optional_bool("controller")?.unwrap_or(false),
        })
    }

    /// Its API group; empty for core.
    #[must_use]
    pub fn group(&self) -> &str {
        self.api_version.split_once('/').map_or("", |(group, _)| group)
    }
}

/// The status of a condition. Anything else than the three words is malformed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TriState {
    /// "True"
    True,
    /// "False"
    False,
    /// "Unknown"
    Unknown,
}

impl TriState {
    /// The word as in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::True => "True",
            Self::False => "False",
            Self::Unknown => "Unknown",
        }
    }
}

/// One entry of `status.conditions`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Condition {
    /// `type`
    pub kind: String,
    /// `status`
    pub status: TriState,
    /// `reason`; empty if not set.
    pub reason: String,
    /// `message`; empty if not set.
    pub message: String,
    /// `lastTransitionTime`
    pub last_transition: Option<Timestamp>,
    /// `lastHeartbeatTime` (Nodes) or `lastProbeTime` (Longhorn).
    pub last_heartbeat: Option<Timestamp>,
}

impl Condition {
    /// Reads `conditions` of `status`.
    ///
    /// # Errors
    /// If an entry lacks type or status, or its status is none of the three words.
    pub fn list(status: &Fields<'_>) -> Result<Vec<Self>, Malformed> {
        let entries = status.objects("conditions")?;
        let mut conditions = Vec::with_capacity(entries.len());
        for entry in &entries {
            conditions.push(Self::one(entry)?);
        }
        Ok(conditions)
    }

    fn one(entry: &Fields<'_>) -> Result<Self, Malformed> {
        let status = match entry.str("status")? {
            "True" => TriState::True,
            "False" => TriState::False,
            "Unknown" => TriState::Unknown,
            other => return Err(entry.malformed("status", format!("is `{other}`, wanted True, False or Unknown"))),
        };
        let heartbeat = entry.optional_time("lastHeartbeatTime")?;
        Ok(Self {
            kind: entry.str("type")?.to_owned(),
            status,
            reason: entry.optional_str("reason")?.unwrap_or_default().to_owned(),
            message: entry.optional_str("message")?.unwrap_or_default().to_owned(),
            last_transition: entry.optional_time("lastTransitionTime")?,
            last_heartbeat: if heartbeat.is_some() { heartbeat } else { entry.optional_time("lastProbeTime")? },
        })
    }
}

impl LabelSelector {
    /// Reads a selector object.
    ///
    /// # Errors
    /// If a field has the wrong type or an operator is none of In, NotIn, Exists, DoesNotExist.
    pub fn of(selector: &Fields<'_>) -> Result<Self, Malformed> {
        let mut expressions = Vec::new();
        for expression in selector.objects("matchExpressions")? {
            let operator = expression.str("operator")?;
            if !["In", "NotIn", "Exists", "DoesNotExist"].contains(&operator) {
                return Err(expression.malformed("operator", format!("is `{operator}`, which is no known operator")));
            }
            expressions.push((expression.str("key")?.to_owned(), operator.to_owned(), expression.strings("values")?));
        }
        Ok(Self { match_labels: selector.string_map("matchLabels")?, expressions })
    }
}
