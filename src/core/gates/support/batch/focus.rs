//! Narrows the large lists of the facts to what concerns one node, so that evaluating a node does not depend on the
//! size of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use crate::api::SourceId;
use crate::drain::volumes_that_decide_sidecar_budgets;
use crate::facts::longhorn::Volume;
use crate::facts::{
    Adoption, Facts, Item, Listed, Metadata, Observation, PersistentVolume, Pod, PodDisruptionBudget, ReplicaSet,
    Service,
};
use crate::gates::support::storage::claims_of;

/// The label that the budget of a Longhorn instance manager uses to select its pod.
const LONGHORN_NODE: &str = "longhorn.io/node";

/// The complete lists, while the facts hold only parts of them.
pub(super) struct Focus(Vec<Box<dyn Narrow>>);

impl Focus {
    /// Takes only the pods out of the facts. Each node then has the facts that a check of that node alone reads.
    pub(super) fn take_pods(facts: &mut Facts) -> Self {
        let mut focus = Self(Vec::new());
        focus.add(facts, |facts| &mut facts.target_pods, |pod| pod.node_name.iter().cloned().collect(), |_| Vec::new());
        focus
    }

    /// Takes the lists out of the facts. `is_for_drain` says whether only the drain of the node's pods reads a source.
    pub(super) fn take(facts: &mut Facts, is_for_drain: impl Fn(SourceId) -> bool) -> Self {
        // The pods come first, because they select from the other lists.
        let mut focus = Self::take_pods(facts);
        // One pod of each template stays visible, so that a rollout is still detected.
        let mut templates = BTreeSet::new();
        focus.add(
            facts,
            |facts| &mut facts.kured_pods,
            |pod| {
                let template = (pod.metadata.namespace.clone(), pod.daemon_set.clone(), pod.revision.clone());
                let is_first = templates.insert((template, pod.is_finished()));
                if is_first { Vec::new() } else { pod.node_name.iter().cloned().collect() }
            },
            |_| Vec::new(),
        );
        let by_namespace = is_for_drain(SourceId::PodDisruptionBudgets);
        focus.add(
            facts,
            |facts| &mut facts.pod_disruption_budgets,
            |budget| budget_keys(budget, by_namespace),
            namespace,
        );
        focus.add(facts, |facts| &mut facts.surge_deployments, |one| vec![one.metadata.namespace.clone()], namespace);
        focus.add(facts, |facts| &mut facts.surge_services, |one| vec![one.metadata.namespace.clone()], namespace);
        if is_for_drain(SourceId::ReplicaSets) {
            focus.add(facts, |facts| &mut facts.replica_sets, replica_set_keys, possible_controllers);
        }
        if is_for_drain(SourceId::StatefulSets) {
            focus.add(facts, |facts| &mut facts.stateful_sets, |set| identity(&set.metadata), controller);
        }
        if is_for_drain(SourceId::Jobs) {
            focus.add(
                facts,
                |facts| &mut facts.jobs,
                |job| adopter_keys(&job.metadata, &job.adoption),
                possible_controllers,
            );
        }
        if is_for_drain(SourceId::VolumeServices) {
            focus.add(facts, |facts| &mut facts.volume_services, service_keys, pod_label_keys);
        }
        if is_for_drain(SourceId::PersistentVolumes) {
            focus.add(facts, |facts| &mut facts.persistent_volumes, persistent_volume_keys, claims);
        }
        if is_for_drain(SourceId::PersistentVolumeClaims) {
            focus.add(facts, |facts| &mut facts.persistent_volume_claims, |claim| vec![claim.full_name()], claims);
        }
        if is_for_drain(SourceId::LonghornVolumes) {
            let deciding = volumes_that_decide_sidecar_budgets(facts);
            focus.add(
                facts,
                |facts| &mut facts.longhorn_volumes,
                |volume| longhorn_volume_keys(volume, &deciding),
                claims,
            );
        }
        focus
    }

    /// Indexes a list. A node sees an item if a key of the item is its name or a key of one of its pods. All nodes see
    /// an item that is malformed or has no keys.
    fn add<T: Clone + 'static>(
        &mut self,
        facts: &mut Facts,
        list: fn(&mut Facts) -> &mut Listed<T>,
        mut keys_of_item: impl FnMut(&T) -> Vec<String>,
        keys_of_pod: fn(&Pod) -> Vec<String>,
    ) {
        let items = replace(list(facts), Vec::new());
        let (mut global, mut by_key) = (Vec::new(), BTreeMap::<String, Vec<usize>>::new());
        for (position, item) in items.iter().enumerate() {
            let keys = if let Item::Valid(valid) = item { keys_of_item(valid) } else { Vec::new() };
            if keys.is_empty() {
                global.push(position);
            }
            for key in keys {
                by_key.entry(key).or_default().push(position);
            }
        }
        self.0.push(Box::new(IndexedList { list, items, global, by_key, keys_of_pod }));
    }

    /// Puts this node's part of each list into the facts.
    pub(super) fn show(&self, facts: &mut Facts, node: &str) {
        for list in &self.0 {
            list.show(facts, node);
        }
    }

    /// Puts the complete lists back.
    pub(super) fn restore(self, facts: &mut Facts) {
        for list in self.0 {
            list.restore(facts);
        }
    }
}

fn namespace(pod: &Pod) -> Vec<String> {
    vec![pod.metadata.namespace.clone()]
}

fn budget_keys(budget: &PodDisruptionBudget, by_namespace: bool) -> Vec<String> {
    if let Some(selector) = &budget.selector
        && let Some(node) = selector.match_labels.get(LONGHORN_NODE)
    {
        vec![node.clone()]
    } else if by_namespace && !budget.metadata.namespace.is_empty() {
        vec![budget.metadata.namespace.clone()]
    } else {
        Vec::new()
    }
}

/// A pod that a Service selects has every label of the selector, so any of them serves as the key.
fn service_keys(service: &Service) -> Vec<String> {
    label_keys(&service.metadata.namespace, service.selector.iter().take(1))
}

fn pod_label_keys(pod: &Pod) -> Vec<String> {
    label_keys(&pod.metadata.namespace, pod.metadata.labels.entries())
}

fn persistent_volume_keys(volume: &PersistentVolume) -> Vec<String> {
    vec![volume.claim.as_ref().map_or_default(|(namespace, name)| format!("{namespace}/{name}"))]
}

/// All nodes see the `deciding` volumes.
fn longhorn_volume_keys(volume: &Volume, deciding: &BTreeSet<String>) -> Vec<String> {
    if deciding.contains(&volume.metadata.full_name()) {
        return Vec::new();
    }
    vec![volume.claim.clone().unwrap_or_default()]
}

fn identity(metadata: &Metadata) -> Vec<String> {
    vec![metadata.name.clone(), metadata.uid.clone()]
}

fn controller(pod: &Pod) -> Vec<String> {
    pod.controller.iter().flat_map(|owner| [owner.name.clone(), owner.uid.clone()]).collect()
}

/// A controller that can adopt a released pod concerns every pod of a Deployment in its namespace.
fn adopter_keys(metadata: &Metadata, adoption: &Adoption) -> Vec<String> {
    let mut keys = identity(metadata);
    if adoption.is_possible() {
        keys.push(format!("{}/adopters", metadata.namespace));
    }
    keys
}

/// Any ReplicaSet of its namespace may replace a pod that is already released.
fn replica_set_keys(set: &ReplicaSet) -> Vec<String> {
    let mut keys = adopter_keys(&set.metadata, &set.adoption);
    keys.push(format!("{}/all", set.metadata.namespace));
    keys
}

fn possible_controllers(pod: &Pod) -> Vec<String> {
    let mut keys = controller(pod);
    if pod.deployment().is_some() {
        keys.push(format!("{}/adopters", pod.metadata.namespace));
    }
    if pod.is_released() {
        keys.push(format!("{}/all", pod.metadata.namespace));
    }
    keys
}

fn label_keys(namespace: &str, labels: impl Iterator<Item = (impl Display, impl Display)>) -> Vec<String> {
    labels.map(|(key, value)| format!("{namespace}/{key}={value}")).collect()
}

fn claims(pod: &Pod) -> Vec<String> {
    claims_of(pod).collect()
}

/// An [`IndexedList`] of any item type.
trait Narrow {
    fn show(&self, facts: &mut Facts, node: &str);
    fn restore(self: Box<Self>, facts: &mut Facts);
}

struct IndexedList<T> {
    list: fn(&mut Facts) -> &mut Listed<T>,
    items: Vec<Item<T>>,
    /// The positions of the items that all nodes see.
    global: Vec<usize>,
    by_key: BTreeMap<String, Vec<usize>>,
    keys_of_pod: fn(&Pod) -> Vec<String>,
}

impl<T: Clone> Narrow for IndexedList<T> {
    fn show(&self, facts: &mut Facts, node: &str) {
        let keys: BTreeSet<String> =
            facts.target_pods.valid().flat_map(self.keys_of_pod).chain([node.to_owned()]).collect();
        let own = keys.iter().filter_map(|key| self.by_key.get(key)).flatten();
        let positions: BTreeSet<usize> = own.chain(&self.global).copied().collect();
        replace((self.list)(facts), positions.into_iter().filter_map(|at| self.items.get(at)).cloned().collect());
    }

    fn restore(self: Box<Self>, facts: &mut Facts) {
        replace((self.list)(facts), self.items);
    }
}

/// Replaces the items of a known list and returns the previous items.
fn replace<T>(listed: &mut Listed<T>, items: Vec<Item<T>>) -> Vec<Item<T>> {
    match listed {
        Observation::Known { value, .. } => std::mem::replace(value, items),
        _ => Vec::new(),
    }
}
