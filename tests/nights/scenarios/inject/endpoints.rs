//! Injects a DNS endpoint that keeps an outdated address while the target is verified, as after an outage of the API.
//!
//! It follows the target's first run, beside the other conditions and with its own random sequence. maint runs the
//! canary only in these simulations, and in those with a node that is cut off.

use std::time::Duration;

use serde_json::json;

use super::readiness::reaches;
use super::seconds;
use crate::apiserver::{ObjectKey, object};
use crate::clock::sleep;
use crate::faults::FaultKind;
use crate::invariants::views::{label, node_of};
use crate::random::Random;
use crate::scenarios::{Simulation, TARGET};

/// The condition that this module injects.
pub const KIND: FaultKind = FaultKind::LaggingEndpoint;
/// How long the fault waits for a phase.
const MAX_WAIT: Duration = Duration::from_secs(300);
/// The address of the DNS pod after its restart.
const NEW_ADDRESS: &str = "10.42.250.53";

/// Injects [`KIND`] if the plan has it, and lets the controller catch up.
pub(super) async fn run(sim: &Simulation) {
    if !sim.plan.conditions.contains(&KIND) || !reaches(sim, &["Returning"], MAX_WAIT).await {
        return;
    }
    sim.record_fault(KIND, true);
    sim.with(|world, inner, _| {
        world.settings().stale_endpoints = true;
        let mut pods =
            inner.store.all("", "pods").filter(|pod| node_of(pod) != TARGET && object::is_true(pod, "Ready"));
        let dns = pods.find(|pod| label(pod, "k8s-app") == Some("kube-dns"));
        let key = dns.map(|pod| ObjectKey::pod("kube-system", object::name(pod)));
        drop(pods);
        if let Some(key) = key {
            inner.store.edit(&key, |pod| {
                pod["status"]["podIP"] = json!(NEW_ADDRESS);
                pod["status"]["podIPs"] = json!([{"ip": NEW_ADDRESS}]);
            });
        }
    });
    reaches(sim, &["Verifying"], MAX_WAIT).await;
    sleep(seconds(&mut Random::new(sim.plan.seed ^ 0x0e2d_9015), 30, 30)).await;
    sim.with(|world, _, _| world.settings().stale_endpoints = false);
}
