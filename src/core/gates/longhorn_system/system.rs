//! An indexed view of Longhorn's components.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use crate::api::{Evidence, Moment, Reason, SourceId, Strategy, Subject};
use crate::facts::longhorn::{
    Attachment, BackingImage, Engine, EngineImage, InstanceManager, InstanceManagerUpgrade, Node, Replica, Volume,
};
use crate::facts::{Condition, DaemonSet, Item, Listed, Pod, Source, TriState};
use crate::gates::support::batch::nodes_that;
use crate::gates::support::longhorn_settings::{LonghornSettings, Setting};
use crate::gates::support::reading::require_readable;
use crate::gates::support::storage::{
    List, NodeIndex, has_data_engine_v2, is_engine_image, other_engine_images, required,
};
use crate::gates::{Check, GateInput, Read};

/// The objects to check: all of Longhorn, or those that affect one node. Lookups always use the [`System`].
#[derive(Default)]
pub(super) struct Selection<'a> {
    /// The names of Longhorn's nodes and of other nodes that host Longhorn objects.
    pub nodes: Vec<&'a str>,
    pub managers: Vec<&'a InstanceManager>,
    pub volumes: Vec<&'a Volume>,
    pub attachments: Vec<&'a Attachment>,
    pub upgrades: Vec<&'a InstanceManagerUpgrade>,
}

/// Objects grouped by a key.
struct Groups<'a, T>(BTreeMap<&'a str, Vec<&'a T>>);

impl<'a, T> Groups<'a, T> {
    const fn none() -> Self {
        Self(BTreeMap::new())
    }

    fn by(items: impl Iterator<Item = &'a T>, name: fn(&T) -> &str) -> Self {
        let mut groups = Self::none();
        for item in items {
            groups.0.entry(name(item)).or_default().push(item);
        }
        groups
    }

    fn of(&self, name: &str) -> &[&'a T] {
        self.0.get(name).map_or(&[], Vec::as_slice)
    }
}

/// Everything that the gate reads. An unreadable list is empty and incomplete here, and the check contains the unknown.
pub(super) struct System<'a> {
    pub input: &'a GateInput<'a>,
    pub nodes: NodeIndex<'a>,
    /// Longhorn's nodes by name.
    pub members: BTreeMap<&'a str, &'a Node>,
    pub managers: List<'a, InstanceManager>,
    /// Read only before the node goes down.
    upgrades: Vec<&'a InstanceManagerUpgrade>,
    pub settings: LonghornSettings<'a>,
    /// The engine images that some node lacks, each with the nodes that have it. Read only at the start.
    pub incomplete_images: Vec<(&'a DaemonSet, BTreeSet<&'a str>)>,
    /// The objects of the engine images other than the default one. `None` if an image has no object. Read only at the
    /// start.
    pub other_images: BTreeMap<&'a str, Option<&'a EngineImage>>,
    backing_images: Vec<&'a BackingImage>,
    /// By volume, like `replicas`.
    attachments: Groups<'a, Attachment>,
    volumes: BTreeMap<&'a str, &'a Volume>,
    replicas: Groups<'a, Replica>,
    replicas_by_node: Groups<'a, Replica>,
    managers_by_node: Groups<'a, InstanceManager>,
    /// Read only before a drain.
    pods_by_node: Groups<'a, Pod>,
    engines: BTreeMap<&'a str, &'a Engine>,
    /// Whether `engines` and `volumes` are complete.
    pub engines_complete: bool,
    /// The names of Longhorn nodes that exist but could not be decoded.
    unreadable: BTreeSet<&'a str>,
    /// The names of the budgets in Longhorn's namespace. `None` if the list is incomplete.
    budgets: Option<BTreeSet<&'a str>>,
    ignored: BTreeSet<&'a str>,
    /// The workers that have an active run, if runs may overlap.
    busy: BTreeSet<&'a str>,
}

fn or_empty<T>(list: Option<List<'_, T>>) -> List<'_, T> {
    list.unwrap_or(List { items: Vec::new(), complete: false })
}

impl<'a> System<'a> {
    /// Reads what the moment needs. Returns `None` if the Kubernetes nodes are unreadable.
    pub fn read(check: &mut Check<'a>, input: &'a GateInput<'a>, members: Vec<&'a Node>) -> Option<Self> {
        let (facts, because) = (input.facts, "Longhorn is installed");
        let nodes = NodeIndex::read(check, input);
        let verify = input.moment == Moment::Verify;
        let mut system = Self {
            input,
            nodes: nodes?,
            members: members.into_iter().map(|member| (member.metadata.name.as_str(), member)).collect(),
            managers: or_empty(None),
            settings: if verify { LonghornSettings::unread() } else { LonghornSettings::read(check, input) },
            upgrades: Vec::new(),
            incomplete_images: Vec::new(),
            other_images: BTreeMap::new(),
            backing_images: Vec::new(),
            attachments: Groups::none(),
            volumes: BTreeMap::new(),
            replicas: Groups::none(),
            replicas_by_node: Groups::none(),
            managers_by_node: Groups::none(),
            pods_by_node: Groups::none(),
            engines: BTreeMap::new(),
            engines_complete: false,
            unreadable: unreadable(&facts.longhorn_nodes),
            budgets: None,
            ignored: nodes_that(input, |node| node.is_ignored(input.settings)),
            busy: crate::gates::parallel::busy_nodes(input),
        };
        if verify {
            return Some(system);
        }
        let managers = &facts.longhorn_instance_managers;
        system.managers = or_empty(required(check, SourceId::LonghornInstanceManagers, managers, because));
        let volumes = or_empty(required(check, SourceId::LonghornVolumes, &facts.longhorn_volumes, because));
        let engines = or_empty(required(check, SourceId::LonghornEngines, &facts.longhorn_engines, because));
        system.engines_complete = volumes.complete && engines.complete;
        system.volumes = volumes.items.into_iter().map(|item| (item.metadata.name.as_str(), item)).collect();
        system.engines = engines.items.into_iter().map(|item| (item.metadata.name.as_str(), item)).collect();
        let replicas = or_empty(required(check, SourceId::LonghornReplicas, &facts.longhorn_replicas, because)).items;
        let staying = replicas.into_iter().filter(|replica| replica.metadata.deletion_timestamp.is_none());
        system.replicas = Groups::by(staying, |replica| &replica.volume);
        system.replicas_by_node = Groups::by(system.replicas.0.values().flatten().copied(), |replica| &replica.node);
        system.managers_by_node = Groups::by(system.managers.items.iter().copied(), |manager| &manager.node);
        // This kind does not exist before Longhorn 1.5.
        if let Read::Known(attachments) = check.read(SourceId::LonghornAttachments, &facts.longhorn_attachments) {
            system.attachments = Groups::by(attachments.into_iter(), |attachment| &attachment.volume);
        }
        let may_upgrade = has_data_engine_v2(facts) || facts.longhorn_upgrades.valid().next().is_some();
        if matches!(input.moment, Moment::Start | Moment::Handover) && may_upgrade {
            let (source, upgrades) = (SourceId::LonghornUpgrades, &facts.longhorn_upgrades);
            system.upgrades = optional(check, source, upgrades, "upgrades of instance managers").unwrap_or_default();
        }
        if input.moment == Moment::Start {
            system.budgets = budgets(check, input);
            system.incomplete_images = incomplete_images(check, input);
            if system.volumes.values().any(|volume| !volume.backing_image.is_empty()) {
                let (source, images) = (SourceId::LonghornBackingImages, &facts.longhorn_backing_images);
                system.backing_images =
                    optional(check, source, images, "the tags of backing images").unwrap_or_default();
            }
            system.other_images = other_images(check, input);
            // Without the default image, no other one is recognized.
            if let Setting::Unreadable(why) = system.settings.get("default-engine-image", "v1")
                && !check.is_blocking()
            {
                let evidence =
                    Evidence::new(Subject::new("Setting", "default-engine-image"), "value", "malformed", "an image");
                check.unknown(Reason::ObservationMalformed, why, evidence);
            }
        }
        if input.moment == Moment::Start && input.strategy == Strategy::Drain {
            let pods = or_empty(required(check, SourceId::TargetPods, &facts.target_pods, "the node is drained")).items;
            system.pods_by_node = Groups::by(pods.into_iter(), |pod| pod.node_name.as_deref().unwrap_or_default());
        }
        Some(system)
    }

    /// Selects every object.
    pub fn select_all(&self) -> Selection<'a> {
        let nodes = self.members.keys().chain(self.managers_by_node.0.keys()).chain(self.replicas_by_node.0.keys());
        Selection {
            upgrades: self.upgrades.clone(),
            nodes: nodes.copied().collect::<BTreeSet<_>>().into_iter().collect(),
            managers: self.managers.items.clone(),
            volumes: self.volumes.values().copied().collect(),
            attachments: self.attachments.0.values().flatten().copied().collect(),
        }
    }

    /// The replicas of a volume that are not being deleted.
    pub fn replicas_of(&self, volume: &Volume) -> &[&'a Replica] {
        self.replicas.of(&volume.metadata.name)
    }

    /// The replicas on a node that are not being deleted.
    pub fn replicas_on(&self, node: &str) -> &[&'a Replica] {
        self.replicas_by_node.of(node)
    }

    /// The instance managers of a node.
    pub fn managers_on(&self, node: &str) -> &[&'a InstanceManager] {
        self.managers_by_node.of(node)
    }

    /// The pods of a node. Empty unless a drain is about to start.
    pub fn pods_on(&self, node: &str) -> &[&'a Pod] {
        self.pods_by_node.of(node)
    }

    /// The attachment requests for a volume.
    pub fn attachments_of(&self, volume: &Volume) -> &[&'a Attachment] {
        self.attachments.of(&volume.metadata.name)
    }

    /// The volume of an engine, if both exist.
    pub fn volume_of_engine(&self, engine: &str) -> Option<&'a Volume> {
        self.volumes.get(self.engines.get(engine)?.volume.as_str()).copied()
    }

    /// The backing image of a volume, if it has one that was read.
    pub fn backing_image(&self, volume: &Volume) -> Option<&'a BackingImage> {
        self.backing_images.iter().copied().find(|image| image.metadata.name == volume.backing_image)
    }

    /// Looks up a volume by name.
    pub fn volume(&self, name: &str) -> Option<&'a Volume> {
        self.volumes.get(name).copied()
    }

    /// Whether Longhorn has a node of this name, readable or not.
    pub fn has_member(&self, name: &str) -> bool {
        self.members.contains_key(name) || self.unreadable.contains(name)
    }

    /// Whether the settings ignore this node. Servers and the target are never ignored.
    pub fn is_ignored(&self, name: &str) -> bool {
        name != self.input.target && self.ignored.contains(name)
    }

    /// Whether this node is checked at this moment. Handover skips the target, which is about to go down.
    pub fn is_checked(&self, name: &str) -> bool {
        match self.input.moment {
            Moment::Verify => name == self.input.target,
            _ if name != self.input.target && self.busy.contains(name) => false,
            Moment::Handover => name != self.input.target && !self.is_ignored(name),
            _ => !self.is_ignored(name),
        }
    }

    pub fn is_target(&self, name: &str) -> bool {
        name == self.input.target
    }

    /// Whether an instance manager has a budget, or gets one when it is needed. Longhorn creates budgets on demand for
    /// the cluster autoscaler (`syncInstanceManagerPDB`). If the budgets are unreadable, the check already has an
    /// unknown.
    pub fn is_protected(&self, manager: &InstanceManager) -> bool {
        self.budgets.as_ref().is_none_or(|budgets| budgets.contains(manager.metadata.name.as_str()))
            || self.settings.flag("kubernetes-cluster-autoscaler-enabled", "v1", false) == Ok(true)
    }
}

/// A volume's name and claim.
pub(super) fn label(volume: &Volume) -> String {
    let name = &volume.metadata.name;
    volume.claim.as_ref().map_or_else(|| name.clone(), |claim| format!("{name} ({claim})"))
}

fn unreadable<T>(listed: &Listed<T>) -> BTreeSet<&str> {
    let items = listed.known().into_iter().flatten();
    let invalid = items.filter_map(|item| match item {
        Item::Malformed(malformed) => malformed.object.name.as_deref(),
        Item::Valid(_) => None,
    });
    invalid.collect()
}

/// The names of the budgets in Longhorn's namespace. Returns `None` and adds an unknown to the check if the list is
/// incomplete.
fn budgets<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) -> Option<BTreeSet<&'a str>> {
    let because = "Longhorn uses them to protect its instance managers";
    let list = required(check, SourceId::PodDisruptionBudgets, &input.facts.pod_disruption_budgets, because)?;
    let namespace = input.settings.longhorn.namespace.as_str();
    let here = list.items.iter().filter(|budget| budget.metadata.namespace == namespace);
    list.complete.then(|| here.map(|budget| budget.metadata.name.as_str()).collect())
}

fn incomplete_images<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) -> Vec<(&'a DaemonSet, BTreeSet<&'a str>)> {
    let facts = input.facts;
    require_readable(check, SourceId::DaemonSets, &facts.daemon_sets);
    let sets: Vec<&DaemonSet> = facts
        .daemon_sets
        .valid()
        .filter(|set| is_engine_image(set) && !set.metadata.is_untrusted && set.lacks_pods())
        .collect();
    if sets.is_empty() {
        return Vec::new();
    }
    let Some(pods) = required(check, SourceId::DaemonPods, &facts.daemon_pods, "an engine image lacks pods") else {
        return Vec::new();
    };
    let mut images = Vec::new();
    for set in sets {
        let ready = set.pods_by_node(pods.items.iter().copied().filter(|pod| pod.is_ready()));
        images.push((set, ready.into_keys().collect()));
    }
    images
}

fn other_images<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) -> BTreeMap<&'a str, Option<&'a EngineImage>> {
    let (used, listed) = (other_engine_images(input.facts), &input.facts.longhorn_engine_images);
    if used.is_empty() {
        return BTreeMap::new();
    }
    let objects = optional(check, SourceId::LonghornEngineImages, listed, "the states of older engine images");
    let Some(objects) = objects else { return BTreeMap::new() };
    // A malformed object could be that of any image.
    if !unreadable(listed).is_empty() {
        return BTreeMap::new();
    }
    used.into_iter().map(|image| (image, objects.iter().copied().find(|object| object.image == image))).collect()
}

/// Reads a list that a dump may lack. In that case, the check says `what` was not evaluated.
fn optional<'a, T: Source>(
    check: &mut Check<'a>,
    source: SourceId,
    listed: &'a Listed<T>,
    what: &str,
) -> Option<Vec<&'a T>> {
    match check.read(source, listed) {
        Read::Known(items) => return Some(items),
        Read::Unreadable | Read::Absent => {}
        Read::NotQueried => {
            let message = format!("{what} were not evaluated: the input contains no {}s", T::SPEC.kind);
            check.warn(Reason::NotAsked, message, Evidence::new(source, "read", "not queried", "a list"));
        }
    }
    None
}

/// Describes a condition that should be True, such as `False (KubernetesNodeNotReady)` or `missing`. Returns `None` if
/// it is True.
pub(super) fn not_true(condition: Option<&Condition>) -> Option<(String, Option<Timestamp>)> {
    match condition {
        Some(other) if other.status == TriState::True => None,
        Some(other) if other.reason.is_empty() => Some((other.status.as_str().to_owned(), other.last_transition)),
        Some(other) => Some((format!("{} ({})", other.status.as_str(), other.reason), other.last_transition)),
        None => Some(("missing".to_owned(), None)),
    }
}
