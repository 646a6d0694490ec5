//! Fixtures for applications that need something from their node, and for some that only seem to.

use serde_json::{Value, json};

use super::{DATA_DISK, fixture, hosts, images};
use crate::apiserver::{ObjectKey, Store, object};

/// The device that an application finds only on the node on which it started.
pub const USB_DEVICE: &str = "/dev/ttyUSB0";
/// The label of the pods whose drain rule says `then = "evict"`.
pub const MOVABLE_LABEL: &str = "movable";

/// The name of the `emptyDir` whose content need not last.
pub const SCRATCH_VOLUME: &str = "tmp";

/// The image of k3s's Traefik.
pub const TRAEFIK_IMAGE: &str = "docker.io/rancher/mirrored-library-traefik:3.6.7";

/// What an application uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Need {
    /// Nothing of its node.
    Nothing,
    /// A host path that every node has for itself.
    SystemPath,
    /// A host path on a network share that all hosts mount.
    Share,
    /// Data in a host path.
    HostPath,
    /// The same through a PersistentVolume without a node affinity.
    HostPathVolume,
    /// [`USB_DEVICE`].
    Device,
    /// An image that no registry has. See [`import_image`].
    ImportedImage,
    /// An `emptyDir` with its state.
    EmptyDir,
    /// One for temporary files.
    Scratch,
    /// The node's network.
    HostNetwork,
    /// This port of the node.
    HostPort(u16),
    /// What k3s's Traefik has: its image, and an `emptyDir`.
    Traefik {
        /// Whether it stores ACME certificates there.
        has_acme: bool,
    },
    /// A Service of k3s's ServiceLB.
    LoadBalancer {
        /// With `externalTrafficPolicy: Local`, its status lists only the nodes of its pods. Every node serves all the same.
        is_local: bool,
    },
}

impl Need {
    /// Changes the pod template of a workload in the namespace `default`. Returns the other objects that it needs.
    pub fn add_to(self, workload: &mut Value) -> Vec<Value> {
        let name = object::name(workload).to_owned();
        let data = json!({"path": format!("{DATA_DISK}/{name}"), "type": "DirectoryOrCreate"});
        let spec = &mut workload["spec"]["template"]["spec"];

        match self {
            Self::Nothing => {}
            Self::SystemPath => mount(spec, json!({"name": "dbus", "hostPath": {"path": "/run/dbus"}})),
            Self::Share => {
                mount(spec, json!({"name": "media", "hostPath": {"path": format!("{}/{name}", hosts::SHARE)}}));
                return vec![hosts::share()];
            }
            Self::HostPath => mount(spec, json!({"name": "data", "hostPath": data})),
            Self::HostPathVolume => {
                mount(spec, json!({"name": "data", "persistentVolumeClaim": {"claimName": name}}));
                let [claim, mut volume] = fixture::bound_claim("default", &name, &format!("pv-{name}"));
                object::map(&mut volume, "spec").remove("fc");
                volume["spec"]["hostPath"] = data;
                return vec![claim, volume];
            }
            Self::Device => mount(spec, json!({"name": "stick", "hostPath": {"path": USB_DEVICE}})),
            Self::ImportedImage => {
                spec["containers"][0]["image"] = json!(imported_image(&name));
                spec["containers"][0]["imagePullPolicy"] = json!("Never");
            }
            Self::EmptyDir => mount(spec, json!({"name": "data", "emptyDir": {}})),
            Self::Scratch => mount(spec, json!({"name": SCRATCH_VOLUME, "emptyDir": {}})),
            Self::HostNetwork => spec["hostNetwork"] = json!(true),
            Self::HostPort(port) => spec["containers"][0]["ports"] = json!([{"containerPort": 80, "hostPort": port}]),
            Self::Traefik { has_acme } => {
                mount(spec, json!({"name": "data", "emptyDir": {}}));
                spec["containers"][0]["image"] = json!(TRAEFIK_IMAGE);
                if has_acme {
                    spec["containers"][0]["args"] = json!(["--certificatesresolvers.le.acme.storage=/data/acme.json"]);
                }
            }
            Self::LoadBalancer { is_local } => return load_balancer(&name, is_local).to_vec(),
        }
        Vec::new()
    }
}

/// Gives a workload a `ReadWriteOnce` volume that must be attached. Returns the claim and the volume.
pub fn attach_volume(workload: &mut Value) -> [Value; 2] {
    let claim = format!("{}-disk", object::name(workload));
    let volume = json!({"name": "disk", "persistentVolumeClaim": {"claimName": claim}});
    mount(&mut workload["spec"]["template"]["spec"], volume);
    fixture::bound_claim("default", &claim, &format!("pv-{claim}"))
}

/// Loads the image of a workload onto one node. From then on, every node lists its images.
pub fn import_image(store: &mut Store, workload: &str, onto: &str) {
    let nodes: Vec<ObjectKey> = store.all("", "nodes").map(|node| ObjectKey::node(object::name(node))).collect();
    for key in &nodes {
        store.edit(key, |node| images::add(node, "registry.example/pause:1", 1_000));
    }
    store.edit(&ObjectKey::node(onto), |node| images::add(node, &imported_image(workload), 1_000_000));
}

fn imported_image(workload: &str) -> String {
    format!("localhost/{workload}:1")
}

fn mount(spec: &mut Value, volume: Value) {
    let name = object::text(&volume, "/name");
    push(&mut spec["containers"][0]["volumeMounts"], json!({"name": name, "mountPath": format!("/{name}")}));
    push(&mut spec["volumes"], volume);
}

/// Appends to a list that may not exist yet.
pub(super) fn push(list: &mut Value, entry: Value) {
    match list.as_array_mut() {
        Some(entries) => entries.push(entry),
        None => *list = Value::Array(vec![entry]),
    }
}

/// The Service, and the DaemonSet that k3s creates for it.
fn load_balancer(name: &str, is_local: bool) -> [Value; 2] {
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": "default"},
        "spec": {"type": "LoadBalancer", "selector": {"app": name}, "ports": [{"port": 443, "protocol": "TCP"}],
            "externalTrafficPolicy": if is_local { "Local" } else { "Cluster" }}});

    let mut proxies = fixture::daemon_set(&format!("svclb-{name}"));
    for (key, value) in [("svcname", name), ("svcnamespace", "default")] {
        let label = format!("svccontroller.k3s.cattle.io/{key}");
        proxies["metadata"]["labels"][&label] = json!(value);
        proxies["spec"]["template"]["metadata"]["labels"][&label] = json!(value);
    }
    [service, proxies]
}
