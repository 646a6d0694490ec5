//! The table of sources that maint reads. RBAC rules, freshness limits and dumps are derived from it.

use serde_json::Value;

use super::{Fields, Item, Malformed, SOURCES};
use crate::api::SourceId;
use crate::config::Settings;

/// A kind that maint lists, with its table entry and its decoder.
pub trait Source: Sized + Clone + Send + 'static {
    /// The entry in the source table.
    const SPEC: SourceSpec;
    /// The name for a malformed object in messages. It is the kind, unless the decoder handles several kinds.
    const DISPLAY_NAME: &'static str = Self::SPEC.kind;

    /// Decodes one object.
    /// Fails if a field that a gate reads is missing or has the wrong type.
    fn decode(root: &Fields<'_>) -> Result<Self, Malformed>;

    /// Decodes one list item. A malformed item is retained with its name.
    fn item(value: &Value) -> Item<Self> {
        match Fields::root(Self::DISPLAY_NAME, value).and_then(|root| Self::decode(&root)) {
            Ok(fact) => Item::Valid(fact),
            Err(malformed) => Item::Malformed(malformed),
        }
    }
}

/// Where a fact comes from and how old it may be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SourceSpec {
    /// The source ID.
    pub id: SourceId,
    /// API group; empty for core.
    pub group: &'static str,
    /// API version.
    pub version: &'static str,
    /// Kind, as in dumps.
    pub kind: &'static str,
    /// Plural resource name, as in API paths and RBAC rules.
    pub resource: &'static str,
    /// Where to list.
    pub namespaces: Namespaces,
    /// A label selector for live lists. The gates filter dumps themselves.
    pub label_selector: Option<&'static str>,
    /// Maximum age of the data behind a decision, in seconds.
    pub max_age_seconds: i64,
    /// Whether the kind is built in rather than defined by a CRD. A built-in kind that is missing from a dump is
    /// unknown.
    pub built_in: bool,
}

impl SourceSpec {
    /// Whether both sources list the same kind.
    pub fn is_same_kind(&self, other: &Self) -> bool {
        self.kind == other.kind && self.group == other.group
    }

    /// The `apiVersion` of the objects.
    pub fn api_version(&self) -> String {
        if self.group.is_empty() { self.version.to_owned() } else { format!("{}/{}", self.group, self.version) }
    }

    /// Whether the source only improves a warning, so that nothing waits long for it or fails without it.
    pub const fn is_best_effort(&self) -> bool {
        matches!(self.id, SourceId::NodeMetrics | SourceId::PodMetrics)
    }

    /// The only name that a live list selects. RBAC can then restrict the `list` permission to that name.
    pub const fn only_name(&self) -> Option<&'static [&'static str; 1]> {
        match self.id {
            SourceId::CiliumConfig => Some(&[super::CiliumConfig::NAME]),
            _ => None,
        }
    }
}

/// The namespaces in which a kind is listed. Configurable names are resolved from the settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Namespaces {
    /// Cluster-scoped, or across all namespaces.
    All,
    /// A fixed list of namespaces.
    These(&'static [&'static str]),
    /// The namespace of the DNS Service (`[coredns] namespace`).
    Dns,
    /// The namespace of the DNS Service and `default`, where Service `kubernetes` lives.
    DnsAndDefault,
    /// The Longhorn namespace (`[longhorn] namespace`).
    Longhorn,
    /// The namespace of maint.
    Own,
    /// All namespaces, filtered by `spec.nodeName=<target>`. Without a target, every pod in the cluster.
    OnTarget,
    /// All namespaces, filtered by `spec.nodeName=` and `status.phase=Pending`. In a dump, every pod.
    Unscheduled,
    /// The namespaces of the pods that act on nodes (`[action.pod] namespace`, `[kured.sentinel] namespace`). Queried
    /// only during a run.
    Actions,
    /// The namespaces of the kured DaemonSets, filtered by their selectors.
    OfKured,
    /// The namespaces of the network agent DaemonSets, filtered by their selectors.
    OfNetworkAgents,
}

impl Namespaces {
    /// The names of the namespaces, or `None` if the settings do not limit them.
    pub fn names(self, settings: &Settings) -> Option<Vec<&str>> {
        match self {
            Self::All | Self::OnTarget | Self::Unscheduled | Self::OfKured | Self::OfNetworkAgents => None,
            Self::These(names) => Some(names.to_vec()),
            Self::Dns => Some(vec![&settings.coredns.namespace]),
            Self::DnsAndDefault => Some(vec![&settings.coredns.namespace, "default"]),
            Self::Longhorn => Some(vec![&settings.longhorn.namespace]),
            Self::Own => Some(vec![&settings.namespace]),
            Self::Actions => Some(vec![&settings.action.pod.namespace, &settings.kured.sentinel.namespace]),
        }
    }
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

/// Returns the spec of a listed source, or `None` for a probed one (`api-servers`, `matrix`).
pub fn spec_of(id: SourceId) -> Option<&'static SourceSpec> {
    SOURCES.iter().find(|spec| spec.id == id)
}
