//! A snapshot of a node's pods, each classified for the drain.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::capacity::is_small_cluster;
use super::classify::{DaemonSets, Disposition, StayReason, UnevictableReason, classify};
use super::database::{self, DatabaseBaseline};
use super::eviction::EvictionQueue;
use super::guarded;
use super::obstacle::Obstacle;
use super::operator::Operator;
use super::pinning::{ReturnCause, has_returned, is_only_node, is_pinned};
use super::postponed;
use super::rules::Treatment;
use super::servers::{self, VolumeClient};
use super::surge::{self, Surge};
use super::waves::Wave;
use crate::api::Action;
use crate::config::{Settings, Then};
use crate::facts::{
    Facts, Item, Listed, Metadata, Observation, Pod, PodDisruptionBudget, ReplicaSet, Source, StatefulSet,
};

/// The parameters of a [`DrainView`].
#[derive(Debug, Clone, Copy)]
pub struct DrainInput<'a> {
    /// Name of the node.
    pub node: &'a str,
    /// The settings.
    pub settings: &'a Settings,
    /// What performs the reboot, if decided. kured runs its own drain.
    pub action: Option<Action>,
    /// The [cutoff](super::cutoff) of a drain that has begun.
    pub cutoff: Option<Timestamp>,
    /// The current time.
    pub now: Timestamp,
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
    pub(super) facts: &'a Facts,
    pub(super) settings: &'a Settings,
    /// Whether requests count. In a large cluster, only some pods of the other nodes are read.
    pub(super) checks_capacity: bool,
    pub(super) workloads: Workloads<'a>,
    /// Unschedulable pods of any controller. Empty if unknown.
    unscheduled: Vec<&'a Pod>,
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
    pub obstacle: Option<Obstacle>,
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
    /// Whether the pod arrived on the node after the drain began, and stays.
    pub const fn has_returned(&self) -> bool {
        matches!(self.disposition, Disposition::Stays(StayReason::Returned))
    }

    /// Whether maint leaves the pod running although `kubectl drain` would evict it, as kured's drain does.
    pub const fn is_left_running(&self) -> bool {
        matches!(self.disposition, Disposition::Stays(StayReason::Returned | StayReason::Own | StayReason::Dns))
    }

    /// The clients that must be gone before the pod is evicted.
    pub(super) fn awaited_clients(&self) -> impl Iterator<Item = &Pod> {
        self.clients.iter().filter(|client| client.leaves_first).map(|client| client.pod)
    }

    /// Returns the pod's wave, or the one that it would belong to if it could be evicted.
    pub(super) fn position(&self) -> Wave {
        self.wave().unwrap_or_else(|| Wave::of(self.pod, &self.treatment, ""))
    }

    /// Returns the pod's wave, or `None` if the pod is not evicted.
    pub(super) const fn wave(&self) -> Option<Wave> {
        match self.disposition {
            Disposition::Evict(wave) => Some(wave),
            _ => None,
        }
    }
}

/// The known StatefulSets and ReplicaSets.
#[derive(Debug, Clone, Default)]
pub(super) struct Workloads<'a> {
    /// By UID. `None` if unknown.
    stateful_sets: Option<BTreeMap<&'a str, &'a StatefulSet>>,
    replica_sets: Option<BTreeMap<&'a str, &'a ReplicaSet>>,
}

/// The result of looking up a pod's StatefulSet.
pub(super) enum StatefulSetLookup<'a> {
    /// StatefulSets could not be read.
    Unknown,
    /// The StatefulSet no longer exists.
    Deleted,
    Found(&'a StatefulSet),
}

/// Returns a list and its observation time, if it was read successfully and is not stale.
pub(super) fn current<T>(
    listed: &Listed<T>,
    now: Timestamp,
    max_age_seconds: i64,
) -> Result<(&Vec<Item<T>>, Timestamp), String> {
    match listed {
        Observation::Known { value, at } => {
            let age = now.duration_since(*at).as_secs();
            if age <= max_age_seconds {
                Ok((value, *at))
            } else {
                Err(format!("the last response is {} old", crate::text::duration(age)))
            }
        }
        Observation::NotQueried => Err("not requested".to_owned()),
        Observation::Absent { .. } => Err("the API server does not serve this kind".to_owned()),
        Observation::Failed { detail, .. } => Err(detail.clone()),
    }
}

fn by_uid<'a, T>(
    listed: &'a Listed<T>,
    now: Timestamp,
    max_age_seconds: i64,
    uid: fn(&T) -> &str,
) -> Option<BTreeMap<&'a str, &'a T>> {
    let (items, _) = current(listed, now, max_age_seconds).ok()?;
    let valid = |item: &'a Item<T>| match item {
        Item::Valid(found) => Some((uid(found), found)),
        Item::Malformed(_) => None,
    };
    items.iter().map(valid).collect()
}

impl<'a> Workloads<'a> {
    fn of(facts: &'a Facts, now: Timestamp) -> Self {
        Self {
            stateful_sets: by_uid(&facts.stateful_sets, now, StatefulSet::SPEC.max_age_seconds, |set| {
                &set.metadata.uid
            }),
            replica_sets: by_uid(&facts.replica_sets, now, ReplicaSet::SPEC.max_age_seconds, |set| &set.metadata.uid),
        }
    }

    /// The StatefulSet of a pod.
    pub(super) fn stateful_set(&self, pod: &Pod) -> StatefulSetLookup<'a> {
        let Some(sets) = &self.stateful_sets else { return StatefulSetLookup::Unknown };
        // StatefulSets of other API groups, such as OpenKruise's, are not listed.
        let built_in = pod.controller.as_ref().filter(|owner| owner.group() == "apps");
        let Some(owner) = built_in else { return StatefulSetLookup::Unknown };
        let found = sets.get(owner.uid.as_str()).copied();
        found.map_or(StatefulSetLookup::Deleted, StatefulSetLookup::Found)
    }

    /// Whether the ReplicaSets are known.
    pub(super) const fn has_replica_sets(&self) -> bool {
        self.replica_sets.is_some()
    }

    /// The pod's controller, if known.
    fn controller(&self, pod: &Pod) -> Option<Controller<'a>> {
        let owner = pod.controller.as_ref().filter(|owner| owner.group() == "apps")?;
        match owner.kind.as_str() {
            "StatefulSet" => {
                let set = self.stateful_sets.as_ref()?.get(owner.uid.as_str()).copied()?;
                Some(Controller {
                    metadata: &set.metadata,
                    replicas: set.replicas,
                    ready_replicas: set.ready_replicas,
                    node_name: set.node_name.as_deref(),
                })
            }
            "ReplicaSet" => {
                let sets = self.replica_sets.as_ref()?;
                let is_named = |set: &&&ReplicaSet| {
                    set.metadata.name == owner.name && set.metadata.namespace == pod.metadata.namespace
                };
                let set = if pod.is_released() { sets.values().find(is_named) } else { sets.get(owner.uid.as_str()) };
                let set = set.copied()?;
                Some(Controller {
                    metadata: &set.metadata,
                    replicas: set.replicas,
                    ready_replicas: set.ready_replicas,
                    node_name: set.node_name.as_deref(),
                })
            }
            _ => None,
        }
    }

    /// Returns the desired replica count of the pod's controller, if known.
    pub(super) fn replicas(&self, pod: &Pod) -> Option<i64> {
        Some(self.controller(pod)?.replicas)
    }

    /// Returns the number of Ready pods in the status of the pod's controller, if known.
    pub(super) fn ready_replicas(&self, pod: &Pod) -> Option<i64> {
        Some(self.controller(pod)?.ready_replicas)
    }
}

/// What StatefulSets and ReplicaSets have in common.
#[derive(Clone, Copy)]
struct Controller<'a> {
    metadata: &'a Metadata,
    replicas: i64,
    ready_replicas: i64,
    /// The `nodeName` in its template.
    node_name: Option<&'a str>,
}

/// The budgets of the cluster.
struct Budgets<'a> {
    valid: Vec<&'a PodDisruptionBudget>,
    /// Namespaces with a malformed budget, and the problem.
    malformed: BTreeMap<String, String>,
    unknown: Option<String>,
    at: Option<Timestamp>,
}

impl<'a> Budgets<'a> {
    fn of(facts: &'a Facts, now: Timestamp) -> Self {
        let listed = &facts.pod_disruption_budgets;
        let mut budgets = Self { valid: Vec::new(), malformed: BTreeMap::new(), unknown: None, at: None };
        match current(listed, now, PodDisruptionBudget::SPEC.max_age_seconds) {
            Err(why) => budgets.unknown = Some(format!("cannot read PodDisruptionBudgets: {why}")),
            Ok((items, at)) => {
                budgets.at = Some(at);
                for item in items {
                    match item {
                        Item::Valid(budget) => budgets.valid.push(budget),
                        Item::Malformed(malformed) => match &malformed.object.namespace {
                            Some(namespace) => drop(budgets.malformed.insert(namespace.clone(), malformed.to_string())),
                            None => budgets.unknown = Some(malformed.to_string()),
                        },
                    }
                }
            }
        }
        budgets
    }

    fn covering(&self, pod: &Pod) -> (Vec<&'a PodDisruptionBudget>, Option<String>) {
        let found = self.valid.iter().copied().filter(|budget| budget.covers(&pod.metadata)).collect();
        let unknown = self.unknown.clone().or_else(|| self.malformed.get(&pod.metadata.namespace).cloned());
        (found, unknown)
    }
}

/// Returns the queue for a pod's eviction. Names replace UIDs if a dump has none.
fn queue_of(pod: &Pod, budgets: &[&PodDisruptionBudget]) -> EvictionQueue {
    let or_name = |uid: &str, namespace: &str, name: &str| {
        if uid.is_empty() { format!("{namespace}/{name}") } else { uid.to_owned() }
    };
    let metadata = &pod.metadata;
    if let Some(budget) = budgets.first() {
        return EvictionQueue::Budget(or_name(&budget.metadata.uid, &budget.metadata.namespace, &budget.metadata.name));
    }
    match &pod.controller {
        Some(owner) if owner.kind == "StatefulSet" => {
            EvictionQueue::StatefulSet(or_name(&owner.uid, &metadata.namespace, &owner.name))
        }
        _ => EvictionQueue::Pod(or_name(&metadata.uid, &metadata.namespace, &metadata.name)),
    }
}

/// Why a pod that could be evicted is left running.
fn reason_to_leave(pod: &Pod, treatment: &Treatment, facts: &Facts, input: &DrainInput<'_>) -> Option<StayReason> {
    if treatment.then != Then::Evict {
        None
    } else if has_returned(pod, input.cutoff) {
        Some(StayReason::Returned)
    } else if pod.is_terminating() {
        None
    } else if pod.is_own(&input.settings.namespace) && is_pinned(pod, input.node, facts) {
        Some(StayReason::Own)
    } else {
        (guarded::serves_dns(pod, input.settings) && is_only_node(facts)).then_some(StayReason::Dns)
    }
}

impl<'a> DrainView<'a> {
    /// Classifies a node's pods, ignoring those that match `leave_out`.
    /// Fails if the pods could not be read, or one of them is malformed.
    pub fn of(facts: &'a Facts, input: &DrainInput<'a>, leave_out: impl Fn(&Pod) -> bool) -> Result<Self, String> {
        let now = input.now;
        let (items, pods_at) = current(&facts.target_pods, now, Pod::ON_TARGET.max_age_seconds)
            .map_err(|why| format!("cannot read the node's pods: {why}"))?;
        let budgets = Budgets::of(facts, now);
        let daemon_sets = DaemonSets::of(&facts.daemon_sets);
        let by_kured = input.action == Some(Action::Kured);
        let workloads = Workloads::of(facts, now);
        let mut entries = Vec::new();
        for item in items {
            let pod = match item {
                Item::Valid(pod) => pod,
                Item::Malformed(malformed) => return Err(malformed.to_string()),
            };
            if pod.node_name.as_deref() != Some(input.node) || leave_out(pod) {
                continue;
            }
            let treatment = Treatment::of(pod, &input.settings.drain);
            let disposition = match classify(pod, &treatment, &daemon_sets, &input.settings.namespace, by_kured) {
                evict @ Disposition::Evict(_) => {
                    reason_to_leave(pod, &treatment, facts, input).map_or(evict, Disposition::Stays)
                }
                other => other,
            };
            let controller = workloads.controller(pod);
            let obstacle = Obstacle::of(pod, controller.map(|set| set.metadata), &treatment, facts, by_kured);
            let disposition = match &obstacle {
                Some(obstacle) if obstacle.destroys_data() && !matches!(disposition, Disposition::Stays(_)) => {
                    Disposition::Unevictable(UnevictableReason::DestroysData(obstacle.clone()))
                }
                _ => disposition,
            };
            let (covering, budgets_unknown) = budgets.covering(pod);
            let (queue, operator) = (queue_of(pod, &covering), Operator::of_pod(pod));
            let is_replaced = matches!(disposition, Disposition::Evict(_) | Disposition::Stays(StayReason::Returned))
                && !pod.is_terminating();
            let of_job = || facts.jobs.controlling(pod)?.node_name.as_deref();
            let is_bound = controller.map_or_else(of_job, |set| set.node_name) == Some(input.node);
            let pinned = is_replaced && (is_bound || is_pinned(pod, input.node, facts));
            let returns =
                ReturnCause::of(pod, is_bound, pinned).filter(|_| is_replaced && treatment.then == Then::Evict);
            let guarded = guarded::is_candidate(pod, &treatment, covering.iter().copied(), input.settings);
            let dns = guarded::is_dns(pod, &treatment, input.settings);
            let scalable = is_replaced
                && !pinned
                && surge::can_scale_up(pod, controller.map_or(1, |set| set.replicas), &treatment, facts, now);
            entries.push(PodEntry {
                pod,
                disposition,
                treatment,
                budgets: covering,
                budgets_unknown,
                queue,
                operator,
                pinned,
                returns,
                obstacle,
                scalable,
                guarded,
                dns,
                clients: Vec::new(),
                surge: Surge::NotNeeded,
            });
        }
        let kubelet_unresponsive = facts.nodes.named(input.node).is_some_and(|node| !node.is_ready());
        let unscheduled = current(&facts.unscheduled_pods, now, Pod::UNSCHEDULED.max_age_seconds).map_or_else(
            // Unscheduled pods only improve messages. They affect no decision.
            |_| Vec::new(),
            |_| facts.unscheduled_pods.valid().filter(|pod| pod.unschedulable().is_some()).collect(),
        );
        let budgets_at = budgets.at;
        let mut view = Self {
            node: input.node,
            entries,
            pods_at,
            budgets_at,
            kubelet_unresponsive,
            preceding_nodes: Vec::new(),
            databases: DatabaseBaseline::predicted(facts),
            facts,
            settings: input.settings,
            checks_capacity: is_small_cluster(facts, input.settings),
            workloads,
            unscheduled,
        };
        postponed::order(&mut view);
        servers::order(&mut view.entries, facts, input.node);
        database::order(&mut view.entries);
        view.entries.sort_by(|a, b| sort_key(a).cmp(&sort_key(b)));
        surge::assess(&mut view, input);
        Ok(view)
    }

    /// Returns the name and scheduler message of the first unschedulable pod, by name, with the same controller.
    pub(super) fn unschedulable_sibling(&self, pod: &Pod) -> Option<(&'a str, &'a str)> {
        let owner = pod.controller.as_ref().filter(|owner| !owner.uid.is_empty())?;
        let of_it = |pod: &&&'a Pod| pod.controller.as_ref().is_some_and(|other| other.uid == owner.uid);
        let first = self.unscheduled.iter().filter(of_it).min_by_key(|pod| &pod.metadata.name)?;
        Some((first.metadata.name.as_str(), first.unschedulable()?))
    }

    /// Whether the cluster has no other node.
    pub(super) fn is_only_node(&self) -> bool {
        is_only_node(self.facts)
    }

    /// Returns the pods that arrived on the node after the drain began, and stay.
    pub fn returned(&self) -> impl Iterator<Item = &PodEntry<'a>> {
        self.entries.iter().filter(|entry| entry.has_returned())
    }

    /// Returns the pods that must leave the node, including unevictable ones, in eviction order.
    pub fn to_evict(&self) -> impl Iterator<Item = &PodEntry<'a>> {
        self.entries.iter().filter(|entry| !matches!(entry.disposition, Disposition::Stays(_)))
    }
}

/// Pods are evicted by wave, then by ascending priority, then by name. A pinned pod goes after those that share its
/// queue, because they would wait for its replacement.
fn sort_key<'e>(entry: &'e PodEntry<'_>) -> (Option<Wave>, bool, i64, &'e str, &'e str) {
    let is_last = entry.pinned && !matches!(entry.queue, EvictionQueue::Pod(_));
    (entry.wave(), is_last, entry.pod.priority, &entry.pod.metadata.namespace, &entry.pod.metadata.name)
}
