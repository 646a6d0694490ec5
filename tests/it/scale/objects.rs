//! Scales up the shipped dump with workers and volumes that are copies of its objects. The copies have realistic sizes
//! (managed fields, node images) and are serialized on demand.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use crate::support::DUMP;
use crate::tidy::{files, read_text};

/// Volumes per node. Each has three replicas, an engine and two attachments.
pub const VOLUMES_PER_NODE: usize = 4;
/// Pods per worker, not counting kured's. Each ReplicaSet has as many, on consecutive workers.
const PODS_PER_NODE: usize = 9;
/// The volume and the instance manager that are copied.
const VOLUME: &str = "pvc-1c7f6f0e-4a35-4a0f-b8de-3a1d5b1f0a01";
const MANAGER: &str = "instance-manager-000000000000000034aa1081c5b63c28";
/// The start of the UID of the copied pod's ReplicaSet.
const OWNER_UID: &str = "77e1b3f0-";
/// The disks of the three servers. Every worker copies the first.
const DISKS: [&str; 3] = [
    "c5b63c28-0000-4000-8000-1081c5b63c28",
    "4579fd12-0000-4000-8000-586a4579fd12",
    "b8697ec7-0000-4000-8000-3c13b8697ec7",
];

/// The name of a worker.
pub fn worker(number: usize) -> String {
    format!("node-{number:05}")
}

/// A number of copies of one object.
struct Series {
    model: Value,
    /// Its JSON, split at each `§`. The next character names a placeholder (see [`Cluster::write`]).
    pieces: Vec<String>,
    count: usize,
}

/// All objects, by `apiVersion` and kind.
pub struct Cluster {
    kinds: BTreeMap<(String, String), Vec<Series>>,
    workers: usize,
}

/// What a request selects.
pub struct Selection<'a> {
    pub namespace: Option<&'a str>,
    /// `key=value`
    pub label: Option<&'a str>,
    pub node: Option<&'a str>,
    pub from: usize,
    pub limit: usize,
}

impl Cluster {
    pub fn new(nodes: usize) -> Self {
        let mut cluster = Self { kinds: BTreeMap::new(), workers: nodes - 3 };
        let lists =
            files(DUMP, "").into_iter().map(|path| serde_saphyr::from_str::<Value>(&read_text(&path)).expect("a list"));
        let shipped: Vec<Value> =
            lists.flat_map(|list| list["items"].as_array().cloned().unwrap_or_default()).collect();
        let volumes = nodes * VOLUMES_PER_NODE - shipped.iter().filter(|object| object["kind"] == "Volume").count();
        for object in &shipped {
            cluster.add(object.clone(), &[("10.20.0.", "127.0.0.")], 1);
        }
        for object in shipped {
            let name = object["metadata"]["name"].as_str().unwrap_or_default();
            if name.starts_with(VOLUME) || object["spec"]["source"]["persistentVolumeName"] == VOLUME {
                let marks = [
                    (VOLUME, "§0"),
                    ("worker3", "§n"),
                    ("worker1", "§o"),
                    ("worker2", "§p"),
                    ("csi-b8da5", "csi-§i"),
                    (DISKS[1], DISKS[0]),
                    (DISKS[2], DISKS[0]),
                ];
                cluster.add(object, &marks, volumes);
            } else if ["worker1", MANAGER, "kured-4vqzn"].contains(&name) {
                let marks = [("worker1", "§n"), ("manager-00000", "manager-§iw"), ("4vqzn", "§i")];
                cluster.add(into_worker_object(object), &marks, cluster.workers);
            } else if name.starts_with("metrics-server") && object["kind"] == "Pod" {
                let owner = &object["metadata"]["ownerReferences"][0];
                let set = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet",
                    "metadata": {"name": owner["name"], "namespace": "shop", "uid": owner["uid"], "labels": object["metadata"]["labels"]},
                    "spec": {"replicas": PODS_PER_NODE}, "status": {"readyReplicas": PODS_PER_NODE}});
                cluster.add(set, &[("metrics-server", "web-§i"), (OWNER_UID, "§i000-")], cluster.workers);
                let marks = [
                    ("worker3", "§n"),
                    ("wzlqr", "§i"),
                    ("metrics-server", "web-§w"),
                    (OWNER_UID, "§w000-"),
                    ("kube-system", "shop"),
                ];
                cluster.add(object, &marks, cluster.workers * PODS_PER_NODE);
            }
        }
        cluster
    }

    fn add(&mut self, mut object: Value, marks: &[(&str, &str)], count: usize) {
        if let Some(renewed) = object.pointer_mut("/spec/renewTime") {
            *renewed = json!("§t");
        }
        if object["kind"] == "Node" && object["apiVersion"] == "v1" {
            object["status"]["conditions"][0]["lastHeartbeatTime"] = json!("§t");
        }
        let manager = |part: &str| {
            json!({"manager": "controller", "operation": "Update", "apiVersion": object["apiVersion"],
                "time": "2026-11-12T04:03:40Z", "fieldsType": "FieldsV1", "fieldsV1": {format!("f:{part}"): owned(&object[part])}})
        };
        object["metadata"]["managedFields"] = json!([manager("spec"), manager("status")]);
        let text = marks.iter().fold(object.to_string(), |text, (from, to)| text.replace(from, to));
        let field = |key: &str| object[key].as_str().unwrap_or_default().to_owned();
        let (model, pieces) =
            (serde_json::from_str(&text).expect("JSON"), text.split('§').map(str::to_owned).collect());
        self.kinds.entry((field("apiVersion"), field("kind"))).or_default().push(Series { model, pieces, count });
    }

    /// One page of a list.
    pub fn page(&self, api_version: &str, kind: &str, selection: &Selection<'_>, now: &str) -> String {
        let selected = |series: &&Series| {
            let metadata = &series.model["metadata"];
            let has = |label: &str| label.split_once('=').is_some_and(|(key, value)| metadata["labels"][key] == value);
            selection.namespace.is_none_or(|name| metadata["namespace"] == name) && selection.label.is_none_or(has)
        };
        let all = self.kinds.get(&(api_version.to_owned(), kind.to_owned())).into_iter().flatten().filter(selected);
        let copies = all.flat_map(|series| self.numbers(series, selection.node).map(move |number| (series, number)));
        let mut rest = copies.skip(selection.from);
        let mut text = format!(r#"{{"kind":"{kind}List","apiVersion":"{api_version}","items":["#);
        for (index, (series, number)) in rest.by_ref().take(selection.limit).enumerate() {
            text.push_str(if index == 0 { "" } else { "," });
            self.write(&mut text, series, number, now);
        }
        let next = rest.next().map_or_default(|_| (selection.from + selection.limit).to_string());
        text + &format!(r#"],"metadata":{{"continue":"{next}"}}}}"#)
    }

    /// The copies of a series, or those on one node.
    fn numbers(&self, series: &Series, node: Option<&str>) -> impl Iterator<Item = usize> + use<> {
        let home = &series.model["spec"]["nodeName"];
        match node.and_then(|node| node.strip_prefix("node-")?.parse().ok()) {
            Some(first) if home == "§n" => (first..series.count).step_by(self.workers),
            _ if node.is_none_or(|node| home == node) => (0..series.count).step_by(1),
            _ => (0..0).step_by(1),
        }
    }

    /// Placeholders: `t` is the current time, `i` the copy's number, `w` its ReplicaSet's, `n` to `p` its node and the
    /// next two, and a digit one of that node's volumes.
    fn write(&self, text: &mut String, series: &Series, number: usize, now: &str) {
        text.push_str(&series.pieces[0]);
        for piece in &series.pieces[1..] {
            text.push_str(&match piece.as_bytes()[0] {
                b't' => now.to_owned(),
                b'i' => format!("{number:05}"),
                b'w' => format!("{:05}", number / PODS_PER_NODE),
                letter @ b'n'..=b'p' => worker((number + usize::from(letter - b'n')) % self.workers),
                digit => format!("pvc-{:08x}{}", number + usize::from(digit - b'0') * self.workers, &VOLUME[12..]),
            });
            text.push_str(&piece[1..]);
        }
    }
}

/// Converts a server's object into a worker's.
fn into_worker_object(mut object: Value) -> Value {
    if object["kind"] == "InstanceManager" {
        let instances = |ends: &[&str]| -> Value {
            let names = (0..VOLUMES_PER_NODE).flat_map(|volume| ends.iter().map(move |end| format!("§{volume}-{end}")));
            names.map(|name| (name.clone(), json!({"spec": {"name": name}, "status": {"state": "running"}}))).collect()
        };
        object["status"]["instanceEngines"] = instances(&["e-0"]);
        object["status"]["instanceReplicas"] = instances(&["r-1a8fe4de", "r-44772f29", "r-f3c91c02"]);
    } else if object["kind"] == "Node" && object["apiVersion"] == "v1" {
        object["metadata"]["labels"].as_object_mut().expect("labels").retain(|key, _| !key.starts_with("node-role"));
        object["status"]["conditions"]
            .as_array_mut()
            .expect("a list")
            .retain(|condition| condition["type"] != "EtcdIsVoter");
        // The maximum that a kubelet reports.
        let image = |n: u32| {
            let name = format!("images.example/shop/service-{n}");
            json!({"names": [format!("{name}@sha256:{n:064}"), format!("{name}:v1.2.3")], "sizeBytes": 123_456_789})
        };
        object["status"]["images"] = (0..50).map(image).collect();
    }
    object
}

/// The fields of a value as a field manager lists them.
fn owned(value: &Value) -> Value {
    let fields = value.as_object().into_iter().flatten();
    Value::Object(fields.map(|(key, value)| (format!("f:{key}"), owned(value))).collect::<Map<_, _>>())
}
