//! Reads the cluster into facts: paginated lists, the readiness of each API server, and the matrix.
//!
//! A failing source does not affect the others, and only a 429 is retried here. Each fact is timestamped before its
//! first request, so it never appears newer than it is.

mod agents;
mod alerts;
mod api_servers;
pub mod custom;
mod expected;
mod history;
pub mod installation;
mod list;
mod reader;
mod shared;
mod slots;
mod snapshot;
mod trust;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use maint_core::api::SourceId;
use maint_core::config::Settings;
use maint_core::facts::log_pod::{LogPod, Logs};
use maint_core::facts::network;
use maint_core::facts::{
    Facts, KuredPod, LiveRead, MaintenanceReport, MaintenanceSummary, Namespaces, Node, Observation, Pod, Source as _,
};
use maint_core::gates::follow_up;
use maint_core::kured;
use maint_core::matrix::{Matrix, Probe};
use maint_core::state::QueryResults;
use maint_core::state::trust::Stage;
use tokio::sync::Semaphore;

use crate::client::{AccessOptions, ClientError, Fetch, HttpFetch, connect};
use crate::execute::KubeCalls;
use crate::ports::{AnyList, Observe, Reader, Servers, UNFINISHED, Wanted, erased, items_of, typed};
use crate::probe::{ProbeServers, Prober};
use crate::runtime::Clock;
use list::{ListRequest, NodeFilter};
use slots::Slot;

pub(crate) use api_servers::{READYZ_LIMIT, readyz, recheck_server};
pub use api_servers::{ServerClient, check_servers};
pub use expected::{ExpectedServer, Origin, expected};
pub use history::History;
pub use reader::{KubeReader, PAGE_LIMIT, was_unauthorized};
pub use shared::{Freshness, Mark, SharedReads, Sharing};
pub(crate) use trust::Trust;

/// Number of sources read concurrently.
const CONCURRENT_SOURCES: usize = 8;
/// The lists that the probes depend on are read again if the sweep took longer than this many seconds.
const REUSE_SECONDS: u64 = 5;
/// The same threshold for API server readiness and custom gates, which cost more and may be older.
const LONG_SWEEP_SECONDS: u64 = 30;

/// Reads a live or simulated cluster.
pub struct Observer {
    reader: Box<dyn Reader>,
    servers: Box<dyn Servers>,
    settings: Arc<Settings>,
    clock: Clock,
    prober: Prober,
    fetch: Box<dyn Fetch>,
    /// The leader's results, which replace all requests outside the Kubernetes API.
    results: Option<QueryResults>,
    history: Arc<History>,
    trust: Trust,
}

impl Observer {
    /// Creates an observer. Reuse it, because its prober remembers which paths hung.
    pub fn new(
        reader: impl Reader + 'static,
        servers: impl Servers + 'static,
        settings: Arc<Settings>,
        clock: Clock,
    ) -> Self {
        let prober = Prober::with_period(clock.clone(), settings.matrix.period());
        Self {
            reader: Box::new(reader),
            servers: Box::new(servers),
            settings,
            trust: Trust::new(clock.clone()),
            clock,
            prober,
            fetch: Box::new(HttpFetch::default()),
            results: None,
            history: Arc::default(),
        }
    }

    /// Uses the leader's results, if given, in place of requests outside the Kubernetes API.
    #[must_use]
    pub fn with_results(self, results: Option<QueryResults>) -> Self {
        Self { results, ..self }
    }

    /// Replaces the client for requests outside the Kubernetes API.
    #[must_use]
    pub fn with_fetch(self, fetch: impl Fetch) -> Self {
        Self { fetch: Box::new(fetch), ..self }
    }

    /// Shares a history with other observers of the same cluster, so that it is scanned only once.
    #[must_use]
    pub fn with_history(self, history: Arc<History>) -> Self {
        Self { history, ..self }
    }

    /// What the observer remembers of a long history.
    pub fn history(&self) -> &History {
        &self.history
    }

    /// Connects to a live cluster and sends one cheap request, so that an unreachable cluster causes one clear error.
    ///
    /// # Errors
    /// As for [`connect`].
    pub async fn connect(options: &AccessOptions, settings: Arc<Settings>, clock: Clock) -> Result<Self, ClientError> {
        let (access, client) = connect(options, &clock).await?;
        let calls = KubeCalls::new(client.clone(), clock.clone());
        let servers = ProbeServers::new(&access, &options.probe, calls, &settings.namespace);
        let reader = KubeReader::new(client, clock.clone());
        Ok(Self::new(reader, servers, settings, clock))
    }

    /// Describes the context and the server for display.
    pub fn source(&self) -> String {
        self.servers.source()
    }

    /// Returns the remaining initial delay of the `pod-log` probe, if any. The matrix is unknown until it ends.
    pub fn first_probe_in(&self) -> Option<Duration> {
        self.prober.first_probe_in()
    }

    /// Reads one list.
    async fn list(&self, request: ListRequest<'_>, sharing: Option<&Sharing<'_>>) -> AnyList {
        let ListRequest { spec, filter, .. } = request;
        let selection = match filter.target {
            Some(node) if spec.namespaces == Namespaces::OnTarget => vec![(String::new(), node.to_owned())],
            _ => Vec::new(),
        };
        let read = Box::pin(list::read(&*self.reader, &self.clock, &self.settings, request));
        shared::list(sharing, &*self.reader, spec, selection, read).await
    }

    /// Reads the Maintenances. With `may_omit`, only the unfinished ones while a long history has not been scanned.
    async fn runs(&self, sharing: Option<&Sharing<'_>>, may_omit: bool) -> AnyList {
        let (reader, Self { clock, history, .. }, spec) = (&*self.reader, self, &MaintenanceSummary::SPEC);
        let omits = || may_omit && history.is_missing();
        if !omits() {
            let read = Box::pin(history.runs(reader, clock).map(erased));
            let listed = shared::list(sharing, reader, spec, Vec::new(), read).await;
            if listed.known().is_some() || !omits() {
                return listed;
            }
        }
        // The selection keeps this result from the steps that need the finished runs.
        let selection = vec![(String::new(), UNFINISHED.to_owned())];
        let read = Box::pin(list::read_by_fields::<MaintenanceSummary>(reader, clock, UNFINISHED).map(erased));
        shared::list(sharing, reader, spec, selection, read).await
    }

    /// Reads the reports. With `may_omit`, only if they are few.
    async fn reports(&self, sharing: Option<&Sharing<'_>>, may_omit: bool) -> AnyList {
        let (reader, Self { clock, history, .. }) = (&*self.reader, self);
        let omits = || may_omit && history.has_many_reports();
        if omits() {
            return Observation::NotQueried;
        }
        let read = Box::pin(history.reports(reader, clock, may_omit).map(erased));
        let listed = shared::list(sharing, reader, &MaintenanceReport::SPEC, Vec::new(), read).await;
        if omits() { Observation::NotQueried } else { listed }
    }

    /// Reads `sources` into the facts and leaves the other facts unchanged.
    async fn lists(
        &self,
        sources: &BTreeSet<SourceId>,
        filter: NodeFilter<'_>,
        sharing: Option<&Sharing<'_>>,
        facts: &mut Facts,
    ) {
        let permits = &Semaphore::new(CONCURRENT_SOURCES);
        let may_omit = filter.this_node_only || sharing.is_some_and(Sharing::has_started);
        let mut reads: Vec<BoxFuture<'_, ()>> = Vec::new();
        for Slot { spec, new, list } in slots::for_facts(facts, LiveRead::Direct, &|id| sources.contains(&id)) {
            reads.push(Box::pin(async move {
                // The semaphore is never closed. The source would be read even without a permit.
                let _permit = permits.acquire().await.ok();
                list.set(match spec.id {
                    SourceId::Maintenances => Box::pin(self.runs(sharing, may_omit)).await,
                    SourceId::MaintenanceReports => Box::pin(self.reports(sharing, may_omit)).await,
                    _ => self.list(ListRequest { spec, new, filter }, sharing).await,
                });
            }));
        }
        join_in_order(reads).await;
    }

    /// Reads the lists whose selectors depend on other facts.
    async fn follow_up(&self, sources: &BTreeSet<SourceId>, sharing: Option<&Sharing<'_>>, facts: &mut Facts) {
        let (reader, clock) = (&*self.reader, &self.clock);
        let mut unread = follow_up::with_implied(sources);
        for round in 0..follow_up::ROUNDS {
            let due = unread.iter().filter(|id| follow_up::is_due(**id, round));
            let selections = due.map(|id| (*id, follow_up::selections(*id, facts, &self.settings)));
            let mut selections: BTreeMap<_, _> = selections.filter(|(_, selected)| !selected.is_empty()).collect();
            unread.retain(|id| !selections.contains_key(id));

            let mut reads: Vec<BoxFuture<'_, ()>> = Vec::new();
            let slots = slots::for_facts(facts, LiveRead::FollowUp, &|id| selections.contains_key(&id));
            for Slot { spec, new, list } in slots {
                let selected = selections.remove(&spec.id).unwrap_or_default();
                reads.push(Box::pin(async move {
                    let read = Box::pin(list::read_selected(reader, clock, spec, new, &selected));
                    list.set(shared::list(sharing, reader, spec, selected.clone(), read).await);
                }));
            }
            join_in_order(reads).await;
        }
        self.separate(Stage::Operators, facts).await;
    }

    /// Separates look-alikes from components.
    async fn separate(&self, stage: Stage, facts: &mut Facts) {
        Box::pin(self.trust.separate(&*self.reader, &self.settings, stage, facts)).await;
    }

    /// Checks the expected API servers, and sweeps the matrix if requested.
    async fn probe(&self, wanted: &Wanted, sharing: Option<&Sharing<'_>>, facts: &mut Facts) {
        let at = self.clock.now();
        let expected = match expected(facts, &self.settings) {
            Ok(expected) => expected,
            Err((kind, detail)) => {
                facts.api_servers = Observation::Failed { kind, detail: detail.clone(), at };
                if wanted.sources.contains(&SourceId::Matrix) {
                    facts.matrix = Observation::Failed { kind, detail, at };
                }
                return;
            }
        };
        let mut selection: Vec<list::Selected> =
            expected.iter().map(|server| (server.name.clone(), server.address.clone().unwrap_or_default())).collect();
        let check = Box::pin(async { (check_servers(&*self.servers, &self.clock, expected).await, at) });
        let (checked, at) = shared::probe(sharing, SourceId::ApiServers, selection.clone(), check).await;
        if wanted.sources.contains(&SourceId::Matrix) {
            let nodes = expected::node_names(facts);
            let is_large = checked.len().saturating_mul(nodes.len()) > self.settings.matrix.full_matrix_limit;
            let target = if is_large && !wanted.all_paths { wanted.target.as_deref() } else { None };
            let columns = BuildHasherDefault::<DefaultHasher>::default().hash_one(&nodes);
            selection.push((target.unwrap_or_default().to_owned(), columns.to_string()));
            let sweep = Box::pin(self.sweep(&checked, &nodes, target, facts));
            let started = self.clock.instant();
            let mut matrix = shared::probe(sharing, SourceId::Matrix, selection, sweep).await;
            // A worker that no API server reaches excuses the target's own path to it. That needs current verdicts.
            if let Some(known) = matrix.known()
                && let Some(own) =
                    checked.iter().find(|own| own.server.node.is_some() && own.server.node == wanted.target)
                && self.prober.expire_excuses(known, &own.server.name, self.tolerable_workers(facts), started)
            {
                matrix = Box::pin(self.sweep(&checked, &nodes, target, facts)).await;
            }
            facts.matrix = matrix;
        }
        let value = checked.into_iter().map(|server| server.server).collect();
        facts.api_servers = Observation::Known { value, at };
    }

    /// The workers that only the probes can show to have failed, if the limits can tolerate a failed worker.
    fn tolerable_workers(&self, facts: &Facts) -> BTreeSet<String> {
        let tolerates = self.settings.is_parallel();
        let workers =
            facts.nodes.valid().filter(|node| tolerates && !node.is_down() && !node.is_server(&self.settings));
        workers.map(|node| node.metadata.name.clone()).collect()
    }

    /// Sweeps the matrix with the configured probe.
    async fn sweep(
        &self,
        servers: &[ServerClient],
        nodes: &[String],
        target: Option<&str>,
        facts: &Facts,
    ) -> Observation<Matrix> {
        let settings = &self.settings.matrix;
        if settings.probe == Probe::NodeProxy {
            return self.prober.sweep(servers, nodes, target, settings.full_matrix_limit).await;
        }
        let namespace = [(settings.pod_log_namespace.clone(), String::new())];
        let pods = list::read_selected(&*self.reader, &self.clock, &LogPod::SPEC, items_of::<LogPod>, &namespace).await;
        let pods = typed(pods);
        if let Observation::Failed { kind, detail, at } = pods {
            return Observation::Failed { kind, detail: format!("probe pod-log: {detail}"), at };
        }
        let logs = Logs::choose(&settings.pod_log_namespace, &pods, &facts.nodes);
        self.prober.sweep_with_logs(Some(&logs), servers, nodes, target, settings.full_matrix_limit).await
    }

    /// Scans a long history before the other reads, which would otherwise be stale when it ends.
    async fn read(&self, wanted: &Wanted, sharing: Option<&Sharing<'_>>) -> Facts {
        let needs_history =
            wanted.sources.contains(&SourceId::Maintenances) && !sharing.is_some_and(Sharing::has_started);
        let prepare = || Box::pin(self.history.prepare(&*self.reader, &self.clock, &self.settings, sharing.is_none()));
        let was_long = self.history.is_long();
        if needs_history && was_long {
            prepare().await;
        }
        let facts = Box::pin(self.read_once(wanted, sharing)).await;
        if !needs_history || was_long || !self.history.is_long() {
            return facts;
        }
        drop(facts);
        prepare().await;
        if let Some(sharing) = sharing {
            sharing.invalidate(SourceId::Maintenances);
        }
        Box::pin(self.read_once(wanted, sharing)).await
    }

    async fn read_once(&self, wanted: &Wanted, sharing: Option<&Sharing<'_>>) -> Facts {
        // Custom gates go first, so that a slow external server does not age the cluster facts.
        let mut facts = Facts { custom: Box::pin(self.custom(wanted)).await, ..Facts::default() };
        let mut sources = wanted.with_dependencies();
        if wanted.needs_probes() {
            let started = self.clock.instant();
            let first = Wanted::PROBE_SOURCES.iter().copied().collect();
            self.lists(&first, NodeFilter::default(), sharing, &mut facts).await;
            Box::pin(self.probe(wanted, sharing, &mut facts)).await;
            if self.clock.instant().duration_since(started) > Duration::from_secs(LONG_SWEEP_SECONDS) {
                facts.custom = Box::pin(self.custom(wanted)).await;
                Box::pin(self.probe(&Wanted::default(), sharing, &mut facts)).await;
            }
            if self.clock.instant().duration_since(started) <= Duration::from_secs(REUSE_SECONDS) {
                sources.retain(|source| !first.contains(source));
            }
        }
        if let Some(results) = &self.results {
            sources.retain(|source| !matches!(source, SourceId::Alerts | SourceId::KuredAlerts));
            results.apply(&mut facts, &self.settings, self.clock.now());
        }
        if sources.remove(&SourceId::Alerts) {
            let config = &self.settings.alerts;
            facts.alerts =
                alerts::read(&*self.fetch, &self.clock, config.endpoint(), &config.auth, config.silences_api()).await;
        }
        if sources.remove(&SourceId::KuredAlerts) {
            let config = &self.settings.kured;
            facts.kured_alerts = alerts::read(&*self.fetch, &self.clock, config.endpoint(), &config.auth, None).await;
        }
        let of_kured = sources.remove(&SourceId::KuredPods);
        let of_network = sources.remove(&SourceId::NetworkAgentPods);
        let cnpg = sources.remove(&SourceId::CnpgPods);
        let filter = NodeFilter { target: wanted.target.as_deref(), this_node_only: false };
        self.lists(&sources, filter, sharing, &mut facts).await;
        self.separate(Stage::Components, &mut facts).await;
        let (reader, clock) = (&*self.reader, &self.clock);
        if of_kured {
            let selectors = kured::pod_selectors(&facts.daemon_sets);
            let spec = &KuredPod::SPEC;
            facts.kured_pods =
                agents::read(reader, clock, sharing, spec, selectors, |pod: &KuredPod| &pod.metadata).await;
        }
        if of_network {
            let selectors = network::pod_selectors(&facts.daemon_sets);
            let spec = &Pod::NETWORK_AGENTS;
            facts.network_agent_pods =
                agents::read(reader, clock, sharing, spec, selectors, |pod: &Pod| &pod.metadata).await;
        }
        // List CloudNativePG pods only if a CloudNativePG cluster exists.
        if cnpg && facts.cnpg_clusters.known().is_some_and(|clusters| !clusters.is_empty()) {
            facts.cnpg_pods = typed(self.list(ListRequest::for_source::<Pod>(&Pod::CNPG, filter), sharing).await);
        }
        Box::pin(self.follow_up(&sources, sharing, &mut facts)).await;
        facts
    }
}

#[async_trait]
impl Observe for Observer {
    async fn observe(&self, wanted: &Wanted) -> Facts {
        self.read(wanted, None).await
    }

    async fn observe_shared(&self, wanted: &Wanted, sharing: &Sharing<'_>) -> Facts {
        let mut facts = self.read(wanted, Some(sharing)).await;
        // The target's cordon, boot ID and resourceVersion must be from this step.
        if let Some(node) = wanted.target.as_deref()
            && sharing.has_reused(SourceId::Nodes)
        {
            let filter = NodeFilter { target: Some(node), this_node_only: true };
            let nodes = typed(self.list(ListRequest::for_source::<Node>(&Node::SPEC, filter), None).await);
            facts.overlay(Facts { nodes, ..Facts::default() }, node);
        }
        facts
    }

    async fn observe_around(&self, wanted: &Wanted) -> Facts {
        let dependent = [
            SourceId::KuredPods,
            SourceId::CnpgPods,
            SourceId::NetworkAgentPods,
            SourceId::Alerts,
            SourceId::KuredAlerts,
        ];
        if wanted.needs_probes() || dependent.iter().any(|source| wanted.sources.contains(source)) {
            // These sources depend on all nodes, on other lists, or on servers outside the API.
            return self.observe(wanted).await;
        }
        let mut facts = Facts::default();
        let filter = NodeFilter { target: wanted.target.as_deref(), this_node_only: true };
        self.lists(&wanted.sources, filter, None, &mut facts).await;
        self.separate(Stage::Components, &mut facts).await;
        self.follow_up(&wanted.sources, None, &mut facts).await;
        facts
    }

    fn start_term(&self) {
        self.history.start_term();
    }

    fn track_run(&self, name: &str) {
        self.history.track(name);
    }
}

/// Runs the reads concurrently and always polls them in the same order, so that the order of requests is
/// deterministic. `join_all` does not guarantee this for long lists.
async fn join_in_order(mut reads: Vec<BoxFuture<'_, ()>>) {
    std::future::poll_fn(|context| {
        reads.retain_mut(|read| read.as_mut().poll(context).is_pending());
        if reads.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

#[cfg(test)]
mod tests;
