//! The operating systems of the nodes. Their faults are kept in the store, so that a history shows them, in a namespace
//! that maint does not read.

use maint_core::api::v1alpha1::{HostFile, HostReport, MissedMount};
use serde_json::{Value, json};

use crate::apiserver::{ObjectKey, Store, object};

const NAMESPACE: &str = "sim-hosts";
const APT: &str = "apt-get (PID 9) holds /var/lib/dpkg/lock-frontend";
const SPARE_DISK: &str = "/mnt/usb";
/// Where the data disk of each node is mounted.
pub const DATA_DISK: &str = "/data";
/// Where all nodes mount the network share, if there is one.
pub(super) const SHARE: &str = "/mnt/nas";
/// The label `app` of the pods that crash on a bad kernel.
pub const KERNEL_SENSITIVE: &str = "transcoder";

/// A fault of a node's operating system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HostFault {
    /// A process inhibits the shutdown.
    Busy,
    /// The data disk is not mounted.
    NoDisk,
    /// The runtime cannot start the pod that examines the host.
    NoExamination,
    /// An update has written `/var/run/reboot-required`. See [`reboot_file`].
    NeedsReboot,
    /// A kernel is installed on which [`KERNEL_SENSITIVE`] crashes. See [`bad_kernel`].
    BadKernel,
    /// A kernel is installed with which the node does not start. Its release is in `data.release`.
    UnbootableKernel,
    /// apt holds its lock.
    PackageLock,
    /// A disk is mounted that no pod uses, and that the user may remove.
    SpareDisk,
    /// A firewall drops the traffic between its pods and those of the other nodes.
    CutOff,
}

impl HostFault {
    /// The object that exists while a node has this fault.
    pub fn key(self, node: &str) -> ObjectKey {
        ObjectKey::new("", "configmaps", NAMESPACE, &format!("{node}-{self:?}").to_lowercase())
    }

    /// The content of that object.
    pub fn object(self, node: &str) -> Value {
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"namespace": NAMESPACE, "name": self.key(node).name}})
    }
}

/// The object that exists while the nodes mount [`SHARE`].
pub(super) fn share() -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"namespace": NAMESPACE, "name": "share"}})
}

/// The object for the file that an update has written on a node. Unless it `survives`, it ends with the node's boot.
pub fn reboot_file(node: &Value, survives: bool) -> Value {
    let mut file = HostFault::NeedsReboot.object(object::name(node));
    file["data"] = json!({"boot": if survives { "" } else { object::text(node, "/status/nodeInfo/bootID") }});
    file
}

/// Whether the node has that file, given the object for it.
pub fn has_reboot_file(node: &Value, file: Option<&Value>) -> bool {
    let boot = object::text(node, "/status/nodeInfo/bootID");
    file.is_some_and(|file| ["", boot].contains(&object::text(file, "/data/boot")))
}

/// The object for a bad kernel, which the node runs from its next boot on.
pub fn bad_kernel(node: &Value) -> Value {
    let mut installed = HostFault::BadKernel.object(object::name(node));
    installed["data"] = json!({"boot": object::text(node, "/status/nodeInfo/bootID")});
    installed
}

/// Whether the node has booted that kernel, given the object for it.
pub fn runs_bad_kernel(node: &Value, installed: &Value) -> bool {
    object::text(node, "/status/nodeInfo/bootID") != object::text(installed, "/data/boot")
}

/// The ID of a container that has the directory beneath [`DATA_DISK`].
const WITHOUT_DISK: &str = "containerd://without-disk";

/// Marks the container of a pod that has just started, if its disk is missing.
pub(super) fn note_start(store: &Store, pod: &mut Value) {
    let mut volumes = pod["spec"]["volumes"].as_array().into_iter().flatten();
    let has_data = volumes.any(|volume| object::text(volume, "/hostPath/path").starts_with(DATA_DISK));
    if has_data && store.object(&HostFault::NoDisk.key(object::text(pod, "/spec/nodeName"))).is_some() {
        pod["status"]["containerStatuses"][0]["containerID"] = json!(WITHOUT_DISK);
    }
}

/// Whether the pod runs on this node, and has started without its disk.
pub fn runs_without_disk(pod: &Value, node: &str) -> bool {
    let container = &pod["status"]["containerStatuses"][0];
    pod["spec"]["nodeName"] == node
        && container["containerID"] == WITHOUT_DISK
        && container["state"]["running"].is_object()
        && !object::is_deleting(pod)
}

/// A user restarts those containers.
pub fn restart_with_disk(store: &mut Store, node: &str) {
    let pods = store.all("", "pods").filter(|pod| runs_without_disk(pod, node));
    let keys: Vec<_> =
        pods.map(|pod| ObjectKey::pod(object::text(pod, "/metadata/namespace"), object::name(pod))).collect();
    for key in keys {
        store.edit(&key, |pod| pod["status"]["containerStatuses"][0]["containerID"] = json!("containerd://with-disk"));
    }
}

/// The phase and the container statuses of a pod that has examined its host. `None` for any other pod.
pub(super) fn examined_by(store: &Store, pod: &Value) -> Option<(&'static str, Value)> {
    let node = object::text(pod, "/spec/nodeName");
    let has = |fault: HostFault| store.object(&fault.key(node)).is_some();
    let (current, file) = (store.object(&ObjectKey::node(node))?, store.object(&HostFault::NeedsReboot.key(node)));
    let mut report = HostReport {
        boot_id: object::text(current, "/status/nodeInfo/bootID").to_owned(),
        reboot_required: Some(HostFile { written_at: has_reboot_file(current, file.map(|file| &**file)).then_some(1) }),
        inhibitors: has(HostFault::Busy).then(|| "backup (PID 7): nightly copy".to_owned()).into_iter().collect(),
        package_locks: has(HostFault::PackageLock).then(|| APT.to_owned()).into_iter().collect(),
        mounts: ["/"].into_iter().chain((!has(HostFault::NoDisk)).then_some(DATA_DISK)).map(str::to_owned).collect(),
        // fstab still lists a disk that has failed, and no longer one that the user has removed.
        removable: (!has(HostFault::NoDisk)).then(|| DATA_DISK.to_owned()).into_iter().collect(),
        unmounted: Some(has(HostFault::NoDisk).then(|| DATA_DISK.to_owned()).into_iter().collect()),
        ..HostReport::default()
    };
    if store.object(&ObjectKey::new("", "configmaps", NAMESPACE, "share")).is_some() {
        report.mounts.push(SHARE.to_owned());
        report.shares.insert(SHARE.to_owned(), "5a4e".to_owned());
    }
    for pod in store.all("", "pods").filter(|pod| runs_without_disk(pod, node) && !has(HostFault::NoDisk)) {
        let (pod, container) = (object::uid(pod).to_owned(), "c0ffee".to_owned());
        report.missed_mounts.push(MissedMount { pod, container, mount: DATA_DISK.to_owned() });
    }
    if let Some(installed) = store.object(&HostFault::UnbootableKernel.key(node)) {
        object::text(current, "/status/nodeInfo/kernelVersion").clone_into(&mut report.kernel);
        object::text(installed, "/data/release").clone_into(&mut report.newer_kernel);
    }
    if has(HostFault::SpareDisk) {
        report.mounts.push(SPARE_DISK.to_owned());
        report.removable.push(SPARE_DISK.to_owned());
    }

    let (phase, terminated) = if has(HostFault::NoExamination) {
        ("Failed", json!({"exitCode": 128, "reason": "StartError"}))
    } else {
        ("Succeeded", json!({"exitCode": 0, "reason": "Completed", "message": report.to_json()}))
    };
    let statuses = json!([{"name": "action", "ready": false, "restartCount": 0, "state": {"terminated": terminated}}]);
    (pod["spec"]["containers"][0]["args"][1] == "examine-host").then_some((phase, statuses))
}
