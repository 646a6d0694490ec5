//! The scheduler: it filters the nodes, and binds a pod to the one with the highest score.

mod scores;

use std::cmp::Reverse;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::Write;
use crate::apiserver::object::At as _;
use crate::apiserver::select::Labels;
use crate::apiserver::{ObjectKey, Store, binding, object};
use scores::Candidate;

const CORDON: &str = "node.kubernetes.io/unschedulable";

/// Whether the pod tolerates a taint without a value.
fn tolerates(pod: &Value, key: &str, effect: &str) -> bool {
    pod.at("/spec/tolerations").and_then(Value::as_array).into_iter().flatten().any(|toleration| {
        let field = |pointer: &str| object::text(toleration, pointer);
        (field("/key") == key || (field("/key").is_empty() && field("/operator") == "Exists"))
            && ["", effect].contains(&field("/effect"))
    })
}

/// Whether the node is Ready, and the pod tolerates its cordon and its taints.
fn schedulable(pod: &Value, node: &Value) -> bool {
    let mut taints = node.at("/spec/taints").and_then(Value::as_array).into_iter().flatten();
    let tainted = taints.any(|taint| {
        let effect = object::text(taint, "/effect");
        matches!(effect, "NoSchedule" | "NoExecute") && !tolerates(pod, object::text(taint, "/key"), effect)
    });
    let cordoned = node.at("/spec/unschedulable").and_then(Value::as_bool) == Some(true);
    object::is_true(node, "Ready") && !tainted && (!cordoned || tolerates(pod, CORDON, "NoSchedule"))
}

fn selects(pod: &Value, node: &Value) -> bool {
    let wanted = pod.at("/spec/nodeSelector").and_then(Value::as_object);
    let labels = node.at("/metadata/labels");
    // Of node affinity, only the selection and the exclusion of nodes by name are modeled.
    let required = &pod["spec"]["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
    let field = &required["nodeSelectorTerms"][0]["matchFields"][0];
    let is_named = field["values"].as_array().is_some_and(|names| names.contains(&node["metadata"]["name"]));
    field["operator"] != if is_named { "NotIn" } else { "In" }
        && wanted.into_iter().flatten().all(|(key, value)| labels.and_then(|labels| labels.get(key)) == Some(value))
}

/// Checks required anti-affinity by hostname: no pod in the same namespace that matches a term is on the node.
pub fn satisfies_anti_affinity(pod: &Value, node: &str, placed: &[(&Value, &str)]) -> bool {
    let terms = pod.at("/spec/affinity/podAntiAffinity/requiredDuringSchedulingIgnoredDuringExecution");
    let terms = terms.and_then(Value::as_array).into_iter().flatten();
    terms.filter_map(|term| Labels::of_object(term.get("labelSelector"))).all(|selector| {
        let mut here = placed.iter().filter(|(_, host)| *host == node);
        !here.any(|(other, _)| object::namespace(other) == object::namespace(pod) && selector.matches(other))
    })
}

/// Checks required affinity by hostname. Terminating pods count, and the first pod of a group that selects itself can go
/// anywhere.
fn satisfies_affinity(pod: &Value, node: &str, placed: &[(&Value, &str)]) -> bool {
    let terms = pod.at("/spec/affinity/podAffinity/requiredDuringSchedulingIgnoredDuringExecution");
    let terms = terms.and_then(Value::as_array).into_iter().flatten();
    terms.filter_map(|term| Labels::of_object(term.get("labelSelector"))).all(|selector| {
        let matches = |other: &Value| object::namespace(other) == object::namespace(pod) && selector.matches(other);
        let hosts: Vec<&str> = placed.iter().filter(|(other, _)| matches(other)).map(|(_, host)| *host).collect();
        hosts.contains(&node) || (hosts.is_empty() && matches(pod))
    })
}

/// Whether no pod on the node has the pod's host port. Only the first port is modeled.
fn has_free_port(pod: &Value, node: &str, placed: &[(&Value, &str)]) -> bool {
    const PORT: &str = "/spec/containers/0/ports/0/hostPort";
    pod.at(PORT).is_none_or(|port| !placed.iter().any(|(other, host)| *host == node && other.at(PORT) == Some(port)))
}

/// Whether the node has the memory that the pod requests. Only the first container's request in `Gi` is modeled.
pub fn has_room<'a>(pod: &Value, node: &Value, pods: impl Iterator<Item = &'a Value>) -> bool {
    let gibibytes = |object: &Value, pointer| object::text(object, pointer).strip_suffix("Gi")?.parse::<u64>().ok();
    let request = |pod: &Value| gibibytes(pod, "/spec/containers/0/resources/requests/memory");

    let Some((needed, allocatable)) = request(pod).zip(gibibytes(node, "/status/allocatable/memory")) else {
        return true;
    };
    needed + pods.filter_map(request).sum::<u64>() <= allocatable
}

/// Binds every pending pod. Where the real scheduler breaks a tie at random, this one takes the first node by name.
pub fn schedule(store: &Store, now: Timestamp) -> Vec<Write> {
    let (mut waiting, mut placed) = (Vec::new(), Vec::new());
    for pod in store.all("", "pods") {
        match (object::text(pod, "/spec/nodeName"), object::text(pod, "/status/phase")) {
            ("", "Pending") if !object::is_deleting(pod) => waiting.push(pod),
            ("", _) | (_, "Succeeded" | "Failed") => {}
            (node, _) => placed.push((pod.as_ref(), node)),
        }
    }
    let mut writes = Vec::new();
    for pod in waiting {
        let (mut candidates, mut lacks_room) = (Vec::new(), false);
        for node in store.all("", "nodes") {
            let name = object::name(node);
            let suits_neighbors = satisfies_affinity(pod, name, &placed)
                && satisfies_anti_affinity(pod, name, &placed)
                && has_free_port(pod, name, &placed);
            if schedulable(pod, node) && selects(pod, node) && suits_neighbors {
                let pods: Vec<_> = placed.iter().filter(|(_, host)| *host == name).map(|(pod, _)| *pod).collect();
                if has_room(pod, node, pods.iter().copied()) {
                    candidates.push(Candidate { node, pods });
                } else {
                    lacks_room = true;
                }
            }
        }
        let names = candidates.iter().map(|candidate| object::name(candidate.node));
        let best = scores::for_candidates(pod, &candidates).into_iter().map(Reverse).zip(names).min();
        let mut new = Value::clone(pod);
        if let Some(message) = binding::denial(store, object::namespace(pod), object::name(pod)) {
            object::set_condition(&mut new, "PodScheduled", "False", "SchedulerError", &message, now);
        } else if let Some((_, name)) = best {
            placed.push((pod, name));
            object::map(&mut new, "spec").insert("nodeName".to_owned(), json!(name));
            object::set_condition(&mut new, "PodScheduled", "True", "", "", now);
        } else {
            let message = if lacks_room { "no node is available: Insufficient memory" } else { "no node is available" };
            object::set_condition(&mut new, "PodScheduled", "False", "Unschedulable", message, now);
        }
        writes.push(Write::Put(ObjectKey::pod(object::namespace(pod), object::name(pod)), new));
    }
    writes
}
