//! Healthy clusters in which the canary can never pass. Some of the simulations that run the canary have one.

use jiff::Timestamp;
use maint_core::api::names::CANARY;
use serde_json::json;

use super::endpoints;
use crate::apiserver::ObjectKey;
use crate::apiserver::http::Inner;
use crate::cluster::DNS_DENIAL;
use crate::scenarios::Plan;

/// The seeds, modulo [`SEEDS`], whose cluster lacks the namespace of the canary and the pulls.
pub const NO_NAMESPACE: u64 = 2;
/// Those whose cluster denies DNS to that namespace.
pub const DNS_DENIED: u64 = 4;
const SEEDS: u64 = 5;

/// Adds the obstacle of the plan's seed, if it has one.
pub fn prepare(plan: &Plan, inner: &mut Inner, now: Timestamp) {
    if !plan.conditions.contains(&endpoints::KIND) {
        return;
    }
    if plan.seed % SEEDS == NO_NAMESPACE {
        inner.store.remove(&ObjectKey::new("", "namespaces", "", CANARY));
    } else if plan.seed % SEEDS == DNS_DENIED && plan.events.is_empty() {
        // An event could reboot the node before the canary was tried. Its failure then rightly holds the run.
        let metadata = json!({"namespace": CANARY, "name": DNS_DENIAL});
        inner.store.seed(json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}), now);
    }
}
