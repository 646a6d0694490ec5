//! The taints and released pods that nothing would remove once maint is gone.

use std::fmt;

use crate::api::SourceId;
use crate::api::names::TAINT_REBOOT_PENDING;
use crate::command;
use crate::drain::{Eviction, LabelAction, LabelMove, Leftover};
use crate::facts::{Facts, FailureKind, Observation, Pod, TaintEffect};
use crate::scheduling::steering::TaintChange;
use crate::text::command::Command;

/// The sources of [`cleanups`].
pub const CLEANUP_SOURCES: [SourceId; 3] = [SourceId::Nodes, SourceId::ReleasedPods, SourceId::ReplicaSets];

/// A write that removes a leftover.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cleanup {
    /// Removes maint's taint from a node.
    Untaint(TaintChange),
    /// Gives a released pod back to its ReplicaSet.
    Restore(LabelMove),
    /// Evicts a released pod that no ReplicaSet would adopt.
    Evict(Eviction),
}

impl Cleanup {
    /// The write for a released pod. `None` if the pod needs none. Fails if that depends on ReplicaSets that are unknown,
    /// or would delete the only pod that serves.
    pub(in crate::setup) fn of_pod(pod: &Pod, facts: &Facts) -> Result<Option<Self>, String> {
        let name = pod.metadata.full_name();
        match Leftover::classify(pod, &facts.replica_sets) {
            None => Ok(LabelMove::remove(pod).map(Self::Restore)),
            Some(Leftover::Restore(change)) => Ok(Some(Self::Restore(change.in_one_step()))),
            Some(Leftover::Evict(eviction)) => Ok(Some(Self::Evict(eviction))),
            Some(Leftover::Keep) => Err(format!("only the released pod {name} serves; {}", Leftover::KEEP_REMEDY)),
            Some(Leftover::Unknown) => Err(format!("cannot read the ReplicaSet of the released pod {name}")),
        }
    }

    /// The command with which a user removes the leftover.
    pub fn command(&self) -> Command {
        match self {
            Self::Untaint(change) => {
                command!("kubectl taint node {} {TAINT_REBOOT_PENDING}:{}-", change.node, TaintEffect::PreferNoSchedule)
            }
            Self::Restore(change) => change.command(),
            Self::Evict(eviction) => command!("kubectl -n {} delete pod {}", eviction.namespace, eviction.name),
        }
    }
}

/// Describes the leftover.
impl fmt::Display for Cleanup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Untaint(change) => write!(f, "{} still has maint's taint {TAINT_REBOOT_PENDING}", change.node),
            Self::Restore(LabelMove { namespace, name, action: LabelAction::Remove, .. }) => {
                write!(f, "pod {namespace}/{name} still has maint's label from a surge")
            }
            Self::Restore(LabelMove { namespace, name, .. }) => {
                write!(f, "pod {namespace}/{name} is still released from its ReplicaSet")
            }
            Self::Evict(Eviction { namespace, name, .. }) => {
                write!(f, "pod {namespace}/{name} is still released, and no ReplicaSet would adopt it")
            }
        }
    }
}

/// The writes that are due once no run is in flight, and what could not be read. Nothing is left if this is empty.
pub fn cleanups(facts: &Facts) -> Vec<Result<Cleanup, String>> {
    let taints = facts.nodes.valid().filter_map(TaintChange::remove).map(|change| Ok(Cleanup::Untaint(change)));
    let pods = facts.released_pods.valid().filter_map(|pod| Cleanup::of_pod(pod, facts).transpose());
    let mut found: Vec<_> = taints.chain(pods).collect();
    if facts.nodes.known().is_none() {
        found.push(Err("cannot read the nodes".to_owned()));
    }
    let has_all_pods = match &facts.released_pods {
        Observation::Known { value, .. } => value.len() == facts.released_pods.valid().count(),
        // The permissions to release pods and to find them are in one role.
        Observation::Failed { kind: FailureKind::Forbidden, .. } => true,
        _ => false,
    };
    if !has_all_pods {
        found.push(Err("cannot read the released pods".to_owned()));
    }
    found
}
