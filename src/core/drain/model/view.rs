//! A snapshot of a node's pods, each classified for the drain.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::eviction::EvictionQueue;
use super::surge_state::Surge;
use super::workloads::Workloads;
use crate::api::v1alpha1::HostStatus;
use crate::api::{Action, Trigger};
use crate::config::{Scope, Settings, Then};
use crate::drain::pod::cannot_stay::CannotStay;
use crate::drain::pod::classify::{Disposition, StayReason};
use crate::drain::pod::obstacle::EvictionHarm;
use crate::drain::pod::operator::Operator;
use crate::drain::pod::pinning::{ReturnCause, is_only_node};
use crate::drain::pod::rules::Treatment;
use crate::drain::pod::waves::Wave;
use crate::drain::pod::workload::workload_of;
use crate::facts::{Facts, Pod, PodDisruptionBudget, TriState};

/// The parameters of a [`DrainView`].
#[derive(Debug, Clone, Copy)]
pub struct DrainInput<'a, 's> {
    /// Name of the node.
    pub node: &'a str,
    /// The settings.
    pub settings: &'a Settings,
    /// What performs the reboot, if decided. kured runs its own drain.
    pub action: Option<Action>,
    /// The [cutoff](crate::drain::cutoff) of a drain that has begun.
    pub cutoff: Option<Timestamp>,
    /// What decides whether a pod can stay for the maintenance.
    pub stay: StayInput<'s>,
    /// The current time.
    pub now: Timestamp,
}

impl<'a> DrainInput<'a, '_> {
    /// The input for a reboot that has not started, and whose action is not decided.
    pub fn new(node: &'a str, settings: &'a Settings, now: Timestamp) -> Self {
        Self { node, settings, action: None, cutoff: None, stay: StayInput::default(), now }
    }

    /// Whether kured reboots the node, and would evict the pod if maint left it there.
    pub fn is_evicted_by_kured(&self, pod: &Pod, facts: &Facts) -> bool {
        self.action == Some(Action::Kured) && crate::kured::drain_selects(facts, self.node, pod)
    }
}

/// What decides whether a pod can stay for a maintenance. The default is a reboot that has not started.
#[derive(Debug, Clone, Copy, Default)]
pub struct StayInput<'a> {
    /// The kind of maintenance.
    pub scope: Option<&'a Scope>,
    /// What has requested it. `None` counts as unattended.
    pub trigger: Option<Trigger>,
    /// The run's own examinations of the host.
    pub host: Option<&'a HostStatus>,
    /// The [decisions](DrainView::stay_decisions) of a run that has started. Its later steps read fewer sources, and
    /// must not decide differently.
    pub decisions: Option<&'a BTreeMap<String, bool>>,
}

/// A snapshot of a node's pods, each classified for the drain.
#[derive(Debug, Clone)]
pub struct DrainView<'a> {
    /// Name of the node.
    pub node: &'a str,
    /// The node's pods in eviction order.
    pub entries: Vec<PodEntry<'a>>,
    /// When the pods were listed.
    pub pods_at: Timestamp,
    /// When the budgets were listed, or `None` if they are unknown.
    pub budgets_at: Option<Timestamp>,
    /// The node's Ready condition is known not to be True.
    pub kubelet_unresponsive: bool,
    /// The nodes whose runs may stop their pods without waiting for this one. A replica there does not count.
    pub preceding_nodes: Vec<&'a str>,
    /// What the run has accepted of the databases.
    pub databases: DatabaseBaseline,
    pub(in crate::drain) facts: &'a Facts,
    pub(in crate::drain) settings: &'a Settings,
    pub(in crate::drain) trigger: Trigger,
    /// Whether requests count. In a large cluster, only some pods of the other nodes are read.
    pub(in crate::drain) checks_capacity: bool,
    pub(in crate::drain) workloads: Workloads<'a>,
    /// Unschedulable pods of any controller. Empty if unknown.
    pub(in crate::drain) unscheduled: Vec<&'a Pod>,
}

/// A pod and how the drain treats it.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct PodEntry<'a> {
    /// The pod.
    pub pod: &'a Pod,
    /// What happens to the pod, without considering budgets.
    pub disposition: Disposition,
    /// The rules and labels that apply to the pod.
    pub treatment: Treatment,
    /// The budgets that cover the pod.
    pub budgets: Vec<&'a PodDisruptionBudget>,
    /// Why `budgets` might be incomplete.
    pub budgets_unknown: Option<String>,
    /// The queue of the pod's eviction.
    pub queue: EvictionQueue,
    /// The operator that manages the pod.
    pub operator: Option<Operator>,
    /// The pod is evicted or has returned, and its replacement can run on no other node.
    pub pinned: bool,
    /// Why the pod's replacement can start on the cordoned node.
    pub returns: Option<ReturnCause>,
    /// Why the pod cannot come back once it is stopped.
    pub obstacle: Option<EvictionHarm>,
    /// Why the pod is evicted although a move harms it.
    pub cannot_stay: Option<CannotStay>,
    /// A second replica could serve from another node.
    pub scalable: bool,
    /// The pod may have to stay as the last Ready replica of its workload.
    pub guarded: bool,
    /// The pod serves cluster DNS and is not evicted together with another one.
    pub dns: bool,
    /// The pods on the node that mount a volume from this one.
    pub clients: Vec<VolumeClient<'a>>,
    /// Whether its replacement starts before its eviction.
    pub surge: Surge,
}

impl PodEntry<'_> {
    /// Whether the drain leaves the pod on its node.
    pub const fn stays(&self) -> bool {
        matches!(self.disposition, Disposition::Stays(_))
    }

    /// Whether the pod arrived on the node after the drain began, and stays.
    pub const fn has_returned(&self) -> bool {
        matches!(self.disposition, Disposition::Stays(StayReason::Returned))
    }

    /// Whether the pod stays for the reboot, because a move would harm it.
    pub const fn is_kept(&self) -> bool {
        matches!(self.disposition, Disposition::Stays(StayReason::Kept(_)))
    }

    /// Whether the pod stays although a rule asks for a surge of its Deployment.
    pub fn stays_despite_surge(&self) -> bool {
        self.is_kept() && self.treatment.surge.is_some() && self.pod.deployment().is_some()
    }

    /// Whether the reboot stops the pod in place of an eviction, and so needs the permission of one.
    pub const fn stops_in_place(&self) -> bool {
        self.has_returned() || self.is_kept()
    }

    /// Whether neither the pod nor a replacement runs while the node is down.
    pub const fn waits_for_node(&self) -> bool {
        self.pinned || self.is_kept()
    }

    /// Whether maint leaves the pod running although `kubectl drain` would evict it, as kured's drain does.
    pub const fn is_left_running(&self) -> bool {
        self.stops_in_place() || matches!(self.disposition, Disposition::Stays(StayReason::Own | StayReason::Dns))
    }

    /// Whether the drain would replace this pod of an application, and the user has not accepted what that costs.
    pub(in crate::drain) fn is_protected(&self) -> bool {
        matches!(self.disposition, Disposition::Evict(wave) if !wave.own)
            && self.treatment.then == Then::Evict
            && !self.treatment.accepts_move
            && self.pod.would_move()
            && !self.pod.is_released()
            && workload_of(self.pod).is_some()
    }

    /// The clients that must be gone before the pod is evicted.
    pub(in crate::drain) fn awaited_clients(&self) -> impl Iterator<Item = &Pod> {
        self.clients.iter().filter(|client| client.leaves_first).map(|client| client.pod)
    }

    /// Returns the pod's wave, or the one that it would belong to if it could be evicted.
    pub(in crate::drain) fn position(&self) -> Wave {
        self.wave().unwrap_or_else(|| Wave::for_pod(self.pod, &self.treatment, ""))
    }

    /// Returns the pod's wave, or `None` if the pod is not evicted.
    pub(in crate::drain) const fn wave(&self) -> Option<Wave> {
        match self.disposition {
            Disposition::Evict(wave) => Some(wave),
            _ => None,
        }
    }
}

/// A pod on the node that mounts a volume from another.
#[derive(Debug, Clone)]
pub struct VolumeClient<'a> {
    /// The pod.
    pub pod: &'a Pod,
    /// Whether a drain removes it before the server stops.
    pub leaves_first: bool,
}

/// What a run has accepted of the databases when it started.
#[derive(Debug, Clone, Default)]
pub struct DatabaseBaseline {
    /// The clusters, as `namespace/name`, that were not healthy. The drain does not wait for their recovery.
    pub failing: BTreeSet<String>,
    /// The clusters, as `namespace/name`, that were said to go down with the node.
    pub outages: BTreeSet<String>,
}

impl DatabaseBaseline {
    /// That of a run which starts now, as far as a preview needs it.
    pub(in crate::drain) fn predicted(facts: &Facts) -> Self {
        let failing = facts.cnpg_clusters.valid().filter(|cluster| cluster.ready() != Some(TriState::True));
        Self { failing: failing.map(|cluster| cluster.metadata.full_name()).collect(), outages: BTreeSet::new() }
    }
}

impl<'a> DrainView<'a> {
    /// Returns the name and scheduler message of the first unschedulable pod, by name, with the same controller.
    pub(in crate::drain) fn unschedulable_sibling(&self, pod: &Pod) -> Option<(&'a str, &'a str)> {
        let owner = pod.controller.as_ref().filter(|owner| !owner.uid.is_empty())?;
        let siblings =
            self.unscheduled.iter().filter(|other| other.controller.as_ref().is_some_and(|its| its.uid == owner.uid));
        let first = siblings.min_by_key(|pod| &pod.metadata.name)?;
        Some((first.metadata.name.as_str(), first.unschedulable()?))
    }

    /// Whether the cluster has no other node.
    pub(in crate::drain) fn is_only_node(&self) -> bool {
        is_only_node(self.facts)
    }

    /// Returns the pods that arrived on the node after the drain began, and stay.
    pub fn returned(&self) -> impl Iterator<Item = &PodEntry<'a>> {
        self.entries.iter().filter(|entry| entry.has_returned())
    }

    /// Returns the pods that stay, because a move would harm them.
    pub fn kept(&self) -> impl Iterator<Item = &PodEntry<'a>> {
        self.entries.iter().filter(|entry| entry.is_kept())
    }

    /// Returns the pods that have returned or are kept.
    pub(in crate::drain) fn stopping_in_place(&self) -> impl Iterator<Item = &PodEntry<'a>> {
        self.entries.iter().filter(|entry| entry.stops_in_place())
    }

    /// Returns the pods whose budgets and workloads must allow the run: those that leave, and those that are kept.
    pub fn disrupted(&self) -> impl Iterator<Item = &PodEntry<'a>> {
        self.to_evict().chain(self.kept())
    }

    /// Returns the pods that must leave the node, including unevictable ones, in eviction order.
    pub fn to_evict(&self) -> impl Iterator<Item = &PodEntry<'a>> {
        self.entries.iter().filter(|entry| !entry.stays())
    }
}
