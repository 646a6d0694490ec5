//! How many pods a workload wants.
//!
//! With strategy `Recreate`, no ReplicaSet wants a pod from the start of a rollout until the old pods are gone. The last
//! ReplicaSet has its Deployment's size in an annotation, which tells that from a Deployment that is scaled to zero. A
//! rollback does not update the annotation, so only then is the Deployment itself read.

use super::{key_of, replica_sets_by_owner};
use crate::facts::{Facts, Metadata, ReplicaSet};

/// A controller that is being deleted creates no pods.
pub(super) const fn unless_deleted(controller: &Metadata, replicas: i64) -> i64 {
    if controller.deletion_timestamp.is_some() { 0 } else { replicas }
}

/// The pods that the owner of these ReplicaSets wants.
pub(crate) fn desired_by(sets: &[&ReplicaSet], facts: &Facts) -> i64 {
    let Some(last) = last_of_empty_deployment(sets) else { return sum(sets) };
    let annotated = unless_deleted(&last.metadata, last.replicas_of_owner.unwrap_or(0));
    if !last.is_reused {
        return annotated;
    }

    let (namespace, _, name) = key_of(last);
    let mut deployments = facts.rolled_back_deployments.valid();
    match deployments.find(|found| found.metadata.namespace == namespace && found.metadata.name == name) {
        Some(deployment) => unless_deleted(&deployment.metadata, deployment.replicas),
        None if facts.rolled_back_deployments.is_complete() => 0,
        // Nothing shows that it was scaled to zero, so it wants the most that it is known to have had.
        None => sets.iter().filter_map(|set| set.replicas_of_owner).max().unwrap_or(0),
    }
}

/// The namespaces of the Deployments that [`desired_by`] needs.
pub(crate) fn namespaces_of_rollbacks(facts: &Facts) -> Vec<&str> {
    let mut namespaces = Vec::new();
    for ((namespace, ..), sets) in replica_sets_by_owner(facts) {
        if last_of_empty_deployment(&sets).is_some_and(|last| last.is_reused) {
            namespaces.push(namespace);
        }
    }
    namespaces
}

fn sum(sets: &[&ReplicaSet]) -> i64 {
    sets.iter().map(|set| unless_deleted(&set.metadata, set.replicas)).fold(0, i64::saturating_add)
}

/// The last of these ReplicaSets, if they are a Deployment's and none of them wants a pod.
fn last_of_empty_deployment<'a>(sets: &[&'a ReplicaSet]) -> Option<&'a ReplicaSet> {
    let last = sets.iter().copied().max_by_key(|set| set.revision)?;
    let (_, kind, _) = key_of(last);
    (kind == "Deployment" && sum(sets) == 0).then_some(last)
}
