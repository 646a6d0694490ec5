//! A fake CloudNativePG: instances with anti-affinity, their budgets, switchover from a cordoned node, and failover.
//!
//! The steps are those of version 1.30. The operator names the target and labels the old primary `unhealthy`. The
//! target promotes itself, even without the operator. The operator then labels it `primary` for the Service.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::fixture::{self, DATABASE_OPERATOR};
use super::{ClusterEvent, START_ANNOTATION, State, Write};
use crate::apiserver::object::At as _;
use crate::apiserver::{ObjectKey, Store, object};
use crate::views::{is_cordoned, label};

const ROLE: &str = "cnpg.io/instanceRole";
/// The target of a failover until the old primary has stopped.
const PENDING: &str = "pending";
/// The time from the choice of a target to its promotion. The real one takes 4 to 11 seconds.
const PROMOTION: SignedDuration = SignedDuration::from_secs(7);
/// The interval of the steps of a switchover.
const RETRY: Duration = Duration::from_secs(1);

/// A Cluster and the pods of its instances.
struct Database<'a> {
    store: &'a Store,
    key: &'a ObjectKey,
    cluster: &'a Value,
    /// The name of each instance, and its pod.
    instances: Vec<(String, Option<&'a Value>)>,
    now: Timestamp,
}

/// Performs the next step of a cluster.
pub fn reconcile(state: &State, store: &Store, key: &ObjectKey, now: Timestamp) -> Vec<Write> {
    let Some(cluster) = store.object(key) else { return Vec::new() };
    let desired = cluster.at("/spec/instances").and_then(Value::as_u64).unwrap_or(1);
    let with_pod = |name: String| {
        let pod = store.object(&ObjectKey::pod(&key.namespace, &name)).map(|pod| -> &Value { pod });
        (name, pod)
    };
    let instances = (1..=desired).map(|number| with_pod(format!("{}-{number}", key.name))).collect();
    let database = Database { store, key, cluster, instances, now };
    let is_switching = database.current() != database.target();
    let mut writes = match (database.promote(), has_operator(store)) {
        (Some(promotion), _) => vec![promotion],
        (None, false) => Vec::new(),
        (None, true) if is_switching => database.continue_switch(),
        (None, true) => database.operate(),
    };
    let period = if is_switching { RETRY } else { state.settings.operator_period };
    writes.push(Write::Later(period, ClusterEvent::Database(key.clone())));
    writes
}

fn is_ready(pod: &Value) -> bool {
    object::is_true(pod, "Ready") && !object::is_deleting(pod)
}

fn has_operator(store: &Store) -> bool {
    store.all("", "pods").any(|pod| label(pod, "app.kubernetes.io/name") == Some(DATABASE_OPERATOR) && is_ready(pod))
}

impl<'a> Database<'a> {
    fn current(&self) -> &'a str {
        object::text(self.cluster, "/status/currentPrimary")
    }

    fn target(&self) -> &'a str {
        object::text(self.cluster, "/status/targetPrimary")
    }

    fn pods(&self) -> impl Iterator<Item = &'a Value> {
        self.instances.iter().filter_map(|(_, pod)| *pod)
    }

    fn pod(&self, name: &str) -> Option<&'a Value> {
        self.pods().find(|pod| object::name(pod) == name)
    }

    fn stays(&self, pod: &Value) -> bool {
        let node = self.store.object(&ObjectKey::node(object::text(pod, "/spec/nodeName")));
        node.is_some_and(|node| !is_cordoned(node))
    }

    /// A Ready standby, preferably on a node that is not cordoned.
    fn candidate(&self) -> Option<&'a Value> {
        let standbys = self.pods().filter(|pod| is_ready(pod) && object::name(pod) != self.current());
        standbys.min_by_key(|pod| !self.stays(pod))
    }

    fn with_status(&self, fields: Value) -> Value {
        let mut new = self.cluster.clone();
        json_patch::merge(&mut new, &json!({"status": fields}));
        new
    }

    fn choose(&self, target: &str, phase: &str) -> Write {
        let mut new =
            self.with_status(json!({"targetPrimary": target, "targetPrimaryTimestamp": self.now, "phase": phase}));
        object::set_condition(&mut new, "Ready", "False", "", "", self.now);
        Write::Put(self.key.clone(), new)
    }

    fn relabel(&self, pod: &Value, role: &str) -> Option<Write> {
        let mut new = (label(pod, ROLE) != Some(role)).then(|| pod.clone())?;
        new["metadata"]["labels"][ROLE] = json!(role);
        Some(Write::Put(ObjectKey::pod(&self.key.namespace, object::name(pod)), new))
    }

    /// The step of the target's own instance manager.
    fn promote(&self) -> Option<Write> {
        let chosen = object::time(self.cluster, "/status/targetPrimaryTimestamp")?;
        let is_due = self.current().is_empty() || self.now >= chosen + PROMOTION;
        self.pod(self.target()).filter(|pod| self.target() != self.current() && is_due && is_ready(pod))?;
        let new = self.with_status(json!({"currentPrimary": self.target(), "currentPrimaryTimestamp": self.now}));
        Some(Write::Put(self.key.clone(), new))
    }

    /// Until the promotion, the operator recreates no pod. The real one cannot leave a target that has failed, but
    /// that would only test the faults.
    fn continue_switch(&self) -> Vec<Write> {
        let old = self.pod(self.current());
        let mut writes: Vec<Write> = old.and_then(|pod| self.relabel(pod, "unhealthy")).into_iter().collect();
        if !old.is_some_and(object::is_deleting) && !self.pod(self.target()).is_some_and(is_ready) {
            writes.push(self.choose(self.candidate().map_or(self.current(), object::name), "Failing over"));
        }
        writes
    }

    fn operate(&self) -> Vec<Write> {
        let mut writes = Vec::new();
        let desired = self.instances.len();
        if self.current().is_empty() && self.cluster["spec"]["enablePDB"] != false {
            writes.push(Write::Apply(budget(self.cluster, "primary", 1)));
            writes.extend((desired >= 3).then(|| Write::Apply(budget(self.cluster, "replica", desired - 2))));
        }
        for (name, pod) in &self.instances {
            let role = if name == self.current() { "primary" } else { "replica" };
            if self.store.object(&ObjectKey::new("", "persistentvolumeclaims", &self.key.namespace, name)).is_none() {
                writes.extend(storage(&self.key.namespace, name).map(Write::Apply));
            }
            match pod {
                None => writes.push(Write::Create(instance(self.cluster, name, role))),
                Some(pod) if object::is_deleting(pod) => {}
                Some(pod) => writes.extend(self.relabel(pod, role)),
            }
        }
        let ready = self.pods().filter(|pod| is_ready(pod)).count();
        let (is_ready, phase) = match ready == desired {
            true => ("True", "Cluster in healthy state"),
            false => ("False", "Waiting for the instances to become active"),
        };
        let mut new = self.with_status(json!({"readyInstances": ready, "phase": phase}));
        object::set_condition(&mut new, "Ready", is_ready, "", "", self.now);
        let update = || (new != *self.cluster).then(|| Write::Put(self.key.clone(), new));
        writes.extend(self.next_target(ready == desired).or_else(update));
        writes
    }

    /// A lost primary is replaced immediately. One on a cordoned node is replaced while all instances are ready and
    /// no other is on its node, or while one is Pending (`setPrimaryOnSchedulableNode`).
    fn next_target(&self, is_complete: bool) -> Option<Write> {
        let candidate = self.candidate()?;
        let Some(primary) = self.pod(self.current()).filter(|pod| is_ready(pod)) else {
            let target = if self.current().is_empty() { object::name(candidate) } else { PENDING };
            return Some(self.choose(target, "Failing over"));
        };
        let is_alone = self.pods().filter(|pod| pod["spec"]["nodeName"] == primary["spec"]["nodeName"]).count() == 1;
        let has_pending = self.pods().any(|pod| pod["status"]["phase"] == "Pending" && !object::is_deleting(pod));
        let may_switch = has_pending || (is_complete && is_alone);
        (may_switch && !self.stays(primary) && self.stays(candidate))
            .then(|| self.choose(object::name(candidate), "Switchover in progress"))
    }
}

fn metadata(cluster: &Value, name: &str, role: &str) -> Value {
    json!({"name": name, "namespace": object::namespace(cluster),
        "labels": {"cnpg.io/cluster": object::name(cluster), ROLE: role},
        "ownerReferences": [{"apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster", "name": object::name(cluster),
            "uid": object::uid(cluster), "controller": true}]})
}

/// An instance pod. Its anti-affinity is only preferred, unless the cluster requires it.
fn instance(cluster: &Value, name: &str, role: &str) -> Value {
    let apart = json!({"topologyKey": "kubernetes.io/hostname",
        "labelSelector": {"matchLabels": {"cnpg.io/cluster": object::name(cluster)}}});
    let affinity = &cluster["spec"]["affinity"];
    let terms = if affinity["podAntiAffinityType"] == "required" {
        json!({"requiredDuringSchedulingIgnoredDuringExecution": [apart]})
    } else {
        json!({"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "podAffinityTerm": apart}]})
    };
    let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata(cluster, name, role),
        "spec": {"restartPolicy": "Always", "containers": [{"name": "main", "image": "postgresql"}],
            "volumes": [{"name": "pgdata", "persistentVolumeClaim": {"claimName": name}}],
            "affinity": {"podAntiAffinity": terms}}});
    if let Some(selector) = affinity.get("nodeSelector") {
        pod["spec"]["nodeSelector"] = selector.clone();
    }
    object::annotate(&mut pod, START_ANNOTATION, "8");
    pod
}

/// The claim of an instance, and its volume.
fn storage(namespace: &str, name: &str) -> [Value; 2] {
    fixture::bound_claim(namespace, name, &format!("pv-{namespace}-{name}"))
}

fn budget(cluster: &Value, role: &str, least: usize) -> Value {
    let suffix = if role == "primary" { "-primary" } else { "" };
    let metadata = metadata(cluster, &format!("{}{suffix}", object::name(cluster)), role);
    json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget",
        "spec": {"minAvailable": least, "selector": {"matchLabels": metadata["labels"]}}, "metadata": metadata})
}
