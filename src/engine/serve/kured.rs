//! kured asks before it reboots, and every replica answers: within a second, whatever else is slow or away.
//!
//! A no may come from memory, a go only from a look at the cluster in the same request; what is not ready in time is a
//! no. A question changes nothing by itself: what is written because of it (a wish, a note in a record) is written
//! beside the answer, through the port of requests, which needs no lease and can touch no node.

mod cache;
mod port;
mod routes;
#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use maint_core::api::QueryOrigin;
use maint_core::api::record::Maintenance;
use maint_core::config::Settings;
use maint_core::facts::{Node, Observation, Pod};
use maint_core::kured::alerts::{Alerts, reboot_required};
use maint_core::kured::query::{self, KuredQuery};
use maint_core::kured::response::{QueryDecision, Reply};
use maint_core::kured::{filters_alerts, request};
use maint_core::mutant;
use serde_json::Value;
use tokio::sync::Semaphore;

use crate::runtime::Env;

pub use crate::client::{Fetch, HttpFetch};
pub use port::{ApiQueryPort, NodeRecords, QueryPort, QuerySnapshot};
pub use routes::{Peer, routes};

use cache::{Admission, QueryCache};

/// How long an answer may take. kured's client has no limit of its own, so that a late answer stops its ticks.
pub const BUDGET: Duration = Duration::from_millis(800);
/// Part of it that a Prometheus behind us may take.
const ALERTS_TIMEOUT: Duration = Duration::from_millis(500);
/// How long kured's own metrics may take; they are asked beside the answer.
const METRICS_TIMEOUT: Duration = Duration::from_millis(300);
/// How long what is written because of a question may take.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// Looks at the cluster at a time.
const MAX_CONCURRENT_READS: usize = 32;
/// Notes on their way at a time.
const MAX_CONCURRENT_WRITES: usize = 8;
/// Default of kured's `--metrics-port`.
const METRICS_PORT: u16 = 8080;
/// Longest name of a node: a DNS subdomain.
const NAME_LIMIT: usize = 253;

/// Answers questions of kured.
pub struct QueryHandler<P, F> {
    port: P,
    fetch: F,
    settings: Arc<Settings>,
    env: Env,
    cache: Mutex<QueryCache>,
    read_permits: Semaphore,
    write_permits: Arc<Semaphore>,
    /// A kured may drop alerts by name; so until the contrary was read.
    filtered: AtomicBool,
}

impl<P: QueryPort, F: Fetch> QueryHandler<P, F> {
    /// One for this process.
    #[must_use]
    pub fn new(port: P, fetch: F, settings: Arc<Settings>, env: Env) -> Arc<Self> {
        Arc::new(Self {
            port,
            fetch,
            settings,
            env,
            cache: Mutex::default(),
            read_permits: Semaphore::new(MAX_CONCURRENT_READS),
            write_permits: Arc::new(Semaphore::new(MAX_CONCURRENT_WRITES)),
            filtered: AtomicBool::new(true),
        })
    }

    /// Answers a question for a node that came from this address, within [`BUDGET`].
    pub async fn respond(self: &Arc<Self>, node: &str, from: Option<IpAddr>) -> Reply {
        let answer = self.decide(node, from).await;
        answer.reply(self.filtered.load(Ordering::Relaxed), self.env.clock.now())
    }

    /// What each node was answered last, for people.
    #[must_use]
    pub fn status(&self) -> Value {
        self.cache().status()
    }

    async fn decide(self: &Arc<Self>, node: &str, from: Option<IpAddr>) -> QueryDecision {
        if !is_valid_node_name(node) {
            return QueryDecision::error("the path names no node: is it /kured/$(KURED_NODE_ID)?");
        }
        // Where a proxy stands between, its address is all that is known: a header could say anything.
        let address = from.map(|address| address.to_canonical().to_string());
        let Ok(_permit) = self.read_permits.try_acquire() else {
            return QueryDecision::deny(format!("too many questions at once to look at {node}"));
        };
        let started = self.env.clock.instant();
        if let Admission::Cached(answer) = self.cache().admit(node, address.as_deref(), started) {
            return answer;
        }
        // Boxed, since the future of four lists at once is large.
        let evaluated = self.env.clock.timeout(BUDGET, Box::pin(self.evaluate(node))).await;
        let at = (self.env.clock.now(), started);
        let Ok((answer, view)) = evaluated else {
            let answer = QueryDecision::deny(format!("the API server did not answer in time for {node}"));
            self.cache().store(node, &answer, None, at);
            return answer;
        };
        let existing = query::node_of(&view.facts, node).ok().map(|found| found.is_some());
        self.cache().store(node, &answer, existing, at);
        if answer == QueryDecision::Allow {
            tracing::info!(node, address, "kured may reboot");
        } else {
            tracing::debug!(node, address, answer = answer.message(), "kured was refused");
        }
        self.spawn_write(node.to_owned(), address, answer.clone(), view);
        answer
    }

    /// Looks at the cluster, and for a go at the Prometheus behind us too.
    async fn evaluate(&self, node: &str) -> (QueryDecision, QuerySnapshot) {
        let view = self.port.snapshot(node).await;
        if matches!(view.facts.daemon_sets, Observation::Known { .. }) {
            self.filtered.store(filters_alerts(&view.facts), Ordering::Relaxed);
        }
        let records = match &view.records {
            Ok(records) => records,
            Err(why) => return (QueryDecision::error(why), view),
        };
        let decide = || {
            query::decide(&KuredQuery {
                node,
                facts: &view.facts,
                records,
                settings: &self.settings,
                mode: self.settings.mode.as_str(),
                now: self.env.clock.now(),
            })
        };
        let mut answer = decide();
        if answer == QueryDecision::Allow {
            let alerts = self.alerts().await;
            // The grant may have ended meanwhile.
            answer = query::apply_alerts(decide(), &alerts);
        }
        (answer, view)
    }

    /// Asked for each go and never before: nothing of it is kept.
    async fn alerts(&self) -> Alerts {
        let base = self.settings.kured.prometheus.trim_end_matches('/');
        if base.is_empty() {
            return Alerts::NotConfigured;
        }
        let url = format!("{base}/api/v1/query?query=ALERTS");
        match self.env.clock.timeout(ALERTS_TIMEOUT, self.fetch.get(&url)).await {
            Ok(Ok((status, body))) => Alerts::parse(status, &body, &self.settings.kured),
            Ok(Err(why)) => Alerts::Failed(format!("Prometheus could not be asked: {why}")),
            Err(late) => Alerts::Failed(format!("Prometheus could not be asked: {late}")),
        }
    }

    /// Writes what comes of a question beside the answer. Where too many are on their way it is left to the next one.
    fn spawn_write(
        self: &Arc<Self>,
        node: String,
        address: Option<String>,
        answer: QueryDecision,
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
            let written = this.write(&node, address.as_deref(), &answer, view);
            match clock.timeout(WRITE_TIMEOUT, written).await {
                Ok(Ok(())) => {}
                Ok(Err(why)) => tracing::info!(node, why, "did not note kured's question"),
                Err(late) => tracing::info!(node, why = %late, "did not note kured's question"),
            }
            this.cache().end_write(&node);
        }));
    }

    async fn write(
        &self,
        node: &str,
        address: Option<&str>,
        answer: &QueryDecision,
        view: QuerySnapshot,
    ) -> Result<(), String> {
        let QuerySnapshot { mut facts, records } = view;
        let records = records?;
        let now = self.env.clock.now();
        let is_planned = query::active(&records).next().is_some();
        let listening: Vec<&Maintenance> = query::tracking_queries(&records).collect();
        let has_update =
            |source| listening.iter().any(|record| request::query_annotation(record, answer, source, now).is_some());
        if is_planned && !has_update(QueryOrigin::Kured) && !has_update(QueryOrigin::Elsewhere) {
            return Ok(());
        }
        facts.target_pods = self.port.pods(node).await;
        let Ok(Some(target)) = query::node_of(&facts, node) else { return Ok(()) };
        let pods = request::kured_pods(&facts)?;
        let source = request::source_of(address, target, &pods);
        let addresses = pods.iter().flat_map(|pod| pod.ips.iter().cloned()).collect();
        self.cache().set_source(node, addresses, source);
        for record in &listening {
            if let Some(query) = request::query_annotation(record, answer, source, now) {
                self.port.record_query(record, &query).await.map_err(|error| error.to_string())?;
            }
        }
        mutant!(ForgetsWishes => return Ok(()));
        if !is_planned && self.is_confirmed(target, &pods, source).await {
            self.request_reboot(target, &records, now).await?;
        }
        Ok(())
    }

    async fn is_confirmed(&self, node: &Node, pods: &[&Pod], source: QueryOrigin) -> bool {
        if request::is_confirmed(node, pods, source, None) {
            return true;
        }
        // Only where it can still change the verdict.
        request::is_confirmed(node, pods, source, Some(true))
            && request::is_confirmed(node, pods, source, self.fetch_reboot_required(&node.metadata.name, pods).await)
    }

    async fn request_reboot(&self, node: &Node, records: &[Maintenance], now: jiff::Timestamp) -> Result<(), String> {
        let Some(record) = request::maintenance_for_kured(node, records, now) else { return Ok(()) };
        let created = self.port.create_pending(&record).await.map_err(|error| error.to_string())?;
        if created {
            let name = record.metadata.name.as_deref().unwrap_or_default();
            tracing::info!(node = node.metadata.name, record = name, "Wished, since kured asks");
        }
        Ok(())
    }

    /// kured's own metric, from the first of its pods that is Ready.
    async fn fetch_reboot_required(&self, node: &str, pods: &[&Pod]) -> Option<bool> {
        let pod = pods.iter().find(|pod| pod.is_ready())?;
        let address: IpAddr = pod.ips.first()?.parse().ok()?;
        let url = format!("http://{}/metrics", std::net::SocketAddr::new(address, METRICS_PORT));
        match self.env.clock.timeout(METRICS_TIMEOUT, self.fetch.get(&url)).await {
            Ok(Ok((200, body))) => reboot_required(&String::from_utf8_lossy(&body), node),
            _ => None,
        }
    }

    fn cache(&self) -> MutexGuard<'_, QueryCache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A DNS subdomain (RFC 1123), which is what the API server takes for a node's name. What comes from a URL goes into
/// selectors, so nothing else gets through.
fn is_valid_node_name(text: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let label = |label: &str| {
        let bytes = label.as_bytes();
        let ends = bytes.first().zip(bytes.last()).is_some_and(|(first, last)| plain(*first) && plain(*last));
        ends && bytes.iter().all(|byte| plain(*byte) || *byte == b'-')
    };
    text.len() <= NAME_LIMIT && text.split('.').all(label)
}

/// Path under which kured asks; what follows the node is Prometheus' own.
const PATH: &str = "/kured/{node}/api/v1/query";
