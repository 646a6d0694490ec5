//! Types that many kinds share: metadata, conditions and selectors.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::{Fields, Malformed, SharedString};
use crate::api::Subject;
use crate::api::meta::selector::{LabelSelector, Labels};
use crate::api::names::ANNOTATION_EXEMPT;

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
    pub labels: Labels,
    /// The annotations that maint reads, see [`Metadata::RETAINED_ANNOTATIONS`].
    pub annotations: BTreeMap<String, String>,
    /// `metadata.deletionTimestamp`: when the grace period ends.
    pub deletion_timestamp: Option<Timestamp>,
    /// `metadata.creationTimestamp`, by the API server's clock, in seconds. `None` if a dump lacks it.
    pub created: Option<Timestamp>,
    /// `metadata.generation`; none where the kind has none.
    pub generation: Option<i64>,
    /// `metadata.resourceVersion`: the precondition of every write. Empty if a dump lacks it.
    pub resource_version: String,
    /// Whether the object resembles a cluster component, and was judged not to be one. See [`crate::state::trust`].
    pub is_untrusted: bool,
}

impl Metadata {
    /// Prefixes of the annotations that are retained. Other annotations can take tens of kilobytes per object.
    pub const RETAINED_ANNOTATIONS: &'static [&'static str] = &[
        "maint.dev/",
        "weave.works/kured",
        "k3s.io/internal-ip",
        "etcd.k3s.cattle.io/node-name",
        "etcd.rke2.cattle.io/node-name",
    ];

    /// Reads `metadata` of a document.
    /// Fails if the name is missing or a field has the wrong type.
    pub fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let metadata = root.object("metadata")?;
        // Collect into a new map, because a filtered map would keep its memory.
        let annotations = metadata
            .string_map("annotations")?
            .into_iter()
            .filter(|(name, _)| Self::retains_annotation(name))
            .collect();
        Ok(Self {
            name: metadata.str("name")?.to_owned(),
            namespace: metadata.optional_str("namespace")?.unwrap_or_default().to_owned(),
            uid: metadata.optional_str("uid")?.unwrap_or_default().to_owned(),
            labels: metadata.string_map("labels")?.into(),
            annotations,
            deletion_timestamp: metadata.optional_time("deletionTimestamp")?,
            created: metadata.optional_time("creationTimestamp")?,
            generation: metadata.optional_i64("generation")?,
            resource_version: metadata.optional_str("resourceVersion")?.unwrap_or_default().to_owned(),
            is_untrusted: false,
        })
    }

    fn retains_annotation(name: &str) -> bool {
        Self::RETAINED_ANNOTATIONS.iter().any(|prefix| name.starts_with(prefix))
    }

    /// The object as the subject of evidence.
    pub fn subject(&self, kind: &str) -> Subject {
        Subject::new(kind, &self.full_name())
    }

    /// `namespace/name`, or the name alone.
    pub fn full_name(&self) -> String {
        if self.namespace.is_empty() { self.name.clone() } else { format!("{}/{}", self.namespace, self.name) }
    }
}

/// The name and deletion time of an object. Used for kinds with tens of thousands of objects, whose labels would
/// dominate memory use.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MinimalMetadata {
    /// `metadata.name`.
    pub name: String,
    /// `metadata.namespace`.
    pub namespace: SharedString,
    /// `metadata.deletionTimestamp`, boxed because few objects have one.
    pub deletion_timestamp: Option<Box<Timestamp>>,
    /// Annotation `maint.dev/exempt`.
    pub exemption: Option<SharedString>,
}

impl MinimalMetadata {
    /// Reads `metadata` of a document, as strictly as [`Metadata::decode`].
    pub fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let Metadata { name, namespace, deletion_timestamp, annotations, .. } = Metadata::decode(root)?;
        let exemption = annotations.get(ANNOTATION_EXEMPT).map(|reason| reason.as_str().into());
        Ok(Self { name, namespace: namespace.into(), deletion_timestamp: deletion_timestamp.map(Box::new), exemption })
    }

    /// The object as the subject of evidence.
    pub fn subject(&self, kind: &str) -> Subject {
        Subject::new(kind, &self.full_name())
    }

    /// `namespace/name`, or the name alone.
    pub fn full_name(&self) -> String {
        if self.namespace.is_empty() { self.name.clone() } else { format!("{}/{}", self.namespace, self.name) }
    }
}

/// A small string map with few distinct values, sorted by key. A `BTreeMap` allocates about 500 bytes for its first entry.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SmallMap(Box<[(Box<str>, SharedString)]>);

impl SmallMap {
    /// The value of a key.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.entries().find(|(known, _)| *known == key).map(|(_, value)| value)
    }

    /// Keys and values.
    pub fn entries(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(key, value)| (&**key, value.as_str()))
    }
}

impl From<BTreeMap<String, String>> for SmallMap {
    fn from(map: BTreeMap<String, String>) -> Self {
        Self(map.into_iter().map(|(key, value)| (key.into(), value.into())).collect())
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
    /// Fails if an entry lacks kind or name, or a field has the wrong type.
    pub fn list(metadata: &Fields<'_>) -> Result<Vec<Self>, Malformed> {
        let mut owners: Vec<Self> =
            metadata.objects("ownerReferences")?.iter().map(Self::one).collect::<Result<_, _>>()?;
        owners.shrink_to_fit();
        Ok(owners)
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
    pub fn group(&self) -> &str {
        self.api_version.split_once('/').map_or("", |(group, _)| group)
    }
}

/// The status of a condition. Any other value is malformed.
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
    /// Returns the API value.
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
    pub kind: SharedString,
    /// `status`
    pub status: TriState,
    /// `reason`; empty if not set.
    pub reason: SharedString,
    /// `message`; empty unless it is known to have no secrets.
    pub message: SharedString,
    /// `lastTransitionTime`
    pub last_transition: Option<Timestamp>,
    /// `lastHeartbeatTime` (Nodes) or `lastProbeTime` (Longhorn).
    pub last_heartbeat: Option<Timestamp>,
}

impl Condition {
    /// Reads `status.conditions`.
    /// Fails if an entry lacks its type or status, or the status is invalid.
    pub fn list(status: &Fields<'_>) -> Result<Vec<Self>, Malformed> {
        let entries = status.objects("conditions")?;
        let mut conditions = Vec::with_capacity(entries.len());
        for entry in &entries {
            conditions.push(Self::one(entry)?);
        }
        Ok(conditions)
    }

    /// Whether it has this type, the status False and this reason.
    pub(super) fn is_false_because(&self, kind: &str, reason: &str) -> bool {
        self.kind == kind && self.status == TriState::False && self.reason == reason
    }

    fn one(entry: &Fields<'_>) -> Result<Self, Malformed> {
        let status = match entry.str("status")? {
            "True" => TriState::True,
            "False" => TriState::False,
            "Unknown" => TriState::Unknown,
            other => return Err(entry.malformed("status", format!("is `{other}`, expected True, False or Unknown"))),
        };
        let heartbeat = entry.optional_time("lastHeartbeatTime")?;
        let (kind, reason) = (entry.str("type")?, entry.shared_str("reason")?);
        let message =
            if has_safe_message(kind, &reason) { entry.shared_str("message")? } else { SharedString::default() };
        Ok(Self {
            kind: kind.into(),
            status,
            reason,
            message,
            last_transition: entry.optional_time("lastTransitionTime")?,
            last_heartbeat: if heartbeat.is_some() { heartbeat } else { entry.optional_time("lastProbeTime")? },
        })
    }
}

/// Whether the message of such a condition has only names, numbers and a controller's own words. Others can quote a Secret or
/// a command line. What is not read reaches no snapshot, record or message.
fn has_safe_message(kind: &str, reason: &str) -> bool {
    match kind {
        // The scheduler's for a pod, and Longhorn's for a replica. Longhorn's older releases use lower case.
        "PodScheduled" | "Scheduled" | "scheduled" => true,
        "DisruptionAllowed" => reason == "SyncFailed",
        // Those about other metrics quote an adapter.
        "ScalingActive" | "AbleToScale" => matches!(
            reason,
            "FailedGetResourceMetric" | "FailedGetContainerResourceMetric" | "FailedGetScale" | "ScalingDisabled"
        ),
        _ => false,
    }
}

impl LabelSelector {
    /// Reads a selector object.
    /// Fails if a field has the wrong type or an operator is none of In, NotIn, Exists, DoesNotExist.
    pub fn decode(selector: &Fields<'_>) -> Result<Self, Malformed> {
        Self::read(selector, &[])
    }

    /// Reads the label expressions of a node selector term, which can also compare numbers.
    pub(super) fn of_node_term(term: &Fields<'_>) -> Result<Self, Malformed> {
        Self::read(term, &["Gt", "Lt"])
    }

    fn read(selector: &Fields<'_>, more_operators: &[&str]) -> Result<Self, Malformed> {
        let mut expressions = Vec::new();
        for expression in selector.objects("matchExpressions")? {
            let operator = expression.str("operator")?;
            if !["In", "NotIn", "Exists", "DoesNotExist"].contains(&operator) && !more_operators.contains(&operator) {
                return Err(expression
                    .malformed("operator", format!("is `{operator}`, expected In, NotIn, Exists or DoesNotExist")));
            }
            expressions.push((expression.str("key")?.to_owned(), operator.to_owned(), expression.strings("values")?));
        }
        Ok(Self { match_labels: selector.string_map("matchLabels")?.into(), expressions })
    }
}
