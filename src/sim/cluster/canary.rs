//! The canary pod. Its node's network always works, so it loses queries only to an endpoint with an outdated address, or
//! to a network policy.

use serde_json::{Value, json};

use crate::apiserver::object::At as _;
use crate::apiserver::{ObjectKey, Store, object};

/// The queries over each protocol.
const QUERIES: i64 = 200;
/// The ConfigMap that stands for a network policy which denies DNS to the canary's namespace.
pub const DNS_DENIAL: &str = "deny-dns";

/// The key of that ConfigMap.
pub fn denial_key() -> ObjectKey {
    ObjectKey::new("", "configmaps", maint_core::api::names::CANARY, DNS_DENIAL)
}

/// The status of a canary pod that has finished.
pub(super) fn finished(store: &Store) -> Value {
    let (answered, phase, code) = if store.object(&denial_key()).is_some() {
        (0, "Failed", 3)
    } else if loses_queries(store) {
        (QUERIES / 2, "Failed", 3)
    } else {
        (QUERIES, "Succeeded", 0)
    };
    let counts = json!({"asked": QUERIES, "answered": answered});
    let result = json!({"server": "10.43.0.10:53", "udp": counts, "tcp": counts});
    let state = json!({"terminated": {"exitCode": code, "message": result.to_string()}});
    json!({"phase": phase, "containerStatuses": [{"name": maint_core::api::names::CANARY, "ready": false, "restartCount": 0, "state": state}]})
}

fn loses_queries(store: &Store) -> bool {
    let slice = store.object(&ObjectKey::new("discovery.k8s.io", "endpointslices", "kube-system", "kube-dns-sim"));
    let endpoints = slice.and_then(|slice| slice.at("/endpoints")?.as_array()).into_iter().flatten();
    endpoints.filter(|endpoint| endpoint["conditions"]["ready"] == true).any(|endpoint| {
        let pod = store.object(&ObjectKey::pod("kube-system", object::text(endpoint, "/targetRef/name")));
        pod.is_some_and(|pod| pod["status"]["podIP"] != endpoint["addresses"][0])
    })
}
