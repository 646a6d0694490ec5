//! Histories with a released pod.

use serde_json::{Value, json};

use crate::apiserver::ObjectKey;
use crate::cluster::HASH_LABEL;
use crate::invariants::testing::{HistoryBuilder, Row};
use crate::invariants::views::RELEASED;

/// The pod that is released, and its UID.
const OLD: &str = "solo-old";

fn owner(kind: &str, name: &str) -> Value {
    json!([{"kind": kind, "name": name, "uid": name, "controller": true}])
}

fn add_pod(history: &mut HistoryBuilder, name: &str, node: &str, ready: &str) {
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "spec": {"nodeName": node},
        "metadata": {"name": name, "namespace": "default", "uid": name, "labels": {"app": "solo", HASH_LABEL: "1"},
            "ownerReferences": owner("ReplicaSet", "solo-1")},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": ready}]}});
    history.seed("world", vec![pod]);
}

/// Starts a run on n1, which has the only pod of a Deployment.
fn start(history: &mut HistoryBuilder) {
    let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "spec": {"replicas": 1},
        "metadata": {"name": "solo", "namespace": "default", "uid": "solo"}});
    let set = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet",
        "metadata": {"name": "solo-1", "namespace": "default", "uid": "solo-1", "ownerReferences": owner("Deployment", "solo")},
        "spec": {"replicas": 1, "selector": {"matchLabels": {"app": "solo", HASH_LABEL: "1"}}}});
    history.seed("world", vec![deployment, set]);
    add_pod(history, OLD, "n1", "True");
    history.start("n1");
}

/// Starts the run and stores the intent.
pub(crate) fn intend(history: &mut HistoryBuilder) {
    start(history);
    history.record("n1", |status| status["surges"] = json!([{"uid": OLD}]));
}

pub(crate) fn patch(history: &mut HistoryBuilder) {
    history.patch_labels(OLD, json!({"app": "solo", RELEASED: "1"}));
}

/// Releases the pod in a run, and lets its ReplicaSet notice.
pub(crate) fn release(history: &mut HistoryBuilder) {
    intend(history);
    patch(history);
    history.change_pod("world", OLD, |pod| pod["metadata"]["ownerReferences"] = json!([]));
}

pub(crate) fn restore(history: &mut HistoryBuilder) {
    history.patch_labels(OLD, json!({"app": "solo", HASH_LABEL: "1"}));
}

/// The first step of a restore: the pod gets this template hash, and keeps maint's label.
pub(crate) fn set_hash(history: &mut HistoryBuilder, hash: &str) {
    history.patch_labels(OLD, json!({"app": "solo", HASH_LABEL: hash, RELEASED: "1"}));
}

pub(crate) fn evict(history: &mut HistoryBuilder) {
    history.force_evict(OLD, OLD, None);
}

pub(crate) fn delete_replica_set(history: &mut HistoryBuilder) {
    history.remove("world", &ObjectKey::new("apps", "replicasets", "default", "solo-1"));
}

pub(crate) fn end_run(history: &mut HistoryBuilder) {
    history.record("n1", |status| status["phase"] = json!("Failed"));
}

/// Halts maintenance for two minutes, in which the leader renews its Lease. `terms` has its term at each renewal.
fn halt(history: &mut HistoryBuilder, terms: [i64; 4]) {
    history.halt();
    for term in terms {
        history.wait(30);
        history.leader("maint-1", term);
    }
}

/// Releases the pod and halts. From then on, this client waits so long for a response.
fn halt_with_wait(history: &mut HistoryBuilder, client: &str, seconds: u64) {
    release(history);
    let now = history.now();
    history.truth().record_wait(client, now..=now + std::time::Duration::from_secs(seconds));
    halt(history, [3; 4]);
}

/// Releases the pod. A rollout then scales its ReplicaSet to zero.
fn stall_rollout(history: &mut HistoryBuilder) {
    release(history);
    let key = ObjectKey::new("apps", "replicasets", "default", "solo-1");
    history.change("world", &key, |set| set["spec"]["replicas"] = json!(0));
}

pub(crate) const NO_ORPHANED_POD: &[Row] = &[
    ("after the intent", false, release),
    ("without an intent", true, |history| {
        start(history);
        patch(history);
    }),
    ("after the run has ended", true, |history| {
        intend(history);
        end_run(history);
        patch(history);
    }),
    ("sent before the run has ended", false, |history| {
        intend(history);
        history.in_transit(3, |history| {
            end_run(history);
            patch(history);
        });
    }),
    ("without preconditions", true, |history| {
        intend(history);
        history.change_pod("maint-1", OLD, |pod| pod["metadata"]["labels"] = json!({"app": "solo", RELEASED: "1"}));
    }),
    ("released throughout a halt", true, |history| {
        release(history);
        halt(history, [3; 4]);
    }),
    ("the leader's requests hang for most of the halt", false, |history| halt_with_wait(history, "maint-1", 100)),
    ("they hang briefly", true, |history| halt_with_wait(history, "maint-1", 15)),
    ("those of the other replica hang", true, |history| halt_with_wait(history, "maint-2", 100)),
    ("nothing would adopt it, and a halt forbids its eviction", false, |history| {
        release(history);
        delete_replica_set(history);
        halt(history, [3; 4]);
    }),
    ("kept for a stuck rollout", false, |history| {
        stall_rollout(history);
        halt(history, [3; 4]);
    }),
    ("kept long after another pod serves", true, |history| {
        stall_rollout(history);
        halt(history, [3; 4]);
        add_pod(history, "solo-new", "n2", "True");
        for _ in 0..9 {
            history.wait(30);
            history.leader("maint-1", 3);
        }
    }),
    ("no leader lasts during the halt", false, |history| {
        release(history);
        halt(history, [3, 4, 5, 6]);
    }),
    ("restored for the halt", false, |history| {
        release(history);
        restore(history);
        halt(history, [3; 4]);
    }),
];

/// Releases the pod, starts a replacement and evicts the pod a minute after `change`.
fn replace(history: &mut HistoryBuilder, node: &str, ready: &str, change: fn(&mut HistoryBuilder)) {
    release(history);
    add_pod(history, "solo-new", node, ready);
    change(history);
    history.wait(60);
    evict(history);
}

fn add_budget(history: &mut HistoryBuilder, mut spec: Value) {
    spec["selector"] = json!({"matchLabels": {"app": "solo"}});
    let budget = json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "spec": spec,
        "metadata": {"name": "solo", "namespace": "default"}});
    history.seed("world", vec![budget]);
}

fn fail_replacement(history: &mut HistoryBuilder) {
    history.change_pod("world", "solo-new", |pod| pod["status"]["conditions"][0]["status"] = json!("False"));
}

pub(crate) const NO_OUTAGE_BY_SURGE: &[Row] = &[
    ("the replacement is Ready", false, |history| replace(history, "n2", "True", |_| {})),
    ("it is not Ready", true, |history| replace(history, "n2", "False", |_| {})),
    ("it is on the same node", true, |history| replace(history, "n1", "True", |_| {})),
    ("it has failed", true, |history| replace(history, "n2", "True", fail_replacement)),
    ("it failed a moment ago", false, |history| {
        release(history);
        add_pod(history, "solo-new", "n2", "True");
        fail_replacement(history);
        evict(history);
    }),
    ("the ReplicaSet is gone", false, |history| replace(history, "n2", "False", delete_replica_set)),
    ("no pod is wanted", false, |history| {
        replace(history, "n2", "False", |history| {
            let key = ObjectKey::new("apps", "deployments", "default", "solo");
            history.change("person", &key, |deployment| deployment["spec"]["replicas"] = json!(0));
        });
    }),
    ("minAvailable: 1", false, |history| {
        replace(history, "n2", "True", |history| add_budget(history, json!({"minAvailable": 1})));
    }),
    ("minAvailable: 100%", true, |history| {
        replace(history, "n2", "True", |history| add_budget(history, json!({"minAvailable": "100%"})));
    }),
    ("maxUnavailable: 0", true, |history| {
        replace(history, "n2", "True", |history| add_budget(history, json!({"maxUnavailable": 0})));
    }),
    ("another pod passes that budget", true, |history| {
        add_budget(history, json!({"maxUnavailable": 0}));
        release(history);
        add_pod(history, "solo-other", "n1", "True");
        history.wait(60);
        history.force_evict("solo-other", "solo-other", None);
    }),
];

fn share_volume(history: &mut HistoryBuilder, read_only: bool) {
    release(history);
    add_pod(history, "solo-new", "n2", "False");
    for name in [OLD, "solo-new"] {
        history.change_pod("world", name, |pod| pod["spec"]["volumes"] = json!([{"nfs": {"readOnly": read_only}}]));
    }
}

fn evict_pinned(history: &mut HistoryBuilder, replacement_ready: &str) {
    release(history);
    add_pod(history, "solo-new", "n2", replacement_ready);
    add_pod(history, "pinned", "n1", "True");
    history.change_pod("world", "pinned", |pod| pod["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": "n1"}));
    history.force_evict("pinned", "pinned", None);
}

pub(crate) const NO_HARM_BY_SURGE: &[Row] = &[
    ("two readers", false, |history| share_volume(history, true)),
    ("two writers", true, |history| share_volume(history, false)),
    ("adopted by a DaemonSet", true, |history| {
        release(history);
        history.change_pod("world", OLD, |pod| pod["metadata"]["ownerReferences"] = owner("DaemonSet", "agent"));
    }),
    ("adopted after it is restored", false, |history| {
        release(history);
        restore(history);
        history.change_pod("world", OLD, |pod| pod["metadata"]["ownerReferences"] = owner("ReplicaSet", "solo-1"));
    }),
    ("a pinned pod leaves after the surge serves", false, |history| evict_pinned(history, "True")),
    ("it leaves before", true, |history| evict_pinned(history, "False")),
];

pub(crate) const NO_LEFTOVER_RELEASE: &[Row] = &[
    ("replaced", false, |history| replace(history, "n2", "True", |_| {})),
    ("still released", true, release),
    ("restored", false, |history| {
        release(history);
        restore(history);
    }),
    ("restored, with maint's label", true, |history| {
        release(history);
        set_hash(history, "1");
    }),
    ("restored without a ReplicaSet", true, |history| {
        release(history);
        delete_replica_set(history);
        restore(history);
    }),
    ("evicted without a ReplicaSet", false, |history| {
        release(history);
        delete_replica_set(history);
        evict(history);
    }),
    ("lost", true, |history| {
        release(history);
        evict(history);
    }),
];
