//! Maps nodes and pods to the Longhorn model, and the model to API objects.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::volume::{Attachment, Replica};
use super::{Longhorn, Manager, Member, Members, Volume};
use crate::apiserver::object::At as _;
use crate::apiserver::{ObjectKey, Store, object};
use crate::cluster::fixture::{self, LONGHORN_NAMESPACE};
use crate::cluster::{ClusterEvent, State, Write};
use crate::invariants::views::is_cordoned;

/// The claim of a pod; pods of the simulated cluster have one at most.
pub(in crate::cluster) fn claim_of(pod: &Value) -> Option<&str> {
    pod.at("/spec/volumes/0/persistentVolumeClaim/claimName")?.as_str()
}

/// One reconcile of longhorn-manager. Writes only what changed since the previous one.
pub(in crate::cluster) fn reconcile(state: &mut State, store: &Store, now: Timestamp) -> Vec<Write> {
    let members = members(state, store);
    let Some(longhorn) = &mut state.longhorn else { return Vec::new() };
    let claims = store.all("", "pods").filter_map(|pod| Some((claim_of(pod)?, pod.at("/spec/nodeName")?.as_str()?)));
    longhorn.advance(members, &claims.collect(), now);
    let mut writes = vec![Write::Later(state.settings.operator_period, ClusterEvent::Longhorn)];
    // An evicted instance manager returns only after the uncordon.
    let lacking =
        longhorn.members.iter().filter(|(_, one)| one.manager == Manager::Missing && one.ready && !one.cordoned);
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
        let host = Host::of(longhorn, node);
        if published.is_none_or(|published| Host::of(published, node) != host) {
            writes.extend(host.into_iter().flat_map(|host| host.writes(node, now)));
        }
    }
    for (name, volume) in &longhorn.volumes {
        let robustness = volume.robustness(&longhorn.members);
        let before = published
            .and_then(|published| published.volumes.get(name).map(|one| (one, one.robustness(&published.members))));
        if before != Some((volume, robustness)) {
            writes.extend(of_volume(name, volume, robustness, now).into_iter().map(Write::Apply));
            let gone = longhorn.members.keys().filter(|node| !volume.has_replica_on(node));
            let key = |node| ObjectKey::new("longhorn.io", "replicas", LONGHORN_NAMESPACE, &format!("{name}-r-{node}"));
            writes.extend(gone.map(|node| Write::Remove(key(node))));
            writes.extend(attachments(name, volume));
        }
    }
    writes
}

fn manager_name(node: &str) -> String {
    format!("instance-manager-{node}")
}

fn members(state: &State, store: &Store) -> Members {
    let member = |node: &Value| {
        let name = object::name(node);
        let manager = match store.object(&ObjectKey::pod(LONGHORN_NAMESPACE, &manager_name(name))) {
            None => Manager::Missing,
            Some(pod) if object::is_true(pod, "Ready") && !state.down.contains(name) => Manager::Running,
            Some(_) => Manager::Down,
        };
        (name.to_owned(), Member { ready: object::is_true(node, "Ready"), cordoned: is_cordoned(node), manager })
    };
    store.all("", "nodes").map(|node| member(node)).collect()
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
    [("node-drain-policy", longhorn.settings.policy.as_str()), ("replica-replenishment-wait-interval", &wait)].map(
        |(name, value)| {
            json!({"apiVersion": "longhorn.io/v1beta2", "kind": "Setting", "value": value,
                "metadata": {"name": name, "namespace": LONGHORN_NAMESPACE}})
        },
    )
}

/// The state that one node's objects expose.
#[derive(PartialEq, Eq)]
struct Host {
    member: Member,
    engines: Vec<String>,
    protected: bool,
}

impl Host {
    fn of(longhorn: &Longhorn, node: &str) -> Option<Self> {
        let here = longhorn.volumes.iter().filter(|(_, volume)| volume.engine() == Some(node));
        let engines = here.map(|(name, _)| format!("{name}-e-0")).collect();
        Some(Self { member: *longhorn.members.get(node)?, engines, protected: longhorn.protects(node) })
    }

    fn writes(&self, name: &str, now: Timestamp) -> [Write; 3] {
        let engines: Vec<&str> = self.engines.iter().map(String::as_str).collect();
        let [mut node, mut manager, budget] = fixture::longhorn_node(name, &engines, now);
        if !self.member.ready {
            object::set_condition(&mut node, "Ready", "False", "KubernetesNodeNotReady", "", now);
        }
        if self.member.cordoned {
            object::set_condition(&mut node, "Schedulable", "False", "KubernetesNodeCordoned", "", now);
        }
        manager["status"]["currentState"] = json!(match self.member.manager {
            Manager::Running => "running",
            Manager::Down => "unknown",
            Manager::Missing => "stopped",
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
    json!(at.map(object::seconds).unwrap_or_default())
}

/// The Volume, Engine and Replica objects: the healthy fixture, adjusted to match the model.
fn of_volume(name: &str, model: &Volume, robustness: &str, now: Timestamp) -> Vec<Value> {
    let nodes: Vec<&str> = model.replicas.keys().map(String::as_str).collect();
    let mut all = fixture::volume(name, &nodes, now);
    let [volume, engine, replicas @ ..] = all.as_mut_slice() else { return all };
    let (host, attached) = (model.engine().unwrap_or_default(), model.attached_to().is_some());
    volume["spec"]["numberOfReplicas"] = json!(model.desired_replicas);
    volume["spec"]["nodeID"] = json!(host);
    volume["status"]["currentNodeID"] = json!(host);
    volume["status"]["robustness"] = json!(robustness);
    volume["status"]["lastDegradedAt"] = stamp(model.degraded_at);
    volume["status"]["state"] = json!(match model.attachment {
        Attachment::Detached => "detached",
        Attachment::Attaching(_) => "attaching",
        Attachment::Attached(_) => "attached",
        Attachment::Detaching(_) => "detaching",
    });
    if model.unschedulable {
        object::set_condition(volume, "Scheduled", "False", "ReplicaSchedulingFailure", "", now);
    }
    let (mut modes, mut addresses, mut rebuilds) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
    for (replica, (node, replica_state)) in replicas.iter_mut().zip(&model.replicas) {
        let (healthy, failed, mode) = match *replica_state {
            Replica::Healthy(since) => (Some(since), None, attached.then_some("RW")),
            Replica::Failed(at, since) => (since, Some(at), None),
            Replica::Rebuilding(done) => {
                rebuilds.insert(format!("tcp://{node}:10000"), json!({"isRebuilding": true, "progress": done}));
                (None, None, Some("WO"))
            }
        };
        replica["spec"]["healthyAt"] = stamp(healthy);
        replica["spec"]["failedAt"] = stamp(failed);
        replica["status"]["currentState"] = json!(if mode.is_some() { "running" } else { "stopped" });
        if let Some(mode) = mode {
            modes.insert(object::name(replica).to_owned(), mode);
            addresses.insert(object::name(replica).to_owned(), format!("{node}:10000"));
        }
    }
    engine["spec"]["nodeID"] = json!(host);
    engine["status"]["currentState"] = json!(if attached { "running" } else { "stopped" });
    engine["status"]["replicaModeMap"] = json!(modes);
    engine["status"]["currentReplicaAddressMap"] = json!(addresses);
    engine["status"]["rebuildStatus"] = json!(rebuilds);
    all
}

/// The Longhorn and Kubernetes VolumeAttachments of a volume.
fn attachments(name: &str, volume: &Volume) -> [Write; 2] {
    let csi = format!("csi-{name}");
    let mut own = fixture::longhorn_attachment(name, volume.engine().unwrap_or_default());
    let Some(node) = volume.engine() else {
        own["spec"]["attachmentTickets"] = json!({});
        return [Write::Apply(own), Write::Remove(ObjectKey::new("storage.k8s.io", "volumeattachments", "", &csi))];
    };
    let theirs = json!({"apiVersion": "storage.k8s.io/v1", "kind": "VolumeAttachment", "metadata": {"name": csi},
        "spec": {"attacher": "driver.longhorn.io", "nodeName": node, "source": {"persistentVolumeName": format!("pv-{name}")}},
        "status": {"attached": !matches!(volume.attachment, Attachment::Attaching(_))}});
    [Write::Apply(own), Write::Apply(theirs)]
}
