//! Traits through which the engine reads the cluster. Real clients and the simulator implement them.
//!
//! Decisions use [`Observe`], which turns a set of sources into [`Facts`]. Its live implementation builds on [`Reader`]
//! (pages of lists) and [`Servers`] (each API server at its own address). The simulator can skip serialization and still
//! run the production observer. All ports are trait objects, so that the engine is compiled once.

mod items;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use maint_core::api::SourceId;
use maint_core::facts::log_pod::Log;
use maint_core::facts::{Facts, FailureKind, Item, Source, SourceSpec};
use maint_core::matrix::classify::ProbeResult;

use crate::client::ClientError;
use crate::observe::Sharing;
use crate::runtime::Clock;

pub use items::{AnyItems, AnyList, AnyPage, NewItems, items_of};
pub(crate) use items::{erased, typed};

/// The field selector for unfinished Maintenances.
pub const UNFINISHED: &str = "status.phase!=Succeeded,status.phase!=Failed,status.phase!=Cancelled";
/// The page size for complete Maintenances and reports. A Maintenance takes up to 64 KiB, and a response up to 4 MiB.
pub(crate) const FULL_OBJECT_PAGE: u32 = 50;
/// Ends a list of Maintenances or reports that a faulty server continues for ever. etcd cannot hold that many.
pub(crate) const MAX_HISTORY_PAGES: usize = 100_000;

/// Selects what an observation reads.
#[derive(Debug, Clone, Default)]
pub struct Wanted {
    /// The sources to read. All others stay `NotAsked`, except for dependencies (see [`Wanted::with_dependencies`]).
    pub sources: BTreeSet<SourceId>,
    /// The target node. Only its pods are read, and a large matrix is probed only in its column and row. `None` reads
    /// the pods of every node and probes every path.
    pub target: Option<String>,
    /// Probe every path of the matrix even if a target is set.
    pub all_paths: bool,
}

impl Wanted {
    /// The sources that determine the expected API servers and the matrix columns.
    pub const PROBE_SOURCES: &'static [SourceId] =
        &[SourceId::Nodes, SourceId::ConfigMaps, SourceId::EndpointSlices, SourceId::ApiServers];

    /// Returns the sources together with the sources that they depend on.
    pub fn with_dependencies(&self) -> BTreeSet<SourceId> {
        let mut sources = self.sources.clone();
        if self.needs_probes() {
            sources.extend(Self::PROBE_SOURCES);
        }
        if sources.contains(&SourceId::KuredPods) || sources.contains(&SourceId::NetworkAgentPods) {
            // The DaemonSets provide the namespaces and selectors of these pods.
            sources.insert(SourceId::DaemonSets);
        }
        if sources.contains(&SourceId::CnpgPods) {
            // The pods are listed only if a CloudNativePG cluster exists.
            sources.insert(SourceId::CnpgClusters);
        }
        sources
    }

    /// Whether the API servers must be queried at their own addresses.
    pub fn needs_probes(&self) -> bool {
        self.sources.contains(&SourceId::ApiServers) || self.sources.contains(&SourceId::Matrix)
    }
}

/// Reads the cluster. This never fails: a source that cannot be read is `Failed` in the facts.
#[async_trait]
pub trait Observe: Send + Sync {
    /// Reads the most recent state of the wanted sources.
    async fn observe(&self, wanted: &Wanted) -> Facts;

    /// Like [`Observe::observe`], but may use the reads of other steps that `sharing` accepts.
    async fn observe_shared(&self, wanted: &Wanted, _sharing: &Sharing<'_>) -> Facts {
        self.observe(wanted).await
    }

    /// Like [`Observe::observe`], but may read only the target node instead of all nodes. This keeps frequent checks
    /// cheap in large clusters. It may also omit finished runs and reports.
    async fn observe_around(&self, wanted: &Wanted) -> Facts {
        self.observe(wanted).await
    }

    /// Announces that this process has become the leader, and will call [`Observe::track_run`].
    fn start_term(&self);

    /// Announces that the leader works on a run or has changed it, so that the facts show its end.
    fn track_run(&self, name: &str);
}

/// Lists objects page by page.
#[async_trait]
pub trait Reader: Send + Sync {
    /// Reads the most recent state of one page, and decodes each object separately into a list from `new`.
    async fn read_page(&self, request: &PageRequest<'_>, new: NewItems) -> Result<AnyPage, ReadError>;

    /// Returns the API groups that the server lists, or `None` if they are unknown.
    async fn api_groups(&self) -> Option<BTreeSet<String>> {
        None
    }
}

/// Reads one page of a source.
pub async fn list_page<S: Source>(reader: &dyn Reader, request: &PageRequest<'_>) -> Result<Page<S>, ReadError> {
    reader.read_page(request, items_of::<S>).await?.typed()
}

/// A request for one page of a list.
#[derive(Debug, Clone, Copy)]
pub struct PageRequest<'a> {
    /// The kind.
    pub spec: &'a SourceSpec,
    /// The namespace. `None` lists a cluster-scoped kind, or all namespaces.
    pub namespace: Option<&'a str>,
    /// A label selector that overrides the one in `spec`.
    pub label_selector: Option<&'a str>,
    /// A field selector, for example to list the pods of one node.
    pub field_selector: Option<&'a str>,
    /// The continue token of the previous page.
    pub continue_token: Option<&'a str>,
    /// The maximum number of objects per page.
    pub limit: u32,
}

/// A page of a list.
#[derive(Debug)]
pub struct Page<S> {
    /// The objects.
    pub items: Vec<Item<S>>,
    /// The token for the next page, or `None` on the last page.
    pub continue_token: Option<String>,
}

/// Why a page could not be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The API server does not serve the kind.
    #[error("the API server does not serve this kind")]
    Absent,
    /// The continue token expired (410), so a consistent list must be restarted.
    #[error("the continue token expired: {detail}")]
    Expired {
        /// The server's response.
        detail: String,
        /// A token that continues the list at the latest revision.
        rest: Option<String>,
    },
    /// 429: the server is busy, or the kind's storage is initializing because its CRD is new or the server just started.
    #[error("{detail}")]
    Throttled {
        /// The server's response.
        detail: String,
        /// `Retry-After`, or zero.
        retry_after: Duration,
    },
    /// 401 or 403.
    #[error("{0}")]
    Forbidden(String),
    /// The request timed out.
    #[error("{0}")]
    Timeout(String),
    /// A connection or TLS error, or a truncated response.
    #[error("{0}")]
    Transport(String),
    /// A server error, or a response that is not a list.
    #[error("{0}")]
    Server(String),
}

impl ReadError {
    /// The failure kind to record in the facts. `None` for [`ReadError::Absent`], which is not a failure.
    pub const fn kind(&self) -> Option<FailureKind> {
        match self {
            Self::Absent => None,
            Self::Forbidden(_) => Some(FailureKind::Forbidden),
            Self::Timeout(_) => Some(FailureKind::Timeout),
            Self::Transport(_) => Some(FailureKind::Transport),
            Self::Server(_) | Self::Expired { .. } | Self::Throttled { .. } => Some(FailureKind::Server),
        }
    }

    /// The label for metrics and Events.
    pub fn category(&self) -> &'static str {
        self.kind().map_or("absent", FailureKind::as_str)
    }
}

/// Sends matrix probes to one API server.
#[async_trait]
pub trait Probes: Send + Sync {
    /// Sends the request and waits for the response until the request's timeout.
    async fn probe(&self, clock: &Clock, request: ProbeRequest<'_>) -> ProbeReply;
}

/// A probe request to one API server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProbeRequest<'a> {
    /// Checks that the API server is ready.
    Readyz,
    /// Opens a new connection to this node's kubelet.
    FreshDial(&'a str),
    /// Checks the health of this node's kubelet. May reuse an existing connection.
    Healthz(&'a str),
    /// Reads this log from this node's kubelet. May reuse an existing connection.
    PodLog(&'a str, Log<'a>),
}

/// The result of a probe request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProbeReply {
    /// The response, or the reason why there is none.
    pub result: ProbeResult,
    /// The server certificate is trusted but not valid for the address.
    pub wrong_name: bool,
}

/// Builds clients for individual API servers.
pub trait Servers: Send + Sync {
    /// Builds an HTTP/1.1 client for the API server at `host:port`. If the user named the address, the client
    /// verifies the certificate against `tls_server_name` if set, otherwise against the address. Any other server must
    /// prove to be an API server. Each request uses a new connection, because a fresh dial closes its connection
    /// without notice and must not fail on a reused one.
    /// Fails if the address is invalid or the client cannot be built. No request is sent.
    fn client(&self, address: &str, tls_server_name: Option<&str>) -> Result<Arc<dyn Probes>, ClientError>;

    /// Describes where the cluster configuration came from, for messages.
    fn source(&self) -> String {
        String::new()
    }
}
