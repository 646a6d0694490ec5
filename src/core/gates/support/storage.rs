//! Helpers that the storage gates share: required sources and a node index.

use std::collections::{BTreeMap, BTreeSet};

use crate::api::{Evidence, Reason, SourceId};
use crate::facts::longhorn::{AttachState, Volume};
use crate::facts::{DaemonSet, Facts, Item, Listed, Node, Pod};
use crate::gates::{Check, GateInput, Read};

/// Reads a list that must exist. Returns `None` after recording an unknown in the check.
pub(crate) fn required<'a, T>(
    check: &mut Check<'a>,
    source: SourceId,
    listed: &'a Listed<T>,
    because: &str,
) -> Option<List<'a, T>> {
    match check.read(source, listed) {
        Read::Known(items) => {
            let complete = listed.known().is_some_and(|all| all.len() == items.len());
            Some(List { items, complete })
        }
        Read::Unreadable => None,
        Read::Absent | Read::NotQueried => {
            check.unknown(
                Reason::ObservationFailed,
                format!("no data for {source}, although {because}"),
                Evidence::new(source, "read", "no response", "a list"),
            );
            None
        }
    }
}

/// The items of a source.
#[derive(Debug)]
pub(crate) struct List<'a, T> {
    /// The items that could be decoded.
    pub items: Vec<&'a T>,
    /// Whether every item was decoded. Only a complete list shows that an object does not exist.
    pub complete: bool,
}

/// The nodes by name.
#[derive(Debug)]
pub(crate) struct NodeIndex<'a> {
    nodes: BTreeMap<&'a str, &'a Node>,
    unreadable: BTreeSet<&'a str>,
    all_available: bool,
}

impl<'a> NodeIndex<'a> {
    /// Reads the nodes. Returns `None` after recording an unknown in the check.
    pub fn read(check: &mut Check<'a>, input: &'a GateInput<'a>) -> Option<Self> {
        let list = required(check, SourceId::Nodes, &input.facts.nodes, "every cluster has nodes")?;
        let unreadable = input.facts.nodes.known().into_iter().flatten().filter_map(|item| match item {
            Item::Malformed(malformed) => Some(malformed.object.short()),
            Item::Valid(_) => None,
        });
        let all_available = list.complete && list.items.iter().all(|node| node.is_ready() && !node.is_cordoned());
        Some(Self {
            all_available,
            nodes: list.items.into_iter().map(|node| (node.metadata.name.as_str(), node)).collect(),
            unreadable: unreadable.collect(),
        })
    }

    /// Looks up a node by name.
    pub fn get(&self, name: &str) -> Option<&'a Node> {
        self.nodes.get(name).copied()
    }

    /// Whether the node does not exist. A malformed node counts as existing.
    pub fn is_gone(&self, name: &str) -> bool {
        !self.nodes.contains_key(name) && !self.unreadable.contains(name)
    }

    /// Whether the node exists but could not be decoded.
    pub fn is_unreadable(&self, name: &str) -> bool {
        self.unreadable.contains(name)
    }

    /// Whether the node exists and reports `Ready=True`.
    pub fn is_ready(&self, name: &str) -> bool {
        self.get(name).is_some_and(Node::is_ready)
    }

    /// Whether every node is Ready and uncordoned.
    pub const fn are_all_available(&self) -> bool {
        self.all_available
    }

    /// Whether the node exists and is not cordoned.
    pub fn is_schedulable(&self, name: &str) -> bool {
        self.nodes.get(name).is_some_and(|node| !node.is_cordoned())
    }
}

/// Whether the pod is a Longhorn instance manager.
pub(crate) fn is_instance_manager(pod: &Pod) -> bool {
    pod.metadata.labels.get("longhorn.io/component").is_some_and(|component| component == "instance-manager")
        || pod.is_controlled_by("InstanceManager")
}

/// The claims that a pod may use, as `namespace/name`. The claim of an ephemeral volume is named after the pod and the
/// volume, and the pod's facts do not say which volumes are ephemeral, so both names are returned.
pub(crate) fn claims_of(pod: &Pod) -> impl Iterator<Item = String> {
    let (namespace, name) = (&pod.metadata.namespace, &pod.metadata.name);
    pod.placement
        .claims
        .iter()
        .flat_map(move |claim| [format!("{namespace}/{claim}"), format!("{namespace}/{name}-{claim}")])
}

/// Whether a DaemonSet deploys one of Longhorn's engine images to the nodes.
pub(crate) fn is_engine_image(set: &DaemonSet) -> bool {
    set.metadata.name.starts_with("engine-image-ei-")
}

/// The engine images of attached volumes, except the default one, which each release of Longhorn deploys and supports.
pub(crate) fn other_engine_images(facts: &Facts) -> BTreeSet<&str> {
    let Some(default) = facts.longhorn_settings.valid().find(|setting| setting.metadata.name == "default-engine-image")
    else {
        return BTreeSet::new();
    };
    let volumes = facts
        .longhorn_volumes
        .valid()
        .filter(|volume| volume.state == AttachState::Attached && volume.data_engine != "v2");
    volumes.map(|volume| volume.image.as_str()).filter(|image| !image.is_empty() && *image != default.value).collect()
}

/// Whether the engine and replicas of a volume need the image of this DaemonSet on their nodes. Data engine v2 needs
/// none (`CheckDataEngineImageReadiness` in longhorn-manager).
pub(crate) fn runs_engine_image(volume: &Volume, set: &DaemonSet) -> bool {
    is_engine_image(set)
        && volume.data_engine != "v2"
        && set.containers.iter().any(|container| container.image == volume.image)
}

/// Whether an instance manager has data engine v2. Longhorn upgrades only those while they are in use.
pub(crate) fn has_data_engine_v2(facts: &Facts) -> bool {
    facts.longhorn_instance_managers.valid().any(|manager| manager.data_engine == "v2")
}
