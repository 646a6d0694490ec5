//! Looks up the StatefulSet or ReplicaSet that controls a pod.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::current::current;
use crate::facts::{Facts, Item, Listed, Metadata, Pod, ReplicaSet, Source, StatefulSet};

/// The known StatefulSets and ReplicaSets.
#[derive(Debug, Clone, Default)]
pub(in crate::drain) struct Workloads<'a> {
    /// By UID. `None` if unknown.
    stateful_sets: Option<BTreeMap<&'a str, &'a StatefulSet>>,
    replica_sets: Option<BTreeMap<&'a str, &'a ReplicaSet>>,
}

/// The result of looking up a pod's StatefulSet.
pub(in crate::drain) enum StatefulSetLookup<'a> {
    /// StatefulSets could not be read.
    Unknown,
    /// The StatefulSet no longer exists.
    Deleted,
    Found(&'a StatefulSet),
}

/// `None` if the list is not current, or has a malformed object.
fn by_uid<T>(
    listed: &Listed<T>,
    now: Timestamp,
    max_age_seconds: i64,
    uid: fn(&T) -> &str,
) -> Option<BTreeMap<&str, &T>> {
    let (items, _) = current(listed, now, max_age_seconds).ok()?;
    let mut found = BTreeMap::new();
    for item in items {
        let Item::Valid(object) = item else { return None };
        found.insert(uid(object), object);
    }
    Some(found)
}

impl<'a> Workloads<'a> {
    pub(in crate::drain) fn from_facts(facts: &'a Facts, now: Timestamp) -> Self {
        Self {
            stateful_sets: by_uid(&facts.stateful_sets, now, StatefulSet::SPEC.max_age_seconds, |set| {
                &set.metadata.uid
            }),
            replica_sets: by_uid(&facts.replica_sets, now, ReplicaSet::SPEC.max_age_seconds, |set| &set.metadata.uid),
        }
    }

    /// The StatefulSet of a pod.
    pub(in crate::drain) fn stateful_set(&self, pod: &Pod) -> StatefulSetLookup<'a> {
        let Some(sets) = &self.stateful_sets else { return StatefulSetLookup::Unknown };
        // StatefulSets of other API groups, such as OpenKruise's, are not listed.
        let built_in = pod.controller.as_ref().filter(|owner| owner.group() == "apps");
        let Some(owner) = built_in else { return StatefulSetLookup::Unknown };
        let found = sets.get(owner.uid.as_str()).copied();
        found.map_or(StatefulSetLookup::Deleted, StatefulSetLookup::Found)
    }

    /// Whether the ReplicaSets are known.
    pub(in crate::drain) const fn has_replica_sets(&self) -> bool {
        self.replica_sets.is_some()
    }

    /// The pod's controller, if known.
    pub(in crate::drain) fn controller(&self, pod: &Pod) -> Option<Controller<'a>> {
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
                let set = if pod.is_released() {
                    sets.values().copied().find(|set| {
                        set.metadata.name == owner.name && set.metadata.namespace == pod.metadata.namespace
                    })?
                } else {
                    sets.get(owner.uid.as_str()).copied()?
                };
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
    pub(in crate::drain) fn replicas(&self, pod: &Pod) -> Option<i64> {
        Some(self.controller(pod)?.replicas)
    }

    /// Returns the number of Ready pods in the status of the pod's controller, if known.
    pub(in crate::drain) fn ready_replicas(&self, pod: &Pod) -> Option<i64> {
        Some(self.controller(pod)?.ready_replicas)
    }
}

/// What StatefulSets and ReplicaSets have in common.
#[derive(Clone, Copy)]
pub(in crate::drain) struct Controller<'a> {
    pub(in crate::drain) metadata: &'a Metadata,
    pub(in crate::drain) replicas: i64,
    ready_replicas: i64,
    /// The `nodeName` in its template.
    pub(in crate::drain) node_name: Option<&'a str>,
}
