//! The generated workloads, and what a move costs each of them.

use serde_json::{Value, json};

use crate::cluster::fixture;
use crate::cluster::needs::{self, MOVABLE_LABEL, Need};
use crate::random::Random;
use crate::scenarios::TARGET;

/// How a workload is tied to the target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Pin {
    None,
    /// It can run anywhere, but the scheduler chooses the target if it can.
    Preferred,
    Selector,
    NodeName,
}

/// A `ReadWriteOnce` volume that must be attached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Disk {
    None,
    Own,
    /// A second workload uses it too.
    Shared,
    /// The same, and a required affinity keeps the two together.
    SharedWithAffinity,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Workload {
    pub kind: &'static str,
    pub replicas: i64,
    pub tolerates_all: bool,
    pub pin: Pin,
    /// The `maxUnavailable` of its budget.
    pub budget: Option<i64>,
    pub need: Need,
    pub disk: Disk,
    /// Its drain rule says `then = "evict"`.
    pub accepts_move: bool,
}

pub(super) const PLAIN: Workload = Workload {
    kind: "Deployment",
    replicas: 1,
    tolerates_all: false,
    pin: Pin::None,
    budget: None,
    need: Need::Nothing,
    disk: Disk::None,
    accepts_move: false,
};

impl Workload {
    /// A workload that needs nothing from its node.
    pub(super) fn draw(random: &mut Random) -> Self {
        Self {
            kind: random.one_of(["Deployment", "Deployment", "StatefulSet"]),
            replicas: random.one_of([1, 1, 2, 3, 4]),
            tolerates_all: random.one_of([true, false]),
            pin: random.one_of([Pin::None, Pin::None, Pin::Preferred, Pin::Selector, Pin::NodeName]),
            budget: random.one_of([None, None, None, None, Some(1), Some(1), Some(2), Some(0)]),
            ..PLAIN
        }
    }

    /// A workload of a home cluster. No other has this `port`.
    pub(super) fn draw_for_home(random: &mut Random, port: u16) -> Self {
        use Need::{Device, EmptyDir, HostNetwork, HostPath, HostPathVolume, HostPort, ImportedImage, LoadBalancer};

        let need = match random.below(10) {
            ..4 => random.one_of([HostPath, HostPath, HostPathVolume, Device, ImportedImage]),
            4..8 => random.one_of([
                EmptyDir,
                EmptyDir,
                EmptyDir,
                Need::Scratch,
                HostNetwork,
                HostPort(port),
                LoadBalancer { is_local: true },
            ]),
            _ => random.one_of([Need::Nothing, Need::Nothing, Need::SystemPath, LoadBalancer { is_local: false }]),
        };
        let disk = match need {
            Need::Nothing => random.one_of([Disk::None, Disk::None, Disk::Shared, Disk::SharedWithAffinity]),
            _ if random.chance(150) => Disk::Own,
            _ => Disk::None,
        };

        // These could not start on several nodes, or not twice on one.
        let is_single = disk != Disk::None || matches!(need, Device | ImportedImage | HostPort(_));
        let unpinned = if is_single { Pin::Preferred } else { Pin::None };
        if need == EmptyDir && disk == Disk::None && random.chance(100) {
            return Self { kind: "DaemonSet", need, ..PLAIN };
        }
        let several = if need == EmptyDir { [1, 1, 1, 2, 2, 3] } else { [1, 1, 1, 1, 2, 3] };
        Self {
            kind: if random.chance(if need == EmptyDir { 500 } else { 250 }) { "StatefulSet" } else { "Deployment" },
            replicas: if is_single { 1 } else { random.one_of(several) },
            tolerates_all: disk == Disk::None && random.chance(80),
            pin: random.one_of([Pin::Preferred, Pin::Preferred, Pin::Preferred, unpinned, Pin::Selector]),
            budget: random.chance(300).then(|| random.one_of([0, 1, 1, 1, 2])),
            need,
            disk,
            accepts_move: need != ImportedImage && random.chance(120),
        }
    }

    pub(super) const fn shares_disk(&self) -> bool {
        matches!(self.disk, Disk::Shared | Disk::SharedWithAffinity)
    }

    /// Whether its only storage is an `emptyDir` with state. The replicas of a Deployment have none of their own.
    pub(super) fn has_state_in_pod(&self) -> bool {
        self.need == Need::EmptyDir && self.disk == Disk::None && (self.kind != "Deployment" || self.replicas == 1)
    }

    /// Whether its clients know it by the address of one node.
    pub(super) const fn has_node_address(&self) -> bool {
        self.replicas == 1 && matches!(self.need, Need::HostNetwork | Need::HostPort(_))
    }

    /// If it does not work on another node, the reason with which maint may refuse its move.
    pub(super) const fn bound_by(&self) -> Option<&'static str> {
        match self.need {
            Need::HostPath | Need::HostPathVolume => Some("HostPathDataLeftBehind"),
            Need::Device => Some("HostDeviceLeftBehind"),
            Need::ImportedImage => Some("ImageMissingElsewhere"),
            _ => None,
        }
    }

    /// Its objects. The names of all its pods start with `name`.
    pub(super) fn objects(&self, name: &str) -> Vec<Value> {
        let parts = fixture::application("default", name, &json!({"app": name}), self.replicas);
        let [mut controller, mut budget] = <[Value; 2]>::try_from(parts).expect("a workload and its budget");
        controller["kind"] = json!(self.kind);
        if self.accepts_move {
            controller["spec"]["template"]["metadata"]["labels"][MOVABLE_LABEL] = json!("true");
        }

        let spec = &mut controller["spec"]["template"]["spec"];
        if self.tolerates_all {
            spec["tolerations"] = json!([{"operator": "Exists"}]);
        }
        match self.pin {
            Pin::None => {}
            Pin::Preferred => {
                let field = json!({"key": "metadata.name", "operator": "In", "values": [TARGET]});
                spec["affinity"]["nodeAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"] =
                    json!([{"weight": 100, "preference": {"matchFields": [field]}}]);
            }
            Pin::Selector => spec["nodeSelector"] = json!({"kubernetes.io/hostname": TARGET}),
            Pin::NodeName => spec["nodeName"] = json!(TARGET),
        }

        budget["spec"]["maxUnavailable"] = json!(self.budget);
        let mut objects = self.need.add_to(&mut controller);
        if self.disk != Disk::None {
            objects.extend(needs::attach_volume(&mut controller));
        }
        objects.extend(self.shares_disk().then(|| self.worker(name, &controller)));
        objects.push(controller);
        objects.extend(self.budget.map(|_| budget));
        objects
    }

    /// The second workload on the disk of `first`.
    fn worker(&self, name: &str, first: &Value) -> Value {
        let (mut worker, own_name) = (first.clone(), json!(format!("{name}-worker")));
        worker["spec"]["selector"]["matchLabels"]["app"] = own_name.clone();
        worker["spec"]["template"]["metadata"]["labels"]["app"] = own_name.clone();
        worker["metadata"]["name"] = own_name;

        if self.disk == Disk::SharedWithAffinity {
            let term =
                json!({"labelSelector": {"matchLabels": {"app": name}}, "topologyKey": "kubernetes.io/hostname"});
            worker["spec"]["template"]["spec"]["affinity"]["podAffinity"] =
                json!({"requiredDuringSchedulingIgnoredDuringExecution": [term]});
        }
        worker
    }
}
