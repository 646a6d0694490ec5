//! Recognizes the DaemonSets that pods depend on: CSI node plugins, Longhorn's engine images, the DNS cache and the Service proxy.

use super::storage;
use crate::facts::DaemonSet;

/// Names or selector values of the DaemonSets that every pod depends on, from their upstream manifests and charts.
const FOR_ALL_PODS: [&str; 5] = ["kube-proxy", "node-local-dns", "nodelocaldns", "multus", "rke2-multus"];

pub(in crate::gates) fn serves_all_pods(set: &DaemonSet) -> bool {
    set.selector.values().chain([&set.metadata.name]).any(|name| FOR_ALL_PODS.contains(&name.as_str()))
}

pub(in crate::gates) fn words(name: &str) -> impl Iterator<Item = &str> {
    name.split(['.', '-'])
}

/// The arguments, variables and host paths of a DaemonSet. A CSI plugin has its socket path among them.
pub(in crate::gates) fn settings(set: &DaemonSet) -> impl Iterator<Item = &String> {
    set.containers.iter().flat_map(|container| {
        let values = container.env.iter().filter_map(|(_, value)| value.as_ref());
        container.args.iter().chain(values).chain(container.mounts.iter().filter_map(|mount| mount.host_path.as_ref()))
    })
}

/// Whether a DaemonSet looks like a CSI node plugin. node-driver-registrar takes `--kubelet-registration-path`.
pub(in crate::gates) fn is_csi_plugin(set: &DaemonSet) -> bool {
    words(&set.metadata.name).any(|word| word == "csi")
        || settings(set).any(|text| text.contains("kubelet-registration-path") || text.contains("/plugins_registry"))
}

/// Whether volumes can depend on this DaemonSet.
pub(in crate::gates) fn serves_volumes(set: &DaemonSet) -> bool {
    !set.metadata.is_untrusted && resembles_storage(set)
}

fn resembles_storage(set: &DaemonSet) -> bool {
    is_csi_plugin(set) || storage::is_engine_image(set)
}

/// Whether pods can depend on this DaemonSet.
pub(in crate::gates) fn is_node_service(set: &DaemonSet) -> bool {
    !set.metadata.is_untrusted && resembles_node_service(set)
}

pub(crate) fn resembles_node_service(set: &DaemonSet) -> bool {
    serves_all_pods(set) || resembles_storage(set)
}
