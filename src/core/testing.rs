//! Objects, observations and sample sizes that the tests of several modules share.

#[path = "../../tests/shared/size.rs"]
pub(crate) mod size;

use jiff::{SignedDuration, Timestamp};
use proptest::test_runner::{Config, RngSeed};
use serde_json::{Value, json};

use crate::api::{Evidence, Finding, GateId, Reason, Status};
use crate::config::Settings;
use crate::facts::{FailureKind, Item, Listed, Observation, Source};

/// The settings of a property test with this many cases at full size. `PROPTEST_RNG_SEED` replaces the fixed seed.
pub(crate) fn properties(cases: u32) -> Config {
    let default = Config::default();
    let rng_seed = if default.rng_seed == RngSeed::Random { RngSeed::Fixed(1) } else { default.rng_seed };
    let cases = size::pick(cases.div_ceil(25), cases / 5, cases);
    Config { cases, rng_seed, failure_persistence: None, ..default }
}

/// The current time in the tests: 2026-11-30T01:00:00Z.
pub(crate) fn now() -> Timestamp {
    Timestamp::from_second(1_796_000_400).expect("a time")
}

/// The time `seconds` before [`now`], in RFC 3339 format.
pub(crate) fn ago(seconds: i64) -> String {
    (now() - SignedDuration::from_secs(seconds)).to_string()
}

/// A list observed at [`now`].
pub(crate) fn known<S: Source>(documents: &[Value]) -> Listed<S> {
    Observation::Known { value: documents.iter().map(S::item).collect(), at: now() }
}

/// Like [`known`], but panics on a malformed object, to catch typos in fixtures.
pub(crate) fn valid<S: Source>(documents: &[Value]) -> Listed<S> {
    let listed = known::<S>(documents);
    if let Observation::Known { value, .. } = &listed {
        for item in value {
            if let Item::Malformed(malformed) = item {
                panic!("{malformed}");
            }
        }
    }
    listed
}

/// A source that could not be read.
pub(crate) fn failed<T>(kind: FailureKind) -> Observation<T> {
    Observation::Failed { kind, detail: "no".to_owned(), at: now() }
}

/// A kind that is not installed.
pub(crate) fn absent<T>() -> Observation<T> {
    Observation::Absent { at: now() }
}

/// The settings of a valid configuration file.
pub(crate) fn settings(text: &str) -> Settings {
    Settings::parse(text, "test").unwrap_or_else(|errors| panic!("{text}: {errors:?}"))
}

/// A finding without a message or times.
pub(crate) fn finding(gate: GateId, status: Status, reason: Reason, evidence: Vec<Evidence>) -> Finding {
    Finding {
        gate,
        status,
        reason,
        message: String::new(),
        evidence,
        evidence_left_out: 0,
        explanation: None,
        problems: Vec::new(),
        outlook: None,
        observed_at: None,
        since: None,
    }
}

/// A Ready control-plane and etcd node.
pub(crate) fn node(name: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Node",
        "metadata": {
            "name": name, "uid": format!("uid-{name}"),
            "labels": {
                "kubernetes.io/hostname": name,
                "node-role.kubernetes.io/control-plane": "true",
                "node-role.kubernetes.io/etcd": "true",
            },
        },
        "spec": {},
        "status": {
            "conditions": [
                {"type": "Ready", "status": "True", "reason": "KubeletReady", "lastTransitionTime": ago(86_400)},
                {"type": "MemoryPressure", "status": "False", "reason": "KubeletHasSufficientMemory"},
                {"type": "DiskPressure", "status": "False", "reason": "KubeletHasNoDiskPressure"},
                {"type": "PIDPressure", "status": "False", "reason": "KubeletHasSufficientPID"},
                {"type": "EtcdIsVoter", "status": "True", "reason": "MemberNotLearner", "lastHeartbeatTime": ago(60)},
            ],
            "nodeInfo": {"bootID": format!("boot-{name}"), "kernelVersion": "6.1.0"},
            "addresses": [{"type": "InternalIP", "address": "10.0.0.1"}],
        },
    })
}

/// Removes the labels and the condition that make a [`node`] a server.
pub(crate) fn make_worker(node: &mut Value) {
    node["metadata"]["labels"] = json!({"kubernetes.io/hostname": node["metadata"]["name"]});
    node["status"]["conditions"].as_array_mut().expect("a list").retain(|condition| condition["type"] != "EtcdIsVoter");
}

/// A Ready node without a role.
pub(crate) fn worker(name: &str) -> Value {
    let mut worker = node(name);
    make_worker(&mut worker);
    worker
}

/// A kubelet's Lease, renewed this many seconds ago.
pub(crate) fn node_lease(name: &str, seconds: i64) -> Value {
    json!({
        "metadata": {"name": name, "namespace": "kube-node-lease"},
        "spec": {"holderIdentity": name, "leaseDurationSeconds": 40, "renewTime": ago(seconds)},
    })
}

/// A Ready pod of a Deployment on `worker2`.
pub(crate) fn pod(name: &str) -> Value {
    json!({
        "metadata": {"name": name, "namespace": "shop", "uid": format!("uid-{name}"), "labels": {"app": "web"},
            "ownerReferences": [{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-1", "uid": "uid-web-1", "controller": true}]},
        "spec": {"nodeName": "worker2", "terminationGracePeriodSeconds": 30},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    })
}

/// A Ready pod on `worker2` that belongs to the DaemonSet named `owner`.
pub(crate) fn daemon(name: &str, owner: &str) -> Value {
    let mut pod = pod(name);
    pod["metadata"]["ownerReferences"] = json!([
        {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": owner, "uid": format!("uid-{owner}"), "controller": true}
    ]);
    pod
}

/// A DaemonSet.
pub(crate) fn daemon_set(name: &str) -> Value {
    json!({
        "metadata": {"name": name, "namespace": "shop", "uid": format!("uid-{name}")},
        "spec": {"template": {"spec": {"containers": [{"name": name, "image": "agent:1"}]}}},
        "status": {"desiredNumberScheduled": 3, "numberReady": 3},
    })
}

/// A budget for `app=web` that requires `desired` pods and has `healthy` pods.
pub(crate) fn budget(name: &str, desired: i64, healthy: i64, expected: i64) -> Value {
    json!({
        "metadata": {"name": name, "namespace": "shop", "uid": format!("uid-{name}"), "generation": 1},
        "spec": {"minAvailable": desired, "selector": {"matchLabels": {"app": "web"}}},
        "status": {"observedGeneration": 1, "disruptionsAllowed": (healthy - desired).max(0), "currentHealthy": healthy,
            "desiredHealthy": desired, "expectedPods": expected},
    })
}
