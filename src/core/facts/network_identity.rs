//! What identifies a pod on the network, besides the address that each new pod gets.

use serde_json::Value;

use super::{Fields, Malformed};

/// The annotations that request an IP or MAC address.
const ADDRESSES: [&str; 8] = [
    "cni.projectcalico.org/ipAddrs",
    "cni.projectcalico.org/ipAddrsNoIpam",
    "cni.projectcalico.org/floatingIPs",
    "cni.projectcalico.org/hwAddr",
    "cni.cilium.io/mac-address",
    "ipam.antrea.io/pod-ips",
    "ovn.kubernetes.io/ip_pool",
    "ovn.kubernetes.io/vip",
];
/// Kube-OVN sets these on every pod, so they are a request only in a template.
const TEMPLATE_ADDRESSES: [&str; 2] = ["ovn.kubernetes.io/ip_address", "ovn.kubernetes.io/mac_address"];
/// The annotations that select networks of Multus, by name or as a list in JSON.
const NETWORKS: [&str; 2] = ["k8s.v1.cni.cncf.io/networks", "v1.multus-cni.io/default-network"];
/// The keys with which an entry of such a list requests an address.
const NETWORK_ADDRESSES: [&str; 4] = ["ips", "mac", "infiniband-guid", "ipam-claim-reference"];

/// An identity that a second pod of the same template has too, or may have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NetworkIdentity {
    /// An annotation requests an IP or MAC address.
    Address,
    /// It is on a network of Multus, whose definition can have a static address.
    Attachment,
    /// A container keeps the state of Tailscale, which includes its node key, in a Secret with a fixed name.
    Tailscale,
    /// `spec.hostNetwork`
    HostNetwork,
    /// `spec.hostname` or `spec.hostnameOverride`
    HostName,
}

impl NetworkIdentity {
    /// The variable that names the Secret with the state of Tailscale.
    pub const TAILSCALE_SECRET: &str = "TS_KUBE_SECRET";

    /// Whether this annotation of a pod is read.
    pub fn reads(annotation: &str) -> bool {
        ADDRESSES.contains(&annotation) || NETWORKS.contains(&annotation)
    }

    /// Reads a pod's `metadata` and `spec`.
    pub(super) fn decode(metadata: &Fields<'_>, spec: &Fields<'_>) -> Result<Option<Self>, Malformed> {
        let networks = annotations(metadata, &NETWORKS)?;
        Ok(if !annotations(metadata, &ADDRESSES)?.is_empty() || networks.iter().copied().any(requests_address) {
            Some(Self::Address)
        } else if !networks.is_empty() {
            Some(Self::Attachment)
        } else if has_tailscale_state(spec)? {
            Some(Self::Tailscale)
        } else if spec.optional_bool("hostNetwork")? == Some(true) {
            Some(Self::HostNetwork)
        } else {
            values(spec, &["hostname", "hostnameOverride"])?.first().map(|_| Self::HostName)
        })
    }

    /// Reads what only a pod template shows.
    pub(super) fn of_template(template: &Fields<'_>) -> Result<Option<Self>, Malformed> {
        let Some(metadata) = template.optional_object("metadata")? else { return Ok(None) };
        Ok(annotations(&metadata, &TEMPLATE_ADDRESSES)?.first().map(|_| Self::Address))
    }
}

/// Describes a pod, after its name.
impl std::fmt::Display for NetworkIdentity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Address => "has a fixed IP or MAC address",
            Self::Attachment => "may have a fixed address on a Multus network",
            Self::Tailscale => "has a fixed Tailscale identity",
            Self::HostNetwork => "uses the network of its node",
            Self::HostName => "has a fixed host name",
        })
    }
}

/// A name that refers to another variable, such as `$(POD_NAME)`, differs between pods.
fn has_tailscale_state(spec: &Fields<'_>) -> Result<bool, Malformed> {
    for container in spec.objects("initContainers")?.iter().chain(&spec.objects("containers")?) {
        for variable in container.objects("env")? {
            if variable.optional_str("name")? == Some(NetworkIdentity::TAILSCALE_SECRET)
                && variable.optional_str("value")?.is_some_and(|name| !name.is_empty() && !name.contains("$("))
            {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

fn annotations<'a>(metadata: &Fields<'a>, keys: &[&str]) -> Result<Vec<&'a str>, Malformed> {
    metadata.optional_object("annotations")?.map_or(Ok(Vec::new()), |all| values(&all, keys))
}

/// The values of these keys that are not empty.
fn values<'a>(fields: &Fields<'a>, keys: &[&str]) -> Result<Vec<&'a str>, Malformed> {
    let mut found = Vec::new();
    for key in keys {
        found.extend(fields.optional_str(key)?.filter(|value| !value.is_empty()));
    }
    Ok(found)
}

fn requests_address(networks: &str) -> bool {
    let entries: Vec<Value> = serde_json::from_str(networks).unwrap_or_default();
    let mut requests = entries.iter().chain(entries.iter().filter_map(|entry| entry.get("cni-args")));
    requests.any(|entry| NETWORK_ADDRESSES.iter().any(|key| entry.get(key).is_some()))
}
