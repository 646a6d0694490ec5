//! Responds to the query that kured sends before a reboot. Every replica responds within a second, even if its
//! dependencies are slow or down.
//!
//! A refusal may come from the cache, but a grant requires reading the cluster during the same request, and a timeout
//! is a refusal. Writes that result from a query (a reboot request, an annotation) run in the background through
//! `Requests`, which needs no lease and cannot cordon a node.

mod cache;
mod port;
mod routes;
#[cfg(test)]
mod tests;

use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::names::ANNOTATION_LAST_QUERY;
use maint_core::api::v1alpha1::Maintenance;
use maint_core::api::{Phase, QueryOrigin};
use maint_core::config::Settings;
use maint_core::facts::Observation;
use maint_core::kured::metrics::reboot_required;
use maint_core::kured::query::{self, KuredQuery};
use maint_core::kured::response::{QueryDecision, Reply};
use maint_core::kured::{filters_alerts, request};
use maint_core::mutant;
use serde_json::Value;
use tokio::sync::Semaphore;

use crate::runtime::{Env, Instant};

pub use crate::client::{Fetch, HttpFetch};
pub use port::{ApiQueryPort, NodeMaintenances, QueryPort, QuerySnapshot};
pub use routes::{Peer, routes};

use cache::{Admission, QueryCache};

/// The time limit for a response. kured's client has no timeout, so a late response would stall its loop.
pub const BUDGET: Duration = Duration::from_millis(800);
/// The timeout for reading kured's own metrics, which happens in the background.
const METRICS_TIMEOUT: Duration = Duration::from_millis(300);
/// The timeout for the writes that result from a query.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_CONCURRENT_READS: usize = 32;
const MAX_CONCURRENT_WRITES: usize = 8;
/// The maximum length of a node name, which is a DNS subdomain.
const NAME_LIMIT: usize = 253;

/// Handles kured's queries.
pub struct QueryHandler {
    port: Box<dyn QueryPort>,
    fetch: Box<dyn Fetch>,
    settings: Arc<Settings>,
    env: Env,
    cache: Mutex<QueryCache>,
    read_permits: Semaphore,
    write_permits: Arc<Semaphore>,
    /// Whether any kured may filter alerts by name. Assumed true until the DaemonSets have been read.
    filtered: AtomicBool,
}

impl QueryHandler {
    /// Creates the handler. A process needs only one.
    pub fn new(port: impl QueryPort, fetch: impl Fetch, settings: Arc<Settings>, env: Env) -> Arc<Self> {
        Arc::new(Self {
            port: Box::new(port),
            fetch: Box::new(fetch),
            settings,
            env,
            cache: Mutex::default(),
            read_permits: Semaphore::new(MAX_CONCURRENT_READS),
            write_permits: Arc::new(Semaphore::new(MAX_CONCURRENT_WRITES)),
            filtered: AtomicBool::new(true),
        })
    }

    /// Responds within [`BUDGET`] to a query about `node` that came from the address `from`.
    pub async fn respond(self: &Arc<Self>, node: &str, from: Option<IpAddr>) -> Reply {
        let response = self.decide(node, from).await;
        response.reply(self.filtered.load(Ordering::Relaxed), self.env.clock.now())
    }

    /// The last response for each node, for `/status`.
    pub fn status(&self) -> Value {
        self.cache().status()
    }

    async fn decide(self: &Arc<Self>, node: &str, from: Option<IpAddr>) -> QueryDecision {
        if !is_valid_node_name(node) {
            return QueryDecision::error("invalid node name in the path: expected /kured/$(KURED_NODE_ID)");
        }
        // Only the peer address is used, even behind a proxy, because headers can be forged.
        let address = from.map(|address| address.to_canonical().to_string());
        let Ok(_permit) = self.read_permits.try_acquire() else {
            return QueryDecision::deny(format!("too many concurrent queries to check {node}"));
        };
        let started = self.env.clock.instant();
        if let Admission::Cached(response) = self.cache().admit(node, address.as_deref(), started) {
            return response;
        }
        if let Ok(Some(refusal)) = self.env.clock.timeout(BUDGET, self.repeat_refusal(node, started)).await {
            return refusal;
        }
        let left = BUDGET.saturating_sub(self.env.clock.instant().duration_since(started));
        // Boxed, because a future with four concurrent lists is large.
        let evaluated = self.env.clock.timeout(left, Box::pin(self.evaluate(node))).await;
        let at = self.env.clock.now();
        let Ok((response, view)) = evaluated else {
            if self.port.lacked_evidence() {
                self.spawn_snapshot(node.to_owned());
            }
            let response = QueryDecision::deny(format!("the API server did not respond in time for {node}"));
            self.cache().store(node, &response, None, at, started);
            return response;
        };
        let existing = query::node_of(&view.facts, node).ok().map(|found| found.is_some());
        self.cache().store(node, &response, existing, at, started);
        if let Some(version) = self.pending_version(&view.maintenances, &response) {
            self.cache().set_pending(node, version.to_owned(), started);
        }
        if response == QueryDecision::Allow {
            tracing::info!(node, address, "allowed kured to reboot");
        } else {
            tracing::debug!(node, address, answer = response.message(), "refused kured's reboot");
        }
        self.spawn_write(node.to_owned(), address, response.clone(), view);
        response
    }

    /// Repeats a recent refusal after one read instead of four, if the node's request is still pending and unchanged.
    async fn repeat_refusal(&self, node: &str, now: Instant) -> Option<QueryDecision> {
        let (refusal, version) = self.cache().pending_refusal(node, now)?;
        let maintenances = self.port.maintenances(node).await;
        if self.pending_version(&maintenances, &refusal)? != version {
            return None;
        }
        self.cache().repeat(node, self.env.clock.now());
        Some(refusal)
    }

    /// The resourceVersion of the node's only open Maintenance, if it is pending and no query needs to be recorded.
    fn pending_version<'a>(&self, maintenances: &'a NodeMaintenances, response: &QueryDecision) -> Option<&'a str> {
        let mut open = query::tracking_queries(maintenances.as_ref().ok()?);
        let maintenance = open.next().filter(|maintenance| maintenance.phase() == Phase::Pending)?;
        let now = self.env.clock.now();
        if open.next().is_some()
            || has_update(&[maintenance], response, QueryOrigin::Kured, now)
            || has_update(&[maintenance], response, QueryOrigin::Elsewhere, now)
        {
            return None;
        }
        maintenance.metadata.resource_version.as_deref()
    }

    /// Reads the cluster and decides.
    async fn evaluate(&self, node: &str) -> (QueryDecision, QuerySnapshot) {
        let view = self.port.snapshot(node).await;
        if matches!(view.facts.daemon_sets, Observation::Known { .. }) {
            self.filtered.store(filters_alerts(&view.facts), Ordering::Relaxed);
        }
        let maintenances = match &view.maintenances {
            Ok(maintenances) => maintenances,
            Err(why) => return (QueryDecision::error(why), view),
        };
        let response = query::decide(&KuredQuery {
            node,
            facts: &view.facts,
            maintenances,
            settings: &self.settings,
            now: self.env.clock.now(),
        });
        (response, view)
    }

    /// Completes a snapshot in the background, so that a later query need not wait for the evidence.
    fn spawn_snapshot(self: &Arc<Self>, node: String) {
        let Ok(permit) = Arc::clone(&self.write_permits).try_acquire_owned() else { return };
        let this = Arc::clone(self);
        drop(self.env.tasks.spawn(async move {
            let _permit = permit;
            drop(this.env.clock.timeout(WRITE_TIMEOUT, Box::pin(this.port.snapshot(&node))).await);
        }));
    }

    /// Records the query in the background. If too many writes are in progress, the next query records it instead.
    fn spawn_write(
        self: &Arc<Self>,
        node: String,
        address: Option<String>,
        response: QueryDecision,
        view: QuerySnapshot,
    ) {
        let Ok(permit) = Arc::clone(&self.write_permits).try_acquire_owned() else { return };
        if !self.cache().start_write(&node) {
            return;
        }
        let this = Arc::clone(self);
        let clock = self.env.clock.clone();
        drop(self.env.tasks.spawn(async move {
            let _permit = permit;
            let view = this.with_finished(&node, view).await;
            let written = this.write(&node, address.as_deref(), &response, view);
            match Box::pin(clock.timeout(WRITE_TIMEOUT, written)).await {
                Ok(Ok(())) => {}
                Ok(Err(why)) => tracing::info!(node, why, "cannot record kured's query"),
                Err(late) => tracing::info!(node, why = %late, "cannot record kured's query"),
            }
            this.cache().end_write(&node);
        }));
    }

    /// Adds the finished runs that the response did not wait for. A run that was unfinished then stays as it was read,
    /// because the query must not count for a later state.
    async fn with_finished(&self, node: &str, mut view: QuerySnapshot) -> QuerySnapshot {
        let (true, Ok(Some(target)), Ok(runs)) =
            (view.lacks_finished, query::node_of(&view.facts, node), &mut view.maintenances)
        else {
            return view;
        };
        match Box::pin(self.port.finished(target, !runs.is_empty())).await {
            Ok(mut finished) => {
                finished.retain(|run| runs.iter().all(|known| known.name() != run.name()));
                runs.extend(finished);
            }
            Err(why) => view.maintenances = Err(why),
        }
        view
    }

    async fn write(
        &self,
        node: &str,
        address: Option<&str>,
        response: &QueryDecision,
        view: QuerySnapshot,
    ) -> Result<(), String> {
        let QuerySnapshot { mut facts, maintenances, .. } = view;
        let maintenances = maintenances?;
        let now = self.env.clock.now();
        let is_planned = query::active(&maintenances).next().is_some();
        let listening: Vec<&Maintenance> = query::tracking_queries(&maintenances).collect();
        if is_planned
            && !has_update(&listening, response, QueryOrigin::Kured, now)
            && !has_update(&listening, response, QueryOrigin::Elsewhere, now)
        {
            return Ok(());
        }
        facts.target_pods = self.port.pods(node).await;
        let Ok(Some(target)) = query::node_of(&facts, node) else { return Ok(()) };
        let pods = request::kured_pods(&facts)?;
        let source = request::source_of(address, target, &pods);
        let addresses = pods.iter().flat_map(|pod| pod.ips.iter().cloned()).collect();
        self.cache().set_source(node, addresses, source);
        // Read kured's metric only if it can change the result.
        let required = source == QueryOrigin::Elsewhere
            && (!is_planned || has_update(&listening, response, source, now))
            && self.is_reboot_required(node, request::metrics_address(&facts, &pods)).await;
        let query_for =
            |maintenance: &Maintenance| request::query_annotation(maintenance, response, source, required, now);
        for maintenance in &listening {
            if let Some(query) = query_for(maintenance) {
                self.port.record_query(maintenance, &query).await.map_err(|error| error.to_string())?;
            }
        }
        mutant!(IgnoresRequests => return Ok(()));
        if !request::is_confirmed(&pods, source, required) {
            return Ok(());
        }
        if let Some((maintenance, query)) =
            request::held_back_query(target, &maintenances, response, source, required, now)
        {
            return self.port.record_query(maintenance, &query).await.map_err(|error| error.to_string());
        }
        let Some(mut maintenance) = request::maintenance_for_kured(target, &maintenances, now) else { return Ok(()) };
        // With the query in it, gate `kured` can confirm the request before kured's next period.
        let query = query_for(&maintenance).and_then(|query| serde_json::to_string(&query).ok());
        maintenance.metadata.annotations = query.map(|text| [(ANNOTATION_LAST_QUERY.to_owned(), text)].into());
        let created = self.port.create_pending(&maintenance).await.map_err(|error| error.to_string())?;
        if created {
            let name = maintenance.metadata.name.as_deref().unwrap_or_default();
            tracing::info!(node, record = name, "created a reboot request from kured's query");
        }
        Ok(())
    }

    /// Whether kured's metrics at this address have `kured_reboot_required` set to 1.
    async fn is_reboot_required(&self, node: &str, address: Option<SocketAddr>) -> bool {
        let Some(address) = address else { return false };
        match self.env.clock.timeout(METRICS_TIMEOUT, self.fetch.get(&format!("http://{address}/metrics"))).await {
            Ok(Ok((200, body))) => reboot_required(&String::from_utf8_lossy(&body), node) == Some(true),
            _ => false,
        }
    }

    fn cache(&self) -> MutexGuard<'_, QueryCache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether a query from `source` would be recorded in one of the Maintenances, provided that a reboot is required.
fn has_update(maintenances: &[&Maintenance], response: &QueryDecision, source: QueryOrigin, now: Timestamp) -> bool {
    maintenances.iter().any(|maintenance| request::query_annotation(maintenance, response, source, true, now).is_some())
}

/// Whether `text` is a DNS subdomain (RFC 1123), as node names must be. The name comes from the URL and is used in
/// selectors, so anything else is rejected.
fn is_valid_node_name(text: &str) -> bool {
    text.len() <= NAME_LIMIT && text.split('.').all(is_valid_label)
}

/// Whether `label` consists of lowercase letters, digits and inner hyphens.
fn is_valid_label(label: &str) -> bool {
    !label.is_empty()
        && !label.starts_with('-')
        && !label.ends_with('-')
        && label.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-')
}

/// The path that kured queries. The part after the node name is Prometheus' query API.
const PATH: &str = "/kured/{node}/api/v1/query";
