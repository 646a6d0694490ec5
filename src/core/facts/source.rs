//! The table of what maint reads: rights, freshness and dumps follow from it.

use serde_json::Value;

use super::{Fields, Item, Malformed, SOURCES};
use crate::api::SourceId;

/// A kind that is listed: its row of the table and its decoder.
pub trait Source: Sized + Clone + Send + 'static {
    /// The row.
    const SPEC: SourceSpec;
    /// What an object is called that cannot be understood: its kind, unless the decoder serves several.
    const DISPLAY_NAME: &'static str = Self::SPEC.kind;

    /// Decodes one object.
    ///
    /// # Errors
    /// If a field that a gate reads is missing or has the wrong type.
    fn decode(root: &Fields<'_>) -> Result<Self, Malformed>;

    /// Decodes one object of a list; what cannot be understood is kept by name.
    fn item(value: &Value) -> Item<Self> {
        let object = object_name(Self::DISPLAY_NAME, value);
        match Fields::root(&object, value).and_then(|root| Self::decode(&root)) {
            Ok(fact) => Item::Good(fact),
            Err(malformed) => Item::Malformed(malformed),
        }
    }
}

/// `Kind namespace/name`, as far as the document tells.
pub(super) fn object_name(kind: &str, value: &Value) -> String {
    let part = |key: &str| value.get("metadata").and_then(|metadata| metadata.get(key)).and_then(Value::as_str);
    match (part("namespace"), part("name")) {
        (Some(namespace), Some(name)) => format!("{kind} {namespace}/{name}"),
        (None, Some(name)) => format!("{kind} {name}"),
        _ => format!("{kind} without a name"),
    }
}

/// One row: where a fact comes from and how old it may be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SourceSpec {
    /// Its id.
    pub id: SourceId,
    /// API group; empty for core.
    pub group: &'static str,
    /// API version.
    pub version: &'static str,
    /// Kind, as in dumps.
    pub kind: &'static str,
    /// Plural name, as in paths and rights.
    pub resource: &'static str,
    /// Where to list.
    pub namespaces: Namespaces,
    /// A label selector for live lists; dumps are filtered by the gate anyway.
    pub label_selector: Option<&'static str>,
    /// Oldest answer that a decision may rest on, in seconds.
    pub max_age_seconds: i64,
    /// Whether the kind is built in (a dump without a file for it is unknown) or comes with a CRD.
    pub built_in: bool,
}

/// Where a kind is listed. The names are resolved from the settings, since namespaces can be configured.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Namespaces {
    /// Cluster-scoped, or across all namespaces.
    All,
    /// Exactly these.
    These(&'static [&'static str]),
    /// The namespace of the DNS Service (`[coredns] namespace`).
    Dns,
    /// The namespace of the DNS Service and `default`, where Service `kubernetes` lives.
    DnsAndDefault,
    /// Longhorn's (`[longhorn] namespace`).
    Longhorn,
    /// maint's own.
    Own,
    /// All, for one node: `spec.nodeName=<target>`; every pod of the cluster where none is named.
    OnTarget,
    /// All, for pods that no node was found for: `spec.nodeName=` and `status.phase=Pending`; every pod of a dump.
    Unscheduled,
    /// The namespaces of the pods that act on nodes (`[action.pod] namespace`, `[kured.sentinel] namespace`). Only a
    /// run asks.
    Actions,
    /// Those of the DaemonSets that run kured, with their own selectors.
    OfKured,
    /// Those of the DaemonSets that run network agents, with their own selectors.
    OfNetworkAgents,
}

/// How the observer lists a source in a live cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LiveRead {
    /// In the namespaces of its spec, concurrently with the other direct sources.
    Direct,
    /// After all other sources, limited to what [`crate::gates::follow_up::selections`] returns.
    FollowUp,
    /// By dedicated code in the observer, because the request depends on another source.
    Dependent,
}

/// Whether a dump is expected to contain a source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InDump {
    /// A dump without it is incomplete (decision 0006).
    Required,
    /// Dumps saved for release 0.1.0 do not contain it. A dump without its kind yields `NotAsked`.
    Optional,
    /// Only a run reads it.
    Never,
}

/// The row of a listed source; none for what is probed (`api-servers`, `matrix`).
#[must_use]
pub fn spec_of(id: SourceId) -> Option<&'static SourceSpec> {
    SOURCES.iter().find(|spec| spec.id == id)
}
