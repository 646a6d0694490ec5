//! Finds what two nodes share and cannot both lose.
//!
//! Each pod is a member of some groups, and each group can spare a number of members:
//!
//! | Group | Spare members |
//! |---|---|
//! | a database, cluster DNS, maint's replicas | none: two runs never share it |
//! | a PodDisruptionBudget | its healthy pods above the desired number |
//! | a StatefulSet without a budget | its Ready pods above a majority |
//! | any other StatefulSet, a Deployment, a ReplicaSet | all Ready pods but one |
//!
//! A run stores the members of its node when it starts, because the drain moves them. Longhorn's replicas stay where
//! they are, so those are read each time. Two runs never share a volume.

use std::collections::{BTreeMap, BTreeSet};

use crate::config::{Database, Settings};
use crate::facts::{Facts, Metadata, OwnerReference, Pod, PodDisruptionBudget, ReplicaSet, StatefulSet};
use crate::mutant;

/// The number of a node's pods in each group, by the group's name.
pub type Members = BTreeMap<String, i64>;

/// The group of the DNS pods.
pub const DNS: &str = "cluster DNS";
/// The group of maint's pods.
const MAINT: &str = "maint's replicas";

/// The group of a CloudNativePG cluster.
pub fn cnpg_group(namespace: &str, cluster: &str) -> String {
    format!("PostgreSQL cluster {namespace}/{cluster}")
}

/// The group of an entry of `[[databases]]`.
pub fn database_group(database: &Database) -> String {
    format!("database {} in {}", database.pods, database.namespace)
}

/// Something that cannot lose a node together with another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conflict<'n> {
    /// The other node.
    pub node: &'n str,
    /// What the nodes share, such as `StatefulSet vault/vault`.
    pub shared: String,
}

/// The members and Longhorn replicas of each node.
#[derive(Debug, Clone, Default)]
pub struct Quorums<'a> {
    members: BTreeMap<&'a str, Members>,
    spare: BTreeMap<String, i64>,
    volumes: BTreeMap<&'a str, BTreeSet<&'a str>>,
}

impl<'a> Quorums<'a> {
    /// Indexes Longhorn's replicas, and the target's pods, which are those of all nodes if the facts have no target.
    pub fn from_facts(facts: &'a Facts, settings: &Settings) -> Self {
        Self::of_pods(facts, settings, facts.target_pods.valid())
    }

    /// Like [`Self::from_facts`], but with the pods of one node only.
    pub fn around(facts: &'a Facts, settings: &Settings, node: &str) -> Self {
        Self::of_pods(facts, settings, facts.target_pods.valid().filter(|pod| pod.node_name.as_deref() == Some(node)))
    }

    fn of_pods(facts: &'a Facts, settings: &Settings, pods: impl Iterator<Item = &'a Pod>) -> Self {
        let (mut quorums, owners) = (Self::default(), Owners::from_facts(facts));
        for pod in pods.filter(|pod| !pod.is_finished()) {
            let Some(node) = pod.node_name.as_deref() else { continue };
            let unshared = unshared_groups(pod, settings).into_iter().map(|group| (group, 0));
            for (group, spare) in unshared.chain(owners.groups(pod)) {
                *quorums.members.entry(node).or_default().entry(group.clone()).or_insert(0) += 1;
                let known = quorums.spare.entry(group).or_insert(spare);
                *known = spare.min(*known);
            }
        }
        for replica in facts.longhorn_replicas.valid().filter(|replica| replica.metadata.deletion_timestamp.is_none()) {
            quorums.volumes.entry(&replica.node).or_default().insert(&replica.volume);
        }
        quorums
    }

    /// Adds the members that a node had before its drain. A group that has no pod in the facts any more spares none.
    #[must_use]
    pub fn with_evicted(mut self, node: &'a str, before: &Members) -> Self {
        let members = self.members.entry(node).or_default();
        for (group, count) in before {
            members.entry(group.clone()).or_insert(*count);
        }
        self
    }

    /// The members on a node.
    pub fn members(&self, node: &str) -> &Members {
        static NONE: Members = Members::new();
        self.members.get(node).unwrap_or(&NONE)
    }

    /// A Longhorn volume with a replica on both nodes.
    pub fn shared_volume(&self, node: &str, other: &str) -> Option<&'a str> {
        self.volumes.get(node)?.intersection(self.volumes.get(other)?).next().copied()
    }

    /// What cannot lose `node` while the `others`, each with its members, are down.
    pub fn conflict<'n>(&self, node: &str, others: &[(&'n str, &Members)]) -> Option<Conflict<'n>> {
        mutant!(SharesQuorums => return None);
        for &(other, _) in others {
            if let Some(volume) = self.shared_volume(node, other) {
                return Some(Conflict { node: other, shared: format!("Longhorn volume {volume}") });
            }
        }
        for (group, own) in self.members(node) {
            let Some(&(first, _)) = others.iter().find(|(_, members)| members.contains_key(group)) else { continue };
            let theirs = others.iter().filter_map(|(_, members)| members.get(group));
            let lost = theirs.fold(*own, |sum, count| sum.saturating_add(*count));
            if lost > self.spare.get(group).copied().unwrap_or(0) {
                return Some(Conflict { node: first, shared: group.clone() });
            }
        }
        None
    }
}

/// The pod's groups that two runs never share.
fn unshared_groups(pod: &Pod, settings: &Settings) -> Vec<String> {
    let Metadata { namespace, labels, .. } = &pod.metadata;
    let mut groups = Vec::new();
    if pod.serves_dns(&settings.coredns.namespace) {
        groups.push(DNS.to_owned());
    }
    if pod.is_own(&settings.namespace) {
        groups.push(MAINT.to_owned());
    }
    if let Some(cluster) = crate::facts::cnpg::cluster_of(pod)
        && !labels.contains_key("cnpg.io/poolerName")
    {
        groups.push(cnpg_group(namespace, cluster));
    }
    groups.extend(settings.databases.iter().filter(|database| is_instance_of(database, pod)).map(database_group));
    groups
}

fn is_instance_of(database: &Database, pod: &Pod) -> bool {
    let Metadata { namespace, labels, .. } = &pod.metadata;
    database.selects(namespace, labels) && !pod.is_controlled_by("Job")
}

/// The controllers by namespace and name, and the budgets by namespace.
struct Owners<'a> {
    stateful_sets: BTreeMap<(&'a str, &'a str), &'a StatefulSet>,
    replica_sets: BTreeMap<(&'a str, &'a str), &'a ReplicaSet>,
    budgets: BTreeMap<&'a str, Vec<&'a PodDisruptionBudget>>,
}

fn key_of(metadata: &Metadata) -> (&str, &str) {
    (&metadata.namespace, &metadata.name)
}

impl<'a> Owners<'a> {
    fn from_facts(facts: &'a Facts) -> Self {
        let mut budgets: BTreeMap<&str, Vec<_>> = BTreeMap::new();
        // Longhorn has a budget with one pod for each node.
        for budget in facts.pod_disruption_budgets.valid().filter(|budget| budget.expected_pods != 1) {
            budgets.entry(&budget.metadata.namespace).or_default().push(budget);
        }
        Self {
            stateful_sets: facts.stateful_sets.valid().map(|set| (key_of(&set.metadata), set)).collect(),
            replica_sets: facts.replica_sets.valid().map(|set| (key_of(&set.metadata), set)).collect(),
            budgets,
        }
    }

    /// The budgets and the workload of a pod that a drain evicts, each with its spare members.
    fn groups(&self, pod: &Pod) -> Vec<(String, i64)> {
        if pod.mirror || pod.is_controlled_by("DaemonSet") {
            return Vec::new();
        }
        let budgets = self.budgets.get(pod.metadata.namespace.as_str()).into_iter().flatten();
        let mut groups = Vec::new();
        for budget in budgets.filter(|budget| budget.covers(&pod.metadata)) {
            let spare = budget.current_healthy.saturating_sub(budget.desired_healthy);
            groups.push((format!("PodDisruptionBudget {}", budget.metadata.full_name()), spare));
        }
        let has_budget = !groups.is_empty();
        groups.extend(pod.controller.as_ref().and_then(|owner| self.workload(pod, owner, has_budget)));
        groups
    }

    /// The workload of a pod and its spare members. A StatefulSet or ReplicaSet that is not listed spares none.
    fn workload(&self, pod: &Pod, owner: &OwnerReference, has_budget: bool) -> Option<(String, i64)> {
        let namespace = pod.metadata.namespace.as_str();
        let key = (namespace, owner.name.as_str());
        let (owner, spare) = match owner.kind.as_str() {
            "StatefulSet" => (owner, self.stateful_sets.get(&key).map_or(0, |set| spare_members(set, has_budget))),
            "ReplicaSet" => match self.replica_sets.get(&key) {
                Some(set) => (set.controller.as_ref().unwrap_or(owner), set.ready_replicas.saturating_sub(1)),
                None => (owner, 0),
            },
            _ if pod.restarts_always => (owner, i64::MAX),
            _ => return None,
        };
        Some((format!("{} {namespace}/{}", owner.kind, owner.name), spare))
    }
}

/// The Ready pods above a majority, or all but one if the StatefulSet has a budget.
const fn spare_members(set: &StatefulSet, has_budget: bool) -> i64 {
    let needed = if has_budget { 1 } else { set.replicas / 2 + 1 };
    set.ready_replicas.saturating_sub(needed)
}
