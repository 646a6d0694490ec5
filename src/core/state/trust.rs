//! Decides which namespaces can contain the cluster's own components (decision 0034).
//!
//! Names and labels identify kured, network agents, upgrade Jobs and operators, and a tenant can copy them. Every reader
//! of a cluster or a dump therefore finds the [`claims`], [`judge`]s them and calls [`separate`]. That sets
//! `Metadata::is_untrusted`, and the function that recognizes a component ignores such an object.

mod candidates;
mod evidence;
mod memory;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::api::SourceId;
use crate::config::Settings;
use crate::drain::Operator;
use crate::facts::{DaemonSet, Facts, Item, Listed, Metadata, ObjectName, Observation};
use crate::kured::{Flag, Flags, LockLocations, container_of, find_locks};
use candidates::{Candidate, candidates};

/// The namespaces that the manifests and guides of cluster components use. They are always trusted, because a tenant
/// cannot create or rename a namespace.
pub fn usual_namespaces() -> impl Iterator<Item = &'static str> {
    const OF_SYSTEM: [&str; 8] = [
        "kube-system",
        "kured",
        "kube-flannel",
        "calico-system",
        "ovn-kubernetes",
        "openshift-ovn-kubernetes",
        "system-upgrade",
        "cattle-system",
    ];
    OF_SYSTEM.into_iter().chain(Operator::ALL.iter().filter_map(|operator| operator.usual_namespace()))
}

pub use candidates::{Component, Stage};
pub use evidence::{Missing, Verdict, judge};
pub use memory::Memory;

/// That a namespace runs a component.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Claim {
    /// The namespace.
    pub namespace: String,
    /// The component.
    pub component: Component,
}

/// Whether a namespace is trusted without evidence. So is an unknown one, whose objects may be anywhere.
pub(crate) fn is_trusted_by_name(namespace: &str, settings: &Settings) -> bool {
    crate::mutant!(TrustsEveryone => return true);
    let configured = [
        &settings.namespace,
        &settings.coredns.namespace,
        &settings.longhorn.namespace,
        &settings.action.pod.namespace,
        &settings.kured.sentinel.namespace,
    ];
    namespace.is_empty()
        || usual_namespaces().any(|usual| usual == namespace)
        || configured.into_iter().chain(&settings.trusted_namespaces).any(|name| name == namespace)
}

/// The claims that need evidence. A cluster with every component in its usual namespace has none.
pub fn claims(facts: &Facts, settings: &Settings, stage: Stage) -> BTreeSet<Claim> {
    let all = candidates(facts, stage).into_iter().map(|candidate| candidate.claim);
    all.filter(|claim| !is_trusted_by_name(&claim.namespace, settings)).collect()
}

/// Marks the look-alikes in untrusted namespaces, and neutralizes the malformed ones. A list with a claim that could not be
/// judged becomes unknown, so that its object is neither obeyed nor overlooked.
pub fn separate(facts: &mut Facts, settings: &Settings, stage: Stage, verdicts: &BTreeMap<Claim, Verdict>) {
    let mut separation = Separation { settings, accepted: BTreeMap::new(), undecided: BTreeMap::new() };
    for Candidate { source, name, claim, .. } in candidates(facts, stage) {
        let verdict = verdicts.get(&claim);
        if let Some(Err(missing)) = verdict {
            separation.undecided.insert(source, (claim.namespace.clone(), missing.clone()));
        }
        separation.accepted.insert((source, claim.namespace, name), verdict == Some(&Ok(true)));
    }
    if stage == Stage::Operators {
        separation.apply(SourceId::CnpgOperators, &mut facts.cnpg_operators, |set| &mut set.metadata, |_| None);
        separation.apply(SourceId::OtherPods, &mut facts.other_pods, |pod| &mut pod.metadata, |_| None);
        return;
    }
    // A trusted kured can keep its lock in any namespace.
    let sets = facts.daemon_sets.valid();
    let trusted =
        sets.filter(|set| separation.keeps(SourceId::DaemonSets, &set.metadata.namespace, &set.metadata.name));
    let locks: Vec<(String, String)> = trusted.filter_map(lock_of).collect();
    for (namespace, name) in locks {
        separation.accepted.insert((SourceId::DaemonSets, namespace, name), true);
    }
    // Without its DaemonSet, a pod would count as orphaned.
    let placeholder = |metadata| Some(DaemonSet { metadata, ..DaemonSet::default() });
    separation.apply(SourceId::DaemonSets, &mut facts.daemon_sets, |set| &mut set.metadata, placeholder);
    separation.apply(SourceId::UpgradePlans, &mut facts.upgrade_plans, |plan| &mut plan.metadata, |_| None);
    separation.apply(SourceId::Jobs, &mut facts.jobs, |job| &mut job.metadata, |_| None);
}

/// Separates the facts of a dump by the evidence in them. `target_pods` must have the pods of all nodes, except for
/// [`Stage::Operators`]. A dump cannot be read again, so a claim that it cannot decide counts as true.
pub fn separate_saved(facts: &mut Facts, settings: &Settings, stage: Stage, has_security_contexts: bool) {
    let evidence = evidence::Evidence::of_dump(facts, has_security_contexts);
    let mut verdicts = BTreeMap::new();
    for claim in claims(facts, settings, stage) {
        let is_accepted = evidence.judge(&claim, settings, stage).unwrap_or(true);
        verdicts.insert(claim, Ok(is_accepted));
    }
    separate(facts, settings, stage, &verdicts);
}

/// The namespaces in separated facts that have a kured or its lock. `None` unless the locks were found.
pub fn lock_namespaces(facts: &Facts) -> Option<BTreeSet<String>> {
    let LockLocations::Found(locks) = find_locks(facts) else { return None };
    let of_runners = locks.iter().flat_map(|lock| &lock.runners).map(|(namespace, _)| namespace);
    Some(of_runners.chain(locks.iter().map(|lock| &lock.namespace)).cloned().collect())
}

/// The namespace and name of the DaemonSet on which this one keeps its lock, if it runs kured.
fn lock_of(set: &DaemonSet) -> Option<(String, String)> {
    let flags = Flags::from_container(container_of(&set.containers)?, None);
    Some((flags.text(Flag::DsNamespace).ok()?, flags.text(Flag::DsName).ok()?))
}

struct Separation<'a> {
    settings: &'a Settings,
    /// Whether the claim of each candidate holds, by source, namespace and name.
    accepted: BTreeMap<(SourceId, String, String), bool>,
    /// A namespace of each source that could not be judged.
    undecided: BTreeMap<SourceId, (String, Missing)>,
}

impl Separation<'_> {
    /// Only a verdict makes an object untrusted. One that resembles no component has none.
    fn keeps(&self, source: SourceId, namespace: &str, name: &str) -> bool {
        is_trusted_by_name(namespace, self.settings)
            || self.accepted.get(&(source, namespace.to_owned(), name.to_owned())).copied().unwrap_or(true)
    }

    /// Separates one list. `placeholder` returns what replaces a malformed object, if anything does.
    fn apply<T>(
        &self,
        source: SourceId,
        listed: &mut Listed<T>,
        metadata: fn(&mut T) -> &mut Metadata,
        placeholder: fn(Metadata) -> Option<T>,
    ) {
        let Observation::Known { value: items, at } = listed else { return };
        if let Some((namespace, missing)) = self.undecided.get(&source) {
            let (kind, why) = missing.failure();
            let detail = format!("cannot determine whether namespace {namespace} is trusted: {why}");
            *listed = Observation::Failed { kind, detail, at: *at };
            return;
        }
        items.retain_mut(|item| match item {
            Item::Valid(object) => {
                let metadata = metadata(object);
                metadata.is_untrusted = !self.keeps(source, &metadata.namespace, &metadata.name);
                true
            }
            Item::Malformed(malformed) => {
                let ObjectName { namespace: Some(namespace), name: Some(name), .. } = (*malformed.object).clone()
                else {
                    return true;
                };
                if self.keeps(source, &namespace, &name) {
                    return true;
                }
                let replacement = placeholder(Metadata { name, namespace, is_untrusted: true, ..Metadata::default() });
                replacement.map(|object| *item = Item::Valid(object)).is_some()
            }
        });
    }
}

/// The objects of one namespace that resemble components and are ignored.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct LookAlikes {
    /// The namespace.
    pub namespace: String,
    /// Each object with what it resembles, such as `DaemonSet logs (kured)`.
    pub objects: BTreeSet<String>,
}

impl LookAlikes {
    /// How many objects a message names.
    const MAX_NAMED: usize = 3;

    /// What to do if the objects are what they resemble.
    pub fn remedy(&self) -> String {
        format!("if only administrators control the namespace, add \"{}\" to trusted_namespaces", self.namespace)
    }
}

impl fmt::Display for LookAlikes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let objects = crate::text::list(&self.objects, Self::MAX_NAMED);
        write!(f, "namespace {} is not trusted, so these do not count as cluster components: {objects}", self.namespace)
    }
}

/// The look-alikes in separated facts, by namespace.
pub fn look_alikes(facts: &Facts) -> Vec<LookAlikes> {
    let all = [Stage::Components, Stage::Operators].into_iter().flat_map(|stage| candidates(facts, stage));
    let mut found: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for Candidate { kind, name, claim, .. } in all.filter(|candidate| candidate.is_untrusted) {
        found.entry(claim.namespace).or_default().insert(format!("{kind} {name} ({})", claim.component));
    }
    found.into_iter().map(|(namespace, objects)| LookAlikes { namespace, objects }).collect()
}

/// The namespaces in separated facts that evidence alone shows to run kured or a network agent.
pub fn proven_namespaces(facts: &Facts, settings: &Settings) -> BTreeSet<String> {
    // Without pods, a claim may have been accepted for lack of evidence against it.
    let all = facts.target_pods.known().map_or_default(|_| candidates(facts, Stage::Components));
    let accepted = all.into_iter().filter(|candidate| !candidate.is_untrusted).map(|candidate| candidate.claim);
    accepted
        .filter(|claim| matches!(claim.component, Component::Kured | Component::NetworkAgent))
        .map(|claim| claim.namespace)
        .filter(|namespace| !is_trusted_by_name(namespace, settings))
        .collect()
}
