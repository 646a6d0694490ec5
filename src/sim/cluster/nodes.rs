//! Fake kubelets, reboots, the node lifecycle controller and etcd member conditions.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::{ClusterEvent, LEARNER_ANNOTATION, Outage, STUCK_ANNOTATION, State, Write, autoscaler, garbage};
use crate::apiserver::object::At as _;
use crate::apiserver::{ObjectKey, Store, object};

const UNREACHABLE: &str = "node.kubernetes.io/unreachable";
const UNSCHEDULABLE: &str = "node.kubernetes.io/unschedulable";
const ETCD_LABEL: &str = "node-role.kubernetes.io/etcd";
const SERVER_LABEL: &str = "node-role.kubernetes.io/control-plane";
/// The label with which the shipped Plan names the k3s that it has installed.
pub const K3S_LABEL: &str = "example.com/k3s";
/// Tick of the etcd leader (k3s).
const ETCD_TICK: Duration = Duration::from_secs(15);

/// Whether `at` is unset or at least `age` ago.
pub fn is_older(at: Option<Timestamp>, age: Duration, now: Timestamp) -> bool {
    let age = SignedDuration::try_from(age).unwrap_or(SignedDuration::MAX);
    at.is_none_or(|at| now.duration_since(at) >= age)
}

fn lease_key(node: &str) -> ObjectKey {
    ObjectKey::new("coordination.k8s.io", "leases", "kube-node-lease", node)
}

fn renew(store: &Store, node: &str, now: Timestamp) -> Write {
    let key = lease_key(node);
    match store.object(&key) {
        Some(lease) => {
            let mut lease = Value::clone(lease);
            object::map(&mut lease, "spec").insert("renewTime".to_owned(), json!(object::micros(now)));
            Write::Put(key, lease)
        }
        None => Write::Create(json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
            "metadata": {"name": node, "namespace": "kube-node-lease"},
            "spec": {"holderIdentity": node, "leaseDurationSeconds": 40, "renewTime": object::micros(now)}})),
    }
}

/// One kubelet sync. Always renews the lease, and updates the status if it is stale or not Ready.
pub fn kubelet(state: &State, store: &Store, node: &str, now: Timestamp) -> Vec<Write> {
    let Some(found) = store.object(&ObjectKey::node(node)) else { return Vec::new() };
    let mut writes = vec![Write::Later(state.settings.lease_period, ClusterEvent::Kubelet(node.to_owned()))];
    if state.down.contains(node) {
        return writes;
    }
    writes.push(renew(store, node, now));
    let beat = object::condition(found, "Ready").and_then(|ready| object::time(ready, "/lastHeartbeatTime"));
    if !object::is_true(found, "Ready") || is_older(beat, state.settings.status_period, now) {
        let mut new = Value::clone(found);
        object::set_condition(&mut new, "Ready", "True", "KubeletReady", "kubelet is posting ready status", now);
        object::set_heartbeat(&mut new, "Ready", now);
        writes.push(Write::Put(ObjectKey::node(node), new));
    }
    writes
}

/// Powers off a node with its kubelet and API server. The API server EndpointSlice reflects this after `slice_delay`.
pub fn power_off(state: &mut State, node: &str, slice_delay: Duration) -> Vec<Write> {
    state.down.insert(node.to_owned());
    stop_k3s(state, node, slice_delay)
}

/// Stops the kubelet and API server while the node stays up.
pub fn stop_k3s(state: &mut State, node: &str, slice_delay: Duration) -> Vec<Write> {
    state.servers_down.insert(node.to_owned());
    vec![
        Write::Kubelet(node.to_owned(), false),
        Write::Servers(node.to_owned(), false),
        Write::Later(slice_delay, ClusterEvent::ServerSlice),
    ]
}

/// k3s runs again, unless the node went down meanwhile.
pub fn restarted_k3s(state: &State, node: &str) -> Vec<Write> {
    if state.down.contains(node) {
        return Vec::new();
    }
    vec![Write::Kubelet(node.to_owned(), true), Write::Later(Duration::ZERO, ClusterEvent::ServerUp(node.to_owned()))]
}

/// k3s listens, unless the node went down meanwhile.
pub fn server_starting(state: &State, node: &str) -> Vec<Write> {
    if state.down.contains(node) { Vec::new() } else { vec![Write::ServersStarting(node.to_owned())] }
}

/// The API server of a node is back, unless the node went down again.
pub fn server_up(state: &mut State, store: &Store, node: &str) -> Vec<Write> {
    if state.down.contains(node) {
        return Vec::new();
    }
    state.servers_down.remove(node);
    let mut writes =
        vec![Write::Servers(node.to_owned(), true), Write::Later(Duration::ZERO, ClusterEvent::ServerSlice)];
    if state.settings.resets_coredns && store.object(&ObjectKey::node(node)).is_some_and(|node| is_server(node)) {
        let key = ObjectKey::new("apps", "deployments", "kube-system", "coredns");
        writes.extend(store.object(&key).map(|coredns| autoscaler::scaled(key.clone(), coredns, 1)));
    }
    writes
}

fn is_server(node: &Value) -> bool {
    node.at("/metadata/labels").and_then(|labels| labels.get(SERVER_LABEL)).is_some()
}

/// `default/kubernetes`: the addresses of the API servers that are up.
pub fn server_slice(state: &State, store: &Store) -> Vec<Write> {
    let endpoints: Vec<Value> = store
        .all("", "nodes")
        .filter(|node| is_server(node))
        .filter(|node| !state.servers_down.contains(object::name(node)))
        .map(|node| json!({"addresses": [object::text(node, "/status/addresses/0/address")], "conditions": {"ready": true}}))
        .collect();
    let key = ObjectKey::new("discovery.k8s.io", "endpointslices", "default", "kubernetes");
    match store.object(&key) {
        Some(slice) => {
            let mut new = Value::clone(slice);
            new["endpoints"] = Value::Array(endpoints);
            if new != **slice {
                new["metadata"]["generation"] = json!(slice["metadata"]["generation"].as_i64().unwrap_or(1) + 1);
            }
            vec![Write::Put(key, new)]
        }
        None => vec![Write::Create(json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
            "metadata": {"name": "kubernetes", "namespace": "default",
                "labels": {"kubernetes.io/service-name": "kubernetes"}},
            "addressType": "IPv4", "endpoints": endpoints,
            "ports": [{"name": "https", "port": 6443, "protocol": "TCP"}]}))],
    }
}

/// The version of a kernel or a kubelet after an update: four patch releases later.
pub fn next_version(running: &str) -> Option<String> {
    let (series, patch) = running.rsplit_once('.')?;
    Some(format!("{series}.{}", patch.parse::<u32>().ok()?.checked_add(4)?))
}

/// The version of k3s that the node starts at its next boot, if a Plan has installed one.
pub fn installed_k3s(node: &Value) -> Option<String> {
    Some(node.at("/metadata/labels")?.get(K3S_LABEL)?.as_str()?.replace("-k3s", "+k3s"))
}

/// Boots a node. One status update sets the new boot ID, the new kernel and Ready.
/// The statuses of its pods follow after `status_lag`.
pub fn boot(state: &mut State, store: &Store, node: &str, now: Timestamp) -> Vec<Write> {
    if !state.down.remove(node) {
        return Vec::new();
    }
    match state.settings.clock_error {
        Some((error, lasts)) => state.wrong_clocks.insert(node.to_owned(), (error, now + lasts)),
        None => state.wrong_clocks.remove(node),
    };

    let mut writes = vec![
        Write::Kubelet(node.to_owned(), true),
        Write::ServersStarting(node.to_owned()),
        Write::Later(state.settings.server_lag, ClusterEvent::ServerUp(node.to_owned())),
        renew(store, node, now),
    ];
    let key = ObjectKey::node(node);
    if let Some(found) = store.object(&key) {
        let mut new = Value::clone(found);
        let boot_id = state.random.uuid();
        let info = object::map(&mut new, "status").entry("nodeInfo").or_insert_with(|| json!({}));
        if let Some(info) = info.as_object_mut() {
            info.insert("bootID".to_owned(), json!(boot_id));
            let has_new_kubelet = state.settings.updates_kubelets && boot_id.ends_with(|digit| digit < '8');
            for field in std::iter::once("kernelVersion").chain(has_new_kubelet.then_some("kubeletVersion")) {
                if let Some(version) = info.get(field).and_then(Value::as_str).and_then(next_version) {
                    info.insert(field.to_owned(), json!(version));
                }
            }
            if let Some(version) = installed_k3s(found) {
                info.insert("kubeletVersion".to_owned(), json!(version));
            }
            if let Some(patch) = state.settings.installed_kernel {
                info.insert("kernelVersion".to_owned(), json!(format!("6.12.{patch}")));
            }
        }
        let local = state.clock_of(node, now);
        object::set_condition(&mut new, "Ready", "True", "KubeletReady", "kubelet is posting ready status", local);
        object::set_heartbeat(&mut new, "Ready", now);
        writes.push(Write::Put(key, new));
    }

    if state.settings.status_lag.is_zero() {
        writes.extend(restart_pods(state, store, node, now));
    } else {
        state.lagging.insert(node.to_owned());
        writes.push(Write::Later(state.settings.status_lag, ClusterEvent::PodStatuses(node.to_owned())));
    }
    writes
}

/// The pods of a node that has booted restart, and terminating pods finish.
pub fn restart_pods(state: &mut State, store: &Store, node: &str, now: Timestamp) -> Vec<Write> {
    state.lagging.remove(node);
    if state.down.contains(node) {
        return Vec::new();
    }

    let (acted, now, mut writes) = (state.acting.remove(node), state.clock_of(node, now), Vec::new());
    for pod in pods_on(store, node) {
        let key = ObjectKey::pod(object::namespace(pod), object::name(pod));
        let uid = object::uid(pod).to_owned();
        if acted.as_ref() == Some(&key) {
            let mut new = Value::clone(pod);
            object::map(&mut new, "status").insert("phase".to_owned(), json!("Succeeded"));
            object::set_condition(&mut new, "Ready", "False", "PodCompleted", "", now);
            writes.push(Write::Put(key, new));
        } else if object::is_deleting(pod) {
            if object::annotation(pod, STUCK_ANNOTATION).is_some() {
                let mut new = pod.clone();
                let annotations = new.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut);
                annotations.map(|annotations| annotations.remove(STUCK_ANNOTATION));
                writes.push(Write::Put(key.clone(), new));
            }
            writes.push(Write::Later(state.settings.stop, ClusterEvent::Stop(key, uid)));
        } else if object::text(pod, "/status/phase") == "Running" {
            writes.push(Write::Put(key.clone(), restarted(pod, now)));
            writes.push(Write::Later(state.settings.start, ClusterEvent::Start(key, uid)));
        } else {
            writes.push(Write::Later(state.settings.start, ClusterEvent::Start(key, uid)));
        }
    }
    writes
}

/// The pods that are bound to a node.
pub fn pods_on<'a>(store: &'a Store, node: &str) -> impl Iterator<Item = &'a Value> {
    let node = node.to_owned();
    store.all("", "pods").map(AsRef::as_ref).filter(move |pod| object::text(pod, "/spec/nodeName") == node)
}

fn restarted(pod: &Value, now: Timestamp) -> Value {
    let mut new = pod.clone();
    for kind in ["Ready", "ContainersReady"] {
        object::set_condition(&mut new, kind, "False", "ContainersNotReady", "", now);
    }
    let statuses = object::map(&mut new, "status").get_mut("containerStatuses").and_then(Value::as_array_mut);
    for status in statuses.into_iter().flatten() {
        let count = status.get("restartCount").and_then(Value::as_i64).unwrap_or(0);
        // The runtime finds the container gone when it starts.
        let exit = json!({"exitCode": 255, "reason": "Unknown", "startedAt": status["state"]["running"]["startedAt"],
            "finishedAt": object::seconds(now)});
        if let Some(status) = status.as_object_mut() {
            if !exit["startedAt"].is_null() {
                status.insert("lastState".to_owned(), json!({"terminated": exit}));
                status.insert("state".to_owned(), json!({"waiting": {"reason": "ContainerCreating"}}));
            }
            status.insert("restartCount".to_owned(), json!(count + 1));
            status.insert("ready".to_owned(), json!(false));
        }
    }
    new
}

/// The node lifecycle controller. A node whose lease is older than the grace period becomes Unknown, and its pods
/// become unready.
pub fn monitor(state: &State, store: &Store, now: Timestamp) -> Vec<Write> {
    let mut writes = vec![Write::Later(state.settings.monitor_period, ClusterEvent::Monitor)];
    // When all servers are off, so is this controller, and they and their pods stay Ready.
    let has_servers = store.all("", "nodes").any(|node| is_server(node));
    let mut hosts = store.all("", "nodes").filter(|node| !has_servers || is_server(node));
    if hosts.all(|node| state.down.contains(object::name(node))) {
        return writes;
    }

    // Renew the leases of the control loops, if the cluster has them.
    for (name, outage) in
        [("kube-controller-manager", Outage::ControllerManager), ("kube-scheduler", Outage::Scheduler)]
    {
        let own = ObjectKey::new("coordination.k8s.io", "leases", "kube-system", name);
        let Some(lease) = store.object(&own).filter(|_| state.settings.outage != Some(outage)) else { continue };
        let mut lease = Value::clone(lease);
        object::map(&mut lease, "spec").insert("renewTime".to_owned(), json!(object::micros(now)));
        writes.push(Write::Put(own, lease));
    }
    if state.settings.outage == Some(Outage::ControllerManager) {
        return writes;
    }
    for node in store.all("", "nodes") {
        let name = object::name(node);
        let renewed = store.object(&lease_key(name)).and_then(|lease| object::time(lease, "/spec/renewTime"));
        let ready = object::condition(node, "Ready").map_or("", |ready| object::text(ready, "/status"));
        if ready == "Unknown" {
            writes.extend(garbage::unreachable(state, store, name, now));
            continue;
        }
        if renewed.is_none() || !is_older(renewed, state.settings.node_grace, now) {
            continue;
        }
        let mut new = Value::clone(node);
        let message = "Kubelet stopped posting node status.";
        object::set_condition(&mut new, "Ready", "Unknown", "NodeStatusUnknown", message, now);
        for effect in ["NoSchedule", "NoExecute"] {
            set_taint(&mut new, UNREACHABLE, effect, true, now);
        }
        writes.push(Write::Put(ObjectKey::node(name), new));
        for pod in pods_on(store, name).filter(|pod| object::is_true(pod, "Ready")) {
            let mut new = pod.clone();
            object::set_condition(&mut new, "Ready", "False", "", "", now);
            writes.push(Write::Put(ObjectKey::pod(object::namespace(pod), object::name(pod)), new));
        }
    }
    writes
}

/// Syncs the unschedulable taint with `spec.unschedulable`, and removes the unreachable taints from a Ready node.
pub fn taints(store: &Store, node: &str, now: Timestamp) -> Vec<Write> {
    let key = ObjectKey::node(node);
    let Some(found) = store.object(&key) else { return Vec::new() };
    let mut new = Value::clone(found);
    let cordoned = found.at("/spec/unschedulable").and_then(Value::as_bool) == Some(true);
    set_taint(&mut new, UNSCHEDULABLE, "NoSchedule", cordoned, now);
    if object::is_true(found, "Ready") {
        for effect in ["NoSchedule", "NoExecute"] {
            set_taint(&mut new, UNREACHABLE, effect, false, now);
        }
    }
    vec![Write::Put(key, new)]
}

fn set_taint(node: &mut Value, key: &str, effect: &str, present: bool, now: Timestamp) {
    let spec = object::map(node, "spec");
    let mut taints = spec.get("taints").and_then(Value::as_array).cloned().unwrap_or_default();
    let same = |taint: &Value| object::text(taint, "/key") == key && object::text(taint, "/effect") == effect;
    match (taints.iter().any(same), present) {
        (false, true) => taints.push(json!({"key": key, "effect": effect, "timeAdded": object::seconds(now)})),
        (true, false) => taints.retain(|taint| !same(taint)),
        _ => return,
    }
    if taints.is_empty() {
        spec.remove("taints");
    } else {
        spec.insert("taints".to_owned(), Value::Array(taints));
    }
}

/// The etcd leader updates the condition of every member. As in k3s, that of a member that is down stays True and gets its
/// heartbeats. Nothing is written without quorum.
pub fn etcd(state: &State, store: &Store, now: Timestamp) -> Vec<Write> {
    let mut writes = vec![Write::Later(ETCD_TICK, ClusterEvent::Etcd)];
    let labelled = |node: &&Value| node.at("/metadata/labels").and_then(|labels| labels.get(ETCD_LABEL)).is_some();
    let members: Vec<&Value> = store.all("", "nodes").map(AsRef::as_ref).filter(labelled).collect();
    let up = members.iter().filter(|node| !state.down.contains(object::name(node))).count();
    if members.is_empty() || up * 2 <= members.len() {
        return writes;
    }
    for node in members {
        let name = object::name(node);
        let (status, reason) = match object::annotation(node, LEARNER_ANNOTATION) {
            Some(_) => ("False", "MemberIsLearner"),
            None => ("True", "MemberNotLearner"),
        };
        let condition = object::condition(node, "EtcdIsVoter");
        let beat = condition.and_then(|condition| object::time(condition, "/lastHeartbeatTime"));
        let same = condition.is_some_and(|condition| object::text(condition, "/status") == status);
        if same && !is_older(beat, state.settings.etcd_period, now) {
            continue;
        }
        let mut new = node.clone();
        object::set_condition(&mut new, "EtcdIsVoter", status, reason, "", now);
        object::set_heartbeat(&mut new, "EtcdIsVoter", now);
        writes.push(Write::Put(ObjectKey::node(name), new));
    }
    writes
}
