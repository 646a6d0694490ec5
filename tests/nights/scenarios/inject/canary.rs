//! Injects a node whose pods are cut off from the other nodes, and healthy clusters in which the canary can never pass. Some
//! of the simulations that run the canary have such a cluster.

use jiff::Timestamp;
use maint_core::api::names::CANARY;
use serde_json::{Value, json};

use super::{endpoints, seconds};
use crate::apiserver::ObjectKey;
use crate::apiserver::http::Inner;
use crate::clock::sleep;
use crate::cluster::{DNS_DENIAL, HostFault};
use crate::faults::FaultKind;
use crate::invariants::views::{label, node_of};
use crate::random::Random;
use crate::scenarios::{Plan, Simulation, TARGET};

/// The condition that this module injects.
pub const KIND: FaultKind = FaultKind::CutOffNode;
/// The seeds, modulo [`SEEDS`], whose cluster lacks the namespace of the canary and the pulls.
pub const NO_NAMESPACE: u64 = 2;
/// Those whose cluster denies DNS to that namespace.
pub const DNS_DENIED: u64 = 4;
const SEEDS: u64 = 5;

/// Adds the obstacle of the plan's seed, if it has one.
pub fn prepare(plan: &Plan, inner: &mut Inner, now: Timestamp) {
    if plan.conditions.contains(&KIND) {
        if plan.seed.is_multiple_of(3) {
            inner.store.seed(denial("UDP"), now);
        }
        return;
    }
    if !plan.conditions.contains(&endpoints::KIND) {
        return;
    }
    if plan.seed % SEEDS == NO_NAMESPACE {
        inner.store.remove(&ObjectKey::new("", "namespaces", "", CANARY));
    } else if plan.seed % SEEDS == DNS_DENIED && plan.events.is_empty() {
        // An event could reboot the node before the canary was tried. Its failure then rightly holds the run.
        inner.store.seed(denial(""), now);
    }
}

/// A network policy that admits at most this protocol.
pub fn denial(admits: &str) -> Value {
    let metadata = json!({"namespace": CANARY, "name": DNS_DENIAL});
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"admits": admits}})
}

/// Cuts off the target or a node with a DNS pod from the start, if the plan has [`KIND`], and repairs it.
pub(super) async fn run(sim: &Simulation) {
    if !sim.plan.conditions.contains(&KIND) {
        return;
    }
    let random = &mut Random::new(sim.plan.seed ^ 0x00c0_70ff);
    let with_dns = sim.with(|_, inner, _| {
        let mut pods = inner.store.all("", "pods").filter(|pod| label(pod, "k8s-app") == Some("kube-dns"));
        pods.find(|pod| ![TARGET, ""].contains(&node_of(pod))).map(|pod| node_of(pod).to_owned())
    });
    let node = with_dns.filter(|_| random.chance(500)).unwrap_or_else(|| TARGET.to_owned());

    sim.record_fault(KIND, true);
    sim.with(|_, inner, now| inner.store.seed(HostFault::CutOff.object(&node), now));
    sleep(seconds(random, 30, 200)).await;
    sim.with(|_, inner, _| inner.store.remove(&HostFault::CutOff.key(&node)));
}
