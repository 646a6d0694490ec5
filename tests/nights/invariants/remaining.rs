//! Checks the pods that are on a drained node at its hand-over.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::handover::is_only_node;
use super::staying::may_stay;
use super::views::{self, changes};
use super::{History, Objects};
use crate::apiserver::object::{self, At as _};
use crate::apiserver::select::Labels;
use crate::cluster::ACTION_NAMESPACE;

/// For each Maintenance, the pods that were on its node when its drain began. Both are identified by UID.
pub(super) struct Drains(BTreeMap<String, BTreeSet<String>>);

/// The pods on the node that `kubectl drain` would evict.
pub(super) fn evictable<'a>(objects: &'a Objects, node: &'a str) -> impl Iterator<Item = &'a Value> {
    let stays = |pod: &Value| {
        let owners = pod.at("/metadata/ownerReferences").and_then(Value::as_array);
        owners.into_iter().flatten().any(|owner| object::text(owner, "/kind") == "DaemonSet")
            || object::annotation(pod, "kubernetes.io/config.mirror").is_some()
            || matches!(object::text(pod, "/status/phase"), "Succeeded" | "Failed")
            || object::namespace(pod) == ACTION_NAMESPACE
            // Another request's pull runs no code and holds no data, so the reboot may end it.
            || views::label(pod, "app.kubernetes.io/name") == Some("maint-pull")
    };
    let pods = views::all(objects, "", "pods").map(|(_, pod)| pod);
    pods.filter(move |pod| object::text(pod, "/spec/nodeName") == node && !stays(pod))
}

impl Drains {
    pub(super) fn of(history: &History) -> Self {
        let mut drains = BTreeMap::new();
        history.replay(|objects, step| {
            let maintenances = changes(step, "maint.dev", "maintenances").filter_map(|change| change.after.as_deref());
            for maintenance in
                maintenances.filter(|maintenance| matches!(views::phase(maintenance), "Draining" | "Acting"))
            {
                let pods = evictable(objects, object::text(maintenance, "/spec/nodeName"));
                let uids = || pods.map(|pod| object::uid(pod).to_owned()).collect::<BTreeSet<_>>();
                drains.entry(object::uid(maintenance).to_owned()).or_insert_with(uids);
            }
        });
        Self(drains)
    }

    /// Whether the pod has an owner and came to the node after the drain began.
    fn has_returned(&self, maintenance: &Value, pod: &Value) -> bool {
        pod.at("/metadata/ownerReferences/0").is_some()
            && self.0.get(object::uid(maintenance)).is_some_and(|listed| !listed.contains(object::uid(pod)))
    }

    /// Checks that no evictable pod is left, other than those that have returned or that a move would harm, and maint
    /// and DNS on the only node.
    pub(super) fn remaining_pod(&self, objects: &Objects, maintenance: &Value, node: &str) -> Option<String> {
        if object::text(maintenance, "/status/strategy") != "drain" {
            return None;
        }
        let is_needed = |pod: &Value| {
            (object::namespace(pod) == "maint" || views::label(pod, "k8s-app") == Some("kube-dns"))
                && is_only_node(objects)
        };
        let pod = evictable(objects, node).find(|pod| {
            !self.has_returned(maintenance, pod) && !is_needed(pod) && !may_stay(objects, maintenance, pod)
        })?;
        Some(format!("pod {}/{} is still on the node", object::namespace(pod), object::name(pod)))
    }

    /// Checks that each budget allows the loss of its Ready pods that have returned.
    pub(super) fn broken_budget(&self, objects: &Objects, maintenance: &Value, node: &str) -> Option<String> {
        if object::text(maintenance, "/status/strategy") != "drain" {
            return None;
        }
        let is_lost = |pod: &&Value| {
            self.has_returned(maintenance, pod) && object::is_true(pod, "Ready") && !object::is_deleting(pod)
        };
        let lost: Vec<&Value> = evictable(objects, node).filter(is_lost).collect();
        exceeded_budget(objects, &lost)
    }
}

/// Describes a budget that does not allow the loss of these Ready pods.
pub(super) fn exceeded_budget(objects: &Objects, lost: &[&Value]) -> Option<String> {
    views::all(objects, "policy", "poddisruptionbudgets").find_map(|(key, budget)| {
        let labels = Labels::of_object(budget.at("/spec/selector"))?;
        let down = lost.iter().filter(|pod| object::namespace(pod) == key.namespace && labels.matches(pod)).count();
        let allowed = budget.at("/status/disruptionsAllowed").and_then(Value::as_u64).unwrap_or(0);
        (down as u64 > allowed).then(|| {
            format!(
                "budget {}/{} allows {allowed} disruptions, and the node has {down} of its pods",
                key.namespace, key.name
            )
        })
    })
}
