//! A fake Longhorn: its CRDs and the objects of a healthy three-node installation, without real storage.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::{Result, bail};
use jiff::Timestamp;
use maint_sim::apiserver::object;
use maint_sim::cluster::fixture;
use serde_json::{Value, json};

use super::client::Client;
use super::net::NODES;
use super::{node_name, now, objects, wait};

/// Longhorn's namespace.
pub const NAMESPACE: &str = fixture::LONGHORN_NAMESPACE;
const GROUP: &str = "/apis/longhorn.io/v1beta2/namespaces/longhorn-system";
/// When all objects were created and became healthy.
const LONG_AGO: &str = "2026-01-01T00:00:00Z";

/// Plural and kind of each CRD.
const KINDS: [(&str, &str); 13] = [
    ("volumes", "Volume"),
    ("replicas", "Replica"),
    ("engines", "Engine"),
    ("nodes", "Node"),
    ("settings", "Setting"),
    ("instancemanagers", "InstanceManager"),
    ("sharemanagers", "ShareManager"),
    ("volumeattachments", "VolumeAttachment"),
    ("backups", "Backup"),
    ("systembackups", "SystemBackup"),
    ("systemrestores", "SystemRestore"),
    ("backingimages", "BackingImage"),
    ("engineimages", "EngineImage"),
];

const SETTINGS: [(&str, &str); 10] = [
    ("node-drain-policy", "block-if-contains-last-replica"),
    ("replica-replenishment-wait-interval", "600"),
    ("auto-salvage", "true"),
    ("disable-scheduling-on-cordoned-node", "true"),
    ("offline-replica-rebuilding", "false"),
    ("concurrent-replica-rebuild-per-node-limit", "5"),
    ("detach-manually-attached-volumes-when-cordoned", "false"),
    ("replica-soft-anti-affinity", "false"),
    ("default-replica-count", "3"),
    ("current-longhorn-version", "v1.9.2"),
];

/// The volumes, with the node each is attached to.
const VOLUMES: [(&str, Option<usize>); 3] = [("pvc-home", Some(1)), ("pvc-media", Some(2)), ("pvc-archive", None)];

/// The state of a volume. The number is the node (from 1) of the affected replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Volume {
    /// Three healthy replicas. The volume is attached, except for the archive.
    Healthy,
    /// Degraded, with one replica rebuilding at 42%.
    Rebuilding(usize),
    /// Degraded, with one failed replica that is not rebuilt until the replenishment interval has passed.
    Waiting(usize),
    /// Healthy, configured with a single replica on this node.
    SingleReplica(usize),
    /// Healthy, and used by no pod.
    Detached,
    /// All replicas have failed.
    Faulted,
}

/// The volumes that a case has changed, with the time of the change.
type States = BTreeMap<String, (Volume, String)>;

/// The desired volume states. Each change is written to the API.
#[derive(Clone, Default)]
pub struct Longhorn {
    states: Arc<Mutex<States>>,
}

impl Longhorn {
    /// Creates the CRDs and a healthy installation.
    pub async fn create(&self, client: &Client) -> Result<()> {
        let namespace = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": NAMESPACE } });
        client.ensure("/api/v1/namespaces", &namespace).await?;
        for (plural, kind) in KINDS {
            client.ensure("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", &crd(plural, kind)).await?;
        }
        for (plural, kind) in KINDS {
            objects::create_crd(client, &crd(plural, kind)).await?;
        }
        self.reset(client).await
    }

    /// Puts one volume into a state.
    pub async fn set(&self, client: &Client, volume: &str, state: Volume) -> Result<()> {
        if !VOLUMES.iter().any(|(name, _)| *name == volume) {
            bail!("no volume {volume}; there are {}", VOLUMES.map(|(name, _)| name).join(", "));
        }
        self.lock().insert(volume.to_string(), (state, now()));
        self.apply(client).await
    }

    /// Restores healthy volumes and default settings.
    pub async fn reset(&self, client: &Client) -> Result<()> {
        self.lock().clear();
        self.apply(client).await
    }

    fn lock(&self) -> MutexGuard<'_, States> {
        self.states.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn apply(&self, client: &Client) -> Result<()> {
        let all = installation(&self.lock())?;
        let of_kind = |kind: &str| all.iter().filter(|object| object["kind"] == kind).cloned().collect::<Vec<_>>();
        // They block nothing here, because no instance manager's pod runs.
        for budget in of_kind("PodDisruptionBudget") {
            client.ensure(&format!("/apis/policy/v1/namespaces/{NAMESPACE}/poddisruptionbudgets"), &budget).await?;
        }
        for (plural, kind) in KINDS {
            sync(client, plural, of_kind(kind)).await?;
        }
        Ok(())
    }
}

/// Deletes Longhorn's CRDs and waits until they are no longer served. `Longhorn::create` restores them.
pub async fn remove(client: &Client) -> Result<()> {
    let crds = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    for (plural, _) in KINDS {
        client.delete(&format!("{crds}/{plural}.longhorn.io"), None).await?;
    }
    for (plural, _) in KINDS {
        wait::until(wait::CONTROLLERS, format!("CRD {plural}.longhorn.io to be gone"), || async {
            let crd = client.find(&format!("{crds}/{plural}.longhorn.io")).await?;
            let served = client.find(&format!("{GROUP}/{plural}")).await?;
            Ok((crd.is_none() && served.is_none()).then_some(()))
        })
        .await?;
    }
    Ok(())
}

/// Reconciles the objects of one kind, skipping those that are up to date.
async fn sync(client: &Client, plural: &str, desired: Vec<Value>) -> Result<()> {
    let path = format!("{GROUP}/{plural}");
    let mut present: BTreeMap<String, Value> = BTreeMap::new();
    for object in client.list(&path).await? {
        present.insert(object["metadata"]["name"].as_str().unwrap_or("").to_string(), object);
    }
    for mut object in desired {
        let name = object["metadata"]["name"].as_str().unwrap_or("").to_string();
        let old = present.remove(&name);
        if old
            .as_ref()
            .is_some_and(|old| ["spec", "status", "value"].iter().all(|field| old.get(*field) == object.get(*field)))
        {
            continue;
        }
        let stored = match old {
            None => client.create(&path, &object).await?,
            Some(old) => put(client, &format!("{path}/{name}"), &mut object, &old).await?,
        };
        if object.get("status").is_some() {
            // The first write ignores the status, so write it through the subresource.
            put(client, &format!("{path}/{name}/status"), &mut object, &stored).await?;
        }
    }
    for name in present.keys() {
        client.delete(&format!("{path}/{name}"), None).await?;
    }
    Ok(())
}

async fn put(client: &Client, path: &str, object: &mut Value, old: &Value) -> Result<Value> {
    object["metadata"]["resourceVersion"] = old["metadata"]["resourceVersion"].clone();
    let response = client.call(http::Method::PUT, path, &[("content-type", "application/json")], Some(object)).await?;
    if response.status.is_success() {
        response.json()
    } else {
        bail!("PUT {path}: {} {}", response.status, response.message())
    }
}

pub fn crd(plural: &str, kind: &str) -> Value {
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": { "name": format!("{plural}.longhorn.io") },
        "spec": {
            "group": "longhorn.io", "scope": "Namespaced",
            "names": { "plural": plural, "singular": kind.to_lowercase(), "kind": kind, "listKind": format!("{kind}List") },
            "versions": [{ "name": "v1beta2", "served": true, "storage": true, "subresources": { "status": {} },
                "schema": { "openAPIV3Schema": { "type": "object", "x-kubernetes-preserve-unknown-fields": true } } }],
        },
    })
}

/// The list paths of all kinds.
pub fn paths() -> impl Iterator<Item = String> {
    KINDS.iter().map(|(plural, _)| format!("{GROUP}/{plural}"))
}

/// Every object of the installation: the simulator's healthy ones, with the volumes in these states.
fn installation(states: &States) -> Result<Vec<Value>> {
    let long_ago = LONG_AGO.parse()?;
    let mut all = Vec::new();
    let mut engines: BTreeMap<usize, Vec<String>> = BTreeMap::new();
    for (name, attached) in VOLUMES {
        let (state, since) =
            states.get(name).map_or((Volume::Healthy, LONG_AGO), |(state, since)| (*state, since.as_str()));
        let attached = attached.filter(|_| !matches!(state, Volume::Detached | Volume::Faulted));
        all.extend(volume(name, attached, state, since, long_ago));
        if let Some(node) = attached {
            engines.entry(node).or_default().push(format!("{name}-e-0"));
        }
    }
    for node in 1..=NODES {
        let engines: Vec<&str> = engines.get(&node).into_iter().flatten().map(String::as_str).collect();
        all.extend(fixture::longhorn_node(&node_name(node), &engines, long_ago));
    }
    all.extend(SETTINGS.map(|(name, value)| fixture::longhorn_setting(name, value)));
    Ok(all)
}

/// A volume with its engine, its replicas and its VolumeAttachment.
fn volume(name: &str, attached: Option<usize>, state: Volume, since: &str, created: Timestamp) -> Vec<Value> {
    let nodes: Vec<String> = match state {
        Volume::SingleReplica(node) => vec![node_name(node)],
        _ => (1..=NODES).map(node_name).collect(),
    };
    let node = attached.map_or_default(node_name);
    let mut all = fixture::volume(name, &nodes.iter().map(String::as_str).collect::<Vec<_>>(), created);
    all.push(fixture::longhorn_attachment(name, &node));
    let [volume, engine, replicas @ .., attachment] = all.as_mut_slice() else { return all };
    volume["spec"]["nodeID"] = json!(node);
    volume["status"]["currentNodeID"] = json!(node);
    engine["spec"]["nodeID"] = json!(node);
    if let Volume::Rebuilding(index) | Volume::Waiting(index) = state {
        volume["status"]["robustness"] = json!("degraded");
        volume["status"]["lastDegradedAt"] = json!(since);
        let (replica, status) = (&mut replicas[index - 1], &mut engine["status"]);
        let replica_name = object::name(replica).to_owned();
        replica["spec"]["healthyAt"] = json!("");
        if state == Volume::Rebuilding(index) {
            let address = format!("tcp://{}:10000", node_name(index));
            status["replicaModeMap"][&replica_name] = json!("WO");
            status["rebuildStatus"][address] = json!({ "isRebuilding": true, "progress": 42 });
        } else {
            replica["spec"]["failedAt"] = json!(since);
            replica["status"]["currentState"] = json!("stopped");
            object::map(status, "replicaModeMap").remove(&replica_name);
            object::map(status, "currentReplicaAddressMap").remove(&replica_name);
        }
    }
    if attached.is_none() {
        let is_faulted = state == Volume::Faulted;
        volume["status"]["state"] = json!("detached");
        // Detached and unknown is the normal resting state.
        volume["status"]["robustness"] = json!(if is_faulted { "faulted" } else { "unknown" });
        engine["status"]["currentState"] = json!("stopped");
        engine["status"]["replicaModeMap"] = json!({});
        engine["status"]["currentReplicaAddressMap"] = json!({});
        attachment["spec"]["attachmentTickets"] = json!({});
        for replica in replicas {
            replica["status"]["currentState"] = json!("stopped");
            if is_faulted {
                replica["spec"]["failedAt"] = json!(since);
            }
        }
    }
    all
}
