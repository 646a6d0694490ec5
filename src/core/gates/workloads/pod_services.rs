//! Recognizes the DaemonSets without which a pod cannot start or serve: those of the network, DNS, storage and devices.
//!
//! A wrong match only keeps an application waiting for longer, so a word in a name is enough.

use super::GATE;
use crate::config::Settings;
use crate::facts::DaemonSet;
use crate::facts::network::resembled_plugin;
use crate::gates::{GateInput, RunContext, resembles_node_service};

/// Words in the name or the selector of such a DaemonSet.
#[rustfmt::skip]
const WORDS: [&str; 22] = [
    "cni", "cilium", "calico", "ovn", "ovs", "multus", "whereabouts", "ztunnel", "sriov",
    "dns", "coredns",
    "csi", "iscsi", "nfs", "storage", "openebs", "portworx", "linstor",
    "device", "driver", "gpu", "nvidia",
];
/// The directories of a host in which plugins register with the kubelet or the container runtime.
const PLUGIN_DIRECTORIES: [&str; 5] = ["cni", "cdi", "device-plugins", "plugins", "plugins_registry"];

/// Whether gate `workloads` still blocks at `verify` if only those DaemonSets count.
pub(crate) fn keeps_pods_waiting(input: &GateInput<'_>) -> bool {
    let Some(run) = input.run else { return true };
    let daemon_sets = run.daemon_sets.iter().filter(|name| !is_dispensable(input, name)).cloned().collect();

    let run = RunContext { daemon_sets, ..run.clone() };
    GATE.evaluate(&GateInput { run: Some(&run), ..*input }).is_some_and(|finding| finding.blocks())
}

/// Whether the DaemonSet with this `namespace/name` is known not to serve other pods.
fn is_dispensable(input: &GateInput<'_>, name: &str) -> bool {
    let found = input.facts.daemon_sets.valid().find(|set| set.metadata.full_name() == name);
    found.is_some_and(|set| !serves_pods(set, input.settings))
}

fn serves_pods(set: &DaemonSet, settings: &Settings) -> bool {
    let mut words = set.selector.values().chain([&set.metadata.name]).flat_map(|name| name.split(['-', '.']));
    let mounts = set.containers.iter().flat_map(|container| &container.mounts);
    let mut directories = mounts.filter_map(|mount| mount.host_path.as_deref()).flat_map(|path| path.split('/'));

    // ServiceLB's DaemonSets have the names of the user's Services.
    let is_load_balancer = set.metadata.name.starts_with("svclb-");
    resembled_plugin(set).is_some()
        || resembles_node_service(set)
        || set.metadata.namespace == settings.longhorn.namespace
        || directories.any(|directory| PLUGIN_DIRECTORIES.contains(&directory))
        || (!is_load_balancer && words.any(|word| WORDS.contains(&word)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::facts::{Item, Source as _};

    #[test]
    fn pods_need_the_network_dns_storage_and_devices() {
        // The namespace, the name, a host path, and whether pods need it.
        let rows = [
            ("kube-system", "kured", "/var/run", false),
            ("kube-system", "svclb-dns-5f29bdd0", "", false),
            ("monitoring", "node-exporter", "/", false),
            ("logging", "promtail", "/var/lib/kubelet/pods", false),
            ("metallb-system", "speaker", "", false),
            ("kube-system", "kube-proxy", "", true),
            ("kube-system", "cilium-envoy", "", true),
            ("kube-system", "unknown-network", "/etc/cni/net.d", true),
            ("kube-system", "node-local-dns", "", true),
            ("longhorn-system", "longhorn-manager", "", true),
            ("rook-ceph", "rbdplugin", "/var/lib/kubelet/plugins_registry", true),
            ("gpu-operator", "nvidia-container-toolkit-daemonset", "", true),
            ("home", "zigbee-stick", "/var/lib/kubelet/device-plugins", true),
        ];
        for (namespace, name, path, is_needed) in rows {
            let container = json!({"name": "main", "volumeMounts": [{"name": "host", "mountPath": "/host"}]});
            let spec = json!({"containers": [container], "volumes": [{"name": "host", "hostPath": {"path": path}}]});
            let set = json!({"metadata": {"name": name, "namespace": namespace}, "spec": {"template": {"spec": spec}},
                "status": {"desiredNumberScheduled": 3, "numberReady": 2}});
            let Item::Valid(set) = DaemonSet::item(&set) else { panic!("a valid DaemonSet") };
            assert_eq!(serves_pods(&set, &Settings::default()), is_needed, "{name}");
        }
    }
}
