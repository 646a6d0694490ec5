//! Generates home clusters whose applications depend on their nodes, on a storage driver and on an injector.

use serde_json::{Value, json};

use crate::cluster::fixture;
use crate::random::Random;

pub(super) const NODES: [&str; 3] = ["n1", "n2", "n3"];
/// The namespace of the CSI driver.
pub(super) const STORAGE: &str = "storage";
/// The namespace of the webhook that adds a sidecar to the pods in `default`.
pub(super) const MESH: &str = "mesh";
/// The label `app` of the driver's node plugin, of its controller and of that webhook's backend.
pub(super) const PLUGIN: &str = "nas-csi-node";
pub(super) const ATTACHER: &str = "nas-csi-controller";
pub(super) const INJECTOR: &str = "injector";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Deployment,
    DaemonSet,
    ParallelSet,
    OrderedSet,
}

/// What an application needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    Nothing,
    HostPath,
    /// A host path, and an ephemeral volume for which the scheduler must choose the node.
    HostPathAndScratchVolume,
    Device,
    ImportedImage,
    /// An `emptyDir` that is its only storage.
    EmptyDir,
    Claim,
    /// A claim that has been deleted, and that only its pods keep.
    DeletedClaim,
}

#[derive(Debug, Clone)]
pub(super) struct Application {
    pub name: String,
    pub namespace: &'static str,
    pub kind: Kind,
    pub replicas: i64,
    pub need: Need,
    /// The request of each pod. A node has 16.
    pub gibibytes: u64,
    pub pinned_to: Option<&'static str>,
}

/// What ends the shutdown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Starter {
    Service,
    Command,
}

#[derive(Debug, Clone)]
pub(super) struct Site {
    pub seed: u64,
    pub starter: Starter,
    pub applications: Vec<Application>,
}

impl Application {
    fn draw(index: u64, random: &mut Random) -> Self {
        use Need::{Claim, Device, HostPath, ImportedImage, Nothing};

        let need = match random.below(40) {
            0 => Need::DeletedClaim,
            1 => Need::HostPathAndScratchVolume,
            2..10 => Need::EmptyDir,
            _ => random.one_of([Nothing, Nothing, HostPath, HostPath, Device, ImportedImage, Claim, Claim]),
        };
        let kinds = [Kind::Deployment, Kind::Deployment, Kind::ParallelSet, Kind::OrderedSet];
        let kind = if matches!(need, HostPath | Need::EmptyDir) && random.chance(150) {
            Kind::DaemonSet
        } else {
            random.one_of(kinds)
        };
        let is_placed = kind != Kind::DaemonSet && need != Need::HostPathAndScratchVolume;

        Self {
            name: format!("app{index}"),
            namespace: random.one_of(["default", "default", "default", "kube-system", STORAGE, MESH]),
            kind,
            replicas: if kind == Kind::Deployment { random.one_of([1, 1, 2]) } else { random.one_of([1, 2, 3]) },
            need,
            gibibytes: if is_placed { random.one_of([0, 0, 2, 5, 7, 9]) } else { 0 },
            pinned_to: (is_placed && random.chance(250)).then(|| random.one_of(NODES)),
        }
    }

    /// Whether it works only on the nodes on which it has run.
    pub(super) const fn depends_on_node(&self) -> bool {
        matches!(self.need, Need::HostPath | Need::HostPathAndScratchVolume | Need::Device | Need::ImportedImage)
    }

    /// Whether a replacement of its pod has lost its data. The replicas of a Deployment have none of their own.
    pub(super) fn has_state_in_pod(&self) -> bool {
        self.need == Need::EmptyDir && (self.kind != Kind::Deployment || self.replicas == 1)
    }

    pub(super) const fn has_claim(&self) -> bool {
        matches!(self.need, Need::Claim | Need::DeletedClaim)
    }

    pub(super) const fn has_data(&self) -> bool {
        self.has_claim() || matches!(self.need, Need::HostPath | Need::HostPathAndScratchVolume)
    }

    /// The path, device or image that the node has for it.
    pub(super) fn on_node(&self) -> String {
        match self.need {
            Need::Device => "/dev/ttyUSB0".to_owned(),
            Need::ImportedImage => format!("{}:local", self.name),
            _ => format!("/srv/{}", self.name),
        }
    }

    fn objects(&self) -> Vec<Value> {
        let mut workload = deployment(self.namespace, &self.name, self.replicas);
        match self.kind {
            Kind::Deployment => {}
            Kind::DaemonSet => workload["kind"] = json!("DaemonSet"),
            Kind::ParallelSet | Kind::OrderedSet => {
                let policy = if self.kind == Kind::OrderedSet { "OrderedReady" } else { "Parallel" };
                (workload["kind"], workload["spec"]["podManagementPolicy"]) = (json!("StatefulSet"), json!(policy));
            }
        }

        let spec = &mut workload["spec"]["template"]["spec"];
        spec["containers"][0]["resources"] = json!({"requests": {"memory": format!("{}Gi", self.gibibytes)}});
        if let Some(node) = self.pinned_to {
            spec["nodeSelector"] = json!({"kubernetes.io/hostname": node});
        }

        let host_path = json!({"name": "data", "hostPath": {"path": self.on_node()}});
        match self.need {
            Need::Nothing => {}
            Need::EmptyDir => mount(spec, &[json!({"name": "data", "emptyDir": {}})]),
            Need::HostPath | Need::Device => mount(spec, &[host_path]),
            Need::HostPathAndScratchVolume => mount(spec, &[host_path, json!({"name": "tmp", "ephemeral": {}})]),
            Need::ImportedImage => {
                spec["containers"][0]["image"] = json!(self.on_node());
                spec["containers"][0]["imagePullPolicy"] = json!("Never");
            }
            Need::Claim | Need::DeletedClaim => {
                mount(spec, &[json!({"name": "data", "persistentVolumeClaim": {"claimName": self.name}})]);
            }
        }
        std::iter::once(workload).chain(self.has_claim().then(|| self.storage()).into_iter().flatten()).collect()
    }

    /// A claim and its volume, both with the application's name.
    fn storage(&self) -> [Value; 2] {
        let mut metadata = json!({"name": self.name, "namespace": self.namespace});
        let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": self.name},
            "spec": {"accessModes": ["ReadWriteMany"], "claimRef": metadata, "csi": {"driver": "nas.example"}},
            "status": {"phase": "Bound"}});

        if self.need == Need::DeletedClaim {
            metadata["deletionTimestamp"] = json!("2026-11-01T00:00:00Z");
        }
        [volume, json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": {}})]
    }
}

impl Site {
    pub(super) fn draw(seed: u64) -> Self {
        let random = &mut Random::new(seed.wrapping_mul(0x9e37_79b9) ^ 0x00c1_c1e5);
        let applications = (0..3 + random.below(5)).map(|index| Application::draw(index, random)).collect();
        Self { seed, starter: if seed.is_multiple_of(4) { Starter::Service } else { Starter::Command }, applications }
    }

    /// The objects in addition to those of [`fixture::three_servers`].
    pub(super) fn objects(&self) -> Vec<Value> {
        let namespaces =
            [STORAGE, MESH].map(|name| json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}));
        let applications = self.applications.iter().flat_map(Application::objects);
        namespaces.into_iter().chain(driver()).chain(injector()).chain(applications).collect()
    }
}

fn deployment(namespace: &str, name: &str, replicas: i64) -> Value {
    fixture::application(namespace, name, &json!({"app": name}), replicas).swap_remove(0)
}

fn mount(spec: &mut Value, volumes: &[Value]) {
    let mounts = volumes.iter().map(|volume| json!({"name": volume["name"], "mountPath": "/mnt"}));
    spec["containers"][0]["volumeMounts"] = mounts.collect();
    spec["volumes"] = json!(volumes);
}

/// A CSI driver like democratic-csi, whose node plugin writes to the host.
fn driver() -> [Value; 2] {
    let mut plugin = fixture::daemon_set(PLUGIN);
    plugin["metadata"]["namespace"] = json!(STORAGE);
    let spec = &mut plugin["spec"]["template"]["spec"];
    spec["containers"][0]["securityContext"] = json!({"privileged": true});
    mount(spec, &[json!({"name": "iscsi", "hostPath": {"path": "/var/lib/iscsi"}})]);

    let mut controller = deployment(STORAGE, ATTACHER, 1);
    controller["spec"]["template"]["spec"]["containers"][0]["image"] = json!("sig-storage/csi-attacher:v4");
    [plugin, controller]
}

/// A webhook that fails open, so that a pod which is created without it lacks its sidecar.
fn injector() -> [Value; 3] {
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": INJECTOR, "namespace": MESH},
        "spec": {"selector": {"app": INJECTOR}}});
    let webhook = json!({"name": "sidecars.example", "failurePolicy": "Ignore",
        "clientConfig": {"service": {"namespace": MESH, "name": INJECTOR}},
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "default"}},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}]});
    let configuration = json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": "MutatingWebhookConfiguration",
        "metadata": {"name": "sidecars"}, "webhooks": [webhook]});
    [deployment(MESH, INJECTOR, 1), service, configuration]
}
