//! Nodes.

mod availability;
mod data_directory;
mod load_image;

use std::collections::BTreeMap;

use super::source::{Namespaces, Source, SourceSpec};
use super::{Condition, Devices, Fields, Item, Listed, LocalImages, Malformed, Metadata, Resources, Shared, TriState};
use crate::api::meta::selector::LabelSelector;
use crate::api::v1alpha1::Software;
use crate::api::{Document, Lenient, Owner, SourceId, VerifiedBoot, names};
use crate::config::Settings;

pub use data_directory::DataDirectory;

/// The annotations in which k3s and RKE2 name a node's etcd member.
const ETCD_NAME_ANNOTATIONS: [&str; 2] = ["etcd.k3s.cattle.io/node-name", "etcd.rke2.cattle.io/node-name"];
/// Seconds by which the kubelet's heartbeat must outlast etcd's on a former member. Both are written every 5 minutes.
const FORMER_MEMBER_SECONDS: i64 = 600;

/// A Node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    /// Name, uid, labels, and maint's and kured's annotations.
    pub metadata: Metadata,
    /// `spec.unschedulable`; the API leaves false out.
    pub unschedulable: bool,
    /// `spec.taints`
    pub taints: Vec<Taint>,
    /// `status.conditions`
    pub conditions: Vec<Condition>,
    /// `status.nodeInfo.bootID`
    pub boot_id: String,
    /// `status.nodeInfo.kernelVersion`
    pub kernel_version: String,
    /// `status.nodeInfo.kubeletVersion`. Empty if it is not set.
    pub kubelet_version: super::SharedString,
    /// `status.nodeInfo.containerRuntimeVersion`. Empty if it is not set.
    pub runtime_version: super::SharedString,
    /// `status.nodeInfo.osImage`, such as `Ubuntu 24.04.2 LTS`. Empty if it is not set.
    pub os_image: super::SharedString,
    /// The CSI drivers that have registered with the kubelet, from [`Node::CSI_ANNOTATION`].
    pub csi_drivers: Shared<Vec<String>>,
    /// The distribution, derived from `status.nodeInfo`.
    pub distribution: Distribution,
    /// The data directory of k3s or RKE2, unless it is the default.
    pub data_directory: Option<Box<DataDirectory>>,
    /// `status.addresses` of type InternalIP.
    pub internal_ips: Vec<String>,
    /// `status.addresses` of type ExternalIP.
    pub external_ips: Vec<String>,
    /// `status.addresses` that are names. Empty if they are invalid.
    pub dns_names: Vec<String>,
    /// `spec.podCIDRs`, one per address family. Empty if the cluster does not allocate node CIDRs.
    pub pod_cidrs: Vec<String>,
    /// `status.allocatable`. `None` if it is missing or invalid.
    pub allocatable: Option<Resources>,
    /// `status.allocatable.pods`. `None` if it is missing or invalid.
    pub max_pods: Option<u64>,
    /// Its extended resources and huge pages. Empty if they are invalid.
    pub devices: Devices,
    /// The manager that owns `spec.unschedulable` (`metadata.managedFields`), if the document shows it.
    pub unschedulable_manager: Option<String>,
    /// `status.images`. `None` if the list may be incomplete.
    pub local_images: Option<super::Shared<LocalImages>>,
}

/// Kubernetes distributions that imply a particular datastore or container runtime.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Distribution {
    /// The kubelet's version has `+k3s`.
    K3s,
    /// The kubelet's version has `+rke2`.
    Rke2,
    /// The kubelet's version has `+k0s`.
    K0s,
    /// The operating system is Talos.
    Talos,
    /// Any other.
    Other,
}

/// What a node's Ready condition says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeReadiness {
    /// It is True.
    Ready,
    /// It is False or Unknown.
    NotReady,
    /// The node has no such condition.
    Unreported,
}

crate::api::names! {
    /// The effect of a taint.
    TaintEffect, "taint effect", {
        /// The scheduler places only pods that tolerate the taint.
        NoSchedule = "NoSchedule",
        /// The scheduler prefers other nodes.
        PreferNoSchedule = "PreferNoSchedule",
        /// Running pods that do not tolerate the taint are also evicted.
        NoExecute = "NoExecute",
    }
}

/// A taint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Taint {
    /// `key`
    pub key: String,
    /// `value`, or empty if it is not set. `None` if an older snapshot did not save it.
    pub value: Option<String>,
    /// `effect`
    pub effect: Lenient<TaintEffect>,
    /// `timeAdded`, which the controller manager sets on its own taints.
    pub added: Option<jiff::Timestamp>,
}

impl Taint {
    /// Whether this is maint's own taint, [`names::TAINT_REBOOT_PENDING`]. With another effect or a value, it is not.
    pub fn is_reboot_pending(&self) -> bool {
        self.key == names::TAINT_REBOOT_PENDING
            && self.effect == TaintEffect::PreferNoSchedule
            && self.value.as_ref().is_none_or(String::is_empty)
    }
}

impl Node {
    /// What it runs now.
    pub fn software(&self) -> Software {
        Software {
            architecture: self.metadata.labels.get("kubernetes.io/arch").cloned().unwrap_or_default(),
            kernel: self.kernel_version.clone(),
            kubelet: self.kubelet_version.to_string(),
            runtime: self.runtime_version.to_string(),
        }
    }

    /// The owner annotation, if it is present and valid.
    pub fn owner(&self) -> Option<Owner> {
        self.metadata.annotations.get(names::ANNOTATION_OWNER).and_then(|text| Owner::parse(text).ok())
    }

    /// The boot that a run or a post-check verified last, if the annotation is present and valid.
    pub fn verified_boot(&self) -> Option<VerifiedBoot> {
        VerifiedBoot::parse(self.metadata.annotations.get(names::ANNOTATION_PROVEN)?).ok()
    }

    /// Whether its current boot is verified.
    pub fn is_verified(&self) -> bool {
        self.verified_boot().is_some_and(|boot| boot.boot_id == self.boot_id)
    }

    /// Taint that accompanies `spec.unschedulable` (node lifecycle controller).
    pub const UNSCHEDULABLE_TAINT: &'static str = "node.kubernetes.io/unschedulable";

    /// The annotation in which the kubelet maps each CSI driver to the node's ID. It writes the CSINode at the same time.
    pub const CSI_ANNOTATION: &'static str = "csi.volume.kubernetes.io/nodeid";

    /// The condition that k3s and RKE2 write on the nodes with an etcd member.
    pub const VOTER_CONDITION: &'static str = "EtcdIsVoter";

    /// The condition of a type.
    pub fn condition(&self, kind: &str) -> Option<&Condition> {
        self.conditions.iter().find(|condition| condition.kind == kind)
    }

    /// Its internal and external IP addresses.
    pub fn addresses(&self) -> Vec<String> {
        [self.internal_ips.as_slice(), self.external_ips.as_slice()].concat()
    }

    /// Its own name, its host name and its DNS names.
    pub fn host_names(&self) -> impl Iterator<Item = &String> {
        [&self.metadata.name].into_iter().chain(self.metadata.labels.get(super::HOST_NAME)).chain(&self.dns_names)
    }

    /// Whether the node is cordoned, by `spec.unschedulable` or by the accompanying taint.
    pub fn is_cordoned(&self) -> bool {
        self.unschedulable || self.taints.iter().any(|taint| taint.key == Self::UNSCHEDULABLE_TAINT)
    }

    /// Whether the node's labels match one of the terms of a node affinity. Without terms, every node matches.
    pub fn matches_any(&self, terms: &[LabelSelector]) -> bool {
        terms.is_empty() || terms.iter().any(|term| term.matches(&self.metadata.labels))
    }

    /// What the Ready condition says.
    pub fn readiness(&self) -> NodeReadiness {
        match self.condition("Ready") {
            Some(ready) if ready.status == TriState::True => NodeReadiness::Ready,
            Some(_) => NodeReadiness::NotReady,
            None => NodeReadiness::Unreported,
        }
    }

    /// Whether the node is known to be Ready.
    pub fn is_ready(&self) -> bool {
        self.readiness() == NodeReadiness::Ready
    }

    /// Whether the node is known to be not Ready, which explains other failures on it.
    pub fn is_down(&self) -> bool {
        self.readiness() == NodeReadiness::NotReady
    }

    /// Whether its role label makes it a control-plane node; its value does not matter.
    pub fn is_control_plane(&self) -> bool {
        self.metadata.labels.contains_key(names::LABEL_CONTROL_PLANE)
    }

    /// Whether the node is labeled as an etcd member.
    pub fn is_etcd(&self) -> bool {
        self.metadata.labels.contains_key(names::LABEL_ETCD)
    }

    /// Whether k3s or RKE2 reports the status of an etcd member on the node. The condition of a former member does not
    /// count.
    pub fn has_voter_condition(&self) -> bool {
        self.condition(Self::VOTER_CONDITION).is_some_and(|voter| !self.has_left_etcd(voter))
    }

    /// With `--disable-etcd`, k3s removes the member's label and annotations but fails to remove the condition, and the
    /// leader then stops renewing it (`handleSelf` and `getETCDNodes` in `pkg/etcd`). A running member restores its label,
    /// so the kubelet must have kept reporting. Both heartbeats of a member that is down stop together.
    fn has_left_etcd(&self, voter: &Condition) -> bool {
        let is_named = ETCD_NAME_ANNOTATIONS.iter().any(|key| self.metadata.annotations.contains_key(*key));
        let Some(kubelet) = self.condition("Ready").and_then(|ready| ready.last_heartbeat) else { return false };
        let Some(etcd) = voter.last_heartbeat else { return false };
        !self.is_etcd() && !is_named && kubelet.duration_since(etcd).as_secs() > FORMER_MEMBER_SECONDS
    }

    /// Whether `MicroK8s` runs its API server and datastore here. It sets no role label, and serves on another port.
    pub fn is_microk8s_server(&self) -> bool {
        self.metadata.labels.contains_key("node.kubernetes.io/microk8s-controlplane")
    }

    /// Whether it is a control-plane node, or an etcd member by its label, its condition or the settings.
    pub fn is_server(&self, settings: &Settings) -> bool {
        self.is_control_plane()
            || self.is_microk8s_server()
            || self.is_etcd()
            || self.has_voter_condition()
            || settings.control_plane.etcd_members.contains(&self.metadata.name)
    }

    /// Whether the node is in `ignore_nodes` and down. What concerns only such a node at most warns.
    pub fn is_ignored_and_down(&self, settings: &Settings) -> bool {
        self.is_down() && self.is_ignored(settings)
    }

    /// Whether the node is in `ignore_nodes`. A server is never ignored.
    pub fn is_ignored(&self, settings: &Settings) -> bool {
        is_in_ignore_nodes(&self.metadata.name, settings) && !self.is_server(settings)
    }

    /// The kubelet's minor version.
    pub fn minor_version(&self) -> Option<u16> {
        minor_version(&self.kubelet_version)
    }
}

impl Listed<Node> {
    /// The names of the nodes, including malformed ones. Empty if the list is unknown.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.known().into_iter().flatten().map(|item| match item {
            Item::Valid(node) => node.metadata.name.as_str(),
            Item::Malformed(malformed) => malformed.object.short(),
        })
    }

    /// The node of this name, unless it is missing or malformed.
    pub fn named(&self, name: &str) -> Option<&Node> {
        self.find_by_name(name, |node| &node.metadata.name)
    }

    /// The node's addresses that another node also has.
    pub fn shared_addresses(&self, node: &Node) -> Vec<String> {
        let others = self.valid().filter(|other| other.metadata.name != node.metadata.name);
        let taken: Vec<String> = others.flat_map(Node::addresses).collect();
        node.addresses().into_iter().filter(|address| super::Host::from_name(address).is_among(&taken)).collect()
    }
}

impl Source for Node {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::Nodes,
        group: "",
        version: "v1",
        kind: "Node",
        resource: "nodes",
        namespaces: Namespaces::All,
        label_selector: None,
        max_age_seconds: 30,
        built_in: true,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let spec = root.object("spec")?;
        let status = root.object("status")?;
        let info = status.object("nodeInfo")?;
        let metadata = Metadata::decode(root)?;
        let annotations = root.object("metadata")?.string_map("annotations")?;
        Ok(Self {
            metadata,
            unschedulable: spec.optional_bool("unschedulable")?.unwrap_or(false),
            taints: spec.objects("taints")?.iter().map(taint).collect::<Result<_, _>>()?,
            conditions: Condition::list(&status)?,
            boot_id: info.str("bootID")?.to_owned(),
            kernel_version: info.optional_str("kernelVersion")?.unwrap_or_default().to_owned(),
            kubelet_version: info.optional_str("kubeletVersion")?.unwrap_or_default().into(),
            runtime_version: info.optional_str("containerRuntimeVersion")?.unwrap_or_default().into(),
            os_image: info.optional_str("osImage")?.unwrap_or_default().into(),
            csi_drivers: csi_drivers(&annotations).into(),
            distribution: distribution(&info)?,
            data_directory: DataDirectory::from_annotations(&annotations).map(Box::new),
            internal_ips: addresses(&status, "InternalIP")?,
            external_ips: addresses(&status, "ExternalIP")?,
            dns_names: ["Hostname", "InternalDNS", "ExternalDNS"]
                .map(|kind| addresses(&status, kind).unwrap_or_default())
                .concat(),
            pod_cidrs: spec.strings("podCIDRs")?,
            allocatable: status.object("allocatable").and_then(|all| Resources::decode(&all)).ok(),
            max_pods: status.object("allocatable").ok().and_then(|all| super::resources::pod_limit(&all)),
            devices: Devices::decode(&status).unwrap_or_default(),
            unschedulable_manager: unschedulable_manager(&root.object("metadata")?)?,
            local_images: LocalImages::decode(&status),
        })
    }
}

/// Parses the minor version of `v1.31` or `v1.31.4+k3s1`.
pub(super) fn minor_version(version: &str) -> Option<u16> {
    version.strip_prefix("v1.")?.split('.').next()?.parse().ok()
}

/// Parses the patch version of `v1.31.4+k3s1`.
fn patch_version(version: &str) -> Option<u16> {
    version.split(['.', '+', '-']).nth(2)?.parse().ok()
}

/// The kubelet registers no driver while it cannot parse the annotation.
fn csi_drivers(annotations: &BTreeMap<String, String>) -> Vec<String> {
    let text = annotations.get(Node::CSI_ANNOTATION);
    let ids: Option<BTreeMap<String, String>> = text.and_then(|text| serde_json::from_str(text).ok());
    ids.unwrap_or_default().into_keys().collect()
}

fn distribution(info: &Fields<'_>) -> Result<Distribution, Malformed> {
    Ok(match (info.optional_str("osImage")?, info.optional_str("kubeletVersion")?) {
        (Some(image), _) if image.starts_with("Talos") => Distribution::Talos,
        (_, Some(version)) if version.contains("+k3s") => Distribution::K3s,
        (_, Some(version)) if version.contains("+rke2") => Distribution::Rke2,
        (_, Some(version)) if version.contains("+k0s") => Distribution::K0s,
        _ => Distribution::Other,
    })
}

fn taint(entry: &Fields<'_>) -> Result<Taint, Malformed> {
    Ok(Taint {
        key: entry.str("key")?.to_owned(),
        value: Some(entry.optional_str("value")?.unwrap_or_default().to_owned()),
        effect: entry.str("effect")?.into(),
        added: entry.optional_time("timeAdded")?,
    })
}

fn addresses(status: &Fields<'_>, kind: &str) -> Result<Vec<String>, Malformed> {
    let mut found = Vec::new();
    for address in status.objects("addresses")? {
        if address.str("type")? == kind {
            found.push(address.str("address")?.to_owned());
        }
    }
    found.shrink_to_fit();
    Ok(found)
}

/// Walks `metadata.managedFields` for the entry that owns `f:spec.f:unschedulable`.
fn unschedulable_manager(metadata: &Fields<'_>) -> Result<Option<String>, Malformed> {
    for entry in metadata.objects("managedFields")? {
        let Some(fields) = entry.optional_object("fieldsV1")? else { continue };
        let Some(spec) = fields.optional_object("f:spec")? else { continue };
        if spec.optional_object("f:unschedulable")?.is_some() {
            return Ok(entry.optional_str("manager")?.map(str::to_owned));
        }
    }
    Ok(None)
}

impl super::Facts {
    /// Whether a node of this name is in `ignore_nodes` and down.
    pub fn is_away(&self, node: &str, settings: &Settings) -> bool {
        self.nodes.named(node).is_some_and(|node| node.is_ignored_and_down(settings))
    }

    /// Like [`Self::is_away`], but also true of a node in `ignore_nodes` while the nodes are unreadable.
    pub fn may_be_away(&self, node: &str, settings: &Settings) -> bool {
        self.is_away(node, settings) || (self.nodes.known().is_none() && is_in_ignore_nodes(node, settings))
    }
}

fn is_in_ignore_nodes(node: &str, settings: &Settings) -> bool {
    settings.limits.ignore_nodes.iter().any(|ignored| ignored == node)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn node(labels: &Value, conditions: &Value) -> Node {
        let document = json!({"metadata": {"name": "n1", "labels": labels}, "spec": {},
            "status": {"conditions": conditions, "nodeInfo": {"bootID": "b"}}});
        Node::decode(&Fields::root("Node", &document).expect("an object")).expect("a valid node")
    }

    #[test]
    fn a_server_is_never_ignored() {
        // The labels, the conditions, and the declared etcd member.
        let rows = [
            (json!({}), json!([]), "n2", false),
            (json!({names::LABEL_CONTROL_PLANE: ""}), json!([]), "n2", true),
            (json!({names::LABEL_ETCD: "true"}), json!([]), "n2", true),
            (json!({}), json!([{"type": "EtcdIsVoter", "status": "False"}]), "n2", true),
            (json!({}), json!([]), "n1", true),
        ];
        for (labels, conditions, member, is_server) in rows {
            let (node, mut settings) = (node(&labels, &conditions), Settings::default());
            settings.control_plane.etcd_members = vec![member.to_owned()];
            assert!(!node.is_ignored(&settings));
            settings.limits.ignore_nodes = vec!["n1".to_owned()];
            assert_eq!((node.is_server(&settings), node.is_ignored(&settings)), (is_server, !is_server), "{node:?}");
        }
    }

    #[test]
    fn a_former_etcd_member_is_no_server() {
        use crate::testing::ago;
        // The labels, an annotation, and the ages of the heartbeats of the kubelet and of etcd.
        let rows = [
            ("it has left", json!({}), "other", Some(60), 661, false),
            ("it has left and is down now", json!({}), "other", Some(7_200), 90_000, false),
            ("it is still a control-plane node", json!({names::LABEL_CONTROL_PLANE: ""}), "other", Some(60), 661, true),
            ("the label was just removed", json!({}), "other", Some(60), 660, true),
            ("labeled", json!({names::LABEL_ETCD: "true"}), "other", Some(60), 90_000, true),
            ("named by k3s", json!({}), ETCD_NAME_ANNOTATIONS[0], Some(60), 90_000, true),
            ("named by RKE2", json!({}), ETCD_NAME_ANNOTATIONS[1], Some(60), 90_000, true),
            ("down and without its label", json!({}), "other", Some(90_000), 90_100, true),
            ("no heartbeat of the kubelet", json!({}), "other", None, 90_000, true),
        ];
        for (row, labels, annotation, kubelet, etcd, is_server) in rows {
            let document = json!({"metadata": {"name": "n1", "labels": labels, "annotations": {annotation: "n1-a"}},
                "spec": {}, "status": {"nodeInfo": {"bootID": "b"}, "conditions": [
                    {"type": "Ready", "status": "True", "lastHeartbeatTime": kubelet.map(ago)},
                    {"type": "EtcdIsVoter", "status": "True", "lastHeartbeatTime": ago(etcd)}]}});
            let Item::Valid(node) = Node::item(&document) else { panic!("a valid node") };
            assert_eq!(node.is_server(&Settings::default()), is_server, "{row}");
        }
    }

    #[test]
    fn a_node_without_the_condition_is_neither_ready_nor_down() {
        for (kind, status, expected) in [
            ("Ready", "True", (true, false)),
            ("Ready", "False", (false, true)),
            ("Ready", "Unknown", (false, true)),
            ("Other", "True", (false, false)),
        ] {
            let node = node(&json!({}), &json!([{"type": kind, "status": status}]));
            assert_eq!((node.is_ready(), node.is_down()), expected, "{kind} {status}");
        }
    }
}
