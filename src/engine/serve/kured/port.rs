//! Cluster access for responding to kured: uncached reads about one node, and two writes that need no lease.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use maint_core::api::LastQuery;
use maint_core::api::names::CONTROL_CONFIG_MAP;
use maint_core::api::v1alpha1::Maintenance as Resource;
use maint_core::config::Settings;
use maint_core::facts::{
    ConfigMap, DaemonSet, Facts, FailureKind, Fields, Item, Listed, MaintenanceSummary, Malformed, Node, Observation,
    Pod, Source, SourceSpec,
};
use maint_core::kured::request::affects_requests;
use maint_core::state::trust::{self, Stage};

use crate::client::retry_throttled;
use crate::execute::WriteError;
use crate::observe::Trust;
use crate::ports::{FULL_OBJECT_PAGE, MAX_HISTORY_PAGES, Page, PageRequest, ReadError, Reader, UNFINISHED, list_page};
use crate::request::Requests;
use crate::runtime::{Clock, Instant};

/// The page size and the maximum number of pages. The time limit of a query normally ends a long list first.
const PAGE: (u32, usize) = (500, 1_000);
/// How long a long list of DaemonSets is replaced by those of kured's namespaces. The leader reads all of them, and
/// gives no grant while it sees another lock.
const NARROWED_FOR: Duration = Duration::from_secs(300);

/// The cluster state that was read for one query.
#[derive(Debug, Clone)]
pub struct QuerySnapshot {
    /// The node (if it exists), the DaemonSets and maint's control ConfigMap.
    pub facts: Facts,
    /// The Maintenances of the node.
    pub maintenances: NodeMaintenances,
    /// The node has too many finished runs to read in time, so they were omitted. They never decide a response.
    pub lacks_finished: bool,
}

/// The Maintenances of a node, or why they are unknown. A single malformed one is an error, because it may be the one
/// that matters.
pub type NodeMaintenances = Result<Vec<Resource>, String>;

/// The reads and writes that handling kured's queries needs.
#[async_trait]
pub trait QueryPort: Send + Sync + 'static {
    /// Reads the most recent state that concerns a node, never from a cache.
    async fn snapshot(&self, node: &str) -> QuerySnapshot;

    /// Whether a snapshot that took too long was finding out which namespaces are trusted. A complete one remembers them.
    fn lacked_evidence(&self) -> bool {
        false
    }

    /// Reads only the Maintenances of a node. The finished ones may be omitted.
    async fn maintenances(&self, node: &str) -> NodeMaintenances;

    /// Reads the finished runs of a node that affect a request or the record of a query, however long that takes. The
    /// successful ones matter only for a new request, and so not while the node `is_planned`.
    async fn finished(&self, node: &Node, is_planned: bool) -> NodeMaintenances;

    /// The pods of a node.
    async fn pods(&self, node: &str) -> Listed<Pod>;

    /// Creates a pending Maintenance. Returns false if the name is taken.
    ///
    /// # Errors
    /// See [`WriteError`].
    async fn create_pending(&self, maintenance: &Resource) -> Result<bool, WriteError>;

    /// Records kured's query in a Maintenance.
    ///
    /// # Errors
    /// See [`WriteError`].
    async fn record_query(&self, maintenance: &Resource, query: &LastQuery) -> Result<(), WriteError>;
}

/// Implements [`QueryPort`] with a [`Reader`] and [`Requests`]. It only lists, because the service has no permission to
/// `get` nodes. A list by name costs the API server a single read.
pub struct ApiQueryPort {
    reader: Box<dyn Reader>,
    requests: Requests,
    clock: Clock,
    settings: Arc<Settings>,
    trust: Trust,
    /// Whether a snapshot is finding out which namespaces are trusted, or was dropped while it did.
    is_separating: AtomicBool,
    /// When more than a page of DaemonSets was last listed, and the namespaces of kured and its locks.
    narrowed: Mutex<Option<(Instant, BTreeSet<String>)>>,
}

impl ApiQueryPort {
    /// Creates a port.
    pub fn new(reader: impl Reader + 'static, requests: Requests, clock: Clock, settings: Arc<Settings>) -> Self {
        let trust = Trust::new(clock.clone());
        Self {
            reader: Box::new(reader),
            requests,
            clock,
            settings,
            trust,
            is_separating: AtomicBool::new(false),
            narrowed: Mutex::default(),
        }
    }

    /// The namespaces to which the list of DaemonSets is limited, if it is.
    fn narrowed(&self) -> Option<BTreeSet<String>> {
        let (at, namespaces) = self.narrowed.lock().unwrap_or_else(PoisonError::into_inner).clone()?;
        (self.clock.instant().duration_since(at) < NARROWED_FOR).then_some(namespaces)
    }

    /// Limits later lists if these separated facts have many DaemonSets, so that tenants cannot delay a response.
    fn narrow(&self, facts: &Facts) {
        if facts.daemon_sets.known().is_some_and(|all| all.len() > PAGE.0 as usize) {
            let namespaces = trust::lock_namespaces(facts);
            *self.narrowed.lock().unwrap_or_else(PoisonError::into_inner) =
                namespaces.map(|namespaces| (self.clock.instant(), namespaces));
        }
    }

    async fn daemon_sets(&self, namespaces: Option<&BTreeSet<String>>) -> Listed<DaemonSet> {
        let Some(namespaces) = namespaces else { return self.list(&DaemonSet::SPEC, None, None).await };
        let (mut all, at) = (Vec::new(), self.clock.now());
        for namespace in namespaces {
            match self.list(&DaemonSet::SPEC, Some(namespace), None).await {
                Observation::Known { value, .. } => all.extend(value),
                unknown => return unknown,
            }
        }
        Observation::Known { value: all, at }
    }

    async fn list<S: Source>(
        &self,
        spec: &SourceSpec,
        namespace: Option<&str>,
        field_selector: Option<&str>,
    ) -> Listed<S> {
        let at = self.clock.now();
        match self.items(spec, namespace, field_selector).await {
            Ok(value) => Observation::Known { value, at },
            Err(ReadError::Absent) => Observation::Absent { at },
            Err(error) => {
                let kind = error.kind().unwrap_or(FailureKind::Server);
                Observation::Failed { kind, detail: error.to_string(), at }
            }
        }
    }

    /// Reads all pages of a list.
    async fn items<S: Source>(
        &self,
        spec: &SourceSpec,
        namespace: Option<&str>,
        field_selector: Option<&str>,
    ) -> Result<Vec<Item<S>>, ReadError> {
        let mut items = Vec::new();
        let mut token: Option<String> = None;
        for _ in 0..PAGE.1 {
            let continue_token = token.as_deref();
            let limit = PAGE.0;
            let request = PageRequest { spec, namespace, field_selector, label_selector: None, continue_token, limit };
            let page = self.page::<S>(&request).await?;
            items.extend(page.items);
            match page.continue_token {
                None => return Ok(items),
                next if next == token => break,
                next => token = next,
            }
            self.is_separating.fetch_or(spec.id == DaemonSet::SPEC.id, Ordering::Relaxed);
        }
        Err(ReadError::Server(format!("the list of {} has too many pages", spec.resource)))
    }

    async fn page<S: Source>(&self, request: &PageRequest<'_>) -> Result<Page<S>, ReadError> {
        retry_throttled(&self.clock, super::BUDGET, || list_page::<S>(&*self.reader, request), early_retry).await
    }

    /// Reads at most `max_pages` of the node's Maintenances that match `phases`. Returns those that `keep` accepts, or
    /// `None` if there are more pages.
    async fn runs(
        &self,
        node: &str,
        phases: Option<&str>,
        max_pages: usize,
        keep: &(dyn Fn(&Resource) -> bool + Sync),
    ) -> Result<Option<Vec<Resource>>, String> {
        let selector = format!("spec.nodeName={node}{}", phases.map_or_default(|phases| format!(",{phases}")));
        let (mut kept, mut token) = (Vec::new(), None::<String>);
        for _ in 0..max_pages {
            let request = PageRequest {
                spec: &FullMaintenance::SPEC,
                namespace: None,
                label_selector: None,
                field_selector: Some(&selector),
                continue_token: token.as_deref(),
                limit: FULL_OBJECT_PAGE,
            };
            let page = self.page(&request).await.map_err(|error| format!("cannot read Maintenances: {error}"))?;
            for item in page.items {
                let run = maintenance(item)?;
                // Filter again in case the server ignores the field selector.
                if run.spec.node_name == node && keep(&run) {
                    kept.push(run);
                }
            }
            match page.continue_token {
                None => return Ok(Some(kept)),
                next if next == token => break,
                next => token = next,
            }
        }
        Ok(None)
    }

    /// The node's Maintenances, and whether the finished ones were omitted.
    async fn current(&self, node: &str) -> (NodeMaintenances, bool) {
        if let Some(all) = self.runs(node, None, 1, &|_| true).await.transpose() {
            return (all, false);
        }
        (self.runs(node, Some(UNFINISHED), PAGE.1, &|_| true).await.and_then(complete), true)
    }
}

/// A starting API server asks for a delay of one second, the least that `Retry-After` can express and more than a
/// response to kured may take. Its cache is usually filled sooner, so such a read is repeated early.
fn early_retry<T>(result: &Result<T, ReadError>) -> Option<Duration> {
    let Err(ReadError::Throttled { retry_after, .. }) = result else { return None };
    Some(retry_after.saturating_sub(Duration::from_secs(1)))
}

/// A complete Maintenance, not only the fields that gates read.
#[derive(Debug, Clone)]
struct FullMaintenance(Box<Resource>);

impl Source for FullMaintenance {
    const SPEC: SourceSpec = MaintenanceSummary::SPEC;

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        root.deserialize().map(Self)
    }
}

fn complete(runs: Option<Vec<Resource>>) -> NodeMaintenances {
    runs.ok_or_else(|| "cannot read Maintenances: the list has too many pages".to_owned())
}

fn maintenance(item: Item<FullMaintenance>) -> Result<Resource, String> {
    match item {
        Item::Valid(FullMaintenance(maintenance)) => Ok(*maintenance),
        Item::Malformed(malformed) => Err(format!("cannot parse a Maintenance: {malformed}")),
    }
}

#[async_trait]
impl QueryPort for ApiQueryPort {
    async fn snapshot(&self, node: &str) -> QuerySnapshot {
        let (of_node, control) = (format!("metadata.name={node}"), format!("metadata.name={CONTROL_CONFIG_MAP}"));
        let mut facts = Facts::default();
        let current;
        let narrowed = self.narrowed();
        (facts.nodes, facts.daemon_sets, facts.config_maps, current) = tokio::join!(
            biased;
            self.list::<Node>(&Node::SPEC, None, Some(&of_node)),
            self.daemon_sets(narrowed.as_ref()),
            self.list::<ConfigMap>(&ConfigMap::SPEC, Some(&self.settings.namespace), Some(&control)),
            self.current(node),
        );
        if facts.shutdown(&self.settings).is_set() {
            // The leader stores the end of a shutdown in its own ConfigMap.
            facts.config_maps = self.list(&ConfigMap::SPEC, Some(&self.settings.namespace), None).await;
        }

        self.is_separating.store(true, Ordering::Relaxed);
        Box::pin(self.trust.separate(&*self.reader, &self.settings, Stage::Kured, &mut facts)).await;
        self.is_separating.store(false, Ordering::Relaxed);
        if narrowed.is_none() {
            self.narrow(&facts);
        }
        QuerySnapshot { facts, maintenances: current.0, lacks_finished: current.1 }
    }

    fn lacked_evidence(&self) -> bool {
        self.is_separating.swap(false, Ordering::Relaxed)
    }

    async fn maintenances(&self, node: &str) -> NodeMaintenances {
        self.current(node).await.0
    }

    async fn finished(&self, node: &Node, is_planned: bool) -> NodeMaintenances {
        let phases = is_planned.then_some("status.phase!=Succeeded");
        self.runs(&node.metadata.name, phases, MAX_HISTORY_PAGES, &|run| {
            run.phase().is_terminal() && affects_requests(node, run)
        })
        .await
        .and_then(complete)
    }

    async fn pods(&self, node: &str) -> Listed<Pod> {
        self.list(&Pod::ON_TARGET, None, Some(&format!("spec.nodeName={node}"))).await
    }

    async fn create_pending(&self, maintenance: &Resource) -> Result<bool, WriteError> {
        self.requests.create_pending(maintenance).await
    }

    async fn record_query(&self, maintenance: &Resource, query: &LastQuery) -> Result<(), WriteError> {
        self.requests.record_query(maintenance, query).await
    }
}
