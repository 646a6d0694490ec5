//! A volume joined with its replicas and engine, and helpers that format findings about it.

use std::collections::{BTreeMap, BTreeSet};

use super::{List, NodeIndex};
use crate::api::{Evidence, Moment, Reason, Status};
use crate::facts::longhorn::{AttachState, Attachment, Engine, Replica, Volume};
use crate::facts::{Pod, VolumeAttachment};
use crate::gates::support::longhorn_settings::LonghornSettings;
use crate::gates::{GateInput, Problem};

/// Longhorn objects indexed by volume, so that 5,000 volumes do not each scan 15,000 replicas.
pub(super) struct LonghornIndex<'a> {
    /// The gate input.
    pub input: &'a GateInput<'a>,
    /// The nodes, or `None` if they could not be read.
    pub nodes: Option<NodeIndex<'a>>,
    /// Longhorn's settings.
    pub settings: LonghornSettings<'a>,
    /// The database of each claim whose data also exists on other nodes.
    pub replicated_claims: BTreeMap<String, String>,
    /// The pods of each claim whose volume has one replica.
    pub pods_of_single_replicas: BTreeMap<&'a str, Vec<&'a Pod>>,
    /// The workers that have an active run, if runs may overlap.
    pub busy_nodes: BTreeSet<&'a str>,
    replicas: Option<Index<'a, Replica>>,
    engines: Option<Index<'a, Engine>>,
    attachments: Index<'a, VolumeAttachment>,
    tickets: Index<'a, Attachment>,
}

struct Index<'a, T> {
    by_volume: BTreeMap<&'a str, Vec<&'a T>>,
    complete: bool,
}

impl<'a, T> Index<'a, T> {
    fn new(list: List<'a, T>, volume_of: impl Fn(&'a T) -> &'a str) -> Self {
        let mut by_volume: BTreeMap<&'a str, Vec<&'a T>> = BTreeMap::new();
        for item in list.items {
            by_volume.entry(volume_of(item)).or_default().push(item);
        }
        Self { by_volume, complete: list.complete }
    }

    fn of(&self, volume: &str) -> &[&'a T] {
        self.by_volume.get(volume).map_or(&[], Vec::as_slice)
    }
}

impl<'a> LonghornIndex<'a> {
    pub fn new(
        input: &'a GateInput<'a>,
        nodes: Option<NodeIndex<'a>>,
        settings: LonghornSettings<'a>,
        replicas: Option<List<'a, Replica>>,
        engines: Option<List<'a, Engine>>,
        tickets: Vec<&'a Attachment>,
    ) -> Self {
        // Gate `attachments` reports a failure to read them.
        let attachments =
            input.facts.volume_attachments.valid().filter(|attachment| attachment.persistent_volume.is_some());
        let attachments = List { items: attachments.collect(), complete: false };
        Self {
            input,
            nodes,
            settings,
            replicated_claims: super::local::replicated_claims(input),
            pods_of_single_replicas: super::local::pods_of_single_replicas(input),
            busy_nodes: crate::gates::parallel::busy_nodes(input),
            replicas: replicas.map(|list| Index::new(list, |replica| &replica.volume)),
            engines: engines.map(|list| Index::new(list, |engine| &engine.volume)),
            attachments: Index::new(attachments, |attachment| {
                attachment.persistent_volume.as_deref().unwrap_or_default()
            }),
            tickets: Index::new(List { items: tickets, complete: false }, |attachment| &attachment.volume),
        }
    }
}

/// The state of a replica that is not being deleted.
#[derive(Debug, Clone, Copy)]
pub(super) struct ReplicaState<'a> {
    /// The Replica object.
    pub object: &'a Replica,
    /// Whether the replica has all data and is readable.
    pub healthy: bool,
    /// Whether the replica is on the target node.
    pub on_target: bool,
}

impl ReplicaState<'_> {
    /// Whether the replica has never held data. It may already be scheduled.
    pub const fn is_unused(&self) -> bool {
        !self.object.was_healthy && self.object.failed_at.is_none()
    }
}

/// One volume with access to its replicas and engine.
pub(super) struct VolumeState<'a, 'c> {
    /// All indexed Longhorn objects.
    pub cluster: &'c LonghornIndex<'a>,
    /// The volume.
    pub volume: &'a Volume,
}

impl<'a, 'c> VolumeState<'a, 'c> {
    pub const fn new(cluster: &'c LonghornIndex<'a>, volume: &'a Volume) -> Self {
        Self { cluster, volume }
    }

    pub const fn moment(&self) -> Moment {
        self.cluster.input.moment
    }

    pub const fn target(&self) -> &'a str {
        self.cluster.input.target
    }

    /// The volume's engines and whether the list is complete. `None` if engines could not be read.
    pub fn engines(&self) -> Option<(&[&'a Engine], bool)> {
        self.cluster.engines.as_ref().map(|index| (index.of(&self.volume.metadata.name), index.complete))
    }

    /// The engine, if there is exactly one.
    pub fn engine(&self) -> Option<&'a Engine> {
        match self.engines()?.0 {
            [engine] => Some(engine),
            _ => None,
        }
    }

    /// The state of each replica. Returns `None` unless all replicas and their nodes are known, so that an unreadable
    /// replica is never treated as missing. If the engine of an attached volume is unknown or reports no modes, all
    /// are assumed to be `RW`, so any resulting block is still valid.
    pub fn replica_states(&self) -> Option<Vec<ReplicaState<'a>>> {
        let nodes = self.cluster.nodes.as_ref()?;
        let index = self.cluster.replicas.as_ref().filter(|index| index.complete)?;
        let engine =
            self.engine().filter(|engine| self.volume.state == AttachState::Attached && engine.reports_modes());
        let modes = engine.map(|engine| &engine.replica_modes);
        let replicas = index.of(&self.volume.metadata.name).iter().copied();
        let live = || replicas.clone().filter(|replica| replica.metadata.deletion_timestamp.is_none());
        if live().any(|replica| nodes.is_unreadable(&replica.node)) {
            return None;
        }
        let states = live().map(|replica| {
            let mode = modes.is_none_or(|modes| modes.get(&replica.metadata.name).is_some_and(|mode| mode == "RW"));
            let healthy = replica.has_data() && mode && nodes.is_ready(&replica.node);
            ReplicaState { object: replica, healthy, on_target: replica.node == self.target() }
        });
        Some(states.collect())
    }

    /// The volume's VolumeAttachments. Their timestamps show how long a transition has lasted.
    pub fn attachments(&self) -> impl Iterator<Item = &'a VolumeAttachment> {
        self.cluster.attachments.of(self.volume.persistent_volume.as_str()).iter().copied()
    }

    /// The oldest VolumeAttachment that waits for the volume.
    pub fn pending_attachment(&self) -> Option<&'a VolumeAttachment> {
        self.attachments()
            .filter(|attachment| attachment.attached != Some(true) && attachment.metadata.deletion_timestamp.is_none())
            .min_by_key(|attachment| attachment.created)
    }

    /// The node that a pending VolumeAttachment or one of Longhorn's tickets requests the volume for.
    pub fn requested_node(&self) -> Option<&'a str> {
        let tickets =
            self.cluster.tickets.of(&self.volume.metadata.name).iter().flat_map(|attachment| &attachment.tickets);
        let pending = self.pending_attachment().map(|attachment| attachment.node_name.as_str());
        pending.into_iter().chain(tickets.map(|ticket| ticket.node.as_str())).find(|node| !node.is_empty())
    }

    /// Whether no node is down or cordoned, so that the return of none can solve a problem.
    pub fn has_all_nodes(&self) -> bool {
        self.cluster.nodes.as_ref().is_some_and(NodeIndex::are_all_available)
    }

    /// A display name such as `pvc-4f1c.. (media/jellyfin)`. A generated name is shortened if the volume has a claim.
    /// Evidence uses the full name.
    pub fn label(&self) -> String {
        let name = &self.volume.metadata.name;
        match &self.volume.claim {
            None => name.clone(),
            Some(claim) if name.len() == GENERATED_NAME_LEN && name.starts_with("pvc-") && name.is_ascii() => {
                format!("{}.. ({claim})", &name[..8])
            }
            Some(claim) => format!("{name} ({claim})"),
        }
    }

    /// A replica name without the volume prefix, such as `r-9b2d11aa`.
    pub fn short_name<'n>(&self, replica: &'n str) -> &'n str {
        let rest = replica.strip_prefix(self.volume.metadata.name.as_str());
        rest.and_then(|rest| rest.strip_prefix('-')).unwrap_or(replica)
    }

    /// Creates evidence about the volume.
    pub fn evidence(&self, field: impl Into<String>, value: impl Into<String>, expected: &str) -> Evidence {
        Evidence::new(self.volume.metadata.subject("Volume"), field, value, expected)
    }

    /// Creates a blocking problem with one piece of evidence.
    pub fn block(&self, reason: Reason, what: &str, evidence: Evidence) -> Problem {
        self.problem(Status::Block, reason, what, vec![evidence])
    }

    /// Creates a problem. The message is the volume name followed by `what`.
    pub fn problem(&self, status: Status, reason: Reason, what: &str, evidence: Vec<Evidence>) -> Problem {
        let message = format!("volume {} {what}", self.label());
        let last = matches!(reason, Reason::LonghornLastReplicaOnTarget | Reason::LonghornDetachedReplicaOnTarget);
        // Longhorn never builds more replicas than the volume requests.
        Problem::new(status, reason, message, evidence).lasting_if(last && self.volume.number_of_replicas == 1)
    }
}

/// Length of `pvc-` and a UUID.
const GENERATED_NAME_LEN: usize = 40;

/// Formats replicas as `r-1 on node1, r-2 on node2`.
pub(super) fn format_locations<'a>(
    view: &VolumeState<'_, '_>,
    states: impl Iterator<Item = &'a ReplicaState<'a>>,
) -> String {
    let mut locations = Vec::new();
    for state in states {
        let node = if state.object.node.is_empty() { "no node" } else { &state.object.node };
        locations.push(format!("{} on {node}", view.short_name(&state.object.metadata.name)));
    }
    locations.join(", ")
}
