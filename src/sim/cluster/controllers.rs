//! Minimal workload, disruption and EndpointSlice controllers.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Map, Value, json};

use super::{ClusterEvent, State, Write, deployments, observe};
use crate::apiserver::object::At as _;
use crate::apiserver::select::Labels;
use crate::apiserver::{ObjectKey, Store, binding, object};

/// After this time, a pod in `disruptedPods` is assumed not to have been evicted.
const DELETION_TIMEOUT: SignedDuration = SignedDuration::from_secs(120);

pub(super) fn number(value: &Value, pointer: &str) -> i64 {
    value.at(pointer).and_then(Value::as_i64).unwrap_or(0)
}

pub(super) fn owned<'a>(store: &'a Store, group: &str, resource: &str, owner: &ObjectKey, uid: &str) -> Vec<&'a Value> {
    let mine = |object: &&Value| {
        let owners = object.at("/metadata/ownerReferences").and_then(Value::as_array);
        object::namespace(object) == owner.namespace
            && owners.into_iter().flatten().any(|entry| object::text(entry, "/uid") == uid)
    };
    store.all(group, resource).map(AsRef::as_ref).filter(mine).collect()
}

pub(super) fn is_active(pod: &Value) -> bool {
    !object::is_deleting(pod) && !matches!(object::text(pod, "/status/phase"), "Succeeded" | "Failed")
}

/// Reconciles a workload.
pub fn workload(state: &mut State, store: &Store, key: &ObjectKey, now: Timestamp) -> Vec<Write> {
    let Some(found) = store.object(key) else { return Vec::new() };
    if object::is_deleting(found) {
        return Vec::new();
    }
    let uid = object::uid(found).to_owned();
    match key.resource.resource.as_str() {
        "deployments" => deployments::deployment(store, key, found),
        "daemonsets" => daemon_set(state, store, key, found, &uid),
        "statefulsets" => stateful_set(store, key, found, &uid),
        _ => deployments::replica_set(state, store, key, found, now),
    }
}

pub(super) fn from_template(owner: &Value, name: &str) -> Value {
    let template = owner.at("/spec/template").cloned().unwrap_or(Value::Null);
    let mut metadata = template.get("metadata").and_then(Value::as_object).cloned().unwrap_or_else(Map::new);
    metadata.insert("name".to_owned(), json!(name));
    metadata.insert("namespace".to_owned(), json!(object::namespace(owner)));
    metadata.insert("ownerReferences".to_owned(), reference(owner));
    let spec = template.get("spec").cloned().unwrap_or_else(|| json!({}));
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
}

pub(super) fn reference(owner: &Value) -> Value {
    json!([{"apiVersion": "apps/v1", "kind": object::text(owner, "/kind"), "name": object::name(owner),
        "uid": object::uid(owner), "controller": true, "blockOwnerDeletion": true}])
}

pub(super) fn put_status(key: &ObjectKey, found: &Value, members: &[(&str, i64)]) -> Write {
    let mut new = found.clone();
    let generation = number(found, "/metadata/generation");
    let status = object::map(&mut new, "status");
    status.insert("observedGeneration".to_owned(), json!(generation));
    for (name, value) in members {
        status.insert((*name).to_owned(), json!(value));
    }
    Write::Put(key.clone(), new)
}

fn stateful_set(store: &Store, key: &ObjectKey, found: &Value, uid: &str) -> Vec<Write> {
    let all = owned(store, "", "pods", key, uid);
    let count = |test: fn(&Value) -> bool| i64::try_from(all.iter().filter(|pod| test(pod)).count()).unwrap_or(0);
    // As in `computeReplicaStatus`, terminating pods count as ready but belong to no revision.
    let (living, ready) = (count(is_active), count(|pod| object::is_true(pod, "Ready")));
    let members =
        [("replicas", living), ("readyReplicas", ready), ("availableReplicas", ready), ("currentReplicas", living)];
    let mut writes = vec![put_status(key, found, &members)];

    // Objects are stored without the API's defaults, so a set is ordered only if it says so.
    let is_ordered = object::text(found, "/spec/podManagementPolicy") == "OrderedReady";
    for index in 0..found.at("/spec/replicas").and_then(Value::as_i64).unwrap_or(1) {
        let name = format!("{}-{index}", key.name);
        let member = all.iter().find(|pod| object::name(pod) == name);
        if member.is_none() {
            writes.push(Write::Create(from_template(found, &name)));
        }
        if is_ordered && !member.is_some_and(|pod| is_active(pod) && object::is_true(pod, "Ready")) {
            break;
        }
    }
    writes
}

/// The node that the pod of a DaemonSet is on, or waits for.
fn node_of_daemon(pod: &Value) -> &str {
    let required = &pod["spec"]["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
    pod["spec"]["nodeName"].as_str().unwrap_or(object::text(required, "/nodeSelectorTerms/0/matchFields/0/values/0"))
}

/// One pod on each node that the template selects, cordoned or not. Of several pods on a node, the oldest stays.
fn daemon_set(state: &mut State, store: &Store, key: &ObjectKey, found: &Value, uid: &str) -> Vec<Write> {
    let (_, claims) = deployments::claim(store, found);
    if !claims.is_empty() {
        let again = Write::Later(std::time::Duration::ZERO, ClusterEvent::Workload(key.clone()));
        return claims.into_iter().chain([again]).collect();
    }
    let pods = owned(store, "", "pods", key, uid);
    let (mut desired, mut ready) = (0, 0);
    let mut changes = Vec::new();
    for node in store.all("", "nodes") {
        let selector = found.at("/spec/template/spec/nodeSelector").and_then(Value::as_object);
        let labels = node.at("/metadata/labels");
        if !selector.into_iter().flatten().all(|(key, value)| labels.and_then(|labels| labels.get(key)) == Some(value))
        {
            continue;
        }
        desired += 1;
        let name = object::name(node);
        let here: Vec<_> = pods.iter().filter(|pod| node_of_daemon(pod) == name).collect();
        if here.is_empty() {
            let mut pod = from_template(found, &format!("{}-{}", key.name, state.random.suffix(5)));
            // The scheduler's part shows only while a shutdown keeps it from binding the pod.
            if binding::denial(store, &key.namespace, object::name(&pod)).is_some() {
                let field = json!({"key": "metadata.name", "operator": "In", "values": [name]});
                pod["spec"]["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"] =
                    json!({"nodeSelectorTerms": [{"matchFields": [field]}]});
            } else {
                object::map(&mut pod, "spec").insert("nodeName".to_owned(), json!(name));
            }
            changes.push(Write::Create(pod));
        }
        let mut active: Vec<_> = here.iter().filter(|pod| is_active(pod)).collect();
        active.sort_by_key(|pod| (object::time(pod, "/metadata/creationTimestamp"), object::name(pod)));
        changes.extend(active.iter().skip(1).map(|pod| Write::Delete(deployments::pod_key(pod))));
        ready += i64::from(here.iter().any(|pod| is_active(pod) && object::is_true(pod, "Ready")));
    }
    let members = [
        ("desiredNumberScheduled", desired),
        ("currentNumberScheduled", desired),
        ("updatedNumberScheduled", desired),
        ("numberReady", ready),
        ("numberAvailable", ready),
        ("numberUnavailable", desired - ready),
        ("numberMisscheduled", 0),
    ];
    let mut writes = vec![put_status(key, found, &members)];
    writes.extend(changes);
    writes
}

/// The disruption controller.
pub fn budgets(store: &Store, now: Timestamp) -> Vec<Write> {
    store.all("policy", "poddisruptionbudgets").map(|budget| self::budget(store, budget, now)).collect()
}

fn budget(store: &Store, budget: &Value, now: Timestamp) -> Write {
    let namespace = object::namespace(budget);
    let selector = Labels::of_object(budget.at("/spec/selector"));
    let selected = |pod: &&Value| {
        object::namespace(pod) == namespace && selector.as_ref().is_some_and(|selector| selector.matches(pod))
    };
    let pods: Vec<&Value> = store
        .all("", "pods")
        .map(AsRef::as_ref)
        .filter(selected)
        .filter(|pod| !matches!(object::text(pod, "/status/phase"), "Succeeded" | "Failed"))
        .collect();
    let mut disrupted = budget.at("/status/disruptedPods").and_then(Value::as_object).cloned().unwrap_or_default();
    disrupted.retain(|name, at| {
        let since = at.as_str().and_then(|text| text.parse::<Timestamp>().ok());
        let fresh = since.is_some_and(|since| now.duration_since(since) < DELETION_TIMEOUT);
        fresh && pods.iter().any(|pod| object::name(pod) == name && !object::is_deleting(pod))
    });
    let healthy = pods.iter().filter(|pod| {
        object::is_true(pod, "Ready") && !object::is_deleting(pod) && !disrupted.contains_key(object::name(pod))
    });
    let healthy = i64::try_from(healthy.count()).unwrap_or(0);
    let (expected, desired) = budget_targets(store, budget, &pods);
    let failed = sync_failure(budget, &pods);
    let allowed = if expected > 0 && failed.is_none() { (healthy - desired).max(0) } else { 0 };
    let mut new = budget.clone();
    let status = object::map(&mut new, "status");
    // A failed sync does not update `observedGeneration` (`failSafe`).
    if failed.is_none() {
        status.insert("observedGeneration".to_owned(), json!(number(budget, "/metadata/generation")));
    }
    for (name, value) in [
        ("expectedPods", expected),
        ("desiredHealthy", desired),
        ("currentHealthy", healthy),
        ("disruptionsAllowed", allowed),
    ] {
        status.insert(name.to_owned(), json!(value));
    }
    if disrupted.is_empty() {
        status.remove("disruptedPods");
    } else {
        status.insert("disruptedPods".to_owned(), Value::Object(disrupted));
    }
    let (value, reason) = match (&failed, allowed) {
        (Some(_), _) => ("False", "SyncFailed"),
        (None, 0) => ("False", "InsufficientPods"),
        (None, _) => ("True", "SufficientPods"),
    };
    object::set_condition(&mut new, "DisruptionAllowed", value, reason, failed.as_deref().unwrap_or_default(), now);
    Write::Put(ObjectKey::new("policy", "poddisruptionbudgets", namespace, object::name(budget)), new)
}

/// Why the controller cannot compute the expected pod count. Every form except an integer `minAvailable` needs the
/// scale of each pod's owner.
fn sync_failure(budget: &Value, pods: &[&Value]) -> Option<String> {
    let least = budget.at("/spec/minAvailable").filter(|value| !value.is_null());
    if least.is_some_and(|least| !least.is_string()) {
        return None;
    }
    pods.iter().find_map(|pod| {
        let owners = pod.at("/metadata/ownerReferences").and_then(Value::as_array).into_iter().flatten();
        let owner = owners.into_iter().find(|owner| owner.get("controller").and_then(Value::as_bool) == Some(true))?;
        let kind = object::text(owner, "/kind");
        let scales = matches!(kind, "Deployment" | "ReplicaSet" | "StatefulSet" | "ReplicationController");
        (!scales).then(|| format!("{}s does not implement the scale subresource", kind.to_lowercase()))
    })
}

/// Returns the expected and the desired healthy pod counts. An integer `minAvailable` counts the pods; the other forms
/// use the owners' replicas, so a pod without a controller counts as healthy but not as expected. Percentages round up.
fn budget_targets(store: &Store, budget: &Value, pods: &[&Value]) -> (i64, i64) {
    let mut owners: BTreeMap<ObjectKey, i64> = BTreeMap::new();
    for pod in pods {
        let key = ObjectKey::pod(object::namespace(pod), object::name(pod));
        if let Some(owner) = observe::owner(&key, Some(pod)) {
            // The ReplicaSets of a Deployment count once, with its replicas.
            let owner = observe::owner(&owner, store.object(&owner).map(AsRef::as_ref)).unwrap_or(owner);
            let replicas = store.object(&owner).map_or(0, |owner| number(owner, "/spec/replicas"));
            owners.insert(owner, replicas);
        }
    }
    let scaled: i64 = owners.values().sum();
    let part = |value: &Value, total: i64| match value {
        Value::String(text) => {
            let percent = text.trim_end_matches('%').parse::<i64>().unwrap_or(100);
            (total * percent + 99) / 100
        }
        other => other.as_i64().unwrap_or(0),
    };
    let spec = |field: &str| budget.at(&format!("/spec/{field}")).filter(|value| !value.is_null());
    match (spec("maxUnavailable"), spec("minAvailable")) {
        (Some(most), _) => (scaled, (scaled - part(most, scaled)).max(0)),
        (None, Some(least @ Value::String(_))) => (scaled, part(least, scaled)),
        (None, Some(least)) => (i64::try_from(pods.len()).unwrap_or(0), part(least, 0)),
        (None, None) => (i64::try_from(pods.len()).unwrap_or(0), 1),
    }
}

/// One EndpointSlice for each Service with a selector.
pub fn slices(store: &Store) -> Vec<Write> {
    let mut writes = Vec::new();
    for service in store.all("", "services") {
        let Some(selector) = Labels::of_map(service.at("/spec/selector")) else { continue };
        let (namespace, name) = (object::namespace(service), object::name(service));
        let endpoints: Vec<Value> = store
            .all("", "pods")
            .filter(|pod| object::namespace(pod) == namespace && selector.matches(pod))
            .filter(|pod| !object::text(pod, "/status/podIP").is_empty())
            .filter(|pod| !matches!(object::text(pod, "/status/phase"), "Succeeded" | "Failed"))
            .map(|pod| endpoint(pod))
            .collect();
        if service["spec"]["type"] == "LoadBalancer" {
            writes.push(publish_addresses(store, service, &endpoints));
        }

        let key = ObjectKey::new("discovery.k8s.io", "endpointslices", namespace, &format!("{name}-sim"));
        if let Some(slice) = store.object(&key) {
            let mut new = Value::clone(slice);
            if let Some(map) = new.as_object_mut() {
                map.insert("endpoints".to_owned(), Value::Array(endpoints));
            }
            writes.push(Write::Put(key, new));
        } else {
            let mut labels = service.at("/metadata/labels").and_then(Value::as_object).cloned().unwrap_or_default();
            labels.insert("kubernetes.io/service-name".to_owned(), json!(name));
            writes.push(Write::Create(json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
                    "metadata": {"name": format!("{name}-sim"), "namespace": namespace, "labels": labels},
                    "addressType": "IPv4", "endpoints": endpoints,
                    "ports": service.at("/spec/ports").cloned().unwrap_or_else(|| json!([]))})));
        }
    }
    writes
}

/// k3s's ServiceLB publishes the nodes' own addresses. For local traffic it lists only the nodes with a ready endpoint,
/// although the others answer too.
fn publish_addresses(store: &Store, service: &Value, endpoints: &[Value]) -> Write {
    let is_listed = |node: &str| {
        service["spec"]["externalTrafficPolicy"] != "Local"
            || endpoints.iter().any(|endpoint| endpoint["nodeName"] == node && endpoint["conditions"]["ready"] == true)
    };
    let nodes = store.all("", "nodes").filter(|node| object::is_true(node, "Ready") && is_listed(object::name(node)));

    let mut new = service.clone();
    new["status"]["loadBalancer"]["ingress"] =
        nodes.map(|node| json!({"ip": object::text(node, "/status/addresses/0/address")})).collect();
    Write::Put(ObjectKey::new("", "services", object::namespace(service), object::name(service)), new)
}

fn endpoint(pod: &Value) -> Value {
    let (serving, terminating) = (object::is_true(pod, "Ready"), object::is_deleting(pod));
    json!({"addresses": [object::text(pod, "/status/podIP")], "nodeName": object::text(pod, "/spec/nodeName"),
        "conditions": {"ready": serving && !terminating, "serving": serving, "terminating": terminating},
        "targetRef": {"kind": "Pod", "namespace": object::namespace(pod), "name": object::name(pod),
            "uid": object::uid(pod)}})
}
