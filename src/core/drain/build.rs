//! Builds a [`DrainView`]: applies each rule of the drain to the pods of a node.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::model::current::current;
use super::model::eviction::EvictionQueue;
use super::model::surge_state::Surge;
use super::model::view::{DatabaseBaseline, DrainInput, DrainView, PodEntry};
use super::model::workloads::{Controller, Workloads};
use super::order::{database, postponed, servers, surge};
use super::placement::capacity::checks_capacity;
use super::pod::classify::{DaemonSets, Disposition, StayReason, UnevictableReason, classify};
use super::pod::guarded;
use super::pod::obstacle::EvictionHarm;
use super::pod::operator::Operator;
use super::pod::pinning::{ReturnCause, has_returned, is_only_node, is_pinned};
use super::pod::rules::Treatment;
use super::pod::waves::Wave;
use super::staying;
use crate::api::{Trigger, names};
use crate::config::Settings;
use crate::config::Then;
use crate::facts::{Facts, Item, Pod, PodDisruptionBudget, Source};

/// Whether this is a pod with which maint checks, pulls or acts on a node. The gates and the drain must agree on that, or a
/// node would be cordoned for a pod that is then never evicted. A tenant's pod cannot be in these namespaces.
fn is_created_by_maint(pod: &Pod, settings: &Settings) -> bool {
    let namespaces = [settings.action.pod.namespace.as_str(), &settings.kured.sentinel.namespace, names::CANARY];
    namespaces.contains(&pod.metadata.namespace.as_str())
        && pod.controller.is_none()
        && pod.metadata.labels.get("app.kubernetes.io/managed-by").is_some_and(|manager| manager == "maint")
}

impl<'a> DrainView<'a> {
    /// Classifies a node's pods, except those that maint has created.
    /// Fails if the pods could not be read, or one of them is malformed.
    pub fn build(facts: &'a Facts, input: &DrainInput<'a, '_>) -> Result<Self, String> {
        let now = input.now;
        let (items, pods_at) = current(&facts.target_pods, now, Pod::ON_TARGET.max_age_seconds)
            .map_err(|why| format!("cannot read the node's pods: {why}"))?;
        let budgets = Budgets::from_facts(facts, now);
        let daemon_sets = DaemonSets::from_list(&facts.daemon_sets);
        let workloads = Workloads::from_facts(facts, now);
        let kured_grace = crate::kured::drain_grace_seconds(facts, input.node);
        let mut entries = Vec::new();
        for item in items {
            let pod = match item {
                Item::Valid(pod) => pod,
                Item::Malformed(malformed) => return Err(malformed.to_string()),
            };
            if pod.node_name.as_deref() != Some(input.node) || is_created_by_maint(pod, input.settings) {
                continue;
            }
            let mut treatment = Treatment::for_pod(pod, &input.settings.drain);
            if treatment.grace_seconds.is_none() && !pod.is_controlled_by("DaemonSet") {
                // kured's own drain would give the pod this long. A shorter period than the pod's is not applied.
                treatment.grace_seconds = kured_grace.filter(|seconds| *seconds > pod.grace_seconds);
            }
            // kured's drain makes a difference here only to a pod that is skipped or has finished.
            let by_kured = (treatment.then == Then::Skip || pod.is_finished()) && input.is_evicted_by_kured(pod, facts);
            let disposition = match classify(pod, &treatment, &daemon_sets, &input.settings.namespace, by_kured) {
                evict @ Disposition::Evict(_) => {
                    reason_to_leave(pod, &treatment, facts, input).map_or(evict, Disposition::Stays)
                }
                other => other,
            };
            let controller = workloads.controller(pod);
            let obstacle = EvictionHarm::find(pod, controller.map(|set| set.metadata), &treatment, facts, by_kured);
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
            let is_bound = node_in_template(pod, controller, facts) == Some(input.node);
            let pinned = is_replaced && (is_bound || is_pinned(pod, input.node, facts));
            let returns = if is_replaced && treatment.then == Then::Evict {
                ReturnCause::for_pod(pod, is_bound, pinned)
            } else {
                None
            };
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
                cannot_stay: None,
                scalable,
                guarded,
                dns,
                clients: Vec::new(),
                surge: Surge::NotNeeded,
            });
        }
        let kubelet_unresponsive = facts.nodes.named(input.node).is_some_and(|node| !node.is_ready());
        let unscheduled = match current(&facts.unscheduled_pods, now, Pod::UNSCHEDULED.max_age_seconds) {
            Ok(_) => facts.unscheduled_pods.valid().filter(|pod| pod.unschedulable().is_some()).collect(),
            // Unscheduled pods only improve messages. They affect no decision.
            Err(_) => Vec::new(),
        };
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
            trigger: input.stay.trigger.unwrap_or(Trigger::Unattended),
            checks_capacity: checks_capacity(facts, input.settings),
            workloads,
            unscheduled,
        };
        staying::decide(&mut view, input);
        postponed::order(&mut view);
        servers::order(&mut view.entries, facts, input.node);
        database::order(&mut view.entries, facts);
        view.entries.sort_by(|a, b| sort_key(a).cmp(&sort_key(b)));
        surge::assess(&mut view, input);
        Ok(view)
    }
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
    fn from_facts(facts: &'a Facts, now: Timestamp) -> Self {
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

/// The `nodeName` in the template of the pod's ReplicaSet, StatefulSet or Job.
fn node_in_template<'a>(pod: &Pod, controller: Option<Controller<'a>>, facts: &'a Facts) -> Option<&'a str> {
    match controller {
        Some(set) => set.node_name,
        None => facts.jobs.controlling(pod)?.node_name.as_deref(),
    }
}

/// Returns the queue for a pod's eviction.
fn queue_of(pod: &Pod, budgets: &[&PodDisruptionBudget]) -> EvictionQueue {
    let metadata = &pod.metadata;
    if let Some(budget) = budgets.first() {
        return EvictionQueue::Budget(uid_or_name(
            &budget.metadata.uid,
            &budget.metadata.namespace,
            &budget.metadata.name,
        ));
    }
    match &pod.controller {
        Some(owner) if owner.kind == "StatefulSet" => {
            EvictionQueue::StatefulSet(uid_or_name(&owner.uid, &metadata.namespace, &owner.name))
        }
        _ => EvictionQueue::Pod(uid_or_name(&metadata.uid, &metadata.namespace, &metadata.name)),
    }
}

/// Names replace UIDs if a dump has none.
fn uid_or_name(uid: &str, namespace: &str, name: &str) -> String {
    if uid.is_empty() { format!("{namespace}/{name}") } else { uid.to_owned() }
}

/// Why a pod that could be evicted is left running.
fn reason_to_leave(pod: &Pod, treatment: &Treatment, facts: &Facts, input: &DrainInput<'_, '_>) -> Option<StayReason> {
    if treatment.then != Then::Evict {
        None
    } else if has_returned(pod, input.cutoff) {
        Some(StayReason::Returned)
    } else if pod.is_terminating() {
        None
    } else if pod.is_own(&input.settings.namespace) && is_pinned(pod, input.node, facts) {
        Some(StayReason::Own)
    } else if pod.serves_dns(&input.settings.coredns.namespace) && is_only_node(facts) {
        Some(StayReason::Dns)
    } else {
        None
    }
}

/// Pods are evicted by wave, then by ascending priority, then by name. A pinned pod goes after those that share its
/// queue, because they would wait for its replacement.
fn sort_key<'e>(entry: &'e PodEntry<'_>) -> (Option<Wave>, bool, i64, &'e str, &'e str) {
    let is_last = entry.pinned && !matches!(entry.queue, EvictionQueue::Pod(_));
    (entry.wave(), is_last, entry.pod.priority, &entry.pod.metadata.namespace, &entry.pod.metadata.name)
}
