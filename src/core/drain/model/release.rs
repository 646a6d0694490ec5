//! Releases a pod from its ReplicaSet, and decides what happens to a released pod that no drain needs.
//!
//! The value of `pod-template-hash` moves to a label of maint, so a released pod can be found and restored without any
//! record (`runbooks/decisions/0035-surge.md`).

use jiff::Timestamp;
use serde_json::{Value, json};

use super::eviction::{Eviction, EvictionQueue};
use crate::api::names::{LABEL_RELEASED, LABEL_TEMPLATE_HASH};
use crate::api::{Phase, SourceId};
use crate::command;
use crate::config::Settings;
use crate::facts::{Facts, Item, Listed, MaintenanceSummary, Metadata, Pod, ReplicaSet};
use crate::text::command::Command;

/// The sources of [`leftovers`]. Read them after the pods, so that they show the run that released each.
pub const LEFTOVER_READS: [SourceId; 3] = [SourceId::Maintenances, SourceId::ReplicaSets, SourceId::ConfigMaps];

/// What a [`LabelMove`] does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LabelAction {
    /// Moves the template hash to maint's label.
    Release,
    /// Sets the template hash again. maint's label stays, so that the pod can still be found if its ReplicaSet is deleted
    /// before it adopts the pod.
    Restore,
    /// Also removes maint's label, for when no leader will look at the pod again.
    RestoreAndRemove,
    /// Removes maint's label from a restored pod.
    Remove,
}

/// The only change that maint makes to a workload's pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LabelMove {
    /// Namespace of the pod.
    pub namespace: String,
    /// Name of the pod.
    pub name: String,
    /// Its UID.
    pub uid: String,
    /// Its resourceVersion as read.
    pub resource_version: String,
    /// The value that moves.
    pub hash: String,
    /// What happens to the labels.
    pub action: LabelAction,
}

impl LabelMove {
    /// Releases a pod. `None` if it has no template hash.
    pub fn release(pod: &Pod) -> Option<Self> {
        Some(Self::new(pod, pod.metadata.labels.get(LABEL_TEMPLATE_HASH)?, LabelAction::Release))
    }

    /// Restores a pod. `None` if it is not released.
    pub fn restore(pod: &Pod) -> Option<Self> {
        Some(Self::new(pod, pod.released_hash()?, LabelAction::Restore))
    }

    /// Removes maint's label from a pod. `None` if it is not restored, or is terminating.
    pub fn remove(pod: &Pod) -> Option<Self> {
        if pod.is_terminating() {
            return None;
        }
        Some(Self::new(pod, pod.restored_hash()?, LabelAction::Remove))
    }

    fn new(pod: &Pod, hash: &str, action: LabelAction) -> Self {
        let metadata = &pod.metadata;
        Self {
            namespace: metadata.namespace.clone(),
            name: metadata.name.clone(),
            uid: metadata.uid.clone(),
            resource_version: metadata.resource_version.clone(),
            hash: hash.to_owned(),
            action,
        }
    }

    /// The same change without a later one: a restored pod loses maint's label at once.
    #[must_use]
    pub fn in_one_step(self) -> Self {
        match self.action {
            LabelAction::Restore => Self { action: LabelAction::RestoreAndRemove, ..self },
            _ => self,
        }
    }

    /// The merge patch. It fails if the pod has changed or was replaced.
    pub fn patch(&self) -> Value {
        let labels = match self.action {
            LabelAction::Release => json!({LABEL_TEMPLATE_HASH: null, LABEL_RELEASED: self.hash}),
            LabelAction::Restore => json!({LABEL_TEMPLATE_HASH: self.hash}),
            LabelAction::RestoreAndRemove => json!({LABEL_TEMPLATE_HASH: self.hash, LABEL_RELEASED: null}),
            LabelAction::Remove => json!({LABEL_RELEASED: null}),
        };
        json!({"metadata": {"uid": self.uid, "resourceVersion": self.resource_version, "labels": labels}})
    }

    /// The change, [in one step](Self::in_one_step), as a command for a user.
    pub fn command(&self) -> Command {
        let Self { namespace, name, hash, .. } = self;
        let (from, to) = match self.action {
            LabelAction::Release => (LABEL_TEMPLATE_HASH, LABEL_RELEASED),
            LabelAction::Restore | LabelAction::RestoreAndRemove => (LABEL_RELEASED, LABEL_TEMPLATE_HASH),
            LabelAction::Remove => return command!("kubectl -n {namespace} label pod {name} {LABEL_RELEASED}-"),
        };
        command!("kubectl -n {namespace} label pod {name} {to}={hash} {from}-")
    }
}

/// What happens to a released pod that no drain needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Leftover {
    /// Its ReplicaSet adopts it again, and deletes the pod that it then has too many of. A second change removes maint's label.
    Restore(LabelMove),
    /// Nothing would adopt it: its ReplicaSet is gone, or it has finished.
    Evict(Eviction),
    /// Only it serves, so it stays released until the rollout of its Deployment has an available pod.
    Keep,
    /// The ReplicaSets are unknown, so it stays released and can still be found.
    Unknown,
}

impl Leftover {
    /// What a user can do about a pod that is [kept](Self::Keep).
    pub const KEEP_REMEDY: &str = "finish or undo its Deployment's rollout, or delete the pod";

    /// Decides for a pod. `None` if it lacks maint's label, is terminating, or is about to be adopted.
    pub fn classify(pod: &Pod, replica_sets: &Listed<ReplicaSet>) -> Option<Self> {
        crate::mutant!(KeepsPodsReleased => return None);
        if pod.is_terminating() {
            return None;
        }
        let hash = pod.released_hash().or_else(|| pod.restored_hash())?;
        if !pod.is_released() && pod.controller.is_some() {
            return LabelMove::remove(pod).map(Self::Restore);
        }
        if outlasts_rollout(pod, replica_sets) {
            return Some(Self::Keep);
        }

        let Metadata { namespace, name, uid, .. } = pod.metadata.clone();
        // ReplicaSets with the same hash have the same template, so any of them would select the pod.
        let suffix = format!("-{hash}");
        if !pod.is_finished() {
            if replica_sets.valid().any(|set| would_adopt(set, &namespace, &suffix)) {
                return LabelMove::restore(pod).map(Self::Restore);
            }
            if may_have_unknown_set(replica_sets, &namespace) {
                return Some(Self::Unknown);
            }
        }
        let queue = EvictionQueue::Pod(uid.clone());
        Some(Self::Evict(Eviction { namespace, name, uid, grace_seconds: None, queue, basis: String::new() }))
    }
}

/// Whether the ReplicaSet would adopt a pod of this namespace. `suffix` is a dash and the pod's template hash.
fn would_adopt(set: &ReplicaSet, namespace: &str, suffix: &str) -> bool {
    let metadata = &set.metadata;
    metadata.namespace == namespace && metadata.name.ends_with(suffix) && metadata.deletion_timestamp.is_none()
}

/// Whether the namespace may have a ReplicaSet that was not read, or is malformed.
fn may_have_unknown_set(replica_sets: &Listed<ReplicaSet>, namespace: &str) -> bool {
    let Some(sets) = replica_sets.known() else { return true };
    sets.iter().any(|item| matches!(item, Item::Malformed(set) if set.object.may_be_in(namespace)))
}

fn is_controller_of(set: &ReplicaSet, pod: &Pod) -> bool {
    pod.controller.as_ref().is_some_and(|owner| owner.name == set.metadata.name)
}

/// Whether the ReplicaSet is of the pod's Deployment and wants pods.
pub(in crate::drain) fn creates_pods(set: &ReplicaSet, pod: &Pod) -> bool {
    let is_own = is_controller_of(set, pod);
    let deployment = set.controller.as_ref().filter(|owner| owner.kind == "Deployment");
    set.metadata.namespace == pod.metadata.namespace
        && (is_own || deployment.is_some_and(|owner| pod.deployment() == Some(owner.name.as_str())))
        && set.replicas > 0
        && set.metadata.deletion_timestamp.is_none()
}

/// Whether a released pod is the only one that can serve in a stuck rollout, even if it is not Ready just now. A
/// Deployment does not count it, so it can scale the pod's ReplicaSet to zero, which would delete the pod on adoption.
fn outlasts_rollout(pod: &Pod, replica_sets: &Listed<ReplicaSet>) -> bool {
    let mut sets = replica_sets.valid().filter(|set| creates_pods(set, pod)).peekable();
    !pod.is_finished()
        && sets.peek().is_some()
        && sets.all(|set| !is_controller_of(set, pod) && set.available_replicas == 0)
}

/// Decides for the released pods that no run in flight is responsible for. During a halt, none is evicted.
pub fn leftovers<'p>(
    pods: &'p Listed<Pod>,
    facts: &Facts,
    settings: &Settings,
    now: Timestamp,
) -> Vec<(&'p Pod, Leftover)> {
    let runs = &facts.maintenances;
    if runs.known().is_none_or(|all| all.len() > runs.valid().count()) {
        return Vec::new();
    }
    let nodes: Vec<&String> = runs.valid().filter(|run| handles_released_pods(run)).map(|run| &run.node_name).collect();
    let may_evict = facts.halt(settings, now).is_ok_and(|halt| !halt.is_set());
    let left = pods.valid().filter(|pod| pod.node_name.as_ref().is_none_or(|node| !nodes.contains(&node)));
    left.filter_map(|pod| Some((pod, Leftover::classify(pod, &facts.replica_sets)?)))
        .filter(|(_, leftover)| may_evict || !matches!(leftover, Leftover::Evict(_)))
        .collect()
}

/// Whether the run is responsible for the released pods on its node. A drain also takes over those of an earlier run.
fn handles_released_pods(run: &MaintenanceSummary) -> bool {
    run.in_flight() && (run.surges > 0 || run.phase == Phase::Draining)
}
