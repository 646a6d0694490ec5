//! Maps nodes and pods to the Longhorn model, and the model to API objects.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::member::{Health, Manager, Member, Observed};
use super::replicas::Replica;
use super::volume::{Attachment, Engine, Mode, Ticket};
use super::{Longhorn, Volume};
use crate::apiserver::object::At as _;
use crate::apiserver::{ObjectKey, Store, object};
use crate::cluster::fixture::{self, LONGHORN_NAMESPACE};
use crate::cluster::{ClusterEvent, State, Write};
use crate::views::is_cordoned;

/// The claim of a pod; pods of the simulated cluster have one at most.
pub(in crate::cluster) fn claim_of(pod: &Value) -> Option<&str> {
    pod.at("/spec/volumes/0/persistentVolumeClaim/claimName")?.as_str()
}

/// One reconcile of longhorn-manager. Writes only what changed since the previous one.
pub(in crate::cluster) fn reconcile(state: &mut State, store: &Store, now: Timestamp) -> Vec<Write> {
    let nodes = observe(state, store);
    let Some(longhorn) = &mut state.longhorn else { return Vec::new() };
    let claims = store.all("", "pods").filter_map(|pod| Some((claim_of(pod)?, pod.at("/spec/nodeName")?.as_str()?)));
    longhorn.advance(&nodes, &claims.collect(), now);
    let mut writes = vec![Write::Later(state.settings.operator_period, ClusterEvent::Longhorn)];
    // An evicted instance manager returns only after the uncordon.
    let lacking = longhorn.members.iter().filter(|(node, member)| {
        member.manager == Manager::Error && member.is_ready() && !member.cordoned && manager_of(store, node).is_none()
    });
    writes.extend(lacking.map(|(node, _)| Write::Create(manager_pod(node))));
    if state.longhorn_published.as_ref() == Some(longhorn) {
        return writes;
    }
    let published = state.longhorn_published.replace(longhorn.clone());
    let published = published.as_ref();
    if published.is_none_or(|published| published.settings != longhorn.settings) {
        writes.extend(settings(longhorn).map(Write::Apply));
    }
    for node in longhorn.members.keys() {
        let host = Host::from_name(longhorn, node);
        if published.is_none_or(|published| Host::from_name(published, node) != host) {
            writes.extend(host.into_iter().flat_map(|host| host.writes(node, now)));
        }
    }
    for (name, volume) in &longhorn.volumes {
        let before = published.and_then(|published| published.volumes.get(name));
        if before == Some(volume) {
            continue;
        }
        writes.extend(of_volume(name, volume, now).into_iter().map(Write::Apply));
        let gone = before.into_iter().flat_map(|volume| volume.replicas.by_node.keys());
        let key = |node| ObjectKey::new("longhorn.io", "replicas", LONGHORN_NAMESPACE, &format!("{name}-r-{node}"));
        writes.extend(gone.filter(|node| !volume.replicas.is_on(node)).map(|node| Write::Remove(key(node))));
        writes.extend(attachments(name, volume));
        // `auto-delete-pod-when-volume-detached-unexpectedly`
        if before.is_some_and(|volume| matches!(volume.attachment, Attachment::Crashed(_))) {
            let users = store.all("", "pods").filter(|pod| claim_of(pod) == Some(name.as_str()));
            writes.extend(users.map(|pod| Write::Delete(ObjectKey::pod(object::namespace(pod), object::name(pod)))));
        }
    }
    writes
}

fn manager_name(node: &str) -> String {
    format!("instance-manager-{node}")
}

fn manager_of<'a>(store: &'a Store, node: &str) -> Option<&'a Value> {
    store.object(&ObjectKey::pod(LONGHORN_NAMESPACE, &manager_name(node))).map(AsRef::as_ref)
}

fn observe<'a>(state: &State, store: &'a Store) -> Vec<(&'a str, Observed)> {
    let observed = |node: &'a Value| {
        let name = object::name(node);
        let manager = match manager_of(store, name).filter(|pod| !object::is_deleting(pod)) {
            None => Manager::Error,
            Some(pod) if object::is_true(pod, "Ready") => Manager::Running,
            Some(_) => Manager::Starting,
        };
        let (ready, powered) = (object::is_true(node, "Ready"), !state.down.contains(name));
        (name, Observed { ready, cordoned: is_cordoned(node), powered, manager })
    };
    store.all("", "nodes").map(|node| observed(node)).collect()
}

fn manager_pod(node: &str) -> Value {
    let name = manager_name(node);
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": LONGHORN_NAMESPACE,
            "labels": {"longhorn.io/component": "instance-manager", "longhorn.io/node": node},
            "ownerReferences": [{"apiVersion": "longhorn.io/v1beta2", "kind": "InstanceManager", "name": name,
                "uid": name, "controller": true}]},
        "spec": {"nodeName": node, "containers": [{"name": "main", "image": "longhorn-instance-manager"}]}})
}

fn settings(longhorn: &Longhorn) -> [Value; 2] {
    let wait = longhorn.settings.replenishment.as_secs().to_string();
    [("node-drain-policy", longhorn.settings.policy.as_str()), ("replica-replenishment-wait-interval", &wait)]
        .map(|(name, value)| fixture::longhorn_setting(name, value))
}

/// The state that one node's objects expose.
#[derive(PartialEq, Eq)]
struct Host {
    member: Member,
    engines: Vec<String>,
    protected: bool,
    evicting: bool,
}

impl Host {
    fn from_name(longhorn: &Longhorn, node: &str) -> Option<Self> {
        let member = *longhorn.members.get(node)?;
        let has_processes = !matches!(member.manager, Manager::Error | Manager::Starting);
        let here = longhorn.volumes.iter().filter(|(_, volume)| has_processes && volume.runs_engine_on(node));
        Some(Self {
            member,
            engines: here.map(|(name, _)| format!("{name}-e-0")).collect(),
            protected: longhorn.protects(node),
            evicting: longhorn.volumes.values().any(|volume| volume.replicas.evicting.contains_key(node)),
        })
    }

    fn writes(&self, name: &str, now: Timestamp) -> [Write; 3] {
        let engines: Vec<&str> = self.engines.iter().map(String::as_str).collect();
        let [mut node, mut manager, budget] = fixture::longhorn_node(name, &engines, now);
        let health = self.member.health;
        if !self.member.is_ready() {
            let reason = if health == Health::Down { "KubernetesNodeNotReady" } else { "ManagerPodDown" };
            object::set_condition(&mut node, "Ready", "False", reason, "", now);
        }
        if self.member.cordoned {
            object::set_condition(&mut node, "Schedulable", "False", "KubernetesNodeCordoned", "", now);
        }
        if !matches!(health, Health::Ready | Health::Silent) {
            for condition in node["status"]["diskStatus"]["default"]["conditions"].as_array_mut().into_iter().flatten()
            {
                condition["status"] = json!("False");
                condition["reason"] = json!("NodeNotReady");
            }
        }
        node["status"]["autoEvicting"] = json!(self.evicting);
        manager["status"]["currentState"] = json!(match self.member.manager {
            Manager::Running | Manager::Silent => "running",
            Manager::Starting => "starting",
            Manager::Unknown => "unknown",
            Manager::Error => "error",
        });
        let key = ObjectKey::new("policy", "poddisruptionbudgets", LONGHORN_NAMESPACE, &manager_name(name));
        [
            Write::Apply(node),
            Write::Apply(manager),
            if self.protected { Write::Apply(budget) } else { Write::Remove(key) },
        ]
    }
}

fn stamp(at: Option<Timestamp>) -> Value {
    json!(at.map_or_default(object::seconds))
}

/// The Volume, Engine and Replica objects: the healthy fixture, adjusted to match the model.
fn of_volume(name: &str, model: &Volume, now: Timestamp) -> Vec<Value> {
    let nodes: Vec<&str> = model.replicas.by_node.keys().map(String::as_str).collect();
    let mut all = fixture::volume(name, &nodes, now);
    let [volume, engine, replicas @ ..] = all.as_mut_slice() else { return all };
    let (state, engine_state, desired_node, current_node) = match &model.attachment {
        Attachment::Detached => ("detached", "stopped", "", ""),
        Attachment::Attaching(node) => ("attaching", "starting", node.as_str(), ""),
        Attachment::Attached(node, Engine::Unknown) => ("attached", "unknown", node.as_str(), node.as_str()),
        Attachment::Attached(node, _) => ("attached", "running", node.as_str(), node.as_str()),
        Attachment::Detaching(node) => ("detaching", "stopped", "", node.as_str()),
        Attachment::Crashed(_) => ("detaching", "stopped", "", ""),
    };
    volume["spec"]["numberOfReplicas"] = json!(model.replicas.desired);
    volume["spec"]["nodeID"] = json!(desired_node);
    volume["status"]["state"] = json!(state);
    volume["status"]["currentNodeID"] = json!(current_node);
    volume["status"]["robustness"] = json!(model.robustness());
    volume["status"]["lastDegradedAt"] = stamp(model.degraded_at);
    volume["status"]["remountRequestedAt"] = stamp(model.remount_requested_at);
    if model.replicas.unschedulable {
        object::set_condition(volume, "Scheduled", "False", "ReplicaSchedulingFailure", "", now);
    }
    let mut addresses = BTreeMap::new();
    for (replica, (node, replica_state)) in replicas.iter_mut().zip(&model.replicas.by_node) {
        let (healthy, failed) = match *replica_state {
            Replica::Healthy(since) => (Some(since), None),
            Replica::Failed(at, since) => (since, Some(at)),
            Replica::Starting(_) | Replica::Rebuilding(_) => (None, None),
        };
        replica["spec"]["healthyAt"] = stamp(healthy);
        replica["spec"]["failedAt"] = stamp(failed);
        replica["spec"]["evictionRequested"] = json!(model.replicas.evicting.contains_key(node));
        replica["status"]["currentState"] = json!(if model.runs_replica_on(node) { "running" } else { "stopped" });
        // An engine keeps the addresses when it has no modes.
        if failed.is_none() {
            addresses.insert(object::name(replica).to_owned(), format!("{node}:10000"));
        }
    }
    let (mut modes, mut rebuilds) = (BTreeMap::new(), BTreeMap::new());
    for (node, mode) in model.modes().into_iter().flatten() {
        let (replica, address) = (format!("{name}-r-{node}"), format!("tcp://{node}:10000"));
        match mode {
            Mode::ReadWrite => modes.insert(replica, "RW"),
            Mode::WriteOnly(done) => {
                rebuilds.insert(address, json!({"isRebuilding": true, "progress": done}));
                modes.insert(replica, "WO")
            }
            // A failed replica has no address any more, so the engine cannot name it.
            Mode::Error(_) => modes.insert(format!("UNKNOWN-{address}"), "ERR"),
        };
    }
    engine["spec"]["nodeID"] = json!(desired_node);
    engine["status"]["currentState"] = json!(engine_state);
    engine["status"]["replicaModeMap"] = json!(model.modes().map(|_| modes));
    engine["status"]["currentReplicaAddressMap"] = json!(addresses);
    engine["status"]["rebuildStatus"] = json!(model.modes().map(|_| rebuilds));
    all
}

/// The Longhorn and Kubernetes VolumeAttachments of a volume.
fn attachments(name: &str, volume: &Volume) -> [Write; 2] {
    let csi = format!("csi-{name}");
    let mut own = fixture::longhorn_attachment(name, volume.ticket.as_ref().map_or("", Ticket::node));
    let tickets = &mut own["spec"]["attachmentTickets"];
    let node = match &volume.ticket {
        Some(Ticket::Pod(node)) => Some(node.as_str()),
        Some(Ticket::Eviction(node)) => {
            *tickets = json!({"eviction": {"id": "eviction", "type": "volume-eviction-controller", "nodeID": node}});
            None
        }
        None => {
            *tickets = json!({});
            volume.engine_node()
        }
    };
    let Some(node) = node else {
        return [Write::Apply(own), Write::Remove(ObjectKey::new("storage.k8s.io", "volumeattachments", "", &csi))];
    };
    let theirs = json!({"apiVersion": "storage.k8s.io/v1", "kind": "VolumeAttachment", "metadata": {"name": csi},
        "spec": {"attacher": "driver.longhorn.io", "nodeName": node, "source": {"persistentVolumeName": format!("pv-{name}")}},
        "status": {"attached": matches!(volume.attachment, Attachment::Attached(..) | Attachment::Detaching(_))}});
    [Write::Apply(own), Write::Apply(theirs)]
}
