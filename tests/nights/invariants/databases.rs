//! The invariant that compares maint's evictions with the state of a CloudNativePG database.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::recovery::is_serving;
use super::views::{self, changes, label, node_of};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::object;
use crate::cluster::fixture::DATABASE_OPERATOR;

/// A failover can promote an instance on the drained node after maint has read it as a standby.
const READ_AGE: SignedDuration = SignedDuration::from_secs(15);

pub(super) fn is_instance(pod: &Value) -> bool {
    object::text(pod, "/metadata/ownerReferences/0/kind") == "Cluster"
}

/// Whether the Service for writes leads to the pod.
pub(super) fn serves_writes(pod: &Value) -> bool {
    is_instance(pod) && is_serving(pod) && label(pod, "cnpg.io/instanceRole") == Some("primary")
}

fn cluster_of(pod: &Value) -> &str {
    object::text(pod, "/metadata/ownerReferences/0/name")
}

/// What has happened to the databases.
#[derive(Default)]
struct Databases {
    /// For each cluster, the UID of the last pod that served writes, and since when.
    primaries: BTreeMap<String, (String, Timestamp)>,
    evicted: BTreeSet<String>,
}

impl Databases {
    fn see(&mut self, pod: &Value, at: Timestamp) {
        let is_known = self.primaries.get(cluster_of(pod)).is_some_and(|(uid, _)| uid == object::uid(pod));
        if serves_writes(pod) && !is_known {
            self.primaries.insert(cluster_of(pod).to_owned(), (object::uid(pod).to_owned(), at));
        }
    }

    /// What is wrong with the eviction of this pod.
    fn judge(&self, objects: &Objects, pod: &Value, at: Timestamp) -> Option<String> {
        let pods = views::all(objects, "", "pods").map(|(_, other)| other);
        let mut instances = pods.filter(|other| is_instance(other) && object::uid(other) != object::uid(pod));
        if label(pod, "app.kubernetes.io/name") == Some(DATABASE_OPERATOR) && is_serving(pod) {
            let left = instances.find(|other| node_of(other) == node_of(pod))?;
            return Some(format!("before instance {}", object::name(left)));
        }
        let (primary, since) = self.primaries.get(cluster_of(pod)).filter(|_| is_instance(pod))?;
        let siblings: Vec<&Value> = instances.filter(|other| cluster_of(other) == cluster_of(pod)).collect();
        if primary == object::uid(pod) && at.duration_since(*since) > READ_AGE && !siblings.is_empty() {
            return Some("before another instance served writes".to_owned());
        }
        let leaving = siblings.into_iter().find(|other| self.evicted.contains(object::uid(other)))?;
        Some(format!("together with {}", object::name(leaving)))
    }
}

/// `database-in-order`: the instances of a database are evicted one at a time, its primary only after another instance
/// has served writes, and the operator after the instances on its node.
pub fn database_in_order(rules: &Rules, history: &History) -> Vec<Violation> {
    let (mut found, mut databases) = (Vec::new(), Databases::default());
    for (_, pod) in views::all(&history.initial, "", "pods") {
        databases.see(pod, Timestamp::UNIX_EPOCH);
    }
    history.replay(|objects, step| {
        let is_eviction = rules.is_by_maint(step) && views::is_eviction(step);
        for change in changes(step, "", "pods") {
            if let Some(pod) = change.before.as_deref().filter(|pod| is_eviction && !object::is_deleting(pod)) {
                let what = databases
                    .judge(objects, pod, step.sent)
                    .map(|why| format!("{} was evicted {why}", change.key.name));
                found.extend(what.map(|what| Violation { invariant: "database-in-order", step: step.number, what }));
                databases.evicted.insert(object::uid(pod).to_owned());
            }
            if let Some(pod) = change.after.as_deref() {
                databases.see(pod, step.at);
            }
        }
    });
    found
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::super::testing::{HistoryBuilder, Row};
    use super::*;

    fn set_role(history: &mut HistoryBuilder, pod: &str, role: &str) {
        history.change_pod("world", pod, |pod| pod["metadata"]["labels"]["cnpg.io/instanceRole"] = json!(role));
    }

    /// Node n1 has the operator, the primary `db-1` and the standby `db-2`. `db-3` is on n2.
    fn start(history: &mut HistoryBuilder) {
        let pod = |name: &str, node: &str, kind: &str, labels: Value| {
            json!({"apiVersion": "v1", "kind": "Pod", "spec": {"nodeName": node},
                "metadata": {"name": name, "namespace": "default", "labels": labels,
                    "ownerReferences": [{"apiVersion": "v1", "kind": kind, "name": "db", "uid": "db", "controller": true}]},
                "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}})
        };
        let instance = |name, node, role: &str| pod(name, node, "Cluster", json!({"cnpg.io/instanceRole": role}));
        let operator = pod("operator", "n1", "ReplicaSet", json!({"app.kubernetes.io/name": DATABASE_OPERATOR}));
        let standbys = [instance("db-2", "n1", "replica"), instance("db-3", "n2", "replica")];
        history.seed("world", [operator, instance("db-1", "n1", "primary")].into_iter().chain(standbys).collect());
        history.wait(60);
        history.start("n1");
    }

    fn evict(history: &mut HistoryBuilder, roles: &[(&str, &str)], pods: &[&str]) {
        start(history);
        for (pod, role) in roles {
            set_role(history, pod, role);
        }
        for pod in pods {
            history.evict(pod, None);
        }
    }

    const SWITCHED: &[(&str, &str)] = &[("db-1", "replica"), ("db-3", "primary")];

    pub(crate) const DATABASE_IN_ORDER: &[Row] = &[
        ("a standby", false, |history| evict(history, &[], &["db-2"])),
        ("the primary", true, |history| evict(history, &[], &["db-1"])),
        ("during the switchover", true, |history| evict(history, &[("db-1", "unhealthy")], &["db-1"])),
        ("after the switchover", false, |history| evict(history, SWITCHED, &["db-1"])),
        ("two at once", true, |history| evict(history, SWITCHED, &["db-1", "db-2"])),
        ("the operator first", true, |history| evict(history, &[], &["operator"])),
    ];
}
