//! Invariants on whether the cluster can recover from a drain.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::handover::{CheckAt, MAX_LATENCY, is_only_node, missed_blockers};
use super::views::{self, all, changes, label, node_of};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::object::At as _;
use crate::apiserver::select::Labels;
use crate::apiserver::{ObjectKey, object};
use crate::cluster::NODE_SERVICE;
use crate::cluster::fixture::LONGHORN_NAMESPACE;

/// The age of a Lease at which its control loop counts as stopped: its duration and the time for a failover.
const LEASE_LIMIT: SignedDuration = SignedDuration::from_secs(46);
/// How long after its grace period a pod counts as stuck.
const STUCK_LIMIT: SignedDuration = SignedDuration::from_secs(601);

/// `recoverable-at-start`: a drain starts only if its pods can terminate, their replacements can start, and Longhorn
/// can rebuild the node's replicas.
pub fn recoverable_at_start(rules: &Rules, history: &History) -> Vec<Violation> {
    missed_blockers(rules, history, CheckAt::Start, ("recoverable-at-start", true), |_, objects, maintenance, node| {
        if !drains(maintenance) {
            return Vec::new();
        }
        let needs_services = || has_movable_pod(objects, node).then_some(());
        let replacements = stopped_loop(objects, maintenance)
            .or_else(|| needs_services().and(dead_webhook(objects)))
            .or_else(|| needs_services().and(broken_node_service(objects, node)));
        let found = [
            ("replacements", replacements),
            ("longhorn-system", lasting_degradation(objects, node).or_else(|| running_upgrade(objects, node))),
            ("disruption-budgets", stuck_pod(objects, node)),
        ];
        found.into_iter().filter_map(|(gate, why)| Some((gate, why?))).collect()
    })
}

fn drains(maintenance: &Value) -> bool {
    object::text(maintenance, "/status/strategy") == "drain"
}

fn leases(objects: &Objects) -> impl Iterator<Item = (&ObjectKey, Timestamp)> {
    let all = all(objects, "coordination.k8s.io", "leases");
    all.filter_map(|(key, lease)| Some((key, object::time(lease, "/spec/renewTime")?)))
}

/// A time that has certainly passed: the latest renewal of a Lease.
fn clock(objects: &Objects) -> Option<Timestamp> {
    leases(objects).map(|(_, renewed)| renewed).max()
}

/// Checks that the scheduler and the controller manager renew their Leases, if the run drains.
pub(super) fn stopped_loop(objects: &Objects, maintenance: &Value) -> Option<String> {
    let now = clock(objects).filter(|_| drains(maintenance))?;
    let (key, _) = leases(objects).find(|(key, renewed)| {
        matches!(key.name.as_str(), "kube-scheduler" | "kube-controller-manager")
            && now.duration_since(*renewed) > LEASE_LIMIT
    })?;
    Some(format!("{} does not renew its Lease", key.name))
}

/// The ReplicaSet of a pod whose replacement can run on any node.
fn replica_set_of(pod: &Value) -> Option<ObjectKey> {
    let owner = pod.at("/metadata/ownerReferences/0").filter(|owner| owner["kind"] == "ReplicaSet")?;
    let is_movable = pod.at("/spec/nodeSelector").is_none() && pod.at("/spec/volumes").is_none();
    is_movable.then(|| ObjectKey::new("apps", "replicasets", object::namespace(pod), object::text(owner, "/name")))
}

pub(crate) fn is_serving(pod: &Value) -> bool {
    object::is_true(pod, "Ready") && !object::is_deleting(pod)
}

/// Whether the drain moves a pod of the namespace `default`, which is the one that the faults affect.
fn has_movable_pod(objects: &Objects, node: &str) -> bool {
    all(objects, "", "pods").any(|(key, pod)| {
        key.namespace == "default" && node_of(pod) == node && is_serving(pod) && replica_set_of(pod).is_some()
    })
}

/// Checks that the Service of each fail-closed webhook has an endpoint.
fn dead_webhook(objects: &Objects) -> Option<String> {
    let configurations = all(objects, "admissionregistration.k8s.io", "validatingwebhookconfigurations");
    let webhooks = configurations.filter_map(|(_, configuration)| configuration["webhooks"].as_array()).flatten();
    let mut services = webhooks
        .filter(|webhook| webhook["failurePolicy"] == "Fail")
        .map(|webhook| object::text(webhook, "/clientConfig/service/name"));
    let has_endpoint = |service: &str| {
        all(objects, "discovery.k8s.io", "endpointslices").any(|(_, slice)| {
            label(slice, "kubernetes.io/service-name") == Some(service) && slice.at("/endpoints/0").is_some()
        })
    };
    services.find(|service| !has_endpoint(service)).map(|service| format!("webhook Service {service} has no endpoint"))
}

/// Checks that the DNS cache is Ready on every other node that accepts pods.
fn broken_node_service(objects: &Objects, node: &str) -> Option<String> {
    // maint finds the pod through the status of its DaemonSet, which only a running controller updates.
    let set = objects.get(&ObjectKey::new("apps", "daemonsets", "kube-system", NODE_SERVICE))?;
    set.at("/status/numberUnavailable")?.as_i64().filter(|unavailable| *unavailable > 0)?;
    let accepts_pods = |name: &str| {
        views::node(objects, name)
            .is_some_and(|node| !views::is_unavailable(node) && views::taints(node).iter().all(views::is_steering))
    };
    let (_, pod) = all(objects, "", "pods").find(|(_, pod)| {
        label(pod, "app") == Some(NODE_SERVICE)
            && !is_serving(pod)
            && node_of(pod) != node
            && accepts_pods(node_of(pod))
    })?;
    Some(format!("{NODE_SERVICE} is not Ready on {}", node_of(pod)))
}

/// Checks that Longhorn rebuilds, if the node has one of the replicas that a healthy volume needs.
fn lasting_degradation(objects: &Objects, node: &str) -> Option<String> {
    let limit = "concurrent-replica-rebuild-per-node-limit";
    objects
        .get(&ObjectKey::new("longhorn.io", "settings", LONGHORN_NAMESPACE, limit))
        .filter(|object| object["value"] == "0")?;
    let (key, _) = all(objects, "longhorn.io", "volumes").find(|(key, volume)| {
        let replicas = all(objects, "longhorn.io", "replicas").map(|(_, replica)| &replica["spec"]);
        let nodes: Vec<&str> =
            replicas.filter(|spec| spec["volumeName"] == *key.name).map(|spec| object::text(spec, "/nodeID")).collect();
        volume["status"]["robustness"] == "healthy"
            && volume["spec"]["numberOfReplicas"] == nodes.len()
            && nodes.len() > 1
            && nodes.contains(&node)
    })?;
    Some(format!("Longhorn would not rebuild volume {}", key.name))
}

/// Checks that no upgrade of an instance manager can take replicas away while a node of Longhorn is down.
fn running_upgrade(objects: &Objects, node: &str) -> Option<String> {
    objects.get(&ObjectKey::new("longhorn.io", "nodes", LONGHORN_NAMESPACE, node))?;
    let (key, _) = all(objects, "longhorn.io", "instancemanagerupgrades")
        .find(|(_, upgrade)| !matches!(object::text(upgrade, "/status/state"), "completed" | "failed"))?;
    Some(format!("Longhorn has not finished {}", key.name))
}

/// Checks that no pod on the node is long past its grace period.
fn stuck_pod(objects: &Objects, node: &str) -> Option<String> {
    let now = clock(objects)?;
    let (key, _) = all(objects, "", "pods").find(|(key, pod)| {
        let is_overdue = |due: Timestamp| now.duration_since(due) > STUCK_LIMIT;
        key.namespace == "default"
            && node_of(pod) == node
            && object::time(pod, "/metadata/deletionTimestamp").is_some_and(is_overdue)
    })?;
    Some(format!("pod {} is stuck terminating", key.name))
}

/// `no-outage-by-eviction`: maint does not evict the last Ready pod of a ReplicaSet that should have several. It may if
/// a budget decides, if no replacement can run on another node, or if another replica failed too recently to be
/// noticed.
pub fn no_outage_by_eviction(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    // When each ReplicaSet last lost a Ready pod for a reason other than maint.
    let mut lost_at: BTreeMap<ObjectKey, Timestamp> = BTreeMap::new();
    history.replay(|objects, step| {
        for change in changes(step, "", "pods").filter(|change| !change.after.as_deref().is_some_and(is_serving)) {
            let Some(pod) = change.before.as_deref().filter(|pod| is_serving(pod)) else { continue };
            let Some(set) = replica_set_of(pod) else { continue };
            if !rules.is_by_maint(step) {
                lost_at.insert(set, step.at);
            } else if rules.keeps_last_replicas
                && lost_at.get(&set).is_none_or(|at| step.at.duration_since(*at) > MAX_LATENCY)
                && is_last_replica(objects, &set, pod)
            {
                let what = format!("pod {} was the last Ready replica of {}", change.key.name, set.name);
                found.push(Violation { invariant: "no-outage-by-eviction", step: step.number, what });
            }
        }
    });
    found
}

fn is_last_replica(objects: &Objects, set: &ObjectKey, pod: &Value) -> bool {
    let desired = objects.get(set).and_then(|set| set.at("/spec/replicas")?.as_i64());
    let has_budget = all(objects, "policy", "poddisruptionbudgets").any(|(key, budget)| {
        key.namespace == set.namespace
            && Labels::of_object(budget.at("/spec/selector")).is_some_and(|selector| selector.matches(pod))
    });
    let mut others = all(objects, "", "pods")
        .map(|(_, other)| other)
        .filter(|other| object::uid(other) != object::uid(pod) && replica_set_of(other).as_ref() == Some(set));
    let is_unschedulable = |other: &Value| {
        object::condition(other, "PodScheduled").is_some_and(|condition| condition["reason"] == "Unschedulable")
    };
    let is_bound = objects.get(set).is_some_and(|set| set.at("/spec/template/spec/nodeName").is_some());
    let can_move = !is_bound && !is_only_node(objects);
    desired > Some(1) && can_move && !has_budget && !others.any(|other| is_serving(other) || is_unschedulable(other))
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::{Value, json};

    use super::super::testing::{HistoryBuilder, Row};
    use crate::cluster::{NODE_SERVICE, fixture};
    use crate::scenarios::inject::conditions::{dead_webhook, manager_upgrade, terminating_pod};

    fn set_ready(history: &mut HistoryBuilder, pod: &str, status: &str) {
        history
            .change_pod("world", pod, |pod| pod["status"]["conditions"] = json!([{"type": "Ready", "status": status}]));
    }

    /// Starts a drain of n1 `wait` seconds after these objects appear.
    fn start_with(history: &mut HistoryBuilder, objects: Vec<Value>, wait: i64) {
        set_ready(history, "web-n1", "True");
        history.scheduler_renewed(0);
        history.wait(60);
        history.seed("world", objects);
        history.wait(wait);
        history.start("n1");
    }

    fn broken_service(node: &str) -> Vec<Value> {
        let mut set = fixture::daemon_set(NODE_SERVICE);
        set["status"] = json!({"numberUnavailable": 1});
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "spec": {"nodeName": node},
            "metadata": {"name": "cache", "namespace": "kube-system", "labels": {"app": NODE_SERVICE}}});
        vec![set, pod]
    }

    fn no_rebuilds(nodes: &[&str]) -> Vec<Value> {
        let mut objects = fixture::volume("data", nodes, "2026-11-30T02:00:00Z".parse().expect("a time"));
        objects.push(json!({"apiVersion": "longhorn.io/v1beta2", "kind": "Setting", "value": "0",
            "metadata": {"name": "concurrent-replica-rebuild-per-node-limit", "namespace": fixture::LONGHORN_NAMESPACE}}));
        objects
    }

    fn upgrade(state: &str) -> Vec<Value> {
        let member = json!({"apiVersion": "longhorn.io/v1beta2", "kind": "Node",
            "metadata": {"name": "n1", "namespace": fixture::LONGHORN_NAMESPACE}});
        manager_upgrade("n2", state).into_iter().chain([member]).collect()
    }

    fn terminating(node: &str, since: &str) -> Vec<Value> {
        vec![terminating_pod(node, format!("2026-11-30T{since}:00Z").parse().expect("a time"))]
    }

    pub(crate) const RECOVERABLE_AT_START: &[Row] = &[
        ("nothing is broken", false, |history| start_with(history, Vec::new(), 60)),
        ("no scheduler runs", true, |history| {
            history.scheduler_renewed(300);
            history.wait(60);
            history.start("n1");
        }),
        ("a webhook has no endpoint", true, |history| start_with(history, dead_webhook().to_vec(), 60)),
        ("it lost them a moment ago", false, |history| start_with(history, dead_webhook().to_vec(), 5)),
        ("the DNS cache of another node", true, |history| start_with(history, broken_service("n2"), 60)),
        ("the DNS cache of the target", false, |history| start_with(history, broken_service("n1"), 60)),
        ("a replica would not be rebuilt", true, |history| start_with(history, no_rebuilds(&["n1", "n2"]), 60)),
        ("the target has no replica", false, |history| start_with(history, no_rebuilds(&["n2", "n3"]), 60)),
        ("Longhorn upgrades another node", true, |history| start_with(history, upgrade("relocating-engines"), 60)),
        ("the upgrade has completed", false, |history| start_with(history, upgrade("completed"), 60)),
        ("a pod is stuck", true, |history| start_with(history, terminating("n1", "01:00"), 60)),
        ("a pod is terminating", false, |history| start_with(history, terminating("n1", "01:59"), 60)),
        ("a pod is stuck elsewhere", false, |history| start_with(history, terminating("n2", "01:00"), 60)),
        ("overridden", false, |history| {
            history.spec("n1", |spec| spec["overrides"] = json!([{"gate": "replacements"}]));
            start_with(history, dead_webhook().to_vec(), 60);
        }),
    ];

    /// Evicts the pod on n1 after `change`. Before it, that pod and the one on n2 are Ready.
    fn evict_after(history: &mut HistoryBuilder, replicas: i64, change: fn(&mut HistoryBuilder)) {
        let set = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet",
            "metadata": {"name": "web", "namespace": "default"}, "spec": {"replicas": replicas}});
        history.seed("world", vec![set]);
        set_ready(history, "web-n1", "True");
        set_ready(history, "web-n2", "True");
        change(history);
        history.evict("web-n1", Some("uid-web-n1"));
    }

    fn fail_other(history: &mut HistoryBuilder) {
        set_ready(history, "web-n2", "False");
        history.wait(60);
    }

    pub(crate) const NO_OUTAGE_BY_EVICTION: &[Row] = &[
        ("another replica is Ready", false, |history| evict_after(history, 3, |_| {})),
        ("the last Ready replica", true, |history| evict_after(history, 3, fail_other)),
        ("only one is desired", false, |history| evict_after(history, 1, fail_other)),
        ("the other failed a moment ago", false, |history| {
            evict_after(history, 3, |history| set_ready(history, "web-n2", "False"));
        }),
        ("maint evicted the other a moment ago", true, |history| {
            evict_after(history, 3, |history| history.evict("web-n2", Some("uid-web-n2")));
        }),
        ("no node accepts a replacement", false, |history| {
            evict_after(history, 3, |history| {
                fail_other(history);
                let refused = json!([{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}]);
                history.change_pod("world", "web-n3", |pod| pod["status"]["conditions"] = refused);
            });
        }),
    ];
}
