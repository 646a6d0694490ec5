//! Publishes in `maint-state` whether each receiver can be loaded, and carries out `maint notify test`.
//!
//! It uses the ConfigMaps that the monitor polls, and reads them itself only if the monitor is disabled or slow.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use maint_core::api::{SourceId, names};
use maint_core::config::Settings;
use maint_core::facts::Facts;
use maint_core::report::delivery::Attempt;
use maint_core::state;
use maint_core::state::receivers::{ReceiverKeys, ReceiverState, TestRequest, TestResult};
use serde_json::json;
use tokio::sync::mpsc;

use super::Ports;
use crate::execute::StateWrite;
use crate::leader::LeaseGuard;
use crate::notify::{Delivery, Notification, NotificationSender};
use crate::ports::Wanted;
use crate::runtime::Clock;

/// How long to wait for the monitor, which polls every minute by default.
const MAX_WAIT: Duration = Duration::from_secs(70);
/// How often a write is tried, and the delay between tries.
const WRITE_TRIES: usize = 5;
const WRITE_DELAY: Duration = Duration::from_secs(2);

/// Checks and tests the receivers.
pub struct ReceiverChecks {
    /// Access to the ConfigMaps.
    pub ports: Arc<Ports>,
    /// The Lease guard.
    pub guard: LeaseGuard,
    /// The clock.
    pub clock: Clock,
    /// The settings.
    pub settings: Arc<Settings>,
    /// Provides the receivers.
    pub delivery: Delivery,
}

impl ReceiverChecks {
    /// Runs until it is dropped. `polled` yields the keys that other tasks have read.
    pub async fn run(self, mut polled: mpsc::Receiver<ReceiverKeys>) {
        let mut last_test: Option<TestResult> = None;
        loop {
            let keys = tokio::select! {
                biased;
                Some(keys) = polled.recv() => Some(keys),
                () = self.clock.sleep(MAX_WAIT) => ReceiverKeys::from_facts(&self.read().await, &self.settings),
            };
            let Some(keys) = keys else { continue };
            let mut data = BTreeMap::new();
            if let Some(request) = keys.open_request(self.clock.now()) {
                // If only the write of the result failed, nothing is sent again.
                if last_test.as_ref().is_none_or(|result| result.id != request.id) {
                    last_test = Some(self.test(request).await);
                }
                data.insert(names::NOTIFY_TEST_KEY, json!(last_test).to_string());
            }
            let mut loaded = Vec::new();
            for receiver in self.delivery.receivers() {
                let service = receiver.service(&self.settings.namespace).await;
                loaded.push(ReceiverState { service, ..state_of(&**receiver, receiver.check().await.err()) });
            }
            if loaded != keys.receivers {
                for ReceiverState { name, error, .. } in loaded.iter().filter(|state| state.error.is_some()) {
                    tracing::error!(receiver = name, error = error.as_deref(), "cannot load a receiver");
                }
                data.insert(names::STATE_RECEIVERS_KEY, json!(loaded).to_string());
            }
            if !data.is_empty() {
                self.publish(data).await;
            }
        }
    }

    /// Sends to every receiver once, regardless of its filter.
    async fn test(&self, request: &TestRequest) -> TestResult {
        tracing::info!(by = request.by, "sending a test notification");
        let now = self.clock.now();
        let notification = Notification::standalone(request.entry(now));
        let receivers = self.delivery.receivers();
        let attempts: Vec<_> = receivers.iter().map(|receiver| receiver.post(&notification, now)).collect();
        let mut results = Vec::new();
        for (attempt, receiver) in join_all(attempts).await.into_iter().zip(receivers) {
            let error = match attempt {
                Attempt::Delivered(_) => None,
                Attempt::Retry { error, .. } | Attempt::Refused { error } => Some(error),
                Attempt::TooOld | Attempt::Obsolete => Some("not sent".to_owned()),
            };
            results.push(state_of(&**receiver, error));
        }
        TestResult { id: request.id.clone(), at: now.into(), receivers: results }
    }

    /// Writes only after the state writer has stored this term, so that it never delays that write.
    async fn publish(&self, data: BTreeMap<&'static str, String>) {
        for _ in 0..WRITE_TRIES {
            if let Some(version) = self.version_in_this_term().await {
                let write = StateWrite { resource_version: Some(version), data: data.clone() };
                if self.ports.fenced.write_state(&self.guard, &write).await.is_ok() {
                    return;
                }
            }
            self.clock.sleep(WRITE_DELAY).await;
        }
        tracing::warn!("failed to write the state of the receivers to {}", names::STATE_CONFIG_MAP);
    }

    async fn version_in_this_term(&self) -> Option<String> {
        let facts = self.read().await;
        let map = facts.config_maps.valid().find(|map| map.metadata.name == names::STATE_CONFIG_MAP)?;
        if state::term_of(&facts, &self.settings) != Some(self.guard.term().0) {
            return None;
        }
        Some(map.metadata.resource_version.clone())
    }

    async fn read(&self) -> Facts {
        let wanted = Wanted { sources: BTreeSet::from([SourceId::ConfigMaps]), target: None, all_paths: false };
        self.ports.observe.observe(&wanted).await
    }
}

fn state_of(receiver: &dyn NotificationSender, error: Option<String>) -> ReceiverState {
    ReceiverState { name: receiver.name().to_owned(), kind: receiver.kind().to_string(), error, service: None }
}
