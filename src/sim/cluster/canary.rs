//! The canary pod. It loses queries to an endpoint with an outdated address, between a node that is cut off and the
//! others, and to a network policy.

use serde_json::{Value, json};

use super::hosts::HostFault;
use crate::apiserver::object::At as _;
use crate::apiserver::{ObjectKey, Store, object};

/// The queries over each protocol.
const QUERIES: usize = 200;
/// The ConfigMap that stands for a network policy which denies DNS to the canary's namespace. With `admits: UDP` in its
/// data, it denies only TCP.
pub const DNS_DENIAL: &str = "deny-dns";

/// The key of that ConfigMap.
pub fn denial_key() -> ObjectKey {
    ObjectKey::new("", "configmaps", maint_core::api::names::CANARY, DNS_DENIAL)
}

/// The status of a canary pod that has finished on this node.
pub(super) fn finished(store: &Store, node: &str) -> Value {
    let (reached, denial) = (answered_without_policy(store, node), store.object(&denial_key()));
    let [udp, tcp] = ["UDP", "TCP"]
        .map(|protocol| if denial.is_none_or(|denial| denial["data"]["admits"] == protocol) { reached } else { 0 });
    let (phase, code) = if udp == QUERIES && tcp == QUERIES { ("Succeeded", 0) } else { ("Failed", 3) };

    let counts = |answered| json!({"asked": QUERIES, "answered": answered});
    let result = json!({"server": "10.43.0.10:53", "udp": counts(udp), "tcp": counts(tcp)});
    let state = json!({"terminated": {"exitCode": code, "message": result.to_string()}});
    json!({"phase": phase, "containerStatuses": [{"name": maint_core::api::names::CANARY, "ready": false, "restartCount": 0, "state": state}]})
}

/// The Service spreads the queries over its ready endpoints.
fn answered_without_policy(store: &Store, node: &str) -> usize {
    let slice = store.object(&ObjectKey::new("discovery.k8s.io", "endpointslices", "kube-system", "kube-dns-sim"));
    let endpoints = slice.and_then(|slice| slice.at("/endpoints")?.as_array()).into_iter().flatten();
    let ready: Vec<&Value> = endpoints.filter(|endpoint| endpoint["conditions"]["ready"] == true).collect();

    let is_cut_off = |node: &str| store.object(&HostFault::CutOff.key(node)).is_some();
    let is_lost = |endpoint: &Value| {
        let pod = store.object(&ObjectKey::pod("kube-system", object::text(endpoint, "/targetRef/name")));
        pod.is_some_and(|pod| {
            let other = object::text(pod, "/spec/nodeName");
            pod["status"]["podIP"] != endpoint["addresses"][0]
                || (other != node && (is_cut_off(node) || is_cut_off(other)))
        })
    };
    (QUERIES * ready.iter().filter(|endpoint| !is_lost(endpoint)).count()).checked_div(ready.len()).unwrap_or(0)
}
