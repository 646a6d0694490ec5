//! Maintains the ConfigMap `maint-state` while this replica is the leader, from the reconcilers' observations and a
//! periodic refresh.
//!
//! The term is written immediately, so that an in-flight write by the previous leader conflicts. Afterwards, changes
//! are written at most once per minute. A failed write is retried in the next cycle.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use maint_core::api::{SourceId, names};
use maint_core::config::Settings;
use maint_core::facts::{ConfigMap, Facts, Item, Observation};
use maint_core::report::events;
use maint_core::state::{self, Decision, ObservedState, QueryResults, UnreadableKey};
use tokio::sync::Notify;

use super::{Ports, Sinks};
use crate::execute::{StateWrite, WriteError};
use crate::leader::LeaseGuard;
use crate::ports::Wanted;
use crate::runtime::Clock;

/// Minimum interval between writes.
const MIN_WRITE_INTERVAL: Duration = Duration::from_secs(60);
/// Interval of the writer's own refresh. It ensures that the known good API servers are recorded even without runs, in
/// case all of them go down.
const REFRESH_INTERVAL: Duration = Duration::from_secs(3600);

/// Observations that have not been persisted yet.
#[derive(Debug, Default)]
pub struct PendingState {
    observed: Mutex<ObservedState>,
    added: Notify,
}

impl PendingState {
    fn with<T>(&self, apply: impl FnOnce(&mut ObservedState) -> T) -> T {
        apply(&mut self.observed.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Merges in new observations.
    pub fn add(&self, observed: ObservedState) {
        if !observed.is_empty() {
            self.with(|known| known.merge(observed));
            self.added.notify_one();
        }
    }

    fn take(&self) -> ObservedState {
        self.with(std::mem::take)
    }

    /// Restores observations after a failed write. Those added in the meantime take precedence.
    fn restore(&self, mut observed: ObservedState) {
        self.with(|known| {
            observed.merge(std::mem::take(known));
            *known = observed;
        });
    }

    async fn wait_until_added(&self) {
        while self.with(|known| known.is_empty()) {
            self.added.notified().await;
        }
    }
}

/// The content of the ConfigMap.
#[derive(Debug, Clone, Default)]
struct StoredState {
    resource_version: Option<String>,
    uid: String,
    data: BTreeMap<String, String>,
}

/// Writes the ConfigMap `maint-state`.
pub struct StateWriter {
    /// Access to the cluster.
    pub ports: Arc<Ports>,
    /// The clock.
    pub clock: Clock,
    /// The Lease guard.
    pub guard: LeaseGuard,
    /// The settings.
    pub settings: Arc<Settings>,
    /// The pending observations and the Event queue.
    pub sinks: Sinks,
}

/// Whether the writer continues.
#[derive(PartialEq, Eq)]
enum Flow {
    Continue,
    Stop,
}

impl StateWriter {
    /// Runs until the lease is lost, or another leader has written the ConfigMap.
    pub async fn run(self) {
        let lost = self.guard.child_token();
        tokio::select! {
            biased;
            () = lost.cancelled() => {}
            () = self.write_loop() => {}
        }
    }

    async fn write_loop(&self) {
        let mut cached: Option<BTreeMap<String, String>> = None;
        let mut reported = BTreeSet::new();
        let mut next_refresh = self.clock.instant() + MIN_WRITE_INTERVAL;
        while self.sync(&mut cached, &mut reported).await == Flow::Continue {
            self.clock.sleep(MIN_WRITE_INTERVAL).await;
            tokio::select! {
                biased;
                () = self.clock.sleep_until(next_refresh) => {
                    next_refresh = self.clock.instant() + REFRESH_INTERVAL;
                    // Drop the cache, so that manual edits to the ConfigMap are noticed.
                    cached = None;
                    self.refresh().await;
                }
                () = self.sinks.pending_state.wait_until_added() => {}
            }
        }
    }

    /// Observes the API servers, and runs the queries outside the Kubernetes API, independently of any run.
    async fn refresh(&self) {
        let mut sources = QueryResults::sources(&self.settings);
        sources.extend([SourceId::Nodes, SourceId::EndpointSlices, SourceId::ApiServers]);
        let facts = self.ports.observe.observe(&Wanted { sources, target: None, all_paths: false }).await;
        self.sinks.pending_state.add(ObservedState::from_facts(&facts, None, &self.settings, self.clock.now()));
    }

    async fn sync(
        &self,
        cached: &mut Option<BTreeMap<String, String>>,
        reported: &mut BTreeSet<(String, String)>,
    ) -> Flow {
        let observed = self.sinks.pending_state.take();
        if cached.as_ref().is_some_and(|data| self.decide(data, &observed) == Decision::default()) {
            return Flow::Continue;
        }
        let Some(known) = self.read().await else {
            self.sinks.pending_state.restore(observed);
            return Flow::Continue;
        };
        let decision = self.decide(&known.data, &observed);
        if decision.superseded {
            tracing::warn!(term = self.guard.term().0, "another leader has written {}", names::STATE_CONFIG_MAP);
            return Flow::Stop;
        }
        for problem in &decision.unreadable {
            if reported.insert((problem.key.to_owned(), problem.text.clone())) {
                self.report(problem, &known.uid);
            }
        }
        let mut data = known.data;
        data.extend(decision.data.iter().map(|(key, text)| ((*key).to_owned(), text.clone())));
        if decision.data.is_empty() {
            *cached = Some(data);
            return Flow::Continue;
        }
        let write = StateWrite { resource_version: known.resource_version, data: decision.data };
        match self.ports.fenced.write_state(&self.guard, &write).await {
            Ok(()) => *cached = Some(data),
            // The write conflicted or its result is unknown. Read again and decide again.
            Err(error) => {
                if !matches!(error, WriteError::Conflict(_)) {
                    tracing::warn!(category = error.category(), %error, "failed to write {}", names::STATE_CONFIG_MAP);
                }
                *cached = None;
                self.sinks.pending_state.restore(observed);
            }
        }
        Flow::Continue
    }

    fn decide(&self, data: &BTreeMap<String, String>, observed: &ObservedState) -> Decision {
        let term = self.guard.term().0;
        let mut decision = state::decide(data, observed, term, self.clock.now());
        state::record_windows(&mut decision, data, &self.settings, self.clock.now());
        state::publish(&mut decision, data, observed, &self.settings, term);
        decision
    }

    fn report(&self, problem: &UnreadableKey, uid: &str) {
        tracing::warn!(key = problem.key, text = problem.text, replaced = problem.replaced, "{problem}");
        let note = events::unreadable(problem, &self.settings.namespace, uid, self.clock.now());
        self.sinks.events.offer(note);
    }

    /// Reads the ConfigMap. Returns `None` on failure.
    async fn read(&self) -> Option<StoredState> {
        let wanted = Wanted { sources: BTreeSet::from([SourceId::ConfigMaps]), target: None, all_paths: false };
        let facts: Facts = self.ports.observe.observe(&wanted).await;
        let maps = match facts.config_maps {
            Observation::Known { value, .. } => value,
            other => {
                tracing::warn!(?other, "failed to read {}", names::STATE_CONFIG_MAP);
                return None;
            }
        };
        for item in maps {
            match item {
                Item::Valid(ConfigMap { metadata, data, .. }) if metadata.name == names::STATE_CONFIG_MAP => {
                    let resource_version = Some(metadata.resource_version);
                    return Some(StoredState { resource_version, uid: metadata.uid, data });
                }
                Item::Malformed(malformed) if malformed.object.is_named(names::STATE_CONFIG_MAP) => {
                    tracing::warn!(%malformed, "failed to parse {}", names::STATE_CONFIG_MAP);
                    return None;
                }
                _ => {}
            }
        }
        Some(StoredState::default())
    }
}
